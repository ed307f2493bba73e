/* leaf_hooks.h: leaf node functions for fabric.c. leaf_nodes.h has the terms and thread rules. */
#ifndef FABRIC_LEAF_HOOKS_H
#define FABRIC_LEAF_HOOKS_H

#include "fabric/leaf/leaf_nodes.h"
#include "fabric/route/route.h"

/* Returns an account's empty leaf node state. The caller frees it with leaf_account_free. */
struct leaf_account *leaf_account_new(struct env *env);
void leaf_account_free(struct leaf_account *a);
/* [under the sublist's lock] Calls `fn` for each leaf cluster ("_": no cluster) with this interest, with
 * its number of queue members, or 1. A cluster may be reported twice. */
void leaf_each_origin(struct leaf_account *a, slice subject, slice queue,
                      void (*fn)(void *ctx, slice origin, slice subject, slice queue, uint64_t number),
                      void *ctx);
/* The sublists' hooks for local and remote subscriptions. They advertise changes to the leaf nodes. */
void leaf_interest_changed(struct account_link *at, struct epoch_reader *caller, slice subject, slice queue,
                           uint64_t local);
void leaf_remote_changed(void *account_link, struct epoch_reader *caller, const struct sub *sub, bool came,
                         uint64_t local);

/* [the loop of `from`] Handles a note of a route or gateway, if it is about a leaf node. */
void leaf_on_note(struct fabric *, struct link *from, slice verb, slice words);

/* [any] Returns the URL that this server advertises to leaf nodes, or "". It lives as long as `n`. */
const char *leaf_nodes_own_url(const struct leaf_nodes *n);

#endif
