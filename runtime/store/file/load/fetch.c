/* Reads data that is not in memory in a job of the loop's pool, while the owner continues (store.h,
 * STORE_AGAIN).
 *
 * A job does not touch the store: it has its own copy of all that it needs, and the owner examines its
 * result. If the result is obsolete (the block was rewritten, or the store is gone), it is dropped, and the
 * waiting caller retries. If the job fails or finds damage, the next caller reads the block synchronously,
 * which diagnoses the cause. */
#include "store/file/load/load.h"

#include "base/env.h"
#include "base/must.h"

struct fetch {
    struct fetch *next;
    struct file_store *fs; /* NULL if the store has been freed meanwhile. */
    struct block *block;   /* NULL if the result is no longer wanted. */
    struct disk *disk;
    char *path;
    struct crypt_key key;
    bool encrypted;
    enum store_rc rc;
    struct byte_buf bytes;
    struct summary_query *query; /* If it is set, the fields below are unused. */
    /* For a read of `count` windows, from window `place` on: */
    size_t place;
    size_t count; /* 0 if the whole block is read. */
    struct file_part part;
    /* For a read of the whole block: */
    bool image; /* The caller wants the block's image, and not only its places and tombstones. */
    struct block_file file;
    /* A scratch block in which the job records the window positions and tombstones that it finds. Its other
     * fields are unused, except `hash`. */
    struct block learned;
};

/* ---- on a thread of the pool ---- */

static enum store_rc read_block(struct fetch *f)
{
    enum store_rc rc = block_file_plain(&f->file, &f->bytes);
    if (rc != STORE_OK)
        return rc;
    places_learn_unverified(&f->learned, &f->bytes);
    places_take_pieces(&f->learned, f->file.piece, f->file.piece_count);
    f->file.piece = NULL;
    if (!f->learned.places.known)
        return STORE_CORRUPT;
    tombstones_learn(&f->learned, buf_view(&f->bytes));
    if (!f->image && !f->file.compressed) /* Many results may wait for their owners at once. */
        buf_free(&f->bytes);
    return STORE_OK;
}

static void run_fetch(void *ctx)
{
    struct fetch *f = ctx;
    if (f->path == NULL) /* A job of fetch_yield has nothing to read. */
        return;
    if (f->query != NULL)
        f->rc = summary_query_run(f->query);
    else if (f->count > 0)
        f->rc = part_open_file_and_read(f->disk, f->path, f->encrypted ? &f->key : NULL, &f->part, &f->bytes);
    else
        f->rc = read_block(f);
}

/* ---- on the owner's thread ---- */

static void fetch_free(struct fetch *f)
{
    free(f->path);
    summary_query_free(f->query);
    free(f->file.piece);
    places_forget(&f->learned);
    buf_free(&f->bytes);
    crypt_forget(&f->key);
    free(f);
}

/* Returns the offset up to which the block must be read from its file, or UINT64_MAX for the whole file. */
static uint64_t file_end(const struct block *b)
{
    return b->image != NULL ? b->image->base : is_last(b) ? b->raw : UINT64_MAX;
}

static enum store_rc adopt_fetched_block(struct fetch *f, struct block *b)
{
    const struct image *tail = b->image;
    if (f->file.limit != file_end(b)) /* The block has grown meanwhile, so the caller fetches it again. */
        return STORE_OK;
    b->compressed = f->file.compressed;
    if (!is_last(b))
        b->disk = f->file.size;
    if (!b->tombs_known) {
        b->tomb_max = f->learned.tomb_max > b->tomb_max ? f->learned.tomb_max : b->tomb_max;
        b->top = f->learned.top > b->top ? f->learned.top : b->top;
        b->tombs_known = true;
    }
    if (!b->places.known) {
        b->places = f->learned.places;
        f->learned.places = (struct places){0};
        for (size_t i = 0; tail != NULL && i < tail->count; i++) {
            struct record r;
            if (record_peek(image_record(tail, i), tail->len - tail->offsets[i], &r) == RECORD_GOOD)
                places_note(b, r.seq, tail->base + tail->offsets[i], r.ts, signature_of_subject(r.subject));
        }
    }
    bool wanted = f->image || (b->compressed && b->places.piece == NULL);
    /* Only block_load can join the file with a tail in memory, so the next caller reads synchronously.
     * Another fetch would only end here again. */
    b->must_read_inline |= f->image && tail != NULL && tail->base > 0;
    return wanted && tail == NULL && !is_last(b) ? block_take_plain(b, &f->bytes) : STORE_OK;
}

