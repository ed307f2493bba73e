/* nkey.h: Ed25519 signatures with the raw NKeys that midge/nkeys.h decodes (docs/spec/accounts-auth.md,
 * section 1.4).
 *
 * The functions are pure and may run on any thread. A verification takes 0.06 ms, so more than a few in a
 * row belong in a background job. */
#ifndef IDENTITY_NKEY_H
#define IDENTITY_NKEY_H

#include <midge/nkeys.h>

enum {
    NKEY_SIG = 64, /* bytes of a signature */
};

/* Derives the public key from a seed. Returns false if OpenSSL fails. */
bool nkey_public_of_seed(const uint8_t seed[CODEC_NKEY_KEY], uint8_t key[CODEC_NKEY_KEY]);

/* Writes the signature of `message` to `sig`. Returns false if OpenSSL fails. */
bool nkey_sign(const uint8_t seed[CODEC_NKEY_KEY], slice message, uint8_t sig[NKEY_SIG]);
/* Returns whether `sig` is a valid signature of `message` by the public key `key`. */
bool nkey_verify(const uint8_t key[CODEC_NKEY_KEY], slice message, const uint8_t sig[NKEY_SIG]);

#endif
