/* Compresses a large block in a job (block_job.h). The owner then replaces the file as rewrite.c does. */
#include "store/file/write/write.h"

struct compression {
    struct block_job job;   /* It must be the first member. job.learned gets the places and the plain size. */
    struct byte_buf sealed; /* the new content, not encrypted; empty if the file is compressed already */
};

static struct compression *compression_of(struct block_job *j)
{
    return (struct compression *)j;
}

static enum store_rc run_compression(struct block_job *j)
{
    struct compression *c = compression_of(j);
    SCOPED_BUF plain = {0};
    enum store_rc rc = block_job_read(j, &plain);
    if (rc == STORE_OK && !j->file.compressed)
        rc = envelope_seal(buf_view(&plain), &c->sealed);
    if (rc == STORE_OK && !j->file.compressed) {
        struct places *p = &j->learned.places;
        places_learn(&j->learned, buf_view(&plain));
        p->piece = envelope_pieces(buf_view(&c->sealed), &p->piece_count);
        block_job_stage(j, buf_view(&c->sealed));
    }
    return rc;
}

static enum store_rc apply_compression(struct block_job *j)
{
    if (j->rc == STORE_OK && j->file.compressed) {
        block_found_compressed(j->block, j->learned.raw, j->file.size);
        return STORE_OK;
    }
    enum store_rc rc = block_job_can_swap(j) ? STORE_OK : fs_prepare_rewrite(j->fs);
    struct block *b = j->block; /* NULL if a reload after a failure has freed the block. */
    if (rc != STORE_OK || b == NULL)
        return rc;
    if (j->rc != STORE_OK || j->learned.raw != b->raw)
        return block_compress(b); /* reads the block again, and repairs or reports the damage */
    bool swaps = block_job_can_swap(j);
    j->block = NULL; /* This job's own rewrite must not make it run again. */
    if (swaps)
        return block_swap_compressed(b, j, compression_of(j)->sealed.len, &j->learned.places);
    return block_take_compressed(b, &compression_of(j)->sealed, &j->learned.places);
}

static void free_result(struct block_job *j)
{
    buf_free(&compression_of(j)->sealed);
}

bool compression_needs_job(const struct file_store *fs, uint64_t size)
{
    return fs->compress && block_jobs_possible(fs) &&
           (size > BLOCK_JOB_INLINE_MAX || block_jobs_cover_small_blocks(fs));
}

enum store_rc compression_start(struct block *b)
{
    static const struct block_job_ops ops = {.kind = BLOCK_JOB_COMPRESS,
                                             .size = sizeof(struct compression),
                                             .work = run_compression,
                                             .apply = apply_compression,
                                             .free = free_result};
    return block_job_start(b, &ops);
}
