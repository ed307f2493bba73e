#include "base/container_of.h"
#include "base/duration.h"
#include "fabric/leaf/leaf_nodes.h"
#include "server/config/options_algorithms.h"
#include "server/wiring/settings.h"
#include "server/wiring/websocket.h"

#include "base/arena.h"
#include "server/wiring/jetstream.h"
#include "base/must.h"
#include "base/size.h"
#include <stdio.h>
#include <stdlib.h>

#define API_LEVEL 5

/* What holds instead of a number below 0, which would refuse everybody, let everybody do everything before he
 * has logged in, or keep the server busy: options_advice says so. */
#define DEFAULT_CONTROL_LINE 4096
#define DEFAULT_PING_NS      INT64_C(120000000000)
#define DEFAULT_PING_MAX     2
#define DEFAULT_WRITE_NS     (10 * NS_PER_SECOND)
#define DEFAULT_TIMEOUT_NS   INT64_C(2000000000)

static int64_t above_0(int64_t n, int64_t otherwise)
{
    return n > 0 ? n : otherwise;
}

/* ---- TLS ---- */

static const char *text(slice s)
{
    return s.len == 0 ? NULL : (const char *)s.ptr; /* options end their strings by NUL */
}

/* Returns the pinned certificates as a list that ends in NULL, or NULL if there are none. */
static const char **pinned_certificates_of(const struct opt_tls *t)
{
    if (t == NULL || t->pinned.count == 0)
        return NULL;
    const char **pins = must_calloc(t->pinned.count + 1, sizeof *pins);
    for (size_t i = 0; i < t->pinned.count; i++)
        pins[i] = text(t->pinned.items[i]);
    return pins;
}

struct net_tls_context *settings_tls(struct ocsp *ocsp, enum tls_purpose purpose, const struct opt_tls *t,
                                     char err[SETTINGS_ERROR_MAX])
{
    struct net_tls_judge judge;
    struct net_tls_pair *pairs = must_calloc(t->cert_count + 1, sizeof *pairs);
    for (size_t i = 0; i < t->cert_count; i++)
        pairs[i] = (struct net_tls_pair){text(t->certs[i].cert_file), text(t->certs[i].key_file)};
    struct net_tls_config config = {
        .pairs = pairs,
        .pair_count = t->cert_count,
        .ca_file = text(t->ca_file),
        .verify = t->verify,
        .verify_optional = t->verify_optional && purpose != TLS_OF_MONITORING,
        .dials = purpose == TLS_OF_ROUTES || purpose == TLS_OF_GATEWAYS || purpose == TLS_OF_HUBS ||
                 purpose == TLS_OF_RESOLVER,
        .insecure = t->insecure,
        .min_version = t->min_version == 0x0304 ? 13 : 12,
        .ciphers = text(t->ciphers),
        .ciphersuites = text(t->ciphers13),
        .curves = text(t->curves),
        .pins = t->pinned.items,
        /* Routes take theirs from the link settings, which a reload replaces without a new context. */
        .pin_count = purpose == TLS_OF_GATEWAYS || purpose == TLS_OF_HUBS || purpose == TLS_OF_RESOLVER
                         ? t->pinned.count
                         : 0,
        .rate_limit = purpose == TLS_OF_MONITORING ? 0 : count_clamp(t->rate_limit),
    };
    struct net_tls_context *tls = NULL;
    if (ocsp_setup_tls(ocsp, purpose, t, &config, &judge, err, SETTINGS_ERROR_MAX))
        tls = net_tls_context_new(&config, err, SETTINGS_ERROR_MAX);
    net_staple_drop(config.staple);
    free(pairs);
    return tls;
}

const char *settings_check(const struct options *o, char err[SETTINGS_ERROR_MAX])
{
    const char *wrong = options_check(o);
    if (wrong == NULL && (o->port < -1 || o->port > UINT16_MAX)) {
        snprintf(err, SETTINGS_ERROR_MAX, "port %d: a port is at most 65535, or -1 for any free one",
                 o->port);
        return err;
    }
    if (wrong != NULL || o->tls == NULL)
        return wrong;
    struct net_tls_context *tls = settings_tls(NULL, TLS_OF_CLIENTS, o->tls, err);
    net_tls_context_drop(tls);
    return tls == NULL ? err : NULL;
}

