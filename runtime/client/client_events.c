#include "client/client_principal.h"
#include "client/client_private.h"
#include "base/memory_budget.h"
#include "base/must.h"
#include "delivery/train.h"

#include <midge/info.h>
#include <stdlib.h>

#define SINK_MIN           8192     /* payloads from here on are read straight into a body */
#define STALL_BUDGET       10000000 /* ns that one read may be held back in all */
#define REST_READ          32768    /* bytes of a read after which a client may rest */
#define SNIPPET            32       /* bytes of the stream shown in an error */
#define STALL_WORTH_A_LINE 5000000  /* ns */

/* ---- a PUB whose payload is not all there ---- */

static slice moved(slice s, const uint8_t *from, const uint8_t *to)
{
    return s.len == 0 ? SLICE_EMPTY : slice_make(to + (s.ptr - from), s.len);
}

/* Keep the line: the read buffer will move. */
static struct pending_pub *keep_line(const struct codec_client_pub *pub)
{
    struct pending_pub *p = must_malloc(sizeof *p + pub->line.len);
    const uint8_t *from = pub->line.ptr;
    p->body = NULL;
    p->skip = false;
    if (pub->line.len > 0)
        memcpy(p->text, from, pub->line.len);
    p->pub = *pub;
    p->pub.line.ptr = p->text;
    p->pub.subject = moved(pub->subject, from, p->text);
    p->pub.reply = moved(pub->reply, from, p->text);
    p->pub.size_text = moved(pub->size_text, from, p->text);
    p->pub.hdr_text = moved(pub->hdr_text, from, p->text);
    return p;
}

static void drop_pending(struct client *c)
{
    if (c->pending == NULL)
        return;
    body_drop(c->pending->body);
    free(c->pending);
    c->pending = NULL;
}

static void out_of_memory(struct client *c)
{
    client_log(c, LOG_ERR, "out of memory");
    client_close(c, CLOSE_PROTOCOL);
}

static __attribute__((noinline)) void begin_pending(struct client *c, const struct codec_client_pub *pub,
                                                    slice *in)
{
    c->pending = keep_line(pub);
    if (pub->size < SINK_MIN)
        return;
    struct body *b = body_new((size_t)pub->size + 2);
    if (b == NULL) {
        out_of_memory(c);
        return;
    }
    c->pending->body = b;
    size_t have = in->len < pub->size ? in->len : pub->size;
    memcpy(b->bytes, in->ptr, have);
    *in = slice_from(*in, have);
    codec_client_payload_taken(&c->parser, have);
    /* The sink takes the payload alone; its CRLF goes through the parser, which checks it. */
    if (have < pub->size) {
        b->len = pub->size;
        net_conn_sink(&c->conn, b, have);
    }
}

void client_sunk(struct net_conn *conn)
{
    struct client *c = client_of(conn);
    size_t size = c->pending->pub.size;
    codec_client_payload_taken(&c->parser, codec_client_payload_left(&c->parser));
    c->pending->body->len = size + 2;
    net_conn_sink(conn, NULL, 0);
}

static void end_pending(struct client *c, slice payload)
{
    struct pending_pub *p = c->pending;
    if (p->body != NULL) {
        memcpy(p->body->bytes + p->pub.size, "\r\n", 2);
        payload = slice_make(p->body->bytes, p->pub.size);
    }
    client_trace_payload(c, "<<-", payload, p->pub.hdr_size);
    client_publish(c, &p->pub, payload, p->body);
    drop_pending(c);
}

static inline void on_pub(struct client *c, const struct codec_client_event *ev, slice *in)
{
    const struct codec_client_pub *pub = &ev->pub;
    const bool tracing = client_tracing(c);
    static const char *const verbs[] = {[CODEC_CLIENT_PUB] = "PUB", [CODEC_CLIENT_HPUB] = "HPUB"};
    if (ev->kind != CODEC_CLIENT_HMSG) {
        if (tracing)
            client_trace_in(c, verbs[ev->kind], pub->line);
        if (!client_pub_line_is_plain(c, pub) &&
            !client_pub_line(c, pub, pub->payload_complete ? pub->payload : *in))
            return;
    }
    if (!pub->payload_complete) {
        begin_pending(c, pub, in);
        return;
    }
    if (tracing)
        client_trace_payload(c, "<<-", pub->payload, pub->hdr_size);
    client_publish(c, pub, pub->payload, NULL);
}

