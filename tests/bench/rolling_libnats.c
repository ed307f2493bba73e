/* The libnats application of rolling.mjs: a publisher, a worker, a compare-and-set loop and a watcher, with
 * the library's defaults.
 *
 * Usage: rolling-libnats URL NAME. It prints "ROLE MILLISECONDS VALUE" for each operation until its input
 * ends. The value is a number that should rise by one, or an error. */
#include <nats/nats.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { PERIOD_MS = 10, FETCH_MS = 5000 };

static jsCtx *js;
static kvStore *bucket;
static kvWatcher *watcher;
static natsSubscription *jobs;
static const char *name;
static char subject[64];

static void report(const char *role, natsStatus status, const char *value)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    printf("%s %lld %s\n", role, t.tv_sec * 1000LL + t.tv_nsec / 1000000,
           status == NATS_OK ? value : natsStatus_GetText(status));
}

static void *publish(void *unused)
{
    for (unsigned n = 1; n > 0; nats_Sleep(PERIOD_MS)) {
        char body[16];
        natsStatus s = js_Publish(NULL, js, subject, body, snprintf(body, sizeof body, "%u", n), NULL, NULL);
        report("publisher", s, body);
        n += s == NATS_OK;
    }
    return unused;
}

static void *work(void *unused)
{
    while (natsSubscription_IsValid(jobs)) {
        natsMsgList list = {0};
        natsStatus s = natsSubscription_Fetch(&list, jobs, 10, FETCH_MS, NULL);
        for (int i = 0; i < list.Count; i++)
            report("worker", natsMsg_AckSync(list.Msgs[i], NULL, NULL), natsMsg_GetData(list.Msgs[i]));
        natsMsgList_Destroy(&list);
        if (s != NATS_OK) {
            report("worker", s, "");
            nats_Sleep(PERIOD_MS);
        }
    }
    return unused;
}

static void *increment(void *unused)
{
    for (natsStatus s = NATS_OK; s != NATS_CONNECTION_CLOSED; nats_Sleep(PERIOD_MS)) {
        kvEntry *e = NULL;
        char value[24] = "";
        if ((s = kvStore_Get(&e, bucket, name)) == NATS_OK) {
            snprintf(value, sizeof value, "%ld", strtol(kvEntry_ValueString(e), NULL, 10) + 1);
            s = kvStore_UpdateString(NULL, bucket, name, value, kvEntry_Revision(e));
        }
        report("compare-and-set", s, value);
        kvEntry_Destroy(e);
    }
    return unused;
}

static void *watch(void *unused)
{
    natsStatus s;
    for (kvEntry *e = NULL; (s = kvWatcher_Next(&e, watcher, INT32_MAX)) == NATS_OK; kvEntry_Destroy(e)) {
        if (e != NULL)
            report("watcher", s, kvEntry_ValueString(e));
    }
    report("watcher", s, "");
    return unused;
}

static void on_disconnect(natsConnection *nc, void *unused)
{
    (void)nc;
    (void)unused;
    report("publisher", NATS_OK, "disconnected");
}

static void require(natsStatus s)
{
    if (s == NATS_OK)
        return;
    nats_PrintLastErrorStack(stderr);
    _exit(1);
}

int main(int argc, char **argv)
{
    void *(*const roles[])(void *) = {publish, work, increment, watch};
    natsOptions *options = NULL;
    natsConnection *nc = NULL;
    pthread_t thread;
    if (argc != 3)
        return 2;
    setvbuf(stdout, NULL, _IOLBF, 0);
    name = argv[2];
    snprintf(subject, sizeof subject, "jobs.%s", name);
    require(natsOptions_Create(&options));
    require(natsOptions_SetURL(options, argv[1]));
    require(natsOptions_SetDisconnectedCB(options, on_disconnect, NULL));
    require(natsConnection_Connect(&nc, options));
    require(natsConnection_JetStream(&js, nc, NULL));
    require(js_PullSubscribe(&jobs, js, subject, name, NULL, NULL, NULL));
    require(js_KeyValue(&bucket, js, "state"));
    require(kvStore_PutString(NULL, bucket, name, "0"));
    require(kvStore_Watch(&watcher, bucket, name, NULL));
    for (size_t i = 0; i < sizeof roles / sizeof roles[0]; i++)
        require(pthread_create(&thread, NULL, roles[i], NULL) == 0 ? NATS_OK : NATS_SYS_ERROR);
    (void)getchar();
    _exit(0);
}
