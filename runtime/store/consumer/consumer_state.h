/* consumer_state.h: how far a consumer is, and the rules by which that changes.
 *
 * The same for consumers in files and in memory. Transitions follow spec/storage.md section 12.3; a refused
 * one changes nothing. The encoded form is o.dat version 2, which is also the body of a consumer's raft
 * snapshot; versions 1 and 2 are read. lasts_through, skipped_through, filters and remarks follow the Go
 * server's fields, and that server ignores them. Owner: one thread. Zeroed memory is the state of a new
 * consumer.
 *
 * Tests: test_store_consumer, test_store_consumer_faults, test_store_consumer_jobs */
#ifndef STORE_CONSUMER_CONSUMER_STATE_H
#define STORE_CONSUMER_CONSUMER_STATE_H

#include "store/consumer/remarks.h"
#include "store/format/bytes.h"
#include "store/store.h"

enum consumer_ack { CONSUMER_ACK_NONE, CONSUMER_ACK_ALL, CONSUMER_ACK_EXPLICIT, CONSUMER_ACK_FLOW_CONTROL };

struct consumer_position {
    uint64_t consumer; /* consumer sequence */
    uint64_t stream;   /* stream sequence */
};

/* Marks that a pending message carries in place of its delivery time. They are whole seconds of the 19th
 * century, so every format of the state holds them, and a server that does not know them finds the message
 * overdue. */
#define CONSUMER_WAITING    INT64_C(-3000000000000000000) /* not delivered yet: it waits for its key */
#define CONSUMER_EXHAUSTED  INT64_C(-3000000001000000000) /* these two wait for their dead letters */
#define CONSUMER_TERMINATED INT64_C(-3000000002000000000)
#define CONSUMER_DROPPED    INT64_C(-3000000003000000000) /* in a delivery only: it leaves unsettled */
#define CONSUMER_HELD       INT64_C(-3000000004000000000) /* its dead letter is stored, and it is kept */
#define CONSUMER_REDRIVING  INT64_C(-3000000005000000000) /* it waits until its dead letter is deleted */
#define CONSUMER_EXPIRED    INT64_C(-3000000006000000000) /* never delivered; it waits for its dead letter */
#define CONSUMER_TIME_MIN   INT64_C(-2000000000000000000) /* no delivery time lies below this */

/* A mark that waits for a dead letter is lowered by a random number of these units, its *nonce*. That gives
 * each failure of a message its own message id, which every replica knows. */
#define CONSUMER_NONCE_UNIT INT64_C(8000000000)
#define CONSUMER_NONCES     (INT64_C(1) << 26)

/* Returns the mark without its nonce, or 0 for a delivery time. */
static inline int64_t consumer_mark(int64_t ts)
{
    bool marked = ts <= CONSUMER_WAITING && ts > CONSUMER_WAITING - CONSUMER_NONCES * CONSUMER_NONCE_UNIT;
    return marked ? CONSUMER_WAITING - (CONSUMER_WAITING - ts) % CONSUMER_NONCE_UNIT : 0;
}
static inline bool consumer_is_dying(int64_t ts)
{
    int64_t mark = consumer_mark(ts);
    return mark == CONSUMER_EXHAUSTED || mark == CONSUMER_TERMINATED || mark == CONSUMER_EXPIRED;
}
static inline bool consumer_is_held(int64_t ts)
{
    return ts == CONSUMER_HELD || ts == CONSUMER_REDRIVING;
}
static inline bool consumer_is_mark(int64_t ts)
{
    return ts == CONSUMER_WAITING || consumer_is_held(ts) || consumer_is_dying(ts);
}

