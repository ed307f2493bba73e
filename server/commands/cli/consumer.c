/* midge consumer: creating, showing, changing and deleting consumers, and taking their messages. */
#include "base/array.h"
#include "jetstream/config/errors.h"
#include "jetstream/config/js_time.h"
#include "jetstream/config/metadata.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/backoff.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/declare/config_file.h"
#include "server/commands/cli/declare/mistakes.h"
#include "server/commands/cli/declare/risks.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/metadata.h"
#include "server/commands/cli/message_json.h"
#include "server/commands/cli/pulls.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/translate.h"

#include <midge/ack.h>
#include <stdlib.h>

static const struct flag config_flags[] = {
    {"description", FLAG_TEXT, "TEXT", "description", "a description"},
    {"filter", FLAG_LIST, "LIST", "filter_subjects", "only messages of these subjects"},
    {"deliver", FLAG_TEXT, "START", NULL,
     "all (the default), new, last, subject, a sequence, or a duration ago"},
    {"ack", FLAG_CHOICE, "explicit|all|none", "ack_policy", "which messages need an ack (explicit)"},
    {"wait", FLAG_DURATION, "DURATION", "ack_wait",
     "time until a message without an ack is delivered again (30s)"},
    {"max-deliver", FLAG_NUMBER, "N", "max_deliver", "deliveries of one message"},
    {"backoff", FLAG_DURATIONS, "LIST", NULL,
     "the waits after failed deliveries, such as 1s,10s,1m; linear; or none"},
    {"backoff-steps", FLAG_NUMBER, "N", NULL, "the number of linear waits (10)"},
    {"backoff-min", FLAG_DURATION, "DURATION", NULL, "... the first (1m)"},
    {"backoff-max", FLAG_DURATION, "DURATION", NULL, "... and their bound (20m)"},
    {"sample", FLAG_NUMBER, "PERCENT", NULL, "the share of acks that get an advisory"},
    {"max-pending", FLAG_NUMBER, "N", "max_ack_pending", "messages that may be without an ack (1000)"},
    {"max-waiting", FLAG_NUMBER, "N", "max_waiting", "pull requests that may wait (512)"},
    {"order-by", FLAG_TEXT, "KEY", "metadata.midge.order_by",
     "keep the order of each key: subject, token:N or header:NAME"},
    {"max-pending-per-key", FLAG_TEXT, "N", "metadata.midge.max_pending_per_key",
     "messages of one key without an ack (1)"},
    {"look-ahead", FLAG_TEXT, "N", "metadata.midge.look_ahead", "messages that may wait for their keys"},
    {"dead-letter", FLAG_TEXT, "SUBJECT", "metadata.midge.dead_letter", "where messages go that it gives up"},
    {"stop-key", FLAG_CHOICE, "true|false", "metadata.midge.stop_key", "stop a key at its dead letter"},
    {"expire-after", FLAG_TEXT, "DURATION", "metadata.midge.expire_after",
     "make a dead letter of a message that waits at this age (auto: by max_age; or never)"},
    PIN_FLAG,
    {"pull", FLAG_SWITCH, NULL, NULL, "let clients pull the messages (the default)"},
    {"target", FLAG_TEXT, "SUBJECT", "deliver_subject", "push the messages to this subject"},
    {"deliver-group", FLAG_TEXT, "NAME", "deliver_group", "... to this queue group"},
    {"flow-control", FLAG_SWITCH, NULL, "flow_control", "... with flow control"},
    {"heartbeat", FLAG_DURATION, "DURATION", "idle_heartbeat", "... with idle heartbeats"},
    {"replay", FLAG_CHOICE, "instant|original", "replay_policy", "the pace of delivery (instant)"},
    {"headers-only", FLAG_SWITCH, NULL, "headers_only", "deliver no payloads"},
    {"inactive-threshold", FLAG_DURATION, "DURATION", "inactive_threshold",
     "delete it after this time without use"},
    {"replicas", FLAG_NUMBER, "N", "num_replicas", "servers that keep its state (those of the stream)"},
    {"memory", FLAG_SWITCH, NULL, "mem_storage", "keep its state in memory"},
    {"metadata", FLAG_PAIRS, "KEY=VALUE", "metadata", "set metadata; may be repeated"},
    {"config", FLAG_TEXT, "FILE", NULL, "start from this JSON configuration"},
    FLAG_JSON,
    FLAGS_END,
};

