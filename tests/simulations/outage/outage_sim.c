#include "simulations/outage/outage_sim.h"

#include "server/monitor/problem_text.h"
#include "server/monitor/view_request.h"
#include "server/server_private.h"
#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"
#include "sim/sim_frame.h"

#include <stdarg.h>
#include <stdlib.h>

enum { STREAMS = 3, EPISODES = 2, SILENCE_S = 60, EPISODE_S = 80, RECOVERY_S = 150, ROUND_S = 2 };

enum role { STREAM, CONSUMER, MIRROR, ROLES };

enum trouble { NONE, ENDED, HANGS, CUT_OFF, JOBS_STALL, LOOPS_STALL, WRITES_FAIL, DISK_FULL, TROUBLES };

static const char *const trouble_names[TROUBLES] = {
    "is well",      "ends",           "hangs", "is cut off", "stalls in fsync", "stalls in all calls",
    "cannot write", "has a full disk"};

static struct {
    struct cluster_rig rig;
    struct sim_client *clients[RIG_SERVERS_MAX];
    enum trouble troubles[RIG_SERVERS_MAX];
    int64_t served_at[STREAMS][ROLES];
    unsigned stored[STREAMS], copied[STREAMS]; /* the highest sequences in a PubAck and in the mirror */
    FILE *log;
    char violation[1024];
} g;

static int64_t now(void)
{
    return sched_now(sim_server_sched(g.rig.servers[0]));
}

static unsigned below(unsigned n)
{
    return (unsigned)rng_below(sched_rng(sim_server_sched(g.rig.servers[0]), RNG_FAULTS), n);
}

__attribute__((format(printf, 1, 2))) static void violate(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (g.violation[0] == '\0')
        vsnprintf(g.violation, sizeof g.violation, format, args);
    va_end(args);
}

static bool is_running(unsigned server)
{
    return g.troubles[server] != ENDED && g.troubles[server] != HANGS;
}

/* ---- clients ---- */

/* A request's reply subject is _A.<role><stream>. */
static void send_requests(struct sim_client *c)
{
    for (unsigned s = 0; s < STREAMS; s++) {
        sim_client_send(c, "PUB S%u _A.%d%u 1\r\nx\r\n", s, STREAM, s);
        sim_client_send(
            c, "PUB $JS.API.CONSUMER.MSG.NEXT.S%u.c _A.%d%u 26\r\n{\"batch\":9,\"no_wait\":true}\r\n", s,
            CONSUMER, s);
        sim_client_send(c, "PUB $JS.API.DIRECT.GET.M%u.S%u _A.%d%u 0\r\n\r\n", s, s, MIRROR, s);
    }
}

static unsigned number_after(const struct sim_frame *f, const char *key)
{
    const char *from = f->header[0] != '\0' ? f->header : f->data;
    const char *at = memmem(from, (size_t)(f->data - from) + f->size, key, strlen(key));
    return at == NULL ? 0 : (unsigned)strtoul(at + strlen(key), NULL, 10);
}

/* A delivery keeps the subject of its message. A mirror serves if it advances, or has nothing to copy. */
static void take(const struct sim_frame *f)
{
    bool is_delivery = f->subject[0] == 'S';
    unsigned role = is_delivery ? CONSUMER : (unsigned)(f->subject[3] - '0');
    unsigned s = (unsigned)(f->subject[is_delivery ? 1 : 4] - '0');
    unsigned seq = number_after(f, role == STREAM ? "\"seq\":" : "Nats-Sequence: ");
    bool serves = role == STREAM     ? seq > 0
                  : role == CONSUMER ? is_delivery || number_after(f, "NATS/1.0 ") / 100 == 4
                                     : seq > g.copied[s] || (seq > 0 && seq >= g.stored[s]);
    unsigned *highest = role == STREAM ? &g.stored[s] : &g.copied[s];
    if (role != CONSUMER && seq > *highest)
        *highest = seq;
    if (serves)
        g.served_at[s][role] = now();
}

