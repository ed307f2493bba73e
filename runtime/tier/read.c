/* Reads messages: from the bucket's segments up to the sequence manifest.split, and from the local store
 * after it. */
#include "tier/tier_private.h"

bool tier_may_read(struct tier *t, uint64_t from)
{
    tier_check_new_local_damage(t);
    bool awaits = tier_awaits_eviction(t, from);
    t->stalled = (tier_is_recovering(t) && t->troubles[TIER_READING].backoff.failures > 0) ||
                 (awaits && tier_eviction_fails(t));
    return !t->held && !tier_is_recovering(t) && !awaits;
}

/* ---- searching the segments ---- */

struct store_filter tier_plain_filter(struct store_filter f)
{
    return f.count == 1 && (f.subjects[0].len == 0 || slice_eq_str(f.subjects[0], ">")) ? STORE_ALL : f;
}

static bool is_literal(struct store_filter f)
{
    return f.count == 1 && f.subjects[0].len > 0 && !store_subject_has_wildcard(f.subjects[0]);
}

const struct tier_row *segment_next_match(const struct tier_segment *s, struct store_filter f,
                                          const struct tier_row *after)
{
    if (s->folded)
        return NULL;
    if (is_literal(f))
        return after == NULL ? segment_row(s, f.subjects[0]) : NULL;
    for (const struct tier_row *row = after == NULL ? s->rows : after + 1; row < s->rows + s->row_count;
         row++) {
        if (row->msgs > 0 && store_filter_matches(f, row->subject->item.key))
            return row;
    }
    return NULL;
}

bool segment_matches(const struct tier_segment *s, struct store_filter f, const struct index_entry *e)
{
    return segment_has(s, e) &&
           (f.count == 0 || store_filter_matches(f, s->index->subjects[e->subject].text));
}

struct store_range tier_bounds(const struct tier *t, struct store_filter f)
{
    const struct manifest *m = &t->manifest;
    if (f.count == 0 || !is_literal(f))
        return (struct store_range){1, m->split};
    const struct tier_subject *subject = table_get(&m->subjects, f.subjects[0]);
    struct store_range r = fold_bounds(m, f.subjects[0]);
    if (subject != NULL && subject->remote_msgs > 0)
        r = (struct store_range){min_u64(r.first, subject->low), max_u64(r.last, subject->high)};
    return (struct store_range){r.first, min_u64(r.last, m->split)};
}

static struct store_range intersection(struct store_range a, struct store_range b)
{
    return (struct store_range){max_u64(a.first, b.first), min_u64(a.last, b.last)};
}

/* Prepares the search in a folded segment. The summary spares the download of an index without a match. */
static enum store_rc enter_folded(struct tier *t, struct tier_segment *s, struct store_filter f,
                                  struct store_range *range)
{
    struct tier_tally x;
    if (f.count == 0 || (s->index != NULL && !is_literal(f)) || fold_all_match(&t->manifest, f))
        return tier_want_index(t, s);
    const struct tier_ends *e =
        is_literal(f) && s->index == NULL ? fold_ends(&t->manifest, f.subjects[0]) : NULL;
    if (e != NULL && e->last >= range->first && e->last <= range->last)
        return tier_want_index(t, s);
    enum store_rc rc = probe_tally(t, s, f, &x);
    if (rc != STORE_OK)
        return rc;
    *range = intersection(*range, (struct store_range){x.first, x.last});
    return range->first > range->last ? STORE_EOF : tier_want_index(t, s);
}

/* Narrows the range to the segment's part and gets the index. Returns STORE_EOF if the rows rule out a match.
 */
static enum store_rc enter_segment(struct tier *t, struct tier_segment *s, struct store_filter f,
                                   struct store_range *range)
{
    const struct tier_row *row = NULL;
    bool literal = is_literal(f);
    *range = intersection(*range, (struct store_range){s->oldest, s->last});
    if (s->msgs == 0 || range->first > range->last)
        return STORE_EOF;
    if (s->folded)
        return enter_folded(t, s, f, range);
    if (s->index == NULL || literal) {
        do
            row = segment_next_match(s, f, row);
        while (row != NULL && (row->last < range->first || row->first > range->last));
        if (row == NULL)
            return STORE_EOF;
        if (literal)
            *range = intersection(*range, (struct store_range){row->first, row->last});
    }
    return tier_want_index(t, s);
}

