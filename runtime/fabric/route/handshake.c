/* INFO and CONNECT between servers: docs/spec/fabric.md 3.4 to 3.6. */
#include "fabric/route/route.h"
#include "base/address.h"
#include "base/must.h"
#include "base/url.h"
#include "fabric/link/peer_auth.h"
#include "fabric/link/no_memory.h"

#include <midge/connect.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- sending INFO and CONNECT ---- */

static void put_permissions(const struct fabric *f, struct codec_info *info)
{
    const struct route_permissions *r = route_permissions_of(f);
    info->has_import = r->import != NULL;
    info->has_export = r->export != NULL;
    if (info->has_import)
        info->may_import = *r->import;
    if (info->has_export)
        info->may_export = *r->export;
}

static void put_info_as(struct route *r, const char *cluster, bool dynamic, bool lame_duck, struct touched *t)
{
    struct codec_out out = MUST_OUT;
    struct codec_info info = link_own_info(r->link.params, &fabric_of(r)->options.info);
    const struct route_address *address = atomic_load_explicit(&fabric_of(r)->address, memory_order_acquire);
    const struct own_client_urls *own = atomic_load(&fabric_of(r)->client_urls);
    char nonce[16], ip[300];
    uint8_t random[15];
    env_random(r->link.params->env, random, sizeof random);
    for (size_t i = 0; i < sizeof random; i++)
        nonce[i] = (char)('a' + random[i] % 26); /* The nonce is never signed. */
    info.cluster = slice_str(cluster);
    info.cluster_dynamic = dynamic;
    info.nonce = slice_make(nonce, sizeof random);
    info.host = address->host;
    info.port = address->port != 0 ? address->port : fabric_port(fabric_of(r));
    if (address->advertised) {
        bool v6 = memchr(info.host.ptr, ':', info.host.len) != NULL;
        snprintf(ip, sizeof ip, v6 ? "nats-route://[%.*s]:%d/" : "nats-route://%.*s:%d/",
                 LOG_SLICE(info.host), (int)info.port);
        info.ip = slice_str(ip);
    }
    info.route_pool_size = pool_size(fabric_of(r));
    info.route_pool_idx = r->link.dial != NULL ? r->slot : 0;
    if (r->link.dial != NULL) {
        info.route_account = server_of(r->link.dial)->account;
        info.gossip_mode = server_of(r->link.dial)->gossip;
    }
    info.tls_required = info.tls_verify = r->link.params->tls != NULL;
    info.auth_required = fabric_of(r)->options.login.user.len > 0;
    info.compression = link_compression(&r->link);
    info.ldm = lame_duck;
    info.connect_urls = own->urls.plain;
    info.ws_connect_urls = own->urls.websocket;
    if (!lame_duck) /* The lame duck INFO is the only one that another loop sends. */
        r->urls_version = own->number;
    put_permissions(fabric_of(r), &info);
    codec_info_write(&out, &info, CODEC_INFO_SPACE);
    link_send_lines(&r->link, &out, t);
}

static void put_info(struct route *r, bool lame_duck, struct touched *t)
{
    char cluster[ROUTE_NAME];
    bool dynamic;
    fabric_cluster(fabric_of(r), cluster, &dynamic);
    put_info_as(r, cluster, dynamic, lame_duck, t);
}

void route_send_info(struct route *r)
{
    put_info(r, false, &r->link.conn.loop->touched);
}

void route_send_lame_duck(struct route *r, struct touched *t)
{
    put_info(r, true, t);
}

static void send_connect(struct route *r)
{
    struct codec_out out = MUST_OUT;
    char cluster[ROUTE_NAME];
    const struct fabric_options *o = &fabric_of(r)->options;
    const struct fabric_url *url = dial_url(r->link.dial);
    struct codec_route_connect c = {.echo = true,
                                    .user = url->user.len > 0   ? url->user
                                            : route_explicit(r) ? url->user
                                                                : o->login.user,
                                    .pass = url->user.len > 0   ? url->password
                                            : route_explicit(r) ? url->password
                                                                : o->login.password,
                                    .tls_required = r->link.params->tls != NULL,
                                    .headers = true,
                                    .name = o->info.server_id,
                                    .lnoc = true,
                                    .ln = true};
    fabric_cluster(fabric_of(r), cluster, &c.cluster_dynamic);
    c.cluster = slice_str(cluster);
    codec_route_connect_write(&out, &c);
    link_send_lines(&r->link, &out, &r->link.conn.loop->touched);
}

