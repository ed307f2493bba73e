#include "simulations/pipeline/pipeline_sim_private.h"

#include <stdlib.h>
#include <string.h>

enum { STEPS = 27 };

static void restart(struct pipeline *p)
{
    if (pipe_restart(p))
        copies_hub_restarted(p);
}

static void toggle_leaf(struct pipeline *p)
{
    pipe_cut(p, !p->cut);
}

static void step_down(struct pipeline *p)
{
    static const char *const streams[] = {"O", "T", "Q", "Q"};
    if (p->hubs == 1)
        return;
    unsigned i = pipe_below(p, 4);
    (void)event_apply_any(&p->site, EVENT_BIT(i < 3 ? EVENT_STEP_DOWN : EVENT_CONSUMER_STEP_DOWN),
                          pipe_below(p, p->hubs), streams[i]);
    site_disconnect(&p->site);
}

static const struct {
    void (*run)(struct pipeline *);
    unsigned weight;
} steps[] = {
    {copies_publish, 12}, {copies_back_up, 2}, {copies_replace_origin, 4},
    {copies_seal, 1},     {queue_publish, 7},  {queue_work, 7},
    {queue_change, 5},    {queue_redrive, 2},  {restart, 5},
    {toggle_leaf, 2},     {step_down, 3},      {fed_work, 5},
    {fed_restore, 1},
};

static void take_step(struct pipeline *p)
{
    unsigned total = 0;
    size_t i = 0;
    for (size_t k = 0; k < sizeof steps / sizeof steps[0]; k++)
        total += steps[k].weight;
    for (unsigned n = pipe_below(p, total); n >= steps[i].weight; i++)
        n -= steps[i].weight;
    steps[i].run(p);
}

static void take_steps(struct pipeline *p)
{
    copies_create(p);
    queue_create(p);
    fed_create(p);
    for (unsigned i = 0; i < STEPS && !pipe_failed(p); i++)
        take_step(p);
    copies_check(p);
    fed_work(p);
}

static const char *play(uint64_t seed, FILE *log, void (*script)(struct pipeline *))
{
    static char violation[sizeof((struct pipeline *)NULL)->violation];
    struct pipeline *p = calloc(1, sizeof *p);
    if (p == NULL)
        abort();
    p->log = log;
    pipe_open(p, seed);
    script(p);
    queue_drain(p);
    memcpy(violation, p->violation, sizeof violation);
    (void)sim_server_free(p->servers[0]);
    free(p);
    return violation[0] != '\0' ? violation : NULL;
}

const char *pipeline_sim(uint64_t seed, FILE *log)
{
    return play(seed, log, take_steps);
}

const char *pipeline_sim_old_filter(uint64_t seed, FILE *log)
{
    return play(2 * seed, log, queue_lead_with_old_filter);
}
