/* clustered.h: the state of a server in a JetStream cluster, and its lifecycle. The other headers of this
 * directory use the terms below.
 *
 * The "table" holds the assignments: which servers run each stream and consumer. It is the state of the meta
 * group, and every server has all of it. The "view" is the copy in meta/ against which the API checks
 * requests; on the meta leader it includes proposals that are not committed yet. An "asset" is a stream or a
 * consumer.
 *
 *     request --> api/ --> [meta leader] decide --> meta group's log --> table --> assigned servers
 *                   '----> [asset's leader] task
 *
 * Every server receives every request, and one replies. A server opens a stream from its disk only when the
 * table assigns it, because another server may have the stream by now.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_H
#define JETSTREAM_NODE_CLUSTERED_H

#include "base/table.h"
#include "delivery/internal_sub.h"
#include "jetstream/cluster/metagroup/meta_lead.h"
#include "jetstream/node/held_queue.h"
#include "jetstream/node/node_state.h"

struct js_task;

/* How long a group may lack a leader before requests get an error: while a quorum is online, and while not.
 */
#define CLUSTERED_LEADERLESS_NS INT64_C(10000000000)
#define CLUSTERED_NO_QUORUM_NS  INT64_C(2000000000)

enum { CLUSTERED_SUBS = 6, CLUSTERED_TOKEN = 8 };

/* One of the queues among which the API requests of accounts are divided. */
enum { CLUSTERED_LANES = 64 };
struct clustered_lane {
    struct internal_sub box; /* must be first */
    struct js_clustered *owner;
};

struct js_clustered {
    struct internal_sub box; /* must be first; the queue of messages from the system account */
    struct clustered_lane lanes[CLUSTERED_LANES];
    struct js_node *node;
    struct account *system; /* a counted reference */
    struct sub *subs[CLUSTERED_SUBS];
    char self[9];      /* this server's peer ID */
    char r1_info[512]; /* see js_clustered_r1_info */
    size_t r1_info_len;
    bool expelled; /* this server was removed from the meta group, and runs nothing until it is admitted */
    bool ended;    /* the API loop has stopped; nothing is sent or started any more */

    /* clustered_meta.h */
    struct meta_engine *table;    /* the committed assignments */
    struct meta_lead *lead;       /* NULL unless this server is the meta leader */
    bool settled;                 /* the table has all that was committed before this server started */
    bool failed;                  /* an entry could not be applied to the table */
    bool staging;                 /* a catch-up is running, and the table's changes are not acted on yet */
    uint64_t applied;             /* the index of the meta group's log that the table reflects */
    int64_t leaderless;           /* since when (monotonic) the meta group has no leader; 0: it has one */
    int64_t led_since;            /* since when (monotonic) this server leads it */
    uint64_t proposed, committed; /* counts of the entries that this server has proposed as the leader */
    uint64_t entries;             /* applied since the last snapshot */
    struct placement_member *members; /* the input of placement; `room` entries, like `shown` */
    struct js_peer *shown;
    size_t room;
    raft_id met[PEER_SET_MAX]; /* the servers that the leader last found available for placement */
    size_t met_count;
    /* [any loop] All changes through this index were posted to their streams. */
    _Atomic uint64_t ordered_index;
    /* [any loop] The meta group has a leader, and `ordered_index` follows its log. */
    atomic_bool is_led;

    struct net_timer snapshot, late, usage;
    struct clustered_stored *stored;     /* clustered_stored.h */
    struct clustered_adoption *adoption; /* clustered_adopt.h */
    struct clustered_deleted *deleted;   /* clustered_deleted.h */
    struct clustered_query *queries;     /* clustered_query.h */
    struct clustered_backup *backups;    /* clustered_backup.h */
    struct clustered_deferred *deferred; /* clustered_deferred.h */
    struct converging *converging;       /* clustered_converge.h */
    struct clustered_reopen *reopens;    /* clustered_reopen.h */
    struct names usages;                 /* clustered_usage.h */
    size_t usage_count;
    unsigned usage_step;
    struct ledger catchups; /* [any loop] bytes in flight to replicas that are catching up */

    /* clustered_restored.h */
    struct clustered_restored_consumer *restored_consumers; /* those that the table lacks */
    struct net_timer missing;
    struct clustered_awaited *awaited; /* restores that wait for the deletion of an older stream */

    /* clustered_accounts.h */
    struct names fetching; /* accounts whose requests wait for the resolver */
    struct held_budget fetching_budget;
    struct names unresolved; /* accounts that have assignments and are not loaded */
    struct net_timer resolve;

    /* clustered_deferred.h */
    struct held_queue for_lead;
    struct held_budget for_lead_budget;
    bool needs_lead; /* js_clustered_responder has left the current request to this server's next role */

    /* clustered_late.h */
    struct names late_origins; /* the servers whose requests were checked, by peer ID */
    struct table late_queries; /* held requests, by the token of their query */
    uint64_t late_serial;      /* of the last query; it starts at random */
    struct held_budget late_budget;

    /* clustered_system.h */
    struct js_task *removal; /* the request that waits until server `removed` has left the meta group */
    raft_id removed;
};

/* [js_node_new] Creates the node's `cluster` and `clustered` if its options enable clustering. Returns false
 * on allocation failure. */
bool js_clustered_open(struct js_node *);
/* Starts the meta group and subscribes in the system account. Returns false with a message in `err`; the
 * server then receives no requests. */
bool js_clustered_start(struct js_node *, char err[JS_NODE_ERROR_MAX]);
/* Drops all waiting requests when the API loop stops. Does nothing on a standalone server. */
void js_clustered_stop(struct js_node *, struct net_loop *);
/* [after the loops have ended] Frees the node's `clustered`, if it has one. */
void js_clustered_free(struct js_node *);
/* [any] Returns the `cluster` object in the info of an R1 asset on this server, or an empty slice on a
 * standalone server. It is valid as long as the node. */
slice js_clustered_r1_info(const struct js_node *);

#endif
