/* confirm.h: delays a reply about an R1 consumer until what it confirms is durable.
 *
 * A reply waits for the consumer's state (consumer_store_when_durable). On an interest or work queue stream
 * it also waits for the removal that an ack causes. Both writes share one group commit. If a write fails or
 * memory is short, no reply is sent, and the client repeats its request.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_CONFIRM_H
#define JETSTREAM_NODE_CONFIRM_H

#include "jetstream/node/hosted/hosted_stream.h"

/* Queues a reply with that payload to the subject `to`, and wakes the stream. Copies its arguments. */
void js_confirm(struct hosted_stream *, slice consumer, slice to, slice payload);
/* Calls `fn` once, in a turn of the stream, when the consumer's changes so far are durable or that has
 * failed. The result is STORE_CLOSED if the consumer or its stream closes first. On allocation failure the
 * call comes at once. */
void js_when_saved(struct hosted_stream *, slice consumer, void (*fn)(void *ctx, enum store_rc), void *ctx);
/* Makes the new replies wait for the writes so far, and sends those that are due. Call it after stream_turn,
 * which removes the messages. */
void js_confirm_turn(struct hosted_stream *);
/* Drops the unsent replies. Call it after the stream's consumers and its engine were freed. */
void js_confirm_close(struct hosted_stream *);

#endif
