/* Large blocks are compacted by jobs, while the store changes, closes, crashes or meets damage. */
#include "store_job_rig.h"
#include "store/format/seqset.h"

enum { BLOCK = 300 << 10, LARGE = 3000, PER_BLOCK = 100, SUBJECTS = 5 };

static struct rig rig;
static size_t body_size;

static slice body_of(uint64_t seq)
{
    static char text[LARGE];
    memset(text, 'a' + (int)(seq % 26), body_size);
    snprintf(text, body_size, "<%llu>", (unsigned long long)seq);
    return slice_make(text, body_size);
}

static slice subject_of(uint64_t seq)
{
    return slice_make(&"abcde"[seq % SUBJECTS], 1);
}

static uint64_t last_seq(void)
{
    return fixture_state(rig.s).last;
}

static void append(uint64_t count)
{
    for (uint64_t i = last_seq() + 1, seq; count > 0 && i < RIG_SEQS; count--, i++) {
        const struct store_append a = {.ts = FIXTURE_NOW, .subject = subject_of(i), .data = body_of(i)};
        CU_ASSERT_EQUAL_FATAL(store_append(rig.s, &a, FIXTURE_NOW, &seq), STORE_OK);
    }
    CU_ASSERT_EQUAL(store_sync_now(rig.s), STORE_OK);
}

static void start(uint64_t seed, size_t size, bool encrypted, bool compress)
{
    body_size = size;
    start_world(&rig, seed);
    rig.o = fixture_plain(&rig.f, rig.dir, sizeof rig.dir);
    rig.o.block_size = BLOCK;
    rig.o.compress = compress;
    rig.o.keys = encrypted ? fixture_rekeying(0) : (struct store_keys){0};
    open_with_loop(&rig);
}

/* Removes the messages of first..last, except those whose sequence is a multiple of `spare`, if that is not
 * 0. */
static void remove_range(uint64_t first, uint64_t last, uint64_t spare, enum store_remove_how how)
{
    for (uint64_t seq = first; seq <= last; seq++) {
        if (rig.gone[seq] || (spare != 0 && seq % spare == 0))
            continue;
        CU_ASSERT_EQUAL_FATAL(store_remove(rig.s, seq, how, &rig.gone[seq]), STORE_OK);
        CU_ASSERT_FATAL(rig.gone[seq]);
    }
    CU_ASSERT_EQUAL(store_sync_now(rig.s), STORE_OK);
}

static void check_messages(uint64_t last)
{
    uint64_t live = 0, wrong = 0;
    for (uint64_t seq = 1; seq <= last; seq++) {
        struct store_msg m;
        enum store_rc rc = STORE_AGAIN;
        for (int i = 0; i < 5 && (rc = store_load(rig.s, seq, &m)) == STORE_AGAIN; i++)
            run_jobs(&rig);
        wrong += rig.gone[seq] ? rc != STORE_NOT_FOUND : rc != STORE_OK || !slice_eq(m.data, body_of(seq));
        live += !rig.gone[seq];
    }
    CU_ASSERT_EQUAL(wrong, 0);
    CU_ASSERT_EQUAL(fixture_state(rig.s).msgs, live);
    CU_ASSERT_EQUAL(last_seq(), last);
    CU_ASSERT_EQUAL(rig.f.lost_calls, 0);
}

static void finish_maintenance(void)
{
    int steps = 0;
    do {
        maintain(rig.s);
        run_jobs(&rig);
    } while (has_backlog(rig.s) && ++steps < 1000);
    CU_ASSERT(steps < 1000);
}

/* Recovery without index.db shows what the blocks alone say. */
static void crash_and_check(void)
{
    uint64_t last = last_seq();
    sim_disk_crash(rig.disk);
    recover(&rig);
    check_messages(last);
}

static void check_and_stop(void)
{
    finish_maintenance();
    check_messages(last_seq());
    crash_and_check();
    stop(&rig);
}

/* Makes three blocks, of which the first is worth compacting, and queues its job. */
static void start_a_job(uint64_t seed, bool encrypted)
{
    start(seed, LARGE, encrypted, false);
    append(5 * PER_BLOCK / 2);
    remove_range(2, PER_BLOCK, 4, STORE_REMOVE);
    maintain(rig.s);
}

/* ---- cases ---- */

static void test_the_owner_reads_nothing(void)
{
    for (int encrypted = 0; encrypted < 2; encrypted++) {
        start(1, LARGE, encrypted, false);
        append(5 * PER_BLOCK / 2);
        remove_range(2, PER_BLOCK, 4, STORE_REMOVE);
        const struct sim_disk_counts *disk = sim_disk_counts(rig.disk);
        uint64_t read = disk->bytes_read, before = file_bytes(rig.s);
        CU_ASSERT(maintain_without_reading(&rig) && file_bytes(rig.s) == before && !has_backlog(rig.s));
        run_jobs(&rig);
        CU_ASSERT(disk->bytes_read > read && has_backlog(rig.s));
        CU_ASSERT(maintain_without_reading(&rig) && file_bytes(rig.s) < before - BLOCK / 2);
        check_and_stop();
    }
}

