/* consumer_private.h: the state of a consumer and the functions that its source files share. Private to this
 * directory. Everything runs on the stream's thread, and consumer.h defines the terms.
 *
 * The consumer_store holds what survives a restart: the pending messages, their delivery counts and the
 * floor. Everything in struct consumer exists only on the leader and can be rebuilt from that store. The
 * sections below name the file that implements them; info.c implements only public functions. */
#ifndef JETSTREAM_CONSUMER_PRIVATE_H
#define JETSTREAM_CONSUMER_PRIVATE_H

#include "base/duration.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/js_time.h"
#include "jetstream/consumer/consumer.h"
#include "store/listing.h"
#include "base/due_heap.h"
#include "base/names.h"
#include "jetstream/consumer/seq_queue.h"

#define MS INT64_C(1000000)

/* Durations from a configuration or a client are clamped to this, so that adding them to a time cannot
 * overflow. */
#define SPAN_MAX (INT64_C(100) * 365 * 24 * 3600 * NS_PER_SECOND)

#define PIN_ID          22 /* characters of a pin, and of an advisory's id */
#define NO_LIMIT        1000000
#define FLOW_WINDOW_MAX (32 << 20)
#define FLOW_WINDOW_MIN (2 << 20)

/* The deadlines that share the consumer's one timer. consumer.timers holds their times, or CONSUMER_IDLE. */
enum timer {
    TIMER_READY,     /* something may be delivered */
    TIMER_ACK_WAIT,  /* a pending message may be due again */
    TIMER_REQUESTS,  /* a pull request expires or needs a heartbeat */
    TIMER_HEARTBEAT, /* A push consumer's idle heartbeat is due. */
    TIMER_PAUSE,
    TIMER_PIN,
    TIMER_INACTIVE,
    TIMER_FLOOR, /* check whether the stream's limits have removed pending messages */
    TIMER_FLUSH, /* write the state */
    TIMER_DEAD_LETTERS,
    TIMER_REDRIVE, /* a redrive or release goes on, or its request times out */
    TIMER_EXPIRY,  /* the oldest undelivered message reaches midge.expire_after */
    TIMER_UNREAD,  /* check whether a client reads the backlog */
    TIMER_MEMBERS, /* check whether the members of a shared subscription are still there */
    TIMERS
};

/* A waiting pull request. */
struct request {
    struct request *prev, *next;
    int64_t left; /* The number of messages that the request still wants. */
    int64_t delivered;
    int64_t bytes_left; /* 0: no limit */
    int64_t expires;    /* a time; 0: never */
    int64_t heartbeat;
    int64_t heartbeat_at;
    /* For a no_wait request, the time at which it stops waiting for acks at max_ack_pending; otherwise 0. */
    int64_t acks_until;
    int64_t absent_since; /* when its reply subject lost its subscriber, while it is set aside */
    int64_t ticket;       /* The pull waits for consumer_on_replica_up_to_date with at least this number. */
    int64_t min_pending;
    int64_t min_ack_pending;
    uint64_t worker;  /* the connection that has sent the request; see struct workers */
    uint8_t priority; /* PRIORITY_LAST if the request is not JSON */
    bool no_wait;
    bool no_batch; /* it named no batch size: it gets one message, and statuses report 0 as left */
    bool blocked;  /* its last delivery met backpressure */
    bool has_id;
    uint8_t id[PIN_ID]; /* its pin id; zeroed if that had the wrong length */
    slice group;        /* like `reply`, points into `text` */
    slice denied;       /* the deny entries of the pull's client, each followed by a space */
    bool is_checked; /* The pull's client is on this server, and its connection applies the deny entries. */
    slice reply;
    uint8_t text[];
};
#define PRIORITY_LAST 255

/* The queue of waiting pull requests. */
struct waiting {
    struct request *first, *last;
    int64_t count;
    int64_t no_wait; /* how many of the requests have no_wait */
    /* The requests whose reply subject has lost its subscriber, newest first. `count` and `no_wait` exclude
     * them. */
    struct request *absent;
    int64_t absent_count;
    int64_t swept; /* when a full queue was last checked for dead requests */
};

/* The last message of each subject up to consumer_state.lasts_through, by rising sequence. The list exists
 * while the consumer has not passed that sequence. */
struct last_list {
    struct store_lasts list;
    uint64_t left;   /* the number of its sequences */
    bool loading;    /* the store has not listed all of them yet; the consumer is `counting` meanwhile */
    bool stale;      /* the list must be read from the store again before it is used */
    bool is_listed;  /* The store has listed all. Redriven copies in the list may need replacing. */
    bool sets_start; /* a new consumer starts at the first entry, once the list is loaded */
};

/* A second flow control request, sent at the end of a window to measure the link. Its reply takes longer than
 * the reply to the first request by the time that the link needs for the bytes between them, whatever else is
 * queued for the link. */
struct flow_probe {
    int64_t asked_at;
    int64_t between;    /* bytes */
    int64_t first_took; /* the time that the reply to the first request took; 0: it has not come */
    uint8_t id[4];
    bool open;
};

struct flow {
    int64_t bytes;  /* delivered and not yet confirmed */
    int64_t asked;  /* the part of `bytes` that the outstanding request covers */
    int64_t window; /* 0: no flow control */
    /* The time at which the last request was sent or, if that is later, at which `bytes` rose from 0. */
    int64_t asked_at;
    int64_t fastest;   /* The shortest round trip of a flow control request, or 0 before the first reply. */
    uint8_t id[4];     /* end of the outstanding request's subject */
    bool open;         /* a request is outstanding */
    bool queued;       /* the last reply has waited in a queue, so probes decide about the window */
    int64_t byte_cost; /* ns that a byte took in the latest probe; 0: unknown */
    struct flow_probe probe;
    bool awaits_pause; /* If deliveries pause for ACK_DELAY, TIMER_HEARTBEAT requests acks instead. */
    uint64_t replies;  /* The number of flow control requests that got a reply. */
    int64_t report_at; /* The earliest time for the next push_send_mirror_heartbeat_if_due. */
};

