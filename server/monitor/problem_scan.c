#include "server/monitor/problem_scan.h"

#include "base/log_repeats.h"
#include "base/container_of.h"
#include "base/duration.h"
#include "base/must.h"
#include "jetstream/node/view_problems.h"
#include "net/await.h"
#include "server/monitor/stall.h"

#include <stdlib.h>

/* The minimum interval between two scans that the timer starts. */
#define SCAN_INTERVAL_MIN_NS NS_PER_SECOND

struct scan {
    struct net_task task;
    struct work work;
    struct monitor *monitor;
    struct js_node *node;             /* NULL: no JetStream */
    struct problem_observer observer; /* In a scan that the timer has started, only `depth` is set. */
    struct finding_sink sink;
    struct problem_list list;
    uint64_t number;
    bool in_jetstream;  /* The scan has reached JetStream, so further findings are JetStream's. */
    bool has_jetstream; /* The list has all of JetStream's findings. */
    bool is_complete;
    struct js_assignment_cursor cursor;
    struct js_view_walk walk;
};

static struct net_loop *first_loop(const struct monitor *m)
{
    return &m->config.host->loops->loops[0];
}

static void on_finding(void *ctx, const struct finding *f)
{
    struct scan *s = ctx;
    if (s->observer.sink.take != NULL)
        s->observer.sink.take(s->observer.sink.ctx, f);
    if (!s->in_jetstream || s->observer.depth == SCAN_ALL)
        problem_list_add(&s->list, f, s->in_jetstream);
}

static void continue_on_loop(struct scan *s, struct net_loop *to,
                             void (*fn)(struct net_task *, struct net_loop *))
{
    s->task.fn = fn;
    net_post(to, &s->task);
}

/* ---- the end ---- */

static void notify_and_free(struct net_task *task, struct net_loop *)
{
    struct scan *s = CONTAINER_OF(task, struct scan, task);
    if (s->observer.done != NULL)
        s->observer.done(s->observer.sink.ctx, s->is_complete);
    problem_list_free(&s->list);
    free(s);
}

static void finish_scan(struct scan *s, struct net_loop *here)
{
    if (s->observer.done == NULL || s->observer.home == here)
        notify_and_free(&s->task, here);
    else
        continue_on_loop(s, s->observer.home, notify_and_free);
}

/* Ends the scan if the loop has begun to stop, and returns true then. */
static bool end_if_stopping(struct scan *s, struct net_loop *l)
{
    bool is_stopping = l->stopping;
    if (is_stopping)
        finish_scan(s, l);
    return is_stopping;
}

static void on_timer(void *ctx);

static void arm_scan_timer(struct monitor *m, int64_t due)
{
    struct net_loop *l = first_loop(m);
    int64_t soonest = l->now + SCAN_INTERVAL_MIN_NS, latest = l->now + PROBLEM_SCAN_EVERY_NS;
    if (m->problems.is_stopped)
        return;
    net_arm(l, &m->problems.timer, due < soonest ? soonest : due > latest ? latest : due, on_timer, m);
}

static void record_results(struct net_task *task, struct net_loop *l)
{
    struct scan *s = CONTAINER_OF(task, struct scan, task);
    struct monitor *m = s->monitor;
    struct problem_watch *w = &m->problems;
    if (end_if_stopping(s, l))
        return;
    s->is_complete = true;
    /* Only a full scan advances `entered`. Otherwise frequent shallow probes could keep a long scan from ever
     * being recorded. */
    if (s->number > w->entered && healthz_ok(m)) {
        int64_t due = problem_book_update(&w->book, &s->list, s->has_jetstream, l->now, m->config.host->log);
        if (s->observer.depth == SCAN_ALL) {
            w->entered = s->number;
            arm_scan_timer(m, due);
        }
    }
    finish_scan(s, l);
}

/* ---- JetStream ---- */

static void begin_shard_scan(struct net_task *task, struct net_loop *l);

static bool step_streams(struct work *w, struct net_loop *l)
{
    struct scan *s = CONTAINER_OF(w, struct scan, work);
    if (!l->stopping && js_find_stream_problems(&s->walk, &s->sink))
        return true;
    js_view_end(s->node, l, &s->walk);
    if (end_if_stopping(s, l))
        return false;
    s->has_jetstream = l->index + 1 == l->group->count;
    if (s->has_jetstream)
        continue_on_loop(s, first_loop(s->monitor), record_results);
    else
        continue_on_loop(s, &l->group->loops[l->index + 1], begin_shard_scan);
    return false;
}

