/* hosted_consumer.h: a consumer that delivers messages from this server. It connects the consumer engine
 * (consumer/consumer.h) to its subscriptions and timers.
 *
 * An R1 consumer owns its store (consumer_instance.c). A replicated consumer has a hosted consumer only on
 * its leader, and its consumer replica owns the store. The stream owns all of its hosted consumers.
 *
 *     STARTING --> [AWAITING_STREAM -->] RUNNING --> [RETIRED -->] CLOSED
 *
 * It can close in any state. Functions that create one need an open stream and copy the name and the
 * configuration. On failure they delete the consumer's store, set the js_failure and return NULL.
 *
 *   hosted_consumer.c    a consumer that delivers    consumer_replica.c    its replica (consumer_replica.h)
 *   consumer_instance.c  its store                   stored_consumers.c    those on disk or in a backup
 *   early_pulls.c        pulls ahead of interest     kept_states.c         states of a reopened replica
 *   inventory.c          the list of durable consumers (inventory.h)
 *   confirm.c            replies after an fsync      hosted_dead_letter.c  dead letters and redrives
 *   verdict.c            its problems, for its info  beside_leader.c       follows the stream's leader
 *
 * Owner thread: the stream's loop.
 *
 * Tests: test_consumer_lifecycle, test_cluster_consumers, test_early_pulls, test_consumer_power_cut */
#ifndef JETSTREAM_NODE_HOSTED_CONSUMER_H
#define JETSTREAM_NODE_HOSTED_CONSUMER_H

#include "base/disk.h"
#include "jetstream/consumer/consumer.h"
#include "jetstream/node/hosted/hosted_stream.h"

struct hosted_consumer;

/* ==== consumer_instance.c: what every server that has a consumer keeps of it, whichever server delivers its
 * messages: the store with the consumer's state, and its registration with the stream, on which interest and
 * work queue retention depend.
 *
 * An instance is part of a hosted consumer (R1) or of a consumer replica, and moves between them when the
 * consumer is scaled. Zero it and set `logged`; then open, join, leave and close it. Functions with a struct
 * js_failure return false after filling it in. The caller must still leave and close the instance then. */

struct consumer_instance {
    struct consumer_store *state;
    struct stream_consumer *member; /* its registration; NULL unless it has joined */
    struct consumer_config *lent;   /* The clone of the configuration that the stream reads. */
    bool logged;                    /* a Raft log holds the state, too */
};

/* Creates the store, or recovers it from its directory. */
bool consumer_instance_open(struct consumer_instance *, struct hosted_stream *, slice name,
                            const struct consumer_config *, int64_t created, struct js_failure *);
/* Stores the state from a backup, given as JSON (consumer_state_json.h). Does nothing if `state` is empty or
 * the store already has a state. */
bool consumer_instance_set_initial_state(struct consumer_instance *, const struct hosted_stream *,
                                         slice state, struct js_failure *);
/* Registers with the stream, which calls the operations with `ctx` until the instance leaves. */
bool consumer_instance_join(struct consumer_instance *, struct hosted_stream *,
                            const struct consumer_config *, const struct stream_consumer_ops *, void *ctx,
                            struct js_failure *);
/* Starts to write a validated configuration to the store. Call it before consumer_instance_update. */
bool consumer_instance_save_config(struct consumer_instance *, const struct hosted_stream *, slice name,
                                   const struct consumer_config *, int64_t created, struct js_failure *);
/* Gives the stream a copy of the new configuration. After a failure the stream keeps the old one. */
bool consumer_instance_update(struct consumer_instance *, struct hosted_stream *,
                              const struct consumer_config *, struct js_failure *);
/* Must be called before the consumer's Raft log is deleted. With `syncs` it waits until the state's file is
 * durable. */
enum store_rc consumer_instance_drop_log(struct consumer_instance *, bool syncs, int64_t wall);
/* Unregisters, if it has joined. With `deleted`, the stream may remove messages that only it still needed. */
void consumer_instance_leave(struct consumer_instance *, struct hosted_stream *, bool deleted);
/* Closes the store, if it is open, and with `deleted` removes its files. Returns the store's result. */
enum store_rc consumer_instance_close(struct consumer_instance *, bool deleted, int64_t wall);

