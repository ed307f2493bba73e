/* Many fsyncs at once. The file system covers those that overlap with one commit and one flush of the device.
 */
#include "base/parallel.h"
#include "store/storage_private.h"

enum {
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
    size_t wanted = st->opt.parallel ? count / PER_THREAD : 0;
    if (st->opt.syncs_max > 0 && wanted > st->opt.syncs_max)
        wanted = st->opt.syncs_max;
    pthread_mutex_init(&s.lock, NULL);
    parallel_run(run_items, &s, wanted);
    pthread_mutex_destroy(&s.lock);
}
