/* Decides which blocks are worth compacting or compressing, and schedules maintenance for them. */
#include "store/file/state/state.h"

#define MAJOR_GAIN (256u << 10) /* A compaction that gains this many bytes is not postponed. */

bool block_is_worth_compacting(const struct block *b)
{
    return (b->bytes + b->tomb_bytes) * 2 < b->raw && !b->damaged && (b->msgs == 0 || b->last != b->fs->last);
}

bool block_is_worth_compressing(const struct block *b)
{
    return b->fs->compress && !b->compressed && !b->damaged && b->raw >= 8;
}

/* A compaction costs several fsyncs. It gains little in a small file, or in the oldest block of a stream that
 * removes from the front anyway. */
bool block_compaction_is_minor(const struct block *b)
{
    return b->raw - b->bytes < MAJOR_GAIN || (b->first == b->fs->first && b->deleted.count == 0);
}

bool block_needs_major_compaction(const struct block *b)
{
    return !is_last(b) && block_is_worth_compacting(b) && !block_compaction_is_minor(b);
}

void block_schedule_maintenance(struct block *b)
{
    if (block_needs_major_compaction(b))
        b->fs->compact_left = b->fs->maintain_left = b->fs->block_count;
    else if (!is_last(b) && block_is_worth_compressing(b))
        b->fs->maintain_left = b->fs->block_count;
}

void block_jobs_forget(const struct block *b)
{
    for (size_t kind = 0; b->fs != NULL && kind < BLOCK_JOB_KINDS; kind++) {
        struct block_job *j = b->fs->jobs[kind];
        if (j == NULL || j->block != b)
            continue;
        j->block = NULL;
        b->fs->maintain_left = b->fs->block_count; /* the block may still need the work */
        if (kind == BLOCK_JOB_COMPACT)
            b->fs->compact_left = b->fs->block_count;
    }
}
