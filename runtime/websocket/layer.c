#include "websocket/layer_private.h"

#include "base/container_of.h"
#include "base/memory_admit.h"
#include "base/must.h"

#include <errno.h>
#include <codec/utf8.h>
#include <stdio.h>
#include <stdlib.h>

/* After this many reads without payload, the connection yields to the loop's other connections. */
#define EMPTY_READS 16

#define BAD_CLOSE_TEXT "invalid utf8 body in close frame"

/* ---- bytes ---- */

bool websocket_bytes_add(struct websocket_bytes *b, const void *bytes, size_t len)
{
    if (len == 0)
        return true;
    if (len > b->cap - b->len) {
        size_t cap = b->cap == 0 ? 256 : 2 * b->cap;
        while (cap < b->len + len)
            cap *= 2;
        uint8_t *p = realloc(b->ptr, cap);
        if (p == NULL)
            return false;
        b->ptr = p;
        b->cap = cap;
    }
    memcpy(b->ptr + b->len, bytes, len);
    b->len += len;
    return true;
}

void websocket_bytes_clear(struct websocket_bytes *b)
{
    free(b->ptr);
    *b = (struct websocket_bytes){.ptr = NULL};
}

/* ---- lifecycle ---- */

static struct websocket *of(struct net_layer *layer)
{
    return CONTAINER_OF(layer, struct websocket, layer);
}

static void destroy(struct net_layer *layer)
{
    struct websocket *w = of(layer);
    websocket_bytes_clear(&w->raw);
    websocket_bytes_clear(&w->plain);
    websocket_bytes_clear(&w->packed);
    websocket_bytes_clear(&w->control);
    websocket_bytes_clear(&w->bye);
    websocket_inflater_free(w->inflater);
    free(w);
}

struct websocket_loop *websocket_loop_new(void)
{
    struct websocket_loop *l = must_malloc(sizeof *l);
    l->deflate = (z_stream){.next_in = NULL};
    l->spare_inflater = NULL;
    memset(l->plain_len, 0, sizeof l->plain_len);
    if (deflateInit2(&l->deflate, Z_BEST_SPEED, Z_DEFLATED, -15, 8, Z_DEFAULT_STRATEGY) != Z_OK) {
        free(l);
        return NULL;
    }
    return l;
}

void websocket_loop_free(struct websocket_loop *l)
{
    if (l == NULL)
        return;
    deflateEnd(&l->deflate);
    websocket_inflater_free(l->spare_inflater);
    free(l);
}

bool websocket_compresses(const struct net_layer *layer)
{
    return CONTAINER_OF(layer, struct websocket, layer)->params.compress;
}

const char *websocket_error(const struct net_layer *layer)
{
    return CONTAINER_OF(layer, struct websocket, layer)->error;
}

/* ---- control frames ---- */

static bool add_control(struct websocket *w, uint8_t opcode, slice payload)
{
    uint8_t frame[CODEC_WS_HEAD_MAX + CODEC_WS_CONTROL_MAX];
    struct codec_ws_event e = {
        .kind = CODEC_WS_PONG, .opcode = opcode, .fin = true, .length = payload.len, .payload = payload};
    uint8_t masked[CODEC_WS_CONTROL_MAX];
    if (websocket_masks(w)) {
        e.masked = true;
        env_random(w->params.dials, e.mask, sizeof e.mask);
        codec_ws_mask(masked, slice_ptr(payload), payload.len, e.mask, 0);
        e.payload = slice_make(masked, payload.len);
    }
    return websocket_bytes_add(&w->control, frame, codec_ws_encode(&e, frame, sizeof frame));
}

void websocket_queue_close(struct net_layer *layer, unsigned code, slice text)
{
    struct websocket *w = of(layer);
    uint8_t frame[CODEC_WS_HEAD_MAX + CODEC_WS_CONTROL_MAX];
    if (w->close_sent)
        return;
    w->close_sent = true;
    uint8_t mask[4];
    if (websocket_masks(w))
        env_random(w->params.dials, mask, sizeof mask);
    size_t n = codec_ws_encode_close(code, text, websocket_masks(w) ? mask : NULL, frame, sizeof frame);
    /* On allocation failure the connection ends without a close frame. */
    websocket_bytes_add(&w->bye, frame, n);
}

