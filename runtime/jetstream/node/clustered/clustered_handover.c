/* Connects the meta group with its handover (handover/handover.h), and serves the API requests that any
 * handover has held. */
#include "jetstream/node/clustered/clustered_handover.h"

#include "base/must.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_query.h"
#include "jetstream/node/clustered/clustered_system.h"
#include "jetstream/node/control/control.h"

static struct raft_group *group_of(void *ctx)
{
    return js_cluster_meta(((struct js_clustered *)ctx)->node->cluster);
}

static bool leads_meta_group(void *ctx)
{
    return ((struct js_clustered *)ctx)->lead != NULL;
}

/* Returns whether all proposals are committed, and no held task or server removal is pending. */
static bool is_drained(void *ctx)
{
    const struct js_clustered *c = ctx;
    return c->log->committed == c->log->proposed && c->deferred == NULL && c->removal->task == NULL;
}

static bool serve_handed_over_request(void *ctx, const struct internal_msg *m)
{
    js_clustered_request(ctx, m, REQUEST_HANDED_OVER);
    return true;
}

/* Does nothing, because the meta group's subscriptions do not depend on its role. */
static void changed(void *)
{
}

static void refuse_overdue_request(void *ctx, const struct internal_msg *m)
{
    js_clustered_request(ctx, m, REQUEST_OVERDUE);
}

const struct handover_ops js_clustered_handover_ops = {
    group_of, leads_meta_group, is_drained, serve_handed_over_request, refuse_overdue_request, changed, true};

/* ---- requests that wait for a leader ---- */

void js_clustered_repeat(struct js_clustered *c, const struct js_released_request *r)
{
    struct internal_msg m = *r->msg;
    m.tag = 0;
    if (c->ended)
        return;
    if (!slice_starts(m.subject, SLICE_LIT("$JSC.")))
        js_clustered_request(c, &m, r->stage);
    /* An overdue query gets no reply, because the list request behind it has its own timeout. */
    else if (r->stage != REQUEST_OVERDUE)
        js_clustered_on_query(c, &m, slice_starts(m.subject, SLICE_LIT("$JSC.CI.")));
}

struct posted_request {
    struct net_task post; /* Must be the first member. */
    struct hosted_stream *stream;
    struct held_budget budget;
    struct held_request *request;
};

/* [stream's loop] Makes a posted request wait for the stream's leader, and frees the posted copy. */
static void run_await(struct net_task *task, struct net_loop *)
{
    struct posted_request *p = (struct posted_request *)task;
    struct hosted_stream *h = p->stream;
    if (!h->shard->stopped && hosted_stream_defer(h, task))
        return;
    if (!h->shard->stopped && replica_group(h) != NULL)
        group_member_await_leader(replica_member(h), &p->request->msg);
    held_free(p->request);
    free(p);
}

void js_clustered_await_stream_leader(struct hosted_stream *h, const struct internal_msg *m)
{
    struct posted_request *p = must_malloc(sizeof *p);
    *p = (struct posted_request){.post.fn = run_await, .stream = h};
    p->request = held_new(&p->budget, HELD_HANDOVER, sizeof *p->request, m);
    if (p->request != NULL)
        net_post(h->shard->loop, &p->post);
    else
        free(p);
}