/* ---- errors of the stream ---- */

/* Ends the connection, and says why in Go's order. `carried`: bytes that an earlier read left; Go counts from
 * the start of the present one. */
static void on_error(struct client *c, const struct codec_client_event *ev, size_t carried)
{
    uint64_t at = ev->error.offset - c->consumed;
    static const struct {
        const char *verb, *text;
    } faults[] = {
        [CODEC_CLIENT_PUB_ARGS] = {"PUB", "processPub Parse Error"},
        [CODEC_CLIENT_PUB_SIZE] = {"PUB", "processPub Bad or Missing Size"},
        [CODEC_CLIENT_HPUB_ARGS] = {"HPUB", "processHeaderPub Parse Error"},
        [CODEC_CLIENT_HPUB_HDR_SIZE] = {"HPUB", "processHeaderPub Bad or Missing Header Size"},
        [CODEC_CLIENT_HPUB_TOTAL_SIZE] = {"HPUB", "processHeaderPub Bad or Missing Total Size"},
        [CODEC_CLIENT_HPUB_HDR_GT_TOTAL] = {"HPUB", "processHeaderPub Header Size larger then TotalSize"},
        [CODEC_CLIENT_SUB_ARGS] = {"SUB", "processSub Parse Error"},
        [CODEC_CLIENT_UNSUB_ARGS] = {"UNSUB", "processUnsub Parse Error"},
    };
    char quoted[CLIENT_QUOTE_MAX];
    slice rest = ev->fault.rest;
    switch ((enum codec_client_error)ev->error.kind) {
    case CODEC_CLIENT_UNKNOWN_OP:
        client_err(c, "Unknown Protocol Operation");
        /* Go shows up to 32 bytes, and leaves out the last byte of the read when fewer remain. */
        rest = slice_first(rest, rest.len > SNIPPET ? SNIPPET : rest.len > 0 ? rest.len - 1 : 0);
        client_quote(rest, quoted);
        client_log(c, LOG_ERR, "Client parser ERROR, state=%d, i=%llu: proto='%s...'", ev->fault.state,
                   (unsigned long long)(at > carried ? at - carried : 0), quoted);
        break;
    case CODEC_CLIENT_MAX_CONTROL_LINE:
        client_err(c, "maximum control line exceeded");
        client_close(c, CLOSE_MAX_CONTROL_LINE);
        client_log(c, LOG_ERR, "maximum control line exceeded");
        break;
    case CODEC_CLIENT_HEADERS_NOT_SUPPORTED:
        client_trace_in(c, "HPUB", ev->fault.arg);
        client_log(c, LOG_ERR, "message headers not supported");
        break;
    default:
        client_trace_in(c, faults[ev->error.kind].verb, ev->fault.arg);
        client_quote(ev->fault.arg, quoted);
        client_log(c, LOG_ERR, "%s: %s", faults[ev->error.kind].text, quoted);
        break;
    }
    client_close(c, CLOSE_PROTOCOL);
}

/* Read as a server's INFO, and ignored. */
static void on_info(struct client *c, slice json)
{
    struct codec_info info = {0};
    struct codec_json_error error;
    char why[CODEC_JSON_ERROR_MAX];
    size_t room = 4 * json.len + 1024;
    void *strings = must_malloc(room);
    struct codec_arena arena = codec_arena_on(strings, room);
    if (!codec_info_read(&info, json, &arena, &error)) {
        codec_json_error_text(&error, json, why);
        client_log(c, LOG_ERR, "%s", why);
        client_close(c, CLOSE_PROTOCOL);
    }
    free(strings);
}

