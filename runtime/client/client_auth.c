/* Authenticates a client: at its CONNECT, at an operation before any CONNECT, and again after a reload. */
#include "account/oidc/keys.h"
#include "base/container_of.h"
#include "client/client_attempt.h"
#include "client/client_view.h"

#include "base/duration.h"
#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

#define RELOAD_RETRY_NS   20000000 /* The delay until a postponed check after a reload is retried. */
#define RELOAD_CHECKS_MAX 64       /* The most checks after a reload that run at once. */
/* The most signatures that a loop verifies itself in one turn. More would delay other clients. */
#define TURN_CHECKS_MAX 4
/* The most waits for an OIDC issuer's keys, of GUESS_DELAY_NS each. Clients give up after 2 s. */
#define KEY_WAITS_MAX 3

/* ---- binding to an account ---- */

void client_unbind(struct client *c)
{
    struct epoch_reader *r = &c->conn.loop->reader;
    principal_end_rate(&c->principal);
    if (c->principal.account != NULL)
        account_unbind(c->principal.account, r);
    c->principal.account = NULL;
    principal_set_permissions(&c->principal, &c->conn.out, NULL);
}

/* Binds the client to the account, and takes over the reference to `perms`. Returns false if the account is
 * at its connection limit. */
bool client_bind(struct client *c, struct account *account, struct permissions *perms)
{
    struct principal *p = &c->principal;
    if (p->account != account) {
        /* The subscriptions and the allowed replies belong to the account that the client leaves. */
        client_drop_all_subs(c);
        outbox_lock(&c->conn.out);
        permissions_replies_free(&p->replies);
        outbox_unlock(&c->conn.out);
        principal_end_rate(p);
    }
    if (p->account == account && !c->authenticated && p->perms == NULL && perms == NULL) {
        client_settings_changed(c);
        return true;
    }
    /* A client that stays in its account keeps its place: when the limit is lowered, the newest are closed.
     */
    bool stays = p->account == account && c->authenticated;
    /* The permissions are replaced in one step, so that a delivery on another loop never finds the client
     * without its deny list. */
    principal_set_permissions(p, &c->conn.out, perms);
    const bool checks_deliveries = principal_must_check_deliveries(account, perms);
    outbox_lock(&c->conn.out);
    p->checks_deliveries = checks_deliveries;
    outbox_unlock(&c->conn.out);
    if (p->account != NULL)
        account_unbind(p->account, &c->conn.loop->reader);
    p->account = NULL;
    if (!(stays ? account_bind_again(account) : account_bind(account))) {
        principal_end_rate(p);
        return false;
    }
    p->account = account;
    client_settings_changed(c);
    return true;
}

void client_set_rate(struct client *c, const struct principal_user *user)
{
    principal_set_rate(&c->principal, &c->conn, accounts_now(&c->host->accounts), user);
}

/* ---- what is checked ---- */

void client_fill_request(struct client *c, struct auth_request *req)
{
    struct codec_connect o = client_options_so_far(c);
    req->user = o.user;
    req->password = o.pass;
    req->token = o.auth_token;
    req->nkey = o.nkey;
    req->sig = o.sig;
    req->proxy_sig = o.proxy_sig;
    req->jwt = o.jwt;
    req->address = c->ip;
    req->now = env_wall_ns(c->host->env) / NS_PER_SECOND;
    if (req->seed == 0) /* A request that is filled again keeps its seed. */
        env_random(c->host->env, &req->seed, sizeof req->seed);
    if (c->proxy != NULL)
        snprintf(req->proxy, sizeof req->proxy, "%s", c->proxy);
    req->tls_map = client_tls_map(c);
    req->own = client_listener(c) != NULL ? &client_listener(c)->auth : NULL;
    req->cert = c->cert;
    req->oidc_keys = c->host->oidc_keys;
}

