#include "store/format/envelope.h"

#include "base/must.h"
#include "base/s2.h"

#define HEAD     4 /* "cmp" and the algorithm */
#define PIECE    65536u
#define TRAILER  8 /* the checksum of the last record, verbatim */
#define ALGO_S2  1
#define ALGO_RAW 0

bool envelope_is(slice file)
{
    return file.len >= HEAD + 1 && memcmp(file.ptr, "cmp", 3) == 0;
}

/* Append what the chunks hold, at most `max` bytes, and then `behind`. */
static enum store_rc unpack(struct s2_reader s2, slice chunks, uint64_t max, slice behind,
                            struct byte_buf *out)
{
    enum s2_rc rc = S2_OK;
    while (rc == S2_OK && chunks.len > 0) {
        slice data;
        size_t used;
        rc = s2_reader_next(&s2, chunks, &used, &data);
        chunks = slice_from(chunks, used);
        if (rc == S2_OK && data.len > max)
            rc = S2_TOO_LARGE;
        if (rc == S2_OK) {
            buf_slice(out, data);
            max -= data.len;
        }
    }
    if (rc == S2_MORE && chunks.len == 0 && s2.skip == 0) /* a chunk without data was the last */
        rc = S2_OK;
    s2_reader_free(&s2);
    buf_slice(out, behind);
    if (rc == S2_NO_MEMORY || out->failed)
        return STORE_NO_MEMORY;
    return rc == S2_OK ? STORE_OK : STORE_CORRUPT;
}

/* The stated length is not believed, as the Go server does not: it only says how much room to begin with. */
static enum store_rc open_s2(slice body, uint64_t stated, uint64_t max, struct byte_buf *out)
{
    if (body.len < TRAILER)
        return STORE_CORRUPT;
    if (stated <= max && buf_room(out, (size_t)stated) == NULL)
        return STORE_NO_MEMORY;
    size_t chunks = body.len - TRAILER;
    return unpack((struct s2_reader){0}, slice_first(body, chunks), max,
                  slice_make(body.ptr + chunks, TRAILER), out);
}

enum store_rc envelope_open(slice file, uint64_t max, struct byte_buf *out)
{
    if (!envelope_is(file))
        return STORE_CORRUPT;
    struct byte_reader r = byte_reader_of(slice_from(file, HEAD));
    uint64_t stated = take_uv(&r);
    if (r.bad)
        return STORE_CORRUPT;
    slice body = slice_make(r.p, reader_left(&r));
    if (file.ptr[3] == ALGO_S2)
        return open_s2(body, stated, max, out);
    if (file.ptr[3] != ALGO_RAW || body.len > max)
        return STORE_CORRUPT;
    buf_slice(out, body);
    return out->failed ? STORE_NO_MEMORY : STORE_OK;
}

enum store_rc envelope_seal(slice plain, struct byte_buf *out)
{
    slice body = slice_first(plain, plain.len - TRAILER);
    buf_bytes(out, "cmp\x01", HEAD);
    buf_uv(out, plain.len);
    struct s2_table *table = must_malloc(sizeof *table);
    while (body.len > 0 && !out->failed) {
        slice piece = slice_first(body, PIECE);
        uint8_t *p = buf_room(out, s2_stream_bound(S2_FAST, piece.len));
        if (p != NULL)
            out->len += s2_stream_encode(table, S2_FAST, piece, p);
        body = slice_from(body, piece.len);
    }
    free(table);
    buf_bytes(out, plain.ptr + plain.len - TRAILER, TRAILER);
    return out->failed ? STORE_NO_MEMORY : STORE_OK;
}

/* The length of what a chunk of the stream holds (s2.h): packed, plain, or no data at all. */
static size_t chunk_holds(uint8_t type, slice body)
{
    size_t len = 0;
    slice data = slice_from(body, S2_CHECKSUM);
    if (type == 0)
        return s2_block_length(data, &len, NULL) == S2_OK ? len : 0;
    return type == 1 ? data.len : 0;
}

struct envelope_piece *envelope_pieces(slice file, size_t *count)
{
    struct byte_reader r = byte_reader_of(slice_from(file, HEAD));
    struct byte_buf list = {0};
    uint64_t plain = 0;
    *count = 0;
    take_uv(&r);
    if (!envelope_is(file) || file.ptr[3] != ALGO_S2 || r.bad || reader_left(&r) < TRAILER)
        return NULL;
    slice rest = slice_make(r.p, reader_left(&r) - TRAILER);
    for (size_t len = 1; len > 0; rest = slice_from(rest, len)) {
        len = rest.len < S2_CHUNK_HEAD ? 0 : S2_CHUNK_HEAD + (get_u32(rest.ptr) >> 8);
        size_t holds =
            len == 0 ? 0 : chunk_holds(rest.ptr[0], slice_from(slice_first(rest, len), S2_CHUNK_HEAD));
        struct envelope_piece e = {(uint32_t)(rest.ptr - file.ptr), (uint32_t)plain};
        if (holds > 0 || len == 0) {
            buf_bytes(&list, &e, sizeof e);
            ++*count;
        }
        plain += holds;
    }
    if (list.failed || rest.len > 0) {
        buf_free(&list);
        return NULL;
    }
    return (struct envelope_piece *)list.ptr;
}

enum store_rc envelope_open_some(slice pieces, slice behind, struct byte_buf *out)
{
    return unpack((struct s2_reader){.started = true}, pieces, UINT64_MAX, behind, out);
}
