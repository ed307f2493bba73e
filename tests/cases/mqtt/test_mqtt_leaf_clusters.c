/* Forwarding queues between clusters in which only some servers have the leaf connection. */
#include "mqtt_rig.h"

#define STORE(more) "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, " more " }\n"
#define SITE        STORE("domain: site")
#define NO_DOMAIN   STORE("")
#define CLUSTER     "cluster { name: %s, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n"
#define TO_HUB      "leafnodes { remotes: [{url: \"nats://10.0.0.4:7422\"}] }\n"
#define AS_HUB      "leafnodes { listen: \"10.0.0.4:7422\", no_advertise: true }\n"

/* The first three servers form the cluster whose leader the tests move. The fourth is at the other end. */
enum { OTHER = 3 };

static char configs[SERVERS_MAX][sizeof config];

static void run(int seconds)
{
    sim_server_run(servers[0], seconds * SECOND);
}

/* Adds three servers. `links` has a bit for each one that gets the block `leafnodes`. */
static void add_cluster(const char *name, const char *store, unsigned links, const char *leafnodes)
{
    for (unsigned i = 0, first = count + 1; i < 3; i++) {
        add_server("", "%s%s" CLUSTER, store, (links >> i & 1) ? leafnodes : "", name, count + 1,
                   first + (i == 0));
        memcpy(configs[count - 1], config, sizeof config);
    }
}

static void subscribe_on_both_sides(void)
{
    run(15);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    subscribe_and_leave(OTHER, 'o', SUBSCRIBE_T);
    run(15);
}

/* Publishes with a clean session. */
static void send_from(unsigned server, uint8_t qos, char byte)
{
    struct sim_client *c = sim_peer_new(servers[server], MQTT_PORT);
    NEED(exchange(c, SLICE_LIT("\x10\x0c\0\4MQTT\4\2\0\0\0\0"), SLICE_LIT("\x20\2\0\0")));
    publish(c, TO("t", qos), byte, 1);
    if (qos == 2)
        NEED(exchange(c, PUBREL, PUBCOMP));
    sim_client_close(c);
    run(1);
}

static bool session_gets(unsigned server, char id, const char *wanted)
{
    struct sim_client *c = log_in(server, id, true);
    const bool is_right = receives(c, wanted);
    sim_client_close(c);
    run(1);
    return is_right;
}

static bool both_sides_get(const char *wanted)
{
    const bool is_right = session_gets(0, 's', wanted);
    return session_gets(OTHER, 'o', wanted) && is_right;
}

static void forward_under_each_leader(void)
{
    for (unsigned i = 0; i < 6; i++) {
        move_leader("$MQTT_msgs", i % 3);
        run(5);
        for (unsigned from = 0; from <= OTHER; from++)
            send_from(from, i < 3 ? 1 : 2, (char)('1' + from));
        CU_ASSERT(both_sides_get("1234"));
    }
    CU_ASSERT_FALSE(has_logged("without retries"));
}

static void a_leaf_cluster_forwards_whichever_member_leads(void)
{
    static const unsigned links[] = {1, 3, 7};
    for (size_t i = 0; i < sizeof links / sizeof links[0]; i++) {
        add_cluster("c", SITE, links[i], TO_HUB);
        add_server("", JETSTREAM AS_HUB);
        subscribe_on_both_sides();
        forward_under_each_leader();
        end();
    }
}

static void a_hub_cluster_forwards_whichever_member_leads(void)
{
    add_cluster("c", JETSTREAM, 1, "leafnodes { listen: \"10.0.0.1:7422\", no_advertise: true }\n");
    add_server("", SITE LINK);
    subscribe_on_both_sides();
    forward_under_each_leader();
    end();
}

