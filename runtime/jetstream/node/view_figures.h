/* view_figures.h: the numbers of the streams and consumers of a walk (view.h), for /metrics.
 *
 * What every stream or consumer has comes as a struct. The *details* are the members of /jsz that only some
 * have, such as a Raft group, a tier or sources. They are written into a JSON object that the caller has
 * opened.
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
void js_view_stream_details(struct hosted_stream *, struct codec_json_writer *);
/* Returns an upper bound of the matching messages (stream_match_count_upper_bound). Requires `has_state`. */
uint64_t js_view_count_matching_messages(struct hosted_stream *, struct store_filter);
/* Returns the store, which the caller may only read. The stream must have `has_state`. */
struct store *js_view_stream_store(struct hosted_stream *);

/* A consumer, and one stream whose subjects overlap the pattern of that consumer's dead letters. */
struct js_dead_letter_view {
    slice account, stream, pattern;
    slice origin, consumer; /* The consumer's stream, and its name. */
    size_t streams;         /* The number of streams that store this consumer's dead letters. */
};
/* [API loop] Calls `fn` for each js_dead_letter_view of this server. It ignores mappings and imports. */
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
/* Calls `fn` for each consumer of the stream on this server: for those that feed mirrors and sources if
 * `direct` is set, and else for the others. */
void js_view_consumers(struct hosted_stream *, bool direct,
                       void (*fn)(void *ctx, const struct js_consumer_view *), void *ctx);
struct consumer_figures js_view_consumer_figures(const struct js_consumer_view *);
void js_view_consumer_details(const struct js_consumer_view *, struct codec_json_writer *);

#endif
