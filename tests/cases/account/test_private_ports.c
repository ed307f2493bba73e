/* A port without a login and a written host refuses public addresses. All addresses exist only in the
 * simulator. */
#include "base/arena.h"
#include "base/config_tree.h"
#include "server/config/flags.h"
#include "server/config/options.h"
#include "server/config/options_report.h"
#include "sim/sim_bytes.h"
#include "sim/sim_server_private.h"
#include "simulations/guard/guard_rig.h"

#define STRANGER "198.51.100.1"
#define OWN      "server_name: s1\n" JETSTREAM
#define USERS    "authorization { user: u, password: p }\n"
#define PORTS(host)                                                                  \
    OWN "port: 4222, http: \"" host ":8222\"\n mqtt { listen: \"" host ":1883\" }\n" \
        "websocket { listen: \"" host ":8080\", no_tls: true }\n leafnodes { listen: \"" host ":7422\" }\n"
#define PEERS(more) "cluster { name: C, port: 6222 " more " }\n gateway { name: C, port: 7222 " more " }\n"
#define UPGRADE(path, more)                                                                          \
    "GET " path " HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" more \
    "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"

/* Returns whether the server refuses a connection to the port for its address. */
static bool refuses(uint16_t port)
{
    sim_server_run(server, 2 * SECOND); /* The log has one such line in a second. */
    const unsigned before = in_log("has no login: add users");
    struct sim_client *c = sim_peer_new(server, port);
    sim_server_run(server, SECOND / 10);
    const bool refused = in_log("has no login: add users") > before;
    CU_ASSERT_EQUAL(sim_client_is_closed(c), refused);
    CU_ASSERT(!refused || port == 1883 || strstr(sim_client_text(c), "add users, or write its host") != NULL);
    sim_client_close(c);
    return refused;
}

static void test_each_open_port_refuses_public_addresses(void)
{
    static const struct {
        const char *config, *peer;
        uint16_t refusing[6], admitting[6];
    } rows[] = {
        {PORTS(""), STRANGER, {4222, 8222, 1883, 8080, 7422}, {}},
        {PORTS(""), "10.0.1.1", {}, {4222, 8222, 1883, 8080, 7422}},
        {PORTS("") USERS, STRANGER, {8222}, {4222, 1883, 8080, 7422}},
        {PORTS("") "http_user: u, http_password: p", STRANGER, {4222}, {8222}},
        {PORTS("") "host: 0.0.0.0", STRANGER, {1883, 8080, 7422}, {4222, 8222}},
        {PORTS("0.0.0.0"), STRANGER, {4222}, {8222, 1883, 8080, 7422}},
        {"accounts { \"$SYS\" { users: [{user: s, password: p}] } }", STRANGER, {4222}, {}},
        {USERS PEERS(""), STRANGER, {6222, 7222}, {4222}},
        {USERS PEERS(""), "100.64.0.9", {}, {6222, 7222}},
        {PEERS(", authorization { user: r, password: p }"), STRANGER, {4222}, {6222, 7222}},
        {PEERS(", host: 0.0.0.0"), STRANGER, {4222}, {6222, 7222}},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(rows[i].config);
        sim_host_set_addr(server->deployment->client_host, rows[i].peer);
        for (const uint16_t *port = rows[i].refusing; *port != 0; port++)
            CU_ASSERT(refuses(*port));
        for (const uint16_t *port = rows[i].admitting; *port != 0; port++)
            CU_ASSERT_FALSE(refuses(*port));
        end();
    }
}

static void test_a_reload_opens_and_closes_a_port(void)
{
    start("port: 4222");
    sim_host_set_addr(server->deployment->client_host, STRANGER);
    CU_ASSERT(refuses(4222));
    CU_ASSERT(sim_server_reload(server, USERS) && !refuses(4222));
    CU_ASSERT(sim_server_reload(server, "port: 4222") && refuses(4222));
    CU_ASSERT(sim_server_reload(server, "host: 0.0.0.0") && !refuses(4222));
    end();
}

static const char *response_to(uint16_t port, const char *head)
{
    struct sim_client *c = sim_peer_new(server, port);
    sim_client_send(c, "%s", head);
    sim_server_run(server, SECOND / 10);
    const char *text = token_format("%.20s", sim_client_text(c));
    sim_client_close(c);
    return text;
}

