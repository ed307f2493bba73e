/* No prefix exempts a message from permissions. Each row of a table is a short exchange with a scripted peer
 * on a new connection, and is played behind every form of gateway prefix. docs/internals/prefixes.md names
 * the checks.
 * covers: FB-215 */
#include "fabric/leaf/leaf_open_replies_private.h"
#include "sim/sim_bytes.h"
#include "sim/sim_server.h"
#include "unit.h"

#define SECOND   INT64_C(1000000000)
#define COUNT(a) (sizeof(a) / sizeof((a)[0]))

#define REPLY     "_R_.AAAAAA.first1"
#define REPLY_2   "_R_.AAAAAA.second"
#define ACK       "$JS.ACK.S.C.1.1.1.0.0"
#define ACK_2     "$JS.ACK.S.C.1.2.2.0.0"
#define GATEWAY   "_GR_.cccccc.ssssss."
#define SESSION   "$MQTT.sess.abc"
#define GET       "$JS.hub.API.DIRECT.GET.S."
#define ONE_LEVEL "[\"site.*\", \"" GET "*\"]"
#define SITE_ONLY "{allow: [\"site.>\"]}"

static const char *const prefixes[] = {"", GATEWAY, "$GR.cccc.", GATEWAY GATEWAY, GATEWAY "$GR.cccc."};

/* Clients may not use the servers' subjects, so this side's messages come from an unrestricted leaf node. */
static const char hub_config[] =
    "listen: \"10.0.0.1:4222\"\nleafnodes { listen: \"10.0.0.1:7422\", compression: off }\n"
    "system_account: SYS\naccounts { SYS { users: [{user: sys, password: p}] }, A { users: [\n"
    "{user: open, password: p}\n"
    "{user: allow, password: p, permissions: {publish: " SITE_ONLY ", subscribe: " SITE_ONLY "}}\n"
    "{user: deny, password: p, permissions: {publish: {deny: \"admin.>\"}, subscribe: {deny: \"admin.>\"}}}\n"
    "{user: talks, password: p, permissions: {publish: [\"site.>\", \"_R_.>\"], subscribe: " SITE_ONLY "}}\n"
    "{user: responds, password: p, permissions: {publish: " SITE_ONLY ", allow_responses: true}}\n"
    "{user: js, password: p, permissions: {publish: \"$JS.hub.API.>\", subscribe: " SITE_ONLY "}}\n"
    "{user: store, password: p, permissions: {publish: " SITE_ONLY ", subscribe: \"$JS.site.API.>\"}}\n"
    "{user: mqtt, password: p, permissions: {publish: \"$MQTT.>\", subscribe: \"$MQTT.>\"}}\n"
    "{user: star, password: p, permissions: {publish: " ONE_LEVEL ", subscribe: " ONE_LEVEL "}}\n"
    "{user: mute, password: p, permissions: {publish: {deny: \">\"}}}\n"
    "{user: deaf, password: p, permissions: {subscribe: {deny: \"_R_.>\"}}}\n"
    "]}}\n";

enum direction { NONE, FROM_PEER, TO_PEER };

struct row {
    const char *user;
    enum direction before; /* an allowed message that crosses first ... */
    enum direction direction;
    const char *reply; /* ... with this reply subject */
    const char *subject, *payload;
    bool passes;
};

