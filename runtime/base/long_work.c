#include "base/long_work.h"

#include "base/turn_work.h"

#include <assert.h>

/* A step that does not use up its budget is usually short. SHORT_STEPS such steps count as one full step. */
enum { SHORT_STEPS = 16 };

static void push(struct long_list *l, struct long_task *t)
{
    assert(!t->queued);
    t->next = NULL;
    t->queued = true;
    *(l->last != NULL ? &l->last->next : &l->first) = t;
    l->last = t;
    l->count++;
}

static struct long_task *pop(struct long_list *l)
{
    struct long_task *t = l->first;
    if (t == NULL)
        return NULL;
    l->first = t->next;
    l->last = l->first != NULL ? l->last : NULL;
    l->count--;
    t->queued = false;
    return t;
}

static enum long_step take_step(struct long_work *w, struct long_task *t, int64_t now)
{
    enum long_step result = t->step(t, turn_budget(LONG_STEP_BUDGET), now);
    if (result != LONG_DONE && !t->queued) /* The step may have queued the task again. */
        push(result == LONG_MORE ? &w->ready : &w->waiting, t);
    return result;
}

void long_work_add(struct long_work *w, struct long_task *t)
{
    if (!t->queued)
        push(&w->ready, t);
}

bool long_work_start(struct long_work *w, struct long_task *t, int64_t now)
{
    assert(!t->queued);
    return take_step(w, t, now) == LONG_MORE;
}

bool long_work_run(struct long_work *w, size_t steps, int64_t now)
{
    size_t cost = 0;
    for (size_t n = w->ready.count; n > 0 && w->ready.first != NULL && cost < steps * SHORT_STEPS; n--)
        cost += take_step(w, pop(&w->ready), now) == LONG_MORE ? SHORT_STEPS : 1;
    return w->ready.first != NULL;
}

void long_work_resume(struct long_work *w)
{
    for (struct long_task *t; (t = pop(&w->waiting)) != NULL;)
        push(&w->ready, t);
}

void long_work_remove(struct long_work *w, struct long_task *task)
{
    for (size_t n = task->queued ? w->ready.count : 0; n > 0; n--) {
        struct long_task *t = pop(&w->ready);
        if (t != task)
            push(&w->ready, t);
    }
    assert(!task->queued);
}

void long_work_cancel(struct long_work *w)
{
    long_work_resume(w);
    for (struct long_task *t; (t = pop(&w->ready)) != NULL;) {
        if (t->cancel != NULL)
            t->cancel(t);
    }
}
