#include "client/client_private.h"

#include "base/memory_admit.h"
#include "base/duration.h"
#include "websocket/upgrade.h"

#include <stdlib.h>

#define SNIFF_BYTES          6 /* Go waits for that many before it looks at the first */
#define TLS_HANDSHAKE_RECORD 0x16

/* The order of a new connection (section 1.2): INFO, max_connections, the PROXY header, TLS, timers. With
 * "TLS first" INFO comes last. */

static const struct client_settings *settings_of(const struct client *c)
{
    return client_settings(c->host);
}

/* ---- the handshake ---- */

static void on_tls_timeout(void *ctx)
{
    struct client *c = ctx;
    client_log(c, c->kind == CLIENT_MQTT ? LOG_ERR : LOG_DBG, "TLS handshake error: %s", "timeout");
    client_close(c, CLOSE_TLS);
}

static void tell_rejected(void *ctx)
{
    struct client_loop *l = ctx;
    int64_t rejected = atomic_exchange(&l->host->tls_rejected, 0);
    log_wrn(l->host->log, "Rejected %lld connections due to TLS rate limiting", (long long)rejected);
}

/* At most N handshakes start in a window of one second that opens with the first attempt after the last one.
 */
static bool within_rate(struct client *c)
{
    struct client_host *h = c->host;
    uint32_t limit = settings_of(c)->tls_rate_limit;
    if (limit == 0)
        return true;
    int64_t now = c->conn.loop->now, start = atomic_load(&h->tls_window_start);
    if (start == 0 || now - start >= NS_PER_SECOND) {
        if (atomic_compare_exchange_strong(&h->tls_window_start, &start, now)) {
            atomic_store(&h->tls_window_count, 0);
        }
    }
    if (atomic_fetch_add(&h->tls_window_count, 1) < limit)
        return true;
    if (atomic_fetch_add(&h->tls_rejected, 1) == 0)
        net_arm(c->conn.loop, &client_loop(c)->rate_timer, atomic_load(&h->tls_window_start) + NS_PER_SECOND,
                tell_rejected, client_loop(c));
    return false;
}

/* `tls`: of the port that it came by. */
static void shake_hands(struct client *c, struct net_tls_context *tls, int64_t timeout, slice first)
{
    client_log(c, LOG_DBG, "Starting TLS client connection handshake");
    c->stage = STAGE_HANDSHAKE;
    c->tls_first = !c->info_sent;
    net_arm(c->conn.loop, &c->auth_timer, c->conn.loop->now + timeout, on_tls_timeout, c);
    net_conn_tls(&c->conn, tls, first);
}

static void begin_handshake(struct client *c, slice first)
{
    const struct client_listener *own = client_listener(c);
    if (own != NULL) {
        shake_hands(c, own->tls_context, own->tls_timeout, first);
        return;
    }
    if (!within_rate(c)) {
        client_err(c, "Connection throttling is active. Please try again later.");
        client_close(c, CLOSE_MAX_CONNS);
        return;
    }
    shake_hands(c, settings_of(c)->tls, settings_of(c)->tls_timeout, first);
}

bool client_check_pin(struct client *c)
{
    const char **pins = client_pins(c);
    char hex[65];
    if (pins == NULL || c->conn.tls == NULL || !net_tls_ready(c->conn.tls))
        return true;
    if (!net_tls_peer_pin(c->conn.tls, hex))
        return false;
    for (; *pins != NULL; pins++) {
        if (strcmp(*pins, hex) == 0)
            return true;
    }
    client_log(c, LOG_DBG, "Failed pinned cert test for key id: %s", hex);
    return false;
}

bool client_keep_open_if_ca_trusted(struct client *c)
{
    const struct client_settings *s = settings_of(c);
    struct net_tls_context *tls = c->kind == CLIENT_PLAIN  ? s->tls
                                  : c->kind == CLIENT_MQTT ? s->mqtt.tls_context
                                                           : s->upgrade->tls;
    if (net_tls_peer_is_still_trusted(tls, c->conn.tls))
        return true;
    client_log(c, LOG_ERR, "Closing the connection: " NET_TLS_DISTRUSTED);
    client_close(c, CLOSE_TLS);
    return false;
}

static void read_certificate(struct client *c)
{
    slice der = net_tls_peer_der(c->conn.tls);
    if (der.len > 0)
        c->cert = cert_identity_new(der);
    free((void *)(uintptr_t)der.ptr);
}

void client_secured(struct net_conn *conn, const char *error)
{
    struct client *c = client_of(conn);
    net_disarm(conn->loop, &c->auth_timer);
    if (error == NULL && !client_check_pin(c))
        error = "certificate not pinned";
    if (error != NULL) {
        /* Probes that speak no TLS are not worth an ERR line. */
        bool probe = strcmp(error, NET_TLS_NO_TLS) == 0;
        client_log(c, probe ? LOG_DBG : LOG_ERR, "TLS handshake error: %s", error);
        client_close(c, CLOSE_TLS);
        return;
    }
    if (!client_keep_open_if_ca_trusted(c)) /* A reload may have come during the handshake. */
        return;
    if (client_tls_map(c))
        read_certificate(c);
    client_log(c, LOG_DBG, "TLS handshake complete");
    client_log(c, LOG_DBG, "TLS version %s, cipher suite %s", net_tls_version(conn->tls),
               net_tls_cipher(conn->tls));
    if (!c->info_sent && c->speech == NULL)
        client_send_info(c, INFO_FIRST);
    client_started(c);
}

/* ---- before the handshake ---- */

