#include "store/backup_json.h"

#include "base/time_text.h"

#include <midge/base64.h>
#include <midge/json.h>
#include <stdio.h>
#include <time.h>

static void put_text(struct byte_buf *out, const char *text)
{
    buf_bytes(out, text, strlen(text));
}

static void put_number(struct byte_buf *out, const char *key, uint64_t n)
{
    char text[64];
    snprintf(text, sizeof text, "\"%s\":%llu", key, (unsigned long long)n);
    put_text(out, text);
}

static void put_time(struct byte_buf *out, const char *key, int64_t ns)
{
    char text[96], date[TIME_TEXT_MAX];
    time_text_optional(ns, date);
    snprintf(text, sizeof text, "\"%s\":\"%s\"", key, date);
    put_text(out, text);
}

/* `name` has the comma before it, its quotes and its colon. */
static void put_base64(struct byte_buf *out, const char *name, slice bytes)
{
    size_t size = codec_base64_size(bytes.len, CODEC_BASE64_STD);
    put_text(out, name);
    put_text(out, "\"");
    uint8_t *room = buf_room(out, size);
    if (room == NULL)
        return;
    codec_base64_encode(bytes, CODEC_BASE64_STD, room);
    out->len += size;
    put_text(out, "\"");
}

void backup_put_remarks(struct byte_buf *out, const char *prefix, const struct remarks *remarks)
{
    SCOPED_BUF bytes = {0};
    remarks_write(remarks, &bytes);
    if (bytes.len > 0)
        put_base64(out, prefix, buf_view(&bytes));
    out->failed |= bytes.failed;
}

static void put_sources(struct byte_buf *out, slice sources, int64_t last_ts)
{
    put_text(out, ",");
    put_number(out, "midge_last_ts", last_ts > 0 ? (uint64_t)last_ts : 0);
    put_base64(out, ",\"midge_sources\":", sources);
}

void backup_put_state(struct byte_buf *out, const struct store_state *s, size_t consumers, slice sources)
{
    put_text(out, "{");
    put_number(out, "messages", s->msgs);
    put_text(out, ",");
    put_number(out, "bytes", s->bytes);
    put_text(out, ",");
    put_number(out, "first_seq", s->first);
    put_text(out, ",");
    put_time(out, "first_ts", s->first_ts);
    put_text(out, ",");
    put_number(out, "last_seq", s->last);
    put_text(out, ",");
    put_time(out, "last_ts", s->last_ts);
    if (s->num_subjects > 0) {
        put_text(out, ",");
        put_number(out, "num_subjects", s->num_subjects);
    }
    if (s->num_deleted > 0) {
        put_text(out, ",");
        put_number(out, "num_deleted", s->num_deleted);
    }
    put_text(out, ",");
    put_number(out, "consumer_count", consumers);
    if (sources.len > 0)
        put_sources(out, sources, s->last_ts);
    put_text(out, "}");
}

/* ---- consumers ---- */

static void put_position(struct byte_buf *out, const char *key, struct consumer_position p)
{
    char text[128];
    snprintf(text, sizeof text, "\"%s\":{\"consumer_seq\":%llu,\"stream_seq\":%llu}", key,
             (unsigned long long)p.consumer, (unsigned long long)p.stream);
    put_text(out, text);
}

/* Appends zeros to a sequence until it has 19 digits, as the highest has. */
static uint64_t left_aligned(uint64_t seq)
{
    while (seq > 0 && seq < UINT64_C(1000000000000000000))
        seq *= 10;
    return seq;
}

/* Go sorts the keys of a map as texts. */
static int by_text(const void *a, const void *b)
{
    uint64_t x = ((const struct seqmap_entry *)a)->key, y = ((const struct seqmap_entry *)b)->key;
    uint64_t left = left_aligned(x), right = left_aligned(y);
    return left != right ? (left > right) - (left < right) : (x > y) - (x < y);
}

