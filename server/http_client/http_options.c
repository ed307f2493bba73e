/* Describes a request to libcurl. The server has parsed the URL and chosen the proxy, and it verifies
 * certificates by its own rules, so libcurl takes none of these from the environment. */
#include "delivery/delivery.h"
#include "net/http_head.h"
#include "server/http_client/http_private.h"

#include <stdlib.h>

enum {
    /* An older idle connection is not reused, because a router may have dropped its state without sending a
     * reset. */
    IDLE_MAX_S = 10,
    BULK_BUFFER = 256 << 10,
    URL_TEXT_MAX = HTTP_URL_MAX + HTTP_HOST_MAX + 32,
};

#define SET(t, option, value) \
    ((t)->connection->curl->easy_setopt((t)->connection->easy, option, value) == CURLE_OK)

/* ---- the connection ---- */

bool http_is_at_proxy(const struct http_transfer *t)
{
    long status = 0;
    (void)t->connection->curl->easy_getinfo(t->connection->easy, CURLINFO_HTTP_CONNECTCODE, &status);
    return t->proxy != NULL && status / 100 != 2;
}

static curl_socket_t open_socket(void *, curlsocktype, struct curl_sockaddr *address)
{
    return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

static CURLcode before_handshake(CURL *, void *ssl, void *ctx)
{
    struct http_transfer *t = ctx;
    struct http_connection *c = t->connection;
    char reason[HTTP_ERROR_MAX] = "";
    if (t->request->tls == NULL && c->system_tls == NULL)
        c->system_tls = net_tls_context_new(&(struct net_tls_config){.dials = true}, reason, sizeof reason);
    struct net_tls_context *settings = t->request->tls != NULL ? t->request->tls : c->system_tls;
    bool with_proxy = http_is_at_proxy(t) && t->proxy->tls;
    const char *host = with_proxy ? t->proxy->host : t->url->host;
    struct net_tls **session = with_proxy ? &c->proxy_tls : &c->server_tls;
    net_tls_free(*session);
    *session =
        settings != NULL ? net_tls_apply(settings, ssl, t->request->env, host, reason, sizeof reason) : NULL;
    return *session != NULL || http_fail(t, "%s", reason) ? CURLE_OK : CURLE_SSL_CONNECT_ERROR;
}

/* libcurl is set to require a verified peer but gets no CA certificates, so a handshake succeeds only through
 * net_tls_apply, which also checks the host name. The session cache is off, because a resumed session would
 * skip that check. */
static bool set_tls(struct http_transfer *t)
{
    const char *none = NULL;
    return SET(t, CURLOPT_SSL_CTX_FUNCTION, before_handshake) && SET(t, CURLOPT_SSL_CTX_DATA, t) &&
           SET(t, CURLOPT_CAINFO, none) && SET(t, CURLOPT_CAPATH, none) &&
           SET(t, CURLOPT_SSL_VERIFYHOST, 0L) && SET(t, CURLOPT_PROXY_CAINFO, none) &&
           SET(t, CURLOPT_PROXY_CAPATH, none) && SET(t, CURLOPT_PROXY_SSL_VERIFYHOST, 0L) &&
           SET(t, CURLOPT_SSL_SESSIONID_CACHE, 0L);
}

static void format_url(const struct http_url *url, uint16_t port, const char *target, char to[URL_TEXT_MAX])
{
    struct codec_out out = codec_out_on(to, URL_TEXT_MAX);
    codec_out_put(&out, slice_str(url->tls ? "https://" : "http://"));
    http_put_authority(&out, slice_str(url->host), port);
    codec_out_put(&out, slice_str(target));
    codec_out_byte(&out, '\0');
}

/* Makes libcurl end a transfer without waiting for a hung DNS lookup, whose thread cleans up later. libcurl
 * before 7.87 refuses the option, and waits. */
static void abandon_hung_lookups(struct http_transfer *t)
{
    enum { QUICK_EXIT = CURLOPTTYPE_LONG + 322 }; /* CURLOPT_QUICK_EXIT, which older headers lack */
    (void)SET(t, (CURLoption)QUICK_EXIT, 1L);
}

/* Sets the URL, the proxy and the connection options. The proxy and its exceptions are set even if empty, so
 * that libcurl reads no environment variables. */
static bool set_route(struct http_transfer *t)
{
    char url[URL_TEXT_MAX], proxy[URL_TEXT_MAX] = "";
    int64_t ms = (t->deadline - env_mono_ns(t->request->env)) / HTTP_NS_PER_MS;
    format_url(t->url, t->url->port_given ? t->url->port : 0, t->url->target, url);
    if (t->proxy != NULL)
        format_url(t->proxy, t->proxy->port, "", proxy);
    abandon_hung_lookups(t);
    return SET(t, CURLOPT_URL, url) && SET(t, CURLOPT_PATH_AS_IS, 1L) && SET(t, CURLOPT_PROXY, proxy) &&
           SET(t, CURLOPT_NOPROXY, "") && SET(t, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) &&
           SET(t, CURLOPT_OPENSOCKETFUNCTION, open_socket) && SET(t, CURLOPT_NOSIGNAL, 1L) &&
           SET(t, CURLOPT_CONNECTTIMEOUT_MS,
               (long)(ms < 1           ? 1
                      : ms > INT32_MAX ? INT32_MAX
                                       : ms)) &&
           SET(t, CURLOPT_DNS_CACHE_TIMEOUT, 0L) && SET(t, CURLOPT_MAXAGE_CONN, (long)IDLE_MAX_S);
}

/* ---- the request ---- */

/* Appends each line to the list, and frees the lines. */
static bool append_header_lines(const struct libcurl *curl, struct codec_out *lines, struct curl_slist **list)
{
    codec_out_byte(lines, '\0');
    bool ok = true;
    for (char *line = (char *)lines->ptr, *end; ok && (end = strstr(line, "\r\n")) != NULL; line = end + 2) {
        *end = '\0';
        struct curl_slist *longer = curl->slist_append(*list, line);
        ok = longer != NULL;
        *list = ok ? longer : *list;
    }
    free(lines->ptr);
    return ok;
}

/* A name without a value keeps libcurl from adding that header, which S3's signature would not cover. */
static bool set_headers(struct http_transfer *t)
{
    const struct http_request *r = t->request;
    struct codec_out out = MUST_OUT;
    codec_out_put(&out, SLICE_LIT("Host: "));
    http_put_authority(&out, slice_str(t->url->host), t->url->port_given ? t->url->port : 0);
    codec_out_put(&out, SLICE_LIT("\r\nAccept:\r\nExpect:\r\n"));
    codec_out_put(&out,
                  r->method != NULL
                      ? r->headers
                      : SLICE_LIT("User-Agent: midge\r\nAccept-Encoding: identity\r\nConnection: close\r\n"));
    if (t->url->has_login)
        http_put_basic(&out, "Authorization", http_url_user(t->url), http_url_password(t->url));
    if (t->has_body) {
        codec_out_put(&out, SLICE_LIT("Content-Type: "));
        codec_out_put(&out, slice_str(r->content_type));
        codec_out_put(&out, SLICE_LIT("\r\n"));
    }
    return append_header_lines(t->connection->curl, &out, &t->headers) &&
           SET(t, CURLOPT_HTTPHEADER, t->headers);
}

static bool set_proxy_headers(struct http_transfer *t)
{
    struct codec_out out = MUST_OUT;
    codec_out_put(&out, SLICE_LIT("Proxy-Connection:\r\n"));
    if (t->proxy->has_login)
        http_put_basic(&out, "Proxy-Authorization", http_url_user(t->proxy), http_url_password(t->proxy));
    return append_header_lines(t->connection->curl, &out, &t->proxy_headers) &&
           SET(t, CURLOPT_HEADEROPT, (long)CURLHEADER_SEPARATE) &&
           SET(t, CURLOPT_PROXYHEADER, t->proxy_headers);
}

static bool set_body(struct http_transfer *t)
{
    slice body = t->request->body;
    return SET(t, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)body.len) &&
           SET(t, CURLOPT_POSTFIELDS, slice_ptr(body)) &&
           (body.len < BULK_BUFFER || SET(t, CURLOPT_UPLOAD_BUFFERSIZE, (long)BULK_BUFFER));
}

static bool set_response_callbacks(struct http_transfer *t)
{
    return SET(t, CURLOPT_HEADERFUNCTION, http_on_header) && SET(t, CURLOPT_HEADERDATA, t) &&
           SET(t, CURLOPT_WRITEFUNCTION, http_on_body) && SET(t, CURLOPT_WRITEDATA, t) &&
           SET(t, CURLOPT_DEBUGFUNCTION, http_on_traffic) && SET(t, CURLOPT_DEBUGDATA, t) &&
           SET(t, CURLOPT_VERBOSE, 1L) && SET(t, CURLOPT_ERRORBUFFER, t->curl_error) &&
           (t->request->method == NULL || SET(t, CURLOPT_BUFFERSIZE, (long)BULK_BUFFER));
}

bool http_set_options(struct http_transfer *t)
{
    bool ok = set_route(t) && set_tls(t) && set_headers(t) && (t->proxy == NULL || set_proxy_headers(t)) &&
              (!t->has_body || set_body(t)) && SET(t, CURLOPT_CUSTOMREQUEST, t->request->method) &&
              set_response_callbacks(t);
    return ok || http_fail(t, "libcurl lacks a feature, or is out of memory");
}
