#include "jetstream/assignments/converge.h"

#include <stdio.h>

struct plan {
    const struct converge_input *s;
    struct converge_step *step;
    struct peer_set assigned, desired, members; /* `members` are the voting members of the Raft group. */
    bool lingers; /* A server that is no longer assigned stays a member until other servers have its data. */
};

static slice id_of(const struct converge_peer *p)
{
    return slice_make(p->id, 8);
}

static const struct converge_peer *find(const struct converge_view *v, slice id)
{
    for (size_t i = 0; i < v->count; i++) {
        if (slice_eq(id_of(&v->peers[i]), id))
            return &v->peers[i];
    }
    return NULL;
}

static struct peer_set without(const struct peer_set *all, const struct peer_set *these)
{
    struct peer_set s = {0};
    for (size_t i = 0; i < all->count; i++) {
        if (!peer_set_has(these, all->ids[i]))
            peer_set_add(&s, all->ids[i]);
    }
    return s;
}

static bool same(const struct peer_set *a, const struct peer_set *b)
{
    return a->count == b->count && without(a, b).count == 0;
}

/* Sets the step. Always returns true, so that callers can return it to say that a step was chosen. */
static bool set_step(struct plan *w, enum converge_act act, const char *type, const char *text)
{
    w->step->act = act;
    w->step->type = type;
    snprintf(w->step->text, sizeof w->step->text, "%s", text);
    return true;
}

static bool set_peer_step(struct plan *w, enum converge_act act, slice peer, const char *text)
{
    w->step->peer = peer;
    return set_step(w, act, "membership", text);
}

/* ---- ranking servers ---- */

/* Ranks the leader first, then current members, then those whose server is online, then the other members.
 * Among equals the lag decides. */
static uint64_t rank_of(const struct converge_input *s, slice id, bool leader_first)
{
    const struct converge_peer *p = find(s->view, id);
    uint64_t behind = p == NULL ? 0 : p->lag < UINT32_MAX ? p->lag : UINT32_MAX;
    uint64_t tier = leader_first && slice_eq(id, s->self) ? 4
                    : p == NULL || !p->member             ? 0
                    : !peer_set_has(s->online, id)        ? 1
                    : p->live && p->current               ? 3
                                                          : 2;
    return (tier << 32) + (UINT32_MAX - behind);
}

static struct peer_set best(const struct converge_input *s, struct peer_set from, size_t count)
{
    struct peer_set out = {0};
    while (out.count < count && from.count > 0) {
        slice top = from.ids[0];
        for (size_t i = 1; i < from.count; i++) {
            if (rank_of(s, from.ids[i], true) > rank_of(s, top, true))
                top = from.ids[i];
        }
        peer_set_add(&out, top);
        peer_set_remove(&from, top);
    }
    return out;
}

/* Returns the lowest-ranked server, which is removed first. The leader comes last, so that leadership changes
 * at most once. */
static slice lowest_ranked(const struct converge_input *s, const struct peer_set *from)
{
    slice low = from->count == 0 ? SLICE_EMPTY : from->ids[0];
    for (size_t i = 1; i < from->count; i++) {
        if (rank_of(s, from->ids[i], true) <= rank_of(s, low, true))
            low = from->ids[i];
    }
    return low;
}

/* ---- which servers have the data ---- */

static bool has_data(const struct plan *w, const struct converge_peer *p)
{
    const struct converge_input *s = w->s;
    if (slice_eq(id_of(p), s->self))
        return true;
    return s->stream != NULL ? p->caught_up
                             : p->caught_up && !p->fetching && peer_set_has(s->holders, id_of(p));
}

/* Returns the assigned members that have the data. Every member of a consumer's group counts, because it
 * received the state before it was added. */