/* ==== early_pulls.c: holds pull requests that arrive before the subscription to their reply subject.
 *
 * Gateways and leaf nodes can carry a request and its subscription on different connections. A consumer drops
 * a request whose reply subject has no interest, so such a request waits here until the interest arrives, for
 * two seconds at most. The Go server grants the same time. Requests from clients of this cluster never wait.
 *
 * Requests over the HELD_EARLY_PULLS limit are passed on at once. The queue also keeps the pulls of a
 * suspended consumer.
 *
 * A pull that crossed a service import on another server has an `_R_` reply subject, which always has
 * interest. To notice when that client leaves, this file remembers the reply subject in the client info. */

/* Part of a hosted consumer; zeroed at first. */
struct early_pulls {
    struct held_queue queue;
    struct held_budget budget;
    struct net_timer timer;          /* ends the wait of the first request */
    struct sublist_watch *watch;     /* Watches for new subscriptions while requests wait. */
    struct imported_pull **imported; /* Pulls that crossed a service import, by reply subject; or NULL. */
};

/* Returns whether a message on the subject would reach a subscriber, also by a gateway's reply mapping. */
bool js_reply_has_interest(const struct hosted_consumer *, slice subject);
/* Remembers the client's own reply subject if a pull or +NXT crossed a service import on another server. */
void js_save_inbox_of_imported_pull(struct hosted_consumer *, const struct internal_msg *);
/* Returns whether the client behind the `_R_` reply subject of an imported pull has unsubscribed. */
bool js_imported_pull_is_abandoned(const struct hosted_consumer *, slice subject);
/* Returns true if it has copied the request, and gives it to the consumer later. */
bool early_pulls_hold(struct hosted_consumer *, const struct internal_msg *);
/* Gives the consumer the requests that have interest now, or are overdue. */
void early_pulls_release(void *hosted_consumer);
void early_pulls_close(struct hosted_consumer *);

/* ==== hosted_consumer.c */

enum hosted_consumer_state {
    HOSTED_CONSUMER_STARTING, /* It has no engine yet. If it was prepared, its pulls and acks wait. */
    /* It is new, and delivers nothing until the local replica of the stream is current. */
    HOSTED_CONSUMER_AWAITING_STREAM,
    HOSTED_CONSUMER_RUNNING,
    HOSTED_CONSUMER_RETIRED, /* It has no engine, and gives its requests to a handover. */
    HOSTED_CONSUMER_CLOSED,  /* It has no engine any more, and will be freed. */
};

struct hosted_consumer {
    struct internal_sub box; /* must be first; the queue of pull requests, acks and flow control replies */
    struct hosted_stream *stream;
    struct consumer_replica *replica;  /* NULL for an R1 consumer */
    struct consumer *engine;           /* NULL while it is STARTING, RETIRED or CLOSED */
    slice starting_name;               /* for the log, while the engine is being created */
    struct consumer_instance instance; /* empty if it has a replica */
    struct hosted_group group;
    struct sub *subs[10]; /* indexed by the tag of their messages */
    struct net_task run;
    bool run_queued;
    /* If `is_calm` is set, problem scans may skip the consumer (view_streams.c). `target_initial` is the
     * first byte of its deliver subject, to rule out API subjects, or 0 for a pull consumer or an inbox. */
    bool is_calm;
    uint8_t target_initial;
    enum hosted_consumer_state state;
    struct net_timer timer;
    struct net_timer retry; /* repeats a delivery that met backpressure */
    struct early_pulls early;
    struct consumer_waiter *waiters;
    uint64_t asked; /* The number that was given to the latest waiter. */

    /* A push consumer watches the interest in its deliver subject. Any loop may report a change. */
    struct sublist_watch *watch;
    atomic_bool bound; /* the subject has a subscriber */
    struct net_task heard;
    atomic_bool heard_posted;
};

/* Subscribes for an R1 consumer that a task of the paused queue (task_queue.c) will open, so that its pulls,
 * acks and flow control replies wait for it. Does nothing if the stream has no engine, the name is in use, or
 * memory is short. */
void hosted_consumer_prepare(struct hosted_stream *, slice name, const struct consumer_config *);
/* Closes the prepared consumers that were not opened, and drops their messages. */
void hosted_consumers_drop_prepared(struct hosted_stream *);
/* Where a consumer's state comes from. A zeroed one creates an R1 consumer, or recovers it from its
 * directory. */
