#include "net/memory_watch.h"

#include "base/duration.h"
#include "base/log.h"
#include "base/memory_budget.h"
#include "net/conn.h"
#include "net/walk.h"

#define PERIOD_NS         NS_PER_SECOND
#define PRESSED_PERIOD_NS (PERIOD_NS / 10)

static struct memory_budget *budget_of(const struct memory_watch *w)
{
    return w->loops->env->memory;
}

static void on_timer(void *ctx)
{
    struct memory_watch *w = ctx;
    struct net_loop *l = &w->loops->loops[0];
    if (l->stopping)
        return;
    memory_budget_refresh(budget_of(w));
    bool pressed = memory_budget_pressure(budget_of(w)) >= MEMORY_SHORT;
    net_arm(l, &w->timer, l->now + (pressed ? PRESSED_PERIOD_NS : PERIOD_NS), on_timer, w);
}

/* The next measurement follows in a later turn, after the loops have written what they can. */
static void resume_watching(struct net_task *task, struct net_loop *l)
{
    struct memory_watch *w = CONTAINER_OF(task, struct memory_watch, task);
    atomic_store(&w->busy, false);
    net_arm(l, &w->timer, l->now + PERIOD_NS / 1000, on_timer, w);
}

static void end_round(void *ctx)
{
    struct memory_watch *w = ctx;
    w->task.fn = resume_watching;
    net_post(&w->loops->loops[0], &w->task);
}

/* Only a connection whose socket is full has a backlog. Any other is about to be written. */
static size_t blocked_output_bytes(struct net_conn *c)
{
    outbox_lock(&c->out);
    size_t bytes = c->wq.head != NULL ? c->out.charged : 0;
    outbox_unlock(&c->out);
    return bytes;
}

static size_t buffered_bytes(const struct memory_watch *w, struct net_conn *c)
{
    return blocked_output_bytes(c) + (w->is_link(c) ? 0 : net_conn_budgeted_input_bytes(c));
}

static void find_largest(struct net_loop *l, void *ctx)
{
    struct memory_watch *w = ctx;
    for (struct net_conn *c = l->conns; c != NULL; c = c->next) {
        size_t bytes = buffered_bytes(w, c), largest = atomic_load(&w->largest);
        while (bytes > largest && !atomic_compare_exchange_weak(&w->largest, &largest, bytes)) {
        }
    }
}

/* Backlogs that are nearly as large as the largest count as equal, so that a few rounds close many. */
static void close_largest(struct net_loop *l, void *ctx)
{
    struct memory_watch *w = ctx;
    struct net_walk walk;
    net_walk_begin(l, &walk);
    for (struct net_conn *c; atomic_load(&w->excess) > 0 && (c = net_walk_next(&walk)) != NULL;) {
        size_t bytes = buffered_bytes(w, c);
        if (bytes <= atomic_load(&w->largest) / 8 * 7 || atomic_fetch_sub(&w->excess, (int64_t)bytes) <= 0)
            continue;
        log_limited_key(
            w->log, LOG_WRN, SLICE_LIT("memory limit"),
            "The server is near its memory limit of %lld bytes, and closes a slow %s with %zu pending bytes",
            (long long)budget_of(w)->limit, blocked_output_bytes(c) > bytes / 2 ? "consumer" : "sender",
            bytes);
        atomic_fetch_add(&budget_of(w)->closed, 1);
        net_conn_shed(c);
    }
    net_walk_end(l, &walk);
}

static void on_largest_found(void *ctx)
{
    struct memory_watch *w = ctx;
    if (atomic_load(&w->largest) == 0)
        end_round(w);
    else
        net_gather(w->loops, close_largest, end_round, w);
}

/* Measures the memory again first, because the alarm may have come from pages that the last round has
 * freed. */
static void begin_round(struct net_task *task, struct net_loop *l)
{
    struct memory_watch *w = CONTAINER_OF(task, struct memory_watch, task);
    struct memory_budget *b = budget_of(w);
    if (l->stopping)
        return;
    memory_budget_refresh(b);
    atomic_store(&w->largest, 0);
    atomic_store(&w->excess, memory_budget_excess(b));
    if (memory_budget_pressure_on(b, MEMORY_OUTBOXES) != MEMORY_EXHAUSTED)
        end_round(w);
    else
        net_gather(w->loops, find_largest, on_largest_found, w);
}

/* [any] The caller may hold the lock of an outbox. */
static void on_alarm(void *ctx)
{
    struct memory_watch *w = ctx;
    if (atomic_exchange(&w->busy, true))
        return;
    w->task.fn = begin_round;
    net_post(&w->loops->loops[0], &w->task);
}

void memory_watch_start(struct memory_watch *w, struct net_loops *loops, struct log *log,
                        bool (*is_link)(const struct net_conn *))
{
    struct memory_budget *b = loops->env->memory;
    if (b == NULL)
        return;
    w->loops = loops;
    w->log = log;
    w->is_link = is_link;
    atomic_store(&w->busy, true);
    b->alarm = on_alarm;
    b->alarm_ctx = w;
    end_round(w);
}
