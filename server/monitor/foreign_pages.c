#include "server/monitor/foreign_pages.h"

#include "websocket/handshake.h"

static bool is_listed(const struct options *o, const struct websocket_origin *from, bool any_port)
{
    for (size_t i = 0; i < o->http_origins.count; i++) {
        struct websocket_origin listed;
        if (websocket_origin_read(o->http_origins.items[i], &listed) != NULL)
            continue;
        if (any_port)
            listed = (struct websocket_origin){from->scheme, listed.host, from->port};
        if (websocket_same_origin(from, &listed))
            return true;
    }
    return false;
}

static bool is_numeric_host(slice host)
{
    size_t i = 0;
    while (i < host.len && (host.ptr[i] == '.' || (host.ptr[i] >= '0' && host.ptr[i] <= '9')))
        i++;
    return i == host.len || memchr(host.ptr, ':', host.len) != NULL;
}

/* Returns whether the Host header suggests DNS rebinding, in which a site points its name at loopback so that
 * its page counts as same-origin. Such a page can forge proxy headers, but not the port in Host. */
static bool may_be_dns_rebinding(const struct options *o, const struct http_request *r)
{
    enum { HTTP_PORT = 80 };
    struct websocket_origin host;
    if (websocket_origin_of_host(r->host, false, &host) != NULL)
        return true;
    if (r->is_secure || (r->forwarded && host.port == HTTP_PORT && o->http_port != HTTP_PORT))
        return false;
    return !websocket_is_loopback(host.host) && !is_numeric_host(host.host) && !is_listed(o, &host, true);
}

const char *foreign_page_refusal_reason(const struct options *o, const struct http_request *r)
{
    struct websocket_origin from;
    /* A port with a password needs no check: other sites do not know it, and no response allows them to use
     * the browser's stored credentials. */
    const bool is_local_port = websocket_is_loopback(o->http_host);
    if ((!r->on_loopback && !is_local_port) || o->http_password.len > 0)
        return NULL;
    /* A cross-origin page cannot set proxy headers. So on a port that listens on all addresses, they show
     * that a proxy exposes the port on purpose. */
    if ((is_local_port || !r->forwarded) && !websocket_origin_is_local(r->origin) &&
        (websocket_origin_read(r->origin, &from) != NULL || !is_listed(o, &from, false)))
        return "a page of another site may not read a port on loopback: list its origin in http_origins";
    if (r->by_browser && may_be_dns_rebinding(o, r))
        return "a browser must call a port on loopback by a loopback name: list this one in http_origins";
    return NULL;
}
