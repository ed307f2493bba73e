/* The DUP flag after a reconnect: a message has it if, and only if, the client may have got it before. */
#include "cases/mqtt/mqtt_rig.h"

#define FIRST(id, byte)  SLICE_LIT("\x32\6\0\1t\0" id byte)
#define REPEAT(id, byte) SLICE_LIT("\x3a\6\0\1t\0" id byte)
#define DISCONNECT       SLICE_LIT("\xe0\0")

/* The queue hands the session more messages than the client's window holds. */
static void a_message_behind_a_full_window_has_none(void)
{
    add_server("max_ack_pending: 1", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    publish(publisher, TO("t", 1), 'x', 1);
    publish(publisher, TO("t", 1), 'y', 1);
    NEED(exchange(c, SLICE_EMPTY, FIRST("\1", "x")));
    sim_server_run(servers[0], SECOND); /* The record is now current, so the close does not save it. */
    sim_client_close(c);
    sim_server_run(servers[0], SECOND);

    c = log_in(0, 's', true);
    CU_ASSERT_TRUE(exchange(c, SLICE_EMPTY, REPEAT("\1", "x")));
    CU_ASSERT_TRUE(exchange(c, PUBACK, FIRST("\2", "y")));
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
    UNIT_TEST(a_message_that_crosses_the_disconnect_has_none),
};
UNIT_MAIN("the DUP flag of MQTT", tests)
