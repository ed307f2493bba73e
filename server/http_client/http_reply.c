/* Receives a response from libcurl within the request's limits, and turns libcurl's errors into texts for the
 * log. */
#include "base/errtext.h"
#include "net/http_head.h"
#include "server/http_client/http_private.h"

#include <stdarg.h>
#include <stdlib.h>
#include <strings.h>

bool http_fail(struct http_transfer *t, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (t->failure[0] == '\0')
        vsnprintf(t->failure, sizeof t->failure, format, args);
    va_end(args);
    return false;
}

/* ---- the head ---- */

static slice trimmed(slice text)
{
    while (text.len > 0 && text.ptr[0] <= ' ')
        text = slice_from(text, 1);
    while (text.len > 0 && text.ptr[text.len - 1] <= ' ')
        text.len--;
    return text;
}

/* Copies the value, as far as it fits, if the line is the field `name`. */
static bool read_field(slice line, const char *name, char *to, size_t size)
{
    slice rest = trimmed(slice_from(line, strlen(name)));
    if (rest.len == 0 || rest.ptr[0] != ':' || strncasecmp((const char *)line.ptr, name, strlen(name)) != 0)
        return false;
    slice value = trimmed(slice_from(rest, 1));
    snprintf(to, size, "%.*s", (int)value.len, (const char *)slice_ptr(value));
    return true;
}

/* Handles a status line, and discards the fields seen so far: those belong to an interim response or to the
 * reply to CONNECT. */
static void begin_head(struct http_transfer *t, slice line)
{
    slice status = slice_first(trimmed(slice_from(line, strlen("HTTP/1.1"))), sizeof t->status - 1);
    for (size_t i = 0; i < status.len; i++)
        t->status[i] = (char)(status.ptr[i] < ' ' || status.ptr[i] > '~' ? '?' : status.ptr[i]);
    t->status[status.len] = '\0';
    t->response->date[0] = t->response->bucket_region[0] = t->response->location[0] = '\0';
    t->length = -1;
    t->chunked = t->length_is_ours = false;
}

static void read_header_line(struct http_transfer *t, slice line)
{
    struct http_response *r = t->response;
    char text[24];
    (void)read_field(line, "Date", r->date, sizeof r->date);
    (void)read_field(line, "x-amz-bucket-region", r->bucket_region, sizeof r->bucket_region);
    r->is_from_google |= read_field(line, "x-guploader-uploadid", text, sizeof text);
    if (r->location[0] == '\0')
        (void)read_field(line, "Location", r->location, sizeof r->location);
    t->chunked |= read_field(line, "Transfer-Encoding", text, sizeof text);
    if (read_field(line, "Content-Length", text, sizeof text)) {
        t->length = strtoll(text, NULL, 10);
        t->length_is_ours = line.ptr[strlen("Content-Length")] != ':' && t->length >= 0;
    }
}

static void end_head(struct http_transfer *t)
{
    struct codec_out *body = &t->response->body;
    long status = 0; /* It stays 0 after the reply to CONNECT. */
    (void)t->connection->curl->easy_getinfo(t->connection->easy, CURLINFO_RESPONSE_CODE, &status);
    if (status < 200 && status != 101)
        return;
    t->response->status = (unsigned)status;
    t->length_is_ours &= !t->chunked;
    t->complete = (t->request->method == NULL && status != 200) || (t->length_is_ours && t->length == 0);
    /* Allocate the whole body now, because growing it would copy it. If this allocation fails, http_on_body
     * tries again. */
    if (!t->complete && t->length > 0 && (uint64_t)t->length <= t->request->max_body) {
        body->ptr = malloc((size_t)t->length);
        body->cap = body->ptr != NULL ? (size_t)t->length : 0;
    }
}

size_t http_on_header(char *bytes, size_t size, size_t count, void *ctx)
{
    struct http_transfer *t = ctx;
    slice line = slice_make(bytes, size * count);
    t->head_bytes += line.len;
    if (t->head_bytes > HTTP_HEAD_MAX)
        return http_fail(t, "invalid response: head longer than %d KiB", HTTP_HEAD_MAX >> 10);
    if (t->response->status != 0) /* The line belongs to a trailer. */
        return line.len;
    if (slice_starts(line, SLICE_LIT("HTTP/")))
        begin_head(t, line);
    else if (slice_eq_str(line, "\r\n") || slice_eq_str(line, "\n"))
        end_head(t);
    else
        read_header_line(t, line);
    return t->complete ? 0 : line.len;
}

/* ---- the body ---- */

