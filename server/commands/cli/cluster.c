/* midge cluster: the state of the servers, and the administrative requests of JetStream clusters. */
#include "server/commands/cli/cluster.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"

#include <stdlib.h>

/* After this time without a further reply, all running servers are assumed to have replied. */
#define GATHER_PAUSE (NS_PER_SECOND / 2)
#define NEEDS_SYSTEM "; this needs a user of the system account"

enum { SERVERS_MAX = 4096, API_NO_JETSTREAM = 10039, API_PEER_REMAP = 10075 };

static const struct flag json_flags[] = {FLAG_JSON, FLAGS_END};
static const struct flag force_flags[] = {FLAG_FORCE, FLAGS_END};
static const struct flag remove_flags[] = {
    {"id", FLAG_SWITCH, NULL, NULL, "SERVER is a peer ID, as `midge cluster info` shows it"},
    {"lose-data", FLAG_SWITCH, NULL, NULL, "give up the streams and consumers that only this server has"},
    FLAG_FORCE,
    FLAGS_END};
static const struct flag evacuate_flags[] = {
    {"partial", FLAG_SWITCH, NULL, NULL,
     "where no other server can take a replica, drop it unless it is the last"},
    {"force f", FLAG_SWITCH, NULL, NULL, NULL},
    FLAGS_END};
static const struct flag purge_flags[] = {
    {"unseen", FLAG_SWITCH, NULL, NULL,
     "also delete streams that are not served, or on a server that is offline"},
    FLAG_FORCE,
    FLAGS_END};
static const struct flag step_down_flags[] = {
    {"preferred host", FLAG_TEXT, "SERVER", "placement.preferred", "the server that should lead"},
    {"force f", FLAG_SWITCH, NULL, NULL, NULL},
    FLAGS_END,
};
static const struct flag cancel_flags[] = {
    {"account", FLAG_TEXT, "NAME", NULL, "the stream's account, for a user of the system account"},
    FLAGS_END};

/* Only users of the system account get a reply to the IDZ request. */
void cluster_need_system_account(void)
{
    struct nats_message m;
    slice subject = cli_format("$SYS.REQ.SERVER.%.*s.IDZ", CLI_S(connection_info()->server_id));
    if (!connection_request(subject, SLICE_EMPTY, SLICE_EMPTY, &m, connection_deadline()) || m.status != 0)
        cli_fail(CLI_FAILED, "the server does not answer system requests" NEEDS_SYSTEM);
}

static int by_server_name(const void *a, const void *b)
{
    return slice_cmp(json_get_text(*(const slice *)a, "server.name"),
                     json_get_text(*(const slice *)b, "server.name"));
}

struct cluster_replies cluster_try_gather_replies(slice subject, slice body)
{
    struct cluster_replies r = {cli_alloc(SERVERS_MAX * sizeof(slice)), 0};
    slice inbox = connection_inbox();
    struct nats_message m;
    connection_publish(subject, inbox, SLICE_EMPTY, body);
    for (int64_t deadline = connection_deadline();
         r.count < SERVERS_MAX && connection_await(inbox, &m, deadline) && m.status == 0;
         deadline = cli_now() + GATHER_PAUSE)
        r.items[r.count++] = m.payload;
    qsort(r.items, r.count, sizeof *r.items, by_server_name);
    return r;
}

struct cluster_replies cluster_gather(slice subject, slice body)
{
    const struct cluster_replies r = cluster_try_gather_replies(subject, body);
    if (r.count == 0)
        cli_fail(CLI_NO_REPLY, "no server has answered %.*s", CLI_S(subject));
    return r;
}

/* Returns the meta group as its leader sees it, or else as any server does. */
static slice meta_group(const struct cluster_replies *r)
{
    slice group = SLICE_EMPTY;
    for (size_t i = 0; i < r->count; i++) {
        slice own = json_get(r->items[i], "data.meta_cluster");
        if (own.len > 0 && slice_eq(json_get_text(own, "leader"), json_get_text(r->items[i], "server.name")))
            return own;
        group = group.len > 0 ? group : own;
    }
    return group;
}

static bool has_answered(const struct cluster_replies *r, slice name)
{
    for (size_t i = 0; i < r->count; i++) {
        if (slice_eq(json_get_text(r->items[i], "server.name"), name))
            return true;
    }
    return false;
}

