#include "account/oidc/keys.h"

#include "account/oidc/document.h"
#include "base/array.h"
#include "base/hash.h"

#include <assert.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>
#include <stdlib.h>

enum {
    RSA_BITS_MIN = 2048,
    RSA_BITS_MAX = 8192,
    RSA_EXPONENT_BITS_MAX = 64,
    COORDINATE_MAX = 66, /* bytes, of P-521 */
    ECDSA_DER_MAX = 2 * COORDINATE_MAX + 9,
    PKCS1 = OIDC_RS256 | OIDC_RS384 | OIDC_RS512,
    PSS = OIDC_PS256 | OIDC_PS384 | OIDC_PS512,
    SAME_ID_MAX = 4, /* keys that are tried for one token */
    TREE_MAX = 8 * OIDC_KEY_SET_MAX,
};

struct key {
    EVP_PKEY *public;
    unsigned algorithms; /* One algorithm bit, or the bits of all RSA algorithms. */
    bool has_id;
    slice id;
};

struct oidc_keys {
    atomic_uint refs;
    int64_t time;
    uint64_t fingerprint;
    slice text;
    struct arena *arena; /* owns this struct */
    size_t count;
    struct key keys[];
};

static const struct algorithm {
    const char *name, *digest;
    size_t coordinate; /* bytes; 0: it is not ECDSA */
    unsigned bit;
    char curve[8];
} algorithms[] = {
    {"RS256", "SHA256", 0, OIDC_RS256, ""},       {"RS384", "SHA384", 0, OIDC_RS384, ""},
    {"RS512", "SHA512", 0, OIDC_RS512, ""},       {"PS256", "SHA256", 0, OIDC_PS256, ""},
    {"PS384", "SHA384", 0, OIDC_PS384, ""},       {"PS512", "SHA512", 0, OIDC_PS512, ""},
    {"ES256", "SHA256", 32, OIDC_ES256, "P-256"}, {"ES384", "SHA384", 48, OIDC_ES384, "P-384"},
    {"ES512", "SHA512", 66, OIDC_ES512, "P-521"}, {"EdDSA", NULL, 0, OIDC_EDDSA, ""},
    {"Ed25519", NULL, 0, OIDC_EDDSA, ""},
};
enum { ALGORITHMS = countof(algorithms) };

unsigned oidc_algorithm_of(slice name)
{
    for (size_t i = 0; i < ALGORITHMS; i++) {
        if (slice_eq_str(name, algorithms[i].name))
            return algorithms[i].bit;
    }
    return 0;
}

/* Returns the first algorithm of a set that is not empty. */
static const struct algorithm *algorithm_at(unsigned bits)
{
    size_t i = 0;
    assert((bits & OIDC_ALGORITHMS) != 0);
    while (i + 1 < ALGORITHMS && (algorithms[i].bit & bits) == 0)
        i++;
    return &algorithms[i];
}

/* ---- one key: these return NULL for one that cannot be used ---- */

static slice bytes_of(const struct oidc_value *jwk, const char *name, struct arena *arena)
{
    slice text = oidc_string(jwk, name), bytes;
    while (text.len > 0 && text.ptr[text.len - 1] == '=') /* Some issuers pad their keys. */
        text.len--;
    return oidc_decode(text, arena, &bytes) ? bytes : SLICE_EMPTY;
}

static EVP_PKEY *from_params(const char *type, OSSL_PARAM *params)
{
    EVP_PKEY *key = NULL;
    EVP_PKEY_CTX *ctx = params == NULL ? NULL : EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    bool ok = ctx != NULL && EVP_PKEY_fromdata_init(ctx) == 1 &&
              EVP_PKEY_fromdata(ctx, &key, EVP_PKEY_PUBLIC_KEY, params) == 1;
    EVP_PKEY_CTX_free(ctx);
    return ok ? key : NULL;
}

static EVP_PKEY *rsa_key(slice modulus, slice exponent)
{
    BIGNUM *n = BN_bin2bn(slice_ptr(modulus), (int)modulus.len, NULL),
           *e = BN_bin2bn(slice_ptr(exponent), (int)exponent.len, NULL);
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    bool ok = n != NULL && e != NULL && builder != NULL && BN_num_bits(n) >= RSA_BITS_MIN &&
              BN_num_bits(n) <= RSA_BITS_MAX && BN_is_odd(n) && BN_is_odd(e) && !BN_is_one(e) &&
              BN_num_bits(e) <= RSA_EXPONENT_BITS_MAX &&
              OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, n) == 1 &&
              OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, e) == 1;
    OSSL_PARAM *params = ok ? OSSL_PARAM_BLD_to_param(builder) : NULL;
    EVP_PKEY *key = from_params("RSA", params);
    OSSL_PARAM_free(params);
    OSSL_PARAM_BLD_free(builder);
    BN_free(n);
    BN_free(e);
    return key;
}

