/* A burst of logins waits and is served in turn for each account, and a flood of violations does not fill the
 * log. */
#include "base/log_budget.h"
#include "client/login_queue.h"
#include "fabric/link/link.h"
#include "identity/nkey.h"
#include "sim/sim_server.h"
#include "unit.h"

#include <stdlib.h>

#define SECOND   INT64_C(1000000000)
#define HASH     "$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW" /* of PASSWORD */
#define PASSWORD "secret"

enum { BURST = 400 }; /* more than the job pool takes */

static const char config[] = "listen: \"10.0.0.1:4222\"\nauthorization { timeout: 50 }\naccounts {\n"
                             "N { users: [{user: n, password: \"" HASH "\"}] }\n"
                             "Q { users: [{user: q, password: \"" HASH "\"}] } }\n";

static struct sim_client *burst[BURST];

/* Jobs take up to `job_ns` each. */
static struct sim_server *server_with_burst(int64_t job_ns)
{
    const struct sim_options nature = {.job_delay = job_ns};
    struct sim_server *s = sim_server_new_in(1, 1, config, &nature);
    for (size_t i = 0; i < BURST; i++)
        burst[i] = sim_client_new(s, false);
    return s;
}

static void log_in(struct sim_client *c, const char *user, const char *password)
{
    sim_client_send(c, "CONNECT {\"verbose\":false,\"user\":\"%s\",\"pass\":\"%s\"}\r\nPING\r\n", user,
                    password);
}

static unsigned count_told(const char *text)
{
    unsigned n = 0;
    for (size_t i = 0; i < BURST; i++)
        n += strstr(sim_client_text(burst[i]), text) != NULL;
    return n;
}

static void test_a_burst_gets_in_and_another_account_passes_it(void)
{
    struct sim_server *s = server_with_burst(SECOND / 10);
    struct sim_client *other = sim_client_new(s, false), *wrong = sim_client_new(s, false);
    for (size_t i = 0; i < BURST; i++)
        log_in(burst[i], "n", PASSWORD);
    sim_server_run(s, SECOND / 10);
    log_in(other, "q", PASSWORD);
    sim_client_expect(other, "PONG");
    CU_ASSERT(count_told("PONG") < BURST / 8);
    sim_server_run(s, 20 * SECOND);
    CU_ASSERT_EQUAL(count_told("PONG"), BURST);
    log_in(wrong, "n", PASSWORD "x"); /* the verified password vouches for no other */
    sim_client_expect(wrong, "Authorization Violation");
    sim_server_free(s);
}

static void test_who_waits_too_long_gets_an_error_that_clients_retry(void)
{
    struct sim_server *s = server_with_burst(2 * SECOND);
    for (size_t i = 0; i < BURST; i++)
        log_in(burst[i], "n", "wrong");
    sim_server_run(s, 6 * LOGIN_WAIT_MAX_NS);
    unsigned checked = count_told("Authorization Violation");
    CU_ASSERT(checked > 0 && checked < BURST / 2);
    CU_ASSERT_EQUAL(count_told("Authentication Timeout"), BURST - checked);
    sim_server_free(s);
}

static void test_the_server_stops_while_logins_wait(void)
{
    struct sim_server *s = server_with_burst(SECOND);
    for (size_t i = 0; i < BURST; i++)
        log_in(burst[i], "n", PASSWORD);
    sim_server_run(s, SECOND);
    CU_ASSERT(count_told("PONG") < BURST);
    sim_server_free(s); /* checks that nothing is left */
}

static unsigned occurrences(const char *text, const char *part)
{
    unsigned n = 0;
    for (; (text = strstr(text, part)) != NULL; text++)
        n++;
    return n;
}

