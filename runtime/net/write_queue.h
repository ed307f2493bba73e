/* write_queue.h: the chunks that were taken out of an outbox and wait to be written to a socket. One thread
 * uses a queue. */
#ifndef NET_WRITE_QUEUE_H
#define NET_WRITE_QUEUE_H

#include "net/outbox.h"
#include <sys/uio.h>

struct write_queue {
    struct chunk *head, *tail;
    size_t at; /* bytes of the first chunk that are written */
};

/* Appends a list of chunks. The queue then owns them. */
void write_queue_push(struct write_queue *q, struct chunk *list);
/* Fills `iov` with at most `max` buffers to write next, and returns their number. */
int write_queue_iov(const struct write_queue *q, struct iovec *iov, int max);
/* Removes `n` written bytes from the front, and frees the chunks that are then empty. */
void write_queue_consume(struct write_queue *q, size_t n);
void write_queue_free(struct write_queue *q);

#endif
