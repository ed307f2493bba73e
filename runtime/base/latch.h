/* latch.h: a spinlock of one byte, for critical sections of a few hundred instructions.
 *
 * Releasing it is a plain store, whereas a mutex needs a locked instruction that stalls the processor: the
 * server spends 73 ns instead of 81 on a small message to one subscriber. In return, a release wakes no
 * thread. A waiter spins for longer than a critical section lasts, then assumes that the holder was
 * preempted, and polls with short sleeps. This is also cheaper when two loops contend all the time, because a
 * mutex would need system calls to sleep and to wake (sublist.h).
 *
 * Do no I/O while holding it, and do not take it again. Any thread may use it. A zeroed latch is unlocked,
 * and needs no cleanup. */
#ifndef BASE_LATCH_H
#define BASE_LATCH_H

#include <stdatomic.h>
#include <stdbool.h>

struct latch {
    atomic_bool taken; /* private */
};

/* Private: the slow path of latch_take. */
void latch_wait(struct latch *l);

static inline void latch_take(struct latch *l)
{
    if (atomic_exchange_explicit(&l->taken, true, memory_order_acquire))
        latch_wait(l);
}

static inline void latch_release(struct latch *l)
{
    atomic_store_explicit(&l->taken, false, memory_order_release);
}

#endif
