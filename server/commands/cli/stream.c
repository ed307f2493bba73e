/* midge stream: creating, showing, changing and deleting streams. backup.c has backups. */
#include "base/array.h"
#include "jetstream/config/tier_settings.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/declare/config_file.h"
#include "server/commands/cli/declare/copies.h"
#include "server/commands/cli/gets.h"
#include "server/commands/cli/held.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/metadata.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/stream_change.h"
#include "server/commands/cli/translate.h"

#include <midge/duration.h>

enum { VIEW_COUNT = 10 };

static const struct flag config_flags[] = {
    {"subjects", FLAG_LIST, "LIST", "subjects", "the subjects that it stores (its name)"},
    {"description", FLAG_TEXT, "TEXT", "description", "a description"},
    {"storage", FLAG_CHOICE, "file|memory", "storage", "where the messages are kept (file)"},
    {"replicas", FLAG_NUMBER, "N", "num_replicas", "servers that keep a copy (1)"},
    {"retention", FLAG_CHOICE, "limits|interest|workqueue", "retention", "what removes a message (limits)"},
    {"discard", FLAG_CHOICE, "old|new", "discard", "which message gives way at a limit (old)"},
    {"discard-per-subject", FLAG_SWITCH, NULL, "discard_new_per_subject",
     "apply --discard new to each subject"},
    {"max-age", FLAG_DURATION, "DURATION", "max_age", "the age at which a message is removed"},
    {"max-bytes", FLAG_SIZE, "SIZE", "max_bytes", "bytes of all messages"},
    {"max-msgs", FLAG_NUMBER, "N", "max_msgs", "number of messages"},
    {"max-msgs-per-subject", FLAG_NUMBER, "N", "max_msgs_per_subject", "number of messages of one subject"},
    {"max-msg-size", FLAG_SIZE, "SIZE", "max_msg_size", "bytes of one message"},
    {"max-consumers", FLAG_NUMBER, "N", "max_consumers", "number of consumers"},
    {"dupe-window", FLAG_DURATION, "DURATION", "duplicate_window",
     "how long message IDs are remembered (2m)"},
    {"compression", FLAG_CHOICE, "none|s2", "compression", "compression of the files"},
    {"first-sequence", FLAG_NUMBER, "N", "first_seq", "the sequence of the first message"},
    {"cluster", FLAG_TEXT, "NAME", "placement.cluster", "place it in this cluster"},
    {"tag tags", FLAG_LIST, "LIST", "placement.tags", "place it on servers with these tags"},
    {"mirror", FLAG_TEXT, "STREAM", NULL, "mirror a stream: NAME, NAME@DOMAIN or its JSON"},
    {"source", FLAG_TEXT, "STREAM", NULL,
     "take the messages of a stream, named the same way; may be repeated"},
    {"republish-source", FLAG_TEXT, "SUBJECT", "republish.src",
     "publish the stored messages of this subject again"},
    {"republish-destination", FLAG_TEXT, "SUBJECT", "republish.dest", "... to this subject"},
    {"republish-headers", FLAG_SWITCH, NULL, "republish.headers_only", "... without their payloads"},
    {"transform-source", FLAG_TEXT, "SUBJECT", "subject_transform.src", "store the messages of this subject"},
    {"transform-destination", FLAG_TEXT, "SUBJECT", "subject_transform.dest", "... under this subject"},
    {"metadata", FLAG_PAIRS, "KEY=VALUE", "metadata", "set metadata; may be repeated"},
    {"tier-local-bytes", FLAG_SIZE, "SIZE", NULL, "keep this much on the disk, and the rest in the tier"},
    {"tier-local-age", FLAG_DURATION, "DURATION", NULL, "keep messages on the disk for this long"},
    {"tier-upload-interval", FLAG_DURATION, "DURATION", NULL,
     "upload a message after this time at most (5m)"},
    PIN_FLAG,
    {"tier", FLAG_SWITCH, NULL, NULL, "upload to the tier; --no-tier fetches the messages back"},
    {"ack", FLAG_DENIAL, NULL, "no_ack", "acknowledge publishes (on; --no-ack turns it off)"},
    {"allow-direct", FLAG_SWITCH, NULL, "allow_direct", "allow direct gets"},
    {"allow-mirror-direct", FLAG_SWITCH, NULL, "mirror_direct",
     "let a mirror answer its origin's direct gets"},
    {"allow-rollup", FLAG_SWITCH, NULL, "allow_rollup_hdrs", "allow the header Nats-Rollup"},
    {"allow-msg-ttl", FLAG_SWITCH, NULL, "allow_msg_ttl", "allow the header Nats-TTL"},
    {"subject-del-markers-ttl", FLAG_DURATION, "DURATION", "subject_delete_marker_ttl",
     "leave a marker for this long when max_age empties a subject"},
    {"persist-mode", FLAG_CHOICE, "default|async", "persist_mode",
     "async acknowledges a message before it is written"},
    {"allow-fast", FLAG_SWITCH, NULL, "allow_batched", "allow fast batches"},
    {"allow-batch", FLAG_SWITCH, NULL, "allow_atomic", "allow atomic batches"},
    {"allow-counter", FLAG_SWITCH, NULL, "allow_msg_counter", "make its subjects counters"},
    {"allow-schedules", FLAG_SWITCH, NULL, "allow_msg_schedules", "allow scheduled messages"},
    {"deny-delete", FLAG_SWITCH, NULL, "deny_delete", "refuse to delete messages; cannot be undone"},
    {"deny-purge", FLAG_SWITCH, NULL, "deny_purge", "refuse purges; cannot be undone"},
    {"config", FLAG_TEXT, "FILE", NULL, "start from this JSON configuration"},
    FLAG_JSON,
    FLAGS_END,
};

