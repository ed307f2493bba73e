/* Retained messages of old versions of the Go server: JSON, all on the one subject "$MQTT.rmsgs". Each moves
 * to a subject of its own, one at a time, before the account's first client is admitted. */

#include "mqtt/retained/retained.h"

#include "base/must.h"
#include <midge/json.h>
#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

#define OLD_SUBJECT    "$MQTT.rmsgs"
#define SUBJECTS       "$MQTT.rmsgs.>"
#define ERR_NO_MESSAGE 10037

struct mqtt_move {
    struct mqtt_account *account;
    struct net_loop *loop;
    void (*done)(struct mqtt_account *, const char *error);
    char *config;  /* The stream's configuration before the migration, as JSON. */
    bool finished; /* The first of the two rounds has ended. */
    size_t seen, moved;
    int64_t begin;
    uint64_t seq; /* The sequence of the message that is being moved. */
};

struct info_part {
    slice config;
};
static const struct codec_json_field answer_fields[] = {
    CODEC_JSON_FIELD(struct info_part, config, "config", CODEC_JSON_T_RAW, 0),
};
static const struct codec_json_table answer_table =
    CODEC_JSON_TABLE("server.StreamInfo", struct info_part, answer_fields);

struct config_part {
    struct codec_json_strings subjects;
    int64_t per_subject;
};
static const struct codec_json_field config_fields[] = {
    CODEC_JSON_FIELD(struct config_part, subjects, "subjects", CODEC_JSON_T_STRINGS, 0),
    CODEC_JSON_FIELD(struct config_part, per_subject, "max_msgs_per_subject", CODEC_JSON_T_INT, 0),
};
static const struct codec_json_table config_table =
    CODEC_JSON_TABLE("server.StreamConfig", struct config_part, config_fields);

struct old_message {
    slice subject;
};
static const struct codec_json_field old_fields[] = {
    CODEC_JSON_FIELD(struct old_message, subject, "subject", CODEC_JSON_T_STRING, 0),
};
static const struct codec_json_table old_table =
    CODEC_JSON_TABLE("server.mqttRetainedMsg", struct old_message, old_fields);

static void send_api_request(struct mqtt_move *g, const char *kind, const char *subject, slice body,
                             mqtt_reply_fn *answer)
{
    const struct mqtt_request q = {
        .kind = kind, .retry_timeout = MQTT_SHORT_RETRY_TIMEOUT, .subject = slice_str(subject), .body = body};
    const struct mqtt_reply none = {.failed = "out of memory"};
    if (!mqtt_send_request(g->account, g->loop, &q, answer, g))
        answer(g, &none);
}

static void end(struct mqtt_move *g, const struct mqtt_js_error *e)
{
    char text[MQTT_ERROR_MAX], why[MQTT_ERROR_MAX];
    struct mqtt_account *a = g->account;
    void (*done)(struct mqtt_account *, const char *error) = g->done;
    free(g->config);
    free(g);
    if (e != NULL)
        snprintf(text, sizeof text, "update retained messages stream for account \"%.*s\": %s",
                 LOG_SLICE(a->account->name), mqtt_error_text(e, why));
    done(a, e == NULL ? NULL : text);
}

/* ---- one message after the other ---- */

static void load_next_old_message(struct mqtt_move *g);
static void end_round(struct mqtt_move *g);

static void on_deleted(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_move *g = ctx;
    struct mqtt_js_response answer;
    mqtt_parse_response(r, &answer);
    if (mqtt_response_has(&answer, answer.success))
        load_next_old_message(g);
    else
        end(g, &answer.error);
    free(answer.memory);
}

static void delete_old_message(struct mqtt_move *g)
{
    char body[64];
    int n = snprintf(body, sizeof body, "{\"seq\":%llu,\"no_erase\":true}", (unsigned long long)g->seq);
    send_api_request(g, "MD", "$JS.API.STREAM.MSG.DELETE.$MQTT_rmsgs", slice_make(body, (size_t)n),
                     on_deleted);
}

static void on_stored(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_move *g = ctx;
    struct mqtt_js_response answer;
    mqtt_parse_response(r, &answer);
    if (mqtt_response_has(&answer, answer.seq > 0)) {
        g->moved++;
        delete_old_message(g);
    } else {
        end(g, &answer.error);
    }
    free(answer.memory);
}

/* Stores the message on its own subject. Returns false if it is malformed. */
static bool store(struct mqtt_move *g, slice json)
{
    struct old_message old = {SLICE_EMPTY};
    size_t room = json.len + 1024;
    void *memory = malloc(room);
    struct codec_arena arena = codec_arena_on(memory, memory == NULL ? 0 : room);
    const struct codec_json_options options = {.arena = &arena};
    struct codec_json_error error;
    struct codec_out to = {.grow = delivery_text_grow};
    bool ok = codec_json_read(&old_table, &old, json, &options, &error) &&
              codec_subject_is_destination(old.subject);
    codec_out_put(&to, SLICE_LIT(OLD_SUBJECT "."));
    codec_out_put(&to, old.subject);
    const struct mqtt_request q = {.kind = "MS", .subject = codec_out_slice(&to), .body = json};
    const struct mqtt_reply none = {.failed = "out of memory"};
    ok = ok || memory == NULL; /* The message must not be dropped as malformed. */
    if (ok &&
        (memory == NULL || !codec_out_ok(&to) || !mqtt_send_request(g->account, g->loop, &q, on_stored, g)))
        on_stored(g, &none);
    free(to.ptr);
    free(memory);
    return ok;
}

