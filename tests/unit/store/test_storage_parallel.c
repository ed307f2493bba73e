/* The fsyncs of many files overlap, and stay within `max_concurrent_io`. */
#include "store/storage_private.h"
#include "unit.h"

#include <stdatomic.h>
#include <unistd.h>

enum { FILES = 64, LIMIT = 4 };

static unsigned handed_out;
static atomic_uint running, done, beyond_limit;

static void *next_file(void *ctx)
{
    return handed_out++ < FILES ? ctx : NULL;
}

static void sync_file(void *ctx, void *item)
{
    (void)ctx;
    (void)item;
    if (++running > LIMIT)
        beyond_limit++;
    usleep(2000);
    running--;
    done++;
}

static void all_files_are_synced_within_the_limit(void)
{
    static struct storage st = {.opt = {.parallel = true, .syncs_max = LIMIT}};
    done = 0;
    storage_in_parallel(&st, &(struct storage_calls){next_file, sync_file, &st}, FILES);
    CU_ASSERT_EQUAL(done, FILES);
    CU_ASSERT_EQUAL(beyond_limit, 0);
}

/* A disk without contents that any thread may use. */
static const struct disk_ops empty_ops;
static struct disk_file empty_file = {&empty_ops};
static atomic_uint closed;

static int empty_open(struct disk *d, const char *path, int flags, struct disk_file **out)
{
    (void)d;
    (void)path;
    (void)flags;
    *out = &empty_file;
    return 0;
}

static int empty_sync(struct disk_file *f)
{
    sync_file(NULL, f);
    return 0;
}

static int empty_close(struct disk_file *f)
{
    (void)f;
    closed++;
    return 0;
}

static const struct disk_ops empty_ops = {.open = empty_open, .sync = empty_sync, .close = empty_close};

static void ignore_wake(void *ctx)
{
    (void)ctx;
}

/* The second reference of each file stands for the dirty list of a journal segment. */
static void released_files_are_synced_and_closed_in_one_step(void)
{
    static char dir[] = "/d";
    static struct disk disk = {&empty_ops};
    static struct storage st = {
        .opt = {.disk = &disk, .parallel = true, .syncs_max = LIMIT, .wake = ignore_wake},
        .dir = dir,
        .lock = PTHREAD_MUTEX_INITIALIZER};
    struct storage_port port = {.storage = &st};
    struct storage_file *files[FILES];
    done = 0;
    for (unsigned i = 0; i < FILES; i++) {
        CU_ASSERT_EQUAL_FATAL(storage_file_open(&port, "/d/group", i + 1, true, &files[i]), 0);
        files[i]->unsynced = true;
        files[i]->refs++;
        storage_file_release(files[i]);
    }
    CU_ASSERT(storage_close_released(&st));
    CU_ASSERT(done == FILES && closed == FILES && beyond_limit == 0);
    CU_ASSERT_FALSE(storage_close_released(&st));
    for (unsigned i = 0; i < FILES; i++)
        storage_file_unref(files[i]);
}

static const struct unit_test tests[] = {UNIT_TEST(all_files_are_synced_within_the_limit),
                                         UNIT_TEST(released_files_are_synced_and_closed_in_one_step)};
UNIT_MAIN("parallel fsyncs", tests)
