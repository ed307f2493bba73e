/* sealed_snapshot.h: encrypts the parts of a stream's snapshot that only midge reads.
 *
 * The Go server reads a snapshot file without a key, so the file cannot be encrypted as a whole. midge stores
 * its history, facts and tier manifest there as the identity fields of dummy stream sources
 * (jetstream/group_log/stream_group_state.c). With an encrypted log, these fields are encrypted and the
 * sources' names get the prefix "$sealed". Snapshots are sent decrypted, because members' keys may differ.
 *
 * Other snapshots are left unchanged. The functions have no state, and run on the keyring's thread. */
#ifndef RAFT_SEALED_SNAPSHOT_H
#define RAFT_SEALED_SNAPSHOT_H

#include "raft/log_keys.h"

/* This function and the next write the encrypted or decrypted snapshot to the empty `out`, which stays empty
 * if no part needs that. They return 0 or -ENOMEM. The caller frees `out` in either case. */
int raft_snapshot_encrypt(const struct raft_log_keyring *, slice state, struct byte_buf *out);
/* A part that no key decrypts stays encrypted, and its reader ignores it. Sets *is_outdated if a part is not
 * encrypted, or is encrypted with the previous key. */
int raft_snapshot_decrypt(const struct raft_log_keyring *, slice state, struct byte_buf *out,
                          bool *is_outdated);

#endif