/* ---- dispatch ---- */

static __attribute__((noinline)) void on_event(struct client *c, const struct codec_client_event *ev,
                                               slice *in)
{
    switch (ev->kind) {
    case CODEC_CLIENT_PUB:
    case CODEC_CLIENT_HPUB:
    case CODEC_CLIENT_HMSG:
        on_pub(c, ev, in);
        break;
    case CODEC_CLIENT_PAYLOAD:
        end_pending(c, ev->payload);
        break;
    case CODEC_CLIENT_SUB:
        client_trace_in(c, "SUB", ev->sub.line);
        client_sub(c, &ev->sub);
        break;
    case CODEC_CLIENT_UNSUB:
        client_trace_in(c, "UNSUB", ev->unsub.line);
        client_unsub(c, &ev->unsub);
        break;
    case CODEC_CLIENT_PING:
        client_trace_in(c, "PING", SLICE_EMPTY);
        client_ping(c);
        break;
    case CODEC_CLIENT_PONG:
        client_trace_in(c, "PONG", SLICE_EMPTY);
        client_pong(c);
        break;
    case CODEC_CLIENT_CONNECT:
        client_connect(c, ev->text);
        break;
    case CODEC_CLIENT_INFO:
        on_info(c, ev->text);
        break;
    case CODEC_CLIENT_OK:
        break;
    case CODEC_CLIENT_ERR:
        CLIENT_LOG_PARTS(c, LOG_ERR, SLICE_LIT("Client Error "), ev->text);
        client_close(c, CLOSE_PARSE);
        break;
    }
}

/* A consumer is nearly full: hold this publisher back before its next message, within the read's budget. */
static __attribute__((noinline)) void stall(struct client *c)
{
    int64_t wait = c->origin.stall < c->stall_budget ? c->origin.stall : c->stall_budget;
    c->origin.stall = 0;
    /* The rest of the read could exceed the memory limit before any outbox is written or closed. */
    if (wait <= 0 && memory_budget_pressure(c->host->env->memory) == MEMORY_EXHAUSTED)
        net_conn_pause(&c->conn, c->conn.loop->now);
    if (wait <= 0)
        return;
    c->stall_budget -= wait;
    c->stalls++;
    counter_add(&client_loop(c)->counters.stalled, 1);
    char text[CODEC_DURATION_TEXT];
    client_log(c, LOG_DBG, "Timed out of fast producer stall (%s)", client_duration(wait, text));
    net_conn_pause(&c->conn, c->conn.loop->now + wait);
}

__attribute__((noinline)) void client_keep_pace(struct client *c, struct pacing *p)
{
    int64_t pause = p->pause;
    p->pause = 0;
    if (c->conn.closing)
        return;
    c->stalls++;
    counter_add(&client_loop(c)->counters.stalled, 1);
    net_conn_pause(&c->conn, c->conn.loop->now + pause);
}

static inline void apply_backpressure(struct client *c, struct delivery *d)
{
    if (c->origin.stall > ORIGIN_PACING_NS)
        stall(c);
    if (d->pacing.pause >= PACING_PAUSE_MIN)
        client_keep_pace(c, &d->pacing);
}

void client_apply_backpressure(struct client *c)
{
    c->stall_budget = STALL_BUDGET;
    apply_backpressure(c, client_delivery(c));
    c->origin.stall = 0;
}

static bool may_go_on(const struct client *c)
{
    return !c->conn.closing && c->conn.parked == 0 && c->stage == STAGE_OPEN && c->conn.sink == NULL;
}

/* It is a little ahead of who takes its messages. Nobody is told: there is no slow consumer. */
static void rest(struct client *c, size_t read)
{
    int64_t until = c->conn.loop->now + c->origin.stall;
    c->origin.stall = 0;
    if (read >= REST_READ && may_go_on(c))
        net_conn_pause(&c->conn, until);
}

/* The bytes are what a stall or a job left over, not a new read. */
static bool is_leftover(const struct net_conn *conn, slice all)
{
    return conn->spill_len > 0 && all.ptr == conn->spill;
}

