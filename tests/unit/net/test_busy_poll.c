/* A loop polls only while that makes its clients faster. The clock is virtual. */
#include "net/busy_poll.h"
#include "unit.h"

#define US     INT64_C(1000)
#define SECOND (1000000 * US)

/* The time from the end of a turn to the next event, in microseconds. */
struct load {
    int64_t asleep, polling;
    int64_t stall; /* 0, or how long a busy process keeps the processor after a yield */
};

struct outcome {
    int64_t turns, polls, polled_ns;
};

static struct busy_poll loop;
static int64_t now;

static void start(void)
{
    loop = (struct busy_poll){0};
    now = 1000 * SECOND;
}

static struct outcome play(struct load load, int64_t duration)
{
    struct outcome o = {0};
    for (const int64_t end = now + duration; now < end; o.turns++) {
        int64_t gap = load.asleep * US;
        if (busy_poll_after_turn(&loop, now)) {
            gap = (load.stall > 0 ? load.stall : load.polling) * US;
            bool found = load.stall > 0 || gap <= BUSY_POLL_NS;
            int64_t took = found ? gap : BUSY_POLL_NS;
            busy_poll_record(&loop, took, found);
            o.polls++;
            o.polled_ns += took;
        }
        now += gap;
    }
    return o;
}

static const struct load waiting_client = {.asleep = 170, .polling = 45};

static void a_client_that_waits_for_each_reply_is_polled_for(void)
{
    start();
    struct outcome o = play(waiting_client, SECOND);
    CU_ASSERT(o.polls > o.turns * 95 / 100);
}

static void slow_requests_and_timers_cause_no_poll(void)
{
    static const int64_t gaps[] = {500, 1000, 10000, 1000000};
    for (size_t i = 0; i < sizeof gaps / sizeof gaps[0]; i++) {
        start();
        CU_ASSERT_EQUAL(play((struct load){.asleep = gaps[i], .polling = gaps[i]}, 100 * SECOND).polls, 0);
    }
}

static void requests_with_a_pace_of_their_own_get_few_polls(void)
{
    static const int64_t gaps[] = {20, 50, 100, 200, 350};
    for (size_t i = 0; i < sizeof gaps / sizeof gaps[0]; i++) {
        start();
        play(waiting_client, SECOND);
        const struct load paced = {.asleep = gaps[i], .polling = gaps[i]};
        play(paced, SECOND / 2);
        CU_ASSERT(play(paced, 10 * SECOND).polled_ns < 10 * SECOND / 10);
    }
}

static void polls_that_find_nothing_end_the_polling(void)
{
    start();
    CU_ASSERT(play((struct load){.asleep = 300, .polling = 250}, 10 * SECOND).polled_ns < 10 * SECOND / 20);
}

static void a_busy_process_takes_little_of_the_time(void)
{
    start();
    CU_ASSERT(play((struct load){.asleep = 100, .stall = 3000}, 10 * SECOND).polled_ns < 10 * SECOND / 100);
    play(waiting_client, 2 * SECOND);
    struct outcome o = play(waiting_client, SECOND);
    CU_ASSERT(o.polls > o.turns * 95 / 100);
}

static void a_server_that_falls_idle_stops_polling(void)
{
    start();
    play(waiting_client, SECOND);
    const struct load idle = {.asleep = 100000, .polling = 100000};
    play(idle, 10 * SECOND);
    CU_ASSERT_EQUAL(play(idle, 100 * SECOND).polls, 0);
}

static void no_loop_polls_without_a_seat(void)
{
    struct wakeup w;
    struct busy_poll_seats seats = {.limit = 2, .taken = 2};
    CU_ASSERT_EQUAL_FATAL(wakeup_open(&w), 0);
    for (int i = 0; i < 1000; i++) { /* A poll would find nothing, and so cost credit. */
        loop = (struct busy_poll){.last_turn = 1, .gap_asleep = 100 * US, .credit = SECOND};
        busy_poll(&loop, &seats, &w, w.fd);
        CU_ASSERT(loop.credit == SECOND && seats.taken == 2);
    }
    seats.taken = 1;
    while (loop.credit == SECOND) { /* No loop polls at the start of a period. */
        loop = (struct busy_poll){.last_turn = 1, .gap_asleep = 100 * US, .credit = SECOND};
        busy_poll(&loop, &seats, &w, w.fd);
    }
    CU_ASSERT_EQUAL(seats.taken, 1);
    wakeup_close(&w);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_client_that_waits_for_each_reply_is_polled_for),
    UNIT_TEST(slow_requests_and_timers_cause_no_poll),
    UNIT_TEST(requests_with_a_pace_of_their_own_get_few_polls),
    UNIT_TEST(polls_that_find_nothing_end_the_polling),
    UNIT_TEST(a_busy_process_takes_little_of_the_time),
    UNIT_TEST(a_server_that_falls_idle_stops_polling),
    UNIT_TEST(no_loop_polls_without_a_seat),
};

UNIT_MAIN("busy poll", tests)
