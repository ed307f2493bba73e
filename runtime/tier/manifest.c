/* The segments of a manifest, their counts, and the removal of messages from them. */
#include "store/format/record.h"
#include "base/must.h"
#include "store/subject_index.h"
#include "tier/fold.h"

#include <assert.h>

uint32_t tier_message_size(size_t subject, size_t hdr, size_t data)
{
    return (uint32_t)record_size(subject, hdr, data);
}

/* ---- look-ups ---- */

size_t manifest_position(const struct manifest *m, uint64_t seq)
{
    size_t low = 0, high = m->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (m->segments[middle]->last < seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct tier_segment *manifest_find(const struct manifest *m, uint64_t seq)
{
    size_t at = manifest_position(m, seq);
    return at < m->count && m->segments[at]->first <= seq ? m->segments[at] : NULL;
}

static int by_subject(const void *key, const void *row)
{
    return slice_cmp(*(const slice *)key, ((const struct tier_row *)row)->subject->item.key);
}

struct tier_row *segment_row(const struct tier_segment *s, slice subject)
{
    struct tier_row *row =
        s->folded ? NULL : bsearch(&subject, s->rows, s->row_count, sizeof *row, by_subject);
    return row != NULL && row->msgs > 0 ? row : NULL;
}

/* Returns the position of the first dead range that ends at or after `seq`. */
static size_t dead_position(const struct tier_segment *s, uint64_t seq)
{
    size_t low = 0, high = s->dead_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (s->dead[middle].last < seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool is_dead(const struct tier_segment *s, uint64_t seq)
{
    size_t at = dead_position(s, seq);
    return at < s->dead_count && s->dead[at].first <= seq;
}

bool segment_is_live(const struct tier_segment *s, const struct tier_row *row, uint64_t seq)
{
    return row != NULL && row->msgs > 0 && seq >= row->first && seq <= row->last && !is_dead(s, seq);
}

bool segment_may_have(const struct tier_segment *s, uint64_t seq)
{
    return s->msgs > 0 && seq >= s->oldest && seq <= s->last && !is_dead(s, seq);
}

/* ---- counts ---- */

static void add_remote(struct manifest *m, struct tier_subject *subject, int64_t msgs, int64_t bytes,
                       uint64_t seq)
{
    if (msgs == 0 && bytes == 0)
        return;
    m->remote_subjects -= subject->remote_msgs > 0;
    subject->remote_msgs += (uint64_t)msgs;
    m->remote_subjects += subject->remote_msgs > 0;
    m->remote_msgs += (uint64_t)msgs;
    m->remote_bytes += (uint64_t)bytes;
    if (m->observer.changed != NULL)
        m->observer.changed(m->observer.ctx, subject, msgs, bytes, seq);
}

/* Every change of the counts of a row in the manifest passes through here. `seq` is as in
 * manifest_observer.changed. */
static void set_counts(struct manifest *m, struct tier_segment *s, struct tier_row *row, uint32_t msgs,
                       uint32_t bytes, uint64_t seq)
{
    int64_t more_msgs = (int64_t)msgs - row->msgs, more_bytes = (int64_t)bytes - row->bytes;
    row->msgs = msgs;
    row->bytes = bytes;
    s->msgs += (uint64_t)more_msgs;
    s->bytes += (uint64_t)more_bytes;
    m->msgs += (uint64_t)more_msgs;
    m->bytes += (uint64_t)more_bytes;
    if (s->last <= m->split)
        add_remote(m, row->subject, more_msgs, more_bytes, seq);
}

void manifest_set_stale(struct manifest *m, struct tier_segment *s, bool stale)
{
    m->stale_count = m->stale_count - s->stale + stale;
    s->stale = stale;
}

/* Finds the oldest message after rows have changed. */
static void update_oldest(struct manifest *m, struct tier_segment *s)
{
    if (!s->folded || s->msgs == 0)
        s->oldest = s->last + 1;
    for (size_t i = 0; i < s->row_count; i++) {
        const struct tier_row *row = &s->rows[i];
        if (row->msgs > 0 && row->first < s->oldest) {
            s->oldest = row->first;
            s->oldest_ts = row->first_ts;
        }
    }
    manifest_set_stale(m, s, s->stale && s->msgs > 0);
}

static void recount_row(struct manifest *m, struct tier_segment *s, const struct index_subject *subject)
{
    const struct segment_index *x = s->index;
    struct tier_row *row = subject->row, found = {.first = row->first, .last = row->last};
    for (uint32_t i = subject->first; i < x->count; i = x->entries[i].next) {
        const struct index_entry *e = &x->entries[i];
        if (!segment_is_live(s, row, e->seq))
            continue;
        if (found.msgs++ == 0) {
            found.first = e->seq;
            row->first_ts = e->ts;
        }
        found.last = e->seq;
        found.bytes += index_size(x, e);
    }
    row->first = found.first;
    row->last = found.last;
    set_counts(m, s, row, found.msgs, found.bytes, 0);
}

void segment_note_erase(struct tier_segment *s, uint64_t seq)
{
    enum { ERASURES_SIZE_MAX = 128 };
    if (!s->erased || s->erasures.len > 0)
        buf_uv(&s->erasures, seq);
    if (seq == 0 || s->erasures.failed || s->erasures.len > ERASURES_SIZE_MAX)
        buf_free(&s->erasures);
    s->erased = true;
}

/* Returns true if the object really holds an erased message. Without the index, an erase also marks a segment
 * whose object no longer has the message, as when the log is replayed after a rewrite. */
static bool holds_erased(const struct tier_segment *s)
{
    const struct segment_index *x = s->index;
    for (struct byte_reader r = byte_reader_of(buf_view(&s->erasures)); reader_left(&r) > 0;) {
        uint64_t seq = take_uv(&r);
        if (r.bad || index_position(x, seq) < index_position(x, seq + 1))
            return true;
    }
    for (size_t i = 0; s->erasures.len == 0 && i < s->dead_count; i++) {
        if (index_position(x, s->dead[i].first) < index_position(x, s->dead[i].last + 1))
            return true;
    }
    return index_position(x, s->last + 1) < x->count;
}

void manifest_recount(struct manifest *m, struct tier_segment *s)
{
    if (s->folded && s->index != NULL)
        fold_recount(m, s);
    for (size_t i = 0; s->index != NULL && i < s->index->subject_count; i++) {
        if (s->index->subjects[i].row != NULL)
            recount_row(m, s, &s->index->subjects[i]);
    }
    manifest_set_stale(m, s, s->index == NULL);
    s->erased = s->erased && (s->index == NULL || holds_erased(s));
    if (!s->erased)
        buf_free(&s->erasures);
    update_oldest(m, s);
}

void manifest_attach(struct manifest *m, struct tier_segment *s, struct segment_index *x)
{
    assert(s->index == NULL);
    s->index = x;
    for (size_t i = 0; i < x->subject_count; i++)
        x->subjects[i].row = segment_row(s, x->subjects[i].text);
    manifest_recount(m, s); /* Removals through the index rely on rows that agree with it. */
}

void manifest_raise_split(struct manifest *m, uint64_t split)
{
    assert(split >= m->split);
    for (size_t i = manifest_position(m, m->split + 1); i < m->count && m->segments[i]->last <= split; i++) {
        const struct tier_segment *s = m->segments[i];
        for (size_t r = 0; r < s->row_count; r++)
            add_remote(m, s->rows[r].subject, s->rows[r].msgs, s->rows[r].bytes, 0);
        m->remote_msgs += s->folded ? s->msgs : 0;
        m->remote_bytes += s->folded ? s->bytes : 0;
    }
    m->split = split;
}

/* ---- the list ---- */

struct tier_subject *manifest_intern(struct manifest *m, slice text)
{
    struct tier_subject *subject = table_get(&m->subjects, text);
    if (subject == NULL) {
        subject = must_calloc(1, sizeof *subject + text.len);
        subject->low = UINT64_MAX;
        table_put(&m->subjects, &subject->item,
                  slice_make(memcpy(subject->text, slice_ptr(text), text.len), text.len));
        m->rows_size += SUBJECT_COST + text.len;
    }
    subject->rows++;
    return subject;
}

void manifest_free_rows(struct manifest *m, struct tier_segment *s)
{
    for (size_t i = 0; i < s->row_count; i++) {
        struct tier_subject *subject = s->rows[i].subject;
        if (--subject->rows > 0)
            continue;
        m->rows_size -= SUBJECT_COST + subject->item.key.len;
        table_drop(&m->subjects, &subject->item);
        free(subject);
    }
    free(s->rows);
    s->rows = NULL;
    s->row_count = 0;
}

void manifest_retire_rows(struct manifest *m, struct tier_segment *s)
{
    for (size_t i = 0; i < s->row_count; i++)
        set_counts(m, s, &s->rows[i], 0, 0, 0);
    for (size_t i = 0; s->index != NULL && i < s->index->subject_count; i++)
        s->index->subjects[i].row = NULL;
    m->rows_size -= ROW_COST * s->row_count;
    manifest_free_rows(m, s);
}

void manifest_free_segment(struct manifest *m, struct tier_segment *s)
{
    if (s == NULL)
        return;
    manifest_free_rows(m, s);
    free(s->dead);
    buf_free(&s->erasures);
    free(s);
}

void manifest_free(struct manifest *m)
{
    for (size_t i = 0; i < m->count; i++)
        manifest_free_segment(m, m->segments[i]);
    table_free_items(&m->subjects);
    fold_free(&m->folding);
    free(m->segments);
    free(m->garbage);
    *m = (struct manifest){0};
}

void manifest_reserve(struct manifest *m, size_t more)
{
    m->segments = must_realloc(m->segments, (m->count + 1) * sizeof(struct tier_segment *));
    m->garbage = must_realloc(m->garbage, (m->garbage_count + more + 1) * sizeof *m->garbage);
}

static size_t cost_of(const struct tier_segment *s)
{
    return SEGMENT_COST + ((s->layout.flags & SEGMENT_SEALED) != 0 ? TIER_KEY_SIZE : 0);
}

void manifest_insert(struct manifest *m, struct tier_segment *s)
{
    size_t at = manifest_position(m, s->first);
    assert(at == m->count || m->segments[at]->first > s->last);
    memmove(&m->segments[at + 1], &m->segments[at], (m->count++ - at) * sizeof(struct tier_segment *));
    m->segments[at] = s;
    m->segments_size += cost_of(s);
    m->rows_size += ROW_COST * s->row_count;
    m->stale_count += s->stale;
    if (s->folded)
        fold_enter(m, s, s->msgs, s->bytes);
    for (size_t i = 0; i < s->row_count; i++) {
        struct tier_row *row = &s->rows[i];
        s->rows_size += (uint32_t)(ROW_COST + row->subject->item.key.len);
        const struct tier_row given = *row;
        row->subject->low = row->first < row->subject->low ? row->first : row->subject->low;
        row->subject->high = row->last > row->subject->high ? row->last : row->subject->high;
        row->msgs = row->bytes = 0;
        set_counts(m, s, row, given.msgs, given.bytes, 0);
    }
    update_oldest(m, s);
}

void manifest_discard(struct manifest *m, struct tier_object *o, bool urgent)
{
    if (o->version != 0)
        m->garbage[m->garbage_count++] =
            (struct tier_garbage){.object = *o, .range = {0, STORE_SEQUENCE_MAX}, .urgent = urgent};
    *o = (struct tier_object){0};
}

void manifest_discard_pending(struct manifest *m)
{
    for (; m->pending_more > 0; m->pending_more--, m->pending.nonce++) {
        struct tier_object o = m->pending;
        manifest_discard(m, &o, false);
    }
    manifest_discard(m, &m->pending, m->pending.is_checkpoint);
}

void manifest_branch(struct manifest *m, uint32_t recovery, uint64_t owner)
{
    struct tier_object root = tier_root(m->owner);
    manifest_discard(m, &root, true);
    manifest_discard_pending(m);
    manifest_discard(m, &m->checkpoint, false);
    for (size_t i = 0; i < m->garbage_count; i++)
        m->garbage[i].released = 0;
    m->modern = true;
    m->standing = TIER_WRITER;
    m->recoveries = recovery;
    m->owner = owner;
    m->version = m->reshaped = max_u64(m->version, (uint64_t)recovery << 32);
}

bool manifest_mark_erased_objects(struct manifest *m, uint64_t seq)
{
    bool any = false;
    size_t at = manifest_position(m, seq);
    for (size_t i = 0; i < at; i++) {
        any |= m->segments[i]->shortened;
        m->segments[i]->erased |= m->segments[i]->shortened;
    }
    for (size_t i = 0; i < m->garbage_count; i++) {
        struct tier_garbage *g = &m->garbage[i];
        if (!g->urgent && !g->object.is_checkpoint && g->range.first <= seq && seq <= g->range.last)
            any = g->urgent = true;
    }
    return any;
}

void manifest_drop(struct manifest *m, size_t from, size_t to)
{
    assert(from <= to && to <= m->count);
    m->reshaped = m->version + 1;
    for (size_t i = from; i < to; i++) {
        struct tier_segment *s = m->segments[i];
        manifest_retire_rows(m, s);
        if (s->folded)
            fold_leave(m, s);
        manifest_set_stale(m, s, false);
        if (m->observer.dropped != NULL)
            m->observer.dropped(m->observer.ctx, s);
        m->segments_size -= cost_of(s);
        m->garbage[m->garbage_count++] =
            (struct tier_garbage){.object = s->object,
                                  .since = m->reshaped,
                                  .range = {s->first, s->shortened ? STORE_SEQUENCE_MAX : s->last},
                                  .urgent = s->erased};
        manifest_free_segment(m, s);
    }
    memmove(&m->segments[from], &m->segments[to], (m->count - to) * sizeof(struct tier_segment *));
    m->count -= to - from;
}

/* ---- removals ---- */

/* Removes the oldest messages through the index. The cost is proportional to their number, which matters
 * because a full stream does this in every turn. */
static void cut_front(struct manifest *m, struct tier_segment *s, uint64_t below)
{
    const struct segment_index *x = s->index;
    for (size_t i = index_position(x, s->oldest); i < x->count; i++) {
        const struct index_entry *e = &x->entries[i];
        struct tier_row *row = x->subjects[e->subject].row;
        if (!segment_is_live(s, row, e->seq))
            continue;
        s->oldest = e->seq;
        s->oldest_ts = e->ts;
        if (e->seq >= below)
            return;
        uint32_t next = e->next;
        while (next < x->count && !segment_is_live(s, row, x->entries[next].seq))
            next = x->entries[next].next;
        if (next < x->count) {
            row->first = x->entries[next].seq;
            row->first_ts = x->entries[next].ts;
        }
        set_counts(m, s, row, row->msgs - 1, row->bytes - index_size(x, e), e->seq);
    }
}

/* Cuts those of the `count` rows that match the filter. Returns whether one has changed. */
static bool cut_rows(struct manifest *m, struct tier_segment *s, struct tier_row *rows, size_t count,
                     slice filter, uint64_t below)
{
    bool any = false, partial = false;
    for (size_t i = 0; i < count; i++) {
        struct tier_row *row = &rows[i];
        if (row->msgs == 0 || row->first >= below ||
            (filter.len > 0 && !store_subject_matches(row->subject->item.key, filter)))
            continue;
        any = true;
        partial |= row->last >= below;
        if (row->last >= below)
            row->first = below;
        else
            set_counts(m, s, row, 0, 0, row->msgs == 1 && !s->stale ? row->first : 0);
    }
    if (partial)
        manifest_recount(m, s);
    else if (any)
        update_oldest(m, s);
    return any;
}

/* Removes a literal subject's messages below `below` from the rows. Returns the first sequence of the first
 * segment that has changed, or 0. cut_matches does the same for a wildcard or empty filter. */
static uint64_t cut_subject(struct manifest *m, slice text, uint64_t below)
{
    struct tier_subject *subject = table_get(&m->subjects, text);
    uint64_t from = 0;
    if (subject == NULL || subject->low >= below)
        return 0;
    for (size_t i = manifest_position(m, subject->low);
         i < m->count && m->segments[i]->first < below && m->segments[i]->first <= subject->high; i++) {
        struct tier_segment *s = m->segments[i];
        struct tier_row *row = segment_row(s, text);
        if (!cut_rows(m, s, row, row != NULL, SLICE_EMPTY, below))
            continue;
        s->hides = true;
        from = from == 0 ? s->first : from;
    }
    subject->low = below;
    return from;
}

static uint64_t cut_matches(struct manifest *m, slice filter, uint64_t below)
{
    uint64_t from = 0;
    for (size_t i = 0; i < m->count && m->segments[i]->first < below; i++) {
        struct tier_segment *s = m->segments[i];
        if (s->msgs == 0 || s->oldest >= below)
            continue;
        if (filter.len == 0 && s->folded)
            fold_cut_front(m, s, below);
        else if (filter.len == 0 && s->index != NULL && below <= s->last)
            cut_front(m, s, below);
        else if (!cut_rows(m, s, s->rows, s->row_count, filter, below))
            continue;
        s->hides |= filter.len > 0;
        from = from == 0 ? s->first : from;
    }
    return from;
}

bool manifest_cut(struct manifest *m, slice filter, uint64_t below)
{
    uint64_t from = filter.len > 0 && !store_subject_has_wildcard(filter) ? cut_subject(m, filter, below)
                                                                          : cut_matches(m, filter, below);
    bool any = filter.len > 0 ? fold_cut(m, filter, below, from) : from != 0;
    if (filter.len == 0)
        m->folding.floor = max_u64(m->folding.floor, min_u64(below, m->uploaded + 1));
    m->removals += any;
    return any;
}

bool segment_reserve_dead(struct tier_segment *s)
{
    if (s->dead_count < s->dead_cap)
        return true;
    struct store_range *dead = realloc(s->dead, (s->dead_count + 1) * sizeof *dead);
    if (dead == NULL)
        return false;
    s->dead = dead;
    s->dead_cap = s->dead_count + 1;
    return true;
}

bool segment_add_dead(struct tier_segment *s, struct store_range r)
{
    assert(s->first <= r.first && r.first <= r.last && r.last <= s->last);
    if (!segment_reserve_dead(s))
        return false;
    struct store_range *dead = s->dead;
    size_t from = dead_position(s, r.first - 1), to = from;
    for (; to < s->dead_count && dead[to].first <= r.last + 1; to++) {
        r.first = dead[to].first < r.first ? dead[to].first : r.first;
        r.last = dead[to].last > r.last ? dead[to].last : r.last;
    }
    memmove(&dead[from + 1], &dead[to], (s->dead_count - to) * sizeof *dead);
    dead[from] = r;
    s->dead_count = s->dead_count + 1 - (to - from);
    return true;
}

bool manifest_remove(struct manifest *m, struct tier_segment *s, uint64_t seq)
{
    const struct index_entry *e = s->index != NULL ? segment_entry(s, seq) : NULL;
    if (!segment_add_dead(s, (struct store_range){seq, seq}))
        return false;
    m->removals++;
    s->removals++;
    fold_note_removed_range(m, e != NULL ? s->index->subjects[e->subject].text : SLICE_EMPTY,
                            (struct store_range){seq, seq});
    if (e != NULL && s->folded) {
        fold_remove(m, s, e);
    } else if (e != NULL) {
        const struct index_subject *subject = &s->index->subjects[e->subject];
        struct tier_row *row = subject->row;
        set_counts(m, s, row, row->msgs - 1, row->bytes - index_size(s->index, e), seq);
        if (seq == row->first || seq == row->last)
            recount_row(m, s, subject);
    }
    manifest_set_stale(m, s, s->index == NULL);
    update_oldest(m, s);
    return true;
}

void manifest_shorten(struct manifest *m, struct tier_segment *s, uint64_t seq)
{
    assert(s->first < seq && seq <= s->last);
    for (size_t i = 0; i < s->row_count; i++) {
        struct tier_row *row = &s->rows[i];
        if (row->first >= seq)
            set_counts(m, s, row, 0, 0, 0);
        else if (row->last >= seq)
            row->last = seq - 1;
    }
    while (s->dead_count > 0 && s->dead[s->dead_count - 1].first >= seq)
        s->dead_count--;
    if (s->dead_count > 0 && s->dead[s->dead_count - 1].last >= seq)
        s->dead[s->dead_count - 1].last = seq - 1;
    s->last = seq - 1;
    s->shortened = true;
    s->removals++;
    if (s->folded && s->oldest >= seq)
        fold_cut_front(m, s, s->oldest);
    manifest_recount(m, s);
}
