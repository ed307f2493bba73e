/* /metrics: the server for Prometheus and what else reads its text format.
 *
 * Names and labels are those of the NATS exporter for Prometheus, so that dashboards made for it go on: every
 * number of /varz, /subsz and /accstatz as gnatsd_ENDPOINT_NAME, all of them gauges. The number of series is
 * bounded: nothing is told of single connections, and of METRICS_ACCOUNTS accounts at most. */
#include "server/monitor/metrics.h"
#include "server/monitor/subsz.h"
#include "server/monitor/varz.h"

#include "base/float_text.h"

#define METRICS_ACCOUNTS 256

struct metrics {
    struct text *text;
    slice server_id;
};

/* ---- the text format ---- */

static void put_value(struct text *t, slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        char c = (char)s.ptr[i];
        if (c == '\\' || c == '"')
            codec_out_byte(&t->out, '\\');
        codec_out_put(&t->out, c == '\n' ? SLICE_LIT("\\n") : slice_make(&s.ptr[i], 1));
    }
}

void metrics_put_label(struct text *t, const char *name, slice value)
{
    text_printf(t, "%s=\"", name);
    put_value(t, value);
    codec_out_byte(&t->out, '"');
}

static void begin_metric(const struct metrics *m, const char *name, const char *help)
{
    text_printf(m->text, "# HELP gnatsd_%s %s\n# TYPE gnatsd_%s gauge\n", name, help, name);
}

static void begin_sample(const struct metrics *m, const char *name)
{
    text_printf(m->text, "gnatsd_%s{", name);
    metrics_put_label(m->text, "server_id", m->server_id);
}

static void end_sample(const struct metrics *m, double value)
{
    char text[FLOAT_TEXT_MAX];
    text_printf(m->text, "} %s\n", float_text(value, text));
}

static void put_number(const struct metrics *m, const char *name, const char *help, double value)
{
    begin_metric(m, name, help);
    begin_sample(m, name);
    end_sample(m, value);
}

/* A word as the label of a gauge that is always 1. */
static void put_word(const struct metrics *m, const char *name, const char *help, slice value)
{
    begin_metric(m, name, help);
    begin_sample(m, name);
    codec_out_byte(&m->text->out, ',');
    metrics_put_label(m->text, "value", value);
    end_sample(m, 1);
}

/* ---- varz ---- */

