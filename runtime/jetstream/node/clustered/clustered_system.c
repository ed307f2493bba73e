#include "jetstream/node/clustered/clustered_system.h"

#include "delivery/event.h"
#include "jetstream/config/fields.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_leaving.h"
#include "jetstream/node/clustered/clustered_run.h"

/* ---- removal and evacuation of a server ---- */

static raft_id find_requested_member(struct js_clustered *c, const struct js_replace_request *r)
{
    const struct raft_status s = js_group_state(js_cluster_meta(c->node->cluster));
    /* An id is the hash of the name, so a dead server is found even if this leader has never met it. */
    raft_id id = r->id.len == 0   ? js_peer_id(r->peer)
                 : r->id.len == 8 ? raft_id_of((const char *)r->id.ptr)
                                  : 0;
    return js_group_has_member(&s, id) ? id : 0;
}

static void complete_task(struct js_clustered *c, struct js_task *t, const struct js_failure *why)
{
    js_api_done(t, &(struct js_task_result){.failure = why->error == JS_OK ? NULL : why},
                js_node_wall(c->node));
}

/* Moves the server's streams to other servers, as far as placement allows, and completes the task. The server
 * stays in the meta group. */
static void evacuate(struct js_clustered *c, struct js_task *t, raft_id id)
{
    struct js_failure why = {0};
    char text[9];
    raft_id_text(id, text);
    if (c->lead == NULL)
        js_fail(&why, JS_ERR_CLUSTER_NOT_AVAIL);
    else if (id == 0)
        js_fail(&why, JS_ERR_CLUSTER_SERVER_NOT_MEMBER);
    else if (meta_lead_leave_server(c->lead, slice_str(text), true, js_node_wall(c->node), &why))
        js_leaving_note_evacuation(c, js_node_peer(c->node, id));
    complete_task(c, t, &why);
}

static bool removal_keeps_replicas(struct js_clustered *c, raft_id id, bool wait, struct js_failure *why)
{
    char text[9];
    raft_id_text(id, text);
    return c->lead == NULL ? js_fail(why, JS_ERR_CLUSTER_NOT_AVAIL)
                           : meta_lead_check_leave(c->lead, slice_str(text), wait, why);
}

bool js_clustered_member_responds(struct js_clustered *c, raft_id id)
{
    struct raft_group *meta = js_cluster_meta(c->node->cluster);
    struct raft_peer_status p;
    if (id == js_cluster_self(c->node->cluster))
        return true;
    for (size_t i = 0; raft_peer_at(raft_node_raft(raft_group_node(meta)), i, &p); i++) {
        if (p.id == id)
            return js_clustered_is_online(c, slice_make(&id, sizeof id)) &&
                   raft_group_now(meta) - p.last_heard < 3 * RAFT_BEAT;
    }
    return false;
}

void js_clustered_remove_server(struct js_clustered *c, struct js_task *t)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_failure why = {0};
    raft_id id = find_requested_member(c, &t->replace);
    bool loses_copies = id != 0 && !removal_keeps_replicas(c, id, t->replace.wait, &why);
    /* If the server has a stream's only replica and still responds, refuse, because it can be evacuated
     * first. A dead server is removed, and such streams go offline. */
    bool can_evacuate =
        !t->replace.wait && !t->replace.gives_up_copies && js_clustered_member_responds(c, id);
    if (loses_copies && (t->replace.keep_copies || can_evacuate)) {
        complete_task(c, t, &why);
        return;
    }
    if (loses_copies && c->lead != NULL)
        log_wrn(c->node->options.log, "JetStream %s: %s",
                t->replace.wait              ? "evacuates a server in part"
                : t->replace.gives_up_copies ? "was asked to give up copies with a server"
                                             : "removes a server, whose file streams then stay offline",
                why.text);
    why = (struct js_failure){0};
    if (t->replace.wait) {
        evacuate(c, t, id);
        return;
    }
    if (c->removal->task != NULL)
        js_fail(&why, JS_ERR_CLUSTER_SERVER_MEMBER_CHANGE_INFLIGHT);
    else if (id == 0)
        js_fail(&why, JS_ERR_CLUSTER_SERVER_NOT_MEMBER);
    if (why.error == JS_OK) {
        c->removal->task = t;
        c->removal->server = id;
        enum raft_rc rc = js_group_event(js_cluster_meta(c->node->cluster),
                                         (struct raft_event){.type = RAFT_EV_REMOVE_PEER, .peer = id});
        if (rc == RAFT_OK)
            return;
        c->removal->task = NULL;
        if (rc == RAFT_CHANGE_IN_PROGRESS)
            js_fail(&why, JS_ERR_CLUSTER_SERVER_MEMBER_CHANGE_INFLIGHT);
        else
            js_fail_text(&why, JS_ERR_RAFT_GENERAL, "%s", raft_rc_text(rc));
    }
    complete_task(c, t, &why);
}