static void test_a_flood_of_violations_leaves_room_in_the_log(void)
{
    char *text = NULL;
    size_t len = 0;
    FILE *log = open_memstream(&text, &len);
    struct sim_server *s = sim_server_new(
        1, 1,
        "listen: \"10.0.0.1:4222\"\nno_auth_user: u\nauthorization { users: [{user: u, password: p,"
        "permissions: {publish: a, subscribe: a}}] }\n");
    sim_server_log(s, log);
    struct sim_client *flood = sim_client_new(s, true), *other = sim_client_new(s, true);
    for (int i = 0; i < 1000; i++)
        sim_client_send(flood, "PUB flood%d 0\r\n\r\nSUB flood%d 1\r\n", i, i);
    CU_ASSERT_EQUAL(sim_client_count(flood, "Permissions Violation"), 2000);
    sim_client_send(other, "PUB other 0\r\n\r\n");
    sim_client_sync(other);
    sim_server_free(s);
    fclose(log);
    unsigned lines = occurrences(text, "flood");
    CU_ASSERT(lines >= LOG_CONNECTION_BURST && lines < 2 * LOG_CONNECTION_BURST);
    CU_ASSERT_EQUAL(occurrences(text, "Subject \"other\""), 1);
    CU_ASSERT(occurrences(text, "are not logged") > 0);
    free(text);
}

#define TENANTS                                                         \
    "accounts { N { jetstream: on, users: [{user: n, password: p}] }\n" \
    "Q { jetstream: on, users: [{user: q, password: p}] } }\n"

static struct sim_client *tenant(struct sim_server *s, const char *user)
{
    struct sim_client *c = sim_client_new(s, false);
    log_in(c, user, "p");
    sim_client_send(c, "SUB r 1\r\nSUB _A.* 2\r\n");
    sim_client_expect(c, "PONG");
    return c;
}

static void create_stream(struct sim_client *c, int n)
{
    sim_client_send(c, "PUB $JS.API.STREAM.CREATE.S%04d r 16\r\n{\"name\":\"S%04d\"}\r\n", n, n);
}

/* The flood fills the limit of requests in flight, because creating a stream takes a job. */
static void test_an_account_keeps_its_share_of_the_api(void)
{
    const struct sim_options nature = {.job_delay = SECOND};
    struct sim_server *s = sim_server_with_disk_in(
        1, 1,
        "listen: \"10.0.0.1:4222\"\njetstream { store_dir: \"/js\", request_queue_limit: 256 }\n" TENANTS,
        &nature);
    struct sim_client *noisy = tenant(s, "n"), *quiet = tenant(s, "q");
    create_stream(quiet, 0);
    sim_client_expect(quiet, "did_create");
    for (int i = 0; i < 1000; i++)
        create_stream(noisy, i);
    sim_client_sync(noisy);
    create_stream(quiet, 1);
    sim_client_expect(quiet, "did_create");
    sim_server_run(s, 100 * SECOND);
    CU_ASSERT(occurrences(sim_client_text(noisy), "did_create") < 500); /* the limit has dropped the others */
    sim_server_free(s);
}

static void test_a_cluster_serves_api_requests_in_turn(void)
{
    enum { FLOOD = 40000 };
    const struct sim_options nature = {
        .turn_delay = SECOND / 100, .buffer_min = 1 << 20, .buffer_max = 1 << 20, .split_one_in = 1000000};
    struct sim_server *servers[2];
    for (int i = 0; i < 2; i++) {
        char text[512];
        snprintf(
            text, sizeof text,
            "listen: \"10.0.0.%d:4222\"\nserver_name: s%d\njetstream { store_dir: \"/js\" }\n"
            "cluster { name: c, listen: \"10.0.0.%d:6222\", routes: [\"nats://10.0.0.%d:6222\"] }\n" TENANTS,
            i + 1, i + 1, i + 1, 2 - i);
        servers[i] =
            i == 0 ? sim_server_with_disk_in(1, 1, text, &nature) : sim_server_beside(servers[0], 1, text);
    }
    /* The clients use the meta leader, because a route has one queue for all accounts. */
    char *log = NULL;
    size_t log_size = 0;
    FILE *log_file = open_memstream(&log, &log_size);
    sim_server_log(servers[0], log_file);
    CU_ASSERT_FATAL(sim_client_ask(tenant(servers[0], "q"), "$JS.API.INFO", "", "\"streams\"", 60, SECOND) >=
                    0);
    sim_server_log(servers[0], NULL);
    fclose(log_file);
    struct sim_server *leader = servers[strstr(log, " 1 Self is new JetStream cluster metadata") == NULL];
    free(log);
    struct sim_client *noisy = tenant(leader, "n"), *quiet = tenant(leader, "q");
    for (int i = 0; i < FLOOD; i++) /* no reply subject, so that no reply is in the way of the other one */
        sim_client_send(noisy, "PUB $JS.API.INFO 0\r\n\r\n");
    sim_client_sync(noisy);
    double waited = sim_client_ask(quiet, "$JS.API.INFO", "", "\"streams\"", 60, SECOND / 100);
    CU_ASSERT(waited >= 0 && waited < 0.2); /* virtual seconds; the flood takes longer */
    sim_server_free(servers[0]);
}

