#include "net/job_pool.h"

#include "base/c_locale.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

struct job_pool {
    pthread_mutex_t lock;
    pthread_cond_t wake;
    struct pool_task *first, **end;
    unsigned queued, idle, thread_count, threads_max;
    bool stopping;
    pthread_t threads[];
};

struct job_pool *job_pool_new(unsigned threads_max)
{
    struct job_pool *p = calloc(1, sizeof *p + threads_max * sizeof p->threads[0]);
    if (p == NULL)
        return NULL;
    pthread_mutex_init(&p->lock, NULL);
    pthread_cond_init(&p->wake, NULL);
    p->end = &p->first;
    p->threads_max = threads_max;
    return p;
}

/* Waits for a task. Returns NULL when the pool stops and none is left. */
static struct pool_task *take(struct job_pool *p)
{
    pthread_mutex_lock(&p->lock);
    p->idle++;
    while (p->first == NULL && !p->stopping)
        pthread_cond_wait(&p->wake, &p->lock);
    p->idle--;
    struct pool_task *t = p->first;
    if (t != NULL) {
        p->first = t->next;
        p->end = p->first == NULL ? &p->first : p->end;
        p->queued--;
    }
    pthread_mutex_unlock(&p->lock);
    return t;
}

static void *serve(void *ctx)
{
    use_c_locale();
    for (struct pool_task *t; (t = take(ctx)) != NULL;)
        t->run(t);
    return NULL;
}

int job_pool_submit(struct job_pool *p, struct pool_task *t)
{
    int error = 0;
    pthread_mutex_lock(&p->lock);
    if (p->queued >= p->idle && p->thread_count < p->threads_max) {
        error = pthread_create(&p->threads[p->thread_count], NULL, serve, p);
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
    pthread_mutex_unlock(&p->lock);
    for (unsigned i = 0; i < p->thread_count; i++)
        pthread_join(p->threads[i], NULL);
    pthread_cond_destroy(&p->wake);
    pthread_mutex_destroy(&p->lock);
    free(p);
}
