/* consumer.h: the engine of one consumer. It decides which message to deliver to which client and when,
 * and tracks the acknowledgements.
 *
 * A consumer has no I/O, clock or thread. Its owner passes in events and the time, and receives the
 * effects through a struct consumer_sink. docs/internals/consumers.md describes the design; "semantics N"
 * refers to a section of docs/spec/jetstream-semantics.md.
 *
 * Terms. A message is *pending* from its delivery until it is *settled* by an ack, a termination or its
 * removal. It is *exhausted* after max_deliver deliveries. The *floor* is the sequence up to which nothing
 * is pending.
 *
 * Turns. An input, such as a pull request, an ack or a new message, only updates the state and sends
 * immediate replies. consumer_run delivers messages, a bounded number at a time. The consumer requests
 * that call through sink->wake, its only timer, so an idle consumer costs its owner nothing.
 *
 * Replication. Only the leader runs the engine. It expresses its decisions as entries (struct
 * consumer_entry) and applies them to its durable state, the consumer_store, with consumer_apply.
 * Followers apply the same entries.
 *
 * Limits. At most max_waiting pull requests wait, or a million if that is unlimited, and at most
 * max_ack_pending messages await an ack. On allocation failure a pull request is refused as if the queue
 * were full.
 *
 * All calls and callbacks run on the stream's thread. `now` and sink->wake are nanoseconds of the
 * monotonic clock. Timestamps, also those in the state and in entries, are nanoseconds of the Unix epoch.
 *
 * Tests: test_consumer_engine, test_consumer_model, test_consumer_redelivery, test_consumer_batch,
 * test_consumer_lasts */
#ifndef JETSTREAM_CONSUMER_H
#define JETSTREAM_CONSUMER_H

#include "jetstream/config/consumer_config.h"
#include "jetstream/config/stream_traits.h"
#include "jetstream/consumer/epochs.h"
#include "store/consumer_store.h"
#include <stdckdint.h>

#define CONSUMER_NOW  0         /* for sink->wake: later in this turn */
#define CONSUMER_IDLE INT64_MAX /* for sink->wake: not before the next input */

struct consumer;
struct consumer_entry;

/* ---- the stream ---- */

/* Receives a redriven message and the name of the consumer that it is addressed to. Returns false to stop. */
typedef bool consumer_copy_fn(void *ctx, uint64_t seq, slice consumer, slice subject);

/* What consumers see of their stream. All consumers of a stream borrow the same struct. The owner keeps it
 * current, and reports changes through the inputs below. */
struct consumer_stream {
    const struct stream_config *config;
    struct stream_traits traits; /* of `config` */
    struct store *store;
    uint64_t visible; /* the highest sequence that is durable or committed, and may be delivered */
    /* During a rollback, the position of the first store write that is undone; otherwise 0. */
    uint64_t lost_from;
    uint64_t removal_mark; /* The store's write position after the last purge or message delete, or 0. */
    int64_t created;       /* the stream's creation time, which identifies it */
    int64_t wall_offset;   /* the wall clock minus the monotonic clock; a change needs a consumer_run */
    slice account;         /* the account's name */
    slice account_hash;    /* 8 characters (semantics 13.9); only needed with ack_v2 */
    slice domain;          /* empty: none */
    int64_t max_payload;   /* bytes, of the account or server; 0 or less: no limit */
    const struct memory_budget *memory; /* or NULL */
    bool ack_v2; /* write ack subjects with domain and account (feature flag js_ack_fc_v2) */
    /* Reports to all consumers the removals that the owner has queued. A consumer calls it before it counts
     * or delivers. NULL: the owner reports each removal at once. */
    void (*report_removals)(void *owner, int64_t now);
    /* Calls `fn` for each redriven message in first..last, in any order. A work queue reports none. Returns
     * false if `fn` has stopped the iteration. May be NULL. */
    bool (*each_copy)(void *owner, uint64_t first, uint64_t last, consumer_copy_fn *fn, void *ctx);
    void *owner;
    slice removed_subject; /* during consumer_removed, the message's subject if the owner knows it */
    bool evicted;          /* during the report of a removal: a limit of the stream has caused it */
    struct stream_epochs epochs;
};

/* Returns the monotonic time at which the wall clock shows `wall`. The result is positive, so a time in the
 * distant past is due and is not taken for a constant. */
static inline int64_t monotonic_of(const struct consumer_stream *s, int64_t wall)
{
    int64_t at;
    if (ckd_sub(&at, wall, s->wall_offset))
        return wall > 0 ? INT64_MAX : 1;
    return at > 0 ? at : 1;
}

