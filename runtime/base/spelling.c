#include "base/spelling.h"

enum { WORD_MAX = 40, TEXT_MAX = 256 };

/* Writes the word in lower case without `_` and `-`. Returns its length, or 0 if it is too long. */
static size_t fold(slice s, char out[WORD_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = s.ptr[i];
        if (c == '_' || c == '-')
            continue;
        if (n == WORD_MAX)
            return 0;
        out[n++] = (char)(c >= 'A' && c <= 'Z' ? c + 32 : c);
    }
    return n;
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Returns the edit distance: the number of insertions, deletions, replacements and swaps of adjacent
 * characters. */
static size_t distance(const char *a, size_t a_len, const char *b, size_t b_len)
{
    size_t row[3][TEXT_MAX + 1] = {{0}};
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

size_t spelling_distance(slice a, slice b)
{
    return distance((const char *)a.ptr, least(a.len, TEXT_MAX), (const char *)b.ptr, least(b.len, TEXT_MAX));
}

struct spelling spelling_of(slice typed)
{
    char folded[WORD_MAX];
    size_t len = fold(typed, folded);
    return (struct spelling){.typed = typed, .slips = len < 4 ? 0 : len < 8 ? 1 : 2};
}

void spelling_offer(struct spelling *s, slice known)
{
    char a[WORD_MAX], b[WORD_MAX];
    size_t a_len = fold(s->typed, a), b_len = fold(known, b), d = distance(a, a_len, b, b_len);
    if (a_len > 0 && (d < s->slips || (d == s->slips && s->nearest.len == 0))) {
        s->slips = d;
        s->nearest = known;
    }
}
