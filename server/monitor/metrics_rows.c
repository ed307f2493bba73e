#include "server/monitor/metrics_rows.h"

#include "base/arena.h"
#include "base/must.h"
#include "jetstream/node/view_figures.h"
#include "server/monitor/dead_letters.h"

#include <math.h>
#include <stdlib.h>

#define DESCRIPTION_MAX 256 /* bytes of the label consumer_desc */

struct copied_consumer {
    struct copied_consumer *next;
    slice name, description, leader, details;
    struct consumer_figures figures;
};

struct copied_stream {
    struct copied_stream *next;
    struct js_stream_figures figures;
    slice details;
    double dead_letters;
    struct copied_consumer *consumers; /* The first METRICS_ROWS of `consumer_count`. */
    size_t consumer_count, leaderless_consumers;
};

/* The stream and consumer data that one loop has copied into `arena`. */
struct loop_copies {
    struct arena *arena;
    struct text details; /* The buffer in which a stream's or consumer's extra JSON members are written. */
    struct copied_stream *streams;
    struct copied_consumer **consumers_end;
    size_t count;
    bool has_failed;
};

struct metrics_collector {
    const struct jsz *z;
    struct dead_letter_subjects dead_letters;
    unsigned count;
    struct loop_copies loops[];
};

/* ---- on the streams' loops ---- */

static struct codec_json_writer begin_details_json_object(struct loop_copies *l)
{
    l->has_failed |= !codec_out_ok(&l->details.out);
    l->details.out.len = 0;
    struct codec_json_writer w = codec_json_writer_on(&l->details.out);
    codec_json_object(&w);
    return w;
}

/* Returns a copy of the object, or an empty slice if it has no members. */
static slice finish_and_copy_json_object(struct loop_copies *l, struct codec_json_writer *w)
{
    codec_json_object_end(w);
    l->has_failed |= !codec_out_ok(&l->details.out);
    return !l->has_failed && l->details.out.len > strlen("{}")
               ? arena_copy(l->arena, codec_out_slice(&l->details.out))
               : SLICE_EMPTY;
}

/* Shortens a description at a character boundary, because Prometheus refuses invalid UTF-8. */
static slice shorten_description(slice description)
{
    size_t len = description.len < DESCRIPTION_MAX ? description.len : DESCRIPTION_MAX;
    while (len > 0 && len < description.len && (description.ptr[len] & 0xc0) == 0x80)
        len--;
    return slice_first(description, len);
}

static void copy_consumer(void *ctx, const struct js_consumer_view *v)
{
    struct loop_copies *l = ctx;
    l->streams->leaderless_consumers += v->replica != NULL && v->leader.len == 0;
    struct copied_consumer *c =
        l->streams->consumer_count++ < METRICS_ROWS ? arena_alloc(l->arena, sizeof *c) : NULL;
    if (c == NULL)
        return;
    *c = (struct copied_consumer){.name = arena_copy(l->arena, v->name),
                                  .description = arena_copy(l->arena, shorten_description(v->description)),
                                  .leader = arena_copy(l->arena, v->leader),
                                  .figures = js_view_consumer_figures(v)};
    struct codec_json_writer w = begin_details_json_object(l);
    js_view_write_consumer_details(v, &w);
    c->details = finish_and_copy_json_object(l, &w);
    *l->consumers_end = c;
    l->consumers_end = &c->next;
}

static void copy_stream(void *ctx, unsigned loop, struct hosted_stream *h)
{
    struct metrics_collector *c = ctx;
    struct loop_copies *l = &c->loops[loop];
    struct copied_stream *s = arena_alloc(l->arena, sizeof *s);
    if (s == NULL)
        return;
    *s = (struct copied_stream){.next = l->streams, .figures = js_view_stream_figures(h)};
    slice *const names[] = {&s->figures.account, &s->figures.name, &s->figures.raft_group,
                            &s->figures.leader};
    for (size_t i = 0; i < countof(names); i++)
        *names[i] = arena_copy(l->arena, *names[i]);
    struct codec_json_writer w = begin_details_json_object(l);
    js_view_write_stream_details(h, &w);
    s->details = finish_and_copy_json_object(l, &w);
    s->dead_letters = dead_letter_count_in_stream(&c->dead_letters, h, &s->figures);
    l->streams = s;
    l->count++;
    l->consumers_end = &s->consumers;
    if (s->figures.has_state)
        js_view_each_consumer(h, false, copy_consumer, l);
}

