/* shard.h: the JetStream state of one worker loop, and the storage threads that all shards share.
 *
 * A shard owns a set of streams with their consumers, a read cache, and a port to the storage threads. Once a
 * second it lets its stores compact, compress and retry failed writes.
 *
 * Owner thread: the shard's loop. The open and close functions run while that loop does not use the shard. */
#ifndef JETSTREAM_NODE_SHARD_H
#define JETSTREAM_NODE_SHARD_H

#include "jetstream/directory/store_run.h"
#include "jetstream/raft_groups/manager.h"
#include "base/container_of.h"
#include "base/long_work.h"
#include "base/names.h"
#include "delivery/internal_sub.h"
#include "jetstream/node/node.h"
#include "jetstream/stream/schedule.h"
#include "store/dir_lock.h"
#include "store/storage.h"

struct hosted_stream;
struct js_open_job;
struct js_shard;
struct js_view_walk;

/* A shard's queue for open_job.c. */
struct js_open_jobs {
    struct js_open_job *first, *last; /* jobs that have not started */
    unsigned running;
};

/* Streams whose tasks wait for the shard, oldest first; task_queue.c. */
struct js_stream_list {
    struct hosted_stream *first, *last;
};

/* A shard's state for hosted_stream_throttle. */
struct js_throttle {
    int64_t turn;   /* the loop's time in the turn that `tasks` counts */
    unsigned tasks; /* The number of tasks that have run in that turn. */
    struct js_stream_list streams;
    struct net_task resume;
    bool posted; /* `resume` is in the inbox, or running */
};

/* How far the goals that a shard has received reach into the meta group's log; clustered_marks.c. */
struct js_mark {
    uint64_t serial;  /* The serial number of this mark among the shard's marks. */
    uint64_t index;   /* An index of the meta group's log. */
    uint64_t barrier; /* The last barrier in the meta log up to `index`. */
};

struct js_shard {
    struct js_node *node;
    struct net_loop *loop;
    struct delivery *delivery;
    bool checked; /* violations abort the process; checks.c */
    struct store_host host;
    struct net_task poll; /* collects the completions of the storage threads */
    atomic_bool poll_posted;
    struct net_timer tick;
    struct stream_control *watched;      /* The open streams that the next tick visits; upkeep.c. */
    struct js_cluster_time cluster_time; /* The cluster's time, which the shard's replicated streams use. */
    /* [any] The wall clock minus the monotonic clock, in ns; see shard.c. */
    _Atomic int64_t clock_offset;
    int64_t clock_checked;         /* the loop's time in the turn that last measured that offset */
    struct names zones;            /* A cache of the time zones that message schedules have named. */
    struct net_timer round;        /* runs the next step of `upkeep` */
    struct hosted_stream *streams; /* All streams that were prepared and are not released. */
    struct hosted_stream *next_maintained;
    struct js_view_walk *walks;       /* iterations over `streams` in progress; view.h */
    struct long_work upkeep;          /* the stores that have a backlog of maintenance */
    bool stopped;                     /* all streams are released, and nothing may be opened */
    atomic_bool over;                 /* An atomic duplicate of `stopped`, for jobs on other threads. */
    unsigned stream_count;            /* The length of `streams`. */
    struct js_open_jobs open_jobs[2]; /* indexed by js_open_job.recovers */
    struct js_throttle throttle;
    struct js_stream_list awaiting_groups;
    struct js_mark mark; /* The last mark that the shard has received. */
    struct js_mark_watcher *mark_watchers;
};

struct js_storage_thread {
    struct net_loop *loop;
    struct net_task run;
    atomic_bool posted;
    /* A counter that rises with each finished step, and is odd while the thread works. */
    _Atomic uint64_t steps;
    uint64_t steps_seen; /* [API loop] `steps` + 1 at the last check, or 0 if no work waited then */
    /* [API loop] The number of consecutive checks that found work but no progress. */
    unsigned stalled_checks;
};

/* The storage of all shards, with the threads that write and fsync for it. */
struct js_writer {
    /* The lock on the store directory. It is taken first (store_dir.c) and released last. */
    struct dir_lock lock;
    struct store_cache_pool cache; /* the budget that the shards' read caches share */
    struct net_loops *loops;
    struct store_run run;
    bool has_started; /* The start has claimed the store, so its end records a clean stop. */
    struct storage *storage;
    /* The threads that call storage_run and storage_run_bulk, respectively. */
    struct js_storage_thread groups, bulk;
};

/* Checks whether the store directory was copied, and sets aside what an earlier copy has left in it. The root
 * must outlive the writer. Returns false with a message in `err`. */
bool js_writer_prepare(struct js_writer *, const struct js_node_options *, const struct store_root *,
                       char err[256]);
/* Starts the storage threads and opens the journal, after js_writer_prepare. Returns false with a message in
 * `err`. Call js_writer_close in either case. */
bool js_writer_open(struct js_writer *, const struct js_node_options *, char err[256]);
/* [API loop] Detects a stalled disk. Returns the number of consecutive calls at which a storage thread had
 * work, but had finished no step since the previous call. Long work consists of many steps, so it does not
 * look like a stall. */
