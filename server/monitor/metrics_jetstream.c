/* The JetStream series of /metrics, with the names and labels of the NATS exporter.
 *
 * All samples of a metric must be adjacent, so the rows (metrics_rows.h) are written metric by metric. At
 * most METRICS_ROWS accounts, streams, consumers and sources have series, in the order of account and stream
 * names; the server_omitted_* series count the rest. */
#include "server/monitor/metrics_private.h"
#include "server/monitor/metrics_rows.h"

#include "base/arena.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define ROW_BYTES 5120 /* An estimate of the bytes of one stream's or consumer's samples. */

struct writer {
    const struct metrics *m;
    const struct jsz *z;
    slice server_name, domain;
    bool clustered;
    struct group_row meta;
    struct metrics_rows rows;
    const char *declared; /* the name of the metric that is being written */
};

struct metric {
    const char *name, *help;
    size_t offset; /* The offset of the metric's double in a row struct, for the tables that use number_at. */
};

static double number_at(const void *row, const struct metric *metric)
{
    double n;
    memcpy(&n, (const char *)row + metric->offset, sizeof n);
    return n;
}

static size_t at_most(uint64_t n, size_t limit)
{
    return n < limit ? (size_t)n : limit;
}

/* ---- labels ---- */

/* Returns whether this server leads the group, which a standalone server always does. */
static bool leads(const struct writer *w, const struct group_row *g)
{
    return !w->clustered || (g->leader.len > 0 && slice_eq(g->leader, w->server_name));
}

static void put_leader(const struct writer *w, const char *name, const char *flag, const struct group_row *g)
{
    metrics_put_label(w->m, name, g->leader);
    metrics_put_label(w->m, flag, leads(w, g) ? SLICE_LIT("true") : SLICE_LIT("false"));
}

/* Begins a sample with the metric's name. Before a metric's first sample, it writes the declaration. */
static void begin_sample(struct writer *w, const struct metric *metric)
{
    if (w->declared != metric->name)
        metrics_declare(w->m, metric->name, metric->help);
    w->declared = metric->name;
    metrics_begin_sample(w->m, metric->name);
}

static void put_server_labels(const struct writer *w)
{
    metrics_put_label(w->m, "server_name", w->server_name);
    metrics_put_label(w->m, "cluster", w->meta.name);
    metrics_put_label(w->m, "domain", w->domain);
    put_leader(w, "meta_leader", "is_meta_leader", &w->meta);
}

static void begin_server_sample(struct writer *w, const struct metric *metric)
{
    begin_sample(w, metric);
    put_server_labels(w);
}

static void put_account_labels(const struct writer *w, slice id, slice name)
{
    put_server_labels(w);
    metrics_put_label(w->m, "account_name", name);
    metrics_put_label(w->m, "account", id);
    metrics_put_label(w->m, "account_id", id);
}

/* Returns a copy of the response from offset `start` on, or an empty slice on allocation failure. */
static slice copy_response_from_offset(const struct writer *w, size_t start)
{
    const struct codec_out *out = &w->m->text->out;
    return codec_out_ok(out) ? arena_copy(w->z->arena, slice_from(codec_out_slice(out), start)) : SLICE_EMPTY;
}

/* A stream has about ten samples, so its labels are formatted once and cached in the row. */
static void begin_stream_sample(struct writer *w, const struct metric *metric, struct stream_row *r)
{
    begin_sample(w, metric);
    const size_t start = w->m->text->out.len;
    codec_out_put(&w->m->text->out, r->labels);
    if (r->labels.len > 0)
        return;
    put_account_labels(w, r->account, r->account_name);
    metrics_put_label(w->m, "stream_name", r->name);
    put_leader(w, "stream_leader", "is_stream_leader", &r->group);
    metrics_put_label(w->m, "stream_raft_group", r->raft_group);
    r->labels = copy_response_from_offset(w, start);
}

/* ---- the server and its accounts ---- */

static void put_server_number(struct writer *w, const char *name, const char *help, double value)
{
    begin_server_sample(w, &(struct metric){.name = name, .help = help});
    metrics_end_sample(w->m, value);
}

