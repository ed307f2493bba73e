/* Streams and consumers for Prometheus, with the names and labels of the NATS exporter (jetstream_...).
 *
 * They are read from the documents that /jsz shows, so both tell the same. All samples of a metric must stand
 * together: the documents are read once, and written metric by metric. Bounded: METRICS_ROWS streams, and as
 * many consumers. */
#include "server/monitor/jsz.h"
#include "server/monitor/metrics.h"

#include "base/arena.h"
#include <inttypes.h>
#include <stdlib.h>

#define METRICS_ROWS 1000

struct position {
    uint64_t consumer, stream;
};

struct consumer_row {
    slice name;
    struct position delivered, floor;
    uint64_t ack_pending, redelivered, waiting, pending;
    bool has_delivered, has_floor;
};

struct stream_state {
    uint64_t messages, bytes, first, last;
};

struct repair_row {
    uint64_t missing, repaired, lost;
    bool damaged;
};

struct cluster_row {
    struct repair_row repair;
    bool has_repair;
};

struct stream_row {
    struct cluster_row cluster;
    bool has_cluster;
    slice account, name;
    struct stream_state state;
    struct codec_json_array consumers;
    bool has_state;
};

/* ---- documents ---- */

#define NUMBER(T, member, key) CODEC_JSON_FIELD(T, member, key, CODEC_JSON_T_UINT, 0)
static const struct codec_json_field position_fields[] = {
    NUMBER(struct position, consumer, "consumer_seq"),
    NUMBER(struct position, stream, "stream_seq"),
};
static const struct codec_json_table position_table =
    CODEC_JSON_TABLE("position", struct position, position_fields);