/* Records which client got each delivery. A `worker` value is the client's connection ID, with an index into
 * `servers` in the top byte, or 0 if the client is unknown. */
struct workers {
    /* From message `first` on, first deliveries went to the client `worker`. Ranges are sorted by `first`. */
    struct worker_range {
        uint64_t first, worker;
    } *ranges;
    size_t count, cap;
    struct worker_range last; /* A copy of the last range, which the fast path of a delivery reads. */
    /* Maps each message that `ranges` does not cover to its client, in `a`. `b` is normally 0. If a deny list
     * withheld the message, `b` is its recorded delivery time. If its ack_wait has expired, `b` is the
     * bitwise complement of that time. */
    struct seqmap others;
    uint64_t withheld; /* the sequence of one message that a deny list withholds, or 0 */
    char *deny_entry;  /* the deny entry that withholds that message, or NULL if it is not known */
    char **servers;
    size_t server_count;
};

/* Counts the messages that a stream limit removed before they were acked, under this leader (missed.c). */
struct missed {
    uint64_t count;
    uint64_t without_letter; /* those that got no dead letter despite midge.dead_letter */
    uint64_t through;        /* Missed messages at the stream's front are counted up to here. */
    int64_t lost_at;         /* When a limit last removed a message for which no ack can come, or 0. */
    int64_t log_at[2]; /* The earliest times for the next log line: [0] notice level, [1] warning level. */
};

struct consumer {
    const struct consumer_stream *stream;
    const struct consumer_sink *sink;
    void *ctx;
    struct consumer_store *store;
    const struct consumer_state *state; /* The state inside `store`. */
    struct consumer_config config;
    struct consumer_settings settings; /* The midge settings, parsed from `config`. */
    bool has_granted_pulls;            /* A user with grants has pulled, so deliveries need a grant check. */
    bool is_granted; /* A user with grants made the consumer, so its ack subjects are flagged for checks. */
    int64_t created;
    bool is_new; /* no info has been written yet; `begun` is the starting position */
    struct consumer_position begun;

    int64_t timers[TIMERS];
    int64_t wake_requested; /* the time last given to sink.wake */
    bool budget_spent;      /* the last turn delivered as many messages as it was allowed to */

    struct filter_index *filters; /* NULL: there are few filters, which are tried one by one */
    struct store_filter_index filters_for_store;
    struct {
        uint64_t from, before;
    } gap; /* no message in from..before-1 matches; searches and counts jump over it */

    uint64_t next; /* stream sequence: everything below has been considered */
    struct last_list lasts;
    uint64_t ahead;             /* matches in next..counted that are not part of `lasts` */
    struct seqmap foreign;      /* the messages counted in `ahead` that were redriven for another consumer */
    uint64_t counted;           /* The last stream sequence that `ahead` covers. */
    struct store_cursor cursor; /* The position of the running count in the store. */
    bool counting;
    bool count_has_failed;
    bool seeking;  /* seek_start has yet to succeed; the consumer is `counting` meanwhile */
    bool fetching; /* the store has returned STORE_AGAIN */

    struct seq_queue again;   /* The messages that are due for redelivery, in delivery order. */
    uint64_t removals_seen;   /* The stream's number of removals at the last check_refiltered. */
    uint64_t last_queued;     /* The highest queue position that a REMARK_QUEUED records. */
    struct seq_queue revived; /* exhausted messages that a raised max_deliver allows again */
    bool revives;             /* The result of may_revive when `revived` was filled. */
    /* The pending messages whose last delivery reached no client. `b` is that delivery's time. */
    struct seqmap unsent;
    struct due_heap due;
    int64_t stamp_offset; /* the delivery times in the state minus their monotonic times */
    /* The records with which undo.c restores the consumer after a rollback of the stream. */
    struct byte_buf undo, undo_positions;
    struct {
        uint64_t mark; /* the store's `written` at the creation or the last reset, or 0 */
        /* The sequence at which to restart after a rollback, or 0 to use the deliver policy. */
        uint64_t next;
    } undo_start;
    uint64_t unchecked_from; /* pending messages from here on may have left the stream; UINT64_MAX: none */

    /* The key index. NULL if the consumer is not ordered, or the index is not built yet. */
    struct order *order;
    struct dead_letters *dead; /* NULL: there has been no dead letter */
    struct redrive *redrive;   /* NULL: no redrive or release is running */
    struct redriven *redriven; /* NULL until the first redrive. */
    uint64_t redrive_requests; /* A counter that numbers the requests which redrives send. */
    int64_t
        no_redrive_since; /* the wall time at which a redrive last deleted a letter, or this leader began */
    struct missed missed;
    /* The cache of consumer_oldest_unacked_timestamp: the sequence and timestamp of the message that it last
     * found, and the consumer's `next` at that time. */
    struct {
        uint64_t seq, next;
        int64_t ts;
        bool is_reading; /* The store is still reading the oldest message from the disk. */
    } oldest;
    struct workers workers;
    /* The members of an MQTT shared subscription, by reply subject (members.c). */
    struct names members;
    uint64_t expired_through;  /* no pending message up to this sequence is left to expire */
    uint64_t called_through;   /* expire_unacked_messages has handled the messages up to this sequence. */
    struct codec_out original; /* the restored headers of the last redriven message */
    int64_t inherits_until;    /* Until then, dead-letter failures count as old, and are reported at once. */
    bool unread;               /* no client has used the consumer since its backlog was reported */
    bool *is_calm;             /* While *is_calm is true, problem scans skip this consumer. May be NULL. */

