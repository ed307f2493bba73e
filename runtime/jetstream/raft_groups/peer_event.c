/* Parses the fields of the servers' STATSZ, SHUTDOWN and LAMEDUCK events that JetStream needs. */
#include "jetstream/raft_groups/manager_private.h"

#include "base/must.h"
#include "jetstream/config/document.h"
#include "jetstream/config/js_time.h"

#include <stdlib.h>

#define ROW(T, member, key, type) CODEC_JSON_FIELD(T, member, key, type, 0)

enum { FLAG_JETSTREAM = 1, FLAG_ACCOUNT_NRG = 4 };

static const struct codec_json_field server_rows[] = {
    ROW(struct event_server, name, "name", CODEC_JSON_T_STRING),
    ROW(struct event_server, id, "id", CODEC_JSON_T_STRING),
    ROW(struct event_server, cluster, "cluster", CODEC_JSON_T_STRING),
    ROW(struct event_server, domain, "domain", CODEC_JSON_T_STRING),
    ROW(struct event_server, version, "ver", CODEC_JSON_T_STRING),
    ROW(struct event_server, time, "time", CODEC_JSON_T_STRING),
    ROW(struct event_server, tags, "tags", CODEC_JSON_T_STRINGS),
    ROW(struct event_server, jetstream, "jetstream", CODEC_JSON_T_BOOL),
    ROW(struct event_server, flags, "flags", CODEC_JSON_T_UINT),
};
static const struct codec_json_table server_table =
    CODEC_JSON_TABLE("server.ServerInfo", struct event_server, server_rows);

static const struct codec_json_field config_rows[] = {
    ROW(struct event_config, max_memory, "max_memory", CODEC_JSON_T_INT),
    ROW(struct event_config, max_storage, "max_storage", CODEC_JSON_T_INT),
};
static const struct codec_json_table config_table =
    CODEC_JSON_TABLE("server.JetStreamConfig", struct event_config, config_rows);

static const struct codec_json_field api_rows[] = {ROW(struct event_api, level, "level", CODEC_JSON_T_UINT)};
static const struct codec_json_table api_table =
    CODEC_JSON_TABLE("server.JetStreamAPIStats", struct event_api, api_rows);

#define INSIDE(T, member, key, tab)           \
    {.name = (key),                           \
     .name_len = sizeof(key) - 1,             \
     .table = (tab),                          \
     .type = CODEC_JSON_T_OBJECT,             \
     .offset = (uint32_t)offsetof(T, member), \
     .size = sizeof(((T *)0)->member)}

static const struct codec_json_field use_rows[] = {
    ROW(struct event_usage, memory, "memory", CODEC_JSON_T_UINT),
    ROW(struct event_usage, storage, "storage", CODEC_JSON_T_UINT),
    ROW(struct event_usage, reserved_memory, "reserved_memory", CODEC_JSON_T_UINT),
    ROW(struct event_usage, reserved_storage, "reserved_storage", CODEC_JSON_T_UINT),
    ROW(struct event_usage, ha_assets, "ha_assets", CODEC_JSON_T_UINT),
    INSIDE(struct event_usage, api, "api", &api_table),
};
static const struct codec_json_table use_table =
    CODEC_JSON_TABLE("server.JetStreamStats", struct event_usage, use_rows);

static const struct codec_json_field limits_rows[] = {
    ROW(struct event_limits, max_ha_assets, "max_ha_assets", CODEC_JSON_T_INT)};
static const struct codec_json_table limits_table =
    CODEC_JSON_TABLE("server.JSLimitOpts", struct event_limits, limits_rows);

static const struct codec_json_field jetstream_rows[] = {
    CODEC_JSON_FIELD_OBJECT(struct event_jetstream, config, has_config, "config", 0, &config_table),
    CODEC_JSON_FIELD_OBJECT(struct event_jetstream, stats, has_stats, "stats", 0, &use_table),
    INSIDE(struct event_jetstream, limits, "limits", &limits_table),
};
static const struct codec_json_table jetstream_table =
    CODEC_JSON_TABLE("server.JetStreamVarz", struct event_jetstream, jetstream_rows);

