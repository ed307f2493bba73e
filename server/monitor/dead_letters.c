#include "server/monitor/dead_letters.h"

#include "base/arena.h"
#include "base/must.h"
#include "jetstream/consumer/dead_copy.h"
#include "server/monitor/put.h"

#include <math.h>
#include <stdlib.h>

enum {
    /* In a larger stream, reading the message headers would stall its loop and fill its cache. */
    READ_MESSAGES_MAX = 16384,
    READ_BYTES_MAX = 16 << 20,
    /* If more consumers than this send dead letters to a large stream, they are not counted by subject. Each
     * consumer then gets the stream's total number of messages as an upper bound. */
    COUNTS_MAX = 64,
    BATCH = 64,
};

static void count_dead_letter_destination(void *ctx, const struct js_dead_letter_view *)
{
    ((struct dead_letter_subjects *)ctx)->room++;
}

static void copy_dead_letter_destination(void *ctx, const struct js_dead_letter_view *v)
{
    struct dead_letter_subjects *d = ctx;
    d->views[d->count++] = (struct js_dead_letter_view){.account = arena_copy(d->arena, v->account),
                                                        .stream = arena_copy(d->arena, v->stream),
                                                        .pattern = arena_copy(d->arena, v->pattern),
                                                        .origin = arena_copy(d->arena, v->origin),
                                                        .consumer = arena_copy(d->arena, v->consumer),
                                                        .streams = v->streams};
}

static int compare_account_and_stream(const struct js_dead_letter_view *v, slice account, slice stream)
{
    const int order = slice_cmp(v->account, account);
    return order != 0 ? order : slice_cmp(v->stream, stream);
}

static int compare_by_subject(const void *x, const void *y)
{
    const struct js_dead_letter_view *a = x, *b = y;
    const int order = compare_account_and_stream(a, b->account, b->stream);
    return order != 0 ? order : slice_cmp(a->pattern, b->pattern);
}

static int compare_by_consumer(const void *x, const void *y)
{
    const struct js_dead_letter_view *a = x, *b = y;
    int order = compare_account_and_stream(a, b->account, b->stream);
    order = order != 0 ? order : slice_cmp(a->origin, b->origin);
    return order != 0 ? order : slice_cmp(a->consumer, b->consumer);
}

void dead_letter_subjects_find(struct dead_letter_subjects *d, const struct js_node *node, bool by_consumer)
{
    int (*const compare_views)(const void *, const void *) =
        by_consumer ? compare_by_consumer : compare_by_subject;
    js_view_each_dead_letter_stream(node, count_dead_letter_destination, d);
    if (d->room == 0)
        return;
    d->arena = arena_new(0);
    d->views = arena_array(d->arena, d->room, sizeof *d->views);
    d->patterns = arena_array(d->arena, d->room, sizeof *d->patterns);
    if (d->views == NULL || d->patterns == NULL)
        return;
    js_view_each_dead_letter_stream(node, copy_dead_letter_destination, d);
    qsort(d->views, d->room, sizeof *d->views, compare_views);
    d->count = 0;
    for (size_t i = 0; i < d->room && !arena_failed(d->arena); i++) {
        if (d->count > 0 && compare_views(&d->views[d->count - 1], &d->views[i]) == 0)
            continue;
        d->patterns[d->count] = d->views[i].pattern;
        d->views[d->count++] = d->views[i];
    }
}

/* Returns the part of `d` that belongs to the stream. The result owns nothing. */
static struct dead_letter_subjects select_subjects_of_stream(const struct dead_letter_subjects *d,
                                                             const struct js_stream_figures *f)
{
    size_t first = 0, end = d->count;
    while (first < end) {
        const size_t middle = first + (end - first) / 2;
        if (compare_account_and_stream(&d->views[middle], f->account, f->name) < 0)
            first = middle + 1;
        else
            end = middle;
    }
    while (end < d->count && compare_account_and_stream(&d->views[end], f->account, f->name) == 0)
        end++;
    if (first == end || !f->has_state)
        return (struct dead_letter_subjects){.count = 0};
    return (struct dead_letter_subjects){
        .views = d->views + first, .patterns = d->patterns + first, .count = end - first};
}

double dead_letter_count_in_stream(const struct dead_letter_subjects *d, struct hosted_stream *h,
                                   const struct js_stream_figures *f)
{
    const struct dead_letter_subjects own = select_subjects_of_stream(d, f);
    if (own.count == 0)
        return NAN;
    return (double)js_view_count_matching_messages(
        h, (struct store_filter){.subjects = own.patterns, .count = own.count});
}

/* Counts the dead letters of each consumer in `own`. Consumers can share a subject, so it reads each
 * message's headers. Returns false if the store would have to wait for the disk, or has failed. */
static bool count_dead_letters_per_consumer(const struct dead_letter_subjects *own, struct store *store,
                                            slice domain, uint64_t *counts)
{
    struct store_msg batch[BATCH];
    struct js_dead_letter_view key = own->views[0];
    enum store_rc rc = STORE_OK;
    for (uint64_t from = 1; rc == STORE_OK;) {
        size_t count = 0;
        rc = store_batch(store, (struct store_filter){.count = 0}, from, batch, BATCH, &count, &from);
        for (size_t i = 0; i < count; i++) {
            if (!dead_copy_is_from(batch[i].hdr, key.account, domain))
                continue;
            dead_copy_read_origin(batch[i].hdr, &key.origin, &key.consumer);
            const struct js_dead_letter_view *v =
                bsearch(&key, own->views, own->count, sizeof key, compare_by_consumer);
            if (v != NULL)
                counts[v - own->views]++;
        }
    }
    return rc == STORE_EOF;
}

void dead_letter_write_consumer_counts(const struct dead_letter_subjects *d, const struct js_node *node,
                                       struct hosted_stream *h, struct codec_json_writer *w)
{
    const struct js_stream_figures f = js_view_stream_figures(h);
    const struct dead_letter_subjects own = select_subjects_of_stream(d, &f);
    if (own.count == 0)
        return;
    uint64_t *counts = must_calloc(own.count, sizeof *counts);
    struct store *store = js_view_stream_store(h);
    struct store_state st;
    store_state(store, &st);
    const bool is_exact = st.msgs <= READ_MESSAGES_MAX && st.bytes <= READ_BYTES_MAX &&
                          count_dead_letters_per_consumer(&own, store, js_view_options(node)->domain, counts);
    put_array(w, "midge_dead_letters");
    for (size_t i = 0; i < own.count; i++) {
        if (!is_exact)
            counts[i] = own.count > COUNTS_MAX
                            ? st.msgs
                            : js_view_count_matching_messages(
                                  h, (struct store_filter){.subjects = &own.patterns[i], .count = 1});
        codec_json_object(w);
        codec_json_put_string(w, "stream", own.views[i].origin);
        codec_json_put_string(w, "consumer", own.views[i].consumer);
        codec_json_put_uint(w, "count", counts[i]);
        codec_json_put_bool(w, "at_most", !is_exact && counts[i] > 0);
        codec_json_put_uint(w, "parts", own.views[i].streams);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
    free(counts);
}

void dead_letter_subjects_free(struct dead_letter_subjects *d)
{
    arena_free(d->arena);
}
