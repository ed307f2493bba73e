/* reader.c: collects whole messages for any of the parsers.
 *
 * The parser always looks at the current message from its first byte: in the caller's chunk of input, or in
 * the buffer once a chunk has ended inside the message. The buffer takes only bytes that surely belong to
 * that message, so it is empty again after each one and nothing is ever moved. A message whose payload came
 * later than its head is parsed once more when it is complete, so that one event has all of it. */
#include "codec/reader_private.h"

enum { WRONG_PROTOCOL = CODEC_READER_TOO_LARGE - 1 };

void codec_reader_start(struct codec_reader *r, const struct codec_reader_protocol *protocol, void *buffer,
                        size_t size)
{
    memset(r, 0, sizeof(*r));
    r->protocol = protocol;
    r->buffer = buffer;
    r->cap = size;
}

static enum codec_rc fail(struct codec_reader *r, int kind)
{
    r->error = (struct codec_error){kind, r->offset};
    return CODEC_ERROR;
}

/* Moves up to n bytes from the input to the buffer. */
static void move_to_buffer(struct codec_reader *r, slice *in, size_t n)
{
    slice bytes = slice_first(slice_first(*in, n), r->cap - r->held);
    if (bytes.len > 0)
        memcpy(r->buffer + r->held, bytes.ptr, bytes.len);
    r->held += bytes.len;
    *in = slice_from(*in, bytes.len);
}

/* Returns how many bytes of the input surely belong to the unfinished line. */
static size_t rest_of_line(slice in)
{
    const uint8_t *lf = memchr(in.ptr, '\n', in.len);
    return lf == NULL ? in.len : (size_t)(lf - in.ptr) + 1;
}

/* Advances the input past the parsed message, and resets the buffer. */
static enum codec_rc finish(struct codec_reader *r, slice *in)
{
    if (r->held == 0)
        *in = slice_from(*in, r->parsed);
    r->offset += r->parsed;
    r->held = r->parsed = 0;
    return CODEC_EVENT;
}

/* Yields the head of a message whose payload does not fit, or fails. */
static enum codec_rc too_large(struct codec_reader *r, slice *in, size_t payload)
{
    if (!r->skip_large)
        return fail(r, CODEC_READER_TOO_LARGE);
    r->protocol->payload_taken(r, payload);
    r->discard = payload;
    r->has_skipped = r->protocol->trailer > 0;
    r->offset += payload;
    return finish(r, in);
}

static enum codec_rc collect(struct codec_reader *r, slice *in, void *event)
{
    for (;;) {
        slice message = r->held > 0 ? slice_make(r->buffer, r->held) : slice_first(*in, r->cap);
        slice rest = slice_from(message, r->parsed);
        struct reader_step step = r->protocol->step(r, &rest, event);
        r->parsed = message.len - rest.len;
        switch (step.found) {
        case READER_MESSAGE:
            return finish(r, in);
        case READER_HEAD:
            if (step.size + r->protocol->trailer > r->cap - r->parsed)
                return too_large(r, in, step.size);
            break;
        case READER_PAYLOAD:
            if (r->has_skipped) {
                r->has_skipped = false;
                finish(r, in);
            } else {
                r->protocol->rewind(r);
                r->parsed = 0;
            }
            break;
        case READER_MORE:
            if (message.len == 0 && in->len == 0)
                return CODEC_MORE;
            if ((step.size > 0 ? step.size : 1) > r->cap - message.len)
                return fail(r, CODEC_READER_TOO_LARGE);
            if (r->held == 0)
                move_to_buffer(r, in, message.len);
            if (in->len == 0)
                return CODEC_MORE;
            move_to_buffer(r, in, step.size > 0 ? step.size : rest_of_line(*in));
            break;
        case READER_ERROR:
            return CODEC_ERROR;
        }
    }
}

enum codec_rc codec_reader_next(struct codec_reader *r, const struct codec_reader_protocol *protocol,
                                slice *in, void *event, struct codec_error *error)
{
    enum codec_rc rc = CODEC_ERROR;
    if (r->protocol != protocol) {
        fail(r, WRONG_PROTOCOL);
    } else if (r->error.kind == 0) {
        size_t dropped = slice_first(*in, r->discard).len;
        *in = slice_from(*in, dropped);
        r->discard -= dropped;
        rc = r->discard > 0 ? CODEC_MORE : collect(r, in, event);
    }
    if (rc == CODEC_ERROR)
        *error = r->error;
    return rc;
}

bool codec_reader_at_boundary(const struct codec_reader *r)
{
    return r->error.kind == 0 && r->held == 0 && r->discard == 0 && !r->has_skipped;
}

const char *codec_reader_error_text(const struct codec_reader *r)
{
    if (r->error.kind == WRONG_PROTOCOL)
        return "the reader was prepared for another protocol";
    if (r->error.kind != 0)
        return r->protocol->error_text(r->error.kind);
    return codec_reader_at_boundary(r) ? "no error" : "the input ends inside a message";
}
