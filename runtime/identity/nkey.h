/* nkey.h: signatures with NKeys (docs/spec/accounts-auth.md, sections 1.4 and 1.7). The first three functions
 * take raw Ed25519 keys (midge/nkeys.h). The others accept ML-DSA keys too.
 *
 * The functions may run on any thread. A verification takes 0.06 ms with Ed25519 and several times as long
 * with ML-DSA, so more than a few in a row belong in a pool job. */
#ifndef IDENTITY_NKEY_H
#define IDENTITY_NKEY_H

#include "identity/nkey_text.h"

enum {
    NKEY_SIG = 64,       /* bytes of an Ed25519 signature */
    NKEY_SIG_MAX = 4627, /* bytes of any signature */
    NKEY_SIG_TEXT_MAX = (NKEY_SIG_MAX + 2) / 3 * 4,
};

/* An ML-DSA signature is valid only for the purpose for which it was made. Ed25519 ignores the purpose. */
enum nkey_purpose { NKEY_FOR_JWT, NKEY_FOR_CLIENT, NKEY_FOR_LEAF, NKEY_FOR_PROXY, NKEY_FOR_SEALING };

/* Derives the public key from a seed. Returns false if OpenSSL fails. */
bool nkey_public_of_seed(const uint8_t seed[CODEC_NKEY_KEY], uint8_t key[CODEC_NKEY_KEY]);

/* Writes the signature of `message` to `sig`. Returns false if OpenSSL fails. */
bool nkey_sign(const uint8_t seed[CODEC_NKEY_KEY], slice message, uint8_t sig[NKEY_SIG]);
/* Returns whether `sig` is a valid signature of `message` by the public key `key`. */
bool nkey_verify(const uint8_t key[CODEC_NKEY_KEY], slice message, const uint8_t sig[NKEY_SIG]);

/* Returns NULL if OpenSSL has the algorithm, and otherwise a static text that says what is needed. */
const char *nkey_why_unsupported(enum nkey_alg);
/* These write the public key or the signature to `room` and return it. It is empty if OpenSSL fails. */
slice nkey_public_text_of_seed(const struct nkey_seed *, char room[NKEY_TEXT_MAX]);
slice nkey_sign_for_purpose(const struct nkey_seed *, enum nkey_purpose, slice message,
                            uint8_t room[NKEY_SIG_MAX]);
/* These return whether `sig` is the key's signature of `message`. The second takes the key as text. */
bool nkey_verify_raw(const struct nkey_public *, enum nkey_purpose, slice message, slice sig);
bool nkey_verify_for_purpose(slice public_key, enum nkey_purpose, slice message, slice sig);

#endif
