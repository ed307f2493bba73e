/* consumer_replica.h: what connects a consumer that has several replicas with its raft group: the engine
 * between them is cluster/replication/consumer_group.h. For node/.
 *
 * Each server has the consumer's seat (consumer_seat.h); who leads the group has the consumer, too.
 *
 * Owner: the stream's loop. */
#ifndef JETSTREAM_CONSUMER_REPLICA_H
#define JETSTREAM_CONSUMER_REPLICA_H

#include "jetstream/node/replica/replica.h"

struct consumer_group;
struct consumer_replica;

/* One that runs alone here goes on in its group, with its state. false: see the failure; nobody was told. */
bool consumer_replica_open(struct hosted_stream *, slice name, const struct consumer_config *,
                           int64_t created, const struct replica_config *, struct js_failure *);
struct consumer_replica *consumer_replica_find(const struct hosted_stream *, slice name);
/* Of hosted_stream.consumer_replicas. */
struct consumer_replica *consumer_replica_next(const struct consumer_replica *);
/* The stream has another configuration. */
void consumer_replica_follow(struct consumer_replica *);
/* Another server leads it, as far as we know. */
bool consumer_replica_is_elsewhere(const struct consumer_replica *);
/* Then: the members of its info as monitoring has them, without `cluster`. */
void consumer_replica_view(const struct consumer_replica *, struct codec_json_writer *, bool config);
/* `told` is answered when it leads. */
void consumer_replica_update(struct consumer_replica *, const struct consumer_config *,
                             const struct replica_config *);
/* Replies to the clients that wait for its creation or update, if it leads and replica_knows_consumer. */
void consumer_replica_reply(struct consumer_replica *);
/* It is alone again, and its group goes. false: it is lost until the next start, see the failure. */
bool consumer_replica_release(struct consumer_replica *, struct js_failure *);
bool consumer_replica_is_of(const struct consumer_replica *, slice group);
/* It is a member now, whatever the log says of that. */
void consumer_replica_join(struct consumer_replica *);
/* `destroy`: it leaves the group, and its files go. */
void consumer_replica_close(struct consumer_replica *, bool destroy);
/* NULL: there is none. */
struct raft_group *consumer_replica_group(const struct consumer_replica *);
void consumer_replica_let_lead(struct consumer_replica *, bool on); /* as replica_let_lead */
/* As replica_trouble; one that has just been made has time to find its leader. */
const char *consumer_replica_trouble(const struct consumer_replica *);
slice consumer_replica_name(const struct consumer_replica *);
slice consumer_replica_group_name(const struct consumer_replica *);
/* Its members, as `cluster` of the consumer's info: an object. */
void consumer_replica_put(const struct consumer_replica *, struct codec_json_writer *);
void consumer_replica_write(const struct consumer_replica *, struct codec_out *);

/* ---- for the consumer that it runs ---- */

struct consumer_group *consumer_replica_engine(const struct consumer_replica *);
/* A reader that was behind may take messages again. */
void consumer_replica_wake(struct consumer_replica *);

/* Calls the waiter as leader_check_wait does. */
void consumer_replica_check_lead(struct consumer_replica *, struct leader_waiter *);

#endif
