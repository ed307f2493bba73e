/* reseal.h: seals the key files of a closed, encrypted stream again, with the root's present key.
 *
 * The messages are not rewritten. Each file is replaced atomically, and one that neither key of the root
 * opens stays as it is, so a call can be repeated after a failure or a crash. The functions block, and return
 * the error of the disk or STORE_NO_MEMORY. root.h says who may call them. */
#ifndef JETSTREAM_DIRECTORY_RESEAL_H
#define JETSTREAM_DIRECTORY_RESEAL_H

#include "base/log.h"
#include "jetstream/directory/set_aside.h"

/* Seals the keys of the stream, its blocks, its notes and its consumers for `account`. */
enum store_rc reseal_stream(const struct store_root *, const struct asset_name *stream, slice account);
/* Seals the keys of a set-aside item with the current key, so that it no longer needs `prev_key`. No server
 * opens such an item, so nothing else converts it. */
enum store_rc reseal_item(const struct store_root *, const struct set_aside_item *);
void reseal_item_or_log(const struct store_root *, const struct set_aside_item *, struct log *);

#endif
