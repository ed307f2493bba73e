/* The checks of a CONNECT, in the order of docs/spec/accounts-auth.md, 6.1. */
#include "account/auth.h"

#include "account/callout.h"
#include "account/certmap.h"
#include "account/oidc/rules.h"
#include "base/array.h"
#include "base/hash.h"
#include "base/must.h"
#include "codec/bytes.h"
#include "identity/nkey.h"
#include <crypt.h>
#include <midge/base64.h>
#include <midge/quote.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    BCRYPT_TEXT = 60, /* "$2b$10$", 22 characters of salt, 31 of hash */
    BCRYPT_COST_AT = 4,
    QUOTED_MAX = 400,
};

enum work_kind { WORK_NONE, WORK_BCRYPT, WORK_SIGNATURE, WORK_PROXY, WORK_TOKEN, WORK_OIDC };

/* ---- notes for the log ---- */

/* "before" and the quoted text, then "after". */
static void note(char *to, const char *before, slice text, const char *after)
{
    uint8_t quoted[QUOTED_MAX];
    struct codec_out out = codec_out_on(quoted, sizeof(quoted));
    codec_quote(&out, slice_first(text, 90)); /* at most four characters for a byte */
    snprintf(to, AUTH_NOTE_MAX, "%s%.*s%s", before, (int)codec_out_slice(&out).len, quoted, after);
}

bool auth_identity_text(const struct auth_request *req, char *to, size_t size)
{
    uint8_t quoted[QUOTED_MAX];
    struct codec_out out = codec_out_on(quoted, sizeof(quoted));
    const bool name_is_token =
        oidc_find_token(req->user).ptr == req->user.ptr && slice_starts(req->user, SLICE_LIT("ey"));
    const char *kind = req->nkey.len > 0 ? "Nkey" : req->user.len > 0 && !name_is_token ? "User" : NULL;
    if (kind == NULL) {
        const bool has_token = req->token.len > 0 || name_is_token;
        snprintf(to, size, "%s", has_token ? "Token \"[REDACTED]\"" : "User \"N/A\"");
        return has_token;
    }
    codec_quote(&out, slice_first(req->nkey.len > 0 ? req->nkey : req->user, 90));
    snprintf(to, size, "%s %.*s", kind, (int)codec_out_slice(&out).len, quoted);
    return true;
}

void auth_error_text(const struct auth_request *req, char *to, size_t size)
{
    char who[AUTH_NOTE_MAX];
    bool named = auth_identity_text(req, who, sizeof who);
    snprintf(to, size, "authentication error%s%s", named ? " - " : "", named ? who : "");
}

/* ---- verdicts ---- */

static enum auth_verdict refuse(struct auth *a)
{
    a->verdict = AUTH_REFUSED;
    return a->verdict;
}

static enum auth_verdict refuse_proxy(struct auth *a, enum auth_reason reason)
{
    a->reason = reason;
    snprintf(a->debug, sizeof a->debug, "%s",
             reason == AUTH_PROXY_REQUIRED ? "proxy connection required" : "proxy is not trusted");
    return refuse(a);
}

/* Takes the references that AUTH_OK hands out. */
static enum auth_verdict accept(struct auth *a, struct account *account, struct permissions *permissions,
                                const struct user *user)
{
    a->account = account_ref(account);
    if (a->account == NULL) /* removed by a reload in this very moment */
        return refuse(a);
    a->permissions = permissions == NULL ? NULL : permissions_ref(permissions);
    a->user = user == NULL ? SLICE_EMPTY : user->name;
    if (user != NULL)
        a->rate = user->rate;
    a->verdict = AUTH_OK;
    return a->verdict;
}

static enum auth_verdict accept_user(struct auth *a, const struct user *u)
{
    return accept(a, u->account, u->permissions, u);
}

static void drop(struct auth *a, struct epoch_reader *r)
{
    account_unref(a->account, r);
    permissions_unref(a->permissions);
    a->account = NULL;
    a->permissions = NULL;
    a->user = SLICE_EMPTY;
}

/* ---- passwords ---- */

/* Equality in a time that depends on the lengths alone. */
static bool same_bytes(slice a, slice b)
{
    unsigned differ = a.len != b.len;
    for (size_t i = 0; i < a.len && i < b.len; i++)
        differ |= (unsigned)a.ptr[i] ^ b.ptr[i];
    return differ == 0;
}