static void run_round(void)
{
    for (unsigned i = 0; i < g.rig.count; i++) {
        if (is_running(i) && g.clients[i] == NULL)
            g.clients[i] = rig_client(&g.rig, i, false);
        if (is_running(i))
            send_requests(g.clients[i]);
    }
    rig_run(&g.rig, ROUND_S * RIG_SECOND);
    for (unsigned i = 0; i < g.rig.count; i++) {
        const char *text = g.clients[i] == NULL ? "" : sim_client_text(g.clients[i]), *at = text;
        unsigned pings = 0;
        for (struct sim_frame f; sim_frame_next(&at, &f, &pings);)
            take(&f);
        if (at > text)
            sim_client_consume(g.clients[i], (size_t)(at - text));
        if (pings > 0)
            sim_client_send(g.clients[i], "PONG\r\n");
    }
}

/* ---- the checks ---- */

/* Returns whether the problems of a running server contain the text. */
static bool is_reported(const char *text)
{
    bool found = false;
    for (unsigned i = 0; i < g.rig.count && !found; i++) {
        if (!is_running(i))
            continue;
        struct server *server = sim_server_core(g.rig.servers[i]);
        struct codec_out out = {.grow = array_grow_out};
        struct codec_json_writer w = codec_json_writer_on(&out);
        codec_json_object(&w);
        problem_book_write(&server->monitor->problems.book, &w, accounts_now(&server->host.accounts),
                           &(struct problem_filter){0}, PROBLEM_ITEMS_MAX, true);
        found = memmem(out.ptr, out.len, text, strlen(text)) != NULL;
        free(out.ptr);
    }
    return found;
}

static bool is_named(unsigned s, enum role role)
{
    char stream[64], consumer[64];
    snprintf(stream, sizeof stream, "\"stream\":\"%c%u\",\"%s", role == MIRROR ? 'M' : 'S', s, "detail");
    snprintf(consumer, sizeof consumer, "\"stream\":\"%c%u\",\"%s", role == MIRROR ? 'M' : 'S', s,
             role == CONSUMER ? "consumer\":\"c\"" : "subject");
    return is_reported(stream) || is_reported(consumer);
}

/* A server whose JetStream hangs cannot name its streams. Only the meta leader would miss it. */
static bool is_beyond_sight(void)
{
    return is_reported("\"jetstream_stalled\"") &&
           (g.rig.count == 1 || is_reported("\"no_meta_leader\"") || is_reported("\"no_quorum\""));
}

static void check_silence(void)
{
    static const char *const roles[ROLES] = {"stream", "the consumer of", "the mirror of"};
    for (unsigned s = 0; s < STREAMS; s++) {
        for (enum role role = STREAM; role < ROLES; role++) {
            if (now() - g.served_at[s][role] > SILENCE_S * RIG_SECOND && !is_named(s, role) &&
                !is_beyond_sight())
                violate("%s S%u has not served for a minute, and no problem names it", roles[role], s);
        }
    }
}

static bool has_recovered(void)
{
    bool serve = true;
    for (unsigned i = 0; i < STREAMS * ROLES; i++)
        serve = serve && g.served_at[i / ROLES][i % ROLES] == now();
    return serve && !is_reported("\"name\"");
}

/* ---- troubles ---- */

static void set_trouble(unsigned server, enum trouble trouble, bool on)
{
    struct sim_server *s = g.rig.servers[server];
    struct sim_disk *disk = sim_server_disk(s);
    if (g.log != NULL)
        fprintf(g.log, "s%u %s\n", server + 1, trouble_names[on ? trouble : NONE]);
    g.troubles[server] = on ? trouble : NONE;
    if (trouble == ENDED || trouble == HANGS)
        g.clients[server] = NULL;
    if (trouble == ENDED)
        (on ? rig_kill : rig_start)(&g.rig, server);
    else if (trouble == CUT_OFF)
        rig_isolate(&g.rig, server, on);
    else if (trouble == WRITES_FAIL && on)
        sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .error = -EIO});
    else if (trouble == WRITES_FAIL)
        sim_disk_heal(disk);
    else if (trouble == DISK_FULL)
        sim_disk_limit(disk, on ? 1 : 0, 0);
    else
        sim_server_stall(s, !on                     ? SIM_STALL_NONE
                            : trouble == HANGS      ? SIM_STALL_PROCESS
                            : trouble == JOBS_STALL ? SIM_STALL_JOBS
                                                    : SIM_STALL_ALL);
}

