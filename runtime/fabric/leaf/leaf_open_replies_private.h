/* leaf_open_replies_private.h: the reply subjects of requests and deliveries that have crossed a leaf
 * connection in one direction. Replies on them pass despite its permissions. Private to this directory.
 *
 * An entry is one exact subject. It may be used many times, because a service can stream its responses and a
 * client can report progress before it acks. The least recently used entry is dropped first. The caller
 * provides the locking; `now` is monotonic time in ns. See docs/internals/prefixes.md. */
#ifndef FABRIC_LEAF_OPEN_REPLIES_PRIVATE_H
#define FABRIC_LEAF_OPEN_REPLIES_PRIVATE_H

#include "base/duration.h"
#include "base/table.h"

enum {
    LEAF_OPEN_REPLIES_BYTES = 8 << 20, /* the entries of one direction never take more memory */
    LEAF_OPEN_REPLIES_IDLE_BYTES =
        64 << 10, /* Above this size, entries that were unused for LEAF_OPEN_REPLIES_IDLE_NS are dropped. */
};
#define LEAF_OPEN_REPLIES_IDLE_NS (600 * NS_PER_SECOND)

/* Starts as {.table.seed = random}. */
struct leaf_open_replies {
    struct table table;
    struct leaf_open_reply *oldest, *newest; /* a list in the order of last use */
    size_t bytes;
};

/* Allows messages on `subject`, which is copied. */
void leaf_open_replies_add(struct leaf_open_replies *g, slice subject, int64_t now);
/* Returns whether `subject` is allowed, and makes it the most recently used entry. */
bool leaf_open_replies_find_and_touch(struct leaf_open_replies *g, slice subject, int64_t now);
void leaf_open_replies_free(struct leaf_open_replies *g);

#endif