static void test_a_block_that_is_about_to_expire_is_not_compacted(void)
{
    for (int expires = 0; expires < 2; expires++) {
        start(1, LARGE, false, false);
        rig.o.limits.max_age_ns = expires ? SECOND / 2 : 60 * SECOND;
        CU_ASSERT_EQUAL(store_update(rig.s, &rig.o.limits, SLICE_EMPTY, FIXTURE_NOW), STORE_OK);
        append(5 * PER_BLOCK / 2);
        remove_range(1, 3 * PER_BLOCK / 4, 0, STORE_REMOVE);
        uint64_t before = file_bytes(rig.s);
        finish_maintenance();
        CU_ASSERT_EQUAL(file_bytes(rig.s) < before - BLOCK / 2, !expires);
        check_and_stop();
    }
}

/* The result has messages that are removed before it is applied: the first ones, the last ones, or all. Their
 * tombstones must outlive the compaction of the blocks that hold them. */
static void test_removals_after_the_job(void)
{
    static const uint64_t ranges[][2] = {
        {1, PER_BLOCK / 2}, {PER_BLOCK / 2, PER_BLOCK + 5}, {1, PER_BLOCK + 5}};
    for (size_t i = 0; i < sizeof ranges / sizeof *ranges; i++) {
        start_a_job(1, false);
        run_jobs(&rig);
        remove_range(ranges[i][0], ranges[i][0] + 8, 0, STORE_REMOVE);
        if (i > 0)
            remove_range(ranges[i][0], ranges[i][1], 0, STORE_REMOVE);
        maintain(rig.s);
        append(2 * PER_BLOCK);
        remove_range(2 * PER_BLOCK, 4 * PER_BLOCK, 10, STORE_REMOVE);
        check_and_stop();
    }
}

/* A removal may be the effect of a write, as when a key is overwritten. That write must be durable first. */
static void test_earlier_writes_are_durable_before_the_replacement(void)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        start_a_job(seed, false);
        uint64_t seq = last_seq() + 1;
        const struct store_append a = {.ts = FIXTURE_NOW, .subject = subject_of(seq), .data = body_of(seq)};
        CU_ASSERT_EQUAL(store_append(rig.s, &a, FIXTURE_NOW, &seq), STORE_OK);
        run_jobs(&rig);
        maintain(rig.s);
        crash_and_check();
        stop(&rig);
    }
}

/* A block of nothing but tombstones goes after the blocks that they refer to are compacted. */
static void test_a_block_of_tombstones(void)
{
    enum { MESSAGES = 40000 };
    for (int restart = 0; restart < 2; restart++) {
        start(1, 10, false, false);
        append(MESSAGES);
        remove_range(2, MESSAGES - 1, 100, STORE_REMOVE);
        append(1);
        if (restart)
            reopen(&rig);
        for (int i = 0; i < 3; i++)
            finish_maintenance();
        CU_ASSERT(file_bytes(rig.s) < 2 * BLOCK);
        check_and_stop();
    }
}

static void test_a_damaged_block_stays_as_it_is(void)
{
    start_a_job(1, false);
    uint64_t before = file_bytes(rig.s);
    CU_ASSERT_EQUAL(sim_disk_flip(rig.disk, "/store/S/msgs/1.blk", LARGE / 2, 0xff), 0);
    finish_maintenance();
    CU_ASSERT(file_bytes(rig.s) == before && rig.f.lost_calls > 0);
    stop(&rig);
}

static void test_a_power_cut_in_each_call_of_the_replacement(void)
{
    bool cut = true;
    for (uint64_t call = 1; cut; call++) {
        start_a_job(call, true);
        run_jobs(&rig);
        uint64_t last = last_seq();
        sim_disk_cut_at(rig.disk, call);
        (void)store_maintain(rig.s, FIXTURE_NOW);
        cut = sim_disk_is_off(rig.disk);
        CU_ASSERT(cut || call > 5);
        if (!cut)
            sim_disk_crash(rig.disk);
        recover(&rig);
        check_messages(last);
        stop(&rig);
    }
}

/* Returns after the job has compacted the first block of a store whose journal has nothing of that. */
static void stage_a_block(uint64_t seed)
{
    start(seed, LARGE, false, false);
    append(3 * PER_BLOCK);
    rig.o.summary_min = UINT64_MAX; /* The callers count the calls of the swap alone. */
    remove_range(2, PER_BLOCK, 10, STORE_REMOVE);
    reopen(&rig);
    maintain(rig.s);
    run_jobs(&rig);
}

static void test_the_job_syncs_the_new_block(void)
{
    stage_a_block(1);
    uint64_t bytes = file_bytes(rig.s), syncs = sim_disk_counts(rig.disk)->calls[SIM_SYNC];
    uint64_t written = sim_disk_counts(rig.disk)->bytes_written;
    maintain(rig.s);
    CU_ASSERT(file_bytes(rig.s) < bytes - BLOCK / 2);
    /* The inline storage has only put the block's new size into blocks.db, with one page of the journal. */
    CU_ASSERT(sim_disk_counts(rig.disk)->calls[SIM_SYNC] <= syncs + 1);
    CU_ASSERT(sim_disk_counts(rig.disk)->bytes_written < written + DISK_PAGE + 100);
    check_and_stop();
}

