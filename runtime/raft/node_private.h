/* node_private.h: the inside of a node, shared by node.c (effects, events, opening), node_sync.c (what it
 * does for the disk to be ahead of what it says), node_snapshot.c (its own snapshots), node_install.c (a
 * leader's) and node_ahead.c (entries that arrive during a catch-up). */
#ifndef RAFT_NODE_PRIVATE_H
#define RAFT_NODE_PRIVATE_H

#include "raft/files.h"
#include "raft/log.h"
#include "raft/node.h"
#include "raft/recent.h"
#include "raft/shared_buffer.h"
#include "raft/wire.h"
#include "store/storage_job.h"

/* Events that come up while effects are carried out, and are stepped afterwards. */
struct later {
    bool failed, unreadable, applied;
    uint64_t missing; /* a committed entry that could not be read: none behind it is handed up. 0: none */
    uint64_t damaged; /* one that a peer was to get; 0: none */
    uint64_t processed_index, applied_index;
};

struct sync {
    struct storage_job job; /* first; with a port */
    bool out, log, vote;    /* out: between begin and end; the node must stay */
    uint64_t op;
    int64_t since; /* when the oldest entry that it covers was written; without one, when it began */
    struct raft_promise promise;
    int rc;
    struct raft_files *files;
    uint8_t bytes[RAFT_PROMISE_SIZE];   /* of promise.idx */
    struct storage_write promise_write; /* when the log has no writes to add it to */
    void (*done)(void *ctx);
    void *ctx;
};

struct draft {
    struct raft_snapshot_draft file; /* without bytes: there is none */
    size_t state_len;
    bool is_leaders; /* node_install.c */
    bool wanted;     /* to be saved as soon as the one before is */
};

struct saving {
    struct storage_job job; /* first */
    struct raft_node *node;
    struct draft draft;
    bool out;
    bool is_void;             /* another snapshot has come meanwhile, and may have removed this one's file */
    void (*ended)(void *ctx); /* see raft_node_await_drafts; or NULL */
};

/* How far the upper layer is. It outlives a reopening, after which the engine starts from its snapshot. */
struct upper_progress {
    uint64_t handed;             /* the last index that it was given */
    uint64_t processed, applied; /* what it has reported */
    uint64_t skip_through;       /* an earlier node has handed these up; 0: the engine is past them */
};

/* Append messages that are stepped later, in the order of their arrival. */
struct raft_ahead {
    struct ahead_entry *first, *last;
    size_t bytes;
};

/* The encoding of an append entry as the log stores it, and the buffer that holds it. */
struct encoded_append {
    struct body *buffer; /* NULL: there is none */
    slice bytes;
};

struct raft_node {
    struct raft_node_config config; /* for reopening; dir, group and boot are not valid */
    struct upper_progress upper;
    bool refused;  /* see raft_node_refuse */
    bool discards; /* see raft_node_discard, like the next */
    const struct raft_peers *next_members;
    bool online; /* RAFT_EV_NETWORK */
    struct raft *raft;
    struct raft_log *log;
    struct raft_recent recent;
    struct raft_ahead ahead;
    struct raft_ahead held; /* a catch-up's messages, from the snapshot on that is being saved */
    uint64_t saved_ahead;   /* while they are stepped: the index of that snapshot, if its file is durable */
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

    struct raft_promise asked; /* what promise.idx will say after the next sync */
    uint64_t op;               /* the highest that waits for a sync; 0: none */
    bool sync_log, sync_vote;
    bool told_sync;
    bool has_unsynced; /* entries that no sync covers yet, of which the first was written at: */
    int64_t unsynced_since;
    bool sync_was_slow; /* the last one has ended more than RAFT_FIRM_FOR after its `since` */
    bool defers_sync;   /* the present step asks the host for no sync */
    int64_t armed;
    struct sync sync; /* the one in work; while it is out that alone touches promise.idx and tav.idx */
    struct storage_port *port;
    struct storage_file *promise; /* promise.idx as the storage knows it */

    struct draft draft;
    struct saving saving;

    uint64_t stored_commit; /* what a restart would find */

    struct raft_wire_entries entries; /* of a message */
    struct raft_wire_entries applied; /* of an entry handed up */
    struct encoded_append received;   /* that message, while it is stepped; the caller has the reference */
    struct encoded_append appended;   /* the log's last entry, if the present step has encoded it */
    struct body *lent;                /* see raft_node_buffer */
    uint8_t *body;
    size_t body_cap;
};

/* node.c: raft_node_open. `closed` is NULL, or the node that this one replaces: a log in memory is shared
 * with it, and the caller must detach it from one of the two. */
int raft_node_load(const struct raft_node_config *c, const struct raft_node *closed, int64_t now,
                   int64_t wall, struct raft_node **out);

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

/* node_snapshot.c: no draft so far will take the log's place; `end` also waits until the storage has none. */
void raft_node_void_drafts(struct raft_node *n);
void raft_node_end_drafts(struct raft_node *n);
/* Hands a draft to the storage, which must have none of this node. */
void raft_node_submit_draft(struct raft_node *n, struct draft);

#endif
