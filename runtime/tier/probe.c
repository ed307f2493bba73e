/* Finds the matches of a filter in folded segments (fold.h), from the cheapest source that knows them:
 *
 * 1. The ends of a tracked subject, or the segment's *fingerprints*, rule the segment out. Those are the
 *    sorted hashes of its subjects. They are kept once single untracked subjects are looked up, as publishes
 *    do.
 * 2. The filter's *tally* is in memory.
 * 3. The segment's index is in memory.
 * 4. Some pages of its summary are downloaded, or the index if it has no summary. */
#include "tier/tier_private.h"

#include "base/must.h"
#include "base/turn_work.h"

#define TALLIES_KEPT      (60 * NS_PER_SECOND)
#define RETRY_INTERVAL_NS (100 * TIER_MS)

enum {
    TALLIES_MAX = 1 << 19,
    PROBES_TO_LEARN = 4,
    FOLD_BYTES_PER_CALL = 1 << 20 /* The bytes of rows that one call of tier_fold folds. */
};

struct fingerprints {
    size_t count;
    uint32_t at[];
};

/* The key of a cached tally: the segment's nonce, and two hashes of the filter with secret seeds. */
struct tally_key {
    uint64_t nonce, filter[2];
};

struct kept_tally {
    struct table_item item;
    struct tally_key key;
    struct tier_tally tally;
    uint32_t removals; /* The segment's `removals` when the tally was made. */
    bool used;
};

/* ---- fingerprints ---- */

static uint32_t fingerprint(const struct tier *t, slice subject)
{
    return (uint32_t)hash_bytes(subject, t->manifest.subjects.seed);
}

