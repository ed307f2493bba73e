#include "simulations/written/written_sim.h"

#include "simulations/common/cluster_world.h"
#include "simulations/common/replica_read.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    STREAMS = 2,
    QUEUE = 1,
    MESSAGES = 2000,
    SEQUENCES = MESSAGES,
    ROUNDS = 4,
    PATIENCE_S = 90,
    PAD = 3000
};

#define WINDOW        (100 * MS)
#define WINDOW_SPREAD (150 * MS)
#define NEVER         INT64_MAX

enum crash { KILL_ALL, KILL_BESIDE_CUT, CUT_ONE, CUT_IN_TURN, CUT_ALL_BUT_ONE, CUT_ALL, CRASHES };

/* A message lies in the stream `id % STREAMS`. It is published once, but a link that heals can bring a copy
 * to a former leader, so it has a message ID. */
struct sim_message {
    uint64_t seq; /* of its PubAck; 0: it has none, or it was lost as the mode allows */
    int64_t acked_at;
    bool answered;  /* a worker has sent its ack */
    bool confirmed; /* that was confirmed, and no quorum has lost power since */
    bool is_over;   /* the confirmation preceded the last recovery */
};

/* What one replica has of a stream. */
struct listing {
    unsigned id_at[SEQUENCES]; /* the ID plus 1, or 0 */
    bool is_complete;
};

struct simulation {
    struct cluster_world w; /* first, for `take` */
    bool by_metadata, encrypted;
    struct sim_message messages[MESSAGES];
    unsigned count, asked;
    bool all_hang;
    int64_t ended_at;              /* of the crash whose last acks are still arriving, or NEVER */
    int64_t risk_from, risk_until; /* the acks that this round's crash may undo */
    char answer[4096];             /* to the request `asked` */
    struct listing listing;        /* likewise */
};

struct written_totals written_totals;

static unsigned draw(struct simulation *g, uint64_t n)
{
    return (unsigned)sched_below(g->w.sched, n);
}

/* ---- clients ---- */

static struct sim_message *publish(struct simulation *g, struct sim_client *c, unsigned stream)
{
    g->count += g->count % STREAMS != stream;
    if (g->count >= MESSAGES)
        abort();
    unsigned id = g->count++;
    int pad = draw(g, 5) == 0 ? (int)draw(g, PAD) + 1 : 1;
    char header[64];
    int head = snprintf(header, sizeof header, "NATS/1.0\r\nNats-Msg-Id: %u\r\n\r\n", id);
    sim_client_send(c, "HPUB s%u.x _P.%u.%u %d %d\r\n%sm%u %0*d\r\n", stream, world_index_of(&g->w, c), id,
                    head, head + snprintf(NULL, 0, "m%u %0*d", id, pad, 0), header, id, pad, 0);
    return &g->messages[id];
}

static void pull(struct simulation *g, struct sim_client *c, unsigned stream, unsigned batch)
{
    char body[64];
    int len = snprintf(body, sizeof body, "{\"batch\":%u,\"expires\":1000000000}", batch);
    sim_client_send(c, "PUB $JS.API.CONSUMER.MSG.NEXT.S%u.c _R.%u %d\r\n%s\r\n", stream,
                    world_index_of(&g->w, c), len, body);
}

static void take_pub_ack(struct simulation *g, unsigned id, const struct sim_frame *f)
{
    const char *seq = memmem(f->data, f->size, "\"seq\":", 6);
    int64_t now = sched_now(g->w.sched);
    if (f->refused || seq == NULL || memmem(f->data, f->size, "\"error\"", 7) != NULL)
        return;
    g->messages[id].seq = strtoull(seq + 6, NULL, 10);
    g->messages[id].acked_at = now < g->ended_at ? now : g->ended_at;
    cluster_trace(&g->w, "message %u is at %" PRIu64 " of S%u", id, g->messages[id].seq, id % STREAMS);
    written_totals.acked++;
    written_totals.acked_unsynced += g->all_hang;
}

