#include "sim/cluster_rig.h"
#include "sim/sim_server_private.h"

#include "sim/events.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define INFO "$JS.API.STREAM.INFO.S"

enum { CONFIG_MAX = 1024, PUBLISH_WINDOW = 200 };

/* ---- servers ---- */

static const char *config_of(const struct cluster_rig *r, unsigned server, char text[CONFIG_MAX])
{
    unsigned n = server + 1;
    int at = snprintf(text, CONFIG_MAX,
                      "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nno_auth_user: a\nsystem_account: SYS\n"
                      "accounts { SYS { users: [{user: s, password: s}] },"
                      " A { jetstream: %s, users: [{user: a, password: a}] }\n%s }\n"
                      "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, %s }\n",
                      n, n, r->limits != NULL ? r->limits : "enabled", r->accounts != NULL ? r->accounts : "",
                      r->jetstream);
    if (r->tag != NULL)
        at += snprintf(text + at, CONFIG_MAX - (size_t)at, "server_tags: \"%s\"\n", r->tag);
    if (r->more != NULL)
        at += snprintf(text + at, CONFIG_MAX - (size_t)at, "%s\n", r->more);
    if (r->routes == 1)
        return text;
    at += snprintf(text + at, CONFIG_MAX - (size_t)at,
                   "cluster { %s name: c, ping_interval: \"2s\", listen: \"10.0.0.%u:6222\", routes: [",
                   r->cluster != NULL ? r->cluster : "", n);
    for (unsigned i = 1; i <= r->routes; i++)
        at += snprintf(text + at, CONFIG_MAX - (size_t)at, "\"nats://10.0.0.%u:6222\"\n", i);
    snprintf(text + at, CONFIG_MAX - (size_t)at, "] }\n");
    return text;
}

void rig_grow(struct cluster_rig *r)
{
    char text[CONFIG_MAX];
    r->servers[r->count] = sim_server_beside(r->servers[0], 1 + r->count % 2, config_of(r, r->count, text));
    r->count++;
}

void rig_open(struct cluster_rig *r, uint64_t seed, unsigned count, const char *jetstream)
{
    rig_open_with(r, seed, count, jetstream, "");
}

void rig_open_with(struct cluster_rig *r, uint64_t seed, unsigned count, const char *jetstream,
                   const char *cluster)
{
    char text[CONFIG_MAX];
    const char *offset = getenv("RIG_SEED");
    if (offset != NULL)
        seed += strtoull(offset, NULL, 10);
    *r = (struct cluster_rig){.count = 1, .routes = count, .jetstream = jetstream, .cluster = cluster};
    r->servers[0] = sim_server_with_disk(seed, 1, config_of(r, 0, text));
    if (getenv("LOG") != NULL)
        sim_server_log(r->servers[0], stdout);
    while (r->count < count)
        rig_grow(r);
    for (unsigned i = 0; i < count; i++)
        rig_await_monitor(r, i, "HEALTHZ", "\"status\":\"ok\"");
    rig_run(r, 2 * RIG_SECOND);
}

/* The rig connects again after a start or a reload. */
static const char *config_for_site(void *rig, unsigned server)
{
    static char text[CONFIG_MAX];
    struct cluster_rig *r = rig;
    r->clients[server][0] = r->clients[server][1] = NULL;
    return config_of(r, server, text);
}

void rig_site(struct cluster_rig *r, struct event_site *site, FILE *log)
{
    *site = (struct event_site){.servers = r->servers,
                                .count = r->count,
                                .account = "A",
                                .skew_s = 3600,
                                .log = log,
                                .ctx = r,
                                .config = config_for_site};
}

void rig_close(struct cluster_rig *r)
{
    sim_server_free(r->servers[0]);
}

void rig_run(struct cluster_rig *r, int64_t ns)
{
    sim_server_run(r->servers[0], ns);
}

void rig_stop(struct cluster_rig *r, unsigned server)
{
    r->servers[server]->done = false;
    server_end(sim_server_core(r->servers[server]));
    for (unsigned i = 0; i < 300 && !r->servers[server]->done; i++)
        rig_run(r, 20 * RIG_MS);
    sim_server_end(r->servers[server], SIM_END_STOP);
}

/* The machine runs a server without JetStream and routes meanwhile, which resets the old connections. */
void rig_kill(struct cluster_rig *r, unsigned server)
{
    char config[64];
    snprintf(config, sizeof config, "listen: \"10.0.0.%u:4222\"\n", server + 1);
    sim_server_end(r->servers[server], SIM_END_KILL);
    sim_server_again(r->servers[server], config);
    sim_server_end(r->servers[server], SIM_END_STOP);
}

void rig_start(struct cluster_rig *r, unsigned server)
{
    char text[CONFIG_MAX];
    r->clients[server][0] = r->clients[server][1] = NULL;
    sim_server_again(r->servers[server], config_of(r, server, text));
}

bool rig_try_start(struct cluster_rig *r, unsigned server)
{
    char text[CONFIG_MAX], refusal[SIM_REFUSAL_MAX];
    r->clients[server][0] = r->clients[server][1] = NULL;
    return sim_server_try(r->servers[server], config_of(r, server, text), refusal);
}

