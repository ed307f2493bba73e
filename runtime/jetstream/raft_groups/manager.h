/* manager.h: the Raft group manager of a clustered server. It opens the groups of streams and consumers, runs
 * the meta group, and carries their traffic on $NRG.* subjects.
 *
 * A group is a struct raft_group (raft/shard.h; see also raft/node.h and raft/raft.h). It stays on one
 * loop, that of its stream, where its callbacks (struct raft_upper) run. Its user proposes with
 * raft_group_propose and ends it with raft_group_close.
 *
 * The callbacks run inside calls to the group. They may call only js_group_applied, and must defer other
 * work to a later turn (net_post). Every index of the log is applied once and in order, possibly with no
 * entries, and the user must report each with js_group_applied.
 *
 * A group's files are in <store>/jetstream/<system account>/_js_/<group>/. A memory group has such a
 * directory too, but no log in it.
 *
 * Each function names its thread: [any] is any loop of the server, [shard] is the group's loop, and [API
 * loop] is the last loop, which runs the JetStream API and the meta group. A `loop` argument is the index
 * of a loop.
 *
 * Tests: test_cluster_founding, test_can_serve, test_balance, test_cluster_clocks, test_volumes */
#ifndef JETSTREAM_CLUSTER_MANAGER_H
#define JETSTREAM_CLUSTER_MANAGER_H

#include "jetstream/raft_groups/fitness.h"
#include "raft/shard.h"

struct account;
struct codec_json_writer;
struct js_cluster;
struct js_failure;
struct js_step_down_request;

/* ---- groups ---- */

/* The cause of RAFT_NOTE_DIVERGED, for the log. */
#define JS_ROLLBACK_TEXT                                                                               \
    "its leader lacks entries that it has committed, so a quorum was rolled back, as by a restore of " \
    "volume snapshots or, with replica_ack: written, a power cut"

struct js_group_config {
    slice name;           /* from the assignment, such as "S-R3F-iVyzGNSn" */
    slice account;        /* the stream's account, which may carry the group's traffic */
    slice stream;         /* the name of the stream, also for a consumer's group */
    bool memory;          /* the log is kept in memory */
    const raft_id *peers; /* from the assignment, including this server */
    size_t peer_count;
    /* The group is newly assigned, not recovered at startup, so an empty log does not mean lost state. */
    bool fresh;
    bool preferred;                 /* chosen as the first leader, so it campaigns at once */
    bool learner;                   /* joins a group that has data, and does not vote until it is a member */
    struct raft_log *former_log;    /* the in-memory log saved when the group last closed, or NULL */
    const struct raft_upper *upper; /* The callbacks, which are copied. */
    void *ctx;
};

/* [shard] Opens and starts a group on that loop, and blocks on the disk. It sets *out before it applies
 * the entries that are already committed, inside this call. Returns 0 or -errno. */
int js_group_open(struct js_cluster *, unsigned loop, const struct js_group_config *,
                  struct raft_group **out);

/* [shard] Returns whether a group of that loop was closed and still has its files open. */
bool js_cluster_is_closing_groups(const struct js_cluster *, unsigned loop);

/* [shard] Gets the group's Raft status. */
static inline void js_group_status(const struct raft_group *g, struct raft_status *out)
{
    raft_get_status(raft_node_raft(raft_group_node(g)), out);
}
/* [shard] Returns the same status by value. */
static inline struct raft_status js_group_state(const struct raft_group *g)
{
    struct raft_status s;
    js_group_status(g, &s);
    return s;
}
/* Returns whether the status lists that server as a member. */
static inline bool js_group_has_member(const struct raft_status *s, raft_id id)
{
    for (uint32_t i = 0; i < s->peers.count; i++) {
        if (s->peers.ids[i] == id)
            return true;
    }
    return false;
}
/* [shard] Returns true if another server is known to lead the group. Returns false for NULL. */
static inline bool js_group_is_led_elsewhere(const struct raft_group *g)
{
    if (g == NULL)
        return false;
    const struct raft_status s = js_group_state(g);
    return s.leader != 0 && s.role != RAFT_LEADER;
}
/* [shard] Returns true if another server leads the group and has sent something recently, so that it can
 * be expected to reply to requests. */
