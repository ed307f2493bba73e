/* told.h: the interest that a peer was told, so that it hears of each change once, whoever tells it first:
 * the account's hook, or the walk over what was there when the peer came.
 *
 * A key is (account, subject, queue, origin); its number is the members of a queue group, or 1. Owner:
 * whoever holds the peer's lock. A struct of zeroes with a random seed is empty. */
#ifndef FABRIC_TOLD_H
#define FABRIC_TOLD_H

#include "base/table.h"

#include <midge/slice.h>

struct told {
    struct table table;
};

struct told_key {
    uint64_t account;
    slice subject, queue;
    slice origin; /* routes: the cluster of the leaf nodes that want it; else empty */
};

/* Set the number (0: forget the key). *before gets the one that it had. false without memory: nothing has
 * changed. */
bool told_set(struct told *t, const struct told_key *key, uint64_t now, uint64_t *before);
uint64_t told_get(const struct told *t, const struct told_key *key);
/* Forget all keys whose subjects are part of a pattern. */
void told_forget(struct told *t, slice pattern);
void told_free(struct told *t);

#endif