/* Replaces the result of the server's own check with the auth callout service's decision. */
static void apply_callout_result(struct client *c, struct auth_attempt *t, struct client_callout_result *r)
{
    struct auth *a = &t->auth;
    struct codec_connect o = client_options_so_far(c);
    auth_cancel(a, &c->conn.loop->reader);
    a->reason = r->verdict == LOGIN_NO_PROXY ? AUTH_PROXY_REQUIRED : AUTH_BY_CREDENTIALS;
    a->unnamed = NULL;
    a->certificate = false;
    a->debug[0] = a->warning[0] = '\0';
    if (r->verdict != LOGIN_OK) {
        c->refused_by = r->account; /* The pointer is valid for this turn. */
        return;
    }
    a->has_secret = o.pass.len + o.auth_token.len + o.jwt.len + o.sig.len > 0;
    o.jwt = SLICE_EMPTY;
    if (r->name.len > 0) {
        o.user = r->name;
        o.nkey = o.auth_token = SLICE_EMPTY;
    }
    client_store_options(c, &o);
    a->account = account_ref(r->account);
    a->permissions = r->permissions;
    a->login = r->login;
    a->verdict = AUTH_OK;
    a->generation = accounts_generation(accounts_now(&c->host->accounts));
    if (a->account == NULL) /* The account has just been removed. */
        auth_cancel(a, &c->conn.loop->reader);
}

static void finish_attempt(struct client *c, struct auth_attempt *t);

static void on_callout_result(void *ctx, struct client_callout_result *r)
{
    struct auth_attempt *t = ctx;
    struct client *c = t->client;
    struct epoch_reader *reader = &t->loop->reader;
    if (c == NULL) {
        permissions_unref(r->permissions);
        login_drop(&r->login);
        auth_cancel(&t->auth, reader);
        free(t);
        return;
    }
    c->auth = NULL;
    apply_callout_result(c, t, r);
    t->refusal = r->reason;
    /* For HTTP, an unanswered auth callout is reported as overload, so that webhook senders retry. */
    t->overloaded =
        r->overloaded || (c->kind == CLIENT_HTTP && r->verdict != LOGIN_OK && r->reason[0] == '\0');
    finish_attempt(c, t);
    net_conn_resume(&c->conn);
}

static bool is_full(const struct account *a)
{
    int64_t limit = atomic_load(&a->connections.limit);
    return limit >= 0 && ledger_used(&a->connections) >= limit;
}

/* Returns the name of the user that the server's own check was about. A name that the client merely claims,
 * and that is not configured, gives an empty slice, so it cannot bypass the auth callout. */
static slice checked_name(const struct accounts *t, const struct auth *a, const struct auth_request *req)
{
    if (a->verdict == AUTH_OK)
        return a->login.user != NULL ? a->login.user->subject : a->user;
    const struct user *u = accounts_user(t, req->nkey.len > 0 ? req->nkey : req->user, req->nkey.len > 0);
    return u != NULL ? u->name : slice_eq(accounts_single(t)->user, req->user) ? req->user : SLICE_EMPTY;
}

static bool send_callout_request(struct client *c, struct auth_attempt *t, const struct codec_connect *said,
                                 const struct callout_config *config)
{
    struct client_info info;
    c->who.tell(&c->who, &info);
    const struct callout_guest g = {.host = c->host,
                                    .loop = c->conn.loop,
                                    .kind = SLICE_LIT("Client"),
                                    .type = info.client_type,
                                    .ip = slice_str(c->ip),
                                    .user = t->auth.unnamed != NULL ? t->auth.unnamed->name : info.user,
                                    .nonce = slice_str(c->nonce),
                                    .mqtt_id = info.client_id,
                                    .id = c->cid,
                                    .connection_type = t->request.connection_type,
                                    .tls = c->conn.tls,
                                    .presented = t->auth.verdict == AUTH_OK ? t->auth.login.user : NULL,
                                    .said = said,
                                    .needs_proxy =
                                        t->auth.verdict != AUTH_OK && t->auth.reason == AUTH_PROXY_REQUIRED,
                                    .proxied = t->auth.proxy[0] != '\0'};
    return client_callout_begin(&g, config, on_callout_result, t);
}

/* Returns whether the text is a correctly signed user JWT, whoever has issued it. */
static bool is_user_jwt(slice text)
{
    char why[JWT_ERROR_MAX];
    struct jwt *user = jwt_read_kind(text, JWT_USER, why);
    bool is_valid = user != NULL;
    jwt_unref(user);
    return is_valid;
}

