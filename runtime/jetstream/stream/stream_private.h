/* stream_private.h: the state of a stream and the functions that its source files share. Private to this
 * directory. Everything runs on the stream's thread, and stream.h defines the terms.
 *
 * The sections below name the file that implements them. docs/internals/jetstream.md lists where each rule
 * lives. */
#ifndef JETSTREAM_STREAM_PRIVATE_H
#define JETSTREAM_STREAM_PRIVATE_H

#include "jetstream/config/document.h"
#include "jetstream/config/stream_store.h"
#include "jetstream/stream/awaited_copies.h"
#include "jetstream/stream/misses.h"
#include "jetstream/stream/bulk_removal.h"
#include "jetstream/stream/headers.h"
#include "jetstream/stream/history.h"
#include "jetstream/stream/inflight.h"
#include "jetstream/stream/jobs.h"
#include "jetstream/stream/consumer_registry.h"
#include "jetstream/stream/msg_ids.h"
#include "jetstream/stream/policy.h"
#include "base/hash.h"
#include "base/long_work.h"
#include "interest/transform.h"
#include "store/files.h"
#include "store/schedule_table.h"
#include "store/source_table.h"
#include "jetstream/stream/owed.h"
#include "jetstream/stream/reply_queue.h"
#include "jetstream/stream/tiering.h"
#include "mqtt/hooks.h"

#define BATCH_ID_MAX 64  /* bytes of an atomic batch's ID */
#define LAST_ID_MAX  512 /* bytes; a longer last message ID is known only while its message is stored */

/* The stream's subject transforms. Each is NULL if it is not configured. */
struct mappings {
    struct transform *input;
    struct transform *republish;
};

/* A callback of stream_when_ready. */
struct fetcher {
    stream_done_fn fn;
    void *ctx;
};

/* An update of a stream without replicas whose new limits are still being enforced. */
struct limit_change {
    bool running;
    int64_t began;
    struct store_cursor cursor;
    stream_done_fn done; /* The update's completion callback. May be NULL. */
    void *ctx;
};

struct policy_state {
    struct limit_change change;
    struct stream_policy current;
    struct store_limits in_store; /* differs from the current limits while the policy is suspended */
    bool ordered;
    bool suspended;
    bool uninformed;
    bool expiry_due;
    bool sweep_owed; /* policy_may_release has refused a removal */
};

/* A kind of long work, such as expiry, of which a stream has one instance. The stream itself holds its
 * progress. */
struct chore {
    struct long_task task;
    struct stream *stream;
    bool (*step)(struct stream *, size_t budget, int64_t now); /* returns true if more is to do at once */
};
enum { CHORES = 6 };

struct stream_tiering {
    struct tier_service *service; /* NULL: the stream can have no tier */
    struct env_loop *loop;
    const char *dir;
    bool had_limits; /* the tier enforced the limits in the last turn */
};

struct history_state {
    struct store *store; /* the file store that has the notes, or NULL */
    uint64_t through;    /* The notes that recovery has read cover the messages up to this sequence. */
    uint64_t closed_at;  /* The stream's last sequence at the last clean stop that the notes record. */
    uint64_t file_after; /* The newest notes file has the IDs of the messages after this sequence. */
    uint64_t settled;    /* the sequence of the last facts_settle */
    size_t pruned_to;    /* the number of facts after the last pruning */
    uint64_t deferrable; /* bytes of further messages whose notes may be deferred */
    /* The sequence of the last message with notes in the newest file, or 0. `noted_ts` is its timestamp. */
    uint64_t noted_seq;
    int64_t noted_ts;
    /* The range of sequences with erased messages whose IDs or subjects the history may still hold, or zeros.
     * The history is rewritten without them once write position `erased_mark` is durable. */
    uint64_t erased_first, erased_last, erased_mark;
    bool has_snapshot_ids;
    bool gained_sources; /* An update has given the stream its first sources since it was opened. */
    bool is_first_run;   /* This run created the stream, so FACT_RUNS need not list it (runs.h). */
    bool has_noted_run;  /* This server run is recorded already (runs.h), or needs no record. */
    /* The history has recorded a fact that can contain an erased message's ID or subject. */
    bool has_noted_text;
    struct byte_buf note;
};

struct stream {
    struct stream_config config;
    struct stream_options options; /* its `config` and slices are stale */
    struct codec_out domain;
    struct codec_out account;
    struct codec_out account_hash;
    struct consumer_stream view;
    struct codec_out ack_head; /* {"stream":"S","seq": */
    struct codec_out ack;
    struct store *store;
    struct tier *tier; /* The stream's tier, which then provides `store`, or NULL. */
    struct stream_tiering tiering;
    struct policy_state policy;
    struct stream_jobs jobs;
    bool leads;
    bool ended; /* stream_end was called: the store's hooks are ignored */
    bool ready;
    bool log_may_end; /* see stream_log_may_end */
    struct {
        bool holds_writers;
        uint64_t mark, last; /* The store's write position and last sequence when the sync began. */
    } sync;                  /* sync.h */

