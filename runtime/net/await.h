/* await.h: waiting for other loops without hanging when a disk stalls.
 *
 * A worker loop can sit in a system call for as long as its disk takes. A connection loop that needs a reply
 * from one asks here first, and learns either that the worker is running or that it is stalled. */
#ifndef NET_AWAIT_H
#define NET_AWAIT_H

#include "net/loop.h"

/* A worker loop counts as stalled when a turn with blocking calls has lasted this long. */
#define NET_STALL_NS INT64_C(2000000000)

/* [any] Returns whether the loop is a worker and is stalled now. */
bool net_loop_stalled(const struct net_loop *l);

/* `stalled` is true if at least one of the loops has not run the tasks that were posted to it earlier. */
typedef void (*net_await_fn)(void *ctx, bool stalled);

/* [here, online] Calls `done` once on `here`, after each of `count` consecutive loops has run the tasks that
 * were posted to it before, or is stalled. `done` may run before this returns. */
void net_await(struct net_loop *here, struct net_loop *first, unsigned count, net_await_fn done, void *ctx);

/* [here, online] Like net_await, for all loops of `here`'s group, which serves connections, and then twice
 * for its workers. The second round covers the tasks that the workers have posted to each other. */
void net_await_all(struct net_loop *here, net_await_fn done, void *ctx);

#endif
