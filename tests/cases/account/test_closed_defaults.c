/* Nothing is open by accident: empty lists and credentials, users of the auth callout, and PROXY headers.
 * Each rule has its nearest ordinary use beside it, and its notice of -t. */
#include "identity/restrictions.h"
#include "server/config/options.h"
#include "sim/sim_server_private.h"
#include "simulations/guard/guard_rig.h"

static const char *notices_of(const char *config)
{
    const char *all = "";
    struct options *o = sim_options_of(config);
    for (const struct opt_notice *n = o->notices; n != NULL; n = n->next)
        all = token_format("%s%.*s\n", all, LOG_SLICE(n->text));
    options_free(o);
    return all;
}

/* Returns the error of the checks over several options, or "". */
static const char *error_of(const char *config)
{
    struct options *o = sim_options_of(config);
    const char *error = options_check(o);
    error = token_format("%s", error != NULL ? error : "");
    options_free(o);
    return error;
}

static bool may_publish(struct sim_client *c, const char *subject)
{
    sim_client_send(c, "PUB %s 0\r\n\r\n", subject);
    return occurrences(sim_client_sync(c), "Permissions Violation") == 0;
}

/* ---- empty lists ---- */

static void test_an_empty_list_allows_nothing(void)
{
    static const struct {
        const char *config;
        bool publishes, reads;
    } rows[] = {
        {ACCOUNT("", "permissions {publish: []}"), false, true},
        {ACCOUNT("", "permissions {publish {allow: [], deny: other}}"), false, true},
        {ACCOUNT("", "permissions {subscribe: []}"), true, false},
        {ACCOUNT("", "permissions {subscribe {allow: [], deny: other}}"), true, false},
        {ACCOUNT("", "permissions {publish {deny: []}, subscribe {}}"), true, true},
    };
    static const enum guest_kind kinds[] = {GUEST_NATS, GUEST_LEAF, GUEST_MQTT};
    for (size_t i = 0; i < COUNT(rows) * COUNT(kinds); i++) {
        const size_t row = i / COUNT(kinds);
        const char *accounts = rows[row].config + strlen("accounts { A { ");
        const char *config = token_format(LISTEN MQTT LEAFS "accounts { A { jetstream: on%s", accounts);
        CU_ASSERT_EQUAL(occurrences(notices_of(config), "allows nothing"),
                        !rows[row].publishes || !rows[row].reads);
        start(config);
        struct guest *admin = join(0, GUEST_NATS, "admin", "in");
        struct guest *u = join(1, kinds[i % COUNT(kinds)], "u", "out");
        guest_publish(admin, "out", "", "", 0);
        CU_ASSERT_EQUAL(messages_of(u), rows[row].reads);
        guest_publish(join(2, kinds[i % COUNT(kinds)], "u", NULL), "in", "", "", 0);
        CU_ASSERT_EQUAL(messages_of(admin), rows[row].publishes);
        end();
    }
}

static void test_a_reload_can_empty_a_list(void)
{
    start(LISTEN ACCOUNT("default_permissions {}", ""));
    struct sim_client *u = log_in("u");
    CU_ASSERT(may_publish(u, "a"));
    CU_ASSERT(sim_server_reload(server, LISTEN ACCOUNT("default_permissions {publish: []}", "")));
    sim_server_run(server, SECOND);
    CU_ASSERT_FALSE(may_publish(u, "a"));
    CU_ASSERT_EQUAL(in_log("the allow list is empty"), 1);
    end();
}

static void test_a_service_with_an_empty_list_still_replies(void)
{
    const char *config = LISTEN ACCOUNT("", "permissions {publish: [], allow_responses: true}");
    CU_ASSERT_STRING_EQUAL(notices_of(config), "");
    start(config);
    struct guest *admin = join(0, GUEST_NATS, "admin", "reply"), *u = join(1, GUEST_NATS, "u", "ask");
    guest_publish(admin, "ask", "reply", "", 0);
    CU_ASSERT_EQUAL(messages_of(u), 1);
    guest_publish(u, "reply", "", "", 0);
    CU_ASSERT_EQUAL(messages_of(admin), 1);
    end();
}

