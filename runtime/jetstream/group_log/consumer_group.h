/* consumer_group.h: connects a replicated consumer to its Raft group.
 *
 *     leader's consumer --decisions--> [entries of a turn] --> Raft group --> state on each replica
 *                       --effects----> [held until those entries are committed] --> clients
 *
 * Every replica applies the log to its consumer_store. Only the leader runs a struct consumer, on an
 * in-memory copy of the state that is ahead of the log. The group holds that consumer's deliveries and
 * replies until all earlier decisions are committed, so a change of leader loses only what no client has
 * seen. With ack policy none or with flow control, deliveries are not held (docs/spec/jetstream-cluster.md
 * 6). With consumer_group_written they are held only until a quorum has written those decisions.
 * A delivery that was held when the lead was lost may still be committed. The replica then tells the leader,
 * so that it does not count toward max_deliver.
 *
 * The owner uses a group as follows:
 *   - It calls consumer_group_new, and opens the Raft group (js_group_open) with callbacks that call
 *     consumer_group_committed, consumer_group_state and consumer_group_on_leader_change.
 *   - On every replica it calls stream_consumer_join with consumer_group_ops and the group.
 *   - In sink.lead with a state, it calls consumer_new with that state, with the sink from
 *     consumer_group_effects and with the group as `ctx`. It then calls consumer_group_join.
 *   - In sink.lead with NULL, it ends and frees the consumer. Effects are no longer held then.
 *
 * The engine has no I/O and runs on the stream's thread. The Raft callbacks only queue, and
 * consumer_group_turn does the work. `now` and deadlines are monotonic times. The group copies the slices
 * that it keeps.
 *
 * Tests: test_consumer_group, test_cluster_consumers */
#ifndef JETSTREAM_CLUSTER_CONSUMER_GROUP_H
#define JETSTREAM_CLUSTER_CONSUMER_GROUP_H

#include "jetstream/group_log/committed.h"
#include "jetstream/group_log/role.h"
#include "jetstream/consumer/consumer.h"
#include "jetstream/stream/stream.h"

#define CONSUMER_GROUP_HELD (8u << 20) /* bytes of held effects above which deliveries pause */

struct consumer_group;

/* The callbacks of a group. Only the last three may be NULL. A callback must not call the group,
 * except as described above and in struct stream_group_sink. */
struct consumer_group_sink {
    void *ctx;
    /* These four work like those of struct stream_group_sink. */
    enum raft_rc (*propose)(void *ctx, uint64_t term, const struct raft_entry *, size_t count);
    void (*applied)(void *ctx, uint64_t processed, uint64_t applied);
    /* The snapshot is saved synchronously only if `force` is set. */
    enum raft_rc (*snapshot)(void *ctx, slice state, bool force);
    void (*step_down)(void *ctx);
    /* Reports a failure after which nothing more is applied. The owner steps down, reports the error, and
     * closes and reopens the group after a delay. */
    void (*trouble)(void *ctx, const char *why);
    void (*wake)(void *ctx); /* requests consumer_group_turn in this turn */
    /* Starts the consumer on `state`, which the group owns, or stops it if `state` is NULL. If it returns
     * false for a start, the group steps down. */
    bool (*lead)(void *ctx, struct consumer_store *state);
    /* Reports on every replica that the consumer is done with a message, for stream_settled. Sequence 0
     * stands for any number of messages. */
    void (*settled)(void *ctx, uint64_t seq);
    /* Returns true if waiting pull requests may be written to the log. Servers before 2.7.1 treat such
     * entries as corrupt. NULL means true. */
    bool (*notes_requests)(void *ctx);
    /* Returns false while an elected replica must not start the consumer. NULL means true. */
    bool (*may_lead)(void *ctx);
    /* Sends CONSUMER_UNSENT to the leader, for a delivery that this replica has recorded but never sent. */
    void (*not_sent)(void *ctx, uint64_t seq, int64_t ts);
};

struct consumer_group_options {
    struct consumer_group_sink sink;
    /* Only its wall_offset is read. It is borrowed until consumer_group_free. */
    const struct consumer_stream *stream;
    struct consumer_store *state; /* the consumer's durable state; borrowed until consumer_group_free */
    struct consumer_policy policy;
    bool keeps_interest; /* the stream has interest or work queue retention */
    bool at_once;        /* deliveries are not held: ack policy none, or flow control */
    /* A value that identifies the configuration under which the state changes. A leader records it as
     * REMARK_RULES. */
    uint64_t rules;
};

