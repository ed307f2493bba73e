/* stream_store.h: what a stream's configuration asks of its message store. The server and `midge store` both
 * open stores by these functions, which are pure. */
#ifndef JETSTREAM_STREAM_STORE_H
#define JETSTREAM_STREAM_STORE_H

#include "jetstream/config/stream_config.h"

/* Returns all limits of the stream. */
struct store_limits stream_limits(const struct stream_config *);

/* Returns the size of the stream's block files. `max_payload` is the server's; 0 stands for the default. */
uint64_t stream_block_size(const struct stream_config *, int32_t max_payload, bool encrypted);

#endif
