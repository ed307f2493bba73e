/* An unreplicated stream's local store may lack messages that the bucket has: after damage, a power cut with
 * sync_interval, or a crash during a removal. Replicas added later inherit the gaps. The stream then evicts
 * all segments up to the newest one with a gap, so that their messages are read from the bucket. Until the
 * objects are verified and evicted, readers wait at the gaps.
 *
 * The tier finds gaps by comparing each segment's message count with the local store. A replica may briefly
 * have removed messages that its manifest still counts, so it repeats that comparison. */
#include "store/loss.h"
#include "tier/tier_private.h"

static bool has_fewer_messages_locally(struct tier *t, const struct tier_segment *s)
{
    return tier_local_gaps(t, (struct store_range){s->first, s->last}, NULL, NULL) < s->msgs;
}

/* Compares the segments up to t->uncompared with the local store. Leaves t->uncompared at the newest stale
 * segment, whose count cannot be compared yet. */
static void find_incomplete(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    uint64_t through = t->uncompared;
    t->uncompared = 0;
    for (size_t i = m->count; i-- > 0 && m->segments[i]->last > max_u64(m->evicted, t->incomplete);) {
        const struct tier_segment *s = m->segments[i];
        bool is_beyond = s->last > local_state(t).last;
        if (s->first > through ||
            (is_beyond && t->view.replicated)) /* A catch-up will bring the segment's messages. */
            continue;
        if (is_beyond || (s->last <= m->confirmed && !s->stale && has_fewer_messages_locally(t, s)))
            t->incomplete = s->last;
        else if (s->stale)
            t->uncompared = max_u64(t->uncompared, s->last);
    }
}

enum store_rc tier_compare_disk(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    t->uncompared = UINT64_MAX;
    t->incomplete = t->lost_bytes = 0;
    t->covered_loss = (struct store_range){0};
    find_incomplete(t);
    if (t->incomplete <= m->confirmed)
        return STORE_OK;
    /* The newest segment is confirmed here, with a record that lists no removed messages. The leader's usual
     * confirmation would mistake the lost end of the local store for removals. */
    SCOPED_BUF record = tier_record_begin(m, TIER_CONFIRM);
    buf_u8(&record, false);
    enum store_rc rc = record.failed ? STORE_NO_MEMORY : tier_apply(t, buf_view(&record));
    return rc == STORE_OK ? tier_save_now(t) : rc;
}

void tier_find_local_gaps(struct tier *t)
{
    t->uncompared = UINT64_MAX;
    find_incomplete(t);
    if (t->incomplete + t->uncompared > 0)
        t->options.wake(t->options.hooks.ctx);
}

size_t tier_end_of_incomplete(const struct tier *t)
{
    const struct manifest *m = &t->manifest;
    size_t i = manifest_position(m, t->incomplete);
    return i + (i < m->count && m->segments[i]->first <= t->incomplete);
}

/* Returns the oldest segment that must still be evicted because the local store lacks messages of it or of a
 * later segment, or NULL. */
static const struct tier_segment *next_to_evict(const struct tier *t)
{
    const struct manifest *m = &t->manifest;
    size_t i = t->incomplete == 0 ? m->count : manifest_position(m, m->split + 1);
    return i < m->count && m->segments[i]->first <= t->incomplete ? m->segments[i] : NULL;
}

/* Returns the part of `r` in which an unreplicated store has lost messages, or a zeroed range. It uses the
 * store's record of losses, because the store's counts include damaged messages until it rereads them. */
static struct store_range lost_part_of_range(const struct tier *t, struct store_range r)
{
    const struct store_range lost = store_loss_of(t->local).span;
    r = (struct store_range){max_u64(r.first, lost.first), min_u64(r.last, lost.last)};
    return lost.first != 0 && r.first <= r.last && !t->view.replicated ? r : (struct store_range){0};
}

