#include "fabric/leaf/leaf_auth_private.h"

#include "account/certmap.h"
#include "base/container_of.h"
#include "base/duration.h"
#include "base/must.h"
#include "client/callout_ask.h"
#include "fabric/leaf/leaf_private.h"
#include "websocket/upgrade.h"

#include <stdio.h>
#include <stdlib.h>

static const struct accounts *table_of(const struct leaf *f)
{
    return accounts_now(f->link.params->accounts);
}

static struct guesses *guesses_of(const struct leaf *f)
{
    return &leaf_nodes_of(f)->options.client_host->guesses;
}

static slice guessed_name(const struct leaf_check *c)
{
    return c->request.token.len > 0 ? SLICE_EMPTY : c->request.user;
}

/* Returns the user's name for logs and monitoring. The key in a JWT from an auth callout service is
 * temporary, so the presented JWT is used instead. */
static slice user_name(const struct leaf_check *c)
{
    const struct login *login = &c->auth.login;
    const struct jwt *user = login->called_out ? login->presented : login->user;
    if (c->answer != NULL && c->answer->verdict == LOGIN_OK && c->answer->name.len > 0)
        return c->answer->name;
    if (c->request.nkey.len + c->request.user.len > 0)
        return c->request.nkey.len > 0 ? c->request.nkey : c->request.user;
    return user != NULL ? user->subject : SLICE_EMPTY;
}

static void refuse(struct leaf *f, const struct leaf_check *c)
{
    const struct auth *a = &c->auth;
    char text[AUTH_NOTE_MAX];
    const char *reason = a->reason == AUTH_PROXY_NOT_TRUSTED ? "Proxy Not Trusted"
                         : a->reason == AUTH_PROXY_REQUIRED  ? "Proxy Required"
                                                             : "Authentication Failure";
    if (a->debug[0] != '\0')
        link_log(&f->link, c->again ? LOG_INF : LOG_DBG, "%s", a->debug);
    if (c->request.login != NULL && a->verdict == AUTH_FETCH) /* its account was deleted */
        leaf_expired(f, true);
    else if (c->request.login != NULL && a->reason == AUTH_REVOKED)
        link_refuse(&f->link, "Credentials Revoked", "User Authentication Revoked");
    if (f->link.conn.closing)
        return;
    if (!c->again)
        atomic_fetch_add(&leaf_nodes_of(f)->options.client_host->refused_logins[a->refusal], 1);
    if (!c->again && c->request.password.len + c->request.token.len > 0)
        guesses_add(guesses_of(f), f->link.ip, guessed_name(c), c->loop->now);
    auth_error_text(&c->request, text, sizeof text);
    link_log(&f->link, LOG_ERR, "%s", text);
    net_conn_send(&f->link.conn, SLICE_LIT("-ERR 'Authorization Violation'\r\n"));
    leaf_report_refusal(f, c->answer != NULL ? c->answer->account : NULL,
                        c->answer != NULL && c->answer->reason != NULL ? c->answer->reason : reason);
    link_close(&f->link, reason);
}

/* Returns the tags as a JSON array that the caller frees, or NULL if there are none. */
static char *tags_as_json(const struct codec_json_strings *tags)
{
    struct codec_out out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    if (tags->count == 0)
        return NULL;
    codec_json_array(&w);
    for (size_t i = 0; i < tags->count; i++)
        codec_json_string(&w, tags->items[i]);
    codec_json_array_end(&w);
    codec_out_byte(&out, '\0');
    return (char *)out.ptr;
}

/* Keeps the JWT's details for monitoring. */
static void store_jwt_details(struct leaf *f, const struct leaf_check *c)
{
    const struct auth_request *said = &c->request;
    const struct login *login = &c->auth.login;
    if (c->again || login->user == NULL || login->called_out)
        return;
    f->issuer = must_copy_as_string(slice_ptr(login->user->issuer), login->user->issuer.len);
    f->tags = tags_as_json(&login->user->tags);
    if (!login->bearer) /* A bearer JWT is a secret, because it is enough to log in. */
        f->jwt = must_copy_as_string(slice_ptr(said->jwt), said->jwt.len);
}

