/* A JWT consists of three base64 chunks separated by dots: the header, the claims and the signature.
 *
 * A token is one block: the struct, the decoded claims that its strings point into, and an arena for arrays
 * and unescaped strings. The arena's size is found by parsing with a guessed size, and again if the guess was
 * wrong. */
#include "base/array.h"
#include "identity/jwt.h"
#include "codec/bytes.h"

#include "identity/claims_read_private.h"
#include "identity/nkey.h"
#include <midge/base64.h>
#include <midge/quote.h>
#include <openssl/evp.h>
#include <stdalign.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    HEADER_MAX = 1024, /* The maximum size in bytes of the header's JSON. */
    VERSION = 2,
    ID_HASH = 32,
    ID_TEXT = 52, /* The length of the id in base32 characters. */
    SHOWN_MAX = 100,
};

enum { PROOF_PENDING, PROOF_GOOD, PROOF_BAD }; /* The values of jwt.proof. */

/* ---- errors ---- */

static bool fail(char err[JWT_ERROR_MAX], const char *text)
{
    snprintf(err, JWT_ERROR_MAX, "%s", text);
    return false;
}

/* Writes `before`, the quoted `text` and `after` to `err`, and returns false. */
static bool fail_with(char err[JWT_ERROR_MAX], const char *before, slice text, const char *after)
{
    uint8_t quoted[4 * SHOWN_MAX + 3];
    struct codec_out out = codec_out_on(quoted, sizeof quoted);
    codec_quote(&out, slice_first(text, SHOWN_MAX));
    snprintf(err, JWT_ERROR_MAX, "%s%.*s%s", before, (int)codec_out_slice(&out).len, (const char *)quoted,
             after);
    return false;
}

static bool fail_json(char err[JWT_ERROR_MAX], const struct codec_json_error *error, slice text)
{
    char why[CODEC_JSON_ERROR_MAX];
    codec_json_error_text(error, text, why);
    return fail(err, why);
}

/* ---- chunks ---- */

struct chunks {
    slice header, payload, sig;
    slice signed_v2;
    enum nkey_alg alg; /* the algorithm that the header names */
    bool old;          /* The header names "ed25519", the algorithm of version 1 JWTs. */
};

static bool split(slice text, struct chunks *c, char err[JWT_ERROR_MAX])
{
    size_t dots = 0, at[2] = {0, 0};
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '.' && dots < 2)
            at[dots] = i;
        dots += text.ptr[i] == '.';
    }
    if (dots != 2)
        return fail(err, "expected 3 chunks");
    c->header = slice_first(text, at[0]);
    c->payload = slice_make(text.ptr + at[0] + 1, at[1] - at[0] - 1);
    c->sig = slice_from(text, at[1] + 1);
    c->signed_v2 = slice_first(text, at[1]);
    return true;
}

/* Decodes a base64 chunk. `to` must have room for decoded_max(chunk) bytes. */
static bool decode(slice chunk, uint8_t *to, size_t *len, char err[JWT_ERROR_MAX])
{
    size_t at;
    if (codec_base64_decode(chunk, CODEC_BASE64_URL_RAW, to, len, &at))
        return true;
    snprintf(err, JWT_ERROR_MAX, "illegal base64 data at input byte %zu", at);
    return false;
}

static size_t decoded_max(slice chunk)
{
    return (chunk.len + 3) / 4 * 3;
}

static void put_base64(struct codec_out *out, slice bytes)
{
    uint8_t *to = codec_out_room(out, codec_base64_size(bytes.len, CODEC_BASE64_URL_RAW));
    if (to != NULL)
        codec_base64_encode(bytes, CODEC_BASE64_URL_RAW, to);
}

/* ---- header ---- */

