/* Makes the summaries of sealed blocks (summaries.h).
 *
 * A busy stream collects its last block's subjects in a *draft* while it appends, so that nothing is read
 * again. Any other block is read and verified by the job that encodes its summary. The owner writes the file,
 * so that no job can bring back the subject of an erased message. */
#include "store/file/write/write.h"

#include "base/descriptors.h"
#include "base/must.h"
#include "base/turn_work.h"
#include "store/msg_ttl.h"

enum {
    CHARGE_EVERY = 64 << 10, /* bytes of records after which a draft's memory is counted again */
    FILES_PER_STEP = 8,
    /* The page size is at most 1/PAGES_MIN of the block size, so that the small blocks of tests get several
     * pages. */
    PAGES_MIN = 16,
};

/* ---- drafts ---- */

void draft_begin(struct block *b)
{
    const struct file_store *fs = b->fs;
    if (fs->subjects == NULL || fs->quiet || fs->block_size < fs->summary_min)
        return;
    b->draft = must_calloc(1, sizeof *b->draft);
    b->draft->builder = summary_builder_new(subject_index_seed(fs->subjects));
}

/* Returns false if the drafts of the shard take too much memory. */
static bool charge_draft_memory(struct draft *d, const struct block *b)
{
    struct store_cache *c = b->fs->host.cache;
    c->draft_bytes -= d->charged;
    d->charged = summary_builder_memory(d->builder) + d->signatures.cap;
    d->charge_at = b->raw + CHARGE_EVERY;
    c->draft_bytes += d->charged;
    return c->draft_bytes <= c->budget / 2;
}

void draft_note_lost_subject(struct block *b)
{
    if (b->draft != NULL)
        b->draft->exceeds_index = true;
}

static inline struct signature add_to_draft(struct block *b, const struct record *r,
                                            struct summary_notes notes)
{
    struct draft *d = b->draft;
    struct signature s;
    uint32_t number = 0;
    bool added = summary_add(d->builder, r, notes, &number);
    if (added && number < d->signatures.len / sizeof s) {
        memcpy(&s, d->signatures.ptr + number * sizeof s, sizeof s);
    } else {
        s = signature_of_subject(r->subject);
        if (r->kind == RECORD_MESSAGE)
            buf_bytes(&d->signatures, &s, sizeof s);
    }
    if (!added || d->signatures.failed || (b->raw >= d->charge_at && !charge_draft_memory(d, b)))
        draft_drop(b);
    return s;
}

struct signature draft_add(struct block *b, const struct record *r, struct summary_notes notes)
{
    if (r->subject.len > 0) {
        const struct subject_entry *e = subject_index_before_add(b->fs->subjects);
        notes.is_new = e->last < b->base && !b->draft->exceeds_index;
        notes.previous = e->last_bound ? 0 : e->last;
    }
    return add_to_draft(b, r, notes);
}

/* [any thread] Returns what the summary records about this record: whether it is a floor tombstone, and its
 * TTL and schedule. */
static struct summary_notes notes_of(const struct record *r)
{
    int64_t ttl = msg_ttl(r->hdr);
    return (struct summary_notes){.is_floor = record_is_floor(r),
                                  .has_ttl = ttl != 0,
                                  .has_schedule = msg_has_schedule(r->hdr),
                                  .expires = ttl > 0 ? msg_expires(r->ts, ttl) : 0};
}

void draft_begin_late(struct block *b)
{
    const struct image *m = b->image;
    struct record r;
    if (b->draft != NULL || m == NULL || m->base != 0 || b->bytes != b->raw || b->damaged)
        return;
    draft_begin(b);
    turn_spend(m->len / TURN_BYTES_A_UNIT);
    for (size_t at = 0; b->draft != NULL && at < m->len; at += r.size) {
        if (record_peek(m->buf->bytes + at, m->len - at, &r) != RECORD_GOOD) {
            draft_drop(b);
            return;
        }
        (void)add_to_draft(b, &r, notes_of(&r));
    }
}

/* ---- the job ---- */

struct summary_job {
    struct block_job job; /* It must be the first member. */
    struct summary_file file;
    struct summary_builder *builder; /* NULL: the job has to read the block */
    uint64_t size;                   /* The size of the block file that the builder describes. */
    uint64_t seed;
    uint8_t salt[SUMMARY_SALT_SIZE];
    size_t page_size;
    struct byte_buf encoded;
};

static struct summary_job *summary_job_of(struct block_job *j)
{
    return (struct summary_job *)j;
}

