/* midge pub, sub, request and reply. */
#include "base/env.h"
#include "server/cli/api.h"
#include "server/cli/commands.h"
#include "server/cli/json.h"
#include "server/cli/output.h"
#include "server/cli/settings.h"

#include <midge/headers.h>
#include <unistd.h>

enum { BODY_MAX = 64 << 20, FLUSH_EVERY = 4096, ID_LEN = 22 };

#define FLAG_HEADER                                                                \
    {                                                                              \
        "header H", FLAG_TEXT, "NAME:VALUE", NULL, "add a header; may be repeated" \
    }
#define FLAG_RAW                                                           \
    {                                                                      \
        "raw r", FLAG_SWITCH, NULL, NULL, "print only payloads, unescaped" \
    }

const struct flag pub_flags[] = {
    FLAG_HEADER,
    {"reply", FLAG_TEXT, "SUBJECT", NULL, "set the reply subject"},
    {"count", FLAG_NUMBER, "N", NULL, "publish N messages; {{Count}} in the body or a header is the number"},
    {"sleep", FLAG_DURATION, "DURATION", NULL, "wait between messages"},
    {"jetstream J", FLAG_SWITCH, NULL, NULL, "wait for the acknowledgement of a stream"},
    {"force-stdin", FLAG_SWITCH, NULL, NULL, "read the body from the standard input, even from a terminal"},
    {"quiet q", FLAG_SWITCH, NULL, NULL, "print nothing"},
    FLAGS_END,
};

const struct flag sub_flags[] = {
    {"queue", FLAG_TEXT, "NAME", NULL, "join a queue group"},
    {"count", FLAG_NUMBER, "N", NULL, "exit after N messages"},
    {"wait", FLAG_DURATION, "DURATION", NULL, "exit after this time without a message"},
    {"headers-only", FLAG_SWITCH, NULL, NULL, "do not print payloads"},
    FLAG_RAW,
    FLAGS_END,
};

const struct flag request_flags[] = {
    FLAG_HEADER,
    {"count", FLAG_NUMBER, "N", NULL, "send N requests"},
    {"replies", FLAG_NUMBER, "N", NULL, "wait for N replies; 0: for all that come within the timeout"},
    {"force-stdin", FLAG_SWITCH, NULL, NULL, "read the body from the standard input, even from a terminal"},
    FLAG_RAW,
    FLAGS_END,
};

const struct flag reply_flags[] = {
    FLAG_HEADER,
    {"echo", FLAG_SWITCH, NULL, NULL, "reply with the request's payload; the default without BODY"},
    {"queue q", FLAG_TEXT, "NAME", NULL, "the queue group (NATS-RPLY-22, as with the `nats` tool)"},
    {"count", FLAG_NUMBER, "N", NULL, "exit after N requests"},
    {"sleep", FLAG_DURATION, "DURATION", NULL, "wait before each reply"},
    FLAGS_END,
};

/* Returns the text for a template's word, or an empty slice for an unknown one. */
static slice template_value(slice word, int64_t n)
{
    unsigned long long id[2];
    word = slice_from(word, slice_starts(word, SLICE_LIT(".")));
    if (slice_eq_str(word, "Count"))
        return json_of_int(n);
    if (slice_eq_str(word, "TimeStamp"))
        return cli_format("%.19sZ", cli_str(json_get_text(json_of_time(0), "")));
    if (slice_eq_str(word, "Unix") || slice_eq_str(word, "UnixNano"))
        return json_of_int(env_wall_ns(cli_env()) / (slice_eq_str(word, "Unix") ? CLI_SECOND : 1));
    if (!slice_eq_str(word, "ID"))
        return SLICE_EMPTY;
    env_random(cli_env(), id, sizeof id);
    return slice_first(cli_format("%016llX%016llX", id[0], id[1]), ID_LEN);
}

/* Replaces the templates, such as {{Count}}, also with blanks or a dot inside the braces. */
static slice numbered(slice text, int64_t n)
{
    struct codec_out out = cli_buffer();
    while (text.len > 0) {
        slice rest = slice_from(text, 2);
        slice value =
            slice_starts(text, SLICE_LIT("{{")) ? template_value(cli_split(&rest, '}'), n) : SLICE_EMPTY;
        bool replaced = value.len > 0 && slice_starts(rest, SLICE_LIT("}"));
        codec_out_put(&out, replaced ? value : slice_make(slice_ptr(text), 1));
        text = slice_from(replaced ? rest : text, 1);
    }
    return codec_out_slice(&out);
}

/* Returns the header block of the --header flags, or an empty slice. */
static slice given_headers(void)
{
    struct codec_out out = cli_buffer();
    const char *text;
    if (!flag_given("header"))
        return SLICE_EMPTY;
    codec_headers_begin(&out, 0, SLICE_EMPTY);
    for (size_t i = 0; (text = flag_text_at("header", i)) != NULL; i++) {
        slice value = slice_str(text), name = cli_split(&value, ':');
        if (strchr(text, ':') == NULL || name.len == 0 || strpbrk(text, "\r\n") != NULL ||
            strpbrk(cli_str(name), " \t") != NULL)
            cli_fail(CLI_USAGE, "--header takes NAME:VALUE on one line, not \"%s\"", text);
        codec_headers_field(&out, name, cli_split(&value, '\n'));
    }
    codec_headers_end(&out);
    return codec_out_slice(&out);
}