static const struct flag add_flags[] = {
    {"ephemeral", FLAG_SWITCH, NULL, NULL, "do not make it durable"},
    {"defaults", FLAG_SWITCH, NULL, NULL, NULL},
    FLAGS_END,
};
static const struct flag edit_flags[] = {
    {"dry-run", FLAG_SWITCH, NULL, NULL, "show the changes, and make none"},
    FLAG_FORCE,
    FLAGS_END,
};
static const struct flag json_flags[] = {FLAG_JSON, FLAGS_END};
static const struct flag force_flags[] = {FLAG_FORCE, FLAGS_END};
static const struct flag pause_flags[] = {{"force f", FLAG_SWITCH, NULL, NULL, NULL}, FLAGS_END};
static const struct flag ls_flags[] = {
    {"names n", FLAG_SWITCH, NULL, NULL, "print only the names"}, FLAG_JSON, FLAGS_END};
static const struct flag next_flags[] = {
    {"count", FLAG_NUMBER, "N", NULL, "take N messages"},
    {"ack", FLAG_SWITCH, NULL, NULL, "acknowledge each (on; --no-ack turns it off)"},
    FLAG_GROUP,
    {"nak", FLAG_SWITCH, NULL, NULL, "ask for each to be delivered again"},
    {"term", FLAG_SWITCH, NULL, NULL, "give each up"},
    {"wait", FLAG_DURATION, "DURATION", NULL, "wait this long before the ack"},
    {"raw r", FLAG_SWITCH, NULL, NULL, "print only payloads, unescaped"},
    FLAG_JSON_LINES,
    FLAG_TRANSLATE,
    FLAGS_END,
};
static const struct flag reset_flags[] = {
    {"sequence seq", FLAG_NUMBER, "SEQUENCE", NULL,
     "deliver from this message on (the first without an ack)"},
    {"time", FLAG_TEXT, "TIME", NULL, "... or from a time such as 2030-01-31T08:00:00Z, or a duration ago"},
    FLAG_FORCE,
    FLAGS_END,
};

static const struct flag redrive_flags[] = {
    {"key", FLAG_TEXT, "KEY", NULL, "only the dead letters of this key"},
    {"reason", FLAG_TEXT, "TEXT", "reason",
     "only those of max_deliver, terminated or expired, or with this text in their detail"},
    {"start-seq", FLAG_NUMBER, "SEQUENCE", "start_seq", "only from this message of the dead-letter stream"},
    {"end-seq", FLAG_NUMBER, "SEQUENCE", "end_seq", "only up to this one"},
    {"count max", FLAG_NUMBER, "N", NULL, "at most N dead letters"},
    {"from-stream", FLAG_TEXT, "NAME", "stream",
     "the dead-letter stream (the one that listens on the subject)"},
    {"from-domain", FLAG_TEXT, "NAME", "domain", "its JetStream domain"},
    {"unverified", FLAG_SWITCH, NULL, "unverified",
     "also the dead letters that lack the consumer's signature"},
    {"without-letter", FLAG_SWITCH, NULL, "without_letter",
     "also the held messages whose dead letters were deleted or have expired"},
    FLAG_JSON,
    FLAGS_END,
};
static const struct flag release_flags[] = {
    {"key", FLAG_TEXT, "KEY", NULL, "only the held messages of this key"}, FLAG_FORCE, FLAGS_END};

static slice with_start(slice config, const char *start)
{
    static const char *const policies[][2] = {{"all", "all"},
                                              {"new", "new"},
                                              {"next", "new"},
                                              {"last", "last"},
                                              {"subject", "last_per_subject"},
                                              {"last_per_subject", "last_per_subject"}};
    char *end;
    int64_t ns;
    long long seq = strtoll(start, &end, 10);
    config = json_set(json_set(config, "opt_start_seq", SLICE_EMPTY), "opt_start_time", SLICE_EMPTY);
    for (size_t i = 0; i < countof(policies); i++) {
        if (strcmp(start, policies[i][0]) == 0)
            return json_set(config, "deliver_policy", json_of_text(slice_str(policies[i][1])));
    }
    if (seq > 0 && *end == '\0')
        return json_set(json_set(config, "deliver_policy", SLICE_LIT("\"by_start_sequence\"")),
                        "opt_start_seq", json_of_int(seq));
    if (!duration_read(slice_str(start), &ns))
        cli_fail(CLI_USAGE, "--deliver takes all, new, last, subject, a sequence or a duration, not \"%s\"",
                 start);
    return json_set(json_set(config, "deliver_policy", SLICE_LIT("\"by_start_time\"")), "opt_start_time",
                    json_of_time(-ns));
}

static slice with_flags(slice config)
{
    if (flag_on("pull") && flag_given("target"))
        cli_fail(CLI_USAGE, "--pull and --target exclude each other");
    if (flag_given("deliver"))
        config = with_start(config, flag_text("deliver"));
    config = backoff_apply_flag_to_config(flags_apply(config));
    if (flag_given("sample"))
        config = json_set(config, "sample_freq",
                          flag_number("sample", 0) > 0 ? json_of_text(slice_str(flag_text("sample")))
                                                       : SLICE_EMPTY);
    if (!flag_given("filter"))
        return config;
    struct json_walk filters = json_walk_of(json_get(config, "filter_subjects"));
    slice only = json_next(&filters) ? filters.value : SLICE_EMPTY;
    if (json_next(&filters))
        return json_set(config, "filter_subject", SLICE_EMPTY);
    return json_set(json_set(config, "filter_subjects", SLICE_EMPTY), "filter_subject", only);
}

