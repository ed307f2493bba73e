/* Applies records and snapshots, and keeps the front of the local store in line with the manifest. */
#include "store/files.h"
#include "store/prepend.h"
#include "tier/tier_private.h"

#include "store/tail.h"

/* ---- the local store ---- */

struct gaps {
    struct store_range range;
    store_range_fn fn;
    void *ctx;
    uint64_t missing;
};

static bool note_gap(void *ctx, uint64_t first, uint64_t last)
{
    struct gaps *g = ctx;
    first = max_u64(first, g->range.first);
    last = min_u64(last, g->range.last);
    if (first > last)
        return false;
    g->missing += last - first + 1;
    return g->fn == NULL || g->fn(g->ctx, first, last);
}

uint64_t tier_local_gaps(struct tier *t, struct store_range range, store_range_fn fn, void *ctx)
{
    const struct store_state st = local_state(t);
    struct gaps g = {range, fn, ctx, 0};
    if (st.first > 0)
        note_gap(&g, 0, st.first - 1);
    (void)store_deleted_from(t->local, range.first, note_gap,
                             &g); /* An open file store answers from memory. */
    note_gap(&g, st.last + 1, UINT64_MAX);
    return range.last - range.first + 1 - g.missing;
}

static bool has_local_messages_through(const struct tier *t, uint64_t through)
{
    return through > 0 && local_state(t).first <= through;
}

static enum store_rc drop_local_messages_through(struct tier *t, uint64_t through)
{
    uint64_t dropped;
    if (!has_local_messages_through(t, through))
        return STORE_OK;
    store_reserve_front(t->local);
    return store_compact(t->local, through + 1, &dropped);
}

/* Makes the messages up to `through` remote, and drops them from the local store. If the disk fails, they
 * count twice until tier_drop_evicted succeeds. */
static enum store_rc move_split(struct tier *t, uint64_t through)
{
    assert(through <= t->saving.saved_evicted);
    t->muted = true;
    manifest_raise_split(&t->manifest, through);
    enum store_rc rc = drop_local_messages_through(t, through);
    t->muted = false;
    tier_report(t);
    return rc;
}

/* Completes the evictions that this server has not carried out yet. */
static enum store_rc finish_evictions(struct tier *t)
{
    BLOCKING_EXEMPT(SYNC_FOR_BACKLOG);
    const struct manifest *m = &t->manifest;
    enum store_rc rc = t->saving.saved_evicted < m->evicted ? tier_save_now(t) : STORE_OK;
    return rc == STORE_OK ? move_split(t, m->evicted) : rc;
}

void tier_drop_evicted(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    uint64_t goal = min_u64(m->evicted, t->saving.saved_evicted);
    if ((m->split >= goal && !has_local_messages_through(t, m->split)) ||
        !tier_is_time(t, t->troubles[TIER_SAVING].backoff.retry_at))
        return;
    size_t next = manifest_position(m, m->split + 1);
    enum store_rc rc = move_split(t, next < m->count ? min_u64(m->segments[next]->last, goal) : goal);
    tier_record_outcome(t, TIER_SAVING, rc == STORE_OK ? NULL : store_rc_text(rc));
    tier_turn_in(t, TIER_MS);
}

enum store_rc tier_align_local_store(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    enum store_rc rc = tier_compare_disk(t);
    if (rc == STORE_OK && t->saving.saved_evicted < m->evicted)
        rc = tier_save_now(t);
    if (rc == STORE_OK && tier_is_recovering(t) && local_state(t).msgs == 0)
        rc = drop_local_messages_through(t, t->settings.origin.last);
    if (rc != STORE_OK)
        return rc;
    rc = move_split(t, m->evicted);
    uint64_t last = local_state(t).last;
    /* A failure is fatal only if the local store ends before the evicted sequence. Otherwise the stream can
     * run, and tier_drop_evicted tries again. */
    if (last < m->evicted)
        return rc;
    rc = t->view.replicated || last >= m->uploaded
             ? STORE_OK
             : store_skip(t->local, 0, m->uploaded - last, m->uploaded_ts);
    return rc == STORE_OK ? tier_update_local_limits(t) : rc;
}

/* ---- whole manifests ---- */

static void replace_manifest(struct tier *t, const struct manifest *next)
{
    tier_step_down(t);
    tier_unload_all(t);
    manifest_free(&t->manifest);
    t->manifest = *next;
    tier_observe(t);
    t->options.hooks.ready(t->options.hooks.ctx);
}

/* A process that was killed may have written the file without fsyncing it. */
static enum store_rc sync_file(struct disk *disk, const char *dir)
{
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    int rc = files_path(path, dir, TIER_FILE) ? disk_open(disk, path, DISK_WRITE, &f) : -ENAMETOOLONG;
    if (rc < 0)
        return files_rc(rc);
    rc = disk_sync(f);
    disk_close(f);
    return files_rc(rc < 0 ? rc : disk_sync_dir(disk, dir));
}

