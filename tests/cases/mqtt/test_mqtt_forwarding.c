/* Stored MQTT messages reach the sessions of other domains and accounts through forwarding queues. */
#include "mqtt/queues/queues_private.h"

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

static void a_server_without_neighbours_says_no_hello(void)
{
    add_server("", JETSTREAM);
    struct sim_client *watcher = sim_client_new(servers[0], true);
    sim_client_send(watcher, "SUB $MQTT.hello.> 1\r\n");
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    run(10);
    CU_ASSERT_PTR_NULL(strstr(sim_client_sync(watcher), "MSG "));
    end();
}

static void short_wildcards_get_no_greetings_of_neighbours(void)
{
    add_server("", JETSTREAM HUB);
    add_server("", SITE("one"));
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    subscribe_and_leave(1, 's', SUBSCRIBE_T);
    struct sim_client *watcher = sim_client_new(servers[0], true);
    sim_client_send(watcher, "SUB *.* 1\r\nSUB *.*.* 2\r\n");
    run(70);
    CU_ASSERT_PTR_NULL(strstr(sim_client_sync(watcher), "MSG $MQTT."));
    end();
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

/* While the limits are applied, each forwarding queue seems larger by this many bytes. */
static uint64_t pretended_bytes;
static unsigned pretences;

enum store_rc __real_queue_trim(struct queues *, struct queue *);
enum store_rc __wrap_queue_trim(struct queues *, struct queue *);

enum store_rc __wrap_queue_trim(struct queues *t, struct queue *q)
{
    const uint64_t more = queue_is_forwarding(q) && q->listed > 0 ? pretended_bytes : 0;
    pretences += more > 0;
    q->listed_bytes += more;
    const enum store_rc rc = __real_queue_trim(t, q);
    q->listed_bytes -= more;
    return rc;
}

static void a_forwarding_queue_has_no_limit_of_its_own(void)
{
    add_server("", JETSTREAM HUB);
    add_server("", SITE("one"));
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(1, 'p', false);
    run(5);
    silence_link(1, true);
    pretended_bytes = UINT64_C(8) << 30;
    for (char byte = '1'; byte <= '3'; byte++) {
        send_as(c, 1, byte);
        run(1);
    }
    replace_link(1);
    pretended_bytes = 0;
    CU_ASSERT(pretences > 0 && receives(log_in(0, 's', true), "123"));
    CU_ASSERT_FALSE(has_logged("the queue for"));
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

/* Without a leader, the publisher's account has no marker for the forwarding queue. The subscriber must still
 * get only the queue's copy, and not the live message too. */
static void a_message_that_is_imported_during_an_election_arrives_once(void)
{
    static const char *const shares[][2] = {
        {"exports: [{stream: t}]", "imports: [{stream: {account: A, subject: t}}]"},
        {"exports: [{stream: \">\"}]",
         "imports: [{stream: {account: A, subject: t}}\n{stream: {account: A, subject: " STORED("t") "}}]"},
        {"imports: [{service: {account: B, subject: t}}]", "exports: [{service: t}]"}};
    for (size_t i = 0; i < countof(shares); i++) {
        while (count < 3)
            add_server(
                "",
                JETSTREAM
                "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n"
                "no_auth_user: a\naccounts {\n"
                "A { jetstream: on, users: [{user: a, password: p}], %s }\n"
                "B { jetstream: on, users: [{user: b, password: p}], %s } }",
                count + 1, count == 0 ? 2u : 1u, shares[i][0], shares[i][1]);
        run(15);
        struct sim_client *c = log_in(0, 'p', false), *importer = log_in_to_b();
        NEED(exchange(importer, SUBSCRIBE_T, SUBACK));
        run(10);
        for (char step = 0; step < 12; step++) {
            struct sim_client *admin = sim_client_new(servers[0], true);
            sim_client_send(admin, "PUB $JS.API.STREAM.LEADER.STEPDOWN.$MQTT_msgs _A 0\r\n\r\n");
            sim_server_run(servers[0], step * SECOND / 1000);
            publish(c, TO("t", 1), (char)('a' + step), 1);
            run(5);
            sim_client_close(admin);
            CU_ASSERT(receives(importer, (char[]){(char)('a' + step), 0}));
        }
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

/* The sessions of all three servers have the same ID. */
static void leaf_nodes_without_a_domain_have_forwarding_queues(void)
{
    for (unsigned kind = 0; kind < 6; kind++) {
        const unsigned from = kind % 3;
        const uint8_t qos = 1 + kind % 2;
        add_server("", kind < 3 ? JETSTREAM HUB : STORE("max_file: 1G") HUB);
        add_server("", STORE("max_file: 1G") LINK);
        add_server("", STORE("max_file: 1G") LINK "%s", kind % 2 == 0 ? "cluster { name: site }" : "");
        for (unsigned i = 0; i < 3; i++)
            subscribe_and_leave(i, 's', SUBSCRIBE_T);
        struct sim_client *c = log_in(from, 'p', false);
        run(15);
        send_as(c, qos, '1');
        run(1);
        silence_link(2, true);
        send_as(c, qos, '2');
        publish(c, TO("t", 1, .retain = true), '3', 1);
        run(1);
        crash();
        replace_link(2);
        send_as(from == 2 ? log_in(2, 'p', true) : c, qos, '4');
        for (unsigned i = 0; i < 3; i++) {
            CU_ASSERT(receives(log_in(i, 's', true), "1234"));
            struct sim_client *fresh = log_in(i, 'f', false);
            CU_ASSERT(exchange(fresh, SUBSCRIBE_T, SUBACK) && receives(fresh, "3"));
        }
        end();
    }
}

/* The first leaf node keeps its sessions at the hub, and the second may not call the hub's API. */
static void a_mapping_keeps_the_qos_without_a_forwarding_queue(void)
{
    for (unsigned kind = 0; kind < 2; kind++) {
        add_server("",
                   JETSTREAM HUB "no_auth_user: a\naccounts { A { jetstream: on, mappings { old: t }\n"
                                 "users: [{user: a, password: p}, {user: site, password: p%s}] } }",
                   kind == 0 ? "" : ", permissions: {publish: [old, t], subscribe: [old, t]}");
        add_server(kind == 0 ? "js_domain: hub" : "", kind == 0 ? LINK : SITE("one"));
        run(3);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        subscribe_and_leave(1, 'l', SLICE_LIT("\x82\x08\0\1\0\3old\1"));
        struct sim_client *c = log_in(1, 'p', false), *awake = log_in(0, 'a', false),
                          *home = log_in(1, 'h', false);
        NEED(exchange(awake, SUBSCRIBE_T, SUBACK) && exchange(home, SUBSCRIBE_T, SUBACK));
        run(5);
        publish(c, TO("old", 1), 'm', 1);
        CU_ASSERT(receives(awake, "m") && receives(log_in(0, 's', true), "m"));
        CU_ASSERT(receives(log_in(1, 'l', true), "m") && receives(home, kind == 0 ? "m" : ""));
        end();
    }
}

#define HUB_WITH_USER                                                                                \
    JETSTREAM HUB "no_auth_user: a\naccounts { A { jetstream: on, users: [{user: a, password: p},\n" \
                  "{user: site, password: p%s}] } }"

/* The queues exist when a reload leaves the link's user only its topic, or `$MQTT.>` in one direction. */
static void messages_go_directly_after_the_link_has_lost_its_queues(void)
{
    static const char *const lists[] = {"publish: [t], subscribe: [t]",
                                        "publish: [t, \"$MQTT.>\"], subscribe: [t]",
                                        "publish: [t], subscribe: [t, \"$MQTT.>\"]"};
    for (unsigned kind = 0; kind < 12; kind++) {
        char narrow[2048];
        add_server("", HUB_WITH_USER, "");
        const int kept = (int)(strlen(config) - strlen("}] } }"));
        snprintf(narrow, sizeof narrow, "%.*s, permissions: {%s}}] } }", kept, config, lists[kind % 3]);
        add_server("", kind % 6 < 3 ? SITE("one") : STORE("max_file: 1G") LINK);
        run(3);
        for (unsigned i = 0; i < 2; i++)
            subscribe_and_leave(i, 's', SUBSCRIBE_T);
        run(5);
        send_as(log_in(1, 'p', false), 1, '1');
        run(5);
        NEED(sim_server_reload(servers[0], narrow));
        if (kind >= 6) /* Its queue then has no follower to deliver to. */
            crash();
        run(10);
        send_as(log_in(1, 'q', false), 1, '2');
        run(1);
        send_as(log_in(0, 'r', false), 1, '3');
        for (unsigned i = 0; i < 2; i++)
            CU_ASSERT(receives(log_in(i, 's', true), "123"));
        end();
    }
}

/* The hub sends the live message to each server of the cluster. */
static void map_in_a_leaf_cluster(bool has_queue)
{
    add_server("", JETSTREAM HUB);
    while (count < 4)
        add_server("",
                   STORE("max_file: 1G") "leafnodes { remotes: [{url: \"nats://10.0.0.1:7422\"%s}] }\n"
                                         "mappings { old: t }\n"
                                         "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: "
                                         "[\"nats://10.0.0.%u:6222\"] }",
                   has_queue ? "" : ", deny_exports: \"$MQTT.queues.>\"", count + 1, count == 1 ? 3u : 2u);
    run(15);
    subscribe_and_leave(1, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(0, 'p', false), *awake[4];
    for (unsigned i = 0; i < 4; i++) {
        awake[i] = log_in(i, (char)('a' + i), false);
        NEED(exchange(awake[i], SUBSCRIBE_T, SUBACK));
    }
    run(5);
    for (char byte = '1'; byte <= '4'; byte++) {
        publish(c, TO("old", 1), byte, 1);
        run(1);
    }
    for (unsigned i = 0; i < 4; i++)
        CU_ASSERT(receives(awake[i], i == 0 ? "" : "1234"));
    CU_ASSERT(receives(log_in(1, 's', true), "1234"));
    end();
}

static void a_leaf_cluster_makes_one_copy_of_a_mapped_message(void)
{
    map_in_a_leaf_cluster(false);
    map_in_a_leaf_cluster(true);
}

static void create_republishing_stream(unsigned replicas)
{
    char body[160];
    snprintf(body, sizeof body,
             "{\"name\":\"R\",\"subjects\":[\"in\"],\"num_replicas\":%u,"
             "\"republish\":{\"src\":\"in\",\"dest\":\"t\"}}",
             replicas);
    NEED(api_says("$JS.API.STREAM.CREATE.R", body, "\"created\""));
}

static void remove_mqtt_block(void)
{
    char *block = strstr(config, "mqtt {");
    memset(block, ' ', (size_t)(strstr(config, "jetstream") - block));
    crash();
    run(15);
}

/* Nothing that the last server sends reaches the leader of $MQTT_msgs. Then it crashes, unless it has no
 * MQTT.
 */
static void a_republished_copy_survives_its_server(void)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        const uint8_t qos = 1 + kind % 2;
        grow_to(3);
        if (kind >= 2)
            remove_mqtt_block();
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        create_republishing_stream(3);
        struct sim_client *c = log_in(0, 'p', false);
        run(10);
        move_leader("R", 2);
        move_leader("$MQTT_sess", 0);
        move_leader("$MQTT_qos2in", 0);
        move_leader("$MQTT_msgs", 1);
        sim_cut(sim_server_host(servers[2]), sim_server_host(servers[1]), true);
        if (qos == 2)
            publish(c, TO("in", 2), 'm', 1);
        sim_client_put(c, qos == 2 ? PUBREL : SLICE_LIT("\x32\7\0\2in\0\1m"));
        run(1);
        if (kind < 2)
            sim_server_end(servers[2], SIM_END_KILL);
        sim_reset(sim_server_host(servers[2]), sim_server_host(servers[1]));
        sim_cut(sim_server_host(servers[2]), sim_server_host(servers[1]), false);
        run(20);
        CU_ASSERT(exchange(c, SLICE_EMPTY, qos == 2 ? PUBCOMP : PUBACK));
        CU_ASSERT(receives(log_in(0, 's', true), "m"));
        CU_ASSERT(api_says("$JS.API.STREAM.INFO.R", "", "\"messages\":1,"));
        end();
    }
}

/* R copies from O, so no MQTT publisher waits for it. */
static void create_republishing_source(unsigned replicas)
{
    char body[160];
    snprintf(body, sizeof body, "{\"name\":\"O\",\"subjects\":[\"in\"],\"num_replicas\":%u}", replicas);
    NEED(api_says("$JS.API.STREAM.CREATE.O", body, "\"created\""));
    snprintf(body, sizeof body,
             "{\"name\":\"R\",\"sources\":[{\"name\":\"O\"}],\"num_replicas\":%u,"
             "\"republish\":{\"src\":\"in\",\"dest\":\"t\"}}",
             replicas);
    NEED(api_says("$JS.API.STREAM.CREATE.R", body, "\"created\""));
}

/* The leader of R crashes while $MQTT_msgs has not got its copies, or has not confirmed them. */
static void the_copy_of_a_sourced_message_survives_its_server(void)
{
    for (unsigned kind = 0; kind < 3; kind++) {
        grow_to(3);
        if (kind == 2)
            remove_mqtt_block();
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        create_republishing_source(3);
        struct sim_client *c = log_in(0, 'p', false);
        run(10);
        move_leader("O", 0);
        move_leader("R", 2);
        move_leader("$MQTT_sess", 0);
        move_leader("$MQTT_msgs", 1);
        run(10);
        publish(c, TO("in", 1), '1', 1);
        run(2);
        sim_cut(sim_server_host(servers[kind == 1 ? 1 : 2]), sim_server_host(servers[kind == 1 ? 2 : 1]),
                true);
        publish(c, TO("in", 1), '2', 1);
        publish(c, TO("in", 1), '3', 1);
        NEED(api_says("$JS.API.STREAM.INFO.R", "", "\"messages\":3,"));
        sim_server_end(servers[2], SIM_END_KILL);
        run(20);
        CU_ASSERT(receives(log_in(0, 's', true), "123"));
        end();
    }
}

static void limit(const char *key, int most)
{
    char body[160];
    snprintf(body, sizeof body,
             "{\"name\":\"$MQTT_msgs\",\"subjects\":[\"$MQTT.msgs.>\"],\"retention\":\"interest\","
             "\"discard\":\"new\",\"%s\":%d}",
             key, most);
    NEED(api_says("$JS.API.STREAM.UPDATE.$MQTT_msgs", body, "\"created\""));
}

/* $MQTT_msgs is full until the server has crashed, or until the relay has given up. A later crash, beyond the
 * duplicate window, repeats nothing. */
static void a_single_server_keeps_the_copies_of_sourced_messages(void)
{
    enum { MANY = 300 };
    for (unsigned crashes = 0; crashes < 2; crashes++) {
        add_server("", JETSTREAM);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        create_republishing_source(1);
        struct sim_client *nats = sim_client_new(servers[0], true);
        limit("max_msgs", 1);
        for (unsigned n = 0; n < MANY; n++)
            sim_client_send(nats, "HPUB in 25 26\r\nNATS/1.0\r\nNmqtt-Pub:1\r\n\r\nm\r\n");
        run(crashes ? 1 : 300);
        if (crashes)
            crash();
        limit("max_msgs", -1);
        run(crashes ? 10 : 70);
        CU_ASSERT(api_says(MESSAGES, "{\"subjects_filter\":\">\"}", "\"$MQTT.msgs.t\":300,"));
        run(200);
        crash();
        run(70);
        CU_ASSERT(api_says(MESSAGES, "{\"subjects_filter\":\">\"}", "\"$MQTT.msgs.t\":300,"));
        end();
    }
}

/* Publishes a part of an atomic batch of three on "in". A NATS client passes an MQTT message on. */
static void publish_in_batch(struct sim_client *c, char number, bool is_mqtt)
{
    if (!is_mqtt) {
        char hdr[128], text[192];
        const int size = snprintf(
            hdr, sizeof hdr, "NATS/1.0\r\nNmqtt-Pub:1\r\nNats-Batch-Id:b\r\nNats-Batch-Sequence:%c\r\n%s\r\n",
            number, number == '3' ? "Nats-Batch-Commit:1\r\n" : "");
        snprintf(text, sizeof text, "HPUB in %d %d\r\n%s%c\r\n", size, size + 1, hdr, number);
        sim_client_send(c, "%s", text);
        return;
    }
    char packet[] = "\x32.\0\2in\0\1.\x26\0\15Nats-Batch-Id\0\1b\x26\0\23Nats-Batch-Sequence\0\1?"
                    "\x26\0\21Nats-Batch-Commit\0\0011";
    char *at = memchr(packet, '?', sizeof packet);
    const size_t size = number == '3' ? sizeof packet : (size_t)(at + 2 - packet);
    *at = packet[size - 1] = number;
    packet[1] = (char)(size - 2);
    packet[8] = (char)(size - 10);
    NEED(exchange(c, slice_make(packet, size), PUBACK));
}

/* A single server crashes while $MQTT_msgs is full. In a cluster, the leader of R crashes while it is cut off
 * from that of $MQTT_msgs. */
static void the_copies_of_a_batch_survive_their_server(void)
{
    for (unsigned replicas = 1; replicas <= 3; replicas += 2) {
        char body[160];
        if (replicas == 1)
            add_server("", JETSTREAM);
        else
            grow_to(3);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        snprintf(body, sizeof body,
                 "{\"name\":\"R\",\"subjects\":[\"in\"],\"num_replicas\":%u,\"allow_atomic\":true,"
                 "\"republish\":{\"src\":\"in\",\"dest\":\"t\"}}",
                 replicas);
        NEED(api_says("$JS.API.STREAM.CREATE.R", body, "\"created\""));
        struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
        NEED(exchange(c, SLICE_LIT("\x10\x0e\0\4MQTT\5\2\0\0\0\0\1v"), SLICE_LIT("\x20")));
        sim_client_consume(c, 1u + sim_client_received(c).ptr[0]);
        struct sim_client *nats = sim_client_new(servers[0], true);
        run(10);
        if (replicas == 1) {
            limit("max_msgs", 1);
        } else {
            move_leader("R", 2);
            move_leader("$MQTT_sess", 0);
            move_leader("$MQTT_msgs", 1);
            run(10);
            sim_cut(sim_server_host(servers[2]), sim_server_host(servers[1]), true);
        }
        for (char number = '1'; number <= '3'; number++)
            publish_in_batch(replicas == 3 ? c : nats, number, replicas == 3);
        NEED(api_says("$JS.API.STREAM.INFO.R", "", "\"messages\":3,"));
        if (replicas == 1) {
            crash();
            limit("max_msgs", -1);
        } else {
            sim_server_end(servers[2], SIM_END_KILL);
        }
        run(40); /* The single server's first pass finds $MQTT_msgs still full. */
        CU_ASSERT(receives(log_in(0, 's', true), "123"));
        end();
    }
}

/* No MQTT publisher waits for this message. */
static void a_single_server_retries_a_republished_copy(void)
{
    add_server("", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    create_republishing_stream(1);
    struct sim_client *c = log_in(0, 'p', false), *nats = sim_client_new(servers[0], true);
    NEED(api_says("$JS.API.STREAM.UPDATE.$MQTT_msgs",
                  "{\"name\":\"$MQTT_msgs\",\"subjects\":[\"$MQTT.msgs.>\"],\"retention\":\"interest\","
                  "\"discard\":\"new\",\"max_msgs\":1}",
                  "\"created\""));
    publish(c, TO("t", 1), '1', 1);
    run(5);
    sim_client_send(nats, "HPUB in 25 26\r\nNATS/1.0\r\nNmqtt-Pub:1\r\n\r\n2\r\n");
    run(5);
    struct sim_client *s = log_in(0, 's', true);
    NEED(exchange(s, SLICE_EMPTY,
                  SLICE_LIT("\x32\6\0\1t\0\1"
                            "1")));
    sim_client_put(s, PUBACK);
    run(5);
    CU_ASSERT(receives(s, "2"));
    end();
}

#define SERVICE_ACCOUNTS                                                                        \
    JETSTREAM "no_auth_user: a\naccounts {\n"                                                   \
              "A { jetstream: on, users: [{user: a, password: p}], exports: [{service: t}] }\n" \
              "B { jetstream: on, users: [{user: b, password: p}]\n"                            \
              "imports: [{service: {account: A, subject: t}, to: u}\n"                          \
              "{stream: {account: C, subject: \"$MQTT.msgs.u\"}}] }\n"                          \
              "C { users: [{user: c, password: p}], exports: [{stream: \"$MQTT.msgs.u\"}] } }"

/* Opens a persistent session of MQTT 5 as the user "a" or "b". */
static struct sim_client *log_in_v5_as(char user)
{
    char connect[] = "\x10\x19\0\4MQTT\5\xc0\0\0\5\x11\0\1\0\0\0\1v\0\1?\0\1p";
    *(char *)memchr(connect, '?', sizeof connect) = user;
    struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
    NEED(exchange(c, slice_make(connect, sizeof connect - 1), SLICE_LIT("\x20")));
    sim_client_consume(c, 1u + sim_client_received(c).ptr[0]);
    return c;
}

/* Takes a PUBLISH of QoS 1 on a topic of one letter, and copies its Response Topic, which may be empty. */
static void take_request(struct sim_client *c, char topic[128])
{
    run(1);
    const slice in = sim_client_received(c);
    NEED(in.len > 8 && in.ptr[0] == 0x32);
    const bool has_topic = in.ptr[7] > 0 && in.ptr[8] == CODEC_MQTT_RESPONSE_TOPIC;
    snprintf(topic, 128, "%.*s", has_topic ? in.ptr[10] : 0, has_topic ? (const char *)in.ptr + 11 : "");
    sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, in.ptr[5], in.ptr[6]}, 4));
    sim_client_consume(c, 2u + in.ptr[1]);
}

#define SUBSCRIBE_V5(topic) SLICE_LIT("\x82\7\0\1\0\0\1" topic "\1")
#define SUBACK_V5           SLICE_LIT("\x90\4\0\1\0\1")

static void an_imported_request_waits_for_its_responder_and_gets_its_response(void)
{
    char topic[128];
    add_server("", SERVICE_ACCOUNTS);
    struct sim_client *responder = log_in_v5_as('a'), *requester = log_in_v5_as('b');
    NEED(exchange(responder, SUBSCRIBE_V5("t"), SUBACK_V5) &&
         exchange(requester, SUBSCRIBE_V5("r"), SUBACK_V5));
    for (int is_offline = 1; is_offline >= 0; is_offline--) {
        if (is_offline)
            sim_client_close(responder);
        run(5);
        NEED(exchange(requester, SLICE_LIT("\x32\x0b\0\1u\0\1\4\x08\0\1rq"), PUBACK));
        run(5);
        responder = is_offline ? log_in_v5_as('a') : responder;
        take_request(responder, topic);
        NEED(strncmp(topic, "_R_/", 4) == 0);
        publish(
            responder,
            (struct codec_mqtt_publish){.topic = slice_str(topic), .qos = 1, .properties = SLICE_LIT("\1\1")},
            'a', 1);
        take_request(requester, topic);
        CU_ASSERT(receives(requester, "") && receives(responder, ""));
    }
    end();
}

/* A NATS client writes the header itself: in the requester's account, or in one that it imports from. */
static void a_forged_response_topic_gets_no_way_back(void)
{
    static const char *const cases[][3] = {{"b", "$JS.API.STREAM.DELETE.R", ""},
                                           {"b", "$JS.API.STREAM.DELETE.R", "$MQTT.JSA.x"},
                                           {"c", "r", ""},
                                           {"c", "r", "$MQTT.JSA.x"}};
    char topic[128], hdr[96], text[256];
    add_server("", SERVICE_ACCOUNTS);
    struct sim_client *responder = log_in_v5_as('a');
    NEED(exchange(responder, SUBSCRIBE_V5("t"), SUBACK_V5));
    log_in_v5_as('b');
    run(5);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const int size =
            snprintf(hdr, sizeof hdr, "NATS/1.0\r\nNmqtt-Pub:1\r\nNmqtt-Reply:%s\r\n\r\n", cases[i][1]);
        snprintf(text, sizeof text,
                 "CONNECT {\"headers\":true,\"user\":\"%s\",\"pass\":\"p\"}\r\n"
                 "HPUB $MQTT.msgs.u %s %d %d\r\n%sq\r\n",
                 cases[i][0], cases[i][2], size, size + 1, hdr);
        sim_client_put(sim_peer_new(servers[0], 4222), slice_str(text));
        take_request(responder, topic);
        CU_ASSERT_STRING_EQUAL(topic, "");
    }
    end();
}

