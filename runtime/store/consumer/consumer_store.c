#include "store/consumer_store.h"

#include "base/must.h"
#include "base/sync_exemption.h"
#include "store/consumer/state_log.h"
#include "store/meta_file.h"
#include "store/storage_job.h"
#include "store/storage_hold.h"

#include <errno.h>
#include <stdio.h>

#define LOG_SMALL       (UINT64_C(256) * 1024) /* bytes that a log may always have */
#define LOG_FACTOR      4                      /* a larger one may be so many times its checkpoint */
#define CHANGED_FEW     1024
#define FLUSH_DELAY_MAX (20 * CONSUMER_FLUSH_NS)

#define VERSION_UNKNOWN UINT64_MAX

/* A write that the storage has. It may outlive its store (storage_detach). */
struct state_write {
    struct storage_job job; /* first */
    struct consumer_store *store;
    uint64_t mark;
    int64_t began;
    struct state_log next;  /* o.next, for the changes that are confirmed before this write ends */
    size_t changed_in_next; /* bytes of the store's `changed` */
    char dir[];
};

/* A mark counts changes. Invariant: durable <= written, and meta_mark <= written. */
struct consumer_store {
    struct store_host host;
    char *dir; /* NULL: in memory */
    char *stream;
    char *name;
    struct store_keys keys;
    struct consumer_policy policy;
    int64_t sync_interval;
    bool encrypted;
    struct crypt_key key;
    uint8_t key_file[CRYPT_KEY_FILE_MAX]; /* of a new consumer */
    struct consumer_state state;
    bool loaded; /* the state was found, or set */

    enum { DIR_NONE, DIR_TRIED, DIR_MADE } directory;
    struct byte_buf meta; /* the document, until it is durable */
    uint64_t meta_sum;    /* of the last document */
    uint64_t sync_mark;   /* the changes that need an fsync in spite of the sync interval */
    uint64_t meta_mark;   /* of that change */
    uint64_t written, durable;
    struct byte_buf changed; /* the sequences for the next record; `failed` stands for all */
    struct state_log log;    /* as it is after the write that is out */
    uint64_t version;        /* of the files before that write, or VERSION_UNKNOWN */
    int64_t log_since;       /* the time of the log's first change; STORE_TIME_NONE: it has none */
    int64_t now;             /* of the last call that had a time */
    struct state_write *out;
    bool wanted;                                          /* write again when that is over */
    enum store_rc failure;                                /* of the last write, until a flush reports it */
    struct consumer_store_waiter *waiters, **waiters_end; /* by rising mark */
};

static struct hash_key sum_key(const struct consumer_store *c)
{
    return hash_key_consumer(slice_str(c->stream), slice_str(c->name));
}

/* "stream.consumer" */
static slice key_context(const struct consumer_store *c, char *buf, size_t cap)
{
    int n = snprintf(buf, cap, "%s.%s", c->stream, c->name);
    return slice_make(buf, n < 0 || (size_t)n >= cap ? 0 : (size_t)n);
}

static const struct crypt_key *key_of(const struct consumer_store *c)
{
    return c->encrypted ? &c->key : NULL;
}

static uint64_t sum_of(const struct consumer_store *c, slice meta)
{
    const struct hash_key key = sum_key(c);
    return hash64(&key, slice_ptr(meta), meta.len);
}

/* ---- changes ---- */

static void note_all(struct consumer_store *c)
{
    c->written++;
    buf_free(&c->changed);
    c->changed.failed = true;
}

/* The list is bounded: beyond the size of the state, writing all entries is cheaper. */
static void note_entry(struct consumer_store *c, uint64_t sseq)
{
    size_t entries = c->state.pending.count + c->state.redelivered.count;
    c->written++;
    if (c->dir == NULL || c->changed.failed)
        return;
    if (c->changed.len / sizeof sseq > entries + CHANGED_FEW)
        note_all(c);
    else if (sseq <= STORE_SEQUENCE_MAX) /* An ack may name any number. */
        buf_u64(&c->changed, sseq);
}

