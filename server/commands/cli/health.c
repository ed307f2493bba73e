/* midge health: the check for containers, service managers and scripts. */
#include "server/commands/cli/api.h"
#include "base/url.h"
#include "server/commands/cli/cluster.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/dial_private.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/settings.h"
#include "server/http_client/http_client.h"
#include "server/system/user_info.h"

#include <stdlib.h>

enum { REPLY_MAX = 1 << 20, API_NOT_ENABLED = 10076, API_NOT_ENABLED_FOR_ACCOUNT = 10039 };
#define RETRY_PAUSE (NS_PER_SECOND / 10)
#define USER_INFO   "$SYS.REQ.USER.INFO"

const struct flag health_flags[] = {
    {"wait", FLAG_DURATION, "DURATION", NULL, "keep trying for this long"},
    {"quiet q", FLAG_SWITCH, NULL, NULL, "print nothing if the server is healthy"},
    FLAGS_END,
};

/* Repeats the request and returns the body of the error response, which http_fetch drops. */
static slice read_failure(struct http_request request)
{
    struct http_connection *connection = http_connection_new();
    struct http_response response = {.body.grow = array_grow_out};
    char error[HTTP_ERROR_MAX];
    request.method = "GET";
    bool has_body = http_call(connection, &request, &response, error);
    slice body = has_body ? cli_format("%.*s", CLI_S(codec_out_slice(&response.body))) : SLICE_EMPTY;
    free(response.body.ptr);
    http_connection_free(connection);
    return body;
}

/* Checks /healthz on the monitoring port. Returns NULL if the server is healthy, and otherwise the reason.
 * Sets *reply to the body; after a failure it fetches the body only if `is_last`. */
static const char *check_monitoring(const char *url, bool is_last, enum cli_exit *code, slice *reply)
{
    const struct url parts = url_read(slice_str(url), URL_SERVER);
    char error[HTTP_ERROR_MAX];
    size_t len;
    if (parts.target.len <= 1)
        url = cli_str(cli_format("%s%shealthz", url, parts.target.len == 0 ? "/" : ""));
    const struct http_request request = {.env = cli_env(),
                                         .url = url,
                                         .tls = slice_eq_str(parts.scheme, "https") ? dial_tls(true) : NULL,
                                         .timeout_ns = settings_get()->timeout,
                                         .max_body = REPLY_MAX};
    uint8_t *body = http_fetch(&request, &len, error);
    if (body != NULL) {
        *reply = cli_format("%s", (const char *)body);
        free(body);
        return NULL;
    }
    bool answered = error[0] >= '1' && error[0] <= '5';
    *code = answered ? CLI_FAILED : CLI_UNREACHABLE;
    if (!answered)
        return cli_str(cli_format("%s", error));
    *reply = is_last ? read_failure(request) : SLICE_EMPTY;
    slice why = json_get_text(*reply, "error");
    return cli_str(cli_format("/healthz answers %s; %.*s", error,
                              CLI_S(why.len > 0 ? why : SLICE_LIT("the server's log says why"))));
}

static int64_t deadline_for_problem_list(void)
{
    const int64_t deadline = connection_deadline(), soon = cli_now() + 2 * NS_PER_SECOND;
    return soon < deadline ? soon : deadline;
}

/* Returns the reply that lists the problems, or an empty slice. The user may lack the permission for the
 * request. */
static slice request_problems(void)
{
    struct nats_message m;
    const int64_t deadline = deadline_for_problem_list();
    if (!connection_is_logged_in())
        return SLICE_EMPTY;
    connection_expect_denial(true);
    /* The server's scan gets half of the timeout. After that, the previous scan's problems are listed. */
    const slice subject = SLICE_LIT(USER_INFO);
    if (connection_request(subject, SLICE_EMPTY, SLICE_LIT(USER_INFO_SCAN), &m,
                           deadline - (deadline - cli_now()) / 2) &&
        m.status != 0)
        return SLICE_EMPTY;
    bool has_reply =
        connection_request(subject, SLICE_EMPTY, SLICE_LIT(USER_INFO_WITH_PROBLEMS), &m, deadline);
    return has_reply && m.status == 0 ? m.payload : SLICE_EMPTY;
}

/* Prints the reply's problems to standard error, so that scripts can still compare the output with "ok".
 * Skips those in the list `printed`, and returns that list with the new ones added. `where` is printed after
 * each asset's name. */
static slice print_problems(slice reply, slice where, slice printed)
{
    for (struct json_walk w = json_walk_of(json_get(reply, "midge_problems")); json_next(&w);) {
        const slice text = json_get(w.value, "text");
        if (memmem(slice_ptr(printed), printed.len, slice_ptr(text), text.len) != NULL)
            continue;
        printed = json_push(printed, text);
        cli_note("%.*s %.*s%.*s: %.*s %.*s", CLI_S(json_get_text(w.value, "severity")),
                 CLI_S(json_get_text(w.value, "name")), CLI_S(where), CLI_S(json_get_text(w.value, "text")),
                 CLI_S(json_get_text(w.value, "advice")));
    }
    return printed;
}

