/* Validates the claims of an account: its exports, imports, mappings and limits. */
#include "identity/check.h"
#include <midge/quote.h>
#include <midge/subject.h>
#include <stdio.h>

enum { NO_LIMIT = -1, INFO_MAX = 8192, QUOTED_MAX = 420 };

static const char *share_name(enum claim_share s)
{
    return s == CLAIM_STREAM ? "stream" : s == CLAIM_SERVICE ? "service" : "unknown";
}

/* Quotes the text into `buf` and returns `buf`, for messages that contain several quoted names. */
static const char *quoted(slice text, char buf[QUOTED_MAX])
{
    struct codec_out out = codec_out_on(buf, QUOTED_MAX - 1);
    codec_quote(&out, slice_first(text, 100));
    buf[codec_out_slice(&out).len] = '\0';
    return buf;
}

/* ---- exports ---- */

static bool is_response_type(slice s)
{
    return s.len == 0 || slice_eq_str(s, "Singleton") || slice_eq_str(s, "Stream") ||
           slice_eq_str(s, "Chunked");
}

static void check_latency(struct check *c, const struct claim_export *e)
{
    if (e->type != CLAIM_SERVICE)
        check_blocking(c, "latency tracking only permitted for services");
    if (e->latency.sampling < 0 || e->latency.sampling > 100)
        check_blocking(c, "sampling percentage needs to be between 1-100");
    check_subject(c, e->latency.results);
    if (codec_subject_has_wildcard(e->latency.results))
        check_blocking(c, "results subject can not contain wildcards");
}

static void check_position(struct check *c, const struct claim_export *e)
{
    slice rest = e->subject, token = SLICE_EMPTY;
    uint64_t n = 0;
    int len = (int)slice_first(e->subject, 200).len;
    const char *subject = (const char *)e->subject.ptr;
    if (!codec_subject_has_wildcard(e->subject)) {
        check_blocking(c, "Account Token Position can only be used with wildcard subjects: %.*s", len,
                       subject);
        return;
    }
    while (n < e->token_position && codec_subject_token(&rest, &token))
        n++;
    if (n < e->token_position)
        check_blocking(c, "Account Token Position %llu exceeds length of subject '%.*s'",
                       (unsigned long long)e->token_position, len, subject);
    else if (!slice_eq_str(token, "*"))
        check_blocking(c, "Account Token Position %llu matches '%.*s' but must match a * in: %.*s",
                       (unsigned long long)e->token_position, (int)slice_first(token, 100).len,
                       (const char *)token.ptr, len, subject);
}

static void check_export(struct check *c, const struct claim_export *e)
{
    if (e->type == 0)
        check_blocking(c, "invalid export type: \"unknown\"");
    if (e->type == CLAIM_SERVICE && !is_response_type(e->response_type))
        check_quoted(c, "invalid response type for service: ", e->response_type, "");
    if (e->type == CLAIM_STREAM && e->response_type.len > 0)
        check_quoted(c, "invalid response type for stream: ", e->response_type, "");
    if (e->type == CLAIM_STREAM && e->allow_trace)
        check_blocking(c, "AllowTrace only valid for service export");
    if (e->has_latency)
        check_latency(c, e);
    if (e->response_threshold < 0)
        check_blocking(c, "negative response threshold is invalid");
    if (e->response_threshold > 0 && e->type != CLAIM_SERVICE)
        check_blocking(c, "response threshold only valid for services");
    check_subject(c, e->subject);
    if (e->token_position > 0)
        check_position(c, e);
}

/* No export's subject may be a subset of another export of the same type. Only the first overlap of each
 * export is reported. */
static void check_overlap(struct check *c, const struct claim_export *list, size_t count)
{
    char a[QUOTED_MAX], b[QUOTED_MAX];
    for (size_t i = 0; i < count; i++) {
        for (size_t j = 0; j < count; j++) {
            if (i == j || list[i].type != list[j].type || !check_is_subset(list[j].subject, list[i].subject))
                continue;
            check_blocking(c, "%s export subject %s already exports %s", share_name(list[i].type),
                           quoted(list[i].subject, a), quoted(list[j].subject, b));
            break;
        }
        if (c->blocking > 100)
            return;
    }
}

