/* The DUP flag after a reconnect: a repeat has it, and a message that the client never got has not. */
#include "cases/mqtt/mqtt_rig.h"

#define FIRST(id, byte)  SLICE_LIT("\x32\6\0\1t\0" id byte)
#define REPEAT(id, byte) SLICE_LIT("\x3a\6\0\1t\0" id byte)
#define FOR_A_MINUTE     TO("t", 1, .properties = SLICE_LIT("\2\0\0\0\x3c"))
#define DISCONNECT       SLICE_LIT("\xe0\0")

/* The queue hands the session x and y, but the client's window holds only x. Then the client leaves. */
static void leave_with_a_full_window(unsigned server)
{
    struct sim_client *c = log_in(server, 's', false), *publisher = log_in_v5(server);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    publish(publisher, FOR_A_MINUTE, 'x', 1);
    publish(publisher, FOR_A_MINUTE, 'y', 1);
    NEED(exchange(c, SLICE_EMPTY, FIRST("\1", "x")));
    sim_server_run(servers[0], SECOND); /* The record is now current, so the close does not save it. */
    sim_client_close(c);
    sim_server_run(servers[0], SECOND);
}

static void expect_a_repeat_and_a_first_delivery(unsigned server)
{
    struct sim_client *c = log_in(server, 's', true);
    CU_ASSERT_TRUE(exchange(c, SLICE_EMPTY, REPEAT("\1", "x")));
    CU_ASSERT_TRUE(exchange(c, PUBACK, FIRST("\2", "y")));
}

static void a_message_behind_a_full_window_has_none(void)
{
    for (int crashes = 0; crashes < 2; crashes++) {
        add_server("max_ack_pending: 1", JETSTREAM);
        leave_with_a_full_window(0);
        if (crashes)
            crash();
        expect_a_repeat_and_a_first_delivery(0);
        end();
    }
}

static void nor_has_it_at_a_leaf_node_of_a_cluster(void)
{
    grow_to(3);
    add_server("js_domain: hub, max_ack_pending: 1", LINK);
    sim_server_run(servers[0], 5 * SECOND);
    leave_with_a_full_window(3);
    expect_a_repeat_and_a_first_delivery(3);
    end();
}

/* The queue uses the same mark for expiry: it keeps a message whose delivery has begun. */
static void only_the_message_that_was_not_sent_expires(void)
{
    add_server("max_ack_pending: 1", JETSTREAM);
    leave_with_a_full_window(0);
    sim_server_run(servers[0], 120 * SECOND);
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "x"));
    end();
}

/* The queue's leader is another server, so the message and the session's last ack can cross on the route. */
static void a_message_that_crosses_the_disconnect_has_none(void)
{
    grow_to(3);
    struct sim_client *publisher = log_in(0, 'p', false);
    move_leader("$MQTT_msgs", 0);
    subscribe_and_leave(1, 's', SUBSCRIBE_T);
    unsigned first = 0;
    for (int64_t delay = 0; delay < SECOND / 100; delay += SECOND / 5000) {
        struct sim_client *c = log_in(1, 's', true);
        sim_server_run(servers[0], SECOND);
        sim_client_put(publisher, FIRST("\1", "x"));
        sim_server_run(servers[0], delay);
        sim_client_put(c, DISCONNECT);
        NEED(exchange(publisher, SLICE_EMPTY, PUBACK));
        sim_server_run(servers[0], SECOND);
        bool was_sent = sim_client_received(c).len > 0;

        c = log_in(1, 's', true);
        sim_server_run(servers[0], SECOND);
        slice got = sim_client_received(c);
        NEED(got.len > 0);
        CU_ASSERT_EQUAL(got.ptr[0], was_sent ? 0x3a : 0x32);
        first += !was_sent;
        NEED(receives(c, "x"));
        sim_client_close(c);
    }
    CU_ASSERT_TRUE(first > 0 && first < 50); /* The delays cover both orders. */
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_message_behind_a_full_window_has_none),
    UNIT_TEST(nor_has_it_at_a_leaf_node_of_a_cluster),
    UNIT_TEST(only_the_message_that_was_not_sent_expires),
    UNIT_TEST(a_message_that_crosses_the_disconnect_has_none),
};
UNIT_MAIN("the DUP flag of MQTT", tests)
