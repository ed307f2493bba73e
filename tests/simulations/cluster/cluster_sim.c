#include "simulations/cluster/cluster_sim.h"

#include "simulations/common/replica_read.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    REPLICAS = 3,
    STREAMS = 3, /* at most */
    LETTERS = 600,
    ROUNDS = 5,
    STEPS = 60,
    BURST = 5,
    PAD = 2000,
    MOVE_S = 120,
    LAST_PULLS_SID = 5,
    PATIENCE_S = 60 /* then each request gets a good answer within this */
};

/* A message, which lies in stream `id % streams`. */
struct sim_message {
    uint64_t seq;       /* where its publisher was told that it is; 0: nowhere yet */
    uint64_t floor;     /* when it was first published, this one of its stream was acknowledged already */
    uint64_t delivered; /* where a reader got it; 0: it did not */
    bool answered;      /* a reader has acknowledged it, which may have been heard or not */
    bool confirmed;     /* the consumer has said that it knows the acknowledgement */
    bool over;          /* It was confirmed before read_rest sent its first pull. */
};

struct simulation {
    struct cluster_world w;    /* first: its callback comes back with it */
    int64_t moved[STREAMS];    /* when an operator has last moved it */
    unsigned members[STREAMS]; /* with a server more than it needs: who has it in the end, a bit each */
    struct sim_message letters[LETTERS];
    unsigned count, streams, asked;
    uint64_t highest[STREAMS]; /* acknowledged */
    char answer[4096];         /* to the request `asked`; empty: none yet */
    struct cluster_result *result;
};

/* ---- publishing ---- */

static void publish(struct simulation *g, struct sim_client *c, unsigned id)
{
    char header[64];
    int pad = sched_below(g->w.sched, 5) == 0 ? (int)sched_below(g->w.sched, PAD) : 1;
    int head = snprintf(header, sizeof header, "NATS/1.0\r\nNats-Msg-Id: %u\r\n\r\n", id);
    int size = head + snprintf(NULL, 0, "m%u %0*d", id, pad, 0);
    sim_client_send(c, "HPUB s%u.%u _P.%u.%u %d %d\r\n%sm%u %0*d\r\n", id % g->streams, id % 7,
                    world_index_of(&g->w, c), id, head, size, header, id, pad, 0);
    g->result->published++;
}

/* New ones, and again those without a good answer. */
static void publish_some(struct simulation *g, struct sim_client *c)
{
    for (uint64_t n = 1 + sched_below(g->w.sched, BURST); n > 0; n--) {
        unsigned id = g->count;
        if (g->count > 0 && (g->count == LETTERS || sched_below(g->w.sched, 3) == 0))
            id = (unsigned)sched_below(g->w.sched, g->count);
        if (id == g->count)
            g->letters[g->count++].floor = g->highest[id % g->streams];
        else if (g->letters[id].seq != 0 && sched_below(g->w.sched, 4) != 0)
            continue;
        publish(g, c, id);
    }
}

/* An answer: where the message is, or that it is not. */
static void take_answer(struct simulation *g, const struct sim_frame *f)
{
    unsigned id;
    const char *seq = strstr(f->data, "\"seq\":");
    if (sscanf(f->subject, "_P.%*u.%u", &id) != 1 || id >= g->count) {
        world_violation(&g->w, "an answer to %s", f->subject);
        return;
    }
    if (f->refused || seq == NULL || memmem(f->data, f->size, "\"error\"", 7) != NULL) {
        g->result->refused++;
        return;
    }
    struct sim_message *m = &g->letters[id];
    uint64_t at = strtoull(seq + 6, NULL, 10), *highest = &g->highest[id % g->streams];
    cluster_trace(&g->w, "message %u is at %" PRIu64, id, at);
    if (m->seq != 0 && m->seq != at)
        world_violation(&g->w, "message %u was at %" PRIu64 ", and now is at %" PRIu64, id, m->seq, at);
    if (at <= m->floor)
        world_violation(&g->w, "message %u is at %" PRIu64 ", before one that was there: %" PRIu64, id, at,
                        m->floor);
    m->seq = at;
    *highest = *highest > at ? *highest : at;
    if (memmem(f->data, f->size, "\"duplicate\"", 11) != NULL)
        g->result->duplicates++;
    else
        g->result->acked++;
}

/* ---- reading ---- */

static void pull(struct simulation *g, struct sim_client *c, unsigned stream, const char *inbox)
{
    char body[64];
    int len = snprintf(body, sizeof body, "{\"batch\":%u,\"expires\":1000000000}",
                       1 + (unsigned)sched_below(g->w.sched, 20));
    sim_client_send(c, "PUB $JS.API.CONSUMER.MSG.NEXT.S%u.c %s.%u %d\r\n%s\r\n", stream, inbox,
                    world_index_of(&g->w, c), len, body);
}

