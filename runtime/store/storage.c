#include "base/blocking.h"
#include "store/files.h"
#include "store/storage_private.h"

#include <errno.h>
#include <stdlib.h>

#define JOURNAL_ABOVE 2 /* files that are synced one by one */
#define JOURNAL_BYTES (64ULL << 20)
#define IDLE_SYNCS    16 /* files synced in the background between two looks at the queue */
#define IDLE_REPLACED 64 /* ... and replaced */
#define BUSY_REPLACED 8  /* behind a group, so that they come to their turn while there is always another */

static void queue_init(struct job_queue *q)
{
    q->first = NULL;
    q->tail = &q->first;
}

static void queue_push(struct job_queue *q, struct storage_job *j)
{
    j->next = NULL;
    *q->tail = j;
    q->tail = &j->next;
}

static struct storage_job *queue_take_all(struct job_queue *q)
{
    struct storage_job *all = q->first;
    queue_init(q);
    return all;
}

static struct storage_job *queue_take(struct job_queue *q)
{
    struct storage_job *j = q->first;
    if (j != NULL)
        q->first = j->next;
    if (q->first == NULL)
        q->tail = &q->first;
    return j;
}

/* ---- life ---- */

int storage_open(const struct storage_options *opt, struct storage **out)
{
    struct storage *st = calloc(1, sizeof *st);
    if (st == NULL)
        return -ENOMEM;
    st->opt = *opt;
    if (st->opt.journal_above == 0)
        st->opt.journal_above = JOURNAL_ABOVE;
    if (st->opt.journal_bytes == 0)
        st->opt.journal_bytes = JOURNAL_BYTES;
    st->dir = strdup(opt->dir);
    int rc =
        st->dir == NULL ? -ENOMEM : journal_open(opt->disk, opt->dir, st->opt.journal_bytes, &st->journal);
    if (rc < 0) {
        free(st->dir);
        free(st);
        return rc;
    }
    queue_init(&st->waiting);
    queue_init(&st->bulk);
    queue_init(&st->replacing);
    pthread_mutex_init(&st->lock, NULL);
    pthread_mutex_init(&st->claim_lock, NULL);
    *out = st;
    return 0;
}

struct storage_port *storage_port_new(struct storage *st, void (*notify)(void *ctx), void *ctx)
{
    struct storage_port *p = calloc(1, sizeof *p);
    if (p == NULL)
        return NULL;
    *p = (struct storage_port){.storage = st, .notify = notify, .ctx = ctx};
    queue_init(&p->done);
    pthread_cond_init(&p->completed, NULL);
    return p;
}

void storage_port_free(struct storage_port *p)
{
    if (p != NULL)
        pthread_cond_destroy(&p->completed);
    free(p);
}

int storage_close(struct storage *st)
{
    int rc = 0, done;
    if (st->opt.parallel)
        storage_sync_dirty(st);
    while (storage_close_released(st)) {
    }
    while ((done = storage_retire_some(st, SIZE_MAX, true)) > 0) {
    }
    rc = done;
    storage_free_lists(st); /* what could not be synced stays in the journal */
    int closed = journal_close(st->journal, rc == 0);
    pthread_mutex_destroy(&st->claim_lock);
    pthread_mutex_destroy(&st->lock);
    free(st->dir);
    free(st);
    return rc < 0 ? rc : closed;
}

/* ---- a group ---- */

static int write_all(const struct storage_job *j)
{
    for (size_t i = 0; i < j->write_count; i++) {
        const struct storage_write *w = &j->writes[i];
        if (w->len == 0 || (j->in_order && w->told == 0))
            continue;
        ssize_t n = disk_pwrite(w->file->file, w->ptr, w->len, w->at);
        if (n < 0)
            return (int)n;
    }
    return 0;
}

/* The files of all jobs that want a sync, each once; *count of them. */
static struct storage_file *group_files(struct storage_job *jobs, size_t *count)
{
    struct storage_file *first = NULL;
    *count = 0;
    for (struct storage_job *j = jobs; j != NULL; j = j->next) {
        for (size_t i = 0; j->sync && !j->in_order && j->rc == 0 && i < j->write_count; i++) {
            struct storage_file *f = j->writes[i].file;
            if (f->in_group)
                continue;
            f->in_group = true;
            f->rc = 0;
            f->next_dirty = first;
            first = f;
            ++*count;
        }
    }
    return first;
}

