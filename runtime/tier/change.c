/* The tier as a store: writes go to the local store, and removals to both it and the manifest. */
#include "store/repair.h"
#include "tier/tier_private.h"

#include "base/turn_work.h"

#define BEFORE_ALL_MESSAGES 0 /* The time to pass to an update that must not expire any message. */

static struct store *local_of(struct store *s)
{
    return tier_of(s)->local;
}

/* ---- limits ---- */

static struct store_limits local_limits(const struct store_limits *all, bool are_local)
{
    return are_local ? *all : (struct store_limits){.discard = all->discard};
}

enum store_rc tier_update_local_limits(struct tier *t)
{
    bool are_local = t->manifest.count == 0;
    if (are_local == t->limits_are_local)
        return STORE_OK;
    const struct store_limits limits = local_limits(&t->limits, are_local);
    t->limits_are_local = are_local;
    return store_update(t->local, &limits, SLICE_EMPTY, BEFORE_ALL_MESSAGES);
}

static bool has_unsaved_manifest_changes(const struct tier *t)
{
    return t->saving.saved.all != t->saving.made.all;
}

static bool is_limit_lowered(int64_t limit, int64_t before)
{
    return limit > 0 && (before <= 0 || limit < before);
}

static enum store_rc op_update(struct store *s, const struct store_limits *all, slice meta, int64_t now,
                               size_t budget, struct store_cursor *c)
{
    BLOCKING_EXEMPT(SYNC_FOR_REQUEST);
    struct tier *t = tier_of(s);
    const struct store_limits limits = local_limits(all, t->limits_are_local);
    /* Unsaved removals by the old limits are saved first, because after a crash the new limits would not
     * repeat them. */
    enum store_rc rc = meta.len > 0 && has_unsaved_manifest_changes(t) ? tier_save_now(t) : STORE_OK;
    if (rc == STORE_OK)
        rc = store_update_piece(t->local, &limits, meta, now, budget, c);
    if (rc == STORE_OK || rc == STORE_MORE) {
        t->leading.has_lower_limit |= is_limit_lowered(all->max_bytes, t->limits.max_bytes) ||
                                      is_limit_lowered(all->max_msgs, t->limits.max_msgs) ||
                                      is_limit_lowered(all->max_age_ns, t->limits.max_age_ns);
        t->limits = *all;
        t->limits.restored = false;
    }
    return rc;
}

static enum store_rc op_append(struct store *s, const struct store_append *a, int64_t now, uint64_t *seq)
{
    struct tier *t = tier_of(s);
    const struct store_limits *l = &t->limits;
    if (l->discard == STORE_DISCARD_NEW && a->refuse_over_limit && !t->limits_are_local) {
        uint64_t size = tier_message_size(a->subject.len, a->hdr.len, a->data.len);
        uint64_t lacking_bytes, lacking = tier_count_missing_locally(t, &lacking_bytes);
        if (l->max_msgs > 0 && t->reported_msgs + lacking >= (uint64_t)l->max_msgs)
            return STORE_MAX_MSGS;
        if (l->max_bytes > 0 && t->reported_bytes + lacking_bytes + size > (uint64_t)l->max_bytes)
            return STORE_MAX_BYTES;
    }
    return store_append(t->local, a, now, seq);
}

/* ---- removals ---- */

static void save_removal(struct tier *t, struct byte_buf *record)
{
    tier_save_record(t, record->failed ? SLICE_EMPTY : buf_view(record), SAVE_REMOVAL);
    buf_free(record);
    t->changes++;
    t->requests++;
    if (t->manifest.folding.segments > 0)
        tier_drop_merged(t);
    tier_report(t);
    /* A reader may be waiting for a message that has just been removed. */
    t->options.hooks.ready(t->options.hooks.ctx);
}

/* Builds a TIER_CUT record, which removes the messages below the sequence `below` that match the filter. The
 * caller frees it. */
static struct byte_buf cut_record(struct tier *t, slice filter, uint64_t below)
{
    struct byte_buf record = tier_record_begin(&t->manifest, TIER_CUT);
    buf_counted(&record, filter);
    buf_uv(&record, below);
    return record;
}

