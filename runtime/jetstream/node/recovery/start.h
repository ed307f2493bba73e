/* start.h: decides when a starting server may accept clients, and logs the progress of recovery.
 *
 * The `ready` callback of js_node_start is called when all stored streams are open, or after 250 ms. A
 * message that is published earlier than its stream opens waits in the stream's queue.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_START_H
#define JETSTREAM_NODE_START_H

struct js_node;

/* Arms the timeout, and a timer that logs the progress once a second. */
void js_start_begin(struct js_node *);
/* Calls `ready`, unless it was called before or an account or stream is still loading. Call this function
 * whenever one of them has finished. */
void js_start_check_ready(struct js_node *);
/* Disarms the timers when the API loop stops. */
void js_start_end(struct js_node *);

#endif