static void call_waiters(struct consumer_store *c, uint64_t mark, enum store_rc rc)
{
    while (c->waiters != NULL && c->waiters->mark <= mark) {
        struct consumer_store_waiter *w = c->waiters;
        c->waiters = w->next;
        if (c->waiters == NULL)
            c->waiters_end = &c->waiters;
        w->done(w, rc);
    }
}

/* ---- writes ---- */

static void end_write(struct consumer_store *c, uint64_t mark, enum store_rc rc)
{
    c->failure = rc;
    if (rc == STORE_OK) {
        c->durable = mark;
        c->version = c->log.size > 0 ? c->log.sum : c->version;
        c->directory = DIR_MADE;
        if (mark >= c->meta_mark)
            buf_free(&c->meta);
    } else {
        c->log.size = 0; /* Nothing is known of its end, so a checkpoint comes next. */
        c->version = VERSION_UNKNOWN;
        c->written += c->written == c->durable;
    }
    call_waiters(c, mark, rc);
}

static int64_t checkpoint_time(const struct consumer_store *c)
{
    return c->log_since + (c->sync_interval > 0 ? c->sync_interval : STORE_SYNC_INTERVAL_NS);
}

static bool is_outgrown(const struct state_log *log)
{
    return log->size > LOG_SMALL && log->size > LOG_FACTOR * log->checkpoint_size;
}

static bool needs_checkpoint(const struct consumer_store *c)
{
    bool is_old = c->log_since != STORE_TIME_NONE && (c->now >= checkpoint_time(c) || c->now < c->log_since);
    return c->log.size == 0 || c->host.port == NULL || is_old || c->sync_mark > c->durable ||
           is_outgrown(&c->log);
}

static void add_state(struct consumer_store *c, struct storage_edits *edits, bool checkpoint)
{
    SCOPED_BUF file = {0}, record = {0};
    uint64_t at = checkpoint ? 0 : c->log.size;
    if (checkpoint) {
        state_log_begin(&c->log, &c->host, key_of(c), &c->state, c->now, &file, &record);
        storage_edits_add(edits, JOURNAL_PUT, c->dir, STATE_FILE, 0, buf_view(&file));
    } else {
        const slice changed = buf_view(&c->changed);
        state_log_add(&c->log, &c->host, key_of(c), &c->state, c->changed.failed ? NULL : &changed, &record);
    }
    storage_edits_add(edits, JOURNAL_WRITE, c->dir, STATE_LOG_FILE, at, buf_view(&record));
    if (record.failed)
        edits->error = -ENOMEM;
    if (checkpoint || c->log_since == STORE_TIME_NONE)
        c->log_since = checkpoint ? STORE_TIME_NONE : c->now;
    buf_free(&c->changed);
}

/* Gathers all that is not durable. meta.inf comes last, because it is what makes the directory a consumer. */
static void gather(struct consumer_store *c, struct storage_edits *edits, bool checkpoint)
{
    if (c->directory != DIR_MADE) {
        storage_edits_add(edits, JOURNAL_MKDIR, c->dir, NULL, 1, SLICE_EMPTY);
        if (c->encrypted)
            storage_edits_add(edits, JOURNAL_PUT, c->dir, "meta.key", 0,
                              slice_make(c->key_file, crypt_key_file_size(c->key.cipher)));
        c->directory = DIR_TRIED;
    }
    if (consumer_store_has_state(c))
        add_state(c, edits, checkpoint);
    if (c->meta_mark > c->durable) {
        const struct hash_key sum = sum_key(c);
        meta_add_edits(edits, c->dir, &sum, key_of(c), c->host.random, c->host.random_ctx,
                       buf_view(&c->meta));
    }
}

/* Writes on this thread: a record without an fsync, or without a journal a checkpoint. */
static enum store_rc write_here(struct consumer_store *c, const struct storage_edits *edits)
{
    enum store_rc rc = files_rc(edits->error);
    for (size_t i = 0; rc == STORE_OK && i < edits->count; i++) {
        const struct journal_entry *e = &edits->items[i];
        const char *path = (const char *)e->path.ptr;
        rc = e->offset > 0 ? files_rc(storage_write_at(c->host.disk, path, 0, e->offset, e->bytes))
                           : files_write(c->host.disk, path, e->bytes, c->dir);
    }
    return rc;
}

