/* Bursts with the same receivers are delivered as trains (delivery/train.h), with the results of single
 * messages.
 */
#include "delivery/train.h"
#include "sim/sim_frame.h"
#include "sim/sim_server.h"
#include "unit.h"

#define SECOND INT64_C(1000000000)

enum { BURST = 300 };

static struct sim_server *server, *far_server;
static struct sim_client *publisher;
static size_t in_trains;

__typeof__(delivery_train_publish) __real_delivery_train_publish, __wrap_delivery_train_publish;
uint64_t __wrap_delivery_train_publish(struct delivery *d, struct origin *from, struct account *a,
                                       struct message_train train)
{
    in_trains += train.count;
    return __real_delivery_train_publish(d, from, a, train);
}

static void start(const char *more)
{
    char config[1280];
    snprintf(config, sizeof config, "host: \"10.0.0.1\"\n%s\n", more);
    server = sim_server_with_disk(1, 2, config);
    publisher = sim_client_new(server, true);
    in_trains = 0;
}

static struct sim_client *subscriber(const char *lines)
{
    struct sim_client *c = sim_client_new(server, true);
    sim_client_send(c, "%s", lines);
    sim_client_sync(c);
    return c;
}

/* Queues messages whose payloads count from 1. */
static void burst(const char *subject_and_reply)
{
    for (unsigned n = 1; n <= BURST; n++)
        sim_client_send(publisher, "PUB %s 3\r\n%03u\r\n", subject_and_reply, n);
}

/* Checks that the client's messages are in order, counts each in `seen`, and returns their number. */
static unsigned take_in_order(struct sim_client *c, unsigned seen[BURST + 1])
{
    struct sim_frame f;
    unsigned count = 0, last = 0;
    for (const char *text = sim_client_sync(c); sim_frame_next(&text, &f, NULL); count++) {
        unsigned n = (unsigned)strtoul(f.data, NULL, 10);
        CU_ASSERT_FATAL(n >= last && n <= BURST);
        seen[last = n]++;
    }
    return count;
}

static void each_subscriber_and_one_member_get_each_message(void)
{
    unsigned plain[BURST + 1] = {0}, queued[BURST + 1] = {0};
    start("");
    struct sim_client *all = subscriber("SUB > 1\r\n"), *limited = subscriber("SUB a 1\r\nUNSUB 1 70\r\n");
    struct sim_client *leaving = subscriber("SUB a q 1\r\nUNSUB 1 5\r\n");
    struct sim_client *first = subscriber("SUB a q 1\r\n"), *second = subscriber("SUB * q 1\r\n");
    burst("a");
    sim_client_sync(publisher);
    CU_ASSERT(in_trains > BURST / 2);
    CU_ASSERT_EQUAL(take_in_order(all, plain), BURST);
    CU_ASSERT_EQUAL(take_in_order(limited, plain), 70);
    CU_ASSERT_EQUAL(take_in_order(leaving, queued), 5);
    CU_ASSERT(take_in_order(first, queued) > BURST / 4 && take_in_order(second, queued) > BURST / 4);
    for (unsigned n = 1; n <= BURST; n++)
        CU_ASSERT(queued[n] == 1 && plain[n] == (n <= 70 ? 2 : 1));
    sim_server_free(server);
}

static void a_client_with_two_subscriptions_sees_the_order_of_publication(void)
{
    unsigned seen[BURST + 1] = {0};
    start("");
    struct sim_client *c = subscriber("SUB a 1\r\nSUB * q 2\r\n");
    burst("a");
    sim_client_sync(publisher);
    CU_ASSERT_EQUAL(take_in_order(c, seen), 2 * BURST);
    sim_server_free(server);
}

static void each_request_without_a_receiver_gets_its_status(void)
{
    start("");
    struct sim_client *c = subscriber("SUB a 1\r\nUNSUB 1 100\r\n");
    sim_client_send(publisher, "SUB inbox 1\r\n");
    burst("a inbox");
    CU_ASSERT_EQUAL(sim_client_count(publisher, "NATS/1.0 503"), BURST - 100);
    CU_ASSERT_EQUAL(sim_client_count(c, "MSG a 1 inbox 3\r\n"), 100);
    sim_server_free(server);
}