bool js_group_has_live_leader(const struct raft_group *);
enum { JS_HEALTH_TEXT = 512 };
/* [shard] Returns NULL if the replica is healthy, or an error text for health checks, which may point into
 * `text`. */
const char *js_group_health_error(const struct js_cluster *, const struct raft_group *,
                                  char text[JS_HEALTH_TEXT]);
/* [shard] Logs for which members the group waits, at RAFT_NOTE_WAITING. `stream` is empty for the meta group,
 * and `consumer` unless it is a consumer's group. */
void js_group_log_waiting(const struct js_cluster *, const struct raft_group *, slice account, slice stream,
                          slice consumer);
/* [shard] Reports that entries up to `processed` were handled, and that a snapshot would include those up
 * to `applied`. */
static inline void js_group_applied(struct raft_group *g, uint64_t processed, uint64_t applied)
{
    raft_node_applied(raft_group_node(g), raft_group_now(g), processed, applied);
}
/* [shard] Saves `state` as the snapshot at the applied index and compacts the log. With `force` it does so
 * even while other members are catching up. */
static inline enum raft_rc js_group_snapshot(struct raft_group *g, slice state, bool force)
{
    return raft_node_snapshot(raft_group_node(g), raft_group_now(g), state, force);
}
/* [shard] Passes an event to the group, such as RAFT_EV_ADD_PEER or RAFT_EV_PAUSE, and fills in its time. */
static inline enum raft_rc js_group_event(struct raft_group *g, struct raft_event e)
{
    e.now = raft_group_now(g);
    return raft_node_event(raft_group_node(g), &e, NULL);
}
/* [shard] Like js_group_event, for an event whose refusal needs no handling. */
static inline void js_group_notify(struct raft_group *g, struct raft_event e)
{
    (void)js_group_event(g, e);
}
/* [shard] Returns the account that carries the group's traffic. It is valid until the accounts change. */
struct account *js_group_account(const struct js_cluster *, const struct raft_group *);
/* [shard] Transfers leadership to the peer `preferred` or, if that is 0 or not live, to the best peer that is
 * online, if there is one. Peers that can serve (fitness.h) are preferred. */
enum raft_rc js_group_step_down(struct js_cluster *, struct raft_group *, raft_id preferred);
/* [shard] Sets *next to the peer that a step-down request asks for, or to 0 if it names no target. Returns
 * false with the failure. A valid request pauses the balancing of leaders. */
bool js_group_choose_successor(struct js_cluster *, const struct raft_group *,
                               const struct js_step_down_request *, raft_id *next, struct js_failure *);

/* [shard] Writes the `replicas` array of an info reply, sorted by name, and returns its length. It omits
 * this server unless `all` is set or the group has no leader. */
size_t js_group_put_replicas(const struct js_cluster *, const struct raft_group *, bool all,
                             struct codec_json_writer *);

/* [shard] Writes the fields `system_account` and `traffic_account` into an open JSON object. */
void js_group_put_traffic(const struct js_cluster *, const struct raft_group *, struct codec_json_writer *);

/* [shard] Writes the group's JSON object for /raftz. */
void js_group_put(const struct js_cluster *, const struct raft_group *, struct codec_json_writer *);
/* [any] Returns the number of Raft groups on this server, including the meta group. */
unsigned js_cluster_groups(const struct js_cluster *);

/* [shard] Reserves a share of the loop's budget for checking message files in the background. Returns the
 * monotonic time at which so many bytes may be read. */
int64_t js_cluster_reserve_scrub(struct js_cluster *, unsigned loop, uint64_t bytes);

/* ---- clocks ---- */

struct js_cluster_time {
    int64_t offset; /* The cluster's time minus this server's monotonic clock, in ns. */
    bool known;     /* false after a step of the wall clock, until the peers have confirmed or disputed it */
};
/* [any] Returns the time of replicated streams, given the offset of this server's wall clock. That is its own
 * time, unless a majority of the servers has another. The cluster may be NULL. */
struct js_cluster_time js_cluster_time(const struct js_cluster *, int64_t own);

/* [shard] Returns whether the wall clocks of a quorum of the group are within 10 s of the one that is
 * `offset` ahead of this server's monotonic clock. A peer whose clock is unknown does not count. */
