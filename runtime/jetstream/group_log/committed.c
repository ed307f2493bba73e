#include "jetstream/group_log/committed.h"

#include "net/outbox.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Appends an item with room for `count` entries and `bytes` further bytes. Returns NULL on allocation
 * failure. */
static struct committed *add(struct committed_queue *q, uint64_t index, size_t count, size_t bytes)
{
    struct committed *c = malloc(sizeof *c + count * sizeof c->entries[0] + bytes);
    if (c == NULL)
        return NULL;
    *c = (struct committed){.index = index, .count = count};
    *(q->first == NULL ? &q->first : &q->last->next) = c;
    q->last = c;
    return c;
}

static slice copy_to(void *to, slice from)
{
    return slice_make(memcpy(to, slice_ptr(from), from.len), from.len);
}

bool committed_add(struct committed_queue *q, uint64_t index, const struct raft_entry *entries, size_t count,
                   struct body *buffer)
{
    size_t bytes = 0;
    for (size_t i = 0; buffer == NULL && i < count; i++)
        bytes += entries[i].data.len;
    struct committed *c = add(q, index, count, bytes);
    if (c == NULL)
        return false;
    c->buffer = buffer != NULL ? body_ref(buffer) : NULL;
    uint8_t *at = (uint8_t *)&c->entries[count];
    for (size_t i = 0; i < count; i++) {
        c->entries[i] = entries[i];
        if (buffer == NULL) {
            c->entries[i].data = copy_to(at, entries[i].data);
            at += entries[i].data.len;
        }
    }
    return true;
}

bool committed_add_state(struct committed_queue *q, uint64_t index, slice state)
{
    struct committed *c = add(q, index, 0, state.len);
    if (c == NULL)
        return false;
    c->is_state = true;
    c->state = copy_to(c->entries, state);
    return true;
}

void committed_drop(struct committed_queue *q)
{
    struct committed *c = q->first;
    assert(c != NULL);
    q->first = c->next;
    if (q->first == NULL)
        q->last = NULL;
    body_drop(c->buffer);
    free(c);
}

void committed_free(struct committed_queue *q)
{
    while (q->first != NULL)
        committed_drop(q);
}
