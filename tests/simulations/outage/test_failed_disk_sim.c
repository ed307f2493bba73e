/* Runs fixed seeds of failed_disk_sim.h, and plants bugs that it must find. */
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/control/control.h"
#include "simulations/outage/failed_disk_sim.h"
#include "unit.h"

static enum bug {
    NO_BUG,
    FAILED_MEMBER_REPLIES, /* it takes its own lack of a leader for the state of the group */
    WATCHERS_STAY,
} bug;

#define WRAP(function) __typeof__(function) __real_##function, __wrap_##function

WRAP(js_peer_is_sound);
bool __wrap_js_peer_is_sound(const struct js_peer *p)
{
    return bug != FAILED_MEMBER_REPLIES && __real_js_peer_is_sound(p);
}

WRAP(stranded_review);
void __wrap_stranded_review(struct hosted_stream *h)
{
    if (bug != WATCHERS_STAY)
        __real_stranded_review(h);
}

static void seeds_are_clean(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(FAILED_DISK_SEEDS, failed_disk_sim), 0);
}

static void planted_bugs_are_found(void)
{
    for (enum bug which = FAILED_MEMBER_REPLIES; which <= WATCHERS_STAY; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, 20, failed_disk_sim));
}

static const struct unit_test tests[] = {UNIT_TEST(seeds_are_clean), UNIT_TEST(planted_bugs_are_found)};
UNIT_MAIN("a failed disk, simulated", tests)