bool js_cluster_quorum_agrees_on_time(const struct js_cluster *, const struct raft_group *, int64_t offset);
/* [API loop] Returns how far this server's wall clock is ahead of the median of the online servers, in ns. */
int64_t js_cluster_clock_ahead(const struct js_cluster *);

/* ---- servers ---- */

/* [shard] Returns whether a quorum of the group's members is online, as far as this server knows. */
bool js_cluster_quorum_is_online(const struct js_cluster *, const struct raft_group *);
/* [any] Returns the current table of servers. It is valid until the end of the loop's turn. */
const struct js_peers *js_cluster_peers(const struct js_cluster *);
enum js_peer_mark { JS_MARK_LEAVING, JS_MARK_EVACUATED };
/* [API loop] Marks the process with that server ID. Returns its peer ID, or 0 if it is unknown. */
raft_id js_cluster_mark_peer(struct js_cluster *, slice server_id, enum js_peer_mark);
/* [API loop] Records for monitoring how long the meta group's last snapshot took. */
void js_cluster_note_snapshot(struct js_cluster *, int64_t ns);
/* [any] Returns this server's id. */
raft_id js_cluster_self(const struct js_cluster *);

/* ---- the meta group ---- */

/* Explains RAFT_REJOIN_AFTER. */
#define JS_REJOIN_TEXT                                                                                 \
    "a removed server joins again after it has been restarted and five minutes have passed since its " \
    "removal"

/* The callbacks of the meta group's user. They run on the API loop. */
struct js_meta_upper {
    struct raft_upper raft;
    /* Reports that a server has come online, gone offline, or become eligible for placement. May be NULL. */
    void (*peers_changed)(void *ctx);
    /* Returns the earliest creation time of the committed streams, or 0 if there are none. May be NULL. */
    int64_t (*oldest_stream)(void *ctx);
    /* Reports a change of js_cluster_is_kept_out. May be NULL. */
    void (*kept_out_changed)(void *ctx);
    /* Prepares the user for a replacement log, which is applied from its beginning. Returns false on
     * allocation failure. May be NULL. */
    bool (*begin_again)(void *ctx);
    /* Returns whether the stored streams have been compared with the current assignments. May be NULL. */
    bool (*has_compared)(void *ctx);
    /* Closes the affected streams. It is called once a second while js_cluster_is_volume_outdated is true.
     * May be NULL. If it is set, `has_compared` must be set as well. */
    void (*review_outdated)(void *ctx);
};

/* [API loop] Returns the meta group, or NULL if it is not open. */
struct raft_group *js_cluster_meta(const struct js_cluster *);
/* [API loop] Returns NULL if this server is current with the meta leader, or else an error that begins with
 * the Go server's text and may point into `text`. */
const char *js_cluster_health_error(const struct js_cluster *, char text[JS_HEALTH_TEXT]);
/* [API loop] Returns whether the store belongs to another cluster than the one around this server, which must
 * then run no streams and serve no requests. */
bool js_cluster_is_kept_out(const struct js_cluster *);
/* [API loop] Returns true if the cluster saw this server on another volume before this start. */
bool js_cluster_had_other_volume(const struct js_cluster *);
/* [API loop] Returns true if the cluster has seen a later state of this server's volume (generations.c). Call
 * js_cluster_accept_volume_rollback to clear that, once the affected streams have durable marker files. */
bool js_cluster_is_volume_outdated(const struct js_cluster *);
void js_cluster_accept_volume_rollback(struct js_cluster *);
/* [any] Reports that an unreplicated stream has stored a message. Returns true for the first report since the
 * generation was raised. The caller should then have the API loop call js_cluster_raise_volume_generation,
 * which otherwise happens within a second. */
bool js_cluster_test_and_set_dirty(struct js_cluster *);
/* [API loop] Raises the volume's generation after an unreplicated stream has stored a message. Set
 * `is_lasting` when a stream has moved to this volume, so that the other members store the new generation on
 * disk. */
void js_cluster_raise_volume_generation(struct js_cluster *, bool is_lasting);
/* [API loop] Returns the name of a server that this one has seen, also before this start, or an empty slice.
 * It is valid until the end of the turn. */
slice js_cluster_former_name(const struct js_cluster *, raft_id);
/* [API loop] Returns false if an API request is for a connected cluster with another ID. `origin` and
 * `cluster` name the server at which it entered, or are empty. */
