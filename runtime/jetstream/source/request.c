/* Requests a consumer from the origin, and handles the reply. */
#include "jetstream/source/source_private.h"

#include "base/duration.h"
#include "base/must.h"
#include "jetstream/config/consumer_config.h"
#include "jetstream/config/fields.h"
#include "jetstream/config/probe.h"
#include "jetstream/stream/runs.h"
#include "store/format/hash.h"

#include <inttypes.h>
#include <midge/headers.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

/* The timeout of a request. It doubles with each consecutive timeout, because the origin may only be slow. */
#define ANSWER_WAIT_MIN (5 * NS_PER_SECOND)
#define ANSWER_WAIT_MAX (30 * NS_PER_SECOND)
#define HEARTBEAT       NS_PER_SECOND
#define INACTIVE        (10 * NS_PER_SECOND)
#define ACK_WAIT        (INT64_C(22) * 3600 * NS_PER_SECOND)
#define API_CREATE      "$JS.API.CONSUMER.CREATE."
#define API_RESET       "$JS.API.CONSUMER.RESET."
#define API_INFO        "$JS.API.CONSUMER.INFO."
#define API_DELETE      "$JS.API.CONSUMER.DELETE."
#define METADATA_MAX    3
#define IDENTITY_MAX    1024 /* the most bytes accepted as an origin's identity; servers send HASH_LEN */
/* The cap on the failure count while the origin has no responders, which keeps the backoff at about a
 * second. */
#define UNREACHABLE_FAILS 2
/* After this many consecutive timeouts, the real consumer is requested without a probe. */
#define PROBE_TIMEOUTS 2

static void clear(struct codec_out *out)
{
    out->len = 0;
}

/* ---- the requested configuration ---- */

static void start_at(struct consumer_config *c, uint64_t seq)
{
    c->deliver_policy = DELIVER_BY_START_SEQUENCE;
    c->opt_start_seq = seq;
}

static void start_when(struct consumer_config *c, struct js_time time)
{
    c->deliver_policy = DELIVER_BY_START_TIME;
    c->opt_start_time = time;
    c->has_opt_start_time = true;
}

/* Starts where the predecessors stopped, so that their backlog is not skipped. The request then names their
 * origin's identity. Returns false if there is no such position. */
static bool continue_predecessors(struct upstream *in, struct consumer_config *c)
{
    slice identity = SLICE_EMPTY;
    uint64_t start = handover_start(in, &identity);
    if (start == 0)
        return false;
    start_at(c, start);
    in->continues = true;
    clear(&in->offered);
    codec_out_put(&in->offered, identity);
    return true;
}

/* Makes the consumer start after the last copied sequence, or else at the configured start. If another server
 * ran the source without recording that sequence, the consumer starts just after the timestamp of this
 * stream's last message. It skips that timestamp because the message's original can have it too. */
static void choose_start(struct upstream *in, struct consumer_config *c)
{
    const struct stream_source *o = in->config;
    bool first = in->start == UINT64_MAX && !in->recreated;
    const struct baseline b = first ? in->baseline : (struct baseline){0};
    struct js_time newest = js_time_at(b.newest < INT64_MAX ? b.newest + 1 : INT64_MAX);
    in->continues |= first && in->succeeds && in->seq > 0; /* An earlier filter has come back. */
    if (in->check.step == CHECK_PROBE)
        start_when(c, js_time_at(in->last.latest < INT64_MAX ? in->last.latest + 1 : INT64_MAX));
    else if (in->seq > 0)
        start_at(c, in->check.step == CHECK_REREAD ? in->seq : in->seq + 1);
    else if (o->opt_start_seq > 0)
        start_at(c, in->start_is_spent ? 1 : o->opt_start_seq);
    else if (o->has_opt_start_time)
        start_when(c,
                   b.newest > 0 && js_time_cmp(o->opt_start_time, newest) < 0 ? newest : o->opt_start_time);
    else if (b.trimmed && !continue_predecessors(in, c) && b.newest > 0)
        start_when(c, newest);
}

/* Sets the consumer's filters. A single one becomes `filter_subject`, which also goes into the request's
 * subject. Several become `filter_subjects`, with `several` as their storage. */
static void choose_filters(const struct stream_source *o, struct consumer_config *c, slice *several)
{
    const struct subject_mapping *m = o->subject_transforms.items;
    size_t count = o->subject_transforms.count;
    c->filter_subject = o->filter_subject;
    if (count == 1 && c->filter_subject.len == 0) {
        c->filter_subject = m[0].src;
    } else if (count > 0) {
        for (size_t i = 0; i < count; i++)
            several[i] = m[i].src;
        c->filter_subjects = (struct codec_json_strings){several, count};
    }
}

