#include "sim/js_sim.h"

#include "sim/events.h"
#include "sim/sim_frame.h"
#include "sim/sim_server.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MS     INT64_C(1000000)
#define SECOND INT64_C(1000000000)

enum {
    MESSAGES = 400,
    LIVES = 4,
    STEPS = 60,    /* a life */
    BURST = 6,     /* messages published in one step, at most */
    STREAMS = 5,   /* at most: beyond two the journal comes into play */
    PAD = 3000,    /* bytes of a message, at most */
    HEALED_S = 30, /* a sound disk, and the server takes messages again */
};

struct sim_message {
    uint64_t seq;       /* where its publisher was told that it is; 0: nowhere yet */
    uint64_t delivered; /* where a reader got it; 0: it did not */
    bool waits;         /* for an answer */
    uint64_t done;      /* up to where the reader has acknowledged it; 0: it has not */
};

struct simulation {
    struct sim_server *server;
    struct event_site site;
    struct sim_disk *disk;
    struct sched *sched;
    struct sim_client *publisher, *reader;
    struct sim_message messages[MESSAGES];
    unsigned count;
    unsigned streams; /* message N lies in stream N modulo this */
    unsigned asked;   /* requests so far */
    bool faulty;
    struct js_result *result;
};

static const char config[] = "host: \"10.0.0.1\"\n"
                             "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G }\n";

__attribute__((format(printf, 2, 3))) static void violation(struct simulation *g, const char *fmt, ...)
{
    va_list args;
    if (g->result->failed)
        return;
    va_start(args, fmt);
    vsnprintf(g->result->violation, sizeof g->result->violation, fmt, args);
    va_end(args);
    g->result->failed = true;
}

/* ---- publishing ---- */

/* Every second stream is a work queue: what was acknowledged there is gone, and with the server its id, so
 * that the same message may be stored once more. */
static bool is_over(const struct simulation *g, unsigned id, uint64_t seq)
{
    return id % g->streams % 2 == 1 && g->messages[id].done >= seq;
}

static void publish(struct simulation *g, unsigned id)
{
    char header[64];
    int pad = sched_below(g->sched, 5) == 0 ? (int)sched_below(g->sched, PAD) : 1;
    int head = snprintf(header, sizeof header, "NATS/1.0\r\nNats-Msg-Id: %u\r\n\r\n", id);
    int size = head + snprintf(NULL, 0, "m%u %0*d", id, pad, 0);
    sim_client_send(g->publisher, "HPUB s%u.%u _P.%u %d %d\r\n%sm%u %0*d\r\n", id % g->streams, id % 7, id,
                    head, size, header, id, pad, 0);
    g->messages[id].waits = true;
    g->result->published++;
}

/* An answer: where the message is, or that it is not. */
static void take_answer(struct simulation *g, const struct sim_frame *f)
{
    unsigned id;
    const char *seq = strstr(f->data, "\"seq\":");
    if (sscanf(f->subject, "_P.%u", &id) != 1 || id >= g->count) {
        violation(g, "an answer to %s", f->subject);
        return;
    }
    struct sim_message *m = &g->messages[id];
    m->waits = false;
    if (seq == NULL || strstr(f->data, "\"error\"") != NULL) {
        g->result->refused++;
        return;
    }
    uint64_t at = strtoull(seq + 6, NULL, 10);
    if (m->seq != 0 && m->seq != at && !(is_over(g, id, m->seq) && at > m->seq))
        violation(g, "message %u was at %llu, and now is at %llu", id, (unsigned long long)m->seq,
                  (unsigned long long)at);
    m->seq = at;
    if (strstr(f->data, "\"duplicate\"") != NULL)
        g->result->duplicates++;
    else
        g->result->acked++;
}

/* New ones, and again those without a good answer. */
static void publish_some(struct simulation *g)
{
    for (uint64_t n = 1 + sched_below(g->sched, BURST); n > 0; n--) {
        unsigned id = g->count;
        if (g->count > 0 && (g->count == MESSAGES || sched_below(g->sched, 3) == 0))
            id = (unsigned)sched_below(g->sched, g->count);
        if (id == g->count)
            g->count++;
        else if (g->messages[id].seq != 0 && sched_below(g->sched, 4) != 0)
            continue;
        publish(g, id);
    }
}

/* ---- reading ---- */

static void pull(struct simulation *g)
{
    char body[64];
    int len = snprintf(body, sizeof body, "{\"batch\":%u,\"expires\":100000000}",
                       1 + (unsigned)sched_below(g->sched, 10));
    sim_client_send(g->reader, "PUB $JS.API.CONSUMER.MSG.NEXT.S%u.c _R.x %d\r\n%s\r\n",
                    (unsigned)sched_below(g->sched, g->streams), len, body);
}

