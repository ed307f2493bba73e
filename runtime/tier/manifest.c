/* The segments of a manifest, their counts, and the removal of messages from them. */
#include "store/format/record.h"
#include "store/subject_index.h"
#include "tier/segment.h"

#include <assert.h>

/* Typical lengths in the encoding. */
enum { SEGMENT_COST = 96, ROW_COST = 18, SUBJECT_COST = 2 };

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
    struct tier_row *row = bsearch(&subject, s->rows, s->row_count, sizeof *row, by_subject);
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

bool segment_is_live(const struct tier_segment *s, const struct tier_row *row, uint64_t seq)
{
    if (row == NULL || row->msgs == 0 || seq < row->first || seq > row->last)
        return false;
    size_t at = dead_position(s, seq);
    return at == s->dead_count || s->dead[at].first > seq;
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

/* Every change of a listed row's counts passes here. `seq` is as in manifest_observer.changed. */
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

static void set_stale(struct manifest *m, struct tier_segment *s, bool stale)
{
    m->stale_count = m->stale_count - s->stale + stale;
    s->stale = stale;
}

/* Finds the oldest message after rows have changed. */
static void review(struct manifest *m, struct tier_segment *s)
{
    s->oldest = s->last + 1;
    for (const struct tier_row *row = s->rows; row < s->rows + s->row_count; row++) {
        if (row->msgs > 0 && row->first < s->oldest) {
            s->oldest = row->first;
            s->oldest_ts = row->first_ts;
        }
    }
    set_stale(m, s, s->stale && s->msgs > 0);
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

/* Without the index, an erase also marks a segment whose object no longer has the message. */
static bool holds_deleted(const struct tier_segment *s)
{
    const struct segment_index *x = s->index;
    for (size_t i = 0; i < s->dead_count; i++) {
        if (index_position(x, s->dead[i].first) < index_position(x, s->dead[i].last + 1))
            return true;
    }
    return index_position(x, s->last + 1) < x->count;
}

void manifest_recount(struct manifest *m, struct tier_segment *s)
{
    for (size_t i = 0; s->index != NULL && i < s->index->subject_count; i++) {
        if (s->index->subjects[i].row != NULL)
            recount_row(m, s, &s->index->subjects[i]);
    }
    set_stale(m, s, s->index == NULL);
    s->erased = s->erased && (s->index == NULL || holds_deleted(s));
    review(m, s);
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
        for (const struct tier_row *row = s->rows; row < s->rows + s->row_count; row++)
            add_remote(m, row->subject, row->msgs, row->bytes, 0);
    }
    m->split = split;
}

/* ---- the list ---- */

struct tier_subject *manifest_intern(struct manifest *m, slice text)
{
    struct tier_subject *subject = table_get(&m->subjects, text);
    if (subject == NULL) {
        subject = calloc(1, sizeof *subject + text.len);
        if (subject == NULL)
            return NULL;
        subject->low = UINT64_MAX;
        table_put(&m->subjects, &subject->item,
                  slice_make(memcpy(subject->text, slice_ptr(text), text.len), text.len));
        m->size += SUBJECT_COST + text.len;
    }
    subject->rows++;
    return subject;
}

void manifest_free_segment(struct manifest *m, struct tier_segment *s)
{
    if (s == NULL)
        return;
    for (size_t i = 0; i < s->row_count; i++) {
        struct tier_subject *subject = s->rows[i].subject;
        if (--subject->rows > 0)
            continue;
        m->size -= SUBJECT_COST + subject->item.key.len;
        table_drop(&m->subjects, &subject->item);
        free(subject);
    }
    free(s->rows);
    free(s->dead);
    free(s);
}

void manifest_free(struct manifest *m)
{
    for (size_t i = 0; i < m->count; i++)
        manifest_free_segment(m, m->segments[i]);
    table_free_items(&m->subjects);
    free(m->segments);
    free(m->garbage);
    *m = (struct manifest){0};
}

bool manifest_reserve(struct manifest *m, size_t more)
{
    struct tier_segment **segments = realloc(m->segments, (m->count + 1) * sizeof(struct tier_segment *));
    if (segments == NULL)
        return false;
    m->segments = segments;
    struct tier_garbage *garbage = realloc(m->garbage, (m->garbage_count + more + 1) * sizeof *garbage);
    if (garbage != NULL)
        m->garbage = garbage;
    return garbage != NULL;
}

void manifest_insert(struct manifest *m, struct tier_segment *s)
{
    size_t at = manifest_position(m, s->first);
    assert(at == m->count || m->segments[at]->first > s->last);
    memmove(&m->segments[at + 1], &m->segments[at], (m->count++ - at) * sizeof(struct tier_segment *));
    m->segments[at] = s;
    m->size += SEGMENT_COST + ROW_COST * s->row_count;
    m->stale_count += s->stale;
    for (struct tier_row *row = s->rows; row < s->rows + s->row_count; row++) {
        const struct tier_row given = *row;
        row->subject->low = row->first < row->subject->low ? row->first : row->subject->low;
        row->subject->high = row->last > row->subject->high ? row->last : row->subject->high;
        row->msgs = row->bytes = 0;
        set_counts(m, s, row, given.msgs, given.bytes, 0);
    }
    review(m, s);
}

void manifest_discard(struct manifest *m, struct tier_object *o, uint64_t since)
{
    if (o->version != 0)
        m->garbage[m->garbage_count++] = (struct tier_garbage){.object = *o, .since = since};
    *o = (struct tier_object){0};
}

void manifest_discard_pending(struct manifest *m)
{
    for (; m->pending_more > 0; m->pending_more--, m->pending.nonce++) {
        struct tier_object o = m->pending;
        manifest_discard(m, &o, 0);
    }
    manifest_discard(m, &m->pending, 0);
}

void manifest_drop(struct manifest *m, size_t from, size_t to)
{
    assert(from <= to && to <= m->count);
    m->reshaped = m->version + 1;
    for (size_t i = from; i < to; i++) {
        struct tier_segment *s = m->segments[i];
        for (size_t r = 0; r < s->row_count; r++)
            set_counts(m, s, &s->rows[r], 0, 0, 0);
        set_stale(m, s, false);
        if (m->observer.dropped != NULL)
            m->observer.dropped(m->observer.ctx, s);
        m->size -= SEGMENT_COST + ROW_COST * s->row_count;
        manifest_discard(m, &s->object, m->reshaped);
        manifest_free_segment(m, s);
    }
    memmove(&m->segments[from], &m->segments[to], (m->count - to) * sizeof(struct tier_segment *));
    m->count -= to - from;
}

/* ---- removals ---- */

/* Removes the oldest messages through the index. The cost is their number, because a full stream does this in
 * every turn. */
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
        review(m, s);
    return any;
}

