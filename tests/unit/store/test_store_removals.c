/* Removals by limits survive a crash, and recording them costs little: in writes, and in space. */
#include "store_rig.h"

#define SECOND 1000000000LL

static void put_value(struct rig *r, const char *subject, size_t size, slice hdr, int64_t ttl_s)
{
    static const char data[4096];
    struct store_append a = {
        .ts = NOW, .ttl_s = ttl_s, .subject = slice_str(subject), .hdr = hdr, .data = slice_make(data, size)};
    uint64_t seq;
    CU_ASSERT_EQUAL_FATAL(store_append(r->s, &a, NOW, &seq), STORE_OK);
}

static void sync_and_die(struct rig *r)
{
    CU_ASSERT_EQUAL(store_sync_now(r->s), STORE_OK);
    die(r, true);
}

static void test_overwritten_value_stays_gone(void)
{
    struct rig r;
    start(&r, 1);
    r.o.limits.max_per_subject = 1;
    up(&r);
    put(&r, "xkyk");
    drop(&r, 4, STORE_REMOVE);
    sync_and_die(&r);
    CHECK(&r, 1, 3);
    stop(&r);
}

static void test_evicted_message_stays_gone(void)
{
    for (int how = 0; how < 3; how++) {
        struct rig r;
        start(&r, 1);
        r.o.limits.max_msgs = 2;
        up(&r);
        put(&r, "abcd");
        r.o.limits.max_msgs = 10; /* there is room after the crash, for one of three reasons */
        if (how == 0)
            drop(&r, 4, STORE_REMOVE);
        enum store_rc rc = how == 1   ? store_update(r.s, &r.o.limits, SLICE_LIT("{\"n\":10}"), NOW)
                           : how == 2 ? store_maintain(r.s, NOW)
                                      : STORE_OK;
        CU_ASSERT_EQUAL(rc, STORE_OK);
        sync_and_die(&r);
        CU_ASSERT(!has(&r, 1) && !has(&r, 2) && has(&r, 3) && has(&r, 4) == (how != 0));
        stop(&r);
    }
}

static void test_expired_message_stays_gone_when_the_clock_steps_back(void)
{
    struct rig r;
    int64_t due;
    start(&r, 1);
    r.o.limits.max_age_ns = SECOND;
    up(&r);
    put(&r, "abcde");
    CU_ASSERT_EQUAL(store_expire(r.s, NOW + 2 * SECOND, 2, &due), STORE_OK);
    CU_ASSERT_EQUAL(due, NOW + 2 * SECOND); /* more is due at once */
    CU_ASSERT_EQUAL(store_expire(r.s, NOW, 2, &due), STORE_OK);
    sync_and_die(&r);
    CHECK(&r, 3, 4, 5);
    stop(&r);
}

static void test_marker_outlives_max_age(void)
{
    struct rig r;
    int64_t due;
    start(&r, 1);
    r.o.limits = (struct store_limits){.max_age_ns = SECOND, .allow_ttl = true, .marker_ttl_ns = 60 * SECOND};
    up(&r);
    for (int i = 0; i < 100; i++)
        put_value(&r, "k", 0, SLICE_LIT("NATS/1.0\r\nNats-Marker-Reason: MaxAge\r\nNats-TTL: 60s\r\n\r\n"),
                  60);
    CU_ASSERT_EQUAL(store_expire(r.s, NOW + 2 * SECOND, 10, &due), STORE_OK);
    CU_ASSERT_EQUAL(due, NOW + 60 * SECOND);
    stop(&r);
}

static void test_full_stream_writes_only_its_messages(void)
{
    struct rig r;
    start(&r, 1);
    r.o.limits.max_msgs = 10;
    r.o.block_size = 3000;
    r.o.sync = STORE_SYNC_NEVER; /* The journal would count, too. */
    up(&r);
    uint64_t before = sim_disk_counts(r.sim)->bytes_written;
    for (int i = 0; i < 200; i++) {
        put(&r, "a");
        CU_ASSERT_EQUAL(store_sync_now(r.s), STORE_OK);
    }
    CU_ASSERT_EQUAL(sim_disk_counts(r.sim)->bytes_written - before, 200 * 100);
    stop(&r);
}

