/* fabric_load.c: loads for two servers that a route, a gateway or a leaf connection joins. What is published
 * on one is wanted on the other. Same command line and output as nats-load. CPU time and memory are those of
 * both servers, unless a metric says otherwise. */
#include "load_line.h"
#include "nats_load.h"

#include <unistd.h>

#define WINDOW   ((uint64_t)64 * 1024) /* messages that may be under way */
#define BLOCK    ((size_t)256 * 1024)
#define PATIENCE 60.0

struct pair {
    const char *name;
    double seconds;
    struct subject near, far;
    struct net here, there; /* the connections to each */
};

static double cpu_of(const struct pair *p)
{
    return cpu_seconds(&p->near) + cpu_seconds(&p->far);
}

/* Until `link`, which has a subscription, has received a message of `from`: then interest has crossed. */
static void await_interest(struct pair *p, struct link *from, struct link *link, const char *message)
{
    double deadline = now_seconds() + PATIENCE;
    uint64_t before = link->received;
    while (link->received == before) {
        link_tell(&p->here, from, message, strlen(message));
        net_turn(&p->there, 20);
        if (now_seconds() > deadline)
            fail("%s: the servers do not find each other", p->name);
    }
    while (link->received != before) { /* those that are still under way */
        before = link->received;
        net_turn(&p->there, 200);
    }
    link->received = 0;
}

/* ---- messages ---- */

static void fill(struct link *link, const char *frame, size_t len)
{
    struct bytes block = {0};
    while (block.len < BLOCK)
        bytes_add(&block, frame, len);
    link->out_frame = len;
    link->block = block.ptr;
    link->block_len = block.len;
}

static void forward(struct pair *p, const char *frame)
{
    struct link *from = link_open(&p->here), *to = link_open(&p->there);
    link_tell(&p->there, to, "SUB foo 1\r\n", 11);
    to->received = 0;
    await_interest(p, from, to, frame);
    to->in_frame = strlen(frame) + strlen(" 1");
    fill(from, frame, strlen(frame));
    from->sent = from->allowed = 0;
    double started = now_seconds(), cpu = cpu_of(p);
    while (now_seconds() - started < p->seconds) {
        from->allowed = (link_received(to) + WINDOW) * from->out_frame;
        link_pump(from);
        net_turn(&p->here, 0);
        net_turn(&p->there, 1);
    }
    from->allowed = (from->sent + from->out_frame - 1) / from->out_frame * from->out_frame;
    uint64_t wanted = from->allowed / from->out_frame;
    double deadline = now_seconds() + PATIENCE;
    while (link_received(to) < wanted) {
        link_pump(from);
        net_turn(&p->here, 0);
        net_turn(&p->there, 10);
        if (now_seconds() > deadline)
            fail("%s: %llu of %llu messages arrived", p->name, (unsigned long long)link_received(to),
                 (unsigned long long)wanted);
    }
    report_rate(p->name, wanted, now_seconds() - started, cpu_of(p) - cpu);
    free((void *)(uintptr_t)from->block);
    link_close(from);
    link_close(to);
}

static void play_forward(struct pair *p, unsigned size)
{
    char *frame;
    if (asprintf(&frame, "PUB foo %u\r\n%0*d\r\n", size, (int)size, 0) < 0)
        fail("out of memory");
    forward(p, frame);
    free(frame);
}

static void play_headers(struct pair *p, unsigned unused)
{
    (void)unused;
    forward(p, "HPUB foo " SMALL_WITH_HEADER);
}

/* ---- requests ---- */

static void ask(struct pair *p, struct link *from, struct link *to)
{
    static const char request[] = "PUB ask back 2\r\nhi\r\n", answer[] = "PUB back 2\r\nok\r\n";
    uint64_t here = from->received, there = to->received;
    from->block = (const uint8_t *)request;
    from->block_len = sizeof request - 1;
    from->block_at = 0;
    from->allowed = from->sent + sizeof request - 1;
    link_pump(from);
    while (to->received - there < sizeof "MSG ask 1 back 2\r\nhi\r\n" - 1)
        net_turn(&p->there, 1000);
    to->block = (const uint8_t *)answer;
    to->block_len = sizeof answer - 1;
    to->block_at = 0;
    to->allowed = to->sent + sizeof answer - 1;
    link_pump(to);
    while (from->received - here < sizeof "MSG back 1 2\r\nok\r\n" - 1)
        net_turn(&p->here, 1000);
}