static void put_map(struct byte_buf *out, const char *key, const struct seqmap *map, uint64_t last,
                    bool pending)
{
    struct seqmap_entry *list = malloc((map->count + 1) * sizeof *list);
    size_t n = 0;
    char text[160];
    if (list == NULL) {
        out->failed = true;
        return;
    }
    for (const struct seqmap_entry *e = seqmap_after(map, 0); e != NULL && e->key <= last;
         e = seqmap_after(map, e->key))
        list[n++] = *e;
    qsort(list, n, sizeof *list, by_text);
    for (size_t i = 0; i < n; i++) {
        if (i == 0) {
            snprintf(text, sizeof text, ",\"%s\":{", key);
            put_text(out, text);
        }
        if (pending)
            snprintf(text, sizeof text, "%s\"%llu\":{\"Sequence\":%llu,\"Timestamp\":%lld}", i > 0 ? "," : "",
                     (unsigned long long)list[i].key, (unsigned long long)list[i].a, (long long)list[i].b);
        else
            snprintf(text, sizeof text, "%s\"%llu\":%llu", i > 0 ? "," : "", (unsigned long long)list[i].key,
                     (unsigned long long)list[i].a);
        put_text(out, text);
    }
    if (n > 0)
        put_text(out, "}");
    free(list);
}

void backup_put_consumer(struct byte_buf *out, const struct backup_consumer *c, uint64_t last)
{
    struct consumer_position delivered = c->state->delivered, floor = c->state->floor;
    /* Only a reset may leave the consumer beyond the backup's last message. */
    uint64_t reset = remarks_get(&c->state->remarks, REMARK_RESET, REMARK_ONLY).a,
             end = reset > last ? reset - 1 : last;
    delivered.stream = delivered.stream < end ? delivered.stream : end;
    floor.stream = floor.stream < end ? floor.stream : end;
    put_text(out, "{\"config\":");
    buf_slice(out, c->config);
    put_text(out, ",\"state\":{");
    put_position(out, "delivered", delivered);
    put_text(out, ",");
    put_position(out, "ack_floor", floor);
    put_map(out, "pending", &c->state->pending, last, true);
    put_map(out, "redelivered", &c->state->redelivered, last, false);
    put_text(out, "}");
    if (c->state->lasts_through > floor.stream) {
        put_text(out, ",");
        put_number(out, "midge_lasts_through",
                   c->state->lasts_through < last ? c->state->lasts_through : last);
    }
    if (c->state->filters != 0) {
        put_text(out, ",");
        put_number(out, "midge_filters", c->state->filters);
        put_text(out, ",");
        put_number(out, "midge_skipped_through",
                   c->state->skipped_through < end ? c->state->skipped_through : end);
    }
    backup_put_remarks(out, ",\"midge_remarks\":", &c->state->remarks);
    put_text(out, "}");
}

void backup_put_consumer_meta(struct byte_buf *out, slice name, slice config, int64_t now)
{
    uint8_t quoted[6 * 256 + 2];
    struct codec_out o = codec_out_on(quoted, sizeof quoted);
    struct codec_json_writer w = codec_json_writer_on(&o);
    codec_json_string(&w, slice_first(name, 255));
    put_text(out, "{");
    put_time(out, "Created", now);
    put_text(out, ",\"Name\":");
    buf_slice(out, codec_out_slice(&o));
    SCOPED_BUF members = {0};
    backup_put_consumer_config(&members, config); /* without what stands here already */
    put_text(out, members.len > 2 ? "," : "");
    buf_slice(out, slice_from(buf_view(&members), 1));
    out->failed |= members.failed;
}

/* Go takes these two by their exact name, however it is escaped. */
static bool is_created_or_name(const struct codec_json_token *key)
{
    uint8_t text[3 * 64];
    if (key->text.len > 64)
        return false;
    slice name = slice_make(text, codec_json_decode(key, text));
    return slice_eq_str(name, "Created") || slice_eq_str(name, "Name");
}

void backup_put_consumer_config(struct byte_buf *out, slice meta)
{
    struct codec_json p;
    struct codec_json_token tok;
    bool first = true;
    codec_json_init(&p, meta);
    put_text(out, "{");
    if (codec_json_next(&p, &tok) == CODEC_JSON_OBJECT) {
        while (codec_json_next(&p, &tok) == CODEC_JSON_KEY) {
            struct codec_json_token key = tok;
            slice value;
            enum codec_json_event e = codec_json_next(&p, &tok);
            if (!codec_json_skip(&p, e, &tok, &value))
                break;
            if (is_created_or_name(&key))
                continue;
            put_text(out, first ? "" : ",");
            buf_slice(out, key.text);
            put_text(out, ":");
            buf_slice(out, value);
            first = false;
        }
    }
    put_text(out, "}");
}