struct header {
    slice typ, alg, crit, b64;
};
static const struct codec_json_field header_rows[] = {
    CODEC_JSON_FIELD(struct header, typ, "typ", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct header, alg, "alg", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD(struct header, crit, "crit", CODEC_JSON_T_RAW, 0),
    CODEC_JSON_FIELD(struct header, b64, "b64", CODEC_JSON_T_RAW, 0),
};
static const struct codec_json_table header_table =
    CODEC_JSON_TABLE("jwt.Header", struct header, header_rows);

static bool read_header(struct chunks *c, char err[JWT_ERROR_MAX])
{
    const slice chunk = c->header;
    uint8_t json[HEADER_MAX], room[HEADER_MAX];
    size_t len = 0;
    struct header h = {};
    struct codec_arena arena = codec_arena_on(room, sizeof room);
    struct codec_json_options options = {.arena = &arena, .borrow = true};
    struct codec_json_error error;
    if (decoded_max(chunk) > sizeof json)
        return fail(err, "token header is too large");
    if (!decode(chunk, json, &len, err))
        return false;
    slice text = slice_make(json, len);
    if (!codec_json_read(&header_table, &h, text, &options, &error))
        return fail_json(err, &error, text);
    if (!bytes_equal_folded(h.typ, SLICE_LIT("jwt")))
        return fail_with(err, "not supported type ", h.typ, "");
    if (h.crit.len > 0)
        return fail(err, "jwt: critical header parameter \"crit\" is not supported");
    if (h.b64.len > 0 && !slice_eq_str(h.b64, "true"))
        return fail(err, "jwt: unencoded payload option \"b64\" is not supported");
    for (c->alg = NKEY_ML_DSA_87; c->alg != NKEY_CLASSICAL; c->alg--) {
        if (slice_eq_str(h.alg, nkey_alg_name(c->alg)))
            return nkey_why_unsupported(c->alg) == NULL || fail(err, nkey_why_unsupported(c->alg));
    }
    c->old = bytes_equal_folded(h.alg, SLICE_LIT("ed25519"));
    return c->old || bytes_equal_folded(h.alg, SLICE_LIT("ed25519-nkey")) ||
           fail_with(err, "unexpected ", h.alg, " algorithm");
}

/* ---- claims ---- */

/* The top-level members of the claims. Version 1 has the type, tags and issuer account here, while version 2
 * has them inside `nats`. */
struct payload {
    slice aud, jti, iss, name, sub, type, issuer_account;
    int64_t exp, iat, nbf;
    struct codec_json_strings tags;
    slice nats;
};
struct inner {
    slice type, public_key;
    int64_t version;
    struct codec_json_strings tags;
};

#define ROW(T, member, key, kind) CODEC_JSON_FIELD(T, member, key, CODEC_JSON_T_##kind, 0)
static const struct codec_json_field payload_rows[] = {
    ROW(struct payload, aud, "aud", STRING),
    ROW(struct payload, exp, "exp", INT),
    ROW(struct payload, jti, "jti", STRING),
    ROW(struct payload, iat, "iat", INT),
    ROW(struct payload, iss, "iss", STRING),
    ROW(struct payload, name, "name", STRING),
    ROW(struct payload, nbf, "nbf", INT),
    ROW(struct payload, sub, "sub", STRING),
    ROW(struct payload, tags, "tags", STRINGS),
    ROW(struct payload, type, "type", STRING),
    ROW(struct payload, issuer_account, "issuer_account", STRING),
    ROW(struct payload, nats, "nats", RAW),
};
static const struct codec_json_table payload_table =
    CODEC_JSON_TABLE("jwt.ClaimsData", struct payload, payload_rows);
static const struct codec_json_field inner_rows[] = {
    ROW(struct inner, type, "type", STRING),
    ROW(struct inner, public_key, "public_key", STRING),
    ROW(struct inner, version, "version", INT),
    ROW(struct inner, tags, "tags", STRINGS),
};
static const struct codec_json_table inner_table =
    CODEC_JSON_TABLE("jwt.GenericFields", struct inner, inner_rows);

static const struct {
    const char *name;
    enum jwt_kind kind;
    const struct codec_json_table *table;
    const enum codec_nkey_kind issuers[2];
    const char *issuers_text; /* as Go prints them */
} kinds[] = {
    {"operator",
     JWT_OPERATOR,
     &operator_claims_table,
     {CODEC_NKEY_OPERATOR, CODEC_NKEY_OPERATOR},
     "operator"},
    {"account",
     JWT_ACCOUNT,
     &account_claims_table,
     {CODEC_NKEY_ACCOUNT, CODEC_NKEY_OPERATOR},
     "account operator"},
    {"user", JWT_USER, &user_claims_table, {CODEC_NKEY_ACCOUNT, CODEC_NKEY_ACCOUNT}, "account"},
    {"activation",
     JWT_ACTIVATION,
     &activation_claims_table,
     {CODEC_NKEY_ACCOUNT, CODEC_NKEY_OPERATOR},
     "account operator"},
    {"authorization_request", JWT_REQUEST, NULL, {CODEC_NKEY_SERVER, CODEC_NKEY_SERVER}, "server"},
    {"authorization_response",
     JWT_RESPONSE,
     &response_claims_table,
     {CODEC_NKEY_ACCOUNT, CODEC_NKEY_ACCOUNT},
     "account"},
};
enum { KINDS = countof(kinds) };

static void *claims_of(struct jwt *t)
{
    return &t->generic; /* This is the address of the whole union. */
}

static bool read_json(const struct codec_json_table *table, void *into, slice text, struct codec_arena *arena,
                      char err[JWT_ERROR_MAX])
{
    struct codec_json_options options = {.arena = arena, .borrow = true};
    struct codec_json_error error;
    return codec_json_read(table, into, text, &options, &error) || fail_json(err, &error, text);
}

static bool set_and_check_kind(struct jwt *t, slice kind, char err[JWT_ERROR_MAX])
{
    if (slice_eq_str(kind, "cluster") || slice_eq_str(kind, "server"))
        return fail(err, kind.ptr[0] == 'c' ? "ClusterClaims are not supported"
                                            : "ServerClaims are not supported");
    for (size_t i = 0; i < KINDS; i++) {
        if (slice_eq_str(kind, kinds[i].name))
            t->kind = kinds[i].kind;
    }
    bool versioned = t->kind >= JWT_OPERATOR && t->kind <= JWT_ACTIVATION;
    if (versioned && t->version != 1 && t->version != VERSION) {
        snprintf(err, JWT_ERROR_MAX, "library supports version %d or less - received %d", VERSION,
                 t->version);
        return false;
    }
    return true;
}

/* Sets the defaults of a version 1 JWT before parsing: an absent user limit means no limit. */
static void set_v1_defaults(struct jwt *t)
{
    if (t->kind == JWT_USER)
        t->user.limits.subscriptions = t->user.limits.data = t->user.limits.payload = -1;
}

static void migrate_v1_claims(struct jwt *t, const struct payload *p)
{
    static const struct claim_jetstream none = {.memory = 0};
    t->tags = p->tags;
    if (t->kind == JWT_USER) {
        t->user.issuer_account = p->issuer_account;
        t->user.limits.connection_types = (struct codec_json_strings){NULL, 0};
    } else if (t->kind == JWT_ACTIVATION) {
        t->activation.issuer_account = p->issuer_account;
    } else if (t->kind == JWT_ACCOUNT) {
        t->account.limits.jetstream = none;
        t->account.limits.tier_count = 0;
    }
}

static bool read_claims(struct jwt *t, slice text, bool generic, struct codec_arena *arena,
                        char err[JWT_ERROR_MAX])
{
    struct payload p = {.aud = SLICE_EMPTY};
    struct inner in = {.type = SLICE_EMPTY};
    if (!read_json(&payload_table, &p, text, arena, err))
        return false;
    slice nats = p.nats.len == 0 || slice_eq_str(p.nats, "null") ? SLICE_LIT("{}") : p.nats;
    if (!read_json(&inner_table, &in, nats, arena, err))
        return false;
    bool old = p.type.len > 0;
    int64_t version = old ? 1 : in.version;
    if (version > VERSION && !generic)
        return fail(err, "JWT was generated by a newer version ");
    t->version = version < 0 || version > 1000 ? 0 : (int)version;
    if (!generic && !set_and_check_kind(t, old ? p.type : in.type, err))
        return false;
    t->audience = p.aud;
    t->id = p.jti;
    t->issuer = p.iss;
    t->name = p.name;
    t->subject = p.sub;
    t->key = in.public_key.len > 0 ? in.public_key : p.sub;
    t->key_id = claims_convert_public_key_to_id(t->key, arena);
    t->expires = p.exp;
    t->issued = p.iat;
    t->not_before = p.nbf;
    t->tags = in.tags;
    if (t->kind == JWT_GENERIC || t->kind == JWT_REQUEST) {
        t->generic.json = nats;
        return true;
    }
    const struct codec_json_table *table = kinds[t->kind - JWT_OPERATOR].table;
    if (t->kind == JWT_ACTIVATION && old)
        table = &activation_claims_v1_table;
    if (old)
        set_v1_defaults(t);
    if (!read_json(table, claims_of(t), nats, arena, err))
        return false;
    if (old)
        migrate_v1_claims(t, &p);
    if (t->kind == JWT_ACCOUNT && t->account.limits.tier_count > 0)
        t->account.limits.jetstream = (struct claim_jetstream){.memory = 0};
    return true;
}

/* ---- allocating a token ---- */

static size_t arena_at(size_t payload)
{
    size_t at = sizeof(struct jwt) + payload, align = alignof(max_align_t);
    return (at + align - 1) / align * align;
}

/* Parses the claims into a new token with an arena of `room` bytes, and sets `*need` to the arena bytes
 * required. Returns NULL if the arena is too small, or with `*need` 0 on any other error. */
static struct jwt *try_read(const struct chunks *c, bool generic, size_t room, size_t *need,
                            char err[JWT_ERROR_MAX])
{
    size_t payload = decoded_max(c->payload), len = 0;
    const slice unverified = c->alg == NKEY_CLASSICAL ? SLICE_EMPTY : c->signed_v2;
    struct jwt *t = malloc(arena_at(payload) + room + c->header.len + c->sig.len + unverified.len);
    *need = 0;
    if (t == NULL) {
        fail(err, "out of memory");
        return NULL;
    }
    memset(t, 0, sizeof *t);
    uint8_t *json = (uint8_t *)t + sizeof *t;
    struct codec_arena arena = codec_arena_on((uint8_t *)t + arena_at(payload), room);
    bool ok =
        decode(c->payload, json, &len, err) && read_claims(t, slice_make(json, len), generic, &arena, err);
    uint8_t *parts = (uint8_t *)t + arena_at(payload) + room;
    t->header = bytes_keep(&parts, c->header);
    t->json = slice_make(json, len);
    t->signature = bytes_keep(&parts, c->sig);
    t->signed_part = bytes_keep(&parts, unverified);
    t->algorithms = 1u << c->alg | (c->old ? JWT_OLD_HEADER : 0);
    if (!codec_arena_ok(&arena) || ok)
        *need = arena.used;
    if (ok && codec_arena_ok(&arena))
        return t;
    free(t);
    return NULL;
}

static struct jwt *read_block(const struct chunks *c, bool generic, char err[JWT_ERROR_MAX])
{
    size_t most = (c->payload.len + 64) * JWT_GROWTH, room = c->payload.len + 256, need;
    for (;;) {
        struct jwt *t = try_read(c, generic, room, &need, err);
        if (t == NULL && need == 0)
            return NULL; /* The error is not a lack of arena space. */
        if (t != NULL && need + need / 4 + 64 >= room)
            return t;
        if (t != NULL) { /* The arena is much too large, so parse again with the exact size. */
            free(t);
            room = need;
            continue;
        }
        if (room == most) {
            fail(err, "token needs too much memory for its size");
            return NULL;
        }
        room = need > room * 2 ? need : room * 2;
        room = room < most ? room : most;
    }
}

/* ---- signature ---- */

static bool check_signature(const struct jwt *t, const struct chunks *c, bool whole, char err[JWT_ERROR_MAX])
{
    uint8_t sig[NKEY_SIG + 6], key[CODEC_NKEY_KEY];
    size_t len = 0;
    enum codec_nkey_kind kind;
    char why[64];
    snprintf(why, sizeof why, "claim failed V%d signature verification", whole ? 2 : 1);
    if (decoded_max(c->sig) > sizeof sig)
        return fail(err, why);
    if (!decode(c->sig, sig, &len, err))
        return false;
    return (len == NKEY_SIG && codec_nkey_decode_public(t->issuer, &kind, key) && kind != CODEC_NKEY_CURVE &&
            nkey_verify(key, whole ? c->signed_v2 : c->payload, sig)) ||
           fail(err, why);
}

static bool check_issuer(const struct jwt *t, char err[JWT_ERROR_MAX])
{
    if (t->kind == JWT_GENERIC)
        return true;
    size_t i = (size_t)t->kind - JWT_OPERATOR;
    if (codec_nkey_is(t->issuer, kinds[i].issuers[0]) || codec_nkey_is(t->issuer, kinds[i].issuers[1]))
        return true;
    snprintf(err, JWT_ERROR_MAX, "unable to validate expected prefixes - [%s]", kinds[i].issuers_text);
    return false;
}

/* Accepts only canonical base64, because a second spelling of the signature would change the JWT's hash. */
static bool verify_ml_dsa(const struct jwt *t, slice public_key)
{
    uint8_t sig[NKEY_SIG_MAX + 3], text[NKEY_SIG_TEXT_MAX];
    size_t len = 0, at;
    if (t->signature.len > NKEY_SIG_TEXT_MAX ||
        !codec_base64_decode(t->signature, CODEC_BASE64_URL_RAW, sig, &len, &at))
        return false;
    codec_base64_encode(slice_make(sig, len), CODEC_BASE64_URL_RAW, text);
    return slice_eq(t->signature, slice_make(text, codec_base64_size(len, CODEC_BASE64_URL_RAW))) &&
           nkey_verify_for_purpose(public_key, NKEY_FOR_JWT, t->signed_part, slice_make(sig, len));
}

bool jwt_is_signed_by(const struct jwt *t, slice public_key)
{
    char id[NKEY_ID_MAX];
    _Atomic int *proof = &((struct jwt *)(uintptr_t)t)->proof; /* only the cache is written */
    if (!slice_eq(nkey_id(public_key, id), t->issuer))
        return false;
    if (atomic_load(proof) == PROOF_PENDING && public_key.len > NKEY_ID_MAX)
        atomic_store(proof, verify_ml_dsa(t, public_key) ? PROOF_GOOD : PROOF_BAD);
    return atomic_load(proof) == PROOF_GOOD;
}

const struct claim_signer *jwt_find_signing_key(const struct jwt *account, slice id)
{
    const struct claim_signer *found = NULL;
    for (size_t i = 0; i < account->account.signer_count; i++) {
        const struct claim_signer *s = &account->account.signers[i];
        if (slice_eq(s->key, id) && (found == NULL || s->scoped))
            found = s;
    }
    return found;
}

static bool has_post_quantum_keys(const struct jwt *t)
{
    bool has = nkey_alg_of(t->key) != NKEY_CLASSICAL;
    for (size_t i = 0; t->kind == JWT_ACCOUNT && i < t->account.signer_count; i++)
        has |= nkey_alg_of(t->account.signers[i].key) != NKEY_CLASSICAL;
    for (size_t i = 0; t->kind == JWT_OPERATOR && i < t->operator.signing_keys.count; i++)
        has |= nkey_alg_of(t->operator.signing_keys.items[i]) != NKEY_CLASSICAL;
    return has;
}

/* Checks that the ID of the JWT's public key equals its subject, except in an account that has moved to an
 * ML-DSA key. Also checks that no classical issuer has signed a JWT with post-quantum keys. */
static bool check_keys(const struct jwt *t, char err[JWT_ERROR_MAX])
{
    static const enum codec_nkey_kind owners[] = {[JWT_OPERATOR] = CODEC_NKEY_OPERATOR,
                                                  [JWT_ACCOUNT] = CODEC_NKEY_ACCOUNT,
                                                  [JWT_USER] = CODEC_NKEY_USER};
    if (t->kind < JWT_OPERATOR || t->kind > JWT_USER)
        return true;
    const bool is_long = nkey_alg_of(t->key) != NKEY_CLASSICAL;
    if (is_long && !nkey_is_public_key(t->key, owners[t->kind]))
        return fail(err, "post-quantum subject requires public_key");
    if (!slice_eq(t->key_id, t->subject) && !(is_long && t->kind == JWT_ACCOUNT))
        return fail(err, "public_key does not match subject ID");
    return nkey_alg_of(t->issuer) != NKEY_CLASSICAL || !has_post_quantum_keys(t) ||
           fail(err,
                "jwt: token algorithm does not match key: classical issuer cannot sign post-quantum keys");
}

static bool check_signer(const struct jwt *t, const struct chunks *c, bool generic, char err[JWT_ERROR_MAX])
{
    bool whole = generic ? !c->old : t->version > 1 && t->kind != JWT_GENERIC;
    if (nkey_alg_of(t->issuer) != c->alg)
        return fail(err, "jwt: token algorithm does not match key");
    if (c->alg == NKEY_CLASSICAL)
        return check_signature(t, c, whole, err) && check_issuer(t, err) && check_keys(t, err);
    if (t->version < VERSION)
        return fail(err, "post-quantum JWT requires version 2");
    return check_issuer(t, err) && check_keys(t, err) &&
           (t->kind != JWT_OPERATOR || jwt_is_signed_by(t, t->key) ||
            fail(err, "claim failed V2 signature verification"));
}

/* Parses a JWT. `known` says that check_signer has accepted this JWT earlier. */
static struct jwt *parse_jwt(slice text, bool generic, bool known, char err[JWT_ERROR_MAX])
{
    struct chunks c = {};
    if (text.len > JWT_MAX) {
        snprintf(err, JWT_ERROR_MAX, "token size %zu exceeds maximum of %d bytes: token too large", text.len,
                 JWT_MAX);
        return NULL;
    }
    if (!split(text, &c, err) || !read_header(&c, err))
        return NULL;
    struct jwt *t = read_block(&c, generic, err);
    if (t == NULL)
        return NULL;
    atomic_init(&t->refs, 1);
    atomic_init(&t->activations, NULL);
    atomic_init(&t->proof, c.alg == NKEY_CLASSICAL ? PROOF_GOOD : PROOF_PENDING);
    if ((!known && !check_signer(t, &c, generic, err)) ||
        EVP_Digest(text.ptr, text.len, t->hash, NULL, EVP_sha256(), NULL) != 1) {
        free(t);
        return NULL;
    }
    return t;
}

struct jwt *jwt_read(slice text, char err[JWT_ERROR_MAX])
{
    return parse_jwt(text, false, false, err);
}

struct jwt *jwt_read_generic(slice text, char err[JWT_ERROR_MAX])
{
    return parse_jwt(text, true, false, err);
}

struct jwt *jwt_read_kind(slice text, enum jwt_kind kind, char err[JWT_ERROR_MAX])
{
    struct jwt *t = parse_jwt(text, false, false, err);
    if (t == NULL || t->kind == kind)
        return t;
    snprintf(err, JWT_ERROR_MAX, "not %s claim",
             kind == JWT_USER      ? "user"
             : kind == JWT_ACCOUNT ? "account"
                                   : "the expected");
    jwt_unref(t);
    return NULL;
}

void jwt_write_text(struct codec_out *out, const struct jwt *t)
{
    codec_out_put(out, t->header);
    codec_out_byte(out, '.');
    put_base64(out, t->json);
    codec_out_byte(out, '.');
    codec_out_put(out, t->signature);
}

struct jwt *jwt_of_bootstrap(slice operator_key, slice account)
{
    char json[512], id[NKEY_ID_MAX], err[JWT_ERROR_MAX];
    uint8_t text[1024];
    const slice issuer = nkey_id(operator_key, id);
    int n = snprintf(json, sizeof json,
                     "{\"iss\":\"%.*s\",\"sub\":\"%.*s\",\"nats\":{\"type\":\"account\",\"version\":2,"
                     "\"limits\":{\"subs\":-1,\"data\":-1,\"payload\":-1,\"conn\":-1,\"leaf\":-1,"
                     "\"imports\":-1,\"exports\":-1,\"wildcards\":true}}}",
                     (int)issuer.len, (const char *)issuer.ptr, (int)account.len, (const char *)account.ptr);
    if (!codec_nkey_is(issuer, CODEC_NKEY_OPERATOR) || !codec_nkey_is(account, CODEC_NKEY_ACCOUNT) || n < 0 ||
        (size_t)n >= sizeof json)
        return NULL;
    struct codec_out out = codec_out_on(text, sizeof text);
    put_base64(&out, slice_make(json, (size_t)n));
    struct chunks c = {.payload = codec_out_slice(&out)};
    struct jwt *t = codec_out_ok(&out) ? read_block(&c, false, err) : NULL;
    if (t == NULL)
        return NULL;
    atomic_init(&t->refs, 1);
    atomic_init(&t->activations, NULL);
    atomic_init(&t->proof, PROOF_GOOD);
    t->algorithms = 0;
    return t;
}

struct jwt *jwt_ref(struct jwt *t)
{
    atomic_fetch_add_explicit(&t->refs, 1, memory_order_relaxed);
    return t;
}

/* The verified activations of an account's imports. An activation has none of its own. */
struct jwt_activations {
    size_t count;
    struct jwt *of_import[];
};

static void free_activations(struct jwt_activations *all)
{
    for (size_t i = 0; all != NULL && i < all->count; i++)
        free(all->of_import[i]);
    free(all);
}

void jwt_unref(struct jwt *t)
{
    if (t == NULL || atomic_fetch_sub(&t->refs, 1) != 1)
        return;
    free_activations(atomic_load(&t->activations));
    free(t);
}

static struct jwt_activations *read_activations(const struct jwt *account)
{
    char err[JWT_ERROR_MAX];
    const struct claim_import *imports = account->account.imports.items;
    size_t count = account->account.imports.count;
    struct jwt_activations *all = calloc(1, sizeof *all + count * sizeof(struct jwt *));
    for (; all != NULL && all->count < count; all->count++) {
        slice text = imports[all->count].token;
        if (text.len == 0)
            continue;
        all->of_import[all->count] = jwt_read_kind(text, JWT_ACTIVATION, err);
        if (all->of_import[all->count] == NULL && strcmp(err, "out of memory") == 0) {
            free_activations(all); /* An allocation failure must not be cached as an invalid activation. */
            return NULL;
        }
    }
    return all;
}

const struct jwt *jwt_activation(const struct jwt *account, size_t i)
{
    struct jwt *t = (struct jwt *)(uintptr_t)account; /* only the cache is written */
    struct jwt_activations *all = atomic_load(&t->activations), *first = NULL;
    if (all == NULL && (all = read_activations(t)) != NULL &&
        !atomic_compare_exchange_strong(&t->activations, &first, all)) {
        free_activations(all); /* Another thread was faster. */
        all = first;
    }
    return all == NULL || i >= all->count ? NULL : all->of_import[i];
}

/* ---- texts ---- */

struct jwt_text *jwt_text_new(slice text)
{
    struct jwt_text *t = malloc(sizeof *t + text.len);
    if (t == NULL)
        return NULL;
    atomic_init(&t->refs, 1);
    t->len = text.len;
    memcpy(t->bytes, slice_ptr(text), text.len);
    return t;
}

struct jwt_text *jwt_text_ref(struct jwt_text *t)
{
    atomic_fetch_add_explicit(&t->refs, 1, memory_order_relaxed);
    return t;
}

void jwt_text_unref(struct jwt_text *t)
{
    if (t != NULL && atomic_fetch_sub(&t->refs, 1) == 1)
        free(t);
}

struct jwt *jwt_text_read(const struct jwt_text *t)
{
    char err[JWT_ERROR_MAX];
    return parse_jwt(slice_make(t->bytes, t->len), false, true, err);
}

const char *jwt_time_fault(const struct jwt *t, int64_t now)
{
    if (t->expires > 0 && now > t->expires)
        return "claim is expired";
    return t->not_before > now ? "claim is not yet valid" : NULL;
}

/* ---- files ---- */

static bool is_dashes(slice line)
{
    size_t n = line.len;
    return n >= 7 && memcmp(line.ptr, "---", 3) == 0 && memcmp(line.ptr + n - 3, "---", 3) == 0;
}

static slice next_line(slice *rest)
{
    size_t n = 0;
    while (n < rest->len && rest->ptr[n] != '\n')
        n++;
    slice line = slice_first(*rest, n);
    *rest = slice_from(*rest, n < rest->len ? n + 1 : n);
    while (line.len > 0 && (line.ptr[line.len - 1] == '\r' || line.ptr[line.len - 1] == ' '))
        line.len--;
    return line;
}

/* Returns the first non-empty line after the next line of dashes, and advances `rest` past the closing line
 * of dashes. */
static slice next_block(slice *rest)
{
    while (rest->len > 0) {
        if (!is_dashes(next_line(rest)))
            continue;
        slice body = next_line(rest);
        while (body.len == 0 && rest->len > 0)
            body = next_line(rest);
        while (rest->len > 0 && !is_dashes(next_line(rest)))
            ;
        return body;
    }
    return SLICE_EMPTY;
}

slice jwt_in_file(slice text, slice *seed)
{
    if (slice_starts(text, SLICE_LIT("\xef\xbb\xbf"))) /* a UTF-8 byte order mark */
        text = slice_from(text, 3);
    slice rest = text, token = next_block(&rest);
    slice second = token.len == 0 ? SLICE_EMPTY : next_block(&rest);
    if (seed != NULL)
        *seed = second;
    if (token.len > 0)
        return token;
    while (text.len > 0 && strchr(" \t\r\n", text.ptr[0]) != NULL)
        text = slice_from(text, 1);
    while (text.len > 0 && strchr(" \t\r\n", text.ptr[text.len - 1]) != NULL)
        text.len--;
    return text;
}

/* ---- writing ---- */

static void put_string(struct codec_json_writer *w, const char *key, slice value)
{
    if (value.len > 0)
        codec_json_put_string(w, key, value);
}

static void put_int(struct codec_json_writer *w, const char *key, int64_t value)
{
    if (value != 0)
        codec_json_put_int(w, key, value);
}

static void put_claims(struct codec_out *out, const struct jwt_head *h, slice issuer, slice id, slice nats)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    put_string(&w, "aud", h->audience);
    put_int(&w, "exp", h->expires);
    put_string(&w, "jti", id);
    put_int(&w, "iat", h->issued);
    put_string(&w, "iss", issuer);
    put_string(&w, "name", h->name);
    put_int(&w, "nbf", h->not_before);
    put_string(&w, "sub", h->subject);
    if (nats.len > 0) {
        codec_json_key(&w, SLICE_LIT("nats"));
        codec_json_raw(&w, nats);
    }
    codec_json_object_end(&w);
}

