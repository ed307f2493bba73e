#include "net/lending.h"

#include "base/blocking.h"
#include "base/duration.h"

#include <errno.h>
#include <poll.h>
#include <time.h>

#define MS   INT64_C(1000000)
#define TICK (LENDING_TICK_MS * MS)

enum {
    TURNS_MAX = 2, /* the most borrowed turns in a row; the second serves tasks posted meanwhile */
    WEIGHT = 16,   /* A turn moves a moving average by 1/WEIGHT of the difference. */
};

static int64_t least(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

int64_t lending_monotonic_time_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * NS_PER_SECOND + t.tv_nsec;
}

static int64_t deadline_after_timeout(int64_t now, int timeout_ms)
{
    return timeout_ms < 0 ? INT64_MAX : now + timeout_ms * MS;
}

void lender_init(struct lender *l, struct wakeup *w, int (*run)(struct lender *))
{
    pthread_condattr_t monotonic;
    *l = (struct lender){.wakeup = w, .run = run, .usual_gap = 2 * TICK};
    pthread_mutex_init(&l->lock, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&l->changed, &monotonic);
    pthread_condattr_destroy(&monotonic);
}

void lender_destroy(struct lender *l)
{
    pthread_cond_destroy(&l->changed);
    pthread_mutex_destroy(&l->lock);
}

/* Updates the moving averages of a turn's length and of the gap between turns. Each sample is capped, so that
 * one pause or one preempted turn does not end the lending of the loop. */
void lender_record_turn(struct lender *l, int64_t began, int64_t now)
{
    l->usual_gap += (least(began - l->last_turn, 2 * TICK) - l->usual_gap) / WEIGHT;
    l->usual_turn += (least(now - began, 5 * LENDING_TURN_NS) - l->usual_turn) / WEIGHT;
    l->last_turn = now;
}

/* Lending pays only if turns come more often than LENDING_TICK_MS, at which the idle thread wakes. */
bool lender_should_lend(const struct lender *l, int64_t now)
{
    return l->usual_gap < TICK / 4 && l->usual_turn < LENDING_TURN_NS && now - l->last_turn < TICK / 2;
}

/* ---- the worker's thread ---- */

/* Runs the borrower's connection loop until the borrowed turn ends. Releases the caller's lock meanwhile. */
static void run_stalled_connection_loop(struct lender *l)
{
    struct borrower *b = l->borrower;
    b->has_stand_in = true;
    pthread_mutex_unlock(&l->lock);
    struct blocking_policy *own = blocking_set_policy(NULL);
    b->stand_in(b);
    blocking_set_policy(own);
    pthread_mutex_lock(&l->lock);
    b->has_stand_in = false;
    pthread_cond_broadcast(&l->changed);
}

static void take_back(struct lender *l)
{
    pthread_mutex_lock(&l->lock);
    atomic_store_explicit(&l->is_open, false, memory_order_relaxed);
    if (l->borrower != NULL) {
        int64_t end = lending_monotonic_time_ns() + LENDING_PATIENCE_NS;
        const struct timespec until = {.tv_sec = (time_t)(end / NS_PER_SECOND),
                                       .tv_nsec = (long)(end % NS_PER_SECOND)};
        int rc = 0;
        while (l->borrower != NULL && rc != ETIMEDOUT)
            rc = pthread_cond_timedwait(&l->changed, &l->lock, &until);
    }
    if (l->borrower != NULL)
        run_stalled_connection_loop(l);
    while (l->borrower != NULL) /* The connection loop has stopped before the borrowed turn has ended. */
        pthread_cond_wait(&l->changed, &l->lock);
    pthread_mutex_unlock(&l->lock);
}

void lender_lend_loop_until_event(struct lender *l, int epoll_fd, int timeout_ms)
{
    struct pollfd events = {.fd = epoll_fd, .events = POLLIN};
    int64_t now = lending_monotonic_time_ns();
    l->due = deadline_after_timeout(now, timeout_ms);
    while (now < l->due && lender_should_lend(l, now) && wakeup_may_sleep(l->wakeup)) {
        l->looks_at = least(l->due, now + TICK);
        int wait = (int)((l->looks_at - now + MS - 1) / MS);
        pthread_mutex_lock(&l->lock);
        atomic_store_explicit(&l->is_open, true, memory_order_relaxed);
        pthread_mutex_unlock(&l->lock);
        int ready = poll(&events, 1, wait); /* An error counts as an event, and ends the lending. */
        take_back(l);
        if (ready != 0)
            return;
        now = lending_monotonic_time_ns();
    }
}

/* ---- the borrower's thread ---- */

static bool take(struct lender *l, struct borrower *b)
{
    pthread_mutex_lock(&l->lock);
    bool is_free = lender_is_likely_borrowable(l) && l->borrower == NULL;
    if (is_free)
        l->borrower = b;
    pthread_mutex_unlock(&l->lock);
    return is_free;
}

static void give_back(struct lender *l, struct borrower *b)
{
    pthread_mutex_lock(&l->lock);
    l->borrower = NULL;
    if (!lender_is_likely_borrowable(l))
        pthread_cond_broadcast(&l->changed);
    if (b->has_stand_in) {
        atomic_store(&b->is_back, true);
        wakeup_send(b->wakeup);
        while (b->has_stand_in)
            pthread_cond_wait(&l->changed, &l->lock);
        atomic_store(&b->is_back, false);
    }
    pthread_mutex_unlock(&l->lock);
}

/* Returns false if the worker loop's own thread must take the loop back at once. */
static bool run_borrowed_turns(struct lender *l)
{
    for (int turns = 0; turns < TURNS_MAX; turns++) {
        int64_t began = lending_monotonic_time_ns();
        wakeup_note_awake(l->wakeup);
        int timeout_ms = l->run(l);
        int64_t now = lending_monotonic_time_ns();
        lender_record_turn(l, began, now);
        l->due = deadline_after_timeout(now, timeout_ms);
        if (wakeup_may_sleep(l->wakeup))
            return l->due > l->looks_at - MS && timeout_ms != 0; /* True if its thread wakes by due + 1 ms. */
        if (now - began > LENDING_TURN_NS)
            break;
    }
    return false;
}

void lender_borrow_or_wake(struct lender *l, struct borrower *b)
{
    if (!take(l, b)) {
        wakeup_send(l->wakeup);
        return;
    }
    struct blocking_policy *own = blocking_set_policy(NULL);
    bool may_sleep = run_borrowed_turns(l);
    blocking_set_policy(own);
    give_back(l, b);
    if (!may_sleep)
        wakeup_force(l->wakeup);
}