static void print_members(const char *label, slice object)
{
    for (struct json_walk w = json_walk_of(object); json_next(&w);)
        output_field(label, cli_format("%.*s %.*s", CLI_S(w.key), CLI_S(w.value)));
}

/* Prints the settings that most consumers do not have. */
static void print_optional_settings(slice c)
{
    struct json_list waits = json_list_new();
    int64_t idle = json_get_int(c, "inactive_threshold"), heartbeat = json_get_int(c, "idle_heartbeat"),
            replicas = json_get_int(c, "num_replicas");
    for (struct json_walk w = json_walk_of(json_get(c, "backoff")); json_next(&w);)
        json_list_add(&waits, json_of_text(output_duration(json_get_int(w.value, ""))));
    slice setting = backoff_get_setting(c);
    for (int64_t ns; setting.len > 0 && duration_read(cli_split(&setting, ','), &ns);)
        json_list_add(&waits, json_of_text(output_duration(ns)));
    output_field("Backoff", json_get_list(json_list_end(&waits), ""));
    output_field("Inactive threshold", idle > 0 ? output_duration(idle) : SLICE_EMPTY);
    output_field("Start sequence", json_get(c, "opt_start_seq"));
    output_field("Start time", json_get_text(c, "opt_start_time"));
    output_field("Deliver group", json_get_text(c, "deliver_group"));
    output_field("Heartbeat", heartbeat > 0 ? output_duration(heartbeat) : SLICE_EMPTY);
    output_field("Priority groups", json_get_list(c, "priority_groups"));
    output_field("Replay",
                 slice_str(slice_eq_str(json_get_text(c, "replay_policy"), "original") ? "original" : ""));
    output_field("Sampled acks", json_get_text(c, "sample_freq"));
    output_field("Replicas", replicas > 0 ? output_count(replicas) : SLICE_EMPTY);
    output_field("Options", json_true_members(c));
}

static void print_info(slice info)
{
    slice c = json_get(info, "config"), target = json_get_text(c, "deliver_subject");
    if (flag_on("json")) {
        json_print(json_set(info, "type", SLICE_EMPTY));
        return;
    }
    output_line("Consumer %.*s > %.*s", CLI_S(json_get_text(info, "stream_name")),
                CLI_S(json_get_text(info, "name")));
    output_field("Description", json_get_text(c, "description"));
    output_field("Delivery", target.len > 0 ? cli_format("push to %.*s", CLI_S(target)) : SLICE_LIT("pull"));
    output_field("Filter", json_get_text(c, "filter_subject"));
    output_field("Filters", json_get_list(c, "filter_subjects"));
    output_field("Deliver policy", json_get_text(c, "deliver_policy"));
    output_field("Ack policy", json_get_text(c, "ack_policy"));
    output_field("Ack wait", output_duration(json_get_int(c, "ack_wait")));
    output_field("Maximum deliveries", output_count(json_get_int(c, "max_deliver")));
    output_field("Maximum pending", output_count(json_get_int(c, "max_ack_pending")));
    print_optional_settings(c);
    api_print_metadata(c);
    output_field("Created", output_time(json_get_text(info, "created")));
    output_field("Paused until",
                 json_get_bool(info, "paused") ? output_time(json_get_text(c, "pause_until")) : SLICE_EMPTY);
    output_field("Last delivered", output_count(json_get_int(info, "delivered.stream_seq")));
    output_field("Ack floor", output_count(json_get_int(info, "ack_floor.stream_seq")));
    output_field("Without an ack", output_count(json_get_int(info, "num_ack_pending")));
    output_field("Redelivered", output_count(json_get_int(info, "num_redelivered")));
    output_field("Unprocessed", output_count(json_get_int(info, "num_pending")));
    output_field("Waiting pulls", output_count(json_get_int(info, "num_waiting")));
    output_field("Lost to a limit", json_get(info, "midge_missed"));
    print_members("Ordering", json_get(info, "midge_ordering"));
    print_members("Dead letters", json_get(info, "midge_dead_letter"));
    print_members("Stuck message", json_get(info, "midge_stuck"));
    for (struct json_walk w = json_walk_of(json_get(info, "midge_problems")); json_next(&w);)
        output_field("Problem",
                     cli_format("%.*s: It %.*s (%.*s). %.*s", CLI_S(json_get_text(w.value, "name")),
                                CLI_S(json_get_text(w.value, "text")),
                                CLI_S(json_get_text(w.value, "detail")),
                                CLI_S(json_get_text(w.value, "advice"))));
    for (struct json_walk w = json_walk_of(json_get(info, "midge_warnings")); json_next(&w);)
        output_field("Warning", json_get_text(w.value, ""));
    api_print_cluster(info);
}

