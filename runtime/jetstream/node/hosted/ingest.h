/* ingest.h: the ingress of a stream, which queues published messages for the stream's loop.
 *
 * The ingress runs on the publisher's loop and applies backpressure. When the queue holds half of
 * max_buffered_msgs or max_buffered_size, it stalls the publisher. When the queue is full, it refuses the
 * message with status 429 and logs a warning. */
#ifndef JETSTREAM_NODE_INGEST_H
#define JETSTREAM_NODE_INGEST_H

#include "jetstream/node/hosted/hosted_stream.h"

/* [API loop] Initializes the ingress of a new stream. Returns false on allocation failure. */
bool js_ingest_init(struct hosted_stream *);
/* [stream's loop] Subscribes the ingress to a subject. Returns the subscription, which the caller ends with
 * internal_sub_unsubscribe on the stream's `box`, or NULL on allocation failure. */
struct sub *js_ingest_subscribe(struct hosted_stream *, slice subject);
/* [stream's loop] Subtracts a message from the queue's size. Call it once for each publish that is consumed.
 */
void js_ingest_dequeued(struct hosted_stream *, const struct internal_msg *);

#endif
