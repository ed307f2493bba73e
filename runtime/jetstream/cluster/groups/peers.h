/* peers.h: what this server knows of the other servers of its JetStream domain.
 *
 * They tell it themselves: $SYS.SERVER.<id>.STATSZ every ten seconds, .SHUTDOWN and .LAMEDUCK when they go
 * (docs/spec/raft.md 1.1; jetstream-cluster 1.2). Whose last connection has ended is offline at once, and
 * whoever was silent for 150 seconds. Servers of another domain are left out, those without JetStream are in.
 */
#ifndef JETSTREAM_CLUSTER_PEERS_H
#define JETSTREAM_CLUSTER_PEERS_H

#include "raft/raft.h"

/* The id of the server with this name: eight characters of its hash. */
raft_id js_peer_id(slice server_name);

/* A bit of the `flags` that a clustered server announces, far above the Go server's. */
#define JS_PEER_CONSUMER_SETTINGS (UINT64_C(1) << 30)

struct js_peer {
    raft_id id;
    slice name, cluster, domain, version;
    slice server_id; /* the long one, of its $SYS subjects */
    const slice *tags;
    size_t tag_count;
    bool online;
    bool jetstream;  /* it runs JetStream */
    bool selectable; /* ... and has told its limits: streams may be placed on it */
    bool binary_snapshots, account_nrg;
    bool consumer_settings; /* it knows ordering by key and dead letters */
    /* Bytes. Of its configuration: */
    int64_t max_memory, max_storage;
    /* In use, and promised to streams with max_bytes: */
    uint64_t memory, storage, reserved_memory, reserved_storage;
    uint64_t ha_assets; /* streams and consumers with more than one replica */
    int64_t max_ha_assets;
    unsigned api_level;
};

/* Never changed: another one takes its place. This server itself stands first. */
struct js_peers {
    size_t count;
    const struct js_peer *list;
};

/* NULL: never heard of. */
const struct js_peer *js_peers_find(const struct js_peers *, raft_id);
/* By its name, or by the eight characters of its id. */
const struct js_peer *js_peers_named(const struct js_peers *, slice name_or_id);

#endif
