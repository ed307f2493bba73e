#include "net/loop.h"

#include "base/must.h"
#include "base/thread_name.h"
#include "base/turn_work.h"
#include "base/container_of.h"
#include "net/conn.h"
#include "net/direct.h"
#include "net/mailbox.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RBUF_SIZE ((size_t)2 * NET_READ_SIZE)
/* Of tasks that leave others behind, when the loops have ended: who waits longer waits for what ended, too.
 */
#define LAST_ROUNDS   32
#define POSTPONED_MAX ((size_t)16 << 10) /* bytes in an outbox */

void net_enter(struct net_loop *l)
{
    if (l->reader.online)
        return;
    epoch_enter(&l->reader);
    turn_begin(l->blocking.forbids_syncs);
    l->now = env_mono_ns(l->env);
    if (l->blocking.before != NULL && !l->ended)
        blocking_set_policy(&l->blocking);
}

/* Ends a turn. In the simulator the thread goes on to run other loops, so the policy goes, too. */
static void leave(struct net_loop *l)
{
    turn_end();
    epoch_leave(&l->reader);
    atomic_store_explicit(&l->busy_since, 0, memory_order_relaxed);
    if (l->ended || l->env->one_thread)
        blocking_set_policy(NULL);
}

/* ---- inbox ---- */

void net_post(struct net_loop *l, struct net_task *task)
{
    struct net_task *head = atomic_load(&l->inbox);
    do {
        task->next = head;
    } while (!atomic_compare_exchange_weak(&l->inbox, &head, task));
    if (head == NULL)
        env_loop_wake(l->el);
}

void net_drain_inbox(struct net_loop *l)
{
    if (atomic_load_explicit(&l->inbox, memory_order_relaxed) == NULL)
        return;
    struct net_task *newest = atomic_exchange(&l->inbox, NULL), *oldest = NULL;
    while (newest != NULL) {
        struct net_task *next = newest->next;
        newest->next = oldest;
        oldest = newest;
        newest = next;
    }
    while (oldest != NULL) {
        struct net_task *next = oldest->next;
        oldest->fn(oldest, l);
        oldest = next;
    }
}

/* ---- the end of a turn ---- */

void net_soon(struct net_loop *l, struct net_task *task)
{
    task->next = NULL;
    if (l->soon == NULL)
        l->soon = task;
    else
        l->last_soon->next = task;
    l->last_soon = task;
}

void net_sooner(struct net_loop *l, struct net_task *task)
{
    task->next = l->soon;
    if (l->soon == NULL)
        l->last_soon = task;
    l->soon = task;
}

static void run_soon(struct net_loop *l)
{
    struct net_task *task = l->soon;
    l->soon = NULL;
    while (task != NULL) {
        struct net_task *next = task->next;
        task->fn(task, l);
        task = next;
    }
}

/* ---- outboxes ---- */

static void hand_over(struct outbox *o)
{
    struct net_loop *l = o->owner;
    struct outbox *head = atomic_load(&l->foreign);
    do {
        o->next = head;
    } while (!atomic_compare_exchange_weak(&l->foreign, &head, o));
    if (head == NULL)
        env_loop_wake(l->el);
}

/* A large outbox never waits: its publisher would otherwise be read faster than its subscribers are written.
 */
static bool may_wait(const struct net_loop *l, struct outbox *o)
{
    outbox_lock(o);
    bool small = o->pending <= POSTPONED_MAX;
    outbox_unlock(o);
    return small && !l->stopping;
}

/* A postponed outbox stays `scheduled`, so it is in no other list and its connection is not freed. */
static void postpone(struct net_loop *l, struct outbox *o)
{
    o->next = NULL;
    *(l->postponed == NULL ? &l->postponed : &l->last_postponed->next) = o;
    l->last_postponed = o;
}

static void flush_or_postpone(struct net_loop *l, struct outbox *o)
{
    if (l->flushes++ < NET_FLUSHES_PER_TURN || !may_wait(l, o))
        net_conn_flush(net_conn_of(o));
    else
        postpone(l, o);
}