static const struct flag add_flags[] = {{"defaults", FLAG_SWITCH, NULL, NULL, NULL}, FLAG_FORCE, FLAGS_END};
static const struct flag seal_flags[] = {FLAG_FORCE, FLAG_JSON, FLAGS_END};
static const struct flag edit_flags[] = {
    {"dry-run", FLAG_SWITCH, NULL, NULL, "show the changes, and make none"}, FLAG_FORCE, FLAGS_END};
static const struct flag json_flags[] = {FLAG_JSON, FLAGS_END};
static const struct flag force_flags[] = {FLAG_FORCE, FLAGS_END};
static const struct flag ls_flags[] = {
    {"subject", FLAG_TEXT, "SUBJECT", "subject", "only streams that take this subject"},
    {"names n", FLAG_SWITCH, NULL, NULL, "print only the names"},
    {"all a", FLAG_SWITCH, NULL, NULL, "also the streams of buckets, object stores and MQTT"},
    FLAG_JSON,
    FLAGS_END,
};
static const struct flag view_flags[] = {
    {"id", FLAG_NUMBER, "SEQUENCE", NULL, "start at this message"},
    {"since", FLAG_DURATION, "DURATION", NULL, "start at the first message that is younger than this"},
    {"subject", FLAG_TEXT, "SUBJECT", NULL, "only messages of this subject"},
    {"count", FLAG_NUMBER, "N", NULL, "show N messages (10); -1 shows all"},
    {"raw r", FLAG_SWITCH, NULL, NULL, "print only payloads, unescaped"},
    {"json j", FLAG_SWITCH, NULL, NULL, "print a line of JSON for each message"},
    FLAG_TRANSLATE,
    FLAGS_END,
};
static const struct flag purge_flags[] = {
    {"subject", FLAG_TEXT, "SUBJECT", NULL, "only messages of this subject"},
    {"seq", FLAG_NUMBER, "SEQUENCE", "seq", "only messages before this one"},
    {"keep", FLAG_NUMBER, "N", "keep", "keep the last N messages"},
    FLAG_FORCE,
    FLAG_JSON,
    FLAGS_END,
};

static slice stream_label(const char *name)
{
    return cli_format("stream %s", name);
}

static slice info_of(const char *name)
{
    return api_call(stream_label(name), cli_format("STREAM.INFO.%s", name), SLICE_EMPTY);
}

