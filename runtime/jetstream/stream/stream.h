/* stream.h: the engine of one stream. It validates and stores messages and replies to publishers.
 *
 * A stream holds its messages (a struct store), its configuration, and the state derived from both:
 * message ids, schedules, positions of sources and open batches. It has no clock, file or socket of its
 * own. Its owner passes in events and the time, and receives the effects through a struct stream_sink.
 * docs/internals/jetstream.md follows a message through the engine; "semantics N" refers to a section of
 * docs/spec/jetstream-semantics.md.
 *
 * Replication. With one replica, stream_apply stores a message at once. With several, the leader first
 * *admits* the message: it validates it against the store and against the entries in flight. It then
 * proposes the message to the Raft log, and every replica applies the committed entries in order.
 *
 * Durability. The stream reveals a change only when it is durable: with one replica when the store's
 * durable watermark has passed it (store_progress), with several when the log has committed it. The stream
 * queues replies until then and keeps them in order. If a write fails, the stream rolls back the state
 * above the watermark and sends errors to the waiting publishers. A retry is therefore never called a
 * duplicate of a message that was lost.
 *
 * Turns. After any call into a stream, the owner calls stream_turn at the end of the same turn of its
 * loop, and also at the time that sink.wake_at requests. stream_turn commits the turn's writes, wakes
 * consumers, and takes bounded steps of long work such as recovery, purges, expiry and schedules.
 *
 * Lifetime. The owner calls stream_new, opens a store with stream_store_hooks, and passes it to
 * stream_open. At the end it calls stream_end, closes the store, and calls stream_free.
 *
 * Threads. A stream, its store and its consumers belong to one thread, where all calls and callbacks run.
 * A callback must not call the stream unless its comment allows it.
 *
 * `now` and sink.wake_at are nanoseconds of the monotonic clock. Timestamps are nanoseconds of the Unix
 * epoch, and stream_wall converts. STORE_TIME_NONE means no time. The stream copies the slices that it keeps.
 * Slices passed to a callback are valid only during the call.
 *
 * Tests: test_stream_publish, test_stream_batch, test_stream_consumers, test_stream_removal,
 * test_stream_faults, test_stream_replicas, test_stream_update */
#ifndef JETSTREAM_STREAM_H
#define JETSTREAM_STREAM_H

#include "base/ledger.h"
#include "jetstream/config/stream_traits.h"
#include "jetstream/consumer/consumer.h"

#include "jetstream/config/copy_rules.h"
#include "jetstream/stream/schedule.h"
#include "store/store.h"

#define STREAM_NOW 0 /* a time that is always due */

struct stream;

/* ---- effects ---- */

/* A message in the stream's account. `reply`, `hdr` and `data` may be empty. */
struct stream_message {
    slice subject;
    slice reply;
    slice hdr;
    slice data;
};

/* The outcome of a traced message in this stream (semantics 20). */
struct stream_trace_event {
    slice subject;     /* the subject to be stored; empty if the message failed validation */
    const char *error; /* NULL: no error */
    bool no_interest;
};

/* The callbacks through which a stream emits its effects. Only `conflict`, `offer`, `upkeep` and `trace` may
 * be NULL. */
struct stream_sink {
    void *ctx;
    /* Sends a reply. The message's `subject` is the reply subject of the publish or request. */
    void (*answer)(void *ctx, const struct stream_message *);
    /* Sends a replicated stream's refusal that names its last sequence or message id, once this server has
     * confirmed that it is still the leader. May be NULL; `answer` then sends it at once. */
    void (*conflict)(void *ctx, const struct stream_message *);
    /* Sends a reply like `answer`, but returns false and sends nothing if the receiver's buffer is nearly
     * full. Batched direct gets use it for backpressure. */
    bool (*offer)(void *ctx, const struct stream_message *);
    /* Publishes the republished copy of a stored message. It precedes the PubAck of that message. */
    void (*republish)(void *ctx, const struct stream_message *);
    /* Publishes the BATCH_ABANDONED advisory. `reason` is timeout, large, incomplete or unsupported. */
    void (*batch_abandoned)(void *ctx, slice batch, const char *reason);
    void (*log)(void *ctx, int level, const char *line); /* levels of store_hooks.log */
    /* Requests a call of stream_turn at time `at` or soon after, and replaces the previous request.
     * STREAM_NOW means in this turn, and STORE_TIME_NONE cancels. It may be called from within
     * storage_poll. */
    void (*wake_at)(void *ctx, int64_t at);
    /* A job of the store has finished and left a backlog: the owner should call store_maintain in its next
     * turns, until store_status reports none. */
    void (*upkeep)(void *ctx);
    /* Returns false while the wall clock cannot be trusted to expire messages. May be NULL. */
    bool (*may_expire)(void *ctx);
    /* Returns whether all consumers that existed at the open have registered. NULL means yes. */
    bool (*knows_consumers)(void *ctx);
    /* Reports the outcome of a traced message. `trace` is the value of stream_publish.trace. */
    void (*trace)(void *ctx, void *trace, const struct stream_trace_event *);
};

