#include "store/index_seal.h"

#include <sodium.h>

enum {
    MAGIC = sizeof INDEX_SEAL_MAGIC - 1,
    KEY = crypto_aead_xchacha20poly1305_ietf_KEYBYTES,
    NONCE = crypto_aead_xchacha20poly1305_ietf_NPUBBYTES,
    TAG = crypto_aead_xchacha20poly1305_ietf_ABYTES,
    HEAD = MAGIC + NONCE,
};

static void derive_key(slice server_key, uint8_t key[KEY])
{
    crypto_auth_hmacsha256_state state;
    crypto_auth_hmacsha256_init(&state, server_key.ptr, server_key.len);
    crypto_auth_hmacsha256_update(&state, (const uint8_t *)INDEX_SEAL_MAGIC, MAGIC);
    crypto_auth_hmacsha256_final(&state, key);
}

void index_file_encrypt(const struct store_keys *keys, const struct store_host *host, struct byte_buf *bytes)
{
    static const uint8_t room[HEAD + TAG];
    const size_t len = bytes->len;
    uint8_t key[KEY];
    if (keys->key.len == 0 || len == 0)
        return;
    buf_bytes(bytes, room, sizeof room);
    if (bytes->failed)
        return;
    uint8_t *nonce = bytes->ptr + MAGIC, *text = bytes->ptr + HEAD;
    memmove(text, bytes->ptr, len);
    memcpy(bytes->ptr, INDEX_SEAL_MAGIC, MAGIC);
    host->random(host->random_ctx, nonce, NONCE);
    derive_key(keys->key, key);
    crypto_aead_xchacha20poly1305_ietf_encrypt(text, NULL, text, len, NULL, 0, NULL, nonce, key);
    sodium_memzero(key, sizeof key);
}

static bool decrypt_with_key(slice server_key, struct byte_buf *bytes)
{
    uint8_t key[KEY];
    if (server_key.len == 0 || bytes->len < HEAD + TAG)
        return false;
    const size_t len = bytes->len - HEAD - TAG;
    uint8_t *nonce = bytes->ptr + MAGIC, *text = bytes->ptr + HEAD;
    derive_key(server_key, key);
    /* The first call only verifies, because a failed decryption wipes its output. */
    const bool fits = crypto_aead_xchacha20poly1305_ietf_decrypt_detached(NULL, NULL, text, len, text + len,
                                                                          NULL, 0, nonce, key) == 0 &&
                      crypto_aead_xchacha20poly1305_ietf_decrypt_detached(text, NULL, text, len, text + len,
                                                                          NULL, 0, nonce, key) == 0;
    sodium_memzero(key, sizeof key);
    if (fits) {
        memmove(bytes->ptr, text, len);
        bytes->len = len;
    }
    return fits;
}

bool index_file_decrypt(const struct store_keys *keys, struct byte_buf *bytes)
{
    if (!slice_starts(buf_view(bytes), SLICE_LIT(INDEX_SEAL_MAGIC)) || decrypt_with_key(keys->key, bytes) ||
        decrypt_with_key(keys->prev_key, bytes))
        return true;
    bytes->len = 0;
    return false;
}