unsigned js_writer_check_progress(struct js_writer *);
/* Joins the threads, closes the journal and unlocks the store directory. Close all shards first. */
void js_writer_close(struct js_writer *);

/* Initializes a zeroed shard for the worker loop `index`. */
void js_shard_open(struct js_shard *, struct js_node *, const struct js_node_options *, struct js_writer *,
                   unsigned index);
void js_shard_close(struct js_shard *);

/* [any] Returns the monotonic clock, which engines take as `now`. */
static inline int64_t js_shard_now(const struct js_shard *s)
{
    return env_mono_ns(s->loop->env);
}
/* [any] Returns nanoseconds of the Unix epoch, for timestamps and stores; see shard.c. */
static inline int64_t js_shard_wall(const struct js_shard *s)
{
    return js_shard_now(s) + atomic_load_explicit(&s->clock_offset, memory_order_relaxed);
}
/* Arms the timer to call `fn` when js_shard_now reaches `at`. A time in the past fires as soon as possible,
 * and STORE_TIME_NONE disarms the timer. */
void js_shard_arm(struct js_shard *, struct net_timer *, int64_t at, void (*fn)(void *ctx), void *ctx);

/* A message that the server itself publishes. */
struct js_outgoing {
    slice to;
    slice shown; /* the subject that the subscriber sees; empty: `to` */
    slice reply;
    slice hdr;
    slice data;
    /* The message is a request. Only then may it reach the JetStream API. */
    bool calls_api;
    bool has_mqtt_copy; /* MQTT sessions get a stored copy of it instead (mqtt/delivery/copy.h). */
    bool may_retry;     /* a subscriber with a full outbox may refuse it for now */
    const struct origin_client *client; /* the requester, for service imports; or NULL */
    const struct account *after;        /* see struct origin; or NULL */
};
/* Publishes a copy of the message in the account. Returns DELIVERY_YES if a subscriber took it,
 * DELIVERY_NOT_NOW if none did because of backpressure, and otherwise DELIVERY_NO. */
enum delivery_verdict js_shard_send(struct js_shard *, struct account *, const struct js_outgoing *);
/* [any] Logs a line at level 0 (debug), 1 (notice), 2 (warning) or 3 (error). */
void js_shard_log(void *shard, int level, const char *line);
/* Writes `len` random letters and digits, without a NUL. */
void js_shard_token(const struct js_shard *, char *to, size_t len);

/* Subscribes the internal_sub to a formatted subject, unless *sub is set already. Returns false if the
 * subject is invalid or exceeds 1023 bytes. */
__attribute__((format(printf, 5, 6))) bool js_subscribe(struct internal_sub *, struct account *,
                                                        struct sub **sub, uint32_t tag, const char *fmt, ...);
/* Ends those of the `count` subscriptions that are not NULL, and sets them to NULL. */
void js_unsubscribe(struct internal_sub *, struct account *, struct sub **subs, size_t count);
/* Subscribes a service, which runs on the publisher's loop. `queue` may be empty. Returns NULL if a subject
 * is invalid. */
struct sub *js_subscribe_service(struct js_shard *, struct account *, const struct delivery_service *,
                                 slice subject, slice queue);
/* Returns a subscription that is in no sublist. A service delivers a message to it in order to put that
 * message into the internal_sub's mailbox. */
struct sub *js_enqueue_sub_new(struct internal_sub *);

/* ==== shard.c: the offset between a shard's two clocks.
 *
 * Engines take the monotonic clock as `now`, so no deadline depends on the wall clock. They add the offset
 * where they need a timestamp. The shard measures the offset once a second, and in each turn in which a
 * stream receives messages. After a step (NTP, an operator, a resumed virtual machine) it gives the new one
 * to its streams, and timestamps, max_age and schedules follow.
 *
 * js_shard_now and js_shard_wall (shard.h) read the clocks. */

/* Measures the offsets of the wall clock and the cluster's time again, at most once in a turn. Returns true
 * if one has changed. */
bool js_clock_measure(struct js_shard *);

/* ==== open_job.c: threads that create and open files for a shard.
 *
 * Creating a stream, a consumer or a Raft group takes five to ten fsyncs in a row. A shard hands that to a
 * job, and serves its other streams meanwhile. Many jobs run at once, so that the file system covers their
 * fsyncs with one commit. They have threads of their own, and delay neither reads nor logins. */

/* Jobs that run at once in the whole server. A shard can always run one; the others wait in their order. */
#define JS_OPEN_JOBS_MAX 64

struct js_open_job {
    struct js_open_job *next;
    struct js_shard *shard;
    /* The job reads a whole store. Such jobs have their own queue, and as many run at once as there are
     * shards. */
    bool recovers;
    void (*work)(void *ctx); /* Runs on another thread, or on the shard if no thread is available. */
    /* Runs on the shard after `work`. If the shard has stopped before the job started, `work` is skipped. */
    void (*done)(void *ctx);
    void *ctx;
};

/* Queues the job. The caller owns its memory, which must stay valid until `done`, which may run before this
 * returns. */
void js_open_job_submit(struct js_open_job *);
/* Cancels the jobs that have not started, and calls their `done`. The shard must have stopped. */
void js_open_jobs_stop(struct js_shard *);

#endif
