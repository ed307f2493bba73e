/* libnats_load.c: loads that go through the C client library. The command line and the output are those of
 * nats-load.
 *
 * Messages have two headers and 1 KiB, and each server has its default durability. The library takes more
 * processor time than the server, so the server's time says more than the rate. */
#include "load_line.h"
#include "nats_load.h"

#include <nats/nats.h>

enum { BODY = 1024, BATCH = 100, TIMEOUT_MS = 30000 };

struct application {
    natsConnection *sender, *receiver;
    jsCtx *publisher, *worker;
    natsSubscription *sub;
};

static void check(natsStatus status)
{
    if (status != NATS_OK)
        fail("libnats: %s", natsStatus_GetText(status));
}

static natsMsg *new_order(void)
{
    static const char body[BODY];
    natsMsg *m = NULL;
    check(natsMsg_Create(&m, "orders.new", NULL, body, BODY));
    check(natsMsgHeader_Set(m, "Content-Type", "application/json"));
    check(natsMsgHeader_Set(m, "Trace-Id", "0123456789abcdef0123456789abcdef"));
    return m;
}

static void subscribe(struct application *a)
{
    check(natsConnection_SubscribeSync(&a->sub, a->receiver, "orders.*"));
}

static void publish_and_receive(struct application *a)
{
    natsMsg *m = new_order();
    for (int i = 0; i < BATCH; i++)
        check(natsConnection_PublishMsg(a->sender, m));
    natsMsg_Destroy(m);
    check(natsConnection_Flush(a->sender));
    for (int i = 0; i < BATCH; i++) {
        check(natsSubscription_NextMsg(&m, a->sub, TIMEOUT_MS));
        natsMsg_Destroy(m);
    }
}

static void create_queue(struct application *a)
{
    jsStreamConfig config;
    check(jsStreamConfig_Init(&config));
    config.Name = "ORDERS";
    config.Subjects = (const char *[]){"orders.*"};
    config.SubjectsLen = 1;
    config.Retention = js_WorkQueuePolicy;
    check(natsConnection_JetStream(&a->publisher, a->sender, NULL));
    check(natsConnection_JetStream(&a->worker, a->receiver, NULL));
    check(js_AddStream(NULL, a->publisher, &config, NULL, NULL));
    check(js_PullSubscribe(&a->sub, a->worker, "orders.*", "worker", NULL, NULL, NULL));
}

static void publish_fetch_and_ack(struct application *a)
{
    for (int i = 0; i < BATCH; i++) {
        natsMsg *m = new_order();
        check(js_PublishMsgAsync(a->publisher, &m, NULL));
    }
    check(natsConnection_Flush(a->sender));
    check(js_PublishAsyncComplete(a->publisher, NULL));
    for (int left = BATCH; left > 0;) {
        natsMsgList list = {0};
        check(natsSubscription_Fetch(&list, a->sub, left, TIMEOUT_MS, NULL));
        for (int i = 0; i < list.Count; i++)
            check(natsMsg_Ack(list.Msgs[i], NULL));
        left -= list.Count;
        natsMsgList_Destroy(&list);
    }
}

static const struct {
    struct load_title title;
    void (*prepare)(struct application *);
    void (*batch)(struct application *);
} all[] = {
    {{"libnats-messages", "publish 100 messages, and receive them"}, subscribe, publish_and_receive},
    {{"libnats-jobs", "publish 100 jobs to a work queue, fetch and ack them"},
     create_queue,
     publish_fetch_and_ack},
};

static void play(size_t at, const char *program, unsigned loops, double seconds)
{
    struct application a = {0};
    struct subject server;
    char url[32];
    uint64_t messages = 0;
    subject_start_with(&server, program, loops, "jetstream { store_dir: \"js\" }\n");
    snprintf(url, sizeof url, "nats://127.0.0.1:%u", server.port);
    check(natsConnection_ConnectTo(&a.sender, url));
    check(natsConnection_ConnectTo(&a.receiver, url));
    all[at].prepare(&a);
    check(natsConnection_Flush(a.receiver));
    double started = now_seconds(), cpu = cpu_seconds(&server);
    for (; now_seconds() - started < seconds; messages += BATCH)
        all[at].batch(&a);
    report_rate(all[at].title.name, messages, now_seconds() - started, cpu_seconds(&server) - cpu);
    natsSubscription_Destroy(a.sub);
    jsCtx_Destroy(a.worker);
    jsCtx_Destroy(a.publisher);
    natsConnection_Destroy(a.receiver);
    natsConnection_Destroy(a.sender);
    subject_stop(&server);
}

static const struct load_title *title(size_t i)
{
    return i < sizeof all / sizeof all[0] ? &all[i].title : NULL;
}

int main(int argc, char **argv)
{
    static const struct load_line line = {"libnats-load", title, play};
    return load_line_main(&line, argc, argv);
}
