#include "server/wiring/cluster.h"

#include "base/arena.h"
#include "base/size.h"
#include "client/host.h"
#include "jetstream/node/node.h"
#include "net/addr.h"
#include "net/tls.h"
#include "server/config/options_compression.h"
#include "server/wiring/peer_terms.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <stdio.h>

#define POOL_SIZE 3 /* The default number of pooled routes. */

/* Returns the first host name among the configured routes. It is the TLS name that is expected of peers that
 * are dialed by IP address. */
static slice first_name(const struct opt_cluster *c)
{
    for (size_t i = 0; i < c->route_count; i++) {
        if (!net_addr_is_literal((const char *)c->routes[i].host.ptr))
            return c->routes[i].host;
    }
    return SLICE_EMPTY;
}

/* ---- where clients find this server ---- */

static bool is_wildcard_host(slice host)
{
    return slice_eq_str(host, "0.0.0.0") || slice_eq_str(host, "::");
}

/* Returns whether other hosts can reach the address, which excludes loopback and link-local addresses. */
static bool is_reachable(const struct sockaddr *a)
{
    if (a != NULL && a->sa_family == AF_INET) {
        uint32_t ip = ntohl(((const struct sockaddr_in *)a)->sin_addr.s_addr);
        return ip >> 24 != 127 && ip >> 16 != 0xa9fe;
    }
    if (a == NULL || a->sa_family != AF_INET6)
        return false;
    const struct in6_addr *ip = &((const struct sockaddr_in6 *)a)->sin6_addr;
    return !IN6_IS_ADDR_LOOPBACK(ip) && !IN6_IS_ADDR_LINKLOCAL(ip);
}

static slice url_text(struct arena *a, slice host, int64_t port)
{
    bool v6 = memchr(host.ptr, ':', host.len) != NULL;
    return arena_printf(a, v6 ? "[%.*s]:%d" : "%.*s:%d", LOG_SLICE(host), (int)port);
}

static void addr_text(const struct sockaddr *a, char text[NET_ADDR_TEXT])
{
    struct env_addr addr = {.len = 0};
    memcpy(&addr.sa, a, a->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6));
    net_addr_text(&addr, text);
}

/* Returns a "host:port" for each reachable address of this machine. */
static struct codec_json_strings all_addresses(uint16_t port, struct arena *a)
{
    struct codec_json_strings urls = {0};
    struct ifaddrs *list = NULL;
    size_t most = 0;
    if (getifaddrs(&list) != 0)
        return urls;
    for (struct ifaddrs *i = list; i != NULL; i = i->ifa_next)
        most += is_reachable(i->ifa_addr);
    urls.items = arena_array(a, most + 1, sizeof *urls.items);
    for (struct ifaddrs *i = list; urls.items != NULL && i != NULL; i = i->ifa_next) {
        char text[NET_ADDR_TEXT];
        if (!is_reachable(i->ifa_addr))
            continue;
        addr_text(i->ifa_addr, text);
        urls.items[urls.count++] = url_text(a, slice_str(text), port);
    }
    freeifaddrs(list);
    return urls;
}

static struct codec_json_strings listener_urls(slice host, int port, slice advertised, struct arena *a)
{
    struct codec_json_strings urls = {.items = arena_array(a, 1, sizeof *urls.items), .count = 1};
    int64_t at = port;
    if (urls.items == NULL || port == 0) /* An embedded server may have no port for clients. */
        return (struct codec_json_strings){0};
    if (advertised.len > 0)
        options_advertise(&(struct options){.arena = a, .client_advertise = advertised}, port, &host, &at);
    else if (is_wildcard_host(host))
        return all_addresses((uint16_t)port, a);
    urls.items[0] = url_text(a, host, at);
    return urls;
}

struct client_places server_client_urls(const struct options *o, int port, int websocket_port,
                                        struct arena *a)
{
    const struct opt_websocket *w = &o->websocket;
    /* Other servers' clients cannot reach the port of --console. */
    return (struct client_places){
        .plain = listener_urls(o->host, port, o->client_advertise, a),
        .websocket = listener_urls(w->l.host, w->by_flag ? 0 : websocket_port, w->advertise, a)};
}