/* The account A has its own sessions on the leaf node, and B keeps them at the hub. */
static void a_default_domain_leaves_other_accounts_their_forwarding_queues(void)
{
#define TWO_ACCOUNTS(b)                                                                  \
    "no_auth_user: a\naccounts { A { jetstream: on, users: [{user: a, password: p}] }\n" \
    "B { " b "users: [{user: b, password: p}] } }\n"
    for (unsigned kind = 0; kind < 4; kind++) {
        const unsigned from = kind % 2;
        add_server("", "%s" HUB TWO_ACCOUNTS("jetstream: on, "),
                   kind < 2 ? JETSTREAM : STORE("max_file: 1G") "default_js_domain { B: \"\" }\n");
        add_server("",
                   STORE("max_file: 1G") TWO_ACCOUNTS(
                       "") "default_js_domain { B: \"%s\" }\n"
                           "leafnodes { remotes: [{url: \"nats://a:p@10.0.0.1:7422\", account: A}\n"
                           "{url: \"nats://b:p@10.0.0.1:7422\", account: B}] }",
                   kind < 2 ? "hub" : "");
        run(3);
        subscribe_and_leave(1 - from, 's', SUBSCRIBE_T);
        struct sim_client *c = log_in(from, 'p', false);
        run(15);
        silence_link(1, true);
        send_as(c, 1, '1');
        replace_link(1);
        CU_ASSERT(receives(log_in(1 - from, 's', true), "1"));
        c = sim_peer_new(servers[1], MQTT_PORT);
        NEED(exchange(c, SLICE_LIT("\x10\x13\0\4MQTT\4\xc0\0\0\0\1s\0\1b\0\1p"), SLICE_LIT("\x20\2\0\0")) &&
             exchange(c, SUBSCRIBE_T, SUBACK));
        publish(log_in_to_b(), TO("t", 1), '2', 1);
        CU_ASSERT(receives(c, "2"));
        end();
    }
}

