#include "account/login.h"

#include "account/claimed.h"
#include "base/array.h"
#include "identity/check.h"
#include "identity/restrictions.h"
#include "identity/scope.h"
#include "identity/trust_count.h"
#include <stdio.h>
#include <stdlib.h>

enum { ALL_CONN_TYPES = 0x7f, EXPANSION_MAX = 8 << 20 /* bytes of a scope's rules for one user */ };

struct judge {
    const struct login_ask *ask;
    const struct accounts *table;
    const struct jwt *user, *account;
    /* The account JWT against which the user was last checked, or NULL for a new login. */
    const struct jwt *account_before;
    /* The signing key that issued the user JWT, or NULL for the account's own key. */
    const struct claim_signer *signer;
    const struct claim_user_limits *limits; /* the user's, or those of its scope */
    char *note;
    bool called_out;
};

static enum login_verdict refuse(const struct judge *j, const char *why)
{
    snprintf(j->note, LOGIN_NOTE_MAX, "%s", why);
    return LOGIN_REFUSED;
}

slice login_issuer_key(const struct login *l, const struct account *account)
{
    if (l == NULL)
        return SLICE_EMPTY;
    return l->account != NULL ? l->user->issuer : account != NULL ? account->name : SLICE_EMPTY;
}

slice login_account(const struct jwt *user)
{
    return user->user.issuer_account.len > 0 ? user->user.issuer_account : user->issuer;
}

/* ---- the single checks ---- */

static enum login_verdict check_user_token(const struct judge *j)
{
    struct check c = {0};
    if (j->user->user.limits.proxy_required && !j->ask->proxied)
        return LOGIN_NO_PROXY;
    check_jwt(&c, j->user);
    check_time(&c, j->user, j->ask->now);
    if (c.blocking + c.time == 0)
        return LOGIN_OK;
    snprintf(j->note, LOGIN_NOTE_MAX, "User JWT no longer valid: %.400s", c.text);
    return LOGIN_REFUSED;
}

/* The account exists, is one that may be used, and its operator is trusted. */
static enum login_verdict find_account(struct judge *j)
{
    struct trust *trust = accounts_trust(j->table);
    slice name = login_account(j->user);
    if (!trust_allows_account(trust, name)) {
        trust_count_refusals(trust, 1);
        snprintf(j->note, LOGIN_NOTE_MAX, "Account %.*s not listed as operator pinned account",
                 (int)slice_first(name, 100).len, (const char *)slice_ptr(name));
        return LOGIN_REFUSED;
    }
    j->account = accounts_claims(j->table, name);
    if (j->account == NULL)
        return LOGIN_UNKNOWN;
    if (j->account->expires > 0 && j->ask->now >= j->account->expires && j->ask->before == NULL) {
        refuse(j, "Account JWT has expired"); /* It may have been renewed. */
        return LOGIN_UNKNOWN;
    }
    if (!trust_operator_has_signed(trust, j->account))
        return refuse(j, "Account JWT not signed by trusted operator");
    return j->ask->before != NULL || trust_valid_operator_has_signed(trust, j->account, j->ask->now)
               ? LOGIN_OK
               : refuse(j, "Operator JWT has expired");
}

/* Finds the key that issued the user JWT, and applies its scope. */
static enum login_verdict find_signer(struct judge *j)
{
    if (!trust_account_key_has_signed(accounts_trust(j->table), j->account, j->user, &j->signer))
        return refuse(j, "User JWT issuer is not known");
    if (j->signer == NULL || !j->signer->scoped)
        return LOGIN_OK;
    if (!scope_is_bare(j->user))
        return refuse(j, "User JWT is not valid: scoped users require no permissions or limits set");
    j->limits = &j->signer->template;
    return j->limits->proxy_required && !j->ask->proxied ? LOGIN_NO_PROXY : LOGIN_OK;
}

