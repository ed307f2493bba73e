/* Guards on simulated servers: the manual's hardened example beside the defaults, what the log and the
 * counters show, password guesses, and the times and signers of JWTs. */
#include "client/guesses.h"
#include "server/server_private.h"
#include "sim/cluster_rig.h"
#include "sim/rng.h"
#include "sim/sim_alloc.h"
#include "sim/sim_disk.h"
#include "simulations/guard/guard_rig.h"
#include "store/files.h"
#include "store/format/hash.h"
#include "unit.h"

#include <stdlib.h>

/* ---- the hardened example ---- */

static const char *replaced(const char *text, const char *from, const char *to)
{
    for (const char *at; (at = strstr(text, from)) != NULL;)
        text = token_format("%.*s%s%s", (int)(at - text), text, to, at + strlen(from));
    return text;
}

/* Returns it with the simulator's address and password, and optionally with its switches off. */
static const char *example(bool hardened)
{
    static char page[65536];
    FILE *f = fopen("docs/security.md", "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    page[fread(page, 1, sizeof page - 1, f)] = '\0';
    fclose(f);
    const char *at = strstr(page, "\nHASH:");
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    at = strchr(at + 1, '\n');
    const char *text =
        replaced(token_format("HASH: p%.*s", (int)strcspn(at, "`"), at), "127.0.0.1:", "10.0.0.1:");
    if (hardened)
        return text;
    text =
        replaced(replaced(text, "safe_defaults", "hardening { check_targets: false, check_reads: false } #"),
                 "proxy_protocol_from", "#");
    return replaced(text, "dead_letter_subjects", "#");
}

static const char *texts_of(const char *config, const char *(*source)(const struct options *, size_t))
{
    const char *all = "", *one;
    struct options *o = sim_options_of(config);
    for (size_t i = 0; (one = source(o, i)) != NULL; i++)
        all = token_format("%s%s\n", all, one);
    options_free(o);
    return all;
}

static const char *warnings_of(const char *config)
{
    return texts_of(config, options_advice);
}

static const char *all_advice_of(const char *config)
{
    return token_format("%s%s", warnings_of(config), texts_of(config, options_hints));
}

static void test_the_example_sets_every_switch_and_gets_no_warning(void)
{
    struct options *o = sim_options_of(example(true));
    struct hardening strict = o->hardening;
    strict.ignore_targets = strict.ignore_reads = true; /* These two say that their keys are false. */
    CU_ASSERT_PTR_NULL(memchr(&strict, false, sizeof strict));
    CU_ASSERT_PTR_NULL(options_advice(o, 0));
    CU_ASSERT_PTR_NULL(options_hints(o, 0));
    options_free(o);
    start(example(true));
    CU_ASSERT_FALSE(sim_server_reload(server, example(false)));
    end();
}

static void test_each_open_guard_gets_advice(void)
{
    static const char *const keys[] = {"check_targets", "proxy_protocol_from", "dead_letter_subjects",
                                       "check_reads"};
    for (size_t i = 0; i < COUNT(keys); i++)
        CU_ASSERT_EQUAL(occurrences(all_advice_of(example(false)), keys[i]), 1);
    const char *all = all_advice_of(
        LISTEN JETSTREAM LEAFS
        "prof_port: 6060, prof_host: 10.0.0.1, http: 8222\ncluster { name: c, port: 6222, routes: "
        "[\"nats://h:1\"] }\n" ACCOUNT("jetstream {max_file: 1M, max_consumers: 5}", ""));
    CU_ASSERT(strstr(all, "limit_consumers") && strstr(all, "prof_host") && strstr(all, "http_local_only"));
}

static void test_only_what_the_configuration_shows_to_be_open_is_a_warning(void)
{
    const char *warnings = warnings_of(example(false));
    CU_ASSERT_PTR_NOT_NULL(strstr(warnings, "check_targets"));
    CU_ASSERT_PTR_NULL(strstr(warnings, "dead_letter_subjects"));
    const char *ordinary = LISTEN JETSTREAM
        "http: 8222\ncluster { name: c, listen: 0.0.0.0:6222, routes: [\"nats://h:1\"] }\n" ACCOUNT(
            "jetstream {max_file: 1M, max_consumers: 5}", "");
    CU_ASSERT_STRING_EQUAL(warnings_of(ordinary), "");
    CU_ASSERT_EQUAL(occurrences(all_advice_of(ordinary), "same subjects on the cluster port without any"), 1);
}

static void test_each_listener_without_credentials_is_named(void)
{
#define BROKER "server_name: s\n" JETSTREAM "mqtt { port: 1883, authorization { user: u, password: p } }\n"
#define LOCAL  "listen: 127.0.0.1:4222\n"
#define NEEDS  "the MQTT port needs credentials, but "
    static const struct {
        const char *config, *warning, *hint;
    } rows[] = {
        {BROKER "port: 4222", NEEDS "anybody can use the same topics on the NATS port without any\n", ""},
        {BROKER LOCAL, "", NEEDS "local programs can use the same topics on the NATS port without any\n"},
        {BROKER LOCAL "websocket { port: 80, no_tls: true }\nhardening { guard_websocket: false }",
         NEEDS "anybody can use the same topics on the WebSocket port without any, and so can local programs "
               "on the NATS port\n",
         ""},
        {BROKER LOCAL "websocket { port: 80, no_tls: true }", "",
         NEEDS "local programs can use the same topics on the NATS port without any\n"},
        {BROKER
         "port: 4222, leafnodes { port: 7422 }\ncluster { name: c, port: 6222, routes: [\"nats://h:1\"] "
         "}\ngateway { name: c, port: 7222 }",
         NEEDS
         "anybody can use the same topics on the NATS, leaf node, cluster and gateway ports without any\n",
         ""},
        {BROKER "authorization { token: t }\nwebsocket { port: 80, no_tls: true }\nleafnodes { port: 7422 }",
         "", ""},
        {"websocket { port: 80, no_tls: true, authorization { token: t } }",
         "the WebSocket port needs credentials, but anybody can use the same subjects on the NATS port "
         "without any\n",
         ""},
        {"websocket { port: 80, no_tls: true }\nleafnodes { port: 7422 }", "", ""},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        CU_ASSERT_STRING_EQUAL(warnings_of(rows[i].config), rows[i].warning);
        CU_ASSERT_STRING_EQUAL(texts_of(rows[i].config, options_hints), rows[i].hint);
    }
}

static void test_wrong_hardening_keys_are_errors(void)
{
    CU_ASSERT_FALSE(sim_config_is_good("hardening { check_target: true }"));
    CU_ASSERT_FALSE(sim_config_is_good("proxy_protocol_from: [lb]"));
}

static void test_targets_keep_to_the_publish_list(void)
{
    static const struct {
        const char *subject, *reply, *headers, *body;
        bool allowed;
    } rows[] = {
        {"orders.new", "_INBOX.r", "Nats-Schedule-Target: orders.due\r\n", "", true},
        {"orders.new", "_INBOX.r", "Nats-Schedule-Target: admin.stop\r\n", "", false},
        {"orders.new", "", "Nmqtt-Reply: orders.done\r\n", "", true},
        {"orders.new", "", "Nmqtt-Reply: admin.stop\r\n", "", false},
        {"orders.new", "_INBOX.r", "Nmqtt-Reply: admin.stop\r\n", "", false},
        {"$JS.API.STREAM.UPDATE.$MQTT_msgs", "", "", "{\"max_bytes\":100000}", true},
        {"$JS.API.STREAM.UPDATE.$MQTT_msgs", "", "", "{\"sources\":[{\"name\":\"S\"}]}", false},
        {"$JS.API.STREAM.UPDATE.$MQTT_rmsgs", "", "", "{\"subject_transform\":{\"dest\":\"a\"}}", false},
        {"$JS.API.STREAM.CREATE.$MQTT_msgs", "", "", "{\"mirror\":{\"name\":\"S\"}}", false},
        {"$JS.API.STREAM.CREATE.S", "", "", "{\"subject_transform\":{\"dest\":\"a\"}}", true},
        {"$JS.API.CONSUMER.MSG.NEXT.S.c", "admin.stop", "", "", false},
        {"$JS.API.CONSUMER.CREATE.S", "", "", "{\"config\":{\"deliver_subject\":\"_INBOX.d\"}}", true},
        {"$JS.API.CONSUMER.CREATE.S", "", "", "{\"Config\":{\"DELIVER_subject\":\"\\u0061dmin.stop\"}}",
         false},
        {"$JS.API.CONSUMER.DURABLE.CREATE.S.c", "", "", "{}{\"config\":{\"deliver_subject\":\"admin\"}}",
         false},
        {"$JS.API.STREAM.CREATE.S", "", "",
         "{\"republish\":{\"src\":\"*\",\"dest\":\"orders.{{wildcard(1)}}\"}}", true},
        {"$JS.API.STREAM.CREATE.S", "", "", "{\"republish\":{\"src\":\"*\",\"dest\":\"$1.stop\"}}", false},
        {"$JS.API.STREAM.UPDATE.S", "", "", "{\"republish\":{\"src\":\">\",\"dest\":\"admin.>\"}}", false},
        {"$JS.API.STREAM.CREATE.S", "", "",
         "{\"sources\":[{\"name\":\"a\"},{\"external\":{\"api\":\"admin\"}}]}", false},
        {"$JS.API.STREAM.CREATE.S", "", "", "{\"mirror\":{\"external\":{\"deliver\":\"admin\"}}}", false},
        {"$JS.API.STREAM.SNAPSHOT.S", "", "", "{\"deliver_subject\":\"admin.stop\"}", false},
        {"$JS.API.STREAM.RESTORE.S", "", "", "{}", false},
        {"$JS.API.STREAM.CREATE.S", "", "", "{\"republish\":{\"src\":\">\",\"dest\":\"$JS.API.>\"}}", false},
        {"$JS.API.CONSUMER.CREATE.S", "", "",
         "{\"config\":{\"deliver_subject\":\"$JS.API.STREAM.CREATE.X\"}}", false},
        {"$JS.API.STREAM.CREATE.S", "", "", "{\"mirror\":{\"external\":{\"api\":\"$JS.API\"}}}", true},
    };
    for (int hardened = 0; hardened < 2; hardened++) {
        start(token_format("%s\n%s", example(hardened), hardened ? "hardening { check_reads: false }" : ""));
        struct sim_client *shop = log_in("shop");
        for (size_t i = 0; i < COUNT(rows); i++)
            CU_ASSERT_EQUAL(
                occurrences(request(shop, rows[i].subject, rows[i].reply, rows[i].headers, rows[i].body),
                            "Permissions Violation"),
                hardened && !rows[i].allowed);
        CU_ASSERT_EQUAL(in_log("republish \"admin.>\""), (unsigned)hardened);
        struct guest *admin = join(0, GUEST_NATS, "admin", "site.a");
        guest_publish(join(1, GUEST_LEAF, "site", NULL), "site.a", "admin.stop", "", 0);
        CU_ASSERT_EQUAL(messages_of(admin), !hardened);
        end();
    }
}

static void test_targets_follow_mappings_and_imports(void)
{
    start(LISTEN JETSTREAM "hardening { check_targets: true }\naccounts {\n"
                           "B { jetstream: on, exports: [{service: \"$JS.API.>\"}] }\n"
                           "A { mappings { \"a.old\": \"admin.x\", \"a.moved\": \"a.x\" }\n"
                           "imports: [{service: {account: B, subject: \"$JS.API.>\"}, to: \"a.js.>\"}]\n"
                           "users: [{user: u, password: p, permissions { publish: \"a.>\" }}] } }\n");
    struct sim_client *c = log_in("u");
    CU_ASSERT_EQUAL(occurrences(request(c, "a.x", "a.moved", "", ""), "Permissions Violation"), 0);
    CU_ASSERT_EQUAL(occurrences(request(c, "a.x", "a.old", "", ""), "Permissions Violation"), 1);
    CU_ASSERT_EQUAL(occurrences(request(c, "a.x", "a.js.STREAM.CREATE.X", "", ""), "Permissions Violation"),
                    1);
    end();
}

/* An MQTT 5 responder would publish to that topic in the exporter's account. */
static void test_an_importer_chooses_no_response_topic(void)
{
    static const char *const headers[] = {"Nmqtt-Reply: admin.stop\r\nKept: 1\r\n",
                                          "Nmqtt-Reply:a\r\nKept: 1\nNmqtt-Reply: admin.stop\r\n"};
    start(LISTEN
          "accounts { B { exports: [{service: price}], users: [{user: service, password: p}] }\n"
          "A { imports: [{service: {account: B, subject: price}}], users: [{user: u, password: p}] } }\n");
    struct sim_client *service = log_in("service"), *importer = log_in("u");
    sim_client_send(service, "SUB price 1\r\n");
    sim_client_sync(service);
    for (size_t i = 0; i < COUNT(headers); i++) {
        request(importer, "price", "", headers[i], "");
        const char *got = sim_client_sync(service);
        CU_ASSERT_EQUAL(occurrences(got, "Kept: 1"), 1);
        CU_ASSERT_EQUAL(occurrences(got, "Nmqtt-Reply"), 0);
    }
    end();
}

static void test_only_a_load_balancer_names_the_address(void)
{
    for (int hardened = 0; hardened < 2; hardened++) {
        start(example(hardened));
        for (int listed = 0; listed < 2; listed++) {
            struct sim_client *c = sim_client_new(server, false);
            sim_client_send(
                c, "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\nCONNECT {\"user\":\"shop\",\"pass\":\"p\"}\r\n");
            CU_ASSERT_EQUAL(is_inside(c), !hardened || listed);
            CU_ASSERT(sim_server_reload(server, replaced(example(hardened), "10.0.9.", "10.0.1.")));
        }
        end();
    }
}

static void test_a_callout_user_can_be_made_to_need_permissions(void)
{
    for (int hardened = 0; hardened < 2; hardened++) {
        const char *config = token_format(
            LISTEN "hardening { require_callout_permissions: %s }\naccounts { A { default_permissions: "
                   "{publish: a} }, AUTH { users: [{user: auth, password: p}] } }\n"
                   "authorization { auth_callout { issuer: %s, account: AUTH, auth_users: [auth] } }\n",
            hardened ? "true" : "false", token_key(CODEC_NKEY_ACCOUNT, 1));
        start(config);
        struct guest *service = join(0, GUEST_NATS, "auth", "$SYS.REQ.USER.AUTH");
        struct sim_client *c = log_in("guest");
        sim_server_run(server, SECOND / 10);
        token_serve_callouts(service, "");
        CU_ASSERT_EQUAL(is_inside(c), !hardened);
        end();
    }
}

/* ---- permissions and limits ---- */

static void test_a_dead_letter_cannot_be_forged(void)
{
    const char *claim =
        "Midge-Dead-Letter-Stream: JOBS\r\nMidge-Dead-Letter-Consumer: w\r\nMidge-Dead-Letter-Subject: ";
    start(LISTEN ACCOUNT("", "permissions: {publish: [dead, own, \"$JS.API.CONSUMER.REDRIVE.JOBS.w\"]}"));
    struct guest *admin = join(0, GUEST_NATS, "admin", "dead");
    request(log_in("u"), "dead", "", token_format("%sjobs\r\n", claim), "");
    request(log_in("u"), "dead", "", replaced(token_format("%sown\r\n", claim), "JOBS", "OTHER"), "");
    CU_ASSERT_EQUAL(messages_of(admin), 0);
    request(log_in("u"), "dead", "", token_format("%sown\r\n", claim), "");
    CU_ASSERT_EQUAL(messages_of(admin), 1);
    end();
}

static const char *letter_of(const char *account, const char *domain)
{
    char hash[8];
    hash_name8(slice_str(account), hash);
    return token_format(
        "Nats-Msg-Id: %.8s.1\r\nMidge-Dead-Letter-Stream: JOBS\r\nMidge-Dead-Letter-Consumer: w\r\n"
        "Midge-Dead-Letter-Subject: jobs\r\n%s%s%s",
        hash, domain[0] ? "Midge-Dead-Letter-Domain: " : "", domain, domain[0] ? "\r\n" : "");
}

static void test_a_leaf_node_cannot_forge_a_dead_letter(void)
{
    static const struct {
        const char *rights, *subject, *account, *domain;
        bool passes;
    } rows[] = {{"dead", "dead", "A", "", false},
                {"dead", "dead", "A", "hub", false},
                {"dead", "dead", "A", "site", true},
                {"dead", "dead", "SITE", "", true},
                {"\"_INBOX.>\"", "_INBOX.reader", "A", "hub", true},
                {"dead, jobs, \"$JS.API.CONSUMER.REDRIVE.JOBS.w\"", "dead", "A", "hub", true}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(token_format(LISTEN LEAFS "jetstream { store_dir: \"/data\", domain: hub }\n" ACCOUNT(
                               "jetstream: on", "permissions: {publish: [%s]}"),
                           rows[i].rights));
        struct guest *admin = join(0, GUEST_NATS, "admin", rows[i].subject),
                     *site = join(1, GUEST_LEAF, "u", NULL);
        const char *hdr = token_format("NATS/1.0\r\n%s\r\n", letter_of(rows[i].account, rows[i].domain));
        const char *one =
            token_format("HMSG %s %zu %zu\r\n%s\r\n", rows[i].subject, strlen(hdr), strlen(hdr), hdr);
        sim_client_send(site->client, "%s%s%s", one, one, one); /* The server takes these as a run. */
        CU_ASSERT_EQUAL(messages_of(admin), rows[i].passes ? 3 : 0);
        CU_ASSERT_EQUAL(in_log("dead letter of") > 0, !rows[i].passes);
        end();
    }
}

static void test_an_importer_cannot_forge_a_dead_letter(void)
{
    start(LISTEN JETSTREAM
          "accounts { A { jetstream: on, exports: [{service: dead}], users: [{user: admin, password: p}] }\n"
          "B { imports: [{service: {account: A, subject: dead}}], users: [{user: u, password: p}] } }");
    const char *batch = "Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\nNats-Batch-Commit: 1\r\n";
    request(log_in("admin"), "$JS.API.STREAM.CREATE.dead", "_INBOX.r", "",
            "{\"name\":\"dead\",\"allow_atomic\":true}");
    CU_ASSERT_PTR_NOT_NULL(
        strstr(request(log_in("u"), "dead", "_INBOX.r", letter_of("A", ""), ""), "through an import"));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(request(log_in("u"), "dead", "_INBOX.r", token_format("%s%s", batch, letter_of("A", "")), ""),
               "through an import"));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(request(log_in("u"), "dead", "_INBOX.r", letter_of("B", ""), ""), "\"seq\":1"));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(request(log_in("admin"), "dead", "_INBOX.r", letter_of("A", ""), ""), "\"seq\":2"));
    end();
}