static slice state_of(slice reply, slice group)
{
    slice name = json_get_text(reply, "server.name");
    if (json_get(reply, "error").len > 0)
        return cli_format("error: %.*s", CLI_S(json_get_text(reply, "error.description")));
    if (json_get_bool(reply, "data.disabled"))
        return SLICE_LIT("no JetStream");
    if (slice_eq(name, json_get_text(group, "leader")))
        return SLICE_LIT("meta leader");
    for (struct json_walk w = json_walk_of(json_get(group, "replicas")); json_next(&w);) {
        if (slice_eq(json_get_text(w.value, "name"), name))
            return slice_str(json_get_bool(w.value, "current") ? "current" : "behind");
    }
    return slice_str(json_get_text(group, "leader").len > 0 ? "not a member" : "running");
}

/* Formats a count from a server's reply. A reply with an error gives "-", because 0 would suggest that the
 * server is empty. */
static slice count_of(slice reply, const char *path, slice (*format)(int64_t))
{
    return json_get(reply, "error").len > 0 ? SLICE_LIT("-") : format(json_get_int(reply, path));
}

void run_cluster_info(void)
{
    struct output_table t = output_table_of("SERVER,CLUSTER,STATE,STREAMS,CONSUMERS,MESSAGES,SIZE");
    slice all = SLICE_LIT("[]"), none = SLICE_LIT("-");
    cluster_need_system_account();
    struct cluster_replies r = cluster_gather(SLICE_LIT("$SYS.REQ.SERVER.PING.JSZ"), SLICE_EMPTY);
    slice group = meta_group(&r);
    for (size_t i = 0; i < r.count; i++) {
        slice s = r.items[i], cluster = json_get_text(s, "server.cluster");
        all = flag_on("json") ? json_push(all, json_set(s, "state", json_of_text(state_of(s, group)))) : all;
        output_table_add(&t, (slice[]){json_get_text(s, "server.name"), cluster.len > 0 ? cluster : none,
                                       state_of(s, group), count_of(s, "data.streams", output_count),
                                       count_of(s, "data.consumers", output_count),
                                       count_of(s, "data.messages", output_count),
                                       count_of(s, "data.bytes", output_size)});
    }
    for (struct json_walk w = json_walk_of(json_get(group, "replicas")); json_next(&w);) {
        slice name = json_get_text(w.value, "name");
        if (has_answered(&r, name))
            continue;
        slice row = json_set(SLICE_LIT("{\"state\":\"offline\"}"), "server.name", json_of_text(name));
        all = json_push(all, json_set(row, "peer", json_get(w.value, "peer")));
        output_table_add(&t,
                         (slice[]){name, none,
                                   cli_format("offline, peer ID %.*s", CLI_S(json_get_text(w.value, "peer"))),
                                   none, none, none, none});
    }
    if (flag_on("json")) {
        json_print(all);
        return;
    }
    output_table_print(&t, "No servers");
    if (group.len > 0 && json_get_text(group, "leader").len == 0)
        cli_note("the meta group has no leader");
}

static slice with_text(const char *key, const char *value)
{
    return json_set(SLICE_LIT("{}"), key, json_of_text(slice_str(value)));
}

static void need_cluster(void)
{
    if (connection_info()->cluster.len == 0 && !flag_given("js-domain") && !flag_given("js-api-prefix"))
        cli_fail(CLI_FAILED, "this server is not in a cluster");
}

static void run_step_down(void)
{
    need_cluster();
    const char *stream = operand_name(0, "stream"), *consumer = operand_name(1, "consumer");
    slice what = stream == NULL     ? SLICE_LIT("the meta group")
                 : consumer == NULL ? cli_format("stream %s", stream)
                                    : cli_format("consumer %s > %s", stream, consumer);
    if (stream == NULL)
        cluster_need_system_account();
    else if (consumer == NULL &&
             json_get_int(api_call(what, cli_format("STREAM.INFO.%s", stream), SLICE_EMPTY),
                          "config.num_replicas") < 2)
        cli_fail(CLI_FAILED, "%.*s has no other replica that could lead", CLI_S(what));
    api_call(what,
             stream == NULL     ? SLICE_LIT("META.LEADER.STEPDOWN")
             : consumer == NULL ? cli_format("STREAM.LEADER.STEPDOWN.%s", stream)
                                : cli_format("CONSUMER.LEADER.STEPDOWN.%s.%s", stream, consumer),
             flags_apply(SLICE_LIT("{}")));
    output_line("The leader of %.*s has stepped down", CLI_S(what));
}

/* Sends a request that takes streams off a server. Unless the flag named by `waiver` is on, the meta leader
 * first checks the streams' replicas. A leader that lacks this check refuses the unknown field. */