static const struct row rows[] = {
    /* The lists decide about the subject behind a prefix. */
    {"allow", NONE, FROM_PEER, "", "site.a", "x", true},
    {"allow", NONE, TO_PEER, "", "site.a", "x", true},
    {"allow", NONE, FROM_PEER, "", "admin.a", "x", false},
    {"allow", NONE, TO_PEER, "", "admin.a", "x", false},
    {"deny", NONE, FROM_PEER, "", "admin.a", "x", false},
    {"deny", NONE, TO_PEER, "", "admin.a", "x", false},
    {"deny", NONE, FROM_PEER, "", REPLY, "x", true},
    {"deny", NONE, TO_PEER, "", REPLY, "x", true},
    {"deny", NONE, FROM_PEER, "", ACK, "+NXT", true},
    /* A wildcard reaches only what the lists allow. */
    {"star", NONE, TO_PEER, "", "site.a.b", "x", false},
    {"star", NONE, FROM_PEER, "", GET "*", "", true},
    {"star", NONE, TO_PEER, "", GET "*", "", true},
    {"star", NONE, FROM_PEER, "", GET ">", "", false},
    {"star", NONE, TO_PEER, "", GET ">", "", false},
    /* The servers' own subjects are not exempt. */
    {"allow", NONE, FROM_PEER, "", REPLY, "x", false},
    {"allow", NONE, TO_PEER, "", REPLY, "x", false},
    {"allow", NONE, FROM_PEER, "", ACK, "+ACK", false},
    {"allow", NONE, TO_PEER, "", ACK, "+ACK", false},
    {"allow", NONE, FROM_PEER, "", "$JS.FC.S.C.x", "x", false},
    {"allow", NONE, TO_PEER, "", "$JS.FC.S.C.x", "x", false},
    {"allow", NONE, FROM_PEER, "", "$LDS.x", "x", false},
    {"allow", NONE, TO_PEER, "", "$LDS.x", "x", false},
    {"allow", NONE, FROM_PEER, "", "_GR_.x", "x", false},
    {"allow", NONE, TO_PEER, "", "_GR_.x", "x", false},
    {"allow", NONE, FROM_PEER, "", "$GR.x", "x", false},
    {"allow", NONE, TO_PEER, "", "$GR.x", "x", false},
    /* A request to the peer lets it reply. The peer's own request opens nothing. */
    {"allow", TO_PEER, FROM_PEER, REPLY, REPLY, "x", true},
    {"allow", TO_PEER, FROM_PEER, REPLY, REPLY_2, "x", false},
    {"allow", TO_PEER, TO_PEER, REPLY, REPLY, "x", false},
    {"allow", FROM_PEER, TO_PEER, REPLY, REPLY, "x", false},
    {"allow", FROM_PEER, TO_PEER, REPLY, REPLY_2, "x", false},
    {"allow", FROM_PEER, FROM_PEER, REPLY, REPLY, "x", false},
    {"allow", TO_PEER, FROM_PEER, "in", "in", "x", false},
    {"allow", FROM_PEER, TO_PEER, "in", "in", "x", false},
    {"responds", TO_PEER, FROM_PEER, "in", "in", "x", true},
    {"responds", TO_PEER, FROM_PEER, "in", "admin.a", "x", false},
    /* A delivery lets the peer settle that message alone. */
    {"allow", TO_PEER, FROM_PEER, ACK "@jobs", ACK, "+ACK", true},
    {"allow", TO_PEER, FROM_PEER, ACK "@jobs", ACK, "+NXT", false},
    {"allow", TO_PEER, FROM_PEER, ACK "@jobs", ACK_2, "+ACK", false},
    {"allow", FROM_PEER, FROM_PEER, ACK "@jobs", ACK, "+ACK", false},
    {"allow", FROM_PEER, TO_PEER, ACK "@jobs", ACK, "+ACK", false},
    /* No grant overrides a deny entry. */
    {"mute", TO_PEER, FROM_PEER, REPLY, REPLY, "x", false},
    {"mute", TO_PEER, FROM_PEER, ACK "@jobs", ACK, "+ACK", false},
    {"deaf", FROM_PEER, TO_PEER, REPLY, REPLY, "x", false},
    /* MQTT's messages are checked by their topic, and its sessions need a right to their stream. */
    {"allow", NONE, FROM_PEER, "", "$MQTT.msgs.site.a", "x", true},
    {"allow", NONE, TO_PEER, "", "$MQTT.msgs.site.a", "x", true},
    {"js", NONE, FROM_PEER, "", "$MQTT.msgs.admin.a", "x", false},
    {"js", NONE, TO_PEER, "", "$MQTT.rmsgs.admin.a", "x", false},
    {"allow", NONE, FROM_PEER, "", SESSION, "x", false},
    {"allow", NONE, TO_PEER, "", SESSION, "x", false},
    {"js", NONE, FROM_PEER, "", SESSION, "x", true},
    {"js", NONE, TO_PEER, "", "$MQTT.JSA.a.SP.b", "x", true},
    {"store", NONE, TO_PEER, "", SESSION, "x", true},
    {"mqtt", NONE, FROM_PEER, "", SESSION, "x", true},
    {"mqtt", NONE, TO_PEER, "", SESSION, "x", true},
};

