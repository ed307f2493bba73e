/* Compaction: a block keeps only its live messages and the tombstones that are still needed.
 *
 * A pool job (block_job.h) compacts a large block in two passes. The first collects the block's tombstones.
 * The store's thread then determines which are still needed, and copies the set of live messages. The second
 * pass copies the records to keep. A removed message never becomes live again, nor an obsolete tombstone
 * needed, so a stale result can only keep too much. */
#include "store/file/change/change.h"

/* Unless block_jobs_cover_small_blocks, the owner compacts a block of this size itself if the cache has all
 * of it, because nothing has to be read or verified then. */
#define CACHED_INLINE_MAX (4u << 20)

/* The records of a block that a compaction keeps. */
struct kept {
    struct byte_buf bytes; /* The kept records, unchanged. */
    struct seqset seqs;    /* The sequences of the kept messages. */
    uint64_t last;         /* The sequence of the last kept message. */
    int64_t last_ts;
    uint64_t tomb_bytes;
    uint64_t tomb_max;
    uint64_t top;
};

static void kept_free(struct kept *k)
{
    seqset_free(&k->seqs);
    buf_free(&k->bytes);
}

/* [any thread] Copies the live messages and the needed tombstones of `plain` to `k`. It reads only the fields
 * of `b` that block_is_live reads. */
static enum store_rc keep_records(const struct block *b, slice plain, const struct needed_tombstones *needed,
                                  struct kept *k)
{
    struct record r;
    for (size_t at = 0; record_peek(plain.ptr + at, plain.len - at, &r) == RECORD_GOOD; at += r.size) {
        if (r.kind == RECORD_MESSAGE && block_is_live(b, r.seq) && r.seq > k->last) {
            k->last = r.seq;
            k->last_ts = r.ts;
            seqset_insert(&k->seqs, r.seq);
        } else if (tombstone_is_needed(needed, &r)) {
            k->tomb_bytes += r.size;
            k->tomb_max = r.seq > k->tomb_max ? r.seq : k->tomb_max;
        } else {
            continue;
        }
        k->top = r.seq > k->top ? r.seq : k->top;
        buf_bytes(&k->bytes, plain.ptr + at, r.size);
    }
    return k->bytes.failed ? STORE_NO_MEMORY : STORE_OK;
}

static bool is_compactable(const struct block *b)
{
    return !is_last(b) && b->msgs > 0 && !b->damaged && b->last != b->fs->last;
}

static bool may_compact(const struct block *b)
{
    return is_compactable(b) && block_is_settled(b);
}

static bool gains_enough(const struct block *b, const struct kept *k)
{
    return k->bytes.len * 2 < b->raw;
}

/* Replaces the block's file by the kept records if they are less than half of it. `staged` is NULL, or a
 * job that has synced them. */
static enum store_rc rewrite_with_kept_records(struct block *b, struct kept *k,
                                               const struct block_job *staged)
{
    struct file_store *fs = b->fs;
    b->tomb_bytes = k->tomb_bytes;
    if (!gains_enough(b, k))
        return STORE_OK;
    /* An index.db that still matches the files may count messages that the limits have removed since. */
    enum store_rc rc = fs->index_on_disk ? fs_drop_index_now(fs) : STORE_OK;
    if (rc == STORE_OK && staged != NULL)
        rc = block_swap(b, staged, buf_view(&k->bytes));
    else if (rc == STORE_OK)
        rc = fs->compress ? block_rewrite_compressible(b, buf_view(&k->bytes))
                          : block_rewrite(b, buf_view(&k->bytes), false);
    if (rc != STORE_OK)
        return rc;
    b->base = seqset_min(&k->seqs);
    b->last = k->last;
    b->last_ts = k->last_ts;
    b->tomb_max = k->tomb_max;
    b->top = k->top;
    b->tombs_known = true;
    seqset_remove_above(&b->deleted, k->last);
    b->kept = k->seqs;
    k->seqs = (struct seqset){0};
    fs->index_stale = fs->reclaimed = true;
    return STORE_OK;
}

/* ---- by the owner ---- */

enum store_rc block_compact(struct block *b)
{
    if (!may_compact(b))
        return STORE_OK;
    struct image *m;
    enum store_rc rc = block_load(b, &m);
    /* The load has just found damage. The block is left as it is for a repair. */
    if (rc != STORE_OK || b->damaged)
        return rc;
    const slice plain = slice_make(m->buf->bytes, m->len);
    struct needed_tombstones needed;
    struct kept kept = {0};
    fs_find_needed_in(b, plain, &needed);
    rc = keep_records(b, plain, &needed, &kept);
    if (rc == STORE_OK)
        rc = rewrite_with_kept_records(b, &kept, NULL);
    seqset_free(&needed.seqs);
    kept_free(&kept);
    return rc;
}

/* Tombstones are worth copying if they are the smaller part of their file. */
static uint64_t tombstone_copy_max(const struct block *b)
{
    return (b->raw - 1) / 2;
}

enum store_rc block_compact_empty(struct block *b)
{
    enum store_rc rc = fs_copy_needed_tombstones(b, tombstone_copy_max(b));
    return rc == STORE_OK ? fs_drop_if_useless(b->fs, b) : rc;
}

/* ---- by a job ---- */

