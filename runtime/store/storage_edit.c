/* Applies edits to their files, and makes those durable later (storage_edit.h). */
#include "base/descriptors.h"
#include "store/journal_basis.h"
#include "store/meta_file.h"
#include "store/path_lock.h"
#include "store/storage_private.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define REMAINS_MAX 1024
#define DIRECT_MAX  8          /* Only this many edits of a list may skip the temporary file. */
#define EDIT_MAX    (1u << 30) /* bytes */
#define SECTOR      512u       /* bytes */

/* ---- lists ---- */

/* All replacements of a job are staged before the first is renamed, and a file has one staging name. So the
 * list keeps only the last replacement of each file. */
static void drop_superseded(struct storage_edits *l)
{
    const struct journal_entry *last = &l->items[l->count - 1];
    for (size_t i = 0; journal_replaces(last) && i + 1 < l->count; i++) {
        if (journal_replaces(&l->items[i]) && slice_eq(l->items[i].path, last->path)) {
            free((void *)(uintptr_t)l->items[i].path.ptr);
            memmove(&l->items[i], &l->items[i + 1], (--l->count - i) * sizeof *l->items);
            return;
        }
    }
}

void storage_edits_add(struct storage_edits *l, enum journal_kind kind, const char *dir, const char *name,
                       uint64_t offset, slice bytes)
{
    char path[DISK_PATH_MAX];
    int n = snprintf(path, sizeof path, "%s%s%s", dir, name != NULL ? "/" : "", name != NULL ? name : "");
    if (l->error == 0 && (n < 0 || (size_t)n + sizeof ".tmp" > sizeof path || bytes.len > EDIT_MAX))
        l->error = bytes.len > EDIT_MAX ? -EFBIG : -ENAMETOOLONG;
    if (l->error != 0)
        return;
    size_t len = (size_t)n;
    struct journal_entry *grown = realloc(l->items, (l->count + 1) * sizeof *grown);
    uint8_t *copy = grown != NULL ? malloc(len + 1 + bytes.len) : NULL;
    if (grown != NULL)
        l->items = grown;
    if (copy == NULL) {
        l->error = -ENOMEM;
        return;
    }
    memcpy(copy, path, len + 1);
    memcpy(copy + len + 1, slice_ptr(bytes), bytes.len);
    l->items[l->count++] = (struct journal_entry){.kind = kind,
                                                  .path = slice_make(copy, len),
                                                  .offset = offset,
                                                  .bytes = slice_make(copy + len + 1, bytes.len)};
    drop_superseded(l);
}

bool storage_edits_move(struct storage_edits *to, struct storage_edits *from)
{
    if (from->count == 0)
        return true;
    struct journal_entry *grown = realloc(to->items, (to->count + from->count) * sizeof *grown);
    if (grown == NULL)
        return false;
    memcpy(grown + to->count, from->items, from->count * sizeof *grown);
    to->items = grown;
    to->count += from->count;
    free(from->items);
    *from = (struct storage_edits){0};
    return true;
}

void storage_edits_free(struct storage_edits *l)
{
    for (size_t i = 0; i < l->count; i++)
        free((void *)(uintptr_t)l->items[i].path.ptr);
    free(l->items);
    *l = (struct storage_edits){0};
}

int storage_edit_later(struct storage_port *p, const char *dir, struct storage_edits *edits)
{
    size_t size = strlen(dir) + 1;
    struct storage_job *j = edits->error == 0 ? malloc(sizeof *j + size) : NULL;
    if (j == NULL) {
        int rc = edits->error != 0 ? edits->error : -ENOMEM;
        storage_edits_free(edits);
        return rc;
    }
    *j = (struct storage_job){.edits = *edits, .dir = memcpy(j + 1, dir, size), .sync = true};
    *edits = (struct storage_edits){0};
    storage_submit(p, j);
    storage_detach(p, j);
    return 0;
}

int storage_put_later(struct storage_port *p, const char *path, slice bytes)
{
    struct storage_edits edits = {0};
    storage_edits_add(&edits, JOURNAL_PUT, path, NULL, 0, bytes);
    return storage_edit_later(p, path, &edits);
}

static const char *path_of(const struct journal_entry *e)
{
    return (const char *)e->path.ptr;
}

/* ---- paths and single operations ---- */

