#include "server/commands/cli/declare/mistakes.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/bucket.h"
#include "server/commands/cli/declare/subjects.h"
#include "server/commands/cli/json.h"

enum { PROBES_MAX = 16 }; /* Further filters are assumed to have older jobs. */

static void check_spelling(slice title, slice subjects)
{
    for (struct json_walk w = json_walk_of(subjects); json_next(&w);) {
        const char *subject = cli_str(json_get_text(w.value, ""));
        if (strstr(subject, "${") != NULL)
            cli_note(
                "warning: %.*s: the subject %s is taken as it is; a variable is not expanded inside a text",
                CLI_S(title), subject);
        else if (strchr(subject, ',') != NULL)
            cli_note("warning: %.*s: %s is one subject with a comma in it; write several as a list",
                     CLI_S(title), subject);
    }
}

void mistakes_of_stream(slice title, slice before, slice after)
{
    int64_t history = json_get_int(after, "max_msgs_per_subject");
    check_spelling(title, subjects_outside(json_get(after, "subjects"), json_get(before, "subjects")));
    if (!slice_starts(json_get_text(after, "name"), SLICE_LIT(KV_PREFIX)) ||
        (before.len > 0 && history == json_get_int(before, "max_msgs_per_subject")))
        return;
    if (history < 1)
        cli_note("warning: %.*s: its history is unlimited; a history of 1 keeps only the last value",
                 CLI_S(title));
    else if (history > BUCKET_HISTORY_MAX)
        cli_note("warning: %.*s: client libraries support a history of at most %d", CLI_S(title),
                 BUCKET_HISTORY_MAX);
}

/* Returns whether the stream stores only its own subjects. Sources and transforms bring in others. */
static bool has_only_own_subjects(slice stream)
{
    return json_item_count(json_get(stream, "subjects")) > 0 &&
           json_item_count(json_get(stream, "sources")) == 0 &&
           json_get(stream, "subject_transform").len == 0;
}

void mistakes_of_ack_wait(slice title, slice declared, slice after)
{
    struct json_walk waits = json_walk_of(json_get(after, "backoff"));
    int64_t wait = json_get_int(declared, "ack_wait");
    if (wait > 0 && json_next(&waits) && json_get_int(waits.value, "") != wait)
        cli_note("warning: %.*s: the first wait of its backoff replaces its ack_wait; change the backoff",
                 CLI_S(title));
}

/* Warns if a work queue has a job of a gained filter that the consumer has passed already. */
static void check_passed_jobs(slice title, slice info, slice filters)
{
    slice get = api_subject(cli_format("STREAM.MSG.GET.%.*s", CLI_S(json_get_text(info, "stream_name"))));
    struct json_walk w =
        json_walk_of(subjects_outside(filters, subjects_filters_of(json_get(info, "config"))));
    for (int probes = 0; json_next(&w); probes++) {
        int64_t first =
            probes < PROBES_MAX
                ? json_get_int(api_optional(get, json_set(SLICE_LIT("{\"seq\":1}"), "next_by_subj", w.value)),
                               "message.seq")
                : 1;
        if (first > 0 && first <= json_get_int(info, "delivered.stream_seq")) {
            cli_note("warning: %.*s: it does not go back for the older jobs of its new subjects, which may "
                     "stay in "
                     "the queue; delete it and create it again to get them",
                     CLI_S(title));
            return;
        }
    }
}

static slice dead_letter_subject(slice config)
{
    return json_get_text(json_get_key(json_get(config, "metadata"), SLICE_LIT("midge.dead_letter")), "");
}

static slice key_placeholder_to_wildcard(slice subject)
{
    const char *text = cli_str(subject), *key = strstr(text, "{{key}}");
    return key != NULL ? cli_format("%.*s>", (int)(key - text), text) : subject;
}