static void take_delivery(struct simulation *g, struct sim_client *c, const struct sim_frame *f)
{
    unsigned long long seq;
    unsigned id;
    if (strncmp(f->header, "NATS/1.0 4", 10) == 0 || f->refused)
        return; /* the request has expired, or nobody takes it yet */
    if (sscanf(f->reply, "$JS.ACK.S%*u.c.%*u.%llu.", &seq) != 1 || sscanf(f->data, "m%u ", &id) != 1 ||
        id >= g->count) {
        world_violation(&g->w, "a reader got %s, %s: %.40s", f->subject, f->reply, f->data);
        return;
    }
    struct sim_message *m = &g->letters[id];
    if ((m->delivered != 0 && m->delivered != seq) || (m->seq != 0 && m->seq != seq))
        world_violation(&g->w, "message %u was delivered at %llu, and was at %" PRIu64 " or %" PRIu64, id,
                        seq, m->delivered, m->seq);
    /* A route can still hold deliveries to earlier pulls, which the consumer sent before the ack. */
    if (m->over && f->sid == LAST_PULLS_SID)
        world_violation(&g->w, "message %u, at %llu, comes again, though it was acknowledged for good", id,
                        seq);
    m->delivered = seq;
    g->result->delivered++;
    bool answer = sched_below(g->w.sched, 4) != 0;
    cluster_trace(&g->w, "message %u comes by %s%s", id, f->reply, answer ? ", and is acknowledged" : "");
    if (!answer)
        return;
    m->answered = true;
    sim_client_send(c, "PUB %s _C.%u.%u 0\r\n\r\n", f->reply, world_index_of(&g->w, c), id);
}

static void take(struct cluster_world *w, struct sim_client *c, const struct sim_frame *f)
{
    struct simulation *g = (struct simulation *)w;
    unsigned number;
    if (strncmp(f->subject, "_P.", 3) == 0) {
        take_answer(g, f);
    } else if (f->sid == 2 || f->sid == LAST_PULLS_SID) {
        take_delivery(g, c, f);
    } else if (sscanf(f->subject, "_C.%*u.%u", &number) == 1 && number < g->count) {
        g->letters[number].confirmed = g->letters[number].confirmed || !f->refused;
        g->result->confirmed += !f->refused;
    } else if (sscanf(f->subject, "_A.%*u.%u", &number) == 1 && number == g->asked && !f->refused) {
        snprintf(g->answer, sizeof g->answer, "%.*s", (int)f->size, f->data);
    }
}

/* ---- moves ---- */

/* Where there is one more server than a stream needs, an operator has it take somebody's place: at once, or
 * when it has the data. He waits until the stream has arrived before he moves it again. */
static void move(struct simulation *g)
{
    unsigned i = (unsigned)sched_below(g->w.sched, g->streams),
             who = (unsigned)sched_below(g->w.sched, g->w.size),
             asks = (unsigned)sched_below(g->w.sched, g->w.size);
    const char *how = sched_below(g->w.sched, 2) == 0 ? "REMOVE" : "EVACUATE";
    if (g->w.clients[asks] == NULL || sched_now(g->w.sched) - g->moved[i] < MOVE_S * SECOND)
        return;
    g->moved[i] = sched_now(g->w.sched);
    cluster_trace(&g->w, "stream S%u leaves server %u: %s", i, who + 1, how);
    sim_client_send(g->w.clients[asks], "PUB $JS.API.STREAM.PEER.%s.S%u 13\r\n{\"peer\":\"s%u\"}\r\n", how, i,
                    who + 1);
    g->result->moves++;
}

/* ---- requests, in calm ---- */

/* The answer to a request, which is repeated until there is one without an error of the server. */
static const char *request(struct simulation *g, const char *subject, const char *body)
{
    for (int64_t start = sched_now(g->w.sched); sched_now(g->w.sched) - start < PATIENCE_S * SECOND;) {
        g->answer[0] = '\0';
        struct sim_client *c = world_any_client(&g->w);
        sim_client_send(c, "PUB %s _A.%u.%u %zu\r\n%s\r\n", subject, world_index_of(&g->w, c), ++g->asked,
                        strlen(body), body);
        for (unsigned i = 0; i < 50 && g->answer[0] == '\0' && !g->w.failed; i++)
            world_pass_time(&g->w, 100 * MS);
        cluster_trace(&g->w, "%s: %.1500s", subject, g->answer);
        if (g->answer[0] != '\0' && strstr(g->answer, "\"code\":5") == NULL)
            return g->answer;
        world_pass_time(&g->w, SECOND);
    }
    world_violation(&g->w, "no good answer to %s: %.300s", subject, g->answer);
    return "";
}

