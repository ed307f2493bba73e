/* clustered_reply.h: adds what the table knows to the results of tasks and goals, and replies.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_REPLY_H
#define JETSTREAM_NODE_CLUSTERED_REPLY_H

#include "jetstream/node/clustered/clustered.h"

/* Sends the reply with the result of a local or copied waiter, and frees the waiter. */
void js_clustered_complete(struct js_clustered *, struct js_waiter *);
/* Runs a task on this server's replica of its stream; see js_task_start. */
void js_clustered_start_task(struct js_clustered *, struct js_task *, const struct js_task_extras *);

#endif
