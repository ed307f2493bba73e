/* placement.h: which servers are to run a stream (docs/spec/jetstream-cluster.md 10.1).
 *
 * The leader of the meta group chooses among its members: those of the wished cluster that have the wished
 * tags and room enough; of these first who is up and at hand, then who has least to do. Chance decides among
 * equals.
 *
 * Pure functions, any thread. Servers are told apart by the eight characters of their ids; sets point to them
 * and do not own them. */
#ifndef JETSTREAM_CLUSTER_PLACEMENT_H
#define JETSTREAM_CLUSTER_PLACEMENT_H

#include "jetstream/cluster/groups/peers.h"
#include "jetstream/config/stream_config.h"

/* Servers in an order that matters, each once. What does not fit is left out, which `cut` remembers. */
enum { PEER_SET_MAX = 64 };
struct peer_set {
    size_t count;
    bool cut;
    slice ids[PEER_SET_MAX];
};

bool peer_set_has(const struct peer_set *, slice id);
void peer_set_add(struct peer_set *, slice id);
void peer_set_add_all(struct peer_set *, const struct codec_json_strings *);
void peer_set_remove(struct peer_set *, slice id);
struct codec_json_strings peer_set_list(const struct peer_set *);

/* A member of the meta group, as its leader sees it. */
struct placement_member {
    char text[9];               /* the id */
    const struct js_peer *peer; /* NULL: never heard of */
    bool caught_up;             /* with the log of the meta group */
    uint64_t streams;           /* that it has, or is to have */
    uint64_t ha_assets;         /* of streams and consumers with more than one replica */
    /* Bytes, to all streams with max_bytes that it is to have; what the server tells may be older. */
    uint64_t promised_memory, promised_storage;
};

struct placement_scene {
    struct placement_member *members;
    size_t count;
    slice unique_tag;      /* streams do not put two replicas on one tag that begins so; empty: they may */
    int64_t max_ha_assets; /* of one server; 0: no limit */
    uint64_t seed;         /* of chance; changes */
};

static inline slice placement_id(const struct placement_member *m)
{
    return slice_make(m->text, 8);
}
const struct placement_member *placement_member(const struct placement_scene *, slice id); /* NULL: none */
/* Is it up, as far as we know? */
bool placement_online(const struct placement_scene *, slice id);
/* Is it known to run consumers with midge.* settings? */
bool placement_knows_settings(const struct placement_scene *, slice id);
/* Removes the servers that are not. */
void placement_keep_midge(const struct placement_scene *, struct peer_set *);
/* A number below n. */
size_t placement_chance(struct placement_scene *, size_t n);

struct asset_count {
    slice id; /* of a server */
    uint64_t count;
};

struct placement_wish {
    size_t replicas;
    slice cluster;
    const struct stream_config *config;
    const struct peer_set *keep;   /* who runs it already: they stay, and stand first; or NULL */
    const struct peer_set *avoid;  /* or NULL */
    const struct peer_set *only;   /* others may not be added; or NULL */
    uint64_t ha_cost;              /* HA assets that each new server gets; 0: their limit does not matter */
    const struct asset_count *has; /* ... of which it has some already */
    size_t has_count;
    bool needs_midge; /* the stream has a consumer with midge.* settings, which follows it */
};

/* Why there was no place: of all servers and clusters that were asked. */
struct placement_refusal {
    bool offline, exclude_tag, storage, unique_tag, other, no_cluster, not_midge;
    uint64_t missing, excluded; /* tags of the configuration, by their places; the first 64 */
};

/* false: see the refusal, to which the reasons are added. */
bool placement_choose(struct placement_scene *, const struct placement_wish *, struct peer_set *out,
                      struct placement_refusal *);
/* JS_ERR_CLUSTER_NO_PEERS in the Go server's words. Always false. */
bool placement_refuse(const struct placement_refusal *, const struct stream_config *, struct js_failure *);
/* The same for a consumer with midge.* settings. */
bool placement_refuse_settings(struct js_failure *);

#endif
