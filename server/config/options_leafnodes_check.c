/* Validates the leafnodes block as the Go server does at startup: docs/spec/config.md 9 and 16. */
#include "account/account_hashes.h"
#include "fabric/leaf/leaf_nodes.h"
#include "server/config/options_compression.h"
#include "server/config/options_leafnodes_private.h"
#include <midge/nkeys.h>
#include <midge/subject.h>
#include <stdlib.h>

/* ---- names ---- */

static slice url_text(const struct fabric_url *u, struct arena *a)
{
    bool v6 = memchr(u->host.ptr, ':', u->host.len) != NULL;
    slice user = u->user.len == 0 && !u->has_password
                     ? SLICE_EMPTY
                     : arena_printf(a, "%.*s%s@", OPT_S(u->user), u->has_password ? ":xxxxx" : "");
    return arena_printf(a, "%.*s://%.*s%s%.*s%s:%u%.*s", OPT_S(u->scheme), OPT_S(user), v6 ? "[" : "",
                        OPT_S(u->host), v6 ? "]" : "", u->port, OPT_S(u->path));
}

static slice url_list(const struct leaf_remote *r, struct arena *a)
{
    slice text = SLICE_LIT("[");
    for (size_t i = 0; i < r->url_count; i++)
        text =
            arena_printf(a, "%.*s%s\"%.*s\"", OPT_S(text), i > 0 ? " " : "", OPT_S(url_text(&r->urls[i], a)));
    return arena_printf(a, "%.*s]", OPT_S(text));
}

slice opt_remote_name(const struct leaf_remote *r, struct arena *a)
{
    slice key = r->creds.len > 0  ? arena_printf(a, ", credentials=\"%.*s\"", OPT_S(r->creds))
                : r->seed.len > 0 ? SLICE_LIT(", nkey=\"[REDACTED]\"")
                                  : SLICE_EMPTY;
    return arena_printf(a, "urls=%.*s, account=\"%.*s\"%.*s", OPT_S(url_list(r, a)), OPT_S(r->account),
                        OPT_S(key));
}

/* ---- remotes ---- */

/* Returns whether the text is a valid subscription subject. It checks for whitespace too, which a
 * configuration can contain but the protocol parser never passes on. */
static bool is_subject(slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (strchr(" \t\r\n\f", text.ptr[i]) != NULL)
            return false;
    }
    return codec_subject_is_subscription(text);
}

static const char *check_subjects(const struct options *o, const struct leaf_remote *r, const char *key,
                                  const struct codec_json_strings *subjects)
{
    const struct hashed_accounts any = {.own = SLICE_LIT("A"), .remote = SLICE_LIT("B")};
    for (size_t i = 0; i < subjects->count; i++) {
        slice subject = subjects->items[i];
        /* An unresolved {{...}} function would be a literal token and deny nothing, so it is an error. */
        if (account_hashes_resolve(&subject, &any, o->arena) != NULL ||
            account_hashes_has_placeholder(subject) || !is_subject(subject))
            return opt_message(
                arena_printf(o->arena, "invalid %s for remote %.*s: subject \"%.*s\" is not a valid subject",
                             key, OPT_S(opt_remote_name(r, o->arena)), OPT_S(subjects->items[i])));
    }
    return NULL;
}

static const char *check_names(const struct options *o)
{
    const struct opt_leafnodes *b = &o->leafnodes;
    for (size_t i = 0; i < b->remote_count; i++) {
        const struct leaf_remote *r = &b->remotes[i];
        const char *wrong = check_subjects(o, r, "deny_imports", &r->deny_imports);
        if (wrong == NULL)
            wrong = check_subjects(o, r, "deny_exports", &r->deny_exports);
        if (wrong != NULL)
            return wrong;
        for (size_t k = 0; k < i; k++) {
            if (leaf_remote_same(r, &b->remotes[k]))
                return opt_message(
                    arena_printf(o->arena, "duplicate remote %.*s", OPT_S(opt_remote_name(r, o->arena))));
        }
    }
    return NULL;
}

/* ---- accounts ---- */

static bool has_account(const struct options *o, slice name)
{
    if (name.len == 0 || slice_eq_str(name, OPTIONS_GLOBAL_ACCOUNT))
        return true;
    if (slice_eq_str(name, OPTIONS_SYSTEM_ACCOUNT) && o->system_account.len == 0 && !o->no_system_account)
        return true;
    for (size_t i = 0; i < o->account_count; i++) {
        if (slice_eq(o->accounts[i].name, name))
            return true;
    }
    return false;
}

