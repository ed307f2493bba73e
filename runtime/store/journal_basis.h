/* journal_basis.h: the state of the files that an edit applies to.
 *
 * Before an edit that discards something, the storage writes a *basis* to the journal: a path, and a number
 * that identifies the version which the edit has found there. A start compares that with the files
 * (journal_fit.h).
 *
 *   the edit                                    path        number
 *   replaces meta.inf, or removes a directory   meta.inf    a hash of the file
 *   removes a directory                         itself      its identity (base/disk.h)
 *   removes a stream's block or index.db        the stream  the identity of that directory
 *   replaces o.log or blocks.db                 that file   the checksum of its first record
 *   removes a block of a Raft log               snapshots   the index of the oldest snapshot
 *
 * A basis costs a few reads and no fsync, and an append has none. Any thread. */
#ifndef STORE_JOURNAL_BASIS_H
#define STORE_JOURNAL_BASIS_H

#include "store/journal.h"

#define BASIS_ABSENT  UINT64_C(0)
#define BASIS_UNKNOWN UINT64_MAX /* The file could not be read, so a start must expect any version. */

/* Reads the bases of an edit, and adds them to the journal's group. The edit must follow. */
void basis_add(struct journal *, struct disk *, const struct journal_entry *edit);
bool basis_is_block_or_index_removal(const struct journal_entry *edit);

/* These return the number for a file with that content. */
uint64_t basis_of_meta(slice content);
uint64_t basis_of_log(slice content);

/* Reads the indexes of the oldest and the newest snapshot in the directory, which are 0 if it has none.
 * Returns 0 or -errno. */
int basis_snapshots(struct disk *, const char *dir, uint64_t *oldest, uint64_t *newest);

/* Returns the last name of a path. */
slice path_name(slice path);
/* Returns N if the path's last name is N followed by the suffix, and otherwise 0. */
uint32_t path_number(slice path, const char *suffix);
/* Returns true if the path lies below a directory of Raft groups. */
bool path_is_in_group(slice path);

#endif
