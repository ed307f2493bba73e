/* waker.h: decides how a loop learns of a wake-up: from its eventfd, or by polling a flag before it sleeps.
 *
 * A request that arrives alone wakes a connection loop and then a shard. The shard's sleep and wake-up cost
 * more than the request. A loop therefore polls for a moment when its recent wake-ups all came soon after it
 * ran out of work. The sender then makes no system call.
 *
 * Limits. A poll lasts at most WAKER_POLL_NS. After one in vain, the loop sleeps until WAKER_STREAK wake-ups
 * in a row have come soon again. One loop of a group polls at a time. A poll yields the processor, and no
 * wake-up can take it back from the thread that gets it. A loop that loses time in this way does not poll for
 * WAKER_PAUSE_FACTOR times as long, up to WAKER_PAUSE_MAX_NS.
 *
 * Owner: the loop's thread, except for waker_request. A zeroed waker is ready. No call fails. */
#ifndef NET_WAKER_H
#define NET_WAKER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define WAKER_POLL_NS      INT64_C(50000)
#define WAKER_STREAK       8
#define WAKER_PAUSE_FACTOR 100
#define WAKER_PAUSE_MAX_NS INT64_C(1000000000)

/* What the loops of one server share. */
struct waker_group {
    int64_t (*now)(void); /* monotonic ns */
    void (*yield)(void);
    atomic_bool polling; /* one of the loops does */
};

struct waker {
    atomic_int state;
    unsigned streak;      /* wake-ups in a row that came soon, up to WAKER_STREAK */
    int64_t asleep_since; /* 0 unless the loop went to sleep after waker_poll */
    int64_t paused_until;
};

/* [any] Requests a wake-up. Returns true if the caller must write to the loop's eventfd. */
bool waker_request(struct waker *);

/* Takes the requested wake-up. Call it before looking at the work, so that later work is requested anew. */
void waker_take(struct waker *, struct waker_group *);

/* Call when the loop has run out of work. Returns true if a wake-up was requested during a poll. Nobody
 * writes to the eventfd then, so the loop must call waker_take without sleeping. */
bool waker_poll(struct waker *, struct waker_group *);

#endif
