/* Rate limits hold by back pressure, in virtual time: nothing is dropped or reordered, and nobody is closed.
 */
#include "account/rate.h"
#include "sim/sim_server.h"
#include "unit.h"

#include <stdlib.h>

#define SECOND INT64_C(1000000000)
#define LISTEN "listen: \"10.0.0.1:4222\"\n"
#define USERS(web) \
    "users: [{user: web, password: p, " web "}, {user: other, password: p}, {user: sink, password: p}]"
#define ACCOUNT(account, web) LISTEN "accounts { A { " account "\n" USERS(web) " } }\n"

static struct sim_server *server;
static struct sim_client *sink;

static struct sim_client *log_in(const char *user)
{
    struct sim_client *c = sim_client_new(server, false);
    sim_client_send(c, "CONNECT {\"verbose\":false,\"user\":\"%s\",\"pass\":\"p\"}\r\n", user);
    sim_client_sync(c);
    return c;
}

static void start(const char *config)
{
    server = sim_server_new(1, 2, config);
    sink = log_in("sink");
    sim_client_send(sink, "SUB s.* 1\r\n");
    sim_client_sync(sink);
}

static void flood(struct sim_client *c, const char *verb, const char *subject, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        sim_client_send(c, "%s %s 5\r\n%05u\r\n", verb, subject, i);
}

static unsigned count_at(const struct sim_client *c, const char *part)
{
    unsigned n = 0;
    for (const char *at = sim_client_text(c); (at = strstr(at, part)) != NULL; at++)
        n++;
    return n;
}

static unsigned received(const char *part)
{
    return count_at(sink, part);
}

/* Runs for so many seconds, and checks the number of all messages within 5 %. */
static void expect_after(int seconds, unsigned expected)
{
    sim_server_run(server, seconds * SECOND);
    unsigned n = received("MSG s.");
    if (n * 20 < expected * 19 || n * 20 > expected * 21)
        fprintf(stderr, "%u messages instead of %u\n", n, expected);
    CU_ASSERT(n * 20 >= expected * 19 && n * 20 <= expected * 21);
}

static void test_a_flood_keeps_to_the_rate_and_its_order(void)
{
    start(ACCOUNT("", "rate_limit: {msgs: 100, burst: 200}"));
    flood(log_in("web"), "PUB", "s.a", 1000);
    expect_after(3, 500);
    flood(log_in("other"), "PUB", "s.b", 500);
    expect_after(1, 1100);
    sim_server_run(server, 5 * SECOND);
    for (unsigned i = 0; i < 1000; i++) {
        char line[40];
        snprintf(line, sizeof line, "MSG s.a 1 5\r\n%05u", i);
        sim_client_expect(sink, line);
    }
    sim_server_free(server);
}

static void test_connections_share_the_limit_of_their_user_in_turn(void)
{
    start(ACCOUNT("", "rate_limit: {msgs: 100, burst: 10}"));
    struct sim_client *a = log_in("web"), *b = log_in("web");
    flood(a, "PUB", "s.a", 1000);
    flood(b, "PUB", "s.b", 1000);
    expect_after(5, 510);
    CU_ASSERT(received("MSG s.a") > 200 && received("MSG s.b") > 200);
    sim_server_free(server);
}

static void test_a_reconnect_gets_no_new_burst(void)
{
    start(ACCOUNT("", "rate_limit: {msgs: 1, burst: 100}"));
    for (int i = 0; i < 2; i++) {
        struct sim_client *c = log_in("web");
        flood(c, "PUB", "s.a", 100);
        expect_after(1, 100);
        sim_client_close(c);
        sim_server_run(server, SECOND / 10);
    }
    sim_server_free(server);
}

static void test_closed_connections_with_a_backlog_leave_room_for_others(void)
{
    start("max_connections: 4\n" ACCOUNT("", "rate_limit: {msgs: 100}"));
    for (int i = 0; i < 8; i++) {
        struct sim_client *c = log_in("web");
        flood(c, "PUB", "s.a", 200);
        sim_server_run(server, SECOND / 10);
        sim_client_close(c);
        sim_server_run(server, SECOND / 5);
    }
    CU_ASSERT_FALSE(sim_client_closed(log_in("other")));
    expect_after(14, 1600);
    sim_server_free(server);
}

