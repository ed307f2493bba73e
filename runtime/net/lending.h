/* lending.h: lets a connection loop's thread run a short turn of a worker loop, instead of waking the
 * worker's thread. For env_uv.c.
 *
 * A wake-up and a switch of threads cost more than the turn for a few requests. So a worker with frequent,
 * short turns *lends* its loop while it waits. A connection loop that wakes it at the end of its own turn
 * *borrows* it, after it has flushed its outboxes. Both loops keep their state and their order of events;
 * only the thread differs.
 *
 * A turn can block on the disk, or be long. The worker's own thread is idle meanwhile, and asks for its loop
 * every LENDING_TICK_MS. If it does not get it within LENDING_PATIENCE_NS, it *stands in*: it runs the
 * borrower's connection loop until the turn has ended. So connections wait for about 3 ms at the most. A
 * worker whose turns stay long lends no more.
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
#define LENDING_TURN_NS                                                                \
    INT64_C(200000) /* Longer turns gain more from running beside the connection loop. \
                     */

/* The state of a connection loop that runs workers' turns. Set the first two fields, and zero the rest. */
struct borrower {
    struct wakeup *wakeup;
    /* Runs the connection loop on the calling thread until `is_back` is set, or the loop has ended. */
    void (*stand_in)(struct borrower *);
    atomic_bool is_back; /* the loop's own thread is back, and waits for the worker's thread to leave */
    bool has_stand_in;   /* a worker's thread runs this loop; guarded by the lender's lock */
};

/* The state of a worker whose turns a connection loop may run. */
struct lender {
    struct wakeup *wakeup;
    /* Runs one turn of the worker on the calling thread. Returns in how many ms the loop needs its own
     * thread, or -1. */
    int (*run)(struct lender *);
    pthread_mutex_t lock; /* guards changes of the next two fields */
    pthread_cond_t changed;
    atomic_bool is_open;
    struct borrower *borrower;
    /* The rest belongs to the thread that runs the worker's loop. */
    int64_t last_turn, usual_gap, usual_turn;
    int64_t due;      /* when the worker's loop needs its own thread */
    int64_t looks_at; /* when the worker's thread wakes by itself */
};

int64_t lending_now(void);

void lender_init(struct lender *, struct wakeup *, int (*run)(struct lender *));
void lender_destroy(struct lender *);
/* [the thread that runs the worker's loop] Records a turn that a wake-up has caused. */
void lender_record_turn(struct lender *, int64_t began, int64_t now);
/* [the worker's thread] Returns whether the recent turns were frequent and short. */
bool lender_should_lend(const struct lender *, int64_t now);
/* [the worker's thread, between two turns] Lends the loop. Returns when `epoll_fd` has an event, `timeout_ms`
 * have passed
 * (-1: never), a borrowed turn has asked for this thread, or lending no longer pays. */
void lender_wait_while_lending(struct lender *, int epoll_fd, int timeout_ms);

/* [any] Returns whether borrowing is likely to succeed. */
static inline bool lender_is_likely_borrowable(const struct lender *l)
{
    return atomic_load_explicit(&l->is_open, memory_order_relaxed);
}
/* [the connection loop's thread, between two turns] Wakes the worker only if its loop cannot be borrowed. */
void lender_run_or_wake_worker(struct lender *, struct borrower *);

#endif