static void on_message(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_move *g = ctx;
    struct log *log = g->account->host->clients->log;
    struct mqtt_js_response answer;
    mqtt_parse_response(r, &answer);
    if (!mqtt_response_has(&answer, answer.has_message)) {
        if (answer.error.err_code != ERR_NO_MESSAGE)
            end(g, &answer.error);
        else
            end_round(g);
        free(answer.memory);
        return;
    }
    g->seen++;
    g->seq = answer.message.seq;
    if (!store(g, answer.message.data)) {
        log_wrn(log, "    Unable to unmarshal retained message with sequence %llu, skipping",
                (unsigned long long)g->seq);
        delete_old_message(g);
    }
    free(answer.memory);
}

static void load_next_old_message(struct mqtt_move *g)
{
    send_api_request(g, "ML", "$JS.API.STREAM.MSG.GET.$MQTT_rmsgs",
                     SLICE_LIT("{\"next_by_subj\":\"" OLD_SUBJECT "\"}"), on_message);
}

/* ---- the stream ---- */

/* Writes the stream's configuration with the new subjects, and with `one_each` a limit of one message per
 * subject. Returns false on failure. */
static bool write_config(const struct mqtt_move *g, bool one_each, struct codec_out *out)
{
    struct codec_json *p = must_malloc(sizeof *p);
    struct codec_json_writer w = codec_json_writer_on(out);
    struct codec_json_token tok;
    slice raw;
    codec_json_init(p, slice_str(g->config));
    bool ok = codec_json_next(p, &tok) == CODEC_JSON_OBJECT;
    codec_json_object(&w);
    while (ok && codec_json_next(p, &tok) == CODEC_JSON_KEY) {
        char key[64];
        size_t n = codec_json_decode(&tok, NULL);
        if (n < sizeof key)
            codec_json_decode(&tok, (uint8_t *)key);
        slice name = n < sizeof key ? slice_make(key, n) : SLICE_EMPTY;
        enum codec_json_event first = codec_json_next(p, &tok);
        ok = codec_json_skip(p, first, &tok, &raw);
        if (!ok || name.len == 0 || slice_eq_str(name, "subjects") ||
            (one_each && slice_eq_str(name, "max_msgs_per_subject")))
            continue;
        codec_json_key(&w, name);
        codec_json_raw(&w, raw);
    }
    codec_json_key(&w, SLICE_LIT("subjects"));
    codec_json_raw(&w, SLICE_LIT("[\"" SUBJECTS "\"]"));
    if (one_each)
        codec_json_put_int(&w, "max_msgs_per_subject", 1);
    codec_json_object_end(&w);
    free(p);
    return ok && codec_out_ok(out);
}

static void on_updated(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_move *g = ctx;
    struct mqtt_js_response answer;
    mqtt_parse_response(r, &answer);
    if (mqtt_response_has(&answer, answer.has_config))
        load_next_old_message(g);
    else
        end(g, &answer.error);
    free(answer.memory);
}

static void update(struct mqtt_move *g, bool one_each)
{
    struct codec_out body = {.grow = delivery_text_grow};
    const struct mqtt_reply none = {.failed = "configuration cannot be read"};
    if (write_config(g, one_each, &body))
        send_api_request(g, "SU", "$JS.API.STREAM.UPDATE.$MQTT_rmsgs", codec_out_slice(&body), on_updated);
    else
        on_updated(g, &none);
    free(body.ptr);
}

/* Ends a round when no old message is left. The second round moves the messages that have arrived
 * meanwhile. */
static void end_round(struct mqtt_move *g)
{
    char took[CODEC_DURATION_TEXT];
    if (g->seen > 0)
        log_inf(g->account->host->clients->log,
                "Processed %zu messages from '" OLD_SUBJECT "', successfully transferred %zu in %s", g->seen,
                g->moved, client_duration(env_mono_ns(g->account->host->clients->env) - g->begin, took));
    g->seen = g->moved = 0;
    if (g->finished) {
        end(g, NULL);
        return;
    }
    g->finished = true;
    update(g, true);
}

/* Returns true if the STREAM.INFO response shows the new layout. Otherwise sets `*config` to a copy of the
 * configuration, which the caller frees, or to NULL on failure. */
static bool has_new_layout(slice info, char **config)
{
    size_t room = 2 * info.len + 1024;
    void *memory = malloc(room);
    struct codec_arena arena = codec_arena_on(memory, memory == NULL ? 0 : room);
    const struct codec_json_options options = {.arena = &arena};
    struct codec_json_error error;
    struct info_part answer = {SLICE_EMPTY};
    struct config_part c = {.per_subject = 0};
    bool known = codec_json_read(&answer_table, &answer, info, &options, &error) &&
                 codec_json_read(&config_table, &c, answer.config, &options, &error);
    bool fresh = known && c.subjects.count == 1 && c.per_subject == 1;
    fresh = fresh && slice_eq_str(c.subjects.items[0], SUBJECTS);
    *config = fresh || !known ? NULL : strndup((const char *)answer.config.ptr, answer.config.len);
    free(memory);
    return fresh;
}

void mqtt_migrate_retained(struct mqtt_account *a, struct net_loop *l, slice info,
                           void (*done)(struct mqtt_account *, const char *error))
{
    char *config;
    if (has_new_layout(info, &config)) {
        done(a, NULL);
        return;
    }
    struct mqtt_move *g = config == NULL ? NULL : must_calloc(1, sizeof *g);
    if (g == NULL) {
        free(config);
        done(a, "retained messages stream cannot be updated");
        return;
    }
    *g = (struct mqtt_move){
        .account = a, .loop = l, .done = done, .config = config, .begin = env_mono_ns(a->host->clients->env)};
    update(g, false);
}
