/* manager_private.h: the state of the Raft group manager and the functions that its source files share.
 * Private to this directory. manager.h defines the thread labels; [its loop] is the loop of the transport or
 * group that is passed. */
#ifndef JETSTREAM_CLUSTER_MANAGER_PRIVATE_H
#define JETSTREAM_CLUSTER_MANAGER_PRIVATE_H

#include "base/log.h"
#include "base/table.h"
#include "delivery/internal_sub.h"
#include "jetstream/raft_groups/balance.h"
#include "jetstream/raft_groups/manager.h"
#include "raft/log.h"
#include <midge/json.h>
#include <pthread.h>

/* ---- transport.c: the transport of one loop's groups, over $NRG subjects ---- */

enum { WIRE_BUCKETS = 1024 };

struct group_sub; /* a subscription of a group */
struct traffic;   /* a group and the account that carries its traffic (traffic_account.c) */

struct js_group_load;

/* A transport is zeroed, then open, then closed for good. Only an open one opens groups. Each slot of `subs`
 * is either on the free list, without a subscription, or in the bucket of its group. A group has at most one
 * record in `traffics`. */
struct js_wire {
    struct internal_sub box; /* Must be the first member. */
    struct js_cluster *cluster;
    struct delivery *delivery;
    struct account *account; /* a reference to the system account */
    struct group_sub *subs;  /* indexed by the tag of their messages */
    uint32_t count, free;    /* the size of that array, and its first unused slot */
    /* Hash buckets by group. Each holds the index in `subs` of its first subscription. */
    uint32_t groups[WIRE_BUCKETS];
    struct table traffics;       /* keyed by the group's address; the meta group has none */
    struct raft_group **offline; /* groups that were opened before the server was online */
    size_t offline_count, offline_cap;
    bool open;
    struct net_timer watch; /* Checks periodically whether the API loop is stuck on the disk. */
    bool saw_api_hang;
    int64_t read_through;                  /* the arrival time of the last message that was read */
    struct js_group_load *offered;         /* see js_group_load_offer; may be NULL */
    int64_t scrub_free_at;                 /* see js_cluster_reserve_scrub */
    _Atomic uint32_t leads[JS_LEAD_KINDS]; /* [any] see js_balance_set_counts */
};

extern const struct raft_transport js_wire_transport; /* its ctx is a js_wire */

/* [its loop] Opens the transport. Returns false if there is no system account. */
bool js_wire_open(struct js_wire *, struct js_cluster *, unsigned loop);
/* Call js_wire_close on the transport's loop when that ends, and js_wire_free after all loops have ended. */
void js_wire_close(struct js_wire *);
void js_wire_free(struct js_wire *);
/* [its loop] Publishes a message that this transport does not receive itself. */
void js_wire_publish(struct js_wire *, struct account *, slice subject, slice reply, slice body);
/* [its loop] Lets the group vote and campaign, at once or when the server comes online. */
void js_wire_join(struct js_wire *, struct raft_group *);
/* [its loop] Releases the groups that waited for the server to come online. */
void js_wire_online(struct js_wire *);

/* ---- group_info.c ---- */

/* [shard] Returns `error`, or if this server has lost its vote in the group, `text` with that error and the
 * members for which it waits. */
const char *js_group_explain(const struct js_cluster *, const struct raft_group *, const char *error,
                             char text[JS_HEALTH_TEXT]);

/* ---- traffic_account.c: which account carries a group's traffic ---- */

/* Allocates the record of which account carries the Raft traffic of a group of `owner`'s `stream`. */
struct traffic *js_traffic_new(slice owner, slice stream);
/* [its loop] Returns the js_stream_key of the group's stream, or JS_NO_STREAM for the meta group. */
uint64_t js_traffic_stream(const struct js_wire *, const struct raft_group *);
/* [its loop] Attaches the record to the group, takes ownership of it, and chooses the account. */
void js_traffic_attach(struct js_wire *, struct traffic *, struct raft_group *);
/* [its loop] Frees the group's record, if it has one. */
void js_traffic_detach(struct js_wire *, const struct raft_group *);
/* [its loop] Returns the account that carries the group's traffic. */
struct account *js_wire_account(const struct js_wire *, const struct raft_group *);
/* [any] Makes all loops choose their groups' accounts again, after a server's capabilities have changed. */
void js_traffic_recheck(struct js_cluster *);

