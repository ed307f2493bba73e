/* Reads what each server of a survey replied, and finds the state of the meta group. */
#include "server/monitor/jsz_rows.h"
#include "server/monitor/problem_rows.h"
#include "server/monitor/survey_private.h"
#include "server/monitor/survey_problems.h"

#include "base/arena.h"
#include "jetstream/config/js_time.h"

#include <math.h>

#define TEXT_LIMIT 1024 /* The most bytes that are kept of a text from another server. */

struct envelope_row {
    slice data;
};

struct listener_row {
    slice name, expiry;
};

struct store_row {
    double memory, storage, max_memory, max_storage;
};

struct meta_row {
    slice leader;
    double size;
};

struct jetstream_row {
    struct store_row config, stats;
    struct meta_row meta;
    bool has_config, has_stats, has_meta;
};

struct varz_row {
    slice now, version, midge_version, uptime, expiry;
    double connections, max_connections, subscriptions, leafnodes, slow_consumers, in_msgs, out_msgs, mem,
        cpu, disk_free, disk_size, set_aside_items, set_aside_bytes, http_auth;
    struct listener_row cluster, gateway, leaf, mqtt, websocket;
    struct jetstream_row jetstream;
    slice earliest_expiry;
    bool has_cluster, has_gateway, has_leaf, has_mqtt, has_websocket, has_jetstream;
};

ROW_TABLE(envelope, ROW_RAW(envelope_row, data, "data"));

ROW_TABLE(listener, ROW_STRING(listener_row, name, "name"),
          ROW_STRING(listener_row, expiry, "tls_cert_not_after"));

ROW_TABLE(store, ROW_NUMBER(store_row, memory, "memory"), ROW_NUMBER(store_row, storage, "storage"),
          ROW_NUMBER(store_row, max_memory, "max_memory"), ROW_NUMBER(store_row, max_storage, "max_storage"));

ROW_TABLE(meta, ROW_STRING(meta_row, leader, "leader"), ROW_NUMBER(meta_row, size, "cluster_size"));

ROW_TABLE(jetstream, ROW_OBJECT(jetstream_row, config, "config", store_table),
          ROW_OBJECT(jetstream_row, stats, "stats", store_table),
          ROW_OBJECT(jetstream_row, meta, "meta", meta_table));

ROW_TABLE(varz, ROW_STRING(varz_row, now, "now"), ROW_STRING(varz_row, version, "version"),
          ROW_STRING(varz_row, midge_version, "midge_version"), ROW_STRING(varz_row, uptime, "uptime"),
          ROW_STRING(varz_row, expiry, "tls_cert_not_after"),
          ROW_STRING(varz_row, earliest_expiry, "midge_tls_cert_not_after"),
          ROW_NUMBER(varz_row, connections, "connections"),
          ROW_NUMBER(varz_row, max_connections, "max_connections"),
          ROW_NUMBER(varz_row, subscriptions, "subscriptions"), ROW_NUMBER(varz_row, leafnodes, "leafnodes"),
          ROW_NUMBER(varz_row, slow_consumers, "slow_consumers"), ROW_NUMBER(varz_row, in_msgs, "in_msgs"),
          ROW_NUMBER(varz_row, out_msgs, "out_msgs"), ROW_NUMBER(varz_row, mem, "mem"),
          ROW_NUMBER(varz_row, cpu, "cpu"), ROW_NUMBER(varz_row, disk_free, "midge_store_free_bytes"),
          ROW_NUMBER(varz_row, disk_size, "midge_store_size_bytes"),
          ROW_NUMBER(varz_row, set_aside_items, "midge_set_aside_items"),
          ROW_NUMBER(varz_row, set_aside_bytes, "midge_set_aside_bytes"),
          ROW_NUMBER(varz_row, http_auth, "midge_http_auth"),
          ROW_OBJECT(varz_row, cluster, "cluster", listener_table),
          ROW_OBJECT(varz_row, gateway, "gateway", listener_table),
          ROW_OBJECT(varz_row, leaf, "leaf", listener_table),
          ROW_OBJECT(varz_row, mqtt, "mqtt", listener_table),
          ROW_OBJECT(varz_row, websocket, "websocket", listener_table),
          ROW_OBJECT(varz_row, jetstream, "jetstream", jetstream_table));

static slice copy_truncated(struct survey *s, slice text)
{
    return arena_copy(s->arena, slice_first(text, TEXT_LIMIT));
}

/* Returns the JSON of a server's reply without the system account's envelope. It is empty if no reply has
 * arrived, or if the reply is an error. */
static slice unwrap_reply(struct arena *scratch, const struct survey_replies *all, size_t server,
                          enum survey_request what)
{
    struct envelope_row e = {all[server].json[what]};
    if (server > 0 && e.data.len > 0 && !jsz_read_json(scratch, &envelope_table, all[server].json[what], &e))
        return SLICE_EMPTY;
    return slice_starts(e.data, SLICE_LIT("{")) ? e.data : SLICE_EMPTY;
}

/* Returns the seconds until the first certificate expires, or NAN without TLS. */
static double certificate_seconds(const struct varz_row *v, int64_t now)
{
    const slice all[] = {v->expiry,      v->cluster.expiry,   v->gateway.expiry, v->leaf.expiry,
                         v->mqtt.expiry, v->websocket.expiry, v->earliest_expiry};
    double least = NAN;
    for (size_t i = 0; i < countof(all); i++) {
        struct js_time t;
        if (all[i].len == 0 || !js_time_read(all[i], &t) || js_time_is_zero(t))
            continue;
        int64_t left = t.seconds - now / 1000000000;
        if (isnan(least) || (double)left < least)
            least = (double)left;
    }
    return least;
}

