/* limit_load.c: plays the traffic of the other generators' loads, under the same names, on a yardstick.
 *
 * With `--server bare` the yardstick is a bare server (bare_server.h), which shows the machine's limit. With
 * the path of redis-server, the durable loads run on a Redis stream with `appendfsync always`; the others are
 * skipped. The frames have about the sizes of the NATS frames that they stand for. */
#include "bare_server.h"
#include "load_line.h"
#include "paced.h"

#include <sys/socket.h>

enum {
    LINKS_MAX = 1001,
    BLOCK = 128 << 10,
    SMALL = 30,     /* a PUB of 16 bytes */
    HEADED = 74,    /* the same with a header */
    PUBLISH = 151,  /* of 128 bytes, with a reply subject */
    PUB_ACK = 48,   /* the MSG of its acknowledgement */
    DELIVERY = 190, /* of 128 bytes by a consumer, and */
    ACK = 62,       /* its acknowledgement */
    PACED = 0,      /* in place of a window */
};

static const struct yardstick {
    struct load_title title;
    struct bare_shape shape;
    unsigned window;   /* requests in flight */
    unsigned messages; /* that one request stands for */
} all[] = {
    {{"publish-16", "read and discard"}, {BARE_RELAY, 1, SMALL, 0}, 1 << 16, 1},
    {{"fanout-1", "relay to 1"}, {BARE_RELAY, 2, SMALL, SMALL}, 1 << 16, 1},
    {{"headers", "relay to 1"}, {BARE_RELAY, 2, HEADED, HEADED}, 1 << 16, 1},
    {{"route-16", "relay to 1, through one server"}, {BARE_RELAY, 2, SMALL, SMALL}, 1 << 16, 1},
    {{"fanout-8", "relay to 8"}, {BARE_RELAY, 9, SMALL, SMALL}, 1 << 16, 8},
    {{"pairs-8", "relay to 1"}, {BARE_RELAY, 2, SMALL + 4, SMALL + 4}, 1 << 16, 1},
    {{"queue-2x8", "relay to 1"}, {BARE_RELAY, 2, SMALL, SMALL}, 1 << 16, 1},
    {{"wildcards", "relay to 2"}, {BARE_RELAY, 3, SMALL + 6, SMALL + 6}, 1 << 16, 2},
    {{"fanout-1000", "relay to 1,000"}, {BARE_RELAY, 1001, SMALL, SMALL}, 1024, 1000},
    {{"fanout-64k-4", "relay 64 KiB to 4"}, {BARE_RELAY, 5, 65553, 65553}, 64, 4},
    {{"latency-request", "relay a request and its reply"}, {BARE_SWAP, 2, SMALL + 6, SMALL + 6}, PACED, 1},
    {{"publish-512-memory", "reply"}, {BARE_REPLY, 1, PUBLISH, PUB_ACK}, 512, 1},
    {{"pull-100-lazy", "reply with a batch"}, {BARE_REPLY, 1, 100 * ACK, 100 * DELIVERY}, 1, 100},
    {{"push-lazy", "reply to each ack with a message"}, {BARE_REPLY, 1, ACK, DELIVERY}, 20000, 1},
    {{"kv-get-lazy", "reply with a value"}, {BARE_REPLY, 1, 54, 290}, 64, 1},
    {{"one-128-lazy", "append"}, {BARE_APPEND, 1, PUBLISH, PUB_ACK}, 1, 1},
    {{"one-128-durable", "append and sync"}, {BARE_SYNC, 1, PUBLISH, PUB_ACK}, 1, 1},
    {{"publish-512-durable", "append and sync"}, {BARE_SYNC, 1, PUBLISH, PUB_ACK}, 512, 1},
    {{"latency-publish-durable", "append and sync"}, {BARE_SYNC, 1, PUBLISH, PUB_ACK}, PACED, 1},
    {{"r3-one-durable", "append and sync on a quorum"}, {BARE_QUORUM, 1, PUBLISH, PUB_ACK}, 1, 1},
    {{"r3-512-durable", "append and sync on a quorum"}, {BARE_QUORUM, 1, PUBLISH, PUB_ACK}, 512, 1},
    {{"r3-128k-durable", "append and sync on a quorum"}, {BARE_QUORUM, 1, 128 << 10, PUB_ACK}, 8, 1},
};

