#include "server/config/server_info.h"

#include "base/time_text.h"
#include "client/urls.h"
#include "jetstream/raft_groups/peers.h"
#include "server/config/options.h"

enum { WITH_JETSTREAM = 7 }; /* The Go server's capability flags of a server with JetStream. */

void server_info_write(struct server_info *s, struct codec_json_writer *w)
{
    char time[TIME_TEXT_MAX];
    const struct client_settings *settings = client_settings(s->host);
    const struct options *o = settings->owner;
    bool jetstream = o->jetstream.enabled;
    struct codec_info cluster = {0};
    codec_json_object(w);
    codec_json_put_string(w, "name", settings->info.server_name);
    codec_json_put_string(w, "host", o->host);
    codec_json_put_string(w, "id", slice_str(s->identity->id));
    client_urls_fill(s->host, false, &cluster);
    if (cluster.cluster.len > 0)
        codec_json_put_string(w, "cluster", cluster.cluster);
    if (o->jetstream.domain.len > 0)
        codec_json_put_string(w, "domain", o->jetstream.domain);
    codec_json_put_string(w, "ver", SLICE_LIT(OPTIONS_VERSION));
    options_put_labels(o, w);
    codec_json_put_bool(w, "jetstream", jetstream);
    bool has_peers = cluster.cluster.len > 0 || o->leafnodes.remote_count > 0;
    uint64_t flags = jetstream ? WITH_JETSTREAM : 0;
    flags |= jetstream && o->jetstream.tier.given ? JS_PEER_TIER : 0;
    flags |= jetstream && has_peers && atomic_load(&s->host->lame_duck) ? JS_PEER_LAME_DUCK : 0;
    flags |= has_peers && o->http_password.len > 0 ? JS_PEER_HTTP_PASSWORD : 0;
    codec_json_put_uint(w, "flags", flags | (has_peers ? JS_PEER_MIDGE : 0));
    codec_json_put_uint(w, "seq", atomic_fetch_add(&s->seq, 1) + 1);
    codec_json_put_string(w, "time", time_text(env_wall_ns(s->host->env), time));
    codec_json_object_end(w);
}

void server_info_put(struct server_info *s, struct codec_json_writer *w)
{
    codec_json_key(w, SLICE_LIT("server"));
    server_info_write(s, w);
}
