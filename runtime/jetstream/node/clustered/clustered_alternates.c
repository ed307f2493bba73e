#include "delivery/client_info.h"
#include "jetstream/node/clustered/clustered.h"

/* Ranks a cluster for the client: its own is 0, and its alternates follow in order. */
static size_t distance(const struct client_info *client, slice cluster)
{
    size_t i = 0;
    if (slice_eq(client->cluster, cluster))
        return 0;
    while (i < client->alternates.count && !slice_eq(client->alternates.items[i], cluster))
        i++;
    return i + 1;
}

static bool is_one(const struct asset_stream *s, slice stream)
{
    const struct stream_config *c = &s->now->config;
    return s->stopped == NULL &&
           (slice_eq(s->name, stream) || (c->has_mirror && slice_eq(c->mirror.name, stream)));
}

void js_clustered_put_alternates(void *node, slice account, slice stream, slice asker,
                                 struct codec_json_writer *w)
{
    const struct js_node *n = node;
    const struct names *streams = meta_engine_streams(js_clustered_table(n->clustered), account);
    uint8_t room[CLIENT_INFO_ROOM];
    struct codec_arena arena = codec_arena_on(room, sizeof room);
    const struct codec_json_options how = {.arena = &arena};
    struct codec_json_error wrong;
    struct client_info client = {.rtt = 0};
    size_t count = 0;
    for (size_t i = 0; streams != NULL && i < streams->count; i++)
        count += is_one(streams->items[i].value, stream);
    if (count < 2 || !codec_json_read(&client_info_table, &client, asker, &how, &wrong))
        return;
    codec_json_key(w, SLICE_LIT("alternates"));
    codec_json_array(w);
    for (size_t far = 0; far <= client.alternates.count + 1; far++) {
        for (size_t i = 0; i < streams->count; i++) {
            const struct asset_stream *s = streams->items[i].value;
            if (!is_one(s, stream) || distance(&client, s->now->group.cluster) != far)
                continue;
            codec_json_object(w);
            codec_json_put_string(w, "name", s->name);
            if (n->options.domain.len > 0)
                codec_json_put_string(w, "domain", n->options.domain);
            codec_json_put_string(w, "cluster", s->now->group.cluster);
            codec_json_object_end(w);
        }
    }
    codec_json_array_end(w);
}
