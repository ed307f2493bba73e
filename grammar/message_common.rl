/* message_common.rl: the usual line of a PUB, HPUB, MSG or HMSG, when all of it is at hand.
 *
 * Messages are nearly all that a connection carries, so their usual form has a machine of its own. It keeps no state
 * between calls and writes straight into the event. Whatever it does not accept, because the line is cut, unusual or
 * wrong, the protocol's general machine reads from the start. So it must accept only lines that the general machine
 * reads as the same event. Included by machines whose exec function has these in scope:
 *
 *     m                           the event's struct codec_client_pub or codec_server_msg
 *     const uint8_t *p, *pe       Ragel's own
 *     const uint8_t *mark         the first byte of the current argument
 *     size_t number               its value, if it is a number */
%%{
    machine message_common;
    alphtype unsigned char;

    action begin_word   { mark = p; p = codec_line_scan(p, pe); }
    action begin_number { mark = p; number = (size_t)fc - '0'; }
    action next_digit   { number = number * 10 + fc - '0'; }
    action subject      { m->subject = slice_make(mark, (size_t)(p - mark)); }
    action reply        { m->reply = slice_make(mark, (size_t)(p - mark)); }
    action hdr_size     { m->hdr_text = slice_make(mark, (size_t)(p - mark)); m->hdr_size = (uint32_t)number; }

    word_byte = 0x21..0xff;
    number    = digit @begin_number ( digit @next_digit )*;

    # A reply that begins with a digit would look like a size until the line ends.
    subject  = word_byte @begin_word word_byte* ' ' @subject ' '*;
    reply    = ( word_byte - digit ) @begin_word word_byte* ' ' @reply ' '*;
    hdr_size = number ' ' @hdr_size;
    size     = number '\r\n';
}%%
