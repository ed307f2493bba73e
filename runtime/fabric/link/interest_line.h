/* interest_line.h: writes a line that adds or removes interest to a route, gateway or leaf connection.
 *
 * Any thread may call the function. It takes the lock of the outbox. */
#ifndef FABRIC_INTEREST_LINE_H
#define FABRIC_INTEREST_LINE_H

#include "fabric/link/link.h"

/* `names` is the total length of the line's names. A line that may exceed the peer's limit is omitted: the
 * peer would close this connection, and every later one, because each advertises all interest. */
static inline void interest_line_write(struct link *l, struct touched *t, const struct codec_fabric_event *e,
                                       size_t names)
{
    struct outbox *o = &l->conn.out;
    size_t room = names + 32; /* for the verb, the weight and the separators */
    if (room > (size_t)CODEC_FABRIC_LINE_LIMIT)
        return;
    outbox_lock(o);
    uint8_t *at = o->state == OUTBOX_OPEN ? outbox_room(o, room) : NULL;
    if (at != NULL)
        outbox_put(o, codec_fabric_encode(l->kind->dialect, e, at, room), t);
    else if (o->state == OUTBOX_NO_MEMORY)
        outbox_touch(o, t); /* The link's own loop then closes the link. */
    outbox_unlock(o);
}

#endif
