#include "simulations/common/cluster_world.h"

#include "sim/conditions.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

void cluster_trace(struct cluster_world *w, const char *fmt, ...)
{
    va_list args;
    if (w->log == NULL)
        return;
    fprintf(w->log, "%11.6f - ", (double)sched_now(w->sched) / 1e9);
    va_start(args, fmt);
    vfprintf(w->log, fmt, args);
    va_end(args);
    fputc('\n', w->log);
}

void world_violation(struct cluster_world *w, const char *fmt, ...)
{
    va_list args;
    if (w->failed)
        return;
    va_start(args, fmt);
    vsnprintf(w->violation, sizeof w->violation, fmt, args);
    va_end(args);
    w->failed = true;
    cluster_trace(w, "VIOLATION %s", w->violation);
}

unsigned world_index_of(const struct cluster_world *w, const struct sim_client *c)
{
    unsigned i = 0;
    while (w->clients[i] != c)
        i++;
    return i;
}

struct sim_client *world_any_client(struct cluster_world *w)
{
    unsigned i = (unsigned)sched_below(w->sched, w->size);
    while (w->clients[i] == NULL)
        i = (i + 1) % w->size;
    return w->clients[i];
}

static void listen_to_all(struct cluster_world *w)
{
    for (unsigned i = 0; i < w->size; i++) {
        struct sim_frame f;
        unsigned pings = 0;
        if (w->clients[i] == NULL)
            continue;
        const char *start = sim_client_text(w->clients[i]), *text = start;
        while (sim_frame_next(&text, &f, &pings))
            w->take(w, w->clients[i], &f);
        sim_client_consume(w->clients[i], (size_t)(text - start));
        for (; pings > 0; pings--)
            sim_client_send(w->clients[i], "PONG\r\n");
    }
}

/* ---- lost disks ---- */

static void close_admin(struct cluster_world *w)
{
    if (w->admin != NULL)
        sim_client_close(w->admin);
    w->admin = NULL;
}

static void poll_health(struct cluster_world *w)
{
    if (w->admin == NULL)
        return;
    const char *text = sim_client_text(w->admin);
    if (strstr(text, "\"status\":\"ok\"") != NULL) {
        cluster_trace(w, "server %u is healthy again", w->wiped);
        w->wiped = 0;
        close_admin(w);
        return;
    }
    sim_client_consume(w->admin, strlen(text));
    sim_client_send(w->admin,
                    "PONG\r\nPUB $SYS.REQ.SERVER.PING.HEALTHZ _H.%u 20\r\n{\"server_name\":\"s%u\"}\r\n",
                    w->site.applied[EVENT_NEW_DISK], w->wiped);
}

static void open_admin(struct cluster_world *w, unsigned server)
{
    w->admin = sim_client_new(w->servers[server], false);
    sim_client_send(w->admin, "CONNECT {\"verbose\":false,\"user\":\"s\",\"pass\":\"s\"}\r\nSUB _H.%u 1\r\n",
                    w->site.applied[EVENT_NEW_DISK]);
}

void world_pass_time(struct cluster_world *w, int64_t ns)
{
    for (; ns > 0 && !w->failed; ns -= SECOND) {
        sim_server_run(w->servers[0], ns < SECOND ? ns : SECOND);
        listen_to_all(w);
        poll_health(w);
    }
}

/* ---- servers ---- */

static void meet(struct cluster_world *w, unsigned server)
{
    struct sim_client *c = sim_client_new(w->servers[server], true);
    sim_client_send(c, "SUB _P.%u.* 1\r\nSUB _R.%u 2\r\nSUB _C.%u.* 3\r\nSUB _A.%u.* 4\r\n", server, server,
                    server, server);
    w->clients[server] = c;
}

static const char *config_of(void *world, unsigned server)
{
    return ((struct cluster_world *)world)->configs[server];
}

static void follow_server(void *world, unsigned server, bool up)
{
    struct cluster_world *w = world;
    if (up) {
        meet(w, server);
        if (w->wiped == server + 1)
            open_admin(w, server);
        return;
    }
    listen_to_all(w); /* The clients still get what the server has sent. */
    sim_client_close(w->clients[server]);
    w->clients[server] = NULL;
    if (w->wiped == server + 1)
        close_admin(w);
}

