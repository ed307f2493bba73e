/* adverts.h: records the interest that has been advertised to one peer. Both the account's interest hook and
 * the initial walk over existing subscriptions consult it, so the peer receives each change once.
 *
 * A key is (account, subject, queue, origin). Its value is the number of members of a queue group, or 1
 * for plain interest. The caller must hold the peer's lock. A zeroed struct with a random table.seed is
 * empty. */
#ifndef FABRIC_ADVERTS_H
#define FABRIC_ADVERTS_H

#include "base/table.h"

#include <midge/slice.h>

struct adverts {
    struct table table;
};

struct adverts_key {
    uint64_t account;
    slice subject, queue;
    slice origin; /* routes: the cluster of the leaf nodes with this interest; otherwise empty */
};

/* Sets the value of the key, which is copied; 0 removes it. `*before` gets the previous value, or 0. */
void adverts_set(struct adverts *t, const struct adverts_key *key, uint64_t now, uint64_t *before);
/* Returns the key's value, or 0 if it is absent. */
uint64_t adverts_get(const struct adverts *t, const struct adverts_key *key);
/* Prefetches the entries of plain interest in these subjects, at most SUBLIST_PREFETCH_MAX of them. */
void adverts_prefetch(const struct adverts *t, uint64_t account, const slice *subjects, size_t count);
/* Calls `fn` for the next keys, at least `count` of them unless the table ends, and about ten times as many
 * at most. `*cursor` starts at 0. Returns false after the last key. The table may change between calls, but
 * not in `fn`: a key that stays in it is visited exactly once. */
bool adverts_walk(struct adverts *t, uint64_t *cursor, size_t count,
                  void (*fn)(void *ctx, const struct adverts_key *key, uint64_t value), void *ctx);
/* Removes every key whose subject is a subset of `pattern`. */
void adverts_forget(struct adverts *t, slice pattern);
/* Frees all entries, but not `t` itself. */
void adverts_free(struct adverts *t);

#endif