struct internal_msg;
bool js_cluster_admits_request(const struct js_cluster *, slice origin, slice cluster,
                               const struct internal_msg *);
/* [API loop] Returns true if this server leads the meta group. */
bool js_cluster_leads(const struct js_cluster *);
/* [API loop] Writes the fields of `meta_cluster` in jsz, or of `meta` in statsz, into an open JSON object.
 * The meta group must be open. */
void js_cluster_put_meta(const struct js_cluster *, struct codec_json_writer *);

/* ---- lifecycle, for node/ ---- */

struct js_cluster_options {
    struct env *env;
    struct log *log;
    struct net_loops *loops;
    struct delivery_host *delivery;
    const struct accounts_ref *accounts;
    const char *dir;                   /* <store>/jetstream */
    struct storage_port *const *ports; /* indexed by loop */
    const struct raft_log_keys *keys;  /* NULL: logs are not encrypted; must outlive the manager */
    slice server, cluster, domain;     /* The names of this server, its cluster and its JetStream domain. */
    raft_id volume;                    /* the ID of directory/volume.h, or 0 */
    /* [API loop] Returns true if a connection to another server exists. Groups neither vote nor campaign
     * before that. */
    bool (*connected)(void *ctx);
    void *connected_ctx;
    /* [API loop] Reports the arguments of gateways_set_cluster_id, which are 0 while the server is kept out.
     * It gets connected_ctx, and may be NULL. */
    void (*identified)(void *ctx, uint64_t id, uint64_t members);
    void (*knows_volume)(void *ctx, slice id, bool is_own); /* [any] Gets members' volume IDs, or is NULL. */
    void *knows_volume_ctx;
    /* This server is a leaf node whose hub may share its JetStream domain. It does not campaign for the
     * meta group until js_cluster_joins has found that the hub is separate. */
    bool has_hub;
    const struct js_meta_upper *meta; /* NULL: the meta group's entries are stored but ignored */
    void *meta_ctx;
    /* [each loop] Reports that js_cluster_time is known again after a step. It gets meta_ctx, and may be
     * NULL. */
    void (*time_is_known)(struct net_loop *, void *ctx);
    /* These two get meta_ctx, and are both set or both NULL. [API loop] The first is called once a second.
     * [each loop] The second passes the loop's groups to js_group_review and js_balance_take_turn. */
    struct js_disk_state (*disk_state)(void *ctx);
    void (*review)(struct net_loop *, void *ctx);
};

/* Creates the manager and copies the strings of the options. Returns NULL on allocation failure. */
struct js_cluster *js_cluster_new(const struct js_cluster_options *);
/* [each loop] Prepares the loop for groups. Call it there before any other function. Returns false if
 * there is no system account. */
bool js_cluster_begin(struct js_cluster *, unsigned loop);
/* [API loop] Subscribes to the other servers' events and opens the meta group. Call it after the store
 * directory has been recovered. `expected` is the initial size of a new meta group. Returns 0 or -errno. */
int js_cluster_start(struct js_cluster *, unsigned expected);
/* [each loop] Chooses the traffic account of the loop's groups again, after the accounts have changed. */
void js_cluster_reloaded(struct js_cluster *, unsigned loop);
/* [any] Reports that the first connection to that server was established (`there`), or that the last one
 * has closed. */
void js_cluster_linked(struct js_cluster *, slice server_name, bool there);
/* [any] Reports a connection to a hub. Returns true if this server joins the hub's meta group. A server
 * that has once been independent stays so, because it has assignments of its own. */
bool js_cluster_joins(struct js_cluster *, bool same_domain);
/* [any] Returns true if the hub's servers lead the meta group, or if the hub has not been reached yet. */
bool js_hub_leads(const struct js_cluster *);
/* [each loop] Transfers the leadership of the loop's groups. Call it before a shutdown, while connections
 * still work. */
void js_cluster_leave(struct js_cluster *, unsigned loop);
/* [each loop] Closes the loop's groups when the loop ends, and waits for the disk. */
void js_cluster_stop(struct js_cluster *, unsigned loop);
/* Frees the manager after all loops have ended. */
void js_cluster_free(struct js_cluster *);

#endif
