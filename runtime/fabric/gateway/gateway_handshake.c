/* The INFO and CONNECT handshake between clusters, and later INFO updates and commands: docs/spec/fabric.md
 * 4.3 to 4.6. */
#include "fabric/gateway/gateway_private.h"
#include "base/must.h"
#include "fabric/link/peer_auth.h"
#include "fabric/link/no_memory.h"

#include <midge/connect.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- sending ---- */

/* Returns the gateway URLs of all servers of this cluster. The caller frees the items. */
static struct codec_json_strings own_urls(struct gateways *gs)
{
    const struct route_set *set = atomic_load_explicit(&gs->fabric->routes, memory_order_acquire);
    size_t count = set == NULL ? 0 : set->count;
    struct codec_json_strings urls = {.items = must_malloc((count + 1) * sizeof(slice))};
    if (urls.items == NULL)
        return urls;
    urls.items[urls.count++] = slice_str(gs->url);
    for (size_t i = 0; i < count; i++) {
        const struct route *r = set->routes[i];
        if (r->gateway_url[0] != '\0' && route_set_is_first(set, i))
            urls.items[urls.count++] = slice_str(r->gateway_url);
    }
    return urls;
}

void gateway_send_info(struct gateway *g, struct touched *t)
{
    struct gateways *gs = gateways_of(g);
    struct codec_out out = MUST_OUT;
    struct codec_info info = gs->options.info;
    uint8_t statement[GATEWAY_STATEMENT];
    info.max_payload = link_settings_of(g->link.params)->max_payload;
    info.gateway_cmd_payload = gateways_statement(gs, statement);
    info.gateway_urls = own_urls(gs);
    info.tls_required = info.tls_verify = g->link.params->tls != NULL;
    codec_info_write(&out, &info, CODEC_INFO_NO_SPACE);
    link_send_lines(&g->link, &out, t);
    free(info.gateway_urls.items);
}

static void send_connect(struct gateway *g)
{
    const struct gateways_options *o = &gateways_of(g)->options;
    struct codec_out out = MUST_OUT;
    const struct codec_route_connect c = {.user = g->user.len > 0 ? g->user : o->login.user,
                                          .pass = g->user.len > 0 ? g->password : o->login.password,
                                          .tls_required = g->link.params->tls != NULL,
                                          .name = o->info.server_id,
                                          .gateway = o->name};
    codec_route_connect_write(&out, &c);
    link_send_lines(&g->link, &out, &g->link.conn.loop->touched);
}

/* Sends an -ERR with this text, and closes the connection with the reason "Wrong Gateway". */
__attribute__((format(printf, 2, 3))) static void reject(struct gateway *g, const char *fmt, ...)
{
    char text[1000], line[1024];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    snprintf(line, sizeof line, "-ERR '%s'\r\n", text);
    net_conn_send(&g->link.conn, slice_str(line));
    link_close(&g->link, "Wrong Gateway");
}

/* ---- CONNECT ---- */

static void on_auth_result(struct link *l, const struct codec_route_connect *c, bool welcome)
{
    struct gateway *g = gateway_of(l);
    const struct gateways_options *o = &gateways_of(g)->options;
    if (!welcome) {
        link_refuse_login(l, c->user);
    } else if (c->gateway.len == 0) {
        link_refuse(l, "Incorrect Port", "attempted to connect to gateway port");
    } else if (o->reject_unknown && !clusters_know(gateways_of(g), c->gateway)) {
        link_log(l, LOG_ERR, "Rejecting connection from gateway \"%.*s\"", LOG_SLICE(c->gateway));
        reject(g, "Connection to gateway \"%.*s\" rejected", LOG_SLICE(o->name));
    } else {
        l->received_connect = true;
        link_authenticated(l);
        link_may_ping(l);
        link_report_joined(l);
    }
}

static void check_login(struct link *l, struct peer_check *c)
{
    peer_check_login(c, &gateways_of(gateway_of(l))->options.login);
}

void gateway_on_connect(struct link *l, slice json)
{
    if (!gateway_outbound(gateway_of(l)) && !l->received_connect)
        peer_authenticate(l, json, check_login, on_auth_result);
}

/* ---- INFO ---- */

/* Closes the connection, and returns true, if the peer has the name of a server in this cluster. Server names
 * must be unique across connected clusters. */
static bool close_if_duplicate_name(struct gateway *g, slice name)
{
    struct gateways *gs = gateways_of(g);
    const struct route_set *set = atomic_load_explicit(&gs->fabric->routes, memory_order_acquire);
    bool same = name.len > 0 && slice_eq(name, gs->fabric->options.info.server_name);
    for (size_t i = 0; name.len > 0 && !same && set != NULL && i < set->count; i++)
        same = slice_eq_str(name, set->routes[i]->name);
    if (!same)
        return false;
    link_log(&g->link, LOG_ERR, "Remote server has a duplicate name: \"%.*s\"", LOG_SLICE(name));
    link_close(&g->link, "Duplicate Server Name");
    return true;
}