/* Writes the state to o.next without an fsync, so that a kill keeps it whether or not the write that is out
 * takes effect. Returns false if that is not possible. */
static bool write_next(struct consumer_store *c)
{
    char path[DISK_PATH_MAX];
    struct state_write *w = c->out;
    SCOPED_BUF record = {0};
    uint64_t at = w->next.size;
    if (c->version == VERSION_UNKNOWN || !files_path(path, c->dir, STATE_NEXT_FILE))
        return false;
    if (at == 0) {
        const uint64_t versions[] = {c->version, c->log.sum};
        state_log_begin_next(&w->next, &c->host, key_of(c), &c->state, c->now, versions, &record);
    } else {
        const slice changed = slice_from(buf_view(&c->changed), c->changed.failed ? 0 : w->changed_in_next);
        state_log_add(&w->next, &c->host, key_of(c), &c->state, c->changed.failed ? NULL : &changed, &record);
    }
    bool written =
        !record.failed && (at == 0 ? files_replace(c->host.disk, path, buf_view(&record)) == STORE_OK
                                   : storage_write_at(c->host.disk, path, 0, at, buf_view(&record)) == 0);
    w->changed_in_next = c->changed.len;
    w->next.size = written ? w->next.size : 0;
    return written;
}

/* The file is outdated, so one that stays does no harm. */
static void remove_next(struct consumer_store *c)
{
    char path[DISK_PATH_MAX];
    if (files_path(path, c->dir, STATE_NEXT_FILE))
        (void)disk_unlink(c->host.disk, path);
}

static void start_write(struct consumer_store *c, bool checkpoint);

static void on_written(struct storage_job *job, int rc)
{
    struct state_write *w = (struct state_write *)job;
    struct consumer_store *c = w->store;
    uint64_t mark = w->mark;
    bool has_next = w->next.size > 0;
    storage_edits_free(&job->edits);
    free(w);
    c->out = NULL;
    end_write(c, mark, files_rc(rc));
    if (c->wanted)
        start_write(c, false);
    if (has_next && consumer_store_is_saved(c))
        remove_next(c);
}

/* Takes over the edits. Returns false on allocation failure. */
static bool submit(struct consumer_store *c, struct storage_edits *edits)
{
    size_t size = strlen(c->dir) + 1;
    struct state_write *w = edits->error == 0 ? malloc(sizeof *w + size) : NULL;
    if (w == NULL) {
        storage_edits_free(edits);
        return false;
    }
    *w = (struct state_write){.store = c, .mark = c->written, .began = c->now};
    memcpy(w->dir, c->dir, size);
    w->job = (struct storage_job){.edits = *edits, .dir = w->dir, .sync = true, .done = on_written};
    c->out = w;
    storage_submit(c->host.port, &w->job);
    if (storage_is_inline(c->host.port))
        storage_poll(c->host.port);
    return true;
}

static void start_write(struct consumer_store *c, bool checkpoint)
{
    struct storage_edits edits = {0};
    c->wanted = c->out != NULL;
    if (c->wanted || (c->written == c->durable && !checkpoint))
        return;
    checkpoint = c->dir != NULL && (checkpoint || needs_checkpoint(c));
    if (c->dir != NULL)
        gather(c, &edits, checkpoint);
    bool skips_journal = c->sync_interval > 0 && !checkpoint && c->meta_mark <= c->durable;
    if (edits.count > 0 && c->host.port != NULL && !skips_journal) {
        if (!submit(c, &edits))
            end_write(c, c->written, STORE_NO_MEMORY);
        return;
    }
    end_write(c, c->written, write_here(c, &edits));
    storage_edits_free(&edits);
}

static enum store_rc take_failure(struct consumer_store *c)
{
    enum store_rc rc = c->failure;
    c->failure = STORE_OK;
    return rc;
}

/* Starts a write, and returns its result if it has ended already. */
static enum store_rc write_now(struct consumer_store *c, int64_t now)
{
    c->now = now;
    start_write(c, false);
    return c->out == NULL ? take_failure(c) : STORE_OK;
}

