#include "simulations/jobs/jobs_sim.h"

#include "simulations/common/cluster_world.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { SERVERS = 4, ALL_SERVERS = (1 << SERVERS) - 1, JOBS = 30, ROUNDS = 4, PATIENCE_S = 90 };

#define WITHOUT_LETTER "{\"without_letter\":true}"

struct job {
    bool is_stored, is_finished;
    char ack[96]; /* the ack subject, while a worker has the job */
};

struct simulation {
    struct cluster_world w; /* first, for `take` */
    enum jobs_mode mode;
    bool is_queue, drains;
    bool holds_jobs;     /* The stream keeps the original of every dead letter. */
    const char *redrive; /* the body of the operator's redrives */
    struct job jobs[JOBS];
    unsigned hosts[2]; /* the servers of the jobs and of the dead letters, a bit for each */
    unsigned asked;
    char answer[4096]; /* to the request `asked` */
};

struct jobs_totals jobs_totals;

static unsigned draw(struct simulation *g, uint64_t n)
{
    return (unsigned)sched_below(g->w.sched, n);
}

/* ---- clients ---- */

static void reply(struct simulation *g, struct sim_client *c, struct job *j, const char *body)
{
    cluster_trace(&g->w, "job %td gets %s by %s", j - g->jobs, body, j->ack);
    sim_client_send(c, "PUB %s %zu\r\n%s\r\n", j->ack, strlen(body), body);
    j->is_finished |= strcmp(body, "+ACK") == 0;
    jobs_totals.terminated += strcmp(body, "+TERM") == 0;
    j->ack[0] = '\0';
}

static void take(struct cluster_world *w, struct sim_client *c, const struct sim_frame *f)
{
    struct simulation *g = (struct simulation *)w;
    const char *redriven = memmem(f->data, f->size, "\"redriven\":", 11);
    unsigned n;
    if (f->sid == 2 && f->reply[0] != '\0' && sscanf(f->data, "j%u ", &n) == 1 && n < JOBS) {
        snprintf(g->jobs[n].ack, sizeof g->jobs[n].ack, "%.95s", f->reply);
        if (g->drains)
            reply(g, c, &g->jobs[n], "+ACK");
    } else if (sscanf(f->subject, "_P.%*u.%u", &n) == 1 && n < JOBS) {
        g->jobs[n].is_stored = !f->refused && memmem(f->data, f->size, "\"error\"", 7) == NULL;
    } else if (sscanf(f->subject, "_A.%*u.%u", &n) == 1 && n == g->asked && !f->refused) {
        snprintf(g->answer, sizeof g->answer, "%.*s", (int)f->size, f->data);
    }
    jobs_totals.redriven += redriven != NULL ? (unsigned)strtoul(redriven + 11, NULL, 10) : 0;
}

static void send_request(struct simulation *g, const char *what, const char *body)
{
    struct sim_client *c = world_any_client(&g->w);
    g->answer[0] = '\0';
    sim_client_send(c, "PUB $JS.API.%s _A.%u.%u %zu\r\n%s\r\n", what, world_index_of(&g->w, c), ++g->asked,
                    strlen(body), body);
}

/* Repeats a request until it gets a reply without an error, and returns that reply. */
static const char *request(struct simulation *g, const char *what, const char *body)
{
    for (unsigned s = 0; s < PATIENCE_S && !g->w.failed; s++) {
        send_request(g, what, body);
        for (unsigned i = 0; i < 150 && g->answer[0] == '\0' && !g->w.failed; i++)
            world_pass_time(&g->w, 20 * MS);
        cluster_trace(&g->w, "%s: %.1500s", what, g->answer);
        if (g->answer[0] != '\0' && strstr(g->answer, "\"err_code\"") == NULL)
            return g->answer;
        world_pass_time(&g->w, SECOND);
    }
    world_violation(&g->w, "no good reply to %s: %.900s", what, g->answer);
    return "";
}

static void pull(struct simulation *g, unsigned batch)
{
    char body[64];
    struct sim_client *c = world_any_client(&g->w);
    int len = snprintf(body, sizeof body, "{\"batch\":%u,\"expires\":200000000}", batch);
    sim_client_send(c, "PUB $JS.API.CONSUMER.MSG.NEXT.S.c _R.%u %d\r\n%s\r\n", world_index_of(&g->w, c), len,
                    body);
    world_pass_time(&g->w, 300 * MS);
}