struct consumer_origin {
    slice initial; /* as for consumer_instance_set_initial_state */
    /* The replica that has become the leader. It lends `state` until the consumer closes. */
    struct consumer_replica *replica;
    struct consumer_store *state;
    /* An open instance that has not joined the stream. The R1 consumer takes ownership of it. */
    struct consumer_instance *instance;
    /* A suspended consumer to continue, with its waiting requests. A failure closes it. */
    struct hosted_consumer *suspended;
};
struct hosted_consumer *hosted_consumer_start(struct hosted_stream *, slice name,
                                              const struct consumer_config *, int64_t created,
                                              const struct consumer_origin *, struct js_failure *);
/* Stops the engine of a consumer that enters or leaves a Raft group. The consumer is STARTING again, so its
 * pulls and acks wait until the caller starts or closes it. An R1 consumer moves its instance, with the store
 * still open, to `to`. */
void hosted_consumer_suspend(struct hosted_consumer *, struct consumer_instance *to);
/* Returns the consumer of that name if this server delivers its messages, and otherwise NULL. */
struct hosted_consumer *hosted_consumer_find(const struct hosted_stream *, slice name);
/* [any] Reports a change of the account's subscriptions. It is a sublist_watch_fn. */
void hosted_consumer_notify(void *hosted_consumer, bool interest);
/* Queues a turn of the consumer's engine. */
void hosted_consumer_wake(struct hosted_consumer *);
/* Starts to write a new configuration of an R1 consumer to its store. The consumer keeps running with its
 * present configuration. */
bool hosted_consumer_save_config(struct hosted_consumer *, const struct consumer_config *,
                                 struct js_failure *);
/* Applies a copy of a validated configuration. An R1 consumer saves it first, and keeps the old one if that
 * fails. Returns false with the failure. */
bool hosted_consumer_update(struct hosted_consumer *, const struct consumer_config *, struct js_failure *);
/* Calls the waiter once, perhaps before it returns, when the count of pending messages is complete. That can
 * take several turns on a large stream, and on a follower includes waiting for the stream's read index. */
void hosted_consumer_when_counted(struct hosted_consumer *, struct consumer_waiter *);
/* Writes the consumer's info; with `as_created`, in the form for the reply to a create request. Returns false
 * on allocation failure. */
bool hosted_consumer_describe(const struct hosted_consumer *, bool as_created, struct codec_out *);
/* Publishes the DELETED advisory of each consumer that this server leads, before their stream is deleted. */
void hosted_consumers_advise_deleted(const struct hosted_stream *);
/* Serves a request that a handover has held. Returns false if it has to be offered again. */
bool hosted_consumer_serve(struct hosted_consumer *, const struct internal_msg *);
/* Converts the message to a request for the consumer engine. The result points into the message. */
struct consumer_request hosted_consumer_request_from_msg(const struct hosted_consumer *,
                                                         const struct internal_msg *);
/* Tells the consumer's readers that this server stops. */
void hosted_consumer_announce_shutdown(struct hosted_consumer *);
/* If the consumer feeds a mirror or source, and this server does not lead its stream, makes the mirror or
 * source request a new consumer from the stream's leader. */
void hosted_consumer_redirect_mirror_or_source(struct hosted_consumer *);
/* Ends a pull that no leader has taken over. Acks have no negative reply, so their clients time out. */
void hosted_consumer_refuse(const struct hosted_stream *, const struct internal_msg *);
/* Gives the waiting pulls to the handover of the consumer's replica, which must hold requests. */
void hosted_consumer_yield_pulls(struct hosted_consumer *);
/* Stops a consumer whose replica has stepped down, but keeps its subscriptions until hosted_consumer_close.
 */
void hosted_consumer_retire(struct hosted_consumer *);
/* Stops the consumer, calls its waiters and frees it later; the caller must not use it again. For
 * CONSUMER_DELETED it deletes the store that it owns. Returns the result of closing that store. */
enum store_rc hosted_consumer_close(struct hosted_consumer *, enum consumer_end why);

/* ==== stored_consumers.c: opens the R1 consumers that a start or a restore has found on the disk. */

/* Opens each consumer of the list on an open stream, and logs those that fail. The caller
 * keeps the list. Returns false on allocation failure, and in a restore on any failure. */
