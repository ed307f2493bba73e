/* Reads operator, trusted_keys, resolver_preload and resolver_pinned_accounts, and checks which other options
 * may be combined with them. */
#include "server/config/options_operator.h"

#include "base/errtext.h"
#include "identity/check.h"
#include "identity/nkey_text.h"
#include "server/config/options_read_private.h"
#include "server/process/parallel_for.h"
#include <midge/nkeys.h>
#include <stdio.h>
#include <stdlib.h>

enum { FILE_MAX = 2 << 20 };

static void drop_operators(struct opt_operator *o)
{
    while (o->operator_count > 0)
        jwt_unref(o->operators[--o->operator_count]);
}

static void drop_preloads(struct opt_operator *o)
{
    while (o->preload_count > 0)
        jwt_text_unref(o->preloads[--o->preload_count].text);
}

void opt_operator_free(struct opt_operator *o)
{
    drop_operators(o);
    drop_preloads(o);
}

/* ---- values that are one string or an array of strings ---- */

static const struct cfg_value *item_of(const struct cfg_value *v, size_t i)
{
    return v->type == CFG_LIST ? v->list->items[i] : v;
}

/* Reads a string or an array of strings. Any other type is reported as an error of the key `what`. */
static slice *read_texts(struct opt_reader *r, const struct cfg_value *v, const char *what, size_t *count)
{
    slice *texts = arena_array(r->arena, opt_value_count(v), sizeof *texts);
    *count = 0;
    if (v->type != CFG_LIST && v->type != CFG_STRING) {
        opt_error(r, v, "error parsing %s: unsupported type %s", what, cfg_type_name(v->type));
        return texts;
    }
    for (size_t i = 0; texts != NULL && i < opt_value_count(v); i++) {
        const struct cfg_value *item = item_of(v, i);
        if (item->type == CFG_STRING)
            texts[(*count)++] = arena_copy(r->arena, item->string);
        else
            opt_error(r, item, "error parsing %s: unsupported type in array %s", what,
                      cfg_type_name(item->type));
    }
    return texts;
}

/* ---- operators ---- */

/* Sets *out to the JWT in the file `named`, or to `named` itself if that is a JWT. Returns false with a
 * message in `err` otherwise. */
static bool jwt_text(struct opt_reader *r, slice named, slice *out, char err[JWT_ERROR_MAX])
{
    bool opened;
    char why[ERRTEXT_MAX];
    int rc = r->src->read(r->src->ctx, (const char *)named.ptr, FILE_MAX, r->arena, out, &opened);
    if (rc == 0 || slice_starts(named, SLICE_LIT("eyJ"))) {
        *out = jwt_in_file(rc == 0 ? *out : named, NULL);
        return true;
    }
    snprintf(err, JWT_ERROR_MAX, "open %.*s: %s", OPT_S(slice_first(named, 500)), errtext(rc, why));
    return false;
}

/* Takes the system account from the operator's JWT, and also the resolver's URL if there is only one
 * operator. Values set in the configuration take precedence. */
static void apply_operator_defaults(struct opt_reader *r, const struct jwt *t)
{
    const struct operator_claims *c = &t->operator;
    struct opt_resolver *to = &r->o->operator.resolver;
    if (r->o->operator.operator_count == 1 && to->kind == OPT_RESOLVER_NONE &&
        c->account_server_url.len > 0) {
        const slice parts[] = {c->account_server_url, SLICE_LIT("/accounts/")};
        to->kind = OPT_RESOLVER_URL;
        to->url = arena_concat(r->arena, parts, 2);
    }
    if (r->o->system_account.len == 0)
        r->o->system_account = arena_copy(r->arena, c->system_account);
}

bool opt_read_operators(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_operator *o = &((struct options *)into)->operator;
    size_t count;
    slice *names = read_texts(r, e->value, "operators", &count);
    drop_operators(o); /* The key has several aliases, and the last occurrence wins. */
    o->operators = arena_array(r->arena, count, sizeof *o->operators);
    for (size_t i = 0; o->operators != NULL && i < count; i++) {
        char err[JWT_ERROR_MAX];
        slice text;
        struct jwt *t = jwt_text(r, names[i], &text, err) ? jwt_read_kind(text, JWT_OPERATOR, err) : NULL;
        if (t == NULL)
            opt_error(r, e->value, "error parsing operator JWT: %s", err);
        else
            o->operators[o->operator_count++] = t;
    }
    for (size_t i = 0; o->operators != NULL && i < o->operator_count; i++)
        apply_operator_defaults(r, o->operators[i]);
    return true;
}

