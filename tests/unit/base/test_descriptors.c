/* Lasting files share a budget of descriptors, and behave as open files while they have none. */
#include "base/blocking.h"
#include "base/descriptors_private.h"
#include "base/shared_sync.h"
#include "sim/sim_disk.h"
#include "sim/sim_file_system.h"
#include "store/files.h"
#include "store/storage_edit.h"
#include "unit.h"

#include <stdatomic.h>

static struct sched *sched;
static struct sim_disk *sim;
static struct disk *disk;

static void begin(size_t budget)
{
    sched = sched_new(1);
    sim = sim_disk_new(sched);
    sim_disk_mkdirs(sim, "/d");
    disk = descriptors_new(sim_disk_base(sim), budget);
}

static void end(struct disk_file *f)
{
    CU_ASSERT_EQUAL(disk_close(f), 0);
    descriptors_free(disk);
    sim_disk_free(sim);
    sched_free(sched);
}

static struct disk_file *create(const char *path)
{
    struct disk_file *f;
    CU_ASSERT_EQUAL_FATAL(disk_open_lasting(disk, path, DISK_WRITE | DISK_CREATE | DISK_TRUNC, &f), 0);
    CU_ASSERT_EQUAL(disk_pwrite(f, "a", 1, 0), 1);
    return f;
}

static bool holds(const char *path, const char *text)
{
    struct byte_buf bytes = {0};
    bool same = files_read(disk, path, 99, &bytes) == STORE_OK && slice_eq_str(buf_view(&bytes), text);
    buf_free(&bytes);
    return same;
}

static void an_fsync_covers_the_writes_of_an_earlier_descriptor(void)
{
    begin(0);
    struct disk_file *f = create("/d/f");
    CU_ASSERT(disk_pwrite(f, "b", 1, 1) == 1 && disk_sync(f) == 0 && disk_sync_dir(disk, "/d") == 0);
    CU_ASSERT_EQUAL(descriptors_held(disk), 0);
    sim_disk_crash(sim);
    sim_disk_start(sim);
    CU_ASSERT(holds("/d/f", "ab"));
    end(f);
}

static void a_file_follows_its_renames(void)
{
    begin(0);
    struct disk_file *f = create("/d/f");
    CU_ASSERT(disk_rename(disk, "/d/f", "/d/g") == 0 && disk_rename(disk, "/d", "/e") == 0);
    CU_ASSERT(disk_pwrite(f, "b", 1, 1) == 1 && holds("/e/g", "ab"));
    end(f);
}

static void a_file_never_reaches_its_successor(void)
{
    for (int unlinks = 0; unlinks < 2; unlinks++) {
        char byte;
        begin(0);
        struct disk_file *f = create("/d/f");
        CU_ASSERT(!unlinks || disk_unlink(disk, "/d/f") == 0);
        CU_ASSERT_EQUAL((unlinks ? files_write_plain : files_replace)(disk, "/d/f", SLICE_LIT("new")),
                        STORE_OK);
        CU_ASSERT(disk_pwrite(f, "b", 1, 1) == 1 && disk_truncate(f, 0) == 0 && disk_sync(f) == 0);
        CU_ASSERT_EQUAL(disk_pread(f, &byte, 1, 0), -ESTALE);
        CU_ASSERT(holds("/d/f", "new"));
        end(f);
    }
}

static void a_file_that_another_program_deleted_takes_no_write(void)
{
    begin(0);
    struct disk_file *f = create("/d/f");
    CU_ASSERT_EQUAL(disk_unlink(sim_disk_base(sim), "/d/f"), 0);
    CU_ASSERT_EQUAL(disk_pwrite(f, "b", 1, 1), -ENOENT);
    end(f);
}

