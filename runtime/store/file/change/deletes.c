/* Deleted sequences told to others, and learned from them. */
#include "store/file/change/change.h"

#include "store/format/stream_state.h"

/* Reports each gap between live messages as one deleted range, even if the gap spans blocks. */
enum store_rc fs_deleted(struct store *s, uint64_t from, store_range_fn fn, void *ctx)
{
    const struct file_store *fs = fs_of(s);
    if (fs->closed)
        return STORE_CLOSED;
    /* The sequences below `next` have been looked at. */
    uint64_t next = from > fs->first ? from : fs->first, first, last;
    for (size_t i = block_position(fs, next); i < fs->block_count && fs->msg_count > 0; i++) {
        const struct block *b = fs->blocks[i];
        while (block_find_live_range(b, next > b->first ? next : b->first, &first, &last)) {
            if (first > next && !fn(ctx, next, first - 1))
                return STORE_OK;
            next = last + 1;
        }
    }
    if (fs->msg_count > 0 && next <= fs->last)
        fn(ctx, next, fs->last);
    return STORE_OK;
}

/* Encodes the deleted sequences in order: a range for each gap between blocks, and each block's own set. */
static void put_deletes(const struct file_store *fs, struct byte_buf *out)
{
    uint64_t next = fs->first;
    for (size_t i = 0; i <= fs->block_count; i++) {
        const struct block *b = i < fs->block_count ? fs->blocks[i] : NULL;
        if (b != NULL && b->msgs == 0)
            continue;
        uint64_t until = b != NULL ? b->first : fs->last + 1;
        if (until > next)
            stream_state_put_run(out, next, until - next);
        if (b != NULL && b->deleted.count > 0)
            stream_state_put_set(out, &b->deleted);
        next = b != NULL ? b->last + 1 : next;
    }
}

enum store_rc fs_encode_state(struct store *s, uint64_t failed, uint8_t **buf, size_t *len)
{
    struct file_store *fs = fs_of(s);
    if (fs->closed)
        return STORE_CLOSED;
    struct store_state st;
    store_state(s, &st);
    struct stream_state_head h = {st.msgs, st.bytes, st.first, st.last, failed, st.num_deleted};
    struct byte_buf out = {0};
    stream_state_put_head(&out, &h);
    if (h.deleted > 0)
        put_deletes(fs, &out);
    if (out.failed) {
        buf_free(&out);
        return STORE_NO_MEMORY;
    }
    *buf = out.ptr;
    *len = out.len;
    return STORE_OK;
}

/* ---- from a leader ---- */

/* Drops the block if all its messages lie in the range, and otherwise removes message `first`. The Go server
 * writes no tombstones here; after a crash such messages would come back, and could evict live ones. */
static enum store_rc remove_from(struct block *b, uint64_t first, uint64_t last)
{
    fs_drop_index(b->fs);
    if (first > b->first || last < b->last || is_last(b) || !block_drops_in_one_step(b, TURN_SHARE / 8))
        return fs_remove_message(b->fs, b, first, REMOVAL_TOMBSTONE);
    turn_spend(TURN_BUDGET_MIN);
    return fs_drop_block(b->fs, b);
}

enum store_rc fs_remove_range(struct store *s, uint64_t first, uint64_t last, uint64_t deadline)
{
    struct file_store *fs = fs_of(s);
    struct store_range range;
    enum store_rc rc = STORE_OK;
    if (fs->closed)
        return STORE_CLOSED;
    if (fs->failed != STORE_OK && fs_reload(fs) != STORE_OK)
        return fs->failed;
    fs_finish_limits(fs);
    for (struct block *b;
         rc == STORE_OK && (b = fs_find_next_live_range(fs, first, &range)) != NULL && range.first <= last;) {
        first = range.first + 1;
        rc = remove_from(b, range.first, last);
        rc = rc == STORE_OK && turn_spent() >= deadline ? STORE_MORE : rc;
    }
    fs_limit_backlog(fs);
    return rc;
}