bool opt_read_trusted(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_operator *o = &((struct options *)into)->operator;
    o->trusted = read_texts(r, e->value, "trusted", &o->trusted_count);
    const struct cfg_value *last =
        opt_value_count(e->value) == 0 ? e->value : item_of(e->value, opt_value_count(e->value) - 1);
    for (size_t i = 0; i < o->trusted_count; i++) {
        if (!nkey_is_public_key(o->trusted[i], CODEC_NKEY_OPERATOR))
            opt_error(r, last, "trust key %s required to be a valid public operator nkey",
                      opt_quote(r, o->trusted[i]));
    }
    return true;
}

bool opt_read_pinned(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_operator *o = &((struct options *)into)->operator;
    o->pinned = read_texts(r, e->value, "resolver_pinned_accounts", &o->pinned_count);
    if (opt_value_count(e->value) == 0)
        opt_notice(
            r, e->value,
            "an empty resolver_pinned_accounts admits only the system account: remove it to admit all");
    return true;
}

/* ---- preloads ---- */

bool opt_preload_read(struct opt_preload *p)
{
    char err[JWT_ERROR_MAX];
    struct check c = {.blocking = 0};
    struct jwt *t = jwt_read_kind(slice_make(p->text->bytes, p->text->len), JWT_ACCOUNT, err);
    if (t == NULL)
        return false;
    check_jwt(&c, t);
    memcpy(p->hash, t->hash, sizeof p->hash);
    p->issued = t->issued;
    p->expires = t->expires;
    p->is_for_account = slice_eq(p->account, t->subject);
    p->is_always_valid = c.blocking == 0 && t->expires == 0 && t->not_before <= 0;
    jwt_unref(t);
    return true;
}

/* Verifies preload number `i`, as a parallel_for callback. An invalid JWT is released, and its `text` set to
 * NULL. */
static void verify_preload(void *ctx, size_t i)
{
    struct opt_preload *p = (struct opt_preload *)ctx + i;
    if (p->text == NULL || opt_preload_read(p))
        return;
    jwt_text_unref(p->text);
    p->text = NULL;
}

/* Creates a preload for each entry of the map, without verifying it. Returns false on allocation failure. */
static bool create_preloads(struct opt_reader *r, struct opt_operator *o, const struct cfg_map *map)
{
    drop_preloads(o);
    o->preloads = arena_array(r->arena, map->count, sizeof *o->preloads);
    for (const struct cfg_entry *p = map->first; o->preloads != NULL && p != NULL; p = p->next) {
        struct opt_preload *to = &o->preloads[o->preload_count++];
        to->account = arena_copy(r->arena, p->key);
        if (p->value->type != CFG_STRING)
            continue;
        to->text = jwt_text_new(p->value->string);
        if (to->text == NULL)
            return false;
    }
    return o->preloads != NULL;
}

static int by_account(const void *a, const void *b)
{
    return slice_cmp(((const struct opt_preload *)a)->account, ((const struct opt_preload *)b)->account);
}

bool opt_read_preload(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_operator *o = &((struct options *)into)->operator;
    if (e->value->type != CFG_MAP) {
        opt_error(r, e->value, "preload should be a map of account_public_key:account_jwt");
        return true;
    }
    if (!create_preloads(r, o, e->value->map)) {
        opt_error(r, e->value, "out of memory");
        return true;
    }
    parallel_for(o->preload_count, verify_preload, o->preloads);
    const struct opt_preload *read = o->preloads;
    for (const struct cfg_entry *p = e->value->map->first; p != NULL; p = p->next, read++) {
        if (p->value->type != CFG_STRING)
            opt_error(r, p->value, "preload map value should be a string JWT");
        else if (read->text == NULL)
            opt_error(r, p->value, "invalid account JWT");
    }
    /* A resolver stores its entries in this order, so sorted preloads need no search for their positions. */
    if (o->preload_count > 0)
        qsort(o->preloads, o->preload_count, sizeof *o->preloads, by_account);
    return true;
}