/* Applies changed permissions. The peer filters by the permissions from the handshake, so wider ones need a
 * reconnect. This server enforces narrower ones by itself, with one exception: if they block the peer's MQTT
 * forwarding queue, it reconnects too, so that the peer sends its MQTT messages directly instead. */
static void apply_changed_permissions(struct leaf *f, const struct leaf_rules *before)
{
    const bool loses_queues = f->mqtt.peer_follows &&
                              leaf_rules_deny_mqtt_forwarding_queues(leaf_rules_of(f)) &&
                              !leaf_rules_deny_mqtt_forwarding_queues(before);
    if (loses_queues || !leaf_rules_cover(before, leaf_rules_of(f))) {
        link_log(&f->link, LOG_INF,
                 "Closing the connection so that the leaf node learns its new permissions");
        link_close(&f->link, "Client Closed");
        return;
    }
    f->narrowed = f->narrowed || !leaf_rules_cover(leaf_rules_of(f), before);
    leaf_follow_account(f);
}

/* Applies a successful reauthentication: updates the permissions, or closes the connection if its account has
 * changed. */
static void apply_reauthentication(struct leaf *f, const struct leaf_check *c)
{
    const struct leaf_rules *before = leaf_rules_of(f); /* valid for this turn */
    if (c->auth.account != f->principal.account)
        link_close(&f->link, "Client Closed");
    else if (!leaf_set_rules(f, NULL, &c->connect, c->connect.domain))
        link_close(&f->link, "Protocol Violation");
    else
        apply_changed_permissions(f, before);
}

/* Admits or refuses the connection. Keeps the check for later reauthentications, or frees it if the
 * connection is closing. */
static void finish_check(struct leaf_check *c)
{
    struct leaf *f = c->leaf;
    f->check = NULL;
    f->principal.judged_by = c->auth.generation;
    if (!c->again) /* Other loops read the name of an admitted connection. */
        snprintf(f->user, sizeof f->user, "%.*s", LOG_SLICE(user_name(c)));
    if (c->auth.verdict == AUTH_OK && !c->auth.has_secret && f->link.needs_secret != NULL) {
        link_log(&f->link, LOG_ERR, "Refused a login without a password, token or key: %s",
                 f->link.needs_secret);
        auth_cancel(&c->auth, &c->loop->reader);
    }
    if (c->overloaded || (c->auth.verdict != AUTH_OK && c->auth.no_memory)) {
        link_refuse(&f->link, "Authentication Timeout", "Authentication Timeout");
    } else if (c->auth.verdict != AUTH_OK) {
        refuse(f, c);
    } else {
        store_jwt_details(f, c);
        snprintf(f->proxy, sizeof f->proxy, "%s", c->auth.proxy);
        if (leaf_take_login(f, &c->auth) && c->again)
            apply_reauthentication(f, c);
        else if (!f->link.conn.closing)
            leaf_admit(f, &c->connect, c->auth.account);
    }
    auth_cancel(&c->auth, &c->loop->reader);
    c->request.login = NULL;
    c->answer = NULL;
    if (f->link.conn.closing) {
        free(c);
        return;
    }
    f->known = c;
    /* The accounts changed before a reload could see this connection. */
    if (f->principal.judged_by != accounts_generation(table_of(f)))
        link_renew(&f->link, &c->loop->touched);
}

/* ---- the users of the listener ---- */

static bool certificate_names_user(const struct cert_identity *id, const struct cert_candidate *c, slice user)
{
    return c->kind == CERT_DN ? cert_dn_matches(id, user, false) || cert_dn_matches(id, user, true)
                              : slice_eq(c->text, user);
}

