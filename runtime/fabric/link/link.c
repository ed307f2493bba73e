#include "fabric/link/link_private.h"

#include "delivery/peer_streams.h"
#include "base/duration.h"
#include "client/host.h"
#include "account/auth.h"
#include "base/container_of.h"
#include "client/log_peers.h"
#include "delivery/run.h"
#include "fabric/link/s2_layer_private.h"
#include "fabric/link/peer_auth.h"
#include "net/tls_dial.h"
#include "websocket/upgrade.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define LINGER NS_PER_SECOND
/* The time that a peer has to respond to a liveness check, in addition to two round trips. */
#define LIVENESS_TIMEOUT (3 * NS_PER_SECOND)

#define SINK_MIN 8192 /* Payloads of at least this many bytes are read directly into a body. */

static struct link *link_of(struct net_conn *c)
{
    return CONTAINER_OF(c, struct link, conn);
}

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

static void drop_pending(struct link *l)
{
    net_conn_sink(&l->conn, NULL, 0);
    if (l->pending != NULL)
        body_drop(l->pending->body);
    free(l->pending);
    l->pending = NULL;
}

static void end(struct link *l, int dial_error)
{
    struct dial *d = l->dial;
    if (l->ended)
        return;
    l->ended = true;
    l->kind->end(l);
    peer_auth_cancel(l);
    drop_pending(l);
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
    link_log(l, LOG_INF, "%s connection closed: %s%s%s", l->kind->closed, reason,
             name[0] != '\0' ? " - Remote: " : "", name);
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

/* ---- PING and PONG ---- */

static void arm_ping(struct link *l, int64_t wait);

void link_ping(struct link *l)
{
    l->pings_out++;
    l->pinged = env_mono_ns(l->params->env);
    net_conn_send(&l->conn, SLICE_LIT("PING\r\n"));
}

/* Copies the current settings into the link. It runs at each read, so a reload takes effect with the peer's
 * next PING at the latest. */
static void follow_settings(struct link *l)
{
    const struct link_settings *now = link_settings_of(l->params);
    l->parser.max_control_line = now->max_control_line;
    l->conn.write_deadline = now->write_deadline;
    l->late_closes = now->late_closes;
}

static int64_t ping_interval(const struct link *l)
{
    int64_t wait = link_settings_of(l->params)->ping_interval, most = l->kind->ping_interval_max;
    return most > 0 && wait > most ? most : wait;
}

/* Returns whether recent traffic makes a PING unnecessary. A PING is still sent once an hour to measure the
 * round-trip time. */
static bool needs_no_ping(const struct link *l)
{
    int64_t now = l->conn.loop->now;
    return l->kind->skips_pings && l->dial == NULL && l->lively > 0 && now - l->lively < ping_interval(l) &&
           atomic_load_explicit(&l->rtt, memory_order_relaxed) > 0 && now - l->pinged < 3600 * NS_PER_SECOND;
}

static void on_ping_due(void *ctx)
{
    struct link *l = ctx;
    if (l->kind->held_since != NULL && l->kind->held_since(l, l->conn.loop->now - ping_interval(l))) {
        /* The rate limit has paused reading, so the peer's PINGs and PONGs are queued after its unread
         * messages. Neither side must consider the other stale. */
        l->pings_out = 0;
        net_conn_send(&l->conn, SLICE_LIT("PONG\r\n"));
        arm_ping(l, ping_interval(l));
        return;
    }
    if (needs_no_ping(l)) {
        arm_ping(l, ping_interval(l));
        return;
    }
    if (l->silent || l->pings_out >= link_settings_of(l->params)->ping_max) {
        link_refuse_stale(l, "Stale Connection");
        return;
    }
    link_ping(l);
    arm_ping(l, ping_interval(l));
}

/* The end of a link disarms its timers only once, so a closed link must arm none. */
static void arm_ping(struct link *l, int64_t wait)
{
    if (l->conn.closing)
        return;
    net_arm(l->conn.loop, &l->ping_timer, l->conn.loop->now + wait, on_ping_due, l);
}

/* Schedules the first PING. It comes early because it measures the round-trip time, and has jitter so that
 * servers do not all send it at once. */
static void begin_pinging(struct link *l)
{
    int64_t wait = ping_interval(l) < NS_PER_SECOND ? ping_interval(l) : NS_PER_SECOND;
    uint32_t random;
    env_random(l->params->env, &random, sizeof random);
    arm_ping(l, wait + wait / 5 * (random % 1000) / 1000);
}

void link_may_ping(struct link *l)
{
    if (l->silent && !l->conn.closing) {
        l->silent = false;
        begin_pinging(l);
    }
}

/* ---- compression ---- */

static void set_level(struct link *l, enum compression_mode level)
{
    atomic_store_explicit(&l->effective_compression, level, memory_order_relaxed);
    if (l->pack != NULL)
        s2_layer_set_plain(l->pack, level == COMPRESSION_PLAIN);
}

/* Sets the compression level from the round-trip time. A more distant peer gets a higher level. */
static void choose_level(struct link *l, int64_t rtt)
{
    set_level(l, compression_level(&l->compression, rtt));
}

bool link_negotiate_compression(struct link *l, slice theirs)
{
    enum compression_mode mode = compression_negotiate(l->offered_compression, theirs);
    if (mode == COMPRESSION_INVALID) {
        link_refuse(l, "Protocol Violation", "unsupported route compression mode \"%.*s\"",
                    LOG_SLICE(theirs));
        return false;
    }
    l->agreed = true;
    if (mode == COMPRESSION_AUTO)
        choose_level(l, env_mono_ns(l->params->env) - l->pinged);
    else
        atomic_store_explicit(&l->effective_compression, mode, memory_order_relaxed);
    return compression_possible(mode);
}

void link_start_compression(struct link *l)
{
    l->pack = s2_layer_new(atomic_load_explicit(&l->effective_compression, memory_order_relaxed) ==
                           COMPRESSION_PLAIN);
    if (l->pack == NULL) {
        link_close(l, "Write Error");
        return;
    }
    /* With WebSocket, the buffered input consists of frames, and only their contents are compressed. */
    l->input_is_compressed = l->conn.layer == NULL;
    net_conn_layer(&l->conn, l->pack);
}

void link_update_compression(struct link *l, const struct compression *c)
{
    enum compression_mode is = atomic_load_explicit(&l->effective_compression, memory_order_relaxed);
    l->compression = *c;
    if (is == COMPRESSION_UNSUPPORTED || is == c->mode)
        return;
    if (!compression_possible(is) || !compression_possible(c->mode) || c->mode == COMPRESSION_ACCEPT)
        link_close(l, "Client Closed");
    else if (c->mode == COMPRESSION_AUTO)
        choose_level(l, atomic_load_explicit(&l->rtt, memory_order_relaxed));
    else
        set_level(l, c->mode);
}

slice link_compression(const struct link *l)
{
    enum compression_mode own = l->offered_compression;
    if (own == COMPRESSION_UNSUPPORTED)
        return SLICE_EMPTY;
    return compression_text(own == COMPRESSION_AUTO || !l->agreed
                                ? own
                                : atomic_load_explicit(&l->effective_compression, memory_order_relaxed));
}

/* ---- messages from the peer ---- */

/* Adds to a counter that only one thread writes, so no atomic read-modify-write is needed. */
static void add(_Atomic uint64_t *n, uint64_t more)
{
    atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + more, memory_order_relaxed);
}