#define WORKER                                                                                  \
    "{\"stream_name\":\"JOBS\",\"config\":{\"durable_name\":\"w\",\"ack_policy\":\"explicit\"," \
    "\"ack_wait\":100000000,\"max_deliver\":1,\"metadata\":{\"midge.dead_letter\":\"dead\"}}}"

/* Lets a job fail, and returns the headers of its dead letter, without their first and last line. */
static const char *fail_job(struct sim_client *c)
{
    request(c, "$JS.API.STREAM.CREATE.JOBS", "_INBOX.r", "",
            "{\"name\":\"JOBS\",\"subjects\":[\"jobs\"],\"retention\":\"workqueue\"}");
    request(c, "$JS.API.CONSUMER.CREATE.JOBS.w", "_INBOX.r", "", WORKER);
    request(c, "jobs", "", "Own: header\r\n", "job");
    sim_client_send(c, "SUB dead d\r\n");
    const char *at = strstr(request(c, "$JS.API.CONSUMER.MSG.NEXT.JOBS.w", "_INBOX.r", "", ""), "HMSG dead");
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    sim_client_send(c, "UNSUB d\r\n");
    at = strstr(at, "Own:");
    return token_format("%.*s", (int)(strstr(at, "\r\n\r\n") + 2 - at), at);
}

/* The forger has seen a dead letter. It changes the body in one copy, and a header in another. */
static void forge(struct sim_client *forger, const char *letter)
{
    request(forger, "dead", "", letter, "forged");
    request(forger, "dead", "", replaced(letter, "Own: header", "Own: forged"), "job");
}

