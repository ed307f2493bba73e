/* api_responder.h: decides which server of a cluster replies to a JetStream API request.
 *
 * Every server receives every request and decides for itself (docs/spec/jetstream-cluster.md 7.2). The
 * meta leader handles requests about the cluster, and the leader of a stream or consumer handles requests
 * about that. If a group has no leader, the other servers reply with an error, so that the client does not
 * wait for its timeout. They do not refuse a change that the leader of a stream or consumer can carry out.
 *
 * The function is pure. It runs on the thread that owns the assignment table.
 *
 * Tests: test_api_responder */
#ifndef JETSTREAM_CLUSTER_API_RESPONDER_H
#define JETSTREAM_CLUSTER_API_RESPONDER_H

#include "jetstream/api/api.h"
#include "jetstream/assignments/meta_engine.h"

/* This server's role in the group of a stream or consumer. */
enum api_role {
    API_ABSENT,
    API_FOLLOWS,
    API_LEADS,      /* also if it has the only replica */
    API_LEADERLESS, /* it is a member, and the group has had no leader for some time */
};

/* This server's view of the cluster. */
struct api_view {
    const struct meta_engine *table; /* on the meta leader, including its proposals */
    bool leader;                     /* this server is the meta leader */
    bool leaderless;                 /* the meta group has had no leader for some time */
    void *ctx;
    /* Returns this server's role in the consumer's group, or in the stream's if the consumer is NULL. */
    enum api_role (*part)(void *ctx, const struct asset_stream *, const struct asset_consumer *);
    /* Returns true if the server with this id is online. */
    bool (*online)(void *ctx, slice peer);
};

/* Returns what this server does with a request. `stream` and `consumer` are empty if the request names
 * none. For JS_REFUSE and JS_REFUSE_LATER it fills in the failure. */
enum js_disposition api_responder(const struct api_view *, enum js_request_scope, slice account, slice stream,
                                  slice consumer, struct js_failure *);

#endif
