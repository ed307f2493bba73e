/* Go's checks over several options, in its order; the first that fails is the answer. */
#include "base/arena.h"
#include "server/config/options.h"
#include "server/config/options_algorithms.h"
#include "server/config/options_compression.h"
#include "server/config/options_gateway_private.h"
#include "server/config/options_leafnodes_private.h"
#include "server/config/options_listener_private.h"
#include "jetstream/config/reserved.h"
#include <midge/duration.h>
#include <midge/nkeys.h>
#include <midge/subject.h>

static const char *check_lame_duck(const struct options *o)
{
    char grace[CODEC_DURATION_TEXT], duration[CODEC_DURATION_TEXT];
    if (o->lame_duck_grace_ns < o->lame_duck_duration_ns)
        return NULL;
    codec_duration_text(o->lame_duck_grace_ns, grace);
    codec_duration_text(o->lame_duck_duration_ns, duration);
    return opt_message(arena_printf(
        o->arena, "lame duck grace period (%s) should be strictly lower than lame duck duration (%s)", grace,
        duration));
}

static const char *check_payload(const struct options *o)
{
    if (o->max_payload <= o->max_pending)
        return NULL;
    return opt_message(arena_printf(o->arena, "max_payload (%d) cannot be higher than max_pending (%lld)",
                                    o->max_payload, (long long)o->max_pending));
}

static const char *check_server_name(const struct options *o)
{
    return o->server_name.len > 0 && memchr(o->server_name.ptr, ' ', o->server_name.len) != NULL
               ? "server name cannot contain spaces"
               : NULL;
}

static const char *check_no_auth_user(const struct options *o)
{
    return opt_check_no_auth_user(o, o->no_auth_user);
}

const char *opt_check_no_auth_user(const struct options *o, slice name)
{
    if (name.len == 0)
        return NULL;
    if (o->user_count == 0)
        return opt_message(arena_printf(o->arena,
                                        "no_auth_user: \"%.*s\" present, but users/nkeys are not defined",
                                        (int)name.len, (const char *)name.ptr));
    for (size_t i = 0; i < o->user_count; i++)
        if (slice_eq(o->users[i].user, name) || slice_eq(o->users[i].nkey, name))
            return NULL;
    return opt_message(
        arena_printf(o->arena,
                     "no_auth_user: \"%.*s\" not present as user or nkey in authorization block or account "
                     "configuration",
                     (int)name.len, (const char *)name.ptr));
}

static const char *check_system_account(const struct options *o)
{
    slice name = o->system_account;
    if (opt_operator_mode(&o->operator))
        return NULL; /* its token is looked for at the start */
    if (name.len == 0 || slice_eq_str(name, OPTIONS_GLOBAL_ACCOUNT))
        return NULL; /* the one is made, the other always there; $SYS must be in the file when it is named */
    for (size_t i = 0; i < o->account_count; i++)
        if (slice_eq(o->accounts[i].name, name))
            return NULL;
    return "error resolving system account: account missing";
}

/* It becomes a token of subjects. */
static const char *check_domain(const struct options *o)
{
    slice domain = o->jetstream.domain;
    for (size_t i = 0; i < domain.len; i++)
        if (strchr(" \t\r\n\f", domain.ptr[i]) != NULL)
            return opt_message(arena_printf(
                o->arena, "invalid domain name: derived \"$JS.%.*s.API.>\" is not a valid subject",
                (int)domain.len, (const char *)domain.ptr));
    for (size_t i = 0; i < domain.len; i++)
        if (strchr(".*>", domain.ptr[i]) != NULL)
            return "invalid domain name: may not contain ., * or >";
    if (js_token_is_reserved(domain))
        return opt_message(
            arena_printf(o->arena, "invalid domain name: \"%.*s\" is reserved", LOG_SLICE(domain)));
    return NULL;
}

/* ["A" "B"], as the message has them. */
static slice joined(struct arena *a, const struct opt_list *names)
{
    slice text = SLICE_LIT("[");
    for (size_t i = 0; i < names->count; i++)
        text = arena_printf(a, "%.*s%s\"%.*s\"", (int)text.len, (const char *)text.ptr, i > 0 ? " " : "",
                            (int)names->items[i].len, (const char *)names->items[i].ptr);
    return arena_printf(a, "%.*s]", (int)text.len, (const char *)text.ptr);
}

