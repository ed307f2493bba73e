/* Checks $MQTT_rmsgs before the account's first client is admitted. An old Go server stored all retained
 * messages on the one subject "$MQTT.rmsgs". A stream with such messages is refused and stays untouched.
 * Otherwise its subjects and limit are corrected, because an operator may have created it by hand. */

#include "mqtt/retained/retained.h"

#include "base/must.h"
#include "jetstream/config/errors.h"
#include <midge/json.h>
#include <stdio.h>
#include <stdlib.h>

#define SUBJECTS "$MQTT.rmsgs.>"

struct layout_check {
    struct mqtt_account *account;
    struct net_loop *loop;
    void (*done)(struct mqtt_account *, const char *error);
    char *config; /* The stream's present configuration, as JSON. */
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

static void send_api_request(struct layout_check *g, const char *kind, const char *subject, slice body,
                             mqtt_reply_fn *answer)
{
    const struct mqtt_request q = {
        .kind = kind, .retry_timeout = MQTT_SHORT_RETRY_TIMEOUT, .subject = slice_str(subject), .body = body};
    const struct mqtt_reply none = {.failed = "out of memory"};
    if (!mqtt_send_request(g->account, g->loop, &q, answer, g))
        answer(g, &none);
}

static void end(struct layout_check *g, const struct mqtt_js_error *e)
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

/* Writes $MQTT_rmsgs's configuration with per-topic subjects and one message each. False means failure. */
static bool write_config(const struct layout_check *g, struct codec_out *out)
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
            slice_eq_str(name, "max_msgs_per_subject"))
            continue;
        codec_json_key(&w, name);
        codec_json_raw(&w, raw);
    }
    codec_json_key(&w, SLICE_LIT("subjects"));
    codec_json_raw(&w, SLICE_LIT("[\"" SUBJECTS "\"]"));
    codec_json_put_int(&w, "max_msgs_per_subject", 1);
    codec_json_object_end(&w);
    free(p);
    return ok && codec_out_ok(out);
}

static void on_updated(void *ctx, const struct mqtt_reply *r)
{
    struct layout_check *g = ctx;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(r, &answer);
    end(g, mqtt_response_has(&answer, answer.has_config) ? NULL : &answer.error);
}

static void on_old_layout_lookup_reply(void *ctx, const struct mqtt_reply *r)
{
    struct layout_check *g = ctx;
    SCOPED_RESPONSE answer;
    SCOPED_OUT body = {.grow = array_grow_out};
    if (mqtt_parse_response(r, &answer))
        end(g, &(struct mqtt_js_error){.description = SLICE_LIT("old layout: " MQTT_OLD_LAYOUT_REMEDY)});
    else if (answer.error.err_code != JS_ERR_NO_MESSAGE_FOUND)
        end(g, &answer.error);
    else if (write_config(g, &body))
        send_api_request(g, "SU", "$JS.API.STREAM.UPDATE.$MQTT_rmsgs", codec_out_slice(&body), on_updated);
    else
        on_updated(g, &(struct mqtt_reply){.failed = "configuration cannot be read"});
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

void mqtt_retained_check_layout(struct mqtt_account *a, struct net_loop *l, slice info,
                                void (*done)(struct mqtt_account *, const char *error))
{
    char *config;
    if (has_new_layout(info, &config)) {
        done(a, NULL);
        return;
    }
    if (config == NULL) {
        done(a, "retained messages stream cannot be updated");
        return;
    }
    struct layout_check *g = must_malloc(sizeof *g);
    *g = (struct layout_check){.account = a, .loop = l, .done = done, .config = config};
    send_api_request(g, "ML", "$JS.API.STREAM.MSG.GET.$MQTT_rmsgs",
                     SLICE_LIT("{\"next_by_subj\":\"$MQTT.rmsgs\"}"), on_old_layout_lookup_reply);
}
