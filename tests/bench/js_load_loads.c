/* js_load_loads.c: the loads for JetStream. Each says what it measures and reports it. */
#include "js_load.h"
#include "paced.h"

#include <sys/resource.h>

#define WINDOW   4096u /* messages without an answer yet */
#define KEYS     100000u
#define MAX_SIDE 16384u

/* ---- shared parts ---- */

struct clocked {
    double started, cpu;
};

static struct clocked start_clock(const struct js_run *run)
{
    return (struct clocked){now_seconds(), cpu_seconds(&run->run.subject)};
}

static void stop_clock(const struct js_run *run, struct clocked c, uint64_t messages)
{
    double seconds = now_seconds() - c.started, cpu = cpu_seconds(&run->run.subject) - c.cpu;
    report_rate(run->run.name, messages, seconds, cpu);
    report(run->run.name, "rss_mib", (double)rss_bytes(&run->run.subject) / 1048576);
}

/* `more` is the rest of the configuration, beginning with a comma. */
static void make_stream(struct js_run *run, struct reader *r, const char *name, const char *subjects,
                        const char *more)
{
    char subject[128], body[512];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.%s", name);
    snprintf(body, sizeof body,
             "{\"name\":\"%s\",\"subjects\":[\"%s\"],\"storage\":\"%s\",\"duplicate_window\":0%s}", name,
             subjects, run->mode == JS_MEMORY ? "memory" : "file", more);
    js_ask(&run->run.net, r, subject, body);
}

static void make_consumer(struct js_run *run, struct reader *r, const char *stream, const char *config)
{
    char subject[128], body[512];
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.%s.c", stream);
    snprintf(body, sizeof body, "{\"stream_name\":\"%s\",\"config\":{\"name\":\"c\",%s}}", stream, config);
    js_ask(&run->run.net, r, subject, body);
}

/* Frames that are sent over and over, to `subjects` subjects in turn. */
static void fill(struct link *link, const char *format, unsigned subjects, unsigned size)
{
    static char payload[MAX_SIDE + 1];
    struct bytes block = {0};
    memset(payload, 'x', size);
    payload[size] = '\0';
    for (unsigned i = 0; i < subjects || block.len < 131072 || i % subjects != 0; i++) {
        char head[160];
        snprintf(head, sizeof head, format, i % subjects);
        size_t before = block.len;
        bytes_add_str(&block, head);
        char end[32];
        snprintf(end, sizeof end, " _ACK %u\r\n", size);
        bytes_add_str(&block, end);
        bytes_add_str(&block, payload);
        bytes_add_str(&block, "\r\n");
        link->out_frame = block.len - before;
    }
    link->block = block.ptr;
    link->block_len = block.len;
}

/* Publish `count` (or for `seconds`, when it is 0) with a window of unanswered ones; how many there were. */
static uint64_t publish(struct js_run *run, struct reader *r, uint64_t count, double seconds, unsigned window)
{
    struct link *link = r->link;
    double end = now_seconds() + seconds;
    uint64_t before = r->count, sent = 0;
    link->sent = link->allowed = 0;
    r->on_frame = reader_check_ack;
    for (;;) {
        uint64_t acked = r->count - before;
        bool over = count == 0 ? now_seconds() >= end : sent == count;
        if (over && acked == sent)
            break;
        if (!over) {
            sent = acked + window;
            if (count != 0 && sent > count)
                sent = count;
            link->allowed = sent * link->out_frame;
            link_pump(link);
        }
        net_turn(&run->run.net, 100);
    }
    r->on_frame = NULL;
    return sent;
}

/* ---- publishing: a bytes, many in flight into b streams ---- */

static struct reader *open_streams(struct js_run *run, unsigned size, unsigned streams)
{
    struct reader *r = reader_new(&run->run.net, "_ACK");
    for (unsigned i = 0; i < streams; i++) {
        char name[16], subject[16];
        snprintf(name, sizeof name, "S%04u", i);
        snprintf(subject, sizeof subject, "s.%04u", i);
        make_stream(run, r, name, subject, "");
    }
    fill(r->link, "PUB s.%04u", streams, size);
    return r;
}

static void play_publish(struct js_run *run, unsigned size, unsigned streams)
{
    struct reader *r = open_streams(run, size, streams);
    struct clocked clock = start_clock(run);
    uint64_t sent = publish(run, r, 0, run->run.seconds, size > 1000 ? 256 : WINDOW);
    stop_clock(run, clock, sent);
    reader_free(r);
}

