/* STATSZ: the server's statistics, sent on request and as a periodic event (docs/spec/monitoring-events.md
 * 19.3 and 19.4). */
#include "fabric/gateway/gateway_view.h"
#include "server/monitor/put.h"
#include "server/system/system_private.h"

#include "base/duration.h"
#include "server/process/processors.h"
#include "base/must.h"
#include "base/time_text.h"
#include "server/monitor/varz.h"

#include <stdio.h>
#include <stdlib.h>

#define FIRST_WAIT INT64_C(250000000)
#define LAST_WAIT  (10 * NS_PER_SECOND)

/* ---- what /varz shows, too ---- */

/* The JetStream configuration as /varz shows it, without store_dir. */
struct js_config {
    slice max_memory, max_storage, sync_interval, sync_always, domain, compress_ok, unique_tag, strict;
};
struct meta {
    slice name, leader, peer, replicas, size, quorum, rescue, pending, requests, infos, snapshot;
};
struct jetstream {
    struct js_config config;
    struct meta meta;
    slice stats, limits;
    bool clustered;
    bool on; /* /varz has a JetStream `config`, so JetStream is enabled. */
};
struct shared {
    slice name, slow, stale;
    struct jetstream jetstream;
};

#define RAW(T, member, key) CODEC_JSON_FIELD(T, member, key, CODEC_JSON_T_RAW, CODEC_JSON_OMIT_EMPTY)

static const struct codec_json_field config_rows[] = {
    RAW(struct js_config, max_memory, "max_memory"),
    RAW(struct js_config, max_storage, "max_storage"),
    RAW(struct js_config, sync_interval, "sync_interval"),
    RAW(struct js_config, sync_always, "sync_always"),
    RAW(struct js_config, domain, "domain"),
    RAW(struct js_config, compress_ok, "compress_ok"),
    RAW(struct js_config, unique_tag, "unique_tag"),
    RAW(struct js_config, strict, "strict"),
};
static const struct codec_json_table config_table = CODEC_JSON_TABLE("config", struct js_config, config_rows);

static const struct codec_json_field meta_rows[] = {
    RAW(struct meta, name, "name"),
    RAW(struct meta, leader, "leader"),
    RAW(struct meta, peer, "peer"),
    RAW(struct meta, replicas, "replicas"),
    RAW(struct meta, size, "cluster_size"),
    RAW(struct meta, quorum, "quorum_needed"),
    RAW(struct meta, rescue, "rescue"),
    RAW(struct meta, pending, "pending"),
    RAW(struct meta, requests, "pending_requests"),
    RAW(struct meta, infos, "pending_infos"),
    RAW(struct meta, snapshot, "snapshot"),
};
static const struct codec_json_table meta_table = CODEC_JSON_TABLE("meta", struct meta, meta_rows);

static const struct codec_json_field jetstream_rows[] = {
    CODEC_JSON_FIELD_OBJECT(struct jetstream, config, on, "config", 0, &config_table),
    RAW(struct jetstream, stats, "stats"),
    CODEC_JSON_FIELD_OBJECT(struct jetstream, meta, clustered, "meta", 0, &meta_table),
    RAW(struct jetstream, limits, "limits"),
};
static const struct codec_json_table jetstream_table =
    CODEC_JSON_TABLE("jetstream", struct jetstream, jetstream_rows);

static const struct codec_json_field shared_rows[] = {
    RAW(struct shared, name, "server_name"),
    RAW(struct shared, slow, "slow_consumer_stats"),
    RAW(struct shared, stale, "stale_connection_stats"),
    {.name = "jetstream",
     .name_len = 9,
     .type = CODEC_JSON_T_OBJECT,
     .offset = offsetof(struct shared, jetstream),
     .size = sizeof(struct jetstream),
     .table = &jetstream_table},
};
static const struct codec_json_table shared_table = CODEC_JSON_TABLE("varz", struct shared, shared_rows);

/* ---- the document ---- */

