/* Stored MQTT messages reach the sessions of other domains and accounts through forwarding queues. */
#include "mqtt_rig.h"

#define STORE(more) "jetstream { store_dir: \"/data\", max_mem: 64M, " more " }\n"
#define SITE(name)  STORE("max_file: 1G, domain: " name) LINK

static void run(int seconds)
{
    sim_server_run(servers[0], seconds * SECOND);
}

static void silence_link(unsigned site, bool silent)
{
    sim_cut(sim_server_host(servers[0]), sim_server_host(servers[site]), silent);
    sim_cut(sim_server_host(servers[site]), sim_server_host(servers[0]), silent);
}

/* Discards what the silent link holds, and lets the site connect again. */
static void replace_link(unsigned site)
{
    sim_reset(sim_server_host(servers[0]), sim_server_host(servers[site]));
    silence_link(site, false);
    run(10);
}

static void send_as(struct sim_client *c, uint8_t qos, char byte)
{
    publish(c, TO("t", qos), byte, 1);
    if (qos == 2)
        NEED(exchange(c, PUBREL, PUBCOMP));
}

static void messages_from_an_outage_arrive_once_and_in_order(void)
{
    for (unsigned kind = 0; kind < 12; kind++) {
        const unsigned from = kind % 3;
        const uint8_t qos = 1 + kind / 3 % 2;
        add_server("", kind < 6 ? JETSTREAM HUB : STORE("max_file: 1G") HUB);
        add_server("", SITE("one"));
        add_server("", SITE("two"));
        for (unsigned i = 0; i < 3; i++)
            subscribe_and_leave(i, 's', SUBSCRIBE_T);
        struct sim_client *c = log_in(from, 'p', false);
        run(5);
        send_as(c, qos, '1');
        run(1);
        silence_link(2, true);
        send_as(c, qos, '2');
        send_as(c, qos, '3');
        run(1);
        crash();
        replace_link(2);
        send_as(from == 2 ? log_in(2, 'p', true) : c, qos, '4');
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT(receives(log_in(i, 's', true), "1234"));
        run(5);
        CU_ASSERT(api_says("$JS.two.API.STREAM.INFO.$MQTT_msgs", "", "\"messages\":2,")); /* two entries */
        CU_ASSERT_FALSE(has_logged("will miss"));
        end();
    }
}

static void a_new_leader_goes_on_forwarding_and_following(void)
{
    grow_to(3);
    add_server("", SITE("one"));
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    subscribe_and_leave(3, 's', SUBSCRIBE_T);
    struct sim_client *hub = log_in(1, 'p', false);
    run(5);
    for (unsigned i = 0; i < 3; i++) {
        sim_server_end(servers[3], SIM_END_STOP);
        move_leader("$MQTT_msgs", i);
        send_as(hub, 1, (char)('a' + i));
        sim_server_again(servers[3], config);
        run(10);
        send_as(log_in(3, 'p', i > 0), 1, (char)('1' + i));
        run(5);
    }
    CU_ASSERT(receives(log_in(0, 's', true), "a1b2c3") && receives(log_in(3, 's', true), "a1b2c3"));
    end();
}

static void a_queue_for_an_absent_domain_gives_way_to_the_site(void)
{
    add_server("", JETSTREAM HUB);
    add_server("", STORE("max_file: 1M, domain: one") LINK);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(1, 'p', false);
    run(5);
    silence_link(1, true);
    for (int i = 0; i < 300; i++) {
        publish(c, TO("t", 1), 'x', 10000);
        sim_server_run(servers[0], SECOND / 10);
    }
    CU_ASSERT(has_logged("the queue for") && has_logged("domain hub"));
    end();
}

static void a_mapping_beyond_a_leaf_link_keeps_the_qos(void)
{
    add_server("", JETSTREAM HUB "mappings { old: t }");
    add_server("", SITE("one"));
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(1, 'p', false), *awake = log_in(0, 'a', false);
    NEED(exchange(awake, SUBSCRIBE_T, SUBACK));
    run(5);
    publish(c, TO("old", 1), 'm', 1);
    CU_ASSERT(receives(awake, "m") && receives(log_in(0, 's', true), "m"));
    end();
}

