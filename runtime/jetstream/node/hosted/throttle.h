/* throttle.h: bounds how many tasks that change streams or consumers a shard runs in one turn.
 *
 * Such a task creates, writes or deletes files, and hundreds may arrive together, for example when a stream
 * with many sources starts. The tasks above the bound wait in their streams' queues (slow_open.h), which
 * keeps their order. They continue after whatever has reached the loop's inbox meanwhile, so publishes and
 * the requests that only read other streams pass them.
 *
 * Owner thread: the shard's loop. Nothing here allocates or fails. */
#ifndef JETSTREAM_NODE_THROTTLE_H
#define JETSTREAM_NODE_THROTTLE_H

#include "jetstream/node/hosted/hosted_stream.h"

/* A turn runs this many tasks that have waited, and at most as many new ones. */
#define JS_THROTTLE_TASKS 16

/* A task calls this after hosted_stream_defer has let it pass. Returns true if the task has to return, and
 * will run again in a later turn. Only the tasks of an open stream are counted and held. */
bool hosted_stream_throttle(struct hosted_stream *, struct net_task *);
/* Forgets the streams that wait. The shard must have stopped, and resumes their tasks itself. */
void js_throttle_stop(struct js_shard *);

#endif
