#include "jetstream/node/core/held_queue.h"

#include "base/list.h"
#include "codec/bytes.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define KIB ((size_t)1 << 10)
#define MIB ((size_t)1 << 20)

static const struct bound {
    size_t count, bytes; /* The limits of the whole budget. */
    /* The limit of one queue, or 0 for none. An empty queue always accepts one request. */
    size_t queue_bytes;
} bounds[] = {
    [HELD_EARLY_PULLS] = {.count = SIZE_MAX, .bytes = 256 * KIB},
    [HELD_READS] = {.count = 100000, .bytes = SIZE_MAX, .queue_bytes = 64 * MIB},
    [HELD_FOR_ACCOUNTS] = {.count = SIZE_MAX, .bytes = 64 * MIB, .queue_bytes = 8 * MIB},
    [HELD_FOR_LEAD] = {.count = 10000, .bytes = 64 * MIB},
    [HELD_CONFLICTS] = {.count = SIZE_MAX, .bytes = 64 * MIB},
    [HELD_LATE] = {.count = SIZE_MAX, .bytes = 64 * MIB},
    [HELD_HANDOVER] = {.count = SIZE_MAX, .bytes = 96 * MIB},
};

static void append(struct held_queue *q, struct held_request *r)
{
    QUEUE_APPEND(q, r, next);
    q->bytes += r->size;
}

static struct held_request *take_first(struct held_queue *q)
{
    struct held_request *r = q->first;
    assert(r != NULL);
    q->first = r->next;
    q->bytes -= r->size;
    return r;
}

void held_free(struct held_request *r)
{
    r->budget->count--;
    r->budget->bytes -= r->size;
    free(r);
}

void *held_new(struct held_budget *budget, enum held_kind kind, size_t struct_size,
               const struct internal_msg *m)
{
    assert(struct_size >= sizeof(struct held_request));
    size_t size = struct_size + m->subject.len + m->shown.len + m->reply.len + m->hdr.len + m->data.len;
    bool fits = budget->count < bounds[kind].count && size <= bounds[kind].bytes - budget->bytes;
    struct held_request *r = fits ? malloc(size) : NULL;
    if (r == NULL)
        return NULL;
    uint8_t *to = (uint8_t *)memset(r, 0, struct_size) + struct_size;
    r->budget = budget;
    r->size = size;
    r->msg = (struct internal_msg){
        .tag = m->tag, .from = m->from, .client = m->client, .came = m->came, .number = m->number};
    r->msg.subject = bytes_keep(&to, m->subject);
    r->msg.shown = bytes_keep(&to, m->shown);
    r->msg.reply = bytes_keep(&to, m->reply);
    r->msg.hdr = bytes_keep(&to, m->hdr);
    r->msg.data = bytes_keep(&to, m->data);
    budget->count++;
    budget->bytes += size;
    return r;
}

void *held_add(struct held_queue *q, struct held_budget *budget, enum held_kind kind, size_t struct_size,
               const struct internal_msg *m)
{
    struct held_request *r = held_new(budget, kind, struct_size, m);
    size_t most = q->first == NULL ? 0 : bounds[kind].queue_bytes;
    if (r != NULL && most != 0 && q->bytes + r->size > most) {
        held_free(r);
        return NULL;
    }
    if (r != NULL)
        append(q, r);
    return r;
}

void held_drop_first(struct held_queue *q)
{
    held_free(take_first(q));
}

void held_release(struct held_queue *q, bool (*serve)(void *ctx, struct held_request *), void *ctx)
{
    struct held_queue offered = *q, kept = {0};
    *q = (struct held_queue){0};
    while (offered.first != NULL) {
        struct held_request *r = take_first(&offered);
        if (serve(ctx, r))
            held_free(r);
        else
            append(&kept, r);
    }
    while (q->first != NULL)
        append(&kept, take_first(q));
    *q = kept;
}

void held_drop_all(struct held_queue *q)
{
    while (q->first != NULL)
        held_drop_first(q);
}
