/* batch_limits.h: changes the server's limits and options in a running stream, after a reload. */
#ifndef JETSTREAM_STREAM_BATCH_LIMITS_H
#define JETSTREAM_STREAM_BATCH_LIMITS_H

#include "jetstream/stream/stream.h"

/* [the stream's thread] Replaces the limits. Open batches continue under the new ones. */
void stream_limit_batches(struct stream *, struct stream_batch_limits);
/* [the stream's thread] Replaces the `max_payload` of the stream's options, also for its consumers. */
void stream_limit_payload(struct stream *, int64_t max_payload);
/* [the stream's thread] Replaces the `ack_v2` of the stream's options, for its consumers' next deliveries. */
void stream_use_v2_ack_subjects(struct stream *, bool on);

#endif
