#include "jetstream/node/hosted/hosted.h"

static void start_waiting(struct js_shard *s);

static void run(void *ctx)
{
    struct js_open_job *job = ctx;
    job->work(job->ctx);
}

static void on_done(void *ctx)
{
    struct js_open_job *job = ctx;
    struct js_shard *s = job->shard;
    net_enter(s->loop);
    s->open_jobs.running--;
    atomic_fetch_sub(&s->node->open_jobs, 1);
    job->done(job->ctx);
    start_waiting(s);
}

static void start(struct js_open_job *job)
{
    struct js_shard *s = job->shard;
    const struct env_job aside = {.work = run, .done = on_done, .ctx = job, .waits = true};
    if (!s->stopped && env_job(s->loop->el, &aside) == 0) {
        s->open_jobs.running++;
        atomic_fetch_add(&s->node->open_jobs, 1);
        return;
    }
    if (!s->stopped)
        job->work(job->ctx);
    job->done(job->ctx);
}

static void start_waiting(struct js_shard *s)
{
    struct js_open_jobs *q = &s->open_jobs;
    while (q->first != NULL &&
           (s->stopped || q->running == 0 || atomic_load(&s->node->open_jobs) < JS_OPEN_JOBS_MAX)) {
        struct js_open_job *job = q->first;
        q->first = job->next;
        start(job);
    }
}

void js_open_job_submit(struct js_open_job *job)
{
    JS_ASSERT_OWNER(job->shard);
    struct js_open_jobs *q = &job->shard->open_jobs;
    job->next = NULL;
    *(q->first == NULL ? &q->first : &q->last->next) = job;
    q->last = job;
    start_waiting(job->shard);
}

void js_open_jobs_stop(struct js_shard *s)
{
    start_waiting(s);
}