/* Prints the problems of all other servers, because most are known only to a stream's or consumer's leader.
 * The servers are found by the account's STATZ request. */
static void print_problems_of_peers(slice printed)
{
    const struct cluster_replies servers = cluster_try_gather_replies(
        SLICE_LIT("$SYS.REQ.ACCOUNT.PING.STATZ"), SLICE_LIT("{\"include_unused\":true}"));
    if (servers.count == 0)
        cli_note("warning: the other servers could not be listed, so their problems are not shown");
    for (size_t i = 0; i < servers.count; i++) {
        const slice id = json_get_text(servers.items[i], "server.id"),
                    name = json_get_text(servers.items[i], "server.name");
        struct nats_message m;
        if (slice_eq(id, connection_info()->server_id))
            continue;
        if (connection_request(SLICE_LIT(USER_INFO), SLICE_EMPTY,
                               cli_format(USER_INFO_OF_PEER "%.*s", CLI_S(id)), &m,
                               deadline_for_problem_list()) &&
            json_get(m.payload, "midge_problems").len > 0)
            printed = print_problems(m.payload, cli_format(" on %.*s", CLI_S(name)), printed);
        else
            cli_note("warning: the server %.*s has not reported its problems", CLI_S(name));
    }
}

static void print_problems_of_cluster(void)
{
    const slice reply = request_problems(), printed = print_problems(reply, SLICE_EMPTY, SLICE_EMPTY);
    if (json_get(reply, "midge_problems").len > 0 && connection_info()->cluster.len > 0)
        print_problems_of_peers(printed);
}

/* Checks the client port. Returns NULL if the server is healthy, and otherwise the reason. If the server
 * requires credentials and the command has none, only its INFO is checked. */
static const char *check_client_port(enum cli_exit *code)
{
    const struct settings *s = settings_get();
    bool login = s->user != NULL || s->token != NULL || s->token_file != NULL || s->creds != NULL ||
                 s->nkey != NULL || s->jwt != NULL || s->seed != NULL || s->cert != NULL || s->ca != NULL ||
                 strchr(s->urls, '@') != NULL;
    const char *why = connection_try(login);
    struct nats_message m;
    *code = why != NULL ? CLI_UNREACHABLE : CLI_FAILED;
    if (why != NULL)
        return why;
    const struct codec_info *info = connection_info();
    if (info->ldm)
        return "the server is in lame duck mode";
    if (!info->jetstream || !connection_is_logged_in())
        return NULL;
    int64_t deadline = connection_deadline(), soon = cli_now() + NS_PER_SECOND;
    connection_expect_denial(!login); /* A no_auth_user may lack the permission for this request. */
    if (!connection_request(api_subject(SLICE_LIT("INFO")), SLICE_EMPTY, SLICE_EMPTY, &m,
                            flag_given("wait") && soon < deadline ? soon : deadline) ||
        (m.status != 0 && m.status != STATUS_DENIED))
        return "JetStream does not answer";
    int64_t error = api_error(m.payload);
    if (error == 0 || error == API_NOT_ENABLED || error == API_NOT_ENABLED_FOR_ACCOUNT)
        return NULL;
    return cli_str(json_get_text(m.payload, "error.description"));
}

void run_health(void)
{
    const char *url = operand(0) != NULL ? operand(0) : settings_get()->urls;
    slice scheme = url_read(slice_str(url), URL_SERVER).scheme;
    bool http = slice_eq_str(scheme, "http") || slice_eq_str(scheme, "https");
    if (!http && operand(0) != NULL)
        cli_fail(CLI_USAGE, "the URL must begin with http:// or https://; name a client port with --server");
    for (int64_t end = cli_now() + flag_number("wait", 0);; cli_sleep(RETRY_PAUSE)) {
        struct arena *outer = cli_scope_begin();
        enum cli_exit code = CLI_FAILED;
        slice reply = SLICE_EMPTY;
        bool is_last = cli_now() >= end;
        const char *why = http ? check_monitoring(url, is_last, &code, &reply) : check_client_port(&code);
        is_last = is_last || cli_now() >= end;
        const bool prints = why != NULL ? is_last && code == CLI_FAILED : !flag_on("quiet");
        if (prints && http)
            print_problems(reply, SLICE_EMPTY, SLICE_EMPTY);
        else if (prints)
            print_problems_of_cluster();
        if (why != NULL && is_last)
            cli_fail(code, "not healthy: %s", why);
        cli_scope_end(outer);
        if (why == NULL)
            break;
    }
    if (!flag_on("quiet"))
        output_line("ok");
}
