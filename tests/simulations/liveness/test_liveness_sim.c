/* Runs fixed seeds of liveness_sim.h, and plants bugs that it must find. The linker replaces the wrapped
 * functions (--wrap in CMakeLists.txt). */
#include "base/ack_window.h"
#include "jetstream/group_log/read_index.h"
#include "jetstream/raft_groups/manager.h"
#include "raft/raft_private.h"
#include "simulations/liveness/liveness_sim.h"
#include "unit.h"

static enum bug {
    NO_BUG,
    OWN_CLOCK,        /* a leader expires messages by its own clock */
    WAITS_FOR_ALL,    /* a member with a new disk counts only after all others have replied */
    FIXED_WINDOW,     /* a catch-up always has its largest window */
    READ_BY_SEQUENCE, /* a replica takes a new leader's last sequence for the read index */
} bug;

#define WRAP(function) __typeof__(function) __real_##function, __wrap_##function

WRAP(js_cluster_quorum_agrees_on_time);
bool __wrap_js_cluster_quorum_agrees_on_time(const struct js_cluster *c, const struct raft_group *g,
                                             int64_t offset)
{
    return bug == OWN_CLOCK || __real_js_cluster_quorum_agrees_on_time(c, g, offset);
}

WRAP(js_cluster_time);
struct js_cluster_time __wrap_js_cluster_time(const struct js_cluster *c, int64_t own)
{
    return __real_js_cluster_time(bug == OWN_CLOCK ? NULL : c, own);
}

WRAP(raft_doubt_cleared);
void __wrap_raft_doubt_cleared(struct raft *r, uint64_t term)
{
    if (bug != WAITS_FOR_ALL)
        __real_raft_doubt_cleared(r, term);
}

WRAP(ack_window_size);
int64_t __wrap_ack_window_size(const struct ack_window *w, int64_t max, int64_t now)
{
    return bug == FIXED_WINDOW ? max : __real_ack_window_size(w, max, now);
}

static struct read_view planted(const struct read_view *view)
{
    struct read_view v = *view;
    v.go_leads |= bug == READ_BY_SEQUENCE;
    return v;
}

WRAP(read_index_turn);
enum read_verdict __wrap_read_index_turn(struct read_index *p, const struct read_link *link,
                                         const struct read_view *view, int64_t now)
{
    const struct read_view v = planted(view);
    return __real_read_index_turn(p, link, &v, now);
}

WRAP(read_index_on_sequence);
void __wrap_read_index_on_sequence(struct read_index *p, uint32_t number, raft_id from, uint64_t last,
                                   const struct read_view *view)
{
    const struct read_view v = planted(view);
    __real_read_index_on_sequence(p, number, from, last, &v);
}

static void seeds_are_clean(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(25, 6), liveness_sim), 0);
}

static void planted_bugs_are_found(void)
{
    for (enum bug which = OWN_CLOCK; which <= READ_BY_SEQUENCE; which++) {
        CU_ASSERT(sim_seeds_find_bug(&bug, which, 100, liveness_sim));
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(seeds_are_clean),
    UNIT_LONG_TEST(planted_bugs_are_found),
};
UNIT_MAIN("liveness of a simulated cluster", tests)
