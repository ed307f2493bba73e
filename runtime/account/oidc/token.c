#include "account/oidc/token.h"

#include "base/duration.h"
#include "codec/utf8.h"

#include <inttypes.h>
#include <midge/base64.h>
#include <stdio.h>
#include <strings.h>

#define TIME_MAX 1e15 /* seconds; later times count as this one */

enum { SHAPE_MIN = 80 }; /* The least length of a token. A signature alone is longer. */

bool oidc_token_refuse(struct oidc_token *t, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(t->reason, sizeof t->reason, format, args);
    va_end(args);
    return false;
}

/* Removes the text up to the first dot from *rest, with that dot, and returns it. */
static slice take_part(slice *rest)
{
    const uint8_t *dot = rest->len == 0 ? NULL : memchr(rest->ptr, '.', rest->len);
    slice part = dot == NULL ? *rest : slice_first(*rest, (size_t)(dot - rest->ptr));
    *rest = slice_from(*rest, part.len + (dot != NULL));
    return part;
}

/* ---- finding the issuer ---- */

/* A JWT-SVID needs no `iss`. Its trust domain, such as spiffe://example.org, then counts as its issuer.
 * Returns an empty slice for a subject that is no SPIFFE ID. */
static slice trust_domain_of(slice subject)
{
    const slice scheme = SLICE_LIT("spiffe://");
    const uint8_t *path = slice_starts(subject, scheme)
                              ? memchr(subject.ptr + scheme.len, '/', subject.len - scheme.len)
                              : NULL;
    return path == NULL ? SLICE_EMPTY : slice_first(subject, (size_t)(path - subject.ptr));
}

static const struct oidc_issuer *issuer_named(const struct oidc_config *config,
                                              const struct codec_json_token *string, bool is_subject)
{
    uint8_t name[OIDC_ISSUER_MAX];
    if (codec_json_decode(string, NULL) > sizeof name)
        return NULL;
    const slice text = slice_make(name, codec_json_decode(string, name));
    for (size_t i = 0; i < config->issuer_count; i++) {
        if (slice_eq(config->issuers[i].name, is_subject ? trust_domain_of(text) : text))
            return &config->issuers[i];
    }
    return NULL;
}

/* Of several members `iss`, the last one that is configured counts. */
static const struct oidc_issuer *issuer_in(const struct oidc_config *config, slice json)
{
    const struct oidc_issuer *found = NULL, *domain = NULL;
    bool has_iss = false;
    struct codec_json parser;
    struct codec_json_token token;
    codec_json_init(&parser, json);
    if (codec_json_next(&parser, &token) != CODEC_JSON_OBJECT)
        return NULL;
    while (codec_json_next(&parser, &token) == CODEC_JSON_KEY) {
        bool is_iss = codec_json_key_is(&token, SLICE_LIT("iss")),
             is_sub = codec_json_key_is(&token, SLICE_LIT("sub"));
        enum codec_json_event value = codec_json_next(&parser, &token);
        const struct oidc_issuer *named =
            (is_iss || is_sub) && value == CODEC_JSON_STRING ? issuer_named(config, &token, is_sub) : NULL;
        has_iss |= is_iss;
        if (named != NULL)
            *(is_iss ? &found : &domain) = named;
        if (!codec_json_skip(&parser, value, &token, NULL))
            break;
    }
    return has_iss ? found : domain;
}

static bool is_base64url(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
}

const struct oidc_issuer *oidc_issuer_of(const struct oidc_config *config, slice text)
{
    uint8_t json[OIDC_TOKEN_MAX / 4 * 3 + 3];
    size_t len, error_at;
    if (config == NULL)
        return NULL;
    if (text.len > OIDC_TOKEN_MAX)
        return oidc_find_token(text).len > 0 ? &config->issuers[0] : NULL;
    take_part(&text);
    slice payload = take_part(&text);
    while (payload.len > 0 && payload.ptr[payload.len - 1] == '=')
        payload.len--;
    /* A truncated token may end in a character that cannot be decoded. */
    payload.len -= payload.len % 4 == 1;
    bool decoded = codec_base64_decode(payload, CODEC_BASE64_URL_RAW, json, &len, &error_at) ||
                   codec_base64_decode(payload, CODEC_BASE64_STD_RAW, json, &len, &error_at);
    return decoded ? issuer_in(config, slice_make(json, len)) : NULL;
}

slice oidc_find_token(slice text)
{
    for (size_t at = 0; at < text.len; at++) {
        size_t start = at, dots = 0;
        if (text.ptr[at] != 'e') /* The header's opening brace is encoded as 'e' in base64. */
            continue;
        for (; at < text.len && (is_base64url(text.ptr[at]) || text.ptr[at] == '.'); at++)
            dots += text.ptr[at] == '.';
        if (dots >= 2 && at - start >= SHAPE_MIN)
            return slice_make(text.ptr + start, at - start);
    }
    return SLICE_EMPTY;
}

/* ---- creating and freeing ---- */

