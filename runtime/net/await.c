#include "net/await.h"

#include "base/container_of.h"
#include "base/must.h"

#include <stdlib.h>

#define CHECK_EVERY_NS (NET_STALL_NS / 8)

/* A task that visits one loop and returns to the loop that waits. */
struct probe {
    struct net_task task; /* Must be the first member. */
    struct await *await;
    struct net_loop *loop;
    bool returned;
};

/* Only `here` touches this. It is freed when the last probe has returned, which may be long after `done`. */
struct await {
    struct net_loop *here;
    net_await_fn done; /* NULL after it was called */
    void *ctx;
    struct net_timer timer;
    unsigned count, out;
    bool skipped; /* a loop was stalled from the beginning */
    struct probe probes[];
};

bool net_loop_stalled(const struct net_loop *l)
{
    int64_t since = atomic_load_explicit(&l->busy_since, memory_order_relaxed);
    return since != 0 && env_mono_ns(l->env) - since >= NET_STALL_NS;
}

static bool only_stalled_loops_remain(const struct await *a)
{
    for (unsigned i = 0; i < a->count; i++) {
        if (!a->probes[i].returned && !net_loop_stalled(a->probes[i].loop))
            return false;
    }
    return true;
}

static void finish(struct await *a)
{
    net_await_fn done = a->done;
    a->done = NULL;
    net_disarm(a->here, &a->timer);
    done(a->ctx, a->skipped || a->out > 0);
}

static void check(void *ctx)
{
    struct await *a = ctx;
    if (only_stalled_loops_remain(a))
        finish(a);
    else
        net_arm(a->here, &a->timer, a->here->now + CHECK_EVERY_NS, check, a);
}

static void probe_returned(struct net_task *task, struct net_loop *)
{
    struct probe *p = CONTAINER_OF(task, struct probe, task);
    struct await *a = p->await;
    p->returned = true;
    a->out--;
    if (a->done != NULL && only_stalled_loops_remain(a))
        finish(a);
    if (a->out == 0)
        free(a);
}

static void probe_arrived(struct net_task *task, struct net_loop *)
{
    task->fn = probe_returned;
    net_post(CONTAINER_OF(task, struct probe, task)->await->here, task);
}

/* A loop that is stalled already gets no probe, so that repeated requests do not pile up in its inbox. */
void net_await(struct net_loop *here, struct net_loop *first, unsigned count, net_await_fn done, void *ctx)
{
    struct await *a = must_calloc(1, sizeof *a + count * sizeof a->probes[0]);
    *a = (struct await){.here = here, .done = done, .ctx = ctx};
    for (unsigned i = 0; i < count; i++) {
        if (net_loop_stalled(&first[i]))
            a->skipped = true;
        else
            a->probes[a->count++] = (struct probe){.task.fn = probe_arrived, .await = a, .loop = &first[i]};
    }
    a->out = a->count;
    if (a->count == 0) {
        finish(a);
        free(a);
        return;
    }
    for (unsigned i = 0; i < a->count; i++)
        net_post(a->probes[i].loop, &a->probes[i].task);
    net_arm(here, &a->timer, here->now + CHECK_EVERY_NS, check, a);
}

struct await_all {
    struct net_loop *here;
    net_await_fn done;
    void *ctx;
    unsigned rounds; /* The rounds over the workers that have been started. */
};

static void await_workers(void *ctx, bool stalled)
{
    struct await_all *a = ctx;
    struct net_loops *workers = net_workers(a->here->group);
    if (workers != NULL && a->rounds++ == 0) {
        net_await(a->here, workers->loops, workers->count, await_workers, a);
        return;
    }
    const struct await_all all = *a;
    free(a);
    if (workers == NULL)
        all.done(all.ctx, stalled);
    else
        net_await(all.here, workers->loops, workers->count, all.done, all.ctx);
}

void net_await_all(struct net_loop *here, net_await_fn done, void *ctx)
{
    struct await_all *all = must_malloc(sizeof *all);
    *all = (struct await_all){.here = here, .done = done, .ctx = ctx};
    net_await(here, here->group->loops, here->group->count, await_workers, all);
}
