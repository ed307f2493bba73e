/* frozen.h: an earlier manifest, from which the leader writes checkpoints while its own is *torn*.
 *
 * A purge or rollup often removes what newer messages replace. A manifest is torn while it has such a removal
 * and lacks those messages: a recovery from it would find neither version. If purges never pause, it is
 * always torn. So the leader freezes a copy before the first such purge, and again whenever an upload has
 * gathered the stream's last message. The copy gets the new segments as they were written, and no removals.
 *
 * The functions do no I/O, and run on the manifest's thread. */
#ifndef TIER_FROZEN_H
#define TIER_FROZEN_H

#include "tier/manifest.h"

struct frozen {
    struct manifest manifest;
    /* The version of the live manifest that was copied. A checkpoint of the frozen manifest does not allow
     * the deletion of objects that became garbage after that version. */
    uint64_t of;
    uint64_t known; /* The copy names every live object that was announced up to this version. */
    bool is_news;   /* The frozen manifest has gained a segment that no checkpoint lists yet. */
};

/* Returns NULL on allocation failure. */
struct frozen *frozen_new(struct manifest *);
/* Frees *frozen, which may be NULL, and clears it. */
void frozen_drop(struct frozen **frozen);
/* Adds the segment that the fields of a TIER_ADD describe, and that was gathered from sequence `from` on.
 * Drops the copy if the segment does not continue it, or on allocation failure. `budget` is that of
 * fold_next. */
void frozen_add(struct frozen **, struct tier_object, uint64_t from, slice fields, size_t budget);
/* Prepares the frozen manifest for a checkpoint. It copies the garbage list, the previous checkpoint and the
 * announced but unfinished uploads from `live`. */
void frozen_take_lineage(struct frozen *, const struct manifest *live);

#endif
