/* consumer.h: one consumer of a stream, as an engine.
 *
 * It decides which message goes to whom and when, and remembers what became of it. It has no I/O, clock or
 * thread: its owner tells it what happened and what time it is, and it answers through a sink. The rules are
 * docs/spec/jetstream-semantics.md 12 and 13; docs/internals/consumers.md tells how the pieces work together.
 *
 * Owner thread: that of the stream. Every call and every callback happens on it.
 *
 * Turns. Inputs (a pull request, an ack, a new message ...) only change what the consumer knows, and answer
 * what can be answered at once. Messages leave in consumer_run, a bounded piece at a time. When it has
 * something to do, now or later, it calls sink->wake with the time for the next consumer_run. That is its one
 * timer: a call replaces the one before, and a consumer that has never called it, or has CONSUMER_IDLE, costs
 * its owner nothing.
 *
 * Times are nanoseconds of the Unix epoch, durations nanoseconds, as in store.h.
 *
 * Two halves. What a leader decides ends in entries (struct consumer_entry), and consumer_apply is the only
 * thing that changes the state that survives: the consumer_store. With one replica an entry is applied as
 * soon as it is decided.
 *
 * Limits: max_waiting requests wait, max_ack_pending messages are out at a time (1 million when the
 * configuration says "no limit" to either). Without memory an input is answered as if the consumer were full,
 * and nothing is lost. */
#ifndef JETSTREAM_CONSUMER_H
#define JETSTREAM_CONSUMER_H

#include "jetstream/config/consumer_config.h"
#include "store/consumer_store.h"

#define CONSUMER_NOW  0         /* wake: in this turn, behind the others */
#define CONSUMER_IDLE INT64_MAX /* wake: not before the next input */

struct consumer;
struct consumer_entry;

/* ---- what it sees of its stream
 * ---------------------------------------------------------------------------------- */

/* One a stream, lent to its consumers; the owner keeps it true and tells them of changes by the inputs below.
 */
struct consumer_stream {
    const struct stream_config *config;
    struct store *store;
    uint64_t visible;    /* the highest sequence that may be shown (its durable mark, or the commit) */
    int64_t created;     /* of the stream: its identity */
    slice account;       /* name */
    slice account_hash;  /* 8 characters (semantics 13.9); only needed with ack_v2 */
    slice domain;        /* empty: none */
    int64_t max_payload; /* bytes, of the account or server */
    bool ack_v2;         /* write ack subjects with domain and account (feature flag js_ack_fc_v2) */
    /* Reports to all consumers the removals that the owner has queued. A consumer calls it before it counts
     * or delivers. NULL: the owner reports each removal at once. */
    void (*report_removals)(void *owner, int64_t now);
    void *owner;
};

/* ---- effects
 * ------------------------------------------------------------------------------------------------------ */

enum consumer_verdict {
    CONSUMER_TAKEN,
    CONSUMER_NOBODY,  /* nobody subscribes to `to`: the message was not delivered */
    CONSUMER_NOT_NOW, /* the reader is behind: the same message comes again after consumer_resume */
};

struct consumer_request;

/* A message on its way. Slices live during the call. */
struct consumer_message {
    slice to;      /* matched: the deliver subject, or the reply subject of a pull request */
    slice subject; /* shown: the subject under which it is stored */
    slice reply;   /* where its ack goes */
    slice hdr;     /* the whole block, or empty */
    slice data;
    uint64_t seq;
};

/* The functions are shared, `ctx` is the consumer's own (struct consumer_options). None may call the consumer
 * back but where it says so. Slices live during the call. */
