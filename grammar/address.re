/* address.re: a host with an optional port. */
#include "base/address.h"

/*!include:re2c "whole_text.inc" */

static enum address_flaw flaw_of(slice text)
{
    struct cursor in = {.text = text};
    /*!local:re2c
    plain    = byte \ [:[\]];
    no_colon = byte \ ":";
    no_open  = byte \ "[";
    closed   = "[" (byte \ "]")* "]";
    first    = no_colon \ "[";

    (plain* | "[" (plain | ":")* "]") (":" plain*)? end     { return ADDRESS_OK; }
    "[" (byte \ "]")* end                                   { return ADDRESS_UNCLOSED_BRACKET; }
    (closed | first no_colon*)? ":" no_colon* ":" byte* end { return ADDRESS_TOO_MANY_COLONS; }
    closed no_colon byte* end                               { return ADDRESS_TEXT_AFTER_BRACKET; }
    byte no_open* "[" byte* end                             { return ADDRESS_STRAY_OPEN_BRACKET; }
    *                                                       { return ADDRESS_STRAY_CLOSE_BRACKET; }
    */
}

struct address address_read(slice text)
{
    struct cursor in = {.text = text};
    size_t host = 0, host_end = text.len, port = UNSET;
    /*!stags:re2c format = "size_t @@ = UNSET;"; */
    /*!local:re2c
    last_part = ":" @port (byte \ ":")* end;

    "[" @host byte* @host_end "]" last_part   { goto done; }
    "[" @host byte* @host_end "]" end         { goto done; }
    ((byte \ "[") byte*)? @host_end last_part { goto done; }
    *                                         { goto done; }
    */
done:
    return (struct address){between(&in, host, host_end), slice_from(text, port), port != UNSET, flaw_of(text)};
}

bool address_read_port(slice text, enum port_syntax syntax, int64_t *out)
{
    struct cursor in = {.text = text};
    size_t sign, digits;
    /*!stags:re2c format = "size_t @@ = UNSET;"; */
    /*!local:re2c
    space* @sign [+-]? @digits digit+ end { goto done; }
    *                                     { return false; }
    */
done:
    if (syntax < (sign > 0 ? PORT_PADDED : digits > 0 ? PORT_SIGNED : PORT_DIGITS))
        return false;
    *out = text.ptr[sign] == '-' ? -number_at(&in, digits) : number_at(&in, digits);
    return true;
}
