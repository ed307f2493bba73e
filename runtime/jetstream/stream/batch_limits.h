/* batch_limits.h: changes the server's limits in a running stream, after a reload. */
#ifndef JETSTREAM_STREAM_BATCH_LIMITS_H
#define JETSTREAM_STREAM_BATCH_LIMITS_H

#include "jetstream/stream/stream.h"

/* [the stream's thread] Replaces the limits. Open batches continue under the new ones. */
void stream_limit_batches(struct stream *, struct stream_batch_limits);
/* [the stream's thread] Replaces the `max_payload` of the stream's options, also for its consumers. */
void stream_limit_payload(struct stream *, int64_t max_payload);

#endif
