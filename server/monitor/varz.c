#include "identity/trust_count.h"
#include "jetstream/node/view.h"
#include "server/monitor/varz.h"
#include "server/config/options_algorithms.h"

#include "base/duration.h"
#include "client/urls.h"
#include "fabric/fabric.h"
#include "fabric/view.h"
#include "mqtt/mqtt.h"
#include "server/wiring/cluster.h"
#include "server/monitor/jsz.h"
#include "server/monitor/listeners.h"
#include "server/monitor/subsz.h"
#include "server/process/processors.h"
#include "server/process/version.h"

#include <stdio.h>

/* ---- resource usage of the process ---- */

/* Returns the CPU usage in percent, averaged since the previous measurement. A new measurement is taken at
 * most once a second. */
static double cpu_percent(struct monitor *m, int64_t used)
{
    pthread_mutex_lock(&m->lock);
    int64_t now = env_mono_ns(m->config.host->env), passed = now - m->cpu_at;
    if (passed >= NS_PER_SECOND) {
        int64_t tenths = (used - m->cpu_used) * 1000 / passed;
        m->cpu = (double)tenths / 10;
        m->cpu_at = now;
        m->cpu_used = used;
    }
    double cpu = m->cpu;
    pthread_mutex_unlock(&m->lock);
    return cpu;
}

/* ---- gathering ---- */

static uint64_t load(const _Atomic uint64_t *n)
{
    return atomic_load_explicit(n, memory_order_relaxed);
}

static void add_traffic(struct varz *v, const struct client_counters *clients, const struct delivery *d)
{
    uint64_t in_msgs = load(&clients->in_msgs), in_bytes = load(&clients->in_bytes);
    uint64_t out_msgs = load(&clients->out_msgs), out_bytes = load(&clients->out_bytes);
    v->in_client_msgs += in_msgs;
    v->in_client_bytes += in_bytes;
    v->out_client_msgs += out_msgs;
    v->out_client_bytes += out_bytes;
    v->in_msgs += in_msgs + load(&d->peer_in_msgs);
    v->in_bytes += in_bytes + load(&d->peer_in_bytes);
    v->out_msgs += out_msgs + load(&d->peer_out_msgs);
    v->out_bytes += out_bytes + load(&d->peer_out_bytes);
}

void varz_gather(struct monitor *m, struct varz *v)
{
    struct client_host *h = m->config.host;
    struct env_usage usage;
    env_usage(h->env, &usage);
    *v = (struct varz){.now = env_wall_ns(h->env),
                       .uptime = env_mono_ns(h->env) - m->start_mono,
                       .mem = usage.resident,
                       .cpu = cpu_percent(m, usage.cpu_ns),
                       .cores = processors_allowed(),
                       .connections = ledger_used(&h->connections)};
    for (unsigned i = 0; i < h->delivery->count; i++) {
        const struct client_counters *n = &h->per_loop[i].counters;
        v->total_connections += load(&n->total);
        add_traffic(v, n, &h->delivery->per_loop[i]);
        v->slow_consumers += load(&n->slow_consumers);
        v->stale += load(&n->stale);
        v->stalled += load(&n->stalled);
    }
    for (unsigned kind = 0; kind < PEER_KINDS; kind++) {
        v->slow_consumers += v->slow_links[kind] = load(&h->slow_links[kind]);
        v->stale += v->stale_links[kind] = load(&h->stale_links[kind]);
    }
    const struct accounts *t = accounts_now(&h->accounts);
    const struct account *a;
    for (size_t i = 0; (a = accounts_at(t, i)) != NULL; i++) {
        v->subscriptions += subsz_count(a);
        v->leafs += (uint64_t)ledger_used(&a->leafnodes);
    }
    v->routes = fabric_routes(m->fabric);
    v->remotes = fabric_remotes(m->fabric);
}

/* ---- writing ---- */

