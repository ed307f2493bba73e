#include "tier/fold.h"

#include "base/crc32c.h"
#include "base/must.h"
#include "store/subject_index.h"

#include <assert.h>
#include <midge/subject.h>

enum {
    ENTRY_COST = 10, /* The encoded size of a table entry, without its text. */
    ROWS_BASE = 64 << 10,
    ROWS_PER_SEGMENT = 2 << 10,
    SHIFT_MAX = 31,
    CUTS_SIZE_MAX = 2 << 20,
    WILDCARD_CUTS_MAX = 128, /* Each wildcard cut is tested against every subject of an index. */
};

struct tier_cut {
    struct table_item item;
    uint64_t from, below; /* The cut hides no message outside this range. */
    /* The cut is known to hide a message. Otherwise only stale segments can hold one that it hides. */
    bool hit;
    uint8_t text[];
};

static void put_item(const struct manifest *m, struct table *t, struct table_item *item, uint8_t *room,
                     slice text)
{
    if (t->count == 0)
        t->seed = m->subjects.seed;
    table_put(t, item, slice_make(memcpy(room, slice_ptr(text), text.len), text.len));
}

static bool free_item(struct table_item *item, size_t *table_size)
{
    *table_size -= ENTRY_COST + item->key.len;
    free(item);
    return false;
}

void fold_free(struct folding *f)
{
    table_free_items(&f->ends);
    table_free_items(&f->cuts);
    table_free_items(&f->wildcard_cuts);
    free(f->spare);
}

/* ---- the ends: each subject's first and last folded sequence ---- */

/* The hash is part of the stored format. The multiplication spreads the bits of a linear checksum. */
bool fold_tracks(const struct manifest *m, slice subject)
{
    unsigned shift = m->folding.shift;
    return shift == 0 || (crc32c(subject) * UINT64_C(0x9e3779b97f4a7c15)) >> (64 - shift) == 0;
}

struct tier_ends *fold_ends(const struct manifest *m, slice subject)
{
    struct tier_ends *e = table_get(&m->folding.ends, subject);
    return e != NULL && e->last >= m->folding.floor ? e : NULL;
}

struct tier_ends *fold_next_ends(const struct manifest *m, const struct tier_ends *after)
{
    struct tier_ends *e = table_item_after(&m->folding.ends, after != NULL ? &after->item : NULL);
    while (e != NULL && e->last < m->folding.floor)
        e = table_item_after(&m->folding.ends, &e->item);
    return e;
}

static void widen_ends(struct manifest *m, slice subject, struct store_range r, bool unsure)
{
    struct folding *f = &m->folding;
    struct tier_ends *e = table_get(&f->ends, subject);
    if (e == NULL) {
        e = must_calloc(1, sizeof *e + subject.len);
        e->first = r.first;
        put_item(m, &f->ends, &e->item, e->text, subject);
        f->ends_size += ENTRY_COST + subject.len;
    }
    e->first = min_u64(e->first, r.first);
    e->unsure = r.last >= e->last ? unsure : e->unsure;
    e->last = max_u64(e->last, r.last);
    f->has_unsure |= unsure;
}

void fold_set_exact_last(struct manifest *m, struct tier_ends *e, uint64_t last)
{
    e->last = last;
    e->unsure = false;
    if (last >= e->first)
        return;
    table_drop(&m->folding.ends, &e->item);
    free_item(&e->item, &m->folding.ends_size);
}

static bool keep_tracked(void *manifest, struct table_link *link)
{
    struct manifest *m = manifest;
    struct tier_ends *e = (struct tier_ends *)link;
    return (e->last >= m->folding.floor && fold_tracks(m, e->item.key)) ||
           free_item(&e->item, &m->folding.ends_size);
}

/* A removal that is being applied to the table of ends. */
struct trimming {
    struct folding *folding;
    slice filter; /* It is empty for all subjects. */
    struct store_range gone;
    struct store_range touched; /* The result: bounds of the messages that the removal may have taken. */
};

/* Returns false if the subject has no message left. */
static bool trim_ends(struct trimming *x, struct tier_ends *e)
{
    if (e->first > x->gone.last || e->last < x->gone.first)
        return true;
    x->touched = (struct store_range){min_u64(x->touched.first, e->first), max_u64(x->touched.last, e->last)};
    if (e->first >= x->gone.first) {
        e->first = x->gone.last + 1;
    } else if (e->last <= x->gone.last) {
        e->last = x->gone.first - 1;
        e->unsure = x->folding->has_unsure = true;
    }
    return e->first <= e->last;
}

