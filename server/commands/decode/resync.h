/* resync.h: finds the next message in bytes that may begin inside one, because a capture started late or lost
 * packets.
 *
 * A position qualifies when the protocol's own parser reads several plausible messages from there on. The
 * answer does not depend on how the bytes were cut into chunks. It is still a guess: a payload that itself
 * contains protocol lines can pass for messages. The functions are pure and allocate nothing.
 *
 * Tests: test_resync, test_decode */
#ifndef DECODE_RESYNC_H
#define DECODE_RESYNC_H

#include <midge/wire.h>

/* A position is decided on at most this many bytes after it, which bounds what the caller has to keep. */
#define RESYNC_WINDOW (4u << 20)

/* What the caller knows about the stream. A successful search fills in `protocol` and `from`. */
struct resync {
    enum codec_protocol protocol; /* CODEC_NO_PROTOCOL: any */
    int from;                     /* an enum codec_direction, or -1 for either */
    uint8_t mqtt_version;         /* 4, 5, or 0 for either */
    bool at_packet;               /* the first byte starts a TCP segment, so one message is enough there */
    bool at_line;                 /* the byte before the first is an LF */
    bool final;                   /* no more bytes will follow */
};

/* Returns true if a message begins at bytes[*skip]. Otherwise none begins in the first *skip bytes, and the
 * rest needs more bytes after it. */
bool resync_find(struct resync *r, slice bytes, size_t *skip);

/* Returns true for the events that the NATS dialects and both sides share: PING, PONG and +OK. */
bool resync_is_neutral(const struct codec_event *e);

/* Guesses the version of an MQTT stream from its next packet. Returns 4 or 5, 0 if the packet does not tell,
 * or -1 if more bytes are needed. A PUBLISH of 3.1.1 whose payload starts with a zero byte looks like 5. */
int resync_mqtt_version(const struct codec_mqtt *parser, slice bytes);

#endif
