/* Creates and closes links, and writes their log lines. */
#include "fabric/link/link_private.h"

#include "delivery/receivers.h"
#include "base/duration.h"
#include "base/must.h"
#include "client/host.h"
#include "account/auth.h"
#include "client/log_peers.h"
#include "fabric/link/peer_auth.h"
#include "websocket/upgrade.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define LINGER NS_PER_SECOND

/* Copies the text with its control characters as \xNN, so that a name chosen by a peer cannot forge a log
 * line. */
static void escape(const char *text, char *to)
{
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++) {
        if (*c < ' ' || *c == 0x7f)
            to += snprintf(to, sizeof "\\xNN", "\\x%02x", *c);
        else
            *to++ = (char)*c;
    }
    *to = '\0';
}

/* The budgets are atomic, so a const link may use them. */
static bool take_log_budget(const struct link *l, const struct log_budget *budget, int64_t burst,
                            int64_t rate)
{
    return log_budget_take((struct log_budget *)(uintptr_t)budget, env_mono_ns(l->params->env), burst, rate);
}

/* Returns whether the log budgets allow a line. A peer can reconnect without limit, so accepted connections
 * also share a budget for their port. */
static bool may_log(const struct link *l, enum log_level level)
{
    bool is_fault = level == LOG_ERR || level == LOG_WRN;
    if (is_fault && !take_log_budget(l, &l->log_budget, LOG_CONNECTION_BURST, LOG_CONNECTION_RATE)) {
        log_summary_add(client_loop_of(l->conn.loop)->host, l->ip);
        return false;
    }
    if ((!is_fault && level != LOG_INF) || l->dial != NULL ||
        take_log_budget(l, &l->params->log_budgets[l->authenticated], LOG_PORT_BURST, LOG_PORT_RATE))
        return true;
    if (is_fault)
        log_summary_add(client_loop_of(l->conn.loop)->host, l->ip);
    log_limited_key(l->params->log, LOG_WRN, slice_str(l->kind->tls_name),
                    "Too many %s connections, some are not logged", l->kind->tls_name);
    return false;
}

void link_log(const struct link *l, enum log_level level, const char *fmt, ...)
{
    char text[1024], escaped[4 * sizeof text];
    va_list args;
    if (!log_enabled(l->params->log, level))
        return;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    escape(text, escaped);
    bool is_counted = level != LOG_DBG && level != LOG_TRC && l->conn.loop != NULL &&
                      log_peer_repeats(client_loop_of(l->conn.loop)->host, level, l->ip, slice_str(escaped));
    if (!is_counted && may_log(l, level))
        log_at(l->params->log, level, "%s - %s", l->label, escaped);
}

/* ---- closing ---- */

static void end(struct link *l, int dial_error)
{
    struct dial *d = l->dial;
    if (l->ended)
        return;
    l->ended = true;
    receivers_remove_peer(l->params->delivery, &l->peer);
    l->kind->end(l);
    peer_auth_cancel(l);
    link_free_incomplete_message(l);
    if (d != NULL)
        dial_ended(d, dial_error);
}

static void shut(struct link *l, int dial_error)
{
    struct net_loop *loop = l->conn.loop;
    net_disarm(loop, &l->auth_timer);
    net_disarm(loop, &l->ping_timer);
    net_conn_seal(&l->conn);
    end(l, dial_error);
    net_conn_close(&l->conn, LINGER);
}

void link_close(struct link *l, const char *reason)
{
    if (l->conn.closing)
        return;
    const char *name = l->peer.name == NULL ? "" : l->peer.name;
    char host[300] = "";
    if (l->dial != NULL && !l->ended)
        snprintf(host, sizeof host, "%sHost: %.*s:%u", name[0] != '\0' ? ", " : " - ",
                 LOG_SLICE(dial_url(l->dial)->host), dial_url(l->dial)->port);
    link_log(l, LOG_INF, "%s connection closed: %s%s%s%s", l->kind->closed, reason,
             name[0] != '\0' ? " - Remote: " : "", name, host);
    l->reason = reason;
    shut(l, 0);
}

void link_give_up(struct link *l, const char *why)
{
    if (l->conn.closing)
        return;
    snprintf(l->dial->why, sizeof l->dial->why, "%.*s", (int)sizeof l->dial->why - 1, why);
    shut(l, -EPROTO);
}

