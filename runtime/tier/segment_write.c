/* Writes a segment. segment_add only copies, because it runs on a shard. segment_finish does the rest in a
 * job. */
#include "tier/segment_private.h"

#include <assert.h>

/* In segment_builder.heads, each of these is followed by its subject. */
struct head {
    uint64_t seq;
    int64_t ts;
    struct tier_subject *subject; /* set by make_rows */
    uint32_t subject_len, hdr_len, data_len;
};

struct writer {
    struct segment_builder *builder;
    struct manifest scratch; /* owns the subjects */
    struct tier_segment segment;
    struct byte_buf *object;
    struct byte_buf index, chunks, compressed;
    uint32_t chunk_count;
    struct s2_table table;
};

void segment_add(struct segment_builder *b, const struct store_msg *m)
{
    const struct head h = {
        m->seq, m->ts, NULL, (uint32_t)m->subject.len, (uint32_t)m->hdr.len, (uint32_t)m->data.len};
    assert(m->seq > b->range.last && b->msgs < SEGMENT_MSGS_MAX);
    buf_bytes(&b->heads, &h, sizeof h);
    buf_slice(&b->heads, m->subject);
    buf_slice(&b->bodies, m->hdr);
    buf_slice(&b->bodies, m->data);
    b->range = (struct store_range){b->msgs++ == 0 ? m->seq : b->range.first, m->seq};
    b->bytes += tier_message_size(m->subject.len, m->hdr.len, m->data.len);
    b->last_ts = m->ts;
}

void segment_builder_free(struct segment_builder *b)
{
    buf_free(&b->bodies);
    buf_free(&b->heads);
}

static int by_subject(const void *a, const void *b)
{
    return slice_cmp(((const struct tier_row *)a)->subject->item.key,
                     ((const struct tier_row *)b)->subject->item.key);
}

/* Counts each subject's messages. A subject's number is the position of its row afterwards. */
static bool make_rows(struct writer *w)
{
    struct tier_segment *s = &w->segment;
    const struct byte_buf *heads = &w->builder->heads;
    struct head h;
    s->rows = malloc((size_t)w->builder->msgs * sizeof *s->rows);
    if (s->rows == NULL)
        return false;
    for (size_t at = 0; at < heads->len; at += sizeof h + h.subject_len) {
        memcpy(&h, heads->ptr + at, sizeof h);
        h.subject = manifest_intern(&w->scratch, slice_make(heads->ptr + at + sizeof h, h.subject_len));
        if (h.subject == NULL)
            return false;
        memcpy(heads->ptr + at, &h, sizeof h);
        if (h.subject->rows == 1) {
            h.subject->number = (uint32_t)s->row_count;
            s->rows[s->row_count++] =
                (struct tier_row){.subject = h.subject, .first = h.seq, .first_ts = h.ts};
        }
        struct tier_row *row = &s->rows[h.subject->number];
        row->last = h.seq;
        row->msgs++;
        row->bytes += tier_message_size(h.subject_len, h.hdr_len, h.data_len);
        s->newest_ts = at == 0 || h.ts > s->newest_ts ? h.ts : s->newest_ts;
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

/* Without flags the chunks stay where they are, and the bodies become the object. */
static void put_chunk(struct writer *w, size_t at, size_t len, uint32_t msgs)
{
    slice plain = slice_make(w->builder->bodies.ptr + at, len);
    slice stored = w->builder->layout.flags == 0 ? plain : put_part(w, plain);
    buf_uv(&w->chunks, stored.len);
    buf_u32(&w->chunks, crc32c(stored));
    buf_uv(&w->chunks, msgs);
    w->chunk_count++;
}

static void put_messages(struct writer *w)
{
    const struct byte_buf *heads = &w->builder->heads;
    struct head h, before = {0};
    size_t chunk_at = 0, chunk_len = 0;
    uint32_t msgs = 0;
    for (size_t at = 0; at < heads->len; before = h) {
        memcpy(&h, heads->ptr + at, sizeof h);
        at += sizeof h + h.subject_len;
        buf_uv(&w->index, h.seq - before.seq);
        buf_sv(&w->index, wrap_sub(h.ts, before.ts));
        buf_uv(&w->index, h.subject->number);
        buf_uv(&w->index, h.hdr_len);
        buf_uv(&w->index, h.data_len);
        chunk_len += h.hdr_len + h.data_len;
        msgs++;
        if (chunk_len >= SEGMENT_CHUNK || at == heads->len) {
            put_chunk(w, chunk_at, chunk_len, msgs);
            chunk_at += chunk_len;
            chunk_len = msgs = 0;
        }
    }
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
    buf_uv(&w->index, w->chunk_count);
    buf_slice(&w->index, buf_view(&w->chunks));
    if (b->layout.flags == 0) {
        *w->object = b->bodies;
        b->bodies = (struct byte_buf){0};
    }
    b->layout.index_at = (uint32_t)w->object->len;
    slice index = put_part(w, buf_view(&w->index));
    b->layout.index_len = (uint32_t)index.len;
    b->layout.index_crc = crc32c(index);
    buf_u32(w->object, b->layout.index_len);
    buf_u32(w->object, b->layout.index_crc);
    buf_u8(w->object, b->layout.flags);
    buf_slice(w->object, SLICE_LIT("MIDGSEG1"));
    return !w->index.failed && !w->chunks.failed && !w->object->failed;
}

bool segment_finish(struct segment_builder *b, struct byte_buf *object, struct byte_buf *description)
{
    assert(b->msgs > 0 && object->ptr == NULL);
    struct writer *w = b->heads.failed || b->bodies.failed ? NULL : calloc(1, sizeof *w);
    if (w == NULL)
        return false;
    w->builder = b;
    w->object = object;
    w->scratch.subjects.seed = b->hash_seed;
    w->segment =
        (struct tier_segment){.first = b->range.first, .last = b->range.last, .written_bytes = b->bytes};
    bool ok = make_rows(w) && put_object(w);
    w->segment.layout = b->layout;
    if (ok)
        manifest_encode_segment(&w->scratch, &w->segment, description);
    manifest_free(&w->scratch);
    free(w->segment.rows);
    buf_free(&w->index);
    buf_free(&w->chunks);
    buf_free(&w->compressed);
    free(w);
    segment_builder_free(b);
    return ok && !description->failed;
}
