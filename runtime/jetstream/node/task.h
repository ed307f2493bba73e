/* task.h: runs the tasks of the JetStream API (api/api.h) on the loops of their streams.
 *
 * A task is a checked request, or an R1 assignment of the meta group. The API loop posts it to the stream's
 * loop, where the tasks of one stream start in order. The result returns to the API loop, which completes the
 * task exactly once, unless the server stops first. One that creates, updates or deletes becomes a goal
 * (hosted/goal.h). A task must stay valid until then. If its stream does
 * not exist or memory is short, the task is completed with an error before the call returns. */
#ifndef JETSTREAM_NODE_TASK_H
#define JETSTREAM_NODE_TASK_H

#include <stdbool.h>

struct found_consumer;
struct hosted_stream;
struct js_node;
struct js_restore;
struct js_saved_consumer;
struct js_task;
struct net_task;

/* [API loop] Runs a task. `node` is a struct js_node. JS_STREAM_CREATE also chooses the stream's shard. */
void js_task_run(void *node, struct js_task *);
/* [API loop] Runs a JS_STREAM_CREATE on the files that a restore has unpacked. The result goes to
 * js_restore_opened. Takes ownership of the list of consumers. */
void js_task_create_restored(struct js_node *, struct js_task *, struct js_restore *,
                             struct found_consumer *);
/* [API loop] Runs a JS_STREAM_SNAPSHOT. Takes ownership of the list, which holds the consumers that other
 * servers may lead. */
void js_task_snapshot(struct js_node *, struct js_task *, struct js_saved_consumer *);

/* [stream's loop] Fails the running tasks of a stream that has closed with "stream not found". After the
 * shard has stopped, it frees them without a reply. */
void js_task_abandon(struct hosted_stream *);
/* [stream's loop] Examines a deferred task for preload.h. Returns true if it is a task of this file that
 * cannot disturb the preloads of later tasks. */
bool js_task_look_ahead(struct net_task *);

#endif
