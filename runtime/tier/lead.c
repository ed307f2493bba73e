/* The leader's decisions. Each turn compares the manifest with the stream and takes the next step, so a new
 * leader needs nothing from the old one, and a lost proposal is simply made again. */
#include "tier/tier_private.h"

#define CHECKPOINT_PAUSE_MAX (10 * NS_PER_SECOND)
#define INSPECTION_VALID     (10 * NS_PER_SECOND)
#define CLOCK_TOLERANCE      (60 * NS_PER_SECOND)
#define AGE_MAX              (INT64_MAX / 4)

enum {
    SEGMENT_SMALLEST = 4 << 10,
    SMALL_UPLOAD = 1 << 20, /* A backlog below this size starts at most one upload a second. */
    /* Checkpoints are spaced so that they upload at most so many bytes a second. */
    CHECKPOINT_RATE = 512 << 10,
    PROPOSAL_MAX = 23 << 20, /* The largest record. In base64 it still fits a Raft entry. */
    MERGE_COUNT = 8,
    MERGE_COUNT_MAX = 64,
    DOUBLE_BYTES = 2 * SEGMENT_BYTES + (4 << 20), /* two full segments */
};

/* ---- proposals ---- */

bool tier_may_propose(struct tier *t)
{
    return t->leading.proposed_on != t->manifest.version || tier_is_time(t, t->leading.proposed_until);
}

void tier_propose(struct tier *t, struct byte_buf *record)
{
    enum store_rc rc = record->failed ? STORE_NO_MEMORY : STORE_OK;
    if (record->failed || record->ptr[0] != TIER_CUT) {
        t->leading.proposed_on = t->manifest.version;
        t->leading.proposed_until = t->view.now + TIER_PROPOSAL_NS;
    }
    tier_turn_in(t, TIER_PROPOSAL_NS);
    if (rc == STORE_OK && t->view.replicated && record->len > PROPOSAL_MAX)
        tier_record_outcome(
            t, TIER_SAVING,
            "a message or the manifest is too large to replicate; scale the stream to one replica");
    else if (rc == STORE_OK && t->view.replicated)
        /* A refused proposal is treated as a lost one, and is repeated. */
        (void)t->options.propose(t->options.hooks.ctx, buf_view(record));
    else if (rc == STORE_OK)
        rc = tier_apply(t, buf_view(record));
    if (rc != STORE_OK)
        tier_record_outcome(t, TIER_SAVING, store_rc_text(rc));
    buf_free(record);
}

/* ---- confirming, dropping and evicting segments ---- */

static bool put_range(void *record, uint64_t first, uint64_t last)
{
    buf_uv(record, first);
    buf_uv(record, last);
    return true;
}

/* Proposes TIER_CONFIRM for the newest segment. Since TIER_ADD, every removal has reached the segment too.
 * The gaps of the local store show the removals that came before. */
static void confirm_newest_segment(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    if (m->confirmed == m->uploaded || !tier_may_propose(t))
        return;
    const struct tier_segment *s = manifest_find(m, m->uploaded);
    struct byte_buf record = tier_record_begin(m, TIER_CONFIRM);
    buf_u8(&record, !t->leading.no_erase);
    size_t without_ranges = record.len;
    if (s != NULL &&
        tier_local_gaps(t, (struct store_range){s->first, s->last}, put_range, &record) == s->msgs)
        record.len = without_ranges;
    tier_propose(t, &record);
}

/* Returns true if the segment has no message left. A segment whose object is lost cannot be recounted, so it
 * also counts as empty once the local store lacks its messages and the stream no longer awaits them. */
static bool is_segment_empty(struct tier *t, const struct tier_segment *s)
{
    return s->msgs == 0 || (s->lost && s->first > t->manifest.evicted &&
                            !tier_must_wait_for_lost_object(t, s) && !tier_can_repair(t, s));
}

