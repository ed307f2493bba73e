/* cluster_load.c: loads for three servers with JetStream, whose streams have three replicas. Same command
 * line and output as nats-load; CPU time and memory are those of all three.
 *
 * NAME-durable and NAME-lazy differ in `sync_interval`, as in js-load. midge has an acknowledged message on
 * most disks either way, except in NAME-written, whose streams have `midge.replica_ack: written`. */
#include "js_load.h"
#include "load_line.h"

#include <unistd.h>

constexpr double PATIENCE_S = 60;

enum {
    SERVERS = 3,
    STREAMS = 100, /* of the idle cluster */
    DEATHS = 5,    /* of leaders; the median counts */
    PAYLOAD = 128,
    LARGE = 128 << 10,
    RETRY_MS = 20,
    WAITING = 6, /* clients that each wait for a reply */
};

struct trio {
    const char *name;
    double seconds;
    struct subject servers[SERVERS];
    struct net nets[SERVERS];
    int holders[SERVERS];
};

static double cpu_of(const struct trio *t)
{
    double sum = 0;
    for (int i = 0; i < SERVERS; i++)
        sum += cpu_seconds(&t->servers[i]);
    return sum;
}

static void report_memory(const struct trio *t)
{
    uint64_t sum = 0;
    for (int i = 0; i < SERVERS; i++)
        sum += rss_bytes(&t->servers[i]);
    report(t->name, "rss_mib", (double)sum / 1048576);
}

static void rest(struct net *net, double seconds)
{
    for (double end = now_seconds() + seconds; now_seconds() < end;)
        net_turn(net, 20);
}

/* ---- clients ---- */

/* A cluster needs a moment until it has a leader, and a new stream until it has one. */
static const char *ask_until_good(struct trio *t, int server, struct reader *r, const char *subject,
                                  const char *body)
{
    const char *answer;
    for (double end = now_seconds() + PATIENCE_S;
         (answer = js_try(&t->nets[server], r, subject, body)) == NULL;) {
        if (now_seconds() > end)
            fail("%s: %s: %s", t->name, subject, r->start);
        rest(&t->nets[server], 0.1);
    }
    return answer;
}

/* Returns which server leads it. */
static int make_stream(struct trio *t, int server, struct reader *r, unsigned number, const char *retention)
{
    char subject[64], body[256];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.S%u", number);
    snprintf(body, sizeof body,
             "{\"name\":\"S%u\",\"subjects\":[\"s.%u\"],\"num_replicas\":3,\"retention\":\"%s\",\"metadata\":"
             "{%s}}",
             number, number, retention,
             strstr(t->name, "-written") != NULL ? "\"midge.replica_ack\":\"written\"" : "");
    ask_until_good(t, server, r, subject, body);
    snprintf(subject, sizeof subject, "$JS.API.STREAM.INFO.S%u", number);
    for (double end = now_seconds() + PATIENCE_S; now_seconds() < end; rest(&t->nets[server], 0.1)) {
        const char *leader = strstr(ask_until_good(t, server, r, subject, ""), "\"leader\":\"n");
        if (leader != NULL)
            return leader[sizeof "\"leader\":\"n" - 1] - '0';
    }
    fail("%s: nobody leads S%u", t->name, number);
}

/* ---- publishing ---- */

/* The payloads are JSON records with random numbers, which compress about as well as real documents. */
static void fill(struct link *link, unsigned size)
{
    struct bytes block = {0};
    char text[96];
    for (uint64_t random = 1; block.len < 65536;) {
        size_t start = block.len;
        snprintf(text, sizeof text, "PUB s.0 _ACK %u\r\n", size);
        bytes_add_str(&block, text);
        size_t end = block.len + size;
        while (block.len < end) {
            random = random * UINT64_C(6364136223846793005) + 1;
            snprintf(text, sizeof text, "{\"id\":\"%016llx\",\"amount\":%u,\"state\":\"open\"},",
                     (unsigned long long)random, (unsigned)(random >> 44));
            bytes_add_str(&block, text);
        }
        block.len = end;
        bytes_add_str(&block, "\r\n");
        link->out_frame = block.len - start;
    }
    link->block = block.ptr;
    link->block_len = block.len;
}

