#include "server/commands/cli/api.h"

#include "base/array.h"
#include "server/commands/cli/declare/config.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/settings.h"

#include <midge/headers.h>
#include <midge/subject.h>

enum { API_UNAVAILABLE = 10008 };
#define RETRY_PAUSE  (NS_PER_SECOND / 4)
#define RESEND_AFTER (2 * NS_PER_SECOND)

slice api_subject(slice suffix)
{
    return cli_format("%s.%.*s", settings_get()->api_prefix, CLI_S(suffix));
}

static bool may_retry(int64_t deadline)
{
    if (cli_now() + 2 * RETRY_PAUSE >= deadline)
        return false;
    cli_sleep(RETRY_PAUSE);
    return true;
}

/* Returns whether the request changes nothing, and so can be sent again. A cluster without a leader may not
 * reply to a request. */
static bool is_read_only_request(slice suffix)
{
    static const char *const reads[] = {"INFO",           "STREAM.INFO.",    "STREAM.LIST",
                                        "STREAM.NAMES",   "STREAM.MSG.GET.", "CONSUMER.INFO.",
                                        "CONSUMER.NAMES."};
    for (size_t i = 0; i < countof(reads); i++) {
        if (slice_starts(suffix, slice_str(reads[i])))
            return true;
    }
    return false;
}

/* Sends the request, and again every RESEND_AFTER if `resend`. Returns whether a reply to any attempt arrived
 * before the deadline. */
static bool request(slice subject, slice headers, slice body, bool resend, struct nats_message *m,
                    int64_t deadline)
{
    slice inbox = connection_inbox();
    for (;;) {
        int64_t again = cli_now() + RESEND_AFTER, until = resend && again < deadline ? again : deadline;
        connection_publish(subject, inbox, headers, body);
        if (connection_await(inbox, m, until))
            return true;
        if (until == deadline)
            return false;
    }
}

/* The server writes &, < and > with six bytes each, so a configuration that it has taken can come back larger
 * than max_payload. Returns the JSON without those escapes. */
static slice without_html_escapes(slice json)
{
    struct codec_out out = cli_buffer();
    for (size_t i = 0; i < json.len; i++) {
        const slice rest = slice_from(json, i);
        const char *plain = slice_starts(rest, SLICE_LIT("\\u0026"))   ? "&"
                            : slice_starts(rest, SLICE_LIT("\\u003c")) ? "<"
                            : slice_starts(rest, SLICE_LIT("\\u003e")) ? ">"
                                                                       : NULL;
        codec_out_put(&out,
                      plain != NULL ? slice_str(plain) : slice_first(rest, rest.ptr[0] == '\\' ? 2 : 1));
        i += plain != NULL ? 5 : rest.ptr[0] == '\\';
    }
    return codec_out_slice(&out);
}

static slice request_with_retries(slice suffix, slice headers, slice body, int64_t timeout, bool patient)
{
    slice subject = api_subject(suffix);
    struct nats_message m;
    connection_info(); /* Connect first, so that the timeout begins after the login. */
    if (headers.len + body.len > (size_t)connection_max_payload())
        body = without_html_escapes(body);
    int64_t deadline = cli_now() + timeout;
    do {
        if (!request(subject, headers, body, patient || is_read_only_request(suffix), &m, deadline))
            cli_fail(CLI_NO_REPLY, "no reply to %.*s within %.*s", CLI_S(subject),
                     CLI_S(output_duration(timeout)));
    } while ((m.status == STATUS_NO_RESPONDERS ? patient : api_error(m.payload) == API_UNAVAILABLE) &&
             may_retry(deadline));
    if (m.status == STATUS_NO_RESPONDERS)
        cli_fail(CLI_NO_REPLY, "no responders on %.*s: JetStream is off, or does not serve this request",
                 CLI_S(subject));
    if (m.status == STATUS_DENIED && m.subject.len == 0)
        return SLICE_EMPTY;
    if (!json_is_object(m.payload))
        cli_fail(CLI_FAILED, "the reply to %.*s is not JSON", CLI_S(subject));
    return m.payload;
}

