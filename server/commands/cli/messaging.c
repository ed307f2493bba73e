/* midge pub, sub, request and reply. */
#include "base/array.h"
#include "base/time_text.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/lines.h"
#include "server/commands/cli/message_json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/reader.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/template.h"
#include "server/commands/cli/translate.h"

#include <midge/headers.h>
#include <stdlib.h>
#include <unistd.h>

enum { FLUSH_EVERY = 4096, STATUS_FIRST_ERROR = 400 };

#define FLAG_RAW {"raw r", FLAG_SWITCH, NULL, NULL, "print only payloads, unescaped"}

const struct flag pub_flags[] = {
    FLAG_HEADER,
    FLAG_TEMPLATES,
    {"reply", FLAG_TEXT, "SUBJECT", NULL, "set the reply subject"},
    {"count", FLAG_NUMBER, "N", NULL,
     "publish N messages; {{Count}} in the subject, the body or a header is the number"},
    {"sleep", FLAG_DURATION, "DURATION", NULL, "wait between messages"},
    {"jetstream J", FLAG_SWITCH, NULL, NULL, "wait for the acknowledgement of a stream"},
    {"force-stdin", FLAG_SWITCH, NULL, NULL, "read the body from the standard input, even from a terminal"},
    {"lines", FLAG_SWITCH, NULL, NULL, "publish one message for each line of the standard input"},
    {"json j", FLAG_SWITCH, NULL, NULL, "with --jetstream, print each acknowledgement as a line of JSON"},
    {"quiet q", FLAG_SWITCH, NULL, NULL, "print nothing"},
    FLAGS_END,
};

const struct flag sub_flags[] = {
    {"queue", FLAG_TEXT, "NAME", NULL, "join a queue group"},
    {"count", FLAG_NUMBER, "N", NULL, "exit after N messages"},
    {"wait", FLAG_DURATION, "DURATION", NULL, "exit after this time without a message"},
    {"headers-only", FLAG_SWITCH, NULL, NULL, "do not print payloads"},
    {"stream", FLAG_TEXT, "STREAM", NULL, "read this stream, without consuming its messages"},
    {"all", FLAG_SWITCH, NULL, NULL, "... from its first message (the default)"},
    {"new", FLAG_SWITCH, NULL, NULL, "... from its next message"},
    {"last", FLAG_SWITCH, NULL, NULL, "... from its last message"},
    {"last-per-subject", FLAG_SWITCH, NULL, NULL, "... from the last message of each subject"},
    {"start-sequence", FLAG_NUMBER, "SEQUENCE", NULL, "... from this message"},
    {"since", FLAG_DURATION, "DURATION", NULL, "... from the first message that is younger than this"},
    {"terminate-at-end T", FLAG_SWITCH, NULL, NULL, "... and exit after its last message"},
    FLAG_RAW,
    FLAG_JSON_LINES,
    FLAG_TRANSLATE,
    FLAGS_END,
};

const struct flag request_flags[] = {
    FLAG_HEADER,
    FLAG_TEMPLATES,
    {"count", FLAG_NUMBER, "N", NULL, "send N requests"},
    {"replies", FLAG_NUMBER, "N", NULL, "wait for N replies; 0: for all that come within the timeout"},
    {"force-stdin", FLAG_SWITCH, NULL, NULL, "read the body from the standard input, even from a terminal"},
    FLAG_RAW,
    FLAG_JSON_LINES,
    FLAG_TRANSLATE,
    FLAGS_END,
};

const struct flag reply_flags[] = {
    FLAG_HEADER,
    FLAG_TEMPLATES,
    {"echo", FLAG_SWITCH, NULL, NULL, "reply with the request's payload; the default without BODY"},
    {"queue q", FLAG_TEXT, "NAME", NULL, "the queue group (NATS-RPLY-22, as with the `nats` tool)"},
    {"count", FLAG_NUMBER, "N", NULL, "exit after N requests"},
    {"sleep", FLAG_DURATION, "DURATION", NULL, "wait before each reply"},
    FLAG_JSON_LINES,
    FLAGS_END,
};

/* Returns the body of message number `n`: the operand with its templates filled in, or else the standard
 * input unchanged. */
static slice body_of(slice input, int64_t n)
{
    return operand(1) != NULL ? template_fill(slice_str(operand(1)), n, NULL) : input;
}

static slice subject_of(int64_t n)
{
    return connection_subject(cli_str(template_fill(slice_str(operand(0)), n, NULL)), false);
}

