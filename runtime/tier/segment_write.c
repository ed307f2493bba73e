/* Writes a segment. segment_add only copies, because it runs on a shard. segment_finish does the rest in a
 * job. */
#include "tier/segment_private.h"

#include "base/must.h"
#include "store/msg_ttl.h"

#include <assert.h>

/* segment_builder.heads is an array of these. */
struct head {
    uint64_t seq;
    int64_t ts;
    struct tier_subject *subject;
    uint32_t hdr_len, data_len;
};

struct writer {
    struct segment_builder *builder;
    const struct head *heads, *end;
    struct tier_segment segment;
    struct byte_buf *object;
    struct byte_buf index, chunks, pieces, compressed, summary;
    size_t plain_at, stored_at; /* where the next piece begins in the bodies, and in the object */
    struct s2_table table;
};

void segment_add(struct segment_builder *b, const struct store_msg *m)
{
    const struct head h = {m->seq, m->ts, manifest_intern(&b->scratch, m->subject), (uint32_t)m->hdr.len,
                           (uint32_t)m->data.len};
    assert(m->seq > b->range.last && b->msgs < SEGMENT_MSGS_MAX);
    b->heads.failed |= h.subject == NULL;
    b->last_at = b->bodies.len;
    b->last_hdr_len = m->hdr.len;
    buf_bytes(&b->heads, &h, sizeof h);
    buf_slice(&b->bodies, m->hdr);
    buf_slice(&b->bodies, m->data);
    b->range = (struct store_range){b->msgs++ == 0 ? m->seq : b->range.first, m->seq};
    b->bytes += tier_message_size(m->subject.len, m->hdr.len, m->data.len);
    b->last_ts = m->ts;
}

bool segment_is_full(const struct segment_builder *b, uint64_t bytes)
{
    return b->bytes >= bytes || b->msgs == SEGMENT_MSGS_MAX || b->scratch.subjects.count == SEGMENT_ROWS ||
           b->scratch.rows_size + ROW_COST * b->scratch.subjects.count >= SEGMENT_ROWS_SIZE;
}

static uint64_t batch_sequence_of(slice hdr)
{
    char text[12] = "";
    slice value = slice_first(msg_header(hdr, SLICE_LIT("Nats-Batch-Sequence")), sizeof text - 1);
    memcpy(text, slice_ptr(value), value.len);
    return strtoull(text, NULL, 10);
}

uint64_t segment_open_batch(const struct segment_builder *b, const struct store_msg *next)
{
    if (b->last_hdr_len == 0 || b->bodies.failed)
        return 0;
    const slice hdr = slice_make(b->bodies.ptr + b->last_at, b->last_hdr_len),
                name = SLICE_LIT("Nats-Batch-Id");
    const slice id = msg_header(hdr, name);
    uint64_t place = batch_sequence_of(hdr);
    bool continues = id.len > 0 && slice_eq(id, msg_header(next->hdr, name)) && place <= b->range.last &&
                     batch_sequence_of(next->hdr) == place + (next->seq - b->range.last);
    return continues ? place : 0;
}

void segment_builder_free(struct segment_builder *b)
{
    buf_free(&b->bodies);
    buf_free(&b->heads);
    manifest_free(&b->scratch);
}

static uint32_t message_size_of(const struct head *h)
{
    return tier_message_size(h->subject->item.key.len, h->hdr_len, h->data_len);
}

/* A segment whose range is too wide gets no summary. Readers then use its index. */
static bool make_summary(struct writer *w)
{
    /* A zero salt is safe, because no other summary has the same key. */
    static const uint8_t salt[SUMMARY_SALT_SIZE];
    if (w->end[-1].seq - w->heads->seq >= SUMMARY_SPAN_MAX - 1)
        return true;
    struct summary_keys keys = segment_summary_keys(&w->builder->layout);
    struct summary_builder *b = summary_builder_new(w->builder->scratch.subjects.seed);
    bool ok = true;
    for (const struct head *h = w->heads; ok && h < w->end; h++) {
        const struct record r = {RECORD_MESSAGE, message_size_of(h), h->seq, h->ts,
                                 .subject = h->subject->item.key};
        const struct summary_notes notes = {.is_new = h->subject->high == 0, .previous = h->subject->high};
        ok = summary_add(b, &r, notes, &(uint32_t){0});
        h->subject->high = h->seq;
    }
    ok = ok &&
         summary_encode(b, &(struct summary_origin){0}, &keys, salt, SUMMARY_PAGE, &w->summary) == STORE_OK;
    summary_builder_free(b);
    crypt_forget(&keys.crypt);
    return ok;
}