static void expect_only_the_genuine_letter(struct sim_client *c, const char *from)
{
    const char *reply =
        request(c, "$JS.API.CONSUMER.REDRIVE.JOBS.w", "_INBOX.r", "", token_format("{%s}", from));
    CU_ASSERT(strstr(reply, "\"redriven\":1,") && strstr(reply, "\"left\":2,") && strstr(reply, "signature"));
    reply = request(c, "$JS.API.CONSUMER.REDRIVE.JOBS.w", "_INBOX.r", "",
                    token_format("{%s,\"unverified\":true}", from));
    CU_ASSERT_PTR_NOT_NULL(strstr(reply, "\"left\":0,"));
}

#define DEAD_STREAM(name, more) "{\"name\":\"" name "\",\"duplicate_window\":100000000" more "}"

static void test_an_exporter_cannot_forge_a_dead_letter(void)
{
    start(LISTEN JETSTREAM "accounts { B { exports: [{stream: dead}], users: [{user: u, password: p}] }\n"
                           "A { jetstream: on, imports: [{stream: {account: B, subject: dead}}],\n"
                           "users: [{user: admin, password: p}] } }");
    struct sim_client *c = log_in("admin");
    request(c, "$JS.API.STREAM.CREATE.dead", "_INBOX.r", "", DEAD_STREAM("dead", ""));
    forge(log_in("u"), fail_job(c));
    expect_only_the_genuine_letter(c, "\"stream\":\"dead\"");
    end();
}

/* The dead-letter stream lies on the hub or at the site, and the site may read a copy of the hub's. */
static void test_a_site_redrives_only_the_dead_letters_that_it_has_signed(void)
{
#define OF_HUB "{\"name\":\"dead\",\"external\":{\"api\":\"$JS.hub.API\"}}"
    static const char site_config[] =
        "server_name: s2\nlisten: \"10.0.0.2:4222\"\njetstream { store_dir: \"/data\", domain: site }\n"
        "leafnodes { remotes: [{url: \"nats://u:p@10.0.0.1:7422\"}] }\n";
    static const struct {
        bool is_on_hub;
        const char *copy, *from;
    } rows[] = {{true, NULL, "\"stream\":\"dead\",\"domain\":\"hub\""},
                {false, NULL, "\"stream\":\"dead\""},
                {true, DEAD_STREAM("X", ",\"sources\":[" OF_HUB "]"), "\"stream\":\"X\""},
                {true, "{\"name\":\"X\",\"mirror\":" OF_HUB "}", "\"stream\":\"X\",\"end_seq\":3"}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(LISTEN LEAFS "jetstream { store_dir: \"/data\", domain: hub }\n" ACCOUNT("jetstream: on", ""));
        struct sim_server *site = sim_server_beside(server, 1, site_config);
        sim_server_run(server, 3 * SECOND);
        struct sim_client *hub = log_in("admin"), *c = connect_to(site, "\"name\":\"worker\"");
        request(rows[i].is_on_hub ? hub : c, "$JS.API.STREAM.CREATE.dead", "_INBOX.r", "",
                DEAD_STREAM("dead", ""));
        if (rows[i].copy != NULL)
            request(c, "$JS.API.STREAM.CREATE.X", "_INBOX.r", "", rows[i].copy);
        forge(hub, fail_job(c));
        sim_server_end(site, SIM_END_KILL);
        sim_server_again(site, site_config);
        sim_server_run(server, 3 * SECOND);
        expect_only_the_genuine_letter(connect_to(site, "\"name\":\"worker\""), rows[i].from);
        end();
    }
}

/* The site starts again without any grant, and the hub never has one. */
static void test_deliveries_end_with_the_last_grant_of_an_account(void)
{
#define SITE(permissions)                                                      \
    "server_name: s2\nlisten: \"10.0.0.2:4222\"\nleafnodes { remotes: [{url: " \
    "\"nats://u:p@10.0.0.1:7422\", account: A}] }\n"                           \
    "default_js_domain { A: hub }\n"                                           \
    "accounts { A { users: [{user: u, password: p, permissions {" permissions "}}] } }"
#define PUSH(to) "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"w\",\"deliver_subject\":\"" to "\"}}"
    static const struct {
        const char *existing, *subject, *reply, *body;
        unsigned deliveries;
    } rows[] = {
        {NULL, "$JS.API.CONSUMER.CREATE.S.w", "_INBOX.r", PUSH("_INBOX.w.1"), 0},
        {PUSH("_INBOX.old"), "$JS.API.CONSUMER.CREATE.S.w", "_INBOX.r", PUSH("_INBOX.w.1"), 0},
        {"", "$JS.API.CONSUMER.MSG.NEXT.S.w", "_INBOX.w.1", "100", 0},
        {"", "$JS.ACK.S.w.1.1.1.1.1", "_INBOX.w.1", "+NXT 100", 0},
        {PUSH("_INBOX.w.1"), "$JS.API.CONSUMER.INFO.S.w", "_INBOX.r", "", 1}, /* A service has created it. */
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(LISTEN LEAFS "jetstream { store_dir: \"/data\", domain: hub }\n" ACCOUNT("jetstream: on", ""));
        struct sim_server *site = sim_server_beside(server, 1, SITE("create_consumers: S"));
        sim_server_run(server, 3 * SECOND);
        struct sim_client *admin = log_in("admin"), *c = connect_to(site, "\"user\":\"u\",\"pass\":\"p\"");
        request(admin, "$JS.API.STREAM.CREATE.S", "_INBOX.r", "", "{\"name\":\"S\"}");
        if (rows[i].existing != NULL)
            request(admin, "$JS.API.CONSUMER.CREATE.S.w", "_INBOX.r", "",
                    rows[i].existing[0] != '\0' ? rows[i].existing
                                                : "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"w\","
                                                  "\"ack_policy\":\"explicit\"}}");
        request(c, "$JS.API.CONSUMER.INFO.S.w", "_INBOX.w.1", "", "");
        const char *one = token_format("PUB %s %s %zu\r\n%s\r\n", rows[i].subject, rows[i].reply,
                                       strlen(rows[i].body), rows[i].body);
        sim_client_send(c, "SUB _INBOX.w.1 w\r\n%s%s", one, one); /* The server could take these as a run. */
        sim_server_run(server, SECOND);
        request(admin, "S", "", "", "before");
        CU_ASSERT_EQUAL(occurrences(sim_client_sync(c), "before"), 1);
        sim_server_end(site, SIM_END_KILL);
        sim_server_again(site, SITE("publish: orders, subscribe: \"_INBOX.>\""));
        c = connect_to(site, "\"user\":\"u\",\"pass\":\"p\"");
        sim_client_send(c, "SUB _INBOX.w.1 w\r\n");
        sim_server_run(server, 3 * SECOND);
        request(admin, "S", "", "", "after");
        CU_ASSERT_EQUAL(occurrences(sim_client_sync(c), "after"), rows[i].deliveries);
        CU_ASSERT_PTR_NOT_NULL(
            strstr(request(admin, "$JS.API.CONSUMER.INFO.S.w", "_INBOX.r", "", ""), "\"num_pending\":0"));
        end();
    }
}

static void test_the_limits_on_consumers_can_be_made_to_hold(void)
{
#define CONSUMER(config) "{\"stream_name\":\"S\",\"config\":{" config "}}"
    for (int hardened = 0; hardened < 2; hardened++) {
        start(token_format(
            LISTEN LEAFS "jetstream { store_dir: \"/data\", domain: hub }\n" ACCOUNT(
                "jetstream {max_consumers: 3, max_ack_pending: 10}", "") "hardening { limit_consumers: %s }",
            hardened ? "true" : "false"));
        struct sim_client *c = log_in("admin");
        request(c, "$JS.API.STREAM.CREATE.S", "_INBOX.r", "", "{\"name\":\"S\"}");
        CU_ASSERT_PTR_NOT_NULL(strstr(
            request(c, "$JS.API.CONSUMER.CREATE.S.a", "_INBOX.r", "",
                    CONSUMER("\"durable_name\":\"a\",\"ack_policy\":\"explicit\",\"max_ack_pending\":-1")),
            hardened ? "10121" : "num_pending"));
        CU_ASSERT_PTR_NOT_NULL(
            strstr(request(c, "$JS.API.CONSUMER.CREATE.S.b", "_INBOX.r", "",
                           CONSUMER("\"durable_name\":\"b\",\"ack_policy\":\"none\",\"max_ack_pending\":-1")),
                   "num_pending"));
        struct guest *site = join(0, GUEST_LEAF, "u", "reply");
        unsigned created = 0;
        for (int i = 0; i < 5; i++)
            guest_publish(site, "$JS.hub.API.CONSUMER.CREATE.S", "reply",
                          CONSUMER("\"direct\":true,\"deliver_subject\":\"to\",\"ack_policy\":\"none\""), 0);
        sim_server_run(server, SECOND);
        for (struct guest_message m; guest_next(site, &m);)
            created += memmem(m.payload.ptr, m.payload.len, "num_pending", strlen("num_pending")) != NULL;
        CU_ASSERT_EQUAL(created, hardened ? 2 : 5);
        end();
    }
}

static void test_an_unlimited_consumer_keeps_to_the_limits(void)
{
    static const struct {
        const char *server, *account, *stream;
        unsigned held;
    } rows[] = {{"", "on", "", 20},
                {"limits {max_ack_pending: 7}", "on", "", 7},
                {"limits {max_ack_pending: 7}", "{max_ack_pending: 5}", "", 5},
                {"", "{max_ack_pending: 5}", ",\"consumer_limits\":{\"max_ack_pending\":3}", 3}};
#define LIMITED LISTEN "jetstream { store_dir: \"/data\", %s }\n" ACCOUNT("jetstream: %s", "")
    for (size_t i = 0; i < COUNT(rows); i++) {
        start(token_format(LIMITED, "", "on"));
        struct sim_client *c = log_in("admin");
        request(c, "$JS.API.STREAM.CREATE.S", "_INBOX.r", "",
                token_format("{\"name\":\"S\"%s}", rows[i].stream));
        request(c, "$JS.API.CONSUMER.CREATE.S.a", "_INBOX.r", "",
                CONSUMER("\"durable_name\":\"a\",\"ack_policy\":\"explicit\",\"max_ack_pending\":-1"));
        CU_ASSERT(sim_server_reload(server, token_format(LIMITED, rows[i].server, rows[i].account)));
        for (int n = 0; n < 20; n++)
            sim_client_send(c, "PUB S 3\r\njob\r\n");
        sim_server_run(server, SECOND);
        CU_ASSERT_EQUAL(occurrences(request(c, "$JS.API.CONSUMER.MSG.NEXT.S.a", "_INBOX.r", "", "20"), "job"),
                        rows[i].held);
        end();
    }
}