static enum login_verdict check_against_account(const struct judge *j)
{
    if (j->account->expires > 0 && j->ask->now >= j->account->expires)
        return refuse(j, "Account JWT has expired");
    unsigned types = login_connection_types(&j->limits->connection_types);
    if (!j->called_out && j->limits->bearer && j->account->account.limits.disallow_bearer)
        return refuse(j, "Account does not allow bearer tokens");
    if (j->limits->connection_types.count > 0 && (types & j->ask->connection_type) == 0)
        return refuse(j, "Connection type not allowed");
    if (!j->called_out && !j->limits->bearer && j->ask->unproven != NULL)
        return refuse(j, j->ask->unproven);
    if (!j->called_out && !j->limits->bearer &&
        !accounts_allow_algorithms(j->table, 1u << nkey_alg_of(j->user->key)))
        return refuse(j, "User nkey algorithm not allowed");
    if (login_is_revoked(&j->account->account.revocations, j->user->subject, j->user->issued)) {
        refuse(j, "User authentication revoked");
        return LOGIN_REVOKED;
    }
    return LOGIN_OK;
}

/* Makes the login end at that time, unless it ends earlier. 0 means never. */
static void expire_at(struct login *l, int64_t at, bool of_account)
{
    if (at > 0 && (l->expires == 0 || at < l->expires)) {
        l->expires = at;
        l->account_expires = of_account;
    }
}

static enum login_verdict check_address_and_times(const struct judge *j, struct login *out)
{
    int64_t left;
    if (!restriction_allows_address(&j->limits->sources, j->ask->address)) {
        snprintf(j->note, LOGIN_NOTE_MAX, "Bad src Ip %s", j->ask->address);
        return LOGIN_REFUSED;
    }
    if (!restriction_allows_time(j->limits, j->ask->now, &left))
        return refuse(j, "Outside connect times");
    expire_at(out, j->user->expires, false);
    expire_at(out, left > 0 ? j->ask->now + left : 0, false);
    expire_at(out, j->account->expires, true);
    return LOGIN_OK;
}

/* Compiles the user's permissions. A user without rules gets the account's default permissions. */
static enum login_verdict make_permissions(const struct judge *j, struct permissions **perms)
{
    char err[SCOPE_ERROR_MAX];
    struct claim_permissions made = j->limits->permissions;
    struct arena *arena = NULL;
    bool ok = true, none = false;
    if (j->limits != &j->user->user.limits) {
        arena = arena_new(EXPANSION_MAX);
        ok = scope_expand(&j->limits->permissions, j->user, j->account, arena, &made, err);
    }
    const struct account_claims *a = &j->account->account;
    const struct claim_permissions *rules = claimed_has_rules(&made) ? &made : &a->defaults;
    const enum callout_role role = claimed_callout_role(a, j->called_out ? SLICE_EMPTY : j->user->subject);
    *perms = ok ? claimed_permissions(rules, role, j->ask->seed, &none) : NULL;
    claimed_mark_grants(*perms, j->user);
    arena_free(arena);
    return *perms != NULL || none ? LOGIN_OK : refuse(j, "User JWT generated invalid permissions");
}

/* ---- existing logins ---- */

/* Returns whether the user's signing key was removed or has changed its scope since the last check. That ends
 * the login. */
static bool has_lost_signer(const struct judge *j)
{
    const struct jwt *before = j->account_before;
    if (before == NULL || before == j->account || slice_eq(j->user->issuer, j->account->key_id))
        return false;
    const struct claim_signer *was = jwt_find_signing_key(before, j->user->issuer),
                              *is = jwt_find_signing_key(j->account, j->user->issuer);
    return is == NULL || was == NULL || is->scoped != was->scoped || !slice_eq(is->scope, was->scope);
}

/* ---- all together ---- */

static enum login_verdict judge(struct judge *j, struct login *out)
{
    enum login_verdict v = check_user_token(j);
    if (v == LOGIN_OK)
        v = find_account(j);
    if (v == LOGIN_OK && has_lost_signer(j))
        return LOGIN_SIGNER;
    if (v == LOGIN_OK)
        v = find_signer(j);
    if (v == LOGIN_OK)
        v = check_against_account(j);
    return v == LOGIN_OK ? check_address_and_times(j, out) : v;
}

