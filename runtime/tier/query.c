/* Counts and subjects, as the sum of the remote segments and the local store. */
#include "tier/tier_private.h"

#include "base/turn_work.h"
#include "store/match_ends.h"

static struct subject_index *local_index(const struct tier *t)
{
    return t->local->ops->index(t->local);
}

static void add_state(struct store_subject_state *sum, struct store_subject_state part)
{
    if (part.msgs == 0)
        return;
    sum->first = sum->msgs == 0 ? part.first : min_u64(sum->first, part.first);
    sum->last = sum->msgs == 0 ? part.last : max_u64(sum->last, part.last);
    sum->msgs += part.msgs;
}

/* ---- totals ---- */

static bool count_if_remote(void *ctx, slice text, struct subject_entry *)
{
    struct tier *t = ctx;
    const struct tier_subject *subject = table_get(&t->manifest.subjects, text);
    t->shared_subjects += subject != NULL && subject->remote_msgs > 0;
    return true;
}

void tier_state(struct store *s, struct store_state *st)
{
    TURN_EXEMPT(); /* The manifest and the local store must be read at the same instant. */
    struct tier *t = tier_of(s);
    const struct manifest *m = &t->manifest;
    store_state(t->local, st);
    if (m->uploaded > 0 && st->last == m->uploaded)
        /* The manifest supplies the timestamp, because the local store may never have had this message. */
        st->last_ts = m->uploaded_ts;
    uint64_t lacking_bytes, lacking = tier_count_missing_locally(t, &lacking_bytes);
    if (m->remote_msgs == 0 && lacking == 0)
        return;
    if (!t->shared_known && local_index(t) != NULL) {
        t->shared_known = true;
        t->shared_subjects = 0;
        t->local_subjects = st->num_subjects;
        subject_index_match(local_index(t), NULL, 0, count_if_remote, t);
    }
    struct tier_segment *const *oldest = m->segments;
    while ((*oldest)->msgs == 0)
        oldest++;
    st->first = (*oldest)->oldest;
    st->first_ts = (*oldest)->oldest_ts;
    st->msgs += m->remote_msgs + lacking;
    st->msgs = min_u64(st->msgs, st->last - st->first + 1); /* The count of a stale segment is too high. */
    /* `lacking_bytes` is left out: the eviction reports those bytes later, so the quota would count them
     * twice. */
    st->bytes += m->remote_bytes;
    st->num_subjects += m->remote_subjects - t->shared_subjects;
    st->num_deleted = st->last - st->first + 1 - st->msgs;
}

uint64_t tier_folded_subjects(struct tier *t)
{
    TURN_EXEMPT(); /* The work is bounded by the size limit of the table of folded subjects (folding.ends). */
    const struct manifest *m = &t->manifest;
    struct subject_index *local = local_index(t);
    uint64_t count = 0;
    for (const struct tier_ends *e = NULL; m->remote_msgs > 0 && (e = fold_next_ends(m, e)) != NULL;) {
        const struct tier_subject *subject = table_get(&m->subjects, e->item.key);
        count += e->first <= m->split && (subject == NULL || subject->remote_msgs == 0) &&
                 (local == NULL || subject_index_find(local, e->item.key) == NULL);
    }
    return min_u64(count << m->folding.shift, m->remote_msgs - m->remote_subjects);
}

/* ---- filters ---- */

/* Returns STORE_MORE if the count needs the index. `last` may be an upper bound. */
static enum store_rc tally_folded(struct tier *t, struct tier_segment *s, struct store_filter f,
                                  uint64_t from, struct store_subject_state *sum)
{
    struct tier_tally x = {s->msgs, s->bytes, s->oldest, s->last};
    enum store_rc rc = f.count == 0 && !s->stale ? STORE_OK
                       : f.count == 0            ? STORE_MORE
                                                 : probe_tally(t, s, f, &x);
    if (rc != STORE_OK || x.msgs == 0 || x.last < from)
        return rc;
    if (x.first < from)
        return STORE_MORE;
    add_state(sum, (struct store_subject_state){x.msgs, x.first, x.last});
    return STORE_OK;
}