static void put_server(struct writer *w)
{
    const struct jsz *z = w->z;
    put_server_number(w, "server_total_streams", "Streams of all accounts.", (double)z->streams);
    put_server_number(w, "server_total_consumers", "Consumers of all streams.", (double)z->consumers);
    put_server_number(w, "server_total_messages", "Messages in all streams.", (double)z->messages);
    put_server_number(w, "server_total_message_bytes", "Bytes of the messages in all streams.",
                      (double)z->bytes);
    put_server_number(w, "server_max_memory", "Bytes of memory that streams may take.",
                      (double)js_view_max(z->node, true));
    put_server_number(w, "server_max_storage", "Bytes on disk that streams may take.",
                      (double)js_view_max(z->node, false));
    put_server_number(w, "server_omitted_accounts", "JetStream accounts without series.",
                      (double)(z->stats.accounts - at_most(z->account_count, METRICS_ROWS)));
    put_server_number(w, "server_omitted_streams", "Streams without series.",
                      (double)w->rows.omitted_streams);
    put_server_number(w, "server_omitted_consumers", "Consumers without series.",
                      (double)w->rows.omitted_consumers);
    put_server_number(w, "server_omitted_sources", "Stream sources without series.",
                      (double)w->rows.omitted_sources);
    put_server_number(w, "server_leaderless_streams", "Streams on this server that have no leader.",
                      (double)w->rows.leaderless_streams);
    put_server_number(w, "server_leaderless_consumers", "Consumers on this server that have no leader.",
                      (double)w->rows.leaderless_consumers);
    put_server_number(w, "server_damaged_streams", "Streams whose replica on this server is damaged.",
                      (double)w->rows.damaged_streams);
    if (!w->clustered)
        return;
    put_server_number(w, "meta_has_leader", "1: this server knows a meta leader.", w->meta.leader.len > 0);
    put_server_number(w, "server_clock_offset_seconds",
                      "How far the system clock is ahead of the median of the cluster's servers.",
                      (double)z->stats.clock_ahead / 1e9);
}

static void put_accounts(struct writer *w)
{
    static const struct metric all[] = {
        {"account_memory_used", "Bytes of memory that the account's streams use.", 0},
        {"account_storage_used", "Bytes on disk that the account's streams use.", 0},
        {"account_max_memory", "Bytes of memory that the account may use; -1: no limit.", 0},
        {"account_max_storage", "Bytes on disk that the account may use; -1: no limit.", 0},
    };
    for (size_t m = 0; m < countof(all); m++) {
        for (size_t i = 0; i < at_most(w->z->account_count, METRICS_ROWS); i++) {
            const struct js_account_view *a = &w->z->accounts[i];
            const double values[] = {(double)a->memory, (double)a->storage, (double)a->max_memory,
                                     (double)a->max_storage};
            begin_sample(w, &all[m]);
            put_account_labels(w, a->name, a->tag);
            metrics_end_sample(w->m, values[m]);
        }
    }
}

/* ---- streams ---- */

static void put_streams(struct writer *w)
{
#define AT(member) offsetof(struct stream_row, member)
    static const struct metric all[] = {
        {"stream_total_messages", "Messages in the stream.", AT(state.messages)},
        {"stream_total_bytes", "Bytes of the messages in the stream.", AT(state.bytes)},
        {"stream_first_seq", "Sequence of the first message.", AT(state.first)},
        {"stream_last_seq", "Sequence of the last message.", AT(state.last)},
        {"stream_subject_count", "Subjects that have messages.", AT(state.subjects)},
        {"stream_consumer_count", "Consumers of the stream.", AT(state.consumers)},
        {"stream_limit_messages", "Messages that the stream may hold; -1: no limit.",
         AT(limits.max_messages)},
        {"stream_limit_bytes", "Bytes that the stream may hold; -1: no limit.", AT(limits.max_bytes)},
    };
#undef AT
    for (size_t m = 0; m < countof(all); m++) {
        for (size_t i = 0; i < w->rows.count; i++) {
            if (!w->rows.streams[i].has_state) /* The stream's files are unreadable. */
                continue;
            begin_stream_sample(w, &all[m], &w->rows.streams[i]);
            metrics_end_sample(w->m, number_at(&w->rows.streams[i], &all[m]));
        }
    }
}

