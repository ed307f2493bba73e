/* awaited_copies.h: makes an interest stream or work queue keep its messages for the mirrors and sources that
 * read from it but have no durable consumer yet, as after it was recreated or its retention changed.
 *
 * The expected consumers are derived from the account's stream configurations, so nothing is stored. A mirror
 * that has stopped reports that in its probe request, and is then no longer awaited.
 *
 * Owner thread: the stream's. After an allocation failure the stream keeps its messages and retries later. */
#ifndef JETSTREAM_STREAM_AWAITED_COPIES_H
#define JETSTREAM_STREAM_AWAITED_COPIES_H

#include "jetstream/stream/stream.h"

/* Appends the consumer names that this stream's mirrors and sources use, each after its varint length. */
typedef void stream_copies_fn(void *ctx, struct byte_buf *names);

struct awaited_copies {
    stream_copies_fn *list; /* or NULL */
    void *ctx;
    struct byte_buf names;   /* the consumers that mirrors and sources have yet to create; see `list` */
    struct byte_buf stopped; /* the consumers of stopped mirrors, which are not awaited; same format */
    int64_t check_at;
};

/* Sets and calls the function that lists mirrors' and sources' consumers. `ctx` must outlive the stream. */
void stream_await_source_consumers(struct stream *, stream_copies_fn *, void *ctx);

/* ---- for the stream's own files ---- */

/* Returns true if a mirror or source reads this stream, and its consumer does not run on this replica. */
bool is_source_consumer_missing(const struct stream *);
/* Returns true if this replica is the leader and is_source_consumer_missing, so messages must be kept. */
bool must_keep_msgs_for_absent_sources(const struct stream *);
void awaited_copies_refresh_consumer_list(struct stream *);
/* Call this each turn. It refreshes the expected consumers once a second, to notice a deleted mirror. */
void awaited_copies_refresh_if_due(struct stream *, int64_t now);
void awaited_copies_check_new_consumer(struct stream *, const struct consumer_config *);
void awaited_copies_free(struct awaited_copies *);

#endif