/* ---- peers.c: the table of servers ---- */

struct peer_table;

struct peer_table *js_peers_new(struct js_cluster *);
/* [API loop] Subscribes to the servers' events. Returns false if a subject is invalid; some subscriptions may
 * exist then. */
bool js_peers_listen(struct peer_table *, struct account *system);
void js_peers_close(struct peer_table *); /* [API loop] Unsubscribes. */
/* Frees the table after all loops have ended. */
void js_peers_free(struct peer_table *);
/* [any] Returns the current version of the table, which is valid until the end of the turn. */
const struct js_peers *js_peers_now(const struct peer_table *);
/* [API loop] Marks a known server as online or offline, because its connection was established or closed. */
void js_peers_linked(struct peer_table *, raft_id, bool there);
/* [API loop] Replaces a server's report, and takes ownership of the new one, which may be NULL. The report of
 * an unknown or offline server is dropped. */
void js_peers_set_report(struct peer_table *, raft_id, struct js_report *);

/* A server's parsed STATSZ, SHUTDOWN or LAMEDUCK event (peer_event.c). */
struct peer_event {
    struct epoch_node dead; /* retired through the epoch, because other loops read its strings */
    struct event_document {
        void *memory;
        struct event_server {
            slice name, id, cluster, domain, version, time;
            struct codec_json_strings tags;
            bool jetstream;
            uint64_t flags;
        } server;
        struct event_stats {
            bool has_jetstream;
            struct event_jetstream {
                bool has_config, has_stats;
                struct event_config {
                    int64_t max_memory, max_storage;
                } config;
                struct event_usage {
                    uint64_t memory, storage, reserved_memory, reserved_storage, ha_assets;
                    struct event_api {
                        uint64_t level;
                    } api;
                } stats;
                struct event_limits {
                    int64_t max_ha_assets;
                } limits;
            } jetstream;
        } stats;
    } doc;
};
/* Parses an event. `bare` means that the JSON is only the server object, as in SHUTDOWN and LAMEDUCK.
 * Returns NULL if it is invalid or an allocation fails. */
struct peer_event *peer_event_read(slice json, bool bare);
void peer_event_free(struct peer_event *);
/* Fills in a struct js_peer whose strings point into the event. `now` is the monotonic clock. */
void peer_event_to_peer(const struct peer_event *, int64_t now, struct js_peer *out);

/* ---- peer_clocks.c: this server's wall clock against its peers'; all on the API loop ---- */

struct js_clocks {
    /* How far this server's wall clock is ahead of the median of the online servers, in ns. */
    int64_t ahead;
    unsigned differing_checks; /* The number of consecutive checks that found this server's clock wrong. */
    /* [any] Offsets from the monotonic clock: the time of the replicated streams, and this server's wall
     * clock when that was chosen. */
    _Atomic int64_t chosen, checked;
};
/* Gives the replicated streams this server's time. Call it before they start. */
void js_clocks_trust_own(struct js_cluster *);
/* Compares the clocks, logs a change of the result, and hands over the groups while this server's clock is
 * wrong. Call it once a second. */
void js_clocks_check(struct js_cluster *);
/* Returns whether several checks in a row have found this server's clock far from the median, or from
 * those of at least half of the servers. */
bool js_clocks_differ(const struct js_cluster *);

/* ---- fitness.c and balance.c; on the API loop unless marked ---- */

#define JS_FITNESS_SUBJECT "$JSC.FITNESS"

enum {
    REPORT_TROUBLE = 1,  /* The disk was slow, full or failing a moment ago, or the clock is wrong. */
    REPORT_ALL_LAG = 2,  /* Every replica counts as lagging. */
    REPORT_BALANCES = 4, /* The server has `balance_leaders`, and the fields below `flags` are valid. */
    /* The server has reached a storage limit. This only makes it review its idle groups. */
    REPORT_AT_LIMIT = 8,
    /* The server's disk has recently refused a write, or hung. This implies REPORT_TROUBLE. */
    REPORT_FAILED = 16,
    REPORT_NO_MEMORY = 32, /* The server has no memory for another stream or consumer. */
};

