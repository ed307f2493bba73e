/* no_memory.h: two helpers for links. One sends buffered lines, and one closes a link that lacks memory.
 *
 * A peer sends each subscription only once. So a route, gateway or leaf connection that cannot store one is
 * closed, and the next connection exchanges all of them again.
 *
 * The functions run on any loop that is online, with any lock but that of the link's outbox. */
#ifndef FABRIC_LINK_NO_MEMORY_H
#define FABRIC_LINK_NO_MEMORY_H

#include "base/array.h"
#include "fabric/link/link.h"

#include <stdlib.h>

/* Closes the link for a lack of memory. The caller is on the link's own loop. */
static inline void link_close_out_of_memory(struct link *l)
{
    link_request_close(l, &l->conn.loop->touched, "Out Of Memory");
}

/* Sends the lines in `out`, which is a MUST_OUT, and frees their memory. */
static inline void link_send_lines(struct link *l, struct codec_out *out, struct touched *t)
{
    if (out->len > 0)
        outbox_append(&l->conn.out, codec_out_slice(out), t);
    free(out->ptr);
}

#endif
