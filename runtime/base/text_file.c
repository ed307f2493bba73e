#include "base/text_file.h"

#include "base/arena.h"
#include <errno.h>

enum order { BIG, LITTLE };

static uint32_t utf16_unit(const uint8_t *p, enum order order)
{
    return order == LITTLE ? (uint32_t)p[1] << 8 | p[0] : (uint32_t)p[0] << 8 | p[1];
}

static size_t put_utf8(uint8_t *to, uint32_t c)
{
    size_t n = c < 0x80 ? 1 : c < 0x800 ? 2 : c < 0x10000 ? 3 : 4;
    static const uint8_t first[] = {0, 0, 0xc0, 0xe0, 0xf0};
    for (size_t i = n - 1; i > 0; i--, c >>= 6)
        to[i] = (uint8_t)(0x80 | (c & 0x3f));
    to[0] = (uint8_t)(first[n] | c);
    return n;
}

/* Removes one UTF-16 character from the front of *in and returns it, or UINT32_MAX if it is truncated or
 * invalid. */
static uint32_t take_utf16_char(slice *in, enum order order)
{
    if (in->len < 2)
        return UINT32_MAX;
    uint32_t c = utf16_unit(in->ptr, order);
    *in = slice_from(*in, 2);
    if (c < 0xd800 || c > 0xdfff)
        return c;
    uint32_t low = in->len < 2 ? 0 : utf16_unit(in->ptr, order);
    if (c > 0xdbff || low < 0xdc00 || low > 0xdfff)
        return UINT32_MAX;
    *in = slice_from(*in, 2);
    return 0x10000 + ((c - 0xd800) << 10 | (low - 0xdc00));
}

static int decode_utf16(slice in, enum order order, struct arena *arena, slice *out)
{
    /* two bytes become three at most */
    uint8_t *text = arena_alloc(arena, in.len / 2 * 3 + 1);
    size_t len = 0;
    if (text == NULL)
        return -ENOMEM;
    while (in.len > 0) {
        uint32_t c = take_utf16_char(&in, order);
        if (c == UINT32_MAX)
            return -EILSEQ;
        len += put_utf8(text + len, c);
    }
    text[len] = '\0';
    *out = slice_make(text, len);
    return 0;
}

int text_file_decode(slice raw, struct arena *arena, slice *out)
{
    *out = raw;
    if (slice_starts(raw, SLICE_LIT("\xef\xbb\xbf")))
        *out = slice_from(raw, 3);
    else if (slice_starts(raw, SLICE_LIT("\xff\xfe")))
        return decode_utf16(slice_from(raw, 2), LITTLE, arena, out);
    else if (slice_starts(raw, SLICE_LIT("\xfe\xff")))
        return decode_utf16(slice_from(raw, 2), BIG, arena, out);
    return 0;
}