slice server_reachable_host(slice host, struct arena *a)
{
    struct ifaddrs *list = NULL;
    char text[NET_ADDR_TEXT] = "";
    if (!is_wildcard_host(host))
        return host;
    if (getifaddrs(&list) != 0)
        return SLICE_EMPTY;
    for (const struct ifaddrs *i = list; text[0] == '\0' && i != NULL; i = i->ifa_next) {
        if (is_reachable(i->ifa_addr))
            addr_text(i->ifa_addr, text);
    }
    freeifaddrs(list);
    return text[0] == '\0' ? SLICE_EMPTY : arena_copy(a, slice_str(text));
}

/* ---- the fabric ---- */

/* Returns the cluster's name. A leaf node needs a stable one, so a server with leaf remotes and no cluster
 * uses its own name. */
static slice cluster_name(const struct options *o)
{
    bool own = o->cluster.name.len == 0 && !server_cluster_wanted(o) && o->leafnodes.remote_count > 0;
    return own ? o->server_name : o->cluster.name;
}

bool server_cluster_wanted(const struct options *o)
{
    return o->cluster.port != 0; /* As in the Go server, routes without a cluster port are ignored. */
}

static struct codec_json_strings subjects_of(const struct permission_list *l, struct arena *a)
{
    struct codec_json_strings s = {.items = arena_array(a, l->count + 1, sizeof *s.items)};
    for (; s.items != NULL && s.count < l->count; s.count++)
        s.items[s.count] = l->items[s.count].subject;
    return s;
}

/* Converts permission rules for routes. Returns NULL, which allows all subjects, if there are no rules. */
static const struct codec_permission *route_permissions_of(const struct permission_rules *from,
                                                           struct arena *a)
{
    struct codec_permission *p = arena_array(a, 1, sizeof *p);
    if (p == NULL || from->allow.count + from->deny.count == 0)
        return NULL;
    *p =
        (struct codec_permission){.allow = subjects_of(&from->allow, a), .deny = subjects_of(&from->deny, a)};
    return p;
}

static struct peer_login login_of(const struct options *o, struct arena *a)
{
    const struct opt_cluster *c = &o->cluster;
    struct peer_login login = {.user = c->user,
                               .password = c->password,
                               .check_hosts = c->tls != NULL && c->tls->known_urls,
                               .map_user = opt_tls_maps_users(c->tls)};
    slice *hosts = a == NULL ? NULL : arena_array(a, c->route_count + 1, sizeof *hosts);
    for (; hosts != NULL && login.host_count < c->route_count; login.host_count++)
        hosts[login.host_count] = c->routes[login.host_count].host;
    login.hosts = hosts;
    return login;
}

static unsigned pool_size(const struct opt_cluster *c)
{
    return c->pool_size == 0 ? POOL_SIZE : count_clamp(c->pool_size);
}

/* Applies the reloaded TLS settings to the routes. `tls` is a new context, whose reference is taken over, or
 * NULL if the routes have one already. */
static void reload_route_tls(struct fabric *f, const struct opt_cluster *c, struct net_tls_context *tls)
{
    if (c->tls == NULL) { /* A later reload may have turned TLS off again. */
        net_tls_context_drop(tls);
        fabric_set_tls(f, NULL, SLICE_EMPTY);
        return;
    }
    if (tls == NULL && fabric_tls(f) != NULL)
        tls = net_tls_context_ref(fabric_tls(f));
    if (tls != NULL)
        fabric_set_tls(f, tls, first_name(c));
}

/* Finds the address that other servers should dial: `advertise` if it is set, and otherwise the listen host
 * with port 0. Returns NULL, or an error text. */
static const char *find_address(const struct options *o, struct arena *a, slice *host, int64_t *port)
{
    const struct opt_cluster *c = &o->cluster;
    const struct options as = {.arena = a, .client_advertise = c->advertise};
    *host = c->host;
    *port = 0;
    return c->advertise.len == 0 ? NULL : options_advertise(&as, c->port < 0 ? 0 : c->port, host, port);
}

static bool update_route_address(struct fabric *f, const struct options *o, struct arena *a)
{
    slice host;
    int64_t port;
    if (find_address(o, a, &host, &port) != NULL)
        return false;
    fabric_set_address(f, host, port, o->cluster.advertise.len > 0);
    return true;
}

static unsigned retries(const struct opt_cluster *c)
{
    return count_clamp(c->connect_retries);
}