/* A body from the standard input is sent as it is. */
static slice body_of(slice input, int64_t n)
{
    return operand(1) != NULL ? numbered(slice_str(operand(1)), n) : input;
}

static slice read_input(void)
{
    bool wanted = flag_on("force-stdin") || !isatty(STDIN_FILENO);
    return operand(1) == NULL && wanted ? cli_read_file("-", BODY_MAX) : SLICE_EMPTY;
}

static void print_ack(slice ack)
{
    if (!flag_on("quiet"))
        output_line("Stored in %.*s as message %lld%s", CLI_S(json_get_text(ack, "stream")),
                    (long long)json_get_int(ack, "seq"),
                    json_get_bool(ack, "duplicate") ? " (a duplicate)" : "");
}

void run_pub(void)
{
    slice subject = connection_subject(operand(0), false), headers = given_headers();
    slice reply = flag_given("reply") ? connection_subject(flag_text("reply"), false) : SLICE_EMPTY;
    int64_t count = flag_number("count", 1), pause = flag_number("sleep", 0), bytes = 0;
    if (reply.len > 0 && flag_on("jetstream"))
        cli_fail(CLI_USAGE, "--jetstream needs the reply subject for itself");
    slice input = read_input();
    connection_info();
    for (int64_t n = 1; n <= count || count < 0; n++) {
        struct arena *outer = cli_scope_begin();
        slice body = body_of(input, n);
        bytes += (int64_t)body.len;
        if (flag_on("jetstream"))
            print_ack(api_publish(subject, numbered(headers, n), body));
        else
            connection_publish(subject, reply, numbered(headers, n), body);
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
        output_line("Published %lld bytes to %.*s", (long long)bytes, CLI_S(subject));
    else
        output_line("Published %lld messages to %.*s", (long long)count, CLI_S(subject));
}

static void print_raw(slice payload)
{
    output_raw(payload);
    output_raw(SLICE_LIT("\n"));
}

static void print_received(const struct nats_message *m, int64_t n)
{
    printf("[#%lld] ", (long long)n);
    output_escaped(stdout, m->subject, false);
    if (m->reply.len > 0) {
        fputs(", reply to ", stdout);
        output_escaped(stdout, m->reply, false);
    }
    putchar('\n');
    output_message(m->headers, flag_on("headers-only") ? SLICE_EMPTY : m->payload);
}

void run_sub(void)
{
    int64_t count = flag_number("count", 0), wait = flag_number("wait", 0);
    for (size_t i = 0; i < operand_count(); i++)
        connection_subscribe(connection_subject(operand(i), true), flag_text("queue"));
    connection_flush();
    connection_keep();
    if (!flag_on("raw"))
        cli_note("subscribed to %s%s", operand(0), operand_count() > 1 ? " and more" : "");
    for (int64_t n = 1; n <= count || count <= 0; n++) {
        struct arena *outer = cli_scope_begin();
        struct nats_message m;
        bool got = connection_next(&m, wait > 0 ? cli_now() + wait : CLI_NEVER);
        if (!got && count > 0)
            cli_fail(CLI_NO_REPLY, "%lld of %lld messages came in time", (long long)n - 1, (long long)count);
        if (got && flag_on("raw"))
            print_raw(m.payload);
        else if (got)
            print_received(&m, n);
        output_flush();
        cli_scope_end(outer);
        if (!got)
            return;
    }
}

static void request_once(slice subject, slice headers, slice body)
{
    int64_t wanted = flag_number("replies", 1), got = 0;
    slice inbox = connection_inbox();
    struct nats_message m;
    connection_publish(subject, inbox, headers, body);
    for (int64_t deadline = connection_deadline();
         (got < wanted || wanted <= 0) && connection_await(inbox, &m, deadline); got++) {
        if (m.status == STATUS_NO_RESPONDERS)
            cli_fail(CLI_NO_REPLY, "no responders on %.*s", CLI_S(subject));
        if (flag_on("raw"))
            print_raw(m.payload);
        else
            output_message(m.headers, m.payload);
        output_flush();
    }
    if (got == 0 || got < wanted)
        cli_fail(CLI_NO_REPLY, "%s on %.*s within %.*s", got == 0 ? "no reply" : "too few replies",
                 CLI_S(subject), CLI_S(output_duration(settings_get()->timeout)));
}

void run_request(void)
{
    slice subject = connection_subject(operand(0), false), headers = given_headers(), input = read_input();
    connection_info();
    for (int64_t n = 1; n <= flag_number("count", 1); n++) {
        struct arena *outer = cli_scope_begin();
        request_once(subject, numbered(headers, n), body_of(input, n));
        cli_scope_end(outer);
    }
}

void run_reply(void)
{
    slice headers = given_headers();
    int64_t count = flag_number("count", 0);
    connection_subscribe(connection_subject(operand(0), true),
                         flag_given("queue") ? flag_text("queue") : "NATS-RPLY-22");
    connection_flush();
    connection_keep();
    cli_note("answering requests on %s", operand(0));
    for (int64_t n = 1; n <= count || count <= 0; n++) {
        struct arena *outer = cli_scope_begin();
        struct nats_message m;
        if (connection_next(&m, CLI_NEVER)) {
            print_received(&m, n);
            output_flush();
            connection_sleep(flag_number("sleep", 0));
            if (m.reply.len > 0)
                connection_publish(m.reply, SLICE_EMPTY, numbered(headers, n),
                                   flag_on("echo") ? m.payload : body_of(m.payload, n));
        }
        cli_scope_end(outer);
    }
    connection_flush();
}