/* Drops the empty segments from a position on. */
static void drop_empty_segments(struct tier *t, size_t from)
{
    const struct manifest *m = &t->manifest;
    size_t to = from;
    while (to < m->count && is_segment_empty(t, m->segments[to]))
        to++;
    if (to == from || !tier_may_propose(t))
        return;
    struct byte_buf record = tier_record_begin(m, TIER_DROP);
    buf_uv(&record, from);
    buf_uv(&record, to - from);
    tier_propose(t, &record);
}

static int64_t age_of(const struct tier *t, int64_t ts)
{
    return ts >= t->view.wall ? 0 : (int64_t)min_u64((uint64_t)wrap_sub(t->view.wall, ts), AGE_MAX);
}

/* Returns whether the stream has to free its disk early. The local limits of a server's streams may add up to
 * more than max_file_store. A stream without a local limit keeps all messages on its disk, and never
 * yields. */
static bool must_free_disk(const struct tier *t)
{
    int64_t limit = atomic_load(t->service->disk_limit);
    return (t->settings.local_bytes >= 0 || t->settings.local_age > 0 || t->recall_waits) && limit > 0 &&
           atomic_load(t->service->disk_used) - tier_service_cached(t->service) > limit - limit / 10;
}

void tier_wake_if_disk_full(struct tier *t)
{
    if (t != NULL && t->view.leads && must_free_disk(t) && local_state(t).bytes > 0)
        t->options.wake(t->options.hooks.ctx);
}

/* A future timestamp means that the clock was set back. The segment's age is unknown, so it counts as old. */
static bool is_older_than_local_retention(struct tier *t, const struct tier_segment *s)
{
    return wrap_sub(s->newest_ts, t->view.wall) > CLOCK_TOLERANCE ||
           tier_is_time(t, t->view.now + t->settings.local_age - age_of(t, s->newest_ts));
}

/* Returns the position after the last segment that should leave the disks. A stale one whose index cannot be
 * read counts too, so that it is inspected. */
static size_t end_of_segments_to_evict(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    const struct tier_settings *c = &t->settings;
    uint64_t bytes = local_state(t).bytes;
    size_t first = manifest_position(m, m->split + 1), i = first;
    for (; i < m->count && m->segments[i]->last <= m->confirmed; i++) {
        const struct tier_segment *s = m->segments[i];
        bool goes = s->last <= m->evicted || (c->local_bytes >= 0 && bytes > (uint64_t)c->local_bytes) ||
                    (c->local_age > 0 && is_older_than_local_retention(t, s)) ||
                    (i == first && must_free_disk(t));
        if (!goes && !(s->stale && t->troubles[TIER_READING].backoff.failures > 0))
            break;
        bytes -= min_u64(bytes, s->bytes);
    }
    return i;
}

/* Evicts the segments before a position, as far as their objects exist. */
static void evict(struct tier *t, size_t end)
{
    const struct manifest *m = &t->manifest;
    size_t i = manifest_position(m, m->evicted + 1);
    end = tier_inspect(t, i, (size_t)max_u64(i, end), t->view.now - INSPECTION_VALID);
    uint64_t through = 0;
    for (; i < end; i++) {
        const struct tier_segment *s = m->segments[i];
        if (s->lost && s->first <= t->incomplete && is_segment_empty(t, s)) {
            drop_empty_segments(t, i);
            return;
        }
        if (s->lost) /* Keep the segment, because its lost object may be restored. */
            tier_turn_in(t, INSPECTION_VALID);
        if ((s->stale && s->first > t->incomplete) || s->lost)
            break;
        through = s->last;
    }
    if (through <= m->evicted || !tier_may_propose(t))
        return;
    struct byte_buf record = tier_record_begin(m, TIER_EVICT);
    buf_uv(&record, through);
    tier_propose(t, &record);
}

/* ---- new segments ---- */

