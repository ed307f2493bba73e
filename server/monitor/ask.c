#include "server/monitor/ask.h"

#include "base/container_of.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

static const ask_view_fn views[MONITOR_VIEWS] = {
    [MONITOR_VARZ] = ask_varz,         [MONITOR_CONNZ] = ask_connz,
    [MONITOR_ROUTEZ] = ask_routez,     [MONITOR_GATEWAYZ] = ask_gatewayz,
    [MONITOR_LEAFZ] = ask_leafz,       [MONITOR_SUBSZ] = ask_subsz,
    [MONITOR_ACCOUNTZ] = ask_accountz, [MONITOR_ACCOUNT_INFO] = ask_account_info,
    [MONITOR_ACCSTATZ] = ask_accstatz, [MONITOR_JSZ] = ask_jsz,
    [MONITOR_HEALTHZ] = ask_healthz,   [MONITOR_IPQUEUESZ] = ask_ipqueuesz,
    [MONITOR_RAFTZ] = ask_raftz,       [MONITOR_EXPVARZ] = ask_expvarz,
    [MONITOR_STACKSZ] = ask_stacksz,   [MONITOR_PROFILEZ] = ask_profilez,
    [MONITOR_METRICS] = ask_metrics,   [MONITOR_OPENMETRICS] = ask_openmetrics,
    [MONITOR_ROOT] = ask_root,         [MONITOR_DASHBOARD] = ask_dashboard,
    [MONITOR_CLUSTERZ] = ask_clusterz,
};

static struct pieces *pieces_of(const struct ask *a)
{
    return &a->monitor->pieces[a->home->slot];
}

/* ---- the beginning ---- */

static slice keep(struct codec_arena *arena, slice s)
{
    void *p = codec_arena_take(arena, s.len, 1);
    if (s.len > 0)
        memcpy(p, s.ptr, s.len); /* the arena has room for it */
    return slice_make(p, s.len);
}

static bool begin(struct work *w, struct net_loop *l)
{
    struct ask *a = CONTAINER_OF(w, struct ask, work);
    (void)l;
    a->begin(a);
    return false;
}

void monitor_ask(struct monitor *m, struct net_loop *l, const struct monitor_question *q)
{
    /* Strings of JSON take up to three times their text, and stand beside it. */
    size_t room = 4 * q->options.len + q->account.len + ASK_ROOM;
    struct ask *a = malloc(sizeof *a + room);
    if (a == NULL) {
        q->done(q->ctx, &(struct monitor_answer){.status = 500, .type = "text/plain; charset=utf-8"});
        return;
    }
    *a = (struct ask){.work = {.step = begin},
                      .begin = views[q->view],
                      .monitor = m,
                      .home = l,
                      .form = q->form,
                      .arena = codec_arena_on(a + 1, room),
                      .status = 200,
                      .type = "application/json",
                      .done = q->done,
                      .ctx = q->ctx};
    a->options = keep(&a->arena, q->options);
    a->account = keep(&a->arena, q->account);
    text_init(&a->text);
    a->json = codec_json_writer_on(&a->text.out);
    bool wide = q->view == MONITOR_IPQUEUESZ || q->view == MONITOR_RAFTZ; /* as the Go server writes them */
    a->json.indent = q->form != MONITOR_QUERY ? 0 : wide ? 3 : 2;
    pieces_add(pieces_of(a), &a->work);
}

bool ask_read(struct ask *a, const struct ask_options *how, void *into)
{
    if (a->form == MONITOR_QUERY) {
        struct query q = {.text = a->options, .arena = &a->arena};
        how->query(&q, into);
        if (q.error[0] != '\0')
            ask_fail(a, a->home, 400, "%s", q.error);
        return q.error[0] == '\0';
    }
    struct codec_json_options options = {.arena = &a->arena};
    struct codec_json_error error;
    char why[CODEC_JSON_ERROR_MAX];
    if (a->options.len == 0 || codec_json_read(how->table, into, a->options, &options, &error))
        return true;
    codec_json_error_text(&error, a->options, why);
    ask_fail(a, a->home, 400, "%s", why);
    return false;
}

void ask_count(struct ask *a, enum monitor_view view)
{
    if (a->form == MONITOR_QUERY)
        atomic_fetch_add_explicit(&a->monitor->asked[view], 1, memory_order_relaxed);
}

/* ---- heavy ones ---- */

/* Its turn has come, on whatever loop the one before ended. */
static void on_turn(struct net_task *task, struct net_loop *l)
{
    struct ask *a = CONTAINER_OF(task, struct ask, task);
    (void)l;
    pieces_add(pieces_of(a), &a->work);
}

void ask_heavy(struct ask *a, void (*begin_view)(struct ask *a))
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

/* One has ended: the next may begin. */
static void pass_turn(struct monitor *m)
{
    pthread_mutex_lock(&m->lock);
    struct ask *next = m->waiting;
    if (next != NULL)
        m->waiting = next->next;
    else
        m->heavy--;
    pthread_mutex_unlock(&m->lock);
    if (next == NULL)
        return;
    next->task.fn = on_turn;
    net_post(next->home, &next->task);
}

/* ---- the end ---- */

static void tell(struct ask *a)
{
    struct monitor *m = a->monitor;
    bool heavy = a->heavy;
    struct monitor_answer answer = {.status = a->status, .type = a->type, .text = text_body(&a->text)};
    if (answer.text == NULL)
        answer.status = 500;
    a->done(a->ctx, &answer);
    text_free(&a->text);
    free(a);
    if (heavy)
        pass_turn(m);
}

static void on_home(struct net_task *task, struct net_loop *l)
{
    (void)l;
    tell(CONTAINER_OF(task, struct ask, task));
}

void ask_end(struct ask *a, struct net_loop *here)
{
    if (here == a->home) {
        tell(a);
        return;
    }
    a->task.fn = on_home;
    net_post(a->home, &a->task);
}

void ask_fail(struct ask *a, struct net_loop *here, int status, const char *fmt, ...)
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
    ask_end(a, here);
}

/* ---- long texts ---- */

struct writing {
    struct work work; /* first */
    struct ask *ask;
    struct net_loop *loop;
    void (*write)(void *ctx);
    void *ctx;
    bool written;
};

static void write_it(void *ctx)
{
    struct writing *w = ctx;
    w->write(w->ctx);
    w->written = true;
}

static void on_written(void *ctx)
{
    struct writing *w = ctx;
    net_enter(w->loop);
    if (!w->written) /* the loop ends, and the job was never begun */
        write_it(w);
    ask_end(w->ask, w->loop);
    free(w);
}

/* When enough others are written: a step later. */
static bool begin_writing(struct work *work, struct net_loop *l)
{
    struct env_job job = {.work = write_it, .done = on_written, .ctx = work, .yields = true};
    if (l->stopping)
        on_written(work);
    else if (env_job(l->el, &job) < 0)
        return true;
    return false;
}

void ask_end_in_job(struct ask *a, struct net_loop *here, void (*write)(void *ctx), void *ctx)
{
    struct writing *w = malloc(sizeof *w);
    if (w == NULL) {
        write(ctx);
        ask_fail(a, here, 500, "out of memory");
        return;
    }
    *w =
        (struct writing){.work = {.step = begin_writing}, .ask = a, .loop = here, .write = write, .ctx = ctx};
    pieces_add(&a->monitor->pieces[here->slot], &w->work);
}

void ask_put_server(struct ask *a)
{
    const struct monitor *m = a->monitor;
    codec_json_put_string(&a->json, "server_id", slice_str(m->config.identity->id));
    put_time(&a->json, "now", env_wall_ns(m->config.host->env));
}