static void put_route(void *ctx, const struct route_view *v)
{
    struct codec_json_writer *w = ctx;
    codec_json_object(w);
    codec_json_put_uint(w, "rid", v->rid);
    codec_json_put_string(w, "name", v->remote_name);
    put_msgs_and_bytes(w, "sent", v->out_msgs, v->out_bytes);
    put_msgs_and_bytes(w, "received", v->in_msgs, v->in_bytes);
    codec_json_put_uint(w, "pending", v->pending);
    codec_json_object_end(w);
}

struct gateways_shown {
    const struct fabric *fabric;
    struct codec_json_writer *json;
    slice cluster; /* whose inbound connections are counted */
    uint64_t inbound;
};

static void count_inbound(void *ctx, const struct gateway_view *v)
{
    struct gateways_shown *s = ctx;
    s->inbound += !v->outbound && slice_eq(v->cluster, s->cluster);
}

static void put_gateway(void *ctx, const struct gateway_view *v)
{
    struct gateways_shown *s = ctx;
    struct codec_json_writer *w = s->json;
    if (!v->outbound)
        return;
    s->cluster = v->cluster;
    s->inbound = 0;
    fabric_each_gateway(s->fabric, count_inbound, s);
    codec_json_object(w);
    codec_json_put_uint(w, "gwid", v->gid);
    codec_json_put_string(w, "name", v->cluster);
    put_msgs_and_bytes(w, "sent", v->out_msgs, v->out_bytes);
    put_msgs_and_bytes(w, "received", v->in_msgs, v->in_bytes);
    codec_json_put_uint(w, "inbound_connections", s->inbound);
    codec_json_object_end(w);
}

static void put_gateways(const struct fabric *f, struct codec_json_writer *w)
{
    struct gateways_shown s = {.fabric = f, .json = w};
    if (fabric_gateways(f) == 0)
        return;
    put_array(w, "gateways");
    fabric_each_gateway(f, put_gateway, &s);
    codec_json_array_end(w);
}

/* Returns the number of accounts with connections. The system account and accounts with streams count too,
 * because they have internal connections in the Go server. */
static int64_t active_accounts(const struct system *s)
{
    const struct accounts *t = accounts_now(&s->config.host->accounts);
    int64_t n = 0;
    for (size_t i = 0; accounts_at(t, i) != NULL; i++) {
        const struct account *a = accounts_at(t, i);
        n += a == s->account || ledger_used(&a->connections) > 0 || atomic_load(&a->streams) > 0;
    }
    return n;
}

/* Only the meta leader knows whether its peers are current, so the others list none. */
static void put_jetstream(struct codec_json_writer *w, struct jetstream js, slice server)
{
    if (!slice_eq(js.meta.leader, server)) {
        js.meta.name = SLICE_LIT("\"_meta_\"");
        js.meta.replicas = SLICE_EMPTY;
    }
    codec_json_write(w, &jetstream_table, &js);
}

static void put_statsz(struct system *s, const struct shared *shared, struct codec_json_writer *w)
{
    char start[TIME_TEXT_MAX];
    struct varz v;
    varz_gather(s->config.monitor, &v);
    put_object(w, "statsz");
    codec_json_put_string(w, "start", time_text(v.now - v.uptime, start));
    codec_json_put_uint(w, "mem", v.mem);
    codec_json_put_uint(w, "cores", v.cores);
    codec_json_put_float(w, "cpu", v.cpu);
    codec_json_put_int(w, "connections", v.connections);
    codec_json_put_uint(w, "total_connections", v.total_connections);
    codec_json_put_int(w, "active_accounts", active_accounts(s));
    codec_json_put_uint(w, "subscriptions", v.subscriptions);
    put_msgs_and_bytes(w, "sent", v.out_msgs, v.out_bytes);
    put_msgs_and_bytes(w, "sent_to_clients", v.out_client_msgs, v.out_client_bytes);
    put_msgs_and_bytes(w, "received", v.in_msgs, v.in_bytes);
    put_msgs_and_bytes(w, "received_from_clients", v.in_client_msgs, v.in_client_bytes);
    codec_json_put_uint(w, "slow_consumers", v.slow_consumers);
    if (v.slow_consumers > 0 && shared->slow.len > 0)
        put_raw(w, "slow_consumer_stats", shared->slow);
    if (v.stale > 0) {
        codec_json_put_uint(w, "stale_connections", v.stale);
        if (shared->stale.len > 0)
            put_raw(w, "stale_connection_stats", shared->stale);
    }
    put_uint_if(w, "stalled_clients", v.stalled);
    if (v.routes > 0) {
        put_array(w, "routes");
        fabric_each_route(monitor_peers(s->config.monitor), put_route, w);
        codec_json_array_end(w);
    }
    put_gateways(monitor_peers(s->config.monitor), w);
    codec_json_put_uint(w, "active_servers", 1 + v.remotes);
    if (shared->jetstream.on) {
        codec_json_key(w, SLICE_LIT("jetstream"));
        put_jetstream(w, shared->jetstream, shared->name);
    }
    if (memory_limit_of_environment() > 0)
        codec_json_put_int(w, "gomemlimit", memory_limit_of_environment());
    codec_json_put_uint(w, "gomaxprocs", v.cores);
    codec_json_object_end(w);
}

