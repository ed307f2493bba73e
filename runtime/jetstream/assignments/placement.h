/* placement.h: chooses the servers for a stream (docs/spec/jetstream-cluster.md 10.1).
 *
 * The candidates are the meta group's members in the requested cluster that have the requested tags and
 * enough free space for its max_bytes. Those with room for what it holds come first, then those that can
 * serve (raft_groups/fitness.h) and are current, and then those with fewer HA assets (for a replicated
 * stream). Of these, the ones with about the most free space are compared by their number of streams, then by
 * that space, and finally by chance.
 *
 * The functions may be called on any thread. Servers are named by their eight-character ids, and sets
 * borrow those strings.
 *
 * Tests: test_placement */
#ifndef JETSTREAM_CLUSTER_PLACEMENT_H
#define JETSTREAM_CLUSTER_PLACEMENT_H

#include "jetstream/raft_groups/fitness.h"
#include "jetstream/config/stream_config.h"

/* An ordered set of server ids. Zeroed memory is empty. An id that does not fit is dropped, which sets
 * `cut`. */
enum { PEER_SET_MAX = 64 };
struct peer_set {
    size_t count;
    bool cut;
    slice ids[PEER_SET_MAX];
};

struct peer_set peer_set_of(const struct codec_json_strings *);
bool peer_set_has(const struct peer_set *, slice id);
void peer_set_add(struct peer_set *, slice id);
void peer_set_add_all(struct peer_set *, const struct codec_json_strings *);
void peer_set_remove(struct peer_set *, slice id);
/* Returns a list that points into the set. */
struct codec_json_strings peer_set_list(const struct peer_set *);

/* A member of the meta group, as its leader sees it. */
struct placement_member {
    char text[9];               /* the id */
    const struct js_peer *peer; /* NULL: the server is unknown */
    bool caught_up;             /* it is current with the meta group's log */
    uint64_t streams;           /* streams that it has or is assigned */
    uint64_t ha_assets;         /* its streams and consumers with more than one replica */
    /* The sum of max_bytes of its assigned streams. The server's own report may be older. */
    uint64_t promised_memory, promised_storage;
    /* The bytes that its assigned streams are known to hold, including those that are moving to it. */
    uint64_t held_memory, held_storage;
};

/* The state of the cluster on which placement decides. */
struct placement_state {
    struct placement_member *members;
    size_t count;
    slice unique_tag;      /* replicas need distinct tags with this prefix; empty: no such rule */
    int64_t max_ha_assets; /* per server; 0: no limit */
    uint64_t seed;         /* the state of the random generator */
};

static inline slice placement_id(const struct placement_member *m)
{
    return slice_make(m->text, 8);
}
/* Returns the member with this id, or NULL. */
const struct placement_member *placement_member(const struct placement_state *, slice id);
/* Returns true if the server is a member and is online. */
bool placement_online(const struct placement_state *, slice id);
/* Reduces a set of online servers to those that can serve the stream. If those are fewer than `needed`, it
 * removes only the lame ducks, and if that leaves too few as well, nothing. */
void placement_prefer_able(const struct placement_state *, struct peer_set *, size_t needed, uint64_t stream);
/* Returns true if the server is known to support consumers with midge.* settings. */
bool placement_knows_settings(const struct placement_state *, slice id);
/* Removes the servers that are not known to support consumers with midge.* settings. */
void placement_keep_midge(const struct placement_state *, struct peer_set *);
/* Returns a pseudo-random number below `n`, or 0 if `n` is 0. */
size_t placement_random(struct placement_state *, size_t n);
/* Returns a random one of the servers that placement_prefer_able keeps, or of all if none is online. Returns
 * an empty slice for an empty set. */
slice placement_pick(struct placement_state *, const struct peer_set *, uint64_t stream);

struct asset_count {
    slice id; /* of a server */
    uint64_t count;
};

/* What to place. */
struct placement_request {
    size_t replicas;
    slice cluster;
    const struct stream_config *config;
    const struct peer_set *keep;   /* current servers, which stay and come first; may be NULL */
    const struct peer_set *avoid;  /* servers that must not be added; may be NULL */
    const struct peer_set *only;   /* the only servers that may be added; NULL: any */
    uint64_t ha_cost;              /* HA assets that each added server gets; 0: ignore their limit */
    const struct asset_count *has; /* The number of these HA assets that each server has already. */
    size_t has_count;
    uint64_t bytes; /* what the stream holds; 0: little, or not known */
    bool must_fit;  /* A server without room for `bytes` is refused, and not only the last choice. */
    const struct peer_set *holders; /* the servers that have those bytes already; may be NULL */
    bool needs_midge;               /* the stream has a consumer with midge.* settings, which follows it */
};

/* The reasons for which servers were rejected, collected over all attempts. Zero it first. */
struct placement_refusal {
    bool offline, exclude_tag, storage, unique_tag, other, no_cluster, not_midge, no_tier;
    bool is_provisional;        /* A server lacks room only according to its last report, which may be old. */
    uint64_t missing, excluded; /* bit sets over the first 64 placement tags */
};

/* Chooses `replicas` servers. Returns false, and adds to the refusal, if too few are eligible or no quorum
 * of them is online. */
bool placement_choose(struct placement_state *, const struct placement_request *, struct peer_set *out,
                      struct placement_refusal *);
/* Sets the failure to JS_ERR_CLUSTER_NO_PEERS with the Go server's text for the reasons. Returns false. */
bool placement_refuse(const struct placement_refusal *, const struct stream_config *, struct js_failure *);
/* Works like placement_refuse, for a consumer whose midge.* settings a server would ignore. */
bool placement_refuse_settings(struct js_failure *);

#endif
