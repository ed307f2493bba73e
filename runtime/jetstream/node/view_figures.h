/* view_figures.h: the metrics of the streams and consumers that view.h visits, for /metrics.
 *
 * The numbers that every stream or consumer has are returned in a struct. The *details* are the /jsz fields
 * that only some have, such as a Raft group, a tier or sources. They are written into a JSON object that the
 * caller has opened.
 *
 * Owner thread: the stream's. Slices and pointers are valid until the end of the turn. */
#ifndef JETSTREAM_NODE_VIEW_FIGURES_H
#define JETSTREAM_NODE_VIEW_FIGURES_H

#include "jetstream/consumer/figures.h"
#include "jetstream/node/view.h"
#include "jetstream/stream/figures.h"

struct js_stream_figures {
    slice account, name, raft_group;
    slice leader; /* The leader's name, which is this server's if the stream has no Raft group. */
    int64_t max_msgs, max_bytes;
    bool has_state; /* False if the stream cannot read its files. `numbers` is zero then. */
    struct stream_figures numbers;
};
struct js_stream_figures js_view_stream_figures(struct hosted_stream *);
void js_view_write_stream_details(struct hosted_stream *, struct codec_json_writer *);
/* Returns an upper bound on the number of matching messages. The stream's figures must have `has_state`. */
uint64_t js_view_count_matching_messages(struct hosted_stream *, struct store_filter);
/* Returns the store, which the caller may only read. The stream's figures must have `has_state`. */
struct store *js_view_stream_store(struct hosted_stream *);

/* A pair of a consumer and a stream that may store its dead letters, whose subjects match `pattern`. */
struct js_dead_letter_view {
    slice account, stream, pattern;
    slice origin, consumer; /* The consumer's own stream, and the consumer's name. */
    size_t streams;         /* The number of streams that store this consumer's dead letters. */
};
/* [API loop] Calls `fn` per consumer and dead-letter stream. It does not follow mappings or imports. */
void js_view_each_dead_letter_stream(const struct js_node *,
                                     void (*fn)(void *ctx, const struct js_dead_letter_view *), void *ctx);

struct consumer_replica;
struct js_consumer_view {
    slice name, description;
    slice leader; /* The leader's name. It is empty on a standalone server, and while no leader is known. */
    struct hosted_stream *stream;
    struct consumer *engine;                /* NULL on a follower */
    const struct consumer_replica *replica; /* NULL for a consumer without a Raft group */
};
/* Calls `fn` for the stream's consumers on this server. With `direct` it visits only those that feed mirrors
 * and sources, and otherwise only the rest. */
void js_view_each_consumer(struct hosted_stream *, bool direct,
                           void (*fn)(void *ctx, const struct js_consumer_view *), void *ctx);
struct consumer_figures js_view_consumer_figures(const struct js_consumer_view *);
void js_view_write_consumer_details(const struct js_consumer_view *, struct codec_json_writer *);

#endif