bool rig_reload(struct cluster_rig *r, unsigned server)
{
    char text[CONFIG_MAX];
    return sim_server_reload(r->servers[server], config_of(r, server, text));
}

void rig_stall(struct cluster_rig *r, unsigned from, unsigned to, bool on)
{
    sim_cut(sim_server_host(r->servers[from]), sim_server_host(r->servers[to]), on);
}

void rig_isolate(struct cluster_rig *r, unsigned server, bool cut)
{
    for (unsigned i = 0; i < r->count; i++) {
        if (i == server)
            continue;
        rig_stall(r, i, server, cut);
        rig_stall(r, server, i, cut);
    }
}

void rig_narrow(struct cluster_rig *r, unsigned server, int64_t rate)
{
    for (unsigned i = 0; i < r->count; i++) {
        if (i != server)
            sim_narrow(sim_server_host(r->servers[i]), sim_server_host(r->servers[server]), rate);
    }
}

uint64_t rig_carried(struct cluster_rig *r, unsigned server)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < r->count; i++)
        bytes += i == server
                     ? 0
                     : sim_carried(sim_server_host(r->servers[i]), sim_server_host(r->servers[server]));
    return bytes;
}

/* ---- requests ---- */

struct sim_client *rig_client(struct cluster_rig *r, unsigned server, bool system)
{
    struct sim_client *c = sim_client_new(r->servers[server], false);
    const char *user = system ? "s" : "a";
    sim_client_send(c,
                    "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true,\"user\":\"%s\","
                    "\"pass\":\"%s\"}\r\nSUB _A.* 1\r\n",
                    user, user);
    sim_client_sync(c);
    return c;
}

const char *rig_request(struct cluster_rig *r, unsigned server, bool system, const char *subject,
                        const char *body, int64_t timeout)
{
    struct sim_client **kept = &r->clients[server][system];
    const char *text;
    if (*kept == NULL || !sim_client_settle(*kept, &text)) /* it has missed the server's PINGs */
        *kept = rig_client(r, server, system);
    struct sim_client *c = *kept;
    unsigned n = ++r->requests; /* a late reply must not pass for that of a later request */
    sim_client_send(c, "UNSUB 2\r\n");
    sim_client_sync(c);
    sim_client_send(c, "SUB _B.%u 2\r\nPUB %s _B.%u %zu\r\n%s\r\n", n, subject, n, strlen(body), body);
    for (int64_t waited = 0; waited < timeout && strstr(sim_client_text(c), "MSG ") == NULL;
         waited += 20 * RIG_MS)
        rig_run(r, 20 * RIG_MS);
    text = sim_client_sync(c);
    snprintf(r->reply, sizeof r->reply, "%s", strstr(text, "MSG ") != NULL ? text : "");
    return r->reply;
}

bool rig_expect(struct cluster_rig *r, unsigned server, const char *subject, const char *body,
                const char *wanted)
{
    if (strstr(rig_request(r, server, false, subject, body, 5 * RIG_SECOND), wanted) != NULL)
        return true;
    printf("s%u did not reply to %s with %s; reply: %s\n", server + 1, subject, wanted, r->reply);
    return false;
}

static bool await(struct cluster_rig *r, unsigned server, bool system, const char *subject, const char *body,
                  const char *wanted)
{
    struct sched *clock = sim_server_sched(r->servers[0]);
    for (int64_t end = sched_now(clock) + 60 * RIG_SECOND; sched_now(clock) < end; rig_run(r, 200 * RIG_MS)) {
        if (strstr(rig_request(r, server, system, subject, body, 3 * RIG_SECOND), wanted) != NULL)
            return true;
    }
    printf("s%u never replied to %s with %s; last reply: %s\n", server + 1, subject, wanted, r->reply);
    return false;
}

bool rig_await(struct cluster_rig *r, unsigned server, const char *subject, const char *body,
               const char *wanted)
{
    return await(r, server, false, subject, body, wanted);
}

bool rig_await_system(struct cluster_rig *r, unsigned server, const char *subject, const char *body,
                      const char *wanted)
{
    return await(r, server, true, subject, body, wanted);
}

struct monitor_request {
    char subject[64], body[128];
};

static struct monitor_request monitor_request(unsigned server, const char *endpoint)
{
    struct monitor_request m;
    snprintf(m.subject, sizeof m.subject, "$SYS.REQ.SERVER.PING.%s", endpoint);
    snprintf(m.body, sizeof m.body, "{\"server_name\":\"s%u\"%s}", server + 1,
             strcmp(endpoint, "JSZ") == 0 ? ",\"streams\":true" : "");
    return m;
}

const char *rig_monitor(struct cluster_rig *r, unsigned server, const char *endpoint)
{
    const struct monitor_request m = monitor_request(server, endpoint);
    return rig_request(r, server, true, m.subject, m.body, RIG_SECOND);
}

