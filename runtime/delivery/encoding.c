#include "delivery/encoding.h"

#include "base/must.h"
#include "base/s2.h"

#include <limits.h>
#include <stdlib.h>
#include <strings.h>
#include <zlib.h>

enum { GZIP_WINDOW = 15 + 16 }; /* zlib: the largest window, and gzip's frame around it */

static bool contains_ignoring_case(slice text, const char *want)
{
    size_t len = strlen(want);
    for (size_t i = 0; i + len <= text.len; i++) {
        if (strncasecmp((const char *)text.ptr + i, want, len) == 0)
            return true;
    }
    return false;
}

enum encoding encoding_accepted(slice value)
{
    if (value.len == 0)
        return ENCODING_NONE;
    if (contains_ignoring_case(value, "snappy") || contains_ignoring_case(value, "s2"))
        return ENCODING_SNAPPY;
    return contains_ignoring_case(value, "gzip") ? ENCODING_GZIP : ENCODING_IDENTITY;
}

/* compress_snappy and compress_gzip return the compressed length, or 0 on failure. */

static size_t compress_snappy(slice text, uint8_t *to)
{
    struct s2_table *table = must_malloc(sizeof *table);
    size_t len = s2_stream_encode(table, S2_SNAPPY, text, to);
    free(table);
    return len;
}

static size_t gzip_bound(size_t len)
{
    return compressBound(len) + 18; /* The gzip frame is longer than zlib's own. */
}

static size_t compress_gzip(slice text, uint8_t *to)
{
    z_stream z = {.next_in = (Bytef *)(uintptr_t)text.ptr, /* zlib reads it only */
                  .avail_in = (uInt)text.len,
                  .next_out = to,
                  .avail_out = (uInt)gzip_bound(text.len)};
    if (deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, GZIP_WINDOW, 8, Z_DEFAULT_STRATEGY) != Z_OK)
        return 0;
    size_t len = deflate(&z, Z_FINISH) == Z_STREAM_END ? (size_t)z.total_out : 0;
    deflateEnd(&z);
    return len;
}

static bool compress_text(enum encoding encoding, struct codec_out *text)
{
    bool gzip = encoding == ENCODING_GZIP;
    if (text->len > INT_MAX / 2)
        return false;
    size_t room = gzip ? gzip_bound(text->len) : s2_stream_bound(S2_SNAPPY, text->len);
    uint8_t *packed = malloc(room);
    if (packed == NULL)
        return false;
    size_t len =
        gzip ? compress_gzip(codec_out_slice(text), packed) : compress_snappy(codec_out_slice(text), packed);
    if (len == 0) {
        free(packed);
        return false;
    }
    free(text->ptr);
    *text = (struct codec_out){.ptr = packed, .cap = room, .len = len, .grow = text->grow};
    return true;
}

slice encoding_compress(enum encoding encoding, struct codec_out *text)
{
    if (encoding == ENCODING_SNAPPY && compress_text(encoding, text))
        return SLICE_LIT("NATS/1.0\r\nContent-Encoding: snappy\r\n\r\n");
    if (encoding == ENCODING_GZIP && compress_text(encoding, text))
        return SLICE_LIT("NATS/1.0\r\nContent-Encoding: gzip\r\n\r\n");
    return encoding == ENCODING_NONE ? SLICE_EMPTY
                                     : SLICE_LIT("NATS/1.0\r\nContent-Encoding: identity\r\n\r\n");
}