/* A job that the journal can stand in for: bytes, and nothing that asks for the file itself to be synced. */
static bool can_journal(const struct storage_job *j)
{
    for (size_t i = 0; i < j->write_count; i++) {
        if (j->writes[i].len == 0 && !j->in_order)
            return false;
    }
    return j->sync && !j->direct && j->rc == 0 && j->write_count > 0;
}

static void add_to_journal(struct storage *st, const struct storage_job *j)
{
    for (size_t i = 0; i < j->write_count; i++) {
        const struct storage_write *w = &j->writes[i];
        struct journal_entry e = {.path = slice_str(w->file->dir),
                                  .block = w->file->block,
                                  .offset = w->at,
                                  .bytes = slice_make(w->ptr, w->told > 0 ? w->told : w->len)};
        journal_add(st->journal, &e);
    }
}

/* One sync for all: the group's bytes into the journal, which are counted. Jobs that it cannot serve are left
 * to sync_each. */
static size_t sync_by_journal(struct storage *st, struct storage_job *jobs)
{
    int rc = storage_ready_segment(st);
    for (struct storage_job *j = jobs; rc == 0 && j != NULL; j = j->next) {
        if (can_journal(j))
            add_to_journal(st, j);
    }
    size_t grown = journal_group_size(st->journal);
    if (rc == 0)
        rc = journal_flush(st->journal);
    if (rc < 0)
        st->journal_broken = true;
    for (struct storage_job *j = jobs; j != NULL; j = j->next) {
        if (!can_journal(j))
            continue;
        j->rc = rc == 0 && j->in_order ? write_all(j) : rc;
        j->journaled = rc == 0;
        for (size_t i = 0; j->rc == 0 && i < j->write_count; i++)
            j->rc = storage_list_dirty(st, j->writes[i].file);
    }
    return grown;
}

static void sync_each(struct storage_job *jobs, struct storage_file *files)
{
    for (struct storage_job *j = jobs; j != NULL; j = j->next) {
        for (size_t i = 0; j->sync && j->rc == 0 && j->journaled && i < j->write_count; i++)
            j->writes[i].file->in_group = false; /* done */
    }
    for (struct storage_file *f = files; f != NULL; f = f->next_dirty) {
        if (f->in_group)
            f->rc = storage_sync_file(f);
    }
}

/* Removals come last: what they take away may be needed until the rest is on disk. */
static int remove_files(struct disk *d, const struct storage_job *j)
{
    for (size_t i = 0; i < j->unlink_count; i++) {
        int rc = j->unlinks[i] != NULL ? disk_unlink(d, j->unlinks[i]) : disk_sync_dir(d, j->unlink_dir);
        if (rc < 0 && rc != -ENOENT)
            return rc;
    }
    return j->sync && j->unlink_count > 0 ? disk_sync_dir(d, j->unlink_dir) : 0;
}

static int finish_job(struct storage *st, struct storage_job *j)
{
    int rc = j->rc;
    for (size_t i = 0; rc == 0 && j->sync && !j->journaled && i < j->write_count; i++)
        rc = j->writes[i].file->rc;
    if (rc == 0 && j->then != NULL)
        rc = j->then(j);
    if (rc == 0 && j->new_names != NULL && !j->in_order)
        rc = disk_sync_dir(st->opt.disk, j->new_names);
    if (rc == 0 && j->settle)
        rc = storage_settle(st, j->dir);
    j->safe = rc == 0;
    return rc == 0 ? remove_files(st->opt.disk, j) : rc;
}

/* The port is notified under the lock: once its shard has taken the job, it may be gone. */
static void deliver(struct storage *st, struct storage_job *j)
{
    struct storage_port *p = j->port;
    pthread_mutex_lock(&st->lock);
    bool was_empty = p->done.first == NULL;
    queue_push(&p->done, j);
    pthread_cond_broadcast(&p->completed);
    if (was_empty && p->notify != NULL)
        p->notify(p->ctx);
    pthread_mutex_unlock(&st->lock);
}

/* A promise in the journal counts as soon as it is there. So the files of the entries that it speaks of have
 * their names by then, or a power cut would leave the promise alone. */
