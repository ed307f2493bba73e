/* Finds the directories that another server has changed since a crash, whose edits must not be repeated.
 *
 * This runs only if the witness is missing (storage.h). It looks at files that midge does not write after the
 * journal's last group, except with content that the journal has. Such a file is *foreign* if it is newer
 * than that group and has other content. The Go server writes:
 *
 *   meta.inf, o.dat   when it creates or updates a stream or consumer, or saves a consumer's state
 *   N.key             when it creates a block
 *   N.blk             when it appends; this counts if the journal removes the block or its stream
 *   msgs/index.db     when it stops; this counts if a block that the journal creates is gone, and in a
 *                     Raft group, where midge has no such file */
#include "store/files.h"
#include "base/must.h"
#include "store/journal_basis.h"
#include "store/storage_private.h"

#include <stdio.h>

#define COMPARED_MAX (1u << 30) /* bytes */

/* A file that the survey has examined. */
struct seen {
    struct table_item item; /* The table key is `path`. */
    bool foreign;
    /* The length of the prefix of `path` that names the directory to skip if the file is foreign. */
    size_t dir_len;
    char path[];
};

struct survey {
    struct storage *storage;
    int64_t ended; /* the time of the journal's last group */
    struct table files;
    int rc;
};

static struct seen *add_seen_path(struct table *t, slice path)
{
    struct seen *f = must_calloc(1, sizeof *f + path.len + 1);
    memcpy(f->path, path.ptr, path.len);
    table_put(t, &f->item, slice_make(f->path, path.len));
    return f;
}

static bool succeeded(struct survey *s, int rc)
{
    if (rc < 0 && rc != -ENOENT && rc != -ENOTDIR)
        s->rc = rc;
    return rc == 0;
}

static bool stat_of(struct survey *s, slice path, struct disk_stat *out)
{
    char full[DISK_PATH_MAX];
    return storage_full_path(s->storage, path, full) &&
           succeeded(s, disk_stat(s->storage->opt.disk, full, out));
}

/* A power cut can undo the last changes of a segment's mtime, so the groups carry their time too. */
static void find_journal_end_time(struct survey *s, const struct journal_entry *edits, size_t count)
{
    SCOPED_FILES l = {0};
    struct disk_stat there;
    s->rc = files_errno(files_list_dir(s->storage->opt.disk, s->storage->dir, &l));
    for (size_t i = 0; s->rc == 0 && i < l.count; i++) {
        slice name = slice_str(l.names[i]);
        if (slice_starts(name, SLICE_LIT(JOURNAL_PREFIX)) && stat_of(s, name, &there) &&
            there.mtime_ns > s->ended)
            s->ended = there.mtime_ns;
    }
    for (size_t i = 0; i < count; i++) {
        if (edits[i].path.len == 0 && (int64_t)edits[i].offset > s->ended)
            s->ended = (int64_t)edits[i].offset;
    }
}

int storage_find_end(struct storage *st, int64_t *ended)
{
    size_t count;
    const struct journal_entry *edits = journal_edits(st->journal, &count);
    struct survey s = {.storage = st};
    find_journal_end_time(&s, edits, count);
    *ended = s.ended;
    return s.rc;
}

static void check_file(struct survey *s, slice dir, const char *name)
{
    char path[DISK_PATH_MAX];
    struct disk_stat there;
    int n = snprintf(path, sizeof path, "%.*s/%s", (int)dir.len, (const char *)dir.ptr, name);
    if (n < 0 || n >= DISK_PATH_MAX || table_get(&s->files, slice_str(path)) != NULL)
        return;
    struct seen *f = add_seen_path(&s->files, slice_str(path));
    f->dir_len = dir.len;
    f->foreign =
        stat_of(s, f->item.key, &there) && !there.is_dir && there.size > 0 && there.mtime_ns > s->ended;
}

