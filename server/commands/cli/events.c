/* midge events: prints the advisories of servers and of JetStream. */
#include "base/array.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/connection.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"

#include <regex.h>

const struct flag events_flags[] = {
    {"all a", FLAG_SWITCH, NULL, NULL, "all kinds of events, and API audits with their requests and replies"},
    {"js-advisory", FLAG_SWITCH, NULL, NULL, "JetStream's advisories (on)"},
    {"srv-advisory", FLAG_SWITCH, NULL, NULL, "connections, disconnections and refused logins (on)"},
    {"js-metric", FLAG_SWITCH, NULL, NULL, "JetStream's samples of acks"},
    {"subjects", FLAG_TEXT, "SUBJECT", NULL, "also the events on this subject; may be repeated"},
    {"filter", FLAG_TEXT, "REGEX", NULL, "only events whose subject or JSON matches, in any letter case"},
    {"count", FLAG_NUMBER, "N", NULL, "exit after N events"},
    {"short", FLAG_SWITCH, NULL, NULL, "print one line for each event"},
    {"json j", FLAG_SWITCH, NULL, NULL, "print a line of JSON for each event"},
    FLAGS_END,
};

static void subscribe(void)
{
    static const struct {
        const char *flag, *subject;
        bool by_default;
    } kinds[] = {{"js-advisory", "$JS.EVENT.ADVISORY.>", true},
                 {"js-metric", "$JS.EVENT.METRIC.>", false},
                 {"srv-advisory", "$SYS.ACCOUNT.*.CONNECT", true},
                 {"srv-advisory", "$SYS.ACCOUNT.*.DISCONNECT", true},
                 {"srv-advisory", "$SYS.SERVER.*.CLIENT.AUTH.ERR", true}};
    size_t count = 0;
    for (const char *text; (text = flag_text_at("subjects", count)) != NULL; count++)
        connection_subscribe(connection_subject(text, true), NULL);
    for (size_t i = 0; i < countof(kinds); i++) {
        if (flag_number(kinds[i].flag, kinds[i].by_default || flag_on("all")) != 0) {
            connection_subscribe(slice_str(kinds[i].subject), NULL);
            count++;
        }
    }
    if (count == 0)
        cli_fail(CLI_USAGE, "the options exclude every kind of event");
    connection_flush();
    connection_enable_reconnect();
}

static slice text_of(slice value)
{
    return value.ptr[0] == '"' ? json_get_text(value, "") : json_format(value, 0);
}

static void print_event(const struct nats_message *m)
{
    static const char *const brief[] = {"action",      "stream",      "consumer",    "subject", "stream_seq",
                                        "client.user", "client.name", "client.host", "leader",  "reason"};
    slice type = json_get_text(m->payload, "type"), time = json_get_text(m->payload, "timestamp");
    const char *last = strrchr(cli_str(type), '.');
    slice line =
        cli_format("[%.*s] %s", CLI_S(output_time(time.len > 0 ? time : json_get_text(json_of_time(0), ""))),
                   last != NULL ? last + 1 : cli_str(m->subject));
    /* Every API request has an audit event, which is shortened because its full reply would bury the other
     * events. */
    bool is_brief = flag_on("short") || (last != NULL && strcmp(last, ".api_audit") == 0 && !flag_on("all"));
    for (size_t i = 0; is_brief && i < countof(brief); i++) {
        slice value = json_get(m->payload, brief[i]);
        if (value.len > 0)
            line = cli_format("%.*s %s=%.*s", CLI_S(line), brief[i], CLI_S(text_of(value)));
    }
    output_line("%.*s", CLI_S(line));
    for (struct json_walk w = json_walk_of(m->payload); !is_brief && json_next(&w);) {
        if (names_have("type id timestamp", w.key))
            continue;
        fputs("  ", stdout);
        output_line("%.*s: %.*s", CLI_S(w.key), CLI_S(text_of(w.value)));
    }
}

void run_events(void)
{
    static regex_t filter;
    int64_t left = flag_number("count", 0) > 0 ? flag_number("count", 0) : INT64_MAX;
    if (regcomp(&filter, flag_given("filter") ? flag_text("filter") : ".",
                REG_EXTENDED | REG_ICASE | REG_NOSUB) != 0)
        cli_fail(CLI_USAGE, "--filter takes a regular expression, not \"%s\"", flag_text("filter"));
    subscribe();
    cli_note("subscribed to events");
    while (left > 0) {
        struct arena *outer = cli_scope_begin();
        struct nats_message m;
        if (connection_next(&m, CLI_NEVER) &&
            regexec(&filter, cli_str(cli_format("%.*s %.*s", CLI_S(m.subject), CLI_S(m.payload))), 0, NULL,
                    0) == 0) {
            if (!json_is_object(m.payload))
                m.payload = json_set(SLICE_LIT("{}"), "text", json_of_text(m.payload));
            if (flag_on("json"))
                output_raw(cli_format("%.*s\n", CLI_S(json_format(m.payload, 0))));
            else
                print_event(&m);
            output_flush();
            left--;
        }
        cli_scope_end(outer);
    }
    regfree(&filter);
}