static double io_of(const struct trio *t, const char *counter)
{
    uint64_t sum = 0;
    for (int i = 0; i < SERVERS; i++)
        sum += io_counter(&t->servers[i], counter);
    return (double)sum;
}

/* The publisher is connected to the leader, so that every round has the same hops. */
static void publish(struct trio *t, unsigned window, unsigned size)
{
    struct reader *r = reader_new(&t->nets[0], NULL);
    struct net *net = &t->nets[make_stream(t, 0, r, 0, "limits")];
    reader_free(r);
    r = reader_new(net, "_ACK");
    rest(net, 0.3);
    fill(r->link, size);
    double written = io_of(t, "write_bytes"), cancelled = io_of(t, "cancelled_write_bytes");
    r->on_frame = reader_check_ack;
    uint64_t before = r->count, sent = 0;
    double started = now_seconds(), cpu = cpu_of(t);
    r->link->sent = r->link->allowed = 0;
    for (bool over = false; !over || r->count - before < sent;) {
        over = over || now_seconds() - started > t->seconds;
        if (!over) {
            sent = r->count - before + window;
            r->link->allowed = sent * r->link->out_frame;
            link_pump(r->link);
        }
        net_turn(net, 100);
        if (now_seconds() - started > t->seconds + PATIENCE_S)
            fail("%s: %llu of %llu were acknowledged", t->name, (unsigned long long)(r->count - before),
                 (unsigned long long)sent);
    }
    report_rate(t->name, sent, now_seconds() - started, cpu_of(t) - cpu);
    written = io_of(t, "write_bytes") - written;
    cancelled = io_of(t, "cancelled_write_bytes") - cancelled; /* deleted before they left the page cache */
    report(t->name, "file_bytes", written / (double)sent);
    report(t->name, "disk_bytes", (written - cancelled) / (double)sent);
    report_memory(t);
    reader_free(r);
}

static void play_publish(struct trio *t, unsigned window)
{
    publish(t, window, PAYLOAD);
}

static void play_large(struct trio *t, unsigned window)
{
    publish(t, window, LARGE);
}

/* ---- one worker ---- */

#define FETCH "PUB $JS.API.CONSUMER.MSG.NEXT.S0.c _JOB 1\r\n1\r\n"

static void add_consumer(struct trio *t, struct reader *r)
{
    ask_until_good(
        t, 0, r, "$JS.API.CONSUMER.CREATE.S0.c",
        "{\"stream_name\":\"S0\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\"}}");
}

static void ack_and_fetch(struct reader *r, const struct frame *f)
{
    char text[320];
    if (f->reply[0] == '\0')
        fail("no job: %s", f->data);
    snprintf(text, sizeof text, "PUB %s 0\r\n\r\n" FETCH, f->reply);
    bytes_add_str(r->user, text);
}

/* The worker fetches one job at a time, and acks it without a reply. A publisher keeps `backlog` jobs ahead.
 */
static void play_worker(struct trio *t, unsigned backlog)
{
    struct net *net = &t->nets[0];
    struct reader *publisher = reader_new(net, "_ACK");
    struct bytes out = {0};
    make_stream(t, 0, publisher, 0, "workqueue");
    add_consumer(t, publisher);
    struct reader *worker = reader_new(net, "_JOB");
    rest(net, 0.3);
    fill(publisher->link, PAYLOAD);
    publisher->on_frame = reader_check_ack;
    worker->on_frame = ack_and_fetch;
    worker->user = &out;
    bytes_add_str(&out, FETCH);
    double started = now_seconds(), cpu = cpu_of(t);
    while (now_seconds() - started < t->seconds) {
        publisher->link->allowed = (worker->count + backlog) * publisher->link->out_frame;
        link_pump(publisher->link);
        link_say(net, worker->link, &out);
        net_turn(net, 100);
    }
    report_rate(t->name, worker->count, now_seconds() - started, cpu_of(t) - cpu);
    bytes_free(&out);
    reader_free(worker);
    reader_free(publisher);
}

/* ---- clients that wait ---- */

/* The steps of a job are a publish, a fetch and a confirmed ack. Each begins with the reply to the last. */
struct waiting {
    struct reader *reader;
    struct bytes out;
    char inbox[16];
    unsigned steps; /* of a job */
};