static void find_dead_letter_subjects(void *ctx)
{
    struct metrics_collector *c = ctx;
    dead_letter_subjects_find(&c->dead_letters, c->z->node, false);
}

struct metrics_collector *metrics_attach_collector(struct jsz *z)
{
    const unsigned count = js_view_options(z->node)->loops->count;
    struct metrics_collector *c = must_calloc(1, sizeof *c + count * sizeof c->loops[0]);
    c->z = z;
    c->count = count;
    for (unsigned i = 0; i < count; i++) {
        c->loops[i].arena = arena_new(0);
        text_init(&c->loops[i].details);
    }
    z->visit = copy_stream;
    z->prepare_visits = find_dead_letter_subjects;
    z->visit_ctx = c;
    return c;
}

void metrics_collector_free(struct metrics_collector *c)
{
    for (unsigned i = 0; c != NULL && i < c->count; i++) {
        arena_free(c->loops[i].arena);
        text_free(&c->loops[i].details);
    }
    if (c != NULL)
        dead_letter_subjects_free(&c->dead_letters);
    free(c);
}

/* ---- in the job ---- */

static struct position_row make_position_row(struct consumer_position p, int64_t active, int64_t now)
{
    const double age = active == STORE_TIME_NONE ? NAN
                       : active < now            ? ((double)now - (double)active) / 1e9
                                                 : 0;
    return (struct position_row){.consumer = (double)p.consumer, .stream = (double)p.stream, .age = age};
}

static bool fill_consumer_row(const struct jsz *z, const struct copied_consumer *c, struct consumer_row *row)
{
    const struct consumer_figures *f = &c->figures;
    *row = (struct consumer_row){0};
    if (c->details.len > 0 && !jsz_read_consumer(z->arena, c->details, row))
        return false;
    row->name = c->name;
    row->description = c->description;
    row->is_unread = f->is_unread;
    row->group.leader = c->leader;
    row->delivered = make_position_row(f->delivered, f->last_delivery, z->now);
    row->floor = make_position_row(f->floor, f->last_ack, z->now);
    row->ack_pending = (double)f->ack_pending;
    row->redelivered = (double)f->redelivered;
    row->waiting = (double)f->waiting;
    row->pending = (double)f->pending;
    row->missed = (double)f->missed;
    if (f->oldest_waiting != STORE_TIME_NONE && f->oldest_waiting < z->now)
        row->oldest_waiting = ((double)z->now - (double)f->oldest_waiting) / 1e9;
    return true;
}

/* Fills the row, except for its consumers and its account's name. */
static bool fill_stream_row(const struct jsz *z, const struct copied_stream *s, struct stream_row *row)
{
    const struct js_stream_figures *f = &s->figures;
    *row = (struct stream_row){0};
    if (s->details.len > 0 && !jsz_read_stream(z->arena, s->details, row))
        return false;
    row->account = f->account;
    row->name = f->name;
    row->raft_group = f->raft_group;
    if (!row->has_group)
        row->group.leader = f->leader;
    row->limits.max_messages = (double)f->max_msgs;
    row->limits.max_bytes = (double)f->max_bytes;
    row->has_state = f->has_state;
    row->dead_letters = s->dead_letters;
    row->state.messages = (double)f->numbers.state.msgs;
    row->state.bytes = (double)f->numbers.state.bytes;
    row->state.first = (double)f->numbers.state.first;
    row->state.last = (double)f->numbers.state.last;
    row->state.subjects = (double)f->numbers.state.num_subjects;
    row->state.consumers = (double)f->numbers.consumers;
    row->state.refused_copies = (double)f->numbers.refused_copies;
    return true;
}