static int by_subject(const void *a, const void *b)
{
    return slice_cmp(((const struct tier_row *)a)->subject->item.key,
                     ((const struct tier_row *)b)->subject->item.key);
}

/* Builds one row for each subject, with its counts, sorted by subject. Afterwards each subject's `number` is
 * the position of its row. */
static bool make_rows(struct writer *w)
{
    struct tier_segment *s = &w->segment;
    s->rows = calloc(w->builder->scratch.subjects.count, sizeof *s->rows);
    if (s->rows == NULL)
        return false;
    for (const struct head *h = w->heads; h < w->end; h++) {
        if (h->subject->low > h->seq) {
            h->subject->low = h->seq;
            h->subject->number = (uint32_t)s->row_count;
            s->rows[s->row_count++] =
                (struct tier_row){.subject = h->subject, .first = h->seq, .first_ts = h->ts};
        }
        struct tier_row *row = &s->rows[h->subject->number];
        row->last = h->seq;
        row->msgs++;
        row->bytes += message_size_of(h);
        s->newest_ts = h == w->heads || h->ts > s->newest_ts ? h->ts : s->newest_ts;
    }
    qsort(s->rows, s->row_count, sizeof *s->rows, by_subject);
    for (size_t i = 0; i < s->row_count; i++)
        s->rows[i].subject->number = (uint32_t)i;
    return true;
}

/* Appends a part to the object, and returns its bytes there. An empty part stays empty. */
static slice put_part(struct writer *w, slice plain)
{
    const struct segment_layout *l = &w->builder->layout;
    size_t at = w->object->len;
    if (plain.len > 0 && (l->flags & SEGMENT_COMPRESSED) != 0) {
        uint8_t *room = buf_room(&w->compressed, s2_stream_bound(S2_FAST, plain.len));
        w->object->failed |= room == NULL;
        plain =
            room == NULL ? SLICE_EMPTY : slice_make(room, s2_stream_encode(&w->table, S2_FAST, plain, room));
    }
    if (plain.len > 0 && (l->flags & SEGMENT_SEALED) != 0) {
        struct crypt_key key = key_of_part(l, at);
        w->object->failed |= !crypt_seal(&key, key.nonce, plain, w->object);
        crypt_forget(&key);
    } else {
        buf_slice(w->object, plain);
    }
    return w->object->failed ? SLICE_EMPTY : slice_from(buf_view(w->object), at);
}

/* Appends to `list` the length, checksum and number of messages of the bytes stored since `from`. Without
 * layout flags, `bodies` itself becomes the object. */
static void append_part_description(const struct writer *w, struct byte_buf *list, size_t from,
                                    ptrdiff_t msgs)
{
    const struct byte_buf *object = w->builder->layout.flags == 0 ? &w->builder->bodies : w->object;
    buf_uv(list, w->stored_at - from);
    buf_u32(list, crc32c(slice_make(slice_ptr(buf_view(object)) + from, w->stored_at - from)));
    buf_uv(list, (uint64_t)msgs);
}

/* Writes one piece with the messages from `first` on, and returns the first message that it has not taken.
 * put_chunk does the same for a whole chunk. */