/* The leaf node keeps its sessions at the hub, and is connected to the member without MQTT. */
static void a_server_without_mqtt_keeps_the_qos_of_a_mapped_message(void)
{
    while (count < 3)
        add_server("",
                   JETSTREAM
                   "mappings { old: t }\nleafnodes { listen: \"10.0.0.%u:7422\", no_advertise: true }\n"
                   "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                   count + 1, count + 1, count == 0 ? 2u : 1u);
    remove_mqtt_block();
    add_server("js_domain: hub", "leafnodes { remotes: [{url: \"nats://10.0.0.3:7422\"}] }");
    run(3);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(3, 'p', false), *awake = log_in(0, 'a', false);
    NEED(exchange(awake, SUBSCRIBE_T, SUBACK));
    run(5);
    for (unsigned i = 0; i < 3; i++) {
        move_leader("$MQTT_msgs", i);
        run(5);
        publish(c, TO("old", 1), (char)('1' + i), 1);
        run(1);
    }
    CU_ASSERT(receives(awake, "123"));
    CU_ASSERT(receives(log_in(0, 's', true), "123"));
    end();
}

/* The responder is a client of another server, but the way back is on the server of the NATS requester. */
static void a_server_without_mqtt_keeps_the_qos_of_an_imported_response(void)
{
    char topic[128];
    while (count < 3)
        add_server("",
                   SERVICE_ACCOUNTS
                   "\ncluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                   count + 1, count == 0 ? 2u : 1u);
    remove_mqtt_block();
    struct sim_client *responder = log_in_v5_as('a'), *reader = log_in_v5_as('b');
    NEED(exchange(responder, SUBSCRIBE_V5("t"), SUBACK_V5) && exchange(reader, SUBSCRIBE_V5("r"), SUBACK_V5));
    run(5);
    sim_client_put(sim_peer_new(servers[2], 4222),
                   SLICE_LIT("CONNECT {\"user\":\"b\",\"pass\":\"p\"}\r\nPUB u r 1\r\nq\r\n"));
    run(1);
    const slice in = sim_client_received(responder);
    NEED(in.len > 9 && in.ptr[0] == 0x30 && in.ptr[6] == CODEC_MQTT_RESPONSE_TOPIC);
    snprintf(topic, sizeof topic, "%.*s", in.ptr[8], (const char *)in.ptr + 9);
    sim_client_consume(responder, in.len);
    publish(responder,
            (struct codec_mqtt_publish){.topic = slice_str(topic), .qos = 1, .properties = SLICE_LIT("\1\1")},
            'a', 1);
    take_request(reader, topic);
    CU_ASSERT(receives(reader, ""));
    end();
}

/* The link loses the message, or in the last two rounds its PubAck. The leaf node repeats only the stored
 * message. */
static void a_mapped_copy_is_repeated_with_its_original(void)
{
    for (unsigned kind = 0; kind < 6; kind++) {
        const uint8_t qos = 1 + kind % 2;
        add_server("", JETSTREAM HUB "mappings { old: t }");
        add_server(kind / 2 == 1 ? "" : "js_domain: hub", "%s" LINK,
                   kind / 2 == 1 ? "default_js_domain { \"$G\": hub }\n" STORE("max_file: 1G") : "");
        run(3);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        struct sim_client *c = log_in(1, 'p', false), *awake = log_in(0, 'a', false);
        NEED(exchange(awake, SUBSCRIBE_T, SUBACK));
        if (qos == 2)
            publish(c, TO("old", 2), 'm', 1);
        if (kind < 4)
            silence_link(1, true);
        else
            sim_cut(sim_server_host(servers[0]), sim_server_host(servers[1]), true);
        sim_client_put(c, qos == 2 ? PUBREL : SLICE_LIT("\x32\x08\0\3old\0\1m"));
        run(1);
        replace_link(1);
        CU_ASSERT(exchange(c, SLICE_EMPTY, qos == 2 ? PUBCOMP : PUBACK));
        CU_ASSERT(receives(awake, "m") && receives(log_in(0, 's', true), "m"));
        end();
    }
}

/* The last server makes the copies, and its route to the leader of $MQTT_msgs fails. In the last two rounds
 * the leader crashes, so that the server's first copy meets an election. */
static void a_server_without_mqtt_retries_its_copies(void)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        const bool maps = kind % 2 == 0;
        while (count < 3)
            add_server("",
                       JETSTREAM
                       "mappings { old: t }\nleafnodes { listen: \"10.0.0.%u:7422\", no_advertise: true }\n"
                       "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                       count + 1, count + 1, count == 0 ? 2u : 1u);
        remove_mqtt_block();
        add_server("", STORE("max_file: 1G, domain: one") "leafnodes { remotes: [{url: "
                                                          "\"nats://10.0.0.3:7422\", deny_exports: "
                                                          "\"$MQTT.>\", deny_imports: \"$MQTT.>\"}] }");
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        create_republishing_stream(3);
        struct sim_client *c = log_in(3, 'p', false);
        run(10);
        move_leader("R", 2);
        move_leader("$MQTT_msgs", 1);
        run(5);
        if (kind < 2)
            sim_cut(sim_server_host(servers[2]), sim_server_host(servers[1]), true);
        else
            sim_server_end(servers[1], SIM_END_KILL);
        sim_server_run(servers[0], SECOND / 100);
        for (char byte = '1'; byte <= '3'; byte++)
            publish(c, maps ? TO("old", 1) : TO("in", 1), byte, 1);
        run(1);
        sim_reset(sim_server_host(servers[2]), sim_server_host(servers[1]));
        sim_cut(sim_server_host(servers[2]), sim_server_host(servers[1]), false);
        run(20);
        CU_ASSERT(receives(log_in(0, 's', true), "123"));
        end();
    }
}

/* The fourth member has neither MQTT nor JetStream, and its first copy meets an election. */
static void a_server_without_jetstream_knows_of_a_store_without_a_leader(void)
{
    grow_to(3);
    add_server("", "jetstream: false\nmappings { old: t }\nleafnodes { listen: \"10.0.0.4:7422\" }\n"
                   "cluster { name: c, listen: \"10.0.0.4:6222\", routes: [\"nats://10.0.0.1:6222\"] }");
    remove_mqtt_block();
    add_server("",
               STORE("max_file: 1G, domain: one") "leafnodes { remotes: [{url: \"nats://10.0.0.4:7422\", "
                                                  "deny_exports: \"$MQTT.>\", deny_imports: \"$MQTT.>\"}] }");
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(4, 'p', false);
    run(10);
    move_leader("$MQTT_msgs", 1);
    sim_server_end(servers[1], SIM_END_KILL);
    sim_reset(sim_server_host(servers[3]), sim_server_host(servers[1]));
    sim_server_run(servers[0], SECOND / 100);
    publish(c, TO("old", 1), 'm', 1);
    run(20);
    CU_ASSERT(receives(log_in(0, 's', true), "m"));
    end();
}

/* The stream has room for the message, but not for the longer headers of its copy. Then the hub crashes. */
static void a_publisher_waits_for_the_mapped_copy_in_its_own_store(void)
{
    static const struct {
        const char *hub, *mqtt, *leaf;
    } ways[] = {{JETSTREAM, "js_domain: hub", ""},
                {STORE("max_file: 1G") "default_js_domain { \"$G\": \"\" }\n", "",
                 "default_js_domain { \"$G\": \"\" }\n"},
                {JETSTREAM, "", "mappings { \"$JS.API.>\": \"$JS.hub.API.>\" }\n"}};
    char hub[sizeof config];
    for (unsigned kind = 0; kind < 2 * sizeof ways / sizeof ways[0]; kind++) {
        const uint8_t qos = 1 + kind % 2;
        add_server("", "%s" HUB "mappings { old: t }", ways[kind / 2].hub);
        memcpy(hub, config, sizeof hub);
        add_server(ways[kind / 2].mqtt, "%s" LINK, ways[kind / 2].leaf);
        run(3);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        struct sim_client *c = log_in(1, 'p', false);
        if (qos == 2)
            publish(c, TO("old", 2), 'm', 1);
        limit("max_bytes", qos == 1 ? 100 : 125);
        sim_client_put(c, qos == 2 ? PUBREL : SLICE_LIT("\x32\x08\0\3old\0\1m"));
        run(3);
        CU_ASSERT(sim_client_received(c).len == 0 && !sim_client_is_closed(c));
        sim_server_end(servers[0], SIM_END_KILL);
        sim_server_again(servers[0], hub);
        limit("max_bytes", -1);
        replace_link(1);
        CU_ASSERT(exchange(c, SLICE_EMPTY, qos == 2 ? PUBCOMP : PUBACK));
        CU_ASSERT(receives(log_in(0, 's', true), "m"));
        end();
    }
}

/* A leaf cluster extends the hub's JetStream. The side that maps has the streams, and the links lose the
 * first attempt of a publisher on the other. */
static void a_mapped_copy_is_repeated_in_an_extended_jetstream(void)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        const uint8_t qos = 1 + kind % 2;
        const unsigned mapper = kind < 2 ? 0 : 3, publisher = 3 - mapper;
        while (count < 5)
            add_server(
                "",
                JETSTREAM
                "system_account: S\nno_auth_user: a\n"
                "accounts { S { users: [{user: s, password: p}] }\n"
                "A { jetstream: on, users: [{user: a, password: p}]\n%s } }\n%s"
                "cluster { name: %s, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                (count < 3) == (mapper == 0) ? "mappings { old: t }" : "",
                count == 0  ? HUB
                : count < 3 ? ""
                            : "leafnodes { remotes: [{url: \"nats://s:p@10.0.0.1:7422\", account: S}\n"
                              "{url: \"nats://a:p@10.0.0.1:7422\", account: A}] }\n",
                count < 3 ? "hub" : "leaf", count + 1,
                count == 0  ? 2u
                : count < 3 ? 1u
                            : 8 - count);
        run(20);
        subscribe_and_leave(mapper, 's', SUBSCRIBE_T);
        struct sim_client *c = log_in(publisher, 'p', false), *awake = log_in(mapper + 1, 'a', false);
        NEED(exchange(awake, SUBSCRIBE_T, SUBACK));
        run(10);
        publish(c, TO("old", 1), '1', 1);
        if (qos == 2)
            publish(c, TO("old", 2), '2', 1);
        silence_link(3, true);
        silence_link(4, true);
        sim_client_put(c, qos == 2 ? PUBREL
                                   : SLICE_LIT("\x32\x08\0\3old\0\1"
                                               "2"));
        run(1);
        sim_reset(sim_server_host(servers[0]), sim_server_host(servers[4]));
        silence_link(4, false);
        replace_link(3);
        CU_ASSERT(exchange(c, SLICE_EMPTY, qos == 2 ? PUBCOMP : PUBACK));
        CU_ASSERT(receives(awake, "12") && receives(log_in(mapper, 's', true), "12"));
        end();
    }
}

