#include "websocket/handshake.h"

#include "base/address.h"
#include "base/url.h"
#include "codec/bytes.h"

#include <arpa/inet.h>
#include <strings.h>

/* Parses "host" or "host:port" into `out`, and keeps the default port if the text has none. Returns NULL or
 * an error text. */
static const char *read_address(slice text, struct websocket_origin *out)
{
    const struct address a = address_read(text);
    int64_t port = out->port;
    if (a.flaw == ADDRESS_TOO_MANY_COLONS)
        return "too many colons in address";
    if (a.port.len > 0 && !address_read_port(a.port, PORT_DIGITS, &port))
        return "invalid port after host";
    out->host = a.host;
    out->port = port < UINT32_MAX ? (uint32_t)port : UINT32_MAX;
    return NULL;
}

const char *websocket_origin_read(slice text, struct websocket_origin *out)
{
    const struct url url = url_read(text, URL_REFERENCE);
    *out = (struct websocket_origin){.scheme = url.scheme};
    if (slice_starts(text, SLICE_LIT("/")))
        return NULL; /* A path has no host to compare. */
    if (!url_is_scheme(url.scheme))
        return "invalid URI for request";
    out->port = slice_eq_str(url.scheme, "https") ? 443 : 80;
    return read_address(url.address, out);
}

const char *websocket_origin_of_host(slice host, bool tls, struct websocket_origin *out)
{
    *out = tls ? (struct websocket_origin){.scheme = SLICE_LIT("https"), .port = 443}
               : (struct websocket_origin){.scheme = SLICE_LIT("http"), .port = 80};
    return read_address(host, out);
}

bool websocket_same_origin(const struct websocket_origin *a, const struct websocket_origin *b)
{
    return a->port == b->port && bytes_equal_folded(a->host, b->host) &&
           bytes_equal_folded(a->scheme, b->scheme);
}

bool websocket_origin_is_local(slice text)
{
    struct websocket_origin from;
    if (text.len == 0)
        return true;
    if (websocket_origin_read(text, &from) != NULL) /* Includes "null", which any page can send. */
        return false;
    return websocket_is_loopback(from.host) ||
           (from.scheme.len > 0 && !bytes_equal_folded(from.scheme, SLICE_LIT("http")) &&
            !bytes_equal_folded(from.scheme, SLICE_LIT("https")));
}

bool websocket_is_loopback(slice host)
{
    char text[INET6_ADDRSTRLEN];
    struct in_addr four;
    struct in6_addr six;
    if (host.len > strlen(".localhost") &&
        bytes_equal_folded(slice_from(host, host.len - strlen(".localhost")), SLICE_LIT(".localhost")))
        return true;
    if (host.len == 0 || host.len >= sizeof text || memchr(host.ptr, '\0', host.len) != NULL)
        return false;
    memcpy(text, host.ptr, host.len);
    text[host.len] = '\0';
    if (inet_pton(AF_INET, text, &four) == 1)
        return ntohl(four.s_addr) >> 24 == IN_LOOPBACKNET;
    if (inet_pton(AF_INET6, text, &six) == 1)
        return IN6_IS_ADDR_LOOPBACK(&six);
    return strcasecmp(text, "localhost") == 0;
}
