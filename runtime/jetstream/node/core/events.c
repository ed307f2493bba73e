#include "jetstream/node/core/events.h"

#include "base/must.h"
#include "jetstream/node/core/node_state.h"

static void deliver(struct net_task *task, struct net_loop *)
{
    struct js_event *e = CONTAINER_OF(task, struct js_event, post);
    e->node->on_event(e);
}

void js_event_post(struct js_node *n, struct js_event *e, enum js_event_kind kind)
{
    assert(kind == JS_EVENT_RESULT || kind == JS_EVENT_GOAL_ENDED);
    *e = (struct js_event){.post.fn = deliver, .node = n, .kind = kind};
    net_post(n->api_loop, &e->post);
}

void js_event_raise(struct js_node *n, enum js_event_kind kind)
{
    JS_ASSERT_API_LOOP(n);
    assert(kind > JS_EVENT_GOAL_ENDED);
    n->on_event(&(struct js_event){.node = n, .kind = kind});
}

static void deliver_report(struct net_task *task, struct net_loop *l)
{
    deliver(task, l);
    free(CONTAINER_OF(task, struct js_report, event.post));
}

void js_report(enum js_event_kind kind, struct js_report report)
{
    struct js_node *n = report.account->node;
    struct js_report *r = must_malloc(sizeof *r + report.stream.len + report.consumer.len);
    assert(kind < JS_EVENT_REQUEST_RELEASED);
    uint8_t *to = (uint8_t *)(r + 1);
    *r = report;
    r->event = (struct js_event){.post.fn = deliver_report, .node = n, .kind = kind};
    r->stream = bytes_keep(&to, report.stream);
    r->consumer = bytes_keep(&to, report.consumer);
    net_post(n->api_loop, &r->event.post);
}

struct copied_request {
    struct js_released_request released;
    struct held_budget budget;
    struct held_request *copy;
};

static void deliver_request(struct net_task *task, struct net_loop *l)
{
    struct copied_request *c = CONTAINER_OF(task, struct copied_request, released.event.post);
    deliver(task, l);
    held_free(c->copy);
    free(c);
}

void js_report_request(const struct js_shard *s, const struct internal_msg *m, enum request_stage stage)
{
    struct js_node *n = s->node;
    struct js_released_request released = {
        {.post.fn = deliver_request, .node = n, .kind = JS_EVENT_REQUEST_RELEASED}, stage, m};
    if (s == n->api_shard) {
        n->on_event(&released.event);
        return;
    }
    if (s->stopped)
        return;
    struct copied_request *c = must_malloc(sizeof *c);
    *c = (struct copied_request){.released = released};
    c->copy = held_new(&c->budget, HELD_HANDOVER, sizeof *c->copy, m);
    if (c->copy == NULL) {
        free(c);
        return;
    }
    c->released.msg = &c->copy->msg;
    net_post(n->api_loop, &c->released.event.post);
}