/* Returns the configuration with the tier flags applied. A size of -1 or a duration of 0 removes its metadata
 * key. */
static slice with_tier(slice config)
{
    static const struct {
        const char *flag, *path;
        bool is_size;
    } keys[] = {{"tier-local-bytes", "metadata.midge.tier.local_bytes", true},
                {"tier-local-age", "metadata.midge.tier.local_age", false},
                {"tier-upload-interval", "metadata.midge.tier.upload_interval", false}};
    bool off = flag_given("tier") && !flag_on("tier");
    if (flag_on("tier") &&
        json_get_key(json_get(config, "metadata"), SLICE_LIT("midge.tier.upload_interval")).len == 0)
        config = json_set(config, keys[2].path, SLICE_LIT("\"5m\""));
    for (size_t i = 0; i < countof(keys); i++) {
        char text[CODEC_DURATION_TEXT];
        int64_t n = flag_number(keys[i].flag, -1);
        if (off && flag_given(keys[i].flag))
            cli_fail(CLI_USAGE, "--no-tier and --%s exclude each other", keys[i].flag);
        slice value = keys[i].is_size ? json_of_int(n) : slice_make(text, codec_duration_text(n, text));
        if (off || flag_given(keys[i].flag))
            config = json_set(config, keys[i].path,
                              n < (keys[i].is_size ? 0 : 1) ? SLICE_EMPTY : json_of_text(value));
    }
    return config;
}

static slice with_flags(slice config)
{
    config = flags_apply(copies_apply_mirror_and_source_flags(config, ""));
    /* The server would put the stream's name in place of an empty list. */
    if (flag_given("subjects") && json_get_list(config, "subjects").len == 0 &&
        json_get(config, "sources").len + json_get(config, "mirror").len == 0)
        cli_fail(CLI_USAGE, "--subjects may be empty only for a stream with sources or a mirror");
    return with_tier(stream_fit_window(config, "max-age"));
}

static void print_origin(const char *label, slice origin)
{
    slice error = json_get_text(origin, "error.description"), api = json_get_text(origin, "external.api");
    slice problem = error.len > 0 ? error : json_get_text(origin, "midge_problem");
    output_field(label,
                 cli_format("%.*s%s%.*s, lag %lld%s%.*s", CLI_S(json_get_text(origin, "name")),
                            api.len > 0 ? " at " : "", CLI_S(api), (long long)json_get_int(origin, "lag"),
                            problem.len > 0 ? ", " : "", CLI_S(problem)));
}

static void print_tier(slice tier)
{
    if (tier.len == 0)
        return;
    output_field("Tier", cli_format("%.*s, uploaded up to sequence %lld", CLI_S(json_get_text(tier, "state")),
                                    (long long)json_get_int(tier, "uploaded_seq")));
    output_field("Bytes on disk", output_size(json_get_int(tier, "local_bytes")));
    output_field("Bytes only in tier", output_size(json_get_int(tier, "remote_bytes")));
    output_field("Bytes to upload", output_size(json_get_int(tier, "pending_bytes")));
    output_field("Upload lag",
                 output_duration(json_get_int(tier, "upload_lag") / NS_PER_SECOND * NS_PER_SECOND));
    output_field("Tier access", json_get(tier, "read_only").len > 0 ? SLICE_LIT("read-only") : SLICE_EMPTY);
    output_field("Tier problem", json_get_text(tier, "problem"));
}

static void print_mapping(const char *label, slice mapping)
{
    slice from = json_get_text(mapping, "src");
    if (mapping.len > 0)
        output_field(label, cli_format("%.*s to %.*s%s", CLI_S(from.len > 0 ? from : SLICE_LIT(">")),
                                       CLI_S(json_get_text(mapping, "dest")),
                                       json_get_bool(mapping, "headers_only") ? ", headers only" : ""));
}

