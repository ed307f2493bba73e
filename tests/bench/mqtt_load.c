/* mqtt_load.c: loads of MQTT 3.1.1 clients, for side-by-side measurements.
 *
 *     mqtt-load --server PATH [--loops N] [--seconds S] [--list] LOAD...
 *
 * DIVISOR=N in the environment divides the number of clients or topics by N.
 * The server may be a mosquitto, too. As nats-load (nats_load.h): one epoll thread, frames of one length,
 * lines "LOAD METRIC VALUE". */
#include "load_line.h"
#include "nats_load.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define TOPIC    "sensors/kitchen/temp"
#define PAYLOAD  "0123456789abcdef"
#define FRAMES   4096u /* in a block */
#define WINDOW   ((uint64_t)4096)
#define UNACKED  ((uint64_t)500) /* of QoS 1, for each publisher */
#define BATCH    50u             /* requests or connections at a time */
#define PATIENCE 60.0            /* seconds for the last answer */

/* ---- clients ---- */

static size_t put_text(uint8_t *out, const char *text)
{
    size_t n = strlen(text);
    out[0] = (uint8_t)(n >> 8);
    out[1] = (uint8_t)n;
    memcpy(out + 2, text, n);
    return n + 2;
}

/* A CONNECT without keep alive; `number` makes the client id. */
static void send_connect_with(int fd, unsigned number, uint8_t flags)
{
    uint8_t packet[64] = {0x10, 0, 0, 4, 'M', 'Q', 'T', 'T', 4, flags, 0, 0};
    char id[16];
    snprintf(id, sizeof id, "load%u", number);
    size_t n = 12 + put_text(packet + 12, id);
    packet[1] = (uint8_t)(n - 2);
    if (send(fd, packet, n, MSG_NOSIGNAL) != (ssize_t)n)
        fail("send: %s", strerror(errno));
}

static void send_connect(int fd, unsigned number)
{
    send_connect_with(fd, number, 2); /* a clean session */
}

static void expect(int fd, size_t n)
{
    uint8_t answer[16];
    if (recv(fd, answer, n, MSG_WAITALL) != (ssize_t)n)
        fail("no answer");
}

static struct link *open_client(struct net *net, unsigned number, bool subscribes)
{
    uint8_t packet[64] = {0x82, 0, 0, 1};
    int fd = link_socket(net);
    send_connect(fd, number);
    expect(fd, 4);
    if (subscribes) {
        size_t n = 4 + put_text(packet + 4, TOPIC) + 1; /* QoS 0 */
        packet[1] = (uint8_t)(n - 2);
        if (send(fd, packet, n, MSG_NOSIGNAL) != (ssize_t)n)
            fail("send: %s", strerror(errno));
        expect(fd, 5);
    }
    return link_settings(net, fd);
}

/* PUBLISH packets with ids from 1 on, if QoS 1. */
static void fill_block(struct link *link, int qos)
{
    uint8_t packet[64];
    struct bytes block = {0};
    for (unsigned id = 1; id <= FRAMES; id++) {
        packet[0] = qos == 0 ? 0x30 : 0x32;
        size_t n = 2 + put_text(packet + 2, TOPIC);
        if (qos > 0) {
            packet[n++] = (uint8_t)(id >> 8);
            packet[n++] = (uint8_t)id;
        }
        memcpy(packet + n, PAYLOAD, sizeof PAYLOAD - 1);
        n += sizeof PAYLOAD - 1;
        packet[1] = (uint8_t)(n - 2);
        link->out_frame = n;
        bytes_add(&block, packet, n);
    }
    link->block = block.ptr;
    link->block_len = block.len;
}

static void close_clients(struct link **links, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        free((void *)(uintptr_t)links[i]->block);
        link_close(links[i]);
    }
    free(links);
}

static struct link **new_list(unsigned count)
{
    struct link **links = calloc(count, sizeof(struct link *));
    if (links == NULL)
        fail("out of memory");
    return links;
}

