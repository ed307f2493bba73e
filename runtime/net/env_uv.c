#include "net/env_uv.h"

#include "base/c_locale.h"
#include "base/must.h"
#include "base/thread_name.h"
#include "base/blocking.h"
#include "base/container_of.h"
#include "net/busy_poll.h"
#include "net/entropy.h"
#include "net/job_pool.h"
#include "net/lending.h"
#include "net/wakeup.h"
#include "base/descriptors.h"
#include "base/shared_sync.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#define JOBS_MAX     256  /* queued or running at once, all loops together */
#define WAITS_MAX    1024 /* threads */
#define YIELDS_MAX   4
#define YIELDS_NICE  10 /* a tenth of what a loop gets */
#define MAX_DISCARDS 64 /* reads before a close, of 16 KiB each */

/* A loop with fewer turns than this in a period is idle. Timers and heartbeats alone cause a few. */
enum { IDLE_PERIOD_MS = 500, IDLE_TURNS = 100 };

enum { COMPUTE_THREADS = 4, DISK_THREADS = 8 };

struct job_queue {
    struct job_pool *pool;
    atomic_int count; /* of the jobs that are queued or running */
};

struct real_env {
    struct env base;
    struct disk *descriptors; /* owned here, because the owner of the env may replace base.disk */
    atomic_int yields;
    struct job_queue compute, disk, waits;
    struct busy_poll_seats pollers;
    void (*on_idle)(void);
};

struct real_loop {
    struct env_loop base;
    struct real_env *env;
    struct env_loop_handler handler;
    void *ctx;
    uv_loop_t uv;
    uv_thread_t thread;
    struct wakeup wakeup;
    struct busy_poll busy_poll;
    uv_poll_t wake;
    uv_idle_t wake_again; /* active while a wake-up is pending that has not written to the eventfd */
    uv_timer_t timer;
    uv_prepare_t turn_end;
    uv_timer_t idle_check;
    unsigned turns;       /* that have ended since `idle_check` was started */
    struct lender lender; /* Only a worker loop uses this (lending.h). */
    int64_t woken_at;     /* When this worker loop was woken for the current turn, or 0. */
    struct borrower borrower;
    bool wakes_workers;       /* This connection loop has woken a worker loop, so it tries to borrow. */
    bool may_borrow;          /* The next worker loop to be woken is borrowed instead. */
    struct real_loop *wanted; /* the worker loop whose turn this connection loop is about to run */
    atomic_bool stopping;
    bool stopped;  /* `stop` has run */
    bool in_timer; /* the timer's handler runs */
};

struct real_listener {
    struct env_listener base;
    struct disk *descriptors;
    int fd;
    bool paused;
    uv_poll_t poll;
    void (*acceptable)(void *ctx);
    void *ctx;
};

struct real_pipe {
    struct env_pipe base;
    int fd;
    int want, polled; /* ENV_WANT_ */
    bool attached, closed;
    struct env_pipe_handler handler;
    void *ctx;
    uv_poll_t poll;
};

static const struct env_ops real_ops;

static _Thread_local struct real_loop *own_connection_loop; /* NULL on other threads than connection loops */

/* ---- clocks and chance ---- */

