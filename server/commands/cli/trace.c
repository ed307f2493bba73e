/* midge trace: shows where a message would go, and why not (docs/troubleshooting.md).
 *
 * The servers trace the message itself (delivery/msg_trace.h). What happens after a stream has stored it, and
 * what resembles its subject, comes from ordinary requests (trace_private.h). */
#include "base/array.h"
#include "delivery/msg_trace_request.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/template.h"
#include "server/commands/cli/trace_private.h"

#include <midge/headers.h>
#include <midge/subject.h>
#include <stdlib.h>

enum {
    KIND_CLIENT = 0,
    KIND_ROUTE = 1,
    KIND_GATEWAY = 2,
    SUBSCRIBERS_SHOWN = 20,
    STREAMS_MAX = 16,
    TYPOS_CLOSE = 2
};

const struct flag trace_flags[] = {
    FLAG_HEADER,
    {"deliver", FLAG_SWITCH, NULL, NULL, "also deliver the message"},
    {"force-stdin", FLAG_SWITCH, NULL, NULL, "read the body from the standard input"},
    FLAG_JSON,
    FLAGS_END,
};

struct trace {
    slice subject, body;
    bool has_inbox;           /* The user may receive replies. */
    struct json_list servers; /* the trace of each server, as it has sent it */
    size_t expected;          /* the number of servers that have got the message */
    /* The next fields summarize the trace's events. */
    slice mapped;  /* the subject after the first server's subject mappings */
    slice refusal; /* why the first server has refused the message */
    slice rule;
    bool is_anonymous, has_import, is_dropped, is_for_server, has_denied_receiver;
    bool has_hidden_account;  /* The trace ends at an import without allow_trace. */
    size_t omitted;           /* the bytes that were cut from the body to make room for the trace's headers */
    size_t sent;              /* the size of the traced message */
    size_t takers, uncertain; /* how many receivers certainly get the message, and how many may */
    struct json_list stored;  /* the trace events that streams have added */
    slice stream_refusal;
};

/* ---- tracing ---- */

/* Fails for a server before 2.11, which would deliver the message instead of only tracing it. */
static void require_server_with_tracing(void)
{
    char *rest;
    const char *version = cli_str(connection_info()->version);
    const long major = strtol(version, &rest, 10), minor = *rest == '.' ? strtol(rest + 1, NULL, 10) : 0;
    if (major < 2 || (major == 2 && minor < 11))
        cli_fail(CLI_FAILED, "the server has version %s, and traces need 2.11", version);
}

static bool is_type(slice event, const char *type)
{
    return slice_eq_str(json_get_text(event, "type"), type);
}

static void add_trace_event_to_summary(struct trace *t, slice e, bool is_first_server)
{
    const bool has_error = json_get(e, "error").len > 0;
    if (is_type(e, "in") && is_first_server) {
        t->refusal = json_get_text(e, "error");
        t->rule = json_get_text(e, "midge_rule");
        t->is_anonymous = json_get_bool(e, "midge_anonymous");
    } else if (is_type(e, "sm") && is_first_server && !t->has_import) {
        t->mapped = json_get_text(e, "to");
        t->is_dropped = t->mapped.len == 0;
    } else if (is_type(e, "si") || is_type(e, "se")) {
        /* If the trace follows the import, the receivers behind it have their own events. Otherwise a stream
         * export event proves that a subscriber matches, but a service import event proves no responder. */
        const bool is_hidden = !json_get_bool(e, "midge_followed");
        t->has_import = true;
        t->has_hidden_account |= is_hidden;
        t->takers += is_hidden && is_type(e, "se");
        t->uncertain += is_hidden && is_type(e, "si");
    } else if (is_type(e, "midge_server")) {
        t->is_for_server = true;
        t->takers++;
    } else if (is_type(e, "js")) {
        json_list_add(&t->stored, e);
    } else if (is_type(e, "eg") && has_error) {
        t->has_denied_receiver = true;
    } else if (is_type(e, "eg")) {
        if (json_get_int(e, "kind") == KIND_CLIENT)
            t->takers++;
        else if (json_get(e, "hop").len > 0)
            t->expected++;
        else
            t->uncertain++;
    }
}

static void add_server(struct trace *t, slice json)
{
    struct json_walk events = json_walk_of(json_get(json, "events"));
    if (!json_next(&events))
        return;
    const bool is_first = json_get_int(events.value, "kind") == KIND_CLIENT;
    json_list_add(&t->servers, json);
    do
        add_trace_event_to_summary(t, events.value, is_first);
    while (json_next(&events));
}