/* Queues a close frame with the text of the parser's error, and returns that text for the log. */
static const char *protocol_error(struct websocket *w, const struct codec_ws_event *e)
{
    const char *text = codec_ws_error_text(e->error.kind);
    if (e->error.kind == CODEC_WS_UNKNOWN_OPCODE || e->error.kind == CODEC_WS_BAD_CLOSE_CODE) {
        unsigned number = e->error.kind == CODEC_WS_UNKNOWN_OPCODE ? w->parser.frame.opcode : e->code;
        snprintf(w->number, sizeof w->number, "%s %u", text, number);
        text = w->number;
    }
    websocket_queue_close(&w->layer, 1002, slice_str(text));
    return text;
}

static void on_close(struct websocket *w, const struct codec_ws_event *e)
{
    uint8_t payload[CODEC_WS_CONTROL_MAX];
    codec_ws_mask(payload, e->payload.ptr, e->payload.len, e->mask, 0);
    slice text = e->payload.len > 2 ? slice_make(payload + 2, e->payload.len - 2) : SLICE_EMPTY;
    if (utf8_valid(text))
        websocket_queue_close(&w->layer, e->code, text);
    else
        websocket_queue_close(&w->layer, 1007, SLICE_LIT(BAD_CLOSE_TEXT));
    w->ended = true;
}

/* ---- reading ---- */

/* Pings of a peer that does not read its pongs go unanswered, so that they cost no memory. */
static const char *handle_ping(struct websocket *w, const struct codec_ws_event *e)
{
    uint8_t payload[CODEC_WS_CONTROL_MAX];
    if (w->pong_bytes > WEBSOCKET_PONGS_MAX)
        return NULL;
    w->pong_bytes += CODEC_WS_HEAD_MAX + e->payload.len;
    memcpy(payload, slice_ptr(e->payload), e->payload.len);
    if (e->masked)
        codec_ws_mask(payload, payload, e->payload.len, e->mask, 0);
    return add_control(w, CODEC_WS_OP_PONG, slice_make(payload, e->payload.len)) ? NULL : "out of memory";
}

static void note_sent_pongs(struct websocket *w, struct net_conn *c)
{
    outbox_lock(&c->out);
    if (c->out.pending == 0 && w->control.len == 0)
        w->pong_bytes = 0;
    outbox_unlock(&c->out);
}

/* Unmasks a frame's payload into the target, and buffers the excess in `plain`. Returns NULL or an error
 * text. */
static const char *unmask_payload(struct websocket *w, const struct codec_ws_event *e,
                                  struct websocket_target *to)
{
    static const uint8_t none[4];
    const uint8_t *mask = e->masked ? e->mask : none;
    size_t n = e->payload.len < to->room ? e->payload.len : to->room;
    codec_ws_mask(to->at, e->payload.ptr, n, mask, e->payload_at);
    to->at += n;
    to->room -= n;
    slice rest = slice_from(e->payload, n);
    size_t at = w->plain.len;
    if (rest.len == 0)
        return NULL;
    if (!websocket_bytes_add(&w->plain, rest.ptr, rest.len))
        return "out of memory";
    codec_ws_mask(w->plain.ptr + at, w->plain.ptr + at, rest.len, mask, e->payload_at + n);
    return NULL;
}

#define MQTT_IN_TEXT "MQTT packets need binary frames"

static const char *handle_frame_event(struct websocket *w, const struct codec_ws_event *e,
                                      struct websocket_target *to)
{
    switch (e->kind) {
    case CODEC_WS_FRAME:
        if (w->params.mqtt && e->opcode == CODEC_WS_TEXT) {
            websocket_queue_close(&w->layer, 1003, SLICE_LIT(MQTT_IN_TEXT));
            return MQTT_IN_TEXT;
        }
        if (e->opcode != CODEC_WS_CONTINUATION)
            w->in_packed = e->compressed;
        /* fall through */
    case CODEC_WS_PAYLOAD:
        return w->in_packed ? websocket_inflate_add(w, e) : unmask_payload(w, e, to);
    case CODEC_WS_PING:
        return handle_ping(w, e);
    case CODEC_WS_CLOSE:
        on_close(w, e);
        break;
    case CODEC_WS_PONG:
        break;
    }
    return NULL;
}

/* Saves the unparsed input in `raw`, into which `in` may itself point. Returns NULL or an error text. */
static const char *save_unparsed_input(struct websocket *w, slice in)
{
    struct websocket_bytes old = w->raw;
    w->raw = (struct websocket_bytes){.ptr = NULL};
    bool ok = websocket_bytes_add(&w->raw, in.ptr, in.len);
    websocket_bytes_clear(&old);
    return ok ? NULL : "out of memory";
}

/* Parses until the buffer is full or the input is used up. Returns the number of payload bytes written, or
 * -EPROTO. An error is returned only after the payload that precedes it. */