static void a_descriptor_yields_when_the_process_has_none_left(void)
{
    begin(8);
    struct disk_file *f = create("/d/f");
    sim_disk_fail(sim, (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .times = 1, .error = -EMFILE});
    CU_ASSERT(descriptors_held(disk) == 1 && holds("/d/f", "a") && descriptors_held(disk) == 0);
    end(f);
}

static size_t held_after_writes(struct disk_file **files, size_t count)
{
    for (size_t i = 0; i < count; i++)
        CU_ASSERT_EQUAL(disk_pwrite(files[i], "b", 1, 0), 1);
    return descriptors_held(disk);
}

static void a_shortage_leaves_descriptors_to_others_for_a_while(void)
{
    enum { FILES = 8 };
    struct disk_file *files[FILES];
    char path[16];
    begin(FILES);
    for (int i = 0; i < FILES; i++) {
        snprintf(path, sizeof path, "/d/%d", i);
        files[i] = create(path);
    }
    sim_disk_fail(sim, (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .times = 1, .error = -EMFILE});
    CU_ASSERT(holds("/d/0", "a"));
    CU_ASSERT_EQUAL(descriptors_held(disk), FILES / 2);
    descriptors_close_idle(disk);
    CU_ASSERT_EQUAL(held_after_writes(files, FILES), FILES / 2);
    for (int i = 0; i < 60; i++)
        descriptors_close_idle(disk);
    CU_ASSERT_EQUAL(held_after_writes(files, FILES), FILES);
    for (int i = 1; i < FILES; i++)
        CU_ASSERT_EQUAL(disk_close(files[i]), 0);
    end(files[0]);
}

static unsigned paused_ms;

static void count_pause(unsigned ms)
{
    paused_ms += ms;
}

static void a_call_waits_for_a_descriptor_but_not_forever(void)
{
    begin(0);
    descriptors_wait_with(disk, count_pause);
    struct disk_file *f = create("/d/f");
    sim_disk_fail(sim, (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .times = 5, .error = -EMFILE});
    CU_ASSERT(holds("/d/f", "a") && paused_ms == 10);
    sim_disk_fail(sim, (struct sim_disk_rule){.ops = SIM_OP(SIM_OPEN), .times = 9999, .error = -EMFILE});
    for (int i = 0; i < 3; i++)
        CU_ASSERT_EQUAL(disk_pwrite(f, "b", 1, 1), -EMFILE);
    CU_ASSERT_EQUAL(paused_ms, 1010);
    end(f);
}

/* ---- written files ---- */

static unsigned wakes;

static void count_wake(void *ctx)
{
    (void)ctx;
    wakes++;
}

static uint64_t calls(enum sim_disk_op op)
{
    return sim_disk_counts(sim)->calls[op];
}

static void tick(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++)
        descriptors_close_idle(disk);
}

static void an_idle_written_file_stays_open_until_its_fsync(void)
{
    begin(8);
    descriptors_sync_with(disk, count_wake, NULL);
    struct disk_file *f = create("/d/f");
    for (int i = 0; i < 3; i++) {
        tick(10);
        CU_ASSERT(calls(SIM_OPEN) - calls(SIM_CLOSE) == 1 && !descriptors_sync_next(disk));
        CU_ASSERT_EQUAL(disk_pwrite(f, "b", 1, 1), 1);
    }
    CU_ASSERT_EQUAL(disk_sync(f), 0);
    tick(10);
    CU_ASSERT(calls(SIM_OPEN) == calls(SIM_CLOSE) && calls(SIM_SYNC) == 1);
    CU_ASSERT_EQUAL(disk_pwrite(f, "c", 1, 2), 1);
    wakes = 0;
    tick(300);
    CU_ASSERT(wakes > 0 && descriptors_sync_next(disk) && calls(SIM_OPEN) == calls(SIM_CLOSE));
    end(f);
}

