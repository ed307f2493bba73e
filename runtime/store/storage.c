#include "base/descriptors.h"
#include "base/fence.h"
#include "base/blocking.h"
#include "base/env.h"
#include "base/must.h"
#include "store/files.h"
#include "store/journal_basis.h"
#include "store/room.h"
#include "store/storage_private.h"
#include "store/storage_stop.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define SEGMENT_BYTES (64ULL << 20)
#define JOURNALED_MAX (16u << 10)       /* bytes of a group that has only one block */
#define SMALL_BLOCK   (256u << 10)      /* bytes */
#define MEASURE_EACH  (64u << 10)       /* bytes of journal between two looks at the free space */
#define FENCE_APART   INT64_C(10000000) /* ns */
#define FENCE_BURST   100
#define PINS_MIN      16 /* A group commit may hold this many files open, whatever the budget. */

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

void storage_warn(const struct storage *st, const char *fmt, ...)
{
    char line[STORAGE_LINE_MAX + 128];
    va_list args;
    va_start(args, fmt);
    vsnprintf(line, sizeof line, fmt, args);
    va_end(args);
    if (st->opt.warn != NULL)
        st->opt.warn(st->opt.warn_ctx, line);
}

/* ---- life ---- */

int storage_open(const struct storage_options *opt, struct storage **out)
{
    struct storage *st = must_calloc(1, sizeof *st);
    st->opt = *opt;
    if (st->opt.journal_bytes == 0)
        st->opt.journal_bytes = SEGMENT_BYTES;
    st->dir = must_strdup(opt->dir);
    int rc = journal_open(opt->disk, opt->dir, st->opt.journal_bytes, &st->journal);
    if (rc == 0) {
        journal_set_memory_budget(st->journal, opt->env != NULL ? opt->env->memory : NULL);
        journal_continue_after(st->journal, opt->last_generation);
        storage_drop_reserve(st); /* The replay may need the space. */
        storage_sync_inherited(st);
        rc = storage_replay_edits(st);
    }
    if (rc == 0)
        rc = journal_replayed(st->journal);
    if (rc < 0) {
        if (st->journal != NULL)
            journal_close(st->journal, false);
        storage_free_holds(st);
        free(st->dir);
        free(st);
        return rc;
    }
    if (journal_was_damaged(st->journal))
        storage_warn(st,
                     "JetStream found damage in the journal in \"%s\". After a power cut, the changes that "
                     "follow the damage may be lost. This start cannot notice a missing block",
                     st->dir);
    else if (journal_was_torn(st->journal))
        storage_warn(st,
                     "JetStream discards an incomplete write at the end of the journal in \"%s\". A crash or "
                     "a failed write leaves that before anything in it is acknowledged. If the file was "
                     "damaged instead, the last acknowledged changes may be lost",
                     st->dir);
    st->may_repeat = journal_may_repeat(st->journal);
    queue_init(&st->waiting);
    queue_init(&st->bulk);
    queue_init(&st->held);
    pthread_mutex_init(&st->lock, NULL);
    pthread_mutex_init(&st->claim_lock, NULL);
    pthread_mutex_init(&st->edit_lock, NULL);
    pthread_cond_init(&st->changed, NULL);
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&st->gathered, &monotonic);
    pthread_condattr_destroy(&monotonic);
    *out = st;
    return 0;
}

bool storage_begin(struct storage *st)
{
    storage_check_space(st);
    return storage_ready_segment(st) == 0;
}

uint64_t storage_generation(const struct storage *st)
{
    return journal_generation(st->journal);
}

enum storage_origin storage_origin(const struct storage *st)
{
    return st->origin;
}