/* OpenSSL refuses a point that is not on the curve. */
static EVP_PKEY *ec_key(const struct algorithm *a, slice x, slice y)
{
    uint8_t point[1 + 2 * COORDINATE_MAX] = {POINT_CONVERSION_UNCOMPRESSED};
    char group[sizeof a->curve];
    if (x.len != a->coordinate || y.len != a->coordinate)
        return NULL;
    memcpy(group, a->curve, sizeof group);
    memcpy(point + 1, x.ptr, x.len);
    memcpy(point + 1 + x.len, y.ptr, y.len);
    OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_PKEY_PARAM_GROUP_NAME, group, 0),
        OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, point, 1 + x.len + y.len),
        OSSL_PARAM_construct_end()};
    return from_params("EC", params);
}

static unsigned algorithms_of_type(const struct oidc_value *jwk)
{
    slice type = oidc_string(jwk, "kty"), curve = oidc_string(jwk, "crv");
    if (slice_eq_str(type, "RSA"))
        return PKCS1 | PSS;
    for (size_t i = 0; slice_eq_str(type, "EC") && i < ALGORITHMS; i++) {
        if (algorithms[i].coordinate > 0 && slice_eq_str(curve, algorithms[i].curve))
            return algorithms[i].bit;
    }
    return slice_eq_str(type, "OKP") && slice_eq_str(curve, "Ed25519") ? OIDC_EDDSA : 0;
}

/* Returns whether the member is absent, or is or contains this text. */
static bool member_permits(const struct oidc_value *jwk, const char *name, const char *wanted)
{
    const struct oidc_value *v = oidc_member(jwk, slice_str(name));
    for (const struct oidc_value *e = oidc_first(v); e != NULL; e = oidc_next(v, e)) {
        if (slice_eq_str(e->text, wanted))
            return true;
    }
    return v == NULL;
}

static struct key read_key(const struct oidc_value *jwk, struct arena *scratch)
{
    const struct oidc_value *id = oidc_member(jwk, SLICE_LIT("kid"));
    struct key k = {.algorithms = algorithms_of_type(jwk),
                    .has_id = id != NULL && id->kind == CODEC_JSON_STRING,
                    .id = oidc_string(jwk, "kid")};
    if (oidc_member(jwk, SLICE_LIT("alg")) != NULL)
        k.algorithms &= oidc_algorithm_of(oidc_string(jwk, "alg"));
    /* SPIFFE bundles use "jwt-svid". */
    const bool signs = member_permits(jwk, "use", "sig") || member_permits(jwk, "use", "jwt-svid");
    if (k.algorithms == 0 || !signs || !member_permits(jwk, "key_ops", "verify") ||
        oidc_member(jwk, SLICE_LIT("d")) != NULL)
        return k;
    slice x = bytes_of(jwk, "x", scratch);
    if (algorithm_at(k.algorithms)->coordinate > 0)
        k.public = ec_key(algorithm_at(k.algorithms), x, bytes_of(jwk, "y", scratch));
    else if (k.algorithms == OIDC_EDDSA)
        k.public = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, slice_ptr(x), x.len);
    else
        k.public = rsa_key(bytes_of(jwk, "n", scratch), bytes_of(jwk, "e", scratch));
    return k;
}

/* ---- the set ---- */

static const char no_memory[] = "out of memory, or the key set has too many values";

static struct oidc_keys *new_set(size_t room, int64_t now)
{
    struct arena *arena = arena_new(0);
    struct oidc_keys *set = arena_alloc(arena, sizeof *set + room * sizeof set->keys[0]);
    if (set == NULL) {
        arena_free(arena);
        return NULL;
    }
    atomic_init(&set->refs, 1);
    set->time = now;
    set->arena = arena;
    return set;
}

/* Returns NULL or the reason for a failure. The caller drops *out in both cases. */
static const char *read_set(slice json, int64_t now, struct arena *scratch, struct oidc_keys **out)
{
    const struct oidc_value *list = oidc_member(oidc_document_read(json, scratch), SLICE_LIT("keys"));
    size_t room = 0;
    if (list == NULL || list->kind != CODEC_JSON_ARRAY)
        return arena_failed(scratch) ? no_memory : "it is no JSON object with a list \"keys\"";
    for (const struct oidc_value *jwk = list->first; jwk != NULL && room <= OIDC_KEYS_MAX; jwk = jwk->next)
        room++;
    struct oidc_keys *set = *out = new_set(room, now);
    if (set == NULL)
        return no_memory;
    set->fingerprint = hash_bytes(json, 0);
    set->text = arena_copy(set->arena, json);
    for (const struct oidc_value *jwk = list->first; jwk != NULL; jwk = jwk->next) {
        struct key k = read_key(jwk, scratch);
        if (k.public == NULL)
            continue;
        k.id = arena_copy(set->arena, k.id);
        set->keys[set->count++] = k;
        if (set->count > OIDC_KEYS_MAX)
            return "the key set has more than 1,024 keys";
    }
    return arena_failed(scratch) || arena_failed(set->arena) ? no_memory : NULL;
}

