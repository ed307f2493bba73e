#include "client/client_private.h"
#include "client/client_principal.h"
#include "delivery/receivers.h"
#include "account/grants.h"
#include "client/closed.h"

#include "base/duration.h"
#include "base/must.h"
#include "client/log_peers.h"
#include "net/addr.h"
#include "websocket/websocket.h"

#include <assert.h>
#include <midge/duration.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define ERR_LINE_MAX       (2 * CLIENT_QUOTE_MAX + 256)
#define CONNECT_TIMEOUT_NS (90 * NS_PER_SECOND)
#define LINGER_NS          NS_PER_SECOND /* how long a closing connection may take its last bytes */
#define LINE_START         4096

/* ---- per loop ---- */

void client_loop_init(struct client_loop *l, struct client_host *h)
{
    *l = (struct client_loop){.host = h};
}

void client_loop_free(struct client_loop *l)
{
    assert(l->leaving == NULL);
    free(l->callouts);
}

/* ---- what it says ---- */

void client_send(struct client *c, slice bytes)
{
    if (log_enabled(c->host->log, LOG_TRC))
        client_trace_out(c, bytes);
    if (c->speech == NULL)
        net_conn_send(&c->conn, bytes);
}

void client_ok(struct client *c)
{
    if (c->verbose)
        client_send(c, SLICE_LIT("+OK\r\n"));
}

void client_err(struct client *c, const char *fmt, ...)
{
    const slice before = SLICE_LIT("-ERR '"), after = SLICE_LIT("'\r\n");
    char line[ERR_LINE_MAX];
    size_t room = sizeof line - before.len - after.len;
    va_list args;
    memcpy(line, before.ptr, before.len);
    va_start(args, fmt);
    int n = vsnprintf(line + before.len, room, fmt, args);
    va_end(args);
    size_t len = before.len + (n < 0 ? 0 : (size_t)n < room ? (size_t)n : room - 1);
    memcpy(line + len, after.ptr, after.len);
    client_send(c, slice_make(line, len + after.len));
    if (c->speech != NULL && c->speech->error != NULL)
        c->speech->error(c, slice_make(line + before.len, len - before.len));
}

enum { LOG_CLIENTS_BURST = 1000, LOG_CLIENTS_RATE = 20 };

bool client_may_log(struct client *c, enum log_level level)
{
    if (level == LOG_DBG || level == LOG_TRC)
        return true;
    int64_t now = env_mono_ns(c->host->env);
    if (log_budget_take(&c->log_budget, now, LOG_CONNECTION_BURST, LOG_CONNECTION_RATE) &&
        log_budget_take(&c->host->log_budget, now, LOG_CLIENTS_BURST, LOG_CLIENTS_RATE))
        return true;
    log_summary_add(c->host, c->ip);
    return false;
}

void client_log_at(struct client *c, enum log_level level, const char *fmt, ...)
{
    char text[LOG_SHORT_LINE], *longer = NULL;
    va_list args;
    va_start(args, fmt);
    int n = vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    if (n >= (int)sizeof text && (longer = malloc((size_t)n + 1)) != NULL) {
        va_start(args, fmt);
        vsnprintf(longer, (size_t)n + 1, fmt, args);
        va_end(args);
    }
    const char *whole = longer != NULL ? longer : text;
    if (!log_client_repeats(c, level, slice_str(whole)) && client_may_log(c, level))
        log_at(c->host->log, level, "%s - %s", c->label, whole);
    free(longer);
}

const char *client_quote(slice bytes, char buf[CLIENT_QUOTE_MAX])
{
    struct codec_out out = codec_out_on(buf, CLIENT_QUOTE_MAX - 1);
    codec_quote(&out, bytes);
    buf[codec_out_ok(&out) ? out.len : out.cap] = '\0';
    return buf;
}

const char *client_duration(int64_t ns, char buf[CODEC_DURATION_TEXT])
{
    codec_duration_text(ns, buf);
    return buf;
}

/* ---- trouble of the transport ---- */

static void count_slow(struct client *c)
{
    counter_add(&client_loop(c)->counters.slow_consumers, 1);
    if (c->principal.account != NULL)
        counter_add(&client_account_cell(c)->slow_consumers, 1);
}