/* The storage completes the write that is out by itself. */
static void detach(struct consumer_store *c)
{
    if (c->out != NULL)
        storage_detach(c->host.port, &c->out->job);
    c->out = NULL;
}

/* ---- opening ---- */

/* The metadata under a new key, and the state with it, all as one. The old log no longer fits then. */
static enum store_rc convert(struct consumer_store *c, slice json)
{
    char context[1024];
    struct hash_key sum = sum_key(c);
    SCOPED_BUF plain = {0};
    consumer_state_encode(&c->state, c->now, &plain);
    slice state = buf_view(&plain);
    enum store_rc rc =
        plain.failed
            ? STORE_NO_MEMORY
            : meta_write_keyed(c->host.disk, c->dir, &sum, &c->keys, key_context(c, context, sizeof context),
                               c->host.random, c->host.random_ctx, json, c->loaded ? &state : NULL, &c->key);
    c->encrypted = rc == STORE_OK;
    c->log.size = 0;
    c->version = VERSION_UNKNOWN;
    note_all(c); /* A checkpoint replaces the log, which is plain or under the old key. */
    return rc;
}

static enum store_rc write_meta_here(struct consumer_store *c, slice json)
{
    struct hash_key sum = sum_key(c);
    return meta_write(c->host.disk, c->dir, &sum, key_of(c), c->host.random, c->host.random_ctx, json);
}

/* A killed process may have written the log without an fsync, so only a store with a sync interval goes on
 * with it. */
static enum store_rc load_state(struct consumer_store *c, char why[64])
{
    struct state_found found = {0};
    const bool is_copy = c->host.port != NULL && storage_origin(storage_of(c->host.port)) != STORAGE_IN_PLACE;
    enum store_rc rc =
        (is_copy ? state_log_load_copy : state_log_load)(c->host.disk, c->dir, key_of(c), &c->state, &found);
    snprintf(why, 64, "%s",
             rc == STORE_BAD_STATE                 ? found.why
             : rc == STORE_OK && found.bad != NULL ? found.bad
                                                   : "");
    c->loaded = found.exists;
    c->version = found.version;
    if (c->sync_interval > 0)
        c->log = found.log;
    c->log_since = found.has_news ? 0 : STORE_TIME_NONE;
    c->written += found.has_news && c->log.size == 0;
    return rc;
}

/* Writes with fsyncs of its own, after the journal has let go of the directory. */
static enum store_rc rewrite_meta(struct consumer_store *c, slice json, bool is_first)
{
    enum store_rc rc = c->host.port != NULL ? files_rc(storage_settle_edits(c->host.port, c->dir)) : STORE_OK;
    if (rc == STORE_OK && is_first) {
        rc = files_make_dir(c->host.disk, c->dir); /* in "obs", which came with the stream */
        rc = rc == STORE_NOT_FOUND ? files_make_dirs(c->host.disk, c->dir, true) : rc;
    }
    if (rc != STORE_OK)
        return rc;
    return c->keys.key.len > 0 ? convert(c, json) : write_meta_here(c, json);
}

static enum store_rc open_files(struct consumer_store *c, slice meta, char why[64])
{
    char context[1024];
    struct hash_key sum = sum_key(c);
    SCOPED_META m = {};
    enum store_rc rc;
    enum meta_fault fault =
        meta_read(c->host.disk, c->dir, &sum, false, &c->keys, key_context(c, context, sizeof context), &m);
    if (meta.len > 0 && meta_lacks_only_document(fault, &m))
        fault = META_GOOD;
    bool is_damaged = meta.len > 0 && strcmp(m.file_sum, m.real_sum) != 0;
    bool has_meta = fault == META_GOOD && m.json.len > 0 && !is_damaged;
    if (fault == META_GOOD || fault == META_MISSING || fault == META_SUM_MISSING) {
        slice json = has_meta ? buf_view(&m.json) : meta;
        c->key = m.key;
        c->encrypted = m.encrypted;
        c->directory = DIR_MADE;
        c->meta_sum = sum_of(c, json);
        rc = load_state(c, why);
        if (rc == STORE_OK && (!has_meta || (c->keys.key.len > 0 && (!m.encrypted || m.foreign))))
            rc = rewrite_meta(c, json, !has_meta);
    } else {
        rc = fault == META_NO_KEY                                  ? STORE_NO_KEY
             : fault == META_WRONG_KEY || fault == META_KEY_LENGTH ? STORE_WRONG_KEY
             : m.fault_rc != STORE_OK                              ? m.fault_rc
                                                                   : STORE_CORRUPT;
    }
    return rc;
}