static struct peer_set members_with_data(const struct plan *w)
{
    struct peer_set out = {0};
    for (size_t i = 0; i < w->members.count; i++) {
        slice id = w->members.ids[i];
        if (peer_set_has(&w->assigned, id) && (w->s->stream != NULL || has_data(w, find(w->s->view, id))))
            peer_set_add(&out, id);
    }
    return out;
}

/* ---- steps ---- */

static void report(struct plan *w, const struct peer_set *peers)
{
    w->step->peers = *peers;
    w->step->members = members_with_data(w);
}

/* The meta leader records a new leader's term before it takes that leader's reports. The term of an earlier
 * group would make it ignore the assigned one. */
static bool plan_term_report(struct plan *w)
{
    const struct asset_group *g = w->s->group;
    if (!slice_eq_str(g->name, w->s->view->group))
        return set_step(w, CONVERGE_WAIT, "meta", "waiting for the assigned group to start");
    if (!g->has_desired || g->desired.id.len == 0)
        return set_step(w, CONVERGE_REPORT, "meta", "requesting desired state from meta leader");
    return g->desired.term != w->s->view->term &&
           set_step(w, CONVERGE_REPORT, "meta", "recording leadership term with meta leader");
}

/* Returns whether `leaving` may be removed: a quorum of the target servers has the data. With `patient`, a
 * live `leaving` also waits for every live target server. */
static bool targets_have_data(const struct plan *w, slice leaving)
{
    size_t ready = 0;
    bool behind = false;
    for (size_t i = 0; i < w->desired.count; i++) {
        const struct converge_peer *p = find(w->s->view, w->desired.ids[i]);
        bool has = p != NULL && p->member && has_data(w, p);
        ready += has;
        behind = behind || (p != NULL && p->live && !has);
    }
    const struct converge_peer *gone = find(w->s->view, leaving);
    return ready >= w->desired.count / 2 + 1 && !(behind && w->s->patient && gone != NULL && gone->live);
}

static bool can_commit_without(const struct plan *w, slice leaving)
{
    size_t voters = 0;
    for (size_t i = 0; i < w->members.count; i++) {
        const struct converge_peer *p = find(w->s->view, w->members.ids[i]);
        voters += !slice_eq(id_of(p), leaving) && p->live && (p->current || slice_eq(id_of(p), w->s->self));
    }
    return voters >= (w->members.count - 1) / 2 + 1;
}

/* Returns whether a live server that an operator has removed must stay a member until it is replaced.
 * Otherwise the failure of a second server would lose the data that only these two have. */
static bool is_needed(const struct plan *w, slice id)
{
    return !slice_eq(id, w->s->self) && peer_set_has(w->s->meta, id) && find(w->s->view, id)->live &&
           (without(&w->desired, &w->members).count > 0 || !targets_have_data(w, id) ||
            !can_commit_without(w, id));
}

/* Returns the best other target server that has the data and can take over leadership, or an empty slice. */
static slice successor(const struct plan *w)
{
    struct peer_set able = {0};
    for (size_t i = 0; i < w->desired.count; i++) {
        const struct converge_peer *p = find(w->s->view, w->desired.ids[i]);
        if (p != NULL && p->member && p->current && !slice_eq(id_of(p), w->s->self) && has_data(w, p))
            peer_set_add(&able, id_of(p));
    }
    const struct peer_set first = best(w->s, able, 1);
    return first.count == 0 ? SLICE_EMPTY : first.ids[0];
}

/* Chooses a step that removes a member that has left the assignment or the cluster. An unresponsive member is
 * removed without waiting. Returns whether it chose a step. */
