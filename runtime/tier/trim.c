/* Enforces max_msgs, max_bytes and max_age while the manifest has segments.
 *
 * The leader finds the first message that may stay, and proposes a cut below it. Whole segments go by their
 * counts. Only the segment on the border needs its index, and stays whole while that cannot be had. When the
 * last segment has been dropped, the local store enforces the limits again. */
#include "tier/tier_private.h"

#define AGE_CUT_INTERVAL (250 * TIER_MS)

/* The amount by which the stream exceeds its limits. An inexact count is rounded so that fewer messages are
 * removed. */
struct excess {
    int64_t msgs, bytes;
    int64_t cutoff; /* messages up to this time have expired */
};

static struct excess excess_of(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    const struct store_limits *l = &t->limits;
    const struct store_state st = local_state(t);
    const struct tier_segment *s;
    bool counts = l->discard == STORE_DISCARD_OLD && st.first > m->split;
    struct excess x = {
        .msgs = counts && l->max_msgs > 0 ? (int64_t)(st.msgs + m->remote_msgs) - l->max_msgs : 0,
        .bytes = counts && l->max_bytes > 0 ? (int64_t)(st.bytes + m->remote_bytes) - l->max_bytes : 0,
        .cutoff = INT64_MIN};
    for (size_t i = 0; m->stale_count > 0 && (x.msgs > 0 || x.bytes > 0) && (s = remote_at(t, i)) != NULL;
         i++) {
        x.msgs -= s->stale ? (int64_t)s->msgs : 0;
        x.bytes -= s->stale ? (int64_t)s->bytes : 0;
    }
    if (l->allow_ttl) /* A recall is running, and an index does not show which messages outlive max_age. */
        return x;
    if (l->max_age_ns > 0 && !t->view.trusts_wall)
        tier_turn_in(t, NS_PER_SECOND);
    else if (l->max_age_ns > 0 && tier_is_time(t, t->leading.aged_at))
        x.cutoff = t->view.wall - l->max_age_ns;
    return x;
}

static bool must_be_removed(const struct excess *x, int64_t ts)
{
    return x->msgs > 0 || x->bytes > 0 || ts <= x->cutoff;
}

/* Returns true, and takes the segment off the excess, if all its messages must go. */
static bool trim_whole_segment(const struct tier *t, const struct tier_segment *s, struct excess *x)
{
    bool uncounted = s->stale && s->last <= t->manifest.split;
    int64_t msgs = uncounted ? 0 : (int64_t)s->msgs, bytes = uncounted ? 0 : (int64_t)s->bytes;
    if (s->newest_ts > x->cutoff && (x->msgs <= 0 || x->msgs < msgs) && (x->bytes <= 0 || x->bytes < bytes))
        return false;
    x->msgs -= msgs;
    x->bytes -= bytes;
    return true;
}

/* Returns the sequence after the last message of the segment that must go. */
static uint64_t trim_part_of_segment(const struct tier_segment *s, struct excess *x)
{
    for (size_t i = index_position(s->index, s->oldest); i < s->index->count; i++) {
        const struct index_entry *e = &s->index->entries[i];
        if (!segment_has(s, e))
            continue;
        if (!must_be_removed(x, e->ts))
            return e->seq;
        x->msgs--;
        x->bytes -= index_size(s->index, e);
    }
    return s->last + 1;
}

/* Returns the bound of the cut, or 0 if nothing must go. */
static uint64_t find_trim_sequence(struct tier *t, struct excess x)
{
    const struct manifest *m = &t->manifest;
    uint64_t below = 0;
    for (size_t i = 0; i < m->count; i++) {
        struct tier_segment *s = m->segments[i];
        if (s->msgs == 0)
            continue;
        if (!must_be_removed(&x, s->oldest_ts)) {
            if (x.cutoff != INT64_MIN)
                tier_turn_in(
                    t, (int64_t)min_u64((uint64_t)wrap_sub(s->oldest_ts, x.cutoff), 3600 * NS_PER_SECOND));
            break;
        }
        if (s->oldest_ts <= x.cutoff)
            t->leading.aged_at = t->view.now + AGE_CUT_INTERVAL;
        if (trim_whole_segment(t, s, &x))
            below = s->last + 1;
        else if (tier_want_index(t, s) != STORE_OK || (below = trim_part_of_segment(s, &x)) <= s->last)
            break;
    }
    (void)tier_is_time(t, t->leading.aged_at);
    return below;
}

void tier_trim(struct tier *t)
{
    struct tier_leading *l = &t->leading;
    uint64_t below = t->limits_are_local ? 0 : find_trim_sequence(t, excess_of(t));
    uint64_t last = local_state(t).last, due = t->view.visible >= l->excess_of ? l->excess_below : 0;
    if (below == 0 || t->view.visible >= l->excess_of) {
        l->excess_below = below;
        l->excess_of = below > 0 ? last : 0;
    }
    /* A failed write would revoke the message that causes the cut, but not the cut. */
    if (t->view.visible < last)
        below = min_u64(below, due);
    if (below == 0 || (below <= l->trimmed_below && !tier_is_time(t, l->trimmed_until)))
        return;
    l->trimmed_below = below;
    l->trimmed_until = t->view.now + TIER_PROPOSAL_NS;
    struct byte_buf record = tier_record_begin(&t->manifest, TIER_CUT);
    buf_counted(&record, SLICE_EMPTY);
    buf_uv(&record, below);
    tier_propose(t, &record);
}
