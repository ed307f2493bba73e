#include "fabric/link/dial.h"

#include "base/address.h"
#include "base/container_of.h"
#include "base/duration.h"
#include "base/errtext.h"
#include "net/addr.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>

#define WAIT_MAX (30 * NS_PER_SECOND)
#define JITTER   INT64_C(100000000)

static void attempt(void *ctx);
static void try_address(struct dial *d);
static int connect_next(struct dial *d);

bool dial_read_address(slice text, slice *host, uint16_t *port)
{
    const struct address a = address_read(text);
    int64_t n;
    if (!address_read_port(a.port, PORT_DIGITS, &n))
        return false;
    *host = a.host;
    *port = (uint16_t)n;
    return host->len > 0 && host->len < 256 && n > 0 && n <= UINT16_MAX;
}

static struct net_loop *first_loop(const struct dial *d)
{
    return &d->kind->loops->loops[0];
}

static void try_later(struct dial *d)
{
    struct net_loop *l = first_loop(d);
    uint32_t random;
    d->busy = false;
    if (d->over || (d->tries > 0 && d->attempts >= d->tries)) {
        d->over = true;
        return;
    }
    /* Two servers that dial each other at once may both drop their connection. The jitter keeps them from
     * retrying at the same time. */
    int64_t spread = d->attempts > 0 ? d->kind->spread : d->kind->spread == 0 ? JITTER : 0;
    env_random(d->kind->env, &random, sizeof random);
    net_arm(l, &d->timer, l->now + d->wait + d->hold + (spread > 0 ? random % spread : 0), attempt, d);
    d->hold = 0;
    if (!d->kind->backoff)
        d->wait = d->kind->wait; /* A reload may have turned the backoff off. */
    else
        d->wait = 2 * d->wait < WAIT_MAX ? 2 * d->wait : WAIT_MAX;
}

bool dial_reports(const struct dial *d)
{
    uint32_t every = atomic_load_explicit(&d->kind->reports[d->again], memory_order_relaxed);
    return d->attempts == 1 || d->attempts % every == 0;
}

/* Returns the URL that the socket connects to: the proxy if there is one, otherwise the peer. */
static const struct fabric_url *target_of(const struct dial *d)
{
    return d->through != NULL ? d->through : dial_url(d);
}

/* Formats the cause of a failed attempt in the wording of the Go server. */
static void format_dial_error(const struct dial *d, int err, char text[512])
{
    const struct fabric_url *u = target_of(d);
    const char *proxy = d->through != NULL ? "failed to connect to proxy: " : "";
    char system[ERRTEXT_MAX], ip[NET_ADDR_TEXT] = "";
    if (d->found > 0)
        net_addr_text(&d->addr, ip);
    bool v6 = strchr(ip, ':') != NULL;
    if (d->why[0] != '\0')
        snprintf(text, 512, "%s", d->why);
    else if (u->no_port)
        snprintf(text, 512, "address %.*s: missing port in address", LOG_SLICE(u->host));
    else if (d->found <= 0)
        snprintf(text, 512, "lookup for host \"%.*s\": %s", LOG_SLICE(u->host),
                 err == -ENOENT ? "no such host" : errtext(err, system));
    else
        snprintf(
            text, 512, "%sdial tcp %s%s%s:%u: %s%s", proxy, v6 ? "[" : "", ip, v6 ? "]" : "", u->port,
            err == -ETIMEDOUT ? "" : "connect: ", err == -ETIMEDOUT ? "i/o timeout" : errtext(err, system));
}

static void log_dial_error(const struct dial *d, const char *why)
{
    const struct fabric_url *u = dial_url(d);
    const struct dial_kind *k = d->kind;
    enum log_level level = dial_reports(d) ? LOG_ERR : LOG_DBG;
    enum { NUMBERED_ERRORS = 5 };
    char server[320] = "";
    if (k->names_server)
        snprintf(server, sizeof server, " \"%.*s:%u\"", LOG_SLICE(u->host), u->port);
    /* By default every reconnect attempt is logged. Later lines omit the attempt number, so that the log can
     * fold the repeats into a count. */
    if (level == LOG_ERR && d->again && d->attempts > NUMBERED_ERRORS)
        log_limited(k->log, level, "%s%s: %s", k->error, server, why);
    else
        log_at(k->log, level, "%s%s (attempt %u): %s", k->error, server, d->attempts, why);
}