static void store_peer_info(struct gateway *g, const struct codec_info *info)
{
    g->received_info = true;
    link_copy_text(g->id, sizeof g->id, info->server_id);
    link_copy_text(g->server, sizeof g->server, info->server_name);
    g->headers = info->headers && gateways_of(g)->options.info.headers;
    g->peer_is_midge = slice_starts(info->go, SLICE_LIT("midge"));
    g->link.peer.traces = info->proto >= LINK_TRACES;
}

/* Handles the first INFO on an inbound connection. */
static void on_first_inbound_info(struct gateway *g, const struct codec_info *info)
{
    struct gateways *gs = gateways_of(g);
    if (close_if_duplicate_name(g, info->server_name))
        return;
    store_peer_info(g, info);
    link_copy_text(g->name, sizeof g->name, info->gateway);
    if (!gateways_register(g)) {
        link_close(&g->link, "Read Error");
        return;
    }
    link_log(&g->link, LOG_INF, "Inbound gateway connection from \"%s\" (%s) registered", g->name, g->id);
    clusters_discovered(gs, info); /* This server needs an outbound connection to that cluster too. */
    uint8_t statement[GATEWAY_STATEMENT];
    /* The JetStream cluster ID may have been set since the first INFO was sent. */
    if (gateways_statement(gs, statement).len > 0)
        gateway_send_info(g, &g->link.conn.loop->touched);
    gateway_begin_advertising(g);
}

/* Handles the first INFO on an outbound connection: sends CONNECT and INFO, and registers the connection. */
static void on_first_outbound_info(struct gateway *g, const struct codec_info *info)
{
    struct link *l = &g->link;
    store_peer_info(g, info);
    g->iom = info->gateway_iom;
    link_authenticated(l);
    send_connect(g);
    gateway_send_info(g, &l->conn.loop->touched);
    if (!gateways_register(g)) {
        link_close(l, "Wrong Gateway");
        return;
    }
    link_log(l, LOG_INF, "Outbound gateway connection to \"%s\" (%s) registered", g->name, g->id);
    link_may_ping(l);
}

static void handle_gateway_command(struct gateway *g, const struct codec_info *info)
{
    bool ended = info->gateway_cmd == GATEWAY_ALL_END;
    if (info->gateway_cmd != GATEWAY_ALL_BEGIN && !ended)
        link_log(&g->link, LOG_WRN, "Received unknown command %u from gateway \"%s\"", info->gateway_cmd,
                 g->name);
    else if (info->gateway_cmd_payload.ptr == NULL)
        link_refuse(&g->link, "Protocol Violation",
                    "Account absent from receive-all-subscriptions-%s command", ended ? "complete" : "start");
    else
        gateway_on_all_subs_command(g, info->gateway_cmd_payload, ended);
}

/* Announces a discovered cluster to the clusters that have connected to this server. Two clusters that
 * connect at the same time are missing from each other's greeting, and would otherwise never meet. It is
 * called after the cluster has answered, so the name of a dead cluster cannot circulate. */
static void announce_discovered(struct gateway *g, const struct codec_info *info)
{
    struct gateways *gs = gateways_of(g);
    const struct gateway_set *set = gateways_now(gs);
    const struct codec_info gossip = {.server_id = gs->options.info.server_id,
                                      .gateway = info->gateway,
                                      .gateway_urls = info->gateway_urls,
                                      .gateway_cmd = GATEWAY_GOSSIP};
    SCOPED_OUT out = MUST_OUT;
    codec_info_write(&out, &gossip, CODEC_INFO_NO_SPACE);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct gateway *peer = set->gateways[i];
        if (!gateway_outbound(peer) && strcmp(peer->name, g->name) != 0)
            outbox_append(&peer->link.conn.out, codec_out_slice(&out), &g->link.conn.loop->touched);
    }
}

