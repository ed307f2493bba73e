/* A connection of a benchmark. It neither blocks nor copies the messages that it receives. */
#include "jetstream/config/document.h"
#include "server/commands/cli/bench/bench_private.h"

#include <stdlib.h>

enum { READ_SIZE = 256 << 10, MESSAGE_MAX = 128 << 20 };

static void put_event(struct codec_out *out, const struct codec_client_event *e)
{
    size_t size = codec_client_encode(e, NULL, 0);
    if (size == 0)
        cli_fail(CLI_FAILED, "a subject is not valid");
    codec_client_encode(e, codec_out_room(out, size), size);
}

void wire_open(struct wire *w)
{
    *w = (struct wire){.in = MUST_OUT, .out = MUST_OUT};
    slice early = connection_open_another(&w->socket);
    memcpy(codec_out_room(&w->in, early.len + 1), slice_ptr(early), early.len);
    w->in.len = early.len;
}

void wire_close(struct wire *w)
{
    cli_socket_close(&w->socket);
    free(w->in.ptr);
    free(w->out.ptr);
}

void wire_subscribe(struct wire *w, slice subject, slice queue)
{
    put_event(&w->out, &(struct codec_client_event){
                           .kind = CODEC_CLIENT_SUB,
                           .sub = {.subject = subject, .queue = queue, .sid = SLICE_LIT("1")}});
}

void wire_frame(struct codec_out *out, slice subject, slice reply, size_t header_size, slice message)
{
    put_event(out,
              &(struct codec_client_event){.kind = header_size > 0 ? CODEC_CLIENT_HPUB : CODEC_CLIENT_PUB,
                                           .pub = {.subject = subject,
                                                   .reply = reply,
                                                   .size = (uint32_t)message.len,
                                                   .hdr_size = (uint32_t)header_size,
                                                   .payload_complete = true,
                                                   .payload = message}});
}

void wire_ping(struct wire *w)
{
    put_event(&w->out, &(struct codec_client_event){.kind = CODEC_CLIENT_PING});
}

void wire_write(struct wire *w)
{
    while (w->written < w->out.len) {
        ssize_t n = cli_socket_try_write(&w->socket, slice_from(codec_out_slice(&w->out), w->written));
        if (n < 0)
            cli_fail(CLI_UNREACHABLE, "%s", w->socket.error);
        if (n == 0)
            return;
        w->written += (size_t)n;
    }
    w->out.len = w->written = 0;
}

/* Consumes the leading messages whose MSG line equals the last one's, without parsing them. */
static void consume_same_line_messages(struct wire *w, slice *in)
{
    const size_t line_len = w->line_len, size = line_len + w->last.size + 2;
    slice rest = *in;
    for (; line_len > 0 && rest.len >= size && memcmp(rest.ptr, w->line, line_len) == 0;
         rest = slice_make(rest.ptr + size, rest.len - size)) {
        w->messages++;
        if (w->on_message != NULL) {
            w->last.payload.ptr = rest.ptr + line_len;
            w->on_message(w, &w->last);
        }
    }
    *in = rest;
}

static void take_message(struct wire *w, const uint8_t *start, const struct codec_server_msg *m)
{
    size_t line_len = (size_t)(m->payload.ptr - start);
    w->line_len = m->reply.len == 0 && m->size > 0 && line_len <= sizeof w->line ? line_len : 0;
    memcpy(w->line, start, w->line_len);
    w->last = (struct codec_server_msg){.size = m->size, .hdr_size = m->hdr_size, .payload = m->payload};
    w->messages++;
    if (w->on_message != NULL)
        w->on_message(w, m);
}

/* Returns the bytes of an incomplete last event, which are parsed again later. */
static slice take_events(struct wire *w, slice in)
{
    struct codec_server parser;
    struct codec_server_event e;
    codec_server_init(&parser);
    for (;;) {
        consume_same_line_messages(w, &in);
        slice start = in;
        enum codec_rc rc = codec_server_next(&parser, &in, &e);
        bool is_message = rc == CODEC_EVENT && (e.kind == CODEC_SERVER_MSG || e.kind == CODEC_SERVER_HMSG);
        if (rc == CODEC_ERROR || (is_message && e.msg.size > MESSAGE_MAX))
            cli_fail(CLI_UNREACHABLE, "the peer does not speak the NATS client protocol");
        if (rc == CODEC_MORE || (is_message && !e.msg.payload_complete))
            return start;
        if (is_message)
            take_message(w, start.ptr, &e.msg);
        else if (e.kind == CODEC_SERVER_ERR)
            cli_fail(CLI_FAILED, "%.*s", CLI_S(e.text));
        else if (e.kind == CODEC_SERVER_PING)
            put_event(&w->out, &(struct codec_client_event){.kind = CODEC_CLIENT_PONG});
        w->pongs += e.kind == CODEC_SERVER_PONG;
    }
}

void wire_read(struct wire *w)
{
    do {
        size_t kept = w->in.len;
        ssize_t n = cli_socket_try_read(&w->socket, codec_out_room(&w->in, READ_SIZE), READ_SIZE);
        if (n < 0)
            cli_fail(CLI_UNREACHABLE, "%s", w->socket.error);
        slice rest = take_events(w, slice_make(w->in.ptr, kept + (size_t)n));
        memmove(w->in.ptr, slice_ptr(rest), rest.len);
        w->in.len = rest.len;
        if (n == 0)
            return;
    } while (w->socket.tls != NULL && net_tls_pending(w->socket.tls));
}
