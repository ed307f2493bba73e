/* A busy consumer's leader moves to the server that leads its stream. */
#include "jetstream/node/consumers/beside_leader.h"
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "sim/rig_consumers.h"
#include "unit.h"

#define NEED CU_ASSERT_TRUE_FATAL

enum { MANY = BESIDE_DELIVERIES + 20 };

static struct cluster_rig rig, *const r = &rig;

static unsigned leader_of(const char *consumer)
{
    static const char key[] = "\"leader\":\"s";
    NEED(rig_await(
        r, 0, consumer != NULL ? text_of("$JS.API.CONSUMER.INFO.S.%s", consumer) : "$JS.API.STREAM.INFO.S",
        "", key));
    return (unsigned)(strstr(r->reply, key)[sizeof key - 1] - '1');
}

static void open_with(unsigned messages)
{
    rig_open(r, 1, 3, "");
    NEED(rig_create(r, 0, "\"num_replicas\":3") && rig_publish(r, 0, 1, messages, 1, 20));
}

static void a_busy_consumer_follows_its_stream_and_delivers_each_message_once(void)
{
    open_with(2 * MANY);
    NEED(rig_add_durable(r, "C", 3));
    for (unsigned round = 1; round <= 2; round++) {
        const unsigned from = leader_of("C"), to = (from + 1) % 3;
        NEED(rig_lead(r, to) && rig_consume(r, "C", 10));
        rig_run(r, 10 * RIG_SECOND);
        CU_ASSERT_EQUAL(leader_of("C"), from);
        NEED(rig_consume(r, "C", MANY - 10));
        CU_ASSERT_EQUAL(leader_of("C"), to);
        CU_ASSERT(rig_has_acked(r, "C", round * MANY));
        CU_ASSERT_PTR_NOT_NULL(
            strstr(r->reply, text_of("\"delivered\":{\"consumer_seq\":%u,", round * MANY)));
    }
    rig_close(r);
}

static void a_leader_that_an_operator_has_placed_stays(void)
{
    open_with(MANY);
    NEED(rig_add_durable(r, "C", 3));
    const unsigned placed = (leader_of("C") + 1) % 3;
    NEED(rig_lead_consumer(r, placed, "C") && rig_lead(r, (placed + 1) % 3) && rig_consume(r, "C", MANY));
    rig_run(r, 2 * RIG_SECOND);
    CU_ASSERT_EQUAL(leader_of("C"), placed);
    rig_close(r);
}

static void the_streams_leader_takes_only_a_few_busy_consumers(void)
{
    open_with(MANY);
    NEED(rig_add_durable(r, "C", 3));
    const unsigned from = leader_of("C"), to = (from + 1) % 3;
    char names[BESIDE_MAX][2] = {};
    NEED(rig_lead(r, to));
    for (unsigned i = 0; i < BESIDE_MAX; i++) {
        names[i][0] = (char)('a' + i);
        NEED(rig_add_durable(r, names[i], 3) && rig_lead_consumer(r, to, names[i]));
    }
    NEED(rig_consume(r, "C", BESIDE_DELIVERIES - 10));
    for (unsigned i = 0; i < BESIDE_MAX; i++)
        NEED(rig_consume(r, names[i], 1));
    NEED(rig_consume(r, "C", 20));
    rig_run(r, 2 * RIG_SECOND);
    CU_ASSERT(leader_of("C") == from && leader_of(NULL) == to);
    rig_close(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_busy_consumer_follows_its_stream_and_delivers_each_message_once),
    UNIT_TEST(a_leader_that_an_operator_has_placed_stays),
    UNIT_TEST(the_streams_leader_takes_only_a_few_busy_consumers),
};
UNIT_MAIN("consumers beside their stream's leader", tests)
