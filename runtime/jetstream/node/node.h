/* node.h: JetStream on one server: the engines of streams and consumers on worker loops (net/loop.h).
 *
 * Each stream lives on one loop, its shard, with its consumers: published messages, acks and requests come in
 * by mailboxes, and what it stores is synced by one storage thread for all. Which streams there are, and what
 * clients ask on $JS.API.>, is decided on the API loop (meta's), which has no streams and gives the shards
 * tasks.
 *
 * docs/internals/jetstream.md follows a message through the files of this directory.
 *
 * Life. js_node_new, then js_node_start; js_node_end to stop the loops, js_node_loop_stop on each of
 * them, and js_node_free when they are gone. */
#ifndef JETSTREAM_NODE_H
#define JETSTREAM_NODE_H

#include "account/accounts.h"
#include "base/log.h"
#include "delivery/delivery.h"
#include "jetstream/config/limits.h"
#include "store/file_store.h"

struct js_node;

/* Among other servers. */
struct js_node_clustering {
    bool on;
    slice name;        /* of the cluster */
    unsigned expected; /* servers, while nobody knows better */
    /* For who leads and places streams; placement.h: */
    int64_t max_ha_assets;
    slice unique_tag;
    /* The table of streams takes the place of its log each minute when that has more entries or bytes than
     * these; 0 and 0: always. */
    int64_t meta_entries, meta_bytes;
    bool tells_sources;  /* feature flag js_snapshot_sources */
    bool no_ranges;      /* feature flag js_raft_delete_range is off: older servers are there */
    bool no_stale_reads; /* a replica without a leader refuses reads */
    bool has_hub;        /* whose JetStream this server may belong to */
    /* [any loop] Is there a way to another server? */
    bool (*connected)(void *ctx);
    void *ctx;
};

/* Copied, but what it points to lives as long as the node. */
struct js_node_options {
    struct env *env;
    struct log *log;
    struct net_loops *loops; /* at least two: the shards, and last the API loop */
    struct delivery_host *delivery;
    const struct accounts_ref *accounts;
    const char *dir;     /* the store directory: streams live below its folder "jetstream" */
    int64_t max_memory;  /* bytes; -1: no limit */
    int64_t max_storage; /* bytes; -1: no limit */
    enum store_sync sync;
    int64_t sync_interval_ns; /* 0: two minutes */
    size_t cache;             /* bytes of blocks kept in memory, of all shards together; 0: 64 MiB */
    struct store_keys keys;   /* info is set for each account */
    struct js_server_limits limits;
    struct js_batch_limits batches;
    int64_t max_payload;
    int64_t max_pending; /* bytes that a client may have waiting: bounds one direct get */
    size_t max_buffered_msgs,
        max_buffered_size; /* published and not yet taken by a stream: more is refused */
    slice server, version, domain;
    slice system_account;           /* its name */
    bool lenient;                   /* take requests with members that nobody knows */
    size_t max_requests, max_infos; /* to the API that wait for streams (api.h); 0: the default */
    bool ack_v2;                    /* feature flag js_ack_fc_v2: ack subjects name domain and account */
    struct js_node_clustering clustering;
};

/* NULL with a sentence in err. */
struct js_node *js_node_new(const struct js_node_options *, char err[256]);

/* [any] Take up what the store directory holds, and answer requests. The accounts that have JetStream are
 * those of the present table. `ready` is called once, on some loop, when clients may come. */
void js_node_start(struct js_node *, void (*ready)(void *ctx), void *ctx);

/* What a reload may change. Off: streams are closed with their files kept, and nobody is answered. */
struct js_node_limits {
    bool on;
    int64_t max_memory, max_storage;
    struct js_server_limits server;
    struct js_batch_limits batches;
    int64_t max_ha_assets, meta_entries, meta_bytes; /* as in struct js_node_clustering */
    bool no_stale_reads;
};
/* [any] false without memory: nothing changes. */
bool js_node_limit(struct js_node *, const struct js_node_limits *);

/* [any] The first connection to that server of the cluster is there, or its last one has ended. */
void js_node_linked(struct js_node *, slice server_name, bool there);

/* [any] The hub of the system account is there: is JetStream of both one? Without a cluster the domain alone
 * tells. */
bool js_node_joins(struct js_node *, bool same_domain);

/* [any] May this server lead the account's streams and consumers that have replicas? If not, others do. */
void js_node_let_lead(struct js_node *, slice account, bool on);

/* [each loop] The accounts were replaced: its streams hear what theirs import now. */
void js_node_loop_reloaded(struct js_node *, struct net_loop *);

/* [any] Soon the server stops: what it leads together with others is led by them from now on. */
void js_node_hand_over(struct js_node *);
/* Notifies the clients that wait for messages, hands over leadership, and then stops the connection loops.
 * Does not wait; net_loops_free has to follow. */
void js_node_end(struct js_node *);
/* [each loop, when its last connection is gone] End its streams with their state written. */
void js_node_loop_stop(struct js_node *, struct net_loop *);
void js_node_free(struct js_node *);

#endif