static bool cut_subject(struct manifest *m, slice text, uint64_t below)
{
    struct tier_subject *subject = table_get(&m->subjects, text);
    bool any = false;
    if (subject == NULL || subject->low >= below)
        return false;
    for (size_t i = manifest_position(m, subject->low);
         i < m->count && m->segments[i]->first < below && m->segments[i]->first <= subject->high; i++) {
        struct tier_row *row = segment_row(m->segments[i], text);
        any |= cut_rows(m, m->segments[i], row, row != NULL, SLICE_EMPTY, below);
    }
    subject->low = below;
    return any;
}

bool manifest_cut(struct manifest *m, slice filter, uint64_t below)
{
    bool any = false;
    if (filter.len > 0 && !store_subject_has_wildcard(filter))
        return cut_subject(m, filter, below);
    for (size_t i = 0; i < m->count && m->segments[i]->first < below; i++) {
        struct tier_segment *s = m->segments[i];
        if (s->msgs == 0 || s->oldest >= below)
            continue;
        bool by_index = filter.len == 0 && s->index != NULL && below <= s->last;
        if (by_index)
            cut_front(m, s, below);
        any |= by_index || cut_rows(m, s, s->rows, s->row_count, filter, below);
    }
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
    if (e != NULL) {
        const struct index_subject *subject = &s->index->subjects[e->subject];
        struct tier_row *row = subject->row;
        set_counts(m, s, row, row->msgs - 1, row->bytes - index_size(s->index, e), seq);
        if (seq == row->first || seq == row->last)
            recount_row(m, s, subject);
    }
    set_stale(m, s, s->index == NULL);
    review(m, s);
    return true;
}

void manifest_shorten(struct manifest *m, struct tier_segment *s, uint64_t seq)
{
    assert(s->first < seq && seq <= s->last);
    for (struct tier_row *row = s->rows; row < s->rows + s->row_count; row++) {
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
    s->erased = true; /* A later erase of one of the dropped messages would not find this object. */
    manifest_recount(m, s);
}
