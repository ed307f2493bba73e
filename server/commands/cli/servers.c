/* midge server ls, report and mapping. passwd.c and permissions.c have the other commands of this group. */
#include "base/env.h"
#include "interest/transform.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/cluster.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"

#include <stdlib.h>

enum { CONNECTIONS = 1024 };

static slice text_or_dash(slice json, const char *path)
{
    return json_get_text(json, path).len > 0 ? json_get_text(json, path) : SLICE_LIT("-");
}

/* Sends a request to all servers, and returns the successful replies as an array. Prints a note for each
 * server that replies with an error. */
static slice request_from_all_servers(const char *endpoint, slice body)
{
    struct json_list all = json_list_new();
    cluster_need_system_account();
    const struct cluster_replies r = cluster_gather(cli_format("$SYS.REQ.SERVER.PING.%s", endpoint), body);
    for (size_t i = 0; i < r.count; i++) {
        if (!json_is_object(r.items[i]) || api_error(r.items[i]) != 0)
            cli_note("server %.*s is left out: %.*s", CLI_S(text_or_dash(r.items[i], "server.name")),
                     CLI_S(json_get_text(r.items[i], "error.description")));
        else
            json_list_add(&all, r.items[i]);
    }
    return json_list_end(&all);
}

static void print(slice json, const struct output_table *t, const char *empty)
{
    if (flag_on("json"))
        json_print(json);
    else
        output_table_print(t, empty);
}

static slice count_at(slice json, const char *path)
{
    return output_count(json_get_int(json, path));
}

static slice size_at(slice json, const char *path)
{
    return output_size(json_get_int(json, path));
}

static void run_ls(void)
{
    struct output_table t =
        output_table_of("NAME,CLUSTER,VERSION,JETSTREAM,CONNS,SUBS,SLOW,MEMORY,CPU %,UPTIME");
    slice all = request_from_all_servers("VARZ", SLICE_EMPTY);
    for (struct json_walk w = json_walk_of(all); json_next(&w);) {
        slice s = json_get(w.value, "server"), d = json_get(w.value, "data");
        output_table_add(
            &t, (slice[]){json_get_text(s, "name"), text_or_dash(s, "cluster"), json_get_text(s, "ver"),
                          slice_str(json_get_bool(s, "jetstream") ? "yes" : "no"), count_at(d, "connections"),
                          count_at(d, "subscriptions"), count_at(d, "slow_consumers"), size_at(d, "mem"),
                          cli_format("%.0f", strtod(cli_str(json_get(d, "cpu")), NULL)),
                          json_get_text(d, "uptime")});
    }
    print(all, &t, "No servers");
}

/* ---- reports ---- */

struct ranked {
    slice json;
    int64_t rank;
    size_t place;
};

static int by_rank(const void *a, const void *b)
{
    const struct ranked *x = a, *y = b;
    return x->rank != y->rank ? (x->rank < y->rank) - (x->rank > y->rank)
                              : (x->place > y->place) - (x->place < y->place);
}

/* Sorts the array by the number at `path` in descending order, and returns the first --top elements. */
static slice ranked_by(slice array, const char *path)
{
    struct ranked *all = cli_alloc(json_item_count(array) * sizeof *all);
    struct json_list top = json_list_new();
    size_t count = 0;
    int64_t most = flag_number("top", -1);
    for (struct json_walk w = json_walk_of(array); json_next(&w); count++)
        all[count] = (struct ranked){w.value, json_get_int(w.value, path), count};
    qsort(all, count, sizeof *all, by_rank);
    for (size_t i = 0; i < count && (most < 1 || (int64_t)i < most); i++)
        json_list_add(&top, all[i].json);
    return json_list_end(&top);
}

