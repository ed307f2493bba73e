/* The system requests that are served by monitoring views. */
#include "server/monitor/put.h"
#include "server/system/system_private.h"
#include <stdlib.h>

static const struct question {
    const char *name;
    enum monitor_view view;
    bool of_server, of_account;
    const char *type; /* The name of the options' type in the Go server's error messages. */
} questions[] = {
    {"VARZ", MONITOR_VARZ, true, false, "server.VarzEventOptions"},
    {"CONNZ", MONITOR_CONNZ, true, true, "server.ConnzEventOptions"},
    {"SUBSZ", MONITOR_SUBSZ, true, true, "server.SubszEventOptions"},
    {"ROUTEZ", MONITOR_ROUTEZ, true, false, "server.RoutezEventOptions"},
    {"GATEWAYZ", MONITOR_GATEWAYZ, true, false, "server.GatewayzEventOptions"},
    {"LEAFZ", MONITOR_LEAFZ, true, true, "server.LeafzEventOptions"},
    {"ACCOUNTZ", MONITOR_ACCOUNTZ, true, false, "server.AccountzEventOptions"},
    {"JSZ", MONITOR_JSZ, true, true, "server.JszEventOptions"},
    {"HEALTHZ", MONITOR_HEALTHZ, true, false, "server.HealthzEventOptions"},
    {"EXPVARZ", MONITOR_EXPVARZ, true, false, "server.ExpvarzEventOptions"},
    {"IPQUEUESZ", MONITOR_IPQUEUESZ, true, false, "server.IpqueueszEventOptions"},
    {"RAFTZ", MONITOR_RAFTZ, true, false, "server.RaftzEventOptions"},
    {"PROFILEZ", MONITOR_PROFILEZ, true, false, "server.ProfilezEventOptions"},
    {"STATZ", MONITOR_ACCSTATZ, false, true, "server.AccountStatzEventOptions"},
    {"INFO", MONITOR_ACCOUNT_INFO, false, true, "server.AccInfoEventOptions"},
};

/* Replies with the plain-text error of a view. A failed health check does not come here, because it is a JSON
 * document. */
static void respond_with_view_error(struct pending_response *p, int status, slice text)
{
    /* The request is meant for another server, so no reply is sent. */
    if (slice_starts(text, SLICE_LIT("filtered response")))
        pending_free(p);
    else if (slice_starts(text, SLICE_LIT("json: "))) /* The request's options could not be parsed. */
        system_respond_error(p, 400, text);
    else if (p->view == MONITOR_RAFTZ && status == 404)
        system_respond(p, SLICE_LIT("{}"));
    else
        system_respond_error_null(p, 500, text);
}

/* Returns whether this is a STATZ result without accounts. Unless the request has include_unused, such a
 * result is not sent, so that only servers with connections reply. */
static bool is_empty_statz(const struct pending_response *p, slice document)
{
    slice none = SLICE_LIT("\"account_statz\":[]}");
    return p->view == MONITOR_ACCSTATZ && !p->empty_too && document.len >= none.len &&
           slice_eq(slice_from(document, document.len - none.len), none);
}

static void on_answer(void *ctx, const struct monitor_result *a)
{
    struct pending_response *p = ctx;
    slice text = a->text == NULL ? SLICE_EMPTY : slice_make(a->text->bytes, a->text->len);
    bool document = a->type != NULL && strcmp(a->type, "application/json") == 0;
    if (a->text == NULL)
        system_respond_error_null(p, 500, SLICE_LIT("out of memory"));
    else if (!document)
        respond_with_view_error(p, a->status, text);
    else if (is_empty_statz(p, text))
        pending_free(p);
    else
        system_respond(p, text);
    body_drop(a->text);
}

static bool wants_unused(slice body)
{
    struct wish {
        bool unused;
    } wish = {false};
    static const struct codec_json_field rows[] = {
        CODEC_JSON_FIELD(struct wish, unused, "include_unused", CODEC_JSON_T_BOOL, 0)};
    static const struct codec_json_table table = CODEC_JSON_TABLE("", struct wish, rows);
    struct codec_json_options how = {.borrow = true};
    struct codec_json_error why;
    return body.len > 0 && codec_json_read(&table, &wish, body, &how, &why) && wish.unused;
}

static void run_view(struct system *s, const struct internal_msg *l, const struct question *question,
                     slice account)
{
    char error[CODEC_JSON_ERROR_MAX];
    bool asked = system_filter_matches(s, question->type, l->data, error);
    struct pending_response *p = !asked && error[0] == '\0' ? NULL : pending_new(s, l);
    if (p == NULL)
        return;
    if (!asked) {
        system_respond_error(p, 400, slice_str(error));
        return;
    }
    p->view = question->view;
    p->empty_too = question->view == MONITOR_ACCSTATZ && wants_unused(l->data);
    const struct monitor_query q = {.view = question->view,
                                    .form = MONITOR_JSON,
                                    .options = l->data,
                                    .account = account,
                                    .done = on_answer,
                                    .ctx = p};
    monitor_run(s->config.monitor, s->loop, &q);
}

/* Serves IDZ: replies with the server's name, host and ID, without the usual envelope. */
static void answer_id(struct system *s, const struct internal_msg *l)
{
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    const struct client_settings *settings = client_settings(s->config.host);
    codec_json_object(&w);
    codec_json_put_string(&w, "name", settings->info.server_name);
    codec_json_put_string(&w, "host", settings->info.host);
    codec_json_put_string(&w, "id", slice_str(s->config.info->identity->id));
    size_t others = 0;
    for (enum nkey_alg alg = 0; alg < NKEY_ALGS; alg++) {
        if (s->other_ids[alg].sub == NULL)
            continue;
        if (others++ == 0)
            put_array(&w, "alt_ids");
        codec_json_string(&w, server_key(s->config.host, alg)->id);
    }
    if (others > 0)
        codec_json_array_end(&w);
    codec_json_object_end(&w);
    if (l->reply.len > 0)
        system_send(s, s->delivery, s->account, l->reply, SLICE_EMPTY, codec_out_slice(&out));
}

static const struct question *find_request_kind(slice name, bool about_account)
{
    for (size_t i = 0; i < countof(questions); i++) {
        const struct question *q = &questions[i];
        if (slice_eq_str(name, q->name) && (about_account ? q->of_account : q->of_server))
            return q;
    }
    return NULL;
}

static bool is_id(slice name, bool about_account)
{
    return !about_account && slice_eq_str(name, "IDZ");
}

bool system_is_monitor_request(slice name, bool about_account)
{
    return is_id(name, about_account) || find_request_kind(name, about_account) != NULL;
}

bool system_monitor_request(struct system *s, const struct internal_msg *l, slice name, slice account)
{
    bool about_account = slice_starts(l->subject, SLICE_LIT("$SYS.REQ.ACCOUNT."));
    const struct question *q = find_request_kind(name, about_account);
    if (is_id(name, about_account))
        answer_id(s, l);
    else if (q != NULL)
        run_view(s, l, q, account);
    return q != NULL || is_id(name, about_account);
}