enum store_rc tier_load(struct tier *t)
{
    struct disk *disk = t->service->env->disk;
    struct manifest stored = {.subjects.seed = t->manifest.subjects.seed};
    bool outdated = false;
    tier_save_cancel(t);
    enum store_rc rc = tier_file_read(disk, &t->service->keys, t->options.host.dir, &stored, &outdated);
    if (rc == STORE_OK)
        rc = sync_file(disk, t->options.host.dir);
    if (rc != STORE_OK && rc != STORE_NOT_FOUND) {
        manifest_free(&stored);
        return rc;
    }
    replace_manifest(t, &stored);
    tier_mark_all_saved(t);
    if (outdated)
        tier_save_record(t, SLICE_EMPTY, SAVE_SOON);
    return STORE_OK;
}

enum store_rc tier_roll_back(struct tier *t)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    if (!t->saving.rolled_back)
        return STORE_OK;
    t->saving.rolled_back = false;
    enum store_rc rc = tier_load(t);
    if (rc == STORE_OK)
        rc = tier_align_local_store(t);
    /* An eviction that has failed meanwhile leaves the manifest as loaded, and tier_drop_evicted repeats it.
     */
    t->saving.rolled_back = rc != STORE_OK || (t->saving.rolled_back && !store_is_loaded(t->local));
    return rc == STORE_OK && t->saving.rolled_back ? STORE_WRITE_FAILED : rc;
}

void tier_encode(struct tier *t, struct byte_buf *out)
{
    if (t->manifest.version > 0)
        manifest_encode(&t->manifest, out);
}

static bool equals_own_manifest(struct tier *t, slice bytes)
{
    SCOPED_BUF own = {0};
    tier_encode(t, &own);
    return !own.failed && slice_eq(buf_view(&own), bytes);
}

enum store_rc tier_install(struct tier *t, slice bytes, uint64_t first)
{
    BLOCKING_EXEMPT(SYNC_FOR_SNAPSHOT);
    const struct manifest *m = &t->manifest;
    struct manifest next = {.subjects.seed = m->subjects.seed};
    if (equals_own_manifest(t, bytes))
        return finish_evictions(t);
    enum store_rc rc = manifest_decode(&next, bytes);
    if (rc == STORE_OK && next.version < m->version && strcmp(next.prefix, m->prefix) == 0)
        rc = STORE_OLD_UPDATE;
    /* This replica has missed a recall, which moved messages from the bucket back to the local store. A
     * catch-up only appends, so the local store is emptied and everything is fetched again. */
    if (rc == STORE_OK && next.evicted < m->split && first <= m->split)
        rc = store_truncate(t->local, 0, t->view.wall);
    if (rc != STORE_OK) {
        manifest_free(&next);
        return rc;
    }
    replace_manifest(t, &next);
    t->view.replicated = true;
    rc = tier_save_now(t);
    return rc == STORE_OK ? tier_align_local_store(t) : rc;
}

/* ---- records ---- */

static enum store_rc apply_to_manifest(struct tier *t, struct tier_record record, slice bytes,
                                       enum save_urgency urgency)
{
    enum store_rc rc = tier_record_apply(&t->manifest, record);
    if (rc == STORE_OK)
        tier_save_record(t, bytes, urgency);
    return rc;
}

/* Saves the removal of the remote messages below `below` before the local store is cut. Without a Raft log, a
 * crash could otherwise keep the local cut and bring older remote messages back. That holds for all uploaded
 * messages once the local store enforces the limits on the later ones. */
static void cut_remote_durably(struct tier *t, uint64_t below)
{
    BLOCKING_EXEMPT(SYNC_FOR_BACKLOG);
    if (t->view.replicated || !manifest_cut(&t->manifest, SLICE_EMPTY, below))
        return;
    tier_save_record(t, SLICE_EMPTY, SAVE_SOON);
    /* A failure must not stop the cut, which a full disk needs most. The save is repeated. */
    (void)tier_save_now(t);
}

/* Applies a TIER_CUT record, by which the leader enforces the limits, to the manifest and to the local
 * store. */
static enum store_rc apply_trim(struct tier *t, struct tier_record record, slice bytes)
{
    struct byte_reader r = record.fields;
    slice filter = take_counted(&r);
    uint64_t below = take_uv(&r), dropped;
    if (r.bad || filter.len > 0 || below == 0 || below > local_state(t).last + 1)
        return STORE_BAD_STATE;
    if (below > t->manifest.split)
        cut_remote_durably(t, below > t->manifest.uploaded ? below : t->manifest.split + 1);
    enum store_rc rc =
        has_local_messages_through(t, below - 1) ? store_compact(t->local, below, &dropped) : STORE_OK;
    return rc == STORE_OK ? apply_to_manifest(t, record, bytes, SAVE_LAZILY) : rc;
}

