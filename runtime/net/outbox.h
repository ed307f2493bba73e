/* outbox.h: what waits to be written to one connection.
 *
 * Any thread may append, under the outbox's short lock (no I/O inside): a delivery is a verdict that the
 * publisher needs at once, and whoever was told of an event (PONG, +OK, 503) may rely on all its messages
 * lying in their outboxes. The loop that owns the connection takes the chunks out and writes them; of an
 * outbox that is `idle` another loop may do so instead (direct.h says how).
 *
 * Layout: a list of chunks. A chunk either has its bytes behind it (filled by outbox_put) or points into a
 * body, a counted buffer that many outboxes share. An empty outbox owns no memory.
 *
 * `pending` counts the bytes appended and not yet written. An append that lifts it over max_pending closes
 * the outbox with OUTBOX_TOO_MUCH: the connection is a slow consumer, nothing more is written to it.
 *
 * Whoever appends says where it runs by its `struct touched`: outboxes that got bytes are gathered there once
 * and handed to their owners at the end of the turn (net_touched_flush in loop.h). */
#ifndef NET_OUTBOX_H
#define NET_OUTBOX_H

#include "base/latch.h"
#include "base/memory_budget.h"

#include <midge/slice.h>

struct net_loop;

/* Shared, immutable once published. Freed by the last body_drop, on any thread. */
struct body {
    atomic_uint refs;
    size_t len;
    uint8_t bytes[];
};

struct body *body_new(size_t len); /* one reference; NULL when out of memory */
struct body *body_ref(struct body *b);
void body_drop(struct body *b); /* NULL is allowed */

struct chunk {
    struct chunk *next;
    struct body *body; /* NULL: the bytes stand in `data` */
    const uint8_t *ptr;
    uint32_t len, cap; /* cap is 0 when nothing can be appended: a body's, or one written in part */
    uint8_t data[];
};

enum outbox_state {
    OUTBOX_OPEN,
    OUTBOX_CLOSED,   /* by its owner */
    OUTBOX_TOO_MUCH, /* max_pending exceeded */
    OUTBOX_NO_MEMORY,
};

/* The first cache line has what every append writes, so that two loops that deliver to the same outbox pass
 * few lines to and fro: whoever allocates one puts it on a boundary of OUTBOX_ALIGN. */
#define OUTBOX_ALIGN 64

struct outbox {
    struct latch lock;
    uint8_t state;  /* enum outbox_state */
    bool scheduled; /* its owner will look at it */
    bool attention; /* set by who appends: the owner runs its handler's `attention` once */
    bool idle;      /* all that was taken out is written, and a loop may write without its owner */
    bool waits;     /* its owner takes what lies here when the pipe is writable again: wake it for no more */
    bool stalls;    /* pending is above 3/4 of max_pending, or a backlog while memory is short */
    uint8_t head_room; /* bytes left free in front of the first chunk: layer.h */
    void *counted;     /* of who delivers: has got all messages since ... */
    size_t pending;    /* bytes */
    struct chunk *tail;
    uint8_t *at;           /* where the last chunk goes on, if it has room; its own len is behind meanwhile */
    uint64_t msgs, bytes;  /* delivered messages and their sizes; counted by who delivers */
    int64_t last;          /* when the last of them came; monotonic ns, kept by who delivers */
    size_t max_pending;    /* bytes */
    uint64_t counted_from; /* ... `msgs` was this */
    int write_error;       /* of another loop's write: -errno, for the owner to report */
    struct chunk *head;
    struct net_loop *owner;
    struct outbox *next;          /* in the one list that holds it while `scheduled` */
    size_t ahead;                 /* bytes that another loop wrote of what waits now */
    struct memory_budget *memory; /* of its connection's env; or NULL */
    size_t charged;               /* the part of `pending` that this budget counts */
};

struct mailbox;

