/* msg_ids.h: the message ids that a stream has seen within its duplicate window.
 *
 * Entries are in the order in which they came, so those that are too old go from the front, and those whose
 * messages a failed write has taken back go from the end. An id is known by 96 bits of a hash under secret
 * seeds: two of a billion ids are taken for the same one once in 10^11 times, and nobody can choose such two.
 * One owner; zeroed memory but for the seeds is an empty table. Memory: 36 to 72 bytes an entry, however long
 * its id is. */
#ifndef JETSTREAM_MSG_IDS_H
#define JETSTREAM_MSG_IDS_H

#include "store/format/bytes.h"

struct msg_id;

struct msg_ids {
    uint64_t seed; /* of the hash: random */
    uint64_t other_seed;
    struct msg_id *ring; /* a power of two, or none */
    uint32_t *slots;     /* as many: where in the ring each chain begins */
    size_t cap;
    size_t begin; /* the oldest one */
    size_t used;  /* with those that were replaced */
    size_t count;
};

/* false without memory. An id that is there already is replaced. `seq` is not below those before. */
bool msg_ids_add(struct msg_ids *, slice id, uint64_t seq, int64_t ts);
/* The sequence that was stored under this id; 0: none, or not within `window` before now. */
uint64_t msg_ids_find(const struct msg_ids *, slice id, int64_t now, int64_t window);
/* Forget at most `max` entries that are out of the window. *due: when the next one will be; INT64_MIN: there
 * is none. */
void msg_ids_expire(struct msg_ids *, int64_t now, int64_t window, size_t max, int64_t *due);
/* Moves the time of every entry by `step`, but not beyond `now`. */
void msg_ids_shift(struct msg_ids *, int64_t step, int64_t now);
/* Forget those above this sequence. */
void msg_ids_undo(struct msg_ids *, uint64_t last);
/* The sequence of the newest entry; 0: there is none. */
uint64_t msg_ids_newest(const struct msg_ids *);
void msg_ids_free(struct msg_ids *); /* leaves an empty table */

/* All entries up to the sequence `through`, for a file; msg_ids_read puts them, with the seeds, into an empty
 * table. false: the bytes are no such file, damaged, or of a server with another hash; then the table is as
 * it was. */
void msg_ids_write(const struct msg_ids *, uint64_t through, struct byte_buf *);
bool msg_ids_read(struct msg_ids *, slice bytes, uint64_t *through);

#endif
