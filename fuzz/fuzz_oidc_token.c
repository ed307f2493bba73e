/* OIDC tokens. The input is tried as a whole token. Then its first line becomes the header and the rest the
 * claims of a correctly signed one, so that it reaches the rules. */
#include "account/oidc/rules.h"
#include "fuzz.h"
#include "identity/nkey.h"

#include <midge/base64.h>
#include <midge/subject.h>

enum { NOW = 1000 };

static const uint8_t seed[CODEC_NKEY_KEY] = {1};

static void put_encoded(struct codec_out *out, slice bytes)
{
    uint8_t *to = codec_out_room(out, codec_base64_size(bytes.len, CODEC_BASE64_URL_RAW));
    fuzz_check(to != NULL);
    codec_base64_encode(bytes, CODEC_BASE64_URL_RAW, to);
}

static struct oidc_keys *the_keys(void)
{
    static struct oidc_keys *keys;
    uint8_t key[CODEC_NKEY_KEY], json[200];
    struct codec_out out = codec_out_on(json, sizeof json);
    const char *why;
    if (keys != NULL)
        return oidc_keys_ref(keys);
    fuzz_check(nkey_public_of_seed(seed, key));
    codec_out_put(&out, SLICE_LIT("{\"keys\":[{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"kid\":\"k\",\"x\":\""));
    put_encoded(&out, slice_make(key, sizeof key));
    codec_out_put(&out, SLICE_LIT("\"}]}"));
    keys = oidc_keys_read(codec_out_slice(&out), 0, &why);
    fuzz_check(oidc_keys_count(keys) == 1);
    return oidc_keys_ref(keys);
}

/* Whatever the claims are, they fill one literal token each, and drop no entry. */
static void check_permissions(const struct permissions_config *p)
{
    fuzz_check(p->publish.allow.count >= 1 && p->subscribe.deny.count >= 1);
    for (size_t i = 0; i < p->publish.allow.count; i++) {
        slice subject = p->publish.allow.items[i].subject;
        fuzz_check(codec_subject_is_valid(subject) && codec_subject_is_literal(subject));
        fuzz_check(codec_subject_matches(SLICE_LIT("*.orders.*"), subject));
        fuzz_check(subject.ptr[0] != '$' && subject.ptr[0] != '_');
    }
    struct permissions *compiled = permissions_new(p, NULL);
    fuzz_check(compiled != NULL);
    permissions_unref(compiled);
}

/* Returns whether the text has a right signature. */
static bool judge(slice text)
{
    slice audience = SLICE_LIT("nats"), path[] = {SLICE_LIT("kubernetes.io"), SLICE_LIT("namespace")};
    slice patterns[] = {SLICE_LIT("a*b*c"), SLICE_LIT("write")};
    const struct oidc_alias alias = {SLICE_LIT("ns"), {path, 2}};
    const struct oidc_condition conditions[] = {
        {.claim = SLICE_LIT("scope"), .patterns = {patterns, 2}},
        {.claim = SLICE_LIT("groups"), .patterns = {patterns, 2}, .selects = true}};
    const struct permission_entry allow = {SLICE_LIT("{{ns}}.orders.{{groups}}"), SLICE_EMPTY},
                                  deny = {SLICE_LIT("x-{{escape(sub)}}.>"), SLICE_LIT("{{ns}}")};
    const struct permissions_config template = {.publish.allow = {&allow, 1}, .subscribe.deny = {&deny, 1}};
    struct oidc_rule rules[] = {
        {.conditions = conditions, .condition_count = 1, .user.permissions = &template, .adds_up = true},
        {.conditions = conditions + 1, .condition_count = 1, .user.permissions = &template, .adds_up = true}};
    struct oidc_issuer issuer = {.name = SLICE_LIT("https://i"),
                                 .audiences = {&audience, 1},
                                 .algorithms = OIDC_ALGORITHMS,
                                 .type = SLICE_LIT("at+jwt"),
                                 .user_claim = SLICE_LIT("sub"),
                                 .aliases = &alias,
                                 .alias_count = 1,
                                 .rules = rules,
                                 .rule_count = 2};
    struct permissions_config permissions;
    const struct oidc_issuer *named =
        oidc_issuer_of(&(struct oidc_config){.issuers = &issuer, .issuer_count = 1}, text);
    struct oidc_token *t = oidc_token_new(text, &issuer, the_keys());
    fuzz_check(t != NULL);
    oidc_token_verify(t);
    bool is_signed = t->claims != NULL;
    if (oidc_token_accept(t, &issuer, NOW)) {
        fuzz_check(named == &issuer && t->expires > NOW && t->user.len > 0);
        fuzz_check(slice_eq(oidc_find_token(text), text) || text.ptr[0] != 'e');
        const struct oidc_rule *rule = oidc_rule_for(&issuer, t);
        if (rule != NULL && oidc_permissions_for(rule, &issuer, t, &permissions))
            check_permissions(&permissions);
    }
    for (const char *c = t->reason; *c != '\0'; c++)
        fuzz_check((uint8_t)*c >= ' '); /* A reason stays one line of the log. */
    oidc_token_free(t);
    return is_signed;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t room[4 * OIDC_TOKEN_MAX];
    uint8_t signature[NKEY_SIG];
    slice in = slice_make(data, size);
    fuzz_check(!judge(in));
    fuzz_check(oidc_find_token(in).len <= size);
    const uint8_t *end = size == 0 ? NULL : memchr(data, '\n', size);
    if (end == NULL || size > (size_t)2 * OIDC_TOKEN_MAX)
        return 0;
    struct codec_out out = codec_out_on(room, sizeof room);
    put_encoded(&out, slice_first(in, (size_t)(end - data)));
    codec_out_byte(&out, '.');
    put_encoded(&out, slice_from(in, (size_t)(end - data) + 1));
    fuzz_check(nkey_sign(seed, codec_out_slice(&out), signature));
    codec_out_byte(&out, '.');
    put_encoded(&out, slice_make(signature, sizeof signature));
    judge(codec_out_slice(&out));
    return 0;
}
