/* replica_repair.h: connects a replica with its repair engine (cluster/replication/repair.h), and paces the
 * background check of its message files. A replica in memory has no engine, and all calls do nothing.
 *
 * While the engine blocks the replica, an election that it wins is not passed on to the stream, its store
 * holds reads back, and no snapshot is saved.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_REPLICA_REPAIR_H
#define JETSTREAM_NODE_REPLICA_REPAIR_H

#include "jetstream/cluster/replication/repair.h"
#include "jetstream/node/replica/replica_reads.h"

enum { REPAIR_TAG = 16 }; /* of its letters */

/* Part of a replica; zeroed at first. */
struct replica_repair {
    struct replica_reads *reads; /* has the stream, its group and its letterbox */
    char sync[CATCHUP_SUBJECT_MAX];
    struct repair *engine; /* NULL before the first turn */
    struct sub *subs[2];
    uint64_t won_term;   /* an election that the stream has not been told of; 0: none */
    uint64_t current_at; /* the store reflects no entry above this index; 0: not known yet */
    bool was_catching_up;
    int64_t stuck_since; /* it catches up, all members are online, and nobody leads; 0: it is not so */
    uint64_t stuck_at;   /* the store's last sequence then */
    struct net_timer timer;
    int64_t timer_at;
    struct net_timer scrub;
    bool scrub_reserved; /* the timer ends at a time that the loop's budget has granted */
};

void replica_repair_init(struct replica_repair *, struct replica_reads *, slice sync);
void replica_repair_close(struct replica_repair *);
/* Before the stream's turn. Returns whether the log must not be applied in it. */
bool replica_repair_before(struct replica_repair *);
/* After the stream's turn. */
void replica_repair_after(struct replica_repair *);
void replica_repair_letter(struct replica_repair *, const struct letter *);
/* In place of stream_group_led. */
void replica_repair_led(struct replica_repair *, bool we, uint64_t term);
bool replica_repair_allows_snapshot(const struct replica_repair *);
/* For health checks; NULL when there is no damage. */
const char *replica_repair_trouble(const struct replica_repair *);
/* Writes the member `repair` of a stream's `cluster` object, if there was any damage. */
void replica_repair_put(const struct replica_repair *, struct codec_json_writer *);

#endif
