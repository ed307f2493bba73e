#include "jetstream/assignments/meta_lead_private.h"
#include "jetstream/config/tier_settings.h"

void lead_stream_target(const struct stream_assignment *a, struct peer_set *out)
{
    const struct codec_json_strings *target = group_target(&a->group);
    size_t replicas = a->config.num_replicas < 1 ? 1 : (size_t)a->config.num_replicas, from = 0;
    *out = (struct peer_set){0};
    if (!a->group.has_desired && target->count > replicas)
        from = target->count - replicas;
    for (size_t i = from; i < target->count; i++)
        peer_set_add(out, target->items[i]);
}

int64_t lead_consumer_replicas(const struct stream_config *stream, const struct consumer_config *c)
{
    return stream->retention == RETENTION_LIMITS ? consumer_config_replicas(c, stream) : stream->num_replicas;
}

void lead_ha_peers(const struct stream_assignment *s, const struct consumer_assignment *c,
                   struct peer_set *out)
{
    *out = (struct peer_set){0};
    if (lead_consumer_replicas(&s->config, &c->config) <= 1)
        return;
    if (s->config.retention == RETENTION_LIMITS)
        peer_set_add_all(out, group_target(&c->group));
    else
        lead_stream_target(s, out);
}

uint64_t lead_ha_cost(const struct meta_lead *l, slice account, const struct stream_config *c)
{
    const struct asset_stream *s = meta_engine_stream(l->ahead, account, c->name);
    uint64_t cost = 1;
    if (c->num_replicas <= 1)
        return 0;
    for (size_t i = 0; s != NULL && i < s->consumers.count; i++) {
        const struct asset_consumer *consumer = s->consumers.items[i].value;
        cost += lead_consumer_replicas(c, &consumer->now->config) > 1;
    }
    return cost;
}

bool lead_needs_midge(const struct meta_lead *l, slice account, slice stream)
{
    const struct asset_stream *s = meta_engine_stream(l->ahead, account, stream);
    bool needs = false;
    for (size_t i = 0; s != NULL && !needs && i < s->consumers.count; i++)
        needs =
            consumer_needs_midge(&((const struct asset_consumer *)s->consumers.items[i].value)->now->config);
    return needs;
}

bool lead_is_on_midge(const struct placement_state *s, const struct asset_group *g)
{
    struct peer_set ids = peer_set_of(&g->peers);
    peer_set_add_all(&ids, group_target(g));
    size_t count = ids.count;
    placement_keep_midge(s, &ids);
    return ids.count == count;
}

size_t lead_ha_of_stream(const struct meta_lead *l, const struct stream_assignment *a,
                         struct asset_count out[PEER_SET_MAX])
{
    const struct asset_stream *s =
        meta_engine_stream(l->ahead, client_info_owner(&a->client), a->config.name);
    struct peer_set target, ids;
    if (a->config.num_replicas <= 1)
        return 0;
    lead_stream_target(a, &target);
    for (size_t i = 0; i < target.count; i++)
        out[i] = (struct asset_count){target.ids[i], 1};
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *c = s->consumers.items[i].value;
        lead_ha_peers(a, c->now, &ids);
        for (size_t j = 0; j < target.count; j++)
            out[j].count += peer_set_has(&ids, target.ids[j]);
    }
    return target.count;
}

bool lead_exceeds_ha(const struct placement_state *s, const struct peer_set *ids, uint64_t more)
{
    for (size_t i = 0; s->max_ha_assets > 0 && more > 0 && i < ids->count; i++) {
        const struct placement_member *m = placement_member(s, ids->ids[i]);
        if (m != NULL && m->ha_assets + more > (uint64_t)s->max_ha_assets)
            return true;
    }
    return false;
}

bool lead_is_offline(const struct placement_state *s, const struct asset_group *g)
{
    for (size_t i = 0; i < g->peers.count; i++) {
        if (placement_online(s, g->peers.items[i]))
            return false;
    }
    return true;
}

/* ---- the load of each server ---- */

static void count(const struct placement_state *s, const struct peer_set *ids, bool stream, bool ha)
{
    for (size_t i = 0; i < ids->count; i++) {
        struct placement_member *m = (struct placement_member *)(uintptr_t)placement_member(s, ids->ids[i]);
        if (m == NULL)
            continue;
        m->streams += stream;
        m->ha_assets += ha;
    }
}

uint64_t lead_bytes_of(const struct meta_lead *l, slice account, const struct stream_config *c)
{
    uint64_t bytes = l->options.bytes_of == NULL
                         ? 0
                         : l->options.bytes_of(l->options.ctx, js_stream_key(account, c->name));
    return bytes > 0 && stream_wants_tier(c) ? 0 : bytes;
}

static void add_bytes(const struct meta_lead *l, const struct peer_set *ids, const struct asset_stream *s)
{
    const struct stream_config *c = &s->now->config;
    bool memory = c->storage == STORE_MEMORY;
    uint64_t held = lead_bytes_of(l, s->account, c);
    uint64_t promised = c->max_bytes <= 0 ? 0 : (uint64_t)(memory ? c->max_bytes : stream_reserved_bytes(c));
    for (size_t i = 0; (promised > 0 || held > 0) && i < ids->count; i++) {
        struct placement_member *m =
            (struct placement_member *)(uintptr_t)placement_member(&l->placement_view, ids->ids[i]);
        if (m == NULL)
            continue;
        *(memory ? &m->promised_memory : &m->promised_storage) += promised;
        *(memory ? &m->held_memory : &m->held_storage) += held;
    }
}

static void count_stream(const struct meta_lead *l, const struct asset_stream *s)
{
    const struct placement_state *placement_view = &l->placement_view;
    struct peer_set ids;
    lead_stream_target(s->now, &ids);
    add_bytes(l, &ids, s);
    count(placement_view, &ids, s->stopped == NULL, s->now->config.num_replicas > 1);
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *c = s->consumers.items[i].value;
        lead_ha_peers(s->now, c->now, &ids);
        count(placement_view, &ids, false, true);
    }
}

void lead_count_loads(struct meta_lead *l)
{
    for (struct meta_walk w = {.table = l->ahead}; meta_walk_next(&w);)
        count_stream(l, w.stream);
}

struct placement_state *lead_refresh(struct meta_lead *l, bool counted)
{
    l->options.look(l->options.ctx, &l->placement_view);
    for (size_t i = 0; i < l->placement_view.count; i++) {
        struct placement_member *m = &l->placement_view.members[i];
        m->streams = m->ha_assets = m->promised_memory = m->promised_storage = m->held_memory =
            m->held_storage = 0;
    }
    if (counted)
        lead_count_loads(l);
    return &l->placement_view;
}