static const char *check_account(const struct options *o, slice name, const char *where)
{
    return has_account(o, name)
               ? NULL
               : opt_message(arena_printf(o->arena,
                                          "cannot find local account \"%.*s\" specified in leafnode %s",
                                          OPT_S(name), where));
}

static const char *check_accounts(const struct options *o)
{
    const struct opt_leafnodes *b = &o->leafnodes;
    const char *wrong = check_account(o, b->account, "authorization");
    for (size_t i = 0; wrong == NULL && i < b->login_count; i++)
        wrong = check_account(o, b->logins[i].account, "authorization");
    for (size_t i = 0; wrong == NULL && i < b->remote_count; i++)
        wrong = check_account(o, b->remotes[i].account, "remote");
    return wrong;
}

/* Checks the block for operator mode, where accounts are named by their public keys. */
static const char *check_keys(const struct options *o)
{
    const struct opt_leafnodes *b = &o->leafnodes;
    if (b->user_list && b->login_count > 0)
        return "operator mode does not allow specifying users in leafnode config";
    for (size_t i = 0; i < b->remote_count; i++) {
        if (!codec_nkey_is(b->remotes[i].account, CODEC_NKEY_ACCOUNT))
            return "operator mode requires account nkeys in remotes. Please add an `account` key to each "
                   "remote "
                   "in your `leafnodes` section, to assign it to an account. Each account value should be a "
                   "56 "
                   "character public key, starting with the letter 'A'";
    }
    if (b->port != 0 && b->account.len > 0 && !codec_nkey_is(b->account, CODEC_NKEY_ACCOUNT))
        return "operator mode and non account nkeys are incompatible";
    return NULL;
}

/* ---- URLs, compression and versions ---- */

static bool is_websocket(const struct fabric_url *u)
{
    return slice_eq_str(u->scheme, "ws") || slice_eq_str(u->scheme, "wss");
}

static const char *check_remote(const struct options *o, const struct leaf_remote *r)
{
    struct compression unused;
    for (size_t i = 1; i < r->url_count; i++) {
        if (is_websocket(&r->urls[i]) != is_websocket(&r->urls[0]))
            return opt_message(
                arena_printf(o->arena,
                             "remote leaf node configuration cannot have a mix of websocket and "
                             "non-websocket urls: %.*s",
                             OPT_S(url_list(r, o->arena))));
    }
    return r->compression == NULL ? NULL : opt_leaf_compression(r->compression, &unused, o->arena);
}

/* Parses a version of three numbers separated by dots, with an optional "v" before them and an optional
 * suffix that begins with "-" or "+". */
static bool read_version(slice text, unsigned long parts[3])
{
    const char *at = (const char *)slice_ptr(text);
    char *end;
    if (text.len > 0 && *at == 'v')
        at++;
    for (int i = 0; i < 3; i++) {
        if (text.len == 0 || *at < '0' || *at > '9')
            return false;
        parts[i] = strtoul(at, &end, 10);
        if (i < 2 && *end != '.')
            return false;
        at = end + 1;
    }
    return *end == '\0' || *end == '-' || *end == '+';
}

const char *opt_check_leaf_version(slice text)
{
    unsigned long v[3];
    if (text.len == 0)
        return NULL;
    if (!read_version(text, v))
        return "invalid leafnode's minimum version: invalid semver";
    return v[0] > 2 || (v[0] == 2 && v[1] >= 8) ? NULL : "the minimum version should be at least 2.8.0";
}

const char *opt_check_leafnodes(const struct options *o)
{
    const struct opt_leafnodes *b = &o->leafnodes;
    struct compression unused;
    const char *wrong = check_names(o);
    if (wrong == NULL)
        wrong = opt_operator_mode(&o->operator) ? check_keys(o) : check_accounts(o);
    if (wrong == NULL)
        wrong = opt_leaf_compression(&b->compression, &unused, o->arena);
    for (size_t i = 0; wrong == NULL && i < b->remote_count; i++)
        wrong = check_remote(o, &b->remotes[i]);
    return wrong != NULL || b->port == 0 ? wrong : opt_check_leaf_version(b->min_version);
}
