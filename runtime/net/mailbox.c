#include "net/mailbox.h"

#include "base/container_of.h"
#include "base/prefetch.h"

#include <stdalign.h>
#include <stdlib.h>

/* Entries are stored back to back in chunks. Each is preceded by its size. */
#define CHUNK_MIN 1024
#define CHUNK_MAX 65536
#define ALIGN     alignof(max_align_t)

enum { CACHE_LINE = 64, PREFETCH_BYTES = 256 }; /* A small message takes about that many bytes. */

struct mail_chunk {
    struct mail_chunk *next;
    size_t len, cap; /* The used and the allocated bytes of `data`. */
    alignas(max_align_t) uint8_t data[];
};

struct entry {
    alignas(max_align_t) size_t size; /* The entry's size including this header, rounded up to ALIGN. */
};

/* [owner] Runs the owner's callback. The mailbox is in no list or inbox now, so the next sender schedules it
 * again. */
static void run_owner_callback(struct mailbox *m)
{
    latch_take(&m->lock);
    m->scheduled = false;
    latch_release(&m->lock);
    if (m->gone != NULL)
        m->gone(m);
    else
        m->run(m);
}

static void run_task(struct net_task *task, struct net_loop *)
{
    run_owner_callback(CONTAINER_OF(task, struct mailbox, task));
}

void mailbox_init(struct mailbox *m, struct net_loop *owner, size_t max_count, size_t max_bytes,
                  void (*run)(struct mailbox *m))
{
    *m = (struct mailbox){
        .max_count = max_count, .max_bytes = max_bytes, .owner = owner, .run = run, .task = {.fn = run_task}};
}

/* ---- senders ---- */

static struct mail_chunk *chunk_with_room(struct mailbox *m, size_t size)
{
    struct mail_chunk *t = m->tail;
    if (t != NULL && t->cap - t->len >= size)
        return t;
    size_t cap = t == NULL ? CHUNK_MIN : t->cap < CHUNK_MAX ? 2 * t->cap : CHUNK_MAX;
    if (cap < size)
        cap = size;
    struct mail_chunk *c = malloc(sizeof *c + cap);
    if (c == NULL)
        return NULL;
    *c = (struct mail_chunk){.cap = cap};
    if (t == NULL)
        m->head = c;
    else
        t->next = c;
    return m->tail = c;
}

size_t mailbox_count(struct mailbox *m)
{
    latch_take(&m->lock);
    size_t count = m->count;
    latch_release(&m->lock);
    return count;
}

void *mailbox_more_room(struct mailbox *m, size_t size)
{
    size_t whole = (sizeof(struct entry) + size + ALIGN - 1) / ALIGN * ALIGN;
    bool fits = !m->closed && m->count < m->max_count && (m->bytes + whole <= m->max_bytes || m->count == 0);
    struct mail_chunk *c = fits ? chunk_with_room(m, whole) : NULL;
    if (c == NULL)
        return NULL;
    struct entry *e = (struct entry *)(void *)(c->data + c->len);
    e->size = whole;
    c->len += whole;
    m->count++;
    m->bytes += whole;
    return e + 1;
}

void *mailbox_room(struct mailbox *m, size_t size)
{
    latch_take(&m->lock);
    void *room = mailbox_more_room(m, size);
    if (room == NULL)
        latch_release(&m->lock);
    return room;
}

void mailbox_put(struct mailbox *m, struct touched *t)
{
    if (!m->scheduled) {
        m->scheduled = true;
        m->next = NULL;
        if (t->mail == NULL)
            t->mail = m;
        else
            t->last_mail->next = m;
        t->last_mail = m;
    }
    latch_release(&m->lock);
}

void mailbox_flush(struct touched *t, struct net_loop *self)
{
    struct mailbox *m = t->mail;
    t->mail = NULL;
    while (m != NULL) {
        struct mailbox *next = m->next;
        if (m->owner == self)
            run_owner_callback(m);
        else
            net_post(m->owner, &m->task);
        m = next;
    }
}

void mailbox_flush_foreign(struct touched *t, struct net_loop *self)
{
    struct mailbox **at = &t->mail;
    while (*at != NULL) {
        struct mailbox *m = *at;
        if (m->owner == self) {
            t->last_mail = m;
            at = &m->next;
        } else {
            *at = m->next;
            net_post(m->owner, &m->task);
        }
    }
}

/* ---- the owner ---- */

/* Subtracts the consumed entries from the counts, and moves the newly arrived chunks to `taken`. */
static void take_arrived_chunks(struct mailbox *m)
{
    latch_take(&m->lock);
    m->count -= m->done_count;
    m->bytes -= m->done_bytes;
    m->taken = m->head;
    m->head = m->tail = NULL;
    latch_release(&m->lock);
    m->at = m->done_count = m->done_bytes = 0;
}

void *mailbox_next(struct mailbox *m)
{
    while (m->taken != NULL && m->at == m->taken->len) {
        struct mail_chunk *done = m->taken;
        m->taken = done->next;
        m->at = 0;
        free(done);
    }
    if (m->taken == NULL)
        take_arrived_chunks(m);
    if (m->taken == NULL)
        return NULL;
    struct entry *e = (struct entry *)(void *)(m->taken->data + m->at);
    m->at += e->size;
    /* Another processor has written the entries, so each would begin with a cache miss. */
    size_t ahead = m->at + PREFETCH_BYTES;
    for (size_t at = ahead; at < ahead + PREFETCH_BYTES && at < m->taken->len; at += CACHE_LINE)
        prefetch(m->taken->data + at);
    m->done_count++;
    m->done_bytes += e->size;
    return e + 1;
}

const void *mailbox_peek(const struct mailbox *m, size_t skip)
{
    size_t at = m->at;
    for (const struct mail_chunk *c = m->taken; c != NULL; c = c->next, at = 0) {
        while (at < c->len) {
            const struct entry *e = (const struct entry *)(const void *)(c->data + at);
            if (skip-- == 0)
                return e + 1;
            at += e->size;
        }
    }
    return NULL;
}

void mailbox_again(struct mailbox *m)
{
    latch_take(&m->lock);
    bool post = !m->scheduled;
    m->scheduled = true;
    latch_release(&m->lock);
    if (post)
        net_post(m->owner, &m->task);
}

void mailbox_close(struct mailbox *m, void (*gone)(struct mailbox *m))
{
    latch_take(&m->lock);
    m->closed = true;
    latch_release(&m->lock);
    m->gone = gone;
    mailbox_again(m);
}