static bool take_tls(struct client_settings *s, const struct options *o, struct ocsp *ocsp,
                     char err[SETTINGS_ERROR_MAX])
{
    const struct opt_tls *t = o->tls;
    if (t == NULL)
        return true;
    struct opt_tls unlimited = *t;
    unlimited.rate_limit = 0; /* the client port applies it before TLS begins, and says so to the client */
    s->tls = settings_tls(ocsp, TLS_OF_CLIENTS, &unlimited, err);
    if (s->tls == NULL)
        return false;
    s->tls_mode =
        o->allow_non_tls && t->first != OPT_TLS_FIRST_ON ? CLIENT_TLS_AVAILABLE : CLIENT_TLS_REQUIRED;
    s->tls_timeout = above_0(duration_of_seconds(t->timeout_s), DEFAULT_TIMEOUT_NS);
    s->tls_verify = t->verify;
    s->tls_map = t->verify_and_map;
    s->tls_first = t->first != OPT_TLS_FIRST_OFF;
    s->tls_first_fallback = t->first == OPT_TLS_FIRST_AUTO ? t->first_delay_ns : 0;
    s->tls_rate_limit = count_clamp(t->rate_limit);
    s->tls_pins = pinned_certificates_of(t);
    return true;
}

/* ---- listeners of their own ---- */

static void take_listener(struct client_listener *to, const struct opt_listener *l, int port)
{
    *to = (struct client_listener){
        .host = l->host,
        .port = port,
        .tls = l->tls != NULL,
        .tls_verify = opt_tls_verifies(l->tls),
        .tls_map = opt_tls_maps_users(l->tls),
        .tls_pins = pinned_certificates_of(l->tls),
        .auth_timeout = duration_of_seconds(l->auth_timeout_s),
        .auth = {.on = l->user.len > 0 || l->token.len > 0 || l->no_auth_user.len > 0,
                 .user = l->user,
                 .password = l->password,
                 .token = l->token,
                 .no_auth_user = l->no_auth_user},
    };
}

static bool take_websocket(struct client_settings *s, const struct options *o,
                           const struct settings_context *ctx, char err[SETTINGS_ERROR_MAX])
{
    const struct opt_listener *l = &o->websocket.l;
    if (l->port == 0)
        return true;
    struct net_tls_context *tls =
        l->tls == NULL ? NULL : settings_tls(ctx->ocsp, TLS_OF_CLIENTS, l->tls, err);
    if (l->tls != NULL && tls == NULL)
        return false;
    s->upgrade = websocket_config_new(o, tls);
    if (s->upgrade == NULL) {
        net_tls_context_drop(tls);
        snprintf(err, SETTINGS_ERROR_MAX, "out of memory");
        return false;
    }
    take_listener(&s->websocket, l, ctx->websocket_port);
    s->websocket.standard = o->websocket.by_flag;
    s->websocket.ping_interval = o->websocket.ping_interval_ns;
    return true;
}

static bool take_mqtt(struct client_settings *s, const struct options *o, const struct settings_context *ctx,
                      char err[SETTINGS_ERROR_MAX])
{
    const struct opt_listener *l = &o->mqtt.l;
    if (l->port == 0)
        return true;
    struct opt_tls t = {.verify = false};
    if (l->tls != NULL)
        t = *l->tls;
    if ((t.verify || t.verify_optional) && !t.ocsp_peer.verify && o->tls != NULL)
        t.ocsp_peer = o->tls->ocsp_peer; /* Go knows no others */
    struct net_tls_context *tls = l->tls == NULL ? NULL : settings_tls(ctx->ocsp, TLS_OF_CLIENTS, &t, err);
    if (l->tls != NULL && tls == NULL)
        return false;
    take_listener(&s->mqtt, l, ctx->mqtt_port);
    if (l->auth_timeout_s == 0 && !o->auth_timeout_given && o->auth_timeout_s < (double)OPT_DEVICE_TIMEOUT_S)
        s->mqtt.auth_timeout = duration_of_seconds(OPT_DEVICE_TIMEOUT_S);
    s->mqtt.tls_context = tls;
    s->mqtt.tls_optional = o->allow_non_tls;
    s->mqtt.tls_timeout = tls == NULL ? 0 : duration_of_seconds(l->tls->timeout_s);
    return true;
}

