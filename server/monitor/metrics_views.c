/* Converts the JSON of /varz, /healthz, /connz, /routez, /leafz and /gatewayz to series.
 *
 * A number of /varz is named by its path, so a member that is added there appears here too. */
#include "server/monitor/metrics_private.h"

#include "base/must.h"
#include "jetstream/config/js_time.h"

#include <stdio.h>
#include <stdlib.h>

#define VARZ_DEPTH 8 /* levels of objects that are converted */

static slice unquoted(const struct codec_json_token *string)
{
    return slice_make(string->text.ptr + 1, string->text.len - 2);
}

static double number_of(const struct codec_json_token *number)
{
    double value = 0;
    return codec_json_double(number, &value) ? value : 0;
}

static void put_string(const struct metrics *m, const char *name, const char *help,
                       const struct codec_json_token *string, double value)
{
    uint8_t *text = must_malloc(codec_json_decode(string, NULL) + 1);
    metrics_put_with_value_label(m, name, help, slice_make(text, codec_json_decode(string, text)), value);
    free(text);
}

/* ---- varz ---- */

static const char *const number_help[][2] = {
    {"varz_mem", "Resident memory in bytes."},
    {"varz_cpu", "Processor time in percent of one core."},
    {"varz_cores", "Processors of the host."},
    {"varz_connections", "Open client connections."},
    {"varz_total_connections", "Client connections since the start."},
    {"varz_routes", "Open route connections."},
    {"varz_remotes", "Other servers of the cluster."},
    {"varz_leafnodes", "Open leaf node connections."},
    {"varz_in_msgs", "Messages received."},
    {"varz_in_bytes", "Bytes of messages received."},
    {"varz_out_msgs", "Messages delivered."},
    {"varz_out_bytes", "Bytes of messages delivered."},
    {"varz_slow_consumers", "Times that a connection did not read fast enough."},
    {"varz_stale_connections", "Connections closed because they did not reply to PINGs."},
    {"varz_stalled_clients", "Times that a fast producer was held back."},
    {"varz_subscriptions", "Subscriptions of all accounts."},
    {"varz_max_payload", "Bytes that a message may have."},
    {"varz_max_pending", "Bytes that may wait for one connection."},
    {"varz_max_control_line", "Bytes that a protocol line may have."},
    {"varz_midge_store_free_bytes", "Bytes that are free on the file system of the store."},
    {"varz_midge_store_size_bytes", "Size of the file system of the store in bytes."},
    {"varz_midge_mqtt_dropped_msgs",
     "Messages that the queues of MQTT sessions have dropped on this server."},
    {"varz_midge_mqtt_declined_msgs",
     "Times that a member of a shared subscription could not be sent a message."},
    {"varz_midge_set_aside_items", "Streams and consumers that are set aside in the store."},
    {"varz_midge_set_aside_bytes", "Bytes on disk that are set aside in the store."},
    {"varz_jetstream_stats_memory", "Bytes of memory that streams use."},
    {"varz_jetstream_stats_storage", "Bytes on disk that streams use."},
    {"varz_jetstream_config_max_memory", "Bytes of memory that streams may use."},
    {"varz_jetstream_config_max_storage", "Bytes on disk that streams may use."},
};

/* The strings that become the label "value" of a gauge that is always 1. */
static const char *const string_metric_help[][2] = {
    {"varz_server_id", "ID of the server."},
    {"varz_server_name", "Name of the server."},
    {"varz_version", "Version of nats-server that midge is compatible with."},
    {"varz_cluster_name", "Name of the cluster."},
    {"varz_gateway_name", "Name of the gateway."},
    {"varz_jetstream_config_domain", "JetStream domain."},
    {"varz_jetstream_meta_name", "Name of the JetStream cluster."},
    {"varz_jetstream_meta_leader", "Name of the meta leader."},
};

