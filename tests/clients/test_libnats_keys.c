/* test_libnats_keys.c: ordering by key and dead letters (docs/workers.md) through libnats, on one server and
 * on three. libnats before 3.7 has no field for a consumer's metadata, so a request creates the consumer. */
#include "peer.h"
#include "unit.h"

#include <nats/nats.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#define SKIPPED    77
#define WAIT_MS    10000
#define OK(status) CU_ASSERT_EQUAL_FATAL((status), NATS_OK)

enum { SERVERS = 3, KEYS = 4, EACH = 10, TRIES = 900 };

struct world {
    struct peer peers[SERVERS];
    int count;
    natsConnection *nc;
    jsCtx *js;
};

static void start_servers(struct world *w)
{
    uint16_t routes[SERVERS];
    int holders[SERVERS];
    char config[512] = "jetstream {}\n";
    for (int i = 0; i < SERVERS; i++)
        routes[i] = port_reserve(&holders[i]);
    for (int i = 0; i < w->count; i++) {
        if (w->count > 1)
            snprintf(config, sizeof config,
                     "server_name: s%d\njetstream {}\ncluster { name: C, listen: \"127.0.0.1:%u\", routes: "
                     "[\"nats://127.0.0.1:%u\", \"nats://127.0.0.1:%u\", \"nats://127.0.0.1:%u\"] }\n",
                     i, routes[i], routes[0], routes[1], routes[2]);
        CU_ASSERT_TRUE_FATAL(peer_start(&w->peers[i], config));
        peer_expect(&w->peers[i], "Error trying to connect to route");
        peer_expect(&w->peers[i], "Waiting for routing to be established");
    }
    for (int i = 0; i < SERVERS; i++)
        close(holders[i]);
}

/* Repeats a request until its reply contains `wanted`: a new cluster needs time for its leaders. */
static void await(struct world *w, const char *subject, const char *body, const char *wanted)
{
    bool found = false;
    for (int tries = 0; tries < TRIES && !found; tries++) {
        natsMsg *reply = NULL;
        found = natsConnection_RequestString(&reply, w->nc, subject, body, 1000) == NATS_OK &&
                strstr(natsMsg_GetData(reply), wanted) != NULL;
        natsMsg_Destroy(reply);
        if (!found)
            nats_Sleep(100);
    }
    CU_ASSERT_TRUE_FATAL(found);
}

static void begin(struct world *w, int count)
{
    char url[64], body[128];
    *w = (struct world){.count = count};
    start_servers(w);
    OK(natsConnection_ConnectTo(&w->nc, peer_url(&w->peers[0], "nats", "", url, sizeof url)));
    OK(natsConnection_JetStream(&w->js, w->nc, NULL));
    snprintf(body, sizeof body, "{\"name\":\"WORK\",\"subjects\":[\"work.*\"],\"num_replicas\":%d}", count);
    await(w, "$JS.API.STREAM.CREATE.WORK", body, "\"created\"");
    snprintf(body, sizeof body, "{\"name\":\"DEAD\",\"subjects\":[\"dead\"],\"num_replicas\":%d}", count);
    await(w, "$JS.API.STREAM.CREATE.DEAD", body, "\"created\"");
    await(w, "$JS.API.CONSUMER.DURABLE.CREATE.WORK.c",
          "{\"stream_name\":\"WORK\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\",\"max_"
          "deliver\":2,"
          "\"ack_wait\":600000000000,\"metadata\":{\"midge.order_by\":\"subject\",\"midge.dead_letter\":"
          "\"dead\"}}}",
          "\"midge_ordering\"");
}

static void end(struct world *w)
{
    jsCtx_Destroy(w->js);
    natsConnection_Destroy(w->nc);
    for (int i = 0; i < w->count; i++)
        CU_ASSERT_TRUE(peer_stop_quiet(&w->peers[i]));
}

/* All messages of one key come before those of the next, so only ordering by key lets the keys take turns. */
static void publish(struct world *w)
{
    for (int i = 0; i < KEYS * EACH; i++) {
        char subject[16], text[16];
        jsPubOptions o;
        natsStatus s = NATS_TIMEOUT;
        snprintf(subject, sizeof subject, "work.%d", i / EACH);
        snprintf(text, sizeof text, "%d", i);
        OK(jsPubOptions_Init(&o));
        o.MsgId = text;
        for (int tries = 0; tries < TRIES && s != NATS_OK; tries++) {
            s = js_Publish(NULL, w->js, subject, text, (int)strlen(text), &o, NULL);
            nats_Sleep(s == NATS_OK ? 0 : 100);
        }
        OK(s);
    }
}

