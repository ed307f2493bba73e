#include "sim/conditions.h"

#include "sim/sim_server_private.h"

#include <stdlib.h>
#include <string.h>

#define MS     INT64_C(1000000)
#define SECOND INT64_C(1000000000)

enum { ROUTES_TO_A_PEER = 4 }; /* the default pool, and the system account's route */

void conditions_change(struct sim_server *const *servers, unsigned count, int64_t skew_s, FILE *log)
{
    struct sched *sched = sim_server_sched(servers[0]);
    struct rng *faults = sched_rng(sched, RNG_FAULTS);
    unsigned a = (unsigned)rng_below(faults, count), what = (unsigned)rng_below(faults, 4);
    static const char *const names[] = {"clock offset", "link rate", "link delay", "disk stall"};
    int64_t skew = skew_s * SECOND / (rng_below(faults, 3) == 0 ? 60 : 1);
    const int64_t values[][2] = {
        {-skew, skew}, {8 << 10, 128 << 10}, {MS, 300 * MS}, {SIM_STALL_JOBS, SIM_STALL_ALL}};
    int64_t value = rng_below(faults, 3) == 0 ? 0 : rng_between(faults, values[what][0], values[what][1]);
    if (log != NULL)
        fprintf(log, "%11.6f - %s of s%u: %lld\n", (double)sched_now(sched) / 1e9, names[what], a + 1,
                (long long)value);
    if (what == 0)
        sim_server_skew(servers[a], value);
    for (unsigned b = 0; b < count && (what == 1 || what == 2); b++) {
        if (b != a)
            (what == 1 ? sim_narrow : sim_delay)(servers[b]->host, servers[a]->host, value);
    }
    if (what == 3 && servers[a]->server != NULL)
        sim_server_stall(servers[a], (enum sim_stall)value);
}

void conditions_clear(struct sim_server *const *servers, unsigned count)
{
    for (unsigned a = 0; a < count; a++) {
        for (unsigned b = 0; b < count; b++) {
            sim_narrow(servers[a]->host, servers[b]->host, 0);
            sim_delay(servers[a]->host, servers[b]->host, 0);
        }
        sim_server_skew(servers[a], 0);
        if (servers[a]->stalled)
            sim_server_stall(servers[a], SIM_STALL_NONE);
    }
}

const char *conditions_monitor(struct sim_server *s, const char *endpoint)
{
    static char reply[1 << 15];
    long long inbox = sched_now(sim_server_sched(s));
    struct sim_client *c = sim_client_new(s, false);
    sim_client_send(c,
                    "CONNECT {\"verbose\":false,\"user\":\"s\",\"pass\":\"s\"}\r\nSUB _H.%lld 1\r\n"
                    "PUB $SYS.REQ.SERVER.PING.%s _H.%lld 20\r\n{\"server_name\":\"s%u\"}\r\n",
                    inbox, endpoint, inbox, s->number + 1);
    for (unsigned i = 0; i < 600 && strstr(sim_client_text(c), "MSG ") == NULL; i++)
        sim_server_run(s, 5 * MS);
    const char *data = strstr(sim_client_sync(c), "\"data\":");
    snprintf(reply, sizeof reply, "%s", data != NULL ? data : "");
    sim_client_close(c);
    return reply;
}

uint64_t conditions_route_queue(struct sim_server *s)
{
    static const char key[] = "\"pending_size\":";
    const char *at = conditions_monitor(s, "ROUTEZ");
    uint64_t most = at[0] == '\0' ? UINT64_MAX : 0;
    while ((at = strstr(at, key)) != NULL) {
        at += sizeof key - 1;
        uint64_t bytes = strtoull(at, NULL, 10);
        most = bytes > most ? bytes : most;
    }
    return most;
}

const char *conditions_unrecovered(struct sim_server *s)
{
    const char *health = conditions_monitor(s, "HEALTHZ");
    if (strstr(health, "\"status\":\"ok\"") == NULL)
        return health;
    char routes[32];
    snprintf(routes, sizeof routes, "\"num_routes\":%u,",
             ROUTES_TO_A_PEER * (s->deployment->server_count - 1));
    if (strstr(conditions_monitor(s, "ROUTEZ"), routes) == NULL)
        return "a route is missing, or leads to a process that has ended";
    return conditions_route_queue(s) > ROUTE_QUEUE_MAX ? "the queue of a route is long" : NULL;
}
