/* rig_consumers.h: durable pull consumers of a rig's stream S, used through its first server. cluster_rig.h
 * has the rules. */
#ifndef SIM_RIG_CONSUMERS_H
#define SIM_RIG_CONSUMERS_H

#include "sim/cluster_rig.h"

bool rig_add_durable(struct cluster_rig *, const char *name, unsigned replicas);
/* Fetches so many messages, and waits for the confirmation of each ack. */
bool rig_consume(struct cluster_rig *, const char *name, unsigned count);
/* Waits for the consumer's info, and returns whether its ack floor is that stream sequence. */
bool rig_has_acked(struct cluster_rig *, const char *name, unsigned seq);

#endif