/* Returns the elements of each reply's array `path`, each with the name of its server. */
static slice merged(slice replies, const char *path)
{
    struct json_list all = json_list_new();
    for (struct json_walk s = json_walk_of(replies); json_next(&s);) {
        slice name = json_get(s.value, "server.name");
        for (struct json_walk w = json_walk_of(json_get(s.value, path)); json_next(&w);)
            json_list_add(&all, json_set(w.value, "server", name));
    }
    return json_list_end(&all);
}

static void run_report_connections(void)
{
    static const char *const sorts[][3] = {{"subs", "subs", "subscriptions"},
                                           {"in-msgs", "msgs_from", "in_msgs"},
                                           {"out-msgs", "msgs_to", "out_msgs"},
                                           {"in-bytes", "bytes_from", "in_bytes"},
                                           {"out-bytes", "bytes_to", "out_bytes"}};
    struct output_table t =
        output_table_of("SERVER,CID,ADDRESS,NAME,ACCOUNT,SUBS,MSGS IN,MSGS OUT,BYTES IN,BYTES OUT");
    size_t sort = 0;
    while (flag_given("sort") && strcmp(flag_text("sort"), sorts[sort][0]) != 0)
        sort++;
    int64_t limit = flag_number("top", 0) > 0 ? flag_number("top", 0) : CONNECTIONS;
    slice replies = request_from_all_servers(
        "CONNZ", flags_apply(cli_format("{\"auth\":true,\"sort\":\"%s\",\"limit\":%lld}", sorts[sort][1],
                                        (long long)limit)));
    slice all = ranked_by(merged(replies, "data.connections"), sorts[sort][2]);
    for (struct json_walk w = json_walk_of(replies); json_next(&w) && !flag_given("top");) {
        if (json_get_int(w.value, "data.total") > limit)
            cli_note("server %.*s has %lld connections, and only %lld are shown; --top shows more",
                     CLI_S(json_get_text(w.value, "server.name")),
                     (long long)json_get_int(w.value, "data.total"), (long long)limit);
    }
    for (struct json_walk w = json_walk_of(all); json_next(&w);) {
        slice c = w.value;
        output_table_add(
            &t, (slice[]){json_get_text(c, "server"), count_at(c, "cid"),
                          cli_format("%.*s:%lld", CLI_S(json_get_text(c, "ip")),
                                     (long long)json_get_int(c, "port")),
                          text_or_dash(c, json_get(c, "mqtt_client").len > 0 ? "mqtt_client" : "name"),
                          text_or_dash(c, "account"), count_at(c, "subscriptions"), count_at(c, "in_msgs"),
                          count_at(c, "out_msgs"), size_at(c, "in_bytes"), size_at(c, "out_bytes")});
    }
    print(all, &t, "No connections");
}

static void run_report_accounts(void)
{
    struct output_table t =
        output_table_of("ACCOUNT,SERVER,CONNS,LEAF NODES,SUBS,SLOW,MSGS IN,MSGS OUT,BYTES IN,BYTES OUT");
    struct json_list replies = json_list_new();
    cluster_need_system_account();
    const struct cluster_replies r = cluster_gather(SLICE_LIT("$SYS.REQ.ACCOUNT.PING.STATZ"), SLICE_EMPTY);
    for (size_t i = 0; i < r.count; i++)
        json_list_add(&replies, api_check(r.items[i], SLICE_LIT("accounts")));
    slice all = ranked_by(merged(json_list_end(&replies), "data.account_statz"), "conns");
    for (struct json_walk w = json_walk_of(all); json_next(&w);) {
        slice a = w.value;
        output_table_add(&t,
                         (slice[]){json_get_text(a, json_get_text(a, "name").len > 0 ? "name" : "acc"),
                                   json_get_text(a, "server"), count_at(a, "conns"), count_at(a, "leafnodes"),
                                   count_at(a, "num_subscriptions"), count_at(a, "slow_consumers"),
                                   count_at(a, "received.msgs"), count_at(a, "sent.msgs"),
                                   size_at(a, "received.bytes"), size_at(a, "sent.bytes")});
    }
    print(all, &t, "No accounts have connections");
}

