#include "net/waker.h"

/* Any thread moves the state to REQUESTED. Only the loop moves it to the other two. */
enum { QUIET, POLLING, REQUESTED };

bool waker_request(struct waker *w)
{
    return atomic_exchange(&w->state, REQUESTED) == QUIET;
}

void waker_take(struct waker *w, struct waker_group *g)
{
    /* An exchange, unlike a store, acquires the work of every request that it clears. */
    (void)atomic_exchange(&w->state, QUIET);
    if (w->asleep_since == 0)
        return;
    if (g->now() - w->asleep_since >= WAKER_POLL_NS)
        w->streak = 0;
    else if (w->streak < WAKER_STREAK)
        w->streak++;
    w->asleep_since = 0;
}

static bool is_requested(struct waker *w)
{
    return atomic_load_explicit(&w->state, memory_order_relaxed) == REQUESTED;
}

static bool change_state(struct waker *w, int from, int to)
{
    return atomic_compare_exchange_strong(&w->state, &from, to);
}

/* Returns true if this loop is now the one of its group that polls. */
static bool become_poller(struct waker_group *g)
{
    return !atomic_load_explicit(&g->polling, memory_order_relaxed) &&
           !atomic_exchange_explicit(&g->polling, true, memory_order_relaxed);
}

static void pause_polling(struct waker *w, int64_t now, int64_t lost)
{
    bool longest = lost > WAKER_PAUSE_MAX_NS / WAKER_PAUSE_FACTOR;
    w->paused_until = now + (longest ? WAKER_PAUSE_MAX_NS : lost * WAKER_PAUSE_FACTOR);
}

static bool poll_from(struct waker *w, struct waker_group *g, int64_t start)
{
    int64_t now = start;
    if (!change_state(w, QUIET, POLLING))
        return false;
    while (!is_requested(w) && now - start < WAKER_POLL_NS) {
        g->yield();
        now = g->now();
    }
    if (now - start > 2 * WAKER_POLL_NS)
        pause_polling(w, now, now - start);
    if (!change_state(w, POLLING, QUIET))
        return true;
    w->streak = 0;
    return false;
}

bool waker_poll(struct waker *w, struct waker_group *g)
{
    w->asleep_since = 0;
    if (is_requested(w))
        return false; /* The eventfd is written, so the loop will not sleep. */
    int64_t now = g->now();
    if (w->streak < WAKER_STREAK || now < w->paused_until || !become_poller(g)) {
        w->asleep_since = now;
        return false;
    }
    bool requested = poll_from(w, g, now);
    atomic_store_explicit(&g->polling, false, memory_order_relaxed);
    return requested;
}
