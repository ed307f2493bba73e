/* The periodic maintenance of a shard's stores, and the end of its streams (control.h). */
#include "base/descriptors.h"
#include "base/fence.h"
#include "base/list.h"
#include "jetstream/node/control/control.h"
#include "store/storage_stop.h"
#include "store/subject_index.h"
#include "jetstream/node/replica/replica.h"

#define MAINTAINED_MIN 64 /* A tick calls hosted_stream_maintain for at least this many streams. */
#define ROTATION_TICKS 60 /* Every stream is maintained within this many ticks. */
#define PROBES_MAX     64 /* The most stores that probe the disk in one tick. */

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

static void update_index_memory_usage(struct hosted_stream *h)
{
    struct store *store = hosted_stream_is_open(h) ? store_local(stream_store(h->engine)) : NULL;
    const struct subject_index *index = store != NULL ? store->ops->index(store) : NULL;
    const int64_t bytes = index != NULL ? (int64_t)subject_index_memory(index) : 0;
    if (bytes != h->control->index_bytes)
        memory_budget_add(h->shard->loop->env->memory, MEMORY_INDEXES, bytes - h->control->index_bytes);
    h->control->index_bytes = bytes;
}

void js_shard_schedule_stream_upkeep(struct hosted_stream *h)
{
    if (h->control->watched_link == NULL)
        DLIST_PUSH(&h->shard->watched, h->control, next_watched, watched_link);
}

void js_shard_cancel_stream_upkeep(struct hosted_stream *h)
{
    DLIST_UNLINK(h->control, next_watched, watched_link);
    update_index_memory_usage(h);
}

/* Makes a store that cannot write probe the disk, so that the health check recovers without a publish. Also
 * queues pending store maintenance, and wakes the tier if it must free disk space. */
static void check_store_on_tick(struct hosted_stream *h, unsigned *probes, int64_t now)
{
    if (status_of(h).failure != STORE_OK && (*probes)++ < PROBES_MAX)
        hosted_stream_maintain(h, now);
    if (!hosted_stream_is_open(h))
        return;
    const struct store_status status = status_of(h);
    update_index_memory_usage(h);
    if (status.backlog)
        js_shard_queue_upkeep(h->shard, h);
    if (status.backlog || status.failure != STORE_OK || stream_tier(h->engine) != NULL)
        js_shard_schedule_stream_upkeep(h);
    stream_tier_wake_if_disk_full(h->engine);
    if (h->replica != NULL && replica_lacks_tier(h->replica))
        replica_check_lag(h->replica); /* A leader does not check its lag in its own turns. */
}

/* Checking a stream may add it to s->watched again, so the list is detached first. */
static void check_stores_due_for_upkeep(struct js_shard *s, int64_t now)
{
    struct stream_control *due = s->watched;
    unsigned probes = 0;
    s->watched = NULL;
    if (due != NULL)
        due->watched_link = &due;
    while (due != NULL) {
        struct stream_control *c = due;
        DLIST_UNLINK(c, next_watched, watched_link);
        check_store_on_tick(c->stream, &probes, now);
    }
}

/* Maintains all streams in turn, to find work that nothing has scheduled, such as after a failed fsync. */
static void maintain_next_streams_in_rotation(struct js_shard *s, int64_t now)
{
    const size_t share = s->stream_count / ROTATION_TICKS + 1;
    struct hosted_stream *h = s->next_maintained != NULL ? s->next_maintained : s->streams;
    for (size_t n = 0; h != NULL && (n < MAINTAINED_MIN || n < share); n++) {
        hosted_stream_maintain(h, now);
        h = h->next;
    }
    s->next_maintained = h;
}

static void on_tick(void *ctx)
{
    struct js_shard *s = ctx;
    js_clock_follow(s);
    int64_t now = js_shard_now(s);
    maintain_next_streams_in_rotation(s, now);
    check_stores_due_for_upkeep(s, now);
    store_cache_rest(s->host.cache);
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
    storage_begin_shutdown(s->host.port);
    for (struct hosted_stream *h = s->streams; h != NULL; h = h->next)
        hosted_stream_begin_stop(h);
    while (s->streams != NULL) {
        struct hosted_stream *h = s->streams;
        (void)hosted_stream_close(h, false); /* The storage logs a failure. */
        hosted_stream_resume(h);
        hosted_stream_release(h);
    }
}