/* Writes the counts of refused and of skipped messages, for the streams where they are above 0. */
static void put_refused_and_skipped(struct writer *w)
{
    static const struct metric all[] = {
        {"stream_refused_copies",
         "Republished or pushed messages that the stream has refused on this server.",
         offsetof(struct stream_row, state.refused_copies)},
    };
    for (size_t m = 0; m < countof(all); m++) {
        for (size_t i = 0; i < w->rows.count; i++) {
            if (number_at(&w->rows.streams[i], &all[m]) > 0) {
                begin_stream_sample(w, &all[m], &w->rows.streams[i]);
                metrics_end_sample(w->m, number_at(&w->rows.streams[i], &all[m]));
            }
        }
    }
}

static void put_dead_letter_metrics(struct writer *w)
{
    static const struct metric metric = {"stream_dead_letters", "Dead letters that the stream holds.", 0};
    for (size_t i = 0; i < w->rows.count; i++) {
        if (isnan(w->rows.streams[i].dead_letters))
            continue;
        begin_stream_sample(w, &metric, &w->rows.streams[i]);
        metrics_end_sample(w->m, w->rows.streams[i].dead_letters);
    }
}

/* Writes the series about the repair of replicas. Only streams that have had damage have samples. */
static void put_repairs(struct writer *w)
{
    static const struct metric all[] = {
        {"stream_damaged", "1: this replica lacks messages because of damage, and is being repaired.", 0},
        {"stream_missing_messages", "Messages that this replica is known to lack, at most.", 0},
        {"stream_repaired_messages", "Messages restored from other replicas since the stream was opened.", 0},
        {"stream_lost_messages", "Damaged messages that no replica had, at most.", 0},
    };
    for (size_t m = 0; m < countof(all); m++) {
        for (size_t i = 0; i < w->rows.count; i++) {
            const struct repair_row *r = &w->rows.streams[i].group.repair;
            const double values[] = {r->damaged, r->missing, r->repaired, r->lost};
            if (!w->rows.streams[i].group.has_repair)
                continue;
            begin_stream_sample(w, &all[m], &w->rows.streams[i]);
            metrics_end_sample(w->m, values[m]);
        }
    }
}

static void put_tier_service(struct writer *w)
{
    struct tier_service_stats t;
    tier_service_stats(js_view_options(w->z->node)->tier, &t);
    put_server_number(w, "server_tier_failing_streams",
                      "Streams on this server that have trouble with their tier.",
                      (double)w->rows.tier_failing_streams);
    put_server_number(w, "server_tier_unusable",
                      "1: the tier has failed its check since the last start or reload.",
                      t.check.text[0] != '\0');
    if (!t.configured)
        return;
    put_server_number(w, "server_tier_requests", "Requests to the tier.", (double)t.requests);
    put_server_number(w, "server_tier_errors", "Requests to the tier that have failed.", (double)t.errors);
    put_server_number(w, "server_tier_uploaded_bytes", "Bytes written to the tier.",
                      (double)t.uploaded_bytes);
    put_server_number(w, "server_tier_downloaded_bytes", "Bytes read from the tier.",
                      (double)t.downloaded_bytes);
    put_server_number(w, "server_tier_cache_bytes", "Bytes in the tier's disk cache.", (double)t.cache_bytes);
    put_server_number(w, "server_tier_cache_hits", "Reads that the disk cache has served.",
                      (double)t.cache_hits);
    put_server_number(w, "server_tier_cache_misses", "Reads that needed a download.", (double)t.cache_misses);
}