/* A server's report about its own fitness. It is immutable once it is in the table of servers. */
struct js_report {
    struct epoch_node dead; /* must be first */
    int64_t until;          /* monotonic: when it expires */
    uint8_t flags;
    uint32_t leads[JS_LEAD_KINDS];
    uint32_t pause_s; /* The seconds for which an operator's step-down still pauses the balancing. */
    raft_id turn;     /* from the meta leader: the server that may move one leader now, or 0 */
    size_t lag_count;
    uint64_t lags[]; /* the keys of its lagging streams, sorted */
};

/* Invariant: `disk_fails` implies that `trouble_until` lies ahead. */
struct js_fitness {
    pthread_mutex_t lock;
    struct js_lag *lags; /* [any] under the lock */
    /* [any] The disk hangs, fails or is full now, so this server gives up what it leads. */
    atomic_bool disk_fails;
    unsigned stalled_checks; /* as in struct js_disk_state */
    unsigned bad_checks;     /* The number of consecutive checks at which the disk was full or had failed. */
    unsigned failed_jobs;    /* js_disk_state.failed_jobs at the last check. */
    atomic_bool has_closed;  /* [any] The last review has met a group whose log is closed. */
    int64_t trouble_until, failed_until;
    bool has_reported; /* The others have a report that is not empty, or the groups await a review. */
};

struct js_balance {
    atomic_bool on;               /* [any] */
    _Atomic int64_t paused_until; /* [any] monotonic, like the times below */
    _Atomic int64_t turn_until;   /* [any] Until then this server may move one leader. */
    int64_t next_turn_at;         /* 0: the balancing is off */
    size_t last_turn;             /* an index in the table of servers */
};

/* Checks this server's fitness, publishes its report, and starts a review of the groups. Call it once a
 * second. */
void js_fitness_check(struct js_cluster *);
/* [a shard] A timer callback that rearms itself. While the API loop is stuck on the disk, it checks in that
 * loop's place whether the shard's groups should give up leadership. */
void js_fitness_watch_for_api_loop_hang(void *wire);
/* Takes another server's report. */
void js_fitness_receive(struct js_cluster *, slice body);
/* Makes every loop check whether its groups should give up leadership. */
void js_fitness_review(struct js_cluster *);
/* [shard] Returns whether that member can serve the group. */
bool js_group_member_can_serve(const struct js_cluster *, const struct raft_group *, raft_id);
/* [shard] Returns whether another member can serve the group. If this server leads, that member must also be
 * caught up with its log. */
bool js_group_has_able_peer(const struct js_cluster *, const struct raft_group *);
/* These add the balancing's fields to this server's report, and act on those of any report. */
void js_balance_write(struct js_cluster *, struct js_report *);
void js_balance_read(struct js_cluster *, const struct js_report *);

/* ---- meta_group.c: the meta group; all on the API loop ---- */

struct js_meta_group {
    struct raft_group *group;
    struct net_timer watch;      /* fires once a second */
    struct net_task leader_task; /* handles a change of leader outside the Raft callback */
    bool leader_task_posted;
    raft_id leader;            /* the leader that was last logged */
    bool led;                  /* `leader` and `leads` are valid */
    bool leads;                /* this server leads */
    struct net_timer campaign; /* for the first election */
    unsigned campaigns;
    bool boots;              /* the group had no files at startup */
    unsigned unheard_checks; /* seconds for which servers have been connected, and none has replied */
    int64_t size_checked;
    uint64_t saved;    /* The log index of the last snapshot. */
    int64_t saved_at;  /* The Unix time of the last snapshot in ns, if one was saved since startup. */
    int64_t save_took; /* How long the last snapshot took in ns, or 0. */
};
/* Opens or bootstraps the meta group. Returns 0 or -errno. */
int js_meta_open(struct js_cluster *, unsigned expected);
/* Requests the other servers' statistics, and starts the first election of a new group. Call it when the
 * server comes online. */
