/* stream_goal.h: the one place that opens a stream. A goal (goal.h) and the start of a standalone server use
 * these steps to take a NEW or CLOSED stream there:
 *
 *     step        does                                               may wait for
 *     SUBSCRIBE   makes the engine, the replica and subscriptions    nothing
 *     GROUP       loads the files of the Raft group                  a job; preload.h
 *     STORE       creates, recovers or refills the store             a job; slow_open.h and refill.h
 *     OPEN        joins the group and opens the stored consumers     nothing
 *
 * The stream's tasks are paused during a wait (task_queue.h), and its messages wait in its queues.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_STREAM_GOAL_H
#define JETSTREAM_NODE_STREAM_GOAL_H

#include "jetstream/node/hosted/hosted_stream.h"

struct found_consumer;
struct replica_config;

enum stream_goal_result {
    STREAM_GOAL_REACHED, /* The stream is open. */
    STREAM_GOAL_FAILED,  /* The stream is closed, and its files stay. `failure` has the reason. */
    STREAM_GOAL_STOPPED, /* The shard has stopped, so the stream must not be touched. */
};

enum stream_goal_step { STREAM_GOAL_SUBSCRIBE, STREAM_GOAL_GROUP, STREAM_GOAL_STORE, STREAM_GOAL_OPEN };

/* The caller zeroes a goal and fills in the fields up to `done`. The goal and all that it points to must stay
 * valid until `done` is called. */
struct stream_goal {
    struct hosted_stream *stream;
    struct js_shard *shard;
    const struct stream_config *config;
    int64_t created;
    /* NULL for an R1 stream. Its waiter is set to NULL when the replica has taken ownership of that. */
    struct replica_config *replica;
    struct found_consumer *consumers; /* R1 consumers whose files are in the stream's directory; or NULL */
    const char *restored;             /* the directory of the backup that it comes from; or NULL */
    void (*done)(struct stream_goal *, enum stream_goal_result);

    struct js_failure failure;
    enum stream_goal_step step; /* the next one */
    struct js_preload *group;
    struct net_task resume;
};

/* Takes the step SUBSCRIBE ahead of the others. The shard must not have stopped. If the step fails, the
 * stream is closed, and stream_goal_reach repeats the step. */
void stream_goal_subscribe(struct stream_goal *);
/* Takes all remaining steps, and calls `done` once. Returns true if a step has paused the stream's tasks,
 * which then resume after `done`. In either case `done` may have been called already. */
bool stream_goal_reach(struct stream_goal *);

#endif
