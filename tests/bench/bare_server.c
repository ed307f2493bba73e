#include "bare_server.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { READ_MAX = 256 << 10, FILE_SIZE = 32 << 20, FOLLOWERS = 2 };

static uint8_t buffer[READ_MAX];

static void check(bool ok, const char *what)
{
    if (!ok)
        fail("%s: %s", what, strerror(errno));
}

/* Connects two sockets over loopback. */
static void tcp_pair(int *client, int *server)
{
    uint16_t port;
    int listener = listen_on_loopback(&port), one = 1;
    *client = link_socket(&(struct net){.port = port});
    *server = accept(listener, NULL, NULL);
    check(setsockopt(*server, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one) == 0, "accept");
    close(listener);
}

static pid_t spawn(void)
{
    pid_t pid = fork();
    check(pid >= 0, "fork");
    if (pid == 0)
        prctl(PR_SET_PDEATHSIG, (unsigned long)SIGKILL);
    return pid;
}

/* The process ends when its peer has closed the connection. */
static size_t receive(int fd)
{
    ssize_t n = recv(fd, buffer, sizeof buffer, 0);
    if (n <= 0)
        _exit(0);
    return (size_t)n;
}

/* Sends `n` bytes, repeating the buffer if it is shorter. */
static void transmit(int fd, size_t n)
{
    while (n > 0) {
        ssize_t sent = send(fd, buffer, n < sizeof buffer ? n : sizeof buffer, MSG_NOSIGNAL);
        if (sent <= 0)
            _exit(0);
        n -= (size_t)sent;
    }
}

/* ---- the file ---- */

struct log_file {
    int fd;
    off_t at;
    bool sync;
};

static struct log_file log_open(bool sync)
{
    char path[] = "/tmp/nats-load-XXXXXX";
    struct log_file f = {.fd = mkstemp(path), .sync = sync};
    check(f.fd >= 0 && unlink(path) == 0, path);
    for (size_t n = 0; sync && n < FILE_SIZE; n += 4096) /* Large writes would make large dirty pages. */
        check(write(f.fd, buffer, 4096) == 4096, "write");
    check(fsync(f.fd) == 0, "fsync");
    return f;
}

static void log_append(struct log_file *f, size_t n)
{
    f->at = f->sync && f->at + (off_t)n > FILE_SIZE ? 0 : f->at;
    check(pwrite(f->fd, buffer, n, f->at) == (ssize_t)n && (!f->sync || fdatasync(f->fd) == 0), "append");
    f->at += (off_t)n;
}

/* ---- the servers; each sends one byte when it is ready ---- */

static _Noreturn void serve_copies(const struct bare_shape *shape, const int *fds)
{
    transmit(fds[0], 1);
    while (shape->kind == BARE_RELAY) {
        size_t n = receive(fds[0]);
        for (unsigned i = 1; i < shape->connections; i++)
            transmit(fds[i], n);
    }
    for (struct pollfd both[] = {{.fd = fds[0], .events = POLLIN}, {.fd = fds[1], .events = POLLIN}};;) {
        check(poll(both, 2, -1) > 0, "poll");
        for (int i = 0; i < 2; i++) {
            if (both[i].revents != 0)
                transmit(fds[1 - i], receive(fds[i]));
        }
    }
}

static _Noreturn void serve_replies(const struct bare_shape *shape, int fd, struct pollfd *followers)
{
    struct log_file file = log_open(shape->kind >= BARE_SYNC);
    uint64_t received = 0, replied = 0, stored[FOLLOWERS] = {0};
    for (int i = 0; followers != NULL && i < FOLLOWERS; i++)
        receive(followers[i].fd);
    for (transmit(fd, 1);;) {
        size_t n = receive(fd);
        received += n;
        for (int i = 0; followers != NULL && i < FOLLOWERS; i++)
            transmit(followers[i].fd, n);
        if (shape->kind >= BARE_APPEND)
            log_append(&file, n);
        uint64_t complete = received / shape->request;
        while (followers != NULL && stored[0] < complete && stored[1] < complete) {
            check(poll(followers, FOLLOWERS, -1) > 0, "poll");
            for (int i = 0; i < FOLLOWERS; i++)
                stored[i] += followers[i].revents != 0 ? receive(followers[i].fd) : 0;
        }
        transmit(fd, (size_t)(complete - replied) * shape->reply);
        replied = complete;
    }
}

static _Noreturn void serve(const struct bare_shape *shape, const int *fds)
{
    struct pollfd followers[FOLLOWERS];
    if (shape->kind <= BARE_SWAP)
        serve_copies(shape, fds);
    for (int i = 0, fd; shape->kind == BARE_QUORUM && i < FOLLOWERS; i++) {
        followers[i].events = POLLIN;
        tcp_pair(&followers[i].fd, &fd);
        if (spawn() == 0)
            serve_replies(&(struct bare_shape){BARE_SYNC, 1, shape->request, 1}, fd, NULL);
        close(fd);
    }
    serve_replies(shape, fds[0], shape->kind == BARE_QUORUM ? followers : NULL);
}

pid_t bare_start(struct net *net, const struct bare_shape *shape, struct link **links)
{
    unsigned n = shape->connections;
    int *clients = calloc(2 * (size_t)n, sizeof *clients), *servers = clients + n;
    check(clients != NULL, "calloc");
    for (unsigned i = 0; i < n; i++)
        tcp_pair(&clients[i], &servers[i]);
    pid_t pid = spawn();
    if (pid == 0)
        serve(shape, servers);
    for (unsigned i = 0; i < n; i++)
        close(servers[i]);
    check(recv(clients[0], buffer, 1, 0) == 1, "the bare server did not start");
    for (unsigned i = 0; i < n; i++)
        links[i] = link_settings(net, clients[i]);
    free(clients);
    return pid;
}

void bare_stop(pid_t server)
{
    check(kill(server, SIGKILL) == 0 && waitpid(server, NULL, 0) == server, "kill");
}