/* Only the hub's first server accepts leaf nodes, and another one leads. */
static void two_clusters_forward_over_one_link(void)
{
    add_cluster("c", SITE, 1, TO_HUB);
    add_cluster("h", JETSTREAM, 1, AS_HUB);
    subscribe_on_both_sides();
    struct sim_client *c = sim_client_new(servers[OTHER], true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    NEED(sim_client_ask(c, "$JS.API.STREAM.LEADER.STEPDOWN.$MQTT_msgs",
                        "{\"placement\":{\"preferred\":\"s6\"}}", "stepdown_response", 5, SECOND) >= 0);
    NEED(sim_client_ask(c, MESSAGES, "", "\"leader\":\"s6\"", 5, SECOND) >= 0);
    forward_under_each_leader();
    end();
}

/* The cluster that dials has the role of the hub, so the member that accepts does not pass messages on. */
static void a_cluster_that_its_hub_dials_forwards_whichever_member_leads(void)
{
    add_cluster("c", SITE, 1, "leafnodes { listen: \"10.0.0.1:7422\", no_advertise: true }\n");
    add_server("", JETSTREAM "leafnodes { remotes: [{url: \"nats://10.0.0.1:7422\", hub: true}] }");
    subscribe_on_both_sides();
    forward_under_each_leader();
    end();
}

static void the_first_contact_needs_no_remote_at_the_leader(void)
{
    add_cluster("c", SITE, 1, TO_HUB);
    run(15);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    run(10);
    move_leader("$MQTT_msgs", 2);
    add_server("", JETSTREAM AS_HUB);
    subscribe_and_leave(OTHER, 'o', SUBSCRIBE_T);
    run(10);
    send_from(1, 1, '1');
    send_from(OTHER, 1, '2');
    CU_ASSERT(both_sides_get("12"));
    end();
}

static void wait_for_the_only_remote(const char *store)
{
    for (unsigned leader = 1; leader < 3; leader++) {
        add_cluster("c", store, 4, TO_HUB);
        add_server("", JETSTREAM AS_HUB);
        subscribe_on_both_sides();
        move_leader("$MQTT_msgs", leader);
        run(5);
        sim_server_end(servers[2], SIM_END_KILL);
        run(60);
        send_from(0, 1, '1');
        send_from(OTHER, 2, 'a');
        send_from(1, 2, '2');
        send_from(OTHER, 1, 'b');
        run(180);
        CU_ASSERT(session_gets(0, 's', "12") && session_gets(OTHER, 'o', "ab"));
        sim_server_again(servers[2], configs[2]);
        run(15);
        CU_ASSERT(session_gets(0, 's', "ab") && session_gets(OTHER, 'o', "12"));
        end();
    }
}

static void messages_wait_while_the_only_member_with_a_remote_is_down(void)
{
    wait_for_the_only_remote(SITE);
}

static void cut_off_from_hub(unsigned member, bool is_cut)
{
    struct sim_host *a = sim_server_host(servers[member]), *b = sim_server_host(servers[OTHER]);
    sim_reset(a, b);
    sim_cut(a, b, is_cut);
    sim_cut(b, a, is_cut);
}

/* The leader stays, and each step leaves another set of links: its own goes first, and comes back last. */
static void forwarding_takes_a_link_that_is_up(void)
{
    static const struct {
        unsigned member;
        bool is_cut;
    } steps[] = {{0, true}, {1, true}, {1, false}, {2, true}, {2, false}, {0, false}};
    add_cluster("c", SITE, 7, TO_HUB);
    add_server("", JETSTREAM AS_HUB);
    subscribe_on_both_sides();
    move_leader("$MQTT_msgs", 0);
    run(5);
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        cut_off_from_hub(steps[i].member, steps[i].is_cut);
        send_from(2, 1, '1');
        run(10);
        send_from(OTHER, 1, '2');
        CU_ASSERT(both_sides_get("12"));
    }
    end();
}

/* The last two servers have a gateway to the cluster that stores the messages, and only they have a remote.
 */
