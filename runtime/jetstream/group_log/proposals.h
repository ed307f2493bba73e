/* proposals.h: collects the Raft entries that a stream's or consumer's leader creates in one turn, so that it
 * can propose them together.
 *
 * A zeroed struct is empty. It belongs to the group's shard, and its owner frees `bytes`. */
#ifndef JETSTREAM_GROUP_LOG_PROPOSALS_H
#define JETSTREAM_GROUP_LOG_PROPOSALS_H

#include "base/must.h"
#include "raft/raft.h"
#include "store/format/bytes.h"

#include <assert.h>

struct proposals {
    struct byte_buf bytes; /* the entries, each after its length as a u32 */
    size_t count;
    bool must_sync; /* an entry may take effect only after a quorum's fsync */
};

/* Begins an entry, which the caller appends to `bytes`. Returns its offset, `at` in the functions below. */
static inline size_t proposals_begin_entry(struct proposals *p)
{
    size_t at = p->bytes.len;
    buf_u32(&p->bytes, 0);
    return at;
}

/* Returns the entry that begins at `at`, which must be the last. `bytes.failed` must not be set. */
static inline slice proposals_last_entry_at(const struct proposals *p, size_t at)
{
    return slice_from(buf_view(&p->bytes), at + 4);
}

/* Completes the entry that proposals_begin_entry has begun at `at`. */
static inline void proposals_end_entry(struct proposals *p, size_t at)
{
    put_u32(p->bytes.ptr + at, (uint32_t)proposals_last_entry_at(p, at).len);
    p->count++;
}

/* Discards the entry that begins at `at`. It also works after an allocation failure in `bytes`. */
static inline void proposals_discard(struct proposals *p, size_t at)
{
    p->bytes.len = at;
    p->bytes.failed = false;
}

/* Returns `count` entries that point into `bytes`. The caller frees the array. */
static inline struct raft_entry *proposals_to_raft_entries(const struct proposals *p)
{
    assert(p->bytes.ptr != NULL);
    struct byte_reader r = byte_reader_of(buf_view(&p->bytes));
    struct raft_entry *list = must_malloc(p->count * sizeof *list);
    for (size_t i = 0; i < p->count; i++)
        list[i] = (struct raft_entry){RAFT_NORMAL, take_bytes(&r, take_u32(&r))};
    return list;
}

static inline void proposals_clear(struct proposals *p)
{
    p->bytes.len = p->count = 0;
    p->must_sync = false;
}

#endif
