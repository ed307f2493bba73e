/* loops.h: notices messages that return to a stream through a republish, a push consumer or a source.
 *
 * Their copies would fill the stream, whose limits then remove or refuse other messages. A republish records
 * its path in headers, so its loop is ended. The other two leave too little evidence to drop a message, and
 * only cause a warning. All functions run on the stream's thread, keep nothing and cannot fail. A stream
 * warns at most once a minute. */
#ifndef JETSTREAM_STREAM_LOOPS_H
#define JETSTREAM_STREAM_LOOPS_H

#include "jetstream/stream/stream.h"

/* Returns true and warns if the stream has republished this message too often to do so again. */
bool loop_ends_republish(struct stream *, const struct stream_message *, int64_t now);
/* Warns if a push consumer delivers to a full stream. A delivery does not show its earlier path. */
void loop_check_delivery(struct stream *, const struct stream_message *, int64_t now);
/* Warns if a source delivers a message that its origin has copied from this stream. */
void loop_check_source(struct stream *, slice hdr, int64_t now);

#endif