static void forward_through_another_cluster(const char *store, const char *hub_store)
{
#define GATEWAY                                                   \
    "gateway { name: %s, listen: \"10.0.0.%u:7222\", gateways: [" \
    "{name: c, url: \"nats://10.0.0.1:7222\"}, {name: d, url: \"nats://10.0.0.5:7222\"}] }\n"
    while (count < 3)
        add_server("", "%s" CLUSTER GATEWAY, store, "c", count + 1, count == 0 ? 2u : 1u, "c", count + 1);
    add_server("", "%s" AS_HUB, hub_store);
    while (count < 6)
        add_server("", "%s" TO_HUB CLUSTER GATEWAY, store, "d", count + 1, count == 4 ? 6u : 5u, "d",
                   count + 1);
    subscribe_on_both_sides();
    NEED(api_says(MESSAGES, "", "\"cluster\":{\"name\":\"c\""));
    send_from(4, 1, '0');
    CU_ASSERT(both_sides_get("0"));
    forward_under_each_leader();
    for (unsigned i = 4; i < 6; i++)
        cut_off_from_hub(i, true);
    send_from(1, 1, '8');
    for (unsigned i = 4; i < 6; i++)
        cut_off_from_hub(i, false);
    run(15);
    CU_ASSERT(both_sides_get("8"));
    end();
}

static void a_leader_forwards_through_another_cluster_of_its_domain(void)
{
    forward_through_another_cluster(SITE, JETSTREAM);
}

static void a_super_cluster_without_a_domain_has_forwarding_queues(void)
{
    forward_through_another_cluster(NO_DOMAIN, JETSTREAM);
    forward_through_another_cluster(NO_DOMAIN, NO_DOMAIN);
}

/* The leader has no remote, so the placeholders take the same way as the messages. */
static void a_withheld_topic_does_not_stop_the_others(void)
{
    add_cluster(
        "c", SITE, 1,
        "leafnodes { remotes: [{url: \"nats://10.0.0.4:7422\", deny_imports: u, deny_exports: u}] }\n");
    add_server("", JETSTREAM AS_HUB);
    run(15);
    subscribe_and_leave(0, 's', SLICE_LIT("\x82\6\0\1\0\1+\1"));
    subscribe_and_leave(OTHER, 'o', SLICE_LIT("\x82\6\0\1\0\1+\1"));
    run(15);
    move_leader("$MQTT_msgs", 2);
    run(5);
    publish(log_in(1, 'p', false), TO("u", 1), 'x', 1);
    publish(log_in(OTHER, 'q', false), TO("u", 1), 'y', 1);
    send_from(1, 1, '1');
    send_from(OTHER, 1, '2');
    CU_ASSERT(session_gets(0, 's', "x12") && session_gets(OTHER, 'o', "y12"));
    end();
}

/* The backlog of each side exceeds the window of its follower. */
static void a_backlog_passes_a_member_that_does_not_lead(void)
{
    add_cluster("c", SITE, 1, TO_HUB);
    add_server("", JETSTREAM AS_HUB);
    subscribe_on_both_sides();
    move_leader("$MQTT_msgs", 2);
    run(5);
    cut_off_from_hub(0, true);
    struct sim_client *here = log_in(1, 'p', false), *there = log_in(OTHER, 'q', false);
    for (int i = 0; i < 50; i++) {
        publish(here, TO("t", 1), 'x', 100000);
        publish(there, TO("t", 1), 'y', 100000);
    }
    cut_off_from_hub(0, false);
    run(15);
    /* Each stream also has the entries of a session and of a forwarding queue. */
    CU_ASSERT(api_says(MESSAGES, "", "\"messages\":102,"));
    CU_ASSERT(api_says("$JS.hub.API.STREAM.INFO.$MQTT_msgs", "", "\"messages\":102,"));
    end();
}

/* ---- without a domain ---- */

static void a_cluster_without_a_domain_forwards_whichever_member_leads(void)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        add_cluster("c", NO_DOMAIN, kind % 2 == 0 ? 1 : 7, TO_HUB);
        add_server("", "%s" AS_HUB, kind < 2 ? JETSTREAM : NO_DOMAIN);
        subscribe_on_both_sides();
        forward_under_each_leader();
        end();
    }
}

static void a_cluster_without_a_domain_waits_for_its_only_remote(void)
{
    wait_for_the_only_remote(NO_DOMAIN);
}

