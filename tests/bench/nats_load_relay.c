/* nats_load_relay.c: a bare TLS relay, which shows the machine's limit for the typical loads.
 *
 * It parses nothing. The generator connects the publishers first and sends each message as one TLS record, so
 * the order of the connections tells the relay where a record goes. It has one thread, reads a ready
 * connection once, and writes to each subscriber once in a turn. */
#include "nats_load.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { PEERS_MAX = 2 * TYPICAL_PUBLISHERS, RECORD_MAX = 16384, SID_SIZE = sizeof " 1" - 1 };

static struct peer {
    SSL *ssl;
    struct bytes out;
} peers[PEERS_MAX];
static char record[RECORD_MAX + SID_SIZE];

/* The relay ends when the generator closes a connection. */
static size_t read_record(const struct peer *p)
{
    int n = SSL_read(p->ssl, record, RECORD_MAX);
    if (n <= 0)
        _exit(0);
    return (size_t)n;
}

static void write_all(const struct peer *p, slice bytes)
{
    if (SSL_write(p->ssl, bytes.ptr, (int)bytes.len) <= 0)
        _exit(0);
}

/* Accepts a connection, and replies to the PINGs with which the generator sets it up. */
static int greet(struct peer *p, int listener, SSL_CTX *tls, unsigned pings)
{
    static const char info[] = "INFO {}\r\n";
    int fd = accept(listener, NULL, NULL), one = 1;
    p->ssl = SSL_new(tls);
    if (p->ssl == NULL || setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one) != 0 ||
        write(fd, info, strlen(info)) < 0 || SSL_set_fd(p->ssl, fd) != 1 || SSL_accept(p->ssl) != 1)
        fail("the relay cannot accept a connection");
    while (pings > 0) {
        if (memmem(record, read_record(p), "PING", 4) != NULL) {
            write_all(p, SLICE_LIT("PONG\r\n"));
            pings--;
        }
    }
    return fd;
}

static void forward(unsigned publisher, unsigned subscribers, bool to_all)
{
    unsigned first = to_all ? 0 : publisher % subscribers, end = to_all ? subscribers : first + 1;
    do {
        size_t n = read_record(&peers[publisher]);
        for (unsigned i = first; i < end; i++)
            bytes_add(&peers[TYPICAL_PUBLISHERS + i].out, record, n + SID_SIZE);
    } while (SSL_has_pending(peers[publisher].ssl));
}

static _Noreturn void serve(int listener, SSL_CTX *tls, unsigned subscribers, bool to_all)
{
    struct epoll_event ready[TYPICAL_PUBLISHERS];
    int epoll = epoll_create1(0);
    for (unsigned i = 0; i < TYPICAL_PUBLISHERS; i++) {
        struct epoll_event event = {.events = EPOLLIN, .data.u32 = i};
        if (epoll_ctl(epoll, EPOLL_CTL_ADD, greet(&peers[i], listener, tls, 1), &event) != 0)
            fail("the relay cannot poll");
    }
    struct peer *to = &peers[TYPICAL_PUBLISHERS];
    for (unsigned i = 0; i < subscribers; i++)
        greet(&to[i], listener, tls, 2);
    for (;;) {
        for (int i = 0, n = epoll_wait(epoll, ready, TYPICAL_PUBLISHERS, -1); i < n; i++)
            forward(ready[i].data.u32, subscribers, to_all);
        for (unsigned i = 0; i < subscribers; i++) {
            if (to[i].out.len > 0)
                write_all(&to[i], bytes_slice(&to[i].out));
            to[i].out.len = 0;
        }
    }
}

static SSL_CTX *server_context(const char *certs)
{
    char cert[512], key[512];
    SSL_CTX *tls = SSL_CTX_new(TLS_server_method());
    snprintf(cert, sizeof cert, "%s/server.pem", certs);
    snprintf(key, sizeof key, "%s/server-key.pem", certs);
    if (tls == NULL || SSL_CTX_use_certificate_chain_file(tls, cert) != 1 ||
        SSL_CTX_use_PrivateKey_file(tls, key, SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_set_ciphersuites(tls, "TLS_AES_128_GCM_SHA256") != 1)
        fail("the relay cannot use %s", cert);
    SSL_CTX_set_read_ahead(tls, 1);
    return tls;
}

void relay_start(struct subject *s, const char *certs, unsigned subscribers, enum typical_spread spread)
{
    *s = (struct subject){.port_holder = -1};
    int listener = listen_on_loopback(&s->port);
    if (TYPICAL_PUBLISHERS + subscribers > PEERS_MAX || (s->process.pid = fork()) < 0)
        fail("cannot start the relay");
    if (s->process.pid == 0) {
        prctl(PR_SET_PDEATHSIG, (unsigned long)SIGKILL);
        serve(listener, server_context(certs), subscribers, spread == TO_ALL);
    }
    close(listener);
}
