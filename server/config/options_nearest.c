/* Which key was meant? Slips of the fingers, and the same words written together or apart. */
#include "server/config/options_read_private.h"

enum { KEY_MAX = 40 };

/* In small letters without `_` and `-`; 0: too long to be any key. */
static size_t fold(slice s, char out[KEY_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = s.ptr[i];
        if (c == '_' || c == '-')
            continue;
        if (n == KEY_MAX)
            return 0;
        out[n++] = (char)(c >= 'A' && c <= 'Z' ? c + 32 : c);
    }
    return n;
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Characters to be put in, taken out or replaced, and neighbours to be swapped. */
static size_t distance(const char *a, size_t a_len, const char *b, size_t b_len)
{
    size_t row[3][KEY_MAX + 1] = {{0}};
    for (size_t k = 0; k <= b_len; k++)
        row[0][k] = k;
    for (size_t i = 1; i <= a_len; i++) {
        size_t *now = row[i % 3], *before = row[(i + 2) % 3], *earlier = row[(i + 1) % 3];
        now[0] = i;
        for (size_t k = 1; k <= b_len; k++) {
            now[k] = least(least(before[k], now[k - 1]) + 1, before[k - 1] + (a[i - 1] != b[k - 1]));
            if (i > 1 && k > 1 && a[i - 1] == b[k - 2] && a[i - 2] == b[k - 1])
                now[k] = least(now[k], earlier[k - 2] + 1);
        }
    }
    return row[a_len % 3][b_len];
}

slice opt_nearest(const struct opt_block *block, slice key)
{
    char asked[KEY_MAX], known[KEY_MAX];
    size_t asked_len = fold(key, asked);
    size_t best = asked_len < 4 ? 0 : asked_len < 8 ? 1 : 2; /* slips that are forgiven */
    slice found = SLICE_EMPTY, name;
    for (size_t i = 0; i < block->count && asked_len > 0; i++) {
        for (size_t k = 0; (name = opt_key_name(&block->keys[i], k)).len > 0; k++) {
            size_t len = fold(name, known), d = distance(asked, asked_len, known, len);
            if (d < best || (d == best && found.len == 0)) {
                best = d;
                found = name;
            }
        }
    }
    return found;
}