/* Returns whether this side announces a pool slot. The dialler of a pooled route defers its INFO until it
 * knows the slot. */
static bool announces_slot(const struct route *r)
{
    return r->link.dial != NULL && pool_size(fabric_of(r)) > 0 && server_of(r->link.dial)->account.len == 0;
}

/* Returns whether this side defers its INFO: to announce a slot, or because a dialler that may compress first
 * needs the peer's compression mode. */
static bool defers_info(const struct route *r)
{
    return announces_slot(r) || (r->link.dial != NULL && compression_possible(r->link.offered_compression));
}

void route_begin_handshake(struct route *r)
{
    if (r->link.dial != NULL)
        send_connect(r);
    if (!defers_info(r))
        route_send_info(r);
}

void route_send_deferred_info(struct route *r)
{
    const struct fabric *f = fabric_of(r);
    if (defers_info(r))
        put_info_as(r, f->cluster, f->cluster_dynamic, false, &r->link.conn.loop->touched);
}

/* Starts compression and sends another INFO. The dialler sends it before compression starts, the acceptor
 * after. */
static void begin_compression(struct route *r)
{
    if (r->link.dial != NULL)
        route_send_info(r);
    link_start_compression(&r->link);
    if (r->link.dial == NULL)
        route_send_info(r);
}

/* Sends `to` an INFO about the server at the other end of `of`, so that the two can connect to each other. */
void route_send_gossip(struct route *to, const struct route *of, uint8_t gossip, struct touched *t)
{
    struct codec_out out = MUST_OUT;
    struct codec_info info = link_own_info(to->link.params, &fabric_of(to)->options.info);
    info.server_id = slice_str(of->id);
    info.server_name = slice_str(of->name);
    info.host = slice_str(of->link.ip);
    info.port = of->port;
    info.ip = slice_str(of->address);
    info.gossip_mode = gossip;
    info.auth_required = of->auth_required;
    info.leafnode_urls = (struct codec_json_strings){0};
    info.route_pool_size = of->pooled ? pool_size(fabric_of(to)) : 0;
    info.route_account = slice_str(of->account);
    codec_info_write(&out, &info, CODEC_INFO_NO_SPACE);
    link_send_lines(&to->link, &out, t);
}

/* ---- the cluster's name ---- */

/* Returns whether the peer's cluster name is compatible, and may adopt it. A configured name replaces a
 * generated one. Of two generated names, the higher wins. */
static bool negotiate_cluster_name(struct route *r, slice theirs, bool dynamic)
{
    struct fabric *f = fabric_of(r);
    bool ok = true, adopted = false;
    pthread_mutex_lock(&f->lock);
    slice ours = slice_str(f->cluster);
    if (!slice_eq(ours, theirs)) {
        size_t n = ours.len < theirs.len ? ours.len : theirs.len;
        int order = memcmp(ours.ptr, theirs.ptr, n);
        bool lower = order != 0 ? order < 0 : ours.len < theirs.len;
        ok = f->cluster_dynamic && theirs.len > 0 && theirs.len < ROUTE_NAME && !slice_eq_str(theirs, "_") &&
             (!dynamic || lower);
        adopted = ok;
        if (ok) {
            link_copy_text(f->cluster, sizeof f->cluster, theirs);
            f->cluster_dynamic = dynamic;
        }
    }
    pthread_mutex_unlock(&f->lock);
    if (adopted)
        fabric_renamed(f, r, r->link.conn.loop);
    return ok;
}