/* Compares `given` with both passwords, in a pool job for bcrypt. An empty `second` is ignored. */
static enum auth_verdict check_against_either_password(struct auth *a, slice first, slice second, slice given,
                                                       struct epoch_reader *r)
{
    const slice configured[] = {first, second};
    if (a->verdict != AUTH_OK)
        return a->verdict;
    a->has_secret = first.len > 0;
    memset(a->hash, 0, sizeof a->hash);
    for (size_t i = 0; i < (second.len > 0 ? 2 : 1); i++) {
        const bool bcrypt = accounts_is_bcrypt(configured[i]);
        a->is_second = i == 1;
        if (!bcrypt && same_bytes(configured[i], given))
            return AUTH_OK;
        if (bcrypt && configured[i].len < AUTH_HASH_MAX)
            memcpy(a->hash[i], configured[i].ptr, configured[i].len);
    }
    if (a->hash[0][0] == '\0' && a->hash[1][0] == '\0') {
        drop(a, r);
        return refuse(a);
    }
    a->kind = WORK_BCRYPT;
    given = slice_first(given, AUTH_PASSWORD_MAX);
    a->password_len = given.len;
    if (given.len > 0)
        memcpy(a->password, given.ptr, given.len);
    a->password[given.len] = 0;
    a->verdict = AUTH_WORK;
    return a->verdict;
}

/* The variants a, b, x and y are all computed as b: libcrypt would repeat the bugs that x and a stand for,
 * the Go server does not. */
bool auth_hash_matches(const char *hash, slice password)
{
    char setting[BCRYPT_TEXT + 1], text[AUTH_PASSWORD_MAX + 1] = "";
    password = slice_first(password, AUTH_PASSWORD_MAX);
    if (password.len > 0)
        memcpy(text, password.ptr, password.len);
    if (strlen(hash) != BCRYPT_TEXT || strlen(text) != password.len)
        return false;
    int cost = (hash[BCRYPT_COST_AT] - '0') * 10 + hash[BCRYPT_COST_AT + 1] - '0';
    if (cost < 4 || cost > 31)
        return false;
    struct crypt_data *data = must_calloc(1, sizeof(*data));
    memcpy(setting, hash, sizeof(setting));
    setting[2] = 'b';
    const char *got = crypt_r(text, setting, data);
    bool same = got != NULL && strlen(got) == BCRYPT_TEXT &&
                same_bytes(slice_make(got + 3, BCRYPT_TEXT - 3), slice_make(setting + 3, BCRYPT_TEXT - 3));
    free(data);
    return same;
}

/* ---- nkeys ---- */

/* Copies the signature in `text`, the nonce and an optional public key for the pool job that verifies them.
 * Returns NULL, or an error text if the signature is malformed. `strict` allows only URL-safe base64. */
static const char *copy_nonce_signature(struct auth *a, const struct auth_request *req, slice text,
                                        bool strict, slice key)
{
    uint8_t raw[NKEY_SIG_TEXT_MAX];
    size_t len = 0, at;
    if (text.len == 0)
        return "Signature missing";
    if (text.len > NKEY_SIG_TEXT_MAX ||
        (!codec_base64_decode(text, CODEC_BASE64_URL_RAW, raw, &len, &at) &&
         (strict || !codec_base64_decode(text, CODEC_BASE64_STD, raw, &len, &at))))
        return "Signature not valid base64";
    if (len < NKEY_SIG || req->nonce.len == 0 || req->nonce.len > AUTH_NONCE_MAX)
        return "Signature not verified";
    uint8_t *to = a->proof = must_malloc(len + key.len);
    a->sig = bytes_keep(&to, slice_make(raw, len));
    a->key = bytes_keep(&to, key);
    memcpy(a->nonce, req->nonce.ptr, req->nonce.len);
    a->nonce_len = req->nonce.len;
    a->is_leaf = (req->connection_type & (ACCOUNT_CONN_LEAFNODE | ACCOUNT_CONN_LEAFNODE_WS)) != 0;
    return NULL;
}

static void free_nonce_signature(struct auth *a)
{
    free(a->proof);
    a->proof = NULL;
    a->key = a->sig = SLICE_EMPTY;
}

/* [job] */
static bool is_nonce_signed_by(const struct auth *a, slice key)
{
    return nkey_verify_for_purpose(key, a->is_leaf ? NKEY_FOR_LEAF : NKEY_FOR_CLIENT,
                                   slice_make(a->nonce, a->nonce_len), a->sig);
}

static enum auth_verdict check_signature(struct auth *a, const struct accounts *t,
                                         const struct auth_request *req, const struct user *u,
                                         struct epoch_reader *r)
{
    struct nkey_public key;
    if (a->verdict != AUTH_OK)
        return a->verdict;
    const char *why = !nkey_read_public(u->name, &key) ? "User nkey not valid"
                      : !accounts_allow_algorithms(t, 1u << key.alg)
                          ? "User nkey algorithm not allowed"
                          : copy_nonce_signature(a, req, req->sig, false, u->name);
    if (why != NULL) {
        snprintf(a->debug, sizeof(a->debug), "%s", why);
        drop(a, r);
        return refuse(a);
    }
    a->has_secret = true;
    a->kind = WORK_SIGNATURE;
    a->verdict = AUTH_WORK;
    return a->verdict;
}

