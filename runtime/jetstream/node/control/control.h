/* control.h: drives a hosted stream with its replica and its consumers, on the stream's loop.
 *
 *   stream_life.c    opening and closing          goal.c              the reconciler (goal.h)
 *   stream_engine.c  the engine and its effects   stream_goal.c       the steps of opening (goal.h)
 *   stream_turn.c    turns and messages           task.c              API tasks
 *   upkeep.c         periodic maintenance         task_queue.c        the order of tasks (task_queue.h)
 *   slow_open.c      opens stores in pool jobs    removal.c           removal of files (removal.h)
 *   preload.c        opens groups in pool jobs    set_aside_watch.c   what is set aside (removal.h)
 *   refill.c         restores a memory stream     replica_handover.c  a planned change of leader
 *   dormancy.c       streams of an account without JetStream (dormancy.h)
 *   review.c         yielding and balancing leadership
 *   stranded.c       consumers that leave a replica which gets no messages
 *
 * Owner thread: the stream's loop, unless a comment names another.
 *
 * Tests: test_cluster_scaling, test_removals, test_large_start */
#ifndef JETSTREAM_NODE_CONTROL_H
#define JETSTREAM_NODE_CONTROL_H

#include "jetstream/node/control/goal.h"
#include "jetstream/node/control/task_queue.h"
#include "jetstream/node/replica/group_member.h"

struct consumer_replica;
struct js_preload;

/* The part of a hosted stream's state that only this directory and the layers above it use. */
struct stream_control {
    struct hosted_stream *stream;

    /* [API loop] After a final goal `ending` stays set, and `latest` is a final goal or NULL. */
    /* The last posted goal that opens or ends the stream, or NULL once that goal has returned to the API
     * loop. */
    const struct js_goal *latest;
    bool ending;

    /* goal.c and task.c use these fields. A stream without an engine has no updates and no running tasks. */
    /* The newest goal that the stream has begun and not yet reached, or NULL. */
    const struct js_goal *wanted;
    struct js_goal *updating; /* The goals whose update is not durable yet. */
    struct js_waiter *running;
    struct js_task_list parked;

    /* These fields belong to the steps of opening. */
    struct js_preload *preloads;           /* The preloads of the deferred tasks. */
    struct js_store_opening *opened_store; /* the result of a job, until hosted_stream_open takes it */
    struct js_refill *refill;
    struct hosted_stream *predecessor; /* see hosted_stream_start_after; only while the stream is NEW */
    /* A failed removal may have left the predecessor's files in the directory. */
    bool has_remains;
    bool keeps_store; /* On close, the memory store moves to a struct dormant_stream. */

    /* These fields belong to the stream's turns. */
    uint64_t noted_last;     /* The last sequence at the previous turn, to detect an R1 stream's writes. */
    struct long_task upkeep; /* Is queued while the store has a maintenance backlog. */
    uint8_t prefetched;      /* The number of queued messages that the last prefetch covers. */
    bool receiver_full;      /* A direct get met backpressure, so the turn that repeats it is delayed. */

    /* These fields belong to the end of the stream's lifetime. */
    /* The task that frees the stream. At the start, it also serves to wait for the predecessor. */
    struct net_task last;
    unsigned pins;     /* see hosted_stream_pin */
    bool awaits_unpin; /* `last` has run, and has found the released stream pinned. */
    struct epoch_node dead;

    /* These fields are used by the shard's periodic tick (upkeep.c). */
    struct stream_control *next_watched, **watched_link;
    int64_t index_bytes; /* The size of the stream's subject index, as last added to the memory budget. */
};

/* ==== stream_life.c */

/* [API loop] Returns a NEW stream for the shard, or NULL on allocation failure. The caller ends it with
 * hosted_stream_release. */
struct hosted_stream *hosted_stream_new(struct js_shard *, struct js_account *, slice name);
/* Only stream_goal.c calls the next two functions. */
/* Creates the engine of a NEW or CLOSED stream and subscribes to its subjects. Returns false with the
 * failure; the caller must then close the stream. */
bool hosted_stream_prepare(struct hosted_stream *, const struct stream_config *, int64_t created,
                           struct js_failure *);
/* Creates the store of a PREPARED stream, or recovers it from its directory. The engine
 * scans the messages in later turns. Returns false with the failure; the caller must then close the stream.
 */
bool hosted_stream_open(struct hosted_stream *, const struct stream_config *, int64_t created,
                        struct js_failure *);
/* Closes the stream with its consumers and replica, and fails its running tasks. `destroy` also deletes the
 * files. Returns the store's result. Does nothing to a stream without an engine. */
