#include "jetstream/node/handler.h"

#include "jetstream/config/probe.h"
#include "jetstream/node/accounts.h"
#include "jetstream/node/clustered/clustered_converge.h"
#include "jetstream/node/clustered/clustered_deleted.h"
#include "jetstream/node/clustered/clustered_handover.h"
#include "jetstream/node/clustered/clustered_marks.h"
#include "jetstream/node/clustered/clustered_reopen.h"
#include "jetstream/node/clustered/clustered_reply.h"
#include "jetstream/node/clustered/clustered_restored.h"
#include "jetstream/node/clustered/clustered_run.h"
#include "jetstream/node/clustered/clustered_usage.h"

static void delete_direct_consumers(struct js_account *a, slice stream)
{
    const struct catalog_stream *s = catalog_find_stream(a->node->meta, a->account->name, stream);

    if (s == NULL || names_get(&a->streams, stream) == NULL)
        return;
    for (size_t i = s->consumers.count; i-- > 0;) {
        struct catalog_consumer *c = s->consumers.items[i].value;
        if (!catalog_must_delete_consumer_on_stepdown(c))
            continue;
        bool deleted = js_delete_local_consumer(a, c, JS_REMOVAL_REQUESTED);
        log_limited_key(a->node->options.log, LOG_WRN, a->account->name,
                        "JetStream %s a direct consumer of '%.*s > %.*s', which this server no longer leads",
                        deleted ? "deletes" : "has no memory to delete", LOG_SLICE(a->account->name),
                        LOG_SLICE(stream));
    }
}

/* Returns true while the server is starting or in lame duck mode. It then refuses clients, so their absence
 * does not show that a consumer is inactive. */
static bool refuses_clients(const struct js_node *n)
{
    return n->ready != NULL || atomic_load(&n->lame_duck);
}

/* Deletes an inactive consumer. In a cluster the deletion goes through the meta leader, unless the consumer
 * is a direct one. */
static void expire(struct js_account *a, slice stream, slice consumer, int64_t created)
{
    const struct catalog_stream *s = catalog_find_stream(a->node->meta, a->account->name, stream);
    struct catalog_consumer *c = s == NULL ? NULL : catalog_consumer(s, consumer);
    if (c == NULL || c->created != created || names_get(&a->streams, stream) == NULL ||
        (refuses_clients(a->node) && !consumer_is_probe(&c->config)))
        return;
    if (a->node->cluster != NULL && !c->config.direct)
        js_clustered_delete_consumer(a->node->clustered, a->account->name, stream, c->name, c->created);
    else /* After an allocation failure the consumer reports its inactivity again. */
        (void)js_delete_local_consumer(a, c, JS_REMOVAL_INACTIVE);
}

static void complete(struct js_waiter *w)
{
    if (w != NULL && w->node->clustered != NULL)
        js_clustered_complete(w->node->clustered, w);
    else if (w != NULL)
        js_waiter_complete(w);
}

static const struct js_report *report_of(struct js_event *e)
{
    return e->kind < JS_EVENT_REQUEST_RELEASED ? CONTAINER_OF(e, struct js_report, event) : NULL;
}

void js_node_on_event(struct js_event *e)
{
    JS_ASSERT_API_LOOP(e->node);
    struct js_clustered *c = e->node->clustered;
    const struct js_report *r = report_of(e);
    switch (e->kind) {
    case JS_EVENT_CONSUMER_INACTIVE:
        expire(r->account, r->stream, r->consumer, r->number);
        return;
    case JS_EVENT_LEAD_LOST:
        delete_direct_consumers(r->account, r->stream);
        return;
    case JS_EVENT_DIVERGED:
        js_reopen_reset(r);
        return;
    case JS_EVENT_WRITE_FAILED:
    case JS_EVENT_RECOVERED:
        js_reopen_schedule(r->account, r->stream, r->identity, e->kind == JS_EVENT_WRITE_FAILED);
        return;
    case JS_EVENT_MEMBERS_DIFFER:
        js_converge_request(r->account, r->stream, r->consumer);
        return;
    case JS_EVENT_SIZE_CHANGED:
        js_clustered_report_usage(c, r->account, r->stream);
        return;
    case JS_EVENT_NEEDS_BARRIER:
        js_marks_propose_barrier(c);
        return;
    case JS_EVENT_UNRESTORED:
        js_clustered_keep_unrestored_offline(r->account, r->stream, r->number);
        return;
    case JS_EVENT_REQUEST_RELEASED:
        js_clustered_repeat(c, CONTAINER_OF(e, struct js_released_request, event));
        return;
    case JS_EVENT_RESULT:
        complete(CONTAINER_OF(e, struct js_waiter, result));
        return;
    case JS_EVENT_GOAL_ENDED:
        complete(js_goal_finish(CONTAINER_OF(e, struct js_goal, ended)));
        return;
    case JS_EVENT_ITEMS_REMAIN:
        if (c != NULL)
            js_deleted_query(c);
        return;
    case JS_EVENT_EXCLUSION_CHANGED:
        js_accounts_apply_config(e->node);
    }
}
