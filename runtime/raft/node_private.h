/* node_private.h: the internals of a Raft node, shared by node.c (effects, events, opening), node_sync.c
 * (making state durable before it is acknowledged), node_snapshot.c (the node's own snapshots),
 * node_install.c (a leader's snapshots) and node_ahead.c (entries that arrive during a catch-up). */
#ifndef RAFT_NODE_PRIVATE_H
#define RAFT_NODE_PRIVATE_H

#include "raft/files.h"
#include "raft/log.h"
#include "raft/node.h"
#include "raft/recent.h"
#include "raft/shared_buffer.h"
#include "raft/wire.h"
#include "store/storage_job.h"

/* Events that arise while the node carries out the engine's effects. The node steps them afterwards. */
struct later {
    bool failed, unreadable, applied;
    /* The index of a committed entry that could not be read, or 0. No later entry is passed to the upper
     * layer. */
    uint64_t missing;
    uint64_t damaged; /* The index of an entry that could not be read for sending to a peer, or 0. */
    uint64_t processed_index, applied_index;
};

struct sync {
    struct storage_job job; /* Used if the node has a storage port. */
    /* `out` is true from raft_node_sync_begin to raft_node_sync_end, and the node must not be freed
     * meanwhile. `log` and `vote` say what the sync covers. */
    bool out, log, vote;
    uint64_t op;
    /* The time at which the oldest entry in this sync was written, or the start of the sync if it has no
     * entry. */
    int64_t since;
    struct raft_promise promise;
    int rc;
    struct raft_files *files;
    uint8_t bytes[RAFT_PROMISE_SIZE]; /* The encoded promise for promise.idx. */
    /* The job's only write if the log has no list of writes to append the promise to. */
    struct storage_write promise_write;
    void (*done)(void *ctx);
    void *ctx;
};

struct draft {
    struct raft_snapshot_draft file; /* There is no pending snapshot if `file.bytes` is NULL. */
    size_t state_len;
    bool is_leaders; /* The snapshot came from the leader (node_install.c). */
    bool wanted;     /* The snapshot is to be saved as soon as the previous save has ended. */
};

struct saving {
    struct storage_job job;
    struct raft_node *node;
    struct draft draft;
    bool out;
    bool is_void;             /* A newer snapshot has superseded this one, and may have removed its file. */
    atomic_bool is_cancelled; /* see raft_node_cancel_drafts */
    void (*ended)(void *ctx); /* The callback of raft_node_await_drafts, or NULL. */
};

/* The upper layer's progress in applying entries. It outlives a reopening, after which the engine starts from
 * its snapshot. */
struct upper_progress {
    uint64_t handed;             /* The last index that was passed to the upper layer. */
    uint64_t processed, applied; /* The indexes that the upper layer has reported. */
    /* After a reopening, the entries through this index are not passed up again. It is 0 once the engine is
     * past them. */
    uint64_t skip_through;
};

/* Append messages that are stepped later, in the order of their arrival. */
struct raft_ahead {
    struct ahead_entry *first, *last;
    size_t bytes;
};

/* The encoding of an append entry as the log stores it, and the buffer that holds it. */
struct encoded_append {
    struct body *buffer; /* NULL if there is no encoding. */
    slice bytes;
};

struct raft_node {
    struct raft_node_config config; /* Kept for reopening. Its `dir`, `group` and `boot` are not valid. */
    struct upper_progress upper;
    bool refused;  /* see raft_node_refuse */
    bool discards; /* raft_node_discard sets this field and `next_members`. */
    const struct raft_peers *next_members;
    bool online; /* The state from the last RAFT_EV_NETWORK. */
    struct raft *raft;
    struct raft_log *log;
    struct raft_recent recent;
    struct raft_ahead ahead;
    /* The messages of a catch-up that are held back while its snapshot is being saved, beginning with the
     * snapshot's own. */
    struct raft_ahead held;
    /* While `held` is stepped: the index of the leader's snapshot if its file is durable. Otherwise 0. */
    uint64_t saved_ahead;
    struct raft_files files;
    struct raft_host host;
    void *ctx;
    char group[RAFT_GROUP_MAX];
    size_t group_len;
    bool volatile_log, keep_commit;
    int64_t now, wall;
    int error;
    bool busy; /* inside run() */
    struct later later;