uint64_t tier_pending_bytes(const struct tier *t)
{
    uint64_t local = local_state(t).bytes;
    return local - min_u64(local, t->manifest.bytes - t->manifest.remote_bytes);
}

/* Segments leave the disk whole, so they should be a fraction of what stays there. */
static uint64_t segment_size(const struct tier_settings *c)
{
    return c->local_bytes <= 0
               ? SEGMENT_BYTES
               : min_u64(max_u64((uint64_t)c->local_bytes / 4, SEGMENT_SMALLEST), SEGMENT_BYTES);
}

/* Notes the first message that is not uploaded. */
static void find_first_unuploaded(struct tier *t)
{
    struct tier_leading *l = &t->leading;
    struct store_msg m;
    if (l->waiting_seq > t->manifest.uploaded && local_state(t).msgs > 0)
        return;
    l->waiting_seq = 0;
    if (t->view.visible <= t->manifest.uploaded)
        return;
    enum store_rc rc = store_next(t->local, STORE_ALL, t->manifest.uploaded + 1, &m, NULL);
    if (rc != STORE_OK && rc != STORE_EOF && rc != STORE_AGAIN && l->upload == NULL)
        tier_record_outcome(t, TIER_UPLOADING, store_rc_text(rc));
    if (rc != STORE_OK || m.seq > t->view.visible)
        return;
    l->waiting_seq = m.seq;
    l->waiting_since = t->view.now - age_of(t, m.ts);
}

/* Returns true if the newest messages were removed before their upload, and no checkpoint has been requested
 * yet to record the stream's last sequence. */
bool tier_has_unnoted_last(const struct tier *t)
{
    return t->settings.on && t->view.visible > max_u64(t->manifest.uploaded, t->leading.noted_last) &&
           tier_pending_bytes(t) == 0;
}

/* The newest messages may be removed before their upload. A checkpoint then has to record their sequences. */
static void note_last_sequence(struct tier *t)
{
    if (!tier_has_unnoted_last(t))
        return;
    t->leading.noted_last = t->view.visible;
    t->changes++;
}

static bool has_to_flush(const struct tier *t)
{
    return t->flushes && t->leading.waiting_seq != 0 && t->leading.waiting_seq <= t->flush_through;
}

/* Returns how many bytes are worth an early upload. Smaller backlogs add up to 1% of max_file_store at most,
 * and wait, so that a disk which other streams have filled does not cause an upload for each message. */
static uint64_t early_upload_size(const struct tier *t)
{
    return (uint64_t)(atomic_load(t->service->disk_limit) / 100 / atomic_load(&t->service->tiers));
}

static bool is_upload_due(struct tier *t)
{
    const struct tier_settings *c = &t->settings;
    int64_t interval =
        c->local_age > 0 && c->local_age < c->upload_interval ? c->local_age : c->upload_interval;
    uint64_t pending = tier_pending_bytes(t);
    bool is_large = pending >= segment_size(c) ||
                    (t->leading.full_size > 0 && pending >= t->leading.full_size) ||
                    (must_free_disk(t) && pending >= early_upload_size(t));
    if (t->flushes)
        return has_to_flush(t);
    if (t->leading.waiting_seq == 0 || (!is_large && !tier_is_time(t, t->leading.waiting_since + interval)))
        return false;
    return pending >= SMALL_UPLOAD || tier_is_time(t, t->leading.small_upload_at);
}

/* Starts the upload of a wave. Messages that will be evicted at once may go into larger segments. If a purge
 * or rollup has removed values whose successors are not uploaded yet, a recovery could find neither
 * (frozen.h). The wave then allows for twice the pending bytes, so that it reaches the stream's end. */