/* ---- loads ---- */

struct clocked {
    double started, cpu;
};

static struct clocked start_clock(const struct run *run)
{
    return (struct clocked){now_seconds(), cpu_seconds(&run->subject)};
}

static void stop_clock(const struct run *run, struct clocked c, uint64_t messages)
{
    report(run->name, "rate", (double)messages / (now_seconds() - c.started));
    report(run->name, "cpu_s_per_million", (cpu_seconds(&run->subject) - c.cpu) / ((double)messages / 1e6));
    report(run->name, "rss_mib", (double)rss_bytes(&run->subject) / 1048576);
}

static uint64_t least_received(struct link **links, unsigned count)
{
    uint64_t least = UINT64_MAX;
    for (unsigned i = 0; i < count; i++)
        least = link_received(links[i]) < least ? link_received(links[i]) : least;
    return least;
}

/* One publisher with QoS 0, `count` subscribers. */
static void play_fanout(struct run *run, unsigned count)
{
    struct link **links = new_list(count + 1), **subscribers = links + 1;
    links[0] = open_client(&run->net, 0, false);
    fill_block(links[0], 0);
    for (unsigned i = 0; i < count; i++) {
        subscribers[i] = open_client(&run->net, i + 1, true);
        subscribers[i]->in_frame = links[0]->out_frame;
    }
    struct clocked clock = start_clock(run);
    double end = clock.started + run->seconds;
    uint64_t arrived = 0;
    while (now_seconds() < end || arrived * links[0]->out_frame < links[0]->sent) {
        if (now_seconds() < end)
            links[0]->allowed = (arrived + WINDOW) * links[0]->out_frame;
        link_pump(links[0]);
        net_turn(&run->net, 1);
        arrived = least_received(subscribers, count);
        if (now_seconds() > end + PATIENCE)
            fail("messages are missing");
        if (now_seconds() >= end) /* whole packets */
            links[0]->allowed =
                (links[0]->sent + links[0]->out_frame - 1) / links[0]->out_frame * links[0]->out_frame;
    }
    stop_clock(run, clock, arrived * count);
    close_clients(links, count + 1);
}

/* `count` publishers with QoS 1 whose messages nobody wants. */
static void play_publish(struct run *run, unsigned count)
{
    struct link **links = new_list(count);
    for (unsigned i = 0; i < count; i++) {
        links[i] = open_client(&run->net, i, false);
        links[i]->in_frame = 4; /* PUBACK */
        fill_block(links[i], 1);
    }
    struct clocked clock = start_clock(run);
    uint64_t acked = 0;
    while (now_seconds() < clock.started + run->seconds) {
        for (unsigned i = 0; i < count; i++) {
            links[i]->allowed = (link_received(links[i]) + UNACKED) * links[i]->out_frame;
            link_pump(links[i]);
        }
        net_turn(&run->net, 1);
    }
    for (unsigned i = 0; i < count; i++)
        acked += link_received(links[i]);
    stop_clock(run, clock, acked);
    close_clients(links, count);
}

/* What a client costs that does nothing. */
static void play_idle(struct run *run, unsigned count)
{
    struct link **links = new_list(count);
    close(open_client(&run->net, count, false)->fd); /* the account has its streams */
    double before = (double)rss_bytes(&run->subject);
    for (unsigned i = 0; i < count; i++)
        links[i] = open_client(&run->net, i, false);
    sleep(2);
    report(run->name, "kib_per_client", ((double)rss_bytes(&run->subject) - before) / 1024 / count);
    close_clients(links, count);
}

/* All clients come at once, as after a restart. */
static void play_storm(struct run *run, unsigned count)
{
    struct link **links = new_list(count);
    double started = now_seconds(), cpu = cpu_seconds(&run->subject);
    for (unsigned i = 0; i < count; i++) {
        int fd = link_socket(&run->net);
        send_connect(fd, i);
        links[i] = link_settings(&run->net, fd);
        links[i]->in_frame = 4; /* CONNACK */
    }
    while (least_received(links, count) == 0) {
        net_turn(&run->net, 10);
        if (now_seconds() > started + PATIENCE)
            fail("not all are let in");
    }
    report(run->name, "seconds", now_seconds() - started);
    report(run->name, "cpu_s", cpu_seconds(&run->subject) - cpu);
    close_clients(links, count);
}

