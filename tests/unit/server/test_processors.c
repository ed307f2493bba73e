/* How many processors a process may use, by its affinity and by what a container grants. */
#include "unit.h"
#include "base/memory_budget.h"
#include "server/process/processors.h"
#include <sched.h>
#include <stdlib.h>
#include <sys/stat.h>

static char folder[] = "/tmp/midge-processors.XXXXXX"; /* the root of a made-up system */

/* A file of the made-up system, with the folders above it. */
static void put(const char *path, const char *text)
{
    char at[4096];
    snprintf(at, sizeof at, "%s%s", folder, path);
    for (char *slash = strchr(at + strlen(folder) + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        mkdir(at, 0700);
        *slash = '/';
    }
    FILE *f = fopen(at, "w");
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    fputs(text, f);
    fclose(f);
}

static unsigned affinity(void)
{
    cpu_set_t set;
    CU_ASSERT_EQUAL_FATAL(sched_getaffinity(0, sizeof set, &set), 0);
    return (unsigned)CPU_COUNT(&set);
}

static void test_quota(void)
{
    put("/proc/self/cgroup", "0::/slice/unit\n");
    CU_ASSERT_EQUAL(processors_usable(folder), affinity());
    put("/sys/fs/cgroup/slice/unit/cpu.max", "max 100000\n");
    CU_ASSERT_EQUAL(processors_usable(folder), affinity());
    put("/sys/fs/cgroup/slice/cpu.max", "50000 100000\n"); /* the one above counts, too */
    CU_ASSERT_EQUAL(processors_usable(folder), 1);
    put("/sys/fs/cgroup/slice/cpu.max", "99900000 100000\n");
    CU_ASSERT_EQUAL(processors_usable(folder), affinity());
}

static void test_polling_needs_two_processors(void)
{
    put("/proc/self/cgroup", "0::/unit\n");
    put("/sys/fs/cgroup/unit/cpu.max", "max 100000\n");
    CU_ASSERT_EQUAL(processors_for_polling(folder), affinity() < 2 ? 0 : affinity() < 4 ? affinity() : 4);
    put("/sys/fs/cgroup/unit/cpu.max", "190000 100000\n");
    CU_ASSERT_EQUAL(processors_for_polling(folder), 0);
}

static void test_quota_of_version_1(void)
{
    put("/proc/self/cgroup", "12:memory:/m\n4:cpu,cpuacct:/docker/1\n");
    put("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
    put("/sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
    CU_ASSERT_EQUAL(processors_usable(folder), affinity());
    put("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "80000\n");
    CU_ASSERT_EQUAL(processors_usable(folder), 1);
}

static void test_threads(void)
{
    put("/proc/self/cgroup", "0::/pod\n");
    put("/sys/fs/cgroup/pod/pids.max", "max\n");
    const int64_t of_user = thread_limit(folder);
    CU_ASSERT(of_user == 0 || of_user > 20);
    put("/sys/fs/cgroup/pod/pids.max", "20\n");
    CU_ASSERT_EQUAL(thread_limit(folder), 20);
}

static void test_affinity(void)
{
    cpu_set_t before, one;
    CU_ASSERT_EQUAL_FATAL(sched_getaffinity(0, sizeof before, &before), 0);
    CPU_ZERO(&one);
    for (size_t cpu = 0; cpu < CPU_SETSIZE && CPU_COUNT(&one) == 0; cpu++) {
        if (CPU_ISSET(cpu, &before))
            CPU_SET(cpu, &one);
    }
    CU_ASSERT_EQUAL_FATAL(sched_setaffinity(0, sizeof one, &one), 0);
    CU_ASSERT_EQUAL(processors_usable("/nowhere"), 1);
    CU_ASSERT_EQUAL(processors_for_polling("/nowhere"), 0);
    CU_ASSERT_EQUAL(sched_setaffinity(0, sizeof before, &before), 0);
}

static void test_memory(void)
{
    unsetenv("GOMEMLIMIT");
    int64_t physical = memory_usable("/nowhere");
    put("/proc/self/cgroup", "0::/pod/box\n");
    put("/sys/fs/cgroup/pod/box/memory.max", "max\n");
    CU_ASSERT(physical > 0 && memory_usable(folder) == physical);
    put("/sys/fs/cgroup/pod/memory.max", "4194304\n");
    CU_ASSERT_EQUAL(memory_usable(folder), 4 << 20);
    CU_ASSERT_EQUAL(memory_used_by_sockets(folder), 0);
    put("/sys/fs/cgroup/pod/box/memory.stat", "anon 7\nsock 4096\n");
    put("/sys/fs/cgroup/pod/memory.stat", "anon 7\nsock 8192\nsock_throttled 1\n");
    CU_ASSERT_EQUAL(memory_used_by_sockets(folder), 8192); /* Only this group has a limit. */
    put("/sys/fs/cgroup/pod/box/memory.high", "1048576\n");
    CU_ASSERT_EQUAL(memory_usable(folder), 1 << 20);
    put("/proc/self/cgroup", "12:blkio,memory:/m\n");
    put("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    CU_ASSERT_EQUAL(memory_usable(folder), physical);
    put("/sys/fs/cgroup/memory/m/memory.limit_in_bytes", "3145728\n");
    CU_ASSERT_EQUAL(memory_usable(folder), 3 << 20);
    static const struct {
        const char *text;
        int64_t bytes;
    } cases[] = {{"2MiB", 2 << 20}, {"1000", 1000}, {"7B", 7}, {"1TiB", INT64_C(1) << 40}, {"off", 0},
                 {"-1", 0},         {"2MB", 0},     {"", 0},   {"99999999999TiB", 0}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        int64_t bytes = cases[i].bytes;
        setenv("GOMEMLIMIT", cases[i].text, 1);
        CU_ASSERT_EQUAL(memory_limit_of_environment(), bytes);
        CU_ASSERT_EQUAL(memory_usable(folder), bytes > 0 && bytes < 3 << 20 ? bytes : 3 << 20);
    }
}

static void test_a_budget_follows_a_hidden_parent(void)
{
    struct memory_budget b = {0};
    unsetenv("GOMEMLIMIT");
    put("/proc/self/cgroup", "4:memory:/task\n");
    CU_ASSERT_FALSE(memory_follow_limits(&b, "/nowhere"));
    put("/sys/fs/cgroup/memory/task/memory.stat", "cache 1\nhierarchical_memory_limit 67108864\nrss 2\n");
    CU_ASSERT(memory_follow_limits(&b, folder) && b.limit == 64 << 20 && b.ceiling == 64 << 20);
    setenv("GOMEMLIMIT", "100MiB", 1);
    put("/sys/fs/cgroup/memory/task/memory.stat", "hierarchical_memory_limit 134217728\n");
    CU_ASSERT(memory_follow_limits(&b, folder) && b.limit == 100 << 20 && b.ceiling == 128 << 20);
}

static const struct unit_test tests[] = {UNIT_TEST(test_memory),
                                         UNIT_TEST(test_a_budget_follows_a_hidden_parent),
                                         UNIT_TEST(test_quota),
                                         UNIT_TEST(test_polling_needs_two_processors),
                                         UNIT_TEST(test_quota_of_version_1),
                                         UNIT_TEST(test_threads),
                                         UNIT_TEST(test_affinity)};

UNIT_ENTRY(argc, argv)
{
    if (mkdtemp(folder) == NULL)
        return 2;
    int rc = unit_run("processors", tests, sizeof tests / sizeof tests[0], argc, argv);
    char command[64];
    snprintf(command, sizeof command, "rm -r %s", folder);
    return system(command) == 0 ? rc : 2;
}
