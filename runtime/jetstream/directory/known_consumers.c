#include "jetstream/directory/known_consumers.h"

#include "base/sync_exemption.h"
#include "store/format/hash.h"
#include "store/storage_edit.h"

#include <errno.h>
#include <stdio.h>

/* Writes the path of an entry, or of its directory if the consumer's name is empty. */
static bool consumer_entry_path(const struct store_root *r, struct asset_name name, int64_t created,
                                char path[DISK_PATH_MAX])
{
    char account[8], stream[8];
    hash_name8(name.account, account);
    hash_name8(name.stream, stream);
    return (name.consumer.len == 0 || root_is_name(name.consumer)) &&
           root_path(r, path, KNOWN_CONSUMERS_DIR "/%.8s.%.8s.%lld%s%.*s", account, stream,
                     (long long)created, name.consumer.len > 0 ? "/" : "", ROOT_TEXT(name.consumer));
}

void known_consumers_add(const struct store_root *r, const struct asset_name *name, int64_t created)
{
    char path[DISK_PATH_MAX], dir[DISK_PATH_MAX];
    if (!consumer_entry_path(r, *name, created, path) || root_has(r, path) ||
        storage_write_at(r->disk, path, DISK_CREATE, 0, SLICE_EMPTY) != -ENOENT)
        return;
    if (root_path(r, dir, KNOWN_CONSUMERS_DIR))
        (void)disk_mkdir(r->disk, dir);
    if (consumer_entry_path(r, (struct asset_name){name->account, name->stream, SLICE_EMPTY}, created, dir))
        (void)disk_mkdir(r->disk, dir);
    (void)storage_write_at(r->disk, path, DISK_CREATE, 0, SLICE_EMPTY);
}

enum store_rc known_consumers_remove(const struct store_root *r, const struct asset_name *name,
                                     int64_t created, bool syncs)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char path[DISK_PATH_MAX], parent[DISK_PATH_MAX];
    if (!consumer_entry_path(r, *name, created, path) || root_lacks(r, path))
        return STORE_OK;
    snprintf(parent, sizeof parent, "%.*s", ROOT_TEXT(storage_parent(slice_str(path))));
    enum store_rc rc =
        name->consumer.len == 0 ? files_remove_tree(r->disk, path) : files_rc(disk_unlink(r->disk, path));
    return rc == STORE_OK && syncs ? files_rc(disk_sync_dir(r->disk, parent)) : rc;
}

void known_consumers_remove_later(const struct store_root *r, struct storage_port *port,
                                  const struct asset_name *name, int64_t created)
{
    char path[DISK_PATH_MAX];
    struct storage_edits edits = {0};
    if (!consumer_entry_path(r, *name, created, path) || root_lacks(r, path))
        return;
    storage_edits_add(&edits, JOURNAL_REMOVE, path, NULL, 0, SLICE_EMPTY);
    if (storage_edit_later(port, path, &edits) !=
        0) /* Remove it now, or a later start would report the consumer as missing. */
        (void)known_consumers_remove(r, name, created, true);
}

bool known_consumers_is_dir_missing(const struct store_root *r, const struct asset_name *name,
                                    int64_t created)
{
    char path[DISK_PATH_MAX];
    return root_asset_path(r, name, path) && root_lacks(r, path) &&
           consumer_entry_path(r, *name, created, path) && root_has(r, path);
}

void known_consumers_list_missing(const struct store_root *r, const struct asset_name *stream,
                                  int64_t created, void (*fn)(void *ctx, slice consumer), void *ctx)
{
    char dir[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    bool listed =
        consumer_entry_path(r, *stream, created, dir) && files_list_dir(r->disk, dir, &list) == STORE_OK;
    for (size_t i = 0; listed && i < list.count; i++) {
        const struct asset_name name = {stream->account, stream->stream, slice_str(list.names[i])};
        /* Skip the dotted files that editors and file managers leave. Consumer names have no dots. */
        if (strchr(list.names[i], '.') == NULL && known_consumers_is_dir_missing(r, &name, created))
            fn(ctx, name.consumer);
    }
}