/* ---- imports ---- */

/* Returns N if the token of a local subject is a wildcard reference `$N`, otherwise 0. */
static unsigned long reference(slice token)
{
    unsigned long n = 0;
    if (token.len < 2 || token.ptr[0] != '$')
        return 0;
    for (size_t i = 1; i < token.len; i++) {
        if (token.ptr[i] < '0' || token.ptr[i] > '9' || n > 100000)
            return 0;
        n = n * 10 + (unsigned long)(token.ptr[i] - '0');
    }
    return n;
}

static bool ends_with_full_wildcard(slice s)
{
    return s.len > 0 && s.ptr[s.len - 1] == '>' && (s.len == 1 || s.ptr[s.len - 2] == '.');
}

static unsigned long count_star_tokens(slice subject)
{
    unsigned long n = 0;
    slice rest = subject, token;
    while (codec_subject_token(&rest, &token))
        n += slice_eq_str(token, "*");
    return n;
}

static void check_local(struct check *c, const struct claim_import *im)
{
    char a[QUOTED_MAX], b[QUOTED_MAX];
    unsigned long from = count_star_tokens(im->subject), used = 0;
    slice rest = im->local_subject, token;
    check_subject(c, im->local_subject);
    if (ends_with_full_wildcard(im->subject) != ends_with_full_wildcard(im->local_subject))
        check_blocking(c, "both, renaming subject and subject, need to end or not end in >");
    while (codec_subject_token(&rest, &token)) {
        unsigned long n = reference(token);
        if (n > from)
            check_blocking(c, "Reference $%lu in %s reference * in %s that do not exist", n,
                           quoted(im->local_subject, a), quoted(im->subject, b));
        else
            used += n > 0 || slice_eq_str(token, "*");
    }
    if (used != from)
        check_blocking(c, "subject does not contain enough * or reference wildcards $[0-9]");
    if (im->to.len > 0)
        check_blocking(c, "Local Subject replaces To");
}

static void check_activated(struct check *c, const struct claim_import *im, const struct jwt *t,
                            slice importer)
{
    char a[QUOTED_MAX], b[QUOTED_MAX];
    if (t == NULL) {
        check_quoted(c, "import ", im->subject, " contains an invalid activation token");
        return;
    }
    slice subject = im->type == CLAIM_SERVICE && im->to.len > 0 ? im->to : im->subject;
    if (!slice_eq(t->issuer, im->account) && !slice_eq(t->activation.issuer_account, im->account))
        check_quoted(c, "activation token doesn't match account for import ", im->subject, "");
    if (!slice_eq(t->subject, importer))
        check_quoted(c, "activation token doesn't match account it is being included in, ", im->subject, "");
    if (t->activation.kind != im->type)
        check_blocking(c, "mismatch between token import type %s and type of import %s",
                       share_name(t->activation.kind), share_name(im->type));
    check_jwt(c, t);
    if (!check_is_subset(subject, t->activation.subject))
        check_blocking(c, "activation token import subject %s doesn't match import %s",
                       quoted(t->activation.subject, a), quoted(im->subject, b));
}

static void check_import(struct check *c, const struct claim_import *im)
{
    if (im->type == 0)
        check_blocking(c, "invalid import type: \"unknown\"");
    if (im->type == CLAIM_SERVICE && im->allow_trace)
        check_blocking(c, "AllowTrace only valid for stream import");
    if (im->account.len == 0)
        check_blocking(c, "account to import from is not specified");
    c->warnings += im->to.len > 0;
    check_subject(c, im->subject);
    if (im->local_subject.len > 0)
        check_local(c, im);
    if (im->share && im->type != CLAIM_SERVICE)
        check_quoted(
            c, "sharing information (for latency tracking) is only valid for services: ", im->subject, "");
}

/* Returns the local subject of a service import, with each `$N` replaced by `*`. The result may point into
 * `out`. */
