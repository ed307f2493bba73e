#include "server/monitor/view_request.h"

#include "base/container_of.h"
#include "base/must.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

static const view_fn views[MONITOR_VIEWS] = {
    [MONITOR_VARZ] = view_varz,         [MONITOR_CONNZ] = view_connz,
    [MONITOR_ROUTEZ] = view_routez,     [MONITOR_GATEWAYZ] = view_gatewayz,
    [MONITOR_LEAFZ] = view_leafz,       [MONITOR_SUBSZ] = view_subsz,
    [MONITOR_ACCOUNTZ] = view_accountz, [MONITOR_ACCOUNT_INFO] = view_account_info,
    [MONITOR_ACCSTATZ] = view_accstatz, [MONITOR_JSZ] = view_jsz,
    [MONITOR_HEALTHZ] = view_healthz,   [MONITOR_IPQUEUESZ] = view_ipqueuesz,
    [MONITOR_RAFTZ] = view_raftz,       [MONITOR_EXPVARZ] = view_expvarz,
    [MONITOR_STACKSZ] = view_stacksz,   [MONITOR_PROFILEZ] = view_profilez,
    [MONITOR_METRICS] = view_metrics,   [MONITOR_OPENMETRICS] = view_openmetrics,
    [MONITOR_ROOT] = view_root,         [MONITOR_DASHBOARD] = view_dashboard,
    [MONITOR_CLUSTERZ] = view_clusterz,
};

static struct stepper *stepper_of(const struct view_request *a)
{
    return &a->monitor->stepper[a->home->slot];
}

/* ---- the beginning ---- */

static slice copy_to_arena(struct codec_arena *arena, slice s)
{
    void *p = codec_arena_take(arena, s.len, 1);
    if (s.len > 0)
        memcpy(p, s.ptr, s.len); /* monitor_run has sized the arena for this copy. */
    return slice_make(p, s.len);
}

static bool begin(struct work *w, struct net_loop *)
{
    struct view_request *a = CONTAINER_OF(w, struct view_request, work);
    a->begin(a);
    return false;
}

void monitor_run(struct monitor *m, struct net_loop *l, const struct monitor_query *q)
{
    /* The arena holds a copy of the options, and their decoded JSON strings, which take up to three times as
     * many bytes. */
    size_t room = 4 * q->options.len + q->account.len + VIEW_ARENA_EXTRA;
    struct view_request *a = malloc(sizeof *a + room);
    if (a == NULL) {
        q->done(q->ctx, &(struct monitor_result){.status = 500, .type = "text/plain; charset=utf-8"});
        return;
    }
    *a = (struct view_request){.work = {.step = begin},
                               .begin = views[q->view],
                               .monitor = m,
                               .home = l,
                               .form = q->form,
                               .arena = codec_arena_on(a + 1, room),
                               .status = 200,
                               .type = "application/json",
                               .done = q->done,
                               .ctx = q->ctx};
    a->options = copy_to_arena(&a->arena, q->options);
    a->account = copy_to_arena(&a->arena, q->account);
    text_init(&a->text);
    a->json = codec_json_writer_on(&a->text.out);
    /* The Go server indents these two views by three spaces. */
    bool wide = q->view == MONITOR_IPQUEUESZ || q->view == MONITOR_RAFTZ;
    a->json.indent = q->form != MONITOR_QUERY ? 0 : wide ? 3 : 2;
    stepper_add(stepper_of(a), &a->work);
}

bool view_read_options(struct view_request *a, const struct view_option_parser *how, void *into)
{
    if (a->form == MONITOR_QUERY) {
        struct query q = {.text = a->options, .arena = &a->arena};
        how->query(&q, into);
        if (q.error[0] != '\0')
            view_fail(a, a->home, 400, "%s", q.error);
        return q.error[0] == '\0';
    }
    struct codec_json_options options = {.arena = &a->arena};
    struct codec_json_error error;
    char why[CODEC_JSON_ERROR_MAX];
    if (a->options.len == 0 || codec_json_read(how->table, into, a->options, &options, &error))
        return true;
    codec_json_error_text(&error, a->options, why);
    view_fail(a, a->home, 400, "%s", why);
    return false;
}

void view_count_request(struct view_request *a, enum monitor_view view)
{
    if (a->form == MONITOR_QUERY)
        atomic_fetch_add_explicit(&a->monitor->asked[view], 1, memory_order_relaxed);
}