/* ---- proxies ---- */

/* Comes it through a proxy, and a trusted one? AUTH_OK: go on; a signature is verified by a job first. */
static enum auth_verdict check_proxy(struct auth *a, const struct accounts *t, const struct auth_request *req)
{
    struct proxies *proxies = accounts_proxies(t);
    if (req->proxy[0] != '\0') {
        if (!proxies_has(proxies, req->proxy)) /* a reload has removed it */
            return refuse_proxy(a, AUTH_PROXY_NOT_TRUSTED);
        memcpy(a->proxy, req->proxy, sizeof a->proxy);
        return AUTH_OK;
    }
    if (req->proxy_sig.len == 0 || proxies_count(proxies) == 0)
        return AUTH_OK;
    if (copy_nonce_signature(a, req, req->proxy_sig, true, SLICE_EMPTY) != NULL)
        return refuse_proxy(a, AUTH_PROXY_NOT_TRUSTED);
    a->proxies = proxies_ref(proxies);
    a->kind = WORK_PROXY;
    a->verdict = AUTH_WORK;
    return a->verdict;
}

/* The job has ended. */
static enum auth_verdict finish_proxy(struct auth *a)
{
    proxies_unref(a->proxies);
    a->proxies = NULL;
    if (!a->work_ok)
        return refuse_proxy(a, AUTH_PROXY_NOT_TRUSTED);
    a->verdict = AUTH_AGAIN; /* now the client itself */
    return a->verdict;
}

/* ---- certificates ---- */

static bool allowed(const struct user *u, const struct auth_request *req)
{
    return u != NULL && (u->connection_types & req->connection_type) != 0;
}

static const struct user *user_by_dn(const struct accounts *t, const struct auth_request *req)
{
    for (int pass = 0; pass < 2; pass++) {
        const struct user *u;
        for (size_t i = 0; (u = accounts_user_at(t, i)) != NULL; i++) {
            if (!u->is_nkey && allowed(u, req) && cert_dn_matches(req->cert, u->name, pass == 1))
                return u;
        }
    }
    return NULL;
}

static bool is_mqtt(const struct auth_request *req)
{
    return req->connection_type == ACCOUNT_CONN_MQTT || req->connection_type == ACCOUNT_CONN_MQTT_WS;
}

static const struct user *map_certificate(struct auth *a, const struct accounts *t,
                                          const struct auth_request *req)
{
    static const char *const how[] = {[CERT_EMAIL] = "Using email found in cert for auth [",
                                      [CERT_DNS] = "Using SAN found in cert for auth [",
                                      [CERT_URI] = "Using URI found in cert for auth [",
                                      [CERT_DN] = "Using DistinguishedNameMatch for auth [",
                                      [CERT_SUBJECT_DC] = "Using RDNSequence for auth [",
                                      [CERT_SUBJECT] = "Using certificate subject for auth ["};
    struct cert_candidate c;
    if (req->cert == NULL) {
        snprintf(a->debug, sizeof(a->debug), "User required in cert, no TLS connection state");
        return NULL;
    }
    for (size_t i = 0; cert_candidate(req->cert, i, &c); i++) {
        const struct user *u = c.kind == CERT_DN ? user_by_dn(t, req) : accounts_user(t, c.text, false);
        if (!allowed(u, req))
            continue;
        note(a->debug, how[c.kind], c.kind == CERT_DN ? u->name : c.text, "]");
        if (req->user.len > 0)
            note(a->warning, "User ", req->user, " found in connect proto, but user required from cert");
        return u;
    }
    slice name = is_mqtt(req) ? cert_common_name(req->cert) : SLICE_EMPTY; /* as mosquitto names its users */
    const struct user *named = name.len > 0 ? accounts_user(t, name, false) : NULL;
    if (allowed(named, req)) {
        note(a->debug, "Using common name found in cert for auth [", name, "]");
        return named;
    }
    note(a->debug, "User in cert [", cert_subject(req->cert), "], not found");
    return NULL;
}

/* ---- tokens: operator mode ---- */

