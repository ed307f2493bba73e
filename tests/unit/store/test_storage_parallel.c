/* Parallel fsyncs stay within `max_concurrent_io`. */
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
    storage_in_parallel(&st, &(struct storage_calls){next_file, sync_file, &st}, FILES);
    CU_ASSERT_EQUAL(done, FILES);
    CU_ASSERT_EQUAL(beyond_limit, 0);
}

static const struct unit_test tests[] = {UNIT_TEST(all_files_are_synced_within_the_limit)};
UNIT_MAIN("parallel fsyncs", tests)