enum store_rc hosted_stream_close(struct hosted_stream *, bool destroy);
/* Does the first half of hosted_stream_close when a shard stops: it submits the store's last writes without
 * waiting, so that all streams share their fsyncs. Call hosted_stream_close in the same turn. */
void hosted_stream_begin_stop(struct hosted_stream *);
/* Frees a NEW or CLOSED stream once no loop can see it. The API loop must have dropped its name before, and
 * may itself release a stream that it has never posted to the shard. */
void hosted_stream_release(struct hosted_stream *);
/* Keeps the stream's memory valid until hosted_stream_unpin, even if it is closed and released meanwhile. */
static inline void hosted_stream_pin(struct hosted_stream *h)
{
    h->control->pins++;
}
void hosted_stream_unpin(struct hosted_stream *);

/* Returns the options of the stream's file store, without `host`, `hooks` and `loop`. Writes the metadata
 * document to `meta`, which the caller frees. The options point into the arguments. */
struct file_store_options hosted_store_options(const struct hosted_stream *, const struct stream_config *,
                                               int64_t created, struct codec_out *meta);

/* ==== stream_engine.c */

/* Returns an engine without a store for the stream and its replica, or NULL on allocation failure. */
struct stream *hosted_engine_new(struct hosted_stream *, const struct stream_config *, int64_t created);

/* ==== stream_turn.c */

/* The callbacks of a stream's `turn` task and of its message queue, `box`. */
void hosted_stream_on_turn(struct net_task *, struct net_loop *);
bool hosted_stream_on_message(struct internal_sub *, const struct internal_msg *);
/* Runs the stream's turn now: commits writes, sends the replies that are due, and continues long work. */
void hosted_stream_run(struct hosted_stream *);
/* Lets the store of an open stream do one step of maintenance. */
void hosted_stream_maintain(struct hosted_stream *, int64_t now);
/* Serves a message that a handover has held. Returns false if it has to be offered again. */
bool hosted_stream_serve(struct hosted_stream *, const struct internal_msg *);
/* Gives the open atomic batches to the handover of the stream's replica, which must hold requests. */
void hosted_stream_yield_batches(struct hosted_stream *);

/* ==== review.c */

/* Hands over the leadership of the groups that the shard leads but cannot serve, or that leader balancing
 * moves. */
void group_members_review(struct js_shard *);

/* ==== stranded.c */

/* Offers the stream's consumers without acks to other servers, or takes them back. Call it in each review. */
void stranded_review(struct hosted_stream *);

/* ==== upkeep.c */

/* Starts the periodic maintenance. */
void js_shard_begin(struct js_shard *);
/* Closes and releases all streams, and keeps their files. A task that arrives later must test `stopped`
 * before it touches its stream. */
void js_shard_stop(struct js_shard *);
/* Maintains the stream's store in the next turns, in rotation with the others, until it has no backlog. */
void js_shard_queue_upkeep(struct js_shard *, struct hosted_stream *);
/* Makes the shard's next tick check an open stream's store. Call it when the store may have changed. */
void js_shard_schedule_stream_upkeep(struct hosted_stream *);
/* Removes a closed stream from the shard's tick, and its subject index from the memory budget. */
void js_shard_cancel_stream_upkeep(struct hosted_stream *);

/* ==== task.c: runs the tasks of the JetStream API (api/api.h). The tasks of one stream start in order, and
 * each returns as JS_EVENT_RESULT. */

/* [any] Returns whether the task creates or updates something. */
bool js_task_configures(const struct js_task *);
/* Completes a creation or an update with the current info of the open stream, or of its
 * consumer. */
void js_task_describe(struct js_waiter *, struct hosted_stream *);
/* [API loop or stream's loop] Runs the waiter's task after the stream's earlier ones. For a creation or an
 * update that is js_task_describe. */
void js_task_post(struct js_waiter *, struct hosted_stream *);
/* Runs the waiter's task when the replica leads, and the stream's leader knows the consumer. */
void js_task_await_consumer(struct js_waiter *, struct consumer_replica *);
/* Fails the running tasks of a stream that has closed with "stream not found". After the
 * shard has stopped, it frees them without a reply. */
void js_task_abandon(struct hosted_stream *);
/* Examines a deferred task for preload.c. Returns true if it is a task of this file that
 * cannot disturb the preloads of later tasks. */
bool js_task_look_ahead(struct net_task *);

/* ==== replica_handover.c: connects both kinds of replica with their handovers (handover/handover.h). */

extern const struct handover_ops stream_handover_ops, consumer_handover_ops;
/* Returns true if the task's request must not be served here and now, because the leader is changing or has
 * changed. The request is then held, or left to the new leader. */
bool group_member_passes_on(struct hosted_stream *, const struct js_task *);
/* Returns true if this member has just stepped down, and has asked its successor to reply to the waiter's
 * client. The caller keeps the waiter, which has a clone of its task. The successor may have applied that
 * change as a follower. */