/* Returns the listener's user that the certificate names, or NULL. The user in CONNECT is ignored. */
static const struct leaf_login *login_by_certificate(struct leaf *f, const struct leaf_options *o,
                                                     const struct auth_request *req)
{
    struct cert_candidate c;
    for (size_t i = 0; f->cert != NULL && cert_candidate(f->cert, i, &c); i++) {
        for (size_t k = 0; k < o->login_count; k++) {
            if (!certificate_names_user(f->cert, &c, o->logins[k].user))
                continue;
            if (req->user.len > 0)
                log_limited_key(f->link.params->log, LOG_WRN, SLICE_LIT("leaf user"),
                                "User \"%.*s\" found in connect proto, but user required from cert",
                                LOG_SLICE(req->user));
            return &o->logins[k];
        }
    }
    return NULL;
}

static const struct leaf_login *login_of(const struct leaf_options *o, const struct auth_request *req)
{
    for (size_t i = 0; i < o->login_count; i++) {
        const struct leaf_login *l = &o->logins[i];
        if (l->nkey.len > 0 ? slice_eq(l->nkey, req->nkey) : slice_eq(l->user, req->user))
            return l;
    }
    return NULL;
}

/* Returns the login's current rate limit, which is the only part of it that a reload can change. */
static struct rate_limit login_rate(struct leaf *f, const struct leaf_login *l)
{
    const struct leaf_options *o = &leaf_nodes_of(f)->options;
    const struct client_settings *s = client_settings(o->client_host);
    size_t i = (size_t)(l - o->logins);
    return i < s->leaf_login_count ? s->leaf_login_rates[i] : l->rate;
}

static enum auth_verdict begin_with_listener_users(struct leaf_check *c, const struct accounts *t)
{
    struct epoch_reader *r = &c->loop->reader;
    const struct leaf_options *o = &leaf_nodes_of(c->leaf)->options;
    const struct leaf_login *l =
        c->request.tls_map ? login_by_certificate(c->leaf, o, &c->request) : login_of(o, &c->request);
    if (l == NULL)
        return auth_begin_as(&c->auth, t, &c->request, NULL, r);
    struct user u = {.name = l->nkey.len > 0 ? l->nkey : l->user,
                     .password = l->password,
                     .is_nkey = l->nkey.len > 0,
                     .bcrypt = accounts_is_bcrypt(l->password),
                     .connection_types = c->request.connection_type,
                     .proxy_required = l->proxy_required,
                     .rate = login_rate(c->leaf, l),
                     .account = l->account.len > 0 ? accounts_find(t, l->account) : accounts_global(t)};
    return auth_begin_as(&c->auth, t, &c->request, u.account == NULL ? NULL : &u, r);
}

/* Starts the check when no authentication is required. The peer gets the listener's default account. */
static enum auth_verdict begin_without_auth(struct leaf_check *c, const struct accounts *t)
{
    slice name = leaf_nodes_of(c->leaf)->options.account;
    return auth_begin_open(&c->auth, t, &c->request,
                           name.len > 0 ? accounts_find(t, name) : accounts_global(t));
}

static enum auth_verdict begin_auth_check(struct leaf_check *c)
{
    const struct accounts *t = table_of(c->leaf);
    const struct client_settings *s = client_settings(leaf_nodes_of(c->leaf)->options.client_host);
    bool own = c->leaf->link.websocket && s->websocket.auth.no_auth_user.len > 0;
    c->request.own = own ? &s->websocket.auth : NULL;
    if (leaf_nodes_of(c->leaf)->options.login_count > 0)
        return begin_with_listener_users(c, t);
    return accounts_auth_required(t) ? auth_begin(&c->auth, t, &c->request, &c->loop->reader)
                                     : begin_without_auth(c, t);
}

/* ---- auth callout ---- */

