#include "server/server_private.h"

#include "base/arena.h"
#include "base/container_of.h"
#include "base/duration.h"
#include "client/urls.h"
#include "client/server_keys.h"
#include "delivery/import_stream.h"
#include "delivery/internal_sub.h"
#include "fabric/view.h"
#include "jetstream/api/request_guard.h"
#include "jetstream/api/screen.h"
#include "tier/service.h"
#include "jetstream/node/view.h"
#include "server/system/advisories.h"
#include "server/wiring/evict.h"
#include "net/env_uv.h"
#include "server/process/files.h"
#include "server/process/processors.h"
#include "server/wiring/link_settings.h"
#include "server/process/version.h"
#include "store/format/hash.h"
#include "base/must.h"
#include "base/size.h"
#include "server/wiring/exposure.h"

#include <stdio.h>
#include <stdlib.h>

#define FIRST_CID 5 /* Go's own clients in the system account take the numbers before it */

#ifdef MIDGE_CHECKED
#define CHECKED_BUILD true
#else
#define CHECKED_BUILD false
#endif

bool server_fail(char *err, const char *what)
{
    snprintf(err, SETTINGS_ERROR_MAX, "%s", what);
    return false;
}

/* ---- loops ---- */

/* JetStream has one shard for each connection loop, and the API loop. */
static unsigned worker_count(const struct server *s)
{
    return s->config.loops + 1;
}

/* Workers have slots even while JetStream is off, because a reload may enable it. */
static unsigned slot_count(const struct server *s)
{
    return s->config.loops + worker_count(s);
}

static void loop_start(struct net_loop *l, void *ctx)
{
    struct server *s = ctx;
    l->user = &s->host.per_loop[l->slot];
    monitor_loop_start(s->monitor, l);
    delivery_on(&s->delivery, l)->loop = l;
}

static void worker_stop(struct net_loop *l, void *ctx)
{
    struct server *s = ctx;
    monitor_loop_stop(s->monitor, l); /* it may be looking at the streams */
    if (s->jetstream != NULL)
        js_node_loop_stop(s->jetstream, l);
}

static void stop_accepting(struct server *s)
{
    if (net_listener_close(s->listener))
        log_dbg(server_log(s), "Client accept loop exiting.."); /* not said of lame duck mode */
    websocket_server_close(s->websocket);
}

static void loop_stop(struct net_loop *l, void *ctx)
{
    struct server *s = ctx;
    client_loop_stop(l->user);
    if (s->mqtt != NULL)
        mqtt_loop_stop(mqtt_server_host(s->mqtt), l);
    monitor_loop_stop(s->monitor, l);
    if (l->index != 0 || s->listener == NULL || s->websocket == NULL) /* NULL: make_loops has failed. */
        return;
    stop_accepting(s);
    mqtt_server_close(s->mqtt);
    monitor_close(s->monitor);
    system_stop(s->system);
    ocsp_stop(s->host.ocsp);
    oidc_service_stop(s->host.oidc_keys);
    if (s->fabric != NULL)
        fabric_stop(s->fabric);
    if (s->gateways != NULL)
        gateways_stop(s->gateways);
    log_summary_stop(&s->host);
    rate_drain_stop(&s->drain, l);
    claims_stop(s->claims);
    jwt_accounts_stop(s->jwt_accounts);
    if (s->leafs != NULL)
        leaf_nodes_stop(s->leafs);
    lame_duck_stop(&s->duck);
    reply_drain_stop(&s->replies, l);
    net_disarm(l, &s->handover_poll);
}

/* ---- lame duck mode ---- */

#define HANDOVER_POLL_NS INT64_C(5000000)
#define HANDOVER_MAX_NS  INT64_C(5000000000)

static void announce_end(void *ctx)
{
    struct server *s = ctx;
    system_publish_shutdown(s->system);
    s->config.done(s->config.ctx, 0);
}