static void on_down(struct net_conn *conn, enum net_down why, int err)
{
    struct client *c = client_of(conn);
    switch (why) {
    case NET_DOWN_EOF:
        if (c->speech != NULL && c->speech->outlasts_input != NULL && c->speech->outlasts_input(c))
            break;
        if (c->stage == STAGE_TLS_SNIFF)
            client_end_sniff(c);
        else if (c->stage == STAGE_PROXY)
            client_proxy_ended(c, "EOF");
        client_close(c, CLOSE_CLIENT);
        break;
    case NET_DOWN_READ:
        if (conn->layer != NULL && websocket_error(conn->layer) != NULL)
            client_log(c, LOG_ERR, "read error: %s", websocket_error(conn->layer));
        client_close(c, CLOSE_READ);
        break;
    case NET_DOWN_WRITE:
        client_log(c, LOG_DBG, "Error flushing: %s", strerror(-err));
        client_close(c, CLOSE_WRITE);
        break;
    case NET_DOWN_TOO_MUCH:
        count_slow(c);
        client_log(c, LOG_INF, "Slow Consumer Detected: MaxPending of %zu Exceeded", conn->out.max_pending);
        client_close(c, CLOSE_SLOW_PENDING);
        break;
    case NET_DOWN_SHUTDOWN:
        client_close(c, CLOSE_SHUTDOWN);
        break;
    case NET_DOWN_NO_MEMORY:
        client_log(c, LOG_ERR, "out of memory");
        client_close(c, CLOSE_SLOW_PENDING);
        break;
    }
}

static void on_late(struct net_conn *conn, size_t chunks, size_t bytes, bool wrote)
{
    struct client *c = client_of(conn);
    const struct client_settings *s = client_settings(c->host);
    char took[CODEC_DURATION_TEXT];
    if (c->auth_required && !c->connected) {
        client_close(c, CLOSE_SLOW_DEADLINE);
        return;
    }
    if (c->speech != NULL && c->speech->is_paced != NULL && c->speech->is_paced(c, wrote)) {
        conn->late = c->slow;
        return;
    }
    bool again = c->slow;
    c->slow = true;
    count_slow(c);
    client_log(c, LOG_INF,
               "Slow Consumer %s: WriteDeadline of %s exceeded with %zu chunks of %zu total bytes.",
               again ? "State" : "Detected", client_duration(conn->write_deadline, took), chunks, bytes);
    if (!s->write_retry || !wrote)
        client_close(c, CLOSE_SLOW_DEADLINE);
}

static void on_caught_up(struct net_conn *conn, int64_t took_ns, size_t chunks, size_t bytes)
{
    struct client *c = client_of(conn);
    c->slow = false;
    client_log(c, LOG_INF, "Slow Consumer Recovered: Flush took %.3fs with %zu chunks of %zu total bytes.",
               (double)took_ns / 1e9, chunks, bytes);
}

/* ---- the end ---- */

/* How long what lies in the outbox may still be written. At a shutdown as long as any write, so that a reader
 * that is only slow gets its messages whole. */
static int64_t linger_of(const struct client *c, enum close_reason why)
{
    if (why == CLOSE_READ && c->conn.layer != NULL && websocket_error(c->conn.layer) != NULL)
        return LINGER_NS; /* the close frame says what was wrong */
    if (why == CLOSE_READ || why == CLOSE_WRITE || why == CLOSE_SLOW_PENDING || why == CLOSE_SLOW_DEADLINE ||
        why == CLOSE_TLS)
        return 0;
    return why == CLOSE_SHUTDOWN && c->conn.write_deadline > 0 ? c->conn.write_deadline : LINGER_NS;
}

/* Monitoring shows who is gone. */
static void remember(struct client *c)
{
    size_t at = 0;
    if (c->conn.loop->stopping || c->host->closed == NULL)
        return;
    struct client_view *v = client_view_new(c);
    client_view_add_subs(v, c, &at);
    v->stop = v->start + v->uptime;
    closed_ring_add(c->host->closed, v);
}

/* Stops counting the client against max_connections. */
static void release_place(struct client *c)
{
    if (c->counted)
        ledger_release(&c->host->connections, 1);
    c->counted = false;
}

