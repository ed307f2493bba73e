/* How removals are recorded, and for how long.
 *
 * A tombstone removes one sequence. A floor is a tombstone with a special timestamp (fs_private.h), and
 * removes all sequences up to its own. The Go server reads it as an ordinary tombstone.
 *
 * Invariant: the blocks, read in order up to any record, with the limits enforced on the result, give a state
 * that the stream really had. Evictions by max_msgs and max_bytes can therefore stay unrecorded while only
 * appends follow them: recovery repeats them exactly, and a full stream writes nothing extra for each
 * message. Before anything else removes a message or changes the limits, fs_record_removals writes one floor
 * for all of them. Tombstones for a subject's limit wait in the same way while the disk is full.
 *
 * A tombstone is needed as long as an older file holds the record that it removes. */
#include "store/file/fs_private.h"

static bool holds_record_up_to(const struct file_store *fs, uint64_t seq)
{
    uint64_t oldest = fs_oldest_record(last_block(fs));
    return (oldest != 0 ? oldest : last_block(fs)->base) <= seq;
}

enum store_rc fs_record_removals(struct file_store *fs)
{
    /* The last sequence gets a tombstone of its own, which keeps its timestamp. */
    uint64_t seq = fs->floor_due > 0 && fs->floor_due >= fs->last ? fs->last - 1 : fs->floor_due;
    enum store_rc rc = STORE_OK;
    if (seq > 0 && holds_record_up_to(fs, seq))
        rc = fs_put_tombstone(fs, seq, FLOOR_TIME);
    if (rc == STORE_OK)
        fs->floor_due = 0;
    while (rc == STORE_OK && fs->unrecorded.count > 0) {
        seq = seqset_max(&fs->unrecorded);
        rc = fs_put_tombstone(fs, seq, RECORD_TIME_NONE);
        if (rc == STORE_OK)
            seqset_remove(&fs->unrecorded, seq);
    }
    return rc;
}

enum store_rc fs_tombstone(struct file_store *fs, uint64_t seq, int64_t ts)
{
    enum store_rc rc = fs_has_unrecorded(fs) ? fs_record_removals(fs) : STORE_OK;
    return rc == STORE_OK ? fs_put_tombstone(fs, seq, is_floor_time(ts) ? RECORD_TIME_NONE : ts) : rc;
}

/* ---- which are needed ---- */

/* Adds those of `all` for which the block's file may hold a message record. */
static bool add_held(const struct block *b, const struct seqset *all, struct seqset *needed)
{
    uint64_t first, last;
    uint64_t highest = b->msgs > 0 ? b->last : b->tombs_known ? b->top : UINT64_MAX;
    for (uint64_t from = b->base; from <= highest && seqset_next_run(all, from, &first, &last);
         from = last + 1) {
        for (uint64_t seq = first; seq <= last && seq <= highest; seq++) {
            if ((b->kept.count == 0 || seqset_has(&b->kept, seq)) && !seqset_insert(needed, seq))
                return false;
        }
    }
    return true;
}

enum store_rc fs_find_needed(const struct block *b, const struct image *m, struct needed_tombstones *out)
{
    struct seqset all = {0};
    struct record r;
    bool ok = true;
    uint64_t own = m->count > 0 ? image_seq(m, 0) : UINT64_MAX;
    *out = (struct needed_tombstones){.oldest = fs_oldest_record(b)};
    for (size_t at = 0; ok && record_peek(m->buf->bytes + at, m->len - at, &r) == RECORD_GOOD; at += r.size)
        ok = r.kind != RECORD_TOMBSTONE || r.seq >= own || seqset_insert(&all, r.seq);
    for (size_t i = 0; ok && all.count > 0 && b->fs->blocks[i] != b; i++)
        ok = add_held(b->fs->blocks[i], &all, &out->seqs);
    seqset_free(&all);
    return ok ? STORE_OK : STORE_NO_MEMORY;
}

bool tombstone_is_needed(const struct needed_tombstones *n, const struct record *r)
{
    if (record_is_floor(r))
        return n->oldest != 0 && r->seq >= n->oldest;
    return r->kind == RECORD_TOMBSTONE && seqset_has(&n->seqs, r->seq);
}

/* Lists the block's needed tombstones as pairs of u64 sequence and u64 timestamp. */
static enum store_rc list_needed(struct block *b, struct byte_buf *list)
{
    struct needed_tombstones needed = {0};
    struct image *m;
    struct record r;
    enum store_rc rc = block_load(b, &m);
    if (rc == STORE_OK)
        rc = fs_find_needed(b, m, &needed);
    for (size_t at = 0; rc == STORE_OK && record_peek(m->buf->bytes + at, m->len - at, &r) == RECORD_GOOD;
         at += r.size) {
        if (tombstone_is_needed(&needed, &r)) {
            buf_u64(list, r.seq);
            buf_u64(list, (uint64_t)r.ts);
        }
    }
    seqset_free(&needed.seqs);
    return list->failed ? STORE_NO_MEMORY : rc;
}

enum store_rc fs_carry_tombstones(struct block *b, uint64_t most)
{
    struct file_store *fs = b->fs;
    struct byte_buf list = {0};
    bool any;
    enum store_rc rc = fs_tombstones_needed(b, &any);
    if (rc != STORE_OK || !any)
        return rc;
    rc = list_needed(b, &list);
    if (rc == STORE_OK)
        b->tomb_bytes = list.len / (2 * sizeof(uint64_t)) * RECORD_MIN;
    if (rc == STORE_OK && b->tomb_bytes <= most) {
        fs_drop_index(fs); /* a copy of the record that it names as the last would make it look current */
        for (struct byte_reader r = byte_reader_of(buf_view(&list)); rc == STORE_OK && reader_left(&r) > 0;) {
            uint64_t seq = take_u64(&r);
            rc = fs_put_tombstone(fs, seq, (int64_t)take_u64(&r));
        }
        if (rc == STORE_OK && fs->unlink_count > 0) /* those left behind may be for these files */
            fs_unlink_path_later(fs, NULL);
        if (rc == STORE_OK)
            b->tomb_max = b->tomb_bytes = 0;
    }
    buf_free(&list);
    return rc;
}