static void put_identity(struct view_request *a, const struct options *o)
{
    struct codec_info cluster = {0};
    struct codec_json_writer *w = &a->json;
    const struct client_settings *s = client_settings(a->monitor->config.host);
    codec_json_put_string(w, "server_id", s->info.server_id);
    codec_json_put_string(w, "server_name", s->info.server_name);
    codec_json_put_string(w, "version", s->info.version);
    codec_json_put_int(w, "proto", s->info.proto);
    codec_json_put_string(w, "go", s->info.go);
    codec_json_put_string(w, "midge_version", slice_str(version_release()));
    codec_json_put_string(w, "midge_commit", slice_str(version_commit()));
    uint64_t store_size = atomic_load(&a->monitor->store_size);
    if (store_size > 0) {
        codec_json_put_uint(w, "midge_store_free_bytes", atomic_load(&a->monitor->store_free));
        codec_json_put_uint(w, "midge_store_size_bytes", store_size);
    }
    const struct js_node *jetstream = a->monitor->jetstream;
    if (jetstream != NULL) {
        const struct js_set_aside_totals aside = js_view_set_aside(jetstream);
        codec_json_put_uint(w, "midge_set_aside_items", aside.items);
        codec_json_put_uint(w, "midge_set_aside_bytes", aside.bytes);
        codec_json_put_uint(w, "midge_mqtt_dropped_msgs", js_view_mqtt_dropped(jetstream));
    }
    if (a->monitor->mqtt != NULL)
        codec_json_put_uint(w, "midge_mqtt_declined_msgs", mqtt_host_declined(a->monitor->mqtt));
    codec_json_put_string(w, "host", o->host);
    codec_json_put_int(w, "port", atomic_load(a->monitor->config.port));
    put_true(w, "auth_required", accounts_auth_required(accounts_now(&a->monitor->config.host->accounts)));
    put_true(w, "tls_required", s->tls_mode == CLIENT_TLS_REQUIRED);
    put_true(w, "tls_verify", s->tls_mode != CLIENT_TLS_OFF && s->tls_verify);
    put_true(w, "tls_ocsp_peer_verify", o->tls != NULL && o->tls->ocsp_peer.verify);
    client_urls_fill(a->monitor->config.host, false, &cluster);
    put_strings_if(w, "connect_urls", cluster.connect_urls.items, cluster.connect_urls.count);
    put_strings_if(w, "ws_connect_urls", cluster.ws_connect_urls.items, cluster.ws_connect_urls.count);
}

static void put_urls(struct codec_json_writer *w, const struct opt_cluster *c)
{
    char text[300];
    if (c->route_count == 0)
        return;
    put_array(w, "urls");
    for (size_t i = 0; i < c->route_count; i++) {
        snprintf(text, sizeof text, "%.*s:%u", LOG_SLICE(c->routes[i].host), c->routes[i].port);
        codec_json_string(w, slice_str(text));
    }
    codec_json_array_end(w);
}

static void put_cluster(struct view_request *a, const struct options *o)
{
    struct codec_json_writer *w = &a->json;
    const struct opt_cluster *c = &o->cluster;
    char name[256];
    put_object(w, "cluster");
    if (a->monitor->fabric != NULL && server_cluster_wanted(o)) {
        fabric_cluster_name(a->monitor->fabric, name, sizeof name);
        put_string_if(w, "name", slice_str(name));
        put_string_if(w, "addr", c->host);
        put_uint_if(w, "cluster_port", (uint64_t)fabric_port(a->monitor->fabric));
        codec_json_put_float(w, "auth_timeout",
                             c->auth_timeout_s > 0 ? c->auth_timeout_s
                             : c->tls != NULL      ? 3
                                                   : 2);
        put_urls(w, c);
        codec_json_put_float(w, "tls_timeout",
                             c->tls != NULL && c->tls->timeout_s > 0 ? c->tls->timeout_s : 2);
        put_true(w, "tls_required", c->tls != NULL);
        put_true(w, "tls_verify", c->tls != NULL);
        put_uint_if(w, "pool_size", c->pool_size == 0 ? 3 : c->pool_size > 0 ? (uint64_t)c->pool_size : 0);
    } else {
        put_string_if(w, "name", c->name);
    }
    put_cluster_deadlines(w, o);
    put_peer_expiry(w, c->tls);
    codec_json_object_end(w);
}

static void put_limits_and_listeners(struct view_request *a, const struct options *o)
{
    struct codec_json_writer *w = &a->json;
    codec_json_put_int(w, "max_connections", o->max_connections_given);
    put_uint_if(w, "max_subscriptions", o->max_subscriptions > 0 ? (uint64_t)o->max_subscriptions : 0);
    codec_json_put_int(w, "ping_interval", o->ping_interval_ns);
    codec_json_put_int(w, "ping_max", o->ping_max);
    codec_json_put_string(w, "http_host", o->http_host);
    codec_json_put_int(w, "http_port", o->http_port);
    codec_json_put_string(w, "http_base_path", o->http_base_path);
    codec_json_put_int(w, "https_port", o->https_port);
    codec_json_put_float(w, "auth_timeout", o->auth_timeout_s);
    codec_json_put_int(w, "max_control_line", o->max_control_line);
    codec_json_put_int(w, "max_connect_line", options_max_connect_line(o));
    codec_json_put_int(w, "max_payload", o->max_payload);
    codec_json_put_int(w, "max_pending", o->max_pending);
    put_cluster(a, o);
    gatewayz_put_config(a, o);
    put_leafnodes(w, o, fabric_leaf_port(a->monitor->fabric));
    const struct client_settings *s = client_settings(a->monitor->config.host);
    put_mqtt(w, o, s);
    put_websocket(w, o, s);
}

