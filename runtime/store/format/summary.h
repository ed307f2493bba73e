/* summary.h: the summary of a range of records, such as a sealed block.
 *
 * A summary describes the records as they were written. It knows nothing of later removals, so it never
 * changes. docs/internals/file-formats.md has its bytes:
 *
 *   prefix    magic, version, the head's length, a salt, and the mark "the records are durable"
 *   head      the origin, the totals, the length of each section, and the first subject of each page
 *   lists     pairs of numbers (enum summary_list)
 *   pages     entries in byte order of their subjects; an entry gives the sequences and sizes of its records
 *
 * The head, each list and each page have a checksum of their own, so a reader fetches only the ranges that it
 * needs, from a file or from anywhere else. With a key, all but the prefix is encrypted.
 *
 * Any thread may call these functions; an object belongs to one thread at a time. The reader accepts any
 * bytes, and returns STORE_CORRUPT, STORE_NO_MEMORY or the error of its source. */
#ifndef STORE_FORMAT_SUMMARY_H
#define STORE_FORMAT_SUMMARY_H

#include "store/format/crypt.h"
#include "store/format/record.h"

enum {
    SUMMARY_SPAN_MAX = 1 << 22, /* The most sequences from the first message to the last record. */
    SUMMARY_SIZE_MAX = 64 << 20,
    SUMMARY_PAGE = 2048, /* the usual size of a page */
    /* The most records in one entry. An entry with fewer is the last of its subject. */
    SUMMARY_ENTRY_RECORDS = 512,
    SUMMARY_SALT_SIZE = CRYPT_NONCE_MAX,
    SUMMARY_MARK_AT = 8 + SUMMARY_SALT_SIZE,
    SUMMARY_PREFIX_SIZE = SUMMARY_MARK_AT + STORE_SUM_SIZE,
};

/* The pairs of each list are in the order of the records. */
enum summary_list {
    SUMMARY_WINDOWS, /* the sequence and the offset of a message at which reading can begin */
    /* For a compressed file: a piece's offset in the file, and its offset in the plain content. */
    SUMMARY_PIECES,
    SUMMARY_GAPS,       /* the first and the last of a range without messages, after the first message */
    SUMMARY_TOMBSTONES, /* the first and the last of a range that tombstones remove */
    SUMMARY_EXPIRIES,   /* the sequence of a message with a TTL, and the time at which it expires */
    SUMMARY_LISTS
};

/* Identifies the file that holds the records. */
struct summary_origin {
    uint64_t size;
    int64_t mtime_ns;
    uint64_t ends; /* A hash of the file's first and last bytes. */
};

struct summary_totals {
    uint64_t raw; /* bytes of all records */
    uint64_t msgs, bytes;
    uint64_t first; /* The sequence of the first message. */
    uint64_t last;  /* The last sequence of a message or skip. */
    int64_t first_ts, last_ts;
    uint64_t backsteps; /* The number of messages with an earlier timestamp than their predecessor. */
    uint64_t ttls, schedules;
    uint64_t top;      /* the highest sequence that any record names */
    uint64_t floor;    /* the highest floor */
    uint64_t tomb_max; /* the highest floor, or tombstone for a sequence before `first` */
    uint64_t tomb_top; /* the highest tombstone of any kind */
    int64_t tomb_top_ts;
    uint64_t entries;
};

struct summary_keys {
    struct hash_key hash;
    bool encrypted;
    struct crypt_key crypt; /* The summary's salt replaces this key's nonce. */
};

/* ---- writing ---- */

struct summary_builder;

/* What the caller knows of a record besides its bytes. */
struct summary_notes {
    bool is_floor, has_ttl, has_schedule;
    int64_t expires; /* 0: never */
    /* Either of the next two fields spares the builder the search for a message's subject. */
    bool is_new;       /* no earlier record of the block has the subject */
    uint64_t previous; /* 0, or the sequence of an earlier message with the subject */
};

/* `seed` seeds the builder's hash table, and does not affect the summary. */
struct summary_builder *summary_builder_new(uint64_t seed);
void summary_builder_free(struct summary_builder *);
/* Returns the builder's memory, which is about 16 bytes for each message, and its subjects. */
size_t summary_builder_memory(const struct summary_builder *);

