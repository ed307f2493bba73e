/* consumer_i.h: what the files of this folder share. Private to it.
 *
 *     consumer.c    life, the one timer, a turn
 *     start.c       where a new consumer starts
 *     filter.c      which messages it wants
 *     lasts.c       the list of a last_per_subject consumer
 *     count.c       num_pending
 *     next.c        which message is next
 *     send.c        and to whom it goes
 *     pull.c        pull requests: checked; waiting.c: those that wait; choose.c: whose turn it is
 *     ack.c         acknowledgements; redeliver.c: when there is none
 *     push.c        interest, heartbeats, flow control, pace
 *     removal.c     messages that went away
 *     order.c       ordering by key, with key_index.h
 *     dead_letter.c dead letters, with dead_copy.h
 *     change.c      update, pause, reset
 *     advise.c      advisories and metrics; info.c: the info document; text.c: subjects and headers
 *
 * What survives is in the consumer_store: pending messages, deliveries of each, the floor. Decisions change
 * it through consumer_apply. Everything in struct consumer is the leader's, and can be made anew from that.
 */
#ifndef JETSTREAM_CONSUMER_I_H
#define JETSTREAM_CONSUMER_I_H

#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/js_time.h"
#include "jetstream/consumer/consumer.h"
#include "store/listing.h"
#include "base/due_heap.h"
#include "jetstream/consumer/seq_queue.h"

#define MS  INT64_C(1000000)
#define SEC INT64_C(1000000000)

/* Spans that a configuration or a client names count up to this, so that sums of them and a time fit. */
#define SPAN_MAX (INT64_C(100) * 365 * 24 * 3600 * SEC)

#define PIN_ID          22 /* characters of a pin, and of an advisory's id */
#define NO_LIMIT        1000000
#define FLOW_WINDOW_MAX (32 << 20)
#define FLOW_WINDOW_MIN (2 << 20)

/* What the one timer is for; consumer.timers has when, CONSUMER_IDLE: not at all. */
enum timer {
    TIMER_READY,     /* something may be delivered */
    TIMER_ACK_WAIT,  /* a pending message may be due again */
    TIMER_REQUESTS,  /* a request ends or wants its heartbeat */
    TIMER_HEARTBEAT, /* push */
    TIMER_PAUSE,
    TIMER_PIN,
    TIMER_INACTIVE,
    TIMER_FLOOR, /* look whether the stream's limits have passed the floor */
    TIMER_FLUSH, /* write the state */
    TIMER_DEAD_LETTERS,
    TIMERS
};

struct request {
    struct request *prev, *next;
    int64_t left; /* messages */
    int64_t delivered;
    int64_t bytes_left; /* 0: no limit */
    int64_t expires;    /* when; 0: never */
    int64_t heartbeat;
    int64_t heartbeat_at;
    int64_t min_pending;
    int64_t min_ack_pending;
    uint8_t priority; /* PRIORITY_LAST: it named none */
    bool no_wait;
    bool no_batch; /* it named no batch size: it gets one message, and statuses report 0 as left */
    bool behind;   /* its reader was, when it was last tried */
    bool has_id;
    uint8_t id[PIN_ID]; /* zeroed when the one it named can not be a pin */
    slice group;        /* both in text */
    slice reply;
    uint8_t text[];
};
#define PRIORITY_LAST 255

struct waiting {
    struct request *first, *last;
    int64_t count;
    int64_t no_wait; /* how many of them */
    int64_t swept;   /* when all were looked at because the queue was full */
};

/* The last message of each subject up to consumer_state.lasts_through, by rising sequence. The list exists
 * while the consumer has not passed that sequence. */
struct last_list {
    struct store_lasts list;
    uint64_t left; /* the number of its sequences */
    bool loading;  /* the store has not listed all of them yet; the consumer is `counting` meanwhile */
    bool stale;    /* the list must be read from the store again before it is used */
};

struct flow {
    int64_t bytes;  /* delivered and not accounted for */
    int64_t asked;  /* of these, when the request was sent */
    int64_t window; /* 0: no flow control */
    uint8_t id[4];  /* end of the outstanding request's subject */
    bool open;      /* a request is outstanding */
};

struct consumer {
    const struct consumer_stream *stream;
    const struct consumer_sink *sink;
    void *ctx;
    struct consumer_store *store;
    struct consumer_config config;
    struct consumer_settings settings; /* of `config` */
    int64_t created;
    bool is_new; /* nobody has been told of it yet: */
    struct consumer_position begun;