static const struct head *put_piece(struct writer *w, const struct head *first)
{
    const struct head *h = first;
    size_t len = 0, from = w->stored_at;
    do
        len += h->hdr_len + h->data_len;
    while (++h < w->end && len < SEGMENT_PIECE && h->hdr_len + h->data_len < SEGMENT_PIECE);
    slice plain = slice_make(w->builder->bodies.ptr + w->plain_at, len);
    w->plain_at += len;
    w->stored_at += w->builder->layout.flags == 0 ? len : put_part(w, plain).len;
    append_part_description(w, &w->pieces, from, h - first);
    return h;
}

static const struct head *put_chunk(struct writer *w, const struct head *first)
{
    const struct head *h = first;
    size_t from = w->stored_at, end = w->plain_at + SEGMENT_CHUNK, pieces = 0;
    for (w->pieces.len = 0; h < w->end && w->plain_at < end; pieces++)
        h = put_piece(w, h);
    assert(pieces <= CHUNK_PIECES_MAX);
    append_part_description(w, &w->chunks, from, h - first);
    buf_uv(&w->chunks, pieces);
    buf_slice(&w->chunks, buf_view(&w->pieces));
    return h;
}

static void put_messages(struct writer *w)
{
    struct head before = {0};
    size_t chunks = 0;
    for (const struct head *h = w->heads; h < w->end; before = *h++) {
        buf_uv(&w->index, h->seq - before.seq);
        buf_sv(&w->index, wrap_sub(h->ts, before.ts));
        buf_uv(&w->index, h->subject->number);
        buf_uv(&w->index, h->hdr_len);
        buf_uv(&w->index, h->data_len);
    }
    for (const struct head *h = w->heads; h < w->end; chunks++)
        h = put_chunk(w, h);
    buf_uv(&w->index, chunks);
}

static bool put_object(struct writer *w)
{
    struct segment_builder *b = w->builder;
    buf_u8(&w->index, INDEX_FORMAT);
    buf_counted(&w->index, b->account);
    buf_counted(&w->index, b->stream);
    buf_uv(&w->index, b->msgs);
    buf_uv(&w->index, w->segment.row_count);
    for (size_t i = 0; i < w->segment.row_count; i++)
        buf_counted(&w->index, w->segment.rows[i].subject->item.key);
    put_messages(w);
    buf_slice(&w->index, buf_view(&w->chunks));
    if (b->layout.flags == 0) {
        *w->object = b->bodies;
        b->bodies = (struct byte_buf){0};
    }
    b->layout.summary_len = (uint32_t)w->summary.len;
    buf_slice(w->object, buf_view(&w->summary));
    b->layout.index_at = (uint32_t)w->object->len;
    slice index = put_part(w, buf_view(&w->index));
    b->layout.index_len = (uint32_t)index.len;
    b->layout.index_crc = crc32c(index);
    buf_u32(w->object, b->layout.index_len);
    buf_u32(w->object, b->layout.index_crc);
    buf_u8(w->object, b->layout.flags);
    buf_slice(w->object, SLICE_LIT("MIDGSEG1"));
    return !w->index.failed && !w->chunks.failed && !w->pieces.failed && !w->object->failed;
}

bool segment_finish(struct segment_builder *b, struct byte_buf *object, struct byte_buf *description)
{
    assert(b->msgs > 0 && object->ptr == NULL);
    struct writer *w = b->heads.failed || b->bodies.failed ? NULL : must_calloc(1, sizeof *w);
    if (w == NULL)
        return false;
    w->builder = b;
    w->object = object;
    w->heads = (const struct head *)(void *)b->heads.ptr;
    w->end = w->heads + b->msgs;
    w->segment =
        (struct tier_segment){.first = b->range.first, .last = b->range.last, .written_bytes = b->bytes};
    bool ok = make_summary(w) && make_rows(w) && put_object(w);
    w->segment.layout = b->layout;
    if (ok)
        manifest_encode_segment(&b->scratch, &w->segment, description);
    buf_free(&w->pieces);
    buf_free(&w->summary);
    free(w->segment.rows);
    buf_free(&w->index);
    buf_free(&w->chunks);
    buf_free(&w->compressed);
    free(w);
    segment_builder_free(b);
    return ok && !description->failed;
}