static const struct codec_json_field stats_rows[] = {
    CODEC_JSON_FIELD_OBJECT(struct event_stats, jetstream, has_jetstream, "jetstream", 0, &jetstream_table)};
static const struct codec_json_table stats_table =
    CODEC_JSON_TABLE("server.ServerStats", struct event_stats, stats_rows);

static const struct codec_json_field whole_rows[] = {
    INSIDE(struct event_document, server, "server", &server_table),
    INSIDE(struct event_document, stats, "statsz", &stats_table),
};
static const struct codec_json_table whole_table =
    CODEC_JSON_TABLE("server.ServerStatsMsg", struct event_document, whole_rows);

/* The body of a SHUTDOWN or LAMEDUCK event, which is only the server object. */
struct bare {
    void *memory;
    struct event_server server;
};

#define BARE(member, key, type) CODEC_JSON_FIELD(struct bare, server.member, key, type, 0)

static const struct codec_json_field bare_rows[] = {
    BARE(name, "name", CODEC_JSON_T_STRING),
    BARE(id, "id", CODEC_JSON_T_STRING),
};
static const struct codec_json_table bare_table =
    CODEC_JSON_TABLE("server.ServerInfo", struct bare, bare_rows);

struct peer_event *peer_event_read(slice json, bool bare)
{
    struct js_failure ignored;
    struct bare b = {0};
    struct peer_event *p = must_calloc(1, sizeof *p);
    bool ok = bare ? js_document_read(&bare_table, &b, json, false, &ignored)
                   : js_document_read(&whole_table, &p->doc, json, false, &ignored);
    if (bare) {
        p->doc.memory = b.memory;
        p->doc.server = b.server;
    }
    if (ok && p->doc.server.name.len > 0)
        return p;
    peer_event_free(p);
    return NULL;
}

void peer_event_free(struct peer_event *p)
{
    free(p->doc.memory);
    free(p);
}

void peer_event_to_peer(const struct peer_event *p, int64_t now, struct js_peer *out)
{
    const struct event_server *s = &p->doc.server;
    const struct event_jetstream *js = &p->doc.stats.jetstream;
    bool told = p->doc.stats.has_jetstream && js->has_config && js->has_stats;
    struct js_time time;
    int64_t wall = js_time_read(s->time, &time) ? js_time_ns(time) : 0;
    bool has_clock = wall > 0 && wall < INT64_MAX / 2; /* leaves room for sums and differences */
    *out = (struct js_peer){
        .id = js_peer_id(s->name),
        .name = s->name,
        .cluster = s->cluster,
        .domain = s->domain,
        .version = s->version,
        .server_id = s->id,
        .tags = s->tags.items,
        .tag_count = s->tags.count,
        .online = true,
        .lame_duck = (s->flags & JS_PEER_LAME_DUCK) != 0,
        .jetstream = s->jetstream || (s->flags & FLAG_JETSTREAM) != 0,
        .selectable = told,
        .account_nrg = (s->flags & FLAG_ACCOUNT_NRG) != 0,
        .has_tier = (s->flags & JS_PEER_TIER) != 0,
        .is_midge = (s->flags & JS_PEER_MIDGE) == JS_PEER_MIDGE,
        .has_open_port = (s->flags & JS_PEER_HTTP_PASSWORD) == 0,
        .has_clock = has_clock,
        .clock = has_clock ? wall - now : 0,
        .max_memory = js->config.max_memory,
        .max_storage = js->config.max_storage,
        .memory = js->stats.memory,
        .storage = js->stats.storage,
        .reserved_memory = js->stats.reserved_memory,
        .reserved_storage = js->stats.reserved_storage,
        .ha_assets = js->stats.ha_assets,
        .max_ha_assets = js->limits.max_ha_assets,
    };
}
