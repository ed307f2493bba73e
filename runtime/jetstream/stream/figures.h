/* figures.h: a stream's state as plain numbers, for monitoring.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_FIGURES_H
#define JETSTREAM_STREAM_FIGURES_H

#include "jetstream/stream/stream.h"

struct stream_figures {
    struct store_state state;
    uint64_t consumers, refused_copies;
};

struct stream_figures stream_figures_of(struct stream *);
/* Returns the number of messages that match the filter. If the store would have to read its blocks for
 * that, it returns the number of all messages. */
uint64_t stream_match_count_upper_bound(struct stream *, struct store_filter);
/* If the stream has a tier, writes a JSON member `state` that contains only `midge_tier`. */
void stream_write_tier_state(struct stream *, struct codec_json_writer *);

#endif
