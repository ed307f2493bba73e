/* clustered_late.h: keeps a new leader from carrying out a request that an earlier leader has answered.
 *
 * Every server receives a copy of each API request. A copy that a stalled route delays past an election would
 * repeat an update, a delete or a purge, and undo what clients have done since. A new leader therefore delays
 * such a request and queries its "origin", the server that imported it from the client, whether the reply is
 * still outstanding. Messages from one server arrive in order, so the requests that follow the origin's first
 * reply were sent after the election, and do not wait.
 *
 * Limits: a request is dropped if its origin is silent for four seconds, or 64 MiB of requests wait. Requests
 * from a Go server are not checked. assignments/served.h checks the system account's.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_LATE_H
#define JETSTREAM_NODE_CLUSTERED_LATE_H

#include "jetstream/node/clustered/clustered.h"

/* The state of the checks. `queries` contains only requests that are in an origin's queue. */
struct clustered_late {
    struct names origins; /* the servers whose requests were checked, by peer ID */
    struct table queries; /* held requests, by the token of their query */
    uint64_t serial;      /* The number of the last query. It starts at a random value. */
    struct held_budget budget;
};

/* Returns false if the caller is to serve the request now. Otherwise the request was dropped, or a copy is
 * held and may go to js_clustered_request later. `origin` is a server's name. */
bool js_clustered_hold_late(struct js_clustered *, slice account, slice origin, const struct internal_msg *);
/* Handles a message on this server's inbox. Returns false if it is not an origin's reply. */
bool js_clustered_late_on_reply(struct js_clustered *, const struct internal_msg *);
/* Drops the held requests, when the API loop stops. */
void js_clustered_drop_late(struct js_clustered *);

#endif
