/* /healthz: docs/spec/monitoring-events.md, section 16. A check is a scan for problems (problem_scan.h). The
 * table of problems says which findings fail it, and this file words them as the Go server does. */
#include "server/monitor/view_request.h"

#include "base/hash.h"
#include "base/must.h"
#include "base/size.h"
#include "base/time_text.h"
#include "jetstream/node/view.h"
#include "server/monitor/problem_text.h"
#include <midge/quote.h>
#include <stdio.h>
#include <stdlib.h>

struct healthz_options {
    bool js_enabled, js_enabled_only, js_server_only, js_meta_only, details;
    bool leaf_remotes, operators_valid;
    slice account, stream, consumer;
    /* The number of items to list for each problem. If it is given, even an empty list of problems is
     * written. */
    int64_t items;
};

#define ITEMS_DEFAULT 10

#define ROW(member, key, type) CODEC_JSON_FIELD(struct healthz_options, member, key, type, 0)

static const struct codec_json_field rows[] = {
    ROW(js_enabled, "js-enabled", CODEC_JSON_T_BOOL),
    ROW(js_enabled_only, "js-enabled-only", CODEC_JSON_T_BOOL),
    ROW(js_server_only, "js-server-only", CODEC_JSON_T_BOOL),
    ROW(js_meta_only, "js-meta-only", CODEC_JSON_T_BOOL),
    ROW(leaf_remotes, "leaf-remotes-connected", CODEC_JSON_T_BOOL),
    ROW(leaf_remotes, "leaf-remotes", CODEC_JSON_T_BOOL),
    ROW(operators_valid, "operators-valid", CODEC_JSON_T_BOOL),
    ROW(account, "account", CODEC_JSON_T_STRING),
    ROW(stream, "stream", CODEC_JSON_T_STRING),
    ROW(consumer, "consumer", CODEC_JSON_T_STRING),
    ROW(details, "details", CODEC_JSON_T_BOOL),
    ROW(items, "midge_items", CODEC_JSON_T_INT),
};
static const struct codec_json_table table =
    CODEC_JSON_TABLE("server.HealthzEventOptions", struct healthz_options, rows);

/* A later release may add a parameter that makes the health check stricter. A probe that relies on it must
 * not pass on this release, so an unknown parameter set to true is an error. */
#define UNKNOWN_SWITCH "unknown health check option: "

static bool is_known_option(slice name)
{
    for (size_t i = 0; i < countof(rows); i++) {
        if (slice_eq_str(name, rows[i].name))
            return true;
    }
    return false;
}

/* Returns the name of an unknown member of the request's JSON that is true, or an empty slice. */
static slice find_unknown_enabled_option(slice body)
{
    struct codec_json p;
    struct codec_json_token key, value;
    codec_json_init(&p, body);
    const bool is_object = codec_json_next(&p, &value) == CODEC_JSON_OBJECT;
    while (is_object && codec_json_next(&p, &key) == CODEC_JSON_KEY) {
        const enum codec_json_event first = codec_json_next(&p, &value);
        bool is_known = codec_json_key_is(&key, SLICE_LIT("exact_match")); /* a server filter */
        for (size_t i = 0; !is_known && i < countof(rows); i++)
            is_known = codec_json_key_is(&key, slice_str(rows[i].name));
        if (first == CODEC_JSON_TRUE && !is_known)
            return slice_make(key.text.ptr + 1, key.text.len - 2);
        if (!codec_json_skip(&p, first, &value, NULL))
            break;
    }
    return SLICE_EMPTY;
}

static void read_query(struct query *q, void *into)
{
    struct healthz_options *o = into;
    const slice unknown = query_find_unknown_flag(q, is_known_option);
    if (unknown.len > 0)
        query_fail(q, UNKNOWN_SWITCH, unknown);
    o->js_enabled = query_bool(q, "js-enabled");
    o->js_enabled_only = query_bool(q, "js-enabled-only");
    o->js_server_only = query_bool(q, "js-server-only");
    o->js_meta_only = query_bool(q, "js-meta-only");
    o->leaf_remotes = query_bool(q, "leaf-remotes-connected") || query_bool(q, "leaf-remotes");
    o->operators_valid = query_bool(q, "operators-valid");
    o->details = query_bool(q, "details");
    o->items = query_int(q, "midge_items");
    o->account = query_string(q, "account");
    o->stream = query_string(q, "stream");
    o->consumer = query_string(q, "consumer");
}