#define LOGIN "authorization { user: peer, password: p }"

static void test_a_flood_of_connections_leaves_room_in_the_log(void)
{
    static const uint16_t ports[] = {6222, 7222, 7422};
    for (size_t p = 0; p < sizeof ports / sizeof ports[0]; p++) {
        char *text = NULL;
        size_t len = 0;
        FILE *log = open_memstream(&text, &len);
        struct sim_server *s = sim_server_new(
            1, 1,
            "listen: \"10.0.0.1:4222\"\ncluster { name: c, listen: \"10.0.0.1:6222\", " LOGIN " }\n"
            "gateway { name: c, listen: \"10.0.0.1:7222\", " LOGIN
            " }\nleafnodes { listen: \"10.0.0.1:7422\", " LOGIN " }\n"
            "accounts { SYS {} }\nsystem_account: SYS\n");
        sim_server_log(s, log);
        for (int i = 0; i < 2 * LOG_PORT_BURST; i++) {
            struct sim_client *peer = sim_peer_new(s, ports[p]);
            sim_client_send(peer, "CONNECT {\"user\":\"u%d\",\"pass\":\"wrong\",\"gateway\":\"%s\"}\r\n", i,
                            ports[p] == 7222 ? "other" : ""); /* Equal lines would be counted in one. */
            if (i % 100 == 99)
                sim_server_run(s, SECOND / 50);
        }
        sim_server_run(s, SECOND);
        sim_server_free(s);
        fclose(log);
        unsigned lines = occurrences(text, "\n");
        CU_ASSERT(lines >= LOG_PORT_BURST && lines < LOG_PORT_BURST * 3 / 2);
        CU_ASSERT(occurrences(text, "connections, some are not logged") > 0);
        free(text);
    }
}

/* ---- auth callout and JWTs ---- */

static void test_a_silent_callout_service_has_a_bound_that_clients_retry(void)
{
    enum { SHARE = 4096 };
    struct sim_server *s = sim_server_new(
        1, 1,
        "listen: \"10.0.0.1:4222\"\nauthorization { timeout: 5000, users: [{user: auth, password: p}]\n"
        "auth_callout { issuer: ABJHLOVMPA4CI6R5KLNGOB4GSLNIY7IOUPAJC4YFNDLQVIOBYQGUWVLA,"
        " auth_users: [auth] } }\nping_interval: \"2h\"\n");
    struct sim_client *waiting = NULL;
    for (size_t i = 0; i < SHARE; i++) {
        waiting = sim_peer_new(s, 4222);
        log_in(waiting, "guest", "p");
        if (i % 64 == 63)
            sim_server_run(s, SECOND / 10);
    }
    sim_server_run(s, SECOND);
    struct sim_client *late = sim_client_new(s, false);
    log_in(late, "guest", "p");
    sim_client_expect(late, "Authentication Timeout");
    CU_ASSERT(strstr(sim_client_text(waiting), "-ERR") == NULL);
    sim_server_free(s);
}

