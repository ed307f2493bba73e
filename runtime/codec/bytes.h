/* bytes.h: numbers in byte order, read from and written to unaligned memory. The caller has checked that the
 * bytes are there. Pure functions; each compiles to one or two instructions. */
#ifndef CODEC_BYTES_H
#define CODEC_BYTES_H

#include <midge/slice.h>
#include <stdint.h>

static inline uint16_t bytes_u16be(const uint8_t *p)
{
    return (uint16_t)(p[0] << 8 | p[1]);
}

static inline uint32_t bytes_u32be(const uint8_t *p)
{
    return (uint32_t)p[0] << 24 | (uint32_t)p[1] << 16 | (uint32_t)p[2] << 8 | p[3];
}

static inline uint64_t bytes_u64be(const uint8_t *p)
{
    return (uint64_t)bytes_u32be(p) << 32 | bytes_u32be(p + 4);
}

static inline uint16_t bytes_u16le(const uint8_t *p)
{
    return (uint16_t)(p[1] << 8 | p[0]);
}

static inline uint32_t bytes_u32le(const uint8_t *p)
{
    return (uint32_t)p[3] << 24 | (uint32_t)p[2] << 16 | (uint32_t)p[1] << 8 | p[0];
}

static inline uint64_t bytes_u64le(const uint8_t *p)
{
    return (uint64_t)bytes_u32le(p + 4) << 32 | bytes_u32le(p);
}

static inline void bytes_put_be(uint8_t *p, uint64_t v, size_t width)
{
    for (size_t i = width; i-- > 0; v >>= 8)
        p[i] = (uint8_t)v;
}

static inline void bytes_put_le(uint8_t *p, uint64_t v, size_t width)
{
    for (size_t i = 0; i < width; i++, v >>= 8)
        p[i] = (uint8_t)v;
}

/* Copies what is nearly always short without a call: subjects, numbers, small payloads. */
static inline void bytes_copy(uint8_t *to, const uint8_t *from, size_t n)
{
    if (n > 32) {
        memcpy(to, from, n);
    } else if (n >= 16) { /* two parts that may overlap; the same below */
        memcpy(to, from, 16);
        memcpy(to + n - 16, from + n - 16, 16);
    } else if (n >= 8) {
        memcpy(to, from, 8);
        memcpy(to + n - 8, from + n - 8, 8);
    } else if (n >= 4) {
        memcpy(to, from, 4);
        memcpy(to + n - 4, from + n - 4, 4);
    } else if (n > 0) {
        to[n / 2] = from[n / 2];
        to[n - 1] = from[n - 1];
        to[0] = from[0];
    }
}

/* Does what slice_eq does, without a call for texts as short as most subjects. */
static inline bool bytes_equal(slice x, slice y)
{
    const uint8_t *a = x.ptr, *b = y.ptr;
    size_t n = x.len;
    if (n != y.len || n > 32)
        return n == y.len && memcmp(a, b, n) == 0;
    if (n >= 16) /* two parts that may overlap; the same below */
        return memcmp(a + n - 16, b + n - 16, 16) == 0 && memcmp(a, b, 16) == 0;
    if (n >= 8)
        return memcmp(a + n - 8, b + n - 8, 8) == 0 && memcmp(a, b, 8) == 0;
    if (n >= 4)
        return memcmp(a + n - 4, b + n - 4, 4) == 0 && memcmp(a, b, 4) == 0;
    return n == 0 || (a[0] == b[0] && a[n / 2] == b[n / 2] && a[n - 1] == b[n - 1]);
}

/* Compares two texts without regard to the case of ASCII letters. No locale affects it. */
static inline bool bytes_equal_folded(slice a, slice b)
{
    if (a.len != b.len)
        return false;
    for (size_t i = 0; i < a.len; i++) {
        unsigned lower = a.ptr[i] | 0x20u;
        if (a.ptr[i] != b.ptr[i] && (lower != (b.ptr[i] | 0x20u) || lower < 'a' || lower > 'z'))
            return false;
    }
    return true;
}

/* A copy at *at, which goes on behind it: how several texts get into one piece of memory. */
static inline slice bytes_keep(uint8_t **at, slice s)
{
    slice copy = slice_make(*at, s.len);
    if (s.len > 0)
        memcpy(*at, s.ptr, s.len);
    *at += s.len;
    return copy;
}

#endif