    /* State derived from the messages. It is rolled back with them. */
    struct msg_ids ids;
    uint64_t ids_through;             /* during recovery: `ids` covers the messages up to here */
    struct codec_out last_id;         /* The Nats-Msg-Id of the last accepted message. */
    bool last_id_lost;                /* The last message is gone, and its ID was not recorded. */
    struct codec_out proposed_id;     /* The Nats-Msg-Id of the last message in `inflight`. */
    uint64_t size_refusals;           /* see service.h */
    uint64_t losses;                  /* see stream_losses */
    bool rewound;                     /* a write has failed, and stream_roll_back has yet to succeed */
    struct schedule_table *schedules; /* NULL: the stream has none */
    bool schedules_stale;             /* a bulk removal may have removed schedules */
    bool schedules_invalid;           /* the table is invalid and must be rebuilt from all messages */
    bool schedules_scan;              /* the table is being rebuilt */
    /* When schedules are checked next. This is wall-clock time, like expire_at and forget_at. */
    int64_t schedule_at;
    struct facts facts;
    struct history_state history;
    /* The last timestamp from a snapshot, for stream_last_time. It is 0 again after the next sourced
     * message. */
    int64_t snapshot_last_ts;
    /* The running search through the stored messages, for the positions of sources that the stream has not
     * recorded as facts (docs/internals/history.md). NULL if there is none. */
    struct source_table *search;
    struct byte_buf saved_sources; /* sources.db, until the first search has ended */
    struct byte_buf source_names;  /* The names of the tracked sources, each after a u32 length. */

    struct consumer_registry consumer_registry;
    struct awaited_copies awaited_copies;
    struct mqtt_stream mqtt;
    struct reply_queue waiting;
    struct reply_queue owed;     /* see owed.h */
    struct inflight inflight;    /* proposed and not yet applied */
    uint64_t landed;             /* counts the messages that have left `inflight` by being applied */
    bool dropped_sourced_entry;  /* The log has dropped a sourced message under this leader. */
    struct atomic_batch *atomic; /* the open atomic batches */
    size_t atomic_open;
    size_t staged_bytes;
    struct fast_batch *fast;
    size_t fast_open;
    int64_t fast_at;
    int64_t atomic_at;     /* the earliest timeout of an atomic batch */
    struct byte_buf after; /* removals deferred until the current batch is stored */
    struct long_work work; /* the chores, direct gets and listings that are under way */
    struct chore chores[CHORES];
    struct bulk_removal *removal;             /* bulk_removal.h; or NULL */
    struct purge *purges;                     /* running and queued purges, oldest first */
    struct removal_request *removal_requests; /* all purges and deletes that have no reply yet */
    size_t postponed_removals;                /* how many removal requests wait for file descriptors */
    bool purging;        /* a purge step is running: its removals are reported together */
    unsigned on_request; /* not 0 while a delete or a rollup removes messages, and no limit does */
    struct fetcher *fetchers;
    size_t fetcher_count;
    bool fetched;
    bool in_turn;
    bool work_remains; /* the last turn left long work that is ready to continue */
    int64_t reserved;  /* bytes taken from the quota for the message that is being stored */
    int64_t expire_at;
    struct byte_buf expired; /* expired messages that may need delete markers */
    int64_t forget_at;       /* when message ids expire next */
    int64_t keeps_ids_since; /* When the count of message IDs first exceeded lasting_ids(), or 0. */
    /* The earliest time at which the leader may step down again for lack of disk space. */
    int64_t may_step_down_at;
    bool replicas_full; /* backpressure.h */
    /* The leader steps down in the next turn. Doing so at once would drop the batch of the publish in
     * progress. */
    bool steps_down;
    int64_t maintain_at;
    int64_t maintain_every;
    uint64_t maintained; /* the store's write position at the last check */
    int64_t wake_requested;
    uint64_t recover_from; /* during recovery: the next message to read; 0 until that is known */

    struct mappings mappings;
    uint64_t mapped;        /* subjects transformed so far */
    int64_t warn_of_age_at; /* The earliest time for the next warning that max_age will end a schedule. */
    int64_t future_at;      /* The earliest time of the next search for future-dated messages. */
    bool clock_confirmed;   /* A quorum has confirmed this server's clock since the stream was opened. */
    int64_t warn_full_at;   /* The earliest time for the next warning that a delete marker found no room. */
    struct misses misses;
    int64_t warn_again; /* The earliest time for the next warning about republishing, loops or schedules. */