static const struct view_option_parser options = {.table = &table, .query = read_query};

#define ERROR_TEXT_MAX 2048 /* The maximum size of an error text, in bytes. */

struct trouble {
    int status; /* The HTTP status, which is 200 for a healthy server. */
    const char *type, *text;
    /* The elements of "errors", as JSON. If it is empty, `type` and `text` describe the only error. */
    slice list;
    size_t count;        /* The number of elements in `list`. */
    slice warning;       /* The text of midge_warning, which does not affect the status. */
    bool lists_problems; /* The check was a full scan, so the reply lists the problems. */
};

static const struct trouble not_ready = {
    .status = 500, .type = "CONNECTION", .text = "failed to be ready for connections after 1ms: server"};

bool healthz_ok(const struct monitor *m)
{
    bool serves = atomic_load(m->config.port) != 0 || atomic_load(m->config.ready);
    return serves && !atomic_load(&m->config.host->lame_duck);
}

/* Returns true, and writes an error to `text`, if there are operator JWTs and none is valid now. */
static bool lacks_valid_operator(const struct view_request *a, char text[ERROR_TEXT_MAX])
{
    const struct opt_operator *o = &view_server_options(a)->operator;
    const int64_t now = env_wall_ns(a->monitor->config.host->env) / NS_PER_SECOND;
    char time[TIME_TEXT_MAX];
    for (size_t i = 0; i < o->operator_count; i++) {
        const struct jwt *t = o->operators[i];
        const bool is_expired = t->expires > 0 && now >= t->expires;
        if (!is_expired && t->not_before <= now)
            return false;
        time_text(duration_times(NS_PER_SECOND, is_expired ? t->expires : t->not_before), time);
        snprintf(text, ERROR_TEXT_MAX, "trusted operator \"%.*s\" JWT %s %s", LOG_SLICE(t->subject),
                 is_expired ? "expired at" : "is not valid before", time);
    }
    return o->operator_count > 0;
}

static struct trouble check_before_scan(const struct view_request *a, const struct healthz_options *o,
                                        char text[ERROR_TEXT_MAX])
{
    struct trouble t = {.status = 400, .type = "BAD_REQUEST"};
    if (o->stream.len > 0 && o->account.len == 0) {
        t.text = "\"account\" must not be empty when checking stream health";
    } else if (o->consumer.len > 0 && o->stream.len == 0) {
        t.text = "\"stream\" must not be empty when checking consumer health";
    } else if (!healthz_ok(a->monitor)) {
        t = not_ready;
    } else if (o->operators_valid && lacks_valid_operator(a, text)) {
        t = (struct trouble){.status = 503, .type = "CONNECTION", .text = text};
    } else if (a->monitor->jetstream != NULL && !o->js_server_only &&
               js_view_volume_error(a->monitor->jetstream) != NULL) {
        t = (struct trouble){
            .status = 503, .type = "JETSTREAM", .text = js_view_volume_error(a->monitor->jetstream)};
    } else {
        t.status = 200;
    }
    return t;
}

static void put_health_errors(struct codec_json_writer *w, const struct trouble *t,
                              const struct healthz_options *o)
{
    if (!o->details) {
        codec_json_put_string(w, "error", slice_str(t->text));
        return;
    }
    put_array(w, "errors");
    if (t->list.len > 0) {
        codec_json_raw(w, t->list);
        codec_json_array_end(w);
        return;
    }
    codec_json_object(w);
    codec_json_put_string(w, "type", slice_str(t->type));
    if (t->status == 404) { /* Name the account, stream and consumer, down to the level that is missing. */
        put_string_if(w, "account", o->account);
        put_string_if(w, "stream", strcmp(t->type, "ACCOUNT") == 0 ? SLICE_EMPTY : o->stream);
        put_string_if(w, "consumer", strcmp(t->type, "CONSUMER") == 0 ? o->consumer : SLICE_EMPTY);
    }
    codec_json_put_string(w, "error", slice_str(t->text));
    codec_json_object_end(w);
    codec_json_array_end(w);
}

/* Logs a failed check in the Go server's words. Only a real problem with a new text is a warning, because
 * checks also fail during a start, a stop or an election. */