static const char *const time_help[][2] = {
    {"varz_start", "Time of the start in milliseconds of Unix time."},
    {"varz_config_load_time", "Time of the last configuration load in milliseconds of Unix time."},
    {"varz_midge_http_auth", "1 if the monitoring port has a password."},
    {"varz_midge_reload_failed", "1 if the last reload of the configuration failed."},
    {"varz_midge_tls_cert_not_after",
     "Earliest expiry of any configured certificate in milliseconds of Unix time."},
    {"varz_tls_cert_not_after", "Expiry of the certificate for clients in milliseconds of Unix time."},
    {"varz_websocket_tls_cert_not_after",
     "Expiry of the WebSocket certificate in milliseconds of Unix time."},
    {"varz_cluster_tls_cert_not_after", "Expiry of the route certificate in milliseconds of Unix time."},
    {"varz_gateway_tls_cert_not_after", "Expiry of the gateway certificate in milliseconds of Unix time."},
    {"varz_leaf_tls_cert_not_after", "Expiry of the leaf node certificate in milliseconds of Unix time."},
    {"varz_mqtt_tls_cert_not_after", "Expiry of the MQTT certificate in milliseconds of Unix time."},
};

static const char *find_help(const char *const rows[][2], size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(rows[i][0], name) == 0)
            return rows[i][1];
    }
    return NULL;
}

static void put_varz_number(const struct metrics *m, const char *name, const struct codec_json_token *t)
{
    const char *help = find_help(number_help, countof(number_help), name);
    /* This member is skipped, because metrics.c writes the connection limit that is in force. */
    if (strcmp(name, "varz_max_connections") != 0)
        metrics_put_number(m, name, help != NULL ? help : "See /varz.", number_of(t));
}

static void put_varz_string(const struct metrics *m, const char *name, const struct codec_json_token *t)
{
    struct js_time time;
    const char *help = find_help(string_metric_help, countof(string_metric_help), name);
    if (help != NULL)
        put_string(m, name, help, t, 1);
    help = find_help(time_help, countof(time_help), name);
    if (help != NULL && js_time_read(unquoted(t), &time)) {
        int64_t ms = js_time_ns(time) / 1000000;
        metrics_put_number(m, name, help, (double)ms);
    }
}

/* Replaces what follows the first `len` bytes of `name` by the words of `key`. Returns the new length. */
static size_t append_key(char name[METRICS_NAME_MAX], size_t len, slice key)
{
    bool gap = true;
    for (size_t i = 0; i < key.len && len + 2 < METRICS_NAME_MAX; i++) {
        char c = (char)key.ptr[i];
        bool letter = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
        if (letter && gap)
            name[len++] = '_';
        if (letter)
            name[len++] = c;
        gap = !letter;
    }
    name[len] = '\0';
    return len;
}

void metrics_put_varz(const struct metrics *m, slice json)
{
    char name[METRICS_NAME_MAX] = "varz";
    /* `lengths` has the length of the metric name at each open object. */
    size_t len = strlen(name), depth = 0, lengths[VARZ_DEPTH] = {0};
    struct codec_json p;
    struct codec_json_token t;
    codec_json_init(&p, json);
    for (enum codec_json_event e; (e = codec_json_next(&p, &t)) != CODEC_JSON_END && e != CODEC_JSON_BAD;) {
        if (e == CODEC_JSON_OBJECT && depth < VARZ_DEPTH)
            lengths[depth++] = len;
        else if (e == CODEC_JSON_OBJECT || e == CODEC_JSON_ARRAY)
            codec_json_skip(&p, e, &t, NULL);
        else if (e == CODEC_JSON_OBJECT_END && depth > 0)
            depth--;
        else if (e == CODEC_JSON_KEY && depth > 0)
            len = append_key(name, lengths[depth - 1], unquoted(&t));
        else if (e == CODEC_JSON_NUMBER)
            put_varz_number(m, name, &t);
        else if (e == CODEC_JSON_STRING)
            put_varz_string(m, name, &t);
    }
}

/* ---- healthz ---- */