static void take_step(struct waiting *w, const char *ack)
{
    char text[512];
    const uint64_t step = w->reader->count % w->steps;
    if (step == 0)
        snprintf(text, sizeof text, "PUB s.0 %s %d\r\n%0*d\r\n", w->inbox, 2 * PAYLOAD, 2 * PAYLOAD, 0);
    else if (step == 1)
        snprintf(text, sizeof text, "PUB $JS.API.CONSUMER.MSG.NEXT.S0.c %s 1\r\n1\r\n", w->inbox);
    else
        snprintf(text, sizeof text, "PUB %s %s 0\r\n\r\n", ack, w->inbox);
    bytes_add_str(&w->out, text);
}

static void on_step_done(struct reader *r, const struct frame *f)
{
    struct waiting *w = r->user;
    if (r->count % w->steps == 1 % w->steps)
        reader_check_ack(r, f);
    if (r->count % w->steps == 2 && f->reply[0] == '\0')
        fail("no job: %s", f->data);
    take_step(w, f->reply);
}

static void play_waiting(struct trio *t, unsigned steps)
{
    struct waiting clients[WAITING] = {};
    struct reader *r = reader_new(&t->nets[0], NULL);
    struct net *net = &t->nets[make_stream(t, 0, r, 0, steps > 1 ? "workqueue" : "limits")];
    if (steps > 1)
        add_consumer(t, r);
    reader_free(r);
    for (unsigned i = 0; i < WAITING; i++) {
        struct waiting *w = &clients[i];
        snprintf(w->inbox, sizeof w->inbox, "_STEP.%u", i);
        w->steps = steps;
        w->reader = reader_new(net, w->inbox);
        w->reader->on_frame = on_step_done;
        w->reader->user = w;
        take_step(w, NULL);
    }
    rest(net, 0.3);
    double started = now_seconds(), cpu = cpu_of(t);
    while (now_seconds() - started < t->seconds) {
        for (unsigned i = 0; i < WAITING; i++)
            link_say(net, clients[i].reader->link, &clients[i].out);
        net_turn(net, 100);
    }
    uint64_t jobs = 0;
    for (unsigned i = 0; i < WAITING; i++) {
        jobs += clients[i].reader->count / steps;
        bytes_free(&clients[i].out);
        reader_free(clients[i].reader);
    }
    report_rate(t->name, jobs, now_seconds() - started, cpu_of(t) - cpu);
}

/* ---- nothing to do ---- */

static void play_idle(struct trio *t, unsigned streams)
{
    struct reader *r = reader_new(&t->nets[0], "_ACK");
    for (unsigned i = 0; i < streams; i++)
        make_stream(t, 0, r, i, "limits");
    rest(&t->nets[0], 3);
    double started = now_seconds(), cpu = cpu_of(t);
    rest(&t->nets[0], t->seconds < 10 ? 10 : t->seconds);
    report(t->name, "cpu_ms_per_s", (cpu_of(t) - cpu) * 1000 / (now_seconds() - started));
    report_memory(t);
    reader_free(r);
}

/* ---- a leader dies ---- */

static void count_ack(struct reader *r, const struct frame *f)
{
    if (strstr(f->data, "\"seq\":") != NULL)
        ++*(uint64_t *)r->user;
}

/* How long a publisher elsewhere waits for its next acknowledgement. */
static double one_death(struct trio *t, unsigned number)
{
    char text[96];
    uint64_t stored = 0;
    struct reader *r = reader_new(&t->nets[0], "_ACK");
    int leader = make_stream(t, 0, r, number, "limits"), other = (leader + 1) % SERVERS;
    reader_free(r);
    r = reader_new(&t->nets[other], "_ACK");
    r->on_frame = count_ack;
    r->user = &stored;
    snprintf(text, sizeof text, "PUB s.%u _ACK 2\r\nhi\r\n", number);
    for (double end = now_seconds() + PATIENCE_S; stored == 0 && now_seconds() < end;
         rest(&t->nets[other], 0.1))
        link_tell(&t->nets[other], r->link, text, strlen(text));
    rest(&t->nets[other], 2); /* the last ones are answered, too */
    process_kill(&t->servers[leader].process);
    double died = now_seconds(), waited;
    stored = 0;
    while (stored == 0) {
        link_tell(&t->nets[other], r->link, text, strlen(text));
        net_turn(&t->nets[other], RETRY_MS);
        if (now_seconds() - died > PATIENCE_S)
            fail("%s: nobody took over", t->name);
    }
    waited = now_seconds() - died;
    reader_free(r);
    subject_again(&t->servers[leader]);
    return waited;
}