/* Returns false if the block cannot be read by windows. */
static bool add_places(struct summary_builder *builder, const struct places *p, bool compressed)
{
    for (size_t i = 0; i < p->count; i++)
        summary_add_pair(builder, SUMMARY_WINDOWS, place_seq(p, i), p->place[i].at);
    for (size_t i = 0; p->piece != NULL && i < p->piece_count; i++)
        summary_add_pair(builder, SUMMARY_PIECES, p->piece[i].at, p->piece[i].plain);
    return p->known && compressed == (p->piece != NULL);
}

static void prepare_summary_job(struct block_job *j)
{
    struct summary_job *s = summary_job_of(j);
    struct block *b = j->block;
    const struct file_store *fs = b->fs;
    (void)summary_file_begin(b, &s->file); /* block_job_start has loaded the key. */
    fs->host.random(fs->host.random_ctx, s->salt, sizeof s->salt);
    s->seed = subject_index_seed(fs->subjects);
    s->page_size =
        fs->block_size / PAGES_MIN < SUMMARY_PAGE ? (size_t)fs->block_size / PAGES_MIN : SUMMARY_PAGE;
    s->size = b->compressed ? b->disk : b->raw;
    if (b->draft != NULL && add_places(b->draft->builder, &b->places, b->compressed)) {
        s->builder = b->draft->builder;
        b->draft->builder = NULL;
    }
    draft_drop(b);
}

/* [job] Adds all records of the block's plain content to the builder. Returns false if the builder refuses
 * one. */
static bool add_records(struct summary_builder *builder, slice plain)
{
    struct record r;
    uint32_t number;
    for (size_t at = 0; record_peek(plain.ptr + at, plain.len - at, &r) == RECORD_GOOD; at += r.size) {
        if (!summary_add(builder, &r, notes_of(&r), &number))
            return false;
    }
    return true;
}

/* [job] Reads and verifies the block's file, and fills a new builder with its windows and records. */
static enum store_rc build_from_file(struct summary_job *s)
{
    struct block_job *j = &s->job;
    SCOPED_BUF plain = {0};
    s->builder = summary_builder_new(s->seed);
    enum store_rc rc = block_job_read(j, &plain);
    if (rc == STORE_OK) {
        s->size = j->file.size;
        places_learn_without_signatures(&j->learned, buf_view(&plain));
        places_take_pieces(&j->learned, j->file.piece, j->file.piece_count);
        j->file.piece = NULL;
        if (!add_places(s->builder, &j->learned.places, j->file.compressed) ||
            !add_records(s->builder, buf_view(&plain)))
            rc = STORE_INVALID;
    }
    return rc;
}

static enum store_rc build_summary(struct block_job *j)
{
    struct summary_job *s = summary_job_of(j);
    struct summary_origin origin;
    enum store_rc rc = summary_file_origin(&s->file, &origin);
    if (rc == STORE_OK && s->builder == NULL)
        rc = build_from_file(s);
    if (rc == STORE_OK)
        rc = origin.size != s->size
                 ? STORE_CORRUPT
                 : summary_encode(s->builder, &origin, &s->file.keys, s->salt, s->page_size, &s->encoded);
    summary_builder_free(s->builder);
    s->builder = NULL;
    return rc;
}

/* Returns true if the block's bytes are durable. Bytes in the journal count, because a start replays it
 * first. */
static bool is_durable(const struct block *b)
{
    const struct file_store *fs = b->fs;
    return fs->sync == STORE_SYNC_ALWAYS || (!b->needs_sync && !fs->upkeep.out);
}

/* Writes the encoded summary to the block's summary file, and attaches its head to the block. */
static enum store_rc save(struct summary_job *s, struct block *b)
{
    struct file_store *fs = b->fs;
    struct summary *head;
    slice bytes = buf_view(&s->encoded);
    if (!storage_has_room(storage_of(fs->host.port), bytes.len))
        return STORE_NO_SPACE;
    enum store_rc rc = summary_open(summary_source_of(&bytes), bytes.len, &s->file.keys, &head);
    if (rc != STORE_OK)
        return rc;
    head->is_marked = is_durable(b);
    if (head->is_marked)
        memcpy(s->encoded.ptr + SUMMARY_MARK_AT, head->mark, sizeof head->mark);
    seqset_insert(&fs->summary_files, b->index);
    rc = files_rc(
        storage_write_at(fs->host.disk, s->file.path, DISK_CREATE | DISK_TRUNC | DISK_DISPOSABLE, 0, bytes));
    if (rc == STORE_OK)
        return block_adopt_summary(b, head);
    summary_free(head);
    return rc;
}

