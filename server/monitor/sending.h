/* sending.h: writes the body of an HTTP response in parts.
 *
 * A socket accepts megabytes in one write, and the loop serves no other connection while the kernel copies
 * them. A long body is therefore sent in parts, with a turn of the loop between them, and a job frees it. The
 * functions run on the connection's loop. */
#ifndef SERVER_MONITOR_SENDING_H
#define SERVER_MONITOR_SENDING_H

#include "net/conn.h"

#define SENDING_PART ((size_t)128 << 10) /* bytes */

struct sending {
    struct body *body; /* a reference; NULL: idle */
    size_t sent;       /* bytes that were queued on the connection */
};

/* Queues the first part of `body`. `s` must be zeroed or idle. The caller keeps its own reference. */
void sending_begin(struct sending *s, struct net_conn *c, struct body *body);
/* Queues the next part if the previous one was written. Returns true if it must be called again later, and
 * false once `s` is idle. */
bool sending_step(struct sending *s, struct net_conn *c);
/* Queues the whole rest at once, because the loop is ending. */
void sending_finish(struct sending *s, struct net_conn *c);
/* Discards the rest, because the connection has closed. */
void sending_drop(struct sending *s);

#endif
