/* midge consumer pending, skip and dead-letter. */
#include "server/commands/cli/pending.h"

#include "jetstream/consumer/unfinished.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/message_json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/pulls.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/settings.h"

enum { COUNT_DEFAULT = 100, PAGE_MAX = 1000, KNOWN_MAX = 256, STATUS_PUSH = 409, STATUS_API_LEVEL = 412 };
#define READ_PAUSE  (NS_PER_SECOND / 100)
#define RETRY_PAUSE (NS_PER_SECOND / 10)
#define LOOKUP_WAIT (2 * NS_PER_SECOND)

const struct flag pending_flags[] = {
    {"state", FLAG_CHOICE, "with_worker|due|delayed|exhausted|awaits_key|awaits_dead_letter|held|withheld",
     "state", "only messages in this state"},
    {"from", FLAG_NUMBER, "SEQUENCE", NULL, "start at this message"},
    {"count", FLAG_NUMBER, "N", NULL, "show N messages (100); -1 shows all"},
    FLAG_JSON_LINES,
    FLAGS_END,
};
const struct flag skip_flags[] = {FLAG_FORCE, FLAG_JSON, FLAGS_END};
const struct flag dead_letter_flags[] = {
    {"reason", FLAG_TEXT, "TEXT", NULL, "the reason that the dead letter gives"}, FLAGS_END};

/* ---- the workers' connections ---- */

/* Returns the CONNZ entry of the client that has pulled a message, or an empty slice. The results are cached
 * until the process exits. After a denial or a timeout no server is asked again. */
static slice find_pulling_client(slice worker)
{
    static struct {
        char worker[384], connection[1024];
    } known[KNOWN_MAX];
    static size_t count;
    static bool is_unavailable;
    struct nats_message m;
    for (size_t i = 0; i < count; i++) {
        if (slice_eq_str(worker, known[i].worker))
            return slice_str(known[i].connection);
    }
    if (is_unavailable || count == KNOWN_MAX || worker.len >= sizeof known[0].worker)
        return SLICE_EMPTY;
    const slice request =
        cli_format("{\"server_name\":%.*s,\"exact_match\":true,\"cid\":%lld,\"state\":2,\"auth\":true}",
                   CLI_S(json_get(worker, "server")), (long long)json_get_int(worker, "cid"));
    connection_expect_denial(true);
    is_unavailable = !connection_request(SLICE_LIT("$SYS.REQ.SERVER.PING.CONNZ"), SLICE_EMPTY, request, &m,
                                         cli_now() + LOOKUP_WAIT) ||
                     m.status != 0;
    connection_expect_denial(false);
    struct json_walk found =
        json_walk_of(is_unavailable ? SLICE_EMPTY : json_get(m.payload, "data.connections"));
    slice kept = SLICE_LIT("{}");
    const slice server_id = is_unavailable ? SLICE_EMPTY : json_get_text(m.payload, "server.id");
    if (server_id.len > 0 && !slice_starts(server_id, json_get_text(worker, "server_id_prefix"))) {
        kept = SLICE_LIT("{\"reason\":\"its server has restarted\"}");
    } else if (json_next(&found)) {
        for (slice names = SLICE_LIT("name authorized_user ip port reason"); names.len > 0;) {
            const char *name = cli_str(cli_split(&names, ' '));
            kept = json_set(kept, name, json_get(found.value, name));
        }
    }
    snprintf(known[count].worker, sizeof known[0].worker, "%.*s", CLI_S(worker));
    snprintf(known[count].connection, sizeof known[0].connection, "%.*s",
             CLI_S(kept.len < sizeof known[0].connection ? kept : SLICE_LIT("{}")));
    return slice_str(known[count++].connection);
}

/* Returns the pending entry with the CONNZ details of the client that has pulled the message. */
static slice add_pulling_client_details(slice entry)
{
    const slice worker = json_get(entry, "worker"),
                connection = worker.len > 0 ? find_pulling_client(worker) : SLICE_EMPTY;
    return connection.len > 0 ? json_set(entry, "worker", json_merge(worker, connection)) : entry;
}

static slice add_prefix_unless_empty(const char *before, slice text)
{
    return text.len > 0 ? cli_format("%s%.*s", before, CLI_S(text)) : SLICE_EMPTY;
}