/* Makes the reply to a local removal wait until tier.db has the earlier evictions by max_msgs and max_bytes.
 * Those are saved lazily. After a crash the limits would not repeat them, because the removal has made room;
 * only a Raft log would. The record is a cut that removes nothing and holds the durable watermark back. */
static void save_earlier_cuts(struct tier *t)
{
    if (t->view.replicated || !has_unsaved_manifest_changes(t) || t->manifest.count == 0 ||
        (t->limits.max_msgs <= 0 && t->limits.max_bytes <= 0))
        return;
    SCOPED_BUF record = cut_record(t, SLICE_EMPTY, 1);
    tier_save_record(t, record.failed ? SLICE_EMPTY : buf_view(&record), SAVE_REMOVAL);
}

/* Returns false if the message is known to be removed. The result is exact after tier_prepare_remove. */
static bool may_be_live(const struct tier_segment *s, uint64_t seq)
{
    size_t i = 0;
    if (s->index != NULL)
        return segment_entry(s, seq) != NULL;
    if (s->folded)
        return segment_may_have(s, seq);
    while (i < s->row_count && !segment_is_live(s, &s->rows[i], seq))
        i++;
    return i < s->row_count;
}

/* Returns true if the local store no longer has the message. A local removal can fail after the message has
 * gone, as when its bytes cannot be overwritten. */
static bool is_gone_from_local_store(struct tier *t, uint64_t seq)
{
    return !t->saving.rolled_back && seq > t->manifest.split &&
           tier_local_gaps(t, (struct store_range){seq, seq}, NULL, NULL) == 0;
}

/* Saves the manifest at once, for a delete that has found its message only there. A crash can keep a delete
 * in the local store and lose it in the manifest. The repeated delete gets the reply "not found", which waits
 * for no watermark. */
static enum store_rc complete_removal(struct tier *t)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    return tier_save_now(t);
}

static enum store_rc op_remove(struct store *store, uint64_t seq, enum store_remove_how how, bool *removed)
{
    struct tier *t = tier_of(store);
    struct tier_segment *s = manifest_find(&t->manifest, seq);
    bool erase = how == STORE_REMOVE_ERASE;
    if (s != NULL && !segment_reserve_dead(s))
        return STORE_NO_MEMORY;
    enum store_rc rc = store_remove(t->local, seq, how, removed);
    t->leading.no_erase &= !erase;
    bool is_gone = rc == STORE_OK || is_gone_from_local_store(t, seq);
    if (erase && is_gone && manifest_mark_erased_objects(&t->manifest, seq))
        save_removal(t, &(struct byte_buf){0});
    /* An erase also takes an already removed message out of its object. Without the segment's index, a
     * replica cannot tell whether the object has the message. */
    bool is_live = s != NULL && may_be_live(s, seq);
    if (!is_live && rc == STORE_OK && *removed)
        save_earlier_cuts(t);
    if (s == NULL || !is_gone || (!is_live && !erase))
        return rc;
    if (!manifest_remove(&t->manifest, s, seq))
        return STORE_NO_MEMORY;
    if (erase)
        segment_note_erase(s, seq);
    if (!is_live)
        manifest_recount(&t->manifest, s);
    *removed |= is_live && seq <= t->manifest.split;
    struct byte_buf record = tier_record_begin(&t->manifest, TIER_DELETE);
    buf_uv(&record, seq);
    buf_u8(&record, erase);
    save_removal(t, &record);
    return rc == STORE_OK && is_live && !*removed && !t->view.replicated ? complete_removal(t) : rc;
}