static slice make_trace_headers(slice inbox, bool delivers)
{
    struct codec_out out = cli_buffer();
    const slice given = given_headers();
    codec_headers_begin(&out, 0, SLICE_EMPTY);
    codec_headers_field(&out, SLICE_LIT(MSG_TRACE_DEST), inbox);
    codec_headers_field(&out, SLICE_LIT(MSG_TRACE_EXPLAIN), SLICE_LIT("true"));
    codec_headers_field(&out, SLICE_LIT(MSG_TRACE_ONLY), slice_str(delivers ? "false" : "true"));
    codec_out_put(&out, given.len > 0 ? slice_from(given, strlen("NATS/1.0\r\n")) : SLICE_LIT("\r\n"));
    return codec_out_slice(&out);
}

/* Sends the message, and collects the traces. Returns false if the server refuses to trace for this user. */
static bool send_traced_message(struct trace *t, bool delivers)
{
    const slice inbox = connection_inbox();
    struct nats_message m;
    bool is_denied = false;
    *t = (struct trace){.subject = t->subject,
                        .body = t->body,
                        .has_inbox = t->has_inbox,
                        .mapped = t->subject,
                        .servers = json_list_new(),
                        .expected = 1,
                        .stored = json_list_new()};
    const slice headers = make_trace_headers(inbox, delivers);
    const size_t most = (size_t)connection_max_payload();
    if (headers.len > most)
        cli_fail(CLI_FAILED, "max_payload (%zu bytes) leaves no room for the headers of a trace", most);
    const slice body = slice_first(t->body, most - headers.len);
    t->omitted = t->body.len - body.len;
    t->sent = headers.len + body.len;
    connection_expect_denial(true);
    connection_publish(t->subject, SLICE_EMPTY, headers, body);
    connection_flush();
    /* The trace of a refused message arrives before the flush's PONG, so do not wait after a refusal. */
    for (const int64_t deadline = connection_deadline();
         t->servers.count < t->expected && connection_next(&m, is_denied || !t->has_inbox ? 0 : deadline);) {
        is_denied |= m.status == STATUS_DENIED;
        if (slice_eq(m.subject, inbox) && json_is_object(m.payload))
            add_server(t, m.payload);
    }
    connection_expect_denial(false);
    if (t->servers.count == 0 && !is_denied && t->has_inbox)
        cli_fail(CLI_NO_REPLY, "the server has sent no trace");
    return t->servers.count > 0;
}

static bool may_receive_replies(void)
{
    struct nats_message m;
    connection_expect_denial(true);
    connection_inbox();
    connection_flush();
    const bool is_denied = connection_next(&m, 0) && m.status == STATUS_DENIED;
    connection_expect_denial(false);
    return !is_denied;
}

static slice find_entry(slice list, slice subject)
{
    for (struct json_walk w = json_walk_of(list); json_next(&w);) {
        if (codec_subject_matches(json_get_text(w.value, ""), subject))
            return w.value;
    }
    return SLICE_EMPTY;
}

/* Sets t->rule to the user's permission that matches the subject. Returns whether the publish is denied. */
static bool find_denying_permission(struct trace *t, slice publish)
{
    const slice denied = find_entry(json_get(publish, "deny"), t->mapped),
                allowed = find_entry(json_get(publish, "allow"), t->mapped);
    const bool has_allow = json_item_count(json_get(publish, "allow")) > 0;
    t->rule = denied.len > 0    ? cli_format("deny entry \"%.*s\"", CLI_S(json_get_text(denied, "")))
              : allowed.len > 0 ? cli_format("allow entry \"%.*s\"", CLI_S(json_get_text(allowed, "")))
                                : slice_str(has_allow ? "not in the allow list" : "");
    return denied.len > 0 || (has_allow && allowed.len == 0);
}

/* ---- streams ---- */

/* Returns the subject under which a stream of the user's account stores the message, or an empty slice. */
static slice stored_subject(const struct trace *t, slice name)
{
    for (struct json_walk w = json_walk_of(json_list_end(&t->stored)); json_next(&w);) {
        if (slice_eq(json_get_text(w.value, "stream"), name) && json_get(w.value, "subject").len > 0)
            return json_get_text(w.value, "subject");
    }
    const slice info = api_optional(api_subject(cli_format("STREAM.INFO.%.*s", CLI_S(name))), SLICE_EMPTY);
    const slice transform = json_get(info, "config.subject_transform"),
                source = json_get_text(transform, "src");
    return transform.len > 0 && (source.len == 0 || codec_subject_matches(source, t->mapped)) ? SLICE_EMPTY
                                                                                              : t->mapped;
}