static void put_tiers(struct writer *w)
{
    static const struct metric all[] = {
        {"stream_tier_local_bytes", "Bytes of the messages on this server's disk.", 0},
        {"stream_tier_remote_bytes", "Bytes of the messages that only the tier has.", 0},
        {"stream_tier_object_bytes", "Bytes of the stream's segments in the tier.", 0},
        {"stream_tier_pending_bytes", "Bytes of the messages that are not uploaded yet.", 0},
        {"stream_tier_upload_lag_seconds", "Age of the oldest of them; 0 on a follower.", 0},
        {"stream_tier_segments", "Segments in the tier.", 0},
        {"stream_tier_manifest_bytes", "Size of the manifest. Uploads stop at 20 MiB.", 0},
        {"stream_tier_errors", "Failures since the stream was opened.", 0},
        {"stream_tier_failing", "1: the stream has trouble with its tier now.", 0},
    };
    for (size_t m = 0; m < countof(all); m++) {
        for (size_t i = 0; i < w->rows.count; i++) {
            const struct tiering_row *t = &w->rows.streams[i].state.tier;
            const double values[countof(all)] = {t->local_bytes,    t->remote_bytes, t->object_bytes,
                                                 t->pending_bytes,  t->lag / 1e9,    t->segments,
                                                 t->manifest_bytes, t->errors,       t->problem.len > 0};
            if (!w->rows.streams[i].state.has_tier)
                continue;
            begin_stream_sample(w, &all[m], &w->rows.streams[i]);
            metrics_end_sample(w->m, values[m]);
        }
    }
}

enum replica_value { REPLICA_LAG, REPLICA_CURRENT, REPLICA_OFFLINE, REPLICA_VALUES };

/* Writes one metric for each follower of a group, if this server leads it, because only the leader knows
 * their lag. `stream` is NULL for the meta group. */
static void put_followers(struct writer *w, const struct metric *all, size_t which, struct stream_row *stream)
{
    const struct group_row *g = stream != NULL ? &stream->group : &w->meta;
    const struct replica_row *r = g->replicas.items;
    for (size_t i = 0; leads(w, g) && i < g->replicas.count; i++) {
        const double values[REPLICA_VALUES] = {r[i].lag, r[i].current, r[i].offline};
        if (stream != NULL)
            begin_stream_sample(w, &all[which], stream);
        else
            begin_server_sample(w, &all[which]);
        metrics_put_label(w->m, "replica", r[i].name);
        metrics_end_sample(w->m, values[which]);
    }
}

static void put_replicas(struct writer *w)
{
    static const struct metric meta[REPLICA_VALUES] = {
        {"meta_replica_lag", "Raft entries that the follower is behind the meta leader.", 0},
        {"meta_replica_current", "1: the follower is up to date and responds.", 0},
        {"meta_replica_offline", "1: the follower's server is offline.", 0},
    };
    static const struct metric stream[REPLICA_VALUES] = {
        {"stream_replica_lag", "Raft entries that the follower is behind the stream leader.", 0},
        {"stream_replica_current", "1: the follower is up to date and responds.", 0},
        {"stream_replica_offline", "1: the follower's server is offline.", 0},
    };
    for (size_t m = 0; m < REPLICA_VALUES; m++) {
        put_followers(w, meta, m, NULL);
        for (size_t i = 0; i < w->rows.count; i++)
            put_followers(w, stream, m, &w->rows.streams[i]);
    }
}

/* Returns a metric's value for a mirror or source. An offset of 0 denotes the metric *_stopped. */
static double origin_value(const struct origin_row *o, const struct metric *m)
{
    return m->offset == 0 ? origin_trouble(o).len > 0 : number_at(o, m);
}

static void put_mirrors(struct writer *w)
{
    static const struct metric all[] = {
        {"stream_mirror_lag", "Messages that the mirror is behind.", offsetof(struct origin_row, lag)},
        {"stream_mirror_stopped",
         "1: the mirror copies nothing, because of an error, a limit or a silent origin.", 0},
        {"stream_mirror_active_duration_ns", "Nanoseconds since the mirrored stream responded; -1: never.",
         offsetof(struct origin_row, active)},
    };
    for (size_t m = 0; m < countof(all); m++) {
        for (size_t i = 0; i < w->rows.count; i++) {
            const struct origin_row *o = &w->rows.streams[i].mirror;
            if (!w->rows.streams[i].has_mirror)
                continue;
            begin_stream_sample(w, &all[m], &w->rows.streams[i]);
            metrics_put_label(w->m, "mirror_name", o->name);
            metrics_put_label(w->m, "mirror_api", o->external.api);
            metrics_put_label(w->m, "mirror_deliver", o->external.deliver);
            metrics_end_sample(w->m, origin_value(o, &all[m]));
        }
    }
}

