/* inherited.h: removals that only another server's index.db has recorded.
 *
 * The Go server writes no tombstones for removals by limits, so a rebuild would bring those messages back
 * once the limit has room for them. A start that finds such an index.db therefore saves its gaps as a list of
 * ranges, which every rebuild applies like tombstones. That reads no block and takes about two bytes a gap.
 *
 * Invariants:
 *  1. The end of index.db says whether other files record all of its gaps (enum index_removals). If not, it
 *     knows at least what the list does, and replaces it.
 *  2. A sequence leaves the list durably before a message can get it again.
 *  3. The Go server and earlier releases would not keep invariant 2. The file has a name that they delete
 *     whenever they open a store, and the journal never creates it.
 *
 * Included by fs_private.h. All functions run on the store's thread, and those that change the file wait for
 * two fsyncs. */
#ifndef STORE_FILE_INHERITED_H
#define STORE_FILE_INHERITED_H

#include "store/format/crypt.h"
#include "store/format/index_db.h"
#include "store/format/removed_list.h"

#define INHERITED_FILE "4294967294.idx"

struct file_store;

struct inherited {
    struct removed_list list;
    bool unsaved; /* the file lacks some of it */
    /* Of the present recovery: the gaps of index.db, and its last sequence and time. */
    struct removed_list offered;
    uint64_t offered_last;
    int64_t offered_ts;
    /* Of a start that has changed the encryption: how index.db was written. */
    enum { FORMER_SAME, FORMER_PLAIN, FORMER_KEY } former;
    struct crypt_key former_key;
};

/* Reads the file, which a start has found. A damaged one is reported and deleted. */
enum store_rc inherited_load(struct file_store *);
/* Notes the gaps in the plain form of an index.db, unless other files record them or it is inconsistent. */
enum store_rc inherited_offer(struct file_store *, slice index);
/* Returns true if an index.db with that claim has to be offered. */
bool inherited_wants(const struct file_store *, enum index_removals);
/* Makes the offer the list, because its index.db fits. If the file cannot be written, maintenance does it. */
void inherited_accept(struct file_store *);
/* For a rebuild that has described the blocks, whose last sequence is `highest`. Accepts the offer if it is
 * of the same history, and adds the listed sequences that the blocks span to `removed`. */
enum store_rc inherited_apply(struct file_store *, uint64_t highest, struct seqset *removed);
/* Ends a recovery. Drops the sequences after the last one, or all if their blocks are gone. */
enum store_rc inherited_settle(struct file_store *);
/* Takes rising ranges off the list. After a failure no message may get their sequences. */
enum store_rc inherited_forget(struct file_store *, const struct store_range *, size_t count);
/* Writes the file if that has failed before and the disk has room now. */
void inherited_maintain(struct file_store *);
/* Returns what an index.db of the present state may claim. */
enum index_removals inherited_claim(const struct file_store *);

#endif
