/* clustered_usage.h: exchanges the accounts' usage of storage and of the API between servers.
 *
 * Each server reports its own share on $JSC.ARU.<account>.<peer ID> (docs/spec/jetstream-cluster.md, section
 * 7.5), and keeps the latest report of every other member of the meta group, 100,000 at most.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_USAGE_H
#define JETSTREAM_NODE_CLUSTERED_USAGE_H

#include "jetstream/api/api.h"
#include "jetstream/node/clustered/clustered.h"

/* Publishes the usage that has changed, or was last sent 30 seconds ago, and calls
 * js_clustered_use_new_servers. Then repeats itself every 1.5 seconds. The argument is a struct js_clustered.
 */
void js_clustered_usage_tick(void *clustered);
/* Stores another server's report. Ignores an invalid one. */
void js_clustered_usage_receive(struct js_clustered *, slice subject, slice body);
/* Adds the account's usage on the other servers to the totals. */
void js_clustered_usage_add(const struct js_clustered *, slice account, struct js_usage *);
/* [after the loops have ended] Frees the reports. */
void js_clustered_usage_free(struct js_clustered *);

#endif