static void no_message_of_a_burst_passes_a_guard(void)
{
    start("max_payload: 3, no_auth_user: u, authorization { users: [{user: u, password: p,"
          " permissions: {publish: {deny: b}, subscribe: {deny: c}}}] }");
    struct sim_client *c = subscriber("SUB > 1\r\n");
    burst("b");
    burst("c");
    burst("a");
    burst("a $JS.ACK.S.c.1.1.1.1.0");
    CU_ASSERT_EQUAL(sim_client_count(publisher, "Permissions Violation"), 2 * BURST);
    burst("a");
    sim_client_send(publisher, "PUB a 4\r\nlong\r\n");
    sim_client_expect(publisher, "Maximum Payload Violation");
    CU_ASSERT_EQUAL(sim_client_count(c, "MSG "), 2 * BURST);
    sim_server_free(server);
}

static void a_pedantic_client_gets_an_error_for_each_invalid_subject(void)
{
    start("");
    struct sim_client *c = subscriber("SUB a.> 1\r\n");
    sim_client_send(publisher, "CONNECT {\"verbose\":false,\"pedantic\":true}\r\n");
    for (unsigned n = 1; n <= BURST; n++)
        sim_client_send(publisher, n % 30 == 0 ? "PUB a.*.%u 0\r\n\r\n" : "PUB a.b.%u 0\r\n\r\n", n);
    CU_ASSERT_EQUAL(sim_client_count(publisher, "Invalid Publish Subject"), BURST / 30);
    CU_ASSERT_EQUAL(sim_client_count(c, "MSG a.b."), BURST - BURST / 30);
    CU_ASSERT(in_trains > BURST / 2);
    sim_server_free(server);
}

static void a_weighted_mapping_decides_for_each_message(void)
{
    static const char *const configs[] = {
        "mappings { a: [{destination: b.0, weight: 50%}, {destination: c, weight: 50%}] }",
        "mappings { a: [{destination: b.0, weight: 50%}] }", "mappings { a: \"b.{{random(2)}}\" }"};
    for (size_t i = 0; i < sizeof configs / sizeof configs[0]; i++) {
        start(configs[i]);
        struct sim_client *c = subscriber("SUB b.0 1\r\n");
        burst("a");
        sim_client_sync(publisher);
        unsigned count = sim_client_count(c, "MSG ");
        CU_ASSERT(count > BURST / 3 && count < 2 * BURST / 3);
        CU_ASSERT_EQUAL(in_trains, 0);
        sim_server_free(server);
    }
}

/* Publishes a burst to a new stream, and checks that each message is acknowledged with its own sequence. */
static void burst_to_stream(const char *options)
{
    static const char config[] = "{\"name\":\"S\",\"subjects\":[\"a\"],\"storage\":\"memory\"}";
    unsigned seen[BURST + 1] = {0};
    char text[96];
    start(options);
    struct sim_client *c = subscriber("SUB a 1\r\n");
    sim_client_send(publisher, "SUB inbox.* 1\r\nPUB $JS.API.STREAM.CREATE.S inbox.0 %zu\r\n%s\r\n",
                    strlen(config), config);
    sim_client_expect(publisher, "did_create");
    for (unsigned n = 1; n <= BURST; n++)
        sim_client_send(publisher, "PUB a inbox.%u 3\r\n%03u\r\n", n, n);
    for (unsigned n = 1; n <= BURST; n++) {
        snprintf(text, sizeof text, "MSG inbox.%u 1 %d\r\n{\"stream\":\"S\",\"seq\":%u}", n,
                 22 + (n > 9) + (n > 99), n);
        sim_client_expect(publisher, text);
    }
    CU_ASSERT_EQUAL(take_in_order(c, seen), BURST);
    sim_server_free(server);
}

static void a_stream_takes_trains_unless_they_could_fill_its_queue(void)
{
    burst_to_stream("jetstream { store_dir: \"/store\" }");
    CU_ASSERT(in_trains > BURST / 2);
    burst_to_stream("jetstream { store_dir: \"/store\", max_buffered_msgs: 128 }");
    CU_ASSERT_EQUAL(in_trains, 0);
}