static void a_republished_message_keeps_the_qos(void)
{
    add_server("", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *awake = log_in(0, 'a', false);
    NEED(exchange(awake, SUBSCRIBE_T, SUBACK));
    NEED(api_says("$JS.API.STREAM.CREATE.R",
                  "{\"name\":\"R\",\"subjects\":[\"in\"],\"republish\":{\"src\":\"in\",\"dest\":\"t\"}}",
                  "\"created\""));
    publish(log_in(0, 'p', false), TO("in", 1), 'm', 1);
    CU_ASSERT(receives(awake, "m") && receives(log_in(0, 's', true), "m"));
    end();
}

/* Connects with a clean session as the user "b". */
static struct sim_client *log_in_to_b(void)
{
    struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
    NEED(exchange(c, SLICE_LIT("\x10\x13\0\4MQTT\4\xc2\0\0\0\1p\0\1b\0\1p"), SLICE_LIT("\x20\2\0\0")));
    return c;
}

static void an_import_keeps_the_qos(void)
{
#define STORED(subject) "\"$MQTT.msgs." subject "\""
    static const char *const shares[][2] = {
        {"imports: [{stream: {account: B, subject: u}, to: t}]", "exports: [{stream: u}]"},
        {"exports: [{service: t}]", "imports: [{service: {account: A, subject: t}, to: u}]"},
        {"imports: [{stream: {account: B, subject: u}, to: t}\n"
         "{stream: {account: B, subject: " STORED("u") "}, to: " STORED("t") "}]",
         "exports: [{stream: u}, {stream: " STORED("u") "}]"}};
    for (size_t i = 0; i < sizeof shares / sizeof shares[0]; i++) {
        add_server("",
                   JETSTREAM "no_auth_user: a\naccounts {\n"
                             "A { jetstream: on, users: [{user: a, password: p}], %s }\n"
                             "B { jetstream: on, users: [{user: b, password: p}], %s } }",
                   shares[i][0], shares[i][1]);
        subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1+\1"));
        struct sim_client *c = log_in_to_b(), *awake = log_in(0, 'a', false);
        NEED(exchange(awake, SUBSCRIBE_T, SUBACK));
        publish(c, TO("u", 1), '1', 1);
        publish(c, TO("v", 1), 'x', 1);
        CU_ASSERT(receives(awake, "1"));
        crash();
        publish(log_in_to_b(), TO("u", 1), '2', 1);
        CU_ASSERT(receives(log_in(0, 's', true), "12"));
        end();
    }
}

/* The cluster has no leaf nodes. */
static void a_message_that_is_republished_during_an_election_reaches_offline_sessions(void)
{
    while (count < 3)
        add_server("",
                   JETSTREAM
                   "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                   count + 1, count == 0 ? 2u : 1u);
    run(15);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    NEED(api_says("$JS.API.STREAM.CREATE.R",
                  "{\"name\":\"R\",\"subjects\":[\"in\"],\"num_replicas\":3,"
                  "\"republish\":{\"src\":\"in\",\"dest\":\"t\"}}",
                  "\"created\""));
    struct sim_client *c = log_in(0, 'p', false);
    run(10);
    move_leader("R", 1);
    move_leader("$MQTT_sess", 0);
    move_leader("$MQTT_msgs", 2);
    publish(c, TO("in", 1), '1', 1);
    run(1);
    sim_server_end(servers[2], SIM_END_KILL);
    sim_client_put(c, SLICE_LIT("\x32\7\0\2in\0\1"
                                "2"
                                "\x32\7\0\2in\0\2"
                                "3"));
    run(20);
    CU_ASSERT(exchange(c, SLICE_EMPTY, SLICE_LIT("\x40\2\0\1\x40\2\0\2")));
    CU_ASSERT(receives(log_in(0, 's', true), "123"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(messages_from_an_outage_arrive_once_and_in_order),
    UNIT_TEST(a_new_leader_goes_on_forwarding_and_following),
    UNIT_TEST(a_queue_for_an_absent_domain_gives_way_to_the_site),
    UNIT_TEST(a_mapping_beyond_a_leaf_link_keeps_the_qos),
    UNIT_TEST(a_republished_message_keeps_the_qos),
    UNIT_TEST(an_import_keeps_the_qos),
    UNIT_TEST(a_message_that_is_republished_during_an_election_reaches_offline_sessions),
};

UNIT_MAIN("MQTT messages of other domains and accounts", tests)
