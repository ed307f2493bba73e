/* A client closes its connection and reconnects before the server has read its last packets. */
#include "cases/mqtt/mqtt_rig.h"

#define WITH_WILL(flags) SLICE_LIT("\x10\x13\0\4MQTT\4" flags "\0\0\0\1d\0\1t\0\1W")
#define ACCEPTED         SLICE_LIT("\x20\2\0\0")

/* The server stops reading at the SUBSCRIBE, until the disk has stored the session's record. */
static struct sim_client *leave_during_a_stall(slice connect, slice last, unsigned next_server)
{
    struct sim_client *old = sim_peer_new(servers[0], MQTT_PORT), *reader = log_in(0, 'r', false);
    NEED(exchange(old, connect, ACCEPTED) && exchange(reader, SUBSCRIBE_T, SUBACK));
    for (unsigned i = 0; i < count; i++)
        sim_server_stall(servers[i], SIM_STALL_JOBS);
    sim_client_put(old, SLICE_LIT("\x82\6\0\1\0\1x\1"));
    sim_client_put(old, last);
    sim_server_run(servers[0], SECOND / 100);
    sim_client_close(old);
    sim_server_run(servers[0], SECOND / 10);
    struct sim_client *again = sim_peer_new(servers[next_server], MQTT_PORT);
    sim_client_put(again, connect);
    sim_server_run(servers[0], SECOND / 10);
    for (unsigned i = 0; i < count; i++)
        sim_server_stall(servers[i], SIM_STALL_NONE);
    CU_ASSERT_TRUE(exchange(again, SLICE_EMPTY, SLICE_LIT("\x20\2")));
    return reader;
}

#define QOS_0 "\x30\4\0\1t0"
#define QOS_1         \
    "\x32\6\0\1t\0\2" \
    "1"
#define DISCONNECT "\xe0\0"

static void the_last_messages_arrive_and_the_will_does_not(void)
{
    add_server("", JETSTREAM);
    CU_ASSERT_TRUE(receives(leave_during_a_stall(WITH_WILL("\6"), SLICE_LIT(QOS_0 DISCONNECT), 0), "0"));
    end();
    for (unsigned next = 0; next < 2; next++) {
        grow_to(3);
        CU_ASSERT_TRUE(
            receives(leave_during_a_stall(WITH_WILL("\6"), SLICE_LIT(QOS_0 DISCONNECT), next), "0"));
        end();
    }
}

static void a_message_that_the_client_must_repeat_is_not_published(void)
{
    add_server("", JETSTREAM);
    CU_ASSERT_TRUE(
        receives(leave_during_a_stall(WITH_WILL("\4"), SLICE_LIT(QOS_1 QOS_0 DISCONNECT), 0), "0"));
    end();
}

static void a_clean_session_repeats_nothing_so_its_message_is_published(void)
{
    add_server("", JETSTREAM);
    CU_ASSERT_TRUE(receives(leave_during_a_stall(WITH_WILL("\6"), SLICE_LIT(QOS_1 DISCONNECT), 0), "1"));
    end();
    for (unsigned next = 0; next < 2; next++) {
        grow_to(3);
        CU_ASSERT_TRUE(
            receives(leave_during_a_stall(WITH_WILL("\6"), SLICE_LIT(QOS_1 DISCONNECT), next), "1"));
        end();
    }
}

static void the_will_follows_a_close_without_disconnect(void)
{
    add_server("", JETSTREAM);
    CU_ASSERT_TRUE(receives(leave_during_a_stall(WITH_WILL("\6"), SLICE_LIT(QOS_0), 0), "0W"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(the_last_messages_arrive_and_the_will_does_not),
    UNIT_TEST(a_message_that_the_client_must_repeat_is_not_published),
    UNIT_TEST(a_clean_session_repeats_nothing_so_its_message_is_published),
    UNIT_TEST(the_will_follows_a_close_without_disconnect),
};
UNIT_MAIN("MQTT last packets", tests)
