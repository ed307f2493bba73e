/* midge top: a server's connections, with the rates between two samples. */
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

enum { CONNS = 1024, CONNS_MAX = 100000, COUNTERS = 4, HEAD_LINES = 5 };
#define KEY_PAUSE (NS_PER_SECOND / 10)

const struct flag top_flags[] = {
    {"conns n", FLAG_NUMBER, "N", NULL, "sample at most N connections (1024)"},
    {"interval d", FLAG_TEXT, "SECONDS", NULL, "time between samples, also as a duration (1)"},
    {"sort", FLAG_CHOICE, "cid|start|subs|pending|msgs_to|msgs_from|bytes_to|bytes_from|last|idle|uptime|rtt",
     "sort", "the order of the connections (the most messages each second first)"},
    {"max-refresh r", FLAG_NUMBER, "N", NULL, "exit after N samples"},
    {"raw b", FLAG_SWITCH, NULL, NULL, "print sizes in bytes"},
    {"json j", FLAG_SWITCH, NULL, NULL, "print a line of JSON for each sample"},
    FLAGS_END,
};

static const char *const counter_names[COUNTERS] = {"in_msgs", "out_msgs", "in_bytes", "out_bytes"};

struct counters {
    int64_t cid, values[COUNTERS];
};

struct sample {
    struct counters *items; /* sorted by cid */
    size_t count;
    int64_t time;
};

static int by_cid(const void *a, const void *b)
{
    int64_t x = ((const struct counters *)a)->cid, y = ((const struct counters *)b)->cid;
    return (x > y) - (x < y);
}

/* Returns the server's CONNZ reply. For a user outside the system account, the server lists only that
 * account's connections. */
static slice request_connections(slice request)
{
    struct nats_message m;
    if (!connection_request(SLICE_LIT("$SYS.REQ.SERVER.PING.CONNZ"), SLICE_EMPTY, request, &m,
                            connection_deadline()))
        cli_fail(CLI_NO_REPLY, "no server with the name %.*s has replied",
                 CLI_S(json_get_text(request, "server_name")));
    if (m.status != 0)
        cli_fail(CLI_NO_REPLY, "the server does not list its connections for this user");
    return api_check(m.payload, SLICE_LIT("connections"));
}

static slice size_of(double bytes)
{
    return flag_on("raw") ? cli_format("%.0f", bytes) : output_size(bytes < 1e18 ? (int64_t)bytes : 0);
}

/* Clears the terminal, and returns how many connections fit on it. Returns SIZE_MAX without a usable
 * terminal. */
static size_t begin_screen(void)
{
    struct winsize size;
    if (!isatty(STDOUT_FILENO) || ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_row <= HEAD_LINES)
        return SIZE_MAX;
    fputs("\033[H\033[J", stdout);
    return (size_t)size.ws_row - HEAD_LINES;
}

struct row {
    slice connection;
    size_t place; /* The connection's position in the server's reply. */
    double rates[COUNTERS], rank;
};

/* Returns the counter that --sort names, or COUNTERS. The server orders by its total, but the table shows its
 * rate. */
static size_t sorted_counter(void)
{
    static const char *const sorts[COUNTERS] = {"msgs_from", "msgs_to", "bytes_from", "bytes_to"};
    size_t i = 0;
    while (i < COUNTERS && (!flag_given("sort") || strcmp(flag_text("sort"), sorts[i]) != 0))
        i++;
    return i;
}

static int by_rank(const void *a, const void *b)
{
    const struct row *x = a, *y = b;
    return x->rank > y->rank ? -1 : x->rank < y->rank ? 1 : (x->place > y->place) - (x->place < y->place);
}

static void add_row(struct output_table *t, const struct row *r)
{
    slice c = r->connection, mqtt = json_get_text(c, "mqtt_client");
    output_table_add(t, (slice[]){json_of_int(json_get_int(c, "cid")),
                                  cli_format("%.*s:%lld", CLI_S(json_get_text(c, "ip")),
                                             (long long)json_get_int(c, "port")),
                                  mqtt.len > 0 ? mqtt : json_get_text(c, "name"),
                                  json_of_int(json_get_int(c, "subscriptions")),
                                  size_of((double)json_get_int(c, "pending_bytes")),
                                  cli_format("%.0f", r->rates[0]), cli_format("%.0f", r->rates[1]),
                                  size_of(r->rates[2]), size_of(r->rates[3]), json_get_text(c, "uptime")});
}

