/* A server without authentication closes an MQTT socket that sends no CONNECT, and keeps one that does. */
#include "mqtt_rig.h"

static void a_socket_without_a_connect_is_closed(void)
{
    add_server("", JETSTREAM);
    struct sim_client *silent = sim_peer_new(servers[0], MQTT_PORT),
                      *slow = sim_peer_new(servers[0], MQTT_PORT);
    sim_server_run(servers[0], 80 * SECOND);
    CU_ASSERT(exchange(slow, SLICE_LIT("\x10\x0d\0\4MQTT\4\2\0\0\0\1d"), SLICE_LIT("\x20\2\0\0")));
    CU_ASSERT_FALSE(sim_client_is_closed(silent));
    sim_server_run(servers[0], 100 * SECOND);
    CU_ASSERT(sim_client_is_closed(silent));
    CU_ASSERT_FALSE(sim_client_is_closed(slow));
    end();
}

static const struct unit_test tests[] = {UNIT_TEST(a_socket_without_a_connect_is_closed)};
UNIT_MAIN("mqtt silent sockets", tests)
