/* client_principal.h: what a client's login allows, for code that speaks another protocol on a client
 * connection (MQTT). Such code calls these functions and never reads the client's permissions, limits or
 * login.
 *
 * Owner thread: the client's loop, except where a function says otherwise. */
#ifndef CLIENT_CLIENT_PRINCIPAL_H
#define CLIENT_CLIENT_PRINCIPAL_H

#include "client/client_protocol.h"
#include "delivery/get_reply.h"
#include "delivery/targets.h"

/* The account that the client is bound to; NULL after it has closed. */
static inline struct account *client_account(const struct client *c)
{
    return c->principal.account;
}

/* [its loop, or any loop under the outbox lock] Returns the user's name or key, which may be empty. */
slice client_user_name(const struct client *c);

/* The largest message in bytes that the server, the account and the user allow; UINT32_MAX: no limit. */
static inline uint32_t client_max_payload(const struct client *c)
{
    return c->principal.max_payload;
}

/* Returns whether the client's rate limits let a message of `size` bytes pass now. If not, the connection is
 * paused, and the caller must leave the message unread. */
bool client_within_rate(struct client *c, uint32_t size);

struct pacing;
/* Pauses the client for the duration `p->pause`, because it publishes faster than a stream or another server
 * takes its messages (delivery/pacing.h). Resets `p->pause` to 0, so that the request is applied only
 * once. */
void client_keep_pace(struct client *c, struct pacing *p);

/* Returns whether the client may publish to the (mapped) subject, by the same rules as client_admit: reserved
 * subjects, the publish lists and allow_responses. A true result uses up one allowed response. Logs nothing.
 */
bool client_may_publish(struct client *c, slice subject);

/* Returns whether the client may use the subjects that the message names (delivery/targets.h). If not, it
 * reports a violation. */
bool client_may_use_targets(struct client *c, const struct message *m);
/* Returns true while the publish must wait for a peer to say whether a stream captures the reply subject
 * (delivery/peer_streams.h). It queries the peer, and reports no violation. Poll until it returns false. */
bool client_publish_awaits_peer(struct client *c, slice subject, slice reply);

/* Like client_may_publish, but uses up no response: for a check ahead of the publish. */
bool client_could_publish(struct client *c, slice subject);

/* [its loop, or any loop under the outbox lock] Returns whether the allow and deny lists admit this
 * subscription. `queue` is empty for a plain one. */
static inline bool client_may_subscribe(const struct client *c, slice subject, slice queue)
{
    return permissions_subscribe(c->principal.perms, subject, queue);
}

/* [its loop, or any loop under the outbox lock] Counts a message that the permissions have withheld, and logs
 * the connection's first one. `d` is the calling loop's, and `a` the message's account. */
void client_withhold(struct client *c, const struct delivery *d, struct account *a, slice subject,
                     slice queue);

/* Returns whether the client's permissions let its subscription in this queue group receive the subject. If
 * not, the message is counted as withheld. */
bool client_may_receive(struct client *c, const struct delivery *d, struct account *a, slice subject,
                        slice queue);

/* [its loop, or any loop under the outbox lock] Returns whether `subject` may be another user's inbox, and a
 * subscription to `pattern` is too broad to be allowed to receive it (permissions_inbox_may_be_foreign). */
bool client_must_hide_foreign_inbox(const struct client *c, slice pattern, slice subject);

/* [its loop, or any loop under the outbox lock] Returns whether deny lists apply to stored subjects. */
static inline bool client_must_check_stream_reads(const struct client *c)
{
    return c->principal.denies_reading &&
           targets_reads_are_checked(&client_settings(c->host)->hardening, &c->principal);
}

/* [its loop, or any loop under the outbox lock] Checks the reply to a direct get or STREAM.MSG.GET against
 * the deny list, by the subject of the stored message. A denied reply is counted as withheld. */
enum get_reply client_check_get_reply(struct client *c, const struct delivery *d, slice queue,
                                      const struct message *m);

/* [its loop, or any loop under the outbox lock] Returns whether a consumer's delivery, or the reply to a get,
 * holds a stream message that the client's deny list hides. If so, it is counted as withheld. Code that hands
 * messages to the client without going through client_delivery_ops must call this. */
bool client_must_withhold_stored_message(struct client *c, const struct delivery *d, slice queue,
                                         const struct message *m);

/* [any loop] Implements delivery_ops.survey for NATS and MQTT clients. If the client's deny list covers the
 * stored subject, this also counts a withheld message for the client (client_withhold). */
void client_survey_receiver(struct delivery *d, const struct origin *from, struct account *a,
                            const struct sub *sub, slice subject, struct survey *s);

/* [its loop, or any loop under the outbox lock] Returns whether the permissions admit a part of a
 * subscription (permissions_subscribe_part). */
static inline bool client_may_subscribe_part(const struct client *c, slice subject, slice queue)
{
    return permissions_subscribe_part(c->principal.perms, subject, queue) &&
           !client_must_hide_foreign_inbox(c, subject, subject);
}

/* Returns whether the client is unrestricted, or has an allow entry for this "$" subject that does not begin
 * with a wildcard. */
static inline bool client_is_granted_by_name(const struct client *c, bool publish, slice subject)
{
    return permissions_names(c->principal.perms, publish, subject);
}

/* Returns a reference to the client's permissions, or NULL if it has none, for work that outlasts the
 * connection. */
static inline struct permissions *client_keep_permissions(const struct client *c)
{
    return c->principal.perms == NULL ? NULL : permissions_ref(c->principal.perms);
}

/* Like client_could_publish for a client that has closed, by the account and the permissions that it had. */
bool client_could_have_published(const struct client *c, const struct account *a, const struct permissions *p,
                                 slice subject);

/* [any loop, under the outbox lock] Records that a message with this reply subject was delivered, so that
 * allow_responses lets the client respond. `now` is monotonic. */
static inline void client_note_reply(struct client *c, slice reply, int64_t now)
{
    principal_note_reply(&c->principal, reply, now);
}

#endif
