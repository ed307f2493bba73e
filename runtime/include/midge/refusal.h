/* refusal.h: why an encoder or a writer refuses an event.
 *
 * Each encoder has a check with the same arguments. The encoder returns 0 if its check returns anything but
 * CODEC_ACCEPTED. The functions of writer.h and topic.h return these codes themselves.
 *
 *     if (codec_mqtt_encode(&event, out, cap) == 0)
 *         puts(codec_refusal_text(codec_mqtt_check(&event)));
 *
 * A check looks at one event. It does not know the peer's limits, such as max_payload and max_control_line,
 * or what was sent before. All functions are pure, and any thread may call them. */
#ifndef MIDGE_REFUSAL_H
#define MIDGE_REFUSAL_H

#include <midge/ack.h>
#include <midge/wire.h>

#ifdef __cplusplus
extern "C" {
#endif

enum codec_refusal {
    CODEC_ACCEPTED,
    CODEC_REFUSED_NO_ROOM,      /* the output is too small; only writers return this */
    CODEC_REFUSED_KIND,         /* an unknown kind, type, verb or opcode, or two that disagree */
    CODEC_REFUSED_VERSION,      /* the protocol has no such version */
    CODEC_REFUSED_TOO_LONG,     /* a length or count that the protocol cannot express */
    CODEC_REFUSED_PAYLOAD_SIZE, /* the size is not the length of the payload */
    CODEC_REFUSED_HEADER_SIZE,  /* hdr_size exceeds the size, or the verb has no headers */
    CODEC_REFUSED_SUBJECT,
    CODEC_REFUSED_REPLY,
    CODEC_REFUSED_SID,
    CODEC_REFUSED_QUEUE,
    CODEC_REFUSED_ACCOUNT, /* the account or origin of a line between servers */
    CODEC_REFUSED_NUMBER,  /* a maximum, weight, status, code or other number is out of range */
    CODEC_REFUSED_TEXT,    /* a text or extra bytes would be read back as something else */
    CODEC_REFUSED_JSON,
    CODEC_REFUSED_HEADER_NAME,
    CODEC_REFUSED_HEADER_VALUE,
    CODEC_REFUSED_HEADER_BLOCK,
    CODEC_REFUSED_FLAGS,  /* flags that the protocol forbids, alone or together */
    CODEC_REFUSED_STRING, /* a string is not UTF-8, or an MQTT string has a NUL */
    CODEC_REFUSED_TOPIC,  /* MQTT: a topic is empty or has a wildcard */
    CODEC_REFUSED_FILTER,
    CODEC_REFUSED_QOS,
    CODEC_REFUSED_PACKET_ID,
    CODEC_REFUSED_PROPERTY,
    CODEC_REFUSED_EMPTY_LIST,   /* MQTT: no filters, or no reason codes */
    CODEC_REFUSED_NO_TOPIC,     /* topic.h: no topic leads to this subject */
    CODEC_REFUSED_NO_PAYLOAD,   /* writers only: the event announces a payload but lacks it */
    CODEC_REFUSED_REASON_CODE,  /* MQTT: the packet cannot have this code in this version */
    CODEC_REFUSED_PARTIAL_EDIT, /* MQTT: a has_ flag was cleared, but its field is not empty */
};

/* Returns a static sentence for people. */
CODEC_API const char *codec_refusal_text(enum codec_refusal refusal);

/* The checks of the encoders with the same prefix. */
CODEC_API enum codec_refusal codec_client_check(const struct codec_client_event *event);
CODEC_API enum codec_refusal codec_server_check(const struct codec_server_event *event);
CODEC_API enum codec_refusal codec_fabric_check(enum codec_fabric_dialect dialect,
                                                const struct codec_fabric_event *event);
CODEC_API enum codec_refusal codec_mqtt_check(const struct codec_mqtt_event *event);
CODEC_API enum codec_refusal codec_mqtt_property_check(const struct codec_mqtt_property *property);
CODEC_API enum codec_refusal codec_mqtt_filter_check(const struct codec_mqtt_filter *filter,
                                                     bool with_options);
CODEC_API enum codec_refusal codec_http_check(const struct codec_http_event *event, bool chunked);
CODEC_API enum codec_refusal codec_ws_check(const struct codec_ws_event *event);
CODEC_API enum codec_refusal codec_proxy_check(const struct codec_proxy_event *event);
CODEC_API enum codec_refusal codec_raft_check(const struct codec_raft_event *event);
CODEC_API enum codec_refusal codec_ack_check(const struct codec_ack *ack);
CODEC_API enum codec_refusal codec_ack_reply_check(const struct codec_ack_reply *reply);
CODEC_API enum codec_refusal codec_event_check(const struct codec_event *event);

#ifdef __cplusplus
}
#endif

#endif