void link_request_close(struct link *l, struct touched *t, const char *reason)
{
    struct outbox *o = &l->conn.out;
    atomic_store(&l->close_requested, reason);
    outbox_lock(o);
    o->attention = true;
    outbox_touch(o, t);
    outbox_unlock(o);
}

void link_refuse(struct link *l, const char *reason, const char *fmt, ...)
{
    char text[1000], line[1024];
    va_list args;
    if (l->conn.closing)
        return;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    link_log(l, LOG_ERR, "%s", text);
    snprintf(line, sizeof line, "-ERR '%s'\r\n", text);
    net_conn_send(&l->conn, slice_str(line));
    link_close(l, reason);
}

void link_refuse_stale(struct link *l, const char *text)
{
    if (!l->conn.closing)
        atomic_fetch_add(l->params->stale_count, 1);
    link_refuse(l, "Stale Connection", "%s", text);
}

void link_refuse_login(struct link *l, slice user)
{
    const struct auth_request who = {.user = user};
    char text[AUTH_NOTE_MAX];
    if (l->conn.closing)
        return;
    auth_error_text(&who, text, sizeof text);
    link_log(l, LOG_ERR, "%s", text);
    net_conn_send(&l->conn, SLICE_LIT("-ERR 'Authorization Violation'\r\n"));
    link_close(l, "Authentication Failure");
}

/* ---- the transport ---- */

static void on_down(struct net_conn *conn, enum net_down why, int)
{
    static const char *const reasons[] = {
        [NET_DOWN_EOF] = "Client Closed",     [NET_DOWN_READ] = "Read Error",
        [NET_DOWN_WRITE] = "Write Error",     [NET_DOWN_TOO_MUCH] = "Write Error",
        [NET_DOWN_NO_MEMORY] = "Write Error", [NET_DOWN_SHUTDOWN] = "Server Shutdown"};
    link_close(link_of(conn), reasons[why]);
}

/* Handles a missed write deadline. The link stays open if some bytes were written, unless `late_closes` is
 * set. */
static void on_write_deadline(struct net_conn *conn, size_t, size_t, bool wrote)
{
    struct link *l = link_of(conn);
    atomic_fetch_add(l->params->slow_count, 1);
    if (!wrote || l->late_closes)
        link_close(l, "Slow Consumer (Write Deadline)");
}

static void on_caught_up(struct net_conn *conn, int64_t, size_t chunks, size_t bytes)
{
    link_log(link_of(conn), LOG_DBG, "caught up with %zu chunks of %zu bytes", chunks, bytes);
}

void link_replace(struct link *l, struct touched *t, const char *reason)
{
    struct outbox *o = &l->conn.out;
    outbox_lock(o);
    l->unwanted = reason;
    o->attention = true;
    outbox_touch(o, t);
    outbox_unlock(o);
}

void link_renew(struct link *l, struct touched *t)
{
    struct outbox *o = &l->conn.out;
    atomic_store(&l->renew, true);
    outbox_lock(o);
    o->attention = true;
    outbox_touch(o, t);
    outbox_unlock(o);
}

static void set_flag_and_wake_link(struct link *l, atomic_bool *reason, struct touched *t)
{
    struct outbox *o = &l->conn.out;
    atomic_store(reason, true);
    outbox_lock(o);
    o->attention = true;
    outbox_touch(o, t);
    outbox_unlock(o);
}

void link_request_liveness_check(struct link *l, struct touched *t)
{
    set_flag_and_wake_link(l, &l->doubted, t);
}

bool link_has_answered_ping_since(struct link *l, int64_t since, struct touched *t)
{
    if (atomic_load(&l->drained) > since)
        return true;
    set_flag_and_wake_link(l, &l->wants_ping, t);
    return false;
}

static void on_attention(struct net_conn *conn)
{
    struct link *l = link_of(conn);
    const char *reason = atomic_load(&l->close_requested);
    outbox_lock(&conn->out);
    const char *unwanted = l->unwanted;
    outbox_unlock(&conn->out);
    if (unwanted != NULL)
        link_refuse(l, unwanted, "%s", unwanted);
    else if (reason != NULL)
        link_close(l, reason);
    else if (atomic_exchange(&l->renew, false) && l->kind->renewed != NULL)
        l->kind->renewed(l);
    if (atomic_exchange(&l->doubted, false))
        link_begin_liveness_check(l);
    if (atomic_exchange(&l->wants_ping, false) && l->pongs_owed == 0 && !l->silent && !l->conn.closing)
        link_ping(l);
}

/* ---- destruction ---- */