/* ---- effects ---- */

enum consumer_verdict {
    CONSUMER_TAKEN,
    CONSUMER_NO_INTEREST,  /* `to` has no subscriber: the message was not delivered */
    CONSUMER_BACKPRESSURE, /* backpressure: the message is offered again after consumer_resume */
    CONSUMER_FORBIDDEN, /* The receiver may not get this message, or a dead letter's subject is not allowed.
                         */
};

struct consumer_request;

/* How sink->dead_letter sends a message. */
enum consumer_send {
    CONSUMER_SEND_COPY = 0, /* a dead letter, to which the account's mappings apply */
    /* A flag for a dead letter: mappings do not apply, because a publisher chose part of its subject. */
    CONSUMER_SEND_UNMAPPED = 1,
    /* A flag for a dead letter: storing it may exceed the account's quota (STREAM_OVERDRAFT_REPLY). */
    CONSUMER_SEND_OVERDRAW = 2,
    /* A flag for a dead letter: send nothing, and return whether `to` has a subscriber. */
    CONSUMER_SEND_CHECK = 4,
    CONSUMER_SEND_REQUEST = 8, /* a request to the JetStream API */
    CONSUMER_SEND_STORE = 16,  /* a redriven message for the consumer's own stream; it has no `to` */
    CONSUMER_SEND_REPLY = 32,  /* a reply to a client, which gets no reply subject */
};

/* A message to deliver. The slices are valid during the callback. */
struct consumer_message {
    slice to;      /* the subject to route by: the deliver subject, or a pull request's reply subject */
    slice subject; /* the subject that the client sees, under which the message is stored */
    slice reply;   /* the ack subject */
    slice hdr;     /* The whole header block, or empty. */
    slice data;
    uint64_t seq;
    unsigned how; /* for sink->dead_letter: enum consumer_send */
};

/* The callbacks through which a consumer emits its effects. Consumers may share a sink, and `ctx` is that
 * of consumer_options. A callback must not call the consumer unless its comment allows it. Slices are
 * valid during the call. */
struct consumer_sink {
    /* Delivers a message. The consumer records the delivery only after CONSUMER_TAKEN. */
    enum consumer_verdict (*deliver)(void *ctx, const struct consumer_message *);
    /* Checks the receivers' deny lists without sending the message. Returns CONSUMER_FORBIDDEN if all
     * receivers are denied it, and CONSUMER_BACKPRESSURE while the result is pending. `since` is when a push
     * consumer last got a subscriber; results cached for another value do not apply. May be NULL. */
    enum consumer_verdict (*survey)(void *ctx, const struct consumer_message *, uint64_t since);
    /* Sends a message without a payload: a status in `hdr`, or the confirmation of an ack without headers. */
    void (*answer)(void *ctx, slice to, slice reply, slice hdr);
    /* Confirms the ack of message `seq` in a work queue or interest stream, once the stream has removed the
     * message or decided to keep it. If this is NULL, `answer` sends the confirmation. */
    void (*confirm)(void *ctx, slice to, uint64_t seq);
    /* Returns true if the subject has a subscriber. The consumer checks this before it builds an advisory,
     * and for the reply subjects of waiting pull requests. */
    bool (*interest)(void *ctx, slice subject);
    /* Publishes an advisory or a metric. */
    void (*advise)(void *ctx, slice subject, slice json);
    /* Reports that the consumer no longer needs a message; sequence 0 stands for any number of messages.
     * It is called only under interest or work queue retention. The owner may remove the message at once
     * and call consumer_removed for all consumers, including this one. */
    void (*settled)(void *ctx, uint64_t seq);
    /* Requests a call of consumer_run at time `at`, and replaces the previous request. */
    void (*wake)(void *ctx, int64_t at);
    /* Reports that inactive_threshold has passed without use. The owner deletes the consumer after the
     * call has returned. The call is repeated every 30 seconds while the consumer stays inactive. */
    void (*inactive)(void *ctx);
    /* Fills the buffer with unpredictable bytes, for ids. */
    void (*random)(void *ctx, void *buf, size_t len);
    /* Defers a no_wait pull request until this replica of the stream has every acknowledged message.
     * Returns true if the owner will pass the request to consumer_pull again, with `late` set. Returns
     * false, or is NULL, if the replica is current. */
    bool (*postpone)(void *ctx, const struct consumer_request *);
    /* Returns true if this replica may lack a change that was confirmed to a client. The owner then calls
     * consumer_on_replica_up_to_date with the ticket once the replica is current. May be NULL. */
    bool (*check_replica)(void *ctx, int64_t ticket);
    /* Writes a line to the server's log. May be NULL. */
    void (*log)(void *ctx, int level, const char *line); /* levels of store_hooks.log */
    /* Publishes a dead letter, a redrive's API request or a reply to a client (see `how`) after the
     * consumer's state is committed. The owner chooses the reply subject, and passes replies to
     * consumer_dead_letter_reply with `seq`. Without midge.dead_letter it only replies to clients. */
    enum consumer_verdict (*dead_letter)(void *ctx, const struct consumer_message *);
    /* Reports an entry that the consumer has applied, for replication. NULL if the consumer is not
     * replicated. */
    void (*decided)(void *ctx, const struct consumer_entry *);
    /* Reports a remark (an auxiliary record in the consumer's state) that the consumer has stored, for
     * replication. May be NULL. */
    void (*remarked)(void *ctx, const struct remark *);
    /* Reports that a pull request has started or stopped waiting. NULL if the consumer is not replicated. */
    void (*waits)(void *ctx, slice reply, bool on);
    /* Returns the recorded time of the oldest delivery that was taken but is not sent yet, or INT64_MAX. NULL
     * if the consumer is not replicated. */
    int64_t (*held_since)(void *ctx);
    /* Returns the limit that holds for a consumer whose max_ack_pending is -1, or 0 for none. May be NULL. */
    int64_t (*ack_limit)(void *ctx, const struct consumer_config *);
};

