#include "store/gather.h"

#define SLOW_FSYNC_NS INT64_C(1000000)
#define WAIT_MAX_NS   INT64_C(4000000)
#define PENALTY_MAX   32u

void gather_begin(struct gather *g, uint64_t arrived, int64_t now)
{
    g->served = arrived - g->taken;
    g->taken = arrived;
    g->began = now;
    g->until = 0;
}

void gather_end(struct gather *g, uint64_t arrived, uint64_t early, int64_t now)
{
    /* The shorter of two fsyncs counts, so that one stall does not make a fast disk look slow. */
    int64_t took = now - g->began, fsync = took < g->last_fsync ? took : g->last_fsync;
    g->last_fsync = took;
    if (fsync < SLOW_FSYNC_NS || g->served < 2 || early >= g->served) /* A lone client gains nothing. */
        return;
    if (g->skips > 0) {
        g->skips--;
        return;
    }
    g->goal = arrived + g->served - early;
    g->until = now + (fsync / 4 * 3 < WAIT_MAX_NS ? fsync / 4 * 3 : WAIT_MAX_NS);
}

bool gather_waits(const struct gather *g, uint64_t arrived, int64_t now)
{
    return now < g->until && arrived < g->goal;
}

void gather_waited(struct gather *g, bool reached_goal)
{
    if (reached_goal) {
        g->penalty /= 2;
        return;
    }
    g->skips = g->penalty;
    g->penalty = 2 * g->penalty + 1 < PENALTY_MAX ? 2 * g->penalty + 1 : PENALTY_MAX;
}
