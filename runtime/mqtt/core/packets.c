/* Sends the control packets of a connection, and closes it after an error. */
#include "mqtt/core/core.h"

#include <stdarg.h>
#include <stdio.h>

void mqtt_send(struct client *c, const void *bytes, size_t len)
{
    net_conn_send(&c->conn, slice_make(bytes, len));
}

/* Encodes the MQTT 5 properties of a successful CONNACK, and returns their length. */
static size_t connack_properties(const struct client *c, uint8_t *out, size_t size)
{
    const struct mqtt *m = mqtt_of(c);
    int64_t expiry = mqtt_expiry_in_force(m->host, m->expiry);
    const struct {
        bool told;
        struct codec_mqtt_property p;
    } all[] = {
        {true, {.id = CODEC_MQTT_TOPIC_ALIAS_MAXIMUM, .value = CODEC_MQTT_U16, .number = MQTT_ALIASES}},
        {client_max_payload(c) < CODEC_MQTT_LENGTH_MAX,
         {.id = CODEC_MQTT_MAXIMUM_PACKET, .value = CODEC_MQTT_U32, .number = client_max_payload(c)}},
        {mqtt_settings_now(m->host).reject_qos2_publish,
         {.id = CODEC_MQTT_MAXIMUM_QOS, .value = CODEC_MQTT_BYTE, .number = 1}},
        {!m->ends && expiry != m->expiry,
         {.id = CODEC_MQTT_SESSION_EXPIRY,
          .value = CODEC_MQTT_U32,
          .number = (uint32_t)((expiry + NS_PER_SECOND - 1) / NS_PER_SECOND)}},
        {m->named,
         {.id = CODEC_MQTT_ASSIGNED_CLIENT_ID,
          .value = CODEC_MQTT_STRING,
          .text = client_said(c) != NULL ? client_said(c)->name : SLICE_EMPTY}},
        {m->enhanced_auth,
         {.id = CODEC_MQTT_AUTH_METHOD, .value = CODEC_MQTT_STRING, .text = SLICE_LIT(MQTT_AUTH_METHOD)}},
    };
    size_t n = 0;
    for (size_t i = 0; i < countof(all); i++)
        n += all[i].told ? codec_mqtt_property_encode(&all[i].p, out + n, size - n) : 0;
    return n;
}

void mqtt_send_connack(struct client *c, bool present, uint8_t reason)
{
    uint8_t properties[96], packet[112];
    struct codec_mqtt_event ev = {
        .type = CODEC_MQTT_CONNACK,
        .version = mqtt_is_v5(c) ? 5 : 4,
        .connack = {.session_present = present && !mqtt_of(c)->parser.v31, .reason = reason}};
    if (mqtt_is_v5(c) && reason == MQTT_OK)
        ev.connack.properties = slice_make(properties, connack_properties(c, properties, sizeof properties));
    if (!mqtt_is_v5(c)) {
        ev.connack.reason = mqtt_return_code(reason);
        if (reason != MQTT_OK && ev.connack.reason == 0)
            return;
    }
    if (client_tracing(c))
        mqtt_trace_out(c, &ev);
    mqtt_send(c, packet, codec_mqtt_encode(&ev, packet, sizeof packet));
}

void mqtt_send_id(struct client *c, enum codec_mqtt_type type, uint16_t id, uint8_t reason)
{
    bool told = reason != MQTT_OK && mqtt_is_v5(c);
    const uint8_t packet[] = {(uint8_t)((unsigned)type << 4 | (type == CODEC_MQTT_PUBREL ? 2 : 0)),
                              told ? 3 : 2, (uint8_t)(id >> 8), (uint8_t)id, reason};
    if (client_tracing(c)) {
        const struct codec_mqtt_event ev = {.type = type, .ack = {.packet_id = id}};
        mqtt_trace_out(c, &ev);
    }
    mqtt_send(c, packet, told ? 5 : 4);
}

void mqtt_fail(struct client *c, const char *fmt, ...)
{
    char text[2 * MQTT_FAULT_MAX];
    va_list args;
    if (c->conn.closing)
        return;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    if (mqtt_of(c)->reason == MQTT_OK) /* The caller has set no more specific reason code. */
        mqtt_of(c)->reason = MQTT_UNSPECIFIED;
    /* Over WebSocket, the Go server reports the failure as a read error. */
    bool plain = c->kind == CLIENT_MQTT;
    client_log(c, LOG_ERR, "%s%s", plain ? "" : "read error: ", text);
    client_close(c, plain ? CLOSE_PROTOCOL : CLOSE_READ);
}