/* Asks the API for the streams too: the trace omits offline ones, and may name those of another account. */
static slice describe_streams(const struct trace *t)
{
    const slice reply = api_optional(api_subject(SLICE_LIT("STREAM.NAMES")),
                                     json_set(SLICE_LIT("{}"), "subject", json_of_text(t->mapped)));
    struct json_list all = json_list_new(), named = json_list_new();
    for (struct json_walk w = json_walk_of(json_list_end(&t->stored)); !t->has_import && json_next(&w);) {
        if (name_is_token(cli_str(json_get_text(w.value, "stream"))))
            json_list_add(&named, json_get(w.value, "stream"));
    }
    for (struct json_walk w =
             json_walk_of(reply.len > 0 ? json_get(reply, "streams") : json_list_end(&named));
         json_next(&w) && all.count < STREAMS_MAX;) {
        const slice name = json_get_text(w.value, "");
        json_list_add(
            &all, trace_describe_stream(name, stored_subject(t, name), t->body.len + given_headers().len));
    }
    return json_list_end(&all);
}

/* A Go server counts the headers of the trace against max_msg_size. */
static bool may_trace_headers_cause_refusal(slice e)
{
    return !json_get_bool(e, "midge_checked") &&
           slice_eq_str(json_get_text(e, "error"), "maximum payload exceeded");
}

/* Returns the entry of `streams` with this name, or an empty slice. If the trace event names no stream, and
 * the message has crossed no import, it returns the account's only matching stream. */
static slice find_stream(const struct trace *t, slice streams, slice name)
{
    for (struct json_walk w = json_walk_of(streams); json_next(&w);) {
        if (name.len > 0 ? slice_eq(json_get_text(w.value, "name"), name) : !t->has_import)
            return w.value;
    }
    return SLICE_EMPTY;
}

/* Counts the streams that certainly or possibly accept the message, and records a refusal. If the trace
 * skipped some checks (a Go server skips the limits), the outcome is predicted from the stream's info. */
static void count_accepting_streams(struct trace *t, slice streams, bool was_delivered)
{
    for (struct json_walk w = json_walk_of(json_list_end(&t->stored)); json_next(&w);) {
        const slice e = w.value, info = find_stream(t, streams, json_get_text(e, "stream"));
        const slice name = info.len > 0 ? json_get_text(info, "name") : json_get_text(e, "stream");
        const bool is_exact = was_delivered || (json_get_bool(e, "midge_checked") && t->omitted == 0);
        slice why =
            may_trace_headers_cause_refusal(e) && !was_delivered ? SLICE_EMPTY : json_get_text(e, "error");
        if (why.len == 0 && !is_exact)
            why = json_get_text(info, "refusal");
        if (why.len > 0)
            t->stream_refusal = cli_format("stream %.*s refuses the message: %.*s", CLI_S(name), CLI_S(why));
        else if (!is_exact && (may_trace_headers_cause_refusal(e) || !json_get_bool(info, "has_room")))
            t->uncertain++;
        else
            t->takers += !json_get_bool(e, "nointerest");
    }
}

static bool has_matching_consumer(slice streams)
{
    for (struct json_walk s = json_walk_of(streams); json_next(&s);) {
        for (struct json_walk w = json_walk_of(json_get(s.value, "consumers")); json_next(&w);) {
            if (json_get_bool(w.value, "matches"))
                return true;
        }
    }
    return false;
}

/* ---- printing ---- */

static slice part(const char *before, slice object, const char *member)
{
    const slice text = json_get_text(object, member);
    return text.len > 0 ? cli_format("%s%.*s", before, CLI_S(text)) : SLICE_EMPTY;
}

static void print_subscriber(slice e)
{
    const char *label = json_get_bool(e, "midge_mqtt") ? "MQTT subscriber" : "Subscriber";
    const slice who = json_get(e, "cid").len == 0
                          ? SLICE_LIT("a client")
                          : cli_format("%.*s of connection %lld%.*s%.*s%.*s", CLI_S(json_get_text(e, "sub")),
                                       (long long)json_get_int(e, "cid"), CLI_S(part(" named ", e, "name")),
                                       CLI_S(part(" in account ", e, "acc")),
                                       CLI_S(part(", chosen from the queue group ", e, "queue")));
    output_field(label, cli_format("%.*s%.*s", CLI_S(who), CLI_S(part(". ", e, "error"))));
}

