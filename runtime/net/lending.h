/* lending.h: lets a connection loop's thread run a short turn of a worker loop, instead of waking the worker
 * loop's own thread. Only env_uv.c uses it.
 *
 * Waking another thread costs more than a turn that serves a few requests. So a worker loop with frequent,
 * short turns *lends* itself while it waits. A connection loop that would wake it at the end of a turn
 * *borrows* it instead, after flushing its own outboxes. Both loops keep their state and their order of
 * events; only the thread differs.
 *
 * A borrowed turn can block on the disk, or be long. So the worker loop's idle thread wakes every
 * LENDING_TICK_MS to take its loop back. If the turn does not end within LENDING_PATIENCE_NS, that thread
 * *stands in*: it runs the borrower's connection loop until the turn ends. So connections wait for about 3 ms
 * at the most. A worker loop whose turns stay long is not lent any more.
 *
 * Times are monotonic ns. The functions cannot fail.
 *
 * Tests: test_lending, test_stalled_disk */
#ifndef NET_LENDING_H
#define NET_LENDING_H

#include "net/wakeup.h"

#include <pthread.h>
#include <stdint.h>

enum { LENDING_TICK_MS = 2 };
#define LENDING_PATIENCE_NS INT64_C(1000000)
#define LENDING_TURN_NS     INT64_C(200000) /* A loop is lent only if its usual turn is shorter than this. */

/* The state of a connection loop that borrows worker loops. Set the first two fields, and zero the rest. */
struct borrower {
    struct wakeup *wakeup;
    /* Runs the connection loop on the calling thread until `is_back` is set, or the loop has ended. */
    void (*stand_in)(struct borrower *);
    atomic_bool is_back; /* The loop's own thread has ended the borrowed turn, and wants its loop back. */
    bool has_stand_in;   /* A worker loop's thread runs this loop. The lender's lock guards the field. */
};

/* The state of a worker loop whose turns a connection loop's thread may run. */
struct lender {
    struct wakeup *wakeup;
    /* Runs one turn of the worker loop on the calling thread. Returns in how many ms the worker loop needs
     * its own thread again, or -1 for never. */
    int (*run)(struct lender *);
    pthread_mutex_t lock; /* guards changes of the next two fields */
    pthread_cond_t changed;
    atomic_bool is_open;
    struct borrower *borrower;
    /* The rest belongs to the thread that runs the worker's loop. */
    int64_t last_turn, usual_gap, usual_turn;
    int64_t due;      /* when the worker loop's wait times out, so that its own thread must run it */
    int64_t looks_at; /* when the worker loop's own thread next wakes to take its loop back */
};

int64_t lending_monotonic_time_ns(void);

void lender_init(struct lender *, struct wakeup *, int (*run)(struct lender *));
void lender_destroy(struct lender *);
/* [the thread that runs the worker's loop] Records a turn that a wake-up has caused. */
void lender_record_turn(struct lender *, int64_t began, int64_t now);
/* [the worker's thread] Returns whether the recent turns were frequent and short. */
bool lender_should_lend(const struct lender *, int64_t now);
/* [the worker loop's thread, between two turns] Lends the loop while waiting. Returns when `epoll_fd` has an
 * event, `timeout_ms` have passed (-1: never), a borrowed turn wakes this thread, or lender_should_lend
 * becomes false. */
void lender_lend_loop_until_event(struct lender *, int epoll_fd, int timeout_ms);

/* [any] Returns whether borrowing is likely to succeed. */
static inline bool lender_is_likely_borrowable(const struct lender *l)
{
    return atomic_load_explicit(&l->is_open, memory_order_relaxed);
}
/* [a connection loop's thread, between turns] Runs the worker loop here if it is lent, or else wakes it. */
void lender_borrow_or_wake(struct lender *, struct borrower *);

#endif
