/* The series of single leaf node and gateway connections, with the names and labels of the NATS exporter.
 *
 * At most METRICS_LINKS connections of each kind have series; the *_omitted_connections series count the
 * rest. */
#include "server/monitor/jsz_rows.h"
#include "server/monitor/metrics_private.h"

#include "base/arena.h"
#include "jetstream/config/js_time.h"

#include <midge/duration.h>
#include <stdio.h>

#define METRICS_LINKS 256

struct link_row {
    slice name, account, ip, rtt, start, last_activity;
    double cid, port, pending, in_msgs, out_msgs, in_bytes, out_bytes, subscriptions;
};

ROW_TABLE(link, ROW_STRING(link_row, name, "name"), ROW_STRING(link_row, account, "account"),
          ROW_STRING(link_row, ip, "ip"), ROW_STRING(link_row, rtt, "rtt"),
          ROW_STRING(link_row, start, "start"), ROW_STRING(link_row, last_activity, "last_activity"),
          ROW_NUMBER(link_row, cid, "cid"), ROW_NUMBER(link_row, port, "port"),
          ROW_NUMBER(link_row, pending, "pending_bytes"), ROW_NUMBER(link_row, in_msgs, "in_msgs"),
          ROW_NUMBER(link_row, out_msgs, "out_msgs"), ROW_NUMBER(link_row, in_bytes, "in_bytes"),
          ROW_NUMBER(link_row, out_bytes, "out_bytes"), ROW_NUMBER(link_row, subscriptions, "subscriptions"));

static double rtt_seconds(const struct link_row *l)
{
    int64_t ns = 0;
    slice unit;
    return l->rtt.len > 0 && codec_duration_read(l->rtt, &ns, &unit) == 0 ? (double)ns / 1e9 : 0;
}

static void put_number_label(const struct metrics *m, const char *name, double value)
{
    char text[32];
    snprintf(text, sizeof text, "%.0f", value);
    metrics_put_label(m, name, slice_str(text));
}

static void mark_output_failed(const struct metrics *m)
{
    codec_out_room(&m->text->out, TEXT_MAX + 1);
}

/* ---- leaf nodes ---- */

struct leafz_row {
    struct codec_json_array leafs;
};

ROW_TABLE(leafz, ROW_OBJECTS(leafz_row, leafs, "leafs", link_table));

static void put_leaf_rows(const struct metrics *m, const struct link_row *list, size_t count)
{
    static const char *const rows[][2] = {
        {"leafz_info", "1: the leaf node is connected."},
        {"leafz_conn_rtt", "Round trip time in seconds."},
        {"leafz_conn_in_msgs", "Messages received."},
        {"leafz_conn_out_msgs", "Messages sent."},
        {"leafz_conn_in_bytes", "Bytes of messages received."},
        {"leafz_conn_out_bytes", "Bytes of messages sent."},
        {"leafz_conn_subscriptions_total", "Subscriptions of the other side."},
    };
    for (size_t row = 0; count > 0 && row < countof(rows); row++) {
        metrics_declare(m, rows[row][0], rows[row][1]);
        for (const struct link_row *l = list; l < list + count; l++) {
            const double values[countof(rows)] = {1,           rtt_seconds(l), l->in_msgs,      l->out_msgs,
                                                  l->in_bytes, l->out_bytes,   l->subscriptions};
            metrics_begin_sample(m, rows[row][0]);
            metrics_put_label(m, "account", l->account);
            metrics_put_label(m, "account_id", l->account);
            metrics_put_label(m, "ip", l->ip);
            put_number_label(m, "port", l->port);
            metrics_put_label(m, "name", l->name);
            metrics_end_sample(m, values[row]);
        }
    }
}

void metrics_put_leafs(const struct metrics *m, slice leafz)
{
    struct arena *arena = arena_new(0);
    struct leafz_row z;
    if (jsz_read_json(arena, &leafz_table, leafz, &z)) {
        size_t shown = z.leafs.count < METRICS_LINKS ? z.leafs.count : METRICS_LINKS;
        put_leaf_rows(m, z.leafs.items, shown);
        metrics_put_number(m, "leafz_omitted_connections", "Leaf node connections without series.",
                           (double)(z.leafs.count - shown));
    } else {
        mark_output_failed(m);
    }
    arena_free(arena);
}

/* ---- gateways ---- */

struct gateway_row {
    slice cluster;
    struct link_row connection;
    bool configured, has_connection;
};

struct gatewayz_row {
    slice name, now, outbound, inbound;
};

ROW_TABLE(gateway, ROW_FLAG(gateway_row, configured, "configured"),
          ROW_OBJECT(gateway_row, connection, "connection", link_table));

