/* Chooses the next leader for a step-down request. */
#include "jetstream/api/api.h"
#include "jetstream/raft_groups/manager_private.h"

#include "base/log.h"

static bool matches_placement(const struct js_peer *p, const struct stream_placement *to)
{
    if (!js_peer_is_available(p) || (to->cluster.len > 0 && !slice_eq(p->cluster, to->cluster)))
        return false;
    for (size_t i = 0; i < to->tags.count; i++) {
        if (!js_peer_has_tag(p, to->tags.items[i]))
            return false;
    }
    return true;
}

/* Sets *next to a matching peer, or to 0 if the request names no target. Returns false with the failure. */
static bool choose(const struct js_cluster *c, const struct raft_group *g, const struct raft_status *s,
                   const struct js_step_down_request *r, raft_id *next, struct js_failure *why)
{
    const struct js_peers *peers = js_cluster_peers(c);
    raft_id self = js_cluster_self(c);
    slice name = r->to.preferred;
    *next = 0;
    for (uint32_t i = 0; r->has_target && i < s->peers.count; i++) {
        if (*next != 0 && js_group_member_can_serve(c, g, *next))
            break;
        const struct js_peer *p = js_peers_find(peers, s->peers.ids[i]);
        bool named = p != NULL && name.len > 0 && slice_eq(p->name, name);
        if (named || (p != NULL && name.len == 0 && p->id != self && matches_placement(p, &r->to)))
            *next = p->id;
    }
    if (!r->has_target || (*next != 0 && *next != self))
        return true;
    if (name.len == 0)
        return js_fail_text(why, JS_ERR_CLUSTER_NO_PEERS, "%s", "no replacement peer connected");
    return js_fail_text(why, JS_ERR_CLUSTER_NO_PEERS, "preferred server \"%.*s\" %s", LOG_SLICE(name),
                        *next == self ? "is already leader" : "not known");
}

bool js_group_choose_successor(struct js_cluster *c, const struct raft_group *g,
                               const struct js_step_down_request *r, raft_id *next, struct js_failure *why)
{
    const struct raft_status s = js_group_state(g);
    if (!choose(c, g, &s, r, next, why))
        return false;
    if (s.role != RAFT_LEADER)
        return js_fail_text(why, JS_ERR_RAFT_GENERAL, "%s", raft_rc_text(RAFT_NOT_LEADER));
    js_balance_note_step_down(c);
    return true;
}
