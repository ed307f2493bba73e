#include "jetstream/group_log/consumer_state_json.h"

#include "jetstream/config/fields.h"
#include "store/backup_json.h"

#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>

struct delivery {
    uint64_t sequence;
    int64_t timestamp;
};
struct document {
    struct consumer_position delivered, ack_floor;
    slice pending, redelivered; /* objects with a sequence for each key */
    uint64_t midge_lasts_through, midge_skipped_through, midge_filters;
    slice midge_remarks;
    int64_t midge_until;
    bool midge_lost;
};

static const struct codec_json_field position_rows[] = {
    CODEC_JSON_FIELD(struct consumer_position, consumer, "consumer_seq", CODEC_JSON_T_UINT, KEEP),
    CODEC_JSON_FIELD(struct consumer_position, stream, "stream_seq", CODEC_JSON_T_UINT, KEEP),
};
const struct codec_json_table consumer_position_table =
    CODEC_JSON_TABLE("server.SequencePair", struct consumer_position, position_rows);

static const struct codec_json_field delivery_rows[] = {
    CODEC_JSON_FIELD(struct delivery, sequence, "Sequence", CODEC_JSON_T_UINT, KEEP),
    CODEC_JSON_FIELD(struct delivery, timestamp, "Timestamp", CODEC_JSON_T_INT, KEEP),
};
static const struct codec_json_table delivery_table =
    CODEC_JSON_TABLE("server.Pending", struct delivery, delivery_rows);

static const struct codec_json_field document_rows[] = {
    FIELD_FIXED(struct document, delivered, &consumer_position_table),
    FIELD_FIXED(struct document, ack_floor, &consumer_position_table),
    FIELD(struct document, pending, CODEC_JSON_T_RAW, OMIT),
    FIELD(struct document, redelivered, CODEC_JSON_T_RAW, OMIT),
    FIELD(struct document, midge_lasts_through, CODEC_JSON_T_UINT, OMIT),
    FIELD(struct document, midge_skipped_through, CODEC_JSON_T_UINT, OMIT),
    FIELD(struct document, midge_remarks, CODEC_JSON_T_RAW, OMIT),
    FIELD(struct document, midge_filters, CODEC_JSON_T_UINT, OMIT),
    FIELD(struct document, midge_until, CODEC_JSON_T_INT, OMIT),
    FIELD(struct document, midge_lost, CODEC_JSON_T_BOOL, OMIT),
};
static const struct codec_json_table document_table =
    CODEC_JSON_TABLE("server.ConsumerState", struct document, document_rows);

/* ---- writing ---- */

static void put_entry(struct codec_json_writer *w, const struct seqmap_entry *e, bool pending)
{
    char key[24];
    int len = snprintf(key, sizeof key, "%" PRIu64, e->key);
    const struct delivery d = {e->a, e->b};
    codec_json_key(w, slice_make(key, (size_t)len));
    if (pending)
        codec_json_write(w, &delivery_table, &d);
    else
        codec_json_uint(w, e->a);
}

static bool put_map(struct codec_json_writer *w, const char *name, const struct seqmap *map, bool pending)
{
    bool failed = false;
    struct seqmap_entry *list = seqmap_sorted(map, &failed);
    if (list == NULL)
        return !failed;
    codec_json_key(w, slice_str(name));
    codec_json_object(w);
    for (size_t i = 0; i < map->count; i++)
        put_entry(w, &list[i], pending);
    codec_json_object_end(w);
    free(list);
    return true;
}