static int64_t read_clock(clockid_t id)
{
    struct timespec t;
    clock_gettime(id, &t);
    return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

static int64_t real_wall_ns(struct env *)
{
    return read_clock(CLOCK_REALTIME);
}

static int64_t real_mono_ns(struct env *)
{
    return read_clock(CLOCK_MONOTONIC);
}

/* Few bytes come from what the thread has fetched before: each connection needs some three times. Nothing is
 * given twice, nor stays in memory. */
static void real_random(struct env *, void *buf, size_t len)
{
    static _Thread_local uint8_t ahead[256];
    static _Thread_local size_t left;
    if (len > sizeof ahead / 4) {
        entropy_fill(buf, len);
        return;
    }
    if (left < len) {
        entropy_fill(ahead, sizeof ahead);
        left = sizeof ahead;
    }
    left -= len;
    memcpy(buf, ahead + left, len);
    explicit_bzero(ahead + left, len);
}

/* ---- loops ---- */

static struct real_loop *loop_of(struct env_loop *l)
{
    return CONTAINER_OF(l, struct real_loop, base);
}

static void stop_now(struct real_loop *l)
{
    if (l->stopped)
        return;
    l->stopped = true;
    if (l->handler.stop != NULL)
        l->handler.stop(l->ctx);
    uv_poll_stop(&l->wake);
    uv_close((uv_handle_t *)&l->wake, NULL);
    uv_close((uv_handle_t *)&l->wake_again, NULL);
    uv_close((uv_handle_t *)&l->timer, NULL);
    uv_close((uv_handle_t *)&l->turn_end, NULL);
    uv_close((uv_handle_t *)&l->idle_check, NULL);
}

static void take_wakeup(struct real_loop *l)
{
    if (l->handler.is_worker && l->woken_at == 0)
        l->woken_at = lending_monotonic_time_ns();
    if (wakeup_take(&l->wakeup) && l->handler.wake != NULL)
        l->handler.wake(l->ctx);
    if (atomic_load(&l->stopping))
        stop_now(l);
}

static void on_wake(uv_poll_t *p, int, int)
{
    struct real_loop *l = p->data;
    wakeup_clear_event(&l->wakeup, uv_backend_fd(&l->uv));
    take_wakeup(l);
}

static void on_wake_again(uv_idle_t *idle)
{
    uv_idle_stop(idle);
    take_wakeup(idle->data);
}

static void on_timer(uv_timer_t *t)
{
    struct real_loop *l = t->data;
    l->in_timer = true;
    if (l->handler.timer != NULL)
        l->handler.timer(l->ctx);
    l->in_timer = false;
}

/* The turn of this timer itself does not start it again, so a loop without work sleeps on. */
static void on_idle_check(uv_timer_t *t)
{
    struct real_loop *l = t->data;
    bool is_idle = l->turns < IDLE_TURNS;
    l->turns = is_idle ? 0 : 1;
    if (is_idle)
        l->env->on_idle();
}

/* Runs a worker loop's turn on a connection loop's thread. Only the loop's own thread may call `stop`. */
static int run_borrowed_turn(struct lender *lender)
{
    struct real_loop *l = CONTAINER_OF(lender, struct real_loop, lender);
    (void)wakeup_take(lender->wakeup);
    l->handler.wake(l->ctx);
    l->handler.turn_end(l->ctx);
    l->turns += l->turns > 1;
    uv_update_time(&l->uv);
    return atomic_load(&l->stopping) ? 0 : uv_backend_timeout(&l->uv);
}

/* Lends this worker loop to connection loops while it waits (lending.h). Returns whether it did. */
static bool lend_worker_loop(struct real_loop *l)
{
    if (l->woken_at == 0 && l->lender.last_turn == 0)
        return false;
    int64_t now = lending_monotonic_time_ns();
    if (l->woken_at != 0)
        lender_record_turn(&l->lender, l->woken_at, now);
    l->woken_at = 0;
    if (!lender_should_lend(&l->lender, now))
        return false;
    uv_update_time(&l->uv);
    lender_lend_loop_until_event(&l->lender, uv_backend_fd(&l->uv), uv_backend_timeout(&l->uv));
    uv_update_time(&l->uv);
    return true;
}

/* libuv runs prepare handles right before it waits, which is the end of a turn. While an idle handle is
 * active, it only collects the events that are ready. */
static void on_turn_end(uv_prepare_t *p)
{
    struct real_loop *l = p->data;
    wakeup_note_awake(&l->wakeup);
    l->handler.turn_end(l->ctx);
    if (l->turns++ == 1 && l->env->on_idle != NULL)
        uv_timer_start(&l->idle_check, on_idle_check, IDLE_PERIOD_MS, 0);
    if (atomic_load(&l->borrower.is_back))
        uv_stop(&l->uv);
    if (!lend_worker_loop(l) && uv_backend_timeout(&l->uv) != 0)
        busy_poll(&l->busy_poll, &l->env->pollers, &l->wakeup, uv_backend_fd(&l->uv));
    if (!wakeup_may_sleep(&l->wakeup))
        uv_idle_start(&l->wake_again, on_wake_again);
}

/* Runs a connection loop on a worker loop's thread, while a borrowed turn blocks the connection thread. */
static void run_borrowers_loop(struct borrower *b)
{
    struct real_loop *l = CONTAINER_OF(b, struct real_loop, borrower);
    while (!atomic_load(&b->is_back) && uv_run(&l->uv, UV_RUN_ONCE) != 0) {
    }
    if (!l->stopped) /* A turn must end on the thread that has begun it. */
        l->handler.turn_end(l->ctx);
}

/* Ends the turn, then borrows a worker loop. This runs outside uv_run, so another thread can run `l`. */
static void end_turn_and_borrow_worker_loop(struct real_loop *l)
{
    wakeup_note_awake(&l->wakeup);
    l->may_borrow = true;
    l->handler.turn_end(l->ctx);
    l->may_borrow = false;
    struct real_loop *worker = l->wanted;
    l->wanted = NULL;
    if (worker == NULL)
        return;
    own_connection_loop = NULL;
    lender_borrow_or_wake(&worker->lender, &l->borrower);
    own_connection_loop = l;
}

/* libuv sizes a thread's stack by RLIMIT_STACK. If the program has set a smaller default stack size, the
 * thread gets that size instead, unless it is as small as musl's default. */
static int start_thread(uv_thread_t *thread, uv_thread_cb fn, void *arg)
{
    enum { STACK_MIN = 2 << 20 };
    pthread_attr_t attributes;
    uv_thread_options_t options = {};
    pthread_attr_init(&attributes);
    pthread_attr_getstacksize(&attributes, &options.stack_size);
    pthread_attr_destroy(&attributes);
    options.flags = options.stack_size >= STACK_MIN ? UV_THREAD_HAS_STACK_SIZE : UV_THREAD_NO_FLAGS;
    return uv_thread_create_ex(thread, &options, fn, arg);
}

static void loop_main(void *arg)
{
    use_c_locale();
    struct real_loop *l = arg;
    if (l->handler.start != NULL)
        l->handler.start(l->ctx);
    own_connection_loop = l->handler.is_worker ? NULL : l;
    /* Leaving libuv after each turn costs 100 instructions, so only a loop that may borrow does it. */
    while (uv_run(&l->uv, l->wakes_workers ? UV_RUN_ONCE : UV_RUN_DEFAULT) != 0) {
        if (l->wakes_workers && !l->stopped)
            end_turn_and_borrow_worker_loop(l);
    }
}

/* When descriptors run out in uv_loop_init, libuv leaks its epoll descriptor, or aborts if it is the first
 * loop of the process. So this first checks that enough are free. Returns 0 or -errno. */
static int init_uv_loop(uv_loop_t *loop)
{
    enum { NEEDED = 7 }; /* epoll, io_uring, an eventfd, and the signal pipes of the loop and the process */
    int fds[NEEDED], count = 0;
    while (count < NEEDED && (fds[count] = eventfd(0, EFD_CLOEXEC)) >= 0)
        count++;
    int rc = count < NEEDED ? -errno : 0;
    while (count > 0)
        close(fds[--count]);
    return rc < 0 ? rc : uv_loop_init(loop);
}

static int real_loop_new(struct env *e, const struct env_loop_handler *h, void *ctx, struct env_loop **out)
{
    struct real_loop *l = must_calloc(1, sizeof *l);
    l->base.ops = &real_ops;
    l->env = CONTAINER_OF(e, struct real_env, base);
    l->handler = *h;
    l->ctx = ctx;
    int rc = init_uv_loop(&l->uv);
    if (rc < 0) {
        free(l);
        return rc;
    }
    l->wake.data = l->wake_again.data = l->timer.data = l->turn_end.data = l->idle_check.data = l;
    rc = wakeup_open(&l->wakeup);
    if (rc == 0)
        rc = uv_poll_init(&l->uv, &l->wake, l->wakeup.fd);
    if (rc < 0) {
        wakeup_close(&l->wakeup);
        uv_loop_close(&l->uv);
        free(l);
        return rc;
    }
    uv_poll_start(&l->wake, UV_READABLE, on_wake);
    uv_idle_init(&l->uv, &l->wake_again);
    uv_timer_init(&l->uv, &l->timer);
    uv_timer_init(&l->uv, &l->idle_check);
    uv_prepare_init(&l->uv, &l->turn_end);
    uv_prepare_start(&l->turn_end, on_turn_end);
    lender_init(&l->lender, &l->wakeup, run_borrowed_turn);
    l->borrower = (struct borrower){.wakeup = &l->wakeup, .stand_in = run_borrowers_loop};
    *out = &l->base;
    rc = start_thread(&l->thread, loop_main, l);
    if (rc < 0) {
        l->handler.stop = NULL; /* nothing started */
        stop_now(l);
        uv_run(&l->uv, UV_RUN_DEFAULT);
        lender_destroy(&l->lender);
        wakeup_close(&l->wakeup);
        uv_loop_close(&l->uv);
        free(l);
    }
    return rc;
}

static void real_loop_wake(struct env_loop *l)
{
    struct real_loop *to = loop_of(l), *self = own_connection_loop;
    if (self != NULL && to->handler.is_worker && lender_is_likely_borrowable(&to->lender)) {
        if (!self->wakes_workers)
            uv_stop(&self->uv);
        self->wakes_workers = true;
        if (self->may_borrow && self->wanted == NULL) {
            self->wanted = to;
            return;
        }
    }
    wakeup_send(&to->wakeup);
}

static void real_loop_arm(struct env_loop *l, int64_t mono_ns)
{
    struct real_loop *r = loop_of(l);
    if (r->stopped)
        return;
    if (mono_ns == 0) {
        uv_timer_stop(&r->timer);
        return;
    }
    int64_t left = mono_ns - read_clock(CLOCK_MONOTONIC);
    /* libuv runs timers until none is due: one that its own handler sets for now would keep out everything
     * else. */
    uint64_t ms = left <= 0 ? r->in_timer : (uint64_t)(left + 999999) / 1000000;
    uv_update_time(&r->uv);
    uv_timer_start(&r->timer, on_timer, ms, 0);
}

static void real_loop_stop(struct env_loop *l)
{
    atomic_store(&loop_of(l)->stopping, true);
    real_loop_wake(l);
}

static void real_loop_join(struct env_loop *l)
{
    uv_thread_join(&loop_of(l)->thread);
}

static void real_loop_free(struct env_loop *l)
{
    struct real_loop *r = loop_of(l);
    lender_destroy(&r->lender);
    wakeup_close(&r->wakeup);
    uv_loop_close(&r->uv);
    free(r);
}

/* ---- listeners ---- */

static void on_acceptable(uv_poll_t *p, int, int)
{
    struct real_listener *s = p->data;
    s->acceptable(s->ctx);
}

/* A bound, listening, non-blocking socket, or -errno. */
static int listening_socket(const struct env_addr *a, int backlog)
{
    int fd = socket(a->sa.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    int on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (a->sa.ss_family == AF_INET6) {
        int off = 0; /* the any-address serves IPv4, too */
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
    }
    if (bind(fd, (const struct sockaddr *)&a->sa, a->len) < 0 || listen(fd, backlog) < 0) {
        int err = errno;
        close(fd);
        return -err;
    }
    return fd;
}

/* 0.0.0.0 and [::] both mean every address of the machine, those of IPv6 as far as the system has any. */
static int listening_socket_for(const struct env_addr *a, int backlog)
{
    const struct sockaddr_in *in4 = (const struct sockaddr_in *)&a->sa;
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)&a->sa;
    bool is_four = a->sa.ss_family == AF_INET;
    if (is_four ? in4->sin_addr.s_addr != htonl(INADDR_ANY) : !IN6_IS_ADDR_UNSPECIFIED(&in6->sin6_addr))
        return listening_socket(a, backlog);
    const in_port_t port = is_four ? in4->sin_port : in6->sin6_port;
    struct env_addr any = {.len = sizeof *in6};
    *(struct sockaddr_in6 *)&any.sa = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = port};
    int fd = listening_socket(&any, backlog);
    if (fd != -EAFNOSUPPORT && fd != -EADDRNOTAVAIL && fd != -EPROTONOSUPPORT)
        return fd;
    any.len = sizeof *in4;
    *(struct sockaddr_in *)&any.sa = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = port};
    return listening_socket(&any, backlog);
}

