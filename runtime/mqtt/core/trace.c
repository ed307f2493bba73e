/* Logs MQTT packets while protocol tracing is on, in the format of docs/spec/mqtt.md, section 2. */
#include "account/oidc/token.h"
#include "base/must.h"
#include "mqtt/core/core.h"

#include <stdio.h>
#include <stdlib.h>

static void put(struct codec_out *out, const char *text)
{
    codec_out_put(out, slice_str(text));
}

static void put_number(struct codec_out *out, const char *name, unsigned value)
{
    char text[64];
    snprintf(text, sizeof text, "%s%u", name, value);
    put(out, text);
}

static void put_flag(struct codec_out *out, const char *name, bool value)
{
    put(out, name);
    put(out, value ? "true" : "false");
}

static void put_connect(struct codec_out *out, const struct codec_mqtt_connect *p)
{
    char wait[CODEC_DURATION_TEXT];
    put(out, "clientID=");
    codec_out_put(out, p->client_id);
    if (p->keep_alive > 0) { /* The trace shows the server's timeout, which is 1.5 times the keep-alive. */
        put(out, " keepAlive=");
        put(out, client_duration(p->keep_alive * INT64_C(3) / 2 * 1000000000, wait));
    }
    if (p->has_will) {
        put(out, " will=(topic=");
        codec_out_put(out, p->will_topic);
        put_number(out, " QoS=", p->will_qos);
        put_flag(out, " retain=", p->will_retain);
        put(out, ")");
    }
    put(out, p->clean_start ? " clean" : "");
    if (p->has_user) {
        put(out, " username=");
        codec_out_put(out, oidc_find_token(p->user_name).len > 0 ? SLICE_LIT("****") : p->user_name);
    }
    put(out, p->has_password ? " password=****" : "");
}

static void put_publish(struct codec_out *out, const struct codec_mqtt_publish *p)
{
    codec_out_put(out, p->topic);
    put_flag(out, " dup=", p->dup);
    put_number(out, " QoS=", p->qos);
    put_flag(out, " retain=", p->retain);
    put_number(out, " size=", p->size);
    if (p->qos > 0)
        put_number(out, " pi=", p->packet_id);
}

static void put_filters(struct codec_out *out, const struct codec_mqtt_filters *p, bool with_options)
{
    slice rest = p->filters;
    struct codec_mqtt_filter f;
    const char *between = "[";
    while (codec_mqtt_filter_next(&rest, with_options, &f)) {
        uint8_t *subject = must_malloc(MQTT_SUBJECT_ROOM(f.filter.len));
        put(out, between);
        codec_out_put(out, f.filter);
        put(out, " (");
        codec_out_put(out, slice_make(subject, mqtt_subject_of(f.filter, true, subject)));
        put(out, ")");
        if (with_options)
            put_number(out, " QoS=", f.qos);
        free(subject);
        between = ", ";
    }
    put_number(out, "] pi=", p->packet_id);
}

static void write_line(struct client *c, const char *direction, const char *name, struct codec_out *out)
{
    const slice text = codec_out_ok(out) ? codec_out_slice(out) : SLICE_EMPTY;
    CLIENT_LOG_PARTS(c, LOG_TRC, slice_str(direction), SLICE_LIT(" ["), slice_str(name),
                     text.len > 0 ? SLICE_LIT(" ") : SLICE_EMPTY, text, SLICE_LIT("]"));
    free(out->ptr);
}

void mqtt_trace_in(struct client *c, const struct codec_mqtt_event *ev)
{
    struct codec_out out = {.grow = array_grow_out};
    switch (ev->type) {
    case CODEC_MQTT_CONNECT:
        put_connect(&out, &ev->connect);
        break;
    case CODEC_MQTT_PUBLISH:
        put_publish(&out, &ev->publish);
        break;
    case CODEC_MQTT_PUBACK:
    case CODEC_MQTT_PUBREC:
    case CODEC_MQTT_PUBREL:
    case CODEC_MQTT_PUBCOMP:
        put_number(&out, "pi=", ev->ack.packet_id);
        break;
    case CODEC_MQTT_SUBSCRIBE:
    case CODEC_MQTT_UNSUBSCRIBE:
        put_filters(&out, &ev->filters, ev->type == CODEC_MQTT_SUBSCRIBE);
        break;
    default:
        break;
    }
    write_line(c, "<<-", codec_mqtt_type_name(ev->type), &out);
    if (ev->type == CODEC_MQTT_PUBLISH)
        client_trace_payload(c, "<<-", ev->publish.payload, 0);
}

void mqtt_trace_fault(struct client *c, enum codec_mqtt_type type, const char *text)
{
    struct codec_out out = {.grow = array_grow_out};
    put(&out, text);
    write_line(c, "<<-", codec_mqtt_type_name(type), &out);
}

void mqtt_trace_out(struct client *c, const struct codec_mqtt_event *ev)
{
    struct codec_out out = {.grow = array_grow_out};
    switch (ev->type) {
    case CODEC_MQTT_CONNACK:
        put_flag(&out, "sp=", ev->connack.session_present);
        put_number(&out, " rc=", ev->connack.reason);
        break;
    case CODEC_MQTT_PUBLISH:
        put_publish(&out, &ev->publish);
        break;
    case CODEC_MQTT_PUBACK:
    case CODEC_MQTT_PUBREC:
    case CODEC_MQTT_PUBREL:
    case CODEC_MQTT_PUBCOMP:
        put_number(&out, "pi=", ev->ack.packet_id);
        break;
    case CODEC_MQTT_SUBACK:
    case CODEC_MQTT_UNSUBACK:
        put_number(&out, "pi=", ev->codes.packet_id);
        break;
    default:
        break;
    }
    write_line(c, "->>", codec_mqtt_type_name(ev->type), &out);
}