static int ascending(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

static bool wants_fingerprints(const struct tier *t, const struct tier_segment *s)
{
    const struct ledger *room = &t->service->fingerprints;
    return s->folded && s->fingerprints == NULL && t->manifest.folding.shift > 0 &&
           ledger_used(room) < ledger_limit(room);
}

/* Computes the segment's fingerprints, from `pages` (all pages of the summary) or, if that is NULL, from the
 * index. */
static void compute_fingerprints(struct tier *t, struct tier_segment *s, struct summary_cursor *pages)
{
    SCOPED_BUF all = {0};
    if (!wants_fingerprints(t, s))
        return;
    for (size_t i = 0; pages != NULL ? summary_next_entry(pages) : i < s->index->subject_count; i++) {
        uint32_t one = fingerprint(t, pages != NULL ? buf_view(&pages->subject) : s->index->subjects[i].text);
        buf_bytes(&all, &one, sizeof one);
    }
    if (!all.failed && all.len > 0 && (pages == NULL || pages->rc == STORE_OK))
        s->fingerprints = malloc(sizeof *s->fingerprints + all.len);
    if (s->fingerprints != NULL) {
        s->fingerprints->count = all.len / sizeof(uint32_t);
        qsort(memcpy(s->fingerprints->at, slice_ptr(buf_view(&all)), all.len), s->fingerprints->count,
              sizeof(uint32_t), ascending);
        ledger_take(&t->service->fingerprints, (int64_t)all.len);
    }
}

void probe_learn(struct tier *t, struct tier_segment *s)
{
    compute_fingerprints(t, s, NULL);
}

void probe_forget(struct tier *t, struct tier_segment *s)
{
    if (s->fingerprints != NULL)
        ledger_release(&t->service->fingerprints, (int64_t)(s->fingerprints->count * sizeof(uint32_t)));
    free(s->fingerprints);
    s->fingerprints = NULL;
}

bool probe_may_match(const struct tier *t, const struct tier_segment *s, struct store_filter f)
{
    const struct fingerprints *known = s->fingerprints;
    for (size_t i = 0; s->msgs > 0 && i < f.count; i++) {
        slice filter = f.subjects[i];
        if (known != NULL && filter.len > 0 && !store_subject_has_wildcard(filter) &&
            bsearch(&(uint32_t){fingerprint(t, filter)}, known->at, known->count, sizeof(uint32_t),
                    ascending) == NULL)
            continue;
        const struct store_range bounds = fold_bounds(&t->manifest, filter);
        if (bounds.first <= s->last && bounds.last >= s->oldest)
            return true;
    }
    return s->msgs > 0 && f.count == 0;
}

/* ---- subjects ---- */

static void add_message_to_tally(struct tier_tally *x, uint64_t seq, uint64_t size)
{
    x->first = x->msgs++ == 0 ? seq : x->first;
    x->last = seq;
    x->bytes += size;
}

static enum store_rc visit_index(const struct tier_segment *s, struct store_filter f, probe_fn fn, void *ctx)
{
    const struct segment_index *x = s->index;
    const struct index_span span = index_subjects_for(x, f.count == 1 ? f.subjects[0] : SLICE_EMPTY);
    for (const struct index_subject *u = span.first; u < span.end; u++) {
        struct tier_tally one = {0};
        for (uint32_t i = store_filter_matches(f, u->text) ? u->first : UINT32_MAX; i < x->count;
             i = x->entries[i].next) {
            if (segment_has(s, &x->entries[i]))
                add_message_to_tally(&one, x->entries[i].seq, index_size(x, &x->entries[i]));
        }
        if (one.msgs > 0 && !fn(ctx, u->text, &one))
            return STORE_NO_MEMORY;
    }
    return STORE_OK;
}

static enum store_rc visit_pages(const struct tier *t, const struct tier_segment *s, struct summary_cursor *c,
                                 struct store_filter f, probe_fn fn, void *ctx)
{
    for (summary_rewind(c); summary_next_entry(c);) {
        struct tier_tally one = {0};
        slice subject = buf_view(&c->subject);
        if (subject.len == 0 || !store_filter_matches(f, subject))
            continue;
        for (uint64_t cut = fold_cut_of(&t->manifest, subject); summary_next_record(c);) {
            if (c->seq >= cut && segment_may_have(s, c->seq))
                add_message_to_tally(&one, c->seq, c->size);
        }
        if (one.msgs > 0 && !fn(ctx, subject, &one))
            return STORE_NO_MEMORY;
    }
    return c->rc;
}

enum store_rc probe_subjects(struct tier *t, struct tier_segment *s, struct store_filter f, probe_fn fn,
                             void *ctx)
{
    TURN_EXEMPT(); /* The size of one segment bounds the work. */
    struct summary_cursor *pages = NULL;
    bool whole = true, is_literal = f.count == 1 && !store_subject_has_wildcard(f.subjects[0]);
    bool learns = is_literal && s->probes >= PROBES_TO_LEARN && wants_fingerprints(t, s);
    enum store_rc rc = s->index != NULL || s->layout.summary_len == 0 || s->doubts_summary
                           ? tier_want_index(t, s)
                           : tier_want_pages(t, s, learns ? STORE_ALL : f, &pages, &whole);
    if (rc != STORE_OK || fn == NULL)
        return rc;
    s->probes += is_literal;
    if (whole && is_literal)
        compute_fingerprints(t, s, pages);
    if (pages == NULL)
        return visit_index(s, f, fn, ctx);
    rc = visit_pages(t, s, pages, f, fn, ctx);
    tier_release_pages(pages);
    return rc;
}

/* ---- tallies ---- */

static struct tally_key key_of(const struct tier *t, const struct tier_segment *s, struct store_filter f)
{
    struct tally_key key = {s->object.nonce, {t->manifest.subjects.seed, ~t->manifest.subjects.seed}};
    for (size_t i = 0; i < 2 * f.count; i++)
        key.filter[i % 2] = hash_bytes(f.subjects[i / 2], key.filter[i % 2]);
    return key;
}

static bool add_tally(void *ctx, slice, const struct tier_tally *x)
{
    struct tier_tally *sum = ctx;
    *sum = (struct tier_tally){sum->msgs + x->msgs, sum->bytes + x->bytes,
                               sum->msgs == 0 ? x->first : min_u64(sum->first, x->first),
                               max_u64(sum->last, x->last)};
    return true;
}

/* Counts the live matches of a filter in a folded segment, and caches the result. Without `loads` it starts
 * no download, and returns STORE_UNAVAILABLE if one is needed. */
static enum store_rc tally(struct tier *t, struct tier_segment *s, struct store_filter f, bool loads,
                           struct tier_tally *out)
{
    *out = (struct tier_tally){0};
    if (!probe_may_match(t, s, f))
        return STORE_OK;
    const struct tally_key key = key_of(t, s, f);
    struct kept_tally *kept = table_get(&t->tallies, slice_make(&key, sizeof key));
    if (kept != NULL && (kept->removals == s->removals || kept->tally.msgs == 0)) {
        kept->used = true;
        *out = kept->tally;
        return STORE_OK;
    }
    enum store_rc rc =
        loads || s->index != NULL ? probe_subjects(t, s, f, add_tally, out) : STORE_UNAVAILABLE;
    if (rc != STORE_OK || !loads)
        return rc;
    if (kept == NULL) {
        if (t->tallies.count == TALLIES_MAX)
            table_free_items(&t->tallies);
        kept = must_malloc(sizeof *kept);
        kept->key = key;
        table_put(&t->tallies, &kept->item, slice_make(&kept->key, sizeof key));
    }
    kept->tally = *out;
    kept->removals = s->removals;
    kept->used = true;
    return STORE_OK;
}

bool probe_tally_from_memory(struct tier *t, struct tier_segment *s, struct store_filter f,
                             struct tier_tally *out)
{
    return tally(t, s, f, false, out) == STORE_OK;
}

enum store_rc probe_tally(struct tier *t, struct tier_segment *s, struct store_filter f,
                          struct tier_tally *out)
{
    return tally(t, s, f, true, out);
}

void probe_ahead(struct tier *t, size_t i, bool forward, struct store_filter f, struct store_range range)
{
    const struct manifest *m = &t->manifest;
    struct tier_tally unused;
    bool stalled = t->stalled;
    if (m->folding.segments == 0 || fold_all_match(m, f))
        return;
    for (unsigned n = 0; n < PROBES_AHEAD && (forward ? ++i < m->count : i-- > 0);) {
        struct tier_segment *s = m->segments[i];
        if (s->first > range.last || s->last < range.first)
            break;
        if (!s->folded || !probe_may_match(t, s, f))
            continue;
        /* An index is large, so it counts as several downloads. */
        n += s->layout.summary_len > 0 ? 1 : PROBES_AHEAD / 2;
        /* The search requests the tally again when it gets there. */
        (void)probe_tally(t, s, f, &unused);
    }
    t->stalled = stalled;
}

enum store_rc probe_last(struct tier *t, slice filter, struct store_range range, bool loads, uint64_t *last)
{
    const struct manifest *m = &t->manifest;
    const struct store_filter f = {.subjects = &filter, .count = 1};
    const struct store_range bounds = fold_bounds(m, filter);
    struct tier_tally x = {0};
    enum store_rc rc = STORE_OK;
    range = (struct store_range){max_u64(range.first, bounds.first), min_u64(range.last, bounds.last)};
    size_t i = (size_t)min_u64(manifest_position(m, range.last) + 1, m->count);
    while (rc == STORE_OK && x.msgs == 0 && i-- > 0 && m->segments[i]->last >= range.first) {
        if (m->segments[i]->folded && m->segments[i]->first <= range.last)
            rc = tally(t, m->segments[i], f, loads, &x);
    }
    if (rc == STORE_AGAIN)
        probe_ahead(t, i, false, f, range);
    *last = x.last;
    return rc;
}

/* ---- periodic work ---- */

void tier_fold(struct tier *t)
{
    TURN_EXEMPT(); /* The size of one segment and FOLD_BYTES_PER_CALL bound the work. */
    struct tier_segment *s = NULL;
    enum store_rc rc = STORE_OK;
    for (size_t size = 0; rc == STORE_OK && size < FOLD_BYTES_PER_CALL;
         size += rc == STORE_OK ? s->rows_size + t->manifest.count : 0) {
        rc = fold_next(&t->manifest, atomic_load(&t->service->subject_bytes), &s);
        if (rc == STORE_OK)
            tier_drop_merged(t);
    }
    if (rc == STORE_AGAIN)
        (void)tier_want_index(t, s);
    t->fold_at = rc == STORE_EOF ? TIER_NEVER : t->view.now + (rc == STORE_OK ? TIER_MS : RETRY_INTERVAL_NS);
}

/* Finds the exact last folded sequence of the subjects for which only an upper bound is known, as after the
 * delete of a subject's last message. */
static void resolve_unsure_ends(struct tier *t)
{
    struct manifest *m = &t->manifest;
    struct tier_ends *unsure[64];
    size_t count = 0;
    uint64_t last;
    for (struct tier_ends *e = NULL; count < 64 && (e = fold_next_ends(m, e)) != NULL;) {
        unsure[count] = e;
        count += e->unsure;
    }
    m->folding.has_unsure = count > 0;
    for (size_t i = 0; i < count && probe_last(t, unsure[i]->item.key, (struct store_range){1, UINT64_MAX},
                                               true, &last) == STORE_OK;
         i++) {
        fold_set_exact_last(m, unsure[i], last);
        tier_drop_merged(t);
    }
    t->settle_at = t->view.now + RETRY_INTERVAL_NS;
    tier_turn_in(t, RETRY_INTERVAL_NS);
}

static bool keep_used(void *, struct table_link *link)
{
    struct kept_tally *kept = (struct kept_tally *)link;
    bool used = kept->used;
    kept->used = false;
    if (!used)
        free(kept);
    return used;
}

void probe_turn(struct tier *t)
{
    if (tier_is_time(t, t->fold_at)) {
        tier_fold(t);
        (void)tier_is_time(t, t->fold_at);
    }
    if (t->manifest.folding.has_unsure && t->settings.on && tier_is_time(t, t->settle_at))
        resolve_unsure_ends(t);
    if (t->manifest.stale_count == 0 && t->cuts_reviewed != t->manifest.reshaped) {
        t->cuts_reviewed = t->manifest.reshaped;
        fold_retire_cuts(&t->manifest);
    }
    if (t->tallies.count > 0 && tier_is_time(t, t->tallies_at)) {
        table_sweep(&t->tallies, keep_used, NULL);
        t->tallies_at = t->view.now + TALLIES_KEPT;
        tier_turn_in(t, TALLIES_KEPT);
    }
    census_sweep(t, false);
}