static void test_a_message_that_never_passes_is_not_charged(void)
{
    const struct rate_limit limit = {.bytes = 1000, .given = true}, none = {.given = false};
    struct rate_buckets b = {.sweep = 0};
    struct rate_gate *first = NULL, *second = NULL;
    bool changed;
    rate_gate_set(&first, &b, SLICE_EMPTY, &none, &limit, SECOND, &changed);
    rate_gate_set(&second, &b, SLICE_EMPTY, &none, &limit, SECOND, &changed);
    CU_ASSERT(rate_gate_take(first, 1000000, SECOND) > 0);
    rate_gate_free(first);
    CU_ASSERT_EQUAL(rate_gate_take(second, 1000, SECOND), 0);

    rate_gate_grant_credit(second);
    CU_ASSERT_EQUAL(rate_gate_take(second, 60000, SECOND), 0);
    CU_ASSERT(rate_gate_take(second, 1, SECOND) > 0);
    rate_gate_free(second);
    rate_buckets_free(&b);
}

static void test_a_burst_without_a_rate_is_an_invalid_tag(void)
{
    struct rate_limit limit;
    slice tag = SLICE_LIT("rate_limit.burst:10");
    CU_ASSERT(slice_eq(rate_tags_read(&(struct codec_json_strings){&tag, 1}, &limit), tag));
}

static void test_users_share_the_limit_of_their_account(void)
{
    start(ACCOUNT("rate_limit {msgs: 100}", "rate_limit: {msgs: 10}"));
    struct sim_client *web = log_in("web"), *other = log_in("other");
    flood(web, "PUB", "s.a", 1000);
    flood(other, "PUB", "s.b", 1000);
    expect_after(5, 600);
    CU_ASSERT(received("MSG s.a") >= 45 && received("MSG s.a") <= 61);
    sim_server_free(server);
}

static void test_the_default_holds_unless_a_limit_is_given(void)
{
    start(ACCOUNT("", "rate_limit: {}") "rate_limit {msgs: 100}\n");
    flood(log_in("web"), "PUB", "s.a", 1000);
    flood(log_in("other"), "PUB", "s.b", 1000);
    expect_after(1, 1200);
    sim_server_free(server);

    start(LISTEN "rate_limit {msgs: 100}\n"); /* no user names count here, and no CONNECT is needed */
    flood(sim_client_new(server, false), "PUB", "s.a", 1000);
    flood(log_in("web"), "PUB", "s.b", 1000);
    expect_after(2, 600);
    sim_server_free(server);
}

static void test_a_message_larger_than_the_burst_passes_after_its_wait(void)
{
    start(ACCOUNT("", "rate_limit: {bytes: 1000}"));
    struct sim_client *c = log_in("web");
    sim_client_send(c, "PUB s.a 10000\r\n");
    for (int i = 0; i < 100; i++)
        sim_client_send(c, "%0100d", i);
    sim_client_send(c, "\r\n");
    expect_after(8, 0);
    expect_after(2, 1);
    sim_server_free(server);
}

static void test_a_reload_changes_and_lifts_the_limit_of_a_held_connection(void)
{
    start(ACCOUNT("", ""));
    struct sim_client *c = log_in("web");
    CU_ASSERT(sim_server_reload(server, ACCOUNT("", "rate_limit: {bytes: 1, burst: 1}")));
    sim_server_run(server, SECOND);
    flood(c, "PUB", "s.a", 1000);
    expect_after(1, 0);
    CU_ASSERT(sim_server_reload(server, ACCOUNT("", "rate_limit: {msgs: 100, burst: 5}")));
    expect_after(2, 205);
    CU_ASSERT(sim_server_reload(server, ACCOUNT("", "")));
    expect_after(1, 1000);
    sim_server_free(server);
}