/* Prints the settings that most streams do not have. */
static void print_optional_settings(slice c)
{
    int64_t size = json_get_int(c, "max_msg_size"), consumers = json_get_int(c, "max_consumers"),
            marker = json_get_int(c, "subject_delete_marker_ttl");
    slice compression = json_get_text(c, "compression");
    output_field("Maximum message", size > 0 ? output_size(size) : SLICE_EMPTY);
    output_field("Maximum consumers", consumers > 0 ? output_count(consumers) : SLICE_EMPTY);
    output_field("Marker TTL", marker > 0 ? output_duration(marker) : SLICE_EMPTY);
    output_field("Compression", slice_eq_str(compression, "none") ? SLICE_EMPTY : compression);
    output_field("Persist mode", json_get_text(c, "persist_mode"));
    output_field("Placement cluster", json_get_text(c, "placement.cluster"));
    output_field("Placement tags", json_get_list(c, "placement.tags"));
    print_mapping("Transform", json_get(c, "subject_transform"));
    print_mapping("Republish", json_get(c, "republish"));
    output_field("Options", json_true_members(c));
}

static void print_info(slice info)
{
    slice c = json_get(info, "config"), s = json_get(info, "state");
    int64_t age = json_get_int(c, "max_age");
    if (flag_on("json")) {
        json_print(json_set(info, "type", SLICE_EMPTY));
        return;
    }
    output_line("Stream %.*s", CLI_S(json_get_text(c, "name")));
    output_field("Description", json_get_text(c, "description"));
    output_field("Subjects", json_get_list(c, "subjects"));
    output_field("Storage", json_get_text(c, "storage"));
    output_field("Replicas", output_count(json_get_int(c, "num_replicas")));
    output_field("Retention", json_get_text(c, "retention"));
    output_field("Discard", json_get_text(c, "discard"));
    output_field("Maximum messages", output_count(json_get_int(c, "max_msgs")));
    output_field("Maximum per subject", output_count(json_get_int(c, "max_msgs_per_subject")));
    output_field("Maximum bytes", output_size(json_get_int(c, "max_bytes")));
    output_field("Maximum age", age > 0 ? output_duration(age) : SLICE_LIT("unlimited"));
    output_field("Duplicate window", output_duration(json_get_int(c, "duplicate_window")));
    print_optional_settings(c);
    output_field("Sealed", slice_str(json_get_bool(c, "sealed") ? "yes" : ""));
    api_print_metadata(c);
    output_field("Created", output_time(json_get_text(info, "created")));
    output_field("Messages", output_count(json_get_int(s, "messages")));
    output_field("Bytes", output_size(json_get_int(s, "bytes")));
    output_field("First sequence", output_count(json_get_int(s, "first_seq")));
    output_field("Last sequence", output_count(json_get_int(s, "last_seq")));
    output_field("Last message", output_time(json_get_text(s, "last_ts")));
    output_field("Consumers", output_count(json_get_int(s, "consumer_count")));
    print_tier(json_get(s, "midge_tier"));
    if (json_get(info, "mirror").len > 0)
        print_origin("Mirror of", json_get(info, "mirror"));
    for (struct json_walk w = json_walk_of(json_get(info, "sources")); json_next(&w);)
        print_origin("Source", w.value);
    api_print_cluster(info);
}

static void print_result(slice info, const char *done)
{
    if (info.len > 0 && flag_on("json"))
        print_info(info);
    else if (info.len > 0)
        output_line("Stream %.*s was %s", CLI_S(json_get_text(info, "config.name")), done);
}

static slice with_name(slice config, const char *name)
{
    return json_set(config, "name", json_of_text(slice_str(name)));
}

static void run_add(void)
{
    slice config = with_flags(config_file_read_stream_config(SLICE_LIT("{}")));
    const char *name =
        operand(0) != NULL ? operand_name(0, "stream") : cli_str(json_get_text(config, "name"));
    if (name[0] == '\0')
        cli_fail(CLI_USAGE, "usage: midge stream add STREAM");
    print_result(stream_create(stream_label(name), with_name(config, name)), "created");
}

/* Returns the configuration that `stream copy` inherits from the original. --source and --mirror replace the
 * original's subjects, and its mirror or sources. */
