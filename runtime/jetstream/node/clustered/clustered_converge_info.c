/* Reports a migration: to clients in a stream's info, and to the group's leader as this replica's state. */
#include "jetstream/node/clustered/clustered.h"

/* ---- what clients see ---- */

void js_converge_add_info(struct js_clustered *c, slice account, slice stream, struct codec_out *cluster)
{
    const struct asset_stream *s = meta_engine_stream(c->table, account, stream);
    const char *type = NULL, *doing = js_converge_status(c, account, stream, &type);
    struct codec_out desired = js_out();
    struct codec_json_writer w = codec_json_writer_on(&desired);
    if (s == NULL || s->now == NULL || !s->now->group.has_desired || cluster->len < 2)
        return;
    meta_view_put_desired(js_cluster_peers(c->node->cluster), &w, &s->now->group.desired, doing, type);
    if (codec_out_ok(&desired)) {
        cluster->len--; /* its brace */
        codec_out_put(cluster, SLICE_LIT(",\"desired\":"));
        codec_out_put(cluster, codec_out_slice(&desired));
        codec_out_byte(cluster, '}');
    }
    free(desired.ptr);
}

/* ---- what others ask ---- */

/* [stream's loop] The text of the query is its reply subject. */
static void send_state(struct hosted_stream *h, const struct js_args *q)
{
    struct js_node *n = h->shard->node;
    struct account *system = accounts_system(accounts_now(n->options.accounts));
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    const struct stream_info_options plain = {0};
    if (hosted_stream_is_ready(h) && system != NULL) {
        codec_json_object(&w);
        codec_json_put_string(&w, "peer", slice_str(n->clustered->self));
        codec_json_key(&w, SLICE_LIT("state"));
        stream_state_write(h->engine, &w, &plain);
        codec_json_object_end(&w);
        const struct js_outgoing to = {.to = q->text, .data = codec_out_slice(&out)};
        if (codec_out_ok(&out))
            js_shard_send(h->shard, system, &to);
    }
    free(out.ptr);
}

bool js_converge_on_query(struct js_clustered *c, const struct asset_stream *s, slice reply, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    struct hosted_stream *h = js_node_hosted(c->node, s->account, s->name);
    if (!slice_eq_str(body, "{\"state\":true}"))
        return false;
    if (h != NULL) /* Without a reply the leader repeats its query. */
        js_call_stream(h->shard, h, send_state, (struct js_args){.text = reply});
    return true;
}
