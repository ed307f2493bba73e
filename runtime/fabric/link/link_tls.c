/* Starts TLS on a link, and checks that the peer's certificate is trusted and pinned. */
#include "fabric/link/link_private.h"

#include "net/tls_dial.h"

#include <stdio.h>

static bool is_pinned(const struct link *l)
{
    char pin[65];
    const struct link_settings *w = link_settings_of(l->params);
    if (l->to_proxy)
        return true;
    if (l->dial != NULL && l->params->tls != NULL && !net_tls_is_pinned(l->params->tls, l->conn.tls))
        return false;
    if (w->pin_count == 0)
        return true;
    if (l->conn.tls == NULL || !net_tls_peer_pin(l->conn.tls, pin))
        return false;
    for (size_t i = 0; i < w->pin_count; i++) {
        if (slice_eq_str(w->pins[i], pin))
            return true;
    }
    return false;
}

bool link_check_ca_still_trusted(struct link *l, struct net_tls_context *tls)
{
    if (l->to_proxy || net_tls_peer_is_still_trusted(tls, l->conn.tls))
        return true;
    link_log(l, LOG_ERR, "Closing the connection: " NET_TLS_DISTRUSTED);
    link_close(l, "TLS Handshake Failure");
    return false;
}

bool link_stays_pinned(struct link *l)
{
    bool stays = is_pinned(l);
    if (!stays)
        link_close(l, "TLS Handshake Failure");
    return stays && link_check_ca_still_trusted(l, l->params->tls);
}

void link_on_tls_handshake_done(struct net_conn *conn, const char *error)
{
    struct link *l = link_of(conn);
    if (error == NULL && !is_pinned(l))
        error = "certificate not pinned";
    if (error != NULL && l->to_proxy) {
        char text[NET_TLS_ERROR_MAX + 40];
        snprintf(text, sizeof text, "proxy TLS handshake failed: %s", error);
        link_give_up(l, text);
        return;
    }
    if (error != NULL) {
        /* Load balancers probe the leaf node port without TLS, so that failure is logged only at debug
         * level. */
        bool probe = l->kind->delivery == DELIVERY_LEAF && strcmp(error, NET_TLS_NO_TLS) == 0;
        link_log(l, probe ? LOG_DBG : LOG_ERR, "TLS %s handshake error: %s", l->kind->tls_name, error);
        link_close(l, "TLS Handshake Failure");
        return;
    }
    link_log(l, LOG_DBG, "TLS handshake complete");
    link_log(l, LOG_DBG, "TLS version %s, cipher suite %s", net_tls_version(conn->tls),
             net_tls_cipher(conn->tls));
    if (l->auth_timeout_tls_only)
        link_authenticated(l);
    if (l->kind->tls_first)
        l->kind->begin(l);
    else
        l->kind->secured(l);
}

void link_secure(struct link *l, struct net_tls_context *tls, slice first)
{
    char host[256], name[256];
    link_log(l, LOG_DBG, "Starting TLS %s %s handshake", l->kind->tls_name,
             l->dial == NULL ? "server" : "client");
    if (l->dial == NULL) {
        net_conn_tls(&l->conn, tls, first);
        return;
    }
    snprintf(host, sizeof host, "%.*s", LOG_SLICE(dial_url(l->dial)->host));
    if (l->params->tls_name.len > 0 && net_addr_is_literal(host)) {
        snprintf(name, sizeof name, "%.*s", LOG_SLICE(l->params->tls_name));
        net_conn_tls_dial_address(&l->conn, tls, first, name, host);
    } else {
        net_conn_tls_dial(&l->conn, tls, first, host);
    }
}