void client_close(struct client *c, enum close_reason why)
{
    if (c->conn.closing)
        return;
    c->reason = why;
    if (rate_gate_is_holding(c->principal.rate))
        client_log(c, LOG_WRN, "The input that waited for the rate limit is discarded");
    if (rate_gate_passed_early(c->principal.rate))
        client_log(c, LOG_WRN,
                   "A backlog has passed the rate limit early, because the connection was ending");
    struct net_loop *l = c->conn.loop;
    net_disarm(l, &c->auth_timer);
    net_disarm(l, &c->ping_timer);
    client_auth_cancel(c);
    if (c->speech != NULL)
        c->speech->last_words(c, why);
    net_conn_seal(&c->conn);
    /* Whoever learns of the close may connect at once. Only a shutdown keeps the place, because lame duck
     * mode uses that count to wait until the output is written. */
    if (why != CLOSE_SHUTDOWN)
        release_place(c);
    remember(c);
    if (c->speech != NULL)
        c->speech->leaving(c, why);
    client_drop_all_subs(c);
    struct account *account = c->principal.account;
    client_unbind(c);
    client_log(c, LOG_DBG, "Client connection closed: %s", close_reason_text(why));
    c->principal.account =
        account != NULL ? account : c->turned_away; /* whose connections are one less now */
    client_report(c, CLIENT_LEFT, close_reason_text(why), false);
    c->principal.account = NULL;
    principal_end_login(&c->principal, c->conn.loop);
    client_events_free(c);
    if (c->conn.layer != NULL)
        client_queue_websocket_close(c, why);
    net_conn_close(&c->conn, linger_of(c, why));
}

static void on_closed(struct net_conn *conn)
{
    struct client *c = client_of(conn);
    if (c->reason == 0) {
        /* The loop ends and takes its connections with it. */
        c->conn.closing = false;
        client_close(c, CLOSE_SHUTDOWN);
        c->conn.closing = true;
    }
    release_place(c);
}

static void on_free(struct net_conn *conn)
{
    struct client *c = client_of(conn);
    if (c->speech != NULL)
        c->speech->free(c);
    free(c->options);
    free(c->cookies);
    cert_identity_free(c->cert);
    free(c->expired);
    free(c->first_label);
    free(c->proxy);
    free(c->stamp);
    free(c->label);
    free(c);
}

const struct net_conn_handler client_handler = {
    .bytes = client_bytes,
    .sunk = client_sunk,
    .secured = client_secured,
    .attention = client_attention,
    .down = on_down,
    .late = on_late,
    .caught_up = on_caught_up,
    .closed = on_closed,
    .free = on_free,
};

/* ---- the beginning ---- */

struct client *client_of_conn(struct net_conn *conn)
{
    return conn->handler == &client_handler && !conn->closing ? client_of(conn) : NULL;
}

void client_each(struct net_loop *l, bool (*fn)(struct client *c, void *ctx), void *ctx)
{
    struct net_conn *next;
    for (struct net_conn *conn = l->conns; conn != NULL; conn = next) {
        next = conn->next;
        if (conn->handler == &client_handler && !conn->closing && !fn(client_of(conn), ctx))
            return;
    }
}

static void describe_peer(struct client *c)
{
    struct env_addr peer;
    if (c->in_process || env_pipe_addrs(c->conn.pipe, NULL, &peer) < 0)
        return;
    net_addr_text(&peer, c->ip);
    c->port = net_addr_port(&peer);
}

static void make_label(struct client *c, slice forwarded)
{
    static const char *const names[] = {[CLIENT_PLAIN] = "cid",
                                        [CLIENT_WEBSOCKET] = "wid",
                                        [CLIENT_MQTT] = "mid",
                                        [CLIENT_MQTT_WEBSOCKET] = "mid_ws",
                                        [CLIENT_HTTP] = "hid"};
    char text[160];
    bool v6 = strchr(c->ip, ':') != NULL;
    bool by6 = forwarded.len > 0 && memchr(forwarded.ptr, ':', forwarded.len) != NULL;
    snprintf(text, sizeof text, "%s%.*s%s%s%s%s:%u - %s:%llu", by6 ? "[" : "", LOG_SLICE(forwarded),
             by6                 ? "]/"
             : forwarded.len > 0 ? "/"
                                 : "",
             v6 ? "[" : "", c->ip, v6 ? "]" : "", c->port, names[c->kind], (unsigned long long)c->cid);
    if (c->in_process)
        snprintf(text, sizeof text, "pipe - cid:%llu", (unsigned long long)c->cid);
    c->label = must_strdup(text);
}