void js_meta_online(struct js_cluster *);
/* Requests a STATSZ event from every server. */
void js_meta_request_statsz(const struct js_cluster *);
/* Sends a heartbeat, so that a leader adds a new server to the group at once. */
void js_meta_heartbeat(struct js_cluster *);
/* Discards the log as raft_node_discard does. Returns false if that has to be tried again. */
bool js_meta_discard(struct js_cluster *, const struct raft_peers *members);
void js_meta_close(struct js_cluster *);
/* Schedules a few quick campaigns, which stop once the group has had a leader. */
void js_meta_campaign(struct js_cluster *);

/* ---- leaf_hub.c: whether a leaf node belongs to its hub's meta group ---- */

struct js_hub {
    atomic_int known;     /* an enum hub of leaf_hub.c */
    atomic_bool unsaved;  /* `known` is not on disk yet */
    struct net_task free; /* lets this server campaign, once the hub is known to be separate */
    struct net_task joined;
};
/* Loads what earlier runs have learned about the hub. */
void js_hub_open(struct js_cluster *);
/* [API loop] Saves what is known of the hub, if that has changed. It is called before each message of the
 * meta group is handled. */
void js_hub_save(struct js_cluster *);

/* ---- cluster_id.c: keeps out the stores of other installations; all on the API loop ---- */

/* Hellos share the queue of the meta group's messages, which keeps their order. */
#define JS_HELLO_SUBJECT "$NRG.ID._meta_"
#define JS_HELLO_TAG     UINT32_MAX
#define JS_KEPT_OUT_TEXT "JetStream is disabled, because the store belongs to another cluster"

struct js_hello {
    /* The sender, its cluster ID and its leader. `id` and `leader` are 0 if it has none. */
    raft_id server, id, leader;
    raft_id cluster; /* the hash of its cluster's name */
    uint64_t term;
    int64_t until; /* The monotonic time at which the hello expires. */
    bool blank;    /* the server has neither an ID nor a stream */
    bool logged;
    bool disjoint; /* The sender's meta group and ours share no member. */
    bool founded;  /* The sender is a member of a founded group. */
    bool lists_us; /* The sender's group lists this server as a member. */
    bool moved;    /* The sender runs on another volume than the one that this server has recorded. */
    /* The sender has an ID, and has recorded another volume for this server; see rule 12 in cluster_id.c. */
    bool recalls;
    bool behind;   /* The sender's Raft term is below our last meta entry's (rule 10 in cluster_id.c). */
    bool branched; /* The sender is a member whose history contradicts ours (rule 13 in cluster_id.c). */
    bool meets;    /* The sender counts toward the quorum for this server's meeting (meetings.c). */
    /* Set only if `meets`. `last_term` is that of the sender's last meta entry. `clock` (ms) is its earliest
     * start since it last had a meta leader or, without such a start, its hello's time. */
    uint64_t last_term, clock;
};
struct js_identity {
    raft_id id; /* eight characters, like a server's; 0: none yet */
    bool kept_out;
    bool ran_elsewhere;         /* The store has run elsewhere; see rule 10 in cluster_id.c. */
    struct raft_peers rejoined; /* The group to which this server yields; see rule 9 in cluster_id.c. */
    raft_id rejoined_ids[RAFT_PEERS_MAX];
    int64_t join_at; /* when this server comes online although no quorum has stated its ID */
    struct sub *sub;
    struct js_hello hellos[RAFT_PEERS_MAX];
    size_t count;
};
/* Reads the ID and subscribes, before the meta group opens. Returns 0 or -errno. */
int js_identity_open(struct js_cluster *);
void js_identity_close(struct js_cluster *);
/* Passes the cluster ID and the members to js_cluster_options.identified. Call it after the meta group has
 * opened, and when its members change. */
void js_identity_report(const struct js_cluster *);
/* Returns whether this server may come online, and otherwise requests the others' IDs. */
bool js_identity_may_join(struct js_cluster *, bool connected);
/* Handles a hello. Returns true if this server has no leader, and may join without requesting further hellos.
 * The second condition keeps a reply from causing the next request. */