static void put_sources(struct writer *w)
{
    static const struct metric all[] = {
        {"stream_source_lag", "Messages of the source that were not copied yet.",
         offsetof(struct origin_row, lag)},
        {"stream_source_stopped",
         "1: the source copies nothing, because of an error, a limit or a silent origin.", 0},
        {"stream_source_active_duration_ns", "Nanoseconds since the source responded; -1: never.",
         offsetof(struct origin_row, active)},
    };
    /* The label source_index distinguishes sources that read the same stream with different filters. */
    char index[24];
    for (size_t m = 0; m < countof(all); m++) {
        for (size_t i = 0; i < w->rows.count; i++) {
            const struct origin_row *o = w->rows.streams[i].sources.items;
            for (size_t k = 0; k < w->rows.streams[i].sources.count; k++) {
                snprintf(index, sizeof index, "%zu", k);
                begin_stream_sample(w, &all[m], &w->rows.streams[i]);
                metrics_put_label(w->m, "source_name", o[k].name);
                metrics_put_label(w->m, "source_api", o[k].external.api);
                metrics_put_label(w->m, "source_deliver", o[k].external.deliver);
                metrics_put_label(w->m, "source_index", slice_str(index));
                metrics_end_sample(w->m, origin_value(&o[k], &all[m]));
            }
        }
    }
}

/* ---- consumers ---- */

static void begin_consumer_sample(struct writer *w, const struct metric *metric, struct stream_row *stream,
                                  struct consumer_row *c)
{
    begin_stream_sample(w, metric, stream);
    const size_t start = w->m->text->out.len;
    codec_out_put(&w->m->text->out, c->labels);
    if (c->labels.len > 0)
        return;
    metrics_put_label(w->m, "consumer_name", c->name);
    put_leader(w, "consumer_leader", "is_consumer_leader", &c->group);
    if (c->description.len > 0) /* Prometheus treats an empty label as absent */
        metrics_put_label(w->m, "consumer_desc", c->description);
    c->labels = copy_response_from_offset(w, start);
}

static void put_consumer_metric(struct writer *w, const struct metric *metric, struct stream_row *stream)
{
    struct consumer_row *c = stream->consumers.items;
    for (size_t i = 0; i < stream->consumers.count; i++) {
        double value = number_at(&c[i], metric);
        if (isnan(value))
            continue;
        begin_consumer_sample(w, metric, stream, &c[i]);
        metrics_end_sample(w->m, value);
    }
}

static void put_consumers(struct writer *w)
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
        {"consumer_last_delivery_seconds", "Seconds since the last delivery.", AT(delivered.age)},
        {"consumer_last_ack_seconds", "Seconds since the last acknowledgement.", AT(floor.age)},
    };
#undef AT
    for (size_t m = 0; m < countof(all); m++) {
        for (size_t i = 0; i < w->rows.count; i++)
            put_consumer_metric(w, &all[m], &w->rows.streams[i]);
    }
}

/* Returns the largest lag of a consumer's followers. It stands for all of them, because a series for each
 * would triple the page. */
static double worst_lag(const struct group_row *g)
{
    const struct replica_row *r = g->replicas.items;
    double lag = 0;
    for (size_t i = 0; i < g->replicas.count; i++)
        lag = r[i].lag > lag ? r[i].lag : lag;
    return lag;
}

/* Writes the metrics of optional consumer features. Each has samples only for the consumers that use the
 * feature, and only on their leader. */
