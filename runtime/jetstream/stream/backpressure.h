/* backpressure.h: what a host needs to keep a replicated stream within the memory and the disks of its group.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_BACKPRESSURE_H
#define JETSTREAM_STREAM_BACKPRESSURE_H

#include "jetstream/stream/stream.h"

/* Returns the bytes of the messages that the leader has proposed and not applied yet. */
uint64_t stream_bytes_in_flight(const struct stream *);
/* While this is on, the stream refuses messages as it does on a full disk of its own. */
void stream_set_replicas_full(struct stream *, bool on);

#endif
