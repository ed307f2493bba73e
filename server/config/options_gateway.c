/* The gateway block: docs/spec/config.md 8. */
#include "server/config/options_gateway_private.h"

#include "fabric/gateway/gateways.h"

static struct opt_gateway *block_of(void *into)
{
    return into;
}

/* ---- authorization ---- */

static bool set_authorization(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_gateway *g = into;
    struct opt_login login = {.timeout_s = 0};
    if (!opt_read_login(r, e->value, &login))
        return true; /* opt_read_login has reported the error. */
    if (opt_check_peer_login(r, e->value, "Gateway", &login)) {
        g->user = login.user;
        g->password = login.password;
        g->auth_timeout_s = login.timeout_s;
    }
    return true;
}

/* ---- remote gateways ---- */

static struct gateway_remote *remote_of(void *into)
{
    return into;
}

static void add_url(struct opt_reader *r, struct gateway_remote *remote, const struct cfg_value *v,
                    slice text)
{
    struct fabric_url *urls = arena_array(r->arena, remote->url_count + 1, sizeof *urls);
    if (urls == NULL)
        return;
    if (remote->url_count > 0)
        memcpy(urls, remote->urls, remote->url_count * sizeof *urls);
    if (!opt_read_url(r, text, 0, &urls[remote->url_count])) {
        opt_error(r, v, "error parsing gateway url [%s]", opt_quote(r, text));
        return;
    }
    remote->urls = urls;
    remote->url_count++;
}

static bool set_url(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    slice text;
    if (!opt_string(r, e->value, &text))
        return false;
    add_url(r, into, e->value, text);
    return true;
}

/* Reads `urls`, which replaces an earlier `url` of this remote. */
static bool set_urls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    const struct cfg_list *list;
    if (!opt_list(r, e->value, &list))
        return false;
    remote_of(into)->url_count = 0;
    for (size_t i = 0; i < list->count; i++) {
        slice text;
        if (!opt_string(r, list->items[i], &text))
            return false;
        if (!opt_is_repeated(r, list, i, "gateway"))
            add_url(r, into, list->items[i], text);
    }
    return true;
}

static bool set_remote_tls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    remote_of(into)->tls_block = opt_read_tls(r, e->value);
    return true;
}

#define OPT_OWNER struct gateway_remote
static const struct opt_key remote_keys[] = {
    OPT_KEY("name", OPT_FIELD(OPT_STRING, name), OPT_UNSET("required"), OPT_RESTART_CUSTOM,
            "Name of the remote cluster."),
    OPT_KEY("url", OPT_SET("URL", set_url), OPT_NONE, OPT_RESTART_CUSTOM, "Address of one of its gateways."),
    OPT_KEY("urls", OPT_SET("list of URLs", set_urls), OPT_NONE, OPT_RESTART_CUSTOM,
            "Addresses of several of them."),
    OPT_KEY("tls", OPT_BLOCK("block", set_remote_tls, opt_tls_block), OPT_UNSET("that of `gateway`"),
            OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE),
            "TLS for connections to this cluster. A reload reads the certificates again."),
};
#undef OPT_OWNER
static const struct opt_block remote_block = {OPT_KEYS("gateway.gateways", remote_keys),
                                              .unknown_before = "unknown field ", .unknown_after = ""};

static bool set_gateways(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_gateway *g = into;
    if (e->value->type != CFG_LIST) {
        opt_error(r, e->value, "Expected gateways field to be an array, got %s",
                  cfg_type_name(e->value->type));
        return false;
    }
    const struct cfg_list *list = e->value->list;
    g->remotes = arena_array(r->arena, list->count + 1, sizeof *g->remotes);
    g->remote_count = 0;
    for (size_t i = 0; g->remotes != NULL && i < list->count; i++) {
        if (list->items[i]->type != CFG_MAP) {
            opt_error(r, list->items[i], "Expected gateway entry to be a map/struct, got %s",
                      opt_show(r, list->items[i]));
            continue;
        }
        if (!opt_read_block(r, &remote_block, &g->remotes[g->remote_count], list->items[i]->map, NULL))
            return true;
        g->remote_count++;
    }
    return true;
}

/* ---- the block ---- */

static bool set_name(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    return opt_read_cluster_name(r, e->value, "gateway", &block_of(into)->name);
}

static bool set_listen(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    opt_read_listen(r, e->value, &block_of(into)->host, &block_of(into)->port);
    return true;
}

