#include "jetstream/mqtt_queues/retained_fence.h"

#include "base/hash.h"
#include "jetstream/mqtt_queues/numbers.h"

#define SWEEP_INTERVAL (10 * QUEUE_NUMBERS_SWEEP)

bool retained_fence_admits(struct retained_fence *f, slice subject, slice reply, int64_t now)
{
    struct queue_order o;
    if (now >= f->sweep_at) {
        f->sweep_at = now + SWEEP_INTERVAL;
        queue_numbers_sweep(&f->writers);
    }
    if (!queue_order_read(reply, &o))
        return true;
    if (f->writers.count == 0)
        f->writers.seed = (uint64_t)now;
    o.publisher = hash_bytes(subject, o.publisher ^ f->writers.seed);
    struct queue_order next = o;
    next.number++;
    if (!o.is_first && queue_numbers_check(&f->writers, &next) == QUEUE_NUMBER_REPEATED)
        return false;
    queue_numbers_note(&f->writers, &o);
    return true;
}

void retained_fence_free(struct retained_fence *f)
{
    table_free_items(&f->writers);
}