static int real_listen(struct env_loop *l, const struct env_addr *a, int backlog, void (*acceptable)(void *),
                       void *ctx, struct env_listener **out)
{
    struct real_listener *s = must_calloc(1, sizeof *s);
    s->fd = listening_socket_for(a, backlog);
    int rc = s->fd < 0 ? s->fd : uv_poll_init(&loop_of(l)->uv, &s->poll, s->fd);
    if (rc < 0) {
        if (s->fd >= 0)
            close(s->fd);
        free(s);
        return rc;
    }
    s->base.ops = &real_ops;
    s->descriptors = loop_of(l)->env->descriptors;
    s->acceptable = acceptable;
    s->ctx = ctx;
    s->poll.data = s;
    uv_poll_start(&s->poll, UV_READABLE, on_acceptable);
    *out = &s->base;
    return 0;
}

static int real_listener_addr(struct env_listener *s, struct env_addr *out)
{
    out->len = sizeof out->sa;
    return getsockname(CONTAINER_OF(s, struct real_listener, base)->fd, (struct sockaddr *)&out->sa,
                       &out->len) < 0
               ? -errno
               : 0;
}

static bool is_this_machine(const struct env_addr *a)
{
    const struct in6_addr *six = &((const struct sockaddr_in6 *)&a->sa)->sin6_addr;
    if (a->sa.ss_family == AF_INET)
        return ntohl(((const struct sockaddr_in *)&a->sa)->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
    return IN6_IS_ADDR_LOOPBACK(six) || (IN6_IS_ADDR_V4MAPPED(six) && six->s6_addr[12] == IN_LOOPBACKNET);
}

/* Many systems use BBR for all connections, which lets timers say when to send. Inside one machine there is
 * no path whose speed it could find out, and these timers cost a busy connection a third of its rate. */
static void send_at_once(int fd, const struct env_addr *peer)
{
    char control[16] = "";
    socklen_t len = sizeof control - 1;
    if (is_this_machine(peer) && getsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, control, &len) == 0 &&
        strncmp(control, "bbr", 3) == 0)
        setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "reno", strlen("reno"));
}

