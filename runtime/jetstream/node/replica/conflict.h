/* conflict.h: holds the refusal of a publish with a wrong expected sequence or message id until a quorum has
 * confirmed that this server still leads the stream.
 *
 * Such a refusal is a read: a leader that was replaced would refuse a correct publish, and name an old
 * sequence. Without the confirmation the publisher gets no reply, as for any publish that finds no quorum.
 * Nor does it get one while 64 MiB of the stream's refusals wait.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_CONFLICT_H
#define JETSTREAM_NODE_CONFLICT_H

#include "jetstream/stream/stream.h"

/* Implements stream_sink.conflict for a hosted stream. It copies the reply. */
void js_conflict_reply(void *hosted_stream, const struct stream_message *);

#endif