static enum store_rc set_meta(struct consumer_store *c, slice meta)
{
    struct byte_buf copy = {0};
    buf_slice(&copy, meta);
    if (copy.failed)
        return STORE_NO_MEMORY;
    buf_free(&c->meta);
    c->meta = copy;
    c->meta_sum = sum_of(c, meta);
    c->meta_mark = ++c->written;
    return STORE_OK;
}

static enum store_rc prepare_new(struct consumer_store *c, slice meta)
{
    char context[1024];
    c->encrypted = c->keys.key.len > 0;
    if (c->encrypted && !keyring_make(&c->keys, key_context(c, context, sizeof context), c->host.random,
                                      c->host.random_ctx, &c->key, c->key_file))
        return STORE_NO_MEMORY;
    return set_meta(c, meta);
}

static enum store_rc open_dir(struct consumer_store *c, slice meta, char why[64])
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char stream[DISK_PATH_MAX];
    struct disk_stat st;
    if (strlen(c->dir) + 64 > DISK_PATH_MAX)
        return STORE_INVALID;
    if (c->host.port == NULL)
        return open_files(c, meta, why);
    storage_await_edits(storage_of(c->host.port), c->dir);
    int rc = storage_hold_error(storage_of(c->host.port), c->dir);
    rc = rc == 0 ? disk_stat(c->host.disk, c->dir, &st) : rc;
    if (rc == 0 && storage_has_removal(storage_of(c->host.port), c->dir)) {
        /* The removal of an earlier consumer has failed, and its repetition would take this one's files. */
        rc = storage_settle_edits(c->host.port, c->dir);
        rc = rc == 0 ? disk_stat(c->host.disk, c->dir, &st) : rc;
    }
    if (rc != -ENOENT)
        return rc == 0 ? open_files(c, meta, why) : files_rc(rc);
    /* The journal creates no stream's directory for a consumer, or it could bring a deleted one back. */
    slice above = storage_parent(storage_parent(slice_str(c->dir)));
    snprintf(stream, sizeof stream, "%.*s", (int)above.len, c->dir);
    return disk_stat(c->host.disk, stream, &st) == 0 ? prepare_new(c, meta) : open_files(c, meta, why);
}

/* ---- life ---- */

static char *copy_slice(slice s)
{
    char *p = must_malloc(s.len + 1);
    if (s.len > 0)
        memcpy(p, s.ptr, s.len);
    p[s.len] = 0;
    return p;
}

static void free_store(struct consumer_store *c)
{
    consumer_state_free(&c->state);
    crypt_forget(&c->key);
    buf_free(&c->meta);
    buf_free(&c->changed);
    free(c->dir);
    free(c->stream);
    free(c->name);
    free(c);
}

enum store_rc consumer_store_open(const struct consumer_store_options *o, struct consumer_store **out,
                                  char why[64])
{
    struct consumer_store *c = must_calloc(1, sizeof *c);
    c->policy = o->policy;
    c->sync_interval = o->sync_interval_ns;
    c->keys = o->keys;
    c->log_since = STORE_TIME_NONE;
    c->waiters_end = &c->waiters;
    c->stream = copy_slice(o->stream);
    c->name = copy_slice(o->name);
    enum store_rc rc = STORE_OK;
    if (rc == STORE_OK && o->stream.len + o->name.len > 512)
        rc = STORE_INVALID;
    why[0] = 0;
    if (rc == STORE_OK && o->host != NULL) {
        c->host = *o->host;
        c->dir = must_strdup(o->dir);
        rc = open_dir(c, o->meta, why);
        if (rc == STORE_OK && c->host.port != NULL && storage_is_inline(c->host.port))
            rc = write_now(c, 0);
    }
    if (rc != STORE_OK) {
        free_store(c);
        return rc;
    }
    *out = c;
    return STORE_OK;
}

