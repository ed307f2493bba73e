/* targets.h: authorizes the subjects on which a message makes the server, or a responder, act.
 *
 * These *targets* are its reply subject or MQTT response topic, the target and source of a schedule, and
 * whatever a request to the JetStream API configures. delivery_host.judge_request reads those requests, and
 * applies the rules of this file to them. docs/internals/permissions.md states the rules. api_guard.h
 * prevents any target from reaching the JetStream API, whatever the user's permissions.
 *
 * The functions run on the publisher's loop, which must be online. They keep nothing but the principal's
 * reply_memo. On allocation failure they refuse the message.
 *
 * Tests: test_on_behalf, test_guards, test_guard_sim */
#ifndef DELIVERY_TARGETS_H
#define DELIVERY_TARGETS_H

#include "account/hardening.h"
#include "account/principal.h"
#include "account/share.h"
#include "codec/bytes.h"
#include "delivery/api_guard.h"

/* An MQTT 5 subscriber gets this header's value as the response topic of a message without a reply subject.
 */
#define TARGETS_RESPONSE_TOPIC "Nmqtt-Reply"

enum { TARGETS_REFUSAL_MAX = 3 * PERMISSIONS_RULE_TEXT };

/* What `hardening.check_targets` or `check_reads` means for one user. */
enum targets_level { TARGETS_UNCHECKED, TARGETS_DEFAULT, TARGETS_STRICT };

/* What the permission check has parsed from the body of a request. jetstream/api/screen.h uses it to add
 * headers to the request without parsing the body again. */
enum { TARGETS_DEAD_LETTER_MAX = 1024 };
struct targets_reading {
    const uint8_t *body; /* the body that was parsed; if NULL, the other fields are not set */
    bool is_bare;        /* The request is a direct get whose reply will not show the stored subject. */
    bool has_settings;   /* The request has a midge.* setting for consumers. */
    bool is_keyed;       /* The dead-letter subject ends in the placeholder for a message's key. */
    size_t dead_letter_len;
    char dead_letter[TARGETS_DEAD_LETTER_MAX];
};

/* A user may use a subject as a target if it may subscribe to it, unless a stream captures it. Usually the
 * server asks leaf peers about their streams (peer_streams.h). But if a JetStream request goes to one leaf
 * peer only, the server sends the targets along, and that peer drops the request if it captures one. */
enum { TARGETS_REFERRAL_MAX = 768 };
struct targets_referral {
    const struct delivery_peer *to;
    size_t count, len;                /* the number of names in `names`, and the length of that text */
    char names[TARGETS_REFERRAL_MAX]; /* the targets, each prefixed with PEERS_REFERRED, space-separated */
    struct targets_reading reading;   /* what the check has parsed from the request */
};

/* For speed, this does not zero the text buffers. */
static inline void targets_referral_init(struct targets_referral *r)
{
    r->to = NULL;
    r->count = r->len = 0;
    r->reading.body = NULL;
}

/* The check of one message of a user with permissions. */
struct targets_check {
    struct delivery *delivery;
    struct principal *principal;
    struct net_conn *conn;
    const struct hardening *hardening;
    /* For a leaf node, the subject before the account's mappings, to which its permissions apply. It is empty
     * for a client. A leaf node is a server, so its messages may also have the reply subjects on which
     * servers receive replies and acks, such as $JS.ACK.>. */
    slice leaf_subject;
    /* Collects the targets that a leaf peer must check, and starts empty. The caller points delivery.referral
     * to it while it publishes the message. If it is NULL, those targets are refused. */
    struct targets_referral *referral;
    bool can_wait;  /* The caller can repeat the check later (`must_wait`). */
    int64_t waited; /* the nanoseconds since the first check of this message */
    /* This is the message's final check. A user may use a received request's reply subject once as its own
     * reply subject, and only the final check uses up that permission. */
    bool is_last;
    slice user;        /* This and `label` name the publisher in the log. */
    const char *label; /* NULL: nothing is reported. */

    /* Outputs: targets_allowed sets the fields from here on. */
    slice subject; /* the subject of the message */
    const struct permissions *permissions;
    const struct share *share;          /* may be NULL */
    const struct delivery_peer *sender; /* the leaf peer that asks for this check of targets, or NULL */
    enum targets_level targets, reads;
    /* The leaf node's message is allowed, but its reply subject must be removed. This serves one-way links,
     * where the leaf node answers a request itself and the hub's subscribers must still see it. */
    bool drops_reply;
    /* The refusal is temporary: a peer has yet to report its streams (peer_streams.h), or the catalog may be
     * about to get a new stream. */
    bool must_wait;
    bool skips_peers;   /* Query no peer, as the result serves only the reply_memo or a log line. */
    bool skips_memo;    /* A stricter check follows (rehearsal.h), and only it may fill the reply_memo. */
    bool is_not_found;  /* The request is refused because its stream does not exist, which is no violation. */
    bool is_answerable; /* The refused message is an API request, so targets_format_api_error applies. */
    const char *reply_type; /* the `type` of the JSON error reply; NULL: reply with a status header */
    slice key;              /* the part of `refusal` by which repeated log lines are recognized */
    char refusal[TARGETS_REFUSAL_MAX]; /* The text of the refusal, as "<target>: <rule>". */
    size_t target_len;                 /* the bytes of `refusal` that name the target */
};