static struct sim_client *join_from(struct sim_server *hub, const char *user, const char *domain)
{
    static unsigned id;
    struct sim_client *leaf = sim_peer_new(hub, 7422);
    sim_client_expect(leaf, "\r\n");
    id++;
    sim_client_send(leaf,
                    "CONNECT {\"user\":\"%s\",\"pass\":\"p\",\"name\":\"l%u\",\"cluster\":\"l%u\","
                    "\"domain\":\"%s\",\"headers\":true}\r\n",
                    user, id, id, domain);
    sim_client_expect(leaf, "LS+ $LDS.");
    sim_client_send(leaf, "LS+ >\r\n");
    sim_client_sync(leaf);
    return leaf;
}

static struct sim_client *join(struct sim_server *hub, const char *user)
{
    return join_from(hub, user, "");
}

/* Sends a message and returns whether it arrives. A violation may close the sender. */
static bool crosses(struct sim_client *from, struct sim_client *to, const char *prefix, const char *subject,
                    const char *reply, const char *payload)
{
    const char *text;
    char line[200];
    sim_client_send(from, "LMSG %s%s %s %zu\r\n%s\r\n", prefix, subject, reply, strlen(payload), payload);
    sim_client_settle(from, &text);
    snprintf(line, sizeof line, "MSG %s%s ", prefix, subject);
    return strstr(sim_client_sync(to), line) != NULL;
}

static void play(struct sim_server *hub, const struct row *r, const char *prefix)
{
    char reply[200];
    struct sim_client *peer = join(hub, r->user), *own = join(hub, "open");
    /* An ack subject gets one prefix at most: only then is its suffix recognised. */
    bool plain = strchr(r->reply, '@') != NULL && strcmp(prefix, GATEWAY) != 0;
    snprintf(reply, sizeof reply, "%s%s", plain ? "" : prefix, r->reply);
    if (r->before != NONE)
        CU_ASSERT_TRUE(r->before == FROM_PEER ? crosses(peer, own, "", "site.q", reply, "?")
                                              : crosses(own, peer, "", "site.q", reply, "?"));
    bool passed = r->direction == FROM_PEER ? crosses(peer, own, prefix, r->subject, "", r->payload)
                                            : crosses(own, peer, prefix, r->subject, "", r->payload);
    if (passed != r->passes)
        fprintf(stderr, "row %td: %s%s %s\n", r - rows, prefix, r->subject,
                passed ? "passed" : "was dropped");
    CU_ASSERT_EQUAL(passed, r->passes);
    sim_client_close(peer);
    sim_client_close(own);
}

static void test_every_row_behind_every_prefix(void)
{
    for (size_t k = 0; k < COUNT(prefixes); k++) {
        for (size_t i = 0; i < COUNT(rows); i++) {
            struct sim_server *hub = sim_server_new(1 + i, 1 + k % 2, hub_config);
            play(hub, &rows[i], prefixes[k]);
            sim_server_free(hub);
        }
    }
}

static void test_a_responder_cannot_claim_the_reply_subject(void)
{
    struct sim_server *hub = sim_server_new(1, 2, hub_config);
    struct sim_client *peer = join(hub, "talks"), *own = join(hub, "open");
    CU_ASSERT_TRUE(crosses(own, peer, "", "site.q", REPLY, "?"));
    CU_ASSERT_TRUE(crosses(peer, own, "", "site.q", REPLY, "?"));
    CU_ASSERT_FALSE(crosses(own, peer, "", REPLY, "", "secret"));
    sim_server_free(hub);
}

static void test_a_refused_reply_keeps_the_connection_and_opens_nothing(void)
{
    static const char *const subjects[] = {REPLY_2, ACK, "$LDS.x", (GATEWAY "admin.a")};
    struct sim_server *hub = sim_server_new(1, 2, hub_config);
    struct sim_client *peer = join(hub, "allow"), *own = join(hub, "open");
    for (size_t i = 0; i < COUNT(subjects); i++)
        CU_ASSERT_FALSE(crosses(peer, own, "", subjects[i], REPLY, "x"));
    CU_ASSERT_FALSE_FATAL(sim_client_closed(peer));
    CU_ASSERT_FALSE(crosses(own, peer, "", REPLY, "", "x"));
    sim_server_free(hub);
}

