/* reader_client.c: the reader of what a NATS client sends. */
#include "codec/reader_private.h"

static struct reader_step step(struct codec_reader *r, slice *in, void *event)
{
    struct codec_client_event *e = event;
    enum codec_rc rc = codec_client_next(&r->parser.client, in, e);
    if (rc == CODEC_MORE)
        return (struct reader_step){READER_MORE, e->need};
    if (rc == CODEC_ERROR) {
        r->error = e->error;
        return (struct reader_step){READER_ERROR, 0};
    }
    if (r->parser.client.phase == CODEC_IN_PAYLOAD)
        return (struct reader_step){READER_HEAD, codec_client_payload_left(&r->parser.client)};
    return (struct reader_step){e->kind == CODEC_CLIENT_PAYLOAD ? READER_PAYLOAD : READER_MESSAGE, 0};
}

static void rewind_parser(struct codec_reader *r)
{
    r->parser.client.line.offset = r->offset;
}

static void payload_taken(struct codec_reader *r, size_t n)
{
    codec_client_payload_taken(&r->parser.client, n);
}

static const struct codec_reader_protocol client_protocol = {step, rewind_parser, payload_taken,
                                                             codec_client_error_text, 2};

void codec_reader_for_client(struct codec_reader *r, void *buffer, size_t size)
{
    codec_reader_start(r, &client_protocol, buffer, size);
    codec_client_init(&r->parser.client);
    r->parser.client.headers = true;
    r->parser.client.max_control_line = UINT32_MAX;
}

enum codec_rc codec_read_client(struct codec_reader *r, slice *in, struct codec_client_event *event)
{
    return codec_reader_next(r, &client_protocol, in, event, &event->error);
}