static size_t origin_metadata(const struct upstream *in, struct codec_json_pair *pairs)
{
    static const char *const keys[2][METADATA_MAX] = {
        {"_nats.src.acc", "_nats.src.domain", "_nats.src.stream"},
        {"_nats.mirror.acc", "_nats.mirror.domain", "_nats.mirror.stream"},
    };
    const struct sourcing *s = in->all;
    const slice values[METADATA_MAX] = {codec_out_slice(&s->account), codec_out_slice(&s->domain),
                                        s->config->name};
    size_t n = 0;
    for (int i = 0; i < METADATA_MAX; i++) {
        if (values[i].len > 0)
            pairs[n++] = (struct codec_json_pair){slice_str(keys[upstream_is_mirror(in)][i]), values[i]};
    }
    return n;
}

/* Returns the position at which the origin must restart the durable consumer, as a value for RESTART_KEY.
 * Returns an empty slice if the consumer is to continue where it is. */
static slice format_consumer_restart_position(const struct upstream *in, const struct consumer_config *c,
                                              char text[24])
{
    bool has_new_start =
        in->recreated || upstream_is_resumed(in) || (in->succeeds && in->start == UINT64_MAX);
    if (!has_new_start || in->check.step == CHECK_PROBE)
        return SLICE_EMPTY;
    if (c->has_opt_start_time)
        snprintf(text, 24, "t%" PRId64, js_time_ns(c->opt_start_time));
    else
        snprintf(text, 24, "%" PRIu64, c->opt_start_seq > 0 ? c->opt_start_seq : 1);
    return slice_str(text);
}

static void add_metadata(struct consumer_config *c, struct codec_json_pair *pairs, const char *key,
                         slice value)
{
    if (value.len > 0)
        pairs[c->metadata.count++] = (struct codec_json_pair){slice_str(key), value};
}

static bool write_request(struct upstream *in, struct codec_out *out, slice *filter)
{
    const struct stream_source *o = in->config;
    struct codec_json_pair pairs[METADATA_MAX + 5];
    char start[24], restart[24], owner[HASH_LEN], mark[RUNS_MARK_LEN + 1];
    slice *several = must_calloc(o->subject_transforms.count + 1, sizeof *several);
    struct consumer_config c = {.name = codec_out_slice(&in->consumer),
                                .deliver_subject = codec_out_slice(&in->deliver),
                                .ack_policy = CONSUMER_ACK_NONE,
                                .ack_wait = ACK_WAIT,
                                .max_deliver = 1,
                                .idle_heartbeat = HEARTBEAT,
                                .flow_control = true,
                                .direct = true,
                                .sourcing = in->level != LEVEL_PLAIN,
                                .inactive_threshold =
                                    in->check.step == CHECK_PROBE ? PROBE_INACTIVE : INACTIVE,
                                .metadata = {pairs, origin_metadata(in, pairs)}};
    choose_start(in, &c);
    if (c.opt_start_seq > in->seq) {
        snprintf(start, sizeof start, "%" PRIu64, c.opt_start_seq);
        add_metadata(&c, pairs, UNREAD_FROM_KEY, slice_str(start));
    }
    js_time_identity(stream_created(in->all->options.stream), owner);
    add_metadata(&c, pairs, OWNER_KEY, slice_make(owner, sizeof owner));
    add_metadata(&c, pairs, RESTART_KEY, format_consumer_restart_position(in, &c, restart));
    if (in->check.step == CHECK_PROBE && upstream_has_stopped(in))
        add_metadata(&c, pairs, STOPPED_KEY, SLICE_LIT("true"));
    if (in->mark != 0 && in->recreated && in->check.step == CHECK_DONE)
        add_metadata(&c, pairs, MARK_KEY, runs_format_rollback_marker(in->mark, mark));
    choose_filters(o, &c, several);
    *filter = c.filter_subject; /* The filter points into the source's configuration. */
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    codec_json_put_string(&w, "stream_name", o->name);
    codec_json_key(&w, SLICE_LIT("config"));
    consumer_config_write(&w, &c);
    codec_json_put_string(&w, "action", in->rival.yields ? SLICE_LIT("create") : SLICE_EMPTY);
    codec_json_object_end(&w);
    free(several);
    return codec_out_ok(out);
}

static void put_headers(const struct upstream *in, struct codec_out *hdr)
{
    char level[4];
    if (in->level == LEVEL_PLAIN)
        return;
    snprintf(level, sizeof level, "%d", (int)in->level);
    codec_headers_begin(hdr, 0, SLICE_EMPTY);
    codec_headers_field_unchecked(hdr, SLICE_LIT("Nats-Required-Api-Level"), slice_str(level));
    if (in->level == LEVEL_IDENTITY)
        codec_headers_field_unchecked(hdr, SLICE_LIT("Nats-Stream-Identity"), codec_out_slice(&in->offered));
    codec_headers_end(hdr);
}

