#include "net/write_queue.h"

void write_queue_push(struct write_queue *q, struct chunk *list)
{
    for (; list != NULL; list = list->next) {
        if (q->tail == NULL)
            q->head = list;
        else
            q->tail->next = list;
        q->tail = list;
    }
}

int write_queue_iov(const struct write_queue *q, struct iovec *iov, int max)
{
    int count = 0;
    size_t at = q->at;
    for (const struct chunk *k = q->head; k != NULL && count < max; k = k->next) {
        iov[count++] = (struct iovec){.iov_base = (void *)(uintptr_t)(k->ptr + at), .iov_len = k->len - at};
        at = 0;
    }
    return count;
}

void write_queue_consume(struct write_queue *q, size_t n)
{
    while (q->head != NULL) {
        struct chunk *first = q->head;
        size_t left = first->len - q->at;
        if (n < left) {
            q->at += n;
            return;
        }
        n -= left;
        q->head = first->next;
        q->at = 0;
        chunk_free(first);
    }
    q->tail = NULL;
}

void write_queue_free(struct write_queue *q)
{
    chunk_list_free(q->head);
    *q = (struct write_queue){.head = NULL};
}
