#include "mqtt/queues/retained_fence.h"

#include "base/hash.h"
#include "mqtt/queues/numbers.h"

#define SWEEP_INTERVAL (10 * QUEUE_NUMBERS_SWEEP)

bool retained_fence_admit_write(struct mqtt_writers *f, slice subject, slice reply, int64_t now)
{
    struct queue_order o;
    if (now >= f->sweep_at) {
        f->sweep_at = now + SWEEP_INTERVAL;
        queue_numbers_sweep(&f->numbers);
    }
    if (!queue_order_read(reply, &o))
        return true;
    if (f->numbers.count == 0)
        f->numbers.seed = (uint64_t)now;
    o.publisher = hash_bytes(subject, o.publisher ^ f->numbers.seed);
    struct queue_order next = o;
    next.number++;
    if (!o.is_first && queue_numbers_check(&f->numbers, &next) == QUEUE_NUMBER_REPEATED)
        return false;
    queue_numbers_note(&f->numbers, &o);
    return true;
}