struct consumer_sink {
    enum consumer_verdict (*deliver)(void *ctx, const struct consumer_message *);
    /* A status (`hdr`) or the answer to an ack (no header), always without payload. */
    void (*answer)(void *ctx, slice to, slice reply, slice hdr);
    /* Would anybody get what is sent to this subject? Asked before advisories are written, and of those who
     * wait. */
    bool (*interest)(void *ctx, slice subject);
    /* An advisory or metric. */
    void (*advise)(void *ctx, slice subject, slice json);
    /* Streams with interest or workqueue retention: this consumer does not need the message any more. The
     * owner may remove it at once and call consumer_removed of all consumers, this one too. Sequence 0 stands
     * for any number of messages. Not called on limits retention. */
    void (*settled)(void *ctx, uint64_t seq);
    /* Call consumer_run at this time; replaces the time of the call before. */
    void (*wake)(void *ctx, int64_t at);
    /* Nobody has used it for inactive_threshold: delete it, after this call. Called once. */
    void (*inactive)(void *ctx);
    /* Bytes for ids: not guessable. */
    void (*random)(void *ctx, void *buf, size_t len);
    /* Publishers may have been told of messages that are not here yet: a request that does not wait comes
     * again, as `late`, when they are. false: all are here. May be NULL: that is always so. */
    bool (*postpone)(void *ctx, const struct consumer_request *);
    /* A line for the server's log. May be NULL. */
    void (*log)(void *ctx, int level, const char *line); /* as store_hooks.log */
    /* Publishes a dead letter: `to`, `hdr` and `data`. The owner chooses the reply subject, and passes
     * replies to consumer_dead_letter_reply with `seq`. Only consumers with midge.dead_letter call it. */
    enum consumer_verdict (*dead_letter)(void *ctx, const struct consumer_message *);
    /* With several replicas, else NULL: the state has changed like this, and the others are to follow; a pull
     * request waits for messages, or does not any more. */
    void (*decided)(void *ctx, const struct consumer_entry *);
    void (*waits)(void *ctx, slice reply, bool on);
};

/* ---- life
 * ---------------------------------------------------------------------------------------------------------
 */

struct consumer_options {
    const struct consumer_stream *stream; /* lent for its life */
    const struct consumer_sink *sink;     /* lent for its life */
    void *ctx;                            /* of the sink */
    struct consumer_store *state; /* lent for its life: the owner opens and closes it, the consumer flushes */
    struct consumer_config config; /* checked; taken over, unless the call fails */
    slice name;                    /* copied */
    int64_t created;
    enum store_rc *why; /* gets the reason when there is none; may be NULL */
};

/* A new consumer chooses where it starts; one whose state says where it was goes on there. NULL: out of
 * memory, or the stream or the state is in trouble. */
struct consumer *consumer_new(const struct consumer_options *, int64_t now);
/* Forget it; the state stays. Nobody is told. */
void consumer_free(struct consumer *);

/* Why waiting requests end: "Consumer Deleted", "Server Shutdown" or "Leadership Change". */
enum consumer_end { CONSUMER_DELETED, CONSUMER_SHUTDOWN, CONSUMER_LEADER_LOST };
/* Tell everybody who waits, before it is freed. */
void consumer_end(struct consumer *, enum consumer_end);

slice consumer_name(const struct consumer *);
const struct consumer_config *consumer_config(const struct consumer *);
int64_t consumer_created(const struct consumer *);
struct consumer_store *consumer_state_store(const struct consumer *);

/* ---- turns
 * -------------------------------------------------------------------------------------------------------- */

/* Deliver at most `budget` messages, and do what is due. The next call is asked for by sink->wake. */
void consumer_run(struct consumer *, int64_t now, unsigned budget);

/* ---- inputs: the stream
 * ------------------------------------------------------------------------------------------- */

/* stream->visible has risen, and something new may match its filters. Once a turn is enough. */
void consumer_stored(struct consumer *);
/* No message in from..before-1 matches its filters, so it need not read them. */
void consumer_no_match(struct consumer *, uint64_t from, uint64_t before);
/* One message is gone, by whatever but an ack; only of messages that match its filters. */
void consumer_removed(struct consumer *, uint64_t seq, int64_t now);
/* The store holds no message in first..last that matches `filter` (empty: all). */
void consumer_purged(struct consumer *, slice filter, uint64_t first, uint64_t last, int64_t now);
/* Some are gone, of any place and subject: it looks which of its own are. */
void consumer_thinned(struct consumer *, int64_t now);
/* The stream lost its end (a write was undone): its last sequence is `last` now. */
void consumer_rewound(struct consumer *, uint64_t last, int64_t now);
/* Must the message stay because of it (semantics 12.2)? Asked only when its filters match. */
bool consumer_needs(const struct consumer *, uint64_t seq);
bool consumer_matches(const struct consumer *, slice subject);
/* What the store was fetching has come (store_hooks.ready): it may have waited for that. */
void consumer_fetched(struct consumer *);
/* Everything through this sequence is settled. */
uint64_t consumer_floor(const struct consumer *);
/* The consumer needs no message through this sequence. Exhausted messages may lie below the floor. */
uint64_t consumer_needs_none_through(const struct consumer *);
/* The wall clock has jumped by `step`. Moves every deadline along, except the end of a pause. Calls only
 * sink->wake. */
void consumer_clock_stepped(struct consumer *, int64_t step);