static void test_the_websocket_password_opens_no_other_protocol(void)
{
    start(OWN "port: 4222, mqtt { port: 1883 }, leafnodes { port: 7422 }\n"
              "websocket { port: 8080, no_tls: true, authorization { token: t } }");
    sim_host_set_addr(server->deployment->client_host, STRANGER);
    CU_ASSERT_EQUAL(occurrences(response_to(8080, UPGRADE("/", "")), " 101 "), 1);
    CU_ASSERT_STRING_EQUAL(response_to(8080, UPGRADE("/mqtt", "Sec-WebSocket-Protocol: mqtt\r\n")), "");
    CU_ASSERT_STRING_EQUAL(response_to(8080, UPGRADE("/leafnode", "")), "");
    end();
}

static void test_a_password_for_mqtt_keeps_nats_on_loopback(void)
{
#define BROKER OWN "mqtt { port: 1883, authorization { user: d, password: p } }\n http_port: 8222\n"
    static const char *const rows[][2] = {{BROKER, "127.0.0.1"},
                                          {BROKER "port: 4222", "0.0.0.0"},
                                          {BROKER "host: 10.0.0.1", "10.0.0.1"},
                                          {BROKER USERS, "0.0.0.0"},
                                          {OWN "mqtt { port: 1883 }", "0.0.0.0"}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct options *o = sim_options_of(rows[i][0]);
        CU_ASSERT(slice_eq_str(o->host, rows[i][1]) && !slice_eq_str(o->http_host, "127.0.0.1"));
        options_free(o);
    }
}

static int read_ports(void *ctx, const char *path, size_t limit, struct arena *arena, slice *out,
                      bool *opened)
{
    (void)ctx, (void)path, (void)limit;
    *opened = true;
    *out = arena_copy(arena, SLICE_LIT(PORTS("") USERS PEERS("")));
    return 0;
}

static const char *in_a_pod(void *is_pod, const char *name)
{
    return *(bool *)is_pod && strcmp(name, "KUBERNETES_SERVICE_HOST") == 0 ? "10.96.0.1" : NULL;
}

static void test_the_check_names_the_ports_except_in_a_pod(void)
{
    for (int i = 0; i < 2; i++) {
        bool is_pod = i;
        struct flags flags = {.values[FLAG_CONFIG] = {.set = true, .text = SLICE_LIT("sim.conf")}};
        struct options_report report;
        options_report_init(&report);
        struct options *o =
            options_load(&flags, &(struct cfg_source){read_ports, in_a_pod, &is_pod}, &report);
        unsigned named = 0;
        for (const struct opt_notice *n = o->notices; n != NULL; n = n->next)
            named += occurrences(token_format("%.*s", LOG_SLICE(n->text)),
                                 "refused on the cluster, gateway and monitoring ports");
        CU_ASSERT(named == !is_pod && (o->private_ports == 0) == is_pod);
        CU_ASSERT_EQUAL(occurrences(options_advice(o, 0), "on the cluster and gateway ports without any"), 1);
        options_free(o);
        options_report_done(&report);
    }
}

static void test_a_foreign_page_reaches_no_port_through_loopback(void)
{
#define PAGE    "Origin: https://pages.invalid\r\n"
#define PROXIED "X-Forwarded-For: " STRANGER "\r\n"
    static const struct {
        const char *peer, *headers;
        bool is_refused;
    } rows[] = {{"127.0.0.2", PAGE, true},
                {"127.0.0.2", PAGE PROXIED, false},
                {"127.0.0.2", "Origin: http://localhost:5173\r\n", false},
                {"10.0.1.1", PAGE, false}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(PORTS(""));
        sim_host_set_addr(server->deployment->client_host, rows[i].peer);
        const char *get = token_format("GET /varz HTTP/1.1\r\nHost: localhost\r\n%s\r\n", rows[i].headers);
        CU_ASSERT_EQUAL(occurrences(response_to(8222, get), rows[i].is_refused ? " 403 " : " 200 "), 1);
        struct sim_client *c = sim_peer_new(server, 8080);
        sim_client_send(c, UPGRADE("/", "%s"), rows[i].headers);
        sim_client_expect(c, "INFO");
        sim_client_put(c, SLICE_LIT("\x82\x8c\0\0\0\0CONNECT {}\r\n"));
        sim_server_run(server, SECOND);
        CU_ASSERT_EQUAL(in_log("it comes from a page of another site"), rows[i].is_refused);
        end();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_foreign_page_reaches_no_port_through_loopback),
    UNIT_TEST(test_each_open_port_refuses_public_addresses),
    UNIT_TEST(test_a_reload_opens_and_closes_a_port),
    UNIT_TEST(test_the_websocket_password_opens_no_other_protocol),
    UNIT_TEST(test_a_password_for_mqtt_keeps_nats_on_loopback),
    UNIT_TEST(test_the_check_names_the_ports_except_in_a_pod),
};
UNIT_MAIN("private ports", tests)