static void pipe_of_fd(int fd, struct env_pipe **out)
{
    struct real_pipe *p = must_calloc(1, sizeof *p);
    int on = 1;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    p->base.ops = &real_ops;
    p->fd = fd;
    *out = &p->base;
}

int env_uv_adopt(int fd, struct env_pipe **out)
{
    int on = 1;
    if (ioctl(fd, FIONBIO, &on) == 0) {
        pipe_of_fd(fd, out);
        return 0;
    }
    int err = errno;
    close(fd);
    return -err;
}

#define RESERVED_DESCRIPTORS_MAX 1024

/* Returns whether the next descriptor would be one of the highest eighth. Accepted connections leave those to
 * the store, reloads and outgoing connections, except that vital ones may take half. If that half is used up,
 * the store's files give way for the listener's next attempt. */
static bool only_reserve_is_free(const struct real_listener *s)
{
    struct rlimit r;
    int next = getrlimit(RLIMIT_NOFILE, &r) == 0 ? fcntl(s->fd, F_DUPFD_CLOEXEC, 0) : -1;
    if (next < 0)
        return false; /* accept4 reports the cause. */
    close(next);
    rlim_t reserve = r.rlim_cur / 8 < RESERVED_DESCRIPTORS_MAX ? r.rlim_cur / 8 : RESERVED_DESCRIPTORS_MAX;
    bool is_reserved = (rlim_t)next >= r.rlim_cur - (s->base.vital ? reserve / 2 : reserve);
    if (is_reserved && s->base.vital)
        descriptors_give_way(s->descriptors, (size_t)reserve / 4);
    return is_reserved;
}

