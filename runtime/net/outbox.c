#include "net/outbox.h"

#include "base/memory_admit.h"

#include <stdlib.h>

/* Chunks start small, so that a PONG does not cost 64 KiB, and double while bytes keep coming. Sizes include
 * the chunk's header, to fill malloc's own size classes. */
#define CHUNK_MIN   1024
#define CHUNK_MAX   65536
#define CHARGE_STEP ((size_t)16 << 10)
#define BACKLOG_MIN                                                                         \
    ((size_t)256 << 10) /* bytes that stall while memory is short; fewer do when it is full \
                         */

struct body *body_new(size_t len)
{
    struct body *b = malloc(sizeof *b + len);
    if (b == NULL)
        return NULL;
    atomic_init(&b->refs, 1);
    b->len = len;
    return b;
}

struct body *body_ref(struct body *b)
{
    atomic_fetch_add_explicit(&b->refs, 1, memory_order_relaxed);
    return b;
}

void body_drop(struct body *b)
{
    if (b != NULL && atomic_fetch_sub_explicit(&b->refs, 1, memory_order_acq_rel) == 1)
        free(b);
}

void outbox_init(struct outbox *o, struct net_loop *owner, size_t max_pending)
{
    *o = (struct outbox){.owner = owner, .max_pending = max_pending};
}

void chunk_free(struct chunk *c)
{
    body_drop(c->body);
    free(c);
}

void chunk_list_free(struct chunk *c)
{
    while (c != NULL) {
        struct chunk *next = c->next;
        chunk_free(c);
        c = next;
    }
}

void outbox_free(struct outbox *o)
{
    chunk_list_free(o->head);
    o->head = o->tail = NULL;
}

/* Brings the budget and `stalls` up to date with so many pending bytes. */
static void charge(struct outbox *o, size_t pending)
{
    size_t before = o->charged;
    o->charged = pending - pending % CHARGE_STEP;
    memory_budget_add(o->memory, MEMORY_OUTBOXES, (int64_t)o->charged - (int64_t)before);
    enum memory_pressure p = memory_budget_pressure_on(o->memory, MEMORY_OUTBOXES);
    if (p == MEMORY_EXHAUSTED && o->charged > before && o->charged >= BACKLOG_MIN &&
        o->state == OUTBOX_OPEN && !memory_admits(o->memory, MEMORY_FOR_BACKLOG, 0, 0)) {
        o->state = OUTBOX_TOO_MUCH;
        atomic_fetch_add(&o->memory->closed, 1);
    }
    o->stalls = outbox_is_nearly_full(o) || (p >= MEMORY_SHORT && o->charged >= BACKLOG_MIN) ||
                (p >= MEMORY_FULL && o->charged > 0);
}

void outbox_discharge(struct outbox *o)
{
    charge(o, 0);
    o->memory = NULL;
}

/* The last chunk's length is told by `at` until now. */
static void seal(struct outbox *o)
{
    if (o->tail != NULL && o->tail->cap != 0)
        o->tail->len = (uint32_t)(o->at - o->tail->ptr);
}

static void append_chunk(struct outbox *o, struct chunk *c)
{
    seal(o);
    c->next = NULL;
    if (o->tail == NULL)
        o->head = c;
    else
        o->tail->next = c;
    o->tail = c;
}

uint8_t *outbox_grow(struct outbox *o, size_t n)
{
    struct chunk *t = o->tail;
    size_t before = t == NULL ? o->head_room : 0;
    size_t size = t == NULL || t->cap == 0 ? CHUNK_MIN : 2 * (t->cap + sizeof *t);
    if (size > CHUNK_MAX)
        size = CHUNK_MAX;
    while (size < CHUNK_MAX && size < o->pending)
        size *= 2;
    if (size < before + n + sizeof *t)
        size = before + n + sizeof *t;
    struct chunk *c = malloc(size);
    if (c == NULL) {
        o->state = OUTBOX_NO_MEMORY;
        return NULL;
    }
    c->body = NULL;
    c->ptr = c->data + before;
    c->len = 0;
    c->cap = (uint32_t)(size - sizeof *c);
    append_chunk(o, c);
    if (o->memory != NULL)
        charge(o, o->pending + n);
    return o->at = c->data + before;
}

bool outbox_leave(struct outbox *o)
{
    if (!o->waits || o->attention || o->state != OUTBOX_OPEN)
        return false;
    o->scheduled = false;
    return true;
}

bool outbox_put_body(struct outbox *o, struct body *b, const uint8_t *at, size_t len, struct touched *t)
{
    struct chunk *c = malloc(sizeof *c);
    if (c == NULL) {
        o->state = OUTBOX_NO_MEMORY;
        outbox_touch(o, t);
        return false;
    }
    c->body = body_ref(b);
    c->ptr = at;
    c->len = (uint32_t)len;
    c->cap = 0;
    append_chunk(o, c);
    outbox_account(o, len, t);
    if (o->memory != NULL)
        charge(o, o->pending);
    return true;
}

bool outbox_append(struct outbox *o, slice bytes, struct touched *t)
{
    bool ok = bytes.len == 0;
    outbox_lock(o);
    if (o->state == OUTBOX_OPEN && !ok) {
        uint8_t *p = outbox_room(o, bytes.len);
        if (p != NULL) {
            memcpy(p, bytes.ptr, bytes.len);
            outbox_put(o, bytes.len, t);
            ok = true;
        } else {
            outbox_touch(o, t);
        }
    }
    outbox_unlock(o);
    return ok;
}

struct chunk *outbox_detach(struct outbox *o)
{
    struct chunk *c = o->head;
    seal(o);
    o->head = o->tail = NULL;
    return c;
}

void outbox_attach(struct outbox *o, struct chunk *list)
{
    struct chunk *last = list;
    while (last->next != NULL)
        last = last->next;
    last->next = o->head;
    if (o->head == NULL) {
        o->tail = last;
        o->at = last->data + (last->ptr - last->data) + last->len;
    }
    o->head = list;
}

struct chunk *outbox_take(struct outbox *o)
{
    outbox_lock(o);
    struct chunk *c = outbox_detach(o);
    outbox_unlock(o);
    return c;
}

void outbox_count_written(struct outbox *o, size_t n)
{
    o->pending -= n;
    if (o->memory != NULL)
        charge(o, o->pending);
    else if (!outbox_is_nearly_full(o))
        o->stalls = false;
}

void outbox_written(struct outbox *o, size_t n, bool idle)
{
    outbox_lock(o);
    outbox_count_written(o, n);
    o->idle = idle;
    outbox_unlock(o);
}