slice storage_parent(slice path)
{
    size_t len = path.len;
    while (len > 0 && path.ptr[len - 1] != '/')
        len--;
    return slice_make(path.ptr, len > 0 ? len - 1 : 0);
}

bool storage_is_within(slice path, slice dir)
{
    return slice_starts(path, dir) && (path.len == dir.len || path.ptr[dir.len] == '/');
}

int storage_write_at(struct disk *d, const char *path, int flags, uint64_t at, slice bytes)
{
    struct disk_file *f;
    int rc = disk_open_lasting(d, path, DISK_WRITE | flags, &f);
    if (rc < 0)
        return rc;
    ssize_t n = bytes.len > 0 ? disk_pwrite(f, bytes.ptr, bytes.len, at) : 0;
    rc = disk_close(f);
    return n < 0 ? (int)n : rc;
}

int storage_make_dir(struct disk *d, const char *path, uint64_t parents)
{
    char above[DISK_PATH_MAX];
    slice parent = storage_parent(slice_str(path));
    int rc = disk_mkdir(d, path);
    if (rc == -ENOENT && parents > 0 && parents <= STORAGE_PARENTS_MAX && parent.len > 0) {
        snprintf(above, sizeof above, "%.*s", (int)parent.len, path);
        rc = storage_make_dir(d, above, parents - 1);
        if (rc == 0)
            rc = disk_mkdir(d, path);
    }
    return rc == -EEXIST ? 0 : rc;
}

/* Renames a directory that cannot be removed to a name that no stream or consumer can have. The next such
 * removal in the same parent, or the next start, tries again to delete it. */
static int hide_remains(struct disk *d, const char *path)
{
    char hidden[DISK_PATH_MAX];
    const slice parent = storage_parent(slice_str(path));
    for (unsigned i = 0; i < REMAINS_MAX; i++) {
        int n = snprintf(hidden, sizeof hidden, "%.*s/.removed.%u", (int)parent.len, path, i);
        if (n < DISK_PATH_MAX && files_remove_tree(d, hidden) == STORE_OK)
            return disk_rename(d, path, hidden);
    }
    return -ENOTEMPTY;
}

bool storage_is_emptied(struct disk *d, const char *dir)
{
    SCOPED_FILES l = {0};
    bool emptied = files_list_dir(d, dir, &l) == STORE_OK;
    for (size_t i = 0; emptied && i < l.count; i++)
        emptied = l.is_dir[i] && strcmp(l.names[i], "msgs") != 0 && strcmp(l.names[i], "obs") != 0;
    return emptied;
}

/* Without its meta.inf a directory is no stream or consumer, whatever else a failure leaves of it.
 *
 * Some things cannot be removed: a file that NFS or FUSE keeps under another name while it is open, a
 * directory of another user, or a mount point. The remains are then hidden. A mount point cannot be renamed,
 * and stays empty. After any other failure the removal stays pending, and a later sync repeats it. */
static int remove_directory(struct disk *d, const char *path)
{
    char meta[DISK_PATH_MAX];
    int rc = files_path(meta, path, "meta.inf") ? disk_unlink(d, meta) : -ENAMETOOLONG;
    if (rc == 0 || rc == -ENOENT)
        rc = files_errno(files_remove_tree(d, path));
    if (rc != -ENOTEMPTY && rc != -EBUSY && rc != -EACCES && rc != -EPERM)
        return rc;
    const int hidden = hide_remains(d, path);
    return hidden == 0 ? 0 : hidden == -EBUSY && storage_is_emptied(d, path) ? disk_sync_dir(d, path) : rc;
}

int storage_remove_path(struct disk *d, const char *path)
{
    struct disk_stat st;
    int rc = disk_stat(d, path, &st);
    if (rc == 0)
        rc = st.is_dir ? remove_directory(d, path) : disk_unlink(d, path);
    return rc == -ENOENT ? 0 : rc;
}

/* ---- the records of edited paths ---- */

bool storage_has_edits(struct storage *st, const char *path)
{
    struct storage_file *f = storage_edited_file(st, slice_str(path), false);
    bool has = f != NULL && f->edited.in_journal;
    if (f != NULL)
        storage_file_unref(f);
    return has || st->may_repeat;
}

int storage_settle_edits(struct storage_port *p, const char *path)
{
    int held = storage_hold_error(p->storage, path);
    if (held != 0)
        return held;
    storage_await_edits(p->storage, path);
    struct storage_job job = {.forget = path};
    return storage_has_edits(p->storage, path) ? storage_run_job(p, &job) : 0;
}