static enum store_rc op_purge(struct store *s, slice filter, uint64_t below, uint64_t keep, size_t budget,
                              struct store_cursor *c)
{
    struct tier *t = tier_of(s);
    struct manifest *m = &t->manifest;
    bool begins = c->work == NULL;
    if (begins && m->count > 0 && !fold_reserve_cut(m, filter))
        return STORE_NO_MEMORY;
    enum store_rc rc = store_purge_piece(t->local, filter, below, keep, budget, c);
    if (!begins || keep > 0 || (rc != STORE_OK && rc != STORE_MORE && rc != STORE_AGAIN))
        return rc;
    uint64_t before = m->remote_msgs;
    filter = slice_eq_str(filter, ">") ? SLICE_EMPTY : filter;
    below = below == 0 ? m->uploaded + 1 : min_u64(below, m->uploaded + 1);
    tier_before_purge(t);
    bool changes = manifest_cut(m, filter, below);
    /* Even without a change of the manifest, this purge may remove the messages that replace those of an
     * earlier purge. */
    if (changes || tier_may_be_torn(t)) {
        t->purged_after = local_state(t).last;
        if (filter.len > 0 || !t->leading.expects_purge)
            t->leading.replaced_after = t->purged_after;
    }
    t->leading.expects_purge &= filter.len > 0;
    if (changes) {
        struct byte_buf record = cut_record(t, filter, below);
        c->count += before - m->remote_msgs;
        save_removal(t, &record);
    } else {
        save_earlier_cuts(t);
    }
    return rc;
}

static enum store_rc op_compact(struct store *s, uint64_t first, uint64_t *purged)
{
    return store_purge(s, SLICE_EMPTY, first, 0, purged);
}

/* Only committed messages are uploaded, so no rollback reaches them. It can reach messages that were gathered
 * for an upload, so that upload is abandoned. */
static enum store_rc op_truncate(struct store *s, uint64_t last, int64_t now, size_t budget,
                                 struct store_cursor *c)
{
    upload_abandon(tier_of(s));
    return last < tier_of(s)->manifest.evicted ? STORE_INVALID
                                               : store_truncate_piece(local_of(s), last, now, budget, c);
}

/* ---- preparing requests ---- */

enum store_rc tier_prepare_remove(struct tier *t, uint64_t seq)
{
    slice subject;
    bool may_be_remote = seq <= max_u64(t->manifest.evicted, t->incomplete) || tier_is_recovering(t);
    enum store_rc rc = may_be_remote ? tier_subject_at(&t->wrapper.store, seq, &subject) : STORE_OK;
    return rc == STORE_NOT_FOUND || rc == STORE_EOF ? STORE_OK : rc;
}

/* Finds the highest sequence in the range from which `keep` matches are left, by bisection. */
static enum store_rc bisect(struct tier *t, struct tier_segment *s, struct store_filter f,
                            struct store_range range, uint64_t keep, uint64_t *below)
{
    while (range.first < range.last) {
        uint64_t middle = range.last - (range.last - range.first) / 2;
        struct store_subject_state left = {0};
        enum store_rc rc = s != NULL ? tier_tally(t, s, f, middle, &left)
                                     : store_pending(t->local, f, middle, false, &left.msgs);
        if (rc != STORE_OK)
            return rc;
        if (left.msgs >= keep)
            range.first = middle;
        else
            range.last = middle - 1;
    }
    *below = range.first;
    return STORE_OK;
}

static enum store_rc find_first_kept(struct tier *t, struct store_filter f, uint64_t keep, uint64_t *below)
{
    TURN_EXEMPT(); /* The manifest and the local store must be read at the same instant. */
    const struct store_state st = local_state(t);
    struct store_subject_state part = {0};
    enum store_rc rc = store_pending(t->local, f, st.first, false, &part.msgs);
    if (rc == STORE_OK && part.msgs >= keep)
        return bisect(t, NULL, f, (struct store_range){st.first, st.last}, keep, below);
    for (size_t i = manifest_position(&t->manifest, t->manifest.split + 1); rc == STORE_OK && i-- > 0;) {
        struct tier_segment *s = t->manifest.segments[i];
        keep -= part.msgs;
        part.msgs = 0;
        rc = s->stale ? tier_want_index(t, s) : tier_tally(t, s, f, 0, &part);
        if (rc == STORE_AGAIN)
            probe_ahead(t, i, false, f, (struct store_range){1, s->last});
        if (rc == STORE_OK && part.msgs >= keep)
            return bisect(t, s, f, (struct store_range){part.first, part.last}, keep, below);
    }
    *below = 1;
    return rc;
}