static void start_upload_wave(struct tier *t)
{
    const struct tier_settings *c = &t->settings;
    uint64_t pending = tier_pending_bytes(t), excess = pending - min_u64(pending, (uint64_t)c->local_bytes);
    if (tier_may_be_torn(t))
        pending = excess = 2 * pending + SMALL_UPLOAD;
    uint64_t size = min_u64(max_u64(excess, segment_size(c)), SEGMENT_BYTES);
    uint64_t likely = t->leading.full_size > 0 ? min_u64(t->leading.full_size, size) : size;
    unsigned wave = t->troubles[TIER_UPLOADING].backoff.failures > 0
                        ? 1
                        : (unsigned)min_u64(max_u64(pending / likely, 1), TIER_WAVE_MAX);
    if (pending < size + segment_size(c))
        t->leading.small_upload_at =
            t->view.now + (int64_t)min_u64(NS_PER_SECOND, (uint64_t)c->upload_interval);
    t->leading.no_erase = true;
    t->leading.rewrote = false;
    upload_start_segment(t, (struct store_range){t->manifest.uploaded + 1, t->view.visible},
                         min_u64(size, max_u64(pending, SEGMENT_SMALLEST)), wave - 1);
}

/* ---- rewriting segments ---- */

/* Returns true if the segment's object should be rewritten. One that has only lost its oldest messages to a
 * limit is left alone, because it will soon be dropped whole. */
static bool needs_rewrite(const struct tier *t, const struct tier_segment *s)
{
    const struct store_limits *l = &t->limits;
    bool expires = s == t->manifest.segments[0] && (l->max_msgs > 0 || l->max_bytes > 0 || l->max_age_ns > 0);
    return s->erased || s->shortened || (s->hides && fold_has_many_cuts(&t->manifest)) ||
           (s->bytes <= s->written_bytes / 2 && !expires) ||
           (t->service->keys.key.len > 0 && (s->layout.flags & SEGMENT_SEALED) == 0);
}

static bool has_many_segments(const struct manifest *m)
{
    return m->segments_size > MANIFEST_SIZE_MAX / 2;
}

/* Returns how many segments from a position on are worth merging, or 0. The result is much larger than any of
 * its parts, so a message is rewritten only a few times. A manifest with very many segments merges pairs,
 * even of full segments. A segment leaves the disk whole, so it spans a small part of local_age. */
static size_t count_mergeable_segments(const struct tier *t, size_t from)
{
    const struct manifest *m = &t->manifest;
    bool remote = m->segments[from]->last <= m->evicted, pairs = has_many_segments(m);
    uint64_t room = !remote ? segment_size(&t->settings) : pairs ? DOUBLE_BYTES : SEGMENT_BYTES;
    int64_t span = remote || t->settings.local_age == 0 ? INT64_MAX : t->settings.local_age / 8;
    uint64_t bytes = 0, msgs = 0, rows_size = 0, largest = 0;
    size_t best = 0;
    for (size_t n = 1; n <= MERGE_COUNT_MAX && from + n <= m->count; n++) {
        const struct tier_segment *s = m->segments[from + n - 1];
        bytes += s->bytes;
        msgs += s->msgs;
        rows_size += s->rows_size;
        largest = max_u64(largest, s->bytes);
        if (bytes > room || msgs > SEGMENT_MSGS_MAX || rows_size > SEGMENT_ROWS_SIZE || s->stale ||
            (s->lost && !remote) || (s->last <= m->evicted) != remote ||
            wrap_sub(s->newest_ts, m->segments[from]->oldest_ts) > span)
            break;
        if (pairs ? n > 1 && 2 * bytes >= 3 * largest : n >= MERGE_COUNT && bytes >= 2 * largest)
            best = n;
    }
    return best;
}

static void start_rewrite(struct tier *t, struct tier_segment *const *segments, size_t count)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        bytes += segments[i]->bytes;
    t->leading.rewrote = true;
    upload_start_segment(t, (struct store_range){segments[0]->first, segments[count - 1]->last}, bytes, 0);
}

