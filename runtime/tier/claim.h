/* claim.h: the proof that a stream may write and delete, which only the bucket can give.
 *
 * A writer that has put a checkpoint *links* it to the previous one, with a conditional write of a small
 * object. So a checkpoint has one successor. A claim holds if the stream's checkpoint exists and has no link,
 * and if no later recovery has begun a history of its own. The markers under the stream's prefix are:
 *
 *     CHECKPOINT.next      names the successor
 *     CHECKPOINT.deleted   the stream was deleted, and waits for its grace period
 *     CHECKPOINT.unsure    a clone may have deleted it, so `midge tier prune` has to wait
 *     N.owner              the N-th recovery or take-over has happened; it holds that history's token
 *     TOKEN.disputed       a clone and its original ran at once, so neither deletes
 *     TOKEN.deleting       a replica of a deleted stream has proved the claim for all of them
 *
 * A clone has the same claim as its original, and learns that it is a clone only when the original *objects*:
 * to a link with a dispute, and to a deletion with a new checkpoint. So a leader looks for both every
 * CLAIM_WATCH_NS, and a server that may be a clone deletes nothing until its first such marker has stood for
 * CLAIM_OBJECTION_NS.
 *
 * A struct tier_claim is a snapshot of the data that the proof needs. Functions that take the service block,
 * so jobs call them. They set the error unless they return true or CLAIM_HOLDS. */
#ifndef TIER_CLAIM_H
#define TIER_CLAIM_H

#include "tier/manifest.h"

#define CLAIM_WATCH_NS     INT64_C(60000000000)
#define CLAIM_OBJECTION_NS (3 * CLAIM_WATCH_NS)

#define CLAIM_NEXT     ".next"
#define CLAIM_DELETED  ".deleted"
#define CLAIM_UNSURE   ".unsure"
#define CLAIM_DISPUTED ".disputed"
#define CLAIM_DELETING ".deleting"
#define CLAIM_REMEDY   "if no other server has the stream, run `midge tier take-over`"
#define CLAIM_DISPUTE_TEXT                                                                          \
    "another copy of the stream has run at the same time; stop the wrong one, and run `midge tier " \
    "take-over` for the right one"
#define TIER_INSPECTING_TEXT "checks its segments for a take-over"
/* The content of an N.owner marker without a token, as release 0.3.0 and `recover --replace` write it. */
#define CLAIM_ANONYMOUS "recovered\n"

struct tier_service;

struct tier_claim {
    char prefix[TIER_PREFIX_MAX];
    uint32_t recoveries;
    uint64_t owner;
    /* The stream's checkpoint, with version 0 if it has none. A proof advances it along the links to
     * checkpoints in `own`. */
    struct tier_object tip;
    /* If it is set, this checkpoint's link must lead to a checkpoint of this stream too. That detects a race
     * in a bucket without conditional writes. */
    struct tier_object parent;
    /* The nonces, as u64, of checkpoints that the stream has announced. A crash may have left one linked. */
    struct byte_buf own;
};

enum claim_verdict {
    CLAIM_UNKNOWN, /* a request has failed */
    CLAIM_HOLDS,
    /* The stream's checkpoint does not exist: this is a different bucket, or this instance of the stream is
     * long outdated. */
    CLAIM_MISSING,
    CLAIM_OVERTAKEN, /* Another instance of the stream has linked a checkpoint to the tip. */
    CLAIM_SUCCEEDED, /* A later recovery of the stream has taken over the objects. */
};

/* Returns the claim of a manifest. The caller frees its `own`. After an allocation failure, the proof
 * fails. */
struct tier_claim claim_of(const struct manifest *);
enum claim_verdict claim_prove(struct tier_service *, struct tier_claim *, struct bucket_error *);
/* Call this after claim_prove has refused the stream the use of its objects. Sets *is_outdated if the bucket
 * has a later checkpoint of this stream. A wrong bucket does not count, nor does a recovery of the stream
 * elsewhere by itself. Returns false on a bucket error. */
bool claim_find_later_checkpoint(struct tier_service *, struct tier_claim *, enum claim_verdict,
                                 bool *is_outdated, struct bucket_error *);
/* Sets *found to whether the bucket has a marker object with this suffix for the claim's checkpoint. */
bool claim_find_marker(struct tier_service *, const struct tier_claim *, const char *suffix, bool *found,
                       struct bucket_error *);
/* Links a newly uploaded checkpoint to the claim's present one as its successor. The claim must have been
 * proved. */
enum claim_verdict claim_link(struct tier_service *, const struct tier_claim *, struct tier_object checkpoint,
                              struct bucket_error *);
/* Sets *found to whether another instance of the stream has disputed the claim. */
bool claim_find_dispute(struct tier_service *, const struct tier_claim *, bool *found, struct bucket_error *);
/* Returns true if no other instance of the stream has disputed the claim. */
bool claim_is_undisputed(struct tier_service *, const struct tier_claim *, struct bucket_error *);
/* Writes the key TOKEN.suffix. */
void claim_key(const struct tier_claim *, const char *suffix, char out[BUCKET_KEY_MAX]);
/* Takes the first free number above `recoveries` for the token `owner`, and sets `recoveries` to it. That
 * ends every other claim. A repeated call finds the same number. */
bool claim_seize(struct tier_service *, struct tier_claim *, struct bucket_error *);
/* Deletes the claim's own marker N.owner, so that the previous claim holds again. */
bool claim_yield(struct tier_service *, const struct tier_claim *, struct bucket_error *);
/* Deletes an object from the bucket. For a checkpoint it then deletes the marker that names its successor. */
bool claim_remove(struct tier_service *, const char *prefix, struct tier_object, struct bucket_error *);

#endif
