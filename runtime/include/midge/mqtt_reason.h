/* mqtt_reason.h: the reason codes of MQTT 5 and the return codes of MQTT 3.1.1, with their texts.
 *
 * The two versions give the same numbers different meanings. The encoder and the writers refuse a code that
 * the packet cannot have in its version, except 0x10 in a CONNACK of version 4, with which the Go server
 * refuses the QoS of a will. The parser passes any code. The functions are pure. */
#ifndef MIDGE_MQTT_REASON_H
#define MIDGE_MQTT_REASON_H

#include <midge/mqtt.h>

#ifdef __cplusplus
extern "C" {
#endif

/* MQTT 5. A code of 0x80 or more is a failure. In a SUBACK, 0 grants QoS 0. */
enum codec_mqtt_reason_code {
    CODEC_MQTT_RC_SUCCESS = 0x00,
    CODEC_MQTT_RC_GRANTED_QOS_1 = 0x01,
    CODEC_MQTT_RC_GRANTED_QOS_2 = 0x02,
    CODEC_MQTT_RC_DISCONNECT_WITH_WILL = 0x04,
    CODEC_MQTT_RC_NO_MATCHING_SUBSCRIBERS = 0x10,
    CODEC_MQTT_RC_NO_SUBSCRIPTION_EXISTED = 0x11,
    CODEC_MQTT_RC_CONTINUE_AUTHENTICATION = 0x18,
    CODEC_MQTT_RC_REAUTHENTICATE = 0x19,
    CODEC_MQTT_RC_UNSPECIFIED_ERROR = 0x80,
    CODEC_MQTT_RC_MALFORMED_PACKET = 0x81,
    CODEC_MQTT_RC_PROTOCOL_ERROR = 0x82,
    CODEC_MQTT_RC_IMPLEMENTATION_SPECIFIC_ERROR = 0x83,
    CODEC_MQTT_RC_UNSUPPORTED_PROTOCOL_VERSION = 0x84,
    CODEC_MQTT_RC_CLIENT_ID_NOT_VALID = 0x85,
    CODEC_MQTT_RC_BAD_USER_NAME_OR_PASSWORD = 0x86,
    CODEC_MQTT_RC_NOT_AUTHORIZED = 0x87,
    CODEC_MQTT_RC_SERVER_UNAVAILABLE = 0x88,
    CODEC_MQTT_RC_SERVER_BUSY = 0x89,
    CODEC_MQTT_RC_BANNED = 0x8a,
    CODEC_MQTT_RC_SERVER_SHUTTING_DOWN = 0x8b,
    CODEC_MQTT_RC_BAD_AUTHENTICATION_METHOD = 0x8c,
    CODEC_MQTT_RC_KEEP_ALIVE_TIMEOUT = 0x8d,
    CODEC_MQTT_RC_SESSION_TAKEN_OVER = 0x8e,
    CODEC_MQTT_RC_TOPIC_FILTER_INVALID = 0x8f,
    CODEC_MQTT_RC_TOPIC_NAME_INVALID = 0x90,
    CODEC_MQTT_RC_PACKET_ID_IN_USE = 0x91,
    CODEC_MQTT_RC_PACKET_ID_NOT_FOUND = 0x92,
    CODEC_MQTT_RC_RECEIVE_MAXIMUM_EXCEEDED = 0x93,
    CODEC_MQTT_RC_TOPIC_ALIAS_INVALID = 0x94,
    CODEC_MQTT_RC_PACKET_TOO_LARGE = 0x95,
    CODEC_MQTT_RC_MESSAGE_RATE_TOO_HIGH = 0x96,
    CODEC_MQTT_RC_QUOTA_EXCEEDED = 0x97,
    CODEC_MQTT_RC_ADMINISTRATIVE_ACTION = 0x98,
    CODEC_MQTT_RC_PAYLOAD_FORMAT_INVALID = 0x99,
    CODEC_MQTT_RC_RETAIN_NOT_SUPPORTED = 0x9a,
    CODEC_MQTT_RC_QOS_NOT_SUPPORTED = 0x9b,
    CODEC_MQTT_RC_USE_ANOTHER_SERVER = 0x9c,
    CODEC_MQTT_RC_SERVER_MOVED = 0x9d,
    CODEC_MQTT_RC_SHARED_SUBSCRIPTIONS_NOT_SUPPORTED = 0x9e,
    CODEC_MQTT_RC_CONNECTION_RATE_EXCEEDED = 0x9f,
    CODEC_MQTT_RC_MAXIMUM_CONNECT_TIME = 0xa0,
    CODEC_MQTT_RC_SUBSCRIPTION_IDS_NOT_SUPPORTED = 0xa1,
    CODEC_MQTT_RC_WILDCARD_SUBSCRIPTIONS_NOT_SUPPORTED = 0xa2,
};

/* MQTT 3.1.1. All but the last belong to a CONNACK. A SUBACK has the granted QoS, or the last. */
enum codec_mqtt_return_code {
    CODEC_MQTT_V4_ACCEPTED = 0x00,
    CODEC_MQTT_V4_UNACCEPTABLE_PROTOCOL_VERSION = 0x01,
    CODEC_MQTT_V4_IDENTIFIER_REJECTED = 0x02,
    CODEC_MQTT_V4_SERVER_UNAVAILABLE = 0x03,
    CODEC_MQTT_V4_BAD_USER_NAME_OR_PASSWORD = 0x04,
    CODEC_MQTT_V4_NOT_AUTHORIZED = 0x05,
    CODEC_MQTT_V4_SUBSCRIBE_FAILURE = 0x80,
};

/* Returns whether a packet of this type can have the code. `version` is 4 (for 3.1.1) or 5. An
 * acknowledgement or DISCONNECT of version 4 that has no code counts as having 0. */
CODEC_API bool codec_mqtt_reason_is_valid(uint8_t version, enum codec_mqtt_type type, uint8_t code);

/* Returns a static text such as "not authorized", or "unknown reason code" if the code is not valid. */
CODEC_API const char *codec_mqtt_reason_text(uint8_t version, enum codec_mqtt_type type, uint8_t code);

#ifdef __cplusplus
}
#endif

#endif
