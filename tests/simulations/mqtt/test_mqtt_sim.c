/* MQTT sessions keep the standard's guarantees (mqtt_sim.h). */
#include "simulations/mqtt/mqtt_copies_sim.h"
#include "simulations/mqtt/mqtt_fleet_sim.h"
#include "simulations/mqtt/mqtt_sim.h"
#include "simulations/mqtt/mqtt_slow_sim.h"
#include "unit.h"

enum { SEEDS = 8 };

static void test_histories(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(SEEDS, mqtt_sim), 0);
    const struct mqtt_sim_totals sum = mqtt_sim_totals();
    printf("%u received, %u of them again; %u takeovers, %u moves, %u restarts, %u full disks, %u refusals\n",
           sum.received, sum.resent, sum.takeovers, sum.moves, sum.restarts, sum.full_disks, sum.refusals);
    CU_ASSERT(sum.received > 0 && sum.resent > 0 && sum.takeovers > 0 && sum.full_disks > 0 &&
              sum.refusals > 0 && sum.captured > 0 && sum.full_stores > 0);
}

/* Each server of each topology gets one fault here. `simulate mqtt-fleet` runs all combinations. */
static void fleets_work_on_every_topology(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(MQTT_FLEET_CELLS / unit_amount(5, 15), mqtt_fleet_sim), 0);
}

static void a_refused_retained_message_is_delivered_once(void)
{
    CU_ASSERT_PTR_NULL(mqtt_fleet_sim(100797, NULL));
}

static void a_full_disk_after_an_election_closes_no_publisher(void)
{
    CU_ASSERT_PTR_NULL(mqtt_fleet_sim(101122, NULL));
}

static void a_stale_replica_does_not_confirm_the_retained_index(void)
{
    CU_ASSERT_PTR_NULL(mqtt_fleet_sim(400012, NULL));
    CU_ASSERT_PTR_NULL(mqtt_fleet_sim(87, NULL));
}

static void a_member_with_a_full_disk_lets_the_meta_leader_reply_first(void)
{
    CU_ASSERT_PTR_NULL(mqtt_fleet_sim(2001937, NULL));
}

static void several_writes_that_cross_leave_one_value(void)
{
    CU_ASSERT_PTR_NULL(mqtt_fleet_sim(920245, NULL));
    CU_ASSERT_PTR_NULL(mqtt_fleet_sim(920407, NULL));
}

/* A server that repeats the failed removal of an entry without a pause never ends this seed. */
static void queues_are_served_while_a_full_disk_keeps_an_old_entry(void)
{
    CU_ASSERT_PTR_NULL(mqtt_sim(850061, NULL));
}

/* Each kind of holder on a single server, and a queue whose leader steps down. */
static void slow_subscribers_give_way_in_a_full_store(void)
{
    static const uint64_t seeds[] = {1, 3, 5, 12, 120, 121};
    for (size_t i = 0; i < sizeof seeds / sizeof seeds[0]; i++)
        CU_ASSERT_PTR_NULL(mqtt_slow_sim(seeds[i], NULL));
}

static void responses_and_mapped_messages_arrive_in_every_setup(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(MQTT_COPIES_SETUPS, mqtt_copies_sim), 0);
}

static const struct unit_test tests[] = {
    UNIT_TEST(responses_and_mapped_messages_arrive_in_every_setup),
    UNIT_TEST(slow_subscribers_give_way_in_a_full_store),
    UNIT_TEST(test_histories),
    UNIT_TEST(fleets_work_on_every_topology),
    UNIT_TEST(a_stale_replica_does_not_confirm_the_retained_index),
    UNIT_TEST(a_refused_retained_message_is_delivered_once),
    UNIT_TEST(a_full_disk_after_an_election_closes_no_publisher),
    UNIT_TEST(a_member_with_a_full_disk_lets_the_meta_leader_reply_first),
    UNIT_TEST(several_writes_that_cross_leave_one_value),
    UNIT_TEST(queues_are_served_while_a_full_disk_keeps_an_old_entry),
};
UNIT_MAIN("MQTT sessions, simulated", tests)