/* Runs `step` on this loop until it returns false. The first call happens at once, and is the only one on
 * most servers. */
static void run_steps(struct scan *s, struct net_loop *l, bool (*step)(struct work *, struct net_loop *))
{
    s->work.step = step;
    if (step(&s->work, l))
        stepper_add(&s->monitor->stepper[l->slot], &s->work);
}

static void begin_shard_scan(struct net_task *task, struct net_loop *l)
{
    struct scan *s = CONTAINER_OF(task, struct scan, task);
    if (end_if_stopping(s, l))
        return;
    js_view_begin(s->node, l, &s->walk);
    run_steps(s, l, step_streams);
}

static bool step_assignments(struct work *w, struct net_loop *l)
{
    struct scan *s = CONTAINER_OF(w, struct scan, work);
    if (end_if_stopping(s, l))
        return false;
    if (js_find_offline_assets(s->node, &s->cursor, &s->sink))
        return true;
    continue_on_loop(s, &l->group->loops[0], begin_shard_scan);
    return false;
}

static void on_api_loop(struct net_task *task, struct net_loop *l)
{
    struct scan *s = CONTAINER_OF(task, struct scan, task);
    if (end_if_stopping(s, l))
        return;
    js_find_member_problems(s->node, &s->sink);
    if (s->observer.depth == SCAN_MEMBER) {
        continue_on_loop(s, first_loop(s->monitor), record_results);
        return;
    }
    js_find_node_problems(s->node, &s->sink);
    if (s->observer.on_api_loop != NULL)
        s->observer.on_api_loop(s->observer.sink.ctx, s->node);
    run_steps(s, l, step_assignments);
}

static void on_stall_checked(void *ctx, bool is_stalled)
{
    struct scan *s = ctx;
    if (!is_stalled) {
        continue_on_loop(s, js_view_api_loop(s->node), on_api_loop);
        return;
    }
    problem_report(&s->sink, PROBLEM_JETSTREAM_STALLED, (struct finding){0}, STALL_TEXT);
    record_results(&s->task, first_loop(s->monitor));
}

/* ---- the start ---- */

static void begin_scan_on_first_loop(struct net_task *task, struct net_loop *l)
{
    struct scan *s = CONTAINER_OF(task, struct scan, task);
    if (end_if_stopping(s, l))
        return;
    s->number = ++s->monitor->problems.started;
    s->node = s->monitor->jetstream;
    problem_check_server(s->monitor, &s->sink);
    if (s->node == NULL || s->observer.depth == SCAN_SERVER) {
        s->has_jetstream = s->node == NULL;
        record_results(task, l);
        return;
    }
    struct net_loop *api = js_view_api_loop(s->node);
    s->in_jetstream = true;
    if (s->observer.depth == SCAN_MEMBER)
        net_await(l, api, 1, on_stall_checked, s);
    else
        net_await(l, api->group->loops, api->group->count, on_stall_checked, s);
}

void problem_scan(struct monitor *m, const struct problem_observer *observer)
{
    struct scan *s = must_malloc(sizeof *s);
    *s = (struct scan){.monitor = m, .observer = *observer, .sink = {on_finding, s}};
    continue_on_loop(s, first_loop(m), begin_scan_on_first_loop);
}

/* Starts a periodic scan. The timer is armed again before the scan too, because a scan can hang on a loop
 * that stalls after the check for stalled loops. */
static void on_timer(void *ctx)
{
    struct monitor *m = ctx;
    bool serves = healthz_ok(m);
    /* The log has no timer, so this timer also flushes its counts of repeated lines. */
    (void)log_report_repeats(m->config.host->log, false);
    arm_scan_timer(m, serves ? INT64_MAX : 0);
    if (serves)
        problem_scan(m, &(struct problem_observer){.depth = SCAN_ALL});
}

void problem_watch_start(struct monitor *m)
{
    arm_scan_timer(m, 0);
}

void problem_watch_stop(struct monitor *m)
{
    m->problems.is_stopped = true;
    net_disarm(first_loop(m), &m->problems.timer);
}
