/* slice.h: bytes that somebody else owns.
 *
 * A slice is a pointer and a length; it owns nothing, may hold any byte and is not NUL-terminated. The memory
 * belongs to whoever made it; each function that returns a slice says how long it stays valid. All functions
 * are pure and may be called from any thread. */
#ifndef MIDGE_SLICE_H
#define MIDGE_SLICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Without an operating system (-ffreestanding) the library needs only the six functions below. It then leaves
 * out what needs more: docs/codec-library.md has the list. */
#if !defined(CODEC_FREESTANDING) && defined(__STDC_HOSTED__) && !__STDC_HOSTED__
#define CODEC_FREESTANDING
#endif

#if !defined(CODEC_FREESTANDING) || defined(__cplusplus)
#include <string.h>
#else
void *memchr(const void *bytes, int byte, size_t len);
int memcmp(const void *a, const void *b, size_t len);
void *memcpy(void *to, const void *from, size_t len);
void *memmove(void *to, const void *from, size_t len);
void *memset(void *to, int byte, size_t len);
size_t strlen(const char *text);
#endif

#ifdef __cplusplus
extern "C" {
#endif

/* `slice` is the short name. The headers use the long one, because `slice` is ambiguous in a C++ program that
 * says `using namespace std`. */
typedef struct slice {
    const uint8_t *ptr; /* may be NULL when len is 0 */
    size_t len;
} codec_slice, slice;

/* SLICE_LIT is a slice of a string literal, without its NUL. */
#ifdef __cplusplus
#define SLICE_EMPTY  (codec_slice{NULL, 0})
#define SLICE_LIT(s) (codec_slice{(const uint8_t *)(s), sizeof(s) - 1})
#else
#define SLICE_EMPTY  ((codec_slice){NULL, 0})
#define SLICE_LIT(s) ((codec_slice){(const uint8_t *)(s), sizeof(s) - 1})
#endif

static inline codec_slice slice_make(const void *ptr, size_t len)
{
    codec_slice s = {(const uint8_t *)ptr, len};
    return s;
}

/* Of a NUL-terminated string; NULL gives the empty slice. */
static inline codec_slice slice_str(const char *s)
{
    return s == NULL ? SLICE_EMPTY : slice_make(s, strlen(s));
}

/* Its pointer, never NULL, so that arithmetic on it is defined even when the slice is empty. */
static inline const uint8_t *slice_ptr(codec_slice s)
{
    return s.ptr != NULL ? s.ptr : (const uint8_t *)"";
}

static inline bool slice_eq(codec_slice a, codec_slice b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.ptr, b.ptr, a.len) == 0);
}

static inline bool slice_eq_str(codec_slice a, const char *s)
{
    return slice_eq(a, slice_str(s));
}

static inline bool slice_starts(codec_slice s, codec_slice prefix)
{
    return s.len >= prefix.len && (prefix.len == 0 || memcmp(s.ptr, prefix.ptr, prefix.len) == 0);
}

/* The part from byte `at` (at most s.len) to the end. */
static inline codec_slice slice_from(codec_slice s, size_t at)
{
    return at >= s.len ? slice_make(s.ptr == NULL ? NULL : s.ptr + s.len, 0)
                       : slice_make(s.ptr + at, s.len - at);
}

/* The first n bytes (all of them when s is shorter). */
static inline codec_slice slice_first(codec_slice s, size_t n)
{
    return slice_make(s.ptr, n < s.len ? n : s.len);
}

/* Byte order as memcmp, a proper prefix first. */
static inline int slice_cmp(codec_slice a, codec_slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    /* Bytes have a place: NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker) */
    int c = n == 0 ? 0 : memcmp(a.ptr, b.ptr, n);
    return c != 0 ? c : (a.len > b.len) - (a.len < b.len);
}

#ifdef __cplusplus
}
#endif

#endif
