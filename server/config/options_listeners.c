/* Compares the credentials that the listeners require. All listeners lead to the same subjects, so one that
 * requires none defeats the credentials of the others. */
#include "fabric/leaf/leaf_nodes.h"
#include "server/config/options_read_private.h"

enum kind {
    MQTT = OPT_PORT_MQTT,
    WEBSOCKET = OPT_PORT_WEBSOCKET,
    NATS = OPT_PORT_NATS,
    LEAF = OPT_PORT_LEAF,
    ROUTE = OPT_PORT_ROUTE,
    GATEWAY = OPT_PORT_GATEWAY,
    KINDS, /* The monitoring port is left out, because it gives no access to subjects. */
};

const char *options_port_name(enum opt_port_kind kind)
{
    static const char *const names[] = {"MQTT",    "WebSocket", "NATS",      "leaf node",
                                        "cluster", "gateway",   "monitoring"};
    return names[kind];
}

struct listener {
    bool exists, guarded;
    slice host;
};

static bool has_own_login(const struct opt_listener *l)
{
    return l->user.len > 0 || l->token.len > 0 || opt_tls_verifies(l->tls);
}

/* If only the system account has users, clients without credentials use the global account. */
static bool has_only_system_users(const struct options *o)
{
    slice system = o->system_account.len > 0 ? o->system_account : SLICE_LIT("$SYS");
    return !o->authorization && o->no_auth_user.len == 0 && o->oidc == NULL && o->account_count == 1 &&
           slice_eq(o->accounts[0].name, system) && o->user.len + o->token.len == 0;
}

static bool has_users(const struct options *o)
{
    return options_auth_required(o) && !has_only_system_users(o);
}

bool options_websocket_admits_only_mqtt(const struct options *o, bool for_leaf)
{
    return o->hardening.guard_websocket && !o->websocket.by_flag && o->mqtt.l.port != 0 &&
           has_own_login(&o->mqtt.l) && o->websocket.l.port != 0 && !has_own_login(&o->websocket.l) &&
           !has_users(o) && !(for_leaf && o->leafnodes.login_count > 0);
}

bool opt_websocket_admits_anonymous(const struct options *o)
{
    const struct opt_listener *ws = &o->websocket.l;
    return ws->no_auth_user.len > 0 || (!has_own_login(ws) && (!has_users(o) || o->no_auth_user.len > 0));
}

static void list_listeners(const struct options *o, struct listener all[KINDS])
{
    bool users = has_users(o);
    bool only_mqtt = options_websocket_admits_only_mqtt(o, false);
    const struct opt_listener *mqtt = &o->mqtt.l, *ws = &o->websocket.l;
    const struct opt_leafnodes *leaf = &o->leafnodes;
    const struct opt_cluster *route = &o->cluster;
    const struct opt_gateway *gateway = &o->gateway;
    all[MQTT] = (struct listener){mqtt->port != 0, users || has_own_login(mqtt), mqtt->host};
    all[WEBSOCKET] = (struct listener){ws->port != 0, users || has_own_login(ws) || only_mqtt, ws->host};
    all[NATS] = (struct listener){true, users || opt_tls_verifies(o->tls), o->host};
    all[LEAF] = (struct listener){leaf->port != 0,
                                  users || leaf->login_count > 0 || opt_tls_verifies(leaf->tls), leaf->host};
    all[ROUTE] =
        (struct listener){route->port != 0, route->user.len > 0 || opt_tls_verifies(route->tls), route->host};
    all[GATEWAY] = (struct listener){gateway->port != 0,
                                     gateway->user.len > 0 || opt_tls_verifies(gateway->tls), gateway->host};
}

/* ---- credentials that a template has left empty ---- */

static bool has_empty_credential(slice user, slice password, slice token)
{
    return opt_is_set_but_empty(user) || opt_is_set_but_empty(password) || opt_is_set_but_empty(token);
}

/* Returns whether a block that applies to the listener sets a user, password or token to "". */
static bool listener_has_empty_credential(const struct options *o, enum kind kind)
{
    const struct opt_listener *own = kind == MQTT ? &o->mqtt.l : &o->websocket.l;
    switch (kind) {
    case ROUTE:
        return has_empty_credential(o->cluster.user, o->cluster.password, SLICE_EMPTY);
    case GATEWAY:
        return has_empty_credential(o->gateway.user, o->gateway.password, SLICE_EMPTY);
    case LEAF:
        return o->blank_login || o->leafnodes.blank_login;
    case NATS:
        return o->blank_login;
    default:
        return o->blank_login || has_empty_credential(own->user, own->password, own->token);
    }
}

