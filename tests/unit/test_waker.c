/* When a loop polls for a wake-up, how long, and how many eventfd writes that saves. A scripted clock stands
 * in for time. The last test runs real loops. */
#include "net/env_uv.h"
#include "net/waker.h"
#include "unit.h"

#include <semaphore.h>

#define YIELD_NS INT64_C(1000)
#define SOON_NS  (WAKER_POLL_NS / 2)
#define LATE_NS  (WAKER_POLL_NS * 4)

static struct waker waker;
static struct waker_group group;
static struct script {
    int64_t now, yield_ns;
    int64_t request_at; /* 0: the request has been made */
    unsigned writes, yields;
    void (*during_yield)(void);
} script;

static int64_t scripted_now(void)
{
    return script.now;
}

static void request(void)
{
    script.writes += waker_request(&waker);
    script.request_at = 0;
}

static void scripted_yield(void)
{
    script.yields++;
    script.now += script.yield_ns;
    if (script.during_yield != NULL)
        script.during_yield();
    if (script.request_at != 0 && script.now >= script.request_at)
        request();
}

static void start(void)
{
    waker = (struct waker){0};
    group = (struct waker_group){.now = scripted_now, .yield = scripted_yield};
    script = (struct script){.now = 1, .yield_ns = YIELD_NS};
}

/* Plays `count` requests, each `gap` after the loop has run out of work, and counts writes and yields anew.
 */
static void play(unsigned count, int64_t gap)
{
    script.writes = script.yields = 0;
    for (unsigned i = 0; i < count; i++) {
        unsigned writes = script.writes;
        script.request_at = script.now + gap;
        bool polled = waker_poll(&waker, &group);
        if (script.request_at != 0) {
            script.now = script.request_at;
            request();
        }
        CU_ASSERT_EQUAL(script.writes - writes, polled ? 0 : 1);
        waker_take(&waker, &group);
    }
}

static void test_requests_are_folded(void)
{
    start();
    CU_ASSERT(waker_request(&waker) && !waker_request(&waker));
    waker_take(&waker, &group);
    CU_ASSERT(waker_request(&waker));
}

static void test_a_quick_series_needs_no_writes(void)
{
    start();
    play(1000, SOON_NS);
    CU_ASSERT_EQUAL(script.writes, WAKER_STREAK);
}

static void test_slow_or_irregular_requests_never_poll(void)
{
    start();
    play(1000, LATE_NS);
    CU_ASSERT_EQUAL(script.yields, 0);
    for (int i = 0; i < 100; i++) {
        play(WAKER_STREAK - 1, SOON_NS);
        CU_ASSERT_EQUAL(script.yields, 0);
        play(1, LATE_NS);
        CU_ASSERT_EQUAL(script.yields, 0);
    }
}

static void test_the_end_of_a_series_costs_one_poll(void)
{
    start();
    play(100, SOON_NS);
    play(100, LATE_NS);
    CU_ASSERT_EQUAL(script.yields, WAKER_POLL_NS / YIELD_NS);
    CU_ASSERT_EQUAL(script.writes, 100);
}

static void test_a_loop_with_work_does_not_poll(void)
{
    start();
    play(100, SOON_NS);
    script.yields = 0;
    CU_ASSERT(waker_request(&waker));
    CU_ASSERT_FALSE(waker_poll(&waker, &group));
    CU_ASSERT_EQUAL(script.yields, 0);
}

/* Another program takes a whole time slice whenever the loop yields. */
static void test_a_busy_machine_costs_a_hundredth(void)
{
    enum { REQUESTS = 100000 };
    start();
    script.yield_ns = INT64_C(3000000);
    play(REQUESTS, SOON_NS);
    CU_ASSERT(script.yields * script.yield_ns <= REQUESTS * SOON_NS / WAKER_PAUSE_FACTOR + script.yield_ns);
    script.yield_ns = YIELD_NS;
    script.now += WAKER_PAUSE_MAX_NS;
    play(100, SOON_NS);
    CU_ASSERT_EQUAL(script.writes, 0);
}

static void test_polling_resumes_after_a_long_stop(void)
{
    start();
    play(WAKER_STREAK, SOON_NS);
    script.yield_ns = 3600 * WAKER_PAUSE_MAX_NS;
    play(1, SOON_NS);
    script.yield_ns = YIELD_NS;
    script.now += WAKER_PAUSE_MAX_NS;
    play(100, SOON_NS);
    CU_ASSERT_EQUAL(script.writes, 0);
}

static void poll_second_loop(void)
{
    struct waker second = {.streak = WAKER_STREAK};
    unsigned yields = script.yields;
    script.during_yield = NULL;
    CU_ASSERT_FALSE(waker_poll(&second, &group));
    CU_ASSERT_EQUAL(script.yields, yields);
    CU_ASSERT(waker_request(&second));
}

static void test_one_loop_polls_at_a_time(void)
{
    start();
    play(WAKER_STREAK, SOON_NS);
    script.during_yield = poll_second_loop;
    play(1, SOON_NS);
    CU_ASSERT(script.during_yield == NULL && script.writes == 0);
}

/* ---- real loops ---- */

enum { VOLLEYS = 5000 };

static struct rally {
    struct env_loop *loops[2];
    unsigned hits; /* Not atomic: only the wake-ups order the two threads' accesses. */
    sem_t over;
} rally;

static void hit_back(void *ctx)
{
    struct env_loop *const *other = ctx;
    if (rally.hits == VOLLEYS) /* the wake-up of env_loop_stop */
        return;
    if (++rally.hits < VOLLEYS)
        env_loop_wake(*other);
    else
        sem_post(&rally.over);
}

static void nothing(void *ctx)
{
    (void)ctx;
}

/* Two loops wake each other. They poll or sleep as the machine's load decides, and a lost wake-up ends the
 * rally. */
static void test_no_wake_up_is_lost(void)
{
    const struct env_loop_handler handler = {.wake = hit_back, .turn_end = nothing};
    struct env *env = env_uv_new();
    CU_ASSERT_FATAL(env != NULL && sem_init(&rally.over, 0, 0) == 0);
    env_uv_allow_polling(env);
    for (int i = 0; i < 2; i++)
        CU_ASSERT_EQUAL_FATAL(env_loop_new(env, &handler, &rally.loops[1 - i], &rally.loops[i]), 0);
    env_loop_wake(rally.loops[0]);
    CU_ASSERT_EQUAL(sem_wait(&rally.over), 0);
    for (int i = 0; i < 2; i++)
        env_loop_stop(rally.loops[i]);
    for (int i = 0; i < 2; i++)
        env_loop_join(rally.loops[i]);
    for (int i = 0; i < 2; i++)
        env_loop_free(rally.loops[i]);
    CU_ASSERT_EQUAL(rally.hits, VOLLEYS);
    sem_destroy(&rally.over);
    env_uv_free(env);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_requests_are_folded),
    UNIT_TEST(test_a_quick_series_needs_no_writes),
    UNIT_TEST(test_slow_or_irregular_requests_never_poll),
    UNIT_TEST(test_the_end_of_a_series_costs_one_poll),
    UNIT_TEST(test_a_loop_with_work_does_not_poll),
    UNIT_TEST(test_a_busy_machine_costs_a_hundredth),
    UNIT_TEST(test_polling_resumes_after_a_long_stop),
    UNIT_TEST(test_one_loop_polls_at_a_time),
    UNIT_TEST(test_no_wake_up_is_lost),
};
UNIT_MAIN("waker", tests)