/* ---- reading ---- */

static bool member_is(const struct codec_json_token *key, const char *name)
{
    return codec_json_key_is(key, slice_str(name));
}

/* Calls fn with each key and the text of its value. */
typedef bool (*member_fn)(void *ctx, const struct codec_json_token *key, enum codec_json_event first,
                          const struct codec_json_token *value, slice text);

static bool each_member(slice json, member_fn fn, void *ctx)
{
    struct codec_json parser, *p = &parser;
    struct codec_json_token key, tok;
    enum codec_json_event e = CODEC_JSON_BAD;
    codec_json_init(p, json);
    bool ok = codec_json_next(p, &tok) == CODEC_JSON_OBJECT;
    while (ok && (e = codec_json_next(p, &key)) == CODEC_JSON_KEY) {
        slice text;
        enum codec_json_event first = codec_json_next(p, &tok);
        struct codec_json_token value = tok;
        ok = codec_json_skip(p, first, &tok, &text) && fn(ctx, &key, first, &value, text);
    }
    return ok && e == CODEC_JSON_OBJECT_END && codec_json_next(p, &tok) == CODEC_JSON_END;
}

static bool number_of(enum codec_json_event first, const struct codec_json_token *value, uint64_t *n)
{
    return first == CODEC_JSON_NUMBER && codec_json_uint64(value, n);
}

struct stream_parts {
    struct store_state *state;
    struct byte_buf *sources;
};

/* `text` has its quotes. */
static bool take_base64(struct byte_buf *out, slice text)
{
    size_t len, error_at;
    uint8_t *room = buf_room(out, text.len);
    if (room == NULL ||
        !codec_base64_decode(slice_make(text.ptr + 1, text.len - 2), CODEC_BASE64_STD, room, &len, &error_at))
        return false;
    out->len += len;
    return true;
}

static bool take_state(void *ctx, const struct codec_json_token *key, enum codec_json_event first,
                       const struct codec_json_token *value, slice text)
{
    const struct stream_parts *p = ctx;
    struct store_state *s = p->state;
    if (member_is(key, "midge_sources"))
        return first == CODEC_JSON_STRING && take_base64(p->sources, text);
    if (member_is(key, "midge_last_ts")) {
        uint64_t ns;
        bool good = number_of(first, value, &ns) && ns <= INT64_MAX;
        s->last_ts = good ? (int64_t)ns : 0;
        return good;
    }
    if (member_is(key, "messages"))
        return number_of(first, value, &s->msgs);
    if (member_is(key, "bytes"))
        return number_of(first, value, &s->bytes);
    if (member_is(key, "first_seq"))
        return number_of(first, value, &s->first);
    if (member_is(key, "last_seq"))
        return number_of(first, value, &s->last);
    return true;
}

bool backup_get_state(slice json, struct store_state *s, struct byte_buf *sources)
{
    *s = (struct store_state){0};
    return each_member(json, take_state, &(struct stream_parts){s, sources}) && s->last < UINT64_MAX / 2 &&
           s->first <= s->last + 1;
}

static bool take_position(void *ctx, const struct codec_json_token *key, enum codec_json_event first,
                          const struct codec_json_token *value, slice)
{
    struct consumer_position *p = ctx;
    if (member_is(key, "consumer_seq"))
        return number_of(first, value, &p->consumer);
    return !member_is(key, "stream_seq") || number_of(first, value, &p->stream);
}

/* The sequence that a member's name is. */
static bool sequence_of(const struct codec_json_token *key, uint64_t *seq)
{
    struct codec_json_token digits = {.text = slice_make(key->text.ptr + 1, key->text.len - 2),
                                      .integer = true};
    for (size_t i = 0; i < digits.text.len; i++)
        digits.integer = digits.integer && digits.text.ptr[i] >= '0' && digits.text.ptr[i] <= '9';
    return digits.text.len > 0 && codec_json_uint64(&digits, seq) && *seq > 0;
}

static bool take_pending_value(void *ctx, const struct codec_json_token *key, enum codec_json_event first,
                               const struct codec_json_token *value, slice)
{
    struct seqmap_entry *e = ctx;
    if (member_is(key, "Sequence"))
        return number_of(first, value, &e->a);
    return !member_is(key, "Timestamp") || (first == CODEC_JSON_NUMBER && codec_json_int64(value, &e->b));
}

