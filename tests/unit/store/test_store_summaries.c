/* The saved summaries of sealed blocks (store/file/load/summaries.h): how many bytes each operation reads,
 * and what erases, keys, crashes and damage do to the files. The store has a loop, and its cache holds less
 * than a block.
 */
#include "store_job_rig.h"

#include "store/files.h"
#include "store/listing.h"

enum { BLOCK = 256 << 10, SIZE = 1000, MESSAGES = 6000, TOTAL = MESSAGES * SIZE, BUDGET = 100 };

static struct rig rig;
static uint64_t unreported;

/* Repeats a call of the store until it has its result. */
#define FINISH(call)                                               \
    do {                                                           \
        enum store_rc rc_;                                         \
        while ((rc_ = (call)) == STORE_AGAIN || rc_ == STORE_MORE) \
            run_jobs(&rig);                                        \
        CU_ASSERT_EQUAL_FATAL(rc_, STORE_OK);                      \
    } while (0)

static void on_call(void *ctx, enum sim_disk_op op, const char *path, uint64_t bytes)
{
    (void)ctx;
    unreported += op == SIM_READ && strstr(path, "/msgs/") != NULL ? bytes : 0;
}

/* Returns the bytes of the store's files that were read since the previous call. */
static uint64_t bytes_read(void)
{
    uint64_t bytes = unreported;
    unreported = 0;
    return bytes;
}

static void on_ready(void *ctx)
{
    (void)ctx; /* FINISH and settle poll. */
}

static void run_all(void)
{
    run_jobs(&rig);
    while (storage_run(rig.f.storage) || storage_poll(rig.f.host.port) > 0) {
    }
}

static void check_read(uint64_t most)
{
    uint64_t bytes = bytes_read();
    printf("%llu bytes read, of %llu allowed\n", (unsigned long long)bytes, (unsigned long long)most);
    CU_ASSERT(bytes <= most);
}

static void settle(void)
{
    CU_ASSERT_EQUAL(store_commit(rig.s), STORE_OK);
    run_all();
    do {
        maintain(rig.s);
        run_all();
    } while (has_backlog(rig.s));
}

static void prepare(void)
{
    start_world(&rig, 1);
    store_cache_free(rig.f.host.cache);
    rig.f.host.cache = store_cache_new(BLOCK - SIZE);
    rig.o = fixture_plain(&rig.f, rig.dir, sizeof rig.dir);
    rig.o.block_size = BLOCK;
    unreported = 0;
    sim_disk_on_call(rig.disk, on_call, NULL);
}

static void put(unsigned key)
{
    static uint8_t data[SIZE];
    char subject[32];
    uint64_t seq;
    snprintf(subject, sizeof subject, "secret.%u.x", key);
    if (rig.o.compress)
        sched_bytes(rig.sched, data, SIZE - 100);
    const struct store_append a = {
        .ts = FIXTURE_NOW + (int64_t)fixture_state(rig.s).last + 1,
        .ttl_s = rig.o.limits.allow_ttl ? 5 : 0,
        .subject = slice_str(subject),
        .hdr = rig.o.limits.allow_ttl ? SLICE_LIT("NATS/1.0\r\nNats-TTL: 5\r\n\r\n") : SLICE_EMPTY,
        .data = slice_make(data, SIZE)};
    CU_ASSERT_EQUAL_FATAL(store_append(rig.s, &a, FIXTURE_NOW, &seq), STORE_OK);
}

/* Sequence i gets the subject secret.K.x, where K is i modulo `subjects`. */
static void fill(unsigned subjects)
{
    open_with_loop(&rig);
    for (unsigned i = 1; i <= MESSAGES; i++) {
        put(i % subjects);
        if (i % 100 == 0)
            settle();
    }
}

static void restart(void)
{
    reopen(&rig);
    (void)bytes_read();
}

static void kill_and_start(void)
{
    sim_disk_kill(rig.disk);
    (void)bytes_read();
    recover(&rig);
}

static uint64_t count_from(const char *filter, uint64_t from)
{
    const slice subject = slice_str(filter);
    struct store_cursor c = {0};
    FINISH(store_pending_piece(rig.s, (struct store_filter){.subjects = &subject, .count = 1}, from, false,
                               BUDGET, &c));
    return c.count;
}

