/* Logs who has destroyed or changed a stream or a durable consumer (docs/troubleshooting.md).
 *
 * One server writes the line: the one that has made the change, or the meta leader that has proposed it. The
 * server's own requests, such as those of MQTT sessions and mirrors, get none. */
#include "base/log_fields.h"
#include "base/log_repeats.h"
#include "delivery/client_info.h"
#include "jetstream/api/api_private.h"
#include "jetstream/api/reset.h"

#include <midge/quote.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

enum { TEXT_MAX = 256 }; /* client-chosen texts are cut to this many bytes in the log */

struct change {
    const char *action;
    slice account, stream, consumer, requester;
    char detail[64];
    slice filter; /* the filter of a purge */
};

static void put_text(struct codec_out *out, const char *before, slice text)
{
    if (text.len == 0)
        return;
    codec_out_put(out, slice_str(before));
    codec_quote(out, slice_first(text, TEXT_MAX));
}

static void put_user(struct codec_out *out, const struct client_info *who)
{
    codec_out_put(out, slice_str(who->user.len > 0 ? " by user" : " by a client without a user"));
    put_text(out, " ", who->user);
    put_text(out, " named ", who->name_tag);
    put_text(out, " of account ", who->account);
}

static void put_line(struct codec_out *out, const struct change *c, const struct client_info *who)
{
    char id[48];
    codec_out_put(out, slice_str(c->action));
    put_text(out, " ", c->consumer);
    put_text(out, c->consumer.len > 0 ? " of stream " : " ", c->stream);
    put_text(out, c->stream.len > 0 ? " in account " : " ", c->account);
    put_text(out, " on ", c->filter);
    codec_out_put(out, slice_str(c->detail));
    put_user(out, who);
    snprintf(id, sizeof id, ", %s %llu",
             slice_eq_str(who->kind, "Leafnode") ? "leaf connection" : "connection",
             (unsigned long long)who->id);
    codec_out_put(out, slice_str(who->id != 0 ? id : ""));
    put_text(out, " named ", who->name);
    put_text(out, " from ", who->host);
    put_text(out, " at server ", who->server);
}

/* The log's rate limit is per user and kind of change, so that a flood hides no other user or kind. */
static void log_change(const struct js_api *api, const struct change *c, bool is_of_system)
{
    struct log *log = api->options.change_log;
    uint8_t room[CLIENT_INFO_ROOM];
    struct client_info who = {.account = is_of_system ? api->options.system_account : c->account};
    SCOPED_OUT line = MUST_OUT;
    if (log == NULL || (c->requester.len == 0 && !is_of_system))
        return;
    /* The change is logged even if the description of the requester cannot be parsed. */
    if (c->requester.len > 0 && client_info_parse(c->requester, &who, room) && who.kind.len > 0 &&
        !slice_eq_str(who.kind, "Client") && !slice_eq_str(who.kind, "Leafnode"))
        return;
    codec_out_put(&line, SLICE_LIT("JetStream change: "));
    const size_t prefix = line.len;
    codec_out_put(&line, slice_str(c->action));
    put_user(&line, &who);
    if (!log_count_repeat(log, LOG_INF, codec_out_slice(&line))) {
        line.len = prefix;
        put_line(&line, c, &who);
        log_text_about(
            log, LOG_INF,
            (struct log_names){.account = c->account, .stream = c->stream, .consumer = c->consumer},
            codec_out_slice(&line));
    }
}

/* Returns the words that name a successful task in the server's log, or NULL if the task is not logged. */
static const char *logged_action_of_task(const struct js_task *t)
{
    const struct js_call *call = t->call;
    const bool is_durable = t->consumer_config.durable_name.len > 0;
    switch (t->kind) {
    case JS_STREAM_UPDATE:
        return stream_config_equal(&call->old_stream, &t->stream_config) ? NULL : "update of stream";
    case JS_STREAM_DELETE:
        return "delete of stream";
    case JS_STREAM_PURGE:
        return "purge of stream";
    case JS_STREAM_RESTORE:
        return "restore of stream";
    case JS_MSG_DELETE:
        return "message delete in stream";
    case JS_CONSUMER_UPDATE:
        return is_durable && call->verdict == CATALOG_CHANGED ? "update of consumer" : NULL;
    case JS_CONSUMER_PAUSE:
        return !is_durable ? NULL : call->until > call->now ? "pause of consumer" : "resume of consumer";
    case JS_CONSUMER_DELETE:
        return call->is_ephemeral ? NULL : "delete of consumer";
    case JS_ACCOUNT_PURGE:
        return "purge of account";
    default:
        return NULL;
    }
}

void js_api_log_change(const struct js_api *api, const struct js_task *t, const struct js_task_result *result)
{
    /* With result->elsewhere, this server is the meta leader and another server replies. The meta leader logs
     * every change but a purge or a message delete. The server that performs those logs them. */
    const bool is_of_stream = t->kind == JS_STREAM_PURGE || t->kind == JS_MSG_DELETE;
    const bool has_purged_some = t->kind == JS_STREAM_PURGE && result->count > 0;
    if ((result->failure != NULL && !has_purged_some) || (result->elsewhere && is_of_stream))
        return;
    struct change c = {
        logged_action_of_task(t), t->account, t->stream, t->consumer, t->client, "", SLICE_EMPTY};
    if (t->kind == JS_STREAM_PURGE) {
        c.filter = t->purge.filter;
        snprintf(c.detail, sizeof c.detail, " (messages: %llu)", (unsigned long long)result->count);
    } else if (t->kind == JS_MSG_DELETE) {
        snprintf(c.detail, sizeof c.detail, " (sequence %llu)", (unsigned long long)t->remove.seq);
    }
    if (c.action != NULL)
        log_change(api, &c, t->kind == JS_ACCOUNT_PURGE);
}

void change_log_consumer_reset(const struct js_api *api, const struct js_api_request *r)
{
    const slice prefix = SLICE_LIT("$JS.API.CONSUMER.RESET.");
    const struct js_api_sink *sink = &api->options.sink;
    struct change c = {.action = "reset request for consumer", .account = r->account, .requester = r->client};
    struct js_failure why = {0};
    uint64_t seq;
    c.consumer = slice_from(r->subject, prefix.len);
    if (!slice_starts(r->subject, prefix) || r->reply.len == 0 ||
        !codec_subject_token(&c.consumer, &c.stream))
        return;
    const struct catalog_stream *stream = catalog_find_stream(api->options.meta, r->account, c.stream);
    const struct catalog_consumer *consumer = stream != NULL ? catalog_consumer(stream, c.consumer) : NULL;
    if (consumer == NULL || consumer->config.durable_name.len == 0 || !js_reset_read(r->data, &seq, &why))
        return;
    /* The meta leader logs a reset. Without a meta leader, every server logs it. */
    if (api->options.clustered && sink->disposition(sink->ctx, JS_SCOPE_META, r->account, c.stream,
                                                    c.consumer, &why) == JS_HANDLE_ELSEWHERE)
        return;
    if (seq > 0)
        snprintf(c.detail, sizeof c.detail, " (to sequence %llu)", (unsigned long long)seq);
    log_change(api, &c, false);
}
