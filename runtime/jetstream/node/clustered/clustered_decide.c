#include "jetstream/node/clustered/clustered_decide.h"

#include "delivery/client_info.h"
#include "jetstream/assignments/group_builder.h"
#include "jetstream/node/clustered/clustered_adopt.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_backup.h"
#include "jetstream/node/clustered/clustered_begin.h"
#include "jetstream/node/clustered/clustered_converge.h"
#include "jetstream/node/clustered/clustered_deferred.h"
#include "jetstream/node/clustered/clustered_deleted.h"
#include "jetstream/node/clustered/clustered_holder.h"
#include "jetstream/node/clustered/clustered_leaving.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_query.h"
#include "jetstream/node/clustered/clustered_reply.h"
#include "jetstream/node/clustered/clustered_run.h"
#include "jetstream/node/clustered/clustered_sizes.h"
#include "jetstream/node/clustered/clustered_system.h"
#include "jetstream/node/requests/requests.h"

static void complete_task(const struct js_clustered *c, struct js_task *t, const struct js_task_result *a)
{
    js_api_done(t, a, js_node_wall(c->node));
}

/* The stream's state comes from the backup, and that in the request only guides the placement. The API has
 * reserved the name with a hidden stream, which only the server that receives the backup would reveal. That
 * server hides its own entry when it applies the assignment. */
static bool propose_restore(struct js_clustered *c, const struct js_task *t, const struct meta_request *ask,
                            struct js_failure *f)
{
    js_sizes_note(c, js_stream_key(t->account, t->stream_config.name), t->restore.bytes);
    if (!meta_lead_create_stream(c->lead, ask, &t->stream_config, SLICE_LIT(CLUSTERED_NO_STATE), f))
        return false;
    struct catalog_stream *reserved = catalog_find_stream(c->node->meta, t->account, t->stream_config.name);
    if (reserved != NULL)
        reserved->hidden = false;
    return true;
}

/* Has the meta leader propose the change that the task requests. Returns false with the failure in `f`. */
static bool decide(struct js_clustered *c, const struct js_task *t, const struct meta_request *ask,
                   struct js_failure *f)
{
    struct meta_lead *l = c->lead;
    struct meta_request silent = *ask;
    silent.reply = SLICE_EMPTY;
    switch (t->kind) {
    case JS_STREAM_CREATE:
        return meta_lead_create_stream(l, ask, &t->stream_config, SLICE_EMPTY, f);
    case JS_STREAM_UPDATE:
        return meta_lead_update_stream(l, ask, &t->stream_config, f);
    case JS_STREAM_DELETE:
        return meta_lead_delete_stream(l, ask, t->stream, f);
    case JS_CONSUMER_CREATE:
    case JS_CONSUMER_UPDATE:
        return meta_lead_put_consumer(l, ask, t->stream, t->consumer, &t->consumer_config, f);
    case JS_CONSUMER_PAUSE: /* The meta leader replies itself. */
        return meta_lead_put_consumer(l, &silent, t->stream, t->consumer, &t->consumer_config, f);
    case JS_CONSUMER_DELETE:
        return meta_lead_delete_consumer(l, ask, t->stream, t->consumer, f);
    case JS_REPLACE_PEER:
        return meta_lead_replace_peer(l, &silent, t->stream, t->consumer, t->replace.peer, t->replace.wait,
                                      f);
    case JS_MOVE:
        return meta_lead_move_stream(
            l, ask, t->stream,
            &(struct meta_move){t->move.server, t->move.cluster, t->move.domain, t->move.tags}, f);
    case JS_STREAM_RESTORE:
        return propose_restore(c, t, ask, f);
    case JS_CANCEL_MOVE:
        return meta_lead_cancel_move(l, ask, t->stream, f);
    case JS_STREAM_INFO:
    case JS_STREAM_PURGE:
    case JS_STREAM_SNAPSHOT:
    case JS_MSG_GET:
    case JS_MSG_DELETE:
    case JS_CONSUMER_INFO:
    case JS_CONSUMER_UNPIN:
    case JS_CONSUMER_REFUSE:
    case JS_ACCOUNT_PURGE:
    case JS_BEGIN_AGAIN:
    case JS_STEP_DOWN:
    case JS_SERVER_REMOVE:
        break;
    }
    return js_fail_text(f, JS_ERR_STREAM_GENERAL, "task %d is not one for the meta leader", (int)t->kind);
}

/* Rewrites an operator's move or cancel request for another account as that account's own request, because
 * the stream's servers reply to it in that form. */