/* Returns whether the publisher may use every target of the message. If not, c->refusal says why. */
bool targets_allowed(struct targets_check *c, const struct message *m);

/* Returns the error reply to a refused request whose check has set `is_answerable`. Only the reply's `hdr` or
 * `data` is set, and points into `room`. */
enum { TARGETS_ANSWER_MAX = 6 * TARGETS_REFUSAL_MAX + 256 };
struct message targets_format_api_error(const struct targets_check *c, uint8_t room[TARGETS_ANSWER_MAX]);
/* Publishes the API error for a refused request in the user's account, if the reply subject is an inbox that
 * the user may subscribe to. */
void targets_publish_api_error(const struct targets_check *c, slice reply);

/* Checks the targets that a leaf peer has sent along with its request. Returns false and sets c->refusal if a
 * stream, mapping or import here would take messages on one. It also checks leaf users without permissions.
 */
bool targets_is_referral_allowed(struct targets_check *c, const struct origin *, const struct message *);

static inline bool targets_reads_are_checked(const struct hardening *h, const struct principal *p)
{
    return !h->ignore_reads || permissions_have_grants(p->perms) || principal_oidc_login(p) != NULL;
}

/* ---- messages that need no check ---- */

/* Caches one pattern of reply subjects that the connection may use: `text` followed by `wildcard`. No subject
 * of that pattern is reserved, mapped or imported. */
enum { REPLY_MEMO_MAX = 114 };
struct reply_memo {
    uint64_t stamp; /* the targets_reply_memo_generation at which the entry was checked */
    uint8_t len;
    char wildcard;     /* The token that follows `text` in the pattern: '>', '*', or 0 for none. */
    bool is_own_inbox; /* JetStream may reply to these subjects without a further check. */
    /* With links of these kinds (delivery_host.link_kinds), remote streams must still be checked. */
    uint16_t unknown_links;
    uint8_t text[REPLY_MEMO_MAX];
};

/* Returns a number that grows when the account's imports or mappings, or any stream's subjects, change. */
static inline uint64_t targets_reply_memo_generation(const struct delivery *d, const struct share *share)
{
    return share->generation + atomic_load_explicit(&d->host->catalog_changes, memory_order_relaxed);
}

static inline bool targets_is_jetstream_subject(slice subject)
{
    return subject.len > 0 && subject.ptr[0] == '$' && slice_starts(subject, SLICE_LIT("$JS."));
}

static inline bool targets_reply_memo_covers(const struct delivery *d, const struct reply_memo *k,
                                             const struct share *share, slice reply)
{
    if (k == NULL || share == NULL || reply.len < k->len ||
        k->stamp != targets_reply_memo_generation(d, share) ||
        !bytes_equal(slice_make(reply.ptr, k->len), slice_make(k->text, k->len)))
        return false;
    const size_t rest = reply.len - k->len;
    return k->wildcard == '>'   ? rest > 0
           : k->wildcard == '*' ? rest > 0 && memchr(reply.ptr + k->len, '.', rest) == NULL
                                : rest == 0;
}

static inline bool targets_account_has_leaf_nodes(const struct account *a)
{
    return ledger_used(&a->leafnodes) > 0 ||
           atomic_load_explicit(&a->leafnodes_elsewhere, memory_order_relaxed) > 0;
}

/* Returns whether the connection's cached pattern (struct reply_memo) allows `reply` as the reply subject of
 * a message on `subject`. If so, `reply` is also known not to lead to the JetStream API. */
static inline bool targets_reply_is_cached(const struct delivery *d, const struct principal *p,
                                           const struct share *share, slice subject, slice reply)
{
    const struct reply_memo *k = p->reply_memo;
    return targets_reply_memo_covers(d, k, share, reply) &&
           (k->is_own_inbox ||
            (!targets_is_jetstream_subject(subject) &&
             (k->unknown_links == 0 ||
              ((k->unknown_links & atomic_load_explicit(&d->host->link_kinds, memory_order_relaxed)) == 0 &&
               !targets_account_has_leaf_nodes(p->account)))));
}

bool targets_does_subject_reach_api(struct delivery *, const struct principal *, slice subject);
/* Returns whether the message may be a request that delivery_host.judge_request must check. `subject` is
 * already mapped, and not empty. The sublist result of the current message stays valid. */
static inline bool targets_may_need_api_check(struct delivery *d, const struct principal *p,
                                              const struct share *share, slice subject)
{
    return (targets_is_jetstream_subject(subject) || share == NULL ||
            share_may_match_service_import(share, subject) || targets_account_has_leaf_nodes(p->account)) &&
           targets_does_subject_reach_api(d, p, subject);
}

/* Returns whether a service import matches, other than one from the system account. `share` may be NULL. */
bool targets_is_imported_service(const struct share *share, slice subject);

static inline bool targets_ack_is_pull(slice data)
{
    return slice_starts(data, SLICE_LIT("+NXT"));
}