static void finish(void *ctx)
{
    struct server *s = ctx;
    struct net_loop *l = &s->host.loops->loops[0];
    if (s->jetstream != NULL && js_node_is_handing_over(s->jetstream) && l->now < s->handover_deadline) {
        net_arm(l, &s->handover_poll, l->now + HANDOVER_POLL_NS, finish, s);
        return;
    }
    stop_accepting(s);
    reply_drain_start(&s->replies, s->host.loops, announce_end, s);
}

/* The leaders on this server pass their requests to their successors before the routes close. */
static void hand_over_and_finish(void *ctx)
{
    struct server *s = ctx;
    if (s->jetstream != NULL)
        js_node_prepare_stop(s->jetstream);
    s->handover_deadline =
        s->host.loops->loops[0].now + (s->duck.grace > HANDOVER_MAX_NS ? s->duck.grace : HANDOVER_MAX_NS);
    finish(s);
}

static void await_uploads(void *ctx)
{
    struct server *s = ctx;
    struct net_loop *l = &s->host.loops->loops[0];
    bool flushing = s->jetstream != NULL && js_node_is_flushing(s->jetstream);
    bool escorts =
        s->jetstream != NULL && tier_service_has_waiting_followers(js_view_options(s->jetstream)->tier);
    if ((flushing || escorts) && l->now < s->handover_deadline) {
        net_arm(l, &s->handover_poll, l->now + HANDOVER_POLL_NS, await_uploads, s);
        return;
    }
    if (flushing)
        log_wrn(s->host.log, "JetStream stops before its tier has all messages");
    hand_over_and_finish(s);
}

/* Tiered streams upload while they still lead. They leave half of the grace period to the rest of the stop.
 */
static void upload_and_finish(void *ctx)
{
    struct server *s = ctx;
    if (s->jetstream != NULL)
        js_node_flush_tiers(s->jetstream);
    s->handover_deadline = s->host.loops->loops[0].now + s->options->lame_duck_grace_ns / 2;
    await_uploads(s);
}

/* MQTT sessions and wills are saved while JetStream and the routes still work. Runs on the first loop. */
static void save_and_finish(void *ctx)
{
    struct server *s = ctx;
    if (s->mqtt != NULL)
        mqtt_host_end(mqtt_server_host(s->mqtt), &s->host.loops->loops[0], upload_and_finish, s);
    else
        upload_and_finish(s);
}

static void drain_and_finish(void *ctx)
{
    struct server *s = ctx;
    rate_drain_start(&s->drain, &s->host, save_and_finish, s);
}

static void run_lame_duck(struct net_task *task, struct net_loop *)
{
    struct server *s = CONTAINER_OF(task, struct control_task, task)->server;
    net_listener_close(s->listener);
    websocket_server_drain(s->websocket);
    mqtt_server_close(s->mqtt);
    /* Scripts wait for this line, so it must already be true. */
    log_inf(server_log(s), "Entering lame duck mode, stop accepting new clients");
    system_publish_lame_duck(s->system);
    if (s->fabric != NULL)
        fabric_lame_duck(s->fabric);
    if (s->jetstream != NULL)
        js_node_lame_duck(s->jetstream);
    s->duck.host = &s->host;
    s->duck.duration = s->options->lame_duck_duration_ns;
    s->duck.grace = s->options->lame_duck_grace_ns;
    s->duck.takes_posts = s->options->websocket.http_publish;
    s->duck.done = drain_and_finish;
    s->duck.ctx = s;
    lame_duck_start(&s->duck);
}

void server_lame_duck(struct server *s)
{
    if (atomic_exchange(&s->host.lame_duck, true))
        return;
    s->duck_task = (struct control_task){.task = {.fn = run_lame_duck}, .server = s};
    net_post(&s->host.loops->loops[0], &s->duck_task.task);
}

bool server_in_lame_duck(const struct server *s)
{
    return atomic_load(&s->host.lame_duck);
}