static void take_delivery(struct simulation *g, const struct sim_frame *f)
{
    unsigned long long seq;
    unsigned id;
    if (strncmp(f->header, "NATS/1.0 4", 10) == 0 || f->refused)
        return; /* the request has expired, or nobody takes it yet */
    if (sscanf(f->reply, "$JS.ACK.S%*u.c.%*u.%llu.", &seq) != 1 || sscanf(f->data, "m%u ", &id) != 1 ||
        id >= g->count) {
        violation(g, "the reader got %s, %s: %.40s", f->subject, f->reply, f->data);
        return;
    }
    struct sim_message *m = &g->messages[id];
    if (m->delivered != 0 && m->delivered != seq && !(is_over(g, id, m->delivered) && seq > m->delivered))
        violation(g, "message %u was delivered at %llu and at %llu", id, (unsigned long long)m->delivered,
                  seq);
    m->delivered = seq;
    g->result->delivered++;
    if (sched_below(g->sched, 2) == 0) {
        sim_client_send(g->reader, "PUB %s 0\r\n\r\n", f->reply);
        m->done = m->done > seq ? m->done : seq;
    }
}

/* What has come until now. */
static void listen_to(struct simulation *g, struct sim_client *c)
{
    const char *start = sim_client_text(c), *text = start;
    struct sim_frame f;
    while (sim_frame_next(&text, &f, NULL)) {
        if (strncmp(f.subject, "_A.", 3) == 0)
            continue; /* a request that was repeated */
        if (c == g->publisher)
            take_answer(g, &f);
        else
            take_delivery(g, &f);
    }
    sim_client_consume(c, (size_t)(text - start));
}

/* ---- lives ---- */

/* The answer to a request, which is repeated until there is one that is no error of `patience`. */
static const char *request(struct simulation *g, struct sim_client *c, const char *subject, const char *body)
{
    char end[32];
    for (int64_t start = sched_now(g->sched); sched_now(g->sched) - start < HEALED_S * SECOND;) {
        snprintf(end, sizeof end, "_A.%u ", ++g->asked);
        sim_client_send(c, "PUB %s _A.%u %zu\r\n%s\r\n", subject, g->asked, strlen(body), body);
        sim_server_run(g->server, 200 * MS);
        const char *text = sim_client_sync(c), *hit = strstr(text, end);
        if (hit != NULL && strstr(hit, "NATS/1.0 503") == NULL && strstr(hit, "\"code\":5") == NULL)
            return hit;
    }
    violation(g, "no answer to %s", subject);
    return "";
}

static struct sim_client *meet(struct simulation *g, const char *inbox)
{
    struct sim_client *c = sim_client_new(g->server, true);
    sim_client_send(c, "SUB %s 1\r\nSUB _A.* 2\r\n", inbox);
    sim_client_sync(c);
    return c;
}

/* Where the messages of a stream are, in order. */
static void read_stream(struct simulation *g, struct sim_client *c, unsigned stream, uint64_t at[MESSAGES])
{
    char subject[64], body[64];
    unsigned long long last = 0;
    snprintf(subject, sizeof subject, "$JS.API.STREAM.INFO.S%u", stream);
    request(g, c, subject, "");
    for (bool more = true; more && !g->result->failed;) {
        struct sim_frame f;
        unsigned id;
        int len = snprintf(body, sizeof body, "{\"seq\":%llu,\"batch\":100}", last + 1);
        sim_client_send(c, "PUB $JS.API.DIRECT.GET.S%u _D.x %d\r\n%s\r\n", stream, len, body);
        sim_server_run(g->server, 100 * MS);
        more = false;
        for (const char *text = sim_client_sync(c); sim_frame_next(&text, &f, NULL);) {
            const char *where = strstr(f.header, "Nats-Sequence: ");
            if (where == NULL || sscanf(f.data, "m%u ", &id) != 1 || id >= g->count)
                continue; /* the end of the batch */
            unsigned long long seq = strtoull(where + 15, NULL, 10);
            if (at[id] != 0 || id % g->streams != stream)
                violation(g, "message %u is at %llu and at %llu of stream %u", id, (unsigned long long)at[id],
                          seq, stream);
            at[id] = seq;
            more = seq > last;
            last = seq;
        }
    }
}

/* Everything that is there, compared with what was told of it. */
static void audit(struct simulation *g)
{
    uint64_t at[MESSAGES] = {0};
    struct sim_client *c = meet(g, "_D.x");
    for (unsigned i = 0; i < g->streams && !g->result->failed; i++)
        read_stream(g, c, i, at);
    for (unsigned id = 0; id < g->count; id++) {
        const struct sim_message *m = &g->messages[id];
        if (m->seq != 0 && m->seq != at[id] && !is_over(g, id, m->seq))
            violation(g, "message %u was acknowledged at %llu, and is at %llu", id,
                      (unsigned long long)m->seq, (unsigned long long)at[id]);
        if (m->delivered != 0 && m->delivered != at[id] && !is_over(g, id, m->delivered))
            violation(g, "message %u was delivered at %llu, and is at %llu", id,
                      (unsigned long long)m->delivered, (unsigned long long)at[id]);
    }
    sim_client_close(c);
}

