/* permissions.h: what a user may publish and subscribe to.
 *
 * A `struct permissions` is compiled once from configuration and never changes, so any thread may ask it. It
 * is counted: connections that live on after a reload keep the one they have until they are given another.
 * What is per connection stands apart: a cache of publish verdicts (the owner loop's), and the reply subjects
 * that allow_responses opened (guarded by the lock of the connection, deliverers write it).
 *
 * Two functions decide about messages: permissions_publish about each one that comes in, and
 * permissions_receive about each one that goes out. The functions about subscriptions only refuse one early,
 * or show that its messages need no check. See docs/spec/client-protocol.md 10 and accounts-auth.md 11. */
#ifndef ACCOUNT_PERMISSIONS_H
#define ACCOUNT_PERMISSIONS_H

#include "base/table.h"

#include <midge/slice.h>

/* ---- from configuration ---- */

struct permission_entry {
    slice subject;
    slice queue; /* subscribe only; a pattern; empty: none */
};

struct permission_list {
    const struct permission_entry *items;
    size_t count;
};

struct permission_rules {
    struct permission_list allow;
    struct permission_list deny;
    bool restricted; /* If set, an empty allow list allows nothing; otherwise it allows all. */
};

enum {
    PERMISSIONS_RESPONSES_DEFAULT = 1,
    /* Stale reply subjects are pruned above this count. Without allow_responses it is also the maximum. */
    PERMISSIONS_REPLIES_PRUNE = 4096,
    PERMISSIONS_REPLIES_MAX = 65536,     /* beyond it the oldest record is dropped ... */
    PERMISSIONS_REPLIES_BYTES = 4 << 20, /* ... and when their subjects are longer than this together */
};
#define PERMISSIONS_RESPONSE_NS_DEFAULT INT64_C(120000000000)

struct permissions_config {
    struct permission_rules publish;
    struct permission_rules subscribe;
    struct permission_list replies; /* reply_subjects, which delivery/targets.h treats like inboxes */
    bool has_grants;                /* The allow lists include the subjects of grants (grants.h). */
    bool shares_inbox;              /* The grants have added "_INBOX.>" as the last subscribe entry. */
    bool responses; /* allow_responses; with it and no publish allow list nothing else may be published */
    int64_t max_responses; /* 0: default; negative: unlimited */
    int64_t response_ns;   /* 0: default; negative: unlimited */
    uint64_t seed;         /* of hashes, random; accounts_new sets it */
};

struct permissions;

/* Compiles the configuration, which is not needed afterwards. One reference is the caller's. Returns NULL if
 * an entry is invalid, and sets *bad to its subject or queue. `bad` may be NULL. */
struct permissions *permissions_new(const struct permissions_config *cfg, slice *bad);

/* [any] */
struct permissions *permissions_ref(struct permissions *p);

/* [any] Gives a reference back; NULL is allowed. */
void permissions_unref(struct permissions *p);

/* The JSON object by which a user is told what it may do; good while p is. */
slice permissions_json(const struct permissions *p);

/* [any] Returns whether the lists come from grants. The targets and the stream origins that such a user names
 * are always checked. p may be NULL. */
bool permissions_have_grants(const struct permissions *p);
/* Sets that mark on permissions that no other thread has seen yet. */
void permissions_mark_grants(struct permissions *p);
/* [any] Returns whether an entry of the user's `reply_subjects` setting covers `subject`. p may be NULL. */
bool permissions_reply_subjects_cover(const struct permissions *p, slice subject);
/* [any] Returns the first inbox prefix that the subscribe list allows, if it does not allow "_INBOX" itself,
 * and otherwise an empty slice. The permissions own it, and may be NULL. */
slice permissions_inbox_prefix(const struct permissions *p);

/* ---- publishing ---- */

/* Recent verdicts of one connection, made at its first publish. Start with NULL. Owner loop only. */
struct permissions_cache;
void permissions_cache_free(struct permissions_cache *c);

/* [owner loop] May this subject (after mapping) be published, responses apart? `cache` may be NULL. p may be
 * NULL: everything is allowed. */
