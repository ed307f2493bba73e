/* peers.h: the table of the servers in this server's JetStream domain.
 *
 * The table is built from the servers' events $SYS.SERVER.<id>.STATSZ, SHUTDOWN and LAMEDUCK
 * (docs/spec/raft.md 1.1, docs/spec/jetstream-cluster.md 1.2). A server is offline once it announces its
 * shutdown, its last connection closes, or it has been silent for 150 seconds. A STATSZ that the same process
 * sends after its SHUTDOWN is ignored. The table includes servers without JetStream, omits those of other
 * domains, and holds at most 4096.
 *
 * A lame duck stays online, because it still votes and serves its streams with one replica. It is not
 * *available* until another process takes its name.
 *
 * js_cluster_peers (manager.h) returns the current table. It is immutable, so any loop may read it until the
 * end of its turn. */
#ifndef JETSTREAM_CLUSTER_PEERS_H
#define JETSTREAM_CLUSTER_PEERS_H

#include "raft/raft.h"

/* Returns the id of the server with this name: eight characters of the name's hash. */
raft_id js_peer_id(slice server_name);

/* Bits of the `flags` that a clustered server announces, far above the Go server's. */
#define JS_PEER_MIDGE \
    (UINT64_C(1) << 12 | UINT64_C(1) << 17 | UINT64_C(1) << 25) /* midge sets all three bits */
/* The announcing server requires a password on its monitoring port. */
#define JS_PEER_HTTP_PASSWORD (UINT64_C(1) << 20)
#define JS_PEER_TIER          (UINT64_C(1) << 26)
#define JS_PEER_LAME_DUCK     (UINT64_C(1) << 27)
/* On $SYS.REQ.SERVER.<id>.PENDING, a peer asks a midge server whether its client still awaits an API reply.
 * The body is the request's `_R_` reply subject in the system account. The server replies "true", or "false"
 * once the request was answered or the client has been gone for a while. */
#define JS_PEER_PENDING_REQUEST "PENDING"

struct js_report;

struct js_peer {
    raft_id id;
    slice name, cluster, domain, version;
    slice server_id; /* the long id in its $SYS subjects */
    const slice *tags;
    size_t tag_count;
    bool online, lame_duck;
    /* The server's current process was evacuated, and is the last choice for a new replica. */
    bool evacuated;
    bool jetstream;  /* The server runs JetStream. */
    bool selectable; /* The server has reported its JetStream limits, so streams may be placed on it. */
    bool account_nrg;
    /* The server announces JS_PEER_MIDGE. Any other server is treated as a Go server, which lacks ordering by
     * key, dead letters, backoff, MQTT queues, handovers, erase reports, and meta entries above
     * META_ENTRY_OLDER_MAX. */
    bool is_midge;
    bool is_outsider;   /* At its last report the server was in another cluster, outside the meta group. */
    bool has_tier;      /* its configuration has a tier */
    bool has_open_port; /* The peer has reported since our start that its monitoring has no password. */
    bool has_clock;
    int64_t clock;     /* The peer's wall clock minus this server's monotonic clock, in ns. */
    int64_t own_clock; /* This server's wall clock minus its monotonic clock, in ns, when `clock` arrived. */
    /* Its configured limits, in bytes. */
    int64_t max_memory, max_storage;
    /* The bytes in use, and those reserved for streams with max_bytes. */
    uint64_t memory, storage, reserved_memory, reserved_storage;
    int64_t reported_at; /* The time at which the usage was reported, on this server's monotonic clock. */
    uint64_t ha_assets;  /* streams and consumers with more than one replica */
    int64_t max_ha_assets;
    const struct js_report *report; /* NULL while it reports nothing; see fitness.h */
};

/* Returns whether the server may get new replicas and leaderships. Info replies show any other server as
 * offline. The server may be NULL. */
static inline bool js_peer_is_available(const struct js_peer *p)
{
    return p != NULL && p->online && !p->lame_duck;
}

static inline bool js_peer_takes_handovers(const struct js_peer *p)
{
    return js_peer_is_available(p) && p->is_midge;
}

/* One version of the table. This server is the first entry. */
struct js_peers {
    size_t count;
    const struct js_peer *list;
};

/* Returns the server with this id, or NULL. */
const struct js_peer *js_peers_find(const struct js_peers *, raft_id);
/* Returns the server with this name or eight-character id, or NULL. */
const struct js_peer *js_peers_named(const struct js_peers *, slice name_or_id);

/* Returns whether the server has announced a version below major * 1000000 + minor * 1000 + patch. */
bool js_peer_is_older(const struct js_peer *, unsigned version);
/* Ignores letter case, also beyond ASCII. */
bool js_peer_has_tag(const struct js_peer *, slice tag);

#endif
