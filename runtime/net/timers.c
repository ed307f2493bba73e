#include "net/timers.h"

static bool is_earlier(struct net_timer *const *a, struct net_timer *const *b)
{
    return (*a)->at < (*b)->at;
}

static void note_slot(struct net_timer *const *timer, size_t index)
{
    (*timer)->slot = index + 1;
}

HEAP_FUNCTIONS(net_timer_heap, is_earlier, note_slot)

void net_timers_free(struct net_timers *t)
{
    net_timer_heap_free(&t->heap);
}

void net_timer_arm(struct net_timers *t, struct net_timer *timer, int64_t at, void (*fn)(void *ctx),
                   void *ctx)
{
    net_timer_disarm(t, timer);
    timer->at = at;
    timer->fn = fn;
    timer->ctx = ctx;
    net_timer_heap_must_push(&t->heap, timer);
}

void net_timer_disarm(struct net_timers *t, struct net_timer *timer)
{
    if (timer->slot == 0)
        return;
    net_timer_heap_remove(&t->heap, timer->slot - 1);
    timer->slot = 0;
}

int64_t net_timers_next(const struct net_timers *t)
{
    return t->heap.count == 0 ? 0 : t->heap.items[0]->at;
}

void net_timers_run(struct net_timers *t, int64_t now)
{
    /* At most as many as are armed now: timers that re-arm themselves into the past cannot hold the loop. */
    for (size_t left = t->heap.count; left > 0 && t->heap.count > 0 && t->heap.items[0]->at <= now; left--) {
        struct net_timer *timer = t->heap.items[0];
        net_timer_disarm(t, timer);
        timer->fn(timer->ctx);
    }
}