static slice user_if_password_is_empty(slice user, slice password)
{
    return opt_is_set_but_empty(password) ? user : SLICE_EMPTY;
}

static slice find_top_level_user_without_password(const struct options *o)
{
    for (const struct user_config *u = o->users; u != NULL && u < o->users + o->user_count; u++) {
        if (user_if_password_is_empty(u->user, u->password).len > 0 && opt_needs_password(o, u->user))
            return u->user;
    }
    /* Only `blank_login` tells a password that was set to "" from one that is absent. */
    return o->blank_login && o->password.len + o->token.len == 0 && opt_needs_password(o, o->user)
               ? o->user
               : SLICE_EMPTY;
}

/* Returns a user of the listener whose password is set to "", or an empty slice. */
static slice find_blank_password_user(const struct options *o, enum kind kind)
{
    const struct opt_listener *own = kind == MQTT ? &o->mqtt.l : &o->websocket.l;
    const struct opt_leafnodes *leaf = &o->leafnodes;
    slice name = SLICE_EMPTY;
    if (kind == ROUTE)
        return user_if_password_is_empty(o->cluster.user, o->cluster.password);
    if (kind == GATEWAY)
        return user_if_password_is_empty(o->gateway.user, o->gateway.password);
    if (kind < NATS && own->user.len + own->token.len > 0)
        return own->token.len > 0 ? SLICE_EMPTY : user_if_password_is_empty(own->user, own->password);
    if (kind != LEAF || leaf->login_count == 0)
        return find_top_level_user_without_password(o);
    for (size_t i = 0; name.len == 0 && i < leaf->login_count; i++)
        name = user_if_password_is_empty(leaf->logins[i].user, leaf->logins[i].password);
    return opt_tls_maps_users(leaf->tls) ? SLICE_EMPTY : name;
}

const char *opt_check_empty_credentials(const struct options *o)
{
    struct listener all[KINDS];
    list_listeners(o, all);
    for (enum kind k = 0; k < KINDS; k++) {
        if (!all[k].exists || opt_is_loopback(all[k].host))
            continue;
        slice user = find_blank_password_user(o, k), text;
        if (user.len > 0)
            text = arena_printf(o->arena,
                                "user \"%.*s\" has an empty password, so anybody could log in on the %s "
                                "port: give it one, or remove the key if its name is to be enough",
                                OPT_S(user), options_port_name((enum opt_port_kind)k));
        else if (!all[k].guarded && listener_has_empty_credential(o, k))
            text = arena_printf(o->arena,
                                "an empty user, password or token would open the %s port to anybody: fill "
                                "it in, or remove the key if the port is to be open",
                                options_port_name((enum opt_port_kind)k));
        else
            continue;
        return opt_message(text);
    }
    return NULL;
}

/* ---- a listener without credentials beside one with them ---- */

/* Returns "the A port", "the A and B ports" and so on for the kinds whose bits are set. */
static slice ports_text(const struct options *o, unsigned kinds)
{
    bool several = (kinds & (kinds - 1)) != 0;
    slice text = SLICE_LIT("the");
    const char *separator = "";
    for (unsigned k = 0; k <= OPT_PORT_MONITORING; k++) {
        if ((kinds >> k & 1u) == 0)
            continue;
        text = arena_printf(o->arena, "%.*s%s %s", OPT_S(text), separator, options_port_name(k));
        unsigned rest = kinds >> (k + 1);
        separator = (rest & (rest - 1)) != 0 ? "," : " and";
    }
    return arena_printf(o->arena, "%.*s %s", OPT_S(text), several ? "ports" : "port");
}