static void on_closed(struct net_conn *conn)
{
    end(link_of(conn), 0); /* A stopping loop closes its connections without link_close. */
}

static void on_free(struct net_conn *conn)
{
    struct link *l = link_of(conn);
    l->kind->free(l);
    free(l->heard);
    free(l);
}

static const struct net_conn_handler handler = {.bytes = link_on_bytes,
                                                .sunk = link_on_payload_received,
                                                .secured = link_on_tls_handshake_done,
                                                .attention = on_attention,
                                                .down = on_down,
                                                .late = on_write_deadline,
                                                .caught_up = on_caught_up,
                                                .closed = on_closed,
                                                .free = on_free};

bool link_owns_connection(const struct net_conn *conn)
{
    return conn->handler == &handler;
}

/* ---- creation ---- */

static void make_label(struct link *l)
{
    struct env_addr peer;
    if (l->dial != NULL)
        peer = l->dial->addr;
    if (l->dial != NULL || env_pipe_addrs(l->conn.pipe, NULL, &peer) == 0) {
        net_addr_text(&peer, l->ip);
        l->port = net_addr_port(&peer);
    }
    snprintf(l->label, sizeof l->label, "%s:%u - %s:%llu", l->ip, l->port, l->kind->id,
             (unsigned long long)l->peer.number);
}

static void on_auth_timeout(void *ctx)
{
    link_refuse(ctx, "Authentication Timeout", "Authentication Timeout");
}

void link_report_joined(const struct link *l)
{
    const struct client_host *h = client_loop_of(l->conn.loop)->host;
    if (h->peer_joined != NULL)
        h->peer_joined(h->peer_joined_ctx);
}

void link_authenticated(struct link *l)
{
    l->authenticated = true;
    net_disarm(l->conn.loop, &l->auth_timer);
}

static struct link *make_link(const struct link_kind *kind)
{
    size_t size = (kind->size + OUTBOX_ALIGN - 1) / OUTBOX_ALIGN * OUTBOX_ALIGN;
    struct link *l = must_aligned_alloc(OUTBOX_ALIGN, size);
    memset(l, 0, size);
    return l;
}

static void begin(struct link *l, const struct link_kind *kind, const struct link_params *params, void *owner,
                  uint64_t number, struct dial *dial)
{
    struct net_loop *loop = l->conn.loop;
    l->kind = kind;
    l->params = params;
    l->owner = owner;
    l->max_payload = UINT32_MAX;
    l->dial = dial;
    l->websocket = l->conn.layer != NULL;
    l->offered_compression = l->conn.layer == NULL ? params->compression.mode : COMPRESSION_UNSUPPORTED;
    l->compression = params->compression;
    l->peer.kind = kind->delivery;
    atomic_fetch_or(&l->params->delivery->link_kinds, 1u << kind->delivery);
    l->peer.number = number;
    l->started = env_wall_ns(params->env);
    l->pinged = env_mono_ns(params->env);
    make_label(l);
    kind->init(l);
    link_apply_new_settings(l);
    l->silent = l->silent || compression_possible(l->offered_compression);
    bool secure = params->tls != NULL && kind->tls_first;
    int64_t timeout =
        params->auth_timeout > 0 ? params->auth_timeout : link_settings_of(params)->auth_timeout;
    if (secure || !l->auth_timeout_tls_only)
        net_arm(loop, &l->auth_timer, loop->now + timeout, on_auth_timeout, l);
    link_begin_pinging(l);
    net_conn_start(&l->conn);
    if (secure)
        link_secure(l, params->tls, SLICE_EMPTY);
    else
        kind->begin(l);
}

bool link_begin(const struct link_kind *kind, const struct link_params *params, void *owner, uint64_t number,
                struct net_loop *loop, struct env_pipe *pipe, struct dial *dial)
{
    struct link *l = make_link(kind);
    if (net_conn_init(&l->conn, loop, pipe, &handler, SIZE_MAX) < 0) {
        free(l);
        return false;
    }
    begin(l, kind, params, owner, number, dial);
    return true;
}

bool link_begin_websocket(const struct link_kind *kind, const struct link_params *params, void *owner,
                          uint64_t number, struct websocket_upgrade *d, const struct websocket_request *r)
{
    struct link *l = make_link(kind);
    if (!websocket_upgrade_complete(d, r, &l->conn, &handler, SIZE_MAX)) {
        free(l);
        return false;
    }
    l->needs_secret = r->needs_secret;
    begin(l, kind, params, owner, number, NULL);
    return true;
}
