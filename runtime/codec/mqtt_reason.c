/* mqtt_reason.c: which packets can have each reason code, and the codes' texts. */
#include <midge/mqtt_reason.h>

enum {
    IN_CONNACK = 1 << CODEC_MQTT_CONNACK,
    IN_PUBACK = 1 << CODEC_MQTT_PUBACK | 1 << CODEC_MQTT_PUBREC,
    IN_PUBREL = 1 << CODEC_MQTT_PUBREL | 1 << CODEC_MQTT_PUBCOMP,
    IN_SUBACK = 1 << CODEC_MQTT_SUBACK,
    IN_UNSUBACK = 1 << CODEC_MQTT_UNSUBACK,
    IN_DISCONNECT = 1 << CODEC_MQTT_DISCONNECT,
    IN_AUTH = 1 << CODEC_MQTT_AUTH,
};

struct reason_row {
    uint8_t code;
    uint16_t packets;
    const char *text;
};

/* Each table ends with a row without a text. Neither has the codes that grant a QoS. */
static const struct reason_row reasons_v4[] = {
    {CODEC_MQTT_V4_ACCEPTED, IN_CONNACK | IN_PUBACK | IN_PUBREL | IN_UNSUBACK | IN_DISCONNECT, "success"},
    {CODEC_MQTT_V4_UNACCEPTABLE_PROTOCOL_VERSION, IN_CONNACK, "unacceptable protocol version"},
    {CODEC_MQTT_V4_IDENTIFIER_REJECTED, IN_CONNACK, "identifier rejected"},
    {CODEC_MQTT_V4_SERVER_UNAVAILABLE, IN_CONNACK, "server unavailable"},
    {CODEC_MQTT_V4_BAD_USER_NAME_OR_PASSWORD, IN_CONNACK, "bad user name or password"},
    {CODEC_MQTT_V4_NOT_AUTHORIZED, IN_CONNACK, "not authorized"},
    {CODEC_MQTT_V4_SUBSCRIBE_FAILURE, IN_SUBACK, "failure"},
    {0, 0, NULL},
};