/* Writes the member `jetstream`. It is an empty object if `js` is NULL, as it is without JetStream. */
static void put_jetstream(struct view_request *a, const struct options *o, const struct jsz_stats *js)
{
    struct codec_json_writer *w = &a->json;
    put_object(w, "jetstream");
    if (js != NULL) {
        jsz_put_config(w, a->monitor->jetstream, o);
        put_object(w, "stats");
        jsz_put_stats(w, js, JS_API_LEVEL);
        codec_json_object_end(w);
        jsz_put_meta(w, "meta", js);
        jsz_put_limits(w, o);
    }
    codec_json_object_end(w);
}

static void put_timeouts(struct codec_json_writer *w, const struct options *o)
{
    codec_json_put_float(w, "tls_timeout", o->tls != NULL ? o->tls->timeout_s : 2);
    codec_json_put_int(w, "write_deadline", o->write_deadline_ns);
    if (o->write_timeout != OPT_WRITE_DEFAULT)
        codec_json_put_string(w, "write_timeout",
                              o->write_timeout == OPT_WRITE_CLOSE ? SLICE_LIT("close") : SLICE_LIT("retry"));
}

static void put_process(struct view_request *a, const struct varz *v)
{
    struct codec_json_writer *w = &a->json;
    put_time(w, "start", a->monitor->start);
    put_time(w, "now", v->now);
    put_uptime(w, "uptime", v->uptime);
    codec_json_put_uint(w, "mem", v->mem);
    codec_json_put_uint(w, "cores", v->cores);
    codec_json_put_uint(w, "gomaxprocs", a->monitor->config.host->loops->count);
    put_uint_if(w, "gomemlimit", (uint64_t)memory_limit_of_environment());
    codec_json_put_float(w, "cpu", v->cpu);
}

static void put_traffic(struct codec_json_writer *w, const struct varz *v)
{
    codec_json_put_int(w, "connections", v->connections);
    codec_json_put_uint(w, "total_connections", v->total_connections);
    codec_json_put_uint(w, "routes", v->routes);
    codec_json_put_uint(w, "remotes", v->remotes);
    codec_json_put_uint(w, "leafnodes", v->leafs);
    codec_json_put_uint(w, "in_msgs", v->in_msgs);
    codec_json_put_uint(w, "in_bytes", v->in_bytes);
    codec_json_put_uint(w, "in_client_msgs", v->in_client_msgs);
    codec_json_put_uint(w, "in_client_bytes", v->in_client_bytes);
    codec_json_put_uint(w, "out_msgs", v->out_msgs);
    codec_json_put_uint(w, "out_bytes", v->out_bytes);
    codec_json_put_uint(w, "out_client_msgs", v->out_client_msgs);
    codec_json_put_uint(w, "out_client_bytes", v->out_client_bytes);
    codec_json_put_uint(w, "slow_consumers", v->slow_consumers);
    codec_json_put_uint(w, "stale_connections", v->stale);
    codec_json_put_uint(w, "stalled_clients", v->stalled);
    codec_json_put_uint(w, "subscriptions", v->subscriptions);
}

/* Writes a counter by kind of connection. `all` includes the counts in `links`. */
static void put_counts_by_kind(struct codec_json_writer *w, const char *key, uint64_t all,
                               const uint64_t links[PEER_KINDS])
{
    put_object(w, key);
    codec_json_put_uint(w, "clients", all - links[PEER_ROUTES] - links[PEER_GATEWAYS] - links[PEER_LEAFS]);
    codec_json_put_uint(w, "routes", links[PEER_ROUTES]);
    codec_json_put_uint(w, "gateways", links[PEER_GATEWAYS]);
    codec_json_put_uint(w, "leafs", links[PEER_LEAFS]);
    codec_json_object_end(w);
}

static void put_algorithms(struct codec_json_writer *w, const char *key, unsigned set)
{
    put_array(w, key);
    for (enum nkey_alg alg = NKEY_ML_DSA_44; alg <= NKEY_ML_DSA_87; alg++) {
        if ((set & 1u << alg) != 0)
            codec_json_string(w, slice_str(nkey_alg_name(alg)));
    }
    if ((set & JWT_OLD_HEADER) != 0)
        codec_json_string(w, SLICE_LIT("ed25519"));
    if ((set & 1u << NKEY_CLASSICAL) != 0)
        codec_json_string(w, SLICE_LIT("ed25519-nkey"));
    codec_json_array_end(w);
}

