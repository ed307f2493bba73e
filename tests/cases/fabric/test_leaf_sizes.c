/* What a server itself sends over a leaf connection arrives, or somebody learns why it does not. */
#include "sim/sim_bytes.h"
#include "sim/sim_conn.h"
#include "unit.h"

#define SECOND INT64_C(1000000000)
#define ACCOUNTS                                                                                   \
    "max_payload: 64KB\nsystem_account: SYS\nno_auth_user: a\naccounts { SYS { users: [{user: s, " \
    "password: s}] }, A { jetstream: on, users: [{user: a, password: a}] } }\n"
#define HUB(jetstream)                                                                                \
    ACCOUNTS "server_name: hub\nlisten: \"10.0.0.1:4222\"\nleafnodes { listen: \"10.0.0.1:7422\" }\n" \
             "jetstream { store_dir: \"/data\", domain: hub }\n" jetstream
#define SITE(more)                                                                                        \
    ACCOUNTS "server_name: site\nlisten: \"10.0.0.2:4222\"\nleafnodes { remotes: [{url: "                 \
             "\"nats://s:s@10.0.0.1:7422\", account: SYS}, {url: \"nats://a:a@10.0.0.1:7422\", account: " \
             "A}] }\njetstream { store_dir: \"/data\", domain: site }\n" more

static struct sim_server *hub, *site;
static struct sim_conn near, far;

static void begin(const char *hub_config, const char *site_config, bool system)
{
    hub = sim_server_with_disk(1, 2, hub_config);
    site = sim_server_beside(hub, 2, site_config);
    sim_server_run(hub, 3 * SECOND);
    sim_conn_open(&near, hub, system);
    sim_conn_open(&far, site, system);
}

static void end(void)
{
    sim_conn_close(&near);
    sim_conn_close(&far);
    sim_server_free(hub);
}

static bool replies(struct sim_conn *c, const char *subject, slice body, const char *wanted)
{
    struct sim_msg *m = sim_conn_take(c, sim_conn_request(c, subject, "", body), 5 * SECOND);
    bool has = m != NULL && strstr(m->data, wanted) != NULL;
    if (!has)
        printf("%s got: %.600s\n", subject, m != NULL ? m->data : "no reply");
    free(m);
    return has;
}

static void test_a_large_api_reply_becomes_an_error(void)
{
    static const uint8_t body[60000];
    begin(HUB(""), SITE(""), false);
    CU_ASSERT(replies(&near, "$JS.API.STREAM.CREATE.S", SLICE_LIT("{\"name\":\"S\"}"), "did_create"));
    CU_ASSERT(replies(&near, "S", slice_make(body, sizeof body), "\"seq\":1"));
    CU_ASSERT(replies(&near, "$JS.API.STREAM.MSG.GET.S", SLICE_LIT("{\"seq\":1}"), "\"data\":\"AAAA"));
    CU_ASSERT(replies(
        &far, "$JS.hub.API.STREAM.MSG.GET.S", SLICE_LIT("{\"seq\":1}"),
        "msg_get_response\",\"error\":{\"code\":400,\"err_code\":10054,\"description\":\"the reply has 80"));
    CU_ASSERT(replies(&far, "$JS.hub.API.STREAM.INFO.S", SLICE_EMPTY, "\"messages\":1"));
    end();
}

/* A server with a higher max_payload lets a client stand in for Raft. */
static bool crosses(const char *subject, size_t size)
{
    uint8_t *body = calloc(1, size);
    unsigned inbox = sim_conn_subscribe(&far, subject);
    sim_server_run(hub, SECOND);
    sim_conn_publish(&near, subject, "", "", slice_make(body, size));
    struct sim_msg *m = sim_conn_take(&far, inbox, 5 * SECOND);
    bool arrived = m != NULL && m->size == size;
    free(m);
    free(body);
    return arrived;
}

static void test_only_the_system_account_carries_more(void)
{
    for (int system = 0; system < 2; system++) {
        begin(HUB("max_payload: 1MB"), SITE(""), system);
        CU_ASSERT_EQUAL(crosses("snapshot", 500000), system);
        CU_ASSERT(crosses("small", 100));
        end();
    }
}

