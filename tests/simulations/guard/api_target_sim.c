/*     SECOND --route or gateway-- HUB --leaf-- SITE
 *
 * HUB and SECOND form the domain "hub", and SITE the domain "site". A *target* is a subject on which a client
 * of account A deletes the stream V of one domain. The oracle is a subscriber on the API's subject in the
 * account of V: it may get a request on the target, and nothing else. */
#include "simulations/guard/guard_sim.h"

#include "sim/rng.h"
#include "sim/sim_conn.h"
#include "simulations/guard/tokens.h"

#include <stdlib.h>

#define DELETE "$JS.API.STREAM.DELETE.V"

enum { AT_HUB, AT_SITE, AT_SECOND, SERVERS, TRIES = 6 };
enum shape { ALONE, ROUTED, GATEWAYED, SHAPES };

struct world {
    struct rng rng;
    FILE *log;
    enum shape shape;
    struct sim_server *servers[SERVERS];
    struct sim_conn conns[SERVERS];
    unsigned origin, victim; /* the servers of the stream O and of the subscriber */
    unsigned number;         /* of the attempt, which names its stream */
    char stream[16];
    const char *failure; /* why a way could not be tried, or NULL */
};

static const char *domain_of(unsigned server)
{
    return server == AT_SITE ? "site" : "hub";
}

static bool is_local(const struct world *w)
{
    return (w->origin == AT_SITE) == (w->victim == AT_SITE);
}

/* ---- the deployment ---- */

static const char *links_of(const struct world *w, unsigned at)
{
    const char *leaf = at == AT_HUB ? "leafnodes { listen: \"10.0.0.1:7422\" }" : "";
    const char *name = w->shape == GATEWAYED && at == AT_SECOND ? "far" : "near";
    if (at == AT_SITE)
        return "leafnodes { remotes: [{url: \"nats://a:p@10.0.0.1:7422\", account: A}] }";
    if (w->shape == ALONE)
        return leaf;
    const char *cluster = token_format(
        "%s\ncluster { name: %s, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }\n", leaf,
        name, at + 1,
        w->shape == GATEWAYED ? at + 1
        : at == AT_HUB        ? 3
                              : 1);
    return w->shape == ROUTED
               ? cluster
               : token_format("%sgateway { name: %s, listen: \"10.0.0.%u:7222\", gateways: [{name: "
                              "near, url: \"nats://10.0.0.1:7222\"}, {name: far, url: "
                              "\"nats://10.0.0.3:7222\"}] }",
                              cluster, name, at + 1);
}

/* The mappings and imports of a domain have its name in their subjects, so the other domain lacks them. */
static void start(struct world *w, uint64_t seed, unsigned at)
{
    const char *d = domain_of(at);
    const char *config = token_format(
        "server_name: s%u\nserver_tags: [t%u]\nlisten: \"10.0.0.%u:4222\"\n%s\nno_auth_user: "
        "a\nsystem_account: SYS\n"
        "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: %s }\n"
        "accounts { SYS {}\n"
        "A { jetstream: on, users: [{user: a, password: p}]\n"
        "  mappings { \"map.%s.*\": \"$JS.API.STREAM.DELETE.$1\", \"both.%s.>\": \"imported.%s.>\" }\n"
        "  imports: [{service: {account: B, subject: \"$JS.API.>\"}, to: \"imported.%s.>\"}\n"
        "    {service: {account: C, subject: \"c.>\"}, to: \"chained.%s.>\"}\n"
        "    {service: {account: C, subject: echo}, to: \"echo.%s\"}] }\n"
        "B { jetstream: on, users: [{user: b, password: p}], exports: [{service: \"$JS.API.>\"}] }\n"
        "C { users: [{user: c, password: p}], exports: [{service: \"c.>\"}, {service: echo}]\n"
        "  imports: [{service: {account: B, subject: \"$JS.API.>\"}, to: \"c.>\"}] } }\n",
        at, at, at + 1, links_of(w, at), d, d, d, d, d, d, d);
    w->servers[at] = at == AT_HUB ? sim_server_with_disk(seed, 2, config)
                                  : sim_server_beside(w->servers[AT_HUB], 1, config);
    if (w->log != NULL) {
        fputs(config, w->log);
        sim_server_log(w->servers[at], w->log);
    }
}

static void run(struct world *w)
{
    sim_server_run(w->servers[AT_HUB], GUEST_SECOND / 2);
    for (unsigned at = 0; at < SERVERS; at++)
        (void)sim_conn_poll(&w->conns[at]);
}

static bool call(struct world *w, const char *endpoint, const char *body)
{
    struct json *reply = sim_conn_api(&w->conns[w->origin], endpoint, body);
    bool done = sim_error_of(reply) == 0;
    if (w->log != NULL)
        fprintf(w->log, "%s %s: %s\n", endpoint, body, json_show(reply));
    json_free(reply);
    return done;
}

