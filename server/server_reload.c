/* New options for a running server. */
#include "server/server_private.h"

#include "base/arena.h"
#include "base/errtext.h"
#include "base/must.h"
#include "jetstream/node/view.h"
#include "net/await.h"
#include "server/wiring/evict.h"
#include "server/process/files.h"
#include "server/wiring/log_open.h"
#include "server/config/options_diff.h"
#include "server/wiring/peer_tls.h"
#include "server/wiring/link_settings.h"

#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>

/* ---- reload ---- */

/* Rewrites the ports file. Before the server is ready this does nothing, because the startup will write the
 * file. */
static void renew_ports_file(struct server *s)
{
    if (!atomic_load(&s->ready))
        return;
    server_remove_ports_file(s);
    server_write_ports_file(s);
}

static void jetstream_started(void *ctx, const char *failure)
{
    if (failure != NULL)
        log_err(server_log(ctx), "Can't start JetStream: %s", failure);
}

/* Applies the reloaded options to JetStream, and starts it if they enable it. If it cannot start, that is
 * logged and the server continues without it. */
static void apply_jetstream_options(struct server *s)
{
    char err[JETSTREAM_ERROR_MAX];
    bool on = s->options->jetstream.enabled;
    if (s->jetstream != NULL) {
        jetstream_reload(s->jetstream, s->options, server_log(s));
    } else if (on && s->leafs != NULL && jetstream_has_hub(s->options)) {
        log_wrn(server_log(s),
                "JetStream starts after the next restart, because it may have to join the hub's cluster");
    } else if (on) {
        if (server_open_jetstream(s, err))
            js_node_start_late(s->jetstream, jetstream_started, s);
        else
            log_wrn(server_log(s), "%s", err);
    }
    monitor_jetstream(s->monitor, on ? s->jetstream : NULL);
}

struct routes_task {
    struct control_task control; /* Must be the first member. */
    struct net_tls_context *tls; /* The new TLS context if the routes had none before this reload, or NULL. */
};

static void run_routes(struct net_task *task, struct net_loop *)
{
    struct server *s = ((struct control_task *)task)->server;
    const struct options *o = settings_options(client_settings(&s->host));
    struct arena *arena = arena_new(0);
    struct client_places urls = {0};
    urls = server_client_urls(o, server_port(s), atomic_load(&s->websocket_port), arena);
    server_cluster_reload(s->fabric, o, arena_failed(arena) ? NULL : &urls, ((struct routes_task *)task)->tls,
                          server_log(s));
    arena_free(arena);
    free(task);
}

/* Posts the reload of the routes to the first loop, which owns the outgoing connection attempts. */
static void renew_routes(struct server *s)
{
    char err[SETTINGS_ERROR_MAX];
    const struct opt_tls *block = s->options->cluster.tls;
    if (s->fabric == NULL)
        return;
    struct routes_task *task = must_malloc(sizeof *task);
    *task = (struct routes_task){.control = {.task = {.fn = run_routes}, .server = s}};
    if (block != NULL && fabric_tls(s->fabric) == NULL) {
        task->tls = settings_tls(s->host.ocsp, TLS_OF_ROUTES, block, err);
        if (task->tls == NULL)
            log_err(server_log(s), "Route connections stay without TLS: %s", err);
    }
    net_post(&s->host.loops->loops[0], &task->control.task);
}

struct leafs_task {
    struct control_task control; /* Must be the first member. */
    struct leaf_inbound inbound;
};

static void run_leafs(struct net_task *task, struct net_loop *)
{
    struct server *s = ((struct control_task *)task)->server;
    const struct opt_leafnodes *b = &settings_options(client_settings(&s->host))->leafnodes;
    leaf_nodes_set_inbound(s->leafs, &((struct leafs_task *)task)->inbound);
    leaf_nodes_set(s->leafs, b->remotes, b->remote_count);
    free(task);
}

struct first_leafs_task {
    struct control_task control; /* Must be the first member. */
    struct client_places urls;
    bool alone; /* The server had no fabric before this reload, so the fabric must be started too. */
};

static void run_first_leafs(struct net_task *task, struct net_loop *)
{
    struct server *s = ((struct control_task *)task)->server;
    const struct first_leafs_task *first = (struct first_leafs_task *)task;
    char reason[ERRTEXT_MAX];
    int rc = leaf_nodes_start(s->leafs);
    if (rc == 0 && first->alone)
        rc = fabric_start(s->fabric, &first->urls);
    if (rc < 0)
        log_err(server_log(s), "Leaf nodes do not start: %s", errtext(rc, reason));
    websocket_server_leafs(s->websocket, s->leafs);
    free(task);
}