/* ---- the last word ---- */

static void run_end(struct net_task *task, struct net_loop *)
{
    drain_and_finish(CONTAINER_OF(task, struct control_task, task)->server);
}

void server_end(struct server *s)
{
    if (atomic_exchange(&s->ending, true))
        return;
    s->end_task = (struct control_task){.task = {.fn = run_end}, .server = s};
    net_post(&s->host.loops->loops[0], &s->end_task.task);
}

/* ---- birth ---- */

static void log_features(struct server *s)
{
    struct arena *arena = s->options->flag_count == 0 ? NULL : arena_new(0);
    if (arena == NULL)
        return;
    slice known = options_features_text(s->options, true, arena);
    slice others = options_features_text(s->options, false, arena);
    log_inf(server_log(s), "  Feature flags:");
    log_inf(server_log(s), "    Configured:    %.*s", LOG_SLICE(known.len > 0 ? known : SLICE_LIT("none")));
    if (others.len > 0)
        log_inf(server_log(s), "    Unsupported:   %.*s", LOG_SLICE(others));
    arena_free(arena);
}

void server_log_advice(struct server *s)
{
    const char *text;
    for (size_t i = 0; (text = options_advice(s->options, i)) != NULL; i++)
        log_wrn(server_log(s), "%s", text);
}

static void log_banner(struct server *s)
{
    struct log *log = server_log(s);
    const struct options *o = s->options;
    log_inf(log, "Starting nats-server");
    log_inf(log, "  Version:  %s", OPTIONS_VERSION);
    log_inf(log, "  Git:      [%s]", version_commit());
    log_inf(log, "  midge:    %s", version_release());
    if (o->cluster.name.len > 0)
        log_inf(log, "  Cluster:  %.*s", LOG_SLICE(o->cluster.name));
    log_inf(log, "  Name:     %.*s", LOG_SLICE(s->settings->info.server_name));
    if (o->jetstream.enabled) {
        char node[9] = "";
        hash_name8(s->settings->info.server_name, node);
        log_inf(log, "  Node:     %s", node);
    }
    log_inf(log, "  ID:       %s", s->identity.id);
    log_features(s);
    if (accounts_has_plaintext(accounts_now(&s->host.accounts)))
        log_wrn(log, "Plaintext passwords detected, use nkeys or bcrypt");
    if (o->config_file.len > 0)
        log_inf(log, "Using configuration file: %.*s (%.*s)", LOG_SLICE(o->config_file),
                LOG_SLICE(o->digest));
    jwt_accounts_log_operators(o, log, env_wall_ns(s->config.env) / NS_PER_SECOND);
    if (o->max_payload > 8 * 1024 * 1024)
        log_wrn(log,
                "Maximum payloads over 8.00 MB are generally discouraged and could lead to poor performance");
    if (s->options->default_domains.count > 0)
        log_wrn(server_log(s),
                "The option `default_js_domain` is a temporary backwards compatibility measure and will "
                "be removed");
    server_log_advice(s);
    if (!o->no_system_account && o->system_account.len == 0 && !opt_operator_mode(&o->operator))
        log_dbg(log, "Created system account: \"$SYS\"");
}

static bool take_settings(struct client *c, void *)
{
    client_reloaded(c);
    return true;
}

static void loop_take_settings(struct net_loop *l, void *ctx)
{
    const struct server *s = ctx;
    client_each(l, take_settings, ctx);
    if (s->leafs != NULL)
        leaf_nodes_loop_reloaded(s->leafs, l);
    if (s->mqtt != NULL)
        mqtt_loop_reloaded(mqtt_server_host(s->mqtt), l);
    if (l->index == 0 && s->system != NULL)
        system_accounts_changed(s->system);
}

static void worker_take_settings(struct net_loop *l, void *ctx)
{
    js_node_loop_reloaded(ctx, l);
}

