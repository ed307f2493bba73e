/* node.h: JetStream on one server. The node connects the engines of streams and consumers to worker loops
 * (net/loop.h), subscriptions, timers and files.
 *
 * Each stream lives with its consumers on one worker loop, its shard. Messages, acks and pull requests reach
 * it through mailboxes, and storage threads fsync what it stores. One more worker, the API loop, has no
 * streams. It serves $JS.API.>, knows which streams exist, and gives tasks to the shards.
 * docs/internals/jetstream.md follows a message through the files of this directory.
 *
 * Lifecycle: js_node_new, js_node_start, js_node_end, js_node_loop_stop on each worker as it stops, and
 * js_node_free after the loops have ended.
 *
 * Tests: tests/cases/jetstream/, tests/cases/cluster/, scenarios_jetstream */
#ifndef JETSTREAM_NODE_H
#define JETSTREAM_NODE_H

#include "account/accounts.h"
#include "base/log.h"
#include "delivery/delivery.h"
#include "jetstream/config/limits.h"
#include "tier/service.h"

struct finding;
struct js_node;

/* Which reads a server answers from possibly outdated state, with the header Midge-Stale. */
enum js_stale_reads {
    JS_STALE_INFOS, /* infos, and the gets of a mirror that is cut off from its origin */
    JS_STALE_ALL,   /* `stale_reads: true`: info requests, and also gets on a replica without a quorum */
    JS_STALE_NONE,  /* no read is served from outdated state: `stale_reads: false` */
};

struct js_features {
    bool ack_v2;            /* js_ack_fc_v2: ack subjects name domain and account */
    bool api_reply_v2;      /* js_api_reply_v2: see sourcing_options.scoped_replies */
    bool snapshots_sources; /* js_snapshot_sources */
    bool no_ranges;         /* js_raft_delete_range is off, as older servers cannot read a gap as a range */
};

/* The options of a server in a JetStream cluster. */
struct js_node_clustering {
    bool on;
    slice name;        /* The cluster's name. */
    unsigned expected; /* the size of the meta group until its members are known */
    /* Rules for placing streams while this server is the meta leader; placement.h. */
    int64_t max_ha_assets;
    slice unique_tag;
    /* Once a minute, the meta group takes a snapshot if its log has more entries or bytes than these. With 0
     * for both, it does so whenever the log has grown. */
    int64_t meta_entries, meta_bytes;
    int64_t max_catchup; /* bytes in flight to all replicas that catch up; 0: the default */
    enum js_stale_reads stale_reads;
    bool acks_written;     /* `replica_ack: written` */
    bool balances_leaders; /* stream and consumer leaders are spread over the servers */
    bool has_hub;          /* this server is a leaf node, and may extend its hub's JetStream */
    /* [any loop] Returns whether this server has a connection to another one. */
    bool (*connected)(void *ctx);
    void (*identified)(void *ctx, uint64_t id, uint64_t members); /* see js_cluster_options */
    void *ctx;
    /* Returns whether all messages that midge peers sent on the account's routes before `since` have arrived.
     * See fabric_routes_answered_ping. */
    bool (*routes_are_drained)(const struct account *, int64_t since, struct touched *);
};

/* js_node_new copies this struct. The objects that it points to must outlive the node. */
struct js_node_options {
    struct env *env;
    struct log *log;
    struct net_loops *loops; /* at least two workers: the shards, and last the API loop */
    struct delivery_host *delivery;
    const struct accounts_ref *accounts;
    /* [any] Receives the volume ID of this server, and that of each other member. May be NULL. */
    void (*knows_volume)(void *ctx, slice id, bool is_own);
    void *knows_volume_ctx;
    const char *dir;     /* the store directory; streams are in its subdirectory "jetstream" */
    int64_t max_memory;  /* bytes; -1: no limit */
    int64_t max_storage; /* bytes; -1: no limit */
    enum store_sync sync;
    int64_t sync_interval_ns;   /* 0: two minutes */
    unsigned max_concurrent_io; /* see storage_options.syncs_max */
    size_t cache;               /* bytes of the read caches of all shards together; 0: the default */
    struct store_keys keys;     /* the node sets `info` for each account */
    /* js_node_new creates the tier service, and the caller then gives it a bucket. */
    struct tier_service *tier;
    struct js_server_limits limits;
    uint64_t max_queued_messages, max_queued_bytes; /* of one MQTT session; 0: no limit */
    bool queues_give_way_to_all;                    /* see struct queue_limits */
    bool has_leaf_links; /* This server, or another of its cluster, may have leaf connections. */
    bool mqtt_edge;      /* This is an MQTT edge server (mqtt/delivery/edge.h). */
    bool mqtt_site;      /* This server is an MQTT site (mqtt/delivery/forward.h). */
    struct js_batch_limits batches;
    int64_t max_payload; /* bytes, at the start; 0 or less: no limit */
    int64_t max_pending; /* bytes that may be queued for a client; it bounds one direct get */
    /* A stream refuses publishes while this many messages or bytes wait in its queue. */
    size_t max_buffered_msgs, max_buffered_size;
    slice server, version, domain;
    slice confirm_change;           /* directory/confirmed.h; only js_node_new reads it */
    slice system_account;           /* The name of the system account. */
    bool lenient;                   /* accept requests with unknown JSON fields */
    size_t max_requests, max_infos; /* API requests that may wait for streams (api.h); 0: the default */
    struct js_features features;    /* the feature flags at the server's start */
    struct js_node_clustering clustering;
    /* [any loop] Returns whether the finding has lasted long enough to count as a problem. Sets *age to the
     * ns for which the scans have reported it, or to 0. May be NULL. */
    bool (*recall_finding)(void *ctx, const struct finding *, int64_t *age);
    void *recall_ctx;
};