/* Starts leaf node support on a server that had none before this reload. */
static void begin_leafs(struct server *s)
{
    const struct options *o = s->options;
    char err[SETTINGS_ERROR_MAX] = "out of memory";
    struct first_leafs_task *task = must_malloc(sizeof *task);
    struct fabric *old = s->fabric,
                  *f = old != NULL ? old : server_cluster_open(o, &s->host, &s->identity, s->jetstream, err);
    struct leaf_nodes *leafs =
        f == NULL ? NULL : server_leafnodes_open(o, &s->host, &s->identity, f, s->jetstream, err);
    if (leafs == NULL) {
        log_err(server_log(s), "Leaf nodes do not start: %s", err);
        if (f != old)
            fabric_free(f, &s->control);
        free(task);
        return;
    }
    s->first_leaf_settings = s->settings;
    s->fabric = f;
    s->leafs = leafs;
    monitor_fabric(s->monitor, f);
    *task = (struct first_leafs_task){
        .control = {.task = {.fn = run_first_leafs}, .server = s},
        .urls = server_client_urls(o, server_port(s), atomic_load(&s->websocket_port), o->arena),
        .alone = old == NULL};
    net_post(&s->host.loops->loops[0], &task->control.task);
}

static void renew_leafs(struct server *s)
{
    char err[SETTINGS_ERROR_MAX];
    if (s->leafs == NULL) {
        if (server_leafnodes_wanted(s->options))
            begin_leafs(s);
        return;
    }
    struct leafs_task *task = must_malloc(sizeof *task);
    if (!server_leafnodes_prepare(s->options, s->host.ocsp, &task->inbound, err)) {
        log_err(server_log(s), "%s", err);
        free(task);
        return;
    }
    task->control = (struct control_task){.task = {.fn = run_leafs}, .server = s};
    net_post(&s->host.loops->loops[0], &task->control.task);
}

static void run_announce(struct net_task *task, struct net_loop *)
{
    system_publish_statsz(((struct control_task *)task)->server->system);
    free(task);
}

static void announce_labels(struct server *s)
{
    if (s->system == NULL)
        return;
    struct control_task *task = must_malloc(sizeof *task);
    *task = (struct control_task){.task = {.fn = run_announce}, .server = s};
    net_post(&s->host.loops->loops[0], &task->task);
}

static bool open_log(struct server *s, char *err)
{
    if (s->config.open_log != NULL)
        return s->config.open_log(s->config.ctx, s->options, err);
    return log_open(server_log(s), s->options, s->config.program, err);
}

/* Applies the parts of a reload other than the settings and the accounts. `areas` has the OPTIONS_AREA flags
 * of what changed. */
static void apply_areas(struct server *s, unsigned areas)
{
    char err[FILES_ERROR_MAX];
    if ((areas & OPTIONS_AREA_LOG) && !open_log(s, err))
        log_err(server_log(s), "%s", err);
    if ((areas & OPTIONS_AREA_PID_FILE) && s->options->pid_file.len > 0 &&
        !pid_file_write((const char *)s->options->pid_file.ptr, (int)s->config.pid, err))
        log_err(server_log(s), "Could not write pidfile: %s", err);
    server_set_polling(s);
    if (areas & (OPTIONS_AREA_ROUTES | OPTIONS_AREA_ADVERTISE))
        renew_routes(s);
    if (areas & OPTIONS_AREA_LEAFS)
        renew_leafs(s);
    if (areas & OPTIONS_AREA_PORTS_FILE)
        renew_ports_file(s);
    server_apply_settings(s);
    if (areas & OPTIONS_AREA_LABELS)
        announce_labels(s);
    evict_excess(&s->host);
    evict_unpinned(&s->host);
}

/* Builds the new settings and accounts, and returns true with jwt_accounts_lock held. On failure it returns
 * false with a message in `err`, and without the lock. The lock is taken after the settings are built, so
 * that JWT accounts can still be loaded while a slow OCSP responder is queried for a staple. */
static bool build_settings_and_accounts(struct server *s, struct options *options,
                                        struct client_settings **settings, struct import_set **accounts,
                                        struct jwt_account_set **jwt_accounts, char *err)
{
    struct settings_context ctx = {.identity = &s->identity,
                                   .port = server_port(s),
                                   .websocket_port = atomic_load(&s->websocket_port),
                                   .mqtt_port = atomic_load(&s->mqtt_port),
                                   .ocsp = s->host.ocsp};
    ocsp_configure(s->host.ocsp, options);
    *settings = settings_new(options, &ctx, err);
    if (*settings == NULL)
        return false;
    jwt_accounts_lock(s->jwt_accounts);
    epoch_enter(&s->control);
    *accounts = server_make_accounts(s, options, accounts_now(&s->host.accounts), jwt_accounts, err);
    epoch_leave(&s->control);
    if (*accounts != NULL)
        return true;
    jwt_accounts_unlock(s->jwt_accounts);
    settings_free(*settings);
    return false;
}

/* Returns whether clients need no credentials, although the configuration names no user for them. */
static bool allows_anonymous_clients(struct server *s)
{
    epoch_enter(&s->control);
    const struct accounts *t = accounts_now(&s->host.accounts);
    const struct user *anonymous = accounts_no_auth(t);
    bool hidden = anonymous != NULL && accounts_is_hidden_user(t, anonymous->name);
    epoch_leave(&s->control);
    return hidden || !options_auth_required(s->options);
}