static slice inherited_config(slice original)
{
    slice config = json_set(original, "metadata." TIER_RECOVER_KEY, SLICE_EMPTY);
    if (!flag_given("source") && (!flag_given("mirror") || flag_text("mirror")[0] == '\0'))
        return config;
    config = json_set(config, flag_given("source") ? "mirror" : "sources", SLICE_EMPTY);
    return json_set(config, "subjects", SLICE_EMPTY);
}

static void warn_of_inherited_denials(const char *name, slice config)
{
    static const char *const denials[][2] = {{"deny_delete", "deny-delete"}, {"deny_purge", "deny-purge"}};
    for (size_t i = 0; i < countof(denials); i++) {
        if (json_get_bool(config, denials[i][0]) && !flag_given(denials[i][1]) && !flag_given("config"))
            cli_note("warning: stream %s inherits %s, which cannot be turned off; --no-%s creates it without",
                     name, denials[i][0], denials[i][1]);
    }
}

/* Creates a stream with another's configuration. `sealed` is dropped, because a stream cannot be created
 * sealed. The subjects must differ, because two streams cannot share one. */
static void run_copy(void)
{
    const char *from = operand_name(0, "stream"), *name = operand_name(1, "stream");
    slice original = stream_config_undo_sealing(json_get(info_of(from), "config"));
    slice config = with_flags(config_file_read_stream_config(inherited_config(original)));
    bool copies = json_item_count(json_get(config, "sources")) > 0 || json_get(config, "mirror").len > 0;
    if (json_item_count(json_get(config, "subjects")) > 0 &&
        slice_eq(json_get(config, "subjects"), json_get(original, "subjects")))
        cli_fail(CLI_USAGE, "stream %s keeps its subjects, so give the copy others with --subjects", from);
    if (copies && json_get(config, "republish").len > 0 && !flag_given("republish-destination") &&
        !flag_given("config")) {
        cli_note(
            "warning: stream %s does not inherit republish, which would publish each copied message again; "
            "--republish-destination keeps it",
            name);
        config = json_set(config, "republish", SLICE_EMPTY);
    }
    if (copies && slice_eq_str(json_get_text(config, "retention"), "interest"))
        cli_note("warning: stream %s has interest retention and no consumer, so it drops what it copies; "
                 "--retention limits keeps the messages",
                 name);
    warn_of_inherited_denials(name, config);
    print_result(stream_create(stream_label(name), with_name(config, name)),
                 copies ? "created without consumers, and copies the messages of its origins"
                        : "created, without messages or consumers");
}

static void run_info(void)
{
    print_info(info_of(operand_name(0, "stream")));
}

static bool is_internal(slice name)
{
    return slice_starts(name, SLICE_LIT("KV_")) || slice_starts(name, SLICE_LIT("OBJ_")) ||
           slice_starts(name, SLICE_LIT("$MQTT_"));
}

static void run_ls(void)
{
    slice filter = flags_apply(SLICE_LIT("{}"));
    struct codec_out out = cli_buffer();
    struct codec_json_writer all = codec_json_writer_on(&out);
    if (flag_on("names") || flag_on("json")) { /* With --json, the `nats` tool also prints only the names. */
        slice names = api_list(SLICE_LIT("streams"), SLICE_LIT("STREAM.NAMES"), filter, "streams");
        codec_json_array(&all);
        for (struct json_walk w = json_walk_of(names); json_next(&w);) {
            slice name = json_get_text(w.value, "");
            if (is_internal(name) && !flag_on("all"))
                continue;
            codec_json_raw(&all, w.value);
            if (!flag_on("json"))
                output_line("%.*s", CLI_S(name));
        }
        codec_json_array_end(&all);
        if (flag_on("json"))
            json_print(codec_out_slice(&out));
        return;
    }
    struct output_table t = output_table_of("NAME,SUBJECTS,REPLICAS,MESSAGES,SIZE,CONSUMERS,LAST MESSAGE");
    for (struct json_walk w =
             json_walk_of(api_list(SLICE_LIT("streams"), SLICE_LIT("STREAM.LIST"), filter, "streams"));
         json_next(&w);) {
        slice s = w.value, name = json_get_text(s, "config.name");
        if (flag_on("all") || !is_internal(name))
            output_table_add(&t, (slice[]){name, json_get_list(s, "config.subjects"),
                                           output_count(json_get_int(s, "config.num_replicas")),
                                           output_count(json_get_int(s, "state.messages")),
                                           output_size(json_get_int(s, "state.bytes")),
                                           output_count(json_get_int(s, "state.consumer_count")),
                                           output_time(json_get_text(s, "state.last_ts"))});
    }
    output_table_print(&t, "No streams");
}