static slice local_pattern(const struct claim_import *im, struct codec_out *out)
{
    slice local = im->to.len > 0 ? im->to : im->local_subject.len > 0 ? im->local_subject : im->subject;
    slice rest = local, token;
    out->len = 0;
    while (codec_subject_token(&rest, &token)) {
        if (out->len > 0)
            codec_out_byte(out, '.');
        codec_out_put(out, reference(token) > 0 ? SLICE_LIT("*") : token);
    }
    return codec_out_ok(out) ? codec_out_slice(out) : local;
}

static void check_service_import_overlap(struct check *c, const struct claim_import *list, size_t count)
{
    char room_a[1024], room_b[1024], a[QUOTED_MAX], b[QUOTED_MAX], of[QUOTED_MAX];
    for (size_t i = 0; i < count && c->blocking <= 100; i++) {
        struct codec_out out_a = codec_out_on(room_a, sizeof room_a);
        if (list[i].type != CLAIM_SERVICE)
            continue;
        slice mine = local_pattern(&list[i], &out_a);
        for (size_t j = 0; j < i; j++) {
            struct codec_out out_b = codec_out_on(room_b, sizeof room_b);
            if (list[j].type != CLAIM_SERVICE || !slice_eq(list[i].account, list[j].account))
                continue;
            slice other = local_pattern(&list[j], &out_b);
            if (check_is_subset(mine, other) || check_is_subset(other, mine))
                check_blocking(c, "overlapping subject namespace for %s and %s in same account %s",
                               quoted(mine, a), quoted(other, b), quoted(list[i].account, of));
        }
    }
}

/* ---- the rest ---- */

static void check_mapping(struct check *c, const struct claim_mapping *m)
{
    const struct claim_target *t = m->targets.items;
    uint64_t total = 0;
    char a[QUOTED_MAX], b[QUOTED_MAX];
    check_subject(c, m->subject);
    for (size_t i = 0; i < m->targets.count; i++) {
        uint64_t weight = t[i].weight == 0 ? 100 : t[i].weight, in_cluster = 0;
        check_subject(c, t[i].subject);
        if (weight > 100)
            check_blocking(c, "Mapping %s has a weight %llu that exceeds 100", quoted(m->subject, a),
                           (unsigned long long)weight);
        total += t[i].cluster.len == 0 ? weight : 0;
        for (size_t j = 0; t[i].cluster.len > 0 && j <= i; j++)
            in_cluster += slice_eq(t[j].cluster, t[i].cluster) ? (t[j].weight == 0 ? 100 : t[j].weight) : 0;
        if (in_cluster > 100)
            check_blocking(c, "Mapping %s in cluster %s exceeds 100%% among all of it's weighted to mappings",
                           quoted(m->subject, a), quoted(t[i].cluster, b));
    }
    if (total > 100)
        check_quoted(c, "Mapping ", m->subject, " exceeds 100% among all of it's weighted to mappings");
}

static void check_callout(struct check *c, const struct claim_callout *a)
{
    if (a->accounts.count > 0 && a->users.count == 0)
        check_blocking(c, "External authorization cannot have accounts without users specified");
    for (size_t i = 0; i < a->users.count; i++) {
        if (!codec_nkey_is(a->users.items[i], CODEC_NKEY_USER))
            check_quoted(c, "AuthUser ", a->users.items[i], " is not a valid user public key");
    }
    for (size_t i = 0; i < a->accounts.count; i++) {
        bool any = slice_eq_str(a->accounts.items[i], "*");
        if (any && a->accounts.count > 1)
            check_blocking(c, "AllowedAccounts can only be a list of accounts or \"*\"");
        else if (!any && !codec_nkey_is(a->accounts.items[i], CODEC_NKEY_ACCOUNT))
            check_quoted(c, "Account ", a->accounts.items[i], " is not a valid account public key");
    }
    if (a->xkey.len > 0 && !nkey_is_public_key(a->xkey, CODEC_NKEY_CURVE))
        check_quoted(c, "XKey ", a->xkey, " is not a valid public xkey");
}