enum store_rc tier_tally(struct tier *t, struct tier_segment *s, struct store_filter f, uint64_t from,
                         struct store_subject_state *sum)
{
    struct store_subject_state part = {0};
    const struct tier_row *row = NULL;
    f = s->folded && fold_all_match(&t->manifest, f) ? STORE_ALL : f;
    if (f.count == 0 && !s->stale && s->msgs == s->last - s->oldest + 1 && from <= s->last) {
        from = max_u64(from, s->oldest);
        add_state(sum, (struct store_subject_state){s->last - from + 1, from, s->last});
        return STORE_OK;
    }
    while ((row = segment_next_match(s, f, row)) != NULL && (row->last < from || row->first >= from))
        add_state(&part,
                  (struct store_subject_state){row->last < from ? 0 : row->msgs, row->first, row->last});
    if (row == NULL)
        add_state(sum, part);
    enum store_rc rc = s->folded ? tally_folded(t, s, f, from, sum) : row == NULL ? STORE_OK : STORE_MORE;
    if (rc != STORE_MORE)
        return rc;
    rc = tier_want_index(t, s);
    if (rc != STORE_OK)
        return rc;
    for (size_t i = index_position(s->index, from); i < s->index->count; i++) {
        const struct index_entry *e = &s->index->entries[i];
        add_state(sum, (struct store_subject_state){segment_matches(s, f, e), e->seq, e->seq});
    }
    return STORE_OK;
}

/* Adds the remote matches from `from` on to *sum. Without `exact`, a stale segment adds its upper bounds, and
 * a folded one is left out. */
static enum store_rc tally_remote(struct tier *t, struct store_filter f, uint64_t from, bool exact,
                                  struct store_subject_state *sum)
{
    const struct manifest *m = &t->manifest;
    enum store_rc rc = STORE_OK;
    if (from > m->split)
        return rc;
    f = tier_plain_filter(f);
    const struct store_range bounds = tier_bounds(t, f);
    for (size_t i = manifest_position(m, max_u64(from, bounds.first));
         rc == STORE_OK && i < m->count && m->segments[i]->first <= bounds.last; i++) {
        struct tier_segment *s = m->segments[i];
        if (s->folded && !exact)
            continue;
        rc = exact && s->stale && segment_next_match(s, f, NULL) != NULL ? tier_want_index(t, s)
                                                                         : tier_tally(t, s, f, from, sum);
        if (rc == STORE_AGAIN)
            probe_ahead(t, i, true, f, bounds);
    }
    return rc;
}

static bool may_be_folded(const struct tier *t, slice filter)
{
    return fold_bounds(&t->manifest, filter).first <= t->manifest.split;
}

enum store_rc tier_filtered_state(struct store *s, slice filter, uint64_t from,
                                  struct store_subject_state *st)
{
    struct tier *t = tier_of(s);
    enum store_rc rc = may_be_folded(t, filter) || tier_awaits_eviction(t, from)
                           ? STORE_UNAVAILABLE
                           : store_filtered_state(t->local, filter, from, st);
    return rc == STORE_OK
               ? tally_remote(t, (struct store_filter){.subjects = &filter, .count = 1}, from, false, st)
               : rc;
}

/* Returns the number of a subject's remote messages, and their first and last sequences. It reads only the
 * subject's first and last rows, because a publish may call it. */
static struct store_subject_state remote_state(const struct manifest *m, struct tier_subject *subject)
{
    const struct tier_row *first = NULL, *last = NULL;
    if (subject == NULL || subject->remote_msgs == 0)
        return (struct store_subject_state){0};
    for (size_t i = manifest_position(m, subject->low); first == NULL; i++)
        first = segment_row(m->segments[i], subject->item.key);
    subject->low = first->first;
    size_t end = (size_t)min_u64(manifest_position(m, subject->high) + 1, manifest_position(m, m->split + 1));
    while (last == NULL)
        last = segment_row(m->segments[--end], subject->item.key);
    return (struct store_subject_state){subject->remote_msgs, first->first, last->last};
}