/* INFO is out in clear text; what the tls block asks for comes now. */
static void after_clear_info(struct client *c)
{
    switch (c->in_process ? CLIENT_TLS_OFF : settings_of(c)->tls_mode) {
    case CLIENT_TLS_OFF:
        client_started(c);
        break;
    case CLIENT_TLS_REQUIRED:
        begin_handshake(c, SLICE_EMPTY);
        break;
    case CLIENT_TLS_AVAILABLE:
        client_begin_sniff(c);
        break;
    }
}

/* Nothing came that looks like TLS, and nothing more is waited for: what is there is plain text. */
void client_end_sniff(struct client *c)
{
    net_disarm(c->conn.loop, &c->auth_timer);
    net_conn_park(&c->conn);
    client_started(c);
    net_conn_resume(&c->conn);
}

static void on_sniff_timeout(void *ctx)
{
    client_end_sniff(ctx);
}

void client_begin_sniff(struct client *c)
{
    const struct client_listener *own = client_listener(c);
    int64_t timeout = own != NULL ? own->tls_timeout : settings_of(c)->tls_timeout;
    c->stage = STAGE_TLS_SNIFF;
    net_arm(c->conn.loop, &c->auth_timer, c->conn.loop->now + timeout, on_sniff_timeout, c);
    net_conn_start(&c->conn);
}

/* No ClientHello came first: INFO in clear text, then the ordinary way. */
static void on_first_timeout(void *ctx)
{
    struct client *c = ctx;
    client_send_info(c, INFO_FIRST);
    after_clear_info(c);
}

static void wait_for_first_byte(struct client *c)
{
    c->stage = STAGE_TLS_FIRST;
    net_arm(c->conn.loop, &c->auth_timer, c->conn.loop->now + settings_of(c)->tls_first_fallback,
            on_first_timeout, c);
    net_conn_start(&c->conn);
}

static void after_proxy(struct client *c);

/* The header is over: what came behind it is the first of the client itself. */
static size_t pass_proxy(struct client *c, slice in)
{
    slice rest = in;
    if (!client_read_proxy(c, &rest))
        return 0;
    size_t used = in.len - rest.len;
    const struct client_settings *s = settings_of(c);
    if (rest.len > 0 && s->tls_mode == CLIENT_TLS_REQUIRED && (!s->tls_first || s->tls_first_fallback == 0)) {
        begin_handshake(c, rest);
        return in.len;
    }
    after_proxy(c);
    return c->conn.closing || rest.len == 0 ? used : used + client_bytes(&c->conn, rest);
}

size_t client_sniff(struct client *c, slice in)
{
    if (c->stage == STAGE_HANDSHAKE)
        return 0;
    if (c->stage == STAGE_PROXY)
        return pass_proxy(c, in);
    if (c->stage == STAGE_TLS_FIRST) {
        net_disarm(c->conn.loop, &c->auth_timer);
        begin_handshake(c, in);
        return in.len;
    }
    if (in.len < SNIFF_BYTES)
        return 0;
    net_disarm(c->conn.loop, &c->auth_timer);
    if (in.ptr[0] == TLS_HANDSHAKE_RECORD) {
        begin_handshake(c, in);
        return in.len;
    }
    client_started(c);
    return c->conn.closing ? 0 : client_bytes(&c->conn, in);
}

/* Reserve a place; false when the server is full: INFO is out, then the error. */
static bool reserve_place(struct client *c)
{
    struct client_host *h = c->host;
    bool fits = memory_admits_connection(h->env->memory, ledger_used(&h->connections));
    c->counted = fits && ledger_reserve(&h->connections, 1);
    if (c->counted)
        return true;
    client_log(c, LOG_ERR, "maximum connections exceeded%s",
               fits ? "" : ": the server is near its memory limit");
    client_err(c, "maximum connections exceeded");
    client_close(c, CLOSE_MAX_CONNS);
    return false;
}

static bool is_tls_first(const struct client *c)
{
    const struct client_settings *s = settings_of(c);
    return s->tls_mode != CLIENT_TLS_OFF && s->tls_first && !c->in_process;
}

static void after_proxy(struct client *c)
{
    if (!is_tls_first(c))
        after_clear_info(c);
    else if (settings_of(c)->tls_first_fallback > 0)
        wait_for_first_byte(c);
    else
        begin_handshake(c, SLICE_EMPTY);
}

void client_begin_transport(struct client *c)
{
    bool proxied = settings_of(c)->proxy_protocol && !c->in_process;
    c->stage = proxied ? STAGE_PROXY : STAGE_OPEN;
    client_make_nonce(c);
    if (!is_tls_first(c))
        client_send_info(c, INFO_FIRST);
    if (c->conn.closing || !reserve_place(c))
        return;
    if (proxied)
        client_begin_proxy(c);
    else
        after_proxy(c);
}

void client_begin_upgraded(struct client *c)
{
    c->stage = STAGE_OPEN;
    client_make_nonce(c);
    if (c->kind == CLIENT_WEBSOCKET)
        client_send_info(c, INFO_FIRST);
    if (c->conn.closing || !reserve_place(c))
        return;
    if (!client_check_pin(c)) {
        client_log(c, LOG_ERR, "TLS handshake error: certificate not pinned");
        client_close(c, CLOSE_TLS);
        return;
    }
    if (!client_keep_open_if_ca_trusted(c))
        return;
    if (c->conn.tls != NULL && client_tls_map(c))
        read_certificate(c);
    client_started(c);
}

void client_begin_direct(struct client *c)
{
    const struct client_listener *own = client_listener(c);
    c->stage = STAGE_OPEN;
    if (!reserve_place(c))
        return;
    if (own->tls_context == NULL)
        client_started(c);
    else if (own->tls_optional)
        client_begin_sniff(c);
    else
        begin_handshake(c, SLICE_EMPTY);
}
