/* Counter streams: a message carries an increment, and is stored with the new total
 * (docs/spec/jetstream-semantics.md 5). */
#include "jetstream/stream/stream_private.h"

#include "base/arena.h"
#include "jetstream/stream/decimal.h"

#include <stdlib.h>

/* ---- validation ---- */

static bool has_conflicting_header(const struct headers *h)
{
    static const enum header others[] = {HEADER_ROLLUP,
                                         HEADER_EXPECTED_STREAM,
                                         HEADER_EXPECTED_LAST_ID,
                                         HEADER_EXPECTED_LAST_SEQ,
                                         HEADER_EXPECTED_SUBJECT_SEQ,
                                         HEADER_EXPECTED_SUBJECT};
    for (size_t i = 0; i < countof(others); i++) {
        if (header_value(h, others[i]).len > 0)
            return true;
    }
    return false;
}

enum verdict rule_increment(struct incoming *d)
{
    struct decimal n;
    slice text = header_value(&d->headers, HEADER_INCR);
    if (text.len == 0)
        return VERDICT_PASS;
    if (!decimal_read(text, &n))
        return refuse(d, JS_ERR_MESSAGE_INCR_INVALID);
    if (d->entry->sourced)
        return VERDICT_PASS;
    if (!d->s->config.allow_msg_counter)
        return refuse(d, JS_ERR_MESSAGE_INCR_DISABLED);
    if (d->data.len > 0)
        return refuse(d, JS_ERR_MESSAGE_INCR_PAYLOAD);
    return has_conflicting_header(&d->headers) ? refuse(d, JS_ERR_MESSAGE_INCR_INVALID) : VERDICT_PASS;
}

/* ---- totals of other streams that flow into this one ---- */

/* One entry of the Nats-Counter-Sources header, {"stream":{"subject":"total"}}. The entries are sorted by
 * stream and subject. */
struct origin {
    slice stream;
    slice subject;
    slice total;
};

struct origins {
    struct arena *arena;
    struct origin *list;
    size_t count;
    size_t cap;
};

static slice decode(struct origins *o, const struct codec_json_token *t)
{
    uint8_t *p = arena_alloc(o->arena, codec_json_decode(t, NULL) + 1);
    return p == NULL ? SLICE_EMPTY : slice_make(p, codec_json_decode(t, p));
}

static bool set_origin(struct origins *o, struct origin n)
{
    size_t at = 0;
    int order = 1;
    for (; at < o->count; at++) {
        order = slice_cmp(o->list[at].stream, n.stream);
        order = order == 0 ? slice_cmp(o->list[at].subject, n.subject) : order;
        if (order >= 0)
            break;
    }
    if (order != 0 || at == o->count) {
        if (o->count == o->cap)
            return false;
        memmove(&o->list[at + 1], &o->list[at], (o->count - at) * sizeof(n));
        o->count++;
    }
    o->list[at] = n;
    return true;
}

/* Parses the object of subjects and totals that follows a stream's key. Returns false if it is malformed. */
static bool read_stream(struct origins *o, struct codec_json *p, slice stream)
{
    struct codec_json_token t;
    enum codec_json_event e = codec_json_next(p, &t);
    if (e == CODEC_JSON_NULL)
        return true;
    if (e != CODEC_JSON_OBJECT)
        return false;
    while ((e = codec_json_next(p, &t)) == CODEC_JSON_KEY) {
        struct origin n = {.stream = stream, .subject = decode(o, &t)};
        if (codec_json_next(p, &t) != CODEC_JSON_STRING)
            return false;
        n.total = decode(o, &t);
        if (!set_origin(o, n))
            return false;
    }
    return e == CODEC_JSON_OBJECT_END;
}

static bool read_origins(struct origins *o, slice json)
{
    struct codec_json p;
    struct codec_json_token t;
    enum codec_json_event e;
    o->cap = 1; /* This leaves room for one new entry. */
    for (size_t i = 0; i < json.len; i++)
        o->cap += json.ptr[i] == ':';
    o->list = arena_array(o->arena, o->cap, sizeof(struct origin));
    if (o->list == NULL)
        return false;
    if (json.len == 0)
        return true;
    codec_json_init(&p, json);
    if (codec_json_next(&p, &t) != CODEC_JSON_OBJECT)
        return false;
    while ((e = codec_json_next(&p, &t)) == CODEC_JSON_KEY) {
        if (!read_stream(o, &p, decode(o, &t)))
            return false;
    }
    return e == CODEC_JSON_OBJECT_END && !arena_failed(o->arena);
}

