#include "jetstream/directory/adopt_list.h"

#include "base/must.h"
#include "base/sync_exemption.h"

#include <assert.h>
#include <stdio.h>

#define FILE_MAX (UINT64_C(1) << 30)

/* ---- entries ---- */

slice adopt_entry_text(const struct asset_name *a, char out[ADOPT_ENTRY_MAX])
{
    char prefix[24] = "";
    if (a->account.len > 0 && memchr(a->account.ptr, '/', a->account.len) != NULL)
        snprintf(prefix, sizeof prefix, "/%zu/", a->account.len);
    snprintf(out, ADOPT_ENTRY_MAX, "%s%.*s/%.*s%s%.*s", prefix, ROOT_TEXT(a->account), ROOT_TEXT(a->stream),
             a->consumer.len > 0 ? "/" : "", ROOT_TEXT(a->consumer));
    return slice_str(out);
}

void adopt_list_add(struct byte_buf *list, slice account, slice stream, slice consumer)
{
    char text[ADOPT_ENTRY_MAX];
    buf_slice(list, adopt_entry_text(&(struct asset_name){account, stream, consumer}, text));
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

static slice take_account(slice *entry)
{
    slice account = take_until(entry, '/');
    size_t len = 0;
    if (account.len > 0)
        return account;
    slice digits = take_until(entry, '/');
    for (size_t i = 0; i < digits.len && len < DISK_PATH_MAX; i++)
        len = len * 10 + (uint8_t)(digits.ptr[i] - '0');
    account = slice_first(*entry, len);
    *entry = slice_from(*entry, account.len + 1);
    return account;
}

void adopt_list_next(slice *rest, struct adopt_group *g)
{
    assert(rest->len > 0);
    const slice all = *rest;
    *g = (struct adopt_group){.has_stream = false};
    while (rest->len > 0) {
        slice after = *rest, entry = take_until(&after, '\0');
        slice account = take_account(&entry), stream = take_until(&entry, '/');
        if (g->entries.len > 0 && (!slice_eq(account, g->account) || !slice_eq(stream, g->stream)))
            break;
        *rest = after;
        g->entries = slice_first(all, all.len - rest->len);
        g->account = account;
        g->stream = stream;
        g->has_stream |= entry.len == 0;
        if (entry.len > 0 && names_get(&g->consumers, entry) == NULL)
            names_put(&g->consumers, entry, g);
    }
}

/* ---- the index ---- */

static int by_bytes(const void *a, const void *b)
{
    return slice_cmp(*(const slice *)a, *(const slice *)b);
}

void adopt_index_make(struct adopt_index *x, slice list)
{
    size_t count = 0;
    assert(x->entries == NULL);
    for (slice rest = list; rest.len > 0; count++)
        take_until(&rest, '\0');
    if (count == 0)
        return;
    x->entries = must_calloc(count, sizeof *x->entries);
    while (x->count < count)
        x->entries[x->count++] = take_until(&list, '\0');
    qsort(x->entries, count, sizeof *x->entries, by_bytes);
}

bool adopt_index_has(const struct adopt_index *x, const struct asset_name *a)
{
    char text[ADOPT_ENTRY_MAX];
    if (x->count == 0)
        return false;
    const slice entry = adopt_entry_text(a, text);
    return bsearch(&entry, x->entries, x->count, sizeof *x->entries, by_bytes) != NULL;
}

void adopt_index_free(struct adopt_index *x)
{
    free(x->entries);
    *x = (struct adopt_index){0};
}

/* ---- directories ---- */

enum store_rc adopt_list_add_stream(const struct store_root *r, const struct asset_name *a,
                                    struct byte_buf *list)
{
    char dir[DISK_PATH_MAX], obs[DISK_PATH_MAX];
    SCOPED_FILES consumers = {0};
    if (!root_asset_path(r, a, dir) || !files_path(obs, dir, "obs"))
        return STORE_OK; /* The server cannot have written there. */
    enum store_rc rc = files_list_dir(r->disk, obs, &consumers);
    adopt_list_add(list, a->account, a->stream, SLICE_EMPTY);
    for (size_t i = 0; rc == STORE_OK && i < consumers.count; i++) {
        if (consumers.is_dir[i] && consumers.names[i][0] != '.')
            adopt_list_add(list, a->account, a->stream, slice_str(consumers.names[i]));
    }
    return list->failed ? STORE_NO_MEMORY : rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

struct scan {
    const struct store_root *root;
    bool replicas;
    struct byte_buf *list;
    enum store_rc rc;
};

static bool scan_stream(void *ctx, slice account, slice stream)
{
    struct scan *s = ctx;
    const struct asset_name name = {.account = account, .stream = stream};
    struct stream_config config;
    int64_t created;
    bool wanted = stream.ptr[0] != '.';
    if (wanted && !s->replicas && root_read_stream(s->root, &name, &created, &config) == META_GOOD) {
        wanted = config.num_replicas <= 1;
        stream_config_free(&config);
    }
    s->rc = wanted ? adopt_list_add_stream(s->root, &name, s->list) : STORE_OK;
    return s->rc == STORE_OK;
}

enum store_rc adopt_list_scan(const struct store_root *r, bool replicas, struct byte_buf *list)
{
    struct scan s = {.root = r, .replicas = replicas, .list = list, .rc = STORE_OK};
    enum store_rc rc = root_each_or_fail(r, "streams", scan_stream, &s);
    return rc == STORE_OK ? s.rc : rc;
}

/* ---- the file ---- */

/* Writes the path of the list file into `path`, and its directory into `dir`. If an account is named like the
 * file, the list lies inside that account's directory. Returns false if a path is too long. */
static bool locate(struct disk *d, const char *root, char dir[DISK_PATH_MAX], char path[DISK_PATH_MAX])
{
    struct disk_stat st;
    if (!files_path(path, root, ADOPT_LIST_FILE))
        return false;
    bool is_account = disk_stat(d, path, &st) == 0 && st.is_dir;
    snprintf(dir, DISK_PATH_MAX, "%s", is_account ? path : root);
    return !is_account || files_path(path, dir, ROOT_OWN_PREFIX ADOPT_LIST_FILE);
}

bool adopt_list_may_exist(const struct store_root *r)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    return locate(r->disk, r->dir, dir, path) && !root_lacks(r, path);
}

enum store_rc adopt_list_read(struct disk *d, const char *root, struct byte_buf *list)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    return locate(d, root, dir, path) ? files_read(d, path, FILE_MAX, list) : STORE_NOT_FOUND;
}

enum store_rc adopt_list_write(struct disk *d, const char *root, slice list)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    if (!locate(d, root, dir, path))
        return STORE_BAD_STATE;
    if (list.len > 0)
        return files_write(d, path, list, dir);
    int rc = disk_unlink(d, path);
    return files_rc(rc == 0 ? disk_sync_dir(d, dir) : rc);
}
