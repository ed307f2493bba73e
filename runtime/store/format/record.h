/* record.h: one record of a message block, and its checksum.
 *
 * Layout (all little endian): u32 length with bit 31 "has headers"; u64 sequence with bit 63 "erased or
 * skipped" and bit 62 "tombstone"; i64 time; u16 subject length; subject; with bit 31 u32 header length and
 * headers; body; HighwayHash-64 over sequence, time, subject, headers and body, that is over everything but
 * the three lengths.
 *
 * Pure functions over the caller's bytes.
 *
 * Tests: test_store_format */
#ifndef STORE_FORMAT_RECORD_H
#define STORE_FORMAT_RECORD_H

#include "store/format/bytes.h"
#include "store/format/hash.h"

#define RECORD_HEAD      22u /* up to the subject */
#define RECORD_MIN       30u /* nothing but a head and a checksum */
#define RECORD_SIZE_MAX  (32u << 20)
#define RECORD_TIME_NONE (-6795364578871345152LL) /* what a tombstone without a time carries */

#define RECORD_HAS_HEADERS 0x80000000u
#define RECORD_ERASED_BIT  (1ULL << 63)
#define RECORD_TOMB_BIT    (1ULL << 62)
#define RECORD_FLAG_BITS   (RECORD_ERASED_BIT | RECORD_TOMB_BIT)

enum record_kind {
    RECORD_MESSAGE,
    RECORD_ERASED,    /* a sequence without a message: erased or skipped; 0 when from very old servers */
    RECORD_TOMBSTONE, /* the removal of that sequence */
};

enum record_fault {
    RECORD_GOOD,
    RECORD_SHORT,    /* fewer bytes left than a head takes */
    RECORD_INSANE,   /* lengths that contradict each other */
    RECORD_OVERRUN,  /* longer than what is left */
    RECORD_CHECKSUM, /* lengths that may be, wrong checksum, or headers that do not end where their length
                        says */
};

struct record {
    enum record_kind kind;
    uint32_t size; /* of the whole record */
    uint64_t seq;  /* without flags */
    int64_t ts;
    slice subject;
    slice hdr;
    slice data;
};

/* Bytes that a message takes. The lengths may be up to 2^32; compare with RECORD_SIZE_MAX. */
uint64_t record_size(size_t subject, size_t hdr, size_t data);

/* Write a record of record_size bytes at dst. `data` may not overlap dst. */
size_t record_encode_message(uint8_t *dst, const struct hash_key *, uint64_t seq, int64_t ts, slice subject,
                             slice hdr, slice data);
/* Write a RECORD_MIN byte record without subject and body: a skip or a tombstone. */
size_t record_encode_mark(uint8_t *dst, const struct hash_key *, enum record_kind, uint64_t seq, int64_t ts);
/* Turn the message record at `rec` into an erased one of the same size whose content is `fill` (size - 30
 * bytes). */
void record_erase(uint8_t *rec, const struct hash_key *, const uint8_t *fill);

/* Read the record at p, of which `left` bytes are there. Slices point into p. Without a key the checksum is
 * not looked at. On RECORD_CHECKSUM *out is filled as the bytes say. The bytes at p are changed and changed
 * back while the checksum is computed (they must be writable and not shared). */
enum record_fault record_decode(uint8_t *p, size_t left, const struct hash_key *, struct record *out);

/* Returns whether the headers lack their final empty line, although they or the body contain one. No checksum
 * covers the header length, so record_decode takes that for damage, and such a message must not be stored. */
bool record_headers_end_elsewhere(slice hdr, slice data);
slice record_bytes_to_terminate_headers(slice hdr);

/* The lengths of the record at p agree with each other and with what is left. */
static inline enum record_fault record_check_lengths(const uint8_t *p, size_t left)
{
    if (left < RECORD_HEAD)
        return RECORD_SHORT;
    uint32_t size = get_u32(p) & ~RECORD_HAS_HEADERS;
    size_t before_data = get_u16(p + 20) + ((get_u32(p) & RECORD_HAS_HEADERS) != 0 ? 4u : 0u);
    if (size < RECORD_MIN || before_data > size - RECORD_MIN || size > RECORD_SIZE_MAX)
        return RECORD_INSANE;
    if (size > left)
        return RECORD_OVERRUN;
    if ((get_u32(p) & RECORD_HAS_HEADERS) != 0) {
        uint32_t hdr = get_u32(p + RECORD_HEAD + get_u16(p + 20));
        if (hdr > size - RECORD_MIN - before_data)
            return RECORD_INSANE;
    }
    return RECORD_GOOD;
}

/* Reads the record without verifying its checksum or changing the bytes. It is inline because most scans of a
 * block need only a few fields. */
__attribute__((always_inline)) static inline enum record_fault record_peek(const uint8_t *p, size_t left,
                                                                           struct record *out)
{
    enum record_fault fault = record_check_lengths(p, left);
    if (fault != RECORD_GOOD)
        return fault;
    uint32_t word = get_u32(p);
    uint64_t seq = get_u64(p + 4);
    out->size = word & ~RECORD_HAS_HEADERS;
    out->seq = seq & ~RECORD_FLAG_BITS;
    out->kind = (seq & RECORD_TOMB_BIT) != 0                      ? RECORD_TOMBSTONE
                : (seq & RECORD_ERASED_BIT) != 0 || out->seq == 0 ? RECORD_ERASED
                                                                  : RECORD_MESSAGE;
    out->ts = (int64_t)get_u64(p + 12);
    out->subject = slice_make(p + RECORD_HEAD, get_u16(p + 20));
    const uint8_t *q = p + RECORD_HEAD + out->subject.len;
    out->hdr = SLICE_EMPTY;
    if ((word & RECORD_HAS_HEADERS) != 0) {
        out->hdr = slice_make(q + 4, get_u32(q));
        q += 4 + out->hdr.len;
    }
    out->data = slice_make(q, (size_t)(p + out->size - STORE_SUM_SIZE - q));
    return RECORD_GOOD;
}

/* The Go server's words for a fault, e.g. "record too short"; into buf, NUL-terminated. */
const char *record_fault_text(enum record_fault, char *buf, size_t cap, const uint8_t *p, size_t left,
                              size_t index);

#endif