/* What the accounts say to it, now. */
static enum auth_verdict judge_token(struct auth *a, const struct accounts *t)
{
    const struct auth_request *req = a->request;
    struct login_ask ask = {.user = a->token,
                            .unproven = a->unproven,
                            .connection_type = req->connection_type,
                            .address = req->address,
                            .proxied = a->proxy[0] != '\0',
                            .now = req->now,
                            .seed = req->seed,
                            .before = req->login};
    struct account *account;
    if (a->verdict == AUTH_FETCH)
        a->debug[0] = '\0';
    errno = 0;
    enum login_verdict v = login_judge(&ask, t, &a->login, &account, &a->permissions, a->debug);
    a->no_memory |= errno == ENOMEM;
    a->generation = accounts_generation(t);
    if (v == LOGIN_UNKNOWN) {
        slice wanted = slice_first(login_account(a->token), NKEY_ID_MAX);
        memcpy(a->wanted, wanted.ptr, wanted.len);
        a->wanted[wanted.len] = '\0';
        a->verdict = AUTH_FETCH;
        return a->verdict;
    }
    jwt_unref(a->token);
    a->token = NULL;
    if (v == LOGIN_NO_PROXY)
        return refuse_proxy(a, AUTH_PROXY_REQUIRED);
    if (v != LOGIN_OK) {
        a->reason = v == LOGIN_REVOKED ? AUTH_REVOKED : v == LOGIN_SIGNER ? AUTH_SIGNER : AUTH_BY_CREDENTIALS;
        return refuse(a);
    }
    a->account = account_ref(account);
    a->has_secret = !a->sentinel;
    a->verdict = AUTH_OK;
    if (a->account != NULL)
        return a->verdict;
    permissions_unref(a->permissions); /* removed in this very moment */
    a->permissions = NULL;
    login_drop(&a->login);
    return refuse(a);
}

/* The token and what it has signed are checked by a job; who is in already has shown both. */
static enum auth_verdict by_token(struct auth *a, const struct accounts *t, const struct auth_request *req)
{
    struct jwt *sentinel = trust_sentinel(accounts_trust(t));
    a->request = req;
    if (req->login != NULL) {
        a->token = jwt_ref(req->login->user);
        return judge_token(a, t);
    }
    if (req->no_connect || (req->jwt.len == 0 && sentinel == NULL)) {
        snprintf(a->debug, sizeof a->debug, "Authentication requires a user JWT");
        return refuse(a);
    }
    a->jwt_text = must_malloc(req->jwt.len + 1);
    memcpy(a->jwt_text, slice_ptr(req->jwt), req->jwt.len);
    a->token_text_len = req->jwt.len;
    a->token = sentinel == NULL ? NULL : jwt_ref(sentinel); /* unless it brings a better one */
    a->unproven = copy_nonce_signature(a, req, req->sig, false, SLICE_EMPTY);
    a->kind = WORK_TOKEN;
    a->verdict = AUTH_WORK;
    return a->verdict;
}

/* [job] */
static void read_user_token(struct auth *a)
{
    char err[JWT_ERROR_MAX];
    struct jwt *t = jwt_read_kind(slice_make(a->jwt_text, a->token_text_len), JWT_USER, err);
    if (t == NULL) {
        snprintf(a->debug, sizeof a->debug, "User JWT not valid: %.400s", err);
    } else {
        jwt_unref(a->token);
        a->token = t;
    }
    a->sentinel = t == NULL && a->token != NULL;
    if (a->token == NULL || a->unproven != NULL)
        return;
    if (!nkey_is_id(a->token->subject, CODEC_NKEY_USER))
        a->unproven = "User nkey not valid";
    else if (!is_nonce_signed_by(a, a->token->key))
        a->unproven = "Signature not verified";
}

/* After the job, or when the account has been fetched. */
static enum auth_verdict finish_token(struct auth *a, const struct accounts *t)
{
    free(a->jwt_text);
    a->jwt_text = NULL;
    if (accounts_trust(t) == NULL) { /* a reload has ended operator mode */
        jwt_unref(a->token);
        a->token = NULL;
        a->verdict = AUTH_AGAIN;
        return a->verdict;
    }
    return a->token == NULL ? refuse(a) : judge_token(a, t);
}

/* ---- OIDC tokens ---- */

static bool lacks_proxy(const struct auth *a, bool required)
{
    return required && a->proxy[0] == '\0';
}

/* Returns the configured issuer that any of the credentials is a token of, or NULL. */
static const struct oidc_issuer *find_bearer(const struct accounts *t, const struct auth_request *req,
                                             slice *text)
{
    const slice places[] = {req->token, req->password, req->jwt, req->user};
    for (size_t i = 0; accounts_oidc(t) != NULL && i < countof(places); i++) {
        const struct oidc_issuer *issuer = oidc_issuer_of(accounts_oidc(t), places[i]);
        *text = places[i];
        if (issuer != NULL)
            return issuer;
    }
    return NULL;
}

bool auth_has_bearer(const struct accounts *t, const struct auth_request *req)
{
    slice text;
    return find_bearer(t, req, &text) != NULL;
}

