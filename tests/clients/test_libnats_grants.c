/* test_libnats_grants.c: each grant suffices for its job with libnats, on one server and on three. A refused
 * request would be a warning in a server's log, which fails the test. */
#include "peer.h"
#include "unit.h"

#include <nats/nats.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#define SKIPPED    77
#define WAIT_MS    30000
#define OK(status) CU_ASSERT_EQUAL_FATAL((status), NATS_OK)
/* A cluster needs some time for its leaders, and a replica for a new message. */
#define EVENTUALLY(call)                                                       \
    do {                                                                       \
        natsStatus s_;                                                         \
        for (int i_ = 0; (s_ = (call)) != NATS_OK && i_ < WAIT_MS / 100; i_++) \
            nats_Sleep(100);                                                   \
        OK(s_);                                                                \
    } while (0)

#define USER(grant, name) \
    "{user: " grant ", password: p, permissions {" grant ": \"" name "\", inbox: _INBOX_" grant "}}\n"
/* clang-format off */
static const char users[] =
    "authorization { timeout: 30, users: [{user: admin, password: p}\n"
    "{user: manage_stream, password: p, permissions {manage_stream: S, subscribe: work, inbox: _INBOX_manage_stream}}\n"
    USER("read_stream", "S") USER("create_consumers", "S") USER("use_consumer", "S.c")
    USER("manage_bucket", "b") USER("write_bucket", "b") USER("read_bucket", "b")
    USER("manage_objects", "o") USER("write_objects", "o") USER("read_objects", "o")
    USER("offer_service", "billing") USER("call_service", "billing") "] }\n";
/* clang-format on */

static struct peer peers[3];
static int servers;

struct user {
    natsConnection *nc;
    jsCtx *js;
};

static struct user log_in(const char *name)
{
    static int logins;
    char url[64], inbox[64];
    natsOptions *opts = NULL;
    struct user u = {NULL, NULL};
    jsOptions js;
    snprintf(inbox, sizeof inbox, "_INBOX_%s", name);
    OK(natsOptions_Create(&opts));
    OK(natsOptions_SetURL(opts, peer_url(&peers[logins++ % servers], "nats", "", url, sizeof url)));
    OK(natsOptions_SetUserInfo(opts, name, "p"));
    OK(natsOptions_SetTimeout(opts, WAIT_MS));
    OK(natsOptions_SetCustomInboxPrefix(opts, inbox));
    OK(natsConnection_Connect(&u.nc, opts));
    natsOptions_Destroy(opts);
    OK(jsOptions_Init(&js));
    js.Wait = WAIT_MS;
    OK(natsConnection_JetStream(&u.js, u.nc, &js));
    return u;
}

static void log_out(struct user u)
{
    OK(natsConnection_FlushTimeout(u.nc, WAIT_MS));
    jsCtx_Destroy(u.js);
    natsConnection_Destroy(u.nc);
}

static void use_streams(void)
{
    const char *subjects[] = {"work"};
    jsStreamConfig stream;
    jsConsumerConfig consumer;
    jsSubOptions bound;
    natsSubscription *sub = NULL;
    natsMsg *m = NULL;
    natsMsgList list = {0};
    struct user manager = log_in("manage_stream"), u = log_in("admin");
    OK(jsStreamConfig_Init(&stream));
    stream.Name = "S";
    stream.Subjects = subjects;
    stream.SubjectsLen = 1;
    stream.Replicas = servers;
    EVENTUALLY(js_AddStream(NULL, manager.js, &stream, &(jsOptions){.Wait = 1000}, NULL));
    EVENTUALLY(js_Publish(NULL, u.js, "work", "one", 3, NULL, NULL));
    log_out(u);

    u = log_in("read_stream");
    EVENTUALLY(js_GetMsg(&m, u.js, "S", 1, NULL, NULL));
    CU_ASSERT_STRING_EQUAL(natsMsg_GetData(m), "one");
    natsMsg_Destroy(m);
    log_out(u);

    u = log_in("create_consumers");
    OK(jsConsumerConfig_Init(&consumer));
    consumer.Durable = "c";
    consumer.AckPolicy = js_AckExplicit;
    EVENTUALLY(js_AddConsumer(NULL, u.js, "S", &consumer, NULL, NULL));
    log_out(u);

    u = log_in("use_consumer");
    OK(jsSubOptions_Init(&bound));
    bound.Stream = "S";
    bound.Consumer = "c";
    EVENTUALLY(js_PullSubscribe(&sub, u.js, NULL, "c", NULL, &bound, NULL));
    EVENTUALLY(natsSubscription_Fetch(&list, sub, 1, WAIT_MS, NULL));
    CU_ASSERT_EQUAL_FATAL(list.Count, 1);
    OK(natsMsg_AckSync(list.Msgs[0], NULL, NULL));
    natsMsgList_Destroy(&list);
    natsSubscription_Destroy(sub);
    log_out(u);

    OK(js_PurgeStream(manager.js, "S", NULL, NULL));
    OK(js_DeleteStream(manager.js, "S", NULL, NULL));
    log_out(manager);
}