static void test_a_power_cut_in_each_call_of_a_swap(void)
{
    bool cut = true;
    for (uint64_t n = 0; cut || n % 8 != 0; n++) {
        stage_a_block(n);
        uint64_t last = last_seq();
        sim_disk_cut_at(rig.disk, 1 + n / 8);
        (void)store_maintain(rig.s, FIXTURE_NOW);
        cut = sim_disk_is_off(rig.disk);
        if (!cut)
            sim_disk_crash(rig.disk);
        recover(&rig);
        check_messages(last);
        stop(&rig);
    }
}

/* ---- seeded histories ---- */

static uint64_t below(uint64_t n)
{
    return sched_below(rig.sched, n);
}

static void purge_subject(uint64_t one, uint64_t under)
{
    uint64_t purged, expected = 0;
    CU_ASSERT_EQUAL(store_purge(rig.s, subject_of(one), under, 0, &purged), STORE_OK);
    for (uint64_t seq = 1; seq < under; seq++) {
        expected += seq % SUBJECTS == one % SUBJECTS && !rig.gone[seq];
        rig.gone[seq] |= seq % SUBJECTS == one % SUBJECTS;
    }
    CU_ASSERT_EQUAL(purged, expected);
    CU_ASSERT_EQUAL(store_sync_now(rig.s), STORE_OK);
}

static void change_at_random(uint64_t per_block)
{
    uint64_t last = last_seq(), from = 1 + below(last), to = from + below(2 * per_block), what = below(40);
    to = to < last ? to : last;
    if (what < 8) {
        append(1 + below(2 * per_block));
    } else if (what < 24) {
        remove_range(from, to, below(8), STORE_REMOVE);
    } else if (what < 28) {
        remove_range(1, from / 4, 0, STORE_REMOVE);
    } else if (what < 32) {
        purge_subject(from, to + 1);
    } else if (what < 36) {
        remove_range(from, from, 0, STORE_REMOVE_ERASE);
    } else if (what < 38) {
        crash_and_check();
    } else {
        reopen(&rig);
    }
}

/* Changes fall before, between and after the two runs of a job, each of which takes up to 2 ms. */
static void test_seeds(void)
{
    const char *wanted = getenv("COMPACT_SEEDS");
    for (uint64_t seed = 1; seed <= (wanted != NULL ? strtoull(wanted, NULL, 10) : 16); seed++) {
        unsigned failures = CU_get_number_of_failures();
        size_t size = seed % 4 == 0 ? 60 : LARGE;
        start(seed, size, seed % 3 == 0, seed % 5 == 0);
        append(3 * BLOCK / (size + 30));
        for (int step = 0; step < 60; step++) {
            change_at_random(BLOCK / (size + 30));
            for (uint64_t i = below(4); i > 0; i--) {
                maintain(rig.s);
                sim_run(rig.world, (int64_t)below(SECOND / 400));
            }
        }
        check_and_stop();
        if (CU_get_number_of_failures() > failures)
            printf("seed %llu failed\n", (unsigned long long)seed);
    }
}

static void test_union_of_a_part(void)
{
    enum { SEQS = 7000 };
    struct sched *random = sched_new(1);
    for (int round = 0; round < 200; round++) {
        struct seqset from = {0}, mask = {0}, to = {0};
        uint64_t first = sched_below(random, SEQS), last = sched_below(random, SEQS), count = 0, wrong = 0;
        for (int i = 0; i < 10 * round; i++)
            seqset_insert(i % 2 == 0 ? &from : &mask, sched_below(random, SEQS));
        seqset_union_part(&to, &from, first, last, round % 2 == 0 ? &mask : NULL);
        for (uint64_t seq = 0; seq < SEQS; seq++) {
            bool in = seq >= first && seq <= last && seqset_has(&from, seq) &&
                      (round % 2 == 1 || seqset_has(&mask, seq));
            wrong += in != seqset_has(&to, seq);
            count += in;
        }
        CU_ASSERT(wrong == 0 && to.count == count && (count > 0) == (to.node_count > 0));
        seqset_free(&from);
        seqset_free(&mask);
        seqset_free(&to);
    }
    sched_free(random);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_the_owner_reads_nothing),
    UNIT_TEST(test_a_block_that_is_about_to_expire_is_not_compacted),
    UNIT_TEST(test_removals_after_the_job),
    UNIT_TEST(test_earlier_writes_are_durable_before_the_replacement),
    UNIT_TEST(test_a_block_of_tombstones),
    UNIT_TEST(test_a_damaged_block_stays_as_it_is),
    UNIT_TEST(test_a_power_cut_in_each_call_of_the_replacement),
    UNIT_TEST(test_the_job_syncs_the_new_block),
    UNIT_TEST(test_a_power_cut_in_each_call_of_a_swap),
    UNIT_TEST(test_seeds),
    UNIT_TEST(test_union_of_a_part),
};
UNIT_MAIN("store, compacted by jobs", tests)