/* Appends "PREFIX<stream>[.<consumer>[.<filter>]]", using the origin's external API prefix if it has one. */
static void put_request_subject(const struct upstream *in, const char *prefix, slice consumer, slice filter,
                                struct codec_out *to)
{
    SCOPED_OUT plain = MUST_JOIN(slice_str(prefix), in->config->name);
    if (consumer.len > 0) {
        codec_out_byte(&plain, '.');
        codec_out_put(&plain, consumer);
    }
    if (filter.len > 0) {
        codec_out_byte(&plain, '.');
        codec_out_put(&plain, filter);
    }
    source_api_subject(in->config, codec_out_slice(&plain), to);
}

/* ---- sending requests ---- */

/* Appends "DOMAIN.ACCOUNT_HASH.STREAM.CONSUMER." for a request on PREFIX.CONSUMER.VERB.STREAM[.CONSUMER]. The
 * domain and the account are this server's, and "_" stands for no domain. */
static void put_consumer_in_reply_subject(const struct sourcing *s, slice request, slice consumer,
                                          struct codec_out *reply)
{
    char hash[HASH_LEN];
    const slice domain = s->domain.len > 0 ? codec_out_slice(&s->domain) : SLICE_LIT("_");
    slice rest = request, token, stream = SLICE_EMPTY;
    while (codec_subject_token(&rest, &token) && !slice_eq_str(token, "CONSUMER"))
        continue;
    if (codec_subject_token(&rest, &token))
        codec_subject_token(&rest, &stream);
    hash_name8(codec_out_slice(&s->account), hash);
    const slice parts[] = {domain, slice_make(hash, sizeof hash), stream, consumer.len > 0 ? consumer : rest};
    for (size_t i = 0; i < countof(parts); i++) {
        codec_out_put(reply, parts[i]);
        codec_out_byte(reply, '.');
    }
}

/* Appends a new reply subject for the request. `consumer` may be empty if the request's subject ends with
 * it. */
static void put_reply_subject(const struct sourcing *s, slice request, slice consumer,
                              struct codec_out *reply)
{
    codec_out_put(reply, SLICE_LIT("$JSC.R."));
    if (s->options.scoped_replies)
        put_consumer_in_reply_subject(s, request, consumer, reply);
    source_random(s, reply);
}

static bool listen_for_answer(struct upstream *in, slice request, struct codec_out *reply)
{
    const struct sourcing_sink *sink = &in->all->options.sink;
    slice consumer = codec_out_slice(&in->consumer);
    /* The name's random suffix is left out, because permissions cannot name it. */
    if (in->level == LEVEL_PLAIN)
        consumer.len = (size_t)((const uint8_t *)memrchr(consumer.ptr, '_', consumer.len) - consumer.ptr);
    put_reply_subject(in->all, request, consumer, reply);
    upstream_unsubscribe(in, &in->answers);
    in->answer_tag = upstream_tag(in);
    in->answers = sink->subscribe(sink->ctx, codec_out_slice(reply), in->answer_tag);
    return in->answers != NULL;
}

static void fail(struct upstream *in, enum js_error as, const char *why, int64_t now)
{
    js_fail_text(&in->error, as, "%s", why);
    upstream_retry(in, true, now);
}

static enum js_error setup_error(const struct upstream *in)
{
    return upstream_is_mirror(in) ? JS_ERR_MIRROR_CONSUMER_SETUP_FAILED : JS_ERR_SOURCE_CONSUMER_SETUP_FAILED;
}

static int64_t answer_wait(const struct upstream *in)
{
    int64_t wait = ANSWER_WAIT_MIN << (in->unanswered < 3 ? in->unanswered : 3);
    return wait < ANSWER_WAIT_MAX ? wait : ANSWER_WAIT_MAX;
}

static void request_next(struct upstream *in, int64_t now);

/* Requests the real consumer in place of a probe that may be blocked, and returns true if it did. The subject
 * of a request with one filter has the consumer's name, which is random for a probe, so permissions or an
 * import that name the real consumer do not let it pass. An origin that replies only to the real request is
 * verified without a probe. */
static bool skip_probe(struct upstream *in, int64_t now)
{
    const struct stream_source *o = in->config;
    if (in->check.step != CHECK_PROBE || !o->has_external ||
        (o->filter_subject.len == 0 && o->subject_transforms.count != 1))
        return false;
    in->check.step = CHECK_REREAD;
    request_next(in, now);
    return true;
}

