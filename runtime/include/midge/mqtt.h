/* mqtt.h: MQTT control packets, versions 3.1.1 (level 4) and 5.0.
 *
 * The version follows from the CONNECT packet: a parser of what clients send finds it there, a parser of what
 * a server sends is told by setting `version`. Strings are checked to be UTF-8 without NUL, topics and
 * filters not to be empty, topics to be without wildcards, packet ids not to be 0, properties to be known,
 * allowed in their packet and from their side, not repeated and in range. Fields never reach beyond their
 * packet. What topics, filters and client ids may contain besides is the caller's business.
 *
 * PUBLISH comes as soon as its variable header is there. If the payload is there, too, it comes along
 * (payload_complete). If not, the calls that follow return CODEC_MORE until everything is there, then an
 * event CODEC_MQTT_PAYLOAD, or the caller takes the bytes from the front of *in or from the socket and says
 * so with codec_mqtt_payload_taken. All other packets come when they are complete; max_packet bounds what
 * that may take.
 *
 * Lists (filters, topics, codes, properties) are slices of the packet that were checked;
 * codec_mqtt_filter_next and its kin walk them. Rules of the pull interface: codec.h. Most programs need only
 * the events of this file, with reader.h and writer.h. topic.h turns topics into subjects. */
#ifndef MIDGE_MQTT_H
#define MIDGE_MQTT_H

#include <midge/codec.h>

