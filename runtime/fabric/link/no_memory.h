/* no_memory.h: what a route, gateway or leaf connection does after an allocation failure.
 *
 * A peer sends its handshake and each subscription only once. So a link that cannot send or store one of them
 * is closed, and the next connection exchanges all of them again.
 *
 * The functions run on any loop that is online, with any lock but that of the link's outbox. */
#ifndef FABRIC_LINK_NO_MEMORY_H
#define FABRIC_LINK_NO_MEMORY_H

#include "fabric/link/link.h"

#include <stdlib.h>

/* Makes the link's own loop close it after `t` is flushed. */
static inline void link_no_memory(struct link *l, struct touched *t)
{
    link_request_close(l, t, "Out Of Memory");
}

/* Like link_no_memory, for a caller on the link's own loop. */
static inline void link_no_memory_here(struct link *l)
{
    link_no_memory(l, &l->conn.loop->touched);
}

/* Closes the link that has brought a subscription which cannot be passed on. Without such a link, logs an
 * error. `caller` may be NULL. */
static inline void link_no_memory_for_sub(const struct sub *sub, const struct epoch_reader *caller,
                                          struct log *log)
{
    const struct delivery_peer *peer = (const struct delivery_peer *)sub->target;
    if ((delivery_kind(sub) != DELIVERY_ROUTE && delivery_kind(sub) != DELIVERY_LEAF) || peer->answers) {
        log_err(log, "out of memory: leaf nodes are not notified of a subscription");
        return;
    }
    struct notifier t;
    notifier_begin(&t, caller);
    link_no_memory(link_of_peer(peer->behind != NULL ? peer->behind : peer), t.touched);
    notifier_end(&t);
}

/* Sends the lines in `out`, or closes the link if they are incomplete. Frees their memory. */
static inline void link_send_lines(struct link *l, struct codec_out *out, struct touched *t)
{
    if (!codec_out_ok(out))
        link_no_memory(l, t);
    else if (out->len > 0)
        outbox_append(&l->conn.out, codec_out_slice(out), t);
    free(out->ptr);
}

#endif