/* Creates or updates the consumer. Returns the reply, which may hold an error. */
static slice put_consumer(slice config, const char *action)
{
    if (api_needs_midge(config))
        cli_fail(CLI_FAILED,
                 "%.*s: its midge. settings, such as ordering by key and dead letters, need a midge server",
                 CLI_S(consumer_label()));
    const slice reply = api_try_put_consumer(operand(0), operand(1), config, action);
    return backoff_rewrite_for_older_server(&config, reply)
               ? api_try_put_consumer(operand(0), operand(1), config, action)
               : reply;
}

static void note_mistakes(slice info, slice after)
{
    slice stream = flag_given("filter") || flag_given("config")
                       ? api_optional(api_subject(cli_format("STREAM.INFO.%s", operand(0))), SLICE_EMPTY)
                       : SLICE_EMPTY;
    mistakes_of_consumer(consumer_label(), info, after, json_get(stream, "config"), mistakes_server_stores);
}

static void print_result(slice info, const char *done)
{
    api_check(info, consumer_label());
    if (flag_on("json"))
        print_info(info);
    else
        output_line("Consumer %s > %s was %s", operand(0), operand(1), done);
}

static void run_add(void)
{
    slice config = with_flags(config_file_read_consumer_config(SLICE_LIT("{\"ack_policy\":\"explicit\"}")));
    slice in_file =
        json_get_text(config, json_get_text(config, "durable_name").len > 0 ? "durable_name" : "name");
    if (operand(1) == NULL && in_file.len == 0)
        cli_fail(CLI_USAGE, "usage: midge consumer add STREAM CONSUMER");
    if (operand(1) == NULL)
        operand_add(cli_str(in_file));
    slice name = json_of_text(slice_str(operand_name(1, "consumer")));
    config =
        json_set(json_set(config, "name", name), "durable_name", flag_on("ephemeral") ? SLICE_EMPTY : name);
    operand_name(0, "stream");
    print_result(put_consumer(metadata_apply_pin_option(config), "create"), "created");
    mistakes_of_ack_wait(consumer_label(), config, config);
    note_mistakes(SLICE_EMPTY, config);
}

/* Returns the info of the consumer's stream, or an empty slice if the user may not read it. */
static slice optional_stream_info(void)
{
    slice info =
        api_optional(api_subject(cli_format("STREAM.INFO.%s", operand_name(0, "stream"))), SLICE_EMPTY);
    return api_error(info) == 0 ? info : SLICE_EMPTY;
}

/* Returns the risks of the changes. If the caller has no `stream` info, that is requested only if the filter
 * narrows, so other edits need no permission for it. */
static struct risks risks_of(const struct config_changes *changes, slice info, slice stream)
{
    if (stream.len == 0 && risks_filter_narrows(changes))
        stream = api_call(consumer_label(), cli_format("STREAM.INFO.%s", operand(0)), SLICE_EMPTY);
    return risks_of_consumer(changes, info, json_get_text(stream, "config.retention"));
}

/* Fails if a flag has removed a `midge.` key from `given`, so that `after` lacks it, but `stored` has it with
 * the same value. If the stream gives it another value, that is a change, and gets a warning. */
static void check_removals(slice given, slice after, slice stored)
{
    const struct json_index sent = json_index_of(json_get(after, "metadata")),
                            kept = json_index_of(json_get(stored, "metadata"));
    for (struct json_walk w = json_walk_of(json_get(given, "metadata")); json_next(&w);) {
        slice value = json_index_get(&kept, w.key);
        if (!slice_starts(w.key, SLICE_LIT("midge.")) || json_index_get(&sent, w.key).len > 0 ||
            value.len == 0)
            continue;
        slice why = cli_format("%.*s: %.*s cannot be unset, because the stream's metadata sets it: remove it "
                               "there first, or leave this consumer out of the stream's midge.consumers",
                               CLI_S(consumer_label()), CLI_S(w.key));
        if (slice_eq(json_get_text(value, ""), json_get_text(w.value, "")))
            cli_fail(CLI_FAILED, "%.*s", CLI_S(why));
        cli_note("warning: %.*s", CLI_S(why));
    }
}

