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
    uint64_t rewinds; /* counts the calls that make a writer stale */
};

/* Records the id with its sequence and timestamp, and replaces an earlier entry for it. `seq` must not be
 * below any earlier one. Returns false on allocation failure. */
bool msg_ids_add(struct msg_ids *, slice id, uint64_t seq, int64_t ts);
/* Allocates what the next msg_ids_add needs, which then cannot fail. Returns false on allocation failure. */
bool msg_ids_reserve(struct msg_ids *);
/* Returns the sequence that was stored under this id within `window` before `now`, or 0. */
uint64_t msg_ids_find(const struct msg_ids *, slice id, int64_t now, int64_t window);
/* Removes at most `max` expired entries, and moves as many for a resize. Sets *due to the time at which the
 * next entry expires, or to INT64_MIN if the table is empty. */
void msg_ids_expire(struct msg_ids *, int64_t now, int64_t window, size_t max, int64_t *due);
/* Moves the time of every entry by `step`, but not beyond `now`. */
void msg_ids_shift(struct msg_ids *, int64_t step, int64_t now);
/* Removes the entries whose sequence is above `last`. */
void msg_ids_undo(struct msg_ids *, uint64_t last);
/* Returns the sequence of the newest entry, or 0 if the table is empty. */
uint64_t msg_ids_newest(const struct msg_ids *);
/* Frees the memory and leaves an empty table with the same seeds. */
void msg_ids_free(struct msg_ids *);
/* Frees the table and puts `with` in its place, whose memory it takes over. */
void msg_ids_replace(struct msg_ids *, struct msg_ids with);

/* Appends the seeds and all entries up to sequence `through`, in the format of ids.db. */
void msg_ids_write(const struct msg_ids *, uint64_t through, struct byte_buf *);

/* Produces the same bytes in steps, between which the table may change. */
struct msg_ids_writer {
    uint64_t through, rewinds;
    size_t start;   /* of the file in the buffer */
    uint64_t count; /* entries written */
    uint64_t seq;   /* of the last of them, like `ts` */
    int64_t ts;
};
void msg_ids_write_begin(const struct msg_ids *, uint64_t through, struct msg_ids_writer *,
                         struct byte_buf *);
/* Returns whether an undo, a shift or a replacement has made the writer's bytes useless. */
bool msg_ids_is_stale(const struct msg_ids *, const struct msg_ids_writer *);
/* Appends about `most` entries to the buffer of msg_ids_write_begin. Returns true when the bytes are
 * complete, unless the buffer has failed. The writer must not be stale. */
bool msg_ids_write_some(const struct msg_ids *, struct msg_ids_writer *, size_t most, struct byte_buf *);

/* Loads what msg_ids_write produced, including the seeds, into an empty table. Returns false and leaves
 * the table unchanged if the bytes are damaged, if they were written with another hash function, or on
 * allocation failure. */
bool msg_ids_read(struct msg_ids *, slice bytes, uint64_t *through);

#endif
