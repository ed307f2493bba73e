/* peer_state.h: what each replica of a stream answers to {"state":true} on $JSC.SI.<account>.<stream>, Go
 * servers, too: who it is, and how far it has come. Pure function, any thread. */
#ifndef JETSTREAM_PEER_STATE_H
#define JETSTREAM_PEER_STATE_H

#include <midge/slice.h>

#include <stdbool.h>
#include <stdint.h>

struct peer_state {
    bool named; /* it says who it is */
    char peer[8];
    uint64_t last; /* sequence */
};

/* false: it is no such answer, or there is no memory to read it. */
bool peer_state_read(slice body, struct peer_state *out);

#endif