/* A write that is out may fail, so the checkpoint repeats all of it. */
enum store_rc consumer_store_close(struct consumer_store *c, int64_t now)
{
    bool has_changes = c->written != c->durable || c->log_since != STORE_TIME_NONE;
    call_waiters(c, UINT64_MAX, STORE_CLOSED);
    if (c->out != NULL && c->directory != DIR_MADE)
        c->directory = DIR_MADE; /* A second creation would cancel the first before that is durable. */
    detach(c);
    c->now = now;
    c->failure = STORE_OK;
    if (has_changes)
        start_write(c, true);
    detach(c);
    enum store_rc rc = c->failure;
    free_store(c);
    return rc;
}

static enum store_rc remove_here(struct consumer_store *c)
{
    enum store_rc rc = meta_remove(c->host.disk, c->dir);
    return rc == STORE_OK ? files_remove_tree(c->host.disk, c->dir) : rc;
}

/* Journals the removal with a job on the stack. The consumer has gone, and must not return at the next start.
 */
static enum store_rc remove_and_wait(struct consumer_store *c)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    struct journal_entry removal = {.kind = JOURNAL_REMOVE, .path = slice_str(c->dir), .offset = 1};
    struct storage_job job = {.edits = {.items = &removal, .count = 1}, .dir = c->dir, .sync = true};
    return files_rc(storage_run_job(c->host.port, &job));
}

enum store_rc consumer_store_destroy(struct consumer_store *c)
{
    struct storage_edits edits = {0};
    call_waiters(c, UINT64_MAX, STORE_OK);
    detach(c);
    c->wanted = false;
    c->failure = STORE_OK;
    if (c->directory != DIR_NONE && c->dir != NULL && c->host.port == NULL) {
        c->failure = remove_here(c);
    } else if (c->directory != DIR_NONE && c->dir != NULL) {
        storage_edits_add(&edits, JOURNAL_REMOVE, c->dir, NULL, 1, SLICE_EMPTY);
        if (!submit(c, &edits))
            c->failure = remove_and_wait(c);
    }
    detach(c);
    enum store_rc rc = c->failure;
    free_store(c);
    return rc;
}

/* ---- state ---- */

const struct consumer_state *consumer_store_state(const struct consumer_store *c)
{
    return &c->state;
}

bool consumer_store_has_state(const struct consumer_store *c)
{
    return c->loaded || c->state.delivered.consumer != 0 || c->state.delivered.stream != 0;
}

enum store_rc consumer_store_remark(struct consumer_store *c, const struct remark *r)
{
    enum store_rc rc = remarks_set(&c->state.remarks, r);
    if (rc != STORE_OK)
        return rc;
    if (c->dir != NULL)
        buf_u64(&c->changed, STATE_CHANGED_REMARK + r->kind);
    note_entry(c, r->key);
    return STORE_OK;
}

static void remove_remark(struct consumer_store *c, enum remark_kind kind, uint64_t seq)
{
    if (c->state.remarks.by_kind != NULL && remarks_get(&c->state.remarks, kind, seq).a != 0)
        (void)consumer_store_remark(c, &(struct remark){.kind = kind, .key = seq}); /* cannot fail */
}

/* A new time ends a NAK's delay, and a redelivery or a mark ends the NAK. */
enum store_rc consumer_store_delivered(struct consumer_store *c, const struct consumer_delivery *d)
{
    const struct seqmap_entry *e = c->state.waiting > 0 ? seqmap_get(&c->state.pending, d->sseq) : NULL;
    bool waited = e != NULL && e->b == CONSUMER_WAITING && !consumer_is_mark(d->ts) && e->a != d->dseq;
    enum store_rc rc = consumer_state_delivered(&c->state, &c->policy, d);
    if (rc != STORE_OK)
        return rc;
    note_entry(c, d->sseq);
    if (waited) /* After an allocation failure, the info only shows a lower ack floor. */
        (void)consumer_store_remark(c, &(struct remark){REMARK_WAITED, d->sseq, .a = d->dseq});
    remove_remark(c, REMARK_DELAYED, d->sseq);
    if (d->count > 1 || consumer_is_mark(d->ts))
        remove_remark(c, REMARK_QUEUED, d->sseq);
    return STORE_OK;
}