slice api_try(slice suffix, slice body)
{
    return api_try_with_headers(suffix, SLICE_EMPTY, body);
}

slice api_try_with_headers(slice suffix, slice headers, slice body)
{
    return request_with_retries(suffix, headers, body, settings_get()->timeout, false);
}

slice api_try_through_outage(slice suffix, slice body)
{
    return request_with_retries(suffix, SLICE_EMPTY, body, settings_get()->timeout + CONNECTION_OUTAGE_MAX,
                                true);
}

slice api_optional(slice subject, slice body)
{
    struct nats_message m;
    connection_info();
    connection_expect_denial(true);
    bool got = connection_request(subject, SLICE_EMPTY, body, &m, connection_deadline());
    connection_expect_denial(false);
    return got && m.status == 0 && json_is_object(m.payload) ? m.payload : SLICE_EMPTY;
}

int64_t api_error(slice reply)
{
    int64_t code = json_get_int(reply, "error.err_code");
    return code != 0 ? code : json_get(reply, "error").len > 0 ? -1 : 0;
}

slice api_check(slice reply, slice what)
{
    int64_t code = api_error(reply);
    if (code != 0)
        cli_fail(json_get_int(reply, "error.code") == 404 ? CLI_NOT_FOUND : CLI_FAILED, "%.*s: %.*s%s",
                 CLI_S(what), CLI_S(json_get_text(reply, "error.description")),
                 code > 0 ? cli_str(cli_format(" (%lld)", (long long)code)) : "");
    return reply;
}

slice api_stream_info(const char *name)
{
    slice reply = api_try(cli_format("STREAM.INFO.%s", name), SLICE_EMPTY);
    return api_error(reply) == API_STREAM_NOT_FOUND ? SLICE_EMPTY
                                                    : api_check(reply, cli_format("stream %s", name));
}

/* Returns whether the page names the item as missing. A page may list such an item nevertheless, with a state
 * of zeroes. */
static bool is_missing(slice page, slice item)
{
    slice name = json_get_text(item, "config.name");
    for (struct json_walk w = json_walk_of(json_get(page, "missing")); json_next(&w);) {
        if (name.len > 0 && slice_eq(json_get_text(w.value, ""), name))
            return true;
    }
    return false;
}

/* Returns whether the user's publish list, as the server has sent it, allows a request. */
static bool is_allowed(slice publish, slice suffix)
{
    const slice subject = cli_format("$JS.API.%.*s", CLI_S(suffix));
    bool allowed = json_get(publish, "allow").len == 0;
    for (struct json_walk w = json_walk_of(json_get(publish, "allow")); json_next(&w);)
        allowed |= codec_subject_matches(json_get_text(w.value, ""), subject);
    for (struct json_walk w = json_walk_of(json_get(publish, "deny")); json_next(&w);)
        allowed &= !codec_subject_matches(json_get_text(w.value, ""), subject);
    return allowed;
}

bool api_lacks_directory(slice reason)
{
    return slice_eq_str(json_get_text(reason, ""), "its directory is missing");
}

/* Returns whether the page leaves out an item that may still exist. */
static bool hides_an_item(slice page)
{
    for (struct json_walk w = json_walk_of(json_get(page, "missing")); json_next(&w);) {
        if (!api_lacks_directory(json_get_key(json_get(page, "offline"), json_get_text(w.value, ""))))
            return true;
    }
    return false;
}

