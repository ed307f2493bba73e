/* clustered_api.h: receives API requests and the cluster's internal messages in the system account, and
 * decides whether this server is the one that replies (cluster/metagroup/api_responder.h).
 *
 * A `void *clustered` is a struct js_clustered, and a `void *node` a struct js_node.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_API_H
#define JETSTREAM_NODE_CLUSTERED_API_H

#include "jetstream/cluster/metagroup/api_responder.h"
#include "jetstream/node/clustered/clustered.h"

/* Subscribes to $JS.API.> and the internal subjects, and starts the usage reports. Returns false on
 * allocation failure or without a system account. */
bool js_clustered_listen(struct js_clustered *);
/* Unsubscribes, stops all timers of this directory, and drops the waiting requests without a reply. */
void js_clustered_end(struct js_clustered *, struct net_loop *);
/* What a request has already waited for. */
enum clustered_stage {
    CLUSTERED_RECEIVED,  /* nothing */
    CLUSTERED_FETCHED,   /* its account; clustered_accounts.h */
    CLUSTERED_CONFIRMED, /* its account, and the server that it came from; clustered_late.h */
};
/* Serves an API request, or holds a copy until it has reached the next stage. */
void js_clustered_request(struct js_clustered *, const struct internal_msg *, enum clustered_stage);
/* Publishes a message in the system account. Does nothing after js_clustered_end. */
void js_clustered_publish(struct js_clustered *, slice subject, slice reply, slice data);

/* Returns whether this server serves a request, ignores it, or refuses it with the failure. It is the `whose`
 * callback of struct js_api_sink. */
enum js_disposition js_clustered_responder(void *node, enum js_request_scope, slice account, slice stream,
                                           slice consumer, struct js_failure *);
/* Returns this server's role for a stream, or for its consumer if that is not NULL. Every replica of a
 * consumer returns API_LEADS, because only the stream's loop knows the consumer's leader. */
enum api_role js_clustered_role(void *clustered, const struct asset_stream *, const struct asset_consumer *);
/* Returns whether the server with that peer ID is known and online. */
bool js_clustered_is_online(void *clustered, slice peer);
/* Returns how many peers of the group are online. */
size_t js_clustered_online(const struct js_clustered *, const struct asset_group *);
/* Returns whether all servers of the stream know the midge.* settings of consumers. */
bool js_clustered_on_midge(const struct js_clustered *, slice account, slice stream);

#endif