/* A Raft log and the storage each have a file for one block. An edit closes its file, and renames it. */
static void the_fsync_of_another_file_with_that_path_counts(void)
{
    begin(0);
    struct disk_file *other;
    CU_ASSERT_EQUAL(storage_write_at(disk, "/d/f.tmp", DISK_CREATE, 0, SLICE_LIT("a")), 0);
    CU_ASSERT(disk_rename(disk, "/d/f.tmp", "/d/f") == 0 && descriptors_kept(disk) == 1);
    CU_ASSERT_EQUAL_FATAL(disk_open_lasting(disk, "/d/f", DISK_READ, &other), 0);
    CU_ASSERT(descriptors_kept(disk) == 1 && disk_sync(other) == 0 && calls(SIM_OPEN) == calls(SIM_CLOSE));
    end(other);
}

static void removed_and_disposable_files_are_not_kept(void)
{
    begin(0);
    struct disk_file *f = create("/d/f");
    CU_ASSERT_EQUAL(storage_write_at(disk, "/d/g", DISK_CREATE, 0, SLICE_LIT("a")), 0);
    CU_ASSERT_EQUAL(storage_write_at(disk, "/d/h", DISK_CREATE | DISK_DISPOSABLE, 0, SLICE_LIT("a")), 0);
    CU_ASSERT_EQUAL(descriptors_kept(disk), 2);
    CU_ASSERT(disk_unlink(disk, "/d/f") == 0 && disk_rename(disk, "/d/h", "/d/g") == 0);
    CU_ASSERT(calls(SIM_OPEN) == calls(SIM_CLOSE) && calls(SIM_SYNC) == 0);
    end(f);
}

static void a_disposable_reader_leaves_a_kept_descriptor_alone(void)
{
    begin(8);
    struct disk_file *reader;
    CU_ASSERT(disk_close(create("/d/f")) == 0 && descriptors_kept(disk) == 1);
    CU_ASSERT_EQUAL_FATAL(disk_open_lasting(disk, "/d/f", DISK_READ | DISK_DISPOSABLE, &reader), 0);
    tick(10);
    CU_ASSERT(descriptors_held(disk) == 0 && descriptors_kept(disk) == 1);
    end(reader);
}

static void a_cached_read_does_not_serve_a_replaced_file(void)
{
    char byte;
    struct disk_file *reader;
    begin(8);
    CU_ASSERT_EQUAL(files_write_plain(disk, "/d/f", SLICE_LIT("old")), STORE_OK);
    const struct disk_ops *ops = sim_disk_base(sim)->ops;
    static struct disk_ops cached;
    cached = *ops;
    cached.pread_cached = ops->pread;
    CU_ASSERT_EQUAL_FATAL(disk_open_lasting(disk, "/d/f", DISK_READ | DISK_DISPOSABLE, &reader), 0);
    CONTAINER_OF(reader, struct lasting_file, base)->inner->ops = &cached;
    CU_ASSERT(disk_pread_cached(reader, &byte, 1, 0) == 1 && byte == 'o');
    CU_ASSERT_EQUAL(files_replace(disk, "/d/f", SLICE_LIT("new")), STORE_OK);
    CU_ASSERT_EQUAL(disk_pread_cached(reader, &byte, 1, 0), -EAGAIN);
    end(reader);
}

static void the_error_of_a_background_fsync_reaches_the_owner(void)
{
    enum { SAME_FILE, NEW_LASTING_FILE, NEW_PLAIN_FILE, OWNERS };
    for (int owner = SAME_FILE; owner < OWNERS; owner++) {
        begin(0);
        descriptors_sync_with(disk, count_wake, NULL);
        struct disk_file *f = create("/d/f");
        CU_ASSERT(owner == SAME_FILE || disk_close(f) == 0);
        sim_disk_fail(sim, (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .times = 1, .error = -EIO});
        CU_ASSERT(descriptors_sync_next(disk) && !descriptors_sync_next(disk));
        if (owner != SAME_FILE)
            CU_ASSERT_EQUAL_FATAL(
                (owner == NEW_PLAIN_FILE ? disk_open : disk_open_lasting)(disk, "/d/f", DISK_READ, &f), 0);
        CU_ASSERT_EQUAL(disk_sync(f), -EIO);
        CU_ASSERT_EQUAL(disk_sync(f), 0);
        end(f);
    }
}