static void play_death(struct trio *t, unsigned deaths)
{
    double took[DEATHS];
    for (unsigned i = 0; i < deaths; i++)
        took[i] = one_death(t, i) * 1000;
    report(t->name, "ms_without_answer", percentile(took, deaths, 0.5));
}

/* ---- the program ---- */

static const struct {
    struct load_title title;
    void (*play)(struct trio *t, unsigned n);
    unsigned n;
    const char *sync;
} all[] = {
    {{"r3-512-durable", "128 bytes, 512 without an answer yet"}, play_publish, 512, "always"},
    {{"r3-512-lazy", "... with `sync_interval` left alone"}, play_publish, 512, "\"2m\""},
    {{"r3-one-durable", "128 bytes, one at a time"}, play_publish, 1, "always"},
    {{"r3-one-lazy", "... with `sync_interval` left alone"}, play_publish, 1, "\"2m\""},
    {{"r3-128k-durable", "128 KiB, 8 in flight"}, play_large, 8, "always"},
    {{"r3-128k-lazy", "... with `sync_interval` left alone"}, play_large, 8, "\"2m\""},
    {{"r3-worker", "one worker fetches single jobs from a work queue"}, play_worker, 100, "\"2m\""},
    {{"r3-one-written", "128 bytes, one at a time, with `written`"}, play_publish, 1, "\"2m\""},
    {{"r3-200-written", "... 200 without an answer yet"}, play_publish, 200, "\"2m\""},
    {{"r3-clients-durable", "six clients that each wait for their PubAck"}, play_waiting, 1, "always"},
    {{"r3-clients-written", "... with `written`"}, play_waiting, 1, "\"2m\""},
    {{"r3-jobs-durable", "six workers publish, fetch and wait for their ack"}, play_waiting, 3, "always"},
    {{"r3-jobs-written", "... with `written`"}, play_waiting, 3, "\"2m\""},
    {{"r3-idle", "100 streams that nobody uses"}, play_idle, STREAMS, "\"2m\""},
    {{"r3-death", "the server that leads a stream is killed"}, play_death, DEATHS, "\"2m\""},
};
enum { LOADS = sizeof all / sizeof all[0] };

static void play(size_t at, const char *server, unsigned loops, double seconds)
{
    struct trio t = {.name = all[at].title.name, .seconds = seconds};
    uint16_t routes[SERVERS];
    char config[768];
    for (int i = 0; i < SERVERS; i++)
        routes[i] = port_reserve(&t.holders[i]);
    for (int i = 0; i < SERVERS; i++) {
        snprintf(config, sizeof config,
                 "server_name: n%d\njetstream { store_dir: \"js\", max_mem: 1G, max_file: 16G, "
                 "sync_interval: %s }\n"
                 "cluster { name: c, listen: \"127.0.0.1:%u\", routes: [ \"nats://127.0.0.1:%u\", "
                 "\"nats://127.0.0.1:%u\", \"nats://127.0.0.1:%u\" ] }\n",
                 i, all[at].sync, routes[i], routes[0], routes[1], routes[2]);
        subject_start_with(&t.servers[i], server, loops, config);
    }
    for (int i = 0; i < SERVERS; i++)
        net_open(&t.nets[i], t.servers[i].port, NULL);
    all[at].play(&t, all[at].n);
    for (int i = 0; i < SERVERS; i++) {
        net_close(&t.nets[i]);
        subject_stop(&t.servers[i]);
        close(t.holders[i]);
    }
}

static const struct load_title *title(size_t i)
{
    return i < LOADS ? &all[i].title : NULL;
}

int main(int argc, char **argv)
{
    static const struct load_line line = {"cluster-load", title, play};
    return load_line_main(&line, argc, argv);
}
