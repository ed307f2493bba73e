/* node.h: one member of a raft group with its files: the engine's driver.
 *
 * A node owns the engine, the log and the small files, and carries out the engine's effects. What leaves the
 * process it gives to its host: messages as subjects and bytes, committed entries, notes, the time of the
 * next tick. The same node runs in the server, in the three-process test and in the simulator.
 *
 *     host --> raft_node_message / _tick / _propose / ... --> engine --> effects --> files
 *     host <-- send, subscribe, apply, note, arm, want_sync <-------------------------'
 *
 * Durability. Writes go to the system's cache at once. When something waits for more, the host is told
 * want_sync (once) and calls raft_node_sync when it sees fit (at the end of a turn, or after gathering):
 * one sync then covers all that was asked so far.
 *
 * Callbacks are made from inside node calls. They may call nothing of the node but raft_node_applied. All
 * calls come from one thread. Times: now is monotonic, wall is Unix time, both nanoseconds. */
#ifndef RAFT_NODE_H
#define RAFT_NODE_H

#include "raft/raft.h"

struct disk;
struct storage_port;
struct raft_log;
struct raft_log_keys;
struct raft_node;

struct raft_host {
    void (*subscribe)(void *ctx, slice subject, bool on);
    /* reply may be empty. Own messages must not come back. */
    void (*send)(void *ctx, slice subject, slice reply, slice body);
    /* A committed append entry, in order of index; its Normal, Snapshot, AddPeer and RemovePeer entries
     * (maybe none). Report with raft_node_applied, now or later. */
    void (*apply)(void *ctx, uint64_t index, uint64_t term, const struct raft_entry *entries, size_t count);
    /* The state is that of this snapshot now. */
    void (*apply_snapshot)(void *ctx, uint64_t index, slice data);
    void (*note)(void *ctx, const struct raft_effect *note);
    void (*arm)(void *ctx, int64_t deadline);
    void (*want_sync)(void *ctx);
    /* Tells the node's owner that a sync was deferred. The owner must call raft_node_end_sync_deferral within
     * RAFT_SYNC_DEFERRAL. If this field is NULL, no sync is deferred. */
    void (*defer_sync)(void *ctx);
    void (*stored)(void *ctx, uint64_t index, const struct raft_append *ae); /* optional: for watching */
};

struct raft_node_config {
    struct disk *disk;
    const char *dir;                  /* the group's folder; its parent exists */
    slice group;                      /* its name, at most RAFT_GROUP_MAX bytes; copied */
    uint64_t block_size;              /* RAFT_LOG_BLOCK or RAFT_LOG_BLOCK_META */
    const struct raft_log_keys *keys; /* of an encrypted log (log.h); NULL: none */
    struct storage_port
        *port; /* of the storage that makes it durable, together with all others, in its journal;
                  the node's calls come from the port's thread. NULL: it syncs its files itself */
    struct storage_port
        *opening_port; /* NULL, or that of the thread in raft_node_open, if `port` is another's */
    bool keep_commit;  /* the meta group: commit.idx */
    bool was_open; /* this process may have had the directory open before, and the journal may hold its writes
                    */
    /* The in-memory log from before a reopening (raft_node_copy_log), or NULL. The node copies it. */
    struct raft_log *former_log;
    struct raft_config raft;
    struct raft_peers boot; /* the members when the folder does not say; size 0: fail without */
    const struct raft_host *host;
    void *ctx;
};

/* Ends the deferral of a sync, and calls `want_sync` unless another sync has covered the entries. */
void raft_node_end_sync_deferral(struct raft_node *n, int64_t now);

/* Open the files and load. 0 or -errno; -ENOENT: no peers are known. */
int raft_node_open(const struct raft_node_config *config, int64_t now, int64_t wall, struct raft_node **out);
/* For a node that was opened before its owner existed: replaces `ctx` of its configuration, and sets the
 * time. */
void raft_node_adopt(struct raft_node *n, void *ctx, int64_t wall);
/* Once: subscribe, hand up what is committed. Then the member waits for RAFT_EV_NETWORK. */
void raft_node_start(struct raft_node *n, int64_t now);
/* Replaces a node that a write error has closed by a new one on the same files, and starts that. The upper
 * layer keeps its state: no index is handed up a second time. No sync may be in work. Returns 0, or -errno
 * while the disk still fails; then *n is unchanged and the call can be repeated. Blocks on the disk. */
int raft_node_reopen(struct raft_node **n, int64_t now, int64_t wall, uint64_t seed);
/* Before a node is closed whose files stay: hands the names and peers that no sync has carried to the
 * storage. */
void raft_node_leave_files(struct raft_node *n);
/* Returns a copy of a volatile log, with which the member can open again after a close, or NULL. The caller
 * closes it. */
