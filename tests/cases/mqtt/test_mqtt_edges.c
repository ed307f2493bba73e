/* MQTT on simulated servers: edge servers and retained values. */
#include "cases/mqtt/mqtt_rig.h"

/* ---- edge servers ---- */

#define EDGE "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: site }\n" LINK
/* A leaf node without a domain has no forwarding queues if it has no name. */
#define PLAIN_LEAF "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\nserver_name: \"\"\n" LINK
#define PLAIN_HUB  "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n" HUB

static void an_edge_server_gets_only_what_it_has_asked_for(void)
{
    add_server("", PLAIN_HUB);
    add_server("", EDGE);
    struct sim_client *c = log_in(0, 's', false);
    subscribe_and_leave(1, 's', SUBSCRIBE_T);
    subscribe_and_leave(1, 'g', SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/j\1"));
    crash();
    sim_server_run(servers[0], 5 * SECOND);
    publish(c, TO("u", 1, .retain = true), 'u', 1);
    publish(c, TO("t", 1), 't', 1);
    publish(c, TO("j", 1), 'j', 1);
    CU_ASSERT_TRUE(api_says("$JS.site.API.STREAM.INFO.$MQTT_msgs", "", "\"messages\":4,")); /* two entries */
    CU_ASSERT_TRUE(api_says("$JS.site.API.STREAM.INFO.$MQTT_rmsgs", "", "\"last_seq\":0,"));
    CU_ASSERT_TRUE(api_says("$JS.API.STREAM.INFO.$MQTT_sess", "", "\"messages\":1,"));
    CU_ASSERT_TRUE(receives(log_in(1, 's', true), "t") && receives(log_in(1, 'g', true), "j"));
    struct sim_client *late = log_in(1, 'l', false);
    CU_ASSERT_TRUE(exchange(late, SLICE_LIT("\x82\6\0\1\0\1u\0"), SLICE_LIT("\x90\3\0\1\0\x31\4\0\1uu")) &&
                   receives(late, ""));
    publish(c, TO("u", 1, .retain = true), 0, 0);
    CU_ASSERT_TRUE(api_says("$JS.site.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":0,"));
    end();
}

static void a_hub_can_keep_its_sessions_on_an_edge_server(void)
{
    add_server("js_domain: site", HUB);
    add_server("", EDGE);
    sim_server_run(servers[0], 3 * SECOND);
    struct sim_client *c = log_in(0, 'p', false);
    publish(c, TO("t", 2, .retain = true), 'x', 1);
    CU_ASSERT_TRUE(exchange(c, PUBREL, PUBCOMP));
    end();
}

/* Both sides have retained their values before they meet, and the edge more than a page of them. */
static void pulled_retained_messages_keep_to_the_permissions_of_the_link(void)
{
    const slice all = SLICE_LIT("\x82\6\0\1\0\1+\1");
    add_server("", PLAIN_HUB
               "no_auth_user: a\nauthorization { users: [{user: a, password: p}, {user: site, password: p\n"
               "permissions: {subscribe: d, publish: [u, \"n.*\"]}}] }");
    add_server("", EDGE);
    struct sim_client *c = log_in(1, 'p', false);
    publish(c, TO("u", 1, .retain = true), 'u', 1);
    publish(c, TO("v", 1, .retain = true), 'v', 1);
    for (unsigned i = 0; i < 600; i++)
        sim_client_put(c, slice_make((const uint8_t[]){0x31, 7, 0, 4, 'n', '/', (uint8_t)('a' + i / 26),
                                                       (uint8_t)('a' + i % 26), 1},
                                     9));
    sim_server_run(servers[0], SECOND);
    sim_server_end(servers[1], SIM_END_STOP);
    c = log_in(0, 'p', false);
    publish(c, TO("d", 1, .retain = true), 'd', 1);
    publish(c, TO("e", 1, .retain = true), 'e', 1);
    CU_ASSERT_TRUE(exchange(c, all, SUBACK) && receives(c, "de"));
    sim_server_again(servers[1], config);
    sim_server_run(servers[0], 5 * SECOND);
    CU_ASSERT_TRUE(receives(c, "u") && api_says("$JS.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":603,"));
    c = log_in(1, 's', false);
    CU_ASSERT_TRUE(exchange(c, all, SUBACK) && receives(c, "duv"));
    NEED(api_says("$JS.API.STREAM.PURGE.$MQTT_rmsgs", "{\"filter\":\"$MQTT.rmsgs.d\"}", "\"purged\":1"));
    crash();
    sim_server_run(servers[0], 5 * SECOND);
    c = log_in(1, 'n', false);
    CU_ASSERT_TRUE(exchange(c, all, SUBACK) && receives(c, "uv"));
    end();
}

/* ---- retained messages in a full store and across an outage ---- */

static void retained_values_leave_room_for_logins_and_removals(void)
{
    uint8_t packet[303] = {0x31, 0xac, 2, 0, 3};
    add_server("", "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 256K }");
    struct sim_client *c = log_in(0, 'p', false);
    publish(c, TO("t", 1, .retain = true), 'x', 100000);
    for (unsigned i = 0; i < 500; i++) {
        snprintf((char *)packet + 5, 4, "%03u", i);
        sim_client_put(c, slice_make(packet, sizeof packet));
    }
    sim_server_run(servers[0], 5 * SECOND);
    CU_ASSERT_TRUE(has_logged("unable to store retained message"));
    log_in(0, 'n', false);
    publish(c, TO("t", 1, .retain = true), 0, 0);
    publish(c, TO("u", 1, .retain = true), 'x', 1000);
    end();
}

/* Starts a hub and an edge server, with a publisher on each. */
static void open_hub_and_edge(struct sim_client *publishers[2])
{
    add_server("", PLAIN_HUB);
    add_server("", EDGE);
    for (unsigned i = 0; i < 2; i++)
        publishers[i] = log_in(i, 'p', false);
    sim_server_run(servers[0], 15 * SECOND);
}

static void silence_link(bool silent)
{
    for (unsigned i = 0; i < 2; i++)
        sim_cut(sim_server_host(servers[i]), sim_server_host(servers[1 - i]), silent);
}

/* Discards what the silent link holds, and lets the edge server connect again. */
static void replace_link(void)
{
    sim_reset(sim_server_host(servers[0]), sim_server_host(servers[1]));
    silence_link(false);
    sim_server_run(servers[0], 10 * SECOND);
}

static void a_value_from_an_outage_is_queued_once_in_each_domain(void)
{
    for (unsigned from = 0; from < 2; from++) {
        struct sim_client *publishers[2];
        open_hub_and_edge(publishers);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        subscribe_and_leave(1, 's', SUBSCRIBE_T);
        struct sim_client *awake = log_in(1 - from, 'a', false);
        NEED(exchange(awake, SUBSCRIBE_T, SUBACK));
        publish(publishers[from], TO("t", 1, .retain = true), '1', 1);
        NEED(receives(awake, "1"));
        silence_link(true);
        publish(publishers[from], TO("t", 1, .retain = true), '2', 1);
        replace_link();
        CU_ASSERT_TRUE(receives(awake, "2"));
        CU_ASSERT_TRUE(receives(log_in(0, 's', true), "12") && receives(log_in(1, 's', true), "12"));
        end();
    }
}

static void values_that_are_fetched_after_the_suback_arrive_as_retained(void)
{
    struct sim_client *publishers[2];
    open_hub_and_edge(publishers);
    publish(publishers[0], TO("t", 1, .retain = true), 'x', 1);
    struct sim_client *c = log_in(1, 's', false), *declining = log_in_v5(1);
    silence_link(true);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    sim_client_put(declining, SLICE_LIT("\x82\7\0\1\0\0\1t\x21"));
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_EQUAL(sim_client_received(declining).len,
                    6); /* Only the first SUBACK waits for a silent hub. */
    sim_server_run(servers[0], 2 * SECOND);
    silence_link(false);
    CU_ASSERT_TRUE(exchange(c, SLICE_EMPTY, SLICE_LIT("\x33\6\0\1t\0\1x")) && receives(c, ""));
    CU_ASSERT_TRUE(receives(declining, ""));
    end();
}

static void a_value_stays_replaced_after_its_successor_has_expired(void)
{
    struct sim_client *publishers[2];
    open_hub_and_edge(publishers);
    publish(publishers[1], TO("t", 1, .retain = true), '1', 1);
    struct sim_client *c = log_in_v5(1);
    NEED(exchange(publishers[0], SUBSCRIBE_T, SUBACK) && receives(publishers[0], "1"));
    silence_link(true);
    publish(c, TO("t", 1, .retain = true, .properties = SLICE_LIT("\2\0\0\0\1")), '2', 1);
    sim_server_run(servers[0], 5 * SECOND);
    replace_link();
    for (unsigned i = 0; i < 2; i++)
        CU_ASSERT_TRUE(exchange(publishers[i], SUBSCRIBE_T, SUBACK) && receives(publishers[i], ""));
    end();
}

/* No client of the edge server subscribes to the topic. */
static void a_value_of_an_edge_server_stays_removed_after_the_hub_restarts(void)
{
    enum { LINK_IS_UP, EDGE_HAS_RESTARTED, EDGE_IS_AWAY, CASES };
    for (unsigned when = 0; when < CASES; when++) {
        struct sim_client *publishers[2];
        char hub[sizeof config];
        add_server("", PLAIN_HUB);
        memcpy(hub, config, sizeof hub);
        add_server("", EDGE);
        for (unsigned i = 0; i < 2; i++)
            publishers[i] = log_in(i, 'p', false);
        sim_server_run(servers[0], 5 * SECOND);
        publish(publishers[1], TO("t", 1, .retain = true), 'x', 1);
        sim_server_run(servers[0], SECOND);
        if (when != LINK_IS_UP)
            sim_server_end(servers[1], SIM_END_STOP);
        if (when == EDGE_HAS_RESTARTED) {
            sim_server_again(servers[1], config);
            sim_server_run(servers[0], 700 * SECOND);
        }
        publish(publishers[0], TO("t", 1, .retain = true), 0, 0);
        if (when == EDGE_IS_AWAY)
            sim_server_again(servers[1], config);
        sim_server_run(servers[0], 20 * SECOND);
        sim_server_end(servers[0], SIM_END_STOP);
        sim_server_again(servers[0], hub);
        sim_server_run(servers[0], 20 * SECOND);
        struct sim_client *c = log_in(0, 's', false);
        CU_ASSERT_TRUE(exchange(c, SUBSCRIBE_T, SUBACK) && receives(c, ""));
        end();
    }
}

static void a_pulled_value_gains_no_properties(void)
{
    struct sim_client *publishers[2];
    open_hub_and_edge(publishers);
    silence_link(true);
    publish(publishers[1], TO("t", 1, .retain = true), 'x', 1);
    replace_link();
    CU_ASSERT_TRUE(
        exchange(log_in_v5(0), SLICE_LIT("\x82\7\0\1\0\0\1t\0"), SLICE_LIT("\x90\4\0\1\0\0\x31\5\0\1t\0x")));
    end();
}

/* The hub has two values as release 0.3.0 stored them. The edge server has published and deleted the first.
 */
static void an_upgrade_brings_no_deleted_value_back_to_its_server(void)
{
    struct sim_client *publishers[2];
    char node[8];
    open_hub_and_edge(publishers);
    struct sim_client *c = sim_client_new(servers[0], false);
    sim_client_send(c, "CONNECT {\"headers\":true}\r\n");
    for (const char *topic = "tu"; *topic != '\0'; topic++) {
        hash_name8(slice_str(*topic == 't' ? "s2" : "s1"), node);
        sim_client_send(
            c, "HPUB $MQTT.rmsgs.%c 52 53\r\nNATS/1.0\r\nNmqtt-RFlags:1\r\nNmqtt-ROrigin:%.8s\r\n\r\n%c\r\n",
            *topic, node, *topic);
    }
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_TRUE(exchange(publishers[1], SLICE_LIT("\x82\6\0\1\0\1+\1"), SUBACK) &&
                   receives(publishers[1], "u"));
    end();
}

/* ---- failures beside a healthy link ---- */

static void messages_of_an_edge_server_outlast_an_election_at_the_hub(void)
{
    grow_to(3);
    add_server("", EDGE);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    subscribe_and_leave(3, 's', SUBSCRIBE_T);
    struct sim_client *c = log_in(3, 'p', false);
    move_leader("$MQTT_msgs", 1);
    for (const char *byte = "12345678"; *byte != '\0'; byte++) {
        sim_server_run(servers[0], SECOND / 10);
        if (*byte == '3')
            sim_server_end(servers[1], SIM_END_KILL);
        publish(c, TO("t", 1), *byte, 1);
    }
    sim_server_run(servers[0], 10 * SECOND);
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "12345678") && receives(log_in(3, 's', true), "12345678"));
    end();
}

/* ---- stores that something else has filled ---- */

static void copies_of_the_values_of_a_hub_give_way_to_the_site(void)
{
    add_server("", PLAIN_HUB);
    add_server("", "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 200K, domain: site }\n" LINK);
    struct sim_client *hub = log_in(0, 'p', false), *site = log_in(1, 'p', false), *c = log_in(1, 'c', false);
    sim_server_run(servers[0], 5 * SECOND);
    for (const char *topic = "abcdefghijklmnopqrstuvwxyz"; *topic != '\0'; topic++)
        publish(hub, (struct codec_mqtt_publish){.topic = slice_make(topic, 1), .qos = 1, .retain = true},
                'x', 10000);
    NEED(exchange(site, SLICE_LIT("\x82\6\0\1\0\1z\0"), SLICE_LIT("\x90")));
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1#\0"), SLICE_LIT("\x90")));
    publish(log_in(1, 'n', false), TO("own", 1, .retain = true), 'x', 15000);
    sim_client_close(c);
    sim_server_run(servers[0], 30 * SECOND);
    CU_ASSERT_TRUE(api_says("$JS.site.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":2,"));
    CU_ASSERT_TRUE(api_says("$JS.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":27,"));
    CU_ASSERT_TRUE(exchange(log_in(1, 'l', false), SUBSCRIBE_T, SLICE_LIT("\x90\3\0\1\1\x33")));
    end();
}

static void an_edge_server_keeps_the_values_of_sleeping_sessions_current(void)
{
    struct sim_client *publishers[2];
    open_hub_and_edge(publishers);
    subscribe_and_leave(1, 's', SUBSCRIBE_T);
    publish(publishers[0], TO("t", 1, .retain = true), '1', 1);
    sim_server_run(servers[0], SECOND);
    sim_server_end(servers[1], SIM_END_STOP);
    publish(publishers[0], TO("t", 1, .retain = true), '2', 1);
    sim_server_again(servers[1], config);
    sim_server_run(servers[0], 700 * SECOND);
    publish(publishers[0], TO("t", 1, .retain = true), '3', 1);
    sim_server_run(servers[0], SECOND);
    silence_link(true);
    struct sim_client *c = log_in(1, 's', true);
    CU_ASSERT_TRUE(receives(c, "123") && exchange(c, SUBSCRIBE_T, SUBACK) && receives(c, "3"));
    end();
}

/* ---- losses that the server avoids or reports ---- */

/* The order in which the server reads its route and its client differs between the rounds. */
static void a_frozen_server_stores_nothing_for_a_client_that_has_moved_on(void)
{
    grow_to(3);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    move_leader("$MQTT_msgs", 0);
    move_leader("$MQTT_rmsgs", 0);
    move_leader("$MQTT_sess", 0);
    struct sim_client *watcher = log_in(0, 's', true);
    for (char id = 'a'; id < 'm'; id++) {
        bool moves = id != 'a';
        struct sim_client *old = log_in(2, id, false);
        sim_server_stall(servers[2], SIM_STALL_PROCESS);
        sim_client_put(old, SLICE_LIT("\x33\6\0\1t\0\1o"));
        sim_server_run(servers[0], (id - 'a') % 4 * SECOND / 2 + SECOND / 100);
        if (moves)
            publish(log_in(1, id, true), TO("t", 1, .retain = true), 'n', 1);
        sim_server_stall(servers[2], SIM_STALL_NONE);
        sim_server_run(servers[0], 5 * SECOND);
        CU_ASSERT_TRUE(moves ? sim_client_is_closed(old) : exchange(old, SLICE_EMPTY, PUBACK));
        CU_ASSERT_TRUE(receives(watcher, moves ? "n" : "o"));
        struct sim_client *c = log_in_v5((unsigned)id % 3);
        sim_client_put(c, SLICE_LIT("\x82\7\0\1\0\0\1t\0"));
        CU_ASSERT_TRUE(receives(c, moves ? "n" : "o"));
        sim_client_close(c);
    }
    end();
}

static void the_loss_of_a_link_to_the_sessions_of_another_domain_is_logged(void)
{
    add_server("", JETSTREAM HUB);
    add_server("", PLAIN_LEAF);
    struct sim_client *c = log_in(0, 'p', false);
    subscribe_and_leave(1, 's', SUBSCRIBE_T);
    sim_server_run(servers[0], 5 * SECOND);
    CU_ASSERT_FALSE(has_logged("MQTT sessions beyond"));
    silence_link(true);
    publish(c, TO("t", 1), '1', 1);
    replace_link();
    CU_ASSERT_TRUE(receives(log_in(1, 's', true), "") && has_logged("MQTT sessions beyond"));
    end();
}

static void a_link_to_a_server_without_sessions_closes_without_that_warning(void)
{
    add_server("", JETSTREAM HUB);
    add_server("js_domain: hub", LINK);
    sim_server_run(servers[0], 3 * SECOND);
    subscribe_and_leave(1, 's', SUBSCRIBE_T);
    replace_link();
    CU_ASSERT_TRUE(has_logged("Leafnode connection closed") && !has_logged("MQTT sessions beyond"));
    end();
}

/* Each write is stored in its own domain before the link delivers the other. An empty value is a removal. */
static void writes_that_cross_on_the_link_leave_the_later_value_in_both_domains(void)
{
    static const char *const values[][2] = {{"1", "2"}, {"", "2"}, {"1", ""}};
    for (unsigned i = 0; i < 6; i++) {
        struct sim_client *publishers[2], *watchers[2];
        const char *const *value = values[i / 2];
        open_hub_and_edge(publishers);
        for (unsigned k = 0; k < 2; k++)
            NEED(exchange(watchers[k] = log_in(k, 'w', false), SUBSCRIBE_T, SUBACK));
        silence_link(true);
        for (unsigned k = 0; k < 2; k++)
            publish(publishers[(i + k) % 2], TO("t", 1, .retain = true), value[k][0], strlen(value[k]));
        silence_link(false);
        sim_server_run(servers[0], 5 * SECOND);
        for (unsigned k = 0; k < 2; k++) {
            CU_ASSERT_TRUE(exchange(publishers[k], SUBSCRIBE_T, SUBACK) && receives(publishers[k], value[1]));
            CU_ASSERT_TRUE(i >= 2 || receives(watchers[k], k == i ? "12" : "212"));
        }
        CU_ASSERT_TRUE(has_logged("two domains have written the retained topic \"t\""));
        end();
    }
}

static void a_value_that_the_clocks_discard_after_an_outage_is_logged(void)
{
    struct sim_client *publishers[2];
    open_hub_and_edge(publishers);
    publish(publishers[0], TO("t", 1, .retain = true), '0', 1);
    publish(publishers[1], TO("t", 1, .retain = true), '1', 1);
    sim_server_run(servers[0], 5 * SECOND);
    CU_ASSERT_FALSE(has_logged("two domains"));
    silence_link(true);
    publish(publishers[1], TO("t", 1, .retain = true), '2', 1);
    publish(publishers[0], TO("t", 1, .retain = true), '3', 1);
    replace_link();
    CU_ASSERT_TRUE(has_logged("two domains") && exchange(publishers[1], SUBSCRIBE_T, SUBACK) &&
                   receives(publishers[1], "3"));
    end();
}

/* The hub keeps the sessions of a leaf node, and may lack the mqtt block that a relay needs. */
static void messages_of_another_domain_that_nothing_retries_are_logged(void)
{
    for (int relays = 0; relays < 2; relays++) {
        add_server("", JETSTREAM HUB);
        if (relays) {
            log_in(0, 'h', false);
        } else {
            char *block = strstr(config, "mqtt {");
            memset(block, ' ', (size_t)(strstr(config, "jetstream") - block));
            crash();
        }
        add_server("js_domain: hub", LINK);
        add_server("", PLAIN_LEAF);
        sim_server_run(servers[0], 3 * SECOND);
        subscribe_and_leave(1, 's', SUBSCRIBE_T);
        publish(log_in(2, 'p', false), TO("t", 1), '1', 1);
        CU_ASSERT_TRUE(receives(log_in(1, 's', true), "1"));
        CU_ASSERT_EQUAL(has_logged("arrive without retries"), !relays);
        end();
    }
}

/* The hub's disk is slow, so the refusal of the edge server always comes first. */
static void a_full_edge_server_closes_no_publisher_of_another_leaf_node(void)
{
    add_server("", JETSTREAM HUB);
    add_server("js_domain: hub", LINK);
    add_server("", "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 100K, domain: site }\n" LINK);
    sim_server_run(servers[0], 3 * SECOND);
    NEED(exchange(log_in(2, 's', false), SUBSCRIBE_T, SUBACK));
    struct sim_client *c = log_in(1, 'p', false);
    uint8_t *packet = calloc(1, 200004);
    memcpy(packet, (const uint8_t[]){0x33, 0xc0, 0x9a, 0x0c, 0, 1, 't', 0, 1}, 9);
    sim_client_put(c, slice_make(packet, 200004));
    for (int i = 0; i < 20 && sim_client_received(c).len == 0; i++) {
        sim_server_stall(servers[0], SIM_STALL_JOBS);
        sim_server_run(servers[0], SECOND / 2);
        sim_server_stall(servers[0], SIM_STALL_NONE);
        sim_server_run(servers[0], SECOND / 1000);
    }
    CU_ASSERT_TRUE(exchange(c, SLICE_EMPTY, PUBACK));
    free(packet);
    end();
}

/* The replies to logins in the other cluster would be lost for as long as the gateway dials the frozen
 * server. */
static void a_gateway_leaves_a_frozen_server_at_its_first_attempt(void)
{
    for (unsigned n = 1; n <= 3; n++)
        add_server("",
                   "ping_interval: \"1s\"\ncluster { name: %s, listen: \"10.0.0.%u:6222\", routes: [%s] }\n"
                   "gateway { name: %s, listen: \"10.0.0.%u:7222\", gateways: [{name: a, url: "
                   "\"nats://10.0.0.1:7222\"}, {name: b, urls: [\"nats://10.0.0.2:7222\", "
                   "\"nats://10.0.0.3:7222\"]}] }",
                   n == 1 ? "a" : "b", n, n == 3 ? "\"nats://10.0.0.2:6222\"" : "", n == 1 ? "a" : "b", n);
    for (unsigned round = 0; round < 8; round++) {
        char attempt[64];
        sim_server_run(servers[0], 10 * SECOND);
        NEED(fflush(log_file) == 0);
        size_t from = log_size;
        sim_server_stall(servers[1 + round % 2], SIM_STALL_PROCESS);
        sim_server_run(servers[0], 10 * SECOND);
        snprintf(attempt, sizeof attempt, "Connecting to explicit gateway \"b\" (10.0.0.%u:", 2 + round % 2);
        CU_ASSERT_TRUE(fflush(log_file) == 0 && strstr(logged + from, attempt) == NULL);
        CU_ASSERT_TRUE(round == 0 || strstr(logged + from, "Connecting to explicit gateway \"b\"") != NULL);
        sim_server_stall(servers[1 + round % 2], SIM_STALL_NONE);
    }
    end();
}

/* The hub's subscriptions for its edge servers have no link as their target. UBSan reports a gateway that
 * reads one from them. */
static void a_hub_with_a_gateway_serves_an_edge_server(void)
{
    for (unsigned n = 1; n <= 2; n++)
        add_server("",
                   JETSTREAM
                   "accounts { SYS {} }\nsystem_account: SYS\nleafnodes { listen: \"10.0.0.%u:7422\" }\n"
                   "cluster { name: a, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n"
                   "gateway { name: a, listen: \"10.0.0.%u:7222\" }",
                   n, n, 3 - n, n);
    add_server("", EDGE);
    sim_server_run(servers[0], 15 * SECOND);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    publish(log_in(2, 'p', false), TO("t", 1), 't', 1);
    sim_server_run(servers[0], SECOND);
    CU_ASSERT_TRUE(receives(log_in(0, 's', true), "t"));
    end();
}

static void messages_that_a_relay_gives_up_are_logged(void)
{
    grow_to(3);
    add_server("", PLAIN_LEAF);
    sim_server_run(servers[0], 3 * SECOND);
    NEED(exchange(log_in(0, 's', false), SUBSCRIBE_T, SUBACK));
    struct sim_client *c = log_in(3, 'p', false);
    sim_server_end(servers[1], SIM_END_KILL);
    sim_server_end(servers[2], SIM_END_KILL);
    publish(c, TO("t", 1), '1', 1);
    sim_server_run(servers[0], 100 * SECOND);
    CU_ASSERT_FALSE(has_logged("sessions may miss messages of another domain"));
    sim_server_run(servers[0], 40 * SECOND);
    CU_ASSERT_TRUE(has_logged("sessions may miss messages of another domain"));
    end();
}

static void a_purged_qos2_message_is_logged(void)
{
    add_server("", JETSTREAM);
    struct sim_client *c = log_in(0, 'p', false);
    publish(c, TO("t", 2), '1', 1);
    NEED(api_says("$JS.API.STREAM.PURGE.$MQTT_qos2in", "", "\"purged\":1"));
    CU_ASSERT_TRUE(exchange(c, PUBREL, PUBCOMP) && has_logged("has left $MQTT_qos2in before its release"));
    end();
}

static void a_will_that_cannot_be_stored_is_logged(void)
{
    enum { SIZE = 2000 };
    static const struct {
        const char *topic;
        size_t size;
        bool warns;
    } cases[] = {{"t", 1, false}, {"$SYS/broker/a", 1, false}, {"$SYS/a", 1, true}, {"t", SIZE, true}};
    static const uint8_t payload[SIZE];
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint8_t packet[SIZE + 64];
        const struct codec_mqtt_event e = {.type = CODEC_MQTT_CONNECT,
                                           .version = 4,
                                           .connect = {.level = 4,
                                                       .has_will = true,
                                                       .client_id = SLICE_LIT("d"),
                                                       .will_topic = slice_str(cases[i].topic),
                                                       .will_payload = slice_make(payload, cases[i].size)}};
        add_server("", JETSTREAM HUB "max_payload: %d", 5 * SIZE);
        NEED(exchange(sim_peer_new(servers[0], MQTT_PORT),
                      slice_make(packet, codec_mqtt_encode(&e, packet, sizeof packet)),
                      SLICE_LIT("\x20\2\0\0")));
        CU_ASSERT_EQUAL(has_logged("The will cannot be stored"), cases[i].warns);
        end();
    }
}

static void a_forward_step_of_the_clock_is_logged(void)
{
    add_server("session_expiry: \"1h\"", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    sim_server_skew(servers[0], -60 * SECOND);
    sim_server_run(servers[0], 5 * SECOND);
    CU_ASSERT_FALSE(has_logged("stepped forward"));
    sim_server_skew(servers[0], 7140 * SECOND);
    sim_server_run(servers[0], 5 * SECOND);
    CU_ASSERT_TRUE(has_logged("The clock has stepped forward by 7200 s, so MQTT sessions"));
    end();
}

/* A stop that gives up leaves a published will in its record. It outlasts a slow disk and a pause of the
 * process.
 */
static void a_stop_waits_until_its_wills_are_stored(void)
{
    static const struct {
        enum sim_stall stall;
        int seconds;
        bool gives_up;
    } cases[] = {{SIM_STALL_JOBS, 3, false}, {SIM_STALL_PROCESS, 10, false}, {SIM_STALL_JOBS, 10, true}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        add_server("", JETSTREAM);
        NEED(exchange(sim_peer_new(servers[0], MQTT_PORT), CONNECT_WITH_WILL, SLICE_LIT("\x20\2\0\0")));
        sim_server_stall(servers[0], SIM_STALL_JOBS);
        server_end(sim_server_core(servers[0]));
        sim_server_run(servers[0], SECOND / 10);
        sim_server_stall(servers[0], cases[i].stall);
        sim_server_run(servers[0], cases[i].seconds * SECOND);
        sim_server_stall(servers[0], SIM_STALL_JOBS);
        sim_server_run(servers[0], SECOND / 10);
        sim_server_stall(servers[0], SIM_STALL_NONE);
        sim_server_run(servers[0], SECOND);
        CU_ASSERT_EQUAL(has_logged("Stopping before 1 MQTT sessions"), cases[i].gives_up);
        end();
    }
}

static void an_absent_device_leaves_other_streams_their_room(void)
{
    enum { SIZE = 20000 };
    add_server("", "jetstream { store_dir: \"/data\", max_file: 2000000 }");
    NEED(api_says("$JS.API.STREAM.CREATE.O", "{\"name\":\"O\"}", "did_create"));
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    struct sim_client *p = log_in(0, 'p', false);
    for (unsigned i = 0; i < 80; i++)
        publish(p, TO("t", 1), 'x', SIZE);
    for (unsigned i = 0; i < 10 && !sim_client_is_closed(p); i++) {
        sim_client_put(p, SLICE_LIT("\x32\xa5\x9c\1\0\1t\0\1"));
        sim_client_send(p, "%0*d", SIZE, 0);
        sim_server_run(servers[0], SECOND);
    }
    CU_ASSERT_TRUE(sim_client_is_closed(p) && has_logged("is kept for other streams"));
    CU_ASSERT_TRUE(api_says("O", "x", "\"seq\":1"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(an_absent_device_leaves_other_streams_their_room),
    UNIT_TEST(writes_that_cross_on_the_link_leave_the_later_value_in_both_domains),
    UNIT_TEST(a_value_that_the_clocks_discard_after_an_outage_is_logged),
    UNIT_TEST(messages_of_another_domain_that_nothing_retries_are_logged),
    UNIT_TEST(a_full_edge_server_closes_no_publisher_of_another_leaf_node),
    UNIT_TEST(a_hub_with_a_gateway_serves_an_edge_server),
    UNIT_TEST(a_gateway_leaves_a_frozen_server_at_its_first_attempt),
    UNIT_TEST(messages_that_a_relay_gives_up_are_logged),
    UNIT_TEST(a_purged_qos2_message_is_logged),
    UNIT_TEST(a_will_that_cannot_be_stored_is_logged),
    UNIT_TEST(a_forward_step_of_the_clock_is_logged),
    UNIT_TEST(a_stop_waits_until_its_wills_are_stored),
    UNIT_TEST(a_frozen_server_stores_nothing_for_a_client_that_has_moved_on),
    UNIT_TEST(the_loss_of_a_link_to_the_sessions_of_another_domain_is_logged),
    UNIT_TEST(a_link_to_a_server_without_sessions_closes_without_that_warning),
    UNIT_TEST(an_edge_server_gets_only_what_it_has_asked_for),
    UNIT_TEST(a_hub_can_keep_its_sessions_on_an_edge_server),
    UNIT_TEST(pulled_retained_messages_keep_to_the_permissions_of_the_link),
    UNIT_TEST(retained_values_leave_room_for_logins_and_removals),
    UNIT_TEST(a_value_from_an_outage_is_queued_once_in_each_domain),
    UNIT_TEST(values_that_are_fetched_after_the_suback_arrive_as_retained),
    UNIT_TEST(a_value_stays_replaced_after_its_successor_has_expired),
    UNIT_TEST(a_value_of_an_edge_server_stays_removed_after_the_hub_restarts),
    UNIT_TEST(a_pulled_value_gains_no_properties),
    UNIT_TEST(an_upgrade_brings_no_deleted_value_back_to_its_server),
    UNIT_TEST(messages_of_an_edge_server_outlast_an_election_at_the_hub),
    UNIT_TEST(copies_of_the_values_of_a_hub_give_way_to_the_site),
    UNIT_TEST(an_edge_server_keeps_the_values_of_sleeping_sessions_current),
};

UNIT_MAIN("MQTT, scripted edges", tests)