/* Message n goes to a.K.x, where K is n modulo 50. */
static void varied_burst(void)
{
    for (unsigned n = 1; n <= BURST; n++)
        sim_client_send(publisher, "PUB a.%u.x inbox 3\r\n%03u\r\n", n % 50, n);
}

static void a_train_ends_at_a_subject_with_other_receivers(void)
{
    unsigned all[BURST + 1] = {0}, some[BURST + 1] = {0};
    start("");
    struct sim_client *wide = subscriber("SUB a.*.x 1\r\n"), *narrow = subscriber("SUB a.30.x 1\r\n");
    varied_burst();
    sim_client_send(publisher, "PUB a.1.y 1\r\n1\r\n");
    sim_client_sync(publisher);
    CU_ASSERT(in_trains > BURST / 2);
    CU_ASSERT_EQUAL(take_in_order(wide, all), BURST);
    CU_ASSERT_EQUAL(take_in_order(narrow, some), BURST / 50);
    for (unsigned n = 1; n <= BURST; n++)
        CU_ASSERT(all[n] == 1 && some[n] == (n % 50 == 30));
    sim_server_free(server);
}

static void permissions_hold_for_each_subject_of_a_train(void)
{
    unsigned seen[BURST + 1] = {0};
    start("no_auth_user: u, authorization { users: [{user: u, password: p,"
          " permissions: {publish: {deny: \"a.20.x\"}, subscribe: {deny: \"a.40.x\"}}}] }");
    struct sim_client *plain = subscriber("SUB a.> 1\r\n"), *member = subscriber("SUB a.> q 1\r\n");
    sim_client_send(publisher, "SUB inbox 1\r\n");
    varied_burst();
    CU_ASSERT_EQUAL(sim_client_count(publisher, "503\r\nNats-Subject: a.40.x"), BURST / 50);
    CU_ASSERT(in_trains > BURST / 2);
    take_in_order(plain, seen);
    take_in_order(member, seen);
    for (unsigned n = 1; n <= BURST; n++)
        CU_ASSERT_EQUAL(seen[n], n % 50 == 20 || n % 50 == 40 ? 0 : 2);
    sim_server_free(server);
}

static void request(const char *call, const char *body, const char *expected)
{
    sim_client_send(publisher, "PUB $JS.API.%s inbox %zu\r\n%s\r\n", call, strlen(body), body);
    sim_client_expect(publisher, expected);
}

static void acks_reach_their_consumer_as_trains(void)
{
    start("jetstream { store_dir: \"/store\" }");
    sim_client_send(publisher, "SUB inbox 1\r\n");
    request("STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"a\"],\"storage\":\"memory\"}", "did_create");
    request("CONSUMER.CREATE.S.c",
            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\"}}",
            "num_pending");
    burst("a");
    request("CONSUMER.MSG.NEXT.S.c", "300", "\r\n300\r\n");
    in_trains = 0;
    for (unsigned n = 2; n <= BURST; n++)
        sim_client_send(publisher, "PUB $JS.ACK.S.c.1.%u.%u.1.0 %s 0\r\n\r\n", n, n,
                        n == BURST ? "inbox" : "");
    sim_client_expect(publisher, "MSG inbox 1 0\r\n");
    CU_ASSERT(in_trains > BURST / 2);
    request("CONSUMER.INFO.S.c", "", "\"num_ack_pending\":1,");
    sim_server_free(server);
}

static void mappings_apply_to_each_subject_of_a_train(void)
{
    start("mappings { \"a.20.x\": \"a.new.x\", m: \"a.new.x\", n: \"a.no\" }\nno_auth_user: u\n"
          "authorization { users: [{user: u, password: p, permissions: {publish: {deny: [m, \"a.no\"]}}}] }");
    struct sim_client *c = subscriber("SUB a.> 1\r\n");
    burst("m");
    varied_burst();
    burst("n");
    CU_ASSERT_EQUAL(sim_client_count(publisher, "Permissions Violation"), BURST);
    CU_ASSERT(in_trains > BURST);
    CU_ASSERT_EQUAL(sim_client_count(c, "MSG a.new.x "), BURST + BURST / 50);
    sim_server_free(server);
}

