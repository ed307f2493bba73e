/* inherited.h: removals that only another server's index.db has recorded.
 *
 * The Go server writes no tombstones for removals by limits, so a rebuild would bring those messages back
 * once the limit has room for them. A start that finds such an index.db therefore saves its gaps as a list of
 * ranges, which every rebuild applies like tombstones. That reads no block and takes about two bytes a gap.
 *
 * Invariants:
 *  1. The end of index.db says whether other files record all of its gaps (enum index_removals). If not,
 *     index.db has at least the gaps of the list, and replaces it.
 *  2. A sequence leaves the list durably before a message can get it again.
 *  3. The Go server and earlier releases would not keep invariant 2. The file has a name that they delete
 *     whenever they open a store, and the journal never creates it.
 *
 * Included by types.h. All functions run on the store's thread, and those that change the file wait for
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
    bool unsaved; /* The file lacks a part of `list`. */
    /* During a recovery: the gaps of index.db, and its last sequence and time. */
    struct removed_list offered;
    uint64_t offered_last;
    int64_t offered_ts;
    /* After a start that has changed the encryption: how the old index.db is encrypted. */
    enum { FORMER_SAME, FORMER_PLAIN, FORMER_KEY } former;
    struct crypt_key former_key;
};

#endif
