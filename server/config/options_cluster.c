/* The cluster block. */
#include "server/config/options_cluster_private.h"

#include "base/address.h"
#include "base/url.h"
#include "server/config/options_compression.h"

#include <stdlib.h>

#define ROUTE_PING_MAX_NS INT64_C(30000000000) /* The longest ping interval of routes, in ns. */

static struct opt_cluster *cluster_of(void *into)
{
    return into;
}

/* ---- addresses ---- */

static bool set_routes(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_list *list;
    if (!opt_list(r, e->value, &list))
        return false;
    struct opt_cluster *c = into;
    c->routes = arena_array(r->arena, list->count + 1, sizeof *c->routes);
    c->route_count = 0;
    for (size_t i = 0; c->routes != NULL && i < list->count; i++) {
        slice text;
        if (!opt_string(r, list->items[i], &text))
            return false;
        if (opt_is_repeated(r, list, i, "route"))
            continue;
        if (!opt_read_url(r, text, 0, &c->routes[c->route_count]))
            opt_error(r, list->items[i], "error parsing route url [%s]", opt_quote(r, text));
        else
            c->route_count++;
    }
    return true;
}

/* ---- single keys ---- */

static bool set_name(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_cluster_name(r, e->value, "cluster", &cluster_of(into)->name);
}

static bool set_listen(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    opt_read_listen(r, e->value, &cluster_of(into)->host, &cluster_of(into)->port);
    return true;
}

static bool set_timeout(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const char *error = opt_seconds(r, e->value, &cluster_of(into)->auth_timeout_s);
    if (error != NULL)
        opt_error(r, e->value, "error parsing cluster authorization: 'timeout' %s", error);
    return true;
}

static bool set_tls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    cluster_of(into)->tls = opt_read_peer_tls(r, e->value);
    return cluster_of(into)->tls != NULL;
}

static bool set_ping_interval(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_cluster *c = into;
    if (!opt_duration(r, e->value, "ping_interval", &c->ping_interval_ns))
        return false;
    if (c->ping_interval_ns > ROUTE_PING_MAX_NS)
        opt_warning(r, e->value, "Cluster 'ping_interval' will reset to 30s which is the max for routes");
    return true;
}

static bool set_permissions(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct permissions_config *p = opt_read_permissions(r, e->value);
    if (p != NULL && p->responses)
        opt_error(r, e->value, "Cluster permissions do not support dynamic responses");
    if (p != NULL && (p->has_grants || p->replies.count > 0))
        opt_error(r, e->value, "Cluster permissions take neither grants nor reply_subjects");
    if (p != NULL && ((p->publish.restricted && !p->responses && !opt_denies_all(&p->publish)) ||
                      (p->subscribe.restricted && !opt_denies_all(&p->subscribe))))
        opt_error(r, e->value,
                  "an empty allow list would cut this server off from its cluster: remove it to allow "
                  "everything, or write `deny: \">\"`");
    cluster_of(into)->permissions = p;
    return true;
}

/* Reads the deprecated `permissions` inside `authorization`. The `permissions` of the cluster block itself
 * take precedence. */
static bool set_deprecated_permissions(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct permissions_config *known = cluster_of(into)->permissions;
    if (!set_permissions(r, into, e))
        return false;
    if (known != NULL)
        cluster_of(into)->permissions = known;
    return true;
}

/* Ignores an unsupported key, for which set_authorization reports the error. */
static bool set_nothing(struct opt_reader *, void *, const struct cfg_entry *)
{
    return true;
}

#define OPT_OWNER struct opt_cluster
static const struct opt_key auth_keys[] = {
    OPT_KEY("user username", OPT_FIELD(OPT_STRING, user), OPT_NONE, OPT_REACH(OPT_AS_PARENT, OPT_MAY_CLOSE),
            "User name that other servers must give in their URLs."),
    OPT_KEY("password pass", OPT_FIELD(OPT_SECRET, password), OPT_NONE,
            OPT_REACH(OPT_AS_PARENT, OPT_MAY_CLOSE), "Its password, in plain text or as a bcrypt hash."),
    OPT_KEY("timeout", OPT_SET("seconds", set_timeout), OPT_UNSET("2, or the TLS timeout + 1"),
            OPT_REACH(OPT_AS_PARENT, OPT_KEEP), "Time in which another server must authenticate."),
    OPT_KEY("permissions", OPT_BLOCK("block", set_deprecated_permissions, opt_permission_block), OPT_NONE,
            OPT_AS_PARENT, "Deprecated: use `permissions` in the `cluster` block."),
    OPT_KEY("users token auth_callout", OPT_SET("any", set_nothing), OPT_NONE, OPT_AS_PARENT,
            "Not supported for routes; setting one is an error."),
};
#undef OPT_OWNER
static const struct opt_block auth_block = {OPT_KEYS("cluster.authorization", auth_keys),
                                            OPT_IN_OPTIONS(cluster), .unknown_before = "unknown field ",
                                            .unknown_after = ""};