static void send_request(struct upstream *in, int64_t now)
{
    const struct sourcing_sink *sink = &in->all->options.sink;
    SCOPED_OUT reply = MUST_OUT, to = MUST_OUT, hdr = MUST_OUT, body = js_out();
    bool durable = in->config->has_consumer;
    slice filter = SLICE_EMPTY;
    bool ok = durable || write_request(in, &body, &filter);
    put_request_subject(in, durable ? API_RESET : API_CREATE,
                        durable || filter.len > 0 ? codec_out_slice(&in->consumer) : SLICE_EMPTY, filter,
                        &to);
    if (!durable || !upstream_is_mirror(in))
        put_headers(in, &hdr);
    ok = ok && listen_for_answer(in, codec_out_slice(&to), &reply);
    const struct stream_message m = {.subject = codec_out_slice(&to),
                                     .reply = codec_out_slice(&reply),
                                     .hdr = codec_out_slice(&hdr),
                                     .data = codec_out_slice(&body)};
    in->state = UPSTREAM_REQUESTING;
    in->at = now + (durable ? ANSWER_WAIT_MIN : answer_wait(in));
    if (!ok) {
        fail(in, setup_error(in), "insufficient resources", now);
    } else if (!sink->send(sink->ctx, &m) && !skip_probe(in, now)) {
        upstream_set_absent(in, true);
        /* Nothing left this server, so trying often is cheap, and a link that returns is used at once. */
        in->fails = in->fails < UNREACHABLE_FAILS ? in->fails : UNREACHABLE_FAILS;
        upstream_retry(in, true, now);
    }
}

/* Chooses the deliver subject: $JS.M.<id> for a mirror or $JS.S.<id> for a source, with the external deliver
 * prefix in place of $JS if there is one. A preconfigured consumer has its own subject. */
static void choose_delivery(struct upstream *in)
{
    const struct stream_source *o = in->config;
    const char *kind = upstream_is_mirror(in) ? "M." : "S.";
    clear(&in->deliver);
    if (o->has_consumer) {
        codec_out_put(&in->deliver, o->consumer.deliver_subject);
        return;
    }
    if (o->has_external && o->external.deliver.len > 0) {
        slice prefix = o->external.deliver;
        while (prefix.len > 0 && prefix.ptr[prefix.len - 1] == '.')
            prefix = slice_first(prefix, prefix.len - 1);
        codec_out_put(&in->deliver, prefix);
        codec_out_byte(&in->deliver, '.');
    } else {
        codec_out_put(&in->deliver, SLICE_LIT("$JS."));
    }
    codec_out_put(&in->deliver, slice_str(kind));
    source_random(in->all, &in->deliver);
}

/* At this level the origin adds nothing to the consumer's name, so the name gets a random suffix here. */
static void use_plain_level(struct upstream *in)
{
    in->level = LEVEL_PLAIN;
    codec_out_byte(&in->consumer, '_');
    source_random(in->all, &in->consumer);
}

/* Requests the probe or the real consumer, as the verification demands. */
static void request_next(struct upstream *in, int64_t now)
{
    const struct stream_config *config = in->all->config;
    in->requested_at = now;
    /* A mirror asks for the identity only when it has one to compare; the reply names it in any case. */
    in->level = upstream_is_mirror(in) && in->offered.len == 0 ? LEVEL_SOURCING : LEVEL_IDENTITY;
    clear(&in->consumer);
    choose_delivery(in);
    if (in->config->has_consumer)
        codec_out_put(&in->consumer, in->config->consumer.name);
    else
        source_consumer_name(codec_out_slice(&in->all->account), codec_out_slice(&in->all->domain), config,
                             in->config, in->shares_origin, &in->consumer);
    if (in->check.step == CHECK_PROBE)
        use_plain_level(in);
    send_request(in, now);
}

void upstream_request_consumer(struct upstream *in, int64_t now)
{
    if (upstream_is_mirror(in))
        upstream_locate(in);
    verify_begin(in, now);
    request_next(in, now);
}

bool upstream_delete_subject(const struct upstream *in, const struct stream_config *config,
                             bool shares_origin, struct codec_out *to)
{
    SCOPED_OUT name = MUST_OUT;
    if (in->config->has_consumer || in->rival.yields)
        return false;
    source_consumer_name(codec_out_slice(&in->all->account), codec_out_slice(&in->all->domain), config,
                         in->config, shares_origin, &name);
    put_request_subject(in, API_DELETE, codec_out_slice(&name), SLICE_EMPTY, to);
    return true;
}

void *source_request(const struct sourcing *s, slice subject, uint32_t tag)
{
    const struct sourcing_sink *sink = &s->options.sink;
    SCOPED_OUT reply = MUST_OUT;
    put_reply_subject(s, subject, SLICE_EMPTY, &reply);
    void *sub = tag != 0 ? sink->subscribe(sink->ctx, codec_out_slice(&reply), tag) : NULL;
    sink->send(sink->ctx, &(struct stream_message){.subject = subject, .reply = codec_out_slice(&reply)});
    return sub;
}