bool storage_has_removal(struct storage *st, const char *path)
{
    struct storage_file *f = storage_edited_file(st, slice_str(path), false);
    bool has = f != NULL && f->edited.in_journal && f->edited.removed;
    if (f != NULL)
        storage_file_unref(f);
    return has;
}

bool storage_will_retry_removal(struct storage *st, const char *dir)
{
    struct storage_file *f = storage_edited_file(st, slice_str(dir), false);
    if (f == NULL)
        return false;
    pthread_mutex_lock(&st->edit_lock);
    const bool owes = f->edited.removed && f->edited.owed;
    pthread_mutex_unlock(&st->edit_lock);
    storage_file_unref(f);
    return owes;
}

unsigned storage_removal_failures(struct storage *st)
{
    return atomic_load(&st->removal_failures);
}

int storage_removal_error(struct storage *st, unsigned failures)
{
    return atomic_load(&st->removal_failures) != failures ? atomic_load(&st->removal_rc) : 0;
}

/* Makes the current segment depend on the path, so that the path is synced before the segment is retired.
 * `changed` says that an edit has just changed it. */
static int add_path_to_segment(struct storage *st, slice path, bool changed)
{
    struct storage_file *f = storage_edited_file(st, path, true);
    if (f == NULL)
        return -ENOMEM;
    f->edited.in_journal = true;
    storage_list_file(st, f);
    if (changed) { /* note_edit corrects this for the edit's own path. */
        f->edited.name_only = false;
        storage_mark_file_unsynced(f);
    }
    storage_file_unref(f);
    return 0;
}

/* Lists the edit's path and the directories above it, up to the journal's. The first `changed` of them need
 * an fsync. */
static int add_path_and_parents_to_segment(struct storage *st, const struct journal_entry *e,
                                           uint64_t changed)
{
    slice root = slice_str(st->dir), path = e->path;
    int rc = 0;
    for (uint64_t level = 0; rc == 0 && path.len > 0; level++, path = storage_parent(path)) {
        rc = add_path_to_segment(st, path, level < changed);
        if (slice_eq(path, root))
            break;
    }
    return rc;
}

int storage_edits_list(struct storage *st, const struct storage_edits *l)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < l->count; i++)
        rc = add_path_and_parents_to_segment(st, &l->items[i], 0);
    return rc;
}

/* Returns true if the edit removes a single file. A store reloads after such an edit has failed, and may use
 * the file again. */
static bool removes_file(const struct journal_entry *e)
{
    return e->kind == JOURNAL_REMOVE && e->offset == 0;
}

void storage_edits_note_failure(struct storage *st, const struct storage_edits *l, int rc)
{
    for (size_t i = 0; i < l->count; i++) {
        if (l->items[i].kind == JOURNAL_REMOVE && !removes_file(&l->items[i])) {
            atomic_store(&st->removal_rc, rc);
            atomic_fetch_add(&st->removal_failures, 1);
        }
    }
}

/* Records the result of an edit that was listed. Under edit_lock. */
static void note_edit(struct storage *st, const struct journal_entry *e, int rc)
{
    bool appends = e->kind == JOURNAL_WRITE && e->offset > 0;
    (void)add_path_and_parents_to_segment(st, e,
                                          appends ? 1 : 2 + (e->kind == JOURNAL_MKDIR ? e->offset : 0));
    struct storage_file *f = appends ? NULL : storage_edited_file(st, e->path, false);
    if (f == NULL)
        return;
    struct edited *x = &f->edited;
    x->removed = e->kind == JOURNAL_REMOVE;
    x->name_only = x->removed || (e->kind == JOURNAL_WRITE && !journal_replaces(e));
    x->suspect = false;
    x->owed = rc < 0 && !removes_file(e);
    buf_free(&x->bytes);
    if (x->owed)
        buf_slice(&x->bytes, e->bytes);
    storage_file_unref(f);
}

void storage_edits_sync_block_files(struct storage *st, const struct storage_edits *l)
{
    pthread_mutex_lock(&st->edit_lock);
    for (size_t i = 0; i < l->count; i++) {
        const struct journal_entry *e = &l->items[i];
        if ((e->kind == JOURNAL_PUT && path_number(e->path, ".key") != 0) ||
            (e->kind == JOURNAL_WRITE && e->bytes.len == 0 && path_number(e->path, ".blk") != 0))
            note_edit(st, e, 0);
    }
    pthread_mutex_unlock(&st->edit_lock);
}

