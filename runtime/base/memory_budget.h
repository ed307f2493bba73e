/* memory_budget.h: keeps a server within its limit of memory.
 *
 * The budget goes by the measured size of the process, so everything counts. The *parts* that can grow
 * quickly report their changes. The size is measured whenever they have grown by 1/256 of the limit, and on a
 * timer (net/memory_watch.h).
 *
 *     size   reaction
 *     65 %   the caches shrink
 *     75 %   consumers pause and publishers are slowed, where an outbox or a stream's queue has a backlog
 *     85 %   memory streams and atomic batches refuse messages (*); lists and infos, if many are running
 *     88 %   new streams and consumers, further pulls, stored MQTT filters and message IDs are refused (*)
 *     90 %   the connection with the largest backlog or unfinished message is closed; a stream with a backlog
 *            refuses publishes; large infos and gets of the API are refused
 *     93 %   new connections and subscriptions are refused (*)
 *     95 %   no backlog may grow
 *
 * A backlog is the messages in an outbox or a stream's queue. The rows with (*) do not count backlogs.
 * memory_admit.h has the check for new work.
 *
 * The queues of all streams share a quarter of the limit, and less from 75 % on. From 85 % on, file streams
 * refuse new subjects if the indexes have 1/32 of the limit.
 *
 * The limit may be soft, as GOMEMLIMIT is, with a higher *ceiling* at which the process would be killed. The
 * rows from 85 % on then go by the ceiling, except for backlogs that alone take half of the soft limit.
 *
 * A message that replaces another one in a memory stream is refused only at 90 %. A consumer's large message
 * waits if it would take the size to 85 %.
 *
 * The server acts on backlogs only if they total 1/32 of the limit; smaller ones are not the cause. From 85 %
 * on, consumers already pause at 1/128, so that deliveries never get a connection closed.
 *
 * Any thread; no call takes a lock of the server. Every function accepts NULL, which is no limit. */
#ifndef BASE_MEMORY_BUDGET_H
#define BASE_MEMORY_BUDGET_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum memory_part {
    MEMORY_CACHES,
    MEMORY_OUTBOXES, /* Connections' outbound buffers. A shared payload counts once for each buffer. */
    MEMORY_QUEUES,   /* publishes that wait for their streams */
    MEMORY_BATCHES,
    MEMORY_STREAMS, /* the messages of memory streams */
    MEMORY_INDEXES, /* The subject indexes of all streams. */
    MEMORY_PARTS
};

enum memory_pressure { MEMORY_AMPLE, MEMORY_TIGHT, MEMORY_SHORT, MEMORY_FULL, MEMORY_EXHAUSTED };

/* The owner fills in the first four fields, and zeroes the rest. It may change the first two at any time. It
 * outlives the server. */
struct memory_budget {
    _Atomic int64_t limit;
    /* The size at which the process would be killed, if `limit` is soft. 0 means that `limit` is hard. */
    _Atomic int64_t ceiling;
    /* Returns the size of the process, or 0 if that is unknown. With `reclaim` it first returns free memory
     * to the system. */
    int64_t (*measure)(void *ctx, bool reclaim);
    void *ctx;
    /* Is called after each measurement that finds the pressure on the outboxes at MEMORY_EXHAUSTED. It must
     * be set before the first call of memory_budget_add. */
    void (*alarm)(void *ctx);
    void *alarm_ctx;
    /* The size of the process in bytes at the last measurement. */
    _Atomic int64_t size;
    atomic_int pressure;
    atomic_int soft_pressure; /* what `pressure` would be if the limit were hard */
    _Atomic int64_t parts[MEMORY_PARTS];
    _Atomic int64_t grown;   /* The bytes by which the parts have grown since the last measurement. */
    _Atomic uint64_t closed; /* The number of connections closed to free memory. */
};

/* Records that a part has grown by `bytes`, or shrunk if that is negative. Enough growth triggers a
 * measurement. */
