/* copies.h: lists the streams that have a mirror or sources. Any thread may call the function, which holds
 * the catalog's lock and cannot fail. */
#ifndef JETSTREAM_CATALOG_COPIES_H
#define JETSTREAM_CATALOG_COPIES_H

#include <midge/slice.h>

struct catalog;
struct stream_config;

/* Calls `fn` for each stream of the account that has a mirror or sources. `fn` must neither keep the
 * configuration nor call the catalog. */
void catalog_each_stream_with_origins(struct catalog *, slice account,
                                      void (*fn)(void *ctx, const struct stream_config *), void *ctx);

#endif