/* ---- applying ---- */

static int sync_path_if_dirty(struct storage *st, slice path)
{
    struct storage_file *f = storage_edited_file(st, path, false);
    if (f == NULL)
        return 0;
    int rc = storage_sync_if_dirty(f);
    storage_file_unref(f);
    return rc;
}

int storage_sync_parent_dirs(const struct storage_file *f)
{
    int rc = 0;
    for (slice dir = storage_parent(slice_str(f->path)); rc == 0 && dir.len > 0; dir = storage_parent(dir))
        rc = sync_path_if_dirty(f->storage, dir);
    return rc;
}

/* A new directory cancels the journal's edits of an old one with the same path, including its removal. So
 * those edits are made durable first. */
int storage_edits_begin(struct storage *st, const struct storage_edits *l)
{
    for (size_t i = 0; st->hold_count > 0 && i < l->count; i++) {
        int held = storage_hold_error(st, path_of(&l->items[i]));
        if (held != 0)
            return held;
    }
    if (l->error != 0 || l->count == 0 || l->items[0].kind != JOURNAL_MKDIR)
        return l->error;
    slice path = l->items[0].path;
    struct storage_file *f = storage_edited_file(st, path, false);
    if (f == NULL)
        return 0;
    storage_file_unref(f);
    int rc = sync_path_if_dirty(st, path);
    return rc == 0 ? sync_path_if_dirty(st, storage_parent(path)) : rc;
}

static void name_staged(const struct journal_entry *e, char staged[DISK_PATH_MAX])
{
    snprintf(staged, DISK_PATH_MAX, "%s.tmp", path_of(e));
}

static int write_temporary_replacement(struct storage *st, const struct journal_entry *e)
{
    char staged[DISK_PATH_MAX];
    name_staged(e, staged);
    return storage_write_at(st->opt.disk, staged, DISK_CREATE | DISK_TRUNC, 0, e->bytes);
}

/* Returns how many edits at the start of the list may create their files without a temporary file. A partial
 * file is harmless there: nothing reads a new directory before it has a meta.inf, and a start does not trust
 * a blocks.db before its INVENTORY_WITNESS file exists. */
static size_t count_edits_without_temp_file(const struct storage_edits *l)
{
    size_t count = 0;
    if (l->items[0].kind != JOURNAL_MKDIR)
        return l->count == 1 && slice_eq_str(path_name(l->items[0].path), "blocks.db");
    while (count < l->count && count < DIRECT_MAX && l->items[count].kind != JOURNAL_REMOVE &&
           !slice_eq_str(path_name(l->items[count].path), "meta.inf"))
        count++;
    return count;
}

/* Creates a missing file directly and sets *is_created. For an existing file, writes a temporary file. */
static int create_or_stage_file(struct storage *st, const struct journal_entry *e, bool *is_created)
{
    struct disk_file *f;
    int rc = disk_open_lasting(st->opt.disk, path_of(e), DISK_WRITE | DISK_CREATE | DISK_EXCL, &f);
    if (rc < 0)
        return rc == -EEXIST ? write_temporary_replacement(st, e) : rc;
    *is_created = true;
    const ssize_t n = e->bytes.len > 0 ? disk_pwrite(f, e->bytes.ptr, e->bytes.len, 0) : 0;
    rc = disk_close(f);
    return n < 0 ? (int)n : rc;
}

/* Prepares an edit: does the steps that need disk space, without changing any file's valid content. If
 * `is_created` is not NULL, a missing file is created under its final name, and *is_created is set. */
static int stage_edit(struct storage *st, const struct journal_entry *e, bool *is_created)
{
    struct disk *d = st->opt.disk;
    if (journal_replaces(e))
        return is_created != NULL ? create_or_stage_file(st, e, is_created)
                                  : write_temporary_replacement(st, e);
    int rc = e->kind == JOURNAL_MKDIR ? storage_make_dir(d, path_of(e), e->offset)
             : e->kind == JOURNAL_WRITE
                 ? storage_write_at(d, path_of(e), e->offset == 0 ? DISK_CREATE : 0, e->offset, e->bytes)
                 : 0;
    if (e->kind != JOURNAL_REMOVE)
        note_edit(st, e, 0);
    return rc;
}

