/* http_head.h: the parts of an HTTP/1.1 client that leaf nodes and the server's own requests share: writing a
 * request head, and reading a response head with the toolkit's parser.
 *
 * The functions do no I/O and allocate nothing, except through a `codec_out` that grows. Any thread may call
 * them. A response head may have HTTP_HEAD_MAX bytes, including the interim (1xx) responses before it. */
#ifndef NET_HTTP_HEAD_H
#define NET_HTTP_HEAD_H

#include <midge/http.h>
#include <midge/memory.h>

enum { HTTP_HEAD_MAX = 256 << 10 };

/* Writes "host:port", with an IPv6 address in brackets. Port 0 is left out. */
void http_put_authority(struct codec_out *out, slice host, uint16_t port);

/* Writes the line "NAME: Basic ..." for a user name and a password of any length. */
void http_put_basic(struct codec_out *out, const char *name, slice user, slice password);

/* Writes a whole CONNECT request, byte for byte as the Go server does. An empty user sends no credentials. */
void http_put_connect(struct codec_out *out, slice host, uint16_t port, slice user, slice password);

/* The state of reading one response head. It holds offsets only, so the input may move between calls. */
struct http_head {
    struct codec_http parser;
    size_t start;  /* offset of the final response's status line */
    size_t length; /* bytes parsed; after HTTP_HEAD_DONE, the offset of the first byte after the head */
    size_t reason_at, reason_len;
    uint16_t status;
    const char *error; /* a static text, after HTTP_HEAD_INVALID */
};

enum http_head_rc { HTTP_HEAD_MORE, HTTP_HEAD_DONE, HTTP_HEAD_INVALID };

void http_head_init(struct http_head *h);

/* Parses the new part of `in`, which holds every byte received since http_head_init. Skips interim responses
 * other than 101. After HTTP_HEAD_DONE, `h->parser` can go on with the body. */
enum http_head_rc http_head_read(struct http_head *h, slice in);

/* Writes the status as "404 Not Found". `in` is the input for which http_head_read returned HTTP_HEAD_DONE.
 */
void http_head_status(const struct http_head *h, slice in, char *text, size_t size);

/* An iterator over the header fields of a complete head. */
struct http_fields {
    struct codec_http parser;
    slice rest;
};

struct http_fields http_head_fields(const struct http_head *h, slice in);

/* Finds the next field with this name, in any letter case. The value points into the input. */
bool http_fields_next(struct http_fields *fields, const char *name, slice *value);

#endif
