/* The series about problems in /metrics: a count for each row of problem_table, and a series for each of the
 * first items that have the problem. */
#include "server/monitor/metrics_private.h"
#include "server/monitor/problem_rows.h"

#include "base/arena.h"

static void begin_problem_sample(const struct metrics *m, const char *name, const struct problem_row *row)
{
    metrics_begin_sample(m, name);
    metrics_put_label(m, "cluster", m->cluster);
    metrics_put_label(m, "problem", slice_str(row->name));
    metrics_put_label(m, "severity", slice_str(problem_severity_name(row->severity)));
}

static void put_label_if(const struct metrics *m, const char *name, slice value)
{
    if (value.len > 0)
        metrics_put_label(m, name, value);
}

/* Writes a series for each listed item. One more series, without item labels, counts the items that are not
 * listed. */
static void put_items(const struct metrics *m, const struct problem_row *row, const struct reported_row *r)
{
    const struct problem_item_row *items = r->items.items;
    for (size_t i = 0; i < r->items.count; i++) {
        begin_problem_sample(m, "problem_item", row);
        put_label_if(m, "account", items[i].account);
        put_label_if(m, "account_name", items[i].account_name);
        put_label_if(m, "stream_name", items[i].stream);
        put_label_if(m, "consumer_name", items[i].consumer);
        put_label_if(m, row->label != NULL ? row->label : "subject", items[i].subject);
        metrics_end_sample(m, 1);
    }
    if (r->count > (double)r->items.count) {
        begin_problem_sample(m, "problem_item", row);
        metrics_end_sample(m, r->count - (double)r->items.count);
    }
}

static void put_problem_series(const struct metrics *m, const struct health_row *health)
{
    const struct reported_row *reported[PROBLEMS + 1] = {NULL}, *r = health->problems.items;
    for (size_t i = 0; i < health->problems.count; i++)
        reported[problem_named(r[i].name)] = &r[i];
    metrics_declare(m, "problems", "Servers, accounts, streams or consumers that have the problem now.");
    for (int p = 0; p < PROBLEMS; p++) {
        if (problem_table[p].expression != NULL)
            continue;
        begin_problem_sample(m, "problems", &problem_table[p]);
        metrics_end_sample(m, reported[p] != NULL ? reported[p]->count : 0);
    }
    if (health->problems.count > 0)
        metrics_declare(m, "problem_item", "1: the server, account, stream or consumer has the problem now.");
    for (int p = 0; p < PROBLEMS; p++) {
        if (reported[p] != NULL)
            put_items(m, &problem_table[p], reported[p]);
    }
}

void metrics_put_problems(const struct metrics *m, slice healthz)
{
    struct arena *arena = arena_new(0);
    struct health_row health;
    if (problem_rows_read(arena, healthz, &health))
        put_problem_series(m, &health);
    else
        codec_out_room(&m->text->out, TEXT_MAX + 1); /* Marks the output as failed. */
    arena_free(arena);
}
