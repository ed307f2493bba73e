#include "jetstream/node/clustered/clustered_begin.h"

#include "base/log_fields.h"
#include "jetstream/assignments/group_builder.h"
#include "jetstream/node/clustered/clustered_holder.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_run.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/clustered/copy_evidence.h"
#include "jetstream/node/hosted/hosted_stream.h"

static bool awaits_volume(const struct js_clustered *c, const struct asset_stream *s)
{
    const struct hosted_stream *h = js_node_hosted(c->node, s->account, s->name);
    if (s->stopped != NULL || !asset_group_has(&s->now->group, slice_str(c->self)))
        return false;
    if (h != NULL && atomic_load(&h->role.awaits_copy))
        return atomic_load(&h->role.leader) == 0;
    const struct copy_verdict v = js_copy_status(c, s->account, s->now);
    return v.reason == COPY_MISSING || v.reason == COPY_OUTDATED;
}

static bool has_removed_server(const struct js_clustered *c, const struct asset_group *g)
{
    const struct raft_status meta = js_group_state(js_cluster_meta(c->node->cluster));
    for (size_t i = 0; i < g->peers.count; i++) {
        slice id = g->peers.items[i];
        if (id.len == sizeof(raft_id) && !js_group_has_member(&meta, raft_id_of((const char *)id.ptr)))
            return true;
    }
    return false;
}

const struct asset_stream *js_clustered_find_abandoned_stream(const struct js_clustered *c, slice account,
                                                              slice stream)
{
    const struct asset_stream *s =
        c->lead == NULL ? NULL : meta_engine_stream(js_clustered_table(c), account, stream);
    return s != NULL && s->stopped == NULL && has_removed_server(c, &s->now->group) &&
                   meta_lead_stream_awaits_removed_server(c->lead, s->now)
               ? s
               : NULL;
}

static bool recreate_stream_empty(struct js_clustered *c, const struct asset_stream *s,
                                  struct js_failure *why)
{
    if (!meta_lead_recreate_stream_empty(c->lead, s->now, js_node_wall(c->node), why))
        return false;
    log_about(
        c->node->options.log, LOG_WRN, log_stream(s->account, s->name),
        "JetStream stream '%.*s > %.*s' begins again without its removed server, as a client has requested",
        LOG_SLICE(s->account), LOG_SLICE(s->name));
    return true;
}

bool js_clustered_begin_again(struct js_clustered *c, slice account, slice stream, struct js_failure *why)
{
    JS_ASSERT_API_LOOP(c->node);
    if (!js_stored_is_reviewed(c) || c->staging || c->failed)
        return js_fail(why, JS_ERR_CLUSTER_NOT_AVAIL);
    const struct asset_stream *s = js_clustered_find_abandoned_stream(c, account, stream);
    if (s != NULL)
        return recreate_stream_empty(c, s, why);
    s = meta_engine_stream(c->table, account, stream);
    if (s == NULL)
        return js_fail(why, JS_ERR_STREAM_NOT_FOUND);
    if (!awaits_volume(c, s))
        return js_holder_accepts_loss(c, s->now) || /* The client has repeated its request. */
               js_fail_text(why, JS_ERR_STREAM_GENERAL, "%s", "stream does not wait for a lost volume");
    js_holder_confirm_loss(c, s->now);
    log_about(c->node->options.log, LOG_WRN, log_stream(account, stream),
              "JetStream stream '%.*s > %.*s' begins again on this volume, as a client has requested",
              LOG_SLICE(account), LOG_SLICE(stream));
    js_clustered_run_again(c, s);
    return true;
}