struct raft_log *raft_node_copy_log(struct raft_node *n);
/* Nothing more is written; it waits for a draft that the storage has. */
void raft_node_close(struct raft_node *n);

const struct raft *raft_node_raft(const struct raft_node *n);

/* A message on one of our subscriptions. False: malformed, dropped. */
bool raft_node_message(struct raft_node *n, int64_t now, slice subject, slice reply, slice body);
void raft_node_tick(struct raft_node *n, int64_t now, int64_t wall);
/* Reads the Unix time at which an entry was appended, for monitoring. Returns false if the log cannot tell.
 */
bool raft_node_time_of(struct raft_node *n, uint64_t index, int64_t *wall);
/* Any other event. */
enum raft_rc raft_node_event(struct raft_node *n, const struct raft_event *e, uint64_t *index);
/* Passes the event to the engine and ignores a refusal. Use it for events that are retried, or refused only
 * when obsolete. A failed write is still reported to the node's owner. */
static inline void raft_node_step_ignoring_result(struct raft_node *n, const struct raft_event *e)
{
    (void)raft_node_event(n, e, NULL);
}
/* Processed and applied so far. */
void raft_node_applied(struct raft_node *n, int64_t now, uint64_t processed, uint64_t applied);

/* Make durable what was asked for. Blocks. */
void raft_node_sync(struct raft_node *n, int64_t now);
/* The same in three steps, for hosts with another thread for the disk. begin: false when nothing waits or one
 * is in work already. run blocks, on any one thread, while the owner goes on with the node; then end, on the
 * owner's. Between begin and end the node must not be closed. */
bool raft_node_sync_begin(struct raft_node *n);
void raft_node_sync_run(struct raft_node *n);
void raft_node_sync_end(struct raft_node *n, int64_t now);

/* Replaces raft_node_sync_run if the node has a storage port. After the sync, `done` is called on the port's
 * thread, and must lead to raft_node_sync_end. */
void raft_node_sync_submit(struct raft_node *n, void (*done)(void *ctx), void *ctx);
/* Adds what was asked for since then to that sync, if the storage has not begun it. Returns true if it has
 * done so; the host then owes no other sync. */
bool raft_node_sync_extend(struct raft_node *n);
/* Returns true if receipts may have committed entries that no sync covers yet. A host that closes the node
 * and keeps its files makes one more sync first. */
bool raft_node_owes_sync(const struct raft_node *n);
bool raft_node_has_port(const struct raft_node *n);

/* Saves `state`, the upper layer's state at the applied index, as a synced snapshot, and compacts the log.
 * After storage_begin_shutdown the storage may save it instead, and the next start compacts the log. */
enum raft_rc raft_node_snapshot(struct raft_node *n, int64_t now, slice state, bool force);
/* The same without waiting for the disk. draft takes the state at the applied index, in place of an earlier
 * draft. save_draft, when all that the state speaks of is durable, has the storage write it; the log is
 * compacted when the port tells that it is done. Nobody hears when that fails, or another snapshot or a catch
 * up comes in between: the log still has all. */
enum raft_rc raft_node_draft(struct raft_node *n, slice state);
void raft_node_save_draft(struct raft_node *n);
/* Both, for a state that speaks of nothing but itself. */
enum raft_rc raft_node_snapshot_soon(struct raft_node *n, slice state);
/* For a group whose files are about to be removed: gives up the drafts, and lets the storage skip the one
 * that it has not begun to write. */
void raft_node_cancel_drafts(struct raft_node *n);
/* Gives up the drafts before a close. Returns true if the storage is writing one, and then calls `ended` with
 * the host's context afterwards. That may close the node. */
bool raft_node_await_drafts(struct raft_node *n, void (*ended)(void *ctx));

/* Closes the member after the current event, as a failed write does. The host calls it from an effect that it
 * cannot carry out. `error` is a negative errno. */
void raft_node_fail(struct raft_node *n, int error);
/* Lets `apply` or `apply_snapshot` refuse its index for lack of memory. The member closes, and hands that
 * index up again after it has reopened. */
void raft_node_refuse(struct raft_node *n);
/* Hands up the rest of the log, committed or not, for an upper layer that goes on without the group. Those
 * indexes are not handed up again. Returns 0, or why an entry cannot be read. */
int raft_node_hand_up_rest(struct raft_node *n);
/* Closes the member with the error -ECANCELED at the end of the running or the next event. It reopens as one
 * that has lost its log and snapshot, and hands everything up from the beginning. With `members`, which must
 * stay valid until then, it also takes those as its group, and has lost its vote. A callback may call this.
 */
void raft_node_discard(struct raft_node *n, const struct raft_peers *members);
/* The errno of the write that closed the member, 0 when none did. */
int raft_node_error(const struct raft_node *n);

#endif
