#include "server/monitor/view_request.h"

#include "net/addr.h"
#include "net/tls.h"
#include "server/monitor/history.h"
#include "server/monitor/http.h"
#include "server/monitor/survey.h"
#include "server/wiring/settings.h"
#include "base/arena.h"
#include "base/must.h"
#include "base/path.h"

#include "base/errtext.h"
#include "server/wiring/exposure.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* The longest request path that may be redirected. No endpoint has a longer path. */
#define PATH_MAX_LEN    1024
#define PROBE_QUERY_MAX 512 /* bytes */

/* The HTTP endpoints. Those that http_req_stats in /varz lists come first, sorted by path as it shows
 * them. */
static const struct endpoint {
    const char *path;
    enum monitor_view view;
} endpoints[] = {
    {"/", MONITOR_ROOT},
    {"/accountz", MONITOR_ACCOUNTZ},
    {"/accstatz", MONITOR_ACCSTATZ},
    {"/connz", MONITOR_CONNZ},
    {"/gatewayz", MONITOR_GATEWAYZ},
    {"/healthz", MONITOR_HEALTHZ},
    {"/jsz", MONITOR_JSZ},
    {"/leafz", MONITOR_LEAFZ},
    {"/routez", MONITOR_ROUTEZ},
    {"/subsz", MONITOR_SUBSZ},
    {"/varz", MONITOR_VARZ},
    /* http_req_stats does not list the following paths. */
    {"/subscriptionsz", MONITOR_SUBSZ}, /* Its requests are counted under /subsz. */
    {"/clusterz", MONITOR_CLUSTERZ},
    {"/dashboard", MONITOR_DASHBOARD},
    {"/debug/vars", MONITOR_EXPVARZ},
    {"/expvarz", MONITOR_EXPVARZ},
    {"/ipqueuesz", MONITOR_IPQUEUESZ},
    {"/metrics", MONITOR_METRICS},
    {"/raftz", MONITOR_RAFTZ},
    {"/stacksz", MONITOR_STACKSZ},
};

enum { ENDPOINTS = countof(endpoints), COUNTED = 11 };

static struct log *log_of(const struct monitor *m)
{
    return m->config.host->log;
}

static const struct options *options_of(const struct monitor *m)
{
    return client_settings(m->config.host)->owner;
}

void monitor_put_requests(const struct monitor *m, struct codec_json_writer *w)
{
    for (size_t i = 0; i < COUNTED; i++)
        put_uint_if(w, endpoints[i].path, atomic_load(&m->asked[endpoints[i].view]));
}

/* ---- HTTP ---- */

static void send_view_result(void *ctx, const struct monitor_result *answer)
{
    struct http_reply reply = {.status = answer->status,
                               .type = answer->type,
                               .any_origin = strcmp(answer->type, "application/json") == 0,
                               .body = answer->text};
    http_respond(ctx, &reply);
}

/* Sends the reply of /clusterz without the CORS header. It shows other servers too, so the scripts of other
 * sites may not read it. */
static void on_cluster_answer(void *ctx, const struct monitor_result *answer)
{
    http_respond(ctx,
                 &(struct http_reply){.status = answer->status, .type = answer->type, .body = answer->text});
}

static struct body *body_of(slice text)
{
    struct body *b = body_new(text.len);
    if (b != NULL && text.len > 0)
        memcpy(b->bytes, text.ptr, text.len);
    return b;
}

static void respond_with_text(struct http_request *r, int status, const char *type, const char *text)
{
    http_respond(r, &(struct http_reply){.status = status, .type = type, .body = body_of(slice_str(text))});
}

/* A probe without the password gets the status, but not the reason, which may name accounts and streams. */
static void on_probe_answer(void *ctx, const struct monitor_result *answer)
{
    body_drop(answer->text);
    respond_with_text(ctx, answer->status, "application/json",
                      answer->status == 200   ? "{\"status\":\"ok\"}"
                      : answer->status == 503 ? "{\"status\":\"unavailable\"}"
                                              : "{\"status\":\"error\"}");
}

static const struct endpoint *find_endpoint(slice path)
{
    for (size_t i = 0; i < ENDPOINTS; i++) {
        if (slice_eq_str(path, endpoints[i].path))
            return &endpoints[i];
    }
    return NULL;
}