/* The storage quotas of the account and the server. Many streams and threads share them, so the functions
 * must not block. Bytes are those of one replica, as the store counts them. All functions are required. */
struct stream_quota {
    void *ctx;
    /* Returns false if the server's storage of this kind is full (error 10023). A message that `replaces`
     * a stored one may use a margin of the memory limit. */
    bool (*server_has_room)(void *ctx, bool replaces);
    /* Reserves bytes in the account's quota and returns JS_OK. Otherwise it reserves nothing and returns
     * JS_ERR_ACCOUNT_RESOURCES_EXCEEDED or JS_ERR_NO_LIMITS. */
    enum js_error (*reserve)(void *ctx, int64_t bytes);
    /* Adds `bytes`, which may be negative, to the usage. It reports changes that `reserve` did not cover.
     * An update reports 0 bytes, because a new number of replicas moves the stream to another tier. */
    void (*changed)(void *ctx, int64_t bytes);
};

/* ---- consumers ---- */

/* A bulk removal of the messages in first..last that match `filter`. An empty filter matches all. */
struct stream_purged {
    slice filter;
    uint64_t first;
    uint64_t last;
    bool some; /* only some of these messages were removed, and it is unknown which */
};

/* The calls that a stream makes to a registered consumer. consumer.h implements them. */
struct stream_consumer_ops {
    /* Signals that a new message up to stream_visible matches the consumer's filters. stream_turn calls it
     * once for all new messages of a turn. */
    void (*wake)(void *consumer);
    /* Reports, before `wake`, that no message in from..before-1 matches the filters. May be NULL. */
    void (*no_match)(void *consumer, uint64_t from, uint64_t before);
    /* Reports to every consumer that the store has completed a read from disk. May be NULL. */
    void (*fetched)(void *consumer);
    /* Returns true if the consumer still needs a message that matches its filters (semantics 12.2). */
    bool (*needs)(void *consumer, uint64_t seq);
    /* Returns the state by which retention decides. May be NULL. */
    const struct consumer_state *(*state)(void *consumer);
    /* Returns the sequence up to which the consumer needs no message. */
    uint64_t (*floor)(void *consumer);
    /* Reports the removal, for any reason, of one message that matches the filters. */
    void (*removed)(void *consumer, uint64_t seq, int64_t now);
    /* Reports a bulk removal to every consumer. */
    void (*purged)(void *consumer, const struct stream_purged *, int64_t now);
    /* Reports that the store now ends at `last`, after a failed write or a truncation. */
    void (*rewound)(void *consumer, uint64_t last, int64_t now);
};

/* The operations for a struct consumer (consumer.h). */
extern const struct stream_consumer_ops stream_consumer_engine;
/* Returns the value for consumer_options.stream. It is valid for the stream's lifetime. */
const struct consumer_stream *stream_for_consumers(const struct stream *);

struct stream_consumer;

/* Registers a consumer and returns its handle. The configuration must be validated and contain the consumer's
 * name. The stream borrows it until the consumer leaves or is updated. */
struct stream_consumer *stream_consumer_join(struct stream *, const struct consumer_config *,
                                             const struct stream_consumer_ops *, void *consumer);
/* Replaces the borrowed configuration; the old one must still be valid during the call. With interest
 * retention, messages that no consumer needs any more are then removed. */