size_t http_on_body(char *bytes, size_t size, size_t count, void *ctx)
{
    struct http_transfer *t = ctx;
    struct codec_out *body = &t->response->body;
    slice data = slice_make(bytes, size * count);
    if (t->response->status == 0)
        return http_fail(t, "invalid response: malformed head");
    t->framing_bytes = 0;
    t->complete = t->length_is_ours && body->len + data.len >= (uint64_t)t->length;
    if (t->complete)
        data.len = (size_t)t->length - body->len;
    if (data.len > t->request->max_body - body->len)
        return http_fail(t, "response too long");
    codec_out_put(body, data);
    if (!codec_out_ok(body))
        return http_fail(t, "out of memory");
    return t->complete ? 0 : data.len;
}

/* Limits the bytes that arrive between pieces of the body. libcurl would skip a chunk extension of any
 * length, and those bytes would count as progress. */
int http_on_traffic(CURL *, curl_infotype type, char *, size_t len, void *ctx)
{
    struct http_transfer *t = ctx;
    if (t->framing_bytes > 2 * (size_t)HTTP_HEAD_MAX)
        http_fail(t, "invalid response: line too long");
    t->framing_bytes += type == CURLINFO_DATA_IN ? len : 0;
    return 0;
}

/* ---- the outcome ---- */

static bool is_network_failure(CURLcode code)
{
    return code == CURLE_COULDNT_RESOLVE_HOST || code == CURLE_COULDNT_RESOLVE_PROXY ||
           code == CURLE_COULDNT_CONNECT || code == CURLE_SSL_CONNECT_ERROR ||
           code == CURLE_OPERATION_TIMEDOUT || code == CURLE_SEND_ERROR || code == CURLE_SEND_FAIL_REWIND ||
           code == CURLE_RECV_ERROR || code == CURLE_GOT_NOTHING || code == CURLE_PARTIAL_FILE ||
           code == CURLE_OK; /* The body has ended early. */
}

static bool record_curl_failure(struct http_transfer *t, CURLcode code)
{
    const struct http_connection *c = t->connection;
    const struct http_url *peer = t->proxy != NULL ? t->proxy : t->url;
    bool at_proxy = http_is_at_proxy(t), ipv6 = strchr(peer->host, ':') != NULL;
    const char *context = at_proxy ? "proxy: " : "";
    const char *refusal = net_tls_refusal(at_proxy ? c->proxy_tls : c->server_tls);
    const char *detail = t->curl_error[0] != '\0' ? t->curl_error : c->curl->easy_strerror(code);
    char text[ERRTEXT_MAX];
    long err = 0, tunnel = 0;
    (void)c->curl->easy_getinfo(c->easy, CURLINFO_OS_ERRNO, &err);
    (void)c->curl->easy_getinfo(c->easy, CURLINFO_HTTP_CONNECTCODE, &tunnel);
    t->response->is_broken = tunnel >= 300 ? tunnel >= 500 : refusal == NULL && is_network_failure(code);
    if (tunnel >= 300)
        return http_fail(t, "proxy CONNECT failed: %s", t->status);
    switch (code) {
    case CURLE_COULDNT_RESOLVE_HOST:
    case CURLE_COULDNT_RESOLVE_PROXY:
        return http_fail(t, "%slookup %s: no such host", context, peer->host);
    case CURLE_COULDNT_CONNECT:
        return http_fail(t, "%sdial tcp %s%s%s:%u: %s", context, ipv6 ? "[" : "", peer->host, ipv6 ? "]" : "",
                         peer->port, err != 0 ? errtext((int)-err, text) : detail);
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CONNECT_ERROR:
        return http_fail(t, "%s%s", context, refusal != NULL ? refusal : detail);
    case CURLE_OPERATION_TIMEDOUT:
        return http_fail(t, "timeout");
    case CURLE_OK:
    case CURLE_GOT_NOTHING:
    case CURLE_PARTIAL_FILE:
        return http_fail(t, "unexpected EOF");
    case CURLE_UNSUPPORTED_PROTOCOL:
    case CURLE_WEIRD_SERVER_REPLY:
        return http_fail(t, "invalid response: malformed head");
#if CURL_AT_LEAST_VERSION(8, 6, 0)
    case CURLE_TOO_LARGE:
        return http_fail(t, "invalid response: head longer than libcurl allows");
#endif
    /* The prefix is needed because callers treat a text that starts with a digit as an HTTP status. */
    default:
        return http_fail(t, "libcurl: %s", detail);
    }
}

bool http_check_result(struct http_transfer *t, CURLcode code)
{
    /* A server that refuses a request may reply and close before it has read the body. */
    bool refused_early = code == CURLE_SEND_ERROR && t->response->status >= 300;
    bool whole =
        t->complete || refused_early || (code == CURLE_OK && t->response->status != 0 && !t->length_is_ours);
    return t->failure[0] == '\0' && (whole || record_curl_failure(t, code));
}
