/* Runs fixed seeds of outage_sim.h, and plants bugs that it must find. */
#include "jetstream/node/view_problems.h"
#include "jetstream/stream/service.h"
#include "simulations/outage/outage_sim.h"
#include "unit.h"

static enum bug {
    NO_BUG,
    ONLY_OWN_STREAMS, /* nobody reports a stream whose servers are all away */
    TRUSTS_THE_DISK,  /* nobody reports a stream whose writes never complete */
} bug;

#define WRAP(function) __typeof__(function) __real_##function, __wrap_##function

WRAP(js_find_offline_assets);
bool __wrap_js_find_offline_assets(const struct js_node *n, struct js_assignment_cursor *at,
                                   const struct finding_sink *sink)
{
    return bug != ONLY_OWN_STREAMS && __real_js_find_offline_assets(n, at, sink);
}

WRAP(stream_service);
struct stream_service __wrap_stream_service(const struct stream *s)
{
    struct stream_service service = __real_stream_service(s);
    service.has_unconfirmed &= bug != TRUSTS_THE_DISK;
    return service;
}

static void seeds_are_clean(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(20, 5), outage_sim), 0);
}

static void planted_bugs_are_found(void)
{
    for (enum bug which = ONLY_OWN_STREAMS; which <= TRUSTS_THE_DISK; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, 40, outage_sim));
}

static const struct unit_test tests[] = {UNIT_TEST(seeds_are_clean), UNIT_LONG_TEST(planted_bugs_are_found)};
UNIT_MAIN("outages of a simulated cluster", tests)