/* Replaces the result of the server's own check with the auth callout service's decision. */
static void on_callout_result(void *ctx, struct client_callout_result *r)
{
    struct leaf_check *c = ctx;
    struct leaf *f = c->leaf;
    struct epoch_reader *reader = &c->loop->reader;
    auth_cancel(&c->auth, reader);
    c->auth.reason = r->verdict == LOGIN_NO_PROXY ? AUTH_PROXY_REQUIRED : AUTH_BY_CREDENTIALS;
    c->auth.debug[0] = '\0';
    c->overloaded = r->overloaded;
    if (r->verdict == LOGIN_OK) {
        c->auth.account = account_ref(r->account);
        c->auth.permissions = r->permissions;
        c->auth.login = r->login;
        c->auth.has_secret =
            c->request.password.len + c->request.token.len + c->request.jwt.len + c->request.sig.len > 0;
        c->auth.verdict = AUTH_OK;
        c->auth.generation = f == NULL ? 0 : accounts_generation(table_of(f));
    }
    if (f == NULL || (r->verdict == LOGIN_OK && c->auth.account == NULL))
        auth_cancel(&c->auth, reader);
    if (f == NULL) {
        free(c);
        return;
    }
    c->answer = r;
    finish_check(c);
    net_conn_resume(&f->link.conn);
}

static slice name_of(const struct accounts *t, const struct leaf_check *c)
{
    const struct auth_request *req = &c->request;
    if (c->auth.verdict == AUTH_OK)
        return c->auth.login.user != NULL ? c->auth.login.user->subject : c->auth.user;
    const struct user *u = accounts_user(t, req->nkey.len > 0 ? req->nkey : req->user, req->nkey.len > 0);
    return u != NULL ? u->name : SLICE_EMPTY;
}

/* Sends the login to the auth callout service if one applies. Returns true if it did so: the connection is
 * then parked until the response. */
static bool try_auth_callout(struct leaf_check *c, bool parked)
{
    struct leaf *f = c->leaf;
    const struct codec_leaf_connect *o = &c->connect;
    const struct accounts *t = table_of(f);
    struct callout_config config;
    bool ok = c->auth.verdict == AUTH_OK;
    if (c->asked || c->overloaded || c->request.login != NULL ||
        (!ok && c->auth.reason != AUTH_BY_CREDENTIALS) || leaf_nodes_of(f)->options.login_count > 0 ||
        !callout_applies(t, ok ? c->auth.account : NULL, name_of(t, c), &config))
        return false;
    const struct codec_connect said = {.jwt =
                                           c->auth.sentinel ? trust_sentinel_text(accounts_trust(t)) : o->jwt,
                                       .nkey = o->nkey,
                                       .sig = o->sig,
                                       .auth_token = o->auth_token,
                                       .user = o->user,
                                       .pass = o->pass,
                                       .name = o->name,
                                       .version = o->version};
    const struct callout_guest g = {.host = leaf_nodes_of(f)->options.client_host,
                                    .loop = c->loop,
                                    .kind = SLICE_LIT("Leafnode"),
                                    .ip = slice_str(f->link.ip),
                                    .user = c->auth.user,
                                    .nonce = slice_make(f->nonce, sizeof f->nonce),
                                    .id = f->link.peer.number,
                                    .connection_type = c->request.connection_type,
                                    .tls = f->link.conn.tls,
                                    .presented = ok ? c->auth.login.user : NULL,
                                    .said = &said,
                                    .proxied = c->auth.proxy[0] != '\0'};
    c->asked = true;
    if (!client_callout_begin(&g, &config, on_callout_result, c)) {
        auth_cancel(&c->auth, &c->loop->reader); /* The server's own check must not admit the peer. */
        c->overloaded = true;
        return false;
    }
    if (!parked)
        net_conn_park(&f->link.conn);
    return true;
}

/* ---- the job ---- */

static void run_check(struct leaf_check *c, bool parked);

static void on_auth_job_done(void *ctx);

static void on_account_fetched(struct net_task *task, struct net_loop *)
{
    on_auth_job_done(CONTAINER_OF(task, struct leaf_check, wish));
}

/* Starts loading the user's account, in operator mode. Returns false if no load can be started, or if this
 * check has already tried one. */
