/* client_advertise: what clients are told instead of where the server listens. */
#include "base/arena.h"
#include "base/address.h"
#include "server/config/options_read_private.h"
#include <limits.h>

static const char *const flaws[] = {
    [ADDRESS_TOO_MANY_COLONS] = "too many colons in address",
    [ADDRESS_UNCLOSED_BRACKET] = "missing ']' in address",
    [ADDRESS_TEXT_AFTER_BRACKET] = "missing port in address",
    [ADDRESS_STRAY_OPEN_BRACKET] = "unexpected '[' in address",
    [ADDRESS_STRAY_CLOSE_BRACKET] = "unexpected ']' in address",
};

const char *options_advertise(const struct options *o, int default_port, slice *host, int64_t *port)
{
    slice given = o->client_advertise;
    struct address a = address_read(given);
    if (a.flaw == ADDRESS_TEXT_AFTER_BRACKET && memchr(given.ptr, ':', given.len) == NULL) {
        const uint8_t *bracket = memchr(given.ptr, ']', given.len); /* Without a port, the rest is ignored. */
        a = address_read(slice_first(given, (size_t)(bracket - given.ptr) + 1));
    }
    slice text = opt_trim(a.port), error = SLICE_EMPTY;
    int64_t number = 0;
    *host = opt_trim(a.host);
    if (a.flaw != ADDRESS_OK)
        error = arena_printf(o->arena, "address %.*s: %s", OPT_S(o->client_advertise), flaws[a.flaw]);
    else if (a.has_port &&
             (!address_read_port(text, PORT_SIGNED, &number) || number < INT_MIN || number > INT_MAX))
        error = arena_printf(o->arena, "strconv.Atoi: parsing \"%.*s\": invalid syntax", OPT_S(text));
    *port = number == 0 || number == -1 ? default_port : number;
    return error.ptr == NULL ? NULL : (const char *)error.ptr;
}