static bool a_new_subscriber_gets(unsigned server, char id, const char *wanted)
{
    struct sim_client *c = log_in(server, id, false);
    return exchange(c, SUBSCRIBE_T, SUBACK) && receives(c, wanted);
}

/* The sessions of both sides have the same ID. */
static void a_cluster_without_a_domain_gets_the_messages_of_an_outage_once(void)
{
    for (unsigned kind = 0; kind < 8; kind++) {
        const unsigned from = kind % 2 == 0 ? 0 : OTHER;
        add_cluster("c", NO_DOMAIN, kind % 4 < 2 ? 1 : 7, TO_HUB);
        add_server("", "%s" AS_HUB, kind < 4 ? JETSTREAM : NO_DOMAIN);
        run(15);
        subscribe_and_leave(1, 's', SUBSCRIBE_T);
        subscribe_and_leave(OTHER, 's', SUBSCRIBE_T);
        run(15);
        move_leader("$MQTT_msgs", 2);
        run(5);
        for (unsigned i = 0; i < 3; i++)
            cut_off_from_hub(i, true);
        send_from(from, 2, '1');
        publish(log_in(from, 'p', false), TO("t", 1, .retain = true), '2', 1);
        run(5);
        for (unsigned i = 0; i < 3; i++)
            cut_off_from_hub(i, false);
        run(15);
        send_from(from, 1, '3');
        CU_ASSERT(session_gets(1, 's', "123") && session_gets(OTHER, 's', "123"));
        CU_ASSERT(a_new_subscriber_gets(1, 'f', "2") && a_new_subscriber_gets(OTHER, 'f', "2"));
        end();
    }
}

/* All three stores have the same address for their sessions, and those have the same ID. */
static void two_clusters_and_a_hub_without_a_domain_keep_their_queues_apart(void)
{
    static const unsigned sides[] = {1, OTHER, 5};
    for (unsigned links = 1; links <= 7; links += 6) {
        add_cluster("c", NO_DOMAIN, links, TO_HUB);
        add_server("", NO_DOMAIN AS_HUB);
        add_cluster("d", NO_DOMAIN, 7, TO_HUB);
        run(15);
        for (size_t i = 0; i < 3; i++)
            subscribe_and_leave(sides[i], 's', SUBSCRIBE_T);
        run(15);
        for (size_t i = 0; i < 3; i++)
            send_from(sides[i], i == 0 ? 2 : 1, (char)('1' + i));
        for (size_t i = 0; i < 3; i++)
            CU_ASSERT(session_gets(sides[i], 's', "123"));
        run(5);
        CU_ASSERT(api_says(MESSAGES, "", "\"messages\":2,")); /* The entries of the session and the hub. */
        end();
    }
}

/* The last server is a leaf node of the cluster, and knows that by its domain, even an empty one. */
static void a_cluster_forwards_between_its_hub_and_its_leaf_node(void)
{
    for (unsigned kind = 0; kind < 3; kind++) {
        add_cluster("c", kind < 2 ? NO_DOMAIN : STORE("domain: middle"), 1,
                    "leafnodes { listen: \"10.0.0.1:7422\", remotes: [{url: \"nats://10.0.0.4:7422\"}] }\n");
        add_server("", "%s" AS_HUB, kind == 0 ? JETSTREAM : NO_DOMAIN);
        add_server("", SITE LINK);
        run(15);
        subscribe_and_leave(4, 'l', SUBSCRIBE_T);
        subscribe_on_both_sides();
        for (unsigned leader = 0; leader < 3; leader++) {
            move_leader("$MQTT_msgs", leader);
            run(5);
            cut_off_from_hub(0, true);
            send_from(1, 1, '1');
            cut_off_from_hub(0, false);
            run(10);
            send_from(OTHER, 1, '2');
            send_from(4, 2, '3');
            CU_ASSERT(both_sides_get("123") && session_gets(4, 'l', "123"));
        }
        end();
    }
}