static bool set_authorization(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_map *map;
    if (!opt_map(r, e->value, &map) || !opt_read_block(r, &auth_block, into, map, NULL))
        return false;
    const struct opt_login login = {.users = cfg_get(map, SLICE_LIT("users")) != NULL,
                                    .token = cfg_get(map, SLICE_LIT("token")) != NULL,
                                    .callout = cfg_get(map, SLICE_LIT("auth_callout")) != NULL};
    if (opt_check_peer_login(r, e->value, "Cluster", &login) &&
        cfg_get(map, SLICE_LIT("permissions")) != NULL)
        opt_misuse(r, e->value, "authorization",
                   "setting \"permissions\" within cluster authorization block is deprecated");
    return true;
}

static bool set_compression(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_compression(r, e, &cluster_of(into)->compression);
}

/* Reads `accounts`, which is one name or a list. The array has room for the system account, which
 * opt_end_cluster adds. */
static bool set_accounts(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_value *v = e->value;
    const struct cfg_list *list = NULL;
    struct opt_list *accounts = &cluster_of(into)->accounts;
    if (v->type != CFG_STRING && !opt_list(r, v, &list))
        return false;
    size_t count = list == NULL ? 1 : list->count;
    *accounts = (struct opt_list){.items = arena_array(r->arena, count + 1, sizeof *accounts->items)};
    while (accounts->items != NULL && accounts->count < count) {
        if (!opt_string(r, list == NULL ? v : list->items[accounts->count],
                        &accounts->items[accounts->count]))
            return false;
        accounts->count++;
    }
    return true;
}

