/* direct_stale.h: direct gets on a replica that cannot confirm that it is current.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_DIRECT_STALE_H
#define JETSTREAM_STREAM_DIRECT_STALE_H

#include "jetstream/stream/stream.h"

enum get_freshness {
    GET_CURRENT,
    GET_STALE,   /* every reply has the header Midge-Stale: true, even a status or one under no_hdr */
    GET_REFUSED, /* the only reply is the status 503 No Quorum */
};

/* Serves a request like stream_direct_get, and marks or refuses the reply according to the freshness. */
void stream_direct_get_as(struct stream *, const struct stream_message *, const slice *subject,
                          enum get_freshness, int64_t now);
/* Works like stream_direct_get_as, as if the stream had no message below sequence `first`. */
void stream_direct_get_from_seq(struct stream *, const struct stream_message *, const slice *subject,
                                enum get_freshness, uint64_t first, int64_t now);

#endif
