/* entry.h: encodes and decodes the Raft entries of streams and consumers, in the Go server's format.
 *
 * An entry is an operation byte and a body (docs/spec/jetstream-cluster.md 2, 5 and 6). Entries come from
 * other servers, so the readers check every length and bound the decompressed size. They refuse a flag, a
 * member or trailing bytes that they do not know, because a newer server may have changed the meaning.
 *
 * The slices of a decoded entry point into the input or into the scratch memory (struct entry_scratch), and
 * are valid until either changes. Writers append to a byte_buf and set its `failed` on allocation failure.
 * The functions may be called on any thread, but only one at a time may use the same scratch memory. */
#ifndef JETSTREAM_CLUSTER_ENTRY_H
#define JETSTREAM_CLUSTER_ENTRY_H

#include "store/format/stream_state.h"

enum entry_op {
    ENTRY_ASSIGN_STREAM, /* operations 0 to 3, 9 and 11 belong to the meta group (assignment.h) */
    ENTRY_ASSIGN_CONSUMER,
    ENTRY_REMOVE_STREAM,
    ENTRY_REMOVE_CONSUMER,
    ENTRY_MESSAGE,
    ENTRY_PURGE,
    ENTRY_REMOVE,
    ENTRY_DELIVERED,
    ENTRY_ACKED,
    ENTRY_ASSIGN_CONSUMER_COMPRESSED,
    ENTRY_SKIP,
    ENTRY_UPDATE_STREAM,
    ENTRY_REQUEST,      /* a pull request waits at the consumer's leader */
    ENTRY_REQUEST_DONE, /* that request has ended */
    ENTRY_MESSAGE_COMPRESSED,
    ENTRY_REMOVE_RANGE,
    ENTRY_BATCH,     /* a message of an atomic batch */
    ENTRY_BATCH_END, /* the last message of an atomic batch */
    ENTRY_RESET,
    ENTRY_OPS
};

static inline bool entry_is_message(uint8_t op)
{
    return op == ENTRY_MESSAGE || op == ENTRY_MESSAGE_COMPRESSED || op == ENTRY_BATCH ||
           op == ENTRY_BATCH_END;
}

#define ENTRY_COMPRESS_ABOVE 8192u /* larger messages are compressed */
#define ENTRY_MESSAGE_BYTES  26u   /* encoded size of an empty message */

/* A leader proposes no more than every release reads: entry_fits checks RAFT_DATA_MAX and these two. */
#define ENTRY_DECOMPRESSED_MAX (40u << 20) /* a message before its compression; above a store's limit */
#define ENTRY_DOCUMENT_MAX     (1u << 20)  /* the JSON of a purge */
/* The readers accept larger entries, because the Go server and midge up to 0.5.0 have proposed them. They
 * read any JSON that fits a Raft message, and decompress up to this size. */
#define ENTRY_READ_MAX (256u << 20)

struct entry_message {
    /* The number of messages that were proposed before this one, including refused ones. In a catch-up it
     * is the message's sequence. */
    uint64_t lseq;
    int64_t ts;
    slice subject; /* as published */
    slice reply;
    slice hdr;
    slice data;
    bool sourced; /* from a source or mirror */
    /* The leader's decision (struct stream_decision), in bytes after the flags that other servers ignore. */
    bool decided;
    bool no_interest;
    slice stored_subject;
    int64_t origin_ts, origin_latest;
};

struct entry_batch {
    slice id;
    uint64_t seq; /* position in the batch, from 1 */
};

/* The API request that caused an entry, for the reply. `client` is JSON, and empty if no client is
 * waiting. */
struct entry_requester {
    slice client;
    slice stream;
    slice subject;
    slice reply;
};

struct entry_purge_request {
    uint64_t below; /* 0: no bound */
    uint64_t keep;
    slice filter;
};
struct entry_purge {
    struct entry_requester requester;
    uint64_t last; /* the stream's last sequence when the purge was proposed */
    bool has_request;
    struct entry_purge_request request;
};

