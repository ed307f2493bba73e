/* nkey_text.h: the text forms of NKeys of every algorithm (docs/spec/accounts-auth.md, section 1.7).
 *
 * A post-quantum public key has up to 4,156 characters, so a hash of it, its ID, serves as its name. The ID
 * of an Ed25519 or X25519 key is the key itself. The functions are pure, may run on any thread, and work with
 * every release of OpenSSL. */
#ifndef IDENTITY_NKEY_TEXT_H
#define IDENTITY_NKEY_TEXT_H

#include <midge/nkeys.h>
#include <midge/slice.h>

/* NKEY_CLASSICAL is Ed25519, or X25519 for a curve key. An NKEY_X_WING key also contains an ML-DSA-44 key,
 * with which the sender signs each encrypted message. */
enum nkey_alg { NKEY_CLASSICAL, NKEY_ML_DSA_44, NKEY_ML_DSA_65, NKEY_ML_DSA_87, NKEY_X_WING, NKEY_ALGS };

enum {
    NKEY_RAW_MAX = 2592,  /* bytes of a public key */
    NKEY_TEXT_MAX = 4156, /* characters of a public key */
    NKEY_ID_MAX = 111,    /* characters of an ID */
    NKEY_LONG_SEED = 61,  /* characters of a post-quantum seed */
    NKEY_DIGEST_MAX = 64, /* bytes of the hash in an ID */
};

struct nkey_public {
    enum codec_nkey_kind kind;
    enum nkey_alg alg;
    size_t len;
    uint8_t raw[NKEY_RAW_MAX];
};

struct nkey_seed {
    enum codec_nkey_kind kind;
    enum nkey_alg alg;
    uint8_t secret[CODEC_NKEY_KEY];
};

/* Returns the algorithm that the first letters of a public key or an ID name, without validating the rest. */
enum nkey_alg nkey_alg_of(slice text);
/* Returns the name of the algorithm, as `allowed_algorithms` and OpenSSL spell it. */
const char *nkey_alg_name(enum nkey_alg);
size_t nkey_public_key_size(enum nkey_alg);

/* These parse a public key or a seed. They return false for any other text, including a key's ID. */
bool nkey_read_public(slice text, struct nkey_public *);
bool nkey_read_seed(slice text, struct nkey_seed *);
slice nkey_write_public(const struct nkey_public *, char room[NKEY_TEXT_MAX]);

/* Like codec_nkey_is, but also accepts a post-quantum public key. It refuses that key's ID, which is a hash.
 */
bool nkey_is_public_key(slice text, enum codec_nkey_kind kind);
/* Returns whether the text is an ID of that kind. It then has at most NKEY_ID_MAX letters and digits. */
bool nkey_is_id(slice text, enum codec_nkey_kind kind);
/* Returns the ID of a post-quantum public key, written to `room`. Returns any other text as it is. */
slice nkey_id(slice text, char room[NKEY_ID_MAX]);
/* Writes the hash from which a post-quantum key's ID is made. Returns its size, or 0 if OpenSSL fails. */
size_t nkey_digest(const struct nkey_public *, uint8_t digest[NKEY_DIGEST_MAX]);

#endif
