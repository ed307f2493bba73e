/* ack_window.h: flow control for a transfer between servers, whose window follows the acknowledgements.
 *
 * The window is the number of bytes that the receiver has acknowledged in one second. It doubles with each
 * round trip on a free link, and a narrow link never queues more than it carries in a second. Zeroed memory
 * is a window at its minimum. One thread owns it, and times are monotonic nanoseconds. */
#ifndef BASE_ACK_WINDOW_H
#define BASE_ACK_WINDOW_H

#include "base/duration.h"

#include <stdint.h>

/* Small enough that hundreds of transfers can begin on one narrow link. */
#define ACK_WINDOW_MIN    (INT64_C(16) << 10)
#define ACK_WINDOW_PERIOD NS_PER_SECOND

struct ack_window {
    int64_t since;         /* the start of the current period */
    int64_t acked, before; /* the bytes acknowledged in that period, and in the one before it */
};

/* Records that the receiver has acknowledged `bytes` more bytes. */
void ack_window_add(struct ack_window *, int64_t bytes, int64_t now);
/* Returns how many bytes may be unacknowledged: between ACK_WINDOW_MIN and `max`. */
int64_t ack_window_size(const struct ack_window *, int64_t max, int64_t now);

#endif