static bool fetch(struct leaf_check *c)
{
    if (c->fetched)
        return false;
    c->fetched = true;
    return accounts_fetch(c->leaf->link.params->accounts, slice_str(c->auth.wanted), &c->wish, c->loop,
                          on_account_fetched);
}

static void on_auth_job_done(void *ctx)
{
    struct leaf_check *c = ctx;
    struct leaf *f = c->leaf;
    net_enter(c->loop);
    if (f == NULL || c->entry.timed_out) {
        auth_cancel(&c->auth, &c->loop->reader);
        free(c);
        if (f != NULL) {
            f->check = NULL;
            link_refuse(&f->link, "Authentication Timeout", "Authentication Timeout");
            net_conn_resume(&f->link.conn);
        }
        return;
    }
    enum auth_verdict verdict = auth_finish(&c->auth, table_of(f), &c->loop->reader);
    if (verdict == AUTH_FETCH) {
        if (fetch(c))
            return;
        c->overloaded = c->wish.busy;
        auth_cancel(&c->auth, &c->loop->reader);
    }
    if (verdict == AUTH_AGAIN) {
        memcpy(c->request.proxy, c->auth.proxy, sizeof c->request.proxy);
        run_check(c, true);
    } else if (try_auth_callout(c, true)) {
        return;
    } else {
        finish_check(c);
    }
    if (f->check == NULL)
        net_conn_resume(&f->link.conn);
}

static void run_check(struct leaf_check *c, bool parked)
{
    if (begin_auth_check(c) == AUTH_WORK) {
        struct client_loop *clients = &leaf_nodes_of(c->leaf)->options.client_host->per_loop[c->loop->index];
        c->entry =
            (struct login_entry){.auth = &c->auth, .done = on_auth_job_done, .ctx = c, .recheck = c->again};
        login_queue_add(&clients->logins, c->loop, &c->entry);
        if (!parked)
            net_conn_park(&c->leaf->link.conn);
    } else if (!try_auth_callout(c, parked)) {
        finish_check(c);
    }
}

/* The WebSocket listener has done the TLS handshake of its connections, so its pins apply to them. Closes the
 * connection and returns false if none matches. */
static bool check_websocket_pin(struct leaf *f)
{
    const char **pins = client_settings(leaf_nodes_of(f)->options.client_host)->websocket.tls_pins;
    char pin[65];
    if (!f->link.websocket || pins == NULL)
        return true;
    bool known = f->link.conn.tls != NULL && net_tls_peer_pin(f->link.conn.tls, pin);
    for (; known && *pins != NULL; pins++) {
        if (strcmp(*pins, pin) == 0)
            return true;
    }
    link_log(&f->link, LOG_ERR, "TLS leafnode handshake error: certificate not pinned");
    link_close(&f->link, "TLS Handshake Failure");
    return false;
}

/* Closes an accepted connection whose peer's CA is no longer trusted, and then returns false. */
static bool keep_open_if_peer_ca_trusted(struct leaf *f)
{
    struct leaf_nodes *n = leaf_nodes_of(f);
    if (f->link.websocket)
        return link_check_ca_still_trusted(&f->link, client_settings(n->options.client_host)->upgrade->tls);
    struct leaf_inbound_state *now = leaf_inbound_state_use(n);
    bool stays = link_check_ca_still_trusted(&f->link, now->inbound.tls);
    leaf_inbound_state_drop(now);
    return stays;
}

static void end_delay(void *ctx)
{
    struct leaf_check *c = ctx;
    struct leaf *f = c->leaf;
    if (f == NULL) {
        free(c);
        return;
    }
    run_check(c, true);
    if (f->check == NULL)
        net_conn_resume(&f->link.conn);
}