static void print_peer(slice e)
{
    const int64_t kind = json_get_int(e, "kind");
    const slice name = json_get_text(e, "name");
    output_field(kind == KIND_ROUTE     ? "Route"
                 : kind == KIND_GATEWAY ? "Gateway"
                                        : "Leaf connection",
                 cli_format("to %.*s%.*s%.*s",
                            CLI_S(name.len > 0 ? name : SLICE_LIT("another server, which has interest")),
                            CLI_S(part(" in account ", e, "acc")), CLI_S(part(". ", e, "error"))));
}

static void print_event(slice e, slice *subject, size_t *subscribers)
{
    const slice to = json_get_text(e, "to"), stream = json_get_text(e, "stream");
    if (is_type(e, "in")) {
        *subject = json_get_text(e, "subj");
        if (json_get_int(e, "kind") != KIND_CLIENT)
            output_field("From", cli_format("%.*s%.*s", CLI_S(json_get_text(e, "name")),
                                            CLI_S(part(". Refused: ", e, "error"))));
    } else if (is_type(e, "sm")) {
        output_field("Mapping", to.len > 0 ? cli_format("%.*s becomes %.*s", CLI_S(*subject), CLI_S(to))
                                           : SLICE_LIT("it drops the message"));
        *subject = to;
    } else if (is_type(e, "si") || is_type(e, "se")) {
        output_field(is_type(e, "si") ? "Service import" : "Stream export",
                     to.len > 0
                         ? cli_format("to account %.*s as %.*s", CLI_S(json_get_text(e, "acc")), CLI_S(to))
                         : SLICE_LIT("to another account"));
    } else if (is_type(e, "js")) {
        output_field(
            "Stream",
            cli_format(
                "%.*s%.*s%s%.*s", CLI_S(stream.len > 0 ? stream : SLICE_LIT("a stream")),
                CLI_S(slice_eq(json_get_text(e, "subject"), *subject) ? SLICE_EMPTY
                                                                      : part(" as ", e, "subject")),
                json_get_bool(e, "nointerest") ? ". It drops the message, which no consumer needs" : "",
                CLI_S(may_trace_headers_cause_refusal(e)
                          ? SLICE_LIT(". With the headers of the trace, the message exceeds its max_msg_size")
                          : part(". It refuses the message: ", e, "error"))));
    } else if (is_type(e, "midge_server")) {
        output_field("Receiver", SLICE_LIT("the server itself"));
    } else if (is_type(e, "eg") && json_get_int(e, "kind") != KIND_CLIENT) {
        print_peer(e);
    } else if (is_type(e, "eg") && (json_get(e, "error").len > 0 || (*subscribers)++ < SUBSCRIBERS_SHOWN)) {
        print_subscriber(e);
    }
}

static void print_server(const struct trace *t, slice json, bool is_first)
{
    slice subject = t->subject;
    size_t subscribers = 0;
    output_line("Server %.*s", CLI_S(json_get_text(json, "server.name")));
    if (is_first)
        output_field("Permission", cli_format("%s%s%.*s", t->refusal.len > 0 ? "refused" : "allowed",
                                              t->rule.len > 0 ? ": " : "", CLI_S(t->rule)));
    for (struct json_walk w = json_walk_of(json_get(json, "events")); json_next(&w);)
        print_event(w.value, &subject, &subscribers);
    if (subscribers > SUBSCRIBERS_SHOWN)
        output_field("Subscribers", cli_format("%zu more; --json has all", subscribers - SUBSCRIBERS_SHOWN));
}

static slice first_event(slice server)
{
    struct json_walk w = json_walk_of(json_get(server, "events"));
    return json_next(&w) ? w.value : SLICE_EMPTY;
}

