/* awaited_copies.h: makes an interest stream or work queue keep its messages for the mirrors and sources that
 * name it, and have no durable consumer yet.
 *
 * This happens after the stream is recreated or its retention changes. The configurations of the account show
 * which consumers are due, so nothing is stored. A mirror that has stopped says so in its probe.
 *
 * Owner thread: the stream's. After an allocation failure the stream keeps its messages, and asks again. */
#ifndef JETSTREAM_STREAM_AWAITED_COPIES_H
#define JETSTREAM_STREAM_AWAITED_COPIES_H

#include "jetstream/stream/stream.h"

/* Appends the names of the consumers that mirrors and sources will create, each after its length. */
typedef void stream_copies_fn(void *ctx, struct byte_buf *names);

struct awaited_copies {
    stream_copies_fn *list; /* or NULL */
    void *ctx;
    struct byte_buf names;   /* the expected consumers that are absent, in the form that `list` writes */
    struct byte_buf stopped; /* the consumers of mirrors that have stopped, in the same form */
    int64_t check_at;
};

/* Sets and calls the function that lists mirrors' and sources' consumers. `ctx` must outlive the stream. */
void stream_await_source_consumers(struct stream *, stream_copies_fn *, void *ctx);

/* ---- for the stream's own files ---- */

/* Returns true if the consumer of a mirror or source is expected, and has not joined this replica. */
bool source_consumers_are_absent(const struct stream *);
/* Returns true if this replica leads, and must keep its messages for such an absent consumer. */
bool source_consumers_are_awaited(const struct stream *);
void awaited_copies_refresh_consumer_list(struct stream *);
/* Refreshes the list of expected consumers once a second, as a mirror may be deleted. Call it each turn. */
void awaited_copies_turn(struct stream *, int64_t now);
void awaited_copies_on_consumer_joined(struct stream *, const struct consumer_config *);
void awaited_copies_free(struct awaited_copies *);

#endif
