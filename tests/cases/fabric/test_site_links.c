/* How a site's connection begins, and how it is replaced. */
#include "sim/sim_bytes.h"
#include "sim/volume_snapshot.h"
#include "sites_rig.h"

static void a_tls_handshake_has_its_own_two_seconds(void)
{
    add_server("");
    struct sim_client *hub = sim_peer_accept(servers[0], 7422);
    add_server("leafnodes { remotes: [{ url: \"nats://10.0.1.1:7422\" }] }\n");
    for (int i = 0; i < 500 && !sim_client_is_open(hub); i++)
        run(10 * MS);
    run(700 * MS);
    sim_client_send(
        hub, "INFO {\"server_id\":\"h\",\"client_id\":1,\"info_on_connect\":true,\"tls_required\":true}\r\n");
    run(1900 * MS);
    CU_ASSERT(sim_client_received(hub).len > 0 && !sim_client_is_closed(hub));
    run(200 * MS);
    CU_ASSERT(sim_client_is_closed(hub));
    close_world();
}

static struct sim_client *connect_site(unsigned server, const char *name)
{
    struct sim_client *site = sim_peer_new(servers[server], 7422);
    sim_client_expect(site, "INFO");
    sim_client_send(site, "CONNECT {\"name\":\"%s\",\"remote_account\":\"$G\"}\r\n", name);
    sim_client_expect(site, "PING\r\n");
    sim_client_send(site, "PONG\r\n");
    run(100 * MS);
    return site;
}

/* The gateway of the last server leads to one of the first two, and the old connection is on each in turn. */
static void a_dead_connection_ends_when_its_site_connects_elsewhere(void)
{
    static const unsigned moves[][2] = {{0, 1}, {0, 2}, {1, 2}};
    add_server(MEMBER("a", 1, 2) GATEWAY("a", 1, "b", 3) HUB(1));
    add_server(MEMBER("a", 2, 1) GATEWAY("a", 2, "b", 3) HUB(2));
    add_server(GATEWAY("b", 3, "a", 1) HUB(3));
    run(5 * SECOND);
    struct sim_client *other = connect_site(0, "other");
    for (unsigned i = 0; i < 3; i++) {
        const char name[] = {(char)('a' + i), '\0'};
        struct sim_client *old = connect_site(moves[i][0], name), *next = connect_site(moves[i][1], name);
        run(4 * SECOND);
        CU_ASSERT(sim_client_is_closed(old) && !sim_client_is_closed(next));
    }
    CU_ASSERT(!sim_client_is_closed(other));
    close_world();
}

static void two_live_sites_of_one_name_stay(void)
{
    add_server(MEMBER("a", 1, 2) HUB(1));
    add_server(MEMBER("a", 2, 1) HUB(2));
    run(5 * SECOND);
    struct sim_client *first = connect_site(0, "site"), *second = connect_site(1, "site");
    sim_client_expect(first, "PING\r\n");
    sim_client_send(first, "PONG\r\n");
    run(10 * SECOND);
    CU_ASSERT(!sim_client_is_closed(first) && !sim_client_is_closed(second));
    close_world();
}

/* A generated name is the server's ID. */
static struct sim_client *connect_unnamed_site(unsigned server, char id, const char *domain)
{
    struct sim_client *site = sim_peer_new(servers[server], 7422);
    sim_client_expect(site, "INFO");
    sim_client_send(
        site,
        "CONNECT {\"server_id\":\"N%c\",\"name\":\"N%c\",\"domain\":\"%s\",\"remote_account\":\"$G\"}\r\n",
        id, id, domain);
    sim_client_expect(site, "PING\r\n");
    sim_client_send(site, "PONG\r\n");
    run(100 * MS);
    return site;
}

static void a_site_without_a_name_is_known_by_its_domain(void)
{
    add_server(MEMBER("a", 1, 2) HUB(1));
    add_server(MEMBER("a", 2, 1) HUB(2));
    run(5 * SECOND);
    struct sim_client *other = connect_unnamed_site(0, 'A', "other"),
                      *plain = connect_unnamed_site(0, 'B', "");
    struct sim_client *old = connect_unnamed_site(0, 'C', "site");
    (void)connect_unnamed_site(0, 'D', "");
    for (unsigned server = 0; server < 2; server++) {
        struct sim_client *next = connect_unnamed_site(server, (char)('E' + server), "site");
        run(4 * SECOND);
        CU_ASSERT(sim_client_is_closed(old) && !sim_client_is_closed(next));
        old = next;
    }
    struct sim_client *twin = connect_unnamed_site(1, 'G', "site");
    sim_client_send(old, "PONG\r\n");
    run(4 * SECOND);
    CU_ASSERT(!sim_client_is_closed(old) && !sim_client_is_closed(twin));
    CU_ASSERT(!sim_client_is_closed(other) && !sim_client_is_closed(plain));
    close_world();
}

