/* js_model.h: a reference model of a JetStream stream and its consumers.
 *
 * The model states what clients may observe, with the simplest means: one array of messages, and for each
 * consumer one record per message. Every query scans. It has no I/O, no clock and no allocation, and shares
 * no code with the server. Restarts and changes of leader do not appear in it, because they must change
 * nothing.
 *
 * Subjects are numbers below MODEL_SUBJECTS and a filter is a bit set of them. Time is a count of ticks; a
 * duration of 0 ticks and a limit of 0 mean "none". Sequences stay below MODEL_SEQS, which is asserted.
 * Zeroed memory with a configuration is an empty stream. One thread. */
#ifndef SIM_JS_MODEL_H
#define SIM_JS_MODEL_H

#include <stdbool.h>

enum {
    MODEL_SEQS = 200,
    MODEL_SUBJECTS = 6,
    MODEL_ALL = (1 << MODEL_SUBJECTS) - 1,
    MODEL_CONSUMERS = 5,
    MODEL_IDS = 4,
    MODEL_DEAD_LETTERS = 200,
    MODEL_TTL_NEVER = 1000, /* the message outlives max_age, too */
};

enum model_retention { MODEL_LIMITS, MODEL_INTEREST, MODEL_WORKQUEUE };
enum model_rollup { MODEL_NO_ROLLUP, MODEL_ROLLUP_SUBJECT, MODEL_ROLLUP_ALL };

struct model_stream_config {
    enum model_retention retention;
    unsigned max_msgs, max_bytes, max_per_subject, max_age;
    bool discard_new, discard_new_per_subject;
    unsigned duplicate_window;
    bool replicated;
};

struct model_msg {
    bool stored;
    unsigned subject;
    unsigned payload; /* identifies the message */
    unsigned size;    /* as the stream counts it */
    unsigned id;      /* 1..MODEL_IDS; 0: none */
    unsigned key;     /* the header that a consumer may order by; 0: none */
    unsigned ttl;
    enum model_rollup rollup;
    unsigned born; /* tick */
    bool more;     /* its atomic batch goes on: limits wait for the last message */
};

enum model_deliver {
    MODEL_DELIVER_ALL,
    MODEL_DELIVER_NEW,
    MODEL_DELIVER_LAST,
    MODEL_DELIVER_LAST_PER_SUBJECT,
    MODEL_DELIVER_BY_SEQUENCE,
    MODEL_DELIVER_BY_TIME, /* from the timestamp of the message start_seq */
};
enum model_ack { MODEL_ACK_EXPLICIT, MODEL_ACK_ALL, MODEL_ACK_NONE, MODEL_ACK_FLOW_CONTROL };

/* A subject has two variable tokens: subject / 2 is the first, and subject % 2 the second. */
enum model_order { MODEL_UNORDERED, MODEL_BY_SUBJECT, MODEL_BY_FIRST, MODEL_BY_SECOND, MODEL_BY_HEADER };

struct model_consumer_config {
    unsigned filter;
    enum model_deliver deliver;
    unsigned start_seq;
    enum model_ack ack;
    unsigned max_ack_pending, max_deliver, ack_wait;
    bool backoff; /* each redelivery waits one tick longer than the first delivery */
    enum model_order order;
    unsigned per_key, look_ahead; /* not 0 with an order */
    bool dead_letter;
};

/* What one message is to one consumer. */
enum model_state {
    MODEL_UNSEEN,
    MODEL_SKIPPED,   /* passed over, or removed before its ack */
    MODEL_PENDING,   /* delivered, and waits for its ack */
    MODEL_DUE,       /* pending, and to be delivered again */
    MODEL_EXHAUSTED, /* delivered max_deliver times without an ack */
    MODEL_DYING,     /* pending, and waits for a stream to take its dead letter */
    MODEL_ACKED,
};

struct model_record {
    enum model_state state;
    unsigned deliveries;
    unsigned consumer_seq; /* of the latest delivery */
    unsigned deadline;     /* tick at which a pending message is due; 0: never */
    bool terminated;       /* why it is dying */
    bool is_delayed;       /* a NAK has delayed it, so no worker has it */
    /* A message that has left the stream holds only the key that it had then. */
    enum model_order order_at_removal;
};

struct model_consumer {
    bool exists;
    struct model_consumer_config config;
    unsigned deliveries; /* the consumer sequence */
    bool gave_up;        /* a message was exhausted since the last reset, so the ack floor may lag */
    struct model_record records[MODEL_SEQS];
};