static slice payload_of(slice message)
{
    return translate(json_get_text(message, "subject"), json_get_bytes(message, "data"));
}

static void print_stored(slice message)
{
    slice payload = payload_of(message);
    if (flag_on("json") && flag_given("translate"))
        message = json_set(message, "data", json_of_bytes(payload));
    if (flag_on("json") || flag_on("raw")) {
        output_raw(flag_on("json") ? message : payload);
        output_raw(SLICE_LIT("\n"));
        return;
    }
    printf("[%lld] ", (long long)json_get_int(message, "seq"));
    output_escaped(stdout, json_get_text(message, "subject"), false);
    output_line(" at %.*s", CLI_S(output_time(json_get_text(message, "time"))));
    output_message(json_get_bytes(message, "hdrs"), payload);
}

/* Prints messages in batches, until `count` are shown or a batch is empty. Returns the new value of
 * `shown`. */
static int64_t view_batches(struct gets *g, int64_t shown, int64_t count)
{
    for (size_t found = 1; found > 0 && shown != count;) {
        struct arena *outer = cli_scope_begin();
        slice *messages;
        found = gets_next(g, count < 0 || count - shown > INT32_MAX ? INT32_MAX : (size_t)(count - shown),
                          &messages);
        for (size_t i = 0; i < found; i++, shown++)
            print_stored(messages[i]);
        cli_scope_end(outer);
    }
    return shown;
}

/* Returns the message that the request selects, or an empty slice if there is none. */
static slice get_stream_message_or_empty(const char *name, slice request)
{
    const slice reply = api_try(cli_format("STREAM.MSG.GET.%s", name), request);
    return api_error(reply) == API_NO_MESSAGE ? SLICE_EMPTY
                                              : json_get(api_check(reply, stream_label(name)), "message");
}

/* Uses message gets, which remove nothing from a work queue. The first get finds the start and reports
 * errors. The view ends at the last message that existed when it began. Otherwise a view of a stream of API
 * audit events would never end, because a failed get adds such an event. */
static void run_view(void)
{
    const char *name = operand_name(0, "stream");
    slice filter = connection_subject(flag_given("subject") ? flag_only_text("subject") : ">", true);
    slice request = json_set(SLICE_LIT("{}"), "next_by_subj", json_of_text(filter));
    int64_t seq = flag_number("id", 1), count = flag_number("count", VIEW_COUNT), shown = 0;
    if (operand(1) != NULL)
        count = operand_number(1, "COUNT");
    connection_enable_reconnect(); /* The server closes the connection while a pager blocks the output. */
    const int64_t last = gets_request_last_sequence(name, filter, stream_label(name));
    for (bool more = last > 0; more && seq <= last;) {
        struct arena *outer = cli_scope_begin();
        const slice message = get_stream_message_or_empty(
            name, shown == 0 && flag_given("since")
                      ? json_set(request, "start_time", json_of_time(-flag_number("since", 0)))
                      : json_set(request, "seq", json_of_int(seq > 0 ? seq : 1)));
        more = message.len > 0 && json_get_int(message, "seq") <= last;
        if (more) {
            seq = api_sum(json_get_int(message, "seq"), 1);
            more = shown++ != count;
            if (more)
                print_stored(message);
            else
                cli_note("more messages follow; --id %lld shows them", (long long)seq - 1);
        }
        struct gets batches = {
            .stream = name, .filter = filter, .next = seq, .last = last, .largest = message.len};
        cli_scope_end(outer);
        if (more) {
            shown = view_batches(&batches, shown, count);
            seq = batches.next;
        }
    }
    if (shown == 0)
        cli_note("no messages");
}