    /* Scratch buffers for rewritten and republished messages. */
    struct codec_out copy_subject;
    struct codec_out copy_hdr;
    struct codec_out source_name;
    struct codec_out firing; /* the schedule that is firing; `fired` holds its message's data */
    struct codec_out fired;
    /* The schedule that was last found unreadable. The sequence is 0 if there is none. */
    struct byte_buf unreadable_subject;
    uint64_t unreadable_seq;
    struct codec_out subject;
    struct codec_out hdr[2];
    struct codec_out data;
};

/* ---- reply.c: replies, which wait in a reply_queue for durability ---- */

/* Returns the mark that covers all changes so far, or 0 if they are durable already. */
uint64_t reply_mark(const struct stream *);
/* Sends a reply to a publisher once `mark` is durable and all earlier replies are sent. Does nothing on a
 * follower, with no_ack, or for an empty subject. Like the functions below, it copies what has to wait. */
void reply_to_publisher(struct stream *, slice reply, slice payload, uint64_t mark);
/* Sends a republished message once `mark` is durable. */
void reply_republish(struct stream *, const struct stream_message *, uint64_t mark);
/* Sends the PubAck once message `seq` is durable. The failure of a later write does not affect it. */
void send_puback_when_durable(struct stream *, slice reply, slice payload, uint64_t seq);
/* Sends a PubAck with an error, like reply_to_publisher. */
void reply_error(struct stream *, slice reply, const struct js_failure *, uint64_t mark);
/* Works like reply_to_publisher even with no_ack, for a fast batch or a dead letter. */
void reply_despite_no_ack(struct stream *, slice reply, slice payload, uint64_t mark);
/* Sends a PubAck of an unreplicated stream after an fsync of all writes so far, despite a sync interval. */
void reply_when_synced(struct stream *, slice reply, slice payload);
/* Starts an fsync of all writes so far, and blocks publishers until it ends. Returns true if it has ended. */
bool stream_begin_sync(struct stream *);
/* Sends the reply to a direct get once all changes so far are durable. */
void reply_to_get(struct stream *, const struct stream_message *);
/* Sends the queued replies whose mark is durable, and errors for those that were rolled back. */
void reply_send_due(struct stream *);

/* ---- incoming.c: an incoming message while it is validated and rewritten ---- */

enum rollup { ROLLUP_NONE, ROLLUP_SUBJECT, ROLLUP_ALL };

/* An incoming message. Its slices point into the entry or into the stream's scratch buffers, so only one
 * message can be rewritten at a time. */
struct incoming {
    struct stream *s;
    const struct stream_entry *entry;
    int64_t now;
    int64_t ts;    /* the message's timestamp */
    slice subject; /* after the stream's transform */
    slice hdr;     /* as it will be stored */
    slice data;
    struct headers headers;       /* of hdr */
    bool admitted;                /* a leader or a batch commit has validated it */
    const struct inflight *batch; /* during admission: the earlier messages of its batch */
    enum rollup rollup;
    int64_t ttl;           /* seconds, as the store takes it */
    slice total;           /* a counter's new value */
    uint64_t duplicate_of; /* with VERDICT_DUPLICATE: the sequence of the original */
    struct js_failure *why;
    uint64_t seq;        /* set by history_begin, unless the message cannot change the history */
    uint64_t notes_from; /* The offset at which the message's notes begin, or 0 if it has none. */
    bool replayed;       /* the store has or had the message as `seq` */
    bool checked;        /* validation has passed */
    bool no_interest;
    enum header unmet;  /* with error 10071: the header whose expectation failed */
    bool reveals_state; /* the error reveals the stream's state, so it waits for durability */
};

enum verdict {
    VERDICT_PASS,
    VERDICT_REFUSED,
    VERDICT_DUPLICATE,
    VERDICT_LATER, /* the store must read from disk first; nothing has changed */
};

/* Fills in the subject, headers and data from the entry. Applies the subject transform, and drops a status
 * line and the header that an import adds. Returns false on allocation failure. */
bool incoming_begin(struct incoming *);
/* Set or remove a header. Both return false on allocation failure, and the caller then refuses the
 * message. */
bool incoming_set_header(struct incoming *, enum header, slice value);
bool incoming_remove_header(struct incoming *, enum header);

/* ---- rules.c ---- */

/* id_window returns how long the stream keeps message IDs, and keeps_id whether it keeps this message's ID. A
 * stream with sources and no duplicate window keeps the IDs of publishes, but not of copied messages. */