static void test_an_empty_list_of_accounts_admits_none(void)
{
#define EXPORT(kind, list)                                                    \
    "accounts { A { exports: [{" kind ": a" list "}] }, B { imports: [{" kind \
    ": {account: A, subject: a}}] } }"
    CU_ASSERT(sim_config_is_good(EXPORT("stream", "")));
    CU_ASSERT(sim_config_is_good(EXPORT("stream", ", accounts: [B]")));
    CU_ASSERT_FALSE(sim_config_is_good(EXPORT("stream", ", accounts: []")));
    CU_ASSERT_FALSE(sim_config_is_good(EXPORT("service", ", accounts: []")));
    CU_ASSERT_EQUAL(
        occurrences(notices_of("\naccounts { A { exports: [{stream: a, accounts: []}] } }"), ":2:"), 1);
    for (int pinned = 0; pinned < 2; pinned++) {
        start(operator_config(1, pinned ? "resolver_pinned_accounts: []" : ""));
        CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "")));
        CU_ASSERT_EQUAL(is_inside(bearer(server, OWNER, 0, "")), !pinned);
        end();
    }
}

static void test_a_cluster_takes_no_empty_list(void)
{
    CU_ASSERT_FALSE(sim_config_is_good("cluster { port: 6222, permissions { import: [] } }"));
    CU_ASSERT(
        sim_config_is_good("cluster { port: 6222, permissions { import { allow: [], deny: \">\" } } }"));
}

/* JWT libraries write such lists for users without restrictions. */
static void test_the_empty_lists_of_a_jwt_restrict_nothing(void)
{
    start(operator_config(1, ""));
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "")));
    struct sim_client *c =
        bearer(server, OWNER, 0, "\"pub\":{\"allow\":[]},\"sub\":{\"allow\":[],\"deny\":[\"x\"]},");
    sim_client_send(c, "SUB a 1\r\nPUB a 0\r\n\r\n");
    CU_ASSERT_EQUAL(occurrences(sim_client_sync(c), "MSG a 1 0"), 1);
    end();
}

/* ---- logins ---- */

static void test_an_empty_credential_is_refused_beyond_loopback(void)
{
#define LOCAL     "host: 127.0.0.1\n"
#define WS(login) "websocket { port: 80, no_tls: true, " login " }\n"
    static const char *const rows[][2] = {
        {"authorization { token: \"\" }", "open the NATS port"},
        {"authorization { user: \"\", password: p }", "open the NATS port"},
        {"authorization { user: a, password: \"\" }", "user \"a\" has an empty password"},
        {"accounts { A { users: [{user: a, password: \"\"}] } }", "user \"a\" has an empty password"},
        {LOCAL "authorization { token: \"\" }\n" WS(""), "open the WebSocket port"},
        {LOCAL WS("authorization { token: \"\" }"), "open the WebSocket port"},
        {LOCAL WS("authorization { user: a, password: \"\" }"), "on the WebSocket port"},
        {LOCAL "server_name: s, jetstream {}, mqtt { port: 1, authorization { token: \"\" } }",
         "the MQTT port"},
        {LOCAL "leafnodes { port: 1, authorization { user: \"\", password: \"\" } }", "the leaf node port"},
        {LOCAL "leafnodes { port: 1, authorization { user: a, password: \"\" } }", "the leaf node port"},
        {LOCAL "cluster { port: 1, authorization { user: a, password: \"\" } }", "the cluster port"},
        {LOCAL "gateway { name: g, port: 1, authorization { user: \"\" } }", "the gateway port"},
        {LOCAL "authorization { token: \"\" }", NULL},
        {"authorization { user: \"\", password: \"\", token: t }", NULL},
        {"authorization { user: a, password: p, token: \"\" }", NULL},
        {"authorization { token: t }\n" WS("authorization { token: \"\" }"), NULL},
        {"authorization { users: [{user: a}] }", NULL},
        {"authorization { users: [{user: a, password: \"\"}] }, no_auth_user: a", NULL},
        {"authorization { timeout: 3 }", NULL},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        const char *error = error_of(rows[i][0]);
        CU_ASSERT(rows[i][1] == NULL ? error[0] == '\0' : strstr(error, rows[i][1]) != NULL);
    }
}