static int begin_job(const struct storage *st, const struct storage_job *j)
{
    if (!j->in_order)
        return write_all(j);
    return j->new_names != NULL ? disk_sync_dir(st->opt.disk, j->new_names) : 0;
}

static void end_group(struct storage *st, struct storage_job *jobs, struct storage_file *files)
{
    sync_each(jobs, files);
    for (struct storage_job *j = jobs; j != NULL; j = j->next)
        j->rc = finish_job(st, j);
    for (struct storage_file *f = files; f != NULL; f = f->next_dirty)
        f->in_group = false;
    while (jobs != NULL) {
        struct storage_job *next = jobs->next; /* deliver reuses the link, and its owner the job */
        deliver(st, jobs);
        jobs = next;
    }
}

static bool begins_with_sync(const struct storage_job *j)
{
    return j->in_order && j->new_names != NULL;
}

struct job_cursor {
    const struct storage *storage;
    struct storage_job *next;
};

static void *next_with_sync(void *ctx)
{
    struct job_cursor *c = ctx;
    struct storage_job *j = c->next;
    while (j != NULL && !begins_with_sync(j))
        j = j->next;
    c->next = j == NULL ? NULL : j->next;
    return j;
}

static void begin_with_sync(void *ctx, void *job)
{
    struct storage_job *j = job;
    j->rc = begin_job(((struct job_cursor *)ctx)->storage, j);
}

static void run_group(struct storage *st, struct storage_job *jobs)
{
    size_t count, grown = 0, syncs = 0;
    bool ordered = false;
    for (struct storage_job *j = jobs; j != NULL; j = j->next) {
        if (st->opt.parallel && begins_with_sync(j))
            syncs++;
        else
            j->rc = begin_job(st, j);
        ordered |= j->in_order && j->write_count > 0;
    }
    if (syncs > 0) {
        struct job_cursor c = {.storage = st, .next = jobs};
        storage_in_parallel(st, &(struct storage_calls){next_with_sync, begin_with_sync, &c}, syncs);
    }
    struct storage_file *files = group_files(jobs, &count);
    if (ordered || count > st->opt.journal_above)
        grown = sync_by_journal(st, jobs);
    end_group(st, jobs, files);
    if (grown > 0) /* when nobody waits for it any more */
        storage_keep_pace(st, grown);
}

static struct storage_job *next_replacement(struct storage *st)
{
    pthread_mutex_lock(&st->lock);
    struct storage_job *j = queue_take(&st->replacing);
    pthread_mutex_unlock(&st->lock);
    return j;
}

static int replace_file(struct disk *d, const struct storage_job *j)
{
    enum store_rc rc = j->sync ? files_write(d, j->replace, j->content, j->new_names)
                               : files_replace(d, j->replace, j->content);
    return files_errno(rc);
}

/* false: there was none. */
static bool run_replacements(struct storage *st, unsigned most)
{
    struct storage_job *j;
    unsigned n = 0;
    for (; n < most && (j = next_replacement(st)) != NULL; n++) {
        j->rc = replace_file(st->opt.disk, j);
        deliver(st, j);
    }
    return n > 0;
}

bool storage_run(struct storage *st)
{
    pthread_mutex_lock(&st->lock);
    struct storage_job *jobs = queue_take_all(&st->waiting);
    pthread_mutex_unlock(&st->lock);
    bool closed = st->opt.wake_bulk == NULL && storage_close_released(st);
    if (jobs == NULL)
        return closed || run_replacements(st, IDLE_REPLACED) ||
               storage_retire_some(st, IDLE_SYNCS, false) > 0 || storage_grow_ahead(st);
    run_group(st, jobs);
    run_replacements(st, BUSY_REPLACED);
    return true;
}

bool storage_run_bulk(struct storage *st)
{
    size_t count;
    pthread_mutex_lock(&st->lock);
    struct storage_job *j = queue_take(&st->bulk);
    pthread_mutex_unlock(&st->lock);
    if (j == NULL)
        return storage_close_released(st);
    j->next = NULL;
    j->rc = begin_job(st, j);
    end_group(st, j, group_files(j, &count));
    storage_close_released(st);
    return true;
}

/* ---- the owner's side ---- */

bool storage_is_inline(const struct storage_port *p)
{
    return p->storage->opt.wake == NULL;
}