static slice read_input(void)
{
    bool wanted = flag_on("force-stdin") || !isatty(STDIN_FILENO);
    return operand(1) == NULL && wanted ? connection_read_payload("-") : SLICE_EMPTY;
}

static void print_ack(slice ack)
{
    if (flag_on("json"))
        message_print_json(json_format(ack, 0));
    else if (!flag_on("quiet"))
        output_line("Stored in %.*s as message %lld%s", CLI_S(json_get_text(ack, "stream")),
                    (long long)json_get_int(ack, "seq"),
                    json_get_bool(ack, "duplicate") ? " (a duplicate)" : "");
}

static void publish(slice subject, slice reply, slice headers, slice body)
{
    if (flag_on("jetstream"))
        print_ack(api_publish(subject, headers, body));
    else
        connection_publish(subject, reply, headers, body);
}

static void publish_lines(slice reply, slice headers)
{
    struct lines lines = lines_open((size_t)connection_max_payload());
    int64_t n = 0;
    for (slice line; lines_next(&lines, &line);) {
        struct arena *outer = cli_scope_begin();
        if (n++ > 0 && flag_given("sleep")) {
            connection_flush();
            connection_sleep(flag_number("sleep", 0));
        }
        publish(subject_of(n), reply, template_fill(headers, n, NULL), line);
        /* Flush before waiting for input, which may take long, as with `tail -f`. */
        if (!lines_has_next(&lines) && !flag_on("jetstream"))
            connection_flush();
        if (!lines_has_next(&lines))
            output_flush();
        cli_scope_end(outer);
    }
    if (!flag_on("quiet") && !flag_on("jetstream"))
        output_line("Published %lld messages to %s", (long long)n, operand(0));
}

void run_pub(void)
{
    slice first = subject_of(1), headers = given_headers();
    slice reply = flag_given("reply") ? connection_subject(flag_text("reply"), false) : SLICE_EMPTY;
    int64_t count = flag_number("count", 1), pause = flag_number("sleep", 0), bytes = 0;
    if (reply.len > 0 && flag_on("jetstream"))
        cli_fail(CLI_USAGE, "--jetstream needs the reply subject for itself");
    if (flag_on("json") && !flag_on("jetstream"))
        cli_fail(CLI_USAGE, "--json prints acknowledgements, so it needs --jetstream");
    if (flag_on("lines") && (operand(1) != NULL || flag_given("count")))
        cli_fail(CLI_USAGE, "--lines takes neither a BODY nor --count");
    if (flag_on("lines")) {
        publish_lines(reply, headers);
        return;
    }
    slice input = read_input();
    connection_info();
    for (int64_t n = 1; n <= count || count < 0; n++) {
        struct arena *outer = cli_scope_begin();
        slice subject = n == 1 ? first : subject_of(n), body = body_of(input, n);
        bytes += (int64_t)body.len;
        publish(subject, reply, template_fill(headers, n, NULL), body);
        if (pause > 0 || n % FLUSH_EVERY == 0)
            connection_flush();
        if (count > 1 && (flag_on("quiet") || !flag_on("jetstream")))
            output_progress((uint64_t)bytes, (uint64_t)((double)bytes / (double)n * (double)count));
        if (n != count)
            connection_sleep(pause);
        cli_scope_end(outer);
    }
    connection_flush();
    output_progress_end();
    if (flag_on("quiet") || flag_on("jetstream"))
        return;
    if (count == 1)
        output_line("Published %lld bytes to %.*s", (long long)bytes, CLI_S(first));
    else
        output_line("Published %lld messages to %s", (long long)count, operand(0));
}

static void print_raw(const struct nats_message *m)
{
    output_raw(translate(m->subject, m->payload));
    output_raw(SLICE_LIT("\n"));
}

static void print_json(const struct nats_message *m, const struct codec_ack_reply *place)
{
    message_print_json(message_format_json(
        m, flag_on("headers-only") ? SLICE_EMPTY : translate(m->subject, m->payload), place));
}

static void print_received(const struct nats_message *m, int64_t n)
{
    if (flag_on("json")) {
        print_json(m, NULL);
        return;
    }
    printf("[#%lld] ", (long long)n);
    output_escaped(stdout, m->subject, false);
    if (m->reply.len > 0) {
        fputs(", reply to ", stdout);
        output_escaped(stdout, m->reply, false);
    }
    putchar('\n');
    output_message(m->headers, flag_on("headers-only") ? SLICE_EMPTY : translate(m->subject, m->payload));
}

