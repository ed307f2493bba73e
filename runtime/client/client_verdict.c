/* Acts on the result of a client's authentication: admits the client, or refuses and closes it. */
#include "client/client_attempt.h"
#include "base/must.h"
#include "client/client_view.h"
#include "client/log_peers.h"
#include "delivery/stamp.h"

#include <stdlib.h>

static enum close_reason close_reason_of_refusal(const struct auth *a)
{
    return a->reason == AUTH_PROXY_NOT_TRUSTED ? CLOSE_PROXY_NOT_TRUSTED
           : a->reason == AUTH_PROXY_REQUIRED  ? CLOSE_PROXY_REQUIRED
                                               : CLOSE_AUTH;
}

/* Refuses and closes the client. `told` is the reason in the event that is reported; NULL means the close
 * reason's text. */
static void refuse_as(struct client *c, const struct auth_request *req, enum close_reason why,
                      const char *told)
{
    char text[AUTH_NOTE_MAX];
    auth_error_text(req, text, sizeof text);
    client_log(c, LOG_ERR, "%s", text);
    client_err(c, "Authorization Violation");
    if (c->speech != NULL && c->speech->refused != NULL)
        c->speech->refused(c);
    client_report(c, CLIENT_REFUSED, told != NULL ? told : close_reason_text(why), req->no_connect);
    c->refused_by = NULL;
    client_close(c, why);
}

void client_refuse(struct client *c, const struct auth_request *req, enum close_reason why)
{
    refuse_as(c, req, why, NULL);
}

/* Sends the error, closes the client and then logs the error, as the Go server does for an invalid
 * CONNECT. */
static void refuse_connect(struct client *c, const char *text, enum close_reason why)
{
    client_err(c, "%s", text);
    client_close(c, why);
    client_log(c, LOG_ERR, "%s", text);
}

/* Validates the remaining CONNECT options of an authenticated client, and accepts or refuses it (steps 9 to
 * 12 of section 3.4 in docs/spec/client-protocol.md). */
static void finish_connect(struct client *c, const struct auth_request *req, bool first)
{
    const struct codec_connect *o = client_said(c);
    if (o->account.len > 0 || o->new_account) {
        client_refuse(c, req, CLOSE_AUTH);
        return;
    }
    if (c->speech != NULL) {
        if (c->speech->let_in != NULL)
            c->speech->let_in(c);
        return;
    }
    if (first)
        client_extend_label(c);
    if (o->protocol < 0 || o->protocol > 1)
        refuse_connect(c, "invalid client protocol", CLOSE_BAD_VERSION);
    else if (c->no_responders && !c->headers)
        refuse_connect(c, "no responders requires headers support", CLOSE_NO_RESPONDERS_HEADERS);
    else
        client_ok(c);
}

static void log_auth_notes(struct client *c, const struct auth *a)
{
    if (a->debug[0] != '\0' && a->reason == AUTH_OIDC)
        client_log(c, LOG_WRN, "OIDC token refused: %s", a->debug);
    else if (a->debug[0] != '\0')
        client_log(c, LOG_DBG, "%s", a->debug);
    if (a->warning[0] != '\0' && !log_peer_repeats(c->host, LOG_WRN, c->ip, slice_str(a->warning)))
        log_wrn(c->host->log, "%s", a->warning);
}

void client_fill_implicit_user(const struct auth *a, struct codec_connect *o)
{
    const struct user *u = a->unnamed;
    if (u == NULL)
        return;
    if (u->is_nkey)
        o->nkey = u->name;
    else
        o->user = u->name;
    if (a->no_auth && !u->is_nkey)
        o->pass = u->password;
}

/* Replaces the user in the CONNECT options with the one that the OIDC token names. Clears `pass` and `jwt` if
 * they only repeat the token. */
static void set_user_from_oidc_token(slice user, struct codec_connect *o)
{
    o->user = user;
    o->nkey = SLICE_EMPTY;
    if (slice_eq(o->pass, o->auth_token))
        o->pass = SLICE_EMPTY;
    if (slice_eq(o->jwt, o->auth_token))
        o->jwt = SLICE_EMPTY;
}

/* Copies the authenticated user into the client's options, so that the log, a later CONNECT without a user,
 * and a reload all use that user. */