static bool plan_eviction(struct plan *w)
{
    struct peer_set gone = {0};
    for (size_t i = 0; i < w->members.count; i++) {
        slice id = w->members.ids[i];
        if (peer_set_has(&w->assigned, id) && peer_set_has(w->s->meta, id))
            continue;
        if (is_needed(w, id))
            w->lingers = true;
        else
            peer_set_add(&gone, id);
    }
    slice id = lowest_ranked(w->s, &gone);
    if (id.len == 0)
        return false;
    if (!slice_eq(id, w->s->self))
        return set_peer_step(w, CONVERGE_REMOVE, id, "removing evicted peer");
    slice next = successor(w);
    /* Without a successor this server stays the leader and adds the new members. */
    w->lingers |= next.len == 0;
    return next.len > 0 && set_peer_step(w, CONVERGE_STEP_DOWN, next, "stepping down, evicted from group");
}

/* Returns whether the live members would still be a quorum after an unresponsive member is added. */
static bool has_quorum_with_one_more(const struct plan *w)
{
    size_t live = 0;
    for (size_t i = 0; i < w->members.count; i++)
        live += find(w->s->view, w->members.ids[i])->live;
    return live >= (w->members.count + 1) / 2 + 1;
}

static bool plan_member_addition(struct plan *w)
{
    struct peer_set new = without(&w->assigned, &w->members);
    slice first = SLICE_EMPTY;
    bool learns = false;
    for (size_t i = 0; i < new.count; i++) {
        slice id = new.ids[i];
        const struct converge_peer *p = find(w->s->view, id);
        if (!peer_set_has(&w->desired, id) && !(w->s->hosts != NULL && peer_set_has(w->s->hosts, id)))
            continue;
        if (p != NULL && p->live && p->caught_up)
            return set_peer_step(w, CONVERGE_ADD, id, "adding peer");
        /* A server that is up gets time to answer. Added before it has started, it could not tell that it
         * never voted, and would not count until every member has answered it. */
        bool starting = peer_set_has(w->s->online, id) && !w->s->waited && has_quorum_with_one_more(w);
        learns = learns || (p != NULL && p->live) || starting;
        first = first.len == 0 ? id : first;
    }
    if (first.len == 0)
        return false;
    if (learns)
        return set_step(w, CONVERGE_WAIT, "catchup", "waiting for catchup to add peer");
    if (has_quorum_with_one_more(w))
        return set_peer_step(w, CONVERGE_ADD, first, "adding peer");
    return set_step(w, CONVERGE_WAIT, "quorum", "waiting for quorum to add peer");
}

static bool plan_scale_down(struct plan *w)
{
    if (!w->s->group->desired.scale_down)
        return false;
    w->step->scale_down = best(w->s, w->desired, w->s->replicas < 1 ? 1 : w->s->replicas);
    return set_step(w, CONVERGE_REPORT, "meta", "selecting peers to scale down to");
}

/* Chooses the step that adds the target servers to the assignment. A consumer can only be assigned to servers
 * of its stream. */
static bool plan_wider_assignment(struct plan *w)
{
    struct peer_set more = without(&w->desired, &w->assigned), all = w->assigned;
    if (more.count == 0)
        return false;
    for (size_t i = 0; i < more.count; i++) {
        if (w->s->stream == NULL || asset_group_has(w->s->stream, more.ids[i]))
            peer_set_add(&all, more.ids[i]);
    }
    if (all.count == w->assigned.count)
        return set_step(w, CONVERGE_WAIT, "blocked", "waiting for stream to migrate first");
    report(w, &all);
    return set_step(w, CONVERGE_REPORT, "meta", "expanding assignment with desired peers");
}

static bool plan_membership_report(struct plan *w)
{
    const struct peer_set known = peer_set_of(&w->s->group->desired.members), now = members_with_data(w);
    if (known.count == 0 || without(&now, &known).count == 0)
        return false;
    report(w, &w->assigned);
    return set_step(w, CONVERGE_REPORT, "meta", "reporting membership to meta leader");
}

/* ---- removing old members ---- */