struct storage_port *storage_port_new(struct storage *st, void (*notify)(void *ctx), void *ctx)
{
    struct storage_port *p = must_calloc(1, sizeof *p);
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

static void run_group_commits(struct storage *st, struct storage_job *jobs);
static bool run_bulk_job(struct storage *st);

void storage_begin_shutdown(struct storage_port *p)
{
    p->is_stopping = true;
    p->storage->is_stopping = true;
}

bool storage_is_stopping(const struct storage_port *p)
{
    return p->is_stopping;
}

int storage_close(struct storage *st)
{
    st->opt.wake_bulk = NULL;
    st->opt.wake = NULL;
    st->retiring = NULL;
    while (run_bulk_job(st)) {
    }
    while (st->held.first != NULL)
        queue_push(&st->waiting, queue_take(&st->held));
    if (st->waiting.first != NULL)
        run_group_commits(st, queue_take_all(&st->waiting));
    storage_try_shared_sync(st);
    st->is_stopping = false;
    while (storage_close_released(st) || storage_empty_trash(st)) {
    }
    storage_drop_reserve(st);
    int rc = storage_retire_all(st);
    storage_free_lists(st); /* what could not be synced stays in the journal */
    int closed = journal_close(st->journal, rc == 0);
    pthread_cond_destroy(&st->changed);
    pthread_cond_destroy(&st->gathered);
    pthread_mutex_destroy(&st->edit_lock);
    pthread_mutex_destroy(&st->claim_lock);
    pthread_mutex_destroy(&st->lock);
    storage_free_holds(st);
    free(st->dir);
    free(st);
    return rc < 0 ? rc : closed;
}

/* ---- a group ---- */

static bool has_edits(const struct storage_job *j)
{
    return j->edits.count > 0 || j->ahead.count > 0;
}

/* Returns true if the job's writes reach their files only after the journal has them. */
static bool writes_late(const struct storage_job *j)
{
    return j->in_order || j->ahead.count > 0;
}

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

static bool is_fsync_only_job(const struct storage_job *j)
{
    for (size_t i = 0; i < j->write_count; i++) {
        if (j->writes[i].len > 0)
            return false;
    }
    return j->direct && j->sync && j->write_count > 0;
}

static uint64_t ticket_needed_to_skip_fsync(const struct storage_job *j)
{
    return is_fsync_only_job(j) ? j->ticket : UINT64_MAX;
}

/* Returns how many fsyncs a shared sync would save the list of jobs that begins at `j`. Returns 0 if an
 * earlier shared sync has already covered the writes of the first job. */
static size_t count_shareable_fsyncs(const struct storage *st, const struct storage_job *j)
{
    size_t count = 0;
    if (j == NULL || shared_sync_has_succeeded_since(st->opt.disk, j->ticket))
        return 0;
    for (; j != NULL; j = j->next)
        count += is_fsync_only_job(j) ? j->write_count + (j->new_names != NULL) : 0;
    return count;
}

/* The files of all jobs that want a sync, each once; *count of them. */
static struct storage_file *group_files(struct storage_job *jobs, size_t *count)
{
    struct storage_file *first = NULL;
    *count = 0;
    for (struct storage_job *j = jobs; j != NULL; j = j->next) {
        for (size_t i = 0; j->sync && !j->in_order && j->rc == 0 && i < j->write_count; i++) {
            struct storage_file *f = j->writes[i].file;
            f->group_ticket = f->in_group ? UINT64_MAX : ticket_needed_to_skip_fsync(j);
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
    if (has_edits(j) || j->voids != 0)
        return j->rc == 0;
    for (size_t i = 0; i < j->write_count; i++) {
        if (j->writes[i].len == 0 && !j->in_order)
            return false;
    }
    return j->sync && !j->direct && j->rc == 0 && j->write_count > 0;
}

static void add_edits(struct storage *st, const struct storage_edits *l)
{
    for (size_t i = 0; i < l->count; i++) {
        struct journal_entry e = l->items[i];
        basis_add(st->journal, st->opt.disk, &e);
        e.continued = i + 1 < l->count;
        journal_add(st->journal, &e);
    }
}

/* A store's removals follow the records that stand in for them. A Raft group's promise follows the names of
 * the files that it speaks of. */
static void add_to_journal(struct storage *st, const struct storage_job *j)
{
    add_edits(st, &j->ahead);
    if (j->in_order)
        add_edits(st, &j->edits);
    for (size_t i = 0; i < j->write_count; i++) {
        const struct storage_write *w = &j->writes[i];
        struct journal_entry e = {.path = slice_str(w->file->dir),
                                  .block = w->file->block,
                                  .offset = w->at,
                                  .bytes = slice_make(w->ptr, w->told > 0 ? w->told : w->len)};
        journal_add(st->journal, &e);
    }
    if (!j->in_order)
        add_edits(st, &j->edits);
    if (j->voids != 0) {
        slice store = slice_str(storage_relative(st, j->dir));
        journal_add(st->journal,
                    &(struct journal_entry){.kind = JOURNAL_VOID, .path = store, .block = j->voids});
    }
}

/* Dates the group's edits for storage_foreign.c. */
static void add_time(struct storage *st, const struct storage_job *j)
{
    while (j != NULL && !has_edits(j))
        j = j->next;
    if (j != NULL && st->opt.env != NULL)
        journal_add(st->journal, &(struct journal_entry){.kind = JOURNAL_FORGET,
                                                         .offset = (uint64_t)env_wall_ns(st->opt.env)});
}

/* Applies a journaled job's writes, and then the edits in `ahead`; those in `edits` are left for later. The
 * writes come first, while their files are open. If an edit then finds no free file descriptor, the writes
 * are not undone, because a journal replay would repeat them anyway. */
static int apply_journaled_job(struct storage *st, struct storage_job *j)
{
    int rc = writes_late(j) ? write_all(j) : 0;
    if (rc < 0)
        return rc;
    rc = storage_edits_apply(st, &j->ahead);
    j->safe |= storage_lacks_descriptors(rc) && j->write_count > 0;
    for (size_t i = 0; (rc == 0 || j->safe) && i < j->write_count; i++)
        storage_list_dirty(st, j->writes[i].file);
    return rc;
}

/* A job cannot be refused once it is in the journal, so its file is opened first. A stopping server skips
 * this, because it sends no replies and must fit all streams' last writes into one group commit. */
static bool must_open_file_before_journaling(const struct storage_job *j)
{
    return j->ahead.count > 0 && j->write_count > 0 && !j->writes[0].file->storage->is_stopping;
}

static int pin_descriptor_for_job(const struct storage_job *j)
{
    if (!must_open_file_before_journaling(j) || j->writes[0].file->is_pinned)
        return 0;
    const int rc = descriptors_pin(j->writes[0].file->file);
    j->writes[0].file->is_pinned = rc == 0;
    return rc;
}

static void unpin_job_descriptors(const struct storage_job *j)
{
    for (; j != NULL; j = j->next) {
        if (j->write_count > 0 && j->writes[0].file->is_pinned) {
            j->writes[0].file->is_pinned = false;
            descriptors_unpin(j->writes[0].file->file);
        }
    }
}

/* One sync for all: the group's bytes and edits go into the journal. Jobs that it cannot serve are left to
 * sync_each. */
static void sync_by_journal(struct storage *st, struct storage_job *jobs)
{
    int rc = storage_ready_segment(st);
    uint64_t before = journal_size(st->journal);
    if (rc == 0) {
        journal_add_oldest(st->journal);
        add_time(st, jobs);
    }
    for (struct storage_job *j = jobs; rc == 0 && j != NULL; j = j->next) {
        if (can_journal(j))
            j->rc = pin_descriptor_for_job(j);
        if (can_journal(j))
            j->rc = storage_edits_list(st, &j->ahead);
        if (can_journal(j))
            j->rc = storage_edits_list(st, &j->edits);
        if (can_journal(j))
            add_to_journal(st, j);
    }
    atomic_fetch_add_explicit(&st->journaled, journal_group_size(st->journal), memory_order_relaxed);
    if (rc == 0)
        rc = journal_flush(st->journal);
    if (rc < 0)
        st->journal_broken = true;
    atomic_store_explicit(&st->quiet, 0, memory_order_relaxed);
    if (rc < 0 || before / MEASURE_EACH != journal_size(st->journal) / MEASURE_EACH)
        storage_check_space(st);
    for (struct storage_job *j = jobs; j != NULL; j = j->next) {
        if (j->rc == -ENOMEM && j->write_count == 0 && j->edits.error == 0 && j->edits.count > 0) {
            j->rc = storage_edits_without_journal(st, j, j->rc); /* Its edits could not be listed. */
            j->journaled = j->rc == 0;
            continue;
        }
        if (!can_journal(j))
            continue;
        j->journaled = rc == 0;
        j->rc = rc == 0 ? apply_journaled_job(st, j) : rc;
        if (rc < 0 && j->edits.count > 0 && !writes_late(j)) {
            j->rc = storage_edits_without_journal(st, j, rc);
            j->journaled = j->rc == 0;
        }
    }
    unpin_job_descriptors(jobs);
}

static void sync_each(struct storage_job *jobs, struct storage_file *files)
{
    for (struct storage_job *j = jobs; j != NULL; j = j->next) {
        for (size_t i = 0; j->sync && j->rc == 0 && j->journaled && i < j->write_count; i++)
            j->writes[i].file->in_group = false; /* done */
    }
    for (struct storage_file *f = files; f != NULL; f = f->next_dirty) {
        if (f->in_group)
            f->rc = storage_sync_file_up_to_ticket(f, f->group_ticket);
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
    if (rc == 0 && j->new_names != NULL &&
        !shared_sync_has_made_path_durable(st->opt.disk, ticket_needed_to_skip_fsync(j), j->new_names))
        rc = disk_sync_dir(st->opt.disk, j->new_names);
    if (rc == 0 && (j->settle || j->forget != NULL))
        rc = storage_settle(st, j);
    j->safe |= rc == 0;
    if (rc == 0 && j->removes_much)
        storage_move_to_trash(st, j->dir);
    if (rc == 0 && j->journaled)
        rc = storage_edits_apply(st, &j->edits);
    return rc == 0 ? remove_files(st->opt.disk, j) : rc;
}

static void free_detached(const struct storage *st, struct storage_job *j)
{
    if (j->rc < 0 && j->dir != NULL)
        storage_warn(st, "JetStream could not write \"%s\": %s", j->dir, files_rc_text(files_rc(j->rc)));
    storage_edits_free(&j->edits);
    if (j->dispose != NULL)
        j->dispose(j);
    else
        free(j);
}

/* Under the lock. */
static void note_applied(struct storage *st, const struct storage_job *j)
{
    *(j->newer != NULL ? &j->newer->older : &st->unapplied) = j->older;
    if (j->older != NULL)
        j->older->newer = j->newer;
    pthread_cond_broadcast(&st->changed);
}

/* The port is notified under the lock: once its shard has taken the job, it may be gone. */
static void deliver(struct storage *st, struct storage_job *j)
{
    pthread_mutex_lock(&st->lock);
    struct storage_port *p = j->port;
    if (j->edits.count > 0)
        note_applied(st, j);
    if (p != NULL) {
        bool was_empty = p->done.first == NULL;
        j->stage = JOB_DELIVERED;
        queue_push(&p->done, j);
        pthread_cond_broadcast(&p->completed);
        if (was_empty && p->notify != NULL)
            p->notify(p->ctx);
    }
    pthread_mutex_unlock(&st->lock);
    if (p == NULL)
        free_detached(st, j);
}

static int begin_job(struct storage *st, const struct storage_job *j)
{
    int rc = j->stage == JOB_REMOVAL_SYNCED ? 0 : storage_edits_begin(st, &j->edits);
    return rc == 0 && !writes_late(j) ? write_all(j) : rc;
}

static void complete_jobs(struct storage *st, struct storage_job *jobs)
{
    for (struct storage_job *j = jobs; j != NULL; j = j->next)
        j->rc = finish_job(st, j);
    while (jobs != NULL) {
        struct storage_job *next = jobs->next; /* deliver reuses the link, and its owner the job */
        if (jobs->rc < 0) {
            st->failed_jobs++;
            storage_edits_note_failure(st, &jobs->edits, jobs->rc);
            if (jobs->safe && jobs->journaled)
                storage_edits_sync_block_files(st, &jobs->edits);
            storage_check_space(st);
        }
        deliver(st, jobs);
        jobs = next;
    }
}

/* Returns true if nothing is left to do for the job after its fsync. */
static bool only_appends(const struct storage_job *j)
{
    return j->edits.count == 0 && j->unlink_count == 0 && j->then == NULL && j->new_names == NULL &&
           !j->settle && j->forget == NULL;
}

/* Creating or removing a consumer takes about 15 system calls. A PubAck does not wait for those, and the
 * publisher's next message arrives in time for the next group. */
static void end_group(struct storage *st, struct storage_job *jobs, struct storage_file *files)
{
    struct job_queue appends, others;
    for (struct storage_file *f = files; f != NULL; f = f->next_dirty)
        f->in_group = false;
    queue_init(&appends);
    queue_init(&others);
    for (struct storage_job *j = jobs, *next; j != NULL; j = next) {
        next = j->next;
        queue_push(only_appends(j) ? &appends : &others, j);
    }
    complete_jobs(st, appends.first);
    complete_jobs(st, others.first);
}

static size_t bytes_of(const struct storage_job *jobs)
{
    size_t bytes = 0;
    for (const struct storage_job *j = jobs; j != NULL; j = j->next) {
        for (size_t i = 0; i < j->write_count; i++)
            bytes += j->writes[i].len;
    }
    return bytes;
}

/* Each group looks for the sentinel, up to a burst of FENCE_BURST groups. A busier server looks once in
 * FENCE_APART, and before it changes any name (base/fence.h). */
static int check_fence(struct storage *st)
{
    struct fence *fence = disk_fence(st->opt.disk);
    if (st->opt.env == NULL || fence_is_closed(fence))
        return fence_check(fence);
    int64_t now = env_mono_ns(st->opt.env);
    if (st->fence_paid_until - now >= FENCE_BURST * FENCE_APART)
        return 0;
    st->fence_paid_until = (st->fence_paid_until > now ? st->fence_paid_until : now) + FENCE_APART;
    return fence_check(fence);
}

/* The journal syncs faster than a block that grows, unless writing the bytes twice takes longer. A block's
 * first fsync also needs those of its directories and of blocks.db, which does not pay for a small block. On
 * a full disk a block has reserved space for its tombstones, but the journal may not be able to grow. */
static bool gains_from_own_sync(const struct storage *st, const struct storage_job *jobs)
{
    bool is_large = false;
    for (const struct storage_job *j = jobs; j != NULL; j = j->next)
        is_large |= j->write_count > 0 && j->writes[0].at + j->writes[0].len > SMALL_BLOCK;
    return (is_large && bytes_of(jobs) > JOURNALED_MAX) || (storage_is_scarce(st) && storage_is_full(st));
}

static int64_t monotonic_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

static void run_group(struct storage *st, struct storage_job *jobs)
{
    size_t count;
    bool needs_journal = false;
    int gone = check_fence(st);
    for (struct storage_job *j = jobs; j != NULL; j = j->next) {
        j->rc = gone != 0 ? gone : begin_job(st, j);
        needs_journal |= (j->in_order && j->write_count > 0) || has_edits(j) || j->voids != 0;
    }
    struct storage_file *files = group_files(jobs, &count);
    bool own_syncs = count <= st->opt.journal_above || (count == 1 && gains_from_own_sync(st, jobs));
    for (const struct storage_job *j = jobs; !own_syncs && j != NULL; j = j->next)
        needs_journal |= can_journal(j);
    if (needs_journal)
        sync_by_journal(st, jobs);
    if (st->opt.wake_bulk == NULL)
        shared_sync_perform_if_faster(st->opt.disk, count_shareable_fsyncs(st, jobs));
    sync_each(jobs, files);
    if (st->opt.parallel)
        gather_end(&st->gather, st->requests, atomic_exchange(&st->early_requests, 0), monotonic_ns());
    end_group(st, jobs, files);
    if (needs_journal) /* when nobody waits for the group any more */
        storage_retire_after_group(st);
}

/* Runs the jobs in order. They form one group commit, unless that needs too many descriptors. */
static void run_group_commits(struct storage *st, struct storage_job *jobs)
{
    while (jobs != NULL) {
        struct storage_job *group = jobs, **end = &group;
        for (size_t pins = 0, most = PINS_MIN; *end != NULL; end = &(*end)->next) {
            pins += must_open_file_before_journaling(*end);
            if (pins > most && pins > (most = descriptors_budget(st->opt.disk)))
                break;
        }
        jobs = *end;
        *end = NULL;
        run_group(st, group);
    }
}

/* Waits for the clients that the last group has served, if that pays (gather.h). Under the lock. */
static void gather_jobs(struct storage *st)
{
    struct gather *g = &st->gather;
    if (gather_waits(g, st->requests, monotonic_ns())) {
        const struct timespec until = {.tv_sec = (time_t)(g->until / 1000000000),
                                       .tv_nsec = (long)(g->until % 1000000000)};
        st->awaited_requests = g->goal;
        while (st->awaited_requests != 0 && pthread_cond_timedwait(&st->gathered, &st->lock, &until) == 0) {
        }
        gather_waited(g, st->awaited_requests == 0);
        st->awaited_requests = 0;
    }
    gather_begin(g, st->requests, monotonic_ns());
}

/* Ends that wait if the jobs have enough requests now. Under the lock. */
static void check_gathered(struct storage *st)
{
    if (st->awaited_requests == 0 || st->requests < st->awaited_requests)
        return;
    st->awaited_requests = 0;
    pthread_cond_signal(&st->gathered);
}

bool storage_run(struct storage *st)
{
    pthread_mutex_lock(&st->lock);
    if (st->waiting.first != NULL && st->opt.parallel)
        gather_jobs(st);
    struct storage_job *jobs = queue_take_all(&st->waiting);
    st->groups++;
    pthread_mutex_unlock(&st->lock);
    run_group_commits(st, jobs);
    storage_shed_segments(st);
    storage_confirm_journal(st);
    bool closed = st->opt.wake_bulk == NULL && (storage_close_released(st) || storage_empty_trash(st));
    return jobs != NULL || closed || storage_retire_step(st) || storage_grow_ahead(st);
}

/* ---- a name that is used again ---- */

static bool overlap(slice a, slice b)
{
    return storage_is_within(a, b) || storage_is_within(b, a);
}

/* Returns true if the job has an edit at, below or above the path. */
static bool is_related(const struct storage_job *j, slice path)
{
    if (!overlap(path, slice_str(j->dir)))
        return false;
    for (size_t i = 0; i < j->edits.count; i++) {
        if (overlap(path, j->edits.items[i].path))
            return true;
    }
    return false;
}

static bool conflicts(const struct storage_job *a, const struct storage_job *b)
{
    for (size_t i = 0; i < b->edits.count; i++) {
        if (is_related(a, b->edits.items[i].path))
            return true;
    }
    return false;
}

/* Under the lock. */
static bool has_unapplied(const struct storage *st, slice path)
{
    const struct storage_job *j = st->unapplied;
    while (j != NULL && !is_related(j, path))
        j = j->older;
    return j != NULL;
}

/* A directory is created again only after its removal is synced. The bulk thread does that while the job is
 * held, so that the groups go on. Later edits of the same tree are held too, to keep their order. Under the
 * lock. */
static bool is_held(struct storage *st, struct storage_job *j)
{
    if (j->edits.count == 0 || st->opt.wake_bulk == NULL)
        return false;
    if (j->bulk_before > st->bulk_done)
        return true;
    const struct journal_entry *first = &j->edits.items[0];
    if (first->kind == JOURNAL_MKDIR && table_get(&st->edited, first->path) != NULL &&
        !has_unapplied(st, first->path)) {
        j->stage = JOB_RECREATES;
        return true;
    }
    const struct storage_job *k = st->held.first;
    while (k != NULL && !conflicts(k, j))
        k = k->next;
    return k != NULL;
}

/* [bulk thread] Passes the oldest held job on. After a failure its group tries again, and reports the error.
 */
static bool release_held(struct storage *st)
{
    pthread_mutex_lock(&st->lock);
    struct storage_job *j = st->held.first;
    pthread_mutex_unlock(&st->lock);
    if (j == NULL || j->bulk_before > st->bulk_done)
        return false;
    const bool is_synced = j->stage == JOB_RECREATES && storage_edits_begin(st, &j->edits) == 0;
    pthread_mutex_lock(&st->lock);
    if (is_synced)
        j->stage = JOB_REMOVAL_SYNCED;
    queue_push(&st->waiting, queue_take(&st->held));
    pthread_mutex_unlock(&st->lock);
    st->opt.wake(st->opt.wake_ctx);
    return true;
}

/* ---- the bulk thread ---- */

static bool run_bulk_job(struct storage *st)
{
    size_t count;
    pthread_mutex_lock(&st->lock);
    struct storage_job *j = queue_take(&st->bulk);
    /* Each waiting job needs about two fsyncs: one for its file and one for the directory. */
    const size_t fsyncs = 2 * (size_t)(st->bulk_submitted - st->bulk_done);
    pthread_mutex_unlock(&st->lock);
    if (j == NULL)
        return false;
    if (is_fsync_only_job(j) && !shared_sync_has_succeeded_since(st->opt.disk, j->ticket))
        shared_sync_perform_if_faster(st->opt.disk, fsyncs);
    j->next = NULL;
    j->rc = begin_job(st, j);
    struct storage_file *files = group_files(j, &count);
    sync_each(j, files);
    end_group(st, j, files);
    st->bulk_done++;
    return true;
}

bool storage_run_bulk(struct storage *st)
{
    bool worked = release_held(st);
    worked |= storage_empty_trash(st);
    if (!run_bulk_job(st))
        return storage_sync_retiring(st) || storage_close_released(st) || worked;
    storage_close_released(st);
    storage_sync_retiring(st);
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
    j->stage = JOB_PLAIN;
    j->ticket = shared_sync_take_ticket(st->opt.disk);
    j->journaled = j->safe = false;
    bool bulk = j->direct && st->opt.wake_bulk != NULL;
    pthread_mutex_lock(&st->lock);
    j->bulk_before = j->follows_bulk ? st->bulk_submitted : 0;
    st->bulk_submitted += bulk;
    bool held = is_held(st, j);
    j->group = bulk || held ? 0 : st->groups + 1;
    queue_push(bulk ? &st->bulk : held ? &st->held : &st->waiting, j);
    if (j->edits.count > 0) {
        j->newer = NULL;
        j->older = st->unapplied;
        if (j->older != NULL)
            j->older->newer = j;
        st->unapplied = j;
    }
    if (!bulk && j->write_count == 0 && j->edits.count > 0) /* such as a consumer's acks */
        storage_count_requests(p, 1, false);
    check_gathered(st);
    pthread_mutex_unlock(&st->lock);
    if (st->opt.wake == NULL)
        storage_run(st);
    else if (bulk || held)
        st->opt.wake_bulk(st->opt.wake_ctx);
    else if (p->plugged)
        p->owes_wake = true;
    else
        st->opt.wake(st->opt.wake_ctx);
}

bool storage_is_queued(const struct storage_job *j)
{
    return j->group > j->port->storage->groups;
}

void storage_count_requests(struct storage_port *p, uint64_t count, bool early)
{
    if (early)
        atomic_fetch_add_explicit(&p->storage->early_requests, count, memory_order_relaxed);
    atomic_fetch_add_explicit(&p->storage->requests, count, memory_order_relaxed);
}

bool storage_lock_queued(struct storage_job *j)
{
    struct storage *st = j->port->storage;
    if (!storage_is_queued(j))
        return false;
    pthread_mutex_lock(&st->lock);
    bool queued = storage_is_queued(j);
    if (!queued)
        pthread_mutex_unlock(&st->lock);
    return queued;
}

void storage_unlock_queued(struct storage_job *j)
{
    check_gathered(j->port->storage);
    pthread_mutex_unlock(&j->port->storage->lock);
}

bool storage_extend(struct storage_job *j, struct storage_write *old, const struct storage_write *longer,
                    struct storage_edits *ahead)
{
    if (!storage_lock_queued(j))
        return false;
    bool moved = storage_edits_move(&j->ahead, ahead);
    if (moved)
        *old = *longer;
    storage_unlock_queued(j);
    return moved;
}

static void wake_if_owed(struct storage_port *p)
{
    if (p->owes_wake)
        p->storage->opt.wake(p->storage->opt.wake_ctx);
    p->owes_wake = false;
}

void storage_plug(struct storage_port *p)
{
    p->plugged = true;
}

void storage_unplug(struct storage_port *p)
{
    p->plugged = false;
    wake_if_owed(p);
}

bool storage_do_now(struct storage_port *p, struct storage_job *j)
{
    if (j->sync || j->settle || j->then != NULL || j->forget != NULL || j->new_names != NULL ||
        j->unlink_count > 0)
        return false;
    j->port = p;
    j->journaled = false;
    j->rc = write_all(j);
    j->safe = j->rc == 0;
    return true;
}

void storage_detach(struct storage_port *p, struct storage_job *j)
{
    bool completed = false;
    pthread_mutex_lock(&p->storage->lock);
    struct storage_job *k = j->stage == JOB_DELIVERED ? queue_take_all(&p->done) : NULL;
    for (struct storage_job *next; k != NULL; k = next) {
        next = k->next;
        completed |= k == j;
        if (k != j)
            queue_push(&p->done, k);
    }
    j->port = NULL;
    pthread_mutex_unlock(&p->storage->lock);
    if (completed)
        free_detached(p->storage, j);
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
    blocking_sync("storage_wait");
    struct storage *st = p->storage;
    wake_if_owed(p);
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

static void note_done(struct storage_job *j, int)
{
    j->done = NULL;
}

int storage_run_job(struct storage_port *p, struct storage_job *j)
{
    j->done = note_done;
    storage_submit(p, j);
    while (j->done != NULL)
        storage_wait(p);
    return j->rc;
}

bool storage_edits_pending(struct storage *st, const char *path)
{
    pthread_mutex_lock(&st->lock);
    bool pending = has_unapplied(st, slice_str(path));
    pthread_mutex_unlock(&st->lock);
    return pending;
}

void storage_await_edits(struct storage *st, const char *path)
{
    pthread_mutex_lock(&st->lock);
    while (has_unapplied(st, slice_str(path))) {
        pthread_mutex_unlock(&st->lock);
        blocking_sync("storage_wait");
        /* The job may have come through a port that is plugged. */
        (st->opt.help != NULL ? st->opt.help : st->opt.wake)(st->opt.wake_ctx);
        pthread_mutex_lock(&st->lock);
        if (st->opt.help == NULL && has_unapplied(st, slice_str(path)))
            pthread_cond_wait(&st->changed, &st->lock);
    }
    pthread_mutex_unlock(&st->lock);
}

struct storage *storage_of(const struct storage_port *p)
{
    return p->storage;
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

bool storage_lost_claims(const struct storage_port *p)
{
    return journal_was_damaged(p->storage->journal);
}

bool storage_follows_crash(const struct storage_port *p)
{
    return journal_follows_crash(p->storage->journal) || p->storage->origin == STORAGE_COPIED;
}

bool storage_has_claims(struct storage_port *p, const char *dir)
{
    struct storage *st = p->storage;
    pthread_mutex_lock(&st->claim_lock);
    bool has = journal_has_claims(st->journal, slice_str(storage_relative(st, dir)));
    pthread_mutex_unlock(&st->claim_lock);
    return has;
}
