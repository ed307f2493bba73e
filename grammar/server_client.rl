/* server_client.rl: the lines that a server sends to a client (docs/spec/client-protocol.md 5.7).
 *
 * Payloads are not here: their length is known from the line, runtime/codec/server.c takes them. */
#include "codec/line_private.h"
#include "codec/message_line.h"

%%{
    machine server_client;
    include nats_common "nats_common.rl";
    variable cs ln->cs;

    action v_info { ln->verb = CODEC_SERVER_INFO; }
    action v_msg  { ln->verb = CODEC_SERVER_MSG; }
    action v_hmsg { ln->verb = CODEC_SERVER_HMSG; }
    action v_ping { ln->verb = CODEC_SERVER_PING; }
    action v_pong { ln->verb = CODEC_SERVER_PONG; }
    action v_ok   { ln->verb = CODEC_SERVER_OK; }
    action v_err  { ln->verb = CODEC_SERVER_ERR; }
    action done   { fbreak; }

    line = 'msg'i  ws @v_msg  args
         | 'hmsg'i ws @v_hmsg args
         | '-err'i ws @v_err  raw
         | 'info'i @v_info    raw
         | 'ping'i @v_ping    ignored
         | 'pong'i @v_pong    ignored
         | '+ok'i  @v_ok      ignored;

    main := line @done;
}%%

%% write data noentry;

enum codec_line_rc codec_server_scan(struct codec_line *ln, slice in)
{
    const uint8_t *base = slice_ptr(in), *p = base + ln->pos, *pe = base + in.len;
    size_t argc = ln->argc;
    if (codec_line_is_new(ln)) {
        %% write init;
    }
    %% write exec;
    ln->pos = (size_t)(p - base);
    ln->argc = argc;
    if (ln->cs >= server_client_first_final)
        return CODEC_LINE_DONE;
    return ln->cs == server_client_error ? CODEC_LINE_BAD : CODEC_LINE_MORE;
}

#if MESSAGE_MACHINES

%%{
    machine server_message;
    include message_common "message_common.rl";

    action msg   { ev->kind = CODEC_SERVER_MSG; }
    action hmsg  { ev->kind = CODEC_SERVER_HMSG; }
    action begin { mark = p; }
    action sid   { m->sid = slice_make(mark, (size_t)(p - mark)); }
    action done  { goto line_ends; }

    sid = word_byte @begin word_byte* ' ' @sid ' '*;

    main := ( 'MSG ' @msg subject sid reply? size | 'HMSG ' @hmsg subject sid reply? hdr_size size ) @done;
}%%

%% write data noentry noerror nofinal;

enum codec_rc codec_server_next(struct codec_server *parser, slice *in, struct codec_server_event *ev)
{
    if (parser->phase != CODEC_IN_LINE || !codec_line_is_new(&parser->line) || in->len == 0)
        return codec_server_next_general(parser, in, ev);
    struct codec_server_msg *m = &ev->msg;
    const uint8_t *p = in->ptr, *pe = p + in->len, *mark = p;
    size_t number = 0;
    int cs = server_message_start;
    MESSAGE_BEGIN(m);
    %% write exec;
    return codec_server_next_general(parser, in, ev);
line_ends:
    if (!MESSAGE_IS_WHOLE(m, in, parser->max_line))
        return codec_server_next_general(parser, in, ev);
    MESSAGE_END(m, in, &parser->line);
    return CODEC_EVENT;
}

#else

enum codec_rc codec_server_next(struct codec_server *parser, slice *in, struct codec_server_event *ev)
{
    return codec_server_next_general(parser, in, ev);
}

#endif
