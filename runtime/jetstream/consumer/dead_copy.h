/* dead_copy.h: the headers of a dead letter, and the reply to it (docs/ordering.md).
 *
 * Pure functions; any thread. */
#ifndef JETSTREAM_DEAD_COPY_H
#define JETSTREAM_DEAD_COPY_H

#include "store/store.h"

#include <midge/memory.h>

enum {
    DEAD_HOPS_MAX = 16,    /* a message that became a dead letter this often is not copied again */
    DEAD_DETAIL_MAX = 512, /* bytes of the client's reason that a copy carries */
    DEAD_ERROR_MAX = 256,
};

struct dead_origin {
    slice account, stream, consumer;
    int64_t created; /* of the consumer */
    uint64_t deliveries;
    bool terminated; /* else it exhausted max_deliver */
    slice detail;    /* what the client sent after +TERM; any bytes */
};

/* Returns how often the message has been a dead letter, by its own header. */
unsigned dead_copy_hops(slice hdr);

/* Writes the header block of the copy. Its Nats-Msg-Id is the same for every attempt, on every replica. The
 * message's own Nats-* headers get a prefix, so that none of them steers the stream that takes the copy. */
void dead_copy_headers(struct codec_out *, const struct dead_origin *, const struct store_msg *);

enum dead_reply {
    DEAD_STORED,
    DEAD_REFUSED,     /* `error` says why */
    DEAD_NOT_A_PUBACK /* a subscriber that is not a stream has replied */
};
/* Classifies a reply to the copy. For DEAD_REFUSED it writes a printable message into `error`. */
enum dead_reply dead_copy_read_reply(slice hdr, slice data, char error[DEAD_ERROR_MAX]);

#endif