static void apply_settings(struct client *c, const struct client_settings *s)
{
    /* client_gate lets only CONNECT reach the parser before the login. */
    bool awaits_login = !c->connected && !c->authenticated && c->auth_required;
    c->parser.max_control_line = awaits_login ? s->max_connect_line : s->max_control_line;
    c->conn.write_deadline = s->write_deadline;
    principal_set_limits(&c->principal, s->max_payload, s->max_subs);
}

void client_settings_changed(struct client *c)
{
    apply_settings(c, client_settings(c->host));
    if (!client_must_check_stream_reads(c))
        return;
    receivers_announce_deny_lists(client_delivery(c));
    if (c->subs.count > 0)
        receivers_invalidate_survey_replies(client_delivery(c));
}

static void init(struct client *c, struct client_host *h)
{
    c->host = h;
    c->cid = atomic_fetch_add(&h->next_cid, 1);
    c->verbose = c->pedantic = true;
    client_begin_origin(c);
    c->start = c->last_active = c->conn.loop->now;
    c->start_wall = env_wall_ns(h->env);
    env_random(h->env, &c->subs.seed, sizeof c->subs.seed);
    codec_client_init(&c->parser);
    const struct client_settings *s = client_settings(h);
    const struct accounts *t = accounts_now(&h->accounts);
    c->principal.judged_by = accounts_generation(t);
    c->auth_required = client_auth_required(c, t);
    client_bind(c, accounts_global(t), NULL); /* without a limit: it never refuses */
    apply_settings(c, s);
    describe_peer(c);
}

struct client *client_new(void)
{
    size_t size = (sizeof(struct client) + OUTBOX_ALIGN - 1) / OUTBOX_ALIGN * OUTBOX_ALIGN; /* a multiple */
    struct client *c = must_aligned_alloc(OUTBOX_ALIGN, size);
    memset(c, 0, size);
    return c;
}

void client_begin(struct client *c, struct client_host *h, enum client_kind kind, slice forwarded)
{
    c->kind = (uint8_t)kind;
    init(c, h);
    make_label(c, forwarded);
    counter_add(&client_loop(c)->counters.total, 1);
    client_log(c, LOG_DBG, "Client connection created");
}

static void accept_pipe(struct client_host *h, struct net_loop *l, struct env_pipe *pipe, bool in_process)
{
    struct client *c = client_new();
    int rc = net_conn_init(&c->conn, l, pipe, &client_handler, client_settings(h)->max_pending);
    if (rc < 0) {
        log_err(h->log, "client connection: %s", strerror(-rc));
        free(c);
        return;
    }
    c->in_process = in_process;
    client_begin(c, h, CLIENT_PLAIN, SLICE_EMPTY);
    client_begin_transport(c);
}

void client_accept(struct client_host *h, struct net_loop *l, struct env_pipe *pipe)
{
    accept_pipe(h, l, pipe, false);
}

void client_accept_in_process(struct client_host *h, struct net_loop *l, struct env_pipe *pipe)
{
    accept_pipe(h, l, pipe, true);
}

void client_started(struct client *c)
{
    const struct client_listener *own = client_listener(c);
    int64_t timeout = client_settings(c->host)->auth_timeout;
    if (own != NULL && own->auth_timeout > 0)
        timeout = own->auth_timeout;
    c->stage = STAGE_OPEN;
    if (!c->auth_required) /* The client may publish without a CONNECT. */
        client_set_rate(c, NULL);
    if (c->auth_required)
        net_arm(c->conn.loop, &c->auth_timer, c->conn.loop->now + timeout, client_auth_timeout, c);
    else if (c->speech != NULL) /* MQTT has no PING that would find a dead socket before its CONNECT. */
        net_arm(c->conn.loop, &c->auth_timer, c->conn.loop->now + CONNECT_TIMEOUT_NS, client_auth_timeout, c);
    if (c->speech == NULL)
        client_arm_ping(c, client_ping_interval(c));
    net_conn_start(&c->conn);
}

