/* The bytes of a manifest. Numbers are varints. A subject is spelled out at its first row, and later rows
 * refer to it by number. Rows without messages are left out. */
#include "tier/fold.h"

#include "base/must.h"

#include <assert.h>

enum { STALE = 1, ERASED = 2, SHORTENED = 4, HIDES = 8, FOLDED = 16, SUMMARY = 32, ERASURES = 64 };
enum { ALL_FLAGS = 127 };
enum { URGENT = 1, REPLACED = 2 };
enum { FORMAT_OF_0_3 = 2, FORMAT = 3, ROW_BYTES_MIN = 5, GARBAGE_BYTES_MIN = 11 };

/* ---- encoding ---- */

struct encoder {
    struct byte_buf *out;
    uint64_t pass;
    uint32_t subjects;
    bool modern;
};

static void put_object(struct byte_buf *out, struct tier_object o)
{
    buf_uv(out, o.version);
    buf_u64(out, o.nonce);
    buf_u8(out, o.is_checkpoint);
}

static void put_row(struct encoder *e, const struct tier_segment *s, const struct tier_row *row)
{
    struct tier_subject *subject = row->subject;
    buf_uv(e->out, subject->pass == e->pass ? subject->number : 0);
    if (subject->pass != e->pass) {
        subject->pass = e->pass;
        subject->number = ++e->subjects;
        buf_counted(e->out, subject->item.key);
    }
    buf_uv(e->out, row->msgs);
    buf_uv(e->out, row->bytes);
    buf_uv(e->out, row->first - s->first);
    buf_uv(e->out, row->last - row->first);
    buf_uv(e->out, (uint64_t)wrap_sub(s->newest_ts, row->first_ts));
}

static unsigned flags_of(const struct encoder *e, const struct tier_segment *s)
{
    unsigned flags = (s->stale ? STALE : 0) | (s->erased ? ERASED : 0) | (s->folded ? FOLDED : 0) |
                     (s->layout.summary_len > 0 ? SUMMARY : 0);
    if (!e->modern)
        return flags | (s->shortened ? ERASED : 0);
    return flags | (s->shortened ? SHORTENED : 0) | (s->hides ? HIDES : 0) |
           (s->erasures.len > 0 ? ERASURES : 0);
}

/* Encodes a folded segment's totals. The first three are written as differences, which are 0 in a segment
 * without removals or gaps. */
static void put_totals(struct byte_buf *out, const struct tier_segment *s)
{
    buf_uv(out, s->last + 1 - s->first - s->msgs);
    buf_uv(out, s->written_bytes - s->bytes);
    buf_uv(out, s->oldest - s->first);
    buf_uv(out, (uint64_t)wrap_sub(s->newest_ts, s->oldest_ts));
    buf_uv(out, s->rows_size);
}

static void put_segment(struct encoder *e, const struct tier_segment *s)
{
    struct byte_buf *out = e->out;
    size_t rows = 0;
    put_object(out, s->object);
    buf_uv(out, s->layout.index_at);
    buf_uv(out, s->layout.index_len);
    buf_u32(out, s->layout.index_crc);
    buf_uv(out, s->layout.flags);
    if ((s->layout.flags & SEGMENT_SEALED) != 0)
        buf_bytes(out, s->layout.key, sizeof s->layout.key);
    buf_uv(out, s->first);
    buf_uv(out, s->last - s->first);
    buf_sv(out, s->newest_ts);
    buf_uv(out, s->written_bytes);
    buf_uv(out, flags_of(e, s));
    if (s->layout.summary_len > 0)
        buf_uv(out, s->layout.summary_len);
    if ((flags_of(e, s) & ERASURES) != 0)
        buf_counted(out, buf_view(&s->erasures));
    buf_uv(out, s->dead_count);
    for (size_t i = 0; i < s->dead_count; i++) {
        buf_uv(out, s->dead[i].first - s->first);
        buf_uv(out, s->dead[i].last - s->dead[i].first);
    }
    if (s->folded) {
        put_totals(out, s);
        return;
    }
    for (size_t i = 0; i < s->row_count; i++)
        rows += s->rows[i].msgs > 0;
    buf_uv(out, rows);
    for (size_t i = 0; i < s->row_count; i++) {
        if (s->rows[i].msgs > 0)
            put_row(e, s, &s->rows[i]);
    }
}