void source_send_delete(const struct sourcing *s, slice subject)
{
    (void)source_request(s, subject, 0);
}

static void remove_consumer(const struct upstream *in, const struct stream_config *config, bool shares_origin)
{
    SCOPED_OUT to = MUST_OUT;
    if (upstream_delete_subject(in, config, shares_origin, &to))
        source_send_delete(in->all, codec_out_slice(&to));
}

void upstream_remove_consumer(const struct upstream *in, const struct stream_config *config)
{
    remove_consumer(in, config, in->shares_origin);
    if (superseded_subject(in).len > 0)
        source_send_delete(in->all, superseded_subject(in));
}

/* ---- handling the reply ---- */

struct refusal {
    int64_t err_code;
    slice description;
};
static const struct codec_json_field refusal_rows[] = {
    FIELD(struct refusal, err_code, CODEC_JSON_T_INT, KEEP),
    FIELD(struct refusal, description, CODEC_JSON_T_STRING, KEEP),
};
static const struct codec_json_table refusal_table =
    CODEC_JSON_TABLE("server.ApiError", struct refusal, refusal_rows);

struct made {
    slice deliver_subject;
    slice ack_policy;
    int64_t inactive_threshold, idle_heartbeat;
    uint64_t opt_start_seq;
    struct js_time opt_start_time;
    bool has_opt_start_time;
};
static const struct codec_json_field made_rows[] = {
    FIELD(struct made, deliver_subject, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct made, ack_policy, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct made, inactive_threshold, CODEC_JSON_T_INT, KEEP),
    FIELD(struct made, idle_heartbeat, CODEC_JSON_T_INT, KEEP),
    FIELD(struct made, opt_start_seq, CODEC_JSON_T_UINT, KEEP),
    FIELD_TIME(struct made, opt_start_time),
};
static const struct codec_json_table made_table =
    CODEC_JSON_TABLE("server.ConsumerConfig", struct made, made_rows);

struct position {
    uint64_t consumer_seq;
    uint64_t stream_seq;
};
static const struct codec_json_field position_rows[] = {
    FIELD(struct position, consumer_seq, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct position, stream_seq, CODEC_JSON_T_UINT, KEEP),
};
static const struct codec_json_table position_table =
    CODEC_JSON_TABLE("server.SequenceInfo", struct position, position_rows);

struct answer {
    void *memory;
    slice name;
    slice midge_restored_from;
    slice midge_runs, midge_marks;
    slice midge_cluster; /* The origin's cluster. Only a mirror gets it, and only from a clustered origin. */
    int64_t midge_started; /* the origin's clock at the start of its server, or 0 */
    struct refusal error;
    struct made config;
    struct position delivered;
    struct position ack_floor;
    struct js_time ts;
    bool has_ts;
    bool has_error;
    bool has_config;
};
static const struct codec_json_field answer_rows[] = {
    FIELD(struct answer, name, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct answer, midge_restored_from, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct answer, midge_runs, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct answer, midge_marks, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct answer, midge_cluster, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct answer, midge_started, CODEC_JSON_T_INT, KEEP),
    FIELD_OBJECT(struct answer, error, &refusal_table),
    FIELD_OBJECT(struct answer, config, &made_table),
    FIELD_FIXED(struct answer, delivered, &position_table),
    FIELD_FIXED(struct answer, ack_floor, &position_table),
    FIELD_TIME(struct answer, ts),
};
static const struct codec_json_table answer_table =
    CODEC_JSON_TABLE("server.JSApiConsumerCreateResponse", struct answer, answer_rows);

bool source_reply_is_final(slice reply)
{
    struct answer a = {.memory = NULL};
    struct js_failure why = {0};
    if (reply.len == 0 || !js_document_read(&answer_table, &a, reply, false, &why))
        return false;
    bool is_final = !a.has_error || js_error_code((enum js_error)a.error.err_code) < 500;
    js_document_free(&answer_table, &a);
    return is_final;
}

/* Repeats the request at a lower API level, because the origin's server is older. */
static void lower_level(struct upstream *in, int64_t now)
{
    if (in->level == LEVEL_IDENTITY)
        in->level = LEVEL_SOURCING;
    else
        use_plain_level(in);
    send_request(in, now);
}

/* Schedules the next request, and meanwhile reads the info of the consumer that is in use (rival.c). */
static void watch_rival(struct upstream *in, int64_t now)
{
    SCOPED_OUT to = MUST_OUT;
    upstream_retry(in, true, now);
    in->answer_tag = upstream_tag(in);
    if (in->rival.yields)
        return;
    put_request_subject(in, API_INFO, codec_out_slice(&in->consumer), SLICE_EMPTY, &to);
    in->answers = source_request(in->all, codec_out_slice(&to), in->answer_tag);
}