/* Publishes a message and a retained value while the member `link` is cut off from the server `peer`. */
static void publish_in_an_outage(unsigned from, unsigned link, unsigned peer)
{
    struct sim_host *one = sim_server_host(servers[link]), *other = sim_server_host(servers[peer]);
    sim_cut(one, other, true);
    sim_cut(other, one, true);
    sim_reset(one, other);
    send_from(from, 2, '1');
    publish(log_in(from, 'p', false), TO("t", 1, .retain = true), '2', 1);
    run(5);
    sim_cut(one, other, false);
    sim_cut(other, one, false);
    run(15);
}

/* The outage is between the cluster and its hub, or between the cluster and its own leaf node. */
static void a_cluster_that_accepts_leaf_nodes_gets_the_retained_values_of_an_outage_once(void)
{
    for (unsigned kind = 0; kind < 8; kind++) {
        const unsigned peer = kind < 4 ? OTHER : 4;
        add_cluster("c", NO_DOMAIN, 1,
                    "leafnodes { listen: \"10.0.0.1:7422\", remotes: [{url: \"nats://10.0.0.4:7422\"}] }\n");
        add_server("", "%s" AS_HUB, kind % 4 < 2 ? JETSTREAM : NO_DOMAIN);
        add_server("", SITE LINK);
        run(15);
        subscribe_and_leave(4, 'l', SUBSCRIBE_T);
        subscribe_on_both_sides();
        publish_in_an_outage(kind % 2 == 0 ? 0 : peer, 0, peer);
        CU_ASSERT(both_sides_get("12") && session_gets(4, 'l', "12"));
        CU_ASSERT(a_new_subscriber_gets(0, 'f', "2") && a_new_subscriber_gets(peer, 'f', "2"));
        end();
    }
}

/* The two sides share one $MQTT_msgs: the cluster extends the hub's JetStream, or uses that of its domain. */
static void a_cluster_that_uses_the_streams_of_its_hub_has_no_forwarding_queue(void)
{
#define ACCOUNTS                                                                         \
    "no_auth_user: a\naccounts { A { jetstream: on, users: [{user: a, password: p}] }\n" \
    "S { users: [{user: s, password: p}] } }\nsystem_account: S\n"
#define REMOTE(user, account) "{url: \"nats://" user ":p@10.0.0.4:7422\", account: " account "}\n"
    for (unsigned extends = 0; extends < 2; extends++) {
        add_cluster("c", extends ? NO_DOMAIN ACCOUNTS : NO_DOMAIN ACCOUNTS "default_js_domain { A: hub }\n",
                    7,
                    extends ? "leafnodes { remotes: [" REMOTE("a", "A") REMOTE("s", "S") "] }\n"
                            : "leafnodes { remotes: [" REMOTE("a", "A") "] }\n");
        add_cluster("h", extends ? NO_DOMAIN ACCOUNTS : JETSTREAM ACCOUNTS, 1, AS_HUB);
        run(15);
        subscribe_and_leave(OTHER, 'o', SUBSCRIBE_T);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        run(15);
        send_from(1, 1, '1');
        send_from(OTHER, 2, '2');
        CU_ASSERT(session_gets(OTHER, 's', "12") && session_gets(2, 'o', "12"));
        run(5);
        CU_ASSERT(api_says(extends ? MESSAGES : "$JS.hub.API.STREAM.INFO.$MQTT_msgs", "", "\"messages\":2,"));
        end();
    }
}

/* The hub has a domain, so the cluster does not extend its JetStream. */
static void a_cluster_with_a_remote_for_the_system_account_has_forwarding_queues(void)
{
    for (unsigned from = 0; from <= OTHER; from += OTHER) {
        add_cluster("c", NO_DOMAIN ACCOUNTS, 1,
                    "leafnodes { remotes: [" REMOTE("a", "A") REMOTE("s", "S") "] }\n");
        add_server("", JETSTREAM ACCOUNTS AS_HUB);
        subscribe_on_both_sides();
        publish_in_an_outage(from, 0, OTHER);
        CU_ASSERT(both_sides_get("12"));
        CU_ASSERT(a_new_subscriber_gets(1, 'f', "2") && a_new_subscriber_gets(OTHER, 'f', "2"));
        end();
    }
}