bool js_identity_receive(struct js_cluster *, const struct internal_msg *);
/* Sends a hello if the meta group's next message, on that subject, needs one. */
void js_identity_send_hello_before(struct js_cluster *, slice subject);
/* Returns whether the meta group may receive the message. */
bool js_identity_admits(const struct js_cluster *, const struct internal_msg *);
/* Repeats requests and lets hellos expire. Call it once a second with the meta group's status. */
void js_identity_tick(struct js_cluster *, const struct raft_status *);
/* Sends a hello with this server's cluster ID and history (cluster_id.c), if the meta group is open. */
void js_identity_send_hello(struct js_cluster *);

/* ---- member_names.c: the names of the other servers; all on the API loop ---- */

struct js_member_names {
    bool is_open;
    size_t len;
    uint8_t text[8192];
};

/* Reads the file, and adds the servers that are known already. A file that cannot be read is replaced. */
void js_member_names_open(struct js_cluster *);
/* Records the server's name if it is new. */
void js_member_names_add(struct js_cluster *, const struct js_peer *);

/* ---- volumes.c: the volume of each member; all on the API loop ---- */

#define JS_VOLUMES_SIZE(members) (sizeof(raft_id) + 1 + (members) * sizeof(raft_id))

struct js_volumes {
    struct js_volume_record {
        raft_id server, volume;
    } records[RAFT_PEERS_MAX];
    size_t count;
    bool replaced;    /* a member has recorded another volume for this server */
    bool is_clone;    /* this server is no member yet, and another one runs on its volume */
    int64_t state_at; /* no hello is requested before this time */
};
/* Reads the recorded volumes of the members. Returns 0 or -errno. */
int js_volumes_open(struct js_cluster *);
/* Returns whether the stored streams have been compared with the assignments. Until then the server does not
 * know which replicas it has to open. */
bool js_has_compared_streams(const struct js_cluster *);
/* Writes the part of a hello that follows its members, and returns its size. */
size_t js_volumes_write(const struct js_cluster *, const raft_id *members, size_t count, uint8_t *out);
/* Reads the part of a hello that follows its members, which may be empty. `own_place` is this server's
 * position among those members, or SIZE_MAX. Returns true if the sender needs a hello. */
bool js_volumes_read(struct js_cluster *, raft_id sender, slice part, size_t own_place);
/* These return whether that part of a hello contradicts our record of the sender's volume, or this server's
 * own volume. */
bool js_volumes_sender_differs(const struct js_cluster *, raft_id sender, slice part);
bool js_volumes_own_differs(const struct js_cluster *, slice part, size_t own_place);

/* Returns this server's volume, or the recorded one of another member, or 0. */
raft_id js_volume_of_server(const struct js_cluster *, raft_id server);

/* ---- generations.c: how far each member's volume has got; all on the API loop ---- */

#define JS_GENERATIONS_SIZE(members) ((members) * (sizeof(raft_id) + sizeof(uint64_t)))

struct js_generations {
    struct js_generation_record {
        raft_id server, volume;
        uint64_t generation;
    } records[RAFT_PEERS_MAX];
    size_t count;
    uint64_t own;            /* the generation that this volume has written and fsynced */
    uint64_t stated;         /* The higher generation that other members know, after a rollback. */
    uint64_t accepted;       /* the last `stated` that was handled, by marking streams as outdated */
    atomic_bool has_changed; /* [any] The volume has new data, so its generation must be raised. */
    bool is_lasting; /* The next raise increments the upper 32 bits, which other members save on disk. */
    int64_t grows_at, reply_at;
    struct js_generation_write *write; /* the write in progress, or NULL */
};
/* Reads this volume's generation and those of the members from disk. Returns 0 or -errno. */
int js_generations_open(struct js_cluster *);
void js_generations_close(struct js_cluster *);
/* Writes the members' generations into a hello (cluster_id.c), and returns their size. */
size_t js_generations_encode(const struct js_cluster *, const raft_id *members, size_t count, uint8_t *out);
/* Merges the generations in a member's hello. Returns true if the member needs a hello with newer ones. */
bool js_generations_merge_hello(struct js_cluster *, raft_id sender, slice members, slice part);
/* If this volume is outdated, calls js_meta_upper.review_outdated, which closes the affected streams. Raises
 * the volume's generation if that is due. Call it once a second. */