void stream_consumer_update(struct stream *, struct stream_consumer *, const struct consumer_config *);
/* Unregisters a consumer and frees the handle. With `deleted`, interest retention removes the messages
 * that only this consumer needed. Pass false at shutdown, so that they stay. */
void stream_consumer_leave(struct stream *, struct stream_consumer *, bool deleted);
/* Starts removing the messages that no consumer needs. Call it after a restart, once all consumers have
 * joined. It does nothing under limits retention. */
void stream_check_interest(struct stream *);

/* Reports all queued removals to the consumers now. Call it before a consumer is created, updated or
 * reset, because the consumer then counts the stored messages. */
void stream_report_removals(struct stream *, int64_t now);

/* Returns the `consumer` that was registered under this name, or NULL. */
void *stream_consumer_find(const struct stream *, slice name);
/* Returns the number of consumers, without the direct consumers of mirrors and sources. */
size_t stream_consumer_count(const struct stream *);

/* Records that a consumer is done with a message, which was acknowledged, terminated or delivered without
 * acks. If retention allows, a later turn removes the message. Sequence 0 makes the stream check all
 * messages. Callbacks may call this function. */
void stream_settled(struct stream *, uint64_t seq);
/* Like stream_settled, for the consumer with this configuration. A mirror or source may only be repeating an
 * ack, which this function detects. */
void stream_settled_by(struct stream *, const struct consumer_config *, uint64_t seq);
/* Returns the highest sequence that may be shown to clients. Code that reads the store directly must stop
 * there. */
uint64_t stream_visible(const struct stream *);
/* Returns an error while the store has failed to reload, or still ends in a part of a failed atomic batch. */
enum store_rc stream_read_error(const struct stream *);
/* Returns the store, or NULL before stream_open. */
struct store *stream_store(const struct stream *);

/* ---- lifecycle ---- */

/* Limits of atomic and fast batches (semantics 8.1, 9.1). A field that is 0 takes its default. */
struct stream_batch_limits {
    size_t atomic_per_stream; /* open atomic batches; default 50 */
    size_t fast_per_stream;
    size_t max_msgs;
    int64_t timeout_ns;
};

struct stream_entry;
/* The Raft log of a replicated stream. */
struct stream_log {
    void *ctx;
    /* Proposes an entry on the leader. Returns false if it cannot be proposed now; the publisher then gets
     * no reply. Entries with `more` and the entry that follows them form a batch, of which the log takes
     * all or none. The owner passes each committed entry to stream_apply on every replica, and each entry
     * that will never be committed to stream_proposal_dropped. */
    bool (*propose)(void *ctx, const struct stream_entry *);
    /* Returns false, with the reason, if the message is too large ever to be proposed. May be NULL. */
    bool (*takes)(const struct stream_message *, struct js_failure *);
    bool decides; /* the log keeps each entry's struct stream_decision */
    /* The log may replay entries that the store already has, so the stream opens with its policy suspended
     * (policy.h). */
    bool replays;
    /* Proposes a record of the stream's tier, which the owner passes to stream_tier_apply. May be NULL. */
    bool (*propose_tier)(void *ctx, slice record);
    /* Returns true if a purge or delete that a client has requested may be in flight. May be NULL. */
    bool (*is_removing)(void *ctx);
    /* Hands the leadership to another replica. May be NULL. */
    void (*step_down)(void *ctx);
};