void tier_check_new_local_damage(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    size_t ranges = 0;
    uint64_t bytes = 0;
    if (t->view.replicated || store_lost_data(t->local, NULL, 0, &ranges, &bytes) != STORE_OK ||
        bytes + ranges == t->lost_bytes)
        return;
    t->lost_bytes = bytes + ranges;
    const struct store_range lost = lost_part_of_range(t, (struct store_range){m->evicted + 1, m->confirmed});
    const struct tier_segment *s = NULL;
    for (size_t i = manifest_position(m, lost.first); i < m->count && m->segments[i]->first <= lost.last; i++)
        s = m->segments[i];
    if (s == NULL || s->last <= t->incomplete)
        return;
    t->incomplete = s->last;
    t->options.wake(t->options.hooks.ctx);
}

bool tier_may_disk_lack_segment_msgs(struct tier *t, const struct tier_segment *s)
{
    return s->first > t->manifest.split && s->first <= max_u64(t->incomplete, t->uncompared) &&
           (has_fewer_messages_locally(t, s) ||
            lost_part_of_range(t, (struct store_range){s->first, s->last}).first != 0);
}

const struct tier_segment *tier_find_awaited_lost_segment(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    uint64_t last = max_u64(t->incomplete, t->uncompared);
    for (size_t i = manifest_position(m, m->split + 1); i < m->count && m->segments[i]->first <= last; i++) {
        if (tier_must_wait_for_lost_object(t, m->segments[i]))
            return m->segments[i];
    }
    return NULL;
}

/* Returns false on a follower, because a read that waited would change how it applies the Raft log. */
bool tier_awaits_eviction(struct tier *t, uint64_t from)
{
    return from <= t->incomplete && next_to_evict(t) != NULL && (!t->view.replicated || t->view.leads);
}

bool tier_eviction_fails(struct tier *t)
{
    return tier_awaits_eviction(t, 0) &&
           (t->troubles[TIER_INSPECTING].backoff.failures > 1 ||
            t->troubles[TIER_SAVING].backoff.failures > 1 || (next_to_evict(t)->lost && t->leading.refused) ||
            tier_find_awaited_lost_segment(t) != NULL);
}

struct gap_search {
    const struct tier_segment *segment;
    uint64_t found; /* The first locally missing sequence that the segment may have, or 0. */
};

static bool search_gap_in_segment(void *ctx, uint64_t first, uint64_t last)
{
    struct gap_search *g = ctx;
    const struct tier_segment *s = g->segment;
    enum { LOOKED_AT = 4096 };
    first = max_u64(first, s->oldest);
    for (uint64_t seq = first; g->found == 0 && seq <= last; seq++) {
        if (seq - first == LOOKED_AT ||
            (s->index != NULL ? segment_entry(s, seq) != NULL : segment_may_have(s, seq)))
            g->found = seq;
    }
    return g->found == 0;
}

/* Returns a sequence of the range that the segment may have and the disk lacks, or 0. */
static uint64_t find_sequence_missing_locally(struct tier *t, const struct tier_segment *s,
                                              struct store_range r)
{
    struct gap_search g = {s, 0};
    r = (struct store_range){max_u64(r.first, s->first), min_u64(r.last, s->last)};
    (void)tier_local_gaps(t, r, search_gap_in_segment, &g);
    return s->msgs == 0 ? 0 : g.found != 0 ? g.found : lost_part_of_range(t, r).first;
}

const char *tier_format_lost_object_error(struct tier *t, const struct tier_segment *s)
{
    bucket_fail(
        &t->wait_text,
        "waits for the lost object of the sequences %llu to %llu, because its disk may lack some of them; "
        "put that back, or give those up with `midge tier skip %.*s %llu`",
        (unsigned long long)s->first, (unsigned long long)s->last, LOG_SLICE(t->options.stream),
        (unsigned long long)max_u64(
            s->first, find_sequence_missing_locally(t, s, (struct store_range){s->first, s->last})));
    return t->wait_text.text;
}

