#include "jetstream/consumer/seq_queue.h"

#include "base/must.h"

#include <stdlib.h>

void seq_queue_free(struct seq_queue *q)
{
    free(q->ring);
    seqmap_free(&q->places);
    *q = (struct seq_queue){0};
}

static uint64_t *at(const struct seq_queue *q, uint64_t place)
{
    return &q->ring[place & (q->cap - 1)];
}

static bool slot_is_live(const struct seq_queue *q, uint64_t place)
{
    const struct seqmap_entry *e = seqmap_get(&q->places, *at(q, place));
    return e != NULL && e->a == place + 1;
}

/* Makes room for one more sequence. It compacts the ring if at least half of the slots are stale, and
 * otherwise doubles it. */
static void make_room(struct seq_queue *q)
{
    struct seq_queue fresh = {.cap = q->cap == 0 ? 16 : q->places.count > q->cap / 2 ? q->cap * 2 : q->cap};
    fresh.ring = must_malloc(fresh.cap * sizeof fresh.ring[0]);
    for (uint64_t place = q->front; place < q->back; place++) {
        if (slot_is_live(q, place)) {
            *at(&fresh, fresh.back++) = *at(q, place);
            seqmap_get(&q->places, *at(q, place))->a = fresh.back;
        }
    }
    free(q->ring);
    fresh.places = q->places;
    *q = fresh;
}

void seq_queue_push(struct seq_queue *q, uint64_t seq)
{
    if (seq_queue_has(q, seq))
        return;
    if (q->back - q->front == q->cap)
        make_room(q);
    struct seqmap_entry *e = seqmap_put(&q->places, seq);
    *at(q, q->back++) = seq;
    e->a = q->back;
}

static __attribute__((noinline)) uint64_t find_front(struct seq_queue *q)
{
    for (; q->front < q->back; q->front++) {
        if (slot_is_live(q, q->front))
            return *at(q, q->front);
    }
    seq_queue_free(q); /* The queue is empty, so its memory is freed. An idle consumer then holds none. */
    return 0;
}

uint64_t seq_queue_peek(struct seq_queue *q)
{
    return q->cap == 0 ? 0 : find_front(q);
}

void seq_queue_remove(struct seq_queue *q, uint64_t seq)
{
    seqmap_remove(&q->places, seq);
}

void seq_queue_remove_below(struct seq_queue *q, uint64_t seq)
{
    if (seq > 0)
        seqmap_remove_upto(&q->places, seq - 1);
}
