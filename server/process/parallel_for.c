#include "server/process/parallel_for.h"

#include "base/c_locale.h"
#include "server/process/processors.h"
#include <pthread.h>
#include <stdatomic.h>

enum {
    HELPERS_MAX = 63,
    WORTH = 256, /* The number of items that justifies one thread. */
    BATCH_SIZE = 16,
};

struct spreading {
    void (*work)(void *ctx, size_t i);
    void *ctx;
    size_t count;
    _Atomic size_t next;
};

static void *run_items(void *arg)
{
    use_c_locale();
    struct spreading *s = arg;
    for (size_t i = 0; i < s->count;) {
        i = atomic_fetch_add(&s->next, BATCH_SIZE);
        for (size_t end = i + BATCH_SIZE; i < end && i < s->count; i++)
            s->work(s->ctx, i);
    }
    return NULL;
}

void parallel_for(size_t count, void (*work)(void *ctx, size_t i), void *ctx)
{
    struct spreading s = {.work = work, .ctx = ctx, .count = count};
    pthread_t helpers[HELPERS_MAX];
    unsigned started = 0;
    size_t wanted = count / WORTH;
    if (wanted > 1 && wanted > processors_usable(""))
        wanted = processors_usable("");
    while (started + 1 < wanted && started < HELPERS_MAX &&
           pthread_create(&helpers[started], NULL, run_items, &s) == 0)
        started++;
    run_items(&s);
    while (started > 0)
        pthread_join(helpers[--started], NULL);
}
