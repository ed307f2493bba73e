#include "raft/log_keys.h"

#include "base/must.h"
#include "store/files.h"
#include "store/keyring.h"
#include "codec/bytes.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

struct raft_log_keyring {
    struct store_keys keys;
    void (*random)(void *ctx, void *buf, size_t len);
    void *random_ctx;
    size_t len;
    uint8_t text[]; /* key, previous key, group */
};

void raft_log_keyring_new(const struct raft_log_keys *keys, slice group, struct raft_log_keyring **out)
{
    static const struct raft_log_keys none;
    const struct raft_log_keys *c = keys == NULL ? &none : keys;
    size_t len = c->key.len + c->prev_key.len + group.len;
    struct raft_log_keyring *k = must_calloc(1, sizeof *k + len);
    uint8_t *at = k->text;
    k->len = len;
    k->keys.cipher = STORE_CIPHER_CHACHA;
    k->keys.key = bytes_keep(&at, c->key);
    k->keys.prev_key = bytes_keep(&at, c->prev_key);
    k->keys.info = bytes_keep(&at, group);
    k->random = c->random;
    k->random_ctx = c->random_ctx;
    *out = k;
}

void raft_log_keyring_free(struct raft_log_keyring *k)
{
    if (k == NULL)
        return;
    explicit_bzero(k->text, k->len);
    free(k);
}

static slice context_of(const struct raft_log_keyring *k, uint32_t block, char text[512])
{
    int n = snprintf(text, 512, "%.*s:%u", (int)k->keys.info.len, (const char *)k->keys.info.ptr, block);
    return slice_make(text, (size_t)n);
}

int raft_log_keyring_load(const struct raft_log_keyring *k, struct disk *disk, const char *path,
                          uint32_t block, struct raft_block_key *out)
{
    char text[512];
    SCOPED_BUF file = {0};
    bool foreign = false;
    *out = (struct raft_block_key){0};
    enum store_rc rc = files_read(disk, path, CRYPT_KEY_FILE_MAX, &file);
    if (rc == STORE_NOT_FOUND) {
        out->read_only = k->keys.key.len > 0;
        rc = STORE_OK;
    } else if (rc == STORE_OK || rc == STORE_CORRUPT) {
        rc = keyring_open(&k->keys, context_of(k, block, text), buf_view(&file), &out->key, &foreign);
        out->encrypted = true;
        out->read_only = foreign;
    }
    return files_errno(rc);
}

int raft_log_keyring_convert(const struct raft_log_keyring *k, struct disk *disk, const char *path,
                             uint32_t block, const struct raft_block_key *key)
{
    char text[512];
    uint8_t kek[32], file[CRYPT_KEY_FILE_MAX];
    if (!key->encrypted || !key->read_only || k->keys.prev_key.len == 0)
        return 0;
    /* The nonce stays, because the block's key stream depends on it. It seals only this seed. */
    crypt_kek(k->keys.key, k->keys.info, context_of(k, block, text), kek);
    bool sealed = crypt_key_seal(&key->key, kek, file);
    explicit_bzero(kek, sizeof kek);
    if (!sealed)
        return -ENOMEM;
    return files_errno(files_write(disk, path, slice_make(file, crypt_key_file_size(key->key.cipher)), NULL));
}

int raft_log_keyring_make(const struct raft_log_keyring *k, uint32_t block, struct raft_block_key *out,
                          uint8_t file[CRYPT_KEY_FILE_MAX])
{
    char text[512];
    *out = (struct raft_block_key){0};
    if (k->keys.key.len == 0)
        return 0;
    out->encrypted = true;
    if (!keyring_make(&k->keys, context_of(k, block, text), k->random, k->random_ctx, &out->key, file))
        return -ENOMEM;
    return 0;
}

/* Keys are bound to a block number. This one uses 0, so it cannot be mistaken for a log block's key. */
bool raft_log_keyring_encrypt(const struct raft_log_keyring *k, slice plain, struct byte_buf *out)
{
    struct raft_block_key key;
    uint8_t file[CRYPT_KEY_FILE_MAX], nonce[CRYPT_NONCE_MAX];
    if (raft_log_keyring_make(k, 0, &key, file) != 0)
        return false;
    k->random(k->random_ctx, nonce, sizeof nonce);
    buf_bytes(out, file, crypt_key_file_size(k->keys.cipher));
    const bool sealed = crypt_seal(&key.key, nonce, plain, out);
    crypt_forget(&key.key);
    return sealed && !out->failed;
}

bool raft_log_keyring_decrypt(const struct raft_log_keyring *k, slice sealed, struct byte_buf *out,
                              bool *has_old_key)
{
    char text[512];
    struct crypt_key key;
    const size_t file_size = crypt_key_file_size(k->keys.cipher);
    const enum store_rc rc =
        keyring_open(&k->keys, context_of(k, 0, text), slice_first(sealed, file_size), &key, has_old_key);
    const bool opened = rc == STORE_OK && crypt_open(&key, slice_from(sealed, file_size), out);
    out->failed |= rc == STORE_NO_MEMORY;
    crypt_forget(&key);
    return opened;
}

int raft_block_key_apply(const struct raft_block_key *k, uint64_t at, uint8_t *bytes, size_t len)
{
    return !k->encrypted || crypt_block(&k->key, at, bytes, bytes, len) ? 0 : -ENOMEM;
}