/* ---- INFO ---- */

static void take_info(struct client_settings *s, const struct options *o, const struct settings_context *ctx)
{
    struct codec_info *info = &s->info;
    info->server_id = slice_str(ctx->identity->id);
    info->server_name = o->server_name.len > 0 ? o->server_name : info->server_id;
    info->version = slice_str(OPTIONS_VERSION);
    info->go = SLICE_LIT("midge");
    info->proto = 1;
    info->host = o->host;
    info->port = ctx->port;
    if (o->client_advertise.len > 0) /* whether it is right is judged at the start and at a reload */
        options_advertise(o, ctx->port, &info->host, &info->port);
    info->headers = !o->no_header_support;
    info->jetstream = o->jetstream.enabled;
    info->domain = o->jetstream.enabled ? o->jetstream.domain : SLICE_EMPTY;
    info->api_lvl = API_LEVEL;
    info->xkey = slice_str(ctx->identity->xkey);
    s->tags = (struct codec_json_strings){o->tags.items, o->tags.count};
}

static bool take_leaf_rates(struct client_settings *s, const struct options *o, char err[SETTINGS_ERROR_MAX])
{
    struct rate_limit *rates = arena_array(o->arena, o->leafnodes.login_count + 1, sizeof *rates);
    if (rates == NULL) {
        snprintf(err, SETTINGS_ERROR_MAX, "out of memory");
        return false;
    }
    for (size_t i = 0; i < o->leafnodes.login_count; i++)
        rates[i] = o->leafnodes.logins[i].rate;
    s->leaf_login_rates = rates;
    s->leaf_login_count = o->leafnodes.login_count;
    return true;
}

/* ---- the whole ---- */

struct client_settings *settings_new(struct options *o, const struct settings_context *ctx,
                                     char err[SETTINGS_ERROR_MAX])
{
    struct client_settings *s = must_calloc(1, sizeof *s);
    s->owner = o;
    s->max_payload = o->max_payload;
    s->max_pending = size_clamp(o->max_pending);
    s->max_control_line = (uint32_t)above_0(o->max_control_line, DEFAULT_CONTROL_LINE);
    s->max_connect_line = options_max_connect_line(o);
    s->max_subs = count_clamp(o->max_subscriptions);
    s->max_sub_tokens = (uint32_t)o->max_sub_tokens;
    s->ping_interval = above_0(o->ping_interval_ns, DEFAULT_PING_NS);
    s->ping_max = count_clamp(above_0(o->ping_max, DEFAULT_PING_MAX));
    s->write_deadline = above_0(o->write_deadline_ns, DEFAULT_WRITE_NS);
    s->write_retry = o->write_timeout == OPT_WRITE_RETRY;
    s->no_stall = o->no_fast_producer_stall;
    s->headers = !o->no_header_support;
    s->auth_timeout = above_0(duration_of_seconds(o->auth_timeout_s), DEFAULT_TIMEOUT_NS);
    s->proxy_protocol = o->proxy_protocol;
    s->proxy_senders = (struct codec_json_strings){o->proxy_senders.items, o->proxy_senders.count};
    s->hardening = o->hardening;
    s->trace_headers = o->trace_headers;
    s->max_traced_msg_len = count_clamp(o->max_traced_msg_len);
    if (!take_tls(s, o, ctx->ocsp, err) || !take_websocket(s, o, ctx, err) || !take_mqtt(s, o, ctx, err) ||
        !take_leaf_rates(s, o, err)) {
        settings_free(s);
        return NULL;
    }
    take_info(s, o, ctx);
    return s;
}

void settings_free(struct client_settings *s)
{
    if (s == NULL)
        return;
    net_tls_context_drop(s->tls);
    websocket_config_free(s->upgrade);
    free(s->websocket.tls_pins);
    net_tls_context_drop(s->mqtt.tls_context);
    free(s->mqtt.tls_pins);
    free(s->tls_pins);
    options_free(s->owner);
    free(s);
}