enum store_rc tier_find_first(struct tier *t, struct store_filter f, struct store_range range,
                              struct tier_hit *hit)
{
    const struct manifest *m = &t->manifest;
    bool passed = false;
    for (size_t i = manifest_position(m, range.first); i < m->count && m->segments[i]->first <= range.last;
         i++) {
        struct tier_segment *s = m->segments[i];
        struct store_range part = range;
        enum store_rc rc = enter_segment(t, s, f, &part);
        passed |= rc == STORE_EOF;
        if (rc == STORE_EOF)
            continue;
        if (rc == STORE_AGAIN && passed)
            probe_ahead(t, i, true, f, range);
        if (rc != STORE_OK)
            return rc;
        const struct segment_index *x = s->index;
        for (size_t e = index_position(x, part.first); e < x->count && x->entries[e].seq <= part.last; e++) {
            *hit = (struct tier_hit){s, &x->entries[e]};
            if (segment_matches(s, f, hit->entry))
                return STORE_OK;
        }
    }
    return STORE_EOF;
}

enum store_rc tier_find_last(struct tier *t, struct store_filter f, struct store_range range,
                             struct tier_hit *hit)
{
    const struct manifest *m = &t->manifest;
    bool passed = false;
    size_t i = manifest_position(m, range.last);
    for (i += i < m->count; i-- > 0 && m->segments[i]->last >= range.first;) {
        struct tier_segment *s = m->segments[i];
        struct store_range part = range;
        enum store_rc rc = enter_segment(t, s, f, &part);
        passed |= rc == STORE_EOF;
        if (rc == STORE_EOF)
            continue;
        if (rc == STORE_AGAIN && passed)
            probe_ahead(t, i, false, f, range);
        if (rc != STORE_OK)
            return rc;
        const struct segment_index *x = s->index;
        for (size_t e = index_position(x, part.last + 1); e-- > 0 && x->entries[e].seq >= part.first;) {
            *hit = (struct tier_hit){s, &x->entries[e]};
            if (segment_matches(s, f, hit->entry))
                return STORE_OK;
        }
    }
    return STORE_EOF;
}

static enum store_rc next_remote(struct tier *t, struct store_filter f, uint64_t from, struct tier_hit *hit,
                                 struct store_msg *m)
{
    if (!tier_may_read(t, UINT64_MAX))
        return STORE_AGAIN;
    if (from > t->manifest.split)
        return STORE_EOF;
    f = tier_plain_filter(f);
    enum store_rc rc =
        tier_find_first(t, f, intersection(tier_bounds(t, f), (struct store_range){from, UINT64_MAX}), hit);
    return rc == STORE_OK ? tier_want_message(t, hit->segment, hit->entry, &f, m) : rc;
}

static enum store_rc previous_remote(struct tier *t, struct store_filter f, uint64_t from,
                                     struct store_msg *m)
{
    struct tier_hit hit;
    f = tier_plain_filter(f);
    enum store_rc rc =
        tier_find_last(t, f, intersection(tier_bounds(t, f), (struct store_range){1, from}), &hit);
    return rc == STORE_OK ? tier_want_message(t, hit.segment, hit.entry, NULL, m) : rc;
}

static enum store_rc find_one(struct tier *t, uint64_t seq, struct tier_hit *hit)
{
    enum store_rc rc = tier_find_first(t, STORE_ALL, (struct store_range){seq, seq}, hit);
    return rc == STORE_EOF ? STORE_NOT_FOUND : rc;
}

/* ---- the store's reads ---- */

/* Returns `rc`, the result of a local read of first..last, or STORE_AGAIN if the disk lacks a message there.
 */
static enum store_rc check_read_for_local_gap(struct tier *t, enum store_rc rc, uint64_t first, uint64_t last)
{
    return rc != STORE_AGAIN && tier_local_read_may_have_gap(t, (struct store_range){first, last})
               ? STORE_AGAIN
               : rc;
}