static void test_a_public_issuer_needs_a_match(void)
{
#define ISSUER(name, rules) "oidc { issuers: [{issuer: \"" name "\", audience: nats, rules: [" rules "]}] }"
#define GITHUB(rules)       ISSUER("https://token.actions.githubusercontent.com", rules)
    CU_ASSERT_EQUAL(occurrences(error_of(GITHUB("{}")), "would admit strangers"), 1);
    CU_ASSERT_EQUAL(occurrences(error_of(ISSUER("https://accounts.google.com/", "{}")), "strangers"), 1);
    CU_ASSERT_EQUAL(
        occurrences(error_of(GITHUB("{match {repository_id: \"7\"}}, {match {sub: \"*\", aud: nats}}")),
                    "rule 2"),
        1);
    CU_ASSERT_STRING_EQUAL(error_of(GITHUB("{match {repository_id: \"7\"}}")), "");
    CU_ASSERT_STRING_EQUAL(error_of(ISSUER("https://own.example", "{}")), "");
}

static const char *callout_with(const char *account)
{
    return token_format(LISTEN
                        "accounts { A { %s }, AUTH { users: [{user: auth, password: p}] } }\n"
                        "authorization { auth_callout { issuer: %s, account: AUTH, auth_users: [auth] } }\n",
                        account, token_key(CODEC_NKEY_ACCOUNT, 1));
}

static struct sim_client *called_in(const char *members)
{
    struct sim_client *c = log_in("guest");
    sim_server_run(server, SECOND / 10);
    token_serve_callouts(&guests[0], members);
    CU_ASSERT_FATAL(is_inside(c));
    return c;
}

static void test_a_callout_user_gets_the_default_permissions(void)
{
    char narrow[512]; /* token_format reuses its texts. */
    snprintf(narrow, sizeof narrow, "%s", callout_with("default_permissions {publish: a}"));
    CU_ASSERT_EQUAL(occurrences(notices_of(callout_with("")), "default permissions"), 0);
    CU_ASSERT_EQUAL(occurrences(notices_of(callout_with("")), "auth_callout: the permissions in JWTs"), 1);
    CU_ASSERT_EQUAL(occurrences(notices_of(narrow), "account \"A\" also apply"), 1);
    start(callout_with(""));
    join(0, GUEST_NATS, "auth", "$SYS.REQ.USER.AUTH");
    struct sim_client *plain = called_in(""), *own = called_in("\"pub\":{\"allow\":[\"b\"]},");
    CU_ASSERT(may_publish(plain, "b"));
    CU_ASSERT(sim_server_reload(server, narrow));
    CU_ASSERT_FALSE(is_inside(plain));
    plain = called_in("");
    CU_ASSERT(sim_server_reload(server, token_format("%sdebug: true", narrow)));
    CU_ASSERT(may_publish(plain, "a") && !may_publish(plain, "b"));
    CU_ASSERT(may_publish(own, "b") && !may_publish(own, "a"));
    end();
}

/* ---- addresses ---- */

static void test_which_addresses_are_private(void)
{
    static const char *const inner[] = {"127.0.0.1",  "10.1.2.3", "172.31.0.1", "192.168.1.1",
                                        "100.64.0.1", "::1",      "fd00::1"};
    static const char *const outer[] = {"192.0.2.1", "172.32.0.1", "100.128.0.1", "2001:db8::1", ""};
    for (size_t i = 0; i < COUNT(inner); i++)
        CU_ASSERT(restriction_is_private_address(inner[i]));
    for (size_t i = 0; i < COUNT(outer); i++)
        CU_ASSERT_FALSE(restriction_is_private_address(outer[i]));
}