static void put_consumer_features(struct writer *w)
{
    enum { REPLICATED, ORDERED, DEAD_LETTERS, MISSED, ANY };
    static const struct {
        struct metric metric;
        int feature;
    } all[] = {
        {{"consumer_replica_max_lag", "Raft entries that the slowest follower is behind.", 0}, REPLICATED},
        {{"consumer_ordering_active_keys", "Keys that have unacknowledged messages.", 0}, ORDERED},
        {{"consumer_ordering_blocked_keys", "Keys whose next message waits for an ack.", 0}, ORDERED},
        {{"consumer_ordering_waiting_messages", "Messages that wait for their key.", 0}, ORDERED},
        {{"consumer_ordering_look_ahead_full", "1: waiting messages hold up the other keys.", 0}, ORDERED},
        {{"consumer_dead_letter_pending", "Dead letters that no stream has stored yet.", 0}, DEAD_LETTERS},
        {{"consumer_dead_letter_stored", "Dead letters stored under this leader.", 0}, DEAD_LETTERS},
        {{"consumer_dead_letter_failures", "Failed attempts to store one under this leader.", 0},
         DEAD_LETTERS},
        {{"consumer_dead_letter_evicted", "Messages that limits have removed without one under this leader.",
          0},
         DEAD_LETTERS},
        {{"consumer_dead_letter_failing", "1: dead letters cannot be stored now.", 0}, DEAD_LETTERS},
        {{"consumer_unread", "1: messages wait, and no client has read the consumer for a minute.", 0}, ANY},
        {{"consumer_oldest_waiting_seconds", "Age of the oldest unfinished message; 0: none.", 0}, ANY},
        {{"consumer_missed_messages", "Unfinished messages that limits have removed under this leader.", 0},
         MISSED},
    };
    for (size_t m = 0; m < countof(all); m++) {
        for (size_t i = 0; i < w->rows.count; i++) {
            for (size_t k = 0; k < w->rows.streams[i].consumers.count; k++) {
                struct consumer_row *c = (struct consumer_row *)w->rows.streams[i].consumers.items + k;
                const struct ordering_row *o = &c->ordering;
                const struct dead_letter_row *d = &c->dead_letter;
                const bool has[] = {c->group.replicas.count > 0, c->has_ordering, c->has_dead_letter,
                                    c->missed > 0, true};
                const double values[countof(all)] = {
                    worst_lag(&c->group), o->active_keys,    o->blocked_keys, o->waiting, o->full,
                    d->pending,           d->stored,         d->failures,     d->evicted, d->error.len > 0,
                    c->is_unread,         c->oldest_waiting, c->missed};
                if (!has[all[m].feature] || !leads(w, &c->group))
                    continue;
                begin_consumer_sample(w, &all[m].metric, &w->rows.streams[i], c);
                metrics_end_sample(w->m, values[m]);
            }
        }
    }
}

/* ---- the page ---- */

/* Returns false on allocation failure. */
static bool read_rows(struct writer *w, struct metrics_collector *collector)
{
    const struct text *meta = w->z->stats.meta;
    return (meta == NULL || (codec_out_ok(&meta->out) &&
                             jsz_read_group(w->z->arena, codec_out_slice(&meta->out), &w->meta))) &&
           metrics_choose_rows(collector, &w->rows);
}

void metrics_put_jetstream(const struct metrics *m, slice server_name, slice domain, bool enabled,
                           const struct jsz *z, struct metrics_collector *collector)
{
    struct writer w = {.m = m,
                       .z = z,
                       .server_name = server_name,
                       .domain = domain,
                       .clustered = z != NULL && js_node_cluster(z->node) != NULL};
    if (z != NULL && !read_rows(&w, collector)) {
        codec_out_room(&m->text->out, TEXT_MAX + 1); /* Marks the output as failed. */
        return;
    }
    put_server_number(&w, "server_jetstream_disabled", "1: the server has no JetStream.", !enabled);
    if (enabled)
        put_server_number(&w, "server_stalled", "1: JetStream does not respond, and has no other series.",
                          z == NULL);
    if (z == NULL)
        return;
    /* Reserve the space now, because a response of megabytes would be copied at each doubling. */
    text_reserve(m->text, ROW_BYTES * (w.rows.count + at_most(z->consumers, METRICS_ROWS)));
    put_server(&w);
    put_accounts(&w);
    put_streams(&w);
    put_refused_and_skipped(&w);
    put_dead_letter_metrics(&w);
    put_repairs(&w);
    put_tier_service(&w);
    put_tiers(&w);
    put_replicas(&w);
    put_mirrors(&w);
    put_sources(&w);
    put_consumers(&w);
    put_consumer_features(&w);
}