void link_count_in(struct link *l, size_t messages, size_t bytes)
{
    add(&l->in_msgs, messages);
    add(&l->in_bytes, bytes);
    struct delivery *d = delivery_on(l->params->delivery, l->conn.loop);
    add(&d->peer_in_msgs, messages);
    add(&d->peer_in_bytes, bytes);
}

static slice rebase_slice(slice s, const uint8_t *from, const uint8_t *to)
{
    return s.len == 0 ? SLICE_EMPTY : slice_make(to + (s.ptr - from), s.len);
}

/* Clones the message's control line, because the read buffer will move. Returns NULL on allocation
 * failure. */
static struct link_pending *keep_line(const struct codec_fabric_msg *m)
{
    struct link_pending *p = malloc(sizeof *p + m->line.len);
    if (p == NULL)
        return NULL;
    memcpy(p->text, m->line.ptr, m->line.len);
    p->body = NULL;
    p->msg = *m;
    p->msg.origin = rebase_slice(m->origin, m->line.ptr, p->text);
    p->msg.account = rebase_slice(m->account, m->line.ptr, p->text);
    p->msg.subject = rebase_slice(m->subject, m->line.ptr, p->text);
    p->msg.reply = rebase_slice(m->reply, m->line.ptr, p->text);
    p->msg.queues = rebase_slice(m->queues, m->line.ptr, p->text);
    return p;
}

