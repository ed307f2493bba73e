/* manifest.h: which objects hold a stream's messages, and which of those messages are still live.
 *
 * A *segment* is an object with the messages of a range of sequences. It begins with one *row* for each of
 * its subjects. A message is live if its row has messages, its sequence lies between the row's ends, and no
 * dead range of the segment covers it. So a removal takes effect without any download. Rows have a budget,
 * beyond which segments are *folded* and do without them (fold.h).
 *
 * A removal that takes only part of a row leaves the segment *stale*: its counts are upper bounds, and the
 * ends of its rows are outer bounds, until manifest_attach gets the segment's index. Replicas agree on which
 * messages are live. They may differ in which segments are stale or folded.
 *
 *     split <= evicted <= confirmed <= uploaded
 *
 * A manifest does no I/O and belongs to one thread. Zeroed memory is an empty manifest. The decoders accept
 * any bytes, and allocate in proportion to their length.
 *
 * Tests: test_tier_manifest */
#ifndef TIER_MANIFEST_H
#define TIER_MANIFEST_H

#include "base/table.h"
#include "store/repair.h"
#include "tier/bucket.h"

enum { TIER_PREFIX_MAX = 400, TIER_KEY_SIZE = 32, TIER_RECOVERIES_MAX = 1000000, TIER_WAVE_MAX = 16 };
/* A manifest travels in one Raft snapshot. No segment is added to a manifest of this size. */
#define MANIFEST_SIZE_MAX ((size_t)20 << 20)

/* Typical lengths in the encoding. */
enum { SEGMENT_COST = 64, ROW_COST = 18, SUBJECT_COST = 2, GARBAGE_COST = 32 };

/* Names an object. `version` is that of the manifest which announced its upload, or 0 for no object. */
struct tier_object {
    uint64_t version, nonce;
    bool is_checkpoint;
};

struct tier_subject {
    struct table_item item;
    size_t rows; /* The number of rows that point to this subject. */
    /* The number of the subject's messages that this server has only in the bucket (up to manifest.split). */
    uint64_t remote_msgs;
    uint64_t low, high; /* Bounds of the subject's live sequences. */
    uint64_t pass;      /* The encoder's pass in which `number` was assigned. */
    uint32_t number;
    uint8_t text[];
};

struct tier_row {
    struct tier_subject *subject;
    uint64_t first, last;
    int64_t first_ts;
    uint32_t msgs, bytes;
};

enum { SEGMENT_SEALED = 1, SEGMENT_AES = 2, SEGMENT_COMPRESSED = 4 };

/* All that a reader needs to find, check and decrypt the index of a segment. */
struct segment_layout {
    uint32_t index_at, index_len, index_crc;
    /* The length of the summary, which ends where the index begins, or 0 if there is none. */
    uint32_t summary_len;
    uint8_t flags;
    uint8_t key[TIER_KEY_SIZE]; /* The encryption key, if SEGMENT_SEALED is set. */
};

struct tier_segment {
    struct tier_object object;
    struct segment_layout layout;
    uint64_t first, last;   /* The range of sequences that the segment covers. */
    int64_t newest_ts;      /* the highest timestamp in the object */
    uint64_t written_bytes; /* The size of all messages in the object. */
    /* The counts are only upper bounds, until the segment's index has been loaded. */
    bool stale;
    bool erased;    /* the object holds a message that must leave the bucket */
    bool shortened; /* the object holds messages after `last` */
    bool hides;     /* the object may hold messages that a filtered cut has removed */
    /* The segment has no per-subject rows, only its totals (fold.h). */
    bool folded;
    /* The encoded size of the segment's rows and their subjects. Folding leaves it unchanged. */
    uint32_t rows_size;
    struct tier_row *rows; /* sorted by subject */
    size_t row_count;
    struct store_range *dead; /* The ranges of deleted messages, ascending and disjoint. */
    size_t dead_count, dead_cap;
    /* The sequences, as varints, of the erased messages that the object may still hold. If this is empty
     * although `erased` is set, any dead range may hold an erased message. */
    struct byte_buf erasures;

    /* The fields below are derived from the rows, unless the segment is folded. */
    uint64_t msgs, bytes;
    uint64_t oldest; /* the first live message, if there is one */
    int64_t oldest_ts;
    struct segment_index *index; /* borrowed; NULL if it is not in memory */

