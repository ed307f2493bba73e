/* Connections to other clusters: docs/spec/monitoring-events.md 10 and 6.2. */
#include "fabric/gateway/gateway_view.h"
#include "fabric/gateway/gateways.h"
#include "server/monitor/view_request.h"
#include "server/monitor/listeners.h"
#include "server/monitor/remote_subs.h"

#include "base/array.h"

#include <stdio.h>
#include <stdlib.h>

/* The reported interest_only_threshold: the number of no-interest messages after which a gateway switches an
 * account to interest-only mode. */
#define INTEREST_ONLY_THRESHOLD 1000

struct gatewayz_options {
    bool subs, subs_detail, accounts;
    slice name, account;
};

#define ROW(member, key, type) CODEC_JSON_FIELD(struct gatewayz_options, member, key, type, 0)

static const struct codec_json_field rows[] = {
    ROW(name, "name", CODEC_JSON_T_STRING),
    ROW(accounts, "accounts", CODEC_JSON_T_BOOL),
    ROW(account, "account_name", CODEC_JSON_T_STRING),
    ROW(subs, "subscriptions", CODEC_JSON_T_BOOL),
    ROW(subs_detail, "subscriptions_detail", CODEC_JSON_T_BOOL),
};
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.GatewayzEventOptions", struct gatewayz_options, rows);

static void read_query(struct query *q, void *into)
{
    struct gatewayz_options *o = into;
    o->subs = query_subs(q, &o->subs_detail);
    o->accounts = query_bool(q, "accs");
    o->name = query_string(q, "gw_name");
    o->account = query_string(q, "acc_name");
}

static const struct view_option_parser gatewayz = {.table = &table, .query = read_query};

/* The state of one /gatewayz request. `views` holds the gateway connections, sorted by cluster name. */
struct gatewayz {
    struct view_request *ask;
    /* The remote subscriptions that were collected for the reply, or NULL if it lists none. */
    struct remote_subs *wanted;
    struct gatewayz_options options;
    struct gateway_view *views;
    size_t count, cap;
    /* The gateway connection whose accounts are being written. */
    const struct gateway_view *shown;
};

static void collect_gateway_view(void *ctx, const struct gateway_view *v)
{
    struct gatewayz *z = ctx;
    if (z->options.name.len > 0 && !slice_eq(z->options.name, v->cluster))
        return;
    ARRAY_MUST_RESERVE(z->views, z->cap, z->count + 1, 16);
    z->views[z->count++] = *v;
}

static int by_cluster(const void *x, const void *y)
{
    const struct gateway_view *a = x, *b = y;
    size_t n = a->cluster.len < b->cluster.len ? a->cluster.len : b->cluster.len;
    int order = memcmp(a->cluster.ptr, b->cluster.ptr, n);
    if (order == 0 && a->cluster.len != b->cluster.len)
        return a->cluster.len < b->cluster.len ? -1 : 1;
    return order != 0 ? order : (a->gid > b->gid) - (a->gid < b->gid);
}

/* ---- accounts ---- */

static void put_account(void *ctx, const struct gateway_account_view *a)
{
    struct gatewayz *z = ctx;
    struct codec_json_writer *w = &z->ask->json;
    codec_json_object(w);
    codec_json_put_string(w, "name", a->name);
    codec_json_put_string(w, "interest_mode", slice_str(a->mode));
    put_uint_if(w, "no_interest_count", a->misses);
    codec_json_put_uint(w, "interest_only_threshold", INTEREST_ONLY_THRESHOLD);
    put_uint_if(w, "num_subs", a->plain + a->groups);
    put_uint_if(w, "num_queue_subs", a->groups);
    if (a->account != NULL)
        remote_subs_put(z->wanted, z->shown->gid, a->account->id);
    codec_json_object_end(w);
}

/* ---- connections ---- */

static void add_subscriptions(void *ctx, const struct gateway_account_view *a)
{
    uint64_t *sum = ctx;
    *sum += a->plain + a->groups;
}

