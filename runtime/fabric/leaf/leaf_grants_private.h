/* leaf_grants_private.h: the reply subjects that requests and deliveries have opened in one direction of a
 * leaf connection, although its permissions do not allow them. Private to this directory.
 *
 * A grant is one exact subject. It may be used many times, because a service can stream its responses and
 * a worker can report progress before it acks. The least recently used grant is dropped first. The caller
 * provides the locking; `now` is monotonic time in ns. See docs/internals/prefixes.md. */
#ifndef FABRIC_LEAF_GRANTS_PRIVATE_H
#define FABRIC_LEAF_GRANTS_PRIVATE_H

#include "base/duration.h"
#include "base/table.h"

enum {
    LEAF_GRANTS_BYTES = 8 << 20,       /* the grants of one direction never take more memory */
    LEAF_GRANTS_IDLE_BYTES = 64 << 10, /* above this, grants are dropped after LEAF_GRANTS_IDLE_NS */
};
#define LEAF_GRANTS_IDLE_NS (600 * NS_PER_SECOND)

/* Starts as {.table.seed = random}. */
struct leaf_grants {
    struct table table;
    struct leaf_grant *oldest, *newest; /* a list in the order of last use */
    size_t bytes;
};

/* Grants `subject`, which is copied. On allocation failure nothing is granted. */
void leaf_grants_add(struct leaf_grants *g, slice subject, int64_t now);
/* Returns whether `subject` is granted, and marks it as used. */
bool leaf_grants_use(struct leaf_grants *g, slice subject, int64_t now);
void leaf_grants_free(struct leaf_grants *g);

#endif
