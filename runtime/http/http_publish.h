/* http_publish.h: publishes the body of a POST on the subject in its path (docs/http.md).
 *
 * A connection is a client (client/client_protocol.h) for as long as its requests have the same credentials.
 * When other credentials or another method arrive, the client ends, and the socket returns to the listener
 * (websocket/upgrade.h). So no state of one login can reach the next.
 *
 * Owner thread: the connection's loop. A connection handles one request at a time, and holds at most one head
 * of WEBSOCKET_HEAD_MAX bytes and one message of max_payload. Every failure becomes a response.
 *
 * Tests: test_http_publish, test_guard_sim, fuzz_post */
#ifndef HTTP_HTTP_PUBLISH_H
#define HTTP_HTTP_PUBLISH_H

#include "client/host.h"
#include "websocket/upgrade.h"

/* [from websocket_upgrade_host.open] Creates the client for a POST. `listener` must outlive it. */
void http_accept(struct client_host *h, const struct websocket_upgrade_host *listener,
                 struct websocket_upgrade *d, const struct websocket_request *r);

#endif