/* Sends the login to the auth callout service if one applies. Returns true if it did so: the connection is
 * then parked until the response. */
static bool try_auth_callout(struct client *c, struct auth_attempt *t)
{
    struct callout_config config;
    bool ok = t->auth.verdict == AUTH_OK;
    slice name = checked_name(accounts_now(&c->host->accounts), &t->auth, &t->request);
    if (ok && is_full(t->auth.account))
        return false; /* The client is refused at once, because its account is full. */
    if (t->asked || t->overloaded || t->request.login != NULL || t->auth.reason == AUTH_OIDC ||
        (!ok && t->auth.reason != AUTH_BY_CREDENTIALS && t->auth.reason != AUTH_PROXY_REQUIRED) ||
        t->auth.verdict == AUTH_FETCH ||
        !callout_applies(accounts_now(&c->host->accounts), ok ? t->auth.account : NULL, name, &config))
        return false;
    struct codec_connect said = client_options_so_far(c);
    client_fill_implicit_user(&t->auth, &said);
    const struct trust *trust = accounts_trust(accounts_now(&c->host->accounts));
    if (t->auth.sentinel)
        said.jwt = trust_sentinel_text(trust);
    else if (trust == NULL && c->speech != NULL && said.pass.len > 0 && !is_user_jwt(said.pass))
        said.jwt = SLICE_EMPTY; /* MQTT and HTTP logins put the password in `jwt` too, but it is no JWT. */
    t->asked = true;
    t->client = c;
    t->loop = c->conn.loop;
    if (!send_callout_request(c, t, &said, &config)) {
        auth_cancel(&t->auth, &c->conn.loop->reader); /* The server's own check must not admit the client. */
        t->overloaded = true;
        return false;
    }
    c->auth = t;
    if (!t->parked)
        net_conn_park(&c->conn);
    t->parked = true;
    return true;
}

static void run_attempt(struct client *c, struct auth_attempt *t);

/* Closes a client whose credentials could not be checked. That is no verdict on them, so it should retry.
 *
 * Clients retry after an error that they do not know only if it ends a login. On an open connection, nats.go
 * and libnats then close for good, so a reload sends none. An issuer's outage can be long, and nats.js gives
 * up after two errors about authentication, even timeouts. */
static void close_unchecked(struct client *c, const struct auth_attempt *t)
{
    bool lacks_keys = t->overloaded && t->auth.reason == AUTH_OIDC;
    if (lacks_keys)
        client_log(c, LOG_WRN, "OIDC token cannot be checked now: %s", t->auth.debug);
    else
        client_log(c, LOG_DBG, "Authentication Timeout");
    if (lacks_keys && !t->reload)
        atomic_fetch_add(&c->host->refused_logins[AUTH_KEYS_UNAVAILABLE], 1);
    if (!t->reload)
        client_err(c, "%s", lacks_keys ? "Issuer Keys Unavailable" : "Authentication Timeout");
    if (!t->reload && lacks_keys) { /* for nats.js, as in refuse_expired */
        client_err(c, "Authentication Timeout");
        client_err(c, "Issuer Keys Unavailable");
    }
    client_close(c, CLOSE_AUTH_TIMEOUT);
}

/* Admits or closes the client, and frees the attempt. */
static void finish_attempt(struct client *c, struct auth_attempt *t)
{
    if (t->overloaded || (t->auth.verdict != AUTH_OK && t->auth.no_memory))
        close_unchecked(c, t);
    else
        client_apply_auth_result(c, t);
    free(t);
}

/* Reserves one of the RELOAD_CHECKS_MAX slots for a check after a reload, so that such checks leave room for
 * new logins. Returns false if none is free. */
static bool reserve_check(struct client *c, struct auth_attempt *t)
{
    if (!t->reload)
        return true;
    t->reserved = atomic_fetch_add(&c->host->reload_checks, 1) < RELOAD_CHECKS_MAX;
    if (!t->reserved)
        atomic_fetch_sub(&c->host->reload_checks, 1);
    return t->reserved;
}

