/* loops.h: stops messages that keep returning to a stream through a republish, a push consumer or a source.
 *
 * Their copies would fill the stream, whose limits then remove or refuse other messages. A republish records
 * its path in the headers Nats-Stream. For the other two, each stream adds an entry to the header Midge-Path.
 * All functions run on the stream's thread, and keep nothing. A stream warns at most once a minute. */
#ifndef JETSTREAM_STREAM_LOOPS_H
#define JETSTREAM_STREAM_LOOPS_H

#include "jetstream/stream/stream.h"

/* Returns true and warns if the stream has republished this message too often to do so again. */
bool loop_ends_republish(struct stream *, const struct stream_message *, int64_t now);
/* Returns false and warns if the stream has stored this copy too often. Otherwise writes the message's
 * headers with the stream's entry in Midge-Path into the empty `hdr`, unless they would exceed max_msg_size.
 * The caller checks `hdr` for an allocation failure. */
bool loop_check_and_extend_path_header(struct stream *, const struct stream_message *, struct codec_out *hdr,
                                       int64_t now);
/* For a push consumer's delivery, this checks and extends Midge-Path like the function above. For any other
 * publish, it writes the headers without Midge-Path into `hdr`, if the message has that header. */
bool loop_check_publish_for_cycle(struct stream *, const struct stream_message *, struct codec_out *hdr,
                                  int64_t now);

#endif
