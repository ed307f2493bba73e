/* What `midge trace` says about a stream and its consumers. */
#include "server/commands/cli/api.h"
#include "server/commands/cli/declare/subjects.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/pending.h"
#include "server/commands/cli/trace_private.h"

#include <midge/subject.h>

enum { CONSUMERS_MAX = 1024, DETAILED_MAX = 20, OTHERS_SHOWN = 10, RECORD_BYTES = 30 };

static void warn(struct json_list *warnings, slice text)
{
    json_list_add(warnings, json_of_text(text));
}

/* Returns why the stream refuses a message of this size, as far as its info shows that, or an empty slice. */
static slice predict_refusal_reason(slice info, size_t size)
{
    const slice c = json_get(info, "config");
    const long long max_msgs = json_get_int(c, "max_msgs"), max_size = json_get_int(c, "max_msg_size");
    if (json_get_bool(c, "sealed"))
        return SLICE_LIT("it is sealed");
    if (max_size > 0 && (long long)size > max_size)
        return cli_format("the message exceeds max_msg_size (%lld bytes)", max_size);
    /* With a per-subject limit or interest retention, a full stream may still accept the message. */
    if (slice_eq_str(json_get_text(c, "discard"), "new") && max_msgs > 0 &&
        json_get_int(info, "state.messages") >= max_msgs && json_get_int(c, "max_msgs_per_subject") <= 0 &&
        !slice_eq_str(json_get_text(c, "retention"), "interest"))
        return cli_format("it has reached max_msgs (%lld)", max_msgs);
    return SLICE_EMPTY;
}

static bool has_room(slice c)
{
    return !slice_eq_str(json_get_text(c, "discard"), "new") ||
           (json_get_int(c, "max_msgs") <= 0 && json_get_int(c, "max_bytes") <= 0 &&
            !json_get_bool(c, "discard_new_per_subject"));
}

static void check_limits(struct json_list *warnings, slice info, slice subject, size_t size)
{
    const slice c = json_get(info, "config");
    const long long max_msgs = json_get_int(c, "max_msgs"), max_bytes = json_get_int(c, "max_bytes"),
                    bytes = json_get_int(info, "state.bytes"),
                    messages = json_get_int(info, "state.messages");
    const long long usual = messages > 0 ? bytes / messages : 0,
                    own = (long long)size + (long long)subject.len + RECORD_BYTES;
    const char *effect = slice_eq_str(json_get_text(c, "discard"), "new")
                             ? "so it refuses messages that need more room"
                             : "so each new message removes the oldest, finished or not";
    if (max_msgs > 0 && messages >= max_msgs)
        warn(warnings, cli_format("it has reached max_msgs (%lld), %s", max_msgs, effect));
    if (max_bytes > 0 && api_sum(bytes, own > usual ? own : usual) > max_bytes)
        warn(warnings,
             cli_format("it has reached max_bytes (%.*s), %s", CLI_S(output_size(max_bytes)), effect));
    if (json_get_bool(c, "no_ack"))
        warn(warnings,
             SLICE_LIT("it has no_ack, so a publisher that waits for an acknowledgement times out"));
}

static slice describe_limits(slice c)
{
    struct json_list all = json_list_new();
    for (slice names = SLICE_LIT("max_msgs max_bytes max_age max_msgs_per_subject max_msg_size");
         names.len > 0;) {
        const char *name = cli_str(cli_split(&names, ' '));
        const int64_t value = json_get_int(c, name);
        if (value > 0)
            json_list_add(
                &all, json_of_text(cli_format("%s %.*s", name,
                                              CLI_S(strcmp(name, "max_age") == 0 ? output_duration(value)
                                                                                 : output_count(value)))));
    }
    if (all.count > 0)
        json_list_add(&all, json_of_text(cli_format(
                                "discard %.*s%s", CLI_S(json_get_text(c, "discard")),
                                json_get_bool(c, "discard_new_per_subject") ? " per subject" : "")));
    return json_list_end(&all);
}

static bool matches(slice filters, slice subject)
{
    for (struct json_walk w = json_walk_of(filters); json_next(&w);) {
        if (codec_subject_matches(json_get_text(w.value, ""), subject))
            return true;
    }
    return false;
}