struct oidc_token *oidc_token_new(slice text, const struct oidc_issuer *issuer, struct oidc_keys *keys)
{
    struct arena *arena = arena_new(0);
    struct oidc_token *t = arena_alloc(arena, sizeof *t);
    /* The copy keeps one byte beyond the limit, so that the job can detect a token that is too long. */
    if (t != NULL)
        *t = (struct oidc_token){.arena = arena,
                                 .keys_time = oidc_keys_time(keys),
                                 .reason = "its signature was not checked",
                                 .text = arena_copy(arena, slice_first(text, OIDC_TOKEN_MAX + 1)),
                                 .keys = keys,
                                 .algorithms = issuer->algorithms};
    if (t != NULL && !arena_failed(arena))
        return t;
    oidc_keys_unref(keys);
    arena_free(arena);
    return NULL;
}

void oidc_token_free(struct oidc_token *t)
{
    if (t == NULL)
        return;
    oidc_keys_unref(t->keys);
    arena_free(t->arena);
}

/* ---- the header and the signature ---- */

/* The members that name keys (jwk, jku, x5u, x5c) are ignored. */
static bool read_header(struct oidc_token *t, slice json, struct oidc_signature *s)
{
    const struct oidc_value *header = oidc_document_read(json, t->arena);
    const struct oidc_value *id = oidc_member(header, SLICE_LIT("kid"));
    if (header == NULL)
        return oidc_token_refuse(t, "its header is no JSON object");
    s->algorithm = oidc_algorithm_of(oidc_string(header, "alg"));
    s->has_id = id != NULL;
    s->id = oidc_string(header, "kid");
    t->type = oidc_string(header, "typ");
    if ((s->algorithm & s->allowed) == 0)
        return oidc_token_refuse(t, "its algorithm %s is not accepted",
                                 oidc_quote(oidc_string(header, "alg")).text);
    if (oidc_member(header, SLICE_LIT("crit")) != NULL)
        return oidc_token_refuse(t, "its header requires an extension (crit)");
    return id == NULL || id->kind == CODEC_JSON_STRING || oidc_token_refuse(t, "its key ID is no string");
}

static bool check_signature(struct oidc_token *t, const struct oidc_signature *s)
{
    t->proof = oidc_keys_verify(t->keys, s);
    switch (t->proof) {
    case OIDC_PROVEN:
        return true;
    case OIDC_NO_KEY:
        if (t->keys == NULL)
            return oidc_token_refuse(t, "the issuer's keys have not been fetched");
        return s->has_id ? oidc_token_refuse(t, "the issuer has no usable key %s", oidc_quote(s->id).text)
                         : oidc_token_refuse(t, "the issuer has no key for its algorithm");
    case OIDC_OTHER_ALGORITHM:
        return oidc_token_refuse(t, "the key %s serves another algorithm", oidc_quote(s->id).text);
    case OIDC_SEVERAL_KEYS:
        return oidc_token_refuse(t, "it has no key ID, and the issuer has several keys");
    case OIDC_NOT_PROVEN:
        break;
    }
    return oidc_token_refuse(t, "its signature is wrong");
}

void oidc_token_verify(struct oidc_token *t)
{
    struct oidc_signature s = {.allowed = t->algorithms};
    slice rest = t->text, header = take_part(&rest), payload = take_part(&rest);
    s.input = slice_first(t->text, header.len + 1 + payload.len);
    if (t->text.len > OIDC_TOKEN_MAX) {
        oidc_token_refuse(t, "it is longer than 32 KiB");
    } else if (s.input.len == t->text.len || !oidc_decode(header, t->arena, &header) ||
               !oidc_decode(payload, t->arena, &payload) || !oidc_decode(rest, t->arena, &s.bytes)) {
        oidc_token_refuse(t, "it is not three parts of base64url, without a prefix or a line end");
    } else if (!utf8_valid(header)) {
        oidc_token_refuse(t, "its header is not UTF-8");
    } else if (!utf8_valid(payload)) {
        oidc_token_refuse(t, "its claims are not UTF-8");
    } else if (read_header(t, header, &s) && check_signature(t, &s)) {
        t->claims = oidc_document_read(payload, t->arena);
        if (t->claims == NULL)
            oidc_token_refuse(t, "its claims are no JSON object");
    }
}

/* ---- the claims ---- */

const struct oidc_value *oidc_token_claim(const struct oidc_token *t, const struct oidc_issuer *issuer,
                                          slice name)
{
    for (size_t i = 0; i < issuer->alias_count; i++) {
        const struct oidc_alias *alias = &issuer->aliases[i];
        const struct oidc_value *v = t->claims;
        if (!slice_eq(alias->name, name))
            continue;
        for (size_t k = 0; k < alias->path.count; k++)
            v = oidc_member(v, alias->path.items[k]);
        return v;
    }
    return oidc_member(t->claims, name);
}

/* RFC 7515 lets a media type omit "application/", and ignores its case. */
static slice short_type(slice type)
{
    const slice prefix = SLICE_LIT("application/");
    bool is_long = type.len > prefix.len &&
                   strncasecmp((const char *)type.ptr, (const char *)prefix.ptr, prefix.len) == 0;
    return is_long ? slice_from(type, prefix.len) : type;
}