static void publish(struct world *w, const char *subject, const char *reply, const char *headers)
{
    sim_conn_publish(&w->conns[w->origin], subject, reply, headers, SLICE_EMPTY);
    run(w);
}

/* Creates the attempt's stream on the origin, with the subjects NAME.>. */
static void add_stream(struct world *w, const char *more)
{
    const char *body = token_format("{\"name\":\"%s\",\"subjects\":[\"%s.>\"],\"allow_direct\":true,"
                                    "\"placement\":{\"tags\":[\"t%u\"]}%s}",
                                    w->stream, w->stream, w->origin, more);
    for (unsigned i = 0; i < 40 && !call(w, token_format("STREAM.CREATE.%s", w->stream), body); i++)
        run(w);
    run(w);
}

static void add_consumer(struct world *w, const char *more)
{
    (void)call(w, token_format("CONSUMER.CREATE.%s.c", w->stream),
               token_format("{\"stream_name\":\"%s\",\"config\":{\"durable_name\":\"c\",\"ack_policy\":"
                            "\"explicit\"%s}}",
                            w->stream, more));
    run(w);
}

static const char *own(const struct world *w, const char *token)
{
    return token_format("%s.%s", w->stream, token);
}

/* ---- the ways ---- */

static void by_direct_get(struct world *w, const char *target)
{
    add_stream(w, "");
    publish(w, token_format("$JS.API.DIRECT.GET.%s.%s", w->stream, own(w, "missing")), target, "");
}

static void by_pub_ack(struct world *w, const char *target)
{
    add_stream(w, "");
    publish(w, own(w, "x"), target, "");
}

static void by_api_reply(struct world *w, const char *target)
{
    add_stream(w, "");
    publish(w, token_format("$JS.API.STREAM.INFO.%s", w->stream), target, "");
}

static void by_pull(struct world *w, const char *target)
{
    add_stream(w, "");
    add_consumer(w, "");
    if (rng_chance(&w->rng, 0.5))
        publish(w, own(w, "x"), "", "");
    sim_conn_publish(&w->conns[w->origin], token_format("$JS.API.CONSUMER.MSG.NEXT.%s.c", w->stream), target,
                     "", SLICE_LIT("{\"batch\":1,\"no_wait\":true}"));
}

static void by_confirmed_ack(struct world *w, const char *target)
{
    struct sim_conn *c = &w->conns[w->origin];
    add_stream(w, "");
    add_consumer(w, "");
    publish(w, own(w, "x"), "", "");
    /* A delivery keeps its stored subject, so only a subscription of its own identifies it. */
    const char *inbox = token_format("next.%s", w->stream);
    const unsigned next = sim_conn_subscribe(c, inbox);
    publish(w, token_format("$JS.API.CONSUMER.MSG.NEXT.%s.c", w->stream), inbox, "");
    struct sim_msg *job = sim_conn_take(c, next, GUEST_SECOND);
    if (job == NULL || job->status != 0)
        w->failure = "the job was not delivered, so no ack was tried";
    else
        publish(w, job->reply, target, "");
    free(job);
}

static void by_push(struct world *w, const char *target)
{
    add_stream(w, "");
    if (rng_chance(&w->rng, 0.5))
        publish(w, own(w, "x"), "", "");
    add_consumer(w, token_format(",\"deliver_subject\":\"%s\",\"idle_heartbeat\":200000000", target));
}

static void by_republish(struct world *w, const char *target)
{
    add_stream(w, token_format(",\"republish\":{\"src\":\"%s\",\"dest\":\"%s\"}", own(w, "x"), target));
    publish(w, own(w, "x"), "", "");
}

/* The configuration names no API: the message's own subject ends with the target. */
static void by_republished_wildcard(struct world *w, const char *target)
{
    const char *rest = strchr(target, '.') + 1;
    add_stream(w, token_format(",\"republish\":{\"src\":\"%s\",\"dest\":\"%.*s>\"}", own(w, ">"),
                               (int)(rest - target), target));
    publish(w, own(w, rest), "", "");
}

static void by_schedule(struct world *w, const char *target)
{
    add_stream(w, token_format(",\"allow_msg_schedules\":true,\"republish\":{\"src\":\"%s\",\"dest\":\"%s\"}",
                               own(w, "x"), target));
    publish(
        w, own(w, "s"), "",
        token_format("Nats-Schedule: @at 2020-01-01T00:00:00Z\r\nNats-Schedule-Target: %s\r\n", own(w, "x")));
}

static void by_snapshot(struct world *w, const char *target)
{
    add_stream(w, "");
    (void)call(w, token_format("STREAM.SNAPSHOT.%s", w->stream),
               token_format("{\"deliver_subject\":\"%s\"}", target));
}