/* Returns the deliver policy that a flag names, or NULL. */
static const char *chosen_start(void)
{
    static const char *const starts[][2] = {{"all", "all"},
                                            {"new", "new"},
                                            {"last", "last"},
                                            {"last-per-subject", "last_per_subject"},
                                            {"start-sequence", "by_start_sequence"},
                                            {"since", "by_start_time"}};
    const char *const *chosen = NULL;
    for (size_t i = 0; i < countof(starts); i++) {
        if (flag_on(starts[i][0]) && chosen != NULL)
            cli_fail(CLI_USAGE, "--%s and --%s exclude each other", chosen[0], starts[i][0]);
        chosen = flag_on(starts[i][0]) ? starts[i] : chosen;
    }
    if (flag_number("start-sequence", 1) < 1 || flag_number("since", 1) < 1)
        cli_fail(CLI_USAGE, "--start-sequence and --since must be above 0");
    return chosen != NULL ? chosen[1] : NULL;
}

static const char *chosen_stream(slice filter)
{
    if (flag_given("stream") && !name_is_token(flag_text("stream")))
        cli_fail(CLI_USAGE, "\"%s\" is not a valid stream name", flag_text("stream"));
    if (flag_given("stream"))
        return flag_text("stream");
    slice names = api_list(SLICE_LIT("streams"), SLICE_LIT("STREAM.NAMES"),
                           json_set(SLICE_LIT("{}"), "subject", json_of_text(filter)), "streams");
    size_t count = json_item_count(names);
    if (count != 1)
        cli_fail(count == 0 ? CLI_NOT_FOUND : CLI_USAGE,
                 "%zu streams take the subject %.*s; name one with --stream", count, CLI_S(filter));
    return cli_str(json_get_list(names, ""));
}

static bool print_stored(void *ctx, const struct nats_message *m, const struct codec_ack_reply *place)
{
    char time[TIME_TEXT_MAX];
    int64_t *shown = ctx;
    ++*shown;
    if (flag_on("json")) {
        print_json(m, place);
    } else if (flag_on("raw")) {
        print_raw(m);
    } else {
        output_line("[#%lld] %.*s, sequence %llu at %.*s", (long long)*shown, CLI_S(m->subject),
                    (unsigned long long)place->stream_seq,
                    CLI_S(output_time(time_text(place->timestamp, time))));
        output_message(m->headers, flag_on("headers-only") ? SLICE_EMPTY : translate(m->subject, m->payload));
    }
    output_flush();
    return *shown != flag_number("count", 0);
}

static void read_stream(const char *policy)
{
    int64_t shown = 0, count = flag_number("count", 0);
    if (operand_count() > 1 || flag_given("queue"))
        cli_fail(CLI_USAGE, "a stream is read with at most one subject, and without --queue");
    slice filter = connection_subject(operand(0) != NULL ? operand(0) : ">", true);
    const char *stream = chosen_stream(filter);
    connection_enable_reconnect();
    reader_run(
        &(struct reader_options){.stream = stream,
                                 .filter = filter,
                                 .what = cli_format("stream %s", stream),
                                 .policy = policy != NULL ? policy : "all",
                                 .start_seq = (uint64_t)flag_number("start-sequence", 0),
                                 .start_time = json_of_time(-flag_number("since", 0)),
                                 .replay = "all",
                                 .idle = flag_number("wait", 0),
                                 .headers_only = flag_on("headers-only"),
                                 .follows = !flag_on("terminate-at-end"),
                                 .ends_as_begun = flag_on("terminate-at-end") && !flag_on("last-per-subject"),
                                 .each = print_stored,
                                 .ctx = &shown});
    if (shown < count && !flag_on("terminate-at-end"))
        cli_fail(CLI_NO_REPLY, "%lld of %lld messages came in time", (long long)shown, (long long)count);
}