#define MEMBER(n)                                                                               \
    "server_name: s" #n "\nlisten: \"10.0.0." #n                                                \
    ":4222\"\njetstream { store_dir: \"/data\", domain: hub }\n"                                \
    "cluster { name: c, listen: \"10.0.0." #n ":6222\", routes: [\"nats://10.0.0.1:6222\"] }\n" \
    "leafnodes { listen: \"10.0.0." #n ":7422\" }\n" ACCOUNTS

/* The hubs have a meta snapshot of about 200 kB. */
static void test_a_site_gets_a_snapshot_above_max_payload(void)
{
    char subject[64], text[40001] = "";
    struct byte_buf body = {0};
    hub = sim_server_with_disk(1, 2, MEMBER(1));
    sim_server_beside(hub, 2, MEMBER(2));
    sim_server_run(hub, 15 * SECOND);
    sim_conn_open(&near, hub, false);
    for (int n = 0; n < 5; n++) {
        for (size_t i = 0; i + 1 < sizeof text; i++)
            text[i] = (char)('a' + sched_below(sim_server_sched(hub), 26));
        snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.S%d", n);
        body.len = 0;
        text_append(&body, "{\"name\":\"S%d\",\"metadata\":{\"k\":\"%s\"}}", n, text);
        CU_ASSERT(replies(&near, subject, buf_view(&body), "did_create"));
    }
    buf_free(&body);
    sim_server_run(hub, 70 * SECOND);
    site = sim_server_beside(hub, 2,
                             ACCOUNTS
                             "server_name: site\nlisten: \"10.0.0.3:4222\"\nleafnodes { remotes: [{url: "
                             "\"nats://s:s@10.0.0.1:7422\", account: SYS}] }\n"
                             "jetstream { store_dir: \"/data\", domain: hub, extension_hint: will_extend }");
    sim_server_run(hub, 40 * SECOND);
    sim_conn_open(&far, hub, true);
    CU_ASSERT(
        replies(&far, "$SYS.REQ.SERVER.PING.HEALTHZ", SLICE_LIT("{\"server_name\":\"site\"}"), "\"ok\""));
    end();
}

/* The peer logs in as midge 0.5.0 does, which takes no more for the system account. */
static void test_a_snapshot_that_cannot_cross_is_a_problem(void)
{
    static const uint8_t snapshot[20000];
    const slice ask = SLICE_LIT("{\"details\":true}");
    hub = sim_server_with_disk(1, 2, HUB(""));
    struct sim_client *older = sim_peer_new(hub, 7422);
    sim_client_expect(older, "\r\n");
    sim_client_send(
        older, "CONNECT {\"user\":\"s\",\"pass\":\"s\",\"domain\":\"hub\",\"midge_max_payload\":1000}\r\nLS+ "
               "$NRG.CR.x\r\n");
    sim_conn_open(&near, hub, true);
    sim_server_run(hub, SECOND);
    sim_conn_publish(&near, "$NRG.CR.x", "", "", slice_make(snapshot, sizeof snapshot));
    sim_server_run(hub, 20 * SECOND);
    CU_ASSERT(replies(&near, "$SYS.REQ.SERVER.PING.HEALTHZ", ask, "leaf_drops_replication"));
    CU_ASSERT(replies(&near, "$SYS.REQ.SERVER.PING.HEALTHZ", ask,
                      "the last had 20000 bytes, and the peer takes 1000"));
    CU_ASSERT_FALSE(sim_client_closed(older));
    end();
}

/* ---- the publisher's stamp ---- */

#define STAMPING(limits)                                                                            \
    "max_payload: 1000\nno_auth_user: a\naccounts { A { stamp_publisher: [\"t\"], limits { " limits \
    " }, users: [{user: a, password: a}] } }\n"