static bool fill_consumer_rows(const struct jsz *z, const struct copied_stream *s, size_t count,
                               struct stream_row *row)
{
    struct consumer_row *rows = count > 0 ? arena_array(z->arena, count, sizeof *rows) : NULL;
    bool ok = count == 0 || rows != NULL;
    const struct copied_consumer *c = s->consumers;
    for (size_t i = 0; ok && i < count; i++, c = c->next)
        ok = fill_consumer_row(z, c, &rows[i]);
    row->consumers = (struct codec_json_array){.items = rows, .count = count};
    return ok;
}

static int by_name(const void *x, const void *y)
{
    const struct js_stream_figures *a = &(*(const struct copied_stream *const *)x)->figures,
                                   *b = &(*(const struct copied_stream *const *)y)->figures;
    int c = slice_cmp(a->account, b->account);
    return c != 0 ? c : slice_cmp(a->name, b->name);
}

/* Sorts by name, so that the row limit always omits the same streams. Returns NULL on allocation failure. */
static const struct copied_stream **sort_streams(const struct metrics_collector *c, size_t *count)
{
    size_t total = 0;
    for (unsigned i = 0; i < c->count; i++) {
        if (c->loops[i].has_failed || arena_failed(c->loops[i].arena))
            return NULL;
        total += c->loops[i].count;
    }
    const struct copied_stream **all =
        arena_array(c->z->arena, total + 1, sizeof(const struct copied_stream *));
    for (unsigned i = 0; all != NULL && i < c->count; i++) {
        for (const struct copied_stream *s = c->loops[i].streams; s != NULL; s = s->next)
            all[(*count)++] = s;
    }
    if (all != NULL)
        qsort((void *)all, *count, sizeof(const struct copied_stream *), by_name);
    return all;
}

/* Returns how many of `count` rows fit into *room, and subtracts them from it. Adds the rest to *omitted. */
static size_t take_rows_within_limit(size_t count, size_t *room, size_t *omitted)
{
    const size_t taken = count < *room ? count : *room;
    *room -= taken;
    *omitted += count - taken;
    return taken;
}

bool metrics_choose_rows(struct metrics_collector *c, struct metrics_rows *out)
{
    const struct jsz *z = c->z;
    size_t count = 0, consumers = METRICS_ROWS, sources = METRICS_ROWS, account = 0;
    const struct copied_stream **all = sort_streams(c, &count);
    *out = (struct metrics_rows){.count = count < METRICS_ROWS ? count : METRICS_ROWS};
    out->omitted_streams = count - out->count;
    /* Streams beyond the limit share one spare row, so that the problem counts still include them. */
    out->streams = arena_array(z->arena, out->count + 1, sizeof *out->streams);
    if (all == NULL || out->streams == NULL)
        return false;
    for (size_t i = 0; i < count; i++) {
        struct stream_row *r = &out->streams[i < out->count ? i : out->count];
        if (i == out->count)
            consumers = sources = 0;
        if (!fill_stream_row(z, all[i], r) ||
            !fill_consumer_rows(
                z, all[i],
                take_rows_within_limit(all[i]->consumer_count, &consumers, &out->omitted_consumers), r))
            return false;
        r->sources.count = take_rows_within_limit(r->sources.count, &sources, &out->omitted_sources);
        while (account < z->account_count && slice_cmp(z->accounts[account].name, r->account) < 0)
            account++; /* z->accounts is sorted too. */
        r->account_name = account < z->account_count ? z->accounts[account].tag : r->account;
        out->leaderless_streams += r->has_group && r->group.leader.len == 0;
        out->leaderless_consumers += all[i]->leaderless_consumers;
        out->damaged_streams += r->group.repair.damaged;
        out->tier_failing_streams += r->state.tier.problem.len > 0;
    }
    return true;
}