static bool check_cluster_name(struct route *r, slice theirs, bool dynamic, bool tell)
{
    char ours[ROUTE_NAME];
    bool own_dynamic;
    if (negotiate_cluster_name(r, theirs, dynamic))
        return true;
    fabric_cluster(fabric_of(r), ours, &own_dynamic);
    if (tell)
        link_refuse(&r->link, "Cluster Name Conflict",
                    "Rejecting connection, cluster name \"%.*s\" does not match \"%s\"", LOG_SLICE(theirs),
                    ours);
    else
        link_close(&r->link, "Cluster Name Conflict");
    return false;
}

/* ---- CONNECT ---- */

static void on_login_checked(struct link *l, const struct codec_route_connect *c, bool welcome)
{
    struct route *r = route_of(l);
    if (!welcome) {
        link_refuse_login(l, c->user);
    } else if (c->lang.len > 0) {
        link_refuse(l, "Incorrect Port", "attempted to connect to route port");
    } else if (c->gateway.len > 0) {
        link_refuse(l, "Wrong Gateway", "Rejecting connection from gateway \"%.*s\" on the Route port",
                    LOG_SLICE(c->gateway));
    } else if (slice_eq_str(c->cluster, "_")) {
        link_refuse(l, "Cluster Name Conflict", "Rejecting connection, cluster name \"_\" is reserved");
    } else if (check_cluster_name(r, c->cluster, c->cluster_dynamic, true)) {
        l->received_connect = true;
        r->headers = c->headers;
        link_authenticated(l);
    }
}

void route_on_connect(struct link *l, slice json)
{
    peer_authenticate(l, json, route_check_login, on_login_checked);
}

/* ---- INFO ---- */

/* Updates the dial after its connection turned out to duplicate an existing route. */
static void note_duplicate_route(struct known_server *s, slice id)
{
    if (s->extra && !pool_must_dial_next_address(&s->dial))
        s->dial.over = true;
    else
        /* Other addresses of the host name may lead to servers that are not known yet. */
        dial_skip_address(&s->dial, false);
    link_copy_text(s->id, sizeof s->id, id);
}

static void on_first_info(struct route *r, const struct codec_info *info)
{
    const struct fabric_options *o = &fabric_of(r)->options;
    if (slice_eq(info->server_id, o->info.server_id)) {
        link_log(&r->link, LOG_DBG, "Detected route to self");
        if (r->link.dial != NULL && !dial_skip_address(r->link.dial, true))
            r->link.dial->over = true;
        link_close(&r->link, "Duplicate Route");
        return;
    }
    if (info->cluster.len > 0 && !check_cluster_name(r, info->cluster, info->cluster_dynamic, false))
        return;
    if (r->link.dial == NULL && slice_eq(info->server_name, o->info.server_name)) {
        link_log(&r->link, LOG_ERR, "Remote server has a duplicate name: \"%.*s\"",
                 LOG_SLICE(info->server_name));
        link_close(&r->link, "Duplicate Server Name");
        return;
    }
    if (!r->link.agreed && link_negotiate_compression(&r->link, info->compression)) {
        begin_compression(r); /* The handshake continues with the peer's next INFO. */
        return;
    }
    if (r->link.conn.closing)
        return;
    link_may_ping(&r->link);
    link_copy_text(r->id, sizeof r->id, info->server_id);
    link_copy_text(r->name, sizeof r->name, info->server_name);
    r->headers = info->headers;
    r->link.peer.traces = info->proto >= LINK_TRACES;
    r->leafs = info->ln || info->lnoc;
    r->link.peer.requeues = slice_eq_str(info->go, "midge");
    r->forgets_leafs = info->ln || info->lnocu;
    r->unnamed_leafs = info->ln;
    if (info->ip.len > 0)
        link_copy_text(r->address, sizeof r->address, info->ip);
    else
        snprintf(r->address, sizeof r->address, "nats-route://%s:%d/", r->link.ip, (int)info->port);
    r->port = info->port;
    route_store_permissions(r, info);
    r->gossip = info->gossip_mode;
    r->auth_required = info->auth_required;
    link_copy_text(r->gateway_url, sizeof r->gateway_url, info->gateway_url);
    if (info->leafnode_urls.count > 0)
        link_copy_text(r->leaf_url, sizeof r->leaf_url, info->leafnode_urls.items[0]);
    route_set_urls(r, info);
    r->received_info = true;
    if (!pool_negotiate(r, info))
        return;
    if (!fabric_register(r)) {
        link_log(&r->link, LOG_DBG, "Detected duplicate remote route \"%s\"", r->id);
        r->duplicate = true;
        if (r->link.dial != NULL)
            note_duplicate_route(server_of(r->link.dial), info->server_id);
        link_close(&r->link, "Duplicate Route");
        return;
    }
    if (!route_may_stay(r)) {
        link_refuse_login(&r->link, SLICE_EMPTY);
        return;
    }
    link_authenticated(&r->link);
    route_begin_interest(r);
    route_apply_settings(r); /* A reload may have happened during the handshake. */
    if (r->link.dial != NULL)
        servers_dial_other_addresses(r);
    if (announces_slot(r) && r->pooled)
        link_ping(&r->link); /* The PONG triggers the dial of the pool's next route. */
}

