/* After a sync that has failed the system shows bytes that it will never write, and neither another sync nor
 * the same bytes written again in place brings them to the disk (sim/sim_content.h). What was acknowledged,
 * or was seen by a later process, survives a power cut all the same. */
#include "store_rig.h"
#include "store/files.h"
#include "store/journal.h"

#include <errno.h>

static void fail_syncs(struct rig *r, const char *path, uint64_t after, uint64_t times)
{
    sim_disk_fail(r->sim,
                  (struct sim_disk_rule){
                      .ops = SIM_OP(SIM_SYNC), .path = path, .after = after, .times = times, .error = -EIO});
}

static void power_cut(struct rig *r)
{
    sim_disk_crash(r->sim);
    sim_disk_start(r->sim);
}

/* ---- one file ---- */

static void write_file(struct rig *r, const char *path, const char *text, int want)
{
    struct disk_file *f;
    CU_ASSERT_EQUAL_FATAL(disk_open(r->disk, path, DISK_WRITE | DISK_CREATE, &f), 0);
    CU_ASSERT_EQUAL(disk_pwrite(f, text, strlen(text), 0), (ssize_t)strlen(text));
    CU_ASSERT_EQUAL(disk_sync(f), want);
    disk_close(f);
}

static bool file_is(struct rig *r, const char *path, const char *text)
{
    struct byte_buf b = {0};
    enum store_rc rc = files_read(r->disk, path, 1000, &b);
    bool is = rc == STORE_OK && slice_eq_str(buf_view(&b), text);
    buf_free(&b);
    return is;
}

static void test_a_copy_is_on_the_disk(void)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct rig r;
        start(&r, seed);
        fail_syncs(&r, "/js/a", 0, 1);
        write_file(&r, "/js/a", "some bytes", -EIO);
        CU_ASSERT_EQUAL(files_renew(r.disk, "/js/a", 4, "/js"), STORE_OK);
        power_cut(&r);
        CU_ASSERT(file_is(&r, "/js/a", "some"));
        CU_ASSERT_EQUAL(files_renew(r.disk, "/js/b", 4, "/js"), STORE_NOT_FOUND);
        stop(&r);
    }
}

static void test_a_refused_copy_changes_nothing(void)
{
    for (uint64_t after = 0;; after++) {
        struct rig r;
        start(&r, 1 + after);
        write_file(&r, "/js/a", "some bytes", 0);
        sim_disk_fail(r.sim, (struct sim_disk_rule){.ops = SIM_CHANGING_OPS | SIM_OP(SIM_READ),
                                                    .after = after,
                                                    .error = -ENOSPC});
        enum store_rc rc = files_renew(r.disk, "/js/a", UINT64_MAX, "/js");
        sim_disk_heal(r.sim);
        CU_ASSERT(file_is(&r, "/js/a", "some bytes"));
        stop(&r);
        if (rc == STORE_OK)
            break;
        CU_ASSERT_EQUAL(rc, STORE_NO_SPACE);
    }
}

/* The names of folders are durable wherever they stand. */
static void test_topmost_folders(void)
{
    static const char *const dirs[] = {"top", "/top", "top/in", "/top/in"};
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct rig r;
        struct disk_stat st;
        start(&r, seed);
        const char *dir = dirs[seed % 4];
        CU_ASSERT_EQUAL(files_make_dirs(r.disk, dir, false), STORE_OK);
        power_cut(&r);
        CU_ASSERT_EQUAL(disk_stat(r.disk, dir, &st), 0);
        stop(&r);
    }
}

/* ---- the journal ---- */

static int note_claim(void *ctx, const struct journal_entry *e)
{
    CU_ASSERT(slice_eq_str(e->bytes, "acknowledged"));
    ++*(unsigned *)ctx;
    return 0;
}

/* A segment whose sync has failed does not become the next one's file. */
static void test_no_spoiled_spare(void)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct rig r;
        struct journal *j;
        unsigned found = 0;
        struct journal_entry e = {.path = SLICE_LIT("S"), .block = 1, .bytes = SLICE_LIT("refused 1234")};
        start(&r, seed);
        CU_ASSERT_EQUAL_FATAL(journal_open(r.disk, "/js", 1000, &j), 0);
        CU_ASSERT_EQUAL(journal_roll(j), 0);
        fail_syncs(&r, "/js/midge.journal.01", 0, 1);
        journal_add(j, &e);
        CU_ASSERT_EQUAL(journal_flush(j), -EIO);
        CU_ASSERT_EQUAL(journal_roll(j), 0);
        CU_ASSERT_EQUAL(journal_retire(j, 1, true), 0);
        CU_ASSERT_EQUAL(journal_roll(j), 0);
        e.bytes = SLICE_LIT("acknowledged");
        journal_add(j, &e);
        CU_ASSERT_EQUAL(journal_flush(j), 0);
        power_cut(&r);
        journal_close(j, false);
        CU_ASSERT_EQUAL_FATAL(journal_open(r.disk, "/js", 1000, &j), 0);
        CU_ASSERT_EQUAL(journal_claims(j, SLICE_LIT("S"), note_claim, &found), 0);
        CU_ASSERT_EQUAL(found, 1);
        journal_close(j, false);
        stop(&r);
    }
}

/* ---- stores ---- */

