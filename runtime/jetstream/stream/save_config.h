/* save_config.h: saves a new configuration before the update is applied, so that the stream's loop does not
 * wait for the disk. Only that loop calls it. */
#ifndef JETSTREAM_STREAM_SAVE_CONFIG_H
#define JETSTREAM_STREAM_SAVE_CONFIG_H

#include "jetstream/stream/stream.h"

/* As stream_update, but a running stream with one replica first makes `meta` durable, and keeps its old
 * configuration meanwhile. Returns false until then: repeat the call after each turn of the stream, and do
 * not update or scale the stream in between. */
bool stream_try_update(struct stream *, const struct stream_config *, slice meta, stream_done_fn, void *ctx,
                       int64_t now);

#endif
