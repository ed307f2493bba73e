/* The consumer that a crashed server has left on $MQTT_rmsgs does not keep that server from MQTT. */
#include "cases/mqtt/mqtt_rig.h"

#define LIMITED(consumers)                                  \
    "accounts { A { jetstream { max_consumers: " #consumers \
    " }, users: [{user: u, password: p}] } }\nno_auth_user: u\n"
#define RETAINED "$JS.API.STREAM.INFO.$MQTT_rmsgs"

static void a_single_server_admits_clients_after_each_crash(void)
{
    add_server("", JETSTREAM LIMITED(1));
    log_in(0, 'a', false);
    for (int i = 0; i < 2; i++) {
        config[strlen("server_name: ")]++; /* A server without a name has another one after each start. */
        crash();
        log_in(0, 'a', true);
    }
    end();
}

static void a_member_deletes_only_its_own_consumer(void)
{
    while (count < 3)
        add_server("",
                   JETSTREAM LIMITED(3) "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: "
                                        "[\"nats://10.0.0.%u:6222\"] }",
                   count + 1, count == 0 ? 2u : 1u);
    sim_server_run(servers[0], 15 * SECOND);
    for (unsigned i = 0; i < 3; i++)
        log_in(i, (char)('a' + i), false);
    crash();
    sim_server_run(servers[0], 15 * SECOND);
    log_in(2, 'c', true);
    CU_ASSERT_TRUE(api_says(RETAINED, "", "\"consumer_count\":3"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_single_server_admits_clients_after_each_crash),
    UNIT_TEST(a_member_deletes_only_its_own_consumer),
};
UNIT_MAIN("MQTT leftovers", tests)
