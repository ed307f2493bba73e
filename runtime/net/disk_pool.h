/* disk_pool.h: the threads that run file I/O for the real environment (env_job.disk).
 *
 * libuv has one queue for its whole thread pool, so a read would wait for every password hash before it.
 * This pool has a queue of its own. Threads are started when needed, up to DISK_POOL_THREADS, and end with
 * the pool. Any thread may call. */
#ifndef NET_DISK_POOL_H
#define NET_DISK_POOL_H

#define DISK_POOL_THREADS 8

/* Embedded in the caller's job. The pool does not touch it after it has called `run`. */
struct disk_task {
    struct disk_task *next;
    void (*run)(struct disk_task *);
};

struct disk_pool;

/* Returns NULL on allocation failure. */
struct disk_pool *disk_pool_new(void);
/* Queues the task. Returns -errno if there is no thread and none can be started. */
int disk_pool_submit(struct disk_pool *, struct disk_task *);
/* Runs the tasks that are still queued, joins the threads and frees the pool. */
void disk_pool_free(struct disk_pool *);

#endif