/* Flushes the oldest postponed outboxes, and all that have grown large while they waited. */
static void flush_postponed(struct net_loop *l)
{
    struct outbox *o = l->postponed;
    l->postponed = NULL;
    for (unsigned n = 0; o != NULL; n++) {
        struct outbox *next = o->next;
        if (n < NET_FLUSHES_PER_TURN || !may_wait(l, o))
            net_conn_flush(net_conn_of(o));
        else
            postpone(l, o);
        o = next;
    }
}

void net_touched_flush(struct touched *t, struct net_loop *self)
{
    struct outbox *o = t->head;
    int direct = self == NULL ? 0 : DIRECT_TURN; /* who is no loop has no epoch that keeps a connection */
    size_t most = DIRECT_BYTES;
    t->head = NULL;
    while (o != NULL) {
        struct outbox *next = o->next;
        if (self != NULL && o->owner == self)
            flush_or_postpone(self, o);
        else if (direct-- <= 0 || !net_direct_write(net_conn_of(o), &most))
            hand_over(o);
        o = next;
    }
}

static void flush_foreign(struct net_loop *l)
{
    if (atomic_load_explicit(&l->foreign, memory_order_relaxed) == NULL)
        return;
    struct touched t = {.head = atomic_exchange(&l->foreign, NULL)};
    net_touched_flush(&t, l);
}

/* ---- blocking calls ---- */

static struct net_loop *loop_of_policy(struct blocking_policy *policy)
{
    return CONTAINER_OF(policy, struct net_loop, blocking);
}

static void abort_on_blocking(struct blocking_policy *policy, const char *what)
{
    fprintf(stderr, "midge: blocking call on connection loop %u: %s\n", loop_of_policy(policy)->index, what);
    abort();
}

/* A worker owns no outbox, so this runs no handler of the caller's loop. */
static void flush_before_blocking(struct blocking_policy *policy, const char *)
{
    struct net_loop *l = loop_of_policy(policy);
    if (l->reader.online)
        atomic_store_explicit(&l->busy_since, l->now, memory_order_relaxed);
    if (l->touched.mail != NULL)
        mailbox_flush_foreign(&l->touched, l);
    if (l->touched.head != NULL)
        net_touched_flush(&l->touched, l->reader.online ? l : NULL);
}

/* ---- timers ---- */

static void arm_env(struct net_loop *l)
{
    env_loop_arm(l->el, net_timers_next(&l->timers));
}

void net_arm(struct net_loop *l, struct net_timer *t, int64_t at, void (*fn)(void *ctx), void *ctx)
{
    int64_t before = net_timers_next(&l->timers);
    net_timer_arm(&l->timers, t, at, fn, ctx);
    if (net_timers_next(&l->timers) != before)
        arm_env(l);
}

void net_disarm(struct net_loop *l, struct net_timer *t)
{
    /* The env's timer may fire early for nothing; that is cheaper than setting it anew each time. */
    net_timer_disarm(&l->timers, t);
}

/* ---- the turn ---- */

static void on_start(void *ctx)
{
    struct net_loop *l = ctx;
    char name[THREAD_NAME_MAX];
    if (l->group->config.name != NULL && !l->env->one_thread &&
        snprintf(name, sizeof name, "midge-%s-%u", l->group->config.name, l->index) < (int)sizeof name)
        thread_set_name(name);
    net_enter(l);
    if (l->group->config.loop_start != NULL)
        l->group->config.loop_start(l, l->group->config.ctx);
}

static void on_wake(void *ctx)
{
    struct net_loop *l = ctx;
    net_enter(l);
    net_drain_inbox(l);
}

static void on_timer(void *ctx)
{
    struct net_loop *l = ctx;
    net_enter(l);
    l->now = env_mono_ns(l->env);
    net_timers_run(&l->timers, l->now);
    arm_env(l);
}

static void on_turn_end(void *ctx)
{
    struct net_loop *l = ctx;
    net_enter(l);
    flush_postponed(l);
    /* Whoever reads a mailbox publishes in turn, and flushing may close connections, which touches others
     * (their owners learn of it): until quiet. */
    for (int round = 0; round < 8; round++) {
        mailbox_flush(&l->touched, l);
        run_soon(l);
        flush_foreign(l);
        if (l->touched.head == NULL && l->touched.mail == NULL && l->soon == NULL)
            break;
        net_touched_flush(&l->touched, l);
    }
    if (l->touched.head != NULL || l->touched.mail != NULL || l->soon != NULL || l->postponed != NULL)
        env_loop_wake(l->el);
    l->flushes = 0;
    leave(l);
    /* No less than has come in this turn: where clients subscribe and unsubscribe all the time, that is more.
     * What is left shall not wait for a turn that may be long in coming. */
    size_t most = EPOCH_COLLECT_TURN + l->reader.fresh.count;
    if (epoch_collect(&l->reader, most) >= most)
        env_loop_wake(l->el);
}

