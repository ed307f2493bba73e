/* log_keys.h: the keys of an encrypted log, one a block: N.key beside N.blk, as the Go server writes them
 * (docs/spec/storage.md section 7). The key's info and context are the group's name; new keys are for
 * ChaCha20 whatever cipher streams have. Blocks under a previous key or another cipher, or without a key,
 * stay readable; a log that finds them so appends to a new block.
 *
 * Results are 0 or -errno: -ENOKEY (encrypted, and no key is configured), -EKEYREJECTED (none of them fits).
 * One thread at a time. */
#ifndef RAFT_LOG_KEYS_H
#define RAFT_LOG_KEYS_H

#include "raft/log.h"
#include "store/format/crypt.h"

struct raft_block_key {
    bool encrypted;
    bool read_only; /* not what a new block of this log would have */
    struct crypt_key key;
};

struct raft_log_keyring; /* copies of what is configured */

/* keys NULL: the log is not encrypted. *out is never NULL on success. */
void raft_log_keyring_new(const struct raft_log_keys *keys, slice group, struct raft_log_keyring **out);
void raft_log_keyring_free(struct raft_log_keyring *k);

/* The key of the block whose key file would be `path`. Reads it. */
int raft_log_keyring_load(const struct raft_log_keyring *k, struct disk *disk, const char *path,
                          uint32_t block, struct raft_block_key *out);
/* Replaces the file of a loaded key that may need the previous server key by one under the current key. The
 * block is unchanged. The caller syncs the directory. */
int raft_log_keyring_convert(const struct raft_log_keyring *k, struct disk *disk, const char *path,
                             uint32_t block, const struct raft_block_key *key);
/* Makes the key of a new block. If that is encrypted, `file` gets the bytes of the key's file. */
int raft_log_keyring_make(const struct raft_log_keyring *k, uint32_t block, struct raft_block_key *out,
                          uint8_t file[CRYPT_KEY_FILE_MAX]);
/* Makes a new key, and appends to `out` that key in the format of a key file, followed by `plain` encrypted
 * with it. The keyring must have a key. Returns false on allocation failure. */
bool raft_log_keyring_encrypt(const struct raft_log_keyring *k, slice plain, struct byte_buf *out);
/* Decrypts the output of raft_log_keyring_encrypt into `out`. Sets *has_old_key if the keyring's previous key
 * was needed. Returns false for a wrong key, or on allocation failure, which sets out->failed. */
bool raft_log_keyring_decrypt(const struct raft_log_keyring *k, slice sealed, struct byte_buf *out,
                              bool *has_old_key);
/* En- or decrypt bytes that lie at `at` of the block, in place. */
int raft_block_key_apply(const struct raft_block_key *k, uint64_t at, uint8_t *bytes, size_t len);

#endif