void manifest_encode_segment(struct manifest *m, const struct tier_segment *s, struct byte_buf *out)
{
    put_segment(&(struct encoder){.out = out, .pass = ++m->passes, .modern = m->modern}, s);
}

void manifest_encode_segments(struct manifest *m, struct byte_buf *out)
{
    struct encoder e = {.out = out, .pass = ++m->passes, .modern = m->modern};
    buf_uv(out, m->count);
    for (size_t i = 0; i < m->count; i++)
        put_segment(&e, m->segments[i]);
}

static void put_garbage(struct byte_buf *out, const struct tier_garbage *g, bool modern)
{
    put_object(out, g->object);
    buf_uv(out, g->since);
    if (!modern)
        return;
    buf_uv(out, g->range.first);
    buf_uv(out, g->range.last - g->range.first);
    buf_sv(out, g->released);
    buf_uv(out, (g->urgent ? URGENT : 0) | (g->replaced ? REPLACED : 0));
}

void manifest_encode(struct manifest *m, struct byte_buf *out)
{
    buf_u8(out, m->modern ? FORMAT : FORMAT_OF_0_3);
    buf_uv(out, m->version);
    buf_counted(out, slice_str(m->prefix));
    buf_uv(out, m->recoveries);
    buf_uv(out, m->borrowed);
    buf_uv(out, m->uploaded);
    buf_sv(out, m->uploaded_ts);
    buf_uv(out, m->confirmed);
    buf_uv(out, m->evicted);
    put_object(out, m->pending);
    buf_uv(out, m->pending_more);
    put_object(out, m->checkpoint);
    buf_uv(out, m->checkpoint_of);
    buf_u32(out, m->checkpoint_digest);
    buf_uv(out, m->reshaped);
    buf_uv(out, m->garbage_count);
    for (size_t i = 0; i < m->garbage_count; i++)
        put_garbage(out, &m->garbage[i], m->modern);
    if (m->modern) {
        buf_uv(out, m->standing);
        buf_u64(out, m->owner);
        buf_uv(out, m->open_batch);
        fold_encode(m, out);
    }
    manifest_encode_segments(m, out);
}

/* ---- decoding: these functions return false on allocation failure, and set `bad` for malformed bytes ----
 */

struct decoder {
    struct manifest *manifest;
    struct byte_reader *r;
    struct byte_buf subjects; /* An array of slices: the subjects so far, by number. */
    bool may_be_folded;
};

static struct tier_object take_object(struct byte_reader *r)
{
    struct tier_object o = {.version = take_uv(r)};
    o.nonce = take_u64(r);
    o.is_checkpoint = take_u8(r) != 0;
    return o;
}

static struct store_range take_range_in(struct byte_reader *r, const struct tier_segment *s)
{
    uint64_t first = s->first + take_at_most(r, s->last - s->first);
    return (struct store_range){first, first + take_at_most(r, s->last - first)};
}

static bool take_row(struct decoder *d, struct tier_segment *s)
{
    struct byte_reader *r = d->r;
    struct tier_row *row = &s->rows[s->row_count];
    size_t number = (size_t)take_at_most(r, d->subjects.len / sizeof(slice));
    assert(number == 0 || d->subjects.ptr != NULL);
    slice text = number > 0 ? ((const slice *)(void *)d->subjects.ptr)[number - 1] : take_counted(r);
    if (number == 0)
        buf_bytes(&d->subjects, &text, sizeof text);
    row->msgs = (uint32_t)take_at_most(r, SEGMENT_MSGS_MAX);
    row->bytes = (uint32_t)take_at_most(r, SEGMENT_PART_MAX);
    const struct store_range ends = take_range_in(r, s);
    row->first = ends.first;
    row->last = ends.last;
    row->first_ts = wrap_sub(s->newest_ts, (int64_t)take_uv(r));
    r->bad |= text.len == 0 || text.len > STORE_SUBJECT_MAX || row->msgs == 0 ||
              (s->row_count > 0 && slice_cmp(row[-1].subject->item.key, text) >= 0);
    if (r->bad)
        return true;
    row->subject = d->subjects.failed ? NULL : manifest_intern(d->manifest, text);
    s->row_count += row->subject != NULL;
    return row->subject != NULL;
}