bool rig_await_monitor(struct cluster_rig *r, unsigned server, const char *endpoint, const char *wanted)
{
    const struct monitor_request m = monitor_request(server, endpoint);
    return await(r, server, true, m.subject, m.body, wanted);
}

bool rig_await_copy(struct cluster_rig *r, unsigned server, uint64_t messages)
{
    char wanted[64];
    snprintf(wanted, sizeof wanted, "\"state\":{\"messages\":%" PRIu64 ",", messages);
    return rig_await_monitor(r, server, "JSZ", wanted) &&
           rig_await_monitor(r, server, "HEALTHZ", "\"status\":\"ok\"");
}

bool rig_lead_meta(struct cluster_rig *r, unsigned server)
{
    char body[64], wanted[64];
    snprintf(body, sizeof body, "{\"placement\":{\"preferred\":\"s%u\"}}", server + 1);
    snprintf(wanted, sizeof wanted, "\"meta_cluster\":{\"name\":\"c\",\"leader\":\"s%u\"", server + 1);
    for (int i = 0; i < 20; i++) {
        if (strstr(rig_monitor(r, server, "JSZ"), wanted) != NULL)
            return true;
        rig_request(r, server, true, "$JS.API.META.LEADER.STEPDOWN", body, RIG_SECOND);
        rig_run(r, RIG_SECOND);
    }
    return false;
}

/* ---- the stream ---- */

bool rig_create(struct cluster_rig *r, unsigned server, const char *config)
{
    char body[512];
    snprintf(body, sizeof body, "{\"name\":\"S\",\"subjects\":[\"s.>\"],%s}", config);
    return rig_await(r, server, "$JS.API.STREAM.CREATE.S", body, r->count > 1 ? "raft_group" : "\"created\"");
}

bool rig_publish(struct cluster_rig *r, unsigned server, uint64_t first, uint64_t last, unsigned subjects,
                 size_t size)
{
    if (!rig_await(r, server, INFO, "", "\"leader\":"))
        return false;
    rig_run(r, 200 * RIG_MS); /* the leader's subscription has reached this server */
    struct sim_client *c = rig_client(r, server, false);
    char *body = malloc(size + 32), ack[32];
    if (body == NULL)
        abort();
    memset(body, 'p', size + 32);
    for (uint64_t n = first; n <= last; n++) {
        for (size_t i = 32; r->noise && i < size; i++)
            body[i] = (char)('0' + sched_below(sim_server_sched(r->servers[0]), 64));
        body[snprintf(body, 32, "message-%" PRIu64 "-", n)] = 'p';
        sim_client_send(c, "PUB s.%" PRIu64 " _A.1 %zu\r\n%.*s\r\n", n % subjects, size, (int)size, body);
        snprintf(ack, sizeof ack, "\"seq\":%" PRIu64 "}", n);
        if (n == last || n % PUBLISH_WINDOW == 0)
            sim_client_expect(c, ack);
    }
    free(body);
    sim_client_close(c);
    return true;
}

static bool lead(struct cluster_rig *r, unsigned server, const char *info, const char *step_down)
{
    char body[64], wanted[32];
    snprintf(body, sizeof body, "{\"placement\":{\"preferred\":\"s%u\"}}", server + 1);
    snprintf(wanted, sizeof wanted, "\"leader\":\"s%u\"", server + 1);
    for (int i = 0; i < 20 && rig_await(r, server, info, "", "\"leader\":"); i++) {
        if (strstr(r->reply, wanted) != NULL)
            return true;
        rig_request(r, server, false, step_down, body, RIG_SECOND);
        rig_run(r, RIG_SECOND);
    }
    return false;
}

bool rig_lead(struct cluster_rig *r, unsigned server)
{
    return lead(r, server, INFO, "$JS.API.STREAM.LEADER.STEPDOWN.S");
}

bool rig_lead_consumer(struct cluster_rig *r, unsigned server, const char *consumer)
{
    char info[128], step_down[128];
    snprintf(info, sizeof info, "$JS.API.CONSUMER.INFO.S.%s", consumer);
    snprintf(step_down, sizeof step_down, "$JS.API.CONSUMER.LEADER.STEPDOWN.S.%s", consumer);
    return lead(r, server, info, step_down);
}

unsigned rig_replicas(struct cluster_rig *r, unsigned server, unsigned order[RIG_SERVERS_MAX])
{
    static const char *const roles[] = {"leader", "name"};
    bool listed[RIG_SERVERS_MAX] = {false};
    unsigned count = 0;
    rig_await(r, server, INFO, "", "\"leader\":");
    for (size_t role = 0; role < 2; role++) {
        for (unsigned i = 0; i < r->count; i++) {
            char text[32];
            snprintf(text, sizeof text, "\"%s\":\"s%u\"", roles[role], i + 1);
            if (!listed[i] && strstr(r->reply, text) != NULL) {
                listed[i] = true;
                order[count++] = i;
            }
        }
    }
    for (unsigned i = 0, at = count; i < r->count; i++) {
        if (!listed[i])
            order[at++] = i;
    }
    return count;
}
