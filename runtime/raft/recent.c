#include "raft/recent.h"

#include <stdlib.h>

void raft_recent_add(struct raft_recent *r, uint64_t index, const struct raft_append *ae)
{
    size_t size = sizeof(struct recent_append) + ae->count * sizeof(struct raft_entry);
    for (size_t i = 0; i < ae->count; i++)
        size += ae->entries[i].data.len;
    struct recent_append *a = size > RAFT_RECENT_BYTES - r->bytes ? NULL : malloc(size);
    if (a == NULL)
        return;
    *a = (struct recent_append){.index = index, .term = ae->term, .size = size, .count = ae->count};
    uint8_t *at = (uint8_t *)&a->entries[ae->count];
    for (size_t i = 0; i < ae->count; i++) {
        slice data = ae->entries[i].data;
        memcpy(at, slice_ptr(data), data.len);
        a->entries[i] = (struct raft_entry){ae->entries[i].type, slice_make(at, data.len)};
        at += data.len;
    }
    *(r->first == NULL ? &r->first : &r->last->next) = a;
    r->last = a;
    r->bytes += size;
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
        free(take_first(r));
    return r->first != NULL && r->first->index == index ? take_first(r) : NULL;
}

void raft_recent_clear(struct raft_recent *r)
{
    while (r->first != NULL)
        free(take_first(r));
}
