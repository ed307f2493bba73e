/* memory_admit.h: the one check that comes before work which adds to the size of the process.
 *
 * It goes by the measured size (memory_budget.h). The caller's estimate only triggers the next measurement in
 * time, so it may be rough. Work that frees memory, such as an ack, a delete or a purge, is not checked.
 *
 * Any thread. A NULL budget admits everything. */
#ifndef BASE_MEMORY_ADMIT_H
#define BASE_MEMORY_ADMIT_H

#include "base/memory_budget.h"

/* Each value is the percentage of the ceiling from which that kind of work is refused. */
enum memory_use {
    /* Another API reply, while other replies are being built. All memory of the process counts. */
    MEMORY_FOR_WORK = 85,
    /* Streams, consumers, waiting pulls, stored MQTT filters and message IDs. Their limit is above that of
     * memory streams' messages, so that a new consumer can drain a full stream. Queued messages do not count,
     * because they can be shed. */
    MEMORY_FOR_OBJECT = 88,
    /* A large reply that has been built, and would now wait for its thread. All memory counts. */
    MEMORY_FOR_REPLY = 90,
    /* Connections and subscriptions. Messages queued in outboxes and for streams do not count. */
    MEMORY_FOR_CLIENT = 93,
    /* Growth of an outbox or a stream's queue. All memory counts. net/memory_watch.h normally acts earlier.
     */
    MEMORY_FOR_BACKLOG = 95,
};

/* Returns whether the process may allocate about `bytes` more. `promised` is the memory that the caller's
 * work in progress may still allocate. */
bool memory_admits(struct memory_budget *, enum memory_use, int64_t bytes, int64_t promised);

/* `open` counts the other connections. The first few are always allowed, so that an operator can connect. */
static inline bool memory_admits_connection(struct memory_budget *b, int64_t open)
{
    enum { CONNECTION_BYTES = 16 << 10, FEW_CONNECTIONS = 32 };
    return memory_admits(b, MEMORY_FOR_CLIENT, CONNECTION_BYTES, 0) || open < FEW_CONNECTIONS;
}

#endif
