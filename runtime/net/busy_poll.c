#include "net/busy_poll.h"

#include <poll.h>
#include <sched.h>
#include <time.h>

#define US         INT64_C(1000)
#define PERIOD     (INT64_C(1) << 26) /* 67 ms */
#define SAMPLE     (2000 * US)        /* the start of a period, in which no loop polls */
#define GAP_LIMIT  (400 * US)         /* A loop with longer gaps between its turns does not try. */
#define GAP_MAX    (1000 * US)        /* A longer gap counts as this. */
#define GRANT      (500 * US)
#define CREDIT_MAX (4000 * US)
#define DEBT_MAX   (8000 * US) /* The grants repay this much in about a second. */

static int64_t least(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* The estimate rises more slowly than it falls, so that a pause or an uneven load does not pass for a gain.
 */
static void sample_gap(struct busy_poll *p, int64_t gap)
{
    int64_t change = least(gap, 3 * p->gap_asleep + 10 * US) - p->gap_asleep;
    p->gap_asleep += change / (change < 0 ? 8 : 16);
}

/* A gap earns credit if it is at least an eighth shorter than with sleeping. A long one leaves no debt,
 * because the clients may just have paused. */
static void settle_gap(struct busy_poll *p, int64_t gap)
{
    int64_t credit = p->credit + p->gap_asleep - p->gap_asleep / 8 - gap;
    p->credit = credit < 0 ? 0 : least(credit, CREDIT_MAX);
}

bool busy_poll_after_turn(struct busy_poll *p, int64_t now)
{
    int64_t gap = least(now - p->last_turn, GAP_MAX), periods = now / PERIOD - p->last_turn / PERIOD;
    if (p->last_turn == 0)
        p->gap_asleep = GAP_MAX;
    else if (!p->polls || gap == GAP_MAX) /* Such a gap was spent asleep in any case. */
        sample_gap(p, gap);
    if (p->polls && p->credit > 0)
        settle_gap(p, gap);
    if (periods > 0 && p->credit < GRANT)
        p->credit = least(p->credit + periods * GRANT, GRANT);
    p->last_turn = now;
    p->polls = p->credit > 0 && p->gap_asleep <= GAP_LIMIT && now % PERIOD >= SAMPLE;
    return p->polls;
}

void busy_poll_record(struct busy_poll *p, int64_t took, bool found)
{
    if (!found || took > BUSY_POLL_NS)
        p->credit -= least(took, p->credit + DEBT_MAX);
}

static int64_t monotonic_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

/* After an error the loop goes on to epoll_wait, as it does after an event. */
static bool has_work(const struct wakeup *w, int epoll_fd)
{
    struct pollfd events = {.fd = epoll_fd, .events = POLLIN};
    return wakeup_is_pending(w) || poll(&events, 1, 0) != 0;
}

/* The thread that brings the next event may be waiting for this processor, so each round yields it. */
static void poll_for_work(struct busy_poll *p, const struct wakeup *w, int epoll_fd)
{
    int64_t took = 0;
    bool found = has_work(w, epoll_fd);
    while (!found && took < BUSY_POLL_NS) {
        sched_yield();
        found = has_work(w, epoll_fd);
        took = monotonic_ns() - p->last_turn;
    }
    busy_poll_record(p, took, found);
}

void busy_poll(struct busy_poll *p, struct busy_poll_seats *seats, const struct wakeup *w, int epoll_fd)
{
    unsigned limit = atomic_load_explicit(&seats->limit, memory_order_relaxed);
    if (limit == 0 || !busy_poll_after_turn(p, monotonic_ns()) || wakeup_is_pending(w) ||
        atomic_load_explicit(&seats->taken, memory_order_relaxed) >= limit)
        return;
    if (atomic_fetch_add_explicit(&seats->taken, 1, memory_order_relaxed) < limit)
        poll_for_work(p, w, epoll_fd);
    atomic_fetch_sub_explicit(&seats->taken, 1, memory_order_relaxed);
}
