/* Keeps the list of blocks, and finds the block and the live messages of a sequence. */
#include "store/file/state/state.h"

#include "base/array.h"

#include <assert.h>
#include <stdio.h>

#define HISTORY_MAX 1024 /* the highest limit for each subject at which the index lists sequences */

void block_append_to_list(struct file_store *fs, struct block *b)
{
    assert(fs->block_count == 0 || last_block(fs)->index < b->index);
    ARRAY_MUST_RESERVE(fs->blocks, fs->block_cap, fs->block_count + 1, 8);
    fs->blocks[fs->block_count++] = b;
}

void block_unlist(struct file_store *fs, struct block *b)
{
    size_t i = 0;
    while (fs->blocks[i] != b)
        i++;
    memmove(&fs->blocks[i], &fs->blocks[i + 1], (fs->block_count - i - 1) * sizeof(struct block *));
    fs->block_count--;
}

size_t block_position(const struct file_store *fs, uint64_t seq)
{
    size_t lo = 0, hi = fs->block_count;
    /* Most questions are about the end. */
    if (hi > 1 && fs->blocks[hi - 2]->last < seq)
        lo = hi - 1;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (fs->blocks[mid]->last < seq)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

struct block *block_of(const struct file_store *fs, uint64_t seq)
{
    /* Empty blocks have the last sequence of what came before them: pass them over. */
    for (size_t i = block_position(fs, seq); i < fs->block_count; i++) {
        struct block *b = fs->blocks[i];
        if (b->msgs > 0)
            return seq >= b->first && seq <= b->last ? b : NULL;
    }
    return NULL;
}

void block_path(const struct block *b, const char *suffix, char out[DISK_PATH_MAX])
{
    snprintf(out, DISK_PATH_MAX, "%s/%u%s", b->fs->msgs, b->index, suffix);
}

bool block_find_live_range(const struct block *b, uint64_t from, uint64_t *first, uint64_t *last)
{
    if (b->msgs == 0)
        return false;
    if (from < b->first)
        from = b->first;
    from = seqset_next_gap(&b->deleted, from);
    if (from > b->last)
        return false;
    uint64_t gone_first, gone_last;
    *first = from;
    *last = b->last;
    if (seqset_next_run(&b->deleted, from, &gone_first, &gone_last) && gone_first <= b->last)
        *last = gone_first - 1;
    return true;
}

uint64_t block_live_count(const struct block *b, uint64_t first, uint64_t last)
{
    if (b->msgs == 0 || b->last < first || b->first > last)
        return 0;
    if (first <= b->first && b->last <= last)
        return b->msgs;
    uint64_t n = 0, live_first, live_last;
    for (uint64_t from = first; block_find_live_range(b, from, &live_first, &live_last) && live_first <= last;
         from = live_last + 1)
        n += (live_last < last ? live_last : last) - live_first + 1;
    return n;
}

void block_found_compressed(struct block *b, uint64_t plain_size, uint64_t file_size)
{
    b->compressed = true;
    b->raw = b->handed = b->durable = plain_size;
    b->disk = file_size;
}

uint64_t fs_oldest_record(const struct block *b)
{
    const struct file_store *fs = b->fs;
    if (fs_awaits_files(fs))
        return 1;
    for (size_t i = 0; i < fs->block_count && fs->blocks[i] != b; i++) {
        uint64_t base = fs->blocks[i]->base; /* `last` tells nothing when no message lives */
        if (base != UINT64_MAX)
            return base == 0 ? 1 : base;
    }
    return 0;
}

/* A subject is one above its limit until the append has removed its oldest message. */
uint32_t fs_history_list_max(const struct file_store *fs)
{
    int64_t limit = fs->limits.max_per_subject;
    return limit > 0 && limit <= HISTORY_MAX ? (uint32_t)limit + 1 : 0;
}
