/* Lending a worker's loop: when it happens, and what a turn that blocks does to the borrower. No test
 * measures time: a reply that waited for the blocked turn would never come. */
#include "net/env_uv.h"
#include "net/lending.h"
#include "unit.h"

#include <semaphore.h>
#include <unistd.h>

enum { PATIENCE_S = 120 };
#define US INT64_C(1000)

/* Records turns of this length with these gaps, and returns whether the worker then lends its loop. */
static bool lends_after(struct lender *l, int turns, int64_t length, int64_t gap)
{
    for (int i = 0; i < turns; i++)
        lender_record_turn(l, l->last_turn + gap, l->last_turn + gap + length);
    return lender_should_lend(l, l->last_turn);
}

static void only_frequent_short_turns_are_lent(void)
{
    struct lender l;
    lender_init(&l, NULL, NULL);
    CU_ASSERT_FALSE(lends_after(&l, 100, 20 * US, 1000 * US));
    CU_ASSERT(lends_after(&l, 100, 20 * US, 50 * US));
    CU_ASSERT_FALSE(lender_should_lend(&l, l.last_turn + 2000 * US));
    CU_ASSERT(lends_after(&l, 1, 50000 * US, 50 * US)); /* The thread was preempted. */
    CU_ASSERT_FALSE(lends_after(&l, 3, 2000 * US, 50 * US));
    CU_ASSERT_FALSE(lends_after(&l, 100, 300 * US, 50 * US));
    CU_ASSERT(lends_after(&l, 100, 20 * US, 50 * US));
    lender_destroy(&l);
}

/* The main thread wakes the connection loop, which passes each request to the worker at the end of its turn.
 */
static struct {
    struct env_loop *connections, *worker;
    pthread_t connection_thread;
    sem_t served, pongs, unblock, timers;
    atomic_bool has_request, has_ping, blocks, arms;
    atomic_uint passed, borrowed;
    bool passes;    /* the connection loop's */
    unsigned taken; /* the worker's; ThreadSanitizer checks both */
    struct env *env;
} w;

static void take(sem_t *s)
{
    while (sem_wait(s) != 0)
        continue;
}

static void connections_start(void *ctx)
{
    (void)ctx;
    w.connection_thread = pthread_self();
}

static void connections_wake(void *ctx)
{
    (void)ctx;
    w.passes |= atomic_exchange(&w.has_request, false);
    if (atomic_exchange(&w.has_ping, false))
        sem_post(&w.pongs);
}

static void connections_turn_end(void *ctx)
{
    (void)ctx;
    if (!w.passes)
        return;
    w.passes = false;
    w.passed++;
    env_loop_wake(w.worker);
}

static void worker_wake(void *ctx)
{
    (void)ctx;
    for (; w.taken < w.passed; w.taken++) {
        bool is_borrowed = pthread_equal(pthread_self(), w.connection_thread) != 0;
        w.borrowed += is_borrowed;
        if (is_borrowed && atomic_exchange(&w.arms, false))
            env_loop_arm(w.worker, env_mono_ns(w.env) + 20000 * US);
        bool blocks = is_borrowed && atomic_exchange(&w.blocks, false);
        sem_post(&w.served);
        if (blocks)
            take(&w.unblock);
    }
}

static void worker_timer(void *ctx)
{
    (void)ctx;
    sem_post(&w.timers);
}

static void nothing(void *ctx)
{
    (void)ctx;
}

static void begin(void)
{
    const struct env_loop_handler connections = {
        .start = connections_start, .wake = connections_wake, .turn_end = connections_turn_end};
    const struct env_loop_handler worker = {
        .wake = worker_wake, .timer = worker_timer, .turn_end = nothing, .is_worker = true};
    sem_t *const all[] = {&w.served, &w.pongs, &w.unblock, &w.timers};
    alarm(PATIENCE_S);
    memset(&w, 0, sizeof w);
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        sem_init(all[i], 0, 0);
    w.env = env_uv_new();
    CU_ASSERT_FATAL(env_loop_new(w.env, &worker, NULL, &w.worker) == 0 &&
                    env_loop_new(w.env, &connections, NULL, &w.connections) == 0);
}

static void end(void)
{
    struct env_loop *const loops[] = {w.connections, w.worker};
    for (size_t i = 0; i < 2; i++) {
        env_loop_stop(loops[i]);
        env_loop_join(loops[i]);
    }
    env_loop_free(w.connections);
    env_loop_free(w.worker);
    env_uv_free(w.env);
    CU_ASSERT(w.taken == w.passed && w.borrowed > 0);
}

static void request(void)
{
    w.has_request = true;
    env_loop_wake(w.connections);
    take(&w.served);
}

static void ping(void)
{
    w.has_ping = true;
    env_loop_wake(w.connections);
    take(&w.pongs);
}

/* Sends requests until a borrowed turn has cleared the flag. */
static void request_until_borrowed(atomic_bool *flag)
{
    for (*flag = true; *flag;)
        request();
}

static void connections_are_served_while_a_borrowed_turn_blocks(void)
{
    begin();
    for (int round = 0; round < 20; round++) {
        request_until_borrowed(&w.blocks);
        for (int i = 0; i < 10; i++)
            ping();
        w.has_request = true; /* It waits for the worker, and is not lost. */
        ping();
        sem_post(&w.unblock);
        take(&w.served);
        ping();
    }
    end();
}

static void a_timer_of_a_borrowed_turn_fires(void)
{
    begin();
    request_until_borrowed(&w.arms);
    take(&w.timers);
    end();
}

static void the_borrower_can_stop_while_the_turn_blocks(void)
{
    begin();
    request_until_borrowed(&w.blocks);
    ping();
    env_loop_stop(w.connections);
    usleep(5000); /* This makes it likely that the stand-in ends the loop. */
    sem_post(&w.unblock);
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(only_frequent_short_turns_are_lent),
    UNIT_TEST(connections_are_served_while_a_borrowed_turn_blocks),
    UNIT_TEST(a_timer_of_a_borrowed_turn_fires),
    UNIT_TEST(the_borrower_can_stop_while_the_turn_blocks),
};
UNIT_MAIN("lending", tests)
