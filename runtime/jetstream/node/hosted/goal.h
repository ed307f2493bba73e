/* goal.h: the one way to create, update, close or remove a stream or a consumer.
 *
 * The API loop posts a *goal*, which says what is wanted. On the stream's loop one function compares it with
 * what is there and takes the next step; docs/internals/jetstream.md has the table. It makes no difference
 * whether a request, an assignment, a restore, a reopening or a reload has set the goal.
 *
 * The goals and tasks of one stream start in the order in which they were posted (task_queue.c). A goal that
 * has to wait for its stream to leave a Raft group lets later ones pass, and a later goal for the stream
 * replaces it. */
#ifndef JETSTREAM_NODE_GOAL_H
#define JETSTREAM_NODE_GOAL_H

#include "jetstream/node/hosted/hosted_stream.h"

struct replica_config;

/* ==== stream_goal.c: the one place that opens a stream. A goal and the start of a server use
 * these steps to open a NEW or CLOSED stream:
 *
 *     step        does                                               may wait for
 *     SUBSCRIBE   makes the engine, the replica and subscriptions    nothing
 *     GROUP       loads the files of the Raft group                  a job; preload.c
 *     STORE       creates, recovers or refills the store             a job; slow_open.c and refill.c
 *     OPEN        joins the group and opens the stored consumers     nothing
 *
 * The stream's tasks are paused during a wait (task_queue.c), and its messages wait in its queues.
 *
 * Owner thread: the stream's loop. */

enum stream_goal_step { STREAM_GOAL_SUBSCRIBE, STREAM_GOAL_GROUP, STREAM_GOAL_STORE, STREAM_GOAL_OPEN };
struct js_goal;

/* Takes the step SUBSCRIBE ahead of the others. The shard must not have stopped. If the step fails, the
 * stream is closed, and stream_goal_reach repeats the step. */
void stream_goal_subscribe(struct js_goal *);
/* Takes all remaining steps, and calls `opened` once. Returns true if a step has paused the stream's tasks,
 * which then resume after `opened`. In either case `opened` may have been called already. */
bool stream_goal_reach(struct js_goal *);

/* ==== goal.c */

enum js_want {
    JS_WANT_RUNNING, /* It runs with this configuration, and is opened or created if necessary. */
    JS_WANT_UPDATED, /* The same, but only if it is open already. */
    JS_WANT_CLOSED,  /* The stream is closed, and its files stay. */
    JS_WANT_REMOVED, /* It is closed, and js_remove has dealt with its files. */
};

/* The last four come with a failure. */
enum js_goal_result {
    JS_GOAL_OPENED,
    JS_GOAL_UPDATED,
    JS_GOAL_ENDED,       /* It is closed or removed. */
    JS_GOAL_NOT_OPENED,  /* Its files stay, if it had any. */
    JS_GOAL_FAILED,      /* An update or a removal has failed. */
    JS_GOAL_ABSENT,      /* The stream or consumer to be changed is not open. */
    JS_GOAL_INTERRUPTED, /* The shard has stopped, so the stream must not be touched. */
};

/* The caller zeroes a goal and fills in the fields up to `reached`. The goal and all that it points to must
 * stay valid until js_goal_finish. */
struct js_goal {
    enum js_want want;
    slice name;     /* of the stream */
    slice consumer; /* empty: the goal is for the stream */
    const struct stream_config *config;
    const struct consumer_config *consumer_config;
    int64_t created;
    slice group; /* the group's name in a cluster's assignment of an R1 asset */
    /* NULL for an R1 asset. Its waiter is set to NULL when a replica has taken ownership of that. */
    struct replica_config *replica;
    slice state;                      /* a restored consumer's initial state, or empty */
    bool founds;                      /* the group's log begins with what this server has */
    bool reopens;                     /* the Raft groups that were closed before must release their files */
    bool advises;                     /* consumers that are created, or go with the stream, send advisories */
    bool counted;                     /* it counts in hosted_stream.orders_posted */
    bool last;                        /* the stream's name is free as soon as the goal is posted */
    enum js_removal_reason why;       /* of JS_WANT_REMOVED */
    struct found_consumer *consumers; /* R1 consumers whose files are in the stream's directory; or NULL */
    const char *restored;             /* the directory of the backup that the stream comes from; or NULL */
    /* [stream's loop] Is called once. The caller then returns to the API loop and calls js_goal_finish. */
    void (*reached)(struct js_goal *, enum js_goal_result);

    struct js_account *account; /* js_goal_post sets these three */
    struct hosted_stream *stream;
    struct js_shard *shard;
    enum js_goal_result result;
    struct js_failure failure;
    enum store_rc rc; /* of closing a stream, or of the disk */
    bool led;         /* This server led what it has removed, or nobody did, so it replies to the client. */

    struct net_task post; /* private, like the rest */
    /* Ends the steps with OPENED, NOT_OPENED or INTERRUPTED. A start, which takes them itself, sets it. */
    void (*opened)(struct js_goal *, enum js_goal_result);
    enum stream_goal_step step; /* the next one */
    struct net_task resume;     /* continues them after the preload */
    struct js_preload *preload;
    struct js_open_job removal; /* waits until that is durable */
    char *removed_dir;
    uint64_t serial; /* among the goals for the stream itself; 0: it has not started */
    struct js_goal *next_updating;
};

/* [API loop] Posts the goal to its stream. JS_WANT_RUNNING for a stream that is not hosted also chooses its
 * shard. Returns false, and keeps nothing, if there is no such stream or memory is short. */
bool js_goal_post(struct js_goal *, struct js_account *);
/* [API loop] Ends a goal that was reached. It releases a stream that was removed, or an R1 stream that could
 * not be opened, unless a later goal is to open it again. A consumer's goal does not need this call. */
void js_goal_finish(struct js_goal *);

/* [stream's loop] Ends the updates in progress of a stream that has closed. */
void js_goals_abandon(struct hosted_stream *);
/* [stream's loop] Examines a deferred task for preload.c. Returns true if it is a goal that opens a consumer
 * and has a preload, which this call starts if necessary. */
bool js_goal_look_ahead(struct net_task *);

#endif
