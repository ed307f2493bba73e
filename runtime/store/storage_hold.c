/* Holds directories, and keeps their edits from one start to the next (storage_hold.h). The format of the
 * file is in docs/internals/file-formats.md. */
#include "store/storage_hold.h"

#include "base/must.h"
#include "base/refusal.h"
#include "store/files.h"
#include "store/format/hash.h"
#include "store/journal_basis.h"
#include "store/storage_private.h"

#include <stdio.h>

#define VERSION  1
#define FILE_MAX (UINT64_C(1) << 36)

/* ---- queries ---- */

const struct storage_hold *storage_hold_at(const struct storage *st, size_t i)
{
    return st != NULL && i < st->hold_count ? &st->holds[i] : NULL;
}

const struct storage_hold *storage_find_hold(const struct storage *st, slice path)
{
    for (size_t i = 0; i < st->hold_count; i++) {
        if (storage_is_within(path, st->holds[i].dir))
            return &st->holds[i];
    }
    return NULL;
}

const struct storage_hold *storage_hold_of(const struct storage *st, const char *path)
{
    return st != NULL && st->hold_count > 0 ? storage_find_hold(st, slice_str(storage_relative(st, path)))
                                            : NULL;
}

int storage_hold_error(const struct storage *st, const char *path)
{
    const struct storage_hold *h = storage_hold_of(st, path);
    for (size_t i = 0; h == NULL && storage_hold_at(st, i) != NULL; i++) {
        if (!st->holds[i].is_deleted &&
            storage_is_within(st->holds[i].dir, slice_str(storage_relative(st, path))))
            h = &st->holds[i];
    }
    return h != NULL ? h->error : 0;
}

/* ---- new holds ---- */

/* Returns the directory of the stream or Raft group that contains the path, or an empty slice. The meta group
 * is excluded, because no server runs without it. */
static slice owner_of(slice path)
{
    slice owner = SLICE_EMPTY;
    for (slice parent; storage_parent(parent = storage_parent(path)).len > 0; path = parent) {
        if (slice_eq_str(path_name(parent), "streams") ||
            (slice_eq_str(path_name(parent), "_js_") && !slice_eq_str(path_name(path), "_meta_")))
            owner = path;
    }
    return owner;
}

/* Returns the directory within `owner` that has the path and that an edit removes, or an empty slice. */
static slice deleted_dir_containing(const struct storage *st, const bool *counts, slice owner, slice path)
{
    size_t count;
    const struct journal_entry *edits = journal_edits(st->journal, &count);
    for (size_t i = 0; i < count; i++) {
        if (counts[i] && edits[i].kind == JOURNAL_REMOVE && edits[i].offset > 0 &&
            storage_is_within(path, edits[i].path) && storage_is_within(edits[i].path, owner))
            return edits[i].path;
    }
    return SLICE_EMPTY;
}

static void warn_of(const struct storage *st, const struct storage_hold *h)
{
    char line[STORAGE_LINE_MAX];
    snprintf(line, sizeof line, "JetStream could not %s \"%s/%.*s\": %s",
             h->is_deleted ? "complete the delete of" : "replay its journal in", st->dir, (int)h->dir.len,
             (const char *)h->dir.ptr, files_rc_text(files_rc(h->error)));
    refusal_explain(line, sizeof line);
    storage_warn(st, "%s. %s until you have repaired that and restarted the server", line,
                 h->is_deleted ? "The name cannot be used again"
                               : "The changes are kept, and that stream or replica does not run");
}

int storage_hold(struct storage *st, const bool *counts, slice path, int rc)
{
    const slice owner = owner_of(path);
    if (st->opt.holds == NULL || owner.len == 0 ||
        (!refusal_is_errno(rc) && rc != -EBUSY && rc != -ENOTEMPTY))
        return rc;
    if (storage_find_hold(st, path) != NULL)
        return 0;
    const slice deleted = deleted_dir_containing(st, counts, owner, path),
                dir = deleted.len > 0 ? deleted : owner;
    st->holds = must_realloc(st->holds, (st->hold_count + 1) * sizeof *st->holds);
    char *copy = must_copy_as_string(dir.ptr, dir.len);
    st->holds[st->hold_count] = (struct storage_hold){slice_str(copy), rc, deleted.len > 0};
    warn_of(st, &st->holds[st->hold_count++]);
    return 0;
}

void storage_free_holds(struct storage *st)
{
    for (size_t i = 0; i < st->hold_count; i++)
        free((void *)(uintptr_t)st->holds[i].dir.ptr);
    free(st->holds);
}

/* ---- the file ---- */

