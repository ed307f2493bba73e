/* Adds the third replica to the streams that were created while their cluster had only two servers. */
#include "mqtt/upkeep/upkeep.h"

#include "base/must.h"

#include <stdio.h>
#include <stdlib.h>

#define TWO_REPLICAS "\"num_replicas\":2,"
/* The pause between attempts grows to this, and the attempts then end. That takes about 100 seconds. */
#define LAST_PAUSE (10 * NS_PER_SECOND)

struct raw_info {
    slice config;
};
static const struct codec_json_field info_fields[] = {
    CODEC_JSON_FIELD(struct raw_info, config, "config", CODEC_JSON_T_RAW, 0),
};
static const struct codec_json_table info_table =
    CODEC_JSON_TABLE("server.StreamInfo", struct raw_info, info_fields);

static const uint8_t *find(slice text, const char *part)
{
    return memmem(slice_ptr(text), text.len, part, strlen(part));
}

/* Returns the configuration in a stream's info if the stream awaits its third replica, or an empty slice. */
static slice config_to_raise(struct mqtt_host *h, slice json)
{
    const struct codec_json_options options = {.borrow = true};
    struct codec_json_error error;
    struct raw_info info = {SLICE_EMPTY};
    bool awaits = !mqtt_settings_now(h).replicas_are_given &&
                  codec_json_read(&info_table, &info, json, &options, &error) &&
                  find(info.config, MQTT_PROVISIONAL_REPLICAS) != NULL &&
                  find(info.config, TWO_REPLICAS) != NULL;
    return awaits ? info.config : SLICE_EMPTY;
}

static bool cluster_has_room(struct mqtt_account *a)
{
    const struct mqtt_settings settings = mqtt_settings_now(a->host);
    return settings.cluster_size(settings.cluster_ctx, slice_str(a->domain), true) > 2;
}

bool mqtt_replicas_note(struct mqtt_account *a, slice info)
{
    if (config_to_raise(a->host, info).len == 0)
        return false;
    a->raising.is_due = true;
    return cluster_has_room(a);
}

static void on_info(void *ctx, const struct mqtt_reply *r);
static void on_updated(void *ctx, const struct mqtt_reply *r);

static struct net_loop *first_loop(const struct mqtt_account *a)
{
    return &a->host->clients->loops->loops[0];
}

/* Ends an attempt that has failed. The new server may not have joined the meta group yet. */
static void fail(struct mqtt_account *a, const struct mqtt_js_error *e)
{
    char why[MQTT_ERROR_MAX];
    a->raising.next_at = first_loop(a)->now + a->raising.pause;
    a->raising.pause += NS_PER_SECOND / 2;
    if (a->raising.pause < LAST_PAUSE)
        a->raising.is_due = true;
    else
        log_wrn(
            a->host->clients->log,
            "MQTT stream '%.*s > %s' has too few replicas, so one stopped server can stop MQTT; it cannot "
            "get a third: %s",
            LOG_SLICE(a->account->name), mqtt_stream_name(a->raising.stream), mqtt_error_text(e, why));
}

/* Requests the info of the present stream, or with a configuration its update. */
static void request(struct mqtt_account *a, slice config)
{
    char subject[MQTT_NAME];
    bool updates = config.len > 0;
    snprintf(subject, sizeof subject, "$JS.API.STREAM.%s.%s", updates ? "UPDATE" : "INFO",
             mqtt_stream_name(a->raising.stream));
    const struct mqtt_request q = {.kind = updates ? "SU" : "SL",
                                   .retry_timeout = MQTT_SHORT_RETRY_TIMEOUT,
                                   .subject = slice_str(subject),
                                   .body = config};
    if (!mqtt_send_request(a, first_loop(a), &q, updates ? on_updated : on_info, a))
        fail(a, &MQTT_NO_MEMORY.error);
}

/* Goes on with the next stream if this one's request has succeeded. */
static void on_updated(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_account *a = ctx;
    SCOPED_RESPONSE answer;
    if (!mqtt_parse_response(r, &answer))
        fail(a, &answer.error);
    else if (mqtt_stream_name(++a->raising.stream) != NULL)
        request(a, SLICE_EMPTY);
    else
        a->raising.next_at = 0;
}

static void on_info(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_account *a = ctx;
    slice config = config_to_raise(a->host, r->failed == NULL ? r->data : SLICE_EMPTY);
    if (config.len == 0) {
        on_updated(a, r);
        return;
    }
    char *raised = must_copy_as_string(config.ptr, config.len);
    raised[(size_t)(find(config, TWO_REPLICAS) - config.ptr) + strlen(TWO_REPLICAS) - 2] = '3';
    log_inf(a->host->clients->log, "Adding a third replica to MQTT stream '%.*s > %s'",
            LOG_SLICE(a->account->name), mqtt_stream_name(a->raising.stream));
    request(a, slice_make(raised, config.len));
    free(raised);
}

void mqtt_replicas_raise(struct mqtt_account *a)
{
    if (!a->raising.is_due || first_loop(a)->now < a->raising.next_at || !cluster_has_room(a))
        return;
    a->raising.is_due = false;
    a->raising.next_at = INT64_MAX;
    a->raising.stream = 0;
    request(a, SLICE_EMPTY);
}
