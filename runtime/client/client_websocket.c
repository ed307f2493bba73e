/* Clients that come over WebSocket. */
#include "account/oidc/token.h"
#include "base/must.h"
#include "client/client_private.h"

#include "websocket/upgrade.h"

#include <stdlib.h>

/* The cookie values of the WebSocket handshake, in one allocation. */
struct client_cookies {
    slice values[WEBSOCKET_COOKIES];
    uint8_t text[];
};

static struct client_cookies *keep_cookies(const struct websocket_request *r)
{
    size_t size = 0;
    for (int i = 0; i < WEBSOCKET_COOKIES; i++)
        size += r->cookies[i].len;
    if (size == 0)
        return NULL;
    struct client_cookies *k = must_malloc(sizeof *k + size);
    struct codec_out out = codec_out_on(k->text, size);
    for (int i = 0; i < WEBSOCKET_COOKIES; i++) {
        k->values[i] = slice_make(k->text + out.len, r->cookies[i].len);
        codec_out_put(&out, r->cookies[i]);
    }
    return k;
}

struct codec_connect client_with_cookies(const struct client *c, struct codec_connect o)
{
    if (c->cookies == NULL)
        return o;
    slice *const to[] = {[WEBSOCKET_COOKIE_JWT] = &o.jwt,
                         [WEBSOCKET_COOKIE_USER] = &o.user,
                         [WEBSOCKET_COOKIE_PASSWORD] = &o.pass,
                         [WEBSOCKET_COOKIE_TOKEN] = &o.auth_token};
    /* An OIDC token takes precedence over all other credentials, so a token in a cookie is ignored if the
     * CONNECT has credentials of its own. */
    const struct oidc_config *oidc = accounts_oidc(accounts_now(&c->host->accounts));
    const bool has_own =
        o.pass.len + o.auth_token.len + o.nkey.len + o.jwt.len > 0 || oidc_issuer_of(oidc, o.user) != NULL;
    for (int i = 0; i < WEBSOCKET_COOKIES; i++) {
        if (to[i]->len == 0 && !(has_own && oidc_issuer_of(oidc, c->cookies->values[i]) != NULL))
            *to[i] = c->cookies->values[i];
    }
    return o;
}

static unsigned websocket_close_code(enum close_reason why)
{
    switch (why) {
    case CLOSE_CLIENT:
        return 1000;
    case CLOSE_WRITE:
    case CLOSE_READ:
    case CLOSE_STALE:
    case CLOSE_SHUTDOWN:
        return 1001;
    case CLOSE_PARSE:
    case CLOSE_PROTOCOL:
    case CLOSE_BAD_VERSION:
        return 1002;
    case CLOSE_AUTH_TIMEOUT:
    case CLOSE_AUTH:
    case CLOSE_SLOW_PENDING:
    case CLOSE_SLOW_DEADLINE:
    case CLOSE_MAX_ACCOUNT_CONNS:
    case CLOSE_MAX_CONNS:
    case CLOSE_MAX_CONTROL_LINE:
    case CLOSE_MAX_SUBS:
    case CLOSE_MISSING_ACCOUNT:
    case CLOSE_AUTH_EXPIRED:
    case CLOSE_REVOKED:
        return 1008;
    case CLOSE_MAX_PAYLOAD:
        return 1009;
    case CLOSE_TLS:
        return 1015;
    default:
        return 1011;
    }
}

void client_queue_websocket_close(struct client *c, enum close_reason why)
{
    websocket_queue_close(c->conn.layer, websocket_close_code(why), slice_str(close_reason_text(why)));
}

void client_accept_websocket(struct client_host *h, struct websocket_upgrade *d,
                             const struct websocket_request *r)
{
    struct client *c = client_new();
    struct client_cookies *cookies = keep_cookies(r);
    if (!websocket_upgrade_complete(d, r, &c->conn, &client_handler, client_settings(h)->max_pending)) {
        free(cookies);
        free(c);
        return;
    }
    c->cookies = cookies;
    c->needs_secret = r->needs_secret;
    client_begin(c, h, CLIENT_WEBSOCKET, r->forwarded);
    client_begin_upgraded(c);
}