/* Handles a complete message. Closing the link frees a pending `m`. */
static void deliver(struct link *l, const struct codec_fabric_msg *m, slice payload, struct body *body)
{
    struct delivery *d = delivery_on(l->params->delivery, l->conn.loop);
    link_count_in(l, 1, m->size);
    l->kind->on_message(l, m, payload, body);
    if (d->pacing.pause > 0 && !l->conn.closing)
        link_report_pace(l, d, m->account, m->subject);
}

/* Starts a message whose payload is incomplete. The rest of a large payload is read directly into a body. The
 * rest of a small one is read together with the input after it, which saves a read. */
static void begin_pending(struct link *l, const struct codec_fabric_msg *m, slice *in)
{
    l->pending = keep_line(m);
    if (l->pending != NULL && m->size < SINK_MIN)
        return;
    struct body *b = l->pending == NULL ? NULL : body_new((size_t)m->size + 2);
    if (b == NULL) {
        link_close(l, "Read Error");
        return;
    }
    l->pending->body = b;
    size_t have = in->len < m->size ? in->len : m->size;
    memcpy(b->bytes, in->ptr, have);
    *in = slice_from(*in, have);
    codec_fabric_payload_taken(&l->parser, have);
    if (have < m->size) {
        b->len = m->size;
        net_conn_sink(&l->conn, b, have);
    }
}

static void on_body_filled(struct net_conn *conn)
{
    struct link *l = link_of(conn);
    codec_fabric_payload_taken(&l->parser, codec_fabric_payload_left(&l->parser));
    l->pending->body->len = (size_t)l->pending->msg.size + 2;
    net_conn_sink(conn, NULL, 0);
}

static void end_pending(struct link *l, slice payload)
{
    struct link_pending *p = l->pending;
    if (p->body != NULL) {
        memcpy(p->body->bytes + p->msg.size, "\r\n", 2);
        payload = slice_make(p->body->bytes, p->msg.size);
    }
    deliver(l, &p->msg, payload, p->body);
    drop_pending(l);
}

/* ---- notes ---- */

#define NOTE_PREFIX "+OK MIDGE "

void link_send_note(struct link *l, struct touched *t, slice text)
{
    struct outbox *o = &l->conn.out;
    char line[LINK_NOTE_MAX];
    size_t len = (size_t)snprintf(line, sizeof line, NOTE_PREFIX "%.*s\r\n", LOG_SLICE(text));
    if (len >= sizeof line || strcspn(line, "\r\n") != len - 2)
        return;
    outbox_lock(o);
    uint8_t *at = o->state == OUTBOX_OPEN ? outbox_room(o, len) : NULL;
    if (at != NULL) {
        memcpy(at, line, len);
        outbox_put(o, len, t);
    } else {
        outbox_touch(o, t);
    }
    outbox_unlock(o);
}

void link_note_to_peer(struct delivery *d, struct delivery_peer *to, slice text)
{
    link_send_note(link_of_peer(to), &d->loop->touched, text);
}

/* A question about an account that this server does not know stays open. */
static void on_ask(struct link *l, slice words)
{
    struct origin unused;
    slice name = words;
    (void)link_note_word(&name);
    (void)link_note_word(&name);
    struct account *a = l->peer.kind == DELIVERY_LEAF
                            ? l->kind->account_of_run(l, SLICE_EMPTY, &unused)
                            : accounts_find(accounts_now(l->params->accounts), name);
    if (a != NULL)
        peer_streams_on_ask(delivery_on(l->params->delivery, l->conn.loop), &l->peer, a, words);
}

slice link_note_word(slice *words)
{
    size_t len = 0;
    while (len < words->len && words->ptr[len] > ' ')
        len++;
    slice word = slice_first(*words, len);
    *words = slice_from(*words, len + 1);
    return word;
}

