/* seq_queue.h: stream sequences that wait in order, each at most once; any of them can leave early.
 *
 * A ring of sequences and a table of where each stands: who leaves early only leaves the table, and his place
 * in the ring is passed over. An operation costs one of the table. One owner. Zeroed memory is an
 * empty queue. */
#ifndef JETSTREAM_SEQ_QUEUE_H
#define JETSTREAM_SEQ_QUEUE_H

#include "store/consumer/seqmap.h"

struct seq_queue {
    uint64_t *ring;
    size_t cap;           /* 0 or a power of two */
    uint64_t front, back; /* places are numbered from the first one ever; ring[place % cap] */
    struct seqmap places; /* sequence -> a: 1 + its place */
};

void seq_queue_free(struct seq_queue *); /* leaves an empty queue */

static inline size_t seq_queue_count(const struct seq_queue *q)
{
    return q->places.count;
}
static inline bool seq_queue_has(const struct seq_queue *q, uint64_t seq)
{
    return seqmap_get(&q->places, seq) != NULL;
}
/* To the end; nothing happens when it is there already. false: out of memory. */
bool seq_queue_push(struct seq_queue *, uint64_t seq);
/* The first one, which stays; 0: the queue is empty. */
uint64_t seq_queue_peek(struct seq_queue *);
void seq_queue_remove(struct seq_queue *, uint64_t seq);
void seq_queue_remove_below(struct seq_queue *, uint64_t seq);

#endif