/* [a loop] */
static void all_have_settings(void *ctx)
{
    evict_accounts(&((struct server *)ctx)->host);
}

void server_apply_settings(struct server *s)
{
    struct js_node *js = s->jetstream;
    if (js != NULL)
        net_gather(net_workers(s->host.loops), worker_take_settings, NULL, js);
    net_gather(s->host.loops, loop_take_settings, all_have_settings, s);
}

/* [any thread, online] The accounts of operators are others now. */
static void jwt_accounts_changed(void *ctx)
{
    struct server *s = ctx;
    server_apply_settings(s);
    if (s->fabric != NULL)
        fabric_accounts_changed(s->fabric);
}

struct import_set *server_make_accounts(struct server *s, const struct options *o, struct accounts *old,
                                        struct jwt_account_set **jwt_accounts, char *err)
{
    if (!jwt_accounts_prepare(s->jwt_accounts, o, jwt_accounts, err))
        return NULL;
    struct accounts *table =
        settings_accounts(o, &s->host, slot_count(s), &s->last_account_id, old, &s->control,
                          (struct settings_jwts){jwt_account_set_describe, *jwt_accounts}, err);
    struct import_set *set = table == NULL ? NULL : imports_prepare(&s->imports, table, &s->control);
    if (table != NULL && set == NULL) {
        accounts_free(table, &s->control);
        server_fail(err, "out of memory");
    }
    if (set == NULL)
        jwt_account_set_free(*jwt_accounts);
    return set;
}

static void put_server(void *ctx, struct codec_json_writer *w)
{
    server_info_put(ctx, w);
}

static bool allows_dead_letter(struct delivery_host *h, slice account, slice subject)
{
    struct server *s = CONTAINER_OF(h, struct server, delivery);
    return options_allow_dead_letter(client_settings(&s->host)->owner, account, subject);
}

/* The server's own certificate does not hold any more, and it shall not go on without. */
static void on_revoked(void *ctx)
{
    server_end(ctx);
}

static uint32_t distance(int64_t n)
{
    uint64_t u = n < 0 ? -(uint64_t)n : (uint64_t)n;
    return u < UINT32_MAX ? (uint32_t)u : UINT32_MAX;
}

void server_take_dial_reports(struct client_host *h, const struct options *o)
{
    atomic_store(&h->dial_reports[false], distance(o->connect_reports));
    atomic_store(&h->dial_reports[true], distance(o->reconnect_reports));
}

