#include "server/commands/cli/declare/risks.h"

#include "base/array.h"
#include "base/time_text.h"
#include "interest/transform.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/declare/claims.h"
#include "server/commands/cli/declare/copies.h"
#include "server/commands/cli/declare/subjects.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/settings.h"

#include <stdarg.h>

enum { EFFECT_MAX = 512, PROBES_MAX = 16 };

__attribute__((format(printf, 3, 4))) static void add_risk(struct risks *r, enum risk_kind kind,
                                                           const char *fmt, ...)
{
    static const char *const names[] = {"removes", "moves",   "seals",  "repeats",
                                        "final",   "refuses", "unknown"};
    static const char *const headlines[] = {"may remove messages",
                                            "takes messages out of a queue",
                                            "seals it for good",
                                            "may copy messages again",
                                            "cannot be undone",
                                            "makes it refuse new messages",
                                            "may take messages out of a queue"};
    char text[EFFECT_MAX];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    r->kinds |= 1U << kind;
    r->headline = headlines[__builtin_ctz(r->kinds)];
    json_list_add(&r->effects, cli_format("{\"kind\":\"%s\",\"text\":%.*s}", names[kind],
                                          CLI_S(json_of_text(slice_str(text)))));
}

static bool is_lowered(const struct config_changes *c, const char *limit)
{
    int64_t was = json_get_int(c->before, limit), is = json_get_int(c->after, limit);
    return is > 0 && (was <= 0 || is < was);
}

static bool is_turned_on(const struct config_changes *c, const char *field)
{
    return json_get_bool(c->after, field) && !json_get_bool(c->before, field);
}

static bool has_word(slice json, const char *path, const char *word)
{
    return slice_eq_str(json_get_text(json, path), word);
}

/* ---- limits ---- */

static long long excess(int64_t used, int64_t limit)
{
    return limit > 0 && used > limit ? used - limit : 0;
}

static void add_to_removed_message_count(struct risks *r, int64_t messages)
{
    r->removed = api_sum(r->removed, messages);
}

/* With discard new, a lowered max_msgs or max_bytes removes nothing, but can make the stream refuse. */
static void add_risks_of_refused_publishes(struct risks *r, const struct config_changes *c, slice info)
{
    const long long messages = json_get_int(info, "state.messages"),
                    bytes = json_get_int(info, "state.bytes"), most = json_get_int(c->after, "max_msgs"),
                    most_bytes = json_get_int(c->after, "max_bytes");
    if (is_lowered(c, "max_msgs") && messages >= most)
        add_risk(r, RISK_REFUSES,
                 "it keeps all its %lld messages, and refuses new ones until it has fewer than %lld",
                 messages, most);
    if (is_lowered(c, "max_bytes") && bytes >= most_bytes)
        add_risk(r, RISK_REFUSES,
                 "it keeps all its %.*s, and refuses new messages until it has less than %.*s",
                 CLI_S(output_size(bytes)), CLI_S(output_size(most_bytes)));
}

/* With discard old, max_msgs and max_bytes remove messages at once, even if only the policy changes. */
static void add_eviction_risks(struct risks *r, const struct config_changes *c, slice info)
{
    const long long messages = json_get_int(info, "state.messages"),
                    bytes = json_get_int(info, "state.bytes"), most = json_get_int(c->after, "max_msgs"),
                    most_bytes = json_get_int(c->after, "max_bytes");
    const bool begins = has_word(c->before, "discard", "new");
    if (is_lowered(c, "max_msgs") || (begins && excess(messages, most) > 0)) {
        add_risk(r, RISK_REMOVES,
                 "max_msgs removes %lld of its %lld messages now, and it never keeps more than %lld",
                 excess(messages, most), messages, most);
        add_to_removed_message_count(r, excess(messages, most));
    }
    if (is_lowered(c, "max_bytes") || (begins && excess(bytes, most_bytes) > 0)) {
        add_risk(r, RISK_REMOVES,
                 "max_bytes removes %s%.*s of its %.*s now, and it never keeps more than %.*s",
                 bytes > most_bytes ? "at least " : "", CLI_S(output_size(excess(bytes, most_bytes))),
                 CLI_S(output_size(bytes)), CLI_S(output_size(most_bytes)));
        if (bytes > most_bytes && messages > 0 && bytes >= messages)
            add_to_removed_message_count(r, excess(bytes, most_bytes) / (bytes / messages) + 1);
    }
}

