/* Clients that are served without a gap while a leader changes, a member starts or a stream goes away. */
#include "sim/cluster_rig.h"
#include "sim/sim_conn.h"
#include "unit.h"

#include <stdlib.h>

static struct cluster_rig rig;

static bool gets_heartbeat(struct sim_conn *c, unsigned inbox, int64_t timeout)
{
    struct sim_msg *m = sim_conn_take(c, inbox, timeout);
    bool is_heartbeat = m != NULL && m->status == 100;
    free(m);
    return is_heartbeat;
}

static void a_new_leader_sends_the_heartbeat_that_is_due(void)
{
    struct sim_conn c = {0};
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    sim_conn_open(&c, rig.servers[0], false);
    unsigned inbox = sim_conn_subscribe(&c, "push");
    CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                              "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"deliver_subject\":"
                              "\"push\",\"idle_heartbeat\":10000000000}}",
                              "\"config\""));
    CU_ASSERT_FALSE(gets_heartbeat(&c, inbox, 9 * RIG_SECOND));
    CU_ASSERT(gets_heartbeat(&c, inbox, 2 * RIG_SECOND));
    CU_ASSERT_FALSE(gets_heartbeat(&c, inbox, 9 * RIG_SECOND));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.LEADER.STEPDOWN.S.C", "", "success"));
    CU_ASSERT(gets_heartbeat(&c, inbox, 2 * RIG_SECOND));
    CU_ASSERT_FALSE(gets_heartbeat(&c, inbox, 9 * RIG_SECOND));
    sim_conn_close(&c);
    rig_close(&rig);
}

static void a_list_does_not_wait_for_a_deleted_stream(void)
{
    struct sim_conn c = {0};
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_lead_meta(&rig, 0) && rig_lead(&rig, 1));
    sim_conn_open(&c, rig.servers[0], false);
    rig_stall(&rig, 0, 1, true); /* The stream's leader gets the query together with the delete. */
    unsigned list = sim_conn_send_api(&c, "STREAM.LIST", "");
    (void)sim_conn_send_api(&c, "STREAM.DELETE.S", "");
    struct json *reply = sim_conn_take_json(&c, list, RIG_SECOND);
    CU_ASSERT_EQUAL(sim_error_of(reply), 0);
    CU_ASSERT_PTR_NULL(json_at(reply, "missing"));
    json_free(reply);
    sim_conn_close(&c);
    rig_close(&rig);
}

/* The first two servers list each other. The third lists them too, and has to redial one that restarts. */
static void a_restarted_member_is_dialled_at_once(void)
{
    rig_open(&rig, 1, 2, "");
    rig_grow(&rig);
    CU_ASSERT_FATAL(rig_await_monitor(&rig, 2, "HEALTHZ", "\"status\":\"ok\""));
    for (int64_t down = 0; down < RIG_SECOND; down += 250 * RIG_MS) {
        CU_ASSERT_FATAL(rig_lead_meta(&rig, 1));
        rig_stop(&rig, 0);
        rig_run(&rig, 3 * RIG_SECOND + down);
        rig_start(&rig, 0);
        rig_run(&rig, 100 * RIG_MS);
        CU_ASSERT(strstr(rig_monitor(&rig, 0, "ROUTEZ"), "\"remote_name\":\"s3\"") != NULL);
        CU_ASSERT(rig_await_monitor(&rig, 0, "HEALTHZ", "\"status\":\"ok\""));
    }
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_new_leader_sends_the_heartbeat_that_is_due),
    UNIT_TEST(a_list_does_not_wait_for_a_deleted_stream),
    UNIT_TEST(a_restarted_member_is_dialled_at_once),
};
UNIT_MAIN("gaps in a cluster's service", tests)
