#include "server/monitor/metrics_dead_letters.h"

#include "base/arena.h"

#include <math.h>
#include <stdlib.h>

static void count_view(void *ctx, const struct js_dead_letter_view *)
{
    ((struct dead_letter_subjects *)ctx)->room++;
}

static void copy_view(void *ctx, const struct js_dead_letter_view *v)
{
    struct dead_letter_subjects *d = ctx;
    d->views[d->count++] = (struct js_dead_letter_view){.account = arena_copy(d->arena, v->account),
                                                        .stream = arena_copy(d->arena, v->stream),
                                                        .pattern = arena_copy(d->arena, v->pattern)};
}

static int compare_stream(const struct js_dead_letter_view *v, slice account, slice stream)
{
    const int order = slice_cmp(v->account, account);
    return order != 0 ? order : slice_cmp(v->stream, stream);
}

static int compare_views(const void *x, const void *y)
{
    const struct js_dead_letter_view *a = x, *b = y;
    const int order = compare_stream(a, b->account, b->stream);
    return order != 0 ? order : slice_cmp(a->pattern, b->pattern);
}

void metrics_dead_letters_find(struct dead_letter_subjects *d, const struct js_node *node)
{
    js_view_dead_letters(node, count_view, d);
    if (d->room == 0)
        return;
    d->arena = arena_new(0);
    d->views = arena_array(d->arena, d->room, sizeof *d->views);
    d->patterns = arena_array(d->arena, d->room, sizeof *d->patterns);
    if (d->views == NULL || d->patterns == NULL)
        return;
    js_view_dead_letters(node, copy_view, d);
    qsort(d->views, d->room, sizeof *d->views, compare_views);
    d->count = 0;
    for (size_t i = 0; i < d->room && !arena_failed(d->arena); i++) {
        if (d->count > 0 && compare_views(&d->views[d->count - 1], &d->views[i]) == 0)
            continue;
        d->patterns[d->count] = d->views[i].pattern;
        d->views[d->count++] = d->views[i];
    }
}

double metrics_dead_letters_count(const struct dead_letter_subjects *d, struct hosted_stream *h,
                                  const struct js_stream_figures *f)
{
    size_t first = 0, end = d->count;
    while (first < end) {
        const size_t middle = first + (end - first) / 2;
        if (compare_stream(&d->views[middle], f->account, f->name) < 0)
            first = middle + 1;
        else
            end = middle;
    }
    while (end < d->count && compare_stream(&d->views[end], f->account, f->name) == 0)
        end++;
    if (first == end || !f->has_state)
        return NAN;
    return (double)js_view_stream_count(
        h, (struct store_filter){.subjects = d->patterns + first, .count = end - first});
}

void metrics_dead_letters_forget(struct dead_letter_subjects *d)
{
    arena_free(d->arena);
}