static void take_delivery(struct simulation *g, struct sim_client *c, const struct sim_frame *f)
{
    unsigned id;
    if (f->reply[0] == '\0' || sscanf(f->data, "m%u ", &id) != 1 || id >= g->count)
        return;
    bool answers = draw(g, 4) != 0;
    cluster_trace(&g->w, "message %u comes by %s%s", id, f->reply, answers ? ", and is acknowledged" : "");
    if (g->messages[id].is_over)
        world_violation(&g->w, "message %u comes again after its confirmed ack", id);
    g->messages[id].answered |= answers;
    if (answers)
        sim_client_send(c, "PUB %s _C.%u.%u 0\r\n\r\n", f->reply, world_index_of(&g->w, c), id);
}

static void take_listed(struct simulation *g, const struct sim_frame *f)
{
    const char *seq = memmem(f->header, (size_t)(f->data - f->header), "Nats-Sequence: ", 15);
    unsigned id;
    if (f->size > 0 && seq != NULL && sscanf(f->data, "m%u ", &id) == 1)
        g->listing.id_at[strtoul(seq + 15, NULL, 10) % SEQUENCES] = id + 1;
    else
        g->listing.is_complete =
            strncmp(f->header, "NATS/1.0 204", 12) == 0 || strncmp(f->header, "NATS/1.0 404", 12) == 0;
}

static void take(struct cluster_world *w, struct sim_client *c, const struct sim_frame *f)
{
    struct simulation *g = (struct simulation *)w;
    unsigned n;
    if (sscanf(f->subject, "_P.%*u.%u", &n) == 1) {
        take_pub_ack(g, n, f);
    } else if (f->sid == 2) {
        take_delivery(g, c, f);
    } else if (sscanf(f->subject, "_C.%*u.%u", &n) == 1) {
        g->messages[n].confirmed |= !f->refused;
    } else if (sscanf(f->subject, "_A.%*u.%u", &n) == 1 && n == g->asked && !f->refused) {
        if (f->header[0] != '\0' && f->data[0] != '{')
            take_listed(g, f);
        else
            snprintf(g->answer, sizeof g->answer, "%.*s", (int)f->size, f->data);
    }
}

/* Publishes and pulls through the running servers, in so many steps of up to `apart`. */
static void work(struct simulation *g, unsigned steps, int64_t apart)
{
    for (unsigned i = 0; i < steps && !g->w.failed; i++) {
        struct sim_client *c = world_any_client(&g->w);
        publish(g, c, draw(g, STREAMS));
        if (draw(g, 3) == 0)
            pull(g, c, draw(g, STREAMS), 1 + draw(g, 10));
        world_pass_time(&g->w, sched_between(g->w.sched, MS, apart));
    }
}

/* ---- requests ---- */

static void send_request(struct simulation *g, struct sim_client *c, const char *what, unsigned stream,
                         const char *body)
{
    g->answer[0] = '\0';
    sim_client_send(c, "PUB $JS.API.%s.S%u%s _A.%u.%u %zu\r\n%s\r\n", what, stream,
                    strncmp(what, "CONSUMER", 8) == 0 ? ".c" : "", world_index_of(&g->w, c), ++g->asked,
                    strlen(body), body);
}

/* Repeats a request until it gets a reply that has neither an error nor the text `unwanted`. */
static void request(struct simulation *g, const char *what, unsigned stream, const char *body,
                    const char *unwanted)
{
    for (unsigned s = 0; s < PATIENCE_S && !g->w.failed; s++) {
        send_request(g, world_any_client(&g->w), what, stream, body);
        for (unsigned i = 0; i < 100 && g->answer[0] == '\0'; i++)
            world_pass_time(&g->w, 20 * MS);
        cluster_trace(&g->w, "%s S%u: %.1500s", what, stream, g->answer);
        if (g->answer[0] != '\0' && strstr(g->answer, "\"error\"") == NULL &&
            strstr(g->answer, unwanted) == NULL)
            return;
        world_pass_time(&g->w, SECOND);
    }
    world_violation(&g->w, "no good reply to %s of S%u: %.900s", what, stream, g->answer);
}

