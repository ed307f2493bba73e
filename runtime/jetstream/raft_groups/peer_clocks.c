/* Compares this server's wall clock with those of its peers, which come with their STATSZ events. A delayed
 * event makes a peer's clock look slow, which postpones expiry and never hastens it. */
#include "jetstream/raft_groups/peer_clocks.h"

#include "base/duration.h"
#include "base/must.h"
#include "jetstream/raft_groups/manager_private.h"

#include <stdlib.h>

#define TOLERANCE (10 * NS_PER_SECOND)

enum {
    /* The consecutive checks, with new events between them, that confirm a wrong clock. */
    CHECKS_TO_CONFIRM = 3,
    CLOCKS_MAX = 64 /* The most clocks that the median is taken from. */
};

static bool agree(int64_t a, int64_t b)
{
    return llabs(a - b) <= TOLERANCE;
}

/* Returns whether the peer's clock confirms this server's. A report from before a step of this server's clock
 * proves nothing: the peer may have had the same wrong time then, and have been corrected or stopped
 * since. */
static bool confirms(const struct js_peer *p, int64_t own)
{
    return p != NULL && p->has_clock && agree(p->clock, own) && agree(p->own_clock, own);
}

bool js_cluster_quorum_agrees_on_time(const struct js_cluster *c, const struct raft_group *g, int64_t offset)
{
    uint32_t agreeing = 0;
    const struct raft_status s = js_group_state(g);
    for (size_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_peers_find(js_cluster_peers(c), s.peers.ids[i]);
        agreeing += s.peers.ids[i] == c->self || confirms(p, offset);
    }
    return agreeing >= s.quorum;
}

static bool has_usable_clock(const struct js_cluster *c, const struct js_peer *p)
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

static void hand_over_on_loop(struct net_loop *l, void *ctx)
{
    const struct hand_over *h = ctx;
    if (!l->stopping)
        raft_shard_hand_over(h->cluster->shards[l->index], &h->to);
}

