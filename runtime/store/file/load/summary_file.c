/* The file of a block's summary (summaries.h). */
#include "store/file/load/load.h"

#include "base/turn_work.h"

#include <stdio.h>

enum { ENTRY_BYTES = 32 }; /* Decoding so many bytes costs about as much as examining one record. */

bool block_has_summary(const struct block *b)
{
    return b->summary != NULL || (!b->summary_failed && !b->damaged && b->fs->subjects != NULL &&
                                  !is_last(b) && seqset_has(&b->fs->summary_files, b->index));
}

/* ---- reading, on any thread ---- */

enum store_rc summary_file_begin(struct block *b, struct summary_file *f)
{
    enum store_rc rc = block_load_key(b);
    f->disk = b->fs->host.disk;
    f->file = NULL;
    f->cached = false;
    f->keys = (struct summary_keys){b->hash, b->fs->encrypted && !b->plain_file, b->key};
    block_path(b, SUMMARY_SUFFIX, f->path);
    return rc;
}

void summary_file_close(struct summary_file *f)
{
    if (f->file != NULL)
        disk_close(f->file);
    f->file = NULL;
}

void summary_file_end(struct summary_file *f)
{
    summary_file_close(f);
    crypt_forget(&f->keys.crypt);
}

static enum store_rc open_if_closed(struct summary_file *f)
{
    return f->file != NULL ? STORE_OK : files_rc(disk_open(f->disk, f->path, DISK_READ, &f->file));
}

static enum store_rc read_range(void *ctx, uint64_t at, uint8_t *to, size_t len)
{
    turn_spend(len / ENTRY_BYTES);
    struct summary_file *f = ctx;
    enum store_rc rc = open_if_closed(f);
    return rc == STORE_OK ? part_read_exactly(f->file, f->cached, at, to, len) : rc;
}

struct summary_source summary_file_source(struct summary_file *f)
{
    return (struct summary_source){read_range, f};
}

/* The hashed first bytes include the header of a compressed file, whose damage no read of a window would
 * detect. */
enum store_rc summary_file_origin(const struct summary_file *f, struct summary_origin *out)
{
    char path[DISK_PATH_MAX];
    enum { FIRST = 24, LAST = STORE_SUM_SIZE };
    uint8_t ends[FIRST + LAST];
    struct disk_file *block;
    struct disk_stat st;
    size_t stem = strlen(f->path) - strlen(SUMMARY_SUFFIX);
    snprintf(path, sizeof path, "%.*s.blk", (int)stem, f->path);
    enum store_rc rc = files_rc(disk_open(f->disk, path, DISK_READ, &block));
    if (rc != STORE_OK)
        return rc;
    rc = files_rc(disk_file_stat(block, &st));
    if (rc == STORE_OK)
        rc = st.size < FIRST ? STORE_CORRUPT : part_read_exactly(block, f->cached, 0, ends, FIRST);
    if (rc == STORE_OK)
        rc = part_read_exactly(block, f->cached, st.size - LAST, ends + FIRST, LAST);
    disk_close(block);
    if (rc == STORE_OK)
        *out = (struct summary_origin){st.size, st.mtime_ns, hash64(&f->keys.hash, ends, sizeof ends)};
    return rc;
}

enum store_rc summary_file_head(struct summary_file *f, struct summary **out)
{
    struct summary_origin now;
    struct disk_stat st;
    *out = NULL;
    enum store_rc rc = summary_file_origin(f, &now);
    if (rc == STORE_OK)
        rc = open_if_closed(f);
    if (rc == STORE_OK)
        rc = files_rc(disk_file_stat(f->file, &st));
    if (rc == STORE_OK)
        rc = summary_open(summary_file_source(f), st.size, &f->keys, out);
    if (rc != STORE_OK)
        return rc;
    const struct summary_origin *then = &(*out)->origin;
    uint64_t raw = (*out)->totals.raw;
    if (then->size == now.size && then->mtime_ns == now.mtime_ns && then->ends == now.ends &&
        raw <= BLOCK_FILE_MAX && (raw == now.size || summary_has_list(*out, SUMMARY_PIECES)))
        return STORE_OK;
    summary_free(*out);
    *out = NULL;
    return STORE_CORRUPT;
}

/* ---- on the store's thread ---- */