static void unstage(struct storage *st, const struct storage_edits *l, const bool created[DIRECT_MAX])
{
    char staged[DISK_PATH_MAX];
    for (size_t i = l->count; i-- > 0;) {
        name_staged(&l->items[i], staged);
        if (journal_replaces(&l->items[i]))
            /* A leftover temporary file is overwritten by the next edit. */
            (void)disk_unlink(st->opt.disk, i < DIRECT_MAX && created[i] ? path_of(&l->items[i]) : staged);
        else if (l->items[i].kind == JOURNAL_MKDIR)
            (void)disk_rmdir(st->opt.disk, path_of(&l->items[i]));
    }
}

/* Renames a staged file into place, or performs a removal. Until a first file has changed (`*begun`), a
 * failure leaves no edit to be repeated. */
static int put_in_place(struct storage *st, const struct journal_entry *e, bool *begun)
{
    char staged[DISK_PATH_MAX];
    if (!journal_replaces(e) && e->kind != JOURNAL_REMOVE)
        return 0;
    name_staged(e, staged);
    int rc = journal_replaces(e) ? disk_rename(st->opt.disk, staged, path_of(e))
                                 : storage_remove_path(st->opt.disk, path_of(e));
    *begun |= rc == 0 || !journal_replaces(e);
    if (*begun)
        note_edit(st, e, rc);
    return rc;
}

/* Returns true if the edits replace a meta.sum, and writes that file's directory to `dir`. A job replaces the
 * metadata of at most one stream or consumer. */
static bool replaces_metadata(const struct storage_edits *l, char dir[DISK_PATH_MAX])
{
    for (size_t i = 0; i < l->count; i++) {
        slice parent = storage_parent(l->items[i].path);
        if (journal_replaces(&l->items[i]) &&
            slice_eq_str(slice_from(l->items[i].path, parent.len), "/meta.sum")) {
            snprintf(dir, DISK_PATH_MAX, "%.*s", (int)parent.len, (const char *)parent.ptr);
            return true;
        }
    }
    return false;
}

/* ---- small files that are written in place ----
 *
 * A stop replaces such files for every stream and consumer that has changed, and each sync interval does so
 * for those consumers. A rename over a file costs a new inode, a write to the device and the release of the
 * old block, and so takes several times as long as a write in place. A kill cannot interrupt the write of one
 * page, and after a power cut the replay repairs it.
 */

/* Returns whether the edits may overwrite their files in place. Unless the server is stopping, a file must
 * fit into one sector, because a torn file could end up in a copy of the store that lacks the journal. */
static bool may_apply_edits_in_place(const struct storage *st, const struct storage_edits *l,
                                     bool is_stopping)
{
    bool are = !storage_is_scarce(st);
    for (size_t i = 0; are && i < l->count; i++) {
        const struct journal_entry *e = &l->items[i];
        const slice name = path_name(e->path);
        are = journal_replaces(e) && e->bytes.len <= (is_stopping ? DISK_PAGE : SECTOR) &&
              (slice_eq_str(name, "o.dat") || slice_eq_str(name, "o.log") ||
               (is_stopping && slice_eq_str(name, "index.db")));
    }
    return are;
}

enum overwritten { OVERWRITTEN, UNTOUCHED, SPOILED };

/* Overwrites a small file in place. Only a JOURNAL_WRITE may shrink it, because such a file's reader ignores
 * stale bytes at the end. A file whose fsync has failed is left untouched, because it needs a new inode. */
static enum overwritten overwrite_in_place(struct storage *st, const struct journal_entry *e, int flags)
{
    struct disk_file *file;
    struct disk_stat old;
    struct storage_file *f = storage_edited_file(st, e->path, false);
    const bool is_suspect = f != NULL && f->edited.suspect;
    if (f != NULL)
        storage_file_unref(f);
    if (is_suspect || disk_open_lasting(st->opt.disk, path_of(e), DISK_WRITE | flags, &file) != 0)
        return UNTOUCHED;
    const bool fits =
        disk_file_stat(file, &old) == 0 && (old.size <= e->bytes.len || e->kind == JOURNAL_WRITE);
    const bool is_written = fits && disk_pwrite(file, e->bytes.ptr, e->bytes.len, 0) >= 0 &&
                            (old.size <= e->bytes.len || disk_truncate(file, e->bytes.len) == 0);
    const bool is_closed = disk_close(file) == 0;
    return !fits ? UNTOUCHED : is_written && is_closed ? OVERWRITTEN : SPOILED;
}

