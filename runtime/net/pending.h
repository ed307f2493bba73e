/* pending.h: the requests that wait for a reply, each under a key and with an optional timeout.
 *
 * A request embeds a `struct pending`, and its owner keeps a `struct table` of them. The owner allocates and
 * frees the requests, and bounds their number. A key that a peer can choose needs a table with a seed.
 *
 * Owner thread: one loop, which also runs the timeouts. */
#ifndef NET_PENDING_H
#define NET_PENDING_H

#include "base/table.h"
#include "net/loop.h"

/* Zeroed memory is a request that does not wait. As the first member of its struct, it needs no cast. */
struct pending {
    struct table_item item;
    struct net_timer timer;
};

/* Enters the request. The key must stay valid until pending_end. */
static inline void pending_begin(struct table *t, struct pending *p, slice key)
{
    table_put(t, &p->item, key);
}

/* Sets or moves the timeout. `on_timeout` gets `p` as its argument. */
static inline void pending_arm(struct pending *p, struct net_loop *l, int64_t at, void (*on_timeout)(void *))
{
    net_arm(l, &p->timer, at, on_timeout, p);
}

/* Returns the request that waits under this key, or NULL. */
static inline void *pending_find(const struct table *t, slice key)
{
    return table_get(t, key);
}

/* Returns one of the requests, or NULL if none waits. */
static inline void *pending_any(const struct table *t)
{
    return table_item_after(t, NULL);
}

/* Removes the request and cancels its timeout. */
static inline void pending_end(struct table *t, struct pending *p, struct net_loop *l)
{
    table_drop(t, &p->item);
    net_disarm(l, &p->timer);
}

#endif