/* Outboxes and mailboxes touched by one thread in this turn. */
struct touched {
    struct outbox *head;
    struct mailbox *mail, *last_mail; /* mailbox.h; in the order of the first touch */
};

void outbox_init(struct outbox *o, struct net_loop *owner, size_t max_pending);
void outbox_free(struct outbox *o); /* drops what was not written */

static inline void outbox_lock(struct outbox *o)
{
    latch_take(&o->lock);
}
static inline void outbox_unlock(struct outbox *o)
{
    latch_release(&o->lock);
}

/* The following are called with the lock held. */

/* Hand it to its owner at the end of this thread's turn. */
static inline void outbox_touch(struct outbox *o, struct touched *t)
{
    if (o->scheduled)
        return;
    o->scheduled = true;
    o->next = t->head;
    t->head = o;
}

/* Private: outbox_room in a new chunk. */
uint8_t *outbox_grow(struct outbox *o, size_t n);

static inline bool outbox_is_nearly_full(const struct outbox *o)
{
    return o->pending > o->max_pending / 4 * 3;
}

/* Returns true if a sender that can retry should not append a message of n bytes now. The caller holds the
 * lock. */
static inline bool outbox_defers(const struct outbox *o, size_t n)
{
    enum { LARGE = 64 << 10 };
    return o->stalls || (n >= LARGE && memory_budget_defers_delivery(o->memory, (int64_t)n));
}

/* Private: counts n appended bytes against the limits. */
static inline void outbox_account(struct outbox *o, size_t n, struct touched *t)
{
    o->pending += n;
    if (outbox_is_nearly_full(o)) {
        o->stalls = true;
        if (o->pending > o->max_pending && o->state == OUTBOX_OPEN)
            o->state = OUTBOX_TOO_MUCH;
    }
    outbox_touch(o, t);
}

/* Room for n contiguous bytes to be filled at once and counted by outbox_put; NULL closes the outbox (out of
 * memory). n is at most OUTBOX_PUT_MAX. */
#define OUTBOX_PUT_MAX ((size_t)1 << 30)
static inline uint8_t *outbox_room(struct outbox *o, size_t n)
{
    const struct chunk *t = o->tail;
    return t != NULL && t->cap != 0 && (size_t)(t->data + t->cap - o->at) >= n ? o->at : outbox_grow(o, n);
}

/* The n bytes of the last outbox_room are filled. */
static inline void outbox_put(struct outbox *o, size_t n, struct touched *t)
{
    o->at += n;
    outbox_account(o, n, t);
}

/* Append bytes [at, at+len) of a body, taking a reference. */
bool outbox_put_body(struct outbox *o, struct body *b, const uint8_t *at, size_t len, struct touched *t);
/* All chunks, taken out; NULL: none. */
struct chunk *outbox_detach(struct outbox *o);
/* Takes the outbox of a closed connection out of the memory budget. */
void outbox_discharge(struct outbox *o);
/* Put chunks that were not written back before those that came meanwhile; not empty. */
void outbox_attach(struct outbox *o, struct chunk *list);
/* (Lock held; it was taken off a list.) True when its owner will look at it anyway, and it is in no list any
 * more. */
bool outbox_leave(struct outbox *o);

/* Lock, copy, unlock; false when it is closed. */
bool outbox_append(struct outbox *o, slice bytes, struct touched *t);

/* [owner] Take all chunks out (lock inside). */
struct chunk *outbox_take(struct outbox *o);
/* n bytes have been written (lock held). */
void outbox_count_written(struct outbox *o, size_t n);
/* [owner] The same, lock inside; `idle`: nothing that was taken out is left. */
void outbox_written(struct outbox *o, size_t n, bool idle);
void chunk_free(struct chunk *c);
void chunk_list_free(struct chunk *c);

static inline size_t chunk_list_bytes(const struct chunk *list)
{
    size_t n = 0;
    for (; list != NULL; list = list->next)
        n += list->len;
    return n;
}

#endif
