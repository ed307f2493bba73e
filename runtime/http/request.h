/* request.h: turns the head of a POST into the subject and the headers of a message.
 *
 * The functions keep no state, and may run on any thread. */
#ifndef HTTP_REQUEST_H
#define HTTP_REQUEST_H

#include "http/headers.h"

#include <midge/connect.h>
#include <midge/http.h>
#include <midge/memory.h>

#define HTTP_TIMEOUT_NS     INT64_C(5000000000)
#define HTTP_TIMEOUT_MAX_NS INT64_C(60000000000)

enum http_mode {
    HTTP_STORE,   /* The response follows a stream's PubAck. */
    HTTP_PUBLISH, /* The response follows the publish. */
    HTTP_REQUEST, /* The first reply becomes the response. */
};

struct http_rules {
    const struct websocket_settings *listener;
    bool has_tls;
    size_t max_subject;
};

struct http_request {
    int refusal;       /* an HTTP status; 0: the head is acceptable */
    const char *cause; /* the reason for the refusal; a static text */
    bool is_post;      /* If false, the listener handles the request; ignore the other fields. */
    bool expects_continue, keeps_alive, is_version_10;
    bool wants_no_body; /* The response to a success has no body. */
    enum http_mode mode;
    int64_t timeout;     /* How long the server waits for the PubAck or the responder's reply, in ns. */
    uint64_t length;     /* the length of the body; 0 if it is chunked */
    slice authorization; /* points into the head */
    struct http_headers headers;
    size_t subject_len;
    size_t hdr_len; /* The length of the message's headers, which the caller sets after
                       http_headers_add_id_and_finish. */
};

/* Parses a complete head, after which `parser` can go on with the body. Appends the subject and then the
 * headers to `message`; http_headers_add_id_and_finish completes them after the login. The caller checks
 * `message` for a failed allocation. */
struct http_request http_request_read(struct codec_http *parser, slice head, const struct http_rules *,
                                      struct codec_out *message);

/* Fills in the credentials from the value of an Authorization header, which may be empty. They point into
 * that value or into `room`, which has its size. Returns false if the value is neither Basic nor Bearer. */
bool http_credentials_read(slice authorization, uint8_t *room, struct codec_connect *out);

#endif
