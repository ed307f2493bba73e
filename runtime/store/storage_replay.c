/* Repeats the edits that a crash has left in the journal, before anything reads the store.
 *
 * Superseded edits are not repeated: a later entry may have replaced the file, removed it or a directory
 * above it, or declared it durable. Every file that gets bytes is replaced by a copy, because the page cache
 * may show bytes whose fsync has failed. A crash during the replay only repeats it. */
#include "base/must.h"
#include "base/refusal.h"
#include "store/files.h"
#include "store/journal_basis.h"
#include "store/journal_fit.h"
#include "store/storage_private.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* A path that the journal names. */
struct named {
    struct table_item item; /* It must be the first member. */
    bool cancels_tree;      /* A later entry cancels the earlier edits at and below this path. */
    /* The replay has written to the file in place, so a fresh copy is to replace it. */
    bool renew;
    int rc; /* The result of the path's fsync. */
    char path[];
};

struct replay {
    struct storage *storage;
    struct table later;   /* The paths whose earlier edits are superseded. */
    struct table changed; /* the files and directories to sync */
    uint64_t ticket;      /* A shared sync that covers this ticket has made the replayed edits durable. */
    struct named *next;   /* The next item of `changed` to sync. */
};

static struct named *find_or_add_path(struct table *t, slice path)
{
    struct named *n = table_get(t, path);
    if (n == NULL) {
        n = must_calloc(1, sizeof *n + path.len + 1);
        memcpy(n->path, slice_ptr(path), path.len);
        table_put(t, &n->item, slice_make(n->path, path.len));
    }
    return n;
}

static bool is_cancelled(const struct replay *r, slice path)
{
    if (table_get(&r->later, path) != NULL)
        return true;
    while ((path = storage_parent(path)).len > 0) {
        const struct named *n = table_get(&r->later, path);
        if (n != NULL && n->cancels_tree)
            return true;
    }
    return false;
}

/* Sets counts[i] for the edits that have to be repeated. */
static void choose_edits_to_repeat(struct replay *r, const struct journal_entry *edits, size_t count,
                                   bool *counts)
{
    for (size_t i = count; i-- > 0;) {
        const struct journal_entry *e = &edits[i];
        counts[i] = e->kind < JOURNAL_FORGET && e->path.len > 0 && !is_cancelled(r, e->path);
        if (e->kind == JOURNAL_BASIS || (e->kind == JOURNAL_WRITE && e->offset > 0))
            continue;
        struct named *n = find_or_add_path(&r->later, e->path);
        n->cancels_tree |= e->kind != JOURNAL_PUT && e->kind != JOURNAL_WRITE;
    }
}

/* The block in a copied store may still be sealed with the key that the journal replaces. So that key stays
 * as N.key.old, and the store keeps whichever opens the block. An unreadable key stays too.
 * An earlier replay may have made that file. */
static int keep_other_key(struct disk *d, const char *path, slice bytes)
{
    char old[DISK_PATH_MAX + sizeof ".old"];
    SCOPED_BUF there = {0};
    struct disk_stat st;
    if (path_number(slice_str(path), ".key") == 0 || path_is_in_group(slice_str(path)))
        return 0;
    snprintf(old, sizeof old, "%s.old", path);
    enum store_rc rc = files_read(d, path, DISK_PAGE, &there);
    bool is_other = rc == STORE_OK ? there.len > 0 && !slice_eq(buf_view(&there), bytes) : files_trouble(rc);
    if (store_error_is_transient(rc))
        return files_errno(rc);
    int moved = is_other && disk_stat(d, old, &st) == -ENOENT ? disk_rename(d, path, old) : 0;
    return moved == -ENOENT ? 0 : moved;
}

/* Replaces a file. A full disk has no room for the temporary copy, which is no error if the file already has
 * the content, as after a kill. */
static int replace_file(struct disk *d, const char *path, slice bytes)
{
    SCOPED_BUF there = {0};
    int kept = keep_other_key(d, path, bytes);
    if (kept < 0)
        return kept;
    enum store_rc rc = files_replace(d, path, bytes);
    if (files_full(rc) && files_read(d, path, bytes.len, &there) == STORE_OK &&
        slice_eq(buf_view(&there), bytes))
        rc = STORE_OK;
    return files_errno(rc);
}

static void note_changed(struct replay *r, const struct journal_entry *e, slice path)
{
    uint64_t levels = e->kind == JOURNAL_MKDIR && e->offset <= STORAGE_PARENTS_MAX ? 2 + e->offset : 2;
    for (uint64_t i = 0; i < levels && path.len > 0; i++, path = storage_parent(path)) {
        if (i == 0 && e->kind == JOURNAL_WRITE && e->bytes.len == 0)
            continue; /* The block's store syncs its bytes. */
        struct named *n = find_or_add_path(&r->changed, path);
        n->renew |= i == 0 && e->kind == JOURNAL_WRITE && e->bytes.len > 0;
    }
}

