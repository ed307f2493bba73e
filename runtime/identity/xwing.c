/* Encrypts by HPKE (RFC 9180) in its base mode, with X-Wing, HKDF-SHA256 and AES-256-GCM. OpenSSL supplies
 * every primitive, but its own HPKE lacks X-Wing, so this file connects them. The sender's ML-DSA-44
 * signature is encrypted with the message (docs/spec/accounts-auth.md, section 2.1):
 *
 *     "xkv2" | ML-KEM ciphertext | ephemeral X25519 key | AES-GCM(signature | message) | tag
 */
#include "identity/xwing_private.h"

#include "base/array.h"
#include "identity/nkey.h"
#include "identity/nkey_private.h"
#include "identity/xkey.h"
#include <limits.h>
#include <openssl/err.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>
#include <sodium.h>

enum { HASH = 32, CURVE = 32, KEM_SEED = 64, KEM_KEY = 1184, KEM_TEXT = 1088, SIGNATURE = 2420 };
enum { VERSION = 4, HEAD = VERSION + KEM_TEXT + CURVE, IV = 12, TAG = 16, SIGNER_AT = KEM_KEY + CURVE };
static_assert(HEAD + SIGNATURE + TAG == XKEY_X_WING_MORE);

#define KEM "ML-KEM-768"
/* HPKE's version label and suite_id, which has the IDs of the KEM, KDF and AEAD. */
#define SUITE "HPKE-v1HPKE\x64\x7a\x00\x01\x00\x02"

/* ---- keys ---- */

/* Runs one step of HKDF-SHA256. `other` is the salt of an extraction or the info of an expansion. */
static bool hkdf(int mode, slice key, slice other, uint8_t *out, size_t len)
{
    const char *role = mode == EVP_KDF_HKDF_MODE_EXTRACT_ONLY ? "salt" : "info";
    char digest[] = "SHA256";
    const OSSL_PARAM params[] = {OSSL_PARAM_construct_utf8_string("digest", digest, 0),
                                 OSSL_PARAM_construct_int("mode", &mode), nkey_param("key", key),
                                 other.len > 0 ? nkey_param(role, other) : OSSL_PARAM_construct_end(),
                                 OSSL_PARAM_construct_end()};
    EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
    EVP_KDF_CTX *ctx = kdf == NULL ? NULL : EVP_KDF_CTX_new(kdf);
    const bool ok = ctx != NULL && EVP_KDF_derive(ctx, out, len, params) == 1;
    EVP_KDF_CTX_free(ctx);
    EVP_KDF_free(kdf);
    return ok;
}

struct own_keys {
    EVP_PKEY *kem;
    uint8_t expanded[KEM_SEED + CURVE]; /* the seed of `kem`, and the X25519 key */
    struct nkey_seed signer;
    struct nkey_public public;
};

/* The caller calls wipe_keys, also after a failure. */
static bool derive_keys(const uint8_t secret[CODEC_NKEY_KEY], struct own_keys *k)
{
    const int extract = EVP_KDF_HKDF_MODE_EXTRACT_ONLY, expand = EVP_KDF_HKDF_MODE_EXPAND_ONLY;
    uint8_t root[HASH], seed[HASH];
    struct nkey_public signer;
    size_t len = KEM_KEY;
    *k = (struct own_keys){.signer = {.kind = CODEC_NKEY_SERVER, .alg = NKEY_ML_DSA_44},
                           .public = {CODEC_NKEY_CURVE, NKEY_X_WING, nkey_public_key_size(NKEY_X_WING), {}}};
    EVP_MD_CTX *shake = EVP_MD_CTX_new();
    const bool ok =
        hkdf(extract, slice_make(secret, CODEC_NKEY_KEY), SLICE_LIT("NATS nkeys XPQW seed v1"), root, HASH) &&
        hkdf(expand, slice_make(root, HASH), SLICE_LIT("X-Wing"), seed, HASH) &&
        hkdf(expand, slice_make(root, HASH), SLICE_LIT("ML-DSA-44"), k->signer.secret, HASH) &&
        shake != NULL && EVP_DigestInit_ex(shake, EVP_shake256(), NULL) == 1 &&
        EVP_DigestUpdate(shake, seed, HASH) == 1 &&
        EVP_DigestFinalXOF(shake, k->expanded, sizeof k->expanded) == 1;
    EVP_MD_CTX_free(shake);
    OPENSSL_cleanse(root, HASH);
    OPENSSL_cleanse(seed, HASH);
    k->kem = ok ? nkey_generate(KEM, slice_make(k->expanded, KEM_SEED)) : NULL;
    if (k->kem == NULL || EVP_PKEY_get_raw_public_key(k->kem, k->public.raw, &len) != 1 ||
        crypto_scalarmult_base(k->public.raw + KEM_KEY, k->expanded + KEM_SEED) != 0 ||
        !nkey_derive_public_key(&k->signer, &signer))
        return false;
    memcpy(k->public.raw + SIGNER_AT, signer.raw, signer.len);
    return true;
}