static slice fetch_all_pages(slice what, slice suffix, slice body, const char *member, bool whole)
{
    struct codec_out out = cli_buffer();
    struct codec_json_writer all = codec_json_writer_on(&out);
    int64_t offset = 0, total = 1;
    codec_json_array(&all);
    for (int64_t limit = 1; limit > 0 && offset < total;) {
        slice page = api_call(what, suffix, json_set(body, "offset", json_of_int(offset)));
        if (page.len == 0) /* The caller has expected this denial. */
            return SLICE_EMPTY;
        slice missing = json_get_list(page, "missing");
        limit = json_get_int(page, "limit");
        for (struct json_walk w = json_walk_of(json_get(page, member)); json_next(&w);) {
            if (!is_missing(page, w.value))
                codec_json_raw(&all, w.value);
        }
        if (whole && hides_an_item(page))
            cli_fail(CLI_NO_REPLY, "these %.*s are offline: %.*s", CLI_S(what), CLI_S(missing));
        if (missing.len > 0)
            cli_note("offline, and not listed: %.*s", CLI_S(missing));
        total = json_get_int(page, "total");
        offset = api_sum(offset, limit);
    }
    codec_json_array_end(&all);
    return codec_out_slice(&out);
}

static slice own_publish_list(void)
{
    return json_get(api_optional(SLICE_LIT("$SYS.REQ.USER.INFO"), SLICE_EMPTY), "data.permissions.publish");
}

slice api_streams_if_allowed(void)
{
    const slice suffix = SLICE_LIT("STREAM.LIST");
    if (connection_has_grants() && !is_allowed(own_publish_list(), suffix))
        return SLICE_EMPTY;
    connection_inbox();
    connection_flush(); /* A denied inbox must not be taken for a denied request. */
    connection_expect_denial(true);
    slice all = api_whole_list(SLICE_LIT("streams"), suffix, "streams");
    connection_expect_denial(false);
    return all;
}

slice api_list(slice what, slice suffix, slice body, const char *member)
{
    if (!slice_eq_str(suffix, "STREAM.LIST") || !connection_has_grants())
        return fetch_all_pages(what, suffix, body, member, false);
    /* Grants do not allow STREAM.LIST, which describes every stream. For a user with grants, the streams that
     * it may see are requested one by one. */
    const slice publish = own_publish_list();
    if (is_allowed(publish, suffix))
        return fetch_all_pages(what, suffix, body, member, false);
    struct json_list all = json_list_new();
    for (struct json_walk w =
             json_walk_of(fetch_all_pages(what, SLICE_LIT("STREAM.NAMES"), body, member, false));
         json_next(&w);) {
        const slice call = cli_format("STREAM.INFO.%.*s", CLI_S(json_get_text(w.value, "")));
        const slice info = is_allowed(publish, call) ? api_try(call, SLICE_EMPTY) : SLICE_EMPTY;
        if (api_error(info) != 0)
            cli_note("%.*s is not listed: %.*s", CLI_S(w.value),
                     CLI_S(json_get_text(info, "error.description")));
        else if (info.len > 0)
            json_list_add(&all, info);
    }
    return json_list_end(&all);
}

slice api_whole_list(slice what, slice suffix, const char *member)
{
    return fetch_all_pages(what, suffix, SLICE_LIT("{}"), member, true);
}

slice api_try_publish(slice subject, slice headers, slice payload)
{
    struct nats_message m;
    slice id;
    bool deduplicated = codec_headers_get(headers, SLICE_LIT("Nats-Msg-Id"), &id);
    connection_info();
    int64_t deadline = connection_deadline();
    do {
        if (!request(subject, headers, payload, deduplicated, &m, deadline))
            cli_fail(CLI_NO_REPLY, "no acknowledgement for %.*s; the message may have been stored",
                     CLI_S(subject));
    } while (m.status == STATUS_NO_RESPONDERS && connection_info()->cluster.len > 0 && may_retry(deadline));
    if (m.status == STATUS_NO_RESPONDERS)
        cli_fail(CLI_NO_REPLY, "no stream takes the subject %.*s%s", CLI_S(subject),
                 connection_info()->cluster.len > 0 ? ", or its servers are offline" : "");
    if (api_error(m.payload) == 0 && json_get_text(m.payload, "stream").len == 0)
        cli_fail(CLI_FAILED, "the reply on %.*s is not from a stream", CLI_S(subject));
    return m.payload;
}

