/* Reloads whose effect depends on time, or on a connection that stays open. */
#include "sim/sim_server.h"
#include "unit.h"

#define SECOND INT64_C(1000000000)

enum { CONFIG_MAX = 512 };

static const char *format(char text[CONFIG_MAX], const char *head, const char *more)
{
    snprintf(text, CONFIG_MAX, "%s%s\n", head, more);
    return text;
}

static void test_a_new_route_gets_the_reloaded_login_timeout(void)
{
    static const char head[] =
        "listen: \"10.0.0.1:4222\"\n"
        "cluster { name: c, listen: \"10.0.0.1:6222\", authorization { user: r, password: p, ";
    char text[CONFIG_MAX];
    struct sim_server *s = sim_server_new(1, 1, format(text, head, "timeout: 1 } }"));
    CU_ASSERT_TRUE(sim_server_reload(s, format(text, head, "timeout: 15 } }")));
    struct sim_client *silent = sim_peer_new(s, 6222);
    sim_server_run(s, 10 * SECOND);
    CU_ASSERT_PTR_NULL(strstr(sim_client_text(silent), "Authentication Timeout"));
    sim_server_run(s, 10 * SECOND);
    CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_text(silent), "Authentication Timeout"));
    sim_server_free(s);
}

#define HUB "listen: \"10.0.0.1:4222\"\nleafnodes { listen: \"10.0.0.1:7422\", compression: off }\n"

/* Connects as a Go leaf node does, which learns of no reload. */
static struct sim_client *scripted_leaf(struct sim_server *hub)
{
    struct sim_client *leaf = sim_peer_new(hub, 7422);
    sim_client_expect(leaf, "\r\n");
    sim_client_send(leaf, "CONNECT {\"verbose\":false,\"name\":\"edge\"}\r\n");
    sim_client_sync(leaf);
    return leaf;
}

/* Returns whether the leaf connection stays open after a message of that size. */
static bool survives(struct sim_client *leaf, int size)
{
    const char *text;
    sim_client_send(leaf, "LMSG big %d\r\n%0*d\r\n", size, size, 0);
    return sim_client_settle(leaf, &text);
}

static void test_a_lower_max_payload_drops_messages_and_keeps_a_leaf_connection(void)
{
    struct sim_server *hub = sim_server_new(1, 2, HUB "max_payload: 200");
    struct sim_client *reader = sim_client_new(hub, true), *leaf = scripted_leaf(hub);
    sim_client_send(reader, "SUB big 1\r\n");
    sim_client_sync(reader);
    CU_ASSERT_TRUE(sim_server_reload(hub, HUB "max_payload: 100"));
    CU_ASSERT_TRUE(survives(leaf, 150) && survives(leaf, 100));
    CU_ASSERT_EQUAL(sim_client_count(reader, "MSG "), 1);
    CU_ASSERT_TRUE(sim_server_reload(hub, HUB "max_payload: 300"));
    CU_ASSERT_TRUE(survives(leaf, 300));
    CU_ASSERT_EQUAL(sim_client_count(reader, "MSG "), 1);
    CU_ASSERT_FALSE(survives(leaf, 301));
    sim_server_free(hub);
}

static void test_a_leaf_connection_takes_the_reloaded_max_control_line(void)
{
    const char *text;
    struct sim_server *hub = sim_server_new(1, 1, HUB);
    struct sim_client *leaf = scripted_leaf(hub);
    CU_ASSERT_TRUE(sim_server_reload(hub, HUB "max_control_line: 8192"));
    sim_client_send(leaf, "LS+ %0*d\r\n", 100000, 0);
    CU_ASSERT_TRUE(sim_client_settle(leaf, &text));
    sim_client_send(leaf, "LS+ %0*d\r\n", 140000, 0);
    CU_ASSERT_FALSE(sim_client_settle(leaf, &text));
    sim_server_free(hub);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_new_route_gets_the_reloaded_login_timeout),
    UNIT_TEST(test_a_lower_max_payload_drops_messages_and_keeps_a_leaf_connection),
    UNIT_TEST(test_a_leaf_connection_takes_the_reloaded_max_control_line),
};

UNIT_MAIN("reloads", tests)