/* Strips the base path from *path. Returns false if the path is not below the base path. */
static bool strip_base_path(const struct monitor *m, slice *path)
{
    if (!slice_starts(*path, m->base))
        return false;
    *path = slice_from(*path, m->base.len);
    if (m->base.len == 0)
        return true;
    if (path->len == 0) { /* The base path itself is the root page. */
        *path = SLICE_LIT("/");
        return true;
    }
    return path->len > 1 && path->ptr[0] == '/'; /* The base path followed by only a '/' is no endpoint. */
}

/* Redirects a path such as "//varz" to its clean form, if that is an endpoint. Returns whether it has
 * replied. */
static bool redirect(struct monitor *m, struct http_request *r)
{
    struct arena *arena = r->path.len == 0 || r->path.len > PATH_MAX_LEN ? NULL : arena_new(0);
    if (arena == NULL)
        return false;
    slice path = path_clean(arena, r->path), below = path;
    /* A trailing slash makes it a different path, which is not redirected. */
    bool slash = r->path.ptr[r->path.len - 1] == '/' && path.len > 1;
    bool moved =
        !slice_eq(path, r->path) && !slash && strip_base_path(m, &below) && find_endpoint(below) != NULL;
    if (moved) {
        slice to = arena_printf(arena, "%.*s%s%.*s", LOG_SLICE(path), r->query.len > 0 ? "?" : "",
                                LOG_SLICE(r->query));
        struct text text;
        text_init(&text);
        text_printf(&text, "<a href=\"");
        text_html(&text, to);
        text_printf(&text, "\">Moved Permanently</a>.\n\n");
        http_respond(r, &(struct http_reply){.status = 301,
                                             .type = "text/html; charset=utf-8",
                                             .location = to,
                                             .body = text_body(&text)});
        text_free(&text);
    }
    arena_free(arena);
    return moved;
}

static void route_request(struct monitor *m, struct http_request *r)
{
    slice path = r->path;
    const struct endpoint *e = strip_base_path(m, &path) ? find_endpoint(path) : NULL;
    if (e == NULL) {
        if (!redirect(m, r))
            respond_with_text(r, 404, "text/plain; charset=utf-8", "404 page not found\n");
        return;
    }
    struct monitor_query q = {
        .view = e->view, .form = MONITOR_QUERY, .options = r->query, .done = send_view_result, .ctx = r};
    if (q.view == MONITOR_METRICS && r->openmetrics)
        q.view = MONITOR_OPENMETRICS;
    if (q.view == MONITOR_CLUSTERZ)
        q.done = on_cluster_answer;
    monitor_run(m, http_loop(r), &q);
}

/* Returns whether the request is a health probe, which needs no password. A check that names an account is
 * not one, because its status reveals whether the account exists. */
static bool is_probe(const struct monitor *m, const struct http_request *r)
{
    uint8_t room[PROBE_QUERY_MAX];
    struct codec_arena arena = codec_arena_on(room, sizeof room);
    struct query q = {.text = r->query, .arena = &arena};
    slice path = r->path;
    return strip_base_path(m, &path) && slice_eq_str(path, "/healthz") && r->query.len < sizeof room &&
           query_string(&q, "account").len == 0;
}

static void on_request(struct http_request *r, void *ctx)
{
    struct monitor *m = ctx;
    /* A proxy may add an Authorization header of another scheme to a probe. */
    bool basic =
        r->authorization.len >= 5 && strncasecmp((const char *)r->authorization.ptr, "basic", 5) == 0;
    if (options_of(m)->http_password.len > 0 && !basic && is_probe(m, r))
        monitor_run(m, http_loop(r),
                    &(struct monitor_query){.view = MONITOR_HEALTHZ,
                                            .form = MONITOR_QUERY,
                                            .options = r->query,
                                            .done = on_probe_answer,
                                            .ctx = r});
    else
        access_check(m, r, route_request);
}

/* ---- listening ---- */

/* Returns a reference to the TLS context for a new connection, or NULL for plain HTTP. */
static struct net_tls_context *get_tls_context(void *ctx)
{
    struct monitor *m = ctx;
    pthread_mutex_lock(&m->lock);
    struct net_tls_context *tls = m->tls == NULL ? NULL : net_tls_context_ref(m->tls);
    pthread_mutex_unlock(&m->lock);
    return tls;
}

static void host_port(const struct options *o, int port, char *buf, size_t size)
{
    bool v6 = memchr(o->http_host.ptr, ':', o->http_host.len) != NULL;
    snprintf(buf, size, "%s%.*s%s:%d", v6 ? "[" : "", LOG_SLICE(o->http_host), v6 ? "]" : "", port);
}