static void publish(struct system *s, const struct shared *shared, slice to)
{
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    server_info_put(s->config.info, &w);
    put_statsz(s, shared, &w);
    codec_json_object_end(&w);
    system_send(s, s->delivery, s->account, to, SLICE_EMPTY, codec_out_slice(&out));
}

/* ---- publishing ---- */

/* A STATSZ message that waits for the result of the /varz view. */
struct telling {
    struct system *system;
    size_t len;
    char to[]; /* The subject to which the message is sent. */
};

static void on_varz(void *ctx, const struct monitor_result *a)
{
    struct telling *t = ctx;
    struct shared shared = {.jetstream = {.on = false}};
    struct codec_json_options how = {.borrow = true};
    struct codec_json_error why;
    if (a->text != NULL && t->system->account != NULL && !atomic_load(&t->system->config.info->ended) &&
        codec_json_read(&shared_table, &shared, slice_make(a->text->bytes, a->text->len), &how, &why))
        publish(t->system, &shared, slice_make(t->to, t->len));
    body_drop(a->text);
    free(t);
}

static void send_statsz(struct system *s, slice to)
{
    struct telling *t = must_malloc(sizeof *t + to.len);
    *t = (struct telling){s, to.len};
    memcpy(t->to, to.ptr, to.len);
    const struct monitor_query q = {.view = MONITOR_VARZ, .form = MONITOR_JSON, .done = on_varz, .ctx = t};
    monitor_run(s->config.monitor, s->loop, &q);
}

/* Publishes the event $SYS.SERVER.<id>.STATSZ, if it has subscribers. */
static void publish_statsz_event(struct system *s)
{
    char subject[SYSTEM_SUBJECT_MAX];
    int len = snprintf(subject, sizeof subject, "$SYS.SERVER.%s.STATSZ", s->config.info->identity->id);
    slice to = slice_make(subject, (size_t)len);
    if (system_interest(s, s->delivery, s->account, to))
        send_statsz(s, to);
}

void system_publish_statsz(struct system *s)
{
    if (s->statsz.slot != 0) /* The events have begun, and have not been stopped. */
        publish_statsz_event(s);
}

static void on_timer(void *ctx)
{
    struct system *s = ctx;
    publish_statsz_event(s);
    s->statsz_wait = 2 * s->statsz_wait < LAST_WAIT ? 2 * s->statsz_wait : LAST_WAIT;
    net_arm(s->loop, &s->statsz, s->loop->now + s->statsz_wait, on_timer, s);
}

void statsz_begin(struct system *s)
{
    s->statsz_wait = FIRST_WAIT;
    net_arm(s->loop, &s->statsz, s->loop->now + s->statsz_wait, on_timer, s);
}

void statsz_request(struct system *s, const struct internal_msg *l)
{
    char error[CODEC_JSON_ERROR_MAX];
    if (!system_filter_matches(s, "server.StatszEventOptions", l->data, error)) {
        struct pending_response *p = error[0] == '\0' ? NULL : pending_new(s, l);
        if (p != NULL)
            system_respond_error(p, 400, slice_str(error));
        return;
    }
    if (l->reply.len > 0)
        send_statsz(s, l->reply);
    else
        publish_statsz_event(s);
}