static void print_report(const struct trace *t, slice report)
{
    const slice servers = json_get(report, "servers");
    for (int pass = 0; pass < 2; pass++) {
        for (struct json_walk w = json_walk_of(servers); json_next(&w);) {
            const bool is_first = json_get_int(first_event(w.value), "kind") == KIND_CLIENT;
            if (is_first && pass == 0)
                output_line("Message on %.*s%.*s%.*s", CLI_S(t->subject),
                            CLI_S(part(" of user ", report, "user")),
                            CLI_S(part(" in account ", first_event(w.value), "acc")));
            if (is_first == (pass == 0))
                print_server(t, w.value, is_first);
        }
    }
    for (struct json_walk w = json_walk_of(json_get(report, "streams")); json_next(&w);)
        trace_print_stream(w.value);
    if (json_item_count(json_get(report, "nearest")) > 0)
        output_line("Similar subjects that something takes");
    for (struct json_walk w = json_walk_of(json_get(report, "nearest")); json_next(&w);)
        output_line("  %.*s (%.*s)", CLI_S(json_get_text(w.value, "subject")),
                    CLI_S(json_get_text(w.value, "taken_by")));
    for (struct json_walk w = json_walk_of(json_get(report, "notes")); json_next(&w);)
        output_line("%.*s", CLI_S(json_get_text(w.value, "")));
}

enum outcome { TAKEN, REFUSED, NOT_TAKEN, UNKNOWN };

static enum outcome outcome_of(const struct trace *t)
{
    if (t->refusal.len > 0 || t->stream_refusal.len > 0)
        return REFUSED;
    return t->takers > 0 ? TAKEN : t->uncertain > 0 ? UNKNOWN : NOT_TAKEN;
}

static slice make_trace_hints(const struct trace *t, slice publish, bool was_delivered)
{
    const enum outcome outcome = outcome_of(t);
    const slice allowed = json_get_list(publish, "allow");
    const struct {
        bool applies;
        slice text;
    } notes[] = {
        {t->refusal.len > 0 && allowed.len > 0,
         cli_format("This user's allow list for publishing: %.*s", CLI_S(allowed))},
        {t->refusal.len > 0 && !slice_eq(t->mapped, t->subject),
         SLICE_LIT("Permissions apply to the subject after the mapping.")},
        {t->servers.count < t->expected, cli_format("%zu of %zu servers have sent no trace in time.",
                                                    t->expected - t->servers.count, t->expected)},
        {t->is_anonymous && t->refusal.len == 0,
         SLICE_LIT("This user may not use traces, so receivers are not named and other servers are not "
                   "followed. A user who may "
                   "publish and subscribe to its inbox sees them.")},
        {t->omitted > 0,
         cli_format(
             "The trace has left out %zu bytes of the body, so that its own headers fit into max_payload.",
             t->omitted)},
        {t->has_hidden_account,
         SLICE_LIT("The trace goes on in another account only where its import or export has allow_trace.")},
        {outcome == NOT_TAKEN && t->has_import,
         SLICE_LIT("The message reaches the other account, but nothing takes it there.")},
        {outcome == NOT_TAKEN && !t->has_import && !t->is_dropped && !t->has_denied_receiver &&
             t->stored.count == 0,
         SLICE_LIT(
             "A trace shows a stream export only while the importing account has a matching subscriber. "
             "A receiver in another account needs an export and an import, and must subscribe to the subject "
             "that the import's `prefix` or `to` makes of this one.")},
        {t->stream_refusal.len > 0 && t->takers > 0,
         SLICE_LIT("A stream's refusal does not keep the message from its other receivers.")},
        {outcome == TAKEN && t->uncertain > 0 && t->stored.count > 0,
         SLICE_LIT("Something takes the message, but this trace cannot tell whether every receiver does.")},
        {outcome == TAKEN, slice_str(was_delivered ? "The message was delivered."
                                                   : "The message would be taken. Nothing was delivered.")},
        {outcome == UNKNOWN, cli_format("This trace cannot tell whether the message is taken. %s",
                                        was_delivered ? "It was published." : "Nothing was delivered.")},
    };
    struct json_list all = json_list_new();
    for (size_t i = 0; i < countof(notes); i++) {
        if (notes[i].applies)
            json_list_add(&all, json_of_text(notes[i].text));
    }
    return json_list_end(&all);
}

static bool is_accepted_by_first_server(const struct trace *t)
{
    return t->has_inbox && t->refusal.len == 0 && !t->is_dropped;
}