enum store_rc tier_subject_state(struct store *s, slice subject, struct store_subject_state *st)
{
    struct tier *t = tier_of(s);
    enum store_rc rc = may_be_folded(t, subject) || tier_awaits_eviction(t, 0)
                           ? STORE_UNAVAILABLE
                           : store_subject_state(t->local, subject, st);
    if (rc == STORE_NOT_FOUND)
        *st = (struct store_subject_state){0};
    else if (rc != STORE_OK)
        return rc;
    add_state(st, remote_state(&t->manifest, table_get(&t->manifest.subjects, subject)));
    return st->msgs > 0 ? STORE_OK : STORE_NOT_FOUND;
}

/* Adds the bounds of the subject's sequences in folded segments to *st, where they count as one message.
 * Returns true if st->last is then only an upper bound. */
static bool add_ends(const struct manifest *m, slice subject, struct store_subject_state *st)
{
    const struct tier_ends *e = fold_ends(m, subject);
    if (e == NULL || e->first > m->split)
        return false;
    add_state(st, (struct store_subject_state){1, e->first, min_u64(e->last, m->split)});
    return e->last >= st->last && (e->unsure || e->last > m->split);
}

/* Raises *last to the last match in the uploaded segments whose messages the local store partly lacks. The
 * segments' rows know those messages, so a publish need not wait for their eviction. */
static enum store_rc raise_by_incomplete(const struct tier *t, slice filter, uint64_t *last)
{
    const struct manifest *m = &t->manifest;
    const struct store_filter f = {.subjects = &filter, .count = 1};
    for (size_t i = tier_end_of_incomplete(t); i-- > 0 && m->segments[i]->last > max_u64(m->split, *last);) {
        if (m->segments[i]->folded)
            return STORE_UNAVAILABLE;
        for (const struct tier_row *row = NULL; (row = segment_next_match(m->segments[i], f, row)) != NULL;)
            *last = max_u64(*last, row->last);
    }
    return STORE_OK;
}

enum store_rc tier_last_of(struct tier *t, slice filter, bool may_wait, uint64_t *last)
{
    const struct manifest *m = &t->manifest;
    struct store_subject_state st = {0};
    bool is_literal = !store_subject_has_wildcard(filter);
    enum store_rc rc = is_literal ? store_subject_state(t->local, filter, &st)
                                  : store_match_ends(t->local, filter, NULL, &st.last);
    *last = rc == STORE_OK && (!is_literal || st.msgs > 0) ? st.last : 0;
    if ((rc == STORE_OK || rc == STORE_NOT_FOUND) && tier_awaits_eviction(t, *last))
        rc = raise_by_incomplete(t, filter, last);
    if (*last > 0 || (rc != STORE_OK && rc != STORE_NOT_FOUND))
        return rc;
    st = remote_state(m, is_literal ? table_get(&m->subjects, filter) : NULL);
    rc = is_literal ? STORE_OK
                    : tally_remote(t, (struct store_filter){.subjects = &filter, .count = 1}, 0, false, &st);
    uint64_t in_rows = st.last;
    if (rc == STORE_OK && (!is_literal || !fold_tracks(m, filter) || add_ends(m, filter, &st)))
        rc = probe_last(t, filter, (struct store_range){in_rows + 1, m->split}, may_wait, &st.last);
    *last = max_u64(in_rows, st.last);
    return rc == STORE_AGAIN && tier_store_is_unavailable(tier_store(t)) ? STORE_UNAVAILABLE : rc;
}

/* ---- the index of all subjects. For folded segments it has only sequence bounds, and no counts. ---- */

/* Adds a subject to t->merged, with its local state (`local`, which may be NULL) and its remote state
 * combined. */