enum store_rc tier_load_msg(struct store *s, uint64_t seq, struct store_msg *m)
{
    struct tier *t = tier_of(s);
    struct tier_hit hit;
    if (!tier_may_read(t, seq == 0 ? 0 : UINT64_MAX))
        return STORE_AGAIN;
    if (seq == 0 && t->manifest.remote_msgs > 0)
        return tier_next(s, STORE_ALL, 1, m, NULL);
    if (seq == 0 || seq > t->manifest.split)
        return check_read_for_local_gap(t, store_load(t->local, seq, m), seq, seq);
    enum store_rc rc = find_one(t, seq, &hit);
    return rc == STORE_OK ? tier_want_message(t, hit.segment, hit.entry, NULL, m) : rc;
}

enum store_rc tier_subject_at(struct store *s, uint64_t seq, slice *subject)
{
    struct tier *t = tier_of(s);
    struct tier_hit hit;
    if (!tier_may_read(t, seq == 0 ? 0 : UINT64_MAX))
        return STORE_AGAIN;
    if (seq == 0 || seq > t->manifest.split)
        return check_read_for_local_gap(t, store_subject_at(t->local, seq, subject), seq, seq);
    enum store_rc rc = find_one(t, seq, &hit);
    if (rc == STORE_OK)
        *subject = hit.segment->index->subjects[hit.entry->subject].text;
    return rc;
}

enum store_rc tier_load_last(struct store *s, slice filter, struct store_msg *m)
{
    struct tier *t = tier_of(s);
    const struct store_filter f = {.subjects = &filter, .count = 1};
    enum store_rc rc = tier_may_read(t, UINT64_MAX) ? store_load_last(t->local, filter, m) : STORE_AGAIN;
    rc = check_read_for_local_gap(t, rc, rc == STORE_OK ? m->seq : 0, UINT64_MAX);
    if ((rc != STORE_NOT_FOUND && rc != STORE_EOF) || t->manifest.remote_msgs == 0)
        return rc;
    if (tier_plain_filter(f).count == 0)
        return tier_load_msg(s, local_state(t).last, m);
    rc = previous_remote(t, f, UINT64_MAX, m);
    return rc == STORE_EOF ? STORE_NOT_FOUND : rc;
}

enum store_rc tier_next(struct store *s, struct store_filter f, uint64_t from, struct store_msg *m,
                        uint64_t *skip)
{
    struct tier *t = tier_of(s);
    struct tier_hit hit;
    enum store_rc rc = next_remote(t, f, from, &hit, m);
    if (rc != STORE_EOF)
        return rc;
    uint64_t passed = 0;
    rc = store_next(t->local, f, max_u64(from, t->manifest.split + 1), m, &passed);
    rc = check_read_for_local_gap(t, rc, from, rc == STORE_OK ? m->seq : UINT64_MAX);
    if (skip != NULL && rc == STORE_EOF)
        *skip = passed;
    return rc;
}

enum store_rc tier_prev(struct store *s, struct store_filter f, uint64_t from, struct store_msg *m,
                        uint64_t *skip)
{
    struct tier *t = tier_of(s);
    struct store_state st;
    enum store_rc rc = tier_may_read(t, UINT64_MAX) ? store_prev(t->local, f, from, m, skip) : STORE_AGAIN;
    rc = check_read_for_local_gap(t, rc, rc == STORE_OK ? m->seq : 0, from);
    if (rc != STORE_EOF)
        return rc;
    tier_state(s, &st);
    if (skip != NULL)
        *skip = st.first;
    return previous_remote(t, f, from, m);
}

/* Reads a batch from the local store, or only one message if the local store may have gaps there. */
static enum store_rc read_local_batch(struct tier *t, struct store_filter f, uint64_t from,
                                      struct store_msg *out, size_t max, size_t *count, uint64_t *next)
{
    enum store_rc rc = store_batch(t->local, f, max_u64(from, t->manifest.split + 1), out, max, count, next);
    if (!tier_local_read_may_have_gap(t, (struct store_range){from, rc == STORE_EOF ? UINT64_MAX : *next}))
        return rc;
    *count = *count > 0 && !tier_local_read_may_have_gap(t, (struct store_range){from, out->seq});
    *next = *count > 0 ? out->seq + 1 : from;
    return *count > 0 ? STORE_OK : STORE_AGAIN;
}