/* Handles an INFO with gossip about a gateway. */
static void on_gateway_gossip(struct route *r, const struct codec_info *info)
{
    if (fabric_of(r)->gateways == NULL)
        link_log(&r->link, LOG_ERR,
                 "Received information about gateway \"%.*s\" from %s, but gateway is not configured",
                 LOG_SLICE(info->gateway), r->id);
    else if (info->gateway_cmd != GATEWAY_GOSSIP)
        link_log(&r->link, LOG_ERR, "Unknown command %u from server %s", info->gateway_cmd, r->id);
    else
        fabric_of(r)->events->gateway_gossip(fabric_of(r)->gateways, r, info);
}

/* Handles an INFO that announces a dedicated route for an account after the peer's reload. Drops the
 * account's interest on this route and sends the acknowledgement that the peer waits for. */
static void on_dedicated_account(struct route *r, const struct codec_info *info)
{
    struct codec_out out = MUST_OUT;
    const struct codec_info answer = {.route_pool_size = info->route_pool_size,
                                      .route_acc_add_reqid = info->route_acc_add_reqid};
    if (info->route_account.len == 0)
        return; /* This INFO is an acknowledgement, which this server has not requested. */
    route_drop_account(r, info->route_account);
    codec_info_write(&out, &answer, CODEC_INFO_SPACE);
    link_send_lines(&r->link, &out, &r->link.conn.loop->touched);
}

static void dispatch_info(struct route *r, const struct codec_info *info)
{
    char id[ROUTE_TEXT];
    link_copy_text(id, sizeof id, info->server_id);
    if (!r->received_info) {
        on_first_info(r, info);
    } else if (info->route_acc_add_reqid.len > 0) {
        on_dedicated_account(r, info);
    } else if (info->gateway.len > 0) {
        on_gateway_gossip(r, info);
    } else if (slice_eq_str(info->server_id, r->id)) {
        if (info->ldm) {
            route_forget_urls(r);
            return;
        }
        route_set_urls(r, info);
        if (route_store_permissions(r, info))
            route_readvertise(r, true);
    } else if (info->server_id.len > 0 && info->ip.len > 0 &&
               !fabric_knows(fabric_of(r), id, info->route_account) &&
               !slice_eq(info->server_id, fabric_of(r)->options.info.server_id)) {
        /* "nats-route://host:port/", or an address that begins with the host of its INFO */
        const struct url url = url_read(info->ip, URL_SERVER);
        slice host = url.has_scheme ? address_read(url.address).host : info->host;
        servers_discovered(r, host, (uint16_t)info->port, info->route_account, info->gossip_mode);
    }
}

void route_on_info(struct link *l, slice json)
{
    struct route *r = route_of(l);
    size_t room = LINK_JSON_ROOM(json);
    void *strings = must_malloc(room);
    struct codec_arena arena = codec_arena_on(strings, room);
    struct codec_info info = {0};
    struct codec_json_error error;
    if (!codec_info_read(&info, json, &arena, &error))
        link_close(&r->link, "Protocol Violation");
    else
        dispatch_info(r, &info);
    free(strings);
}