/* The PubAck is lost, and the client repeats its PUBREL after the duplicate window. */
static void a_late_release_makes_no_second_mapped_copy(void)
{
    add_server("", JETSTREAM HUB "mappings { old: t }");
    add_server("js_domain: hub", LINK);
    run(3);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(1, 'p', false);
    publish(c, TO("old", 2), 'm', 1);
    struct sim_client *nats = sim_client_new(servers[0], true);
    sim_client_send(nats, "SUB $MQTT.msgs.old 1\r\n");
    run(1);
    const size_t before = sim_client_received(nats).len;
    sim_client_put(c, PUBREL);
    for (int i = 0; i < 100000 && sim_client_received(nats).len == before; i++)
        sim_server_run(servers[0], SECOND / 100000);
    sim_server_end(servers[1], SIM_END_KILL);
    run(300);
    sim_server_again(servers[1], config);
    run(5);
    CU_ASSERT(exchange(log_in(1, 'p', true), PUBREL, PUBCOMP));
    CU_ASSERT(receives(log_in(0, 's', true), "m"));
    end();
}

enum layout { ONE_LINK, FURTHER_STORE, NO_DOMAINS, TWO_LINKS, EXTENDED, LAYOUTS };

/* Starts a hub that maps "old" to "t", and as the last server a leaf node that keeps its sessions there.
 * Except with ONE_LINK, it also reaches a site with its own store. `hub` gets the hub's configuration. */
