/* known_consumers.h: records which durable consumers a single server has, so that a start notices a missing
 * one.
 *
 * A consumer's *entry* is an empty file in a directory of its stream below KNOWN_CONSUMERS_DIR. That
 * directory is named after the stream and its creation time, so that a recreated stream has no old entries.
 * The server creates an entry when the consumer is durable, without an fsync, and removes it through the
 * journal before the consumer's directory. Without an entry, the loss of a consumer just goes unnoticed.
 *
 * The Go server and release 0.6.0 delete KNOWN_CONSUMERS_DIR, so their deletes leave no entry behind. root.h
 * says who may call these functions. */
#ifndef JETSTREAM_DIRECTORY_KNOWN_CONSUMERS_H
#define JETSTREAM_DIRECTORY_KNOWN_CONSUMERS_H

#include "jetstream/directory/root.h"

#define KNOWN_CONSUMERS_NAME "known-consumers"
#define KNOWN_CONSUMERS_DIR  ROOT_STAGING "/" KNOWN_CONSUMERS_NAME

/* In all functions, `created` is the creation time of the stream. */
void known_consumers_add(const struct store_root *, const struct asset_name *, int64_t created);
/* Removes the consumer's entry, if any, in the storage port's next pool job. Call it on the port's thread. */
void known_consumers_remove_later(const struct store_root *, struct storage_port *, const struct asset_name *,
                                  int64_t created);
/* Removes the consumer's entry, or all entries of the stream if the consumer's name is empty. With `syncs`
 * the removal is fsynced. */
enum store_rc known_consumers_remove(const struct store_root *, const struct asset_name *, int64_t created,
                                     bool syncs);
/* Returns whether the consumer has an entry and no directory. */
bool known_consumers_is_dir_missing(const struct store_root *, const struct asset_name *, int64_t created);
/* Calls `fn` for each consumer of the stream that has an entry and no directory. */
void known_consumers_list_missing(const struct store_root *, const struct asset_name *stream, int64_t created,
                                  void (*fn)(void *ctx, slice consumer), void *ctx);

#endif