/* A piece removes a bounded number of messages, and a change between two pieces sees the limits enforced. */
static void test_new_limits_in_pieces(void)
{
    static const struct store_limits limits[] = {
        {.max_msgs = 2}, {.max_per_subject = 1}, {.max_age_ns = SECOND}};
    for (size_t i = 0; i < 6; i++) {
        struct rig r;
        struct store_cursor c = {0};
        enum store_rc rc = STORE_MORE;
        bool interrupted = i % 2 == 1 && i < 4;
        start(&r, 1);
        r.o.block_size = 10000;
        up(&r);
        for (int k = 0; k < 200; k++)
            put(&r, "ab");
        for (int piece = 0; rc == STORE_MORE; piece++) {
            int64_t before = r.msgs;
            rc = store_update_piece(r.s, &limits[i / 2], SLICE_EMPTY, NOW + 2 * SECOND, 10, &c);
            CU_ASSERT(before - r.msgs <= 20);
            if (interrupted && piece == 3)
                drop(&r, 400, STORE_REMOVE);
        }
        CU_ASSERT_EQUAL(rc, STORE_OK);
        CU_ASSERT_EQUAL(r.msgs, i >= 4 ? 0 : interrupted ? 1 : 2);
        stop(&r);
    }
}

static bool has_backlog(struct rig *r)
{
    struct store_status st;
    store_status(r->s, &st);
    return st.backlog;
}

/* Returns the bytes on disk after overwrites of a few keys, among which some keys stay. Maintenance runs only
 * while the store asks for it. */
static uint64_t space_after(unsigned overwrites)
{
    struct rig r;
    char subject[32];
    uint64_t total, live;
    start(&r, 1);
    r.o.limits.max_per_subject = 1;
    r.o.block_size = 400000;
    up(&r);
    for (unsigned i = 0; i < overwrites; i++) {
        bool stays = i % 9000 == 0;
        snprintf(subject, sizeof subject, stays ? "stays.%u" : "hot.%u", stays ? i : i % 10);
        put_value(&r, subject, 20, SLICE_EMPTY, 0);
    }
    for (unsigned calls = 0; has_backlog(&r) && calls < 1000; calls++)
        CU_ASSERT_EQUAL(store_maintain(r.s, NOW), STORE_OK);
    CU_ASSERT_FALSE(has_backlog(&r));
    store_utilization(r.s, &total, &live);
    sync_and_die(&r);
    struct store_state st;
    r.o.limits.max_per_subject = 0;
    die(&r, false);
    store_state(r.s, &st);
    CU_ASSERT_EQUAL(st.msgs, 10 + (overwrites + 8999) / 9000);
    stop(&r);
    return total;
}

static void test_space_of_overwrites_and_their_tombstones_returns(void)
{
    CU_ASSERT(space_after(10000) < 2 * 400000);
    CU_ASSERT(space_after(100000) < 2 * 400000);
}

static uint64_t written_by_erase(unsigned msgs)
{
    struct rig r;
    start(&r, 1);
    r.o.block_size = STORE_BLOCK_MAX;
    r.journal_above = 1; /* The count is of the block's bytes. */
    up(&r);
    for (unsigned i = 0; i < msgs; i++)
        put(&r, "a");
    CU_ASSERT_EQUAL(store_sync_now(r.s), STORE_OK);
    die(&r, false); /* After a power cut the first commit could also write blocks.db again. */
    uint64_t before = sim_disk_counts(r.sim)->bytes_written;
    drop(&r, 50, STORE_REMOVE_ERASE);
    uint64_t written = sim_disk_counts(r.sim)->bytes_written - before;
    CU_ASSERT(has(&r, 49) && !has(&r, 50) && has(&r, 51));
    die(&r, true);
    CU_ASSERT(has(&r, 49) && !has(&r, 50) && has(&r, 51) && r.losses == 0);
    stop(&r);
    return written;
}

static void test_erase_writes_one_record_and_a_tombstone(void)
{
    CU_ASSERT_EQUAL(written_by_erase(100), 130);
    CU_ASSERT_EQUAL(written_by_erase(1000), 130);
}

