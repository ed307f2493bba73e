#include "delivery/event.h"
#include "jetstream/config/fields.h"
#include "jetstream/node/clustered/clustered.h"

/* ---- a server that goes for good ---- */

static raft_id find(struct js_clustered *c, const struct js_replace_request *r)
{
    const struct raft_status s = js_group_state(js_cluster_meta(c->node->cluster));
    for (uint32_t i = 0; i < s.peers.count; i++) {
        bool by_id = r->id.len == 8 && raft_id_of((const char *)r->id.ptr) == s.peers.ids[i];
        /* An id is the hash of the name, so a dead server is found even if this leader has never met it. */
        if (r->id.len > 0 ? by_id : js_peer_id(r->peer) == s.peers.ids[i])
            return s.peers.ids[i];
    }
    return 0;
}

static void answer(struct js_clustered *c, struct js_task *t, const struct js_failure *why)
{
    js_api_done(t, &(struct js_task_result){.failure = why->error == JS_OK ? NULL : why},
                js_node_wall(c->node));
}

/* Its streams go elsewhere as far as there are places, and it stays. */
static void evacuate(struct js_clustered *c, struct js_task *t, raft_id id)
{
    struct js_failure why = {0};
    char text[9];
    raft_id_text(id, text);
    if (c->lead == NULL)
        js_fail(&why, JS_ERR_CLUSTER_NOT_AVAIL);
    else if (id == 0)
        js_fail(&why, JS_ERR_CLUSTER_SERVER_NOT_MEMBER);
    else
        meta_lead_leave_server(c->lead, slice_str(text), true, js_node_wall(c->node), &why);
    answer(c, t, &why);
}

/* Answered when it is committed. */
void js_clustered_remove_server(struct js_clustered *c, struct js_task *t)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_failure why = {0};
    raft_id id = find(c, &t->replace);
    if (t->replace.wait) {
        evacuate(c, t, id);
        return;
    }
    if (c->removal != NULL)
        js_fail(&why, JS_ERR_CLUSTER_SERVER_MEMBER_CHANGE_INFLIGHT);
    else if (id == 0)
        js_fail(&why, JS_ERR_CLUSTER_SERVER_NOT_MEMBER);
    if (why.error == JS_OK) {
        c->removal = t;
        c->removed = id;
        enum raft_rc rc = js_group_event(js_cluster_meta(c->node->cluster),
                                         (struct raft_event){.type = RAFT_EV_REMOVE_PEER, .peer = id});
        if (rc == RAFT_OK)
            return;
        c->removal = NULL;
        if (rc == RAFT_CHANGE_IN_PROGRESS)
            js_fail(&why, JS_ERR_CLUSTER_SERVER_MEMBER_CHANGE_INFLIGHT);
        else
            js_fail_text(&why, JS_ERR_RAFT_GENERAL, "%s", raft_rc_text(rc));
    }
    answer(c, t, &why);
}

static void advise_removal(const struct js_clustered *c)
{
    const slice subject = SLICE_LIT("$JS.EVENT.ADVISORY.SERVER.REMOVED");
    const struct js_node_options *o = &c->node->options;
    const struct js_peer *self = js_node_peer(c->node, js_cluster_self(c->node->cluster));
    struct delivery *d = c->node->api_shard->delivery;
    if (!event_is_wanted(d, c->system, subject))
        return;
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    event_put_head(d, &w, "io.nats.jetstream.advisory.v1.server_removed");
    codec_json_put_string(&w, "server", o->server);
    codec_json_put_string(&w, "server_id", self == NULL ? SLICE_EMPTY : self->server_id);
    codec_json_put_string(&w, "cluster", o->clustering.name);
    if (o->domain.len > 0)
        codec_json_put_string(&w, "domain", o->domain);
    codec_json_object_end(&w);
    event_send(d, c->system, subject, &out);
    free(out.ptr);
}

static bool is_member(const struct js_clustered *c)
{
    const struct raft_status s = js_group_state(js_cluster_meta(c->node->cluster));
    return js_group_has_member(&s, js_cluster_self(c->node->cluster));
}

/* Closes this server's streams, unless it has been admitted again since its removal. */
static void leave(struct js_clustered *c)
{
    if (c->expelled || is_member(c))
        return;
    log_err(c->node->options.log, "JetStream being DISABLED, our server was removed from the cluster");
    advise_removal(c);
    c->expelled = true;
    js_accounts_apply_config(c->node);
}

void js_clustered_members_changed(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    if (!c->expelled || !is_member(c))
        return;
    log_inf(c->node->options.log, "JetStream is enabled again, our server was admitted to the cluster");
    c->expelled = false;
    js_accounts_apply_config(c->node);
    js_clustered_rebuild_view(c, c->table);
}

