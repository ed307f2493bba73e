/* memory_watch.h: measures the server's memory periodically. When memory is exhausted (base/memory_budget.h),
 * it closes the connections that buffer the most bytes, as it would close slow consumers. Both unsent output
 * and incompletely received input count.
 *
 * The watch runs on the first connection loop. Each search for such connections visits every one twice. */
#ifndef NET_MEMORY_WATCH_H
#define NET_MEMORY_WATCH_H

#include "net/loop.h"

struct log;
struct net_conn;

/* All fields are private. */
struct memory_watch {
    struct net_loops *loops;
    struct log *log;
    bool (*is_link)(const struct net_conn *);
    struct net_task task; /* starts the watch, starts a round or ends one */
    struct net_timer timer;
    atomic_bool busy;       /* `task` is posted, or a round is running */
    _Atomic size_t largest; /* The largest backlog that the round has found, in bytes. */
    _Atomic int64_t excess; /* The bytes that the round still has to free. */
};

/* [any] Starts a zeroed watch, if the env has a memory budget. Call it before any connection exists, and keep
 * the watch until the loops are freed. If `is_link` is true for a connection, only its output counts. */
void memory_watch_start(struct memory_watch *, struct net_loops *, struct log *,
                        bool (*is_link)(const struct net_conn *));

/* [loop that owns the connection] Returns the bytes of incomplete input that count against the budget. */
size_t net_conn_budgeted_input_bytes(const struct net_conn *);

#endif