struct stream_options {
    const struct stream_config *config; /* validated; copied */
    int64_t created;
    int64_t wall_offset;  /* the wall clock minus the monotonic clock */
    slice domain;         /* the JetStream domain; may be empty */
    slice account;        /* the account's name */
    slice account_hash;   /* for consumer_stream.account_hash */
    bool ack_v2;          /* for consumer_stream.ack_v2 */
    bool asserts_effects; /* For simulations: assert that all effects are listed in config/effects.h. */
    /* The server's max_payload, which bounds a rewritten counter message. 0 or less means no limit. */
    int64_t max_payload;
    const struct memory_budget *memory; /* The server's memory budget, or NULL. */
    /* The server's max_pending, which bounds the bytes that one direct get sends. 0 means 64 MiB. */
    int64_t max_pending;
    uint8_t hash_seed[16]; /* random */
    struct stream_sink sink;
    struct stream_quota quota;
    /* Reserves bytes like quota.reserve, with its `ctx`, up to STREAM_OVERDRAFT above the limit. Returns
     * false if they do not fit. May be NULL. */
    bool (*overdraw)(void *ctx, int64_t bytes);
    /* Charges the bytes of an open atomic batch to the quota. Negative bytes release a charge, which cannot
     * fail. The function is called with quota.ctx, and may be NULL. */
    enum js_error (*stage)(void *ctx, int64_t bytes);
    struct stream_batch_limits batches;
    /* Server-wide counters of open batches, which must outlive the stream. Each is required if the
     * configuration allows that kind of batch. */
    struct ledger *atomic_batches;
    struct ledger *fast_batches;
    struct stream_log log; /* its `propose` is NULL if the stream is not replicated */
    /* Finds a time zone by its IANA name, for cron patterns, or returns false. Required if the
     * configuration allows schedules. */
    bool (*find_zone)(void *ctx, slice name, struct schedule_zone *);
    void *zone_ctx;
};

/* Creates a stream that has no store yet. Returns NULL on allocation failure. */
struct stream *stream_new(const struct stream_options *);
/* Returns the hooks with which the stream's store must be opened. */
struct store_hooks stream_store_hooks(struct stream *);
/* Returns the limits with which the store must be opened. They omit the limits on counts and bytes: a
 * crash may have left a partial batch at the end, which must be cut off before it evicts other messages. */
struct store_limits stream_store_limits(const struct stream_config *);
/* Like stream_store_limits, but without max_age: a replica's store must not expire messages by this server's
 * clock while it opens. */
struct store_limits stream_replica_store_limits(const struct stream_config *);
/* Gives the opened store to the stream and starts recovery, which continues in the following turns. */
void stream_open(struct stream *, struct store *, int64_t now);
/* Returns true once recovery is complete. Nothing may be published before. */
bool stream_ready(const struct stream *);
/* Returns the subject of a stored schedule that the leader cannot read and therefore cannot fire, or an empty
 * slice. The slice is valid until the stream's next turn. */
slice stream_unreadable_schedule(const struct stream *);

/* Returns the time of the wall clock at the monotonic time `now`. */
int64_t stream_wall(const struct stream *, int64_t now);
/* Returns the result of stream_sink.may_expire. */
bool stream_may_expire(const struct stream *);
/* Replaces stream_options.wall_offset. The caller then gives the stream and its consumers a turn. */
void stream_set_wall_offset(struct stream *, int64_t offset, int64_t now);

/* Commits the turn's writes, sends the replies that have become durable, wakes consumers, and continues
 * long work. Call it at the end of a turn and at the time that sink.wake_at requested. */
void stream_turn(struct stream *, int64_t now);
/* Returns true if the last turn left long work, such as a large purge, that can continue at once. */
bool stream_has_long_work(const struct stream *);

/* Sets whether this replica is the leader, and forgets the entries in flight and the open atomic batches.
 * A stream that is not replicated always leads. */
void stream_set_leader(struct stream *, bool leads, int64_t now);
/* Attaches the stream to a log as a follower. If `propose` is NULL, detaches it and makes it lead. Returns
 * false if a purge is running or the store fails; the caller tries again later. */
bool stream_set_log(struct stream *, struct stream_log, int64_t now);
/* Sets whether this server is the group's only member. Such a group may be dissolved while the server is
 * down, which leaves the store as the only copy. The stream therefore commits the store in every turn, as
 * it does without a log. */
void stream_log_may_end(struct stream *, bool may);
/* Returns false if storing so many bytes now could make the thread wait for the disk, or if starting the
 * pending writes has failed. The stream then gets a turn when the caller should ask again. */
bool stream_keeps_up(struct stream *, uint64_t bytes);
/* Hints that a message with these headers is published next. */
void stream_prefetch_id(const struct stream *, slice hdr);

/* Stops the stream after all consumers have left. Waiting requests get no reply, and open batches are
 * discarded. Returns the store, or NULL if there was none. The caller must close or destroy the store
 * before stream_free, because its hooks point to the stream. No other call may follow. */
