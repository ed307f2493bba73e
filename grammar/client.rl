/* client.rl: the lines that a client sends to a server (docs/spec/client-protocol.md, sections 4, 5, 7 and 8).
 *
 * Payloads are not part of the grammar: the line gives their length, and runtime/codec/client.c counts them off. */
#include "codec/client_line_private.h"

%%{
    machine client;
    include nats_common "nats_common.rl";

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

    # PUB is nearly all that a server receives, so its arguments have their own actions: each writes to a fixed place,
    # and the digits of a size are added up on the way. pub_args accepts the same lines as `args`.
    action begin_subject { ln->tok[0].at = (size_t)(p - base); argc = 1; p = codec_line_run(p, pe); }
    action end_subject   { ln->tok[0].end = (size_t)(p - base); }
    action begin_second  { ln->tok[1].at = (size_t)(p - base); argc = 2; }
    action end_second    { ln->tok[1].end = (size_t)(p - base); }
    action begin_third   { ln->tok[2].at = (size_t)(p - base); argc = 3; }
    action end_third     { ln->tok[2].end = (size_t)(p - base); }
    action first_digit   { number = (uint32_t)fc - '0'; }
    action next_digit    { number = number * 10 + ((uint32_t)fc - '0'); }
    action skip_word     { p = codec_line_run(p, pe); }

    number   = digit @first_digit ( digit @next_digit )*;
    word     = digit* ( arg_byte - digit ) @skip_word arg_byte*;
    subject  = arg_byte+ >begin_subject %end_subject;
    second   = ( number | word ) >begin_second %end_second;
    third    = ( number | word ) >begin_third %end_third;
    pub_args = ws* ( subject ( ws+ second ( ws+ third ( ws+ arg )* )? )? args_end | odd_start );

    # The valid ones among those lines. Their last action returns the event.
    action publish_crlf { PUBLISH(2, 1); }
    action publish_lf   { PUBLISH(2, 0); }
    action request_crlf { PUBLISH(3, 1); }
    action request_lf   { PUBLISH(3, 0); }
    valid_pub = ws* arg_byte+ ws+ (               digit+ ws* ( '\r\n' @publish_crlf | '\n' @publish_lf )
                                  | arg_byte+ ws+ digit+ ws* ( '\r\n' @request_crlf | '\n' @request_lf ) );

    line = 'pub'i     ws @v_pub     ( pub_args | valid_pub )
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

/* The line of a PUB, whose LF is at offset `lf`, is short enough, and its size has at most nine digits. */
static inline bool is_within_limits(const struct codec_client *parser, size_t lf, size_t argc)
{
    const struct codec_span *size = &parser->line.tok[argc - 1];
    return lf <= parser->max_control_line && size->end - size->at <= 9;
}

/* At the LF of a PUB with `count` arguments, after `cr` CRs: returns its event. A line that may be above a limit goes on
 * to `done`, like those of other verbs, and runtime/codec/client.c checks it. */
#define PUBLISH(count, cr)                                                                         \
    if (is_within_limits(parser, (size_t)(p - base), count)) {                                     \
        slice at_hand = slice_make(base, (size_t)(pe - base));                                     \
        slice text = slice_make(base + ln->tok[0].at, (size_t)(p - base) - (cr) - ln->tok[0].at);  \
        codec_client_fill_pub(ln, at_hand, ev, count, text, number);                               \
        return codec_client_leave_pub(parser, in, at_hand, ev, (size_t)(p - base) + 1, number);    \
    }

enum codec_rc codec_client_next(struct codec_client *parser, slice *in, struct codec_client_event *ev)
{
    if (parser->phase != CODEC_IN_LINE)
        return codec_client_outside_line(parser, in, ev);
    struct codec_line *ln = &parser->line;
    if (in->len == 0)
        return codec_client_line_stopped(parser, in, ev, CODEC_LINE_MORE);
    const uint8_t *base = in->ptr, *p = base, *pe = base + in->len;
    size_t argc = 0;
    uint32_t number = 0;
    int cs = client_start;
    if (!codec_line_is_new(ln)) {
        p += ln->pos;
        argc = ln->argc;
        number = ln->number;
        cs = ln->cs;
    }
    %% write exec;
    ln->pos = (size_t)(p - base);
    ln->argc = argc;
    ln->number = number;
    ln->cs = cs;
    return codec_client_line_stopped(parser, in, ev,
                                     cs >= client_first_final ? CODEC_LINE_DONE
                                     : cs == client_error     ? CODEC_LINE_BAD
                                                              : CODEC_LINE_MORE);
}