static void take_layout(struct byte_reader *r, struct segment_layout *l)
{
    l->index_at = (uint32_t)take_at_most(r, SEGMENT_PART_MAX);
    l->index_len = (uint32_t)take_at_most(r, SEGMENT_PART_MAX);
    l->index_crc = take_u32(r);
    l->flags = (uint8_t)take_at_most(r, SEGMENT_SEALED | SEGMENT_AES | SEGMENT_COMPRESSED);
    slice key = take_bytes(r, (l->flags & SEGMENT_SEALED) != 0 ? sizeof l->key : 0);
    memcpy(l->key, slice_ptr(key), key.len);
    r->bad |= l->index_len == 0;
}

static void take_totals(struct byte_reader *r, struct tier_segment *s)
{
    s->msgs = s->last + 1 - s->first - take_uv(r);
    s->bytes = s->written_bytes - take_uv(r);
    s->oldest = s->first + take_at_most(r, s->last - s->first + (s->msgs == 0));
    s->oldest_ts = wrap_sub(s->newest_ts, (int64_t)take_uv(r));
    s->rows_size = (uint32_t)take_at_most(r, UINT32_MAX);
    r->bad |= s->msgs > SEGMENT_MSGS_MAX || s->bytes > SEGMENT_PART_MAX;
}

static bool take_segment(struct decoder *d, struct tier_segment *s)
{
    struct byte_reader *r = d->r;
    s->object = take_object(r);
    take_layout(r, &s->layout);
    s->first = take_at_most(r, STORE_SEQUENCE_MAX);
    s->last = s->first + take_at_most(r, STORE_SEQUENCE_MAX - s->first);
    s->newest_ts = take_sv(r);
    s->written_bytes = take_uv(r);
    uint64_t flags = take_at_most(r, ALL_FLAGS);
    s->layout.summary_len = (flags & SUMMARY) != 0 ? (uint32_t)take_at_most(r, s->layout.index_at) : 0;
    s->shortened = (flags & SHORTENED) != 0;
    s->hides = (flags & HIDES) != 0;
    s->folded = (flags & FOLDED) != 0;
    r->bad |= s->folded && !d->may_be_folded;
    s->stale = (flags & STALE) != 0;
    s->erased = (flags & ERASED) != 0;
    if ((flags & ERASURES) != 0)
        buf_slice(&s->erasures, take_counted(r));
    if (s->erasures.failed)
        return false;
    r->bad |= s->first == 0;
    size_t dead = (size_t)take_at_most(r, reader_left(r) / 2);
    if (dead > 0 && (s->dead = calloc(dead, sizeof *s->dead)) == NULL)
        return false;
    for (size_t i = 0; i < dead; i++) {
        s->dead[s->dead_count++] = take_range_in(r, s);
        r->bad |= i > 0 && s->dead[i].first <= s->dead[i - 1].last;
    }
    if (s->folded) {
        take_totals(r, s);
        return true;
    }
    size_t rows = (size_t)take_at_most(r, reader_left(r) / ROW_BYTES_MIN);
    bool ok = (s->rows = calloc(rows + 1, sizeof *s->rows)) != NULL;
    while (ok && !r->bad && s->row_count < rows)
        ok = take_row(d, s);
    return ok;
}

static enum store_rc decode_segment(struct decoder *d, struct tier_segment **out)
{
    struct tier_segment *s = must_calloc(1, sizeof *s);
    enum store_rc rc = !take_segment(d, s) ? STORE_NO_MEMORY : d->r->bad ? STORE_BAD_STATE : STORE_OK;
    *out = rc == STORE_OK ? s : NULL;
    if (rc != STORE_OK)
        manifest_free_segment(d->manifest, s);
    return rc;
}

enum store_rc manifest_decode_segment(struct manifest *m, struct byte_reader *r, struct tier_segment **out)
{
    struct decoder d = {.manifest = m, .r = r};
    enum store_rc rc = decode_segment(&d, out);
    buf_free(&d.subjects);
    return rc;
}

