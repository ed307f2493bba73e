/* The threads that write and fsync for all shards (shard.h). */
#include "base/descriptors.h"
#include "base/shared_sync.h"
#include "jetstream/node/core/shard.h"

#include <stdio.h>
#include <string.h>

#define SMALL_LIMIT (INT64_C(1) << 30) /* Below this memory limit the journal uses smaller segments. */

/* Only the thread itself writes its counter. */
static void count_steps(struct js_storage_thread *t, uint64_t n)
{
    uint64_t steps = atomic_load_explicit(&t->steps, memory_order_relaxed);
    atomic_store_explicit(&t->steps, steps + n, memory_order_relaxed);
}

static void run_groups(struct net_task *task, struct net_loop *l)
{
    struct js_writer *w = CONTAINER_OF(task, struct js_writer, groups.run);
    /* The storage reads no shared memory, and a stalled disk must not delay the reclamation of that
     * memory. */
    epoch_leave(&l->reader);
    count_steps(&w->groups, 1);
    atomic_store(&w->groups.posted, false);
    while (storage_run(w->storage))
        count_steps(&w->groups, 2);
    count_steps(&w->groups, 1);
}

static void run_bulk(struct net_task *task, struct net_loop *l)
{
    struct js_writer *w = CONTAINER_OF(task, struct js_writer, bulk.run);
    epoch_leave(&l->reader);
    count_steps(&w->bulk, 1);
    atomic_store(&w->bulk.posted, false);
    for (bool worked = true; worked; count_steps(&w->bulk, 2)) {
        worked = storage_run_bulk(w->storage);
        worked |= descriptors_sync_next(l->env->disk);
    }
    count_steps(&w->bulk, 1);
}

static unsigned check_progress(struct js_storage_thread *t)
{
    uint64_t steps = atomic_load_explicit(&t->steps, memory_order_relaxed);
    uint64_t seen = steps % 2 == 1 || atomic_load(&t->posted) ? steps + 1 : 0;
    t->stalled_checks = seen != 0 && seen == t->steps_seen ? t->stalled_checks + 1 : 0;
    t->steps_seen = seen;
    return t->stalled_checks;
}

unsigned js_writer_check_progress(struct js_writer *w)
{
    unsigned groups = check_progress(&w->groups), bulk = check_progress(&w->bulk);
    return groups > bulk ? groups : bulk;
}

/* Runs the writes for a caller that must wait for one, if the server has only one thread. */
static void write_now(void *ctx)
{
    storage_run(((struct js_writer *)ctx)->storage);
}

/* [any] Posts a storage thread's task, unless it is posted already. */
static void wake(struct js_storage_thread *h)
{
    if (!atomic_exchange(&h->posted, true))
        net_post(h->loop, &h->run);
}

static void wake_groups(void *ctx)
{
    wake(&((struct js_writer *)ctx)->groups);
}

static void wake_bulk(void *ctx)
{
    wake(&((struct js_writer *)ctx)->bulk);
}

static void log_warning(void *log, const char *line)
{
    log_wrn(log, "%s", line);
}

bool js_writer_prepare(struct js_writer *w, const struct js_node_options *o, const struct store_root *root,
                       char err[256])
{
    w->run = (struct store_run){.root = root, .now = env_wall_ns(o->env), .warn = log_warning, .ctx = o->log};
    enum store_rc rc = store_run_prepare(&w->run);
    if (rc != STORE_OK)
        snprintf(err, 256, "could not check whether \"%.150s\" is a copy: %s", root->dir, store_rc_text(rc));
    return rc == STORE_OK;
}

bool js_writer_open(struct js_writer *w, const struct js_node_options *o, char err[256])
{
    int rc = 0;
    bool alone = o->env->one_thread;
    struct net_loops_config config = {
        .name = "store", .count = alone ? 1 : 2, .epochs = o->loops->config.epochs};
    struct storage_options so = {/* A start after a crash reads the segments into memory. */
                                 .journal_bytes =
                                     o->env->memory != NULL && o->env->memory->limit < SMALL_LIMIT
                                         ? (uint64_t)o->env->memory->limit / 16
                                         : 0,
                                 .ahead = !alone,
                                 .keeps_room = true,
                                 .env = o->env,
                                 .parallel = !alone,
                                 .syncs_max = o->max_concurrent_io,
                                 .wake = wake_groups,
                                 .wake_bulk = alone ? NULL : wake_bulk,
                                 .wake_ctx = w,
                                 .warn = log_warning,
                                 .warn_ctx = o->log,
                                 .help = alone ? write_now : NULL};
    w->loops = net_loops_new(o->env, &config, &rc);
    if (w->loops == NULL) {
        snprintf(err, 256, "%s", net_loops_error(rc));
        return false;
    }
    w->groups = (struct js_storage_thread){.loop = &w->loops->loops[0], .run.fn = run_groups};
    w->bulk = (struct js_storage_thread){.loop = &w->loops->loops[config.count - 1], .run.fn = run_bulk};
    w->run.threads = alone ? 1 : o->loops->count;
    store_run_options(&w->run, &so);
    if (so.parallel)
        descriptors_overlap_syncs(o->env->disk, so.syncs_max);
    shared_sync_set_directory(o->env->disk, so.dir);
    rc = storage_open(&so, &w->storage);
    if (rc < 0)
        snprintf(err, 256, "could not open the journal in \"%.150s\": %s", so.dir,
                 store_rc_text(files_rc(rc)));
    else if (!alone)
        descriptors_sync_with(o->env->disk, wake_bulk, w);
    return rc == 0;
}

void js_writer_close(struct js_writer *w)
{
    if (w->loops != NULL)
        descriptors_sync_with(w->bulk.loop->env->disk, NULL, NULL);
    if (w->storage != NULL)
        storage_stop_growing(w->storage);
    if (w->loops != NULL)
        net_loops_free(w->loops);
    if (w->storage != NULL)
        (void)store_run_end(&w->run, w->storage, w->has_started); /* The journal stays after a failure. */
    if (w->run.root != NULL)
        shared_sync_set_directory(w->run.root->disk, NULL);
    dir_lock_release(&w->lock);
}
