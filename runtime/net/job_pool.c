#include "net/job_pool.h"

#include "base/c_locale.h"
#include "base/must.h"
#include "base/thread_name.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <time.h>

enum { IDLE_SECONDS = 2 };

struct job_pool {
    const char *name; /* The name of the pool's threads. */
    pthread_mutex_t lock;
    pthread_cond_t wake;
    struct pool_task *first, **end;
    unsigned queued, idle, thread_count, threads_max;
    bool stopping;
    /* The thread that has ended last. The next one to end joins it, or else job_pool_free. */
    bool has_ended;
    pthread_t ended;
};

struct job_pool *job_pool_new(const char *name, unsigned threads_max)
{
    struct job_pool *p = must_calloc(1, sizeof *p);
    pthread_mutex_init(&p->lock, NULL);
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&p->wake, &monotonic);
    pthread_condattr_destroy(&monotonic);
    p->end = &p->first;
    p->name = name;
    p->threads_max = threads_max;
    return p;
}

/* Waits for a task, under the lock. Returns NULL if there is none at the timeout or when the pool stops. */
static struct pool_task *wait_for_task(struct job_pool *p)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += IDLE_SECONDS;
    p->idle++;
    for (int rc = 0; rc == 0 && p->first == NULL && !p->stopping;)
        rc = pthread_cond_timedwait(&p->wake, &p->lock, &until);
    p->idle--;
    struct pool_task *t = p->first;
    if (t != NULL) {
        p->first = t->next;
        p->end = p->first == NULL ? &p->first : p->end;
        p->queued--;
    }
    return t;
}

static void *serve(void *ctx)
{
    struct job_pool *p = ctx;
    use_c_locale();
    thread_set_name(p->name);
    pthread_mutex_lock(&p->lock);
    for (struct pool_task *t; (t = wait_for_task(p)) != NULL;) {
        pthread_mutex_unlock(&p->lock);
        t->run(t);
        pthread_mutex_lock(&p->lock);
    }
    bool joins = p->has_ended;
    pthread_t previous = p->ended;
    p->has_ended = true;
    p->ended = pthread_self();
    if (--p->thread_count == 0)
        pthread_cond_broadcast(&p->wake);
    pthread_mutex_unlock(&p->lock);
    if (joins)
        pthread_join(previous, NULL);
    return NULL;
}

int job_pool_submit(struct job_pool *p, struct pool_task *t)
{
    int error = 0;
    pthread_mutex_lock(&p->lock);
    if (p->queued >= p->idle && p->thread_count < p->threads_max) {
        pthread_t thread;
        error = pthread_create(&thread, NULL, serve, p);
        p->thread_count += error == 0;
    }
    if (p->thread_count > 0) {
        error = 0;
        t->next = NULL;
        *p->end = t;
        p->end = &t->next;
        p->queued++;
        pthread_cond_signal(&p->wake);
    }
    pthread_mutex_unlock(&p->lock);
    return -error;
}

void job_pool_free(struct job_pool *p)
{
    if (p == NULL)
        return;
    pthread_mutex_lock(&p->lock);
    p->stopping = true;
    pthread_cond_broadcast(&p->wake);
    while (p->thread_count > 0)
        pthread_cond_wait(&p->wake, &p->lock);
    pthread_mutex_unlock(&p->lock);
    if (p->has_ended)
        pthread_join(p->ended, NULL);
    pthread_cond_destroy(&p->wake);
    pthread_mutex_destroy(&p->lock);
    free(p);
}
