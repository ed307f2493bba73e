/* Indexes the journal by path, collects a verdict for each directory, and skips the journal entries that the
 * verdicts exclude. */
#include "store/journal_fit_private.h"

#include "base/array.h"
#include "base/must.h"
#include "store/files.h"
#include "store/storage_private.h"

#include <stdio.h>

#define READ_MAX (UINT64_C(1) << 32)

const char *misfit_text(enum misfit_kind kind)
{
    switch (kind) {
    case MISFIT_LATER:
        return "has files that are later than the journal, whose changes of them are skipped";
    case MISFIT_OTHER:
        return "has files that are older or later than all that the journal knows, whose changes of them are "
               "skipped";
    case MISFIT_EARLIER:
        return "lacks writes that the journal relies on, whose removals and later changes there are skipped";
    case MISFIT_INCOMPLETE:
        return "lacks blocks, and is of another time than the journal, which restores only earlier blocks";
    case MISFIT_PUT_BACK:
        return "is a copy that was put back after messages were removed, and the journal's changes of it are "
               "skipped";
    case MISFIT_STALE:
        break;
    }
    return "has journal segments that were retired before the others were written, and they are skipped";
}

/* ---- files ---- */

static bool join(slice dir, const char *name, char out[DISK_PATH_MAX])
{
    int n = snprintf(out, DISK_PATH_MAX, "%.*s/%s", (int)dir.len, (const char *)slice_ptr(dir), name);
    return n > 0 && n < DISK_PATH_MAX;
}

bool fit_full_path(struct fit *f, slice dir, const char *name, char out[DISK_PATH_MAX])
{
    char own[DISK_PATH_MAX];
    return dir.len > 0 && dir.ptr[0] == '/' ? join(dir, name, out)
                                            : join(dir, name, own) && files_path(out, f->q->dir, own);
}

/* Returns `rc`, and records it if memory or descriptors ran out, which ends the start. EACCES puts the
 * directory on hold. Other errors are tolerated, because the replay may repair a file that has an unreadable
 * sector. */
static int note_result(struct fit *f, slice dir, int rc)
{
    rc = rc == -ENOTDIR ? -ENOENT : rc;
    if (rc == -ENOMEM || rc == -EMFILE || rc == -ENFILE)
        f->rc = rc;
    if (rc == -EACCES && f->rc == 0)
        f->rc = storage_hold(f->q->storage, f->counts, dir, rc);
    return rc;
}

int fit_read(struct fit *f, slice dir, const char *name, struct byte_buf *out)
{
    char path[DISK_PATH_MAX];
    return note_result(f, dir,
                       fit_full_path(f, dir, name, path)
                           ? files_errno(files_read(f->q->disk, path, READ_MAX, out))
                           : -ENAMETOOLONG);
}

int fit_stat(struct fit *f, slice dir, const char *name, struct disk_stat *out)
{
    char path[DISK_PATH_MAX];
    return note_result(f, dir,
                       fit_full_path(f, dir, name, path) ? disk_stat(f->q->disk, path, out) : -ENAMETOOLONG);
}

/* ---- the index ---- */

/* Returns the path's record, which it adds if need be. */
static struct fit_path *add_path(struct fit *f, slice path)
{
    struct fit_path *p = table_get(&f->paths, path);
    if (p != NULL)
        return p;
    p = must_malloc(sizeof *p);
    *p = (struct fit_path){
        .first = NO_EDIT, .last = NO_EDIT, .boundary = NO_EDIT, .verdict = {.claims_below = ALL_CLAIMS}};
    table_put(&f->paths, &p->item, path);
    return p;
}

static void note_block_removal(struct fit *f, slice block)
{
    char name[32];
    struct disk_stat there;
    struct fit_path *dir = add_path(f, storage_parent(storage_parent(block)));
    if (dir->item.key.len == 0)
        return;
    snprintf(name, sizeof name, "msgs/%u.blk", path_number(block, ".blk"));
    dir->has_block_removal = true;
    dir->has_doomed_block = dir->has_doomed_block || fit_stat(f, dir->item.key, name, &there) == 0;
}