/* Applies the checks and the times of a login to the JWT that a callout user presented, if there is one. */
static enum login_verdict judge_presented(const struct judge *issued, struct login *out)
{
    const struct login *before = issued->ask->before;
    struct jwt *user = before != NULL ? before->presented : issued->ask->presented;
    if (user == NULL)
        return LOGIN_OK;
    struct judge j = {.ask = issued->ask,
                      .table = issued->table,
                      .user = user,
                      .account_before = before != NULL ? before->presented_account : NULL,
                      .limits = &user->user.limits,
                      .note = issued->note};
    enum login_verdict v = judge(&j, out);
    if (v == LOGIN_UNKNOWN) /* The account was loaded when the JWT was presented. */
        return refuse(&j, "Account of the auth callout has expired or was deleted");
    if (v == LOGIN_OK) {
        out->presented = jwt_ref(user);
        out->presented_account = jwt_ref((struct jwt *)(uintptr_t)j.account);
    }
    return v;
}

enum login_verdict login_judge(const struct login_ask *ask, const struct accounts *t, struct login *out,
                               struct account **account, struct permissions **perms,
                               char note[LOGIN_NOTE_MAX])
{
    struct judge j = {
        .ask = ask, .table = t, .user = ask->user, .limits = &ask->user->user.limits, .note = note};
    j.account_before = ask->before != NULL ? ask->before->account : NULL;
    j.called_out = ask->called_out || (ask->before != NULL && ask->before->called_out);
    *out = (struct login){.user = NULL};
    *perms = NULL;
    *account = NULL;
    enum login_verdict v = judge(&j, out);
    if (v == LOGIN_OK)
        v = judge_presented(&j, out);
    if (v == LOGIN_OK)
        v = make_permissions(&j, perms);
    if (v != LOGIN_OK) {
        login_drop(out);
        return v;
    }
    *account = accounts_find(t, login_account(ask->user));
    out->user = jwt_ref(ask->user);
    out->account = jwt_ref((struct jwt *)(uintptr_t)j.account);
    out->subscriptions =
        j.limits->subscriptions < -1 ? 0 : j.limits->subscriptions; /* Only -1 is no limit. */
    out->payload = j.limits->payload < -1 ? 0 : j.limits->payload;
    out->bearer = j.limits->bearer || ask->user->user.limits.bearer;
    out->called_out = j.called_out;
    if (j.called_out)
        login_take_callout_limits(out, j.limits);
    return LOGIN_OK;
}

void login_take_callout_limits(struct login *l, const struct claim_user_limits *limits)
{
    l->subscriptions = limits->subscriptions > 0 ? limits->subscriptions : -1;
    l->payload = limits->payload > 0 ? limits->payload : -1;
}

void login_drop(struct login *l)
{
    jwt_unref(l->user);
    jwt_unref(l->account);
    jwt_unref(l->presented);
    jwt_unref(l->presented_account);
    free(l->claimed);
    *l = (struct login){.user = NULL};
}

/* ---- small rules ---- */

unsigned login_connection_types(const struct codec_json_strings *names)
{
    static const char *const known[] = {"standard", "websocket", "leafnode",  "leafnode_ws",
                                        "mqtt",     "mqtt_ws",   "in_process"};
    unsigned types = names->count == 0 ? ALL_CONN_TYPES : 0;
    for (size_t i = 0; i < names->count; i++) {
        for (unsigned k = 0; k < countof(known); k++) {
            slice name = names->items[i];
            size_t n = 0;
            while (n < name.len && known[k][n] != '\0' && (name.ptr[n] | 0x20) == (known[k][n] | 0x20))
                n++;
            if (n == name.len && known[k][n] == '\0')
                types |= 1u << k;
        }
    }
    return types;
}

bool login_is_revoked(const struct claim_revocations *r, slice key, int64_t issued)
{
    for (size_t i = 0; i < r->count; i++) {
        if (r->items[i].at >= issued &&
            (slice_eq(r->items[i].key, key) || slice_eq_str(r->items[i].key, "*")))
            return true;
    }
    return false;
}