static void make_stream(struct simulation *g, unsigned i)
{
    char subject[64], body[256];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.S%u", i);
    snprintf(
        body, sizeof body,
        "{\"name\":\"S%u\",\"subjects\":[\"s%u.*\"],\"num_replicas\":3,\"duplicate_window\":86400000000000}",
        i, i);
    request(g, subject, body);
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S%u.c", i);
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S%u\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\","
             "\"ack_wait\":5000000000}}",
             i);
    request(g, subject, body);
}

/* In calm each stream takes messages again. */
static void recover(struct simulation *g)
{
    for (unsigned i = 0; i < g->streams && g->count < LETTERS && !g->w.failed; i++) {
        unsigned id = g->count++;
        struct sim_message *m = &g->letters[id];
        m->floor = g->highest[id % g->streams];
        for (unsigned n = 0; n < PATIENCE_S && m->seq == 0 && !g->w.failed; n++) {
            publish(g, world_any_client(&g->w), id);
            world_pass_time(&g->w, SECOND);
        }
        if (m->seq == 0)
            world_violation(&g->w, "calm, and stream S%u takes no message", id % g->streams);
    }
}

static unsigned members_in(const struct simulation *g, const char *info)
{
    char text[24];
    unsigned members = 0;
    for (unsigned i = 0; i < g->w.size; i++) {
        snprintf(text, sizeof text, "\"leader\":\"s%u\"", i + 1);
        bool leads = strstr(info, text) != NULL;
        snprintf(text, sizeof text, "\"name\":\"s%u\"", i + 1);
        members |= (unsigned)(leads || strstr(info, text) != NULL) << i;
    }
    return members;
}

/* In the end each stream is where it is to be. */
static void arrive(struct simulation *g)
{
    char subject[64];
    for (unsigned i = 0; i < g->streams && !g->w.failed; i++) {
        snprintf(subject, sizeof subject, "$JS.API.STREAM.INFO.S%u", i);
        for (unsigned n = 0; strstr(request(g, subject, ""), "\"desired\"") != NULL && !g->w.failed; n++) {
            if (n == 2 * PATIENCE_S)
                world_violation(&g->w, "stream S%u does not arrive: %.900s", i, g->answer);
            world_pass_time(&g->w, SECOND);
        }
        g->members[i] = members_in(g, g->answer);
    }
    world_pass_time(&g->w, 10 * SECOND); /* who has left removes his files */
}

/* Readers get everything that they have not acknowledged, and no message that they know to be done. */
static void read_rest(struct simulation *g)
{
    char subject[64];
    for (unsigned i = 0; i < g->count; i++)
        g->letters[i].over = g->letters[i].confirmed;
    for (unsigned left = 1, n = 0; left > 0 && n < 2 * PATIENCE_S && !g->w.failed; n++) {
        for (unsigned i = 0; i < g->streams; i++) {
            struct sim_client *c = world_any_client(&g->w);
            sim_client_send(c, "SUB _L.%u %d\r\n", world_index_of(&g->w, c), LAST_PULLS_SID);
            pull(g, c, i, "_L");
        }
        world_pass_time(&g->w, SECOND);
        left = 0;
        for (unsigned i = 0; i < g->count; i++)
            left += g->letters[i].seq != 0 && !g->letters[i].answered;
    }
    for (unsigned i = 0; i < g->streams && !g->w.failed; i++) {
        snprintf(subject, sizeof subject, "$JS.API.CONSUMER.INFO.S%u.c", i);
        request(g, subject, "");
    }
    for (unsigned i = 0; i < g->count && !g->w.failed; i++) {
        if (g->letters[i].seq != 0 && !g->letters[i].answered)
            world_violation(&g->w, "message %u, at %" PRIu64 " of S%u, does not come to its reader%s", i,
                            g->letters[i].seq, i % g->streams, g->letters[i].delivered == 0 ? "" : " again");
    }
}

/* ---- the disks ---- */

/* What a server has of a stream. */
struct copy {
    unsigned server;
    struct replica_message messages[2 * LETTERS];
    long count;
    uint64_t first, last;
};

static void compare(struct simulation *g, unsigned stream, const struct copy *a, const struct copy *b)
{
    if (a->count != b->count || a->first != b->first || a->last != b->last)
        world_violation(&g->w,
                        "stream S%u has %ld messages, %" PRIu64 " to %" PRIu64
                        ", on server %u, and %ld, %" PRIu64 " to %" PRIu64 ", on server %u",
                        stream, b->count, b->first, b->last, b->server, a->count, a->first, a->last,
                        a->server);
    for (long i = 0; i < a->count && !g->w.failed; i++) {
        const struct replica_message *m = &a->messages[i], *n = &b->messages[i];
        if (m->seq != n->seq || m->ts != n->ts || m->hash != n->hash)
            world_violation(&g->w,
                            "stream S%u differs between server %u and %u: %s at %" PRIu64 ", %s at %" PRIu64,
                            stream, a->server, b->server, m->start, m->seq, n->start, n->seq);
    }
}

