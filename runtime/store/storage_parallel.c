/* Many fsyncs at once. The file system covers those that overlap with one commit and one flush of the device.
 */
#include "store/storage_private.h"

enum {
    THREADS_MAX = 32,
    PER_THREAD = 2, /* One thread is used for every so many calls. */
};

struct spread {
    pthread_mutex_t lock;
    const struct storage_calls *calls;
};

static void *run_items(void *ctx)
{
    struct spread *s = ctx;
    for (;;) {
        pthread_mutex_lock(&s->lock);
        void *item = s->calls->next(s->calls->ctx);
        pthread_mutex_unlock(&s->lock);
        if (item == NULL)
            return NULL;
        s->calls->run(s->calls->ctx, item);
    }
}

void storage_in_parallel(const struct storage *st, const struct storage_calls *calls, size_t count)
{
    struct spread s = {.calls = calls};
    pthread_t threads[THREADS_MAX];
    size_t started = 0, wanted = st->opt.parallel ? count / PER_THREAD : 0;
    if (st->opt.syncs_max > 0 && wanted > st->opt.syncs_max)
        wanted = st->opt.syncs_max;
    pthread_mutex_init(&s.lock, NULL);
    while (started + 1 < wanted && started < THREADS_MAX &&
           pthread_create(&threads[started], NULL, run_items, &s) == 0)
        started++;
    run_items(&s);
    while (started > 0)
        pthread_join(threads[--started], NULL);
    pthread_mutex_destroy(&s.lock);
}