static void on_stop(void *ctx)
{
    struct net_loop *l = ctx;
    net_enter(l);
    l->stopping = true;
    flush_postponed(l);
    net_drain_inbox(l);
    while (l->conns != NULL)
        net_conn_close_now(l->conns, 0);
    net_drain_inbox(l);
    mailbox_flush(&l->touched, l);
    run_soon(l);
    flush_foreign(l);
    net_touched_flush(&l->touched, l);
    if (l->group->config.loop_stop != NULL)
        l->group->config.loop_stop(l, l->group->config.ctx);
    l->ended = true;
    leave(l);
    epoch_collect(&l->reader, EPOCH_COLLECT_TURN);
}

/* ---- the group ---- */

static int loop_open(struct net_loops *g, unsigned index)
{
    struct net_loop *l = &g->loops[index];
    l->env = g->env;
    l->group = g;
    l->index = index;
    l->slot = g->config.served == NULL ? index : g->config.served->count + index;
    l->blocking.before = g->config.served != NULL      ? flush_before_blocking
                         : g->config.abort_on_blocking ? abort_on_blocking
                                                       : NULL;
    l->blocking.forbids_syncs = g->config.served != NULL && g->config.served->config.abort_on_blocking;
    atomic_init(&l->inbox, NULL);
    atomic_init(&l->foreign, NULL);
    l->rbuf_size = g->config.served == NULL ? RBUF_SIZE : 0;
    if (l->rbuf_size > 0)
        l->rbuf = must_malloc(l->rbuf_size);
    epoch_reader_join(&l->reader, g->config.epochs);
    l->reader.owner = l;
    const struct env_loop_handler handler = {.start = on_start,
                                             .wake = on_wake,
                                             .timer = on_timer,
                                             .turn_end = on_turn_end,
                                             .stop = on_stop,
                                             .is_worker = g->config.served != NULL};
    return env_loop_new(g->env, &handler, l, &l->el);
}

static void loop_close(struct net_loop *l)
{
    if (l->reader.domain != NULL) {
        epoch_leave(&l->reader); /* a job that ended after the last turn may have entered */
        epoch_reader_leave(&l->reader);
    }
    net_timers_free(&l->timers);
    free(l->rbuf);
}

struct net_loops *net_loops_new(struct env *env, const struct net_loops_config *config, int *err)
{
    size_t size = sizeof(struct net_loops) + config->count * sizeof(struct net_loop);
    struct net_loops *g = must_aligned_alloc(alignof(struct net_loops), size); /* readers fill cache lines */
    memset(g, 0, size);
    g->env = env;
    g->config = *config;
    for (; g->count < config->count; g->count++) {
        *err = loop_open(g, g->count);
        if (*err < 0) {
            loop_close(&g->loops[g->count]);
            net_loops_free(g);
            return NULL;
        }
    }
    if (config->served != NULL)
        atomic_store(&config->served->workers, g);
    return g;
}

const char *net_loops_error(int err)
{
    if (err == -EAGAIN)
        return "could not create the thread of an event loop; raise the limit on threads, or lower "
               "MIDGE_LOOPS";
    if (err == -EMFILE || err == -ENFILE)
        return "Too many open files for the event loops; raise the limit on descriptors, or lower "
               "MIDGE_LOOPS";
    return strerror(-err);
}

void net_conn_gone(struct net_loop *l)
{
    if (l->stopping && l->conns == NULL)
        env_loop_stop(l->el);
}

static void begin_stop(struct net_task *, struct net_loop *l)
{
    struct net_conn *next;
    l->stopping = true;
    for (struct net_conn *c = l->conns; c != NULL; c = next) {
        next = c->next;
        if (!c->closing)
            c->handler->down(c, NET_DOWN_SHUTDOWN, 0);
    }
    net_conn_gone(l);
}