bool permissions_publish(const struct permissions *p, struct permissions_cache **cache, slice subject);
/* [any] Returns whether one allow entry covers the whole pattern, and no deny entry overlaps it. */
bool permissions_publish_all(const struct permissions *p, slice pattern);
/* [any] Returns whether the publish allow list covers the whole pattern. The deny list is ignored. */
bool permissions_publish_allow_covers(const struct permissions *p, slice pattern);
/* [any] Returns an entry of the publish or subscribe deny list that overlaps the pattern, or an empty slice.
 * `spares_servers` skips the entries for inboxes and the servers' own subjects, such as "$SYS.>". The
 * permissions own the result. */
slice permissions_find_deny(const struct permissions *p, bool publish, slice pattern, bool spares_servers);
/* [any] Returns whether an allow entry overlaps the pattern, and no deny entry covers it. */
bool permissions_may_publish_within(const struct permissions *p, slice pattern);
/* [any] Like permissions_may_publish_within, for a pattern that begins with "$JS.*.API.". Allow entries like
 * "$JS.ACK.>" are ignored, as ACK is no domain. The time is linear in the allow list's length. */
bool permissions_allow_api_of_some_domain(const struct permissions *p, slice pattern);
/* [any] Returns whether the user may publish to `local`, which is another name for the subject, and no deny
 * entry refuses the subject itself. An empty `local` gives false. */
bool permissions_publish_as(const struct permissions *p, slice subject, slice local);
/* [any] Does an entry forbid it, whatever the allowed ones are? */
bool permissions_forbids(const struct permissions *p, slice subject);
/* [any] Returns whether there is a deny list for publishing. */
bool permissions_forbids_some(const struct permissions *p);

/* [any] Returns whether the subject has a wildcard and is that of a direct get or a consumer's creation,
 * behind any API prefix. JetStream takes the end of such a subject as a filter. */
bool permissions_is_wildcard_read(slice subject);
/* [any] Returns whether the subject is such a request, and the publish or subscribe lists refuse the same
 * request for some subject of its filter. permissions_publish includes this check. */
bool permissions_reads_too_much(const struct permissions *p, bool publish, slice subject, slice queue);

/* Subjects that clients may not use whatever their permissions (accounts-auth 11.3). */
bool permissions_reserved_publish(slice subject, bool system_account);
bool permissions_reserved_reply(slice reply);

/* ---- responses ---- */

/* The reply subjects that a connection may answer or reuse, under its outbox lock. Start with {0}. */
struct permissions_replies {
    struct table table;                        /* private: hashed with the seed of the permissions ... */
    size_t bytes;                              /* of the subjects */
    struct permissions_reply *oldest, *newest; /* ... and a list in the order of recording */
    int64_t pruned;
};

void permissions_replies_free(struct permissions_replies *r);

/* Are responses tracked for these permissions? */
bool permissions_tracks_replies(const struct permissions *p);

/* [any] Returns whether permissions_note_reply would record the reply subject. p may be NULL. */
bool permissions_would_record_reply(const struct permissions *p, slice reply);

/* [any, under the connection's lock] Records that the connection receives a request with this reply subject,
 * and so may respond there. Each further request with that subject allows more responses and restarts the
 * timeout. Without allow_responses, only permissions_may_forward_reply reads the record, and none is made for
 * an inbox that the user may use anyway. `now` is monotonic. */
void permissions_note_reply(const struct permissions *p, struct permissions_replies *r, slice reply,
                            int64_t now);

/* [under the connection's lock] permissions_publish refused: is it a response that is allowed? Counts it. */
bool permissions_respond(const struct permissions *p, struct permissions_replies *r, slice subject,
                         int64_t now);

/* [under the connection's lock] Returns what permissions_respond would, and counts nothing. */
bool permissions_could_respond(const struct permissions *p, struct permissions_replies *r, slice subject,
                               int64_t now);

/* [under the connection's lock] Returns whether the connection has recently received a request with this
 * reply subject, and has not forwarded it yet. With `count`, a true result is recorded as a forward. */
bool permissions_may_forward_reply(const struct permissions *p, struct permissions_replies *r, slice reply,
                                   int64_t now, bool count);

/* ---- receiving ---- */

/* [any] Returns whether a message on this subject may go to a subscription with this queue, or with none: it
 * matches the allow list and no deny entry. Where allow entries with a queue match the subject, a queue
 * member needs one of those. p may be NULL. */
bool permissions_receive(const struct permissions *p, slice subject, slice queue);

/* [any] Returns whether a subscription is accepted. Its wildcards count as literal tokens, so the allow entry
 * `foo.*` accepts `foo.>`, whose messages must then be checked (permissions_needs_filter). */
