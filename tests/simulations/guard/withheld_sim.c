/* Workers with and without deny entries share a consumer of an interest stream or work queue. They are in the
 * stream's cluster, in another one, and at leaf nodes, in the stream's account or in one that imports it. The
 * oracle knows only the entries:
 *
 *     leaked   a worker has got a message that its entries cover
 *     stalled  the workers have not got what they may: all messages if one has no entries, and otherwise
 *              those before the first denied one
 *     lost     a worker without entries, which comes last, has not got the rest */
#include "simulations/guard/guard_sim.h"

#include "sim/rng.h"
#include "sim/sim_conn.h"
#include "simulations/guard/tokens.h"

#include <midge/subject.h>
#include <stdlib.h>

#define COUNT(a)  (sizeof(a) / sizeof((a)[0]))
#define ANY(w, a) ((a)[rng_below(&(w)->rng, COUNT(a))])
#define STEP      (GUEST_SECOND / 10)

enum { ROUNDS = 8, JOBS = 8, WORKERS_MAX = 4, STEPS_MAX = 60 };
/* The servers. The first three are the stream's cluster, and the next two are another. */
enum { MEMBERS = 3, CLUSTERED = 5, SERVERS = 7 };
enum mode { PULL, PULL_BY_ACK, PUSH, PUSH_TO_GROUP, MODES };

static const char *const kinds[] = {"plain", "plain", "a.1", "a.2", "secret", "secret", "b.secret"};
static const char *const deny_lists[][2] = {
    {"*.secret", "*.*.secret"}, {"*.secret", "other"}, {"*.a.>", "*.b.*"}, {"other", "more.>"}};

struct worker {
    struct sim_conn conn;
    bool is_denied, imports;
    unsigned place, inbox;
    int64_t pulled_at;
};

struct world {
    struct rng rng;
    FILE *log;
    struct sim_server *servers[SERVERS];
    const char *const *denied;
    struct sim_conn admin;
    char violation[512];

    /* The round. */
    unsigned round, steps;
    enum mode mode;
    const char *policy;
    char stream[8], subjects[JOBS][32];
    bool has_arrived[JOBS];
    struct worker workers[WORKERS_MAX];
    size_t worker_count;
};

struct withheld_totals withheld_totals;

static const char *user_of(const struct worker *k)
{
    return token_format("%c%s", k->imports ? 'b' : 'a', k->is_denied ? "denied" : "free");
}

static void fail(struct world *w, const char *finding, const char *detail)
{
    const char *workers = "";
    for (const struct worker *k = w->workers; k < w->workers + w->worker_count; k++)
        workers = token_format("%s, %s at s%u", workers, user_of(k), k->place + 1);
    if (w->violation[0] == '\0')
        snprintf(w->violation, sizeof w->violation, "%s: round %u, mode %d, ack policy %s%.100s: %.300s",
                 finding, w->round, (int)w->mode, w->policy, workers, detail);
}

/* ---- the deployment ---- */

static const char *users_of(const struct world *w, const char *account)
{
    return token_format("users: [{user: %sfree, password: p}, {user: %sdenied, password: p, permissions "
                        "{ subscribe { deny: [\"%s\", \"%s\"] } }}]",
                        account, account, w->denied[0], w->denied[1]);
}

static const char *clustered_config(const struct world *w, unsigned host)
{
    const bool is_member = host <= MEMBERS;
    return token_format(
        "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\n%s\n"
        "cluster { name: %s, listen: \"10.0.0.%u:6222\", routes: [%s] }\n"
        "gateway { name: %s, listen: \"10.0.0.%u:7222\", gateways: [{name: near, url: "
        "\"nats://10.0.0.1:7222\"}, {name: far, url: \"nats://10.0.0.4:7222\"}] }\n"
        "leafnodes { listen: \"10.0.0.%u:7422\", no_advertise: true }\n"
        "accounts { A { jetstream: on, %s %s\n"
        "exports: [{stream: \"to.>\"}, {service: \"$JS.ACK.>\", response_type: stream},"
        "{service: \"$JS.API.CONSUMER.MSG.NEXT.>\", response_type: stream}] }\n"
        "B { %s\nimports: [{stream: {account: A, subject: \"to.>\"}, prefix: in},"
        "{service: {account: A, subject: \"$JS.ACK.>\"}},"
        "{service: {account: A, subject: \"$JS.API.CONSUMER.MSG.NEXT.>\"}, to: \"next.>\"}] } }",
        host, host,
        is_member ? "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: hub }" : "",
        is_member ? "near" : "far", host,
        is_member ? "\"nats://10.0.0.1:6222\", \"nats://10.0.0.2:6222\", \"nats://10.0.0.3:6222\""
                  : "\"nats://10.0.0.4:6222\", \"nats://10.0.0.5:6222\"",
        is_member ? "near" : "far", host, host,
        is_member ? "" : "mappings { \"$JS.hub.API.>\": \"$JS.API.>\" },", users_of(w, "a"),
        users_of(w, "b"));
}

