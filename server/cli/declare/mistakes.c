#include "server/cli/declare/mistakes.h"

#include "server/cli/api.h"
#include "server/cli/bucket.h"
#include "server/cli/declare/subjects.h"
#include "server/cli/json.h"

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

void mistakes_of_consumer(slice title, slice before, slice after, slice stream,
                          bool (*is_stored)(slice subject))
{
    slice filters = subjects_filters_of(after),
          dead = json_get_text(json_get_key(json_get(after, "metadata"), SLICE_LIT("midge.dead_letter")), "");
    if (before.len == 0 ||
        !slice_eq(json_get_list(filters, ""), json_get_list(subjects_filters_of(before), ""))) {
        check_spelling(title, filters);
        bool compares = has_only_own_subjects(stream) && !slice_eq_str(filters, "[\">\"]");
        for (struct json_walk w =
                 json_walk_of(compares ? subjects_apart(filters, json_get(stream, "subjects")) : SLICE_EMPTY);
             json_next(&w);)
            cli_note("warning: %.*s: the filter %.*s matches none of the stream's subjects", CLI_S(title),
                     CLI_S(json_get_text(w.value, "")));
    }
    if (dead.len == 0 ||
        slice_eq(dead, json_get_text(
                           json_get_key(json_get(before, "metadata"), SLICE_LIT("midge.dead_letter")), "")))
        return;
    const char *text = cli_str(dead), *key = strstr(text, "{{key}}");
    if (!is_stored(key != NULL ? cli_format("%.*s>", (int)(key - text), text) : dead))
        cli_note("warning: %.*s: no stream of this account takes the dead-letter subject %s", CLI_S(title),
                 text);
}

bool mistakes_server_stores(slice subject)
{
    slice reply = api_optional(api_subject(SLICE_LIT("STREAM.NAMES")),
                               json_set(SLICE_LIT("{}"), "subject", json_of_text(subject)));
    return reply.len == 0 || api_error(reply) != 0 || json_item_count(json_get(reply, "streams")) > 0;
}
