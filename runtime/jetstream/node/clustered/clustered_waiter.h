/* clustered_waiter.h: an API request whose reply depends on a Raft group's log or election.
 *
 * A waiter holds a copy of the request's addresses. Every replica may have one for the same request. The
 * leader completes it, and the others free it without a reply.
 *
 * A waiter or a list has one owner at a time, on any loop. The reply is always sent by the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_WAITER_H
#define JETSTREAM_NODE_CLUSTERED_WAITER_H

#include "jetstream/config/errors.h"

struct js_node;
struct js_waiter;

/* Returns a waiter with copies of the strings, or NULL on allocation failure. `client` is the requester's
 * info as JSON. `consumer` is empty for a request about a stream. */
struct js_waiter *js_waiter_new(struct js_node *, slice account, slice subject, slice reply, slice client,
                                slice consumer);
/* Frees the waiter, which may be NULL, without a reply. */
void js_waiter_free(struct js_waiter *);
/* Completes the request with the current info of its stream or consumer. Frees the waiter. */
void js_waiter_reply_info(struct js_waiter *);
/* Completes the request with the error `why` or, if that is NULL, with success and `count`. Frees the waiter.
 */
void js_waiter_reply_result(struct js_waiter *, const struct js_failure *why, uint64_t count);

/* A queue of waiters; zeroed at first. */
struct js_waiters {
    struct js_waiter *first, *last;
    size_t count;
};
/* Appends the waiter, unless it is NULL, and takes ownership. A queue of 4,096 drops its oldest waiter. */
void js_waiters_add(struct js_waiters *, struct js_waiter *);
/* Empties the queue in order, with js_waiter_reply_info. */
void js_waiters_reply_info(struct js_waiters *);
/* Empties the queue without replies. */
void js_waiters_free(struct js_waiters *);

#endif
