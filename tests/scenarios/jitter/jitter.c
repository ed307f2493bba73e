/* jitter.c: an LD_PRELOAD library that delays threads at random, as a busy machine does.
 *
 * A test that relies on the order of two unsynchronized events passes on an idle machine, and fails in one CI
 * run of hundreds. This library makes such a test fail within a few runs, at no cost in processor time. It
 * sleeps after a thread has waited for events, and before a thread writes or calls fsync. All child processes
 * inherit it. `./build.sh soak` uses it; it does not work with the sanitizers.
 *
 * JITTER_MS is the longest delay (default 60). One call in 32 is delayed, and short delays are the most
 * frequent. A process spends at most a quarter of its time in delays, so that bulk transfers still end. */
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { ONE_IN = 32, MS = 1000000 };

static int64_t longest_ns = (int64_t)60 * MS;

__attribute__((constructor)) static void read_environment(void)
{
    const char *text = getenv("JITTER_MS");
    if (text != NULL)
        longest_ns = strtoll(text, NULL, 10) * MS;
}

static int64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 * MS + t.tv_nsec;
}

static void maybe_sleep(void)
{
    static _Thread_local uint64_t state;
    static _Thread_local int64_t paid_until;
    int saved = errno;
    int64_t now = now_ns();
    state = (state + (uint64_t)now) * 6364136223846793005u + 1442695040888963407u;
    if ((state >> 40) % ONE_IN != 0 || now + 4 * longest_ns < paid_until)
        return;
    int64_t ns = longest_ns >> (state >> 61);
    paid_until = (paid_until > now ? paid_until : now) + 4 * ns;
    nanosleep(&(struct timespec){.tv_sec = ns / (1000 * MS), .tv_nsec = ns % (1000 * MS)}, NULL);
    errno = saved;
}

/* Defines `name` as a function that calls the C library's, with one statement before and one after. */
/* NOLINTBEGIN(bugprone-macro-parentheses): types and parameter lists take no parentheses */
#define WRAP(type, name, parameters, arguments, before, after) \
    type name parameters                                       \
    {                                                          \
        static void *_Atomic next;                             \
        if (next == NULL)                                      \
            next = dlsym(RTLD_NEXT, #name);                    \
        union {                                                \
            void *object;                                      \
            type(*call) parameters;                            \
        } real = {.object = next};                             \
        before;                                                \
        type result = real.call arguments;                     \
        after;                                                 \
        return result;                                         \
    }
/* NOLINTEND(bugprone-macro-parentheses) */
#define DELAY_BEFORE(type, name, parameters, arguments) \
    WRAP(type, name, parameters, arguments, maybe_sleep(), (void)0)
#define DELAY_AFTER(type, name, parameters, arguments) \
    WRAP(type, name, parameters, arguments, (void)0, maybe_sleep())

DELAY_AFTER(int, epoll_wait, (int fd, struct epoll_event *e, int n, int ms), (fd, e, n, ms))
DELAY_AFTER(int, epoll_pwait, (int fd, struct epoll_event *e, int n, int ms, const sigset_t *mask),
            (fd, e, n, ms, mask))
DELAY_AFTER(int, poll, (struct pollfd * fds, nfds_t n, int ms), (fds, n, ms))
DELAY_BEFORE(ssize_t, write, (int fd, const void *data, size_t n), (fd, data, n))
DELAY_BEFORE(ssize_t, writev, (int fd, const struct iovec *parts, int n), (fd, parts, n))
DELAY_BEFORE(ssize_t, send, (int fd, const void *data, size_t n, int flags), (fd, data, n, flags))
DELAY_BEFORE(ssize_t, sendmsg, (int fd, const struct msghdr *m, int flags), (fd, m, flags))
DELAY_BEFORE(int, fsync, (int fd), (fd))
DELAY_BEFORE(int, fdatasync, (int fd), (fd))
