/* Parses the peer's input, and passes each protocol line to the callbacks of the link_kind. */
#include "fabric/link/link_private.h"

#include "base/must.h"
#include "delivery/train.h"
#include "fabric/link/s2_layer_private.h"
#include "client/host.h"

#include <stdlib.h>

#define SINK_MIN 8192 /* Payloads of at least this many bytes are read directly into a body. */

/* ---- messages ---- */

void link_free_incomplete_message(struct link *l)
{
    net_conn_sink(&l->conn, NULL, 0);
    if (l->pending != NULL)
        body_drop(l->pending->body);
    free(l->pending);
    l->pending = NULL;
}

void link_count_in(struct link *l, size_t messages, size_t bytes)
{
    counter_add(&l->in_msgs, messages);
    counter_add(&l->in_bytes, bytes);
    struct delivery *d = delivery_on(l->params->delivery, l->conn.loop);
    counter_add(&d->peer_in_msgs, messages);
    counter_add(&d->peer_in_bytes, bytes);
}

static slice rebase_slice(slice s, const uint8_t *from, const uint8_t *to)
{
    return s.len == 0 ? SLICE_EMPTY : slice_make(to + (s.ptr - from), s.len);
}

/* Clones the message's control line, because the read buffer will move. */
static struct link_pending *clone_control_line(const struct codec_fabric_msg *m)
{
    struct link_pending *p = must_malloc(sizeof *p + m->line.len);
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
    l->pending = clone_control_line(m);
    if (m->size < SINK_MIN)
        return;
    struct body *b = body_new((size_t)m->size + 2);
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

void link_on_payload_received(struct net_conn *conn)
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
    link_free_incomplete_message(l);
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
        link_on_pong(l);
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
    for (int i = 0; i < SUBLIST_PREFETCH_MAX && in.len > 1 && in.ptr[1] == 'S'; i++) {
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

size_t link_on_bytes(struct net_conn *conn, slice all)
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
    struct train_tries tries = TRAIN_TRIES_INIT;
    link_apply_new_settings(l);
    delivery_begin_read(d);
    while (!conn->closing && conn->sink == NULL && conn->parked == 0) {
        struct codec_fabric_event e;
        if (delivery_yields(d, conn, in) || (l->rate_limited && !admits_next(l, in)))
            break;
        if (codec_fabric_at_verb(&l->parser) && (!check_connect_is_first(l, in) || link_is_partial_note(in)))
            break;
        if (train_is_attempt_due(&tries) && in.len > 0) {
            train_record_attempt(&tries, link_receive_train(l, d, &in));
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
            link_on_ok_line(l, slice_make(line, (size_t)(in.ptr - line)));
        on_event(l, &e, &in);
        tries.singles += e.kind == CODEC_FABRIC_MSG;
        if (l->input_is_compressed && !conn->closing)
            return feed_decompressor(l, in) ? all.len : 0;
    }
    return (size_t)(in.ptr - all.ptr);
}
