/* Keeps a server from forwarding JetStream messages to two JetStreams that were founded separately, because
 * both would execute each request. Their cluster IDs (cluster_id.c) distinguish them.
 *
 * A server sends its own ID to its routes, as gossip about its own cluster. Each INFO to a gateway has its
 * *local* ID: its own, or else the one on which its routes agree. Both use the gateway_cmd_payload field,
 * which the Go server ignores there.
 *
 * Messages leave only on outbound connections, so the dialling side decides, before it sends CONNECT and
 * whenever an ID changes. A peer is *foreign* if its ID differs from the local one or, without a local one,
 * from that of the oldest outbound connection. Clusters with different system accounts share no API requests,
 * so their IDs are not compared.
 *
 * While an ID is missing, a peer is *disjoint* if both the lowest and the highest member of its meta group
 * differ from ours. It gets no requests from clients. The servers' own traffic passes, so that empty meta
 * groups can merge and a lagging member can catch up. If a server without a local ID reaches two JetStreams,
 * it cannot know which one its clients mean. Both then count as disjoint, and requests get no responders. */
#include "fabric/gateway/gateway_private.h"

#define ID_TEXT(id) (int)sizeof(id), (const char *)&(id)

enum { AT_MEMBERS = sizeof(uint64_t) + MAPPED_REPLY_HASH };

static slice write_statement(const struct gateways *gs, uint64_t id, uint8_t room[GATEWAY_STATEMENT])
{
    memcpy(room, &id, sizeof id);
    memcpy(room + sizeof id, gs->system.text, MAPPED_REPLY_HASH);
    uint64_t members = atomic_load(&gs->members);
    memcpy(room + AT_MEMBERS, &members, sizeof members);
    return id == 0 && members == 0 ? SLICE_EMPTY : slice_make(room, GATEWAY_STATEMENT);
}

/* Returns the stated ID or, with AT_MEMBERS, the members; or 0. Later releases may append fields. */
static uint64_t read_statement(const struct gateways *gs, const struct codec_info *info, size_t at)
{
    slice s = info->gateway_cmd_payload;
    uint64_t id = 0;
    if (s.len >= AT_MEMBERS && s.len >= at + sizeof id &&
        memcmp(s.ptr + sizeof id, gs->system.text, MAPPED_REPLY_HASH) == 0)
        memcpy(&id, s.ptr + at, sizeof id);
    return id;
}

static uint64_t local_id(const struct gateways *gs)
{
    const struct route_set *set = atomic_load_explicit(&gs->fabric->routes, memory_order_acquire);
    uint64_t id = atomic_load(&gs->cluster_id);
    if (id != 0 || set == NULL)
        return id;
    for (size_t i = 0; i < set->count; i++) {
        uint64_t stated = atomic_load(&set->routes[i]->cluster_id);
        if (stated != 0 && id != 0 && stated != id)
            return 0;
        id = stated != 0 ? stated : id;
    }
    return id;
}

slice gateways_statement(const struct gateways *gs, uint8_t room[GATEWAY_STATEMENT])
{
    return write_statement(gs, local_id(gs), room);
}

void gateways_state_to_route(struct gateways *gs, struct route *to, struct touched *t)
{
    uint8_t room[GATEWAY_STATEMENT];
    if (to->gateway_url[0] != '\0')
        gateways_gossip_payload(gs, to, write_statement(gs, atomic_load(&gs->cluster_id), room), t);
}

/* ---- decisions ---- */

static bool are_disjoint(uint64_t ours, uint64_t theirs)
{
    return ours != 0 && theirs != 0 && (uint32_t)ours != (uint32_t)theirs && ours >> 32 != theirs >> 32;
}

/* Returns an outbound gateway whose JetStream cluster ID is known and differs from `id`, or NULL. */
static const struct gateway *find_gateway_with_other_cluster_id(const struct gateway_set *set, uint64_t id)
{
    for (size_t i = 0; id != 0 && set != NULL && i < set->count; i++) {
        uint64_t other = atomic_load(&set->gateways[i]->cluster_id);
        if (gateway_outbound(set->gateways[i]) && other != 0 && other != id)
            return set->gateways[i];
    }
    return NULL;
}

/* Updates the connection's `foreign` and `disjoint` flags. Without a local ID, a foreign connection stays
 * foreign, so that losing another connection does not redirect requests to it. */