static slice describe_pulling_client(slice entry)
{
    const slice w = json_get(entry, "worker"), name = json_get_text(w, "name");
    if (w.len == 0)
        return SLICE_EMPTY;
    return cli_format("%.*s%sconnection %lld at %.*s%.*s%.*s%.*s", CLI_S(name), name.len > 0 ? ", " : "",
                      (long long)json_get_int(w, "cid"), CLI_S(json_get_text(w, "server")),
                      CLI_S(add_prefix_unless_empty(", user ", json_get_text(w, "authorized_user"))),
                      CLI_S(add_prefix_unless_empty(", from ", json_get_text(w, "ip"))),
                      CLI_S(add_prefix_unless_empty(", closed: ", json_get_text(w, "reason"))));
}

static slice describe_pending_message_state(slice entry)
{
    return cli_format("%.*s%.*s", CLI_S(json_get_text(entry, "state")),
                      CLI_S(add_prefix_unless_empty(" by ", json_get_text(entry, "deny_entry"))));
}

/* ---- the list ---- */

/* Requests a page of pending messages, and returns the reply's status. A timeout is STATUS_NO_RESPONDERS. */
static unsigned request_page(slice stream, slice consumer, slice body, int64_t deadline, slice *page)
{
    const slice headers = SLICE_LIT("NATS/1.0\r\n" UNFINISHED_LEVEL_HEADER ": " UNFINISHED_LEVEL "\r\n\r\n");
    struct nats_message m;
    if (!connection_request(
            api_subject(cli_format("CONSUMER.MSG.NEXT.%.*s.%.*s", CLI_S(stream), CLI_S(consumer))), headers,
            body, &m, deadline))
        return STATUS_NO_RESPONDERS;
    *page = m.payload;
    return m.status == STATUS_PUSH && !slice_eq_str(m.description, "Consumer is push based")
               ? STATUS_NO_RESPONDERS
               : m.status;
}

/* Repeats the request during an election. */
static slice request_pending_page_or_fail(slice body)
{
    const slice what = consumer_label();
    slice page = SLICE_EMPTY;
    unsigned status;
    connection_info();
    for (const int64_t deadline = connection_deadline();
         (status = request_page(slice_str(operand(0)), slice_str(operand(1)), body, deadline, &page)) ==
         STATUS_NO_RESPONDERS;) {
        const slice info =
            api_optional(api_subject(cli_format("CONSUMER.INFO.%s.%s", operand(0), operand(1))), SLICE_EMPTY);
        if (json_get_int(info, "error.code") == 404)
            api_check(info, what);
        if (cli_now() + RETRY_PAUSE >= deadline)
            cli_fail(CLI_NO_REPLY, "%.*s does not reply", CLI_S(what));
        connection_sleep(RETRY_PAUSE);
    }
    if (status == STATUS_API_LEVEL || status == STATUS_PUSH)
        cli_fail(CLI_FAILED,
                 "%.*s is led by a Go server or an earlier midge, which does not list unfinished messages",
                 CLI_S(what));
    if (status != 0 || !json_is_object(page))
        cli_fail(CLI_FAILED, "%.*s has replied with status %u instead of a list", CLI_S(what), status);
    return api_check(page, what);
}

/* Formats the time between two server timestamps in whole seconds. Returns "-" if one of them is missing. */
static slice format_time_between(int64_t from, int64_t to)
{
    const int64_t ns = to > from ? to - from : 0;
    return from == 0 || to == 0 ? SLICE_LIT("-")
           : ns < NS_PER_SECOND ? SLICE_LIT("0s")
                                : output_duration(ns - ns % NS_PER_SECOND);
}

static void add_row(struct output_table *t, slice entry, int64_t now)
{
    output_table_add(t, (slice[]){json_get(entry, "stream_seq"), json_get_text(entry, "subject"),
                                  format_time_between(json_get_time(entry, "stored"), now),
                                  json_get(entry, "deliveries"), describe_pending_message_state(entry),
                                  format_time_between(json_get_time(entry, "since"), now),
                                  format_time_between(now, json_get_time(entry, "until")),
                                  describe_pulling_client(entry)});
}

