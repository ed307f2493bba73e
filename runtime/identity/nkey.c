/* Keys and signatures. ML-DSA is looked up in OpenSSL by name at run time, so it is available only if the
 * loaded library has it. */
#include "identity/nkey_private.h"

#include "identity/xwing_private.h"
#include <openssl/err.h>
#include <openssl/evp.h>
#include <sodium.h>

bool nkey_public_of_seed(const uint8_t seed[CODEC_NKEY_KEY], uint8_t key[CODEC_NKEY_KEY])
{
    size_t len = CODEC_NKEY_KEY;
    EVP_PKEY *pkey = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, CODEC_NKEY_KEY);
    bool ok = pkey != NULL && EVP_PKEY_get_raw_public_key(pkey, key, &len) == 1;
    EVP_PKEY_free(pkey);
    ERR_clear_error();
    return ok;
}

bool nkey_sign(const uint8_t seed[CODEC_NKEY_KEY], slice message, uint8_t sig[NKEY_SIG])
{
    size_t len = NKEY_SIG;
    EVP_PKEY *pkey = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, CODEC_NKEY_KEY);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool ok = pkey != NULL && ctx != NULL && EVP_DigestSignInit(ctx, NULL, NULL, NULL, pkey) == 1 &&
              EVP_DigestSign(ctx, sig, &len, message.ptr, message.len) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(pkey);
    ERR_clear_error();
    return ok;
}

/* libsodium needs half of OpenSSL's time for it. */
bool nkey_verify(const uint8_t key[CODEC_NKEY_KEY], slice message, const uint8_t sig[NKEY_SIG])
{
    return crypto_sign_verify_detached(sig, slice_ptr(message), message.len, key) == 0;
}

/* ---- keys of any algorithm ---- */

const char *nkey_why_unsupported(enum nkey_alg alg)
{
    if (alg == NKEY_CLASSICAL)
        return NULL;
    EVP_KEYMGMT *found = EVP_KEYMGMT_fetch(NULL, nkey_alg_name(NKEY_ML_DSA_44), NULL);
    const char *why = found != NULL ? NULL : "ML-DSA and X-Wing keys need OpenSSL 3.5 or later";
    EVP_KEYMGMT_free(found);
    ERR_clear_error();
    return why;
}

OSSL_PARAM nkey_param(const char *name, slice value)
{
    return OSSL_PARAM_construct_octet_string(name, (void *)(uintptr_t)value.ptr, value.len);
}

static OSSL_PARAM context_of(enum nkey_purpose purpose)
{
    static const char *const contexts[] = {[NKEY_FOR_JWT] = "",
                                           [NKEY_FOR_CLIENT] = "NATS client auth nonce v1",
                                           [NKEY_FOR_LEAF] = "NATS leaf auth nonce v1",
                                           [NKEY_FOR_PROXY] = "NATS proxy auth nonce v1",
                                           [NKEY_FOR_SEALING] = "NATS nkeys xkv2 sender"};
    return nkey_param("context-string", slice_str(contexts[purpose]));
}

EVP_PKEY *nkey_generate(const char *algorithm, slice seed)
{
    const OSSL_PARAM params[] = {nkey_param("seed", seed), OSSL_PARAM_construct_end()};
    EVP_PKEY *pkey = NULL;
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_name(NULL, algorithm, NULL);
    const bool ok = ctx != NULL && EVP_PKEY_keygen_init(ctx) == 1 &&
                    EVP_PKEY_CTX_set_params(ctx, params) == 1 && EVP_PKEY_generate(ctx, &pkey) == 1;
    EVP_PKEY_CTX_free(ctx);
    return ok ? pkey : NULL;
}

static EVP_PKEY *ml_dsa_key_from_seed(const struct nkey_seed *seed)
{
    return nkey_generate(nkey_alg_name(seed->alg), slice_make(seed->secret, sizeof seed->secret));
}

bool nkey_derive_public_key(const struct nkey_seed *seed, struct nkey_public *key)
{
    *key = (struct nkey_public){seed->kind, seed->alg, nkey_public_key_size(seed->alg), {}};
    if (seed->alg == NKEY_CLASSICAL)
        return nkey_public_of_seed(seed->secret, key->raw);
    EVP_PKEY *pkey = ml_dsa_key_from_seed(seed);
    const bool ok = pkey != NULL && EVP_PKEY_get_raw_public_key(pkey, key->raw, &key->len) == 1;
    EVP_PKEY_free(pkey);
    ERR_clear_error();
    return ok;
}

slice nkey_public_text_of_seed(const struct nkey_seed *seed, char room[NKEY_TEXT_MAX])
{
    struct nkey_public key;
    const bool ok = seed->alg == NKEY_X_WING ? xwing_derive_public_key(seed->secret, &key)
                                             : nkey_derive_public_key(seed, &key);
    return ok ? nkey_write_public(&key, room) : SLICE_EMPTY;
}

slice nkey_sign_for_purpose(const struct nkey_seed *seed, enum nkey_purpose purpose, slice message,
                            uint8_t room[NKEY_SIG_MAX])
{
    if (seed->alg == NKEY_CLASSICAL)
        return nkey_sign(seed->secret, message, room) ? slice_make(room, NKEY_SIG) : SLICE_EMPTY;
    const OSSL_PARAM params[] = {context_of(purpose), OSSL_PARAM_construct_end()};
    size_t len = NKEY_SIG_MAX;
    EVP_PKEY *pkey = ml_dsa_key_from_seed(seed);
    EVP_MD_CTX *ctx = pkey == NULL ? NULL : EVP_MD_CTX_new();
    const bool ok = ctx != NULL && EVP_DigestSignInit_ex(ctx, NULL, NULL, NULL, NULL, pkey, params) == 1 &&
                    EVP_DigestSign(ctx, room, &len, slice_ptr(message), message.len) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(pkey);
    ERR_clear_error();
    return ok ? slice_make(room, len) : SLICE_EMPTY;
}

bool nkey_verify_raw(const struct nkey_public *key, enum nkey_purpose purpose, slice message, slice sig)
{
    if (key->alg == NKEY_CLASSICAL)
        return sig.len == NKEY_SIG && nkey_verify(key->raw, message, sig.ptr);
    const OSSL_PARAM params[] = {context_of(purpose), OSSL_PARAM_construct_end()};
    EVP_PKEY *pkey = EVP_PKEY_new_raw_public_key_ex(NULL, nkey_alg_name(key->alg), NULL, key->raw, key->len);
    EVP_MD_CTX *ctx = pkey == NULL ? NULL : EVP_MD_CTX_new();
    const bool ok = ctx != NULL && EVP_DigestVerifyInit_ex(ctx, NULL, NULL, NULL, NULL, pkey, params) == 1 &&
                    EVP_DigestVerify(ctx, slice_ptr(sig), sig.len, slice_ptr(message), message.len) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(pkey);
    ERR_clear_error();
    return ok;
}

bool nkey_verify_for_purpose(slice public_key, enum nkey_purpose purpose, slice message, slice sig)
{
    struct nkey_public key;
    return nkey_read_public(public_key, &key) && key.kind != CODEC_NKEY_CURVE &&
           nkey_verify_raw(&key, purpose, message, sig);
}
