/* replica.h: this server's replica of a replicated stream. It connects the hosted stream to its Raft group,
 * through the engine of cluster/replication/stream_group.h.
 *
 * Only the leader subscribes to the stream's subjects, but any replica serves direct gets. The stream owns
 * its replica. A function that takes a stream requires it to have one, unless its comment says otherwise.
 *
 *     NEW --open--> FOLLOWER <--> LEADER <-- ADOPTED <--adopt-- NEW
 *
 * A replica can close in any state. replica.c has the states and their table.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_REPLICA_H
#define JETSTREAM_NODE_REPLICA_H

#include "jetstream/cluster/groups/manager.h"
#include "jetstream/node/hosted/hosted_stream.h"

struct js_task;
struct js_waiter;
struct leader_waiter;
struct replica;

/* How a stream or consumer joins its Raft group. Functions copy what they keep of it. */
struct replica_config {
    slice group; /* its name */
    const raft_id *peers;
    size_t peer_count;
    bool memory;    /* the log is not kept on disk */
    bool fresh;     /* the group is new, so an empty log does not mean that state was lost */
    bool preferred; /* this server should be the first leader */
    bool learner;   /* this server receives the data before it may vote */
    slice sync;     /* the subject for catch-up requests, $JSC.SYNC.<8 characters> */
    /* A stream applies no entry until this many consumer replicas are open, for ten seconds at most, because
     * interest and work queue retention depend on them. */
    size_t consumers;
    slice state;         /* a restored consumer's initial state; see consumer_instance_set_initial_state */
    uint64_t meta_index; /* of a consumer's creation or update, for replica_knows_consumer */
    /* The client that gets a reply when this server leads, or NULL. A successful call takes ownership. */
    struct js_waiter *waiter;
};

/* ---- lifecycle ---- */

/* Returns a NEW replica, which the caller stores in the stream before hosted_stream_prepare. Returns NULL on
 * allocation failure or without a system account. */
struct replica *replica_new(struct hosted_stream *, const struct replica_config *);
/* Joins the Raft group, after hosted_stream_open. Returns false after logging the reason; the caller must
 * then close the stream. */
bool replica_open(struct hosted_stream *);
/* Scales up: gives an open R1 stream a replica. The stream keeps serving while its group forms. Returns false
 * with the failure, and the stream then remains R1. */
bool replica_adopt(struct hosted_stream *, const struct replica_config *, struct js_failure *);
/* Scales down: deletes the replica and its log, and the stream continues as R1. Returns false while entries
 * are outstanding; the caller must repeat the call after the stream's next turn. */
bool replica_release(struct hosted_stream *);
/* Returns whether replica_release has begun, so that publishes must wait. An R1 stream returns false. */
bool replica_is_leaving(const struct hosted_stream *);
/* Closes and frees the stream's replica, if it has one, before the engine ends. Its waiters get no reply.
 * `destroy` also steps down and deletes the group's files. */
void replica_close(struct hosted_stream *, bool destroy);

/* ---- events ---- */

/* Runs the stream's turn in place of stream_turn: applies committed entries, follows changes of the leader,
 * and serves waiting reads. */
void replica_turn(struct hosted_stream *, int64_t now);
/* Makes a learner a voting member, whatever its log says. */
void replica_promote(struct replica *);
/* Allows this server to lead, or makes it step down and stay a follower. A replica that has failed to write
 * never leads again. */
void replica_allow_leadership(struct replica *, bool on);
/* Reports that the stream's configuration changes at that index of the meta group's log. */
void replica_updated(struct replica *, uint64_t meta_index);

/* ---- requests ---- */

/* Takes ownership of a client that waits for the stream's creation or update. The client gets its reply when
 * this server leads with the current configuration. It is dropped when another server leads, which replies.
 */
void replica_add_waiter(struct hosted_stream *, struct js_waiter *);
/* Queues a copy of a direct get until this replica has applied all that was acknowledged before. Returns
 * false if the queue is full; the caller must offer the request again later. */
bool replica_get(struct hosted_stream *, const struct stream_message *);
/* Defers a consumer's request in the same way, or until that wait times out, and then calls `then` with a
 * copy of the message. Returns false if the request was not deferred, because the stream is R1, this server
 * is no follower or the queue is full. The caller must then serve it at once. */
bool replica_defer_read(struct hosted_stream *, const struct stream_message *,
                        void (*then)(struct hosted_stream *, const struct stream_message *, int64_t now));
/* Calls `then`, perhaps before it returns, with whether a read is now linearizable; see reads_confirm. For an
 * R1 stream it always is. */
void replica_confirm(struct hosted_stream *, void (*then)(void *ctx, bool current), void *ctx);
/* Calls the waiter as leader_check_wait does. An R1 stream is confirmed at once. */
void replica_check_lead(struct hosted_stream *, struct leader_waiter *);
/* These propose a purge or the deletion of a message. The client gets its reply when the entry is applied.
 * They return false if this server cannot propose now. The caller keeps the task. */
bool replica_purge(struct hosted_stream *, const struct js_task *);
bool replica_remove(struct hosted_stream *, const struct js_task *);

/* ---- queries that accept NULL for an R1 stream ---- */

/* Returns whether this server leads the stream; true for NULL. */
bool replica_leads(const struct replica *);
/* Returns whether this server knows a leader of the stream; true for NULL. */
bool replica_has_leader(const struct replica *);
/* Returns whether it lags or is damaged, and leaves direct gets to other replicas; false for NULL. */
bool replica_is_behind(const struct replica *);
/* Returns whether the stream's leader certainly retains messages for a consumer that was created or updated
 * at that index of the meta group's log; true for NULL. When the result changes, consumer_replica_reply is
 * called. */
bool replica_knows_consumer(const struct replica *, uint64_t meta_index);
/* Returns the Raft group, or NULL if none was joined. */
struct raft_group *replica_group(const struct replica *);

/* ---- other queries ---- */

/* Returns the name of the Raft group, which is valid as long as the replica. */
slice replica_group_name(const struct replica *);
bool replica_is_in_group(const struct replica *, slice group);
/* Returns a static text for the health check, or NULL if the replica is healthy. */
const char *replica_health_error(const struct replica *);
/* Returns how many messages this server has yet to send to that peer in a catch-up. */
uint64_t replica_lag(const struct replica *, slice peer);
/* Returns the callbacks through which the stream's engine proposes entries. */
struct stream_log replica_log(struct replica *);
/* Writes the `cluster` object of the stream's info. The replica must have joined its group. */
void replica_put(const struct hosted_stream *, struct codec_json_writer *);
/* Appends the same object, or nothing if the replica has not joined its group. */
void replica_write(const struct hosted_stream *, struct codec_out *);

#endif