struct store *stream_end(struct stream *);
/* Frees the stream, but not its store. */
void stream_free(struct stream *);

/* ---- writes ---- */

/* A client's message on one of the stream's subjects. */
struct stream_publish {
    struct stream_message message; /* `subject` is as published, before the stream's transform */
    void *trace;                   /* passed to sink.trace; NULL: the message is not traced */
    bool trace_only;               /* validate the message without storing it */
};
/* Validates a message and then stores it, proposes it or adds it to its batch. Replies go to the sink.
 * Returns false, with no effect, if the store must first wait for the disk or enforce new limits. The caller
 * then offers the same message again, before any other, after the next turn that the stream requests. */
bool stream_publish(struct stream *, const struct stream_publish *, int64_t now);
/* Like stream_publish, for a redriven message (consumer/dead_copy.h). Its subject is final, and it is not
 * republished. A follower ignores it. */
bool stream_redrive(struct stream *, const struct stream_message *, int64_t now);
/* A dead letter whose reply subject starts like this may take its account up to STREAM_OVERDRAFT bytes above
 * the quota, because its origin then frees nearly as much. No client may use such a reply subject. */
#define STREAM_OVERDRAFT_REPLY "$JS.ACK._DEAD."
#define STREAM_OVERDRAFT       (INT64_C(4) << 20)
#define STREAM_FAILURE_MAX     (6 * (JS_FAILURE_TEXT + JS_NAME_MAX) + 100) /* every byte may be escaped */
/* [any thread] Builds the 429 reply (error 10167) for a publish that was dropped because the stream's
 * queue was full. The reply's data points into `text`, and the caller sets its subject. */
struct stream_message stream_overload_reply(slice stream, uint8_t text[STREAM_FAILURE_MAX]);

/* The kinds of change that a stream applies, and that its log carries. */
enum stream_entry_kind {
    STREAM_STORE,  /* stores a message */
    STREAM_SKIP,   /* skips `count` sequences from `seq` on */
    STREAM_REMOVE, /* removes the message `seq` */
    STREAM_PURGE,  /* purges by filter (`subject`, may be empty), below `seq`, keeping `count` */
    STREAM_FACT,   /* records the fact in `data` (history.h) */
};
/* What a source knows of its origin's timestamps at its position. Both are 0 if it knows nothing. */
struct origin_times {
    int64_t ts;     /* The timestamp of the origin's message at that position, or STORE_TIME_NONE. */
    int64_t latest; /* An upper bound of the timestamps of the origin's messages up to that position. */
};
/* What the leader decided about a message when it proposed it, so that no replica decides it again from its
 * own configuration, consumers or last message id. Entries of Go leaders carry no decision. */
struct stream_decision {
    bool made;
    bool no_interest;           /* the message only uses up a sequence */
    slice subject;              /* after the stream's transform */
    struct origin_times origin; /* For a message from a source. It is valid even if `made` is false. */
};
/* One change of a stream. */
struct stream_entry {
    enum stream_entry_kind kind;
    struct stream_decision decision;
    /* The message comes from a mirror, source, schedule or expiry, so the rules for clients do not apply. */
    bool sourced;
    /* How the server derived the message, which selects the limits for its admission. The log does not record
     * it. */
    enum copy_kind copy;
    bool as_stored; /* the subject is final: the stream's transform does not apply */
    bool mirrored;  /* `seq` and `ts` are those of the mirror's origin */
    bool copied;    /* copied from another replica: stored unchanged and without validation */
    bool admitted;  /* has passed stream_admit */
    /* The leader has just accepted the message, even if `ts` differs from this server's clock. */
    bool recent;
    bool more;  /* more entries of its atomic batch follow */
    bool erase; /* for STREAM_REMOVE: overwrite the message's bytes */
    uint64_t seq;
    uint64_t count;
    int64_t ts; /* when the leader accepted the message; STORE_TIME_NONE: now */
    struct stream_message message;
    struct js_failure *why; /* receives the reason of a refusal; may be NULL */
    slice batch;            /* the id of its atomic batch of `count` messages, or empty */
    void *trace;
    bool trace_only;
};

