/* meta_view.h: shows the table of assignments to the API. The "view" is the catalog (catalog/catalog.h)
 * against which requests are checked.
 *
 * The functions have no I/O, and belong to the meta group's thread. On allocation failure an asset is not
 * shown. */
#ifndef JETSTREAM_META_VIEW_H
#define JETSTREAM_META_VIEW_H

#include "jetstream/raft_groups/peers.h"
#include "jetstream/assignments/meta_engine.h"
#include "jetstream/catalog/catalog.h"

/* Applies one change of the table to the view. This function and meta_view_rebuild return false on allocation
 * failure. */
bool meta_view_update(struct catalog *, const struct meta_change *);
/* Makes the view of an account equal to the table. Direct consumers, which no table has, stay. */
bool meta_view_rebuild(struct catalog_account *, const struct meta_engine *);
/* Writes the field `alternates` of a stream's info, or nothing if the stream has no mirror among the
 * account's `streams`, which may be NULL. `asker` is the client's info as JSON, and the streams in its
 * cluster come first. */
void meta_view_put_alternates(const struct names *streams, slice domain, slice stream, slice asker,
                              struct codec_json_writer *);
/* Writes the object `desired` of a migrating group's info. `doing` and `type` are its status, or NULL. */
void meta_view_put_desired(const struct js_peers *, struct codec_json_writer *, const struct group_desired *,
                           const char *doing, const char *type);

/* Appends the object `cluster` of the info of a group whose servers are all offline. */
void meta_view_put_offline(const struct js_peers *, slice cluster, const struct asset_group *,
                           struct codec_out *);

#endif