    /* The time at which this server, as the leader, last looked for the object, or 0. `lost` is set if the
     * object was absent. */
    int64_t inspected_at;
    bool lost;

    /* The fields below serve the searches in folded segments (probe.c). */
    uint32_t removals; /* changes whenever the folded segment may have lost a message */
    /* The number of times that a literal subject was looked up in this folded segment. */
    uint32_t probes;
    bool doubts_summary; /* A download of the summary was damaged. */
    /* The sorted hashes of the segment's subjects, or NULL. */
    struct fingerprints *fingerprints;
};

/* The live matches of a filter. */
struct tier_tally {
    uint64_t msgs, bytes, first, last;
};

/* An object that is no longer needed. */
struct tier_garbage {
    struct tier_object object;
    uint64_t since;           /* Checkpoints of versions below this one may name the object. */
    struct store_range range; /* For a segment: a range that includes all its sequences. */
    int64_t released;         /* When its grace period began, on the clock of garbage.c; or 0. */
    bool urgent;              /* The object gets no grace period. */
    bool replaced;            /* its messages live on in another segment */
    /* How often the leader has deleted the object, and when it last did so. These two fields are not
     * encoded. */
    unsigned deletions;
    int64_t deleted_at;
};

/* The functions may be NULL. */
struct manifest_observer {
    void *ctx;
    /* Called when a subject's remote messages (those up to manifest.split) have changed by `msgs` and
     * `bytes`. `seq` is set if exactly that message was removed. */
    void (*changed)(void *ctx, const struct tier_subject *, int64_t msgs, int64_t bytes, uint64_t seq);
    /* Called before a record frees the segment. */
    void (*dropped)(void *ctx, struct tier_segment *);
    /* Called when one message of a folded segment up to the split was removed. */
    void (*removed)(void *ctx, slice subject, uint64_t seq, uint32_t size);
    /* Sets the tally and returns true if the observer knows a folded segment's matches without a download. */
    bool (*knows)(void *ctx, struct tier_segment *, slice filter, struct tier_tally *);
};

/* Whether the stream may change the bucket. The values are stored. */
enum tier_standing {
    TIER_WRITER,
    TIER_READER,   /* The stream was recovered read-only. */
    TIER_COPY,     /* The stream's files were copied from another place. */
    TIER_DISPUTED, /* A clone has continued the stream's checkpoints while the stream ran. */
};

/* The tables that replace the rows of the folded segments (fold.h). */
struct folding {
    /* The number of folded segments. */
    size_t segments;
    /* For each tracked subject, the bounds of its sequences in the folded segments (struct tier_ends). */
    struct table ends;
    size_t ends_size;
    unsigned shift; /* `ends` tracks one in every 2^shift subjects. */
    /* An entry of `ends` may have only an upper bound of its subject's last sequence. */
    bool has_unsure;
    uint64_t floor;  /* Entries of `ends` whose last sequence is below this one are obsolete. */
    char shape[128]; /* A filter that matches all subjects of the folded segments. */
    /* The filtered purges and rollups that hide messages of folded segments, for literal and for wildcard
     * filters. */
    struct table cuts, wildcard_cuts;
    size_t cuts_size;
    /* The entry that fold_reserve_cut has allocated for the next cut, or NULL. */
    struct tier_cut *spare;
};

struct manifest {
    bool modern; /* False while release 0.3.0 must be able to read the manifest. */
    enum tier_standing standing;
    /* The token of the stream's history: 0 at first, and after a recovery the token in its N.owner marker. */
    uint64_t owner;
    /* The number of sequences at the end of the uploaded range that belong to an atomic batch whose rest is
     * not uploaded yet. */
    uint64_t open_batch;
    struct folding folding;
    /* The number of the last applied record that changes the version (record.h). */
    uint64_t version;
    char prefix[TIER_PREFIX_MAX]; /* The prefix of the stream's keys. It is empty at version 0. */
    /* The number of recoveries that have led to this stream. See tier_owner_key. */
    uint32_t recoveries;
    /* The stream from which this one was recovered may still need the objects up to this version. */
    uint64_t borrowed;
    uint64_t uploaded; /* The segments hold all live messages up to this sequence. */
    int64_t uploaded_ts;
    uint64_t confirmed;         /* Up to this sequence, the segments also know of all removals. */
    uint64_t evicted;           /* the disks may drop the messages up to here */
    struct tier_object pending; /* the upload that has been announced */
    /* The number of further announced segments, which have the following nonces. */
    unsigned pending_more;
    struct tier_object checkpoint;
    uint64_t checkpoint_of; /* the version that the checkpoint holds */
    uint32_t checkpoint_digest;
    uint64_t reshaped; /* the version that last changed the list of segments */
    struct tier_segment **segments;
    size_t count;
    struct tier_garbage *garbage;
    size_t garbage_count;