static uint64_t purge(const char *filter, uint64_t below)
{
    struct store_cursor c = {0};
    FINISH(store_purge_piece(rig.s, slice_str(filter), below, 0, BUDGET, &c));
    return c.count;
}

static const char *path_of(const char *name)
{
    static char path[DISK_PATH_MAX];
    snprintf(path, sizeof path, "%s/msgs/%s", rig.dir, name);
    return path;
}

/* Returns 0 for a missing file. */
static uint64_t size_of(const char *name)
{
    struct disk_stat st;
    return disk_stat(rig.f.disk, path_of(name), &st) == 0 ? st.size : 0;
}

static bool file_has(const char *name, const char *text)
{
    struct byte_buf file = {0};
    bool found = files_read(rig.f.disk, path_of(name), TOTAL, &file) == STORE_OK &&
                 memmem(file.ptr, file.len, text, strlen(text)) != NULL;
    buf_free(&file);
    return found;
}

/* ---- costs ---- */

static void test_no_block_is_read_to_summarize_it(void)
{
    prepare();
    fill(100);
    check_read(2 * SIZE);
    CU_ASSERT(size_of("1.fss") > 0 && size_of("20.fss") > 0 && size_of("20.fss") < BLOCK / 100);
    stop(&rig);
}

static void test_a_block_is_not_read_for_a_summary_before_its_compaction(void)
{
    prepare();
    rig.o.limits.max_per_subject = 1;
    rig.o.block_size = 2 * BLOCK; /* Smaller ones are compacted only once a second. */
    open_with_loop(&rig);
    for (unsigned i = 1; i <= MESSAGES; i++) {
        put(i % 100 == 0 ? i : i % 10);
        if (i % 2000 == 0)
            settle();
    }
    check_read(TOTAL + TOTAL / 5);
    stop(&rig);
}

static void test_counts_and_times_read_no_sealed_block(void)
{
    uint64_t seq;
    prepare();
    fill(100);
    restart();
    CU_ASSERT_EQUAL(count_from("secret.7.x", 2901), 31);
    CU_ASSERT_EQUAL(count_from("*.8.*", 2901), 31);
    check_read(TOTAL / 100);
    FINISH(store_seq_from_time(rig.s, FIXTURE_NOW + 1234, &seq));
    CU_ASSERT_EQUAL(seq, 1234);
    check_read(BLOCK / 2);
    stop(&rig);
}

static void test_one_entity_is_read_and_purged_by_its_windows(void)
{
    const slice subject = SLICE_LIT("secret.77.x");
    const struct store_filter f = {.subjects = &subject, .count = 1};
    struct store_msg m;
    prepare();
    fill(2000);
    restart();
    for (uint64_t seq = 77, from = 1; seq < MESSAGES; from = seq + 1, seq += 2000) {
        FINISH(store_next(rig.s, f, from, &m, NULL));
        CU_ASSERT_EQUAL(m.seq, seq);
    }
    check_read(TOTAL / 30);
    FINISH(store_prev(rig.s, f, 4076, &m, NULL));
    CU_ASSERT_EQUAL(m.seq, 2077);
    CU_ASSERT_EQUAL(purge("secret.999.x", 0), 3);
    check_read(TOTAL / 30);
    stop(&rig);
}

static void test_a_purge_drops_blocks_unread(void)
{
    prepare();
    fill(100);
    restart();
    CU_ASSERT_EQUAL(purge("", 4001), 4000);
    check_read(BLOCK + TOTAL / 100);
    CU_ASSERT_EQUAL(count_from("secret.7.x", 0), 20);
    settle();
    CU_ASSERT_EQUAL(size_of("3.blk") + size_of("3.fss"), 0);
    CU_ASSERT_EQUAL(purge("", 0), 2000);
    settle();
    CU_ASSERT_EQUAL(size_of("20.fss"), 0);
    stop(&rig);
}

static void test_a_bucket_is_overwritten_and_listed_after_a_restart(void)
{
    struct store_lasts lasts = {.through = MESSAGES + 10};
    prepare();
    rig.o.limits.max_per_subject = 1;
    fill(MESSAGES);
    restart();
    for (unsigned key = 100; key < 5000; key += 500)
        put(key);
    check_read(TOTAL / 20);
    FINISH(store_list_lasts(rig.s, STORE_ALL, &lasts, BUDGET));
    CU_ASSERT(lasts.seqs.count == MESSAGES && !seqset_has(&lasts.seqs, 600));
    check_read(BLOCK + TOTAL / 50);
    store_lasts_free(&lasts);
    stop(&rig);
}