static slice make_report(const struct trace *t, slice user, slice streams, bool was_delivered)
{
    static const char *const outcomes[] = {"taken", "refused", "not_taken", "unknown"};
    /* A mistyped subject may still match a wildcard, so similar subjects are shown even with a receiver. */
    const size_t typos =
        outcome_of(t) == NOT_TAKEN && !t->has_import ? TYPOS_CLOSE + t->mapped.len / 2 : TYPOS_CLOSE;
    const slice nearest =
        is_accepted_by_first_server(t) && !t->is_for_server && !has_matching_consumer(streams)
            ? trace_find_similar_subjects(t->mapped, streams, typos)
            : SLICE_LIT("[]");
    slice r = json_set(json_set(SLICE_LIT("{}"), "subject", json_of_text(t->subject)), "user",
                       json_get(user, "data.user"));
    r = json_set(r, "allowed", slice_str(t->refusal.len == 0 ? "true" : "false"));
    r = json_set(r, "rule", t->rule.len > 0 ? json_of_text(t->rule) : SLICE_EMPTY);
    r = json_set(r, "taken", slice_str(outcome_of(t) == TAKEN ? "true" : "false"));
    r = json_set(r, "outcome", json_of_text(slice_str(outcomes[outcome_of(t)])));
    r = json_set(json_set(r, "servers", json_list_end(&t->servers)), "streams", streams);
    return json_set(json_set(r, "nearest", nearest), "notes",
                    make_trace_hints(t, json_get(user, "data.permissions.publish"), was_delivered));
}

/* Returns whether the real delivery can be traced too, without the trace headers changing its outcome. */
static bool can_deliver_with_trace_headers(const struct trace *t)
{
    enum { LONGER_BY = 2 }; /* Then Nats-Trace-Only is "false", not "true", and the inbox may be longer. */
    for (struct json_walk w = json_walk_of(json_list_end(&t->stored)); json_next(&w);) {
        if (may_trace_headers_cause_refusal(w.value))
            return false;
    }
    return !t->is_anonymous && !t->is_for_server && t->sent + LONGER_BY <= (size_t)connection_max_payload();
}

void run_trace(void)
{
    struct trace t = {.subject = connection_subject(operand(0), false), .body = slice_str(operand(1))};
    if (flag_on("force-stdin"))
        t.body = connection_read_payload("-");
    require_server_with_tracing();
    const size_t size = t.body.len + given_headers().len;
    if (size > (size_t)connection_max_payload())
        cli_fail(CLI_FAILED, "the message is refused: it has %zu bytes, and max_payload is %lld", size,
                 (long long)connection_max_payload());
    t.has_inbox = may_receive_replies();
    const slice user = t.has_inbox ? api_optional(SLICE_LIT("$SYS.REQ.USER.INFO"), SLICE_EMPTY) : SLICE_EMPTY;
    const slice publish = json_get(user, "data.permissions.publish");
    if (!send_traced_message(&t, false)) {
        if (find_denying_permission(&t, publish))
            cli_fail(CLI_FAILED, "this user may not publish to %.*s: %.*s", CLI_S(t.subject), CLI_S(t.rule));
        cli_fail(CLI_FAILED, "this server traces only for a user who may publish and subscribe to %s.>",
                 connection_inbox_prefix());
    }
    const bool delivers = flag_on("deliver") && t.refusal.len == 0;
    /* The streams are described before the delivery changes their state. */
    const slice streams = is_accepted_by_first_server(&t) ? describe_streams(&t) : SLICE_LIT("[]");
    const bool traces_delivery = delivers && can_deliver_with_trace_headers(&t);
    if (traces_delivery && !send_traced_message(&t, true))
        cli_fail(CLI_FAILED, "the server has refused the second trace");
    if (delivers && !traces_delivery) {
        connection_publish(t.subject, SLICE_EMPTY, given_headers(), t.body);
        connection_flush();
    }
    count_accepting_streams(&t, streams, traces_delivery);
    if (t.rule.len == 0)
        find_denying_permission(&t, publish);
    const slice report = make_report(&t, user, streams, delivers);
    if (flag_on("json"))
        json_print(report);
    else
        print_report(&t, report);
    output_flush();
    if (t.refusal.len > 0)
        cli_fail(CLI_FAILED, "the message is refused: %.*s", CLI_S(t.refusal));
    if (t.stream_refusal.len > 0)
        cli_fail(CLI_FAILED, "%.*s", CLI_S(t.stream_refusal));
    if (outcome_of(&t) == NOT_TAKEN)
        cli_fail(CLI_NO_REPLY, "nothing takes a message on %.*s%s",
                 CLI_S(t.is_dropped ? t.subject : t.mapped),
                 t.servers.count < t.expected ? ", as far as the servers have replied" : "");
}
