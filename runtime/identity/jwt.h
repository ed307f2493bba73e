/* jwt.h: reads and writes the JWTs of operators, accounts and users. A struct jwt is a parsed JWT.
 *
 * jwt_read decodes the text, verifies the signature with the key that the JWT names as its issuer, and
 * parses the claims. It does not check that the issuer is trusted (trust.h), the validity period
 * (jwt_time_fault) or the consistency of the claims (check.h).
 *
 * With ML-DSA, the issuer is only a hash of the key, so jwt_read can verify only a self-signed operator JWT.
 * Code that relies on an issuer must therefore call jwt_is_signed_by, as trust.h does, and never just compare
 * `issuer`.
 *
 * A struct jwt is immutable and reference-counted, and any thread may use it. A function that creates one
 * gives the caller one reference. Reading takes at least 0.06 ms, so do it in a pool job except at startup
 * and in tests.
 *
 * Limits: JWT_MAX bytes of text, and JWT_GROWTH times the text's size in memory for the claims. JSON
 * is parsed without recursion, to the depth limit of midge/json.h. See docs/spec/accounts-auth.md, section
 * 3.
 *
 * Tests: test_token */
#ifndef IDENTITY_JWT_H
#define IDENTITY_JWT_H

#include "identity/claims.h"
#include "identity/nkey_text.h"
#include <stdatomic.h>

enum {
    JWT_MAX = 1 << 20,
    JWT_GROWTH = 16,
    JWT_ERROR_MAX = 1200, /* bytes of an error message */
    JWT_HASH = 32,
};

enum jwt_kind {
    JWT_GENERIC,
    JWT_OPERATOR,
    JWT_ACCOUNT,
    JWT_USER,
    JWT_ACTIVATION,
    JWT_REQUEST, /* an auth callout request; its claims are left in `generic` */
    JWT_RESPONSE,
};

/* A set of algorithms has the bit 1 << alg for each nkey_alg, and this bit for the old header "ed25519". */
enum { JWT_OLD_HEADER = 1 << NKEY_ALGS };

struct jwt {
    _Atomic int proof;                           /* private */
    slice signed_part;                           /* private */
    _Atomic int64_t refs;                        /* private */
    struct jwt_activations *_Atomic activations; /* private */
    enum jwt_kind kind;
    int version;
    uint8_t hash[JWT_HASH];        /* SHA-256 of the text */
    slice header, json, signature; /* the parts of the text, of which `json` is decoded; empty if unsigned */
    unsigned algorithms;           /* the set of algorithms that the header and the signature use */
    slice audience, id, issuer, name, subject;
    /* The public key of the JWT's subject, and that key's ID. An account that has changed keys keeps its old
     * ID in `subject`, so `key_id` then differs from it. */
    slice key, key_id;
    int64_t expires, issued, not_before; /* Unix seconds; 0: absent */
    struct codec_json_strings tags;
    union {
        struct operator_claims operator;
        struct account_claims account;
        struct user_claims user;
        struct activation_claims activation;
        struct response_claims response;
        struct generic_claims generic;
    };
};

/* Parses and verifies a JWT; the token keeps no pointer into `text`. On failure returns NULL and writes
 * the Go server's message to `err`, NUL-terminated and free of secrets. */
struct jwt *jwt_read(slice text, char err[JWT_ERROR_MAX]);
/* Like jwt_read, but fails unless the JWT is of that kind. */
struct jwt *jwt_read_kind(slice text, enum jwt_kind kind, char err[JWT_ERROR_MAX]);
/* Like jwt_read, but leaves the claims generic whatever the kind, for code that only stores JWTs. */
struct jwt *jwt_read_generic(slice text, char err[JWT_ERROR_MAX]);

/* Returns whether this public key has signed the JWT. The first call for an ML-DSA signature verifies it. */
bool jwt_is_signed_by(const struct jwt *t, slice public_key);
/* Returns the account's signing key with this ID, or NULL. If it is listed twice, a scoped entry wins. */
const struct claim_signer *jwt_find_signing_key(const struct jwt *account, slice id);

/* Creates unsigned account claims without limits, which stand in for the system account until its JWT is
 * available. Returns NULL for an invalid key or on allocation failure. */
struct jwt *jwt_of_bootstrap(slice operator_key, slice account);

/* Appends the text of a JWT that was read. */
void jwt_write_text(struct codec_out *, const struct jwt *);

/* Adds a reference and returns `t`. */
struct jwt *jwt_ref(struct jwt *t);
void jwt_unref(struct jwt *t); /* Drops a reference; the last one frees the token. NULL is allowed. */

/* Returns the activation JWT of an account's i-th import, which lives as long as `account`. Returns NULL if
 * the import has none or an invalid one, or on allocation failure. The first call verifies all of the
 * account's activations, so make it in a background job; later calls take constant time. */
const struct jwt *jwt_activation(const struct jwt *account, size_t i);

/* The text of a JWT that has already been verified. It takes half the memory of a token, which matters
 * when thousands are kept unused. Immutable and reference-counted. */
struct jwt_text {
    _Atomic int64_t refs; /* private */
    size_t len;
    uint8_t bytes[];
};

/* Copies `text`, which the caller must have verified. Returns one reference, or NULL on allocation
 * failure. */
struct jwt_text *jwt_text_new(slice text);
struct jwt_text *jwt_text_ref(struct jwt_text *t);
void jwt_text_unref(struct jwt_text *t); /* NULL is allowed */
/* Parses the text into a new token without verifying the signature again, in 0.01 ms. Returns NULL on
 * allocation failure. */
struct jwt *jwt_text_read(const struct jwt_text *t);

/* Returns NULL if the JWT is valid at `now` (Unix seconds), otherwise "claim is expired" or "claim is not
 * yet valid". */
const char *jwt_time_fault(const struct jwt *t, int64_t now);

/* Returns the JWT in a file's contents: the first block between lines of dashes, or else the whole trimmed
 * text. `*seed`, unless `seed` is NULL, receives the second block of a credentials file, or an empty
 * slice. Both point into `text`. */
slice jwt_in_file(slice text, slice *seed);

/* ---- writing ---- */

/* The standard claims of a JWT to write. jwt_write derives the issuer and the id. */
struct jwt_head {
    slice audience, name, subject;
    int64_t expires, issued, not_before;
};

/* Appends a JWT to `out`, signed with `seed`, an NKey of that kind. `nats` is the JSON of its `nats`
 * object. Returns false if allocation or signing fails. The caller must also check codec_out_ok(out). */
bool jwt_write(struct codec_out *out, const struct jwt_head *head, slice nats, enum codec_nkey_kind kind,
               const uint8_t seed[CODEC_NKEY_KEY]);
bool jwt_write_with_seed(struct codec_out *out, const struct jwt_head *head, slice nats,
                         const struct nkey_seed *seed);

#endif
