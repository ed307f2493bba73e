#include "jetstream/directory/known_streams.h"

#include "base/log.h"
#include "base/name_escape.h"
#include "base/sync_exemption.h"
#include "jetstream/directory/known_consumers.h"
#include "store/storage_edit.h"

#include <errno.h>
#include <stdio.h>

/* Writes the path of an entry, or of the account's directory if `stream` is empty. Returns false if the
 * names can have no entry. */
static bool path_of(const struct store_root *r, slice account, slice stream, char path[DISK_PATH_MAX])
{
    char room[JS_NAME_MAX];
    struct codec_out dir = codec_out_on(room, sizeof room);
    name_put(&dir, account, NAME_AS_FILE);
    return codec_out_ok(&dir) && dir.len > 0 && (stream.len == 0 || root_is_name(stream)) &&
           root_path(r, path, KNOWN_STREAMS_DIR "/%.*s%s%.*s", ROOT_TEXT(codec_out_slice(&dir)),
                     stream.len > 0 ? "/" : "", ROOT_TEXT(stream));
}

static void log_failure(struct log *log, const char *path, enum store_rc rc)
{
    if (rc != STORE_OK && log != NULL)
        log_limited(log, LOG_WRN,
                    "JetStream could not use \"%s\", by which a start notices missing streams: %s", path,
                    store_rc_text(rc));
}

/* ---- changes ---- */

static int ensure_dir(struct disk *disk, const char *path)
{
    int rc = disk_mkdir(disk, path);
    return rc == -EEXIST ? 0 : rc;
}

void known_streams_add(const struct store_root *r, slice account, slice stream, struct log *log)
{
    char top[DISK_PATH_MAX], dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    if (!path_of(r, account, stream, path) || root_has(r, path) || !path_of(r, account, SLICE_EMPTY, dir) ||
        !root_path(r, top, KNOWN_STREAMS_DIR))
        return;
    int rc = ensure_dir(r->disk, top);
    if (rc == 0)
        rc = ensure_dir(r->disk, dir);
    if (rc == 0)
        rc = storage_write_at(r->disk, path, DISK_CREATE, 0, SLICE_EMPTY);
    log_failure(log, path, files_rc(rc));
}

static enum store_rc remove_durably(const struct store_root *r, const char *path, bool is_dir,
                                    struct log *log)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char parent[DISK_PATH_MAX];
    if (root_lacks(r, path))
        return STORE_OK;
    snprintf(parent, sizeof parent, "%.*s", ROOT_TEXT(storage_parent(slice_str(path))));
    enum store_rc rc = is_dir ? files_remove_tree(r->disk, path) : files_rc(disk_unlink(r->disk, path));
    if (rc == STORE_OK)
        rc = files_rc(disk_sync_dir(r->disk, parent));
    log_failure(log, path, rc);
    return rc;
}

enum store_rc known_streams_remove(const struct store_root *r, slice account, slice stream, struct log *log)
{
    char path[DISK_PATH_MAX];
    return path_of(r, account, stream, path) ? remove_durably(r, path, stream.len == 0, log) : STORE_OK;
}

void known_streams_remove_later(const struct store_root *r, struct storage_port *port, slice account,
                                slice stream, struct log *log)
{
    char path[DISK_PATH_MAX];
    struct storage_edits edits = {0};
    if (!path_of(r, account, stream, path))
        return;
    storage_edits_add(&edits, JOURNAL_REMOVE, path, NULL, 0, SLICE_EMPTY);
    if (storage_edit_later(port, path, &edits) != 0)
        (void)remove_durably(r, path, false, log);
}

void known_streams_clear(const struct store_root *r, struct log *log)
{
    char top[DISK_PATH_MAX];
    if (root_path(r, top, KNOWN_STREAMS_DIR))
        (void)remove_durably(r, top, true, log);
    if (root_path(r, top, KNOWN_CONSUMERS_DIR))
        (void)remove_durably(r, top, true, log);
}

/* ---- a start ---- */

