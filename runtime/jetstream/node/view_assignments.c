#include "jetstream/node/view_assignments.h"

#include "jetstream/cluster/groups/manager.h"
#include "jetstream/cluster/metagroup/meta_engine.h"
#include "jetstream/config/js_time.h"
#include "jetstream/node/checks.h"
#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/node_state.h"
#include "jetstream/node/view.h"

/* Entry 0 is the stream, and its consumers follow. Returns false for an entry that monitoring does not list:
 * one that is being removed, or the consumer of a mirror or source. */
static bool read_entry(const struct asset_stream *s, size_t entry, struct js_assignment_view *v)
{
    v->name = (struct js_view_name){.account = s->account, .stream = s->name};
    if (s->now == NULL)
        return false;
    if (entry == 0) {
        v->config = s->now->stream;
        v->peers = s->now->group.peers;
        v->created = js_time_ns(s->now->created);
        return true;
    }
    const struct asset_consumer *c = s->consumers.items[entry - 1].value;
    if (c->now == NULL || c->now->config.direct || c->now->config.sourcing)
        return false;
    v->name.consumer = c->name;
    v->config = c->now->consumer;
    v->peers = c->now->group.peers;
    v->created = js_time_ns(c->now->created);
    return true;
}

bool js_view_next_assignment(const struct js_node *n, struct js_assignment_cursor *at,
                             struct js_assignment_view *v)
{
    JS_ASSERT_API_LOOP(n);
    if (n->clustered == NULL || n->clustered->table == NULL)
        return false;
    const struct names *accounts = meta_engine_accounts(n->clustered->table);
    while (at->account < accounts->count) {
        const struct names *streams = meta_engine_streams_of(accounts->items[at->account].value);
        const struct asset_stream *s = at->stream < streams->count ? streams->items[at->stream].value : NULL;
        if (s == NULL)
            *at = (struct js_assignment_cursor){.account = at->account + 1};
        else if (at->entry > s->consumers.count)
            *at = (struct js_assignment_cursor){.account = at->account, .stream = at->stream + 1};
        else if (read_entry(s, at->entry++, v))
            return true;
    }
    return false;
}

size_t js_view_meta_members(const struct js_node *n, raft_id *ids, size_t room)
{
    JS_ASSERT_API_LOOP(n);
    const struct js_cluster *c = js_node_cluster(n);
    const struct raft_group *meta = c == NULL ? NULL : js_cluster_meta(c);
    struct raft_status status;
    size_t count = 0;
    if (meta == NULL)
        return 0;
    js_group_status(meta, &status);
    for (; count < room && count < status.peers.count; count++)
        ids[count] = status.peers.ids[count];
    return count;
}