void world_end(struct cluster_world *w, unsigned server, uint32_t kinds)
{
    struct event e = event_draw(&w->site, kinds, NULL);
    e.server = server;
    w->died[server] |= e.kind != EVENT_STOP && e.kind != EVENT_LAME_DUCK;
    if (e.kind == EVENT_NEW_DISK)
        w->wiped = server + 1;
    (void)event_apply(&w->site, e);
}

bool world_fault_is_due(struct cluster_world *w, unsigned n)
{
    return rng_below(sched_rng(w->sched, RNG_FAULTS), n) == 0;
}

void world_inject_fault(struct cluster_world *w)
{
    struct rng *faults = sched_rng(w->sched, RNG_FAULTS);
    unsigned server = (unsigned)rng_below(faults, w->size), what = (unsigned)rng_below(faults, 9);
    bool may_wipe = w->wipes && (w->wiped == 0 || w->wiped == server + 1);
    if (what == 0)
        site_isolate(&w->site, server, false);
    else if (what < 3)
        (void)event_apply_any(&w->site, EVENT_BIT(EVENT_CUT_LINK) | EVENT_BIT(EVENT_RESET_LINK), server,
                              NULL);
    else if (what < 6)
        (void)event_apply_any(&w->site, EVENT_BIT(EVENT_CONDITION), server, NULL);
    else if (site_is_up(&w->site, server))
        world_end(w, server, EVENT_ENDS | (may_wipe ? EVENT_BIT(EVENT_NEW_DISK) : 0));
    else
        site_start(&w->site, server);
}

void world_restore(struct cluster_world *w)
{
    cluster_trace(w, "calm");
    events_end(&w->site);
}

void world_recover(struct cluster_world *w)
{
    world_restore(w);
    int64_t end = sched_now(w->sched) + RECOVERY_S * SECOND;
    for (unsigned i = 0; i < w->size && !w->failed;) {
        const char *why = conditions_unrecovered(w->servers[i]);
        if (why != NULL && sched_now(w->sched) > end)
            world_violation(w, "server %u does not recover: %.900s", i + 1, why);
        world_pass_time(w, why == NULL ? MS : SECOND);
        i = why == NULL ? i + 1 : 0;
    }
}

void world_open(struct cluster_world *w, uint64_t seed)
{
    char routes[32 * WORLD_SERVERS];
    for (unsigned i = 0, at = 0; i < w->size; i++)
        at += (unsigned)snprintf(routes + at, sizeof routes - at, "\"nats://10.0.0.%u:6222\"\n", i + 1);
    for (unsigned i = 0; i < w->size; i++) {
        snprintf(w->configs[i], sizeof w->configs[i],
                 "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nping_interval: \"10s\"\n"
                 "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [%s] }\n"
                 "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G%s }\n"
                 "accounts { $SYS { users: [{user: s, password: s}] } }\n%s",
                 i + 1, i + 1, i + 1, routes, w->jetstream != NULL ? w->jetstream : "",
                 w->log != NULL ? "debug: true\n" : "");
        unsigned loops = 1 + (unsigned)((seed + i) % 3);
        w->servers[i] = i == 0 ? sim_server_with_disk(seed, loops, w->configs[i])
                               : sim_server_beside(w->servers[0], loops, w->configs[i]);
        if (i == 0)
            sim_server_log(w->servers[0], w->log);
    }
    w->site = (struct event_site){.servers = w->servers,
                                  .count = w->size,
                                  .account = "$G",
                                  .skew_s = 3600,
                                  .timeout = 20 * MS,
                                  .log = w->log,
                                  .ctx = w,
                                  .config = config_of,
                                  .changed = follow_server};
    w->sched = sim_server_sched(w->servers[0]);
    for (unsigned i = 0; i < w->size; i++)
        meet(w, i);
}

void world_stop(struct cluster_world *w)
{
    for (unsigned i = 0; i < w->size; i++) {
        site_start(&w->site, i);
        sim_client_close(w->clients[i]);
    }
    close_admin(w);
    site_disconnect(&w->site);
    for (unsigned i = 0; i < w->size; i++)
        sim_server_end(w->servers[i], SIM_END_STOP);
}
