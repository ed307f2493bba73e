/* busy_poll.h: lets a loop poll briefly before it sleeps, while that makes its clients faster.
 *
 * Waking a thread takes tens of microseconds, and more on a virtual machine. A client that waits for each
 * reply pays that at every hand-over. If the loops poll instead, its next request arrives earlier. Requests
 * that arrive at a pace of their own do not, and polling for those would only burn processor time.
 *
 * So a loop compares the time between its turns with and without polling. It sleeps at the start of each
 * period, and then polls for as long as it has *credit*. It earns the time by which a turn comes clearly
 * earlier than with sleeping. It pays for a turn that does not, for a poll that finds nothing, and for the
 * time for which another thread keeps the processor. Each period grants enough credit for a new attempt. The
 * periods follow the monotonic clock, so that all loops on a request's path try at the same time.
 *
 * A `busy_poll` belongs to its loop, and all zeros is a valid start. All loops of a server share the seats.
 *
 * Tests: test_busy_poll */
#ifndef NET_BUSY_POLL_H
#define NET_BUSY_POLL_H

#include "net/wakeup.h"

#include <stdint.h>

#define BUSY_POLL_NS INT64_C(100000) /* the longest poll */

struct busy_poll_seats {
    atomic_uint limit; /* The most loops that may poll at once. 0 turns polling off. */
    atomic_uint taken;
};

/* The times are in nanoseconds. */
struct busy_poll {
    int64_t last_turn;
    int64_t gap_asleep; /* the usual time between two turns without polling */
    int64_t credit;
    bool polls;
};

/* Call it at the end of each turn. If polling pays, it returns when the wake-up is pending, `epoll_fd` has an
 * event, or BUSY_POLL_NS have passed. Otherwise it returns at once. */
void busy_poll(struct busy_poll *, struct busy_poll_seats *, const struct wakeup *, int epoll_fd);

/* This function and busy_poll_record make the decisions of busy_poll, and read no clock. Returns true if the
 * loop should poll after the turn that ends at `now`. */
bool busy_poll_after_turn(struct busy_poll *, int64_t now);
/* Records how long a poll took, and whether it found work. */
void busy_poll_record(struct busy_poll *, int64_t took, bool found);

#endif