static void write_origins(const struct origins *o, struct codec_out *out)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    for (size_t i = 0; i < o->count; i++) {
        bool first = i == 0 || !slice_eq(o->list[i - 1].stream, o->list[i].stream);
        if (first && i > 0)
            codec_json_object_end(&w);
        if (first) {
            codec_json_key(&w, o->list[i].stream);
            codec_json_object(&w);
        }
        codec_json_key(&w, o->list[i].subject);
        codec_json_string(&w, o->list[i].total);
    }
    if (o->count > 0)
        codec_json_object_end(&w);
    codec_json_object_end(&w);
}

/* Returns field `n`, counted from 0, of a space-separated text, or an empty slice. */
static slice field(slice text, size_t n)
{
    for (; n > 0; n--) {
        const uint8_t *blank = text.len == 0 ? NULL : memchr(text.ptr, ' ', text.len);
        if (blank == NULL)
            return SLICE_EMPTY;
        text = slice_from(text, (size_t)(blank - text.ptr) + 1);
    }
    const uint8_t *end = text.len == 0 ? NULL : memchr(text.ptr, ' ', text.len);
    return end == NULL ? text : slice_first(text, (size_t)(end - text.ptr));
}

/* ---- the sum ---- */

struct total {
    slice val;
};
static const struct codec_json_field total_rows[] = {
    CODEC_JSON_FIELD(struct total, val, "val", CODEC_JSON_T_STRING, 0)};
static const struct codec_json_table total_table =
    CODEC_JSON_TABLE("server.CounterValue", struct total, total_rows);

static bool read_total(slice json, struct arena *a, struct decimal *out)
{
    struct total t = {0};
    struct codec_json_error error;
    uint8_t *block = arena_alloc(a, json.len * 3 + 64);
    struct codec_arena room = codec_arena_on(block, json.len * 3 + 64);
    const struct codec_json_options o = {.arena = &room};
    if (block == NULL || !codec_json_read(&total_table, &t, json, &o, &error))
        return false;
    decimal_read(t.val, out);
    return true;
}

/* Sets the increment of a sourced message: the growth of its total since the last message from the same
 * stream and subject. */
static enum verdict derive_source_increment(struct incoming *d, struct origins *o, struct codec_out *incr)
{
    struct decimal total, before = {0};
    slice source = header_value(&d->headers, HEADER_STREAM_SOURCE), subject = field(source, 4);
    SCOPED_OUT text = js_out();
    struct origin n = {.stream = arena_copy(o->arena, field(source, 0)),
                       .subject = arena_copy(o->arena, subject.len > 0 ? subject : d->subject)};
    if (!read_total(d->data, o->arena, &total))
        return refuse(d, JS_ERR_MESSAGE_COUNTER_BROKEN);
    for (size_t i = 0; i < o->count; i++) {
        if (slice_eq(o->list[i].stream, n.stream) && slice_eq(o->list[i].subject, n.subject))
            decimal_read(o->list[i].total, &before);
    }
    decimal_add(&text, total, (struct decimal){0});
    n.total = codec_out_ok(&text) ? arena_copy(o->arena, codec_out_slice(&text)) : SLICE_EMPTY;
    decimal_add(incr, total, decimal_negated(before));
    if (n.total.len == 0 || !codec_out_ok(incr))
        return refuse_no_memory(d);
    if (!set_origin(o, n))
        return refuse(d, JS_ERR_MESSAGE_COUNTER_BROKEN);
    return incoming_set_header(d, HEADER_INCR, codec_out_slice(incr)) ? VERDICT_PASS : refuse_no_memory(d);
}

/* Writes the new payload, {"val":"N"}, into the stream's buffer and points `d->data` at it. */
static enum verdict write_total(struct incoming *d, struct decimal last, struct decimal incr)
{
    struct codec_out *out = &d->s->data;
    out->len = 0;
    codec_out_put(out, SLICE_LIT("{\"val\":\""));
    size_t at = out->len;
    decimal_add(out, last, incr);
    size_t end = out->len;
    codec_out_put(out, SLICE_LIT("\"}"));
    if (!codec_out_ok(out))
        return refuse_no_memory(d);
    d->data = codec_out_slice(out);
    d->total = slice_make(out->ptr + at, end - at);
    return d->s->options.max_payload > 0 && d->hdr.len + d->data.len > (size_t)d->s->options.max_payload
               ? refuse(d, JS_ERR_STREAM_MESSAGE_EXCEEDS_MAXIMUM)
               : VERDICT_PASS;
}