    struct waiting waiting;
    int64_t last_ticket, checked_ticket; /* The IDs of the last sink.check_replica begun and finished. */
    uint8_t pin[PIN_ID];
    int64_t pinned_at; /* STORE_TIME_NONE: no client is pinned */

    struct flow flow;
    uint64_t attached_epoch; /* stream_raft_history_fingerprint at opening, or the reader's last reconnect */
    bool was_attached;       /* consumer_reset_for_source_reconnect has run on this engine. */
    int64_t bound_at;        /* when the push consumer last gained or lost its subscriber */
    bool bound;
    bool blocked;              /* a delivery met backpressure, and consumer_resume has not been called */
    int64_t last_delivery;     /* STORE_TIME_NONE: none yet */
    int64_t last_ack;          /* STORE_TIME_NONE: none yet */
    uint64_t progress_reports; /* in-progress acks under this leader */
    int64_t last_use;          /* time of the last request, delivery or ack */
    uint64_t replay_until;     /* the original replay rate applies up to this sequence */
    int64_t replay_ts;         /* timestamp of the previous message, or STORE_TIME_NONE */
    int64_t replay_at;         /* when that message was delivered */
    int64_t inactive_after;    /* the inactivity timeout with its jitter; 0: none */
    int64_t rate_tokens;       /* bytes in the rate limit's token bucket at `rate_at` */
    int64_t rate_at;

    size_t name_len;
    uint8_t name[];
};

static inline const struct consumer_state *state_of(const struct consumer *c)
{
    return c->state;
}
static inline int64_t span(int64_t ns)
{
    return ns < -SPAN_MAX ? -SPAN_MAX : ns > SPAN_MAX ? SPAN_MAX : ns;
}
static inline int64_t least(int64_t a, int64_t b)
{
    return a < b ? a : b;
}
static inline bool is_push(const struct consumer *c)
{
    return c->config.deliver_subject.len > 0;
}
static inline bool keeps_interest(const struct consumer *c)
{
    return c->stream->config->retention != RETENTION_LIMITS;
}
static inline slice name_of(const struct consumer *c)
{
    return slice_make(c->name, c->name_len);
}
static inline int64_t wall_of(const struct consumer *c, int64_t now)
{
    return now + c->stream->wall_offset;
}
/* Returns the delivery time that the state records for a monotonic time. delivered_at is the inverse. */
static inline int64_t stamp_of(const struct consumer *c, int64_t at)
{
    return at + c->stamp_offset;
}
static inline int64_t delivered_at(const struct consumer *c, const struct seqmap_entry *pending)
{
    return wrap_add(pending->b, -c->stamp_offset);
}
/* Returns the end of the pause, which may have passed, or STORE_TIME_NONE. */
static inline int64_t paused_until(const struct consumer *c)
{
    return c->config.has_pause_until ? js_time_ns(c->config.pause_until) : STORE_TIME_NONE;
}
/* Returns the consumer sequence of the next delivery. */
static inline uint64_t next_delivery(const struct consumer *c)
{
    return state_of(c)->delivered.consumer + 1;
}

/* Returns the record of a message that was delivered and can still be acknowledged or rejected, or NULL. */
static inline const struct seqmap_entry *awaits_ack(const struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    return e != NULL && !consumer_is_mark(e->b) ? e : NULL;
}
static inline struct remark remark_on(const struct consumer *c, enum remark_kind kind, uint64_t key)
{
    return remarks_get(&state_of(c)->remarks, kind, key);
}
static inline const struct seqmap *remarked(const struct consumer *c, enum remark_kind kind)
{
    return remarks_of(&state_of(c)->remarks, kind);
}
/* Makes the next problem scans (problems.h) examine this consumer. Call it whenever a problem may arise. */
static inline void enable_problem_scans(const struct consumer *c)
{
    if (c->is_calm != NULL)
        *c->is_calm = false;
}
static inline bool awaits_reset(const struct consumer *c)
{
    return remarked(c, REMARK_LOST)->count > 0;
}
size_t dead_letters_count_never_delivered(const struct consumer *);
/* Checks max_ack_pending. Messages that expired undelivered and await their dead letters do not count. */
static inline bool is_at_ack_limit(const struct consumer *c)
{
    int64_t most = c->config.max_ack_pending;
    if (most < 0 && c->sink->ack_limit != NULL)
        most = c->sink->ack_limit(c->ctx, &c->config);
    return most > 0 && consumer_state_unacked(state_of(c)) >=
                           (uint64_t)most + (c->dead != NULL ? dead_letters_count_never_delivered(c) : 0);
}
/* Returns true if deliveries go through the key index. Messages may still be parked there after an update has
 * removed midge.order_by. */
static inline bool is_ordered(const struct consumer *c)
{
    return c->settings.order_by != ORDER_BY_NOTHING ||
           (state_of(c)->waiting > 0 && c->config.ack_policy == CONSUMER_ACK_EXPLICIT);
}
/* Returns true if a raised max_deliver may redeliver exhausted messages. An ordered consumer must not,
 * because such a message would follow later messages of its key. */
static inline bool may_revive(const struct consumer *c)
{
    return keeps_interest(c) && c->settings.order_by == ORDER_BY_NOTHING;
}

/* ---- consumer.c: lifecycle and timers ---- */
/* Reads the settings from the configuration, and derives again what depends on them or on the whole state. */
void apply_settings(struct consumer *);
/* Applies queued removals, a rollback and a changed retention of the stream. An input calls this first if it
 * counts or delivers. */