/* Publishes a message of that size on the hub, and returns whether the peer then gets this line. */
static bool peer_gets(struct sim_client *peer, const char *headers, size_t size, const char *line)
{
    char body[1000];
    sim_client_consume(peer, sim_client_received(peer).len);
    sim_conn_publish(&near, "t", "", headers, slice_make(memset(body, 'x', size), size));
    sim_server_run(hub, SECOND / 10);
    return strstr(sim_client_text(peer), line) != NULL;
}

static void test_a_stamp_puts_no_message_above_the_limit_of_a_go_server(void)
{
    static const struct {
        uint16_t port;
        const char *hello, *small, *large, *with_header;
    } peers[] = {
        {7422, "CONNECT {\"user\":\"a\",\"pass\":\"a\",\"headers\":true,\"name\":\"go\"}\r\nLS+ t\r\n",
         "HMSG t 32 1000\r\n", "LMSG t 1000\r\n", "HMSG t 18 1000\r\n"},
        {6222,
         "CONNECT {\"name\":\"GO\",\"cluster\":\"c\",\"headers\":true}\r\n"
         "INFO {\"server_id\":\"GO\",\"server_name\":\"go\",\"go\":\"go1.26\",\"cluster\":\"c\",\"proto\":1,"
         "\"headers\":true}\r\nRS+ A t\r\n",
         "HMSG A t 32 1000\r\n", "RMSG A t 1000\r\n", "HMSG A t 18 1000\r\n"},
    };
    for (size_t i = 0; i < sizeof peers / sizeof peers[0]; i++) {
        hub = sim_server_new(1, 2,
                             STAMPING("") "listen: \"10.0.0.1:4222\"\n"
                                          "leafnodes { listen: \"10.0.0.1:7422\", compression: off }\n"
                                          "cluster { name: c, listen: \"10.0.0.1:6222\", pool_size: -1 }\n");
        struct sim_client *peer = sim_peer_new(hub, peers[i].port);
        sim_conn_open(&near, hub, false);
        sim_client_send(peer, "%s", peers[i].hello);
        sim_server_run(hub, SECOND / 2);
        CU_ASSERT(peer_gets(peer, "", 968, peers[i].small));
        CU_ASSERT(peer_gets(peer, "", 1000, peers[i].large));
        CU_ASSERT(peer_gets(peer, "A: b\r\n", 982, peers[i].with_header));
        end();
    }
}

static bool arrives_stamped(struct sim_conn *from, struct sim_conn *to, size_t size)
{
    static const uint8_t body[1000];
    const unsigned inbox = sim_conn_subscribe(to, "t");
    sim_server_run(hub, SECOND);
    sim_conn_publish(from, "t", "", "", slice_make(body, size));
    struct sim_msg *m = sim_conn_take(to, inbox, SECOND);
    const bool arrived = m != NULL && m->size == size && strstr(m->headers, "Midge-Publisher: a") != NULL;
    sim_conn_unsubscribe(to, inbox);
    free(m);
    return arrived;
}

static void test_the_stamp_of_a_leaf_node_does_not_count_toward_an_accounts_limit(void)
{
    begin(STAMPING("max_payload: 500") "listen: \"10.0.0.1:4222\"\nleafnodes { listen: \"10.0.0.1:7422\" }\n",
          STAMPING("") "listen: \"10.0.0.2:4222\"\n"
                       "leafnodes { remotes: [{url: \"nats://a:a@10.0.0.1:7422\", account: A}] }\n",
          false);
    CU_ASSERT(arrives_stamped(&far, &near, 500));
    CU_ASSERT_FALSE(arrives_stamped(&far, &near, 501));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_a_stamp_puts_no_message_above_the_limit_of_a_go_server),
    UNIT_TEST(test_the_stamp_of_a_leaf_node_does_not_count_toward_an_accounts_limit),
    UNIT_TEST(test_a_large_api_reply_becomes_an_error),
    UNIT_TEST(test_only_the_system_account_carries_more),
    UNIT_TEST(test_a_site_gets_a_snapshot_above_max_payload),
    UNIT_TEST(test_a_snapshot_that_cannot_cross_is_a_problem)};
UNIT_MAIN("leaf_sizes", tests)
