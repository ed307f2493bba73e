/* Every way in asks the same: leaf nodes beside MQTT, wills, client IDs, and a monitoring port beside
 * protected ones. */
#include "simulations/guard/guard_rig.h"

#define USERS                                                                                    \
    "accounts { A { jetstream: on, mappings { \"dev.state\": \"dev.status\" }, users: [\n"       \
    "{user: admin, password: p}, {user: device, password: p, rate_limit { msgs: 1 }}\n"          \
    "{user: site, password: p, permissions { publish: \"site.>\", subscribe: \"site.>\" }}] }\n" \
    "SYS { users: [{user: ops, password: p}] } }\nsystem_account: SYS\n"

static const char *member_config(unsigned n, const char *more)
{
    return token_format(
        "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nserver_tags: t%u\n" JETSTREAM
        "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n"
        "leafnodes { listen: \"10.0.0.%u:7422\" }\nhttp: \"10.0.0.%u:8222\"\n" USERS "%s",
        n, n, n, n, n == 1 ? 2u : 1u, n, n, more);
}

static void start_cluster(struct sim_server *others[2], const char *more)
{
    start(member_config(1, ""));
    for (unsigned i = 0; i < 2; i++)
        others[i] = sim_server_beside(server, 1, member_config(i + 2, more));
    sim_server_run(server, 15 * SECOND);
}

/* Starts a leaf node with a link for the user "site" to the first server. `more` adds links. */
static struct sim_server *start_site(unsigned n, const char *more)
{
    return sim_server_beside(
        server, 1,
        token_format(
            "server_name: l%u\nlisten: \"10.0.0.%u:4222\"\nsystem_account: SYS\n"
            "accounts { A { users: [{user: admin, password: p}] }, SYS {} }\nleafnodes { remotes: [\n"
            "{url: \"nats://site:p@10.0.0.1:7422\", account: A}\n%s] }\n",
            n, n, more));
}

static void test_only_the_peer_with_a_system_link_reaches_the_sessions(void)
{
    for (unsigned hub = 1; hub <= 2; hub++) {
        struct sim_server *others[2];
        start_cluster(others, "");
        struct sim_server *sites[] = {
            start_site(4, ""),
            start_site(5, token_format("{url: \"nats://ops:p@10.0.0.%u:7422\", account: SYS}", hub))};
        struct guest *admin = join(0, GUEST_NATS, "admin", "$MQTT.sess.in");
        sim_server_run(server, 3 * SECOND);
        for (unsigned extends = 0; extends < 2; extends++) {
            struct guest *far = &guests[1 + extends];
            CU_ASSERT_FATAL(guest_open(far, sites[extends], GUEST_NATS, "admin", "", NULL));
            guest_subscribe(far, "$MQTT.sess.out", "", 1, 0);
            guest_publish(far, "$MQTT.sess.in", "", "", 0);
            CU_ASSERT_EQUAL(messages_of(admin), extends);
            guest_publish(admin, "$MQTT.sess.out", "", "", 0);
            CU_ASSERT_EQUAL(messages_of(far), extends);
        }
        end();
    }
}

static void test_wills_are_mapped_and_charged(void)
{
    enum { WILLS = 100 };
    unsigned logins = 0;
    start(LISTEN MQTT USERS);
    struct guest *admin = join(0, GUEST_NATS, "admin", "dev.status");
    while (logins < WILLS && guest_open(&guests[1], server, GUEST_MQTT, "device", "d", "dev.state"))
        logins++;
    CU_ASSERT(logins > 60 && logins < WILLS);
    CU_ASSERT(guest_open(&guests[1], server, GUEST_MQTT, "device", "d", NULL));
    CU_ASSERT_EQUAL(messages_of(admin), logins);
    end();
}

static const char *tenants(unsigned n, const char *own)
{
    return token_format(
        "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nmqtt { listen: \"10.0.0.%u:1883\" }\n" JETSTREAM
        "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n"
        "authorization { users: [{user: admin, password: p}\n"
        "{user: owner, password: p, permissions {subscribe: %s}}, {user: twin, password: p, permissions "
        "{subscribe: [own.a]}}\n{user: wider, password: p, permissions {subscribe: \"own.>\"}}\n"
        "{user: other, password: p, permissions {subscribe: other}}] }\n",
        n, n, n, n, n == 1 ? 2u : 1u, own);
}

