/* Compares this server's wall clock with those of its peers, which come with their STATSZ events. A delayed
 * event makes a peer's clock look slow, which postpones expiry and never hastens it. */
#include "jetstream/cluster/groups/manager_private.h"

#include <stdlib.h>

#define TOLERANCE INT64_C(10000000000)

enum {
    CHECKS_TO_CONFIRM = 3, /* checks in a row, with new events between them */
    CLOCKS_MAX = 64        /* more servers add nothing to the median */
};

static bool agree(int64_t a, int64_t b)
{
    return llabs(a - b) <= TOLERANCE;
}

/* A report from before a step of this server's clock proves nothing: the peer may have had the same wrong
 * time then, and have been corrected or stopped since. */
static bool confirms(const struct js_peer *p, int64_t own)
{
    return p != NULL && p->has_clock && agree(p->clock, own) && agree(p->own_clock, own);
}

bool js_cluster_quorum_agrees_on_time(const struct js_cluster *c, const struct raft_group *g, int64_t offset)
{
    struct raft_status s;
    uint32_t agreeing = 0;
    js_group_status(g, &s);
    for (size_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_peers_find(js_cluster_peers(c), s.peers.ids[i]);
        agreeing += s.peers.ids[i] == c->self || confirms(p, offset);
    }
    return agreeing >= s.quorum;
}

static bool counts(const struct js_cluster *c, const struct js_peer *p)
{
    return p->id != c->self && p->online && p->jetstream && p->has_clock;
}

static int compare_clocks(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* ---- handing over ---- */

struct hand_over {
    struct js_cluster *cluster;
    struct raft_peers to;
    raft_id ids[CLOCKS_MAX];
};

static void hand_over_here(struct net_loop *l, void *ctx)
{
    const struct hand_over *h = ctx;
    if (!l->stopping)
        raft_shard_hand_over(h->cluster->shards[l->index], &h->to);
}

/* Gives the lead of every group to a member whose clock is near the median. The next check repeats it. */
static void hand_over(struct js_cluster *c, int64_t median)
{
    const struct js_peers *all = js_cluster_peers(c);
    struct hand_over *h = malloc(sizeof *h);
    if (h == NULL)
        return;
    *h = (struct hand_over){.cluster = c, .to.ids = h->ids};
    for (size_t i = 0; i < all->count && h->to.count < CLOCKS_MAX; i++) {
        if (counts(c, &all->list[i]) && agree(all->list[i].clock, median))
            h->ids[h->to.count++] = all->list[i].id;
    }
    if (net_gather(c->options.loops, hand_over_here, free, h) != 0)
        free(h);
}

/* ---- the check ---- */

static void log_difference(const struct js_cluster *c)
{
    if (agree(c->clocks.ahead, 0))
        log_err(c->options.log,
                "The system clocks of the servers disagree: correct them. Until a quorum agrees "
                "on the time, no message of a replicated stream expires");
    else
        log_err(c->options.log,
                "The system clock is %.0f s %s those of the other servers: correct it. Until then this "
                "server hands over the lead of its Raft groups",
                (double)llabs(c->clocks.ahead) / 1e9, c->clocks.ahead > 0 ? "ahead of" : "behind");
}

void js_clocks_check(struct js_cluster *c)
{
    const struct js_peers *all = js_cluster_peers(c);
    int64_t own = env_wall_ns(c->options.env) - env_mono_ns(c->options.env), clocks[CLOCKS_MAX] = {own};
    size_t count = 1, agreeing = 1;
    for (size_t i = 0; i < all->count && count < CLOCKS_MAX; i++) {
        if (counts(c, &all->list[i])) {
            clocks[count++] = all->list[i].clock;
            agreeing += confirms(&all->list[i], own);
        }
    }
    qsort(clocks, count, sizeof clocks[0], compare_clocks);
    int64_t median = clocks[(count - 1) / 2];
    bool was_wrong = js_clocks_differ(c);
    c->clocks.ahead = own - median;
    if (agree(own, median) && (count <= 2 || agreeing > count / 2)) {
        c->clocks.differing_checks = 0;
        if (was_wrong)
            log_inf(c->options.log, "The system clock agrees with those of the other servers again");
    } else if (!was_wrong) {
        js_meta_request_statsz(c);
        if (++c->clocks.differing_checks == CHECKS_TO_CONFIRM)
            log_difference(c);
    }
    /* Of two clocks, either may be the wrong one. */
    if (js_clocks_differ(c) && count > 2 && !agree(own, median))
        hand_over(c, median);
}

bool js_clocks_differ(const struct js_cluster *c)
{
    return c->clocks.differing_checks >= CHECKS_TO_CONFIRM;
}

int64_t js_cluster_clock_ahead(const struct js_cluster *c)
{
    return c->clocks.ahead;
}
