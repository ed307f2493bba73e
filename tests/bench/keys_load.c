/* keys-load --server PATH [--go PATH] [--seconds S] [--messages N] [rate] [stuck]: ordering by key under
 * load.
 *
 * rate    16 workers that take 1 ms for a message, over 10,000 keys drawn at random: unordered, ordered by
 * key, and, with --go, that server with max_ack_pending 1. The workers check the order of each key. stuck one
 * key is never acknowledged and N messages of it follow: the server's memory before and after the consumer
 * has looked ahead.
 *
 * Prints "LOAD METRIC VALUE" like the other load generators. One thread. */
#include "js_load.h"

#include <getopt.h>
#include <signal.h>
#include <time.h>

enum { WORKERS = 16, KEYS = 10000, WINDOW = 2000 };
#define WORK_SECONDS 0.001
#define ORDERED      "\"metadata\":{\"midge.order_by\":\"token:2\"}"

struct worker {
    struct reader *r;
    unsigned index, key;
    double done_at; /* 0: it has no message */
    char reply[192];
};

static struct {
    bool checks;
    bool busy[KEYS];
    unsigned long last[KEYS];
} order;

static struct reader *begin(struct run *run, const char *server)
{
    subject_start_with(&run->subject, server, 0,
                       "jetstream { store_dir: \"js\", max_file: 64G, sync_interval: \"2m\" }\n");
    net_open(&run->net, run->subject.port, NULL);
    struct reader *r = reader_new(&run->net, "_ACK");
    js_ask(&run->net, r, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.*\"]}");
    return r;
}

static void end(struct run *run, struct reader *r)
{
    reader_free(r);
    net_close(&run->net);
    subject_stop(&run->subject);
}

/* Each body is the number of its message, in 128 digits. */
static void fill(struct run *run, struct reader *r, uint64_t count, unsigned keys)
{
    struct bytes out = {0};
    uint64_t random = 1, base = r->count;
    r->on_frame = reader_check_ack;
    for (uint64_t sent = 0; r->count - base < count; net_turn(&run->net, 10)) {
        for (; sent < count && sent - (r->count - base) < WINDOW; sent++) {
            char text[192];
            random = random * UINT64_C(6364136223846793005) + 1;
            snprintf(text, sizeof text, "PUB s.%u _ACK 128\r\n%0128llu\r\n", (unsigned)(random >> 33) % keys,
                     (unsigned long long)sent + 1);
            bytes_add_str(&out, text);
        }
        link_say(&run->net, r->link, &out);
    }
    r->on_frame = NULL;
    bytes_free(&out);
}

static void add_consumer(struct run *run, struct reader *r, const char *more)
{
    char body[512];
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\","
             "\"ack_wait\":3600000000000,%s}}",
             more);
    js_ask(&run->net, r, "$JS.API.CONSUMER.CREATE.S.c", body);
}

/* ---- workers ---- */

static void on_work(struct reader *r, const struct frame *f)
{
    struct worker *w = r->user;
    unsigned long number = strtoul(f->data, NULL, 10);
    if (strcmp(f->subject, "_ASK") == 0) /* every reader gets the API's replies */
        return;
    if (f->reply[0] == '\0' || sscanf(f->subject, "s.%u", &w->key) != 1 || w->key >= KEYS)
        fail("a worker got %s", f->data);
    if (order.checks && (order.busy[w->key] || number <= order.last[w->key]))
        fail("message %lu of key %u is out of order", number, w->key);
    order.busy[w->key] = true;
    order.last[w->key] = number;
    memcpy(w->reply, f->reply, sizeof w->reply);
    w->done_at = now_seconds() + WORK_SECONDS;
}

/* Acknowledges the worker's message, if it has one, and pulls the next. */
static void go_on(struct run *run, struct worker *w)
{
    struct bytes out = {0};
    char text[256];
    if (w->done_at > 0) {
        order.busy[w->key] = false;
        snprintf(text, sizeof text, "PUB %s 0\r\n\r\n", w->reply);
        bytes_add_str(&out, text);
    }
    w->done_at = 0;
    snprintf(text, sizeof text, "PUB $JS.API.CONSUMER.MSG.NEXT.S.c _W.%u 1\r\n1\r\n", w->index);
    bytes_add_str(&out, text);
    link_say(&run->net, w->r->link, &out);
    bytes_free(&out);
}

static void hire(struct run *run, struct worker *w, unsigned index)
{
    char inbox[16];
    snprintf(inbox, sizeof inbox, "_W.%u", index);
    *w = (struct worker){.r = reader_new(&run->net, inbox), .index = index};
    w->r->user = w;
    w->r->on_frame = on_work;
    go_on(run, w);
}

