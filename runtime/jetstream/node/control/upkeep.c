/* The periodic maintenance of a shard's stores, and the end of its streams (control.h). */
#include "base/descriptors.h"
#include "base/fence.h"
#include "jetstream/node/control/control.h"
#include "store/storage_stop.h"
#include "store/subject_index.h"
#include "jetstream/node/replica/replica.h"

#define MAINTAINED_MAX 64 /* The most streams that one tick maintains. */

static struct store_status status_of(const struct hosted_stream *h)
{
    struct store_status st = {.failure = STORE_OK};
    if (hosted_stream_is_open(h))
        store_status(stream_store(h->engine), &st);
    return st;
}

/* A step rewrites one block or starts a job for it, whatever the budget. */
static enum long_step upkeep_step(struct long_task *task, size_t, int64_t now)
{
    struct hosted_stream *h = CONTAINER_OF(task, struct stream_control, upkeep)->stream;
    if (!status_of(h).backlog)
        return LONG_DONE;
    hosted_stream_maintain(h, now);
    return LONG_MORE;
}

/* Does one step for one of the stores that have a backlog, and continues in the next turn. */
static void on_round(void *ctx)
{
    struct js_shard *s = ctx;
    if (long_work_run(&s->upkeep, 1, js_shard_now(s)))
        net_arm(s->loop, &s->round, env_mono_ns(s->loop->env) + 1, on_round, s);
}

void js_shard_queue_upkeep(struct js_shard *s, struct hosted_stream *h)
{
    JS_ASSERT_OWNER(s);
    if (s->stopped)
        return;
    h->control->upkeep.step = upkeep_step;
    long_work_add(&s->upkeep, &h->control->upkeep);
    if (s->round.slot == 0)
        net_arm(s->loop, &s->round, env_mono_ns(s->loop->env) + 1, on_round, s);
}

/* Lets stores that cannot write probe the disk, so that the health check recovers without a publish. Queues
 * the stores that have a backlog, and wakes the tiers that have to free the disk. */
static void visit_stores(struct js_shard *s, int64_t now)
{
    unsigned probes = 0;
    for (struct hosted_stream *h = s->streams; h != NULL; h = h->next) {
        if (status_of(h).failure != STORE_OK && probes++ < MAINTAINED_MAX)
            hosted_stream_maintain(h, now);
        if (status_of(h).backlog)
            js_shard_queue_upkeep(s, h);
        stream_tier_watch_disk(hosted_stream_is_open(h) ? h->engine : NULL);
        if (h->replica != NULL && hosted_stream_is_open(h) && replica_lacks_tier(h->replica))
            replica_check_lag(h->replica); /* A leader does not check its lag in its own turns. */
    }
}

static void count_indexes(struct js_shard *s)
{
    struct memory_budget *budget = s->loop->env->memory;
    int64_t bytes = 0;
    for (const struct hosted_stream *h = s->streams; budget != NULL && h != NULL; h = h->next) {
        struct store *store = hosted_stream_is_open(h) ? store_local(stream_store(h->engine)) : NULL;
        const struct subject_index *index = store != NULL ? store->ops->index(store) : NULL;
        bytes += index != NULL ? (int64_t)subject_index_memory(index) : 0;
    }
    memory_budget_add(budget, MEMORY_INDEXES, bytes - s->index_bytes);
    s->index_bytes = bytes;
}

/* Maintains the next streams in rotation: compression, compaction and index.db. */
static void on_tick(void *ctx)
{
    struct js_shard *s = ctx;
    js_clock_follow(s);
    int64_t now = js_shard_now(s);
    struct hosted_stream *h = s->next_maintained != NULL ? s->next_maintained : s->streams;
    for (unsigned n = 0; h != NULL && n < MAINTAINED_MAX; n++) {
        hosted_stream_maintain(h, now);
        h = h->next;
    }
    s->next_maintained = h;
    visit_stores(s, now);
    store_cache_rest(s->host.cache);
    count_indexes(s);
    if (s->loop->index == 0)
        descriptors_close_idle(s->host.disk);
    if (s == s->node->api_shard && fence_check(disk_fence(s->host.disk)) != 0)
        log_limited(s->node->options.log, LOG_ERR, VOLUME_GONE_TEXT);
    if (s == s->node->api_shard)
        storage_tick(s->node->writer.storage, s->loop->now);
    tier_service_tick(s->node->options.tier, s->loop->el);
    js_shard_arm(s, &s->tick, now + NS_PER_SECOND, on_tick, s);
}

void js_shard_begin(struct js_shard *s)
{
    JS_ASSERT_OWNER(s);
    on_tick(s);
}

void js_shard_stop(struct js_shard *s)
{
    JS_ASSERT_OWNER(s);
    s->stopped = true;
    atomic_store(&s->over, true);
    net_disarm(s->loop, &s->tick);
    net_disarm(s->loop, &s->round);
    js_open_jobs_stop(s);
    js_task_queues_stop(s);
    storage_begin_stop(s->host.port);
    for (struct hosted_stream *h = s->streams; h != NULL; h = h->next)
        hosted_stream_begin_stop(h);
    while (s->streams != NULL) {
        struct hosted_stream *h = s->streams;
        (void)hosted_stream_close(h, false); /* The storage logs a failure. */
        hosted_stream_resume(h);
        hosted_stream_release(h);
    }
}
