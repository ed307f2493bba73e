#include "jetstream/stream/expansion.h"

#include <midge/subject.h>
#include <stdlib.h>

#define STEP_SUBJECTS 100000 /* that one step may look at; it takes at least one filter */
#define FEW_WILDCARDS 16

static uint64_t cost_of(slice filter, const struct store_state *st)
{
    return codec_subject_has_wildcard(filter) ? st->num_subjects + 1 : 1;
}

bool expansion_is_needed(struct store *store, struct store_filter f)
{
    struct store_state st;
    uint64_t wildcards = 0;
    store_state(store, &st);
    for (size_t i = 0; i < f.count; i++)
        wildcards += codec_subject_has_wildcard(f.subjects[i]);
    return wildcards > FEW_WILDCARDS && wildcards * st.num_subjects > STEP_SUBJECTS;
}

struct collecting {
    struct names *found;
    enum store_rc rc;
};

static bool collect(void *ctx, slice subject, const struct store_subject_state *state)
{
    struct collecting *c = ctx;
    (void)state;
    if (names_get(c->found, subject) != NULL)
        return true;
    if (c->found->count == EXPANSION_SUBJECTS_MAX) {
        c->rc = STORE_TOO_MANY;
        return false;
    }
    uint8_t *copy = malloc(subject.len + 1);
    if (copy != NULL &&
        names_put(c->found, slice_make(memcpy(copy, slice_ptr(subject), subject.len), subject.len), copy))
        return true;
    free(copy);
    c->rc = STORE_NO_MEMORY;
    return false;
}

static enum store_rc list_found(struct expansion *x, struct store_filter *literals)
{
    if (x->found.count == 0)
        return STORE_NOT_FOUND;
    if (x->subjects == NULL)
        x->subjects = calloc(x->found.count, sizeof *x->subjects);
    if (x->subjects == NULL)
        return STORE_NO_MEMORY;
    for (size_t i = 0; i < x->found.count; i++)
        x->subjects[i] = x->found.items[i].name;
    *literals = (struct store_filter){.subjects = x->subjects, .count = x->found.count};
    return STORE_OK;
}

enum store_rc expansion_step(struct expansion *x, struct store *store, struct store_filter f,
                             struct store_filter *literals)
{
    struct store_state st;
    store_state(store, &st);
    for (uint64_t cost = 0; x->next < f.count; x->next++) {
        struct collecting c = {.found = &x->found, .rc = STORE_OK};
        if (cost >= STEP_SUBJECTS)
            return STORE_MORE;
        enum store_rc rc = store_subjects(store, f.subjects[x->next], collect, &c);
        if (rc != STORE_OK || c.rc != STORE_OK)
            return rc != STORE_OK ? rc : c.rc;
        cost += cost_of(f.subjects[x->next], &st);
    }
    return list_found(x, literals);
}

void expansion_free(struct expansion *x)
{
    for (size_t i = 0; i < x->found.count; i++)
        free(x->found.items[i].value);
    free(x->found.items);
    free(x->subjects);
    *x = (struct expansion){0};
}
