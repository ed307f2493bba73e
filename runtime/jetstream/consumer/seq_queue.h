/* seq_queue.h: a FIFO queue of distinct stream sequences, from which any sequence can be removed.
 *
 * The queue is a ring and a map from each sequence to its position. A removal changes only the map, and
 * the stale slot in the ring is skipped later. An operation costs about one map operation. One thread owns
 * the queue. Zeroed memory is an empty queue. */
#ifndef JETSTREAM_SEQ_QUEUE_H
#define JETSTREAM_SEQ_QUEUE_H

#include "store/consumer/seqmap.h"

struct seq_queue {
    uint64_t *ring;
    size_t cap;           /* 0 or a power of two */
    uint64_t front, back; /* positions, which only grow; the slot is ring[position % cap] */
    struct seqmap places; /* sequence -> a: 1 + its position */
};

/* Frees the memory and leaves an empty queue. */
void seq_queue_free(struct seq_queue *);

static inline size_t seq_queue_count(const struct seq_queue *q)
{
    return q->places.count;
}
static inline bool seq_queue_has(const struct seq_queue *q, uint64_t seq)
{
    return seqmap_get(&q->places, seq) != NULL;
}
void seq_queue_push(struct seq_queue *, uint64_t seq);
/* Returns the first sequence without removing it, or 0 if the queue is empty. */
uint64_t seq_queue_peek(struct seq_queue *);
/* Removes a sequence if it is queued. */
void seq_queue_remove(struct seq_queue *, uint64_t seq);
/* Removes all sequences that are less than `seq`. */
void seq_queue_remove_below(struct seq_queue *, uint64_t seq);

#endif