/* Returns a text such as "12" or "up to 12" for the messages that are older than `age`. */
static slice format_count_of_older_messages(struct risks *r, slice info, int64_t age)
{
    const int64_t messages = json_get_int(info, "state.messages"), now = json_get_time(info, "ts");
    if (messages <= 0 || now - json_get_time(info, "state.first_ts") < age)
        return SLICE_LIT("0");
    /* `now` is the server's time, because the local clock may differ. */
    char time[TIME_TEXT_MAX];
    const slice reply = api_optional(
        api_subject(cli_format("STREAM.MSG.GET.%.*s", CLI_S(json_get_text(info, "config.name")))),
        json_set(SLICE_LIT("{}"), "start_time", json_of_text(time_text(now - age, time))));
    const int64_t kept = json_get_int(reply, "message.seq"),
                  span = kept > 0 ? excess(kept, json_get_int(info, "state.first_seq")) : messages,
                  count = span < messages ? span : messages;
    /* A message with its own TTL, or an unfinished job of a work queue, can outlast max_age. */
    const bool is_exact =
        (kept > 0 ? json_get_int(info, "state.num_deleted") == 0 : api_error(reply) == API_NO_MESSAGE) &&
        has_word(info, "config.retention", "limits") && !json_get_bool(info, "config.allow_msg_ttl");
    add_to_removed_message_count(r, count);
    return cli_format("%s%lld", is_exact ? "" : "up to ", (long long)count);
}

static void add_limit_risks(struct risks *r, const struct config_changes *c, slice info)
{
    const long long messages = json_get_int(info, "state.messages"),
                    most = json_get_int(c->after, "max_msgs"),
                    most_bytes = json_get_int(c->after, "max_bytes"),
                    each = json_get_int(c->after, "max_msgs_per_subject"),
                    subjects = json_get_int(info, "state.num_subjects");
    const int64_t age = json_get_int(c->after, "max_age");
    (has_word(c->after, "discard", "new") ? add_risks_of_refused_publishes : add_eviction_risks)(r, c, info);
    if (is_lowered(c, "max_age")) {
        const slice older = format_count_of_older_messages(r, info, age);
        add_risk(r, RISK_REMOVES,
                 "max_age removes %.*s of its %lld messages now, and each at the age of %.*s", CLI_S(older),
                 messages, CLI_S(output_duration(age)));
    }
    if (is_lowered(c, "max_msgs_per_subject")) {
        /* The limit removes the most if all subjects but one have a single message each. */
        const long long least = subjects > 0 && each <= messages / subjects ? messages - each * subjects : 0,
                        at_most = excess(messages, api_sum(subjects > 0 ? subjects - 1 : 0, each));
        add_risk(
            r, RISK_REMOVES,
            "max_msgs_per_subject keeps only the last %lld of each subject, and removes at least %lld of its "
            "%lld messages now, and at most %lld",
            each, least, messages, at_most);
        add_to_removed_message_count(r, at_most);
    }
    if (has_word(c->after, "retention", "interest") && !has_word(c->before, "retention", "interest")) {
        add_risk(r, RISK_REMOVES,
                 "interest retention removes those of its %lld messages that no consumer still needs",
                 messages);
        add_to_removed_message_count(r, messages);
    }
    if (json_get_int(c->after, "first_seq") > json_get_int(c->before, "first_seq"))
        add_risk(r, RISK_REMOVES, "the Go server removes the messages before a raised first_seq");
    if ((has_word(c->before, "discard", "new") && !has_word(c->after, "discard", "new") &&
         (most > 0 || most_bytes > 0)) ||
        (json_get_bool(c->before, "discard_new_per_subject") &&
         !json_get_bool(c->after, "discard_new_per_subject") && each > 0))
        add_risk(
            r, RISK_REMOVES,
            "at a limit it removes the oldest messages instead of refusing new ones; it has %lld messages",
            messages);
}

