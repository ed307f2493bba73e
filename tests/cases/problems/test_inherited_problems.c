/* A consumer's problem goes on under its next leader, and a healthy consumer gets none. */
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "unit.h"

#define NEED CU_ASSERT_TRUE_FATAL

static struct cluster_rig rig;

static void begin(const char *more)
{
    rig_open(&rig, 1, 3, "");
    NEED(rig_create(&rig, 0, "\"num_replicas\":3"));
    NEED(rig_await(
        &rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
        text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\"%s}}",
                more),
        "num_pending"));
    NEED(rig_lead_consumer(&rig, 0, "C"));
}

static bool next_leader_has(const char *problem)
{
    NEED(rig_lead_consumer(&rig, 1, "C"));
    rig_run(&rig, 7 * RIG_SECOND);
    bool has = strstr(rig_monitor(&rig, 1, "HEALTHZ"), problem) != NULL;
    rig_close(&rig);
    return has;
}

static void an_unread_consumer_stays_unread(void)
{
    for (unsigned is_old = 0; is_old < 2; is_old++) {
        begin("");
        rig_run(&rig, is_old ? 0 : 100 * RIG_SECOND);
        NEED(rig_publish(&rig, 0, 1, 1, 1, 20));
        rig_run(&rig, is_old ? 100 * RIG_SECOND : 0);
        CU_ASSERT_EQUAL(next_leader_has("consumer_unread"), is_old);
    }
}

static void dead_letters_go_on_failing(void)
{
    begin(",\"max_deliver\":1,\"ack_wait\":1000000000,\"metadata\":{\"midge.dead_letter\":\"nowhere\"}");
    NEED(rig_publish(&rig, 0, 1, 1, 1, 20));
    sim_client_send(rig_client(&rig, 0, false), "PUB $JS.API.CONSUMER.MSG.NEXT.S.C _A.1 0\r\n\r\n");
    rig_run(&rig, 30 * RIG_SECOND);
    CU_ASSERT(next_leader_has("dead_letters_failing"));
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_unread_consumer_stays_unread),
    UNIT_TEST(dead_letters_go_on_failing),
};
UNIT_MAIN("inherited problems", tests)