/* Drives `links[0]`. A request is complete when every link after the first has its bytes, or the only one. */
static void drive(struct run *run, const struct yardstick *y, struct link **links, const uint64_t *replies)
{
    struct link *sender = links[0];
    uint64_t done = 0;
    double started = now_seconds();
    if (y->window == PACED) {
        paced_run(run, sender, y->shape.kind == BARE_SWAP ? PACED_REQUESTS_PER_S : PACED_PUBLISHES_PER_S,
                  replies);
        return;
    }
    for (bool over = false; !over || done<link_sent(sender); over = now_seconds() - started> run->seconds) {
        if (!over)
            sender->allowed = (done + y->window) * sender->out_frame;
        link_pump(sender);
        net_turn(&run->net, y->shape.reply == 0 && !sender->blocked ? 0 : 10);
        done = replies != NULL ? *replies : y->shape.reply == 0 ? link_sent(sender) : UINT64_MAX;
        for (unsigned i = y->shape.connections > 1;
             replies == NULL && y->shape.reply > 0 && i < y->shape.connections; i++)
            done = link_received(links[i]) < done ? link_received(links[i]) : done;
        if (now_seconds() - started > run->seconds + 60)
            fail("%s: replies are missing", run->name);
    }
    report(run->name, "rate", (double)done * y->messages / (now_seconds() - started));
}

static void echo(struct link *link, const uint8_t *bytes, size_t n)
{
    if (send(link->fd, bytes, n, MSG_NOSIGNAL) != (ssize_t)n)
        fail("a reply does not fit into the socket");
}

static void play_bare(struct run *run, const struct yardstick *y)
{
    static const uint8_t block[BLOCK];
    static struct link *links[LINKS_MAX];
    allow_descriptors(2 * LINKS_MAX);
    net_open(&run->net, 0, NULL);
    pid_t server = bare_start(&run->net, &y->shape, links);
    for (unsigned i = 0; i < y->shape.connections; i++)
        links[i]->in_frame = y->shape.reply;
    links[0]->block = block;
    links[0]->block_len = sizeof block;
    links[0]->out_frame = y->shape.request;
    if (y->shape.kind == BARE_SWAP)
        links[1]->on_read = echo;
    drive(run, y, links, NULL);
    bare_stop(server);
    for (unsigned i = 0; i < y->shape.connections; i++)
        link_close(links[i]);
}

/* XADD replies with an entry's id as a bulk string. Errors have no "$", so they end in a timeout. */
static void count_ids(struct link *link, const uint8_t *bytes, size_t n)
{
    for (size_t i = 0; i < n; i++)
        *(uint64_t *)link->user += bytes[i] == '$';
}

static void play_redis(struct run *run, const struct yardstick *y, const char *program)
{
    struct bytes block = {0};
    char frame[256];
    uint64_t ids = 0;
    subject_start_with(&run->subject, program, 0,
                       "appendonly yes\nappendfsync always\nsave \"\"\n"
                       "auto-aof-rewrite-percentage 0\n");
    net_open(&run->net, run->subject.port, NULL);
    struct link *link = link_settings(&run->net, link_socket(&run->net));
    link->out_frame = (size_t)snprintf(
        frame, sizeof frame, "*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$1\r\n*\r\n$1\r\nd\r\n$128\r\n%0128d\r\n", 0);
    while (block.len < BLOCK)
        bytes_add_str(&block, frame);
    link->block = block.ptr;
    link->block_len = block.len;
    link->on_read = count_ids;
    link->user = &ids;
    drive(run, y, &link, &ids);
    link_close(link);
    bytes_free(&block);
    subject_stop(&run->subject);
}

static void play(size_t at, const char *server, unsigned loops, double seconds)
{
    struct run run = {.name = all[at].title.name, .seconds = seconds};
    (void)loops;
    if (strcmp(server, "bare") == 0)
        play_bare(&run, &all[at]);
    else if (all[at].shape.kind == BARE_SYNC)
        play_redis(&run, &all[at], server);
    else
        return;
    net_close(&run.net);
}

static const struct load_title *title(size_t i)
{
    return i < sizeof all / sizeof all[0] ? &all[i].title : NULL;
}

int main(int argc, char **argv)
{
    static const struct load_line line = {"limit-load", title, play};
    return load_line_main(&line, argc, argv);
}
