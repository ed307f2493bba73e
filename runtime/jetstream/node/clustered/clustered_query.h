/* clustered_query.h: queries other servers for the info of a stream ($JSC.SI.>) or a consumer
 * ($JSC.CI.>), and serves their queries. The meta leader builds lists that way.
 *
 * A random token, the last part of the reply subject, matches replies to their query.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_QUERY_H
#define JETSTREAM_NODE_CLUSTERED_QUERY_H

#include "jetstream/node/clustered/clustered.h"
#include "net/pending.h"

/* A task that waits for the replies of other servers. */
struct clustered_query {
    struct pending pending; /* The entry in js_clustered.queries, keyed by `token`. */
    struct js_clustered *clustered;
    struct js_task *task;
    char token[CLUSTERED_TOKEN];
    /* The total ns that an info query will have waited when its timer fires. */
    int64_t waited;
    struct js_saved_consumer *consumers; /* The consumers that a backup collects. */
    size_t missing;                      /* The number of those consumers whose leaders have not replied. */
};
/* Creates the record of a request to other servers, with a new reply token. `timeout` gets it after 4 s. */
struct clustered_query *js_clustered_query_new(struct js_clustered *, struct js_task *,
                                               void (*timeout)(void *));
/* Frees the query and its consumers. Returns its task, which is not completed. */
struct js_task *js_clustered_query_free(struct clustered_query *);
/* Completes an info task with the reply of the asset's leader. It fails with JS_ERR_CLUSTER_INCOMPLETE after
 * four seconds, or at once if all peers of the asset are offline. It fails with "not found" soon after a
 * delete. */
void js_clustered_query(struct js_clustered *, struct js_task *);
/* Replies to a committed pause request once the consumer's leader confirms the pause. The client gets no
 * reply if that takes four seconds. */
void js_clustered_await_consumer_pause(struct js_clustered *, struct js_task *);
/* Sends one query, without a timeout or a retry. Its replies go to js_clustered_on_reply. */
void js_clustered_send_query(struct js_clustered *, const char token[CLUSTERED_TOKEN],
                             const struct asset_name *, slice body);
/* Passes a reply to the task, backup or migration that has its token. Drops a reply that nothing waits for.
 */
void js_clustered_on_reply(struct js_clustered *, slice subject, slice body);
/* Serves another server's query about a stream or a `consumer`. Only the leader replies with the info, but
 * every replica replies to a query for its state. */
void js_clustered_on_query(struct js_clustered *, const struct internal_msg *, bool consumer);
/* Drops the waiting tasks without completing them, when the API loop stops. */
void js_clustered_drop_queries(struct js_clustered *);

#endif
