/* mqtt_check.c: validates an MQTT event before it is encoded. It applies the parser's own checks to the
 * fields, and also the rules on reason codes and response topics that the parser leaves to its caller. */
#include "codec/mqtt_encode.h"
#include "codec/payload_rules.h"
#include <midge/mqtt_reason.h>

enum codec_refusal codec_mqtt_refusal_of(enum codec_mqtt_error error)
{
    switch (error) {
    case CODEC_MQTT_OK:
        return CODEC_ACCEPTED;
    case CODEC_MQTT_BAD_UTF8:
    case CODEC_MQTT_NUL_IN_STRING:
        return CODEC_REFUSED_STRING;
    case CODEC_MQTT_EMPTY_TOPIC:
    case CODEC_MQTT_WILDCARD_IN_TOPIC:
        return CODEC_REFUSED_TOPIC;
    case CODEC_MQTT_NO_FILTERS:
    case CODEC_MQTT_NO_CODES:
        return CODEC_REFUSED_EMPTY_LIST;
    case CODEC_MQTT_BAD_OPTIONS:
        return CODEC_REFUSED_FILTER;
    default: /* the callers have checked all other fields */
        return CODEC_REFUSED_PROPERTY;
    }
}

static enum codec_refusal check_string(slice text, bool is_topic)
{
    if (text.len > UINT16_MAX)
        return CODEC_REFUSED_TOO_LONG;
    return codec_mqtt_refusal_of(is_topic ? codec_mqtt_topic_error(text) : codec_mqtt_string_error(text));
}

/* `type` is 0 for a will. */
static enum codec_refusal check_properties(uint8_t version, unsigned type, slice properties)
{
    struct codec_mqtt_fault fault;
    uint8_t id;
    size_t at;
    if (version != 5 || properties.len == 0)
        return CODEC_ACCEPTED;
    enum codec_mqtt_error error = codec_mqtt_properties_check(properties, 1u << type, &id, &at);
    if (error == CODEC_MQTT_OK)
        error =
            codec_mqtt_properties_error(CODEC_MQTT_FROM_ANY, (enum codec_mqtt_type)type, properties, &fault);
    for (struct codec_mqtt_property p; error == CODEC_MQTT_OK && codec_mqtt_property_next(&properties, &p);)
        error = mqtt_is_empty_response_topic(&p) ? CODEC_MQTT_EMPTY_TOPIC : CODEC_MQTT_OK;
    return codec_mqtt_refusal_of(error);
}

/* Version 4 omits most codes, which must not turn a failure into a success. */
static enum codec_refusal check_code(const struct codec_mqtt_event *e, uint8_t code)
{
    enum { GO_REFUSES_WILL_QOS = 0x10 };
    bool omitted = e->version == 4 && e->type != CODEC_MQTT_CONNACK && e->type != CODEC_MQTT_SUBACK;
    bool ok = omitted ? code < CODEC_MQTT_RC_UNSPECIFIED_ERROR
                      : codec_mqtt_reason_is_valid(e->version, e->type, code) ||
                            (e->version == 4 && e->type == CODEC_MQTT_CONNACK && code == GO_REFUSES_WILL_QOS);
    return ok ? CODEC_ACCEPTED : CODEC_REFUSED_REASON_CODE;
}

static enum codec_refusal check_will(const struct codec_mqtt_connect *c)
{
    if (!mqtt_has_will(c)) {
        bool stray =
            c->will_qos != 0 || c->will_retain || c->will_payload.len > 0 || c->will_properties.len > 0;
        return stray ? CODEC_REFUSED_FLAGS : CODEC_ACCEPTED;
    }
    if (c->will_qos > 2)
        return CODEC_REFUSED_QOS;
    enum codec_refusal why = c->will_topic.len == 0 ? CODEC_REFUSED_TOPIC : check_string(c->will_topic, true);
    return why != CODEC_ACCEPTED ? why : check_properties(c->level, 0, c->will_properties);
}

/* Returns whether the caller has cleared a has_ flag of a parsed CONNECT, whose field would still be sent. */
static bool sends_cleared_field(const struct codec_mqtt_connect *c)
{
    return ((c->flags & 0x04) != 0 && !c->has_will && mqtt_has_will(c)) ||
           ((c->flags & 0x40) != 0 && !c->has_password && mqtt_has_password(c)) ||
           ((c->flags & 0x80) != 0 && !c->has_user && mqtt_has_user(c));
}

static enum codec_refusal check_connect(const struct codec_mqtt_connect *c)
{
    if (sends_cleared_field(c))
        return CODEC_REFUSED_PARTIAL_EDIT;
    if (c->will_payload.len > UINT16_MAX || c->password.len > UINT16_MAX)
        return CODEC_REFUSED_TOO_LONG;
    if (c->level == 4 && mqtt_has_password(c) && !mqtt_has_user(c))
        return CODEC_REFUSED_FLAGS;
    enum codec_refusal why = check_string(c->client_id, false);
    if (why == CODEC_ACCEPTED)
        why = check_string(c->user_name, false);
    return why != CODEC_ACCEPTED ? why : check_will(c);
}

