/* Prints the results of a benchmark, as a table or as JSON. */
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/bench/bench_private.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"

#define BUSY 0.9 /* The share of one processor above which this command counts as the bottleneck. */

static double per_second(const struct measurement *m, uint64_t amount)
{
    return (double)amount * (double)NS_PER_SECOND / (double)(m->elapsed + 1);
}

double measurement_rate(const struct measurement *m)
{
    return per_second(m, m->messages);
}

/* Returns "1,234,567". */
static slice grouped(uint64_t n)
{
    return n < 1000 ? json_of_int((int64_t)n)
                    : cli_format("%.*s,%03u", CLI_S(grouped(n / 1000)), (unsigned)(n % 1000));
}

static slice rate_of(const struct measurement *m)
{
    double rate = measurement_rate(m);
    slice text = rate < 10 ? cli_format("%.1f", rate) : grouped((uint64_t)(rate + 0.5));
    return cli_format("%.*s%s", CLI_S(text), (double)m->processor > BUSY * (double)m->elapsed ? "*" : "");
}

static slice latency_of(int64_t ns)
{
    return ns > 0 ? output_latency(ns) : SLICE_LIT("-");
}

static slice result_json(const struct bench_row *row, size_t server)
{
    const struct measurement *m = &row->by_server[server];
    slice json =
        cli_format("{\"load\":\"%s\",\"messages\":%llu,\"seconds\":%.6f,\"messages_per_second\":%.1f,"
                   "\"bytes_per_second\":%.0f,\"client_cpu_seconds\":%.6f}",
                   load_titles[row->load], (unsigned long long)m->messages, (double)m->elapsed / 1e9,
                   measurement_rate(m), per_second(m, m->bytes), (double)m->processor / 1e9);
    json = json_set(json, "spread", cli_format("%.3f", row->spread[server]));
    if (m->most == 0)
        return json;
    return json_set(json, "latency_ns",
                    cli_format("{\"p50\":%lld,\"p90\":%lld,\"p99\":%lld,\"p999\":%lld,\"max\":%lld}",
                               (long long)m->p50, (long long)m->p90, (long long)m->p99, (long long)m->p999,
                               (long long)m->most));
}

static void print_json(const struct bench_server *servers, size_t server_count, const struct bench_row *rows,
                       size_t row_count)
{
    slice all = SLICE_EMPTY;
    for (size_t s = 0; s < server_count; s++) {
        slice results = SLICE_LIT("[]");
        for (size_t i = 0; i < row_count; i++)
            results = json_push(results, result_json(&rows[i], s));
        all = json_push(
            all, cli_format("{\"server\":%.*s,\"name\":%.*s,\"program\":%.*s,\"fsync_before_ack\":\"%s\","
                            "\"results\":%.*s}",
                            CLI_S(json_of_text(servers[s].address)), CLI_S(json_of_text(servers[s].name)),
                            CLI_S(json_of_text(servers[s].program)), servers[s].fsync, CLI_S(results)));
    }
    json_print(all);
}

static void add_row(struct output_table *t, const struct bench_row *row, bool compares)
{
    const struct measurement *a = &row->by_server[0], *b = &row->by_server[1];
    slice title = slice_str(load_titles[row->load]);
    if (compares)
        output_table_add(t, (slice[]){title, rate_of(a), rate_of(b),
                                      b->messages > 0
                                          ? cli_format("%.2f", measurement_rate(a) / measurement_rate(b))
                                          : SLICE_LIT("-"),
                                      latency_of(a->p50), latency_of(b->p50), latency_of(a->p99),
                                      latency_of(b->p99), cli_format("%.0f%%", 100 * row->spread[0]),
                                      cli_format("%.0f%%", 100 * row->spread[1])});
    else
        output_table_add(t,
                         (slice[]){title, grouped(a->messages), rate_of(a),
                                   cli_format("%.*s/s", CLI_S(output_size((int64_t)per_second(a, a->bytes)))),
                                   latency_of(a->p50), latency_of(a->p90), latency_of(a->p99),
                                   latency_of(a->p999), latency_of(a->most)});
}

void report_print(const struct bench_server *servers, size_t server_count, const struct bench_row *rows,
                  size_t row_count)
{
    bool compares = server_count > 1, stores = false, busy = false;
    struct output_table t =
        output_table_of(compares ? "LOAD,A MSGS/S,B MSGS/S,A/B,A P50,B P50,A P99,B P99,A SPREAD,B SPREAD"
                                 : "LOAD,MESSAGES,MSGS/S,DATA,P50,P90,P99,P99.9,MAX");
    if (flag_on("json")) {
        print_json(servers, server_count, rows, row_count);
        return;
    }
    for (size_t i = 0; i < row_count; i++) {
        add_row(&t, &rows[i], compares);
        stores = stores || load_needs_jetstream(rows[i].load);
        for (size_t s = 0; s < server_count; s++)
            busy = busy || strchr(cli_str(rate_of(&rows[i].by_server[s])), '*') != NULL;
    }
    for (size_t s = 0; s < server_count; s++)
        output_line("%s: %.*s%s, %.*s%s%s",
                    !compares ? "Server"
                    : s == 0  ? "A"
                              : "B",
                    CLI_S(servers[s].address), servers[s].is_secure ? " with TLS" : "",
                    CLI_S(servers[s].program), stores ? "; fsync before the ack: " : "",
                    stores ? servers[s].fsync : "");
    putchar('\n');
    output_table_print(&t, "");
    putchar('\n');
    output_line("Payload: %.*s.%s", CLI_S(output_size(load_payload_size())),
                compares ? " The spread is the range of the rounds' rates, as a share of the median." : "");
    if (busy)
        puts("\n* This command was itself busy all the time, so the server may be faster.");
}
