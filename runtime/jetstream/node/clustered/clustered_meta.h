/* clustered_meta.h: connects the table of assignments (clustered.h) to the meta group.
 *
 * It applies committed entries and snapshots to the table, saves a snapshot about once a minute, and keeps
 * the leader's state while this server leads. Each change of the table goes to js_clustered_run.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_META_H
#define JETSTREAM_NODE_CLUSTERED_META_H

#include "jetstream/node/clustered/clustered.h"

/* The progress of the meta group's log. `lost_goal` implies js_clustered.failed. */
struct clustered_meta {
    /* A goal could not be posted, and the table will not report its change again, so the retry must run all
     * assignments. */
    bool lost_goal;
    /* The entries that are being applied cannot have been applied before this server's start. */
    bool entries_are_new;
    uint64_t refused_index; /* The last log index that was refused, and that Raft has to deliver again. */
    size_t next_entry;      /* The next entry within the log index that is being applied. */
    uint64_t entries;       /* The number of entries that were applied since the last snapshot. */
    int64_t leaderless;     /* since when (monotonic) the meta group has no leader; 0: it has one */
    struct net_timer rebuild, snapshot;

    /* These count only while js_clustered.lead is set. */
    /* The monotonic time at which this server became the meta leader. */
    int64_t led_since;
    /* The numbers of entries that this server has proposed, and of those that are committed. */
    uint64_t proposed, committed;
    struct placement_member members[RAFT_PEERS_MAX]; /* the input of placement */
    raft_id met[PEER_SET_MAX];                       /* the servers that were last available for placement */
    size_t met_count;
};

/* The meta group's callbacks. Their context is a struct js_clustered. */
extern const struct js_meta_upper js_clustered_upper;

/* Creates the empty table of assignments. Call it before the meta group starts. */
void js_clustered_open_table(struct js_clustered *);
/* Stops the snapshots and frees the leader's state. The table stays until js_clustered_free. */
void js_clustered_close_table(struct js_clustered *);
/* Records that this server had no memory for a committed change. It tries again every second. Meanwhile it
 * fails the health check, and neither leads the meta group nor saves a snapshot of it. Any callback may call
 * this. */
void js_clustered_out_of_memory(struct js_clustered *);
/* Like js_clustered_out_of_memory, for a goal that the table will not report again. The retry then runs all
 * assignments. */
void js_clustered_lost_goal(struct js_clustered *);
/* On the meta leader, gives groups that lack peers the servers that have become available since the last
 * call. Call it periodically. */
void js_clustered_use_new_servers(struct js_clustered *);
/* Returns whether this server has applied all that the present meta leader has committed. */
bool js_clustered_has_all_commits(const struct js_clustered *);
/* Returns the assignments as requests must see them: on the meta leader they include its proposals. Do not
 * keep the result across turns. */
const struct meta_engine *js_clustered_table(const struct js_clustered *);

#endif