static void rewrite_for_account(const struct js_task *t, struct client_info *client, struct meta_request *ask,
                                struct codec_out *subject)
{
    client->account = t->account;
    client->service = SLICE_EMPTY;
    codec_out_put(subject, t->kind == JS_MOVE ? SLICE_LIT("$JS.API.STREAM.UPDATE.")
                                              : SLICE_LIT("$JS.API.STREAM.CANCEL_MOVE."));
    codec_out_put(subject, t->stream);
    ask->subject = codec_out_ok(subject) ? codec_out_slice(subject) : SLICE_EMPTY;
}

/* Returns whether the server applies new assignments. One whose disk has failed may not. */
static bool follows_meta(const struct js_clustered *c, slice id)
{
    const struct raft *meta = raft_node_raft(raft_group_node(js_cluster_meta(c->node->cluster)));
    const struct js_peer *peer = js_clustered_peer(c, id);
    struct raft_peer_status p;
    for (size_t i = 0; js_peer_has_failed(peer) && raft_peer_at(meta, i, &p); i++) {
        if (p.id == peer->id && !p.caught_up)
            return false;
    }
    return peer != NULL && peer->online;
}

/* Returns true if no server of the stream, or of the consumer to be deleted, is online and applies
 * assignments. None of them would reply. */
static bool is_offline(struct js_clustered *c, const struct js_task *t)
{
    slice stream = t->kind == JS_STREAM_CREATE ? t->stream_config.name : t->stream;
    const struct asset_stream *s = meta_engine_stream(meta_lead_table(c->lead), t->account, stream);
    const struct consumer_assignment *a =
        s == NULL || t->kind != JS_CONSUMER_DELETE ? NULL : meta_engine_consumer(s, t->consumer);
    const struct asset_group *g = s == NULL ? NULL : a != NULL ? &a->group : &s->now->group;
    for (size_t i = 0; g != NULL && i < g->peers.count; i++) {
        if (follows_meta(c, g->peers.items[i]))
            return false;
    }
    return g != NULL;
}

/* Returns true if the task creates a consumer, and a server of its stream has no memory for one. */
static bool lacks_memory_for_consumer(const struct js_clustered *c, const struct js_task *t)
{
    const struct asset_stream *s = t->kind == JS_CONSUMER_CREATE
                                       ? meta_engine_stream(meta_lead_table(c->lead), t->account, t->stream)
                                       : NULL;
    for (size_t i = 0; s != NULL && i < s->now->group.peers.count; i++) {
        if (js_peer_lacks_memory(js_clustered_peer(c, s->now->group.peers.items[i])))
            return true;
    }
    return false;
}

static void propose_change(struct js_clustered *c, struct js_task *t)
{
    uint8_t room[CLIENT_INFO_ROOM];
    /* A request of the system account has no client info, so this cluster is the default. */
    struct client_info client = {.cluster = c->node->options.clustering.name};
    struct js_failure why = {0};
    struct meta_request ask = {&client,
                               t->subject,
                               t->reply,
                               js_node_wall(c->node),
                               t->kind == JS_STREAM_RESTORE ? t->restore.cluster : SLICE_EMPTY,
                               c->api->may_wait_for_room};
    SCOPED_OUT subject = js_out();
    bool removes = t->kind == JS_STREAM_DELETE || t->kind == JS_CONSUMER_DELETE;
    bool creates = t->kind == JS_STREAM_CREATE || t->kind == JS_CONSUMER_CREATE;
    if (c->lead == NULL || (t->client.len > 0 && !client_info_parse(t->client, &client, room))) {
        js_task_end(c->node, t, JS_ERR_CLUSTER_NOT_AVAIL);
        return;
    }
    client.joining = false;
    bool offline = (removes || creates) && is_offline(c, t);
    /* The watchers and ordered consumers of nats.go retry only after error 10023 (insufficient resources). */
    if ((offline && creates) || lacks_memory_for_consumer(c, t)) {
        js_task_end(c->node, t,
                    t->kind == JS_STREAM_CREATE ? JS_ERR_STREAM_OFFLINE : JS_ERR_INSUFFICIENT_RESOURCES);
        return;
    }
    if (t->kind == JS_MOVE || !slice_eq(client_info_owner(&client), t->account))
        rewrite_for_account(t, &client, &ask, &subject);
    bool ok =
        js_adopt_may_delete_consumer(c, t, &why) && js_holder_allows(c, t, &why) && decide(c, t, &ask, &why);
    /* The API has already removed the asset from the catalog, which must be restored. */
    if (removes && (why.error == JS_ERR_INSUFFICIENT_RESOURCES || why.error == JS_ERR_CLUSTER_NOT_AVAIL))
        js_clustered_rebuild_view(c, js_clustered_table(c));
    if (!ok && why.error == JS_ERR_CLUSTER_NO_PEERS && js_clustered_await_servers(c, t))
        return;
    if (!ok && why.error == JS_ERR_INSUFFICIENT_RESOURCES && js_clustered_await_replicas(c, t))
        return;
    if (removes &&
        ((ok && offline) || why.error == JS_ERR_STREAM_NOT_FOUND || why.error == JS_ERR_CONSUMER_NOT_FOUND)) {
        js_clustered_complete_delete(c, t, ok ? JS_OK : why.error);
        return;
    }
    if (ok && (t->kind == JS_CONSUMER_PAUSE || t->kind == JS_REPLACE_PEER))
        js_clustered_confirm(c, t);
    else
        complete_task(c, t, &(struct js_task_result){.elsewhere = ok, .failure = ok ? NULL : &why});
}