/* Returns whether a push consumer of S with more configuration was created. */
static bool adds_reader(struct cluster_rig *rig, const char *more)
{
    char body[256];
    snprintf(body, sizeof body,
             CONSUMER("\"deliver_subject\":\"reader\",\"ack_policy\":\"none\",\"deliver_policy\":\"new\"%s"),
             more);
    return rig_expect(rig, 0, "$JS.API.CONSUMER.CREATE.S", body, "num_pending");
}

static void test_direct_consumers_give_way_in_a_full_clustered_stream(void)
{
    enum { LIMIT = 3 };
    for (unsigned replicas = 1; replicas <= 3; replicas += 2) {
        struct cluster_rig rig;
        unsigned order[RIG_SERVERS_MAX];
        char config[128];
        rig_open(&rig, 1, 3, "");
        snprintf(config, sizeof config,
                 "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%u,\"max_consumers\":%d}", replicas,
                 LIMIT);
        CU_ASSERT_FATAL(rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S", config, "created"));
        CU_ASSERT_EQUAL_FATAL(rig_replicas(&rig, 0, order), replicas);
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.M",
                             "{\"name\":\"M\",\"mirror\":{\"name\":\"S\"}}", "created"));
        CU_ASSERT_FATAL(rig_lead_meta(&rig, order[1]));
        struct sim_client *reader = rig_client(&rig, 0, false);
        sim_client_send(reader, "SUB reader 2\r\n");
        rig_run(&rig, RIG_SECOND);
        for (unsigned i = 0; i < LIMIT; i++)
            CU_ASSERT(adds_reader(&rig, ",\"direct\":true"));
        for (unsigned round = 1; round <= LIMIT + 2; round++) {
            CU_ASSERT_FALSE(adds_reader(&rig, ",\"direct\":true"));
            CU_ASSERT_EQUAL(adds_reader(&rig, ""), round <= LIMIT);
            rig_run(&rig, RIG_SECOND);
            CU_ASSERT(rig_publish(&rig, 0, round, round, 1, 16));
            rig_run(&rig, RIG_SECOND);
            CU_ASSERT_EQUAL(occurrences(sim_client_text(reader), "message-"), round * LIMIT);
        }
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.INFO.M", "", "\"messages\":5,"));
        rig_close(&rig);
    }
}

enum lead_change { BY_STEP_DOWN, BY_PARTITION, BY_STOP, BY_CRASH, LEAD_CHANGES };

/* Takes the lead of S from server 1 and gives it to server 2. */
static void change_lead(struct cluster_rig *rig, enum lead_change how)
{
    if (how == BY_PARTITION) {
        rig_isolate(rig, 1, true);
        rig_run(rig, 30 * RIG_SECOND);
        rig_isolate(rig, 1, false);
    } else if (how != BY_STEP_DOWN) {
        (how == BY_STOP ? rig_stop : rig_kill)(rig, 1);
        rig_start(rig, 1);
    }
    rig_run(rig, 20 * RIG_SECOND);
    CU_ASSERT_FATAL(rig_lead(rig, 2));
}

/* Fills max_consumers with direct consumers under two leaders, and returns how many of them deliver. */
static size_t readers_after(enum lead_change how)
{
    static const char direct[] = ",\"direct\":true,\"inactive_threshold\":600000000000";
    struct cluster_rig rig;
    rig_open(&rig, 1, 3, "");
    CU_ASSERT_FATAL(rig_await(
        &rig, 0, "$JS.API.STREAM.CREATE.S",
        "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3,\"max_consumers\":30}", "created"));
    CU_ASSERT_FATAL(rig_lead(&rig, 1));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.M", "{\"name\":\"M\",\"mirror\":{\"name\":\"S\"}}",
                         "created"));
    struct sim_client *reader = rig_client(&rig, 0, false);
    sim_client_send(reader, "SUB reader 2\r\n");
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(adds_reader(&rig, ",\"num_replicas\":3,\"inactive_threshold\":600000000000"));
    for (int leader = 0; leader < 2; leader++) {
        if (leader > 0)
            change_lead(&rig, how);
        for (int i = 1; i <= 30; i++)
            CU_ASSERT_EQUAL(adds_reader(&rig, direct), i < 30);
    }
    CU_ASSERT(rig_publish(&rig, 0, 1, 1, 1, 16));
    rig_run(&rig, RIG_SECOND);
    size_t readers = occurrences(sim_client_text(reader), "message-");
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.INFO.M", "", "\"messages\":1,"));
    rig_close(&rig);
    return readers;
}

static void test_a_former_leader_deletes_direct_consumers(void)
{
    for (enum lead_change how = 0; how < LEAD_CHANGES; how++)
        CU_ASSERT_EQUAL(readers_after(how), 30);
}

static void test_a_reload_withdraws_a_dead_letter_subject(void)
{
    static const struct {
        const char *map;
        bool allowed;
    } rows[] = {{"A: [\"dead.*\"]", true},    {"A: [old]", false},
                {"\"*\": [x, dead.a]", true}, {"A: [], \"*\": [\">\"]", false},
                {"B: [\">\"]", false},        {"", false},
                {"A: [\">\"]", true}};
    const char *config = LISTEN JETSTREAM ACCOUNT("jetstream: on, mappings { old: dead.a }", "");
    start(config);
    struct sim_client *c = log_in("u");
    struct guest *admin = join(0, GUEST_NATS, "admin", "dead.a");
    request(c, "$JS.API.STREAM.CREATE.D", "_INBOX.r", "", "{\"name\":\"D\",\"subjects\":[\"dead.a\"]}");
    request(c, "$JS.API.STREAM.CREATE.S", "_INBOX.r", "", "{\"name\":\"S\"}");
    request(c, "$JS.API.CONSUMER.CREATE.S.w", "_INBOX.r", "",
            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"w\",\"ack_policy\":\"explicit\",\"ack_"
            "wait\":100000000,"
            "\"max_deliver\":1,\"metadata\":{\"midge.dead_letter\":\"old\"}}}");
    for (unsigned i = 0, kept = 0; i < COUNT(rows); i++) {
        CU_ASSERT(
            sim_server_reload(server, token_format("%sdead_letter_subjects { %s }\n", config, rows[i].map)));
        request(c, "S", "", "", "job");
        request(c, "$JS.API.CONSUMER.MSG.NEXT.S.w", "_INBOX.r", "", "");
        CU_ASSERT_EQUAL(messages_of(admin), rows[i].allowed ? kept + 1 : 0);
        kept = rows[i].allowed ? 0 : kept + 1;
        CU_ASSERT_EQUAL(occurrences(request(c, "$JS.API.CONSUMER.INFO.S.w", "_INBOX.r", "", ""),
                                    "\"error\":\"the server's dead_letter_subjects"),
                        kept > 0);
    }
    end();
    CU_ASSERT_FALSE(sim_config_is_good("dead_letter_subjects { A: [\"a..b\"] }"));
    CU_ASSERT_FALSE(sim_config_is_good("dead_letter_subjects: [dead]"));
}

static void test_withheld_messages_are_counted_and_logged_once(void)
{
    static const enum guest_kind kinds[] = {GUEST_NATS, GUEST_MQTT, GUEST_LEAF};
    static const char *const users[] = {"A/user:u\" - Withheld", "User \"u\" - Withheld",
                                        "message - User \"u\""};
    for (size_t i = 0; i < COUNT(kinds); i++) {
        uint64_t withheld = 0;
        start(LISTEN MQTT LEAFS ACCOUNT(
            "jetstream: on", "permissions: {publish: {deny: \"b.*\"}, subscribe: {deny: [x, \"a.b.*\"]}}"));
        struct guest *admin = join(0, GUEST_NATS, "admin", NULL), *user = join(1, kinds[i], "u", "a.>");
        for (int n = 0; n < 30; n++)
            guest_publish(admin, n % 3 == 0 ? "a.open" : token_format("a.b.%d", n), "", "", 0);
        CU_ASSERT_EQUAL(messages_of(user), 10);
        const struct account *a =
            accounts_find(accounts_now(&sim_server_core(server)->host.accounts), SLICE_LIT("A"));
        for (unsigned slot = 0; slot < a->slots; slot++)
            withheld += a->cells[slot].withheld;
        CU_ASSERT_EQUAL(withheld, 20);
        CU_ASSERT(in_log(users[i]) == 1 && in_log("deny entry \"a.b.*\"") == 1);
        guest_publish(user, "b.1", "", "", 0);
        guest_publish(user, "b.2", "", "", 0);
        sim_server_run(server, SECOND);
        CU_ASSERT_EQUAL(in_log("deny entry \"b.*\""), 1);
        end();
    }
}

static void test_a_flood_is_summarized(void)
{
    start(LISTEN ACCOUNT("", "permissions: {publish: a}"));
    struct sim_client *c = log_in("u");
    for (int i = 0; i < 1099; i++) /* One more line names the rule. */
        sim_client_send(c, "PUB b%d 0\r\n\r\n", i);
    sim_server_run(server, 2 * SECOND);
    CU_ASSERT_EQUAL(in_log("10.0.1.1 - Too many errors, some are not logged: 1000 "), 1);
    end();
}

static void test_a_repeated_mistake_is_counted(void)
{
    static const struct {
        uint16_t port;
        const char *sent, *line, *count;
    } rows[] = {
        {4222, "CONNECT {\"user\":\"u\",\"pass\":\"wrong\"}\r\n", "authentication error",
         "10.0.1.1 - authentication error - User \"u\" (10 more times in "},
        {4222, "CONNECT {\"user\":\"u\",\"pass\":\"p\"}\r\nPUB b 0\r\n\r\n", "Publish Violation",
         "/user:u\" - Publish Violation - Subject \"b\" (10 more times in "},
        {7422, "CONNECT {\"user\":\"u\",\"pass\":\"wrong\"}\r\n", "authentication error",
         "10.0.1.1 - authentication error - User \"u\" (10 more times in "},
        {8080, "nonsense\r\n\r\n", "handshake error",
         "10.0.1.1 - websocket handshake error: malformed HTTP request (10 more times in "},
    };
    for (size_t r = 0; r < COUNT(rows); r++) {
        start(LISTEN "leafnodes { listen: \"10.0.0.1:7422\" }\nwebsocket { listen: \"10.0.0.1:8080\", "
                     "no_tls: true }\n" ACCOUNT("", "permissions: {publish: a}"));
        for (int i = 0; i < 15; i++) {
            sim_client_send(sim_peer_new(server, rows[r].port), "%s", rows[r].sent);
            sim_server_run(server, SECOND / 10);
        }
        CU_ASSERT_EQUAL(in_log(rows[r].line), 5);
        sim_server_run(server, 11 * SECOND);
        CU_ASSERT_EQUAL(in_log(rows[r].count), 1);
        end();
    }
}

