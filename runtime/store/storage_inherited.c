/* Fsyncs the files that a start has inherited, because acknowledgements are going to rely on them. Tools that
 * copy or unpack a store call no fsync, and the Go server leaves many files without one.
 *
 * The ctime tells which files have changed since midge last wrote there. So an ordinary start pays a stat for
 * each file, and does not wait for other programs' writes to the same file system, as syncfs would. */
#include "store/files.h"
#include "store/storage_private.h"

#include <stdio.h>

#define EVERYTHING INT64_MIN
#define DEPTH_MAX  16 /* The limit ends a cycle of symbolic links. */

struct survey {
    struct storage *storage;
    struct byte_buf paths; /* The paths to fsync, each followed by a NUL. */
    size_t count, next;    /* The number of paths, and the offset of the next one to fsync. */
    atomic_int rc;
};

static void note_result(struct survey *s, int rc)
{
    /* The server does not rely on a path that it may not read, such as lost+found. */
    if (rc < 0 && rc != -ENOENT && rc != -ENOTDIR && rc != -EACCES && rc != -ELOOP)
        atomic_store(&s->rc, rc);
}

static void note_path(struct survey *s, const char *path)
{
    buf_bytes(&s->paths, path, strlen(path) + 1);
    s->count++;
}

/* Records which of `path` and the paths below it have changed after `since`. Returns true if `path` itself
 * has changed. DEPTH_MAX bounds the recursion. */
static bool collect_changed_paths(struct survey *s, const char *path, int64_t since, unsigned depth)
{
    char below[DISK_PATH_MAX];
    SCOPED_FILES l = {0};
    struct disk_stat there = {0};
    int rc = disk_stat(s->storage->opt.disk, path, &there);
    const bool has_changed = rc == 0 && there.ctime_ns > since;
    bool has_new_names = false;
    if (rc == 0 && there.is_dir && depth < DEPTH_MAX)
        rc = files_errno(files_list_dir(s->storage->opt.disk, path, &l));
    note_result(s, rc);
    /* A directory that was moved here keeps its mtime, and its files keep their ctimes. */
    if (has_changed && there.ctime_ns != there.mtime_ns)
        since = EVERYTHING;
    for (size_t i = 0; rc == 0 && i < l.count; i++) {
        if (files_path(below, path, l.names[i]))
            has_new_names |= collect_changed_paths(s, below, since, depth + 1);
    }
    /* An empty file needs only its name, and the open of a FIFO would block. */
    if ((has_changed && (there.is_dir || there.size > 0)) || has_new_names)
        note_path(s, path);
    return has_changed;
}

/* Notes the directories above the store, as far as their names may be new. */
static void note_parents(struct survey *s, int64_t since)
{
    char path[DISK_PATH_MAX];
    struct disk_stat there;
    snprintf(path, sizeof path, "%s", s->storage->dir);
    while (disk_stat(s->storage->opt.disk, path, &there) == 0 && there.ctime_ns > since) {
        const size_t len = storage_parent(slice_str(path)).len;
        if (len == 0) {
            note_path(s, path[0] == '/' ? "/" : ".");
            return;
        }
        path[len] = 0;
        note_path(s, path);
    }
}

static void *next_path(void *ctx)
{
    struct survey *s = ctx;
    char *path = s->next < s->paths.len ? (char *)s->paths.ptr + s->next : NULL;
    s->next += path != NULL ? strlen(path) + 1 : 0;
    return path;
}

/* After a failed fsync the page cache may show bytes that will never be written, so a copy replaces the file.
 */
static void sync_path(void *ctx, void *item)
{
    struct survey *s = ctx;
    const char *path = item;
    char dir[DISK_PATH_MAX];
    bool is_file;
    int rc = storage_sync_path(s->storage->opt.disk, path, &is_file);
    if (rc == -EINVAL || rc == -EROFS) /* The file cannot be synced, as in a read-only directory above. */
        return;
    snprintf(dir, sizeof dir, "%.*s", (int)storage_parent(slice_str(path)).len, path);
    note_result(s, rc < 0 && is_file ? files_errno(files_renew(s->storage->opt.disk, path, UINT64_MAX, dir))
                                     : rc);
}

static int sync_since(struct storage *st, int64_t since)
{
    struct survey s = {.storage = st};
    collect_changed_paths(&s, st->dir, since, 0);
    note_parents(&s, since);
    if (s.paths.failed)
        s.rc = -ENOMEM;
    else
        storage_in_parallel(st, &(struct storage_calls){next_path, sync_path, &s}, s.count);
    buf_free(&s.paths);
    return s.rc;
}

int storage_sync_everything(struct storage *st)
{
    return sync_since(st, EVERYTHING);
}

/* One unreadable file must not keep the server from serving the other streams. */
void storage_sync_inherited(struct storage *st)
{
    int64_t since = st->opt.inherited == INHERITED_SINCE_STOP ? st->opt.synced_ns : EVERYTHING;
    if (st->opt.inherited == INHERITED_NONE)
        return;
    if (st->opt.inherited == INHERITED_SINCE_JOURNAL && storage_find_end(st, &since) != 0)
        since = EVERYTHING;
    int rc = sync_since(st, since);
    if (rc < 0)
        storage_warn(
            st,
            "JetStream could not fsync all files that it has found in \"%s\": %s. If they were copied "
            "there a moment ago, a power cut can lose them",
            st->dir, files_rc_text(files_rc(rc)));
}
