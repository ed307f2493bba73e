#include "jetstream/raft_groups/manager_private.h"

#define CALM_AFTER (120 * RAFT_S)
/* The interval between turns, within which the reports show the last move. */
#define TURN_EVERY (4 * RAFT_S)
#define TURN_LASTS RAFT_S

enum {
    PAUSE_S = 30 * 60, /* The seconds for which balancing pauses after an operator's step-down. */
    LEAST_DIFFERENCE = 2,
};

static int64_t now_of(const struct js_cluster *c)
{
    return env_mono_ns(c->options.env);
}

void js_balance_enable(struct js_cluster *c, bool on)
{
    atomic_store(&c->balance.on, on);
}

static void pause_for(struct js_cluster *c, uint32_t seconds)
{
    int64_t until = now_of(c) + seconds * RAFT_S, known = atomic_load(&c->balance.paused_until);
    while (known < until && !atomic_compare_exchange_weak(&c->balance.paused_until, &known, until))
        ;
}

void js_balance_note_step_down(struct js_cluster *c)
{
    pause_for(c, PAUSE_S);
}

static bool is_paused(const struct js_cluster *c)
{
    return now_of(c) < atomic_load(&c->balance.paused_until);
}

void js_balance_set_counts(struct js_cluster *c, unsigned loop, const uint32_t leads[JS_LEAD_KINDS])
{
    for (size_t kind = 0; kind < JS_LEAD_KINDS; kind++)
        atomic_store(&c->wires[loop].leads[kind], leads[kind]);
}

/* Returns the report of a server that takes part, or NULL. */
static const struct js_report *report_of(const struct js_peer *p)
{
    return p != NULL && p->report != NULL && (p->report->flags & REPORT_BALANCES) != 0 ? p->report : NULL;
}

/* ---- the meta leader ---- */

static bool all_can_serve(const struct js_cluster *c, const struct raft_peers *members)
{
    for (uint32_t i = 0; i < members->count; i++) {
        const struct js_peer *p = js_peers_find(js_cluster_peers(c), members->ids[i]);
        if (!js_peer_can_serve(p, JS_NO_STREAM))
            return false;
        if (p->report != NULL && (p->report->lag_count > 0 || (p->report->flags & REPORT_ALL_LAG) != 0))
            return false;
    }
    return true;
}

static bool leads_too_many(const struct js_peers *all, const struct js_report *r)
{
    for (size_t i = 0; i < all->count; i++) {
        const struct js_report *other = report_of(&all->list[i]);
        for (size_t kind = 0; other != NULL && kind < JS_LEAD_KINDS; kind++) {
            if (r->leads[kind] >= other->leads[kind] + LEAST_DIFFERENCE)
                return true;
        }
    }
    return false;
}

/* Returns the next server that leads too many groups, or 0. The turns go round-robin, because the busiest
 * server may have no group that can move. */
static raft_id next_turn(struct js_cluster *c)
{
    const struct js_peers *all = js_cluster_peers(c);
    for (size_t i = 0; i < all->count; i++) {
        c->balance.last_turn = (c->balance.last_turn + 1) % all->count;
        const struct js_peer *p = &all->list[c->balance.last_turn];
        if (report_of(p) != NULL && leads_too_many(all, p->report))
            return p->id;
    }
    return 0;
}

/* Returns the server whose turn begins now, or 0. */
static raft_id give_turn(struct js_cluster *c)
{
    struct js_balance *b = &c->balance;
    const struct raft_status meta = js_group_state(c->meta.group);
    int64_t now = now_of(c);
    if (b->next_turn_at == 0 || meta.leader == 0 || !all_can_serve(c, &meta.peers))
        b->next_turn_at = now + CALM_AFTER;
    if (!meta.leading || now < b->next_turn_at || is_paused(c))
        return 0;
    b->next_turn_at = now + TURN_EVERY;
    return next_turn(c);
}

/* ---- reports ---- */

void js_balance_write(struct js_cluster *c, struct js_report *r)
{
    if (!atomic_load(&c->balance.on)) {
        c->balance.next_turn_at = 0;
        return;
    }
    r->flags |= REPORT_BALANCES;
    for (unsigned loop = 0; loop < c->count; loop++) {
        for (size_t kind = 0; kind < JS_LEAD_KINDS; kind++)
            r->leads[kind] += atomic_load(&c->wires[loop].leads[kind]);
    }
    /* All servers report the remaining pause, so that it outlasts restarts. Rounding down keeps them from
     * extending each other's pause. */
    int64_t left_s = (atomic_load(&c->balance.paused_until) - now_of(c)) / RAFT_S - 1;
    r->pause_s = left_s > 0 ? (uint32_t)left_s : 0;
    r->turn = give_turn(c);
}

void js_balance_read(struct js_cluster *c, const struct js_report *r)
{
    if (r->pause_s > 0)
        pause_for(c, r->pause_s < PAUSE_S ? r->pause_s : PAUSE_S);
    if (r->turn != c->self || !atomic_load(&c->balance.on))
        return;
    atomic_store(&c->balance.turn_until, now_of(c) + TURN_LASTS);
    js_fitness_review(c);
}

/* ---- the server whose turn it is ---- */

/* Returns the member with the fewest leaders, if it leads far enough fewer than this server. Returns 0 if a
 * member does not take part or cannot serve. */
static raft_id least_busy(const struct js_cluster *c, const struct raft_group *g, enum js_lead_kind kind)
{
    const struct js_peers *all = js_cluster_peers(c);
    const struct js_report *own = report_of(js_peers_find(all, c->self));
    struct raft_peer_status s;
    raft_id best = 0;
    uint32_t fewest = UINT32_MAX;
    for (size_t i = 0; raft_peer_at(raft_node_raft(raft_group_node(g)), i, &s); i++) {
        const struct js_peer *p = js_peers_find(all, s.id);
        if (report_of(p) == NULL || !s.member || !s.caught_up || !js_group_member_can_serve(c, g, s.id))
            return 0;
        if (!p->evacuated && p->report->leads[kind] < fewest) {
            best = s.id;
            fewest = p->report->leads[kind];
        }
    }
    return own != NULL && best != 0 && own->leads[kind] >= fewest + LEAST_DIFFERENCE ? best : 0;
}

raft_id js_balance_take_turn(struct js_cluster *c, const struct raft_group *g, enum js_lead_kind kind)
{
    int64_t until = atomic_load(&c->balance.turn_until);
    if (until < raft_group_now(g) || is_paused(c) || js_group_state(g).changing)
        return 0;
    raft_id to = least_busy(c, g, kind);
    return to != 0 && atomic_compare_exchange_strong(&c->balance.turn_until, &until, 0) ? to : 0;
}
