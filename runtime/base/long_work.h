/* long_work.h: work that is too long for one turn of a loop, done in steps.
 *
 * A task keeps its own cursor. Each step continues there and does about as much as its budget allows. Tasks
 * take their steps in rotation, and a turn takes a bounded number of steps however many tasks there are. The
 * owner asks for another turn at once while long_work_run returns true; it never waits for a timer.
 *
 * The caller owns the tasks. One owner thread. A zeroed struct has no work. Nothing here can fail.
 *
 * Tests: test_long_work */
#ifndef BASE_LONG_WORK_H
#define BASE_LONG_WORK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The budget of a step, in visits to a message or a subject in memory, which takes one to a few milliseconds.
 * A task whose unit of work costs more divides the budget. */
#define LONG_STEP_BUDGET 10000

enum long_step {
    LONG_DONE, /* the task has left the queue, and may have freed itself */
    LONG_MORE, /* the budget is used up */
    LONG_WAIT, /* the task continues after long_work_resume */
};

struct long_task {
    enum long_step (*step)(struct long_task *, size_t budget, int64_t now);
    /* Ends the task unfinished. NULL if there is nothing to free. */
    void (*cancel)(struct long_task *);
    struct long_task *next;
    bool queued;
};

struct long_list {
    struct long_task *first, *last;
    size_t count;
};

struct long_work {
    struct long_list ready, waiting;
};

/* Queues the task for the next long_work_run. Does nothing if it is queued already. */
void long_work_add(struct long_work *, struct long_task *);
/* Takes the first step of a new task at once. Returns true if long_work_run has to continue it. */
bool long_work_start(struct long_work *, struct long_task *, int64_t now);
/* Gives each ready task at most one step, and stops after the work of `steps` full steps. Returns true if a
 * task is still ready. */
bool long_work_run(struct long_work *, size_t steps, int64_t now);
/* Makes every waiting task ready. */
void long_work_resume(struct long_work *);
/* Takes a ready task out without cancelling it, if it is queued. Costs a walk over the ready tasks. */
void long_work_remove(struct long_work *, struct long_task *);
/* Cancels every task. */
void long_work_cancel(struct long_work *);

#endif
