#include "net/http_head.h"

#include <midge/base64.h>
#include <stdio.h>
#include <strings.h>

/* ---- requests ---- */

void http_put_authority(struct codec_out *out, slice host, uint16_t port)
{
    bool ipv6 = host.len > 0 && memchr(host.ptr, ':', host.len) != NULL;
    char number[sizeof ":65535"] = "";
    if (port != 0)
        snprintf(number, sizeof number, ":%u", port);
    codec_out_put(out, slice_str(ipv6 ? "[" : ""));
    codec_out_put(out, host);
    codec_out_put(out, slice_str(ipv6 ? "]" : ""));
    codec_out_put(out, slice_str(number));
}

void http_put_basic(struct codec_out *out, const char *name, slice user, slice password)
{
    size_t total = user.len + 1 + password.len;
    codec_out_put(out, slice_str(name));
    codec_out_put(out, SLICE_LIT(": Basic "));
    for (size_t at = 0; at < total;) {
        uint8_t plain[3], encoded[4];
        size_t n = 0;
        for (; n < sizeof plain && at < total; n++, at++)
            plain[n] = at < user.len ? user.ptr[at] : at == user.len ? ':' : password.ptr[at - user.len - 1];
        codec_base64_encode(slice_make(plain, n), CODEC_BASE64_STD, encoded);
        codec_out_put(out, slice_make(encoded, sizeof encoded));
    }
    codec_out_put(out, SLICE_LIT("\r\n"));
}

void http_put_connect(struct codec_out *out, slice host, uint16_t port, slice user, slice password)
{
    codec_out_put(out, SLICE_LIT("CONNECT "));
    http_put_authority(out, host, port);
    codec_out_put(out, SLICE_LIT(" HTTP/1.1\r\nHost: "));
    http_put_authority(out, host, port);
    codec_out_put(out, SLICE_LIT("\r\nUser-Agent: Go-http-client/1.1\r\n"));
    if (user.len > 0)
        http_put_basic(out, "Proxy-Authorization", user, password);
    codec_out_put(out, SLICE_LIT("\r\n"));
}

/* ---- responses ---- */

void http_head_init(struct http_head *h)
{
    *h = (struct http_head){0};
    codec_http_init(&h->parser, CODEC_HTTP_RESPONSES);
}

static enum http_head_rc invalid(struct http_head *h, int kind)
{
    h->error = codec_http_error_text(kind);
    return HTTP_HEAD_INVALID;
}

enum http_head_rc http_head_read(struct http_head *h, slice in)
{
    slice allowed = slice_first(in, HTTP_HEAD_MAX), rest = slice_from(allowed, h->length);
    for (;;) {
        struct codec_http_event e;
        size_t line = h->length;
        enum codec_rc rc = codec_http_next(&h->parser, &rest, &e);
        h->length = allowed.len - rest.len;
        if (rc == CODEC_MORE)
            return in.len < HTTP_HEAD_MAX ? HTTP_HEAD_MORE : invalid(h, CODEC_HTTP_HEAD_TOO_LONG);
        if (rc != CODEC_EVENT)
            return invalid(h, e.error.kind);
        if (e.kind == CODEC_HTTP_RESPONSE) {
            h->start = line;
            h->status = e.start.status;
            h->reason_len = e.start.reason.len;
            h->reason_at = h->reason_len == 0 ? 0 : (size_t)(e.start.reason.ptr - in.ptr);
        } else if (e.kind == CODEC_HTTP_END && (h->status >= 200 || h->status == 101)) {
            return HTTP_HEAD_DONE;
        }
    }
}

void http_head_status(const struct http_head *h, slice in, char *text, size_t size)
{
    snprintf(text, size, "%03u%s%.*s", h->status, h->reason_len > 0 ? " " : "", (int)h->reason_len,
             (const char *)in.ptr + h->reason_at);
}

struct http_fields http_head_fields(const struct http_head *h, slice in)
{
    struct http_fields fields = {.rest = slice_from(slice_first(in, h->length), h->start)};
    codec_http_init(&fields.parser, CODEC_HTTP_RESPONSES);
    return fields;
}

bool http_fields_next(struct http_fields *fields, const char *name, slice *value)
{
    struct codec_http_event e;
    size_t len = strlen(name);
    while (codec_http_next(&fields->parser, &fields->rest, &e) == CODEC_EVENT) {
        if (e.kind == CODEC_HTTP_HEADER && e.header.name.len == len &&
            strncasecmp((const char *)e.header.name.ptr, name, len) == 0) {
            *value = e.header.value;
            return true;
        }
    }
    return false;
}