slice pending_describe_oldest(slice stream, slice consumer)
{
    slice page = SLICE_EMPTY;
    struct json_walk w;
    /* The first page is empty if the server has to read the message from disk. */
    for (int attempt = 0;; attempt++) {
        connection_expect_denial(true);
        const unsigned status =
            request_page(stream, consumer, SLICE_LIT("{\"limit\":1}"), cli_now() + LOOKUP_WAIT, &page);
        connection_expect_denial(false);
        w = json_walk_of(status == 0 ? json_get(page, "messages") : SLICE_EMPTY);
        if (json_next(&w))
            break;
        if (status != 0 || json_get_int(page, "next_seq") == 0 || attempt > 0)
            return SLICE_EMPTY;
        connection_sleep(RETRY_PAUSE);
    }
    const slice entry = add_pulling_client_details(w.value);
    const int64_t now = json_get_time(page, "ts"), since = json_get_time(entry, "since");
    return cli_format(
        "message %lld is %.*s old and %.*s%.*s; deliveries: %lld%.*s",
        (long long)json_get_int(entry, "stream_seq"),
        CLI_S(format_time_between(json_get_time(entry, "stored"), now)),
        CLI_S(describe_pending_message_state(entry)),
        CLI_S(add_prefix_unless_empty(" for ", since != 0 ? format_time_between(since, now) : SLICE_EMPTY)),
        (long long)json_get_int(entry, "deliveries"),
        CLI_S(add_prefix_unless_empty("; worker: ", describe_pulling_client(entry))));
}

static void add_sentence(struct json_list *list, slice text)
{
    json_list_add(list, json_of_text(text));
}

slice pending_explain_consumer_stall(slice info)
{
    struct json_list all = json_list_new();
    const slice c = json_get(info, "config"), target = json_get_text(c, "deliver_subject");
    const int64_t unacked = json_get_int(info, "num_ack_pending"), most = json_get_int(c, "max_ack_pending");
    if (json_get_bool(info, "paused"))
        add_sentence(&all, cli_format("it is paused until %.*s; `midge consumer resume` ends that",
                                      CLI_S(output_time(json_get_text(c, "pause_until")))));
    if (most > 0 && unacked >= most)
        add_sentence(
            &all,
            cli_format(
                "it has reached max_ack_pending (%lld), and delivers nothing new until a worker acknowledges",
                (long long)most));
    else if (target.len == 0 && unacked == 0 && json_get_int(info, "num_waiting") == 0)
        add_sentence(&all, SLICE_LIT("no worker is pulling from it now"));
    if (target.len > 0 && !json_get_bool(info, "push_bound"))
        add_sentence(&all, cli_format("no client subscribes to its deliver subject %.*s%.*s", CLI_S(target),
                                      CLI_S(add_prefix_unless_empty(" in the queue group ",
                                                                    json_get_text(c, "deliver_group")))));
    if (json_get_time(c, "opt_start_time") > json_get_time(info, "ts"))
        add_sentence(&all, cli_format("its start time %.*s has not come",
                                      CLI_S(output_time(json_get_text(c, "opt_start_time")))));
    if (json_get_int(info, "midge_missed") > 0)
        add_sentence(&all,
                     cli_format("a limit of the stream has removed %lld messages before it had finished them",
                                (long long)json_get_int(info, "midge_missed")));
    for (struct json_walk w = json_walk_of(json_get(info, "midge_problems")); json_next(&w);)
        add_sentence(&all, cli_format("problem %.*s: %.*s. %.*s", CLI_S(json_get_text(w.value, "name")),
                                      CLI_S(json_get_text(w.value, "detail")),
                                      CLI_S(json_get_text(w.value, "advice"))));
    for (struct json_walk w = json_walk_of(json_get(info, "midge_warnings")); json_next(&w);)
        json_list_add(&all, w.value);
    return json_list_end(&all);
}

/* Prints the consumer's counts and warnings, or nothing if the user may pull but not read its info. */
static void print_summary(void)
{
    const slice info =
        api_optional(api_subject(cli_format("CONSUMER.INFO.%s.%s", operand(0), operand(1))), SLICE_EMPTY);
    if (info.len == 0 || api_error(info) != 0)
        return;
    output_line("Not delivered yet: %lld. Waiting pulls: %lld.", (long long)json_get_int(info, "num_pending"),
                (long long)json_get_int(info, "num_waiting"));
    for (struct json_walk w = json_walk_of(pending_explain_consumer_stall(info)); json_next(&w);)
        output_line("Warning: %.*s", CLI_S(json_get_text(w.value, "")));
}

