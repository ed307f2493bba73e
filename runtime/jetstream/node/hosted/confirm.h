/* confirm.h: delays the reply to an ack until the removal that the ack causes is durable.
 *
 * It serves the R1 consumers of interest and work queue streams, so that a message whose ack was confirmed
 * cannot return after a crash. If the write fails or memory is short, no reply is sent, and the client
 * repeats the ack.
 *
 * While such a stream is scaled or moved it can have a Raft log, and only its leader removes messages. The
 * reply then waits for an fsync of the consumer's state instead. That blocks the loop once for each
 * such consumer in a turn.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_CONFIRM_H
#define JETSTREAM_NODE_CONFIRM_H

#include "jetstream/node/hosted/hosted_stream.h"

/* Queues an empty reply to the subject `to`, which it copies, and wakes the stream. `consumer` names the
 * consumer whose ack it confirms. */
void js_confirm(struct hosted_stream *, slice consumer, slice to);
/* Makes the new replies wait for the writes so far. Call it after stream_turn, which removes the messages. */
void js_confirm_turn(struct hosted_stream *);
/* Drops the unsent replies. Call it after the stream's engine was freed. */
void js_confirm_close(struct hosted_stream *);

#endif