static void add_irreversible_risks(struct risks *r, const struct config_changes *c)
{
    static const char *const switches[] = {"deny_delete", "deny_purge", "allow_msg_ttl",
                                           "allow_msg_schedules"};
    long long copies = json_get_int(c->before, "num_replicas"), left = json_get_int(c->after, "num_replicas");
    if (is_turned_on(c, "sealed"))
        add_risk(r, RISK_SEALS, "a sealed stream never takes or removes a message again");
    for (size_t i = is_turned_on(c, "sealed") ? 2 : 0; i < countof(switches); i++) {
        if (is_turned_on(c, switches[i]))
            add_risk(r, RISK_FINAL, "%s cannot be turned off again", switches[i]);
    }
    if (json_get_int(c->after, "first_seq") < json_get_int(c->before, "first_seq"))
        add_risk(r, RISK_FINAL, "first_seq cannot be raised again");
    left = left > 0 ? left : 1;
    if (left < copies)
        add_risk(r, RISK_FINAL, "%lld of its %lld replicas are deleted", copies - left, copies);
}

/* ---- mirrors and sources ---- */

/* Returns the mirror or the sources of a configuration or an info, as an array. */
static slice origins_of(slice json)
{
    return json_get(json, "mirror").len > 0 ? json_push(SLICE_EMPTY, json_get(json, "mirror"))
                                            : json_get(json, "sources");
}

static slice origin_key(slice source)
{
    return cli_format("%.*s %.*s", CLI_S(json_get_text(source, "name")),
                      CLI_S(json_get_text(source, "external.api")));
}

/* Returns the filters of a source, or with `stored` the subjects under which their messages are stored. */
static slice patterns_of(slice source, bool stored)
{
    struct json_list all = json_list_new();
    for (struct json_walk w = json_walk_of(json_get(source, "subject_transforms")); json_next(&w);) {
        struct codec_out pattern = cli_buffer();
        slice from = json_get_text(w.value, "src"), to = json_get_text(w.value, "dest");
        transform_pattern(stored && to.len > 0 ? to : from.len > 0 ? from : SLICE_LIT(">"), &pattern);
        json_list_add(&all, json_of_text(codec_out_slice(&pattern)));
    }
    return all.count > 0 ? json_list_end(&all) : subjects_filters_of(source);
}

/* Returns a key of the source's identity. A server treats a source as new if any of these parts differ. */
static slice source_key(slice source)
{
    return cli_format("%.*s %.*s %.*s %.*s", CLI_S(origin_key(source)),
                      CLI_S(json_get_list(patterns_of(source, false), "")),
                      CLI_S(json_get(source, "subject_transforms")),
                      CLI_S(json_get_text(source, "consumer.name")));
}

static struct json_index index_of(slice sources, slice (*key_of)(slice))
{
    struct json_list all = json_list_new();
    for (struct json_walk w = json_walk_of(sources); json_next(&w);)
        json_list_put(&all, key_of(w.value), w.value);
    return json_index_of(json_list_end_object(&all));
}

static bool is_queue(slice origin)
{
    return has_word(origin, "config.retention", "workqueue") ||
           has_word(origin, "config.retention", "interest");
}

/* Returns how many messages of a stream match none of the filters. Those whose subjects are not on the
 * reply's first page count too. */
static long long count_unmatched(slice name, int64_t messages, slice filters)
{
    slice info = api_optional(api_subject(cli_format("STREAM.INFO.%.*s", CLI_S(name))),
                              SLICE_LIT("{\"subjects_filter\":\">\"}"));
    const struct json_index counts = json_index_of(json_get(info, "state.subjects"));
    struct json_list all = json_list_new();
    for (struct json_walk w = json_walk_of(json_get(info, "state.subjects")); json_next(&w);)
        json_list_add(&all, json_of_text(w.key));
    slice subjects = json_list_end(&all),
          matched = subjects_outside(subjects, subjects_outside(subjects, filters));
    int64_t left = json_get(info, "state").len > 0 ? json_get_int(info, "state.messages") : messages;
    for (struct json_walk w = json_walk_of(matched); left > 0 && json_next(&w);) {
        int64_t count = json_get_int(json_index_get(&counts, json_get_text(w.value, "")), "");
        left -= count > 0 ? count : 0;
    }
    return left > 0 ? left : 0;
}