struct state_parts {
    struct consumer_state *state;
};

static bool take_pending(void *ctx, const struct codec_json_token *key, enum codec_json_event first,
                         const struct codec_json_token *, slice text)
{
    uint64_t seq;
    struct seqmap_entry got = {0};
    if (!sequence_of(key, &seq) || first != CODEC_JSON_OBJECT || !each_member(text, take_pending_value, &got))
        return false;
    struct state_parts *p = ctx;
    struct seqmap_entry *e = seqmap_put(&p->state->pending, seq);
    e->a = got.a;
    e->b = got.b;
    return true;
}

static bool take_redelivered(void *ctx, const struct codec_json_token *key, enum codec_json_event first,
                             const struct codec_json_token *value, slice)
{
    uint64_t seq, count;
    if (!sequence_of(key, &seq) || !number_of(first, value, &count))
        return false;
    struct state_parts *p = ctx;
    struct seqmap_entry *e = seqmap_put(&p->state->redelivered, seq);
    e->a = count;
    return true;
}

static bool take_consumer_state(void *ctx, const struct codec_json_token *key, enum codec_json_event first,
                                const struct codec_json_token *, slice text)
{
    struct consumer_state *s = ((struct state_parts *)ctx)->state;
    if (first != CODEC_JSON_OBJECT)
        return first == CODEC_JSON_NULL;
    if (member_is(key, "delivered"))
        return each_member(text, take_position, &s->delivered);
    if (member_is(key, "ack_floor"))
        return each_member(text, take_position, &s->floor);
    if (member_is(key, "pending"))
        return each_member(text, take_pending, ctx);
    return !member_is(key, "redelivered") || each_member(text, take_redelivered, ctx);
}

struct consumer_parts {
    slice config;
    slice state;
    slice remarks;
    uint64_t lasts_through, skipped_through, filters;
};

static bool take_consumer(void *ctx, const struct codec_json_token *key, enum codec_json_event first,
                          const struct codec_json_token *value, slice text)
{
    struct consumer_parts *p = ctx;
    if (first == CODEC_JSON_STRING && member_is(key, "midge_remarks"))
        p->remarks = text;
    if (member_is(key, "midge_lasts_through"))
        return number_of(first, value, &p->lasts_through) && p->lasts_through <= STORE_SEQUENCE_MAX;
    if (member_is(key, "midge_skipped_through"))
        return number_of(first, value, &p->skipped_through) && p->skipped_through <= STORE_SEQUENCE_MAX;
    if (member_is(key, "midge_filters"))
        return number_of(first, value, &p->filters);
    if (first == CODEC_JSON_OBJECT && member_is(key, "config"))
        p->config = text;
    if (first == CODEC_JSON_OBJECT && member_is(key, "state"))
        p->state = text;
    return true;
}

enum store_rc backup_get_remarks(slice json, struct remarks *remarks)
{
    SCOPED_BUF bytes = {0};
    if (json.len == 0)
        return STORE_OK;
    bool decoded = json.ptr[0] == '"' && take_base64(&bytes, json);
    enum store_rc rc = decoded        ? remarks_read(remarks, buf_view(&bytes))
                       : bytes.failed ? STORE_NO_MEMORY
                                      : STORE_CORRUPT;
    return rc == STORE_OK || rc == STORE_NO_MEMORY ? rc : STORE_CORRUPT;
}

enum store_rc backup_get_consumer(slice json, slice *config, struct consumer_state *state)
{
    struct consumer_parts p = {0};
    struct state_parts parts = {.state = state};
    struct consumer_state none = {0};
    char why[64];
    if (!each_member(json, take_consumer, &p) || p.config.len == 0 || p.state.len == 0)
        return STORE_CORRUPT;
    *config = p.config;
    state->lasts_through = p.lasts_through;
    state->skipped_through = p.skipped_through;
    state->filters = p.filters;
    if (!each_member(p.state, take_consumer_state, &parts))
        return STORE_CORRUPT;
    enum store_rc rc = backup_get_remarks(p.remarks, &state->remarks);
    return rc != STORE_OK || consumer_state_check(&none, state, false, why, sizeof why) == NULL
               ? rc
               : STORE_CORRUPT;
}
