/* Reads the parts of a segment. segment_write.c shows the order of the index's fields. */
#include "tier/segment_private.h"

bool segment_part_is_intact(struct segment_part part, slice bytes)
{
    return bytes.len == part.len && crc32c(bytes) == part.crc;
}

static bool decode_part(const struct segment_layout *l, uint32_t at, size_t most, struct byte_buf *bytes)
{
    bool ok = true;
    if ((l->flags & SEGMENT_SEALED) != 0) {
        struct crypt_key key = key_of_part(l, at);
        struct byte_buf plain = {0};
        ok = slice_starts(buf_view(bytes), slice_make(key.nonce, crypt_nonce_size(key.cipher))) &&
             crypt_open(&key, buf_view(bytes), &plain);
        crypt_forget(&key);
        buf_free(bytes);
        *bytes = plain;
    }
    if (ok && (l->flags & SEGMENT_COMPRESSED) != 0) {
        uint8_t *plain = NULL;
        size_t len = 0;
        ok = s2_stream_decode(buf_view(bytes), most, &plain, &len) == S2_OK;
        buf_free(bytes);
        if (ok)
            *bytes = (struct byte_buf){.ptr = plain, .len = len, .cap = len};
    }
    return ok;
}

bool segment_open_chunk(const struct segment_layout *l, struct segment_part part, struct byte_buf *bytes)
{
    return decode_part(l, part.at, part.plain_len, bytes) && bytes->len == part.plain_len;
}

static bool take_subjects(struct byte_reader *r, struct segment_index *x)
{
    x->subject_count = (uint32_t)take_at_most(r, x->count);
    x->subjects = calloc((size_t)x->subject_count + 1, sizeof *x->subjects);
    for (uint32_t i = 0; x->subjects != NULL && i < x->subject_count; i++) {
        slice text = take_counted(r);
        x->subjects[i] = (struct index_subject){.text = text, .first = UINT32_MAX};
        r->bad |= text.len == 0 || text.len > STORE_SUBJECT_MAX ||
                  (i > 0 && slice_cmp(x->subjects[i - 1].text, text) >= 0);
    }
    return x->subjects != NULL && x->subject_count > 0 && !r->bad;
}

static bool take_entries(struct byte_reader *r, struct segment_index *x)
{
    struct index_entry e = {0};
    uint64_t bytes = 0;
    x->entries = malloc(((size_t)x->count + 1) * sizeof *x->entries);
    if (x->entries == NULL)
        return false;
    for (uint32_t i = 0; i < x->count; i++) {
        uint64_t step = take_at_most(r, STORE_SEQUENCE_MAX - e.seq);
        r->bad |= step == 0;
        e.seq += step;
        e.ts = wrap_add(e.ts, take_sv(r));
        e.subject = (uint32_t)take_at_most(r, x->subject_count - 1);
        e.hdr_len = (uint32_t)take_at_most(r, STORE_RECORD_MAX);
        e.data_len = (uint32_t)take_at_most(r, STORE_RECORD_MAX);
        bytes += index_size(x, &e);
        x->entries[i] = e;
    }
    for (uint32_t i = x->count; i-- > 0;) {
        struct index_subject *subject = &x->subjects[x->entries[i].subject];
        x->entries[i].next = subject->first;
        subject->first = i;
    }
    return !r->bad && bytes <= SEGMENT_PART_MAX;
}

static bool take_chunks(struct byte_reader *r, struct segment_index *x, uint32_t end)
{
    uint32_t at = 0, entry = 0;
    x->chunk_count = (uint32_t)take_at_most(r, SEGMENT_PART_MAX / SEGMENT_CHUNK + 1);
    x->chunks = calloc((size_t)x->chunk_count + 1, sizeof *x->chunks);
    for (uint32_t i = 0; x->chunks != NULL && i < x->chunk_count; i++) {
        struct segment_part *c = &x->chunks[i];
        *c = (struct segment_part){.at = at, .len = (uint32_t)take_at_most(r, end - at), .first = entry};
        c->crc = take_u32(r);
        at += c->len;
        for (uint64_t left = take_at_most(r, x->count - entry); left > 0; left--) {
            struct index_entry *e = &x->entries[entry++];
            e->chunk = i;
            e->offset = c->plain_len;
            c->plain_len += e->hdr_len + e->data_len;
        }
        r->bad |= entry == c->first || (c->len == 0) != (c->plain_len == 0);
    }
    return !r->bad && entry == x->count;
}

bool segment_open_index(const struct segment_layout *l, struct byte_buf *bytes, struct segment_index *x)
{
    *x = (struct segment_index){.bytes = *bytes};
    *bytes = (struct byte_buf){0};
    if (!decode_part(l, l->index_at, SEGMENT_PART_MAX, &x->bytes))
        return false;
    struct byte_reader r = byte_reader_of(buf_view(&x->bytes));
    bool known = take_u8(&r) == INDEX_FORMAT;
    x->account = take_counted(&r);
    x->stream = take_counted(&r);
    x->count = (uint32_t)take_at_most(&r, SEGMENT_MSGS_MAX);
    return known && x->count <= reader_left(&r) && take_subjects(&r, x) && take_entries(&r, x) &&
           take_chunks(&r, x, l->index_at);
}

void index_free(struct segment_index *x)
{
    buf_free(&x->bytes);
    free(x->subjects);
    free(x->entries);
    free(x->chunks);
    *x = (struct segment_index){0};
}

size_t index_position(const struct segment_index *x, uint64_t seq)
{
    size_t low = 0, high = x->count;
    uint64_t guess = seq - x->entries[0].seq; /* Most segments have no gaps. */
    if (guess < x->count && x->entries[guess].seq == seq)
        return (size_t)guess;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (x->entries[middle].seq < seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const struct index_entry *segment_entry(const struct tier_segment *s, uint64_t seq)
{
    size_t at = index_position(s->index, seq);
    const struct index_entry *e = &s->index->entries[at];
    return at < s->index->count && e->seq == seq && segment_has(s, e) ? e : NULL;
}