const char *opt_unguarded_listener_advice(const struct options *o, enum opt_urgency urgency)
{
    struct listener all[KINDS];
    unsigned remote = 0, local = 0, first_guarded = 0;
    list_listeners(o, all);
    while (first_guarded <= NATS && !(all[first_guarded].exists && all[first_guarded].guarded))
        first_guarded++;
    for (unsigned k = 0; k < KINDS; k++) {
        if (all[k].exists && !all[k].guarded)
            *(opt_is_loopback(all[k].host) ? &local : &remote) |= 1u << k;
    }
    if (first_guarded > NATS || (remote | local) == 0)
        return NULL;
    /* A port without a login gets a warning, with two exceptions. A route or gateway port with a configured
     * host is probably private, and is exempt unless only the MQTT port has a login. A loopback port is
     * exempt unless the port with the login is on loopback too, or it is the WebSocket port, which a proxy
     * can expose. */
    unsigned inner = first_guarded == MQTT && !all[NATS].guarded ? 0 : 1u << ROUTE | 1u << GATEWAY;
    inner &= ~o->unwritten_hosts;
    unsigned reachable =
        remote | (opt_is_loopback(all[first_guarded].host) ? local : local & 1u << WEBSOCKET);
    bool warns = (reachable & ~inner & ~(o->websocket.by_flag ? 1u << WEBSOCKET : 0)) != 0;
    if (warns != (urgency == OPT_WARNING))
        return NULL;
    slice remote_ports = ports_text(o, remote), local_ports = ports_text(o, local);
    slice open = remote != 0 ? remote_ports : local_ports;
    slice text = arena_printf(o->arena,
                              "the %s port needs credentials, but %s can use the same %s on %.*s without any",
                              options_port_name(first_guarded), remote != 0 ? "anybody" : "local programs",
                              first_guarded == MQTT ? "topics" : "subjects", OPT_S(open));
    if (remote != 0 && local != 0)
        text = arena_printf(o->arena, "%.*s, and so can local programs on %.*s", OPT_S(text),
                            OPT_S(local_ports));
    return text.ptr != NULL ? (const char *)text.ptr : "one port needs credentials, but another needs none";
}

/* ---- ports that are open by accident ---- */

void opt_choose_default_listen_hosts(struct opt_reader *r)
{
    struct options *o = r->o;
    struct listener all[KINDS];
    list_listeners(o, all);
    for (enum kind k = 0; k < KINDS; k++)
        o->unwritten_hosts |= (unsigned)(all[k].host.len == 0) << k;
    o->unwritten_hosts |= (unsigned)(o->http_host.len + o->host.len == 0) << OPT_PORT_MONITORING;
    const slice any = SLICE_LIT("0.0.0.0");
    if (o->http_host.len == 0)
        o->http_host = o->host.len > 0 ? o->host : any;
    if (all[WEBSOCKET].exists && o->websocket.l.host.len == 0)
        o->websocket.l.host = any;
    if (all[MQTT].exists && o->mqtt.l.host.len == 0)
        o->mqtt.l.host = any;
    if (!all[MQTT].exists || !all[MQTT].guarded || all[NATS].guarded || o->host.len > 0 || o->port != 0)
        return;
    o->host = SLICE_LIT("127.0.0.1");
    o->unwritten_hosts &= ~(1u << NATS);
    opt_notice(r, NULL,
               "the NATS port listens only on loopback, because only MQTT clients need a login: write its "
               "port or host to reach it from elsewhere");
}

void opt_find_ports_refusing_public_ips(struct opt_reader *r)
{
    struct options *o = r->o;
    struct listener all[KINDS];
    unsigned open = 0;
    /* Kubernetes is exempt: its pods can have public addresses, but only a Service publishes their ports. */
    const char *kubernetes = r->src->variable(r->src->ctx, "KUBERNETES_SERVICE_HOST");
    if (kubernetes != NULL && kubernetes[0] != '\0')
        return;
    list_listeners(o, all);
    for (enum kind k = 0; k < KINDS; k++)
        open |= (unsigned)(all[k].exists && !all[k].guarded) << k;
    if ((o->http_port != 0 || o->https_port != 0) && o->http_password.len == 0)
        open |= 1u << OPT_PORT_MONITORING;
    o->private_ports = open & o->unwritten_hosts;
    /* MQTT and leaf nodes can use the WebSocket port without its password, which guards only NATS clients. */
    if (all[WEBSOCKET].exists && (o->unwritten_hosts >> WEBSOCKET & 1u) &&
        !opt_tls_verifies(o->websocket.l.tls))
        o->private_over_websocket = open & (1u << MQTT | 1u << LEAF);
    if (o->private_ports != 0)
        opt_notice(
            r, NULL,
            "peers with a public address are refused on %.*s, for lack of a login: add users, or write "
            "the host as 0.0.0.0",
            OPT_S(ports_text(o, o->private_ports)));
}