static void request_server_departure(slice subject, slice body, const char *waiver, const char *advice)
{
    slice reply =
        api_try(subject, json_set(body, "midge_keep_copies", slice_str(flag_on(waiver) ? "false" : "true")));
    if (api_error(reply) == API_INVALID_JSON && flag_on(waiver))
        reply = api_try(subject, body);
    if (api_error(reply) == API_PEER_REMAP)
        cli_fail(CLI_FAILED, "server %s: %.*s. Nothing was changed: %s with --%s", operand(0),
                 CLI_S(json_get_text(reply, "error.description")), advice, waiver);
    if (api_error(reply) == API_INVALID_JSON && !flag_on(waiver))
        cli_fail(CLI_FAILED,
                 "the meta leader is a Go server, which cannot check the streams of %s. Nothing was "
                 "changed: check them yourself, and go on with --%s",
                 operand(0), waiver);
    api_check(reply, cli_format("server %s", operand(0)));
}

static void run_evacuate(void)
{
    need_cluster();
    cluster_need_system_account();
    request_server_departure(SLICE_LIT("SERVER.EVACUATE"), with_text("peer", operand(0)), "partial",
                             "add a server, change their placement or replicas, or accept fewer replicas");
    output_line("The streams of %s are being moved; `midge cluster info` shows when it has none", operand(0));
}

static void run_remove(void)
{
    need_cluster();
    cluster_need_system_account();
    question_confirm("remove server %s from the cluster%s", operand(0),
                     flag_on("lose-data") ? ", with the streams that only it holds" : "");
    request_server_departure(SLICE_LIT("SERVER.REMOVE"),
                             with_text(flag_on("id") ? "peer_id" : "peer", operand(0)), "lose-data",
                             "evacuate the server while it runs, or give them up");
    output_line("Server %s was removed", operand(0));
}

static void run_replace(void)
{
    need_cluster();
    const char *stream = operand_name(0, "stream");
    question_confirm("drop the copy of stream %s on server %s", stream, operand(1));
    slice reply = api_try(cli_format("STREAM.PEER.REMOVE.%s", stream), with_text("peer", operand(1)));
    if (api_error(reply) == API_PEER_REMAP)
        cli_fail(CLI_FAILED, "stream %s: no other server can take the replica (%d)", stream, API_PEER_REMAP);
    api_check(reply, cli_format("stream %s", stream));
    output_line("Stream %s has left %s", stream, operand(1));
}

static void run_move(void)
{
    const char *account = operand_name(0, "account"), *stream = operand_name(1, "stream");
    cluster_need_system_account();
    api_call(cli_format("stream %s", stream), cli_format("ACCOUNT.STREAM.MOVE.%s.%s", account, stream),
             with_text("server", operand(2)));
    output_line("Stream %s is being moved off %s", stream, operand(2));
}

static void run_cancel_move(void)
{
    const char *stream = operand_name(0, "stream"), *account = flag_text("account");
    if (account != NULL)
        cluster_need_system_account();
    api_call(cli_format("stream %s", stream),
             account != NULL ? cli_format("ACCOUNT.STREAM.CANCEL_MOVE.%s.%s", account, stream)
                             : cli_format("STREAM.CANCEL_MOVE.%s", stream),
             SLICE_EMPTY);
    output_line("The move of stream %s was cancelled", stream);
}

static void run_begin_again(void)
{
    need_cluster();
    const char *stream = operand_name(0, "stream");
    question_confirm("give up the messages that stream %s has on a lost volume", stream);
    slice reply = api_try(cli_format("STREAM.BEGIN_AGAIN.%s", stream), SLICE_EMPTY);
    if (api_error(reply) == API_NO_JETSTREAM)
        cli_fail(CLI_FAILED, "this account has no JetStream; log in as a user of the stream's account");
    if (api_error(reply) == API_STREAM_NOT_FOUND)
        cli_fail(CLI_NOT_FOUND,
                 "stream %s: stream not found (%d); the stream of a bucket is KV_%s, and that of an object "
                 "store OBJ_%s",
                 stream, API_STREAM_NOT_FOUND, stream, stream);
    api_check(reply, cli_format("stream %s", stream));
    output_line("Stream %s begins again", stream);
}