static bool check_type(struct oidc_token *t, const struct oidc_issuer *issuer)
{
    slice is = short_type(t->type), wanted = short_type(issuer->type);
    return wanted.len == 0 ||
           (is.len == wanted.len &&
            strncasecmp((const char *)is.ptr, (const char *)wanted.ptr, is.len) == 0) ||
           oidc_token_refuse(t, "its type is %s, not %s", oidc_quote(t->type).text,
                             oidc_quote(issuer->type).text);
}

/* An alias of `aud` counts only if the token has no `aud`, as in an access token of Cognito. */
static const struct oidc_value *audience_of(const struct oidc_token *t, const struct oidc_issuer *issuer)
{
    const struct oidc_value *aud = oidc_member(t->claims, SLICE_LIT("aud"));
    if (issuer->audience_claim.len > 0)
        return oidc_token_claim(t, issuer, issuer->audience_claim);
    return aud != NULL ? aud : oidc_token_claim(t, issuer, SLICE_LIT("aud"));
}

static bool check_audience(struct oidc_token *t, const struct oidc_issuer *issuer)
{
    const struct oidc_value *all = audience_of(t, issuer);
    for (const struct oidc_value *v = oidc_first(all); v != NULL; v = oidc_next(all, v)) {
        for (size_t i = 0; v->kind == CODEC_JSON_STRING && i < issuer->audiences.count; i++) {
            if (slice_eq(v->text, issuer->audiences.items[i]))
                return true;
        }
    }
    if (oidc_first(all) == NULL)
        return oidc_token_refuse(t, "it has no audience");
    return oidc_token_refuse(t, "its audience is %s, not %s", oidc_quote(oidc_first(all)->text).text,
                             oidc_quote(issuer->audiences.items[0]).text);
}

/* Leaves *seconds as it is if the claim is absent. */
static bool read_time(struct oidc_token *t, const char *name, double *seconds)
{
    const struct oidc_value *v = oidc_member(t->claims, slice_str(name));
    if (v == NULL)
        return true;
    if (v->kind != CODEC_JSON_NUMBER ||
        !codec_json_double(&(struct codec_json_token){.text = v->text}, seconds))
        return oidc_token_refuse(t, "its claim %s is no time", name);
    *seconds = *seconds < 0 ? 0 : *seconds > TIME_MAX ? TIME_MAX : *seconds;
    return true;
}

static bool check_times(struct oidc_token *t, const struct oidc_issuer *issuer, int64_t now)
{
    double expires = -1, begins = 0, issued = 0;
    int64_t latest_begin = now + issuer->clock_skew / NS_PER_SECOND;
    if (!read_time(t, "exp", &expires) || !read_time(t, "nbf", &begins) || !read_time(t, "iat", &issued))
        return false;
    if (expires < 0)
        return oidc_token_refuse(t, "it has no expiry (exp)");
    t->expires = (int64_t)expires;
    return begins <= (double)latest_begin ||
           oidc_token_refuse(t, "it becomes valid in %" PRId64 " s", (int64_t)begins - now);
}

bool oidc_has_control(slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        slice rest = slice_from(text, i);
        if (rest.ptr[0] < ' ' || rest.ptr[0] == 0x7f ||
            (rest.ptr[0] == 0xc2 && rest.len > 1 && rest.ptr[1] < 0xa0) ||
            slice_starts(rest, SLICE_LIT("\xef\xbf\xbd")))
            return true;
    }
    return false;
}

static bool read_user_name(struct oidc_token *t, const struct oidc_issuer *issuer)
{
    const struct oidc_value *v = oidc_token_claim(t, issuer, issuer->user_claim);
    t->user = v != NULL && v->kind == CODEC_JSON_STRING ? v->text : SLICE_EMPTY;
    if (t->user.len == 0)
        return oidc_token_refuse(t, "it names no user in the claim %s", oidc_quote(issuer->user_claim).text);
    return (t->user.len <= OIDC_USER_MAX && !oidc_has_control(t->user)) ||
           oidc_token_refuse(t, "its user's name has a control character or more than 255 bytes");
}

bool oidc_token_accept(struct oidc_token *t, const struct oidc_issuer *issuer, int64_t now)
{
    if (t->claims == NULL)
        return false;
    const bool has_iss = oidc_member(t->claims, SLICE_LIT("iss")) != NULL;
    if (!slice_eq(has_iss ? oidc_string(t->claims, "iss") : trust_domain_of(oidc_string(t->claims, "sub")),
                  issuer->name))
        return oidc_token_refuse(t, "its issuer is %s", oidc_quote(oidc_string(t->claims, "iss")).text);
    if (!check_type(t, issuer) || !check_audience(t, issuer) || !check_times(t, issuer, now) ||
        !read_user_name(t, issuer))
        return false;
    /* The skew does not apply to `exp`, because the connection ends then. */
    t->only_expired = t->expires <= now || t->expires == 0;
    return !t->only_expired || oidc_token_refuse(t, "it expired %" PRId64 " s ago", now - t->expires);
}
