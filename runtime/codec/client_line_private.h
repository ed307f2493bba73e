/* codec/client_line_private.h: what the client's machine (grammar/client.rl) and its error handling and less
 * common lines (client.c) share. Private to the toolkit. `in` starts at the first byte of the message. */
#ifndef CODEC_CLIENT_LINE_PRIVATE_H
#define CODEC_CLIENT_LINE_PRIVATE_H

#include "codec/line_private.h"
#include <midge/client.h>

/* Continues a parser that is not in a line: it waits for a payload, or has failed. */
enum codec_rc codec_client_outside_line(struct codec_client *parser, slice *in,
                                        struct codec_client_event *ev);

/* Makes the event, the error or the request for more bytes out of a line where the machine has stopped. */
enum codec_rc codec_client_line_stopped(struct codec_client *parser, slice *in, struct codec_client_event *ev,
                                        enum codec_line_rc rc);

/* Consumes the line of a message, and its payload too if all of that has arrived. `at_hand` is the value of
 * *in, of which the line takes `line` bytes. */
static inline enum codec_rc codec_client_leave_pub(struct codec_client *parser, slice *in, slice at_hand,
                                                   struct codec_client_event *ev, size_t line, size_t size)
{
    struct codec_line *ln = &parser->line;
    const uint8_t *payload = at_hand.ptr + line;
    if (at_hand.len - line >= size + 2 && bytes_u16le(payload + size) == ('\r' | '\n' << 8)) {
        ev->pub.payload_complete = true;
        ev->pub.payload = slice_make(payload, size);
        line += size + 2;
    } else {
        ev->pub.payload_complete = false;
        ev->pub.payload = SLICE_EMPTY;
        parser->phase = CODEC_IN_PAYLOAD;
        parser->left = size;
    }
    ln->pos = line;
    codec_line_leave(ln, &at_hand);
    in->ptr = at_hand.ptr;
    in->len = at_hand.len;
    return CODEC_EVENT;
}

/* Fills the event of a valid PUB whose first `argc` arguments, 2 or 3, are in parser->line. */
static inline void codec_client_fill_pub(const struct codec_line *ln, slice in, struct codec_client_event *ev,
                                         size_t argc, slice text, uint32_t size)
{
    slice subject = codec_line_arg(ln, in, 0), size_text = codec_line_arg(ln, in, argc - 1);
    slice reply = argc == 3 ? codec_line_arg(ln, in, 1) : SLICE_EMPTY;
    struct codec_client_pub *pub = &ev->pub;
    ev->kind = CODEC_CLIENT_PUB;
    pub->line = text;
    pub->subject = subject;
    pub->has_reply = argc == 3;
    pub->reply = reply;
    pub->size_text = size_text;
    pub->hdr_text = SLICE_EMPTY;
    pub->size = size;
    pub->hdr_size = 0;
}

#endif