static bool set_tls(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    block_of(into)->tls = opt_read_peer_tls(r, e->value);
    return true;
}

static bool set_ping_interval(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_gateway *g = into;
    if (!opt_duration(r, e->value, "ping_interval", &g->ping_interval_ns))
        return false;
    if (g->ping_interval_ns > OPT_SECONDS(15))
        opt_warning(r, e->value, "Gateway 'ping_interval' will reset to 15s which is the max for gateways");
    return true;
}

#define OPT_OWNER struct opt_gateway
static const struct opt_key keys[] = {
    OPT_KEY("name", OPT_FIELD_SET(OPT_STRING, name, set_name), OPT_UNSET("required"), OPT_RESTART("Gateway"),
            "Name of this cluster. It must equal the `cluster` block's name."),
    OPT_KEY("listen", OPT_SET("address", set_listen), OPT_NONE, OPT_RESTART_CUSTOM,
            "Address for gateways. Sets `host` and `port`."),
    OPT_KEY("host net", OPT_FIELD(OPT_STRING, host), OPT_UNSET("`0.0.0.0`"), OPT_RESTART("Gateway"),
            "Interface for gateways."),
    OPT_KEY("port", OPT_FIELD(OPT_INT, port), OPT_UNSET("required"), OPT_RESTART("Gateway"),
            "Port for gateways, by convention 7222. -1 picks a free port."),
    OPT_KEY("gateways", OPT_BLOCK("list of blocks", set_gateways, remote_block), OPT_NONE, OPT_RESTART_CUSTOM,
            "Clusters to connect to. Others are discovered through them."),
    OPT_KEY("authorization", OPT_BLOCK("block", set_authorization, opt_login_block), OPT_NONE,
            OPT_RESTART_CUSTOM, "User and password that other gateways must present. A token is an error."),
    OPT_KEY("tls", OPT_BLOCK("block", set_tls, opt_tls_block), OPT_NONE, OPT_REACH(OPT_PARTLY, OPT_MAY_CLOSE),
            "TLS for gateways. Both ends always present and verify certificates. A reload reads them again."),
    OPT_KEY("advertise", OPT_FIELD(OPT_STRING, advertise), OPT_NONE, OPT_RESTART("Gateway"),
            "`host[:port]` that other clusters are told to use."),
    OPT_KEY("connect_retries", OPT_FIELD(OPT_INTEGER, connect_retries), OPT_UNSET("0"),
            OPT_RESTART("Gateway"), "Retries for a discovered gateway."),
    OPT_KEY("connect_backoff", OPT_FIELD(OPT_BOOL, connect_backoff), OPT_NONE, OPT_RESTART("Gateway"),
            "Wait exponentially longer between retries."),
    OPT_KEY("reject_unknown reject_unknown_cluster", OPT_FIELD(OPT_BOOL, reject_unknown), OPT_NONE,
            OPT_RESTART("Gateway"), "Refuse clusters that `gateways` does not list."),
    OPT_KEY("ping_interval", OPT_FIELD_SET(OPT_DURATION, ping_interval_ns, set_ping_interval),
            OPT_UNSET("the server's"), OPT_RESTART("Gateway"),
            "Time between PINGs on a gateway, at most 15 seconds."),
    OPT_KEY("ping_max", OPT_FIELD(OPT_INTEGER, ping_max), OPT_UNSET("the server's"), OPT_RESTART("Gateway"),
            "Unanswered PINGs after which a gateway is closed."),
    OPT_KEY("write_deadline", OPT_FIELD(OPT_DURATION, write_deadline_ns), OPT_UNSET("the server's"),
            OPT_RESTART("Gateway"), "How long a write to a gateway may stay blocked."),
    OPT_KEY("write_timeout", OPT_FIELD(OPT_WRITE_TIMEOUT, write_timeout), OPT_UNSET("the server's"),
            OPT_RESTART("Gateway"), "What happens after `write_deadline`."),
};
#undef OPT_OWNER
const struct opt_block opt_gateway_block = {OPT_KEYS("gateway", keys), OPT_IN_OPTIONS(gateway),
                                            .unknown_before = "unknown field ", .unknown_after = ""};

bool opt_read_gateway(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    if (e->value->type == CFG_MAP)
        return opt_read_block(r, &opt_gateway_block, &((struct options *)into)->gateway, e->value->map, NULL);
    opt_error(r, e->value, "Expected gateway to be a map, got %s", cfg_type_name(e->value->type));
    return true;
}