/* The workers reply for about one in `share` of the jobs that they have. */
static void work(struct simulation *g, unsigned share)
{
    static const char *const replies[] = {"+TERM", "+TERM", "+TERM", "+TERM",
                                          "+TERM", "-NAK",  "-NAK",  "+ACK"};
    for (struct job *j = g->jobs; j < g->jobs + JOBS; j++) {
        if (j->ack[0] != '\0' && draw(g, share) == 0)
            reply(g, world_any_client(&g->w), j, replies[draw(g, sizeof replies / sizeof replies[0])]);
    }
}

/* ---- the beginning ---- */

static void create_stream(struct simulation *g, char name, const char *more)
{
    char what[32], body[320];
    unsigned replicas = draw(g, 2) == 0 ? 1 : 3;
    bool is_async = replicas == 1 && g->mode != JOBS_WRITTEN && draw(g, 2) == 0;
    snprintf(what, sizeof what, "STREAM.CREATE.%c", name);
    snprintf(body, sizeof body, "{\"name\":\"%c\",\"num_replicas\":%u%s%s}", name, replicas,
             is_async ? ",\"persist_mode\":\"async\"" : "", more);
    const char *info = request(g, what, body);
    for (unsigned i = 0; i < SERVERS; i++) {
        char server[8];
        snprintf(server, sizeof server, "\"s%u\"", i + 1);
        g->hosts[name == 'D'] |= (unsigned)(strstr(info, server) != NULL) << i;
    }
}

static void create(struct simulation *g)
{
    static const char *const retentions[] = {"limits", "interest", "workqueue", "workqueue"};
    static const char *const settings[] = {"", "", ",\"midge.order_by\":\"subject\"",
                                           ",\"midge.order_by\":\"subject\",\"midge.stop_key\":\"true\""};
    char body[320];
    unsigned retention = draw(g, 4);
    g->is_queue = retention > 0;
    int64_t max_age = g->is_queue && draw(g, 2) == 0 ? (10 + draw(g, 60)) * SECOND : 0;
    snprintf(body, sizeof body, ",\"subjects\":[\"s.*\"],\"retention\":\"%s\",\"max_age\":%" PRId64,
             retentions[retention], max_age);
    create_stream(g, 'S', body);
    create_stream(g, 'D', "");
    const unsigned max_deliver = 1 + draw(g, 3);
    const char *setting = settings[draw(g, 4)];
    g->holds_jobs = strstr(setting, "stop_key") != NULL && max_age == 0;
    g->redrive = draw(g, 3) == 0 ? WITHOUT_LETTER : "";
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\","
             "\"ack_wait\":5000000000,\"max_deliver\":%u,\"metadata\":{\"midge.dead_letter\":\"D\"%s}}}",
             max_deliver, setting);
    request(g, "CONSUMER.CREATE.S.c", body);
}

/* A clean stop syncs the jobs in every mode. */
static void publish(struct simulation *g)
{
    for (unsigned id = 0; id < JOBS; id++) {
        struct sim_client *c = world_any_client(&g->w);
        sim_client_send(c, "PUB s.%u _P.%u.%u 4\r\nj%02u \r\n", draw(g, JOBS), world_index_of(&g->w, c), id,
                        id);
        world_pass_time(&g->w, 20 * MS);
    }
    world_pass_time(&g->w, SECOND);
    for (unsigned i = 0; i < SERVERS; i++)
        world_end(&g->w, i, EVENT_BIT(EVENT_STOP));
    world_recover(&g->w);
}

/* ---- rounds ---- */

static void cut_power(struct simulation *g, unsigned servers)
{
    cluster_trace(&g->w, "the servers %#x lose power", servers);
    for (unsigned i = 0; i < SERVERS; i++) {
        if ((servers >> i & 1) != 0)
            sim_server_cut_off(g->w.servers[i], SIM_END_POWER);
    }
    world_pass_time(&g->w, 20 * MS);
    site_collect_crashed(&g->w.site);
}

static void play_round(struct simulation *g)
{
    /* A job on its way is most at risk if one stream loses power and the other does not. */
    unsigned cut = draw(g, 3) == 0 ? 1 + draw(g, ALL_SERVERS) : g->hosts[draw(g, 2)];
    bool hangs = draw(g, 3) != 0;
    pull(g, 1 + draw(g, JOBS / 2));
    work(g, 2);
    world_pass_time(&g->w, sched_between(g->w.sched, 0, SECOND));
    for (unsigned i = 0; hangs && i < SERVERS; i++) {
        if ((cut >> i & 1) != 0)
            sim_server_stall(g->w.servers[i], SIM_STALL_JOBS);
    }
    cluster_trace(&g->w, "the disks %#x hang", hangs ? cut : 0);
    bool works =
        draw(g, 3) != 0; /* A hanging disk holds up the workers' replies, and the redrive after them. */
    if (works)
        work(g, 1);
    if (!works || draw(g, 2) == 0)
        send_request(g, "CONSUMER.REDRIVE.S.c", g->redrive);
    world_pass_time(&g->w, sched_between(g->w.sched, MS, draw(g, 3) == 0 ? 3 * SECOND : 150 * MS));
    cut_power(g, cut);
    world_pass_time(&g->w, draw(g, 4) == 0 ? 20 * SECOND : 0);
    world_recover(&g->w);
}

