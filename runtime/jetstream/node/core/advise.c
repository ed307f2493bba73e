#include "delivery/event.h"
#include "jetstream/node/core/node_state.h"

void js_put_server(const struct js_node *n, struct codec_json_writer *w)
{
    const struct js_peer *self = js_node_peer(n, js_cluster_self(n->cluster));
    codec_json_put_string(w, "server", n->options.server);
    codec_json_put_string(w, "server_id", self == NULL ? SLICE_EMPTY : self->server_id);
}

void js_advise_server(const struct js_shard *s, slice subject, const char *type,
                      void (*put)(struct codec_json_writer *, const void *), const void *ctx)
{
    const struct js_node_options *o = &s->node->options;
    struct account *system = js_node_system(s->node);
    if (system == NULL || !event_is_wanted(s->delivery, system, subject))
        return;
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    event_put_head(s->delivery, &w, type);
    js_put_server(s->node, &w);
    if (put != NULL)
        put(&w, ctx);
    codec_json_put_string(&w, "cluster", o->clustering.name);
    if (o->domain.len > 0)
        codec_json_put_string(&w, "domain", o->domain);
    codec_json_object_end(&w);
    event_send(s->delivery, system, subject, &out);
}