static bool keep_trimmed(void *ctx, struct table_link *link)
{
    struct trimming *x = ctx;
    struct tier_ends *e = (struct tier_ends *)link;
    return (x->filter.len > 0 && !store_subject_matches(e->item.key, x->filter)) || trim_ends(x, e) ||
           free_item(&e->item, &x->folding->ends_size);
}

static struct store_range apply_removal_to_ends(struct manifest *m, slice filter, bool is_literal,
                                                struct store_range gone)
{
    struct trimming x = {&m->folding, filter, gone, {UINT64_MAX, 0}};
    struct tier_ends *e = is_literal ? fold_ends(m, filter) : NULL;
    if (!is_literal)
        table_sweep(&m->folding.ends, keep_trimmed, &x);
    else if (e != NULL && !trim_ends(&x, e))
        fold_set_exact_last(m, e, 0);
    return x.touched;
}

void fold_note_removed_range(struct manifest *m, slice subject, struct store_range gone)
{
    (void)apply_removal_to_ends(m, subject, subject.len > 0, gone);
}

/* ---- the shape: a filter that matches all folded subjects ---- */

static slice take_token(slice *rest, bool *more)
{
    const uint8_t *dot = memchr(slice_ptr(*rest), '.', rest->len);
    slice token = dot != NULL ? slice_first(*rest, (size_t)(dot - rest->ptr)) : *rest;
    *more = dot != NULL;
    *rest = slice_from(*rest, token.len + *more);
    return token;
}

/* Keeps the tokens that the subject shares with the shape, and turns the others into wildcards. */
static void widen_shape(struct folding *f, slice subject)
{
    char next[sizeof f->shape] = "";
    slice shape = f->shape[0] != '\0' ? slice_str(f->shape) : subject;
    size_t len = 0;
    for (bool more = true, also; more;) {
        slice own = take_token(&shape, &more), other = take_token(&subject, &also);
        bool ends = more != also || slice_eq_str(own, ">") || len + own.len + 4 > sizeof next ||
                    own.len == 0 || other.len == 0 || memchr(slice_ptr(own), '\0', own.len) != NULL;
        slice token = ends ? SLICE_LIT(">") : slice_eq(own, other) ? own : SLICE_LIT("*");
        more &= !ends;
        memcpy(next + len, slice_ptr(token), token.len);
        len += token.len;
        next[len++] = more ? '.' : '\0';
    }
    memcpy(f->shape, next, sizeof next);
}

bool fold_all_match(const struct manifest *m, struct store_filter f)
{
    for (size_t i = 0; i < f.count; i++) {
        if (f.subjects[i].len == 0 || codec_subject_subset(slice_str(m->folding.shape), f.subjects[i]))
            return true;
    }
    return f.count == 0;
}

struct store_range fold_bounds(const struct manifest *m, slice filter)
{
    const struct store_range all = {1, m->uploaded}, none = {UINT64_MAX, 0};
    if (m->folding.segments == 0 || filter.len == 0)
        return m->folding.segments == 0 ? none : all;
    if (store_subject_has_wildcard(filter) || !fold_tracks(m, filter))
        return codec_subject_collide(slice_str(m->folding.shape), filter) ? all : none;
    const struct tier_ends *e = fold_ends(m, filter);
    return e != NULL ? (struct store_range){e->first, e->last} : none;
}

/* ---- the table of cuts ---- */

static struct tier_cut *highest_cut(const struct manifest *m, slice subject)
{
    const struct table *wild = &m->folding.wildcard_cuts;
    struct tier_cut *best = m->folding.cuts.count > 0 ? table_get(&m->folding.cuts, subject) : NULL;
    for (struct tier_cut *c = table_item_after(wild, NULL); c != NULL; c = table_item_after(wild, &c->item)) {
        if ((best == NULL || c->below > best->below) && store_subject_matches(subject, c->item.key))
            best = c;
    }
    return best;
}

uint64_t fold_cut_of(const struct manifest *m, slice subject)
{
    const struct tier_cut *c = highest_cut(m, subject);
    return c != NULL ? c->below : 0;
}

bool fold_reserve_cut(struct manifest *m, slice filter)
{
    if (filter.len == 0)
        return true;
    free(m->folding.spare);
    m->folding.spare = calloc(1, sizeof(struct tier_cut) + filter.len);
    return m->folding.spare != NULL;
}

