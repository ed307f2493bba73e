/* inventory.h: keeps a single server's list of durable consumers (directory/known_consumers.h) up to date.
 *
 * The functions do nothing in a cluster and for a memory stream. The stream must have an engine.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_CONSUMERS_INVENTORY_H
#define JETSTREAM_NODE_CONSUMERS_INVENTORY_H

#include "jetstream/node/hosted/hosted_stream.h"

/* Adds the running consumer to the server's list of known consumers, if it is durable and synced. */
void hosted_add_known_consumer(const struct hosted_stream *, slice consumer);
/* Removes a consumer. Call it before its files are deleted. */
void hosted_remove_known_consumer(const struct hosted_stream *, slice consumer);
/* Drops a stream's consumers from the list when it is deleted or (`is_restored`) replaced by a backup. */
void hosted_clear_known_consumers(const struct hosted_stream *, bool is_restored);

#endif
