/* dial.h: the sockets and the error handling of the examples. What goes wrong ends the program. */
#ifndef EXAMPLES_DIAL_H
#define EXAMPLES_DIAL_H

#include <midge/refusal.h>

#include <arpa/inet.h>
#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

static inline _Noreturn void fail(const char *why)
{
    fprintf(stderr, "%s\n", why);
    exit(1);
}

/* Takes the result of a function of writer.h. */
static inline void must(enum codec_refusal result)
{
    if (result != CODEC_ACCEPTED)
        fail(codec_refusal_text(result));
}

static inline _Noreturn void die(const char *what)
{
    perror(what);
    exit(1);
}

static inline int dial(const char *host, const char *port)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *list = NULL;
    int fd = -1;
    if (getaddrinfo(host, port, &hints, &list) != 0)
        die(host);
    for (struct addrinfo *a = list; a != NULL && fd < 0; a = a->ai_next) {
        fd = socket(a->ai_family, a->ai_socktype, a->ai_protocol);
        if (fd >= 0 && connect(fd, a->ai_addr, a->ai_addrlen) != 0) {
            close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(list);
    if (fd < 0)
        die(host);
    return fd;
}

/* Listens on a port of the loopback address, or on a free one for "0". Returns only in a new process for each
 * client, with that client's socket. */
static inline int fork_for_each_client(const char *port)
{
    struct sockaddr_in here = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(port))};
    socklen_t len = sizeof(here);
    int listener = socket(AF_INET, SOCK_STREAM, 0), fd;
    here.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (listener < 0 || bind(listener, (struct sockaddr *)&here, len) != 0 || listen(listener, 16) != 0)
        die("listen");
    getsockname(listener, (struct sockaddr *)&here, &len);
    printf("listening on port %d\n", ntohs(here.sin_port));
    fflush(stdout);
    signal(SIGCHLD, SIG_IGN);
    while ((fd = accept(listener, NULL, NULL)) >= 0) {
        if (fork() == 0) {
            close(listener);
            return fd;
        }
        close(fd);
    }
    die("accept");
}

static inline void write_all(int fd, const uint8_t *bytes, size_t len)
{
    while (len > 0) {
        ssize_t n = send(fd, bytes, len, MSG_NOSIGNAL);
        if (n <= 0)
            die("send");
        bytes += n;
        len -= (size_t)n;
    }
}

#endif