static void start_layout(enum layout layout, char hub[sizeof config])
{
#define NO_DOMAIN "default_js_domain { \"$G\": \"\" }\n"
#define ACCOUNTS(more)                                                                       \
    "system_account: S\nno_auth_user: a\naccounts { S { users: [{user: s, password: p}] }\n" \
    "A { jetstream: on, users: [{user: a, password: p}]\n" more " } }\n"
#define CLUSTER "cluster { name: %s, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n"
#define REMOTES \
    "leafnodes { listen: \"10.0.0.%u:7422\", remotes: [{url: \"nats://a:p@10.0.0.%u:7422\"%s}] }\n"
    static const char both[] = ", account: A}, {url: \"nats://s:p@10.0.0.1:7422\", account: S";
    if (layout == EXTENDED)
        add_server("", JETSTREAM HUB ACCOUNTS("mappings { old: t }") CLUSTER, "hub", 1u, 2u);
    else
        add_server("", "%s" HUB "mappings { old: t }",
                   layout == NO_DOMAINS ? STORE("max_file: 1G") NO_DOMAIN : JETSTREAM);
    memcpy(hub, config, sizeof config);
    while (layout == EXTENDED && count < 3)
        add_server("", JETSTREAM ACCOUNTS("mappings { old: t }") CLUSTER, "hub", count + 1, 1u);
    const unsigned site = count;
    if (layout != ONE_LINK)
        add_server("", "%s leafnodes { remotes: [{url: \"nats://a:p@10.0.0.%u:7422\"}] }",
                   layout == NO_DOMAINS ? STORE("max_file: 1G") : STORE("max_file: 1G, domain: one"),
                   site + (layout == EXTENDED ? 3 : 2));
    if (layout == TWO_LINKS)
        add_server("js_domain: hub", REMOTES, count + 1, 1u, "");
    while (layout == EXTENDED && count < 6)
        add_server("", JETSTREAM ACCOUNTS("") CLUSTER REMOTES, "leaf", count + 1, 10 - count, count + 1, 1u,
                   both);
    if (layout == NO_DOMAINS)
        add_server("", NO_DOMAIN REMOTES, count + 1, 1u, "");
    else if (layout != EXTENDED)
        add_server("js_domain: hub", REMOTES, count + 1, layout == TWO_LINKS ? count : 1u, "");
    run(20);
    if (layout != ONE_LINK)
        subscribe_and_leave(site, 'f', SLICE_LIT("\x82\x08\0\1\0\3old\1"));
}