struct entry_remove {
    struct entry_requester requester;
    uint64_t seq;
    bool no_erase;
    /* Not empty: this is a policy entry (stream_group_policy.c). Its `seq` is 0, so servers that do not know
     * the member remove nothing. */
    slice policy;
    /* If not empty, the entry carries a record of the stream's tier (tier/record.h), and `seq` is 0. */
    slice tier;
    /* If not empty, the entry carries a fact of the stream's history (stream/history.h), and `seq` is 0. */
    slice fact;
};

/* The body of ENTRY_DELIVERED. ENTRY_ACKED has only the first two fields and `is_single`. */
struct entry_delivery {
    uint64_t consumer;
    uint64_t stream;
    uint64_t count;
    int64_t ts;
    /* The ack covers only this message, whatever the ack policy. The Go server sets this for a pending
     * message that has left the stream. midge never sets it, because older releases of both servers would
     * ignore it. */
    bool is_single;
};

struct entry {
    enum entry_op op; /* a compressed message is reported as ENTRY_MESSAGE */
    union {
        struct {
            struct entry_batch batch; /* BATCH, BATCH_END */
            struct entry_message message;
        };
        struct entry_purge purge;
        struct entry_remove remove;
        struct {
            uint64_t first;
            uint64_t count;
        } range;
        struct entry_delivery delivery; /* DELIVERED, ACKED */
        struct {
            uint64_t seq; /* SKIP, RESET */
            slice reply;  /* RESET, REQUEST, REQUEST_DONE */
        } at;
    };
};

/* Scratch memory for decompressed and unescaped data. Zeroed memory is ready for use. */
struct entry_scratch {
    struct byte_buf bytes;
};
void entry_scratch_free(struct entry_scratch *);
#define SCOPED_SCRATCH [[gnu::cleanup(entry_scratch_free)]] struct entry_scratch

enum [[nodiscard]] entry_rc {
    ENTRY_OK,
    ENTRY_BAD,     /* malformed */
    ENTRY_UNKNOWN, /* an unknown operation, or one of the meta group */
    ENTRY_NO_MEMORY,
};
/* Decodes one entry. The struct is valid only if the result is ENTRY_OK. */
enum entry_rc entry_read(slice bytes, struct entry_scratch *, struct entry *);
/* Returns the Go server's error text, a static string, for bytes that entry_read has refused. */
const char *entry_fault(slice bytes);

/* ---- writing ---- */

/* Returns whether every replica can read the entry, also one of an earlier release. Otherwise writes the
 * entry's size and its limit as a text into `why`. */
enum { ENTRY_WHY_MAX = 112 };
bool entry_fits(slice bytes, char why[ENTRY_WHY_MAX]);

/* Appends a message, compressed if it is large and s2_block_shrink succeeds. `batch` is NULL outside a batch,
 * and `ends` marks the last message of one. */
void entry_put_message(struct byte_buf *, const struct entry_message *, const struct entry_batch *batch,
                       bool ends);
/* Appends an entry that skips one sequence. */
void entry_put_gap(struct byte_buf *, uint64_t lseq);
/* Appends an entry that skips `count` sequences from `first` on. */
void entry_put_range(struct byte_buf *, uint64_t first, uint64_t count);
/* Each of these functions appends one entry: the first two for a stream, the others for a consumer. */
void entry_put_purge(struct byte_buf *, const struct entry_purge *);
void entry_put_remove(struct byte_buf *, const struct entry_remove *);
void entry_put_delivered(struct byte_buf *, const struct entry_delivery *);
void entry_put_acked(struct byte_buf *, uint64_t consumer, uint64_t stream);
void entry_put_skip(struct byte_buf *, uint64_t seq);
void entry_put_reset(struct byte_buf *, uint64_t seq, slice reply);
/* Appends ENTRY_REQUEST if `waits` is set, and otherwise ENTRY_REQUEST_DONE. */
void entry_put_request(struct byte_buf *, slice reply, bool waits);

/* ---- the snapshot of a stream ---- */

/* Decodes a stream's snapshot, as store_encode_state writes it or in the older JSON form. *blocks receives
 * the deleted sequences for stream_trim. Consumer snapshots use consumer_state_decode instead. */
enum entry_rc entry_read_state(slice snapshot, struct entry_scratch *, struct stream_state_head *,
                               slice *blocks);

#endif
