/* clustered_usage.h: exchanges the accounts' usage of storage and of the API between servers.
 *
 * Each server reports its own usage on $JSC.ARU.<account>.<peer ID> (docs/spec/jetstream-cluster.md, section
 * 7.5), and keeps the latest report of every other member of the meta group, 100,000 at most. The sums go
 * into each account's account_usage.h, where publishes are checked against them.
 *
 *     account                    a change is reported within    an unchanged report is repeated after
 *     with a limit on bytes      250 ms                         1.5 s (30 s while it stores nothing here)
 *     without                    1.5 s                          30 s
 *
 * A stream that has changed by 1/64 of its account's limit is reported at once. Every 250 ms the free quota
 * is also divided again among the servers (account_usage.h).
 *
 * After a start, the first report waits up to 30 seconds for the account's streams to open.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_USAGE_H
#define JETSTREAM_NODE_CLUSTERED_USAGE_H

#include "jetstream/node/clustered/clustered.h"

struct clustered_usage {
    struct names reports; /* The latest report of each other server about each account. */
    /* The position, in steps of 250 ms, within the current round of 1.5 seconds. */
    unsigned step;
    struct net_timer timer;
};

/* Publishes the reports that are due, calls js_sizes_round and js_clustered_use_new_servers every 1.5
 * seconds, and arms its own timer again. The argument is a struct js_clustered. */
void js_clustered_usage_tick(void *clustered);
/* Publishes the account's usage and the stream's size now. The stream may be gone. */
void js_clustered_report_usage(struct js_clustered *, struct js_account *, slice stream);
/* Stores another server's report. Ignores an invalid one. */
void js_clustered_usage_receive(struct js_clustered *, slice subject, slice body);
/* Adds the usage of the account's tier, or of USAGE_ALL, on the other servers to the totals. */
void js_clustered_usage_add(const struct js_clustered *, slice account, unsigned tier, struct js_usage *);
/* [after the loops have ended] Frees the reports. */
void js_clustered_usage_free(struct js_clustered *);

#endif
