/* open_job.h: threads that create and open files for a shard.
 *
 * Creating a stream, a consumer or a Raft group takes five to ten fsyncs in a row. A shard hands that to a
 * job, and serves its other streams meanwhile. Many jobs run at once, so that the file system covers their
 * fsyncs with one commit. They have threads of their own, and delay neither reads nor logins.
 *
 * Owner: the shard's loop. */
#ifndef JETSTREAM_OPEN_JOB_H
#define JETSTREAM_OPEN_JOB_H

#include "jetstream/node/shard.h"

/* Jobs that run at once in the whole server. A shard can always run one; the others wait in their order. */
#define JS_OPEN_JOBS_MAX 64

struct js_open_job {
    struct js_open_job *next;
    struct js_shard *shard;
    void (*work)(void *ctx); /* runs on another thread, or on the shard if there is none to be had */
    void (*done)(void *ctx); /* runs on the shard; without `work` if the shard has stopped before that */
    void *ctx;
};

/* Queues the job. The caller owns its memory, which must stay valid until `done`, which may run before this
 * returns. */
void js_open_job_submit(struct js_open_job *);
/* Cancels the jobs that have not started, and calls their `done`. The shard must have stopped. */
void js_open_jobs_stop(struct js_shard *);

#endif
