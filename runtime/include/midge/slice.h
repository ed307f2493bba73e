/* slice.h: bytes that somebody else owns.
 *
 * A slice is a pointer and a length; it owns nothing, may hold any byte and is not NUL-terminated. The memory
 * belongs to whoever made it; each function that returns a slice says how long it stays valid. All functions
 * are pure and may be called from any thread. */
#ifndef MIDGE_SLICE_H
#define MIDGE_SLICE_H

/* With CODEC_DECLARATIONS_ONLY, the preprocessor's output has no system header, attribute or function body.
 * cffi and similar tools can read it. */
#ifndef CODEC_DECLARATIONS_ONLY
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#endif

/* CODEC_API marks what the library exports. */
#if defined(__GNUC__) && !defined(CODEC_DECLARATIONS_ONLY)
#define CODEC_API __attribute__((visibility("default")))
#else
#define CODEC_API
#endif

/* CODEC_INLINE marks a function that C and C++ programs compile in. The library exports it as well, for other
 * languages. Only the library defines CODEC_EXPORT_INLINES. */
#if defined(CODEC_EXPORT_INLINES) || defined(CODEC_DECLARATIONS_ONLY)
#define CODEC_INLINE CODEC_API
#else
#define CODEC_INLINE static inline
#endif

/* Without an operating system (-ffreestanding) the library needs only the six functions below. It then leaves
 * out what needs more: codec-library.md has the list. */
#if !defined(CODEC_FREESTANDING) && defined(__STDC_HOSTED__) && !__STDC_HOSTED__
#define CODEC_FREESTANDING
#endif

#if defined(CODEC_DECLARATIONS_ONLY)
#elif !defined(CODEC_FREESTANDING) || defined(__cplusplus)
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

/* `slice`, `slice_*` and `SLICE_*` are short names for `codec_slice`, `codec_slice_*` and `CODEC_SLICE_*`.
 * Define CODEC_NO_SHORT_NAMES before the first include if they collide with names of your own. */
#ifdef CODEC_NO_SHORT_NAMES
typedef struct codec_slice {
    const uint8_t *ptr; /* may be NULL when len is 0 */
    size_t len;
} codec_slice;
#else
typedef struct slice {
    const uint8_t *ptr;
    size_t len;
} codec_slice, slice;
#define SLICE_EMPTY  CODEC_SLICE_EMPTY
#define SLICE_LIT(s) CODEC_SLICE_LIT(s)
#define slice_make   codec_slice_make
#define slice_str    codec_slice_str
#define slice_ptr    codec_slice_ptr
#define slice_eq     codec_slice_eq
#define slice_eq_str codec_slice_eq_str
#define slice_starts codec_slice_starts
#define slice_from   codec_slice_from
#define slice_first  codec_slice_first
#define slice_cmp    codec_slice_cmp
#endif

/* CODEC_SLICE_LIT is a slice of a string literal, without its NUL. */
#ifdef __cplusplus
#define CODEC_SLICE_EMPTY  (codec_slice{NULL, 0})
#define CODEC_SLICE_LIT(s) (codec_slice{(const uint8_t *)(s), sizeof(s) - 1})
#else
#define CODEC_SLICE_EMPTY  ((codec_slice){NULL, 0})
#define CODEC_SLICE_LIT(s) ((codec_slice){(const uint8_t *)(s), sizeof(s) - 1})
#endif

CODEC_INLINE codec_slice codec_slice_make(const void *ptr, size_t len);

/* Of a NUL-terminated string; NULL gives the empty slice. */
CODEC_INLINE codec_slice codec_slice_str(const char *s);

/* Its pointer, never NULL, so that arithmetic on it is defined even when the slice is empty. */
CODEC_INLINE const uint8_t *codec_slice_ptr(codec_slice s);

CODEC_INLINE bool codec_slice_eq(codec_slice a, codec_slice b);

CODEC_INLINE bool codec_slice_eq_str(codec_slice a, const char *s);

CODEC_INLINE bool codec_slice_starts(codec_slice s, codec_slice prefix);

/* The part from byte `at` (at most s.len) to the end. */
CODEC_INLINE codec_slice codec_slice_from(codec_slice s, size_t at);

/* The first n bytes (all of them when s is shorter). */
CODEC_INLINE codec_slice codec_slice_first(codec_slice s, size_t n);

/* Byte order as memcmp, a proper prefix first. */
CODEC_INLINE int codec_slice_cmp(codec_slice a, codec_slice b);

#ifndef CODEC_DECLARATIONS_ONLY

CODEC_INLINE codec_slice codec_slice_make(const void *ptr, size_t len)
{
    codec_slice s = {(const uint8_t *)ptr, len};
    return s;
}

CODEC_INLINE codec_slice codec_slice_str(const char *s)
{
    return s == NULL ? CODEC_SLICE_EMPTY : codec_slice_make(s, strlen(s));
}

CODEC_INLINE const uint8_t *codec_slice_ptr(codec_slice s)
{
    return s.ptr != NULL ? s.ptr : (const uint8_t *)"";
}

CODEC_INLINE bool codec_slice_eq(codec_slice a, codec_slice b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.ptr, b.ptr, a.len) == 0);
}

CODEC_INLINE bool codec_slice_eq_str(codec_slice a, const char *s)
{
    return codec_slice_eq(a, codec_slice_str(s));
}

CODEC_INLINE bool codec_slice_starts(codec_slice s, codec_slice prefix)
{
    return s.len >= prefix.len && (prefix.len == 0 || memcmp(s.ptr, prefix.ptr, prefix.len) == 0);
}

CODEC_INLINE codec_slice codec_slice_from(codec_slice s, size_t at)
{
    return at >= s.len ? codec_slice_make(s.ptr == NULL ? NULL : s.ptr + s.len, 0)
                       : codec_slice_make(s.ptr + at, s.len - at);
}

CODEC_INLINE codec_slice codec_slice_first(codec_slice s, size_t n)
{
    return codec_slice_make(s.ptr, n < s.len ? n : s.len);
}

CODEC_INLINE int codec_slice_cmp(codec_slice a, codec_slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    /* Bytes have a place: NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker) */
    int c = n == 0 ? 0 : memcmp(a.ptr, b.ptr, n);
    return c != 0 ? c : (a.len > b.len) - (a.len < b.len);
}

#endif

#ifdef __cplusplus
}
#endif

#endif