static const struct codec_json_field consumer_fields[] = {
    CODEC_JSON_FIELD(struct consumer_row, name, "name", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD_OBJECT(struct consumer_row, delivered, has_delivered, "delivered", 0, &position_table),
    CODEC_JSON_FIELD_OBJECT(struct consumer_row, floor, has_floor, "ack_floor", 0, &position_table),
    NUMBER(struct consumer_row, ack_pending, "num_ack_pending"),
    NUMBER(struct consumer_row, redelivered, "num_redelivered"),
    NUMBER(struct consumer_row, waiting, "num_waiting"),
    NUMBER(struct consumer_row, pending, "num_pending"),
};
static const struct codec_json_table consumer_table =
    CODEC_JSON_TABLE("consumer", struct consumer_row, consumer_fields);

static const struct codec_json_field state_fields[] = {
    NUMBER(struct stream_state, messages, "messages"),
    NUMBER(struct stream_state, bytes, "bytes"),
    NUMBER(struct stream_state, first, "first_seq"),
    NUMBER(struct stream_state, last, "last_seq"),
};
static const struct codec_json_table state_table =
    CODEC_JSON_TABLE("state", struct stream_state, state_fields);

static const struct codec_json_field repair_fields[] = {
    CODEC_JSON_FIELD(struct repair_row, damaged, "damaged", CODEC_JSON_T_BOOL, 0),
    NUMBER(struct repair_row, missing, "missing"),
    NUMBER(struct repair_row, repaired, "repaired"),
    NUMBER(struct repair_row, lost, "lost"),
};
static const struct codec_json_table repair_table =
    CODEC_JSON_TABLE("repair", struct repair_row, repair_fields);

static const struct codec_json_field cluster_fields[] = {
    CODEC_JSON_FIELD_OBJECT(struct cluster_row, repair, has_repair, "repair", 0, &repair_table),
};
static const struct codec_json_table cluster_table =
    CODEC_JSON_TABLE("cluster", struct cluster_row, cluster_fields);

static const struct codec_json_field stream_fields[] = {
    CODEC_JSON_FIELD_OBJECT(struct stream_row, cluster, has_cluster, "cluster", 0, &cluster_table),
    CODEC_JSON_FIELD(struct stream_row, name, "name", CODEC_JSON_T_STRING, 0),
    CODEC_JSON_FIELD_OBJECT(struct stream_row, state, has_state, "state", 0, &state_table),
    CODEC_JSON_FIELD_OBJECTS(struct stream_row, consumers, "consumer_detail", 0, &consumer_table),
};
static const struct codec_json_table stream_table =
    CODEC_JSON_TABLE("stream", struct stream_row, stream_fields);

/* false: out of memory. */
static bool read_document(struct arena *arena, const struct jsz_stream *d, struct stream_row *row)
{
    slice text = codec_out_slice(&d->document.out);
    struct codec_json_error error;
    struct codec_arena room = {.cap = 0};
    for (int i = 0; i < 2; i++) { /* the first time tells how much room it takes */
        struct codec_json_options o = {.arena = &room, .borrow = true};
        *row = (struct stream_row){.account = d->account};
        if (codec_json_read(&stream_table, row, text, &o, &error))
            return true;
        void *block = arena_alloc(arena, room.used + 64);
        if (block == NULL)
            return false;
        room = codec_arena_on(block, room.used + 64);
    }
    return false;
}

/* ---- metrics ---- */

struct writer {
    struct text *out;
    const struct jsz *z;
    const struct stream_row *rows;
    size_t count;
};

static void put_server_labels(const struct writer *w)
{
    const struct client_settings *s = client_settings(w->z->ask->monitor->config.host);
    const char *const names[] = {"server_id", ",server_name", ",cluster", ",domain", ",meta_leader"};
    const slice values[] = {s->info.server_id, s->info.server_name, SLICE_EMPTY,
                            ask_server_options(w->z->ask)->jetstream.domain, SLICE_EMPTY};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        metrics_put_label(w->out, names[i], values[i]);
    text_printf(w->out, ",is_meta_leader=\"true\"");
}

static void begin_metric(const struct writer *w, const char *name, const char *help)
{
    text_printf(w->out, "# HELP jetstream_%s %s\n# TYPE jetstream_%s gauge\n", name, help, name);
}

static void put_server(const struct writer *w)
{
    const struct jsz *z = w->z;
    const struct {
        const char *name, *help;
        int64_t value;
    } rows[] = {
        {"server_jetstream_disabled", "1: the server has no JetStream.", 0},
        {"server_total_streams", "Streams of all accounts.", (int64_t)z->streams},
        {"server_total_consumers", "Consumers of all streams.", (int64_t)z->consumers},
        {"server_total_messages", "Messages in all streams.", (int64_t)z->messages},
        {"server_total_message_bytes", "Bytes of the messages in all streams.", (int64_t)z->bytes},
        {"server_max_memory", "Bytes of memory that streams may take.", js_view_max(z->node, true)},
        {"server_max_storage", "Bytes on disk that streams may take.", js_view_max(z->node, false)},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin_metric(w, rows[i].name, rows[i].help);
        text_printf(w->out, "jetstream_%s{", rows[i].name);
        put_server_labels(w);
        text_printf(w->out, "} %" PRId64 "\n", rows[i].value);
    }
}

static void begin_sample(const struct writer *w, const char *name, const struct stream_row *r)
{
    text_printf(w->out, "jetstream_%s{", name);
    put_server_labels(w);
    metrics_put_label(w->out, ",account", r->account);
    metrics_put_label(w->out, ",account_id", r->account);
    metrics_put_label(w->out, ",stream_name", r->name);
    text_printf(w->out, ",stream_leader=\"\",is_stream_leader=\"true\"");
}

static uint64_t number_at(const void *row, size_t offset)
{
    uint64_t n;
    memcpy(&n, (const char *)row + offset, sizeof n);
    return n;
}

struct metric {
    const char *name, *help;
    size_t offset; /* of the number in its row */
};

static void put_streams(const struct writer *w)
{
    static const struct metric all[] = {
        {"stream_total_messages", "Messages in the stream.", offsetof(struct stream_state, messages)},
        {"stream_total_bytes", "Bytes of the messages in the stream.", offsetof(struct stream_state, bytes)},
        {"stream_first_seq", "Sequence of the first message.", offsetof(struct stream_state, first)},
        {"stream_last_seq", "Sequence of the last message.", offsetof(struct stream_state, last)},
    };
    for (size_t m = 0; m < sizeof all / sizeof all[0]; m++) {
        begin_metric(w, all[m].name, all[m].help);
        for (size_t i = 0; i < w->count; i++) {
            begin_sample(w, all[m].name, &w->rows[i]);
            text_printf(w->out, "} %" PRIu64 "\n", number_at(&w->rows[i].state, all[m].offset));
        }
    }
}

/* Only for the streams that have had damage: the others have no samples. */
static void put_repairs(const struct writer *w)
{
    static const char *const all[][2] = {
        {"stream_damaged", "1: this replica lacks messages because of damage, and is being repaired."},
        {"stream_missing_messages", "Messages that this replica is known to lack, at most."},
        {"stream_repaired_messages", "Messages restored from other replicas since the stream was opened."},
        {"stream_lost_messages", "Damaged messages that no replica had, at most."},
    };
    for (size_t m = 0; m < sizeof all / sizeof all[0]; m++) {
        bool begun = false;
        for (size_t i = 0; i < w->count; i++) {
            const struct repair_row *r = &w->rows[i].cluster.repair;
            const uint64_t values[] = {r->damaged, r->missing, r->repaired, r->lost};
            if (!w->rows[i].cluster.has_repair)
                continue;
            if (!begun)
                begin_metric(w, all[m][0], all[m][1]);
            begun = true;
            begin_sample(w, all[m][0], &w->rows[i]);
            text_printf(w->out, "} %" PRIu64 "\n", values[m]);
        }
    }
}

static void put_consumer_metric(const struct writer *w, const struct metric *m)
{
    size_t left = METRICS_ROWS;
    begin_metric(w, m->name, m->help);
    for (size_t i = 0; i < w->count; i++) {
        const struct consumer_row *c = w->rows[i].consumers.items;
        for (size_t k = 0; k < w->rows[i].consumers.count && left > 0; k++, left--) {
            begin_sample(w, m->name, &w->rows[i]);
            metrics_put_label(w->out, ",consumer_name", c[k].name);
            text_printf(w->out, ",consumer_leader=\"\",is_consumer_leader=\"true\"} %" PRIu64 "\n",
                        number_at(&c[k], m->offset));
        }
    }
}

static void put_consumers(const struct writer *w)
{
#define AT(member) offsetof(struct consumer_row, member)
    static const struct metric all[] = {
        {"consumer_delivered_consumer_seq", "Deliveries so far.", AT(delivered.consumer)},
        {"consumer_delivered_stream_seq", "Sequence of the last message delivered.", AT(delivered.stream)},
        {"consumer_ack_floor_consumer_seq", "Deliveries up to which all are acknowledged.",
         AT(floor.consumer)},
        {"consumer_ack_floor_stream_seq", "Sequence up to which all are acknowledged.", AT(floor.stream)},
        {"consumer_num_ack_pending", "Messages delivered and not acknowledged.", AT(ack_pending)},
        {"consumer_num_redelivered", "Messages delivered more than once.", AT(redelivered)},
        {"consumer_num_waiting", "Pull requests that wait for messages.", AT(waiting)},
        {"consumer_num_pending", "Messages not delivered yet.", AT(pending)},
    };
#undef AT
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        put_consumer_metric(w, &all[i]);
}

/* ---- the question ---- */

/* [job] */
static void write_all(void *ctx)
{
    struct jsz *z = ctx;
    struct ask *a = z->ask;
    const char *last = a->view_options;
    struct stream_row *rows = arena_array(z->arena, METRICS_ROWS, sizeof *rows);
    struct writer w = {.out = &a->text, .z = z, .rows = rows};
    for (const struct jsz_stream *d = z->documents; rows != NULL && d != NULL && w.count < METRICS_ROWS;
         d = d->next)
        w.count += read_document(z->arena, d, &rows[w.count]);
    put_server(&w);
    put_streams(&w);
    put_repairs(&w);
    put_consumers(&w);
    codec_out_put(&a->text.out, slice_str(last));
    jsz_free(z);
}

static void on_gathered(struct jsz *z, struct net_loop *here)
{
    ask_end_in_job(z->ask, here, write_all, z);
}

static void begin(struct ask *a)
{
    struct jsz *z =
        jsz_new(a, &(struct jsz_options){.accounts = true, .streams = true, .consumers = true, .limit = -1});
    if (z != NULL)
        jsz_gather(z, on_gathered);
}

void metrics_end_with_jetstream(struct ask *a, const char *last)
{
    if (a->monitor->jetstream == NULL) {
        codec_out_put(&a->text.out, slice_str(last));
        ask_end(a, a->home);
        return;
    }
    a->view_options = (void *)(uintptr_t)last;
    ask_heavy(a, begin);
}