static int real_accept(struct env_listener *s, struct env_pipe **out)
{
    struct env_addr peer;
    int fd;
    if (only_reserve_is_free(CONTAINER_OF(s, struct real_listener, base)))
        return -EMFILE;
    do {
        peer.len = sizeof peer.sa;
        fd = accept4(CONTAINER_OF(s, struct real_listener, base)->fd, (struct sockaddr *)&peer.sa, &peer.len,
                     SOCK_NONBLOCK | SOCK_CLOEXEC);
    } while (fd < 0 && (errno == EINTR || errno == ECONNABORTED));
    if (fd < 0)
        return errno == EWOULDBLOCK ? -EAGAIN : -errno;
    send_at_once(fd, &peer);
    pipe_of_fd(fd, out);
    return 0;
}

static void real_listener_pause(struct env_listener *s, bool paused)
{
    struct real_listener *r = CONTAINER_OF(s, struct real_listener, base);
    if (r->paused == paused)
        return;
    r->paused = paused;
    if (paused)
        uv_poll_stop(&r->poll);
    else
        uv_poll_start(&r->poll, UV_READABLE, on_acceptable);
}

static void free_data(uv_handle_t *h)
{
    free(h->data);
}

static void real_listener_close(struct env_listener *s)
{
    struct real_listener *r = CONTAINER_OF(s, struct real_listener, base);
    /* The descriptor last: once it is closed another thread may get its number, and libuv still uses it here.
     */
    uv_close((uv_handle_t *)&r->poll, free_data);
    (void)shutdown(r->fd, SHUT_RDWR); /* close alone leaves the port to a forked child of the host */
    close(r->fd);
}

/* ---- pipes ---- */

static struct real_pipe *pipe_of(struct env_pipe *p)
{
    return CONTAINER_OF(p, struct real_pipe, base);
}

