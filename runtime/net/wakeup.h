/* wakeup.h: wakes a loop that waits in epoll from another thread. For env_uv.c.
 *
 * A wake-up sets a flag. The sender also writes to an eventfd, but only if the loop may be asleep.
 * (uv_async_t always writes, and its receiver spins while a sender is between its two steps.) Any thread may
 * send; all other functions belong to the loop.
 *
 * Tests: test_wakeup */
#ifndef NET_WAKEUP_H
#define NET_WAKEUP_H

#include <stdatomic.h>
#include <stdbool.h>

struct wakeup {
    int fd; /* the eventfd, which the owner adds to its epoll set */
    atomic_bool pending, asleep;
    bool edge_triggered;
};

/* Returns 0 or -errno. */
int wakeup_open(struct wakeup *);
void wakeup_close(struct wakeup *);

/* [any] */
void wakeup_send(struct wakeup *);
/* [any] Writes to the eventfd even if a wake-up is pending, or the loop seems awake. */
void wakeup_force(struct wakeup *);

/* Call it last before epoll_wait. Returns false if a wake-up is pending, and the loop must not sleep then. */
bool wakeup_may_sleep(struct wakeup *);
/* Call it when `epoll_fd` has reported the eventfd, whose entry there has the descriptor as its data. */
void wakeup_clear_event(struct wakeup *, int epoll_fd);

/* Spares the senders their write until the next wakeup_may_sleep. */
static inline void wakeup_note_awake(struct wakeup *w)
{
    atomic_store_explicit(&w->asleep, false, memory_order_relaxed);
}

static inline bool wakeup_is_pending(const struct wakeup *w)
{
    return atomic_load_explicit(&w->pending, memory_order_relaxed);
}

/* Returns true if a wake-up was pending. Call it before looking for work, so that later work sends again. */
static inline bool wakeup_take(struct wakeup *w)
{
    return atomic_exchange(&w->pending, false);
}

#endif