bool server_reload(struct server *s, struct options *options, char *err)
{
    struct arena *arena = arena_new(0);
    struct options_diff *diff = arena_alloc(arena, sizeof *diff);
    struct client_settings *settings, *old = s->settings;
    struct import_set *accounts;
    if (diff == NULL) {
        arena_free(arena);
        options_free(options);
        return server_fail(err, "out of memory");
    }
    const struct options_bound bound = {.port = server_port(s),
                                        .websocket = atomic_load(&s->websocket_port),
                                        .mqtt = atomic_load(&s->mqtt_port),
                                        .jetstream = s->jetstream != NULL,
                                        .member = s->jetstream != NULL &&
                                                  js_view_options(s->jetstream)->clustering.on};
    options_compare(s->options, options, bound, arena, diff);
    if (diff->error == NULL)
        diff->error = opt_operator_check_times(options, s->options, env_wall_ns(s->host.env) / NS_PER_SECOND);
    if (diff->error != NULL) {
        server_fail(err, diff->error);
        arena_free(arena);
        options_free(options);
        return false;
    }
    struct jwt_account_set *jwt_accounts;
    if (!build_settings_and_accounts(s, options, &settings, &accounts, &jwt_accounts, err)) {
        ocsp_commit(s->host.ocsp, NULL);
        ocsp_configure(s->host.ocsp, s->options);
        arena_free(arena);
        return false;
    }
    bool was_open = allows_anonymous_clients(s);
    /* Nothing fails from here on. The settings are published before the accounts, so that clients are
     * reauthorized under the new settings. */
    s->settings = settings;
    s->options = options;
    atomic_store(&s->host.settings, settings);
    ledger_set_limit(&s->host.connections, options->max_connections);
    server_take_dial_reports(&s->host, options);
    link_settings_apply(&s->host, settings, &s->control);
    oidc_service_configure(s->host.oidc_keys, options->oidc, options->jetstream.store_dir);
    imports_publish(&s->imports, accounts, s->host.loops);
    jwt_accounts_commit(s->jwt_accounts, jwt_accounts);
    claims_reloaded(s->claims);
    jwt_accounts_unlock(s->jwt_accounts);
    for (size_t i = 0; i < diff->count; i++) {
        if (diff->changes[i].line.len > 0)
            log_inf(server_log(s), "%.*s", LOG_SLICE(diff->changes[i].line));
    }
    ocsp_commit(s->host.ocsp, options);
    monitor_reloaded(s->monitor, s->options);
    mqtt_server_reloaded(s->mqtt, s->options);
    const struct peer_tls peers = {
        .ocsp = s->host.ocsp, .log = server_log(s), .fabric = s->fabric, .gateways = s->gateways};
    peer_tls_renew(&peers, settings_options(old), options);
    server_log_advice(s);
    jwt_accounts_warn_of_expiry(options, settings_options(old), server_log(s));
    if (!was_open && allows_anonymous_clients(s))
        log_wrn(server_log(s), "The new configuration has no users%s: any client may connect now",
                options_auth_required(options) ? " outside the system account" : "");
    apply_jetstream_options(s);
    apply_areas(s, diff->areas);
    if (old != s->first_settings && old != s->first_leaf_settings)
        settings_retire(old, &s->control);
    if (s->fabric != NULL) {
        epoch_enter(&s->control);
        fabric_accounts_changed(s->fabric);
        epoch_leave(&s->control);
    }
    epoch_collect(&s->control, SIZE_MAX);
    arena_free(arena);
    return true;
}

struct barrier {
    struct net_task task; /* Must be the first member. */
    struct net_loop *loop;
    sem_t passed;
};

static void barrier_passed(void *ctx, bool stalled)
{
    (void)stalled; /* A shard that waits for its disk follows the reload later. */
    sem_post(&((struct barrier *)ctx)->passed);
}

/* Passes all loops a second time, because JetStream that the reload has enabled starts on all loops before it
 * reads its streams. */
static void barrier_again(void *ctx, bool)
{
    net_await_all(((struct barrier *)ctx)->loop, barrier_passed, ctx);
}

static void run_barrier(struct net_task *task, struct net_loop *l)
{
    net_await_all(l, barrier_again, task);
}

/* Blocks until the loops have applied the reload. A loop runs its tasks in order, so the barrier task runs
 * after the reload's tasks. */
void server_await_reload(struct server *s)
{
    struct barrier b = {.task.fn = run_barrier, .loop = &s->host.loops->loops[0]};
    sem_init(&b.passed, 0, 0);
    net_post(&s->host.loops->loops[0], &b.task);
    while (sem_wait(&b.passed) != 0 && errno == EINTR)
        continue;
    sem_destroy(&b.passed);
}

void server_reload_failed(struct server *s)
{
    monitor_reload_failed(s->monitor);
}