static bool put_merged(void *ctx, slice subject, struct subject_entry *local)
{
    struct tier *t = ctx;
    struct store_subject_state remote = remote_state(&t->manifest, table_get(&t->manifest.subjects, subject));
    bool stale = add_ends(&t->manifest, subject, &remote) || t->manifest.stale_count > 0;
    struct subject_entry e =
        local != NULL ? *local : (struct subject_entry){.last = remote.last, .last_bound = stale};
    if (remote.msgs > 0) {
        e.msgs += remote.msgs;
        e.first = remote.first;
        e.first_bound = stale || t->manifest.folding.segments > 0;
    }
    return subject_index_put(t->merged, subject, &e);
}

struct subject_index *tier_index(struct store *s)
{
    TURN_EXEMPT(); /* The manifest and the local store must be read at the same instant. */
    struct tier *t = tier_of(s);
    struct subject_index *local = local_index(t);
    if (t->manifest.remote_msgs == 0 || local == NULL)
        return local;
    if (t->merged != NULL)
        return t->merged;
    t->merged = subject_index_new_like(local);
    bool ok = subject_index_match(local, NULL, 0, put_merged, t);
    for (const struct tier_subject *r = table_item_after(&t->manifest.subjects, NULL); ok && r != NULL;
         r = table_item_after(&t->manifest.subjects, &r->item))
        ok = r->remote_msgs == 0 || subject_index_find(local, r->item.key) != NULL ||
             put_merged(t, r->item.key, NULL);
    for (const struct tier_ends *e = NULL; ok && (e = fold_next_ends(&t->manifest, e)) != NULL;)
        ok = e->first > t->manifest.split || subject_index_find(t->merged, e->item.key) != NULL ||
             put_merged(t, e->item.key, NULL);
    if (!ok) {
        subject_index_free(t->merged);
        t->merged = NULL;
    }
    return t->merged;
}

enum store_rc tier_learn_ends(struct store *s, uint64_t seq)
{
    struct tier *t = tier_of(s);
    enum store_rc rc = t->local->ops->learn_ends(t->local, seq);
    if (rc == STORE_MORE) {
        subject_index_free(t->merged);
        t->merged = NULL;
    }
    return rc;
}

/* ---- each subject ---- */

struct subject_visit {
    store_subject_fn fn;
    void *ctx;
};

static bool visit_subject(void *ctx, slice subject, struct subject_entry *e)
{
    const struct subject_visit *v = ctx;
    return v->fn(v->ctx, subject, &(struct store_subject_state){e->msgs, e->first, e->last});
}

/* The reported first and last sequences may be only bounds. */
enum store_rc tier_subjects(struct store *s, slice filter, store_subject_fn fn, void *ctx)
{
    struct subject_index *all;
    enum store_rc rc = tier_index_for(s, filter, true, true, &all);
    if (rc == STORE_OK && all != NULL)
        subject_index_match(all, &filter, 1, visit_subject, &(struct subject_visit){fn, ctx});
    return rc;
}

struct subject_list {
    struct tier *tier;
    struct store_filter earlier; /* The filters whose matches are in the list already. */
    struct byte_buf entries;     /* Each entry is a subject and an upper bound of its last sequence. */
};

static bool list_subject(void *ctx, slice text, struct subject_entry *e)
{
    struct subject_list *l = ctx;
    if (e->first <= l->tier->manifest.split &&
        (l->earlier.count == 0 || !store_filter_matches(l->earlier, text))) {
        buf_counted(&l->entries, text);
        buf_uv(&l->entries, e->last);
    }
    return true;
}

/* Lists the subjects that may have remote matches. They are copied, because a read that finds damage changes
 * the index. */