static void test_the_log_escapes_what_a_terminal_obeys(void)
{
    start(LISTEN);
    log_wrn(sim_server_core(server)->host.log, "<%s\x80\xae\xc3\xa4\x1b>", "\xc2\x9b\xe2");
    CU_ASSERT_EQUAL(in_log("<\\xc2\\x9b\\xe2\\x80\\xae\xc3\xa4\\x1b>"), 1);
    end();
}

static void test_a_resumed_session_keeps_to_max_subscriptions(void)
{
    static const char *const topics[] = {"a", "b", "c"};
    start(LISTEN MQTT ACCOUNT("jetstream: on", ""));
    struct guest *sender = join(0, GUEST_MQTT, "admin", NULL), *device = join(1, GUEST_MQTT, "u", NULL);
    for (size_t i = 0; i < COUNT(topics); i++)
        guest_subscribe(device, topics[i], "", 0, GUEST_QOS_1);
    sim_server_run(server, SECOND);
    guest_close(device);
    sim_server_run(server, SECOND);
    CU_ASSERT(
        sim_server_reload(server, LISTEN MQTT ACCOUNT("jetstream: on, limits {max_subscriptions: 1}", "")));
    for (size_t i = 0; i < COUNT(topics); i++)
        guest_publish(sender, topics[i], "", "x", GUEST_QOS_1);
    CU_ASSERT_EQUAL(messages_of(join(1, GUEST_MQTT, "u", NULL)), 1);
    CU_ASSERT(sim_server_reload(server, LISTEN MQTT ACCOUNT("jetstream: on", "")));
    CU_ASSERT_EQUAL(messages_of(device), 2);
    end();
}

static void test_a_go_hub_gets_no_queue_interest_that_it_refuses(void)
{
    for (unsigned midge = 0; midge < 2; midge++) {
        start(LISTEN "leafnodes { remotes: [{url: \"nats://10.0.1.1:7422\"}] }\n");
        struct sim_client *hub = sim_peer_accept(server, 7422), *worker = sim_client_new(server, true);
        sim_client_send(hub,
                        "INFO "
                        "{\"server_id\":\"hub\",\"client_id\":1,\"leafnode_urls\":[\"10.0.1.1:7422\"],\"go\":"
                        "\"%s\",\"import\":{\"allow\":[\"jobs q\",\"last\"]}}\r\n",
                        midge ? "midge" : "go1.25");
        sim_client_expect(hub, "CONNECT");
        sim_client_send(worker, "SUB jobs q 1\r\nSUB last 2\r\n");
        CU_ASSERT_EQUAL(occurrences(sim_client_expect(hub, "LS+ last"), "LS+ jobs"), midge);
        end();
    }
}

static void test_the_last_sequence_leaves_the_servers_healthy(void)
{
    static struct cluster_rig rig;
    rig_open(&rig, 1, 3, "");
    CU_ASSERT(rig_create(&rig, 0, "\"num_replicas\":3,\"first_seq\":4611686018427387903"));
    CU_ASSERT(rig_expect(&rig, 0, "s.1", "x", "\"seq\":4611686018427387903"));
    CU_ASSERT(rig_expect(&rig, 0, "s.1", "x", "10077"));
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT(rig_await_copy(&rig, i, 1));
    rig_close(&rig);
}

/* ---- rate limits ---- */

static void test_a_stop_passes_the_backlog(void)
{
    static const enum guest_kind kinds[] = {GUEST_NATS, GUEST_MQTT, GUEST_LEAF};
    for (size_t i = 0; i <= COUNT(kinds); i++) {
        start(LISTEN MQTT LEAFS ACCOUNT("jetstream: on", "rate_limit: {msgs: 1}"));
        struct guest *reader = join(0, GUEST_LEAF, "admin", "a"),
                     *writer = join(1, kinds[i % COUNT(kinds)], "u", NULL);
        for (int n = 0; n < 500; n++)
            guest_publish(writer, "a", "", "x", 0);
        sim_server_run(server, SECOND);
        (i < COUNT(kinds) ? server_end : server_lame_duck)(sim_server_core(server));
        sim_server_run(server, 20 * SECOND);
        CU_ASSERT_EQUAL(messages_of(reader), 500);
        sim_server_end(server, SIM_END_STOP);
        CU_ASSERT_EQUAL(in_log("passed the rate limit early"), 1);
        end();
    }
}

static void test_a_discarded_backlog_is_logged(void)
{
    static const enum guest_kind kinds[] = {GUEST_NATS, GUEST_MQTT, GUEST_LEAF};
    for (size_t i = 0; i < 2 * COUNT(kinds); i++) {
        start(LISTEN MQTT LEAFS ACCOUNT("jetstream: on", "rate_limit: {msgs: 1}"));
        struct guest *writer = join(0, kinds[i / 2], "u", NULL);
        for (int n = 0; n < 50; n++)
            guest_publish(writer, "a", "", "x", 0);
        sim_server_run(server, SECOND);
        CU_ASSERT(sim_server_reload(
            server, i & 1
                        ? LISTEN MQTT LEAFS ACCOUNT("jetstream: on", "allowed_connection_types: [WEBSOCKET]")
                        : LISTEN MQTT LEAFS
                        "accounts { A { jetstream: on, users: [{user: admin, password: p}] } }"));
        CU_ASSERT(sim_client_closed(writer->client));
        CU_ASSERT_EQUAL(in_log("waited for the rate limit is discarded"), 1);
        end();
    }
}

static void test_a_leaf_users_new_rights_discard_no_backlog_silently(void)
{
    static const char *const limits[] = {"rate_limit: {msgs: 1}", "rate_limit: {msgs: 2}", ""};
    for (size_t i = 0; i < COUNT(limits); i++) {
        start(LISTEN LEAFS ACCOUNT("", "permissions: {publish: a}, rate_limit: {msgs: 1}"));
        struct guest *writer = join(0, GUEST_LEAF, "u", NULL);
        for (int n = 0; n < 50; n++)
            guest_publish(writer, "a", "", "x", 0);
        sim_server_run(server, SECOND);
        CU_ASSERT(sim_server_reload(server, token_format(LISTEN LEAFS ACCOUNT("", "%s"), limits[i])));
        CU_ASSERT(sim_client_closed(writer->client));
        CU_ASSERT_EQUAL(in_log("waited for the rate limit is discarded"), 1);
        end();
    }
}

static void test_an_mqtt_reconnect_passes_the_backlog(void)
{
    start(LISTEN MQTT ACCOUNT("jetstream: on", "rate_limit: {msgs: 1}"));
    struct guest *reader = join(0, GUEST_NATS, "admin", "a"), *writer = join(1, GUEST_MQTT, "u", NULL);
    for (int n = 0; n < 50; n++)
        guest_publish(writer, "a", "", "x", 0);
    sim_server_run(server, SECOND);
    join(1, GUEST_MQTT, "u", NULL);
    CU_ASSERT(messages_of(reader) == 50 && in_log("passed the rate limit early") == 1);
    end();
}

static void test_neither_unfinished_publishes_nor_unearned_acks_cheat_a_limit(void)
{
    start(LISTEN ACCOUNT("rate_limit {bytes: 1000, msgs: 10}", ""));
    struct guest *admin = join(0, GUEST_NATS, "admin", "$JS.ACK.>");
    sim_client_send(log_in("u"), "PUB a 1000000\r\n");
    sim_server_run(server, SECOND);
    for (int i = 0; i < 100; i++)
        guest_publish(admin, "$JS.ACK.S.c.1.1.1.1.1", "", "", 0);
    unsigned passed = messages_of(admin);
    CU_ASSERT(passed >= 15 && passed <= 21);
    end();
}

/* ---- logins ---- */

static void test_guesses_are_slowed_on_every_port(void)
{
#define GUESS(password) \
    "CONNECT {\"user\":\"u\",\"pass\":\"" password "\",\"name\":\"n\",\"cluster\":\"c\"}\r\nPING\r\n"
#define GET(credentials) "GET /varz HTTP/1.0\r\nAuthorization: Basic " credentials "\r\n\r\n"
    static const struct {
        uint16_t port;
        const char *wrong, *right, *welcome;
    } ports[] = {{4222, GUESS("x"), GUESS("p"), "PONG"},
                 {7422, GUESS("x"), "CONNECT {\"user\":\"u\",\"pass\":\"p\"}\r\nPING\r\n", "PONG"},
                 {6222, GUESS("x"), GUESS("p"), "PONG"},
                 {8222, GET("dTp4"), GET("dTpw"), "200 OK"}};
    for (size_t i = 0; i < COUNT(ports); i++) {
        unsigned guesses = 0;
        start(LISTEN LEAFS
              "http: \"10.0.0.1:8222\", http_user: u, http_password: p\ncluster { name: c, listen: "
              "\"10.0.0.1:6222\", authorization { user: u, password: p } }\n" ACCOUNT("", ""));
        for (; sched_now(sim_server_sched(server)) < 10 * SECOND && guesses < 100; guesses++) {
            struct sim_client *c = sim_peer_new(server, ports[i].port);
            sim_client_send(c, "%s", ports[i].wrong);
            CU_ASSERT(sim_client_closed(c));
        }
        CU_ASSERT(guesses < 2 * GUESSES_FREE + 5);
        struct sim_client *right = sim_peer_new(server, ports[i].port);
        sim_client_send(right, "%s", ports[i].right);
        CU_ASSERT(is_inside(log_in("admin"))); /* Another user overtakes it. */
        CU_ASSERT_PTR_NULL(strstr(sim_client_text(right), ports[i].welcome));
        sim_client_expect(right, ports[i].welcome);
        sim_client_send(sim_peer_new(server, ports[i].port), "%s", ports[i].wrong);
        sim_server_run(server, GUESS_DELAY_NS / 2); /* The server stops while it waits. */
        end();
    }
}