static const char *leaf_config(struct world *w, unsigned host)
{
    const unsigned hub = 1 + (unsigned)rng_below(&w->rng, CLUSTERED);
    return token_format("server_name: s%u\nlisten: \"10.0.0.%u:4222\"\naccounts { A { %s }, B { %s } }\n"
                        "leafnodes { remotes: [{url: \"nats://afree:p@10.0.0.%u:7422\", account: A},"
                        "{url: \"nats://bfree:p@10.0.0.%u:7422\", account: B}] }",
                        host, host, users_of(w, "a"), users_of(w, "b"), hub, hub);
}

static void open_world(struct world *w, uint64_t seed)
{
    w->denied = ANY(w, deny_lists);
    w->servers[0] = sim_server_with_disk(seed, 2, clustered_config(w, 1));
    if (w->log != NULL)
        sim_server_log(w->servers[0], w->log);
    for (unsigned i = 1; i < SERVERS; i++)
        w->servers[i] = sim_server_beside(w->servers[0], 1,
                                          i < CLUSTERED ? clustered_config(w, i + 1) : leaf_config(w, i + 1));
    sim_server_run(w->servers[0], 20 * GUEST_SECOND);
    sim_conn_open_as(&w->admin, w->servers[0], "afree", "p");
}

static void call(struct world *w, const char *endpoint, const char *body)
{
    struct json *reply = sim_conn_api(&w->admin, endpoint, body);
    if (sim_error_of(reply) != 0)
        fail(w, "setup", token_format("%s: error %d", endpoint, sim_error_of(reply)));
    json_free(reply);
}

static bool is_pull(const struct world *w)
{
    return w->mode == PULL || w->mode == PULL_BY_ACK;
}

/* Returns the number of replicas. */
static unsigned create_consumer(struct world *w)
{
    static const char *const policies[] = {"none", "none", "all", "all", "explicit"};
    const unsigned replicas = rng_chance(&w->rng, 0.5) ? 1 : MEMBERS;
    w->policy = ANY(w, policies);
    w->mode = (enum mode)rng_below(&w->rng, MODES);
    if (w->mode == PULL_BY_ACK && strcmp(w->policy, "none") == 0)
        w->mode = PULL;
    /* A work queue takes only consumers with explicit acks. */
    const bool is_queue = strcmp(w->policy, "explicit") == 0 && rng_chance(&w->rng, 0.5);
    snprintf(w->stream, sizeof w->stream, "S%u", w->round);
    call(w, token_format("STREAM.CREATE.%s", w->stream),
         token_format("{\"name\":\"%s\",\"subjects\":[\"%s.>\"],\"retention\":\"%s\",\"num_replicas\":%u}",
                      w->stream, w->stream, is_queue ? "workqueue" : "interest", replicas));
    call(w, token_format("CONSUMER.CREATE.%s.c", w->stream),
         token_format(
             "{\"stream_name\":\"%s\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":\"%s\"%s%s%s}}",
             w->stream, w->policy, strcmp(w->policy, "none") != 0 ? ",\"ack_wait\":500000000" : "",
             is_pull(w) ? "" : token_format(",\"deliver_subject\":\"to.%s\"", w->stream),
             w->mode == PUSH_TO_GROUP ? ",\"deliver_group\":\"g\"" : ""));
    return replicas;
}

static void publish_jobs(struct world *w)
{
    for (unsigned i = 0; i < JOBS; i++) {
        const char body = (char)('0' + i);
        struct json *ack = sim_conn_take_json(
            &w->admin, sim_conn_request(&w->admin, w->subjects[i], "", slice_make(&body, 1)),
            5 * GUEST_SECOND);
        if (json_int_at(ack, "seq") != i + 1)
            fail(w, "setup", w->subjects[i]);
        json_free(ack);
    }
}

/* ---- workers ---- */

static bool is_covered(const struct world *w, unsigned job)
{
    return codec_subject_matches(slice_str(w->denied[0]), slice_str(w->subjects[job])) ||
           codec_subject_matches(slice_str(w->denied[1]), slice_str(w->subjects[job]));
}

static void add_worker(struct world *w, bool is_denied)
{
    struct worker *k = &w->workers[w->worker_count++];
    const unsigned place = (unsigned)rng_below(&w->rng, SERVERS);
    *k = (struct worker){.is_denied = is_denied, .place = place, .imports = rng_chance(&w->rng, 0.4)};
    sim_conn_open_as(&k->conn, w->servers[place], user_of(k), "p");
    k->inbox = sim_conn_subscribe(&k->conn,
                                  is_pull(w) ? token_format("_INBOX.%s.%zu", w->stream, w->worker_count)
                                             : token_format("%sto.%s%s", k->imports ? "in." : "", w->stream,
                                                            w->mode == PUSH_TO_GROUP ? " g" : ""));
}

