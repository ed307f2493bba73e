/* host.h: the raft groups of this server: where streams, consumers and the meta layer get them.
 *
 *     a stream, a consumer, meta --propose--> struct raft_group --committed--> struct raft_upper
 *                                                |        |
 *        $NRG.* in the system account <----------'        '---> journal of the storage
 *
 * A group lives on one loop for good, the one of its stream; callbacks come there. It is a struct raft_group:
 *
 *     raft_group_propose(g, data)              [any]   false without memory; else applied, or `refused`
 *     raft_group_close(g, remove, closed, ctx) [shard] with `remove` its files go, too
 *
 * and what is below. raft/shard.h, raft/node.h and raft/raft.h have the whole of it. Callbacks of raft_upper
 * are made from inside of calls to the group: from there only js_group_applied may be called, whatever else
 * follows is done in a later turn (net_post). Nothing is skipped: each index of the log is applied once and
 * in order (index, 0 entries: nothing for the upper layer), and must be reported by js_group_applied.
 *
 * Files lie in <store>/jetstream/<system account>/_js_/<group>/, also of groups in memory, whose log does
 * not.
 *
 * Threads: [any]: any loop of the server, [shard]: the group's, [home]: the one on which JetStream's meta
 * layer lives (the last one). */
#ifndef JETSTREAM_CLUSTER_HOST_H
#define JETSTREAM_CLUSTER_HOST_H

#include "jetstream/cluster/groups/peers.h"
#include "raft/shard.h"

struct account;
struct codec_json_writer;
struct js_cluster;

/* ---- groups ---- */

struct js_group_config {
    slice name;           /* as the assignment says: "S-R3F-iVyzGNSn" */
    slice account;        /* of the stream: it may carry what the members say */
    bool memory;          /* the log is kept in memory */
    const raft_id *peers; /* of the assignment; with ourselves */
    size_t peer_count;
    bool fresh;     /* assigned just now, not found at the start: an empty log is no loss */
    bool preferred; /* chosen to lead first: campaigns at once */
    bool learner;   /* joins a group that has data: stores, and does not vote until it is a member */
    const struct raft_upper *upper; /* copied */
    void *ctx;
};

/* [shard] Open a group on the loop with that index and start it. What is committed comes from inside of this
 * call, when *out is set already. 0 or -errno. Blocks on the disk. */
int js_group_open(struct js_cluster *, unsigned loop, const struct js_group_config *,
                  struct raft_group **out);

/* [shard] Returns whether a group of that loop was closed and still has its files open. */
bool js_cluster_is_closing_groups(const struct js_cluster *, unsigned loop);

/* [shard] */
static inline void js_group_status(const struct raft_group *g, struct raft_status *out)
{
    raft_get_status(raft_node_raft(raft_group_node(g)), out);
}
/* [shard] NULL is none. */
static inline bool js_group_is_led_elsewhere(const struct raft_group *g)
{
    struct raft_status s;
    if (g == NULL)
        return false;
    js_group_status(g, &s);
    return s.leader != 0 && s.role != RAFT_LEADER;
}
/* [shard] Another server leads it, and was heard lately: what it is to answer will be answered. */
bool js_group_hears_leader(const struct raft_group *);
/* [shard] Why it is behind the others, as health checks have it; NULL: it is not. */
const char *js_group_trouble(const struct raft_group *);
/* [shard] Entries up to `processed` were looked at, up to `applied` are in the state that a snapshot has. */
static inline void js_group_applied(struct raft_group *g, uint64_t processed, uint64_t applied)
{
    raft_node_applied(raft_group_node(g), raft_group_now(g), processed, applied);
}
/* [shard] The state at the applied index, in place of the log up to there. `force`: also while others catch
 * up. */
static inline enum raft_rc js_group_snapshot(struct raft_group *g, slice state, bool force)
{
    return raft_node_snapshot(raft_group_node(g), raft_group_now(g), state, force);
}
/* [shard] Whatever else a member can be told: RAFT_EV_ADD_PEER, _REMOVE_PEER, _PAUSE, _RESUME, _OBSERVER ...
 */
static inline enum raft_rc js_group_event(struct raft_group *g, struct raft_event e)
{
    e.now = raft_group_now(g);
    return raft_node_event(raft_group_node(g), &e, NULL);
}
/* [shard] In which its members talk; lent until the accounts change. */
struct account *js_group_account(const struct js_cluster *, const struct raft_group *);
/* [shard] Give the lead to that peer, or (0) to the best one that is online. */
enum raft_rc js_group_step_down(struct js_cluster *, struct raft_group *, raft_id preferred);

