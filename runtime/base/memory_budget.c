#include "base/memory_admit.h"

#define MEASUREMENTS 256 /* The number of measurements while the parts grow by the whole limit. */
#define MARGIN       50  /* 1/MARGIN of the limit is freed in addition to the excess. */

static int64_t threshold(int64_t limit, enum memory_pressure p)
{
    static const int percent[] = {
        [MEMORY_TIGHT] = 65, [MEMORY_SHORT] = 75, [MEMORY_FULL] = 85, [MEMORY_EXHAUSTED] = 90};
    return limit / 100 * percent[p];
}

static enum memory_pressure pressure_at(int64_t limit, int64_t size)
{
    enum memory_pressure p = MEMORY_EXHAUSTED;
    while (size < threshold(limit, p))
        p--;
    return p;
}

/* Measures the process and updates the pressure. If that would exceed `tolerated`, it first returns free
 * pages to the system and measures again. */
static void measure(struct memory_budget *b, enum memory_pressure tolerated)
{
    atomic_store(&b->grown, 0);
    int64_t size = b->measure(b->ctx, false);
    if (pressure_at(b->limit, size) > tolerated)
        size = b->measure(b->ctx, true);
    if (size > 0) {
        atomic_store(&b->size, size);
        enum memory_pressure soft = pressure_at(b->limit, size),
                             hard = pressure_at(memory_budget_ceiling(b), size);
        atomic_store(&b->soft_pressure, (int)soft);
        atomic_store(&b->pressure, (int)(hard >= MEMORY_FULL   ? hard
                                         : soft < MEMORY_SHORT ? soft
                                                               : MEMORY_SHORT));
    }
    if (b->alarm != NULL && memory_budget_pressure_on(b, MEMORY_OUTBOXES) == MEMORY_EXHAUSTED)
        b->alarm(b->alarm_ctx);
}

void memory_budget_refresh(struct memory_budget *b)
{
    if (b != NULL)
        measure(b, MEMORY_TIGHT);
}

static void record_growth(struct memory_budget *b, int64_t bytes)
{
    if (atomic_fetch_add_explicit(&b->grown, bytes, memory_order_relaxed) + bytes >= b->limit / MEASUREMENTS)
        measure(b, (enum memory_pressure)atomic_load(&b->soft_pressure));
}

void memory_budget_add(struct memory_budget *b, enum memory_part part, int64_t bytes)
{
    if (b == NULL || bytes == 0)
        return;
    atomic_fetch_add_explicit(&b->parts[part], bytes, memory_order_relaxed);
    if (bytes > 0)
        record_growth(b, bytes);
}

bool memory_budget_admits(const struct memory_budget *b, int64_t bytes)
{
    if (b == NULL)
        return true;
    int64_t ceiling = memory_budget_ceiling(b);
    int64_t over =
        atomic_load_explicit(&b->size, memory_order_relaxed) + bytes - threshold(ceiling, MEMORY_FULL);
    return over < 0 || (over < ceiling / 10 && over < atomic_load(&b->parts[MEMORY_OUTBOXES]) +
                                                          atomic_load(&b->parts[MEMORY_QUEUES]));
}

bool memory_admits(struct memory_budget *b, enum memory_use use, int64_t bytes, int64_t promised)
{
    if (b == NULL)
        return true;
    int64_t size = atomic_load(&b->size) + promised;
    if (use == MEMORY_FOR_OBJECT || use == MEMORY_FOR_CLIENT)
        size -= b->parts[MEMORY_OUTBOXES] + b->parts[MEMORY_QUEUES];
    if (size >= memory_budget_ceiling(b) / 100 * use)
        return false;
    record_growth(b, bytes);
    return true;
}

bool memory_budget_admits_client(struct memory_budget *b, int64_t bytes)
{
    return memory_admits(b, MEMORY_FOR_CLIENT, bytes, 0);
}

bool memory_budget_admits_new_subject(const struct memory_budget *b)
{
    return memory_budget_pressure(b) < MEMORY_FULL || b->parts[MEMORY_INDEXES] < b->limit / 32 ||
           memory_budget_admits(b, 0);
}

bool memory_budget_defers_delivery(const struct memory_budget *b, int64_t bytes)
{
    return b != NULL && atomic_load(&b->parts[MEMORY_OUTBOXES]) >= b->limit / 32 &&
           atomic_load_explicit(&b->size, memory_order_relaxed) + bytes >= threshold(b->limit, MEMORY_FULL);
}

int64_t memory_budget_excess(const struct memory_budget *b)
{
    if (b == NULL)
        return 0;
    int64_t size = atomic_load(&b->size), margin = b->limit / MARGIN;
    int64_t hard = size - threshold(memory_budget_ceiling(b), MEMORY_EXHAUSTED);
    int64_t soft = size - threshold(b->limit, MEMORY_EXHAUSTED),
            beyond_half = b->parts[MEMORY_OUTBOXES] - b->limit / 2;
    soft = soft < beyond_half ? soft : beyond_half;
    return (hard > soft ? hard : soft) + margin;
}
