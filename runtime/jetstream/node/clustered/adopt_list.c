#include "jetstream/node/clustered/adopt_list.h"

#include <assert.h>

#define FILE_MAX (UINT64_C(1) << 30)

/* ---- entries ---- */

void adopt_list_add(struct byte_buf *list, slice account, slice stream, slice consumer)
{
    buf_slice(list, account);
    buf_u8(list, '/');
    buf_slice(list, stream);
    if (consumer.len > 0) {
        buf_u8(list, '/');
        buf_slice(list, consumer);
    }
    buf_u8(list, '\0');
}

/* Takes the bytes before the next separator, and the separator, off `*rest`. */
static slice take_until(slice *rest, uint8_t separator)
{
    const uint8_t *at = rest->len == 0 ? NULL : memchr(rest->ptr, separator, rest->len);
    slice part = at == NULL ? *rest : slice_first(*rest, (size_t)(at - rest->ptr));
    *rest = slice_from(*rest, part.len + 1);
    return part;
}

bool adopt_list_next(slice *rest, struct adopt_group *g)
{
    assert(rest->len > 0);
    const slice all = *rest;
    *g = (struct adopt_group){.has_stream = false};
    while (rest->len > 0) {
        slice after = *rest, entry = take_until(&after, '\0');
        slice account = take_until(&entry, '/'), stream = take_until(&entry, '/');
        if (g->entries.len > 0 && (!slice_eq(account, g->account) || !slice_eq(stream, g->stream)))
            break;
        *rest = after;
        g->entries = slice_first(all, all.len - rest->len);
        g->account = account;
        g->stream = stream;
        g->has_stream |= entry.len == 0;
        if (entry.len > 0 && names_get(&g->consumers, entry) == NULL && !names_put(&g->consumers, entry, g))
            return false;
    }
    return true;
}

/* ---- directories ---- */

/* Lists `parent`/`name`/`child`, whose path is written to `path`. A missing directory is empty. */
static enum store_rc list_child(struct disk *d, const char *parent, const char *name, const char *child,
                                char path[DISK_PATH_MAX], struct files_list *out)
{
    char dir[DISK_PATH_MAX];
    if (!files_path(dir, parent, name) || !files_path(path, dir, child))
        return STORE_OK; /* the server cannot have written there */
    enum store_rc rc = files_list_dir(d, path, out);
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

static bool is_asset(const struct files_list *l, size_t i)
{
    return l->is_dir[i] && l->names[i][0] != '.';
}

static enum store_rc scan_stream(struct disk *d, const char *streams, const char *account, const char *stream,
                                 struct byte_buf *list)
{
    char path[DISK_PATH_MAX];
    struct files_list consumers = {0};
    enum store_rc rc = list_child(d, streams, stream, "obs", path, &consumers);
    adopt_list_add(list, slice_str(account), slice_str(stream), SLICE_EMPTY);
    for (size_t i = 0; rc == STORE_OK && i < consumers.count; i++) {
        if (is_asset(&consumers, i))
            adopt_list_add(list, slice_str(account), slice_str(stream), slice_str(consumers.names[i]));
    }
    files_free_list(&consumers);
    return rc;
}

static enum store_rc scan_account(struct disk *d, const char *dir, const char *account, struct byte_buf *list)
{
    char path[DISK_PATH_MAX];
    struct files_list streams = {0};
    enum store_rc rc = list_child(d, dir, account, "streams", path, &streams);
    for (size_t i = 0; rc == STORE_OK && i < streams.count; i++) {
        if (is_asset(&streams, i))
            rc = scan_stream(d, path, account, streams.names[i], list);
    }
    files_free_list(&streams);
    return rc;
}

/* A directory that cannot be read, such as lost+found, must not keep the other accounts off the list. */
enum store_rc adopt_list_scan(struct disk *d, const char *dir, struct byte_buf *list)
{
    struct files_list accounts = {0};
    enum store_rc rc = files_list_dir(d, dir, &accounts);
    size_t count = rc == STORE_OK ? accounts.count : 0;
    for (size_t i = 0; i < count; i++) {
        enum store_rc one = accounts.is_dir[i] ? scan_account(d, dir, accounts.names[i], list) : STORE_OK;
        rc = rc == STORE_OK ? one : rc;
    }
    files_free_list(&accounts);
    return list->failed ? STORE_NO_MEMORY : rc;
}

/* ---- the file ---- */

enum store_rc adopt_list_read(struct disk *d, const char *dir, struct byte_buf *list)
{
    char path[DISK_PATH_MAX];
    return files_path(path, dir, ADOPT_LIST_FILE) ? files_read(d, path, FILE_MAX, list) : STORE_NOT_FOUND;
}

enum store_rc adopt_list_write(struct disk *d, const char *dir, slice list)
{
    char path[DISK_PATH_MAX];
    if (!files_path(path, dir, ADOPT_LIST_FILE))
        return STORE_BAD_STATE;
    if (list.len > 0)
        return files_write(d, path, list, dir);
    int rc = disk_unlink(d, path);
    return files_rc(rc == 0 ? disk_sync_dir(d, dir) : rc);
}