void run_consumer_pending_command(void)
{
    struct output_table t = output_table_of("SEQUENCE,SUBJECT,AGE,DELIVERIES,STATE,FOR,DUE IN,WORKER");
    const int64_t count = flag_number("count", COUNT_DEFAULT);
    int64_t left = count < 0 ? INT64_MAX : count, next = flag_number("from", 1);
    if (count == 0 || next < 1)
        cli_fail(CLI_USAGE, "--count and --from must be above 0");
    connection_info();
    for (int64_t deadline = connection_deadline(); next > 0 && left > 0;) {
        /* With --json each page's memory is freed after printing. The table needs its texts until the end. */
        struct arena *outer = flag_on("json") ? cli_scope_begin() : NULL;
        const slice page = request_pending_page_or_fail(
            flags_apply(cli_format("{\"start_seq\":%lld,\"limit\":%lld}", (long long)next,
                                   (long long)(left < PAGE_MAX ? left : PAGE_MAX))));
        for (struct json_walk w = json_walk_of(json_get(page, "messages")); json_next(&w); left--) {
            if (flag_on("json"))
                message_print_json(json_format(add_pulling_client_details(w.value), 0));
            else
                add_row(&t, add_pulling_client_details(w.value), json_get_time(page, "ts"));
        }
        if (json_get_int(page, "next_seq") != next)
            deadline = connection_deadline();
        else if (cli_now() < deadline)
            connection_sleep(READ_PAUSE);
        else
            cli_fail(CLI_NO_REPLY, "%.*s: the server has not read message %lld in time",
                     CLI_S(consumer_label()), (long long)next);
        next = json_get_int(page, "next_seq");
        if (flag_on("json"))
            cli_scope_end(outer);
    }
    if (!flag_on("json")) {
        output_table_print(&t, "No unfinished messages");
        print_summary();
    }
    if (next > 0)
        cli_note("more messages may follow; --from %lld shows them", (long long)next);
}

/* ---- skips and dead letters ---- */

static void end_message(slice payload, const char *action)
{
    const long long seq = operand_number(2, "SEQUENCE");
    const slice page = request_pending_page_or_fail(cli_format("{\"start_seq\":%lld,\"limit\":1}", seq));
    const slice in_domain = json_get_text(page, "domain_ack_prefix");
    const bool is_in_domain = slice_starts(slice_str(settings_get()->api_prefix), SLICE_LIT("$JS.")) &&
                              strcmp(settings_get()->api_prefix, "$JS.API") != 0;
    /* Prefer the ack subject with the domain, or another domain's consumer of this name may get the ack. */
    const slice prefix = is_in_domain && in_domain.len > 0 ? in_domain : json_get_text(page, "ack_prefix");
    struct nats_message m;
    question_confirm("%s message %lld of %.*s", action, seq, CLI_S(consumer_label()));
    if (!connection_request(
            connection_subject(cli_str(cli_format("%.*s.0.%lld.0.0.0", CLI_S(prefix), seq)), false),
            SLICE_EMPTY, payload, &m, connection_deadline()))
        cli_fail(CLI_NO_REPLY, "%.*s has not replied; the change may still have been made",
                 CLI_S(consumer_label()));
    if (m.status != 0 || !json_is_object(m.payload))
        cli_fail(m.status != 0 ? CLI_NO_REPLY : CLI_FAILED,
                 "%.*s has changed nothing: it takes no acks, or has just got another leader",
                 CLI_S(consumer_label()));
    const slice result = cli_format("%lld of %.*s: %.*s", seq, CLI_S(consumer_label()),
                                    CLI_S(json_get_text(m.payload, "description")));
    if (flag_on("json"))
        json_print(json_set(m.payload, "type", SLICE_EMPTY));
    if (!json_get_bool(m.payload, "changed"))
        cli_fail(CLI_FAILED, "message %.*s", CLI_S(result));
    if (!flag_on("json"))
        output_line("Message %.*s", CLI_S(result));
}

void run_skip(void)
{
    end_message(SLICE_LIT(UNFINISHED_SKIP), "skip, and so let a work queue or interest stream remove,");
}

void run_dead_letter_command(void)
{
    end_message(cli_format(UNFINISHED_DEAD_LETTER " %s",
                           flag_given("reason") ? flag_text("reason") : "given up by a command"),
                "make a dead letter of");
}