static void add_cut(struct manifest *m, struct table *t, slice filter, uint64_t from, uint64_t below,
                    bool hit)
{
    struct tier_cut *c = table_get(t, filter);
    if (c == NULL) {
        c = m->folding.spare;
        assert(c != NULL);
        m->folding.spare = NULL;
        m->folding.cuts_size += ENTRY_COST + filter.len;
        c->from = from;
        put_item(m, t, &c->item, c->text, filter);
    }
    c->from = min_u64(c->from, from);
    c->below = max_u64(c->below, below);
    c->hit |= hit;
}

static bool keep_cut_if_still_needed(void *manifest, struct table_link *link)
{
    struct manifest *m = manifest;
    struct tier_cut *c = (struct tier_cut *)link;
    for (size_t i = manifest_position(m, c->from); c->hit && i < m->count && m->segments[i]->first < c->below;
         i++) {
        c->from = max_u64(c->from, m->segments[i]->first);
        if (m->segments[i]->hides)
            return true;
    }
    return free_item(&c->item, &m->folding.cuts_size);
}

void fold_retire_cuts(struct manifest *m)
{
    if (m->stale_count > 0)
        return;
    table_sweep(&m->folding.cuts, keep_cut_if_still_needed, m);
    table_sweep(&m->folding.wildcard_cuts, keep_cut_if_still_needed, m);
}

bool fold_has_many_cuts(const struct manifest *m)
{
    return m->folding.cuts_size > CUTS_SIZE_MAX || m->folding.wildcard_cuts.count > WILDCARD_CUTS_MAX;
}

/* ---- counts ---- */

static void set_totals(struct manifest *m, struct tier_segment *s, uint64_t msgs, uint64_t bytes)
{
    m->msgs += msgs - s->msgs;
    m->bytes += bytes - s->bytes;
    if (s->last <= m->split) {
        m->remote_msgs += msgs - s->msgs;
        m->remote_bytes += bytes - s->bytes;
    }
    s->msgs = msgs;
    s->bytes = bytes;
    if (msgs == 0) {
        s->oldest = s->last + 1;
        manifest_set_stale(m, s, false);
    }
}

void fold_enter(struct manifest *m, struct tier_segment *s, uint64_t msgs, uint64_t bytes)
{
    m->folding.segments++;
    s->folded = true;
    s->msgs = s->bytes = 0;
    set_totals(m, s, msgs, bytes);
}

void fold_leave(struct manifest *m, struct tier_segment *s)
{
    struct folding *f = &m->folding;
    set_totals(m, s, 0, 0);
    if (--f->segments > 0)
        return;
    table_free_items(&f->ends);
    f->ends_size = f->shift = 0;
    f->shape[0] = '\0';
}

static void find_oldest(struct tier_segment *s)
{
    const struct segment_index *x = s->index;
    size_t i = index_position(x, s->oldest);
    while (i < x->count && !segment_has(s, &x->entries[i]))
        i++;
    if (i < x->count) {
        s->oldest = x->entries[i].seq;
        s->oldest_ts = x->entries[i].ts;
    }
}

void fold_recount(struct manifest *m, struct tier_segment *s)
{
    const struct segment_index *x = s->index;
    uint64_t msgs = 0, bytes = 0;
    s->hides = false;
    for (struct index_subject *u = x->subjects; u < x->subjects + x->subject_count; u++) {
        struct tier_cut *c = highest_cut(m, u->text);
        u->cut = c != NULL ? c->below : 0;
        if (c != NULL && u->first < x->count && x->entries[u->first].seq < c->below) {
            c->hit = s->hides = true;
            c->from = min_u64(c->from, s->first);
        }
    }
    for (const struct index_entry *e = x->entries; e < x->entries + x->count; e++) {
        bool live = segment_has(s, e);
        msgs += live;
        bytes += live ? index_size(x, e) : 0;
    }
    set_totals(m, s, msgs, bytes);
    find_oldest(s);
}

void fold_remove(struct manifest *m, struct tier_segment *s, const struct index_entry *e)
{
    uint32_t size = index_size(s->index, e);
    set_totals(m, s, s->msgs - 1, s->bytes - size);
    find_oldest(s);
    if (s->last <= m->split && m->observer.removed != NULL)
        m->observer.removed(m->observer.ctx, s->index->subjects[e->subject].text, e->seq, size);
}

/* ---- cutting ---- */

void fold_cut_front(struct manifest *m, struct tier_segment *s, uint64_t below)
{
    s->removals++;
    if (below > s->last) {
        set_totals(m, s, 0, 0);
    } else if (s->index == NULL) {
        s->oldest = below;
        manifest_set_stale(m, s, true);
    }
    while (s->index != NULL && s->msgs > 0 && s->oldest < below)
        fold_remove(m, s, &s->index->entries[index_position(s->index, s->oldest++)]);
}

