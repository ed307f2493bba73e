#include "account/callout.h"

#include "account/claimed.h"
#include "base/must.h"
#include "identity/check.h"
#include "identity/restrictions.h"
#include "identity/xkey.h"
#include "codec/bytes.h"
#include <midge/quote.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- configuration ---- */

struct callout_config *callout_copy(const struct callout_config *c)
{
    size_t lists = c->user_count + c->account_count, text = c->issuer.len + c->account.len + c->xkey.len;
    for (size_t i = 0; i < lists; i++)
        text += i < c->user_count ? c->users[i].len : c->accounts[i - c->user_count].len;
    struct callout_config *copy = must_malloc(sizeof *copy + lists * sizeof(slice) + text);
    slice *items = (slice *)(copy + 1);
    uint8_t *at = (uint8_t *)(items + lists);
    *copy = *c;
    copy->issuer = bytes_keep(&at, c->issuer);
    copy->account = bytes_keep(&at, c->account);
    copy->xkey = bytes_keep(&at, c->xkey);
    for (size_t i = 0; i < lists; i++)
        items[i] = bytes_keep(&at, i < c->user_count ? c->users[i] : c->accounts[i - c->user_count]);
    copy->users = items;
    copy->accounts = items + c->user_count;
    return copy;
}

static bool has(const slice *list, size_t count, slice one)
{
    for (size_t i = 0; i < count; i++) {
        if (slice_eq(list[i], one))
            return true;
    }
    return false;
}

/* ---- which logins go to the service ---- */

/* In operator mode, stores the callout configuration from the JWT of account `bound` in *out. Returns false
 * if it has none. */
static bool get_account_callout(const struct accounts *t, const struct account *bound,
                                struct callout_config *out)
{
    const struct jwt *claims = bound == NULL ? NULL : accounts_claims(t, bound->name);
    if (claims == NULL || claims->account.callout.users.count == 0)
        return false;
    const struct claim_callout *c = &claims->account.callout;
    *out = (struct callout_config){.issuer = bound->name,
                                   .account = bound->name,
                                   .xkey = c->xkey,
                                   .users = c->users.items,
                                   .user_count = c->users.count,
                                   .accounts = c->accounts.items,
                                   .account_count = c->accounts.count};
    return true;
}

/* Returns whether the user is in the list of users that bypass the callout. An empty name never matches. */
static bool bypasses_callout(const slice *names, size_t count, slice name)
{
    return name.len > 0 && has(names, count, name);
}

bool callout_applies(const struct accounts *t, const struct account *bound, slice name,
                     struct callout_config *out)
{
    const struct callout_config *c = accounts_callout(t);
    if (accounts_trust(t) != NULL)
        return get_account_callout(t, bound, out) && !bypasses_callout(out->users, out->user_count, name);
    if (c == NULL)
        return false;
    *out = *c;
    if (out->account.len == 0)
        out->account = SLICE_LIT(ACCOUNT_GLOBAL);
    if (bound != NULL && bound != accounts_global(t) && c->account_count > 0 &&
        !has(c->accounts, c->account_count, bound->name))
        return false;
    return !bypasses_callout(c->users, c->user_count, name);
}

bool callout_is_service(const struct accounts *t, const struct account *bound, slice name)
{
    struct callout_config own;
    const struct callout_config *c = accounts_callout(t);
    if (accounts_trust(t) != NULL)
        return get_account_callout(t, bound, &own) && bypasses_callout(own.users, own.user_count, name);
    return c != NULL && bypasses_callout(c->users, c->user_count, name) &&
           slice_eq(bound->name, c->account.len > 0 ? c->account : SLICE_LIT(ACCOUNT_GLOBAL));
}