static void ignore_call(struct blocking_policy *policy, const char *what)
{
    (void)policy;
    (void)what;
}

static void write_files(unsigned count)
{
    char path[16];
    for (unsigned i = 0; i < count; i++) {
        snprintf(path, sizeof path, "/d/%u", i);
        CU_ASSERT_EQUAL(disk_close(create(path)), 0);
    }
}

static void kept_descriptors_are_bounded_and_no_loop_syncs_them(void)
{
    enum { BUDGET = 8 };
    struct blocking_policy loop = {.before = ignore_call, .forbids_syncs = true};
    begin(BUDGET);
    descriptors_wait_with(disk, count_pause);
    descriptors_sync_with(disk, count_wake, NULL);
    wakes = 0;
    (void)blocking_set_policy(&loop);
    write_files(2 * BUDGET);
    (void)blocking_set_policy(NULL);
    CU_ASSERT(calls(SIM_SYNC) == 0 && wakes > 0);
    while (descriptors_sync_next(disk)) {
    }
    CU_ASSERT_EQUAL(descriptors_kept(disk), BUDGET / 4);
    sim_disk_limit(sim, 0, BUDGET + 2);
    write_files(300);
    CU_ASSERT_EQUAL(descriptors_kept(disk), BUDGET);
    sim_disk_limit(sim, 0, 2); /* Connections have taken the others. */
    write_files(20);
    CU_ASSERT(calls(SIM_SYNC) >= 300 - BUDGET);
    end(create("/d/f"));
}

enum { SHARING_BUDGET = 4 * SHARED_SYNC_MIN };

static void begin_sharing(void)
{
    begin(SHARING_BUDGET);
    descriptors_sync_with(disk, count_wake, NULL);
    shared_sync_with(disk, sim_file_system_open);
    shared_sync_set_directory(disk, "/d");
}

static void many_kept_descriptors_share_one_sync(void)
{
    begin_sharing();
    write_files(SHARING_BUDGET);
    while (descriptors_sync_next(disk)) {
    }
    CU_ASSERT(descriptors_kept(disk) == SHARING_BUDGET / 4 && calls(SIM_SYNC) == 1);
    sim_disk_crash(sim);
    sim_disk_start(sim);
    CU_ASSERT(holds("/d/0", "a") && holds("/d/500", "a"));
    end(create("/d/f"));
}

static void a_shared_sync_covers_only_earlier_writes_and_ends_with_any_failure(void)
{
    begin_sharing();
    struct disk_file *f = create("/d/f");
    const uint64_t before = shared_sync_take_ticket(disk);
    shared_sync_perform_if_faster(disk, SHARED_SYNC_MIN - 1);
    CU_ASSERT_FALSE(shared_sync_has_made_path_durable(disk, before, "/d/f"));
    shared_sync_perform_if_faster(disk, SHARED_SYNC_MIN);
    const uint64_t after = shared_sync_take_ticket(disk);
    CU_ASSERT(shared_sync_has_made_path_durable(disk, before, "/d/f") &&
              !shared_sync_has_made_path_durable(disk, after, "/d/f"));
    CU_ASSERT_FALSE(shared_sync_has_made_path_durable(disk, before, "/elsewhere"));
    sim_disk_fail(sim, (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .times = 1, .error = -EIO});
    CU_ASSERT_EQUAL(disk_sync(f), -EIO);
    for (int i = 0; i < 2; i++) {
        shared_sync_perform_if_faster(disk, SHARED_SYNC_MIN);
        CU_ASSERT_FALSE(shared_sync_has_made_path_durable(disk, after, "/d/f"));
    }
    end(f);
}