/* Both servers crash before the PUBCOMP, with or without the mapped copy. $MQTT_msgs forgets both IDs while
 * the device is away. */
static void a_marked_release_makes_only_a_missing_mapped_copy(void)
{
    enum { RELEASES_KEPT = 16384 };
    char hub[sizeof config];
    for (unsigned kind = 0; kind < 2 * LAYOUTS; kind++) {
        const bool has_copy = kind % 2;
        start_layout(kind / 2, hub);
        const unsigned leaf = count - 1;
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        subscribe_and_leave(leaf, 'o', SLICE_LIT("\x82\x08\0\1\0\3old\1"));
        struct sim_client *c = log_in(leaf, 'p', false);
        publish(c, TO("old", 2), 'm', 1);
        limit("max_bytes", 125);
        sim_client_put(c, PUBREL);
        run(3);
        NEED(sim_client_received(c).len == 0);
        sim_server_end(servers[leaf], SIM_END_KILL);
        if (has_copy) {
            limit("max_bytes", -1);
            run(10);
        }
        sim_server_end(servers[0], SIM_END_KILL);
        sim_server_again(servers[0], hub);
        if (kind / 2 == EXTENDED)
            run(20);
        limit("max_bytes", -1);
        NEED(api_says(MESSAGES, "{\"subjects_filter\":\"$MQTT.msgs.*\"}",
                      has_copy ? "\"$MQTT.msgs.t\":1" : "{\"$MQTT.msgs.old\":1}"));
        log_in(0, 'a', false);
        run(130);
        struct sim_client *others = sim_client_new(servers[0], true);
        for (int i = 0; i <= RELEASES_KEPT; i++)
            sim_client_send(others,
                            "HPUB $MQTT.msgs.x 36 36\r\nNATS/1.0\r\nNats-Msg-Id:q2-%05d-a\r\n\r\n\r\n", i);
        run(300);
        sim_server_again(servers[leaf], config);
        run(5);
        limit("max_bytes", 125);
        c = log_in(leaf, 'p', true);
        sim_client_put(c, PUBREL);
        run(2);
        CU_ASSERT_EQUAL(sim_client_received(c).len > 0, has_copy);
        limit("max_bytes", -1);
        CU_ASSERT(exchange(c, SLICE_EMPTY, PUBCOMP));
        CU_ASSERT(receives(log_in(0, 's', true), "m") && receives(log_in(leaf, 'o', true), "m"));
        end();
    }
}