static void audit(struct simulation *g, unsigned stream)
{
    static struct copy copies[WORLD_SERVERS];
    uint64_t at[LETTERS] = {0};
    unsigned count = 0;
    char name[16];
    snprintf(name, sizeof name, "S%u", stream);
    for (unsigned i = 0; i < g->w.size; i++) {
        struct copy *c = &copies[count];
        c->server = i + 1;
        c->count = replica_read(sim_server_disk(g->w.servers[i]), g->w.sched, name, c->messages, 2 * LETTERS,
                                &c->first, &c->last);
        /* Who died before he removed them keeps the files of a stream that has left, and does not run it. */
        bool left = g->w.size > REPLICAS && g->w.died[i] && (g->members[stream] >> i & 1) == 0;
        if (c->count >= 0 && !left)
            compare(g, stream, &copies[0], &copies[count++]);
    }
    if (count != REPLICAS)
        world_violation(&g->w, "stream S%u is on %u servers", stream, count);
    const struct copy *first = &copies[0];
    for (long i = 0; i < first->count && count > 0; i++) {
        const struct replica_message *m = &first->messages[i];
        unsigned id = (unsigned)strtoul(m->start + 1, NULL, 10);
        if (id >= g->count || id % g->streams != stream || at[id] != 0)
            world_violation(&g->w, "stream S%u has %s at %" PRIu64 ", and at %" PRIu64, stream, m->start,
                            m->seq, id >= g->count ? 0 : at[id]);
        else
            at[id] = m->seq;
    }
    for (unsigned id = stream; id < g->count; id += g->streams) {
        if (g->letters[id].seq != 0 && g->letters[id].seq != at[id])
            world_violation(&g->w,
                            "message %u was acknowledged at %" PRIu64 " of stream S%u, and is at %" PRIu64,
                            id, g->letters[id].seq, stream, at[id]);
    }
}

/* ---- the game ---- */

static void play_round(struct simulation *g)
{
    for (unsigned i = 0; i < STEPS && !g->w.failed; i++) {
        struct sim_client *c = g->w.clients[sched_below(g->w.sched, g->w.size)];
        if (c != NULL)
            publish_some(g, c);
        if (c != NULL && sched_below(g->w.sched, 3) == 0)
            pull(g, c, (unsigned)sched_below(g->w.sched, g->streams), "_R");
        if (world_fault_is_due(&g->w, 8))
            world_inject_fault(&g->w);
        if (g->w.size > REPLICAS && sched_below(g->w.sched, 6) == 0)
            move(g);
        world_pass_time(&g->w, sched_below(g->w.sched, 4) == 0 ? sched_between(g->w.sched, 0, 8 * SECOND)
                                                               : sched_between(g->w.sched, 0, 100 * MS));
    }
    world_recover(&g->w);
    recover(g);
}

void cluster_sim(uint64_t seed, struct cluster_result *out, FILE *log)
{
    struct simulation *g = calloc(1, sizeof *g);
    if (g == NULL)
        abort();
    *out = (struct cluster_result){.failed = false};
    g->result = out;
    g->w.log = log;
    g->w.take = take;
    g->w.size = seed % 4 == 1 ? REPLICAS + 1 : REPLICAS;
    g->w.wipes = g->w.size == REPLICAS;
    world_open(&g->w, seed);
    g->streams = 1 + (unsigned)sched_below(g->w.sched, STREAMS);
    world_pass_time(&g->w, 10 * SECOND);
    for (unsigned i = 0; i < g->streams && !g->w.failed; i++)
        make_stream(g, i);
    for (unsigned round = 0; round < ROUNDS && !g->w.failed; round++)
        play_round(g);
    if (!g->w.failed)
        read_rest(g);
    if (!g->w.failed && g->w.size > REPLICAS)
        arrive(g);
    out->span = sched_now(g->w.sched);
    world_stop(&g->w);
    for (unsigned i = 0; i < g->streams && !g->w.failed; i++)
        audit(g, i);
    out->failed = g->w.failed;
    memcpy(out->violation, g->w.violation, sizeof out->violation);
    out->digest = sim_server_free(g->w.servers[0]);
    free(g);
}

const char *cluster_sim_run(uint64_t seed, FILE *log)
{
    static struct cluster_result r;
    cluster_sim(seed, &r, log);
    if (log != NULL)
        fprintf(log,
                "%u published, %u acknowledged, %u duplicates, %u refused, %u delivered, %u confirmed in "
                "%lld s\n",
                r.published, r.acked, r.duplicates, r.refused, r.delivered, r.confirmed,
                (long long)(r.span / 1000000000));
    return r.failed ? r.violation : NULL;
}