static ssize_t parse(struct websocket *w, slice in, uint8_t *buf, size_t len)
{
    struct websocket_target to = {buf, len};
    struct codec_ws_event e;
    enum codec_rc rc = CODEC_EVENT;
    const char *wrong = NULL;
    while (wrong == NULL && !w->ended && w->plain.len == 0 && to.room > 0 && rc == CODEC_EVENT) {
        if (w->inflating) {
            wrong = websocket_inflate(w, &to);
            continue;
        }
        rc = codec_ws_next(&w->parser, &in, &e);
        if (rc == CODEC_EVENT)
            wrong = handle_frame_event(w, &e, &to);
        else if (rc == CODEC_ERROR)
            wrong = protocol_error(w, &e);
    }
    w->unparsed = rc == CODEC_EVENT;
    if (wrong == NULL)
        wrong = save_unparsed_input(w, in);
    if (wrong != NULL) {
        w->error = wrong;
        w->ended = true;
    }
    ssize_t n = (ssize_t)(len - to.room);
    return n == 0 && w->error != NULL ? -EPROTO : n;
}

static ssize_t read_buffered_payload(struct websocket *w, void *buf, size_t len)
{
    size_t n = w->plain.len - w->plain.at;
    if (n > len)
        n = len;
    memcpy(buf, w->plain.ptr + w->plain.at, n);
    w->plain.at += n;
    if (w->plain.at == w->plain.len)
        websocket_bytes_clear(&w->plain);
    return (ssize_t)n;
}

/* Reads from the layer below. Sets *in to the saved bytes of an incomplete frame header or control frame,
 * followed by the new bytes. Returns the result of the read. */
static ssize_t read_more(struct websocket *w, struct net_conn *c, size_t wanted, slice *in)
{
    /* The bytes to read if `wanted` is smaller. The number is low because input beyond `wanted` stays in this
     * layer's buffers, which the memory budget does not count. */
    enum { SHORT_READ = 2048 };
    uint8_t *raw = w->shared->raw;
    size_t held = w->raw.len;
    if (held > 0)
        memcpy(raw, w->raw.ptr, held);
    ssize_t n =
        net_layer_receive(&w->layer, c, raw + held, wanted < SHORT_READ ? SHORT_READ : NET_READ_SIZE - held);
    *in = slice_make(raw, held + (n > 0 ? (size_t)n : 0));
    return n;
}

static ssize_t layer_read(struct net_layer *layer, struct net_conn *c, void *buf, size_t len)
{
    enum { INFLATER_BYTES = 40 << 10 }; /* The zlib state of an unfinished compressed message. */
    struct websocket *w = of(layer);
    if (w->pong_bytes > 0)
        note_sent_pongs(w, c);
    for (int i = 0; i < EMPTY_READS; i++) {
        if (w->plain.len > 0)
            return read_buffered_payload(w, buf, len);
        if (w->ended)
            return w->error != NULL ? -EPROTO : 0;
        slice in = slice_make(w->raw.ptr, w->raw.len);
        ssize_t n = 1;
        if (!w->unparsed)
            n = read_more(w, c, len, &in);
        if (n <= 0)
            return n;
        const bool had_inflater = w->inflater != NULL;
        n = parse(w, in, buf, len);
        if (!had_inflater && w->inflater != NULL &&
            !memory_admits(c->loop->env->memory, MEMORY_FOR_CLIENT, INFLATER_BYTES, 0)) {
            w->error = "the server is near its memory limit";
            w->ended = true;
        }
        if (w->control.len > 0)
            net_conn_touch(c);
        if (n != 0)
            return n;
    }
    return -EAGAIN;
}

static bool layer_pending(const struct net_layer *layer)
{
    const struct websocket *w = CONTAINER_OF(layer, struct websocket, layer);
    return w->plain.len > 0 || w->ended || w->unparsed;
}

bool websocket_feed(struct net_layer *layer, slice in)
{
    struct websocket *w = of(layer);
    w->unparsed = w->unparsed || in.len > 0;
    return websocket_bytes_add(&w->raw, in.ptr, in.len);
}

struct net_layer *websocket_new(struct websocket_loop *l, const struct websocket_params *params)
{
    static const struct net_layer_ops ops = {
        .read = layer_read, .pending = layer_pending, .wrap = websocket_wrap, .free = destroy};
    struct websocket *w = must_calloc(1, sizeof *w);
    w->layer.ops = &ops;
    w->shared = l;
    w->params = *params;
    codec_ws_init(&w->parser,
                  params->unmasked || params->dials != NULL ? CODEC_WS_MASK_NONE : CODEC_WS_MASK_REQUIRED);
    w->parser.deflate = params->compress;
    return &w->layer;
}
