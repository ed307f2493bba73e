/* An import loses nothing when leaders change, and has no forwarding queue while a server cannot take part.
 */
#include "jetstream/raft_groups/manager_private.h"
#include "mqtt_rig.h"

enum release { THIS_RELEASE, GO_SERVER };
static enum release third_server; /* what the others take s3 for */

void __real_peer_event_to_peer(const struct peer_event *, int64_t, struct js_peer *);
void __wrap_peer_event_to_peer(const struct peer_event *, int64_t, struct js_peer *);
void __wrap_peer_event_to_peer(const struct peer_event *e, int64_t now, struct js_peer *out)
{
    __real_peer_event_to_peer(e, now, out);
    if (slice_eq_str(out->name, "s3"))
        out->is_midge = third_server != GO_SERVER;
}

static void run(int seconds)
{
    sim_server_run(servers[0], seconds * SECOND);
}

/* The account A imports "t" from B. Returns a publisher of B, whose $MQTT_msgs s1 leads. */
static struct sim_client *start(enum release third)
{
    third_server = third;
    while (count < 3)
        add_server("",
                   JETSTREAM
                   "no_auth_user: a\naccounts {\n"
                   "A { jetstream: on, users: [{user: a, password: p}], imports: [{stream: {account: B, "
                   "subject: t}}] }\n"
                   "B { jetstream: on, users: [{user: b, password: p}], exports: [{stream: t}] } }\n"
                   "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                   count + 1, count == 0 ? 2u : 1u);
    run(15);
    struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
    NEED(exchange(c, SLICE_LIT("\x10\x13\0\4MQTT\4\xc2\0\0\0\1p\0\1b\0\1p"), SLICE_LIT("\x20\2\0\0")));
    run(10);
    struct sim_client *admin = sim_client_new(servers[0], false);
    sim_client_send(admin, "CONNECT {\"verbose\":false,\"user\":\"b\",\"pass\":\"p\"}\r\nSUB _A.* 1\r\n");
    NEED(sim_client_ask(admin, "$JS.API.STREAM.LEADER.STEPDOWN.$MQTT_msgs",
                        "{\"placement\":{\"preferred\":\"s1\"}}", "stepdown_response", 5, SECOND) >= 0);
    NEED(sim_client_ask(admin, MESSAGES, "", "\"leader\":\"s1\"", 5, SECOND) >= 0);
    return c;
}

/* Returns the QoS with which the subscriber gets one message. Only the stored copy has QoS 1. */
static int qos_of_import(struct sim_client *publisher, struct sim_client *subscriber)
{
    publish(publisher, TO("t", 1), 'm', 1);
    run(1);
    NEED(sim_client_received(subscriber).len > 0);
    const int qos = sim_client_received(subscriber).ptr[0] >> 1 & 3;
    CU_ASSERT(receives(subscriber, "m"));
    return qos;
}

static void an_import_gets_its_queue_when_the_last_server_is_upgraded(void)
{
    struct sim_client *c = start(GO_SERVER), *s = log_in(0, 's', false);
    NEED(exchange(s, SUBSCRIBE_T, SUBACK));
    run(10);
    CU_ASSERT_EQUAL(qos_of_import(c, s), 0);
    third_server = THIS_RELEASE;
    run(40);
    CU_ASSERT_EQUAL(qos_of_import(c, s), 1);
    end();
}

/* The queue must not keep what the subscriber has got directly meanwhile. */
static void an_older_server_that_joins_ends_the_queue(void)
{
    struct sim_client *c = start(THIS_RELEASE), *s = log_in(0, 's', false);
    NEED(exchange(s, SUBSCRIBE_T, SUBACK));
    run(10);
    CU_ASSERT_EQUAL(qos_of_import(c, s), 1);
    third_server = GO_SERVER;
    run(40);
    CU_ASSERT_EQUAL(qos_of_import(c, s), 0);
    third_server = THIS_RELEASE;
    run(40);
    CU_ASSERT(receives(s, ""));
    CU_ASSERT_EQUAL(qos_of_import(c, s), 1);
    end();
}

/* The messages are published while the importer's stream has no leader. */
static void an_import_outlasts_the_leaders_of_the_importer(void)
{
    struct sim_client *c = start(THIS_RELEASE), *s = log_in(0, 's', false);
    NEED(exchange(s, SUBSCRIBE_T, SUBACK));
    run(10);
    move_leader("$MQTT_msgs", 2);
    run(5);
    sim_server_end(servers[2], SIM_END_KILL);
    publish(c, TO("t", 1), '1', 1);
    publish(c, TO("t", 1), '2', 1);
    run(15);
    CU_ASSERT(receives(s, "12"));
    CU_ASSERT_EQUAL(qos_of_import(c, s), 1);
    end();
}

/* The successor holds what the queue sends it during the handover. */
static void an_import_outlasts_a_handover_of_the_importer(void)
{
    struct sim_client *c = start(THIS_RELEASE), *s = log_in(0, 's', false),
                      *admin = sim_client_new(servers[0], true);
    NEED(exchange(s, SUBSCRIBE_T, SUBACK));
    run(10);
    for (unsigned round = 0; round < 3; round++) {
        sim_client_send(admin, "PUB $JS.API.STREAM.LEADER.STEPDOWN.$MQTT_msgs _A.1 0\r\n\r\n");
        sim_server_run(servers[0], SECOND / 100);
        for (char byte = '1'; byte <= '5'; byte++)
            publish(c, TO("t", 1), byte, 1);
        run(5);
        CU_ASSERT(receives(s, "12345"));
    }
    end();
}

/* The first two servers are a leaf cluster. The next two are the hub of its system account, and the last is
 * its other hub. None has a domain. */
static void an_older_hub_with_its_own_jetstream_prevents_no_other_queue(void)
{
#define STORE(more)                                                                              \
    "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G\n" more "}\nno_auth_user: a\n" \
    "accounts { A { jetstream: on, users: [{user: a, password: p}] }\n"                          \
    "S { users: [{user: s, password: p}] } }\nsystem_account: S\n"
#define PAIR    "cluster { name: %s, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n"
#define LISTENS "leafnodes { listen: \"10.0.0.%u:7422\" }\n"
    third_server = GO_SERVER;
    while (count < 2)
        add_server("",
                   STORE("extension_hint: no_extend") PAIR
                   "leafnodes { remotes: [{url: \"nats://s:p@10.0.0.3:7422\", account: S}\n"
                   "{url: \"nats://a:p@10.0.0.5:7422\", account: A}] }",
                   "c", count + 1, (count ^ 1) + 1);
    while (count < 4)
        add_server("", STORE("") PAIR LISTENS, "h", count + 1, (count ^ 1) + 1, count + 1);
    add_server("", STORE("") LISTENS, 5u);
    run(15);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    subscribe_and_leave(4, 's', SUBSCRIBE_T);
    run(40);
    sim_server_end(servers[4], SIM_END_KILL);
    publish(log_in(1, 'p', false), TO("t", 1), 'm', 1);
    run(5);
    sim_server_again(servers[4], config);
    run(15);
    CU_ASSERT(receives(log_in(4, 's', true), "m"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_older_hub_with_its_own_jetstream_prevents_no_other_queue),
    UNIT_TEST(an_import_gets_its_queue_when_the_last_server_is_upgraded),
    UNIT_TEST(an_older_server_that_joins_ends_the_queue),
    UNIT_TEST(an_import_outlasts_the_leaders_of_the_importer),
    UNIT_TEST(an_import_outlasts_a_handover_of_the_importer),
};

UNIT_MAIN("MQTT imports in a cluster with other releases", tests)