/* ---- inputs: clients
 * ---------------------------------------------------------------------------------------------- */

struct consumer_request {
    slice subject;
    slice reply; /* empty: none */
    slice hdr;
    slice data;
    bool late; /* it was postponed */
};

/* What arrives on $JS.API.CONSUMER.MSG.NEXT.<stream>.<consumer>. */
void consumer_pull(struct consumer *, const struct consumer_request *, int64_t now);
/* On its ack subjects. Whether it has any: */
void consumer_ack(struct consumer *, const struct consumer_request *, int64_t now);
bool consumer_takes_acks(const struct consumer *);
/* On $JS.FC.<stream>.<consumer>.*, with flow_control. */
void consumer_flow(struct consumer *, const struct consumer_request *, int64_t now);

/* A reply to the dead letter of this sequence. NULL: sink->dead_letter took it, and found nobody later. */
void consumer_dead_letter_reply(struct consumer *, uint64_t seq, const struct consumer_request *,
                                int64_t now);

/* Push: somebody (with deliver_group: a queue subscriber of it) subscribes to exactly the deliver subject, or
 * nobody any more. A new consumer has nobody. */
void consumer_bound(struct consumer *, bool bound, int64_t now);
/* Whoever was told "not now" can take messages again. */
void consumer_resume(struct consumer *);

/* ---- inputs: the API
 * ---------------------------------------------------------------------------------------------- */

/* A checked configuration (consumer_config_check_update) in exchange for the old one, which the caller frees.
 * With interest retention the stream may then hold messages that nobody needs. */
void consumer_update(struct consumer *, struct consumer_config *, int64_t now);
/* Until then nothing is delivered; STORE_TIME_NONE or a time that has passed: go on. */
void consumer_pause(struct consumer *, int64_t until, int64_t now);
bool consumer_paused(const struct consumer *, int64_t now);
/* Start over at `seq` (0: behind the ack floor); *at gets the sequence. false: not allowed, or not written.
 */
bool consumer_reset(struct consumer *, uint64_t seq, int64_t now, uint64_t *at, struct js_failure *);
/* Take the pin from the client that has it. */
void consumer_unpin(struct consumer *, int64_t now);

/* On a large stream the first num_pending takes some turns. Until then an answer that tells it should wait.
 */
bool consumer_counting(const struct consumer *);
/* The members of the consumer's info document from stream_name to priority_groups, into an open object.
 * `cluster` is the value of that member, empty: it has none. */
void consumer_info_write(struct codec_json_writer *, struct consumer *, slice cluster, int64_t now);
/* The same for who has made it, who compares num_pending with what he gets: as it was before the first
 * delivery. So it is told once, unless somebody has asked before. */
void consumer_made_write(struct codec_json_writer *, struct consumer *, slice cluster, int64_t now);
/* The same for monitoring, which shows the configuration only when it is asked for. */
void consumer_view_write(struct codec_json_writer *, struct consumer *, int64_t now, bool config);

/* The same of one that another server runs, by what is known of it here. `cluster` may be empty. */
void consumer_rest_write(struct codec_json_writer *, slice stream, slice name, int64_t created,
                         const struct consumer_config *, const struct consumer_state *, slice cluster,
                         int64_t now, bool config);

/* $JS.EVENT.ADVISORY.CONSUMER.CREATED or DELETED, and PAUSE for one that begins with a pause. Direct
 * consumers have no such events. */
void consumer_advise_action(struct consumer *, bool created, int64_t now);

/* ---- the half that is applied
 * ------------------------------------------------------------------------------------- */

enum consumer_entry_kind {
    CONSUMER_ENTRY_DELIVERED, /* all members */
    CONSUMER_ENTRY_ACKED,     /* consumer, stream */
    CONSUMER_ENTRY_SKIPPED,   /* stream: nothing below it is left to deliver */
    CONSUMER_ENTRY_RESET,     /* stream: start there */
};

struct consumer_entry {
    enum consumer_entry_kind kind;
    uint64_t consumer; /* consumer sequence */
    uint64_t stream;   /* stream sequence */
    /* Deliveries of this message, with this one. In SKIPPED and RESET, unless 0:
     * consumer_state.lasts_through. */
    uint64_t count;
    int64_t ts; /* or one of the marks of consumer_state.h */
};

/* Change the state as the entry says; the same on every replica. */
enum store_rc consumer_apply(struct consumer_store *, const struct consumer_entry *, int64_t now);

#endif