enum { JS_NODE_ERROR_MAX = 1536 };

/* Creates and locks the store directory, checks that it is this server's (owner.h), and starts the storage
 * threads. Returns NULL with a message in `err`. It waits for the disk, so a connection loop must not call
 * it. */
struct js_node *js_node_new(const struct js_node_options *, char err[JS_NODE_ERROR_MAX]);
/* `failure` is NULL, or says why JetStream could not start. It is valid during the call. */
typedef void (*js_ready_fn)(void *ctx, const char *failure);
/* [any] Recovers the streams in the store directory and begins to serve the API, for the accounts of the
 * current table. `ready` is called once, on any thread, when the server may accept clients or the start has
 * failed. After a failure JetStream stays off. */
void js_node_start(struct js_node *, js_ready_fn ready, void *ctx);
/* Like js_node_start, for a server that already has clients. The streams' subscriptions are in effect after
 * two calls of net_await_all. */
void js_node_start_late(struct js_node *, js_ready_fn ready, void *ctx);

/* The options that a reload may change. */
struct js_node_limits {
    bool on; /* false closes all streams, keeps their files and leaves requests unanswered */
    int64_t max_memory, max_storage, max_payload;
    struct js_server_limits server;
    uint64_t max_queued_messages, max_queued_bytes;
    bool queues_give_way_to_all;
    struct js_batch_limits batches;
    int64_t max_ha_assets, meta_entries, meta_bytes; /* as in struct js_node_clustering */
    enum js_stale_reads stale_reads;
    bool acks_written, balances_leaders;
    struct js_features features;
};
/* [any] Copies the limits, which the API loop applies soon. */
void js_node_limit(struct js_node *, const struct js_node_limits *);

/* [any] Reports that the first route to a server is up (`there`), or that its last one has closed. */
void js_node_route_changed(struct js_node *, slice server_name, bool there);
/* [any] Reports a leaf node connection to a hub in the system account. Returns whether both sides form one
 * JetStream system. On a standalone server that is `same_domain`. */
bool js_node_joins(struct js_node *, bool same_domain);
/* [any] Returns whether this cluster is known not to extend a hub's JetStream, now or from an earlier run. */
bool js_node_is_outside_hub_meta_group(const struct js_node *);
/* [any] Allows or forbids this server to lead the account's replicated streams and consumers. When it is
 * forbidden, the server steps down. */
void js_node_allow_leadership(struct js_node *, slice account, bool on);
/* [each worker] Applies a new table of accounts to this loop: its limits, and the imports of its streams. */
void js_node_loop_reloaded(struct js_node *, struct net_loop *);

/* [any] Enters lame duck mode: transfers the leadership of all Raft groups to other servers, and deletes no
 * consumer for inactivity any more. */
void js_node_lame_duck(struct js_node *);
/* [any] Like js_node_lame_duck, which may have been called before. It also makes other servers send direct
 * gets to other replicas. */
void js_node_prepare_stop(struct js_node *);
/* [any] js_node_flush_tiers makes the tiered streams that this server leads upload their local messages.
 * js_node_is_flushing returns whether any of them is still uploading. */
void js_node_flush_tiers(struct js_node *);
bool js_node_is_flushing(const struct js_node *);
/* [any] Returns whether this server still passes requests or consumers to other servers. */
bool js_node_is_handing_over(const struct js_node *);
/* Notifies the clients that wait for messages, transfers leadership, and then stops the connection loops.
 * Does not wait; net_loops_free has to follow. */
void js_node_end(struct js_node *);
/* [each worker, as it stops] Closes the loop's streams and writes their state. */
void js_node_loop_stop(struct js_node *, struct net_loop *);
/* [after the loops have ended] Stops the storage threads, unlocks the store directory and frees the node. */
void js_node_free(struct js_node *);

#endif