/* A disk without contents that any thread may use. It counts fsyncs, and fails those of `bad_file`. */
static const struct disk_ops empty_ops;
static struct disk_file good_file = {&empty_ops}, bad_file = {&empty_ops};
static atomic_uint all_syncs;
static _Thread_local unsigned own_syncs;

static int empty_open(struct disk *d, const char *path, int flags, struct disk_file **out)
{
    (void)d;
    *out = (flags & DISK_WRITE) != 0 && strcmp(path, "/d/5") == 0 ? &bad_file : &good_file;
    return 0;
}

static int empty_close(struct disk_file *f)
{
    (void)f;
    return 0;
}

static ssize_t empty_write(struct disk_file *f, const struct iovec *iov, int count, uint64_t at)
{
    (void)f;
    (void)count;
    (void)at;
    return (ssize_t)iov->iov_len;
}

static int empty_sync(struct disk_file *f)
{
    all_syncs++;
    own_syncs++;
    return f == &bad_file ? -EIO : 0;
}

static const struct disk_ops empty_ops = {
    .open = empty_open, .close = empty_close, .pwritev = empty_write, .sync = empty_sync};

static void a_writer_beyond_the_budget_waits_once_for_many_files(void)
{
    enum { BUDGET = 200, BEYOND = 320, AT_ONCE = 16 };
    struct disk empty = {&empty_ops};
    struct disk_file *f;
    disk = descriptors_new(&empty, BUDGET);
    descriptors_wait_with(disk, count_pause);
    descriptors_overlap_syncs(disk, AT_ONCE);
    write_files(BUDGET);
    CU_ASSERT_EQUAL(all_syncs, 0);
    for (unsigned i = 0; i < BEYOND; i++) {
        char path[16];
        snprintf(path, sizeof path, "/e/%u", i);
        CU_ASSERT(disk_close(create(path)) == 0 && descriptors_kept(disk) <= BUDGET);
    }
    CU_ASSERT_EQUAL(own_syncs, BEYOND / AT_ONCE);
    CU_ASSERT_EQUAL(all_syncs, BEYOND);
    CU_ASSERT_EQUAL_FATAL(disk_open(disk, "/d/5", DISK_READ, &f), 0);
    CU_ASSERT_EQUAL(disk_sync(f), -EIO);
    CU_ASSERT_EQUAL(disk_close(f), 0);
    descriptors_free(disk);
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_fsync_covers_the_writes_of_an_earlier_descriptor),
    UNIT_TEST(a_file_follows_its_renames),
    UNIT_TEST(a_file_never_reaches_its_successor),
    UNIT_TEST(a_file_that_another_program_deleted_takes_no_write),
    UNIT_TEST(a_descriptor_yields_when_the_process_has_none_left),
    UNIT_TEST(a_shortage_leaves_descriptors_to_others_for_a_while),
    UNIT_TEST(a_call_waits_for_a_descriptor_but_not_forever),
    UNIT_TEST(an_idle_written_file_stays_open_until_its_fsync),
    UNIT_TEST(the_fsync_of_another_file_with_that_path_counts),
    UNIT_TEST(removed_and_disposable_files_are_not_kept),
    UNIT_TEST(a_disposable_reader_leaves_a_kept_descriptor_alone),
    UNIT_TEST(a_cached_read_does_not_serve_a_replaced_file),
    UNIT_TEST(the_error_of_a_background_fsync_reaches_the_owner),
    UNIT_TEST(kept_descriptors_are_bounded_and_no_loop_syncs_them),
    UNIT_TEST(many_kept_descriptors_share_one_sync),
    UNIT_TEST(a_shared_sync_covers_only_earlier_writes_and_ends_with_any_failure),
    UNIT_TEST(a_writer_beyond_the_budget_waits_once_for_many_files),
};
UNIT_MAIN("the budget of descriptors", tests)