/* ---- headers ---- */

/* Every third message has no header, and every 50th has the `rare` one. */
static void burst_with_headers(const char *subject_and_reply, const char *rare)
{
    for (unsigned n = 1; n <= BURST; n++) {
        const char *header = n % 50 == 0 ? rare : "K: v";
        if (n % 3 == 0 && n % 50 != 0)
            sim_client_send(publisher, "PUB %s 3\r\n%03u\r\n", subject_and_reply, n);
        else
            sim_client_send(publisher, "HPUB %s %zu %zu\r\nNATS/1.0\r\n%s\r\n\r\n%03u\r\n", subject_and_reply,
                            strlen(header) + 14, strlen(header) + 17, header, n);
    }
}

/* Checks every byte of such a burst. `line` is what stands between the verb and the sizes. */
static void expect_burst(struct sim_client *c, const char *line, bool headers)
{
    char frame[96];
    for (unsigned n = 1; n <= BURST; n++) {
        if (headers && (n % 3 != 0 || n % 50 == 0))
            snprintf(frame, sizeof frame, "HMSG %s 18 21\r\nNATS/1.0\r\nK: v\r\n\r\n%03u\r\n", line, n);
        else
            snprintf(frame, sizeof frame, "MSG %s 3\r\n%03u\r\n", line, n);
        CU_ASSERT_STRING_EQUAL(sim_client_expect(c, frame), "");
    }
}

static void headers_reach_the_clients_that_take_them(void)
{
    start("");
    struct sim_client *with = subscriber("SUB a 1\r\n"), *without = sim_client_new(server, false);
    sim_client_send(without, "CONNECT {\"verbose\":false}\r\nSUB a 1\r\n");
    sim_client_sync(without);
    burst_with_headers("a inbox", "K: v");
    expect_burst(with, "a 1 inbox", true);
    expect_burst(without, "a 1 inbox", false);
    CU_ASSERT(in_trains > BURST / 2);
    sim_server_free(server);
}

static void headers_keep_their_effect_in_a_burst(void)
{
    start("jetstream { store_dir: \"/store\" }\nno_auth_user: u\n"
          "authorization { users: [{user: u, password: p, permissions: {publish: {deny: b}}}] }");
    burst_with_headers("a", "Midge-Dead-Letter-Subject: b");
    CU_ASSERT_EQUAL(sim_client_count(publisher, "Permissions Violation"), BURST / 50);
    sim_client_send(publisher, "SUB inbox 1\r\n");
    request("STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"a\"]}", "did_create");
    burst_with_headers("a inbox", "Nats-Msg-Id: 1");
    sim_server_run(server, SECOND);
    CU_ASSERT_EQUAL(sim_client_count(publisher, "duplicate"), BURST / 50 - 1);
    CU_ASSERT(in_trains > BURST);
    sim_server_free(server);
}

/* ---- between servers ---- */

static void acks_with_a_long_domain_reach_their_consumer(void)
{
    char config[1200], subjects[BURST][400];
    snprintf(config, sizeof config,
             "jetstream { store_dir: \"/store\", domain: d%0999d }\nfeature_flags { js_ack_fc_v2: true }", 0);
    start(config);
    sim_client_send(publisher, "SUB inbox 1\r\n");
    request("STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"a\"],\"storage\":\"memory\"}", "did_create");
    request("CONSUMER.CREATE.S.c",
            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\"}}",
            "num_pending");
    burst("a");
    request("CONSUMER.MSG.NEXT.S.c", "300", "MSG a 1 ");
    for (unsigned n = 0; n < BURST; n++) {
        if (n > 0)
            sim_client_expect(publisher, "MSG a 1 ");
        CU_ASSERT_FATAL(sscanf(sim_client_expect(publisher, "\r\n"), "%399s", subjects[n]) == 1);
    }
    for (unsigned n = 1; n < BURST; n++)
        sim_client_send(publisher, "PUB %s %s 0\r\n\r\n", subjects[n], n == BURST - 1 ? "inbox" : "");
    sim_client_expect(publisher, "MSG inbox 1 0\r\n");
    request("CONSUMER.INFO.S.c", "", "\"num_ack_pending\":1,");
    sim_server_free(server);
}

