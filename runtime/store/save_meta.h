/* save_meta.h: replaces a file store's meta.inf while the store goes on with its old limits.
 *
 * The owner changes the limits afterwards, by store_update without a document. So a failure changes nothing,
 * and new limits remove no message before they are durable. Only the store's owner calls this. */
#ifndef STORE_SAVE_META_H
#define STORE_SAVE_META_H

#include "store/store.h"

/* Copies the document and makes it durable, after the store's earlier changes. Returns STORE_AGAIN until it
 * has the result: repeat the call after hooks.ready or hooks.progress, and start no other update meanwhile.
 * If the store closes first, it keeps one of the two documents. */
enum store_rc store_save_meta(struct store *, slice meta);

/* A trailing space in meta.inf says that the stream has a tier.db. Other servers ignore the space, but would
 * refuse a new JSON member. Each rewrite of meta.inf drops the space. Both functions block on the disk. */
enum store_rc store_set_tier_flag_in_meta(struct store *);
enum store_rc store_meta_has_tier_flag(struct store *, bool *is_marked);

#endif
