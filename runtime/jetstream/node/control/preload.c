#include "jetstream/node/consumers/consumer_replica.h"
#include "base/must.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/hosted/dormant.h"
#include "jetstream/raft_groups/group_load.h"

#define LOOK_AHEAD (2 * JS_OPEN_JOBS_MAX) /* The number of deferred tasks that the look-ahead examines. */

struct js_preload {
    struct js_open_job job;
    struct hosted_stream *stream; /* NULL if the preload was abandoned. */
    struct js_preload *next;      /* The next preload of a consumer of the same stream. */
    slice name;                   /* The consumer's name, or empty for a stream's group. */
    bool finished, awaited;
    struct js_group_load *group;
};

/* [job] */
static void work(void *ctx)
{
    js_group_load_run(((struct js_preload *)ctx)->group);
}

static void free_preload(struct js_preload *p)
{
    js_group_load_free(p->group);
    free(p);
}

static void done(void *ctx)
{
    struct js_preload *p = ctx;
    p->finished = true;
    if (p->stream == NULL)
        free_preload(p);
    else if (p->awaited)
        hosted_stream_resume(p->stream);
}

/* ---- starting ---- */

static struct js_preload *start(struct hosted_stream *h, slice name, const struct replica_config *c)
{
    struct js_shard *s = h->shard;
    /* A dormant stream's log (dormant.h) may be read only on the stream's loop, not by a pool job. */
    if (dormant_find_log(h->dormant, c->group.name) != NULL)
        return NULL;
    struct js_preload *p = must_calloc(1, sizeof *p);
    p->group = js_group_load_new(s->node->cluster, s->loop->index, &c->group, s->node->writer.storage);
    if (p->group == NULL) {
        free(p);
        return NULL;
    }
    p->job = (struct js_open_job){.shard = s, .work = work, .done = done, .ctx = p};
    p->stream = h;
    p->name = name;
    if (name.len > 0) {
        p->next = h->control->preloads;
        h->control->preloads = p;
    }
    js_open_job_submit(&p->job);
    return p;
}

static struct js_preload *find(const struct hosted_stream *h, slice name)
{
    struct js_preload *p = h->control->preloads;
    while (p != NULL && !slice_eq(p->name, name))
        p = p->next;
    return p;
}

struct js_preload *js_preload_consumer(struct hosted_stream *h, slice name,
                                       const struct replica_config *group)
{
    JS_ASSERT_OWNER(h->shard);
    if (!hosted_stream_is_open(h) || group == NULL || find(h, name) != NULL ||
        hosted_consumer_find(h, name) != NULL || consumer_replica_find(h, name) != NULL)
        return NULL;
    return start(h, name, group);
}

struct js_preload *js_preload_group(struct hosted_stream *h, const struct replica_config *group)
{
    JS_ASSERT_OWNER(h->shard);
    return start(h, SLICE_EMPTY, group);
}

void js_preload_look_ahead(struct hosted_stream *h)
{
    struct net_task *t = hosted_stream_is_open(h) ? h->tasks.deferred.first : NULL;
    for (int i = 0; i < LOOK_AHEAD && t != NULL && (js_task_look_ahead(t) || js_goal_look_ahead(t)); i++)
        t = t->next;
}

/* ---- the task's turn ---- */

bool js_preload_await(struct js_preload *p, struct net_task *task)
{
    if (p == NULL || p->finished)
        return false;
    p->awaited = true;
    hosted_stream_hold(p->stream, task);
    return true;
}

void js_preload_offer(struct js_preload *p)
{
    if (p != NULL)
        js_group_load_offer(p->group);
}

void js_preload_end(struct js_preload **preload)
{
    struct js_preload *p = *preload;
    if (p == NULL)
        return;
    *preload = NULL;
    /* The preload of a stream's group is in no list, and may outlive the stream when the shard stops. */
    if (p->name.len > 0)
        SLIST_UNLINK(&p->stream->control->preloads, p, next);
    p->stream = NULL;
    if (p->finished)
        free_preload(p);
}
