/* The clients and the slow link of cloud_disk.py, which starts the servers and creates the stream S.
 *
 *     bench_cloud publish PORT SECONDS CLIENTS IN_FLIGHT   each client keeps so many publishes in flight
 *     bench_cloud random PORT SECONDS 1 RATE               publishes at random times, RATE a second
 *     bench_cloud jobs PORT SECONDS CLIENTS 1              publish, fetch from the consumer C, confirmed ack
 *     bench_cloud swaps PORT SECONDS CLIENTS 1             compare-and-set of one key for each client
 *     bench_cloud relay MICROSECONDS FROM_PORT TO_PORT     forwards connections, delayed in each direction
 *
 * A load prints its operations a second, and their mean time in milliseconds. Messages have 1 KiB, or as
 * many bytes as a last argument says. All connections use the loopback address. Any error ends the program.
 */
#include <arpa/inet.h>
#include <math.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { CONNS_MAX = 128, PAYLOAD_MAX = 1 << 18, BUFFER = 2 * PAYLOAD_MAX, IN_FLIGHT_MAX = 1 << 14 };

static _Noreturn void fail(const char *what)
{
    fprintf(stderr, "bench_cloud: %.300s\n", what);
    exit(1);
}

static double now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static struct sockaddr_in loopback(long port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static int without_delay(int fd)
{
    int one = 1;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    return fd;
}

/* Returns -1 if nothing listens. */
static int dial(long port)
{
    const struct sockaddr_in to = loopback(port);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0)
        fail("no socket");
    if (connect(fd, (const struct sockaddr *)&to, sizeof to) == 0)
        return without_delay(fd);
    close(fd);
    return -1;
}

static void write_all(int fd, const char *bytes, size_t len)
{
    for (ssize_t n; len > 0 && (n = write(fd, bytes, len)) > 0; len -= (size_t)n)
        bytes += n;
}

static void await(struct pollfd *fds, size_t count, double until)
{
    double left = fmax(0, until - now());
    ppoll(fds, count, &(struct timespec){(time_t)left, (long)(fmod(left, 1) * 1e9)}, NULL);
}

/* ---- the relay ---- */

struct chunk {
    struct chunk *next;
    double due;
    size_t to;  /* the index of a connection */
    size_t len; /* 0: the other side has closed */
    char bytes[];
};

/* Connections 2n and 2n + 1 are a pair, from n = 1 on. A place is not used twice. */
static _Noreturn void relay(double delay, long from, long to)
{
    static char bytes[1 << 20];
    static struct pollfd fds[8 * CONNS_MAX];
    const struct sockaddr_in at = loopback(from);
    struct chunk *first = NULL, *last = NULL;
    size_t count = 2;
    fds[0] = (struct pollfd){.fd = socket(AF_INET, SOCK_STREAM, 0), .events = POLLIN};
    fds[1].fd = -1;
    if (fds[0].fd < 0 || bind(fds[0].fd, (const struct sockaddr *)&at, sizeof at) != 0 ||
        listen(fds[0].fd, 64) != 0)
        fail("the relay cannot listen");
    for (;;) {
        await(fds, count, first != NULL ? first->due : now() + 1);
        for (size_t i = 2; i < count; i++) {
            if (fds[i].revents == 0)
                continue;
            ssize_t n = read(fds[i].fd, bytes, sizeof bytes);
            size_t len = n > 0 ? (size_t)n : 0;
            struct chunk *c = malloc(sizeof *c + len);
            if (c == NULL)
                fail("out of memory");
            *c = (struct chunk){.due = now() + delay, .to = i ^ 1, .len = len};
            memcpy(c->bytes, bytes, len);
            *(first == NULL ? &first : &last->next) = c;
            last = c;
            if (len == 0) {
                close(fds[i].fd);
                fds[i].fd = -1;
            }
        }
        for (struct chunk *c; (c = first) != NULL && c->due <= now(); free(c)) {
            first = c->next;
            if (c->len > 0)
                write_all(fds[c->to].fd, c->bytes, c->len);
            else
                shutdown(fds[c->to].fd, SHUT_RDWR);
        }
        int accepted = fds[0].revents != 0 ? accept(fds[0].fd, NULL, NULL) : -1;
        int target = accepted >= 0 && count < sizeof fds / sizeof *fds ? dial(to) : -1;
        if (target >= 0) {
            fds[count++] = (struct pollfd){.fd = without_delay(accepted), .events = POLLIN};
            fds[count++] = (struct pollfd){.fd = target, .events = POLLIN};
        } else if (accepted >= 0) {
            close(accepted);
        }
    }
}

