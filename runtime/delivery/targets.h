/* targets.h: authorizes the subjects on which a message makes the server, or a responder, act.
 *
 * These *targets* are its reply subject or MQTT response topic, the target and source of a schedule, and
 * whatever a request to the JetStream API configures. delivery_host.judge_request reads those requests, and
 * applies the rules of this file to them. docs/internals/permissions.md states the rules. api_guard.h keeps
 * all targets from the API, whatever the user may do.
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

/* What the permission check has parsed from the body of a request. jetstream/api/screen.h uses it to add its
 * headers without parsing again. */
enum { TARGETS_DEAD_LETTER_MAX = 1024 };
struct targets_reading {
    const uint8_t *body; /* identifies the request; NULL: the other fields are not set */
    bool is_bare;        /* The request is a direct get whose reply will not show the stored subject. */
    bool has_settings;   /* The request gives consumers a midge.* setting. */
    bool is_keyed;       /* The dead-letter subject ends in the placeholder of a key. */
    size_t dead_letter_len;
    char dead_letter[TARGETS_DEAD_LETTER_MAX];
};

/* A user may name a target that it may only subscribe to, unless a stream captures it. A server must ask
 * for the streams beyond a leaf connection (peer_streams.h). If a request to JetStream goes only there, the
 * server instead *refers* the target to that peer, which drops the request if it would refuse its own client.
 */
enum { TARGETS_REFERRAL_MAX = 768 };
struct targets_referral {
    const struct delivery_peer *to;
    size_t count, len;                /* the number of names in `names`, and the length of that text */
    char names[TARGETS_REFERRAL_MAX]; /* PEERS_REFERRED and the subject of each target, between spaces */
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
    /* For a leaf node, the subject before the account's mappings, to which its lists apply. It is empty for a
     * client. A leaf node may also use the servers' own reply subjects. */
    slice leaf_subject;
    /* Receives the referred targets, and starts empty. The caller sets delivery.referral to it while it
     * publishes the message. With NULL, such targets are refused. */
    struct targets_referral *referral;
    bool can_wait;  /* The caller can repeat the check later (`must_wait`). */
    int64_t waited; /* the nanoseconds since its first check of this message */
    /* This is the message's final check, which uses up the permission to forward a received reply subject. */
    bool is_last;
    slice user;        /* This and `label` name the publisher in the log. */
    const char *label; /* NULL: nothing is reported. */

    /* Outputs: targets_allowed sets the fields from here on. */
    slice subject; /* the subject of the message */
    const struct permissions *permissions;
    const struct share *share;          /* may be NULL */
    const struct delivery_peer *sender; /* the peer that has referred the targets, or NULL */
    enum targets_level targets, reads;
    /* A leaf node's message passes, but without its reply subject. A one-way link carries requests that the
     * leaf node answers itself, and the hub's subscribers must still get them. */
    bool drops_reply;
    /* The refusal is temporary: a peer has yet to report its streams (peer_streams.h), or the catalog may be
     * about to get a new stream. */
    bool must_wait;
    bool skips_peers;   /* The check is only for the reply_memo or a log line, and queries no peer. */
    bool skips_memo;    /* A stricter check follows (rehearsal.h), and only it may fill the reply_memo. */
    bool is_not_found;  /* The request is refused because its stream does not exist, which is no violation. */
    bool is_answerable; /* The refused message is a request to the API (targets_put_api_error). */
    const char *reply_type; /* the type of the request's JSON reply; NULL if its errors are statuses */
    slice key;              /* the part of `refusal` by which repeated log lines are recognized */
    char refusal[TARGETS_REFUSAL_MAX]; /* the target and the rule */
    size_t target_len;                 /* the bytes of `refusal` that name the target */
};

/* Returns whether the publisher may use every target of the message. If not, c->refusal says why. */
bool targets_allowed(struct targets_check *c, const struct message *m);

/* Returns the API error for a refused request with `is_answerable`, without its subject and sizes. It points
 * into `room`. */