static enum auth_verdict refuse_bearer(struct auth *a, enum auth_refusal refusal, const char *why)
{
    a->refusal = refusal;
    snprintf(a->debug, sizeof a->debug, "%s", why);
    return refuse(a);
}

static enum auth_verdict by_bearer(struct auth *a, const struct accounts *t, const struct auth_request *req,
                                   const struct oidc_issuer *issuer, slice text)
{
    a->reason = AUTH_OIDC;
    if (issuer == NULL)
        return refuse_bearer(a, AUTH_TOKEN_CLAIMS, "its issuer is no longer configured");
    if (req->oidc_keys == NULL)
        return refuse_bearer(a, AUTH_TOKEN_UNFIT, "only clients may log in with one");
    if (req->tls_map)
        return refuse_bearer(a, AUTH_TOKEN_UNFIT,
                             "this listener has verify_and_map, so a certificate must name the user");
    struct oidc_keys *keys = req->oidc_keys->keys(req->oidc_keys, issuer);
    a->bearer_keys = oidc_keys_fingerprint(keys);
    a->bearer = oidc_token_new(text, issuer, keys);
    a->no_memory = a->bearer == NULL;
    if (a->no_memory)
        return refuse(a);
    a->bearer_issuer = (size_t)(issuer - accounts_oidc(t)->issuers);
    a->bearer_lane = hash_bytes(issuer->name, 0);
    a->request = req;
    a->kind = WORK_OIDC;
    a->verdict = AUTH_WORK;
    return a->verdict;
}

/* Compiles an OIDC login's permissions into *out, which stays NULL if nothing is restricted. Returns false on
 * allocation failure, or if a claim does not fit the rule. The reason is recorded in a->bearer. */
static bool compile_permissions(struct auth *a, const struct oidc_rule *rule,
                                const struct oidc_issuer *issuer, enum callout_role role,
                                struct permissions **out)
{
    struct permissions_config config = {};
    const bool has_rules = rule->user.permissions != NULL || rule->adds_up;
    *out = NULL;
    if (!has_rules && role == CALLOUT_ELSEWHERE)
        return true;
    if (has_rules && !oidc_permissions_for(rule, issuer, a->bearer, &config))
        return false;
    config.seed = a->request->seed;
    void *deny = callout_add_deny_entries(&config, role);
    *out = permissions_new(&config, NULL);
    free(deny);
    return *out != NULL || oidc_token_refuse(a->bearer, "its permissions cannot be compiled");
}

static enum auth_verdict judge_bearer(struct auth *a, const struct accounts *t,
                                      const struct oidc_issuer *issuer)
{
    struct oidc_token *token = a->bearer;
    struct permissions *permissions;
    a->oidc.keys_time = token->keys_time;
    a->oidc.unknown_key = token->proof == OIDC_NO_KEY;
    a->oidc.stale = token->proof != OIDC_PROVEN ? issuer : NULL;
    if (!oidc_token_accept(token, issuer, a->request->now) && !token->only_expired)
        return refuse_bearer(a, token->claims == NULL ? AUTH_TOKEN_SIGNATURE : AUTH_TOKEN_CLAIMS,
                             token->reason);
    const struct oidc_rule *rule = oidc_rule_for(issuer, token);
    if (rule == NULL)
        return refuse_bearer(a, AUTH_TOKEN_NO_RULE, token->reason);
    struct account *account = accounts_find(t, rule->user.account);
    if (account == NULL)
        return refuse_bearer(a, AUTH_TOKEN_UNFIT, "the account of its rule does not exist");
    if ((rule->user.connection_types & a->request->connection_type) == 0)
        return refuse_bearer(a, AUTH_TOKEN_UNFIT, "its rule does not allow this connection type");
    if (lacks_proxy(a, rule->user.proxy_required))
        return refuse_bearer(a, AUTH_TOKEN_UNFIT, "its rule requires a proxy");
    const enum callout_role role =
        accounts_has_callout_service(t, account) ? CALLOUT_GUEST : CALLOUT_ELSEWHERE;
    if (!compile_permissions(a, rule, issuer, role, &permissions))
        return refuse_bearer(a, AUTH_TOKEN_UNFIT, token->reason);
    if (token->only_expired) { /* It is judged last, because only a token that lacks nothing else is retried.
                                */
        refuse_bearer(a, AUTH_TOKEN_EXPIRED, token->reason);
    } else if (accept(a, account, permissions, NULL) == AUTH_OK) {
        /* The rate limits must not confuse it with a configured user, or with another issuer's. */
        snprintf(a->oidc.identity, sizeof a->oidc.identity, "%016" PRIx64 "%.*s", a->bearer_lane,
                 (int)token->user.len, (const char *)token->user.ptr);
        a->user = slice_str(a->oidc.identity);
        a->has_secret = true;
        a->rate = rule->user.rate;
        a->login = (struct login){.expires = token->expires, .oidc_rule = rule->fingerprint};
    }
    permissions_unref(permissions);
    return a->verdict;
}