/* ---- validation of the options together ---- */

__attribute__((format(printf, 2, 3))) static const char *text(const struct options *o, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    slice s = arena_vprintf(o->arena, fmt, args);
    va_end(args);
    return opt_message(s);
}

/* Validates default_sentinel. A client without a JWT logs in with the sentinel, so it must be a bearer JWT,
 * which needs no signature. A JWT that may be scoped passes too, because its scope, which is unknown here,
 * may make it a bearer JWT. */
static const char *check_sentinel(const struct options *o)
{
    char err[JWT_ERROR_MAX];
    slice sentinel = o->operator.sentinel;
    struct jwt *t = sentinel.len == 0 ? NULL : jwt_read_kind(sentinel, JWT_USER, err);
    if (t == NULL)
        return sentinel.len == 0 ? NULL : "default sentinel JWT not valid";
    const struct claim_permissions *p = &t->user.limits.permissions;
    bool rules = p->has_responses || p->publish.allow.count + p->publish.deny.count +
                                             p->subscribe.allow.count + p->subscribe.deny.count >
                                         0;
    bool ok = t->user.limits.bearer || (t->user.issuer_account.len > 0 && !rules);
    jwt_unref(t);
    return ok ? NULL : "default sentinel must be a bearer token";
}

static const char *check_system_account(const struct options *o)
{
    const struct opt_operator *op = &o->operator;
    slice named = SLICE_EMPTY;
    for (size_t i = 0; i < op->operator_count; i++) {
        const slice system = op->operators[i]->operator.system_account;
        if (named.len > 0 && system.len > 0 && !slice_eq(named, system))
            return "system_account in operator JWTs must be identical";
        named = system.len > 0 ? system : named;
    }
    if (named.len > 0 && !slice_eq(named, o->system_account))
        return "system_account in config and operator JWT must be identical";
    bool folder = op->resolver.kind == OPT_RESOLVER_FULL || op->resolver.kind == OPT_RESOLVER_CACHE;
    return folder && o->system_account.len == 0
               ? "using nats based account resolver - the system account needs to be specified in "
                 "configuration "
                 "or the operator jwt"
               : NULL;
}

/* Parses a version such as "2.9.1". An empty text gives 0.0.0, which any server satisfies. */
static bool read_version(slice s, int64_t version[3])
{
    size_t part = 0, digits = 0;
    version[0] = version[1] = version[2] = 0;
    for (size_t i = 0; i < s.len; i++) {
        if (s.ptr[i] == '.' && digits > 0 && part < 2) {
            part++;
            digits = 0;
        } else if (s.ptr[i] >= '0' && s.ptr[i] <= '9' && digits < 9) {
            version[part] = version[part] * 10 + s.ptr[i] - '0';
            digits++;
        } else {
            return false;
        }
    }
    return s.len == 0 || (part == 2 && digits > 0);
}

static const char *check_version(const struct options *o, const struct jwt *t)
{
    static const char *const parts[] = {"major", "minor", "update"};
    slice asserted = t->operator.assert_server_version;
    int64_t want[3], have[3];
    if (!read_version(asserted, want))
        return text(
            o,
            "operator %.*s is not valid: assert server version error: asserted server version must be of the "
            "form <major>.<minor>.<update>",
            OPT_S(t->subject));
    read_version(SLICE_LIT(OPTIONS_VERSION), have);
    for (size_t i = 0; i < 3; i++) {
        if (want[i] > have[i])
            return text(o, "operator %.*s expected %s version %lld > server %s version %lld",
                        OPT_S(t->subject), parts[i], (long long)want[i], parts[i], (long long)have[i]);
        if (want[i] < have[i])
            return NULL;
    }
    return NULL;
}

static const char *check_operators(const struct options *o)
{
    const struct opt_operator *op = &o->operator;
    const char *wrong = check_sentinel(o);
    if (wrong != NULL)
        return wrong;
    if (op->resolver.kind == OPT_RESOLVER_NONE)
        return "operators require an account resolver to be configured";
    if (o->account_count > 0)
        return "operators do not allow Accounts to be configured directly";
    if (o->user_count > 0)
        return "operators do not allow users to be configured directly";
    if (op->trusted_count > 0)
        return "conflicting options for 'TrustedKeys' and 'TrustedOperators'";
    wrong = check_system_account(o);
    for (size_t i = 0; wrong == NULL && i < op->operator_count; i++)
        wrong = check_version(o, op->operators[i]);
    return wrong;
}