enum { TARGETS_ANSWER_MAX = 6 * TARGETS_REFUSAL_MAX + 256 };
struct message targets_put_api_error(const struct targets_check *c, uint8_t room[TARGETS_ANSWER_MAX]);
/* Publishes the API error for a refused request in the user's account, if the reply subject is an inbox that
 * the user may subscribe to. */
void targets_publish_api_error(const struct targets_check *c, slice reply);

/* The leaf node's user need not have permissions. After false, c->refusal says why. */
bool targets_allow_referral(struct targets_check *c, const struct origin *, const struct message *);

static inline bool targets_reads_are_checked(const struct hardening *h, const struct principal *p)
{
    return !h->ignore_reads || permissions_have_grants(p->perms) || principal_oidc_login(p) != NULL;
}

/* ---- messages that need no check ---- */

/* A cache of the reply subjects that a connection was last allowed to use: `text` followed by `wildcard`.
 * None of them is reserved, mapped or imported. */
enum { REPLY_MEMO_MAX = 114 };
struct reply_memo {
    uint64_t stamp; /* the targets_reply_cache_generation at which the entry was checked */
    uint8_t len;
    char wildcard;     /* '>', '*' or 0 */
    bool is_own_inbox; /* JetStream may reply to these subjects without a further check. */
    /* The kinds of connection (delivery_host.link_kinds) whose peers must still be queried for a subject. */
    uint16_t unknown_links;
    uint8_t text[REPLY_MEMO_MAX];
};

/* Returns a number that grows when the account's imports or mappings, or any stream's subjects, change. */
static inline uint64_t targets_reply_cache_generation(const struct delivery *d, const struct share *share)
{
    return share->generation + atomic_load_explicit(&d->host->catalog_changes, memory_order_relaxed);
}

static inline bool targets_is_jetstream_subject(slice subject)
{
    return subject.len > 0 && subject.ptr[0] == '$' && slice_starts(subject, SLICE_LIT("$JS."));
}

static inline bool targets_reply_cache_has(const struct delivery *d, const struct reply_memo *k,
                                           const struct share *share, slice reply)
{
    if (k == NULL || share == NULL || reply.len < k->len ||
        k->stamp != targets_reply_cache_generation(d, share) ||
        !bytes_equal(slice_make(reply.ptr, k->len), slice_make(k->text, k->len)))
        return false;
    const size_t rest = reply.len - k->len;
    return k->wildcard == '>'   ? rest > 0
           : k->wildcard == '*' ? rest > 0 && memchr(reply.ptr + k->len, '.', rest) == NULL
                                : rest == 0;
}

static inline bool targets_has_leaf_nodes(const struct account *a)
{
    return ledger_used(&a->leafnodes) > 0 ||
           atomic_load_explicit(&a->leafnodes_elsewhere, memory_order_relaxed) > 0;
}

/* A reply subject that an earlier check has allowed cannot lead to the JetStream API either. */
static inline bool targets_reply_is_cached(const struct delivery *d, const struct principal *p,
                                           const struct share *share, slice subject, slice reply)
{
    const struct reply_memo *k = p->reply_memo;
    return targets_reply_cache_has(d, k, share, reply) &&
           (k->is_own_inbox ||
            (!targets_is_jetstream_subject(subject) &&
             (k->unknown_links == 0 ||
              ((k->unknown_links & atomic_load_explicit(&d->host->link_kinds, memory_order_relaxed)) == 0 &&
               !targets_has_leaf_nodes(p->account)))));
}

bool targets_leads_to_api_request(struct delivery *, const struct principal *, slice subject);
/* Returns whether the message may be a request that delivery_host.judge_request must see. `subject` is
 * mapped, and not empty. The match of the current message stays valid. */
static inline bool targets_may_be_api_request(struct delivery *d, const struct principal *p,
                                              const struct share *share, slice subject)
{
    return (targets_is_jetstream_subject(subject) || share == NULL ||
            share_may_match_service_import(share, subject) || targets_has_leaf_nodes(p->account)) &&
           targets_leads_to_api_request(d, p, subject);
}

/* Imports from the system account do not count. `share` may be NULL. */
bool targets_go_to_other_account(const struct share *share, slice subject);

static inline bool targets_ack_is_pull(slice data)
{
    return slice_starts(data, SLICE_LIT("+NXT"));
}