/* Applies the edits in place. A failed edit is retried later, and the journal is kept until it succeeds.
 * Returns false, without changing a file, if the caller must use temporary files instead. */
static bool apply_edits_in_place(struct storage *st, const struct storage_edits *l, int *first_rc)
{
    const bool is_stopping = st->is_stopping;
    if (!may_apply_edits_in_place(st, l, is_stopping))
        return false;
    for (size_t i = 0; i < l->count; i++) {
        const struct journal_entry *e = &l->items[i];
        bool begun = true;
        const enum overwritten result = overwrite_in_place(st, e, is_stopping ? DISK_CREATE : 0);
        if (result == UNTOUCHED && i == 0 && !is_stopping)
            return false;
        int rc = result == OVERWRITTEN ? 0 : write_temporary_replacement(st, e);
        if (result == OVERWRITTEN || rc < 0)
            note_edit(st, e, rc);
        else
            rc = put_in_place(st, e, &begun);
        *first_rc = *first_rc == 0 ? rc : *first_rc;
    }
    return true;
}

/* ---- a job's edits ---- */

static int apply_edits_via_staged_files(struct storage *st, const struct storage_edits *l)
{
    char dir[DISK_PATH_MAX];
    struct path_lock lock;
    bool created[DIRECT_MAX] = {};
    const size_t direct = count_edits_without_temp_file(l);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < l->count; i++)
        rc = stage_edit(st, &l->items[i], i < direct ? &created[i] : NULL);
    /* meta_read on another thread must not find the new meta.sum with the old meta.inf. */
    bool goes_on = rc == 0, begun = false, is_locked = replaces_metadata(l, dir);
    if (is_locked)
        path_lock(&lock, dir);
    for (size_t i = 0; goes_on && i < l->count; i++) {
        if (i < direct && created[i]) {
            note_edit(st, &l->items[i], 0);
            begun = true;
            continue;
        }
        int placed = put_in_place(st, &l->items[i], &begun);
        rc = rc == 0 ? placed : rc;
        /* A failed removal of a file ends the job, because the files that later edits remove may hold its
         * tombstones. */
        goes_on = placed == 0 || (begun && !removes_file(&l->items[i]));
    }
    if (is_locked)
        path_unlock(&lock);
    if (rc < 0 && !begun)
        unstage(st, l, created);
    return rc;
}

int storage_edits_apply(struct storage *st, const struct storage_edits *l)
{
    int rc = 0;
    if (l->count == 0)
        return 0;
    pthread_mutex_lock(&st->edit_lock);
    if (!apply_edits_in_place(st, l, &rc))
        rc = apply_edits_via_staged_files(st, l);
    pthread_mutex_unlock(&st->edit_lock);
    return rc;
}

static int sync_parent(struct disk *d, slice path)
{
    char dir[DISK_PATH_MAX];
    slice parent = storage_parent(path);
    snprintf(dir, sizeof dir, "%.*s", (int)parent.len, (const char *)parent.ptr);
    int rc = disk_sync_dir(d, parent.len > 0 ? dir : ".");
    return rc == -ENOENT ? 0 : rc;
}

/* Returns true if the edits need no space. */
static bool only_removes(const struct storage_edits *l)
{
    bool removes = false;
    for (size_t i = 0; i < l->count; i++) {
        if (l->items[i].kind != JOURNAL_REMOVE &&
            (l->items[i].kind != JOURNAL_WRITE || l->items[i].bytes.len > 0))
            return false;
        removes |= l->items[i].kind == JOURNAL_REMOVE;
    }
    return removes;
}

/* Syncs the job's writes, and then performs and syncs its removals one by one. The written records stand in
 * for the removed files, so no later failure may make the store truncate them (`safe`). */
