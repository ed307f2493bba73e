/* script.h: the text of a step in a script of fuzz_world.c, and how it becomes bytes on the wire.
 *
 * A mutation of raw traffic nearly always breaks a length field, and the server then closes the connection
 * before the interesting code runs. Scripts therefore leave lengths to the harness. These escapes exist:
 *
 *     ~XX    the byte with these two hexadecimal digits, in lower case
 *     ~R     the reply subject of the last message that this connection received with one
 *     ~D     the last "deliver_subject" that this connection saw in a JSON document
 *     ~K     the Sec-WebSocket-Accept value for the upgrade request that this connection received
 *     ~I     the ID of the first server
 *     ~J     in operator mode, the JWT of this connection's user
 *     ~F     4,096 bytes of filler
 *
 * In text protocols a line feed stands for CRLF. In MQTT a line feed stands for nothing, "(...)" is preceded
 * by its length in two bytes, and "[...]" by its length as a variable byte integer.
 *
 * The functions append to a buffer that the caller owns, and abort when allocation fails. */
#ifndef FUZZ_SCRIPT_H
#define FUZZ_SCRIPT_H

#include "store/format/bytes.h"

enum { SCRIPT_VALUE_MAX = 256 };

/* The values of the escapes, each NUL-terminated. */
struct script_values {
    char reply[SCRIPT_VALUE_MAX], deliver[SCRIPT_VALUE_MAX], accept[SCRIPT_VALUE_MAX];
    const char *server_id, *jwt;
};

/* Updates the values from bytes that the connection has received. */
void script_observe(struct script_values *values, slice received);

/* Appends the text with its escapes expanded. */
void script_expand(slice text, bool mqtt, const struct script_values *values, struct byte_buf *out);
/* Appends a message of any NATS protocol. The first line of `text` is its control line without the sizes, and
 * the rest is its payload. A payload that starts with "NATS/" has headers up to the first empty line. */
void script_message(slice text, const struct script_values *values, struct byte_buf *out);
/* Appends one binary WebSocket frame. */
void script_frame(slice payload, bool masked, bool compressed, struct byte_buf *out);

#endif