/* `window` messages are in flight to one stream. */
static void play_window(struct js_run *run, unsigned size, unsigned window)
{
    struct reader *r = open_streams(run, size, 1);
    struct clocked clock = start_clock(run);
    uint64_t sent = publish(run, r, 0, run->run.seconds, window);
    stop_clock(run, clock, sent);
    reader_free(r);
}

static void publish_in_bulk(struct run *base)
{
    struct js_run *run = (struct js_run *)base; /* its first member */
    struct reader *r = reader_new(&base->net, "_ACK");
    make_stream(run, r, "BULK", "bulk", "");
    fill(r->link, "PUB bulk", 1, 128);
    publish(run, r, 0, base->seconds, 512);
}

/* Messages are published at a fixed rate, alone or beside a bulk load on another stream. */
static void play_latency(struct js_run *run, unsigned beside_bulk, unsigned unused)
{
    struct reader *r = reader_new(&run->run.net, "_PACED");
    struct bytes frame = {0};
    char text[192];
    (void)unused;
    make_stream(run, r, "S", "s", "");
    link_tell(&run->run.net, r->link, "UNSUB 1\r\n",
              strlen("UNSUB 1\r\n")); /* the API's replies to the bulk load */
    pid_t bulk = beside_bulk ? bulk_start(&run->run, publish_in_bulk) : 0;
    snprintf(text, sizeof text, "PUB s _PACED 128\r\n%0128d\r\n", 0);
    bytes_add_str(&frame, text);
    r->link->block = frame.ptr;
    r->link->block_len = r->link->out_frame = frame.len;
    r->on_frame = reader_check_ack;
    paced_run(&run->run, r->link, PACED_PUBLISHES_PER_S, &r->count);
    if (beside_bulk)
        bulk_stop(bulk);
    reader_free(r);
}

/* ---- reading ---- */

static struct reader *open_filled(struct js_run *run, const char *more)
{
    struct reader *r = reader_new(&run->run.net, "_ACK");
    make_stream(run, r, "S", "s.*", more);
    fill(r->link, "PUB s.%04u", 1000, 128);
    publish(run, r, run->messages, 0, WINDOW);
    return r;
}

/* Who pulls, and acknowledges each message. */
struct worker {
    struct reader *r;
    struct bytes out;
    uint64_t got, asked;
};

static void on_work(struct reader *r, const struct frame *f)
{
    struct worker *w = r->user;
    char text[256];
    if (f->reply[0] == '\0') { /* the end of a request */
        w->asked = w->got;
        return;
    }
    w->got++;
    snprintf(text, sizeof text, "PUB %s 4\r\n+ACK\r\n", f->reply);
    bytes_add_str(&w->out, text);
}

static void open_worker(struct js_run *run, struct worker *w, const char *inbox,
                        void (*on_frame)(struct reader *, const struct frame *))
{
    static const char no_api_replies[] = "UNSUB 1\r\n";
    w->r = reader_new(&run->run.net, inbox);
    link_tell(&run->run.net, w->r->link, no_api_replies, strlen(no_api_replies));
    w->r->user = w;
    w->r->on_frame = on_frame;
}

/* Deletes the consumer if there is time left to read the stream once more. Returns whether there is. */
static bool starts_over(struct js_run *run, struct reader *r, struct clocked clock)
{
    if (now_seconds() - clock.started >= run->run.seconds)
        return false;
    js_ask(&run->run.net, r, "$JS.API.CONSUMER.DELETE.S.c", "");
    return true;
}

static void pull_all(struct js_run *run, struct worker *w, unsigned workers, unsigned batch)
{
    char text[64];
    uint64_t total = 0;
    for (unsigned i = 0; i < workers; i++)
        w[i].got = w[i].asked = w[i].out.len = 0;
    while (total < run->messages) {
        for (unsigned i = 0; i < workers; i++) {
            if (w[i].got == w[i].asked) {
                snprintf(text, sizeof text, "{\"batch\":%u,\"expires\":1000000000}", batch);
                char request[256];
                snprintf(request, sizeof request, "PUB $JS.API.CONSUMER.MSG.NEXT.S.c _W.%u %zu\r\n%s\r\n", i,
                         strlen(text), text);
                bytes_add_str(&w[i].out, request);
                w[i].asked += batch;
            }
            if (w[i].out.len > 0)
                link_say(&run->run.net, w[i].r->link, &w[i].out);
        }
        net_turn(&run->run.net, 100);
        total = 0;
        for (unsigned i = 0; i < workers; i++)
            total += w[i].got;
    }
}