/* ---- operator mode ---- */

static void test_an_expiry_passes_the_backlog(void)
{
    start(operator_config(1, ""));
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "")));
    struct sim_client *reader = bearer(server, OWNER, 0, "");
    sim_client_send(reader, "SUB a 1\r\n");
    sim_client_sync(reader);
    struct sim_client *writer = bearer(server, OWNER, wall() + 5, "\"tags\":[\"rate_limit.msgs:10\"],");
    for (int i = 0; i < 500; i++)
        sim_client_send(writer, "PUB a 0\r\n\r\n");
    sim_client_expect(writer, "User Authentication Expired");
    CU_ASSERT_EQUAL(sim_client_count(reader, "MSG a"), 500);
    CU_ASSERT_EQUAL(in_log("passed the rate limit early"), 1);
    writer = bearer(server, OWNER, wall() + 100, "\"tags\":[\"rate_limit.msgs:10\"],");
    sim_client_send(writer, "PUB a 0\r\n\r\n"); /* It waits for the earlier ones, and passes on time. */
    sim_server_run(server, 110 * SECOND);
    CU_ASSERT(sim_client_closed(writer) && in_log("passed the rate limit early") == 1);
    end();
}

static bool is_stored(struct sim_client *importer)
{
    return strstr(request(importer, "O", "_INBOX.r", "", "x"), "\"seq\"") != NULL;
}

static void test_imports_follow_the_times_of_activations_and_accounts(void)
{
    const char *exports = "\"exports\":[{\"subject\":\"O\",\"type\":\"service\",\"token_req\":true}],";
    start(operator_config(1, JETSTREAM));
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, wall() + 30, exports)));
    request(bearer(server, OWNER, 0, ""), "$JS.API.STREAM.CREATE.O", "_INBOX.r", "",
            "{\"name\":\"O\",\"storage\":\"memory\"}");
    const char *token =
        token_sign(CODEC_NKEY_ACCOUNT, OWNER,
                   (struct jwt_head){.subject = slice_str(account_key(IMPORTER)), .not_before = wall() + 10},
                   "activation", "\"subject\":\"O\",\"kind\":\"service\",");
    CU_ASSERT(push(account_jwt(
        TRUSTED, IMPORTER, 0,
        token_format(
            "\"imports\":[{\"subject\":\"O\",\"type\":\"service\",\"account\":\"%s\",\"token\":\"%s\"}],",
            account_key(OWNER), token))));
    struct sim_client *importer = bearer(server, IMPORTER, 0, "");
    for (int phase = 0; phase < 3; phase++) {
        CU_ASSERT_EQUAL(is_stored(importer), phase == 1);
        sim_server_run(server, 15 * SECOND);
    }
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, exports)) && is_stored(importer));
    end();
}

static void test_an_untrusted_push_keeps_the_account(void)
{
    start(operator_config(1, ""));
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "")));
    CU_ASSERT_FALSE(push(account_jwt(UNTRUSTED, OWNER, 0, "")));
    sim_server_end(server, SIM_END_STOP);
    sim_server_again(server, operator_config(1, ""));
    CU_ASSERT(is_inside(bearer(server, OWNER, 0, "")));
    end();
}

static void test_an_expired_push_keeps_the_account(void)
{
    start(operator_config(1, ""));
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "")));
    CU_ASSERT_FALSE(push(account_jwt(TRUSTED, OWNER, wall() - 5, "")));
    sim_server_end(server, SIM_END_STOP);
    sim_server_again(server, operator_config(1, ""));
    CU_ASSERT(is_inside(bearer(server, OWNER, 0, "")));
    end();
}

static const char *system_request(const char *subject, const char *body)
{
    return request(bearer(server, SYSTEM, 0, ""), subject, "_INBOX.r", "", body);
}

static const char *pinning_config(uint8_t account)
{
    return operator_config(1, token_format(JETSTREAM "resolver_pinned_accounts: [%s]", account_key(account)));
}

enum account_change { RENEW, REVOKE, EXPIRE, DELETE, UNPIN, ACCOUNT_CHANGES };

/* Returns a time of issue after all earlier account JWTs, and before all later ones. */
static int64_t next_issue(void)
{
    char err[JWT_ERROR_MAX];
    struct jwt *t = jwt_read(slice_str(account_jwt(TRUSTED, OWNER, 0, "")), err);
    const int64_t issued = t->issued;
    jwt_unref(t);
    return issued;
}

static bool change_owner(enum account_change change)
{
    const int64_t issued = next_issue();
    const struct jwt_head self = {.subject = slice_str(token_key(CODEC_NKEY_OPERATOR, TRUSTED)),
                                  .issued = issued};
    if (change == UNPIN)
        return sim_server_reload(server, pinning_config(IMPORTER));
    if (change != DELETE)
        return push(account_jwt(TRUSTED, OWNER, change == EXPIRE ? wall() + 2 : 0,
                                change == REVOKE ? "\"revocations\":{\"*\":5}," : ""));
    const char *jwt = token_sign(CODEC_NKEY_OPERATOR, TRUSTED, self, "generic",
                                 token_format("\"accounts\":[\"%s\"],", account_key(OWNER)));
    return strstr(system_request("$SYS.REQ.CLAIMS.DELETE", jwt), "deleted 1 accounts") != NULL;
}

/* Shuts an account with a stream out in random ways, and lets it in again. An open connection shares the fate
 * of a new login. The server passes its second health probe, however far apart the probes are. */
static void test_an_account_comes_and_goes(void)
{
    struct rng rng = rng_make(1, 0);
    start(pinning_config(OWNER));
    for (unsigned step = 0; step < 30; step++) {
        enum account_change change = (enum account_change)rng_below(&rng, ACCOUNT_CHANGES);
        CU_ASSERT_FATAL(sim_server_reload(server, pinning_config(OWNER)) && change_owner(RENEW));
        struct sim_client *c = bearer(server, OWNER, 0, "");
        CU_ASSERT(strstr(request(c, "$JS.API.STREAM.CREATE.O", "_INBOX.r", "", "{\"name\":\"O\"}"),
                         "\"created\"") != NULL);
        CU_ASSERT_FATAL(change_owner(change));
        sim_server_run(server, 3 * SECOND);
        CU_ASSERT_EQUAL(is_inside(c), change == RENEW);
        if (rng_chance(&rng, 0.3)) {
            sim_server_end(server, SIM_END_STOP);
            sim_server_again(server, pinning_config(change == UNPIN ? IMPORTER : OWNER));
        }
        CU_ASSERT_EQUAL(is_inside(bearer(server, OWNER, 0, "")), change == RENEW);
        system_request("$SYS.REQ.SERVER.PING.HEALTHZ", "");
        sim_server_run(server, rng_between(&rng, 2 * SECOND, 60 * SECOND));
        CU_ASSERT(strstr(system_request("$SYS.REQ.SERVER.PING.HEALTHZ", ""), "\"status\":\"ok\"") != NULL);
    }
    end();
}

static void test_removing_the_last_tenant_is_not_silent(void)
{
#define WITH_SYSTEM(more) \
    LISTEN "system_account: S\naccounts { S { users: [{user: s, password: p}] }\n" more "}\n"
    start(WITH_SYSTEM("A { users: [{user: u, password: p}] }"));
    for (int i = 0; i < 2; i++) {
        CU_ASSERT(sim_server_reload(server, WITH_SYSTEM("")));
        CU_ASSERT(is_inside(connect_to(server, "\"name\":\"anonymous\"")));
        CU_ASSERT_EQUAL(in_log("any client may connect now"), 1);
    }
    end();
}

static void test_dropped_memory_streams_are_logged(void)
{
    start(LISTEN JETSTREAM ACCOUNT("jetstream: on", ""));
    struct sim_client *c = log_in("u");
    request(c, "$JS.API.STREAM.CREATE.O", "_INBOX.r", "", "{\"name\":\"O\",\"storage\":\"memory\"}");
    CU_ASSERT(is_stored(c) && sim_server_reload(server, LISTEN JETSTREAM "accounts { B {} }"));
    sim_server_run(server, SECOND);
    CU_ASSERT_EQUAL(in_log("Account 'A' has lost JetStream"), 1);
    end();
}

static void test_a_returning_server_learns_of_a_revocation(void)
{
#define CLUSTER(n) "cluster { name: c, listen: \"10.0.0." n ":6222\", routes: [\"nats://10.0.0.1:6222\"] }"
    start(operator_config(1, CLUSTER("1")));
    struct sim_server *other = sim_server_beside(server, 1, operator_config(2, CLUSTER("2")));
    sim_server_run(server, 2 * SECOND);
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "")) && is_inside(bearer(other, OWNER, 0, "")));
    sim_server_end(other, SIM_END_STOP);
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "\"revocations\":{\"*\":5},")));
    sim_server_again(other, operator_config(2, CLUSTER("2")));
    sim_server_run(server, SECOND);
    CU_ASSERT_FALSE(is_inside(bearer(other, OWNER, 0, "")));
    end();
}

static void test_a_server_that_can_miss_revocations_warns(void)
{
    const char *warning = "reaches no other full resolver";
    start(operator_config(1, ""));
    sim_server_run(server, 100 * SECOND);
    CU_ASSERT_EQUAL(in_log(warning), 0);
    end();
    start(operator_config(1, CLUSTER("1")));
    sim_server_run(server, 100 * SECOND);
    CU_ASSERT_EQUAL(in_log(warning), 1);
    struct sim_server *other = sim_server_beside(server, 1, operator_config(2, CLUSTER("2")));
    sim_server_run(server, 100 * SECOND);
    CU_ASSERT_EQUAL(in_log(warning), 1);
    sim_server_end(other, SIM_END_STOP);
    sim_server_run(server, 100 * SECOND);
    CU_ASSERT_EQUAL(in_log(warning), 2);
    end();
}