static void play_request(struct pair *p, unsigned unused)
{
    enum { MOST = 1000000 };
    struct link *from = link_open(&p->here), *to = link_open(&p->there);
    double *took = calloc(MOST, sizeof *took);
    size_t n = 0;
    (void)unused;
    if (took == NULL)
        fail("out of memory");
    link_tell(&p->there, to, "SUB ask 1\r\n", 11);
    link_tell(&p->here, from, "SUB back 1\r\n", 12);
    await_interest(p, from, to, "PUB ask 0\r\n\r\n");
    double until = now_seconds() + 1; /* the answers' interest crosses, too */
    while (now_seconds() < until)
        net_turn(&p->here, 100);
    for (double end = now_seconds() + p->seconds, begun; n < MOST && (begun = now_seconds()) < end; n++) {
        ask(p, from, to);
        took[n] = (now_seconds() - begun) * 1e6;
    }
    report(p->name, "p50_us", percentile(took, n, 0.5));
    report(p->name, "p99_us", percentile(took, n, 0.99));
    free(took);
    from->block = to->block = NULL;
    link_close(from);
    link_close(to);
}

/* ---- interest ---- */

/* What a server needs to know what clients of the other one want. */
static void play_interest(struct pair *p, unsigned count)
{
    struct link *from = link_open(&p->here), *to = link_open(&p->there);
    struct bytes text = {0};
    uint64_t before = rss_bytes(&p->near);
    double started = now_seconds();
    for (unsigned i = 0; i < count; i++) {
        char line[64];
        snprintf(line, sizeof line, "SUB load.%07u.%u %u\r\n", i, i % 100, i + 2);
        bytes_add_str(&text, line);
        if (text.len > BLOCK || i + 1 == count) {
            link_tell(&p->there, to, text.ptr, text.len);
            text.len = 0;
        }
    }
    link_tell(&p->there, to, "SUB last 1\r\n", 12);
    await_interest(p, from, to, "PUB last 0\r\n\r\n");
    report(p->name, "seconds", now_seconds() - started);
    report(p->name, "remote_rss_mib", (double)(rss_bytes(&p->near) - before) / 1048576);
    bytes_free(&text);
    link_close(from);
    link_close(to);
}

static const struct {
    struct load_title title;
    void (*play)(struct pair *p, unsigned n);
    unsigned n;
} all[] = {
    {{"route-16", "messages of 16 bytes from one server to the other"}, play_forward, 16},
    {{"route-1k", "... of 1 KiB"}, play_forward, 1024},
    {{"route-headers", "... of 16 bytes with a header"}, play_headers, 0},
    {{"gateway-headers", "the same to another cluster"}, play_headers, 0},
    {{"leaf-headers", "the same to a leaf node"}, play_headers, 0},
    {{"route-request", "request and answer, one at a time"}, play_request, 0},
    {{"route-interest-1m", "a million subscriptions on the other server"}, play_interest, 1000000},
};
enum { LOADS = sizeof all / sizeof all[0] };

/* ---- command line ---- */

/* A load's name begins with its kind of link. In the configurations, the far server dials $URL. */
static const struct topology {
    const char *kind, *near, *far;
} topologies[] = {
    {"route", "cluster { name: c, listen: $ADDRESS }",
     "cluster { name: c, listen: \"127.0.0.1:-1\", routes: [ $URL ] }"},
    {"gateway", "gateway { name: a, listen: $ADDRESS }",
     "gateway { name: b, listen: \"127.0.0.1:-1\", gateways: [ { name: a, url: $URL } ] }"},
    {"leaf", "leafnodes { listen: $ADDRESS }", "leafnodes { remotes: [ { url: $URL } ] }"},
};

static void play(size_t at, const char *server, unsigned loops, double seconds)
{
    struct pair p = {.name = all[at].title.name, .seconds = seconds};
    char config[256];
    int holder = -1;
    uint16_t port = port_reserve(&holder);
    const struct topology *t = topologies;
    while (!slice_starts(slice_str(p.name), slice_str(t->kind)))
        t++;
    snprintf(config, sizeof config, "max_pending: 1GB\nADDRESS: \"127.0.0.1:%u\"\n%s\n", port, t->near);
    subject_start_with(&p.near, server, loops, config);
    snprintf(config, sizeof config, "max_pending: 1GB\nURL: \"nats://127.0.0.1:%u\"\n%s\n", port, t->far);
    subject_start_with(&p.far, server, loops, config);
    net_open(&p.here, p.near.port, NULL);
    net_open(&p.there, p.far.port, NULL);
    all[at].play(&p, all[at].n);
    net_close(&p.here);
    net_close(&p.there);
    subject_stop(&p.far);
    subject_stop(&p.near);
    close(holder);
}

static const struct load_title *title(size_t i)
{
    return i < LOADS ? &all[i].title : NULL;
}

int main(int argc, char **argv)
{
    static const struct load_line line = {"fabric-load", title, play};
    return load_line_main(&line, argc, argv);
}
