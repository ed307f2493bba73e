#include "server/monitor/history.h"

#include "base/must.h"
#include "jetstream/node/view.h"
#include "server/monitor/survey.h"
#include "server/monitor/varz.h"

#include <stdlib.h>

#define FIRST_STEP_NS INT64_C(500000000)

struct history {
    struct monitor *monitor;
    struct net_loop *loop;
    struct net_timer timer;
    /* A measure_store job is running. No second one starts, so a hung disk blocks only one job. */
    bool measuring;
    struct history_samples samples;
};

/* [job] Measures the size and the free space of the file system that holds the JetStream store. */
static void measure_store(void *ctx)
{
    struct monitor *m = ((struct history *)ctx)->monitor;
    uint64_t free_bytes = 0, size = 0;
    if (disk_space(m->config.host->env->disk, js_view_dir(m->jetstream), &free_bytes, &size) != 0)
        size = 0;
    atomic_store(&m->store_free, free_bytes);
    atomic_store(&m->store_size, size);
}

static void on_measured(void *ctx)
{
    ((struct history *)ctx)->measuring = false;
}

static void add_sample(struct history *h)
{
    struct history_samples *s = &h->samples;
    struct varz v;
    varz_gather(h->monitor, &v);
    if (s->count == HISTORY_SAMPLES)
        memmove(s->list, s->list + 1, --s->count * sizeof s->list[0]);
    s->list[s->count++] = (struct history_sample){.at = h->loop->now,
                                                  .in_msgs = v.in_msgs,
                                                  .out_msgs = v.out_msgs,
                                                  .in_bytes = v.in_bytes,
                                                  .out_bytes = v.out_bytes,
                                                  .mem = v.mem,
                                                  .connections = v.connections,
                                                  .cpu = v.cpu};
}

static void on_timer(void *ctx)
{
    struct history *h = ctx;
    struct env_job job = {.work = measure_store, .done = on_measured, .ctx = h, .disk = true};
    if (h->loop->stopping)
        return;
    add_sample(h);
    surveyor_note_routes(h->monitor->surveyor);
    if (h->monitor->jetstream != NULL && !h->measuring)
        h->measuring = env_job(h->loop->el, &job) == 0;
    net_arm(h->loop, &h->timer, h->loop->now + HISTORY_STEP_NS, on_timer, h);
}

struct history *history_new(struct monitor *m)
{
    struct history *h = must_calloc(1, sizeof *h);
    h->monitor = m;
    h->loop = &m->config.host->loops->loops[0];
    net_arm(h->loop, &h->timer, h->loop->now + FIRST_STEP_NS, on_timer, h);
    return h;
}

void history_stop(struct history *h)
{
    if (h != NULL)
        net_disarm(h->loop, &h->timer);
}

void history_free(struct history *h)
{
    free(h);
}

const struct history_samples *history_samples(const struct history *h)
{
    return &h->samples;
}

static void put_rate(struct codec_json_writer *w, const char *key, uint64_t before, uint64_t after,
                     int64_t ns)
{
    double rate = after > before && ns > 0 ? (double)(after - before) * 1e9 / (double)ns : 0;
    codec_json_put_float(w, key, (double)(uint64_t)(rate * 10) / 10);
}

void history_write(struct codec_json_writer *w, const struct history_samples *samples, int64_t now)
{
    codec_json_array(w);
    for (size_t i = 1; i < samples->count; i++) {
        const struct history_sample *a = &samples->list[i - 1], *b = &samples->list[i];
        codec_json_object(w);
        codec_json_put_int(w, "age_ms", (now - b->at) / 1000000);
        put_rate(w, "in_msgs", a->in_msgs, b->in_msgs, b->at - a->at);
        put_rate(w, "out_msgs", a->out_msgs, b->out_msgs, b->at - a->at);
        put_rate(w, "in_bytes", a->in_bytes, b->in_bytes, b->at - a->at);
        put_rate(w, "out_bytes", a->out_bytes, b->out_bytes, b->at - a->at);
        codec_json_put_int(w, "connections", b->connections);
        codec_json_put_uint(w, "mem", b->mem);
        codec_json_put_float(w, "cpu", b->cpu);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
}