bool permissions_subscribe(const struct permissions *p, slice subject, slice queue);

/* [any] Returns whether the subject may be another user's inbox, and this user's reading is restricted. If
 * so, the message goes only to subscriptions that pass permissions_is_single_inbox_pattern. That separates
 * users, because client libraries choose a random second token for their inboxes. */
bool permissions_inbox_may_be_foreign(const struct permissions *p, slice subject);
/* Returns whether the pattern is an inbox without a wildcard as its second token. */
bool permissions_is_single_inbox_pattern(slice pattern);
#define PERMISSIONS_INBOX_RULE                                                                               \
    "other users share the inboxes, so a subscription there needs a literal second token: for a wider one, " \
    "allow a prefix such as \"_INBOX_name.>\" in subscribe"

/* [any] Returns whether there is a deny list for subscribing. */
bool permissions_have_subscribe_deny(const struct permissions *p);
/* [any] Returns whether the subscribe deny list has an entry without a queue that covers more than inboxes
 * and the servers' own subjects. */
bool permissions_have_deny_for_user_data(const struct permissions *p);
struct codec_out;
/* [any] Appends a space and the subject of each subscribe deny entry that applies to the queue group `queue`,
 * which is empty for a plain subscription. `p` must have a subscribe deny list. */
void permissions_write_subscribe_denies(const struct permissions *p, slice queue, struct codec_out *out);

/* [any] Also returns true for a plain subscription with wildcards of which the allow list admits only a part.
 * The caller must then check the subject of each message with permissions_receive. */
bool permissions_subscribe_part(const struct permissions *p, slice subject, slice queue);

/* [any] Returns whether the allow list for publishing, or for subscribing, has an entry that begins with "$"
 * and matches the subject. Returns true if p is NULL, since such a user has no restrictions. */
bool permissions_names(const struct permissions *p, bool publish, slice subject);

/* [any] Returns whether there is an allow list of which no entry covers the whole subscription. */
bool permissions_exceeds_allow(const struct permissions *p, slice subject, slice queue);

/* [any] Returns whether an accepted subscription can match subjects that the lists forbid. The caller must
 * then check each of its messages. */
bool permissions_needs_filter(const struct permissions *p, slice subject, slice queue);

/* [any] Returns whether no deny entry keeps this subject from a subscription with this queue, or with none.
 */
bool permissions_deliver(const struct permissions *p, slice subject, slice queue);

/* [any] Returns whether the deny list hides a message that is routed on this subject from a NATS client,
 * because it belongs to MQTT. Stored and retained messages are judged by their topic. All else below "$MQTT."
 * can hold any topic's payload, so every deny list hides it. */
bool permissions_hides_mqtt(const struct permissions *p, slice subject, slice queue);

/* ---- stored messages ---- */

/* [any] Returns whether the subscribe deny list hides a stream's message with this subject. If the list
 * denies application subjects, stored MQTT messages are checked by their topic, and messages on inboxes and
 * other MQTT records are always hidden, because they may hold any payload. */
bool permissions_is_stored_subject_denied(const struct permissions *p, slice subject, slice queue);
/* [any] Returns a subscribe deny entry that hides some stream messages that match the pattern, or an empty
 * slice. If `is_vague` is set, a leading wildcard is taken to mean application subjects only, not inboxes or
 * system subjects. The permissions own the result. */
slice permissions_find_deny_for_stored_subjects(const struct permissions *p, slice pattern, bool is_vague);
/* [any] Returns whether an entry of the user's `reply_subjects` setting overlaps the pattern. */
bool permissions_has_reply_rule_for(const struct permissions *p, slice pattern);
bool permissions_begins_with_wildcard(slice pattern);

/* ---- for the log ---- */

enum { PERMISSIONS_RULE_TEXT = 256 };

/* [any] Describes the rule by which the publish or subscribe lists have refused a subject, such as
 * `deny entry "a.>"`. Returns `text` or a constant. Takes time in proportion to the deny list. */
const char *permissions_rule(const struct permissions *p, bool publish, slice subject, slice queue,
                             char text[PERMISSIONS_RULE_TEXT]);
/* [any] Returns a text such as `allow entry "a.>"`. p must not be NULL. */
const char *permissions_describe_publish_allow_rule(const struct permissions *p, slice subject,
                                                    char text[PERMISSIONS_RULE_TEXT]);

#endif