void run_sub(void)
{
    const char *policy = chosen_start();
    if (operand(0) == NULL && !flag_given("stream"))
        cli_fail(CLI_USAGE, "usage: midge sub SUBJECT..., or midge sub --stream STREAM");
    if (policy != NULL || flag_given("stream") || flag_on("terminate-at-end")) {
        read_stream(policy);
        return;
    }
    int64_t count = flag_number("count", 0), wait = flag_number("wait", 0);
    for (size_t i = 0; i < operand_count(); i++)
        connection_subscribe(connection_subject(operand(i), true), flag_text("queue"));
    connection_flush();
    connection_enable_reconnect();
    if (!flag_on("raw"))
        cli_note("subscribed to %s%s", operand(0), operand_count() > 1 ? " and more" : "");
    for (int64_t n = 1; n <= count || count <= 0; n++) {
        struct arena *outer = cli_scope_begin();
        struct nats_message m;
        bool got = connection_next(&m, wait > 0 ? cli_now() + wait : CLI_NEVER);
        if (!got && count > 0)
            cli_fail(CLI_NO_REPLY, "%lld of %lld messages came in time", (long long)n - 1, (long long)count);
        if (got && flag_on("raw") && !flag_on("json"))
            print_raw(&m);
        else if (got)
            print_received(&m, n);
        output_flush();
        cli_scope_end(outer);
        if (!got)
            return;
    }
}

/* Returns the error that a service or the server reports in a reply's headers, or an empty slice. */
static slice error_in_reply(const struct nats_message *m)
{
    slice text = SLICE_EMPTY, code = SLICE_EMPTY;
    if (m->status >= STATUS_FIRST_ERROR)
        return cli_format("%.*s (%u)", CLI_S(m->description), m->status);
    const bool has_text = codec_headers_get(m->headers, SLICE_LIT("Nats-Service-Error"), &text),
               has_code = codec_headers_get(m->headers, SLICE_LIT("Nats-Service-Error-Code"), &code);
    if (!has_text && !has_code)
        return SLICE_EMPTY;
    text = text.len > 0 ? text : SLICE_LIT("no description");
    return code.len > 0 ? cli_format("%.*s (%.*s)", CLI_S(text), CLI_S(code)) : text;
}

/* Sends the request and prints the replies. Returns false if any reply was an error. */
static bool request_once(slice subject, slice headers, slice body)
{
    int64_t wanted = flag_number("replies", 1), got = 0;
    slice inbox = connection_inbox();
    struct nats_message m;
    bool succeeded = true;
    connection_publish(subject, inbox, headers, body);
    for (int64_t deadline = connection_deadline();
         (got < wanted || wanted <= 0) && connection_await(inbox, &m, deadline); got++) {
        if (m.status == STATUS_NO_RESPONDERS)
            cli_fail(CLI_NO_REPLY, "no responders on %.*s", CLI_S(subject));
        if (flag_on("json"))
            print_json(&m, NULL);
        else if (flag_on("raw"))
            print_raw(&m);
        else
            output_message(m.headers, translate(subject, m.payload));
        output_flush();
        const slice error = error_in_reply(&m);
        if (error.len > 0)
            cli_note("the reply on %.*s is an error: %.*s", CLI_S(subject), CLI_S(error));
        succeeded = succeeded && error.len == 0;
    }
    if (got == 0 || got < wanted)
        cli_fail(CLI_NO_REPLY, "%s on %.*s within %.*s", got == 0 ? "no reply" : "too few replies",
                 CLI_S(subject), CLI_S(output_duration(settings_get()->timeout)));
    return succeeded;
}

void run_request(void)
{
    slice first = subject_of(1), headers = given_headers(), input = read_input();
    bool succeeded = true;
    connection_info();
    for (int64_t n = 1; n <= flag_number("count", 1); n++) {
        struct arena *outer = cli_scope_begin();
        succeeded &=
            request_once(n == 1 ? first : subject_of(n), template_fill(headers, n, NULL), body_of(input, n));
        cli_scope_end(outer);
    }
    if (!succeeded)
        exit(CLI_FAILED);
}

void run_reply(void)
{
    slice headers = given_headers();
    int64_t count = flag_number("count", 0);
    connection_subscribe(connection_subject(operand(0), true),
                         flag_given("queue") ? flag_text("queue") : "NATS-RPLY-22");
    connection_flush();
    connection_enable_reconnect();
    cli_note("answering requests on %s", operand(0));
    for (int64_t n = 1; n <= count || count <= 0; n++) {
        struct arena *outer = cli_scope_begin();
        struct nats_message m;
        if (connection_next(&m, CLI_NEVER)) {
            print_received(&m, n);
            output_flush();
            connection_sleep(flag_number("sleep", 0));
            if (m.reply.len > 0)
                connection_publish(m.reply, SLICE_EMPTY, template_fill(headers, n, NULL),
                                   flag_on("echo") || operand(1) == NULL
                                       ? m.payload
                                       : template_fill(slice_str(operand(1)), n, &m.payload));
        }
        cli_scope_end(outer);
    }
    connection_flush();
}