/* The parser drops the text after +OK as it arrives, so it must not see a note before its end. */
static bool is_partial_note(slice in)
{
    return in.len > 0 && in.ptr[0] == '+' && in.len < LINK_NOTE_MAX && memchr(in.ptr, '\n', in.len) == NULL;
}

static void on_ok(struct link *l, slice line)
{
    if (!slice_starts(line, SLICE_LIT(NOTE_PREFIX)) || (l->dial == NULL && !l->received_connect))
        return;
    slice words = slice_from(line, sizeof NOTE_PREFIX - 1), verb = link_note_word(&words);
    while (words.len > 0 && words.ptr[words.len - 1] < ' ')
        words.len--;
    if (slice_eq_str(verb, "PACE"))
        link_on_pace_note(l, words);
    else if (slice_eq_str(verb, "ASK"))
        on_ask(l, words);
    else if (slice_eq_str(verb, "TELL"))
        peer_streams_on_tell(delivery_on(l->params->delivery, l->conn.loop), &l->peer, words);
    else if (l->kind->on_note != NULL)
        l->kind->on_note(l, verb, words);
}

/* ---- lines ---- */

static void on_message(struct link *l, const struct codec_fabric_msg *m, slice *in)
{
    if (link_is_too_large(l, m)) {
        link_refuse(l, "Maximum Message Payload Exceeded", "Maximum Payload Violation");
        return;
    }
    if (!m->payload_complete) {
        begin_pending(l, m, in);
        return;
    }
    deliver(l, m, m->payload, NULL);
}

static void on_err(struct link *l, slice text)
{
    link_log(l, LOG_ERR, "%s Error %.*s", l->kind->name, LOG_SLICE(text));
    if (l->kind->on_err != NULL)
        l->kind->on_err(l, text);
    else
        link_close(l, "Parse Error");
}

static void on_pong(struct link *l)
{
    int64_t rtt = env_mono_ns(l->params->env) - l->pinged;
    l->pings_out = 0;
    atomic_store_explicit(&l->rtt, rtt, memory_order_relaxed);
    if (l->pack != NULL && l->compression.mode == COMPRESSION_AUTO)
        choose_level(l, rtt);
}

static void on_event(struct link *l, const struct codec_fabric_event *e, slice *in)
{
    if (e->kind != CODEC_FABRIC_PONG)
        l->lively = l->conn.loop->now;
    switch (e->kind) {
    case CODEC_FABRIC_CONNECT:
        l->kind->on_connect(l, e->text);
        break;
    case CODEC_FABRIC_INFO:
        l->kind->on_info(l, e->text);
        break;
    case CODEC_FABRIC_PING:
        net_conn_send(&l->conn, SLICE_LIT("PONG\r\n"));
        break;
    case CODEC_FABRIC_PONG:
        on_pong(l);
        if (l->kind->on_pong != NULL)
            l->kind->on_pong(l);
        break;
    case CODEC_FABRIC_ERR:
        on_err(l, e->text);
        break;
    case CODEC_FABRIC_SUB:
    case CODEC_FABRIC_UNSUB:
        l->kind->on_interest(l, &e->interest, e->kind == CODEC_FABRIC_SUB);
        break;
    case CODEC_FABRIC_MSG:
        on_message(l, &e->msg, in);
        break;
    case CODEC_FABRIC_PAYLOAD:
        end_pending(l, e->payload);
        break;
    case CODEC_FABRIC_ACCOUNT_ADD:
    case CODEC_FABRIC_ACCOUNT_DEL:
        if (l->kind->on_account != NULL)
            l->kind->on_account(l, e->text, e->kind == CODEC_FABRIC_ACCOUNT_ADD);
        break;
    case CODEC_FABRIC_OK:
    case CODEC_FABRIC_IGNORED:
        break;
    }
}

static void on_error(struct link *l, const struct codec_fabric_event *e)
{
    if (e->error.kind == CODEC_FABRIC_UNKNOWN_OP) {
        link_refuse(l, "Protocol Violation", "Unknown Protocol Operation");
    } else if (e->error.kind == CODEC_FABRIC_MAX_CONTROL_LINE) {
        link_refuse(l, "Maximum Control Line Exceeded", "maximum control line exceeded");
    } else {
        link_log(l, LOG_ERR, "%s", codec_fabric_error_text(e->error.kind));
        link_close(l, "Protocol Violation");
    }
}

