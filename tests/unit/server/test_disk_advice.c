/* The advice about a slow disk, with an fsync that does nothing or sleeps. */
#include "server/wiring/disk_advice.h"
#include "unit.h"

#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static long fsync_ns;
static unsigned fsyncs;

int __wrap_fsync(int fd);
int __wrap_fsync(int fd)
{
    (void)fd;
    fsyncs++;
    return fsync_ns > 0 ? nanosleep(&(struct timespec){.tv_nsec = fsync_ns}, NULL) : 0;
}

static void test_only_a_slow_member_with_synced_acks_gets_the_advice(void)
{
    static struct options o;
    char dir[] = "/tmp/midge-advice-XXXXXX", text[DISK_ADVICE_MAX] = "";
    CU_ASSERT_FATAL(mkdtemp(dir) != NULL);
    o.jetstream.enabled = true;
    o.jetstream.store_dir = slice_str(dir);
    o.cluster.port = 6222;
    CU_ASSERT(!disk_advice(&o, text) && fsyncs > 0);
    fsync_ns = 2000000;
    CU_ASSERT(disk_advice(&o, text) && strstr(text, "replica_ack: written") != NULL);
    o.jetstream.acks_written = true;
    CU_ASSERT_FALSE(disk_advice(&o, text));
    o.jetstream.acks_written = false;
    o.cluster.port = 0;
    CU_ASSERT_FALSE(disk_advice(&o, text));
    o.cluster.port = 6222;
    CU_ASSERT_EQUAL(rmdir(dir), 0); /* It has left nothing. */
    CU_ASSERT_FALSE(disk_advice(&o, text));
}

static const struct unit_test tests[] = {UNIT_TEST(test_only_a_slow_member_with_synced_acks_gets_the_advice)};
UNIT_MAIN("advice about the disk", tests)
