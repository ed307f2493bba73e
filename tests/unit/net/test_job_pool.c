/* The threads of a job pool end when they are idle, and new ones take later tasks. */
#include "net/job_pool.h"
#include "unit.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

enum { THREADS = 8 };

static pthread_barrier_t all_running;
static pthread_key_t key;
static sem_t ended;
static atomic_int runs;

static void on_thread_end(void *semaphore)
{
    sem_post(semaphore);
}

static void run(struct pool_task *task)
{
    (void)task;
    pthread_setspecific(key, &ended);
    pthread_barrier_wait(&all_running);
    runs++;
}

static void submit_all(struct job_pool *pool, struct pool_task tasks[THREADS])
{
    for (int i = 0; i < THREADS; i++) {
        tasks[i].run = run;
        CU_ASSERT_EQUAL_FATAL(job_pool_submit(pool, &tasks[i]), 0);
    }
}

static void idle_threads_end_and_are_replaced(void)
{
    struct pool_task tasks[THREADS];
    struct job_pool *pool = job_pool_new("test", THREADS);
    pthread_barrier_init(&all_running, NULL, THREADS);
    pthread_key_create(&key, on_thread_end);
    sem_init(&ended, 0, 0);
    submit_all(pool, tasks);
    for (int i = 0; i < THREADS; i++)
        sem_wait(&ended);
    submit_all(pool, tasks);
    job_pool_free(pool);
    CU_ASSERT_EQUAL(runs, 2 * THREADS);
    for (int i = 0; i < THREADS; i++) /* The pool has joined every thread. */
        CU_ASSERT_EQUAL(sem_trywait(&ended), 0);
}

static const struct unit_test tests[] = {UNIT_TEST(idle_threads_end_and_are_replaced)};

UNIT_MAIN("job pool", tests)