/* The issuer may have withdrawn the token's key while the job ran. */
static bool has_other_keys(const struct auth *a, const struct oidc_issuer *issuer)
{
    struct oidc_keys *keys = a->request->oidc_keys->keys(a->request->oidc_keys, issuer);
    bool other = oidc_keys_fingerprint(keys) != a->bearer_keys;
    oidc_keys_unref(keys);
    return other;
}

/* Adds to a refusal's reason whose token it is. Only a right signature vouches for the user's name. */
static void name_refused(struct auth *a, const struct oidc_issuer *issuer)
{
    const size_t len = strlen(a->debug);
    const struct oidc_value *user = oidc_token_claim(a->bearer, issuer, issuer->user_claim);
    snprintf(a->debug + len, sizeof a->debug - len, " (issuer %s%s%s)", oidc_quote(issuer->name).text,
             user != NULL ? ", user " : "", user != NULL ? oidc_quote(user->text).text : "");
}

static enum auth_verdict finish_bearer(struct auth *a, const struct accounts *t)
{
    if (a->generation != accounts_generation(t) ||
        has_other_keys(a, &accounts_oidc(t)->issuers[a->bearer_issuer]))
        a->verdict = AUTH_AGAIN;
    else if (judge_bearer(a, t, &accounts_oidc(t)->issuers[a->bearer_issuer]) == AUTH_REFUSED)
        name_refused(a, &accounts_oidc(t)->issuers[a->bearer_issuer]);
    a->no_memory |= arena_failed(a->bearer->arena);
    oidc_token_free(a->bearer);
    a->bearer = NULL;
    return a->verdict;
}

/* ---- the order of the checks ---- */

/* Nothing that the fallback to a password user forbids was sent. */
static bool sent_nothing(const struct auth_request *req)
{
    return req->user.len == 0 && req->password.len == 0 && req->token.len == 0;
}

static enum auth_verdict by_nkey(struct auth *a, const struct accounts *t, const struct auth_request *req,
                                 const struct user *u, const struct user *no_auth, struct epoch_reader *r)
{
    if (!allowed(u, req))
        return refuse(a);
    if (lacks_proxy(a, u->proxy_required))
        return refuse_proxy(a, AUTH_PROXY_REQUIRED);
    accept_user(a, u);
    if (u != no_auth)
        return check_signature(a, t, req, u, r);
    a->no_auth = req->nkey.len == 0;
    a->unnamed = a->no_auth ? u : NULL;
    return a->verdict;
}

static enum auth_verdict by_certificate(struct auth *a, const struct accounts *t,
                                        const struct auth_request *req, struct epoch_reader *r)
{
    const struct user *u = map_certificate(a, t, req);
    if (u == NULL)
        return refuse(a);
    if (lacks_proxy(a, u->proxy_required))
        return refuse_proxy(a, AUTH_PROXY_REQUIRED);
    accept_user(a, u);
    a->certificate = true;
    a->unnamed = u;
    /* Many devices cannot be configured without a password. It counts only if the user has one. */
    return check_against_either_password(a, u->password, u->second_password,
                                         is_mqtt(req) && u->password.len == 0 ? SLICE_EMPTY : req->password,
                                         r);
}

static enum auth_verdict by_user(struct auth *a, const struct auth_request *req, const struct user *u,
                                 const struct user *no_auth, struct epoch_reader *r)
{
    if (!allowed(u, req))
        return refuse(a);
    if (lacks_proxy(a, u->proxy_required))
        return refuse_proxy(a, AUTH_PROXY_REQUIRED);
    if (u->cert_only && u != no_auth) {
        note(a->debug, "User ", u->name, " requires a client certificate");
        return refuse(a);
    }
    accept_user(a, u);
    /* The fallback takes the configured password for the one sent, a hash as it stands: as in Go it then
     * never matches. */
    a->no_auth = req->user.len == 0;
    a->unnamed = a->no_auth ? u : NULL;
    if (a->no_auth && u->bcrypt) {
        drop(a, r);
        return refuse(a);
    }
    return a->no_auth ? a->verdict
                      : check_against_either_password(a, u->password, u->second_password, req->password, r);
}

static bool has_own(const struct auth_request *req)
{
    return req->own != NULL && req->own->on;
}