void mistakes_of_consumer(slice title, slice info, slice after, slice stream,
                          bool (*is_stored)(slice subject))
{
    slice before = json_get(info, "config"), filters = subjects_filters_of(after),
          dead = dead_letter_subject(after);
    if (before.len == 0 ||
        !slice_eq(json_get_list(filters, ""), json_get_list(subjects_filters_of(before), ""))) {
        check_spelling(title, filters);
        if (before.len > 0 && slice_eq_str(json_get_text(stream, "retention"), "workqueue"))
            check_passed_jobs(title, info, filters);
        bool compares = has_only_own_subjects(stream) && !slice_eq_str(filters, "[\">\"]");
        for (struct json_walk w =
                 json_walk_of(compares ? subjects_apart(filters, json_get(stream, "subjects")) : SLICE_EMPTY);
             json_next(&w);)
            cli_note("warning: %.*s: the filter %.*s matches none of the stream's subjects", CLI_S(title),
                     CLI_S(json_get_text(w.value, "")));
    }
    if (dead.len > 0 && !slice_eq(dead, dead_letter_subject(before)) &&
        !is_stored(key_placeholder_to_wildcard(dead)))
        cli_note("warning: %.*s: no stream of this account takes the dead-letter subject %.*s", CLI_S(title),
                 CLI_S(dead));
}

/* Returns the items of all pages of an API list request, or none if the user lacks the permission. */
static slice request_api_list_if_permitted(slice suffix, const char *member)
{
    struct json_list all = json_list_new();
    for (size_t count = 0, added = 1; added > 0; count += added) {
        const slice page = api_optional(api_subject(suffix), cli_format("{\"offset\":%zu}", count));
        added = 0;
        for (struct json_walk w = json_walk_of(json_get(page, member)); json_next(&w); added++)
            json_list_add(&all, w.value);
        if ((int64_t)(count + added) >= json_get_int(page, "total"))
            break;
    }
    return json_list_end(&all);
}

static bool overlaps_any_subject(slice pattern, slice subjects)
{
    return json_item_count(subjects_apart(json_push(SLICE_EMPTY, json_of_text(pattern)), subjects)) == 0;
}

void mistakes_warn_of_unstored_dead_letters(slice title, slice before, slice after,
                                            const struct mistakes_plan *plan)
{
    const slice kept = json_get(after, "subjects"),
                lost = subjects_outside(json_get(before, "subjects"), kept);
    if (json_item_count(lost) == 0 || api_is_go_server())
        return;
    for (struct json_walk s =
             json_walk_of(request_api_list_if_permitted(SLICE_LIT("STREAM.LIST"), "streams"));
         json_next(&s);) {
        const slice stream = json_get_text(s.value, "config.name");
        if (json_get_int(s.value, "state.consumer_count") == 0)
            continue;
        struct arena *outer = cli_scope_begin();
        for (struct json_walk c = json_walk_of(
                 request_api_list_if_permitted(cli_format("CONSUMER.LIST.%.*s", CLI_S(stream)), "consumers"));
             json_next(&c);) {
            const slice dead =
                dead_letter_subject(plan != NULL ? plan->config_of(c.value) : json_get(c.value, "config"));
            const slice pattern = key_placeholder_to_wildcard(dead);
            if (dead.len > 0 && slice_eq(dead, dead_letter_subject(json_get(c.value, "config"))) &&
                overlaps_any_subject(pattern, lost) && !overlaps_any_subject(pattern, kept) &&
                (plan == NULL || !plan->is_stored(pattern)))
                cli_note("warning: %.*s: no stream would take %.*s, the dead-letter subject of consumer %.*s "
                         "> %.*s",
                         CLI_S(title), CLI_S(dead), CLI_S(stream), CLI_S(json_get_text(c.value, "name")));
        }
        cli_scope_end(outer);
    }
}

bool mistakes_server_stores(slice subject)
{
    slice reply = api_optional(api_subject(SLICE_LIT("STREAM.NAMES")),
                               json_set(SLICE_LIT("{}"), "subject", json_of_text(subject)));
    return reply.len == 0 || api_error(reply) != 0 || json_item_count(json_get(reply, "streams")) > 0;
}