/* An edit whose directory is missing is skipped: an operator has deleted that, or its disk is not mounted. A
 * write keeps what follows it in the file, which may be later writes that bypassed the journal. */
static int repeat_edit(struct replay *r, const struct journal_entry *e)
{
    char path[DISK_PATH_MAX];
    struct disk *d = r->storage->opt.disk;
    if (!storage_full_path(r->storage, e->path, path))
        return -ENAMETOOLONG;
    int rc = e->kind == JOURNAL_PUT     ? replace_file(d, path, e->bytes)
             : e->kind == JOURNAL_MKDIR ? storage_make_dir(d, path, e->offset)
             : e->kind == JOURNAL_REMOVE
                 ? storage_remove_path(d, path)
                 : storage_write_at(d, path, e->offset == 0 ? DISK_CREATE : 0, e->offset, e->bytes);
    if (rc == -ENOENT || rc == -ENOTDIR)
        return 0;
    if (rc < 0)
        return rc;
    note_changed(r, e, slice_str(path));
    return 0;
}

static void *next_changed(void *ctx)
{
    struct replay *r = ctx;
    struct named *n = r->next;
    if (n != NULL)
        r->next = table_item_after(&r->changed, &n->item);
    return n;
}

static void sync_changed(void *ctx, void *item)
{
    struct replay *r = ctx;
    struct named *n = item;
    struct disk *d = r->storage->opt.disk;
    char dir[DISK_PATH_MAX];
    bool is_file;
    snprintf(dir, sizeof dir, "%.*s", (int)storage_parent(n->item.key).len, n->path);
    int rc = n->renew ? files_errno(files_renew_or_sync(d, n->path, dir))
             : shared_sync_has_made_path_durable(d, r->ticket, n->path)
                 ? 0
                 : storage_sync_path(d, n->path, &is_file);
    n->rc = rc == -ENOENT ? 0 : rc;
}

static int sync_all_changed(struct replay *r, const bool *counts)
{
    struct storage *st = r->storage;
    int rc = 0;
    r->ticket = shared_sync_take_ticket(st->opt.disk);
    shared_sync_perform_if_faster(st->opt.disk, r->changed.count);
    r->next = table_item_after(&r->changed, NULL);
    storage_in_parallel(st, &(struct storage_calls){next_changed, sync_changed, r}, r->changed.count);
    r->next = table_item_after(&r->changed, NULL);
    for (struct named *n; rc == 0 && (n = next_changed(r)) != NULL;) {
        slice path = slice_str(storage_relative(st, n->path));
        /* The fsync may have run on another thread, so its refusal is noted again here. */
        if (storage_find_hold(st, path) == NULL)
            rc = storage_hold(st, counts, path, refusal_note(n->rc, n->path));
    }
    return rc;
}

/* Returns true if another server may have used the store since the crash. A copy without hidden files lacks
 * the witness too, and so does a store that was first started on a full disk. */
static bool lacks_witness(const struct storage *st)
{
    char path[DISK_PATH_MAX];
    struct disk_stat there;
    return st->opt.witness != NULL && files_path(path, st->dir, st->opt.witness) &&
           disk_stat(st->opt.disk, path, &there) == -ENOENT;
}

/* Skips the entries of the misfits, after it has set a copy of the journal aside. Returns 1 if there
 * are any, 0 or -errno. */
static int skip_misfits(struct storage *st, bool *counts)
{
    char dir[DISK_PATH_MAX] = "";
    struct misfits found = {0};
    struct fit_request q = {.disk = st->opt.disk,
                            .dir = st->dir,
                            .witness = st->opt.witness,
                            .journal = st->journal,
                            .storage = st};
    int rc = storage_find_end(st, &q.ended);
    if (rc == 0)
        rc = journal_find_misfits(&q, counts, &found);
    if (rc == 0 && found.count > 0)
        rc = st->opt.set_aside(st->opt.set_aside_ctx, &found, journal_leftover_bytes(st->journal), dir);
    if (rc == 0 && dir[0] != 0)
        rc = journal_copy_leftovers(st->journal, dir);
    for (size_t i = 0; i < found.count; i++) {
        if (st->origin != STORAGE_COPIED)
            st->origin = found.items[i].kind == MISFIT_EARLIER ? STORAGE_IN_DOUBT : STORAGE_COPIED;
    }
    free(found.items);
    return rc < 0 ? rc : found.count > 0;
}

/* Clears counts[i] for the edits that no longer apply to their files, and makes the journal fit for its
 * replay. A damaged journal has lost its end, so it is no proof against later files. Returns 1 if it has
 * cleared any, 0 or -errno. */