static void run_edit(void)
{
    slice info = consumer_api_request("INFO", SLICE_EMPTY), before = json_get(info, "config"),
          given = metadata_keep_omitted_settings(before, config_file_read_consumer_config(before)),
          after = metadata_apply_pin_option(with_flags(given));
    if (flag_given("wait") && json_get(after, "backoff").len > strlen("[]") && !flag_given("backoff"))
        cli_fail(CLI_USAGE, "%.*s has a backoff, which replaces --wait: change --backoff",
                 CLI_S(consumer_label()));
    slice expected = after, stream = SLICE_EMPTY;
    bool removes = metadata_first_changed_setting(after, before).len > 0;
    if (removes && !api_is_go_server())
        stream = optional_stream_info();
    if (stream.len > 0) {
        expected = config_inherit(json_get(stream, "config"), after);
        check_removals(given, after, expected);
    }
    struct config_changes changes =
        config_compare(&(struct config_kind){.is_consumer = true}, before, expected);
    if (!config_note_changes(&changes)) {
        if (flag_on("json") && !flag_on("dry-run"))
            print_info(info);
        return;
    }
    if (flag_on("dry-run"))
        config_check_update(&(struct config_kind){.is_consumer = true}, &changes, consumer_label());
    if (flag_on("dry-run") || !question_is_skipped()) {
        struct risks risks = risks_of(&changes, info, stream);
        if (flag_on("dry-run")) {
            risks_warn(&risks, consumer_label());
            note_mistakes(info, after);
            return;
        }
        for (bool asks = true; asks && risks_confirm(&risks, "change", consumer_label(), RISKS_STOP);) {
            const struct risks confirmed = risks;
            risks = risks_of(&changes, api_check_unchanged(operand(0), operand(1), before), stream);
            asks = risks_exceed_confirmed(&confirmed, &risks, consumer_label());
        }
    }
    slice updated = put_consumer(metadata_blank_removed_settings(before, after), "update");
    print_result(updated, "updated");
    if (stream.len == 0) /* Without the stream's info, only the reply shows an inherited setting. */
        check_removals(given, after, json_get(updated, "config"));
    note_mistakes(info, after);
}

static void run_info(void)
{
    print_info(consumer_api_request("INFO", SLICE_EMPTY));
}

/* Returns the consumer's state for a list. That has the names of its problems, if it has any. */
static slice state_of(slice info)
{
    struct json_list states = json_list_new();
    if (json_get_bool(info, "paused"))
        json_list_add(&states, SLICE_LIT("\"paused\""));
    for (struct json_walk w = json_walk_of(json_get(info, "midge_problems")); json_next(&w);)
        json_list_add(&states, json_get(w.value, "name"));
    return states.count > 0 ? json_get_list(json_list_end(&states), "")
                            : slice_str(json_get(info, "midge_stuck").len > 0 ? "redelivering" : "active");
}

static void run_ls(void)
{
    const char *stream = operand_name(0, "stream");
    slice what = cli_format("stream %s", stream);
    /* In a cluster only this request fails for an unknown stream. */
    slice names = api_list(what, cli_format("CONSUMER.NAMES.%s", stream), SLICE_LIT("{}"), "consumers");
    if (flag_on("json")) {
        json_print(names);
        return;
    }
    if (flag_on("names")) {
        for (struct json_walk w = json_walk_of(names); json_next(&w);)
            output_line("%.*s", CLI_S(json_get_text(w.value, "")));
        return;
    }
    struct output_table t = output_table_of("NAME,DELIVERY,ACK FLOOR,WITHOUT ACK,UNPROCESSED,STATE");
    for (struct json_walk w = json_walk_of(
             api_list(what, cli_format("CONSUMER.LIST.%s", stream), SLICE_LIT("{}"), "consumers"));
         json_next(&w);)
        output_table_add(
            &t,
            (slice[]){json_get_text(w.value, "name"),
                      slice_str(json_get_text(w.value, "config.deliver_subject").len > 0 ? "push" : "pull"),
                      output_count(json_get_int(w.value, "ack_floor.stream_seq")),
                      output_count(json_get_int(w.value, "num_ack_pending")),
                      output_count(json_get_int(w.value, "num_pending")), state_of(w.value)});
    output_table_print(&t, "No consumers");
}

/* Prints a pulled message and acknowledges it as the flags say. The output is flushed before the ack, so a
 * failed write loses nothing. */
