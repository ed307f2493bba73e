#include "jetstream/assignments/meta_view.h"

#include "base/log.h"
#include "delivery/client_info.h"

#include <stdio.h>

static bool show_stream(struct catalog_account *a, const struct stream_assignment *s, const char *stopped)
{
    struct catalog_stream *m = catalog_stream(a, s->config.name);
    int64_t created = js_time_ns(s->created);
    struct stream_config config;
    if (m != NULL && (m->created != created || (m->offline == NULL) != (stopped == NULL))) {
        catalog_stream_drop(m);
        m = NULL;
    }
    if (!stream_config_copy(&config, &s->config))
        return false;
    if (m != NULL)
        catalog_stream_apply_cluster_config(m, &config);
    else
        catalog_stream_load(a, &config, created, stopped);
    return true;
}

static bool show_consumer(const struct catalog_account *a, const struct consumer_assignment *c,
                          const char *stopped)
{
    struct catalog_stream *s = catalog_stream(a, c->stream_name);
    struct catalog_consumer *m = s == NULL ? NULL : catalog_consumer(s, c->name);
    int64_t created = js_time_ns(c->created);
    struct consumer_config config;
    if (m != NULL && (m->created != created || (m->offline == NULL) != (stopped == NULL))) {
        catalog_consumer_drop(m);
        m = NULL;
    }
    if (s == NULL || !consumer_config_copy(&config, &c->config))
        return s == NULL;
    if (m != NULL)
        catalog_consumer_apply_cluster_config(m, &config);
    else if ((m = catalog_insert_consumer(s, c->name, &config, created, stopped)) == NULL)
        consumer_config_free(&config);
    return m != NULL;
}

static void hide(const struct catalog_account *a, const struct meta_change *c)
{
    struct catalog_stream *s = catalog_stream(a, c->stream->config.name);
    struct catalog_consumer *consumer =
        s == NULL || c->consumer == NULL ? NULL : catalog_consumer(s, c->consumer->name);
    if (consumer != NULL && consumer->created <= js_time_ns(c->consumer->created))
        catalog_consumer_drop(consumer);
    if (s != NULL && c->consumer == NULL && s->created <= js_time_ns(c->stream->created))
        catalog_stream_drop(s);
}

bool meta_view_update(struct catalog *view, const struct meta_change *c)
{
    struct catalog_account *a = catalog_find_account(view, c->account);
    const char *stopped = c->member ? c->stopped : NULL;
    if (a == NULL)
        return true;
    if (c->effect != META_REMOVED)
        return c->consumer != NULL ? show_consumer(a, c->consumer, stopped)
                                   : show_stream(a, c->stream, stopped);
    hide(a, c);
    return true;
}

/* Direct consumers stay, because only their own server knows them. */
static void hide_unknown(struct catalog_account *a, const struct meta_engine *table)
{
    for (size_t i = a->streams.count; i-- > 0;) {
        struct catalog_stream *m = a->streams.items[i].value;
        const struct asset_stream *s = meta_engine_stream(table, a->name, m->name);
        for (size_t j = m->consumers.count; s != NULL && j-- > 0;) {
            struct catalog_consumer *c = m->consumers.items[j].value;
            if (!c->config.direct && meta_engine_consumer(s, c->name) == NULL)
                catalog_consumer_drop(c);
        }
        if (s == NULL)
            catalog_stream_drop(m);
    }
}

bool meta_view_rebuild(struct catalog_account *a, const struct meta_engine *table)
{
    const struct names *streams = meta_engine_streams(table, a->name);
    bool ok = true;
    hide_unknown(a, table);
    for (size_t i = 0; streams != NULL && i < streams->count; i++) {
        const struct asset_stream *s = streams->items[i].value;
        if (s->now == NULL)
            continue;
        ok &= show_stream(a, s->now, s->stopped);
        for (size_t j = 0; j < s->consumers.count; j++) {
            const struct asset_consumer *c = s->consumers.items[j].value;
            if (c->now != NULL)
                ok &= show_consumer(a, c->now, c->stopped);
        }
    }
    return ok;
}

/* ---- alternates ---- */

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

static bool is_stream_or_its_mirror(const struct asset_stream *s, slice stream)
{
    if (s->now == NULL || s->stopped != NULL)
        return false;
    const struct stream_config *c = &s->now->config;
    return slice_eq(s->name, stream) || (c->has_mirror && slice_eq(c->mirror.name, stream));
}