#ifdef __cplusplus
extern "C" {
#endif

#define CODEC_MQTT_LENGTH_MAX 268435455u /* of the remaining length: four groups of 7 bits */
#define CODEC_MQTT_BRIDGE     0x80       /* in the protocol level of a mosquitto bridge */
#define CODEC_MQTT_HEAD_MAX   5          /* type byte and remaining length */

enum codec_mqtt_type {
    CODEC_MQTT_CONNECT = 1,
    CODEC_MQTT_CONNACK,
    CODEC_MQTT_PUBLISH,
    CODEC_MQTT_PUBACK,
    CODEC_MQTT_PUBREC,
    CODEC_MQTT_PUBREL,
    CODEC_MQTT_PUBCOMP,
    CODEC_MQTT_SUBSCRIBE,
    CODEC_MQTT_SUBACK,
    CODEC_MQTT_UNSUBSCRIBE,
    CODEC_MQTT_UNSUBACK,
    CODEC_MQTT_PINGREQ,
    CODEC_MQTT_PINGRESP,
    CODEC_MQTT_DISCONNECT,
    CODEC_MQTT_AUTH,    /* 5.0 only */
    CODEC_MQTT_PAYLOAD, /* events only: payload of the PUBLISH before it, what the caller has not taken */
};

enum codec_mqtt_error {
    CODEC_MQTT_OK,
    CODEC_MQTT_NOT_CONNECT, /* the first packet of a client; value: its type */
    CODEC_MQTT_SECOND_CONNECT,
    CODEC_MQTT_UNKNOWN_TYPE, /* type 0, 15 before 5.0, or one that this side does not send; value: type */
    CODEC_MQTT_BAD_FLAGS,    /* value: the flags; of a PUBLISH: DUP with QoS 0 */
    CODEC_MQTT_BAD_QOS,      /* PUBLISH with QoS 3 */
    CODEC_MQTT_BAD_VARINT, /* the fourth byte of a length or number has a continuation bit; 5.0: or it is not
                            * in its shortest form */
    CODEC_MQTT_PACKET_TOO_LONG, /* above max_packet; value: length of the whole packet */
    CODEC_MQTT_BAD_LENGTH,      /* a packet of fixed length has another; value: remaining length */
    CODEC_MQTT_TRUNCATED,       /* the packet ends inside a field; field says which */
    CODEC_MQTT_TRAILING_BYTES,  /* bytes are left behind the last field */
    CODEC_MQTT_BAD_UTF8,        /* field, text */
    CODEC_MQTT_NUL_IN_STRING,   /* field, text */
    CODEC_MQTT_EMPTY_TOPIC,     /* field; 5.0: a PUBLISH may have an empty topic when it has a topic alias */
    CODEC_MQTT_WILDCARD_IN_TOPIC, /* field, text: of a PUBLISH or will, or its response topic */
    CODEC_MQTT_OLD_PROTOCOL,      /* protocol name MQIsdp, version 3.1 */
    CODEC_MQTT_BAD_PROTOCOL,      /* another protocol name; text */
    CODEC_MQTT_BAD_LEVEL,     /* protocol level is neither 4 nor 5 (or 5 while accept_v5 is false); value */
    CODEC_MQTT_RESERVED_FLAG, /* bit 0 of the CONNECT flags */
    CODEC_MQTT_WILL_QOS_NO_WILL, /* will QoS without will flag; value: the QoS */
    CODEC_MQTT_WILL_RETAIN_NO_WILL,
    CODEC_MQTT_BAD_WILL_QOS,     /* will QoS 3 */
    CODEC_MQTT_PASSWORD_NO_USER, /* 3.1.1: password flag without user name flag */
    CODEC_MQTT_BAD_ACK_FLAGS,    /* CONNACK: a bit above the lowest; value */
    CODEC_MQTT_ZERO_PACKET_ID,
    CODEC_MQTT_NO_FILTERS,        /* SUBSCRIBE or UNSUBSCRIBE without any */
    CODEC_MQTT_NO_CODES,          /* SUBACK or UNSUBACK without any */
    CODEC_MQTT_BAD_OPTIONS,       /* SUBSCRIBE: a QoS above 2, a reserved bit, or "no local" with a
                                   * shared subscription; value: the byte */
    CODEC_MQTT_UNKNOWN_PROPERTY,  /* value: its id */
    CODEC_MQTT_PROPERTY_NOT_HERE, /* value: its id; or authentication data without a method */
    CODEC_MQTT_PROPERTY_TWICE,    /* value: its id */
    CODEC_MQTT_PROPERTY_RANGE,    /* value: its id */
};

/* The field that an error is about. codec_mqtt_field_name gives the words of the Go server's log. */
enum codec_mqtt_field {
    CODEC_MQTT_NO_FIELD,
    CODEC_MQTT_PROTOCOL_NAME,
    CODEC_MQTT_PROTOCOL_LEVEL,
    CODEC_MQTT_CONNECT_FLAGS,
    CODEC_MQTT_KEEP_ALIVE,
    CODEC_MQTT_CLIENT_ID,
    CODEC_MQTT_WILL_TOPIC,
    CODEC_MQTT_WILL_MESSAGE,
    CODEC_MQTT_USER_NAME,
    CODEC_MQTT_PASSWORD,
    CODEC_MQTT_TOPIC,
    CODEC_MQTT_PACKET_ID,
    CODEC_MQTT_TOPIC_FILTER,
    CODEC_MQTT_OPTIONS,
    CODEC_MQTT_REASON,
    CODEC_MQTT_ACK_FLAGS,
    CODEC_MQTT_PROPERTIES,
};

/* ------------------------------------------------------------------------------------------- properties
 * (5.0) */

enum codec_mqtt_property_id {
    CODEC_MQTT_PAYLOAD_FORMAT = 0x01,
    CODEC_MQTT_MESSAGE_EXPIRY = 0x02,
    CODEC_MQTT_CONTENT_TYPE = 0x03,
    CODEC_MQTT_RESPONSE_TOPIC = 0x08,
    CODEC_MQTT_CORRELATION_DATA = 0x09,
    CODEC_MQTT_SUBSCRIPTION_ID = 0x0b,
    CODEC_MQTT_SESSION_EXPIRY = 0x11,
    CODEC_MQTT_ASSIGNED_CLIENT_ID = 0x12,
    CODEC_MQTT_SERVER_KEEP_ALIVE = 0x13,
    CODEC_MQTT_AUTH_METHOD = 0x15,
    CODEC_MQTT_AUTH_DATA = 0x16,
    CODEC_MQTT_REQUEST_PROBLEM_INFO = 0x17,
    CODEC_MQTT_WILL_DELAY = 0x18,
    CODEC_MQTT_REQUEST_RESPONSE_INFO = 0x19,
    CODEC_MQTT_RESPONSE_INFO = 0x1a,
    CODEC_MQTT_SERVER_REFERENCE = 0x1c,
    CODEC_MQTT_REASON_STRING = 0x1f,
    CODEC_MQTT_RECEIVE_MAXIMUM = 0x21,
    CODEC_MQTT_TOPIC_ALIAS_MAXIMUM = 0x22,
    CODEC_MQTT_TOPIC_ALIAS = 0x23,
    CODEC_MQTT_MAXIMUM_QOS = 0x24,
    CODEC_MQTT_RETAIN_AVAILABLE = 0x25,
    CODEC_MQTT_USER_PROPERTY = 0x26,
    CODEC_MQTT_MAXIMUM_PACKET = 0x27,
    CODEC_MQTT_WILDCARD_AVAILABLE = 0x28,
    CODEC_MQTT_SUB_ID_AVAILABLE = 0x29,
    CODEC_MQTT_SHARED_AVAILABLE = 0x2a,
};

enum codec_mqtt_value {
    CODEC_MQTT_BYTE = 1,
    CODEC_MQTT_U16,
    CODEC_MQTT_U32,
    CODEC_MQTT_VARINT,
    CODEC_MQTT_STRING,
    CODEC_MQTT_BINARY,
    CODEC_MQTT_PAIR,
};

struct codec_mqtt_property {
    uint8_t id;                  /* enum codec_mqtt_property_id */
    enum codec_mqtt_value value; /* which of the members below count */
    uint32_t number;             /* BYTE, U16, U32, VARINT */
    codec_slice text;            /* STRING, BINARY; PAIR: the name */
    codec_slice pair;            /* PAIR: its value */
};

/* Takes the first property off a list; false at its end, or where unchecked bytes are no property. */
CODEC_API bool codec_mqtt_property_next(codec_slice *properties, struct codec_mqtt_property *property);

/* Bytes of one property, written when they are at most cap; Returns 0 if codec_mqtt_property_check
 * (refusal.h) refuses it. The id decides the form, and `value` is ignored. */
CODEC_API size_t codec_mqtt_property_encode(const struct codec_mqtt_property *property, uint8_t *out,
                                            size_t cap);

/* "payload_format" ...; "" when the id is not known. */
CODEC_API const char *codec_mqtt_property_name(uint8_t id);

/* -------------------------------------------------------------------------------------------------- packets
 */

struct codec_mqtt_connect {
    uint8_t level;    /* 4 is 3.1.1, 5 is 5.0; see accept_legacy for others */
    uint8_t flags;    /* as on the wire */
    bool clean_start; /* 3.1.1: clean session */
    bool has_will, has_user, has_password;
    bool will_retain;
    uint8_t will_qos;
    uint16_t keep_alive; /* seconds, 0: none */
    codec_slice client_id;
    codec_slice properties;
    codec_slice will_topic, will_payload, will_properties;
    codec_slice user_name;
    codec_slice password;
};

struct codec_mqtt_connack {
    bool session_present;
    uint8_t reason; /* 3.1.1: return code */
    codec_slice properties;
};

struct codec_mqtt_publish {
    bool dup, retain;
    uint8_t qos;
    uint16_t packet_id; /* 0 when qos is 0 */
    codec_slice topic;
    codec_slice properties;
    uint32_t size; /* of the payload */
    bool payload_complete;
    codec_slice payload; /* empty when not complete */
};

/* PUBACK, PUBREC, PUBREL, PUBCOMP */
struct codec_mqtt_ack {
    uint16_t packet_id;
    uint8_t reason; /* 5.0, 0 when left out */
    codec_slice properties;
};

/* SUBSCRIBE and UNSUBSCRIBE */
struct codec_mqtt_filters {
    uint16_t packet_id;
    codec_slice properties;
    codec_slice filters; /* SUBSCRIBE: with options; see codec_mqtt_filter_next */
    uint32_t count;
};

/* SUBACK and UNSUBACK */
struct codec_mqtt_codes {
    uint16_t packet_id;
    codec_slice properties;
    codec_slice codes; /* one byte a filter; UNSUBACK of 3.1.1: none */
};

/* DISCONNECT and AUTH */
struct codec_mqtt_reason {
    uint8_t reason; /* 5.0, 0 when left out */
    codec_slice properties;
};

/* With CODEC_ERROR. */
struct codec_mqtt_fault {
    enum codec_mqtt_type type; /* of the packet */
    enum codec_mqtt_field field;
    uint32_t value;
    codec_slice text;
};

struct codec_mqtt_event {
    enum codec_mqtt_type type;
    uint8_t version; /* by which it was read: 4 or 5 */
    uint64_t offset; /* of the packet's first byte; of PAYLOAD: of its own */
    uint32_t length; /* remaining length as told */
    size_t need;     /* with CODEC_MORE: bytes missing at least */
    struct codec_error error;
    union {
        struct codec_mqtt_connect connect;
        struct codec_mqtt_connack connack;
        struct codec_mqtt_publish publish;
        struct codec_mqtt_ack ack;
        struct codec_mqtt_filters filters;
        struct codec_mqtt_codes codes;
        struct codec_mqtt_reason reason;
        codec_slice payload;
        struct codec_mqtt_fault fault;
    };
};

/* Walk the list of a SUBSCRIBE (with_options) or UNSUBSCRIBE; false at its end, or where unchecked bytes are
 * none. */
struct codec_mqtt_filter {
    codec_slice filter;
    uint8_t qos;
    bool no_local, retain_as_published; /* 5.0 */
    uint8_t retain_handling;            /* 5.0 */
};
CODEC_API bool codec_mqtt_filter_next(codec_slice *filters, bool with_options,
                                      struct codec_mqtt_filter *filter);

/* Encodes one entry of the filter list of a SUBSCRIBE or UNSUBSCRIBE, and returns its size. Writes nothing if
 * that size exceeds cap. Returns 0 if codec_mqtt_filter_check refuses the entry. */
CODEC_API size_t codec_mqtt_filter_encode(const struct codec_mqtt_filter *filter, bool with_options,
                                          uint8_t *out, size_t cap);

/* --------------------------------------------------------------------------------------------------- parser
 */

enum codec_mqtt_side {
    CODEC_MQTT_FROM_ANY, /* all packets are taken, at any time */
    CODEC_MQTT_FROM_CLIENT,
    CODEC_MQTT_FROM_SERVER,
};

struct codec_mqtt {
    /* The caller's, to be set at any time between two calls. */
    uint32_t max_packet; /* bytes of a whole packet with its payload; default all that MQTT can say */
    uint8_t version;     /* 0: not known, read as 4. Set by a CONNECT that is read */
    bool accept_v5;      /* default true; false: a CONNECT of level 5 is CODEC_MQTT_BAD_LEVEL */
    /* Default false. true: a CONNECT may also be of MQTT 3.1 (name MQIsdp, level 3) or of a bridge (level 3
     * or 4 with CODEC_MQTT_BRIDGE set). Such a connection is read as version 4. */
    bool accept_legacy;
    /* The parser's. */
    enum codec_mqtt_side side;
    bool connected; /* a CONNECT was read */
    bool v31; /* it was of MQTT 3.1, where a repeated PUBREL, SUBSCRIBE or UNSUBSCRIBE has the DUP flag */
    uint32_t left; /* payload bytes that were neither reported nor taken */
    uint64_t offset;
    struct codec_error failure;
};

CODEC_API void codec_mqtt_init(struct codec_mqtt *parser, enum codec_mqtt_side side);

CODEC_API enum codec_rc codec_mqtt_next(struct codec_mqtt *parser, codec_slice *in,
                                        struct codec_mqtt_event *event);

/* Bytes of the payload that the caller may still take (0 outside a payload). */
CODEC_INLINE size_t codec_mqtt_payload_left(const struct codec_mqtt *p);

/* The caller took n bytes of the payload, from the front of *in or past the parser; at most payload_left.
 * When all are taken no PAYLOAD event follows. */
CODEC_API void codec_mqtt_payload_taken(struct codec_mqtt *p, size_t n);

/* Encodes the event and returns its size, but writes nothing if the size exceeds cap. Returns 0 if
 * codec_mqtt_check (refusal.h) refuses the event. Set `version` to 4 or 5; a CONNECT has its level instead.
 *
 *  - A payload that is not empty is always written. `size` must be its length, or 0 to use that length.
 *  - With an empty payload and without payload_complete, a PUBLISH is only its head. The caller then sends
 *    `size` bytes, which is also what a PAYLOAD event writes.
 *  - A user name, password or will is written if it is not empty, or if its has_ flag is set. To remove one
 *    from a parsed CONNECT, clear the flag and empty the field. Clearing only the flag is refused.
 *  - A reason code must pass codec_mqtt_reason_is_valid (mqtt_reason.h). A CONNACK that reports a failure has
 *    no session, and a response topic is not empty. The parser accepts packets that break these rules.
 *  - Version 4 omits properties, and reason codes outside CONNACK and SUBACK. An omitted code must not be a
 * failure. QoS 0 omits the packet id.
 *  - The encoder ignores a CONNECT's `flags` and a list's `count`. It does not check who may send a packet.
 */
CODEC_API size_t codec_mqtt_encode(const struct codec_mqtt_event *event, uint8_t *out, size_t cap);

/* "CONNECT" ...; "" when the type is not known. */
CODEC_API const char *codec_mqtt_type_name(enum codec_mqtt_type type);
CODEC_API const char *codec_mqtt_field_name(enum codec_mqtt_field field);
CODEC_API const char *codec_mqtt_error_text(int kind);

#ifndef CODEC_DECLARATIONS_ONLY

CODEC_INLINE size_t codec_mqtt_payload_left(const struct codec_mqtt *p)
{
    return p->left;
}

#endif

#ifdef __cplusplus
}
#endif

#endif
