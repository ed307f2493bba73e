#include "store/work.h"

#include "base/turn_work.h"

#include <stdlib.h>

enum { VISITS_MAX = 4096 }; /* subjects that a step may visit whatever its budget */

/* The operation and its copy of the filter share one allocation. */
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
    TURN_EXEMPT(); /* A purge that is abandoned frees the rest of its index at once. */
    if (c->work == NULL)
        return;
    while (*list != c->work)
        list = &(*list)->next;
    *list = c->work->next;
    subject_index_free(c->work->subjects);
    buf_free(&c->work->walk.at);
    free(c->work);
    c->work = NULL;
}

void work_end_all(struct store_work **list)
{
    while (*list != NULL)
        work_end(list, &(struct store_cursor){.work = *list});
}

static bool filter_matches(const struct store_work *w, slice subject)
{
    return store_filter_matches(w->filter, subject);
}

/* ---- plans ---- */

static bool add_to_total(void *ctx, slice subject, struct subject_entry *e)
{
    struct store_work *w = ctx;
    w->total += w->filter.count == 1 || filter_matches(w, subject) ? e->msgs : 0;
    return true;
}

enum store_rc work_sum(struct store_work **list, struct subject_index *index, struct store_filter f,
                       uint64_t last, size_t budget, struct store_cursor *c)
{
    if (c->work != NULL && c->work->stale)
        work_end(list, c);
    if (c->work == NULL) {
        if (index == NULL || budget == STORE_AT_ONCE ||
            subject_index_totals_are_quick(index, f.subjects, f.count, VISITS_MAX))
            return STORE_OK;
        if (!work_plan_count(list, f, 0, last, false, c))
            return STORE_NO_MEMORY;
        c->work->sum = SUM_RUNNING;
        c->work->walk.limit = UINT64_MAX;
    }
    struct store_work *w = c->work;
    if (subject_index_walk(index, f.count == 1 ? f.subjects[0] : SLICE_EMPTY, &w->walk, &budget, add_to_total,
                           w))
        w->sum = SUM_KNOWN;
    if (!w->walk.at.failed)
        return w->sum == SUM_KNOWN ? STORE_OK : STORE_MORE;
    work_end(list, c);
    return STORE_NO_MEMORY;
}

uint64_t work_total(const struct store_work *w, struct subject_index *index, struct store_filter f)
{
    uint64_t msgs = 0, subjects;
    if (w != NULL && w->sum == SUM_KNOWN)
        return w->total;
    if (index != NULL)
        subject_index_totals(index, f.subjects, f.count, &msgs, &subjects);
    return msgs;
}

bool work_prefers_walk(struct subject_index *index, struct store_filter f, uint64_t messages)
{
    enum { VISITS_A_MESSAGE = 4 };
    bool quick = subject_index_totals_are_quick(index, f.subjects, f.count, VISITS_MAX);
    return messages * VISITS_A_MESSAGE < subject_index_cost(index, f.subjects, f.count, quick);
}

bool work_may_visit(struct subject_index *index, struct store_filter f, size_t budget)
{
    return subject_index_count(index) <= VISITS_MAX ||
           subject_index_cost(index, f.subjects, f.count, false) - f.count <=
               (budget > VISITS_MAX ? budget : VISITS_MAX);
}

bool work_plan_count(struct store_work **list, struct store_filter f, uint64_t first, uint64_t last,
                     bool leave_out, struct store_cursor *c)
{
    if (c->work == NULL && (c->work = work_begin(list, f)) == NULL)
        return false;
    struct store_work *w = c->work;
    w->counts = true;
    w->filter.index = f.index;
    w->first = w->at = first;
    w->last = last;
    w->leave_out = leave_out;
    w->found = 0;
    return true;
}

enum store_rc work_plan_purge(struct store_work **list, struct store_filter f, uint64_t total, uint64_t keep,
                              uint64_t below, uint64_t last, struct store_cursor *c)
{
    if (c->work != NULL) { /* Messages that were stored during the sum are not purged. */
        total -= c->work->found;
        last = c->work->last;
        work_end(list, c);
    }
    if (total <= keep)
        return STORE_EOF;
    if ((c->work = work_begin(list, f)) == NULL)
        return STORE_NO_MEMORY;
    c->work->left = total - keep;
    c->work->last = below > 0 && below - 1 < last ? below - 1 : last;
    return STORE_OK;
}

/* ---- changes between the steps ---- */

static bool is_in_total(const struct store_work *w, slice subject)
{
    return w->sum != SUM_NONE && (w->sum == SUM_KNOWN || slice_cmp(subject, buf_view(&w->walk.at)) < 0) &&
           filter_matches(w, subject);
}

void work_on_stored(struct store_work *list, slice subject)
{
    for (struct store_work *w = list; w != NULL; w = w->next) {
        if (w->counts && !w->leave_out && filter_matches(w, subject))
            w->found++;
        w->total += is_in_total(w, subject);
    }
}

void work_on_removed(struct store_work *list, slice subject, uint64_t seq)
{
    for (struct store_work *w = list; w != NULL; w = w->next) {
        bool counted = (seq >= w->first && seq < w->at) || (seq > w->last && !w->leave_out);
        if (w->counts && counted && filter_matches(w, subject))
            w->found--;
        w->total -= is_in_total(w, subject);
    }
}

void work_reset(struct store_work *list, uint64_t last)
{
    for (struct store_work *w = list; w != NULL; w = w->next) {
        w->stale = true;
        w->last = w->last < last ? w->last : last;
    }
}
