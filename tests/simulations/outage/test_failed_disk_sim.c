/* Runs fixed seeds of failed_disk_sim.h, and plants bugs that it must find. */
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/control/control.h"
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "sim/sim_disk.h"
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

static bool leader_is_older;
static unsigned ignored_moves;

WRAP(meta_lead_move_consumer);
bool __wrap_meta_lead_move_consumer(struct meta_lead *l, slice body, struct js_failure *why)
{
    ignored_moves += leader_is_older;
    return leader_is_older || __real_meta_lead_move_consumer(l, body, why);
}

static void consumers_that_nobody_has_moved_resume_at_their_position(void)
{
    enum { CONSUMERS = 9, SICK = 2 };
    struct cluster_rig r;
    rig_open(&r, 1, 3, "");
    CU_ASSERT(rig_create(&r, 0, "\"num_replicas\":3") && rig_lead(&r, 0) && rig_publish(&r, 0, 1, 3, 1, 20));
    for (unsigned i = 0; i < CONSUMERS; i++) {
        CU_ASSERT(rig_expect(&r, 0, text_of("$JS.API.CONSUMER.CREATE.S.c%u", i),
                             text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c%u\",\"ack_"
                                     "policy\":\"none\",\"num_replicas\":1,\"mem_storage\":true}}",
                                     i),
                             "\"created\""));
        (void)rig_request(&r, 0, false, text_of("$JS.API.CONSUMER.MSG.NEXT.S.c%u", i), "1", 100 * RIG_MS);
    }
    leader_is_older = true;
    sim_disk_fail(sim_server_disk(r.servers[SICK]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .error = -EIO});
    CU_ASSERT(rig_publish(&r, 0, 4, 6, 1, 20));
    rig_run(&r, 10 * RIG_SECOND);
    sim_disk_heal(sim_server_disk(r.servers[SICK]));
    rig_run(&r, 60 * RIG_SECOND);
    CU_ASSERT(ignored_moves > 0);
    for (unsigned i = 0; i < CONSUMERS; i++)
        CU_ASSERT(rig_expect(&r, 0, text_of("$JS.API.CONSUMER.INFO.S.c%u", i), "", "\"num_pending\":5"));
    leader_is_older = false;
    rig_close(&r);
}

static void seeds_are_clean(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(unit_amount(21, 7), failed_disk_sim), 0);
}

static void planted_bugs_are_found(void)
{
    for (enum bug which = FAILED_MEMBER_REPLIES; which <= WATCHERS_STAY; which++)
        CU_ASSERT(sim_seeds_find_bug(&bug, which, 20, failed_disk_sim));
}

static const struct unit_test tests[] = {UNIT_TEST(seeds_are_clean), UNIT_LONG_TEST(planted_bugs_are_found),
                                         UNIT_TEST(consumers_that_nobody_has_moved_resume_at_their_position)};
UNIT_MAIN("a failed disk, simulated", tests)