/* Takes one message of each key, and checks that it is the key's n-th. */
static void take_round(natsSubscription *sub, int n, natsMsg *taken[KEYS])
{
    memset(taken, 0, KEYS * sizeof(natsMsg *));
    for (int have = 0, tries = 0; have < KEYS; tries++) {
        natsMsgList list = {0};
        CU_ASSERT_TRUE_FATAL(tries < TRIES);
        if (natsSubscription_Fetch(&list, sub, KEYS - have, WAIT_MS, NULL) != NATS_OK)
            nats_Sleep(100);
        for (int i = 0; i < list.Count; i++, have++) {
            int number = atoi(natsMsg_GetData(list.Msgs[i]));
            CU_ASSERT_TRUE_FATAL(number % EACH == n && taken[number / EACH] == NULL);
            taken[number / EACH] = list.Msgs[i];
            list.Msgs[i] = NULL;
        }
        natsMsgList_Destroy(&list);
    }
}

static void settle_round(natsMsg *taken[KEYS], natsStatus (*how)(natsMsg *, jsOptions *))
{
    for (int i = 0; i < KEYS; i++) {
        OK(how(taken[i], NULL));
        natsMsg_Destroy(taken[i]);
    }
}

static void check_header(natsMsg *m, const char *name, const char *wanted)
{
    const char *value = NULL;
    OK(natsMsgHeader_Get(m, name, &value));
    CU_ASSERT_STRING_EQUAL(value, wanted);
}

static void check_dead_letters(struct world *w)
{
    await(w, "$JS.API.STREAM.INFO.DEAD", "", "\"messages\":8,");
    for (uint64_t seq = 1; seq <= 2 * KEYS; seq++) {
        natsMsg *m = NULL;
        char origin[16];
        OK(js_GetMsg(&m, w->js, "DEAD", seq, NULL, NULL));
        int number = atoi(natsMsg_GetData(m));
        snprintf(origin, sizeof origin, "%d", number + 1);
        CU_ASSERT_TRUE(number % EACH == 3 || number % EACH == 6);
        check_header(m, "Midge-Dead-Letter-Stream", "WORK");
        check_header(m, "Midge-Dead-Letter-Consumer", "c");
        check_header(m, "Midge-Dead-Letter-Sequence", origin);
        check_header(m, "Midge-Dead-Letter-Deliveries", number % EACH == 3 ? "1" : "2");
        check_header(m, "Midge-Dead-Letter-Reason", number % EACH == 3 ? "terminated" : "max_deliver");
        natsMsg_Destroy(m);
    }
}

/* The third message of each key is terminated, and the sixth is rejected until it is exhausted. */
static void work(int servers)
{
    struct world w;
    natsSubscription *sub = NULL;
    jsSubOptions bind;
    natsMsg *taken[KEYS];
    begin(&w, servers);
    publish(&w);
    OK(jsSubOptions_Init(&bind));
    bind.Stream = "WORK";
    bind.Consumer = "c";
    OK(js_PullSubscribe(&sub, w.js, NULL, "c", NULL, &bind, NULL));
    for (int n = 0; n < EACH; n++) {
        take_round(sub, n, taken);
        if (n == 6) {
            settle_round(taken, natsMsg_Nak);
            take_round(sub, n, taken);
        }
        settle_round(taken, n == 3 ? natsMsg_Term : n == 6 ? natsMsg_Nak : natsMsg_Ack);
    }
    await(&w, "$JS.API.CONSUMER.INFO.WORK.c", "", "\"active_keys\":0,");
    check_dead_letters(&w);
    natsSubscription_Destroy(sub);
    end(&w);
}

static void on_one_server(void)
{
    work(1);
}

static void on_three_servers(void)
{
    work(SERVERS);
}

static const struct unit_test tests[] = {UNIT_TEST(on_one_server), UNIT_TEST(on_three_servers)};

int main(int argc, char **argv)
{
    const char *server = getenv("SERVER_UNDER_TEST");
    if (server == NULL || access(server, X_OK) != 0) {
        printf("SKIP test_libnats_keys: SERVER_UNDER_TEST names no program (%s)\n",
               server == NULL ? "unset" : server);
        return SKIPPED;
    }
    signal(SIGPIPE, SIG_IGN);
    int rc = unit_run("libnats_keys", tests, sizeof tests / sizeof tests[0], argc, argv);
    nats_Close();
    return rc;
}