static void on_request_refused(struct upstream *in, const struct answer *a, int64_t now)
{
    const struct sourcing *s = in->all;
    enum js_error e = (enum js_error)a->error.err_code;
    if (a->has_error && e == JS_ERR_CONSUMER_STREAM_IDENTITY_MISMATCH) {
        if (in->check.step == CHECK_DONE)
            upstream_diverged(in, "is another stream", now);
        else /* The origin was replaced after the probe. */
            upstream_retry(in, true, now);
        return;
    }
    if (a->has_error && in->check.step == CHECK_PROBE &&
        (js_error_code(e) == 400 || e == JS_ERR_CONSUMER_NOT_FOUND)) {
        in->check.step = CHECK_REREAD; /* An origin that allows no probe is verified without one. */
        request_next(in, now);
        return;
    }
    if (a->has_error && in->level != LEVEL_PLAIN && !in->config->has_consumer &&
        (e == JS_ERR_REQUIRED_API_LEVEL || e == JS_ERR_INVALID_JSON)) {
        lower_level(in, now);
        return;
    }
    if (a->has_error && in->rival.yields && e == JS_ERR_CONSUMER_ALREADY_EXISTS) {
        rival_explain(in);
        watch_rival(in, now);
        return;
    }
    const enum js_error before = in->error.error;
    if (a->has_error && js_error_code(e) != 0) {
        in->error.error = e;
        snprintf(in->error.text, sizeof in->error.text, "%.*s", (int)a->error.description.len,
                 (const char *)slice_ptr(a->error.description));
    } else {
        js_fail_text(&in->error, setup_error(in), "%s", "invalid consumer create response");
    }
    /* An election, or the deletion of the previous consumer, causes these errors for a moment. The table of
     * problems reports a mirror or source that stays stopped. */
    bool passes =
        in->error.error == JS_ERR_CLUSTER_NOT_AVAIL || in->error.error == JS_ERR_CONSUMER_NAME_EXIST;
    int level = in->error.error == before ? 0 : passes ? 1 : 2;
    slice api = in->config->has_external ? in->config->external.api : SLICE_EMPTY;
    source_log(s, level,
               "JetStream stream '%.*s > %.*s' cannot create a consumer for its %s '%.*s'%s%.*s: %s",
               (int)s->account.len, (const char *)s->account.ptr, (int)s->config->name.len,
               (const char *)s->config->name.ptr, upstream_is_mirror(in) ? "mirror" : "source",
               (int)in->config->name.len, (const char *)in->config->name.ptr, api.len > 0 ? " at " : "",
               (int)api.len, (const char *)slice_ptr(api), in->error.text);
    if (in->error.error == JS_ERR_CONSUMER_NAME_EXIST)
        watch_rival(in, now);
    else
        upstream_retry(in, true, now);
}

/* Advances a mirror to the sequence after which the origin's consumer starts, if that is above the mirror's
 * last. Returns false if the stream did not apply the change. */
static bool follow_start(struct upstream *in, uint64_t delivered, int64_t now)
{
    struct stream *stream = in->all->options.stream;
    struct store_state st;
    store_state(stream_store(stream), &st);
    if (!upstream_is_mirror(in) || delivered <= st.last)
        return true;
    const struct stream_entry e =
        st.msgs == 0
            ? (struct stream_entry){.kind = STREAM_PURGE, .seq = delivered + 1}
            : (struct stream_entry){.kind = STREAM_SKIP, .seq = st.last + 1, .count = delivered - st.last};
    return stream_ingest(stream, &e, now) == STREAM_APPLIED;
}

static bool takes_acks(const struct answer *a)
{
    return slice_eq_str(a->config.ack_policy, "flow_control");
}

static int64_t origin_time(const struct answer *a)
{
    return a->has_ts ? js_time_ns(a->ts) : STORE_TIME_NONE;
}

/* Returns the origin's sequence after which the consumer delivers. For a durable consumer that is the ack
 * floor: a delivery without an ack may never have arrived, and skipping it would acknowledge it with the next
 * flow control reply. */
static uint64_t start_of(const struct answer *a)
{
    return takes_acks(a) && a->delivered.consumer_seq > 0 ? a->ack_floor.stream_seq : a->delivered.stream_seq;
}

/* Returns whether this is a filtered mirror that has been attached, but has copied nothing. Such a mirror can
 * follow a recreated origin. It stays at sequence 0 when it attaches again, as it would have without the
 * interruption. */
static bool awaits_first_match(const struct upstream *in)
{
    const struct stream_source *o = in->config;
    return upstream_is_mirror(in) && in->seq == 0 &&
           (o->filter_subject.len > 0 || o->subject_transforms.count > 0) &&
           facts_get(stream_facts(in->all->options.stream), FACT_ORIGIN, SLICE_EMPTY) != NULL;
}

