/* msg_ids.h: the message ids (Nats-Msg-Id) of a stream's duplicate window.
 *
 * Entries are kept in the order of arrival: expired ones leave at the front, and those of a failed write
 * leave at the back. The table stores only 96 bits of a hash with secret seeds. Among a billion ids, a
 * collision has a probability of about 10^-11, and a client cannot construct one. An entry takes 36 to 72
 * bytes, whatever the length of its id. The table resizes in steps: adding an entry moves at most
 * MSG_IDS_MOVE_STEP others.
 *
 * One thread owns the table. Zeroed memory with random seeds is an empty table. Times are in nanoseconds. */
#ifndef JETSTREAM_MSG_IDS_H
#define JETSTREAM_MSG_IDS_H

#include "store/format/bytes.h"
#include "store/store.h"

#define MSG_IDS_MOVE_STEP 64

struct msg_id;

struct msg_id_ring {
    struct msg_id *entries; /* `cap` of them; `cap` is 0 or a power of two */
    uint32_t *slots;        /* `cap` hash buckets, each the head of a chain in the ring */
    size_t cap;
    size_t begin; /* index of the oldest entry */
    size_t used;  /* entries in the ring, including replaced ones */
};

struct msg_ids {
    uint64_t seed; /* random, like `other_seed` */
    uint64_t other_seed;
    struct msg_id_ring ring;
    struct msg_id_ring old; /* during a resize: the oldest entries, which have not moved to `ring` yet */
    size_t count;
};

/* The hash that stands for an id in one table. */
struct msg_id_key {
    uint64_t hash;
    uint32_t more;
};
struct msg_id_key msg_ids_key(const struct msg_ids *, slice id);

/* Records the id with its sequence and timestamp, and replaces an earlier entry for it. `seq` must not be
 * below any earlier one. Returns false on allocation failure. */
bool msg_ids_add(struct msg_ids *, slice id, uint64_t seq, int64_t ts);
bool msg_ids_add_key(struct msg_ids *, struct msg_id_key, uint64_t seq, int64_t ts);
/* Allocates what the next msg_ids_add needs, which then cannot fail. Returns false on allocation failure. */
bool msg_ids_reserve(struct msg_ids *);
/* Starts loading the memory that a look-up of this id will read. */
void msg_ids_prefetch(const struct msg_ids *, slice id);
/* Returns the sequence that was stored under this id within `window` before `now`, or 0. */
uint64_t msg_ids_find(const struct msg_ids *, slice id, int64_t now, int64_t window);
/* Removes at most `max` expired entries, and moves as many for a resize. Sets *due to the time at which the
 * next entry expires, or to INT64_MIN if the table is empty. */
void msg_ids_expire(struct msg_ids *, int64_t now, int64_t window, size_t max, int64_t *due);
/* Moves the time of every entry by `step`, but not beyond `now`. */
void msg_ids_shift(struct msg_ids *, int64_t step, int64_t now);
/* Removes the entries whose sequence is above `last`. */
void msg_ids_undo(struct msg_ids *, uint64_t last);
/* Returns the sequence of the oldest entry, or 0 if the table is empty or that entry was replaced. */
uint64_t msg_ids_oldest(const struct msg_ids *);
/* These return the sequence and the time of the entry at index `nth`, counted from the oldest. The sequence
 * is 0 for a replaced entry. `nth` must be below `count`. */
uint64_t msg_ids_seq_at_index(const struct msg_ids *, size_t nth);
int64_t msg_ids_timestamp_at_index(const struct msg_ids *, size_t nth);
/* Frees the memory and leaves an empty table with the same seeds. */
void msg_ids_free(struct msg_ids *);

/* Appends the seeds and all entries up to sequence `through`, in the format of ids.db. */
void msg_ids_write(const struct msg_ids *, uint64_t through, struct byte_buf *);
/* Returns the `through` that such bytes claim, without checking them, or 0. */
uint64_t msg_ids_file_through(slice bytes);
/* Replaces the table, including its seeds, by what msg_ids_write produced. Returns STORE_BAD_STATE if the
 * bytes are damaged or of another hash function, or STORE_NO_MEMORY, and then changes nothing. */
enum store_rc msg_ids_read(struct msg_ids *, slice bytes, uint64_t *through);

#endif