struct oidc_keys *oidc_keys_read(slice json, int64_t now, const char **why)
{
    struct oidc_keys *set = NULL;
    if (json.len > OIDC_KEY_SET_MAX) {
        *why = "the key set is larger than 1 MiB";
        return NULL;
    }
    struct arena *scratch = arena_new(TREE_MAX);
    *why = read_set(json, now, scratch, &set);
    arena_free(scratch);
    ERR_clear_error();
    if (*why == NULL)
        return set;
    oidc_keys_unref(set);
    return NULL;
}

struct oidc_keys *oidc_keys_ref(struct oidc_keys *keys)
{
    if (keys != NULL)
        atomic_fetch_add(&keys->refs, 1);
    return keys;
}

void oidc_keys_unref(struct oidc_keys *keys)
{
    if (keys == NULL || atomic_fetch_sub(&keys->refs, 1) != 1)
        return;
    for (size_t i = 0; i < keys->count; i++)
        EVP_PKEY_free(keys->keys[i].public);
    arena_free(keys->arena);
}

size_t oidc_keys_count(const struct oidc_keys *keys)
{
    return keys == NULL ? 0 : keys->count;
}

uint64_t oidc_keys_fingerprint(const struct oidc_keys *keys)
{
    return keys == NULL ? 0 : keys->fingerprint;
}

slice oidc_keys_text(const struct oidc_keys *keys)
{
    return keys->text;
}

int64_t oidc_keys_time(const struct oidc_keys *keys)
{
    return keys == NULL ? INT64_MIN : keys->time;
}

/* ---- signatures ---- */

/* JOSE puts r and s side by side, and OpenSSL wants DER. Returns an empty slice on failure. */
static slice ecdsa_as_der(slice raw, size_t coordinate, uint8_t der[ECDSA_DER_MAX])
{
    if (raw.len != 2 * coordinate)
        return SLICE_EMPTY;
    ECDSA_SIG *sig = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn(raw.ptr, (int)coordinate, NULL),
           *s = BN_bin2bn(raw.ptr + coordinate, (int)coordinate, NULL);
    uint8_t *end = der;
    if (sig != NULL && r != NULL && s != NULL && ECDSA_SIG_set0(sig, r, s) == 1) {
        r = s = NULL;
        i2d_ECDSA_SIG(sig, &end);
    }
    BN_free(r);
    BN_free(s);
    ECDSA_SIG_free(sig);
    return slice_make(der, (size_t)(end - der));
}

static bool verify_signature(EVP_PKEY *key, const struct oidc_signature *s)
{
    uint8_t der[ECDSA_DER_MAX];
    const struct algorithm *a = algorithm_at(s->algorithm);
    slice bytes = a->coordinate > 0 ? ecdsa_as_der(s->bytes, a->coordinate, der) : s->bytes;
    if (a->coordinate > 0 ? bytes.len == 0 : bytes.len != (size_t)EVP_PKEY_get_size(key))
        return false;
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options;
    bool ok = ctx != NULL && EVP_DigestVerifyInit_ex(ctx, &options, a->digest, NULL, NULL, key, NULL) == 1;
    if (ok && (s->algorithm & PSS) != 0)
        ok = EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) > 0 &&
             EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) > 0;
    ok = ok && EVP_DigestVerify(ctx, bytes.ptr, bytes.len, s->input.ptr, s->input.len) == 1;
    EVP_MD_CTX_free(ctx);
    if (!ok)
        ERR_clear_error();
    return ok;
}

static bool key_supports_algorithm(const struct key *k, const struct oidc_signature *s)
{
    unsigned possible = k->algorithms & s->allowed;
    if ((possible & OIDC_RS256) != 0)
        possible &= PKCS1;
    return (s->algorithm & possible) != 0;
}

enum oidc_proof oidc_keys_verify(const struct oidc_keys *keys, const struct oidc_signature *s)
{
    EVP_PKEY *candidates[SAME_ID_MAX];
    size_t count = 0;
    bool has_id = false;
    for (size_t i = 0; i < oidc_keys_count(keys) && count < SAME_ID_MAX; i++) {
        const struct key *k = &keys->keys[i];
        if (s->has_id && !(k->has_id && slice_eq(k->id, s->id)))
            continue;
        has_id = s->has_id;
        if (key_supports_algorithm(k, s))
            candidates[count++] = k->public;
    }
    if (count == 0)
        return has_id ? OIDC_OTHER_ALGORITHM : OIDC_NO_KEY;
    if (count > 1 && !s->has_id)
        return OIDC_SEVERAL_KEYS;
    for (size_t i = 0; i < count; i++) {
        if (verify_signature(candidates[i], s))
            return OIDC_PROVEN;
    }
    return OIDC_NOT_PROVEN;
}