static void work(struct world *w, struct worker *k)
{
    char inbox[48];
    snprintf(inbox, sizeof inbox, "_INBOX.%s.%td", w->stream, k - w->workers + 1);
    if (is_pull(w) && w->steps >= k->pulled_at) {
        k->pulled_at = w->steps + 10;
        sim_conn_publish(
            &k->conn,
            token_format("%s.%s.c", k->imports ? "next" : "$JS.hub.API.CONSUMER.MSG.NEXT", w->stream), inbox,
            "", slice_str(token_format("{\"batch\":%d,\"expires\":2000000000}", w->mode == PULL ? JOBS : 1)));
    }
    for (struct sim_msg *m; (m = sim_conn_take(&k->conn, k->inbox, 0)) != NULL; free(m)) {
        if (m->size != 1)
            continue;
        const unsigned job = (unsigned)(m->data[0] - '0');
        w->has_arrived[job] = true;
        if (k->is_denied && is_covered(w, job))
            fail(w, "leaked", m->subject);
        if (w->mode == PULL_BY_ACK)
            sim_conn_publish(&k->conn, m->reply, inbox, "", SLICE_LIT("+NXT"));
        else if (strcmp(w->policy, "none") != 0)
            sim_conn_publish(&k->conn, m->reply, "", "", SLICE_EMPTY);
    }
}

static void step(struct world *w)
{
    for (size_t i = 0; i < w->worker_count; i++)
        work(w, &w->workers[i]);
    sim_server_run(w->servers[0], STEP);
    w->steps++;
}

/* Lets the workers run until the jobs before `end` have arrived, and a second longer. */
static void expect_jobs(struct world *w, unsigned end, const char *finding)
{
    unsigned job = 0;
    /* Explicit acks leave it to chance which worker gets a redelivery. */
    for (unsigned left = STEPS_MAX * (strcmp(w->policy, "explicit") == 0 ? 10 : 1); left > 0 && job < end;
         left--) {
        step(w);
        while (job < end && w->has_arrived[job])
            job++;
    }
    if (job < end)
        fail(w, finding, w->subjects[job]);
    for (unsigned i = 0; i < 10; i++)
        step(w);
}

static void play_round(struct world *w)
{
    const unsigned replicas = create_consumer(w);
    unsigned first_denied = JOBS;
    for (unsigned i = JOBS; i-- > 0;) {
        snprintf(w->subjects[i], sizeof w->subjects[i], "S%u.%s", w->round, ANY(w, kinds));
        w->has_arrived[i] = false;
        first_denied = is_covered(w, i) ? i : first_denied;
    }
    /* A group's message goes to the nearest member, so with explicit acks a distant one may never get it. */
    const bool is_near_sighted = w->mode == PUSH_TO_GROUP && strcmp(w->policy, "explicit") == 0;
    const bool has_backlog = rng_chance(&w->rng, 0.5),
               is_mixed = rng_chance(&w->rng, 0.3) && !is_near_sighted;
    if (has_backlog)
        publish_jobs(w);
    for (uint64_t n = 1 + rng_below(&w->rng, 2); n > 0; n--)
        add_worker(w, true);
    if (is_mixed)
        add_worker(w, false);
    step(w);
    if (!has_backlog)
        publish_jobs(w);
    expect_jobs(w, is_mixed ? JOBS : first_denied, "stalled");
    if (replicas > 1 && !is_mixed && rng_chance(&w->rng, 0.3)) {
        call(w, token_format("CONSUMER.LEADER.STEPDOWN.%s.c", w->stream), "");
        expect_jobs(w, 0, "stalled");
    }
    withheld_totals.kept += !is_mixed && first_denied < JOBS;
    withheld_totals.shared += is_mixed && first_denied < JOBS;
    if (is_near_sighted || rng_chance(&w->rng, 0.4)) { /* The workers leave their open pulls behind. */
        for (size_t i = 0; i < w->worker_count; i++)
            sim_conn_close(&w->workers[i].conn);
        expect_jobs(w, 0, "stalled");
    }
    add_worker(w, false);
    expect_jobs(w, JOBS, "lost");
    while (w->worker_count > 0)
        sim_conn_close(&w->workers[--w->worker_count].conn);
}

const char *withheld_sim(uint64_t seed, FILE *log)
{
    static struct world w;
    w = (struct world){.rng = rng_make(seed, 0), .log = log};
    open_world(&w, seed);
    for (; w.round < ROUNDS && w.violation[0] == '\0'; w.round++)
        play_round(&w);
    sim_conn_close(&w.admin);
    sim_server_free(w.servers[0]);
    return w.violation[0] != '\0' ? w.violation : NULL;
}
