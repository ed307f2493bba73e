#include "base/letter_case.h"

#include "base/array.h"
#include "codec/utf8.h"

/* From `first` to `last`, each `step`th character is a capital, whose small letter is `distance` away. */
static const struct capitals {
    uint16_t first, last;
    uint8_t step;
    int16_t distance;
} capitals[] = {
    {'A', 'Z', 1, 32},       {0x00c0, 0x00d6, 1, 32}, {0x00d8, 0x00de, 1, 32}, {0x0100, 0x012e, 2, 1},
    {0x0132, 0x0136, 2, 1},  {0x0139, 0x0147, 2, 1},  {0x014a, 0x0176, 2, 1},  {0x0178, 0x0178, 1, -121},
    {0x0179, 0x017d, 2, 1},  {0x01a0, 0x01a4, 2, 1},  {0x01af, 0x01af, 1, 1},  {0x01cd, 0x01db, 2, 1},
    {0x01f8, 0x021e, 2, 1},  {0x0386, 0x0386, 1, 38}, {0x0388, 0x038a, 1, 37}, {0x038c, 0x038c, 1, 64},
    {0x038e, 0x038f, 1, 63}, {0x0391, 0x03a1, 1, 32}, {0x03a3, 0x03ab, 1, 32}, {0x0400, 0x040f, 1, 80},
    {0x0410, 0x042f, 1, 32}, {0x0460, 0x0480, 2, 1},  {0x048a, 0x04be, 2, 1},  {0x04c1, 0x04cd, 2, 1},
    {0x04d0, 0x052e, 2, 1},  {0x0531, 0x0556, 1, 48}, {0x1e00, 0x1e94, 2, 1},  {0x1ea0, 0x1efe, 2, 1},
};

/* Writes the first character of the text in lower case, and returns its length. */
static size_t lower_first(slice text, uint8_t out[4])
{
    uint32_t rune;
    size_t len = utf8_decode(text, &rune);
    for (size_t i = 0; i < countof(capitals) && rune >= capitals[i].first; i++) {
        const struct capitals *c = &capitals[i];
        if (rune <= c->last && (rune - c->first) % c->step == 0)
            return utf8_encode((uint32_t)((int32_t)rune + c->distance), out);
    }
    memcpy(out, text.ptr, len);
    return len;
}

void text_to_lower(uint8_t *text, size_t len)
{
    for (size_t at = 0, n; at < len; at += n) {
        uint8_t letter[4];
        n = lower_first(slice_make(text + at, len - at), letter);
        memcpy(text + at, letter, n);
    }
}

bool text_equal_lower(slice a, slice b)
{
    if (a.len != b.len)
        return false;
    for (size_t at = 0, n; at < a.len; at += n) {
        uint8_t x[4], y[4];
        n = lower_first(slice_from(a, at), x);
        if (lower_first(slice_from(b, at), y) != n || memcmp(x, y, n) != 0)
            return false;
    }
    return true;
}
