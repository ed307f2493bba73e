/* Starts or cancels the move of a stream to other servers, at an operator's request. */
#include "jetstream/assignments/meta_lead_private.h"

#include "base/must.h"

#include <stdlib.h>
#include <string.h>

/* ---- choosing the target ---- */

static slice server_named(const struct placement_state *s, const struct meta_move *m)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct js_peer *p = s->members[i].peer;
        if (p != NULL && slice_eq(p->name, m->server) &&
            (m->cluster.len == 0 || slice_eq(p->cluster, m->cluster)) &&
            (m->domain.len == 0 || slice_eq(p->domain, m->domain)))
            return placement_id(&s->members[i]);
    }
    return SLICE_EMPTY;
}

/* Chooses servers in the stream's cluster, keeping those that stay. If that fails, chooses a whole new set in
 * another cluster. */
static bool find_place(struct meta_lead *l, struct placement_request *request, struct peer_set *out,
                       struct placement_refusal *why)
{
    const slice home = request->cluster;
    if (placement_choose(&l->placement_view, request, out, why))
        return true;
    request->keep = request->avoid = NULL;
    for (size_t i = 0; i < l->placement_view.count; i++) {
        const struct js_peer *p = l->placement_view.members[i].peer;
        if (p == NULL || slice_eq(p->cluster, home))
            continue;
        request->cluster = p->cluster;
        if (placement_choose(&l->placement_view, request, out, why))
            return true;
    }
    return false;
}

/* Adds placement tags to a temporary configuration, which is not stored. The caller frees `*list`. */
static void add_placement_tags(struct stream_config *c, const struct codec_json_strings *more, slice **list)
{
    const struct codec_json_strings had =
        c->has_placement ? c->placement.tags : (struct codec_json_strings){0};
    *list = NULL;
    if (more->count == 0)
        return;
    *list = must_calloc(had.count + more->count, sizeof(slice));
    for (size_t i = 0; i < had.count + more->count; i++)
        (*list)[i] = i < had.count ? had.items[i] : more->items[i - had.count];
    if (!c->has_placement)
        c->placement = (struct stream_placement){0};
    c->has_placement = true;
    c->placement.tags = (struct codec_json_strings){.count = had.count + more->count, .items = *list};
}

static bool choose(struct meta_lead *l, const struct stream_assignment *a, slice leaving,
                   const struct codec_json_strings *tags, struct peer_set *out, slice *cluster,
                   struct js_failure *f)
{
    struct stream_config config = a->config;
    const struct peer_set avoid = {.count = 1, .ids = {leaving}};
    struct peer_set stay = group_target_or_peers(&a->group);
    struct placement_refusal why = {0};
    slice *list;
    add_placement_tags(&config, tags, &list);
    peer_set_remove(&stay, leaving);
    struct placement_request request = {
        .replicas = config.num_replicas < 1 ? 1 : (size_t)config.num_replicas,
        .cluster = a->group.has_desired ? a->group.desired.cluster : a->group.cluster,
        .config = &config,
        .keep = &stay,
        .avoid = &avoid,
        .bytes = lead_bytes_of(l, client_info_owner(&a->client), &config),
        .must_fit = true,
        .ha_cost = lead_ha_cost(l, client_info_owner(&a->client), &config),
        .needs_midge = lead_needs_midge(l, client_info_owner(&a->client), config.name)};
    bool found = find_place(l, &request, out, &why);
    *cluster = request.cluster;
    if (!found)
        placement_refuse(&why, &config, f);
    free(list);
    return found;
}

/* ---- starting a move ---- */

bool meta_lead_move_stream(struct meta_lead *l, const struct meta_request *req, slice stream,
                           const struct meta_move *to, struct js_failure *f)
{
    const struct asset_stream *s = meta_engine_stream(l->ahead, client_info_owner(req->client), stream);
    struct group_builder d;
    struct peer_set next;
    slice cluster;
    if (s == NULL)
        return js_fail(f, JS_ERR_STREAM_NOT_FOUND);
    lead_refresh(l, true);
    const struct asset_group *g = &s->now->group;
    const struct codec_json_strings *here = g->has_desired ? &g->desired.peers : &g->peers;
    slice leaving = to->server.len == 0 ? here->items[0] : server_named(&l->placement_view, to);
    if (leaving.len == 0)
        return js_fail(f, JS_ERR_CLUSTER_SERVER_NOT_MEMBER);
    if (!js_list_has(here, leaving))
        return js_fail(f, JS_ERR_CLUSTER_PEER_NOT_MEMBER);
    if (!choose(l, s->now, leaving, &to->tags, &next, &cluster, f))
        return false;
    if (lead_is_moving(s->now))
        return js_fail(f, JS_ERR_STREAM_MOVE_IN_PROGRESS);
    if (g->has_desired)
        return js_fail(f, JS_ERR_STREAM_RECONFIGURE_IN_PROGRESS);
    if (!regroup_begin(&d, g))
        return js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    regroup_target(&d, &(struct regroup_target){&next, cluster, g->preferred, req->now}, &l->placement_view);
    d.group.desired.move = true;
    lead_note_origin(&d, s->now);
    struct stream_assignment a = *s->now;
    a.restore_state = SLICE_EMPTY;
    a.subject = req->subject;
    a.reply = req->reply;
    a.group = *regroup_done(&d);
    return lead_propose_stream(l, META_UPDATE_STREAM, &a, f);
}

/* ---- cancelling a move ---- */

bool meta_lead_cancel_move(struct meta_lead *l, const struct meta_request *req, slice stream,
                           struct js_failure *f)
{
    const struct asset_stream *s = meta_engine_stream(l->ahead, client_info_owner(req->client), stream);
    struct group_builder d, origin;
    if (s == NULL)
        return js_fail(f, JS_ERR_STREAM_NOT_FOUND);
    const struct stream_assignment *old = s->now;
    struct stream_assignment a = *old;
    lead_refresh(l, false);
    if (!regroup_begin(&d, &old->group) || !regroup_begin(&origin, &old->group))
        return js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    bool legacy = lead_is_legacy_move(old), moving = lead_is_moving(old);
    if (!legacy && (!old->group.has_desired || !old->group.desired.has_origin))
        return js_fail(f, JS_ERR_STREAM_RECONFIGURE_NOT_IN_PROGRESS);
    if (legacy) { /* An older server recorded no origin, so reconstruct it. */
        const struct peer_set here = origin.peers;
        regroup_target(&origin, &(struct regroup_target){&here, old->group.cluster, SLICE_EMPTY, req->now},
                       &l->placement_view);
        lead_note_origin(&origin, old);
    }
    const struct group_origin *o = &origin.group.desired.origin;
    regroup_target(&d, &(struct regroup_target){&origin.origin, o->cluster, old->group.preferred, req->now},
                   &l->placement_view);
    if (legacy)
        lead_note_origin(&d, old);
    d.group.desired.move = moving;
    d.group.desired.cancel_move = true;
    a.config.num_replicas = o->replicas;
    a.config.has_placement = o->has_placement;
    a.config.placement = o->placement;
    if (o->has_retention)
        a.config.retention = o->retention;
    a.stream = SLICE_EMPTY; /* An empty text makes the writer generate the JSON from `config`. */
    a.restore_state = SLICE_EMPTY;
    a.subject = req->subject;
    a.reply = req->reply;
    a.group = *regroup_done(&d);
    return lead_propose_stream(l, META_UPDATE_STREAM, &a, f);
}