/* Returns the messages that were done in a second. The stream holds more than the workers can do. */
static double measure_rate(const char *name, const char *server, const char *config, bool checks,
                           double seconds)
{
    struct run run = {.name = name};
    struct worker workers[WORKERS];
    struct reader *r = begin(&run, server);
    uint64_t done = 0;
    fill(&run, r, (uint64_t)(seconds * (double)WORKERS / WORK_SECONDS) + KEYS, KEYS);
    add_consumer(&run, r, config);
    memset(&order, 0, sizeof order);
    order.checks = checks;
    for (unsigned i = 0; i < WORKERS; i++)
        hire(&run, &workers[i], i);
    double start = now_seconds(), cpu = cpu_seconds(&run.subject);
    while (now_seconds() - start < seconds) {
        for (struct worker *w = workers; w < workers + WORKERS; w++) {
            if (w->done_at > 0 && w->done_at <= now_seconds()) {
                go_on(&run, w);
                done++;
            }
        }
        nanosleep(&(struct timespec){.tv_nsec = 10000}, NULL); /* leaves the processor to the server */
        net_turn(&run.net, 0);
    }
    double rate = (double)done / (now_seconds() - start);
    report(name, "msgs/s", rate);
    report(name, "server-cpu-us/msg",
           (cpu_seconds(&run.subject) - cpu) * 1e6 / (double)(done > 0 ? done : 1));
    for (unsigned i = 0; i < WORKERS; i++)
        reader_free(workers[i].r);
    end(&run, r);
    return rate;
}

static void play_rate(const char *server, const char *go, double seconds)
{
    double plain = measure_rate("unordered", server, "\"max_ack_pending\":1000", false, seconds);
    double ordered = measure_rate("ordered", server, ORDERED, true, seconds);
    report("ordered", "of-unordered", ordered / plain);
    if (go != NULL)
        report("ordered", "of-go-one-pending",
               ordered / measure_rate("go-one-pending", go, "\"max_ack_pending\":1", true, seconds));
}

static void play_stuck(const char *server, uint64_t messages)
{
    struct run run = {.name = "stuck"};
    struct worker worker;
    struct reader *r = begin(&run, server);
    const char *info = "";
    char all[48];
    fill(&run, r, messages + 1, 1);
    uint64_t before = rss_bytes(&run.subject);
    add_consumer(&run, r, ORDERED);
    memset(&order, 0, sizeof order);
    hire(&run, &worker, 0);
    snprintf(all, sizeof all, "\"waiting_messages\":%llu,", (unsigned long long)messages);
    while (strstr(info, "\"look_ahead_full\":true") == NULL && strstr(info, all) == NULL) {
        net_turn(&run.net, 50);
        info = js_ask(&run.net, r, "$JS.API.CONSUMER.INFO.S.c", "");
    }
    report("stuck", "messages-behind", (double)messages);
    report("stuck", "waiting", strtod(strchr(strstr(info, "\"waiting_messages\""), ':') + 1, NULL));
    report("stuck", "rss-before-MiB", (double)before / (1 << 20));
    report("stuck", "rss-after-MiB", (double)rss_bytes(&run.subject) / (1 << 20));
    reader_free(worker.r);
    end(&run, r);
}

static int usage(void)
{
    fputs("usage: keys-load --server PATH [--go PATH] [--seconds S] [--messages N] [rate] [stuck]\n", stderr);
    return 2;
}

int main(int argc, char **argv)
{
    static const struct option flags[] = {{"server", required_argument, NULL, 's'},
                                          {"go", required_argument, NULL, 'g'},
                                          {"seconds", required_argument, NULL, 't'},
                                          {"messages", required_argument, NULL, 'm'},
                                          {NULL, 0, NULL, 0}};
    const char *server = NULL, *go = NULL;
    double seconds = 5;
    uint64_t messages = 1000000;
    for (int c; (c = getopt_long(argc, argv, "", flags, NULL)) != -1;) {
        if (c == 's')
            server = optarg;
        else if (c == 'g')
            go = optarg;
        else if (c == 't')
            seconds = strtod(optarg, NULL);
        else if (c == 'm')
            messages = strtoull(optarg, NULL, 10);
        else
            return usage();
    }
    if (server == NULL || optind == argc || seconds <= 0 || messages == 0)
        return usage();
    signal(SIGPIPE, SIG_IGN);
    for (int i = optind; i < argc; i++) {
        if (strcmp(argv[i], "rate") == 0)
            play_rate(server, go, seconds);
        else if (strcmp(argv[i], "stuck") == 0)
            play_stuck(server, messages);
        else
            return usage();
    }
    return 0;
}
