/* peer_streams.h: finds out whether the subscription of another server stands for a stream.
 *
 * Interest does not show who subscribes. So a server asks the peer that has advertised a subject, and that
 * peer asks its own peers in turn. The notes (fabric/link/link.h) are
 *
 *     ASK UP SUBJECT [ACCOUNT]
 *     TELL VERDICT UP SUBJECT [ACCOUNT]
 *
 * A leaf connection names no account. UP is 1 if the receiver may forward the query to a hub. It is 0 once
 * the query has come from a hub, which prevents cycles. A peer that still awaits its own peers does not
 * reply, so the sender repeats the query.
 *
 * A verdict is cached for two seconds and renewed while in use. An expired one is used while its peer does
 * not respond. The cache is bounded, and an evicted verdict is requested again.
 *
 * The functions run on any loop that is online. The sublist result of the current message stays valid.
 *
 * Tests: test_on_behalf */
#ifndef DELIVERY_PEER_STREAMS_H
#define DELIVERY_PEER_STREAMS_H

#include "delivery/delivery.h"

#define PEER_STREAMS_TTL (600 * INT64_C(1000000000))
enum { PEER_STREAMS_MAX_BYTES = 1 << 20 };

/* For several subscriptions, the greatest verdict counts. TELL notes carry these numbers. */
enum peer_verdict {
    PEER_CLIENTS = 0, /* Only clients subscribe. */
    PEER_UNKNOWN = 1, /* A Go server or an earlier release has advertised the subject. */
    PEER_PENDING = 2, /* A query is in flight. This lasts for two seconds at most. */
    PEER_STREAM = 3,  /* A stream, service import or mapping matches, or a leaf peer does not respond. */
};

/* Returns the verdict on whether a remote subscription belongs to a stream, and queries its peer if
 * necessary. If `can_wait` is false and an expired verdict is cached, it returns that instead of
 * PEER_PENDING. */
enum peer_verdict peer_streams_classify_sub(struct delivery *, struct account *, const struct sub *,
                                            bool can_wait);

/* Handles a peer's ASK note. `a` is the account that `words` name, or that of the leaf connection. */
void peer_streams_answer_query(struct delivery *, struct delivery_peer *from, struct account *a, slice words);
/* Handles a TELL note, which is a peer's reply to ASK. `words` is the text after the verb. */
void peer_streams_on_verdict_reply(struct delivery *, struct delivery_peer *from, slice words);

#endif
