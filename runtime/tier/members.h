/* members.h: checks that the replicas of a stream reach the same bucket.
 *
 * A server of a cluster puts the marker midge.servers/ID.3 once its bucket has passed the check of a start or
 * a reload. Every replica looks for the markers of its group when it opens and when the members change. It
 * reports a marker that is missing, and as the leader it evicts nothing meanwhile. The markers stay, so a
 * member that is down holds nothing up. An id is a Raft peer id: eight letters or digits. */
#ifndef TIER_MEMBERS_H
#define TIER_MEMBERS_H

#include <stddef.h>
#include <stdint.h>

struct tier;
struct tier_service;

/* [any thread] Sets this server's id. Call it before tier_service_configure. */
void tier_service_set_member(struct tier_service *, uint64_t id);
/* [the tier's thread] Copies the ids of the group. Call it before each turn. The tier may be NULL. */
void tier_set_members(struct tier *, const uint64_t *ids, size_t count);

#endif
