/* direct_stale.h: direct gets on a replica that cannot confirm that it is current.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_DIRECT_STALE_H
#define JETSTREAM_STREAM_DIRECT_STALE_H

#include "jetstream/stream/stream.h"

enum get_freshness {
    GET_CURRENT,
    GET_STALE, /* every reply, also a status or one that was asked for without headers, has Midge-Stale: true
                */
    GET_REFUSED, /* the only reply is the status 503 No Quorum */
};

/* As stream_direct_get. */
void stream_direct_get_as(struct stream *, const struct stream_message *, const slice *subject,
                          enum get_freshness, int64_t now);

#endif
