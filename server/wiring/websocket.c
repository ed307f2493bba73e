#include "server/wiring/websocket.h"

#include "base/arena.h"
#include "base/errtext.h"
#include "base/must.h"
#include "client/log_peers.h"
#include "client/client.h"
#include "fabric/leaf/leaf_nodes.h"
#include "http/http_publish.h"
#include "net/addr.h"
#include "mqtt/mqtt.h"
#include "net/listener.h"
#include "server/console/console.h"
#include "websocket/upgrade.h"
#include "server/wiring/exposure.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

struct websocket_server {
    struct client_host *clients;
    struct mqtt_host *mqtt;
    _Atomic(struct leaf_nodes *) leafs; /* NULL if leaf nodes are refused. */
    struct websocket_upgrade_host upgrade;
    struct net_listener *listener; /* NULL: it does not listen */
    struct websocket_loop *loops[NET_LOOPS_MAX];
};

/* ---- the configuration of the upgrade ---- */

/* Returns the configured response headers as HTTP header lines. */
static slice header_lines(const struct options *o)
{
    const struct opt_pairs *h = &o->websocket.headers;
    slice text = SLICE_EMPTY;
    for (size_t i = 0; i < h->count; i++)
        text = arena_printf(o->arena, "%.*s%.*s: %.*s\r\n", LOG_SLICE(text), LOG_SLICE(h->items[i].key),
                            LOG_SLICE(h->items[i].value));
    return text;
}

struct websocket_upgrade_config *websocket_config_new(const struct options *o, struct net_tls_context *tls)
{
    const struct opt_websocket *w = &o->websocket;
    const struct websocket_site *site = w->console ? console_site(o) : NULL;
    if (w->console && site == NULL)
        return NULL;
    struct websocket_upgrade_config *c = must_calloc(1, sizeof *c);
    struct websocket_origin *origins = must_calloc(w->origins.count + 1, sizeof *origins);
    for (size_t i = 0; i < w->origins.count; i++)
        /* This cannot fail, because the origins were validated with the options. */
        websocket_origin_read(w->origins.items[i], &origins[i]);
    c->tls = tls;
    c->timeout = w->handshake_timeout_ns;
    c->peers = o->leafnodes.port != 0 || o->leafnodes.remote_count > 0 ? WEBSOCKET_LEAF_PEERS
               : o->cluster.port != 0 || o->gateway.name.len > 0       ? WEBSOCKET_CLUSTER_PEERS
                                                                       : WEBSOCKET_NO_PEERS;
    c->s = (struct websocket_settings){
        .same_origin = w->same_origin,
        .origins = origins,
        .origin_count = w->origins.count,
        .compress = w->compress,
        .mqtt = o->mqtt.l.port != 0,
        .cookies = {[WEBSOCKET_COOKIE_JWT] = w->jwt_cookie,
                    [WEBSOCKET_COOKIE_USER] = w->user_cookie,
                    [WEBSOCKET_COOKIE_PASSWORD] = w->pass_cookie,
                    [WEBSOCKET_COOKIE_TOKEN] = w->token_cookie},
        .headers = header_lines(o),
        .max_payload = o->max_payload > 0 ? (uint32_t)o->max_payload : UINT32_C(1) << 30,
        .site = site,
        .local_only = w->by_flag,
        .takes_posts = w->http_publish,
        .refuses_upgrades = w->by_flag && !w->console,
        .passed_headers = w->http_publish_headers.items,
        .passed_header_count = w->http_publish_headers.count,
        .id_headers = w->http_publish_id_headers.items,
        .id_header_count = w->http_publish_id_headers.count,
        .verifies = opt_tls_verifies(w->l.tls),
        .on_loopback = websocket_is_loopback(w->l.host),
    };
    return c;
}

void websocket_config_free(struct websocket_upgrade_config *c)
{
    if (c == NULL)
        return;
    net_tls_context_drop(c->tls);
    free((void *)(uintptr_t)c->s.origins);
    free(c);
}