/* Only the publisher ignores PINGs here, so the subscriber joins at the end. */
static void test_a_held_connection_is_not_stale(void)
{
    server =
        sim_server_new(1, 1, ACCOUNT("", "rate_limit: {bytes: 1}") "ping_interval: \"1s\"\nping_max: 1\n");
    struct sim_client *c = log_in("web");
    flood(c, "PUB", "s.a", 6);
    sim_client_send(c, "PING\r\n");
    CU_ASSERT_PTR_NULL(strstr(sim_client_expect(c, "PONG"), "Stale"));
    sim_server_run(server, 10 * SECOND);
    CU_ASSERT(sim_client_closed(c)); /* without a backlog the PINGs count again */
    sim_server_free(server);
}

#define HUB(limit)                                                                                   \
    ACCOUNT("", "")                                                                                  \
    "leafnodes { listen: \"10.0.0.1:7422\", compression: off, authorization { users: [{user: site, " \
    "password: p, account: A, rate_limit: {msgs: " limit ", burst: 10}}] } }\n"

static void test_a_leaf_node_is_limited_and_follows_a_reload(void)
{
    start(HUB("100"));
    struct sim_client *leaf = sim_peer_new(server, 7422);
    sim_client_expect(leaf, "\r\n");
    sim_client_send(leaf, "CONNECT {\"user\":\"site\",\"pass\":\"p\",\"name\":\"l\"}\r\n");
    sim_client_expect(leaf, "LS+ s.*");
    flood(leaf, "LMSG", "s.a", 1000);
    expect_after(2, 210);
    /* Without them, a leaf node with a short ping interval would leave. */
    CU_ASSERT(count_at(leaf, "PONG") >= 3);
    CU_ASSERT(sim_server_reload(server, HUB("300")));
    expect_after(2, 815);
    sim_server_run(server, SECOND);
    CU_ASSERT_EQUAL(received("MSG s.a"), 1000);
    sim_server_free(server);
}

static void test_bad_limits_are_refused(void)
{
    static const char *const bad[] = {
        "{msgs: -1}", "{bytes: \"many\"}", "{msgs: 1.5}", "{burst: 5}", "{msg: 5}", "100", "{msgs: 2000G}"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        char config[100];
        snprintf(config, sizeof config, "rate_limit: %s\n", bad[i]);
        CU_ASSERT_FALSE(sim_config_is_good(config));
    }
    CU_ASSERT(sim_config_is_good("rate_limit { msgs: 1000, bytes: 10MB, burst: 2000 }\n"));
    CU_ASSERT(sim_config_is_good("rate_limit: 100\nmax_connections: $rate_limit\n"));
}

static bool tag_is_read(const char *text, struct rate_limit *out)
{
    slice tags[] = {SLICE_LIT("rate_limited"), slice_str(text), SLICE_LIT("rate_limit.msgs:50")};
    return rate_tags_read(&(struct codec_json_strings){tags, 3}, out).len == 0;
}

static void test_tags_are_read_and_cannot_lift_the_default(void)
{
    struct rate_limit l;
    CU_ASSERT(tag_is_read("RATE_LIMIT.bytes:10MB", &l) && l.bytes == 10 << 20 && l.msgs == 50);
    CU_ASSERT(tag_is_read("rate_limit.msgs:2k", &l) && l.msgs == 50);
    CU_ASSERT(tag_is_read("rate_limit.msgs:7", &l) && l.msgs == 7);
    CU_ASSERT_FALSE(tag_is_read("rate_limit.msgs:-1", &l));
    CU_ASSERT_FALSE(tag_is_read("rate_limit.msgs:", &l));
    CU_ASSERT_FALSE(tag_is_read("rate_limit.msg:1", &l));
    CU_ASSERT_FALSE(tag_is_read("rate_limit.msgs:99999999999999999999999", &l));
    l = rate_limit_within(&(struct rate_limit){.msgs = 1, .burst = 1000000},
                          &(struct rate_limit){.bytes = 100});
    CU_ASSERT(l.msgs == 1 && l.bytes == 100 && l.burst == 0);
    l = rate_limit_within(&(struct rate_limit){.given = true},
                          &(struct rate_limit){.msgs = 100, .burst = 50});
    CU_ASSERT(l.msgs == 100 && l.burst == 50);
}

