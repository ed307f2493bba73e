/* record.h: the changes of a manifest, as they are stored in the Raft log and in tier.db.
 *
 * A *numbered* record names the version that it changes, and raises it by one. A manifest that has passed
 * that version ignores the record, so a record may be replayed, and of two proposals for one version the
 * first wins. TIER_CUT and TIER_DELETE have no number, because repeating them does no harm.
 *
 * The functions do no I/O, and run on the manifest's thread. */
#ifndef TIER_RECORD_H
#define TIER_RECORD_H

#include "tier/manifest.h"

/* The values are stored. Each comment starts with the record's fields. */
enum tier_record_kind {
    TIER_CUT = 1, /* filter, below: removes the matches below a sequence */
    TIER_DELETE,  /* seq, erase: removes one message */
    TIER_BEGIN,   /* prefix, nonce, is_checkpoint, more, modern: announces uploads, abandons earlier ones */
    TIER_ADD,     /* timestamp, segment, open_batch: the announced object holds the next messages */
    TIER_CONFIRM, /* erased, ranges: these messages were removed while the last segment was being uploaded */
    TIER_EVICT,   /* through: the local stores may drop the messages up to this sequence */
    TIER_REPLACE, /* segment: the announced object replaces the segments of its range */
    TIER_DROP,    /* position, count: these segments have no messages any more */
    /* version, digest, time, keep_previous: the announced object becomes the checkpoint. Without
     * keep_previous, the previous one gets no grace period. */
    TIER_CHECKPOINT,
    /* count, or 0 and positions: removes deleted objects from the garbage list, either the first `count` or
     * those at the positions */
    TIER_FORGET,
    /* manifest, or 0, facts (tier_options.put_facts) and manifest: a recovered stream starts with this
     * manifest */
    TIER_ADOPT,
    TIER_RETIRE,    /* modern: the tier is off; drops the segments that the disks still have */
    TIER_RECALL,    /* from, messages: the disks have the messages from this sequence on again */
    TIER_TAKE_OVER, /* the stream from which this one was recovered is gone for good */
    TIER_BRANCH,    /* recovery, owner: the stream has taken its objects from every other writer */
    TIER_STANDING,  /* standing: the stream may no longer change the bucket */
    TIER_CLOSE,     /* the tier is off, and its last checkpoint can go */
    TIER_RECORD_KINDS
};

struct tier_record {
    enum tier_record_kind kind;
    struct byte_reader fields;
};

/* Returns a buffer with the head of a record for this manifest. The caller appends the fields. */
struct byte_buf tier_record_begin(const struct manifest *, enum tier_record_kind);
/* Reads the head. Returns STORE_OK if the record is to be applied, STORE_OLD_UPDATE if the manifest has
 * passed it, and STORE_BAD_STATE if it is malformed or the manifest lacks an earlier record. */
enum store_rc tier_record_open(const struct manifest *, slice bytes, struct tier_record *out);
/* Reads the facts (see tier_options.put_facts) from the front of a TIER_ADOPT's fields. They may be empty. */
slice tier_record_facts(struct byte_reader *fields);
/* Applies an opened record. Returns STORE_OK, STORE_BAD_STATE or STORE_NO_MEMORY. The split must not lie
 * inside the range of a TIER_REPLACE. */
enum store_rc tier_record_apply(struct manifest *, struct tier_record);

#endif
