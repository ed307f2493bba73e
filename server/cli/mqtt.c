/* midge mqtt: lists and ends the lasting MQTT sessions of the user's account, through their JetStream
 * records. */
#include "server/cli/api.h"
#include "server/cli/commands.h"
#include "server/cli/json.h"
#include "server/cli/output.h"

#define SESSIONS "$MQTT_sess"

static const struct flag ls_flags[] = {FLAG_JSON, FLAGS_END};
static const struct flag rm_flags[] = {FLAG_FORCE, FLAGS_END};

/* Returns the first record at or after *seq, and stores its sequence there. Returns an empty slice at the
 * end. */
static slice next_record(int64_t *seq)
{
    slice reply = api_try(SLICE_LIT("STREAM.MSG.GET." SESSIONS),
                          cli_format("{\"seq\":%lld,\"next_by_subj\":\">\"}", (long long)*seq));
    if (api_error(reply) == API_NO_MESSAGE || api_error(reply) == API_STREAM_NOT_FOUND)
        return SLICE_EMPTY;
    *seq = json_get_int(api_check(reply, SLICE_LIT("MQTT sessions")), "message.seq");
    slice record = json_get_bytes(reply, "message.data");
    return record.len > 0 ? record : SLICE_LIT("{}");
}

/* Returns the array of the session's filters, as NATS subjects. */
static slice filters_of(slice record)
{
    slice filters = SLICE_LIT("[]");
    for (struct json_walk w = json_walk_of(json_get(record, "subs")); json_next(&w);)
        filters = json_push(filters, json_of_text(w.key));
    return filters;
}

/* Sends a request about the session's queue (jetstream/queues/wire.h). Returns "{}" if there is no queue. */
static slice ask_queue(slice record, const char *member, const char *verb)
{
    static slice address;
    slice name = json_get_text(record, member);
    struct nats_message m;
    if (name.len > 0 && address.len == 0)
        address = json_get_text(
            api_call(SLICE_LIT("MQTT messages"), SLICE_LIT("STREAM.INFO.$MQTT_msgs"), SLICE_EMPTY),
            "state.midge_queues.address");
    if (name.len == 0 || address.len == 0)
        return SLICE_LIT("{}");
    slice inbox = connection_inbox();
    connection_publish(cli_format("%.*s.%s", CLI_S(address), verb), inbox, SLICE_EMPTY, name);
    if (!connection_await(inbox, &m, connection_deadline()) || m.status != 0)
        cli_fail(CLI_FAILED, "no reply on %.*s.%s", CLI_S(address), verb);
    slice reply = cli_format("%.*s", CLI_S(m.payload));
    return api_error(reply) == API_CONSUMER_NOT_FOUND ? SLICE_LIT("{}")
                                                      : api_check(reply, SLICE_LIT("the session's queue"));
}

static const char *form_of(slice record)
{
    bool queue = json_get_text(record, "queue").len > 0, consumers = json_get(record, "cons").len > 0;
    if (json_get_text(record, "queue_left").len > 0 || (queue && consumers))
        return "converting";
    return queue ? "queue" : consumers ? "consumers" : "none";
}

static int64_t queued_for(slice record)
{
    int64_t queued = 0;
    for (struct json_walk w = json_walk_of(json_get(record, "cons")); json_next(&w);) {
        slice info = api_try(
            cli_format("CONSUMER.INFO.$MQTT_msgs.%.*s", CLI_S(json_get_text(w.value, "durable_name"))),
            SLICE_EMPTY);
        if (api_error(info) != API_CONSUMER_NOT_FOUND)
            queued += json_get_int(api_check(info, SLICE_LIT("an MQTT session")), "num_pending") +
                      json_get_int(info, "num_ack_pending");
    }
    return queued;
}

