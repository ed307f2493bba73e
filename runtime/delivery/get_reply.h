/* get_reply.h: recognizes the reply to a get of a stored message, so that a deny list can withhold it.
 *
 * Only the server with the reader's connection knows its permissions, and the reply may come from any server,
 * also a Go server. So the stored subject is read from the reply itself. A direct get with `no_hdr` has none,
 * and jetstream/api/request_guard.h judges its request instead.
 *
 * The functions keep no state, and any thread may call them. On allocation failure a reply counts as denied.
 *
 * Tests: test_on_behalf */
#ifndef DELIVERY_GET_REPLY_H
#define DELIVERY_GET_REPLY_H

#include "account/permissions.h"
#include "delivery/message.h"

#include <midge/memory.h>

enum get_reply {
    GET_REPLY_ALLOWED, /* The reply is allowed, or the message is no reply to a get. */
    GET_REPLY_DENIED_DIRECT,
    GET_REPLY_DENIED_IN_BATCH, /* The reply is denied, and more messages of its batch follow. */
    GET_REPLY_DENIED_API,      /* The reply to STREAM.MSG.GET is denied. */
};

/* Returns whether the subscribe deny list covers the stored message in `m`. If so, `subject` gets the
 * beginning of its subject, for the log. */
enum get_reply get_reply_check(const struct permissions *, const struct message *m, slice queue,
                               struct codec_out *subject);

/* Returns the error that takes the place of a denied reply outside a batch. It borrows the subject of `m`,
 * and the caller sets its sizes. */
struct message get_reply_refusal(enum get_reply, const struct message *m);

#endif