ROW_TABLE(gatewayz, ROW_STRING(gatewayz_row, name, "name"), ROW_STRING(gatewayz_row, now, "now"),
          ROW_RAW(gatewayz_row, outbound, "outbound_gateways"),
          ROW_RAW(gatewayz_row, inbound, "inbound_gateways"));

/* Reads an object that has a connection, or an array of them, for each cluster. Keeps the first METRICS_LINKS
 * and counts all. Returns false on allocation failure. */
static bool read_gateways(struct arena *arena, slice json, struct gateway_row *list, size_t *count)
{
    struct codec_json p;
    struct codec_json_token t;
    slice cluster = SLICE_EMPTY, raw;
    codec_json_init(&p, json);
    codec_json_next(&p, &t); /* Skips the opening brace of the outer object. */
    for (enum codec_json_event e; (e = codec_json_next(&p, &t)) != CODEC_JSON_END && e != CODEC_JSON_BAD;) {
        if (e == CODEC_JSON_KEY) {
            uint8_t *name = arena_alloc(arena, codec_json_decode(&t, NULL) + 1);
            if (name == NULL)
                return false;
            cluster = slice_make(name, codec_json_decode(&t, name));
        } else if (e == CODEC_JSON_OBJECT && codec_json_skip(&p, e, &t, &raw) && ++*count <= METRICS_LINKS) {
            if (!jsz_read_json(arena, &gateway_table, raw, &list[*count - 1]))
                return false;
            list[*count - 1].cluster = cluster;
        }
    }
    return true;
}

static double unix_seconds(slice text)
{
    struct js_time t;
    return text.len > 0 && js_time_read(text, &t) ? (double)t.seconds : 0;
}

static void put_gateway_rows(const struct metrics *m, const struct gatewayz_row *z, const char *direction,
                             const struct gateway_row *list, size_t count)
{
    static const char *const rows[][2] = {
        {"configured", "1: the configuration names the remote cluster."},
        {"conn_start_time_seconds", "Start of the connection in seconds of Unix time."},
        {"conn_last_activity_seconds", "Last activity in seconds of Unix time."},
        {"conn_uptime_seconds", "Seconds since the start of the connection."},
        {"conn_idle_seconds", "Seconds since the last activity."},
        {"conn_rtt", "Round trip time in seconds."},
        {"conn_pending_bytes", "Bytes that wait to be sent."},
        {"conn_in_msgs", "Messages received."},
        {"conn_out_msgs", "Messages sent."},
        {"conn_in_bytes", "Bytes of messages received."},
        {"conn_out_bytes", "Bytes of messages sent."},
        {"conn_subscriptions", "Subscriptions of the other side."},
    };
    char name[METRICS_NAME_MAX];
    double now = unix_seconds(z->now);
    for (size_t row = 0; count > 0 && row < countof(rows); row++) {
        snprintf(name, sizeof name, "gatewayz_%s_gateway_%s", direction, rows[row][0]);
        metrics_declare(m, name, rows[row][1]);
        for (const struct gateway_row *g = list; g < list + count; g++) {
            const struct link_row *l = &g->connection;
            double start = unix_seconds(l->start), last = unix_seconds(l->last_activity);
            const double values[countof(rows)] = {
                g->configured, start,      last,        now - start, now - last,   rtt_seconds(l),
                l->pending,    l->in_msgs, l->out_msgs, l->in_bytes, l->out_bytes, l->subscriptions};
            metrics_begin_sample(m, name);
            metrics_put_label(m, "gateway_name", z->name);
            put_number_label(m, "cid", l->cid);
            metrics_put_label(m, "remote_gateway_name", g->cluster);
            metrics_end_sample(m, values[row]);
        }
    }
}

static bool put_gateways(const struct metrics *m, struct arena *arena, slice json)
{
    struct gatewayz_row z;
    struct gateway_row *list = arena_array(arena, METRICS_LINKS, sizeof *list);
    size_t omitted = 0;
    if (list == NULL || !jsz_read_json(arena, &gatewayz_table, json, &z))
        return false;
    for (int inbound = 0; inbound < 2; inbound++) {
        size_t count = 0;
        if (!read_gateways(arena, inbound ? z.inbound : z.outbound, list, &count))
            return false;
        size_t shown = count < METRICS_LINKS ? count : METRICS_LINKS;
        put_gateway_rows(m, &z, inbound ? "inbound" : "outbound", list, shown);
        omitted += count - shown;
    }
    metrics_put_number(m, "gatewayz_omitted_connections", "Gateway connections without series.",
                       (double)omitted);
    return true;
}

void metrics_put_gateways(const struct metrics *m, slice gatewayz)
{
    struct arena *arena = arena_new(0);
    if (!put_gateways(m, arena, gatewayz))
        mark_output_failed(m);
    arena_free(arena);
}