void *callout_add_deny_entries(struct permissions_config *config, enum callout_role role)
{
    const struct permission_entry reserved[] = {{SLICE_LIT(CALLOUT_SUBJECT), SLICE_EMPTY},
                                                {SLICE_LIT(CALLOUT_INBOX ">"), SLICE_EMPTY}};
    struct permission_list *lists[] = {&config->publish.deny, &config->subscribe.deny};
    const size_t added[] = {role == CALLOUT_GUEST ? 2 : role == CALLOUT_SERVICE,
                            role == CALLOUT_GUEST ? 2 : 0};
    struct permission_entry *all = must_calloc(lists[0]->count + lists[1]->count + 4, sizeof *all), *at = all;
    for (size_t i = 0; i < 2; i++) {
        for (size_t k = 0; k < lists[i]->count + added[i]; k++)
            at[k] = k < lists[i]->count ? lists[i]->items[k] : reserved[k - lists[i]->count];
        *lists[i] = (struct permission_list){at, lists[i]->count + added[i]};
        at += lists[i]->count;
    }
    return all;
}

enum nkey_alg callout_signing_algorithm(const struct accounts *t, const struct callout_config *c)
{
    bool has_classical_user = false;
    for (size_t i = 0; i < c->user_count; i++)
        has_classical_user |=
            nkey_alg_of(c->users[i]) == NKEY_CLASSICAL || c->users[i].len <= CODEC_NKEY_PUBLIC;
    const bool is_classical = has_classical_user && nkey_alg_of(c->xkey) == NKEY_CLASSICAL &&
                              (accounts_trust(t) != NULL || nkey_alg_of(c->issuer) == NKEY_CLASSICAL);
    enum nkey_alg alg = is_classical ? NKEY_CLASSICAL : NKEY_ML_DSA_44;
    while (alg < NKEY_ML_DSA_87 && !accounts_allow_algorithms(t, 1u << alg))
        alg++;
    return alg;
}

/* ---- reading the response ---- */

__attribute__((format(printf, 2, 3))) static void fail(struct callout_answer *a, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vsnprintf(a->reason, sizeof a->reason, fmt, args);
    va_end(args);
    if (a->reason[0] >= 'a' && a->reason[0] <= 'z')
        a->reason[0] = (char)(a->reason[0] - 32);
}

#define SHOWN(s) (int)slice_first(s, 100).len, (const char *)slice_ptr(s)

static void read_response(struct callout_answer *a, const struct callout_asked *asked, slice text)
{
    char err[JWT_ERROR_MAX];
    struct check c = {0};
    a->response = jwt_read_kind(text, JWT_RESPONSE, err);
    if (a->response == NULL) {
        fail(a, "%s", err);
        return;
    }
    check_jwt(&c, a->response);
    check_time(&c, a->response, asked->now);
    if (c.len > 0)
        fail(a, "authorization response had validation errors: %.900s", c.text);
    else if (!slice_eq(a->response->subject, asked->user))
        fail(a, "auth callout violation: auth callout response is not for expected user");
    else if (!slice_eq(a->response->audience, asked->server))
        fail(a, "auth callout violation: auth callout response is not for server");
    else if (a->response->response.error.len == 0)
        a->user = jwt_read_kind(a->response->response.jwt, JWT_USER, a->user_fault);
}

void callout_read(struct callout_answer *a, const struct callout_asked *asked,
                  const uint8_t own[CODEC_NKEY_KEY], slice body)
{
    slice account = asked->config->account;
    uint8_t *plain = NULL;
    if (body.len == 0) {
        fail(a, "auth callout violation: \"no reason supplied\" on account \"%.*s\"", SHOWN(account));
        return;
    }
    if (asked->config->xkey.len > 0 && !slice_starts(body, SLICE_LIT("eyJ"))) {
        size_t len = 0;
        plain = malloc(body.len);
        const char *why =
            plain == NULL ? "out of memory" : xkey_open(own, asked->config->xkey, body, plain, &len);
        if (why != NULL)
            fail(a, "error decrypting auth callout response on account \"%.*s\": %s", SHOWN(account), why);
        body = slice_make(plain, len);
    }
    if (a->reason[0] == '\0')
        read_response(a, asked, body);
    free(plain);
}

