/* Checks the numbered invariants of docs/internals/file-store.md. The simulations call it after each step. */
#include "store/file/state/state.h"

static const char *check_sequences(const struct block *b, const struct block *before)
{
    if (before != NULL && before->index >= b->index)
        return "invariant 1: the numbers of the blocks do not rise";
    if (b->msgs > 0 && (b->first > b->last || b->last - b->first + 1 - b->deleted.count != b->msgs))
        return "invariant 2: a block's count differs from its sequences";
    if (b->msgs > 0 ? seqset_has(&b->deleted, b->first) : b->bytes != 0)
        return "invariant 2: a block's first message is deleted, or an empty block has bytes";
    if (before != NULL && (before->last > b->last || (b->msgs > 0 && before->last >= b->first)))
        return "invariant 3: the sequences of two blocks overlap";
    return NULL;
}

static const char *check_bytes(const struct block *b, const struct block *before)
{
    const struct image *m = b->image;
    if (b->durable > b->handed || b->handed > b->raw)
        return "invariant 5: a block's durable, submitted and appended bytes are out of order";
    if (b->handed < b->raw && (m == NULL || m->base > b->handed || m->base + m->len != b->raw))
        return "invariant 6: the image of a block lacks bytes that are not submitted";
    if (before != NULL && b->handed > 0 && before->handed < before->raw)
        return "invariant 7: a block was submitted before the end of the previous one";
    return NULL;
}

static const char *check_totals(const struct file_store *fs)
{
    uint64_t msgs = 0, bytes = 0, first = 0, backlog = 0;
    for (size_t i = 0; i < fs->block_count; i++) {
        const struct block *b = fs->blocks[i];
        first = msgs == 0 && b->msgs > 0 ? b->first : first;
        msgs += b->msgs;
        bytes += b->bytes;
        backlog += b->raw - b->durable;
    }
    for (const struct block *b = fs->dropped; b != NULL; b = b->next_dropped)
        backlog += b->raw - b->durable;
    if (msgs != fs->msg_count || bytes != fs->byte_count)
        return "invariant 4: the totals differ from the sums of the blocks";
    if (msgs > 0 && (first != fs->first || last_block(fs)->last > fs->last))
        return "invariant 4: the first or last sequence differs from the blocks";
    if (fs->erases == NULL ? backlog != fs->backlog : backlog >= fs->backlog)
        return "invariant 8: the backlog differs from the bytes that are not durable";
    if (fs->durable > fs->written || fs->committed > fs->written)
        return "invariant 9: the durable watermark is ahead of the changes";
    return NULL;
}

const char *file_store_violation(struct store *s)
{
    const struct file_store *fs = s->kind == STORE_FILE ? fs_of(store_local(s)) : NULL;
    const char *violation = NULL;
    if (fs == NULL || fs->closed || fs->failed != STORE_OK)
        return NULL;
    if (fs->block_count == 0)
        return "invariant 1: the store has no block";
    for (size_t i = 0; violation == NULL && i < fs->block_count; i++) {
        const struct block *b = fs->blocks[i], *before = i > 0 ? fs->blocks[i - 1] : NULL;
        violation = check_sequences(b, before);
        violation = violation != NULL ? violation : check_bytes(b, before);
    }
    return violation != NULL ? violation : check_totals(fs);
}