/* Returns an upper bound of the origin's messages that match the filters. */
static int64_t count_matching_origin_messages(slice source, slice origin, slice filters)
{
    const int64_t all = json_get_int(origin, "state.messages");
    int64_t sum = 0;
    if (slice_eq_str(filters, "[\">\"]") || json_item_count(filters) > PROBES_MAX)
        return all;
    for (struct json_walk w = json_walk_of(filters); json_next(&w);) {
        const slice info = copies_request_origin_api(source, "STREAM.INFO",
                                                     json_set(SLICE_LIT("{}"), "subjects_filter", w.value)),
                    counts = json_get(info, "state.subjects");
        if (json_get(info, "state").len == 0 ||
            json_get_int(info, "total") > (int64_t)json_item_count(counts))
            return all;
        for (struct json_walk subject = json_walk_of(counts); json_next(&subject);)
            sum = api_sum(sum, json_get_int(subject.value, ""));
    }
    return sum < all ? sum : all;
}

static int64_t remainder_of(int64_t messages, int64_t claimed)
{
    return messages > claimed ? messages - claimed : 0;
}

/* Returns at most how many messages the source's acks remove from its origin, a work queue or interest
 * stream. `planned`, which may be NULL, gives the filters that the origin's other consumers will have. */
static long long count_messages_taken_by_source(slice source, slice origin, risks_planned_filters planned)
{
    const slice name = json_get_text(source, "name"), own = patterns_of(source, false);
    const slice filters =
        planned != NULL && json_get_text(source, "external.api").len == 0 ? planned(name) : SLICE_EMPTY;
    const slice consumers =
        filters.len == 0
            ? json_get(copies_request_origin_api(source, "CONSUMER.LIST", SLICE_EMPTY), "consumers")
            : SLICE_EMPTY;
    const int64_t messages = json_get_int(origin, "state.messages"),
                  of_all = filters.len > 0 ? count_unmatched(name, messages, filters)
                                           : remainder_of(messages, min_messages_needed_by_consumers(
                                                                        consumers, SLICE_LIT("[\">\"]"))),
                  of_own = of_all > 0 ? remainder_of(count_matching_origin_messages(source, origin, own),
                                                     min_messages_needed_by_consumers(consumers, own))
                                      : 0;
    return of_own < of_all ? of_own : of_all;
}

static bool may_hold_sourced_messages(slice info, slice source, slice origin)
{
    slice patterns = patterns_of(source, true), subjects = json_get(origin, "config.subjects");
    if (slice_eq_str(patterns, "[\">\"]") && json_item_count(subjects) > 0 &&
        json_get(origin, "config.sources").len == 0 && json_get(origin, "config.subject_transform").len == 0)
        patterns = subjects;
    if (json_item_count(patterns) > PROBES_MAX || json_get(info, "config.subject_transform").len > 0)
        return true;
    for (struct json_walk w = json_walk_of(patterns); json_next(&w);) {
        slice reply = api_optional(
            api_subject(cli_format("STREAM.MSG.GET.%.*s", CLI_S(json_get_text(info, "config.name")))),
            json_set(SLICE_LIT("{}"), "last_by_subj", w.value));
        if (api_error(reply) != API_NO_MESSAGE)
            return true;
    }
    return false;
}

/* Returns whether one of the stream's current sources may have copied the same messages from that origin
 * already, and stored them under other subjects because of a transform. */
static bool may_store_origin_messages_twice(slice info, slice source, slice origin)
{
    const slice filters = patterns_of(source, false);
    for (struct json_walk w = json_walk_of(origins_of(json_get(info, "config"))); json_next(&w);) {
        if (slice_eq(origin_key(w.value), origin_key(source)) &&
            json_get(w.value, "subject_transforms").len + json_get(source, "subject_transforms").len > 0 &&
            json_item_count(subjects_apart(filters, patterns_of(w.value, false))) <
                json_item_count(filters) &&
            may_hold_sourced_messages(info, w.value, origin))
            return true;
    }
    return false;
}

/* Returns whether the stream removes messages when it has this many. */
static bool overflows(slice config, int64_t messages, int64_t bytes)
{
    int64_t most = json_get_int(config, "max_msgs"), most_bytes = json_get_int(config, "max_bytes");
    return !has_word(config, "discard", "new") &&
           ((most > 0 && messages > most) || (most_bytes > 0 && bytes > most_bytes));
}

static bool trims_subjects(slice config)
{
    return json_get_int(config, "max_msgs_per_subject") > 0 &&
           !json_get_bool(config, "discard_new_per_subject");
}

static bool may_drop_unread_messages(slice config, int64_t messages, int64_t bytes)
{
    return overflows(config, messages, bytes) || trims_subjects(config) ||
           json_get_int(config, "max_age") > 0 || has_word(config, "retention", "interest");
}

