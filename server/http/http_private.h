/* http_private.h: one HTTP request and its response, on the caller's thread.
 *
 * http_client.c follows redirects and runs transfers. http_options.c describes a request to libcurl, and
 * http_reply.c takes the response from it. */
#ifndef SERVER_HTTP_PRIVATE_H
#define SERVER_HTTP_PRIVATE_H

#include "net/tls_apply.h"
#include "server/http/http_client.h"
#include "server/http/libcurl.h"

enum { HTTP_NS_PER_MS = 1000000 };

/* The first request creates the members. */
struct http_connection {
    const struct libcurl *curl;
    CURLM *multi; /* owns the socket */
    CURL *easy;
    struct net_tls_context *system_tls;
    struct net_tls *proxy_tls, *server_tls; /* of the latest handshakes */
};

struct http_transfer {
    struct http_connection *connection;
    const struct http_request *request;
    const struct http_url *url, *proxy; /* NULL: no proxy */
    bool has_body;
    int64_t deadline;
    struct http_response *response;
    struct curl_slist *headers, *proxy_headers;
    /* The latest status, such as "404 Not Found". It can be the proxy's reply to CONNECT. */
    char status[HTTP_ERROR_MAX];
    size_t head_bytes;
    size_t framing_bytes; /* received since the last byte of the body */
    int64_t length;       /* from Content-Length, or -1 */
    bool chunked;
    /* A blank precedes the colon of Content-Length. libcurl ignores such a field. */
    bool length_is_ours;
    bool complete; /* The caller has all that it needs, so a callback has ended the transfer. */
    char failure[HTTP_ERROR_MAX]; /* the first one that this module has found, or empty */
    char curl_error[CURL_ERROR_SIZE];
};

/* Records a failure unless there is an earlier one. Returns false. */
__attribute__((format(printf, 2, 3))) bool http_fail(struct http_transfer *, const char *format, ...);

/* Sets all options of the connection's handle. The caller frees both header lists, also after a failure. */
bool http_set_options(struct http_transfer *);
/* Returns whether the peer of the current step is the proxy: there is one, and it has opened no tunnel. */
bool http_is_at_proxy(const struct http_transfer *);

/* The callbacks of libcurl. Their last argument is the transfer. */
size_t http_on_header(char *bytes, size_t size, size_t count, void *ctx);
size_t http_on_body(char *bytes, size_t size, size_t count, void *ctx);
int http_on_traffic(CURL *, curl_infotype, char *bytes, size_t len, void *ctx);
/* Returns whether the response is whole after libcurl has ended with this code. Otherwise records why not. */
bool http_conclude(struct http_transfer *, CURLcode);

#endif