enum store_rc consumer_store_acked(struct consumer_store *c, uint64_t dseq, uint64_t sseq)
{
    enum store_rc rc = consumer_state_acked(&c->state, &c->policy, dseq, sseq);
    if (rc == STORE_OK)
        note_entry(c, sseq);
    return rc;
}

void consumer_store_note_activity(struct consumer_store *c, bool ack, int64_t now)
{
    *(ack ? &c->state.acked_at : &c->state.delivered_at) = now;
}

/* No log has this change, so it passes only sequences without a delivery, and leaves the consumer sequence.
 */
void consumer_store_raise_floor(struct consumer_store *c)
{
    struct consumer_state *s = &c->state;
    const struct seqmap_entry *pending = seqmap_after(&s->pending, s->floor.stream),
                              *exhausted = seqmap_after(&s->redelivered, s->floor.stream);
    s->floor.stream = pending != NULL ? pending->key - 1 : s->delivered.stream;
    if (exhausted != NULL && exhausted->key <= s->floor.stream)
        s->floor.stream = exhausted->key - 1;
    c->written++;
}

void consumer_store_forget(struct consumer_store *c, uint64_t sseq)
{
    consumer_state_forget(&c->state, sseq);
    note_entry(c, sseq);
}

void consumer_store_track_again(struct consumer_store *c, const struct consumer_tracked *m)
{
    note_all(c);
    consumer_state_track_again(&c->state, m);
}

void consumer_store_set_lasts_through(struct consumer_store *c, uint64_t sseq)
{
    c->state.lasts_through = sseq;
    c->written++;
}

void consumer_store_set_filters(struct consumer_store *c, uint64_t digest)
{
    c->written += c->state.filters != digest;
    c->state.filters = digest;
}

void consumer_store_shift_times(struct consumer_store *c, int64_t step)
{
    const struct seqmap *pending = &c->state.pending;
    for (struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL; e = seqmap_after(pending, e->key))
        e->b = consumer_is_mark(e->b) ? e->b : wrap_add(e->b, step);
    c->state.written_at = 0;
    if (pending->count == 0)
        return;
    note_all(c);
    c->sync_mark = c->written; /* Only a checkpoint records the clock to which these times belong. */
}

enum store_rc consumer_store_update(struct consumer_store *c, struct consumer_state *s, bool force,
                                    int64_t now, char why[64])
{
    const char *fault = consumer_state_check(&c->state, s, !force, why, 64);
    if (fault != NULL) {
        if (fault != why)
            snprintf(why, 64, "%s", fault);
        return strcmp(fault, store_rc_text(STORE_OLD_UPDATE)) == 0 ? STORE_OLD_UPDATE : STORE_INVALID;
    }
    consumer_state_free(&c->state);
    c->state = *s;
    *s = (struct consumer_state){0};
    consumer_state_recount(&c->state);
    c->loaded = true;
    note_all(c);
    return force ? write_now(c, now) : STORE_OK;
}

enum store_rc consumer_store_reset(struct consumer_store *c, uint64_t start, int64_t now)
{
    consumer_state_note_reset(&c->state, &c->policy, start);
    consumer_state_reset(&c->state, start);
    c->loaded = true;
    note_all(c);
    return write_now(c, now);
}

void consumer_store_raise(struct consumer_store *c, uint64_t start)
{
    consumer_state_raise(&c->state, &c->policy, start);
    c->written++;
}

bool consumer_store_reconcile(struct consumer_store *c, uint64_t last)
{
    bool changed = consumer_state_reconcile(&c->state, last);
    if (changed) { /* The write must precede the messages that get those sequences again. */
        note_all(c);
        start_write(c, false);
    }
    return changed;
}