static void test_an_event_has_no_bearer_jwt(void)
{
    start(operator_config(1, ""));
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "")));
    struct sim_client *watcher = bearer(server, SYSTEM, 0, "");
    sim_client_send(watcher, "SUB $SYS.ACCOUNT.%s.CONNECT 1\r\n", account_key(OWNER));
    sim_client_sync(watcher);
    bearer(server, OWNER, 0, "");
    const char *event = sim_client_expect(watcher, "}}");
    CU_ASSERT(occurrences(event, "\"issuer_key\"") == 1 && occurrences(event, "\"jwt\"") == 0);
    end();
}

static void test_an_allocation_failure_is_no_wrong_login(void)
{
    start(operator_config(1, ""));
    CU_ASSERT(push(account_jwt(TRUSTED, OWNER, 0, "")) && is_inside(bearer(server, OWNER, 0, "")));
    bool failed = true;
    for (uint64_t n = 1; failed; n++) {
        struct sim_client *c = bearer(server, OWNER, 0, "\"sub\":{\"allow\":[\"a q\"]},");
        sim_alloc_fail(NULL, n);
        sim_server_run(server, SECOND / 100);
        failed = sim_alloc_has_failed();
        sim_alloc_fail(NULL, 0);
        CU_ASSERT_PTR_NULL(strstr(sim_client_text(c), "Violation"));
    }
    end();
}

struct search {
    struct disk *disk;
    const char *dir, *text;
    unsigned found;
};

static int search_entry(void *ctx, const char *name, bool is_dir)
{
    struct search *s = ctx;
    struct byte_buf b = {0};
    char path[DISK_PATH_MAX];
    CU_ASSERT(files_path(path, s->dir, name));
    struct search below = {s->disk, path, s->text, 0};
    CU_ASSERT(is_dir ? disk_list(s->disk, path, search_entry, &below) == 0
                     : files_read(s->disk, path, 1 << 28, &b) == STORE_OK);
    s->found += below.found + (b.len > 0 && memmem(b.ptr, b.len, s->text, strlen(s->text)) != NULL);
    buf_free(&b);
    return 0;
}

static unsigned count_files_with(struct sim_server *of, const char *text)
{
    struct search s = {sim_disk_base(sim_server_disk(of)), "/data", text, 0};
    CU_ASSERT_EQUAL(disk_list(s.disk, s.dir, search_entry, &s), 0);
    return s.found;
}

static unsigned count_confidential_files(struct sim_server *of)
{
    return count_files_with(of, "confidential");
}

/* Other messages arrive all the while. The disks are searched as soon as the reply is there. */
static void test_an_erased_message_leaves_the_journal_and_the_raft_log(void)
{
    static struct cluster_rig rig;
    for (unsigned replicas = 1; replicas <= 3; replicas += 2) {
        rig_open(&rig, 1, 3, "");
        CU_ASSERT(
            rig_await(&rig, 0, "$JS.API.STREAM.CREATE.S",
                      token_format("{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%u}", replicas),
                      "\"created\""));
        for (unsigned round = 0, seq = 1; round < 3; round++, seq++) {
            struct sim_client *c = connect_to(rig.servers[round], "\"name\":\"eraser\"");
            CU_ASSERT(rig_expect(&rig, 0, "s.a", "confidential", token_format("\"seq\":%u", seq)));
            rig_run(&rig, SECOND);
            const char *body = token_format("{\"seq\":%u}", seq);
            sim_client_send(c, "SUB r r\r\nPUB $JS.API.STREAM.MSG.DELETE.S r %zu\r\n%s\r\n", strlen(body),
                            body);
            for (unsigned turns = 0; strstr(sim_client_sync(c), "\"success\":true") == NULL; turns++, seq++) {
                CU_ASSERT_FATAL(turns < 1000);
                sim_client_send(c, "PUB s.a 6\r\npublic\r\n");
                rig_run(&rig, SECOND / 2000);
            }
            for (unsigned i = 0; i < 3; i++)
                CU_ASSERT_EQUAL(count_confidential_files(rig.servers[i]), 0);
            rig_run(&rig, SECOND);
        }
        rig_close(&rig);
    }
}

static void test_a_stopped_replica_does_not_prevent_an_erase(void)
{
    static struct cluster_rig rig;
    rig_open(&rig, 1, 3, "");
    CU_ASSERT(rig_create(&rig, 0, "\"num_replicas\":3"));
    CU_ASSERT(rig_expect(&rig, 0, "s.a", "confidential", "\"seq\":1"));
    const unsigned leader = 0, stopped = 1;
    rig_lead(&rig, leader);
    sim_server_end(rig.servers[stopped], SIM_END_KILL);
    CU_ASSERT(rig_expect(&rig, leader, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":1}", "\"success\":true"));
    CU_ASSERT_EQUAL(count_confidential_files(rig.servers[leader]), 0);
    rig_close(&rig);
}

/* The erased message is the stream's first, or lies between others. Before the replica returns, the other
 * servers keep running or are restarted. */
static void test_a_replica_that_returns_overwrites_what_was_erased(void)
{
    static struct cluster_rig rig;
    const unsigned leader = 0, stopped = 1;
    for (unsigned i = 0; i < 4; i++) {
        const unsigned erased = 1 + i % 2;
        rig_open(&rig, 1, 3, "");
        CU_ASSERT(rig_create(&rig, 0, "\"num_replicas\":3") && rig_lead(&rig, leader));
        for (unsigned seq = 1; seq <= 3; seq++)
            CU_ASSERT(rig_expect(&rig, 0, "s.a", seq == erased ? "confidential" : "public", "\"seq\":"));
        rig_run(&rig, SECOND);
        rig_kill(&rig, stopped);
        CU_ASSERT(rig_expect(&rig, leader, "$JS.API.STREAM.MSG.DELETE.S",
                             token_format("{\"seq\":%u}", erased), "\"success\":true"));
        CU_ASSERT(rig_expect(&rig, leader, "s.a", "public", "\"seq\":4"));
        for (unsigned k = 0; i >= 2 && k < 3; k += 2) {
            rig_stop(&rig, k);
            rig_start(&rig, k);
        }
        rig_run(&rig, 10 * SECOND);
        CU_ASSERT(count_confidential_files(rig.servers[stopped]) > 0);
        rig_start(&rig, stopped);
        CU_ASSERT(rig_await_copy(&rig, stopped, 3));
        rig_run(&rig, 5 * SECOND);
        CU_ASSERT_EQUAL(count_confidential_files(rig.servers[stopped]), 0);
        rig_close(&rig);
    }
}

static unsigned snapshot_bytes;

static int add_snapshot_size(void *dir, const char *name, bool is_dir)
{
    struct search below = *(struct search *)dir;
    struct disk_stat st;
    char path[DISK_PATH_MAX];
    CU_ASSERT(files_path(path, below.dir, name) && disk_stat(below.disk, path, &st) == 0);
    below.dir = path;
    if (!is_dir && strstr(path, "/snapshots/") != NULL && strstr(path, "_meta_") == NULL)
        snapshot_bytes += (unsigned)st.size;
    return is_dir ? disk_list(below.disk, path, add_snapshot_size, &below) : 0;
}

static void test_snapshots_forget_the_erases_that_all_replicas_have(void)
{
    enum { ERASES = 100 };
    static struct cluster_rig rig;
    unsigned sizes[2];
    for (unsigned erases = 0; erases < 2; erases++) {
        rig_open(&rig, 1, 3, "");
        CU_ASSERT(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, ERASES, 1, 20));
        for (unsigned seq = 1; seq <= ERASES; seq++)
            CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.MSG.DELETE.S",
                                 token_format("{\"seq\":%u,\"no_erase\":%s}", seq, erases ? "false" : "true"),
                                 "\"success\":true"));
        rig_run(&rig, SECOND);
        rig_stop(&rig, 0);
        snapshot_bytes = 0;
        struct search root = {.disk = sim_disk_base(sim_server_disk(rig.servers[0])), .dir = "/data"};
        CU_ASSERT_EQUAL(disk_list(root.disk, root.dir, add_snapshot_size, &root), 0);
        sizes[erases] = snapshot_bytes;
        rig_close(&rig);
    }
    CU_ASSERT(sizes[0] > 0 && sizes[1] < sizes[0] + ERASES);
}

/* The erased message is a rollup, and is the stream's last message or not. Its ID still counts. */
static void test_an_erase_leaves_no_id_and_no_subject(void)
{
    static struct cluster_rig rig;
    for (unsigned i = 0; i < 4; i++) {
        const bool is_last = i % 2 == 0;
        const unsigned count = i < 2 ? 1 : 3;
        rig_open(&rig, 1, count, "");
        CU_ASSERT(rig_create(&rig, 0, token_format("\"allow_rollup_hdrs\":true,\"num_replicas\":%u", count)));
        server = rig.servers[0];
        struct sim_client *c = rig_client(&rig, 0, false);
        request(c, "s.confidential", "_INBOX.r", "", "old");
        request(c, "s.confidential", "_INBOX.r", "Nats-Msg-Id: secret\r\nNats-Rollup: sub\r\n", "new");
        if (!is_last)
            request(c, "s.a", "_INBOX.r", "Nats-Msg-Id: other\r\n", "");
        CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":2}", "\"success\":true"));
        for (unsigned k = 0; k < count; k++) {
            CU_ASSERT_EQUAL(count_files_with(rig.servers[k], "secret"), 0);
            /* The block still has the record of the replaced message, which nobody has erased. */
            CU_ASSERT(count_confidential_files(rig.servers[k]) <= 1);
        }
        for (unsigned k = 0; k < count; k++) {
            rig_kill(&rig, k);
            rig_start(&rig, k);
        }
        CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"state\""));
        rig_run(&rig, 10 * SECOND);
        c = rig_client(&rig, 0, false);
        CU_ASSERT_EQUAL(
            occurrences(request(c, "s.a", "_INBOX.r", "Nats-Msg-Id: secret\r\n", ""), "duplicate"), 1);
        CU_ASSERT_EQUAL(
            occurrences(request(c, "s.a", "_INBOX.r", "Nats-Expected-Last-Msg-Id: wrong\r\n", ""), "10070"),
            1);
        CU_ASSERT_EQUAL(
            occurrences(request(c, "s.a", "_INBOX.r", "Nats-Expected-Last-Msg-Id: secret\r\n", ""), "10070"),
            !is_last);
        server = NULL;
        rig_close(&rig);
    }
}

