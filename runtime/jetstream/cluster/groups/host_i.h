/* host_i.h: what the files behind host.h and peers.h share. Private to them.
 *
 *     host.c         life; groups are opened here
 *     host_wire.c    $NRG subjects: from a group to delivery, and from a mailbox to the group
 *     host_traffic.c the accounts in which that is said
 *     host_meta.c    the meta group: its start, its log lines and its size
 *     host_hub.c     whether a leaf node belongs to its hub
 *     host_info.c    groups as people are shown them
 *     peers.c        the table of servers; peers_told.c: what they say of themselves */
#ifndef JETSTREAM_CLUSTER_HOST_I_H
#define JETSTREAM_CLUSTER_HOST_I_H

#include "base/log.h"
#include "base/table.h"
#include "delivery/letters.h"
#include "jetstream/cluster/groups/host.h"
#include "raft/log.h"
#include <midge/json.h>

/* ---- host_wire.c: the groups of one loop as publishers and subscribers ---- */

enum { WIRE_BUCKETS = 1024 };

struct ear;  /* a subscription of a group */
struct seat; /* host_traffic.c: a group and the account that carries it */

struct js_group_load;

struct js_wire {
    struct letterbox box; /* first */
    struct js_cluster *cluster;
    struct delivery *delivery;
    struct account *account;       /* the system account: a reference */
    struct ear *ears;              /* by the tag of their letters */
    uint32_t count, free;          /* of ears; the first unused one */
    uint32_t groups[WIRE_BUCKETS]; /* the first ear of the groups with that hash */
    struct table seats;            /* of all but the meta group, by the group's address */
    struct raft_group **deaf;      /* opened before there was a way to the others */
    size_t deaf_count, deaf_cap;
    bool open;
    int64_t read_through;          /* when the letter that was read last had arrived */
    struct js_group_load *offered; /* group_load.h; or NULL */
    int64_t scrub_free_at;         /* js_cluster_reserve_scrub */
};

extern const struct raft_transport js_wire_transport; /* its ctx is a js_wire */

/* [its loop] false: there is no system account. */
bool js_wire_open(struct js_wire *, struct js_cluster *, unsigned loop);
void js_wire_close(struct js_wire *);
void js_wire_free(struct js_wire *);
/* [its loop] The group takes part as soon as there is a way to the others. */
void js_wire_join(struct js_wire *, struct raft_group *);
/* [its loop] There is one now. */
void js_wire_online(struct js_wire *);

/* ---- host_traffic.c ---- */

/* For a group of a stream of that account; NULL without memory. */
struct seat *js_seat_new(slice owner);
/* [its loop] The group has it from now on, until it ends. */
void js_wire_sit(struct js_wire *, struct seat *, struct raft_group *);
void js_wire_rise(struct js_wire *, const struct raft_group *);
/* [its loop] Where it talks and hears. */
struct account *js_wire_account(const struct js_wire *, const struct raft_group *);
/* [any] What servers can do has changed: is it still the right account? */
void js_traffic_look(struct js_cluster *);

/* ---- peers.c ---- */

struct peer_book;

/* It knows this server alone. NULL without memory. */
struct peer_book *js_peers_new(struct js_cluster *);
/* [home] Listen to the others. false without memory: to some of what they say. */
bool js_peers_listen(struct peer_book *, struct account *system);
void js_peers_close(struct peer_book *); /* [home] */
/* When the loops are gone. */
void js_peers_free(struct peer_book *);
const struct js_peers *js_peers_now(const struct peer_book *);
/* [home] Its connection is there, or has ended. */
void js_peers_linked(struct peer_book *, raft_id, bool there);