static void post_stops(void *group)
{
    struct net_loops *g = group;
    for (unsigned i = 0; i < g->count; i++) {
        g->loops[i].stop_task.fn = begin_stop;
        net_post(&g->loops[i], &g->loops[i].stop_task);
    }
}

void net_loops_stop(struct net_loops *g)
{
    g->stopped = true;
    post_stops(g);
}

static void make_last_call(struct net_loop *l, void *group)
{
    const struct net_loops *g = group;
    g->last_call(l, g->last_ctx);
}

void net_loops_stop_after(struct net_loops *g, void (*each)(struct net_loop *l, void *ctx), void *ctx)
{
    g->stopped = true;
    g->last_call = each;
    g->last_ctx = ctx;
    net_gather(net_workers(g), make_last_call, post_stops, g);
}

void net_loops_join(struct net_loops *g)
{
    g->joined = true;
    for (unsigned i = 0; i < g->count; i++)
        env_loop_join(g->loops[i].el);
}

/* Run what has come to loops that ended; false when there was nothing. */
static bool run_rest(struct net_loops *g)
{
    bool any = false;
    for (unsigned i = 0; i < g->count; i++) {
        struct net_loop *l = &g->loops[i];
        any = any || atomic_load(&l->inbox) != NULL || l->touched.mail != NULL || l->soon != NULL;
        net_drain_inbox(l);
        mailbox_flush(&l->touched, l);
        run_soon(l);
    }
    return any;
}

static void end_group(struct net_loops *g)
{
    if (!g->stopped)
        net_loops_stop(g);
    if (!g->joined)
        net_loops_join(g);
}

static void free_group(struct net_loops *g)
{
    for (unsigned i = 0; i < g->count; i++) {
        env_loop_free(g->loops[i].el);
        loop_close(&g->loops[i]);
    }
    free(g);
}

/* The workers end last: they still get everything that the connections have sent them. */
void net_loops_free(struct net_loops *g)
{
    end_group(g);
    struct net_loops *workers = net_workers(g);
    if (workers != NULL)
        end_group(workers);
    /* One that still ran may have posted to one that had ended (an accepted connection, a gather, mail), or
     * have handed it the outbox of a closed connection: free those, and no loop before. */
    for (int round = 0; round < LAST_ROUNDS; round++) {
        bool any = run_rest(g);
        if (!(workers != NULL && run_rest(workers)) && !any)
            break;
    }
    for (unsigned i = 0; workers != NULL && i < workers->count; i++)
        net_touched_flush(&workers->loops[i].touched, NULL);
    for (unsigned i = 0; i < g->count; i++)
        net_touched_flush(&g->loops[i].touched, NULL);
    for (unsigned i = 0; i < g->count; i++)
        flush_foreign(&g->loops[i]);
    if (workers != NULL)
        free_group(workers);
    free_group(g);
}

/* ---- barrier and gather ---- */

struct gather_task {
    struct net_task task;
    struct gather *gather;
};

struct gather {
    atomic_uint left;
    void (*each)(struct net_loop *l, void *ctx);
    void (*done)(void *ctx);
    void *ctx;
    struct gather_task tasks[];
};

static void gather_run(struct net_task *task, struct net_loop *l)
{
    struct gather *g = CONTAINER_OF(task, struct gather_task, task)->gather;
    g->each(l, g->ctx);
    if (atomic_fetch_sub(&g->left, 1) != 1)
        return;
    if (g->done != NULL)
        g->done(g->ctx);
    free(g);
}

void net_gather(struct net_loops *loops, void (*each)(struct net_loop *l, void *ctx), void (*done)(void *ctx),
                void *ctx)
{
    struct gather *g = must_malloc(sizeof *g + loops->count * sizeof g->tasks[0]);
    atomic_init(&g->left, loops->count);
    g->each = each;
    g->done = done;
    g->ctx = ctx;
    for (unsigned i = 0; i < loops->count; i++) {
        g->tasks[i] = (struct gather_task){.task = {.fn = gather_run}, .gather = g};
    }
    /* The last post may free g before this loop ends: count by what the group says. */
    for (unsigned i = 0, n = loops->count; i < n; i++)
        net_post(&loops->loops[i], &g->tasks[i].task);
}
