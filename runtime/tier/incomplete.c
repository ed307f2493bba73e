/* The local store of a stream without replicas may lack messages that the bucket has: after damage, after a
 * power cut with sync_interval, or when a crash has interrupted a removal. The stream then evicts up to the
 * newest incomplete segment, so that the bucket serves them. Like any eviction, that first needs an
 * inspection of the objects, and reads of those segments wait for it. */
#include "tier/tier_private.h"

/* Compares the segments up to t->uncompared with the local store. Leaves t->uncompared at the newest stale
 * segment, whose count cannot be compared yet. */
static void find_incomplete(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    uint64_t through = t->uncompared;
    t->uncompared = 0;
    for (size_t i = m->count; i-- > 0 && m->segments[i]->last > max_u64(m->evicted, t->incomplete);) {
        const struct tier_segment *s = m->segments[i];
        if (s->first > through)
            continue;
        if (s->last > local_state(t).last ||
            (s->last <= m->confirmed && !s->stale &&
             tier_local_gaps(t, (struct store_range){s->first, s->last}, NULL, NULL) < s->msgs))
            t->incomplete = s->last;
        else if (s->stale)
            t->uncompared = max_u64(t->uncompared, s->last);
    }
}

enum store_rc tier_compare_disk(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    t->uncompared = t->view.replicated ? 0 : UINT64_MAX;
    t->incomplete = 0;
    find_incomplete(t);
    if (t->incomplete <= m->confirmed)
        return STORE_OK;
    /* The newest segment is confirmed here, with a record that lists no removed messages. The leader's usual
     * confirmation would mistake the lost end of the local store for removals. */
    struct byte_buf record = tier_record_begin(m, TIER_CONFIRM);
    buf_u8(&record, false);
    enum store_rc rc = record.failed ? STORE_NO_MEMORY : tier_apply(t, buf_view(&record));
    buf_free(&record);
    return rc == STORE_OK ? tier_save_now(t) : rc;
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

bool tier_awaits_eviction(struct tier *t, uint64_t from)
{
    const struct tier_segment *s = from <= t->incomplete ? next_to_evict(t) : NULL;
    return s != NULL && (!t->view.replicated || t->view.leads) && !tier_can_repair(t, s);
}

bool tier_eviction_fails(struct tier *t)
{
    return tier_awaits_eviction(t, 0) && (t->troubles[TIER_INSPECTING].backoff.failures > 1 ||
                                          t->troubles[TIER_SAVING].backoff.failures > 1);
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

void tier_compare_turn(struct tier *t)
{
    if (t->incomplete > 0 && next_to_evict(t) == NULL) {
        t->incomplete = 0;
        t->options.hooks.ready(t->options.hooks.ctx);
    }
    if (t->uncompared <= t->manifest.evicted || t->view.replicated)
        return;
    const struct tier_segment *s = manifest_find(&t->manifest, t->uncompared);
    if (s == NULL || !s->stale)
        find_incomplete(t);
}
