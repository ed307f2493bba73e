/* peer_state.h: parses a replica's reply to {"state":true} on $JSC.SI.<account>.<stream>.
 *
 * Every replica of a stream, midge or Go, replies with its peer ID and the state of its store. The parser
 * keeps no state, and any thread may call it. */
#ifndef JETSTREAM_CLUSTER_PEER_STATE_H
#define JETSTREAM_CLUSTER_PEER_STATE_H

#include <midge/slice.h>
#include <stdbool.h>
#include <stdint.h>

struct peer_state {
    bool named;    /* the reply has a peer ID */
    char peer[8];  /* not NUL-terminated */
    uint64_t last; /* the last sequence in the replica's store */
};

/* Fills in `out`, which does not refer to `body`. Returns false for invalid JSON or on allocation failure. */
bool peer_state_read(slice body, struct peer_state *out);

#endif