/* Returns the set of algorithms of the server's and the operators' keys. The set always has the bit for the
 * old JWT header "ed25519". */
static unsigned collect_key_algorithm_set(const struct opt_operator *o)
{
    unsigned set = JWT_OLD_HEADER;
    for (size_t i = 0; i < o->trusted_count; i++)
        set |= 1u << nkey_alg_of(o->trusted[i]);
    for (size_t i = 0; i < o->operator_count; i++) {
        const struct codec_json_strings *keys = &o->operators[i]->operator.signing_keys;
        set |= 1u << nkey_alg_of(o->operators[i]->subject);
        for (size_t k = 0; k < keys->count; k++)
            set |= 1u << nkey_alg_of(keys->items[k]);
    }
    return set & ~(1u << NKEY_CLASSICAL);
}

static void put_config(struct view_request *a, const struct options *o)
{
    struct codec_json_writer *w = &a->json;
    put_object(w, "http_req_stats");
    monitor_put_requests(a->monitor, w);
    codec_json_object_end(w);
    put_time(w, "config_load_time", atomic_load(&a->monitor->loaded));
    codec_json_put_string(w, "config_digest", o->digest);
    if (view_server_options(a)->http_password.len > 0)
        codec_json_put_uint(w, "midge_http_auth", 1);
    codec_json_put_uint(w, "midge_reload_failed", atomic_load(&a->monitor->reload_failed));
    put_earliest_expiry(w, o);
    options_put_labels(o, w);
    if (o->algorithms.count > 0)
        put_algorithms(w, "allowed_algorithms", ~o->refused_algorithms);
    put_algorithms(w, "key_algorithms", collect_key_algorithm_set(&o->operator));
    const struct account *system = accounts_system(accounts_now(&a->monitor->config.host->accounts));
    put_string_if(w, "system_account", system != NULL ? system->name : SLICE_EMPTY);
    uint64_t refusals = trust_refusals(accounts_trust(accounts_now(&a->monitor->config.host->accounts)));
    put_uint_if(w, "pinned_account_fails", refusals);
}

static void put_proxies(struct codec_json_writer *w, const struct opt_list *trusted)
{
    if (trusted->count == 0)
        return;
    put_object(w, "proxies");
    put_array(w, "trusted");
    for (size_t i = 0; i < trusted->count; i++) {
        codec_json_object(w);
        codec_json_put_string(w, "key", trusted->items[i]);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
    codec_json_object_end(w);
}

static void put_ocsp(struct codec_json_writer *w, struct ocsp *ocsp)
{
    struct ocsp_cache_counts c;
    if (!ocsp_counts(ocsp, &c))
        return;
    put_object(w, "ocsp_peer_cache");
    codec_json_put_string(w, "cache_type", SLICE_LIT("local"));
    put_int_if(w, "cache_hits", c.hits);
    put_int_if(w, "cache_misses", c.misses);
    put_int_if(w, "cached_responses", c.size);
    put_int_if(w, "cached_revoked_responses", c.revoked);
    put_int_if(w, "cached_good_responses", c.good);
    put_int_if(w, "cached_unknown_responses", c.unknown);
    codec_json_object_end(w);
}

static void write_varz(struct view_request *a, const struct jsz_stats *js)
{
    const struct options *o = view_server_options(a);
    struct codec_json_writer *w = &a->json;
    struct varz v;
    varz_gather(a->monitor, &v);
    codec_json_object(w);
    put_identity(a, o);
    put_limits_and_listeners(a, o);
    put_jetstream(a, o, js);
    put_timeouts(w, o);
    put_process(a, &v);
    put_traffic(w, &v);
    put_config(a, o);
    put_ocsp(w, a->monitor->config.host->ocsp);
    put_counts_by_kind(w, "slow_consumer_stats", v.slow_consumers, v.slow_links);
    put_counts_by_kind(w, "stale_connection_stats", v.stale, v.stale_links);
    put_object(w, "disk_io_wait_stats");
    codec_json_put_uint(w, "waiters", 0);
    codec_json_put_uint(w, "waits", 0);
    codec_json_put_uint(w, "wait_time", 0);
    codec_json_put_uint(w, "max_wait_time", 0);
    codec_json_object_end(w);
    put_proxies(w, &o->proxies);
    put_expiry(w, client_settings(a->monitor->config.host)->tls);
    codec_json_object_end(w);
    view_end(a, a->home);
}

void view_varz(struct view_request *a)
{
    view_count_request(a, MONITOR_VARZ);
    jsz_sum(a, write_varz);
}
