/* events.h: passes events that no request has caused from a stream's loop to the API loop, which owns the
 * list of consumers and sends the advisories. An event is logged and dropped on allocation failure.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_EVENTS_H
#define JETSTREAM_NODE_EVENTS_H

#include <midge/slice.h>

struct hosted_consumer;
struct hosted_stream;

/* Has the API loop send the advisory for an abandoned batch. Copies `batch`; `reason` must be static. */
void js_event_batch_abandoned(struct hosted_stream *, slice batch, const char *reason);
/* Starts the deletion of a consumer that has passed its inactive_threshold. The consumer is closed in a later
 * turn. In a cluster the meta leader decides, unless it is a direct consumer. */
void js_event_consumer_inactive(struct hosted_consumer *);

#endif