static void print_and_ack(const struct puller *puller, const struct nats_message *m)
{
    const bool acks = !slice_eq_str(json_get_text(puller->config, "ack_policy"), "none");
    struct codec_ack_reply place = {.delivered = 0};
    slice payload = translate(m->subject, m->payload);
    if (translate_has_failed())
        cli_fail(CLI_FAILED, "the message was not acknowledged");
    codec_ack_reply_read(m->reply, &place);
    if (flag_on("json")) {
        message_print_json(json_set(message_format_json(m, payload, &place), "deliveries",
                                    json_of_int((int64_t)place.delivered)));
    } else if (flag_on("raw")) {
        output_raw(payload);
        output_raw(SLICE_LIT("\n"));
    } else {
        printf("[%llu] ", (unsigned long long)place.stream_seq);
        output_escaped(stdout, m->subject, false);
        output_line(", delivery %llu, %llu more", (unsigned long long)place.delivered,
                    (unsigned long long)place.pending);
        output_message(m->headers, payload);
    }
    output_flush();
    puller_sleep(flag_number("wait", 0));
    if (!acks || (flag_number("ack", 1) == 0 && !flag_on("nak") && !flag_on("term")))
        return;
    slice ack = slice_str(flag_on("term") ? "+TERM" : flag_on("nak") ? "-NAK" : "+ACK");
    if (!puller_ack(m, SLICE_EMPTY, ack))
        cli_fail(CLI_NO_REPLY, "the ack was not confirmed, so the message may be delivered again");
}

static void run_next(void)
{
    if (flag_on("ack") + flag_on("nak") + flag_on("term") > 1)
        cli_fail(CLI_USAGE, "--ack, --nak and --term exclude each other");
    struct puller puller = puller_open_for_consumer();
    const int64_t count = flag_number("count", 1);
    for (int64_t n = 0; n < count || count < 0; n++) {
        struct arena *outer = cli_scope_begin();
        struct nats_message m;
        if (!puller_next(&puller, &m))
            cli_fail(CLI_NO_REPLY, "%.*s: no message within %.*s", CLI_S(consumer_label()),
                     CLI_S(output_duration(puller.wait)));
        print_and_ack(&puller, &m);
        cli_scope_end(outer);
    }
    puller_close();
}

static void run_pause(void)
{
    int64_t ns;
    slice text = slice_str(operand(2));
    slice until = duration_read(text, &ns) ? json_of_time(ns) : json_of_text(text);
    if (!duration_read(text, &ns) && strchr(operand(2), 'T') == NULL)
        cli_fail(CLI_USAGE, "UNTIL must be a duration such as 2h or a time such as 2030-01-31T08:00:00Z");
    slice reply = consumer_api_request("PAUSE", json_set(SLICE_LIT("{}"), "pause_until", until));
    if (!json_get_bool(reply, "paused"))
        cli_fail(CLI_FAILED, "%.*s is not paused, because that time has passed", CLI_S(consumer_label()));
    output_line("Consumer %s > %s is paused until %.*s", operand(0), operand(1),
                CLI_S(output_time(json_get_text(reply, "pause_until"))));
}

static void run_resume(void)
{
    consumer_api_request("PAUSE", SLICE_EMPTY);
    output_line("Consumer %s > %s was resumed", operand(0), operand(1));
}

/* Returns the sequence of the first message stored at --time or later, or else the stream's next sequence. */
static int64_t find_sequence_for_time_flag(void)
{
    const slice text = slice_str(flag_text("time")), what = cli_format("stream %s", operand(0));
    struct js_time parsed;
    int64_t ago;
    const bool is_duration = duration_read(text, &ago) && ago >= 0;
    if (flag_given("sequence"))
        cli_fail(CLI_USAGE, "--sequence and --time exclude each other");
    if (!is_duration && !js_time_read(text, &parsed))
        cli_fail(CLI_USAGE, "--time takes a time such as 2030-01-31T08:00:00Z or a duration such as 2h");
    /* Read the stream's last sequence first, so that a message which arrives meanwhile is not skipped. */
    const slice stream = api_call(what, cli_format("STREAM.INFO.%s", operand(0)), SLICE_EMPTY);
    /* The Go server misreads a time beyond the range of its clock. */
    if (!is_duration && js_time_ns(parsed) == INT64_MAX)
        return api_sum(json_get_int(stream, "state.last_seq"), 1);
    if (!is_duration && js_time_ns(parsed) <= 0)
        return json_get_int(stream, "state.first_seq") > 0 ? json_get_int(stream, "state.first_seq") : 1;
    const slice reply = api_try(cli_format("STREAM.MSG.GET.%s", operand(0)),
                                json_set(SLICE_LIT("{\"next_by_subj\":\">\"}"), "start_time",
                                         is_duration ? json_of_time(-ago) : json_of_text(text)));
    return api_error(reply) == API_NO_MESSAGE ? api_sum(json_get_int(stream, "state.last_seq"), 1)
                                              : json_get_int(api_check(reply, what), "message.seq");
}

