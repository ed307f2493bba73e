/* stream_group.h: connects a replicated stream to its Raft group.
 *
 *     publish --> stream --admitted--> [proposals of a turn] --> Raft group
 *                   ^                                               |
 *                   '----- stream_apply <---- [committed entries] <-'
 *
 * The group encodes the leader's proposals, applies committed entries to the stream in the same way on
 * every replica, and compacts the log with snapshots (docs/internals/stream-apply.md).
 *
 * Numbering. The leader numbers the messages that it proposes (the Go server's clseq). Some are refused
 * when they are applied. Their count (clfs) is the same on all replicas, and a message's sequence is its
 * number minus that count.
 *
 * Recovery. A restart begins at the last snapshot and keeps the store. Entries that the store already
 * reflects are *replayed*: they restore what only the log knows, and change no message. Messages that the
 * store lacks come from the leader (catchup.h), and nothing is applied until then. The store uses
 * STORE_SYNC_ALWAYS: no reply waits for its fsyncs, but a power cut then loses messages only at its end.
 *
 * Lifetime. The owner calls stream_group_new, creates the stream with stream_group_log, and passes it to
 * stream_group_join. It frees the group before it ends the stream.
 *
 * The engine has no I/O and runs on the stream's thread. The Raft callbacks only queue. stream_group_turn
 * does the work, and the owner calls it instead of stream_turn. `now` and deadlines are monotonic times.
 * The group copies the slices that it keeps.
 *
 * Tests: test_stream_group, test_stream_group_apply, test_stream_group_peers, test_catchup, test_group_sim */
#ifndef JETSTREAM_CLUSTER_STREAM_GROUP_H
#define JETSTREAM_CLUSTER_STREAM_GROUP_H

#include "jetstream/group_log/catchup.h"
#include "jetstream/group_log/role.h"
#include "raft/raft.h"

struct stream_group;

enum stream_group_trouble {
    /* The log contradicts the stream. The owner deletes the group's files and the stream's messages, and
     * joins again as an empty replica. */
    STREAM_GROUP_RESET,
    /* The store or an allocation has failed, and nothing more is applied. The owner steps down and reports
     * the error. After a delay it reopens the stream and the group, and the log supplies what is missing. */
    STREAM_GROUP_BROKEN,
};

/* The callbacks of a group. Only `flow`, `may_lead` and `may_extend` may be NULL. A callback must not call
 * the group unless its comment allows it. */
struct stream_group_sink {
    void *ctx;
    /* Proposes the entries in that term and in order, either all or none. */
    enum raft_rc (*propose)(void *ctx, uint64_t term, const struct raft_entry *, size_t count);
    /* Reports that entries up to `processed` were handled, and that the stream's state includes those up
     * to `applied`; they differ inside a batch. It may call stream_group_on_leader_change and
     * stream_group_committed. */
    void (*applied)(void *ctx, uint64_t processed, uint64_t applied);
    /* Saves a snapshot at the applied index and compacts the log, synchronously. With `force` it does so
     * even while other replicas are catching up. */
    enum raft_rc (*snapshot)(void *ctx, slice state, bool force);
    /* These two callbacks save a snapshot in two steps without waiting for the disk, with raft_node_draft and
     * raft_node_save_draft. The group takes the second step once the store is durable. */
    enum raft_rc (*draft)(void *ctx, slice state);
    void (*save_pending_snapshot)(void *ctx);
    /* On the leader, these two callbacks reply to an applied purge or delete request. `why` is NULL on
     * success, and `count` is the number of purged messages. */
    void (*purged)(void *ctx, const struct entry_purge *, const struct js_failure *why, uint64_t count);
    void (*removed)(void *ctx, const struct entry_remove *, const struct js_failure *why);
    /* Sends a flow control reply of a mirror or source, which a leader has passed through the log. */
    void (*flow)(void *ctx, slice reply, slice hdr);
    /* Reports, once, that the group has stopped applying entries. */
    void (*trouble)(void *ctx, enum stream_group_trouble, const char *why);
    /* Returns true if the Raft group has a known leader. */
    bool (*has_leader)(void *ctx);
    /* Gives up leadership, if this replica has it. */
    void (*step_down)(void *ctx);
    /* Steps down and stays out of elections until it is called with `on` false (RAFT_EV_PAUSE,
     * RAFT_EV_RESUME). */
    void (*pause)(void *ctx, bool on);
    void (*wake)(void *ctx); /* requests stream_group_turn in this turn */
    /* Returns true if the whole log is committed and applied. Only stream_group_release calls it. */
    bool (*has_settled)(void *ctx);
    /* Returns true if snapshots may carry midge's extension, which servers before 2.15 refuse. NULL means
     * false. */
    bool (*may_extend)(void *ctx);
    /* Returns false while the replica must not act on an election that it has won. NULL means true. */
    bool (*may_lead)(void *ctx);
    /* Reports that the stream's epochs may have changed. It may call stream_group_diverged, and may be NULL.
     */
    void (*check_epochs)(void *ctx);
};