static void test_a_trace_destination_is_checked_like_a_subject(void)
{
    static const char *const destinations[] = {"site.t", REPLY, ACK, "$LDS.x", SESSION};
    struct sim_server *hub = sim_server_new(1, 2, hub_config);
    struct sim_client *peer = join(hub, "allow"), *own = join(hub, "open");
    for (size_t i = 0; i < COUNT(destinations); i++) {
        char hdr[100];
        int n = snprintf(hdr, sizeof hdr, "NATS/1.0\r\nNats-Trace-Dest: %s\r\n\r\n", destinations[i]);
        sim_client_send(peer, "HMSG site.a %d %d\r\n%s\r\n", n, n, hdr);
        sim_server_run(hub, SECOND);
        snprintf(hdr, sizeof hdr, "MSG %s ", destinations[i]);
        CU_ASSERT_EQUAL(strstr(sim_client_sync(own), hdr) != NULL, i == 0);
    }
    sim_server_free(hub);
}

/* test_indirect_access has the peer that itself has such a link. */
static void test_the_system_link_of_another_peer_opens_no_mqtt_session(void)
{
    struct sim_server *hub = sim_server_new(1, 2, hub_config);
    struct sim_client *peer = join(hub, "allow"), *own = join(hub, "open");
    CU_ASSERT_FALSE(crosses(peer, own, "", SESSION, "", "x"));
    join(hub, "sys");
    CU_ASSERT_FALSE(crosses(peer, own, "", SESSION, "", "x"));
    CU_ASSERT_FALSE(crosses(join_from(hub, "allow", "other"), own, "", SESSION, "", "x"));
    sim_server_free(hub);
}

/* A client observes this, because no leaf node is sent the API's subjects. */
static void test_no_api_request_passes_behind_a_prefix(void)
{
    struct sim_server *hub = sim_server_new(1, 2, hub_config);
    struct sim_client *client = sim_client_new(hub, false), *peer = join(hub, "open");
    sim_client_send(client, "CONNECT {\"user\":\"open\",\"pass\":\"p\"}\r\nSUB > 1\r\n");
    sim_client_sync(client);
    for (size_t k = 0; k < COUNT(prefixes); k++)
        CU_ASSERT_EQUAL(crosses(peer, client, prefixes[k], "$JS.API.CONSUMER.CREATE.S", "", "x"), k == 0);
    sim_server_free(hub);
}

static void test_a_client_gets_no_denied_subject_behind_a_prefix(void)
{
    static const char *const subscriptions[] = {">", "_GR_.>", "$GR.>"};
    for (size_t i = 0; i < COUNT(subscriptions); i++) {
        const char *prefix = subscriptions[i][0] == '$' ? "$GR.cccc." : GATEWAY;
        struct sim_server *hub = sim_server_new(1, 2, hub_config);
        struct sim_client *client = sim_client_new(hub, false), *own = join(hub, "open");
        sim_client_send(client, "CONNECT {\"user\":\"deny\",\"pass\":\"p\"}\r\nSUB %s 1\r\n",
                        subscriptions[i]);
        sim_client_sync(client);
        CU_ASSERT_TRUE(crosses(own, client, prefix, "site.a", "", "x"));
        CU_ASSERT_FALSE(crosses(own, client, prefix, "admin.a", "", "x"));
        sim_server_free(hub);
    }
}

static void test_a_route_exports_no_denied_subject_behind_a_prefix(void)
{
    struct sim_server *hub = sim_server_new(
        1, 2,
        "listen: \"10.0.0.1:4222\"\nleafnodes { listen: \"10.0.0.1:7422\", compression: off }\n"
        "cluster { name: c, listen: \"10.0.0.1:6222\", permissions { export { deny: \"admin.>\" } } }\n");
    struct sim_server *other = sim_server_beside(
        hub, 1,
        "listen: \"10.0.0.2:4222\"\n"
        "cluster { name: c, listen: \"10.0.0.2:6222\", routes: [\"nats://10.0.0.1:6222\"] }\n");
    struct sim_client *client = sim_client_new(other, true), *own = join(hub, "open");
    sim_client_send(client, "SUB > 1\r\n");
    sim_server_run(hub, 3 * SECOND);
    sim_client_send(own, "LMSG " GATEWAY "admin.a 1\r\nx\r\nLMSG " GATEWAY "site.a 1\r\nx\r\n");
    CU_ASSERT_PTR_NULL(strstr(sim_client_expect(client, "site.a"), "admin.a"));
    sim_server_free(hub);
}

