#include "base/parallel.h"

#include <pthread.h>

void parallel_run(void *(*fn)(void *ctx), void *ctx, size_t count)
{
    pthread_t threads[PARALLEL_MAX];
    size_t started = 0;
    while (started + 1 < count && started < PARALLEL_MAX &&
           pthread_create(&threads[started], NULL, fn, ctx) == 0)
        started++;
    fn(ctx);
    while (started > 0)
        pthread_join(threads[--started], NULL);
}