static enum codec_refusal check_publish(const struct codec_mqtt_publish *p, uint8_t version)
{
    if (p->qos > 2)
        return CODEC_REFUSED_QOS;
    if (p->qos == 0 && p->dup)
        return CODEC_REFUSED_FLAGS;
    if (p->topic.len == 0 && version != 5) /* Only MQTT 5 can replace the topic with an alias. */
        return CODEC_REFUSED_TOPIC;
    enum codec_refusal why = check_string(p->topic, true);
    return why != CODEC_ACCEPTED ? why : payload_check(p->payload_complete, p->payload, p->size, 0);
}

enum codec_refusal codec_mqtt_filter_check(const struct codec_mqtt_filter *f, bool with_options)
{
    if (with_options && f->qos > 2)
        return CODEC_REFUSED_QOS;
    if (f->filter.len == 0 || (with_options && f->retain_handling > 2) ||
        (with_options && f->no_local && slice_starts(f->filter, SLICE_LIT("$share/"))))
        return CODEC_REFUSED_FILTER;
    return check_string(f->filter, false);
}

static enum codec_refusal check_filters(const struct codec_mqtt_event *e)
{
    bool with_options = e->type == CODEC_MQTT_SUBSCRIBE;
    struct codec_mqtt_filter f;
    slice rest = e->filters.filters;
    enum codec_refusal why = rest.len == 0 ? CODEC_REFUSED_EMPTY_LIST : CODEC_ACCEPTED;
    while (why == CODEC_ACCEPTED && rest.len > 0) {
        if (!codec_mqtt_filter_next(&rest, with_options, &f))
            return CODEC_REFUSED_FILTER;
        why = codec_mqtt_filter_check(&f, with_options);
        /* Check the raw options byte after the filter, because `f` does not show its reserved bits. */
        if (why == CODEC_ACCEPTED && with_options &&
            !mqtt_options_valid(f.filter.ptr[f.filter.len], e->version))
            return CODEC_REFUSED_FILTER;
    }
    return why;
}

enum codec_refusal codec_mqtt_check_fields(const struct codec_mqtt_event *e)
{
    uint8_t version = e->type == CODEC_MQTT_CONNECT ? e->connect.level : e->version;
    if (e->type < CODEC_MQTT_CONNECT || e->type > CODEC_MQTT_AUTH ||
        (e->type == CODEC_MQTT_AUTH && version == 4))
        return CODEC_REFUSED_KIND;
    if (version != 4 && version != 5)
        return CODEC_REFUSED_VERSION;
    struct codec_mqtt_fault fault;
    enum codec_refusal why = CODEC_ACCEPTED;
    slice properties = SLICE_EMPTY;
    bool lacks_id = false;
    switch (e->type) {
    case CODEC_MQTT_CONNECT:
        why = check_connect(&e->connect);
        properties = e->connect.properties;
        break;
    case CODEC_MQTT_CONNACK:
        why = e->connack.session_present && e->connack.reason != 0 ? CODEC_REFUSED_FLAGS
                                                                   : check_code(e, e->connack.reason);
        properties = e->connack.properties;
        break;
    case CODEC_MQTT_PUBLISH:
        why = check_publish(&e->publish, version);
        properties = e->publish.properties;
        lacks_id = e->publish.qos > 0 && e->publish.packet_id == 0;
        break;
    case CODEC_MQTT_SUBSCRIBE:
    case CODEC_MQTT_UNSUBSCRIBE:
        why = check_filters(e);
        properties = e->filters.properties;
        lacks_id = e->filters.packet_id == 0;
        break;
    case CODEC_MQTT_SUBACK:
    case CODEC_MQTT_UNSUBACK:
        for (size_t i = 0; why == CODEC_ACCEPTED && i < e->codes.codes.len; i++)
            why = check_code(e, e->codes.codes.ptr[i]);
        properties = e->codes.properties;
        lacks_id = e->codes.packet_id == 0;
        break;
    case CODEC_MQTT_DISCONNECT:
    case CODEC_MQTT_AUTH:
        why = check_code(e, e->reason.reason);
        properties = e->reason.properties;
        break;
    case CODEC_MQTT_PINGREQ:
    case CODEC_MQTT_PINGRESP:
        break;
    default: /* PUBACK, PUBREC, PUBREL, PUBCOMP */
        why = check_code(e, e->ack.reason);
        properties = e->ack.properties;
        lacks_id = e->ack.packet_id == 0;
        break;
    }
    if (why == CODEC_ACCEPTED)
        why = lacks_id ? CODEC_REFUSED_PACKET_ID : check_properties(version, e->type, properties);
    /* The parser's check of filters needs their count, which encoders ignore. */
    if (why == CODEC_ACCEPTED && e->type != CODEC_MQTT_SUBSCRIBE && e->type != CODEC_MQTT_UNSUBSCRIBE)
        why = codec_mqtt_refusal_of(codec_mqtt_packet_error(e, &fault));
    return why;
}