static const struct reason_row reasons_v5[] = {
    {CODEC_MQTT_RC_SUCCESS, IN_CONNACK | IN_PUBACK | IN_PUBREL | IN_UNSUBACK | IN_DISCONNECT | IN_AUTH,
     "success"},
    {CODEC_MQTT_RC_DISCONNECT_WITH_WILL, IN_DISCONNECT, "disconnect with will message"},
    {CODEC_MQTT_RC_NO_MATCHING_SUBSCRIBERS, IN_PUBACK, "no matching subscribers"},
    {CODEC_MQTT_RC_NO_SUBSCRIPTION_EXISTED, IN_UNSUBACK, "no subscription existed"},
    {CODEC_MQTT_RC_CONTINUE_AUTHENTICATION, IN_AUTH, "continue authentication"},
    {CODEC_MQTT_RC_REAUTHENTICATE, IN_AUTH, "re-authenticate"},
    {CODEC_MQTT_RC_UNSPECIFIED_ERROR, IN_CONNACK | IN_PUBACK | IN_SUBACK | IN_UNSUBACK | IN_DISCONNECT,
     "unspecified error"},
    {CODEC_MQTT_RC_MALFORMED_PACKET, IN_CONNACK | IN_DISCONNECT, "malformed packet"},
    {CODEC_MQTT_RC_PROTOCOL_ERROR, IN_CONNACK | IN_DISCONNECT, "protocol error"},
    {CODEC_MQTT_RC_IMPLEMENTATION_SPECIFIC_ERROR,
     IN_CONNACK | IN_PUBACK | IN_SUBACK | IN_UNSUBACK | IN_DISCONNECT, "implementation specific error"},
    {CODEC_MQTT_RC_UNSUPPORTED_PROTOCOL_VERSION, IN_CONNACK, "unsupported protocol version"},
    {CODEC_MQTT_RC_CLIENT_ID_NOT_VALID, IN_CONNACK, "client identifier not valid"},
    {CODEC_MQTT_RC_BAD_USER_NAME_OR_PASSWORD, IN_CONNACK, "bad user name or password"},
    {CODEC_MQTT_RC_NOT_AUTHORIZED, IN_CONNACK | IN_PUBACK | IN_SUBACK | IN_UNSUBACK | IN_DISCONNECT,
     "not authorized"},
    {CODEC_MQTT_RC_SERVER_UNAVAILABLE, IN_CONNACK, "server unavailable"},
    {CODEC_MQTT_RC_SERVER_BUSY, IN_CONNACK | IN_DISCONNECT, "server busy"},
    {CODEC_MQTT_RC_BANNED, IN_CONNACK, "banned"},
    {CODEC_MQTT_RC_SERVER_SHUTTING_DOWN, IN_DISCONNECT, "server shutting down"},
    {CODEC_MQTT_RC_BAD_AUTHENTICATION_METHOD, IN_CONNACK | IN_DISCONNECT, "bad authentication method"},
    {CODEC_MQTT_RC_KEEP_ALIVE_TIMEOUT, IN_DISCONNECT, "keep alive timeout"},
    {CODEC_MQTT_RC_SESSION_TAKEN_OVER, IN_DISCONNECT, "session taken over"},
    {CODEC_MQTT_RC_TOPIC_FILTER_INVALID, IN_SUBACK | IN_UNSUBACK | IN_DISCONNECT, "topic filter invalid"},
    {CODEC_MQTT_RC_TOPIC_NAME_INVALID, IN_CONNACK | IN_PUBACK | IN_DISCONNECT, "topic name invalid"},
    {CODEC_MQTT_RC_PACKET_ID_IN_USE, IN_PUBACK | IN_SUBACK | IN_UNSUBACK, "packet identifier in use"},
    {CODEC_MQTT_RC_PACKET_ID_NOT_FOUND, IN_PUBREL, "packet identifier not found"},
    {CODEC_MQTT_RC_RECEIVE_MAXIMUM_EXCEEDED, IN_DISCONNECT, "receive maximum exceeded"},
    {CODEC_MQTT_RC_TOPIC_ALIAS_INVALID, IN_DISCONNECT, "topic alias invalid"},
    {CODEC_MQTT_RC_PACKET_TOO_LARGE, IN_CONNACK | IN_DISCONNECT, "packet too large"},
    {CODEC_MQTT_RC_MESSAGE_RATE_TOO_HIGH, IN_DISCONNECT, "message rate too high"},
    {CODEC_MQTT_RC_QUOTA_EXCEEDED, IN_CONNACK | IN_PUBACK | IN_SUBACK | IN_DISCONNECT, "quota exceeded"},
    {CODEC_MQTT_RC_ADMINISTRATIVE_ACTION, IN_DISCONNECT, "administrative action"},
    {CODEC_MQTT_RC_PAYLOAD_FORMAT_INVALID, IN_CONNACK | IN_PUBACK | IN_DISCONNECT, "payload format invalid"},
    {CODEC_MQTT_RC_RETAIN_NOT_SUPPORTED, IN_CONNACK | IN_DISCONNECT, "retain not supported"},
    {CODEC_MQTT_RC_QOS_NOT_SUPPORTED, IN_CONNACK | IN_DISCONNECT, "QoS not supported"},
    {CODEC_MQTT_RC_USE_ANOTHER_SERVER, IN_CONNACK | IN_DISCONNECT, "use another server"},
    {CODEC_MQTT_RC_SERVER_MOVED, IN_CONNACK | IN_DISCONNECT, "server moved"},
    {CODEC_MQTT_RC_SHARED_SUBSCRIPTIONS_NOT_SUPPORTED, IN_SUBACK | IN_DISCONNECT,
     "shared subscriptions not supported"},
    {CODEC_MQTT_RC_CONNECTION_RATE_EXCEEDED, IN_CONNACK | IN_DISCONNECT, "connection rate exceeded"},
    {CODEC_MQTT_RC_MAXIMUM_CONNECT_TIME, IN_DISCONNECT, "maximum connect time"},
    {CODEC_MQTT_RC_SUBSCRIPTION_IDS_NOT_SUPPORTED, IN_SUBACK | IN_DISCONNECT,
     "subscription identifiers not supported"},
    {CODEC_MQTT_RC_WILDCARD_SUBSCRIPTIONS_NOT_SUPPORTED, IN_SUBACK | IN_DISCONNECT,
     "wildcard subscriptions not supported"},
    {0, 0, NULL},
};

/* Returns NULL if the packet cannot have the code. */
static const char *find_reason(uint8_t version, enum codec_mqtt_type type, uint8_t code)
{
    static const char *const granted[] = {"granted QoS 0", "granted QoS 1", "granted QoS 2"};
    if ((version != 4 && version != 5) || (unsigned)type > CODEC_MQTT_AUTH)
        return NULL;
    if (type == CODEC_MQTT_SUBACK && code <= CODEC_MQTT_RC_GRANTED_QOS_2)
        return granted[code];
    for (const struct reason_row *row = version == 4 ? reasons_v4 : reasons_v5; row->text != NULL; row++) {
        if (row->code == code && (row->packets >> type & 1) != 0)
            return row->text;
    }
    return NULL;
}

bool codec_mqtt_reason_is_valid(uint8_t version, enum codec_mqtt_type type, uint8_t code)
{
    return find_reason(version, type, code) != NULL;
}

const char *codec_mqtt_reason_text(uint8_t version, enum codec_mqtt_type type, uint8_t code)
{
    const char *text = find_reason(version, type, code);
    return text != NULL ? text : "unknown reason code";
}