void leaf_authenticate(struct leaf *f, struct leaf_check *c)
{
    const struct codec_leaf_connect *said = &c->connect;
    if (!check_websocket_pin(f) || !keep_open_if_peer_ca_trusted(f)) {
        free(c);
        return;
    }
    c->leaf = f;
    c->loop = f->link.conn.loop;
    c->request = (struct auth_request){.user = said->user,
                                       .password = said->pass,
                                       .token = said->auth_token,
                                       .nkey = said->nkey,
                                       .sig = said->sig,
                                       .proxy_sig = said->proxy_sig,
                                       .jwt = said->jwt,
                                       .address = f->link.ip,
                                       .now = env_wall_ns(f->link.params->env) / NS_PER_SECOND,
                                       .nonce = slice_make(f->nonce, sizeof f->nonce),
                                       .connection_type = f->link.websocket ? ACCOUNT_CONN_LEAFNODE_WS
                                                                            : ACCOUNT_CONN_LEAFNODE};
    c->request.cert = f->cert;
    c->request.tls_map = leaf_inbound_state_of(f)->inbound.tls_map;
    env_random(f->link.params->env, &c->request.seed, sizeof c->request.seed);
    f->check = c;
    c->entry = (struct login_entry){.done = end_delay, .ctx = c};
    if (guesses_must_wait(guesses_of(f), f->link.ip, guessed_name(c), c->loop->now)) {
        login_queue_delay(&client_loop_of(c->loop)->logins, c->loop, &c->entry);
        net_conn_park(&f->link.conn);
    } else {
        run_check(c, false);
    }
}

/* A connection that this server dialled has no login here: it lasts as long as its local account. */
static void review_dialled(struct leaf *f, const struct accounts *t)
{
    if (accounts_find(t, f->principal.account->name) != f->principal.account)
        link_close(&f->link, "Missing Account");
    else
        leaf_follow_account(f);
}

static enum principal_review review(struct leaf *f, const struct leaf_check *c, const struct accounts *t)
{
    struct principal_claim claim = {.proxy = f->proxy};
    if (leaf_nodes_of(f)->options.login_count == 0) { /* the listener's own users are in no table */
        claim.user = c->request.user;
        claim.nkey = c->request.nkey;
    }
    return principal_review(&f->principal, t, &claim);
}

void leaf_reauthenticate(struct leaf *f)
{
    struct leaf_check *c = f->known;
    const struct accounts *t = table_of(f);
    if (f->at == NULL || f->link.conn.closing)
        return;
    if (f->link.dial != NULL) {
        review_dialled(f, t);
        return;
    }
    if (!check_websocket_pin(f) || !keep_open_if_peer_ca_trusted(f))
        return;
    /* `c` is NULL while a check is running. */
    enum principal_review r = c == NULL ? PRINCIPAL_CURRENT : review(f, c, t);
    if (r == PRINCIPAL_STAYS)
        leaf_follow_account(f);
    else if (r == PRINCIPAL_GONE)
        link_close(&f->link, "Client Closed");
    if (r != PRINCIPAL_AUTHENTICATE)
        return;
    c->request.login = accounts_trust(t) == NULL ? NULL : principal_login(&f->principal);
    f->known = NULL;
    f->check = c;
    c->auth = (struct auth){.verdict = AUTH_REFUSED};
    c->fetched = c->asked = false;
    c->again = true;
    c->request.now = env_wall_ns(f->link.params->env) / NS_PER_SECOND;
    c->request.tls_map = leaf_inbound_state_of(f)->inbound.tls_map;
    snprintf(c->request.proxy, sizeof c->request.proxy, "%s", f->proxy);
    run_check(c, false);
}

void leaf_store_certificate(struct leaf *f)
{
    slice der = net_tls_peer_der(f->link.conn.tls);
    if (der.len > 0)
        f->cert = cert_identity_new(der);
    free((void *)(uintptr_t)der.ptr);
}

void leaf_auth_cancel(struct leaf *f)
{
    if (f->check != NULL) {
        f->check->leaf = NULL; /* The check is freed when its job ends. */
        f->check->entry.abandoned = true;
    }
    f->check = NULL;
    free(f->known);
    f->known = NULL;
}
