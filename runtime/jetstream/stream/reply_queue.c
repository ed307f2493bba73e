#include "jetstream/stream/reply_queue.h"

#include <assert.h>
#include <stdalign.h>
#include <stdlib.h>

/* The header of a queued item. The bytes of its four slices follow it. Each header begins at a multiple of
 * ALIGN. */
struct stored {
    struct reply_item item; /* Only the lengths of its slices are valid. */
    size_t size;
};

#define ALIGN      alignof(max_align_t)
#define KEEP_BYTES 65536u /* An empty queue with a larger capacity frees its memory. */

static uint8_t *put_part(uint8_t *p, slice part)
{
    if (part.len > 0)
        memcpy(p, part.ptr, part.len);
    return p + part.len;
}

/* Makes room for `size` bytes after the last item. Returns false on allocation failure. */
static bool make_room(struct reply_queue *w, size_t size)
{
    if (w->cap - w->len >= size)
        return true;
    /* Compacts only if that frees at least as many bytes as it moves. */
    if (w->head > 0 && w->head >= w->len / 2) {
        memmove(w->ptr, w->ptr + w->head, w->len - w->head);
        w->len -= w->head;
        w->head = 0;
        if (w->cap - w->len >= size)
            return true;
    }
    size_t cap = w->cap * 2 > w->len + size ? w->cap * 2 : w->len + size + 4096;
    uint8_t *p = realloc(w->ptr, cap);
    if (p == NULL)
        return false;
    w->ptr = p;
    w->cap = cap;
    return true;
}

bool reply_queue_put(struct reply_queue *w, const struct reply_item *item)
{
    const struct stream_message *m = &item->message;
    size_t size = sizeof(struct stored) + m->subject.len + m->reply.len + m->hdr.len + m->data.len;
    size = (size + ALIGN - 1) / ALIGN * ALIGN;
    if (!make_room(w, size))
        return false;
    struct stored *s = (struct stored *)(void *)(w->ptr + w->len);
    s->item = *item;
    s->size = size;
    put_part(put_part(put_part(put_part((uint8_t *)(s + 1), m->subject), m->reply), m->hdr), m->data);
    w->len += size;
    return true;
}

bool reply_queue_first(const struct reply_queue *w, struct reply_item *item)
{
    if (w->head == w->len)
        return false;
    const struct stored *s = (const struct stored *)(const void *)(w->ptr + w->head);
    struct stream_message *m = &item->message;
    *item = s->item;
    m->subject.ptr = (const uint8_t *)(s + 1);
    m->reply.ptr = m->subject.ptr + m->subject.len;
    m->hdr.ptr = m->reply.ptr + m->reply.len;
    m->data.ptr = m->hdr.ptr + m->hdr.len;
    return true;
}

void reply_queue_drop_first(struct reply_queue *w)
{
    w->head += ((const struct stored *)(const void *)(w->ptr + w->head))->size;
    if (w->head < w->len)
        return;
    w->head = w->len = 0;
    if (w->cap > KEEP_BYTES)
        reply_queue_free(w);
}

void reply_queue_resolve(struct reply_queue *w, size_t since, uint64_t mark, enum store_rc rc)
{
    assert(since <= reply_queue_size(w));
    for (size_t at = w->head + since; at < w->len;) {
        struct stored *s = (struct stored *)(void *)(w->ptr + at);
        if (s->item.mark == REPLY_MARK_OPEN) {
            s->item.mark = mark;
            s->item.failed = rc != STORE_OK ? rc : s->item.failed;
        }
        at += s->size;
    }
}

void reply_queue_fail(struct reply_queue *w, struct store_progress p, enum store_rc rc)
{
    for (size_t at = w->head; at < w->len;) {
        struct stored *s = (struct stored *)(void *)(w->ptr + at);
        const bool is_kept = s->item.seq != 0 && s->item.seq <= p.kept_seq;
        if (((s->item.mark > p.durable && !is_kept) || s->item.needs_sync) && s->item.failed == STORE_OK)
            s->item.failed = rc;
        at += s->size;
    }
}

void reply_queue_free(struct reply_queue *w)
{
    free(w->ptr);
    *w = (struct reply_queue){0};
}
