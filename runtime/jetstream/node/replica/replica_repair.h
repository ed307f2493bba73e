/* replica_repair.h: connects a replica with its repair engine (cluster/replication/repair.h), and paces the
 * scrub, a background check of its message files. A replica in memory has no repair engine.
 *
 * While the engine blocks the replica, an election that it wins is not passed on to the stream, its store
 * holds reads back, and no snapshot is saved.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_REPLICA_REPAIR_H
#define JETSTREAM_NODE_REPLICA_REPAIR_H

#include "jetstream/cluster/replication/repair.h"
#include "jetstream/node/replica/replica_reads.h"

enum { REPAIR_TAG = 16 }; /* the tag of its internal subscriptions */

/* Part of a replica; zeroed at first. */
struct replica_repair {
    struct replica_reads *reads; /* leads to the stream, its group and the replica's message queue */
    char sync[CATCHUP_SUBJECT_MAX];
    struct repair *engine; /* NULL before the first turn */
    struct sub *subs[2];
    uint64_t won_term;   /* an election that was not passed on to the stream yet; 0: none */
    uint64_t current_at; /* the store reflects no entry above this index; 0: not known yet */
    bool was_catching_up;
    int64_t stuck_since; /* since when it catches up without a leader while all members are online; or 0 */
    uint64_t stuck_at;   /* the store's last sequence at that time */
    struct net_timer timer;
    int64_t timer_at;
    struct net_timer scrub;
    bool scrub_reserved; /* the timer ends at a time that the loop's budget has granted */
};

/* Copies the group's catch-up subject. `reads` must stay valid until replica_repair_close. */
void replica_repair_init(struct replica_repair *, struct replica_reads *, slice sync);
/* Stops the scrub and frees the engine. The stream must still have its store. */
void replica_repair_close(struct replica_repair *);
/* Call it before the stream's turn. Returns whether the log must not be applied in that turn. */
bool replica_repair_before(struct replica_repair *);
/* Runs the engine. Call it after the stream's turn. */
void replica_repair_after(struct replica_repair *);
/* Handles an internal message with REPAIR_TAG. */
void replica_repair_receive(struct replica_repair *, const struct internal_msg *);
/* Calls stream_group_on_leader_change, but delays an election that this server won (`we`) while the replica
 * is blocked. */
void replica_repair_led(struct replica_repair *, bool we, uint64_t term);
/* Returns whether the replica may save a Raft snapshot now. */
bool replica_repair_allows_snapshot(const struct replica_repair *);
/* Returns a static text for the health check, or NULL if the store is intact and verified. */
const char *replica_repair_health_error(const struct replica_repair *);
/* Writes the field `repair` of a stream's `cluster` object, if there was any damage. */
void replica_repair_put(const struct replica_repair *, struct codec_json_writer *);

#endif