/* Returns whether the peer may send the next line, and refuses the login if not. An accepted peer must begin
 * with CONNECT, or with an INFO that negotiates compression. */
static bool check_connect_is_first(struct link *l, slice in)
{
    if (l->dial != NULL || l->received_connect || in.len == 0 || in.ptr[0] == 'C' || in.ptr[0] == 'c')
        return true;
    if (l->kind->compresses_first && !l->agreed && compression_possible(l->offered_compression) &&
        (in.ptr[0] == 'I' || in.ptr[0] == 'i'))
        return true;
    link_refuse_login(l, SLICE_EMPTY);
    return false;
}

/* Passes the input after the line that started compression to the compression layer. Returns false if it has
 * closed the link. */
static bool feed_decompressor(struct link *l, slice in)
{
    l->input_is_compressed = false;
    if (!s2_layer_feed(l->pack, in)) {
        link_close(l, "Read Error");
        return false;
    }
    net_conn_read_buffered(&l->conn);
    return true;
}

/* Logs a received line at trace level. The arguments of CONNECT are omitted because they contain
 * credentials. */
static void trace(const struct link *l, const uint8_t *line, const struct codec_fabric_event *e)
{
    if (!log_enabled(l->params->log, LOG_TRC) || e->kind == CODEC_FABRIC_PAYLOAD)
        return;
    size_t n = 0;
    while (line[n] != '\r' && line[n] != '\n')
        n++;
    bool secret = e->kind == CODEC_FABRIC_CONNECT;
    link_log(l, LOG_TRC, "<<- [%.*s]", secret ? (int)strlen("CONNECT") : (int)(n < 900 ? n : 900),
             (const char *)line);
}

static bool is_interest(const struct codec_fabric_event *e)
{
    return e->kind == CODEC_FABRIC_SUB || e->kind == CODEC_FABRIC_UNSUB;
}

/* Reads the next interest lines of `in` with a copy of the parser and prefetches for them, so that their
 * cache misses overlap. Returns the end of those lines. */
static __attribute__((noinline)) const uint8_t *read_ahead(struct link *l, slice in)
{
    struct codec_fabric parser = l->parser;
    struct codec_fabric_event e;
    /* RS+, RS-, LS+ and LS- are the verbs with this second letter. */
    for (int i = 0; i < SUBLIST_PREFETCH_RUN && in.len > 1 && in.ptr[1] == 'S'; i++) {
        if (codec_fabric_next(&parser, &in, &e) != CODEC_EVENT || !is_interest(&e))
            break;
        l->kind->prefetch_interest(l, &e.interest);
    }
    return in.ptr;
}

/* Returns whether the next event of `in` may be handled now. A copy of the parser looks at it. */
static __attribute__((noinline)) bool admits_next(struct link *l, slice in)
{
    struct codec_fabric parser = l->parser;
    struct codec_fabric_event e;
    if (codec_fabric_next(&parser, &in, &e) != CODEC_EVENT)
        return true;
    if (e.kind == CODEC_FABRIC_PAYLOAD)
        return l->kind->admits(l, &l->pending->msg);
    return e.kind != CODEC_FABRIC_MSG || !e.msg.payload_complete || link_is_too_large(l, &e.msg) ||
           l->kind->admits(l, &e.msg);
}