bool client_shed(struct client *c)
{
    if (!c->counted || !ledger_release_excess(&c->host->connections))
        return false;
    c->counted = false;
    client_log(c, LOG_ERR, "maximum connections exceeded");
    client_err(c, "maximum connections exceeded");
    client_close(c, CLOSE_MAX_CONNS);
    return true;
}

uint64_t client_number_in(const struct client *c, uint64_t account)
{
    return c->authenticated && c->principal.account->id == account && !c->conn.closing ? c->cid : 0;
}

bool client_shed_by(struct client *c, uint64_t account)
{
    if (client_number_in(c, account) == 0)
        return false;
    client_log(c, LOG_ERR, "maximum account active connections exceeded");
    client_err(c, "maximum account active connections exceeded");
    client_close(c, CLOSE_MAX_ACCOUNT_CONNS);
    return true;
}

/* ---- names of reasons ---- */

const char *close_reason_text(enum close_reason why)
{
    static const char *const texts[] = {
        [CLOSE_CLIENT] = "Client Closed",
        [CLOSE_AUTH_TIMEOUT] = "Authentication Timeout",
        [CLOSE_AUTH] = "Authentication Failure",
        [CLOSE_TLS] = "TLS Handshake Failure",
        [CLOSE_SLOW_PENDING] = "Slow Consumer (Pending Bytes)",
        [CLOSE_SLOW_DEADLINE] = "Slow Consumer (Write Deadline)",
        [CLOSE_WRITE] = "Write Error",
        [CLOSE_READ] = "Read Error",
        [CLOSE_PARSE] = "Parse Error",
        [CLOSE_STALE] = "Stale Connection",
        [CLOSE_PROTOCOL] = "Protocol Violation",
        [CLOSE_BAD_VERSION] = "Bad Client Protocol Version",
        [CLOSE_WRONG_PORT] = "Incorrect Port",
        [CLOSE_MAX_ACCOUNT_CONNS] = "Maximum Account Connections Exceeded",
        [CLOSE_MAX_CONNS] = "Maximum Connections Exceeded",
        [CLOSE_MAX_PAYLOAD] = "Maximum Message Payload Exceeded",
        [CLOSE_MAX_CONTROL_LINE] = "Maximum Control Line Exceeded",
        [CLOSE_MAX_SUBS] = "Maximum Subscriptions Exceeded",
        [CLOSE_DUPLICATE_ROUTE] = "Duplicate Route",
        [CLOSE_ROUTE_REMOVED] = "Route Removed",
        [CLOSE_SHUTDOWN] = "Server Shutdown",
        [CLOSE_AUTH_EXPIRED] = "Authentication Expired",
        [CLOSE_WRONG_GATEWAY] = "Wrong Gateway",
        [CLOSE_MISSING_ACCOUNT] = "Missing Account",
        [CLOSE_REVOKED] = "Credentials Revoked",
        [CLOSE_INTERNAL] = "Internal Client",
        [CLOSE_MSG_HEADER] = "Message Header Violation",
        [CLOSE_NO_RESPONDERS_HEADERS] = "No Responders Requires Headers",
        [CLOSE_CLUSTER_NAME] = "Cluster Name Conflict",
        [CLOSE_DUPLICATE_LEAF] = "Duplicate Remote LeafNode Connection",
        [CLOSE_DUPLICATE_CLIENT_ID] = "Duplicate Client ID",
        [CLOSE_DUPLICATE_SERVER_NAME] = "Duplicate Server Name",
        [CLOSE_MIN_VERSION] = "Minimum Version Required",
        [CLOSE_CLUSTER_NAMES_IDENTICAL] = "Cluster Names Identical",
        [CLOSE_KICKED] = "Kicked",
        [CLOSE_PROXY_NOT_TRUSTED] = "Proxy Not Trusted",
        [CLOSE_PROXY_REQUIRED] = "Proxy Required",
    };
    size_t n = (size_t)why;
    return n > 0 && n < countof(texts) ? texts[n] : "Unknown State";
}

slice client_kind_text(enum client_kind kind)
{
    return kind == CLIENT_PLAIN       ? SLICE_LIT("nats")
           : kind == CLIENT_WEBSOCKET ? SLICE_LIT("websocket")
           : kind == CLIENT_HTTP      ? SLICE_LIT("http")
                                      : SLICE_LIT("mqtt");
}