static bool cut_by_index(struct manifest *m, struct tier_segment *s, slice filter, uint64_t below)
{
    const struct segment_index *x = s->index;
    uint64_t before = s->msgs;
    const struct index_span span = index_subjects_for(x, filter);
    for (struct index_subject *u = span.first; u < span.end; u++) {
        uint32_t i = store_subject_matches(u->text, filter) ? u->first : UINT32_MAX;
        for (; i < x->count && x->entries[i].seq < below; i = x->entries[i].next) {
            if (!segment_has(s, &x->entries[i]))
                continue;
            u->cut = x->entries[i].seq + 1;
            fold_remove(m, s, &x->entries[i]);
        }
    }
    return s->msgs < before;
}

enum effect { MISSED, UNKNOWN, HIT };

static enum effect cut_segment(struct manifest *m, struct tier_segment *s, slice filter, uint64_t below)
{
    struct tier_tally gone = {s->msgs, s->bytes, s->oldest, s->last};
    if (s->index != NULL)
        return cut_by_index(m, s, filter, below) ? HIT : MISSED;
    bool known = fold_all_match(m, (struct store_filter){.subjects = &filter, .count = 1}) ||
                 (m->observer.knows != NULL && m->observer.knows(m->observer.ctx, s, filter, &gone));
    if (known && (gone.msgs == 0 || gone.first >= below))
        return MISSED;
    bool is_counted = known && gone.last < below && gone.msgs <= s->msgs && gone.bytes <= s->bytes;
    manifest_set_stale(m, s, s->stale || !is_counted || gone.first == s->oldest);
    if (is_counted)
        set_totals(m, s, s->msgs - gone.msgs, s->bytes - gone.bytes);
    return known ? HIT : UNKNOWN;
}

bool fold_cut(struct manifest *m, slice filter, uint64_t below, uint64_t from)
{
    bool is_literal = !store_subject_has_wildcard(filter), hit = from != 0;
    struct table *cuts = is_literal ? &m->folding.cuts : &m->folding.wildcard_cuts;
    const struct tier_cut *earlier = table_get(cuts, filter);
    if (below == 0)
        return false;
    const struct store_range gone = {0, below - 1};
    struct store_range range = fold_bounds(m, filter);
    /* For a literal subject the sequence bounds are narrowed only after the segments are cut, because the
     * manifest's observer still reads the old bounds. */
    bool trims_first = !is_literal && m->folding.shift == 0;
    if (trims_first)
        range = apply_removal_to_ends(m, filter, false, gone);
    range = (struct store_range){max_u64(range.first, earlier != NULL ? earlier->below : 0),
                                 min_u64(range.last, gone.last)};
    for (size_t i = manifest_position(m, range.first);
         range.first <= range.last && i < m->count && m->segments[i]->first <= range.last; i++) {
        struct tier_segment *s = m->segments[i];
        enum effect effect = s->folded && s->msgs > 0 ? cut_segment(m, s, filter, below) : MISSED;
        if (effect == MISSED)
            continue;
        s->hides = true;
        s->removals++;
        hit |= effect == HIT;
        from = from == 0 ? s->first : min_u64(from, s->first);
    }
    if (!trims_first)
        (void)apply_removal_to_ends(m, filter, is_literal, gone);
    if (from != 0)
        add_cut(m, cuts, filter, from, below, hit);
    return from != 0;
}

/* ---- folding ---- */

/* Adds the cuts that the segment's rows imply to the table. Release 0.3.0 recorded a cut only in the rows. */
static bool recover_cuts(struct manifest *m, struct tier_segment *s)
{
    const struct segment_index *x = s->index;
    for (const struct index_entry *e = x->entries; e < x->entries + x->count; e++) {
        slice subject = x->subjects[e->subject].text;
        if (segment_has(s, e) || !segment_may_have(s, e->seq) || e->seq < fold_cut_of(m, subject))
            continue;
        if (!fold_reserve_cut(m, subject))
            return false;
        add_cut(m, &m->folding.cuts, subject, s->first, e->seq + 1, true);
        s->hides = true;
    }
    return true;
}

/* Folds the segment. Returns false on allocation failure. The ends are then wider than necessary, which does
 * no harm. */