/* A new read: its stall budget, and a word about the last one's. */
static void begin_read(struct client *c)
{
    char text[CODEC_DURATION_TEXT];
    int64_t stalled = STALL_BUDGET - c->stall_budget;
    if (c->stall_budget != 0 && stalled >= STALL_WORTH_A_LINE)
        log_limited_key(c->host->log, LOG_WRN, slice_str("producer stalled"),
                        "%s - Producer was stalled for a total of %s", c->label,
                        client_duration(stalled, text));
    c->stall_budget = STALL_BUDGET;
}

/* Returns whether the next event of `in` may be handled now. A copy of the parser looks at it, so a publish
 * that must wait for the rate limit or for the close stays unread. It counts only when its payload is
 * complete. */
static __attribute__((noinline)) bool admits_next(struct client *c, slice in)
{
    struct codec_client parser = c->parser;
    struct codec_client_event ev;
    if (codec_client_next(&parser, &in, &ev) != CODEC_EVENT)
        return true;
    bool is_pub = ev.kind == CODEC_CLIENT_PUB || ev.kind == CODEC_CLIENT_HPUB || ev.kind == CODEC_CLIENT_HMSG;
    if (is_pub ? !ev.pub.payload_complete || ev.pub.size > c->principal.max_payload
               : ev.kind != CODEC_CLIENT_PAYLOAD)
        return true;
    const struct codec_client_pub *pub = is_pub ? &ev.pub : &c->pending->pub;
    if (c->principal.rate != NULL &&
        !principal_take_free_ack(&c->principal, &c->conn.out, pub->subject, pub->reply, pub->size) &&
        !client_within_rate(c, pub->size))
        return false;
    return c->retired_at == 0 || client_retiring_admits(c, pub);
}

size_t client_bytes(struct net_conn *conn, slice all)
{
    struct client *c = client_of(conn);
    if (c->stage != STAGE_OPEN)
        return client_sniff(c, all);
    if (c->speech != NULL)
        return c->speech->bytes(c, all);
    if (!client_gate(c, all))
        return 0;
    slice in = all;
    const uint8_t *prefetched = in.ptr;
    if (!is_leftover(conn, all))
        begin_read(c);
    struct delivery *d = client_delivery(c);
    struct train_tries tries = TRAIN_TRIES_INIT;
    delivery_begin_read(d);
    while (may_go_on(c)) {
        struct codec_client_event ev;
        if (delivery_yields(d, &c->conn, in) || (client_checks_each_publish(c) && !admits_next(c, in)))
            break;
        if (train_is_attempt_due(&tries) && in.len > 0) {
            train_record_attempt(&tries, client_publish_train(c, &in));
            apply_backpressure(c, d);
            continue;
        }
        enum codec_rc rc = codec_client_next(&c->parser, &in, &ev);
        if (rc != CODEC_EVENT) {
            if (rc == CODEC_ERROR)
                on_error(c, &ev, is_leftover(conn, all) ? 0 : conn->spill_len);
            break;
        }
        if (ev.kind == CODEC_CLIENT_PUB || ev.kind == CODEC_CLIENT_HPUB) { /* most are */
            on_pub(c, &ev, &in);
            tries.singles++;
        } else {
            if ((ev.kind == CODEC_CLIENT_SUB || ev.kind == CODEC_CLIENT_UNSUB) && in.ptr >= prefetched)
                prefetched = client_prefetch_subs(c, in);
            on_event(c, &ev, &in);
        }
        apply_backpressure(c, d);
    }
    if (c->origin.stall > 0)
        rest(c, all.len);
    c->consumed += (uint64_t)(in.ptr - all.ptr);
    return (size_t)(in.ptr - all.ptr);
}

void client_events_free(struct client *c)
{
    net_conn_sink(&c->conn, NULL, 0);
    client_drop_waiting_publish(c);
    drop_pending(c);
    client_forget_last_request(c);
}
