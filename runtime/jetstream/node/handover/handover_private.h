/* handover_private.h: what the files of a handover share. handover.h describes the protocol.
 *
 *   handover.c  messages and the timer    outgoing.c  the old leader    incoming.c  the successor
 *   numbering.c the numbers by which the successor recognizes a request that reaches it twice */
#ifndef JETSTREAM_NODE_HANDOVER_PRIVATE_H
#define JETSTREAM_NODE_HANDOVER_PRIVATE_H

#include "jetstream/node/core/node_state.h"
#include "jetstream/node/handover/handover.h"

/* Within this time, every server should have learned of the successor's subscriptions. */
#define HANDOVER_OVERLAP (150 * NS_PER_MS)
#define HANDOVER_TIMEOUT (2 * NS_PER_SECOND) /* The timeout of each step of the protocol. */

enum { HANDOVER_STEP = 256 }; /* The number of requests that one turn serves from one queue. */

/* These values are part of the wire format. */
enum handover_kind {
    KIND_OFFER = 1,
    KIND_DECLINE,
    KIND_ACCEPT,
    KIND_REQUEST,
    KIND_GO,
    KIND_LISTENING,
    KIND_END
};

struct handover_msg {
    enum handover_kind kind;
    raft_id peer;  /* the sender of a received message, or the receiver */
    uint64_t term; /* The Raft term of the old leader. */
    const struct internal_msg *request;
    bool by_operator; /* In an OFFER: an administrator has requested the step-down. */
};

static inline int64_t handover_now(const struct handover *h)
{
    return h->shard->loop->now;
}

/* Returns DELIVERY_NO if the peer is not subscribed, and on allocation failure. */
enum delivery_verdict handover_send(const struct handover *, struct handover_msg);

void outgoing_receive(struct handover *, const struct handover_msg *);
void outgoing_turn(struct handover *, const struct raft_status *);
void outgoing_close(struct handover *);

bool incoming_receive(struct handover *, const struct handover_msg *);
void incoming_turn(struct handover *, const struct raft_status *);
void incoming_close(struct handover *);
/* Queues a request to be served before the host's own ones. Returns false if there is no room. */
bool incoming_add(struct handover *, const struct internal_msg *);

/* Returns true once the routes have delivered every request that other servers sent before they began to
 * number them (numbering.c), or once the wait has timed out. The caller polls it. */
bool handover_are_routes_drained(const struct handover *);
void numbering_unsubscribe(struct handover *);

#endif
