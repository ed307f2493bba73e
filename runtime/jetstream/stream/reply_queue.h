/* reply_queue.h: a FIFO queue of replies that wait until the writes that they report are durable.
 *
 * Each item has a *mark*, a position in the store's writes (store_progress). The stream sends the first
 * item once the store's durable watermark has reached that mark. Items never overtake each other, so even
 * a reply that depends on no write waits for the earlier ones.
 *
 * One thread owns the queue. Zeroed memory is an empty queue. The queue has no limit of its own. */
#ifndef JETSTREAM_REPLY_QUEUE_H
#define JETSTREAM_REPLY_QUEUE_H

#include "jetstream/stream/stream.h"

enum reply_kind {
    REPLY_PUBACK,    /* a reply to a publisher; becomes an error if the write fails */
    REPLY_REPUBLISH, /* a republished message; dropped if the write fails */
    REPLY_GET,       /* a reply to a direct get; becomes status 500 if the write fails */
    REPLY_CALLBACK,  /* a call of `done` with `ctx` and `count` */
};

/* The mark of an item that depends on writes which are still to come. reply_queue_resolve replaces it. */
#define REPLY_MARK_OPEN UINT64_MAX

struct reply_item {
    enum reply_kind kind;
    uint64_t mark;   /* 0: the item depends on no write */
    bool needs_sync; /* The item waits for an fsync of its writes, even if the store has a sync interval. */
    struct stream_message message; /* for every kind except REPLY_CALLBACK */
    stream_done_fn done;
    void *ctx;
    uint64_t count;
    uint64_t seq;         /* the sequence of the stored message that a PubAck confirms, or 0 */
    enum store_rc failed; /* not STORE_OK: the write was rolled back */
};

struct reply_queue {
    uint8_t *ptr;
    /* The offset of the first item. */
    size_t head;
    size_t len; /* offset after the last item */
    size_t cap;
};

/* Appends a copy of the item and of its message. Returns false on allocation failure. */
bool reply_queue_put(struct reply_queue *, const struct reply_item *);
/* Reads the first item without removing it, or returns false if the queue is empty. The item's slices are
 * valid until the queue changes. */
bool reply_queue_first(const struct reply_queue *, struct reply_item *);
/* Removes the first item, which must exist. */
void reply_queue_drop_first(struct reply_queue *);
/* After a write error, sets that error in every item that is not durable yet or waits for an fsync. The store
 * keeps the messages up to store_progress.kept_seq, so their PubAcks fail only if they wait for an fsync. */
void reply_queue_fail(struct reply_queue *, struct store_progress, enum store_rc);
/* Returns the bytes that the items take. */
static inline size_t reply_queue_size(const struct reply_queue *w)
{
    return w->len - w->head;
}
/* Gives `mark`, and the error if there is one, to the open items that were added since the queue had the size
 * `since`. No item may have been removed meanwhile. */
void reply_queue_resolve(struct reply_queue *, size_t since, uint64_t mark, enum store_rc);
/* Frees the memory and leaves an empty queue. */
void reply_queue_free(struct reply_queue *);

#endif