static int real_connect(struct env *, const struct env_addr *a, struct env_pipe **out)
{
    int fd = socket(a->sa.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    send_at_once(fd, a);
    if (connect(fd, (const struct sockaddr *)&a->sa, a->len) < 0 && errno != EINPROGRESS) {
        int err = errno;
        close(fd);
        return -err;
    }
    pipe_of_fd(fd, out);
    return 0;
}

static void on_ready(uv_poll_t *h, int status, int events);

static void poll_wanted(struct real_pipe *p)
{
    p->polled = p->want;
    int events =
        ((p->want & ENV_WANT_READ) ? UV_READABLE : 0) | ((p->want & ENV_WANT_WRITE) ? UV_WRITABLE : 0);
    if (events == 0)
        uv_poll_stop(&p->poll);
    else
        uv_poll_start(&p->poll, events, on_ready);
}

static void on_ready(uv_poll_t *h, int status, int events)
{
    struct real_pipe *p = h->data;
    wakeup_note_awake(&CONTAINER_OF(h->loop, struct real_loop, uv)->wakeup);
    if (status < 0) {
        /* After a reset bytes may still wait, more than one read takes; what is wrong is told behind them.
         * libuv has stopped polling, as it does at every error. */
        events = UV_READABLE | UV_WRITABLE;
        poll_wanted(p);
    }
    if ((events & UV_READABLE) && (p->want & ENV_WANT_READ))
        p->handler.readable(p->ctx);
    else if ((events & UV_READABLE) && (p->polled & ENV_WANT_READ))
        poll_wanted(p);
    if (!p->closed && (events & UV_WRITABLE) && (p->want & ENV_WANT_WRITE))
        p->handler.writable(p->ctx);
}

static int real_pipe_attach(struct env_pipe *ep, struct env_loop *l, const struct env_pipe_handler *h,
                            void *ctx)
{
    struct real_pipe *p = pipe_of(ep);
    int rc = p->attached ? 0 : uv_poll_init(&loop_of(l)->uv, &p->poll, p->fd);
    if (rc < 0)
        return rc;
    p->poll.data = p;
    p->handler = *h;
    p->ctx = ctx;
    p->attached = true;
    return 0;
}

/* libuv pays system calls for every change. Who reads no more is mostly about to read again or to close: it
 * is still polled for bytes until some come. */
static void real_pipe_want(struct env_pipe *ep, int want)
{
    struct real_pipe *p = pipe_of(ep);
    int more = want & ~p->polled, less = p->polled & ~want;
    p->want = want;
    if (!p->closed && (more != 0 || (less & ENV_WANT_WRITE)))
        poll_wanted(p);
}

static ssize_t real_pipe_read(struct env_pipe *ep, void *buf, size_t len)
{
    ssize_t n;
    do {
        n = read(pipe_of(ep)->fd, buf, len);
    } while (n < 0 && errno == EINTR);
    if (n < 0)
        return errno == EWOULDBLOCK ? -EAGAIN : -errno;
    return n;
}

static ssize_t real_pipe_writev(struct env_pipe *ep, const struct iovec *iov, int count)
{
    struct msghdr msg = {.msg_iov = (struct iovec *)(uintptr_t)iov, .msg_iovlen = (size_t)count};
    ssize_t n;
    do {
        n = count == 1 ? send(pipe_of(ep)->fd, iov->iov_base, iov->iov_len, MSG_NOSIGNAL)
                       : sendmsg(pipe_of(ep)->fd, &msg, MSG_NOSIGNAL);
    } while (n < 0 && errno == EINTR);
    if (n < 0)
        return errno == EWOULDBLOCK ? -EAGAIN : -errno;
    return n;
}

static bool real_pipe_peer_closed(struct env_pipe *ep)
{
    struct pollfd p = {.fd = pipe_of(ep)->fd, .events = POLLRDHUP};
    return poll(&p, 1, 0) > 0;
}

static size_t real_pipe_unsent(struct env_pipe *ep)
{
    int fd = pipe_of(ep)->fd, unsent = 0;
    struct tcp_info info;
    socklen_t len = sizeof info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) < 0 || info.tcpi_state == TCP_CLOSE)
        return 0;
    /* qemu lacks the first request. The second also counts bytes that wait for their ACK. */
    if ((ioctl(fd, SIOCOUTQNSD, &unsent) < 0 && ioctl(fd, SIOCOUTQ, &unsent) < 0) || unsent < 0)
        return 0;
    return (size_t)unsent;
}

/* Take what the peer has sent and nobody will read: the kernel answers a close over unread bytes with a
 * reset, and the peer would see that instead of the end. Who goes on sending gets the reset nevertheless. */
static void discard_unread(int fd)
{
    uint8_t scrap[16384];
    ssize_t n = 1;
    for (int i = 0; i < MAX_DISCARDS && n > 0; i++)
        n = recv(fd, scrap, sizeof scrap, MSG_DONTWAIT);
}

/* A forked child of the host may share the socket, so the connection is ended before it is closed. */
static void real_pipe_close(struct env_pipe *ep, bool reset)
{
    struct real_pipe *p = pipe_of(ep);
    if (reset) {
        struct linger now = {.l_onoff = 1, .l_linger = 0};
        setsockopt(p->fd, SOL_SOCKET, SO_LINGER, &now, sizeof now);
        if (connect(p->fd, &(struct sockaddr){.sa_family = AF_UNSPEC}, sizeof(struct sockaddr)) !=
            0) /* resets TCP */
            (void)shutdown(p->fd, SHUT_RDWR);
    } else {
        discard_unread(p->fd);
        (void)shutdown(p->fd, SHUT_WR);
    }
    p->closed = true;
    if (!p->attached) {
        close(p->fd);
        free(p);
        return;
    }
    uv_close((uv_handle_t *)&p->poll, free_data); /* the descriptor last, as above */
    close(p->fd);
}

static int real_pipe_addrs(struct env_pipe *ep, struct env_addr *local, struct env_addr *peer)
{
    int fd = pipe_of(ep)->fd;
    if (local != NULL) {
        local->len = sizeof local->sa;
        if (getsockname(fd, (struct sockaddr *)&local->sa, &local->len) < 0)
            return -errno;
    }
    if (peer != NULL) {
        peer->len = sizeof peer->sa;
        if (getpeername(fd, (struct sockaddr *)&peer->sa, &peer->len) < 0)
            return -errno;
    }
    return 0;
}

/* ---- jobs and names ---- */

/* A job that yields gets a new thread, because a thread cannot lower its nice value again. */
struct real_aside {
    uv_async_t back;
    uv_thread_t thread;
    struct env_job job;
    atomic_int *count; /* of its kind */
};

