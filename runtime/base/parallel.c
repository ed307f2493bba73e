#include "base/parallel.h"

#include <pthread.h>
#include <sys/resource.h>

/* Each thread needs this many bytes of RLIMIT_AS and RLIMIT_DATA. A thread's whole stack counts toward both
 * limits, and the C library caches the stack after the thread has ended. */
#define LIMIT_PER_THREAD ((rlim_t)64 << 20)

static size_t max_threads_within_rlimits(void)
{
    struct rlimit space = {RLIM_INFINITY, 0}, data = space;
    (void)getrlimit(RLIMIT_AS, &space); /* If getrlimit fails, no limit applies. */
    (void)getrlimit(RLIMIT_DATA, &data);
    const rlim_t most = (space.rlim_cur < data.rlim_cur ? space.rlim_cur : data.rlim_cur) / LIMIT_PER_THREAD;
    return most < PARALLEL_MAX ? (size_t)most : PARALLEL_MAX;
}

void parallel_run(void *(*fn)(void *ctx), void *ctx, size_t count)
{
    pthread_t threads[PARALLEL_MAX];
    const size_t most = count > 1 ? max_threads_within_rlimits() : 0;
    size_t started = 0;
    while (started + 1 < count && started < most && pthread_create(&threads[started], NULL, fn, ctx) == 0)
        started++;
    fn(ctx);
    while (started > 0)
        pthread_join(threads[--started], NULL);
}