static bool is_member(const struct js_clustered *c)
{
    const struct raft_status s = js_group_state(js_cluster_meta(c->node->cluster));
    return js_group_has_member(&s, js_cluster_self(c->node->cluster));
}

/* Closes this server's streams, unless it has been admitted again since its removal. A meta leader that has
 * forgotten the removal adds any server that responds to it. So a server that was removed while it was active
 * stops responding, and only a restart by an operator brings it back. */
static void disable_after_removal(struct js_clustered *c, bool was_current)
{
    if (c->expelled || is_member(c))
        return;
    log_err(c->node->options.log, "JetStream being DISABLED, our server was removed from the cluster");
    js_advise_server(c->node->api_shard, SLICE_LIT("$JS.EVENT.ADVISORY.SERVER.REMOVED"),
                     "io.nats.jetstream.advisory.v1.server_removed", NULL, NULL);
    c->expelled = true;
    log_wrn(c->node->options.log, "JetStream stays disabled: " JS_REJOIN_TEXT);
    if (was_current)
        js_group_notify(js_cluster_meta(c->node->cluster), (struct raft_event){.type = RAFT_EV_NETWORK});
    js_event_raise(c->node, JS_EVENT_EXCLUSION_CHANGED);
}

void js_clustered_exclusion_changed(void *clustered)
{
    struct js_clustered *c = clustered;
    js_event_raise(c->node, JS_EVENT_EXCLUSION_CHANGED);
    if (c->settled)
        js_clustered_rebuild_view(c, c->table);
}

void js_clustered_note_old_name(struct js_clustered *c, slice name)
{
    bool counts = find_requested_member(c, &(struct js_replace_request){.peer = name}) != 0;
    enum store_rc rc = owner_note_old_name(&c->node->root, counts ? name : SLICE_EMPTY);
    if (rc != STORE_OK)
        log_wrn(c->node->options.log, "JetStream could not note a server's rename: %s", store_rc_text(rc));
    if (counts)
        log_wrn(
            c->node->options.log,
            "JetStream counts \"%.*s\", the old name of a renamed server, toward its quorums. Remove it with "
            "`midge cluster remove` before you stop another server",
            LOG_SLICE(name));
}

void js_clustered_members_changed(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    char old[JS_NAME_MAX + 1];
    if (owner_old_name(&c->node->root, old).len > 0)
        js_clustered_note_old_name(c, slice_str(old));
    if (!c->expelled || !is_member(c))
        return;
    log_inf(c->node->options.log, "JetStream is enabled again, our server was admitted to the cluster");
    c->expelled = false;
    js_clustered_exclusion_changed(c);
}