static void log_dial_attempt(const struct dial *d)
{
    const struct fabric_url *u = dial_url(d);
    const struct dial_kind *k = d->kind;
    char ip[NET_ADDR_TEXT];
    if (k->trying == NULL || !log_enabled(k->log, LOG_DBG))
        return;
    net_addr_text(&d->addr, ip);
    const char *quote = k->names_server ? "\"" : "", *v6 = strchr(ip, ':') != NULL ? "[" : "";
    log_dbg(k->log, "%s %s%.*s:%u%s (%s%s%s:%u)", k->trying, quote, LOG_SLICE(u->host), u->port, quote, v6,
            ip, *v6 != '\0' ? "]" : "", net_addr_port(&d->addr));
}

static void failed(struct dial *d, int err)
{
    while (d->addrs_left > 0 && !d->over && !first_loop(d)->stopping) {
        d->why[0] = '\0';
        err = connect_next(d);
        if (err == 0)
            return;
    }
    bool round = !d->kind->rounds || ++d->tried >= d->url_count;
    char text[512];
    format_dial_error(d, err, text);
    d->why[0] = '\0';
    if (d->kind->failed != NULL)
        d->kind->failed(d, text, round);
    else
        log_dial_error(d, text);
    if (round || d->over) {
        try_later(d);
    } else {
        d->url_at = (d->url_at + 1) % d->url_count;
        try_address(d);
    }
}

static void set_port(struct env_addr *a, uint16_t port)
{
    if (a->sa.ss_family == AF_INET6)
        ((struct sockaddr_in6 *)&a->sa)->sin6_port = htons(port);
    else
        ((struct sockaddr_in *)&a->sa)->sin_port = htons(port);
}

/* ---- connecting ---- */

static void drop_pipe(struct dial *d)
{
    env_pipe_close(d->pipe, true);
    d->pipe = NULL;
}

static void on_connect_timeout(void *ctx)
{
    struct dial *d = ctx;
    drop_pipe(d);
    failed(d, -ETIMEDOUT);
}

/* Called when a connect has completed or failed. After a failure, a read returns the error. */
static void on_connect_result(void *ctx)
{
    struct dial *d = ctx;
    struct env_pipe *pipe = d->pipe;
    struct env_addr peer;
    char byte;
    net_disarm(first_loop(d), &d->timer);
    if (env_pipe_addrs(pipe, NULL, &peer) < 0) {
        ssize_t rc = env_pipe_read(pipe, &byte, sizeof byte);
        drop_pipe(d);
        failed(d, rc < 0 ? (int)rc : -ECONNREFUSED);
        return;
    }
    d->pipe = NULL;
    env_pipe_want(pipe, 0);
    if (!d->kind->connected(d, first_loop(d), pipe))
        failed(d, -ENOMEM);
}

static int start_connecting(struct dial *d)
{
    const struct env_pipe_handler handler = {.writable = on_connect_result};
    struct net_loop *l = first_loop(d);
    int rc = env_connect(d->kind->env, &d->addr, &d->pipe);
    if (rc < 0) {
        d->pipe = NULL;
        return rc;
    }
    rc = env_pipe_attach(d->pipe, l->el, &handler, d);
    if (rc < 0) {
        drop_pipe(d);
        return rc;
    }
    env_pipe_want(d->pipe, ENV_WANT_WRITE);
    net_arm(l, &d->timer, l->now + (d->timeout > 0 ? d->timeout : d->kind->timeout), on_connect_timeout, d);
    return 0;
}

/* [job] Runs the kind's `prepare` callback and resolves the host name. */
static void resolve(void *ctx)
{
    struct dial *d = ctx;
    char host[256];
    if (d->kind->prepare != NULL)
        d->kind->prepare(d);
    snprintf(host, sizeof host, "%.*s", LOG_SLICE(target_of(d)->host));
    d->found = env_resolve(d->kind->env, host, d->addrs, DIAL_ADDRESSES_MAX);
}