/* The journal has bytes of every block, and the start reads the last two several times. A third of the
 * messages are overwritten, and all have TTLs. */
static void test_a_start_after_a_kill_reads_the_tail(void)
{
    for (int variant = 0; variant < 3; variant++) {
        int64_t due;
        prepare();
        rig.o.limits = (struct store_limits){.max_per_subject = 1, .allow_ttl = true};
        rig.o.compress = variant == 1;
        rig.o.hooks.ready = on_ready;
        defer_storage(&rig);
        if (variant == 2)
            rig.o.keys = fixture_rekeying(1);
        fill(MESSAGES);
        for (unsigned key = 0; key < MESSAGES; key += 3) {
            put(key);
            if (key % 300 == 0)
                settle();
        }
        settle();
        const struct store_state before = fixture_state(rig.s);
        kill_and_start();
        check_read(TOTAL / 2);
        const struct store_state after = fixture_state(rig.s);
        CU_ASSERT(after.msgs == MESSAGES && memcmp(&before, &after, sizeof after) == 0);
        CU_ASSERT_EQUAL(store_expire(rig.s, FIXTURE_NOW + 6 * SECOND, SIZE_MAX, &due), STORE_OK);
        CU_ASSERT_EQUAL(fixture_state(rig.s).msgs, 0);
        stop(&rig);
    }
}

/* ---- the files ---- */

static void test_a_start_trusts_only_the_summaries_of_synced_blocks(void)
{
    prepare();
    rig.o.sync = STORE_SYNC_INTERVAL;
    fill(100);
    CU_ASSERT(size_of("3.fss") > 0);
    kill_and_start();
    CU_ASSERT(bytes_read() > TOTAL);
    settle();
    kill_and_start();
    check_read(4 * BLOCK);
    stop(&rig);
}

static void test_lost_and_damaged_summaries_cost_only_their_blocks(void)
{
    prepare();
    fill(100);
    restart();
    put(0);
    settle();
    CU_ASSERT_EQUAL(disk_unlink(rig.f.disk, path_of("3.fss")), 0);
    CU_ASSERT_EQUAL(sim_disk_flip(rig.disk, path_of("4.fss"), 50, 1), 0);
    uint64_t in_last_page = size_of("5.fss") - 20;
    CU_ASSERT_EQUAL(sim_disk_flip(rig.disk, path_of("5.fss"), in_last_page, 1), 0);
    kill_and_start();
    check_read(13 * BLOCK); /* That includes the last block once more, for the replay of the journal. */
    CU_ASSERT_EQUAL(count_from("secret.99.x", 2901), 31);
    CU_ASSERT_EQUAL(size_of("3.fss") + size_of("4.fss") + size_of("5.fss"), 0);
    settle();
    CU_ASSERT(size_of("3.fss") > 0 && size_of("4.fss") > 0 && size_of("5.fss") > 0);
    stop(&rig);
}

static void test_a_damaged_block_loses_its_summary(void)
{
    struct store_msg m;
    prepare();
    fill(100);
    restart();
    CU_ASSERT_EQUAL(sim_disk_flip(rig.disk, path_of("1.blk"), 1500, 0xff), 0);
    while (store_load(rig.s, 2, &m) == STORE_AGAIN)
        run_jobs(&rig);
    settle();
    CU_ASSERT_EQUAL(size_of("1.fss"), 0);
    restart();
    CU_ASSERT_EQUAL(fixture_state(rig.s).msgs, MESSAGES - 1);
    stop(&rig);
}

static void erase(uint64_t seq)
{
    bool removed;
    CU_ASSERT(store_remove(rig.s, seq, STORE_REMOVE_ERASE, &removed) == STORE_OK && removed);
}