void callout_answer_free(struct callout_answer *a)
{
    jwt_unref(a->response);
    jwt_unref(a->user);
    a->response = a->user = NULL;
}

/* ---- validating the response ---- */

static bool is_signed_by_callout_issuer(const struct jwt *j, const struct callout_config *c,
                                        const struct accounts *t)
{
    return accounts_allow_algorithms(t, j->algorithms) && jwt_is_signed_by(j, c->issuer);
}

static bool check_signer(struct callout_answer *a, const struct callout_asked *asked,
                         const struct accounts *t)
{
    const struct callout_config *c = asked->config;
    const struct jwt *account = asked->operator_mode ? accounts_claims(t, c->account) : NULL;
    const struct claim_signer *signer;
    slice issuer_account = a->response->response.issuer_account;
    if (asked->operator_mode && issuer_account.len > 0 && !slice_eq(issuer_account, c->account)) {
        fail(a, "auth callout response issuer account \"%.*s\" is not the callout account",
             SHOWN(issuer_account));
        return false;
    }
    bool known = asked->operator_mode
                     ? account != NULL &&
                           trust_account_key_has_signed(accounts_trust(t), account, a->response, &signer)
                     : is_signed_by_callout_issuer(a->response, c, t);
    if (!known)
        fail(a, "auth callout signing key is unknown");
    return known;
}

static bool check_user(struct callout_answer *a, const struct callout_asked *asked, int64_t *left)
{
    struct check c = {0};
    const struct response_claims *r = &a->response->response;
    slice account = asked->config->account;
    if (r->error.len > 0) {
        fail(a, "auth callout service returned an error: %.*s", (int)slice_first(r->error, 900).len,
             (const char *)r->error.ptr);
        return false;
    }
    if (a->user == NULL) {
        fail(a, "%s", a->user_fault);
        return false;
    }
    const struct claim_user_limits *l = &a->user->user.limits;
    check_jwt(&c, a->user);
    check_time(&c, a->user, asked->now);
    if (c.len > 0)
        fail(a, "Error validating user JWT: %.900s", c.text);
    else if (!slice_eq(a->user->subject, asked->user))
        fail(a, "Expected authorized user of \"%.*s\" but got \"%.*s\" on account \"%.*s\"",
             SHOWN(asked->user), SHOWN(a->user->subject), SHOWN(account));
    else if (!restriction_allows_time(l, asked->now, left))
        fail(a, "authorized user on account \"%.*s\" outside of valid connect times", SHOWN(account));
    else if (login_connection_types(&l->connection_types) == 0)
        fail(a, "authorized user on account \"%.*s\" using invalid connection type", SHOWN(account));
    else if ((login_connection_types(&l->connection_types) & asked->connection_type) == 0)
        fail(a, "authorized user on account \"%.*s\" may not use this connection type", SHOWN(account));
    else if (!restriction_allows_address(&l->sources, asked->address))
        fail(a, "authorized user on account \"%.*s\" may not connect from %s", SHOWN(account),
             asked->address);
    return a->reason[0] == '\0';
}