/* Starts a connect to the next resolved address. Returns 0 or -errno. */
static int connect_next(struct dial *d)
{
    d->addr_at = d->addr_at + 1 < d->found ? d->addr_at + 1 : 0;
    d->addrs_left--;
    d->addr = d->addrs[d->addr_at];
    if (d->kind->connecting != NULL)
        d->kind->connecting(d);
    log_dial_attempt(d);
    return start_connecting(d);
}

static bool same_address(const struct env_addr *a, const struct env_addr *b)
{
    return a->len == b->len && memcmp(&a->sa, &b->sa, a->len) == 0;
}

/* Leaves out this server's own address, unless it is the only one, and chooses where to begin. */
static void order_addresses(struct dial *d)
{
    uint32_t first = 0;
    for (int i = d->found; i-- > 0;) {
        set_port(&d->addrs[i], target_of(d)->port);
        if (d->found > 1 && same_address(&d->addrs[i], &d->own))
            d->addrs[i] = d->addrs[--d->found];
    }
    if (d->found > 1)
        env_random(d->kind->env, &first, sizeof first);
    for (int i = 0; i < d->found; i++)
        first = same_address(&d->addrs[i], &d->prefer) ? (uint32_t)i : first;
    d->prefer.len = 0;
    d->addr_at = (int)(first % (uint32_t)d->found) - 1;
    d->addrs_left = d->found;
}

static bool is_loopback(const struct env_addr *a)
{
    char text[NET_ADDR_TEXT];
    net_addr_text(a, text);
    return strcmp(text, "127.0.0.1") == 0 || strcmp(text, "::1") == 0;
}

bool dial_skip_address(struct dial *d, bool own)
{
    if (own && is_loopback(&d->addr) && slice_eq_str(dial_url(d)->host, "localhost"))
        return false; /* The other address of localhost also leads to this machine. */
    if (own)
        d->own = d->addr;
    d->skip = d->addrs_left > 0;
    return d->found > 1;
}

static void resolved(void *ctx)
{
    struct dial *d = ctx;
    /* A stopping loop ends with its last connection, so it must not open a new one. */
    if (d->over || first_loop(d)->stopping) {
        d->busy = false;
        return;
    }
    if (d->found <= 0 || dial_url(d)->no_port) {
        failed(d, d->found == 0 ? -ENOENT : d->found);
        return;
    }
    order_addresses(d);
    int rc = connect_next(d);
    if (rc < 0)
        failed(d, rc);
}

static void try_address(struct dial *d)
{
    const struct env_job job = {.work = resolve, .done = resolved, .ctx = d, .waits = true};
    d->busy = true;
    d->addrs_left = 0;
    if (env_job(first_loop(d)->el, &job) < 0)
        try_later(d);
}

static void attempt(void *ctx)
{
    struct dial *d = ctx;
    if (d->kind->needless != NULL && d->kind->needless(d)) {
        try_later(d);
        return;
    }
    if (d->attempts++ > 0)
        d->url_at = (d->url_at + 1) % d->url_count;
    d->tried = 0;
    try_address(d);
}

void dial_begin(struct dial *d)
{
    d->wait = d->kind->wait;
    attempt(d);
}

void dial_hasten(struct dial *d)
{
    if (d->over || d->busy)
        return;
    net_disarm(first_loop(d), &d->timer);
    dial_begin(d);
}

void dial_stop(struct dial *d)
{
    d->over = true;
    net_disarm(first_loop(d), &d->timer);
    if (d->pipe != NULL) {
        drop_pipe(d);
        d->busy = false;
    }
}

static void run_ended(struct net_task *task, struct net_loop *)
{
    struct dial *d = CONTAINER_OF(task, struct dial, task);
    bool skip = d->skip && !d->over;
    d->skip = false;
    if (d->error < 0 || skip) {
        failed(d, d->error < 0 ? d->error : -EISCONN);
        return;
    }
    d->attempts = 0;
    d->again = true;
    d->wait = d->kind->wait;
    try_later(d);
}

void dial_ended(struct dial *d, int err)
{
    d->error = err;
    d->task.fn = run_ended;
    net_post(first_loop(d), &d->task);
}