static void test_a_public_sender_chooses_no_address(void)
{
    static const struct {
        const char *sender, *list;
        bool believed;
    } rows[] = {{"10.0.1.1", "", true},
                {"198.51.100.1", "", false},
                {"198.51.100.1", "proxy_protocol_from: [\"198.51.100.0/24\"]", true}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(operator_config(1, token_format("proxy_protocol: true\n%s", rows[i].list)));
        sim_host_set_addr(server->deployment->client_host, rows[i].sender);
        for (int restricted = 0; restricted < 2; restricted++) {
            const char *members = token_format("%s\"bearer_token\":true,\"subs\":-1,\"payload\":-1,",
                                               restricted ? "\"src\":[\"192.0.2.0/24\"]," : "");
            const struct jwt_head head = {.subject = slice_str(token_key(CODEC_NKEY_USER, 1)), .issued = 1};
            struct sim_client *c = sim_client_new(server, false);
            sim_client_send(c, "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\nCONNECT {\"jwt\":\"%s\"}\r\n",
                            token_sign(CODEC_NKEY_ACCOUNT, SYSTEM, head, "user", members));
            CU_ASSERT_EQUAL(is_inside(c), !restricted || rows[i].believed);
        }
        CU_ASSERT_EQUAL(in_log("list it in proxy_protocol_from"), !rows[i].believed);
        end();
    }
}

static void test_profiles_stay_on_loopback(void)
{
    static const char *const rows[][2] = {
        {"prof_port: 1", "127.0.0.1"},
        {"prof_port: 1, host: \"::1\"", "::1"},
        {"prof_port: 1, prof_host: 0.0.0.0", "0.0.0.0"},
        {"prof_port: 1, prof_tls: true, http_user: a, http_password: p", "0.0.0.0"},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct options *o = sim_options_of(rows[i][0]);
        CU_ASSERT(slice_eq_str(options_prof_host(o), rows[i][1]));
        CU_ASSERT_EQUAL(occurrences(notices_of(rows[i][0]), "prof_port"), i == 0);
        options_free(o);
    }
}

static void test_each_stricter_listener_gets_a_notice(void)
{
#define BROKER "server_name: s, jetstream {}, mqtt { listen: \"10.0.0.1:1\", authorization { token: t } }\n"
    static const char *const rows[][2] = {
        {BROKER WS(""), "guard_websocket to false"},
        {BROKER WS("host: 10.0.0.1") "hardening { guard_websocket: false }", NULL},
        {WS("host: 127.0.0.1"), "allowed_origins"},
        {WS("host: 127.0.0.1, authorization { token: t }"), NULL},
        {WS("token_cookie: t"), "allowed_origins"},
        {WS("host: 10.0.0.1, token_cookie: t, allowed_origins: \"https://a.invalid\""), NULL},
        {"http: \"127.0.0.1:1\"", "http_origins"},
        {"http: 1", NULL},
        {"http: \"0.0.0.0:1\"", "http_origins"},
        {"proxy_protocol: true", "proxy_protocol_from"},
        {BROKER "rate_limit { msgs: 1 }", "counts MQTT wills"},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        const char *all = notices_of(token_format("host: 10.0.0.1\n%s", rows[i][0]));
        CU_ASSERT(rows[i][1] == NULL ? all[0] == '\0' : occurrences(all, rows[i][1]) == 1);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_an_empty_list_allows_nothing),
    UNIT_TEST(test_a_reload_can_empty_a_list),
    UNIT_TEST(test_a_service_with_an_empty_list_still_replies),
    UNIT_TEST(test_an_empty_list_of_accounts_admits_none),
    UNIT_TEST(test_a_cluster_takes_no_empty_list),
    UNIT_TEST(test_the_empty_lists_of_a_jwt_restrict_nothing),
    UNIT_TEST(test_an_empty_credential_is_refused_beyond_loopback),
    UNIT_TEST(test_a_public_issuer_needs_a_match),
    UNIT_TEST(test_a_callout_user_gets_the_default_permissions),
    UNIT_TEST(test_which_addresses_are_private),
    UNIT_TEST(test_a_public_sender_chooses_no_address),
    UNIT_TEST(test_profiles_stay_on_loopback),
    UNIT_TEST(test_each_stricter_listener_gets_a_notice),
};
UNIT_MAIN("closed defaults", tests)