/* An older origin gives even a durable consumer its consumer_limits.inactive_threshold. */
static void warn_of_expiry(const struct upstream *in, const struct answer *a)
{
    const struct sourcing *s = in->all;
    if (takes_acks(a) && !in->acknowledges && a->config.inactive_threshold > 0)
        source_log(
            s, 2,
            "JetStream stream '%.*s > %.*s' can lose its backlog in an outage, because its consumer on "
            "'%.*s' has an inactive_threshold",
            (int)s->account.len, (const char *)s->account.ptr, (int)s->config->name.len,
            (const char *)s->config->name.ptr, (int)in->config->name.len, (const char *)in->config->name.ptr);
}

/* Returns true if the upstream has been attached before, without a durable consumer. A mirror does not record
 * that across a restart, but then has had to create its consumer at its position. */
static bool had_no_durable(const struct upstream *in)
{
    return !in->acknowledges &&
           (in->start != UINT64_MAX || (upstream_is_mirror(in) && in->seq > 0 && in->check.made_durable));
}

/* The server subscribes to the reply's deliver subject, and puts its consumer's name into requests. A client
 * can pose as an external origin, so the subject may differ from the requested one only in its last token. */
static bool has_foreign_subjects(const struct upstream *in, const struct answer *a)
{
    if (!in->config->has_external || in->config->has_consumer)
        return false;
    const slice deliver = a->config.deliver_subject;
    slice prefix = codec_out_slice(&in->deliver);
    while (prefix.len > 0 && prefix.ptr[prefix.len - 1] != '.')
        prefix.len--;
    return !codec_subject_is_destination(deliver) || !slice_starts(deliver, prefix) ||
           !codec_subject_is_destination(a->name);
}

static void attach_to_consumer(struct upstream *in, const struct answer *a, int64_t now)
{
    if (has_foreign_subjects(in, a)) {
        fail(in, setup_error(in), "the origin's reply has a wrong deliver subject or consumer name", now);
        return;
    }
    uint64_t start = awaits_first_match(in) ? 0 : start_of(a);
    /* A durable consumer may have passed a redriven message. A skip does not store that message's time, so
     * the next probe would take it for another history. */
    if (upstream_is_mirror(in) && takes_acks(a) && in->seq > 0 && in->seq < start)
        start = in->seq;
    const struct sourcing_sink *sink = &in->all->options.sink;
    if (!in->config->has_consumer) {
        clear(&in->deliver);
        codec_out_put(&in->deliver, a->config.deliver_subject);
        clear(&in->consumer);
        codec_out_put(&in->consumer, a->name);
    }
    if (in->deliver.len == 0 || !follow_start(in, start, now)) {
        fail(in, setup_error(in), "the position could not be taken over", now);
        return;
    }
    in->rival = (struct rival){0};
    in->unawaited = takes_acks(a) && (in->unawaited || in->recreated || had_no_durable(in));
    in->attached_at = origin_time(a);
    if (in->seq < start) {
        upstream_note_gap(in, start + 1);
        upstream_advance(in, start, origin_time(a), false);
    }
    if (in->acknowledges && !takes_acks(a)) /* The origin has limits retention now. */
        remove_consumer(in, in->all->config, in->shares_origin);
    warn_of_expiry(in, a);
    in->acknowledges = takes_acks(a);
    if (start < in->start) {
        in->start = start;
        in->began_at_start = start + 1 == upstream_start_seq(in);
    }
    in->unrecorded = true;
    upstream_record(in);
    in->delivery = 0;
    in->stalls = 0;
    in->heartbeat = a->config.idle_heartbeat;
    clear(&in->stalled);
    in->last_received = now;
    in->state = UPSTREAM_RUNNING;
    in->at = now; /* check_silence computes the real deadline in the next turn. */
    in->delivery_tag = upstream_tag(in);
    in->deliveries = sink->subscribe(sink->ctx, codec_out_slice(&in->deliver), in->delivery_tag);
    if (in->deliveries == NULL)
        fail(in, setup_error(in), "insufficient resources", now);
}

static void take_probe(struct upstream *in, const struct answer *a, int64_t now)
{
    bool outdated = verify_note_clock(in, origin_time(a)) && a->delivered.stream_seq < in->seq;
    int64_t earliest =
        a->midge_started != 0 && a->midge_started < origin_time(a) ? a->midge_started : origin_time(a);
    if (outdated || verify_probe(in, a->delivered.stream_seq, earliest, now))
        request_next(in, now);
}