bool opt_has_operator(const struct opt_operator *o, const struct jwt *t)
{
    for (size_t i = 0; i < o->operator_count; i++) {
        if (memcmp(o->operators[i]->hash, t->hash, sizeof t->hash) == 0)
            return true;
    }
    return false;
}

const char *opt_operator_check_times(const struct options *o, const struct options *running, int64_t now)
{
    for (size_t i = 0; i < o->operator.operator_count; i++) {
        const struct jwt *t = o->operator.operators[i];
        const bool is_expired = t->expires > 0 && now > t->expires;
        if ((is_expired || t->not_before > now) &&
            (running == NULL || !opt_has_operator(&running->operator, t)))
            return text(o, "operator %.*s is not valid: claim is %s", OPT_S(t->subject),
                        is_expired ? "expired" : "not yet valid");
    }
    return NULL;
}

static const struct jwt *find_operator(const struct opt_operator *o, slice subject)
{
    for (size_t i = 0; i < o->operator_count; i++) {
        if (slice_eq(o->operators[i]->subject, subject))
            return o->operators[i];
    }
    return NULL;
}

const char *opt_check_operator_reload(const struct opt_operator *from, const struct opt_operator *to)
{
    bool is_same_set = from->operator_count == to->operator_count;
    for (size_t i = 0; i < from->operator_count; i++)
        is_same_set = is_same_set && find_operator(to, from->operators[i]->subject) != NULL;
    for (size_t i = 0; is_same_set && i < to->operator_count; i++) {
        const struct jwt *t = to->operators[i], *was = find_operator(from, t->subject);
        is_same_set = was != NULL;
        if (was == NULL || opt_has_operator(from, t))
            continue;
        if (!slice_eq(was->operator.system_account, t->operator.system_account))
            return "an operator's system_account cannot change";
        /* The operator must have signed its own JWT, or a signing key could make itself permanent. */
        if (!slice_eq(t->issuer, t->subject))
            return "a changed operator JWT must be signed by the operator's identity key";
    }
    return is_same_set ? NULL : "operators cannot be added or removed";
}

const char *opt_operator_check(const struct options *o)
{
    const struct opt_operator *op = &o->operator;
    const char *wrong = NULL;
    if (op->operator_count > 0)
        wrong = check_operators(o);
    else if (op->sentinel.len > 0)
        wrong = "default sentinel requires operators and accounts";
    for (size_t i = 0; wrong == NULL && i < op->operator_count; i++) {
        const struct codec_json_strings *keys = &op->operators[i]->operator.signing_keys;
        for (size_t k = 0; wrong == NULL && k < keys->count; k++) {
            if (!nkey_is_public_key(keys->items[k], CODEC_NKEY_OPERATOR))
                wrong = text(o, "trusted Keys \"%.*s\" are required to be a valid public operator nkey",
                             OPT_S(slice_first(keys->items[k], 100)));
        }
    }
    for (size_t i = 0; wrong == NULL && i < op->pinned_count; i++) {
        if (!nkey_is_id(op->pinned[i], CODEC_NKEY_ACCOUNT))
            wrong = text(o, "pinned account key \"%.*s\" is not a valid account ID",
                         OPT_S(slice_first(op->pinned[i], 100)));
    }
    bool writable = op->resolver.kind != OPT_RESOLVER_URL;
    if (wrong == NULL && op->preload_count > 0 && opt_operator_mode(op) && !writable)
        wrong = "resolver preloads only available for writeable resolver types MEM/DIR/CACHE_DIR";
    if (wrong == NULL && opt_operator_mode(op) && o->no_auth_user.len > 0)
        wrong = "no_auth_user not compatible with Trusted Operator";
    if (wrong == NULL && op->operator_count > 0 && o->callout != NULL)
        wrong = "operators do not allow authorization callouts to be configured directly";
    return wrong;
}
