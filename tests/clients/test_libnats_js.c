/* test_libnats_js.c: JetStream as libnats, the C client, sees it, over servers that are killed.
 *
 * covers: JS-226 */
#include "peer.h"
#include "unit.h"

#include <nats/nats.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#define SKIPPED    77
#define WAIT_MS    10000
#define MESSAGES   300
#define KILLED     100 /* after so many */
#define OK(status) CU_ASSERT_EQUAL((status), NATS_OK)

struct world {
    struct peer peer;
    natsConnection *nc;
    jsCtx *js;
};

static void begin(struct world *w)
{
    char url[64];
    natsOptions *opts = NULL;
    *w = (struct world){0};
    CU_ASSERT_TRUE_FATAL(peer_start(&w->peer, "jetstream {}\n"));
    OK(natsOptions_Create(&opts));
    OK(natsOptions_SetURL(opts, peer_url(&w->peer, "nats", "", url, sizeof url)));
    OK(natsOptions_SetReconnectWait(opts, 20));
    OK(natsOptions_SetMaxReconnect(opts, 10000));
    CU_ASSERT_EQUAL_FATAL(natsConnection_Connect(&w->nc, opts), NATS_OK);
    natsOptions_Destroy(opts);
    OK(natsConnection_JetStream(&w->js, w->nc, NULL));
}

static void end(struct world *w)
{
    jsCtx_Destroy(w->js);
    natsConnection_Destroy(w->nc);
    CU_ASSERT_TRUE(peer_stop_quiet(&w->peer));
}

static void add_stream(struct world *w, jsRetentionPolicy retention)
{
    const char *subjects[] = {"work"};
    jsStreamConfig c;
    OK(jsStreamConfig_Init(&c));
    c.Name = "WORK";
    c.Subjects = subjects;
    c.SubjectsLen = 1;
    c.Retention = retention;
    OK(js_AddStream(NULL, w->js, &c, NULL, NULL));
}

static void kill_server(struct world *w)
{
    peer_kill(&w->peer);
    CU_ASSERT_TRUE_FATAL(peer_restart(&w->peer));
}

/* Until it is acknowledged; by its id it is stored once. */
static void publish(struct world *w, int i)
{
    char text[16];
    jsPubOptions o;
    snprintf(text, sizeof text, "%d", i);
    OK(jsPubOptions_Init(&o));
    o.MsgId = text;
    o.MaxWait = 1000;
    natsStatus s = NATS_TIMEOUT;
    for (int tries = 0; tries < WAIT_MS / 20 && s != NATS_OK; tries++) {
        s = js_Publish(NULL, w->js, "work", text, (int)strlen(text), &o, NULL);
        if (s != NATS_OK)
            nats_Sleep(20);
    }
    OK(s);
}

static void nothing_acknowledged_is_lost(void)
{
    struct world w;
    jsStreamInfo *info = NULL;
    natsSubscription *sub = NULL;
    begin(&w);
    add_stream(&w, js_LimitsPolicy);
    for (int i = 0; i < MESSAGES; i++) {
        if (i > 0 && i % KILLED == 0)
            kill_server(&w);
        publish(&w, i);
    }
    OK(js_GetStreamInfo(&info, w.js, "WORK", NULL, NULL));
    CU_ASSERT_EQUAL(info->State.Msgs, MESSAGES);
    jsStreamInfo_Destroy(info);
    OK(js_SubscribeSync(&sub, w.js, "work", NULL, NULL, NULL));
    for (int i = 0; i < MESSAGES; i++) {
        natsMsg *m = NULL;
        CU_ASSERT_EQUAL_FATAL(natsSubscription_NextMsg(&m, sub, WAIT_MS), NATS_OK);
        CU_ASSERT_EQUAL(atoi(natsMsg_GetData(m)), i);
        OK(natsMsg_Ack(m, NULL));
        natsMsg_Destroy(m);
    }
    natsSubscription_Destroy(sub);
    end(&w);
}

/* A batch, acknowledged one by one; how many were new. */
static int work_off(natsSubscription *sub, bool done[MESSAGES])
{
    natsMsgList list = {0};
    int fresh = 0;
    if (natsSubscription_Fetch(&list, sub, 20, 500, NULL) != NATS_OK)
        nats_Sleep(20);
    for (int i = 0; i < list.Count; i++) {
        int n = atoi(natsMsg_GetData(list.Msgs[i]));
        CU_ASSERT_TRUE_FATAL(n >= 0 && n < MESSAGES);
        if (natsMsg_AckSync(list.Msgs[i], NULL, NULL) != NATS_OK)
            continue; /* it comes again */
        fresh += !done[n];
        done[n] = true;
    }
    natsMsgList_Destroy(&list);
    return fresh;
}

static void a_worker_outlives_the_server(void)
{
    struct world w;
    bool done[MESSAGES] = {false};
    natsSubscription *sub = NULL;
    jsStreamInfo *info = NULL;
    jsSubOptions o;
    begin(&w);
    add_stream(&w, js_WorkQueuePolicy);
    for (int i = 0; i < MESSAGES; i++)
        publish(&w, i);
    OK(jsSubOptions_Init(&o));
    o.Config.AckWait = 1000000000;
    OK(js_PullSubscribe(&sub, w.js, "work", "worker", NULL, &o, NULL));
    int all = 0, kills = 0;
    for (int tries = 0; tries < 1000 && all < MESSAGES; tries++) {
        all += work_off(sub, done);
        if (all >= (kills + 1) * KILLED && kills < 2) {
            kill_server(&w);
            kills++;
        }
    }
    CU_ASSERT_EQUAL(all, MESSAGES);
    OK(js_GetStreamInfo(&info, w.js, "WORK", NULL, NULL));
    CU_ASSERT_EQUAL(info->State.Msgs, 0);
    jsStreamInfo_Destroy(info);
    natsSubscription_Destroy(sub);
    end(&w);
}

static const struct unit_test tests[] = {
    UNIT_TEST(nothing_acknowledged_is_lost),
    UNIT_TEST(a_worker_outlives_the_server),
};

int main(int argc, char **argv)
{
    const char *server = getenv("SERVER_UNDER_TEST");
    if (server == NULL || access(server, X_OK) != 0) {
        printf("SKIP test_libnats_js: SERVER_UNDER_TEST names no program (%s)\n",
               server == NULL ? "unset" : server);
        return SKIPPED;
    }
    signal(SIGPIPE, SIG_IGN);
    int rc = unit_run("libnats_js", tests, sizeof tests / sizeof tests[0], argc, argv);
    nats_Close();
    return rc;
}
