/* events.h: what the parts of the node report upward.
 *
 * A part calls only the parts below it (docs/internals/architecture.md). To reach a part above it, it sends
 * one of these events, which the node's handler (node/handler.c) takes on the API loop. The events and the
 * calls of post.c from one loop arrive in their order. */
#ifndef JETSTREAM_NODE_EVENTS_H
#define JETSTREAM_NODE_EVENTS_H

#include "delivery/internal_sub.h"

struct hosted_stream;
struct js_account;
struct js_node;
struct js_shard;

enum js_event_kind {
    /* These events are sent as a struct js_report. */
    JS_EVENT_CONSUMER_INACTIVE, /* `number` is the consumer's creation time. */
    JS_EVENT_LEAD_LOST,
    JS_EVENT_DIVERGED, /* The replica has to be fetched again. `number` is an enum js_removal_reason. */
    JS_EVENT_WRITE_FAILED,
    JS_EVENT_RECOVERED, /* The consumers that the stream has offered to other servers may run here again. */
    JS_EVENT_MEMBERS_DIFFER, /* A Raft group has other members than its assignment. */
    JS_EVENT_NEEDS_BARRIER,
    JS_EVENT_SIZE_CHANGED, /* The stream's size has changed by 1/USAGE_PARTS of its account's limit. */
    JS_EVENT_UNRESTORED, /* No replica has a message of the backup. `number` is the stream's creation time. */

    JS_EVENT_REQUEST_RELEASED, /* The event is a struct js_released_request. */
    JS_EVENT_RESULT,           /* The event is embedded in a struct js_waiter that has its result. */
    JS_EVENT_GOAL_ENDED,       /* The event is embedded in a struct js_goal that has its result. */

    /* Only the API loop raises these events, and they carry no data. */
    JS_EVENT_ITEMS_REMAIN,      /* Something is still set aside. */
    JS_EVENT_EXCLUSION_CHANGED, /* The cluster has removed this server, or has admitted it again. */
};

struct js_event {
    struct net_task post;
    struct js_node *node;
    enum js_event_kind kind;
};

/* An event about a stream or one of its consumers. */
struct js_report {
    struct js_event event;
    struct js_account *account;
    slice stream, consumer;
    /* Only for comparing pointers, because the stream may be freed before the event is handled. */
    const struct hosted_stream *identity;
    int64_t number;
};

/* What a request has already waited for. */
enum request_stage {
    REQUEST_RECEIVED, /* The request has not waited yet. */
    REQUEST_FETCHED,  /* It has waited for its account; see clustered_accounts.c. */
    /* It has also waited for the server that it came from to confirm it; see clustered_late.c. */
    REQUEST_CONFIRMED,
    REQUEST_HANDED_OVER, /* It has also waited for the meta group's handover. */
    REQUEST_OVERDUE,     /* It has waited in vain for a leader, and gets error 10008. */
};

/* An API request that has waited for a leader. */
struct js_released_request {
    struct js_event event;
    enum request_stage stage;
    const struct internal_msg *msg;
};

/* [any] Queues an event that is embedded in an object. Ownership of the object passes to the handler. It
 * cannot fail. */
void js_event_post(struct js_node *, struct js_event *, enum js_event_kind);
/* [API loop] Calls the handler at once for an event without data. */
void js_event_raise(struct js_node *, enum js_event_kind);
/* [any] Posts a copy of the report to the node's event handler on the API loop. */
void js_report(enum js_event_kind, struct js_report);
/* [the shard's loop] Passes a request to the API again, at once if this is the API loop. On allocation
 * failure it drops the request. */
void js_report_request(const struct js_shard *, const struct internal_msg *, enum request_stage);

#endif
