/* consumer_replica.h: this server's replica of a replicated consumer. It connects the consumer to its Raft
 * group, through the engine of cluster/replication/consumer_group.h.
 *
 * Every replica owns an instance (consumer_instance.h) with the committed state. While it leads the group, it
 * also runs a hosted consumer, which delivers the messages. The stream owns its consumer replicas.
 *
 *     OPENING --> JOINED --close--> CLOSING --the group has closed--> CLOSED
 *
 * Callers see only JOINED replicas. consumer_replica.c has the states and their table.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_CONSUMER_REPLICA_H
#define JETSTREAM_NODE_CONSUMER_REPLICA_H

#include "jetstream/node/replica/replica.h"

struct consumer_config;
struct consumer_group;
struct consumer_replica;

/* ---- lifecycle ---- */

/* Creates or recovers the replica on an open stream, and joins its group. If the consumer runs here as R1,
 * the replica takes over its state. Returns false with the failure, and the caller then keeps the waiter. */
bool consumer_replica_open(struct hosted_stream *, slice name, const struct consumer_config *,
                           int64_t created, const struct replica_config *, struct js_failure *);
/* Saves and applies a copy of a new configuration. Takes ownership of the waiter, which gets its reply if
 * this server leads. After a failure the replica steps down, and its stream is reopened. */
void consumer_replica_update(struct consumer_replica *, const struct consumer_config *,
                             const struct replica_config *);
/* Scales down: closes the replica, deletes its log, and continues the consumer as R1 with its state. Returns
 * false with the failure; the consumer may then be missing until the next start. */
bool consumer_replica_release(struct consumer_replica *, struct js_failure *);
/* Closes the replica and its hosted consumer, and frees them later. Its waiters get no reply. `destroy` also
 * steps down and deletes all files. */
void consumer_replica_close(struct consumer_replica *, bool destroy);

/* ---- events ---- */

/* Applies the retention policy of the stream's new configuration. */
void consumer_replica_stream_updated(struct consumer_replica *);
/* Replies to the clients that wait for its creation or update, if it leads and replica_knows_consumer. */
void consumer_replica_reply(struct consumer_replica *);
/* Makes a learner a voting member, whatever its log says. */
void consumer_replica_promote(struct consumer_replica *);
/* Allows this server to lead, or makes it step down and stay a follower. A replica that has failed never
 * leads again. */
void consumer_replica_allow_leadership(struct consumer_replica *, bool on);
/* Schedules a turn, which retries the deliveries that met backpressure. */
void consumer_replica_wake(struct consumer_replica *);
/* Calls the waiter as leader_check_wait does. */
void consumer_replica_check_lead(struct consumer_replica *, struct leader_waiter *);

/* ---- queries; their results are valid as long as the replica ---- */

/* Returns the stream's consumer replica of that name, or NULL. */
struct consumer_replica *consumer_replica_find(const struct hosted_stream *, slice name);
/* Returns the next one in hosted_stream.consumer_replicas, or NULL. */
struct consumer_replica *consumer_replica_next(const struct consumer_replica *);
slice consumer_replica_name(const struct consumer_replica *);
slice consumer_replica_group_name(const struct consumer_replica *);
bool consumer_replica_is_in_group(const struct consumer_replica *, slice group);
/* Returns the Raft group, or NULL if the argument is NULL. */
struct raft_group *consumer_replica_group(const struct consumer_replica *);
struct consumer_group *consumer_replica_engine(const struct consumer_replica *);
/* Returns whether this server does not lead the consumer, and so runs no hosted consumer for it. */
bool consumer_replica_is_follower(const struct consumer_replica *);
/* Returns a static text for the health check, or NULL if the replica is healthy. A new consumer has five
 * seconds to elect a leader. */
const char *consumer_replica_health_error(const struct consumer_replica *);
/* Writes the fields of a follower's info, without `cluster`, into an open JSON object. `config` includes the
 * configuration. */
void consumer_replica_view(const struct consumer_replica *, struct codec_json_writer *, bool config);
/* These write the `cluster` object of the consumer's info, to a JSON writer or to a buffer. */
void consumer_replica_put(const struct consumer_replica *, struct codec_json_writer *);
void consumer_replica_write(const struct consumer_replica *, struct codec_out *);

#endif