static void configure(struct simulation *g, const char *what, unsigned stream, unsigned replicas)
{
    char body[256];
    snprintf(body, sizeof body,
             "{\"name\":\"S%u\",\"subjects\":[\"s%u.*\"],\"num_replicas\":%u,\"allow_direct\":true,"
             "\"duplicate_window\":86400000000000,\"retention\":\"%s\"%s}",
             stream, stream, replicas, stream == QUEUE ? "workqueue" : "limits",
             g->by_metadata ? ",\"metadata\":{\"midge.replica_ack\":\"written\"}" : "");
    request(g, what, stream, body, "\"error\"");
}

static void create(struct simulation *g, unsigned stream)
{
    char body[160];
    configure(g, "STREAM.CREATE", stream, g->w.size);
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S%u\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\","
             "\"ack_wait\":5000000000}}",
             stream);
    request(g, "CONSUMER.CREATE", stream, body, "\"error\"");
}

/* ---- crashes ---- */

/* Lets disks hang under load, and perhaps cuts a server off. Returns when the disks began to hang. */
static int64_t build_up(struct simulation *g)
{
    work(g, 5 + draw(g, 15), 10 * MS);
    int64_t began = sched_now(g->w.sched);
    unsigned hanging = draw(g, 3) == 0 ? draw(g, 1u << g->w.size) : (1u << g->w.size) - 1;
    for (unsigned i = 0; i < g->w.size; i++) {
        if ((hanging >> i & 1) != 0)
            sim_server_stall(g->w.servers[i], SIM_STALL_JOBS);
    }
    cluster_trace(&g->w, "the disks %#x hang", hanging);
    g->all_hang = hanging == (1u << g->w.size) - 1;
    work(g, draw(g, 8), 10 * MS);
    if (draw(g, 2) == 0) {
        unsigned server = draw(g, g->w.size);
        cluster_trace(&g->w, "server %u is cut off", server + 1);
        site_isolate(&g->w.site, server, true);
    }
    work(g, draw(g, 4) == 0 ? 30 : draw(g, 8), 20 * MS);
    g->all_hang = false;
    return began;
}

/* Ends these sets of servers in the same instant. The disks of the others work again. */
static void end_at_once(struct simulation *g, unsigned cut, unsigned killed)
{
    cluster_trace(&g->w, "the servers %#x lose power, and %#x are killed", cut, killed & ~cut);
    for (unsigned i = 0; i < g->w.size; i++) {
        g->w.died[i] = ((cut | killed) >> i & 1) != 0;
        if (g->w.died[i])
            sim_server_cut_off(g->w.servers[i], (cut >> i & 1) != 0 ? SIM_END_POWER : SIM_END_KILL);
        else
            sim_server_stall(g->w.servers[i], SIM_STALL_NONE);
    }
    g->ended_at = sched_now(g->w.sched);
    world_pass_time(&g->w, 20 * MS);
    g->ended_at = NEVER;
    site_collect_crashed(&g->w.site);
}

/* Starts the servers in any order. Those that are back may elect a leader, take messages and, at a clean
 * stop, compact their logs before the others return. */
static void come_back(struct simulation *g)
{
    unsigned first = draw(g, g->w.size), step = 1 + draw(g, g->w.size - 1);
    for (unsigned i = 0; i < g->w.size; i++) {
        unsigned server = (first + i * step) % g->w.size;
        if (site_is_up(&g->w.site, server))
            continue;
        site_isolate(&g->w.site, server, false);
        site_start(&g->w.site, server);
        if (draw(g, 3) != 0)
            work(g, 6, 5 * SECOND);
    }
    for (unsigned i = draw(g, 4) == 0 ? 0 : g->w.size; i < g->w.size; i++) {
        if (!g->w.died[i])
            continue;
        world_end(&g->w, i, EVENT_BIT(EVENT_STOP));
        site_start(&g->w.site, i);
    }
}