void js_generations_tick(struct js_cluster *);

/* ---- list_file.c: a list and a number in the meta group's directory; all on the API loop ---- */

/* Writes the path of a file in the meta group's directory. Returns false if it is too long. */
bool js_meta_file_path(const struct js_cluster *, const char *name, char path[DISK_PATH_MAX]);
/* Replaces such a file in the background. Returns 0 or -errno. */
int js_meta_file_save(const struct js_cluster *, const char *name, slice bytes);

struct js_list_file {
    const char *name, *contents; /* The file's name, and a description of its contents for log messages. */
    size_t item_size, max;       /* The bytes of one item, and of the longest list. */
};
/* Replaces the file in the background, and logs a failure. `number` is any value to store with the list. */
void js_list_file_save(const struct js_cluster *, const struct js_list_file *, uint64_t number, slice list);
/* Reads the file. If it is missing or damaged, the outputs stay unchanged. Returns 0 or -errno. */
int js_list_file_load(const struct js_cluster *, const struct js_list_file *, uint64_t *number, uint8_t *list,
                      size_t *len);

/* ---- restarts.c: the restarts of the whole cluster; all on the API loop ---- */

enum { JS_RESTART_SIZE = 32, JS_RESTARTS_MAX = UINT8_MAX * JS_RESTART_SIZE };

struct js_restarts {
    uint64_t started; /* The wall clock (ms) at this server's start, on which a restart's term is based. */
    uint64_t unled;   /* The time (ms) of this server's first start after it last knew a meta leader, or 0. */
    /* The last quorum restart: the meta log jumps from term `before` to `term`. Noticed in `seen_in`. */
    struct js_leap {
        uint64_t before, term, seen_in;
    } leap;
    size_t len;
    uint8_t list[JS_RESTARTS_MAX]; /* The oldest restart comes first. */
};
/* Reads the stored list of restarts. Returns 0 or -errno. */
int js_restarts_load_from_disk(struct js_cluster *);
/* Saves this start's time, which is kept until a meta leader is known. Call it before any group votes. */
void js_restarts_save_start_time(struct js_cluster *);
/* Empties the list of restarts. Call it when the meta log is discarded. */
void js_restarts_clear_history(struct js_cluster *);
/* On the meta leader, records the last cluster restart once the new term has a committed entry. */
void js_restarts_record_once_committed(struct js_cluster *, const struct raft_status *);
/* Writes the list of restarts into a hello, at most 1 + JS_RESTARTS_MAX bytes, and returns its size. */
size_t js_restarts_encode_for_hello(const struct js_cluster *, uint8_t *out);
/* Replaces this server's list of quorum restarts by the one in the leader's hello, which may be empty. This
 * server must have caught up with the leader's log. */
void js_restarts_adopt_leaders_list(struct js_cluster *, slice part);
/* Returns whether a restart in a member's hello contradicts one recorded here, and is not clearly the later
 * one. This server could then win an election, and so overwrite the member's history. */
bool js_restarts_has_member_diverged(const struct js_cluster *, slice part);
/* Returns the earliest server start time (ms) that the hello records for any restart whose term exceeds
 * `term` by more than RAFT_TERM_LEAP. Returns UINT64_MAX if there is no such restart. */
uint64_t js_restarts_earliest_boot_after_term(slice part, uint64_t term);
/* Returns the bytes of a hello that follow its list of restarts. */
slice js_restarts_bytes_after_list(slice part);
/* Returns the meta group's first term after the last recorded restart of a quorum, or 0 if there is none. */
uint64_t js_restarts_newest_term(const struct js_cluster *);

/* ---- meetings.c: the starts of a quorum that have not led to a meta leader; all on the API loop ---- */

enum { JS_MEETINGS_HEAD = 20, JS_MEETING_SIZE = 24, JS_MEETINGS_MAX = RAFT_PEERS_MAX * JS_MEETING_SIZE };