static void run_reset(void)
{
    /* Check that the consumer exists, because a reset of an unknown consumer gets no reply. */
    slice info = consumer_api_request("INFO", SLICE_EMPTY);
    const int64_t seq = flag_given("time") ? find_sequence_for_time_flag() : flag_number("sequence", 0);
    const struct risks risks = risks_of_reset(info, optional_stream_info(), seq);
    risks_confirm_always(
        &risks, consumer_label(),
        cli_format("reset %.*s, which forgets its acks or skips messages", CLI_S(consumer_label())));
    slice reply = consumer_api_request(
        "RESET", json_set(SLICE_LIT("{}"), "seq", seq != 0 ? json_of_int(seq) : SLICE_EMPTY));
    output_line("Consumer %s > %s goes on at message %lld", operand(0), operand(1),
                (long long)json_get_int(reply, "reset_seq"));
}

static void run_unpin(void)
{
    const slice info = consumer_api_request("INFO", SLICE_EMPTY);
    struct json_walk groups = json_walk_of(json_get(info, "config.priority_groups"));
    if (!json_next(&groups) || !slice_eq_str(json_get_text(info, "config.priority_policy"), "pinned_client"))
        cli_fail(CLI_FAILED, "%.*s does not have the priority policy pinned_client", CLI_S(consumer_label()));
    consumer_api_request("UNPIN",
                         json_set(SLICE_LIT("{}"), "group",
                                  operand(2) != NULL ? json_of_text(slice_str(operand(2))) : groups.value));
    output_line("Consumer %s > %s was unpinned", operand(0), operand(1));
}

/* Fails unless the server is midge and has the consumer. Returns the consumer's info. */
static slice need_midge(void)
{
    slice info = consumer_api_request("INFO", SLICE_EMPTY); /* An unknown consumer would have no responder. */
    if (!slice_eq_str(connection_info()->go, "midge"))
        cli_fail(CLI_FAILED, "%.*s: dead letters need a midge server", CLI_S(consumer_label()));
    return info;
}

/* Returns the request body with the value of --key. The empty key is a key like any other: only a request
 * without the member means all keys. */
static slice keyed_request(void)
{
    slice request = flags_apply(SLICE_LIT("{}"));
    return flag_given("key") ? json_set(request, "key", json_of_text(slice_str(flag_only_text("key"))))
                             : request;
}

/* The server works on one request for two seconds at most, and its reply says where the next request
 * continues. */
static void run_redrive(void)
{
    int64_t most = flag_number("count", INT64_MAX), redriven = 0, left = 0, skipped = 0, held = 0;
    slice request = keyed_request(), reason = SLICE_EMPTY;
    if (most < 1)
        cli_fail(CLI_USAGE, "--count must be above 0");
    /* The server would take a sequence of 0 or an empty reason to mean all messages. */
    if (flag_number("start-seq", 1) < 1 || flag_number("end-seq", INT64_MAX) < flag_number("start-seq", 1))
        cli_fail(CLI_USAGE, "--start-seq must be above 0, and --end-seq must not be below it");
    if (flag_given("reason") && flag_text("reason")[0] == '\0')
        cli_fail(CLI_USAGE, "--reason must not be empty");
    need_midge();
    for (bool more = true; more && redriven < most;) {
        slice reply =
            api_try(cli_format("CONSUMER.REDRIVE.%s.%s", operand(0), operand(1)),
                    flag_given("count") ? json_set(request, "max", json_of_int(most - redriven)) : request);
        redriven = api_sum(redriven, json_get_int(reply, "redriven"));
        bool unnamed = json_get(reply, "stream").len > 0 && json_get_text(reply, "stream").len == 0;
        api_check(reply, unnamed ? cli_format("%.*s, without --from-stream (see also --from-domain)",
                                              CLI_S(consumer_label()))
                                 : cli_format("%.*s, after %lld dead letters", CLI_S(consumer_label()),
                                              (long long)redriven));
        skipped = api_sum(skipped, json_get_int(reply, "skipped"));
        held = api_sum(held, json_get_int(reply, "without_letter"));
        left = api_sum(left, json_get_int(reply, "left"));
        reason = json_get_int(reply, "left") > 0 ? json_get_text(reply, "left_reason") : reason;
        more = json_get_bool(reply, "more");
        request = json_set(request, "start_seq", json_get(reply, "next_seq"));
        request = json_set(request, "end_seq", json_get(reply, "end_seq"));
    }
    if (flag_on("json"))
        json_print(
            json_set(cli_format("{\"redriven\":%lld,\"left\":%lld}", (long long)redriven, (long long)left),
                     "skipped", skipped > 0 ? json_of_int(skipped) : SLICE_EMPTY));
    else
        output_line("Dead letters redriven to %s > %s: %lld", operand(0), operand(1), (long long)redriven);
    if (skipped > 0 && !flag_on("json"))
        output_line("Dead letters deleted because their jobs were acknowledged late: %lld",
                    (long long)skipped);
    output_flush();
    if (held > 0)
        cli_note(
            "warning: held messages that were not redriven, because their dead letters were deleted or have "
            "expired: %lld; release them, or add --without-letter",
            (long long)held);
    if (left > 0)
        cli_fail(CLI_FAILED, "dead letters that cannot be redriven: %lld; the last because: %.*s",
                 (long long)left, CLI_S(reason));
}