/* Gives the lead of every group to a member whose clock is near the median. The next check repeats it. */
static void hand_over(struct js_cluster *c, int64_t median)
{
    const struct js_peers *all = js_cluster_peers(c);
    struct hand_over *h = must_malloc(sizeof *h);
    *h = (struct hand_over){.cluster = c, .to.ids = h->ids};
    for (size_t i = 0; i < all->count && h->to.count < CLOCKS_MAX; i++) {
        if (has_usable_clock(c, &all->list[i]) && agree(all->list[i].clock, median))
            h->ids[h->to.count++] = all->list[i].id;
    }
    net_gather(c->options.loops, hand_over_on_loop, free, h);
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

/* The clocks of this server and its peers. */
struct tally {
    int64_t own, clocks[CLOCKS_MAX];
    /* The number of clocks, and how many of them agree with `own`. Both include this server. */
    size_t count, agreeing;
};

static void add_clocks(const struct js_cluster *c, struct tally *t, bool online)
{
    const struct js_peers *all = js_cluster_peers(c);
    for (const struct js_peer *p = all->list; p < all->list + all->count && t->count < CLOCKS_MAX; p++) {
        if (p->id != c->self && p->jetstream && p->has_clock && p->online == online) {
            t->clocks[t->count++] = p->clock;
            t->agreeing += confirms(p, t->own);
        }
    }
}

/* Chooses the time of the replicated streams while the peers dispute this server's clock. That needs a report
 * from after its last step, because all clocks may have stepped together. */
static void choose_time(struct js_cluster *c, const struct tally *t, int64_t median)
{
    const struct js_peers *all = js_cluster_peers(c);
    size_t near = 0;
    bool any_news = false, news_of_median = false;
    for (size_t i = 0; i < t->count; i++)
        near += agree(t->clocks[i], median);
    for (const struct js_peer *p = all->list; p < all->list + all->count; p++) {
        bool news = has_usable_clock(c, p) && agree(p->own_clock, t->own);
        any_news |= news;
        news_of_median |= news && agree(p->clock, median);
    }
    bool has_majority = near > t->count / 2 && news_of_median;
    if (has_majority && !agree(atomic_load(&c->clocks.chosen), median))
        atomic_store(&c->clocks.chosen, median);
    if (has_majority || (any_news && js_clocks_differ(c)))
        atomic_store(&c->clocks.checked, t->own);
}

static int64_t own_clock(const struct js_cluster *c)
{
    return env_wall_ns(c->options.env) - env_mono_ns(c->options.env);
}

void js_clocks_trust_own(struct js_cluster *c)
{
    int64_t own = own_clock(c);
    atomic_store(&c->clocks.chosen, own);
    atomic_store(&c->clocks.checked, own);
}

/* Compares this server's clock with its peers', and updates the count of differing checks and the cluster's
 * time. Returns the median clock, and sets *count to the number of clocks that it was taken from. */
static int64_t compare(struct js_cluster *c, int64_t own, size_t *count)
{
    struct tally t = {.own = own, .clocks = {own}, .count = 1, .agreeing = 1};
    add_clocks(c, &t, true);
    /* The last reports of the offline servers break the tie. */
    if (t.count == 2 && !agree(t.clocks[0], t.clocks[1]))
        add_clocks(c, &t, false);
    qsort(t.clocks, t.count, sizeof t.clocks[0], compare_clocks);
    int64_t median = t.clocks[(t.count - 1) / 2];
    *count = t.count;
    c->clocks.ahead = own - median;
    if (agree(own, median) && t.agreeing > t.count / 2) {
        if (js_clocks_differ(c))
            log_inf(c->options.log, "The system clock agrees with those of the other servers again");
        c->clocks.differing_checks = 0;
        js_clocks_trust_own(c);
        return median;
    }
    js_meta_request_statsz(c);
    if (!js_clocks_differ(c) && ++c->clocks.differing_checks == CHECKS_TO_CONFIRM)
        log_difference(c);
    if (c->clocks.differing_checks > 1)
        choose_time(c, &t, median);
    return median;
}

static void notified(void *)
{
}

/* When the time becomes known, the handover waits for the next check, so that the publishes that have waited
 * for the time are stored first. With only two clocks there is no handover, because either may be the wrong
 * one. */
void js_clocks_check(struct js_cluster *c)
{
    size_t count;
    int64_t own = own_clock(c);
    bool was_known = js_cluster_time(c, own).known;
    int64_t median = compare(c, own, &count);
    if (!was_known && js_cluster_time(c, own).known && c->options.time_is_known != NULL)
        net_gather(c->options.loops, c->options.time_is_known, notified, c->options.meta_ctx);
    else if (js_clocks_differ(c) && count > 2 && !agree(own, median))
        hand_over(c, median);
}

struct js_cluster_time js_cluster_time(const struct js_cluster *c, int64_t own)
{
    int64_t checked = c == NULL ? own : atomic_load(&c->clocks.checked);
    int64_t chosen = c == NULL ? own : atomic_load(&c->clocks.chosen);
    return agree(own, chosen) ? (struct js_cluster_time){own, true}
                              : (struct js_cluster_time){chosen, agree(own, checked)};
}

bool js_cluster_majority_time(const struct js_cluster *c, int64_t *ahead)
{
    int64_t own = own_clock(c);
    struct tally t = {.own = own, .clocks = {own}, .count = 1};
    size_t near = 0;
    add_clocks(c, &t, true);
    qsort(t.clocks, t.count, sizeof t.clocks[0], compare_clocks);
    int64_t median = t.clocks[(t.count - 1) / 2];
    for (size_t i = 0; i < t.count; i++)
        near += agree(t.clocks[i], median);
    *ahead = agree(own, median) ? 0 : own - median;
    return near > 1 && near > t.count / 2;
}

bool js_clocks_differ(const struct js_cluster *c)
{
    return c->clocks.differing_checks >= CHECKS_TO_CONFIRM;
}

int64_t js_cluster_clock_ahead(const struct js_cluster *c)
{
    return c->clocks.ahead;
}
