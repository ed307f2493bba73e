/* stamp.h: the header in which the server names the verified publisher (docs/http.md).
 *
 * An account with `stamp_publisher` takes the header from nobody. Every way into the account removes it, also
 * on other subjects, because streams can republish or schedule a message onto any subject. On the chosen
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

static inline bool stamp_is_on(const struct share *s)
{
    return s != NULL && s->stamped != NULL;
}

/* Returns whether the account stamps the subject. It never stamps inboxes and the servers' own subjects. */
bool stamp_is_chosen(const struct share *, slice subject);

/* A copy of a message with another header block. */
struct stamped {
    struct message message;
    struct codec_out hdr;
    struct message_sizes sizes;
};

/* These return the message that passes on: `m` itself if it needs no change, its copy in `room`, or NULL on
 * allocation failure. stamp_release must follow in any case. Their subjects must be mapped. */

/* For a client's message. `value` is its user's, or NULL. */
struct message *stamp_published(const struct share *, struct message *m, const char *value,
                                struct stamped *room);
/* For a message from a leaf connection. `value` is that of its login, or NULL. What a stream sends to an
 * inbox keeps the header. */
struct message *stamp_from_leaf(const struct share *, struct message *m, const char *value,
                                struct stamped *room);
/* For a message that has had the subject `before` in the account `from`. It treats inboxes in the same way.
 */
struct message *stamp_imported(const struct share *, struct message *m, const struct share *from,
                               slice before, struct stamped *room);
/* Removes the header. */
struct message *stamp_removed(struct message *m, struct stamped *room);
/* Removes the header if only it makes the message larger than `limit` bytes. It then also removes a header
 * block that has nothing else. Never returns NULL: after an allocation failure the header stays. */
struct message *stamp_within(struct message *m, size_t limit, struct stamped *room);

void stamp_release(struct stamped *room);

#endif