struct compaction {
    /* Must be first. The first pass reads the block, and the second keeps the messages in job.learned. */
    struct block_job job;
    bool second_pass;
    struct byte_buf plain;
    struct seqset tombstones;
    struct needed_tombstones needed;
    struct kept kept;
};

static struct compaction *compaction_of(struct block_job *j)
{
    return (struct compaction *)j;
}

static void prepare(struct block_job *j)
{
    /* Once a block's tombstones are known, they stay known. */
    j->learned.tombs_known = j->block->tombs_known;
}

static enum store_rc run_compaction(struct block_job *j)
{
    struct compaction *c = compaction_of(j);
    if (c->second_pass) {
        enum store_rc rc = keep_records(&j->learned, buf_view(&c->plain), &c->needed, &c->kept);
        buf_free(&c->plain);
        j->last = c->kept.last;
        if (rc == STORE_OK && c->kept.seqs.count != j->learned.msgs)
            rc = STORE_CORRUPT;
        if (rc == STORE_OK && gains_enough(&j->learned, &c->kept))
            block_job_stage(j, buf_view(&c->kept.bytes));
        return rc;
    }
    enum store_rc rc = block_job_read(j, &c->plain);
    if (rc != STORE_OK)
        return rc;
    if (!j->learned.tombs_known)
        tombstones_learn(&j->learned, buf_view(&c->plain));
    tombstones_collect(buf_view(&c->plain), &c->tombstones);
    return STORE_OK;
}

static bool prepare_second_compaction_pass(struct block_job *j)
{
    struct compaction *c = compaction_of(j);
    const struct block *b = j->block;
    if (c->second_pass)
        return false;
    c->second_pass = true;
    j->learned.msgs = b->msgs;
    j->learned.first = b->first;
    j->learned.last = b->last;
    j->rc = !j->file.compressed && j->learned.raw != b->raw ? STORE_CORRUPT : STORE_OK;
    if (j->rc == STORE_OK) {
        seqset_union(&j->learned.deleted, &b->deleted);
        fs_find_needed(b, &c->tombstones, &c->needed);
    }
    j->mark = fs_has_unrecorded(j->fs) ? UINT64_MAX : j->fs->written;
    if (j->rc == STORE_OK && b->msgs > 0)
        block_job_open_staged(j);
    return j->rc == STORE_OK;
}

static enum store_rc apply_to_empty(struct compaction *c, struct block *b)
{
    if (c->job.rc != STORE_OK)
        return block_compact_empty(b);
    if (!b->tombs_known) {
        b->tomb_max = c->job.learned.tomb_max;
        b->top = c->job.learned.top > b->top ? c->job.learned.top : b->top;
        b->tombs_known = true;
    }
    bool needed;
    enum store_rc rc = fs_tombstones_needed(b, &needed);
    if (rc == STORE_OK && needed)
        rc = fs_copy_tombstone_records(b, buf_view(&c->kept.bytes), tombstone_copy_max(b));
    return rc == STORE_OK ? fs_drop_if_useless(b->fs, b) : rc;
}

/* If the job has failed, the owner reads the block again, and repairs or reports the damage. */
static enum store_rc apply_compaction(struct block_job *j)
{
    struct block *b = j->block;
    bool stays = j->rc == STORE_OK && !gains_enough(b, &compaction_of(j)->kept);
    enum store_rc rc = b->msgs > 0 && !stays && !block_job_can_swap(j) ? fs_prepare_rewrite(j->fs) : STORE_OK;
    if (rc != STORE_OK || j->block != b) /* a reload after a failure has freed the block */
        return rc;
    bool swaps = block_job_can_swap(j) || (j->is_staged && !j->fs->encrypted && block_is_settled(b));
    j->block = NULL; /* This job's own change must not make it run again. */
    if (b->msgs == 0)
        return is_last(b) || b->damaged ? STORE_OK : apply_to_empty(compaction_of(j), b);
    if (j->rc != STORE_OK)
        rc = block_compact(b);
    else if (swaps || stays ? is_compactable(b) : may_compact(b))
        rc = rewrite_with_kept_records(b, &compaction_of(j)->kept, swaps ? j : NULL);
    if (j->fs->compress) /* The maintenance round has passed the block, which may still need compression. */
        j->fs->maintain_left = j->fs->block_count;
    return rc;
}

static void free_result(struct block_job *j)
{
    struct compaction *c = compaction_of(j);
    buf_free(&c->plain);
    seqset_free(&c->tombstones);
    seqset_free(&c->needed.seqs);
    kept_free(&c->kept);
}

bool compaction_needs_job(const struct block *b)
{
    bool cached = b->image != NULL && b->image->base == 0;
    if (b->msgs > 0 && block_jobs_cover_small_blocks(b->fs))
        return true;
    return block_jobs_possible(b->fs) && b->raw > (cached ? CACHED_INLINE_MAX : BLOCK_JOB_INLINE_MAX);
}

enum store_rc compaction_start(struct block *b)
{
    static const struct block_job_ops ops = {.kind = BLOCK_JOB_COMPACT,
                                             .size = sizeof(struct compaction),
                                             .prepare = prepare,
                                             .work = run_compaction,
                                             .again = prepare_second_compaction_pass,
                                             .apply = apply_compaction,
                                             .free = free_result};
    enum store_rc rc = b->durable < b->raw ? fs_prepare_rewrite(b->fs) : STORE_OK;
    return rc == STORE_OK ? block_job_start(b, &ops) : rc;
}