static void release_check(struct client_host *h, struct auth_attempt *t)
{
    if (t->reserved)
        atomic_fetch_sub(&h->reload_checks, 1);
    t->reserved = false;
}

static void auth_job_done(void *ctx);

static void account_fetched(struct net_task *task, struct net_loop *)
{
    auth_job_done(CONTAINER_OF(task, struct auth_attempt, wish));
}

/* Starts loading the client's account. Returns false if no load can be started, or if this attempt has
 * already tried one. */
static bool fetch_account(struct client *c, struct auth_attempt *t)
{
    if (t->fetched)
        return false;
    t->fetched = true;
    return accounts_fetch(&c->host->accounts, slice_str(t->auth.wanted), &t->wish, t->loop, account_fetched);
}

static void retry_login_after_delay(void *ctx);

/* Returns true if a refused OIDC token is checked again after a delay, because newer keys are coming. The
 * issuer may have added the token's key since the last fetch, so the token may be valid and the client is
 * told to retry. */
static bool await_keys(struct client *c, struct auth_attempt *t)
{
    const struct auth_oidc *o = &t->auth.oidc;
    struct oidc_key_source *source = c->host->oidc_keys;
    if (t->auth.verdict != AUTH_REFUSED || o->stale == NULL || o->keys_time >= t->began)
        return false;
    t->entry = (struct login_entry){.done = retry_login_after_delay, .ctx = t};
    bool is_remote = o->stale->keys.file.len == 0;
    /* An open connection would keep its old permissions while it waited for an issuer. */
    bool may_wait = !t->reload || !is_remote;
    if (source->renew(source, o->stale, o->keys_time) && may_wait && t->key_waits++ < KEY_WAITS_MAX) {
        login_queue_delay(&client_loop(c)->logins, t->loop, &t->entry);
        c->auth = t;
        return true;
    }
    t->overloaded = o->unknown_key && is_remote;
    return false;
}

static void auth_job_done(void *ctx)
{
    struct auth_attempt *t = ctx;
    struct net_loop *l = t->loop;
    net_enter(l);
    struct client *c = t->client;
    release_check(((struct client_loop *)l->user)->host, t);
    if (c == NULL) {
        auth_cancel(&t->auth, &l->reader);
        free(t);
        return;
    }
    c->auth = NULL;
    t->parked = true;
    if (t->entry.timed_out) {
        auth_cancel(&t->auth, &l->reader);
        close_unchecked(c, t);
        free(t);
        net_conn_resume(&c->conn);
        return;
    }
    /* Time has passed, and a reload may have replaced the settings that the request points into. */
    client_fill_request(c, &t->request);
    enum auth_verdict verdict = auth_finish(&t->auth, accounts_now(&c->host->accounts), &l->reader);
    if (verdict == AUTH_FETCH) {
        c->auth = t;
        if (fetch_account(c, t))
            return;
        c->auth = NULL;
        t->overloaded = t->wish.busy;
        if (t->auth.debug[0] == '\0' && !t->overloaded)
            client_log(c, LOG_DBG, "Account JWT lookup error: account missing");
        auth_cancel(&t->auth, &l->reader);
    }
    if (verdict == AUTH_AGAIN) {
        memcpy(t->request.proxy, t->auth.proxy, sizeof t->request.proxy);
        run_attempt(c, t);
        if (c->auth == NULL)
            net_conn_resume(&c->conn);
        return;
    }
    if (await_keys(c, t) || try_auth_callout(c, t))
        return;
    finish_attempt(c, t);
    net_conn_resume(&c->conn);
}

static void recheck(struct client *c);

static void on_recheck_timer(void *ctx)
{
    recheck(ctx);
}

/* Postpones a check after a reload, because too many are running. The client is served as before until
 * then. */
static void recheck_later(struct client *c, struct auth_attempt *t)
{
    struct net_loop *l = c->conn.loop;
    auth_cancel(&t->auth, &l->reader);
    net_arm(l, &c->auth_timer, l->now + RELOAD_RETRY_NS, on_recheck_timer, c);
    free(t);
}

