/* address.h: reads "host:port" and port numbers (grammar/address.re).
 *
 * The functions are pure, take linear time, and may be called on any thread. Results point into the text. */
#ifndef BASE_ADDRESS_H
#define BASE_ADDRESS_H

#include <midge/slice.h>

/* Why Go's net.SplitHostPort would refuse a text, apart from its having no port at all. */
enum address_flaw {
    ADDRESS_OK,
    ADDRESS_TOO_MANY_COLONS,
    ADDRESS_UNCLOSED_BRACKET,
    ADDRESS_TEXT_AFTER_BRACKET,
    ADDRESS_STRAY_OPEN_BRACKET,
    ADDRESS_STRAY_CLOSE_BRACKET,
};

struct address {
    slice host; /* without the brackets around an IPv6 address */
    slice port; /* any text */
    bool has_port;
    enum address_flaw flaw;
};

/* Splits "host", "host:port", "[host]" or "[host]:port". A flawed text is split too, at its last colon,
 * because servers advertise IPv6 addresses without brackets. If it begins with a bracket but has no "]:port",
 * all of it is the host. */
struct address address_read(slice text);

/* Each syntax includes those before it. */
enum port_syntax {
    PORT_DIGITS,
    PORT_SIGNED,
    PORT_PADDED, /* white space may precede the sign */
};

/* Returns whether the text is a decimal number, and then sets *out. The caller checks the range: a number
 * that is too large gives INT64_MAX or -INT64_MAX. */
bool address_read_port(slice text, enum port_syntax syntax, int64_t *out);

#endif
