/* receivers.h: finds out, before a consumer sends a message, whether deny entries would withhold it from all
 * of its receivers.
 *
 * A *survey* follows the path of a delivery without sending it. Each kind of receiver has an operation for
 * that (delivery_ops.survey). Where the path leaves the server, the survey asks the peer, which makes its own
 * survey. The notes (fabric/link/link.h) are
 *
 *     DENIES
 *     SURVEY HOPS SINCE SEQ STORED SUBJECT ACCOUNT
 *     SURVEYED FINDINGS HOPS SINCE SEQ STORED SUBJECT ACCOUNT [ENTRY...]
 *     FORGET
 *
 * Once a server has had a client with a subscribe deny list, or has received DENIES, it sends DENIES once on
 * each connection. Only peers that have sent DENIES are queried. So servers without deny lists make no
 * surveys, and the Go server and earlier releases get no query.
 *
 * STORED is the message's stored subject. The first query has "." there, and its reply lists the deny entries
 * of all receivers. Only a message that one of those entries covers needs its own query. A reply is valid for
 * RECEIVERS_VALID_NS, and is renewed while in use. FORGET invalidates all replies of its sender. A peer that
 * still awaits its own peers does not reply, so the query is repeated. On a leaf connection ACCOUNT is ".".
 *
 * A message whose query does not fit into a note counts as denied. The cache of replies is bounded, and an
 * evicted reply is requested again.
 *
 * The functions run on any loop that is online, and without an outbox lock. The sublist result of the current
 * message stays valid.
 *
 * Tests: test_guard_sim, test_on_behalf */
#ifndef DELIVERY_RECEIVERS_H
#define DELIVERY_RECEIVERS_H

#include "delivery/delivery.h"

#define RECEIVERS_VALID_NS INT64_C(200000000)

struct survey {
    /* The message's stored subject. If it is empty, the survey collects the receivers' deny entries. */
    slice stored;
    uint64_t seq; /* The stream sequence. A peer's cached reply to a survey applies only to this message. */
    /* Changes when the delivery subject gets its first subscriber, so that cached replies no longer apply. */
    uint64_t since;
    unsigned hops;    /* The number of server-to-server links that the survey has crossed. */
    bool recalls;     /* Use each peer's latest reply for the stored subject, and send no query. */
    bool is_in_group; /* The survey is visiting a member of a queue group. */

    bool takes;               /* A receiver would get the message. */
    bool denies;              /* A deny entry would withhold the message from a receiver. */
    bool awaits_peer;         /* A peer has yet to answer. */
    bool awaits_member;       /* A queue member's server has yet to answer, and is not overdue (1 s). */
    struct codec_out entries; /* Deny entries, each after a space. If they overflow, ">" is assumed. */
};

/* Returns whether the survey must wait for a peer's reply. It waits for all peers until it has found a
 * receiver that would get the message, and after that only for peers that have a queue subscriber. */
static inline bool survey_is_pending(const struct survey *s)
{
    return s->awaits_member || (s->awaits_peer && !s->takes);
}

/* Creates a server's state for surveys. receivers_free accepts NULL. */
struct receivers *receivers_new(struct env *);
void receivers_free(struct receivers *);

/* Returns whether any subscriber here or on a peer may have a deny list, so that a survey is needed. */
static inline bool receivers_may_have_deny_lists(const struct delivery *d)
{
    return atomic_load_explicit(&d->host->has_denials, memory_order_acquire);
}

/* Adds the receivers of a message on `subject` to the survey. */
void receivers_survey(struct delivery *, const struct origin *, struct account *, slice subject,
                      struct survey *);

/* Adds one subscription, or the receivers beyond one connection, to the survey. */
void receivers_survey_sub(struct delivery *, const struct origin *, struct account *, const struct sub *,
                          slice subject, struct survey *);
void receivers_survey_peer(struct delivery *, struct account *, struct delivery_peer *, slice subject,
                           struct survey *);

/* Returns whether the peer of this queue member has last replied that it would withhold the message. */
bool receivers_member_would_deny(struct delivery *, const struct origin *, const struct sub *,
                                 const struct message *);

/* These return whether there is a peer that cannot reply to surveys: a Go server or an earlier release. The
 * first searches the subject's subscribers, and the second all routes and gateways. They recognize such a
 * peer by its missing DENIES note. Current servers send that note only once a deny list exists, so call these
 * only for a client that has one. */
bool receivers_subject_has_legacy_peer(struct delivery *, struct account *, slice subject);
bool receivers_has_non_surveying_peer(struct delivery *);

/* ---- connections and their notes ---- */

/* Call this when a client has a deny list that covers stored messages. On return, DENIES has been queued on
 * every connection. */
void receivers_announce_deny_lists(struct delivery *);

/* Call this when a client with a deny list joins a queue group, or a client with subscriptions gets a deny
 * list. It sends FORGET to the peers that have cached a reply, at most five times a second. */
void receivers_invalidate_survey_replies(struct delivery *);

/* [the connection's loop] Adds a connection to the peers that surveys query. Call it once other loops may
 * write to it, before it sends interest. Always call receivers_remove_peer before freeing a connection. */
void receivers_add_peer(struct delivery *, struct delivery_peer *);
void receivers_remove_peer(struct delivery_host *, struct delivery_peer *);

/* [the connection's loop] These handle DENIES, FORGET, SURVEY and SURVEYED. `from` is the origin of the
 * peer's messages. `a` is the account that the SURVEY names, or NULL if this server does not know it. */
void receivers_on_peer_has_deny_lists(struct delivery *, struct delivery_peer *);
void receivers_on_forget_note(struct delivery *, struct delivery_peer *);
void receivers_on_survey_query(struct delivery *, struct delivery_peer *, const struct origin *from,
                               struct account *a, slice words);
void receivers_on_survey_reply(struct delivery *, struct delivery_peer *, slice words);
slice receivers_account_of_survey_note(slice words);

#endif
