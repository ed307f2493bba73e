/* start.h: decides when a starting server may accept clients, and logs the progress of recovery.
 *
 * The `ready` callback of js_node_start is called when all stored streams and consumers are open. If a large
 * store has to be recovered (slow_open.h), it is called as soon as all of them have subscribed. A publish,
 * pull or ack then waits in the queue of its stream or consumer until that is open.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_START_H
#define JETSTREAM_NODE_START_H

struct js_node;

/* Arms a timer that logs the progress once a second. */
void js_start_begin(struct js_node *);
/* Calls `ready` if its condition holds, unless it was called before. Call this function whenever an account
 * has been read, or a stream has subscribed or opened. */
void js_start_check_ready(struct js_node *);
/* Calls `ready` with the failure of a step of the start. */
void js_start_fail(struct js_node *, const char *why);
/* Disarms the timer when the API loop stops. */
void js_start_end(struct js_node *);

#endif