/* The reply follows the commit of the deletes. The servers remove the files after that. */
static void purge_account(struct js_clustered *c, struct js_task *t)
{
    const struct client_info client = {.account = t->account};
    const struct meta_request ask = {.client = &client, .now = js_node_wall(c->node)};
    const struct names *streams =
        c->lead == NULL ? NULL : meta_engine_streams(meta_lead_table(c->lead), t->account);
    struct js_failure why = {0};
    for (size_t i = streams == NULL ? 0 : streams->count; i-- > 0 && why.error == JS_OK;) {
        const struct asset_stream *s = streams->items[i].value;
        meta_lead_delete_stream(c->lead, &ask, s->name, &why);
    }
    js_deleted_purge(c, t->account);
    if (why.error != JS_OK)
        complete_task(c, t, &(struct js_task_result){.failure = &why});
    else
        js_clustered_confirm(c, t);
}

static void step_down(struct js_clustered *c, struct js_task *t)
{
    struct js_failure why = {0};
    struct raft_group *meta = js_cluster_meta(c->node->cluster);
    raft_id next;
    bool ok = js_group_choose_successor(c->node->cluster, meta, &t->step_down, &next, &why) &&
              handover_begin(&c->handover, next);
    complete_task(c, t, &(struct js_task_result){.failure = ok ? NULL : &why});
}

static void begin_again(struct js_clustered *c, struct js_task *t)
{
    struct js_failure why = {0};
    bool ok = js_clustered_begin_again(c, t->account, t->stream, &why);
    complete_task(c, t, &(struct js_task_result){.failure = ok ? NULL : &why});
}

/* Returns true if this server can run the task itself. Otherwise the asset's server is queried. List requests
 * always query for an asset with several replicas, to get the leader's info. Sets *lingers if the asset may
 * run elsewhere although this server has it. */
static bool can_run_here(struct js_clustered *c, const struct js_task *t, bool *lingers)
{
    const struct asset_stream *s = meta_engine_stream(c->table, t->account, t->stream);
    const struct asset_consumer *a = s == NULL ? NULL : names_get(&s->consumers, t->consumer);
    a = a != NULL && a->now != NULL ? a : NULL; /* A catch-up may have staged its removal. */
    const struct asset_group *g = s == NULL ? NULL : a != NULL ? &a->now->group : &s->now->group;
    *lingers = g != NULL && group_lingers(g, slice_str(c->self));
    if (g != NULL && (g->peers.count > 1 || *lingers) &&
        (slice_eq_str(t->subject, "$JS.API.STREAM.LIST") ||
         slice_starts(t->subject, SLICE_LIT("$JS.API.CONSUMER.LIST."))))
        return false;
    /* On a failed server, an asset that is not found may run elsewhere. */
    *lingers |= s != NULL && js_clustered_defers(c, s, a);
    return s == NULL || js_clustered_role(c, s, a) != API_ABSENT;
}