/* Shows what each server has of the account. Returns false if one may have streams that no client can see. */
static bool print_account_streams_by_server(const char *account)
{
    struct cluster_replies r =
        cluster_gather(SLICE_LIT("$SYS.REQ.SERVER.PING.JSZ"),
                       json_set(with_text("account", account), "streams", SLICE_LIT("true")));
    bool all_seen = true;
    for (size_t i = 0; i < r.count; i++) {
        slice server = json_get_text(r.items[i], "server.name");
        long long unserved = json_get_int(r.items[i], "data.midge_unserved_streams");
        for (struct json_walk a = json_walk_of(json_get(r.items[i], "data.account_details"));
             json_next(&a);) {
            for (struct json_walk s = json_walk_of(json_get(a.value, "stream_detail")); json_next(&s);)
                output_line("Server %.*s has stream %.*s with %lld messages", CLI_S(server),
                            CLI_S(json_get_text(s.value, "name")),
                            (long long)json_get_int(s.value, "state.messages"));
        }
        if (unserved > 0)
            output_line("Server %.*s has streams of %s on its disk that it does not serve: %lld",
                        CLI_S(server), account, unserved);
        bool failed = json_get(r.items[i], "error").len > 0;
        if (failed)
            output_line("Server %.*s: %.*s", CLI_S(server),
                        CLI_S(json_get_text(r.items[i], "error.description")));
        all_seen = all_seen && unserved == 0 && !failed;
    }
    for (struct json_walk w = json_walk_of(json_get(meta_group(&r), "replicas")); json_next(&w);) {
        if (has_answered(&r, json_get_text(w.value, "name")))
            continue;
        output_line("Server %.*s has not replied", CLI_S(json_get_text(w.value, "name")));
        all_seen = false;
    }
    return all_seen;
}

static void run_purge_account(void)
{
    const char *account = operand_name(0, "account");
    cluster_need_system_account();
    if (!print_account_streams_by_server(account) && !flag_on("unseen"))
        cli_fail(CLI_FAILED,
                 "nothing was deleted: start all servers and move those streams with `midge store "
                 "move-account`, or delete them too with --unseen");
    question_confirm("delete all streams of account %s", account);
    api_call(cli_format("account %s", account), cli_format("ACCOUNT.PURGE.%s", account), SLICE_EMPTY);
    output_line("The streams of account %s, if it has any, are being deleted", account);
}

static void run_rescue(void)
{
    long long quorum = operand_number(0, "QUORUM");
    size_t failed = 0;
    cluster_need_system_account();
    question_confirm(
        "lower the meta group's quorum to %lld, which loses data if the missing servers still run", quorum);
    struct cluster_replies r =
        cluster_gather(api_subject(SLICE_LIT("META.RESCUE")), cli_format("{\"quorum_needed\":%lld}", quorum));
    for (size_t i = 0; i < r.count; i++) {
        slice error = json_get_text(r.items[i], "error.description"),
              server = json_get_text(r.items[i], "server");
        failed += api_error(r.items[i]) != 0;
        output_line("%.*s: %.*s", CLI_S(server.len > 0 ? server : SLICE_LIT("a server")),
                    CLI_S(api_error(r.items[i]) != 0 ? error : SLICE_LIT("the quorum was lowered")));
    }
    if (failed == r.count)
        cli_fail(CLI_FAILED, "no server has lowered its quorum");
}

const struct command cluster_commands[] = {
    {"info ls status", "", run_cluster_info, json_flags, NULL,
     "Show the servers and the meta group (system account).", NULL},
    {"step-down", "[STREAM] [CONSUMER]", run_step_down, step_down_flags, NULL,
     "Elect another leader of a stream, a consumer or the meta group (system account).", NULL},
    {"evacuate", "SERVER", run_evacuate, evacuate_flags, NULL,
     "Move all streams off a server (system account).", NULL},
    {"remove peer-remove rm", "SERVER", run_remove, remove_flags, NULL,
     "Remove a dead server (system account).", NULL},
    {"replace", "STREAM SERVER", run_replace, force_flags, NULL, "Replace a stream's replica on a server.",
     NULL},
    {"move", "ACCOUNT STREAM SERVER", run_move, NULL, NULL, "Move a stream off a server (system account).",
     NULL},
    {"cancel-move", "STREAM", run_cancel_move, cancel_flags, NULL, "Cancel the move of a stream.", NULL},
    {"begin-again", "STREAM", run_begin_again, force_flags, NULL,
     "Let a stream that waits for a lost volume go on without its data.", NULL},
    {"purge-account", "ACCOUNT", run_purge_account, purge_flags, NULL,
     "Delete all streams of an account (system account).", NULL},
    {"rescue", "QUORUM", run_rescue, force_flags, NULL,
     "Lower the meta group's quorum after it is lost (system account).", NULL},
    COMMANDS_END,
};
