/* No wake-up between loops is lost, whether they sleep or poll, and an awake loop costs its senders no write.
 */
#include "net/env_uv.h"
#include "net/wakeup.h"
#include "unit.h"

#include <semaphore.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

static void only_a_sleeping_loop_is_written_to(void)
{
    struct wakeup w;
    eventfd_t count = 0;
    CU_ASSERT_EQUAL_FATAL(wakeup_open(&w), 0);
    wakeup_send(&w);
    CU_ASSERT(eventfd_read(w.fd, &count) < 0 && !wakeup_may_sleep(&w));
    CU_ASSERT(wakeup_take(&w) && !wakeup_take(&w) && wakeup_may_sleep(&w));
    wakeup_send(&w);
    wakeup_send(&w);
    CU_ASSERT(eventfd_read(w.fd, &count) == 0 && count == 1);
    wakeup_close(&w);
}

static void only_the_first_event_needs_a_read(void)
{
    enum { EVENTS = 5 };
    struct wakeup w;
    eventfd_t count = 0;
    int epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    CU_ASSERT_EQUAL_FATAL(wakeup_open(&w), 0);
    struct epoll_event event = {.events = EPOLLIN, .data.fd = w.fd};
    CU_ASSERT_EQUAL_FATAL(epoll_ctl(epoll_fd, EPOLL_CTL_ADD, w.fd, &event), 0);
    for (int i = 0; i < EVENTS; i++) {
        CU_ASSERT(wakeup_may_sleep(&w) && epoll_wait(epoll_fd, &event, 1, 0) == 0);
        wakeup_send(&w);
        CU_ASSERT(epoll_wait(epoll_fd, &event, 1, 0) == 1 && event.data.fd == w.fd);
        wakeup_clear_event(&w, epoll_fd);
        CU_ASSERT(wakeup_take(&w));
    }
    CU_ASSERT(eventfd_read(w.fd, &count) == 0 && count == EVENTS - 1);
    close(epoll_fd);
    wakeup_close(&w);
}

enum { LOOPS = 3, PASSES = 30000 };

static struct env_loop *ring[LOOPS];
static unsigned passes; /* belongs to the loop that was woken last */
static sem_t ended;

static void pass_on(void *ctx)
{
    struct env_loop **own = ctx;
    if (passes == PASSES) /* A stop wakes the loop, too. */
        return;
    if (++passes == PASSES)
        sem_post(&ended);
    else
        env_loop_wake(ring[(own - ring + 1) % LOOPS]);
}

static void do_nothing(void *ctx)
{
    (void)ctx;
}

static void check_ring(unsigned pollers)
{
    static const struct env_loop_handler handler = {.wake = pass_on, .turn_end = do_nothing};
    struct env *env = env_uv_new();
    CU_ASSERT_PTR_NOT_NULL_FATAL(env);
    env_uv_set_pollers(env, pollers);
    passes = 0;
    sem_init(&ended, 0, 0);
    for (int i = 0; i < LOOPS; i++)
        CU_ASSERT_EQUAL_FATAL(env_loop_new(env, &handler, &ring[i], &ring[i]), 0);
    env_loop_wake(ring[0]);
    sem_wait(&ended);
    for (int i = 0; i < LOOPS; i++) {
        env_loop_stop(ring[i]);
        env_loop_join(ring[i]);
    }
    for (int i = 0; i < LOOPS; i++)
        env_loop_free(ring[i]);
    CU_ASSERT_EQUAL(passes, PASSES);
    sem_destroy(&ended);
    env_uv_free(env);
}

static void a_wakeup_travels_around_a_ring_of_loops(void)
{
    check_ring(0);
    check_ring(2);
}

static const struct unit_test tests[] = {
    UNIT_TEST(only_a_sleeping_loop_is_written_to),
    UNIT_TEST(only_the_first_event_needs_a_read),
    UNIT_TEST(a_wakeup_travels_around_a_ring_of_loops),
};

UNIT_MAIN("wakeup", tests)