int64_t id_window(const struct stream *);
bool keeps_id(const struct stream *, slice hdr);
/* Returns how many of its newest ids the stream keeps beyond the duplicate window. MQTT's stream needs them
 * because a client may repeat the release of a QoS 2 message after an outage of any length. */
size_t lasting_ids(const struct stream *);
/* Returns the time up to which recovery need not read messages for their ids. `last` is the time of the
 * stream's last message. */
int64_t ids_expired_at(const struct stream *, int64_t last, int64_t now);

/* These record the error in the message's `why` and return VERDICT_REFUSED. */
enum verdict refuse(struct incoming *, enum js_error);
enum verdict refuse_text(struct incoming *, enum js_error, const char *text);
enum verdict refuse_sequence(struct incoming *, enum header said, uint64_t actual); /* 10071 */
enum verdict refuse_no_memory(struct incoming *);

/* Each rule checks one condition of semantics 1.4. Some also fill in or rewrite the message. */
enum verdict rule_record_size(struct incoming *);
enum verdict refuse_if_store_is_behind_tier(struct incoming *);
enum verdict rule_sealed(struct incoming *);
enum verdict rule_size(struct incoming *);
enum verdict rule_header_size(struct incoming *);
enum verdict rule_expected_stream(struct incoming *);
enum verdict rule_ttl_allowed(struct incoming *);
enum verdict rule_expected_subject_seq(struct incoming *);
enum verdict rule_no_source(struct incoming *);
enum verdict rule_duplicate(struct incoming *);
enum verdict rule_expected_last_id(struct incoming *);
enum verdict rule_rollup(struct incoming *);
/* Returns the rollup that the header requests, whether or not the stream allows it. */
enum rollup rollup_requested(const struct incoming *);
enum verdict rule_server_room(struct incoming *);
enum verdict rule_ttl(struct incoming *);
enum verdict rule_increment(struct incoming *); /* counter.c */
enum verdict rule_counter(struct incoming *);
/* Returns true if rule_counter would return VERDICT_LATER. */
bool counter_must_wait(const struct incoming *);
/* Returns the value in a counter message that was already summed, or an empty slice. */
slice counter_total(const struct incoming *);
enum verdict rule_schedule(struct incoming *); /* scheduler.c */
enum verdict rule_scheduler(struct incoming *);

/* ---- admit.c ---- */

/* Validates a message that is about to be stored. An admitted message gets only the checks that every replica
 * repeats. */
enum verdict stream_validate(struct incoming *);
/* Validates a message against the stream and the entries in flight, before the leader proposes it. */
enum verdict stream_admit(struct incoming *);
/* Validates a message like stream_admit, also against the earlier messages of its batch. Adds it to
 * `batch` if it passes. */
enum verdict stream_admit_with(struct incoming *, struct inflight *batch);
/* Checks that the server has room, and the account has room for `bytes` beside what is proposed and not yet
 * applied. Reserves nothing. */
enum verdict admit_quota(struct incoming *, uint64_t bytes);
/* Reserves bytes in the account's quota. A dead letter may be allowed to use the account's overdraft, and the
 * writes of mqtt/stream/drain.c may exceed the quota. */
enum js_error quota_reserve(const struct incoming *, int64_t bytes);
/* Runs the checks that precede admission or batching: sealed stream, quota and message size. */
enum verdict batch_check_first(struct incoming *);

/* Checks a mirrored message against the stream's own seal, sizes, limits and quotas. The origin has acted on
 * its headers already. */
enum verdict admit_mirrored(struct incoming *);

/* ---- atomic_batch.c ---- */

/* Adds a message to its atomic batch, and stores or proposes the batch at its commit. Returns false if the
 * message must be offered again (VERDICT_LATER). */
bool atomic_publish(struct incoming *);
/* Abandons the batches that have timed out, each with an advisory. */
void atomic_batches_expire(struct stream *, int64_t now);
/* Discards all open batches without a reply or an advisory. */
void atomic_batches_drop(struct stream *);
/* Returns the inactivity timeout of both kinds of batch, in nanoseconds. */
int64_t batch_timeout(const struct stream *);

/* ---- fast_position.c ---- */

enum fast_operation { FAST_START, FAST_APPEND, FAST_COMMIT, FAST_END, FAST_PING };
/* The position of a message in its fast batch, as its reply subject encodes it. */
struct fast_position {
    bool good; /* false: the reply subject is malformed, and the other fields are invalid */
    bool gap_ok;
    enum fast_operation op;
    uint16_t flow; /* the publisher's maximum number of messages between two acks */
    uint64_t seq;
    slice id;
};
#define FAST_REPLY_MAX 4096
/* Returns true and fills in the position if the reply subject makes the message part of a fast batch. If
 * an import has moved that subject into a header, it is decoded into `text`. */
