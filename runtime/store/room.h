/* room.h: tells whether the disk has room for new messages, and keeps up with them.
 *
 * A store appends for as long as the disk lets it, because a replica must apply what its group has committed.
 * So the code that admits a message checks for room first. For all kinds of store. Owner thread: the
 * store's. */
#ifndef STORE_ROOM_H
#define STORE_ROOM_H

#include "store/store.h"

/* Returns false if writing `bytes` would take the space that is kept for acks, purges and deletions.
 * store_status then reports STORE_NO_SPACE until there is room. Queries the file system only while space is
 * scarce. */
bool store_has_room(struct store *, uint64_t bytes);

/* Returns whether writing `bytes` leaves a quarter of the space that is kept for acks, purges and deletions.
 * It is for small messages without which a client could not make room. storage_has_headroom does the same for
 * a storage, on any thread. */
bool store_has_headroom(struct store *, uint64_t bytes);
struct storage;
bool storage_has_headroom(struct storage *, uint64_t bytes);

/* [any] Returns whether writing `bytes` leaves an eighth of the headroom, which a start and a snapshot
 * need. */
bool storage_can_spare(struct storage *, uint64_t bytes);

/* [any] Queries the file system, and returns true if only the headroom is left. It changes nothing. */
bool storage_is_full(const struct storage *);
/* [any] Returns how many jobs have failed, for lack of space or otherwise. */
unsigned storage_failed_jobs(const struct storage *);

/* Returns false if appending a record of `bytes` could make the thread wait for the disk. The store then
 * starts the necessary writes, and the caller calls again after hooks.progress or hooks.ready. A write that
 * fails here is reported as by store_commit. */
bool store_keeps_up(struct store *, uint64_t bytes);

#endif