/* Several workers share a work queue, which can be read only once. */
static void play_pull(struct js_run *run, unsigned batch, unsigned workers)
{
    struct worker w[16] = {{.got = 0}};
    struct reader *r = open_filled(run, workers > 1 ? ",\"retention\":\"workqueue\"" : "");
    uint64_t total = 0;
    for (unsigned i = 0; i < workers; i++) {
        char inbox[16];
        snprintf(inbox, sizeof inbox, "_W.%u", i);
        open_worker(run, &w[i], inbox, on_work);
    }
    struct clocked clock = start_clock(run);
    do {
        make_consumer(run, r, "S",
                      "\"durable_name\":\"c\",\"ack_policy\":\"explicit\",\"max_ack_pending\":20000");
        pull_all(run, w, workers, batch);
        total += run->messages;
    } while (workers == 1 && starts_over(run, r, clock));
    stop_clock(run, clock, total);
    for (unsigned i = 0; i < workers; i++) {
        bytes_free(&w[i].out);
        reader_free(w[i].r);
    }
    reader_free(r);
}

/* Messages come by themselves: each acknowledged, or as an ordered consumer has them, with flow control. */
static void on_flow(struct reader *r, const struct frame *f)
{
    struct worker *w = r->user;
    char text[256];
    if (strncmp(f->data, "NATS/1.0 100", 12) != 0)
        w->got++;
    else if (f->reply[0] != '\0') {
        snprintf(text, sizeof text, "PUB %s 0\r\n\r\n", f->reply);
        bytes_add_str(&w->out, text);
    }
}

static void receive(struct js_run *run, struct worker *w, uint64_t count)
{
    for (double start = now_seconds(); w->got < count;) {
        net_turn(&run->run.net, 100);
        if (w->out.len > 0)
            link_say(&run->run.net, w->r->link, &w->out);
        if (now_seconds() - start > 600)
            fail("%llu of %llu messages came", (unsigned long long)w->got, (unsigned long long)count);
    }
}

static void play_push(struct js_run *run, unsigned ordered, unsigned unused)
{
    struct worker w = {.got = 0};
    struct reader *r = open_filled(run, "");
    (void)unused;
    open_worker(run, &w, "_W", ordered ? on_flow : on_work);
    struct clocked clock = start_clock(run);
    uint64_t total = 0;
    do {
        make_consumer(run, r, "S",
                      ordered
                          ? "\"deliver_subject\":\"_W\",\"ack_policy\":\"none\",\"flow_control\":true,"
                            "\"idle_heartbeat\":5000000000,\"mem_storage\":true,\"num_replicas\":1"
                          : "\"durable_name\":\"c\",\"deliver_subject\":\"_W\",\"ack_policy\":\"explicit\","
                            "\"max_ack_pending\":20000");
        total += run->messages;
        receive(run, &w, total);
    } while (starts_over(run, r, clock));
    stop_clock(run, clock, total);
    bytes_free(&w.out);
    reader_free(w.r);
    reader_free(r);
}

/* ---- key-value ---- */

static struct reader *open_bucket(struct js_run *run)
{
    struct reader *r = reader_new(&run->run.net, "_ACK");
    make_stream(
        run, r, "KV_b", "$KV.b.>",
        ",\"max_msgs_per_subject\":1,\"allow_rollup_hdrs\":true,\"deny_delete\":true,\"allow_direct\":true,"
        "\"discard\":\"new\"");
    fill(r->link, "PUB $KV.b.key%06u", KEYS, 128);
    return r;
}

static void play_put(struct js_run *run, unsigned unused, unsigned unused_too)
{
    struct reader *r = open_bucket(run);
    struct clocked clock = start_clock(run);
    (void)unused;
    (void)unused_too;
    stop_clock(run, clock, publish(run, r, 2 * KEYS, 0, WINDOW));
    reader_free(r);
}

static void check_value(struct reader *r, const struct frame *f)
{
    (void)r;
    if (strstr(f->data, "Nats-Sequence") == NULL)
        fail("no value: %s", f->data);
}

/* a keys are asked for at a time. */
static void play_get(struct js_run *run, unsigned window, unsigned unused)
{
    struct reader *r = open_bucket(run);
    struct bytes out = {0};
    uint64_t asked = 0;
    (void)unused;
    publish(run, r, KEYS, 0, WINDOW);
    r->on_frame = check_value;
    uint64_t before = r->count;
    struct clocked clock = start_clock(run);
    double end = clock.started + run->run.seconds;
    while (now_seconds() < end || r->count - before < asked) {
        for (; now_seconds() < end && asked < r->count - before + window; asked++) {
            char text[128];
            snprintf(text, sizeof text, "PUB $JS.API.DIRECT.GET.KV_b.$KV.b.key%06u _ACK 0\r\n\r\n",
                     (unsigned)(asked * 7919 % KEYS));
            bytes_add_str(&out, text);
        }
        if (out.len > 0)
            link_say(&run->run.net, r->link, &out);
        net_turn(&run->run.net, 100);
    }
    stop_clock(run, clock, asked);
    bytes_free(&out);
    reader_free(r);
}