static enum auth_verdict by_single(struct auth *a, const struct accounts *t, const struct auth_request *req,
                                   struct epoch_reader *r)
{
    struct accounts_single one = *accounts_single(t);
    if (has_own(req)) {
        one.user = req->own->user;
        one.password = req->own->password;
        one.token = req->own->token;
    }
    if (lacks_proxy(a, one.proxy_required))
        return refuse_proxy(a, AUTH_PROXY_REQUIRED);
    if (one.token.len > 0) {
        accept(a, accounts_global(t), NULL, NULL);
        return check_against_either_password(a, one.token, SLICE_EMPTY, req->token, r);
    }
    if (one.user.len == 0 || !same_bytes(one.user, req->user))
        return refuse(a);
    accept(a, accounts_global(t), NULL, NULL);
    a->user = one.user;
    return check_against_either_password(a, one.password, SLICE_EMPTY, req->password, r);
}

static const struct user *no_auth_user(const struct accounts *t, const struct auth_request *req)
{
    if (!has_own(req))
        return accounts_no_auth(t);
    const struct user *u = accounts_user(t, req->own->no_auth_user, false);
    return u != NULL ? u : accounts_user(t, req->own->no_auth_user, true);
}

enum auth_verdict auth_begin(struct auth *a, const struct accounts *t, const struct auth_request *req,
                             struct epoch_reader *r)
{
    const struct user *no_auth = no_auth_user(t, req);
    slice bearer = SLICE_EMPTY;
    memset(a, 0, sizeof(*a));
    a->generation = accounts_generation(t);
    if (check_proxy(a, t, req) != AUTH_OK)
        return a->verdict;
    const struct oidc_issuer *issuer = find_bearer(t, req, &bearer);
    if (issuer != NULL || req->only_oidc)
        return by_bearer(a, t, req, issuer, bearer);
    if (!accounts_auth_required(t) && !has_own(req))
        return accept(a, accounts_global(t), NULL, NULL);
    if (accounts_trust(t) != NULL)
        return by_token(a, t, req);
    if (req->no_connect && (no_auth == NULL || no_auth->is_nkey))
        return refuse(a);

    if (accounts_has_nkeys(t)) {
        if (req->nkey.len > 0)
            return by_nkey(a, t, req, accounts_user(t, req->nkey, true), no_auth, r);
        if (no_auth != NULL && no_auth->is_nkey && sent_nothing(req))
            return by_nkey(a, t, req, no_auth, no_auth, r);
    }
    if (accounts_has_users(t)) {
        if (req->tls_map)
            return by_certificate(a, t, req, r);
        if (req->user.len > 0)
            return by_user(a, req, accounts_user(t, req->user, false), no_auth, r);
        if (no_auth != NULL && !no_auth->is_nkey && sent_nothing(req))
            return by_user(a, req, no_auth, no_auth, r);
    }
    return by_single(a, t, req, r);
}

enum auth_verdict auth_begin_as(struct auth *a, const struct accounts *t, const struct auth_request *req,
                                const struct user *u, struct epoch_reader *r)
{
    memset(a, 0, sizeof(*a));
    a->generation = accounts_generation(t);
    if (check_proxy(a, t, req) != AUTH_OK)
        return a->verdict;
    return u != NULL && u->is_nkey ? by_nkey(a, t, req, u, NULL, r) : by_user(a, req, u, NULL, r);
}

enum auth_verdict auth_begin_open(struct auth *a, const struct accounts *t, const struct auth_request *req,
                                  struct account *account)
{
    memset(a, 0, sizeof(*a));
    a->generation = accounts_generation(t);
    if (check_proxy(a, t, req) != AUTH_OK)
        return a->verdict;
    return account == NULL ? refuse(a) : accept(a, account, NULL, NULL);
}

static void verify_password(struct auth *a)
{
    const slice given = slice_make(a->password, a->password_len);
    a->is_second = !auth_hash_matches(a->hash[0], given);
    a->work_ok = !a->is_second || auth_hash_matches(a->hash[1], given);
}

void auth_work(struct auth *a)
{
    errno = 0;
    if (a->kind == WORK_BCRYPT)
        verify_password(a);
    else if (a->kind == WORK_SIGNATURE)
        a->work_ok = is_nonce_signed_by(a, a->key);
    else if (a->kind == WORK_TOKEN)
        read_user_token(a);
    else if (a->kind == WORK_OIDC)
        oidc_token_verify(a->bearer);
    a->no_memory = errno == ENOMEM;
    if (a->kind != WORK_PROXY)
        return;
    const char *signer = proxies_signer(a->proxies, slice_make(a->nonce, a->nonce_len), a->sig);
    a->work_ok = signer != NULL;
    if (signer != NULL)
        memcpy(a->proxy, signer, sizeof a->proxy);
}