static bool list(const struct store_root *r, const char *dir, struct files_list *names, struct log *log)
{
    enum store_rc rc = files_list_dir(r->disk, dir, names);
    log_failure(log, dir, rc == STORE_NOT_FOUND ? STORE_OK : rc);
    return rc == STORE_OK;
}

/* Editors and file managers leave NAME.bak, ._NAME or NAME~ beside an entry. No stream has a dot in its name.
 */
static bool is_stray_copy(const struct files_list *all, slice name)
{
    for (size_t i = 0; name.len > 0 && name.ptr[name.len - 1] == '~' && i < all->count; i++) {
        if (slice_eq_str(slice_first(name, name.len - 1), all->names[i]))
            return true;
    }
    return memchr(slice_ptr(name), '.', name.len) != NULL;
}

void known_streams_each_missing(const struct store_root *r, slice account, known_streams_fn fn, void *ctx,
                                struct log *log)
{
    char path[DISK_PATH_MAX];
    SCOPED_FILES streams = {0};
    bool listed = path_of(r, account, SLICE_EMPTY, path) && list(r, path, &streams, log);
    for (size_t i = 0; listed && i < streams.count; i++) {
        const struct asset_name name = {.account = account, .stream = slice_str(streams.names[i])};
        if (!is_stray_copy(&streams, name.stream) && root_asset_path(r, &name, path) && root_lacks(r, path))
            fn(ctx, account, streams.names[i]);
    }
}

static void append_name(void *missing, slice account, const char *stream)
{
    buf_uv(missing, account.len);
    buf_slice(missing, account);
    buf_uv(missing, strlen(stream));
    buf_slice(missing, slice_str(stream));
}

static void find_in_account(const struct store_root *r, slice dir, struct byte_buf *missing, struct log *log)
{
    char path[DISK_PATH_MAX], room[JS_NAME_MAX];
    struct codec_out unescaped = codec_out_on(room, sizeof room);
    bool is_escaped = name_unescape(&unescaped, dir, NAME_AS_FILE) &&
                      root_path(r, path, "%.*s", ROOT_TEXT(dir)) && root_lacks(r, path);
    known_streams_each_missing(r, is_escaped ? codec_out_slice(&unescaped) : dir, append_name, missing, log);
}

void known_streams_find_missing(const struct store_root *r, struct byte_buf *missing, struct log *log)
{
    char top[DISK_PATH_MAX];
    SCOPED_FILES accounts = {0};
    bool listed = root_path(r, top, KNOWN_STREAMS_DIR) && list(r, top, &accounts, log);
    for (size_t i = 0; listed && i < accounts.count; i++) {
        if (accounts.is_dir[i])
            find_in_account(r, slice_str(accounts.names[i]), missing, log);
    }
    if (missing->failed) {
        log_failure(log, top, STORE_NO_MEMORY);
        buf_free(missing);
    }
}

static void report_missing_stream(const struct store_root *r, const struct asset_name *a, struct log *log)
{
    char dir[DISK_PATH_MAX], entry[DISK_PATH_MAX];
    if (!root_asset_path(r, a, dir) || !path_of(r, a->account, a->stream, entry))
        return;
    if (root_has(r, dir)) {
        log_wrn(log,
                "JetStream stream '%.*s > %.*s' had no directory, and the journal has created \"%s\" again. "
                "The stream can lack messages, unless a power cut took a new directory",
                ROOT_TEXT(a->account), ROOT_TEXT(a->stream), dir);
    } else if (root_has(r, entry)) {
        log_wrn(log,
                "JetStream stream '%.*s > %.*s' is missing: \"%s\" is gone, and no delete is recorded. Bring "
                "the directory back and restart, or restore the stream. To give it up, delete the "
                "stream, or remove \"%s\" and restart",
                ROOT_TEXT(a->account), ROOT_TEXT(a->stream), dir, entry);
    }
}

void known_streams_report(const struct store_root *r, slice missing, struct log *log)
{
    for (struct byte_reader in = byte_reader_of(missing); reader_left(&in) > 0;) {
        struct asset_name name = {.account = take_bytes(&in, take_uv(&in))};
        name.stream = take_bytes(&in, take_uv(&in));
        report_missing_stream(r, &name, log);
    }
}