/* Both ends are servers, and each imports a service of the other. `subscribe` is the leaf user's list, and
 * `remote` has more keys for the site's remote. */
static void call_imported_services(const char *subscribe, const char *remote, bool hub_gets_reply,
                                   bool site_gets_reply)
{
#define ACCOUNTS(user, export)                                                                             \
    "no_auth_user: b\naccounts { A { users: [{user: a, password: p}" user "], exports: [{service: " export \
    "}] }\n"                                                                                               \
    "B { users: [{user: b, password: p}], imports: [{service: {account: "                                  \
    "A, subject: " export "}}] } }\n"
    struct sim_server *servers[2];
    char config[1024];
    snprintf(config, sizeof config,
             "listen: \"10.0.0.1:4222\"\nleafnodes { listen: \"10.0.0.1:7422\" }\n" ACCOUNTS(
                 ", {user: l, password: p, permissions: {publish: " SITE_ONLY ", subscribe: %s}}", "site.0"),
             subscribe);
    servers[0] = sim_server_new(1, 2, config);
    snprintf(config, sizeof config,
             "listen: \"10.0.0.2:4222\"\n"
             "leafnodes { remotes: [{url: \"nats://l:p@10.0.0.1:7422\", account: A, %s}] }\n" ACCOUNTS(
                 "", "site.1"),
             remote);
    servers[1] = sim_server_beside(servers[0], 2, config);
    for (int i = 0; i < 2; i++) {
        struct sim_client *requester = sim_client_new(servers[i], true);
        struct sim_client *service = sim_client_new(servers[1 - i], false);
        char reply[64];
        sim_client_send(service,
                        "CONNECT {\"user\":\"a\",\"pass\":\"p\",\"verbose\":false}\r\nSUB site.%d 1\r\n", i);
        sim_server_run(servers[0], 3 * SECOND);
        sim_client_send(requester, "SUB in 1\r\nPUB site.%d in 1\r\n?\r\n", i);
        sim_client_expect(service, " 1 _R_.");
        snprintf(reply, sizeof reply, "_R_.%s", sim_client_expect(service, " "));
        sim_client_send(service, "PUB %s 6\r\nanswer\r\n", reply);
        sim_server_run(servers[0], SECOND);
        CU_ASSERT_EQUAL(sim_client_count(requester, "MSG in 1 6\r\nanswer"),
                        i == 0 ? hub_gets_reply : site_gets_reply);
    }
    sim_server_free(servers[0]);
}

static void test_replies_of_imported_services_keep_to_the_lists(void)
{
    const char *with_replies = "[\"site.>\", \"_R_.>\"]";
    call_imported_services(with_replies, "", true, true);
    call_imported_services(SITE_ONLY, "", true, false);
    call_imported_services(with_replies, "deny_exports: \"_R_.>\"", false, true);
    call_imported_services(with_replies, "deny_imports: \"_R_.>\"", true, false);
}

static void test_a_spoke_closes_if_it_cannot_apply_new_lists(void)
{
    static const char *const denied[] = {"a", "a", "b", "a..b"};
    struct sim_server *spoke = sim_server_new(
        1, 1, "listen: \"10.0.0.1:4222\"\nleafnodes { remotes: [{url: \"nats://10.0.1.1:7422\"}] }\n");
    struct sim_client *hub = sim_peer_accept(spoke, 7422);
    for (int i = 0; i < 100 && !sim_client_is_open(hub); i++)
        sim_server_run(spoke, SECOND / 10);
    for (size_t i = 0; i < COUNT(denied); i++) {
        CU_ASSERT_FALSE(sim_client_is_closed(hub));
        sim_client_send(hub,
                        "INFO "
                        "{\"server_id\":\"hub\",\"client_id\":1,\"leafnode_urls\":[\"10.0.1.1:7422\"],"
                        "\"export\":{\"deny\":[\"%s\"]}}\r\n",
                        denied[i]);
        sim_server_run(spoke, SECOND / 10);
    }
    CU_ASSERT_TRUE(sim_client_is_closed(hub));
    sim_server_free(spoke);
}