bool fast_position_read(const struct stream_message *, char text[FAST_REPLY_MAX], struct fast_position *);

/* ---- fast_batch.c ---- */

/* Handles a message of a fast batch. Returns false if it must be offered again (VERDICT_LATER). */
bool fast_publish(struct incoming *, const struct fast_position *);
/* Updates the fast batch of a committed message that was stored as `seq`, or refused if that is 0. Returns
 * true if the batch has dealt with the reply, so that the caller sends no PubAck. */
bool fast_applied(const struct incoming *, uint64_t seq);
/* Abandons the batch of a proposal that will never be committed. Its publisher gets an error for its next
 * message. */
void fast_lost(const struct incoming *);
/* Resets the open batches after a change of leader. A new leader sends each publisher its position. */
void fast_batches_lead(struct stream *, int64_t now);
void fast_batches_expire(struct stream *, int64_t now);
void fast_batches_drop(struct stream *);
/* Fails the fast batches that lose messages in a rollback of the store's writes from position `from` on.
 * Messages up to `kept_seq` survive the rollback. A failed batch's next message gets the error. */
void fast_batches_fail(struct stream *, uint64_t from, uint64_t kept_seq, enum store_rc);

/* ---- publish.c ---- */

/* Proposes a message and counts it as in flight. Returns false if it cannot be proposed now. */
bool propose_message(const struct incoming *, const struct stream_entry *);
/* Stops counting a message as in flight, because it was committed or dropped. */
void inflight_resolved(struct incoming *);
/* Writes the PubAck that reports a failure. */
void reply_write_failure(slice stream, const struct js_failure *, struct codec_out *);

/* ---- apply.c ---- */

/* Returns true if the stream has interest retention and no consumer on this server wants the message. */
bool incoming_is_unwanted(const struct incoming *);

/* Sends the PubAck once the message is durable. */
void reply_puback(const struct incoming *, uint64_t seq, bool duplicate);
/* Reports the outcome to sink.trace if the message is traced. */
void trace_outcome(const struct incoming *);

/* Returns true if the stream has a Raft log. */
static inline bool is_replicated(const struct stream *s)
{
    return s->options.log.propose != NULL;
}

/* Returns true while a bulk removal or a change of limits is running in steps. Other changes should wait,
 * because they would have to complete that work in one call. */
static inline bool stream_defers_changes(const struct stream *s)
{
    return s->removal != NULL || s->policy.change.running;
}

static inline uint64_t stream_last(const struct stream *s)
{
    struct store_state st;
    store_state(s->store, &st);
    return st.last;
}

/* The bytes that a message takes in a store (semantics 3.1). */
uint64_t message_size(enum store_kind, slice subject, slice hdr, slice data);
/* Sets *last to the last sequence that matches a subject or wildcard pattern, or to 0. */
enum store_rc stream_last_of(struct stream *, slice subject, uint64_t *last);

/* ---- stream.c ---- */

