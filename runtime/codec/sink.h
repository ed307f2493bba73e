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

/* Writes a number below 100 as two digits. */
static inline void sink_pair(uint8_t *to, uint32_t value)
{
    static const char pairs[] = "0001020304050607080910111213141516171819"
                                "2021222324252627282930313233343536373839"
                                "4041424344454647484950515253545556575859"
                                "6061626364656667686970717273747576777879"
                                "8081828384858687888990919293949596979899";
    memcpy(to, pairs + (size_t)value * 2, 2);
}

/* Writes a number in decimal at the end of `room`, which must be large enough. Returns the digits. */
static inline slice sink_digits_in(uint8_t *room, size_t size, uint64_t value)
{
    size_t at = size;
    for (; value >= 10000; value /= 10000) {
        uint32_t four = (uint32_t)(value % 10000);
        at -= 4;
        sink_pair(room + at, four / 100);
        sink_pair(room + at + 2, four % 100);
    }
    uint32_t rest = (uint32_t)value;
    if (rest >= 100) {
        sink_pair(room + (at -= 2), rest % 100);
        rest /= 100;
    }
    if (rest >= 10)
        sink_pair(room + (at -= 2), rest);
    else
        room[--at] = (uint8_t)('0' + rest);
    return slice_make(room + at, size - at);
}

/* Returns the decimal digits of any number, which lie in `room`. */
static inline slice sink_digits(uint8_t room[20], uint64_t value)
{
    return sink_digits_in(room, 20, value);
}

static inline void sink_number(struct sink *s, uint64_t value)
{
    size_t count = 1;
    uint64_t rest = value;
    for (; rest >= 10000; rest /= 10000)
        count += 4;
    count += (size_t)(rest >= 10) + (rest >= 100) + (rest >= 1000);
    if (s->out != NULL)
        sink_digits_in(s->out + s->len, count, value);
    s->len += count;
}

#endif
