/* inventory.h: keeps a single server's list of durable consumers (directory/known_consumers.h) up to date.
 *
 * The functions do nothing in a cluster and for a memory stream. The stream must have an engine.
 *
 * Owner thread: the stream's loop. */
#ifndef JETSTREAM_NODE_CONSUMERS_INVENTORY_H
#define JETSTREAM_NODE_CONSUMERS_INVENTORY_H

#include "jetstream/node/hosted/hosted_stream.h"

/* Adds the running consumer of that name, if it is durable and its files are synced. */
void hosted_inventory_add_consumer(const struct hosted_stream *, slice consumer);
/* Removes a consumer. Call it before its files are deleted. */
void hosted_inventory_remove_consumer(const struct hosted_stream *, slice consumer);
/* Removes all consumers of a stream that is deleted or, with `is_restored`, replaced by a backup. */
void hosted_inventory_clear_consumers(const struct hosted_stream *, bool is_restored);

#endif