static enum store_rc list_remote(struct tier *t, struct store_filter f, struct subject_list *l)
{
    struct subject_index *x;
    enum store_rc rc = STORE_OK;
    if (t->manifest.folding.shift == 0) {
        x = tier_index(tier_store(t));
        l->entries.failed =
            x == NULL || !subject_index_match(x, f.subjects, f.count, list_subject, l) || l->entries.failed;
    }
    for (size_t i = 0; t->manifest.folding.shift > 0 && rc == STORE_OK && i < max_u64(f.count, 1); i++) {
        l->earlier = (struct store_filter){.subjects = f.subjects, .count = i};
        rc = census_remote(t, f.count > 0 ? f.subjects[i] : SLICE_EMPTY, &x);
        if (rc == STORE_OK)
            subject_index_match(x, NULL, 0, list_subject, l);
    }
    return l->entries.failed ? STORE_NO_MEMORY : rc;
}

/* ---- the last message of each subject ---- */

struct lasts {
    uint64_t min_seq, max_seq;
    size_t allowed; /* The most subjects that the result may have, or 0 for no limit. */
    uint64_t all;   /* The number of subjects that have a message up to max_seq. */
    uint64_t local; /* The number of local results from min_seq on. */
    struct byte_buf
        remote; /* The sequences of the remote results. find_last_per_subject sorts them at its end. */
};

static size_t remote_count(const struct lasts *l)
{
    return l->remote.len / sizeof(uint64_t);
}

static uint64_t remote_seq(const struct lasts *l, size_t i)
{
    return get_u64(l->remote.ptr + i * sizeof(uint64_t));
}

static bool count_local(void *ctx, uint64_t first, uint64_t)
{
    struct lasts *l = ctx;
    l->all++;
    l->local += first >= l->min_seq;
    return true;
}

static enum store_rc find_remote_last(struct tier *t, slice subject, uint64_t at_most, struct lasts *l)
{
    struct store_subject_state st;
    struct tier_hit hit;
    enum store_rc rc = store_subject_state(t->local, subject, &st);
    if (rc == STORE_OK ? st.first <= l->max_seq : rc != STORE_NOT_FOUND)
        return rc;
    st = remote_state(&t->manifest, table_get(&t->manifest.subjects, subject));
    bool is_tracked = fold_tracks(&t->manifest, subject),
         is_bound = !is_tracked || add_ends(&t->manifest, subject, &st);
    if (!is_tracked)
        st = (struct store_subject_state){1, 1, at_most};
    if (st.msgs == 0)
        return STORE_OK;
    if (is_bound || st.last > l->max_seq || t->manifest.stale_count > 0) {
        rc = tier_find_last(t, (struct store_filter){.subjects = &subject, .count = 1},
                            (struct store_range){st.first, min_u64(st.last, l->max_seq)}, &hit);
        if (rc != STORE_OK)
            return rc == STORE_EOF ? STORE_OK : rc;
        st.last = hit.entry->seq;
    }
    if (st.last >= l->min_seq)
        buf_u64(&l->remote, st.last);
    return ++l->all > l->allowed && l->allowed > 0 ? STORE_TOO_MANY
           : l->remote.failed                      ? STORE_NO_MEMORY
                                                   : STORE_OK;
}

static int ascending(const void *a, const void *b)
{
    return (get_u64(a) > get_u64(b)) - (get_u64(a) < get_u64(b));
}

/* Finds the last message of each subject that matches the filter. It counts the local ones, and lists the
 * sequences of the remote ones in l->remote, which the caller frees in any case. */
static enum store_rc find_last_per_subject(struct tier *t, struct store_filter f, struct lasts *l)
{
    enum store_rc rc = tier_may_read(t, 0)
                           ? store_last_seqs(t->local, f, l->max_seq, l->allowed, count_local, l)
                           : STORE_AGAIN;
    l->max_seq = l->max_seq == 0 ? STORE_SEQUENCE_MAX : l->max_seq;
    struct subject_list list = {.tier = t};
    if (rc == STORE_OK && t->manifest.remote_msgs > 0)
        rc = list_remote(t, f, &list);
    for (struct byte_reader r = byte_reader_of(buf_view(&list.entries));
         rc == STORE_OK && reader_left(&r) > 0;) {
        slice subject = take_counted(&r);
        rc = find_remote_last(t, subject, take_uv(&r), l);
    }
    buf_free(&list.entries);
    if (remote_count(l) > 0)
        qsort(l->remote.ptr, remote_count(l), sizeof(uint64_t), ascending);
    return rc;
}