static enum store_rc decode_segments(struct manifest *m, struct byte_reader *r)
{
    struct decoder d = {.manifest = m, .r = r, .may_be_folded = m->modern};
    struct tier_segment *s;
    size_t count = (size_t)take_at_most(r, reader_left(r));
    m->segments = calloc(count + 1, sizeof(struct tier_segment *));
    enum store_rc rc = m->segments == NULL ? STORE_NO_MEMORY : STORE_OK;
    for (uint64_t after = 0;
         rc == STORE_OK && m->count < count && (rc = decode_segment(&d, &s)) == STORE_OK;) {
        if (s->first <= after || s->last > m->uploaded || (s->first <= m->evicted && m->evicted < s->last)) {
            manifest_free_segment(m, s);
            rc = STORE_BAD_STATE;
        } else {
            after = s->last;
            manifest_insert(m, s);
        }
    }
    buf_free(&d.subjects);
    return rc;
}

static struct tier_garbage take_garbage(const struct manifest *m, struct byte_reader *r)
{
    struct tier_garbage g = {.object = take_object(r), .range = {0, STORE_SEQUENCE_MAX}};
    g.since = take_at_most(r, m->version);
    /* The older formats do not say whether the object holds an erased message. */
    g.urgent = g.replaced = true;
    if (!m->modern)
        return g;
    g.range.first = take_at_most(r, STORE_SEQUENCE_MAX);
    g.range.last = g.range.first + take_at_most(r, STORE_SEQUENCE_MAX);
    g.released = take_sv(r);
    uint64_t flags = take_at_most(r, URGENT | REPLACED);
    g.urgent = (flags & URGENT) != 0;
    g.replaced = (flags & REPLACED) != 0;
    return g;
}

enum store_rc manifest_decode(struct manifest *m, slice bytes)
{
    struct byte_reader r = byte_reader_of(bytes);
    uint8_t format = take_u8(&r);
    bool known = format >= 1 && format <= FORMAT;
    m->modern = format == FORMAT;
    m->version = take_at_most(&r, STORE_SEQUENCE_MAX);
    slice prefix = take_counted(&r);
    if (!known || (m->version == 0 ? prefix.len > 0 : !tier_prefix_is_valid(prefix)))
        return STORE_BAD_STATE;
    memcpy(m->prefix, slice_ptr(prefix), prefix.len);
    m->recoveries = (uint32_t)take_at_most(&r, TIER_RECOVERIES_MAX);
    m->borrowed = format > 1 ? take_at_most(&r, m->version) : 0;
    m->uploaded = take_at_most(&r, m->version == 0 ? 0 : STORE_SEQUENCE_MAX);
    m->uploaded_ts = take_sv(&r);
    m->confirmed = take_at_most(&r, m->uploaded);
    m->evicted = take_at_most(&r, m->confirmed);
    m->pending = take_object(&r);
    m->pending_more = format > 1 ? (unsigned)take_at_most(&r, TIER_WAVE_MAX - 1) : 0;
    m->checkpoint = take_object(&r);
    m->checkpoint_of = take_at_most(&r, m->version);
    m->checkpoint_digest = take_u32(&r);
    m->reshaped = take_at_most(&r, m->version);
    size_t garbage = (size_t)take_at_most(&r, reader_left(&r) / GARBAGE_BYTES_MIN);
    m->garbage = calloc(garbage + 1, sizeof *m->garbage);
    if (m->garbage == NULL)
        return STORE_NO_MEMORY;
    while (m->garbage_count < garbage)
        m->garbage[m->garbage_count++] = take_garbage(m, &r);
    if (m->modern) {
        m->standing = (enum tier_standing)take_at_most(&r, TIER_DISPUTED);
        m->owner = take_u64(&r);
        m->open_batch = take_at_most(&r, m->uploaded);
        if (!fold_decode(m, &r))
            return STORE_NO_MEMORY;
    }
    enum store_rc rc = decode_segments(m, &r);
    return rc == STORE_OK && (r.bad || reader_left(&r) > 0) ? STORE_BAD_STATE : rc;
}
