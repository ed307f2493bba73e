/* yield_pulls.h: gives a consumer's waiting pull requests to the engine that takes its place, on this server
 * or another.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_CONSUMER_YIELD_PULLS_H
#define JETSTREAM_CONSUMER_YIELD_PULLS_H

#include "jetstream/consumer/consumer.h"

#define CONSUMER_LEADER_LOST_STATUS "NATS/1.0 409 Leadership Change\r\n\r\n"

/* Ends each waiting pull, and calls `keep` with a request for its remaining messages, bytes and time. The
 * slices are valid during the call. If `keep` returns false, the client gets the status above. */
void consumer_yield_pulls(struct consumer *, bool (*keep)(void *ctx, slice reply, slice body), void *ctx,
                          int64_t now);

#endif