/* The server crashes before it has recorded that the copy has arrived. */
static void a_republished_copy_is_stored_once_after_a_long_outage(void)
{
    add_server("", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    create_republishing_source(1);
    run(5);
    publish(log_in(0, 'p', false), TO("in", 1), 'm', 1);
    sim_server_run(servers[0], SECOND / 20);
    sim_server_end(servers[0], SIM_END_KILL);
    run(600);
    sim_server_again(servers[0], config);
    run(70);
    CU_ASSERT(receives(log_in(0, 's', true), "m"));
    end();
}

/* The relay has the reply subjects at which the other servers probe for the former sessions of its server. */
static void a_relay_without_mqtt_does_not_hold_back_old_wills(void)
{
    grow_to(3);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    create_republishing_stream(3);
    NEED(exchange(sim_peer_new(servers[2], MQTT_PORT), CONNECT_WITH_WILL, SLICE_LIT("\x20\2\0\0")));
    struct sim_client *c = log_in(0, 'p', false);
    remove_mqtt_block();
    move_leader("R", 2);
    publish(c, TO("in", 1), 'm', 1);
    run(60);
    CU_ASSERT(receives(log_in(0, 's', true), "mw"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_server_without_neighbours_says_no_hello),
    UNIT_TEST(short_wildcards_get_no_greetings_of_neighbours),
    UNIT_TEST(a_mapped_copy_is_repeated_with_its_original),
    UNIT_TEST(a_server_without_mqtt_retries_its_copies),
    UNIT_TEST(a_server_without_jetstream_knows_of_a_store_without_a_leader),
    UNIT_TEST(a_publisher_waits_for_the_mapped_copy_in_its_own_store),
    UNIT_TEST(a_mapped_copy_is_repeated_in_an_extended_jetstream),
    UNIT_TEST(a_late_release_makes_no_second_mapped_copy),
    UNIT_TEST(a_marked_release_makes_only_a_missing_mapped_copy),
    UNIT_TEST(a_republished_copy_is_stored_once_after_a_long_outage),
    UNIT_TEST(a_relay_without_mqtt_does_not_hold_back_old_wills),
    UNIT_TEST(a_default_domain_leaves_other_accounts_their_forwarding_queues),
    UNIT_TEST(a_server_without_mqtt_keeps_the_qos_of_a_mapped_message),
    UNIT_TEST(a_server_without_mqtt_keeps_the_qos_of_an_imported_response),
    UNIT_TEST(leaf_nodes_without_a_domain_have_forwarding_queues),
    UNIT_TEST(a_mapping_keeps_the_qos_without_a_forwarding_queue),
    UNIT_TEST(messages_go_directly_after_the_link_has_lost_its_queues),
    UNIT_TEST(a_leaf_cluster_makes_one_copy_of_a_mapped_message),
    UNIT_TEST(a_republished_copy_survives_its_server),
    UNIT_TEST(the_copy_of_a_sourced_message_survives_its_server),
    UNIT_LONG_TEST(a_single_server_keeps_the_copies_of_sourced_messages),
    UNIT_TEST(the_copies_of_a_batch_survive_their_server),
    UNIT_TEST(a_single_server_retries_a_republished_copy),
    UNIT_TEST(an_imported_request_waits_for_its_responder_and_gets_its_response),
    UNIT_TEST(a_forged_response_topic_gets_no_way_back),
    UNIT_TEST(messages_from_an_outage_arrive_once_and_in_order),
    UNIT_TEST(a_new_leader_goes_on_forwarding_and_following),
    UNIT_TEST(a_queue_for_an_absent_domain_gives_way_to_the_site),
    UNIT_TEST(a_forwarding_queue_has_no_limit_of_its_own),
    UNIT_TEST(a_mapping_beyond_a_leaf_link_keeps_the_qos),
    UNIT_TEST(a_republished_message_keeps_the_qos),
    UNIT_TEST(an_import_keeps_the_qos),
    UNIT_TEST(a_message_that_is_imported_during_an_election_arrives_once),
    UNIT_TEST(a_message_that_is_republished_during_an_election_reaches_offline_sessions),
};

UNIT_MAIN("MQTT messages of other domains and accounts", tests)