static void base32(const uint8_t *bytes, size_t len, char *to)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    unsigned held = 0, bits = 0;
    for (size_t i = 0; i < len; i++) {
        held = held << 8 | bytes[i];
        for (bits += 8; bits >= 5; bits -= 5)
            *to++ = digits[held >> (bits - 5) & 31];
    }
    if (bits > 0)
        *to = digits[held << (5 - bits) & 31];
}

static bool make_id(slice claims, char id[ID_TEXT])
{
    uint8_t hash[EVP_MAX_MD_SIZE];
    if (EVP_Digest(claims.ptr, claims.len, hash, NULL, EVP_sha512_256(), NULL) != 1)
        return false;
    base32(hash, ID_HASH, id);
    return true;
}

bool jwt_write(struct codec_out *out, const struct jwt_head *head, slice nats, enum codec_nkey_kind kind,
               const uint8_t seed[CODEC_NKEY_KEY])
{
    struct nkey_seed whole = {.kind = kind, .alg = NKEY_CLASSICAL};
    memcpy(whole.secret, seed, sizeof whole.secret);
    const bool ok = jwt_write_with_seed(out, head, nats, &whole);
    explicit_bzero(&whole, sizeof whole);
    return ok;
}

bool jwt_write_with_seed(struct codec_out *out, const struct jwt_head *head, slice nats,
                         const struct nkey_seed *seed)
{
    uint8_t sig_room[NKEY_SIG_MAX];
    char key[NKEY_TEXT_MAX], issuer[NKEY_ID_MAX], id[ID_TEXT], header[48];
    size_t room = 6 * (head->audience.len + head->name.len + head->subject.len) + nats.len + 1024;
    const slice iss = nkey_id(nkey_public_text_of_seed(seed, key), issuer);
    uint8_t *json = iss.len == 0 ? NULL : malloc(room);
    if (json == NULL)
        return false;
    struct codec_out claims = codec_out_on(json, room);
    put_claims(&claims, head, iss, SLICE_EMPTY, SLICE_EMPTY);
    bool ok = codec_out_ok(&claims) && make_id(codec_out_slice(&claims), id);
    claims.len = 0;
    put_claims(&claims, head, iss, slice_make(id, sizeof id), nats);
    size_t from = out->len;
    snprintf(header, sizeof header, "{\"typ\":\"JWT\",\"alg\":\"%s\"}",
             seed->alg == NKEY_CLASSICAL ? "ed25519-nkey" : nkey_alg_name(seed->alg));
    put_base64(out, slice_str(header));
    codec_out_byte(out, '.');
    if (ok && codec_out_ok(&claims))
        put_base64(out, codec_out_slice(&claims));
    const slice sig = ok && codec_out_ok(&claims) && codec_out_ok(out)
                          ? nkey_sign_for_purpose(seed, NKEY_FOR_JWT,
                                                  slice_make(out->ptr + from, out->len - from), sig_room)
                          : SLICE_EMPTY;
    free(json);
    codec_out_byte(out, '.');
    if (sig.len > 0)
        put_base64(out, sig);
    return sig.len > 0;
}