struct js_meetings {
    uint64_t claim;   /* The earliest start time (ms) in its last meeting; 0 once it has a meta leader. */
    bool has_met;     /* Since its start, this server has had hellos from a quorum and recorded that. */
    bool was_claimed; /* The meeting in `claim` was read from disk, and is from an earlier run. */
    size_t len;
    uint8_t list[JS_MEETINGS_MAX]; /* The last meeting that each member has recorded. */
};
/* Reads the stored meetings. Returns 0 or -errno. */
int js_meetings_load(struct js_cluster *);
/* Makes this server's hellos stop asking others to check its last meeting for a rollback (meetings.c). Call
 * it when this server leads the meta group, or has discarded the log. */
void js_meetings_withdraw_start_time(struct js_cluster *);
/* Writes the meetings, which are the last part of a hello. Returns their size, which is at most
 * JS_MEETINGS_HEAD + JS_MEETINGS_MAX bytes. */
size_t js_meetings_encode(const struct js_cluster *, uint8_t *out);
/* Compares a member's meetings with this server's, and sets the hello's `meets` and `last_term`. Sets
 * `branched` if one side has forgotten a meeting that the other announces, which shows a rollback, and this
 * server's history has the later terms, so that it could win an election and overwrite the member's. */
void js_meetings_compare_with_member(const struct js_cluster *, struct js_hello *, slice restarts);
/* Merges the meetings that a member's hello lists. The caller must have stored that hello. Returns true if
 * this server has recorded a new meeting of its own, which the caller must announce. */
bool js_meetings_merge_hello(struct js_cluster *, slice part);
/* Adopts the meetings in the leader's hello, if it has any. This server must have caught up with that leader.
 */
void js_meetings_adopt_leaders_list(struct js_cluster *, slice part);

/* ---- manager.c ---- */

struct js_cluster {
    struct js_cluster_options options; /* its strings are in `arena` */
    struct arena *arena;
    raft_id self;
    struct net_loop *api_loop;
    struct js_wire *wires; /* indexed by loop */
    struct raft_shard **shards;
    unsigned count;
    struct peer_table *peers;
    struct js_meta_group meta;
    struct js_hub hub;
    struct js_identity identity;
    struct js_volumes volumes;
    struct js_generations generations;
    struct js_restarts restarts;
    struct js_meetings meetings;
    uint8_t hello[72 * 1024]; /* Room to write a hello, which can be too large for a thread's stack. */
    struct js_member_names names;
    struct js_clocks clocks;
    struct js_fitness fitness;
    struct js_balance balance;
    atomic_bool online;        /* another server has been connected, so groups may vote */
    atomic_bool parent_synced; /* the parent directory of the groups has been fsynced */
    struct net_timer look;
};

/* [API loop] Checks in the next turn whether this server can come online, unless it is online already. */
void js_cluster_check_online_soon(struct js_cluster *);
/* Converts a group's configuration to that of its Raft node. The result points into the argument. */
struct raft_node_config js_group_node_config(const struct js_group_config *);
/* [that loop] Completes the configuration with the server's settings, and writes the group's directory
 * into `dir`. Returns 0 or -errno. */
int js_cluster_configure_group(const struct js_cluster *, unsigned loop, struct raft_node_config *,
                               char dir[DISK_PATH_MAX]);
/* [any] Creates the parent of a group's directory, and blocks on the disk. Returns 0 or -errno. */
int js_cluster_make_group_parent(struct js_cluster *, const char *dir);
/* [its loop] Takes the node that group_load.c offers for the group, or sets *node to NULL. Returns the
 * load's error, or 0. */
int js_group_load_take(struct js_wire *, slice group, struct raft_node **node);

/* Opens a group for js_group_open, or the meta group, whose traffic record is NULL. The caller keeps the
 * record on failure. Returns 0 or -errno. */
int js_cluster_open_group(struct js_cluster *, unsigned loop, struct raft_node_config *,
                          const struct raft_upper *, void *ctx, struct traffic *, struct raft_group **out);

#endif