bool group_member_passes_client(struct group_member *, const struct js_waiter *);
/* Holds an API request until the group has a leader, unless another server takes care of it. */
void group_member_await_leader(struct group_member *, const struct internal_msg *);
/* Begins the handover of every stream and consumer that the shard leads. */
void group_members_hand_over(struct js_shard *);

/* ==== slow_open.c: opens a stream's file store in a job, and pauses the stream's tasks meanwhile.
 *
 * Creating a store takes several fsyncs, and recovering one after a crash may read many blocks. A job does
 * either, so that the shard keeps serving its other streams. Both use open_job.c. Recoveries run in
 * order: about as many at once as there are shards, and at least one for each shard.
 *
 * Owner thread: the stream's loop. */

/* Returns whether a PREPARED stream needs a recovery job, and has files of 16 MiB or more. */
bool hosted_stream_is_large_recovery(const struct hosted_stream *);
/* Starts a job for a PREPARED stream and pauses its tasks. Returns false if no job is needed or memory is
 * short; the caller then calls hosted_stream_open itself. After true, `fn` is called once, perhaps before
 * this returns, and calls hosted_stream_open; the tasks resume afterwards. If the shard has stopped by then,
 * `fn` must not touch the stream. */
bool hosted_stream_slow_open(struct hosted_stream *, const struct stream_config *, int64_t created,
                             void (*fn)(void *ctx), void *ctx);
/* Gives the job's store, with the hooks installed, to the caller, or returns the job's error. Returns
 * STORE_OK with *store NULL if no job has run. */
enum store_rc hosted_stream_take_store(struct hosted_stream *, const struct store_hooks *,
                                       struct store **store);

/* ==== preload.c: the files of a Raft group, opened by a job before the task that needs them runs.
 *
 * The tasks of a stream run in order. A task that creates something starts a preload, and waits for it at the
 * head of the stream's queue. Meanwhile the shard looks ahead in that queue, and starts the preloads of the
 * following consumers, too. When a task reaches the head it calls js_preload_offer, and then proceeds as it
 * would without a preload: js_group_open takes what was opened for it, or its error.
 *
 * Invariant: no other code touches a directory while a preload has it. So no preload starts for a name that
 * is in use, and the look-ahead stops at the first task that may change the stream.
 *
 * Owner: the stream's loop. NULL is a preload that has nothing and is finished. */

/* Starts to open a consumer's group. Borrows `name` until js_preload_end. Returns NULL if `group` is NULL,
 * the name is in use, or memory is short: the shard then opens the files itself. */
struct js_preload *js_preload_consumer(struct hosted_stream *, slice name,
                                       const struct replica_config *group);
/* Starts to open the Raft group of a stream, like js_preload_consumer. */
struct js_preload *js_preload_group(struct hosted_stream *, const struct replica_config *group);

/* Returns false if the preload is finished. Otherwise it returns true: `task`, which is the stream's current
 * one, runs again when the preload finishes, and the stream's later tasks wait. */
bool js_preload_await(struct js_preload *, struct net_task *task);
/* Makes the finished preload available to the next opening of its group. */
void js_preload_offer(struct js_preload *);
/* Closes the files that no opening has taken, frees the preload, and sets *preload to NULL. A job that still
 * runs is abandoned. */
void js_preload_end(struct js_preload **preload);

/* For hosted_stream_defer: starts the preloads of the tasks that wait. */
void js_preload_look_ahead(struct hosted_stream *);

/* ==== refill.c: loads a restored stream with memory storage from the files of its backup.
 *
 * A restore always unpacks to disk, into the directory that the stream's `restored` names. The messages are
 * copied in bounded steps during the turns of the stream, which is PREPARED, and keep their sequences.
 *
 * Owner thread: the stream's loop. */

/* Starts the copy, and pauses the stream's tasks. `fn` is called once: when the copy has finished or failed,
 * or when the shard stops. Returns false with the failure if nothing was
 * started. */
bool js_refill_begin(struct hosted_stream *, const struct stream_config *, void (*fn)(void *ctx), void *ctx,
                     struct js_failure *);
/* Copies the next messages, if a copy is running, and wakes the stream if more remain. */
void js_refill_step(struct hosted_stream *);
/* Gives the filled store, with the hooks installed, to the caller. Returns NULL with the error in *rc if the
 * copy has failed, or with STORE_OK if the stream had none. */
struct store *js_refill_take(struct hosted_stream *, const struct store_hooks *, enum store_rc *rc);
/* Cancels and frees the copy, if the stream has one. */
void js_refill_end(struct hosted_stream *);

#endif