static void run_or_query(struct js_clustered *c, struct js_task *t)
{
    struct js_task_extras with = {.restore = NULL};
    struct js_failure why = {0};
    if (t->consumer.len == 0 && !slice_eq_str(t->subject, "$JS.API.STREAM.LIST") &&
        js_clustered_find_abandoned_stream(c, t->account, t->stream) != NULL) {
        js_fail_text(&why, JS_ERR_STREAM_OFFLINE_REASON, "%s", JS_ABANDONED_TEXT);
        complete_task(c, t, &(struct js_task_result){.failure = &why});
        return;
    }
    if (can_run_here(c, t, &with.lingers) || t->kind == JS_STEP_DOWN)
        js_clustered_start_task(c, t, &with);
    else if ((t->kind == JS_STREAM_INFO || t->kind == JS_CONSUMER_INFO) &&
             !slice_starts(t->subject, SLICE_LIT("$JS.API.STREAM.INFO.")))
        js_clustered_query(c, t);
    /* A query to another server yields only an entry for a list request. The asset's leader has received this
     * request too, and replies to it. */
    else
        complete_task(c, t, &(struct js_task_result){.elsewhere = true});
}

void js_clustered_task(void *node, struct js_task *t)
{
    struct js_node *n = node;
    struct js_clustered *c = n->clustered;
    JS_ASSERT_API_LOOP(n);
    switch (t->kind) {
    case JS_CONSUMER_CREATE:
    case JS_CONSUMER_UPDATE:
        /* A direct consumer gets no assignment, and runs on this server only. */
        if (t->consumer_config.direct) {
            struct hosted_stream *h = js_node_hosted(n, t->account, t->stream);
            if (h != NULL && atomic_load(&h->role.hands_over) && !hosted_stream_leads(h))
                js_task_end(n, t, JS_ERR_CLUSTER_NOT_AVAIL);
            else
                js_clustered_start_task(c, t, &(struct js_task_extras){.restore = NULL});
            return;
        }
        propose_change(c, t);
        return;
    case JS_STREAM_CREATE:
    case JS_STREAM_UPDATE:
    case JS_STREAM_DELETE:
    case JS_CONSUMER_DELETE:
    case JS_CONSUMER_PAUSE:
    case JS_REPLACE_PEER:
    case JS_CANCEL_MOVE:
    case JS_MOVE:
    case JS_STREAM_RESTORE:
        propose_change(c, t);
        return;
    case JS_ACCOUNT_PURGE:
        purge_account(c, t);
        return;
    case JS_STEP_DOWN:
        if (t->stream.len > 0)
            run_or_query(c, t);
        else
            step_down(c, t);
        return;
    case JS_BEGIN_AGAIN:
        begin_again(c, t);
        return;
    case JS_SERVER_REMOVE:
        js_clustered_remove_server(c, t);
        return;
    case JS_STREAM_SNAPSHOT:
        js_clustered_backup(c, t);
        return;
    case JS_STREAM_INFO:
    case JS_STREAM_PURGE:
    case JS_MSG_GET:
    case JS_MSG_DELETE:
    case JS_CONSUMER_INFO:
    case JS_CONSUMER_UNPIN:
    case JS_CONSUMER_REFUSE:
        run_or_query(c, t);
    }
}

/* ---- reports ---- */

void js_clustered_report(struct js_clustered *c, slice subject, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_failure why = {0};
    int64_t now = js_node_wall(c->node);
    slice what = slice_from(subject, sizeof("$SYS.JSC.") - 1);
    bool ok = true;
    if (js_adopt_receive(c, what, body) || js_deleted_receive(c, what, body) ||
        js_converge_receive(c, what, body) || js_leaving_receive(c, what, body) ||
        js_holder_receive(c, what, body) || js_sizes_receive(c, what, body) || c->lead == NULL)
        return;
    if (slice_eq_str(what, "STREAM.ASSIGNMENT.RECONCILE"))
        ok = meta_lead_reconcile(c->lead, false, body, now, &why);
    else if (slice_eq_str(what, "CONSUMER.ASSIGNMENT.RECONCILE"))
        ok = meta_lead_reconcile(c->lead, true, body, now, &why);
    else if (slice_eq_str(what, "CONSUMER.ASSIGNMENT.CREATE"))
        ok = meta_lead_adopt_consumer(c->lead, body, &why);
    else if (slice_eq_str(what, META_MOVE_REQUEST))
        ok = meta_lead_move_consumer(c->lead, body, &why);
    else if (slice_eq_str(what, "CONSUMER.ASSIGNMENT.DELETE"))
        ok = meta_lead_expire_consumer(c->lead, body, &why);
    else if (slice_eq_str(what, "STREAM.ASSIGNMENT.RESULT") ||
             slice_eq_str(what, "CONSUMER.ASSIGNMENT.RESULT"))
        meta_lead_assignment_failed(c->lead, body, now, js_clustered_reply_after_commit, c);
    if (!ok)
        log_err(c->node->options.log, "JetStream cluster leader: %s", why.text);
}