static void put_health(const struct metrics *m, const char *view, slice json)
{
    char name[METRICS_NAME_MAX];
    struct health {
        slice status;
    } h = {SLICE_LIT("error")};
    static const struct codec_json_field fields[] = {
        CODEC_JSON_FIELD(struct health, status, "status", CODEC_JSON_T_STRING, 0)};
    static const struct codec_json_table table = CODEC_JSON_TABLE("health", struct health, fields);
    struct codec_json_error error;
    bool ok = codec_json_read(&table, &h, json, &(struct codec_json_options){.borrow = true}, &error) &&
              slice_eq(h.status, SLICE_LIT("ok"));
    snprintf(name, sizeof name, "%s_status", view);
    metrics_put_number(m, name, "0: /healthz reports ok. 1: it reports a problem.", !ok);
    snprintf(name, sizeof name, "%s_status_value", view);
    metrics_put_with_value_label(m, name, "1: /healthz reports ok. 0: it does not.", h.status, ok);
}

void metrics_put_healthz(const struct metrics *m, slice json)
{
    put_health(m, "healthz", json);
}

void metrics_put_probe(const struct metrics *m, slice json)
{
    put_health(m, "healthz_js_server_only", json);
    put_health(m, "healthz_js_enabled_only", json);
}

/* ---- lists of connections ---- */

static const char *const summed[] = {"in_msgs",       "in_bytes",      "out_msgs",    "out_bytes",
                                     "subscriptions", "pending_bytes", "pending_size"};

/* Writes the view's own numbers, and the sums over its connections. Returns the number of connections. */
static double put_connections(const struct metrics *m, const char *view, slice json)
{
    char name[METRICS_NAME_MAX];
    double sums[countof(summed)] = {0}, connections = 0;
    slice key = SLICE_EMPTY;
    struct codec_json p;
    struct codec_json_token t;
    codec_json_init(&p, json);
    for (enum codec_json_event e; (e = codec_json_next(&p, &t)) != CODEC_JSON_END && e != CODEC_JSON_BAD;) {
        if (e == CODEC_JSON_KEY)
            key = unquoted(&t);
        if (e != CODEC_JSON_NUMBER)
            continue;
        if (p.depth == 1) {
            append_key(name, (size_t)snprintf(name, sizeof name, "%s", view), key);
            metrics_put_number(m, name, "See the endpoint of this name.", number_of(&t));
        }
        /* Each connection has exactly one member in_msgs. */
        connections += slice_eq(key, SLICE_LIT("in_msgs"));
        for (size_t i = 0; i < countof(summed); i++)
            sums[i] += slice_eq(key, slice_str(summed[i])) ? number_of(&t) : 0;
    }
    size_t pending = countof(summed) - 2;
    /* /routez has pending_size in place of pending_bytes. */
    sums[pending] += sums[pending + 1];
    for (size_t i = 0; i < pending + (strcmp(view, "leafz") != 0); i++) { /* /leafz has no pending_bytes. */
        snprintf(name, sizeof name, "%s_%s", view, summed[i]);
        metrics_put_number(m, name, "Sum over the open connections that the endpoint lists.", sums[i]);
    }
    return connections;
}

void metrics_put_connz(const struct metrics *m, slice json)
{
    put_connections(m, "connz", json);
}

void metrics_put_routez(const struct metrics *m, slice json)
{
    put_connections(m, "routez", json);
}

void metrics_put_leafz(const struct metrics *m, slice json)
{
    double count = put_connections(m, "leafz", json);
    metrics_put_number(m, "leafz_conn_nodes_total", "Open leaf node connections.", count);
    metrics_put_leafs(m, json);
}

void metrics_put_gatewayz(const struct metrics *m, slice json)
{
    double count = put_connections(m, "gatewayz", json);
    metrics_put_number(m, "gatewayz_num_connections", "Open inbound and outbound gateway connections.",
                       count);
    metrics_put_gateways(m, json);
}