bool auth_password_digest(const struct auth *a, uint8_t digest[AUTH_DIGEST])
{
    char both[sizeof a->hash + sizeof a->password];
    if (a->kind != WORK_BCRYPT)
        return false;
    const size_t len = sizeof a->hash;
    memcpy(both, a->hash, len);
    memcpy(both + len, a->password, a->password_len);
    bool ok = EVP_Digest(both, len + a->password_len, digest, NULL, EVP_sha256(), NULL) == 1;
    OPENSSL_cleanse(both, sizeof both);
    return ok;
}

/* Returns the string after a JSON key, or an empty slice. It is no parser: a wrong result costs only
 * fairness. */
static slice peek_string(slice json, const char *key)
{
    const uint8_t *at = memmem(json.ptr, json.len, key, strlen(key));
    slice rest = at == NULL ? SLICE_EMPTY : slice_from(json, (size_t)(at - json.ptr) + strlen(key));
    at = rest.len == 0 ? NULL : memchr(rest.ptr, '"', rest.len);
    return at == NULL ? SLICE_EMPTY
                      : slice_first(slice_from(rest, (size_t)(at - rest.ptr) + 1), CODEC_NKEY_PUBLIC);
}

uint64_t auth_tenant(const struct auth *a)
{
    enum { PEEK_MAX = 2048 }; /* characters of the payload */
    if (a->account != NULL)
        return a->account->id;
    if (a->kind == WORK_OIDC)
        return a->bearer_lane;
    const char *dot = a->kind == WORK_TOKEN ? memchr(a->jwt_text, '.', a->token_text_len) : NULL;
    if (dot == NULL)
        return 0;
    slice payload = slice_first(
        slice_from(slice_make(a->jwt_text, a->token_text_len), (size_t)(dot - a->jwt_text) + 1), PEEK_MAX);
    const uint8_t *end = payload.len == 0 ? NULL : memchr(payload.ptr, '.', payload.len);
    uint8_t json[PEEK_MAX];
    size_t len = 0, error_at;
    if (end != NULL)
        payload.len = (size_t)(end - payload.ptr);
    if (!codec_base64_decode(payload, CODEC_BASE64_URL_RAW, json, &len, &error_at))
        return 0;
    slice name = peek_string(slice_make(json, len), "\"issuer_account\"");
    return hash_bytes(name.len > 0 ? name : peek_string(slice_make(json, len), "\"iss\""), 0);
}

bool auth_work_passed(const struct auth *a)
{
    return a->work_ok;
}

void auth_mark_already_verified(struct auth *a, bool is_second)
{
    a->is_second = is_second;
    a->work_ok = true;
}

bool auth_work_is_short(const struct auth *a)
{
    return a->kind == WORK_SIGNATURE && nkey_alg_of(a->key) == NKEY_CLASSICAL;
}

enum auth_verdict auth_finish(struct auth *a, const struct accounts *t, struct epoch_reader *r)
{
    free_nonce_signature(a);
    if (a->verdict == AUTH_FETCH || (a->verdict == AUTH_WORK && a->kind == WORK_TOKEN))
        return finish_token(a, t);
    if (a->verdict != AUTH_WORK)
        return a->verdict;
    if (a->kind == WORK_PROXY)
        return finish_proxy(a);
    if (a->kind == WORK_OIDC)
        return finish_bearer(a, t);
    if (a->generation != accounts_generation(t)) {
        drop(a, r);
        a->verdict = AUTH_AGAIN;
    } else if (!a->work_ok) {
        if (a->kind == WORK_SIGNATURE)
            snprintf(a->debug, sizeof(a->debug), "Signature not verified");
        drop(a, r);
        a->verdict = AUTH_REFUSED;
    } else {
        a->verdict = AUTH_OK;
    }
    OPENSSL_cleanse(a->password, sizeof(a->password));
    return a->verdict;
}

void auth_cancel(struct auth *a, struct epoch_reader *r)
{
    if (a->verdict == AUTH_OK || a->verdict == AUTH_WORK)
        drop(a, r);
    free_nonce_signature(a);
    login_drop(&a->login);
    jwt_unref(a->token);
    free(a->jwt_text);
    a->token = NULL;
    a->jwt_text = NULL;
    oidc_token_free(a->bearer);
    a->bearer = NULL;
    proxies_unref(a->proxies);
    a->proxies = NULL;
    a->verdict = AUTH_REFUSED;
    OPENSSL_cleanse(a->password, sizeof(a->password));
}

slice auth_verified_name(const struct auth *a, const struct accounts *t)
{
    const struct jwt *user = a->login.user;
    /* With an auth callout, the JWT's subject is a one-time key, which does not identify the user. */
    if (user != NULL)
        return user->name.len > 0 || a->login.called_out ? user->name : user->subject;
    if (a->reason == AUTH_OIDC)
        return auth_oidc_user(a);
    return accounts_is_hidden_user(t, a->user) ? SLICE_EMPTY : a->user;
}