/* ---- the end ---- */

/* Returns the number after a key such as "\"held\":", or 0 if the reply lacks it. */
static unsigned number_in(const char *reply, const char *key)
{
    const char *at = strstr(reply, key);
    return at != NULL ? (unsigned)strtoul(at + strlen(key), NULL, 10) : 0;
}

static unsigned count_held(struct simulation *g)
{
    return number_in(request(g, "CONSUMER.INFO.S.c", ""), "\"held\":");
}

/* Purges the dead letters, so that only `without_letter` brings the held jobs back. */
static void redrive_without_letters(struct simulation *g)
{
    world_pass_time(&g->w, 30 * SECOND); /* The last deliveries time out, and their letters are stored. */
    request(g, "STREAM.PURGE.D", "");
    request(g, "CONSUMER.REDRIVE.S.c", ""); /* This completes a redrive that a power cut has interrupted. */
    const unsigned held = count_held(g);
    const char *plain = request(g, "CONSUMER.REDRIVE.S.c", "");
    if (number_in(plain, "\"redriven\":") != 0 || number_in(plain, "\"without_letter\":") != held)
        world_violation(&g->w, "%u jobs are held without a letter, but a redrive replies %.900s", held,
                        plain);
    if (count_held(g) != held)
        world_violation(&g->w, "a plain redrive has changed the %u held jobs", held);
    const char *all = request(g, "CONSUMER.REDRIVE.S.c", WITHOUT_LETTER);
    if (number_in(all, "\"redriven\":") != held || number_in(all, "\"without_letter\":") != 0)
        world_violation(&g->w, "%u jobs are held, but a redrive without letters replies %.900s", held, all);
    jobs_totals.without_letter += held;
    /* A power cut may undo the reply's effect under a sync interval, so the operator keeps the option. */
    g->redrive = WITHOUT_LETTER;
    cut_power(g, g->hosts[0]);
    world_recover(&g->w);
}

static bool is_drained(struct simulation *g)
{
    const char *info = request(g, "CONSUMER.INFO.S.c", "");
    return strstr(info, "\"num_ack_pending\":0,") != NULL && strstr(info, "\"num_pending\":0,") != NULL &&
           strstr(info, "\"held\"") == NULL &&
           strstr(request(g, "STREAM.INFO.D", ""), "\"messages\":0,") != NULL &&
           (!g->is_queue || strstr(request(g, "STREAM.INFO.S", ""), "\"messages\":0,") != NULL);
}

static void drain(struct simulation *g)
{
    g->drains = true;
    for (unsigned s = 0; !g->w.failed && !is_drained(g); s++) {
        if (s == PATIENCE_S)
            world_violation(&g->w, "the jobs do not drain: %.950s",
                            strstr(g->answer, "\"delivered\"") != NULL ? strstr(g->answer, "\"delivered\"")
                                                                       : g->answer);
        request(g, "CONSUMER.REDRIVE.S.c", g->redrive);
        pull(g, 4 * JOBS);
        world_pass_time(&g->w, SECOND);
    }
    for (unsigned id = 0; id < JOBS; id++) {
        if (g->jobs[id].is_stored && !g->jobs[id].is_finished)
            world_violation(&g->w, "job %u is lost", id);
    }
}

const char *jobs_sim(uint64_t seed, FILE *log)
{
    static const char *const keys[JOBS_MODES] = {"", ", replica_ack: written", ", sync_interval: \"2m\"",
                                                 ", replica_ack: written, sync_interval: \"2m\""};
    static struct simulation simulation;
    struct simulation *g = memset(&simulation, 0, sizeof simulation);
    g->mode = (enum jobs_mode)(seed % JOBS_MODES);
    g->w = (struct cluster_world){.size = SERVERS, .log = log, .jetstream = keys[g->mode], .take = take};
    world_open(&g->w, seed);
    world_pass_time(&g->w, 5 * SECOND);
    create(g);
    publish(g);
    for (unsigned round = 0; round < ROUNDS && !g->w.failed; round++)
        play_round(g);
    if (g->holds_jobs && !g->w.failed)
        redrive_without_letters(g);
    drain(g);
    world_stop(&g->w);
    sim_server_free(g->w.servers[0]);
    return g->w.failed ? g->w.violation : NULL;
}
