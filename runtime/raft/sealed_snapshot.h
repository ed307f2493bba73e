/* sealed_snapshot.h: encrypts the parts of a stream's snapshot that only midge reads.
 *
 * The Go server reads the file of a snapshot without a key. midge's history, facts and tier manifest lie in
 * it as the identities of pseudo-sources (jetstream/group_log/stream_group_state.c). In the file of an
 * encrypted log their names get the prefix "$sealed", and their identities are encrypted. The members of a
 * group may have different keys, so a snapshot is sent without these seals.
 *
 * Any other snapshot is left as it is. The functions keep nothing, and run on the keyring's thread. */
#ifndef RAFT_SEALED_SNAPSHOT_H
#define RAFT_SEALED_SNAPSHOT_H

#include "raft/log_keys.h"

/* Both write the changed snapshot to the empty `out`, which stays empty if nothing changes. They return 0 or
 * -ENOMEM. The caller frees `out` in either case. */
int raft_snapshot_encrypt(const struct raft_log_keyring *, slice state, struct byte_buf *out);
/* A part that no key decrypts stays encrypted, and its reader ignores it. Sets *is_outdated if a part is not
 * encrypted, or is encrypted with the previous key. */
int raft_snapshot_decrypt(const struct raft_log_keyring *, slice state, struct byte_buf *out,
                          bool *is_outdated);

#endif