static void free_retired(struct epoch_node *node)
{
    settings_free(CONTAINER_OF(node, struct client_settings, dead));
}

void settings_retire(struct client_settings *s, struct epoch_reader *r)
{
    epoch_retire(r, &s->dead, free_retired);
}

/* ---- accounts ---- */

static void random_bytes(void *ctx, void *buf, size_t len)
{
    env_random(ctx, buf, len);
}

/* The kinds of connections whose certificate names one of the users. Over WebSocket one is shown only to a
 * listener that asks for it. */
static unsigned mapped_types(const struct options *o)
{
    const struct opt_leafnodes *leafs = &o->leafnodes;
    bool shown = opt_tls_verifies(o->websocket.l.tls);
    unsigned types =
        (opt_tls_maps_users(o->tls) ? ACCOUNT_CONN_STANDARD : 0u) |
        (opt_tls_maps_users(o->websocket.l.tls) && o->websocket.l.port != 0 ? ACCOUNT_CONN_WEBSOCKET : 0u);
    if (opt_tls_maps_users(o->mqtt.l.tls) && o->mqtt.l.port != 0)
        types |= ACCOUNT_CONN_MQTT | (shown ? ACCOUNT_CONN_MQTT_WS : 0u);
    if (opt_tls_maps_users(leafs->tls) && leafs->port != 0 &&
        leafs->login_count == 0) /* else they have users of their own */
        types |= ACCOUNT_CONN_LEAFNODE | (shown ? ACCOUNT_CONN_LEAFNODE_WS : 0u);
    return types;
}

/* As in the Go server, a start with JetStream creates the system account in spite of `no_system_account`. A
 * reload keeps what the start has decided, and a configured account never becomes the system's that way. */
static bool lacks_system_account(const struct options *o, const struct accounts *old)
{
    bool is_taken = false;
    for (size_t i = 0; o->no_system_account && i < o->account_count; i++)
        is_taken = is_taken || slice_eq_str(o->accounts[i].name, ACCOUNT_SYSTEM);
    return o->no_system_account &&
           (is_taken || (old != NULL ? accounts_system(old) == NULL : !o->jetstream.enabled));
}

struct accounts *settings_accounts(const struct options *o, struct client_host *h, unsigned slots,
                                   uint64_t *last_id, struct accounts *old, struct epoch_reader *r,
                                   struct settings_jwts jwts, char err[SETTINGS_ERROR_MAX])
{
    struct accounts_config config = {
        .accounts = o->accounts,
        .account_count = o->account_count,
        .stamped = o->stamped,
        .mappings = o->mappings,
        .mapping_count = o->mapping_count,
        .users = o->users,
        .user_count = o->user_count,
        .user = o->user,
        .password = o->password,
        .token = o->token,
        .proxy_required = o->proxy_required,
        .proxies = o->proxies.items,
        .proxy_count = o->proxies.count,
        .refused = o->refused_algorithms,
        .no_auth_user = o->no_auth_user,
        .system_account = o->system_account,
        .cluster = o->cluster.name,
        .jetstream_elsewhere = jetstream_is_clustered(o),
        .no_system_account = lacks_system_account(o, old),
        .default_rate = o->rate_limit,
        .authorization_block = o->authorization,
        .callout = o->callout,
        .default_permissions = o->default_permissions,
        .oidc = o->oidc,
        .tls_map_types = mapped_types(o),
        .slots = slots,
        .random = random_bytes,
        .random_ctx = h->env,
        .last_id = last_id,
    };
    struct arena *arena = arena_new(0);
    struct accounts *t = NULL;
    if ((jwts.set == NULL || jwts.describe(jwts.set, env_wall_ns(h->env) / NS_PER_SECOND, arena, &config)) &&
        jetstream_map_domain(o, &config, arena))
        t = accounts_new(&config, old, r, err, SETTINGS_ERROR_MAX);
    else
        snprintf(err, SETTINGS_ERROR_MAX, "out of memory");
    arena_free(arena);
    return t;
}