/* [shard] Its members as clients are shown them, an array of objects sorted by name: how many. Without
 * ourselves, unless `all` or while nobody leads. */
size_t js_group_put_replicas(const struct js_cluster *, const struct raft_group *, bool all,
                             struct codec_json_writer *);

/* [shard] The members that say in which account its members talk, of an open object. */
void js_group_put_traffic(const struct js_cluster *, const struct raft_group *, struct codec_json_writer *);

/* [shard] All of it as /raftz has it: an object. */
void js_group_put(const struct js_cluster *, const struct raft_group *, struct codec_json_writer *);
/* [any] Groups that this server is a member of, with the meta group. */
unsigned js_cluster_groups(const struct js_cluster *);

/* [shard] Reserves a share of the loop's budget for checking message files in the background. Returns the
 * monotonic time at which so many bytes may be read. */
int64_t js_cluster_reserve_scrub(struct js_cluster *, unsigned loop, uint64_t bytes);

/* ---- servers ---- */

/* [any] What is known now, good until the end of the turn. */
const struct js_peers *js_cluster_peers(const struct js_cluster *);
/* [any] Our own id. */
raft_id js_cluster_self(const struct js_cluster *);

/* ---- the meta group ---- */

/* What the meta layer is to this server. [home] */
struct js_meta_upper {
    struct raft_upper raft;
    /* A server has come, gone, or told its limits for the first time; may be NULL. */
    void (*peers_changed)(void *ctx);
};

/* [home] The meta group, or NULL: it is not open yet, or this server is not in a cluster. */
struct raft_group *js_cluster_meta(const struct js_cluster *);
/* [home] Lead the meta group when elected, or give the lead to a server that has room for streams, if one is
 * there. */
void js_cluster_may_lead(struct js_cluster *, bool on);
/* [home] Why this server can not know what the others have decided, in the Go server's words; NULL: it does.
 */
const char *js_cluster_trouble(const struct js_cluster *);
/* [home] Does this server lead the meta group? */
bool js_cluster_leads(const struct js_cluster *);
/* [home] The members of `meta_cluster` in jsz, and of `meta` in statsz, whose object is open. */
void js_cluster_put_meta(const struct js_cluster *, struct codec_json_writer *);

/* ---- life: for node/ ---- */

struct js_cluster_options {
    struct env *env;
    struct log *log;
    struct net_loops *loops;
    struct delivery_host *delivery;
    const struct accounts_ref *accounts;
    const char *dir;                   /* <store>/jetstream */
    struct storage_port *const *ports; /* by index of the loop */
    const struct raft_log_keys *keys;  /* NULL: logs are not encrypted; lives on */
    slice server, cluster, domain;     /* names */
    /* [home] Is there a way to another server? */
    bool (*connected)(void *ctx);
    void *connected_ctx;
    /* This server dials a hub whose JetStream it may belong to: it leads nobody until js_cluster_joins has
     * said whether it does. */
    bool has_hub;
    const struct js_meta_upper *meta; /* NULL: entries of the meta group are stored and mean nothing here */
    void *meta_ctx;
};

/* NULL without memory. Texts are copied. */
struct js_cluster *js_cluster_new(const struct js_cluster_options *);
/* [each loop, first of all] Groups may be opened there. false: there is no system account. */
bool js_cluster_begin(struct js_cluster *, unsigned loop);
/* [home] When what the disk holds was taken up: listen to the others, join the meta group. `expected`: how
 * many servers a new one is to have. 0 or -errno. */
int js_cluster_start(struct js_cluster *, unsigned expected);
/* [each loop] Accounts have changed. */
void js_cluster_reloaded(struct js_cluster *, unsigned loop);
/* [any] The first connection to that server of the cluster is there, or its last one has ended. */
void js_cluster_linked(struct js_cluster *, slice server_name, bool there);
/* [any] A hub is there; with our domain, or another one. true: its servers and ours are one cluster. That is
 * settled by the first answer: who has a table of streams of his own does not give it up for another one. */
bool js_cluster_joins(struct js_cluster *, bool same_domain);
/* [each loop] Before a stop, while connections work: hand over what is led here. */
void js_cluster_leave(struct js_cluster *, unsigned loop);
/* [each loop, at its end] Close its groups; waits for the disk. */
void js_cluster_stop(struct js_cluster *, unsigned loop);
/* When the loops are gone. */
void js_cluster_free(struct js_cluster *);

#endif