/* ---- defaults and validation ---- */

static bool is_gateway_configured(const struct opt_gateway *g)
{
    return g->name.len > 0 || g->port != 0;
}

void opt_end_gateway(struct opt_reader *r)
{
    struct opt_gateway *g = &r->o->gateway;
    if (g->port != 0 && g->host.len == 0)
        g->host = arena_copy(r->arena, SLICE_LIT("0.0.0.0"));
    if (r->o->cluster.name.len == 0)
        r->o->cluster.name = g->name;
}

const char *opt_check_gateway_leafs(const struct options *o)
{
    bool leafs = o->leafnodes.port != 0 || o->leafnodes.remote_count > 0;
    return is_gateway_configured(&o->gateway) && leafs && o->system_account.len == 0
               ? "leaf nodes and gateways (both being defined) require a system account to also be configured"
               : NULL;
}

const char *opt_check_gateway(const struct options *o)
{
    const struct opt_gateway *g = &o->gateway;
    if (!is_gateway_configured(g))
        return NULL;
    if (g->name.len == 0)
        return "gateway has no name";
    if (g->port == 0)
        return opt_message(arena_printf(
            o->arena, "gateway \"%.*s\" has no port specified (select -1 for random port)", OPT_S(g->name)));
    for (size_t i = 0; i < g->remote_count; i++) {
        if (g->remotes[i].name.len == 0)
            return opt_message(arena_printf(o->arena, "gateway in the list %zu has no name", i));
        if (g->remotes[i].url_count == 0)
            return opt_message(
                arena_printf(o->arena, "gateway \"%.*s\" has no URL", OPT_S(g->remotes[i].name)));
    }
    if (!slice_eq(o->cluster.name, g->name))
        return "cluster name conflicts between cluster and gateway definitions";
    return NULL;
}

/* ---- reload ---- */

static bool same_url(const struct fabric_url *a, const struct fabric_url *b)
{
    return slice_eq(a->host, b->host) && a->port == b->port && slice_eq(a->user, b->user) &&
           slice_eq(a->password, b->password);
}

/* Returns the authentication timeout in seconds. With TLS its default includes the time for the handshake. */
static double auth_timeout(const struct opt_gateway *g)
{
    return g->auth_timeout_s > 0 ? g->auth_timeout_s : g->tls == NULL ? 2 : opt_tls_timeout(g->tls) + 1;
}

static bool same_number(double a, double b)
{
    return !(a < b) && !(a > b);
}

static bool same_remote(const struct gateway_remote *a, const struct gateway_remote *b)
{
    bool same = slice_eq(a->name, b->name) && a->url_count == b->url_count &&
                same_number(opt_tls_timeout(a->tls_block), opt_tls_timeout(b->tls_block));
    for (size_t i = 0; same && i < a->url_count; i++)
        same = same_url(&a->urls[i], &b->urls[i]);
    return same;
}

static bool has_remote(const struct opt_gateway *g, const struct gateway_remote *remote)
{
    size_t i = 0;
    while (i < g->remote_count && !same_remote(&g->remotes[i], remote))
        i++;
    return i < g->remote_count;
}

/* Returns whether two TLS blocks check the names in a peer's certificate in the same way. */
static bool same_certificate_checks(const struct opt_tls *a, const struct opt_tls *b)
{
    static const struct opt_tls none;
    a = a == NULL ? &none : a;
    b = b == NULL ? &none : b;
    return a->verify_and_map == b->verify_and_map && a->known_urls == b->known_urls;
}

bool opt_same_gateway(const struct opt_gateway *a, const struct opt_gateway *b)
{
    bool same = slice_eq(a->name, b->name) && slice_eq(a->host, b->host) && a->port == b->port &&
                slice_eq(a->user, b->user) && slice_eq(a->password, b->password) &&
                same_number(auth_timeout(a), auth_timeout(b)) &&
                same_number(opt_tls_timeout(a->tls), opt_tls_timeout(b->tls)) &&
                same_certificate_checks(a->tls, b->tls) && slice_eq(a->advertise, b->advertise) &&
                a->connect_retries == b->connect_retries && a->connect_backoff == b->connect_backoff &&
                a->reject_unknown == b->reject_unknown && a->write_deadline_ns == b->write_deadline_ns &&
                a->write_timeout == b->write_timeout && a->remote_count == b->remote_count;
    for (size_t i = 0; same && i < a->remote_count; i++)
        same = has_remote(b, &a->remotes[i]);
    return same;
}
