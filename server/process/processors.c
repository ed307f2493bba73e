#include "server/process/processors.h"

#include "base/array.h"
#include "base/memory_budget.h"
#include "server/process/address_limits.h"

#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define PATH_SIZE  4096
#define NO_LIMIT   1e18
#define CGROUPS    "/proc/self/cgroup"
#define CGROUP_DIR "/sys/fs/cgroup"

/* Reads the first line of a file, truncated to `size` and without the LF. The result is "" if the file cannot
 * be read. */
static void read_line(const char *path, char *line, int size)
{
    FILE *f = fopen(path, "re");
    if (f == NULL || fgets(line, size, f) == NULL)
        line[0] = '\0';
    line[strcspn(line, "\n")] = '\0';
    if (f != NULL)
        fclose(f);
}

/* Returns the CPU quota of a cgroup v2 directory, in processors. cpu.max holds the quota and the period in
 * microseconds, as in "150000 100000" or "max 100000". */
static double cgroup_v2_cpu_quota(const char *folder)
{
    char path[PATH_SIZE], line[64];
    double quota, period;
    if (snprintf(path, sizeof path, "%s/cpu.max", folder) >= PATH_SIZE)
        return NO_LIMIT;
    read_line(path, line, sizeof line);
    return sscanf(line, "%lf %lf", &quota, &period) == 2 && quota > 0 && period > 0 ? quota / period
                                                                                    : NO_LIMIT;
}

/* Returns the CPU quota of a cgroup v1 directory, where the quota and the period are in separate files. */
static double cgroup_v1_cpu_quota(const char *folder)
{
    char path[PATH_SIZE], quota_text[32], period_text[32];
    double quota, period;
    if (snprintf(path, sizeof path, "%s/cpu.cfs_quota_us", folder) >= PATH_SIZE)
        return NO_LIMIT;
    read_line(path, quota_text, sizeof quota_text);
    if (snprintf(path, sizeof path, "%s/cpu.cfs_period_us", folder) >= PATH_SIZE)
        return NO_LIMIT;
    read_line(path, period_text, sizeof period_text);
    bool known = sscanf(quota_text, "%lf", &quota) == 1 && sscanf(period_text, "%lf", &period) == 1;
    return known && quota > 0 && period > 0 ? quota / period : NO_LIMIT;
}

/* Returns the lowest limit of a cgroup and its ancestors. A container sees its own group as the root, so the
 * group's path may not exist there. A missing directory sets no limit. */
static double least_quota(const char *mount, const char *group, double (*quota)(const char *folder))
{
    char folder[PATH_SIZE];
    double least = NO_LIMIT;
    size_t top = strlen(mount);
    if (snprintf(folder, sizeof folder, "%s%s", mount, group) >= PATH_SIZE)
        return least;
    for (;;) {
        double q = quota(folder);
        least = q < least ? q : least;
        char *slash = strrchr(folder + top, '/');
        if (slash == NULL)
            return least;
        *slash = '\0';
    }
}

/* Returns true if the comma-separated list names the controller. */
static bool has_controller(const char *list, const char *controller)
{
    for (size_t len; *list != '\0'; list += len + (list[len] == ',')) {
        len = strcspn(list, ",");
        if (len == strlen(controller) && memcmp(list, controller, len) == 0)
            return true;
    }
    return false;
}

/* Returns the lowest limit that the process's cgroups set for a controller. The lines of /proc/self/cgroup
 * look like "0::/group" (version 2) or "4:cpu,cpuacct:/group" (version 1). */
static double cgroup_limit(const char *root, const char *controller, double (*version_1)(const char *),
                           double (*version_2)(const char *))
{
    char path[PATH_SIZE], line[PATH_SIZE], mount[PATH_SIZE];
    double least = NO_LIMIT;
    snprintf(path, sizeof path, "%s" CGROUPS, root);
    FILE *f = fopen(path, "re");
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        char *controllers = strchr(line, ':'),
             *group = controllers == NULL ? NULL : strchr(controllers + 1, ':');
        if (group == NULL)
            continue;
        *group++ = '\0';
        bool old = controllers[1] != '\0';
        if (old && !has_controller(controllers + 1, controller))
            continue;
        snprintf(mount, sizeof mount, "%s" CGROUP_DIR "%s%s", root, old ? "/" : "", old ? controller : "");
        double q = least_quota(mount, group, old ? version_1 : version_2);
        least = q < least ? q : least;
    }
    if (f != NULL)
        fclose(f);
    return least;
}

unsigned processors_allowed(void)
{
    cpu_set_t set;
    return sched_getaffinity(0, sizeof set, &set) == 0 ? (unsigned)CPU_COUNT(&set) : 1;
}

unsigned processors_usable(const char *root)
{
    double limit = cgroup_limit(root, "cpu", cgroup_v1_cpu_quota, cgroup_v2_cpu_quota);
    unsigned count = processors_allowed();
    unsigned granted = limit >= count ? count : (unsigned)limit + (limit > (unsigned)limit);
    return granted == 0 ? 1 : granted;
}

