/* A reload reaches the devices that are connected. */
#include "cases/mqtt/mqtt_rig.h"

static void reload_ack_wait(const char *from, const char *to)
{
    char *at = strstr(config, from);
    NEED(at != NULL && strlen(from) == strlen(to));
    memcpy(at, to, strlen(to)); /* NOLINT(bugprone-not-null-terminated-result): it replaces a part. */
    NEED(sim_server_reload(servers[0], config));
}

static void a_connected_device_takes_a_new_ack_wait(void)
{
    add_server("ack_wait: \"1s\"", JETSTREAM);
    struct sim_client *device = log_in(0, 'd', false);
    NEED(exchange(device, SUBSCRIBE_T, SUBACK));
    reload_ack_wait("\"1s\"", "\"1h\"");
    publish(log_in(0, 'p', false), TO("t", 1), 'a', 1);
    sim_server_run(servers[0], 30 * SECOND);
    const size_t one_packet = 2u + sim_client_received(device).ptr[1];
    CU_ASSERT_EQUAL(sim_client_received(device).len, one_packet);
    reload_ack_wait("\"1h\"", "\"1s\"");
    sim_server_run(servers[0], 30 * SECOND);
    CU_ASSERT_TRUE(sim_client_received(device).len > one_packet);
    end();
}

static const struct unit_test tests[] = {UNIT_TEST(a_connected_device_takes_a_new_ack_wait)};

UNIT_MAIN("MQTT reload", tests)