/* The messages and bytes of a stream after its new sources have caught up. */
struct load {
    int64_t messages, bytes;
};

static void add_new_source_risks(struct risks *r, const struct config_changes *c, slice info, slice source,
                                 bool replaces, struct load *load, risks_planned_filters planned)
{
    slice origin = copies_request_origin_api(source, "STREAM.INFO", SLICE_EMPTY),
          name = json_get_text(source, "name");
    bool known = origin.len > 0 && api_error(origin) == 0;
    long long held = json_get_int(info, "state.messages"), offered = json_get_int(origin, "state.messages");
    /* Only max_msgs counts as a risk here. Limits on size or age are common on a stream that is created
     * before its origin is reachable, and rarely discard anything soon. */
    const bool counts = overflows(c->after, INT64_MAX, 0);
    if (!known && !replaces && api_error(origin) != API_STREAM_NOT_FOUND)
        add_risk(
            r, counts ? RISK_REMOVES : RISK_UNKNOWN,
            "this user gets no info about %.*s; if that is a work queue or an interest stream, it loses the "
            "messages for which no consumer waits%s",
            CLI_S(name), counts ? ", and max_msgs may discard them here" : "");
    if (known ? offered == 0 : !replaces || api_error(origin) == API_STREAM_NOT_FOUND)
        return;
    slice amount = known ? cli_format("up to %lld messages", offered) : SLICE_LIT("the messages");
    *load = known ? (struct load){api_sum(load->messages, offered),
                                  api_sum(load->bytes, json_get_int(origin, "state.bytes"))}
                  : (struct load){INT64_MAX, INT64_MAX};
    bool full = overflows(c->after, load->messages, load->bytes);
    long long unclaimed = is_queue(origin) ? count_messages_taken_by_source(source, origin, planned) : 0;
    bool drops = may_drop_unread_messages(c->after, load->messages, load->bytes);
    add_to_removed_message_count(r, unclaimed);
    if (unclaimed > 0)
        add_risk(r, drops ? RISK_REMOVES : RISK_MOVES,
                 "it takes up to %lld messages out of %.*s, where no consumer waits for them%s", unclaimed,
                 CLI_S(name), drops ? ", and may not keep them all" : "");
    /* A stream that has removed copied messages would copy them again, and deliver them to its consumers a
     * second time. */
    bool again = held > 0 && (may_hold_sourced_messages(info, source, origin) ||
                              may_store_origin_messages_twice(info, source, origin));
    again = again || (replaces && json_get_int(info, "state.last_seq") > held);
    if (again)
        add_risk(r, RISK_REPEATS, "it may copy %.*s of %.*s a second time", CLI_S(amount), CLI_S(name));
    else if (json_get_int(info, "state.last_seq") > held &&
             json_get(source, "opt_start_seq").len + json_get(source, "opt_start_time").len == 0)
        add_risk(r, RISK_REPEATS,
                 "if %.*s was its source before, it may copy %.*s a second time; opt_start_seq prevents that",
                 CLI_S(name), CLI_S(amount));
    if (held > 0 && (full || (again && trims_subjects(c->after))))
        add_risk(r, RISK_REMOVES, "%.*s of %.*s may push some of its %lld messages out at its limits",
                 CLI_S(amount), CLI_S(name), held);
}

/* Adds the risk of a removed source that still lags, because the origin may remove the messages that were not
 * copied. `state` is the source's entry in the info. A mirror's promotion and a seal lose nothing that an
 * origin with limits would not remove anyway. */
static void add_ended_source_risks(struct risks *r, slice state, bool is_dropped)
{
    long long lag = json_get_int(state, "lag");
    bool fails = json_get(state, "error").len > 0;
    if ((lag > 0 || fails) &&
        (is_dropped || is_queue(copies_request_origin_api(state, "STREAM.INFO", SLICE_EMPTY))))
        add_risk(r, RISK_REMOVES, "it has not copied %s%lld messages of %.*s, which that stream may remove",
                 fails ? "at least " : "", lag, CLI_S(json_get_text(state, "name")));
}

static bool is_raised(const struct config_changes *c, const char *limit)
{
    int64_t was = json_get_int(c->before, limit), is = json_get_int(c->after, limit);
    return was > 0 && (is <= 0 || is > was);
}

/* Adds the risk of a raised limit: a source that has waited for room continues, and its messages replace
 * older ones of their subjects. */