/* The system account dials a second hub, which comes last, and is down when the member restarts. The first
 * hub has a domain in half of the rounds. */
static void a_cluster_with_a_second_hub_for_the_system_account_has_forwarding_queues(void)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        add_cluster(
            "c", NO_DOMAIN ACCOUNTS, 1,
            "leafnodes { remotes: [" REMOTE("a", "A") "{url: \"nats://s:p@10.0.0.5:7422\", account: S}] }\n");
        add_server("", "%s" ACCOUNTS AS_HUB, kind < 2 ? JETSTREAM : NO_DOMAIN);
        run(5);
        add_server("", STORE("domain: ops") ACCOUNTS "leafnodes { listen: \"10.0.0.5:7422\" }\n");
        subscribe_on_both_sides();
        publish_in_an_outage(kind % 2 * OTHER, 0, OTHER);
        CU_ASSERT(both_sides_get("12"));
        CU_ASSERT(a_new_subscriber_gets(1, 'f', "2") && a_new_subscriber_gets(OTHER, 'f', "2"));
        sim_server_end(servers[4], SIM_END_KILL);
        sim_server_end(servers[0], SIM_END_KILL);
        run(10);
        send_from(kind % 2 == 0 ? OTHER : 1, 1, '3');
        sim_server_again(servers[0], configs[0]);
        run(20);
        send_from(1, 1, '4');
        send_from(OTHER, 1, '5');
        CU_ASSERT(both_sides_get("345"));
        end();
    }
}

/* ---- hubs without a domain ---- */

#define SECOND_HUB(n)    "{url: \"nats://a:p@10.0.0." #n ":7422\", account: A}\n"
#define AS_SECOND_HUB(n) "leafnodes { listen: \"10.0.0." #n ":7422\" }\n"

/* The sessions of both sides have the same ID. */
static void a_cluster_that_does_not_extend_its_system_hub_has_forwarding_queues(void)
{
    for (unsigned from = 0; from <= OTHER; from += OTHER) {
        add_cluster("c", STORE("extension_hint: no_extend") ACCOUNTS, 1,
                    "leafnodes { remotes: [" REMOTE("a", "A") REMOTE("s", "S") "] }\n");
        add_server("", NO_DOMAIN ACCOUNTS AS_HUB);
        run(15);
        subscribe_and_leave(1, 's', SUBSCRIBE_T);
        subscribe_and_leave(OTHER, 's', SUBSCRIBE_T);
        run(15);
        publish_in_an_outage(from, 0, OTHER);
        CU_ASSERT(session_gets(1, 's', "12") && session_gets(OTHER, 's', "12"));
        CU_ASSERT(a_new_subscriber_gets(1, 'f', "2") && a_new_subscriber_gets(OTHER, 'f', "2"));
        end();
    }
}

enum { SECOND_HUB_SERVER = 6 };

/* Adds a cluster that extends its hub, which gets the streams, and a second hub. */
static void extend_one_of_two_hubs(void)
{
    add_cluster("c", NO_DOMAIN ACCOUNTS, 7,
                "leafnodes { remotes: [" REMOTE("a", "A") REMOTE("s", "S") SECOND_HUB(7) "] }\n");
    add_cluster("h", NO_DOMAIN ACCOUNTS, 1, AS_HUB);
    add_server("", NO_DOMAIN ACCOUNTS AS_SECOND_HUB(7));
    run(15);
    subscribe_and_leave(OTHER, 's', SUBSCRIBE_T);
    subscribe_and_leave(SECOND_HUB_SERVER, 's', SUBSCRIBE_T);
    run(15);
    NEED(api_says(MESSAGES, "", "\"cluster\":{\"name\":\"h\""));
}

