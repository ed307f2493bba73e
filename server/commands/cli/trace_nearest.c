/* Finds subjects that resemble the traced subject, to show possible typos in `midge trace`. */
#include "base/spelling.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/trace_private.h"

#include <midge/subject.h>

enum { NEAREST = 3, STREAMS_ASKED_MAX = 100 };
#define FIRST_REPLY_WAIT (2 * NS_PER_SECOND)
#define NEXT_REPLY_WAIT  (NS_PER_SECOND / 4) /* The wait for a further server's reply. */

struct search {
    slice subject;
    size_t most, count;
    struct candidate {
        slice pattern, taker;
        size_t distance;
    } best[NEAREST];
};

/* Returns the pattern with each wildcard replaced by the tokens of `subject` at that place. */
static slice fill_wildcards(slice pattern, slice subject)
{
    struct codec_out out = cli_buffer();
    for (slice token; codec_subject_token(&pattern, &token);) {
        const slice rest = subject;
        slice own = SLICE_EMPTY;
        codec_subject_token(&subject, &own);
        codec_out_put(&out, slice_str(out.len > 0 ? "." : ""));
        codec_out_put(&out, own.len == 0               ? token
                            : slice_eq_str(token, ">") ? rest
                            : slice_eq_str(token, "*") ? own
                                                       : token);
    }
    return codec_out_slice(&out);
}

static size_t count_literal_bytes(slice pattern)
{
    size_t count = 0;
    for (slice token; codec_subject_token(&pattern, &token);)
        count += codec_subject_has_wildcard(token) ? 0 : token.len;
    return count;
}

/* Returns the edit distance between a subject and a pattern, or SIZE_MAX if it exceeds half of the pattern's
 * literal bytes. Missing or extra tokens at one end count as two edits at most. */
static size_t count_typos_against_pattern(slice pattern, slice subject)
{
    const slice like = fill_wildcards(pattern, subject);
    const slice shorter = like.len < subject.len ? like : subject,
                longer = like.len < subject.len ? subject : like;
    const size_t typos = spelling_distance(like, subject);
    const slice head = slice_first(longer, longer.len - shorter.len), tail = slice_from(longer, shorter.len);
    const bool is_part =
        head.len > 0 && ((slice_starts(longer, shorter) && tail.ptr[0] == '.') ||
                         (slice_eq(slice_from(longer, head.len), shorter) && head.ptr[head.len - 1] == '.'));
    if (is_part)
        return typos > 2 ? 2 : typos;
    return typos <= count_literal_bytes(pattern) / 2 ? typos : SIZE_MAX;
}

static void add_if_similar(struct search *s, slice pattern, const char *kind, slice name)
{
    const bool is_internal = slice_starts(pattern, SLICE_LIT("_")) || slice_starts(pattern, SLICE_LIT("$"));
    if (pattern.len == 0 || (is_internal && pattern.ptr[0] != s->subject.ptr[0]) ||
        codec_subject_matches(pattern, s->subject))
        return;
    struct arena *outer = cli_scope_begin();
    const size_t distance = count_typos_against_pattern(pattern, s->subject);
    cli_scope_end(outer);
    size_t at = 0;
    for (; at < s->count && s->best[at].distance <= distance; at++) {
        if (slice_eq(s->best[at].pattern, pattern))
            return;
    }
    if (at == NEAREST || distance > s->most)
        return;
    s->count += s->count < NEAREST;
    memmove(&s->best[at + 1], &s->best[at], (s->count - at - 1) * sizeof s->best[0]);
    s->best[at] = (struct candidate){pattern, cli_format("%s %.*s", kind, CLI_S(name)), distance};
}

static void add_similar_patterns(struct search *s, slice patterns, const char *kind, slice name)
{
    for (struct json_walk w = json_walk_of(patterns); json_next(&w);)
        add_if_similar(s, json_get_text(w.value, ""), kind, name);
}