void js_clustered_server_removed(struct js_clustered *c, raft_id id)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_failure why = {0};
    struct js_task *t = c->removal;
    if (id == js_cluster_self(c->node->cluster))
        leave(c);
    if (id != 0 && c->lead != NULL) {
        char text[9];
        raft_id_text(id, text);
        if (!meta_lead_leave_server(c->lead, slice_str(text), false, js_node_wall(c->node), &why))
            log_err(c->node->options.log, "JetStream cluster leader: %s", why.text);
        why.error = JS_OK;
    }
    if (t == NULL || (id != 0 && id != c->removed))
        return;
    c->removal = NULL;
    if (id == 0) /* we do not lead any more, and cannot say what becomes of it */
        js_fail(&why, JS_ERR_CLUSTER_NOT_AVAIL);
    answer(c, t, &why);
}

/* ---- a cluster that has lost most of its servers ---- */

struct rescue_body {
    void *memory;
    int64_t quorum_needed;
};
static const struct codec_json_field rescue_rows[] = {
    FIELD_AS(struct rescue_body, quorum_needed, CODEC_JSON_T_INT, KEEP, "int")};
static const struct codec_json_table rescue_table =
    CODEC_JSON_TABLE("server.JSApiMetaRescueRequest", struct rescue_body, rescue_rows);

static void put_quorum(const struct js_clustered *c, struct codec_json_writer *w, slice id, int64_t before,
                       int64_t now)
{
    codec_json_put_string(w, "server", c->node->options.server);
    codec_json_put_string(w, "server_id", id);
    if (before > 0)
        codec_json_put_int(w, "prev_quorum", before);
    if (now > 0)
        codec_json_put_int(w, "new_quorum", now);
}

static void advise_rescue(const struct js_clustered *c, slice id, int64_t before, int64_t now)
{
    const slice subject = SLICE_LIT("$JS.EVENT.ADVISORY.SERVER.META_RESCUE");
    struct delivery *d = c->node->api_shard->delivery;
    if (!event_is_wanted(d, c->system, subject))
        return;
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    event_put_head(d, &w, "io.nats.jetstream.advisory.v1.meta_rescue");
    put_quorum(c, &w, id, before, now);
    codec_json_put_string(&w, "cluster", c->node->options.clustering.name);
    if (c->node->options.domain.len > 0)
        codec_json_put_string(&w, "domain", c->node->options.domain);
    codec_json_object_end(&w);
    event_send(d, c->system, subject, &out);
    free(out.ptr);
}

/* false: see the failure. */
static bool rescue(struct js_clustered *c, const struct internal_msg *l, int64_t *before, int64_t *now,
                   struct js_failure *why)
{
    struct raft_group *g = js_cluster_meta(c->node->cluster);
    struct rescue_body b = {.quorum_needed = 0};
    struct raft_status s;
    if (js_api_level_too_high(l->hdr))
        return js_fail(why, JS_ERR_REQUIRED_API_LEVEL);
    if (js_body_is_empty(l->data))
        return js_fail(why, JS_ERR_BAD_REQUEST);
    if (!js_document_read(&rescue_table, &b, l->data, true, why))
        return false;
    js_group_status(g, &s);
    uint64_t quorum = b.quorum_needed > 0 ? (uint64_t)b.quorum_needed : 0;
    js_document_free(&rescue_table, &b);
    enum raft_rc rc = js_group_event(g, (struct raft_event){.type = RAFT_EV_RESCUE, .index = quorum});
    if (rc != RAFT_OK) {
        js_fail_text(why, JS_ERR_CLUSTER_RESCUE, "%s", raft_rc_text(rc));
        return false;
    }
    *before = s.quorum;
    js_group_status(g, &s);
    *now = s.quorum;
    log_wrn(c->node->options.log, "Unsafe quorum rescue applied, quorum lowered %lld -> %lld for 5m0s",
            (long long)*before, (long long)*now);
    return true;
}

void js_clustered_rescue(struct js_clustered *c, const struct internal_msg *l)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_failure why = {0};
    const struct js_peer *self = js_node_peer(c->node, js_cluster_self(c->node->cluster));
    slice id = self == NULL ? SLICE_EMPTY : self->server_id;
    int64_t before = 0, now = 0;
    if (js_cluster_meta(c->node->cluster) == NULL)
        return;
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    bool ok = rescue(c, l, &before, &now, &why);
    codec_json_object(&w);
    codec_json_put_string(&w, "type", SLICE_LIT("io.nats.jetstream.api.v1.meta_rescue_response"));
    if (!ok) {
        codec_json_key(&w, SLICE_LIT("error"));
        js_failure_write(&w, &why);
    }
    put_quorum(c, &w, id, before, now);
    codec_json_object_end(&w);
    if (ok)
        advise_rescue(c, id, before, now);
    if (l->reply.len > 0 && codec_out_ok(&out))
        js_clustered_publish(c, l->reply, SLICE_EMPTY, codec_out_slice(&out));
    free(out.ptr);
}