static void run_release(void)
{
    int64_t released = 0;
    slice request = keyed_request(), info = need_midge();
    const slice retention = json_get_text(optional_stream_info(), "config.retention");
    struct risks risks = risks_of_release(info, retention);
    for (bool asks = true; asks;) {
        const struct risks confirmed = risks;
        risks_confirm_always(&risks, consumer_label(),
                             cli_format("acknowledge the messages that %.*s holds", CLI_S(consumer_label())));
        if (question_is_skipped())
            break;
        risks = risks_of_release(consumer_api_request("INFO", SLICE_EMPTY), retention);
        asks = risks_exceed_confirmed(&confirmed, &risks, consumer_label());
    }
    for (bool more = true; more;) {
        slice reply = consumer_api_request("RELEASE", request);
        released = api_sum(released, json_get_int(reply, "released"));
        more = json_get_bool(reply, "more");
    }
    output_line("Messages released by %s > %s: %lld", operand(0), operand(1), (long long)released);
}

/* Returns the end of the confirmation prompt for a deletion, which names the messages that go with the
 * consumer. It is empty unless the stream has interest retention. */
static slice removed_with_consumer(void)
{
    slice info = question_is_skipped() ? SLICE_EMPTY : optional_stream_info();
    long long messages = json_get_int(info, "state.messages");
    if (!slice_eq_str(json_get_text(info, "config.retention"), "interest"))
        return SLICE_EMPTY;
    if (json_get_int(info, "state.consumer_count") != 1)
        return SLICE_LIT(", and remove the messages of its interest stream that no other consumer needs");
    return cli_format(", the last one of an interest stream, and remove the stream's %lld messages",
                      messages);
}

static void run_rm(void)
{
    slice what = consumer_label(), removed = removed_with_consumer();
    question_confirm("delete %.*s%.*s", CLI_S(what), CLI_S(removed));
    consumer_api_request("DELETE", SLICE_EMPTY);
    output_line("Consumer %s > %s was deleted", operand(0), operand(1));
}

const struct command consumer_commands[] = {
    {"add create new", "STREAM [CONSUMER]", run_add, config_flags, add_flags, "Create a consumer.", NULL},
    {"ls list report", "STREAM", run_ls, ls_flags, NULL, "List a stream's consumers.", NULL},
    {"info nfo", "STREAM CONSUMER", run_info, json_flags, NULL, "Show a consumer's configuration and state.",
     NULL},
    {"edit update", "STREAM CONSUMER", run_edit, config_flags, edit_flags,
     "Change a consumer's configuration.", NULL},
    {"next", "STREAM CONSUMER", run_next, next_flags, NULL, "Take the next message, and acknowledge it.",
     NULL},
    {"work", "STREAM CONSUMER PROGRAM...", run_work, work_flags, NULL,
     "Run a program for each message.\n"
     "Write -- before PROGRAM. It gets the payload as its standard input, and no shell is involved.\n"
     "Exit code 0 acknowledges the message, 65 gives it up, and any other has it delivered again.",
     NULL},
    {"pending", "STREAM CONSUMER", run_consumer_pending_command, pending_flags, NULL,
     "List the unfinished messages, and the workers that have them.", NULL},
    {"skip", "STREAM CONSUMER SEQUENCE", run_skip, skip_flags, NULL, "Count an unfinished message as done.",
     NULL},
    {"dead-letter", "STREAM CONSUMER SEQUENCE", run_dead_letter_command, skip_flags, dead_letter_flags,
     "Make an unfinished message a dead letter now.", NULL},
    {"pause", "STREAM CONSUMER UNTIL", run_pause, pause_flags, NULL,
     "Stop deliveries for a duration or until a time.", NULL},
    {"resume", "STREAM CONSUMER", run_resume, pause_flags, NULL, "End a pause.", NULL},
    {"reset", "STREAM CONSUMER", run_reset, reset_flags, NULL, "Move a consumer to another message.", NULL},
    {"unpin", "STREAM CONSUMER [GROUP]", run_unpin, pause_flags, NULL,
     "Let another client take the place of the pinned one.", NULL},
    {"redrive", "STREAM CONSUMER", run_redrive, redrive_flags, NULL, "Give a consumer its dead letters back.",
     NULL},
    {"release", "STREAM CONSUMER", run_release, release_flags, NULL,
     "Let stopped keys go on without their dead letters.", NULL},
    {"rm delete del", "STREAM CONSUMER", run_rm, force_flags, NULL, "Delete a consumer.", NULL},
    COMMANDS_END,
};