void memory_budget_add(struct memory_budget *, enum memory_part, int64_t bytes);
/* Records that a part has changed its size from `from` to `to` bytes. It reports only whole steps of 64 KiB,
 * so it is cheap enough to call for each message. */
static inline void memory_budget_follow(struct memory_budget *b, enum memory_part part, int64_t from,
                                        int64_t to)
{
    enum { STEP = 64 << 10 };
    if (b != NULL && from / STEP != to / STEP)
        memory_budget_add(b, part, (to / STEP - from / STEP) * STEP);
}
/* Measures the process's size now, and updates the pressure. */
void memory_budget_refresh(struct memory_budget *);

static inline enum memory_pressure memory_budget_pressure(const struct memory_budget *b)
{
    return b == NULL ? MEMORY_AMPLE
                     : (enum memory_pressure)atomic_load_explicit(&b->pressure, memory_order_relaxed);
}
/* Returns the pressure that applies to a part that holds backlogs. A part that is too small to cause the
 * shortage gets MEMORY_AMPLE. */
static inline enum memory_pressure memory_budget_pressure_on(const struct memory_budget *b,
                                                             enum memory_part part)
{
    enum memory_pressure p = memory_budget_pressure(b);
    if (p == MEMORY_AMPLE)
        return p;
    int64_t bytes = atomic_load(&b->parts[part]);
    enum memory_pressure soft = (enum memory_pressure)atomic_load(&b->soft_pressure);
    if (bytes >= b->limit / 32)
        return bytes >= b->limit / 2 ? soft : p;
    return soft >= MEMORY_FULL && part == MEMORY_OUTBOXES && bytes >= b->limit / 128 ? MEMORY_FULL
                                                                                     : MEMORY_AMPLE;
}
/* Returns the bytes that one stream may have in flight to its disk or its replicas, which is `usual` or less.
 */
static inline int64_t memory_budget_window(const struct memory_budget *b, int64_t usual)
{
    enum memory_pressure p = memory_budget_pressure(b);
    int64_t most = b == NULL ? usual : b->limit >> (p == MEMORY_AMPLE ? 5 : p < MEMORY_EXHAUSTED ? 8 : 11);
    return most < usual ? most : usual;
}
/* Returns how many bytes the queues of all streams may hold before publishers are slowed. It shrinks near the
 * memory limit, so that publishers are slowed before their messages are refused. */
static inline int64_t memory_budget_stream_queue_bytes(const struct memory_budget *b)
{
    int p = atomic_load_explicit(&b->soft_pressure, memory_order_relaxed);
    return b->limit >> (p < MEMORY_SHORT ? 2 : p == MEMORY_SHORT ? 4 : 5);
}
/* Returns the smaller of `usual` and the memory limit divided by `divisor`. */
static inline int64_t memory_budget_share(const struct memory_budget *b, int64_t divisor, int64_t usual)
{
    return b != NULL && b->limit / divisor < usual ? b->limit / divisor : usual;
}
/* Returns the size from which the process risks being killed. */
static inline int64_t memory_budget_ceiling(const struct memory_budget *b)
{
    int64_t limit = b->limit, ceiling = b->ceiling;
    return ceiling > limit ? ceiling : limit;
}
/* Returns true if the server may store `bytes` more bytes that it cannot free under pressure, such as a
 * message of a memory stream. */
bool memory_budget_admits(const struct memory_budget *, int64_t bytes);
/* Calls memory_admits for a new connection or subscription whose estimated size is `bytes`. */
bool memory_budget_admits_client(struct memory_budget *, int64_t bytes);
bool memory_budget_admits_new_subject(const struct memory_budget *);
/* Returns true if a delivery of `bytes` bytes should wait until the outboxes have drained, even if the
 * recipient's outbox has no backlog. Without backlogs it returns false, so a message of any size is delivered
 * in the end. */
bool memory_budget_defers_delivery(const struct memory_budget *, int64_t bytes);
/* Returns the bytes that must be freed to end MEMORY_EXHAUSTED with a margin. */
int64_t memory_budget_excess(const struct memory_budget *);

#endif
