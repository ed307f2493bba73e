/* goal.h: the one way to create, update, close or remove a stream or a consumer.
 *
 * A *goal* is the wanted state of a stream or consumer, with the client that waits for it. A request, an
 * assignment, a restore, a reopening and a reload only post goals. On the stream's loop one function compares
 * the goal with what is there and takes the next step; docs/internals/jetstream.md has the table.
 *
 *   1. The goals and tasks of one stream start in the order in which they were posted (task_queue.c).
 *   2. A stream holds its newest goal until it has reached it. While it cannot change its Raft group, other
 *      tasks pass that goal, and a newer goal replaces it.
 *   3. A stream or consumer that runs as wanted takes the client, and replies when it leads. Any other result
 *      returns to the API loop with the client.
 *   4. CLOSED and REMOVED are final. The next stream of that name is another hosted stream, which starts
 *      after this one has ended. */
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

/* ==== goal.c; requests/goal_post.c posts the goals */

enum js_want {
    JS_WANT_RUNNING,   /* It runs with this configuration, and is opened or created if necessary. */
    JS_WANT_UPDATED,   /* Like JS_WANT_RUNNING, but only if the asset is open already. */
    JS_WANT_SUSPENDED, /* The stream is closed until its next goal, and its files stay. */
    JS_WANT_EMPTIED,   /* Like JS_WANT_SUSPENDED, but js_remove has deleted the files or set them aside. */
    JS_WANT_CLOSED,    /* The stream is closed for good, and its files stay. */
    JS_WANT_REMOVED,   /* It is closed for good, and js_remove has dealt with its files. */
};

/* The last four results also set the goal's `failure`. */
enum js_goal_result {
    JS_GOAL_OPENED,
    JS_GOAL_UPDATED,
    JS_GOAL_ENDED,       /* It is closed or removed. */
    JS_GOAL_NOT_OPENED,  /* Its files stay, if it had any. */
    JS_GOAL_FAILED,      /* An update or a removal has failed. */
    JS_GOAL_ABSENT,      /* The stream or consumer to be changed is not open. */
    JS_GOAL_INTERRUPTED, /* The shard has stopped, so the stream must not be touched. */
};

/* The caller fills in the fields up to `own`. All that they point to must stay valid until the goal is
 * reached. */
struct js_goal {
    enum js_want want;
    slice name;     /* The stream's name. */
    slice consumer; /* The consumer's name, or empty if the goal is for the stream. */
    const struct stream_config *config;
    const struct consumer_config *consumer_config;
    int64_t created;
    slice group;                          /* the group's name in a cluster's assignment of an R1 asset */
    const struct replica_config *replica; /* NULL for an R1 asset */
    slice state;                          /* a restored consumer's initial state, or empty */
    /* The Raft group's log begins with the data that this server has. */
    bool founds;
    bool reopens; /* the Raft groups that were closed before must release their files */
    /* Advisories are sent for consumers that are created, or deleted with the stream. */
    bool advises;
    bool assigned; /* The goal comes from the meta group's table. */
    bool shared;   /* other servers have the same goal, and one of them may reply */
    /* The goal creates a new asset, whose assignment the meta leader removes if that fails. */
    bool revocable;
    bool goes_dormant; /* With JS_WANT_CLOSED: move the stream's in-memory state to `dormant`. */
    /* The stream's directory may have more consumers than `consumers` lists. */
    bool lacks_consumers;
    enum js_removal_reason why;       /* The reason for JS_WANT_EMPTIED and JS_WANT_REMOVED. */
    struct found_consumer *consumers; /* R1 consumers whose files are in the stream's directory; or NULL */
    const char *restored;             /* the directory of the backup that the stream comes from; or NULL */
    struct js_waiter *client;         /* The client that waits for the result, or NULL. The goal owns it. */
    /* [API loop] If not NULL, this function is called with the result. Afterwards `client`, if it is still
     * set, gets its reply. */
    void (*finished)(struct js_goal *);
    void *ctx;
    struct { /* Storage that is freed with the goal. */
        struct stream_config config;
        struct consumer_config consumer_config;
        struct arena *arena;
    } own;

    struct js_account *account; /* js_goal_post sets this field and the next three. */
    uint64_t mark;              /* the serial of the mark that follows an assigned goal (clustered_marks.c) */
    struct hosted_stream *stream;
    struct js_shard *shard;
    enum js_goal_result result;
    struct js_failure failure;
    struct dormant_stream *dormant; /* The goal owns this record, unless the `finished` callback takes it. */
    enum store_rc rc;               /* The result of closing the stream, or a disk error. */
    /* This server replies, because it led the asset that it updated or removed, or because the removed asset
     * had no leader. */
    bool led;

    struct js_event ended;

    struct net_task post; /* This field and all that follow are private. */
    /* Is called with OPENED, NOT_OPENED or INTERRUPTED when the steps of opening end. The server's start,
     * which runs the steps without posting a goal, sets it itself. */
    void (*opened)(struct js_goal *, enum js_goal_result);
    enum stream_goal_step step; /* The next step of opening. */
    struct net_task resume;     /* Continues the steps after the preload. */
    struct js_preload *preload;
    struct js_open_job removal; /* The job that waits until the removal of `removed_dir` is durable. */
    char *removed_dir;
    bool holds_backlog;
    bool creates_directory;    /* The goal creates the stream's directory, and removes it on failure. */
    unsigned removal_failures; /* The value of storage_removal_failures when the goal began. */
    struct js_goal *next_updating;
};

/* The task in which a goal reaches its stream's loop. It returns as JS_EVENT_GOAL_ENDED. */
void js_goal_reconcile(struct net_task *, struct net_loop *);

/* [stream's loop] Replies to the clients of an open stream, if it leads with its current configuration and
 * its sources have settled. Call it at the end of each turn. */
void js_goals_reply(struct hosted_stream *);
/* [stream's loop] Attaches a client to the stream or consumer that now runs as the client requested, and that
 * will reply to it. Takes ownership of the waiter. */
void js_goals_add_client(struct hosted_stream *, struct js_waiter *);
/* [stream's loop] Ends the updates in progress of a stream that has closed, and fails its clients. */
void js_goals_abandon(struct hosted_stream *);
/* [stream's loop] Examines a deferred task for preload.c. Returns true if it is a goal that opens a consumer
 * and has a preload, which this call starts if necessary. */
bool js_goal_look_ahead(struct net_task *);

#endif
