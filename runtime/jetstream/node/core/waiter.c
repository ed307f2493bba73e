#include "jetstream/node/core/waiter.h"

#include "base/memory_admit.h"
#include "base/must.h"
#include "jetstream/node/core/node_state.h"

#define WAITERS_MAX 4096

struct copied_waiter {
    struct js_waiter waiter; /* Must be the first member. */
    struct js_task task;
    uint8_t bytes[];
};

static struct js_waiter waiter_for(struct js_node *n, struct js_task *t)
{
    return (struct js_waiter){.node = n,
                              .task = t,
                              .state = js_out(),
                              .mirror = js_out(),
                              .sources = js_out(),
                              .object = js_out(),
                              .cluster = js_out()};
}

struct js_waiter *js_waiter_new(struct js_node *n, struct js_task *t)
{
    struct js_waiter *w = must_malloc(sizeof *w);
    *w = waiter_for(n, t);
    return w;
}

struct js_waiter *js_waiter_copy(struct js_node *n, const struct js_task *r)
{
    const slice filter = r->kind == JS_STREAM_PURGE ? r->purge.filter : SLICE_EMPTY;
    struct copied_waiter *c = must_malloc(sizeof *c + filter.len + r->account.len + r->stream.len +
                                          r->consumer.len + r->client.len + r->subject.len + r->reply.len);
    uint8_t *to = c->bytes;
    c->task = (struct js_task){.kind = r->kind,
                               .account = bytes_keep(&to, r->account),
                               .stream = bytes_keep(&to, r->stream),
                               .consumer = bytes_keep(&to, r->consumer),
                               .client = bytes_keep(&to, r->client),
                               .subject = bytes_keep(&to, r->subject),
                               .reply = bytes_keep(&to, r->reply)};
    /* The filter is kept for the log line that says what was purged (change_log.c). */
    if (r->kind == JS_STREAM_PURGE)
        c->task.purge.filter = bytes_keep(&to, filter);
    else if (r->kind == JS_MSG_DELETE)
        c->task.remove.seq = r->remove.seq;
    c->waiter = waiter_for(n, &c->task);
    c->waiter.copied = true;
    return &c->waiter;
}

void js_waiter_free(struct js_waiter *w)
{
    if (w == NULL)
        return;
    free(w->state.ptr);
    free(w->mirror.ptr);
    free(w->sources.ptr);
    free(w->object.ptr);
    free(w->cluster.ptr);
    stored_free_consumers(w->with.consumers);
    js_saved_free(w->with.saved);
    free(w);
}

/* ---- the reply ---- */

void js_waiter_set_result(struct js_waiter *w, const struct js_failure *why)
{
    w->failed = why != NULL;
    if (why != NULL)
        w->failure = *why;
}

struct js_task_result js_waiter_result(const struct js_waiter *w)
{
    return (struct js_task_result){.failure = w->failed ? &w->failure : NULL,
                                   .state = codec_out_slice(&w->state),
                                   .mirror = codec_out_slice(&w->mirror),
                                   .sources = codec_out_slice(&w->sources),
                                   .object = codec_out_slice(&w->object),
                                   .cluster = codec_out_slice(&w->cluster),
                                   .elsewhere = w->elsewhere,
                                   .stale = w->stale,
                                   .known = w->known,
                                   .count = w->count};
}

void js_waiter_return(struct js_waiter *w)
{
    enum { LARGE = 64 << 10 };
    /* Large results count toward the memory budget, as they can pile up before the API loop sends them. */
    const size_t size = w->state.cap + w->object.cap;
    if (size >= LARGE && (w->task->kind == JS_STREAM_INFO || w->task->kind == JS_MSG_GET) &&
        !memory_admits(w->node->options.env->memory, MEMORY_FOR_REPLY, (int64_t)size, 0)) {
        free(w->state.ptr);
        free(w->object.ptr);
        w->state = w->object = js_out();
        w->failed = true;
        js_fail(&w->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    js_event_post(w->node, &w->result, JS_EVENT_RESULT);
}

/* ---- queues ---- */

struct js_waiter *js_waiters_take(struct js_waiters *q)
{
    struct js_waiter *w = q->first;
    q->first = w->next;
    q->count--;
    return w;
}

void js_waiters_add(struct js_waiters *q, struct js_waiter *w)
{
    if (q->count >= WAITERS_MAX && q->first->copied)
        js_waiter_free(js_waiters_take(q));
    QUEUE_APPEND(q, w, next);
    q->count++;
}

void js_waiters_drop(struct js_waiters *q)
{
    while (q->first != NULL) {
        struct js_waiter *w = js_waiters_take(q);
        w->elsewhere = true;
        js_waiter_return(w);
    }
}