static void crash(struct simulation *g)
{
    const enum crash kind = (enum crash)draw(g, CRASHES);
    const unsigned all = (1u << g->w.size) - 1, first = draw(g, g->w.size), one = 1u << first;
    const bool hits_quorum = kind == CUT_ALL || kind == CUT_ALL_BUT_ONE;
    const int64_t began = build_up(g);
    g->risk_from = began - WINDOW;
    g->risk_until = hits_quorum ? sched_now(g->w.sched) : 0;
    if (kind == CUT_ALL_BUT_ONE && draw(g, 2) == 0)
        site_isolate(&g->w.site, first, true);
    if (hits_quorum)
        end_at_once(g, kind == CUT_ALL ? all : all & ~one, 0);
    else
        end_at_once(g, kind == KILL_ALL ? 0 : one, kind == KILL_ALL || kind == KILL_BESIDE_CUT ? all : 0);
    for (unsigned id = 0; hits_quorum && id < g->count; id++)
        g->messages[id].is_over = false;
    come_back(g);
    for (unsigned i = 1; kind == CUT_IN_TURN && i < g->w.size && !g->w.failed; i++) {
        if (draw(g, 2) == 0)
            world_recover(&g->w);
        build_up(g);
        end_at_once(g, 1u << (first + i) % g->w.size, 0);
        come_back(g);
    }
}

/* ---- checks ---- */

/* Returns the sequence of a new message. */
static uint64_t check_service(struct simulation *g, unsigned stream)
{
    for (unsigned s = 0; s < PATIENCE_S / 3 && !g->w.failed; s++) {
        const struct sim_message *m = publish(g, world_any_client(&g->w), stream);
        world_pass_time(&g->w, 3 * SECOND);
        if (m->seq != 0)
            return m->seq;
    }
    world_violation(&g->w, "stream S%u takes no message", stream);
    return 0;
}

/* Reads the whole stream from the replica that serves a direct get of this server's client. */
static void list(struct simulation *g, unsigned server, unsigned stream)
{
    for (unsigned s = 0; s < PATIENCE_S && !g->w.failed; s++) {
        memset(&g->listing, 0, sizeof g->listing);
        send_request(g, g->w.clients[server], "DIRECT.GET", stream,
                     "{\"seq\":1,\"batch\":2000,\"next_by_subj\":\">\"}");
        for (unsigned i = 0; i < 50 && !g->listing.is_complete; i++)
            world_pass_time(&g->w, 20 * MS);
        if (g->listing.is_complete)
            return;
    }
    world_violation(&g->w, "stream S%u cannot be read", stream);
}

static void check_losses(struct simulation *g, unsigned stream)
{
    int64_t first = NEVER, last = 0;
    for (unsigned id = stream; id < g->count; id += STREAMS) {
        struct sim_message *m = &g->messages[id];
        if (m->seq == 0 || g->listing.id_at[m->seq] == id + 1 || (stream == QUEUE && m->answered))
            continue;
        if (m->acked_at < g->risk_from || m->acked_at > g->risk_until)
            world_violation(&g->w, "message %u was acknowledged at %" PRIu64 " of S%u, and is lost", id,
                            m->seq, stream);
        first = m->acked_at < first ? m->acked_at : first;
        last = m->acked_at > last ? m->acked_at : last;
        m->seq = 0;
        written_totals.lost++;
    }
    if (last > 0 && last - first > WINDOW_SPREAD)
        world_violation(&g->w, "stream S%u has lost the messages of %" PRId64 " ms", stream,
                        (last - first) / MS);
}

static void check_stream(struct simulation *g, unsigned stream)
{
    static struct listing first;
    uint64_t last = check_service(g, stream);
    for (unsigned server = 0; server < g->w.size && !g->w.failed; server++) {
        list(g, server, stream);
        if (server == 0)
            first = g->listing;
        for (uint64_t seq = 1; seq <= last; seq++) {
            unsigned a = first.id_at[seq], b = g->listing.id_at[seq];
            /* A queue may still be removing a job. */
            if (a != b && !(stream == QUEUE && (a == 0 || b == 0) && g->messages[a + b - 1].answered))
                world_violation(&g->w, "replicas of S%u differ at %" PRIu64 ": messages %d and %d", stream,
                                seq, (int)a - 1, (int)b - 1);
        }
    }
    if (!g->w.failed)
        check_losses(g, stream);
}

