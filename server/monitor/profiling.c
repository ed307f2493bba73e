/* The profiling port (`prof_port`), which serves `go tool pprof http://HOST:PORT/debug/pprof/profile`. */
#include "server/heap/heap.h"
#include "server/monitor/view_request.h"
#include "server/monitor/http.h"

#include "base/errtext.h"
#include "net/addr.h"
#include <errno.h>
#include <stdio.h>

#define PROFILES "/debug/pprof/"

static void send_view_result(void *ctx, const struct monitor_result *answer)
{
    http_respond(ctx,
                 &(struct http_reply){.status = answer->status, .type = answer->type, .body = answer->text});
}

static void respond_with_text(struct http_request *r, int status, const char *type, const char *text)
{
    struct text t;
    text_init(&t);
    text_printf(&t, "%s", text);
    http_respond(r, &(struct http_reply){.status = status, .type = type, .body = text_body(&t)});
    text_free(&t);
}

static const char index_page[] =
    "<!doctype html>\n<html lang=\"en\"><head><meta "
    "charset=\"utf-8\"><title>Profiles</title></head>\n<body>\n"
    "<h1>Profiles</h1>\n<p>For <code>go tool pprof URL</code>; with <code>?debug=1</code> as a "
    "text.</p>\n<ul>\n"
    "<li><a href=\"profile?seconds=10\">profile</a>: who uses the processor for the next "
    "<code>seconds</code></li>\n"
    "<li><a href=\"heap?debug=1\">heap</a>: who holds memory</li>\n"
    "<li><a href=\"goroutine?debug=1\">goroutine</a>: where each thread is now</li>\n"
    "</ul>\n<p><a href=\"../vars\">/debug/vars</a></p>\n</body></html>\n";

static void run_view(struct monitor *m, struct http_request *r, enum monitor_view view, slice options)
{
    struct monitor_query q = {
        .view = view, .form = MONITOR_QUERY, .options = options, .done = send_view_result, .ctx = r};
    monitor_run(m, http_loop(r), &q);
}

static void route_profiling_request(struct monitor *m, struct http_request *r)
{
    char options[512];
    slice name =
        slice_starts(r->path, SLICE_LIT(PROFILES)) ? slice_from(r->path, sizeof PROFILES - 1) : SLICE_EMPTY;
    if (slice_eq_str(r->path, "/debug/vars")) {
        run_view(m, r, MONITOR_EXPVARZ, SLICE_EMPTY);
    } else if (slice_eq_str(r->path, PROFILES)) {
        respond_with_text(r, 200, "text/html; charset=utf-8", index_page);
    } else if (name.len == 0 || name.len > 32 || r->query.len > 400 ||
               memchr(name.ptr, '&', name.len) != NULL) {
        respond_with_text(r, 404, "text/plain; charset=utf-8", "404 page not found\n");
    } else {
        if (slice_eq_str(name, "profile"))
            name = SLICE_LIT("cpu");
        int n = snprintf(options, sizeof options, "name=%.*s&%.*s", LOG_SLICE(name), LOG_SLICE(r->query));
        run_view(m, r, MONITOR_PROFILEZ, slice_make(options, (size_t)n));
    }
}

static void on_request(struct http_request *r, void *ctx)
{
    access_check(ctx, r, route_profiling_request);
}

static bool cannot_listen(struct monitor *m, const char *why)
{
    log_ftl(m->config.host->log, "error starting profiler: listen tcp%s", why);
    return false;
}

static bool listen_on(struct monitor *m, const struct options *o, int port)
{
    struct env_addr addr, bound;
    char why[400], reason[ERRTEXT_MAX];
    slice host = options_prof_host(o);
    bool v6 = memchr(host.ptr, ':', host.len) != NULL;
    int err = net_addr_to_listen(m->config.host->env, (const char *)host.ptr, (uint16_t)port, &addr);
    const char *step = err < 0 ? "lookup" : "bind";
    if (err >= 0)
        err = http_server_listen(m->profiling, &addr, &bound);
    if (err < 0) {
        snprintf(why, sizeof why, " %s%.*s%s:%d: %s: %s", v6 ? "[" : "", LOG_SLICE(host), v6 ? "]" : "", port,
                 step, err == -ENOENT ? "no such host" : errtext(err, reason));
        return cannot_listen(m, why);
    }
    atomic_store(&m->profiling_port, net_addr_port(&bound));
    log_inf(m->config.host->log, "profiling port: %d", net_addr_port(&bound));
    return true;
}

bool profiling_listen(struct monitor *m, struct net_tls_context *(*tls)(void *monitor))
{
    const struct options *o = client_settings(m->config.host)->owner;
    char why[64];
    if (o->prof_port == 0)
        return true;
    if (o->prof_port > UINT16_MAX || o->prof_port < -1) {
        snprintf(why, sizeof why, ": address %d: invalid port", o->prof_port);
        return cannot_listen(m, why);
    }
    struct http_config config = {.loops = m->config.host->loops,
                                 .log = m->config.host->log,
                                 .tls = o->prof_tls ? tls : NULL,
                                 .answer = on_request,
                                 .ctx = m};
    m->profiling = http_server_new(&config);
    if (heap_samples != NULL)
        /* With a profiling port, heap sampling starts at once, so that profiles include early allocations. */
        heap_samples(NULL, 0);
    return listen_on(m, o, o->prof_port < 0 ? 0 : o->prof_port);
}
