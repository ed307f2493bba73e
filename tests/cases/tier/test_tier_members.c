/* Members of a cluster that lose the tier, or that stop together. */
#include "server/server.h"
#include "sim/sim_server_private.h"

#include "cases.h"

static void a_member_without_the_tier_gives_up_its_streams_and_gets(void)
{
    unsigned order[RIG_SERVERS_MAX];
    open_with(3, TIER, "\"num_replicas\":3,\"allow_direct\":true," TIERED);
    evict(1, 5, 1);
    NEED(rig_lead(r, 2));
    bucket->stray = sim_server_host(r->servers[2]);
    bucket->elsewhere = sim_bucket_new(sim_server_sched(r->servers[0]));
    bucket->elsewhere->faults.down = true;
    wait_minutes(1);
    CU_ASSERT(rig_replicas(r, 0, order) == 3 && order[0] != 2);
    for (unsigned i = 0; i < 12; i++)
        CU_ASSERT(rig_expect(r, 2, "$JS.API.DIRECT.GET.S", "{\"seq\":1}", "message-1-"));
    evict(6, 10, 1);
    bucket->stray = NULL;
    wait_minutes(1);
    NEED(rig_lead(r, 2));
    wait_minutes(1);
    CU_ASSERT(rig_replicas(r, 0, order) == 3 && order[0] == 2);
    sim_bucket_free(bucket->elsewhere);
    rig_close(r);
}

static void members_that_stop_together_upload_the_rest(void)
{
    open_with(3, TIER,
              "\"num_replicas\":3,\"metadata\":{\"midge.tier.local_bytes\":\"1000000000\",\"midge.tier."
              "upload_interval\":\"1h\"}");
    NEED(rig_lead(r, 0) && rig_lead_meta(r, 0)); /* The others have nothing to hand over. */
    NEED(rig_publish(r, 0, 1, 5, 1, 100));
    rig_run(r, 15 * RIG_SECOND);
    NEED(sim_bucket_count(bucket, ".seg") == 0);
    char before[BUCKET_KEY_MAX];
    NEED(sim_bucket_newest_checkpoint(bucket) != NULL);
    memcpy(before, sim_bucket_newest_checkpoint(bucket)->key, sizeof before);
    bucket->faults.delay = 200 * RIG_MS;
    for (unsigned i = 0; i < 3; i++)
        server_end(sim_server_core(r->servers[i]));
    unsigned running = 7; /* a bit for each server, which falls silent as soon as it is done */
    for (unsigned step = 0; running != 0 && step < 3000; step++) {
        rig_run(r, 5 * RIG_MS);
        for (unsigned i = 0; i < 3; i++) {
            if ((running >> i & 1) != 0 && r->servers[i]->done) {
                rig_isolate(r, i, true);
                running &= ~(1u << i);
            }
        }
    }
    NEED(running == 0);
    CU_ASSERT_STRING_NOT_EQUAL(sim_bucket_newest_checkpoint(bucket)->key, before);
    for (unsigned i = 0; i < 3; i++)
        sim_server_end(r->servers[i], SIM_END_STOP);
    for (unsigned i = 0; i < 3; i++)
        rig_isolate(r, i, false);
    NEED(sim_bucket_count(bucket, ".seg") == 1);
    for (unsigned i = 0; i < 3; i++)
        rig_start(r, i);
    bucket->faults.down = true;
    CU_ASSERT(rig_await(r, 0, INFO, "", "\"uploaded_seq\":5,"));
    rig_close(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_member_without_the_tier_gives_up_its_streams_and_gets),
    UNIT_TEST(members_that_stop_together_upload_the_rest),
};
UNIT_MAIN("tiered streams: members", tests)