static bool fold(struct manifest *m, struct tier_segment *s, size_t budget)
{
    struct folding *f = &m->folding;
    uint64_t msgs = s->msgs, bytes = s->bytes;
    if (s->index != NULL && s->bytes != s->written_bytes && !recover_cuts(m, s))
        return false;
    for (const struct tier_row *row = s->rows; row < s->rows + s->row_count; row++) {
        slice subject = row->subject->item.key;
        widen_shape(f, subject);
        if (row->msgs > 0 && fold_tracks(m, subject))
            widen_ends(m, subject, (struct store_range){row->first, row->last}, false);
    }
    manifest_retire_rows(m, s);
    fold_enter(m, s, msgs, bytes);
    if (s->index != NULL)
        fold_recount(m, s);
    for (bool pruned = false; f->ends_size > budget && f->shift < SHIFT_MAX; pruned = true) {
        f->shift += pruned;
        table_sweep(&f->ends, keep_tracked, m);
    }
    return true;
}

enum store_rc fold_next(struct manifest *m, size_t budget, struct tier_segment **segment)
{
    size_t share =
        m->segments_size > MANIFEST_SIZE_MAX / 4 ? ROWS_BASE : ROWS_BASE + ROWS_PER_SEGMENT * m->count;
    struct tier_segment *s = NULL;
    if (!m->modern || m->rows_size <= min_u64(share, budget))
        return STORE_EOF;
    for (size_t i = 0; i < m->count; i++) {
        if (m->segments[i]->row_count > 0 && (s == NULL || m->segments[i]->rows_size > s->rows_size))
            s = m->segments[i];
    }
    if (s == NULL || s->last > m->confirmed)
        return STORE_EOF;
    *segment = s;
    if (s->index == NULL && s->msgs > 0 &&
        (s->stale || (s->layout.summary_len == 0 && s->bytes != s->written_bytes)))
        return STORE_AGAIN;
    return fold(m, s, budget) ? STORE_OK : STORE_NO_MEMORY;
}

/* ---- bytes: three lists of entries, each ended by an empty text ---- */

static void put_entry(struct byte_buf *out, slice text, uint64_t first, uint64_t last, bool flag)
{
    buf_counted(out, text);
    buf_uv(out, first);
    buf_uv(out, (last - first) << 1 | flag);
}

static void put_cuts(const struct table *t, struct byte_buf *out)
{
    for (const struct tier_cut *c = table_item_after(t, NULL); c != NULL; c = table_item_after(t, &c->item))
        put_entry(out, c->item.key, c->from, c->below, c->hit);
    buf_uv(out, 0);
}

void fold_encode(const struct manifest *m, struct byte_buf *out)
{
    buf_uv(out, m->folding.shift);
    buf_counted(out, slice_str(m->folding.shape));
    for (const struct tier_ends *e = NULL; (e = fold_next_ends(m, e)) != NULL;)
        put_entry(out, e->item.key, e->first, e->last, e->unsure);
    buf_uv(out, 0);
    put_cuts(&m->folding.cuts, out);
    put_cuts(&m->folding.wildcard_cuts, out);
}

static bool take_entries(struct manifest *m, struct byte_reader *r, struct table *t)
{
    for (slice text; (text = take_counted(r)).len > 0;) {
        uint64_t first = take_at_most(r, STORE_SEQUENCE_MAX);
        uint64_t rest = take_at_most(r, 2 * (STORE_SEQUENCE_MAX + 1 - first) + 1), last = first + rest / 2;
        bool is_cut = t != &m->folding.ends, flag = rest % 2 != 0;
        r->bad |= first == 0 || (!is_cut && text.len > STORE_SUBJECT_MAX);
        if (!is_cut)
            widen_ends(m, text, (struct store_range){first, last}, flag);
        else if (fold_reserve_cut(m, text))
            add_cut(m, t, text, first, last, flag);
        else
            return false;
    }
    return true;
}

bool fold_decode(struct manifest *m, struct byte_reader *r)
{
    struct folding *f = &m->folding;
    f->shift = (unsigned)take_at_most(r, SHIFT_MAX);
    slice shape = take_bytes(r, take_at_most(r, sizeof f->shape - 1));
    memcpy(f->shape, slice_ptr(shape), shape.len);
    return take_entries(m, r, &f->ends) && take_entries(m, r, &f->cuts) &&
           take_entries(m, r, &f->wildcard_cuts);
}

static uint32_t digest_of(const struct table *t)
{
    uint32_t sum = 0;
    for (const struct tier_cut *c = table_item_after(t, NULL); c != NULL; c = table_item_after(t, &c->item))
        sum += (crc32c(c->item.key) | 1) * (uint32_t)c->below;
    return sum;
}

uint32_t fold_digest(const struct manifest *m)
{
    return digest_of(&m->folding.cuts) + digest_of(&m->folding.wildcard_cuts);
}
