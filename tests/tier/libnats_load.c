/* tier-libnats URLS STREAM publish|replay|pull COUNT SIZE [WINDOW]: an ordinary libnats program for the
 * tier's tests and benchmark.
 *
 * It fills an empty stream, whose subjects are STREAM.*, or reads it from the start and compares every byte.
 * A replay outlasts outages, and prints its position now and then. The last line is the number of seconds
 * that it took. WINDOW is how many publishes may wait for their acks. */
#include <inttypes.h>
#include <nats/nats.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { WINDOW_BYTES = 8 << 20, SUBJECTS = 8, FETCH_MS = 3000, SILENCE_MS = 120000, REPORTS = 20 };

struct load {
    jsCtx *js;
    const char *stream;
    uint64_t count, next;
    int size;
    uint64_t *body;
    char subject[300];
    natsSubscription **retired;
    size_t retired_count;
};

static void require(bool ok, const char *what)
{
    if (ok)
        return;
    fprintf(stderr, "tier-libnats: %s\n", what);
    exit(1);
}

static void check(natsStatus status)
{
    require(status == NATS_OK, natsStatus_GetText(status));
}

/* The bytes depend on the sequence, and do not compress. */
static void make_message(struct load *l)
{
    snprintf(l->subject, sizeof l->subject, "%s.%d", l->stream, (int)(l->next % SUBJECTS));
    for (uint64_t i = 0; i <= (uint64_t)l->size / sizeof i; i++)
        l->body[i] = ((l->next << 24) + i) * UINT64_C(0x9e3779b97f4a7c15);
}

static void on_refusal(jsCtx *js, jsPubAckErr *error, void *ctx)
{
    (void)js;
    (void)ctx;
    require(false, error->ErrText != NULL ? error->ErrText : natsStatus_GetText(error->Err));
}

static void publish(struct load *l)
{
    for (; l->next <= l->count; l->next++) {
        make_message(l);
        check(js_PublishAsync(l->js, l->subject, l->body, l->size, NULL));
    }
    check(js_PublishAsyncComplete(l->js, &(jsPubOptions){.MaxWait = SILENCE_MS}));
}

static bool is_next(const struct load *l, const natsMsg *m)
{
    return strcmp(natsMsg_GetSubject(m), l->subject) == 0 && natsMsg_GetDataLength(m) == l->size &&
           memcmp(natsMsg_GetData(m), l->body, (size_t)l->size) == 0;
}

/* Returns false if a delivery was lost with a connection. */
static bool take(struct load *l, natsMsg *m, uint64_t delivery)
{
    jsMsgMetaData *meta;
    check(natsMsg_GetMetaData(&meta, m));
    const jsSequencePair at = meta->Sequence;
    jsMsgMetaData_Destroy(meta);
    if (at.Consumer != delivery)
        return false;
    make_message(l);
    require(at.Stream == l->next, "a message was skipped");
    require(is_next(l, m), "a message has changed");
    if (l->next++ % (l->count / REPORTS + 1) == 0)
        printf("at %" PRIu64 "\n", at.Stream);
    return true;
}

/* Ends a subscription, and keeps its memory until the connection is closed. Before version 3.6.1, libnats
 * crashes if a message arrives while its subscription is destroyed (nats.c issue 637). */
static void retire(struct load *l, natsSubscription *sub)
{
    natsStatus status = natsSubscription_Unsubscribe(sub);
    /* During an outage, only the deletion of the ephemeral consumer may fail. */
    require(!natsSubscription_IsValid(sub), natsStatus_GetText(status));
    natsSubscription **grown = realloc(l->retired, (l->retired_count + 1) * sizeof(natsSubscription *));
    require(grown != NULL, "out of memory");
    grown[l->retired_count++] = sub;
    l->retired = grown;
}