struct stream_group_options {
    struct stream_group_sink sink;
    struct catchup_link link;
    [[gnu::nonstring]] char self[CATCHUP_NAME]; /* this server's id */
    slice sync;                                 /* the assignment's catch-up subject, $JSC.SYNC.<8>; copied */
    /* As leader, this replica writes its decisions into the log. false: it leads as a Go server does, which
     * lets tests mix both kinds. */
    bool decides;
    bool snapshots_sources;     /* snapshots carry the source positions, which servers before 2.15 refuse */
    bool one_by_one;            /* a gap is proposed as one entry per sequence, for servers without ranges */
    uint64_t log_bytes;         /* bytes of entries that trigger a snapshot; 0: 8 MiB */
    struct ledger *outstanding; /* server-wide limit on unacknowledged catch-up bytes; borrowed */
};

struct stream_group *stream_group_new(const struct stream_group_options *);
/* Replaces the options `snapshots_sources` and `one_by_one`, after a reload. */
void stream_group_set_log_formats(struct stream_group *, bool snapshots_sources, bool one_by_one);
/* Returns the value for stream_options.log. */
struct stream_log stream_group_log(struct stream_group *);
/* Attaches the stream that was created with this group's log. The group borrows it until
 * stream_group_free. Entries that were committed earlier wait until now. */
void stream_group_join(struct stream_group *, struct stream *);
/* Attaches a running stream that has no log yet, to scale it up. The stream continues on its own until
 * this replica is elected, and then uses the log. */
void stream_group_adopt(struct stream_group *, struct stream *);
/* Starts detaching the stream, to scale it down to one replica, and stops new proposals. Returns true once
 * all entries are durable in the store and the stream no longer needs the group. Otherwise call it again
 * in a later turn. */
bool stream_group_release(struct stream_group *, int64_t now);
/* Returns whether stream_group_release has been called. */
bool stream_group_is_leaving(const struct stream_group *);
/* Returns whether the next turn has entries to give to Raft. */
bool stream_group_has_proposals(const struct stream_group *);
/* Suspends applying entries while `on` is true, as long as the stream's consumers are not all known. */
void stream_group_hold(struct stream_group *, bool on);
/* While `on` is true, a catch-up requests and stores no messages. Call it after each turn. */
void stream_group_postpone_fetch(struct stream_group *, bool on, int64_t now);
/* While `on` is true, a message that would take the last quarter of the disk's headroom is not applied. It
 * waits for a later turn, or for a snapshot that replaces it. */
void stream_group_spare_disk(struct stream_group *, bool on);
/* Makes the next turn save a snapshot if the log exceeds the lower limit that applies while the disk is short
 * of room or, with `always`, if the log has any new entry. */
void stream_group_compact_soon(struct stream_group *, bool always);
/* Ends all catch-ups and frees the group. Call it before the stream ends. */
void stream_group_free(struct stream_group *);

/* ---- inputs from the Raft group (struct raft_upper) ---- */

struct body;

/* Queue the committed entries of one index, or a copy of a snapshot, and call sink.wake. The group shares
 * `buffer`, which holds the entries' data (raft/shared_buffer.h), or copies them if that is NULL. */
void stream_group_committed(struct stream_group *, uint64_t index, const struct raft_entry *, size_t count,
                            struct body *buffer);
void stream_group_state(struct stream_group *, uint64_t index, slice snapshot);
/* Returns true if the first thing to apply is a snapshot that ends after the stream's messages, and then
 * drops all that is queued. Such a snapshot removes what later messages have replaced, before they are
 * fetched. The owner must discard the Raft log. */
bool stream_group_drop_later_state(struct stream_group *);
/* Stops applying entries, and reports STREAM_GROUP_RESET once. */
void stream_group_diverged(struct stream_group *, const char *why);
/* Says that the entries up to `index` may be old, because they come from the disk or from a catch-up. The
 * duplicate window of later ones begins when they are applied. */
void stream_group_delayed(struct stream_group *, uint64_t index);
/* Reports that another server has become the leader. A running catch-up sends its request to the new leader
 * without the usual pause. */
void stream_group_new_leader(struct stream_group *);
/* Makes this replica propose the stream's state when it next becomes the leader, because the other replicas
 * may never have received it. */
void stream_group_announce_again(struct stream_group *);
/* Ends a catch-up that no replica can serve, because damage has cut the end off the files of each. Marks what
 * is missing as damage, so that the repair engine collects what each peer still has. Does nothing when no
 * catch-up runs, or when the file store fails. */
void stream_group_abandon_catchup(struct stream_group *, int64_t now);
/* Records that this replica has become the leader in `term` if `we` is set (RAFT_NOTE_LEADER), and otherwise
 * that it is not the leader. */
void stream_group_on_leader_change(struct stream_group *, bool we, uint64_t term);

/* ---- the role (role.h) ---- */