static int remove_in_order(struct storage *st, struct storage_job *j)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < j->write_count; i++)
        rc = storage_sync_file(j->writes[i].file);
    for (size_t i = 0; rc == 0 && i < j->edits.count; i++) {
        const struct journal_entry *e = &j->edits.items[i];
        j->safe |= e->kind == JOURNAL_REMOVE;
        pthread_mutex_lock(&st->edit_lock);
        if (e->kind == JOURNAL_REMOVE && !removes_file(e))
            rc = files_errno(meta_remove(st->opt.disk, path_of(e)));
        if (rc == 0 && e->kind == JOURNAL_REMOVE)
            rc = storage_remove_path(st->opt.disk, path_of(e));
        pthread_mutex_unlock(&st->edit_lock);
        if (rc == 0)
            rc = sync_parent(st->opt.disk, e->path);
    }
    return rc;
}

/* The removals are written to the journal afterwards, when there may be room. That must succeed if the
 * journal has earlier edits of those paths, which a start would repeat. */
int storage_edits_without_journal(struct storage *st, struct storage_job *j, int rc)
{
    const struct storage_edits *l = &j->edits;
    bool has_edits = false;
    if (!only_removes(l) || storage_hold_error(st, path_of(&l->items[0])) != 0 ||
        (j->write_count > 0 && !files_full(files_rc(rc))))
        return rc;
    for (size_t i = 0; i < l->count; i++)
        has_edits |= storage_has_edits(st, path_of(&l->items[i]));
    rc = remove_in_order(st, j);
    int logged = rc == 0 ? storage_ready_segment(st) : rc;
    if (logged == 0 && (logged = storage_edits_list(st, l)) == 0) {
        for (size_t i = 0; i < l->count; i++) {
            basis_add(st->journal, st->opt.disk, &l->items[i]);
            journal_add(st->journal, &l->items[i]);
        }
        logged = journal_flush(st->journal);
        st->journal_broken = logged < 0;
    }
    rc = has_edits ? logged : rc;
    pthread_mutex_lock(&st->edit_lock);
    if (rc < 0 && l->items[0].kind == JOURNAL_REMOVE)
        note_edit(st, &l->items[0], rc);
    pthread_mutex_unlock(&st->edit_lock);
    return rc;
}

/* ---- syncing ---- */

/* Repeats an edit that has failed, or replaces a file whose fsync has failed. The caller holds edit_lock. */
static int repair_edited_file(struct storage_file *f)
{
    struct disk *d = f->storage->opt.disk;
    struct edited *x = &f->edited;
    char dir[DISK_PATH_MAX];
    slice parent = storage_parent(x->item.key);
    snprintf(dir, sizeof dir, "%.*s", (int)parent.len, f->path);
    int rc = x->removed        ? storage_remove_path(d, f->path)
             : !x->owed        ? files_errno(files_renew(d, f->path, UINT64_MAX, dir))
             : x->bytes.failed ? -ENOMEM
                               : files_errno(files_write(d, f->path, buf_view(&x->bytes), dir));
    if (rc == 0 && x->removed)
        rc = sync_parent(d, x->item.key);
    if (rc < 0 && rc != -ENOENT)
        return rc;
    x->owed = x->suspect = false;
    buf_free(&x->bytes);
    return 0;
}

int storage_sync_path(struct disk *d, const char *path, bool *is_file)
{
    struct disk_stat st;
    struct disk_file *file;
    int rc = disk_stat(d, path, &st);
    *is_file = false;
    if (rc == 0 && st.is_dir) {
        rc = disk_sync_dir(d, path);
    } else if (rc == 0 && (rc = disk_open_lasting(d, path, DISK_READ, &file)) == 0) {
        *is_file = true;
        rc = disk_sync(file);
        disk_close(file);
    }
    return rc == -ENOENT || rc == -ENOTDIR ? 0 : rc; /* A later edit has removed it. */
}

int storage_sync_edited(struct storage_file *f, uint64_t ticket)
{
    struct storage *st = f->storage;
    bool is_file;
    pthread_mutex_lock(&st->edit_lock);
    bool repairs = f->edited.owed || f->edited.suspect;
    bool is_done = repairs || f->edited.name_only;
    int rc = repairs ? repair_edited_file(f) : 0;
    pthread_mutex_unlock(&st->edit_lock);
    /* A block is synced through its own storage_file, which must be the one that sees an fsync error. */
    if (is_done || shared_sync_has_made_path_durable(st->opt.disk, ticket, f->path))
        return rc;
    rc = storage_sync_path(st->opt.disk, f->path, &is_file);
    pthread_mutex_lock(&st->edit_lock);
    f->edited.suspect |= rc < 0 && is_file;
    pthread_mutex_unlock(&st->edit_lock);
    return rc;
}