static const char *check_cluster(const struct options *o)
{
    struct compression unused;
    const struct opt_list *names = &o->cluster.accounts;
    if (o->cluster.pool_size < 0 && names->count > 0)
        return "pool_size cannot be negative if pinned accounts are specified";
    for (size_t i = 0; i < names->count; i++) {
        for (size_t k = 0; k < i; k++) {
            slice all = slice_eq(names->items[i], names->items[k]) ? joined(o->arena, names) : SLICE_EMPTY;
            if (all.len > 0)
                return opt_message(arena_printf(
                    o->arena, "found duplicate account name \"%.*s\" in pinned accounts list %.*s",
                    (int)names->items[i].len, (const char *)names->items[i].ptr, (int)all.len,
                    (const char *)all.ptr));
        }
    }
    return opt_route_compression(&o->cluster.compression, &unused, o->arena);
}

static const char *check_jetstream(const struct options *o)
{
    if (!o->jetstream.enabled || o->cluster.port == 0)
        return NULL;
    if (o->server_name.len == 0)
        return "jetstream cluster requires `server_name` to be set";
    if (o->cluster.name.len == 0)
        return "jetstream cluster requires `cluster.name` to be set";
    return NULL;
}

static bool asks_nobody(const struct opt_tls *t)
{
    return t != NULL && t->ocsp_peer.verify && !t->verify && !t->verify_optional;
}

static const char *check_ocsp(const struct options *o)
{
    return asks_nobody(o->tls) || asks_nobody(o->websocket.l.tls) || asks_nobody(o->mqtt.l.tls) ||
                   asks_nobody(o->leafnodes.tls)
               ? "OCSP peer verification for client connections requires TLS verify (mTLS) to be enabled"
               : NULL;
}

static const char *check_http_login(const struct options *o)
{
    if ((o->http_user.len > 0) != (o->http_password.len > 0))
        return "http_user and http_password must be set together";
    if (memchr(slice_ptr(o->http_user), ':', o->http_user.len) != NULL)
        return "http_user must not contain a colon";
    return NULL;
}

static const char *check_domain_account(const struct options *o, const struct opt_pair *p)
{
    if (opt_operator_mode(&o->operator))
        return codec_nkey_is(p->key, CODEC_NKEY_ACCOUNT)
                   ? NULL
                   : opt_message(arena_printf(
                         o->arena,
                         "default_js_domain contains account name \"%.*s\", which is not a valid "
                         "public account nkey",
                         LOG_SLICE(p->key)));
    bool known = slice_eq_str(p->key, OPTIONS_GLOBAL_ACCOUNT) || slice_eq_str(p->key, OPTIONS_SYSTEM_ACCOUNT);
    for (size_t i = 0; i < o->account_count; i++) {
        if (!slice_eq(o->accounts[i].name, p->key))
            continue;
        known = true;
        if (o->accounts[i].jetstream.enabled && p->value.len > 0)
            return opt_message(arena_printf(
                o->arena, "default_js_domain contains account name \"%.*s\" with enabled JetStream",
                LOG_SLICE(p->key)));
    }
    return known ? NULL
                 : opt_message(arena_printf(
                       o->arena,
                       "in non operator mode, `default_js_domain` references non existing account "
                       "\"%.*s\"",
                       LOG_SLICE(p->key)));
}

static const char *check_default_domains(const struct options *o)
{
    const struct opt_pairs *d = &o->default_domains;
    slice system = options_system_account(o);
    const char *wrong = NULL;
    for (size_t i = 0; wrong == NULL && i < d->count; i++)
        wrong = check_domain_account(o, &d->items[i]);
    for (size_t i = 0; wrong == NULL && i < d->count; i++) {
        const struct opt_pair *p = &d->items[i];
        slice api = arena_printf(o->arena, "$JS.%.*s.API.>", LOG_SLICE(p->value));
        if (slice_eq(p->key, system))
            wrong = opt_message(arena_printf(
                o->arena, "system account \"%.*s\" can not be in default_js_domain", LOG_SLICE(p->key)));
        else if (p->value.len > 0 && (!codec_subject_is_subscription(api) || js_token_is_reserved(p->value) ||
                                      memchr(p->value.ptr, ' ', p->value.len) != NULL))
            wrong = opt_message(arena_printf(
                o->arena, "default_js_domain contains account \"%.*s\" with invalid domain name \"%.*s\"",
                LOG_SLICE(p->key), LOG_SLICE(p->value)));
    }
    return wrong;
}

const char *options_check(const struct options *o)
{
    static const char *(*const checks[])(const struct options *) = {
        check_lame_duck,    check_payload,        check_server_name,
        opt_operator_check, opt_check_leafnodes,  opt_check_gateway_leafs,
        check_no_auth_user, check_system_account, check_default_domains,
        check_domain,       opt_check_gateway,    check_cluster,
        opt_check_mqtt,     check_jetstream,      opt_check_websocket,
        check_ocsp,         check_http_login,     opt_check_hardening,
        opt_check_names,    opt_check_algorithms,
    };
    const char *text = NULL;
    for (size_t i = 0; i < countof(checks) && text == NULL; i++)
        text = checks[i](o);
    return text;
}