/* ---- the loads ---- */

enum load { PUBLISH, RANDOM, JOBS, SWAPS, LOADS };

struct client {
    int fd;
    unsigned number;
    unsigned step;          /* of a job: 0 after the publish, 1 after the fetch, 2 after the ack */
    unsigned long long seq; /* of its key */
    size_t begun, done;     /* operations */
    double began[IN_FLIGHT_MAX];
    size_t in_len, out_len;
    char in[BUFFER + 1], out[BUFFER];
};

static char value[PAYLOAD_MAX + 1];
static int payload = 1024;
static double waited;

static void flush(struct client *c)
{
    write_all(c->fd, c->out, c->out_len);
    c->out_len = 0;
}

__attribute__((format(printf, 2, 3))) static void put(struct client *c, const char *fmt, ...)
{
    va_list args;
    if (c->out_len > 1 << 16)
        flush(c);
    va_start(args, fmt);
    c->out_len += (size_t)vsnprintf(c->out + c->out_len, sizeof c->out - c->out_len, fmt, args);
    va_end(args);
}

static void publish(struct client *c, enum load load)
{
    char header[96];
    if (load != SWAPS) {
        put(c, "PUB s.x r.%u %d\r\n%s\r\n", c->number, payload, value);
        return;
    }
    int len = snprintf(header, sizeof header, "NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: %llu\r\n\r\n",
                       c->seq);
    put(c, "HPUB s.%u r.%u %d %d\r\n%s%s\r\n", c->number, c->number, len, len + payload, header, value);
}

static void begin(struct client *c, enum load load)
{
    if (c->begun - c->done == IN_FLIGHT_MAX)
        fail("the server does not keep up");
    c->began[c->begun++ % IN_FLIGHT_MAX] = now();
    publish(c, load);
}

/* Takes a message, whose line and body end with a NUL. */
static void take(struct client *c, enum load load, const char *line, const char *body)
{
    char ack[256];
    const char *seq = strstr(body, "\"seq\":");
    if (strstr(body, "\"err_code\":10164") !=
        NULL) { /* The Go server still counts the last write as in flight. */
        publish(c, load);
        return;
    }
    if (c->step == 0 && (seq == NULL || strstr(body, "\"error\"") != NULL))
        fail(body);
    if (c->step == 0)
        c->seq = strtoull(seq + 6, NULL, 10);
    if (load == JOBS && c->step == 0) {
        put(c, "PUB $JS.API.CONSUMER.MSG.NEXT.S.C r.%u 1\r\n1\r\n", c->number);
    } else if (load == JOBS && c->step == 1) {
        if (sscanf(line, "%*s %*s %*s %255s", ack) != 1 || strncmp(ack, "$JS.ACK.", 8) != 0)
            fail(body);
        put(c, "PUB %s r.%u 4\r\n+ACK\r\n", ack, c->number);
    } else {
        waited += now() - c->began[c->done++ % IN_FLIGHT_MAX];
        if (load != RANDOM)
            begin(c, load);
    }
    c->step = load == JOBS ? (c->step + 1) % 3 : 0;
}

