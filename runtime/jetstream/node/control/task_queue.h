/* task_queue.h: the order of the tasks that create, change or delete a stream and its consumers.
 *
 * The tasks of one stream start in the order in which the API loop posted them. A task that cannot continue
 * pauses the stream's queue, and the end of its wait resumes the queue. No task polls.
 *
 *     the task waits for                            it calls                       the queue is resumed by
 *     a job that opens files                        hosted_stream_pause or _hold   the end of the job
 *     the shard's next turn                         hosted_stream_throttle         that turn
 *     the shard's closed Raft groups to go          hosted_stream_await_groups     js_shard_group_closed
 *
 * hosted_stream_park is the one wait that lets later tasks pass.
 *
 * Only js_call_stream allocates or fails. */
#ifndef JETSTREAM_NODE_TASK_QUEUE_H
#define JETSTREAM_NODE_TASK_QUEUE_H

#include "jetstream/node/hosted/hosted_stream.h"

/* A turn runs this many tasks that have waited, and at most as many new ones. */
#define JS_THROTTLE_TASKS 16

/* Every task calls this first. If the queue is paused, it appends the task, which runs again later, and
 * returns true. Otherwise it returns false, and the task continues. */
bool hosted_stream_defer(struct hosted_stream *, struct net_task *);
/* Pauses the queue. The current task continues by other means, and then resumes the queue. */
void hosted_stream_pause(struct hosted_stream *);
/* Pauses the queue, and puts the current task back at its head. */
void hosted_stream_hold(struct hosted_stream *, struct net_task *);
/* Runs the queued tasks in order, until none is left or one of them pauses the queue again. */
void hosted_stream_resume(struct hosted_stream *);
/* [API loop] Pauses the queue of a stream that has no task yet, until the tasks that were posted to its
 * predecessor on the same shard are done. The two use the same directory. */
void hosted_stream_start_after(struct hosted_stream *, struct hosted_stream *predecessor);

/* Bounds the tasks that write files in one turn, because hundreds may arrive together. Returns true if it has
 * held the task until a later turn, so that publishes and the tasks of other streams run in between. Only the
 * tasks of an open stream are counted and held. */
bool hosted_stream_throttle(struct hosted_stream *, struct net_task *);

/* Returns true if it has held the task, because a closed Raft group of the shard still has its files open. */
bool hosted_stream_await_groups(struct hosted_stream *, struct net_task *);

/* Runs the task again after the stream's next turn, or when the stream closes. Later tasks pass it, because
 * its wait may last as long as a disk is full, and one of them may be the delete that frees the disk. */
void hosted_stream_park(struct hosted_stream *, struct net_task *);
/* Posts the parked tasks again, in their order. */
void hosted_stream_unpark(struct hosted_stream *);

/* Resumes the streams that wait for the shard, whose tasks then end. The shard must have stopped. */
void js_task_queues_stop(struct js_shard *);

/* [API loop] Works like js_call_api. Calls `fn` on the stream's loop, unless its shard has stopped by then
 * and has freed the stream. */
void js_call_stream(struct js_shard *, struct hosted_stream *,
                    void (*fn)(struct hosted_stream *, const struct js_args *), struct js_args);

#endif