static bool make_host(struct server *s, char *err)
{
    struct client_host *h = &s->host;
    unsigned loops = slot_count(s);
    h->env = s->config.env;
    h->log = s->config.log;
    atomic_init(&h->next_cid, s->config.options->no_system_account ? 1 : FIRST_CID);
    s->info.host = h;
    s->info.identity = &s->identity;
    const struct ocsp_config ocsp = {.info = &s->info, .revoked = on_revoked, .ctx = s};
    h->ocsp = ocsp_new(&ocsp);
    ocsp_configure(h->ocsp, s->config.options);
    struct settings_context ctx = {
        .identity = &s->identity, .port = s->config.options->port, .ocsp = h->ocsp};
    s->settings = settings_new(s->config.options, &ctx, err);
    if (s->settings == NULL)
        return false;
    s->options = settings_options(s->settings);
    h->oidc_keys = oidc_service_new(h->env, h->log, evict_withdrawn_keys, h);
    oidc_service_configure(h->oidc_keys, s->options->oidc, s->options->jetstream.store_dir);
    server_take_dial_reports(h, s->options);
    link_settings_apply(h, s->settings, &s->control);
    ledger_init(&h->connections, s->options->max_connections);
    atomic_init(&h->settings, s->settings);
    h->per_loop = must_calloc(loops, sizeof *h->per_loop);
    for (unsigned i = 0; i < loops; i++)
        client_loop_init(&h->per_loop[i], h);
    h->delivery = &s->delivery;
    s->delivery.ops[DELIVERY_CLIENT] = &client_delivery_ops;
    s->delivery.traced_clients = &client_traced_ops;
    s->delivery.ops[DELIVERY_MAILBOX] = &internal_sub_ops;
    s->delivery.ops[DELIVERY_MQTT] = &mqtt_delivery_ops;
    s->delivery.ops[DELIVERY_ROUTE] = &route_delivery_ops;
    s->delivery.ops[DELIVERY_LEAF] = &leaf_delivery_ops;
    s->delivery.ops[DELIVERY_GATEWAY] = &gateway_delivery_ops;
    delivery_host_init(&s->delivery, h->env, loops);
    s->delivery.ops[DELIVERY_SERVICE_IMPORT] = &import_service_ops;
    s->delivery.ops[DELIVERY_STREAM_IMPORT] = &import_stream_ops;
    s->delivery.ops[DELIVERY_SERVICE] = &delivery_service_ops;
    s->delivery.log = h->log;
    s->delivery.allows_dead_letter = allows_dead_letter;
    s->delivery.judge_request = js_guard_authorize_request;
    s->delivery.captures = js_guard_find_capturing_stream;
    s->delivery.screen = js_screen;
    s->delivery.needs_screen = js_needs_screen;
    imports_init(&s->imports, &s->delivery, &h->accounts, s->settings->info.server_name);
    s->imports.server_id = s->settings->info.server_id;
    const struct jwt_accounts_config config = {.host = h,
                                               .imports = &s->imports,
                                               .epochs = &s->epochs,
                                               .slots = loops,
                                               .last_account_id = &s->last_account_id,
                                               .changed = jwt_accounts_changed,
                                               .ctx = s};
    struct jwt_account_set *jwt_accounts;
    s->jwt_accounts = jwt_accounts_new(&config);
    struct import_set *accounts = server_make_accounts(s, s->options, NULL, &jwt_accounts, err);
    if (accounts == NULL)
        return false;
    imports_publish(&s->imports, accounts, NULL);
    jwt_accounts_commit(s->jwt_accounts, jwt_accounts);
    h->seed = s->identity.seed;
    h->xseed = s->identity.xseed;
    s->delivery.put_server = put_server;
    s->delivery.put_server_ctx = &s->info;
    advisories_open(&s->info);
    s->claims = claims_new(h, &s->info, s->jwt_accounts);
    return user_info_open(&s->user_info, &s->info, &s->control) || server_fail(err, "out of memory");
}

static bool make_monitor(struct server *s, char *err)
{
    struct monitor_config config = {.host = &s->host,
                                    .identity = &s->identity,
                                    .port = &s->port,
                                    .ready = &s->ready,
                                    .loops = slot_count(s),
                                    .argc = s->config.argc,
                                    .argv = s->config.argv};
    s->host.closed = closed_ring_new(size_clamp(s->options->max_closed_clients));
    s->monitor = monitor_new(&config);
    s->user_info.monitor = s->monitor;
    const struct system_config system = {.host = &s->host,
                                         .info = &s->info,
                                         .monitor = s->monitor,
                                         .others = server_cluster_wanted(s->options) ||
                                                   server_gateways_wanted(s->options),
                                         .reload = s->config.reload,
                                         .ctx = s->config.ctx};
    s->system = s->monitor == NULL ? NULL : system_new(&system);
    return s->system != NULL ? true : server_fail(err, "out of memory");
}

void server_set_polling(const struct server *s)
{
    bool wanted = s->options->busy_poll_given ? s->options->busy_poll : s->config.busy_poll;
    env_uv_set_pollers(s->config.env, wanted ? processors_for_polling("") : 0);
}

