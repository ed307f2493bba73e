/* Reads the parts of a segment. segment_write.c shows the order of the index's fields. */
#include "tier/segment_private.h"

#include "store/subject_index.h"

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

bool segment_open_pieces(const struct segment_layout *l, const struct segment_part *pieces, size_t count,
                         struct byte_buf *bytes)
{
    struct byte_buf all = {0}, one = {0};
    size_t plain_len = 0;
    for (size_t i = 0; i < count; i++)
        plain_len += pieces[i].plain_len;
    if (l->flags == 0 || count == 1)
        return decode_part(l, pieces->at, plain_len, bytes) && bytes->len == plain_len;
    bool ok = buf_room(&all, plain_len) != NULL;
    for (const struct segment_part *p = pieces; ok && p < pieces + count; p++) {
        one.len = 0;
        buf_bytes(&one, slice_ptr(buf_view(bytes)) + (p->at - pieces->at), p->len);
        ok = !one.failed && (p->len == 0 || decode_part(l, p->at, p->plain_len, &one)) &&
             one.len == p->plain_len;
        buf_slice(&all, buf_view(&one));
    }
    buf_free(&one);
    buf_free(bytes);
    *bytes = all;
    return ok;
}

/* The summary has another cipher mode than the parts, and so a key of its own. */
struct summary_keys segment_summary_keys(const struct segment_layout *l)
{
    struct summary_keys keys = {.encrypted = (l->flags & SEGMENT_SEALED) != 0, .crypt = key_of_part(l, 0)};
    if (keys.encrypted)
        crypt_kek(slice_make(l->key, sizeof l->key), SLICE_EMPTY, SLICE_LIT("summary"), keys.crypt.seed);
    keys.hash = hash_key_of(slice_make(keys.crypt.seed, sizeof keys.crypt.seed));
    return keys;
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

/* Reads a part, and takes it off the front of *rest. */
static struct segment_part take_part(struct byte_reader *r, const struct segment_index *x,
                                     struct segment_part *rest)
{
    struct segment_part p = {.at = rest->at,
                             .len = (uint32_t)take_at_most(r, rest->len),
                             .first = rest->first,
                             .piece = x->piece_count,
                             .pieces = 1};
    p.crc = take_u32(r);
    p.end = p.first + (uint32_t)take_at_most(r, rest->end - p.first);
    for (uint32_t i = p.first; i < p.end; i++)
        p.plain_len += x->entries[i].hdr_len + x->entries[i].data_len;
    r->bad |= p.end == p.first || (p.len == 0) != (p.plain_len == 0);
    rest->at += p.len;
    rest->len -= p.len;
    rest->first = p.end;
    return p;
}

static void take_pieces(struct byte_reader *r, struct segment_index *x, struct segment_part *chunk)
{
    struct segment_part rest = *chunk;
    chunk->pieces = (uint32_t)take_at_most(r, CHUNK_PIECES_MAX);
    for (uint32_t i = 0; i < chunk->pieces; i++, x->piece_count++)
        x->pieces[x->piece_count] = take_part(r, x, &rest);
    r->bad |= rest.len > 0 || rest.first < rest.end;
}

static bool take_chunks(struct byte_reader *r, struct segment_index *x, uint32_t end, bool has_pieces)
{
    struct segment_part rest = {.len = end, .end = x->count};
    x->chunk_count = (uint32_t)take_at_most(r, SEGMENT_PART_MAX / SEGMENT_CHUNK + 1);
    x->chunks = calloc((size_t)x->chunk_count * (1 + CHUNK_PIECES_MAX) + 1, sizeof *x->chunks);
    if (x->chunks == NULL)
        return false;
    x->pieces = x->chunks + x->chunk_count;
    for (uint32_t i = 0; i < x->chunk_count; i++) {
        struct segment_part *c = &x->chunks[i];
        *c = take_part(r, x, &rest);
        for (uint32_t e = c->first, offset = 0; e < c->end; e++) {
            x->entries[e].chunk = i;
            x->entries[e].offset = offset;
            offset += x->entries[e].hdr_len + x->entries[e].data_len;
        }
        if (has_pieces)
            take_pieces(r, x, c);
        else
            x->pieces[x->piece_count++] = *c;
    }
    return !r->bad && rest.first == x->count;
}

bool segment_open_index(const struct segment_layout *l, struct byte_buf *bytes, struct segment_index *x)
{
    *x = (struct segment_index){.bytes = *bytes};
    *bytes = (struct byte_buf){0};
    if (!decode_part(l, l->index_at, SEGMENT_PART_MAX, &x->bytes))
        return false;
    struct byte_reader r = byte_reader_of(buf_view(&x->bytes));
    uint8_t format = take_u8(&r);
    bool known = format >= 1 && format <= INDEX_FORMAT;
    x->account = take_counted(&r);
    x->stream = take_counted(&r);
    x->count = (uint32_t)take_at_most(&r, SEGMENT_MSGS_MAX);
    return known && x->count <= reader_left(&r) && take_subjects(&r, x) && take_entries(&r, x) &&
           take_chunks(&r, x, l->index_at, format > 1);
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

uint32_t index_piece(const struct segment_index *x, const struct index_entry *e)
{
    uint32_t piece = x->chunks[e->chunk].piece;
    while (x->entries + x->pieces[piece].end <= e)
        piece++;
    return piece;
}

static int by_text(const void *key, const void *subject)
{
    return slice_cmp(*(const slice *)key, ((const struct index_subject *)subject)->text);
}

struct index_span index_subjects_for(const struct segment_index *x, slice filter)
{
    if (filter.len == 0 || store_subject_has_wildcard(filter))
        return (struct index_span){x->subjects, x->subjects + x->subject_count};
    struct index_subject *found = bsearch(&filter, x->subjects, x->subject_count, sizeof *found, by_text);
    return found != NULL ? (struct index_span){found, found + 1}
                         : (struct index_span){x->subjects, x->subjects};
}