static size_t on_bytes(struct net_conn *conn, slice all)
{
    struct link *l = link_of(conn);
    slice in = all;
    atomic_store_explicit(&l->last, env_wall_ns(l->params->env), memory_order_relaxed);
    if (l->raw != NULL) {
        size_t used = l->raw(l, in);
        if (l->raw != NULL || conn->closing || conn->layer != NULL)
            return used;
        in = slice_from(in, used);
    }
    const uint8_t *prefetched = in.ptr;
    struct delivery *d = delivery_on(l->params->delivery, conn->loop);
    struct run_tries tries = RUN_TRIES_INIT;
    follow_settings(l);
    delivery_begin_read(d);
    while (!conn->closing && conn->sink == NULL && conn->parked == 0) {
        struct codec_fabric_event e;
        if (delivery_yields(d, conn, in) || (l->rate_limited && !admits_next(l, in)))
            break;
        if (codec_fabric_at_verb(&l->parser) && (!check_connect_is_first(l, in) || is_partial_note(in)))
            break;
        if (run_is_due(&tries) && in.len > 0) {
            run_tried(&tries, link_receive_run(l, d, &in));
            continue;
        }
        const uint8_t *line = in.ptr;
        bool begins = codec_fabric_at_verb(&l->parser);
        enum codec_rc rc = codec_fabric_next(&l->parser, &in, &e);
        if (rc == CODEC_MORE)
            break;
        if (rc == CODEC_ERROR) {
            on_error(l, &e);
            break;
        }
        if (begins)
            trace(l, line, &e);
        if (is_interest(&e) && in.ptr >= prefetched)
            prefetched = read_ahead(l, in);
        if (e.kind == CODEC_FABRIC_OK)
            on_ok(l, slice_make(line, (size_t)(in.ptr - line)));
        on_event(l, &e, &in);
        tries.singles += e.kind == CODEC_FABRIC_MSG;
        if (l->input_is_compressed && !conn->closing)
            return feed_decompressor(l, in) ? all.len : 0;
    }
    return (size_t)(in.ptr - all.ptr);
}

/* ---- messages to the peer ---- */

/* A peer closes the link for a longer line than its limit, which is taken to be the same as this server's. */
static bool is_too_long(const struct link *l, size_t line)
{
    const size_t frame = sizeof "RMSG \r\n" - 1;
    return line > (size_t)CODEC_FABRIC_LINE_LIMIT + frame &&
           line - frame > link_settings_of(l->params)->max_control_line;
}

/* Returns false, with nothing written, on allocation failure or if the line cannot be encoded or is too long.
 * The peer would read a payload without its line as protocol. */
static bool write_frame(struct link *l, struct touched *t, const struct codec_fabric_event *e, size_t line,
                        struct message *m)
{
    struct outbox *o = &l->conn.out;
    struct body *shared = message_share(m);
    size_t size = message_size(m);
    uint8_t *at = outbox_room(o, line + (shared != NULL ? 0 : size + 2));
    if (at == NULL) {
        outbox_touch(o, t);
        return false;
    }
    size_t n = codec_fabric_encode(l->kind->dialect, e, at, line);
    if (n == 0 || is_too_long(l, n))
        return false;
    if (shared == NULL) {
        if (m->hdr.len > 0)
            memcpy(at + n, m->hdr.ptr, m->hdr.len);
        if (m->data.len > 0)
            memcpy(at + n + m->hdr.len, m->data.ptr, m->data.len);
        at[n + size] = '\r';
        at[n + size + 1] = '\n';
        n += size + 2;
    }
    outbox_put(o, n, t);
    if (shared != NULL)
        outbox_put_body(o, shared, m->hdr.len > 0 ? m->hdr.ptr : m->data.ptr, size + 2, t);
    o->msgs++;
    o->bytes += size;
    return true;
}

size_t link_send(struct link *l, struct delivery *d, const struct codec_fabric_event *e, struct message *m)
{
    struct outbox *o = &l->conn.out;
    outbox_lock(o);
    bool sent =
        o->state == OUTBOX_OPEN && write_frame(l, &d->loop->touched, e, codec_fabric_msg_room(&e->msg), m);
    bool invalid = !sent && o->state == OUTBOX_OPEN;
    size_t waits = sent ? o->pending : 0;
    if (sent)
        link_charge_pace(l, d, &e->msg);
    outbox_unlock(o);
    if (sent) {
        add(&d->peer_out_msgs, 1);
        add(&d->peer_out_bytes, message_size(m));
    } else if (invalid) {
        log_limited(l->params->log, LOG_WRN,
                    "A message was not sent to another server: its subject, reply or account has white "
                    "space, or they are too long");
    }
    return waits;
}

