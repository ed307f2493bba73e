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
 * A server sends DENIES once on each connection, from the time that one of its clients has had a subscribe
 * deny list or a peer has sent DENIES. Only such a peer is asked. So nothing is surveyed among servers
 * without such clients, and the Go server and earlier releases get no question.
 *
 * The first question has the STORED subject ".", and its answer lists the deny entries of all receivers. Only
 * a message that one of those covers needs a question of its own. An answer holds for RECEIVERS_VALID_NS, and
 * is renewed while it is in use. FORGET ends the answers of its sender earlier. A peer that waits for another
 * sends nothing, and the question is repeated. A leaf connection has the ACCOUNT ".".
 *
 * A message whose question does not fit into a note counts as denied. The table of answers is bounded, and a
 * question is repeated after an eviction.
 *
 * The functions run on any loop that is online, and without an outbox lock. The match of the current message
 * stays valid.
 *
 * Tests: test_guard_sim, test_on_behalf */
#ifndef DELIVERY_RECEIVERS_H
#define DELIVERY_RECEIVERS_H

#include "delivery/delivery.h"

#define RECEIVERS_VALID_NS INT64_C(200000000)

struct survey {
    /* The subject of the stored message. If it is empty, the survey collects `entries` instead. */
    slice stored;
    uint64_t seq; /* The message's sequence, so that a peer's reply is used for only one message. */
    /* A number that changes when the subject gets its first subscriber, which invalidates earlier replies. */
    uint64_t since;
    unsigned hops;    /* The number of connections that the survey has crossed. */
    bool recalls;     /* The survey uses the last answer for the stored subject, and asks no peer. */
    bool is_in_group; /* The survey is visiting a member of a queue group. */

    bool takes;         /* A receiver would get the message. */
    bool denies;        /* A deny entry would withhold it from a receiver. */
    bool awaits_peer;   /* A peer has yet to answer. */
    bool awaits_member; /* The awaited peer has a queue member, and has been silent for less than a second. */
    struct codec_out entries; /* Deny entries, each after a space. An overflow stands for ">". */
};

/* One receiver that takes the message ends the survey, so a silent peer does not hold up the others. */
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

/* Returns whether the peer of this queue member has lately answered that it would withhold the delivery. */
bool receivers_would_withhold(struct delivery *, const struct origin *, const struct sub *,
                              const struct message *);

/* These find peers that cannot reply to surveys: Go servers and earlier releases. The first looks among the
 * subscribers of the subject, and the second among routes and gateways. Call them only for a client with a
 * deny list, because only then has every other peer sent DENIES, or is about to. */
bool receivers_include_older_server(struct delivery *, struct account *, slice subject);
bool receivers_has_peer_without_survey_support(struct delivery *);

/* ---- connections and their notes ---- */

/* Reports that a client has a deny list that covers stored messages. When it returns, every connection has
 * DENIES in its outbox. */
void receivers_announce_deny_lists(struct delivery *);

/* Reports that a client with a deny list has joined a queue group, or has got its deny list after it had
 * subscribed. The peers that have an answer get FORGET, up to five times a second. */
void receivers_invalidate_survey_replies(struct delivery *);

/* [the connection's loop] Adds a connection to the peers that surveys query. Call it once other loops may
 * write to it, before it sends interest. It must leave before it is freed, joined or not. */
void receivers_add_peer(struct delivery *, struct delivery_peer *);
void receivers_remove_peer(struct delivery_host *, struct delivery_peer *);

/* [the connection's loop] These handle DENIES, FORGET, SURVEY and SURVEYED. `from` is the origin of
 * the peer's messages. `a` is the account of the question, or NULL if this server does not know it. */
void receivers_on_denies_note(struct delivery *, struct delivery_peer *);
void receivers_on_forget_note(struct delivery *, struct delivery_peer *);
void receivers_on_survey_query(struct delivery *, struct delivery_peer *, const struct origin *from,
                               struct account *a, slice words);
void receivers_on_survey_reply(struct delivery *, struct delivery_peer *, slice words);
slice receivers_account_of_survey_note(slice words);

#endif