bool tier_local_read_may_have_gap(struct tier *t, struct store_range r)
{
    const struct manifest *m = &t->manifest;
    tier_check_new_local_damage(t);
    r = (struct store_range){max_u64(r.first, m->split + 1),
                             min_u64(r.last, max_u64(t->incomplete, t->uncompared))};
    if (r.first > r.last)
        return false;
    for (size_t i = manifest_position(m, r.first); i < m->count && m->segments[i]->first <= r.last; i++) {
        const struct tier_segment *s = m->segments[i];
        if (find_sequence_missing_locally(t, s, r) != 0 && tier_may_disk_lack_segment_msgs(t, s)) {
            t->stalled = tier_eviction_fails(t) || s->lost || t->troubles[TIER_READING].backoff.failures > 1;
            return true;
        }
    }
    return false;
}

uint64_t tier_count_missing_locally(struct tier *t, uint64_t *bytes)
{
    const struct manifest *m = &t->manifest;
    uint64_t msgs = tier_awaits_eviction(t, 0) ? m->msgs - m->remote_msgs : 0;
    *bytes = 0;
    if (msgs == 0)
        return 0;
    uint64_t local = tier_local_gaps(t, (struct store_range){m->split + 1, m->uploaded}, NULL, NULL);
    uint64_t lacking = msgs - min_u64(msgs, local);
    *bytes = (m->bytes - m->remote_bytes) / msgs * lacking;
    return lacking;
}

/* Returns whether the bucket has the messages that the disk has lost. A segment that was uploaded after the
 * loss lacks them too, and has as many messages as the disk has in its range. So the segments with the first
 * and the last lost sequence must each have more messages than the disk. */
static bool can_bucket_fill_local_loss(struct tier *t, struct store_range lost)
{
    const struct manifest *m = &t->manifest;
    const struct tier_segment *first = manifest_find(m, lost.first), *last = manifest_find(m, lost.last);
    return first != NULL && last != NULL && first->first > m->evicted && last->last <= t->incomplete &&
           has_fewer_messages_locally(t, first) && has_fewer_messages_locally(t, last);
}

static void clear_local_loss_covered_by_tier(struct tier *t)
{
    const struct store_range lost = store_loss_of(t->local).span, covered = t->covered_loss;
    if (lost.first == 0 || t->view.replicated)
        return;
    if (t->manifest.split < lost.last && can_bucket_fill_local_loss(t, lost))
        t->covered_loss = lost;
    if (tier_find_awaited_lost_segment(t) != NULL)
        t->covered_loss = (struct store_range){0};
    else if (covered.first <= lost.first && lost.last <= min_u64(covered.last, t->manifest.split) &&
             store_forget_loss(t->local))
        tier_log(t, 2, "serves the lost sequences %llu to %llu from its tier", (unsigned long long)lost.first,
                 (unsigned long long)lost.last);
}

void tier_compare_turn(struct tier *t)
{
    const uint64_t incomplete = t->incomplete, uncompared = t->uncompared;
    tier_check_new_local_damage(t);
    if (t->incomplete > 0)
        clear_local_loss_covered_by_tier(t);
    if (t->incomplete > 0 && t->view.replicated && tier_is_time(t, t->leading.compare_at)) {
        t->leading.compare_at = t->view.now + NS_PER_SECOND;
        tier_turn_in(t, NS_PER_SECOND);
        t->uncompared = max_u64(t->uncompared, t->incomplete);
        t->incomplete = 0;
        find_incomplete(t);
    }
    if (t->incomplete > 0 && next_to_evict(t) == NULL)
        t->incomplete = 0;
    const struct tier_segment *s = manifest_find(&t->manifest, t->uncompared);
    if (t->uncompared > 0 && (s == NULL || !s->stale || s->last <= t->manifest.evicted))
        find_incomplete(t);
    if (t->incomplete < incomplete || t->uncompared < uncompared)
        t->options.hooks.ready(t->options.hooks.ctx);
}
