/* fault.h: translates an error of the MQTT parser into the Go server's log text and an MQTT 5 reason code.
 * The functions are pure and may run on any thread. */
#ifndef MQTT_FAULT_H
#define MQTT_FAULT_H

#include <midge/mqtt.h>

#define MQTT_FAULT_MAX 1024

/* Reason codes of MQTT 5. */
enum mqtt_reason {
    MQTT_OK = 0x00,
    MQTT_WITH_WILL = 0x04,
    MQTT_NO_SUBSCRIPTION = 0x11,
    MQTT_CONTINUE_AUTH = 0x18,
    MQTT_REAUTHENTICATE = 0x19, /* in AUTH: a connected client starts reauthentication */
    MQTT_UNSPECIFIED = 0x80,
    MQTT_MALFORMED = 0x81,
    MQTT_PROTOCOL_ERROR = 0x82,
    MQTT_NOT_ACCEPTED = 0x83, /* The packet is valid, but this server cannot take it. */
    MQTT_BAD_VERSION = 0x84,
    MQTT_BAD_CLIENT_ID = 0x85,
    MQTT_BAD_USER = 0x86,
    MQTT_NOT_AUTHORIZED = 0x87,
    MQTT_UNAVAILABLE = 0x88,
    MQTT_BUSY = 0x89,
    MQTT_SHUTTING_DOWN = 0x8b,
    MQTT_BAD_AUTH_METHOD = 0x8c,
    MQTT_KEEP_ALIVE = 0x8d,
    MQTT_TAKEN_OVER = 0x8e,
    MQTT_BAD_FILTER = 0x8f,
    MQTT_BAD_TOPIC = 0x90,
    MQTT_NO_SUCH_ID = 0x92,
    MQTT_BAD_ALIAS = 0x94,
    MQTT_TOO_LARGE = 0x95,
    MQTT_QUOTA = 0x97,
    MQTT_BY_OPERATOR = 0x98,
    MQTT_QOS = 0x9b,
    MQTT_USE_ANOTHER = 0x9c,
};

/* Writes the NUL-terminated log text for the parser error in `ev`, and returns its reason code. */
enum mqtt_reason mqtt_fault(const struct codec_mqtt_event *ev, char text[MQTT_FAULT_MAX]);

/* Returns the MQTT 3.1.1 CONNACK return code for a failure. 0 means that there is none, and the server closes
 * the connection without a CONNACK. */
uint8_t mqtt_return_code(enum mqtt_reason reason);

/* Writes `before` and then the first 200 bytes of `bytes`, quoted and escaped for the log. */
void mqtt_quoted(char text[MQTT_FAULT_MAX], const char *before, slice bytes);

#endif