/* Returns true if the segment's index is needed to count the matches below the sequence `below`, because a
 * subject has messages on both sides of it. */
static bool needs_index(const struct tier_segment *s, struct store_filter f, uint64_t below)
{
    for (const struct tier_row *row = NULL; (row = segment_next_match(s, f, row)) != NULL;) {
        if (row->first < below && row->last >= below)
            return true;
    }
    return false;
}

/* Before a purge of the matches below `below`, loads the data of the folded segments (those without
 * per-subject counts in memory) that gives the exact number of purged messages and the stream's new first
 * sequence. */
static enum store_rc prepare_folded(struct tier *t, struct store_filter f, uint64_t below)
{
    struct tier_segment *s;
    bool is_front = true, all = fold_all_match(&t->manifest, f);
    for (size_t i = 0; (s = remote_at(t, i)) != NULL && s->first < below; i++) {
        struct tier_tally x = {s->msgs, s->bytes, s->oldest, s->last};
        if (!s->folded || s->msgs == 0)
            continue;
        enum store_rc rc = all ? STORE_OK : probe_tally(t, s, f, &x);
        if (rc == STORE_OK && x.msgs > 0 && x.first < below &&
            (x.last >= below || (is_front && x.first == s->oldest && x.msgs < s->msgs)))
            rc = tier_want_index(t, s);
        if (rc != STORE_OK) {
            probe_ahead(t, i, true, f, (struct store_range){1, below - 1});
            return rc;
        }
        is_front &= x.msgs == s->msgs;
    }
    return STORE_OK;
}

enum store_rc tier_prepare_purge(struct tier *t, slice filter, uint64_t *below, uint64_t *keep)
{
    const struct store_filter f = tier_plain_filter((struct store_filter){.subjects = &filter, .count = 1});
    uint64_t bound = *below;
    /* If the eviction keeps failing, the purge does not wait for it. Only the reported count is then too
     * low. */
    uint64_t from = *keep == 0 && tier_eviction_fails(t) ? UINT64_MAX : 0;
    enum store_rc rc = !tier_may_read(t, from) ? STORE_AGAIN
                       : *keep > 0             ? find_first_kept(t, f, *keep, &bound)
                                               : STORE_OK;
    if (rc == STORE_OK && t->manifest.folding.segments > 0)
        rc = prepare_folded(t, f, bound == 0 ? UINT64_MAX : bound);
    if (rc != STORE_OK)
        return rc;
    *below = bound;
    *keep = 0;
    t->leading.expects_purge |= f.count == 0;
    struct tier_segment *s = bound <= t->manifest.evicted ? manifest_find(&t->manifest, bound) : NULL;
    return s != NULL && needs_index(s, f, bound) ? tier_want_index(t, s) : STORE_OK;
}

/* ---- durability and lifecycle ---- */

static enum store_rc op_sync(struct store *s)
{
    return has_unsaved_manifest_changes(tier_of(s)) ? tier_save_now(tier_of(s)) : store_sync_now(local_of(s));
}

/* Replaying a record can make a segment stale, so tier.db is left with exact counts and without records. */
static enum store_rc op_close(struct store *s, int64_t now)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    struct tier *t = tier_of(s);
    enum store_rc saved = t->saving.made.all > 0 || t->manifest.count > 0 ? tier_save_now(t) : STORE_OK;
    enum store_rc closed = store_close(t->local, now);
    tier_end(t);
    return saved != STORE_OK ? saved : closed;
}

/* The objects stay in the bucket, because other replicas may need them (tier_service_schedule_deletion). */
static enum store_rc op_destroy(struct store *s, size_t, struct store_cursor *)
{
    struct tier *t = tier_of(s);
    tier_save_cancel(t);
    for (size_t i = 0; i < t->manifest.count; i++)
        disk_cache_forget(t->service, t->manifest.segments[i]->object.nonce);
    t->muted = true;
    enum store_rc rc = store_destroy_later(t->local);
    t->options.hooks.changed(t->options.hooks.ctx, -(int64_t)t->reported_msgs, -(int64_t)t->reported_bytes, 0,
                             SLICE_EMPTY);
    tier_end(t);
    return rc;
}