/* Returns true if a durable consumer starts at the wrong place: it would skip messages that the upstream
 * needs, or deliver messages that a resumed mirror would acknowledge without storing them. This can happen if
 * the origin's server ignores RESTART_KEY, because the consumer then keeps its original start. */
static bool has_wrong_start_seq(const struct upstream *in, const struct answer *a)
{
    const struct stream_source *o = in->config;
    if (!takes_acks(a))
        return false;
    if (upstream_is_resumed(in))
        return start_of(a) < in->seq;
    if (start_of(a) <= in->seq || start_of(a) + 1 == upstream_start_seq(in))
        return false;
    if (in->recreated && in->seq > 0 && !o->has_consumer)
        return a->config.opt_start_seq > in->seq + 1;
    return in->recreated && in->seq == 0 && !o->has_consumer &&
           (a->config.opt_start_seq > (upstream_start_seq(in) > 0 ? upstream_start_seq(in) : 1) ||
            (a->config.has_opt_start_time && !o->has_opt_start_time));
}

/* Returns false if the upstream must not use the consumer, and has scheduled its next request. */
static bool accept_consumer(struct upstream *in, const struct answer *a, int64_t now)
{
    if (has_wrong_start_seq(in, a)) {
        remove_consumer(in, in->all->config, in->shares_origin);
        fail(in, setup_error(in), "the origin's consumer starts at the wrong sequence", now);
        return false;
    }
    in->check.made_durable =
        takes_acks(a) && a->config.opt_start_seq == in->seq + (in->check.step == CHECK_DONE);
    if (in->check.step != CHECK_DONE) {
        (void)verify_note_clock(in, origin_time(a));
        return start_of(a) < in->seq || verify_without_message(in, now);
    }
    if (upstream_has_other_identity(in) && !upstream_takes_any_origin(in)) {
        upstream_diverged(in, "is another stream", now);
        return false;
    }
    upstream_accept_origin(in);
    return true;
}

/* Returns whether the error means that the origin is absent, because another server gives it in the origin's
 * place. */
static bool means_absence(enum js_error e)
{
    return e == JS_ERR_STREAM_NOT_FOUND || e == JS_ERR_STREAM_OFFLINE || js_error_code(e) == 503;
}

void upstream_on_reply(struct upstream *in, const struct sourcing_msg *l, int64_t now)
{
    struct answer a = {.memory = NULL};
    struct js_failure why = {0};
    slice identity = SLICE_EMPTY;
    upstream_unsubscribe(in, &in->answers);
    in->unanswered = 0;
    bool is_news = in->check.probe_timed_out && !in->ignores_probes;
    in->ignores_probes = in->check.probe_timed_out;
    if (is_news) { /* The link may just have returned, so the probe gets one more try. */
        in->unanswered = PROBE_TIMEOUTS - 1;
        upstream_retry(in, false, now);
        return;
    }
    if (!js_document_read(&answer_table, &a, l->data, false, &why)) {
        in->error = why;
        upstream_retry(in, true, now);
        return;
    }
    upstream_set_absent(in, a.has_error && means_absence((enum js_error)a.error.err_code));
    if (a.has_error || !a.has_config) {
        on_request_refused(in, &a, now);
    } else if (in->config->has_consumer && !slice_eq_str(a.config.ack_policy, "flow_control")) {
        js_fail(&in->error, upstream_is_mirror(in) ? JS_ERR_MIRROR_CONSUMER_REQUIRES_ACK_FC
                                                   : JS_ERR_SOURCE_CONSUMER_REQUIRES_ACK_FC);
        upstream_retry(in, true, now);
    } else {
        codec_headers_get_unchecked(l->hdr, SLICE_LIT("Nats-Stream-Identity"), &identity);
        in->is_beside_origin =
            !in->config->has_external && slice_eq(a.midge_cluster, in->all->options.cluster);
        clear(&in->offered);
        codec_out_put(&in->offered, identity.len <= IDENTITY_MAX ? identity : SLICE_EMPTY);
        const slice runs = a.midge_runs.len <= RUNS_TEXT_MAX ? a.midge_runs : SLICE_EMPTY;
        verify_ancestry(in, a.midge_restored_from, runs, a.midge_marks);
        runs_adopt_origin_server_runs(in, runs);
        in->unawaited = upstream_has_other_identity(in) && !in->check.from_backup;
        if (in->check.step == CHECK_PROBE)
            take_probe(in, &a, now);
        else if (accept_consumer(in, &a, now))
            attach_to_consumer(in, &a, now);
    }
    js_document_free(&answer_table, &a);
}

void upstream_on_timeout(struct upstream *in, int64_t now)
{
    in->unanswered++;
    upstream_set_absent(in, true);
    if (in->unanswered >= PROBE_TIMEOUTS && skip_probe(in, now))
        in->check.probe_timed_out = true;
    else
        upstream_retry(in, true, now);
}