/* A stop writes the subject to index.db and sched.db. */
static void test_an_erased_subject_leaves_the_indexes(void)
{
    static struct cluster_rig rig;
    rig_open(&rig, 1, 1, "");
    CU_ASSERT(rig_create(&rig, 0, "\"allow_msg_schedules\":true"));
    server = rig.servers[0];
    request(rig_client(&rig, 0, false), "s.confidential", "_INBOX.r",
            "Nats-Schedule: @every 1h\r\nNats-Schedule-Target: s.due\r\n", "");
    CU_ASSERT(rig_expect(&rig, 0, "s.a", "public", "\"seq\":2"));
    rig_stop(&rig, 0);
    rig_start(&rig, 0);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.MSG.DELETE.S", "{\"seq\":1}", "\"success\":true"));
    CU_ASSERT_EQUAL(count_confidential_files(rig.servers[0]), 0);
    server = NULL;
    rig_close(&rig);
}

/* Each server has its own key, and changes it between the first two restarts. */
static void test_an_encrypted_replica_has_no_plain_message_id(void)
{
    static const char *const keys[] = {"key: a%u", "key: b%u, prev_key: a%u", "key: b%u"};
    struct sim_server *s[3];
    for (unsigned run = 0; run < COUNT(keys); run++) {
        for (unsigned i = 0; i < 3; i++) {
            const char *config = token_format(
                "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\njetstream { store_dir: \"/data\", max_file: "
                "1G, %s }\n"
                "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.1:6222\", "
                "\"nats://10.0.0.2:6222\"] }\n",
                i + 1, i + 1, replaced(keys[run], "%u", token_format("%u", i)), i + 1);
            if (run > 0)
                sim_server_again(s[i], config);
            else if (i == 0)
                start(config);
            if (run == 0)
                s[i] = i == 0 ? server : sim_server_beside(server, 1, config);
        }
        sim_server_run(server, 20 * SECOND);
        struct sim_client *c = connect_to(server, "\"name\":\"publisher\"");
        request(c, "$JS.API.STREAM.CREATE.S", "_INBOX.r", "",
                "{\"name\":\"S\",\"num_replicas\":3,\"max_age\":3600000000000,\"duplicate_window\":"
                "3600000000000}");
        CU_ASSERT_EQUAL(
            occurrences(request(c, "S", "_INBOX.r", "Nats-Msg-Id: confidential\r\n", ""), "\"duplicate\""),
            run > 0);
        if (run == 0)
            request(c, "$JS.API.STREAM.PURGE.S", "_INBOX.r", "", "");
        for (unsigned i = 0; i < 3; i++) {
            sim_server_end(s[i], SIM_END_STOP);
            CU_ASSERT_EQUAL(count_confidential_files(s[i]), 0);
        }
    }
    end();
}

/* After the restart only the snapshots have the manifest. */
static void test_an_encrypted_replica_has_no_plain_manifest(void)
{
    static struct cluster_rig rig;
    rig_open(&rig, 1, 3, "tier { url: \"file:///tier\" }, key: k");
    CU_ASSERT(rig_create(&rig, 0,
                         "\"num_replicas\":3,\"metadata\":{\"midge.tier.local_bytes\":\"0\","
                         "\"midge.tier.upload_interval\":\"200ms\"}"));
    CU_ASSERT(rig_expect(&rig, 0, "s.confidential", "body", "\"seq\":1") &&
              rig_await(&rig, 0, "$JS.API.STREAM.INFO.S", "", "\"remote_messages\":1,"));
    rig_run(&rig, 5 * SECOND);
    for (unsigned i = 0; i < 3; i++) {
        rig_stop(&rig, i);
        CU_ASSERT_EQUAL(count_confidential_files(rig.servers[i]), 0);
        CU_ASSERT_EQUAL(
            disk_unlink(sim_disk_base(sim_server_disk(rig.servers[i])), RIG_STREAM_DIR "/tier.db"), 0);
    }
    for (unsigned i = 0; i < 3; i++)
        rig_start(&rig, i);
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.MSG.GET.S", "{\"seq\":1}", "s.confidential"));
    rig_close(&rig);
}

static void test_an_encrypted_stream_has_no_plain_index(void)
{
    static const char config[] =
        LISTEN "jetstream { store_dir: \"/data\", max_file: 1G, key: k }\n" ACCOUNT("jetstream: on", "");
    start(config);
    struct sim_client *c = log_in("u");
    request(c, "$JS.API.STREAM.CREATE.O", "_INBOX.r", "", "{\"name\":\"O\",\"subjects\":[\"confidential\"]}");
    request(c, "$JS.API.STREAM.CREATE.COPY", "_INBOX.r", "",
            "{\"name\":\"COPY\",\"sources\":[{\"name\":\"O\",\"filter_subject\":\"confidential\"}]}");
    request(c, "$JS.API.STREAM.CREATE.S", "_INBOX.r", "",
            "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"allow_msg_schedules\":true}");
    CU_ASSERT_EQUAL(occurrences(request(c, "s.confidential", "_INBOX.r",
                                        "Nats-Schedule: @every 1h\r\nNats-Schedule-Target: s.due\r\n", ""),
                                "\"seq\":1"),
                    1);
    request(c, "confidential", "_INBOX.r", "Nats-Msg-Id: confidential\r\n", "");
    for (int run = 0; run < 2; run++) {
        sim_server_end(server, SIM_END_STOP);
        CU_ASSERT_EQUAL(count_confidential_files(server), 0);
        sim_server_again(server, config);
        sim_server_run(server, 5 * SECOND);
        c = log_in("u");
        CU_ASSERT_EQUAL(
            occurrences(request(c, "confidential", "_INBOX.r", "Nats-Msg-Id: confidential\r\n", ""),
                        "\"duplicate\""),
            1);
        CU_ASSERT_EQUAL(
            occurrences(request(c, "$JS.API.STREAM.INFO.COPY", "_INBOX.r", "", ""), "\"messages\":1,"), 1);
    }
    CU_ASSERT_EQUAL(in_log("could not decrypt") + in_log("Error decoding"), 0);
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_the_example_sets_every_switch_and_gets_no_warning),
    UNIT_TEST(test_each_open_guard_gets_advice),
    UNIT_TEST(test_only_what_the_configuration_shows_to_be_open_is_a_warning),
    UNIT_TEST(test_each_listener_without_credentials_is_named),
    UNIT_TEST(test_wrong_hardening_keys_are_errors),
    UNIT_TEST(test_targets_keep_to_the_publish_list),
    UNIT_TEST(test_targets_follow_mappings_and_imports),
    UNIT_TEST(test_an_importer_chooses_no_response_topic),
    UNIT_TEST(test_only_a_load_balancer_names_the_address),
    UNIT_TEST(test_a_callout_user_can_be_made_to_need_permissions),
    UNIT_TEST(test_a_dead_letter_cannot_be_forged),
    UNIT_TEST(test_a_leaf_node_cannot_forge_a_dead_letter),
    UNIT_TEST(test_an_importer_cannot_forge_a_dead_letter),
    UNIT_TEST(test_an_exporter_cannot_forge_a_dead_letter),
    UNIT_TEST(test_a_site_redrives_only_the_dead_letters_that_it_has_signed),
    UNIT_TEST(test_deliveries_end_with_the_last_grant_of_an_account),
    UNIT_TEST(test_an_unlimited_consumer_keeps_to_the_limits),
    UNIT_TEST(test_the_limits_on_consumers_can_be_made_to_hold),
    UNIT_TEST(test_direct_consumers_give_way_in_a_full_clustered_stream),
    UNIT_TEST(test_a_former_leader_deletes_direct_consumers),
    UNIT_TEST(test_a_reload_withdraws_a_dead_letter_subject),
    UNIT_TEST(test_withheld_messages_are_counted_and_logged_once),
    UNIT_TEST(test_a_flood_is_summarized),
    UNIT_TEST(test_a_repeated_mistake_is_counted),
    UNIT_TEST(test_the_log_escapes_what_a_terminal_obeys),
    UNIT_TEST(test_a_resumed_session_keeps_to_max_subscriptions),
    UNIT_TEST(test_a_go_hub_gets_no_queue_interest_that_it_refuses),
    UNIT_TEST(test_the_last_sequence_leaves_the_servers_healthy),
    UNIT_TEST(test_a_stop_passes_the_backlog),
    UNIT_TEST(test_a_discarded_backlog_is_logged),
    UNIT_TEST(test_a_leaf_users_new_rights_discard_no_backlog_silently),
    UNIT_TEST(test_an_mqtt_reconnect_passes_the_backlog),
    UNIT_TEST(test_neither_unfinished_publishes_nor_unearned_acks_cheat_a_limit),
    UNIT_TEST(test_guesses_are_slowed_on_every_port),
    UNIT_TEST(test_an_expiry_passes_the_backlog),
    UNIT_TEST(test_imports_follow_the_times_of_activations_and_accounts),
    UNIT_TEST(test_an_untrusted_push_keeps_the_account),
    UNIT_TEST(test_an_expired_push_keeps_the_account),
    UNIT_TEST(test_an_account_comes_and_goes),
    UNIT_TEST(test_removing_the_last_tenant_is_not_silent),
    UNIT_TEST(test_dropped_memory_streams_are_logged),
    UNIT_TEST(test_a_returning_server_learns_of_a_revocation),
    UNIT_TEST(test_a_server_that_can_miss_revocations_warns),
    UNIT_TEST(test_an_event_has_no_bearer_jwt),
    UNIT_TEST(test_an_allocation_failure_is_no_wrong_login),
    UNIT_TEST(test_an_erased_message_leaves_the_journal_and_the_raft_log),
    UNIT_TEST(test_a_stopped_replica_does_not_prevent_an_erase),
    UNIT_TEST(test_a_replica_that_returns_overwrites_what_was_erased),
    UNIT_TEST(test_snapshots_forget_the_erases_that_all_replicas_have),
    UNIT_TEST(test_an_erase_leaves_no_id_and_no_subject),
    UNIT_TEST(test_an_erased_subject_leaves_the_indexes),
    UNIT_TEST(test_an_encrypted_replica_has_no_plain_message_id),
    UNIT_TEST(test_an_encrypted_replica_has_no_plain_manifest),
    UNIT_TEST(test_an_encrypted_stream_has_no_plain_index),
};
UNIT_MAIN("guards", tests)