/* Looks through all segments for one to drop, rewrite or merge. Merges wait while uploads are due. */
static void review_segments(struct tier *t, bool may_merge)
{
    const struct manifest *m = &t->manifest;
    struct tier_leading *l = &t->leading;
    if (l->reviewed == t->changes || !tier_is_time(t, l->reviewed_at))
        return;
    bool may_rewrite = tier_is_time(t, l->rewrite_at);
    for (size_t n = 0, first = manifest_position(m, l->review_from); n < m->count; n++) {
        size_t i = (first + n) % m->count;
        const struct tier_segment *s = m->segments[i];
        if (is_segment_empty(t, s)) {
            drop_empty_segments(t, i);
            return;
        }
        size_t count = !may_rewrite            ? 0
                       : tier_can_repair(t, s) ? 1
                       : s->stale              ? 0
                       : needs_rewrite(t, s)   ? 1
                       : may_merge             ? count_mergeable_segments(t, i)
                                               : 0;
        if (count > 0) {
            start_rewrite(t, &m->segments[i], count);
            return;
        }
    }
    l->reviewed = may_rewrite && may_merge ? t->changes : l->reviewed;
    l->reviewed_at = t->view.now + NS_PER_SECOND;
}

/* ---- choosing the next upload ---- */

static bool manifest_may_have_purges(const struct manifest *m)
{
    bool any = m->folding.cuts_size > 0 || (m->count > 0 && m->msgs == 0);
    for (size_t i = 0; i < m->garbage_count; i++)
        any |= m->garbage[i].since > m->checkpoint_of && !m->garbage[i].replaced;
    return any;
}

/* Returns true if the manifest is torn: it has a purge or rollup, but not yet the newer messages that replace
 * the removed ones (frozen.h). After a restart or a snapshot, it is unknown when the removals since the last
 * checkpoint have happened, so they count as recent. */
static bool is_torn(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    if (!t->leading.knows_purges && manifest_may_have_purges(m) && !upload_is_up_to_date(t))
        t->purged_after = local_state(t).last;
    if (!t->leading.knows_purges)
        t->leading.replaced_after = t->purged_after;
    t->leading.knows_purges = true;
    return tier_may_be_torn(t) &&
           tier_local_gaps(t, (struct store_range){m->uploaded + 1, t->purged_after}, NULL, NULL) > 0;
}

void tier_before_purge(struct tier *t)
{
    struct tier_leading *l = &t->leading;
    if (l->knows_purges && l->frozen == NULL && !tier_may_be_torn(t) && t->manifest.count > 0 &&
        local_state(t).last > t->manifest.uploaded && t->manifest.modern && !l->checkpoint_is_stuck)
        l->frozen = frozen_new(&t->manifest);
}

/* Returns whether a checkpoint must be written before the pending uploads, as when they need space that only
 * a checkpoint frees. If those uploads may hold the new versions of purged data, a lack of space counts only
 * if the operator has run `midge tier reclaim`. */
static bool checkpoint_cannot_wait(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    bool lacks_room = manifest_size(m) >= MANIFEST_SIZE_MAX || service_is_full(t->service);
    return !m->modern || !t->settings.on ||
           (lacks_room && (t->leading.replaced_after <= m->uploaded || t->settings.reclaim != 0));
}

/* Starts a checkpoint, or the upload that has to precede it. */
static void start_checkpoint_or_upload(struct tier *t, bool needed)
{
    struct tier_leading *l = &t->leading;
    bool is_live = !is_torn(t) || checkpoint_cannot_wait(t);
    if (is_live || (l->frozen != NULL && l->frozen->of < t->manifest.checkpoint_of))
        frozen_drop(&l->frozen);
    if (is_live || (l->frozen != NULL && (l->frozen->is_news || l->revives))) {
        upload_start_checkpoint(t, needed);
        return;
    }
    /* With a waiting_seq of 0, the messages to upload are not committed or not loaded yet. */
    if (l->waiting_seq != 0 && manifest_size(&t->manifest) < MANIFEST_SIZE_MAX)
        start_upload_wave(t);
    tier_turn_in(t, NS_PER_SECOND);
}