static void take_varz(struct survey *s, struct survey_server *server, const struct varz_row *v)
{
    double *n = server->item.numbers;
    server->cluster = copy_truncated(s, v->cluster.name);
    server->version = copy_truncated(s, v->version);
    server->midge_version = copy_truncated(s, v->midge_version);
    server->uptime = copy_truncated(s, v->uptime);
    n[SURVEY_CONNECTIONS] = v->connections;
    n[SURVEY_MAX_CONNECTIONS] = survey_limit(v->max_connections);
    n[SURVEY_SUBSCRIPTIONS] = v->subscriptions;
    n[SURVEY_LEAFNODES] = v->leafnodes;
    n[SURVEY_SLOW_CONSUMERS] = v->slow_consumers;
    n[SURVEY_IN_MSGS] = v->in_msgs;
    n[SURVEY_OUT_MSGS] = v->out_msgs;
    n[SURVEY_MEM] = v->mem;
    n[SURVEY_CPU] = v->cpu;
    n[SURVEY_CERT_SECONDS] = certificate_seconds(v, s->time);
    if (v->disk_size > 0) {
        n[SURVEY_DISK_FREE] = v->disk_free;
        n[SURVEY_DISK_SIZE] = v->disk_size;
    }
    if (v->set_aside_items > 0) {
        n[SURVEY_SET_ASIDE_ITEMS] = v->set_aside_items;
        n[SURVEY_SET_ASIDE_BYTES] = v->set_aside_bytes;
    }
    if (v->jetstream.has_config) {
        n[SURVEY_MEMORY] = v->jetstream.stats.memory;
        n[SURVEY_STORAGE] = v->jetstream.stats.storage;
        n[SURVEY_MAX_MEMORY] = survey_limit(v->jetstream.config.max_memory);
        n[SURVEY_MAX_STORAGE] = survey_limit(v->jetstream.config.max_storage);
    }
}

static void take_health(struct survey *s, struct survey_server *server, struct arena *scratch, slice json)
{
    struct health_row h;
    if (json.len == 0 || !problem_rows_read(scratch, json, &h))
        h = (struct health_row){.error = SLICE_LIT("its health check did not complete")};
    server->item.state = slice_eq_str(h.status, "ok") ? SURVEY_OK : SURVEY_UNHEALTHY;
    server->item.error = copy_truncated(s, h.error);
    server->names_problems = h.listed.len > 0;
    survey_add_reported(s, server, &h);
}

/* Sets the size, quorum and leader of the meta group. `claimed` is a server that reports itself as the
 * leader, or is empty. `local` is this server's own view of the group. */
static void set_meta_state(struct survey *s, slice claimed, const struct meta_row *local)
{
    for (size_t i = 0; i < s->server_count; i++) {
        const struct survey_server *v = &s->servers[i];
        bool counts = v->member || s->table == NULL;
        s->meta_size += counts;
        s->meta_online += counts && v->item.state != SURVEY_OFFLINE && v->item.state != SURVEY_NO_REPLY;
        if (claimed.len == 0 && v->item.state == SURVEY_UNKNOWN && slice_eq(v->item.name, local->leader))
            claimed = v->item.name; /* The leader was not queried, so this server's view is believed. */
    }
    /* This size includes servers that have never been seen. */
    if (local->size >= 1 && local->size <= UINT16_MAX)
        s->meta_size = (size_t)local->size;
    s->meta_quorum = s->meta_size / 2 + 1;
    s->meta_leader = claimed;
}

void survey_read_servers(struct survey *s, const struct survey_replies *replies, struct arena *scratch,
                         struct jsz_row *reports)
{
    struct meta_row local = {.size = 0};
    slice claimed = SLICE_EMPTY;
    for (size_t i = 0; i < s->server_count; i++) {
        struct survey_server *server = &s->servers[i];
        slice varz = unwrap_reply(scratch, replies, i, SURVEY_VARZ),
              jsz = unwrap_reply(scratch, replies, i, SURVEY_JSZ);
        struct varz_row v;
        struct js_time now;
        if (!server->queried)
            continue;
        server->item.state = SURVEY_NO_REPLY;
        if (varz.len == 0 || !jsz_read_json(scratch, &varz_table, varz, &v))
            continue;
        take_varz(s, server, &v);
        s->met_password |= i > 0 && v.http_auth > 0;
        server->is_guarded = v.http_auth > 0;
        take_health(s, server, scratch, unwrap_reply(scratch, replies, i, SURVEY_HEALTHZ));
        if (i == 0)
            local = v.jetstream.meta;
        if (server->jetstream && slice_eq(v.jetstream.meta.leader, server->item.name) &&
            (claimed.len == 0 || slice_eq(local.leader, server->item.name)))
            claimed = server->item.name;
        int64_t clock = v.now.len > 0 && js_time_read(v.now, &now) ? js_time_ns(now) : s->time;
        if (jsz.len > 0 && jsz_read_all(scratch, jsz, clock, &reports[i]))
            server->reported = server->requested;
        else
            reports[i] = (struct jsz_row){.accounts.count = 0};
    }
    if (s->clustered)
        set_meta_state(s, claimed, &local);
}