static void index_edit(struct fit *f, size_t i)
{
    const struct journal_entry *e = &f->edits[i];
    struct fit_path *p = e->path.len > 0 ? add_path(f, e->path) : NULL;
    f->next[i] = NO_EDIT;
    if (p == NULL)
        return;
    *(p->last == NO_EDIT ? &p->first : &f->next[p->last]) = i;
    p->last = i;
    if (e->kind == JOURNAL_MKDIR || e->kind == JOURNAL_FORGET)
        p->boundary = i;
    if (f->counts[i] && storage_parent(e->path).len > 0)
        (void)add_path(f, storage_parent(e->path));
    if (f->counts[i] && e->kind == JOURNAL_REMOVE && path_number(e->path, ".blk") != 0)
        note_block_removal(f, e->path);
}

static int index_claim(void *ctx, const struct journal_entry *e)
{
    struct fit *f = ctx;
    struct fit_path *p = e->path.len > 0 ? add_path(f, e->path) : NULL;
    if (p != NULL)
        p->has_claims = true;
    return f->rc;
}

struct history fit_history(const struct fit *f, slice dir, const char *name)
{
    char path[DISK_PATH_MAX];
    struct history h = {.first = NO_EDIT, .replacement = NO_EDIT, .last = NO_EDIT};
    const struct fit_path *file = join(dir, name, path) ? table_get(&f->paths, slice_str(path)) : NULL;
    size_t since = 0;
    for (slice up = file != NULL ? file->item.key : SLICE_EMPTY; up.len > 0; up = storage_parent(up)) {
        const struct fit_path *p = table_get(&f->paths, up);
        if (p != NULL && p->boundary != NO_EDIT && p->boundary >= since) {
            since = p->boundary + 1;
            h.is_from_birth = f->edits[p->boundary].kind == JOURNAL_MKDIR;
        }
    }
    for (size_t i = file != NULL ? file->first : NO_EDIT; i != NO_EDIT; i = f->next[i]) {
        if (i >= since && h.first == NO_EDIT)
            h.first = i;
        if (f->counts[i])
            h.last = i;
        if (f->counts[i] && journal_replaces(&f->edits[i]))
            h.replacement = i;
    }
    return h;
}

/* ---- verdicts ---- */

static bool is_misfit(const struct fit_path *p)
{
    return p->verdict.edits != SKIPS_NO_EDIT || p->verdict.claims_below < ALL_CLAIMS;
}

/* Returns true if the files have the times of their last writes, and not those of a copy. */
static bool has_original_mtimes(struct fit *f)
{
    char path[DISK_PATH_MAX];
    struct disk_stat there;
    int64_t last_group = 0;
    for (size_t i = 0; i < f->count; i++) {
        if (f->edits[i].path.len == 0 && (int64_t)f->edits[i].offset > last_group)
            last_group = (int64_t)f->edits[i].offset;
    }
    return f->q->witness != NULL && files_path(path, f->q->dir, f->q->witness) &&
           disk_stat(f->q->disk, path, &there) == 0 && there.mtime_ns <= last_group;
}

/* Runs the checks on `dir` and keeps the first verdict. A verdict that rests on file times sets `*has_doubt`,
 * and is kept only with `trusts_times`. */
static void check_directory(struct fit *f, struct fit_path *dir, bool trusts_times, bool *has_doubt)
{
    static bool (*const judges[])(struct fit *, const struct fit_path *,
                                  struct verdict *) = {fit_was_dir_replaced_by_old_copy,
                                                       fit_check_meta,
                                                       fit_check_consumer_log,
                                                       fit_check_raft_group,
                                                       fit_check_block_list,
                                                       fit_check_blocks};
    for (size_t i = 0; f->rc == 0 && i < countof(judges); i++) {
        struct verdict v = {0};
        if (!judges[i](f, dir, &v) || storage_find_hold(f->q->storage, dir->item.key) != NULL)
            continue;
        *has_doubt |= v.is_by_time;
        if (trusts_times || !v.is_by_time) {
            dir->verdict = v;
            return;
        }
    }
}

/* Checks every directory. If the store was copied without preserving file times, the times only show the
 * order of copying, which says nothing about a crashed store. So such times count only if other files prove
 * that the copy was made while the server ran. */