static int compare_with_files(struct storage *st, bool *counts)
{
    size_t count;
    const struct journal_entry *edits = journal_edits(st->journal, &count);
    bool is_damaged = journal_was_damaged(st->journal);
    bool may_be_foreign = (count > 0 || is_damaged) && lacks_witness(st);
    int skipped = 0;
    if (may_be_foreign) {
        storage_warn(
            st,
            "JetStream found a journal without %s, and replays it where no other server has written since",
            st->opt.witness);
        skipped = storage_skip_foreign(st, edits, count, counts);
    }
    if (skipped == 0 && st->opt.set_aside != NULL && !is_damaged)
        skipped = skip_misfits(st, counts);
    if (skipped != 0)
        return skipped;
    /* Copying the segments would lose their mtime, which these checks need if the start is repeated. */
    return may_be_foreign || st->opt.dry_run ? 0 : journal_secure_edits(st->journal);
}

/* Returns true if an earlier edit of the same group creates the directory that edits[i] removes. The storage
 * has then read the basis before the directory existed. An entry without a path begins a group. */
static bool is_created_in_group(const struct journal_entry *edits, size_t i)
{
    for (size_t k = i; k-- > 0 && edits[k].path.len > 0;) {
        if (edits[k].kind == JOURNAL_MKDIR && slice_eq(edits[k].path, edits[i].path))
            return true;
    }
    return false;
}

/* Returns true if edits[i] would remove a stream or consumer that is provably not the deleted one, such as a
 * copy that an operator has put back. Releases up to 0.5.0 record no basis for the directory. */
static bool removes_other_directory(struct storage *st, const struct journal_entry *edits, size_t i)
{
    char dir[DISK_PATH_MAX], meta[DISK_PATH_MAX];
    struct disk_stat there;
    if (i == 0 || edits[i].kind != JOURNAL_REMOVE || edits[i - 1].kind != JOURNAL_BASIS ||
        !slice_eq(edits[i - 1].path, edits[i].path))
        return false;
    const uint64_t deleted = edits[i - 1].offset;
    return deleted != BASIS_UNKNOWN && storage_full_path(st, edits[i].path, dir) &&
           disk_stat(st->opt.disk, dir, &there) == 0 && there.identity != 0 && there.identity != deleted &&
           files_path(meta, dir, "meta.inf") && disk_stat(st->opt.disk, meta, &there) != -ENOENT &&
           !is_created_in_group(edits, i);
}

/* `held` is the content of the file of held edits, which have already been appended to the journal's
 * edits. */
static int replay(struct storage *st, slice held)
{
    size_t count;
    const struct journal_entry *edits = journal_edits(st->journal, &count);
    struct replay r = {.storage = st};
    bool *counts = malloc((count + 1) * sizeof *counts);
    if (counts != NULL)
        choose_edits_to_repeat(&r, edits, count, counts);
    const int skipped = counts != NULL ? compare_with_files(st, counts) : -ENOMEM;
    int rc = skipped < 0 ? skipped : 0;
    for (size_t i = 0; rc == 0 && st->opt.keep_directory != NULL && i < count; i++) {
        if (counts[i] && removes_other_directory(st, edits, i))
            rc = storage_hold(st, counts, edits[i].path,
                              st->opt.keep_directory(st->opt.set_aside_ctx, edits[i].path));
    }
    for (size_t i = 0; rc == 0 && i < count; i++) {
        if (counts[i] && storage_find_hold(st, edits[i].path) == NULL)
            rc = storage_hold(st, counts, edits[i].path, repeat_edit(&r, &edits[i]));
    }
    if (rc == 0)
        rc = sync_all_changed(&r, counts);
    /* After a kill, the edits that follow the journal's damage are only in the page cache, and their segment
     * is about to be removed. */
    if (rc == 0 && journal_was_damaged(st->journal) && !st->opt.dry_run)
        rc = storage_sync_everything(st);
    if (rc == 0)
        rc = storage_keep_held_edits(st, counts, skipped > 0, held);
    free(counts);
    table_free_items(&r.later);
    table_free_items(&r.changed);
    return rc;
}

int storage_replay_edits(struct storage *st)
{
    SCOPED_BUF held = {0};
    st->origin = st->opt.origin;
    int rc = storage_read_held_edits(st, &held);
    if (rc == 0 && (journal_follows_crash(st->journal) || held.len > 0))
        rc = replay(st, buf_view(&held));
    return rc;
}

size_t storage_count_new_stores(struct disk *d, const char *dir)
{
    struct journal *j;
    struct replay r = {0};
    size_t count, stores = 0;
    if (journal_open(d, dir, 0, &j) != 0)
        return 0;
    const struct journal_entry *edits = journal_edits(j, &count);
    bool *counts = malloc((count + 1) * sizeof *counts);
    bool chosen = counts != NULL;
    if (chosen)
        choose_edits_to_repeat(&r, edits, count, counts);
    for (size_t i = 0; chosen && i < count; i++)
        stores += counts[i] && edits[i].kind == JOURNAL_MKDIR && edits[i].offset == STORAGE_PARENTS_MAX;
    free(counts);
    table_free_items(&r.later);
    journal_close(j, false);
    return stores;
}
