#include "server/commands/cli/adopt.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/gets.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/settings.h"

#include <midge/headers.h>

/* A republished entry has its original's sequence in this header. A client's write lacks the header. */
#define ADOPTED_HEADER "Midge-Adopted"

enum { BATCH = 256 };

struct adoption {
    const char *stream;
    slice what;
    slice root, bucket; /* the first two tokens of the bucket's own subjects */
    bool allows_ttl;
    int64_t written;
};

static char advice[2 * 256];

static void print_resume_advice_after_signal(void)
{
    if (interrupt_was_caused_by_signal())
        cli_note("%s", advice);
}

/* Returns the header lines to republish. Nats-* and Midge-* headers would act again, so they are dropped,
 * except an allowed Nats-TTL. A marker that the server has written becomes a KV purge. */
static slice headers_to_republish(const struct adoption *a, slice headers)
{
    struct codec_out out = cli_buffer();
    slice value;
    if (codec_headers_get(headers, SLICE_LIT("Nats-Marker-Reason"), &value) &&
        !codec_headers_get(headers, SLICE_LIT("KV-Operation"), &value))
        codec_out_put(&out, SLICE_LIT("KV-Operation: PURGE\r\n"));
    cli_split(&headers, '\n');
    while (headers.len > 0) {
        const slice line = cli_split(&headers, '\n');
        const bool is_servers =
            slice_starts(line, SLICE_LIT("Nats-")) || slice_starts(line, SLICE_LIT("Midge-"));
        if (line.len > 0 && (!is_servers || (a->allows_ttl && slice_starts(line, SLICE_LIT("Nats-TTL:")))))
            codec_out_put(&out, cli_format("%.*s\r\n", CLI_S(line)));
    }
    return codec_out_slice(&out);
}

static slice get_bucket_message(const struct adoption *a, slice request)
{
    const slice reply = api_try(cli_format("STREAM.MSG.GET.%s", a->stream), request);
    return api_error(reply) == API_NO_MESSAGE ? SLICE_EMPTY : json_get(api_check(reply, a->what), "message");
}

/* Publishes the entry, unless a client has written its key or an earlier attempt has republished it. */
static void republish_entry(struct adoption *a, slice entry, slice subject)
{
    const int64_t seq = json_get_int(entry, "seq");
    const slice kept = headers_to_republish(a, json_get_bytes(entry, "hdrs"));
    const bool is_plain = strcmp(settings_get()->api_prefix, "$JS.API") == 0 || !slice_eq_str(a->root, "$KV");
    for (int64_t expected = 0;;) {
        const slice headers = cli_format("NATS/1.0\r\n%.*s" ADOPTED_HEADER
                                         ": %lld\r\nNats-Expected-Last-Subject-Sequence: %lld\r\n\r\n",
                                         CLI_S(kept), (long long)seq, (long long)expected);
        const slice ack = api_try_publish(is_plain ? subject : api_subject(subject), headers,
                                          json_get_bytes(entry, "data"));
        if (api_error(ack) != API_WRONG_LAST_SEQUENCE &&
            api_error(ack) != API_WRONG_LAST_SEQUENCE_IN_FLIGHT) {
            api_check(ack, a->what);
            a->written++;
            return;
        }
        const slice last =
            get_bucket_message(a, json_set(SLICE_LIT("{}"), "last_by_subj", json_of_text(subject)));
        slice original;
        if (last.len > 0 &&
            (!codec_headers_get(json_get_bytes(last, "hdrs"), SLICE_LIT(ADOPTED_HEADER), &original) ||
             json_get_int(original, "") >= seq))
            return;
        if (json_get_int(last, "seq") == expected) /* No change, so the conflict was a write in flight. */
            connection_sleep(NS_PER_SECOND / 10);
        interrupt_check();
        expected = json_get_int(last, "seq");
    }
}

static slice bucket_in(slice entry, slice *rest)
{
    *rest = json_get_text(entry, "subject");
    cli_split(rest, '.');
    return cli_split(rest, '.');
}

/* Republishes the entries. To free space, it purges the originals each time it has republished a group of
 * consecutive entries from the same origin bucket. */
static void republish_entry_batch(struct adoption *a, const slice *entries, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        slice rest, next_rest;
        const slice bucket = bucket_in(entries[i], &rest);
        if (slice_eq(bucket, a->bucket))
            continue;
        interrupt_check();
        republish_entry(a, entries[i],
                        cli_format("%.*s.%.*s.%.*s", CLI_S(a->root), CLI_S(a->bucket), CLI_S(rest)));
        if (i + 1 < count && slice_eq(bucket_in(entries[i + 1], &next_rest), bucket))
            continue;
        const slice filter = json_of_text(cli_format("%.*s.%.*s.>", CLI_S(a->root), CLI_S(bucket)));
        api_call(a->what, cli_format("STREAM.PURGE.%s", a->stream),
                 cli_format("{\"filter\":%.*s,\"seq\":%lld}", CLI_S(filter),
                            (long long)api_sum(json_get_int(entries[i], "seq"), 1)));
    }
}

int64_t adopt_move_entries_to_own_subjects(const char *stream)
{
    const bool is_kv = slice_starts(slice_str(stream), SLICE_LIT(KV_PREFIX));
    const char *name = stream + strlen(is_kv ? KV_PREFIX : OBJECT_PREFIX);
    snprintf(advice, sizeof advice,
             "some entries still have their origin's name, and `midge %s adopt %s` continues with them",
             is_kv ? "kv" : "object", name);
    const char *outer_advice = cli_add_to_failure(advice);
    interrupt_undo_with(print_resume_advice_after_signal);
    struct adoption a = {.stream = stream,
                         .what = cli_format("bucket %s", name),
                         .root = slice_str(is_kv ? "$KV" : "$O"),
                         .bucket = slice_str(name)};
    const slice info = api_call(a.what, cli_format("STREAM.INFO.%s", stream), SLICE_EMPTY);
    a.allows_ttl = json_get_bool(info, "config.allow_msg_ttl");
    struct gets g = {.stream = stream,
                     .filter = cli_format("%.*s.*.>", CLI_S(a.root)),
                     .next = 1,
                     .last = json_get_int(info, "state.last_seq")};
    for (size_t count = 1; count > 0;) {
        struct arena *outer = cli_scope_begin();
        slice *entries, one;
        count = gets_next(&g, BATCH, &entries);
        if (count == 0 && g.next <= g.last) { /* A single get distinguishes the stream's end from an error. */
            one = get_bucket_message(&a, cli_format("{\"seq\":%lld,\"next_by_subj\":%.*s}", (long long)g.next,
                                                    CLI_S(json_of_text(g.filter))));
            entries = &one;
            count = json_get_int(one, "seq") >= g.next && json_get_int(one, "seq") <= g.last;
            g.next = api_sum(json_get_int(one, "seq"), 1);
        }
        if (count > 0)
            republish_entry_batch(&a, entries, count);
        cli_scope_end(outer);
    }
    interrupt_undo_with(NULL);
    cli_add_to_failure(outer_advice);
    return a.written;
}

void adopt_execute_command(enum bucket_kind kind)
{
    if (json_get(bucket_call(kind, bucket_operand(), "INFO", SLICE_EMPTY), "config.mirror").len > 0)
        cli_fail(CLI_FAILED, "bucket %s is a mirror: promote it first", operand(0));
    question_confirm(
        "write the entries that bucket %s has under other names again under its own, with new revisions",
        operand(0));
    output_line("Entries that bucket %s has adopted: %lld", operand(0),
                (long long)adopt_move_entries_to_own_subjects(bucket_stream(kind, operand(0))));
}