static void wipe_keys(struct own_keys *k)
{
    EVP_PKEY_free(k->kem);
    OPENSSL_cleanse(k, sizeof *k);
    ERR_clear_error();
}

bool xwing_derive_public_key(const uint8_t own[CODEC_NKEY_KEY], struct nkey_public *out)
{
    struct own_keys k;
    const bool ok = derive_keys(own, &k);
    *out = k.public;
    wipe_keys(&k);
    return ok;
}

/* ---- HPKE's key schedule ---- */

struct session {
    uint8_t kem[HASH], curve[CURVE]; /* input: the two shared secrets of X-Wing */
    uint8_t key[HASH], iv[IV];
    uint8_t signed_part[2 * HASH]; /* a secret that HPKE exports, and the hash of the message */
};

/* Runs LabeledExtract with `key` as the salt if `len` is 0, and otherwise LabeledExpand. */
static bool labeled_kdf(slice key, const char *label, slice text, uint8_t *out, uint8_t len)
{
    uint8_t room[160];
    struct codec_out all = codec_out_on(room, sizeof room);
    codec_out_put(&all, slice_make((uint8_t[]){0, len}, len > 0 ? 2 : 0));
    codec_out_put(&all, SLICE_LIT(SUITE));
    codec_out_put(&all, slice_str(label));
    codec_out_put(&all, text);
    return len == 0 ? hkdf(EVP_KDF_HKDF_MODE_EXTRACT_ONLY, codec_out_slice(&all), key, out, HASH)
                    : hkdf(EVP_KDF_HKDF_MODE_EXPAND_ONLY, key, codec_out_slice(&all), out, len);
}

/* Runs HPKE's key schedule on the shared secrets. `head` is the start of the encrypted message. */
static bool run_key_schedule(struct session *s, const uint8_t head[HEAD], const struct nkey_public *sender,
                             const struct nkey_public *recipient)
{
    uint8_t room[4 * HASH + 8], digests[2][NKEY_DIGEST_MAX], context[1 + 2 * HASH] = {}, chain[3][HASH];
    struct codec_out text = codec_out_on(room, sizeof room);
    const slice shared = slice_make(chain[0], HASH), secret = slice_make(chain[1], HASH),
                exporter = slice_make(chain[2], HASH), bound = slice_make(context, sizeof context);
    const slice combined[] = {slice_make(s->kem, HASH), slice_make(s->curve, CURVE),
                              slice_make(head + HEAD - CURVE, CURVE),
                              slice_make(recipient->raw + KEM_KEY, CURVE), SLICE_LIT("\\.//^\\")};
    for (size_t i = 0; i < countof(combined); i++)
        codec_out_put(&text, combined[i]);
    bool ok = EVP_Digest(room, text.len, chain[0], NULL, EVP_sha3_256(), NULL) == 1 &&
              nkey_digest(sender, digests[0]) == HASH && nkey_digest(recipient, digests[1]) == HASH;
    OPENSSL_cleanse(room, sizeof room);
    text.len = 0;
    codec_out_put(&text, SLICE_LIT("NATS nkeys xkv2 hpke v1"));
    for (int i = 0; ok && i < 2; i++)
        codec_out_put(&text, slice_make(digests[i], HASH));
    ok = ok && labeled_kdf(SLICE_EMPTY, "psk_id_hash", SLICE_EMPTY, context + 1, 0) &&
         labeled_kdf(SLICE_EMPTY, "info_hash", codec_out_slice(&text), context + 1 + HASH, 0) &&
         labeled_kdf(shared, "secret", SLICE_EMPTY, chain[1], 0) &&
         labeled_kdf(secret, "key", bound, s->key, HASH) &&
         labeled_kdf(secret, "base_nonce", bound, s->iv, IV) &&
         labeled_kdf(secret, "exp", bound, chain[2], HASH) &&
         labeled_kdf(exporter, "sec", SLICE_LIT("NATS nkeys xkv2 auth v1"), s->signed_part, HASH);
    OPENSSL_cleanse(chain, sizeof chain);
    return ok;
}

/* ---- messages ---- */

/* Encrypts or decrypts `len` bytes in place, and writes or checks the tag that follows them. */
static bool run_aes_gcm(const struct session *s, const uint8_t head[HEAD], uint8_t *data, size_t len,
                        bool seals)
{
    int n;
    EVP_CIPHER_CTX *ctx = len > INT_MAX ? NULL : EVP_CIPHER_CTX_new();
    const bool ok = ctx != NULL &&
                    EVP_CipherInit_ex(ctx, EVP_aes_256_gcm(), NULL, s->key, s->iv, seals) == 1 &&
                    EVP_CipherUpdate(ctx, NULL, &n, head, HEAD) == 1 &&
                    EVP_CipherUpdate(ctx, data, &n, data, (int)len) == 1 &&
                    (seals || EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_SET_TAG, TAG, data + len) == 1) &&
                    EVP_CipherFinal_ex(ctx, data + len, &n) == 1 &&
                    (!seals || EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_GET_TAG, TAG, data + len) == 1);
    EVP_CIPHER_CTX_free(ctx);
    return ok;
}