static void test_grants_are_bounded_and_keep_what_is_in_use(void)
{
    struct leaf_open_replies g = {.table.seed = 1};
    const slice busy = SLICE_LIT("busy"), idle = SLICE_LIT("idle");
    leaf_open_replies_add(&g, idle, 0);
    leaf_open_replies_add(&g, busy, 2 * LEAF_OPEN_REPLIES_IDLE_NS);
    CU_ASSERT_TRUE(leaf_open_replies_find_and_touch(
        &g, idle, 2 * LEAF_OPEN_REPLIES_IDLE_NS)); /* few grants never expire */
    for (uint32_t i = 0; i < 200000; i++) {
        leaf_open_replies_add(&g, slice_make(&i, sizeof i), 2 * LEAF_OPEN_REPLIES_IDLE_NS);
        if (i % 1000 == 0)
            CU_ASSERT_TRUE(leaf_open_replies_find_and_touch(&g, busy, 2 * LEAF_OPEN_REPLIES_IDLE_NS));
    }
    CU_ASSERT(g.bytes <= LEAF_OPEN_REPLIES_BYTES);
    CU_ASSERT_FALSE(leaf_open_replies_find_and_touch(&g, idle, 2 * LEAF_OPEN_REPLIES_IDLE_NS));
    leaf_open_replies_add(&g, idle, 4 * LEAF_OPEN_REPLIES_IDLE_NS);
    CU_ASSERT(g.bytes <= LEAF_OPEN_REPLIES_IDLE_BYTES);
    leaf_open_replies_free(&g);
}

static void deny_lists_of_clients_cover_mqtt_subjects(void)
{
    static const struct {
        const char *subject;
        unsigned read, written;
    } subjects[] = {{"$MQTT.msgs.open", 1, 1},    {"$MQTT.msgs.secret", 0, 0}, {"$MQTT.rmsgs.open", 1, 0},
                    {"$MQTT.rmsgs.secret", 0, 0}, {"$MQTT.qos2.in.d.1", 0, 0}, {"$MQTT.sub.x", 0, 0},
                    {"$MQTT.JSA.a.b", 0, 0},      {"$MQTT.sess.x", 0, 0}};
    struct sim_server *s =
        sim_server_with_disk(1, 1,
                             "listen: \"10.0.0.1:4222\"\nno_auth_user: a\n"
                             "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n"
                             "authorization { users: [{user: a, password: p}, {user: b, password: p\n"
                             "permissions: {publish: {deny: secret}, subscribe: {deny: secret}}}] }\n");
    struct sim_client *admin = sim_client_new(s, true), *user = sim_client_new(s, false);
    sim_client_send(admin, "SUB > 1\r\n");
    sim_client_sync(admin);
    sim_client_send(user, "CONNECT {\"verbose\":false,\"user\":\"b\",\"pass\":\"p\"}\r\n"
                          "SUB > all\r\nSUB $MQTT.> workers prefix\r\n");
    for (unsigned i = 0; i < sizeof subjects / sizeof subjects[0]; i++) {
        const char *subject = subjects[i].subject;
        sim_client_send(user, "SUB %s %u\r\nPUB %s 7\r\nwritten\r\n", subject, i, subject);
        sim_client_sync(user);
        sim_client_send(admin, "PUB %s 4\r\nread\r\n", subject);
        CU_ASSERT_EQUAL(sim_client_count(admin, "written"), subjects[i].written);
        CU_ASSERT_EQUAL(sim_client_count(user, "read"), 3 * subjects[i].read);
    }
    sim_server_free(s);
}

static const struct unit_test tests[] = {
    UNIT_TEST(deny_lists_of_clients_cover_mqtt_subjects),
    UNIT_TEST(test_every_row_behind_every_prefix),
    UNIT_TEST(test_a_responder_cannot_claim_the_reply_subject),
    UNIT_TEST(test_a_refused_reply_keeps_the_connection_and_opens_nothing),
    UNIT_TEST(test_a_trace_destination_is_checked_like_a_subject),
    UNIT_TEST(test_the_system_link_of_another_peer_opens_no_mqtt_session),
    UNIT_TEST(test_no_api_request_passes_behind_a_prefix),
    UNIT_TEST(test_a_client_gets_no_denied_subject_behind_a_prefix),
    UNIT_TEST(test_a_route_exports_no_denied_subject_behind_a_prefix),
    UNIT_TEST(test_replies_of_imported_services_keep_to_the_lists),
    UNIT_TEST(test_a_spoke_closes_if_it_cannot_apply_new_lists),
    UNIT_TEST(test_grants_are_bounded_and_keep_what_is_in_use),
};

UNIT_MAIN("prefixes", tests)
