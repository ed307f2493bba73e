/* segment.h: the bytes of a segment (docs/internals/tier.md).
 *
 *     chunk ... summary index trailer
 *
 * A chunk has the headers and data of about SEGMENT_CHUNK bytes of messages, in *pieces* of about
 * SEGMENT_PIECE. The index has everything else. Pieces and the index are compressed and encrypted one by one.
 * Each of these *parts* has a checksum, so one range request reads it. The summary (store/format/summary.h)
 * answers for one subject or filter at the cost of a few pages.
 *
 * The functions do no I/O and keep no state, so any thread may call them. The readers accept any bytes. */
#ifndef TIER_SEGMENT_H
#define TIER_SEGMENT_H

#include "store/format/summary.h"
#include "tier/manifest.h"

enum {
    SEGMENT_CHUNK = 1 << 20,
    SEGMENT_PIECE = 32 << 10, /* a larger message is a piece of its own */
    CHUNK_PIECES_MAX = 2 * SEGMENT_CHUNK / SEGMENT_PIECE + 2,
    /* A new segment also ends when it has so many rows, or rows of SEGMENT_ROWS_SIZE bytes. */
    SEGMENT_ROWS = 1 << 16,
    SEGMENT_ROWS_SIZE = 8 << 20,
    SEGMENT_BYTES = 32 << 20, /* a segment ends with the message that reaches this size */
    SEGMENT_MSGS_MAX = 1 << 18,
    SEGMENT_PART_MAX = 80 << 20, /* The size limit of the index, and of all chunks together. */
    SEGMENT_TRAILER = 17,
};

struct index_entry {
    uint64_t seq;
    int64_t ts;
    uint32_t subject;
    uint32_t next; /* the subject's next entry, or UINT32_MAX */
    /* The number of the chunk that holds the message's headers and data, and their offset in its plain
     * content. */
    uint32_t chunk, offset;
    uint32_t hdr_len, data_len;
};

struct index_subject {
    slice text;
    uint32_t first; /* The subject's first entry, or UINT32_MAX. */
    /* The subject's row, or NULL if none of its messages is live. manifest_attach sets it. */
    struct tier_row *row;
    /* In a folded segment, the subject's messages below this sequence are removed. manifest_attach sets
     * it. */
    uint64_t cut;
};

/* Where a part lies in its object. */
struct segment_part {
    uint32_t at, len, crc;
    uint32_t plain_len;     /* The plain size of a chunk or piece. */
    uint32_t first, end;    /* The part holds the entries from `first` to before `end`. */
    uint32_t piece, pieces; /* The number of the part's first piece, and how many pieces it has. */
};

struct segment_index {
    /* The decoded index, into which `account`, `stream` and the subjects' texts point. */
    struct byte_buf bytes;
    slice account, stream;
    struct index_subject *subjects;
    struct index_entry *entries;
    struct segment_part *chunks, *pieces; /* The pieces follow the chunks in one array. */
    uint32_t subject_count, count, chunk_count, piece_count;
};

/* ---- segment_read.c ---- */

static inline struct segment_part segment_index_part(const struct segment_layout *l)
{
    return (struct segment_part){.at = l->index_at, .len = l->index_len, .crc = l->index_crc};
}
/* Returns whether the bytes have the part's length and checksum. */
bool segment_part_is_intact(struct segment_part, slice bytes);
/* Replaces the intact bytes of adjacent pieces by their contents. Returns false if they are malformed, or on
 * allocation failure. */
bool segment_open_pieces(const struct segment_layout *, const struct segment_part *, size_t count,
                         struct byte_buf *bytes);
struct summary_keys segment_summary_keys(const struct segment_layout *);
/* Decodes an index from its intact bytes. Returns false if they are malformed, or on allocation failure. The
 * index takes over the buffer, and the caller frees the index in any case. */
bool segment_open_index(const struct segment_layout *, struct byte_buf *bytes, struct segment_index *out);
void index_free(struct segment_index *);

/* Returns the position of the first entry at or after `seq`, or the number of entries. */
size_t index_position(const struct segment_index *, uint64_t seq);
/* Returns the number of the entry's piece. */
uint32_t index_piece(const struct segment_index *, const struct index_entry *);
struct index_span {
    struct index_subject *first, *end;
};
/* Returns the subjects that can match a filter: all of them, unless it is a literal. */
struct index_span index_subjects_for(const struct segment_index *, slice filter);
/* Returns the size of the entry's message, as the file store counts it. */
static inline uint32_t index_size(const struct segment_index *x, const struct index_entry *e)
{
    return tier_message_size(x->subjects[e->subject].text.len, e->hdr_len, e->data_len);
}
/* Returns the message of an entry whose headers and data lie at `body`. */
static inline struct store_msg index_message(const struct segment_index *x, const struct index_entry *e,
                                             const uint8_t *body)
{
    return (struct store_msg){e->seq, e->ts, x->subjects[e->subject].text, slice_make(body, e->hdr_len),
                              slice_make(body + e->hdr_len, e->data_len)};
}
/* segment_has returns whether the entry's message is live. segment_entry returns the entry of a live message,
 * or NULL. Both need the segment's index. */
static inline bool segment_has(const struct tier_segment *s, const struct index_entry *e)
{
    const struct index_subject *subject = &s->index->subjects[e->subject];
    return s->folded ? e->seq >= subject->cut && segment_may_have(s, e->seq)
                     : segment_is_live(s, subject->row, e->seq);
}
const struct index_entry *segment_entry(const struct tier_segment *, uint64_t seq);

/* ---- segment_write.c ---- */

/* Initialize it with zeros and a random scratch.subjects.seed. */
struct segment_builder {
    struct byte_buf bodies, heads;
    struct manifest scratch; /* A manifest that serves only to intern and own the subjects. */
    uint64_t msgs, bytes;
    /* The sequences of the messages. The caller may widen the range before segment_finish. */
    struct store_range range;
    int64_t last_ts;
    size_t last_at, last_hdr_len; /* The last message's offset in `bodies`, and the length of its headers. */
    /* The caller sets these, and the layout's flags and key, before segment_finish. */
    slice account, stream;
    struct segment_layout layout;
};

/* Copies a message into the builder. Its sequence must be above those added before. */
void segment_add(struct segment_builder *, const struct store_msg *);
/* Returns whether a new segment of about so many bytes should take no more messages. */
bool segment_is_full(const struct segment_builder *, uint64_t bytes);
/* Returns how many sequences up to the last message belong to the same atomic batch as the next message. */
uint64_t segment_open_batch(const struct segment_builder *, const struct store_msg *next);
/* Encodes the object, which needs at least one message, and appends the segment to `description` as
 * manifest_encode_segment does. Completes the layout, and frees the builder's buffers. Returns false on
 * allocation failure. */
bool segment_finish(struct segment_builder *, struct byte_buf *object, struct byte_buf *description);
void segment_builder_free(struct segment_builder *);

#endif
