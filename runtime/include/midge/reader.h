/* reader.h: assembles whole NATS and MQTT messages from bytes that arrive in pieces of any size.
 *
 *     static uint8_t buffer[1 << 20];
 *     struct codec_reader reader;
 *     codec_reader_for_server(&reader, buffer, sizeof(buffer));
 *     while ((n = read(fd, piece, sizeof(piece))) > 0) {
 *         codec_slice in = codec_slice_make(piece, n);
 *         while ((rc = codec_read_server(&reader, &in, &event)) == CODEC_EVENT)
 *             ...
 *         if (rc == CODEC_ERROR)
 *             return puts(codec_reader_error_text(&reader));
 *     }
 *
 * A reader allocates nothing. It reads a message that is whole in the piece without a copy, and collects any
 * other in the caller's buffer. A message comes with its payload, and there are no PAYLOAD events.
 *
 *  - CODEC_EVENT: *in has been advanced past the message. The event's slices point into the piece or the
 *    buffer. They are valid until the next read, provided that the piece is not overwritten.
 *  - CODEC_MORE: the reader has taken all of *in. The caller may reuse the piece.
 *  - CODEC_ERROR: the stream is malformed, and event->error has the protocol's kind and the offset. Or a
 *    message is larger than the buffer, however it arrived, and the kind is CODEC_READER_TOO_LARGE. Every
 *    later read fails alike, so close the connection.
 *
 * The buffer must hold a whole message as it is on the wire: for NATS, max_payload and a control line. It
 * must outlive the reader, and must not overlap a piece. One thread at a time may use a reader. */
#ifndef MIDGE_READER_H
#define MIDGE_READER_H

#include <midge/client.h>
#include <midge/mqtt.h>

#ifdef __cplusplus
extern "C" {
#endif

/* One direction of a connection. It needs no cleanup. */
struct codec_reader {
    /* The caller may change the parser's settings between two reads, such as parser.mqtt.max_packet. */
    union {
        struct codec_client client;
        struct codec_server server;
        struct codec_mqtt mqtt;
    } parser;
    /* Default false. If the caller sets it, a message that is too large only because of its payload is no
     * error. The reader yields it with payload_complete false and an empty payload, and discards the payload.
     */
    bool skip_large;
    struct codec_error error; /* for the caller to read: its kind is 0 until a read fails */
    /* The remaining members are private. */
    bool has_skipped; /* the CRLF of a skipped payload has not arrived */
    const struct codec_reader_protocol *protocol;
    uint8_t *buffer;
    size_t cap;
    size_t held;     /* bytes of the current message in the buffer */
    size_t parsed;   /* The bytes of the current message that the parser has consumed. */
    size_t discard;  /* bytes of a skipped payload that have not arrived */
    uint64_t offset; /* The offset of the current message in the stream. */
};

/* Prepares a reader of what a NATS client sends, as a server or a proxy needs. It accepts HPUB, and lines of
 * any length that fits the buffer. */
CODEC_API void codec_reader_for_client(struct codec_reader *reader, void *buffer, size_t size);

/* Prepares a reader of what a NATS server sends, as a client needs. */
CODEC_API void codec_reader_for_server(struct codec_reader *reader, void *buffer, size_t size);

/* Prepares a reader of the MQTT packets that `from` sends: a client reads CODEC_MQTT_FROM_SERVER. `version`
 * is 4 (for 3.1.1) or 5, as in the connection's CONNECT. A reader that sees that CONNECT can be given 0. */
CODEC_API void codec_reader_for_mqtt(struct codec_reader *reader, void *buffer, size_t size,
                                     enum codec_mqtt_side from, uint8_t version);

/* Each reads the next message, with a reader that was prepared for the same protocol. Any other reader fails.
 */
CODEC_API enum codec_rc codec_read_client(struct codec_reader *reader, codec_slice *in,
                                          struct codec_client_event *event);
CODEC_API enum codec_rc codec_read_server(struct codec_reader *reader, codec_slice *in,
                                          struct codec_server_event *event);
CODEC_API enum codec_rc codec_read_mqtt(struct codec_reader *reader, codec_slice *in,
                                        struct codec_mqtt_event *event);

/* Returns whether the reader is between two messages and has not failed, so that the stream may end here. */
CODEC_API bool codec_reader_at_boundary(const struct codec_reader *reader);

/* Returns a static sentence that says why the stream may not end here: the error of a read, or that a message
 * is incomplete. Returns "no error" at a boundary. */
CODEC_API const char *codec_reader_error_text(const struct codec_reader *reader);

#ifdef __cplusplus
}
#endif

#endif
