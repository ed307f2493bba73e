/* pacing.h: slows a publisher to the speed of a receiver that is behind, on this server or on another one.
 *
 * A receiver that is behind sets a *pace*: the time that each message and each KiB costs its publisher. The
 * loop adds up these costs while it publishes, and the reader of the connection then acts on the sum:
 *
 *     a client         is not read for that time
 *     another server   is sent the pace, and applies it to its own publishers (fabric/link/link_pace.c)
 *     a stream         passes the pace of its republished messages on to its own publishers
 *
 * A connection between servers goes on being read, so that its other traffic flows. It is paused only if the
 * messages that were already in flight would overflow the receiver. Each loop has its own struct pacing.
 * Times are nanoseconds. */
#ifndef DELIVERY_PACING_H
#define DELIVERY_PACING_H

#include <midge/slice.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#define PACING_PAUSE_MIN INT64_C(1000000)   /* The timers are no finer. */
#define PACING_PAUSE_MAX INT64_C(500000000) /* A paced client still gets its PINGs through. */

enum { PACING_FILTER_MAX = 256 };

/* Each member is at most PACING_PAUSE_MAX. The one that gives the higher cost counts. */
struct pace {
    int64_t per_message, per_kib;
};

struct pacing {
    int64_t pause;    /* the sum of the costs; 0: the other members are not valid */
    struct pace pace; /* the last one that applied */
    bool is_urgent;   /* The receiver that set the pace will soon drop messages. */
    size_t filter_len;
    uint8_t filter[PACING_FILTER_MAX]; /* the subjects to which that pace applies; empty: not known */
};

/* Adds the cost of `count` messages of so many bytes in all. */
static inline void pacing_charge(struct pacing *p, struct pace pace, slice filter, size_t count, size_t bytes)
{
    int64_t by_count = pace.per_message * (int64_t)count, by_size = pace.per_kib * (int64_t)bytes / 1024;
    int64_t pause = p->pause + (by_count > by_size ? by_count : by_size);
    p->pause = pause < PACING_PAUSE_MAX ? pause : PACING_PAUSE_MAX;
    p->pace = pace;
    p->is_urgent = false;
    p->filter_len = filter.len <= sizeof p->filter ? filter.len : 0;
    memcpy(p->filter, slice_ptr(filter), p->filter_len);
}

#endif
