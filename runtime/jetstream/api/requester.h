/* requester.h: the JSON description of who sent an API request (struct js_api_request's `client`).
 *
 * The server that took the request in wrote it, which may be a Go server. Pure functions; any thread. */
#ifndef JETSTREAM_API_REQUESTER_H
#define JETSTREAM_API_REQUESTER_H

#include <midge/json.h>

/* Returns true if the requester is a client connection rather than a server that acts for one of its
 * streams. A description that cannot be parsed counts as a client, and with `or_leaf` so does a leaf node. */
bool js_requester_is_client(slice description, bool or_leaf);
/* Appends the result of the request's screening (screen.h), or nothing unless the requester is a NATS client
 * or a leaf connection of this account. */
void js_requester_checked(slice description, slice account, struct codec_out *);
/* Writes the description for an advisory, which other users read: without the JWT, since a bearer JWT is a
 * credential. Writes null when the description is empty or cannot be read. */
void js_requester_write_public(struct codec_json_writer *, slice description);

#endif
