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
#define REMARK_ONLY     1 /* The key for the kinds that have only one remark. */

/* These values are stored on disk, and must not change. */
enum remark_kind {
    /* The key of these kinds is the sequence of a pending message. The remark ends when the message is no
     * longer pending. */
    REMARK_QUEUED = 1, /* The message is due for redelivery. a: its position among such messages. */
    /* A NAK or a backoff has delayed the redelivery. Field `a` is when, in Unix seconds, or 1 if unknown.
     * Field `b` is the AckWait from which the delivery time in the consumer's state was computed. */
    REMARK_DELAYED,
    REMARK_REASON, /* text: the reason that a client gave for terminating the message. */
    /* The message was redriven. a: the next consumer sequence at that time. b: the time of the redrive. */
    REMARK_REDRIVEN,
    /* The other kinds: */
    /* key: a redriven message. a: the sequence of its dead letter, which is kept for now. b: the hash of the
     * dead letter's ID. */
    REMARK_KEPT,
    REMARK_SPENT, /* key: a dead letter due for deletion. a: the original's sequence. b: its ID's hash. */
    /* Three remarks with a text. Keys 1 and 2 name the stream and the domain that hold the dead letters of
     * REMARK_KEPT and REMARK_SPENT. Key 3 has the secret that signs dead letters. */
    REMARK_LETTERS,
    REMARK_PASSED, /* a: no message before this sequence is left to deliver, even with other filters */
    /* a: a reset has moved the consumer to this sequence, beyond the stream's end. b: not 0 while the sweep
     * after the reset is still to run. */
    REMARK_RESET,
    REMARK_REFILTERED, /* a: pending messages up to this sequence may not match the filters */
    /* key: a pending message, with which the remark ends. a: the consumer sequence of its first delivery, if
     * that differs from the one that it borrowed while it waited. */
    REMARK_WAITED,
    /* key: a message that has become the last of its subject only through a removal (lasts.c). */
    REMARK_NOT_LAST,
    REMARK_EPOCH, /* see jetstream/consumer/epochs.h */
    REMARK_RULES, /* a: consumer_config_rules_digest of the last leader of a replicated consumer */
    /* key: a message that was acknowledged while no ack was expected for it. b: its timestamp. */
    REMARK_LATE_ACK,
    /* The remark's key is the sequence of a pending message whose last allowed delivery is recorded, but may
     * not have been sent. The remark is removed when the message is no longer pending. */
    REMARK_UNSENT,
    /* key: a message that left the stream while a client was processing it. The remark is removed when the
     * message is no longer pending. */
    REMARK_GONE,
    /* The remark's key is a delivered message's sequence. Field `a` is the hash of its ordering key plus 1,
     * and `b` the seed of that hash. The remark is removed when the message is no longer pending. */
    REMARK_KEY,
    REMARK_LOST, /* The consumer has lost its state, and delivers nothing until it is reset. */
    REMARK_KINDS
};

struct remark {
    enum remark_kind kind;
    uint64_t key;
    uint64_t a; /* A remark of a numeric kind with `a` 0 means that there is no such remark. */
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
/* Decodes one remark, whose text points into the reader's bytes. The caller checks the reader's `bad`. */
struct remark remark_read(struct byte_reader *);
/* Appends all remarks. */
void remarks_write(const struct remarks *, struct byte_buf *);
/* Applies the encoded changes up to the end or a zero byte. On STORE_BAD_STATE or STORE_NO_MEMORY, some of
 * them may have been applied. */
enum store_rc remarks_read(struct remarks *, slice bytes);

#endif
