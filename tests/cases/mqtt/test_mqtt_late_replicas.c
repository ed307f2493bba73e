/* MQTT's streams get their third replica when the third server joins. */
#include "cases/mqtt/mqtt_rig.h"

static bool all_streams_have(const char *replicas)
{
    static const char *const names[] = {"sess", "msgs", "qos2in", "out", "rmsgs"};
    bool all = true;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        char subject[64];
        snprintf(subject, sizeof subject, "$JS.API.STREAM.INFO.$MQTT_%s", names[i]);
        all = all && api_says(subject, "", replicas);
    }
    return all;
}

static void a_queue_survives_each_server_after_an_early_login(void)
{
    for (unsigned down = 0; down < 2; down++) {
        grow_to(2);
        subscribe_and_leave(0, 'a', SUBSCRIBE_T);
        publish(log_in(1, 'p', false), TO("t", 1), '1', 1);
        grow_to(3);
        CU_ASSERT_TRUE(all_streams_have("\"num_replicas\":3"));
        CU_ASSERT_FALSE(has_logged("too few replicas"));
        sim_server_end(servers[down], SIM_END_STOP);
        sim_server_run(servers[0], 15 * SECOND);
        CU_ASSERT_TRUE(receives(log_in(2, 'a', true), "1"));
        end();
    }
}

/* Only the leaf node has had a login, and it does not know the cluster's size. */
static void the_hub_adds_to_the_streams_of_a_leaf_node(void)
{
    grow_to(2);
    add_server("js_domain: hub", "leafnodes { remotes: [{url: \"nats://10.0.0.1:7422\"}] }");
    sim_server_run(servers[0], 5 * SECOND);
    log_in(2, 'a', false);
    grow_to(4);
    CU_ASSERT_TRUE(all_streams_have("\"num_replicas\":3"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_queue_survives_each_server_after_an_early_login),
    UNIT_TEST(the_hub_adds_to_the_streams_of_a_leaf_node),
};
UNIT_MAIN("MQTT late replicas", tests)
