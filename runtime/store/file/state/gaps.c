/* Remembers the gaps: ranges in which interrupted searches have found no match.
 *
 * A search that returns STORE_AGAIN is repeated with the same arguments. Were it to start over, it would
 * evict what was fetched for it and never finish. So the store remembers the range in which the filter has no
 * match. That stays true while messages are appended and removed, for every reader with that filter.
 *
 * A gap is a struct store_work: `stale` means unused since maintenance last looked, `found` is the time of
 * that look, and `tidies` means that its search has finished. A few finished ones are kept, for callers that
 * repeat a search because something after it had to wait. */
#include "store/file/state/state.h"

#define FINISHED_MAX 16
#define UNUSED_NS    INT64_C(30000000000)

static bool same_filter(struct store_filter a, struct store_filter b)
{
    size_t i = 0;
    while (a.count == b.count && i < a.count && slice_eq(a.subjects[i], b.subjects[i]))
        i++;
    return a.count == b.count && i == a.count;
}

struct store_work *gap_ahead(struct file_store *fs, struct store_filter f, uint64_t at, bool up)
{
    struct store_work *best = NULL;
    for (struct store_work *g = fs->gaps; g != NULL; g = g->next) {
        bool ahead = up ? g->last >= at : g->first <= at;
        bool nearer = best == NULL || (up ? g->first < best->first : g->last > best->last);
        if (ahead && nearer && same_filter(g->filter, f))
            best = g;
    }
    return best;
}

static void drop_gap(struct store_work **at)
{
    work_end(at, &(struct store_cursor){.work = *at});
}

static void drop_oldest_finished(struct file_store *fs)
{
    size_t finished = 0;
    for (struct store_work **at = &fs->gaps; *at != NULL;) {
        if ((*at)->tidies && ++finished > FINISHED_MAX)
            drop_gap(at);
        else
            at = &(*at)->next;
    }
}

bool gap_note(struct file_store *fs, struct store_filter f, struct store_work *g, uint64_t first,
              uint64_t last, bool finished)
{
    if (g == NULL) {
        drop_oldest_finished(fs);
        g = work_begin(&fs->gaps, f);
        if (g == NULL)
            return false;
        g->first = first;
    }
    g->first = first < g->first ? first : g->first;
    g->last = last > g->last ? last : g->last;
    g->stale = false;
    g->tidies = finished;
    return true;
}

void fs_forget_searches(struct file_store *fs)
{
    work_end_all(&fs->gaps);
}

void fs_age_searches(struct file_store *fs, int64_t now)
{
    for (struct store_work **at = &fs->gaps; *at != NULL;) {
        struct store_work *g = *at;
        if (!g->stale)
            g->found = (uint64_t)now;
        g->stale = true;
        if (now > (int64_t)g->found && (uint64_t)now - g->found > (uint64_t)UNUSED_NS)
            drop_gap(at);
        else
            at = &g->next;
    }
}
