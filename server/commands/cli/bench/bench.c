/* midge bench: the commands, and the rounds on one or two servers. */
#include "server/commands/cli/api.h"
#include "server/commands/cli/bench/bench_private.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/template.h"

#include <stdlib.h>

enum { ROUNDS = 3, ROUNDS_MAX = 99 };
#define SUITE_DURATION  NS_PER_SECOND
#define SINGLE_DURATION (3 * NS_PER_SECOND)

static bool names_tls(const char *urls)
{
    return urls != NULL && strncmp(urls, "tls://", strlen("tls://")) == 0;
}

/* Connects to a server and returns its description for the report. A server does not show its sync_interval
 * to JetStream users, so only the default is reported. */
static struct bench_server describe(const char *urls, const char *other_urls)
{
    /* If only the other server is named with tls://, the TLS options are meant for that one. */
    bool ignores_tls_options = !names_tls(urls) && names_tls(other_urls);
    connection_use(urls, ignores_tls_options);
    const struct codec_info *info = connection_info();
    bool is_midge = slice_eq_str(info->go, "midge"), is_go = slice_starts(info->go, SLICE_LIT("go"));
    return (struct bench_server){
        .urls = urls,
        .ignores_tls_options = ignores_tls_options,
        .is_secure = connection_is_secure(),
        .address = cli_copy(connection_address()),
        .name = cli_copy(info->server_name),
        .program = is_midge ? SLICE_LIT("midge")
                            : cli_format("%s %.*s", is_go ? "Go server" : "version", CLI_S(info->version)),
        .fsync = slice_eq_str(slice_str(flag_text("storage")), "memory") ? "no, in memory"
                 : is_midge                                              ? "yes, by default"
                 : is_go                                                 ? "no, by default"
                                                                         : "unknown"};
}

static bool has_jetstream(void)
{
    struct nats_message m;
    connection_expect_denial(true);
    bool got = connection_request(api_subject(SLICE_LIT("INFO")), SLICE_EMPTY, SLICE_EMPTY, &m,
                                  connection_deadline());
    connection_expect_denial(false);
    if (got && m.status == 0 && api_error(m.payload) == 0)
        return true;
    cli_note("%.*s offers this user no JetStream, so streams and buckets are left out",
             CLI_S(connection_address()));
    return false;
}

static int by_rate(const void *a, const void *b)
{
    double x = measurement_rate(a), y = measurement_rate(b);
    return (x > y) - (x < y);
}

/* Runs a load for several rounds, and returns each server's round with the median rate. The servers take
 * turns, and a different one begins each round. */
static struct bench_row measure(enum load load, const struct bench_server *servers, size_t count,
                                size_t rounds, int64_t duration)
{
    struct measurement all[BENCH_SERVERS][ROUNDS_MAX];
    struct bench_row row = {.load = load};
    for (size_t turn = 0; turn < rounds * count; turn++) {
        size_t round = turn / count, s = (turn + round) % count;
        struct arena *outer = cli_scope_begin();
        connection_use(servers[s].urls, servers[s].ignores_tls_options);
        all[s][round] = load_run(load, duration);
        cli_scope_end(outer);
    }
    for (size_t s = 0; s < count; s++) {
        qsort(all[s], rounds, sizeof all[s][0], by_rate);
        row.by_server[s] = all[s][(rounds - 1) / 2];
        if (row.by_server[s].messages > 0)
            row.spread[s] = (measurement_rate(&all[s][rounds - 1]) - measurement_rate(&all[s][0])) /
                            measurement_rate(&row.by_server[s]);
    }
    return row;
}

static void run_loads(enum load first, enum load last)
{
    struct bench_server servers[BENCH_SERVERS];
    struct bench_row rows[LOAD_SERVE + 1];
    size_t count = flag_given("compare") ? 2 : 1, row_count = 0;
    int64_t rounds = flag_number("rounds", count > 1 ? ROUNDS : 1);
    const char *urls[BENCH_SERVERS] = {settings_get()->urls, count > 1 ? flag_text("compare") : NULL};
    bool jetstream = true;
    if (rounds < 1 || rounds > ROUNDS_MAX)
        cli_fail(CLI_USAGE, "--rounds must be from 1 to %d", ROUNDS_MAX);
    if (operand(0) != NULL && (first == LOAD_SUB || first == LOAD_SERVE) && (count > 1 || rounds > 1))
        cli_fail(CLI_USAGE, "--compare and --rounds need the benchmark's own senders: leave out SUBJECT");
    for (size_t s = 0; s < count; s++) {
        servers[s] = describe(urls[s], urls[1 - s]);
        jetstream = jetstream && (first == last || has_jetstream());
    }
    load_read_payload();
    for (unsigned load = first; load <= last; load++) {
        if (jetstream || !load_needs_jetstream((enum load)load))
            rows[row_count++] = measure((enum load)load, servers, count, (size_t)rounds,
                                        first == last ? SINGLE_DURATION : SUITE_DURATION);
    }
    report_print(servers, count, rows, row_count);
}

void run_bench(void)
{
    run_loads(LOAD_PUB, LOAD_KV_GET);
}

#define RUNNER(name, load)     \
    static void name(void)     \
    {                          \
        run_loads(load, load); \
    }
RUNNER(run_publishers, LOAD_PUB)
RUNNER(run_subscribers, LOAD_SUB)
RUNNER(run_requests, LOAD_REQUEST)
RUNNER(run_serve, LOAD_SERVE)
RUNNER(run_sync, LOAD_JS_SYNC)
RUNNER(run_async, LOAD_JS_ASYNC)
RUNNER(run_consume, LOAD_CONSUME)
RUNNER(run_fetch, LOAD_FETCH)
RUNNER(run_ordered, LOAD_ORDERED)
RUNNER(run_put, LOAD_KV_PUT)
RUNNER(run_get, LOAD_KV_GET)