static void a_leader_in_the_extended_hub_forwards_to_a_second_hub(void)
{
    for (unsigned from = 0; from <= SECOND_HUB_SERVER; from += SECOND_HUB_SERVER) {
        extend_one_of_two_hubs();
        send_from(1, 1, '0');
        for (unsigned i = 1; i < 3; i++) {
            sim_server_end(servers[i], SIM_END_KILL);
            /* Otherwise the hub keeps the member's bridge until its pings time out. */
            sim_reset(sim_server_host(servers[i]), sim_server_host(servers[OTHER]));
        }
        run(10);
        publish_in_an_outage(from, 0, SECOND_HUB_SERVER);
        CU_ASSERT(session_gets(0, 's', "012") && session_gets(SECOND_HUB_SERVER, 's', "012"));
        CU_ASSERT(a_new_subscriber_gets(0, 'f', "2") && a_new_subscriber_gets(SECOND_HUB_SERVER, 'f', "2"));
        end();
    }
}

/* The member sees no marker while it is cut off, and its publisher's write waits for the store. */
static void a_write_that_waits_for_the_extended_hub_reaches_the_second_hub_once(void)
{
    extend_one_of_two_hubs();
    struct sim_client *c = log_in(0, 'p', false);
    cut_off_from_hub(0, true);
    run(1);
    sim_client_put(c, SLICE_LIT("\x32\6\0\1t\0\1x"));
    run(5);
    cut_off_from_hub(0, false);
    run(20);
    CU_ASSERT(exchange(c, SLICE_EMPTY, PUBACK));
    CU_ASSERT(session_gets(SECOND_HUB_SERVER, 's', "x"));
    end();
}

/* The second remote is appended while the leaf node has a backlog for the first hub. */
static void two_hubs_without_a_domain_have_a_queue_each(void)
{
    add_server("", NO_DOMAIN ACCOUNTS AS_SECOND_HUB(1));
    add_server("", NO_DOMAIN ACCOUNTS AS_SECOND_HUB(2));
    add_server("", SITE ACCOUNTS "leafnodes { remotes: [" SECOND_HUB(1) "] }\n");
    for (unsigned i = 0; i < 3; i++)
        subscribe_and_leave(i, 's', SUBSCRIBE_T);
    run(15);
    sim_cut(sim_server_host(servers[2]), sim_server_host(servers[0]), true);
    send_from(2, 1, '0');
    sim_server_end(servers[2], SIM_END_KILL);
    sim_cut(sim_server_host(servers[2]), sim_server_host(servers[0]), false);
    strcpy(strrchr(config, ']'), SECOND_HUB(2) "] }\n");
    sim_server_again(servers[2], config);
    run(20);
    CU_ASSERT(session_gets(0, 's', "0") && session_gets(2, 's', "0"));
    publish_in_an_outage(2, 2, 1);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(session_gets(i, 's', "12"));
    send_from(0, 2, '3');
    send_from(1, 2, '4');
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(session_gets(i, 's', "34"));
    end();
}

/* Such an offer would lead the hub's follower astray. */
static void a_leaf_node_that_does_not_extend_its_hub_offers_it_no_bridge(void)
{
    char own[9] = "", site[9] = "";
    hash_name8(SLICE_LIT("hub"), own);
    hash_name8(SLICE_LIT("site"), site);
    add_server("", JETSTREAM HUB);
    add_server("", SITE LINK);
    for (unsigned i = 0; i < 2; i++)
        subscribe_and_leave(i, 's', SUBSCRIBE_T);
    run(15);
    struct sim_client *leaf = sim_peer_new(servers[0], 7422);
    sim_client_send(leaf,
                    "CONNECT {\"name\":\"x\",\"domain\":\"hub\"}\r\nLS+ $MQTT.bridges.%s %s00000000%s 1\r\n",
                    own, site, own);
    run(5);
    NEED(!sim_client_is_closed(leaf));
    send_from(1, 1, '1');
    CU_ASSERT(session_gets(0, 's', "1"));
    end();
}

/* The leaf nodes create the hub's streams, so their session records name no domain. In the second round they
 * are single servers that have JetStream for other accounts. */
