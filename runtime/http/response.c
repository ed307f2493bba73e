/* Writes HTTP responses. */
#include "base/duration.h"
#include "base/time_text.h"
#include "http/http_private.h"

#include <inttypes.h>
#include <midge/json.h>
#include <stdio.h>

/* Returns an empty phrase for an unknown status, which a service may choose. HTTP allows that. */
static const char *reason_phrase(int status)
{
    static const struct {
        int status;
        const char *text;
    } phrases[] = {{200, "OK"},
                   {202, "Accepted"},
                   {400, "Bad Request"},
                   {401, "Unauthorized"},
                   {403, "Forbidden"},
                   {404, "Not Found"},
                   {408, "Request Timeout"},
                   {409, "Conflict"},
                   {413, "Content Too Large"},
                   {414, "URI Too Long"},
                   {415, "Unsupported Media Type"},
                   {429, "Too Many Requests"},
                   {431, "Request Header Fields Too Large"},
                   {502, "Bad Gateway"},
                   {503, "Service Unavailable"},
                   {504, "Gateway Timeout"}};
    for (size_t i = 0; i < countof(phrases); i++) {
        if (phrases[i].status == status)
            return phrases[i].text;
    }
    return "";
}

#define RESPONSE_START "HTTP/1.1 "

bool http_probe_peer_with_next_byte(struct client *c)
{
    const slice next = slice_first(slice_from(SLICE_LIT(RESPONSE_START), http_of(c)->probed), 1);
    if (next.len > 0)
        net_conn_send(&c->conn, next);
    http_of(c)->probed += next.len;
    return next.len > 0;
}

void http_write_response(struct client *c, const struct http_response *r)
{
    const struct http_request *request = &http_of(c)->request;
    const bool is_empty = request->wants_no_body && r->status < 300;
    char head[512], date[TIME_TEXT_MAX], retry[48] = "";
    time_text_http(env_wall_ns(c->host->env), date);
    if (r->status == 429 || r->status == 503)
        snprintf(retry, sizeof retry, "Retry-After: %" PRId64 "\r\n", r->retry_ns / NS_PER_SECOND + 1);
    /* A service controls a reply's body, so browsers must not run it as a page of the console's origin. */
    const int n =
        snprintf(head, sizeof head, RESPONSE_START "%d %s\r\nDate: %s\r\nContent-Length: %zu\r\n%s%s%s%s%s",
                 r->status, reason_phrase(r->status), date, is_empty ? 0 : r->body.len, retry,
                 r->status == 401 ? "WWW-Authenticate: Basic realm=\"nats\", charset=\"UTF-8\"\r\n" : "",
                 r->closes                ? "Connection: close\r\n"
                 : request->is_version_10 ? "Connection: keep-alive\r\n"
                                          : "",
                 request->mode == HTTP_REQUEST
                     ? "X-Content-Type-Options: nosniff\r\nContent-Security-Policy: sandbox\r\n"
                     : "",
                 is_empty ? "\r\n" : "Content-Type: ");
    net_conn_send(&c->conn, slice_from(slice_make(head, (size_t)n), http_of(c)->probed));
    http_of(c)->probed = 0;
    if (is_empty)
        return;
    net_conn_send(&c->conn, r->type.len > 0 ? r->type : SLICE_LIT("application/json"));
    net_conn_send(&c->conn, SLICE_LIT("\r\n\r\n"));
    if (r->body.len > 0)
        net_conn_send(&c->conn, r->body);
}

void http_write_error(struct client *c, struct http_response r, const char *cause)
{
    char text[HTTP_CAUSE_MAX * sizeof "\\u0000" + 64];
    struct codec_out out = codec_out_on(text, sizeof text);
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_key(&w, SLICE_LIT("error"));
    codec_json_object(&w);
    codec_json_put_int(&w, "code", r.status);
    codec_json_put_string(&w, "description", slice_first(slice_str(cause), HTTP_CAUSE_MAX));
    codec_json_object_end(&w);
    codec_json_object_end(&w);
    codec_out_byte(&out, '\n');
    r.body = codec_out_slice(&out);
    http_write_response(c, &r);
}
