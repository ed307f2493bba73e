/* peer_state.h: the replies in which servers report the state of a stream or a consumer to each other.
 *
 * Every replica of a stream, midge or Go, replies to {"state":true} on $JSC.SI.<account>.<stream> with its
 * peer ID and the state of its store. The functions keep no state, and any thread may call them. */
#ifndef JETSTREAM_CLUSTER_PEER_STATE_H
#define JETSTREAM_CLUSTER_PEER_STATE_H

#include "jetstream/config/stream_config.h"
#include "store/consumer/consumer_state.h"

#include <midge/slice.h>
#include <stdbool.h>
#include <stdint.h>

struct peer_state {
    bool named;    /* the reply has a peer ID */
    bool empty;    /* the store has no message */
    char peer[8];  /* not NUL-terminated */
    uint64_t last; /* the last sequence in the replica's store */
};

/* Fills in `out`, which does not refer to `body`. Returns false for invalid JSON or on allocation failure. */
bool peer_state_read(slice body, struct peer_state *out);

/* Appends the reply of a consumer's leader to a query for its whole state. */
void peer_consumer_state_write(struct byte_buf *, slice name, const struct consumer_state *, int64_t now);
/* Reads that reply, or the consumer's info, into an empty state, which the caller frees in any case. An info
 * with pending messages gives the state at its ack floor. Returns false for an invalid reply. */
bool peer_consumer_state_read(slice body, char name[JS_NAME_MAX + 1], struct consumer_state *);

#endif