/* ---- lifecycle ---- */

struct consumer_options {
    const struct consumer_stream *stream; /* borrowed for the consumer's lifetime */
    const struct consumer_sink *sink;     /* borrowed for the consumer's lifetime */
    void *ctx;                            /* passed to the sink */
    struct consumer_store *state;  /* borrowed; the owner opens and closes it, the consumer flushes it */
    struct consumer_config config; /* validated; the consumer owns it if consumer_new succeeds */
    slice name;                    /* copied */
    int64_t created;
    enum store_rc *why; /* receives the store's error if consumer_new fails; may be NULL */
};

/* Creates the engine. If the state is empty, the deliver policy chooses the start; otherwise the consumer
 * resumes from the state. It calls sink->wake before it returns. Returns NULL on allocation failure or a
 * store error. */
struct consumer *consumer_new(const struct consumer_options *, int64_t now);
/* Frees the consumer and its configuration, but not its state store. It sends nothing to clients. */
void consumer_free(struct consumer *);

/* Selects the 409 status: "Consumer Deleted", "Server Shutdown" or "Leadership Change". */
enum consumer_end { CONSUMER_DELETED, CONSUMER_SHUTDOWN, CONSUMER_LEADER_LOST };
/* Ends all waiting pull requests with that status. Call it before consumer_free. */
void consumer_end(struct consumer *, enum consumer_end);

/* Accessors. The results stay owned by the consumer. */
slice consumer_name(const struct consumer *);
const struct consumer_config *consumer_config(const struct consumer *);
int64_t consumer_created(const struct consumer *);
struct consumer_store *consumer_state_store(const struct consumer *);

/* ---- turns ---- */

/* Handles the timers that are due and delivers at most `budget` messages. It then requests the next call
 * through sink->wake. */
void consumer_run(struct consumer *, int64_t now, unsigned budget);
/* Returns true if the next consumer_run continues counting messages or a long series of deliveries. The owner
 * should do its other work first. */
bool consumer_has_long_work(const struct consumer *);

/* ---- inputs from the stream ---- */

/* Reports that stream->visible has advanced and a new message may match. One call per turn is enough. */
void consumer_stored(struct consumer *);
/* Reports that no message in from..before-1 matches the filters, so the consumer need not read them. */
void consumer_no_match(struct consumer *, uint64_t from, uint64_t before);
/* Reports the removal of one message that matches the consumer's filters. */
void consumer_removed(struct consumer *, uint64_t seq, int64_t now);
/* Reports that the store no longer has any message in first..last that matches `filter` (empty: all). */
void consumer_purged(struct consumer *, slice filter, uint64_t first, uint64_t last, int64_t now);
/* Reports that unknown messages were removed. The consumer checks its pending messages and counts again. */
void consumer_removed_unknown(struct consumer *, int64_t now);
/* Reports that the stream's replica now has all that was acknowledged before the consumer was created. The
 * consumer chooses its start again, unless a client has seen its info or a delivery. */