/* ---- loads that wait for each reply ---- */

static void send_all(int fd, const uint8_t *bytes, size_t n)
{
    if (send(fd, bytes, n, MSG_NOSIGNAL) != (ssize_t)n)
        fail("send: %s", strerror(errno));
}

/* Topics and ids have one length, so that every packet has. Returns that of the packet. */
static size_t send_publish(int fd, uint8_t first_byte, unsigned number)
{
    uint8_t packet[64] = {first_byte};
    char topic[32];
    snprintf(topic, sizeof topic, "site/%07u/state", number);
    size_t n = 2 + put_text(packet + 2, topic);
    packet[n++] = (uint8_t)(1 + number / 256 % 255);
    packet[n++] = (uint8_t)number;
    memcpy(packet + n, PAYLOAD, sizeof PAYLOAD - 1);
    n += sizeof PAYLOAD - 1;
    packet[1] = (uint8_t)(n - 2);
    send_all(fd, packet, n);
    return n;
}

/* Publishes one message of QoS 1 to each of `count` topics. Returns the length of a packet. */
static size_t publish_to_all(struct run *run, unsigned count, bool retain)
{
    int fd = link_socket(&run->net);
    size_t n = 0;
    send_connect(fd, count);
    expect(fd, 4);
    for (unsigned i = 0; i < count + BATCH; i++) {
        if (i < count)
            n = send_publish(fd, retain ? 0x33 : 0x32, i);
        if (i >= BATCH)
            expect(fd, 4);
    }
    close(fd);
    return n;
}

static void send_subscribe(int fd, const char *filter, uint8_t qos)
{
    uint8_t packet[64] = {0x82, 0, 0, 1};
    size_t n = 4 + put_text(packet + 4, filter);
    packet[n++] = qos;
    packet[1] = (uint8_t)(n - 2);
    send_all(fd, packet, n);
}

static void report_phase(const struct run *run, const char *phase, struct clocked c)
{
    char metric[32];
    snprintf(metric, sizeof metric, "%s_seconds", phase);
    report(run->name, metric, now_seconds() - c.started);
    snprintf(metric, sizeof metric, "%s_cpu_s", phase);
    report(run->name, metric, cpu_seconds(&run->subject) - c.cpu);
}

/* `count` retained topics are stored, and a new subscriber gets all of them. */
static void play_retained(struct run *run, unsigned count)
{
    struct clocked clock = start_clock(run);
    size_t frame = publish_to_all(run, count, true) - 2; /* they arrive with QoS 0, without an id */
    report_phase(run, "store", clock);
    int fd = link_socket(&run->net);
    send_connect(fd, 0);
    expect(fd, 4);
    clock = start_clock(run);
    send_subscribe(fd, "site/#", 0);
    expect(fd, 5);
    struct link *link = link_settings(&run->net, fd);
    link->in_frame = frame;
    while (link_received(link) < count) {
        net_turn(&run->net, 10);
        if (now_seconds() > clock.started + PATIENCE)
            fail("retained messages are missing");
    }
    report_phase(run, "subscribe", clock);
    report(run->name, "rss_mib", (double)rss_bytes(&run->subject) / 1048576);
    link_close(link);
}

/* Connects BATCH persistent sessions at a time. Each subscribes, or gets a message of `frame` bytes, and
 * leaves. */