static void run_ls(void)
{
    struct output_table t = output_table_of("CLIENT ID,QUEUED,DROPPED,FORM,FILTERS");
    struct codec_out out = cli_buffer();
    struct codec_json_writer all = codec_json_writer_on(&out);
    slice record;
    codec_json_array(&all);
    for (int64_t seq = 1; (record = next_record(&seq)).len > 0; seq++) {
        slice id = json_get_text(record, "id"), filters = filters_of(record);
        if (id.len == 0)
            continue;
        slice queue = ask_queue(record, "queue", "info");
        int64_t queued = queued_for(record) + json_get_int(queue, "num_pending"),
                dropped = json_get_int(queue, "dropped");
        output_table_add(&t, (slice[]){id, output_count(queued), output_count(dropped),
                                       slice_str(form_of(record)), json_get_list(filters, "")});
        codec_json_raw(
            &all,
            cli_format("{\"id\":%.*s,\"queued\":%lld,\"filters\":%.*s,\"dropped\":%lld,\"form\":\"%s\"}",
                       CLI_S(json_of_text(id)), (long long)queued, CLI_S(filters), (long long)dropped,
                       form_of(record)));
    }
    codec_json_array_end(&all);
    if (flag_on("json"))
        json_print(codec_out_slice(&out));
    else
        output_table_print(&t, "No sessions");
}

/* Asks the servers for the account's connections with this client ID. */
static bool is_connected(slice id)
{
    slice inbox = connection_inbox();
    struct nats_message m;
    connection_publish(SLICE_LIT("$SYS.REQ.ACCOUNT.PING.CONNZ"), inbox, SLICE_EMPTY,
                       json_set(SLICE_LIT("{}"), "mqtt_client", json_of_text(id)));
    for (int64_t deadline = connection_deadline(); connection_await(inbox, &m, deadline) && m.status == 0;
         deadline = cli_now() + CLI_SECOND / 2) {
        if (json_get_int(m.payload, "data.num_connections") > 0)
            return true;
    }
    return false;
}

static void delete_consumer(const char *stream, slice config)
{
    slice name = json_get_text(config, "durable_name");
    slice reply = name.len == 0
                      ? SLICE_EMPTY
                      : api_try(cli_format("CONSUMER.DELETE.%s.%.*s", stream, CLI_S(name)), SLICE_EMPTY);
    if (api_error(reply) != API_CONSUMER_NOT_FOUND)
        api_check(reply, SLICE_LIT("the session's consumer"));
}

/* The record goes last, so an interrupted command can be run again. */
static void run_rm(void)
{
    slice id = slice_str(operand(0)), record;
    int64_t seq = 1;
    if (!slice_eq_str(connection_info()->go, "midge"))
        cli_fail(CLI_FAILED,
                 "the Go server keeps sessions in its memory, so only their clients can end them");
    while ((record = next_record(&seq)).len > 0 && !slice_eq(json_get_text(record, "id"), id))
        seq++;
    if (record.len == 0 || id.len == 0)
        cli_fail(CLI_NOT_FOUND, "there is no MQTT session %s", operand(0));
    output_confirm("end the MQTT session %s, with its queued messages", operand(0));
    if (is_connected(id))
        cli_fail(CLI_FAILED, "the client %s is connected; its session can be ended after it has left",
                 operand(0));
    for (struct json_walk w = json_walk_of(json_get(record, "cons")); json_next(&w);)
        delete_consumer("$MQTT_msgs", w.value);
    ask_queue(record, "queue", "delete");
    ask_queue(record, "queue_left", "delete");
    delete_consumer("$MQTT_out", json_get(record, "pubrel"));
    api_call(SLICE_LIT("the session's record"), SLICE_LIT("STREAM.MSG.DELETE." SESSIONS),
             cli_format("{\"seq\":%lld,\"no_erase\":true}", (long long)seq));
    output_line("Session %s was ended", operand(0));
}

const struct command mqtt_commands[] = {
    {"ls list", "", run_ls, ls_flags, NULL, "List the sessions and their queued messages.", NULL},
    {"rm end", "CLIENT_ID", run_rm, rm_flags, NULL, "End the session of a client that is not connected.",
     NULL},
    COMMANDS_END,
};