static bool make_loops(struct server *s, char *err)
{
    struct net_loops_config config = {.count = s->config.loops,
                                      .epochs = &s->epochs,
                                      .loop_start = loop_start,
                                      .name = "net",
                                      .loop_stop = loop_stop,
                                      .ctx = s,
                                      .abort_on_blocking = CHECKED_BUILD || s->config.env->one_thread};
    int rc = 0;
    server_set_polling(s);
    s->host.loops = net_loops_new(s->config.env, &config, &rc);
    if (s->host.loops == NULL)
        return server_fail(err, net_loops_error(rc));
    memory_watch_start(&s->memory_watch, s->host.loops, s->config.log, link_owns_connection);
    s->listener = net_listener_new(s->host.loops, &server_client_listener, s);
    net_listener_set_accept_guard(s->listener, exposure_listener_guard(&s->host, OPT_PORT_NATS));
    if (mqtt_server_is_needed(s->options))
        s->mqtt = mqtt_server_new(&s->host, s->options, &s->jetstream);
    struct mqtt_host *mqtt = s->options->mqtt.l.port != 0 ? mqtt_server_host(s->mqtt) : NULL;
    if (mqtt != NULL)
        monitor_mqtt(s->monitor, mqtt);
    if (s->mqtt != NULL)
        s->delivery.ops[DELIVERY_MQTT] = mqtt_host_relay_ops(mqtt_server_host(s->mqtt));
    s->websocket = websocket_server_new(&s->host, mqtt);
    return true;
}

static bool write_pid_file(struct server *s, char *err)
{
    char why[FILES_ERROR_MAX];
    if (pid_file_write((const char *)s->options->pid_file.ptr, (int)s->config.pid, why))
        return true;
    log_ftl(server_log(s), "Could not write pidfile: %s", why);
    atomic_store(&s->failed, true);
    err[0] = '\0'; /* it has been said */
    return false;
}

/* A server may bear a cluster's name without a port for others. */
static void name_cluster(struct server *s)
{
    static const struct client_places none = {0};
    slice name = s->options->cluster.name;
    if (name.len != 0)
        client_set_urls(&s->host, &s->control, name, &none, &none);
}

/* Leaf nodes and gateways need the fabric, too: it knows the accounts. */
static bool open_fabric(struct server *s, char *err)
{
    const struct options *o = s->options;
    bool leafs = server_leafnodes_wanted(o), gateways = server_gateways_wanted(o);
    if (!leafs && !gateways && !server_cluster_wanted(o)) {
        name_cluster(s);
        return true;
    }
    s->fabric = server_cluster_open(o, &s->host, &s->identity, s->jetstream, err);
    if (leafs && s->fabric != NULL)
        s->leafs = server_leafnodes_open(o, &s->host, &s->identity, s->fabric, s->jetstream, err);
    if (gateways && s->fabric != NULL && (s->leafs != NULL || !leafs))
        s->gateways = server_gateways_open(o, &s->host, &s->identity, s->fabric, err);
    return s->fabric != NULL && (s->leafs != NULL || !leafs) && (s->gateways != NULL || !gateways);
}

bool server_has_peers(void *ctx)
{
    const struct server *s = ctx;
    return fabric_remotes(s->fabric) > 0 || gateways_connected(s->gateways);
}

static void take_cluster_id(void *ctx, uint64_t id, uint64_t members)
{
    const struct server *s = ctx;
    gateways_set_cluster_id(s->gateways, id, members);
}

static bool recall_finding(void *ctx, const struct finding *f, int64_t *age)
{
    const struct server *s = ctx;
    return monitor_recall_finding(s->monitor, f, age);
}

bool server_open_jetstream(struct server *s, char *err)
{
    const struct net_loops_config config = {.count = worker_count(s),
                                            .epochs = &s->epochs,
                                            .loop_start = loop_start,
                                            .name = "js",
                                            .loop_stop = worker_stop,
                                            .ctx = s,
                                            .served = s->host.loops};
    int rc = 0;
    if (net_workers(s->host.loops) == NULL && net_loops_new(s->config.env, &config, &rc) == NULL) {
        snprintf(err, JETSTREAM_ERROR_MAX, "Can't start JetStream: %s", net_loops_error(rc));
        return false;
    }
    s->jetstream =
        jetstream_open(s->options, &s->host, server_has_peers, take_cluster_id, recall_finding, s, err);
    return s->jetstream != NULL;
}