bool hosted_consumers_open(struct hosted_stream *, struct found_consumer *, struct js_failure *);
/* Calls `fn` for each consumer that an open stream of a single server has on the disk and could not open. The
 * name "*" means that they cannot be listed. It waits for the disk only after such a failure. */
void hosted_consumers_find_failed(const struct hosted_stream *, void (*fn)(void *ctx, slice name), void *ctx);
bool hosted_consumer_failed_to_open(const struct hosted_stream *, slice name);
/* [any] Sets the `state` from which the consumer's other replicas start. Returns false on allocation failure.
 */
bool found_consumer_note_state(struct found_consumer *, const struct consumer_store *);
/* Logs that a consumer could not be recovered, or the stream if that name is empty. */
void hosted_warn_unrecovered(const struct hosted_stream *, slice consumer, const char *why);

/* ==== kept_states.c: no peer has the state of a consumer with one replica, and its files may not exist or
 * may be set aside. So a clone of the state stays in memory while the stream's replica is reopened or fetched
 * again. */

/* An item of the stream's `kept_states`, whose key is `name`. */
struct kept_state {
    struct consumer_state state;
    int64_t created;
    struct hosted_group group;
    bool may_move;
    /* The number of reviews since the consumer was first offered to another server (control/stranded.c). */
    unsigned offers;
    char name[];
};

/* Returns whether another server could continue the consumer from a copy of its state. */
bool hosted_consumer_may_move(const struct hosted_consumer *);
/* Keeps a clone of the state of a consumer that may move, and closes the consumer. Does nothing if it has no
 * state, or on allocation failure. */
void hosted_states_strand(struct hosted_consumer *);
/* Returns whether the consumer may run on another server by now, so that it must not be opened here. */
bool hosted_states_is_offered(const struct hosted_stream *, slice consumer);
/* Keeps clones of the states of the stream's consumers that have one replica. Logs an allocation failure. */
void hosted_states_keep(struct hosted_stream *);
/* Loads the kept state, if there is one, into a store that was opened without a state. */
enum store_rc hosted_states_restore(const struct hosted_stream *, slice consumer, int64_t created,
                                    struct consumer_store *);
void hosted_states_forget(struct hosted_stream *, slice consumer);
void hosted_states_free(struct names *kept_states);

/* ==== confirm.c: delays a reply about an R1 consumer until what it confirms is durable.
 *
 * A reply waits for the consumer's state (consumer_store_when_durable). On an interest or work queue stream
 * it also waits for the removal that an ack causes. Both writes share one group commit. If a write fails or
 * memory is short, no reply is sent, and the client repeats its request. */

/* Queues a reply with that payload to the subject `to`, and wakes the stream. Copies its arguments. */
void js_confirm(struct hosted_stream *, slice consumer, slice to, slice payload);
/* Replies to a replicated consumer's committed ack once this replica of the stream has applied any removal
 * that the ack causes. The reply is dropped if that takes 30 seconds. */
void js_confirm_ack_after_removal(struct hosted_stream *, slice to, uint64_t seq);
/* Calls `fn` once, in a turn of the stream, when the consumer's changes so far are durable or could not be
 * saved. `fn` gets STORE_CLOSED if the consumer or its stream closes first. */
void js_when_saved(struct hosted_stream *, slice consumer, void (*fn)(void *ctx, enum store_rc), void *ctx);
/* Makes the new replies wait for the writes so far, and sends those that are due. Call it after stream_turn,
 * which removes the messages. */
void js_confirm_turn(struct hosted_stream *);
/* Drops the unsent replies. Call it after the stream's consumers and its engine were freed. */
void js_confirm_close(struct hosted_stream *);

/* ==== hosted_dead_letter.c: sends what a consumer emits for its dead letters and redrives. */

/* Implements consumer_sink.dead_letter. `inbox` is the consumer's subscription for the replies, whose last
 * token is a wildcard; it may be empty for a check or a reply. */
enum consumer_verdict hosted_dead_letter_send(struct hosted_consumer *, const struct consumer_message *,
                                              slice inbox);

/* Prepares the state of a restored consumer, before the consumer starts and records its filters. A state
 * without a filter digest does not say which jobs were skipped without an ack, after a new filter or a reset.
 * Only an ack may then remove a job that the consumer has passed. Returns true if the state has changed. */
bool hosted_protect_skipped_jobs(const struct stream_config *, struct consumer_store *);

#endif