/* Returns whether the headers may name a target, or may mark the message as a dead letter. */
bool targets_are_in_headers(slice hdr);
/* Returns whether the subject is one of those on which servers take replies and acks. */
bool targets_is_server_reply_subject(slice subject);

/* ---- for delivery_host.judge_request ---- */

enum targets_call_kind {
    TARGETS_CALL_CREATE,
    TARGETS_CALL_UPDATE,
    TARGETS_CALL_CONSUMER,
    TARGETS_CALL_SNAPSHOT,
    TARGETS_CALL_RESTORE,
    /* The next three kinds are checked only for a client with a subscribe deny list. */
    TARGETS_CALL_DIRECT_GET,
    TARGETS_CALL_GET,
    TARGETS_CALL_PULL,
    TARGETS_CALL_NEXT, /* a +NXT ack, checked for every user; `rest` is the consumer's name */
};

/* A JetStream API request that configures or reads something. The slices are valid during the check. */
struct targets_call {
    enum targets_call_kind kind;
    slice stream, rest; /* from the subject; `rest` follows the stream's name, and may be empty */
    /* The API prefixes, such as "$JS.API", under which the user's permissions are tried. Any may be empty. */
    slice prefixes[3];
    bool is_local; /* The request goes to the JetStream of the user's own account and this server's domain. */
    /* The subject ends like an API request, and goes to a leaf peer. It is one if that peer imports it. */
    bool is_uncertain;
};

/* Writes the refusal, and returns false. */
__attribute__((format(printf, 4, 5))) bool targets_refuse(struct targets_check *c, const char *what,
                                                          slice subject, const char *rule, ...);
/* Returns whether the user may publish to every subject of the pattern `call`, under at least one of the
 * request's API prefixes. */
bool targets_user_may_call_api(const struct targets_check *, const struct targets_call *, slice call);
/* Returns whether the user may create and update streams of any name or, for a restore, restore them. */
bool targets_user_is_stream_admin(const struct targets_check *, const struct targets_call *);

/* Each of these returns whether the user may make the server act on all subjects of the pattern, and
 * otherwise sets `refusal`. For a stream admin (`administers`), only deny entries count. */
bool targets_user_may_publish_to(struct targets_check *, const char *what, slice pattern, bool administers);
/* Like targets_user_may_publish_to, for messages that the server forwards with their stored headers. A user
 * with grants must be allowed all of any KV or object bucket there. TARGETS_STRICT also refuses API subjects.
 */
bool targets_user_may_forward_to(struct targets_check *, const char *what, slice pattern, bool administers);
/* Like targets_user_may_publish_to, for a deliver subject. Permission to subscribe to it can be enough. */
bool targets_user_may_deliver_to(struct targets_check *, const char *what, slice pattern, slice queue,
                                 bool administers);
/* A user with grants may have a consumer deliver only to the user's own inboxes. */
bool targets_may_receive_deliveries_on(struct targets_check *, const char *what, slice subject);
/* Returns whether the user may make a stream copy these messages, under other subjects if `renames`. */
bool targets_user_may_copy_from(struct targets_check *, const char *what, slice pattern, bool renames,
                                bool administers);
/* Returns false if the user's subscribe deny list hides any stream message that matches the pattern
 * (permissions_find_deny_for_stored_subjects). A user who is denied more than inboxes and the servers' own
 * subjects is also refused a pattern that overlaps the `reply_subjects` in its permissions. */
bool targets_deny_list_allows(struct targets_check *, const char *what, slice pattern, bool renames);
/* Returns whether no stream, mapping or import gets what JetStream sends to the subject. */
bool targets_reach_only_clients(struct targets_check *, slice subject);

/* ---- dead letters ---- */

/* Returns false if the headers claim to be a dead letter's, unless the publisher may both publish to the
 * original subject and request the redrive. A redrive would put the message into that stream. */
bool targets_allow_dead_letter(struct targets_check *c, slice hdr);
/* Returns false if a leaf node's dead letter names a JetStream domain that another connection serves, unless
 * the leaf node's user may publish or subscribe to the redrive requests of that domain. */
bool targets_allow_dead_letter_domain(struct targets_check *c, slice hdr);
/* Returns whether the message could be stored, and then be redriven in this account and JetStream domain. A
 * delivery to an inbox cannot, and neither can the dead letter of a consumer elsewhere. */
bool targets_is_local_dead_letter(const struct message *m, slice account, slice domain);
/* Returns whether the message claims to be a dead letter of any consumer, and is no delivery to an inbox. */
bool targets_is_published_dead_letter(const struct message *m);
/* The function below adds a header to a dead letter whose publisher this server cannot check, so that a
 * redrive requires the consumer's signature on it. `m` then points into `room`, whose `hdr.ptr` the caller
 * frees. It returns false on allocation failure. */
struct unchecked_letter {
    struct codec_out hdr;
    struct message_sizes sizes;
};
bool targets_mark_dead_letter_unverified(struct message *m, struct unchecked_letter *room);
/* Returns whether the headers claim to be those of a dead letter. */
bool targets_is_dead_letter(slice hdr);

#endif
