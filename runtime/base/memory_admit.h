/* memory_admit.h: decides whether there is enough memory for new work.
 *
 * The decision uses the measured size of the process (memory_budget.h). The caller's estimate only determines
 * when the size is measured next, so it may be rough. Work that frees memory, such as an ack, a delete or a
 * purge, is not checked.
 *
 * Any thread. A NULL budget admits everything. */
#ifndef BASE_MEMORY_ADMIT_H
#define BASE_MEMORY_ADMIT_H

#include "base/memory_budget.h"

/* Each value is the percentage of the hard memory limit at which that kind of work is refused. */
enum memory_use {
    /* Starting a list or info request while many others run. Queued messages count as used memory. */
    MEMORY_FOR_WORK = 85,
    /* Streams, consumers, waiting pulls, stored MQTT filters and message IDs. Memory streams refuse messages
     * earlier, so that a new consumer can still drain a full stream. The check ignores the memory of messages
     * in outboxes and stream queues, because the server can drop them. */
    MEMORY_FOR_OBJECT = 88,
    /* A large API reply that is still growing, or would wait for the API loop. Queued messages count. */
    MEMORY_FOR_REPLY = 90,
    /* Connections and subscriptions. The check ignores the memory of outboxes and stream queues. */
    MEMORY_FOR_CLIENT = 93,
    /* Growth of an outbox or a stream's queue, by total memory use. net/memory_watch.h usually acts first. */
    MEMORY_FOR_BACKLOG = 95,
};

/* Returns whether the process may allocate about `bytes` more. `promised` is the memory that the caller's
 * work in progress may still allocate. */
bool memory_admits(struct memory_budget *, enum memory_use, int64_t bytes, int64_t promised);

/* `open` is the number of open connections. The first few are always admitted, so an operator can connect. */
static inline bool memory_admits_connection(struct memory_budget *b, int64_t open)
{
    enum { CONNECTION_BYTES = 16 << 10, FEW_CONNECTIONS = 32 };
    return memory_admits(b, MEMORY_FOR_CLIENT, CONNECTION_BYTES, 0) || open < FEW_CONNECTIONS;
}

#endif