void catch_up(struct consumer *, int64_t now);
/* Moves the consumer back if its stream was rolled back, and records the stream's term (epochs.c). */
void follow_epochs(struct consumer *, int64_t now);
/* Forgets all deliveries and continues at sequence `at` (change.c). With deliver policy last_per_subject and
 * a nonzero `lasts_through`, the consumer first delivers each subject's last message up to that sequence.
 * Returns false if the state was not written. */
bool start_again(struct consumer *, uint64_t at, uint64_t lasts_through, int64_t now);
/* Schedules a write of the state, unless one is scheduled. */
void flush_soon(struct consumer *, int64_t now);
/* Sets a deadline, or cancels it with CONSUMER_IDLE. Calls sink->wake if it is the earliest. */
void set_timer(struct consumer *, enum timer, int64_t at);
/* Requests a turn in which to deliver. */
static inline void make_ready(struct consumer *c)
{
    set_timer(c, TIMER_READY, CONSUMER_NOW);
}
/* Stores a remark (an auxiliary record) in the state and passes it to sink->remarked, unless the state has it
 * already. Returns false if the store refused it. */
bool remark(struct consumer *, struct remark, int64_t now);
/* Returns the sequence at which the consumer goes on according to its state. */
uint64_t stored_cursor(const struct consumer *);
/* Applies an entry to the state and passes it to sink->decided. Returns false if the store refused it. */
bool decide(struct consumer *, const struct consumer_entry *, int64_t now);
/* Restarts the inactivity period. */
void used(struct consumer *, int64_t now);
/* Derives the inactivity timeout from the configuration and starts it. */
void start_inactivity_timer(struct consumer *, int64_t now);
/* Logs a line that starts with the consumer's name. */
void consumer_log(const struct consumer *, int level, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

/* ---- change.c: update, pause and reset ---- */
/* On a work queue, records filters that the state does not name yet. The jobs that the consumer has passed
 * with other filters then count as skipped. */
void record_filters(struct consumer *, int64_t now);
/* Records that the pending messages may not match the filters. */
void note_refiltered(struct consumer *, int64_t now);

/* ---- start.c ---- */
/* Sets the first sequence of a new consumer from its deliver policy. Returns the store's result. */
enum store_rc choose_start(struct consumer *, int64_t now);
/* Returns the start that the configuration selects now, or 1 if the store cannot tell. Updates the bound of a
 * last_per_subject consumer, and leaves its position to the caller. */
uint64_t choose_start_again(struct consumer *);
/* Returns true if the consumer needs a list of each subject's last message. A stream that keeps one message
 * per subject needs no list. */
bool needs_lasts(const struct consumer *);
/* Returns whether choose_start may have left the consumer before its start time, because a tier had to
 * download an index first. */
bool start_may_be_early(const struct consumer *);
/* Moves a consumer for which start_may_be_early holds to its start time. Returns false if it has to wait. */
bool seek_start(struct consumer *, int64_t now);
/* Moves a new consumer from its provisional start to the real one. */
void raise_start(struct consumer *, uint64_t start, int64_t now);

/* ---- lasts.c: the initial list of a last_per_subject consumer ---- */
/* Reads the list from the store, without the entries below c->next. After a failure the list is stale. */
enum store_rc lasts_load(struct consumer *, uint64_t through);
/* Takes the next step of a list that lasts_load could not complete. Returns false while it is incomplete. */
bool lasts_continue(struct consumer *, int64_t now);
void lasts_free(struct consumer *);
/* Returns true if the consumer has not yet passed lasts_through. */
static inline bool in_lasts(const struct consumer *c)
{
    return c->next <= state_of(c)->lasts_through;
}
/* Returns the next sequence to deliver, or 0 when the list is used up. */
uint64_t lasts_next(struct consumer *);
/* Takes a delivered or removed message off the list, if it is there. */
void lasts_remove(struct consumer *, uint64_t seq);
/* Takes a removed message off the list, and keeps the previous message of its subject off lists that are
 * loaded later. */
void lasts_note_removal(struct consumer *, uint64_t seq, int64_t now);
/* Removes from the list all messages that the store no longer has. */
void lasts_check(struct consumer *);

/* ---- filter.c ---- */
/* Builds the index for the present filters. Abandons a count that is under way. */
void filters_index(struct consumer *);
void filters_free(struct consumer *);
struct store_filter filter_of(const struct consumer *);
bool has_filter(const struct consumer *);

/* ---- count.c ---- */
/* Returns the number of messages that wait for a first delivery, or for another after max_deliver was
 * raised. */
uint64_t num_pending(const struct consumer *);
/* Returns num_pending, or an upper bound of it while the count is incomplete. */
uint64_t num_pending_at_most(const struct consumer *);
/* Subtracts a delivered, skipped or removed message from the count of undelivered ones (`ahead`). */
void count_decrement_undelivered(struct consumer *, uint64_t seq);
/* Restarts the count from scratch and takes its first step. */
void count_restart(struct consumer *);
/* Takes the next step of the count. Returns true if the count is complete. */
bool count_step(struct consumer *);
/* Returns true if a stored message may match but cannot be delivered yet. */
bool more_to_come(const struct consumer *);
/* Adds the messages that were stored since the last count to `ahead`. Returns false if count_step has to
 * complete the count in later turns. */
bool count_new(struct consumer *);

/* ---- next.c: selects the next message ---- */
/* Arranges a retry after a failed read: when the store is ready for STORE_AGAIN, otherwise in a second. */
void wait_for_store(struct consumer *, enum store_rc, int64_t now);
/* The message that is to be delivered next. */
struct candidate {
    struct store_msg msg;
    uint64_t count; /* deliveries, with this one */
    bool counted;   /* The message is part of num_pending. */
    /* The message was parked behind another message of its key, so the cursor has passed it already. */
    bool waited;
    /* The key for midge.order_by. It is set only for a message's first delivery. */
    uint64_t key;
};
enum found {
    FOUND,
    FOUND_NONE, /* no visible message is left */
    FOUND_FULL, /* max_ack_pending or midge.look_ahead is reached */
    FOUND_GONE, /* a message was dropped or parked instead: call again */
    FOUND_WAIT, /* the store is reading from disk, or has failed */
};
/* Selects the next message: redeliveries first, then revived messages, then new ones. */
enum found find_next(struct consumer *, struct candidate *, int64_t now);
/* Finds the first matching message that the consumer has not passed yet. */
enum found find_unseen(struct consumer *, struct candidate *, int64_t now);
/* Reads a pending message. After STORE_NOT_FOUND the consumer has forgotten it. STORE_EOF: this replica of
 * the stream does not have it yet. */
enum store_rc load_pending(struct consumer *, uint64_t seq, struct store_msg *, int64_t now);
/* Arranges a retry after load_pending has failed. */
void wait_for_pending(struct consumer *, enum store_rc, int64_t now);
/* Moves past a message that was delivered for the first time. */
void pass(struct consumer *, uint64_t seq, int64_t now);
/* Moves past a message that the consumer will never deliver. */
void skip(struct consumer *, uint64_t seq, int64_t now);

/* ---- order.c: ordering by key ---- */
/* Selects the next first delivery of an ordered consumer, for find_next. */
enum found order_find(struct consumer *, struct candidate *, int64_t now);
/* Builds the index and parks messages up to the first deliverable one, while no client takes any. */
void order_look_ahead(struct consumer *, int64_t now, unsigned budget);
bool order_building(const struct consumer *);
/* Records the first delivery of a message in the index. c->order must exist. */
void order_delivered(struct consumer *, const struct candidate *, int64_t now);
/* Removes a message that is no longer pending from the index. c->order must exist. */
void order_forget(struct consumer *, uint64_t seq);
/* Call it when a pending message leaves the stream. If a client still processes the message, keeps it pending
 * so that its ordering key stays blocked, and returns true. */
bool order_keep_removed_message_pending(struct consumer *, uint64_t seq, int64_t now);
void order_free(struct consumer *);
/* Returns whether waiting messages have used up the look-ahead. */
bool order_is_full(const struct consumer *);
/* Writes the ordering state into the consumer's info. With `keys` it also lists the oldest blocked keys, for
 * which it reads their messages. */
void order_write(struct codec_json_writer *, struct consumer *, bool keys);

/* Writes the key of a message into `text`, cut to its size, and returns it. Without ordering the key is the
 * subject. `hdr` are the message's original headers. */
enum { KEY_TEXT_MAX = 256 };
slice key_text(const struct consumer *, slice subject, slice hdr, uint8_t *text, size_t cap);
/* With midge.stop_key, stops the key of a message that becomes a dead letter. */
void order_given_up(struct consumer *, uint64_t seq);
/* Records in the index that an undelivered message now holds its key. */
void order_expired(struct consumer *, const struct candidate *);

/* ---- redrive.c ---- */
/* Handles the reply and returns true if `token` belongs to a request that a redrive has sent. */
bool redrive_reply(struct consumer *, uint64_t token, const struct consumer_request *, int64_t now);
/* Handles TIMER_REDRIVE. */
void redrive_run(struct consumer *, int64_t now);
void redrive_free(struct consumer *);

/* ---- redriven.c: redriven messages; the functions accept a NULL c->redriven ---- */
struct redriven {
    struct seqmap unseen; /* held messages whose dead letters the redrive has not met so far */
    uint64_t next_seq;    /* where the next request of that redrive starts */
    /* The replies to acks that wait for a dead letter's deletion. Each entry is the dead letter's sequence,
     * the message's sequence, and a length-prefixed reply subject. */
    struct byte_buf unconfirmed;
};
void redriven_open(struct consumer *);
void redriven_free(struct consumer *);
/* Lists all CONSUMER_HELD messages in c->redriven->unseen. A redrive removes those whose letters it finds. */
void redriven_list_held(struct consumer *);
/* Reports that a message was acknowledged or has a new dead letter, so that the dead letter which was kept
 * for it can be deleted. */
void redriven_finished(struct consumer *, uint64_t seq, int64_t now);
/* Called when the stream removes a redriven message. Its dead letter is now the only copy, and stays. Pass
 * `may_finish` if a client still has the message: its ack can then still delete the dead letter. */
void redriven_removed(struct consumer *, uint64_t seq, bool may_finish, int64_t now);
/* Records an ack of a message that may already have a dead letter, so that a redrive skips that letter. `ts`
 * is the message's timestamp. */
void redriven_note_late_ack(struct consumer *, uint64_t seq, int64_t ts, int64_t now);
/* Delays the reply to an ack until the dead letter `letter` is deleted. Otherwise the client could delete the
 * consumer first, and the dead letter would remain. Returns false if no deletion is due. */
bool redriven_delay_ack_reply(struct consumer *, uint64_t letter, uint64_t seq, slice reply);
/* Returns the sequence of the dead letter that is still kept for a redriven message, or 0. */
uint64_t redriven_dead_letter_sequence(const struct consumer *, uint64_t seq);
/* Sends the delayed ack replies whose dead letters have been deleted, or `all` of them. */
void redriven_send_delayed_ack_replies(struct consumer *, bool all);
/* Reports that the consumer sequences begin again. */
void redriven_reset(struct consumer *);

/* ---- members.c: the members of an MQTT shared subscription ---- */
/* Notes that a pending message has just been delivered to this reply subject, if that is a member's. */
void members_note_delivery(struct consumer *, slice reply, uint64_t seq, int64_t now);
/* Notes that the member with this reply subject has left. */
void members_note_leaving(struct consumer *, slice reply);
/* Handles TIMER_MEMBERS. */
void members_check(struct consumer *, int64_t now);
void members_free(struct consumer *);

/* ---- expire.c ---- */
/* Returns the age at which a message that waits for a delivery becomes a dead letter, or 0. */
int64_t expire_after(const struct consumer *);
/* Makes dead letters of at most `budget` expired messages, and sets TIMER_EXPIRY. */
void expire_undelivered(struct consumer *, int64_t now, unsigned budget);

/* ---- warnings.c ---- */
/* Logs the settings that cannot work. While the server is `starting`, other streams may still be missing. */
void warn_of_settings(const struct consumer *, bool starting);
/* Logs the settings that cannot work after an update, and the features that the update has turned off. */
void warn_of_update(const struct consumer *, const struct consumer_config *old);
void warnings_write(struct codec_json_writer *, const struct consumer *);

/* ---- missed.c: messages that a limit has removed ---- */
/* Counts message `seq` as missed if it is unfinished. Call it before the consumer forgets the message. */
void missed_add_removed_message(struct consumer *, uint64_t seq, int64_t now);
/* Counts the unfinished messages before the stream's first one as missed. Call it before skipping them. */
void missed_count_below_first_seq(struct consumer *, int64_t now);
void missed_add_expired_while_leaderless(struct consumer *, int64_t now);

/* ---- workers.c: which connection has a message ---- */
uint64_t client_id_of_pull_request(struct consumer *, const struct consumer_request *);
void workers_record_delivery_slow_path(struct consumer *, uint64_t seq, bool is_in_order, uint64_t worker);
/* Records that client `worker` got message `seq`. `is_in_order` means a first delivery in stream order. */
static inline void workers_record_delivery(struct consumer *c, uint64_t seq, bool is_in_order,
                                           uint64_t worker)
{
    if (!is_in_order || worker != c->workers.last.worker || seq < c->workers.last.first)
        workers_record_delivery_slow_path(c, seq, is_in_order, worker);
}
/* Writes the JSON member `worker` for a pending message, if this leader knows which client has it. With the
 * sequence 0 it writes `last_worker`, the client that most recently got a new message. */
void workers_write_client_json(struct codec_json_writer *, const struct consumer *, uint64_t seq);
/* Records that deny lists withhold a message from every receiver. The message must be pending or the next to
 * deliver. `r` is the last pull request that was tried, or NULL. */
void workers_record_denied_delivery(struct consumer *, const struct store_msg *, const struct request *r);
bool is_withheld_by_deny_list(const struct consumer *, uint64_t seq);
/* Records that a pending message is delayed because its ack wait has expired, and not because of a NAK. */
void workers_record_ack_timeout(struct consumer *, uint64_t seq);
/* Returns the oldest message whose ack_wait expired with no reply from the client and that has not been
 * redelivered. Only the oldest pending messages are searched. Returns 0 if none is found. */
uint64_t oldest_message_past_ack_wait(const struct consumer *);
/* Returns the entry of the pull's deny list that covers the subject, or an empty slice. */
slice find_deny_entry(const struct request *, slice subject);
/* Forgets which client got each message. The client IDs of waiting pull requests stay valid. */
void workers_forget_deliveries(struct consumer *);
void workers_free(struct consumer *);

/* ---- unfinished.c: the requests of unfinished.h ---- */
void unfinished_send_message_list(struct consumer *, const struct consumer_request *, int64_t now);
/* Handles an ack that skips a message or makes it a dead letter, and returns false for any other payload.
 * `is_outdated` says that the ack subject is that of an earlier delivery. */
bool unfinished_skip_or_dead_letter(struct consumer *, const struct consumer_request *, uint64_t seq,
                                    bool is_outdated, int64_t now);

/* ---- problems.c ---- */
#define LOST_STATE_TEXT \
    "its state was lost with its server. Reset it to where it should go on, or create it again"
/* Starts TIMER_UNREAD if messages may wait for a client; check_readers handles that timer. */
void watch_readers(struct consumer *, int64_t now);
void check_readers(struct consumer *, int64_t now);
/* Returns whether messages wait, and no client has used the consumer for too long. */
bool is_unread(const struct consumer *, int64_t now);

/* ---- dead_letter.c ---- */
/* Returns the names by which a dead letter refers to this consumer. */
struct dead_origin dead_origin_of(const struct consumer *);
/* Gives a redriven message its original headers, which are valid until the next call. Leaves any other
 * message as it is. Returns false on allocation failure. */
bool restore_headers(struct consumer *, struct store_msg *);
/* Marks an undelivered message with CONSUMER_EXPIRED and queues its dead letter. Returns false if the store
 * refused. */
bool dead_letter_undelivered(struct consumer *, const struct candidate *, int64_t now);
bool dead_letters_have_listener(const struct consumer *);
/* Marks a message that awaits its ack with CONSUMER_EXHAUSTED or CONSUMER_TERMINATED, and queues its dead
 * letter. */
void dead_letter(struct consumer *, uint64_t seq, int64_t mark, slice detail, int64_t now);
/* Publishes at most `budget` queued dead letters, and fails those whose PubAck has timed out. */
void dead_letters_run(struct consumer *, int64_t now, unsigned budget);
/* Queues a dead letter for each message that the state marks as needing one, and retries failed dead letters
 * at once. */
void dead_letters_restart(struct consumer *);
/* Returns the number of messages whose dead letters are not stored yet. */
size_t dead_letters_count(const struct consumer *);
/* These two functions require c->dead. */
void dead_letters_forget(struct consumer *, uint64_t seq);
void dead_letters_free(struct consumer *);
/* Returns why dead letters cannot be stored now, or NULL. */
const char *dead_letters_error(const struct consumer *);
void dead_letters_write(struct codec_json_writer *, struct consumer *);

/* ---- send.c ---- */
/* The result of one attempt to deliver. */
enum sent {
    SENT,
    SENT_ELSE, /* nothing was delivered, but the next attempt may succeed */
    SENT_NONE, /* there is no message, or no client to receive it */
    SENT_FULL,
    SENT_WAIT,
};
/* Delivers messages while it can, subtracts each attempt from *budget, and returns the last attempt's result.
 * SENT_WAIT means a wait for the store, backpressure or pacing. SENT_FULL means that max_ack_pending or
 * midge.look_ahead is reached, or that deny lists withhold a message from all receivers. */
enum sent send_batch(struct consumer *, unsigned *budget, int64_t now);

/* ---- pull.c ---- */
/* Parses and validates a pull request, then queues it or replies with a status. */
void pull(struct consumer *, const struct consumer_request *, int64_t now);

/* ---- waiting.c: the queue of pull requests ---- */
/* Queues the request and takes ownership. Returns false, without taking it, if the queue is full. */
bool waiting_add(struct consumer *, struct request *);
/* Removes the request from the queue and frees it. */
void waiting_end(struct consumer *, struct request *);
/* Removes a request whose reply subject has no subscriber. Its client may be reconnecting, so the request is
 * set aside for up to 30 seconds, and returns to the queue if the subscription does. */
void waiting_set_aside(struct consumer *, struct request *, int64_t now);
/* Returns all requests that are set aside to the queue, as far as it has room. */
void waiting_recall(struct consumer *);
/* Sends the status with the request's remaining messages and bytes, then ends the request. */
void waiting_refuse(struct consumer *, struct request *, const char *status);
/* Moves the request to the end of the queue, or of its priority. */
void waiting_requeue(struct consumer *, struct request *);
/* Ends expired and abandoned requests and sends heartbeats. `at_end` says that no message is left for
 * no_wait requests. Returns the number of messages that the remaining requests want. */
uint64_t waiting_sweep(struct consumer *, bool at_end, int64_t now);
/* Limits the wait of the requests with no_wait, while max_ack_pending holds pending messages back. */
void waiting_await_acks(struct consumer *, int64_t now);
void waiting_free(struct consumer *);

/* ---- choose.c: selects a pull request ---- */
/* Returns the request that gets a message of this size, or NULL. `first` is false for a redelivery. It
 * ends the requests that it finds expired or unable to take the message. */
struct request *choose_request(struct consumer *, size_t size, bool first, int64_t now);
static inline bool is_pinned(const struct consumer *c)
{
    return c->pinned_at != STORE_TIME_NONE;
}
void renew_pin(struct consumer *, int64_t now);
/* Unpins the client. Publishes an advisory unless `reason` is NULL. */
void release_pin(struct consumer *, const char *reason, int64_t now);

/* ---- redeliver.c ---- */
/* Returns the message's current ack timeout, from `backoff` or `ack_wait`. */
int64_t ack_wait_of(const struct consumer *, uint64_t seq);
/* Returns how often a message was redelivered. */
uint64_t redeliveries_of(const struct consumer *, uint64_t seq);
/* Returns the deliveries of a pending message that count toward max_deliver. */
uint64_t counted_deliveries(const struct consumer *, uint64_t seq);
/* Schedules the ack timeout of a message that was delivered or whose time has changed. */
void expect_ack(struct consumer *, uint64_t seq, int64_t sent_at);
/* Rebuilds all ack timeouts from the state, and schedules the first check for `at`. */
void rebuild_ack_timeouts(struct consumer *, int64_t at);
/* Retries a bounded number of messages whose ack has timed out. */
void check_due(struct consumer *, int64_t now);
bool may_deliver_again(const struct consumer *, uint64_t deliveries);
void queue_redelivery(struct consumer *, uint64_t seq);
/* Queues a pending message for redelivery, or exhausts it after its last delivery. */
void retry(struct consumer *, uint64_t seq, int64_t now);
/* Schedules the redelivery of a pending message in `wait` ns, and takes it out of the redelivery queue until
 * then. */
void delay_redelivery(struct consumer *, uint64_t seq, int64_t wait, int64_t now);
/* Delays a failed message by midge.backoff. Returns false if that does not apply to it. */
bool delay_redelivery_by_backoff(struct consumer *, uint64_t seq, int64_t now);
/* Like retry, for a reason that the delivery time does not show, such as a NAK. Records it in the state. */
void retry_early(struct consumer *, uint64_t seq, int64_t now);
/* Queues the messages that retry_early has recorded, in their order, after a restart or a change of
 * leader. */
void requeue_early(struct consumer *);
/* Applies a new max_deliver to queued and to exhausted messages. */
void apply_max_deliver(struct consumer *, int64_t now);
/* Takes a message out of the queues for redelivery. */
void dequeue(struct consumer *, uint64_t seq);
/* Gives up on a message that has been delivered count - 1 times: publishes the advisory, and makes the
 * message a dead letter or stops it being pending. */
void exhaust(struct consumer *, uint64_t seq, uint64_t count, int64_t now);

/* ---- ack.c ---- */
/* Settles one message like an explicit ack. With `tell`, it also calls sink->settled if retention needs
 * that. */
void settle(struct consumer *, uint64_t dseq, uint64_t seq, bool tell, int64_t now);
void send_ack_confirmation(const struct consumer *, slice reply, uint64_t seq);
/* Applies an ack according to the ack policy. */
void acknowledge(struct consumer *, uint64_t dseq, uint64_t seq, int64_t now);

/* ---- push.c: flow control, heartbeats and pacing ---- */
bool window_is_full(const struct consumer *);
void begin_flow_control(struct consumer *);
/* Counts delivered bytes, and sends a flow control request when one is due. */
void count_flow(struct consumer *, size_t size, int64_t now);
void push_restart_heartbeat_timer(struct consumer *, int64_t now);
/* Sends a push consumer's idle heartbeat and schedules the next. */
void push_heartbeat(struct consumer *, int64_t now);
/* Returns true, and makes its mirror or source attach again, if the consumer takes no acks although an update
 * has given the stream interest retention. The consumer then keeps the messages for its successor. */
bool push_force_reattach(struct consumer *);
/* Returns a number that changes when the stream gets another Raft group, or its quorum restarts. */
uint64_t stream_raft_history_fingerprint(const struct consumer *);
/* Sends a mirror a heartbeat with this stream's state (CONTENTS_HEADER). Call it whenever there is nothing to
 * deliver, because steady deliveries postpone the idle heartbeat. */
void push_send_mirror_heartbeat_if_due(struct consumer *, int64_t now);
/* Sends a flow control request to a mirror or source, unless one is outstanding. The consumer's info counts
 * the replies. Another stream that wants a consumer of this name thus sees that it is in use
 * (source/rival.c). */
void push_probe_if_consumer_is_in_use(struct consumer *, int64_t now);
/* Returns true, and schedules a retry, if a mirror's or source's consumer would reveal a removal that is not
 * durable by sending message `seq`. A `seq` of 0 stands for the consumer's current position. */
bool undo_must_delay_send_for_removal(struct consumer *, uint64_t seq, int64_t now);
void send_heartbeat(struct consumer *, slice to);
/* Returns the time, `now` or later, at which replay and the rate limit allow the message. */
int64_t pace(struct consumer *, const struct store_msg *, size_t size, int64_t now);
/* Charges a delivered message to the rate limit and the replay clock. */
void note_pace(struct consumer *, const struct store_msg *, size_t size, int64_t now);
void reset_pace(struct consumer *, int64_t now);

/* ---- removal.c ---- */
/* Drops the pending messages that the stream no longer has. */
void check_floor(struct consumer *, int64_t now);
/* Drops a pending message that has left the stream, or returns false. Call it only while no client is
 * processing the message. */
bool drop_pending_message_if_removed(struct consumer *, uint64_t seq, int64_t now);
/* Drops the removed messages that were delivered under earlier filters. */
void check_refiltered(struct consumer *, int64_t now);

/* ---- text.c: subjects and headers ---- */
#define REPLY_MAX 900 /* an ack subject: two names and a domain of 255 bytes each, a hash, numbers */
/* The ack subjects of one batch, which differ only in their numbers. `names` is 0 before the first one. */
struct ack_text {
    size_t names; /* bytes before the numbers */
    uint8_t bytes[REPLY_MAX];
};
/* Formats the ack subject of a delivery. The result points into `text` and is valid until the next call. */
slice ack_subject(const struct consumer *, const struct candidate *, uint64_t pending, struct ack_text *text);
slice flow_subject(const struct consumer *, uint8_t out[REPLY_MAX]);
/* Fills `out` with unpredictable letters and digits. */
void random_text(const struct consumer *, uint8_t *out, size_t len);
/* Memory for add_header. The caller sets `large` to NULL first and frees it afterwards. */
struct header_room {
    uint8_t small[512];
    uint8_t *large;
};
/* Points *hdr to a copy with one more field. Returns false on allocation failure. */
bool add_header(struct header_room *, slice *hdr, slice name, slice value);
/* Sends the formatted header block as a status message. */
void answer(const struct consumer *, slice to, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* ---- advisory.c: advisories and metrics, each built only if its subject has a subscriber ---- */
void advise_nak(struct consumer *, uint64_t dseq, uint64_t seq, uint64_t count, int64_t now);
void advise_terminated(struct consumer *, uint64_t dseq, uint64_t seq, uint64_t count, slice reason,
                       int64_t now);
void advise_exhausted(struct consumer *, uint64_t seq, uint64_t count, int64_t now);
void advise_dead_letter_failed(struct consumer *, uint64_t seq, slice error, uint64_t pending, int64_t now);
void advise_acked(struct consumer *, uint64_t dseq, uint64_t seq, uint64_t count, int64_t took, int64_t now);
void advise_pause(struct consumer *, int64_t now);
/* Publishes UNPINNED with the reason, or PINNED if `reason` is NULL. */
void advise_pin(struct consumer *, slice group, const char *reason, int64_t now);

/* ---- undo.c ---- */

/* Records the state of a message before the consumer drops it because it has left the stream. */
void undo_note(struct consumer *, uint64_t seq);
/* Records the consumer's position before it can pass undelivered messages that have left the stream. */
void undo_note_position(struct consumer *);
/* Records where the consumer restarts if a write that is not durable now fails: at `at`, or for 0 by its
 * deliver policy. `resumes` marks a reset to the ack floor, which also goes back to messages whose removals
 * fail. */
void undo_note_start(struct consumer *, uint64_t at, bool resumes);
/* Records that a client has acknowledged the messages first..last, in case a rollback restores them. */
void undo_record_acked_range(struct consumer *, uint64_t first, uint64_t last);
/* Frees the records of removals that are durable. */
void undo_trim(struct consumer *);
/* After a rollback, tracks the messages again that are back in the stream. */
void undo_removals(struct consumer *, int64_t now);

#endif
