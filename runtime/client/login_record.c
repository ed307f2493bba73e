#include "client/login_record.h"

#include "account/callout.h"
#include "account/claimed.h"
#include "account/loader.h"
#include "account/oidc/rules.h"
#include "account/read_rules.h"
#include "client/client_private.h"
#include "client/urls.h"
#include "delivery/client_info.h"

#include <inttypes.h>
#include <midge/json.h>
#include <openssl/evp.h>
#include <sodium.h>
#include <stdio.h>

struct stored_jwt {
    slice account, user, signer; /* The signer is empty if it is the account. */
    int64_t issued;
    uint64_t scope; /* a digest of the signing key's scope; 0: it has none */
    bool bearer;    /* the account must allow bearer JWTs */
    bool defaults;  /* The user has no permissions of its own, so the account's default permissions apply. */
};

/* Every member is optional. */
struct record {
    /* The user JWT that applies to the connection, and the JWT that the client presented to an auth callout
     * (`user` and `presented` of struct login). */
    struct stored_jwt jwt, presented;
    bool has_jwt, has_presented;
    bool anonymous;    /* the server required no login */
    slice callout;     /* the issuer of the configured auth callout */
    bool defaults;     /* The auth callout gave no permissions, so the account's defaults apply. */
    uint64_t oidc;     /* the fingerprint of the rule that admitted an OIDC token */
    slice nkey;        /* The public nkey, if the client logged in as an nkey user of the configuration. */
    uint64_t password; /* a keyed digest of the configured name, and password or token */
    /* A digest of the key with which `password` was computed, by which a server recognizes whether it has
     * that key. */
    uint64_t key;
    uint64_t hashed; /* a digest of the name and the bcrypt hash, which any server with that hash can match */
    uint64_t site;   /* a digest of the site's name; 0: it has none */
    /* The server that wrote the record keeps its digest keys across restarts. This is false in records of
     * release 0.6.0, whose key for plaintext passwords was lost when the process ended. */
    bool lasting;
};

