/* How removals are recorded, and for how long.
 *
 * A tombstone removes one sequence. A floor is a tombstone with a special timestamp (state/types.h), and
 * removes all sequences up to its own. The Go server reads it as an ordinary tombstone.
 *
 * Invariant: the blocks, read in order up to any record, with the limits enforced on the result, give a state
 * that the stream really had. Evictions by max_msgs and max_bytes can therefore stay unrecorded while only
 * appends follow them: recovery repeats them exactly, and a full stream writes nothing extra for each
 * message. Before anything else removes a message or changes the limits, and before an atomic batch,
 * fs_record_removals writes one floor for all of them. Tombstones for a subject's limit wait in the same way
 * while the disk is full.
 *
 * The Go server does not keep that invariant. inherited.h covers the records that it has left.
 *
 * A tombstone is needed as long as an older file holds the record that it removes. */
#include "store/file/write/write.h"

static bool has_message_record_up_to(const struct file_store *fs, uint64_t seq)
{
    uint64_t oldest = fs_oldest_record(last_block(fs));
    return (oldest != 0 ? oldest : last_block(fs)->base) <= seq;
}

enum store_rc fs_record_removals(struct file_store *fs)
{
    /* The last sequence gets a tombstone of its own, which keeps its timestamp. */
    uint64_t seq = fs->floor_due > 0 && fs->floor_due >= fs->last ? fs->last - 1 : fs->floor_due;
    enum store_rc rc = STORE_OK;
    if (seq > 0 && has_message_record_up_to(fs, seq))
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

/* ---- the tombstones that are still needed ---- */

void tombstones_collect(slice plain, struct seqset *all)
{
    struct record r;
    uint64_t own = UINT64_MAX;
    for (size_t at = 0; record_peek(plain.ptr + at, plain.len - at, &r) == RECORD_GOOD; at += r.size) {
        if (r.kind == RECORD_MESSAGE && r.seq > 0 && own == UINT64_MAX)
            own = r.seq;
        if (r.kind == RECORD_TOMBSTONE && r.seq < own)
            seqset_insert(all, r.seq);
    }
    if (own != UINT64_MAX)
        seqset_remove_above(all, own - 1);
}

/* Adds to `needed` the sequences of `all` for which the block's file may hold a message record. */
static void add_held(const struct block *b, const struct seqset *all, struct seqset *needed)
{
    uint64_t highest = b->msgs > 0 ? b->last : b->tombs_known ? b->top : UINT64_MAX;
    seqset_union_part(needed, all, b->base, highest, b->kept.count > 0 ? &b->kept : NULL);
}

void fs_find_needed(const struct block *b, const struct seqset *all, struct needed_tombstones *out)
{
    *out = (struct needed_tombstones){.oldest = fs_oldest_record(b)};
    if (fs_awaits_files(b->fs))
        seqset_union_part(&out->seqs, all, 1, b->fs->repair.files.last, NULL);
    for (size_t i = 0; all->count > 0 && b->fs->blocks[i] != b; i++)
        add_held(b->fs->blocks[i], all, &out->seqs);
}

void fs_find_needed_in(const struct block *b, slice plain, struct needed_tombstones *out)
{
    struct seqset all = {0};
    tombstones_collect(plain, &all);
    fs_find_needed(b, &all, out);
    seqset_free(&all);
}

bool tombstone_is_needed(const struct needed_tombstones *n, const struct record *r)
{
    if (record_is_floor(r))
        return n->oldest != 0 && r->seq >= n->oldest;
    return r->kind == RECORD_TOMBSTONE && seqset_has(&n->seqs, r->seq);
}

/* Copies the records of the block's needed tombstones. */
static enum store_rc list_needed(struct block *b, struct byte_buf *list)
{
    struct needed_tombstones needed = {0};
    struct image *m;
    struct record r;
    enum store_rc rc = block_load(b, &m);
    if (rc == STORE_OK)
        fs_find_needed_in(b, slice_make(m->buf->bytes, m->len), &needed);
    for (size_t at = 0; rc == STORE_OK && record_peek(m->buf->bytes + at, m->len - at, &r) == RECORD_GOOD;
         at += r.size) {
        if (tombstone_is_needed(&needed, &r))
            buf_bytes(list, m->buf->bytes + at, r.size);
    }
    seqset_free(&needed.seqs);
    return list->failed ? STORE_NO_MEMORY : rc;
}

enum store_rc fs_copy_tombstone_records(struct block *b, slice records, uint64_t most)
{
    struct file_store *fs = b->fs;
    struct record r;
    enum store_rc rc = STORE_OK;
    b->tomb_bytes = 0;
    for (size_t at = 0;
         at < records.len && record_peek(records.ptr + at, records.len - at, &r) == RECORD_GOOD; at += r.size)
        b->tomb_bytes += r.kind == RECORD_TOMBSTONE ? RECORD_MIN : 0;
    if (b->tomb_bytes > most)
        return STORE_OK;
    fs->unlinks_lead |= fs->index_on_disk;
    /* A copy of the record that index.db names as the last would make that file look current. */
    fs_drop_index(fs);
    for (size_t at = 0; rc == STORE_OK && at < records.len &&
                        record_peek(records.ptr + at, records.len - at, &r) == RECORD_GOOD;
         at += r.size)
        rc = r.kind == RECORD_TOMBSTONE ? fs_put_tombstone(fs, r.seq, r.ts) : STORE_OK;
    if (rc != STORE_OK)
        return rc;
    /* The tombstones that were not copied may refer to the files that await their unlink, so those must go
     * first. */
    if (fs->unlink_count > 0)
        fs_unlink_path_later(fs, NULL);
    b->tomb_max = b->tomb_bytes = 0;
    return STORE_OK;
}

enum store_rc fs_copy_needed_tombstones(struct block *b, uint64_t most)
{
    SCOPED_BUF list = {0};
    bool any;
    enum store_rc rc = fs_tombstones_needed(b, &any);
    if (rc != STORE_OK || !any)
        return rc;
    rc = list_needed(b, &list);
    if (rc == STORE_OK)
        rc = fs_copy_tombstone_records(b, buf_view(&list), most);
    return rc;
}

/* Reads the block if its tombstones are not known yet. */
enum store_rc block_ensure_tombstones_known(struct block *b)
{
    struct image *m;
    enum store_rc rc = STORE_OK;
    if (!b->tombs_known && !b->damaged && !block_open_summary(b))
        rc = block_learn(b);
    if (b->tombs_known || files_trouble(rc))
        return rc;
    rc = block_load(b, &m); /* block_load skips the damaged records. */
    if (rc == STORE_OK)
        tombstones_learn(b, slice_make(m->buf->bytes, m->len));
    return rc;
}

enum store_rc fs_tombstones_needed(struct block *b, bool *needed)
{
    enum store_rc rc = block_ensure_tombstones_known(b);
    uint64_t oldest = fs_oldest_record(b);
    *needed = oldest != 0 && b->tomb_max >= oldest;
    return rc;
}
