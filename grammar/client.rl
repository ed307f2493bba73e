/* client.rl: the lines that a client sends to a server (docs/spec/client-protocol.md, sections 4, 5, 7 and 8).
 *
 * Payloads are not part of the grammar: the line gives their length, and runtime/codec/client.c counts them off. */
#include "codec/line_private.h"
#include "codec/message_line.h"

%%{
    machine client;
    include nats_common "nats_common.rl";
    variable cs ln->cs;

    action v_connect { ln->verb = CODEC_CLIENT_CONNECT; }
    action v_info    { ln->verb = CODEC_CLIENT_INFO; }
    action v_pub     { ln->verb = CODEC_CLIENT_PUB; }
    action v_hpub    { ln->verb = CODEC_CLIENT_HPUB; }
    action v_hmsg    { ln->verb = CODEC_CLIENT_HMSG; }
    action v_sub     { ln->verb = CODEC_CLIENT_SUB; }
    action v_unsub   { ln->verb = CODEC_CLIENT_UNSUB; }
    action v_ping    { ln->verb = CODEC_CLIENT_PING; }
    action v_pong    { ln->verb = CODEC_CLIENT_PONG; }
    action v_ok      { ln->verb = CODEC_CLIENT_OK; }
    action v_err     { ln->verb = CODEC_CLIENT_ERR; }
    action done    { fbreak; }

    line = 'pub'i     ws @v_pub     args
         | 'hpub'i    ws @v_hpub    args
         | 'sub'i     ws @v_sub     args
         | 'unsub'i   ws @v_unsub   args
         | 'hmsg'i    ws @v_hmsg    raw
         | '-err'i    ws @v_err     raw
         | 'connect'i @v_connect    raw
         | 'info'i    @v_info       raw
         | 'ping'i    @v_ping       ignored
         | 'pong'i    @v_pong       ignored
         | '+ok'i     @v_ok         ignored;

    main := line @done;
}%%

%% write data noentry;

enum codec_line_rc codec_client_scan(struct codec_line *ln, slice in)
{
    const uint8_t *base = slice_ptr(in), *p = base + ln->pos, *pe = base + in.len;
    size_t argc = ln->argc;
    if (codec_line_is_new(ln)) {
        %% write init;
    }
    %% write exec;
    ln->pos = (size_t)(p - base);
    ln->argc = argc;
    if (ln->cs >= client_first_final)
        return CODEC_LINE_DONE;
    return ln->cs == client_error ? CODEC_LINE_BAD : CODEC_LINE_MORE;
}

#if MESSAGE_MACHINES

%%{
    machine client_message;
    include message_common "message_common.rl";

    action pub   { ev->kind = CODEC_CLIENT_PUB; }
    action hpub  { ev->kind = CODEC_CLIENT_HPUB; if (!parser->headers) fbreak; }
    action done  { goto line_ends; }

    main := ( 'PUB ' @pub subject reply? size | 'HPUB ' @hpub subject reply? hdr_size size ) @done;
}%%

%% write data noentry noerror nofinal;

enum codec_rc codec_client_next(struct codec_client *parser, slice *in, struct codec_client_event *ev)
{
    if (parser->phase != CODEC_IN_LINE || !codec_line_is_new(&parser->line) || in->len == 0)
        return codec_client_next_general(parser, in, ev);
    struct codec_client_pub *m = &ev->pub;
    const uint8_t *p = in->ptr, *pe = p + in->len, *mark = p;
    size_t number = 0;
    int cs = client_message_start;
    MESSAGE_BEGIN(m);
    %% write exec;
    return codec_client_next_general(parser, in, ev);
line_ends:
    if (!MESSAGE_IS_WHOLE(m, in, parser->max_control_line))
        return codec_client_next_general(parser, in, ev);
    MESSAGE_END(m, in, &parser->line);
    return CODEC_EVENT;
}

#else

enum codec_rc codec_client_next(struct codec_client *parser, slice *in, struct codec_client_event *ev)
{
    return codec_client_next_general(parser, in, ev);
}

#endif
