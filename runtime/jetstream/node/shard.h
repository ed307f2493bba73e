/* shard.h: the JetStream state of one worker loop, and the storage threads that all shards share.
 *
 * A shard owns a set of streams with their consumers, a read cache, and a port to the storage threads. Once a
 * second it lets its stores compact, compress and retry failed writes.
 *
 * Owner thread: the shard's loop. The open and close functions run while that loop does not use the shard. */
#ifndef JETSTREAM_NODE_SHARD_H
#define JETSTREAM_NODE_SHARD_H

#include "base/container_of.h"
#include "base/long_work.h"
#include "base/names.h"
#include "jetstream/node/node.h"
#include "store/dir_lock.h"
#include "store/storage.h"

struct hosted_stream;
struct js_view_walk;
struct js_store_opening;
struct js_open_job;

/* A shard's queue for open_job.h. */
struct js_open_jobs {
    struct js_open_job *first, *last; /* jobs that have not started */
    unsigned running;
};

/* Streams whose tasks wait for the shard, oldest first; task_queue.h. */
struct js_stream_list {
    struct hosted_stream *first, *last;
};

/* A shard's state for hosted_stream_throttle. */
struct js_throttle {
    int64_t turn;   /* the loop's time in the turn that `tasks` counts */
    unsigned tasks; /* that have run in that turn */
    struct js_stream_list streams;
    struct net_task resume;
    bool posted; /* `resume` is in the inbox, or running */
};

struct js_shard {
    struct js_node *node;
    struct net_loop *loop;
    struct delivery *delivery;
    bool checked; /* violations abort the process; checks.h */
    struct store_host host;
    struct net_task poll; /* collects the completions of the storage threads */
    atomic_bool poll_posted;
    struct net_timer tick;
    _Atomic int64_t clock_offset;  /* [any] clock.h */
    int64_t clock_checked;         /* the loop's time in the turn that last measured that offset */
    struct names zones;            /* zones.h */
    struct net_timer round;        /* runs the next step of `upkeep` */
    struct hosted_stream *streams; /* all that were prepared and are not released */
    struct hosted_stream *next_maintained;
    struct js_view_walk *walks; /* iterations over `streams` in progress; view.h */
    struct long_work upkeep;    /* the stores that have a backlog of maintenance */
    bool stopped;               /* all streams are released, and nothing may be opened */
    atomic_bool over;           /* the same, for jobs on other threads */
    unsigned opening;           /* recovery jobs that run; slow_open.h */
    struct js_open_jobs open_jobs;
    struct js_throttle throttle;
    struct js_stream_list awaiting_groups;
    struct js_store_opening *to_open; /* recovery jobs that have not started */
};

struct js_storage_thread {
    struct net_loop *loop;
    struct net_task run;
    atomic_bool posted;
};

/* The storage of all shards, with the threads that write and fsync for it. */
struct js_writer {
    struct dir_lock lock;          /* on the store directory; taken first (store_dir.h), released last */
    struct store_cache_pool cache; /* the budget that the shards' read caches share */
    struct net_loops *loops;
    struct storage *storage;
    struct js_storage_thread groups, bulk; /* they call storage_run and storage_run_bulk */
};

/* Starts the storage threads and opens the journal in `dir`. Returns false with a message in `err`. Call
 * js_writer_close in either case. */
bool js_writer_open(struct js_writer *, const struct js_node_options *, const char *dir, char err[256]);
/* Joins the threads, closes the journal and unlocks the store directory. Close all shards first. */
void js_writer_close(struct js_writer *);

/* Initializes a zeroed shard for the worker loop `index`. Returns false on allocation failure. Call
 * js_shard_close in either case. */
bool js_shard_open(struct js_shard *, struct js_node *, const struct js_node_options *, struct js_writer *,
                   unsigned index);
void js_shard_close(struct js_shard *);
/* Starts the periodic maintenance. */
void js_shard_begin(struct js_shard *);
/* Closes and releases all streams, and keeps their files. A task that arrives later must test `stopped`
 * before it touches its stream. */
void js_shard_stop(struct js_shard *);

/* [any] Returns the monotonic clock, which engines take as `now`. */
static inline int64_t js_shard_now(const struct js_shard *s)
{
    return env_mono_ns(s->loop->env);
}
/* [any] Returns nanoseconds of the Unix epoch, for timestamps and stores; see clock.h. */
static inline int64_t js_shard_wall(const struct js_shard *s)
{
    return js_shard_now(s) + atomic_load_explicit(&s->clock_offset, memory_order_relaxed);
}
/* Arms the timer to call `fn` when js_shard_now reaches `at`. A time in the past fires as soon as possible.
 */
void js_shard_arm(struct js_shard *, struct net_timer *, int64_t at, void (*fn)(void *ctx), void *ctx);
/* Maintains the stream's store in the next turns, in rotation with the others, until it has no backlog. */
void js_shard_queue_upkeep(struct js_shard *, struct hosted_stream *);

/* A message that the server itself publishes. */
struct js_outgoing {
    slice to;
    slice shown; /* the subject that the subscriber sees; empty: `to` */
    slice reply;
    slice hdr;
    slice data;
    bool may_retry;                     /* a subscriber with a full outbox may refuse it for now */
    const struct origin_client *client; /* the requester, for service imports; or NULL */
    const struct account *after;        /* see struct origin; or NULL */
};
/* Publishes a copy of the message in the account. Returns DELIVERY_YES if a subscriber took it,
 * DELIVERY_NOT_NOW if none did because of backpressure, and otherwise DELIVERY_NO. */
enum delivery_verdict js_shard_send(struct js_shard *, struct account *, const struct js_outgoing *);
/* [any] Logs a line at level 0 (debug), 1 (notice), 2 (warning) or 3 (error). */
void js_shard_log(struct js_shard *, int level, const char *line);

#endif