static void play_watch(struct js_run *run, unsigned unused, unsigned unused_too)
{
    struct worker w = {.got = 0};
    struct reader *r = open_bucket(run);
    (void)unused;
    (void)unused_too;
    publish(run, r, 2 * KEYS, 0, WINDOW);
    open_worker(run, &w, "_W", on_flow);
    struct clocked clock = start_clock(run);
    make_consumer(
        run, r, "KV_b",
        "\"deliver_subject\":\"_W\",\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"$KV.b.>\","
        "\"ack_policy\":\"none\","
        "\"flow_control\":true,\"idle_heartbeat\":5000000000,\"mem_storage\":true,\"num_replicas\":1");
    receive(run, &w, KEYS);
    stop_clock(run, clock, KEYS);
    bytes_free(&w.out);
    reader_free(w.r);
    reader_free(r);
}

/* ---- start ---- */

/* From the start of the process until the last stream answers. */
static void play_start(struct js_run *run, unsigned many_streams, unsigned unused)
{
    struct run *u = &run->run;
    char last[64];
    (void)unused;
    struct reader *r = many_streams ? open_streams(run, 128, run->streams) : open_filled(run, "");
    if (many_streams)
        publish(run, r, run->streams, 0, WINDOW);
    snprintf(last, sizeof last, many_streams ? "$JS.API.STREAM.INFO.S%04u" : "$JS.API.STREAM.INFO.S",
             run->streams - 1);
    reader_free(r);
    subject_end(&u->subject);
    double start = now_seconds();
    subject_again(&u->subject);
    for (;;) {
        struct bytes ask = {0};
        r = reader_new(&run->run.net, NULL);
        char text[128];
        snprintf(text, sizeof text, "PUB %s _ASK 0\r\n\r\n", last);
        bytes_add_str(&ask, text);
        link_say(&u->net, r->link, &ask);
        bytes_free(&ask);
        for (double asked = now_seconds(); r->count == 0 && now_seconds() - asked < 5;)
            net_turn(&u->net, 1);
        bool there = strstr(r->start, "\"config\"") != NULL;
        reader_free(r);
        if (there)
            break;
    }
    report(u->name, "start_s", now_seconds() - start);
    report(u->name, "start_cpu_s", cpu_seconds(&u->subject));
    report(u->name, "rss_mib", (double)rss_bytes(&u->subject) / 1048576);
}

enum { FILES = 1 << JS_DURABLE | 1 << JS_LAZY, ALL = FILES | 1 << JS_MEMORY, LAZY = 1 << JS_LAZY };

const struct js_load js_loads[] = {
    {"publish-128", "128 bytes, many in flight", play_publish, 128, 1, ALL},
    {"publish-16k", "16 KiB, many in flight", play_publish, MAX_SIDE, 1, ALL},
    {"publish-1000", "128 bytes, many in flight, into 1,000 streams", play_publish, 128, 1000, FILES},
    {"one-128", "128 bytes, one in flight", play_window, 128, 1, ALL},
    {"one-16k", "16 KiB, one in flight", play_window, MAX_SIDE, 1, ALL},
    {"publish-512", "128 bytes, 512 in flight", play_window, 128, 512, ALL},
    {"latency-publish", "128 bytes at a fixed rate", play_latency, false, 0, FILES},
    {"latency-publish-bulk", "the same beside 512 in flight to another stream", play_latency, true, 0, FILES},
    {"pull-1", "pull one at a time, each acknowledged", play_pull, 1, 1, LAZY},
    {"pull-100", "... 100", play_pull, 100, 1, LAZY},
    {"pull-1000", "... 1,000", play_pull, 1000, 1, LAZY},
    {"push", "push, each acknowledged", play_push, false, 0, LAZY},
    {"ordered", "ordered reading with flow control", play_push, true, 0, LAZY},
    {"queue", "a work queue with 8 workers", play_pull, 10, 8, LAZY},
    {"kv-put", "key-value: put, 100,000 keys", play_put, 0, 0, FILES},
    {"kv-get", "key-value: get, 64 at a time", play_get, 64, 0, LAZY},
    {"kv-watch", "key-value: watch all keys", play_watch, 0, 0, LAZY},
    {"start-messages", "start with one large stream", play_start, false, 0, LAZY},
    {"start-streams", "start with many streams", play_start, true, 0, LAZY},
};
const size_t js_load_count = sizeof js_loads / sizeof js_loads[0];