#define OPT_OWNER struct opt_cluster
static const struct opt_key keys[] = {
    OPT_KEY("name", OPT_SET("string", set_name), OPT_UNSET("the gateway's name, or a generated one"),
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE),
            "Name of the cluster, the same on all its servers. JetStream requires it. A member of a "
            "JetStream cluster refuses to reload a new name."),
    OPT_KEY("listen", OPT_SET("address", set_listen), OPT_UNSET("off"), OPT_RESTART_CUSTOM,
            "Address for routes. Sets `host` and `port`."),
    OPT_KEY("host net", OPT_FIELD(OPT_STRING, host), OPT_DEFAULT_TEXT("0.0.0.0"), OPT_RESTART("cluster host"),
            "Interface for routes."),
    OPT_KEY("port", OPT_FIELD(OPT_INT, port), OPT_UNSET("off"), OPT_RESTART("cluster port"),
            "Port for routes, by convention 6222. -1 picks a free port."),
    OPT_KEY("routes", OPT_SET("list of URLs", set_routes), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Servers to connect to. The other members are discovered through them."),
    OPT_KEY("authorization", OPT_BLOCK("block", set_authorization, auth_block), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Credentials that other servers must present."),
    OPT_KEY("permissions", OPT_BLOCK("block", set_permissions, opt_permission_block), OPT_NONE, OPT_LIVE,
            "Subjects that this server imports from and exports to its routes."),
    OPT_KEY("tls", OPT_BLOCK("block", set_tls, opt_tls_block), OPT_NONE, OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "TLS for routes. Both ends always present and verify certificates."),
    OPT_KEY("advertise cluster_advertise", OPT_FIELD(OPT_STRING, advertise), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_KEEP), "`host[:port]` that other servers are told to use."),
    OPT_KEY("no_advertise", OPT_FIELD(OPT_BOOL, no_advertise), OPT_NONE, OPT_LIVE,
            "Do not tell clients the addresses of the cluster's servers."),
    OPT_KEY("connect_retries", OPT_FIELD(OPT_INTEGER, connect_retries), OPT_UNSET("0"),
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Retries for a discovered route. Configured routes are retried for ever."),
    OPT_KEY("connect_backoff", OPT_FIELD(OPT_BOOL, connect_backoff), OPT_NONE,
            OPT_REACH(OPT_LIVE, OPT_UNRELATED),
            "Wait exponentially longer between retries, up to 30 seconds."),
    OPT_KEY("pool_size", OPT_FIELD(OPT_INTEGER, pool_size), OPT_UNSET("3"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Connections to each server, over which accounts are spread. -1 turns pooling off."),
    OPT_KEY("accounts", OPT_SET("string or list", set_accounts), OPT_UNSET("the system account"),
            OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE), "Accounts that get a route connection of their own."),
    OPT_KEY("compression", OPT_BLOCK("boolean, mode or block", set_compression, opt_compression_block),
            OPT_UNSET("`accept`"), OPT_REACH(OPT_LIVE, OPT_MAY_CLOSE),
            "Compression of routes. `true` means `s2_fast`."),
    OPT_KEY("ping_interval", OPT_FIELD_SET(OPT_DURATION, ping_interval_ns, set_ping_interval),
            OPT_UNSET("the server's"), OPT_LIVE, "Time between PINGs on a route, at most 30 seconds."),
    OPT_KEY("ping_max", OPT_FIELD(OPT_INTEGER, ping_max), OPT_UNSET("the server's"), OPT_LIVE,
            "Unanswered PINGs after which a route is closed."),
    OPT_KEY("write_deadline", OPT_FIELD(OPT_DURATION, write_deadline_ns), OPT_UNSET("the server's"), OPT_LIVE,
            "How long a write to a route may stay blocked."),
    OPT_KEY("write_timeout", OPT_FIELD(OPT_WRITE_TIMEOUT, write_timeout), OPT_UNSET("the server's"), OPT_LIVE,
            "What happens after `write_deadline`."),
};
#undef OPT_OWNER
const struct opt_block opt_cluster_block = {OPT_KEYS("cluster", keys), OPT_IN_OPTIONS(cluster),
                                            .unknown_before = "unknown field ", .unknown_after = ""};

bool opt_read_cluster(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_cluster *c = &((struct options *)into)->cluster;
    if (e->value->type == CFG_MAP)
        return opt_read_block(r, &opt_cluster_block, c, e->value->map, NULL);
    opt_error(r, e->value, "Expected map to define cluster, got %s", cfg_type_name(e->value->type));
    return true;
}

void opt_end_cluster(struct opt_reader *r)
{
    struct opt_cluster *c = &r->o->cluster;
    slice system = r->o->system_account.len > 0 ? r->o->system_account : SLICE_LIT(OPTIONS_SYSTEM_ACCOUNT);
    if (c->pool_size < 0 || (r->o->no_system_account && r->o->system_account.len == 0))
        return;
    for (size_t i = 0; i < c->accounts.count; i++) {
        if (slice_eq(c->accounts.items[i], system))
            return;
    }
    if (c->accounts.items == NULL)
        c->accounts.items = arena_array(r->arena, 1, sizeof *c->accounts.items);
    if (c->accounts.items != NULL)
        c->accounts.items[c->accounts.count++] = system;
}

/* ---- flags ---- */

static bool bare_error(struct opt_reader *r, const char *text)
{
    r->report->bare = true;
    opt_error(r, NULL, "%s", text);
    return false;
}

/* Applies -cluster URL, which gives the listen address and the credentials for routes. An empty URL disables
 * clustering. */
static bool apply_listen(struct opt_reader *r, slice text)
{
    struct opt_cluster *c = &r->o->cluster;
    struct fabric_url url;
    c->port = 0;
    if (text.len == 0)
        return true;
    bool any = slice_eq_str(address_read(url_read(text, URL_WITHOUT_PATH).address).port, "-1");
    if (any) /* The port -1 selects a free port. */
        text.len -= strlen(":-1");
    if (!opt_read_url(r, text, any ? 1 : 0, &url) || url.port == 0)
        return bare_error(r, "missing port in address");
    if (url.user.len > 0 && url.password.len == 0)
        return bare_error(r, "expected cluster password to be set");
    c->host = url.host;
    c->port = any ? -1 : url.port;
    c->user = url.user;
    c->password = url.password;
    return true;
}

/* Applies -routes, a comma-separated list of URLs that replaces the routes of the configuration file. */
static bool apply_routes(struct opt_reader *r, slice text)
{
    struct opt_cluster *c = &r->o->cluster;
    size_t count = 1;
    for (size_t i = 0; i < text.len; i++)
        count += text.ptr[i] == ',';
    c->route_count = 0;
    c->routes = arena_array(r->arena, count, sizeof *c->routes);
    while (c->routes != NULL && text.len > 0) {
        const uint8_t *comma = memchr(text.ptr, ',', text.len);
        slice one = comma == NULL ? text : slice_first(text, (size_t)(comma - text.ptr));
        text = slice_from(text, one.len + (comma != NULL));
        if (!opt_read_url(r, opt_trim(one), 0, &c->routes[c->route_count]) ||
            c->routes[c->route_count++].no_port)
            return bare_error(r, "missing port in address");
    }
    return true;
}

bool opt_apply_cluster_flags(struct opt_reader *r, const struct flags *f)
{
    const struct flag_value *v = f->values;
    struct opt_cluster *c = &r->o->cluster;
    if (v[FLAG_CLUSTER_NAME].set)
        c->name = arena_copy(r->arena, v[FLAG_CLUSTER_NAME].text);
    if (v[FLAG_NO_ADVERTISE].set)
        c->no_advertise = v[FLAG_NO_ADVERTISE].on;
    if (v[FLAG_CLUSTER_ADVERTISE].set)
        c->advertise = arena_copy(r->arena, v[FLAG_CLUSTER_ADVERTISE].text);
    if (v[FLAG_CONNECT_RETRIES].set)
        c->connect_retries = v[FLAG_CONNECT_RETRIES].number;
    if ((v[FLAG_CLUSTER].set && !apply_listen(r, v[FLAG_CLUSTER].text)) ||
        (v[FLAG_ROUTES].set && !apply_routes(r, v[FLAG_ROUTES].text)))
        return false;
    return c->port != 0 || !v[FLAG_ROUTES].set || c->route_count == 0 ||
           bare_error(r, "solicited routes require cluster capabilities, e.g. --cluster");
}