static int append_edits(struct storage *st, slice file)
{
    if (file.len < 1 + STORE_SUM_SIZE)
        return -EBADMSG;
    const slice body = slice_first(file, file.len - STORE_SUM_SIZE);
    struct byte_reader in = byte_reader_of(body);
    int rc = hash_chained(0, body) != get_u64(file.ptr + body.len) ? -EBADMSG
             : take_u8(&in) != VERSION                             ? -EPROTONOSUPPORT
                                                                   : 0;
    while (rc == 0 && reader_left(&in) > 0) {
        struct journal_entry e = {.kind = (enum journal_kind)take_u8(&in)};
        e.offset = take_uv(&in);
        e.path = take_counted(&in);
        e.bytes = take_counted(&in);
        bool is_edit = (e.kind >= JOURNAL_PUT && e.kind <= JOURNAL_FORGET) || e.kind == JOURNAL_BASIS;
        rc = in.bad || !is_edit ? -EBADMSG : journal_append_edit(st->journal, &e);
    }
    return rc;
}

int storage_read_held_edits(struct storage *st, struct byte_buf *file)
{
    char path[DISK_PATH_MAX];
    if (st->opt.holds == NULL || !files_path(path, st->dir, st->opt.holds))
        return 0;
    int rc = files_errno(files_read(st->opt.disk, path, FILE_MAX, file));
    if (rc == -ENOENT || rc == -ENOTDIR)
        return 0;
    rc = rc == 0 ? append_edits(st, buf_view(file)) : rc;
    if (rc < 0)
        storage_warn(st,
                     "JetStream cannot read \"%s\", which has changes that an earlier start could not replay",
                     path);
    return rc;
}

/* Returns the index after the last edit of an ancestor directory that cancels all earlier edits in the hold,
 * or 0. */
static size_t first_edit_of(const struct storage_hold *h, const struct journal_entry *edits, size_t count)
{
    for (; count > 0; count--) {
        const struct journal_entry *e = &edits[count - 1];
        if (e->kind >= JOURNAL_MKDIR && e->kind <= JOURNAL_FORGET && e->path.len > 0 &&
            e->path.len < h->dir.len && storage_is_within(h->dir, e->path))
            break;
    }
    return count;
}

static void put_edit(struct byte_buf *b, const struct journal_entry *e)
{
    buf_u8(b, (uint8_t)e->kind);
    buf_uv(b, e->offset);
    buf_counted(b, e->path);
    buf_counted(b, e->bytes);
}

/* Encodes the edits of a held directory. Edits that later ones have cancelled are kept, because the next
 * start compares the files with their history (journal_fit.h). The entry without a path that begins each
 * group is kept too. */
static void put_edits(const struct storage *st, const struct storage_hold *h, const bool *counts,
                      bool has_skipped, struct byte_buf *b)
{
    size_t count;
    const struct journal_entry *edits = journal_edits(st->journal, &count), *group = NULL;
    for (size_t i = 0, first = first_edit_of(h, edits, count); i < count; i++) {
        const struct journal_entry *e = &edits[i];
        if (e->path.len == 0)
            group = e;
        if (i < first || !storage_is_within(e->path, h->dir) ||
            (has_skipped && !counts[i] && e->kind < JOURNAL_FORGET))
            continue;
        if (group != NULL)
            put_edit(b, group);
        group = NULL;
        put_edit(b, e);
    }
}

/* Returns true if a later hold contains this one. A stream can be held after one of its deleted consumers. */
static bool is_covered(const struct storage *st, size_t index)
{
    for (size_t i = index + 1; i < st->hold_count; i++) {
        if (storage_is_within(st->holds[index].dir, st->holds[i].dir))
            return true;
    }
    return false;
}

int storage_keep_held_edits(struct storage *st, const bool *counts, bool has_skipped, slice before)
{
    char path[DISK_PATH_MAX], dir[DISK_PATH_MAX];
    struct disk *d = st->opt.disk;
    SCOPED_BUF b = {0};
    if ((st->hold_count == 0 && before.len == 0) || !files_path(path, st->dir, st->opt.holds))
        return 0;
    snprintf(dir, sizeof dir, "%.*s", (int)storage_parent(slice_str(path)).len, path);
    if (st->hold_count == 0) {
        int rc = disk_unlink(d, path);
        return rc < 0 ? rc : disk_sync_dir(d, dir);
    }
    buf_u8(&b, VERSION);
    for (size_t i = 0; i < st->hold_count; i++) {
        if (!is_covered(st, i))
            put_edits(st, &st->holds[i], counts, has_skipped, &b);
    }
    buf_u64(&b, hash_chained(0, buf_view(&b)));
    enum store_rc rc = b.failed ? STORE_NO_MEMORY : files_make_dirs(d, dir, true);
    if (rc == STORE_OK)
        rc = slice_eq(buf_view(&b), before) ? files_renew_or_sync(d, path, dir)
                                            : files_write(d, path, buf_view(&b), dir);
    return files_errno(rc);
}