static bool is_loopback(const struct env_addr *a)
{
    char text[NET_ADDR_TEXT];
    net_addr_text(a, text);
    return strncmp(text, "127.", 4) == 0 || strcmp(text, "::1") == 0;
}

static bool cannot_listen(struct monitor *m, const char *where, const char *what, int err)
{
    char reason[ERRTEXT_MAX];
    log_ftl(log_of(m), "Can't start monitoring: can't listen to the monitor port: listen tcp %s%s: %s", where,
            what, err == -ENOENT ? "no such host" : errtext(err, reason));
    return false;
}

static bool listen_on(struct monitor *m, const struct options *o, int port)
{
    char where[300];
    struct env_addr addr, bound;
    host_port(o, port < 0 ? 0 : port, where, sizeof where);
    if (port > UINT16_MAX || port < -1) {
        log_ftl(log_of(m),
                "Can't start monitoring: can't listen to the monitor port: listen tcp: address %d: "
                "invalid port",
                port);
        return false;
    }
    int err = net_addr_to_listen(m->config.host->env, (const char *)o->http_host.ptr,
                                 (uint16_t)(port < 0 ? 0 : port), &addr);
    if (err < 0)
        return cannot_listen(m, where, ": lookup", err);
    err = http_server_listen(m->http, &addr, &bound);
    if (err < 0)
        return cannot_listen(m, where, ": bind", err);
    atomic_store(&m->port, net_addr_port(&bound));
    host_port(o, net_addr_port(&bound), where, sizeof where);
    log_inf(log_of(m), "Starting %s monitor on %s", o->https_port != 0 ? "https" : "http", where);
    if (!is_loopback(&addr) && o->https_port == 0 && o->http_password.len > 0)
        log_wrn(log_of(m), "Monitoring on %s has no TLS: its password crosses the network in clear text",
                where);
    else if (!is_loopback(&addr) && o->https_port == 0)
        log_wrn(log_of(m),
                "Monitoring on %s is open to anyone who can reach it: it has no TLS and no authentication",
                where);
    return true;
}

/* Creates and installs the TLS context of the HTTPS port. It uses the server certificate of the client port,
 * but requires no client certificate. */
static bool make_tls(struct monitor *m, const struct options *o, char err[SETTINGS_ERROR_MAX])
{
    struct opt_tls t = *o->tls;
    t.verify = t.verify_and_map = false;
    struct net_tls_context *tls = settings_tls(m->config.host->ocsp, TLS_OF_MONITORING, &t, err);
    if (tls == NULL)
        return false;
    pthread_mutex_lock(&m->lock);
    struct net_tls_context *old = m->tls;
    m->tls = tls;
    pthread_mutex_unlock(&m->lock);
    net_tls_context_drop(old);
    return true;
}

bool monitor_listen(struct monitor *m)
{
    const struct options *o = options_of(m);
    problem_watch_start(m);
    if (!profiling_listen(m, get_tls_context))
        return false;
    if (o->http_port == 0 && o->https_port == 0)
        return true;
    if (o->http_port != 0 && o->https_port != 0) {
        log_ftl(log_of(m), "Can't start monitoring: can't specify both HTTP (%d) and HTTPs (%d) ports",
                o->http_port, o->https_port);
        return false;
    }
    char err[SETTINGS_ERROR_MAX] = "TLS cert and key required for HTTPS";
    if (o->https_port != 0 && (o->tls == NULL || !make_tls(m, o, err))) {
        log_ftl(log_of(m), "Can't start monitoring: %s", err);
        return false;
    }
    struct http_config config = {.loops = m->config.host->loops,
                                 .log = log_of(m),
                                 .guard = exposure_listener_guard(m->config.host, OPT_PORT_MONITORING),
                                 .tls = get_tls_context,
                                 .answer = on_request,
                                 .ctx = m};
    m->http = http_server_new(&config);
    m->surveyor = surveyor_new(m);
    m->history = history_new(m);
    return listen_on(m, o, o->http_port != 0 ? o->http_port : o->https_port);
}

void monitor_close(struct monitor *m)
{
    if (m->http != NULL)
        http_server_close(m->http);
    if (m->profiling != NULL)
        http_server_close(m->profiling);
    problem_watch_stop(m);
    history_stop(m->history);
    surveyor_stop(m->surveyor);
}

