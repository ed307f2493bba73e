#include "server/monitor/stepper.h"

#define STEPS_MAX 64 /* The most steps in one turn of the loop, however short they are. */

static void append(struct stepper *p, struct work *w)
{
    w->next = NULL;
    if (p->first == NULL)
        p->first = w;
    else
        p->last->next = w;
    p->last = w;
}

static void step_first(struct stepper *p)
{
    struct work *w = p->first;
    p->first = w->next;
    if (w->step(w, p->loop))
        append(p, w);
}

static void run_all_to_completion(struct stepper *p)
{
    while (p->first != NULL)
        step_first(p);
}

static void on_turn(void *ctx);

static void schedule(struct stepper *p, int64_t at)
{
    if (p->ended)
        run_all_to_completion(p);
    else
        net_arm(p->loop, &p->timer, at, on_turn, p);
}

static void on_turn(void *ctx)
{
    struct stepper *p = ctx;
    int64_t end = env_mono_ns(p->loop->env) + STEPPER_TURN_NS;
    for (int i = 0; i < STEPS_MAX && p->first != NULL; i++) {
        step_first(p);
        if (env_mono_ns(p->loop->env) >= end)
            break;
    }
    /* Pause instead of continuing in the next turn: a thread that never sleeps uses whole time slices, which
     * delays other loops on its processor. */
    if (p->first != NULL)
        schedule(p, env_mono_ns(p->loop->env) + STEPPER_PAUSE_NS);
}

void stepper_add(struct stepper *p, struct work *w)
{
    append(p, w);
    if (!net_timer_armed(&p->timer))
        schedule(p, p->loop->now);
}

/* The timer callback for delayed items. It calls queue_due_items, which queues the items that are due by
 * `now`, and arms the timer for the next one. */
static void on_delayed_item_due(void *ctx);
static void queue_due_items(struct stepper *p, int64_t now)
{
    int64_t next = INT64_MAX;
    for (struct work **at = &p->later; *at != NULL;) {
        struct work *w = *at;
        if (w->at <= now) {
            *at = w->next;
            stepper_add(p, w);
        } else {
            next = w->at < next ? w->at : next;
            at = &w->next;
        }
    }
    if (p->later != NULL)
        net_arm(p->loop, &p->clock, next, on_delayed_item_due, p);
}

static void on_delayed_item_due(void *ctx)
{
    struct stepper *p = ctx;
    queue_due_items(p, p->loop->now);
}

void stepper_add_at(struct stepper *p, struct work *w, int64_t at)
{
    w->at = at;
    w->next = p->later;
    p->later = w;
    queue_due_items(p, p->ended ? INT64_MAX : p->loop->now);
}

void stepper_end(struct stepper *p)
{
    p->ended = true;
    net_disarm(p->loop, &p->timer);
    net_disarm(p->loop, &p->clock);
    queue_due_items(p, INT64_MAX);
    run_all_to_completion(p);
}