/* ---- heavy requests ---- */

/* [home loop] Starts a heavy request that has waited for a slot. */
static void on_heavy_slot(struct net_task *task, struct net_loop *)
{
    struct view_request *a = CONTAINER_OF(task, struct view_request, task);
    stepper_add(stepper_of(a), &a->work);
}

void view_begin_heavy(struct view_request *a, void (*begin_view)(struct view_request *a))
{
    struct monitor *m = a->monitor;
    a->heavy = true;
    a->begin = begin_view;
    pthread_mutex_lock(&m->lock);
    bool now = m->heavy < MONITOR_HEAVY_MAX;
    if (now) {
        m->heavy++;
    } else if (m->waiting == NULL) {
        m->waiting = m->waiting_last = a;
    } else {
        m->waiting_last = m->waiting_last->next = a;
    }
    pthread_mutex_unlock(&m->lock);
    if (now)
        begin_view(a);
}

/* Passes the slot of a finished heavy request to the oldest waiting one, or releases the slot. */
static void release_heavy_slot(struct monitor *m)
{
    pthread_mutex_lock(&m->lock);
    struct view_request *next = m->waiting;
    if (next != NULL)
        m->waiting = next->next;
    else
        m->heavy--;
    pthread_mutex_unlock(&m->lock);
    if (next == NULL)
        return;
    next->task.fn = on_heavy_slot;
    net_post(next->home, &next->task);
}

/* ---- the end ---- */

static void deliver_result(struct view_request *a)
{
    struct monitor *m = a->monitor;
    bool heavy = a->heavy;
    struct monitor_result answer = {.status = a->status, .type = a->type, .text = text_body(&a->text)};
    if (answer.text == NULL)
        answer.status = 500;
    a->done(a->ctx, &answer);
    text_free(&a->text);
    free(a);
    if (heavy)
        release_heavy_slot(m);
}

static void deliver_on_home_loop(struct net_task *task, struct net_loop *)
{
    deliver_result(CONTAINER_OF(task, struct view_request, task));
}

void view_end(struct view_request *a, struct net_loop *here)
{
    if (here == a->home) {
        deliver_result(a);
        return;
    }
    a->task.fn = deliver_on_home_loop;
    net_post(a->home, &a->task);
}

void view_fail(struct view_request *a, struct net_loop *here, int status, const char *fmt, ...)
{
    char text[2048];
    va_list args;
    va_start(args, fmt);
    int n = vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    a->text.out.len = 0;
    codec_out_put(&a->text.out, slice_make(text, n < 0                     ? 0
                                                 : (size_t)n < sizeof text ? (size_t)n
                                                                           : sizeof text - 1));
    a->status = status;
    a->type = "text/plain; charset=utf-8";
    view_end(a, here);
}

/* ---- long texts ---- */

struct writing {
    struct work work; /* Must be the first member. */
    struct view_request *ask;
    struct net_loop *loop;
    void (*write)(void *ctx);
    void *ctx;
    bool written;
};

static void run_write_callback(void *ctx)
{
    struct writing *w = ctx;
    w->write(w->ctx);
    w->written = true;
}

static void on_written(void *ctx)
{
    struct writing *w = ctx;
    net_enter(w->loop);
    if (!w->written) /* The loop is stopping, and the job has never run. */
        run_write_callback(w);
    view_end(w->ask, w->loop);
    free(w);
}

/* Submits the job that writes the text. While the job queue is full, it returns true so that the stepper
 * tries again. */
static bool begin_writing(struct work *work, struct net_loop *l)
{
    struct env_job job = {.work = run_write_callback, .done = on_written, .ctx = work, .yields = true};
    if (l->stopping)
        on_written(work);
    else if (env_job(l->el, &job) < 0)
        return true;
    return false;
}

void view_end_in_job(struct view_request *a, struct net_loop *here, void (*write)(void *ctx), void *ctx)
{
    struct writing *w = must_malloc(sizeof *w);
    *w =
        (struct writing){.work = {.step = begin_writing}, .ask = a, .loop = here, .write = write, .ctx = ctx};
    stepper_add(&a->monitor->stepper[here->slot], &w->work);
}

void view_put_server(struct view_request *a)
{
    const struct monitor *m = a->monitor;
    codec_json_put_string(&a->json, "server_id", slice_str(m->config.identity->id));
    put_time(&a->json, "now", env_wall_ns(m->config.host->env));
}