static void store_authenticated_user(struct client *c, const struct auth *a)
{
    struct codec_connect o = client_options_so_far(c);
    client_fill_implicit_user(a, &o);
    if (a->reason == AUTH_OIDC)
        set_user_from_oidc_token(auth_oidc_user(a), &o);
    if (a->unnamed != NULL || a->reason == AUTH_OIDC)
        client_store_options(c, &o);
}

static void keep_proxy(struct client *c, const struct auth *a)
{
    if (a->proxy[0] != '\0' && c->proxy == NULL)
        c->proxy = must_strdup(a->proxy);
}

/* After a reload, drops the subscriptions that are no longer allowed, and closes the client if the rest
 * exceed its limit. */
static void recheck_subscriptions(struct client *c)
{
    client_check_subs(c);
    client_follow_streams(c);
    if (c->speech != NULL && c->speech->reauthorized != NULL)
        c->speech->reauthorized(c);
    if (c->conn.closing)
        return;
    if (c->principal.max_subs == 0 || c->subs.count <= c->principal.max_subs ||
        !accounts_auth_required(accounts_now(&c->host->accounts)))
        return;
    client_subs_exceeded(c);
    client_close(c, CLOSE_MAX_SUBS);
}

static void on_expired(void *ctx, bool account)
{
    struct client *c = ctx;
    client_log(c, LOG_DBG, "%s Authentication Expired", account ? "Account" : "User");
    client_err(c, "%s Authentication Expired", account ? "Account" : "User");
    client_close(c, CLOSE_AUTH_EXPIRED);
}

/* Refuses a client whose token has expired, in such a way that it retries, because it may have a fresh token
 * by then. Client libraries give up after two errors that they recognize as authentication errors, so the
 * first and the last error have a text that they do not recognize. nats.js ends an attempt only at an error
 * that it recognizes, and counts such an error only if it directly follows another. */
static void refuse_expired(struct client *c, const struct auth_attempt *t)
{
    if (t->reload) {
        on_expired(c, false);
        return;
    }
    client_err(c, "Token Expired");
    client_err(c, "User Authentication Expired");
    client_err(c, "Token Expired");
    client_report(c, CLIENT_REFUSED, close_reason_text(CLOSE_AUTH_EXPIRED), false);
    client_close(c, CLOSE_AUTH_EXPIRED);
}

/* Closes a logged-in client whose account has gone, or whose JWT or signing key was revoked, and returns true
 * then. A new login gets the ordinary refusal instead. */
static bool close_if_revoked(struct client *c, const struct auth_attempt *t)
{
    if (t->request.login == NULL)
        return false;
    if (t->auth.verdict == AUTH_FETCH) { /* the account has gone */
        on_expired(c, true);
    } else if (t->auth.reason == AUTH_SIGNER) {
        client_close(c, CLOSE_AUTH);
    } else if (t->auth.reason == AUTH_REVOKED) {
        client_err(c, "User Authentication Revoked");
        client_close(c, CLOSE_REVOKED);
    }
    return c->conn.closing;
}

/* Returns whether the client is in the account of an auth callout service, where only the server may publish
 * callout requests. */
static bool is_in_callout_account(const struct client *c)
{
    const struct accounts *t = accounts_now(&c->host->accounts);
    const struct callout_config *configured = accounts_callout(t);
    const struct jwt *claims =
        accounts_trust(t) == NULL ? NULL : accounts_claims(t, c->principal.account->name);
    if (claims != NULL)
        return claims->account.callout.users.count > 0;
    return configured != NULL &&
           (configured->account.len == 0 ? c->principal.account == accounts_global(t)
                                         : slice_eq(c->principal.account->name, configured->account));
}

void client_apply_account_changes(struct client *c)
{
    c->no_callout = is_in_callout_account(c);
    client_set_rate(c, NULL);
    if (accounts_trust(accounts_now(&c->host->accounts)) != NULL)
        client_follow_streams(c); /* The account's JWT is unchanged, so the limits are too. */
    else
        recheck_subscriptions(c);
}