static void visit_sessions(struct run *run, unsigned count, size_t frame)
{
    for (unsigned first = 0; first < count; first += BATCH) {
        unsigned n = count - first < BATCH ? count - first : BATCH;
        uint8_t packet[64];
        char filter[32];
        int fds[BATCH];
        for (unsigned i = 0; i < n; i++) {
            fds[i] = link_socket(&run->net);
            send_connect_with(fds[i], first + i, 0);
        }
        for (unsigned i = 0; i < n; i++) {
            expect(fds[i], 4);
            snprintf(filter, sizeof filter, "site/%07u/state", first + i);
            if (frame == 0)
                send_subscribe(fds[i], filter, 1);
        }
        for (unsigned i = 0; i < n; i++) {
            if (frame == 0) {
                expect(fds[i], 5);
            } else if (recv(fds[i], packet, frame, MSG_WAITALL) == (ssize_t)frame) {
                const uint8_t *id = packet + 4 + packet[3];
                send_all(fds[i], (const uint8_t[]){0x40, 2, id[0], id[1]}, 4);
            } else {
                fail("a session has lost its message");
            }
            send_all(fds[i], (const uint8_t[]){0xe0, 0}, 2);
            close(fds[i]);
        }
    }
}

/* `count` sessions subscribe with QoS 1 and leave; each is sent a message, and comes back for it. */
static void play_sessions(struct run *run, unsigned count)
{
    struct clocked clock = start_clock(run);
    visit_sessions(run, count, 0);
    report_phase(run, "subscribe", clock);
    clock = start_clock(run);
    size_t frame = publish_to_all(run, count, false);
    report_phase(run, "publish", clock);
    clock = start_clock(run);
    visit_sessions(run, count, frame);
    report_phase(run, "resume", clock);
    report(run->name, "rss_mib", (double)rss_bytes(&run->subject) / 1048576);
}

static const struct {
    struct load_title title;
    void (*play)(struct run *run, unsigned count);
    unsigned count;
} all[] = {
    {{"fanout-qos0-16", "1 publisher, 16 subscribers, QoS 0"}, play_fanout, 16},
    {{"publish-qos1-8", "8 publishers, QoS 1, acknowledged"}, play_publish, 8},
    {{"idle-clients", "5000 clients that say nothing"}, play_idle, 5000},
    {{"reconnect-storm", "5000 clients connect at once"}, play_storm, 5000},
    {{"retained-topics", "50,000 retained topics, stored and sent to a subscriber"}, play_retained, 50000},
    {{"persistent-sessions", "5000 sessions subscribe, leave and resume"}, play_sessions, 5000},
};
enum { LOADS = sizeof all / sizeof all[0] };

/* ---- command line ---- */

static void play(size_t at, const char *server, unsigned loops, double seconds)
{
    struct run run = {.name = all[at].title.name, .seconds = seconds};
    char config[256];
    int holder = -1;
    uint16_t port = port_reserve(&holder);
    size_t n = strlen(server), k = strlen("mosquitto");
    if (n >= k && strcmp(server + n - k, "mosquitto") == 0)
        snprintf(config, sizeof config, "allow_anonymous true\nset_tcp_nodelay true\nlistener %u 127.0.0.1\n",
                 port);
    else
        snprintf(
            config, sizeof config,
            "server_name: load\njetstream { store_dir: \"js\" }\nmqtt { host: \"127.0.0.1\", port: %u }\n",
            port);
    subject_start_with(&run.subject, server, loops, config);
    net_open(&run.net, port, NULL);
    const char *divisor = getenv("DIVISOR");
    unsigned long by = divisor == NULL ? 1 : strtoul(divisor, NULL, 10);
    all[at].play(&run, by > 1 && by <= all[at].count ? all[at].count / (unsigned)by : all[at].count);
    net_close(&run.net);
    subject_stop(&run.subject);
    close(holder);
}

static const struct load_title *title(size_t i)
{
    return i < LOADS ? &all[i].title : NULL;
}

int main(int argc, char **argv)
{
    static const struct load_line line = {"mqtt-load", title, play};
    struct rlimit files;
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max; /* the server inherits it */
    setrlimit(RLIMIT_NOFILE, &files);
    return load_line_main(&line, argc, argv);
}
