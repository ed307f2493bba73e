#include "jetstream/node/control/task_queue.h"

#include "base/must.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/control/control.h"

/* ---- the queue of one stream ---- */

static struct net_task *take_task(struct js_task_list *list)
{
    struct net_task *task = list->first;
    list->first = task->next;
    return task;
}

bool hosted_stream_defer(struct hosted_stream *h, struct net_task *task)
{
    JS_ASSERT_OWNER(h->shard);
    if (!h->tasks.is_paused)
        return false;
    QUEUE_APPEND(&h->tasks.deferred, task, next);
    js_preload_look_ahead(h);
    return true;
}

void hosted_stream_pause(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    h->tasks.is_paused = true;
}

void hosted_stream_hold(struct hosted_stream *h, struct net_task *task)
{
    hosted_stream_pause(h);
    if (h->tasks.deferred.first == NULL)
        h->tasks.deferred.last = task;
    task->next = h->tasks.deferred.first;
    h->tasks.deferred.first = task;
    js_preload_look_ahead(h);
}

void hosted_stream_resume(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    h->tasks.is_paused = false;
    while (!h->tasks.is_paused && h->tasks.deferred.first != NULL) {
        struct net_task *task = take_task(&h->tasks.deferred);
        task->fn(task, h->shard->loop);
    }
    if (!h->tasks.is_paused && !h->awaits_table)
        hosted_consumers_drop_prepared(h); /* No task is left that could open the prepared consumers. */
    if (!h->tasks.is_paused && h->replica != NULL)
        hosted_stream_wake(h); /* It may have reached a mark (clustered_marks.c). */
}

/* Runs as the predecessor's task after its final goal. */
static void start_successor(struct net_task *task, struct net_loop *)
{
    struct hosted_stream *h = CONTAINER_OF(task, struct stream_control, last)->stream;
    if (!h->shard->stopped && hosted_stream_defer(h->control->predecessor, task))
        return;
    assert(h->shard->stopped || h->control->predecessor->engine == NULL);
    h->control->predecessor = NULL;
    h->control->has_remains = true;
    hosted_stream_resume(h);
    if (h->shard->stopped)
        hosted_stream_release(h); /* The shard never had it in its list. */
}

void hosted_stream_start_after(struct hosted_stream *h, struct hosted_stream *predecessor)
{
    assert(h->state == HOSTED_STREAM_NEW && h->shard == predecessor->shard);
    h->control->predecessor = predecessor;
    h->tasks.is_paused = true;
    h->control->last.fn = start_successor;
    net_post(h->shard->loop, &h->control->last);
}

void hosted_stream_park(struct hosted_stream *h, struct net_task *task)
{
    JS_ASSERT_OWNER(h->shard);
    QUEUE_APPEND(&h->control->parked, task, next);
}

void hosted_stream_unpark(struct hosted_stream *h)
{
    while (h->control->parked.first != NULL)
        net_post(h->shard->loop, take_task(&h->control->parked));
}

/* ---- streams that wait for their shard ---- */

/* Resumes the throttled streams in order, within the turn's budget of tasks. A stream that has more tasks
 * goes to the end of the list again. */
static void resume_streams(struct net_task *task, struct net_loop *l)
{
    struct js_throttle *t = CONTAINER_OF(task, struct js_throttle, resume);
    t->turn = l->now;
    t->tasks = 0;
    while (t->streams.first != NULL && t->tasks < JS_THROTTLE_TASKS)
        hosted_stream_resume(js_stream_list_take(&t->streams));
    t->posted = t->streams.first != NULL;
    if (t->posted)
        net_post(l, task);
}

bool hosted_stream_throttle(struct hosted_stream *h, struct net_task *task)
{
    JS_ASSERT_OWNER(h->shard);
    struct js_throttle *t = &h->shard->throttle;
    if (!hosted_stream_is_open(h))
        return false;
    if (t->turn != h->shard->loop->now) {
        t->turn = h->shard->loop->now;
        t->tasks = 0;
    }
    if (t->tasks < JS_THROTTLE_TASKS) {
        t->tasks++;
        return false;
    }
    hosted_stream_hold(h, task);
    t->resume.fn = resume_streams;
    hosted_stream_resume_later(h);
    return true;
}

bool hosted_stream_await_groups(struct hosted_stream *h, struct net_task *task)
{
    if (!js_cluster_is_closing_groups(h->shard->node->cluster, h->shard->loop->index))
        return false;
    hosted_stream_hold(h, task);
    h->shard->throttle.resume.fn = resume_streams;
    QUEUE_APPEND(&h->shard->awaiting_groups, h, tasks.next_waiting);
    return true;
}

void js_task_queues_stop(struct js_shard *s)
{
    while (s->awaiting_groups.first != NULL)
        hosted_stream_resume(js_stream_list_take(&s->awaiting_groups));
    while (s->throttle.streams.first != NULL)
        hosted_stream_resume(js_stream_list_take(&s->throttle.streams));
}

/* ---- calls from the API loop ---- */

struct call {
    struct net_task post; /* Must be the first member. */
    void (*fn)(struct hosted_stream *, const struct js_args *);
    struct hosted_stream *stream;
    struct js_shard *shard;
    struct js_args args;
    uint8_t bytes[];
};

static void run_call(struct net_task *task, struct net_loop *)
{
    struct call *c = (struct call *)task;
    if (!c->shard->stopped) {
        if (c->args.in_order && hosted_stream_defer(c->stream, task))
            return;
        c->fn(c->stream, &c->args);
    }
    free(c);
}

void js_call_stream(struct js_shard *s, struct hosted_stream *h,
                    void (*fn)(struct hosted_stream *, const struct js_args *), struct js_args args)
{
    JS_ASSERT_API_LOOP(s->node);
    struct call *c = must_malloc(sizeof *c + args.name.len + args.text.len);
    uint8_t *to = c->bytes;
    *c = (struct call){.post.fn = run_call, .fn = fn, .stream = h, .shard = s, .args = args};
    c->args.name = bytes_keep(&to, args.name);
    c->args.text = bytes_keep(&to, args.text);
    net_post(s->loop, &c->post);
}