/* Returns the role and its terms. The pointer is valid as long as the group. */
const struct group_lead *stream_group_lead(const struct stream_group *);
/* Makes an ELECTED replica the LEADER, when its host begins to serve clients. */
void stream_group_serve(struct stream_group *);

/* ---- the configuration, which comes from the meta group ---- */

/* Records that the stream and its consumers on this server reflect the meta group's log at least up to
 * `meta_index`. `changed` says that one of them has changed since the last call. */
void stream_group_informed(struct stream_group *, uint64_t meta_index, bool changed);
/* Records that the stream's configuration was updated at that index, which the stream's log must record
 * even if the policy is the same. */
void stream_group_updated(struct stream_group *, uint64_t meta_index);
/* Returns true if the stream's log refers to a meta index that this server has not reached. */
bool stream_group_lags_meta(const struct stream_group *);
/* Makes the leader propose this server's meta index, when the one in the log belongs to a history that the
 * meta group has lost. */
void stream_group_reset_meta(struct stream_group *);
/* Returns true if this replica leads and waits for stream_group_informed to report a higher index. */
bool stream_group_awaits_meta(const struct stream_group *);
/* Returns true if the last update of the configuration has been applied from the log and its limits are
 * enforced. */
bool stream_group_is_configured(const struct stream_group *);
/* Returns the meta index up to which the leader knows the consumers whose interest it decides by, or
 * UINT64_MAX if it does not decide by interest. */
uint64_t stream_group_interest_index(const struct stream_group *);
/* Returns true if this follower enforces no limits of its own although the leader of `term` has proposed
 * none. If that lasts while the follower is current, the leader is a Go server or an earlier release, and
 * the caller calls stream_group_follow_configuration. */
bool stream_group_awaits_policy(const struct stream_group *, uint64_t term);
/* Makes an idle follower enforce the limits of its own configuration (local mode in stream/policy.h). */
void stream_group_follow_configuration(struct stream_group *);

/* ---- turns ---- */

/* Applies committed entries, acts on a change of leader, drives catch-ups, calls stream_turn, proposes the
 * turn's entries, and saves a snapshot when one is due. Call it at the end of a turn, and at the times
 * that the stream's wake_at and stream_group_deadline name. */
void stream_group_turn(struct stream_group *, int64_t now);
/* Returns the latest time for the next turn, or STORE_TIME_NONE if there is no deadline. */
int64_t stream_group_deadline(const struct stream_group *);
/* Saves a snapshot before a shutdown, so that the next start has nothing to replay. */
void stream_group_save_at_shutdown(struct stream_group *, int64_t now);

/* ---- requests ---- */

/* Propose a purge or a delete on the leader. The replica that leads when the entry is applied replies
 * through its sink. The purge's `last` is filled in here. Both return false if the entry cannot be
 * proposed now, or is too large. */
bool stream_group_purge(struct stream_group *, const struct entry_purge *);
bool stream_group_remove(struct stream_group *, const struct entry_remove *);
/* After stream_group_purge or stream_group_remove has returned false, returns why the entry is too large
 * (entry_fits), or NULL if a retry can succeed. The text is valid until the next proposal. */
const char *stream_group_refusal(const struct stream_group *);

/* Handles a message that arrived on a subscription of the catch-up link. */
void stream_group_message(struct stream_group *, slice subject, slice reply, slice body, int64_t now);
/* Returns true if a message for stream_group_message has to wait for the disk. The owner offers it again
 * after the next turn. */
bool stream_group_defers(struct stream_group *, slice subject, slice body);

/* Returns the log index of the last erase that this replica has applied or replayed, or 0. */
uint64_t stream_group_last_erase_index(const struct stream_group *);
/* [leader] Proposes to drop the FACT_ERASED records up to this log index, once every member has performed
 * those erases. Later snapshots then omit them. Returns false if it could not propose that. */
bool stream_group_drop_erase_records(struct stream_group *, uint64_t through);
/* Makes the next turn save a snapshot. If the last save failed, this one cancels catch-ups from the log. */
void stream_group_compact_now(struct stream_group *);

struct stream_group_status {
    bool leads;
    uint64_t term;
    uint64_t failed; /* the number of refused messages (clfs) */
    bool catching_up;
    /* The replica needs a catch-up, but stream_group_postpone_fetch has suspended it. */
    bool fetch_postponed;
    bool broken;
    uint64_t applied, processed;
    uint64_t begun; /* clients may have had replies for entries up to this index */
};
/* Fills in the status. It may be called before the group has a stream. */
void stream_group_status(const struct stream_group *, struct stream_group_status *);
/* Returns how many messages a catch-up still has to transfer to the peer, or 0 if it has none. */
uint64_t stream_group_lag(const struct stream_group *, slice peer);

/* Returns true if the entries that are being proposed contain a purge, an erase, a new configuration or a
 * leader's first entry. A power cut must not undo those once they are committed, whatever `replica_ack` says.
 * Call it only within sink.propose. */
bool stream_group_must_sync(const struct stream_group *);

#endif