static void run_get(void)
{
    const char *name = operand_name(0, "stream");
    if ((operand(1) != NULL) == flag_given("last-for"))
        cli_fail(CLI_USAGE, "name a SEQUENCE or --last-for");
    slice request = operand(1) != NULL
                        ? json_set(SLICE_LIT("{}"), "seq", json_of_int(operand_number(1, "SEQUENCE")))
                        : flags_apply(SLICE_LIT("{}"));
    slice message =
        json_get(api_call(stream_label(name), cli_format("STREAM.MSG.GET.%s", name), request), "message");
    if (flag_on("raw") && !flag_on("json"))
        output_raw(payload_of(message));
    else
        print_stored(message);
}

static void run_rmm(void)
{
    enum { API_SEQUENCE_NOT_FOUND = 10043 };
    const char *name = operand_name(0, "stream");
    long long seq = operand_number(1, "SEQUENCE");
    const struct held_job job = held_find_original_of_dead_letter(name, seq);
    question_confirm("delete message %lld of stream %s%s", seq, name,
                     job.seq > 0 ? ", and release the job of this dead letter if it is held" : "");
    slice reply = api_try(cli_format("STREAM.MSG.DELETE.%s", name), cli_format("{\"seq\":%lld}", seq));
    slice why = json_get_text(reply, "error.description");
    if (api_error(reply) == API_SEQUENCE_NOT_FOUND || slice_eq_str(why, "stream store EOF") ||
        slice_eq_str(why, "no message found"))
        cli_fail(CLI_NOT_FOUND, "stream %s has no message %lld", name, seq);
    api_check(reply, stream_label(name));
    output_line("Message %lld of stream %s was deleted", seq, name);
    if (job.seq > 0)
        held_send_release_request(job);
}

static void run_edit(void)
{
    const char *name = operand_name(0, "stream");
    slice info = info_of(name),
          given = metadata_keep_omitted_settings(json_get(info, "config"),
                                                 config_file_read_stream_config(json_get(info, "config"))),
          updated = stream_send_update(stream_label(name), info, with_name(with_flags(given), name));
    print_result(updated.len == 0 && flag_on("json") && !flag_on("dry-run") ? info : updated, "updated");
}

static void run_seal(void)
{
    const char *name = operand_name(0, "stream");
    slice info = info_of(name), config = json_get(info, "config");
    if (!json_get_bool(config, "sealed")) {
        question_confirm("seal stream %s with its %lld messages, which cannot be undone", name,
                         (long long)json_get_int(info, "state.messages"));
        api_check_unchanged(name, NULL, config);
        info = api_call(stream_label(name), cli_format("STREAM.UPDATE.%s", name),
                        json_set(config, "sealed", SLICE_LIT("true")));
    }
    print_result(info, "sealed");
}

/* Returns a text such as "its 12 messages" for a prompt. The number is left out if the user may not read the
 * stream's info, or no prompt will be shown. */
static const char *describe_message_count(const char *name)
{
    slice info = question_is_skipped() || !question_has_terminal()
                     ? SLICE_EMPTY
                     : api_optional(api_subject(cli_format("STREAM.INFO.%s", name)), SLICE_EMPTY);
    return json_get(info, "state").len == 0
               ? "its messages"
               : cli_str(cli_format("its %lld messages", (long long)json_get_int(info, "state.messages")));
}

/* Returns a text such as " on subject a.b except the last 5", or an empty one if the purge takes all. */
static const char *purge_selection(slice request)
{
    slice subject = json_get_text(request, "filter"), seq = json_get(request, "seq"),
          keep = json_get(request, "keep");
    return cli_str(cli_format("%s%.*s%s%.*s%s%.*s", subject.len > 0 ? " on subject " : "", CLI_S(subject),
                              seq.len > 0 ? " before sequence " : "", CLI_S(seq),
                              keep.len > 0 ? " except the last " : "", CLI_S(keep)));
}