static void put_connection(struct codec_json_writer *w, const struct gateway_view *v, int64_t now)
{
    uint64_t subscriptions = 0;
    gateway_each_account(v, SLICE_EMPTY, add_subscriptions, &subscriptions);
    put_object(w, "connection");
    codec_json_put_uint(w, "cid", v->gid);
    codec_json_put_string(w, "kind", SLICE_LIT("Gateway"));
    codec_json_put_string(w, "ip", v->ip);
    codec_json_put_uint(w, "port", v->port);
    put_local_time(w, "start", v->started);
    put_local_time(w, "last_activity", v->last_activity);
    put_rtt(w, "rtt", v->rtt);
    put_uptime(w, "uptime", now - v->started);
    put_uptime(w, "idle", now - v->last_activity);
    codec_json_put_uint(w, "pending_bytes", v->pending);
    codec_json_put_uint(w, "in_msgs", v->in_msgs);
    codec_json_put_uint(w, "out_msgs", v->out_msgs);
    codec_json_put_uint(w, "in_bytes", v->in_bytes);
    codec_json_put_uint(w, "out_bytes", v->out_bytes);
    codec_json_put_uint(w, "subscriptions", subscriptions);
    put_string_if(w, "name", v->remote_id);
    put_string_if(w, "tls_version", v->tls_version);
    put_string_if(w, "tls_cipher_suite", v->tls_cipher);
    codec_json_object_end(w);
}

static void put_gateway(struct gatewayz *z, const struct gateway_view *v, int64_t now)
{
    struct codec_json_writer *w = &z->ask->json;
    codec_json_object(w);
    codec_json_put_bool(w, "configured", v->is_configured);
    put_connection(w, v, now);
    z->shown = v;
    if (z->options.accounts || z->options.account.len > 0) {
        put_array(w, "accounts");
        gateway_each_account(v, z->options.account, put_account, z);
        codec_json_array_end(w);
    }
    codec_json_object_end(w);
}

static void put_outbound(struct gatewayz *z, int64_t now)
{
    struct codec_json_writer *w = &z->ask->json;
    size_t count = 0;
    for (size_t i = 0; i < z->count; i++)
        count += z->views[i].outbound;
    codec_json_key(w, SLICE_LIT("outbound_gateways"));
    if (count == 0 && z->options.name.len > 0) {
        codec_json_null(w);
        return;
    }
    codec_json_object(w);
    for (size_t i = 0; i < z->count; i++) {
        if (!z->views[i].outbound)
            continue;
        codec_json_key(w, z->views[i].cluster);
        put_gateway(z, &z->views[i], now);
    }
    codec_json_object_end(w);
}

static void put_inbound(struct gatewayz *z, int64_t now)
{
    struct codec_json_writer *w = &z->ask->json;
    const struct gateway_view *last = NULL;
    put_object(w, "inbound_gateways");
    for (size_t i = 0; i < z->count; i++) {
        const struct gateway_view *v = &z->views[i];
        if (v->outbound)
            continue;
        if (last == NULL || !slice_eq(last->cluster, v->cluster)) {
            if (last != NULL)
                codec_json_array_end(w);
            codec_json_key(w, v->cluster);
            codec_json_array(w);
        }
        put_gateway(z, v, now);
        last = v;
    }
    if (last != NULL)
        codec_json_array_end(w);
    codec_json_object_end(w);
}

static void write_gatewayz(struct gatewayz *z)
{
    struct view_request *a = z->ask;
    struct codec_json_writer *w = &a->json;
    slice name, host;
    int port;
    codec_json_object(w);
    view_put_server(a);
    if (fabric_gateway_self(a->monitor->fabric, &name, &host, &port)) {
        int64_t now = env_wall_ns(a->monitor->config.host->env);
        codec_json_put_string(w, "name", name);
        codec_json_put_string(w, "host", host);
        codec_json_put_int(w, "port", port);
        fabric_each_gateway(a->monitor->fabric, collect_gateway_view, z);
        if (z->count > 1)
            qsort(z->views, z->count, sizeof *z->views, by_cluster);
        put_outbound(z, now);
        put_inbound(z, now);
        free(z->views);
    } else {
        put_empty_object(w, "outbound_gateways");
        put_empty_object(w, "inbound_gateways");
    }
    codec_json_object_end(w);
}

