/* peer_streams.h: finds out whether the subscription of another server stands for a stream.
 *
 * Interest does not show who subscribes. So a server asks the peer that has advertised a subject, and that
 * peer asks its own peers in turn. The notes (fabric/link/link.h) are
 *
 *     ASK UP SUBJECT [ACCOUNT]
 *     TELL VERDICT UP SUBJECT [ACCOUNT]
 *
 * A leaf connection names no account. UP is 1 if the receiver may pass the question on to a hub. It is 0
 * once the question has come down from a hub, so that no question goes round. A peer that waits for another
 * sends nothing, and the question is repeated.
 *
 * A verdict is used for two seconds, and renewed meanwhile. It is used for longer only while its peer is
 * silent. The table of verdicts is bounded, and a question is repeated after an eviction.
 *
 * The functions run on any loop that is online. The match of the current message stays valid.
 *
 * Tests: test_on_behalf */
#ifndef DELIVERY_PEER_STREAMS_H
#define DELIVERY_PEER_STREAMS_H

#include "delivery/delivery.h"

#define PEER_STREAMS_TTL (600 * INT64_C(1000000000))
enum { PEER_STREAMS_MAX_BYTES = 1 << 20 };

/* The verdict for several subscriptions is the greatest of theirs. The digits are part of the protocol. */
enum peer_verdict {
    PEER_CLIENTS = 0, /* Only clients subscribe. */
    PEER_UNKNOWN = 1, /* A Go server or an earlier release has advertised the subject. */
    PEER_PENDING = 2, /* A query is in flight. This lasts for two seconds at most. */
    PEER_STREAM = 3,  /* A stream, service import or mapping takes the subject, or a leaf peer is silent. */
};

/* Returns whether a stream is behind a remote subscription, and queries its peer if necessary. A caller that
 * cannot wait gets an outdated result, if there is one, instead of PEER_PENDING. */
enum peer_verdict peer_streams_check(struct delivery *, struct account *, const struct sub *, bool can_wait);

/* Handles a peer's ASK note. `a` is the account that `words` name, or that of the leaf connection. */
void peer_streams_on_ask_note(struct delivery *, struct delivery_peer *from, struct account *a, slice words);
/* Handles a peer's TELL note, which has its verdict. `words` follow the verb. */
void peer_streams_on_tell_note(struct delivery *, struct delivery_peer *from, slice words);

#endif