size_t link_send_run(struct link *l, struct delivery *d, struct account *a, slice name,
                     struct message_run run, size_t *pending)
{
    struct outbox *o = &l->conn.out;
    struct account_peer_cell *cell = link_account_cell(l, d, a);
    struct codec_fabric_event e = {.kind = CODEC_FABRIC_MSG, .msg = {.account = name}};
    const enum codec_fabric_verb plain = l->kind->dialect == CODEC_LEAF ? CODEC_VERB_LMSG : CODEC_VERB_RMSG;
    struct message m = {0};
    size_t sent = 0, bytes = 0;
    outbox_lock(o);
    for (; sent < run.count && o->state == OUTBOX_OPEN; sent++) {
        const struct run_item *item = &run.items[sent];
        e.verb = item->hdr_size > 0 ? CODEC_VERB_HMSG : plain;
        e.msg.subject = item->subject;
        e.msg.reply = item->reply;
        e.msg.size = (uint32_t)item->payload.len;
        e.msg.hdr_size = (uint32_t)item->hdr_size;
        m.data = item->payload; /* It is too small to get a shared body. */
        if (!write_frame(l, &d->loop->touched, &e, codec_fabric_msg_room(&e.msg), &m))
            break;
        bytes += item->payload.len;
        if (l->heard != NULL || item->payload.len >= LINK_LARGE_REQUEST)
            link_charge_pace(l, d, &e.msg);
    }
    *pending = o->pending;
    outbox_unlock(o);
    add(&d->peer_out_msgs, sent);
    add(&d->peer_out_bytes, bytes);
    account_add(&cell->out_msgs, sent);
    account_add(&cell->out_bytes, bytes);
    return sent;
}

/* ---- the transport ---- */

static void on_down(struct net_conn *conn, enum net_down why, int err)
{
    static const char *const reasons[] = {
        [NET_DOWN_EOF] = "Client Closed",     [NET_DOWN_READ] = "Read Error",
        [NET_DOWN_WRITE] = "Write Error",     [NET_DOWN_TOO_MUCH] = "Write Error",
        [NET_DOWN_NO_MEMORY] = "Write Error", [NET_DOWN_SHUTDOWN] = "Server Shutdown"};
    (void)err;
    link_close(link_of(conn), reasons[why]);
}

/* Handles a missed write deadline. The link stays open if some bytes were written, unless `late_closes` is
 * set. */
static void on_write_deadline(struct net_conn *conn, size_t chunks, size_t bytes, bool wrote)
{
    (void)chunks;
    (void)bytes;
    struct link *l = link_of(conn);
    atomic_fetch_add(l->params->slow_count, 1);
    if (!wrote || l->late_closes)
        link_close(l, "Slow Consumer (Write Deadline)");
}