static void aside_work(void *ctx)
{
    use_c_locale();
    struct real_aside *a = ctx;
    thread_set_name("midge-aside");
    (void)!nice(YIELDS_NICE); /* of this thread; refused: it runs as others do */
    a->job.work(a->job.ctx);
    uv_async_send(&a->back);
}

static void aside_done(uv_async_t *back)
{
    struct real_aside *a = back->data;
    uv_thread_join(&a->thread);
    atomic_fetch_sub(a->count, 1);
    uv_close((uv_handle_t *)back, free_data);
    a->job.done(a->job.ctx);
}

static int start_aside(struct real_loop *r, const struct env_job *job, atomic_int *count)
{
    struct real_aside *a = must_calloc(1, sizeof *a);
    a->job = *job;
    a->count = count;
    int rc = uv_async_init(&r->uv, &a->back, aside_done);
    if (rc < 0) {
        free(a);
        return rc;
    }
    a->back.data = a;
    rc = start_thread(&a->thread, aside_work, a);
    if (rc < 0)
        uv_close((uv_handle_t *)&a->back, free_data);
    return rc;
}

static int job_aside(struct real_loop *r, const struct env_job *job, atomic_int *count, int max)
{
    int rc = atomic_fetch_add(count, 1) >= max ? -EAGAIN : start_aside(r, job, count);
    if (rc < 0)
        atomic_fetch_sub(count, 1);
    return rc;
}

/* A job in one of the queues. */
struct pooled_job {
    struct pool_task task; /* first */
    uv_async_t back;
    struct env_job job;
    struct real_loop *loop;
    struct job_queue *queue;
    pthread_mutex_t
        sending; /* held while the pool's thread signals `back`, which must not be freed meanwhile */
};

static void pooled_job_run(struct pool_task *task)
{
    struct pooled_job *j = CONTAINER_OF(task, struct pooled_job, task);
    /* A stopping loop cancels the jobs that have not begun: hundreds of hashes would hold up the end. */
    if (j->queue == &j->loop->env->waits || !atomic_load(&j->loop->stopping))
        j->job.work(j->job.ctx);
    pthread_mutex_lock(&j->sending);
    uv_async_send(&j->back);
    pthread_mutex_unlock(&j->sending);
}

static void pooled_job_close(struct pooled_job *j)
{
    pthread_mutex_destroy(&j->sending);
    atomic_fetch_sub(&j->queue->count, 1);
    uv_close((uv_handle_t *)&j->back, free_data);
}

static void pooled_job_done(uv_async_t *back)
{
    struct pooled_job *j = back->data;
    pthread_mutex_lock(&j->sending);
    pthread_mutex_unlock(&j->sending);
    pooled_job_close(j);
    j->job.done(j->job.ctx);
}

static int job_in_pool(struct real_loop *r, struct job_queue *queue, int max, const struct env_job *job)
{
    bool room = atomic_fetch_add(&queue->count, 1) < max;
    struct pooled_job *j = room ? must_calloc(1, sizeof *j) : NULL;
    int rc = !room ? -EAGAIN : uv_async_init(&r->uv, &j->back, pooled_job_done);
    if (j == NULL || rc < 0) {
        atomic_fetch_sub(&queue->count, 1);
        free(j);
        return rc;
    }
    j->task.run = pooled_job_run;
    j->back.data = j;
    j->job = *job;
    j->loop = r;
    j->queue = queue;
    pthread_mutex_init(&j->sending, NULL);
    rc = job_pool_submit(queue->pool, &j->task);
    if (rc < 0)
        pooled_job_close(j);
    return rc;
}

static int real_job(struct env_loop *l, const struct env_job *job)
{
    struct real_loop *r = loop_of(l);
    if (job->disk)
        return job_in_pool(r, &r->env->disk, JOBS_MAX, job);
    if (job->waits) /* That pool has a thread for each job, so none delays another. */
        return job->yields ? job_aside(r, job, &r->env->waits.count, WAITS_MAX)
                           : job_in_pool(r, &r->env->waits, WAITS_MAX, job);
    if (job->yields)
        return job_aside(r, job, &r->env->yields, YIELDS_MAX);
    return job_in_pool(r, &r->env->compute, JOBS_MAX, job);
}

/* fe80::1%eth0: the resolver of the C library knows zones of link-local addresses alone. */
static int resolve_zone(const char *host, const char *zone, struct env_addr *out)
{
    char text[INET6_ADDRSTRLEN];
    struct sockaddr_in6 in6 = {.sin6_family = AF_INET6};
    size_t len = (size_t)(zone - host);
    if (len >= sizeof text)
        return -ENOENT;
    memcpy(text, host, len);
    text[len] = '\0';
    if (inet_pton(AF_INET6, text, &in6.sin6_addr) != 1)
        return -ENOENT;
    in6.sin6_scope_id = if_nametoindex(zone + 1);
    if (in6.sin6_scope_id == 0)
        in6.sin6_scope_id = (uint32_t)strtoul(zone + 1, NULL, 10);
    if (in6.sin6_scope_id == 0)
        return -ENODEV;
    memcpy(&out->sa, &in6, sizeof in6);
    out->len = sizeof in6;
    return 1;
}

