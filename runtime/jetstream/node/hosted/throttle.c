#include "jetstream/node/hosted/throttle.h"

#include "jetstream/node/checks.h"
#include "jetstream/node/recovery/slow_open.h"
#include "jetstream/node/shard.h"

/* A stream that has more tasks than the turn allows goes to the end of the queue again. */
static void resume_streams(struct net_task *task, struct net_loop *l)
{
    struct js_throttle *t = CONTAINER_OF(task, struct js_throttle, resume);
    t->turn = l->now;
    t->tasks = 0;
    while (t->first != NULL && t->tasks < JS_THROTTLE_TASKS) {
        struct hosted_stream *h = t->first;
        t->first = h->next_throttled;
        hosted_stream_resume(h);
    }
    t->posted = t->first != NULL;
    if (t->posted)
        net_post(l, task);
}

bool hosted_stream_throttle(struct hosted_stream *h, struct net_task *task)
{
    JS_ASSERT_OWNER(h->shard);
    struct js_throttle *t = &h->shard->throttle;
    struct net_loop *l = h->shard->loop;
    if (!hosted_stream_is_open(h))
        return false;
    if (t->turn != l->now) {
        t->turn = l->now;
        t->tasks = 0;
    }
    if (t->tasks < JS_THROTTLE_TASKS) {
        t->tasks++;
        return false;
    }
    hosted_stream_hold(h, task);
    h->next_throttled = NULL;
    *(t->first == NULL ? &t->first : &t->last->next_throttled) = h;
    t->last = h;
    if (!t->posted) {
        t->posted = true;
        t->resume.fn = resume_streams;
        net_post(l, &t->resume);
    }
    return true;
}

void js_throttle_stop(struct js_shard *s)
{
    s->throttle.first = NULL;
}