enum stream_applied {
    STREAM_APPLIED,   /* the stream has changed */
    STREAM_DUPLICATE, /* the message id is known; nothing has changed */
    STREAM_REFUSED,   /* nothing has changed; every replica refuses the entry alike */
    STREAM_BROKEN,    /* the store has failed, so this replica lacks the change */
    STREAM_LATER,     /* the store must read from disk first; nothing was changed or replied */
};
/* Applies a change that the server itself makes, or proposes it without admission if the stream is
 * replicated. Returns false only if it cannot be proposed now. */
bool stream_submit(struct stream *, const struct stream_entry *, int64_t now);
/* Validates and applies a message from a mirror, source, schedule or expiry, and returns the outcome so
 * that the caller can retry. On a replicated stream, STREAM_APPLIED means that the entry was proposed.
 * Returns STREAM_LATER also on a follower, and if the entry cannot be proposed now. */
enum stream_applied stream_ingest(struct stream *, const struct stream_entry *, int64_t now);
/* Returns the last sequence that the stream will have once all messages in flight are applied. It does not
 * count the gaps that a mirror has proposed. */
uint64_t stream_last_proposed(const struct stream *);
/* Returns a position that covers all messages that this leader has proposed so far, for
 * stream_has_committed. */
uint64_t stream_proposal_mark(const struct stream *);
/* Returns true if the mirrored or sourced messages before `mark` are committed. After the log has dropped one
 * of them, it returns false until the leader changes. */
bool stream_has_committed(const struct stream *, uint64_t mark);
/* Applies an entry: a committed one on each replica, or any entry if the stream is not replicated. The
 * leader replies to the publisher. `seq` may be NULL. It receives the message's sequence or, for
 * STREAM_REMOVE and STREAM_PURGE, the number of removed messages. */
enum stream_applied stream_apply(struct stream *, const struct stream_entry *, int64_t now, uint64_t *seq);
/* Replays a log entry whose message the store already has, or once had, as `seq`. Restores what the store
 * does not record: the message id and the source's position. With `finish` it also repeats the removals that
 * the message causes, which a crash may have interrupted. Returns STREAM_APPLIED, STREAM_REFUSED if the
 * message was refused the first time, STREAM_DUPLICATE if the store has a different message at `seq`, or
 * STREAM_BROKEN. */
enum stream_applied stream_replay(struct stream *, const struct stream_entry *, uint64_t seq, bool finish);
/* Forgets a proposed entry that will never be committed. */
void stream_proposal_dropped(struct stream *, const struct stream_entry *);

/* Truncates a store that contradicts the log after `last`. Consumers are rewound. The stream must be ready.
 */
enum store_rc stream_truncate(struct stream *, uint64_t last, int64_t now);
/* Removes what another replica no longer has: all messages below `first`, and those that `blocks` lists
 * (store/deletes.h). Returns the result of the first step; more may follow (bulk_removal.h). */
enum store_rc stream_trim(struct stream *, uint64_t first, slice blocks);

/* ---- requests ---- */

/* Completes a request. It is called once, during the request or later, unless the stream ends first.
 * `failure` is NULL on success, and the request defines `count`. The function may call the stream. */
typedef void (*stream_done_fn)(void *ctx, const struct js_failure *failure, uint64_t count);

/* Calls the function, with `count`, once every change so far is durable, or with a failure if they were
 * rolled back. Use it to reply from the stream's state or to acknowledge to another server. */
void stream_when_durable(struct stream *, stream_done_fn, void *ctx, uint64_t count);

struct stream_purge_request {
    slice filter; /* empty: all */
    uint64_t seq; /* purge below this sequence; 0: no bound */
    uint64_t keep;
    bool decided; /* the request comes from the log, so `sealed` and `deny_purge` are not checked */
};
/* Purges messages, in steps if there are many. Completes with their number when that is durable. */
void stream_purge(struct stream *, const struct stream_purge_request *, stream_done_fn, void *ctx,
                  int64_t now);
/* Deletes one message, and with `erase` overwrites its bytes. Completes when that is durable. */
void stream_remove(struct stream *, uint64_t seq, bool erase, stream_done_fn, void *ctx, int64_t now);
/* Replaces the configuration with a copy of one that has passed stream_config_check_update. `meta` is the
 * document that the store saves. Completes when the new limits are enforced and that is durable. */
