/* reader_server.c: the reader of what a NATS server sends. */
#include "codec/reader_private.h"

static struct reader_step step(struct codec_reader *r, slice *in, void *event)
{
    struct codec_server_event *e = event;
    enum codec_rc rc = codec_server_next(&r->parser.server, in, e);
    if (rc == CODEC_MORE)
        return (struct reader_step){READER_MORE, e->need};
    if (rc == CODEC_ERROR) {
        r->error = e->error;
        return (struct reader_step){READER_ERROR, 0};
    }
    if (r->parser.server.phase == CODEC_IN_PAYLOAD)
        return (struct reader_step){READER_HEAD, codec_server_payload_left(&r->parser.server)};
    return (struct reader_step){e->kind == CODEC_SERVER_PAYLOAD ? READER_PAYLOAD : READER_MESSAGE, 0};
}

static void rewind_parser(struct codec_reader *r)
{
    r->parser.server.line.offset = r->offset;
}

static void payload_taken(struct codec_reader *r, size_t n)
{
    codec_server_payload_taken(&r->parser.server, n);
}

static const struct codec_reader_protocol server_protocol = {step, rewind_parser, payload_taken,
                                                             codec_server_error_text, 2};

void codec_reader_for_server(struct codec_reader *r, void *buffer, size_t size)
{
    codec_reader_start(r, &server_protocol, buffer, size);
    codec_server_init(&r->parser.server);
    r->parser.server.max_line = UINT32_MAX;
}

enum codec_rc codec_read_server(struct codec_reader *r, slice *in, struct codec_server_event *event)
{
    return codec_reader_next(r, &server_protocol, in, event, &event->error);
}