static void note_if_foreign(struct gateway *g)
{
    const struct gateway_set *set = gateways_now(gateways_of(g));
    uint64_t ours = local_id(gateways_of(g)), theirs = atomic_load(&g->cluster_id);
    const struct gateway *rival = ours == 0 ? find_gateway_with_other_cluster_id(set, theirs) : NULL;
    bool disjoint =
        rival != NULL || ((ours == 0 || ours != theirs) &&
                          are_disjoint(atomic_load(&gateways_of(g)->members), atomic_load(&g->members)));
    if (!atomic_exchange(&g->disjoint, disjoint) && rival != NULL)
        link_log(
            &g->link, LOG_ERR,
            "Gateway \"%s\" carries no JetStream requests while gateway \"%s\" leads to a JetStream that "
            "was founded separately: connect the clients to their own cluster",
            g->name, rival->name);
    if (atomic_load(&g->foreign) && (ours == 0 || ours != theirs))
        return;
    for (size_t i = 0; ours == 0 && set != NULL && i < set->count; i++)
        ours = atomic_load(&set->gateways[i]->foreign) ? 0 : atomic_load(&set->gateways[i]->cluster_id);
    bool foreign = ours != 0 && theirs != 0 && ours != theirs;
    atomic_store(&g->foreign, foreign);
    if (foreign)
        link_log(&g->link, LOG_ERR,
                 "Gateway \"%s\" carries only core NATS, because its JetStream was founded separately: it "
                 "has the cluster ID %.*s instead of %.*s",
                 g->name, ID_TEXT(theirs), ID_TEXT(ours));
}

static bool is_jetstream_subject(slice subject, bool only_clients)
{
    static const char *const tokens[] = {"$JSC.", "$NRG.", "$SYS.", "$JS.", "$KV.", "$O.", "$MQTT."};
    enum { OF_SERVERS = 3 };
    slice rest = is_mapped_reply(subject) ? slice_from(subject, MAPPED_REPLY_LEN) : subject;
    for (size_t i = only_clients ? OF_SERVERS : 0; i < countof(tokens); i++) {
        if (slice_starts(rest, slice_str(tokens[i])))
            return true;
    }
    return false;
}

/* The reply subject is checked too, because the ack of a delivery would reach a consumer of the same name in
 * the other cluster. */
bool gateway_is_for_own_jetstream(const struct gateway *g, const struct message *m)
{
    bool only_clients = !atomic_load(&g->foreign);
    return is_jetstream_subject(m->subject, only_clients) || is_jetstream_subject(m->reply, only_clients);
}

static void review_outbound(struct net_loop *l, void *ctx)
{
    const struct gateway_set *set = gateways_now(ctx);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (set->gateways[i]->link.conn.loop == l)
            note_if_foreign(set->gateways[i]);
    }
}

static void local_id_changed(struct net_loop *l, void *ctx)
{
    review_outbound(l, ctx);
    if (l->index == 0)
        gateways_send_urls(ctx, &l->touched);
}

static void own_id_changed(struct net_loop *l, void *ctx)
{
    struct gateways *gs = ctx;
    const struct route_set *set = atomic_load_explicit(&gs->fabric->routes, memory_order_acquire);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (set->routes[i]->link.conn.loop == l)
            gateways_state_to_route(gs, set->routes[i], &l->touched);
    }
    local_id_changed(l, gs);
}

static void on_each_loop(struct gateways *gs, void (*fn)(struct net_loop *, void *))
{
    net_gather(gs->options.params.loops, fn, NULL, gs);
}

/* ---- changes ---- */

void gateways_set_cluster_id(struct gateways *gs, uint64_t id, uint64_t members)
{
    if (gs == NULL)
        return;
    bool regrouped = atomic_exchange(&gs->members, members) != members;
    if (atomic_exchange(&gs->cluster_id, id) != id || regrouped)
        on_each_loop(gs, own_id_changed);
}

void gateways_recheck_jetstream_ids(struct gateways *gs)
{
    if (local_id(gs) == 0)
        on_each_loop(gs, review_outbound);
}

void gateways_on_route_gossip(struct gateways *gs, struct route *from, const struct codec_info *info)
{
    uint64_t id = read_statement(gs, info, 0);
    if (!slice_eq(info->gateway, gs->options.name))
        clusters_discovered(gs, info);
    else if (atomic_exchange(&from->cluster_id, id) != id && atomic_load(&gs->cluster_id) == 0)
        on_each_loop(gs, local_id_changed);
}

void gateway_check_identity(struct gateway *g, const struct codec_info *info)
{
    uint64_t id = read_statement(gateways_of(g), info, 0);
    atomic_store(&g->members, read_statement(gateways_of(g), info, AT_MEMBERS));
    bool changed = atomic_exchange(&g->cluster_id, id) != id;
    note_if_foreign(g);
    if (changed)
        on_each_loop(gateways_of(g), review_outbound);
}