/* Makes the stream S, in which the subject k.N has the message N. */
static void start_with_keys(const char *more)
{
    char config[256];
    snprintf(config, sizeof config, "jetstream { store_dir: \"/store\" }\n%s", more);
    start(config);
    sim_client_send(publisher, "SUB inbox 1\r\n");
    request("STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"k.*\"],\"allow_direct\":true}", "did_create");
    for (unsigned n = 1; n <= BURST; n++)
        sim_client_send(publisher, "PUB k.%u %s 3\r\n%03u\r\n", n, n == BURST ? "inbox" : "", n);
    sim_client_expect(publisher, "\"seq\":300}");
    in_trains = 0;
}

static void ask_for_keys(const char *prefix)
{
    for (unsigned n = 1; n <= BURST; n++)
        sim_client_send(publisher, "PUB $JS.API.%s.k.%u values 0\r\n\r\n", prefix, n);
}

static void direct_gets_reach_their_stream_as_trains(void)
{
    unsigned seen[BURST + 1] = {0};
    start_with_keys("no_auth_user: u, authorization { users: [{user: u, password: p,"
                    " permissions: {publish: {deny: \"$JS.API.DIRECT.GET.S.k.100\"}}}] }");
    struct sim_client *reader = subscriber("SUB values 1\r\n");
    ask_for_keys("DIRECT.GET.S");
    CU_ASSERT_EQUAL(sim_client_count(publisher, "Permissions Violation"), 1);
    CU_ASSERT(in_trains > BURST / 2);
    sim_server_run(server, SECOND);
    take_in_order(reader, seen);
    for (unsigned n = 1; n <= BURST; n++)
        CU_ASSERT_EQUAL(seen[n], n != 100);
    sim_server_free(server);
}

/* The API's subscription matches all these subjects, but it takes only its own requests. */
static void the_api_decides_for_each_request_of_a_train(void)
{
    start_with_keys("");
    sim_client_send(publisher, "SUB values 2\r\n");
    ask_for_keys("DIRECT.GET.MISSING");
    CU_ASSERT_EQUAL(sim_client_count(publisher, "NATS/1.0 503"), BURST);
    CU_ASSERT(in_trains > BURST / 2);
    in_trains = 0;
    ask_for_keys("API.DIRECT.GET.S"); /* The screen takes this for a direct get in the domain "API". */
    CU_ASSERT_EQUAL(sim_client_count(publisher, "NATS/1.0 503"), 0);
    CU_ASSERT(in_trains > BURST / 2);
    ask_for_keys("DIRECT.GET.MISSING");
    request("STREAM.INFO.S", "", "\"messages\":300,");
    sim_server_free(server);
}

enum link_type { ROUTE, GATEWAY, LEAF, LINK_TYPES };

/* Starts two servers, with more lines for the block of each. Returns a client of the second, whose
 * subscriptions have reached the first. */
static struct sim_client *remote_subscriber(enum link_type type, const char *near, const char *far,
                                            const char *lines)
{
    static const char *const blocks[LINK_TYPES][2] = {
        {"cluster { name: c, listen: \"10.0.0.1:6222\"",
         "cluster { name: c, listen: \"10.0.0.2:6222\", routes: [\"nats://10.0.0.1:6222\"]"},
        {"gateway { name: a, listen: \"10.0.0.1:6222\"",
         "gateway { name: b, listen: \"10.0.0.2:6222\", gateways: [{name: a, url: "
         "\"nats://10.0.0.1:6222\"}]"},
        {"leafnodes { listen: \"10.0.0.1:6222\"", "leafnodes { remotes: [{url: \"nats://10.0.0.1:6222\"}]"}};
    char config[400];
    snprintf(config, sizeof config, "%s\n%s }", blocks[type][0], near);
    start(config);
    snprintf(config, sizeof config, "host: \"10.0.0.2\"\n%s\n%s }", blocks[type][1], far);
    far_server = sim_server_beside(server, 2, config);
    struct sim_client *c = sim_client_new(far_server, true);
    sim_client_send(c, "%s", lines);
    sim_server_run(server, 5 * SECOND);
    sim_client_sync(c);
    return c;
}

