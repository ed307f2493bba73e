#include "jetstream/directory/account_dirs.h"

#include "base/array.h"
#include "base/sync_exemption.h"
#include "store/dir_lock.h"
#include "store/journal.h"

#include <errno.h>
#include <stdio.h>

#define FILE_MAX  ((size_t)16 << 20)
#define DEPTH_MAX 8           /* The most path components of a plain name. */
#define ROOT_NAME "jetstream" /* the last component of the root */

static const char *const parts[] = {"streams", "_js_", "set-aside", "__snapshots__"};

/* ---- names ---- */

static bool is_part(slice name)
{
    for (size_t i = 0; i < countof(parts); i++) {
        if (slice_eq_str(name, parts[i]))
            return true;
    }
    return false;
}

/* Removes the first component and its slash from the path, and returns that component. */
static slice take_component(slice *path)
{
    const uint8_t *slash = path->len == 0 ? NULL : memchr(path->ptr, '/', path->len);
    slice first = slash == NULL ? *path : slice_first(*path, (size_t)(slash - path->ptr));
    *path = slice_from(*path, first.len + (slash != NULL));
    return first;
}

/* Returns the account's directory relative to the root's parent. Each component ends with a slash, and only
 * the first ones can be "..". The result is cut off if the name is longer than a path. */
static slice resolve(slice account, char out[DISK_PATH_MAX])
{
    size_t len = (size_t)snprintf(out, DISK_PATH_MAX, ROOT_NAME "/"), above = 0;
    while (account.len > 0) {
        slice c = take_component(&account);
        bool is_up = slice_eq_str(c, "..");
        if (is_up && len > above) {
            do
                len--;
            while (len > above && out[len - 1] != '/');
        } else if (c.len > 0 && !slice_eq_str(c, ".") && len + c.len < DISK_PATH_MAX) {
            memcpy(out + len, c.ptr, c.len);
            len += c.len;
            out[len++] = '/';
            above = is_up ? len : above;
        }
    }
    return slice_make(out, len);
}

bool account_dir_is_usable(slice account)
{
    char room[DISK_PATH_MAX];
    if (account.len == 0 || memchr(account.ptr, '\0', account.len) != NULL)
        return false;
    slice dir = resolve(account, room);
    if (!slice_eq_str(take_component(&dir), ROOT_NAME))
        return true;
    slice first = take_component(&dir);
    return !slice_eq_str(first, ROOT_STAGING) && !slice_eq_str(first, DIR_LOCK_FILE) &&
           !slice_starts(first, SLICE_LIT(JOURNAL_PREFIX));
}

bool account_dir_is_plain(slice account)
{
    if (account.len == 0 || account.ptr[account.len - 1] == '/')
        return false;
    for (unsigned depth = 0; account.len > 0; depth++) {
        slice c = take_component(&account);
        if (depth == DEPTH_MAX || !root_is_name(c) || (depth > 0 && is_part(c)) ||
            (depth == 0 && account.len > 0 && slice_eq_str(c, "lost+found")))
            return false;
    }
    return true;
}

bool account_dir_is_outside(slice account)
{
    char room[DISK_PATH_MAX];
    return slice_starts(resolve(account, room), SLICE_LIT("../"));
}

static bool covers(slice outer, slice inner)
{
    if (!slice_starts(inner, outer))
        return false;
    slice rest = slice_from(inner, outer.len);
    return rest.len == 0 || is_part(take_component(&rest));
}

bool account_dirs_overlap(slice a, slice b)
{
    char x[DISK_PATH_MAX], y[DISK_PATH_MAX];
    slice one = resolve(a, x), other = resolve(b, y);
    return covers(one, other) || covers(other, one);
}

/* ---- lists ---- */

const char *account_dirs_next(const struct byte_buf *names, const char *name)
{
    size_t at = name == NULL ? 0 : (size_t)(name - (const char *)names->ptr) + strlen(name) + 1;
    bool is_whole = at < names->len && memchr(names->ptr + at, '\0', names->len - at) != NULL;
    return is_whole ? (const char *)names->ptr + at : NULL;
}

static void append(struct byte_buf *names, slice name)
{
    buf_slice(names, name);
    buf_bytes(names, "", 1);
}

