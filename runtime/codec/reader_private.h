/* reader_private.h: between reader.c, which collects messages, and the protocols. Each protocol has its own
 * file, so that a program links only the parser that it uses. Not installed.
 *
 * Tests: test_codec_reader */
#ifndef CODEC_READER_PRIVATE_H
#define CODEC_READER_PRIVATE_H

#include <midge/reader.h>

/* What one call of a parser has found. */
enum reader_found {
    READER_MESSAGE, /* a whole message */
    READER_HEAD,    /* a message without its payload */
    READER_PAYLOAD, /* the payload after a head */
    READER_MORE,
    READER_ERROR,
};

struct reader_step {
    enum reader_found found;
    /* For READER_MORE, the least number of missing bytes, or 0 inside a line. For READER_HEAD, the payload's
     * size. */
    size_t size;
};

struct codec_reader_protocol {
    /* Calls the parser. After READER_ERROR, reader->error has the parser's error. */
    struct reader_step (*step)(struct codec_reader *reader, slice *in, void *event);
    /* Sets the offset of the parser, which is between two messages, back to reader->offset. */
    void (*rewind)(struct codec_reader *reader);
    void (*payload_taken)(struct codec_reader *reader, size_t n);
    const char *(*error_text)(int kind);
    size_t trailer; /* bytes after a payload */
};

/* Prepares everything but the parser. */
void codec_reader_start(struct codec_reader *reader, const struct codec_reader_protocol *protocol,
                        void *buffer, size_t size);

/* Reads the next message into the protocol's event, whose member `error` is given as well. */
enum codec_rc codec_reader_next(struct codec_reader *reader, const struct codec_reader_protocol *protocol,
                                slice *in, void *event, struct codec_error *error);

#endif