void stream_log(struct stream *, int level, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Rolls back the derived state after a failed write, and does nothing otherwise. Call it before any
 * change. Returns false if the rollback is incomplete; nothing may be stored then. */
bool stream_roll_back(struct stream *, int64_t now);
/* Returns the earlier of two times, ignoring STORE_TIME_NONE. */
static inline int64_t sooner(int64_t a, int64_t b)
{
    return a == STORE_TIME_NONE || (b != STORE_TIME_NONE && b < a) ? b : a;
}

/* ---- expiry.c ---- */

/* Implements store_hooks.expired: queues the message for a removal or a delete marker. */
void on_expired(void *ctx, const struct store_msg *, enum store_expire_why, bool last_of_subject);
/* Expires the stream's first messages if their timestamps are in the future, and a later message is older
 * than max_age. Returns when to call this again, or STORE_TIME_NONE. */
int64_t expire_future_dated_messages(struct stream *, int64_t now);
/* Removes the messages that on_expired has queued. Older messages on the same subjects stay, because they may
 * be waiting for their dead letters (jobs.h). */
void expiry_remove_queued_messages(struct stream *, int64_t now);
/* Takes one step of expiry. Returns true if more messages are due. */
bool expire(struct stream *, size_t budget, int64_t now);
/* Advances `expire_at` for a message that was just stored. */
void expiry_stored(struct stream *, int64_t ttl_s, int64_t ts);

/* ---- policy.c ---- */

void policy_start(struct stream *);
/* Gives the store the JSON document `meta` of a new configuration and, in local mode (policy.h), its
 * limits. */
enum store_rc policy_configure(struct stream *, const struct stream_config *, slice meta, int64_t now);
/* Calls `done` when the limits of the last policy_configure are enforced and that is durable. */
void policy_after_change(struct stream *, stream_done_fn done, void *ctx);
/* Enforces new limits for a turn. Returns true if more remains. */
bool policy_change_step(struct stream *, size_t budget, int64_t now);
/* Call when `expire_at` has come. Returns false, and clears `expire_at`, if expiry is left to the log. */
bool policy_expires_by_clock(struct stream *);
/* In local mode, removes what had expired when the leader took a message at `ts`. */
void policy_expire_before(struct stream *, int64_t ts);
/* Returns true if the leader may skip the message: no consumer wants it, and this server knows them all. */
bool policy_skips(const struct incoming *);
/* Returns true if this replica may remove, or propose to remove, a message that no consumer needs. */
bool policy_may_release(struct stream *);

/* ---- republish.c ---- */

/* Compiles the transforms. Returns false on allocation failure or if the configuration is invalid. */
bool mappings_make(struct mappings *, const struct stream_config *);
void mappings_free(struct mappings *);
/* Applies the input transform. The result is valid until the next call. */
slice map_input(struct stream *, slice subject);
/* Returns true and sets *to if this replica republishes messages on the subject. */
bool republish_to(struct stream *, slice subject, int64_t now, slice *to);
/* Republishes the message to `to` once `mark` is durable. `last` is the previous sequence on the subject, or
 * 0. */
void republish(struct stream *, slice to, const struct store_msg *, uint64_t last, uint64_t mark);
/* Like republish, but passes a reply subject to the sink's `republish`. That subject tells the sink that a
 * stored MQTT copy follows (mqtt/stream/republish.c). */
void republish_with_reply_subject(struct stream *, slice to, slice reply, const struct store_msg *,
                                  uint64_t last, uint64_t mark);
/* Appends the message's headers and those that a republish or a direct get adds (Nats-Stream, Nats-Subject,
 * Nats-Sequence, Nats-Time-Stamp), without the final empty line. */
void headers_of_copy(struct codec_out *, slice stream, const struct store_msg *);
void header_put_number(struct codec_out *, const char *name, uint64_t value);

/* ---- stream.c: timers and helpers ---- */

/* Requests a turn through sink.wake_at, unless that time is already requested. */
void stream_wake(struct stream *, int64_t at);
/* Takes the task's first step, and the others in the next turns. The stream's end cancels it. */
void stream_start_task(struct stream *, struct long_task *, int64_t now);
/* Translates the result of a store call that takes a cursor. */
static inline enum long_step step_result(enum store_rc rc)
{
    return rc == STORE_MORE ? LONG_MORE : rc == STORE_AGAIN ? LONG_WAIT : LONG_DONE;
}
void out_set(struct codec_out *, slice bytes);

/* Returns the hooks through which a tier reports to the stream. The local store reports to the tier through
 * stream_store_hooks. */
struct store_hooks stream_own_hooks(struct stream *);

/* In positions.c: notes that the facts do not cover the messages. Returns false on allocation failure. */
bool positions_mark_unsearched(struct stream *);

/* ---- tiering.c ---- */

/* An update calls tiering_prepare_update before it changes anything, and tiering_updated afterwards. */
enum store_rc tiering_prepare_update(struct stream *, const struct stream_config *next);
void tiering_updated(struct stream *);
/* Runs the tier's work for this turn. Returns the time at which the tier needs another turn, or
 * STORE_TIME_NONE. */
int64_t tiering_turn(struct stream *, int64_t now);
/* Returns the result of a request's read, with STORE_UNAVAILABLE if the request should wait no longer. */
enum store_rc tiering_result(const struct stream *, enum store_rc);
/* These pass the call on to the stream's tier (tier/tier.h), and do nothing if it has none. */
enum store_rc tiering_roll_back(struct stream *);
void tiering_step_down(struct stream *);
uint64_t tiering_subjects_not_in_store_state(const struct stream *);
/* These pass the call on to the stream's tier (tier/tier.h). The stream must have one. */
void tiering_on_local_store_changed(struct stream *, int64_t msgs, int64_t bytes, uint64_t seq,
                                    slice subject);
void tiering_on_local_store_progress(struct stream *, enum store_rc);
enum store_rc tiering_last_seq_of_subject(struct stream *, slice subject, bool may_wait, uint64_t *last);
bool tiering_has_saved_rollup(const struct stream *, uint64_t seq);
bool tiering_is_recovering(const struct stream *);
bool tiering_is_recovery_unfinished(const struct stream *);
/* Writes the member midge_tier of a stream's state, if it has one. */
void tiering_write(struct stream *, struct codec_json_writer *);

/* ---- removal_requests.c ---- */

/* Removes a message and sets *removed. If nothing was removed, `why` receives the client's error. `why`
 * may be NULL. */
enum store_rc remove_one(struct stream *, uint64_t seq, bool erase, struct js_failure *why, bool *removed);
/* Takes one step of the oldest purge. Returns true if more work is ready. */
bool purge_step(struct stream *, size_t budget, int64_t now);
void removals_retry_postponed(struct stream *, int64_t now);
/* After a rollback, keeps postponed requests from removing new messages that reuse sequences after `last`. */
void removals_clamp_to_last_seq(struct stream *, uint64_t last);
void removals_free_requests(struct stream *);

/* ---- bulk_removal.c ---- */

/* Removes the messages before `seq` on the subject, or on all subjects if it is empty. A large removal
 * continues in steps, except in a tiered stream. */
enum store_rc bulk_removal_roll_up(struct stream *, slice subject, uint64_t seq);
/* Notes a message of an atomic batch, whose rollup and limit per subject wait for the batch's end. */
enum store_rc bulk_removal_after_batch(struct stream *, uint64_t seq, enum rollup, slice subject);
/* Makes the removals that bulk_removal_after_batch has recorded, in steps if they are many. The limits of the
 * whole stream are enforced last. */
enum store_rc bulk_removal_end_batch(struct stream *);
/* Takes the next step. Returns true if more work is ready. */
bool bulk_removal_step(struct stream *, size_t budget, int64_t now);
/* Abandons the removal, if there is one. */
void bulk_removal_end(struct stream *);

/* ---- scheduler.c ---- */

/* Returns true if these headers make a message a schedule, which retention must keep for the stream. */
bool schedule_is_needed(const struct stream *, slice hdr);
/* Returns true if the message is a schedule, or if the schedule table is not complete yet. */
bool schedule_may_be_needed(const struct stream *, slice subject, uint64_t seq);
/* Updates the schedule table for a message that was just stored. */
void schedules_stored(struct stream *, const struct store_msg *, int64_t now);
/* Takes one step of rebuilding the table from the messages. Returns STORE_MORE or STORE_AGAIN until it is
 * complete. */
enum store_rc schedules_recover(struct stream *, int64_t now);
/* Fires due schedules within the budget. Returns true if more work is ready. */
bool schedules_fire(struct stream *, size_t budget, int64_t now);
/* Sets `schedule_at` from the table. */
void schedules_plan(struct stream *, int64_t now);
/* Returns the subject of the schedule that the message removes, or an empty slice. */
slice schedule_ended_by(const struct incoming *);
/* Records what the message does to a schedule, for history_begin. */
bool schedules_note(struct incoming *);
/* Applies a FACT_SCHEDULE to the table. Unless it is `exact`, the table may know of a later firing. */
void schedules_follow(struct stream *, const struct fact *, bool exact);
bool schedule_fact_is_obsolete(void *stream, const struct fact *);
/* Read and write sched.db. schedules_write returns false if the table may not be saved now. */
void schedules_read(struct stream *, slice bytes);
bool schedules_write(const struct stream *, struct byte_buf *);

/* ---- history.c. Here and in the next two sections, false means an allocation failure. ---- */

/* Records the history of a validated message, just before it is stored. Call history_abort if this call or
 * the write to the store fails. */
bool history_begin(struct incoming *);
void history_abort(const struct incoming *);
/* Sets a fact of the message in history_begin. */
bool history_note(struct incoming *, enum fact_kind, slice name, slice value);
/* Sets a fact on this replica. */
bool history_set(struct stream *, const struct fact *);
/* Drops the history of the messages after `last`, which the store has lost. */
void history_undo(struct stream *, uint64_t last);
/* Settles and prunes the facts, and writes a checkpoint if one is due. Call it in each turn, before the
 * commit. */
void history_turn(struct stream *);
/* Takes the ID and the subject of a message that has just been erased out of the history. */
void history_forget_erased_message(struct stream *, uint64_t seq);
/* Returns whether `id` equals the last message ID `last`, which an erase may have turned into a digest. */
bool history_matches_last_msg_id(slice last, slice id);
struct batch_range {
    uint64_t first, last;
    int64_t ts;
};
/* Returns the last atomic batch that a stream without replicas has begun to store, or zeros. */
struct batch_range history_last_batch(const struct stream *);
/* Returns how many messages of an incomplete atomic batch an unreplicated stream holds if it ends at `last`,
 * or 0. */
uint64_t history_batch_part(const struct stream *, uint64_t last);
/* Returns the last FACT_BATCH through sequence `last`. Returns NULL if there is none, and in a replica or a
 * mirror, which gets the rest of a batch again. */
const struct fact *history_batch_at(const struct stream *, uint64_t last);

/* ---- history_log.c ---- */

bool history_log_is_used(const struct stream *);
/* Loads the notes of a store that ends at `last`. Logs and ignores unusable ones. */
enum store_rc history_log_read(struct stream *, uint64_t last, int64_t now);
/* Reads the IDs whose notes were deferred at a crash. Blocks on the disk. */
enum store_rc history_log_find_deferred(struct stream *, int64_t now);
/* Replaces a log that has lost deferred notes by a failed write, before a removal can follow. */
bool history_log_after_failure(struct stream *);
/* Counts a message that is about to be stored. */
void history_log_count(const struct incoming *);
/* Replaces a stale log. Call it before the store uses another sequence. */
bool history_log_prepare(struct stream *);
/* Begins the notes of a message, unless they have been begun already. */
bool history_log_message(struct incoming *);
/* Begins the notes of a message with its ID, in place of history_log_message. */
bool history_log_id(struct incoming *, slice id);
bool history_log_fact(struct stream *, const struct fact *);
void history_log_retract(const struct incoming *);
/* Makes the next commit write the notes even without a message. */
void history_log_flush(struct stream *);
/* Reports a change of the history that no note describes, so that a checkpoint follows. */
void history_log_invalidate(struct stream *);
/* Removes the notes of a replica whose snapshot has its history. */
void history_log_retire(struct stream *);
/* Writes a checkpoint if one is due. */
void history_log_turn(struct stream *);
/* Replaces all files of the history's log by a checkpoint. Returns false if it must be called again. */
bool history_log_rewrite(struct stream *);
void history_log_close(struct stream *);

/* ---- absent_consumers.c ---- */

/* Records a change of the workers of a work queue that has a mirror or source, or that a restored interest
 * stream has its consumers again. Call it in each turn. */
void absent_note_workers(struct stream *);
/* Records that the durables of a restored stream have been assigned. Call it in each turn. */
void absent_note_assignments(struct stream *);
/* Returns true if this replica leads, and still awaits the assignments of a restored stream's durable
 * consumers. */
bool absent_awaits_assignments(const struct stream *);
/* Records that a consumer has joined, has changed or is deleted. */
void absent_note_consumer(struct stream *, const struct consumer_config *, bool deleted);
/* Finds the consumers that a restart has ended, after the others have joined. */
void absent_find_lost(struct stream *);
/* Appends, for a backup of an interest stream, the fact that makes the restored stream wait for its
 * consumers. */
void absent_write_awaited(const struct stream *, struct byte_buf *facts);
/* These return true if a sweep has to keep the message for a consumer that is not there. */
bool absent_awaited_may_need(const struct stream *, uint64_t seq);
bool absent_unassigned_may_need(const struct stream *, uint64_t seq);
bool absent_worker_may_need(const struct stream *, uint64_t seq);
bool absent_consumer_may_need(const struct stream *, uint64_t seq, slice subject);

/* ---- positions.c ---- */

/* Keeps sources.db for the first search in a store that ends at `last`. */
bool positions_open(struct stream *, slice file, uint64_t last);
/* Starts the search for the positions that have no fact. */
enum store_rc positions_begin(struct stream *);
/* Records the source position in a sourced message's headers, for history_begin. */
bool positions_note(struct incoming *);
/* Returns true if the stream knows a later position than this FACT_POSITION, as during a replay. */
bool position_is_outdated(const struct stream *, const struct fact *);
/* Appends sources.db: as of the last durable message, or with `backup_facts` as of the last one. */
void positions_write(const struct stream *, slice backup_facts, slice backup_ids, struct byte_buf *);

/* ---- recover.c ---- */

/* Takes one step of recovery after stream_open, and sets `ready` after the last. Returns true if the next
 * step can follow at once, and false if there is none or it waits for a read of the store. */
bool recover_step(struct stream *, int64_t now);
/* Truncates an atomic batch that lacks its commit at the end of the store. May block on the disk. Does
 * nothing on a replicated stream. */
enum store_rc recover_tail(struct stream *, int64_t now);
/* Repeats the removals of the last write, whose records a crash or a failed write may have cut off. */
enum store_rc recover_rollups(struct stream *);
/* Skips the sequences that a lost last block may have had, so that none names two messages. */
enum store_rc recover_lost_sequences(struct stream *, int64_t now);
/* Rolls back the messages after sequence `last` of a stream without replicas, whose batch or rollup has
 * failed with `rc`. A file store also fails its other changes that are not durable. It keeps a complete write
 * that is already durable. */
void recover_from_partial_write(struct stream *, uint64_t last, enum store_rc rc, int64_t now);
/* Reads the last message id from the store, whose last sequence is `last`. */
void recover_last_id(struct stream *, uint64_t last);

#endif