/* The erase meets the subject in a draft, in a running job, and in a file that is durable. */
static void test_an_erase_leaves_the_subject_in_no_summary(void)
{
    enum { DRAFT, JOB, SAVED, SAVED_COMPRESSED, CASES, ERASED = 300 };
    for (int round = 0; round < 4 * CASES; round++) {
        int where = round % CASES;
        prepare();
        rig.o.compress = where == SAVED_COMPRESSED;
        open_with_loop(&rig);
        for (int i = 1; i <= 600 + round; i++) {
            put(i == ERASED ? 987654321 : 1);
            if (i == ERASED + 1 && where == DRAFT)
                erase(ERASED);
        }
        CU_ASSERT_EQUAL(store_commit(rig.s), STORE_OK);
        maintain(rig.s);
        if (where >= SAVED) {
            settle();
            CU_ASSERT(file_has("2.fss", "987654321"));
            CU_ASSERT_EQUAL(files_renew(rig.f.disk, path_of("2.fss"), UINT64_MAX, rig.dir), STORE_OK);
            CU_ASSERT_EQUAL(disk_sync_dir(rig.f.disk, path_of("")), 0);
        }
        if (where != DRAFT)
            erase(ERASED);
        if (where >= SAVED) {
            sim_disk_crash(rig.disk);
            sim_disk_start(rig.disk);
            CU_ASSERT_FALSE(file_has("2.fss", "987654321"));
            kill_and_start();
        }
        settle();
        CU_ASSERT(size_of("2.fss") > 0 && !file_has("2.fss", "987654321"));
        stop(&rig);
    }
}

static void test_a_key_encrypts_the_summaries(void)
{
    prepare();
    fill(100);
    CU_ASSERT(file_has("3.fss", "secret"));
    for (uint64_t step = 0; step <= 1; step++) {
        rig.o.keys = fixture_rekeying(step);
        restart();
        CU_ASSERT_EQUAL(size_of("3.fss"), 0);
        settle();
        CU_ASSERT(size_of("3.fss") > 0 && !file_has("3.fss", "secret"));
        restart();
        CU_ASSERT_EQUAL(count_from("secret.7.x", 2901), 31);
        check_read(TOTAL / 100);
    }
    stop(&rig);
}

/* The subjects share more bytes than the head keeps of a page's first one, nest more deeply than the radix
 * sort goes, and one has more records than an entry takes. */
static void test_long_nested_and_frequent_subjects(void)
{
    enum { ROUNDS = 40, KINDS = 60, SHARED = 300 };
    char subject[SHARED + KINDS + 1] = "";
    uint64_t seq;
    prepare();
    open_with_loop(&rig);
    memset(subject, 'a', SHARED + KINDS);
    for (size_t i = 0; i < (size_t)ROUNDS * KINDS * 4; i++) {
        const struct store_append a = {
            .ts = FIXTURE_NOW, .subject = slice_make(subject, i % 4 != 0 ? 1 : SHARED + i / 4 * 7 % KINDS)};
        CU_ASSERT_EQUAL_FATAL(store_append(rig.s, &a, FIXTURE_NOW, &seq), STORE_OK);
    }
    settle();
    restart();
    CU_ASSERT_EQUAL(count_from("a", 15 * KINDS * 4 + 1), 25 * KINDS * 3);
    check_read(BLOCK / 10);
    for (size_t len = SHARED + KINDS; len-- > SHARED;) {
        subject[len] = '\0';
        CU_ASSERT_EQUAL(count_from(subject, 15 * KINDS * 4 + 1), 25);
    }
    stop(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_no_block_is_read_to_summarize_it),
    UNIT_TEST(test_a_block_is_not_read_for_a_summary_before_its_compaction),
    UNIT_TEST(test_counts_and_times_read_no_sealed_block),
    UNIT_TEST(test_one_entity_is_read_and_purged_by_its_windows),
    UNIT_TEST(test_a_purge_drops_blocks_unread),
    UNIT_TEST(test_a_bucket_is_overwritten_and_listed_after_a_restart),
    UNIT_TEST(test_a_start_after_a_kill_reads_the_tail),
    UNIT_TEST(test_a_start_trusts_only_the_summaries_of_synced_blocks),
    UNIT_TEST(test_lost_and_damaged_summaries_cost_only_their_blocks),
    UNIT_TEST(test_a_damaged_block_loses_its_summary),
    UNIT_TEST(test_an_erase_leaves_the_subject_in_no_summary),
    UNIT_TEST(test_a_key_encrypts_the_summaries),
    UNIT_TEST(test_long_nested_and_frequent_subjects),
};
UNIT_MAIN("store summaries", tests)