    int64_t timers[TIMERS];
    int64_t told; /* the time last given to sink.wake */

    struct filter_index *filters; /* NULL: they are few */
    struct store_filter_index filters_for_store;
    struct {
        uint64_t from, before;
    } gap; /* no message in from..before-1 matches; searches and counts jump over it */

    uint64_t next; /* stream sequence: everything below has been considered */
    struct last_list lasts;
    uint64_t ahead;             /* matches in next..counted that are not part of `lasts` */
    uint64_t counted;           /* through this sequence */
    struct store_cursor cursor; /* of the count that is under way */
    bool counting;
    bool fetching; /* the store has answered STORE_AGAIN */

    struct seq_queue again;   /* due for another delivery, in this order */
    struct seq_queue revived; /* exhausted messages that a raised max_deliver allows again */
    bool revives;             /* the stream's retention allowed that when `revived` was filled */
    struct due_heap due;
    bool pending_checked; /* against the store, since the consumer started */

    struct order *order;       /* NULL: it is not ordered, or the index is yet to be built */
    struct dead_letters *dead; /* NULL: it has had none */

    struct waiting waiting;
    uint8_t pin[PIN_ID];
    int64_t pinned_at; /* STORE_TIME_NONE: nobody is */

    struct flow flow;
    bool bound;
    bool behind;            /* a reader is: nothing for it before consumer_resume */
    int64_t last_delivery;  /* STORE_TIME_NONE: none since it was made */
    int64_t last_ack;       /* the same */
    int64_t last_use;       /* request, delivery or ack */
    uint64_t replay_until;  /* replay original: up to this sequence */
    int64_t replay_ts;      /* of the message before, STORE_TIME_NONE: none */
    int64_t replay_at;      /* and when it went */
    int64_t inactive_after; /* 0: never */
    int64_t rate_tokens;    /* bytes that may go at rate_at */
    int64_t rate_at;

    size_t name_len;
    uint8_t name[];
};

