/* walk.h: iterates over all connections of a loop, a few in each turn.
 *
 * A walk visits once each connection that stays open during the whole walk. It skips connections that close
 * before it reaches them, and those that open after it began. Owner thread: the loop. Many walks may be under
 * way. */
#ifndef NET_WALK_H
#define NET_WALK_H

#include "net/loop.h"

struct net_walk {
    struct net_conn *at;   /* The connection to visit next, or NULL. */
    struct net_walk *next; /* The link in the loop's list of walks. */
};

void net_walk_begin(struct net_loop *l, struct net_walk *w);
/* Returns the next connection, or NULL at the end. The connection may be closed before the next call. */
struct net_conn *net_walk_next(struct net_walk *w);
void net_walk_end(struct net_loop *l, struct net_walk *w);

/* For conn.c: moves all walks past `c`, which is about to leave the loop's list. */
void net_walk_pass(struct net_loop *l, const struct net_conn *c);

#endif