enum store_rc block_adopt_summary(struct block *b, struct summary *s)
{
    const struct summary_totals *t = &s->totals;
    bool fits = t->msgs >= b->msgs && block_live_count(b, t->first, t->last) == b->msgs &&
                b->durable == b->raw && block_valid_size(b, s->origin.size) == s->origin.size;
    if (!fits || b->summary != NULL) {
        summary_free(s);
        return fits ? STORE_OK : STORE_CORRUPT;
    }
    b->summary = s;
    if (summary_has_list(s, SUMMARY_PIECES))
        block_found_compressed(b, t->raw, s->origin.size);
    if (b->base == 0)
        b->base = t->first;
    if (!b->tombs_known) {
        b->tomb_max = t->tomb_max > b->tomb_max ? t->tomb_max : b->tomb_max;
        b->top = t->top > b->top ? t->top : b->top;
        b->tombs_known = true;
    }
    places_drop_signatures(&b->places);
    return STORE_OK;
}

bool block_check_summary_read(struct block *b, enum store_rc rc)
{
    if (rc == STORE_CORRUPT || rc == STORE_NOT_FOUND || rc == STORE_IO) {
        fs_log(b->fs, 0, "Block %u: its summary is outdated or damaged, and is discarded", b->index);
        (void)block_remove_summary(b); /* If the unlink fails, the next summary replaces the file. */
    }
    return rc == STORE_OK;
}

bool block_open_summary(struct block *b)
{
    struct summary_file f;
    struct summary *s;
    if (!block_summary_is_unread(b))
        return b->summary != NULL;
    enum store_rc rc = summary_file_begin(b, &f);
    if (rc == STORE_OK)
        rc = summary_file_head(&f, &s);
    summary_file_end(&f);
    return block_check_summary_read(b, rc == STORE_OK ? block_adopt_summary(b, s) : rc);
}

bool block_summary_list(struct block *b, enum summary_list list, summary_pair_fn fn, void *ctx)
{
    struct summary_file f;
    enum store_rc rc = summary_file_begin(b, &f);
    if (rc == STORE_OK)
        rc = summary_read_list(b->summary, summary_file_source(&f), list, fn, ctx);
    summary_file_end(&f);
    return block_check_summary_read(b, rc);
}

bool block_summary_pages(struct block *b, struct summary_pages pages, struct summary_cursor *c)
{
    struct summary_file f;
    enum store_rc rc = summary_file_begin(b, &f);
    if (rc == STORE_OK)
        rc = summary_read_pages(b->summary, summary_file_source(&f), pages, c);
    summary_file_end(&f);
    return block_check_summary_read(b, rc);
}

/* ---- removing ---- */

void block_close_summary(struct block *b)
{
    block_forget_selections(b);
    summary_free(b->summary);
    b->summary = NULL;
    b->ends_page = 0;
}

enum store_rc block_remove_summary(struct block *b)
{
    char path[DISK_PATH_MAX];
    struct file_store *fs = b->fs;
    block_close_summary(b);
    (void)block_request_summary(b);
    if (!seqset_has(&fs->summary_files, b->index))
        return STORE_OK;
    fetch_forget(b);
    block_path(b, SUMMARY_SUFFIX, path);
    int rc = disk_unlink(fs->host.disk, path);
    b->summary_failed = rc < 0 && rc != -ENOENT;
    if (b->summary_failed)
        return files_rc(rc);
    seqset_remove(&fs->summary_files, b->index);
    return STORE_OK;
}

void block_unlink_summary_later(const struct block *b)
{
    char path[DISK_PATH_MAX];
    if (!seqset_remove(&b->fs->summary_files, b->index))
        return;
    block_path(b, SUMMARY_SUFFIX, path);
    fs_unlink_path_later(b->fs, path);
}

void fs_survey_summaries(struct file_store *fs, const struct files_list *l,
                         const struct block_numbers *blocks)
{
    char path[DISK_PATH_MAX];
    seqset_clear(&fs->summary_files);
    for (size_t i = 0; i < l->count; i++) {
        uint32_t n = l->is_dir[i] ? 0 : fs_block_number(l->names[i], SUMMARY_SUFFIX);
        if (n == 0 || (!block_numbers_have(blocks, n) && files_path(path, fs->msgs, l->names[i]) &&
                       disk_unlink(fs->host.disk, path) == 0))
            continue;
        seqset_insert(&fs->summary_files, n);
    }
}

void draft_drop(struct block *b)
{
    struct draft *d = b->draft;
    if (d == NULL)
        return;
    b->fs->host.cache->draft_bytes -= d->charged;
    summary_builder_free(d->builder);
    buf_free(&d->signatures);
    free(d);
    b->draft = NULL;
}

bool block_deserves_summary(const struct block *b)
{
    return b->fs->subjects != NULL && b->msgs > 0 && b->raw >= b->fs->summary_min && !is_last(b) &&
           !b->damaged && !b->summary_failed;
}

bool block_request_summary(const struct block *b)
{
    bool wanted = b->summary == NULL && block_deserves_summary(b);
    if (wanted)
        b->fs->summaries_left = b->fs->block_count;
    return wanted;
}