static int real_resolve(struct env *, const char *host, struct env_addr *out, int max)
{
    const char *zone = strchr(host, '%');
    if (zone != NULL && max > 0)
        return resolve_zone(host, zone, out);
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM}, *list = NULL;
    blocking_call("getaddrinfo");
    int rc = getaddrinfo(host, NULL, &hints, &list);
    if (rc != 0)
        return rc == EAI_MEMORY ? -ENOMEM : rc == EAI_AGAIN ? -EAGAIN : -ENOENT;
    int n = 0;
    for (struct addrinfo *a = list; a != NULL && n < max; a = a->ai_next) {
        memcpy(&out[n].sa, a->ai_addr, a->ai_addrlen);
        out[n++].len = a->ai_addrlen;
    }
    freeaddrinfo(list);
    return n;
}

/* ---- what the process takes ---- */

static uint64_t resident_bytes(void)
{
    unsigned long long size, resident = 0;
    FILE *f = fopen("/proc/self/statm", "re");
    if (f == NULL)
        return 0;
    if (fscanf(f, "%llu %llu", &size, &resident) != 2)
        resident = 0;
    fclose(f);
    return resident * (uint64_t)sysconf(_SC_PAGESIZE);
}

static int64_t ns_of(const struct timeval *t)
{
    return (int64_t)t->tv_sec * 1000000000 + (int64_t)t->tv_usec * 1000;
}

static void real_usage(struct env *, struct env_usage *out)
{
    struct rusage r;
    getrusage(RUSAGE_SELF, &r);
    *out =
        (struct env_usage){.cpu_ns = ns_of(&r.ru_utime) + ns_of(&r.ru_stime), .resident = resident_bytes()};
}

static const struct env_ops real_ops = {
    .wall_ns = real_wall_ns,
    .mono_ns = real_mono_ns,
    .random = real_random,
    .loop_new = real_loop_new,
    .loop_wake = real_loop_wake,
    .loop_arm = real_loop_arm,
    .loop_stop = real_loop_stop,
    .loop_join = real_loop_join,
    .loop_free = real_loop_free,
    .listen = real_listen,
    .listener_addr = real_listener_addr,
    .accept = real_accept,
    .listener_pause = real_listener_pause,
    .listener_close = real_listener_close,
    .connect = real_connect,
    .pipe_attach = real_pipe_attach,
    .pipe_want = real_pipe_want,
    .pipe_read = real_pipe_read,
    .pipe_writev = real_pipe_writev,
    .pipe_peer_closed = real_pipe_peer_closed,
    .pipe_unsent = real_pipe_unsent,
    .pipe_close = real_pipe_close,
    .pipe_addrs = real_pipe_addrs,
    .job = real_job,
    .resolve = real_resolve,
    .usage = real_usage,
};

/* Lasting files get a quarter of the limit. */
static size_t descriptors_for_files(void)
{
    enum { MOST = 1 << 16 };
    struct rlimit r;
    return getrlimit(RLIMIT_NOFILE, &r) == 0 && r.rlim_cur / 4 < MOST ? (size_t)(r.rlim_cur / 4) : MOST;
}

struct env *env_uv_new(void)
{
    struct real_env *e = must_calloc(1, sizeof *e);
    e->compute.pool = job_pool_new("midge-compute", COMPUTE_THREADS);
    e->disk.pool = job_pool_new("midge-disk", DISK_THREADS);
    e->waits.pool = job_pool_new("midge-wait", WAITS_MAX);
    e->base.disk = e->descriptors = descriptors_new(disk_posix(), descriptors_for_files());
    descriptors_wait_with(e->descriptors, uv_sleep);
    shared_sync_with(e->descriptors, file_system_open_posix);
    e->base.ops = &real_ops;
    return &e->base;
}

void env_uv_set_pollers(struct env *e, unsigned count)
{
    if (e->ops == &real_ops)
        atomic_store(&CONTAINER_OF(e, struct real_env, base)->pollers.limit, count);
}

void env_uv_on_idle(struct env *e, void (*fn)(void))
{
    CONTAINER_OF(e, struct real_env, base)->on_idle = fn;
}

void env_uv_free(struct env *e)
{
    if (e == NULL)
        return;
    job_pool_free(CONTAINER_OF(e, struct real_env, base)->compute.pool);
    job_pool_free(CONTAINER_OF(e, struct real_env, base)->disk.pool);
    job_pool_free(CONTAINER_OF(e, struct real_env, base)->waits.pool);
    descriptors_free(CONTAINER_OF(e, struct real_env, base)->descriptors);
    free(e);
}