struct model_dead_letter {
    unsigned consumer, seq, deliveries;
    bool terminated;
    bool optional; /* the message expired at about the time of its last ack wait */
};

struct model_stream {
    struct model_stream_config config;
    unsigned now;
    unsigned last;
    struct model_msg msgs[MODEL_SEQS]; /* by sequence */
    struct model_consumer consumers[MODEL_CONSUMERS];
    bool takes_dead_letters; /* some other stream does */
    unsigned dead_count;
    struct model_dead_letter dead[MODEL_DEAD_LETTERS];
};

/* ---- the stream ---- */

enum model_outcome { MODEL_STORED, MODEL_DUPLICATE, MODEL_REFUSED };

/* Publishes a message, and applies the limits. *seq gets the sequence of the PubAck, or 0 if it is
 * refused. */
enum model_outcome model_publish(struct model_stream *, struct model_msg, unsigned *seq);
/* Removes the oldest matches: those below `below`, or all but `keep`. Returns how many. */
unsigned model_purge(struct model_stream *, unsigned filter, unsigned below, unsigned keep);
/* Removes a message. Returns false if it is not stored. */
bool model_delete(struct model_stream *, unsigned seq);
/* Replaces the configuration, and applies its limits and retention. */
void model_update(struct model_stream *, struct model_stream_config);
/* Advances the time by one tick, which may expire messages and ack waits. */
void model_tick(struct model_stream *);
/* Sets whether some stream accepts dead letters. */
void model_take_dead_letters(struct model_stream *, bool takes);
/* Copies what a consumer of the origin delivers, which has ack policy none. A mirror keeps sequences and
 * timestamps. */
void model_copy(struct model_stream *, struct model_stream *origin, struct model_consumer *, bool mirror);

/* Returns whether the message is stored and matches the filter. */
bool model_matches(const struct model_stream *, unsigned seq, unsigned filter);
/* These return the number of matches, the stream's bytes, and the first and last matching sequence. */
unsigned model_count(const struct model_stream *, unsigned filter);
unsigned model_bytes(const struct model_stream *);
unsigned model_first(const struct model_stream *, unsigned filter); /* 0: none */
unsigned model_last(const struct model_stream *, unsigned filter);

/* ---- its consumers ---- */

/* These create, update and delete a consumer, which is one of the stream's `consumers`. */
void model_create(struct model_stream *, struct model_consumer *, struct model_consumer_config);
void model_change(struct model_stream *, struct model_consumer *, struct model_consumer_config);
void model_destroy(struct model_stream *, struct model_consumer *);
/* Forgets all deliveries, and restarts the consumer at `seq`. */
void model_reset(struct model_stream *, struct model_consumer *, unsigned seq);

/* Returns whether this message may be the next delivery. Messages that are due may come in any order. */
bool model_may_deliver(const struct model_stream *, const struct model_consumer *, unsigned seq);
/* Returns the lowest such message, or 0 if there is none. */
unsigned model_next(const struct model_stream *, const struct model_consumer *);
/* These apply a delivery, an ack, a +TERM, a -NAK with a delay in ticks, and a +WPI. */
void model_deliver(struct model_stream *, struct model_consumer *, unsigned seq);
void model_ack(struct model_stream *, struct model_consumer *, unsigned seq);
void model_term(struct model_stream *, struct model_consumer *, unsigned seq);
void model_nak(struct model_stream *, struct model_consumer *, unsigned seq, unsigned delay);
void model_progress(const struct model_stream *, struct model_consumer *, unsigned seq);

/* Returns whether the message is still to get its first delivery. */
bool model_awaits(const struct model_stream *, const struct model_consumer *, unsigned seq);
/* Returns whether the message is awaited, pending or exhausted. */
bool model_needs(const struct model_stream *, const struct model_consumer *, unsigned seq);
/* Returns the key by which the consumer orders the message. */
unsigned model_key(const struct model_stream *, const struct model_consumer *, unsigned seq);
/* Returns whether the message is awaited, and its key has all the unacknowledged messages that it may
 * have. */
bool model_is_blocked(const struct model_stream *, const struct model_consumer *, unsigned seq);
/* These count the records in a state, and return the numbers of the consumer's info. */
unsigned model_in_state(const struct model_consumer *, enum model_state);
unsigned model_num_pending(const struct model_stream *, const struct model_consumer *);
unsigned model_num_ack_pending(const struct model_consumer *);
unsigned model_num_redelivered(const struct model_consumer *);

#endif
