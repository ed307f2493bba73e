/* post-load NATS_PORT HTTP_PORT SECONDS [BYTES]: compares acknowledged publishes over NATS and over HTTP.
 *
 * A stream of the server on 127.0.0.1 must take the subject "bench.post". Each protocol gets five turns of
 * that length, in which 64 kept connections each have one message of BYTES (128) in flight. */
#include <arpa/inet.h>
#include <err.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { CONNECTIONS = 64, BYTES_MAX = 65536, TURNS = 5 };

static int size = 128;

struct sender {
    char request[BYTES_MAX + 512], in[4096];
    size_t len;
};

static double now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void put(int fd, const char *text)
{
    if (write(fd, text, strlen(text)) != (ssize_t)strlen(text))
        err(1, "write");
}

static int dial(const char *port)
{
    const struct sockaddr_in to = {.sin_family = AF_INET,
                                   .sin_port = htons((uint16_t)strtol(port, NULL, 10)),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0 || connect(fd, (const struct sockaddr *)&to, sizeof to) < 0)
        err(1, "port %s", port);
    return fd;
}

/* Reads what has arrived, and returns whether the PubAck is complete. */
static bool is_acknowledged(int fd, struct sender *s)
{
    const ssize_t n = read(fd, s->in + s->len, sizeof s->in - s->len - 1);
    if (n <= 0)
        errx(1, "the connection has ended after: %.*s", (int)s->len, s->in);
    s->len += (size_t)n;
    s->in[s->len] = '\0';
    if (strstr(s->in, "\"error\"") != NULL)
        errx(1, "%s", s->in);
    const char *seq = strstr(s->in, "\"seq\":");
    return seq != NULL && strchr(seq, '}') != NULL;
}

static double rate(bool is_http, const char *port, double seconds)
{
    static struct sender senders[CONNECTIONS];
    struct pollfd fds[CONNECTIONS];
    unsigned long acks = 0;
    for (int i = 0; i < CONNECTIONS; i++) {
        struct sender *s = &senders[i];
        fds[i] = (struct pollfd){.fd = dial(port), .events = POLLIN};
        s->len = 0;
        if (is_http) {
            snprintf(s->request, sizeof s->request,
                     "POST /bench.post HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n%0*d", size,
                     size, 0);
        } else {
            snprintf(s->request, sizeof s->request, "CONNECT {\"verbose\":false}\r\nSUB _INBOX.%d 1\r\n", i);
            put(fds[i].fd, s->request);
            snprintf(s->request, sizeof s->request, "PUB bench.post _INBOX.%d %d\r\n%0*d\r\n", i, size, size,
                     0);
        }
        put(fds[i].fd, s->request);
    }
    const double began = now();
    for (int open = CONNECTIONS; open > 0;) {
        if (poll(fds, CONNECTIONS, 10000) <= 0)
            errx(1, "no PubAck within 10 s");
        const bool goes_on = now() < began + seconds;
        for (int i = 0; i < CONNECTIONS; i++) {
            if (fds[i].revents == 0 || !is_acknowledged(fds[i].fd, &senders[i]))
                continue;
            acks++;
            senders[i].len = 0;
            if (goes_on) {
                put(fds[i].fd, senders[i].request);
                continue;
            }
            close(fds[i].fd);
            fds[i].fd = -1;
            open--;
        }
    }
    return (double)acks / (now() - began);
}

int main(int argc, char **argv)
{
    double sums[2] = {};
    if (argc == 5)
        size = (int)strtol(argv[4], NULL, 10);
    if (argc < 4 || argc > 5 || size < 1 || size > BYTES_MAX)
        errx(2, "usage: post-load NATS_PORT HTTP_PORT SECONDS [BYTES], with at most %d bytes", BYTES_MAX);
    for (int turn = 0; turn < 2 * TURNS; turn++)
        sums[turn % 2] += rate(turn % 2 == 1, argv[1 + turn % 2], strtod(argv[3], NULL));
    printf("NATS %.0f/s, HTTP %.0f/s, which is %.0f %%\n", sums[0] / (double)TURNS, sums[1] / (double)TURNS,
           100 * sums[1] / sums[0]);
    return 0;
}
