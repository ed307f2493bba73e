/* http_client.h: one HTTP/1.1 request, for the URL resolver and for OCSP responders.
 *
 * http_fetch blocks, so it runs in a job or before the loops start. The timeout covers the whole request with
 * its redirects, on the monotonic clock; only a name lookup can outlast it. Each request has a connection of
 * its own.
 *
 * Only status 200 is a success. Up to ten redirects are followed, but none from https to http. The URL's
 * credentials are sent as Basic authentication, and follow only a redirect that names no host. */
#ifndef SERVER_HTTP_CLIENT_H
#define SERVER_HTTP_CLIENT_H

#include "net/tls.h"
#include "server/http/http_url.h"

enum { HTTP_ERROR_MAX = 240 };

struct http_request {
    struct env *env;
    const char *url;
    struct net_tls_context *tls; /* for https URLs; NULL trusts the system's authorities */
    struct http_proxies proxies;
    const char *content_type; /* of `body`, which is sent by POST; NULL makes a GET */
    slice body;
    int64_t timeout_ns;
    size_t max_body; /* a longer response is an error */
};

/* Returns the body of the response, followed by a NUL that `len` does not count. The caller frees it. Returns
 * NULL on failure, with a reason such as "404 Not Found" in `error`. The reason contains no credentials. */
uint8_t *http_fetch(const struct http_request *request, size_t *len, char error[HTTP_ERROR_MAX]);

#endif