static enum store_rc read_record(const struct store_root *r, char path[DISK_PATH_MAX], struct byte_buf *names)
{
    enum store_rc rc =
        root_path(r, path, ACCOUNT_DIRS_FILE) ? files_read(r->disk, path, FILE_MAX, names) : STORE_INVALID;
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

/* A recorded name whose directory overlaps this account's is dropped. That account must have left the
 * configuration, which cannot contain both. */
enum store_rc account_dirs_record(const struct store_root *r, slice account)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char path[DISK_PATH_MAX], dir[DISK_PATH_MAX];
    SCOPED_BUF before = {0}, after = {0};
    bool is_missing = !account_dir_is_plain(account);
    enum store_rc rc = read_record(r, path, &before);
    for (const char *name = NULL; (name = account_dirs_next(&before, name)) != NULL;) {
        is_missing = is_missing && !slice_eq_str(account, name);
        if (slice_eq_str(account, name) || !account_dirs_overlap(account, slice_str(name)))
            append(&after, slice_str(name));
    }
    if (is_missing)
        append(&after, account);
    if (rc == STORE_OK && after.failed)
        rc = STORE_NO_MEMORY;
    if (rc == STORE_OK && !slice_eq(buf_view(&before), buf_view(&after))) {
        rc = root_path(r, dir, ROOT_STAGING) ? files_make_dir(r->disk, dir) : STORE_INVALID;
        if (rc == STORE_OK)
            rc = files_replace(r->disk, path, buf_view(&after));
    }
    /* A nested directory is created here, because creating a stream makes only a few levels of parent
     * directories. */
    if (rc == STORE_OK && memchr(account.ptr, '/', account.len) != NULL && !account_dir_is_outside(account))
        rc = root_path(r, dir, "%.*s", ROOT_TEXT(account)) ? files_make_dirs(r->disk, dir, false)
                                                           : STORE_INVALID;
    return rc;
}

struct walk {
    const struct store_root *root;
    struct byte_buf recorded;
    struct byte_buf *names;
    enum store_rc rc; /* the first failure */
};

static bool is_recorded(const struct walk *w, const char *dir)
{
    for (const char *name = NULL; (name = account_dirs_next(&w->recorded, name)) != NULL;) {
        if (account_dirs_overlap(slice_str(name), slice_str(dir)))
            return true;
    }
    return false;
}

/* Adds `dir` (empty for the root) if it has account data, and then the accounts below it. A top-level
 * directory that cannot be listed is also added, so that the caller sees the error. DEPTH_MAX bounds the
 * recursion. */
static void walk_dir(struct walk *w, const char *dir, unsigned depth)
{
    char path[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    enum store_rc rc = depth == 0 ? files_list_dir(w->root->disk, w->root->dir, &list)
                       : root_path(w->root, path, "%s", dir) ? files_list_dir(w->root->disk, path, &list)
                                                             : STORE_NOT_FOUND;
    bool has_part = depth == 1 && files_trouble(rc);
    /* Another user's directory in an account's, such as the lost+found of its disk, has none of the server's
     * files. */
    if (w->rc == STORE_OK &&
        (depth == 0 || (files_trouble(rc) && (depth == 1 || files_errno(rc) != -EACCES))))
        w->rc = rc;
    for (size_t i = 0; rc == STORE_OK && depth > 0 && i < list.count; i++)
        has_part = has_part || (list.is_dir[i] && is_part(slice_str(list.names[i])));
    if (has_part && !is_recorded(w, dir))
        append(w->names, slice_str(dir));
    for (size_t i = 0; rc == STORE_OK && depth < DEPTH_MAX && i < list.count; i++) {
        const char *name = list.names[i];
        bool is_own = depth > 0 ? is_part(slice_str(name)) : strcmp(name, ROOT_STAGING) == 0;
        if (!list.is_dir[i] || is_own)
            continue;
        if (depth == 0 && strcmp(name, "lost+found") == 0) /* It belongs to root, unless it is an account. */
            append(w->names, slice_str(name));
        else if (snprintf(path, sizeof path, "%s%s%s", dir, depth > 0 ? "/" : "", name) < DISK_PATH_MAX)
            walk_dir(w, path, depth + 1);
    }
}

enum store_rc account_dirs_list(const struct store_root *r, struct byte_buf *names)
{
    char path[DISK_PATH_MAX];
    struct walk w = {.root = r, .names = names};
    w.rc = read_record(r, path, &w.recorded);
    walk_dir(&w, "", 0);
    for (const char *name = NULL; (name = account_dirs_next(&w.recorded, name)) != NULL;)
        append(names, slice_str(name));
    buf_free(&w.recorded);
    return names->failed ? STORE_NO_MEMORY : w.rc;
}

/* ---- removal ---- */

enum store_rc account_dir_remove(const struct store_root *r, slice account)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    if (!root_asset_path(r, &(struct asset_name){.account = account}, dir))
        return STORE_INVALID;
    if (root_lacks(r, dir))
        return STORE_OK;
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; rc == STORE_OK && i < countof(parts); i++)
        rc = files_path(path, dir, parts[i]) ? files_remove_tree(r->disk, path) : STORE_INVALID;
    if (rc != STORE_OK)
        return rc;
    /* A nested account's directory is not removed. The walk and the Go server's health check ignore it. */
    bool is_gone = root_is_name(account) && disk_rmdir(r->disk, dir) == 0;
    return files_rc(disk_sync_dir(r->disk, is_gone ? r->dir : dir));
}
