/* loops.h: stops messages that keep returning to a stream through a republish, a push consumer or a source.
 *
 * Their copies would fill the stream and displace other messages. Each republish adds a Nats-Stream header.
 * For push consumers and sources, each stream adds an entry to the Midge-Path header. The functions run on
 * the stream's thread and keep no pointers. A stream warns at most once a minute. */
#ifndef JETSTREAM_STREAM_LOOPS_H
#define JETSTREAM_STREAM_LOOPS_H

#include "jetstream/stream/stream.h"

/* Returns true and warns if the stream has republished this message too often to do so again. */
bool loop_ends_republish(struct stream *, const struct stream_message *, int64_t now);
/* Returns false and warns if the message has passed through this stream too often. Otherwise writes its
 * headers, with this stream added to Midge-Path, into the empty `hdr`. `hdr` stays empty if the result would
 * exceed max_msg_size. The caller checks `hdr` for an allocation failure. */
bool loop_add_stream_to_path_header(struct stream *, const struct stream_message *, struct codec_out *hdr,
                                    int64_t now);
/* Handles a push consumer's delivery like loop_add_stream_to_path_header. For any other publish it returns
 * true. If such a message has a Midge-Path header, its other headers are written into `hdr`. */
bool loop_check_publish_for_cycle(struct stream *, const struct stream_message *, struct codec_out *hdr,
                                  int64_t now);

#endif
