#include "store/work.h"

#include "store/subject_index.h"

#include <stdlib.h>

/* With the filter's copy in one block. */
struct store_work *work_begin(struct store_work **list, struct store_filter f)
{
    size_t bytes = 0;
    for (size_t i = 0; i < f.count; i++)
        bytes += f.subjects[i].len;
    struct store_work *w = malloc(sizeof *w + f.count * sizeof(slice) + bytes);
    if (w == NULL)
        return NULL;
    slice *subjects = (slice *)(w + 1);
    uint8_t *p = (uint8_t *)(subjects + f.count);
    for (size_t i = 0; i < f.count; i++) {
        size_t len = f.subjects[i].len;
        if (len > 0)
            memcpy(p, f.subjects[i].ptr, len);
        subjects[i] = slice_make(p, len);
        p += len;
    }
    *w = (struct store_work){.next = *list, .filter = {.subjects = subjects, .count = f.count}};
    *list = w;
    return w;
}

void work_end(struct store_work **list, struct store_cursor *c)
{
    if (c->work == NULL)
        return;
    while (*list != c->work)
        list = &(*list)->next;
    *list = c->work->next;
    subject_index_free(c->work->subjects);
    free(c->work);
    c->work = NULL;
}

void work_end_all(struct store_work **list)
{
    while (*list != NULL) {
        struct store_work *w = *list;
        *list = w->next;
        subject_index_free(w->subjects);
        free(w);
    }
}

static bool takes(const struct store_work *w, slice subject)
{
    return store_filter_matches(w->filter, subject);
}

void work_came(struct store_work *list, slice subject)
{
    for (struct store_work *w = list; w != NULL; w = w->next) {
        if (w->counts && !w->leave_out && takes(w, subject))
            w->found++;
    }
}

void work_gone(struct store_work *list, slice subject, uint64_t seq)
{
    for (struct store_work *w = list; w != NULL; w = w->next) {
        bool counted = (seq >= w->first && seq < w->at) || (seq > w->last && !w->leave_out);
        if (w->counts && counted && takes(w, subject))
            w->found--;
    }
}

void work_reset(struct store_work *list, uint64_t last)
{
    for (struct store_work *w = list; w != NULL; w = w->next) {
        w->stale = true;
        w->last = w->last < last ? w->last : last;
    }
}
