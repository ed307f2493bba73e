/* remarks.h: the part of a consumer's state that the Go server's format has no place for.
 *
 * A remark has a kind, a key, and either two numbers or a text. Remarks are logged, replicated and backed up
 * with the rest of the state, in places that the Go server and midge up to 0.3.0 ignore. Losing one can
 * repeat or delay a delivery, but never loses a message.
 *
 * Owner: one thread. Zeroed memory has no remarks. */
#ifndef STORE_CONSUMER_REMARKS_H
#define STORE_CONSUMER_REMARKS_H

#include "store/consumer/seqmap.h"
#include "store/format/bytes.h"
#include "store/store.h"

#define REMARK_TEXT_MAX 1024
#define REMARK_ONLY     1 /* the key of a kind that has one remark */

/* These values are stored. */
enum remark_kind {
    /* By pending message, with which they end: */
    REMARK_QUEUED = 1, /* it is to be delivered again now; a: its place among such messages */
    REMARK_DELAYED,    /* a NAK has delayed it; b: the ack wait that its delivery time assumes */
    REMARK_REASON,     /* text: why a client has terminated it */
    REMARK_REDRIVEN,   /* a: the next consumer sequence at its redrive, b: the time of that */
    /* Others: */
    REMARK_KEPT,  /* by redriven message; a: its dead letter, which stays for now, b: the hash of the letter's
                     ID */
    REMARK_SPENT, /* by dead letter that is to be deleted; b: the hash of its ID */
    REMARK_LETTERS, /* text: the stream (key 1) and the domain (key 2) of those dead letters */
    REMARK_PASSED,  /* a: no message before this sequence is left to deliver, even with other filters */
    REMARK_RESET, /* a: a reset has moved the consumer to this sequence, beyond the stream's end, b: it owes a
                     sweep */
    REMARK_REFILTERED, /* a: pending messages up to this sequence may not match the filters */
    REMARK_WAITED,     /* by pending message, with which it ends; a: the consumer sequence of its first
                          delivery, if that is not the one that it borrowed while it waited */
    REMARK_NOT_LAST,   /* by message that is the last of its subject only since a removal (lasts.c) */
    REMARK_EPOCH,      /* see jetstream/consumer/epochs.h */
    REMARK_RULES,      /* a: consumer_config_rules_digest of the last leader of a replicated consumer */
    REMARK_LATE_ACK,   /* by message that was acknowledged when it awaited no ack; b: its timestamp */
    REMARK_KINDS
};

struct remark {
    enum remark_kind kind;
    uint64_t key;
    uint64_t a; /* 0 without a text: there is no such remark */
    int64_t b;
    slice text;
};

struct remarks {
    struct seqmap *by_kind; /* NULL until the first remark */
};

/* Sets or removes a remark, and copies its text. Returns STORE_INVALID or STORE_NO_MEMORY without a change.
 */
enum store_rc remarks_set(struct remarks *, const struct remark *);
/* The text of the result is valid until the next change. */
struct remark remarks_get(const struct remarks *, enum remark_kind, uint64_t key);
/* Returns all remarks of a kind, by key. */
const struct seqmap *remarks_of(const struct remarks *, enum remark_kind);
/* Removes the remarks that end with the messages first..last, except those of the `pending` ones. */
void remarks_end(struct remarks *, uint64_t first, uint64_t last, const struct seqmap *pending);
/* Fills the empty `to`. Returns false on allocation failure. */
bool remarks_copy(struct remarks *to, const struct remarks *from);
void remarks_free(struct remarks *);

/* Appends one change. A remark with the key 0 removes all remarks. */
void remark_write(struct byte_buf *, const struct remark *);
/* Decodes one, whose text points into the reader's bytes. The caller checks `bad`. */
struct remark remark_read(struct byte_reader *);
/* Appends all remarks. */
void remarks_write(const struct remarks *, struct byte_buf *);
/* Applies the changes up to the end or a zero byte. Returns STORE_BAD_STATE or STORE_NO_MEMORY after a part.
 */
enum store_rc remarks_read(struct remarks *, slice bytes);

#endif