/* Closes a client whose OIDC token a reload has mapped to another account, as it closes a configured user. */
static bool close_if_account_changed(struct client *c, struct auth_attempt *t)
{
    if (!t->reload || t->auth.verdict != AUTH_OK || t->auth.reason != AUTH_OIDC ||
        t->auth.account == c->principal.account)
        return false;
    auth_cancel(&t->auth, &c->conn.loop->reader);
    if (c->speech != NULL && c->speech->removed != NULL)
        c->speech->removed(c);
    client_close(c, CLOSE_CLIENT);
    return true;
}

void client_apply_auth_result(struct client *c, struct auth_attempt *t)
{
    log_auth_notes(c, &t->auth);
    c->principal.judged_by = t->auth.generation;
    if (close_if_account_changed(c, t))
        return;
    if (t->auth.verdict == AUTH_OK && !t->auth.has_secret && c->needs_secret != NULL) {
        log_limited(c->host->log, LOG_ERR, "Refused a login without a password, token or key: %s",
                    c->needs_secret);
        auth_cancel(&t->auth, &c->conn.loop->reader);
    }
    if (t->auth.verdict != AUTH_OK || (t->again && t->auth.account != c->principal.account)) {
        if (!t->reload)
            atomic_fetch_add(&c->host->refused_logins[t->auth.refusal], 1);
        /* Only a failed password or plain token counts as a guess. A signature cannot be guessed, and all
         * OIDC tokens from one address would count as one user. */
        if (!t->reload && t->auth.reason != AUTH_OIDC && t->request.password.len + t->request.token.len > 0) {
            client_fill_request(c, &t->request); /* A reload may have replaced the settings. */
            guesses_add(&c->host->guesses, c->ip,
                        auth_guessed_name(accounts_now(&c->host->accounts), &t->request), c->conn.loop->now);
        }
        if (t->auth.certificate)
            t->request.user = t->auth.unnamed->name;
        if (t->auth.refusal == AUTH_TOKEN_EXPIRED && !t->again)
            refuse_expired(c, t);
        else if (!close_if_revoked(c, t))
            refuse_as(c, &t->request, close_reason_of_refusal(&t->auth), t->refusal);
        auth_cancel(&t->auth, &c->conn.loop->reader);
        return;
    }
    free(c->stamp);
    c->stamp = stamp_value_new(auth_verified_name(&t->auth, accounts_now(&c->host->accounts)), "");
    c->principal.has_second_password = t->auth.is_second;
    store_authenticated_user(c, &t->auth);
    keep_proxy(c, &t->auth);
    principal_begin_login(&c->principal, &c->conn, c->host->env, &t->auth.login, on_expired, c);
    bool bound = client_bind(c, t->auth.account, t->auth.permissions);
    account_unref(t->auth.account, &c->conn.loop->reader);
    login_drop(&t->auth.login); /* This does nothing if the principal has taken over the login. */
    if (!bound) {
        static const char full[] = "maximum account active connections exceeded";
        client_err(c, "%s", full);
        log_limited_key(c->host->log, LOG_ERR, slice_str(full), "%s - %s", c->label, full);
        atomic_fetch_add(&t->auth.account->clients_refused, 1);
        c->turned_away = t->auth.account; /* The epoch keeps the account alive for this turn. */
        client_close(c, CLOSE_MAX_ACCOUNT_CONNS);
        c->turned_away = NULL;
        client_log(c, LOG_ERR, "%s", full);
        return;
    }
    client_set_rate(c, &(struct principal_user){t->auth.user, t->auth.rate});
    c->authenticated = true;
    c->no_callout = is_in_callout_account(c);
    if (!t->from_verb && !t->again && t->request.login == NULL)
        client_report(c, CLIENT_CAME, NULL, false);
    if (c->principal.no_subs) {
        client_subs_exceeded(c);
        client_close(c, CLOSE_MAX_SUBS);
        return;
    }
    if (t->reload || t->again) {
        recheck_subscriptions(c);
        /* The recheck has closed the client, which has thereby lost its account and its MQTT session. */
        if (c->conn.closing)
            return;
    }
    if (t->from_verb) {
        /* Treat the client as if it had sent an empty CONNECT, so that a later CONNECT is not its first. */
        net_disarm(c->conn.loop, &c->auth_timer);
        c->connected = true;
        client_settings_changed(c);
    }
    if (t->reload || t->from_verb)
        return;
    /* The options that the request points into may have been reallocated. */
    client_fill_request(c, &t->request);
    finish_connect(c, &t->request, t->first_connect);
}