/* Returns a JWT that the key with seed {issuer} has signed about that with seed {subject}. */
static char *jwt_about(enum codec_nkey_kind issuer_kind, uint8_t issuer, enum codec_nkey_kind kind,
                       uint8_t subject, const char *nats, char name[CODEC_NKEY_PUBLIC + 1])
{
    uint8_t key[CODEC_NKEY_KEY];
    char text[2048];
    CU_ASSERT_FATAL(nkey_public_of_seed((const uint8_t[CODEC_NKEY_KEY]){subject}, key));
    codec_nkey_encode_public(kind, key, name);
    name[CODEC_NKEY_PUBLIC] = '\0';
    struct codec_out out = codec_out_on(text, sizeof text);
    CU_ASSERT_FATAL(jwt_write(&out, &(struct jwt_head){.subject = slice_str(name), .issued = 1},
                              slice_str(nats), issuer_kind, (const uint8_t[CODEC_NKEY_KEY]){issuer}));
    return strndup(text, out.len);
}

static void test_jwt_logins_take_turns_by_account(void)
{
    static const char account[] = "{\"type\":\"account\",\"version\":2,\"limits\":{\"conn\":-1,\"subs\":-1}}",
                      user[] = "{\"type\":\"user\",\"version\":2,\"bearer_token\":true,\"subs\":-1}";
    char keys[3][CODEC_NKEY_PUBLIC + 1], text[4096];
    char *jwts[] = {jwt_about(CODEC_NKEY_OPERATOR, 1, CODEC_NKEY_OPERATOR, 1,
                              "{\"type\":\"operator\",\"version\":2}", keys[2]),
                    jwt_about(CODEC_NKEY_OPERATOR, 1, CODEC_NKEY_ACCOUNT, 2, account, keys[0]),
                    jwt_about(CODEC_NKEY_OPERATOR, 1, CODEC_NKEY_ACCOUNT, 3, account, keys[1]),
                    jwt_about(CODEC_NKEY_ACCOUNT, 2, CODEC_NKEY_USER, 4, user, keys[2]),
                    jwt_about(CODEC_NKEY_ACCOUNT, 3, CODEC_NKEY_USER, 4, user, keys[2])};
    snprintf(text, sizeof text,
             "listen: \"10.0.0.1:4222\"\nauthorization { timeout: 50 }\noperator: %s\nresolver: MEMORY\n"
             "resolver_preload { %s: %s, %s: %s }\n",
             jwts[0], keys[0], jwts[1], keys[1], jwts[2]);
    struct sim_server *s = sim_server_new_in(1, 1, text, &(struct sim_options){.job_delay = SECOND / 100});
    struct sim_client *other = sim_client_new(s, false);
    for (size_t i = 0; i < BURST; i++)
        burst[i] = sim_client_new(s, false);
    for (size_t i = 0; i < BURST; i++)
        sim_client_send(burst[i], "CONNECT {\"verbose\":false,\"jwt\":\"%s\"}\r\nPING\r\n", jwts[3]);
    sim_server_run(s, SECOND / 50);
    sim_client_send(other, "CONNECT {\"verbose\":false,\"jwt\":\"%s\"}\r\nPING\r\n", jwts[4]);
    sim_client_expect(other, "PONG");
    CU_ASSERT(count_told("PONG") < BURST / 4);
    sim_server_run(s, 20 * SECOND);
    CU_ASSERT_EQUAL(count_told("PONG"), BURST);
    sim_server_free(s);
    for (size_t i = 0; i < sizeof jwts / sizeof jwts[0]; i++)
        free(jwts[i]);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_an_account_keeps_its_share_of_the_api),
    UNIT_TEST(test_a_cluster_serves_api_requests_in_turn),
    UNIT_TEST(test_a_flood_of_connections_leaves_room_in_the_log),
    UNIT_TEST(test_a_silent_callout_service_has_a_bound_that_clients_retry),
    UNIT_TEST(test_jwt_logins_take_turns_by_account),
    UNIT_TEST(test_a_burst_gets_in_and_another_account_passes_it),
    UNIT_TEST(test_who_waits_too_long_gets_an_error_that_clients_retry),
    UNIT_TEST(test_the_server_stops_while_logins_wait),
    UNIT_TEST(test_a_flood_of_violations_leaves_room_in_the_log),
};

UNIT_MAIN("overload", tests)