/* Reads with a new consumer, until that falls silent. */
static void consume(struct load *l)
{
    natsSubscription *sub;
    natsMsg *m;
    jsSubOptions options;
    check(jsSubOptions_Init(&options));
    options.Stream = l->stream;
    options.Config.DeliverPolicy = js_DeliverByStartSequence;
    options.Config.OptStartSeq = l->next;
    options.Config.AckPolicy = js_AckNone;
    options.Config.FlowControl = true;
    options.Config.Heartbeat = INT64_C(5000000000);
    snprintf(l->subject, sizeof l->subject, "%s.*", l->stream);
    if (js_SubscribeSync(&sub, l->js, l->subject, NULL, &options, NULL) != NATS_OK) {
        nats_Sleep(FETCH_MS / 10);
        return;
    }
    check(natsSubscription_SetPendingLimits(sub, -1, -1));
    bool goes_on = true;
    for (uint64_t delivery = 1;
         goes_on && l->next <= l->count && natsSubscription_NextMsg(&m, sub, FETCH_MS) == NATS_OK;
         delivery++) {
        goes_on = take(l, m, delivery);
        natsMsg_Destroy(m);
    }
    retire(l, sub);
}

static void replay(struct load *l)
{
    for (int64_t heard = nats_Now(); l->next <= l->count;) {
        uint64_t before = l->next;
        consume(l);
        heard = l->next > before ? nats_Now() : heard;
        require(nats_Now() - heard < SILENCE_MS, "the replay makes no progress");
    }
}

/* Gets the first message, and then reads with a durable pull consumer and acks. */
static void pull(struct load *l)
{
    natsSubscription *sub;
    natsMsg *first;
    make_message(l);
    check(js_GetMsg(&first, l->js, l->stream, 1, NULL, NULL));
    require(is_next(l, first), "the first message has changed");
    natsMsg_Destroy(first);
    snprintf(l->subject, sizeof l->subject, "%s.*", l->stream);
    check(js_PullSubscribe(&sub, l->js, l->subject, "pull", NULL, NULL, NULL));
    while (l->next <= l->count) {
        natsMsgList list;
        check(natsSubscription_Fetch(&list, sub, 1, SILENCE_MS, NULL));
        require(list.Count == 1 && take(l, list.Msgs[0], l->next), "a delivery was lost");
        check(natsMsg_Ack(list.Msgs[0], NULL));
        natsMsgList_Destroy(&list);
    }
    natsSubscription_Destroy(sub);
}

/* libnats 3.4 sometimes leaks the last asynchronous publish and its ack at the close, and one of its buffers
 * when its server is killed. This program owns none of those. */
const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void)
{
    return "leak:natsMsg_create\nleak:natsBuf_Create\n";
}

int main(int argc, char **argv)
{
    natsConnection *connection;
    jsOptions options;
    require(argc == 6 || argc == 7, "usage: URLS STREAM publish|replay|pull COUNT SIZE [WINDOW]");
    struct load l = {.stream = argv[2],
                     .count = strtoull(argv[4], NULL, 10),
                     .next = 1,
                     .size = (int)strtol(argv[5], NULL, 10)};
    l.body = malloc((size_t)l.size + sizeof *l.body);
    require(l.body != NULL, "out of memory");
    setvbuf(stdout, NULL, _IOLBF, 0);
    check(jsOptions_Init(&options));
    options.PublishAsync.MaxPending = argc == 7 ? strtol(argv[6], NULL, 10) : WINDOW_BYTES / (l.size + 1000);
    options.PublishAsync.StallWait = SILENCE_MS;
    options.PublishAsync.ErrHandler = on_refusal;
    check(natsConnection_ConnectTo(&connection, argv[1]));
    check(natsConnection_JetStream(&l.js, connection, &options));
    int64_t began = nats_Now();
    (strcmp(argv[3], "publish") == 0 ? publish : strcmp(argv[3], "pull") == 0 ? pull : replay)(&l);
    printf("%.3f\n", (double)(nats_Now() - began) / 1000);
    jsCtx_Destroy(l.js);
    natsConnection_Close(connection);
    for (size_t i = 0; i < l.retired_count; i++)
        natsSubscription_Destroy(l.retired[i]);
    free(l.retired);
    natsConnection_Destroy(connection);
    free(l.body);
    return nats_CloseAndWait(SILENCE_MS) == NATS_OK ? 0 : 1;
}