static void check_limits(struct check *c, const struct account_claims *a)
{
    const struct claim_account_limits *l = &a->limits;
    const struct claim_export *e = a->exports.items;
    for (size_t i = 0; i < l->tier_count; i++) {
        if (l->tiers[i].name.len == 0)
            check_blocking(c, "Tiered JetStream Limits can not contain a blank \"\" tier name");
    }
    if (l->imports != NO_LIMIT && (int64_t)a->imports.count > l->imports)
        check_blocking(c, "the account contains more imports than allowed by the operator");
    if (l->exports == NO_LIMIT)
        return;
    if ((int64_t)a->exports.count > l->exports)
        check_blocking(c, "the account contains more exports than allowed by the operator");
    for (size_t i = 0; !l->wildcards && i < a->exports.count; i++) {
        if (codec_subject_has_wildcard(e[i].subject))
            check_blocking(c, "the account contains wildcard exports that are not allowed by the operator");
    }
}

static void check_trace(struct check *c, const struct claim_trace *t)
{
    struct check found = {0};
    check_subject(&found, t->destination);
    if (found.blocking > 0)
        check_blocking(c, "the account Trace.Destination %s", found.text);
    if (codec_subject_has_wildcard(t->destination))
        check_quoted(c, "the account Trace.Destination subject ", t->destination,
                     " is not a valid publish subject");
    if (t->sampling < 0 || t->sampling > 100)
        check_blocking(
            c, "the account Trace.Sampling value '%lld' is not valid, should be in the range [1..100]",
            (long long)t->sampling);
}

void check_account(struct check *c, const struct jwt *t)
{
    const struct account_claims *a = &t->account;
    const struct claim_import *imports = a->imports.items;
    const struct claim_export *exports = a->exports.items;
    check_service_import_overlap(c, imports, a->imports.count);
    for (size_t i = 0; i < a->imports.count; i++) {
        check_import(c, &imports[i]);
        if (imports[i].token.len > 0)
            check_activated(c, &imports[i], jwt_activation(t, i), t->subject);
    }
    for (size_t i = 0; i < a->exports.count; i++)
        check_export(c, &exports[i]);
    check_overlap(c, exports, a->exports.count);
    check_permissions(c, &a->defaults);
    for (size_t i = 0; i < a->mapping_count; i++)
        check_mapping(c, &a->mappings[i]);
    check_callout(c, &a->callout);
    if (a->has_trace)
        check_trace(c, &a->trace);
    check_limits(c, a);
    for (size_t i = 0; i < a->signer_count; i++) {
        slice key = a->signers[i].public_key;
        if (nkey_is_public_key(key, CODEC_NKEY_ACCOUNT))
            continue;
        if (a->signers[i].scoped)
            check_blocking(c, "%.*s is not an account public key", (int)slice_first(key, 100).len,
                           (const char *)key.ptr);
        else
            check_quoted(c, "", key, " is not a valid account signing key");
    }
    if (a->strict && a->signer_count == 0)
        check_blocking(c, "strict signing key usage requires at least one signing key");
    /* JWTs name post-quantum users by key ID, so a revocation of a full public key would never match. */
    for (size_t i = 0; i < a->revocations.count; i++) {
        const slice key = a->revocations.items[i].key;
        if (nkey_alg_of(key) != NKEY_CLASSICAL && !nkey_is_id(key, CODEC_NKEY_USER))
            check_quoted(c, "revocation ", key, " is not a valid user ID");
    }
    if (a->description.len > INFO_MAX)
        check_blocking(c, "Description is too long");
    if (a->info_url.len > INFO_MAX)
        check_blocking(c, "Info URL is too long");
    if (a->cluster_traffic.len > 0 && !slice_eq_str(a->cluster_traffic, "system") &&
        !slice_eq_str(a->cluster_traffic, "owner"))
        check_quoted(c, "unknown cluster traffic option: ", a->cluster_traffic, "");
    c->warnings += slice_eq(t->issuer, t->subject);
}