/* Logs a failure to save the summary. The store works without it. */
static void note_failure(struct block *b, enum store_rc rc)
{
    fs_log(b->fs, 0, "Block %u: its summary could not be saved: %s", b->index, files_rc_text(rc));
    (void)block_remove_summary(b); /* The checksums expose a partial file. */
    draft_drop(b);
    b->summary_failed = true;
}

static enum store_rc apply_summary(struct block_job *j)
{
    struct block *b = j->block;
    j->block = NULL;
    if (b->damaged || block_awaits_erase(b))
        return STORE_OK;
    enum store_rc rc = j->rc == STORE_OK ? save(summary_job_of(j), b) : j->rc;
    struct image *m;
    if (rc != STORE_OK)
        note_failure(b, rc);
    /* This read repairs or reports the damage. If it fails, the next attempt repeats it. */
    if (j->rc == STORE_CORRUPT)
        (void)block_load(b, &m);
    return STORE_OK;
}

static void free_result(struct block_job *j)
{
    struct summary_job *s = summary_job_of(j);
    summary_file_end(&s->file);
    summary_builder_free(s->builder);
    buf_free(&s->encoded);
}

/* ---- maintenance ---- */

/* Returns true if no write or rewrite of the block's file is under way or due. */
static bool is_at_rest(const struct block *b)
{
    const struct file_store *fs = b->fs;
    const struct block_job *compaction = fs->jobs[BLOCK_JOB_COMPACT];
    return b->durable == b->raw && fs->commit.block != b && fs->cut_count == 0 && !block_awaits_erase(b) &&
           !b->plain_file && !b->rekey && (!fs->compress || b->compressed) &&
           (compaction == NULL || compaction->block != b);
}

static void start_summary_job(struct block *b)
{
    static const struct block_job_ops ops = {.kind = BLOCK_JOB_SUMMARY,
                                             .size = sizeof(struct summary_job),
                                             .prepare = prepare_summary_job,
                                             .work = build_summary,
                                             .apply = apply_summary,
                                             .free = free_result};
    block_close_file(b); /* Closing may change the file's mtime, which the summary records. */
    enum store_rc rc =
        storage_is_scarce(storage_of(b->fs->host.port)) ? STORE_NO_SPACE : block_job_start(b, &ops);
    if (rc != STORE_OK)
        note_failure(b, rc);
}

static void write_durability_mark(struct block *b)
{
    char path[DISK_PATH_MAX];
    struct summary *s = b->summary;
    block_path(b, SUMMARY_SUFFIX, path);
    int rc = storage_write_at(b->fs->host.disk, path, DISK_DISPOSABLE, SUMMARY_MARK_AT,
                              slice_make(s->mark, sizeof s->mark));
    if (block_check_summary_read(b, files_rc(rc)))
        s->is_marked = true;
}

/* Makes an old block independent of the journal, because a start reads and copies each block of which the
 * journal has any bytes. The storage has usually synced the block by the time that its successor is sealed,
 * so this costs little more than the void entry. */
static void leave_journal(struct block *b)
{
    struct file_store *fs = b->fs;
    /* An error can be ignored, because this only speeds up a start and the next maintenance tries again. */
    if (b->in_journal && b->index + 1 < last_block(fs)->index && fs_is_async(fs) && !fs->upkeep.out &&
        is_at_rest(b))
        (void)upkeep_settle_block(b);
}

/* Validates, marks or starts the block's summary as needed. Returns how much of a step's budget that has
 * used. */
static size_t maintain_summary(struct block *b)
{
    bool opens = block_summary_is_unread(b);
    if (block_open_summary(b)) {
        leave_journal(b);
        bool marks = !b->summary->is_marked && is_durable(b);
        if (marks)
            write_durability_mark(b);
        return opens || marks;
    }
    if (!is_last(b) && !block_deserves_summary(b))
        draft_drop(b);
    if (block_has_summary(b) || !block_deserves_summary(b) || !is_at_rest(b) ||
        block_needs_major_compaction(b))
        return opens;
    start_summary_job(b);
    return FILES_PER_STEP;
}

/* Goes from the newest block to the oldest, because drafts hold memory. */
void fs_maintain_summaries(struct file_store *fs)
{
    (void)block_job_continue(fs, BLOCK_JOB_SUMMARY); /* The job's apply callback handles its own failures. */
    if (fs->jobs[BLOCK_JOB_SUMMARY] != NULL)
        return;
    size_t left = fs->summaries_left == 0 || fs->summaries_left > fs->block_count ? fs->block_count
                                                                                  : fs->summaries_left;
    for (size_t spent = 0; left > 0 && spent < FILES_PER_STEP;)
        spent += maintain_summary(fs->blocks[--left]);
    fs->summaries_left = left;
}