static bool hash_message(struct session *s, slice plain)
{
    return EVP_Digest(slice_ptr(plain), plain.len, s->signed_part + HASH, NULL, EVP_sha256(), NULL) == 1;
}

/* Derives the shared secrets for `peer`. Writes the ML-KEM ciphertext and the ephemeral X25519 key to `head`,
 * after the version. */
static bool encapsulate(struct session *s, const struct nkey_public *peer, uint8_t head[HEAD])
{
    uint8_t ephemeral[CURVE];
    size_t text_len = KEM_TEXT, len = HASH;
    EVP_PKEY *key = EVP_PKEY_new_raw_public_key_ex(NULL, KEM, NULL, peer->raw, KEM_KEY);
    EVP_PKEY_CTX *ctx = key == NULL ? NULL : EVP_PKEY_CTX_new_from_pkey(NULL, key, NULL);
    const bool ok = ctx != NULL && EVP_PKEY_encapsulate_init(ctx, NULL) == 1 &&
                    EVP_PKEY_encapsulate(ctx, head + VERSION, &text_len, s->kem, &len) == 1 &&
                    RAND_priv_bytes(ephemeral, CURVE) == 1 &&
                    crypto_scalarmult_base(head + HEAD - CURVE, ephemeral) == 0 &&
                    crypto_scalarmult(s->curve, ephemeral, peer->raw + KEM_KEY) == 0;
    OPENSSL_cleanse(ephemeral, CURVE);
    EVP_PKEY_CTX_free(ctx);
    EVP_PKEY_free(key);
    return ok;
}

static bool decapsulate(struct session *s, const struct own_keys *k, const uint8_t head[HEAD])
{
    size_t len = HASH;
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_pkey(NULL, k->kem, NULL);
    const bool ok = ctx != NULL && EVP_PKEY_decapsulate_init(ctx, NULL) == 1 &&
                    EVP_PKEY_decapsulate(ctx, s->kem, &len, head + VERSION, KEM_TEXT) == 1 &&
                    crypto_scalarmult(s->curve, k->expanded + KEM_SEED, head + HEAD - CURVE) == 0;
    EVP_PKEY_CTX_free(ctx);
    return ok;
}

bool xwing_seal(const uint8_t own[CODEC_NKEY_KEY], const struct nkey_public *peer, slice plain, uint8_t *to)
{
    struct own_keys k;
    struct session s;
    uint8_t room[NKEY_SIG_MAX];
    memcpy(to, XKEY_X_WING_VERSION, VERSION);
    bool ok = derive_keys(own, &k) && encapsulate(&s, peer, to) &&
              run_key_schedule(&s, to, &k.public, peer) && hash_message(&s, plain) &&
              nkey_sign_for_purpose(&k.signer, NKEY_FOR_SEALING,
                                    slice_make(s.signed_part, sizeof s.signed_part), room)
                      .len == SIGNATURE;
    if (ok) {
        memcpy(to + HEAD, room, SIGNATURE);
        memcpy(to + HEAD + SIGNATURE, slice_ptr(plain), plain.len);
        ok = run_aes_gcm(&s, to, to + HEAD, SIGNATURE + plain.len, true);
    }
    OPENSSL_cleanse(&s, sizeof s);
    wipe_keys(&k);
    return ok;
}

bool xwing_open(const uint8_t own[CODEC_NKEY_KEY], const struct nkey_public *peer, slice sealed, uint8_t *to)
{
    struct own_keys k;
    struct session s;
    struct nkey_public signer = {CODEC_NKEY_SERVER, NKEY_ML_DSA_44, peer->len - SIGNER_AT, {}};
    const slice plain = slice_make(to + SIGNATURE, sealed.len - XKEY_X_WING_MORE);
    memcpy(signer.raw, peer->raw + SIGNER_AT, signer.len);
    memcpy(to, sealed.ptr + HEAD, sealed.len - HEAD);
    const bool ok =
        derive_keys(own, &k) && decapsulate(&s, &k, sealed.ptr) &&
        run_key_schedule(&s, sealed.ptr, peer, &k.public) &&
        run_aes_gcm(&s, sealed.ptr, to, SIGNATURE + plain.len, false) && hash_message(&s, plain) &&
        nkey_verify_raw(&signer, NKEY_FOR_SEALING, slice_make(s.signed_part, sizeof s.signed_part),
                        slice_make(to, SIGNATURE));
    if (ok)
        memmove(to, plain.ptr, plain.len);
    OPENSSL_cleanse(&s, sizeof s);
    wipe_keys(&k);
    return ok;
}