    struct raft_promise asked; /* The promise that the next sync will write to promise.idx. */
    uint64_t op;               /* The highest engine operation that waits for a sync, or 0. */
    bool sync_log, sync_vote;
    bool told_sync;
    /* The log has entries that no sync covers yet. The first of them was written at `unsynced_since`. */
    bool has_unsynced;
    int64_t unsynced_since;
    bool sync_was_slow;  /* The last sync ended more than RAFT_FIRM_FOR after its `since`. */
    bool sync_was_quick; /* The last sync took at most RAFT_SYNC_DEFERRAL. If not, no sync is deferred. */
    bool is_deferred;    /* A sync is needed, but the node has put off requesting it from its host. */
    bool defers_sync;    /* The current step does not request a sync from the host. */
    int64_t armed;
    /* The sync in progress. While `sync.out` is set, only that sync touches promise.idx and tav.idx. */
    struct sync sync;
    struct storage_port *port;
    struct storage_file *promise; /* The storage's handle of promise.idx. */

    struct draft draft;
    struct saving saving;

    uint64_t stored_commit; /* The commit index that a restart would find. */

    struct raft_wire_entries entries; /* The decoded entries of a received message. */
    struct raft_wire_entries applied; /* The decoded entries that are being passed to the upper layer. */
    /* The received message, while it is stepped. The caller holds the reference. */
    struct encoded_append received;
    struct encoded_append appended; /* the log's last entry, if the present step has encoded it */
    struct body *lent;              /* see raft_node_buffer */
    uint8_t *body;
    size_t body_cap;
};

/* node.c: raft_node_open. `closed` is NULL, or the node that this one replaces: a log in memory is shared
 * with it, and the caller must detach it from one of the two. */
int raft_node_load(const struct raft_node_config *c, const struct raft_node *closed, int64_t now,
                   int64_t wall, struct raft_node **out);

/* Asks the node's owner for a sync that covers the engine's operation `op`. */
void raft_node_request_sync(struct raft_node *n, uint64_t op);
/* Like raft_node_request_sync, for an operation that stores a promise. The sync may be deferred if no commit
 * waits for it. */
void raft_node_request_promise_sync(struct raft_node *n, uint64_t op);
/* node_sync.c: returns true if a start after a kill would find the whole log, and its fsyncs keep up. */
bool raft_node_is_firm(const struct raft_node *n);

/* node_ahead.c: keeps or replays entries, after the append message `e` with that body was stepped. */
void raft_ahead_after(struct raft_node *n, const struct raft_event *e, slice body);
/* Copies an append message into a list. Drops it if the list is full, or on allocation failure. */
void raft_ahead_keep(struct raft_ahead *a, const struct raft_event *from, slice body);
/* Steps and frees all messages of a list, and then the live entries that they have reached. */
void raft_ahead_step_all(struct raft_node *n, struct raft_ahead *a);
void raft_ahead_clear(struct raft_ahead *a);

/* node_install.c: returns true if it has taken the append message, which the caller then does not step. */
bool raft_install_holds(struct raft_node *n, const struct raft_event *e, slice body);
/* Steps the held messages. `saved` is the snapshot's index, or 0 if the storage could not save it. */
void raft_install_resume(struct raft_node *n, uint64_t saved);

/* node_snapshot.c: cancels all pending snapshots, so that none of them compacts the log. raft_node_end_drafts
 * also waits until the storage has finished writing. */
void raft_node_void_drafts(struct raft_node *n);
void raft_node_end_drafts(struct raft_node *n);
/* Hands a pending snapshot to the storage, which must not be saving another one of this node. */
void raft_node_submit_draft(struct raft_node *n, struct draft);

#endif