void stream_update(struct stream *, const struct stream_config *, slice meta, stream_done_fn, void *ctx,
                   int64_t now);

/* A validated request for one message. It selects the last message that matches `last_by_subj`, or the
 * first at or after `seq` (or `start_time`) that matches `next_by_subj`, or the first at or after
 * `start_time`, or the message `seq`. */
struct stream_get_request {
    uint64_t seq;
    slice last_by_subj;
    slice next_by_subj;
    int64_t start_time; /* STORE_TIME_NONE: not given */
};
/* Loads one message into *m, which is valid until the next call into the stream or its store. Returns
 * STORE_OK, STORE_NOT_FOUND or STORE_EOF if there is none, STORE_AGAIN (see stream_when_ready), or the
 * store's error. If *safe is false, the result depends on writes that are not durable, and the caller must
 * delay its reply with stream_when_durable. */
enum store_rc stream_get(struct stream *, const struct stream_get_request *, struct store_msg *m, bool *safe);
/* Calls `fn` after the store's next completed disk read, to repeat a call that returned STORE_AGAIN. */
void stream_when_ready(struct stream *, stream_done_fn fn, void *ctx);

/* Serves a request on $JS.API.DIRECT.GET.<stream> (semantics 15). `subject` is the part of the request's
 * subject after the stream's name, or NULL. Replies go to the sink, possibly over several turns. */
void stream_direct_get(struct stream *, const struct stream_message *request, const slice *subject,
                       int64_t now);

/* Returns the current configuration, whose contents stream_update replaces. */
const struct stream_config *stream_config(const struct stream *);
const struct stream_traits *stream_traits(const struct stream *);
int64_t stream_created(const struct stream *);

/* Selects the optional lists of a stream's info, which can be long. A zeroed struct selects none. */
struct stream_list_options {
    bool deleted;   /* list deleted sequences */
    slice subjects; /* list subjects that match, from `offset` on, at most `limit` */
    uint64_t offset;
    uint64_t limit;
};
#define STREAM_LISTED_DELETES_MAX 10000000
struct stream_lists {
    slice subjects;   /* a JSON object, or empty */
    slice deleted;    /* a JSON array, or empty */
    uint64_t matches; /* the number of subjects that match (the `total` of the reply) */
};
/* Gets either a failure or the lists, which are valid during the call. */
typedef void (*stream_listed_fn)(void *ctx, const struct js_failure *, const struct stream_lists *);
/* Makes the lists and calls `done`: at once if they are short, else in a later turn, and never if the stream
 * ends before. A long list may or may not show the changes that are made meanwhile. */
void stream_list(struct stream *, const struct stream_list_options *, stream_listed_fn done, void *ctx,
                 int64_t now);

struct stream_info_options {
    const struct stream_lists *lists; /* NULL: none */
    uint64_t consumers;               /* the cluster-wide consumer count; 0: use stream_consumer_count */
    bool runs;                        /* The state also lists the server runs in midge_runs (runs.h). */
};
/* Writes the `state` of an info document. */
void stream_state_write(struct stream *, struct codec_json_writer *, const struct stream_info_options *);

/* Starts tracking how far these sources have been read, in place of the previous set. The names are those
 * of store/source_table.h. Returns STORE_OK, STORE_NO_MEMORY, or STORE_TOO_MANY for more than 65536 names. */
enum store_rc stream_track_sources(struct stream *, const slice *names, size_t count);
/* Takes a step of the backward search for source positions that have no record. Returns STORE_OK when all are
 * known. Call it again after STORE_MORE, and in a later turn after STORE_AGAIN. */
enum store_rc stream_track_step(struct stream *);
/* Returns how often the stream has lost its last messages to a failed write or a truncation. After each
 * loss the source positions must be found again. */
uint64_t stream_losses(const struct stream *);
/* Returns true if the store's durable watermark has reached `mark` and no rollback is pending. */
bool stream_is_durable(const struct stream *, uint64_t mark);
/* Calls `fn` with the position of each tracked source. */
void stream_each_source(const struct stream *, void *ctx,
                        void (*fn)(void *ctx, slice name, uint64_t seq, slice identity));

#endif
