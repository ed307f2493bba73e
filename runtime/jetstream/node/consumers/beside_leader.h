/* beside_leader.h: moves the leadership of a busy consumer to the server that leads its stream. The consumer
 * then reads each message as soon as it is committed, which saves a hop for each job.
 *
 * The consumer's leader checks after every BESIDE_DELIVERIES deliveries, which needs no timer and covers
 * creation, failover and stream moves. At most BESIDE_MAX busy consumers of a stream are moved to one server.
 * Leadership stays if it came from an operator's step-down, if a client is pinned, or if a member is offline
 * or a Go server.
 *
 * Owner thread: the stream's loop.
 *
 * Tests: test_beside_leader */
#ifndef JETSTREAM_NODE_BESIDE_LEADER_H
#define JETSTREAM_NODE_BESIDE_LEADER_H

#include "jetstream/node/consumers/consumer_replica.h"

enum { BESIDE_DELIVERIES = 256, BESIDE_MAX = 4 };

/* Call it after each turn of the replica. Begins a handover to the stream's leader if one is due. If this
 * server leads both, it also allows the consumer to delay its commit notices to followers. */
void beside_leader_move_consumer_if_due(struct consumer_replica *);
/* Returns whether the consumer has delivered lately, and is led by the server that leads its stream. */
bool beside_leader_has_active_consumer(const struct consumer_replica *);

#endif