/* Adds the next record. Sets *number for a message: subjects are numbered from 0 as they first appear.
 * Returns false on allocation failure, or if the message's sequence does not rise or exceeds
 * SUMMARY_SPAN_MAX. The builder can then only be freed. */
bool summary_add(struct summary_builder *, const struct record *, struct summary_notes, uint32_t *number);
/* Adds a pair to SUMMARY_WINDOWS or SUMMARY_PIECES. summary_encode reports an allocation failure. */
void summary_add_pair(struct summary_builder *, enum summary_list, uint64_t a, uint64_t b);
/* Writes the summary, without the mark, into an empty buffer. The salt must be random. Returns STORE_INVALID
 * if there is no message. Afterwards the builder can only be freed. */
enum store_rc summary_encode(struct summary_builder *, const struct summary_origin *,
                             const struct summary_keys *, const uint8_t salt[SUMMARY_SALT_SIZE],
                             size_t page_size, struct byte_buf *out);

/* ---- reading ---- */

struct summary_source {
    /* Reads exactly `len` bytes. */
    enum store_rc (*read)(void *ctx, uint64_t at, uint8_t *to, size_t len);
    void *ctx;
};
/* Returns a source for bytes in memory. It keeps the pointer. */
struct summary_source summary_source_of(slice *bytes);

struct summary_section {
    uint32_t at;
    /* For a page: the offset in the head of a length byte and the start of the page's first subject. */
    uint32_t key_at;
};

/* A decoded head. */
struct summary {
    struct summary_origin origin;
    struct summary_totals totals;
    struct summary_keys keys;
    uint8_t mark[STORE_SUM_SIZE]; /* to be written at SUMMARY_MARK_AT once the records are durable */
    bool is_marked;
    size_t pages;
    struct byte_buf head;
    struct summary_section sections[]; /* the lists, the pages, and the end */
};

/* Reads the head of a summary of `size` bytes. The caller frees *out, which is NULL after a failure. */
enum store_rc summary_open(struct summary_source, uint64_t size, const struct summary_keys *,
                           struct summary **out);
void summary_free(struct summary *);

static inline bool summary_has_list(const struct summary *s, enum summary_list list)
{
    return s->sections[list + 1].at > s->sections[list].at;
}
/* Calls `fn` for each pair, until that returns an error. The caller checks the values. */
typedef enum store_rc (*summary_pair_fn)(void *ctx, uint64_t a, uint64_t b);
enum store_rc summary_read_list(const struct summary *, struct summary_source, enum summary_list,
                                summary_pair_fn fn, void *ctx);

/* The pages from `first` to before `end`. */
struct summary_pages {
    size_t first, end;
};
/* Returns the pages that can hold this subject, or with `is_prefix` the subjects that start with it. */
struct summary_pages summary_find(const struct summary *, slice subject, bool is_prefix);
static inline size_t summary_pages_size(const struct summary *s, struct summary_pages p)
{
    return s->sections[SUMMARY_LISTS + p.end].at - s->sections[SUMMARY_LISTS + p.first].at;
}

/* Walks the entries of some pages. A subject with many records has several entries in a row, by rising
 * sequence. A cursor starts zeroed, and needs its summary only during summary_read_pages. */
struct summary_cursor {
    /* The present entry. Its sequences lie within those of the totals. */
    struct byte_buf subject;
    uint64_t count, first, last;
    /* The present record of that entry. */
    uint64_t seq, size;
    /* Why the walk has ended early, or STORE_OK. */
    enum store_rc rc;

    struct byte_buf bytes;
    struct byte_reader entries, records;
    uint64_t base, span, left;
};

/* Reads and verifies the pages, and puts the cursor before their first entry. */
enum store_rc summary_read_pages(const struct summary *, struct summary_source, struct summary_pages,
                                 struct summary_cursor *);
void summary_rewind(struct summary_cursor *);
/* These return false at the end, or after they have set `rc`. */
bool summary_next_entry(struct summary_cursor *);
bool summary_next_record(struct summary_cursor *);
void summary_cursor_free(struct summary_cursor *);

#endif