enum store_rc tier_last_seqs(struct store *s, struct store_filter f, uint64_t max_seq, size_t allowed,
                             store_range_fn fn, void *ctx)
{
    struct lasts l = {.max_seq = max_seq, .allowed = allowed};
    enum store_rc rc = find_last_per_subject(tier_of(s), f, &l);
    bool go_on = rc == STORE_OK;
    for (size_t i = 0; go_on && i < remote_count(&l); i++)
        go_on = fn(ctx, remote_seq(&l, i), remote_seq(&l, i));
    buf_free(&l.remote);
    return go_on ? store_last_seqs(tier_of(s)->local, f, max_seq, 0, fn, ctx) : rc;
}

static enum store_rc load_remote_message(struct tier *t, uint64_t seq, struct store_msg *m)
{
    struct tier_hit hit;
    enum store_rc rc = tier_find_first(t, STORE_ALL, (struct store_range){seq, seq}, &hit);
    return rc == STORE_OK ? tier_want_copy(t, hit.segment, hit.entry, m) : rc;
}

/* Requests all remote messages of the result, so that their downloads overlap. */
static enum store_rc request_all_remote_results(struct tier *t, const struct lasts *l)
{
    struct store_msg m;
    enum store_rc all = STORE_OK;
    for (size_t i = 0; i < remote_count(l) && (all == STORE_OK || all == STORE_AGAIN); i++) {
        enum store_rc rc = load_remote_message(t, remote_seq(l, i), &m);
        all = rc != STORE_OK ? rc : all;
    }
    return all;
}

enum store_rc tier_last_msgs(struct store *s, struct store_filter f, uint64_t min_seq, uint64_t max_seq,
                             size_t allowed, store_msg_fn fn, void *ctx, uint64_t *total)
{
    TURN_EXEMPT(); /* The manifest and the local store must be read at the same instant. */
    struct tier *t = tier_of(s);
    struct lasts l = {.min_seq = min_seq, .max_seq = max_seq, .allowed = allowed};
    struct store_msg m;
    enum store_rc rc = find_last_per_subject(t, f, &l);
    if (rc == STORE_OK)
        rc = request_all_remote_results(t, &l);
    bool go_on = rc == STORE_OK;
    *total = go_on ? remote_count(&l) + l.local : 0;
    for (size_t i = 0; go_on && i < remote_count(&l); i++)
        go_on =
            (rc = load_remote_message(t, remote_seq(&l, i), &m)) == STORE_OK && fn(ctx, &m, *total - i - 1);
    buf_free(&l.remote);
    return go_on ? store_last_msgs(t->local, f, min_seq, max_seq, 0, fn, ctx, &l.local) : rc;
}

/* ---- pending messages ---- */

/* The local count comes first, because it takes several steps and stays correct meanwhile. The remote count
 * then takes a single step. */
enum store_rc tier_pending(struct store *s, struct store_filter f, uint64_t from, bool last_per_subject,
                           size_t budget, struct store_cursor *c)
{
    struct tier *t = tier_of(s);
    struct store_subject_state remote = {0};
    if (last_per_subject) {
        struct lasts l = {.min_seq = from};
        enum store_rc rc = find_last_per_subject(t, f, &l);
        c->count = remote_count(&l) + l.local;
        buf_free(&l.remote);
        return rc;
    }
    enum store_rc rc =
        tier_may_read(t, from) ? store_pending_piece(t->local, f, from, false, budget, c) : STORE_AGAIN;
    if (rc != STORE_OK)
        return rc;
    rc = tally_remote(t, f, from, true, &remote);
    c->count = rc == STORE_OK ? c->count + remote.msgs : 0;
    return rc;
}
