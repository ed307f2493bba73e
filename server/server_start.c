/* The server's startup, from opening the first listener to logging "Server is ready". */
#include "server/server_private.h"

#include "base/container_of.h"
#include "base/errtext.h"
#include "base/must.h"
#include "net/addr.h"
#include "server/process/files.h"
#include "server/operator/preloads.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- the listener ---- */

static void on_accepted(struct net_loop *l, struct env_pipe *pipe, void *ctx)
{
    struct server *s = ctx;
    client_accept(&s->host, l, pipe);
}

static void host_port(const struct server *s, int port, char *buf, size_t size)
{
    bool v6 = memchr(s->options->host.ptr, ':', s->options->host.len) != NULL;
    snprintf(buf, size, "%s%.*s%s:%d", v6 ? "[" : "", LOG_SLICE(s->options->host), v6 ? "]" : "", port);
}

/* Logs an accept error of the client listener. A lasting error is logged once, and an intermittent one at
 * most once a second. */
static void on_accept_error(int err, int sleep_ms, void *ctx)
{
    struct server *s = ctx;
    char where[300], reason[ERRTEXT_MAX];
    if (sleep_ms > NET_LISTENER_PAUSE_MS)
        return;
    host_port(s, server_port(s), where, sizeof where);
    errtext(err, reason);
    if (sleep_ms > 0)
        log_limited_key(server_log(s), LOG_ERR, SLICE_LIT("accept"),
                        "Temporary Client Accept Error(accept tcp %s: accept4: %s), sleeping %dms", where,
                        reason, sleep_ms);
    else
        log_limited_key(server_log(s), LOG_ERR, SLICE_LIT("accept"), "Client Accept error: %s", reason);
}

const struct net_listener_handler server_client_listener = {.accepted = on_accepted,
                                                            .trouble = on_accept_error};

/* Puts the bound port, or client_advertise, into INFO. Returns NULL, or the error in client_advertise. */
static const char *publish_port(struct server *s, int port)
{
    struct codec_info *info = &s->settings->info;
    atomic_store(&s->port, port);
    info->port = port;
    if (s->options->client_advertise.len == 0)
        return NULL;
    return options_advertise(s->options, port, &info->host, &info->port);
}

static void log_listening(struct server *s, int port)
{
    char where[300];
    host_port(s, port, where, sizeof where);
    log_inf(server_log(s), "Listening for client connections on %s", where);
    if (s->settings->proxy_protocol)
        log_inf(server_log(s), "PROXY protocol enabled for client connections");
    if (s->settings->tls_mode == CLIENT_TLS_REQUIRED)
        log_inf(server_log(s), "TLS required for client connections");
    else if (s->settings->tls_mode == CLIENT_TLS_AVAILABLE)
        log_inf(server_log(s), "TLS available for client connections");
    if (s->settings->tls_first && s->settings->tls_first_fallback == 0)
        log_wrn(server_log(s),
                "Clients that are not using \"TLS Handshake First\" option will fail to connect");
}

void server_write_ports_file(struct server *s)
{
    if (s->options->ports_file_dir.len == 0)
        return;
    char err[FILES_ERROR_MAX];
    struct files_port ports[] = {
        {
            .kind = "nats",
            .scheme = s->settings->tls_mode == CLIENT_TLS_REQUIRED ? "tls" : "nats",
            .host = s->options->host,
            .port = server_port(s),
        },
        {
            .kind = "monitoring",
            .scheme = s->options->https_port != 0 ? "https" : "http",
            .host = s->options->http_host,
            .port = monitor_port(s->monitor),
        },
        {
            .kind = "cluster",
            .scheme = s->options->cluster.tls != NULL ? "tls" : "nats",
            .host = s->options->cluster.host,
            .port = s->fabric != NULL ? (uint16_t)fabric_port(s->fabric) : 0,
        },
        {
            .kind = "profile",
            .scheme = "http",
            .host = s->options->host,
            .port = monitor_profiling_port(s->monitor),
        },
        {
            .kind = "websocket",
            .scheme = s->options->websocket.l.tls != NULL ? "wss" : "ws",
            .host = s->options->websocket.l.host,
            .port = atomic_load(&s->websocket_port),
        },
    };
    size_t count = 0; /* The number of ports in use. They are moved to the front, in order. */
    for (size_t i = 0; i < countof(ports); i++) {
        if (ports[i].port != 0)
            ports[count++] = ports[i];
    }
    s->ports_file = must_malloc(DISK_PATH_MAX);
    if (ports_file_write((const char *)s->options->ports_file_dir.ptr, s->config.program, (int)s->config.pid,
                         ports, count, s->ports_file, err))
        return;
    log_err(server_log(s), "%s", err);
    free(s->ports_file);
    s->ports_file = NULL;
}

void server_remove_ports_file(struct server *s)
{
    char err[FILES_ERROR_MAX];
    if (s->ports_file != NULL && !ports_file_remove(s->ports_file, err))
        log_err(server_log(s), "%s", err);
    free(s->ports_file);
    s->ports_file = NULL;
}

static void cannot_start(struct server *s)
{
    atomic_store(&s->failed, true);
    s->config.done(s->config.ctx, 1);
}