static uint64_t op_trusted_first(struct store *s)
{
    struct tier *t = tier_of(s);
    struct store_state st;
    tier_state(s, &st);
    if (!tier_may_read(t, 0) || tier_local_read_may_have_gap(t, (struct store_range){1, st.first}))
        return 1;
    return t->manifest.remote_msgs > 0 ? st.first : store_trusted_first(t->local);
}

/* ---- what only concerns the local store ---- */

static enum store_rc op_skip(struct store *s, uint64_t first, uint64_t count, bool came, int64_t now)
{
    return local_of(s)->ops->skip(local_of(s), first, count, came, now);
}

static enum store_rc op_remove_range(struct store *s, uint64_t first, uint64_t last, uint64_t deadline)
{
    return store_remove_range(local_of(s), first, last, deadline);
}

static void op_enforce_limits(struct store *s, slice subject)
{
    store_enforce_limits(local_of(s), subject);
}

static enum store_rc op_expire(struct store *s, int64_t now, struct store_age_range *range, size_t max,
                               int64_t *due)
{
    return store_expire_range(local_of(s), now, range, max, due);
}

static uint64_t op_age_bound(struct store *s, int64_t cutoff)
{
    return store_age_bound(local_of(s), cutoff);
}

static enum store_rc op_repair(struct store *s, const struct store_msg *m)
{
    return store_repair(local_of(s), m);
}

static void op_abandon(struct store *s, struct store_cursor *c)
{
    store_abandon(local_of(s), c);
}

static enum store_rc op_encode_state(struct store *s, uint64_t failed, uint8_t **buf, size_t *len)
{
    return store_encode_state(local_of(s), failed, buf, len);
}

static enum store_rc op_lost(struct store *s, struct store_lost *out, size_t max, size_t *count,
                             uint64_t *bytes)
{
    return store_lost_data(local_of(s), out, max, count, bytes);
}

static enum store_rc op_commit(struct store *s)
{
    return store_commit(local_of(s));
}

/* A removal that cannot be saved holds back the watermark, and with it every later PubAck. */
static void op_status(struct store *s, struct store_status *st)
{
    const struct tier *t = tier_of(s);
    store_status(t->local, st);
    if (st->failure == STORE_OK && t->troubles[TIER_SAVING].backoff.failures > 0 &&
        t->saving.made.removals > t->saving.saved.removals)
        st->failure = STORE_WRITE_FAILED;
}

static enum store_rc op_maintain(struct store *s, int64_t now)
{
    return store_maintain(local_of(s), now);
}

static void op_utilization(struct store *s, uint64_t *total, uint64_t *live)
{
    store_utilization(local_of(s), total, live);
}

const struct store_ops tier_store_ops = {
    .append = op_append,
    .skip = op_skip,
    .remove = op_remove,
    .purge = op_purge,
    .compact = op_compact,
    .truncate = op_truncate,
    .remove_range = op_remove_range,
    .enforce_limits = op_enforce_limits,
    .update = op_update,
    .expire = op_expire,
    .age_bound = op_age_bound,
    .repair = op_repair,
    .load = tier_load_msg,
    .load_last = tier_load_last,
    .next = tier_next,
    .prev = tier_prev,
    .batch = tier_batch,
    .subject_at = tier_subject_at,
    .state = tier_state,
    .deleted = tier_deleted,
    .filtered_state = tier_filtered_state,
    .subject_state = tier_subject_state,
    .subjects = tier_subjects,
    .index = tier_index,
    .learn_ends = tier_learn_ends,
    .last_seqs = tier_last_seqs,
    .last_msgs = tier_last_msgs,
    .seq_from_time = tier_seq_from_time,
    .pending = tier_pending,
    .abandon = op_abandon,
    .encode_state = op_encode_state,
    .lost = op_lost,
    .commit = op_commit,
    .sync = op_sync,
    .progress = tier_progress,
    .status = op_status,
    .maintain = op_maintain,
    .utilization = op_utilization,
    .close = op_close,
    .destroy = op_destroy,
    .local = local_of,
    .trusted_first = op_trusted_first,
};
