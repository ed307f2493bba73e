/* writer_nats.c: whole NATS messages, appended to an output. */
#include "codec/payload_rules.h"
#include "codec/writer_private.h"
#include <midge/headers.h>
#include <midge/subject.h>

static enum codec_refusal append_client(struct codec_out *out, const struct codec_client_event *event)
{
    size_t start = out->len, size = codec_client_encode(event, NULL, 0);
    if (size == 0)
        return codec_client_check(event);
    uint8_t *at = codec_out_room(out, size);
    if (at != NULL)
        codec_client_encode(event, at, size);
    return writer_finish(out, start, CODEC_ACCEPTED);
}

static enum codec_refusal append_server(struct codec_out *out, const struct codec_server_event *event)
{
    size_t start = out->len, size = codec_server_encode(event, NULL, 0);
    if (size == 0)
        return codec_server_check(event);
    uint8_t *at = codec_out_room(out, size);
    if (at != NULL)
        codec_server_encode(event, at, size);
    return writer_finish(out, start, CODEC_ACCEPTED);
}

enum codec_refusal codec_write_client(struct codec_out *out, const struct codec_client_event *event)
{
    if (event->kind != CODEC_CLIENT_PUB && event->kind != CODEC_CLIENT_HPUB)
        return event->kind == CODEC_CLIENT_PAYLOAD ? CODEC_REFUSED_KIND : append_client(out, event);
    if (payload_is_missing(event->pub.payload_complete, event->pub.payload, event->pub.size))
        return CODEC_REFUSED_NO_PAYLOAD;
    struct codec_client_event whole = *event;
    whole.pub.payload_complete = true;
    return append_client(out, &whole);
}

enum codec_refusal codec_write_server(struct codec_out *out, const struct codec_server_event *event)
{
    if (event->kind != CODEC_SERVER_MSG && event->kind != CODEC_SERVER_HMSG)
        return event->kind == CODEC_SERVER_PAYLOAD ? CODEC_REFUSED_KIND : append_server(out, event);
    if (payload_is_missing(event->msg.payload_complete, event->msg.payload, event->msg.size))
        return CODEC_REFUSED_NO_PAYLOAD;
    struct codec_server_event whole = *event;
    whole.msg.payload_complete = true;
    return append_server(out, &whole);
}

enum codec_refusal codec_write_ping(struct codec_out *out)
{
    return codec_write_client(out, &(struct codec_client_event){.kind = CODEC_CLIENT_PING});
}

enum codec_refusal codec_write_pong(struct codec_out *out)
{
    return codec_write_client(out, &(struct codec_client_event){.kind = CODEC_CLIENT_PONG});
}

enum codec_refusal codec_write_subscribe(struct codec_out *out, slice subject, slice queue, slice sid)
{
    const struct codec_client_event event = {.kind = CODEC_CLIENT_SUB,
                                             .sub = {.subject = subject, .queue = queue, .sid = sid}};
    return codec_subject_is_valid(subject) ? codec_write_client(out, &event) : CODEC_REFUSED_SUBJECT;
}

enum codec_refusal codec_write_unsubscribe(struct codec_out *out, slice sid, uint32_t max)
{
    const struct codec_client_event event = {.kind = CODEC_CLIENT_UNSUB, .unsub = {.sid = sid, .max = max}};
    return codec_write_client(out, &event);
}

static bool is_too_long(size_t hdr_size, slice body)
{
    return hdr_size > CODEC_MAX_SIZE || body.len > CODEC_MAX_SIZE - hdr_size;
}

static enum codec_refusal write_pub_line(struct codec_out *out, slice subject, slice reply, size_t hdr_size,
                                         slice body)
{
    const struct codec_client_event line = {.kind = hdr_size > 0 ? CODEC_CLIENT_HPUB : CODEC_CLIENT_PUB,
                                            .pub = {.subject = subject,
                                                    .reply = reply,
                                                    .hdr_size = (uint32_t)hdr_size,
                                                    .size = (uint32_t)(hdr_size + body.len)}};
    return is_too_long(hdr_size, body) ? CODEC_REFUSED_TOO_LONG : append_client(out, &line);
}

/* Appends the rest of a message whose line was written with the result `why`. */
static enum codec_refusal finish_message(struct codec_out *out, size_t start, enum codec_refusal why,
                                         slice block, slice body)
{
    if (why == CODEC_ACCEPTED) {
        codec_out_put(out, block);
        codec_out_put(out, body);
        codec_out_put(out, SLICE_LIT("\r\n"));
    }
    return writer_finish(out, start, why);
}

enum codec_refusal codec_write_pub(struct codec_out *out, const struct codec_client_pub *pub, slice block,
                                   slice body)
{
    size_t start = out->len;
    if (body.len == 0 && payload_is_missing(pub->payload_complete, pub->payload, pub->size))
        return CODEC_REFUSED_NO_PAYLOAD;
    if (block.len > 0 && !codec_headers_block_is_valid(block))
        return CODEC_REFUSED_HEADER_BLOCK;
    return finish_message(out, start, write_pub_line(out, pub->subject, pub->reply, block.len, body), block,
                          body);
}

enum codec_refusal codec_write_msg(struct codec_out *out, const struct codec_server_msg *msg, slice block,
                                   slice body)
{
    size_t start = out->len;
    if (body.len == 0 && payload_is_missing(msg->payload_complete, msg->payload, msg->size))
        return CODEC_REFUSED_NO_PAYLOAD;
    if (is_too_long(block.len, body))
        return CODEC_REFUSED_TOO_LONG;
    if (block.len > 0 && !codec_headers_block_is_valid(block))
        return CODEC_REFUSED_HEADER_BLOCK;
    const struct codec_server_event line = {.kind = block.len > 0 ? CODEC_SERVER_HMSG : CODEC_SERVER_MSG,
                                            .msg = {.subject = msg->subject,
                                                    .sid = msg->sid,
                                                    .reply = msg->reply,
                                                    .hdr_size = (uint32_t)block.len,
                                                    .size = (uint32_t)(block.len + body.len)}};
    return finish_message(out, start, append_server(out, &line), block, body);
}

/* The headers have been checked. No headers need no block. */
static void put_headers(struct codec_out *out, const struct codec_header *headers, size_t count)
{
    if (count == 0)
        return;
    codec_headers_begin(out, 0, SLICE_EMPTY);
    for (size_t i = 0; i < count; i++)
        codec_headers_field_unchecked(out, headers[i].name, headers[i].value);
    codec_headers_end(out);
}

enum codec_refusal codec_write_publish(struct codec_out *out, slice subject, slice reply,
                                       const struct codec_header *headers, size_t header_count, slice body)
{
    if (!codec_subject_is_valid(subject))
        return CODEC_REFUSED_SUBJECT;
    if (reply.len > 0 && !codec_subject_is_valid(reply))
        return CODEC_REFUSED_REPLY;
    for (size_t i = 0; i < header_count; i++) {
        if (!codec_headers_name_is_valid(headers[i].name))
            return CODEC_REFUSED_HEADER_NAME;
        if (!codec_headers_value_is_valid(headers[i].value))
            return CODEC_REFUSED_HEADER_VALUE;
    }
    struct codec_out block = codec_out_on(NULL, 0);
    put_headers(&block, headers, header_count);
    size_t start = out->len;
    enum codec_refusal why = write_pub_line(out, subject, reply, block.len, body);
    if (why == CODEC_ACCEPTED)
        put_headers(out, headers, header_count);
    return finish_message(out, start, why, SLICE_EMPTY, body);
}