static void test_unused_buckets_are_freed(void)
{
    struct rate_buckets b = {.users = {.seed = 1}};
    const struct rate_limit limit = {.msgs = 1}, none = {.given = false};
    for (int i = 0; i < 10000; i++) {
        struct rate_gate *g = NULL;
        bool changed;
        rate_gate_set(&g, &b, slice_make(&i, sizeof i), &limit, &none, i * SECOND, &changed);
        CU_ASSERT_FATAL(rate_gate_take(g, 1, i * SECOND) == 0);
        rate_gate_free(g);
    }
    CU_ASSERT(b.users.count < 50);
    rate_buckets_free(&b);
}

#define CALLOUT                                                                                         \
    "rate_limit: {msgs: 10}\nauthorization { timeout: 2, auth_callout { account: A, auth_users: [web, " \
    "other, sink, far]\n"                                                                               \
    "issuer: ABJHLOVMPA4CI6R5KLNGOB4GSLNIY7IOUPAJC4YFNDLQVIOBYQGUWVLA } }\n"

static void test_the_default_spares_a_callout_service(void)
{
    start(LISTEN CALLOUT "accounts { A { " USERS(
        "rate_limit: {msgs: 100}") " }, B { users: [{user: far, password: p}] } }\n");
    flood(log_in("other"), "PUB", "s.a", 1000);
    expect_after(1, 1000);
    flood(log_in("web"), "PUB", "s.a", 1000); /* Its own limit applies. */
    expect_after(2, 1300);
    sink = log_in("far"); /* It skips the callout, but its account has no service. */
    sim_client_send(sink, "SUB s.* 1\r\n");
    flood(sink, "PUB", "s.a", 1000);
    expect_after(9, 100);
    sim_server_free(server);
}

static void test_logins_that_queue_for_a_callout_get_an_error_that_clients_retry(void)
{
    struct sim_client *guests[3];
    start(CALLOUT ACCOUNT("", ""));
    for (int count = 3; count > 0; count--) {
        for (int i = 0; i < count; i++) {
            guests[i] = sim_client_new(server, false);
            sim_client_send(guests[i], "CONNECT {\"user\":\"guest\"}\r\n");
        }
        for (int i = 0; i < count; i++)
            sim_client_expect(guests[i], count > 1 ? "Authentication Timeout" : "Authorization Violation");
    }
    sim_server_free(server);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_flood_keeps_to_the_rate_and_its_order),
    UNIT_TEST(test_connections_share_the_limit_of_their_user_in_turn),
    UNIT_TEST(test_a_reconnect_gets_no_new_burst),
    UNIT_TEST(test_closed_connections_with_a_backlog_leave_room_for_others),
    UNIT_TEST(test_a_message_that_never_passes_is_not_charged),
    UNIT_TEST(test_a_burst_without_a_rate_is_an_invalid_tag),
    UNIT_TEST(test_users_share_the_limit_of_their_account),
    UNIT_TEST(test_the_default_holds_unless_a_limit_is_given),
    UNIT_TEST(test_a_message_larger_than_the_burst_passes_after_its_wait),
    UNIT_TEST(test_a_reload_changes_and_lifts_the_limit_of_a_held_connection),
    UNIT_TEST(test_a_held_connection_is_not_stale),
    UNIT_TEST(test_a_leaf_node_is_limited_and_follows_a_reload),
    UNIT_TEST(test_the_default_spares_a_callout_service),
    UNIT_TEST(test_logins_that_queue_for_a_callout_get_an_error_that_clients_retry),
    UNIT_TEST(test_bad_limits_are_refused),
    UNIT_TEST(test_tags_are_read_and_cannot_lift_the_default),
    UNIT_TEST(test_unused_buckets_are_freed),
};

UNIT_MAIN("rate_limits", tests)