static slice describe_consumer(slice info, slice stream, bool is_match, bool is_detailed)
{
    const slice name = json_get_text(info, "name");
    slice c = cli_format("{\"name\":%.*s,\"filters\":%.*s,\"matches\":%s}", CLI_S(json_of_text(name)),
                         CLI_S(subjects_filters_of(json_get(info, "config"))), is_match ? "true" : "false");
    if (!is_match)
        return c;
    slice warnings = pending_explain_consumer_stall(info);
    if (json_get_int(info, "config.opt_start_seq") - 1 > json_get_int(stream, "state.last_seq"))
        warnings = json_push(warnings,
                             json_of_text(cli_format("it starts only at sequence %lld",
                                                     (long long)json_get_int(info, "config.opt_start_seq"))));
    for (slice names = SLICE_LIT("num_pending num_ack_pending num_waiting"); names.len > 0;) {
        const char *member = cli_str(cli_split(&names, ' '));
        c = json_set(c, member, json_of_int(json_get_int(info, member)));
    }
    const bool has_unfinished = json_get_int(info, "num_ack_pending") > 0 ||
                                json_get_int(info, "num_redelivered") > 0 ||
                                json_get_int(info, "config.max_deliver") == 1;
    const slice oldest = is_detailed && has_unfinished
                             ? pending_describe_oldest(json_get_text(stream, "config.name"), name)
                             : SLICE_EMPTY;
    return json_set(json_set(c, "oldest_unfinished", oldest.len > 0 ? json_of_text(oldest) : SLICE_EMPTY),
                    "warnings", warnings);
}

/* Returns the infos of the consumers named in the user's grants. Such a user may not list consumers. */
static slice request_infos_of_user_consumers(slice stream)
{
    const slice prefix = cli_format("$JS.API.CONSUMER.INFO.%.*s.", CLI_S(stream));
    const slice user = api_optional(SLICE_LIT("$SYS.REQ.USER.INFO"), SLICE_EMPTY);
    struct json_list all = json_list_new();
    for (struct json_walk w = json_walk_of(json_get(user, "data.permissions.publish.allow"));
         json_next(&w) && all.count < DETAILED_MAX;) {
        const slice entry = json_get_text(w.value, "");
        if (!slice_starts(entry, prefix) || !codec_subject_is_destination(entry) ||
            codec_subject_has_wildcard(entry))
            continue;
        const slice info = api_optional(api_subject(slice_from(entry, strlen("$JS.API."))), SLICE_EMPTY);
        if (info.len > 0 && api_error(info) == 0)
            json_list_add(&all, info);
    }
    return json_list_end(&all);
}

static slice list_consumers(slice stream)
{
    struct json_list all = json_list_new();
    for (int64_t offset = 0, total = 1; offset < total && all.count < CONSUMERS_MAX;) {
        const slice page = api_optional(api_subject(cli_format("CONSUMER.LIST.%.*s", CLI_S(stream))),
                                        cli_format("{\"offset\":%lld}", (long long)offset));
        if (json_get_int(page, "limit") <= 0)
            return offset == 0 ? request_infos_of_user_consumers(stream) : json_list_end(&all);
        for (struct json_walk w = json_walk_of(json_get(page, "consumers")); json_next(&w);)
            json_list_add(&all, w.value);
        total = json_get_int(page, "total");
        offset = api_sum(offset, json_get_int(page, "limit"));
    }
    return json_list_end(&all);
}

