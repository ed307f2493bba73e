/* stepper.h: runs long work on a loop in short steps, so that clients see no added latency.
 *
 * The work items take turns, one step at a time, for up to STEPPER_TURN_NS in one turn of the loop. The loop
 * then serves only its connections for STEPPER_PAUSE_NS. A step should take at most about 200 us. Each loop
 * has its own scheduler, which starts zeroed, and only that loop may call the functions. */
#ifndef SERVER_MONITOR_STEPPER_H
#define SERVER_MONITOR_STEPPER_H

#include "net/loop.h"

#define STEPPER_TURN_NS  200000
#define STEPPER_PAUSE_NS 500000

/* A work item. The caller owns it, and keeps it alive until its last step. */
struct work {
    struct work *next;
    int64_t at; /* the start time given to stepper_add_at */
    /* Runs one step. Returns false if it was the last; the item may then already be freed. */
    bool (*step)(struct work *w, struct net_loop *l);
};

struct stepper {
    struct net_loop *loop; /* set by the owner when the loop starts */
    struct work *first, *last;
    struct work *later; /* The items that wait for their start time, unsorted. There are only a few. */
    /* `timer` runs the next steps. `clock` fires when the next delayed item is due. */
    struct net_timer timer, clock;
    bool ended; /* the loop is ending, so items run to completion at once */
};

/* Queues a work item. If the loop is stopping, the item is completed before this returns. */
void stepper_add(struct stepper *p, struct work *w);
/* Like stepper_add, but starts the item at the monotonic time `at`, or earlier if the loop ends. */
void stepper_add_at(struct stepper *p, struct work *w, int64_t at);
/* Completes all items now, and later ones as soon as they are added. Call it when the loop ends. */
void stepper_end(struct stepper *p);

#endif