void consumer_stream_caught_up(struct consumer *, int64_t now);
void consumer_on_replica_up_to_date(struct consumer *, int64_t ticket);
/* Reports that the stream lost its last messages, and now ends at sequence `last`. */
void consumer_rewound(struct consumer *, uint64_t last, int64_t now);
/* Returns true if the consumer still needs a message that matches its filters (semantics 12.2). */
bool consumer_needs(const struct consumer *, uint64_t seq);
/* Returns true if the subject matches the consumer's filters. */
bool consumer_matches(const struct consumer *, slice subject);
/* Reports that the store has completed a read from disk (store_hooks.ready). */
void consumer_fetched(struct consumer *);
/* Returns the floor: no message up to this sequence is pending or left to deliver. */
uint64_t consumer_floor(const struct consumer *);
/* Returns the sequence up to which the consumer needs no message. It is below the floor if an exhausted
 * message lies there. */
uint64_t consumer_needs_none_through(const struct consumer *);

/* ---- inputs from clients ---- */

/* A client's message. The consumer copies what it keeps. */
struct consumer_request {
    slice subject;
    slice reply; /* empty: none */
    slice hdr;
    slice data;
    bool late; /* the request was deferred by sink->postpone, and is not deferred again */
    /* The client's connection ID and its server's name. `cid` is 0 unless the client is on this server. */
    uint64_t cid;
    slice server;
};

/* Handles a request on $JS.API.CONSUMER.MSG.NEXT.<stream>.<consumer>: queues it, or replies with a status or
 * with the list of unfinished messages (unfinished.h). */
void consumer_pull(struct consumer *, const struct consumer_request *, int64_t now);
/* Handles a message on an ack subject: an ack, nak, termination, progress report or +NXT. */
void consumer_ack(struct consumer *, const struct consumer_request *, int64_t now);
/* Returns true if the ack policy is explicit or all, so that the owner must subscribe to the ack subjects. */
bool consumer_takes_acks(const struct consumer_config *);
/* Handles a flow control reply on $JS.FC.<stream>.<consumer>.*. */
void consumer_flow(struct consumer *, const struct consumer_request *, int64_t now);

/* Handles a reply to the dead letter of message `seq`. */
void consumer_dead_letter_reply(struct consumer *, uint64_t seq, const struct consumer_request *,
                                int64_t now);
/* Reports that the delivery of `seq` with the recorded time `ts` has reached no client, so that it does not
 * count toward max_deliver. Does nothing unless that is the message's last delivery. Only this leader
 * remembers it. */
void consumer_delivery_not_sent(struct consumer *, uint64_t seq, int64_t ts);
/* Queues a message whose delivery was never sent for the next subscriber, without waiting for ack_wait. */
void consumer_deliver_again(struct consumer *, uint64_t seq, int64_t ts, int64_t now);
/* A former leader reports an unsent delivery by an ack with this payload. The ack subject's timestamp is the
 * `ts` for consumer_deliver_again. Servers that do not know the payload ignore the ack. */
#define CONSUMER_UNSENT "-UNSENT"
/* Reports that a dead letter which sink->dead_letter had accepted could not be sent after all. */
void consumer_dead_letter_not_sent(struct consumer *, uint64_t seq, enum consumer_verdict, int64_t now);

/* Handles a request on $JS.API.CONSUMER.REDRIVE.<stream>.<consumer> or, with `release`, on
 * $JS.API.CONSUMER.RELEASE. The reply follows in a later turn. */
void consumer_redrive(struct consumer *, const struct consumer_request *, bool release, int64_t now);

/* Sets whether a push consumer is bound: whether a client subscribes to exactly its deliver subject, in
 * the deliver_group if it has one. A new consumer is unbound. */
void consumer_bound(struct consumer *, bool bound, int64_t now);
/* Call it after a new engine's first consumer_bound. A client that is bound already may have waited for a
 * heartbeat of an earlier leader, so the first one comes soon, unless the consumer is younger than its
 * interval. */
void consumer_continue_heartbeats(struct consumer *, int64_t now);
/* Resumes deliveries after CONSUMER_BACKPRESSURE. */
void consumer_resume(struct consumer *);

/* ---- inputs from the API ---- */

/* Swaps in a configuration that has passed consumer_config_check_update. The argument receives the old
 * one, which the caller frees. With interest retention the stream may then hold messages that no consumer
 * needs (stream_consumer_update removes them). */
void consumer_update(struct consumer *, struct consumer_config *, int64_t now);
/* Records in the state what a restart needs if it finds the configuration `next` on disk. Call it before
 * saving that configuration. */