static void on_fetch_done(void *ctx)
{
    struct fetch *f = ctx;
    struct file_store *fs = f->fs;
    if (fs != NULL) {
        TURN_EXEMPT(); /* The size of a fetch and the length of the pool's queue bound it. */
        struct fetch **at = &fs->fetches;
        while (*at != f)
            at = &(*at)->next;
        *at = f->next;
        struct block *b = f->block;
        if (b != NULL && f->query != NULL) /* Without its summary, a job can still read the block. */
            f->rc = summary_query_apply(f->query, b, f->rc) == STORE_OK || !block_has_summary(b) ? STORE_OK
                                                                                                 : STORE_IO;
        else if (b != NULL && f->rc == STORE_OK)
            f->rc = f->count > 0 ? windows_adopt(b, f->place, f->part.plain, buf_view(&f->bytes))
                                 : adopt_fetched_block(f, b);
        if (b != NULL && f->rc != STORE_OK && f->rc != STORE_EOF)
            b->must_read_inline = true;
        if (fs->hooks.ready != NULL)
            fs->hooks.ready(fs->hooks.ctx);
    }
    fetch_free(f);
}

/* ---- starting a fetch ---- */

bool fetch_possible(const struct block *b)
{
    return b->fs->async_reads_allowed && !b->must_read_inline && !b->damaged && b->fs->cut_count == 0;
}

/* Returns whether a job may read the block. After a job has failed, this returns false once, so that the next
 * caller reads synchronously. */
static bool can_fetch(struct block *b)
{
    bool can = fetch_possible(b);
    b->must_read_inline = b->must_read_inline && !b->fs->async_reads_allowed;
    return can;
}

static struct fetch *fetch_new(struct block *b)
{
    const struct file_store *fs = b->fs;
    char path[DISK_PATH_MAX];
    if (block_load_key(b) != STORE_OK)
        return NULL;
    struct fetch *f = must_calloc(1, sizeof *f);
    block_path(b, ".blk", path);
    f->path = must_strdup(path);
    f->fs = b->fs;
    f->block = b;
    f->disk = fs->host.disk;
    f->rc = STORE_IO; /* This result stays if the job never runs. */
    f->encrypted = fs->encrypted && !b->plain_file;
    if (f->encrypted)
        f->key = b->key;
    return f;
}

/* Submits the fetch, and returns true if the caller should wait for hooks.ready. If the pool refuses the job,
 * another fetch in flight still calls that hook. */
static bool fetch_send(struct file_store *fs, struct fetch *f)
{
    struct env_job job = {.work = run_fetch, .done = on_fetch_done, .ctx = f, .disk = true};
    if ((f->path == NULL && f->block != NULL) || env_job(fs->loop, &job) < 0) {
        fetch_free(f);
        return fs->fetches != NULL;
    }
    f->next = fs->fetches;
    fs->fetches = f;
    return true;
}

bool fetch_windows(struct block *b, size_t place)
{
    if (!can_fetch(b))
        return false;
    for (const struct fetch *f = b->fs->fetches; f != NULL; f = f->next) {
        if (f->block == b && place >= f->place && place < f->place + f->count)
            return true;
    }
    struct fetch *f = fetch_new(b);
    if (f == NULL)
        return false;
    struct span s;
    f->place = place;
    /* A larger read would evict its own windows from the cache. */
    f->count = windows_wanted(b, place, b->fs->host.cache->budget / 8, &s);
    f->part = block_file_part(b, s.at, s.end);
    return fetch_send(b->fs, f);
}

bool fetch_block(struct block *b, bool image)
{
    if (!can_fetch(b) || (image && is_last(b)))
        return false;
    for (const struct fetch *f = b->fs->fetches; f != NULL; f = f->next) {
        if (f->block == b && f->count == 0 && f->query == NULL)
            return true;
    }
    struct fetch *f = fetch_new(b);
    if (f == NULL)
        return false;
    f->image = image;
    f->learned.hash = b->hash;
    f->file = (struct block_file){
        .disk = f->disk, .path = f->path, .limit = file_end(b), .key = f->encrypted ? &f->key : NULL};
    return fetch_send(b->fs, f);
}

bool fetch_has_query(const struct block *b, slice key)
{
    const struct fetch *f = b->fs->fetches;
    while (f != NULL && (f->block != b || f->query == NULL || !slice_eq(summary_query_key(f->query), key)))
        f = f->next;
    return f != NULL;
}

bool fetch_query(struct block *b, struct summary_query *query)
{
    struct fetch *f = fetch_new(b);
    if (f == NULL) {
        summary_query_free(query);
        return false;
    }
    f->query = query;
    f->rc = STORE_CLOSED; /* A job that never runs must not make the summary count as damaged. */
    return fetch_send(b->fs, f);
}

bool fetch_yield(struct file_store *fs)
{
    for (const struct fetch *f = fs->fetches; f != NULL; f = f->next) {
        if (f->path == NULL)
            return true;
    }
    struct fetch *f = must_calloc(1, sizeof *f);
    f->fs = fs;
    return fetch_send(fs, f);
}

void fetch_forget(const struct block *b)
{
    block_jobs_forget(b);
    for (struct fetch *f = b->fs != NULL ? b->fs->fetches : NULL; f != NULL; f = f->next)
        f->block = f->block == b ? NULL : f->block;
}

void fetch_forget_all(struct file_store *fs)
{
    while (fs->fetches != NULL) {
        struct fetch *f = fs->fetches;
        fs->fetches = f->next;
        f->fs = NULL;
        f->block = NULL;
    }
}