static void log_failed_check(const struct view_request *a, const struct trouble *t, bool details)
{
    struct monitor *m = a->monitor;
    char text[ERROR_TEXT_MAX + 256];
    struct codec_out out = codec_out_on(text, sizeof text - 1);
    codec_quote(&out, slice_str(t->text));
    text[codec_out_ok(&out) ? out.len : 0] = '\0';
    if (details)
        snprintf(text, sizeof text, "%zu errors", t->count > 0 ? t->count : 1);
    uint64_t hash = hash_bytes(slice_str(text), 0) | 1;
    bool is_problem = t->status < 500 || (t->status == 503 && problem_book_fails_probe(&m->problems.book));
    bool is_news = is_problem && atomic_exchange(&m->logged_trouble, hash) != hash;
    log_at(m->config.host->log, is_news ? LOG_WRN : LOG_DBG, "Healthcheck failed: %s", text);
}

static struct problem_filter filter_of(const struct healthz_options *o)
{
    return (struct problem_filter){.account = o->account, .stream = o->stream};
}

static void put_warning(struct view_request *a, const struct healthz_options *o, const struct trouble *t)
{
    const struct problem_filter filter = filter_of(o);
    char text[PROBLEM_TEXT_MAX];
    bool needs_one = t->warning.len == 0 && t->status == 200 && t->lists_problems;
    put_string_if(&a->json, "midge_warning",
                  needs_one ? problem_book_worst(&a->monitor->problems.book, &filter, text) : t->warning);
}

static void send_health_reply(struct view_request *a, const struct healthz_options *o,
                              const struct trouble *t)
{
    struct codec_json_writer *w = &a->json;
    bool ok = t->status == 200;
    /* With `details` there may be several errors, so the status is the general "error". */
    const char *status = ok                                                   ? "ok"
                         : o->details || t->status == 400 || t->status == 500 ? "error"
                                                                              : "unavailable";
    w->indent = 0;
    codec_json_object(w);
    codec_json_put_string(w, "status", slice_str(status));
    if (a->form == MONITOR_JSON) /* Over HTTP, the status line has the code. */
        codec_json_put_int(w, "status_code", t->status);
    put_warning(a, o, t);
    if (!ok) {
        put_health_errors(w, t, o);
        log_failed_check(a, t, o->details);
    } else if (t->lists_problems) {
        atomic_store(&a->monitor->logged_trouble, 0);
    }
    const struct problem_filter filter = filter_of(o);
    if (t->lists_problems || o->items > 0)
        problem_book_write(&a->monitor->problems.book, w, accounts_now(&a->monitor->config.host->accounts),
                           &filter, o->items > 0 ? size_clamp(o->items) : ITEMS_DEFAULT, o->items > 0);
    codec_json_object_end(w);
    a->status = t->status;
    view_end(a, a->home);
}

/* ---- the findings ---- */

/* The state of one health check. It is passed from loop to loop along with the scan for problems. */
struct search {
    struct view_request *ask;
    struct healthz_options options; /* The strings in the options belong to the request. */
    enum problem_depth depth;
    bool is_clustered, has_failing_issuer;
    enum js_view_missing missing;
    size_t ill;                   /* The number of accounts, streams and consumers that fail the check. */
    char trouble[ERROR_TEXT_MAX]; /* An error of JetStream as a whole, or an empty string. */
    char no_hub[ERROR_TEXT_MAX];  /* The error about an unconnected leaf remote, if that is checked. */
    /* The error text of the first item that fails the check, and the text for midge_warning. */
    char first[ERROR_TEXT_MAX], warning[ERROR_TEXT_MAX];
    struct codec_out list;
};

static bool is_selected(const struct healthz_options *o, const struct finding *f)
{
    return (o->account.len == 0 || slice_eq(o->account, f->account)) &&
           (o->stream.len == 0 || f->stream.len == 0 || slice_eq(o->stream, f->stream)) &&
           (o->consumer.len == 0 || f->consumer.len == 0 || slice_eq(o->consumer, f->consumer));
}

