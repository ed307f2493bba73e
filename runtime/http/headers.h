/* headers.h: chooses the headers that the message of a POST keeps, and makes its ID (docs/http.md).
 *
 * The functions keep no state of their own, and may run on any thread. A cause is a static text. */
#ifndef HTTP_HEADERS_H
#define HTTP_HEADERS_H

#include "websocket/handshake.h"

#include <midge/memory.h>

/* These validate an entry of http_publish_headers or http_publish_id_headers. They return NULL or an error.
 */
const char *http_headers_validate_allow_list_entry(slice entry);
const char *http_headers_validate_id_header_name(slice name);

bool http_is_plain_text(slice text);

/* The headers of one request so far. It starts as zeros, and its slices point into the request's head. */
struct http_headers {
    bool has_block; /* The message's header block has begun. */
    bool has_type;
    slice own_id;                 /* the sender's Nats-Msg-Id, if the configuration passes that on */
    slice key;                    /* identifies the event among those of its sender and subject */
    size_t key_rank;              /* The rank of the header that gave `key`. The lowest rank wins. */
    slice event_id, event_source; /* the ID and the source of a CloudEvent */
};

/* Reads one header of a request, and appends it to `message` if the settings pass it on. Returns NULL, or the
 * cause of a refusal with *status. */
const char *http_headers_read(struct http_headers *, const struct websocket_settings *, slice name,
                              slice value, struct codec_out *message, int *status);

/* Appends the message's ID if the request has a key, and ends the header block if there is one. `message`
 * begins with the subject, which has `subject_len` bytes. `user` may be empty. */
void http_headers_end(struct http_headers *, slice account, slice user, size_t subject_len,
                      struct codec_out *message);

#endif