unsigned processors_for_polling(const char *root)
{
    enum { MOST = 4 };
    double quota = cgroup_limit(root, "cpu", cgroup_v1_cpu_quota, cgroup_v2_cpu_quota);
    unsigned count = processors_allowed();
    unsigned pollers = quota < count ? (unsigned)(quota / 2) : count > 1 ? count : 0;
    return pollers < MOST ? pollers : MOST;
}

/* ---- threads and memory ---- */

static double limit_in(const char *folder, const char *file)
{
    char path[PATH_SIZE], line[64];
    if (snprintf(path, sizeof path, "%s/%s", folder, file) >= PATH_SIZE)
        return NO_LIMIT;
    read_line(path, line, sizeof line);
    double bytes = strtod(line, NULL); /* 0 for "max" */
    return bytes > 0 ? bytes : NO_LIMIT;
}

static double cgroup_v2_memory_limit(const char *folder)
{
    double max = limit_in(folder, "memory.max"), high = limit_in(folder, "memory.high");
    return high < max ? high : max;
}

/* Returns the number of bytes that follows `key` in memory.stat, or NO_LIMIT. */
static double read_memory_stat(const char *folder, const char *key)
{
    char path[PATH_SIZE], line[128];
    double bytes = NO_LIMIT;
    FILE *f = snprintf(path, sizeof path, "%s/memory.stat", folder) < PATH_SIZE ? fopen(path, "re") : NULL;
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, key, strlen(key)) == 0)
            bytes = strtod(line + strlen(key), NULL);
    }
    if (f != NULL)
        fclose(f);
    return bytes;
}

/* Only memory.stat shows the limit of a parent that is not mounted, such as that of an ECS task. */
static double cgroup_v1_memory_limit(const char *folder)
{
    double own = limit_in(folder, "memory.limit_in_bytes"),
           inherited = read_memory_stat(folder, "hierarchical_memory_limit ");
    return inherited > 0 && inherited < own ? inherited : own;
}

static double cgroup_v2_socket_bytes_in_use(const char *folder)
{
    return cgroup_v2_memory_limit(folder) < NO_LIMIT ? read_memory_stat(folder, "sock ") : NO_LIMIT;
}

/* cgroup v1 does not count socket buffers toward the memory limit. */
static double cgroup_v1_socket_bytes_in_use(const char *)
{
    return NO_LIMIT;
}

int64_t memory_used_by_sockets(const char *root)
{
    double bytes = cgroup_limit(root, "memory", cgroup_v1_socket_bytes_in_use, cgroup_v2_socket_bytes_in_use);
    return bytes < NO_LIMIT ? (int64_t)bytes : 0;
}

int64_t memory_limit_of_environment(void)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    const char *text = getenv("GOMEMLIMIT");
    char *unit;
    if (text == NULL || text[0] < '0' || text[0] > '9')
        return 0;
    long long n = strtoll(text, &unit, 10);
    for (unsigned i = 0; i < countof(units); i++) {
        if (*unit == '\0' || strcmp(unit, units[i]) == 0)
            return n < INT64_MAX >> (10 * i) ? n << (10 * i) : 0;
    }
    return 0;
}

/* Returns the lower of two limits, where 0 means no limit. */
static int64_t lower_limit(int64_t a, int64_t b)
{
    return a == 0 || (b > 0 && b < a) ? b : a;
}

static double tasks_of(const char *folder)
{
    return limit_in(folder, "pids.max");
}

int64_t thread_limit(const char *root)
{
    struct rlimit r;
    double granted = cgroup_limit(root, "pids", tasks_of, tasks_of);
    return lower_limit(granted < NO_LIMIT ? (int64_t)granted : 0,
                       getrlimit(RLIMIT_NPROC, &r) == 0 && r.rlim_cur < INT64_MAX ? (int64_t)r.rlim_cur : 0);
}

static int64_t granted_memory(const char *root)
{
    double granted = cgroup_limit(root, "memory", cgroup_v1_memory_limit, cgroup_v2_memory_limit);
    return lower_limit(granted < NO_LIMIT ? (int64_t)granted : 0, address_limits_lowest_bytes());
}

int64_t memory_limit(const char *root)
{
    return lower_limit(granted_memory(root), memory_limit_of_environment());
}

int64_t memory_ceiling(const char *root)
{
    long pages = sysconf(_SC_PHYS_PAGES), size = sysconf(_SC_PAGESIZE);
    int64_t machine = lower_limit(pages > 0 && size > 0 ? (int64_t)pages * size : 0,
                                  PTRDIFF_MAX < INT64_MAX ? PTRDIFF_MAX : 0 /* a 32-bit address space */);
    return lower_limit(machine, granted_memory(root));
}

int64_t memory_usable(const char *root)
{
    return lower_limit(memory_ceiling(root), memory_limit_of_environment());
}

bool memory_follow_limits(struct memory_budget *b, const char *root)
{
    enum { LEAST = 32 << 20 }; /* An idle server would be under pressure below this. */
    int64_t limit = memory_limit(root), ceiling = memory_ceiling(root);
    if (limit > 0) {
        b->ceiling = ceiling;
        b->limit = limit > LEAST ? limit : LEAST;
    }
    return limit > 0;
}