void js_clustered_server_removed(struct js_clustered *c, raft_id id, bool was_current)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_failure why = {0};
    struct js_task *t = c->removal->task;
    if (id == js_cluster_self(c->node->cluster))
        disable_after_removal(c, was_current);
    if (id != 0 && c->lead != NULL) {
        char text[9];
        raft_id_text(id, text);
        bool gives_up = t != NULL && id == c->removal->server && t->replace.gives_up_copies;
        int64_t now = js_node_wall(c->node);
        if (gives_up ? !meta_lead_abandon_server_data(c->lead, slice_str(text), now, &why)
                     : !meta_lead_leave_server(c->lead, slice_str(text), false, now, &why))
            log_err(c->node->options.log, "JetStream cluster leader: %s", why.text);
        why.error = JS_OK;
    }
    if (t == NULL || (id != 0 && id != c->removal->server))
        return;
    c->removal->task = NULL;
    if (id == 0) /* This server has lost the leadership, so the outcome of the removal is unknown. */
        js_fail(&why, JS_ERR_CLUSTER_NOT_AVAIL);
    complete_task(c, t, &why);
}

/* ---- rescue of a cluster that has lost its quorum ---- */

struct rescue_body {
    void *memory;
    int64_t quorum_needed;
};
static const struct codec_json_field rescue_rows[] = {
    FIELD_AS(struct rescue_body, quorum_needed, CODEC_JSON_T_INT, KEEP, "int")};
static const struct codec_json_table rescue_table =
    CODEC_JSON_TABLE("server.JSApiMetaRescueRequest", struct rescue_body, rescue_rows);

struct quorums {
    int64_t before, now;
};

static void put_quorums(struct codec_json_writer *w, const void *ctx)
{
    const struct quorums *q = ctx;
    if (q->before > 0)
        codec_json_put_int(w, "prev_quorum", q->before);
    if (q->now > 0)
        codec_json_put_int(w, "new_quorum", q->now);
}

/* Lowers the meta group's quorum. Returns false and sets *why if the request is refused. */
static bool rescue(struct js_clustered *c, const struct internal_msg *l, struct quorums *q,
                   struct js_failure *why)
{
    struct raft_group *g = js_cluster_meta(c->node->cluster);
    struct rescue_body b = {.quorum_needed = 0};
    if (js_api_level_too_high(l->hdr))
        return js_fail(why, JS_ERR_REQUIRED_API_LEVEL);
    if (js_body_is_empty(l->data))
        return js_fail(why, JS_ERR_BAD_REQUEST);
    if (!js_document_read(&rescue_table, &b, l->data, true, why))
        return false;
    const struct raft_status s = js_group_state(g);
    uint64_t quorum = b.quorum_needed > 0 ? (uint64_t)b.quorum_needed : 0;
    js_document_free(&rescue_table, &b);
    enum raft_rc rc = js_group_event(g, (struct raft_event){.type = RAFT_EV_RESCUE, .index = quorum});
    if (rc != RAFT_OK)
        return js_fail_text(why, JS_ERR_CLUSTER_RESCUE, "%s", raft_rc_text(rc));
    *q = (struct quorums){s.quorum, js_group_state(g).quorum};
    log_wrn(c->node->options.log, "Unsafe quorum rescue applied, quorum lowered %lld -> %lld for 5m0s",
            (long long)q->before, (long long)q->now);
    return true;
}

void js_clustered_rescue(struct js_clustered *c, const struct internal_msg *l)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_failure why = {0};
    struct quorums q = {0};
    if (js_cluster_meta(c->node->cluster) == NULL)
        return;
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    bool ok = rescue(c, l, &q, &why);
    codec_json_object(&w);
    codec_json_put_string(&w, "type", SLICE_LIT("io.nats.jetstream.api.v1.meta_rescue_response"));
    if (!ok) {
        codec_json_key(&w, SLICE_LIT("error"));
        js_failure_write(&w, &why);
    }
    js_put_server(c->node, &w);
    put_quorums(&w, &q);
    codec_json_object_end(&w);
    if (ok)
        js_advise_server(c->node->api_shard, SLICE_LIT("$JS.EVENT.ADVISORY.SERVER.META_RESCUE"),
                         "io.nats.jetstream.advisory.v1.meta_rescue", put_quorums, &q);
    if (l->reply.len > 0)
        js_clustered_publish(c, l->reply, SLICE_EMPTY, codec_out_slice(&out));
}
