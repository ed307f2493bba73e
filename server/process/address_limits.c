#include "server/process/address_limits.h"

#include "base/must_reserve.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    RESERVED_PART = 8,
    STACK_BYTES = 2 << 20, /* The C library chooses this size when RLIMIT_STACK is unlimited. */
};

enum { SPACE, DATA, LIMITS };

/* `given` is the original soft limit, and `lowered` is that limit less the reserve (must_reserve.h). Both are
 * 0 without a limit, and constant after the start. */
static struct limit {
    uint8_t resource; /* uint8_t converts to both glibc's enum and musl's int. */
    rlim_t given, lowered;
} limits[LIMITS] = {[SPACE] = {.resource = RLIMIT_AS}, [DATA] = {.resource = RLIMIT_DATA}};

/* If the hard limit was lowered since the start, setrlimit fails, and the hard limit applies. */
static void set_soft_memory_rlimits(bool raised)
{
    for (const struct limit *l = limits; l < limits + LIMITS; l++) {
        struct rlimit r;
        if (l->given == 0 || getrlimit(l->resource, &r) != 0)
            continue;
        r.rlim_cur = raised ? l->given : l->lowered;
        (void)setrlimit(l->resource, &r);
    }
}

static void raise_or_lower_soft_limits(bool on)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    if (on)
        pthread_mutex_lock(&lock);
    set_soft_memory_rlimits(on);
    if (!on)
        pthread_mutex_unlock(&lock);
}

/* A thread's whole stack counts against the limits, so the usual 8 MiB would leave no room for messages. */
static void reduce_default_thread_stack_size(void)
{
    pthread_attr_t attributes;
    size_t size = 0;
    pthread_attr_init(&attributes);
    pthread_attr_getstacksize(&attributes, &size);
    if (size > STACK_BYTES && pthread_attr_setstacksize(&attributes, STACK_BYTES) == 0)
        (void)pthread_setattr_default_np(&attributes);
    pthread_attr_destroy(&attributes);
}

void address_limits_reserve_headroom(void)
{
    for (struct limit *l = limits; l < limits + LIMITS; l++) {
        struct rlimit r;
        if (getrlimit(l->resource, &r) != 0 || r.rlim_cur == RLIM_INFINITY || r.rlim_cur > INT64_MAX)
            continue;
        l->given = r.rlim_cur;
        l->lowered = r.rlim_cur - r.rlim_cur / RESERVED_PART;
    }
    if (address_limits_lowest_bytes() == 0)
        return;
    reduce_default_thread_stack_size();
    set_soft_memory_rlimits(false);
    must_set_memory_reserve_hook(raise_or_lower_soft_limits);
}

int64_t address_limits_lowest_bytes(void)
{
    const rlim_t space = limits[SPACE].lowered, data = limits[DATA].lowered;
    return (int64_t)(space == 0 || (data != 0 && data < space) ? data : space);
}

/* Sets the numbers of pages that count toward each limit. Returns false if the kernel does not tell them. */
static bool read_mapped_pages(int64_t pages[LIMITS])
{
    char text[160] = "";
    int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t len = read(fd, text, sizeof text - 1);
    close(fd);
    return len > 0 && sscanf(text, "%" SCNd64 " %*s %*s %*s %*s %" SCNd64, &pages[SPACE], &pages[DATA]) == 2;
}

double address_limit_used_fraction(int64_t unused)
{
    int64_t pages[LIMITS];
    double most = 0;
    if (!read_mapped_pages(pages))
        return 0;
    for (int i = 0; i < LIMITS; i++) {
        const int64_t used = pages[i] * sysconf(_SC_PAGESIZE) - unused;
        const double share = limits[i].lowered > 0 ? (double)used / (double)limits[i].lowered : 0;
        most = share > most ? share : most;
    }
    return most;
}