static const char *jsz_subject(unsigned server)
{
    static char subject[128];
    snprintf(subject, sizeof subject, "$SYS.REQ.SERVER.%s.JSZ",
             sim_server_core(g.rig.servers[server])->identity.id);
    return subject;
}

/* One server of a cluster stays well, so that somebody can report. A single server keeps running. */
static void run_episode(void)
{
    unsigned count = g.rig.count, first = below(count), hit = count == 1 ? 1 : 1 + below(count - 1);
    for (unsigned i = 0; i < hit; i++) {
        unsigned least = count == 1 ? JOBS_STALL : ENDED;
        set_trouble((first + i) % count, (enum trouble)(least + below(TROUBLES - least)), true);
    }
    for (int64_t end = now() + EPISODE_S * RIG_SECOND; now() < end && g.violation[0] == '\0';) {
        run_round();
        check_silence();
    }
    for (unsigned i = 0; g.log != NULL && g.violation[0] != '\0' && i < count; i++) {
        if (g.troubles[i] == NONE || g.troubles[i] >= WRITES_FAIL)
            fprintf(g.log, "s%u: %s\n", i + 1,
                    rig_request(&g.rig, i, true, jsz_subject(i), "{\"streams\":true,\"accounts\":true}",
                                RIG_SECOND));
    }
    for (unsigned i = 0; i < count; i++) {
        if (g.troubles[i] != NONE)
            set_trouble(i, g.troubles[i], false);
    }
    for (int64_t end = now() + RECOVERY_S * RIG_SECOND; g.violation[0] == '\0';) {
        run_round();
        if (has_recovered())
            break;
        if (now() > end)
            violate("%d s after the troubles, %s", RECOVERY_S,
                    is_reported("\"name\"") ? "a problem remains"
                                            : "something does not serve, and no problem names it");
    }
}

/* ---- the run ---- */

__attribute__((format(printf, 3, 4))) static void create(const char *request, unsigned s, const char *format,
                                                         ...)
{
    char subject[64], body[256];
    va_list args;
    snprintf(subject, sizeof subject, "$JS.API.%s%u%s", request, s, request[0] == 'C' ? ".c" : "");
    va_start(args, format);
    vsnprintf(body, sizeof body, format, args);
    va_end(args);
    if (!rig_await(&g.rig, 0, subject, body, "\"config\""))
        violate("%s has failed", subject);
}

static unsigned replicas(void)
{
    return g.rig.count > 1 && below(2) == 0 ? 3 : 1;
}

const char *outage_sim(uint64_t seed, FILE *log)
{
    memset(&g, 0, sizeof g);
    g.log = log;
    rig_open(&g.rig, seed, seed % 5 == 0 ? 1 : seed % 5 == 1 ? 5 : 3, "");
    if (log != NULL)
        sim_server_log(g.rig.servers[0], log);
    for (unsigned s = 0; s < STREAMS; s++) {
        create("STREAM.CREATE.S", s, "{\"name\":\"S%u\",\"num_replicas\":%u}", s, replicas());
        create("CONSUMER.CREATE.S", s,
               "{\"stream_name\":\"S%u\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"none\",\"num_"
               "replicas\":%u}}",
               s, below(2));
        create("STREAM.CREATE.M", s,
               "{\"name\":\"M%u\",\"mirror\":{\"name\":\"S%u\"},\"allow_direct\":true,\"num_replicas\":%u}",
               s, s, replicas());
    }
    for (unsigned i = 0; i < 3; i++)
        run_round();
    for (unsigned i = 0; i < EPISODES && g.violation[0] == '\0'; i++)
        run_episode();
    rig_close(&g.rig);
    return g.violation[0] != '\0' ? g.violation : NULL;
}