/* Applies a recall, which moves messages from the bucket back to the local store. The manifest is saved at
 * once, because a start drops the local messages that tier.db calls evicted. Until that succeeds no later
 * change is durable, because it may remove one of the recalled messages. */
static enum store_rc apply_recall(struct tier *t, struct tier_record record)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    t->muted = true;
    enum store_rc rc = tier_recall_store(t, record.fields);
    if (rc == STORE_OK)
        rc = apply_to_manifest(t, record, SLICE_EMPTY, SAVE_REMOVAL);
    t->muted = false;
    return rc == STORE_OK ? tier_save_now(t) : rc;
}

/* A checkpoint that was announced after this start comes from a leader that may write. So a member whose
 * files were moved by copying belongs to the original group. */
static void update_ownership(struct tier *t, enum tier_record_kind kind)
{
    if (t->place == PLACE_FOREIGN &&
        (kind == TIER_BRANCH ||
         (kind == TIER_CHECKPOINT && t->manifest.checkpoint.version > t->loaded_version)))
        t->place = PLACE_OWN;
    t->is_vetted |= kind == TIER_BRANCH && t->view.leads;
    if (kind == TIER_BRANCH)
        tier_step_down(t);
    if (kind == TIER_CHECKPOINT || kind == TIER_CLOSE)
        t->leading.parent = (struct tier_object){0};
}

/* Returns true if the garbage from position `from` on has a segment that must go urgently, because a message
 * in it was erased. */
static bool has_discarded_erased(const struct manifest *m, size_t from)
{
    while (from < m->garbage_count && (!m->garbage[from].urgent || m->garbage[from].object.is_checkpoint))
        from++;
    return from < m->garbage_count;
}

static enum store_rc apply_versioned_record(struct tier *t, struct tier_record record, slice bytes)
{
    enum tier_record_kind kind = record.kind;
    uint64_t before = t->manifest.version;
    size_t garbage = t->manifest.garbage_count;
    enum store_rc rc = kind == TIER_REPLACE || kind == TIER_RECALL ? finish_evictions(t) : STORE_OK;
    struct byte_reader fields = record.fields;
    if (kind == TIER_ADOPT && !t->options.take_facts(t->options.hooks.ctx, tier_record_facts(&fields)))
        rc = STORE_NO_MEMORY;
    /* Without a Raft log, a retirement is saved as urgently as a removal. Later removals do not update
     * retired segments, so a start that still listed those segments would bring the removed messages back. */
    enum save_urgency urgency = kind == TIER_RETIRE && !t->view.replicated ? SAVE_REMOVAL : SAVE_SOON;
    if (rc == STORE_OK)
        rc = kind == TIER_RECALL ? apply_recall(t, record) : apply_to_manifest(t, record, bytes, urgency);
    if (rc == STORE_OK && (kind == TIER_ADOPT || (kind == TIER_EVICT && t->incomplete > 0)))
        rc = finish_evictions(t);
    /* An unchanged version means that the record was not applied. With a changed version it counts as
     * applied, even if it could not be saved yet. */
    if (t->manifest.version == before)
        return rc;
    t->changes += kind != TIER_BEGIN && kind != TIER_CHECKPOINT && kind != TIER_FORGET;
    /* Older frames of tier.db still have the erased message's subject. */
    if (has_discarded_erased(&t->manifest, garbage))
        tier_save_record(t, SLICE_EMPTY, SAVE_SOON);
    update_ownership(t, kind);
    if (kind == TIER_CHECKPOINT && t->leading.upload == NULL) /* Another leader wrote the checkpoint. */
        tier_resume_grace_period_clock(t);
    upload_check_recorded(t);
    tier_fold(t);
    /* A reader may wait for an object that has been replaced. */
    t->options.hooks.ready(t->options.hooks.ctx);
    enum store_rc placed = tier_update_local_limits(t);
    return rc != STORE_OK ? rc : placed;
}

enum store_rc tier_apply(struct tier *t, slice bytes)
{
    struct tier_record record;
    enum store_rc rc = tier_record_open(&t->manifest, bytes, &record);
    if (rc != STORE_OK)
        return rc == STORE_OLD_UPDATE ? STORE_OK : rc;
    rc = record.kind == TIER_CUT      ? apply_trim(t, record, bytes)
         : record.kind == TIER_DELETE ? STORE_BAD_STATE
                                      : apply_versioned_record(t, record, bytes);
    tier_report(t);
    return rc;
}