/* Returns whether the loop may verify another signature itself in this turn. That saves the round trip to a
 * job, which costs a third as much as the verification. */
static bool may_verify_on_loop(struct net_loop *l)
{
    struct client_loop *share = l->user;
    if (share->checks_at != l->now)
        share->checks = 0;
    share->checks_at = l->now;
    return share->checks++ < TURN_CHECKS_MAX;
}

static enum auth_verdict begin_auth_check(struct client *c, struct auth_attempt *t)
{
    const struct accounts *accounts = accounts_now(&c->host->accounts);
    struct net_loop *l = c->conn.loop;
    enum auth_verdict verdict = auth_begin(&t->auth, accounts, &t->request, &l->reader);
    if (verdict != AUTH_WORK || !auth_work_is_short(&t->auth) || t->reload || !may_verify_on_loop(l))
        return verdict;
    auth_work(&t->auth);
    return auth_finish(&t->auth, accounts, &l->reader);
}

/* Starts or restarts the check. Either finishes it and frees `t`, or parks the connection and passes `t` to a
 * job or a callout. */
static void run_attempt(struct client *c, struct auth_attempt *t)
{
    bool parked = t->loop != NULL;
    t->client = c;
    t->loop = c->conn.loop;
    if (begin_auth_check(c, t) != AUTH_WORK) {
        if (try_auth_callout(c, t))
            return;
        finish_attempt(c, t);
        return;
    }
    if (!reserve_check(c, t)) {
        recheck_later(c, t);
        return;
    }
    t->entry = (struct login_entry){.auth = &t->auth, .done = auth_job_done, .ctx = t, .recheck = t->reload};
    login_queue_add(&client_loop(c)->logins, t->loop, &t->entry);
    c->auth = t;
    if (!parked)
        net_conn_park(&c->conn);
    t->parked = true;
}

void client_auth_cancel(struct client *c)
{
    if (c->auth != NULL) {
        c->auth->client = NULL; /* The attempt is freed when its job ends. */
        c->auth->entry.abandoned = true;
    }
    c->auth = NULL;
}

static struct auth_attempt *new_attempt(struct client *c)
{
    struct auth_attempt *t = must_calloc(1, sizeof *t);
    static const unsigned types[] = {[CLIENT_PLAIN] = ACCOUNT_CONN_STANDARD,
                                     [CLIENT_WEBSOCKET] = ACCOUNT_CONN_WEBSOCKET,
                                     [CLIENT_MQTT] = ACCOUNT_CONN_MQTT,
                                     [CLIENT_MQTT_WEBSOCKET] = ACCOUNT_CONN_MQTT_WS,
                                     [CLIENT_HTTP] = ACCOUNT_CONN_WEBSOCKET};
    bool standard = client_listener(c) != NULL && client_listener(c)->standard;
    t->request.connection_type =
        c->in_process ? ACCOUNT_CONN_IN_PROCESS : types[standard ? CLIENT_PLAIN : c->kind];
    t->request.nonce = slice_str(c->nonce);
    t->began = c->conn.loop->now;
    return t;
}

static void retry_login_after_delay(void *ctx)
{
    struct auth_attempt *t = ctx;
    struct client *c = t->client;
    if (c == NULL) {
        free(t);
        return;
    }
    c->auth = NULL;
    client_fill_request(c, &t->request); /* A reload may have replaced the settings. */
    run_attempt(c, t);
    if (c->auth == NULL)
        net_conn_resume(&c->conn);
}

/* Checks the credentials that the client has just sent, after a delay if it seems to be guessing. */
static void attempt_login(struct client *c, struct auth_attempt *t)
{
    struct net_loop *l = c->conn.loop;
    client_fill_request(c, &t->request);
    slice name = auth_guessed_name(accounts_now(&c->host->accounts), &t->request);
    t->entry = (struct login_entry){.done = retry_login_after_delay, .ctx = t};
    if (!guesses_must_wait(&c->host->guesses, c->ip, name, l->now) ||
        auth_has_bearer(accounts_now(&c->host->accounts), &t->request)) {
        run_attempt(c, t);
        return;
    }
    login_queue_delay(&client_loop(c)->logins, l, &t->entry);
    t->client = c;
    t->loop = l;
    t->parked = true;
    c->auth = t;
    net_conn_park(&c->conn);
}