static bool start_cluster(struct server *s, uint16_t port)
{
    char reason[ERRTEXT_MAX];
    if (s->fabric == NULL)
        return true;
    const struct client_places urls =
        server_client_urls(s->options, port, atomic_load(&s->websocket_port), s->options->arena);
    int rc = s->gateways == NULL ? 0 : gateways_start(s->gateways);
    if (rc < 0) {
        log_ftl(server_log(s), "Error listening on gateway port: %d - %s", s->options->gateway.port,
                errtext(rc, reason));
        return false;
    }
    if (s->leafs != NULL && (rc = leaf_nodes_start(s->leafs)) < 0)
        log_ftl(server_log(s), "Error listening on leafnode port: %d - %s", s->options->leafnodes.port,
                errtext(rc, reason));
    if (rc == 0 && (rc = fabric_start(s->fabric, &urls)) < 0)
        log_ftl(server_log(s), "Error listening on router port: %d - %s", s->options->cluster.port,
                errtext(rc, reason));
    websocket_server_leafs(s->websocket, s->leafs);
    return rc == 0;
}

/* Opens the monitoring port before the streams are loaded, so that an operator can watch a long startup. */
static void run_monitor(struct net_task *task, struct net_loop *l)
{
    struct server *s = CONTAINER_OF(task, struct control_task, task)->server;
    if (!l->stopping && !monitor_listen(s->monitor))
        cannot_start(s);
}

/* Opens the WebSocket and MQTT listeners. Returns false if one fails, which has then logged the reason. */
static bool listen_for_websocket_and_mqtt(struct server *s)
{
    int websocket = websocket_server_listen(s->websocket, s->options);
    if (websocket < 0)
        return false;
    atomic_store(&s->websocket_port, websocket);
    s->settings->websocket.port = websocket;
    int mqtt = s->options->mqtt.l.port == 0 ? 0 : mqtt_server_listen(s->mqtt, s->options);
    if (mqtt < 0)
        return false;
    atomic_store(&s->mqtt_port, mqtt);
    s->settings->mqtt.port = mqtt;
    return true;
}

/* Opens the client listener and returns its port. On failure it logs the reason and returns 0. */
static uint16_t listen_for_clients(struct server *s)
{
    struct env_addr addr, bound;
    char where[300], reason[ERRTEXT_MAX];
    host_port(s, s->options->port, where, sizeof where);
    if (s->options->port > UINT16_MAX || s->options->port < -1) {
        log_ftl(server_log(s), "Error listening on port: %s, \"listen tcp: address %d: invalid port\"", where,
                s->options->port);
        return 0;
    }
    uint16_t port = s->options->port < 0 ? 0 : (uint16_t)s->options->port;
    int err = net_addr_to_listen(s->config.env, (const char *)s->options->host.ptr, port, &addr);
    if (err < 0) {
        log_ftl(server_log(s), "Error listening on port: %s, \"listen tcp: lookup %.*s: %s\"", where,
                LOG_SLICE(s->options->host), err == -ENOENT ? "no such host" : errtext(err, reason));
        return 0;
    }
    err = net_listener_open(s->listener, &addr, &bound);
    if (err < 0) {
        log_ftl(server_log(s), "Error listening on port: %s, \"listen tcp %s: bind: %s\"", where, where,
                errtext(err, reason));
        return 0;
    }
    const char *wrong = publish_port(s, net_addr_port(&bound));
    log_listening(s, net_addr_port(&bound));
    if (wrong == NULL)
        return net_addr_port(&bound);
    log_ftl(server_log(s), "Error setting server INFO with ClientAdvertise value of %.*s, err=%s",
            LOG_SLICE(s->options->client_advertise), wrong);
    return 0;
}

static void run_start(struct net_task *task, struct net_loop *l)
{
    struct server *s = CONTAINER_OF(task, struct control_task, task)->server;
    /* A stop or lame duck mode can begin while streams are being loaded. */
    if (l->stopping || atomic_load(&s->failed) || server_in_lame_duck(s))
        return;
    bool subscribed = system_start(s->system);
    ocsp_start(s->host.ocsp, l);
    oidc_service_start(s->host.oidc_keys, l);
    jwt_accounts_start(s->jwt_accounts, l);
    claims_start(s->claims);
    preloads_begin(&s->host, s->options);
    uint16_t port = 0;
    if (!subscribed || !listen_for_websocket_and_mqtt(s) ||
        (!s->config.no_client_port && (port = listen_for_clients(s)) == 0)) {
        cannot_start(s);
        return;
    }
    if (!start_cluster(s, port)) {
        cannot_start(s);
        return;
    }
    server_write_ports_file(s);
    atomic_store(&s->ready, true);
    log_inf(server_log(s), "Server is ready");
    if (s->config.ready != NULL)
        s->config.ready(s->config.ctx);
}

static void run_failure(struct net_task *task, struct net_loop *l)
{
    struct server *s = CONTAINER_OF(task, struct control_task, task)->server;
    if (!l->stopping && !atomic_load(&s->failed))
        cannot_start(s);
}

static void post_listener_start(void *ctx, const char *failure)
{
    struct server *s = ctx;
    if (failure != NULL)
        log_ftl(server_log(s), "Can't start JetStream: %s", failure);
    s->start_task =
        (struct control_task){.task = {.fn = failure != NULL ? run_failure : run_start}, .server = s};
    net_post(&s->host.loops->loops[0], &s->start_task.task);
}

void server_start(struct server *s)
{
    s->monitor_task = (struct control_task){.task = {.fn = run_monitor}, .server = s};
    net_post(&s->host.loops->loops[0], &s->monitor_task.task);
    if (s->jetstream != NULL)
        js_node_start(s->jetstream, post_listener_start, s);
    else
        post_listener_start(s, NULL);
}