static void cross_the_link(void)
{
    sim_client_sync(publisher);
    sim_server_run(server, SECOND);
}

static void a_payload_never_crosses_a_link_without_its_line(void)
{
    for (enum link_type type = 0; type < LINK_TYPES; type++) {
        struct sim_client *c = remote_subscriber(type, "", "", "SUB a.* 1\r\n");
        burst("a.x\ry");
        burst("a.x in\rbox");
        burst("a.x");
        cross_the_link();
        CU_ASSERT_EQUAL(sim_client_count(c, "MSG "), BURST);
        sim_server_free(server);
    }
}

static void trains_cross_each_kind_of_link(void)
{
    for (enum link_type type = 0; type < LINK_TYPES; type++) {
        struct sim_client *c = remote_subscriber(type, "", "", "SUB a 1\r\n");
        burst_with_headers("a", "K: v");
        burst_with_headers("a inbox", "K: v");
        expect_burst(c, "a 1", true);
        expect_burst(c, "a 1 inbox", true);
        CU_ASSERT(in_trains > 2 * BURST);
        sim_client_send(publisher, "SUB traces 1\r\n");
        cross_the_link();
        burst_with_headers("a", "Nats-Trace-Dest: traces");
        sim_server_run(server, SECOND);
        CU_ASSERT_EQUAL(sim_client_count(publisher, "MSG traces "), 2 * BURST / 50);
        sim_server_free(server);
    }
}

static void a_group_on_two_servers_gets_each_message_once(void)
{
    for (enum link_type type = 0; type < LINK_TYPES; type++) {
        struct sim_client *far = remote_subscriber(type, "", "", "SUB a q 1\r\n");
        struct sim_client *plain = sim_client_new(far_server, true), *near = subscriber("SUB a q 1\r\n");
        sim_client_send(plain, "SUB a 1\r\n");
        cross_the_link();
        burst("a");
        cross_the_link();
        CU_ASSERT_EQUAL(sim_client_count(plain, "MSG "), BURST);
        CU_ASSERT_EQUAL(sim_client_count(near, "MSG ") + sim_client_count(far, "MSG "), BURST);
        sim_server_free(server);
    }
}

static void the_permissions_of_a_route_hold_for_each_subject(void)
{
    for (int far = 0; far < 2; far++) {
        struct sim_client *c =
            remote_subscriber(ROUTE, far ? "" : "permissions { export { deny: \"a.20.x\" } }",
                              far ? "permissions { import { deny: \"a.20.x\" } }" : "", "SUB a.> 1\r\n");
        varied_burst();
        cross_the_link();
        CU_ASSERT_EQUAL(sim_client_count(c, "MSG "), BURST - BURST / 50);
        sim_server_free(server);
    }
}

static void a_train_from_a_route_stays_in_its_account(void)
{
    start("cluster { name: c, listen: \"10.0.0.1:6222\", pool_size: -1 }\nno_auth_user: u\n"
          "accounts { A { users: [{user: u, password: p}] }, B {} }");
    struct sim_client *c = subscriber("SUB a 1\r\n"), *peer = sim_peer_new(server, 6222);
    sim_client_send(peer,
                    "CONNECT {\"name\":\"P\",\"cluster\":\"c\"}\r\n"
                    "INFO {\"server_id\":\"P\",\"server_name\":\"P\",\"cluster\":\"c\",\"proto\":1}\r\n");
    for (unsigned n = 1; n <= BURST; n++)
        sim_client_send(peer, "RMSG %s a 3\r\n%03u\r\n", n % 50 == 0 ? "B" : "A", n);
    sim_client_sync(peer);
    CU_ASSERT(in_trains > BURST / 2);
    CU_ASSERT_EQUAL(sim_client_count(c, "MSG "), BURST - BURST / 50);
    sim_server_free(server);
}