void client_authenticate(struct client *c, bool first_connect)
{
    struct auth_attempt *t = new_attempt(c);
    t->first_connect = first_connect;
    attempt_login(c, t);
}

void client_login_again(struct client *c, const struct codec_connect *said)
{
    struct auth_attempt *t = new_attempt(c);
    client_store_options(c, said);
    t->again = true;
    attempt_login(c, t);
}

void client_identity(struct client *c, char text[AUTH_NOTE_MAX])
{
    struct auth_request req = {0};
    client_fill_request(c, &req);
    auth_identity_text(&req, text, AUTH_NOTE_MAX);
}

/* Checks the client against the current accounts (docs/spec/accounts-auth.md, section 29). This includes a
 * client that has sent no CONNECT, because the user as which it has acted may no longer be allowed. */
static void recheck(struct client *c)
{
    const struct accounts *t = accounts_now(&c->host->accounts);
    c->auth_required = client_auth_required(c, t);
    client_settings_changed(c);
    if (c->conn.closing || c->auth != NULL || c->stage != STAGE_OPEN)
        return; /* A running check restarts by itself, and a future one will see the new table. */
    if (accounts_trust(t) != NULL && !c->connected) {
        /* The client has yet to log in, so a change of the loaded accounts does not affect it. */
        c->principal.judged_by = accounts_generation(t);
        return;
    }
    struct codec_connect o = client_options_so_far(c);
    const struct principal_claim claim = {.user = o.user, .nkey = o.nkey, .proxy = c->proxy};
    enum principal_review review = principal_review(&c->principal, t, &claim);
    if (review == PRINCIPAL_GONE && c->speech != NULL && c->speech->removed != NULL)
        c->speech->removed(c);
    if (review == PRINCIPAL_STAYS)
        client_apply_account_changes(c);
    else if (review == PRINCIPAL_GONE)
        client_close(c, CLOSE_CLIENT);
    if (review != PRINCIPAL_AUTHENTICATE)
        return;
    struct auth_attempt *again = new_attempt(c);
    again->reload = true;
    again->request.only_oidc = principal_oidc_login(&c->principal) != NULL;
    again->request.login = accounts_trust(t) == NULL ? NULL : client_login_of(c);
    client_fill_request(c, &again->request);
    run_attempt(c, again);
}

void client_reloaded(struct client *c)
{
    if (!c->conn.closing && !client_keep_open_if_ca_trusted(c))
        return;
    bool awaits_login = c->auth_required && !c->connected && !c->authenticated;
    if (awaits_login && client_auth_required(c, accounts_now(&c->host->accounts)))
        /* The client has sent no credentials yet. Its CONNECT will be checked against the new users. */
        client_settings_changed(c);
    else
        recheck(c);
}

void client_check_oidc_token(struct client *c)
{
    if (principal_oidc_login(&c->principal) == NULL)
        return;
    c->principal.judged_by = 0; /* No account table has generation 0, so this forces a new check. */
    recheck(c);
}

/* ---- before CONNECT ---- */

void client_auth_timeout(void *ctx)
{
    struct client *c = ctx;
    client_log(c, LOG_DBG, "Authentication Timeout");
    client_err(c, "Authentication Timeout");
    client_close(c, CLOSE_AUTH_TIMEOUT);
}

bool client_gate(struct client *c, slice in)
{
    if (c->connected || !codec_client_at_verb(&c->parser))
        return true;
    const bool is_connect = in.len > 0 && (in.ptr[0] == 'C' || in.ptr[0] == 'c');
    if (is_connect) /* max_connect_line also applies where no login is required. */
        c->parser.max_control_line = client_settings(c->host)->max_connect_line;
    if (is_connect || !c->auth_required || c->authenticated)
        return true;
    struct auth_attempt *t = new_attempt(c);
    t->from_verb = true;
    t->request.no_connect = true;
    run_attempt(c, t);
    return !c->conn.closing && c->conn.parked == 0;
}
