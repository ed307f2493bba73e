#include "jetstream/group_log/committed.h"

#include "store/format/bytes.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define HEAD 5 /* type and length */

static struct committed *add(struct committed_queue *q, uint64_t index, size_t len)
{
    struct committed *c = malloc(sizeof *c + len);
    if (c == NULL)
        return NULL;
    *c = (struct committed){.index = index, .len = len};
    *(q->first == NULL ? &q->first : &q->last->next) = c;
    q->last = c;
    return c;
}

bool committed_add(struct committed_queue *q, uint64_t index, const struct raft_entry *entries, size_t count)
{
    size_t len = 0;
    for (size_t i = 0; i < count; i++)
        len += HEAD + entries[i].data.len;
    struct committed *c = add(q, index, len);
    if (c == NULL)
        return false;
    uint8_t *at = c->bytes;
    for (size_t i = 0; i < count; i++) {
        *at = entries[i].type;
        put_u32(at + 1, (uint32_t)entries[i].data.len);
        memcpy(at + HEAD, slice_ptr(entries[i].data), entries[i].data.len);
        at += HEAD + entries[i].data.len;
    }
    return true;
}

bool committed_add_state(struct committed_queue *q, uint64_t index, slice state)
{
    struct committed *c = add(q, index, state.len);
    if (c == NULL)
        return false;
    c->is_state = true;
    memcpy(c->bytes, slice_ptr(state), state.len);
    return true;
}

bool committed_entry_at(const struct committed *c, size_t *at, struct raft_entry *e)
{
    const uint8_t *p = c->bytes + *at;
    assert(!c->is_state && *at <= c->len);
    if (*at == c->len)
        return false;
    *e = (struct raft_entry){p[0], slice_make(p + HEAD, get_u32(p + 1))};
    *at += HEAD + e->data.len;
    return true;
}

bool committed_entry(const struct committed *c, struct raft_entry *e)
{
    size_t at = c->at;
    return committed_entry_at(c, &at, e);
}

void committed_advance(struct committed *c, const struct raft_entry *e)
{
    c->at += HEAD + e->data.len;
    assert(c->at <= c->len);
}

void committed_drop(struct committed_queue *q)
{
    struct committed *c = q->first;
    assert(c != NULL);
    q->first = c->next;
    if (q->first == NULL)
        q->last = NULL;
    free(c);
}

void committed_free(struct committed_queue *q)
{
    while (q->first != NULL)
        committed_drop(q);
}
