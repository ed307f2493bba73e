/* sink.h: where encoders put bytes. A sink without memory only counts: an encoder runs once to learn the
 * size, and again to write when there is room. So no writer checks a bound, and nothing is written in part.
 *
 *     struct sink s = {NULL, 0};
 *     put_event(&s, event);
 *     if (s.len > cap)
 *         return s.len;
 *     s = (struct sink){out, 0};
 *     put_event(&s, event); */
#ifndef CODEC_SINK_H
#define CODEC_SINK_H

#include <midge/slice.h>

struct sink {
    uint8_t *out; /* NULL: only count */
    size_t len;
};

static inline void sink_put(struct sink *s, slice bytes)
{
    if (s->out != NULL && bytes.len > 0)
        memcpy(s->out + s->len, bytes.ptr, bytes.len);
    s->len += bytes.len;
}

static inline void sink_byte(struct sink *s, uint8_t byte)
{
    if (s->out != NULL)
        s->out[s->len] = byte;
    s->len++;
}

#define sink_lit(s, literal) sink_put(s, SLICE_LIT(literal))

/* In decimal, two digits at a time. */
static inline void sink_number(struct sink *s, uint64_t value)
{
    static const char pairs[] = "0001020304050607080910111213141516171819"
                                "2021222324252627282930313233343536373839"
                                "4041424344454647484950515253545556575859"
                                "6061626364656667686970717273747576777879"
                                "8081828384858687888990919293949596979899";
    uint8_t digits[20];
    size_t at = sizeof(digits);
    for (; value >= 100; value /= 100)
        memcpy(digits + (at -= 2), pairs + value % 100 * 2, 2);
    if (value >= 10)
        memcpy(digits + (at -= 2), pairs + value * 2, 2);
    else
        digits[--at] = (uint8_t)('0' + value);
    sink_put(s, slice_make(digits + at, sizeof(digits) - at));
}

/* Returns the decimal digits of a number, which lie in `room`. */
static inline slice sink_digits(uint8_t room[20], uint64_t value)
{
    struct sink s = {room, 0};
    sink_number(&s, value);
    return slice_make(room, s.len);
}

#endif