static void show(slice reply, const struct sample *before, struct sample *now, size_t most)
{
    struct output_table t =
        output_table_of("CID,ADDRESS,NAME,SUBS,PENDING,MSGS IN/S,MSGS OUT/S,IN/S,OUT/S,UPTIME");
    struct row *rows = cli_alloc(most * sizeof *rows);
    size_t visible = begin_screen(), sorted = sorted_counter();
    double totals[COUNTERS] = {0}, seconds = (double)(now->time - before->time + 1) / (double)NS_PER_SECOND;
    now->count = 0;
    for (struct json_walk w = json_walk_of(json_get(reply, "data.connections"));
         now->count < most && json_next(&w); now->count++) {
        struct counters *c = &now->items[now->count];
        struct row *r = &rows[now->count];
        *r = (struct row){.connection = w.value, .place = now->count};
        c->cid = json_get_int(w.value, "cid");
        const struct counters *old = bsearch(c, before->items, before->count, sizeof *c, by_cid);
        for (size_t i = 0; i < COUNTERS; i++) {
            c->values[i] = json_get_int(w.value, counter_names[i]);
            r->rates[i] = old != NULL && old->values[i] < c->values[i]
                              ? ((double)c->values[i] - (double)old->values[i]) / seconds
                              : 0;
            totals[i] += r->rates[i];
        }
        r->rank = sorted < COUNTERS ? r->rates[sorted] : flag_given("sort") ? 0 : r->rates[0] + r->rates[1];
    }
    qsort(rows, now->count, sizeof *rows, by_rank);
    for (size_t i = 0; i < now->count && i < visible; i++)
        add_row(&t, &rows[i]);
    qsort(now->items, now->count, sizeof *now->items, by_cid);
    output_line("Server %.*s: %zu of %lld connections", CLI_S(json_get_text(reply, "server.name")),
                now->count, (long long)json_get_int(reply, "data.total"));
    output_line("Each second: %.0f messages and %.*s in, %.0f messages and %.*s out", totals[0],
                CLI_S(size_of(totals[2])), totals[1], CLI_S(size_of(totals[3])));
    putchar('\n');
    output_table_print(&t, "No connections");
}

static struct termios terminal_before;

static void restore_terminal(void)
{
    tcsetattr(STDIN_FILENO, TCSANOW, &terminal_before);
}

/* Switches the terminal to reading single keys, and returns whether it did. A background job must not touch
 * the terminal. */
static bool enable_key_input(void)
{
    if (flag_on("json") || !isatty(STDOUT_FILENO) || tcgetpgrp(STDIN_FILENO) != getpgrp() ||
        tcgetattr(STDIN_FILENO, &terminal_before) != 0)
        return false;
    struct termios keys = terminal_before;
    keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    interrupt_undo_with(restore_terminal);
    return tcsetattr(STDIN_FILENO, TCSANOW, &keys) == 0;
}

/* Returns false if the user has pressed q. */
static bool pause_for(int64_t ns, bool reads_keys)
{
    for (int64_t end = cli_now() + ns, left = ns; left > 0; left = end - cli_now()) {
        char key;
        connection_sleep(reads_keys && left > KEY_PAUSE ? KEY_PAUSE : left);
        interrupt_check();
        if (reads_keys && poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, 0) > 0 &&
            (read(STDIN_FILENO, &key, 1) != 1 || key == 'q' || key == 'Q'))
            return false;
    }
    return true;
}

void run_top(void)
{
    const char *text = flag_given("interval") ? flag_text("interval") : "1";
    int64_t interval = 0, most = flag_number("conns", CONNS), rounds = flag_number("max-refresh", -1);
    if ((!duration_read(slice_str(text), &interval) && !duration_read(cli_format("%ss", text), &interval)) ||
        interval <= 0)
        cli_fail(CLI_USAGE, "--interval takes seconds or a duration above 0, not \"%s\"", text);
    if (most < 1 || most > CONNS_MAX)
        cli_fail(CLI_USAGE, "--conns must be from 1 to %d", CONNS_MAX);
    struct sample samples[2] = {{.items = cli_alloc((size_t)most * sizeof(struct counters))},
                                {.items = cli_alloc((size_t)most * sizeof(struct counters))}};
    connection_enable_reconnect();
    bool reads_keys = enable_key_input();
    for (int64_t n = 0; (rounds <= 0 || n < rounds) && pause_for(n > 0 ? interval : 0, reads_keys); n++) {
        struct arena *outer = cli_scope_begin();
        slice server = operand(0) != NULL ? slice_str(operand(0)) : connection_info()->server_name;
        slice reply = request_connections(
            flags_apply(cli_format("{\"limit\":%lld,\"exact_match\":true,\"server_name\":%.*s}",
                                   (long long)most, CLI_S(json_of_text(server)))));
        samples[n % 2].time = cli_now();
        if (flag_on("json"))
            output_raw(cli_format("%.*s\n", CLI_S(json_format(json_get(reply, "data"), 0))));
        else
            show(reply, &samples[1 - n % 2], &samples[n % 2], (size_t)most);
        output_flush();
        cli_scope_end(outer);
    }
    interrupt_undo();
}
