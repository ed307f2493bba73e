/* key_index.h: the pending messages of a consumer that orders by key, grouped by their keys.
 *
 * A message is *out* (delivered, but unfinished) or *waiting*. A key is *ready* when it has a waiting message
 * and fewer than `limit` out, and *blocked* when it has a waiting message and is not ready. Keys are 64-bit
 * hashes. A key exists while it has a message, so memory follows the number of pending messages: about 50
 * bytes for each, and 80 for each key. Every operation takes logarithmic time.
 *
 * One owner thread. Zeroed memory with a `limit` is an empty index. */
#ifndef JETSTREAM_KEY_INDEX_H
#define JETSTREAM_KEY_INDEX_H

#include "base/heap.h"
#include "base/table.h"
#include "store/consumer/seqmap.h"

HEAP_STRUCT(ready_keys, struct key *);

struct key_index {
    uint32_t limit;
    size_t blocked; /* The number of blocked keys. */
    struct table keys;
    struct ready_keys ready; /* The ready keys, ordered by the sequence of their first waiting message. */
    struct seqmap messages;  /* sequence -> a: its key, b: whether it stops the key */
    struct seqmap waiting;   /* sequence -> a, b: the waiting messages of its key before and after it, or 0 */
};

void key_index_free(struct key_index *);

static inline size_t key_index_count(const struct key_index *x)
{
    return x->keys.count;
}
/* Returns whether a new message of this key may go out at once. */
bool key_index_is_free(const struct key_index *, uint64_t key);
/* Returns the lowest waiting message that may go out, or 0. */
uint64_t key_index_first_ready(const struct key_index *);

/* If the message is out and its key is blocked, returns the first message that waits for it; otherwise 0. */
uint64_t key_index_blocked_by(const struct key_index *, uint64_t seq);

/* Adds a message as waiting or as out. A waiting one must come after the key's other waiting messages. */
void key_index_add(struct key_index *, uint64_t key, uint64_t seq, bool waits);
/* Changes a message from waiting to out. It must be the first waiting message of its key. */
void key_index_deliver(struct key_index *, uint64_t seq);
/* Keeps the key of a message from being ready until that message is removed. Ignores an unknown one. */
void key_index_stop(struct key_index *, uint64_t seq);
/* Removes a message that is out or waiting. An unknown sequence is ignored. */
void key_index_remove(struct key_index *, uint64_t seq);

#endif
