/* entry.h: what the logs of streams and consumers hold, byte for byte as the Go server has it.
 *
 * An entry is one operation: its number, then its body (docs/spec/jetstream-cluster.md 2, 5 and 6). The bytes
 * come from other servers, so every length is checked, and what is unpacked has a bound.
 *
 * Reading copies nothing that can be left where it is: slices of a struct entry point into the bytes given or
 * into the room, and are valid until either changes. Writers append to a byte_buf, whose `failed` tells of
 * memory. Pure functions; any thread, one room by one thread at a time. */
#ifndef JETSTREAM_CLUSTER_ENTRY_H
#define JETSTREAM_CLUSTER_ENTRY_H

#include "store/format/stream_state.h"

enum entry_op {
    ENTRY_ASSIGN_STREAM, /* the first four, 9 and 11 are the meta group's: assignment.h */
    ENTRY_ASSIGN_CONSUMER,
    ENTRY_REMOVE_STREAM,
    ENTRY_REMOVE_CONSUMER,
    ENTRY_MESSAGE,
    ENTRY_PURGE,
    ENTRY_REMOVE,
    ENTRY_DELIVERED,
    ENTRY_ACKED,
    ENTRY_ASSIGN_CONSUMER_PACKED,
    ENTRY_SKIP,
    ENTRY_UPDATE_STREAM,
    ENTRY_REQUEST,      /* a pull request waits at the consumer's leader */
    ENTRY_REQUEST_DONE, /* it no longer does */
    ENTRY_MESSAGE_PACKED,
    ENTRY_REMOVE_RANGE,
    ENTRY_BATCH,     /* a message of an atomic batch */
    ENTRY_BATCH_END, /* the last one */
    ENTRY_RESET,
    ENTRY_OPS
};

#define ENTRY_PACK_ABOVE    8192u       /* bytes of a message that are worth packing */
#define ENTRY_UNPACKED_MAX  (40u << 20) /* bytes that a packed one may have: more than a store takes */
#define ENTRY_DOCUMENT_MAX  (1u << 20)  /* bytes of a JSON body */
#define ENTRY_MESSAGE_BYTES 26u         /* of a message without anything in it */

struct entry_message {
    uint64_t lseq; /* one less than its number among all that were proposed; in a catch up its sequence */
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
};

struct entry_batch {
    slice id;
    uint64_t seq; /* from 1 */
};

/* Who asked, for the answer. `client` is JSON; empty: nobody. */
struct entry_asker {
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
    struct entry_asker asker;
    uint64_t last; /* the stream's last sequence when it was asked for */
    bool has_request;
    struct entry_purge_request request;
};

struct entry_remove {
    struct entry_asker asker;
    uint64_t seq;
    bool no_erase;
    /* Not empty: this is a policy entry (stream_group_policy.c). Its `seq` is 0, so servers that do not know
     * the member remove nothing. */
    slice policy;
};

/* Both for DELIVERED and ACKED, which has the first two alone. */
struct entry_delivery {
    uint64_t consumer;
    uint64_t stream;
    uint64_t count;
    int64_t ts;
};

struct entry {
    enum entry_op op; /* as it came, but ENTRY_MESSAGE for a packed message */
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

/* Memory for what has to be unpacked; starts zeroed. */
struct entry_room {
    struct byte_buf bytes;
};
void entry_room_free(struct entry_room *);

enum entry_rc {
    ENTRY_OK,
    ENTRY_BAD,     /* malformed */
    ENTRY_UNKNOWN, /* an operation that we do not know, or that is not one of these groups */
    ENTRY_NO_MEMORY,
};
enum entry_rc entry_read(slice bytes, struct entry_room *, struct entry *);
/* Only where an entry stands in its batch; false: it is no (well formed) part of one. */
bool entry_read_batch(slice bytes, struct entry_batch *, bool *ends);
/* The Go server's words for bytes that entry_read has refused. */
const char *entry_fault(slice bytes);

/* ---- writing ---- */

/* Packed where that makes it shorter. batch NULL: it is in none. */
void entry_put_message(struct byte_buf *, const struct entry_message *, const struct entry_batch *batch,
                       bool ends);
/* A sequence without a message. */
void entry_put_gap(struct byte_buf *, uint64_t lseq);
void entry_put_range(struct byte_buf *, uint64_t first, uint64_t count);
void entry_put_purge(struct byte_buf *, const struct entry_purge *);
void entry_put_remove(struct byte_buf *, const struct entry_remove *);
void entry_put_delivered(struct byte_buf *, const struct entry_delivery *);
void entry_put_acked(struct byte_buf *, uint64_t consumer, uint64_t stream);
void entry_put_skip(struct byte_buf *, uint64_t seq);
void entry_put_reset(struct byte_buf *, uint64_t seq, slice reply);
void entry_put_request(struct byte_buf *, slice reply, bool waits);

/* ---- the snapshot of a stream ---- */

/* Its head, and the blocks of deleted messages as store_sync_deletes takes them; also of the older form in
 * JSON. (store_encode_state writes one. That of a consumer is consumer_state_encode's.) */
enum entry_rc entry_read_state(slice snapshot, struct entry_room *, struct stream_state_head *,
                               slice *blocks);

#endif
