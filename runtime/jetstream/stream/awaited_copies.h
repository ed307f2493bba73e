/* awaited_copies.h: makes an interest stream or work queue keep its messages for the mirrors and sources that
 * name it, and have no durable consumer yet.
 *
 * That is so after the stream was created again or has got its retention. The configurations of the account
 * show which consumers are due, so nothing is stored. A mirror that has stopped says so in its probe.
 *
 * Owner thread: the stream's. After an allocation failure the stream keeps its messages, and asks again. */
#ifndef JETSTREAM_STREAM_AWAITED_COPIES_H
#define JETSTREAM_STREAM_AWAITED_COPIES_H

#include "jetstream/stream/stream.h"

/* Appends the names of the consumers that are due, each after its length. */
typedef void stream_copies_fn(void *ctx, struct byte_buf *names);

struct awaited_copies {
    stream_copies_fn *list; /* or NULL */
    void *ctx;
    struct byte_buf names;   /* the consumers that are due and absent, in the form of `list` */
    struct byte_buf stopped; /* likewise, those of the mirrors that have stopped */
    int64_t check_at;
};

/* Sets the function that the stream asks, and asks it. `ctx` must outlive the stream. */
void stream_await_copies(struct stream *, stream_copies_fn *, void *ctx);

/* ---- for the stream's own files ---- */

/* Returns true if a consumer that is due has not joined this replica. */
bool copies_are_absent(const struct stream *);
/* Returns true if this replica leads, and has to keep its messages. */
bool copies_are_awaited(const struct stream *);
/* Asks which consumers are due. */
void awaited_copies_check(struct stream *);
/* Asks again once a second while any is due, because its stream may be gone. Call it in each turn. */
void awaited_copies_turn(struct stream *, int64_t now);
/* Notes a consumer that has joined. */
void awaited_copies_note(struct stream *, const struct consumer_config *);
void awaited_copies_free(struct awaited_copies *);

#endif