/* Handles an INFO on an outbound connection. */
static void on_outbound_info(struct gateway *g, const struct codec_info *info)
{
    struct gateways *gs = gateways_of(g);
    struct link *l = &g->link;
    if (info->gateway.len == 0) {
        link_refuse(l, "Incorrect Port", "Attempt to connect to gateway \"%s\" using wrong port", g->name);
        return;
    }
    if (!slice_eq_str(info->gateway, g->name)) {
        if (g->received_info && info->gateway_cmd == GATEWAY_GOSSIP) {
            if (!gs->options.reject_unknown || clusters_know(gs, info->gateway))
                clusters_discovered(gs, info);
            return;
        }
        link_log(l, LOG_ERR, "Failing connection to gateway \"%s\", remote gateway name is \"%.*s\"", g->name,
                 LOG_SLICE(info->gateway));
        reject(g, "Connection from \"%.*s\" rejected, wanted to connect to \"%s\", this is \"%.*s\"",
               LOG_SLICE(gs->options.name), g->name, LOG_SLICE(info->gateway));
        return;
    }
    if (g->received_info && info->gateway_cmd > 0) {
        handle_gateway_command(g, info);
        return;
    }
    if (close_if_duplicate_name(g, info->server_name))
        return;
    if (info->gateway_urls.count > 0)
        clusters_set_urls(cluster_of(l->dial), &info->gateway_urls);
    gateway_check_identity(g, info);
    bool is_first = !g->received_info;
    if (is_first)
        on_first_outbound_info(g, info);
    if (l->conn.closing)
        return;
    gateways_gossip(gs, info, &l->conn.loop->touched);
    if (is_first && !cluster_of(l->dial)->explicit)
        announce_discovered(g, info);
}

void gateway_on_info(struct link *l, slice json)
{
    struct gateway *g = gateway_of(l);
    if (!g->registered && !link_stays_pinned(l)) /* A reload checks only the registered connections. */
        return;
    size_t room = LINK_JSON_ROOM(json);
    void *strings = must_malloc(room);
    struct codec_arena arena = codec_arena_on(strings, room);
    struct codec_info info = {0};
    struct codec_json_error error;
    if (!codec_info_read(&info, json, &arena, &error))
        link_close(l, "Protocol Violation");
    else if (gateway_outbound(g))
        on_outbound_info(g, &info);
    else if (!g->received_info)
        on_first_inbound_info(g, &info);
    free(strings);
}

/* ---- the other servers of this cluster ---- */

static void send_info_to_route(struct route *r, const struct codec_info *info, struct touched *t)
{
    struct codec_out out = MUST_OUT;
    codec_info_write(&out, info, CODEC_INFO_NO_SPACE);
    link_send_lines(&r->link, &out, t);
}

/* Writes the server id for gossip. It differs from this server's own id, with which an old server would take
 * the INFO for a route's. */
static void make_id(const struct gateways *gs, char id[ROUTE_TEXT + 2])
{
    snprintf(id, ROUTE_TEXT + 2, "GW%.*s", LOG_SLICE(gs->options.info.server_id));
}

void gateways_gossip(struct gateways *gs, const struct codec_info *info, struct touched *t)
{
    char id[ROUTE_TEXT + 2];
    const struct route_set *set = atomic_load_explicit(&gs->fabric->routes, memory_order_acquire);
    make_id(gs, id);
    const struct codec_info gossip = {.server_id = slice_str(id),
                                      .server_name = gs->options.info.server_name,
                                      .gateway = info->gateway,
                                      .gateway_urls = info->gateway_urls,
                                      .gateway_cmd = GATEWAY_GOSSIP};
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (route_set_is_first(set, i))
            send_info_to_route(set->routes[i], &gossip, t);
    }
}

void gateways_gossip_payload(struct gateways *gs, struct route *to, slice payload, struct touched *t)
{
    char id[ROUTE_TEXT + 2];
    make_id(gs, id);
    const struct codec_info gossip = {.server_id = slice_str(id),
                                      .gateway = gs->options.name,
                                      .gateway_cmd = GATEWAY_GOSSIP,
                                      .gateway_cmd_payload = payload};
    send_info_to_route(to, &gossip, t);
}

struct greeting {
    struct gateways *gateways;
    struct route *to;
    struct touched *touched;
};

static void gossip_if_connected(void *ctx, const struct codec_info *info)
{
    const struct greeting *s = ctx;
    const struct gateway_set *set = gateways_now(s->gateways);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (gateway_outbound(set->gateways[i]) && slice_eq_str(info->gateway, set->gateways[i]->name))
            send_info_to_route(s->to, info, s->touched);
    }
}

void gateways_gossip_to_route(struct gateways *gs, struct route *to, struct touched *t)
{
    char id[ROUTE_TEXT + 2];
    struct greeting s = {gs, to, t};
    make_id(gs, id);
    const struct codec_info like = {.server_id = slice_str(id), .gateway_cmd = GATEWAY_GOSSIP};
    if (atomic_load(&gs->cluster_id) != 0)
        gateways_state_to_route(gs, to, t);
    clusters_each(gs, &like, gossip_if_connected, &s);
}