const struct flag bench_flags[] = {
    {"compare", FLAG_TEXT, "URL", NULL, "take turns with this server, and print both in one table"},
    {"rounds", FLAG_NUMBER, "N", NULL, "run each load N times, and show the median (1; 3 with --compare)"},
    {"duration", FLAG_DURATION, "DURATION", NULL,
     "run each load for this long (3s; 1s for each of all loads)"},
    {"msgs", FLAG_NUMBER, "N", NULL, "... or for N messages"},
    {"clients", FLAG_NUMBER, "N", NULL, "connections (1)"},
    {"size", FLAG_SIZE, "SIZE", NULL, "bytes of a payload (128)"},
    {"payload", FLAG_TEXT, "FILE", NULL, "send this file as the payload"},
    FLAG_HEADER,
    {"throughput rate", FLAG_NUMBER, "N", NULL,
     "send N messages a second, and time each from when it was due"},
    {"sleep", FLAG_DURATION, "DURATION", NULL, "... or one in this time from each client"},
    {"batch", FLAG_NUMBER, "N", NULL,
     "a client's requests in flight (1; async 500), or a pull's messages (500)"},
    {"multisubject", FLAG_SWITCH, NULL, NULL, "add a number to each message's subject"},
    {"multisubjectmax", FLAG_NUMBER, "N", NULL, "... below N (100000)"},
    {"multisubjectrandomize", FLAG_SWITCH, NULL, NULL, "... at random"},
    FLAG_PROGRESS,
    FLAG_JSON,
    FLAGS_END,
};

const struct flag bench_stream_flags[] = {
    {"storage", FLAG_CHOICE, "file|memory", "storage", "where the stream keeps its messages (file)"},
    {"replicas", FLAG_NUMBER, "N", "num_replicas", "servers that keep a copy (1)"},
    {"maxbytes", FLAG_SIZE, "SIZE", NULL, "the stream's limit (256MB)"},
    {"dedup", FLAG_SWITCH, NULL, NULL, "give each message its own Nats-Msg-Id"},
    {"dedupwindow", FLAG_DURATION, "DURATION", "duplicate_window", "how long the stream remembers them (2m)"},
    {"acks", FLAG_CHOICE, "explicit|all|none", NULL, "how a consumer acknowledges (explicit)"},
    {"stream", FLAG_TEXT, "NAME", NULL, "the name of the temporary stream, which must not exist"},
    {"consumer", FLAG_TEXT, "NAME", NULL, "... of its consumer"},
    {"bucket", FLAG_TEXT, "NAME", NULL, "... of the temporary bucket"},
    {"history", FLAG_NUMBER, "N", NULL, "values that the bucket keeps of each key (1)"},
    {"randomize", FLAG_NUMBER, "N", NULL, "use N keys, at random"},
    {"create", FLAG_SWITCH, NULL, NULL, NULL},
    {"purge", FLAG_SWITCH, NULL, NULL, NULL},
    FLAGS_END,
};

#define REQUEST                                                                          \
    {"request req", "[SUBJECT]", run_requests,                                           \
     bench_flags,   NULL,        "Send requests. Without SUBJECT it also answers them.", \
     NULL}

static const struct command service_commands[] = {
    REQUEST,
    {"serve", "SUBJECT", run_serve, bench_flags, NULL, "Answer the requests of another benchmark.", NULL},
    COMMANDS_END,
};

static const struct command js_pub_commands[] = {
    {"sync", "[SUBJECT]", run_sync, bench_flags, bench_stream_flags, "Wait for each ack.", NULL},
    {"async", "[SUBJECT]", run_async, bench_flags, bench_stream_flags, "Keep many messages in flight.", NULL},
    COMMANDS_END,
};

static const struct command js_commands[] = {
    {"pub", "", NULL, bench_flags, bench_stream_flags, "Publish to a stream.", js_pub_commands},
    {"consume", "", run_consume, bench_flags, bench_stream_flags,
     "Fill a stream, and consume it with overlapping pulls.", NULL},
    {"fetch", "", run_fetch, bench_flags, bench_stream_flags, "The same, with one pull at a time.", NULL},
    {"ordered", "", run_ordered, bench_flags, bench_stream_flags, "The same, without acks or stored state.",
     NULL},
    COMMANDS_END,
};

static const struct command bucket_commands[] = {
    {"put", "", run_put, bench_flags, bench_stream_flags, "Set keys.", NULL},
    {"get", "", run_get, bench_flags, bench_stream_flags, "Fill a bucket, and get its keys.", NULL},
    COMMANDS_END,
};

const struct command bench_commands[] = {
    {"pub", "[SUBJECT]", run_publishers, bench_flags, NULL,
     "Publish messages.\nWith SUBJECT it sends 100,000 by default, as `midge bench sub SUBJECT` expects.",
     NULL},
    {"sub", "[SUBJECT]", run_subscribers, bench_flags, NULL,
     "Receive messages. Without SUBJECT it also publishes them.", NULL},
    REQUEST,
    {"service", "", NULL, bench_flags, NULL, "Send or answer requests, as separate commands.",
     service_commands},
    {"js", "", NULL, bench_flags, bench_stream_flags, "Publish to a stream, or consume it.", js_commands},
    {"kv", "", NULL, bench_flags, bench_stream_flags, "Set or get keys.", bucket_commands},
    COMMANDS_END,
};