static inline const struct consumer_state *state_of(const struct consumer *c)
{
    return consumer_store_state(c->store);
}
static inline int64_t span(int64_t ns)
{
    return ns < -SPAN_MAX ? -SPAN_MAX : ns > SPAN_MAX ? SPAN_MAX : ns;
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
/* STORE_TIME_NONE: it is not, and was not. */
static inline int64_t paused_until(const struct consumer *c)
{
    return c->config.has_pause_until ? js_time_ns(c->config.pause_until) : STORE_TIME_NONE;
}
/* The consumer sequence of the next delivery. */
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
static inline bool is_at_ack_limit(const struct consumer *c)
{
    int64_t most = c->config.max_ack_pending;
    return most > 0 && consumer_state_unacked(state_of(c)) >= (uint64_t)most;
}
/* Messages may still wait after an update has removed midge.order_by. */
static inline bool is_ordered(const struct consumer *c)
{
    return c->settings.order_by != ORDER_BY_NOTHING ||
           (state_of(c)->waiting > 0 && c->config.ack_policy == CONSUMER_ACK_EXPLICIT);
}
/* A revived message would come after later ones of its key. */
static inline bool may_revive(const struct consumer *c)
{
    return keeps_interest(c) && c->settings.order_by == ORDER_BY_NOTHING;
}

/* ---- consumer.c */
/* Reads the settings from the configuration, and derives again what depends on them or on the whole state. */
void apply_settings(struct consumer *);
/* Takes in queued removals and a changed retention. An input calls this first if it counts or delivers. */
void catch_up(struct consumer *, int64_t now);
void flush_soon(struct consumer *, int64_t now);
void set_timer(struct consumer *, enum timer, int64_t at); /* CONSUMER_IDLE: off */
/* Something may be delivered now. */
static inline void make_ready(struct consumer *c)
{
    set_timer(c, TIMER_READY, CONSUMER_NOW);
}
/* The entry is decided; with one replica it is applied at once. false: it could not be. */
bool decide(struct consumer *, const struct consumer_entry *, int64_t now);
/* It was used: inactivity counts from now on. */
void used(struct consumer *, int64_t now);
void set_inactive_after(struct consumer *, int64_t now);
void say(const struct consumer *, int level, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* ---- start.c */
enum store_rc choose_start(struct consumer *, int64_t now);

/* ---- lasts.c */
/* Reads the list from the store, without the entries below c->next. After a failure the list is stale. */
enum store_rc lasts_load(struct consumer *, uint64_t through);
/* Takes the next step of a list that lasts_load could not complete. Returns false while it is incomplete. */
bool lasts_continue(struct consumer *, int64_t now);
void lasts_free(struct consumer *);
/* The consumer has not yet passed lasts_through. */
bool in_lasts(const struct consumer *);
/* Returns the next sequence to deliver, or 0 when the list is used up. */
uint64_t lasts_next(struct consumer *);
/* Takes a delivered or removed message off the list, if it is there. */
void lasts_remove(struct consumer *, uint64_t seq);
/* Takes off all that the store no longer has. */
void lasts_check(struct consumer *);

/* ---- filter.c */
/* Builds the index for the present filters. Abandons a count that is under way. */
void filters_index(struct consumer *);
void filters_free(struct consumer *);
struct store_filter filter_of(const struct consumer *);
bool has_filter(const struct consumer *);

/* ---- count.c */
/* num_pending: the messages that wait for a first delivery, or for a new one after max_deliver was raised. */
uint64_t num_pending(const struct consumer *);
void count_anew(struct consumer *);
/* Goes on with it; false: it is not done. */
bool count_on(struct consumer *);
/* Something that matches is stored, and may only not be shown yet. */
bool more_to_come(const struct consumer *);
/* Make `ahead` cover all that is stored. */
void count_new(struct consumer *);

/* ---- next.c */
/* The store could not answer: try again when it can. */
void wait_for_store(struct consumer *, enum store_rc, int64_t now);
struct candidate {
    struct store_msg msg;
    uint64_t count; /* deliveries, with this one */
    bool counted;   /* it is part of num_pending */
    bool waited;    /* for its key: the consumer has passed it already */
    uint64_t key;   /* of an ordered consumer's message that has not waited */
};
enum found {
    FOUND,
    FOUND_NONE, /* the end of what may be shown */
    FOUND_FULL, /* max_ack_pending, or midge.look_ahead */
    FOUND_GONE, /* one was settled on the way: ask again */
    FOUND_WAIT, /* the store is fetching it, or has failed */
};
enum found find_next(struct consumer *, struct candidate *, int64_t now);
/* The first message that the consumer has not passed yet. */
enum found find_unseen(struct consumer *, struct candidate *, int64_t now);
/* Reads a pending message. After STORE_NOT_FOUND the consumer has forgotten it. STORE_EOF: this replica of
 * the stream does not have it yet. */
enum store_rc load_pending(struct consumer *, uint64_t seq, struct store_msg *, int64_t now);
/* wait_for_store after load_pending. */
void wait_for_pending(struct consumer *, enum store_rc, int64_t now);
/* Moves past a message that was delivered for the first time. */
void pass(struct consumer *, uint64_t seq, int64_t now);

/* ---- order.c */
/* find_next for a first delivery. */
enum found order_find(struct consumer *, struct candidate *, int64_t now);
/* Builds the index, and parks messages up to the first one that could go out, while nobody takes any. */
void order_look_ahead(struct consumer *, int64_t now, unsigned budget);
bool order_building(const struct consumer *);
/* These two need c->order: the candidate had its first delivery; a message is not pending any more. */
void order_delivered(struct consumer *, const struct candidate *);
void order_forget(struct consumer *, uint64_t seq);
void order_free(struct consumer *);
void order_write(struct codec_json_writer *, const struct consumer *);

/* ---- dead_letter.c */
/* Marks a message that awaits its ack with CONSUMER_EXHAUSTED or CONSUMER_TERMINATED, and queues its copy. */
void dead_letter(struct consumer *, uint64_t seq, int64_t mark, slice detail, int64_t now);
void dead_letters_run(struct consumer *, int64_t now, unsigned budget);
/* Looks for marked messages in the state, and repeats failed copies at once. */
void dead_letters_restart(struct consumer *);
bool dead_letters_pending(const struct consumer *);
/* These two need c->dead. */
void dead_letters_forget(struct consumer *, uint64_t seq);
void dead_letters_clock_stepped(struct consumer *, int64_t step);
void dead_letters_free(struct consumer *);
void dead_letters_write(struct codec_json_writer *, struct consumer *);

/* ---- send.c */
/* What became of one try. */
enum sent {
    SENT,
    SENT_ELSE, /* something else was done; go on */
    SENT_NONE, /* nothing to send, or nobody to send it to */
    SENT_FULL,
    SENT_WAIT,
};
enum sent send_next(struct consumer *, int64_t now);

/* ---- pull.c */
void pull(struct consumer *, const struct consumer_request *, int64_t now);

/* ---- waiting.c */
bool waiting_add(struct consumer *, struct request *); /* false: the queue is full */
void waiting_end(struct consumer *, struct request *); /* out of the queue, freed */
/* A status with what it has not got; the request ends. */
void waiting_refuse(struct consumer *, struct request *, const char *status);
void waiting_requeue(struct consumer *, struct request *);
/* Ends those that are over, sends heartbeats. `at_end`: there is nothing more for those who do not wait.
 * Returns the messages that the others still want. */
uint64_t waiting_sweep(struct consumer *, bool at_end, int64_t now);
void waiting_free(struct consumer *);

/* ---- choose.c */
/* Who gets a message of this size, which is delivered for the first time or again; NULL: nobody now. */
struct request *choose_request(struct consumer *, size_t size, bool first, int64_t now);
static inline bool is_pinned(const struct consumer *c)
{
    return c->pinned_at != STORE_TIME_NONE;
}
void renew_pin(struct consumer *, int64_t now);
void release_pin(struct consumer *, const char *reason, int64_t now); /* NULL: without an advisory */

/* ---- redeliver.c */
int64_t ack_wait_of(const struct consumer *, uint64_t seq);
/* How often a message was delivered again. */
uint64_t redeliveries_of(const struct consumer *, uint64_t seq);
/* It was delivered, or its time has changed: look at it when it is due. */
void expect_ack(struct consumer *, uint64_t seq, int64_t delivered_at);
/* All times have changed: look at those that are due at `at`. */
void expect_all(struct consumer *, int64_t at);
void check_due(struct consumer *, int64_t now);
void queue_again(struct consumer *, uint64_t seq);
/* Queues a pending message for redelivery, or exhausts it after its last delivery. */
void retry(struct consumer *, uint64_t seq, int64_t now);
/* Applies a new max_deliver to queued and to exhausted messages. */
void apply_max_deliver(struct consumer *, int64_t now);
/* Takes a message out of the queues for redelivery. */
void dequeue(struct consumer *, uint64_t seq);
/* It has been delivered count - 1 times, which was the last. */
void exhaust(struct consumer *, uint64_t seq, uint64_t count, int64_t now);

/* ---- ack.c */
/* Settle one message, as an explicit ack does; the stream is told unless it is gone. */
void settle(struct consumer *, uint64_t dseq, uint64_t seq, bool tell, int64_t now);
void acknowledge(struct consumer *, uint64_t dseq, uint64_t seq, int64_t now);

/* ---- push.c */
bool window_is_full(const struct consumer *);
void count_flow(struct consumer *, size_t size);
void ask_flow(struct consumer *);
void beat(struct consumer *, int64_t now);
void send_heartbeat(struct consumer *, slice to);
/* When this message may go: now or later (replay, rate limit). */
int64_t pace(struct consumer *, const struct store_msg *, size_t size, int64_t now);
void note_pace(struct consumer *, const struct store_msg *, size_t size, int64_t now);
void reset_pace(struct consumer *, int64_t now);

/* ---- removal.c */
void check_floor(struct consumer *, int64_t now);

/* ---- text.c */
#define REPLY_MAX 800 /* an ack subject: names of 255 bytes, a domain, numbers */
slice ack_subject(const struct consumer *, const struct candidate *, uint64_t pending,
                  uint8_t out[REPLY_MAX]);
slice flow_subject(const struct consumer *, uint8_t out[REPLY_MAX]);
/* 22 or fewer characters that nobody guesses. */
void random_text(const struct consumer *, uint8_t *out, size_t len);
/* A header block with one more line, in memory of its own when it does not fit `small`. */
struct header_room {
    uint8_t small[512];
    uint8_t *large;
};
bool add_header(struct header_room *, slice *hdr, slice name, slice value);
void answer(const struct consumer *, slice to, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* ---- advise.c */
void advise_nak(struct consumer *, uint64_t dseq, uint64_t seq, uint64_t count, int64_t now);
void advise_terminated(struct consumer *, uint64_t dseq, uint64_t seq, uint64_t count, slice reason,
                       int64_t now);
void advise_exhausted(struct consumer *, uint64_t seq, uint64_t count, int64_t now);
void advise_dead_letter_failed(struct consumer *, uint64_t seq, slice error, uint64_t pending, int64_t now);
void advise_acked(struct consumer *, uint64_t dseq, uint64_t seq, uint64_t count, int64_t took, int64_t now);
void advise_pause(struct consumer *, int64_t now);
void advise_pin(struct consumer *, slice group, const char *reason, int64_t now); /* reason NULL: pinned */

#endif