static void check_all_directories(struct fit *f)
{
    bool trusts_times = has_original_mtimes(f), has_doubt = false, has_proof = false;
    for (struct fit_path *p = table_item_after(&f->paths, NULL); p != NULL;
         p = table_item_after(&f->paths, &p->item)) {
        check_directory(f, p, trusts_times, &has_doubt);
        has_proof |= is_misfit(p) && p->verdict.kind != MISFIT_EARLIER;
    }
    if (trusts_times || !has_doubt || !has_proof)
        return;
    for (struct fit_path *p = table_item_after(&f->paths, NULL); p != NULL;
         p = table_item_after(&f->paths, &p->item))
        check_directory(f, p, true, &has_doubt);
}

static bool is_in_skipped_tree(const struct fit *f, slice path)
{
    for (; path.len > 0; path = storage_parent(path)) {
        const struct fit_path *p = table_get(&f->paths, path);
        if (p != NULL && p->verdict.edits == SKIPS_TREE)
            return true;
    }
    return false;
}

static enum skipped_edits skipped_in(const struct fit *f, slice dir)
{
    const struct fit_path *p = table_get(&f->paths, dir);
    return p != NULL ? p->verdict.edits : SKIPS_NO_EDIT;
}

/* Returns true for a block or key that a verdict exempts. */
static bool is_restored(const struct fit *f, const struct journal_entry *e)
{
    char name[32];
    const slice dir = storage_parent(storage_parent(e->path));
    const struct fit_path *p = table_get(&f->paths, dir);
    const uint32_t number = path_number(e->path, ".blk") + path_number(e->path, ".key");
    if (p == NULL || number == 0 || number >= p->verdict.creates_below)
        return false;
    snprintf(name, sizeof name, "msgs/%u.blk", number);
    const size_t last = fit_history(f, dir, name).last;
    return last != NO_EDIT && f->edits[last].kind != JOURNAL_REMOVE;
}

static bool is_skipped(const struct fit *f, const struct journal_entry *e)
{
    const slice parent = storage_parent(e->path);
    if (is_in_skipped_tree(f, e->path))
        return true;
    if (e->kind == JOURNAL_MKDIR || slice_starts(path_name(e->path), SLICE_LIT("meta.")) || is_restored(f, e))
        return false;
    enum skipped_edits of_blocks =
        slice_eq_str(path_name(parent), "msgs") ? skipped_in(f, storage_parent(parent)) : SKIPS_NO_EDIT;
    return skipped_in(f, parent) == SKIPS_MESSAGES || of_blocks == SKIPS_MESSAGES ||
           (of_blocks == SKIPS_REMOVALS && e->kind == JOURNAL_REMOVE);
}

static int by_dir(const void *a, const void *b)
{
    return slice_cmp(((const struct misfit *)a)->dir, ((const struct misfit *)b)->dir);
}

static void skip_misfits(struct fit *f, struct misfits *out)
{
    out->items = malloc((f->paths.count + 1) * sizeof *out->items);
    if (out->items == NULL) {
        f->rc = -ENOMEM;
        return;
    }
    if (journal_has_stale(f->q->journal))
        out->items[out->count++] = (struct misfit){.kind = MISFIT_STALE};
    for (struct fit_path *p = table_item_after(&f->paths, NULL); p != NULL;
         p = table_item_after(&f->paths, &p->item)) {
        if (!is_misfit(p) || is_in_skipped_tree(f, storage_parent(p->item.key)))
            continue;
        out->items[out->count++] = (struct misfit){p->verdict.kind, p->item.key};
        journal_skip_claims(f->q->journal, p->item.key, p->verdict.claims_below);
    }
    qsort(out->items, out->count, sizeof *out->items, by_dir);
    for (size_t i = 0; out->count > 0 && i < f->count; i++)
        f->counts[i] = f->counts[i] && !is_skipped(f, &f->edits[i]);
}

int journal_find_misfits(const struct fit_request *q, bool *counts, struct misfits *out)
{
    struct fit f = {.q = q, .counts = counts};
    *out = (struct misfits){0};
    f.edits = journal_edits(q->journal, &f.count);
    f.next = malloc((f.count + 1) * sizeof *f.next);
    f.rc = f.next == NULL ? -ENOMEM : journal_all_claims(q->journal, index_claim, &f);
    for (size_t i = 0; f.rc == 0 && i < f.count; i++)
        index_edit(&f, i);
    if (f.rc == 0)
        check_all_directories(&f);
    if (f.rc == 0)
        skip_misfits(&f, out);
    table_free_items(&f.paths);
    free(f.next);
    return f.rc;
}