static void add_error(struct search *s, const struct finding *n, const char *text)
{
    if (s->ill++ == 0)
        snprintf(s->first, sizeof s->first, "%s", text);
    else
        codec_out_byte(&s->list, ',');
    struct codec_json_writer w = codec_json_writer_on(&s->list);
    codec_json_object(&w);
    codec_json_put_string(&w, "type",
                          slice_str(n->consumer.len > 0 ? "CONSUMER"
                                    : n->stream.len > 0 ? "STREAM"
                                                        : "ACCOUNT"));
    codec_json_put_string(&w, "account", n->account);
    put_string_if(&w, "stream", n->stream);
    put_string_if(&w, "consumer", n->consumer);
    codec_json_put_string(&w, "error", slice_str(text));
    codec_json_object_end(&w);
}

/* Writes the error text for a finding about an account, stream or consumer. */
static void format_finding(const struct search *s, const struct finding *f, bool fails,
                           char text[ERROR_TEXT_MAX])
{
    bool is_consumer = f->consumer.len > 0;
    if (f->stream.len > 0)
        snprintf(text, ERROR_TEXT_MAX, "JetStream %s '%.*s > %.*s%s%.*s' %s%.*s",
                 is_consumer ? "consumer" : "stream", LOG_SLICE(f->account), LOG_SLICE(f->stream),
                 is_consumer ? " > " : "", LOG_SLICE(f->consumer),
                 problem_table[f->problem].probe == PROBE_FAILS_NAMED && !f->is_predicate ? "is offline: "
                 : s->is_clustered && !f->is_predicate                                    ? "is not current: "
                                                                                          : "",
                 LOG_SLICE(f->detail));
    else if (fails && s->is_clustered && f->problem == PROBLEM_ACCOUNT_MISSING)
        snprintf(text, ERROR_TEXT_MAX, "JetStream can not lookup account \"%.*s\": account missing",
                 LOG_SLICE(f->account));
    else
        snprintf(text, ERROR_TEXT_MAX, "JetStream account '%.*s' %.*s", LOG_SLICE(f->account),
                 LOG_SLICE(f->detail));
}

/* Records one finding of the scan. A problem that a restart cannot cure, or that hits all servers at once,
 * must not take this server out of service. Such a problem fails only a check that names the account or
 * stream. */
static void on_finding(void *ctx, const struct finding *f)
{
    struct search *s = ctx;
    const struct healthz_options *o = &s->options;
    const struct problem_row *row = &problem_table[f->problem];
    char text[ERROR_TEXT_MAX];
    if (f->problem == PROBLEM_HUB_UNREACHABLE && o->leaf_remotes && s->no_hub[0] == '\0')
        snprintf(s->no_hub, sizeof s->no_hub,
                 "leafnode remote for account \"%.*s\" (urls=[\"%.*s\"]) is not connected",
                 LOG_SLICE(f->account.len > 0 ? f->account : SLICE_LIT("$G")), LOG_SLICE(f->subject));
    if (row->probe == PROBE_PASSES || f->passes_probe || s->missing != JS_VIEW_ALL_THERE)
        return;
    if (f->problem == PROBLEM_OIDC_ISSUER_FAILING) {
        s->has_failing_issuer = true;
    } else if (row->probe == PROBE_WARNS) {
        if (s->warning[0] == '\0')
            snprintf(s->warning, sizeof s->warning, "%s: %.*s",
                     f->problem == PROBLEM_TIER_UNUSABLE ? "JetStream tier cannot be used" : row->name,
                     LOG_SLICE(f->detail));
    } else if (row->scope < PROBLEM_OF_ACCOUNT) {
        snprintf(s->trouble, sizeof s->trouble, "%.*s", LOG_SLICE(f->detail));
    } else if (is_selected(o, f)) {
        bool is_named = (f->stream.len > 0 ? o->stream : o->account).len > 0;
        bool fails = row->probe == PROBE_FAILS || is_named;
        format_finding(s, f, fails, fails ? text : s->warning);
        if (fails)
            add_error(s, f, text);
    }
}

static void check_named_items_exist(void *ctx, const struct js_node *node)
{
    struct search *s = ctx;
    s->missing = js_view_missing(node, s->options.account, s->options.stream, s->options.consumer);
}

/* ---- the result ---- */

static void reply_unhealthy(struct search *s)
{
    const struct trouble t = {.status = 503,
                              .type = "STREAM",
                              .text = s->first,
                              .list = codec_out_ok(&s->list) ? codec_out_slice(&s->list) : SLICE_EMPTY,
                              .count = s->ill,
                              .lists_problems = true};
    send_health_reply(s->ask, &s->options, &t);
}