int monitor_port(const struct monitor *m)
{
    return atomic_load(&m->port);
}

int monitor_profiling_port(const struct monitor *m)
{
    return atomic_load(&m->profiling_port);
}

/* ---- lifecycle ---- */

void monitor_mqtt(struct monitor *m, const struct mqtt_host *host)
{
    m->mqtt = host;
}

void monitor_jetstream(struct monitor *m, struct js_node *node)
{
    m->jetstream = node;
}

void monitor_requests(struct monitor *m, struct mailbox *box)
{
    m->requests = box;
}

void monitor_fabric(struct monitor *m, const struct fabric *fabric)
{
    m->fabric = fabric;
}

const struct fabric *monitor_peers(const struct monitor *m)
{
    return m->fabric;
}

void monitor_loop_start(struct monitor *m, struct net_loop *l)
{
    m->stepper[l->slot].loop = l;
}

void monitor_loop_stop(struct monitor *m, struct net_loop *l)
{
    stepper_end(&m->stepper[l->slot]);
}

/* The number of items listed for each problem, which the console shows as links. */
enum { USER_INFO_ITEMS = 10 };

void monitor_put_problems(struct monitor *m, struct codec_json_writer *w, slice account)
{
    const struct accounts *accounts = accounts_now(&m->config.host->accounts);
    const struct account *system = accounts_system(accounts);
    const struct account_jetstream *js = accounts_jetstream_of(accounts, account);
    struct problem_filter filter = {.account = account,
                                    .of_server = PROBLEMS_OF_SERVER_IF_FELT,
                                    .has_jetstream = js != NULL && js->enabled};
    if (system != NULL && slice_eq(account, system->name))
        filter = (struct problem_filter){.of_server = PROBLEMS_OF_SERVER_SHOWN};
    else if (slice_eq_str(account, "$G"))
        filter.of_server = PROBLEMS_OF_SERVER_UNEXPLAINED;
    if (account.len > 0)
        problem_book_write(&m->problems.book, w, accounts, &filter, USER_INFO_ITEMS, true);
}

bool monitor_recall_finding(struct monitor *m, const struct finding *f, int64_t *age)
{
    return problem_book_lookup(&m->problems.book, f, env_mono_ns(m->config.host->env), age);
}

void monitor_reload_failed(struct monitor *m)
{
    atomic_store(&m->reload_failed, true);
}

void monitor_reloaded(struct monitor *m, const struct options *o)
{
    char err[SETTINGS_ERROR_MAX];
    atomic_store(&m->reload_failed, false);
    atomic_store(&m->peer_has_password, false);
    atomic_store(&m->loaded, env_wall_ns(m->config.host->env));
    if (o->https_port != 0 && o->tls != NULL && !make_tls(m, o, err))
        log_err(log_of(m), "Monitoring keeps its old certificates: %s", err);
}

/* Returns the cleaned http_base_path, in the form "" or "/a/b". */
static slice base_path(struct arena *arena, const struct options *o)
{
    slice base = path_clean(arena, arena_printf(arena, "/%.*s", LOG_SLICE(o->http_base_path)));
    return base.len == 1 ? SLICE_EMPTY : base;
}

struct monitor *monitor_new(const struct monitor_config *config)
{
    struct monitor *m = must_calloc(1, sizeof *m);
    pthread_mutex_init(&m->lock, NULL);
    access_init(&m->access);
    problem_book_init(&m->problems.book);
    m->config = *config;
    struct env *env = config->host->env;
    m->start = env_wall_ns(env);
    m->start_mono = m->cpu_at = env_mono_ns(env);
    atomic_init(&m->loaded, m->start);
    m->arena = arena_new(0);
    m->base = base_path(m->arena, options_of(m));
    m->stepper = arena_array(m->arena, config->loops, sizeof *m->stepper);
    if (!arena_failed(m->arena))
        return m;
    monitor_free(m);
    return NULL;
}

void monitor_free(struct monitor *m)
{
    if (m == NULL)
        return;
    http_server_free(m->http);
    http_server_free(m->profiling);
    history_free(m->history);
    surveyor_free(m->surveyor);
    access_destroy(&m->access);
    problem_book_destroy(&m->problems.book);
    net_tls_context_drop(m->tls);
    pthread_mutex_destroy(&m->lock);
    arena_free(m->arena);
    free(m->last_sums);
    free(m);
}