static enum verdict count(struct incoming *d, const struct store_msg *last, struct origins *o)
{
    struct decimal before = {0}, incr;
    SCOPED_OUT grown = js_out(), json = js_out();
    enum verdict v = VERDICT_PASS;
    if (last != NULL && (!read_total(last->data, o->arena, &before)))
        return refuse(d, JS_ERR_MESSAGE_COUNTER_BROKEN);
    struct headers h = {0};
    if (last != NULL)
        headers_read(&h, last->hdr);
    if (!read_origins(o, header_value(&h, HEADER_COUNTER_SOURCES)))
        return refuse(d, JS_ERR_MESSAGE_COUNTER_BROKEN);
    if (header_value(&d->headers, HEADER_STREAM_SOURCE).len > 0)
        v = derive_source_increment(d, o, &grown);
    if (v == VERDICT_PASS && o->count > 0) {
        write_origins(o, &json);
        if (!codec_out_ok(&json) || !incoming_set_header(d, HEADER_COUNTER_SOURCES, codec_out_slice(&json)))
            v = refuse_no_memory(d);
    }
    if (v == VERDICT_PASS) {
        decimal_read(header_value(&d->headers, HEADER_INCR), &incr);
        v = write_total(d, before, incr);
    }
    return v;
}

/* Returns true if the messages in flight may evict the message `seq`. If `seq` is 0, returns true if they may
 * evict one of their own number. */
static bool may_be_evicted(const struct stream *s, uint64_t seq)
{
    enum { SMALLEST = 32 }; /* A lower bound of the bytes of a counter message. */
    const struct stream_config *c = &s->config;
    struct store_state st;
    store_state(s->store, &st);
    uint64_t older = seq == 0 ? st.msgs : st.last - seq < st.msgs ? st.msgs - (st.last - seq) - 1 : 0;
    uint64_t msgs = st.msgs - older + s->inflight.msgs;
    uint64_t bytes = (seq == 0 ? 0 : st.bytes - older * SMALLEST) + s->inflight.bytes;
    return s->inflight.msgs > 0 && ((c->max_msgs > 0 && msgs > (uint64_t)c->max_msgs) ||
                                    (c->max_bytes > 0 && bytes > (uint64_t)c->max_bytes));
}

/* Loads the counter's last message. Returns STORE_AGAIN also while an entry in flight may remove it. */
static enum store_rc load_last(const struct incoming *d, struct store_msg *m)
{
    const struct stream *s = d->s;
    const struct inflight_subject *own = d->batch != NULL ? inflight_find(d->batch, d->subject) : NULL;
    const struct inflight_subject *on = own != NULL ? own : inflight_find(&s->inflight, d->subject);
    if (s->options.log.is_removing != NULL && s->options.log.is_removing(s->options.log.ctx))
        return STORE_AGAIN;
    if (on != NULL)
        *m = (struct store_msg){.subject = d->subject, .hdr = on->hdr, .data = on->data};
    enum store_rc rc = on != NULL ? STORE_OK : store_load_last(s->store, d->subject, m);
    return rc == STORE_OK && own == NULL && may_be_evicted(s, m->seq) ? STORE_AGAIN : rc;
}

bool counter_must_wait(const struct incoming *d)
{
    struct store_msg last;
    return d->s->config.allow_msg_counter && load_last(d, &last) == STORE_AGAIN;
}

slice counter_total(const struct incoming *d)
{
    slice front = SLICE_LIT("{\"val\":\"");
    if (!d->s->config.allow_msg_counter || !slice_starts(d->data, front) || d->data.len < front.len + 2)
        return SLICE_EMPTY;
    return slice_make(d->data.ptr + front.len, d->data.len - front.len - 2);
}

enum verdict rule_counter(struct incoming *d)
{
    struct store_msg last;
    if (!d->s->config.allow_msg_counter)
        return VERDICT_PASS;
    if (header_value(&d->headers, HEADER_INCR).len == 0)
        return refuse(d, JS_ERR_MESSAGE_INCR_MISSING);
    enum store_rc rc = load_last(d, &last);
    if (rc == STORE_AGAIN)
        return VERDICT_LATER;
    if (rc != STORE_OK && rc != STORE_NOT_FOUND && rc != STORE_EOF)
        return refuse_text(d, JS_ERR_STREAM_STORE_FAILED, store_rc_text(rc));
    struct origins o = {.arena = arena_new(0)};
    enum verdict v = count(d, rc == STORE_OK ? &last : NULL, &o);
    if (arena_failed(o.arena))
        v = refuse_no_memory(d);
    arena_free(o.arena);
    return v;
}