static const struct websocket_upgrade_config *config_now(void *ctx)
{
    const struct websocket_server *s = ctx;
    return client_settings(s->clients)->upgrade;
}

/* ---- connections ---- */

static bool repeats(void *ctx, const char *address, slice text)
{
    return log_peer_repeats(((struct websocket_server *)ctx)->clients, LOG_ERR, address, text);
}

/* Returns why the WebSocket port refuses this kind of peer, with advice, or NULL if it admits the peer. `tls`
 * is the TLS block of the port that such peers normally use. */
static const char *get_refusal_reason(const struct options *o, enum websocket_path path,
                                      const struct opt_tls *tls)
{
    if (path != WEBSOCKET_MQTT && options_websocket_admits_only_mqtt(o, path == WEBSOCKET_LEAF))
        return "only MQTT clients need a login: give it one too, or set hardening.guard_websocket to false";
    if (o->hardening.match_websocket_tls && options_websocket_tls_is_weaker(o, tls))
        return "of hardening.match_websocket_tls: give the websocket block the same ca_file, verify and pins";
    return NULL;
}

static void on_open(void *ctx, struct websocket_upgrade *d, const struct websocket_request *upgrade)
{
    static const char *const peers[] = {[WEBSOCKET_CLIENT] = "a NATS client",
                                        [WEBSOCKET_LEAF] = "a leaf node",
                                        [WEBSOCKET_MQTT] = "an MQTT client",
                                        [WEBSOCKET_POST] = "a POST"};
    struct websocket_server *s = ctx;
    const struct options *o = client_settings(s->clients)->owner;
    struct websocket_request r = *upgrade;
    const struct opt_tls *tls = r.path == WEBSOCKET_MQTT   ? o->mqtt.l.tls
                                : r.path == WEBSOCKET_LEAF ? o->leafnodes.tls
                                                           : NULL;
    const char *refusal = get_refusal_reason(o, r.path, tls);
    const enum opt_port_kind kind = r.path == WEBSOCKET_MQTT ? OPT_PORT_MQTT : OPT_PORT_LEAF;
    if ((r.path == WEBSOCKET_MQTT || r.path == WEBSOCKET_LEAF) && (o->private_over_websocket >> kind & 1u)) {
        char address[NET_ADDR_TEXT];
        websocket_upgrade_format_peer_address(d, address);
        if (exposure_must_refuse_public_address(s->clients, kind, address))
            return;
    }
    if (r.has_foreign_cookies)
        log_limited(s->clients->log, LOG_WRN,
                    "Ignored the login cookies of a page of another site: list that in "
                    "websocket.allowed_origins");
    if (r.needs_secret == NULL && options_websocket_skips_client_certs(o, tls))
        r.needs_secret =
            "its own port demands a certificate; give the websocket block the same verify and pins";
    if (refusal != NULL)
        log_limited(s->clients->log, LOG_ERR, "Refused %s on the WebSocket port, because %s", peers[r.path],
                    refusal);
    else if (r.path == WEBSOCKET_CLIENT)
        client_accept_websocket(s->clients, d, &r);
    else if (r.path == WEBSOCKET_POST)
        http_accept(s->clients, &s->upgrade, d, &r);
    else if (r.path == WEBSOCKET_MQTT)
        mqtt_accept_websocket(s->mqtt, d, &r);
    else if (!leaf_nodes_accept_websocket(atomic_load(&s->leafs), d, &r))
        log_err(s->clients->log, "Not configured to accept leaf node connections");
}

static void on_accepted(struct net_loop *l, struct env_pipe *pipe, void *ctx)
{
    websocket_accept(&((struct websocket_server *)ctx)->upgrade, l, pipe);
}

