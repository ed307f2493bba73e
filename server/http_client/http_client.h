/* http_client.h: HTTP/1.1 requests: http_fetch for the URL resolver and for OCSP responders, and http_call
 * for S3, its credentials and the keys of OIDC issuers. Both use libcurl.
 *
 * http_fetch blocks, so it runs in a job or before the loops start. The timeout covers the whole request with
 * its redirects, on the monotonic clock; only a name lookup can outlast it. Each request has a connection of
 * its own.
 *
 * Only status 200 is a success. Up to ten redirects are followed, but none from https to http. The URL's
 * credentials are sent as Basic authentication, and follow only a redirect that names no host.
 *
 * Tests: test_http_client */
#ifndef SERVER_HTTP_CLIENT_H
#define SERVER_HTTP_CLIENT_H

#include "net/tls.h"
#include "server/http_client/http_url.h"

#include <midge/memory.h>
#include <stdatomic.h>

enum { HTTP_ERROR_MAX = 240 };

struct http_request {
    struct env *env;
    const char *url;
    struct net_tls_context *tls; /* for https URLs; NULL trusts the system's authorities */
    struct http_proxies proxies;
    /* The content type of `body`, which is sent by POST. NULL makes the request a GET. */
    const char *content_type;
    slice body;
    int64_t timeout_ns;
    size_t max_body;              /* a longer response is an error */
    const atomic_bool *cancelled; /* another thread may set it to end the request; or NULL */
    /* The members from here on apply only to http_call. */
    const char *method;
    /* If above 0, timeout_ns limits only the connecting, and stall_ns limits each later pause in the
     * transfer. */
    int64_t stall_ns;
    /* Complete header lines. The client adds only Host, Content-Type, Content-Length and the credentials from
     * the URLs. */
    slice headers;
};

/* Returns the body of the response, followed by a NUL that `len` does not count. The caller frees it. Returns
 * NULL on failure, with a reason such as "404 Not Found" in `error`. The reason contains no credentials. */
uint8_t *http_fetch(const struct http_request *request, size_t *len, char error[HTTP_ERROR_MAX]);

/* A connection to one server that stays open between requests. One thread uses it at a time. */
struct http_connection;

struct http_connection *http_connection_new(void);
void http_connection_free(struct http_connection *); /* NULL is allowed */

struct http_response {
    unsigned status;
    struct codec_out body;            /* the caller frees body.ptr, also after a failure */
    char date[40], bucket_region[64]; /* the fields Date and x-amz-bucket-region, or empty */
    /* The Location header. A longer value is truncated to a length that the URL parser rejects. */
    char location[HTTP_URL_MAX + 1];
    bool is_from_google; /* The response has the request ID header of Google Cloud Storage. */
    bool is_broken;      /* The call has failed in the network, so the same request may succeed later. */
};

/* Sends one request, and blocks like http_fetch. Any status is a success, and no redirect is followed. The
 * request is sent a second time if the server has closed the idle connection, so it must be idempotent. */
bool http_call(struct http_connection *, const struct http_request *, struct http_response *,
               char error[HTTP_ERROR_MAX]);

#endif