    /* The rest is not encoded. */
    uint64_t split; /* this server's disk has dropped the messages up to here, which are called *remote* */
    uint64_t msgs, bytes;
    uint64_t remote_msgs, remote_bytes, remote_subjects;
    size_t stale_count;
    size_t segments_size, rows_size; /* Estimates of the encoded sizes of all segments and of all rows. */
    uint64_t removals;               /* The number of changes that may have removed messages. */
    struct table subjects;
    /* The number of encodings so far. It tells the encoder whether a subject's `number` is from the present
     * one. */
    uint64_t passes;
    struct manifest_observer observer;
};

/* ---- manifest.c ---- */

/* Returns an estimate of the encoding's length. */
static inline size_t manifest_size(const struct manifest *m)
{
    return m->segments_size + m->rows_size + m->folding.ends_size + m->folding.cuts_size +
           GARBAGE_COST * m->garbage_count;
}
static inline uint64_t max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}
static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}
static inline bool tier_object_eq(struct tier_object a, struct tier_object b)
{
    return a.version == b.version && a.nonce == b.nonce;
}
/* Returns a placeholder name for the predecessor of a stream's first checkpoint under the token `owner`. No
 * such object exists, only the marker that links it to that checkpoint. */
static inline struct tier_object tier_root(uint64_t owner)
{
    return (struct tier_object){1, owner, true};
}

/* Frees the contents, and does not call the observer. */
void manifest_free(struct manifest *);
/* Returns the position of the first segment that ends at or after `seq`, or the number of segments. */
size_t manifest_position(const struct manifest *, uint64_t seq);
/* Returns the segment that covers the sequence, or NULL. */
struct tier_segment *manifest_find(const struct manifest *, uint64_t seq);
/* Returns the subject's row if it has messages, or NULL. */
struct tier_row *segment_row(const struct tier_segment *, slice subject);
/* Returns whether a message of the object is live. `row` is that of its subject, or NULL. */
bool segment_is_live(const struct tier_segment *, const struct tier_row *row, uint64_t seq);
/* Returns false if the segment's ends or dead ranges exclude the sequence. */
bool segment_may_have(const struct tier_segment *, uint64_t seq);
/* Returns the size of a message as the file store counts it. */
uint32_t tier_message_size(size_t subject, size_t hdr, size_t data);

/* Returns the manifest's shared copy of the subject, and adds a reference to it. */
struct tier_subject *manifest_intern(struct manifest *, slice subject);
/* Frees a segment's rows, and changes no count. */
void manifest_free_rows(struct manifest *, struct tier_segment *);
/* Subtracts the rows of a segment in the manifest from the counts of their subjects, and frees them. */
void manifest_retire_rows(struct manifest *, struct tier_segment *);
void manifest_set_stale(struct manifest *, struct tier_segment *, bool stale);
/* Frees a segment that is not in the list. It may be NULL. */
void manifest_free_segment(struct manifest *, struct tier_segment *);
/* Makes room for one more segment and for `garbage` more garbage objects. */
void manifest_reserve(struct manifest *, size_t garbage);
/* Inserts a segment whose range is free, and takes ownership of it. This function and the next three need
 * room from manifest_reserve. */
void manifest_insert(struct manifest *, struct tier_segment *);
/* Turns the segments at the positions from..to-1 into garbage. */
void manifest_drop(struct manifest *, size_t from, size_t to);
/* Turns the object, if there is one, into garbage, and clears it. */
void manifest_discard(struct manifest *, struct tier_object *, bool urgent);
/* Turns the uploads that the manifest lists as `pending` into garbage. There are at most TIER_WAVE_MAX. */
void manifest_discard_pending(struct manifest *);
/* Switches the manifest to the stream's n-th recovery, with the token `owner`. The old checkpoint and the
 * announced uploads become garbage, and the version rises above those of all earlier recoveries. */