/* The workers get every message that they have not acknowledged, and the queue becomes empty. */
static void drain(struct simulation *g, unsigned stream)
{
    unsigned waiting = 0;
    for (unsigned s = 0; s < PATIENCE_S && !g->w.failed; s++) {
        pull(g, world_any_client(&g->w), stream, 500);
        world_pass_time(&g->w, 2 * SECOND);
        list(g, 0, stream);
        waiting = 0;
        for (uint64_t seq = 1; seq < SEQUENCES && waiting == 0; seq++) {
            unsigned id = g->listing.id_at[seq];
            waiting = id != 0 && (stream == QUEUE || !g->messages[id - 1].answered) ? id : 0;
        }
        if (waiting == 0)
            return;
    }
    world_violation(&g->w, "message %u of S%u is %s", waiting - 1, stream,
                    waiting > 0 && g->messages[waiting - 1].answered ? "never removed" : "skipped");
}

/* Compares the files of the stopped servers. */
static void compare_disks(struct simulation *g, const char *stream)
{
    static struct replica_message copies[2][MESSAGES];
    uint64_t first, last;
    long count = -1;
    for (unsigned i = 0; i < g->w.size; i++) {
        struct replica_message *copy = copies[count >= 0];
        long n =
            replica_read(sim_server_disk(g->w.servers[i]), g->w.sched, stream, copy, MESSAGES, &first, &last);
        bool same = count < 0 || n == count;
        for (long k = 0; same && k < count; k++)
            same = copy[k].seq == copies[0][k].seq && copy[k].hash == copies[0][k].hash;
        if (n < 0 || !same)
            world_violation(&g->w, "server %u has another copy of %s than server 1", i + 1, stream);
        count = n;
    }
}

/* ---- the run ---- */

static void play_round(struct simulation *g)
{
    static const unsigned replicas[] = {1, 2, 3, 3, 3, 5};
    unsigned scaled = replicas[draw(g, g->w.size == 5 ? 6 : 5)];
    if (draw(g, 2) == 0) {
        configure(g, "STREAM.UPDATE", draw(g, STREAMS), scaled);
        work(g, draw(g, 4), 2 * SECOND);
    }
    const int64_t began = sched_now(g->w.sched);
    crash(g);
    const int64_t healed = sched_now(g->w.sched);
    world_recover(&g->w);
    for (unsigned stream = 0; stream < STREAMS; stream++) {
        request(g, "STREAM.INFO", stream, "", "\"desired\"");
        check_stream(g, stream);
    }
    /* TCP doubles its pauses, so a delivery from before a cut can arrive as long after it as it has lasted.
     */
    const int64_t arrived = healed + (healed - began) + SECOND;
    if (sched_now(g->w.sched) < arrived)
        world_pass_time(&g->w, arrived - sched_now(g->w.sched));
    for (unsigned id = 0; id < g->count; id++) {
        g->messages[id].confirmed &= g->risk_until == 0; /* A consumer that goes back forgets acks. */
        g->messages[id].is_over = g->messages[id].confirmed;
    }
}

const char *written_sim(uint64_t seed, FILE *log)
{
    static struct simulation simulation;
    struct simulation *g = memset(&simulation, 0, sizeof simulation);
    char keys[64];
    g->ended_at = NEVER;
    g->encrypted = seed % 2 == 0;
    g->by_metadata = seed % 3 == 0;
    snprintf(keys, sizeof keys, "%s%s", g->by_metadata ? "" : ", replica_ack: written",
             g->encrypted ? ", key: \"secret\"" : "");
    g->w = (struct cluster_world){.size = seed % 5 == 0 ? 5 : 3, .log = log, .jetstream = keys, .take = take};
    world_open(&g->w, seed);
    world_pass_time(&g->w, 10 * SECOND);
    for (unsigned stream = 0; stream < STREAMS; stream++)
        create(g, stream);
    for (unsigned round = 0; round < ROUNDS && !g->w.failed; round++)
        play_round(g);
    for (unsigned stream = 0; stream < STREAMS && !g->w.failed; stream++) {
        drain(g, stream);
        configure(g, "STREAM.UPDATE", stream, g->w.size);
        request(g, "STREAM.INFO", stream, "", "\"desired\"");
    }
    if (!g->w.failed)
        world_recover(&g->w);
    world_pass_time(&g->w, 5 * SECOND);
    world_stop(&g->w);
    if (!g->w.failed && !g->encrypted) {
        compare_disks(g, "S0");
        compare_disks(g, "S1");
    }
    sim_server_free(g->w.servers[0]);
    return g->w.failed ? g->w.violation : NULL;
}
