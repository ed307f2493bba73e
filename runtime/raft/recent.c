#include "raft/recent.h"

#include "raft/wire.h"

#include <stdlib.h>

void raft_recent_add(struct raft_recent *r, uint64_t index, const struct raft_append *ae, slice encoded,
                     struct body *buffer)
{
    size_t size = sizeof(struct recent_append) + ae->count * sizeof(struct raft_entry);
    struct recent_append *a = r->bytes >= RAFT_RECENT_BYTES ? NULL : malloc(size);
    if (a == NULL)
        return;
    *a = (struct recent_append){.index = index,
                                .term = ae->term,
                                .buffer = body_ref(buffer),
                                .size = size + buffer->len,
                                .count = ae->count};
    raft_wire_locate(ae, encoded, a->entries);
    *(r->first == NULL ? &r->first : &r->last->next) = a;
    r->last = a;
    r->bytes += a->size;
}

void raft_recent_free(struct recent_append *a)
{
    body_drop(a->buffer);
    free(a);
}

static struct recent_append *take_first(struct raft_recent *r)
{
    struct recent_append *a = r->first;
    r->first = a->next;
    r->bytes -= a->size;
    return a;
}

struct recent_append *raft_recent_take(struct raft_recent *r, uint64_t index)
{
    while (r->first != NULL && r->first->index < index)
        raft_recent_free(take_first(r));
    return r->first != NULL && r->first->index == index ? take_first(r) : NULL;
}

void raft_recent_clear(struct raft_recent *r)
{
    while (r->first != NULL)
        raft_recent_free(take_first(r));
}