/* Starts a hub, and returns a scripted leaf node that has subscribed to a.> and ignores its permissions. */
static struct sim_client *scripted_leaf(const char *account)
{
    char config[400];
    snprintf(config, sizeof config,
             "leafnodes { listen: \"10.0.0.1:7422\", compression: off }\nno_auth_user: u\n"
             "accounts { A { %s\nusers: [{user: u, password: p}, {user: l, password: p,"
             " permissions: {publish: {deny: \"a.denied.x\"}, subscribe: {deny: \"a.40.x\"}}}] } }",
             account);
    start(config);
    struct sim_client *leaf = sim_peer_new(server, 7422);
    sim_client_send(leaf,
                    "CONNECT {\"name\":\"L\",\"user\":\"l\",\"pass\":\"p\",\"headers\":true}\r\nLS+ a.>\r\n");
    sim_client_sync(leaf);
    return leaf;
}

static void a_leaf_node_gets_only_the_allowed_subjects_of_a_train(void)
{
    struct sim_client *leaf = scripted_leaf("");
    for (unsigned n = 1; n <= BURST; n++)
        sim_client_send(publisher, "PUB a.%u.x 3\r\n%03u\r\n", n % 50, n);
    sim_client_sync(publisher);
    CU_ASSERT(in_trains > BURST / 2);
    CU_ASSERT_EQUAL(sim_client_count(leaf, "LMSG a."), BURST - BURST / 50);
    sim_server_free(server);
}

static void a_train_from_a_leaf_node_passes_no_mapping_or_guard(void)
{
    static const char *const refused[] = {"a.denied.x 3\r\nbad", "a.1.x 4\r\nlong"};
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        struct sim_client *leaf = scripted_leaf("mappings { \"a.20.x\": b }, limits { max_payload: 3 }");
        struct sim_client *c = subscriber("SUB a.> 1\r\n"), *mapped = subscriber("SUB b 1\r\n");
        for (unsigned n = 1; n <= BURST; n++)
            sim_client_send(leaf, "LMSG a.%u.x 3\r\n%03u\r\n", n % 50, n);
        sim_client_send(leaf, "LMSG %s\r\n", refused[i]);
        cross_the_link();
        CU_ASSERT(in_trains > BURST / 2);
        CU_ASSERT_EQUAL(sim_client_count(c, "MSG "), BURST - BURST / 50);
        CU_ASSERT_EQUAL(sim_client_count(mapped, "MSG "), BURST / 50);
        CU_ASSERT_PTR_NULL(strstr(sim_client_text(leaf), "LMSG"));
        sim_server_free(server);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_leaf_node_gets_only_the_allowed_subjects_of_a_train),
    UNIT_TEST(a_train_from_a_leaf_node_passes_no_mapping_or_guard),
    UNIT_TEST(mappings_apply_to_each_subject_of_a_train),
    UNIT_TEST(headers_reach_the_clients_that_take_them),
    UNIT_TEST(headers_keep_their_effect_in_a_burst),
    UNIT_TEST(trains_cross_each_kind_of_link),
    UNIT_TEST(a_group_on_two_servers_gets_each_message_once),
    UNIT_TEST(the_permissions_of_a_route_hold_for_each_subject),
    UNIT_TEST(a_train_from_a_route_stays_in_its_account),
    UNIT_TEST(a_payload_never_crosses_a_link_without_its_line),
    UNIT_TEST(each_subscriber_and_one_member_get_each_message),
    UNIT_TEST(a_client_with_two_subscriptions_sees_the_order_of_publication),
    UNIT_TEST(each_request_without_a_receiver_gets_its_status),
    UNIT_TEST(no_message_of_a_burst_passes_a_guard),
    UNIT_TEST(a_stream_takes_trains_unless_they_could_fill_its_queue),
    UNIT_TEST(a_train_ends_at_a_subject_with_other_receivers),
    UNIT_TEST(permissions_hold_for_each_subject_of_a_train),
    UNIT_TEST(acks_reach_their_consumer_as_trains),
    UNIT_TEST(acks_with_a_long_domain_reach_their_consumer),
    UNIT_TEST(direct_gets_reach_their_stream_as_trains),
    UNIT_TEST(the_api_decides_for_each_request_of_a_train),
    UNIT_TEST(a_pedantic_client_gets_an_error_for_each_invalid_subject),
    UNIT_TEST(a_weighted_mapping_decides_for_each_message),
};
UNIT_MAIN("trains of messages", tests)
