#include "jetstream/stream/decimal.h"

bool decimal_read(slice text, struct decimal *out)
{
    *out = (struct decimal){0};
    bool negative = text.len > 0 && text.ptr[0] == '-';
    if (negative || (text.len > 0 && text.ptr[0] == '+'))
        text = slice_from(text, 1);
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9')
            return false;
    }
    bool any = text.len > 0;
    while (text.len > 0 && text.ptr[0] == '0')
        text = slice_from(text, 1);
    *out = (struct decimal){negative && text.len > 0, text};
    return any;
}

struct decimal decimal_negated(struct decimal d)
{
    return (struct decimal){!d.negative && d.digits.len > 0, d.digits};
}

/* Returns the digit at `place`, counted from the last digit, or 0 beyond the first digit. */
static int digit(slice digits, size_t place)
{
    return place < digits.len ? digits.ptr[digits.len - 1 - place] - '0' : 0;
}

static int compare(slice a, slice b)
{
    if (a.len != b.len)
        return a.len < b.len ? -1 : 1;
    return slice_cmp(a, b);
}

void decimal_add(struct codec_out *out, struct decimal a, struct decimal b)
{
    if (compare(a.digits, b.digits) < 0) {
        struct decimal swap = a;
        a = b;
        b = swap;
    }
    /* `a` now has the larger magnitude and gives the sign. If the signs differ, `b` is subtracted from it. */
    int sign = a.negative == b.negative ? 1 : -1, carry = 0;
    size_t places = a.digits.len + 1, at = 0;
    uint8_t *p = codec_out_room(out, places + 1);
    if (p == NULL)
        return;
    for (size_t i = 0; i < places; i++) {
        int sum = digit(a.digits, i) + sign * digit(b.digits, i) + carry;
        carry = sum < 0 ? -1 : sum / 10;
        p[places - i] = (uint8_t)('0' + (sum + 10) % 10);
    }
    for (at = 1; at < places && p[at] == '0';)
        at++;
    if (a.negative && p[at] != '0')
        p[--at] = '-';
    memmove(p, p + at, places + 1 - at);
    out->len -= at;
}
