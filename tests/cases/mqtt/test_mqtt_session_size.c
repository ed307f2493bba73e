/* A session that a hub stores stays within max_payload, so that each SUBSCRIBE gets its SUBACK. */
#include "mqtt_rig.h"

/* Subscribes to filters of 100 bytes until one is refused, and returns how many were granted. */
static unsigned subscribe_until_refused(char filling)
{
    uint8_t packet[107] = {0x82, 105, 0, 1, 0, 100};
    unsigned granted = 0;
    add_server("", JETSTREAM "max_payload: 16KB\nleafnodes { listen: \"10.0.0.1:7422\" }");
    add_server("js_domain: hub",
               "max_payload: 16KB\nleafnodes { remotes: [{url: \"nats://10.0.0.1:7422\"}] }");
    sim_server_run(servers[0], 5 * SECOND);
    struct sim_client *c = log_in(1, 'a', false);
    for (; granted < 1000; granted++) {
        memset(packet + 6, filling, 100);
        memcpy(packet + 6, (const char[]){(char)('a' + granted / 26), (char)('a' + granted % 26)}, 2);
        packet[106] = 1;
        if (!exchange(c, slice_make(packet, sizeof packet), SUBACK))
            break;
    }
    CU_ASSERT(slice_eq(sim_client_received(c), SLICE_LIT("\x90\3\0\1\x80")));
    CU_ASSERT_FALSE(has_logged("drops a message"));
    end();
    return granted;
}

static void test_a_full_session_refuses_the_next_filter(void)
{
    CU_ASSERT(subscribe_until_refused('x') >= 20);
    CU_ASSERT(subscribe_until_refused('&') >= 4);
}

static const struct unit_test tests[] = {UNIT_TEST(test_a_full_session_refuses_the_next_filter)};
UNIT_MAIN("mqtt_session_size", tests)
