/* shard.h: the part of JetStream that lives on one loop. For node/.
 *
 * Owner: that loop, but where it says "any". */
#ifndef JETSTREAM_SHARD_H
#define JETSTREAM_SHARD_H

#include "base/container_of.h"
#include "base/long_work.h"
#include "base/names.h"
#include "jetstream/node/node.h"
#include "store/dir_lock.h"
#include "store/storage.h"

struct hosted_stream;
struct js_view_walk;
struct js_found;

struct js_open_job;

/* open_job.h */
struct js_open_jobs {
    struct js_open_job *first, *last; /* those that wait */
    unsigned running;
};

struct js_shard {
    struct js_node *node;
    struct net_loop *loop;
    struct delivery *delivery;
    struct store_host host;
    struct net_task poll; /* completions of the storage wait */
    atomic_bool poll_posted;
    struct net_timer tick;
    _Atomic int64_t clock_offset;  /* [any] clock.h */
    struct names zones;            /* zones.h */
    struct net_timer round;        /* for the next step of a store's backlog of maintenance */
    struct hosted_stream *streams; /* all of this loop */
    struct hosted_stream *next_maintained;
    struct js_view_walk *walks; /* over the streams, under way: view.h */
    struct long_work upkeep;    /* of the stores that have a backlog */
    bool stopped;               /* nothing is opened any more */
    atomic_bool over;           /* the same for the jobs that open stores */
    unsigned leaving;           /* raft groups whose files are about to go */
    unsigned opening;           /* stores, by jobs: slow_open.c's, as the next */
    struct js_open_jobs open_jobs;
    struct js_found *to_open; /* those that wait: the first one */
};

/* A thread that works for the storage. */
struct js_hand {
    struct net_loop *loop;
    struct net_task run;
    atomic_bool posted;
};

/* The storage threads of all shards. */
struct js_writer {
    struct dir_lock lock;          /* on the store directory: taken first (folder.c), released last */
    struct store_cache_pool cache; /* the budget that the shards' read caches share */
    struct net_loops *loops;       /* one each */
    struct storage *storage;
    struct js_hand groups, bulk; /* storage_run, storage_run_bulk */
};

bool js_writer_open(struct js_writer *, const struct js_node_options *, const char *dir, char err[256]);
void js_writer_close(struct js_writer *);

bool js_shard_open(struct js_shard *, struct js_node *, const struct js_node_options *, struct js_writer *,
                   unsigned index);
void js_shard_close(struct js_shard *);
/* [loop] Begin the once-a-second work. */
void js_shard_begin(struct js_shard *);
/* [loop] Close all streams. */
void js_shard_stop(struct js_shard *);

/* [any] Nanoseconds of the Unix epoch; clock.h says how it follows the wall clock. */
static inline int64_t js_shard_now(const struct js_shard *s)
{
    return env_mono_ns(s->loop->env) + atomic_load_explicit(&s->clock_offset, memory_order_relaxed);
}
/* Run fn at that time of the Unix epoch, or soon after. */
void js_shard_arm(struct js_shard *, struct net_timer *, int64_t at, void (*fn)(void *ctx), void *ctx);

/* What the server itself publishes. */
struct js_outgoing {
    slice to;
    slice shown; /* empty: `to` */
    slice reply;
    slice hdr;
    slice data;
    bool patient;                       /* it can come again later */
    const struct origin_client *client; /* who asks, for services of other accounts; or NULL */
    const struct account *after;        /* see struct origin; or NULL */
};
enum delivery_verdict js_shard_send(struct js_shard *, struct account *, const struct js_outgoing *);

void js_shard_log(struct js_shard *, int level, const char *line); /* levels of store_hooks.log */

#endif