struct consumer_state {
    struct consumer_position delivered;
    struct consumer_position floor;
    struct seqmap
        pending;      /* stream sequence -> a: consumer sequence of the first delivery, b: its time in ns */
    uint64_t waiting; /* pending messages with the mark CONSUMER_WAITING */
    uint64_t held;    /* pending messages with the mark CONSUMER_HELD or CONSUMER_REDRIVING */
    /* Stream sequence -> a: deliveries - 1 while the message is pending. A message that is here and not
     * pending is exhausted: it reached max_deliver, and `a` is the number of its deliveries. */
    struct seqmap redelivered;
    /* A last_per_subject consumer delivers only the last message of each subject up to this stream sequence,
     * which was the stream's last one when the consumer was created. 0: there is no such bound. */
    uint64_t lasts_through;
    /* On a work queue, the consumer may have passed jobs up to this stream sequence that nobody acknowledged,
     * because of a new filter or a reset. Only an ack removes one of them. 0: it has passed none. */
    uint64_t skipped_through;
    /* On a work queue, the digest of the filters with which the consumer has moved since skipped_through. A
     * job that it has passed since then was acknowledged if it matches those filters. 0: the state was
     * written by a server that does not record them. */
    uint64_t filters;
    struct remarks remarks;
    /* When this server last applied a delivery and an ack; 0: never. They are not stored. */
    int64_t delivered_at, acked_at;
    /* The wall clock of the server that encoded the delivery times, to the second; 0: unknown. */
    int64_t written_at;
};

struct consumer_policy {
    enum consumer_ack ack;
    uint64_t max_deliver; /* 0: no limit */
    bool work_queue;      /* the state records skipped_through */
};

/* One delivery: consumer sequence, stream sequence, how often this message was delivered now, when. */
struct consumer_delivery {
    uint64_t dseq;
    uint64_t sseq;
    uint64_t count;
    int64_t ts;
};

void consumer_state_free(struct consumer_state *); /* leaves the state of a new consumer */
/* Updates `waiting`, `held` and the remarks after `pending` was filled or cut from outside. */
void consumer_state_recount(struct consumer_state *);
/* num_ack_pending: the pending messages that were delivered. */
static inline uint64_t consumer_state_unacked(const struct consumer_state *s)
{
    return s->pending.count - s->waiting - s->held;
}
bool consumer_state_copy(struct consumer_state *to, const struct consumer_state *from);

enum store_rc consumer_state_delivered(struct consumer_state *, const struct consumer_policy *,
                                       const struct consumer_delivery *);
enum store_rc consumer_state_acked(struct consumer_state *, const struct consumer_policy *, uint64_t dseq,
                                   uint64_t sseq);

/* Moves the floor to just before the lowest pending message, or to the last delivery when none is pending. */
void consumer_state_raise_floor(struct consumer_state *);
/* Drops a message that has left the stream, without settling any other. */
void consumer_state_forget(struct consumer_state *, uint64_t sseq);

/* What a state holds about one message. */
struct consumer_tracked {
    uint64_t sseq;
    struct seqmap_entry pending; /* its key is 0 if the message is not pending */
    uint64_t redeliveries;
    struct consumer_position floor; /* the highest one while the message is pending */
};

struct consumer_tracked consumer_state_tracked(const struct consumer_state *, uint64_t sseq);
/* Undoes consumer_state_forget: makes the message pending again, and lowers the ack floor below it. */
void consumer_state_track_again(struct consumer_state *, const struct consumer_tracked *);

/* Why an update was refused, in the Go server's words; NULL when it is in order. With `age` an older state is
 * refused, too. `text` is room for a message with a number. */
const char *consumer_state_check(const struct consumer_state *now, const struct consumer_state *update,
                                 bool age, char *text, size_t cap);

/* Updates skipped_through for a reset to after this stream sequence. Call it before the reset. */
void consumer_state_note_reset(struct consumer_state *, const struct consumer_policy *, uint64_t start);
/* Start (or start over) after this stream sequence. Keeps lasts_through. */
void consumer_state_reset(struct consumer_state *, uint64_t start);
/* Only raises the delivered sequence (and, without acks, the floor). */
void consumer_state_raise(struct consumer_state *, const struct consumer_policy *, uint64_t start);
/* After a crash that lost the stream's tail: bring the state back within `last`. true when it had to change.
 */
bool consumer_state_reconcile(struct consumer_state *, uint64_t last);

/* o.dat version 2 at the end of `out`, with `now` as time of writing. out->failed without memory. */
void consumer_state_encode(const struct consumer_state *, int64_t now, struct byte_buf *out);
#define CONSUMER_STATE_CORRUPT "corrupt state file"
/* Into an empty state. STORE_BAD_STATE: `text` says why ("corrupt state file", "unsupported version: N"); no
 * bytes at all are the state of a new consumer. */
enum store_rc consumer_state_decode(struct consumer_state *, slice bytes, char *text, size_t cap);

#endif
