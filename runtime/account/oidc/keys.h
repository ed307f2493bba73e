/* keys.h: the public keys of one issuer (a JWK set, RFC 7517), and the signatures that they verify.
 *
 * A set is immutable and reference-counted, and any thread may use it. Reading and verifying call OpenSSL
 * and take up to a few milliseconds, so a connection loop leaves both to a job.
 *
 * A set has at most OIDC_KEY_SET_MAX bytes and OIDC_KEYS_MAX usable keys. These are RSA keys of 2,048 to
 * 8,192 bits, and keys of P-256, P-384, P-521 and Ed25519. Other keys, those for encryption, and those whose
 * private part is published are skipped. */
#ifndef ACCOUNT_OIDC_KEYS_H
#define ACCOUNT_OIDC_KEYS_H

#include "account/oidc/config.h"

enum { OIDC_KEYS_MAX = 1024 };

struct oidc_keys;

/* Returns the bit of enum oidc_algorithm with this JOSE name, or 0. */
unsigned oidc_algorithm_of(slice name);

/* Returns one reference to a set, which may have no usable key. Returns NULL with a static text in *why if
 * the text is no key set, and on allocation failure. `now` is monotonic. */
struct oidc_keys *oidc_keys_read(slice json, int64_t now, const char **why);
/* NULL is allowed in both. */
struct oidc_keys *oidc_keys_ref(struct oidc_keys *keys);
void oidc_keys_unref(struct oidc_keys *keys);

/* Returns the number of usable keys; 0 for NULL. */
size_t oidc_keys_count(const struct oidc_keys *keys);
/* Returns a hash of the text that the set was read from; 0 for NULL. */
uint64_t oidc_keys_fingerprint(const struct oidc_keys *keys);
/* Returns the text that the set was read from, which the set owns. */
slice oidc_keys_text(const struct oidc_keys *keys);
/* Returns the `now` of oidc_keys_read; INT64_MIN for NULL. */
int64_t oidc_keys_time(const struct oidc_keys *keys);

struct oidc_signature {
    unsigned algorithm; /* The algorithm that the token's header names. */
    unsigned allowed;   /* the issuer's algorithms */
    bool has_id;
    slice id; /* `kid` */
    slice input, bytes;
};

enum oidc_proof {
    OIDC_PROVEN,
    OIDC_NO_KEY,          /* The set lacks the ID. Without an ID: it has no key for the algorithm. */
    OIDC_OTHER_ALGORITHM, /* The key of that ID serves another algorithm. */
    OIDC_SEVERAL_KEYS,    /* There is no ID, and several keys serve the algorithm. */
    OIDC_NOT_PROVEN,
};

/* `keys` may be NULL. A key serves one algorithm, except that an RSA key without `alg` serves all that are
 * allowed. If RS256 is allowed, such a key does not serve PSS. */
enum oidc_proof oidc_keys_verify(const struct oidc_keys *keys, const struct oidc_signature *s);

/* What keeps the issuers' keys current; server/oidc/key_service.h implements it. Any loop may call it. */
struct oidc_key_source {
    /* Returns a reference to the issuer's keys, or NULL if there are none yet. */
    struct oidc_keys *(*keys)(struct oidc_key_source *, const struct oidc_issuer *);
    /* Reports that the set with the oidc_keys_time `seen` has not verified a token. Returns true if a later
     * set is there or is being fetched. Otherwise the issuer is asked as soon as its budget allows. */
    bool (*renew)(struct oidc_key_source *, const struct oidc_issuer *, int64_t seen);
};

#endif
