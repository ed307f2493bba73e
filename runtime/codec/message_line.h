/* message_line.h: the macros that finish a message in the fast-path state machines of
 * grammar/message_common.rl. The header is not installed, and the macros change only their arguments.
 *
 * Tests: test_codec_message_line */
#ifndef CODEC_MESSAGE_LINE_H
#define CODEC_MESSAGE_LINE_H

#include "codec/line_private.h"
#include <midge/client.h>

/* Like codec_client_next and codec_server_next, without the fast-path machines. They parse any line, however
 * the input is split. */
enum codec_rc codec_client_next_general(struct codec_client *p, slice *in, struct codec_client_event *ev);
enum codec_rc codec_server_next_general(struct codec_server *p, slice *in, struct codec_server_event *ev);

/* A build for size has only the general machines. */
#ifdef __OPTIMIZE_SIZE__
#define MESSAGE_MACHINES 0
#else
#define MESSAGE_MACHINES 1
#endif

/* Resets the members of a struct codec_client_pub or codec_server_msg that a line need not have. */
#define MESSAGE_BEGIN(m) ((m)->reply = (m)->hdr_text = SLICE_EMPTY, (m)->hdr_size = 0)

/* Returns whether the general machine would accept the line, whose LF is at p, and whether its payload is at
 * hand. It uses the variables of message_common.rl. */
#define MESSAGE_IS_WHOLE(m, in, limit)                                         \
    (p - mark <= 9 + 1 && (m)->hdr_text.len <= 9 && (m)->hdr_size <= number && \
     (size_t)(p - (in)->ptr) <= (limit) && (size_t)(pe - p) > number + 2 &&    \
     bytes_u16le(p + 1 + number) == ('\r' | '\n' << 8))

/* Fills the remaining members of a whole message, and consumes it. */
#define MESSAGE_END(m, in, line_state)                                                \
    do {                                                                              \
        const uint8_t *end = p + 1 + number + 2;                                      \
        (m)->line = slice_make((m)->subject.ptr, (size_t)(p - 1 - (m)->subject.ptr)); \
        (m)->size_text = slice_make(mark, (size_t)(p - 1 - mark));                    \
        (m)->size = (uint32_t)number;                                                 \
        (m)->payload_complete = true;                                                 \
        (m)->payload = slice_make(p + 1, number);                                     \
        (line_state)->offset += (size_t)(end - (in)->ptr);                            \
        *(in) = slice_make(end, (size_t)(pe - end));                                  \
    } while (0)

#endif
