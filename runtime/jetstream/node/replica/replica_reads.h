/* replica_reads.h: linearizable reads on any replica of a stream, by Raft's ReadIndex
 * (cluster/replication/read_index.h).
 *
 * A direct get, or a request to a consumer, waits here until this replica has applied all that was
 * acknowledged before the request arrived. A replica that lags far behind passes direct gets to the other
 * replicas.
 *
 * The replica requests the read index with an empty message to $JSC.READ.<the last 8 characters of the sync
 * subject>. The leader replies with its ID, term and log index: eight bytes each, the numbers little-endian.
 * A Go leader does not subscribe there, and is queried on $JSC.SI.<account>.<stream> instead.
 *
 * Without a leader, a direct get is answered after two seconds with the header Midge-Stale, or refused if
 * `stale_reads` is off. With that option off, requests to consumers wait for a leader.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_REPLICA_READS_H
#define JETSTREAM_NODE_REPLICA_READS_H

#include "jetstream/cluster/groups/manager.h"
#include "jetstream/cluster/replication/read_index.h"
#include "jetstream/cluster/replication/stream_group.h"
#include "jetstream/node/held_queue.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/replica/term_probe.h"

#define READS_INBOX 64
/* The tags of its internal subscriptions begin with these. */
enum { READS_TERM_TAG = 1, READS_TAG };

/* Part of a replica, which zeroes it and fills in `terms` and the fields up to `name`. */
struct replica_reads {
    struct hosted_stream *stream;
    struct internal_sub *box;
    struct account *system;
    struct raft_group *group; /* NULL before the replica has joined, and after it has closed */
    struct stream_group *engine;
    slice group_name;
    bool damaged; /* messages are missing here, so other replicas serve the gets */
    char name[8]; /* the last token of the $JSC.READ subject; empty: the group has none */

    struct held_queue asked, later; /* reads from before and after the ReadIndex request in flight */
    bool due;                       /* those in `asked` can be served */
    bool stale;                     /* no quorum has confirmed that this replica is current */
    struct held_budget held;        /* Direct gets beyond its bound wait in the stream's own queue. */
    struct read_index point;
    struct sub *leader_sub, *answers;
    struct term_probe terms;
    char inbox[READS_INBOX];
    bool behind; /* the stream has unsubscribed from direct gets */
};

/* Queues a copy of a request, with which `answer` is called in a later turn. If `answer` is
 * hosted_stream_get, another replica may get the request instead. Returns false if the queue is full. */
bool reads_enqueue(struct replica_reads *, const struct stream_message *,
                   void (*answer)(struct hosted_stream *, const struct stream_message *, int64_t now));
/* Calls `then` when a quorum has confirmed that this replica is current, or with `current` false when there
 * is no leader. It is not called if the stream closes first. Returns false if the queue is full. */
bool reads_confirm(struct replica_reads *, void (*then)(void *ctx, bool current), void *ctx);
/* Requests the read index and serves a bounded number of reads. Call it at the end of the stream's turn. */
void reads_turn(struct replica_reads *, int64_t now);
/* Returns the latest time for the next reads_turn, or STORE_TIME_NONE if it needs no timer. */
int64_t reads_at(const struct replica_reads *);
/* Handles an internal message with one of the tags above. */
void reads_receive(struct replica_reads *, const struct internal_msg *);
/* Starts or stops serving the ReadIndex requests of followers, when this server gains or loses leadership. */
void reads_lead(struct replica_reads *, bool on);
/* Unsubscribes and empties the queue. With `answer`, for a stream that continues as R1, it serves the reads;
 * otherwise it drops them. */
void reads_close(struct replica_reads *, bool answer);

#endif