/* ---- mapping ---- */

/* Static, so that leak checkers find it reachable if a failure ends the process. */
static struct transform *mapping;

/* Prints the mapped subject. Returns false if the subject does not match the mapping's source. */
static bool print_mapped(slice subject)
{
    struct codec_out out = cli_buffer();
    uint64_t random;
    if (!transform_matches(mapping, connection_subject(cli_str(subject), false))) {
        cli_note("%.*s does not match %s", CLI_S(subject), operand(0));
        return false;
    }
    env_random(cli_env(), &random, sizeof random);
    transform_apply(mapping, subject, random, &out);
    output_line("%.*s", CLI_S(codec_out_slice(&out)));
    output_flush();
    return true;
}

static void run_mapping(void)
{
    char why[TRANSFORM_ERROR_MAX], line[8192];
    bool all_match = true;
    if ((mapping = transform_new(slice_str(operand(0)), slice_str(operand(1)), TRANSFORM_ANY, why,
                                 sizeof why)) == NULL)
        cli_fail(CLI_USAGE, "that is no valid mapping: %s", why);
    for (size_t i = 2; i < operand_count(); i++)
        all_match = print_mapped(slice_str(operand(i))) && all_match;
    if (operand_count() == 2 && question_has_terminal())
        cli_note("type a subject on each line, and Ctrl-D to end");
    while (operand_count() == 2 && fgets(line, sizeof line, stdin) != NULL) {
        struct arena *outer = cli_scope_begin();
        slice rest = slice_str(line), subject = cli_split(&rest, '\n');
        all_match = (subject.len == 0 || print_mapped(subject)) && all_match;
        cli_scope_end(outer);
    }
    transform_free(mapping);
    mapping = NULL;
    if (!all_match)
        exit(CLI_FAILED);
}

static const struct flag json_flags[] = {FLAG_JSON, FLAGS_END};
static const struct flag connections_flags[] = {
    {"account", FLAG_TEXT, "NAME", "acc", "only the connections of this account"},
    {"sort", FLAG_CHOICE, "subs|in-msgs|out-msgs|in-bytes|out-bytes", NULL, "the order (subs)"},
    {"top", FLAG_NUMBER, "N", NULL, "only the first N (1024 of each server)"},
    FLAG_JSON,
    FLAGS_END,
};
static const struct flag accounts_flags[] = {
    {"top", FLAG_NUMBER, "N", NULL, "only the first N"}, FLAG_JSON, FLAGS_END};

static const struct command report_commands[] = {
    {"connections conn connz conns", "", run_report_connections, connections_flags, NULL,
     "List the connections of all servers.", NULL},
    {"accounts acct", "", run_report_accounts, accounts_flags, NULL,
     "Compare the accounts' connections and traffic.", NULL},
    {"jetstream js jsz", "", run_cluster_info, json_flags, NULL,
     "Compare the servers' streams, as `midge cluster info` does.", NULL},
    COMMANDS_END,
};

const struct command server_commands[] = {
    {"ls list", "", run_ls, json_flags, NULL, "List the servers and their load (system account).", NULL},
    {"report rep", "", NULL, NULL, NULL, "Compare connections, accounts or JetStream (system account).",
     report_commands},
    {"mapping mappings", "SOURCE DESTINATION [SUBJECT...]", run_mapping, NULL, no_connection,
     "Try a subject mapping, without a server.\nWithout SUBJECT it reads one from each line of the standard "
     "input.",
     NULL},
    {"permissions", "[USER]", run_permissions, permissions_flags, no_connection,
     "Print the subjects that grants stand for.\nThe output is configuration, which the Go server reads too.",
     NULL},
    {"passwd mkpasswd pass password", "", run_passwd, passwd_flags, no_connection,
     "Print the bcrypt hash of a password.\nIt asks for the password, or reads it from the standard input.",
     NULL},
    COMMANDS_END,
};