/* What a process has written and could not sync is seen by the next one, whose word counts. */
static void test_seen_after_a_kill(void)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct rig r;
        start(&r, seed);
        up(&r);
        put(&r, "aa");
        CU_ASSERT_EQUAL(store_sync_now(r.s), STORE_OK);
        down(&r);
        r.journal_above = 1;
        up(&r);
        put(&r, "a");
        fail_syncs(&r, "/js/S/msgs/1.blk", 0, 1);
        CU_ASSERT_EQUAL(store_commit(r.s), STORE_OK);
        storage_run(r.storage); /* fails, and nobody hears of it */
        die(&r, false);
        struct store_state st;
        store_state(r.s, &st);
        CU_ASSERT_EQUAL(st.msgs, 3);
        die(&r, true);
        CHECK(&r, 1, 2, 3);
        stop(&r);
    }
}

/* Two stores whose commits go through the journal. */
static struct store *beside(struct rig *r)
{
    struct file_store_options o = r->o;
    struct store *other;
    o.dir = "/js/T";
    o.name = SLICE_LIT("T");
    o.hooks = (struct store_hooks){0};
    CU_ASSERT_EQUAL_FATAL(file_store_open(&o, &other), STORE_OK);
    return other;
}

static void put_both(struct rig *r, struct store *other)
{
    static const char data[69] = "";
    struct store_append a = {.ts = NOW, .subject = SLICE_LIT("b"), .data = slice_make(data, sizeof data)};
    uint64_t seq;
    CU_ASSERT_EQUAL(append(r, "a"), STORE_OK);
    CU_ASSERT_EQUAL(store_append(other, &a, NOW, &seq), STORE_OK);
    CU_ASSERT_EQUAL(store_commit(r->s), STORE_OK);
    CU_ASSERT_EQUAL(store_commit(other), STORE_OK);
    storage_run(r->storage);
    storage_poll(r->host.port);
}

/* A block whose sync fails behind the journal's back is written anew by its owner, who loses no message over
 * it; only then the journal lets go of what it has. */
static void test_background_sync(void)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct rig r;
        start(&r, seed);
        r.o.block_size = 20000;
        r.journal_bytes = 1000;
        up(&r);
        struct store *other = beside(&r);
        fail_syncs(&r, "/js/S/msgs/1.blk", 0, 1 + seed % 2);
        for (int i = 0; i < 60; i++) {
            put_both(&r, other);
            while (storage_run(r.storage)) {
            }
            if (seed % 3 == 0)
                CU_ASSERT_EQUAL(store_maintain(r.s, NOW), STORE_OK);
        }
        CU_ASSERT_EQUAL(sim_disk_counts(r.sim)->faults, 1 + seed % 2);
        CU_ASSERT_EQUAL(r.failures, 0);
        CU_ASSERT_EQUAL(r.durable_seq, 60);
        sim_disk_crash(r.sim);
        (void)store_close(other, NOW);
        die(&r, true);
        for (uint64_t seq = 1; seq <= 60; seq++)
            CU_ASSERT_TRUE(has(&r, seq));
        stop(&r);
    }
}

/* A write fails, and then the sync of what was cut back: the store takes no more messages, and the journal
 * keeps what it alone has for sure, whatever other stores do. */
static void test_failed_cut(void)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct rig r;
        start(&r, seed);
        r.journal_bytes = 250; /* full behind the first messages */
        up(&r);
        struct store *other = journaled_pair(&r);
        sim_disk_fail(r.sim, (struct sim_disk_rule){
                                 .ops = SIM_OP(SIM_WRITE), .path = "/js/S/*", .times = 1, .error = -EIO});
        fail_syncs(&r, "/js/S/msgs/1.blk", 0, 1);
        put(&r, "a");
        CU_ASSERT_EQUAL(store_sync_now(r.s), STORE_IO);
        CU_ASSERT_EQUAL(sim_disk_counts(r.sim)->faults, 2);
        CU_ASSERT_EQUAL(store_close(other, NOW), STORE_OK); /* which begins a new segment */
        while (storage_run(r.storage)) {
        }
        die(&r, true);
        CU_ASSERT_TRUE(has(&r, 1));
        stop(&r);
    }
}

/* The same when a damaged record is mended in the file. */
static void test_failed_mending(void)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct rig r;
        start(&r, seed);
        r.journal_bytes = 1000; /* full behind four messages in each store */
        r.cache_bytes = 1;
        up(&r);
        struct store *other = journaled_pair(&r);
        for (int i = 0; i < 3; i++)
            put_in_journal(&r, other, 69);
        CU_ASSERT_EQUAL(sim_disk_flip(r.sim, "/js/S/msgs/1.blk", 50, 1), 0);
        fail_syncs(&r, "/js/S/msgs/1.blk", 0, 1);
        CU_ASSERT_TRUE(has(&r, 1));
        CU_ASSERT_EQUAL(sim_disk_counts(r.sim)->faults, 1);
        CU_ASSERT_EQUAL(store_close(other, NOW), STORE_OK);
        while (storage_run(r.storage)) {
        }
        die(&r, true);
        CHECK(&r, 1, 2, 3, 4);
        stop(&r);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_copy_is_on_the_disk),
    UNIT_TEST(test_a_refused_copy_changes_nothing),
    UNIT_TEST(test_topmost_folders),
    UNIT_TEST(test_no_spoiled_spare),
    UNIT_TEST(test_seen_after_a_kill),
    UNIT_TEST(test_background_sync),
    UNIT_TEST(test_failed_cut),
    UNIT_TEST(test_failed_mending),
};

UNIT_MAIN("store failed syncs", tests)