bool consumer_state_put_json(struct codec_json_writer *w, const struct consumer_state *s)
{
    codec_json_object(w);
    codec_json_key(w, SLICE_LIT("delivered"));
    codec_json_write(w, &consumer_position_table, &s->delivered);
    codec_json_key(w, SLICE_LIT("ack_floor"));
    codec_json_write(w, &consumer_position_table, &s->floor);
    bool ok = put_map(w, "pending", &s->pending, true) && put_map(w, "redelivered", &s->redelivered, false);
    if (s->lasts_through > s->floor.stream)
        codec_json_put_uint(w, "midge_lasts_through", s->lasts_through);
    if (s->skipped_through > 0)
        codec_json_put_uint(w, "midge_skipped_through", s->skipped_through);
    if (s->filters != 0)
        codec_json_put_uint(w, "midge_filters", s->filters);
    SCOPED_BUF remarks = {0};
    backup_put_remarks(&remarks, "", &s->remarks);
    if (remarks.len > 0 && !remarks.failed) {
        codec_json_key(w, SLICE_LIT("midge_remarks"));
        codec_json_raw(w, buf_view(&remarks));
    }
    ok = ok && !remarks.failed;
    codec_json_object_end(w);
    return ok;
}

void consumer_state_json_limit(struct codec_out *json, int64_t until)
{
    char member[48];
    snprintf(member, sizeof member, ",\"midge_until\":%" PRId64 "}", until > 0 ? until : 1);
    json->len--; /* Removes the object's closing brace. */
    codec_out_put(json, slice_str(member));
}

/* ---- reading ---- */

static bool read_table(const struct codec_json_table *table, void *into, slice json)
{
    const struct codec_json_options o = {.borrow = true};
    struct codec_json_error error;
    return codec_json_read(table, into, json, &o, &error);
}

/* Parses a quoted decimal key, such as "7", into a sequence. Returns false if it is invalid or 0. */
static bool read_key(const struct codec_json_token *key, uint64_t *seq)
{
    *seq = 0;
    for (size_t i = 1; i + 1 < key->text.len; i++) {
        uint8_t digit = (uint8_t)(key->text.ptr[i] - '0');
        if (digit > 9 || ckd_mul(seq, *seq, (uint64_t)10) || ckd_add(seq, *seq, (uint64_t)digit))
            return false;
    }
    return *seq != 0;
}

static bool read_entry(struct codec_json *p, struct seqmap *map, uint64_t seq, bool pending)
{
    struct codec_json_token tok;
    enum codec_json_event first = codec_json_next(p, &tok);
    struct delivery d = {0};
    slice value;
    if (!codec_json_skip(p, first, &tok, &value) ||
        !(pending ? read_table(&delivery_table, &d, value)
                  : first == CODEC_JSON_NUMBER && codec_json_uint64(&tok, &d.sequence)))
        return false;
    struct seqmap_entry *e = seqmap_put(map, seq);
    e->a = d.sequence;
    e->b = d.timestamp;
    return true;
}

static bool read_map(struct seqmap *map, slice json, bool pending)
{
    struct codec_json p;
    struct codec_json_token tok;
    uint64_t seq;
    if (json.len == 0)
        return true;
    codec_json_init(&p, json);
    enum codec_json_event e = codec_json_next(&p, &tok);
    if (e != CODEC_JSON_OBJECT)
        return e == CODEC_JSON_NULL;
    while ((e = codec_json_next(&p, &tok)) == CODEC_JSON_KEY) {
        if (!read_key(&tok, &seq) || !read_entry(&p, map, seq, pending))
            return false;
    }
    return e == CODEC_JSON_OBJECT_END;
}

int64_t consumer_state_json_until(slice json)
{
    struct document d = {.pending = SLICE_EMPTY};
    return read_table(&document_table, &d, json) ? d.midge_until : 0;
}

bool consumer_state_read_json(struct consumer_state *s, slice json)
{
    struct document d = {.pending = SLICE_EMPTY};
    if (!read_table(&document_table, &d, json))
        return false;
    s->delivered = d.delivered;
    s->floor = d.ack_floor;
    s->lasts_through = d.midge_lasts_through;
    s->skipped_through = d.midge_skipped_through;
    s->filters = d.midge_filters;
    if (read_map(&s->pending, d.pending, true) && read_map(&s->redelivered, d.redelivered, false) &&
        backup_get_remarks(d.midge_remarks, &s->remarks) == STORE_OK &&
        (!d.midge_lost ||
         remarks_set(&s->remarks, &(struct remark){REMARK_LOST, REMARK_ONLY, .a = 1}) == STORE_OK))
        return true;
    consumer_state_free(s);
    return false;
}