/* A power cut can tear the record that an erase overwrites. Only its tombstone then names the sequence. */
static void test_truncation_removes_tombstone_of_torn_record(void)
{
    for (int from_index = 0; from_index < 2; from_index++) {
        struct rig r;
        start(&r, 1);
        r.o.block_size = 1000;
        up(&r);
        put(&r, "abc");
        drop(&r, 3, STORE_REMOVE_ERASE);
        CU_ASSERT_EQUAL(sim_disk_flip(r.sim, "/js/S/msgs/1.blk", 250, 0xff), 0);
        die(&r, true);
        if (from_index) {
            down(&r);
            up(&r);
        }
        CU_ASSERT_EQUAL(store_truncate(r.s, 2, NOW), STORE_OK);
        check_next(&r, 3);
        put(&r, "d");
        sync_and_die(&r);
        CHECK(&r, 1, 2, 3);
        stop(&r);
    }
}

/* The sequence lies before the only window of the last block, and that window is in the block's own image. */
static void test_a_replica_erases_a_purged_message_again(void)
{
    struct rig r;
    uint64_t purged;
    bool removed;
    start(&r, 1);
    r.o.has_peers = true;
    up(&r);
    put(&r, "a");
    CU_ASSERT_EQUAL(store_purge(r.s, SLICE_EMPTY, 0, 0, &purged), STORE_OK);
    down(&r);
    up(&r);
    put(&r, "b");
    CU_ASSERT(store_remove(r.s, 1, STORE_REMOVE_ERASE, &removed) == STORE_OK && !removed);
    CHECK(&r, 2);
    stop(&r);
}

/* Each round ends with the ack of another job, and with a kill, a power cut or a stop. */
static void test_an_emptied_queue_keeps_its_block(void)
{
    enum { JOBS = 3, ROUNDS = 9 };
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rig r;
        struct store_state st;
        start(&r, seed);
        r.o.block_size = 100000;
        r.o.sync = seed % 2 == 0 ? STORE_SYNC_ALWAYS : STORE_SYNC_INTERVAL;
        up(&r);
        for (uint64_t round = 0; round < ROUNDS; round++) {
            put(&r, "abc");
            const uint64_t unlinks = sim_disk_counts(r.sim)->calls[SIM_UNLINK];
            for (uint64_t job = 0; job < JOBS; job++)
                drop(&r, round * JOBS + 1 + (round + job) % JOBS, STORE_REMOVE);
            CU_ASSERT_EQUAL(store_sync_now(r.s), STORE_OK);
            CU_ASSERT_EQUAL_FATAL(sim_disk_counts(r.sim)->calls[SIM_UNLINK], unlinks);
            if (round < 2 * JOBS) {
                die(&r, round < JOBS);
            } else {
                down(&r);
                up(&r);
            }
            store_state(r.s, &st);
            CU_ASSERT(st.msgs == 0 && st.last == (round + 1) * JOBS && st.first == st.last + 1 &&
                      st.last_ts == NOW);
        }
        check_next(&r, ROUNDS * JOBS + 1);
        stop(&r);
    }
}

static const struct unit_test tests[] = {UNIT_TEST(test_an_emptied_queue_keeps_its_block),
                                         UNIT_TEST(test_a_replica_erases_a_purged_message_again),
                                         UNIT_TEST(test_truncation_removes_tombstone_of_torn_record),
                                         UNIT_TEST(test_overwritten_value_stays_gone),
                                         UNIT_TEST(test_evicted_message_stays_gone),
                                         UNIT_TEST(test_expired_message_stays_gone_when_the_clock_steps_back),
                                         UNIT_TEST(test_marker_outlives_max_age),
                                         UNIT_TEST(test_new_limits_in_pieces),
                                         UNIT_TEST(test_full_stream_writes_only_its_messages),
                                         UNIT_TEST(test_space_of_overwrites_and_their_tombstones_returns),
                                         UNIT_TEST(test_erase_writes_one_record_and_a_tombstone)};
UNIT_MAIN("store removals", tests)
