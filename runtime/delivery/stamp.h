/* stamp.h: the header in which the server names the verified publisher (docs/http.md).
 *
 * An account with `stamp_publisher` trusts no incoming stamp. Every path into the account removes the header,
 * also on other subjects, because streams can republish or schedule a message onto any subject. On the chosen
 * subjects the server then adds its own. Routes and gateways are trusted.
 *
 * The functions keep no state, and may run on any thread.
 *
 * Tests: test_guard_sim, test_http_publish, fuzz_post */
#ifndef DELIVERY_STAMP_H
#define DELIVERY_STAMP_H

#include "account/share.h"
#include "delivery/message.h"
#include "delivery/stamp_lines.h"

static inline bool stamp_is_enabled_for_account(const struct share *s)
{
    return s != NULL && s->stamped != NULL;
}

/* Returns whether messages on the subject get a stamp. Inboxes and system subjects never do. */
bool stamp_applies_to_subject(const struct share *, slice subject);

/* A copy of a message with another header block. */
struct stamped {
    struct message message;
    struct codec_out hdr;
    struct message_sizes sizes;
};

/* The next functions return the message to deliver: `m` itself if it needs no change, its copy in `room`, or
 * NULL on allocation failure. stamp_free_message_copy must follow in any case. The subject must be mapped
 * already. */

/* Sets or removes the stamp of a client's message. `value` names the client's user, or is NULL. */
struct message *stamp_client_message(const struct share *, struct message *m, const char *value,
                                     struct stamped *room);
/* Sets or removes the stamp of a leaf connection's message. `value` names the leaf node's user, or is NULL. A
 * stream's message to an inbox keeps its stamp. */
struct message *stamp_leaf_message(const struct share *, struct message *m, const char *value,
                                   struct stamped *room);
/* Sets or removes the stamp of an imported message, which had the subject `before` in the account `from`. A
 * message to an inbox keeps its stamp only if `from` removes forged stamps. */
struct message *stamp_on_import(const struct share *, struct message *m, const struct share *from,
                                slice before, struct stamped *room);
struct message *stamp_strip(struct message *m, struct stamped *room);
/* Removes the stamp if the message fits into `limit` bytes only without it. If no other header remains, it
 * removes the whole block. Never returns NULL: after an allocation failure the stamp stays. */
struct message *stamp_strip_if_too_large(struct message *m, size_t limit, struct stamped *room);

void stamp_free_message_copy(struct stamped *room);

#endif
