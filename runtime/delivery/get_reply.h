/* get_reply.h: recognizes the reply to a get of a stored message, so that a deny list can withhold it.
 *
 * Only the server with the reader's connection knows its permissions, and the reply may come from any server,
 * also a Go server. So the stored subject is read from the reply itself. The reply to a direct get with
 * `no_hdr` lacks it, so jetstream/api/request_guard.h checks that request instead.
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

/* Checks whether `m` is the reply to a get, with a stored message that the subscribe deny list hides. If so,
 * it writes the stored subject to `subject` for the log, possibly truncated. */
enum get_reply get_reply_check_against_deny_list(const struct permissions *, const struct message *m,
                                                 slice queue, struct codec_out *subject);

/* Returns the error message to send instead of a denied reply that is not part of a batch. It borrows the
 * subject of `m`. The caller must call message_sizes on it. */
struct message get_reply_make_denial_message(enum get_reply, const struct message *m);

#endif
