/* clustered_query.h: queries other servers for the info of a stream ($JSC.SI.>) or a consumer ($JSC.CI.>),
 * and serves their queries. The meta leader builds lists that way.
 *
 * A random token, the last part of the reply subject, matches replies to their query.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_QUERY_H
#define JETSTREAM_NODE_CLUSTERED_QUERY_H

#include "jetstream/api/api.h"
#include "jetstream/node/clustered/clustered.h"

/* Names a stream, or its consumer if that name is not empty. */
struct clustered_asset {
    slice account, stream, consumer;
};

/* Completes an info task with the reply of the asset's leader. It fails with JS_ERR_CLUSTER_INCOMPLETE after
 * four seconds, or at once if all peers of the asset are offline. */
void js_clustered_query(struct js_clustered *, struct js_task *);
/* Writes a random token, without a NUL. */
void js_clustered_token(const struct js_clustered *, char to[CLUSTERED_TOKEN]);
/* Sends one query, without a timeout or a retry. Its replies go to js_clustered_on_reply. */
void js_clustered_send_query(struct js_clustered *, const char token[CLUSTERED_TOKEN],
                             const struct clustered_asset *, slice body);
/* Passes a reply to the task, backup or migration that has its token. Drops a reply that nothing waits for.
 */
void js_clustered_on_reply(struct js_clustered *, slice subject, slice body);
/* Serves another server's query about a stream or a `consumer`. Only the leader replies with the info, but
 * every replica replies to a query for its state. */
void js_clustered_on_query(struct js_clustered *, const struct internal_msg *, bool consumer);
/* Drops the waiting tasks without completing them, when the API loop stops. */
void js_clustered_drop_queries(struct js_clustered *);

#endif