static void a_hub_reports_that_a_site_has_connected(void)
{
    struct sim_conn system = {0};
    add_server(HUB(1) "system_account: SYS\nno_auth_user: a\n"
                      "accounts { SYS { users: [{ user: s, password: s }] }, A { users: [{ user: a, "
                      "password: a }] } }\n");
    sim_conn_open(&system, servers[0], true);
    unsigned events = sim_conn_subscribe(&system, "$SYS.ACCOUNT.A.CONNECT");
    add_server("leafnodes { remotes: [{ url: \"nats://a:a@10.0.0.1:7422\" }] }\n");
    struct json *event = sim_conn_take_json(&system, events, 5 * SECOND);
    CU_ASSERT(json_is_at(event, "type", "io.nats.server.advisory.v1.client_connect"));
    CU_ASSERT(json_is_at(event, "client.kind", "Leafnode") && json_is_at(event, "client.name", "s2"));
    CU_ASSERT(json_is_at(event, "client.user", "a") && json_at(event, "reason") == NULL);
    json_free(event);
    sim_conn_close(&system);
    close_world();
}

#define ACCOUNTS(more)                                        \
    "accounts { A { users: [{ user: a, password: a }], " more \
    " }, B { users: [{ user: b, password: b }] } }\nno_auth_user: a\n"

/* Another member of the cluster may have JetStream for an account that is configured for it. */
static void a_hub_advertises_jetstream_only_where_it_may_exist(void)
{
    add_server(MEMBER("a", 1, 2) HUB(1) ACCOUNTS(""));
    struct sim_client *site = sim_peer_new(servers[0], 7422);
    sim_client_send(site, "CONNECT {\"name\":\"l\",\"user\":\"a\",\"pass\":\"a\"}\r\n");
    run(SECOND);
    CU_ASSERT(strstr(sim_client_text(site), "LS+ $LDS.") != NULL &&
              strstr(sim_client_text(site), "$JS.API") == NULL);
    CU_ASSERT(
        sim_server_reload(servers[0], config_of(0, MEMBER("a", 1, 2) HUB(1) ACCOUNTS("jetstream: enabled"))));
    sim_client_expect(site, "LS+ $JS.API.>");
    close_world();
}

static void store_readings(unsigned count)
{
    publish(&conns[1], "readings", "", count, 10);
    run(3 * SECOND);
}

static void start_site_offline(void)
{
    sim_server_again(servers[1], config_of(1, STORE("domain: site")));
    sim_conn_open(&conns[1], servers[1], false);
    run(3 * SECOND);
}

/* The site starts from yesterday's image, without a network and with the image's time. Its clock is right
 * again when it connects. */
static void a_source_copies_what_a_restored_site_stored_with_an_old_clock(void)
{
    const int64_t day = 86400 * SECOND;
    for (int is_queue = 0; is_queue < 2; is_queue++) {
        add_server(STORE("domain: hub") HUB(1));
        add_server(STORE("domain: site") SITE(1));
        sim_server_skew(servers[1], -day);
        create(1, "S",
               is_queue ? "'subjects':['readings'],'retention':'workqueue'" : "'subjects':['readings']");
        create(0, "ALL", "'sources':[{'name':'S','external':{'api':'$JS.site.API'}}]");
        store_readings(10);
        volume_snapshot_take(servers[1]);
        sim_server_skew(servers[1], 0);
        store_readings(100);
        CU_ASSERT_EQUAL(messages_in(0, "ALL"), 110);
        sim_conn_close(&conns[1]);
        sim_server_end(servers[1], SIM_END_KILL);
        volume_snapshot_restore(servers[1]);
        sim_server_skew(servers[1], -day);
        start_site_offline();
        store_readings(40);
        sim_server_skew(servers[1], 0);
        run(3 * SECOND);
        CU_ASSERT(sim_server_reload(servers[1], config_of(1, STORE("domain: site") SITE(1))));
        run(120 * SECOND);
        CU_ASSERT_EQUAL(messages_in(0, "ALL"), 150);
        close_world();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_source_copies_what_a_restored_site_stored_with_an_old_clock),
    UNIT_TEST(a_hub_advertises_jetstream_only_where_it_may_exist),
    UNIT_TEST(a_tls_handshake_has_its_own_two_seconds),
    UNIT_TEST(a_dead_connection_ends_when_its_site_connects_elsewhere),
    UNIT_TEST(two_live_sites_of_one_name_stay),
    UNIT_TEST(a_site_without_a_name_is_known_by_its_domain),
    UNIT_TEST(a_hub_reports_that_a_site_has_connected),
};
UNIT_MAIN("the connections of sites", tests)