static void receive(struct client *c, enum load load)
{
    ssize_t n = read(c->fd, c->in + c->in_len, BUFFER - c->in_len);
    if (n <= 0)
        fail("the server has closed a connection");
    char *line = c->in, *end = c->in + c->in_len + n;
    for (char *eol; (eol = memchr(line, '\n', (size_t)(end - line))) != NULL;) {
        bool is_message = strncmp(line, "MSG ", 4) == 0 || strncmp(line, "HMSG ", 5) == 0;
        long size = is_message ? strtol(memrchr(line, ' ', (size_t)(eol - line)), NULL, 10) + 2 : 0;
        if (end - (eol + 1) < size)
            break;
        eol[0] = eol[size] = '\0';
        if (is_message)
            take(c, load, line, eol + 1);
        else if (strncmp(line, "PING", 4) == 0)
            put(c, "PONG\r\n");
        else if (strncmp(line, "-ERR", 4) == 0)
            fail(line);
        line = eol + 1 + size;
    }
    c->in_len = (size_t)(end - line);
    memmove(c->in, line, c->in_len);
    flush(c);
}

static void play(enum load load, long port, double seconds, size_t count, long amount)
{
    static struct client clients[CONNS_MAX];
    struct pollfd fds[CONNS_MAX];
    for (int i = 0; i < payload; i++) /* These letters do not compress. */
        value[i] = (char)('0' + lrand48() % 64);
    for (size_t i = 0; i < count; i++) {
        struct client *c = &clients[i];
        c->number = (unsigned)i;
        if ((c->fd = dial(port)) < 0)
            fail("cannot connect");
        fds[i] = (struct pollfd){.fd = c->fd, .events = POLLIN};
        put(c, "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\nSUB r.%zu 1\r\n", i);
        flush(c);
    }
    const double end = now() + seconds;
    double arrival = load == RANDOM ? now() : end;
    for (size_t i = 0; load != RANDOM && i < count; i++) {
        for (long k = 0; k < amount; k++)
            begin(&clients[i], load);
        flush(&clients[i]);
    }
    while (now() < end) {
        while (load == RANDOM && arrival <= now()) {
            begin(&clients[0], load);
            arrival -= log(1 - drand48()) / (double)amount;
        }
        flush(&clients[0]);
        await(fds, count, fmin(arrival, end));
        for (size_t i = 0; i < count; i++) {
            if (fds[i].revents != 0)
                receive(&clients[i], load);
        }
    }
    size_t done = 0;
    for (size_t i = 0; i < count; i++)
        done += clients[i].done;
    if (done == 0)
        fail("no operation was completed");
    printf("%.0f %.3f\n", (double)done / seconds, waited / (double)done * 1000);
}

int main(int argc, char **argv)
{
    static const char *const names[LOADS] = {"publish", "random", "jobs", "swaps"};
    long number[5] = {[4] = payload};
    for (int i = 2; i < argc && i < 7; i++)
        number[i - 2] = strtol(argv[i], NULL, 10);
    if (number[4] < 1 || number[4] > PAYLOAD_MAX)
        fail("a message has 1 byte to 256 KiB");
    payload = (int)number[4];
    signal(SIGPIPE, SIG_IGN);
    prctl(PR_SET_TIMERSLACK, 1UL);
    if (argc == 5 && strcmp(argv[1], "relay") == 0)
        relay((double)number[0] / 1e6, number[1], number[2]);
    for (enum load load = 0; (argc == 6 || argc == 7) && load < LOADS; load++) {
        if (strcmp(argv[1], names[load]) == 0 && number[2] > 0 && number[2] <= CONNS_MAX && number[3] > 0) {
            play(load, number[0], strtod(argv[3], NULL), (size_t)number[2], number[3]);
            return 0;
        }
    }
    fail("usage: bench_cloud publish|random|jobs|swaps PORT SECONDS CLIENTS AMOUNT [BYTES], or relay "
         "MICROSECONDS "
         "FROM TO");
}