static bool plan_member_removal(struct plan *w)
{
    struct peer_set old = without(&w->members, &w->desired);
    if (old.count == 0 || !same(&w->members, &w->assigned))
        return false;
    if (w->s->straggler.len > 0) {
        set_step(w, CONVERGE_BLOCKED, "blocked", "");
        snprintf(w->step->text, sizeof w->step->text, "waiting for consumer '%.*s' to migrate",
                 (int)w->s->straggler.len, (const char *)w->s->straggler.ptr);
        return true;
    }
    if (w->s->hosts != NULL)
        old = without(&old, w->s->hosts);
    slice id = lowest_ranked(w->s, &old);
    if (id.len == 0)
        return set_step(w, CONVERGE_WAIT, "blocked", "waiting to select a peer to remove");
    if (!targets_have_data(w, id))
        return set_step(w, CONVERGE_WAIT, "catchup", "waiting for desired peers to catch up");
    if (!can_commit_without(w, id))
        return set_step(w, CONVERGE_WAIT, "quorum", "waiting for quorum to remove peer");
    if (peer_set_has(&w->desired, w->s->self))
        return set_peer_step(w, CONVERGE_REMOVE, id, "removing peer");
    slice next = successor(w); /* A leader that stays in the group removes the other members. */
    if (next.len == 0)
        return set_step(w, CONVERGE_WAIT, "membership", "waiting for a desired peer to step down to");
    return set_peer_step(w, CONVERGE_STEP_DOWN, next, "stepping down before removing ourselves");
}

/* ---- choosing and reporting the step ---- */

bool converge_needed(const struct asset_group *g, size_t replicas)
{
    return g->has_desired || g->peers.count > (replicas < 1 ? 1 : replicas);
}

void converge_next(const struct converge_input *s, struct converge_step *step)
{
    struct plan w = {.s = s,
                     .step = step,
                     .assigned = peer_set_of(&s->group->peers),
                     .desired = peer_set_of(&s->group->desired.peers)};
    *step = (struct converge_step){.act = CONVERGE_WAIT, .type = "membership"};
    for (size_t i = 0; i < s->view->count; i++) {
        if (s->view->peers[i].member)
            peer_set_add(&w.members, id_of(&s->view->peers[i]));
    }
    if (plan_term_report(&w))
        return;
    if (s->view->changing) {
        set_step(&w, CONVERGE_WAIT, "membership", "waiting for membership change to commit");
        return;
    }
    if (plan_eviction(&w) || plan_member_addition(&w) || plan_scale_down(&w) || plan_wider_assignment(&w) ||
        plan_membership_report(&w))
        return;
    if (w.lingers) {
        set_step(&w, CONVERGE_WAIT, "catchup", "waiting for desired peers to catch up");
        return;
    }
    if (plan_member_removal(&w))
        return;
    report(&w, &w.members);
    step->match = same(&w.members, &w.assigned);
    set_step(&w, CONVERGE_REPORT, "meta", "waiting for peer set to settle");
}

static void write_set(struct codec_json_writer *w, const char *key, const struct peer_set *ids)
{
    if (ids->count == 0)
        return;
    codec_json_key(w, slice_str(key));
    codec_json_array(w);
    for (size_t i = 0; i < ids->count; i++)
        codec_json_string(w, ids->ids[i]);
    codec_json_array_end(w);
}

void converge_write(struct codec_json_writer *w, slice account, slice stream, slice consumer,
                    const struct converge_input *s, const struct converge_step *step)
{
    codec_json_object(w);
    codec_json_put_string(w, "account", account);
    codec_json_put_string(w, "stream", stream);
    if (consumer.len > 0)
        codec_json_put_string(w, "consumer", consumer);
    if (s->group->has_desired && s->group->desired.id.len > 0)
        codec_json_put_string(w, "id", s->group->desired.id);
    codec_json_put_uint(w, "term", s->view->term);
    write_set(w, "scale_down_peers", &step->scale_down);
    write_set(w, "meta_peers", &step->peers);
    write_set(w, "members", &step->members);
    if (step->match)
        codec_json_put_bool(w, "match", true);
    codec_json_object_end(w);
}