void consumer_store_set_policy(struct consumer_store *c, const struct consumer_policy *p)
{
    c->policy = *p;
}

enum store_rc consumer_store_write_meta(struct consumer_store *c, slice meta, int64_t now)
{
    if (c->dir == NULL || c->host.port == NULL)
        return c->dir == NULL ? STORE_OK : write_meta_here(c, meta);
    enum store_rc rc = sum_of(c, meta) == c->meta_sum ? STORE_OK : set_meta(c, meta);
    return rc == STORE_OK && c->meta_mark > c->durable ? write_now(c, now) : rc;
}

/* ---- durability ---- */

/* Returns the delay until the next flush. If the write in flight covers all changes, the delay grows with the
 * time that it has taken so far, so that thousands of consumers do not poll a slow disk. */
static int64_t delay_until_next_flush(const struct consumer_store *c)
{
    const int64_t waited =
        c->out != NULL && c->out->mark == c->written && c->out->began > 0 ? c->now - c->out->began : 0;
    return waited < CONSUMER_FLUSH_NS ? CONSUMER_FLUSH_NS
           : waited < FLUSH_DELAY_MAX ? waited
                                      : FLUSH_DELAY_MAX;
}

enum store_rc consumer_store_flush(struct consumer_store *c, int64_t now, int64_t *due)
{
    enum store_rc rc = take_failure(c);
    bool syncs_later = c->sync_interval > 0;
    c->now = now;
    if (c->out ==
        NULL) /* The changes that have filled the log pay for its checkpoint, and not the next ack. */
        start_write(c, is_outgrown(&c->log) ||
                           (syncs_later && c->log_since != STORE_TIME_NONE && needs_checkpoint(c)));
    if (rc == STORE_OK)
        rc = take_failure(c);
    if (due != NULL && !consumer_store_is_saved(c)) /* The write may fail. */
        *due = now + delay_until_next_flush(c);
    else if (due != NULL)
        *due = syncs_later && c->log_since != STORE_TIME_NONE ? checkpoint_time(c) : STORE_TIME_NONE;
    return rc;
}

bool consumer_store_is_created(const struct consumer_store *c)
{
    return c->dir == NULL || c->directory == DIR_MADE;
}

bool consumer_store_is_saved(const struct consumer_store *c)
{
    return c->written == c->durable && c->out == NULL;
}

struct store_progress consumer_store_progress(const struct consumer_store *c)
{
    return (struct store_progress){.written = c->written,
                                   .durable = c->dir != NULL ? c->durable : c->written};
}

void consumer_store_require_sync(struct consumer_store *c)
{
    if (c->sync_interval > 0)
        c->sync_mark = c->written;
}

void consumer_store_when_durable(struct consumer_store *c, struct consumer_store_waiter *w, int64_t now)
{
    bool is_lazy = c->sync_interval > 0 && c->sync_mark <= c->durable && c->meta_mark <= c->durable;
    c->now = now;
    if (c->out == NULL || c->out->mark < c->written)
        start_write(c, false);
    if (c->written == c->durable || (is_lazy && c->out != NULL && write_next(c))) {
        w->done(w, STORE_OK);
    } else if (c->out == NULL) {
        w->done(w, c->failure != STORE_OK ? c->failure : STORE_IO);
    } else {
        w->mark = c->written;
        w->next = NULL;
        *c->waiters_end = w;
        c->waiters_end = &w->next;
    }
}

bool consumer_store_sync_in_order(struct consumer_store *c, int64_t now)
{
    if (c->dir == NULL)
        return true;
    if (c->out != NULL || c->sync_interval > 0 || !consumer_store_is_created(c))
        return false;
    c->now = now;
    start_write(c, true);
    return c->out != NULL;
}

enum store_rc consumer_store_sync_now(struct consumer_store *c, int64_t now)
{
    c->now = now;
    while (c->out != NULL)
        storage_wait(c->host.port);
    start_write(c, true);
    while (c->out != NULL)
        storage_wait(c->host.port);
    return take_failure(c);
}