void storage_submit(struct storage_port *p, struct storage_job *j)
{
    struct storage *st = p->storage;
    j->port = p;
    j->rc = 0;
    j->journaled = j->safe = false;
    bool bulk = j->direct && st->opt.wake_bulk != NULL;
    struct job_queue *q = j->replace != NULL ? &st->replacing : bulk ? &st->bulk : &st->waiting;
    pthread_mutex_lock(&st->lock);
    bool was_empty = q->first == NULL;
    queue_push(q, j);
    pthread_mutex_unlock(&st->lock);
    if (st->opt.wake == NULL)
        storage_run(st);
    else if (was_empty)
        (bulk ? st->opt.wake_bulk : st->opt.wake)(st->opt.wake_ctx);
}

bool storage_do_now(struct storage_port *p, struct storage_job *j)
{
    if (j->sync || j->settle || j->then != NULL || j->replace != NULL || j->new_names != NULL ||
        j->unlink_count > 0)
        return false;
    j->port = p;
    j->journaled = false;
    j->rc = write_all(j);
    j->safe = j->rc == 0;
    return true;
}

int64_t storage_book_replacement(struct storage_port *p, int64_t now, int64_t most)
{
    int64_t earliest = now - (STORAGE_REPLACE_BURST - 1) * STORAGE_REPLACE_GAP_NS, latest = now + most;
    if (p->replace_at < earliest || p->replace_at > latest + most) /* or the clock was set back */
        p->replace_at = earliest;
    int64_t at = p->replace_at < latest ? p->replace_at : latest;
    p->replace_at = at + STORAGE_REPLACE_GAP_NS;
    return at;
}

bool storage_withdraw(struct storage_port *p, struct storage_job *j)
{
    struct storage *st = p->storage;
    struct job_queue keep;
    bool found = false;
    queue_init(&keep);
    pthread_mutex_lock(&st->lock);
    for (struct storage_job *k; (k = queue_take(&st->replacing)) != NULL;) {
        found |= k == j;
        if (k != j)
            queue_push(&keep, k);
    }
    for (struct storage_job *k; (k = queue_take(&keep)) != NULL;)
        queue_push(&st->replacing, k);
    pthread_mutex_unlock(&st->lock);
    return found;
}

static struct storage_job *next_answer(struct storage_port *p)
{
    pthread_mutex_lock(&p->storage->lock);
    struct storage_job *j = queue_take(&p->done);
    pthread_mutex_unlock(&p->storage->lock);
    return j;
}

/* One after the other: who hears of one job may have to wait for another that is done as well. */
size_t storage_poll(struct storage_port *p)
{
    size_t n = 0;
    for (struct storage_job *j; (j = next_answer(p)) != NULL; n++)
        j->done(j, j->rc);
    return n;
}

void storage_wait(struct storage_port *p)
{
    blocking_call("storage_wait");
    struct storage *st = p->storage;
    pthread_mutex_lock(&st->lock);
    while (p->done.first == NULL && st->opt.wake != NULL) {
        if (st->opt.help == NULL) {
            pthread_cond_wait(&p->completed, &st->lock);
            continue;
        }
        pthread_mutex_unlock(&st->lock);
        st->opt.help(st->opt.wake_ctx);
        pthread_mutex_lock(&st->lock);
    }
    pthread_mutex_unlock(&st->lock);
    storage_poll(p);
}

int storage_claims(struct storage_port *p, const char *dir, journal_claim_fn fn, void *ctx)
{
    struct storage *st = p->storage;
    pthread_mutex_lock(&st->claim_lock);
    int rc = journal_claims(st->journal, slice_str(storage_relative(st, dir)), fn, ctx);
    pthread_mutex_unlock(&st->claim_lock);
    return rc;
}

int storage_claimed(struct storage_port *p, const char *dir)
{
    struct storage *st = p->storage;
    pthread_mutex_lock(&st->claim_lock);
    int rc = journal_claimed(st->journal, slice_str(storage_relative(st, dir)));
    pthread_mutex_unlock(&st->claim_lock);
    return rc;
}

bool storage_has_claims(struct storage_port *p, const char *dir)
{
    struct storage *st = p->storage;
    pthread_mutex_lock(&st->claim_lock);
    bool has = journal_has_claims(st->journal, slice_str(storage_relative(st, dir)));
    pthread_mutex_unlock(&st->claim_lock);
    return has;
}