static void leaf_nodes_without_a_domain_can_map_the_api_to_their_hub(void)
{
#define MAPS_API "mappings { \"$JS.API.>\": \"$JS.hub.API.>\" }\n"
    for (unsigned kind = 0; kind < 2; kind++) {
        if (kind == 0)
            add_cluster("c", MAPS_API, 7, TO_HUB);
        while (count < 3)
            add_server("", NO_DOMAIN
                       "no_auth_user: a\naccounts { A { users: [{user: a, password: p}]\n" MAPS_API "} }\n"
                       "leafnodes { remotes: [{url: \"nats://10.0.0.4:7422\", account: A}] }");
        add_server("", JETSTREAM AS_HUB);
        subscribe_on_both_sides();
        send_from(1, 2, '1');
        send_from(OTHER, 1, '2');
        CU_ASSERT(session_gets(2, 's', "12") && session_gets(OTHER, 'o', "12"));
        end();
    }
}

static void a_member_without_jetstream_can_have_the_only_remote(void)
{
    add_cluster("c", NO_DOMAIN, 0, "");
    add_server("", JETSTREAM AS_HUB);
    add_server("", TO_HUB CLUSTER, "c", 5u, 1u);
    subscribe_on_both_sides();
    send_from(4, 1, '0');
    CU_ASSERT(both_sides_get("0"));
    forward_under_each_leader();
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_cluster_that_does_not_extend_its_system_hub_has_forwarding_queues),
    UNIT_TEST(a_leader_in_the_extended_hub_forwards_to_a_second_hub),
    UNIT_TEST(a_write_that_waits_for_the_extended_hub_reaches_the_second_hub_once),
    UNIT_TEST(two_hubs_without_a_domain_have_a_queue_each),
    UNIT_TEST(a_leaf_node_that_does_not_extend_its_hub_offers_it_no_bridge),
    UNIT_TEST(a_super_cluster_without_a_domain_has_forwarding_queues),
    UNIT_TEST(a_cluster_with_a_remote_for_the_system_account_has_forwarding_queues),
    UNIT_TEST(a_cluster_with_a_second_hub_for_the_system_account_has_forwarding_queues),
    UNIT_TEST(a_cluster_that_accepts_leaf_nodes_gets_the_retained_values_of_an_outage_once),
    UNIT_TEST(a_leaf_cluster_forwards_whichever_member_leads),
    UNIT_TEST(a_hub_cluster_forwards_whichever_member_leads),
    UNIT_TEST(two_clusters_forward_over_one_link),
    UNIT_TEST(a_cluster_that_its_hub_dials_forwards_whichever_member_leads),
    UNIT_TEST(the_first_contact_needs_no_remote_at_the_leader),
    UNIT_TEST(messages_wait_while_the_only_member_with_a_remote_is_down),
    UNIT_TEST(forwarding_takes_a_link_that_is_up),
    UNIT_TEST(a_leader_forwards_through_another_cluster_of_its_domain),
    UNIT_TEST(a_withheld_topic_does_not_stop_the_others),
    UNIT_TEST(a_backlog_passes_a_member_that_does_not_lead),
    UNIT_TEST(a_cluster_without_a_domain_forwards_whichever_member_leads),
    UNIT_TEST(a_cluster_without_a_domain_waits_for_its_only_remote),
    UNIT_TEST(a_cluster_without_a_domain_gets_the_messages_of_an_outage_once),
    UNIT_TEST(two_clusters_and_a_hub_without_a_domain_keep_their_queues_apart),
    UNIT_TEST(a_cluster_forwards_between_its_hub_and_its_leaf_node),
    UNIT_TEST(a_cluster_that_uses_the_streams_of_its_hub_has_no_forwarding_queue),
    UNIT_TEST(leaf_nodes_without_a_domain_can_map_the_api_to_their_hub),
    UNIT_TEST(a_member_without_jetstream_can_have_the_only_remote),
};

UNIT_MAIN("MQTT forwarding in leaf clusters", tests)
