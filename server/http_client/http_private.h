/* http_private.h: one HTTP request and its response, on the caller's thread.
 *
 * http_client.c follows redirects and runs transfers. http_options.c describes a request to libcurl, and
 * http_reply.c takes the response from it. */
#ifndef SERVER_HTTP_PRIVATE_H
#define SERVER_HTTP_PRIVATE_H

#include "net/tls_apply.h"
#include "server/http_client/http_client.h"
#include "server/http_client/libcurl.h"

enum { HTTP_NS_PER_MS = 1000000 };

/* The first request creates the members. */
struct http_connection {
    const struct libcurl *curl;
    CURLM *multi; /* owns the socket */
    CURL *easy;
    struct net_tls_context *system_tls;
    /* The TLS state of the latest handshakes with the proxy and with the server. */
    struct net_tls *proxy_tls, *server_tls;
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
    size_t framing_bytes; /* The bytes received since the last byte of the body, such as chunk headers. */
    int64_t length;       /* from Content-Length, or -1 */
    bool chunked;
    /* This module enforces Content-Length itself, because a blank precedes the field's colon, and libcurl
     * ignores such a field. */
    bool length_is_ours;
    bool complete; /* The caller has all that it needs, so a callback has ended the transfer. */
    char failure[HTTP_ERROR_MAX]; /* The first failure that this module has recorded, or an empty string. */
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
/* Returns whether the response is complete, given the code with which libcurl has ended. Otherwise records
 * the failure. */
bool http_check_result(struct http_transfer *, CURLcode);

#endif