void server_cluster_reload(struct fabric *f, const struct options *o, const struct client_places *urls,
                           struct net_tls_context *tls, struct log *log)
{
    const struct opt_cluster *c = &o->cluster;
    const struct permissions_config *p = c->permissions;
    struct arena *a = arena_new(0);
    struct compression packs = {0};
    const struct peer_login login = login_of(o, a);
    bool ok = opt_route_compression(&c->compression, &packs, a) == NULL;
    const struct codec_permission *import = ok && p != NULL ? route_permissions_of(&p->publish, a) : NULL;
    const struct codec_permission *export = ok && p != NULL ? route_permissions_of(&p->subscribe, a) : NULL;
    ok = ok && !arena_failed(a);
    if (ok) {
        fabric_set_permissions(f, import, export);
        fabric_set_login(f, &login);
        ok = update_route_address(f, o, a);
    }
    if (ok)
        fabric_set_compression(f, &packs);
    else
        log_err(log, "out of memory: routes do not follow the new configuration");
    arena_free(a);
    fabric_set_cluster(f, c->name);
    fabric_set_pool(f, pool_size(c), c->accounts.items, c->accounts.count);
    reload_route_tls(f, c, tls);
    if (urls == NULL)
        log_err(log, "out of memory: clients and routes keep this server's old addresses");
    else
        fabric_set_client_urls(f, urls, !c->no_advertise);
    fabric_set_dialling(f, c->connect_backoff, retries(c));
    fabric_renew_routes(f); /* The reload may have changed the pinned certificates. */
    fabric_set_urls(f, c->routes, c->route_count);
}

/* Sets the address that the route INFO advertises. Returns false after logging an invalid `advertise`. */
static bool advertise(const struct options *o, struct fabric_options *fo, char err[SETTINGS_ERROR_MAX])
{
    const char *wrong = find_address(o, o->arena, &fo->info.host, &fo->info.port);
    fo->advertised = o->cluster.advertise.len > 0;
    if (wrong != NULL)
        log_ftl(fo->params.log, "Error setting route INFO with Cluster.Advertise value of %.*s, err=%s",
                LOG_SLICE(o->cluster.advertise), wrong);
    err[0] = '\0'; /* The error has been logged already. */
    return wrong == NULL;
}

/* Notifies JetStream when a route to a server opens or closes, so that Raft groups need not wait for a
 * timeout to notice a lost peer. */
static void on_linked(void *ctx, slice server_name, bool there)
{
    if (ctx != NULL)
        js_node_route_changed(ctx, server_name, there);
}

struct fabric *server_cluster_open(const struct options *o, struct client_host *h,
                                   const struct server_identity *id, struct js_node *js,
                                   char err[SETTINGS_ERROR_MAX])
{
    const struct opt_cluster *c = &o->cluster;
    const struct client_settings *settings = client_settings(h);
    struct fabric_options fo = {
        .params = peer_terms(h, PEER_ROUTES),
        .host = c->port != 0 ? (const char *)c->host.ptr : NULL,
        .port = c->port < 0 ? 0 : (uint16_t)c->port,
        .urls = c->routes,
        .url_count = c->route_count,
        .cluster = cluster_name(o),
        .login = login_of(o, o->arena),
        .clients = h,
        .linked = on_linked,
        .linked_ctx = js,
        .pool_size = pool_size(c),
        .accounts = c->accounts.items,
        .account_count = c->accounts.count,
        .no_advertise = c->no_advertise,
        .backoff = c->connect_backoff,
        .retries = retries(c),
        .info = {.server_id = slice_str(id->id),
                 .server_name = settings->info.server_name,
                 .version = settings->info.version,
                 .proto = 3,
                 .go = settings->info.go,
                 .host = c->host,
                 .headers = true,
                 .domain = o->jetstream.domain,
                 .lnoc = true,
                 .lnocu = true,
                 .ln = true},
    };
    if (c->permissions != NULL) {
        fo.import = route_permissions_of(&c->permissions->publish, o->arena);
        fo.export = route_permissions_of(&c->permissions->subscribe, o->arena);
    }
    if (!advertise(o, &fo, err))
        return NULL;
    const char *wrong = opt_route_compression(&c->compression, &fo.params.compression, o->arena);
    if (wrong != NULL) {
        snprintf(err, SETTINGS_ERROR_MAX, "%s", wrong);
        return NULL;
    }
    if (c->tls != NULL) {
        fo.params.tls = settings_tls(h->ocsp, TLS_OF_ROUTES, c->tls, err);
        if (fo.params.tls == NULL)
            return NULL;
        fo.params.tls_name = first_name(c);
    }
    return fabric_new(&fo);
}