static void make_stream(struct simulation *g, unsigned i)
{
    char subject[64], body[256];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.S%u", i);
    snprintf(body, sizeof body, "{\"name\":\"S%u\",\"subjects\":[\"s%u.*\"],\"allow_direct\":true%s}", i, i,
             i % 2 == 1 ? ",\"retention\":\"workqueue\"" : "");
    request(g, g->publisher, subject, body);
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S%u.c", i);
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S%u\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"explicit\","
             "\"ack_wait\":2000000000}}",
             i);
    request(g, g->publisher, subject, body);
}

static void begin_life(struct simulation *g, bool first)
{
    g->publisher = meet(g, "_P.*");
    g->reader = meet(g, "_R.x");
    for (unsigned i = 0; first && i < g->streams; i++)
        make_stream(g, i);
    audit(g);
}

static void trouble(struct simulation *g)
{
    struct rng *faults = sched_rng(g->sched, RNG_FAULTS);
    static const struct sim_disk_rule rules[] = {
        {.ops = SIM_OP(SIM_SYNC), .error = -EIO, .times = 1},
        {.ops = SIM_OP(SIM_SYNC) | SIM_OP(SIM_WRITE), .error = -EIO, .one_in = 4},
        {.ops = SIM_OP(SIM_WRITE) | SIM_OP(SIM_RESERVE), .error = -ENOSPC},
    };
    if (g->faulty) {
        sim_disk_heal(g->disk);
        sim_disk_limit(g->disk, 0, 0);
    } else if (rng_below(faults, 4) == 0) {
        (void)event_apply_any(&g->site, EVENT_BIT(EVENT_FULL_DISK), 0, NULL);
    } else {
        sim_disk_fail(g->disk, rules[rng_below(faults, sizeof rules / sizeof rules[0])]);
    }
    g->faulty = !g->faulty;
    g->result->faults += g->faulty;
}

/* Sound again: a message must get through. */
static void recover(struct simulation *g)
{
    if (g->faulty)
        trouble(g);
    if (g->count == MESSAGES)
        return;
    unsigned id = g->count++;
    for (int64_t start = sched_now(g->sched); sched_now(g->sched) - start < HEALED_S * SECOND;) {
        publish(g, id);
        sim_server_run(g->server, 500 * MS);
        listen_to(g, g->publisher);
        if (g->messages[id].seq != 0)
            return;
    }
    violation(g, "the disk is well, the stream is not");
}

static void live(struct simulation *g)
{
    struct rng *faults = sched_rng(g->sched, RNG_FAULTS);
    if (rng_below(faults, 3) != 0) {
        (void)event_apply_any(&g->site, EVENT_BIT(EVENT_KILL_IN_WRITE) | EVENT_BIT(EVENT_POWER_CUT_IN_WRITE),
                              0, NULL);
    }
    for (unsigned i = 0; i < STEPS && !sim_disk_is_off(g->disk); i++) {
        publish_some(g);
        if (sched_below(g->sched, 3) == 0)
            pull(g);
        if (rng_below(faults, 15) == 0)
            trouble(g);
        if (sched_below(g->sched, 4) == 0)
            sim_server_run(g->server, (int64_t)sched_below(g->sched, 20) * MS);
        if (sched_below(g->sched, 3) == 0) {
            listen_to(g, g->publisher);
            listen_to(g, g->reader);
        }
    }
}

static void end_life(struct simulation *g)
{
    site_collect_crashed(&g->site);
    (void)event_apply_any(&g->site, EVENT_ENDS, 0, NULL);
    listen_to(g, g->publisher); /* what had left before */
    listen_to(g, g->reader);
    sim_client_close(g->publisher);
    sim_client_close(g->reader);
    if (g->faulty)
        trouble(g);
    site_start(&g->site, 0);
}

static const char *config_of(void *ctx, unsigned server)
{
    (void)ctx;
    (void)server;
    return config;
}

void js_sim(uint64_t seed, struct js_result *out)
{
    struct simulation *g = calloc(1, sizeof *g);
    if (g == NULL)
        abort();
    *out = (struct js_result){.failed = false};
    g->result = out;
    g->server = sim_server_with_disk(seed, 1 + (unsigned)(seed % 4), config);
    g->site = (struct event_site){.servers = &g->server, .count = 1, .writes = 200, .config = config_of};
    g->sched = sim_server_sched(g->server);
    g->disk = sim_server_disk(g->server);
    g->streams = 1 + (unsigned)sched_below(g->sched, STREAMS);
    for (unsigned life = 0; life < LIVES && !out->failed; life++) {
        begin_life(g, life == 0);
        live(g);
        if (!sim_disk_is_off(g->disk) && sched_below(g->sched, 2) == 0 && !out->failed) {
            sim_server_end_at(g->server, SIM_END_STOP, 0);
            recover(g);
            audit(g);
        }
        end_life(g);
    }
    if (!out->failed)
        begin_life(g, false);
    sim_server_free(g->server);
    free(g);
}

const char *js_sim_run(uint64_t seed, FILE *log)
{
    static struct js_result r;
    (void)log;
    js_sim(seed, &r);
    return r.failed ? r.violation : NULL;
}
