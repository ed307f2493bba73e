/* members.h: checks that the replicas of a stream reach the same bucket.
 *
 * A clustered server writes the marker object midge.servers/ID.3 once it has checked its bucket at a start or
 * a reload. ID is its Raft peer ID in hex. A replica looks for all members' markers when it opens and when
 * the members change. If one is missing, the replica reports it and, as leader, evicts nothing. Markers are
 * never deleted, so a member that is down does not block eviction. */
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
