#include "mqtt/queues/numbers.h"

#include "base/container_of.h"
#include "base/must.h"

#include <stdlib.h>

enum { PUBLISHERS_MAX = 1 << 20 };

struct publisher {
    struct table_link link; /* Must be the first member. Its hash is the whole key. */
    uint32_t last;
    bool is_active; /* The publisher has written since the last sweep. */
};

static bool keep_active(void *, struct table_link *link)
{
    struct publisher *p = CONTAINER_OF(link, struct publisher, link);
    bool keeps = p->is_active;
    p->is_active = false;
    if (!keeps)
        free(p);
    return keeps;
}

void queue_numbers_sweep(struct table *t)
{
    table_sweep(t, keep_active, NULL);
}

static uint64_t key_of(const struct table *t, const struct queue_order *o)
{
    return table_hash_u64(t, o->publisher ^ o->store);
}

enum queue_number queue_numbers_check(const struct table *t, const struct queue_order *o)
{
    const struct publisher *p = (const struct publisher *)table_first(t, key_of(t, o));
    if (p != NULL && p->last - o->number <= INT32_MAX)
        return QUEUE_NUMBER_REPEATED;
    return p != NULL && p->last + 1 == o->number ? QUEUE_NUMBER_NEXT : QUEUE_NUMBER_OTHER;
}

void queue_numbers_note(struct table *t, const struct queue_order *o)
{
    struct publisher *p = (struct publisher *)table_first(t, key_of(t, o));
    if (p == NULL) {
        if (t->count >= PUBLISHERS_MAX)
            return;
        p = must_malloc(sizeof *p);
        table_add(t, &p->link, key_of(t, o));
    }
    p->last = o->number;
    p->is_active = true;
}