#define ROW(T, member, kind) \
    CODEC_JSON_FIELD(struct T, member, #member, CODEC_JSON_T_##kind, CODEC_JSON_OMIT_EMPTY)

static const struct codec_json_field jwt_fields[] = {
    ROW(stored_jwt, account, STRING), ROW(stored_jwt, user, STRING), ROW(stored_jwt, signer, STRING),
    ROW(stored_jwt, issued, INT),     ROW(stored_jwt, scope, UINT),  ROW(stored_jwt, bearer, BOOL),
    ROW(stored_jwt, defaults, BOOL),
};
static const struct codec_json_table jwt_table = CODEC_JSON_TABLE("jwt", struct stored_jwt, jwt_fields);

static const struct codec_json_field record_fields[] = {
    CODEC_JSON_FIELD_OBJECT(struct record, jwt, has_jwt, "jwt", CODEC_JSON_OMIT_EMPTY, &jwt_table),
    CODEC_JSON_FIELD_OBJECT(struct record, presented, has_presented, "presented", CODEC_JSON_OMIT_EMPTY,
                            &jwt_table),
    ROW(record, anonymous, BOOL),
    ROW(record, callout, STRING),
    ROW(record, defaults, BOOL),
    ROW(record, oidc, UINT),
    ROW(record, nkey, STRING),
    ROW(record, password, UINT),
    ROW(record, key, UINT),
    ROW(record, hashed, UINT),
    ROW(record, site, UINT),
    ROW(record, lasting, BOOL),
};
static const struct codec_json_table record_table = CODEC_JSON_TABLE("login", struct record, record_fields);

static const char no_memory[] = "out of memory", forbidden[] = "its user may no longer publish there";

/* ---- digests ---- */

/* Stores the first 64 bits of the SHA-256 of the parts, each with a NUL after it. Returns false on allocation
 * failure. */
static bool digest(const slice *parts, size_t count, uint64_t *out)
{
    uint8_t bytes[EVP_MAX_MD_SIZE];
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool ok = ctx != NULL && EVP_DigestInit_ex(ctx, EVP_sha256(), NULL) == 1;
    for (size_t i = 0; ok && i < count; i++)
        ok = EVP_DigestUpdate(ctx, slice_ptr(parts[i]), parts[i].len) == 1 &&
             EVP_DigestUpdate(ctx, "", 1) == 1;
    ok = ok && EVP_DigestFinal_ex(ctx, bytes, NULL) == 1;
    EVP_MD_CTX_free(ctx);
    *out = 0;
    for (size_t i = 0; ok && i < sizeof *out; i++)
        *out = *out << 8 | bytes[i];
    return ok;
}

static bool digest_scope(const struct claim_signer *signer, uint64_t *out)
{
    *out = 0;
    return signer == NULL || !signer->scoped || digest(&signer->scope, 1, out);
}

static bool digest_site(struct client_host *h, bool is_leaf, uint64_t *out)
{
    struct codec_info info = {0};
    client_urls_fill(h, false, &info);
    *out = 0;
    return !is_leaf ||
           digest(info.cluster.len > 0 ? &info.cluster : &client_settings(h)->info.server_name, 1, out);
}

struct credentials {
    slice name, secret;
};

/* Returns the credentials of this user, or for NULL the single ones that apply to MQTT clients. */
static struct credentials credentials_of(struct client_host *h, const struct user *u, bool is_second)
{
    const struct auth_own *own = &client_settings(h)->mqtt.auth;
    const struct accounts_single *single = accounts_single(accounts_now(&h->accounts));
    if (u != NULL)
        return (struct credentials){u->name, is_second ? u->second_password : u->password};
    if (own->on)
        return (struct credentials){own->user, own->token.len > 0 ? own->token : own->password};
    return (struct credentials){single->user, single->token.len > 0 ? single->token : single->password};
}

void login_record_add_digest_key(struct client_host *h, slice id, bool is_own)
{
    /* A volume ID has only 47 random bits, so many hash rounds make it expensive to guess the ID. */
    enum { ROUNDS = 4096 };
    uint8_t state[crypto_hash_sha256_BYTES];
    uint64_t secret = 0;
    crypto_hash_sha256(state, id.ptr, id.len);
    for (int i = 0; i < ROUNDS; i++)
        crypto_hash_sha256(state, state, sizeof state);
    for (size_t i = 0; i < sizeof secret; i++)
        secret = secret << 8 | state[i];
    const size_t at = is_own ? 0 : 1 + atomic_fetch_add(&h->peer_secrets, 1) % (LOGIN_SECRETS_MAX - 1);
    atomic_store(&h->login_secrets[at], secret);
}

/* The keys that a password's digest can use. */
enum {
    /* The server's name, for a bcrypt password. It need not be secret, as bcrypt's salt prevents guessing. */
    KEY_OF_NAME,
    KEY_OF_PROCESS,    /* a secret of this process, for a plaintext password on a server without a store */
    KEY_OF_OWN_VOLUME, /* login_secrets[0]; higher values select the secrets of other servers */
    KEYS = KEY_OF_OWN_VOLUME + LOGIN_SECRETS_MAX
};

static uint64_t volume_secret_for_digest_key(struct client_host *h, unsigned key)
{
    return key < KEY_OF_OWN_VOLUME ? 0 : atomic_load(&h->login_secrets[key - KEY_OF_OWN_VOLUME]);
}

/* Computes the record's digests: r->key from the secret that `key` selects, and r->password from that secret
 * plus the credentials. With KEY_OF_NAME, r->hashed is a digest of just the credentials. Returns false on
 * allocation failure. */
static bool digest_password(struct client_host *h, struct credentials c, unsigned key, struct record *r)
{
    char secret[sizeof(uint64_t) * 2 + 1];
    snprintf(secret, sizeof secret, "%016" PRIx64, volume_secret_for_digest_key(h, key));
    const slice parts[] = {key == KEY_OF_NAME      ? client_settings(h)->info.server_name
                           : key == KEY_OF_PROCESS ? slice_make(h->seed, CODEC_NKEY_KEY)
                                                   : slice_str(secret),
                           c.name, c.secret};
    r->hashed = 0;
    return digest(parts, 1, &r->key) && digest(parts, 3, &r->password) &&
           (key != KEY_OF_NAME || digest(parts + 1, 2, &r->hashed));
}

static unsigned choose_password_digest_key(struct client_host *h, slice password)
{
    if (accounts_is_bcrypt(password))
        return KEY_OF_NAME;
    return volume_secret_for_digest_key(h, KEY_OF_OWN_VOLUME) != 0 ? KEY_OF_OWN_VOLUME : KEY_OF_PROCESS;
}

/* Returns whether MQTT clients need credentials, or get a `no_auth_user` of the configuration. */
static bool requires_login(struct client_host *h, const struct accounts *t)
{
    const struct user *u = accounts_no_auth(t);
    return client_settings(h)->mqtt.auth.on ||
           (accounts_auth_required(t) && (u == NULL || !accounts_is_hidden_user(t, u->name)));
}

/* ---- writing ---- */

static bool describe_jwt(const struct jwt *user, const struct jwt *account, bool called_out,
                         struct stored_jwt *out)
{
    const struct claim_signer *signer = jwt_find_signing_key(account, user->issuer);
    const struct claim_user_limits *limits =
        signer != NULL && signer->scoped ? &signer->template : &user->user.limits;
    *out =
        (struct stored_jwt){.account = account->subject,
                            .user = user->subject,
                            .signer = slice_eq(user->issuer, account->subject) ? SLICE_EMPTY : user->issuer,
                            .issued = user->issued,
                            .bearer = limits->bearer && !called_out,
                            .defaults = !claimed_has_rules(&limits->permissions)};
    return digest_scope(signer, &out->scope);
}

static bool describe_login(const struct login *l, struct record *r)
{
    r->has_jwt = l->account != NULL;
    r->has_presented = l->presented != NULL;
    r->callout = r->has_jwt ? SLICE_EMPTY : l->user->issuer;
    r->defaults = !r->has_jwt && !claimed_has_rules(&l->user->user.limits.permissions);
    return (l->account == NULL || describe_jwt(l->user, l->account, l->called_out, &r->jwt)) &&
           (l->presented == NULL || describe_jwt(l->presented, l->presented_account, false, &r->presented));
}

static bool describe_configured(const struct client *c, struct record *r, bool *configured)
{
    const struct accounts *t = accounts_now(&c->host->accounts);
    const struct codec_connect said = client_options_so_far(c);
    /* The hidden user of clients without credentials has another name in each process. */
    r->anonymous = accounts_is_hidden_user(t, said.user) || !client_auth_required(c, t);
    if (r->anonymous)
        return true;
    if (said.nkey.len > 0 && accounts_has_nkeys(t)) {
        r->nkey = said.nkey;
        return true;
    }
    const struct user *u = accounts_user(t, said.user, false);
    const struct credentials credentials = credentials_of(c->host, u, c->principal.has_second_password);
    *configured = u != NULL;
    r->lasting = credentials.secret.len > 0;
    return credentials.secret.len == 0 ||
           digest_password(c->host, credentials, choose_password_digest_key(c->host, credentials.secret), r);
}

bool login_record_write(const struct client *c, bool is_leaf, struct codec_out *out, bool *configured)
{
    const struct login *login = client_login_of(c);
    struct codec_json_writer w = codec_json_writer_on(out);
    struct record r = {.has_jwt = false};
    *configured = false;
    if (principal_oidc_login(&c->principal) != NULL)
        r.oidc = principal_oidc_login(&c->principal)->oidc_rule;
    else if (!(login != NULL ? describe_login(login, &r) : describe_configured(c, &r, configured)))
        return false;
    if (!digest_site(c->host, is_leaf, &r.site))
        return false;
    codec_json_write(&w, &record_table, &r);
    return codec_out_ok(out);
}

bool login_record_digest_user_and_permissions(const struct client *c, uint64_t *user, uint64_t *reader)
{
    const struct login *login = client_login_of(c);
    const struct codec_connect said = client_options_so_far(c);
    const slice rules = read_rules_of(c->principal.perms);
    /* A client with a JWT or an nkey can claim any user name, so the key identifies it instead. */
    const slice name = login != NULL && !login->called_out ? login->user->subject
                       : said.nkey.len > 0                 ? said.nkey
                                                           : said.user;
    *user = 0;
    return (name.len == 0 || digest(&name, 1, user)) && digest(&rules, 1, reader);
}

/* ---- checking ---- */

static const char *check_default_permissions(const struct login_record_check *c,
                                             const struct account_claims *a)
{
    bool none;
    uint64_t seed;
    env_random(c->host->env, &seed, sizeof seed);
    struct permissions *p =
        claimed_permissions(&a->defaults, claimed_callout_role(a, SLICE_EMPTY), seed, &none);
    if (p == NULL && !none)
        return "the account's default permissions cannot be compiled";
    bool allowed = permissions_publish(p, NULL, c->subject);
    permissions_unref(p);
    return allowed ? NULL : forbidden;
}

/* Returns why the stored JWT's user may no longer publish, or NULL. The check is marked incomplete if the
 * account cannot be loaded. */
static const char *check_jwt_user(struct login_record_check *c, const struct accounts *t,
                                  const struct stored_jwt *j, bool gives_permissions)
{
    struct trust *trust = accounts_trust(t);
    const struct jwt *account = trust == NULL ? NULL : accounts_claims(t, j->account);
    uint64_t scope;
    if (account == NULL) {
        c->incomplete = true;
        return NULL;
    }
    const struct claim_signer *signer;
    const bool has_signer =
        trust_key_may_sign_users(trust, account, j->signer.len > 0 ? j->signer : j->account, &signer);
    if (!trust_allows_account(trust, j->account) || !trust_operator_has_signed(trust, account))
        return "its account is no longer trusted";
    if (login_is_revoked(&account->account.revocations, j->user, j->issued))
        return "its user was revoked";
    if (!digest_scope(signer, &scope))
        return no_memory;
    if (scope != j->scope || !has_signer)
        return "its user's signing key was removed or has another scope";
    if (j->bearer && account->account.limits.disallow_bearer)
        return "its account no longer allows bearer JWTs";
    return gives_permissions && j->defaults ? check_default_permissions(c, &account->account) : NULL;
}

/* Returns `why` for a user or issuer that this server lacks, unless the login was at another site. */
static const char *refuse_unknown(struct login_record_check *c, const struct record *r, const char *why)
{
    uint64_t site;
    if (!digest_site(c->host, c->is_leaf, &site))
        return no_memory;
    c->incomplete = c->record.len > 0 && r->site != site;
    return c->incomplete ? NULL : why;
}

static const char *check_callout_user(struct login_record_check *c, const struct accounts *t,
                                      const struct record *r)
{
    const struct callout_config *callout = accounts_callout(t);
    char id[NKEY_ID_MAX];
    if (callout == NULL || !slice_eq(nkey_id(callout->issuer, id), r->callout))
        return refuse_unknown(c, r, "the auth callout was removed or has another issuer");
    return !r->defaults ||
                   permissions_publish(accounts_callout_default_perms(t, c->account), NULL, c->subject)
               ? NULL
               : forbidden;
}

/* Returns a reason if the user's password has changed since the login, or NULL. Only a server that has the
 * key of the record's digest can notice a change. Otherwise the check is marked incomplete. */
static const char *check_one_password(struct login_record_check *c, struct credentials credentials,
                                      const struct record *r)
{
    for (unsigned key = 0; r->key != 0 && key < KEYS; key++) {
        struct record now;
        if (key >= KEY_OF_OWN_VOLUME && volume_secret_for_digest_key(c->host, key) == 0)
            continue;
        if (!digest_password(c->host, credentials, key, &now))
            return no_memory;
        if (key == KEY_OF_NAME && now.hashed == r->hashed)
            return NULL;
        if (now.key == r->key)
            return now.password == r->password ? NULL : "its user has another password";
    }
    c->incomplete |= r->key != 0 || credentials.secret.len > 0;
    return NULL;
}

/* Compares the recorded password with the user's first and second one. Returns NULL after a match, or else
 * the reason to refuse. If a comparison is impossible here, it sets c->incomplete and returns NULL. */
static const char *check_password(struct login_record_check *c, const struct user *u, const struct record *r)
{
    const bool was_incomplete = c->incomplete, has_second = u != NULL && u->second_password.len > 0;
    const char *reason = NULL;
    bool is_unknown = false;
    for (int second = 0; second <= has_second; second++) {
        c->incomplete = false;
        reason = check_one_password(c, credentials_of(c->host, u, second), r);
        if (reason == NULL && !c->incomplete) {
            c->incomplete = was_incomplete;
            return NULL;
        }
        is_unknown |= c->incomplete;
    }
    c->incomplete = was_incomplete || is_unknown;
    return is_unknown ? NULL : reason;
}

static bool may_publish(const struct user *u, slice subject)
{
    return (u->connection_types & (ACCOUNT_CONN_MQTT | ACCOUNT_CONN_MQTT_WS)) != 0 &&
           permissions_publish(u->permissions, NULL, subject);
}

static const char *check_configured_user(struct login_record_check *c, const struct accounts *t,
                                         const struct record *r)
{
    const struct user *u = accounts_user(t, r->nkey.len > 0 ? r->nkey : c->user, r->nkey.len > 0);
    if (u == NULL || u->account != c->account)
        return refuse_unknown(c, r, "the account does not have its user");
    return may_publish(u, c->subject) ? check_password(c, u, r) : forbidden;
}

static const char *check_anonymous(struct login_record_check *c, const struct accounts *t,
                                   const struct record *r)
{
    if (!requires_login(c->host, t))
        return NULL;
    const struct auth_own *own = &client_settings(c->host)->mqtt.auth;
    const struct user *u = own->on ? accounts_user(t, own->no_auth_user, false) : accounts_no_auth(t);
    if (u == NULL && own->on)
        u = accounts_user(t, own->no_auth_user, true);
    if (u == NULL || u->account != c->account)
        return refuse_unknown(c, r, "a login is now required");
    return may_publish(u, c->subject) ? NULL : refuse_unknown(c, r, forbidden);
}

static const char *check_login(struct login_record_check *c, const struct record *r)
{
    const struct accounts *t = accounts_now(&c->host->accounts);
    if (accounts_find(t, c->account->name) != c->account)
        return "its account was removed";
    if (r->has_jwt) {
        const char *why = check_jwt_user(c, t, &r->jwt, true);
        return why == NULL && r->has_presented ? check_jwt_user(c, t, &r->presented, false) : why;
    }
    if (r->callout.len > 0)
        return check_callout_user(c, t, r);
    if (r->oidc != 0)
        return oidc_find_fingerprint(accounts_oidc(t), r->oidc, &(size_t){0}) != NULL
                   ? NULL
                   : refuse_unknown(c, r, "the OIDC rule that admitted its user was changed or removed");
    if (c->configured || r->nkey.len > 0)
        return check_configured_user(c, t, r);
    if (r->anonymous)
        return check_anonymous(c, t, r);
    c->incomplete = r->key == 0 && requires_login(c->host, t); /* An earlier release has stored no login. */
    return check_password(c, NULL, r);
}

/* Parses a login record. The result points into `text` and `room`. */
static bool read_record(slice text, uint8_t room[CLIENT_INFO_ROOM], struct record *r)
{
    struct codec_arena arena = codec_arena_on(room, CLIENT_INFO_ROOM);
    const struct codec_json_options options = {.arena = &arena, .borrow = true};
    struct codec_json_error error;
    *r = (struct record){.has_jwt = false};
    return text.len == 0 || codec_json_read(&record_table, r, text, &options, &error);
}

/* Returns whether the will is allowed although its password cannot be checked: an earlier release wrote the
 * record, and the user still exists. check_login has already verified the permission to publish. */
static bool has_uncheckable_legacy_password(const struct login_record_check *c, const struct record *r)
{
    if (r->lasting || (r->key == 0 && c->record.len > 0) ||
        client_settings(c->host)->hardening.discard_unchecked_wills)
        return false;
    if (c->configured) {
        const struct user *u = accounts_user(accounts_now(&c->host->accounts), c->user, false);
        return u != NULL && u->account == c->account;
    }
    const struct credentials single = credentials_of(c->host, NULL, false);
    return single.secret.len > 0 && (single.name.len == 0 || slice_eq(single.name, c->user));
}

const char *login_record_refusal(struct login_record_check *c)
{
    uint8_t room[CLIENT_INFO_ROOM];
    struct record r;
    if (!read_record(c->record, room, &r))
        return "its login cannot be read";
    const char *why = check_login(c, &r);
    if (why != NULL || !c->incomplete)
        return why;
    why = refuse_unknown(c, &r,
                         r.key != 0 ? "this server cannot check its password: give the user the same bcrypt "
                                      "hash on every server"
                                    : "this server cannot check its user");
    return why != NULL && why != no_memory && has_uncheckable_legacy_password(c, &r) ? NULL : why;
}

bool login_record_is_account_loading(struct client_host *h, slice record)
{
    uint8_t room[CLIENT_INFO_ROOM];
    struct record r;
    return read_record(record, room, &r) && r.has_presented &&
           accounts_can_load(&h->accounts, r.presented.account) &&
           accounts_lookup(&h->accounts, r.presented.account) == NULL &&
           !accounts_is_gone(&h->accounts, r.presented.account);
}