static void add_backlog_risks(struct risks *r, const struct config_changes *c, slice info)
{
    int64_t lag = 0;
    for (struct json_walk w = json_walk_of(origins_of(info)); json_next(&w);)
        lag = api_sum(lag, json_get_int(w.value, "lag"));
    if (lag > 0 && has_word(c->before, "discard", "new") && trims_subjects(c->after) &&
        (is_raised(c, "max_msgs") || is_raised(c, "max_bytes")))
        add_risk(r, RISK_REMOVES,
                 "it now has room for %lld messages of its origins, which may push older ones out at "
                 "max_msgs_per_subject",
                 (long long)lag);
}

static void add_origin_risks(struct risks *r, const struct config_changes *c, slice info, slice state,
                             risks_planned_filters planned)
{
    slice before = info.len > 0 ? origins_of(c->before) : SLICE_EMPTY, after = origins_of(c->after);
    const struct json_index had = index_of(before, source_key), had_origin = index_of(before, origin_key),
                            has = index_of(after, source_key), has_origin = index_of(after, origin_key);
    struct json_list ended = json_list_new();
    struct load load = {json_get_int(state, "messages"), json_get_int(state, "bytes")};
    bool was_mirror = json_get(info, "config.mirror").len > 0;
    for (struct json_walk w = json_walk_of(after); json_next(&w) && !json_get_bool(c->after, "sealed");) {
        if (json_index_get(&had, source_key(w.value)).len == 0 ||
            (was_mirror && json_get(c->after, "mirror").len == 0))
            add_new_source_risks(r, c, info, w.value,
                                 json_index_get(&had_origin, origin_key(w.value)).len > 0, &load, planned);
    }
    for (struct json_walk w = json_walk_of(before); json_next(&w);) {
        if (json_index_get(&has, source_key(w.value)).len == 0 || is_turned_on(c, "sealed"))
            json_list_add(&ended, w.value);
    }
    const struct json_index ends = index_of(json_list_end(&ended), origin_key);
    for (struct json_walk w = json_walk_of(origins_of(info)); json_next(&w);) {
        if (json_index_get(&ends, origin_key(w.value)).len > 0)
            add_ended_source_risks(r, w.value,
                                   !was_mirror && json_index_get(&has_origin, origin_key(w.value)).len == 0);
    }
    const bool has_foreign = json_get(c->after, "mirror").len == 0 &&
                             copies_is_untransformed_bucket_mirror(json_get(info, "config")) &&
                             json_get_int(state, "messages") > 0;
    if (has_foreign && copies_must_republish_former_mirror(json_get(info, "config"), c->after))
        add_risk(r, RISK_FINAL,
                 "its %lld entries are written again under its own name, so they get new revisions, and "
                 "their TTLs begin again",
                 (long long)json_get_int(state, "messages"));
    else if (has_foreign)
        add_risk(
            r, RISK_REMOVES,
            "its %lld entries have the subjects of %.*s, so the bucket no longer finds them; to keep them, "
            "give it the subjects of a bucket",
            (long long)json_get_int(state, "messages"), CLI_S(json_get_text(info, "config.mirror.name")));
    if (was_mirror && json_get(c->after, "mirror").len == 0)
        add_risk(r, RISK_FINAL, "it can never be a mirror of %.*s again, and lags by %lld messages",
                 CLI_S(json_get_text(info, "config.mirror.name")),
                 (long long)json_get_int(info, "mirror.lag"));
}

struct risks risks_of_stream(const struct config_changes *c, slice info)
{
    return risks_of_planned_stream(c, info, NULL);
}

struct risks risks_of_new_stream(const struct config_changes *c, slice state)
{
    struct risks r = {.effects = json_list_new()};
    add_origin_risks(&r, c, SLICE_EMPTY, state, NULL);
    return r;
}

struct risks risks_of_planned_stream(const struct config_changes *c, slice info,
                                     risks_planned_filters planned)
{
    struct risks r = {.effects = json_list_new()};
    if (info.len > 0 && c->count == 0)
        return r;
    if (info.len > 0)
        add_limit_risks(&r, c, info);
    add_origin_risks(&r, c, info, json_get(info, "state"), planned);
    add_backlog_risks(&r, c, info);
    if (info.len > 0)
        add_irreversible_risks(&r, c);
    return r;
}