static void reply_ok_or_not_found(struct search *s)
{
    const struct healthz_options *o = &s->options;
    char text[ERROR_TEXT_MAX];
    struct codec_out out = codec_out_on(text, sizeof text - 1);
    struct trouble t = {.status = s->missing == JS_VIEW_ALL_THERE ? 200 : 404,
                        .text = text,
                        .warning = slice_str(s->warning),
                        .lists_problems = s->depth == SCAN_ALL && s->missing == JS_VIEW_ALL_THERE};
    if (s->missing == JS_VIEW_NO_ACCOUNT) {
        t.type = "ACCOUNT";
        codec_out_put(&out, SLICE_LIT("JetStream account "));
        codec_quote(&out, o->account);
        codec_out_put(&out, SLICE_LIT(" not found"));
    } else {
        bool consumer = s->missing == JS_VIEW_NO_CONSUMER;
        t.type = consumer ? "CONSUMER" : "STREAM";
        codec_out_put(&out, consumer ? SLICE_LIT("JetStream consumer ") : SLICE_LIT("JetStream stream "));
        codec_quote(&out, consumer ? o->consumer : o->stream);
        codec_out_put(&out, SLICE_LIT(" not found "));
        if (consumer) {
            codec_out_put(&out, SLICE_LIT("for stream "));
            codec_quote(&out, o->stream);
            codec_out_byte(&out, ' ');
        }
        codec_out_put(&out, SLICE_LIT("on account "));
        codec_quote(&out, o->account);
    }
    text[codec_out_ok(&out) ? out.len : 0] = '\0';
    send_health_reply(s->ask, o, &t);
}

static void on_scanned(void *ctx, bool is_complete)
{
    struct search *s = ctx;
    const struct trouble whole = {
        .status = 503, .type = "JETSTREAM", .text = s->trouble, .lists_problems = s->depth == SCAN_ALL};
    size_t len = strlen(s->warning);
    if (s->has_failing_issuer)
        snprintf(s->warning + len, sizeof s->warning - len, "%sThe keys of an OIDC issuer cannot be fetched",
                 len > 0 ? "; " : "");
    if (!is_complete)
        send_health_reply(s->ask, &s->options, &not_ready);
    else if (s->no_hub[0] != '\0')
        send_health_reply(s->ask, &s->options,
                          &(struct trouble){.status = 503, .type = "CONNECTION", .text = s->no_hub});
    else if (s->trouble[0] != '\0')
        send_health_reply(s->ask, &s->options, &whole);
    else if (s->ill > 0)
        reply_unhealthy(s);
    else
        reply_ok_or_not_found(s);
    free(s->list.ptr);
    free(s);
}

void view_healthz(struct view_request *a)
{
    struct healthz_options o = {.details = false};
    const struct js_node *node = a->monitor->jetstream;
    view_count_request(a, MONITOR_HEALTHZ);
    if (!view_read_options(a, &options, &o))
        return;
    const slice unknown = a->form == MONITOR_QUERY ? SLICE_EMPTY : find_unknown_enabled_option(a->options);
    if (unknown.len > 0) {
        view_fail(a, a->home, 400, UNKNOWN_SWITCH "%.*s", LOG_SLICE(slice_first(unknown, 128)));
        return;
    }
    if (o.js_enabled && a->form == MONITOR_QUERY)
        log_wrn(a->monitor->config.host->log,
                "Healthcheck: js-enabled deprecated, use js-enabled-only instead");
    char text[ERROR_TEXT_MAX];
    const struct trouble t = check_before_scan(a, &o, text);
    if (t.status != 200) {
        send_health_reply(a, &o, &t);
        return;
    }
    bool is_clustered = node != NULL && js_node_cluster(node) != NULL;
    enum problem_depth depth = o.js_enabled || o.js_enabled_only || o.js_server_only ? SCAN_SERVER
                               : o.js_meta_only && is_clustered                      ? SCAN_MEMBER
                                                                                     : SCAN_ALL;
    struct search *s = must_malloc(sizeof *s);
    *s = (struct search){.ask = a,
                         .options = o,
                         .depth = depth,
                         .is_clustered = is_clustered,
                         .list = {.grow = array_grow_out}};
    const struct problem_observer observer = {
        depth, {on_finding, s}, check_named_items_exist, on_scanned, a->home};
    problem_scan(a->monitor, &observer);
}