static void use_buckets(void)
{
    kvConfig config;
    kvStore *kv = NULL;
    kvEntry *entry = NULL;
    kvKeysList keys;
    struct user manager = log_in("manage_bucket"), u = log_in("write_bucket");
    OK(kvConfig_Init(&config));
    config.Bucket = "b";
    config.Replicas = servers;
    OK(js_CreateKeyValue(&kv, manager.js, &config));
    kvStore_Destroy(kv);

    EVENTUALLY(js_KeyValue(&kv, u.js, "b"));
    EVENTUALLY(kvStore_PutString(NULL, kv, "a", "one"));
    OK(kvStore_CreateString(NULL, kv, "gone", "two"));
    OK(kvStore_Purge(kv, "gone", NULL));
    kvStore_Destroy(kv);
    log_out(u);

    u = log_in("read_bucket");
    EVENTUALLY(js_KeyValue(&kv, u.js, "b"));
    EVENTUALLY(kvStore_Get(&entry, kv, "a"));
    CU_ASSERT_STRING_EQUAL(kvEntry_ValueString(entry), "one");
    kvEntry_Destroy(entry);
    EVENTUALLY(kvStore_Keys(&keys, kv, NULL));
    CU_ASSERT(keys.Count >= 1);
    kvKeysList_Destroy(&keys);
    kvStore_Destroy(kv);
    log_out(u);

    OK(js_DeleteKeyValue(manager.js, "b"));
    log_out(manager);
}

/* libnats 3.4 has neither object stores nor services, so these use the streams and subjects directly. */
static void use_objects(void)
{
    const char *subjects[] = {"$O.o.C.>", "$O.o.M.>"};
    jsStreamConfig stream;
    jsSubOptions ordered;
    natsSubscription *sub = NULL;
    natsMsg *m = NULL;
    struct user manager = log_in("manage_objects"), writer = log_in("write_objects"),
                reader = log_in("read_objects");
    OK(jsStreamConfig_Init(&stream));
    stream.Name = "OBJ_o";
    stream.Subjects = subjects;
    stream.SubjectsLen = 2;
    stream.Replicas = servers;
    OK(js_AddStream(NULL, manager.js, &stream, NULL, NULL));
    EVENTUALLY(js_Publish(NULL, writer.js, "$O.o.C.id", "chunk", 5, NULL, NULL));
    OK(jsSubOptions_Init(&ordered));
    ordered.Ordered = true;
    EVENTUALLY(js_SubscribeSync(&sub, reader.js, "$O.o.C.id", NULL, &ordered, NULL));
    OK(natsSubscription_NextMsg(&m, sub, WAIT_MS));
    CU_ASSERT_STRING_EQUAL(natsMsg_GetData(m), "chunk");
    natsMsg_Destroy(m);
    natsSubscription_Destroy(sub);
    log_out(reader);
    OK(js_PurgeStream(writer.js, "OBJ_o", NULL, NULL));
    log_out(writer);
    OK(js_DeleteStream(manager.js, "OBJ_o", NULL, NULL));
    log_out(manager);
}

static void reply(natsConnection *nc, natsSubscription *sub, natsMsg *m, void *ctx)
{
    (void)sub, (void)ctx;
    natsConnection_PublishString(nc, natsMsg_GetReply(m), "paid");
    natsMsg_Destroy(m);
}

static void use_services(void)
{
    natsSubscription *sub = NULL;
    natsMsg *m = NULL;
    struct user offerer = log_in("offer_service"), caller = log_in("call_service");
    OK(natsConnection_QueueSubscribe(&sub, offerer.nc, "billing.pay", "q", reply, NULL));
    EVENTUALLY(natsConnection_RequestString(&m, caller.nc, "billing.pay", "", WAIT_MS));
    CU_ASSERT_STRING_EQUAL(natsMsg_GetData(m), "paid");
    natsMsg_Destroy(m);
    natsSubscription_Destroy(sub);
    log_out(caller);
    log_out(offerer);
}

static void run_on(int count)
{
    static const char *const expected[] = {"Plaintext passwords", "Waiting for routing",
                                           "Error trying to connect", "Problem ", "has NO quorum"};
    char config[4096], cluster[256] = "";
    int holders[3];
    unsigned ports[3];
    servers = count;
    for (int i = 0; i < 3; i++)
        ports[i] = port_reserve(&holders[i]);
    for (int i = 0; i < count; i++) {
        if (count > 1)
            snprintf(cluster, sizeof cluster,
                     "cluster { name: C, listen: \"127.0.0.1:%u\", routes: [\"nats://127.0.0.1:%u\", "
                     "\"nats://127.0.0.1:%u\"] }\n",
                     ports[i], ports[(i + 1) % 3], ports[(i + 2) % 3]);
        snprintf(config, sizeof config, "server_name: s%d\njetstream {}\n%s%s", i, cluster, users);
        CU_ASSERT_TRUE_FATAL(peer_start(&peers[i], config));
        for (size_t k = 0; k < sizeof expected / sizeof expected[0]; k++)
            peer_expect(&peers[i], expected[k]);
    }
    use_streams();
    use_buckets();
    use_objects();
    use_services();
    for (int i = 0; i < count; i++)
        CU_ASSERT_TRUE(peer_stop_quiet(&peers[i]));
    for (int i = 0; i < 3; i++)
        close(holders[i]);
}

static void test_one_server(void)
{
    run_on(1);
}

static void test_three_servers(void)
{
    run_on(3);
}

static const struct unit_test tests[] = {UNIT_TEST(test_one_server), UNIT_TEST(test_three_servers)};

int main(int argc, char **argv)
{
    const char *server = getenv("SERVER_UNDER_TEST");
    if (server == NULL || access(server, X_OK) != 0) {
        printf("SKIP test_libnats_js: SERVER_UNDER_TEST names no program (%s)\n",
               server == NULL ? "unset" : server);
        return SKIPPED;
    }
    signal(SIGPIPE, SIG_IGN);
    int rc = unit_run("libnats_grants", tests, sizeof tests / sizeof tests[0], argc, argv);
    nats_Close();
    return rc;
}