/* What a server says of itself in its STATSZ, SHUTDOWN and LAMEDUCK. */
struct told_peer {
    struct epoch_node dead; /* readers may look at its texts */
    struct told_document {
        void *memory;
        struct told_server {
            slice name, id, cluster, domain, version;
            struct codec_json_strings tags;
            bool jetstream;
            uint64_t flags;
        } server;
        struct told_stats {
            bool has_jetstream;
            struct told_jetstream {
                bool has_config, has_stats;
                struct told_config {
                    int64_t max_memory, max_storage;
                } config;
                struct told_use {
                    uint64_t memory, storage, reserved_memory, reserved_storage, ha_assets;
                    struct told_api {
                        uint64_t level;
                    } api;
                } stats;
                struct told_limits {
                    int64_t max_ha_assets;
                } limits;
            } jetstream;
        } stats;
    } doc;
};
/* NULL: it is none, or there is no memory. `bare`: the document is that of the server alone. */
struct told_peer *told_peer_read(slice json, bool bare);
void told_peer_free(struct told_peer *);
void told_peer_show(const struct told_peer *, struct js_peer *out);

/* ---- host_meta.c ---- */

struct js_meta_group {
    struct raft_group *group;
    struct net_timer watch; /* once a second */
    struct net_task news;   /* who leads has changed: told in a turn of its own */
    bool news_posted;
    raft_id leader;            /* whom the log has named last */
    bool led;                  /* it has named somebody, or nobody */
    bool leads;                /* we do */
    struct net_timer campaign; /* for the first leader */
    unsigned campaigns;
    bool boots;  /* its first start */
    bool yields; /* js_cluster_may_lead */
    int64_t size_checked;
    uint64_t saved;   /* index of the last snapshot */
    int64_t saved_at; /* ns of the Unix epoch; of this life */
};
int js_meta_open(struct js_cluster *, unsigned expected);
/* [home] There is a way to the others. */
void js_meta_online(struct js_cluster *);
void js_meta_greet(struct js_cluster *); /* a server came: as leader, make it a member at once */
void js_meta_close(struct js_cluster *);
/* [home] Soon, be a candidate for the first leader. */
void js_meta_campaign(struct js_cluster *);

/* ---- host_hub.c ---- */

struct js_hub {
    atomic_int known;     /* of host_hub.c */
    atomic_bool unsaved;  /* `known` is not on the disk yet */
    struct net_task free; /* its servers do not lead */
    struct net_task joined;
};
/* What is known of the hub from earlier lives. */
void js_hub_open(struct js_cluster *);
/* [home] Writes what is known of the hub, if that has changed. It precedes every message of the meta group.
 */
void js_hub_save(struct js_cluster *);
/* [any] Its servers lead the meta group, or have not been heard yet. */
bool js_hub_leads(const struct js_cluster *);

/* ---- host.c ---- */

struct js_cluster {
    struct js_cluster_options options; /* whose texts are the arena's */
    struct arena *arena;
    raft_id self;
    struct net_loop *home;
    struct js_wire *wires; /* by loop */
    struct raft_shard **shards;
    unsigned count;
    struct peer_book *peers;
    struct js_meta_group meta;
    struct js_hub hub;
    atomic_bool online;        /* there is a way to the others */
    atomic_bool parent_synced; /* the directory that holds all groups */
    struct net_timer look;
};

/* Returns what an assignment says about a member. It points into the argument. */
struct raft_node_config js_group_node_config(const struct js_group_config *);
/* [that loop] Adds what the server says, with the Go server's name for the directory in `dir`. 0 or -errno.
 */
int js_cluster_configure_group(const struct js_cluster *, unsigned loop, struct raft_node_config *,
                               char dir[DISK_PATH_MAX]);
/* [any] Creates the parent of a group's directory. Blocks. 0 or -errno. */
int js_cluster_make_group_parent(struct js_cluster *, const char *dir);
/* [its loop] group_load.c: takes the node that is offered for the group, or NULL. Returns the load's error.
 */
int js_group_load_take(struct js_wire *, slice group, struct raft_node **node);

/* What js_group_open opens, and the meta group, which has no seat. The seat stays the caller's when it fails.
 */
int js_cluster_open_group(struct js_cluster *, unsigned loop, struct raft_node_config *,
                          const struct raft_upper *, void *ctx, struct seat *, struct raft_group **out);

#endif