static void put_varz_state(const struct metrics *m, const struct varz *v)
{
    const struct {
        const char *name, *help;
        double value;
    } rows[] = {
        {"varz_mem", "Resident memory in bytes.", (double)v->mem},
        {"varz_cpu", "Processor time in percent of one core.", v->cpu},
        {"varz_cores", "Processors of the host.", v->cores},
        {"varz_connections", "Open client connections.", (double)v->connections},
        {"varz_total_connections", "Client connections since the start.", (double)v->total_connections},
        {"varz_routes", "Open route connections.", (double)v->routes},
        {"varz_remotes", "Other servers of the cluster.", (double)v->remotes},
        {"varz_leafnodes", "Open leaf node connections.", (double)v->leafs},
        {"varz_in_msgs", "Messages received.", (double)v->in_msgs},
        {"varz_in_bytes", "Bytes of messages received.", (double)v->in_bytes},
        {"varz_out_msgs", "Messages delivered.", (double)v->out_msgs},
        {"varz_out_bytes", "Bytes of messages delivered.", (double)v->out_bytes},
        {"varz_slow_consumers", "Times that a connection did not read fast enough.",
         (double)v->slow_consumers},
        {"varz_stale_connections", "Connections closed because they did not reply to PINGs.",
         (double)v->stale},
        {"varz_stalled_clients", "Times that a fast producer was held back.", (double)v->stalled},
        {"varz_subscriptions", "Subscriptions of all accounts.", (double)v->subscriptions},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        put_number(m, rows[i].name, rows[i].help, rows[i].value);
}

static void put_varz_limits(const struct metrics *m, const struct options *o)
{
    put_number(m, "varz_max_connections", "Client connections allowed.", (double)o->max_connections);
    put_number(m, "varz_max_payload", "Bytes that a message may have.", o->max_payload);
    put_number(m, "varz_max_pending", "Bytes that may wait for one connection.", (double)o->max_pending);
    put_number(m, "varz_max_control_line", "Bytes that a protocol line may have.", o->max_control_line);
}

/* ---- subsz ---- */

static void put_subsz(const struct metrics *m, const struct sublist_stats *s, uint64_t cached)
{
    put_number(m, "subsz_num_subscriptions", "Subscriptions of all accounts.", (double)s->count);
    put_number(m, "subsz_num_cache", "Subjects in the match cache.", (double)cached);
    put_number(m, "subsz_num_inserts", "Subscriptions added since the start.", (double)s->inserts);
    put_number(m, "subsz_num_removes", "Subscriptions removed since the start.", (double)s->removes);
    put_number(m, "subsz_num_matches", "Subjects looked up since the start.", (double)s->matches);
    put_number(m, "subsz_max_fanout", "Most subscriptions that one message matched.", (double)s->fanout_max);
}

/* ---- accstatz ---- */

static double number_of(const struct account *a, size_t which)
{
    struct account_traffic t;
    account_traffic(a, &t);
    const double all[] = {
        (double)account_clients(a), (double)ledger_used(&a->connections),
        (double)subsz_count(a),     (double)ledger_used(&a->leafnodes),
        (double)t.out_msgs,         (double)t.out_bytes,
        (double)t.in_msgs,          (double)t.in_bytes,
        (double)t.slow_consumers,
    };
    return all[which];
}

static void put_accounts(const struct metrics *m, const struct accounts *t)
{
    static const char *const rows[][2] = {
        {"accstatz_current_connections", "Open client connections of the account."},
        {"accstatz_total_connections", "Open client and leaf node connections of the account."},
        {"accstatz_subscriptions", "Subscriptions of the account."},
        {"accstatz_leaf_nodes", "Open leaf node connections of the account."},
        {"accstatz_sent_messages", "Messages delivered in the account."},
        {"accstatz_sent_bytes", "Bytes of messages delivered in the account."},
        {"accstatz_received_messages", "Messages received in the account."},
        {"accstatz_received_bytes", "Bytes of messages received in the account."},
        {"accstatz_slow_consumers", "Times that a connection of the account did not read fast enough."},
    };
    const struct account *a;
    for (size_t row = 0; row < sizeof rows / sizeof rows[0]; row++) {
        begin_metric(m, rows[row][0], rows[row][1]);
        for (size_t i = 0; i < METRICS_ACCOUNTS && (a = accounts_at(t, i)) != NULL; i++) {
            begin_sample(m, rows[row][0]);
            static const char *const labels[] = {",account", ",account_id", ",account_name"};
            for (int k = 0; k < 3; k++)
                metrics_put_label(m->text, labels[k], a->name);
            end_sample(m, number_of(a, row));
        }
    }
}

/* ---- the disk ---- */

/* What streams and raft groups wait for. */
static void put_syncs(const struct metrics *m, const struct disk *disk)
{
    static const char name[] = "disk_sync_seconds";
    struct disk_sync_times t;
    uint64_t count = 0;
    char text[FLOAT_TEXT_MAX];
    if (!disk_sync_times(disk, &t))
        return;
    text_printf(m->text,
                "# HELP gnatsd_%s Duration of fsync calls.\n"
                "# TYPE gnatsd_%s histogram\n",
                name, name);
    for (size_t i = 0; i <= DISK_SYNC_BOUNDS; i++) {
        bool last = i == DISK_SYNC_BOUNDS;
        count += t.counts[i];
        begin_sample(m, "disk_sync_seconds_bucket");
        codec_out_byte(&m->text->out, ',');
        metrics_put_label(m->text, "le",
                          slice_str(last ? "+Inf" : float_text((double)disk_sync_bounds[i] / 1e9, text)));
        end_sample(m, (double)count);
    }
    begin_sample(m, "disk_sync_seconds_sum");
    end_sample(m, (double)t.total_ns / 1e9);
    begin_sample(m, "disk_sync_seconds_count");
    end_sample(m, (double)count);
}

/* ---- the whole ---- */

static void put_all(struct ask *a)
{
    struct monitor *monitor = a->monitor;
    struct client_host *h = monitor->config.host;
    const struct client_settings *s = client_settings(h);
    const struct metrics m = {.text = &a->text, .server_id = s->info.server_id};
    struct varz v;
    struct sublist_stats stats;
    int64_t start_ms = monitor->start / 1000000;
    varz_gather(monitor, &v);
    subsz_gather(monitor, &stats);
    put_word(&m, "varz_server_name", "Name of the server.", s->info.server_name);
    put_word(&m, "varz_version", "Version of nats-server that midge is compatible with.", s->info.version);
    put_number(&m, "varz_start", "Time of the start in milliseconds of Unix time.", (double)start_ms);
    put_varz_state(&m, &v);
    put_varz_limits(&m, s->owner);
    put_subsz(&m, &stats, subsz_cached(h));
    put_accounts(&m, accounts_now(&h->accounts));
    put_syncs(&m, h->env->disk);
    put_number(&m, "healthz_status", "0: the server is healthy.", healthz_ok(monitor) ? 0 : 1);
}

void ask_metrics(struct ask *a)
{
    put_all(a);
    a->type = "text/plain; version=0.0.4; charset=utf-8";
    metrics_end_with_jetstream(a, "");
}

void ask_openmetrics(struct ask *a)
{
    put_all(a);
    a->type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    metrics_end_with_jetstream(a, "# EOF\n");
}