static bool is_numbered(const char *name, const char *suffix)
{
    return strcmp(name + strspn(name, "0123456789"), suffix) == 0;
}

static void check_block_files(struct survey *s, slice stream)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    SCOPED_FILES l = {0};
    bool listed = storage_full_path(s->storage, stream, dir) && files_path(path, dir, "msgs") &&
                  succeeded(s, files_errno(files_list_dir(s->storage->opt.disk, path, &l)));
    for (size_t i = 0; listed && i < l.count; i++) {
        if (is_numbered(l.names[i], ".blk") && files_path(path, "msgs", l.names[i]))
            check_file(s, stream, path);
    }
}

static void check_files_near_edit(struct survey *s, const struct journal_entry *e)
{
    char name[32];
    struct disk_stat there;
    bool raft = path_is_in_group(e->path), removes = e->kind == JOURNAL_REMOVE;
    slice parent = storage_parent(e->path);
    for (slice dir = e->path; dir.len > 0; dir = storage_parent(dir)) {
        check_file(s, dir, raft ? "msgs/index.db" : "meta.inf");
        check_file(s, dir, "o.dat");
    }
    if (!raft && removes && e->offset > 0)
        check_block_files(s, e->path);
    if (raft || parent.len == 0)
        return;
    snprintf(name, sizeof name, "%.*s", (int)(e->path.len - parent.len - 1),
             (const char *)e->path.ptr + parent.len + 1);
    if (e->kind == JOURNAL_WRITE && is_numbered(name, ".blk") && !stat_of(s, e->path, &there))
        check_file(s, parent, "index.db");
    else if (is_numbered(name, removes ? ".blk" : ".key"))
        check_file(s, parent, name);
}

/* Returns true if the file has the edit's content, or what a power cut may leave of it. */
static bool is_result_of(struct survey *s, const struct journal_entry *e)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF there = {0};
    bool same = storage_full_path(s->storage, e->path, path) &&
                succeeded(s, files_errno(files_read(s->storage->opt.disk, path, COMPARED_MAX, &there))) &&
                there.len <= e->bytes.len;
    for (size_t i = 0; same && i < there.len; i++)
        same = there.ptr[i] == 0 || there.ptr[i] == e->bytes.ptr[i];
    return same;
}

static void list_directories(struct survey *s, struct table *dirs)
{
    for (struct seen *f = table_item_after(&s->files, NULL); s->rc == 0 && f != NULL;
         f = table_item_after(&s->files, &f->item)) {
        slice dir = slice_make(f->path, f->dir_len);
        if (f->foreign && table_get(dirs, dir) == NULL) {
            add_seen_path(dirs, dir);
            storage_warn(s->storage,
                         "JetStream skips the journal's changes of \"%.*s\", because another server has "
                         "written %s there since",
                         (int)dir.len, f->path, f->path + dir.len + 1);
        }
    }
}

int storage_skip_foreign(struct storage *st, const struct journal_entry *edits, size_t count, bool *counts)
{
    struct survey s = {.storage = st};
    struct table dirs = {0};
    find_journal_end_time(&s, edits, count);
    for (size_t i = 0; s.rc == 0 && i < count; i++) {
        if (counts[i])
            check_files_near_edit(&s, &edits[i]);
    }
    for (size_t i = count; s.rc == 0 && i-- > 0;) {
        struct seen *f = edits[i].kind == JOURNAL_PUT ? table_get(&s.files, edits[i].path) : NULL;
        if (f != NULL && f->foreign)
            f->foreign = !is_result_of(&s, &edits[i]);
    }
    list_directories(&s, &dirs);
    for (size_t i = 0; i < count; i++) {
        for (slice dir = edits[i].path; counts[i] && dir.len > 0; dir = storage_parent(dir))
            counts[i] = table_get(&dirs, dir) == NULL;
    }
    table_free_items(&dirs);
    table_free_items(&s.files);
    return s.rc;
}