/* Returns whether the headers may name a subject that the server acts on, or claim a dead letter. */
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
    TARGETS_CALL_NEXT, /* an ack that is a pull, from any user; `rest` is the consumer's name */
};

/* A request that configures or reads something. The slices are valid during the check. */
struct targets_call {
    enum targets_call_kind kind;
    slice stream, rest; /* from the subject; `rest` follows the stream's name, and may be empty */
    /* The prefixes under which the user's lists name the API that gets the request. Any may be empty. */
    slice prefixes[3];
    bool is_local; /* The request goes to the JetStream of the user's own account and this server's domain. */
    /* The subject only resembles a call, but goes to a leaf connection, whose far end may import the API. */
    bool is_uncertain;
};

/* Writes the refusal, and returns false. */
__attribute__((format(printf, 4, 5))) bool targets_refuse(struct targets_check *c, const char *what,
                                                          slice subject, const char *rule, ...);
/* Returns whether the user may publish to all of PREFIX + `call`, for one of the request's prefixes. */
bool targets_may_call_api(const struct targets_check *, const struct targets_call *, slice call);
/* Returns whether the user may create and update streams of every name, or for a restore may restore them. */
bool targets_user_is_stream_admin(const struct targets_check *, const struct targets_call *);

/* Each of these returns whether the user may make the server act on all subjects of the pattern, and
 * otherwise writes the refusal. With `administers`, only deny entries count. */
bool targets_may_publish(struct targets_check *, const char *what, slice pattern, bool administers);
/* Like targets_may_publish, for messages that the server forwards with their stored headers. */
bool targets_may_forward(struct targets_check *, const char *what, slice pattern, bool administers);
/* Like targets_may_publish, for JetStream's deliveries, which may go where the user may only subscribe. */
bool targets_may_deliver(struct targets_check *, const char *what, slice pattern, slice queue,
                         bool administers);
/* A user with grants may have a consumer deliver only to the user's own inboxes. */
bool targets_may_receive_deliveries_on(struct targets_check *, const char *what, slice subject);
/* Returns whether the server may read the pattern for the user. `renames`: the copies get other subjects. */
bool targets_may_read(struct targets_check *, const char *what, slice pattern, bool renames,
                      bool administers);
/* Returns whether the subscribe deny list hides no subject of the pattern
 * (permissions_find_deny_for_stored_subjects), and the user could receive no message on them that bypasses
 * that list. */
bool targets_deny_list_allows(struct targets_check *, const char *what, slice pattern, bool renames);
/* Returns whether no stream, mapping or import gets what JetStream sends to the subject. */
bool targets_reach_only_clients(struct targets_check *, slice subject);

/* ---- dead letters ---- */

/* Returns false if the headers claim to be a dead letter's, unless the publisher may both publish to the
 * original subject and request the redrive. A redrive would put the message into that stream. */
bool targets_allow_dead_letter(struct targets_check *c, slice hdr);
/* Returns false if a leaf node's dead letter names a domain that lies elsewhere, unless its user may receive
 * or send the redrives of that domain. A site advertises the API of its domain, as far as its user may
 * subscribe to it. */
bool targets_allow_dead_letter_domain(struct targets_check *c, slice hdr);
/* Returns whether the message could be stored, and then be redriven in this account and JetStream domain. A
 * delivery to an inbox cannot, and neither can the dead letter of a consumer elsewhere. */
bool targets_is_local_dead_letter(const struct message *m, slice account, slice domain);
/* Returns whether the message claims to be a dead letter of any consumer, and is no delivery to an inbox. */
bool targets_is_published_dead_letter(const struct message *m);
/* Gives a dead letter a header that makes a redrive demand its consumer's signature, because this server
 * cannot check its publisher. The message then points into `room`, whose `hdr.ptr` the caller frees. Returns
 * false on allocation failure. */
struct unchecked_letter {
    struct codec_out hdr;
    struct message_sizes sizes;
};
bool targets_mark_dead_letter_unverified(struct message *m, struct unchecked_letter *room);
/* Returns whether the headers claim to be those of a dead letter. */
bool targets_is_dead_letter(slice hdr);

#endif
