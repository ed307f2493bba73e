/* loop.h: one thread of the network side, and the group of them.
 *
 * A loop owns connections: only it reads, parses, encrypts, writes and closes them. Others reach it in two
 * ways only: by appending to the outbox of one of its connections, or by posting a task to its inbox. (One
 * shortcut: direct.h.)
 *
 * A turn: handlers of readable pipes, timers and wakes run; then the touched outboxes of this turn are
 * flushed (own ones, small foreign ones) or handed to their owners; then the loop leaves its epoch and waits.
 * The loop goes online in its epoch at the first handler of a turn. After NET_FLUSHES_PER_TURN own outboxes,
 * the small ones wait for the following turns, so that other clients are served during a large fan-out.
 *
 * Causality: after a read that returned bytes and before they are parsed, the loop drains its inbox, so that
 * whatever was posted before a peer could have caused those bytes is seen first.
 *
 * A loop that serves connections never waits for a disk, a name server or another thread. Such work runs on a
 * second group, the worker loops, which own no connections but can publish. Before a worker loop blocks
 * (base/blocking.h), it passes on the outboxes and mailboxes that it has appended to, or they would stay
 * unflushed until its turn ends. await.h waits for worker loops. A worker loop's turn may run on the thread
 * of a connection loop (lending.h), so a loop keeps no state in its thread. */
#ifndef NET_LOOP_H
#define NET_LOOP_H

#include "base/blocking.h"
#include "base/env.h"
#include "base/epoch.h"
#include "net/outbox.h"
#include "net/timers.h"

struct net_conn;
struct net_loops;
struct net_walk;

/* A posted piece of work; memory is the poster's until fn runs. fn may free the task. */
struct net_task {
    struct net_task *next;
    void (*fn)(struct net_task *task, struct net_loop *loop);
};

struct net_loop {
    struct env *env;
    struct env_loop *el;
    struct net_loops *group;
    unsigned index; /* in its group */
    unsigned slot;  /* in the state that a group shares with its workers, whose slots follow the group's */
    int64_t now;    /* monotonic ns, read once a turn */
    _Atomic int64_t busy_since; /* when the current turn began, if it has made a blocking call; else 0 */
    struct blocking_policy blocking;
    bool ended; /* its last turn is over */
    struct net_task stop_task;
    bool stopping; /* no new work: closing connections */
    struct epoch_reader reader;
    struct net_timers timers;
    struct touched touched;
    _Atomic(struct net_task *) inbox;          /* newest first */
    struct net_task *soon, *last_soon;         /* net_soon */
    _Atomic(struct outbox *) foreign;          /* own outboxes touched by others */
    struct outbox *postponed, *last_postponed; /* own ones that wait for a later turn, oldest first */
    unsigned flushes;                          /* of own outboxes in this turn */
    uint8_t *rbuf;                             /* where reads land */
    size_t rbuf_size;
    struct net_conn *conns; /* all open connections of this loop */
    size_t conn_count;
    struct net_walk *walks; /* over conns, under way: walk.h */
    void *user;             /* what the layer above keeps for a loop (scratch space) */
};

struct net_loops_config {
    unsigned count;   /* 1 to NET_LOOPS_MAX */
    const char *name; /* of their threads, which are called "midge-NAME-INDEX"; may be NULL */
    struct epoch_domain *epochs;
    /* Called on each loop as it starts and after its last connection is gone; may be NULL. */
    void (*loop_start)(struct net_loop *loop, void *ctx);
    void (*loop_stop)(struct net_loop *loop, void *ctx);
    void *ctx;
    bool abort_on_blocking; /* a blocking call on one of these loops aborts the process */
    struct net_loops
        *served; /* the group whose workers these become, and with which they are freed; or NULL */
};

#define NET_LOOPS_MAX 64
/* A turn writes this many small outboxes that it has touched, and as many that were postponed. */
#define NET_FLUSHES_PER_TURN 256

struct net_loops {
    struct env *env;
    struct net_loops_config config;
    unsigned count;
    bool stopped, joined;
    void (*last_call)(struct net_loop *l, void *ctx); /* net_loops_stop_after */
    void *last_ctx;
    struct net_loops *_Atomic workers;
    /* [first loop] How often a listener has failed to accept a connection, and the last error. */
    uint64_t accept_failures;
    int accept_error;
    struct net_loop loops[];
};

/* Start all loops: NULL and *err (-errno) on failure. */
struct net_loops *net_loops_new(struct env *env, const struct net_loops_config *config, int *err);
/* Returns a static text for that error, with the remedy if a limit of the process is the cause. */
const char *net_loops_error(int err);
/* The end, in three steps, so that groups which append to each other can end together. Not from a loop.
 * Stop: each connection is told NET_DOWN_SHUTDOWN; a loop ends when its last one has closed, so nothing is
 * cut in the middle of a message by a peer that reads. Join: wait for that. Free: when all that could reach
 * the loops is joined; alone it does all three, and ends the group's workers after the group. */
void net_loops_stop(struct net_loops *g);
/* Instead of net_loops_stop: runs `each` on every worker, and stops the group when all have. Does not wait.
 */
void net_loops_stop_after(struct net_loops *g, void (*each)(struct net_loop *l, void *ctx), void *ctx);
void net_loops_join(struct net_loops *g);
void net_loops_free(struct net_loops *g);

/* [any] Returns the group's workers, or NULL. */
static inline struct net_loops *net_workers(struct net_loops *g)
{
    return atomic_load(&g->workers);
}

/* [any] Returns `l` if it serves connections, and otherwise one of the loops that it works for. */
static inline struct net_loop *net_connection_loop(struct net_loop *l)
{
    struct net_loops *served = l->group->config.served;
    return served == NULL ? l : &served->loops[l->index % served->count];
}

/* [any] Run task->fn on the loop soon, in the order of posting from one thread. Never blocks. */
void net_post(struct net_loop *l, struct net_task *task);

/* [loop] Run task->fn at the end of this turn, before what was appended in it is written: once for all that
 * has happened meanwhile. Posted from such a task it runs in the next turn when there is much to do. The task
 * is in one list at a time. */
void net_soon(struct net_loop *l, struct net_task *task);
/* The same, before those that wait: for what gives another thread its work. */
void net_sooner(struct net_loop *l, struct net_task *task);

/* [loop] Run what others have posted so far. */
void net_drain_inbox(struct net_loop *l);

/* [any thread, its own list] Write touched outboxes or hand them to their owners. `self` is the calling loop,
 * online, or NULL. */
void net_touched_flush(struct touched *t, struct net_loop *self);

/* [loop] For conn.c: a connection has gone; a stopping loop ends with its last one. */
void net_conn_gone(struct net_loop *l);

/* [loop] Begin handling something: online in the epoch, clock read. Every entry from the env calls it. */
void net_enter(struct net_loop *l);

/* [loop] The loop's timers. */
void net_arm(struct net_loop *l, struct net_timer *t, int64_t at, void (*fn)(void *ctx), void *ctx);
void net_disarm(struct net_loop *l, struct net_timer *t);

/* Barrier and gather: run `each` once on every loop, then `done` on the loop that finishes last. [any] */
void net_gather(struct net_loops *g, void (*each)(struct net_loop *l, void *ctx), void (*done)(void *ctx),
                void *ctx);

#endif
