/* node_state.h: the state of JetStream on one server, as the parts of the node share it. Code outside
 * runtime/jetstream/node uses node.h and view.h instead.
 *
 * The options, the directory, the shards, `cluster` and `clustered` do not change after js_node_new, and any
 * thread may read them. Any thread may use the atomic fields and the quota counters. The API loop owns the
 * rest. */
#ifndef JETSTREAM_NODE_NODE_STATE_H
#define JETSTREAM_NODE_NODE_STATE_H

#include "jetstream/directory/root.h"
#include "jetstream/node/shard.h"
#include "raft/log.h"

struct js_node {
    struct js_node_options options; /* its strings are copies in `arena` */
    struct arena *arena;
    char *dir;                      /* <store directory>/jetstream */
    struct store_root root;         /* the same directory, for what is not open */
    slice former_server;            /* its name before a rename that was unfinished at the start; or empty */
    struct js_set_aside *set_aside; /* set_aside_watch.h */
    struct js_writer writer;
    struct js_shard *shards;
    unsigned shard_count;
    struct net_loop *api_loop;
    struct js_shard *api_shard; /* the last shard; it runs on the API loop and has no streams */
    struct meta *meta;
    struct js_api *api;
    struct js_account *accounts; /* a list of all; account.h */
    struct names accounts_by_name;
    unsigned placed;            /* streams assigned to shards so far */
    atomic_uint stores_opening; /* recovery jobs that run, on all shards; slow_open.h */
    atomic_uint open_jobs;      /* open jobs that run, on all shards; open_job.h */
    struct ledger atomic_batches, fast_batches;

    /* The current values of the options that a reload may change. */
    _Atomic size_t batch_per_stream, batch_msgs;
    _Atomic int64_t batch_timeout_ns, max_ha_assets, meta_entries, meta_bytes;
    atomic_bool no_stale_reads;

    atomic_bool lame_duck; /* js_node_lame_duck was called */

    _Atomic int64_t memory, storage;         /* bytes in use */
    _Atomic int64_t max_memory, max_storage; /* bytes; -1: no limit */
    _Atomic int64_t limit_logged;            /* when quota.c last logged a refusal by those limits */
    bool off;                                /* a reload has disabled JetStream */
    struct js_cluster *cluster;              /* the Raft groups; NULL on a standalone server */
    struct js_clustered *clustered;          /* clustered.h; NULL on a standalone server */
    struct raft_log_keys log_keys;
    struct net_task start;
    struct js_restore *restores; /* the restores in progress; restore.h */

    /* The progress of the start; start.h. */
    js_ready_fn ready; /* NULL after it was called */
    void *ready_ctx;
    bool has_clients; /* the server admits clients */
    struct net_timer progress;
    int64_t began;
    size_t opening, opened;            /* counts of streams in the store directory */
    size_t subscribing, opening_large; /* of the opening ones: those without subscriptions, and large ones */
};

/* [API loop] Returns whether a reload, or this server's removal from the cluster, has disabled JetStream. */
bool js_node_is_off(const struct js_node *);
/* [API loop] Returns the shard for a new stream. Shards are chosen round-robin. */
struct js_shard *js_node_next_shard(struct js_node *);

#endif
