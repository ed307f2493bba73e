/* promise_slot.h: the frame of a slot in a Raft group's promise.idx (raft/files.h has the contents).
 *
 * Each write of a promise has a *generation*, which is one more than that of the write before. No I/O; any
 * thread. */
#ifndef STORE_FORMAT_PROMISE_SLOT_H
#define STORE_FORMAT_PROMISE_SLOT_H

#include "store/format/bytes.h"
#include "store/format/hash.h"

#define PROMISE_FILE  "promise.idx"
#define PROMISE_MAGIC "midgeRP1"

enum {
    PROMISE_SLOT = 512,
    PROMISE_SLOTS = 4,     /* The number of slots in a file. */
    PROMISE_SLOT_USED = 64 /* The bytes of a slot that its checksum covers. The checksum follows them. */
};

/* Returns the generation of the slot at the front of `bytes`, or 0 if the slot is not intact. */
static inline uint64_t promise_slot_generation(const struct hash_key *group, slice bytes)
{
    uint8_t sum[STORE_SUM_SIZE];
    if (bytes.len < PROMISE_SLOT_USED + STORE_SUM_SIZE || !slice_starts(bytes, SLICE_LIT(PROMISE_MAGIC)))
        return 0;
    hash_sum(group, slice_first(bytes, PROMISE_SLOT_USED), sum);
    return memcmp(sum, bytes.ptr + PROMISE_SLOT_USED, sizeof sum) == 0 ? get_u64(bytes.ptr + 8) : 0;
}

#endif