static void on_accept_error(int err, int sleep_ms, void *ctx)
{
    const struct websocket_server *s = ctx;
    char reason[ERRTEXT_MAX];
    if (sleep_ms <= NET_LISTENER_PAUSE_MS)
        log_limited_key(s->clients->log, LOG_ERR, SLICE_LIT("websocket accept"),
                        "websocket: Accept error: %s; retrying in %dms", errtext(err, reason), sleep_ms);
}

/* ---- the listener ---- */

/* Returns whether `advertise` is unset or a valid address. Logs a fatal error otherwise. */
static bool check_advertise(const struct websocket_server *s, const struct options *o)
{
    struct options its = *o;
    slice host;
    int64_t port;
    its.client_advertise = o->websocket.advertise;
    const char *wrong = its.client_advertise.len == 0 ? NULL : options_advertise(&its, 0, &host, &port);
    if (wrong != NULL)
        log_ftl(s->clients->log, "Unable to get websocket connect URLs: %s", wrong);
    return wrong == NULL;
}

struct websocket_server *websocket_server_new(struct client_host *h, struct mqtt_host *mqtt)
{
    struct websocket_server *s = must_calloc(1, sizeof *s);
    s->clients = h;
    s->mqtt = mqtt;
    s->upgrade = (struct websocket_upgrade_host){.log = h->log,
                                                 .config = config_now,
                                                 .open = on_open,
                                                 .repeats = repeats,
                                                 .ctx = s,
                                                 .loops = s->loops};
    return s;
}

int websocket_server_listen(struct websocket_server *s, const struct options *o)
{
    static const struct net_listener_handler handler = {.accepted = on_accepted, .trouble = on_accept_error};
    const struct opt_listener *l = &o->websocket.l;
    char reason[ERRTEXT_MAX];
    if (l->port == 0)
        return 0;
    uint16_t port = l->port < 0 ? 0 : (uint16_t)l->port;
    s->listener = net_listener_new(s->clients->loops, &handler, s);
    net_listener_set_accept_guard(s->listener, exposure_listener_guard(s->clients, OPT_PORT_WEBSOCKET));
    int bound = net_listener_open_host(s->listener, s->clients->env, (const char *)l->host.ptr, port);
    if (bound < 0) {
        log_ftl(s->clients->log, "Unable to listen for websocket connections: listen tcp %.*s:%u: bind: %s",
                LOG_SLICE(l->host), port, errtext(bound, reason));
        return -1;
    }
    if (o->websocket.http_publish)
        log_inf(s->clients->log, "Publishing POST requests to %s://%.*s:%d/SUBJECT",
                l->tls != NULL ? "https" : "http", LOG_SLICE(l->host), bound);
    if (!o->websocket.by_flag || o->websocket.console)
        log_inf(s->clients->log, "Listening for websocket clients on %s://%.*s:%d",
                l->tls != NULL ? "wss" : "ws", LOG_SLICE(l->host), bound);
    if (l->tls == NULL && !o->websocket.by_flag)
        log_wrn(s->clients->log, "Websocket not configured with TLS. DO NOT USE IN PRODUCTION!");
    if (o->websocket.console)
        console_announce(s->clients->log, &o->websocket, bound);
    return check_advertise(s, o) ? bound : -1;
}

void websocket_server_leafs(struct websocket_server *s, struct leaf_nodes *leafs)
{
    atomic_store(&s->leafs, leafs);
}

void websocket_server_drain(struct websocket_server *s)
{
    if (s->listener != NULL)
        net_listener_accept_waiting(s->listener);
    websocket_server_close(s);
}

void websocket_server_close(struct websocket_server *s)
{
    if (s->listener != NULL)
        net_listener_close(s->listener);
}

void websocket_server_free(struct websocket_server *s)
{
    if (s == NULL)
        return;
    if (s->listener != NULL)
        net_listener_free(s->listener);
    for (size_t i = 0; i < NET_LOOPS_MAX; i++)
        websocket_loop_free(s->loops[i]);
    free(s);
}