static bool open_jetstream(struct server *s, char *err)
{
    char why[JETSTREAM_ERROR_MAX];
    if (!s->options->jetstream.enabled || server_open_jetstream(s, why))
        return true;
    for (char *rest = why, *line; (line = strsep(&rest, "\n")) != NULL;)
        log_ftl(server_log(s), "%s", line);
    atomic_store(&s->failed, true);
    err[0] = '\0'; /* it has been said */
    return false;
}

struct server *server_new(const struct server_config *config, char *err)
{
    struct server *s = must_aligned_alloc(alignof(struct server), sizeof *s);
    memset(s, 0, sizeof *s);
    s->config = *config;
    epoch_domain_init(&s->epochs);
    epoch_reader_join(&s->control, &s->epochs);
    server_identity_make(&s->identity, config->env);
    if (!config->env->one_thread && !log_start_writer(config->log))
        log_wrn(config->log, "The log has no thread of its own: clients wait when it is slow");
    if (!make_host(s, err) || !make_monitor(s, err) || !make_loops(s, err)) {
        server_free(s);
        return NULL;
    }
    log_banner(s);
    if (!open_jetstream(s, err)) {
        server_free(s);
        return NULL;
    }
    monitor_jetstream(s->monitor, s->jetstream);
    s->first_settings = s->settings;
    if (!open_fabric(s, err)) {
        server_free(s);
        return NULL;
    }
    monitor_fabric(s->monitor, s->fabric);
    ocsp_commit(s->host.ocsp, s->options);
    if (s->options->pid_file.len > 0 && !write_pid_file(s, err)) {
        server_free(s);
        return NULL;
    }
    return s;
}

/* ---- the end ---- */

void server_free(struct server *s)
{
    if (s->host.loops != NULL) {
        if (!atomic_load(&s->failed))
            log_inf(server_log(s), "Initiating Shutdown...");
        if (s->jetstream != NULL)
            js_node_end(s->jetstream);
        net_loops_free(s->host.loops);
        if (s->jetstream != NULL)
            js_node_free(s->jetstream);
        leaf_nodes_free(s->leafs);
        gateways_free(s->gateways);
        fabric_free(s->fabric, &s->control);
        client_free_urls(&s->host);
        net_listener_free(s->listener);
        websocket_server_free(s->websocket);
        mqtt_server_free(s->mqtt, &s->control);
        server_remove_ports_file(s);
        if (!atomic_load(&s->failed))
            log_inf(server_log(s), "Server Exiting..");
    }
    for (unsigned i = 0; s->host.per_loop != NULL && i < slot_count(s); i++)
        client_loop_free(&s->host.per_loop[i]);
    free(s->host.per_loop);
    link_settings_free(&s->host);
    system_free(s->system);
    monitor_free(s->monitor);
    closed_ring_free(s->host.closed);
    server_keys_free(&s->host);
    delivery_host_free(&s->delivery);
    imports_end(&s->imports, &s->control);
    if (s->first_settings != s->settings)
        settings_free(s->first_settings);
    if (s->first_leaf_settings != s->settings)
        settings_free(s->first_leaf_settings);
    claims_free(s->claims);
    jwt_accounts_free(s->jwt_accounts);
    settings_free(s->settings);
    epoch_reader_leave(&s->control);
    epoch_domain_close(&s->epochs);
    oidc_service_free(s->host.oidc_keys);
    ocsp_free(s->host.ocsp);
    free(s);
}

const struct options *server_options(const struct server *s)
{
    return s->options;
}

int server_port(const struct server *s)
{
    return atomic_load(&s->port);
}