/* New segments get a checkpoint soon. Removals, and uploads that follow each other, share one checkpoint. */
static void consider_checkpoint(struct tier *t, bool upload_is_due)
{
    const struct manifest *m = &t->manifest;
    struct tier_leading *l = &t->leading;
    bool needed = tier_must_save_grace_period_clock(t) || m->pending.version != 0 ||
                  (m->garbage_count > 0 && m->garbage[m->garbage_count - 1].released == 0) ||
                  (t->settings.on && (m->checkpoint.version == 0 || m->checkpoint_of < m->reshaped ||
                                      !m->modern || l->revives));
    if ((!t->settings.on && !needed) || (has_to_flush(t) && t->view.now - l->checkpoint_at < NS_PER_SECOND))
        return;
    bool is_busy = upload_is_due || (l->frozen != NULL && l->frozen->of == m->checkpoint_of);
    uint64_t pause = min_u64(needed && !is_busy ? NS_PER_SECOND : CHECKPOINT_PAUSE_MAX,
                             (uint64_t)t->settings.upload_interval);
    pause = t->flushes ? 0 : max_u64(pause, manifest_size(m) / CHECKPOINT_RATE * NS_PER_SECOND);
    if ((needed || l->checkpointed != t->changes) &&
        (l->checkpoint_at == 0 || tier_is_time(t, l->checkpoint_at + (int64_t)pause)))
        start_checkpoint_or_upload(t, needed);
}

static void choose_upload(struct tier *t)
{
    struct tier_leading *l = &t->leading;
    if (t->manifest.confirmed < t->manifest.uploaded || !tier_may_propose(t) ||
        !tier_is_time(t, t->troubles[TIER_UPLOADING].backoff.retry_at))
        return;
    bool due = t->settings.on && is_upload_due(t);
    consider_checkpoint(t, due);
    if (!t->settings.on || !t->manifest.modern)
        return;
    if (l->upload == NULL && !t->flushes && (!due || !l->rewrote))
        review_segments(t, !due || has_many_segments(&t->manifest));
    if (l->upload != NULL || !due)
        return;
    if (manifest_size(&t->manifest) < MANIFEST_SIZE_MAX) {
        start_upload_wave(t);
        return;
    }
    l->rewrote = false;
    tier_record_outcome(t, TIER_UPLOADING, "the manifest is full, because the stream has too many segments");
}

/* Returns false while the replica is being repaired, because its gaps may then be damage and not
 * deletions. */
static bool is_intact(struct tier *t)
{
    struct store_damage damage = {0};
    if (t->view.replicated)
        store_repair_status(t->local, &damage);
    return !damage.damaged && !damage.unverified;
}

void tier_lead(struct tier *t)
{
    if (!is_intact(t)) {
        upload_abandon(t);
        return;
    }
    if (tier_is_recovering(t)) {
        tier_adopt_step(t);
        return;
    }
    bool writes = tier_standing_step(t);
    if (writes && t->leading.upload != NULL)
        upload_step(t);
    confirm_newest_segment(t);
    tier_trim(t);
    drop_empty_segments(t, 0);
    bool may_evict = !t->view.replicated || t->members.share_bucket;
    if (may_evict && t->incomplete > 0)
        evict(t, tier_end_of_incomplete(t));
    /* With tiering turned off, the messages are being recalled to the local disk. Checkpoints may continue
     * below, so that the stream stays recoverable until the recall ends. */
    if (!t->settings.on && (t->incomplete > 0 || !tier_recall_step(t)))
        return;
    if (t->settings.on)
        find_first_unuploaded(t);
    note_last_sequence(t);
    if (!writes)
        return;
    tier_collect_garbage(t);
    if (t->settings.on && may_evict && t->incomplete == 0)
        evict(t, end_of_segments_to_evict(t));
    if (t->leading.upload == NULL)
        choose_upload(t);
}
