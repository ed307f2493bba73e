/* applied.h: the position in a Raft log through which a file store has applied the entries.
 *
 * The store's maintenance records the position in blocks.db, after the changes of those entries are durable.
 * The record is therefore a lower bound, which is about a second old while the store changes. Another server
 * may have used the store since, so the owner compares the record with its log.
 *
 * Owner thread: the store's. A memory store records nothing. */
#ifndef STORE_APPLIED_H
#define STORE_APPLIED_H

#include <stdint.h>

struct store;

struct store_applied {
    uint64_t group; /* a hash of the group's name */
    uint64_t term;  /* The term of the log's last entry. */
    uint64_t index; /* 0 if no position is recorded. */
};

/* Notes that the store's changes so far include those of the entries up to this position. */
void store_note_applied(struct store *, struct store_applied);
/* Returns the last recorded position, or zeros. */
struct store_applied store_applied(struct store *);

#endif