static void test_a_user_takes_only_a_session_that_it_may_read(void)
{
    struct sim_server *all[3];
    struct guest *owner = &guests[1], *newcomer = &guests[2];
    start(tenants(1, "own.a"));
    all[0] = server;
    for (unsigned i = 1; i < 3; i++)
        all[i] = sim_server_beside(server, 1, tenants(i + 1, "own.a"));
    sim_server_run(server, 15 * SECOND);
    struct guest *admin = join(0, GUEST_MQTT, "admin", NULL);
    for (unsigned i = 0; i < 4; i++) {
        const bool is_connected = i & 1;
        CU_ASSERT_FATAL(guest_open(owner, server, GUEST_MQTT, "owner", "d", NULL));
        guest_subscribe(owner, "own.*", "", 1, GUEST_QOS_1);
        sim_server_run(server, SECOND);
        if (!is_connected)
            guest_close(owner);
        CU_ASSERT_FALSE(guest_open(newcomer, all[i / 2], GUEST_MQTT, "other", "d", NULL));
        guest_publish(admin, "own.a", "", "", GUEST_QOS_1);
        sim_server_run(server, SECOND);
        CU_ASSERT(is_connected || guest_open(owner, server, GUEST_MQTT, "owner", "d", NULL));
        CU_ASSERT_EQUAL(messages_of(owner), 1);
        sim_server_run(server, SECOND);
    }
    CU_ASSERT(in_log("belongs to another user") > 0);
    CU_ASSERT(sim_server_reload(server, tenants(1, "own.b")));
    CU_ASSERT(guest_open(owner, server, GUEST_MQTT, "owner", "d", NULL));
    CU_ASSERT(sim_server_reload(server, tenants(1, "own.a")));
    CU_ASSERT(guest_open(owner, server, GUEST_MQTT, "owner", "d", NULL));
    CU_ASSERT(guest_open(newcomer, server, GUEST_MQTT, "twin", "d", NULL));
    CU_ASSERT(guest_open(owner, all[1], GUEST_MQTT, "wider", "d", NULL));
    end();
}

static bool names_the_stream(void)
{
    struct sim_client *c = sim_peer_new(server, 8222);
    sim_client_send(c, "GET /clusterz?list=streams HTTP/1.0\r\n\r\n");
    sim_server_run(server, 10 * SECOND);
    CU_ASSERT_EQUAL(occurrences(sim_client_text(c), "200 OK"), 1);
    return occurrences(sim_client_text(c), "MERGER") > 0;
}

/* The open port has made no survey while the other servers were alive. */
static void test_an_open_port_names_no_stream_of_a_protected_server(void)
{
    for (int is_protected = 0; is_protected < 2; is_protected++) {
        struct sim_server *others[2];
        start_cluster(others, is_protected ? "http_user: ops, http_password: p" : "");
        const char *reply = request(log_in("admin"), "$JS.API.STREAM.CREATE.MERGER", "_INBOX.r", "",
                                    "{\"name\":\"MERGER\",\"placement\":{\"tags\":[\"t2\"]}}");
        CU_ASSERT_EQUAL(occurrences(reply, "\"created\""), 1);
        for (unsigned i = 0; i < 2; i++)
            sim_server_end(others[i], SIM_END_KILL);
        CU_ASSERT_EQUAL(names_the_stream(), !is_protected);
        sim_server_end(server, SIM_END_STOP);
        sim_server_again(server, member_config(1, ""));
        CU_ASSERT_FALSE(names_the_stream());
        end();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_only_the_peer_with_a_system_link_reaches_the_sessions),
    UNIT_TEST(test_wills_are_mapped_and_charged),
    UNIT_TEST(test_a_user_takes_only_a_session_that_it_may_read),
    UNIT_TEST(test_an_open_port_names_no_stream_of_a_protected_server),
};
UNIT_MAIN("indirect access", tests)