enum store_rc tier_batch(struct store *s, struct store_filter f, uint64_t from, struct store_msg *out,
                         size_t max, size_t *count, uint64_t *next)
{
    struct tier *t = tier_of(s);
    struct tier_hit hit;
    assert(max > 0);
    enum store_rc rc = next_remote(t, f, from, &hit, out);
    if (rc == STORE_EOF)
        return read_local_batch(t, f, from, out, max, count, next);
    *count = 0;
    *next = from;
    if (rc != STORE_OK)
        return rc;
    const struct segment_index *x = hit.segment->index;
    const uint8_t *body = out->hdr.ptr;
    for (const struct index_entry *e = hit.entry, *end = tier_find_end_of_loaded_chunk(hit.segment, e);
         *count < max && e < end; e++) {
        if (!segment_matches(hit.segment, f, e))
            continue;
        out[(*count)++] = index_message(x, e, body + (e->offset - hit.entry->offset));
        *next = e->seq + 1;
    }
    return STORE_OK;
}

/* With STORE_AGAIN, *seq is a lower bound of the result. */
enum store_rc tier_seq_from_time(struct store *store, int64_t ts, uint64_t *seq)
{
    struct tier *t = tier_of(store);
    struct tier_segment *s;
    *seq = 1;
    if (!tier_may_read(t, 0))
        return STORE_AGAIN;
    for (size_t i = 0; (s = remote_at(t, i)) != NULL; i++) {
        if (s->msgs == 0 || s->newest_ts < ts)
            continue;
        *seq = s->oldest;
        if (!s->stale && s->oldest_ts >= ts)
            return STORE_OK;
        enum store_rc rc = tier_want_index(t, s);
        if (rc != STORE_OK)
            return rc;
        for (const struct index_entry *e = s->index->entries; e < s->index->entries + s->index->count; e++) {
            *seq = e->seq;
            if (e->ts >= ts && segment_has(s, e))
                return STORE_OK;
        }
    }
    return store_seq_from_time(t->local, ts, seq);
}

/* ---- deleted sequences ---- */

struct gap_walk {
    uint64_t next; /* All sequences below this one have been reported or are live. */
    store_range_fn fn;
    void *ctx;
};

/* Reports the gap before a range of live messages. Returns false if the callback has stopped the walk. */
static bool report_gap_before(struct gap_walk *w, uint64_t first, uint64_t last)
{
    bool go_on = first <= w->next || w->fn(w->ctx, w->next, first - 1);
    w->next = max_u64(w->next, last + 1);
    return go_on;
}

/* Reports the gaps in a segment. Returns STORE_EOF if the callback has stopped the walk. */
static enum store_rc report_gaps_in_segment(struct tier *t, struct tier_segment *s, struct gap_walk *w)
{
    if (!s->stale && s->msgs == s->last - s->oldest + 1)
        return report_gap_before(w, s->oldest, s->last) ? STORE_OK : STORE_EOF;
    enum store_rc rc = tier_want_index(t, s);
    if (rc != STORE_OK)
        return rc;
    for (size_t i = index_position(s->index, w->next); i < s->index->count; i++) {
        const struct index_entry *e = &s->index->entries[i];
        if (segment_has(s, e) && !report_gap_before(w, e->seq, e->seq))
            return STORE_EOF;
    }
    return STORE_OK;
}

/* After STORE_AGAIN, the caller continues after the last range that it got. */
enum store_rc tier_deleted(struct store *store, uint64_t from, store_range_fn fn, void *ctx)
{
    struct tier *t = tier_of(store);
    struct tier_segment *s;
    struct store_state st;
    tier_state(store, &st);
    struct gap_walk w = {max_u64(from, st.first), fn, ctx};
    enum store_rc rc = tier_may_read(t, from) ? STORE_OK : STORE_AGAIN;
    for (size_t i = manifest_position(&t->manifest, w.next); rc == STORE_OK && (s = remote_at(t, i)) != NULL;
         i++)
        rc = s->msgs > 0 ? report_gaps_in_segment(t, s, &w) : STORE_OK;
    if (rc != STORE_OK)
        return rc == STORE_EOF ? STORE_OK : rc;
    uint64_t first = local_state(t).first;
    return report_gap_before(&w, first, first) ? store_deleted_from(t->local, from, fn, ctx) : STORE_OK;
}