/* Decides the login without an operator: the audience of the user JWT names the account. */
static enum login_verdict judge_configured(struct callout_answer *a, const struct callout_asked *asked,
                                           const struct accounts *t, int64_t left, struct login *out,
                                           struct account **account, struct permissions **perms)
{
    const struct callout_config *c = asked->config;
    const struct jwt *u = a->user;
    bool none;
    if (u->user.issuer_account.len > 0) {
        fail(a, "error non operator mode account \"%.*s\": attempted to use issuer_account",
             SHOWN(c->account));
        return LOGIN_REFUSED;
    }
    if (!is_signed_by_callout_issuer(u, c, t)) {
        fail(a, "wrong issuer for auth callout response on account \"%.*s\", expected \"%.*s\" got \"%.*s\"",
             SHOWN(c->account), SHOWN(c->issuer), SHOWN(u->issuer));
        return LOGIN_REFUSED;
    }
    *account = accounts_find(t, u->audience);
    if (*account == NULL) {
        fail(a, "no valid account \"%.*s\" for auth callout response on account \"%.*s\": account missing",
             SHOWN(u->audience), SHOWN(c->account));
        return LOGIN_REFUSED;
    }
    if (claimed_has_rules(&u->user.limits.permissions)) {
        *perms = claimed_permissions(
            &u->user.limits.permissions,
            slice_eq((*account)->name, c->account) ? CALLOUT_GUEST : CALLOUT_ELSEWHERE, asked->seed, &none);
        if (*perms == NULL) {
            fail(a, "user JWT generated invalid permissions");
            return LOGIN_REFUSED;
        }
        claimed_mark_grants(*perms, u);
    } else if (accounts_callout_default_perms(t, *account) != NULL) {
        *perms = permissions_ref(accounts_callout_default_perms(t, *account));
    }
    login_take_callout_limits(out, &u->user.limits);
    out->expires = u->expires;
    if (left > 0 && (out->expires == 0 || asked->now + left < out->expires))
        out->expires = asked->now + left;
    out->user = jwt_ref(a->user);
    out->claimed = asked->proxied ? NULL : must_strdup(asked->claimed);
    return LOGIN_OK;
}

/* Decides the login in operator mode: the user must belong to the service's account, or to an account that
 * the service may assign. */
static enum login_verdict judge_in_operator_mode(struct callout_answer *a, const struct callout_asked *asked,
                                                 const struct accounts *t, struct login *out,
                                                 struct account **account, struct permissions **perms,
                                                 char wanted[NKEY_ID_MAX + 1])
{
    const struct callout_config *c = asked->config;
    char note[LOGIN_NOTE_MAX] = "";
    slice owner = login_account(a->user);
    bool any = c->account_count == 1 && slice_eq_str(c->accounts[0], "*");
    if (!slice_eq(owner, c->account) && !any && !has(c->accounts, c->account_count, owner)) {
        fail(a,
             "account \"%.*s\" not permitted as valid account option for auth callout for account \"%.*s\"",
             SHOWN(a->user->issuer), SHOWN(c->account));
        return LOGIN_REFUSED;
    }
    const struct login_ask ask = {.user = a->user,
                                  .connection_type = asked->connection_type,
                                  .address = asked->address,
                                  .proxied = asked->proxied,
                                  .now = asked->now,
                                  .seed = asked->seed,
                                  .called_out = true,
                                  .presented = asked->presented};
    enum login_verdict v = login_judge(&ask, t, out, account, perms, note);
    if (v == LOGIN_UNKNOWN)
        snprintf(wanted, NKEY_ID_MAX + 1, "%.*s", (int)slice_first(owner, NKEY_ID_MAX).len,
                 (const char *)owner.ptr);
    else if (v != LOGIN_OK)
        fail(a, "%s", note[0] == '\0' ? "Proxy connection required" : note);
    return v;
}

enum login_verdict callout_judge(struct callout_answer *a, const struct callout_asked *asked,
                                 const struct accounts *t, struct login *out, struct account **account,
                                 struct permissions **perms, char wanted[NKEY_ID_MAX + 1])
{
    int64_t left = 0;
    *out = (struct login){.user = NULL};
    *perms = NULL;
    *account = NULL;
    if (a->reason[0] != '\0' || !check_signer(a, asked, t) || !check_user(a, asked, &left))
        return LOGIN_REFUSED;
    if ((a->user->user.limits.proxy_required || asked->needs_proxy) && !asked->proxied) {
        fail(a, "proxy connection required");
        return LOGIN_NO_PROXY;
    }
    enum login_verdict v = asked->operator_mode
                               ? judge_in_operator_mode(a, asked, t, out, account, perms, wanted)
                               : judge_configured(a, asked, t, left, out, account, perms);
    out->called_out = v == LOGIN_OK;
    return v;
}