static void run_purge(void)
{
    const char *name = operand_name(0, "stream");
    slice request = flags_apply(SLICE_LIT("{}"));
    if (flag_number("seq", 1) <= 0 || flag_number("keep", 0) < 0) /* the server reads a `seq` of 0 as "all" */
        cli_fail(CLI_USAGE, "--seq must be above 0, and --keep must not be negative");
    if (flag_given("subject"))
        request =
            json_set(request, "filter", json_of_text(connection_subject(flag_only_text("subject"), true)));
    if (slice_eq_str(request, "{}"))
        question_confirm("purge stream %s of all %s", name, describe_message_count(name));
    else
        question_confirm("purge all messages%s from stream %s", purge_selection(request), name);
    slice reply = api_call(stream_label(name), cli_format("STREAM.PURGE.%s", name), request);
    if (flag_on("json"))
        json_print(json_set(reply, "type", SLICE_EMPTY));
    else
        output_line("Purged %lld messages of stream %s", (long long)json_get_int(reply, "purged"), name);
}

static void run_rm(void)
{
    const char *name = operand_name(0, "stream");
    question_confirm("delete stream %s with %s and its consumers", name, describe_message_count(name));
    api_call(stream_label(name), cli_format("STREAM.DELETE.%s", name), SLICE_EMPTY);
    output_line("Stream %s was deleted", name);
}

static const struct flag get_flags[] = {
    {"last-for S", FLAG_TEXT, "SUBJECT", "last_by_subj", "the last message of this subject"},
    {"raw r", FLAG_SWITCH, NULL, NULL, "print only the payload, unescaped and without a newline"},
    FLAG_TRANSLATE,
    FLAG_JSON,
    FLAGS_END,
};

static const struct flag other_config_flags[] = {
    {"config", FLAG_TEXT, "FILE", NULL, "use this JSON configuration instead of the backup's"},
    FLAG_FORCE,
    FLAGS_END,
};

const struct command stream_commands[] = {
    {"add create new", "[STREAM]", run_add, config_flags, add_flags, "Create a stream.", NULL},
    {"ls list l", "", run_ls, ls_flags, NULL, "List the streams.", NULL},
    {"report", "", run_stream_report, stream_report_flags, NULL,
     "Compare the streams' sizes, replicas and lag.", NULL},
    {"subjects subj", "STREAM [FILTER]", run_stream_subjects, stream_subjects_flags, NULL,
     "Count the messages of each subject.", NULL},
    {"info nfo i", "STREAM", run_info, json_flags, NULL, "Show a stream's configuration and state.", NULL},
    {"view", "STREAM [COUNT]", run_view, view_flags, NULL, "Show messages without consuming them.", NULL},
    {"get", "STREAM [SEQUENCE]", run_get, get_flags, NULL, "Show one message.", NULL},
    {"edit update", "STREAM", run_edit, config_flags, edit_flags, "Change a stream's configuration.", NULL},
    {"copy cp", "STREAM NEW_STREAM", run_copy, config_flags, add_flags,
     "Create a stream with the configuration of another.\nIt copies no messages, unless you add --source "
     "STREAM.",
     NULL},
    {"seal", "STREAM", run_seal, seal_flags, NULL, "Make a stream read-only for good.", NULL},
    {"purge", "STREAM", run_purge, purge_flags, NULL, "Delete a stream's messages.", NULL},
    {"rmm", "STREAM SEQUENCE", run_rmm, force_flags, NULL, "Delete and erase one message.", NULL},
    {"rm delete del", "STREAM", run_rm, force_flags, NULL, "Delete a stream.", NULL},
    {"backup", "STREAM DIRECTORY", run_backup, backup_flags, NULL, "Back a stream up, with its consumers.",
     NULL},
    {"verify", "DIRECTORY", run_verify_backup, NULL, NULL, "Check a backup, without a server.", NULL},
    {"restore", "DIRECTORY", run_restore, restore_flags, other_config_flags, "Create a stream from a backup.",
     NULL},
    COMMANDS_END,
};