slice trace_describe_stream(slice name, slice subject, size_t size)
{
    const slice info = api_optional(api_subject(cli_format("STREAM.INFO.%.*s", CLI_S(name))), SLICE_EMPTY);
    const slice retention = json_get_text(info, "config.retention");
    struct json_list warnings = json_list_new(), consumers = json_list_new();
    slice s = json_set(SLICE_LIT("{}"), "name", json_of_text(name));
    size_t matching = 0;
    if (info.len == 0 || api_error(info) != 0) {
        warn(&warnings,
             info.len == 0
                 ? SLICE_LIT("this user gets no info about it, so its limits and consumers are not shown")
                 : json_get_text(info, "error.description"));
        return json_set(s, "warnings", json_list_end(&warnings));
    }
    const slice refusal = predict_refusal_reason(info, size);
    s = json_set(s, "refusal", refusal.len > 0 ? json_of_text(refusal) : SLICE_EMPTY);
    s = json_set(s, "has_room", slice_str(has_room(json_get(info, "config")) ? "true" : "false"));
    check_limits(&warnings, info, subject, size);
    if (json_get(info, "cluster.name").len > 0 && json_get_text(info, "cluster.leader").len == 0)
        warn(&warnings, SLICE_LIT("it has no leader"));
    for (struct json_walk w = json_walk_of(subject.len > 0 ? list_consumers(name) : SLICE_EMPTY);
         json_next(&w);) {
        const bool is_match = matches(subjects_filters_of(json_get(w.value, "config")), subject);
        matching += is_match;
        json_list_add(&consumers, describe_consumer(w.value, info, is_match, matching <= DETAILED_MAX));
    }
    const int64_t unseen = json_get_int(info, "state.consumer_count") - (int64_t)consumers.count;
    if (unseen > 0)
        warn(&warnings, cli_format("%lld consumers are not shown, because %s", (long long)unseen,
                                   subject.len == 0 ? "the stream transforms the subject"
                                                    : "this user does not get them listed"));
    else if (matching == 0 && (consumers.count > 0 || !slice_eq_str(retention, "limits")))
        warn(&warnings, cli_format("no consumer matches %.*s, so %s", CLI_S(subject),
                                   slice_eq_str(retention, "interest") ? "the stream drops the message"
                                                                       : "no worker gets the message"));
    s = json_set(json_set(s, "retention", json_of_text(retention)), "messages",
                 json_get(info, "state.messages"));
    s = json_set(json_set(s, "limits", describe_limits(json_get(info, "config"))), "republish",
                 json_get(info, "config.republish"));
    return json_set(json_set(s, "warnings", json_list_end(&warnings)), "consumers",
                    json_list_end(&consumers));
}

static void print_warnings(const char *label, slice about)
{
    for (struct json_walk w = json_walk_of(json_get(about, "warnings")); json_next(&w);)
        output_field(label, json_get_text(w.value, ""));
}

void trace_print_stream(slice s)
{
    size_t others = 0;
    output_line("Stream %.*s", CLI_S(json_get_text(s, "name")));
    output_field("Retention", json_get_text(s, "retention"));
    output_field("Messages", json_get(s, "messages"));
    output_field("Limits", json_get_list(s, "limits"));
    if (json_get(s, "republish").len > 0)
        output_field("Republishes", cli_format("%.*s to %.*s", CLI_S(json_get_text(s, "republish.src")),
                                               CLI_S(json_get_text(s, "republish.dest"))));
    output_field("Refuses the message", json_get_text(s, "refusal"));
    print_warnings("Warning", s);
    for (struct json_walk w = json_walk_of(json_get(s, "consumers")); json_next(&w);) {
        const slice c = w.value, name = json_get_text(c, "name"), filters = json_get_list(c, "filters");
        if (!json_get_bool(c, "matches")) {
            if (others++ < OTHERS_SHOWN)
                output_field("Not for consumer",
                             cli_format("%.*s, whose filter is %.*s", CLI_S(name), CLI_S(filters)));
            continue;
        }
        output_field(
            "Consumer",
            cli_format(
                "%.*s, filter %.*s; not delivered yet: %lld, without an ack: %lld, waiting pulls: %lld",
                CLI_S(name), CLI_S(filters), (long long)json_get_int(c, "num_pending"),
                (long long)json_get_int(c, "num_ack_pending"), (long long)json_get_int(c, "num_waiting")));
        output_field("  Oldest unfinished", json_get_text(c, "oldest_unfinished"));
        print_warnings("  Warning", c);
    }
    if (others > OTHERS_SHOWN)
        output_field("Not for consumer", cli_format("%zu more", others - OTHERS_SHOWN));
}