void manifest_branch(struct manifest *, uint32_t recovery, uint64_t owner);
/* Notes that the message `seq` must leave the bucket, if the segment's object holds it. A `seq` of 0 stands
 * for any deleted message. */
void segment_note_erase(struct tier_segment *, uint64_t seq);
/* Marks the objects that may hold an erased message, other than its live segment. Returns whether there is
 * such an object. */
bool manifest_mark_erased_objects(struct manifest *, uint64_t seq);
/* Raises manifest.split, the sequence up to which this server's disk has dropped the messages. The new value
 * must not lie inside a segment. */
void manifest_raise_split(struct manifest *, uint64_t split);

/* Removes the matches below a sequence. An empty filter matches all. Any other needs
 * fold_reserve_cut first. Returns whether anything has changed. */
bool manifest_cut(struct manifest *, slice filter, uint64_t below);
/* Makes room for one dead range, so that the next manifest_remove cannot fail. Returns false on allocation
 * failure.
 */
bool segment_reserve_dead(struct tier_segment *);
/* Adds a dead range and changes no count. Returns false on allocation failure. */
bool segment_add_dead(struct tier_segment *, struct store_range);
/* Removes one message. Returns false on allocation failure. */
bool manifest_remove(struct manifest *, struct tier_segment *, uint64_t seq);
/* Makes the segment end before `seq`, which lies inside it. */
void manifest_shorten(struct manifest *, struct tier_segment *, uint64_t seq);
/* Counts the segment's messages again if its index is attached, and otherwise marks it stale. */
void manifest_recount(struct manifest *, struct tier_segment *);
/* Lends the segment its index, until the caller clears segment.index. The segment is not stale meanwhile. */
void manifest_attach(struct manifest *, struct tier_segment *, struct segment_index *);

/* ---- manifest_codec.c ---- */

/* Reads a number, and sets `bad` and returns 0 if it is above `most`. */
static inline uint64_t take_at_most(struct byte_reader *r, uint64_t most)
{
    uint64_t n = take_uv(r);
    r->bad |= n > most;
    return r->bad ? 0 : n;
}

void manifest_encode(struct manifest *, struct byte_buf *);
/* Appends the segments alone. Equal segments give equal bytes on every server. */
void manifest_encode_segments(struct manifest *, struct byte_buf *);
/* Decodes into an empty manifest, which the caller frees in any case. Returns STORE_OK, STORE_BAD_STATE or
 * STORE_NO_MEMORY. */
enum store_rc manifest_decode(struct manifest *, slice bytes);
/* Encode and decode one segment. The decoded segment is the caller's, and is not in the list. */
void manifest_encode_segment(struct manifest *, const struct tier_segment *, struct byte_buf *);
enum store_rc manifest_decode_segment(struct manifest *, struct byte_reader *, struct tier_segment **out);

/* ---- keys.c: an object's key is ACCOUNT/STREAM/ID/VERSION-NONCE.seg, or .ckpt ---- */

enum { TIER_ID_LEN = 16 };
/* Writes ACCOUNT/STREAM/ID. The id is random, and tells streams of one name apart. */
void tier_prefix(slice account, slice stream, uint64_t id, char out[TIER_PREFIX_MAX]);
/* Returns whether tier_prefix could have written the text. */
bool tier_prefix_is_valid(slice);
void tier_key(const char *prefix, struct tier_object, char out[BUCKET_KEY_MAX]);
/* Writes the key of the marker with which the n-th recovery takes the objects over. A stream that finds the
 * marker of its successor writes and deletes nothing more. */
void tier_owner_key(const char *prefix, uint32_t recovery, char out[BUCKET_KEY_MAX]);
/* Writes the key of a marker that belongs to a checkpoint. */
void tier_marker_key(const char *prefix, struct tier_object, const char *suffix, char out[BUCKET_KEY_MAX]);
/* Parses the last part of a key. Returns false if that names no object. */
bool tier_object_parse(slice name, struct tier_object *out);
/* Parses exactly TIER_ID_LEN hexadecimal digits in lower case. */
bool tier_id_parse(slice text, uint64_t *out);

#endif