slice api_publish(slice subject, slice headers, slice payload)
{
    return api_check(api_try_publish(subject, headers, payload),
                     cli_format("the message to %.*s was refused", CLI_S(subject)));
}

bool api_is_single_server(void)
{
    return connection_info()->jetstream && connection_info()->cluster.len == 0 &&
           strcmp(settings_get()->api_prefix, "$JS.API") == 0;
}

bool api_is_go_server(void)
{
    return connection_info()->jetstream && !slice_eq_str(connection_info()->go, "midge") &&
           strcmp(settings_get()->api_prefix, "$JS.API") == 0;
}

void api_print_cluster(slice info)
{
    slice leader = json_get_text(info, "cluster.leader");
    if (json_get_text(info, "cluster.name").len == 0)
        return;
    output_field("Cluster", json_get_text(info, "cluster.name"));
    output_field("Leader", leader.len > 0 ? leader : SLICE_LIT("none"));
    output_field("Replica ack", json_get_text(info, "cluster.midge_replica_ack"));
    for (struct json_walk w = json_walk_of(json_get(info, "cluster.replicas")); json_next(&w);)
        output_field("Replica", cli_format("%.*s, %s, lag %lld", CLI_S(json_get_text(w.value, "name")),
                                           json_get_bool(w.value, "offline")   ? "offline"
                                           : json_get_bool(w.value, "current") ? "current"
                                                                               : "behind",
                                           (long long)json_get_int(w.value, "lag")));
}

void api_print_metadata(slice config)
{
    for (struct json_walk w = json_walk_of(json_get(config, "metadata")); json_next(&w);) {
        if (!slice_starts(w.key, SLICE_LIT("_nats.")))
            output_field("Metadata",
                         cli_format("%.*s=%.*s", CLI_S(w.key), CLI_S(json_get_text(w.value, ""))));
    }
}

bool api_needs_midge(slice config)
{
    for (struct json_walk w = json_walk_of(json_get(config, "metadata")); json_next(&w);) {
        if (slice_starts(w.key, SLICE_LIT("midge.")))
            return !slice_eq_str(connection_info()->go, "midge");
    }
    return false;
}

slice api_try_put_consumer(const char *stream, const char *name, slice config, const char *action)
{
    slice filter = json_get_text(config, "filter_subject");
    slice request =
        json_set(cli_format("{\"action\":\"%s\"}", action), "stream_name", json_of_text(slice_str(stream)));
    return api_try(
        cli_format("CONSUMER.CREATE.%s.%s%s%.*s", stream, name, filter.len > 0 ? "." : "", CLI_S(filter)),
        json_set(request, "config", config));
}

slice api_put_consumer(slice what, const char *stream, const char *name, slice config, const char *action)
{
    return api_check(api_try_put_consumer(stream, name, config, action), what);
}

slice api_check_unchanged(const char *stream, const char *consumer, slice config)
{
    if (question_is_skipped())
        return SLICE_EMPTY;
    slice what =
        consumer != NULL ? cli_format("consumer %s > %s", stream, consumer) : cli_format("stream %s", stream);
    slice now = api_call(what,
                         consumer != NULL ? cli_format("CONSUMER.INFO.%s.%s", stream, consumer)
                                          : cli_format("STREAM.INFO.%s", stream),
                         SLICE_EMPTY);
    if (config_compare(&(struct config_kind){.is_consumer = consumer != NULL}, config,
                       json_get(now, "config"))
            .count > 0)
        cli_fail(CLI_FAILED,
                 "%.*s was changed by someone else meanwhile; nothing was sent, so run the command again",
                 CLI_S(what));
    return now;
}