static void on_caught_up(struct net_conn *conn, int64_t took_ns, size_t chunks, size_t bytes)
{
    (void)took_ns;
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

void link_request_liveness_check(struct link *l, struct touched *t)
{
    struct outbox *o = &l->conn.out;
    atomic_store(&l->doubted, true);
    outbox_lock(o);
    o->attention = true;
    outbox_touch(o, t);
    outbox_unlock(o);
}

static void end_liveness_check(void *ctx)
{
    struct link *l = ctx;
    if (atomic_load_explicit(&l->last, memory_order_relaxed) == l->last_when_doubted)
        link_refuse_stale(l, "Stale Connection");
    else
        arm_ping(l, ping_interval(l));
    l->last_when_doubted = 0;
}

/* Sends the PING of a liveness check and arms its timeout. A further request during the check must not
 * postpone that timeout. */
static void begin_liveness_check(struct link *l)
{
    struct net_loop *loop = l->conn.loop;
    if (l->last_when_doubted != 0 || l->conn.closing || l->conn.parked > 0)
        return;
    l->last_when_doubted = atomic_load_explicit(&l->last, memory_order_relaxed);
    link_ping(l);
    if (!l->conn.closing)
        net_arm(loop, &l->ping_timer, loop->now + LIVENESS_TIMEOUT + 2 * atomic_load(&l->rtt),
                end_liveness_check, l);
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
        begin_liveness_check(l);
}

/* ---- TLS ---- */

static bool is_pinned(const struct link *l)
{
    char pin[65];
    const struct link_settings *w = link_settings_of(l->params);
    if (l->to_proxy)
        return true;
    if (l->dial != NULL && l->params->tls != NULL && !net_tls_is_pinned(l->params->tls, l->conn.tls))
        return false;
    if (w->pin_count == 0)
        return true;
    if (l->conn.tls == NULL || !net_tls_peer_pin(l->conn.tls, pin))
        return false;
    for (size_t i = 0; i < w->pin_count; i++) {
        if (slice_eq_str(w->pins[i], pin))
            return true;
    }
    return false;
}

bool link_stays_trusted(struct link *l, struct net_tls_context *tls)
{
    if (l->to_proxy || net_tls_is_trusted(tls, l->conn.tls))
        return true;
    link_log(l, LOG_ERR, "Closing the connection: " NET_TLS_DISTRUSTED);
    link_close(l, "TLS Handshake Failure");
    return false;
}

bool link_stays_pinned(struct link *l)
{
    bool stays = is_pinned(l);
    if (!stays)
        link_close(l, "TLS Handshake Failure");
    return stays && link_stays_trusted(l, l->params->tls);
}

static void on_secured(struct net_conn *conn, const char *error)
{
    struct link *l = link_of(conn);
    if (error == NULL && !is_pinned(l))
        error = "certificate not pinned";
    if (error != NULL && l->to_proxy) {
        char text[NET_TLS_ERROR_MAX + 40];
        snprintf(text, sizeof text, "proxy TLS handshake failed: %s", error);
        link_give_up(l, text);
        return;
    }
    if (error != NULL) {
        /* Load balancers probe the leaf node port without TLS, so that failure is logged only at debug
         * level. */
        bool probe = l->kind->delivery == DELIVERY_LEAF && strcmp(error, NET_TLS_NO_TLS) == 0;
        link_log(l, probe ? LOG_DBG : LOG_ERR, "TLS %s handshake error: %s", l->kind->tls_name, error);
        link_close(l, "TLS Handshake Failure");
        return;
    }
    link_log(l, LOG_DBG, "TLS handshake complete");
    link_log(l, LOG_DBG, "TLS version %s, cipher suite %s", net_tls_version(conn->tls),
             net_tls_cipher(conn->tls));
    if (l->auth_timeout_tls_only)
        link_authenticated(l);
    if (l->kind->tls_first)
        l->kind->begin(l);
    else
        l->kind->secured(l);
}

void link_secure(struct link *l, struct net_tls_context *tls, slice first)
{
    char host[256], name[256];
    link_log(l, LOG_DBG, "Starting TLS %s %s handshake", l->kind->tls_name,
             l->dial == NULL ? "server" : "client");
    if (l->dial == NULL) {
        net_conn_tls(&l->conn, tls, first);
        return;
    }
    snprintf(host, sizeof host, "%.*s", LOG_SLICE(dial_url(l->dial)->host));
    if (l->params->tls_name.len > 0 && net_addr_is_literal(host)) {
        snprintf(name, sizeof name, "%.*s", LOG_SLICE(l->params->tls_name));
        net_conn_tls_dial_address(&l->conn, tls, first, name, host);
    } else {
        net_conn_tls_dial(&l->conn, tls, first, host);
    }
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

static const struct net_conn_handler handler = {.bytes = on_bytes,
                                                .sunk = on_body_filled,
                                                .secured = on_secured,
                                                .attention = on_attention,
                                                .down = on_down,
                                                .late = on_write_deadline,
                                                .caught_up = on_caught_up,
                                                .closed = on_closed,
                                                .free = on_free};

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
    struct link *l = aligned_alloc(OUTBOX_ALIGN, size);
    if (l != NULL)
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
    follow_settings(l);
    l->silent = l->silent || compression_possible(l->offered_compression);
    bool secure = params->tls != NULL && kind->tls_first;
    int64_t timeout =
        params->auth_timeout > 0 ? params->auth_timeout : link_settings_of(params)->auth_timeout;
    if (secure || !l->auth_timeout_tls_only)
        net_arm(loop, &l->auth_timer, loop->now + timeout, on_auth_timeout, l);
    if (l->silent)
        arm_ping(l, duration_times(ping_interval(l), (int64_t)link_settings_of(params)->ping_max + 1));
    else
        begin_pinging(l);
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
    if (l == NULL) {
        env_pipe_close(pipe, true);
        return false;
    }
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
    if (l == NULL || !websocket_upgrade_complete(d, r, &l->conn, &handler, SIZE_MAX)) {
        free(l);
        return false;
    }
    l->needs_secret = r->needs_secret;
    begin(l, kind, params, owner, number, NULL);
    return true;
}