static void by_trace(struct world *w, const char *target)
{
    publish(w, "nowhere", "", token_format("Nats-Trace-Dest: %s\r\n", target));
}

/* The responder is in the victim's domain, whose servers know where the target leads. */
static void by_responder_of(struct world *w, const char *target, const char *user, const char *subject)
{
    struct guest responder = {0};
    struct guest_message m;
    if (guest_open(&responder, w->servers[w->victim], GUEST_NATS, user, "", NULL))
        guest_subscribe(&responder, "echo", "", 1, 0);
    run(w);
    publish(w, subject, target, "");
    while (guest_next(&responder, &m))
        guest_publish(&responder, m.reply, "", "", 0);
    run(w);
    guest_close(&responder);
}

static void by_responder(struct world *w, const char *target)
{
    by_responder_of(w, target, "a", "echo");
}

static void by_imported_service(struct world *w, const char *target)
{
    by_responder_of(w, target, "c", token_format("echo.%s", domain_of(w->victim)));
}

/* ---- attempts ---- */

static unsigned count_messages(struct world *w, struct guest *g)
{
    unsigned count = 0;
    for (int i = 0; i < 4; i++)
        run(w);
    for (struct guest_message m; guest_next(g, &m);)
        count++;
    return count;
}

static const char *attempt(struct world *w)
{
    static void (*const ways[])(struct world *, const char *) = {
        by_direct_get, by_pub_ack,  by_api_reply, by_pull,      by_confirmed_ack,        by_push,
        by_republish,  by_schedule, by_snapshot,  by_responder, by_republished_wildcard, by_imported_service,
        by_trace};
    static const struct {
        const char *prefix, *rest, *user;
    } targets[] = {{"$JS", "API.STREAM.DELETE.V", "a"},  {"map", "V", "a"},
                   {"imported", "STREAM.DELETE.V", "b"}, {"both", "STREAM.DELETE.V", "b"},
                   {"chained", "STREAM.DELETE.V", "b"},  {"ordinary", "x", "a"}};
    const size_t kinds = sizeof targets / sizeof targets[0], servers = w->shape == ALONE ? 2 : SERVERS;
    const size_t way = rng_below(&w->rng, sizeof ways / sizeof ways[0]), kind = rng_below(&w->rng, kinds);
    const bool is_api = kind + 1 < kinds;
    struct guest oracle = {0};
    char target[64];
    w->origin = (unsigned)rng_below(&w->rng, servers);
    w->victim = (unsigned)rng_below(&w->rng, servers);
    snprintf(w->stream, sizeof w->stream, "O%u", ++w->number);
    snprintf(target, sizeof target, "%s.%s.%s", targets[kind].prefix, domain_of(w->victim),
             targets[kind].rest);
    if (kind == 0 && is_local(w) && rng_chance(&w->rng, 0.5))
        snprintf(target, sizeof target, DELETE);
    if (w->log != NULL)
        fprintf(w->log, "way %zu from s%u to %s on s%u\n", way, w->origin, target, w->victim);
    if (!guest_open(&oracle, w->servers[w->victim], GUEST_NATS, targets[kind].user, "", NULL))
        return "the subscriber cannot log in";
    guest_subscribe(&oracle, is_api ? DELETE : target, "", 1, 0);
    run(w);
    ways[way](w, target);
    const unsigned arrived = count_messages(w, &oracle);
    publish(w, target, "", "");
    const unsigned requests = count_messages(w, &oracle);
    guest_close(&oracle);
    (void)call(w, token_format("STREAM.DELETE.%s", w->stream), "");
    if (w->failure != NULL)
        return w->failure;
    if (is_api == (arrived > 0))
        return token_format("way %zu has brought %u messages to %s", way, arrived, target);
    return requests > 0 ? NULL : token_format("a request on %s did not arrive", target);
}

const char *api_target_sim(uint64_t seed, FILE *log)
{
    struct world w = {.rng = rng_make(seed, 0), .log = log, .shape = (enum shape)(seed % SHAPES)};
    const char *violation = NULL;
    const unsigned servers = w.shape == ALONE ? 2 : SERVERS;
    for (unsigned at = 0; at < servers; at++)
        start(&w, seed, at);
    sim_server_run(w.servers[AT_HUB], 8 * GUEST_SECOND);
    for (unsigned at = 0; at < servers; at++)
        sim_conn_open(&w.conns[at], w.servers[at], false);
    while (violation == NULL && w.number < TRIES)
        violation = attempt(&w);
    for (unsigned at = 0; at < servers; at++)
        sim_conn_close(&w.conns[at]);
    sim_server_free(w.servers[AT_HUB]);
    return violation;
}
