/* job_pool.h: a queue of jobs and the threads that run them, for the real environment.
 *
 * libuv's own pool is unsuitable: it has one queue, so a read would wait for every password hash before it,
 * and it belongs to the process, so its threads would outlive an embedded server. Threads are started when
 * needed, and end after two idle seconds or with the pool. Any thread may call.
 *
 * Tests: test_job_pool */
#ifndef NET_JOB_POOL_H
#define NET_JOB_POOL_H

/* Embedded in the caller's job. The pool does not touch it after it has called `run`. */
struct pool_task {
    struct pool_task *next;
    void (*run)(struct pool_task *);
};

struct job_pool;

struct job_pool *job_pool_new(const char *thread_name, unsigned threads_max);
/* Queues the task. Returns -errno if there is no thread and none can be started. */
int job_pool_submit(struct job_pool *, struct pool_task *);
/* Runs the tasks that are still queued, joins the threads and frees the pool. */
void job_pool_free(struct job_pool *);

#endif