void meta_view_put_alternates(const struct names *streams, slice domain, slice stream, slice asker,
                              struct codec_json_writer *w)
{
    uint8_t room[CLIENT_INFO_ROOM];
    struct client_info client = {.rtt = 0};
    size_t count = 0;
    for (size_t i = 0; streams != NULL && i < streams->count; i++)
        count += is_stream_or_its_mirror(streams->items[i].value, stream);
    if (count < 2 || !client_info_parse(asker, &client, room))
        return;
    codec_json_key(w, SLICE_LIT("alternates"));
    codec_json_array(w);
    for (size_t far = 0; far <= client.alternates.count + 1; far++) {
        for (size_t i = 0; i < streams->count; i++) {
            const struct asset_stream *s = streams->items[i].value;
            if (!is_stream_or_its_mirror(s, stream) || distance(&client, s->now->group.cluster) != far)
                continue;
            codec_json_object(w);
            codec_json_put_string(w, "name", s->name);
            if (domain.len > 0)
                codec_json_put_string(w, "domain", domain);
            codec_json_put_string(w, "cluster", s->now->group.cluster);
            codec_json_object_end(w);
        }
    }
    codec_json_array_end(w);
}

/* ---- a migration ---- */

static void put_server(const struct js_peers *peers, struct codec_json_writer *w, slice id)
{
    const struct js_peer *p = id.len == 8 ? js_peers_find(peers, raft_id_of((const char *)id.ptr)) : NULL;
    char unknown[64];
    int n =
        snprintf(unknown, sizeof unknown, "Server name unknown at this time (peerID: %.*s)", LOG_SLICE(id));
    codec_json_object(w);
    codec_json_put_string(w, "name", p != NULL ? p->name : slice_make(unknown, (size_t)n));
    if (!js_peer_is_available(p))
        codec_json_put_bool(w, "offline", true);
    codec_json_put_string(w, "peer", id);
    codec_json_object_end(w);
}

static void put_origin(struct codec_json_writer *w, const struct group_origin *o)
{
    static const char *const retention[] = {"limits", "interest", "workqueue"};
    codec_json_key(w, SLICE_LIT("origin"));
    codec_json_object(w);
    codec_json_put_int(w, "replicas", o->replicas);
    if (o->has_placement) {
        codec_json_key(w, SLICE_LIT("placement"));
        codec_json_write(w, &stream_placement_table, &o->placement);
    }
    if (o->has_retention)
        codec_json_put_string(w, "retention", slice_str(retention[o->retention]));
    codec_json_object_end(w);
}

void meta_view_put_desired(const struct js_peers *peers, struct codec_json_writer *w,
                           const struct group_desired *d, const char *doing, const char *type)
{
    codec_json_object(w);
    js_time_put(w, "created", js_time_ns(d->created));
    if (d->cluster.len > 0)
        codec_json_put_string(w, "name", d->cluster);
    if (!d->scale_down) {
        codec_json_key(w, SLICE_LIT("replicas"));
        codec_json_array(w);
        for (size_t i = 0; i < d->peers.count; i++)
            put_server(peers, w, d->peers.items[i]);
        codec_json_array_end(w);
    }
    if (d->has_origin)
        put_origin(w, &d->origin);
    if (doing != NULL) {
        codec_json_key(w, SLICE_LIT("status"));
        codec_json_object(w);
        codec_json_put_string(w, "description", slice_str(doing));
        codec_json_put_string(w, "type", slice_str(type));
        codec_json_object_end(w);
    }
    codec_json_object_end(w);
}

void meta_view_put_offline(const struct js_peers *peers, slice cluster, const struct asset_group *g,
                           struct codec_out *out)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    codec_json_put_string(&w, "name", cluster);
    codec_json_put_string(&w, "raft_group", g->name);
    codec_json_key(&w, SLICE_LIT("replicas"));
    codec_json_array(&w);
    for (size_t i = 0; i < g->peers.count; i++) {
        const struct js_peer *p = js_peers_find(peers, raft_id_of((const char *)g->peers.items[i].ptr));
        if (p == NULL)
            continue;
        codec_json_object(&w);
        codec_json_put_string(&w, "name", p->name);
        codec_json_put_bool(&w, "current", false);
        codec_json_put_bool(&w, "offline", true);
        codec_json_put_int(&w, "active", 0);
        codec_json_put_string(&w, "peer", g->peers.items[i]);
        codec_json_object_end(&w);
    }
    codec_json_array_end(&w);
    codec_json_object_end(&w);
}