struct listing {
    struct remote_subs_options wanted; /* Must be the first member. */
    struct gatewayz_options options;
};

static void write_with_subscriptions(struct view_request *a, struct remote_subs *wanted)
{
    const struct listing *l = a->view_options;
    struct gatewayz z = {.ask = a, .wanted = wanted, .options = l->options};
    write_gatewayz(&z);
}

void view_gatewayz(struct view_request *a)
{
    struct listing *l = codec_arena_take(&a->arena, sizeof *l, alignof(struct listing));
    const struct gatewayz_options *o = &l->options;
    *l = (struct listing){.options = {.subs = false}};
    view_count_request(a, MONITOR_GATEWAYZ);
    if (!view_read_options(a, &gatewayz, &l->options))
        return;
    if ((o->subs || o->subs_detail) && (o->accounts || o->account.len > 0) && remote_subs_are_shown(a)) {
        l->wanted = (struct remote_subs_options){.kind = DELIVERY_GATEWAY,
                                                 .account = o->account,
                                                 .by_account = true,
                                                 .detail = o->subs_detail,
                                                 .depth = 5,
                                                 .write = write_with_subscriptions};
        remote_subs_serve(a, &l->wanted);
        return;
    }
    struct gatewayz z = {.ask = a, .options = *o};
    write_gatewayz(&z);
    view_end(a, a->home);
}

/* ---- varz ---- */

static void put_url(void *ctx, slice url)
{
    codec_json_string(ctx, url);
}

static void put_configured_urls(struct codec_json_writer *w, const struct gateway_remote *remote)
{
    char text[300];
    for (size_t i = 0; i < remote->url_count; i++) {
        snprintf(text, sizeof text, "%.*s:%u", LOG_SLICE(remote->urls[i].host), remote->urls[i].port);
        codec_json_string(w, slice_str(text));
    }
}

/* Writes the configured remote gateways. Their URLs include those that the remote servers have advertised. */
static void put_remotes(struct codec_json_writer *w, const struct opt_gateway *g, const struct fabric *f)
{
    if (g->remote_count == 0)
        return;
    put_array(w, "gateways");
    for (size_t i = 0; i < g->remote_count; i++) {
        const struct gateway_remote *remote = &g->remotes[i];
        codec_json_object(w);
        codec_json_put_string(w, "name", remote->name);
        codec_json_put_float(
            w, "tls_timeout",
            remote->tls_block != NULL && remote->tls_block->timeout_s > 0 ? remote->tls_block->timeout_s : 2);
        put_array(w, "urls");
        if (slice_eq(remote->name, g->name)) /* No server advertises URLs for this server's own cluster. */
            put_configured_urls(w, remote);
        else
            gateway_each_url(f, remote->name, put_url, w);
        codec_json_array_end(w);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
}

void gatewayz_put_config(struct view_request *a, const struct options *o)
{
    const struct opt_gateway *g = &o->gateway;
    struct codec_json_writer *w = &a->json;
    slice name, host;
    int port;
    put_object(w, "gateway");
    if (fabric_gateway_self(a->monitor->fabric, &name, &host, &port)) {
        double tls = g->tls != NULL && g->tls->timeout_s > 0 ? g->tls->timeout_s : 2;
        codec_json_put_string(w, "name", g->name);
        codec_json_put_string(w, "host", g->host);
        codec_json_put_int(w, "port", gateway_view_port(a->monitor->fabric));
        codec_json_put_float(w, "auth_timeout",
                             g->auth_timeout_s > 0 ? g->auth_timeout_s
                             : g->tls != NULL      ? tls + 1
                                                   : 2);
        codec_json_put_float(w, "tls_timeout", tls);
        put_true(w, "tls_required", g->tls != NULL);
        put_true(w, "tls_verify", g->tls != NULL);
        put_string_if(w, "advertise", g->advertise);
        put_uint_if(w, "connect_retries", g->connect_retries > 0 ? (uint64_t)g->connect_retries : 0);
        put_remotes(w, g, a->monitor->fabric);
        put_true(w, "reject_unknown", g->reject_unknown);
    }
    put_cluster_deadlines(w, o);
    put_peer_expiry(w, g->tls);
    codec_json_object_end(w);
}