struct consumer_group *consumer_group_new(const struct consumer_group_options *);
/* Calls consumer_group_leave and frees the group. */
void consumer_group_free(struct consumer_group *);
/* Replaces the options from `policy` on, after an update of the consumer or its stream. */
void consumer_group_update(struct consumer_group *, const struct consumer_group_options *);
/* Returns whether the last leader has recorded other rules than those of the options. */
bool consumer_group_has_other_rules(const struct consumer_group *);

/* ---- inputs from the Raft group (struct raft_upper) ---- */

/* These two functions queue a copy of the committed entries of one index, or of a snapshot, and call
 * sink.wake. */
void consumer_group_committed(struct consumer_group *, uint64_t index, const struct raft_entry *,
                              size_t count);
void consumer_group_state(struct consumer_group *, uint64_t index, slice snapshot);
/* Records that this replica has become the leader in `term` if `we` is set, and otherwise that it is not the
 * leader. */
void consumer_group_on_leader_change(struct consumer_group *, bool we, uint64_t term);
/* Handles RAFT_NOTE_WRITTEN: a quorum has written all proposed entries, so their deliveries and statuses need
 * not wait for the commit. The owner calls it only for a consumer whose deliveries a crash may undo. */
void consumer_group_written(struct consumer_group *);
/* Returns the role and its terms. The pointer is valid as long as the group. */
const struct group_lead *consumer_group_lead(const struct consumer_group *);

/* ---- turns ---- */

/* Applies committed entries, acts on a change of leader, proposes the turn's decisions, releases held
 * effects, and saves a snapshot when one is due. */
void consumer_group_turn(struct consumer_group *, int64_t now);
/* Returns the latest time for the next turn, or STORE_TIME_NONE if there is no deadline. */
int64_t consumer_group_deadline(const struct consumer_group *);
/* Drops the held effects and, on the leader, stops the consumer. Call it before a shutdown or a removal. */
void consumer_group_leave(struct consumer_group *);
/* Saves a snapshot before a shutdown, if all committed entries are applied and some are newer than the
 * last snapshot. */
void consumer_group_save_at_shutdown(struct consumer_group *, int64_t now);

/* ---- the leader's consumer ---- */

/* Returns the sink for the leader's consumer, which passes the effects on to `real` with `ctx`. The group
 * borrows `real` for the consumer's lifetime. */
const struct consumer_sink *consumer_group_effects(struct consumer_group *, const struct consumer_sink *real,
                                                   void *ctx);
/* Registers the leader's consumer. The owner keeps ownership of it. */
void consumer_group_join(struct consumer_group *, struct consumer *);
/* Calls `fn` when all decisions so far are committed, which may be at once. If leadership is lost first,
 * it calls `fn` with `lost` set. Returns false, without a call, on allocation failure. */
bool consumer_group_when_committed(struct consumer_group *, void (*fn)(void *ctx, bool lost), void *ctx);

/* The operations for stream_consumer_join, with the group as `consumer`. They decide retention from the
 * committed state, and pass notifications to the leader's consumer. */
extern const struct stream_consumer_ops consumer_group_ops;

/* Prepares for the end of the Raft log, when the consumer continues with this server as its only replica. A
 * follower applies the queued entries. A leader copies its uncommitted decisions into the durable state.
 * Returns true if it has done that copy. */
bool consumer_group_end_log(struct consumer_group *, int64_t now);
/* Emits the held effects of the decisions that consumer_group_end_log has kept, after the owner has made the
 * state durable. consumer_group_leave must follow. */
void consumer_group_confirm_all(struct consumer_group *, int64_t now);
/* Returns whether all decisions of the leader's consumer are committed, and their effects sent. */
bool consumer_group_is_settled(const struct consumer_group *);

struct consumer_group_status {
    bool leads, broken;
    uint64_t term, applied;
};
void consumer_group_status(const struct consumer_group *, struct consumer_group_status *);

/* Returns true if the entries that are being proposed contain a reset or a new configuration. A power cut
 * must not undo those once they are committed, whatever `replica_ack` says. Call it only within
 * sink.propose. */
bool consumer_group_must_sync(const struct consumer_group *);

#endif