/* ---- consumers ---- */

bool risks_filter_narrows(const struct config_changes *c)
{
    return json_item_count(subjects_outside(subjects_filters_of(c->before), subjects_filters_of(c->after))) >
           0;
}

static slice setting_of(slice config, const char *key)
{
    return json_get_text(json_get_key(json_get(config, "metadata"), slice_str(key)), "");
}

static bool stops_keys(slice config)
{
    return slice_eq_str(setting_of(config, "midge.stop_key"), "true");
}

/* Returns how many messages the consumer has yet to deliver, awaits an ack for, or holds. */
static long long count_unfinished(slice info)
{
    return api_sum(api_sum(json_get_int(info, "num_pending"), json_get_int(info, "num_ack_pending")),
                   json_get_int(info, "midge_dead_letter.held"));
}

/* Returns midge.expire_after in ns, or INT64_MAX if it is no duration. "auto" expires only the messages that
 * max_age is about to remove. */
static int64_t expiry_of(slice config)
{
    int64_t ns;
    return duration_read(setting_of(config, "midge.expire_after"), &ns) && ns > 0 ? ns : INT64_MAX;
}

/* Adds the risks of the `midge.` settings. Only the removal of the dead-letter subject can remove messages,
 * because the consumer then acknowledges the terminated ones. */
static void add_dead_letter_risks(struct risks *r, const struct config_changes *c, slice info,
                                  slice retention)
{
    long long uncopied = json_get_int(info, "midge_dead_letter.pending"),
              held = json_get_int(info, "midge_dead_letter.held"),
              waiting = json_get_int(info, "num_pending");
    bool keeps = slice_eq_str(retention, "limits");
    if (uncopied > 0 && setting_of(c->after, "midge.dead_letter").len == 0) {
        add_to_removed_message_count(r, uncopied);
        add_risk(r, keeps ? RISK_FINAL : RISK_REMOVES,
                 "it gives up %lld messages whose dead letters are not stored yet%s; to keep them, give it a "
                 "dead-letter subject that a stream takes",
                 uncopied, keeps ? "" : ", and the stream removes the terminated ones");
    }
    if (held > 0 && stops_keys(c->before) &&
        (!stops_keys(c->after) ||
         !slice_eq(setting_of(c->before, "midge.order_by"), setting_of(c->after, "midge.order_by")))) {
        add_to_removed_message_count(r, held);
        add_risk(r, RISK_FINAL, "the keys of %lld held messages may go on without them", held);
    }
    if (waiting > 0 && expiry_of(c->after) < expiry_of(c->before)) {
        add_to_removed_message_count(r, waiting);
        add_risk(r, RISK_FINAL,
                 "those of its %lld waiting messages that are older than %.*s become dead letters", waiting,
                 CLI_S(output_duration(expiry_of(c->after))));
    }
}

struct risks risks_of_consumer(const struct config_changes *c, slice info, slice retention)
{
    struct risks r = {.effects = json_list_new()};
    add_dead_letter_risks(&r, c, info, retention);
    if (is_lowered(c, "inactive_threshold")) {
        add_risk(&r, RISK_REMOVES, "the server deletes it with its position after %.*s without a client",
                 CLI_S(output_duration(json_get_int(c->after, "inactive_threshold"))));
        r.headline = "lets the server delete it when it is idle";
    }
    if (slice_eq_str(retention, "interest") && risks_filter_narrows(c)) {
        add_to_removed_message_count(&r, count_unfinished(info));
        add_risk(&r, RISK_REMOVES, "the stream removes up to %lld messages that only its old filter needs",
                 count_unfinished(info));
    }
    return r;
}

/* Returns the number of sequences from `first` to before `end`, but at most `most`. */
static long long count_between(int64_t first, int64_t end, int64_t most)
{
    first = first > 0 ? first : 1;
    return end <= first ? 0 : end - first < most ? end - first : most;
}

