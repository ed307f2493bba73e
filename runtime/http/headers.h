/* headers.h: selects the HTTP headers of a POST that go into its message, and makes its ID (docs/http.md).
 *
 * The functions keep no state of their own, and may run on any thread. Error texts are static. */
#ifndef HTTP_HEADERS_H
#define HTTP_HEADERS_H

#include "websocket/handshake.h"

#include <midge/memory.h>

/* These check an entry of http_publish_headers or http_publish_id_headers, and return an error or NULL. */
const char *http_headers_check_allow_entry(slice entry);
const char *http_headers_validate_id_header_name(slice name);

bool http_has_no_control_chars(slice text);

/* The headers of one request so far. It starts as zeros, and its slices point into the request's head. */
struct http_headers {
    bool has_block; /* The message's header block has begun. */
    bool has_type;
    slice own_id;                 /* the sender's Nats-Msg-Id, if the allow list has that header */
    slice key;                    /* the idempotency key, unique per sender and subject */
    size_t key_rank;              /* The rank of the header that gave `key`. The lowest rank wins. */
    slice event_id, event_source; /* the ID and the source of a CloudEvent */
};

/* Reads one header of a request, and appends it to `message` if the allow list has it. Returns NULL, or an
 * error text, and then sets *status to the HTTP status. */
const char *http_headers_read(struct http_headers *, const struct websocket_settings *, slice name,
                              slice value, struct codec_out *message, int *status);

/* Appends Nats-Msg-Id if the request has an ID or idempotency key, and ends the header block, if any.
 * `message` begins with the subject, which has `subject_len` bytes. `user` may be empty. */
void http_headers_add_id_and_finish(struct http_headers *, slice account, slice user, size_t subject_len,
                                    struct codec_out *message);

#endif