static void add_similar_subjects_of_stream(struct search *s, slice info)
{
    add_similar_patterns(s, json_get(info, "config.subjects"), "stream", json_get_text(info, "config.name"));
}

/* A user with grants may not list the streams, but may get the info of some. */
static void search_subjects_of_granted_streams(struct search *s)
{
    const slice user = api_optional(SLICE_LIT("$SYS.REQ.USER.INFO"), SLICE_EMPTY);
    size_t asked = 0;
    for (struct json_walk w = json_walk_of(json_get(user, "data.permissions.publish.allow"));
         json_next(&w);) {
        const slice entry = json_get_text(w.value, "");
        if (slice_starts(entry, SLICE_LIT("$JS.API.STREAM.INFO.")) && !codec_subject_has_wildcard(entry) &&
            asked++ < STREAMS_ASKED_MAX)
            add_similar_subjects_of_stream(
                s, api_optional(api_subject(slice_from(entry, strlen("$JS.API."))), SLICE_EMPTY));
    }
}

static void search_subjects_of_streams(struct search *s)
{
    for (int64_t offset = 0, total = 1; offset < total;) {
        const slice page = api_optional(api_subject(SLICE_LIT("STREAM.LIST")),
                                        cli_format("{\"offset\":%lld}", (long long)offset));
        if (page.len == 0 && offset == 0)
            search_subjects_of_granted_streams(s);
        if (json_get_int(page, "limit") <= 0)
            return;
        for (struct json_walk w = json_walk_of(json_get(page, "streams")); json_next(&w);)
            add_similar_subjects_of_stream(s, w.value);
        total = json_get_int(page, "total");
        offset = api_sum(offset, json_get_int(page, "limit"));
    }
}

/* Looks for similar subjects among the clients' subscriptions. The servers list only the user's account. */
static void search_subjects_of_subscribers(struct search *s)
{
    const slice inbox = connection_inbox();
    struct nats_message m;
    connection_expect_denial(true);
    connection_publish(SLICE_LIT("$SYS.REQ.ACCOUNT.PING.CONNZ"), inbox, SLICE_EMPTY,
                       SLICE_LIT("{\"subscriptions\":true}"));
    for (int64_t wait = FIRST_REPLY_WAIT; connection_await(inbox, &m, cli_now() + wait) && m.status == 0;
         wait = NEXT_REPLY_WAIT) {
        for (struct json_walk w = json_walk_of(json_get(m.payload, "data.connections")); json_next(&w);) {
            const slice mqtt = json_get_text(w.value, "mqtt_client"),
                        name = mqtt.len > 0 ? mqtt : json_get_text(w.value, "name");
            add_similar_patterns(
                s, json_get(w.value, "subscriptions_list"), mqtt.len > 0 ? "MQTT subscriber" : "subscriber",
                name.len > 0 ? name
                             : cli_format("with connection %lld", (long long)json_get_int(w.value, "cid")));
        }
    }
    connection_expect_denial(false);
}

slice trace_find_similar_subjects(slice subject, slice streams, size_t most)
{
    struct search s = {.subject = subject, .most = most};
    struct json_list all = json_list_new();
    for (struct json_walk stream = json_walk_of(streams); json_next(&stream);) {
        for (struct json_walk w = json_walk_of(json_get(stream.value, "consumers")); json_next(&w);)
            add_similar_patterns(&s, json_get(w.value, "filters"), "consumer",
                                 json_get_text(w.value, "name"));
    }
    search_subjects_of_streams(&s);
    search_subjects_of_subscribers(&s);
    for (size_t i = 0; i < s.count; i++)
        json_list_add(&all, cli_format("{\"subject\":%.*s,\"taken_by\":%.*s}",
                                       CLI_S(json_of_text(s.best[i].pattern)),
                                       CLI_S(json_of_text(s.best[i].taker))));
    return json_list_end(&all);
}