struct risks risks_of_reset(slice info, slice stream, int64_t seq)
{
    struct risks r = {.effects = json_list_new()};
    int64_t first = json_get_int(stream, "state.first_seq"), last = json_get_int(stream, "state.last_seq"),
            unacked = api_sum(json_get_int(info, "ack_floor.stream_seq"), 1);
    /* Without a sequence, a reset passes only the messages that have exhausted max_deliver. */
    if (seq == 0 && json_get_int(info, "config.max_deliver") > 0 &&
        json_get_int(info, "num_ack_pending") == 0)
        seq = api_sum(json_get_int(info, "delivered.stream_seq"), 1);
    else if (seq == 0 && json_get_int(info, "config.max_deliver") > 0)
        seq = unacked;
    long long removed = has_word(stream, "config.retention", "interest")
                            ? count_between(first, seq, json_get_int(stream, "state.messages"))
                            : 0,
              skipped = count_between(first > unacked ? first : unacked, seq, count_unfinished(info)),
              future =
                  json_get(stream, "state").len > 0 ? count_between(api_sum(last, 1), seq, INT64_MAX) : 0;
    if (removed > 0)
        add_risk(
            &r, RISK_REMOVES,
            "the stream removes up to %lld messages before sequence %lld, unless another consumer needs them",
            removed, (long long)seq);
    else if (skipped > 0)
        add_risk(&r, RISK_FINAL, "it skips up to %lld messages without an ack%s", skipped,
                 has_word(stream, "config.retention", "workqueue") ? ", which stay in the work queue"
                 : json_get(stream, "state").len == 0              ? ", which an interest stream removes"
                                                                   : "");
    if (future > 0)
        add_risk(
            &r, RISK_FINAL,
            "the stream ends at sequence %lld, so the consumer also skips the next %lld messages that arrive",
            (long long)last, future);
    return r;
}

struct risks risks_of_release(slice info, slice retention)
{
    struct risks r = {.effects = json_list_new()};
    long long held = json_get_int(info, "midge_dead_letter.held");
    /* The info of a consumer that has lost its dead-letter subject does not count the held messages. */
    if (slice_eq_str(retention, "limits") || (held == 0 && json_get(info, "midge_dead_letter").len > 0))
        return r;
    add_to_removed_message_count(&r, held);
    add_risk(&r, RISK_REMOVES, "the stream removes %s held messages, and %s",
             held > 0 ? cli_str(cli_format("up to %lld", held)) : "any",
             held > 0 && !stops_keys(json_get(info, "config"))
                 ? "the body of each is lost, because it was too large for its dead letter"
                 : "a body that was too large for its dead letter is lost");
    return r;
}

/* ---- warnings and prompts ---- */

void risks_warn(const struct risks *r, slice title)
{
    for (struct json_walk w = json_walk_of(json_list_end(&r->effects)); json_next(&w);)
        cli_note("warning: %.*s: %.*s", CLI_S(title), CLI_S(json_get_text(w.value, "text")));
}

/* Returns the effects on one line, for the error of a command without a terminal. */
static slice effects_line(const struct risks *r)
{
    struct codec_out all = cli_buffer();
    for (struct json_walk w = json_walk_of(json_list_end(&r->effects)); json_next(&w);)
        codec_out_put(&all,
                      cli_format("%s%.*s", all.len > 0 ? "; " : "", CLI_S(json_get_text(w.value, "text"))));
    return codec_out_slice(&all);
}

void risks_confirm_always(const struct risks *r, slice title, slice action)
{
    if (r->kinds != 0 && !question_has_terminal())
        question_confirm("%.*s: %.*s", CLI_S(action), CLI_S(effects_line(r)));
    risks_warn(r, title);
    question_confirm("%.*s", CLI_S(action));
}

bool risks_exceed_confirmed(const struct risks *confirmed, const struct risks *now, slice title)
{
    if ((now->kinds & ~confirmed->kinds) == 0 &&
        now->removed <= api_sum(confirmed->removed, confirmed->removed / 10))
        return false;
    cli_note("%.*s: the change now does more than you have confirmed", CLI_S(title));
    return true;
}

bool risks_need_confirmation(unsigned kinds, unsigned stops)
{
    return kinds != 0 && !question_is_skipped() &&
           (question_has_terminal() || (kinds & stops) != 0 || settings_get()->leaves_context);
}

bool risks_confirm(const struct risks *r, const char *verb, slice title, unsigned stops)
{
    const bool asks = risks_need_confirmation(r->kinds, stops);
    if (asks && !question_has_terminal())
        question_confirm("%s %.*s, which %s: %.*s", verb, CLI_S(title), r->headline, CLI_S(effects_line(r)));
    risks_warn(r, title);
    if (asks)
        question_confirm("%s %.*s, which %s", verb, CLI_S(title), r->headline);
    return asks;
}
