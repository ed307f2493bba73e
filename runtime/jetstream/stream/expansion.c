#include "jetstream/stream/expansion.h"

#include "base/must.h"

#include <stdlib.h>

#define AT_ONCE_MAX 50000 /* subjects that one store call may look at */

bool expansion_is_needed(struct store *store, struct store_filter f)
{
    return store_list_cost(store, f) > AT_ONCE_MAX + f.count;
}

struct collecting {
    struct names *found;
    uint64_t up_to;
    enum store_rc rc;
};

static bool collect(void *ctx, slice subject, struct subject_entry *entry)
{
    struct collecting *c = ctx;
    if (entry->first > c->up_to || names_get(c->found, subject) != NULL)
        return true;
    if (c->found->count == EXPANSION_SUBJECTS_MAX) {
        c->rc = STORE_TOO_MANY;
        return false;
    }
    uint8_t *copy = must_malloc(subject.len + 1);
    names_put(c->found, slice_make(memcpy(copy, slice_ptr(subject), subject.len), subject.len), copy);
    return true;
}

static enum store_rc list_found(struct expansion *x, struct store_filter *literals)
{
    if (x->found.count == 0)
        return STORE_NOT_FOUND;
    if (x->subjects == NULL)
        x->subjects = must_calloc(x->found.count, sizeof *x->subjects);
    for (size_t i = 0; i < x->found.count; i++)
        x->subjects[i] = x->found.items[i].name;
    *literals = (struct store_filter){.subjects = x->subjects, .count = x->found.count};
    return STORE_OK;
}

enum store_rc expansion_step(struct expansion *x, struct store *store, struct store_filter f, uint64_t up_to,
                             size_t budget, struct store_filter *literals)
{
    x->begun = true;
    x->walk.limit = UINT64_MAX;
    for (; x->next < f.count; x->next++, x->walk.at.len = 0) {
        struct collecting c = {.found = &x->found, .up_to = up_to, .rc = STORE_OK};
        if (budget == 0)
            return STORE_MORE;
        enum store_rc rc = store_list_subjects(store, f.subjects[x->next], &x->walk, &budget, collect, &c);
        if (rc != STORE_OK || c.rc != STORE_OK)
            return c.rc != STORE_OK ? c.rc : rc;
    }
    return list_found(x, literals);
}

void expansion_free(struct expansion *x)
{
    for (size_t i = 0; i < x->found.count; i++)
        free(x->found.items[i].value);
    free(x->found.items);
    free(x->subjects);
    buf_free(&x->walk.at);
    *x = (struct expansion){0};
}