void consumer_prepare_update(struct consumer *, const struct consumer_config *next, int64_t now);
/* Pauses deliveries until that time. STORE_TIME_NONE or a past time resumes them. */
void consumer_pause(struct consumer *, int64_t until, int64_t now);
/* Returns true if the consumer is paused at `now`. */
bool consumer_paused(const struct consumer *, int64_t now);
/* Forgets all pending messages and restarts at `seq`, or after the floor if `seq` is 0. Sets *at to the
 * new start. Returns false with a failure if the deliver policy forbids that start or the state cannot be
 * written. */
bool consumer_reset(struct consumer *, uint64_t seq, int64_t now, uint64_t *at, struct js_failure *);
/* Resets the durable consumer of a mirror or source that reconnects. Delivery resumes after the ack floor, or
 * at the start that RESTART_KEY names. It fails like consumer_reset. */
bool consumer_reset_for_source_reconnect(struct consumer *, int64_t now, struct js_failure *);
/* Returns true if a tier has to download messages before consumer_reset can compare `seq` with the start
 * time. The consumer then requests a turn after the download has ended or stalled. */
bool consumer_reset_waits(struct consumer *, uint64_t seq);
bool consumer_has_pinned_client(const struct consumer *);
/* Releases the pin of the pinned client, if there is one. */
void consumer_unpin(struct consumer *, int64_t now);

/* Returns true while num_pending or the key index is being computed, which takes several turns on a large
 * stream. */
bool consumer_counting(const struct consumer *);
/* Returns true if the last full recount could not read the stream, so that num_pending is unknown. */
bool consumer_num_pending_is_unknown(const struct consumer *);
/* Counts the newest messages. Returns true if an info would now be exact; otherwise call it again after the
 * next consumer_run. */
bool consumer_update_count(struct consumer *, int64_t now);
/* Writes the fields of the consumer's info into an open JSON object. `cluster` is the JSON value of that
 * field, or empty to omit it. */
void consumer_info_write(struct codec_json_writer *, struct consumer *, slice cluster, int64_t now);
/* Writes the info for the reply to a create request. If it is the first info of a new consumer, it shows
 * the state before any delivery, because clients compare num_pending with the messages that they receive. */
void consumer_create_info_write(struct codec_json_writer *, struct consumer *, slice cluster, int64_t now);
/* Writes the info for monitoring, with the configuration only if `config` is set. */
void consumer_monitor_info_write(struct codec_json_writer *, struct consumer *, int64_t now, bool config);

/* Writes the info of a consumer whose engine does not run on this server, from its replicated state.
 * `cluster` may be empty. */
void consumer_follower_info_write(struct codec_json_writer *, slice stream, slice name, int64_t created,
                                  const struct consumer_config *, const struct consumer_state *,
                                  slice cluster, int64_t wall, bool config);

/* Publishes the CREATED or DELETED advisory, except for a direct consumer. It also publishes PAUSE for a
 * consumer that is created paused. */
void consumer_advise_action(struct consumer *, bool created, int64_t now);

/* ---- replicated state ---- */

/* Returns the rules by which the state of such a consumer on such a stream changes. */
struct consumer_policy consumer_policy_of(const struct consumer_config *, const struct stream_config *);

enum consumer_entry_kind {
    CONSUMER_ENTRY_DELIVERED, /* uses all fields */
    CONSUMER_ENTRY_ACKED,     /* uses `consumer` and `stream` */
    CONSUMER_ENTRY_SKIPPED,   /* nothing below `stream` is left to deliver */
    CONSUMER_ENTRY_RESET,     /* the consumer restarts at `stream` */
};

struct consumer_entry {
    enum consumer_entry_kind kind;
    /* The consumer sequence. In SKIPPED and RESET, a value other than 0 sets consumer_state.filters. */
    uint64_t consumer;
    uint64_t stream; /* stream sequence */
    /* The number of deliveries of the message, including this one. In SKIPPED and RESET, a value other
     * than 0 sets consumer_state.lasts_through. */
    uint64_t count;
    int64_t ts; /* the delivery time, or one of the marks of consumer_state.h */
};

/* Applies an entry to the durable state, with the same result on every replica. Returns the store's
 * result. */
enum store_rc consumer_apply(struct consumer_store *, const struct consumer_entry *, int64_t wall);
/* Converts the delivery times of a state that was just decoded, if its writer's clock was ahead of `wall`.
 * Ack waits and delays then keep the lengths that they had left. */
void consumer_adopt_times(struct consumer_store *, int64_t wall);

#endif
