/* The work of a seed runs in account A of a hub and its site. On both, `admin` may do everything. The hub's
 * user `small`, as which a worker or the site logs in, has the least that the work needs, and a rate limit.
 */
#include "simulations/guard/guard_sim.h"

#include "sim/rng.h"
#include "sim/sim_conn.h"
#include "simulations/guard/tokens.h"

#include <stdlib.h>

#define STEP (GUEST_SECOND / 20)
#define JETSTREAM(domain) \
    "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: " domain " }\n"
#define ADMIN "no_auth_user: admin\naccounts { A { jetstream: %s, users: [{user: admin, password: p}\n"

enum { AT_HUB, AT_SITE, GUESTS = 3, SOURCES_MAX = 4, LOGINS = 40 };

struct work {
    uint64_t seed;
    FILE *log;
    struct rng rng;
    unsigned rate; /* messages a second */
    struct sim_server *servers[2];
    char configs[2][2048];
    struct sim_conn admins[2];
    struct guest guests[GUESTS];
};

/* ---- the deployment ---- */

static void start(struct work *w, unsigned at, const char *config)
{
    snprintf(w->configs[at], sizeof w->configs[at], "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\n%s", at,
             at + 1, config);
    w->servers[at] = at == AT_HUB ? sim_server_with_disk(w->seed, 2, w->configs[at])
                                  : sim_server_beside(w->servers[AT_HUB], 1, w->configs[at]);
    if (w->log != NULL) {
        fputs(w->configs[at], w->log);
        sim_server_log(w->servers[at], w->log);
    }
    sim_server_run(w->servers[at], 2 * GUEST_SECOND);
}

static void start_hub(struct work *w, const char *publish, const char *subscribe, const char *more)
{
    const char *hardened = rng_chance(&w->rng, 0.5) ? "true" : "false";
    start(w, AT_HUB,
          token_format(JETSTREAM("hub") "leafnodes { listen: \"10.0.0.1:7422\" }\nhardening { check_targets: "
                                        "%s }\n%s\n" ADMIN
                                        "{user: small, password: p, rate_limit: {msgs: %u}, permissions: "
                                        "{publish: [%s], subscribe: [%s]}}] } }\n",
                       hardened, more, "on", w->rate, publish, subscribe));
    sim_conn_open(&w->admins[AT_HUB], w->servers[AT_HUB], false);
}

static void start_site(struct work *w, bool jetstream, const char *more)
{
    start(w, AT_SITE,
          token_format(
              "%s%s\nleafnodes { remotes: [{url: \"nats://small:p@10.0.0.1:7422\", account: A}] }\n" ADMIN
              "] } }\n",
              jetstream ? JETSTREAM("site") : "", more, jetstream ? "on" : "off"));
    sim_conn_open(&w->admins[AT_SITE], w->servers[AT_SITE], false);
}

static int64_t now(const struct work *w)
{
    return sched_now(sim_server_sched(w->servers[AT_HUB]));
}

/* Returns the time by which so many messages must have passed the limit. */
static int64_t deadline_for(const struct work *w, unsigned messages)
{
    return now(w) + 3 * GUEST_SECOND + messages * GUEST_SECOND * 5 / 4 / w->rate;
}

/* Sends a request, and returns a number in its reply, or -1 after an error or five seconds. */
static int64_t ask(struct work *w, unsigned at, const char *subject, const char *body, const char *path)
{
    struct sim_conn *c = &w->admins[at];
    struct json *reply =
        sim_conn_take_json(c, sim_conn_request(c, subject, "", slice_str(body)), 5 * GUEST_SECOND);
    int64_t n = sim_error_of(reply) != 0 ? -1 : json_int_at(reply, path);
    if (w->log != NULL)
        fprintf(w->log, "%s: %s\n", subject, n < 0 ? json_show(reply) : token_format("%lld", (long long)n));
    json_free(reply);
    return n;
}

static void create_stream(struct work *w, unsigned at, const char *name, const char *members)
{
    if (ask(w, at, token_format("$JS.API.STREAM.CREATE.%s", name),
            token_format("{\"name\":\"%s\",%s}", name, members), "state.messages") < 0)
        abort();
}

static int64_t messages_in(struct work *w, unsigned at, const char *stream)
{
    return ask(w, at, token_format("$JS.API.STREAM.INFO.%s", stream), "", "state.messages");
}

static void publish(struct work *w, unsigned at, const char *subject, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        sim_conn_publish(&w->admins[at], subject, "", "",
                         SLICE_LIT("a payload of some forty bytes, as a job"));
    sim_server_run(w->servers[at], STEP);
}

/* ---- sources ---- */

static const char *catch_up(struct work *w)
{
    const char *flags = "feature_flags { js_api_reply_v2: true }", *sources = "";
    unsigned count = 1 + (unsigned)rng_below(&w->rng, SOURCES_MAX), each = 20 * w->rate / count;
    bool is_burst = rng_chance(&w->rng, 0.5); /* The backlog comes after a time with little traffic. */
    start_hub(w, "\"$JS.S.*\", \"$JSC.R.hub.*.*.*.*\", \"_I.>\"",
              "\"$JS.site.API.CONSUMER.CREATE.*\", \"$JS.site.API.INFO\", \"$JS.FC.>\"", flags);
    start_site(w, true, flags);
    for (unsigned i = 0; i < count; i++) {
        create_stream(w, AT_SITE, token_format("O%u", i), "\"storage\":\"memory\"");
        publish(w, AT_SITE, token_format("O%u", i), is_burst ? 0 : each);
        sources = token_format("%s%s{\"name\":\"O%u\",\"external\":{\"api\":\"$JS.site.API\"}}", sources,
                               i > 0 ? "," : "", i);
    }
    create_stream(w, AT_HUB, "COPY", token_format("\"storage\":\"memory\",\"sources\":[%s]", sources));
    unsigned trickle = is_burst ? 600 : 0;
    for (unsigned i = 0; i < trickle; i++)
        publish(w, AT_SITE, "O0", 1);
    for (unsigned i = 0; is_burst && i < count; i++)
        publish(w, AT_SITE, token_format("O%u", i), each);
    sim_conn_subscribe(&w->admins[AT_HUB], "*.foreign");
    for (int64_t end = deadline_for(w, count * each);
         messages_in(w, AT_HUB, "COPY") != trickle + count * each;) {
        if (now(w) > end)
            return "the sources did not catch up at the allowed rate";
        publish(w, AT_SITE, "site.foreign", w->rate);
        if (ask(w, AT_HUB, "$JS.site.API.INFO", "", "streams") != count)
            return "the site did not reply during the catch-up";
    }
    return NULL;
}

static const char *resume_by_name(struct work *w)
{
    start_hub(w, "\"$JS.hub.API.CONSUMER.CREATE.O.JS_SRC_A4b46fsr.o.own\", \"$JS.FC.>\"",
              "\"$JS.S.*\", \"$JSC.R.*\"", "");
    start_site(w, true, "");
    create_stream(w, AT_HUB, "O", "\"subjects\":[\"o.*\"]");
    create_stream(
        w, AT_SITE, "COPY",
        "\"sources\":[{\"name\":\"O\",\"filter_subject\":\"o.own\",\"external\":{\"api\":\"$JS.hub.API\"}}]");
    for (int round = 1; round <= 2; round++) {
        if (rng_chance(&w->rng, 0.5)) /* Its requests then have a receiver, and only time out. */
            sim_conn_subscribe(&w->admins[AT_SITE], "$JS.hub.API.>");
        publish(w, AT_HUB, "o.own", 100);
        publish(w, AT_HUB, "o.foreign", 100);
        sim_server_run(w->servers[AT_HUB], 50 * GUEST_SECOND);
        if (messages_in(w, AT_SITE, "COPY") != INT64_C(100) * round)
            return "a source that may create only its own consumer did not copy";
        sim_server_end(w->servers[AT_SITE], SIM_END_STOP);
        sim_server_again(w->servers[AT_SITE], w->configs[AT_SITE]);
        sim_conn_open(&w->admins[AT_SITE], w->servers[AT_SITE], false);
    }
    return NULL;
}

/* ---- consumers ---- */

static const char *work_off_jobs(struct work *w)
{
    struct guest *worker = &w->guests[0];
    struct guest_message m;
    unsigned jobs = 10 * w->rate, done = 0, at = (unsigned)rng_below(&w->rng, 2);
    bool pulls = rng_chance(&w->rng, 0.5);
    start_hub(w,
              "\"$JS.ACK.JOBS.w.>\", \"$JS.API.CONSUMER.MSG.NEXT.JOBS.w\", "
              "\"$JS.hub.API.CONSUMER.MSG.NEXT.JOBS.w\"",
              "\"_INBOX.*\"", "");
    if (at == AT_SITE)
        start_site(w, false, "");
    create_stream(w, AT_HUB, "JOBS", "\"retention\":\"workqueue\",\"storage\":\"memory\"");
    publish(w, AT_HUB, "JOBS", jobs);
    if (!guest_open(worker, w->servers[at], GUEST_NATS, at == AT_HUB ? "small" : "admin", "", NULL))
        return "the worker cannot log in";
    guest_subscribe(worker, "_INBOX.w", "", 1, 0);
    guest_subscribe(worker, "_INBOX.>", "", 2, 0);
    ask(w, AT_HUB, "$JS.API.CONSUMER.CREATE.JOBS.w",
        token_format("{\"stream_name\":\"JOBS\",\"config\":{\"durable_name\":\"w\",\"ack_policy\":"
                     "\"explicit\",\"ack_wait\":2000000000%s}}",
                     pulls ? "" : ",\"deliver_subject\":\"_INBOX.w\""),
        "num_pending");
    if (pulls)
        guest_publish(worker, "$JS.hub.API.CONSUMER.MSG.NEXT.JOBS.w", "_INBOX.w", "{\"batch\":100000}", 0);
    for (int64_t end = deadline_for(w, jobs); now(w) < end && messages_in(w, AT_HUB, "JOBS") != 0;) {
        publish(w, AT_HUB, "_INBOX.foreign.1", 1);
        while (guest_next(worker, &m)) {
            if (strcmp(m.subject, "JOBS") != 0)
                return "the worker got a foreign message";
            done += m.sid == 1;
            if (m.sid == 1)
                guest_publish(worker, m.reply, "", "+ACK", 0);
        }
    }
    return done == jobs && messages_in(w, AT_HUB, "JOBS") == 0
               ? NULL
               : token_format("%u jobs took %u deliveries", jobs, done);
}

static const char *redrive_across(struct work *w)
{
    unsigned home = (unsigned)rng_below(&w->rng, 2);
    bool may_pull = rng_chance(&w->rng, 0.7);
    const char *list = token_format("\"_I.>\", \"$JS.*.API.CONSUMER.REDRIVE.JOBS.w\"%s",
                                    may_pull ? ", \"$JS.*.API.CONSUMER.MSG.NEXT.JOBS.w\"" : "");
    start_hub(w, list, list, "");
    start_site(w, true, "");
    create_stream(w, home, "JOBS", "\"storage\":\"file\"");
    create_stream(w, home, "DEAD", "\"storage\":\"file\"");
    ask(w, home, "$JS.API.CONSUMER.CREATE.JOBS.w",
        "{\"stream_name\":\"JOBS\",\"config\":{\"durable_name\":\"w\",\"ack_policy\":\"explicit\","
        "\"metadata\":{\"midge.dead_letter\":\"DEAD\"}}}",
        "num_pending");
    publish(w, home, "JOBS", 1);
    unsigned next = sim_conn_subscribe(&w->admins[home], "next");
    sim_conn_publish(&w->admins[home], "$JS.API.CONSUMER.MSG.NEXT.JOBS.w", "next", "", SLICE_EMPTY);
    struct sim_msg *job = sim_conn_take(&w->admins[home], next, GUEST_SECOND);
    if (job == NULL)
        return "the job was not delivered";
    sim_conn_publish(&w->admins[home], job->reply, "", "", SLICE_LIT("+TERM"));
    free(job);
    sim_server_run(w->servers[home], GUEST_SECOND);
    int64_t n =
        ask(w, !home, token_format("$JS.%s.API.CONSUMER.REDRIVE.JOBS.w", home == AT_HUB ? "hub" : "site"), "",
            "redriven");
    return n == (may_pull ? 1 : -1) ? NULL : "a redrive across the link did not follow the right to pull";
}

/* ---- MQTT ---- */

static const char *serve_devices(struct work *w)
{
    static char foreign[200000]; /* Together they exceed a session's credit of bytes. */
    struct guest *sender = &w->guests[0], *device = &w->guests[1], *late = &w->guests[2];
    struct guest_message m;
    unsigned count = 60, got = 0;
    const char *form = rng_chance(&w->rng, 0.5) ? "queues" : "consumers",
               *group = rng_chance(&w->rng, 0.3) ? "g" : "";
    memset(foreign, 'f', sizeof foreign - 1);
    foreign[rng_chance(&w->rng, 0.3) ? sizeof foreign - 1 : 1] = '\0';
    start_hub(w, "\"$JS.hub.API.>\", \"$JS.ACK.>\", \"cmd.own.>\"", "\"cmd.own.>\"",
              "mqtt { listen: \"10.0.0.1:1883\" }");
    start_site(
        w, false,
        token_format(
            "mqtt { listen: \"10.0.0.2:1883\", js_domain: hub, max_ack_pending: 16, session_form: %s }",
            form));
    if (!guest_open(sender, w->servers[AT_HUB], GUEST_MQTT, "admin", "sender", NULL) ||
        !guest_open(device, w->servers[AT_SITE], GUEST_MQTT, "admin", "device", NULL))
        return "an MQTT client cannot log in";
    guest_subscribe(device, "cmd.*.*", group, 0, GUEST_QOS_1);
    sim_server_run(w->servers[AT_HUB], 2 * GUEST_SECOND);
    for (unsigned i = 0; i < count; i++) {
        guest_publish(sender, "cmd.own.valve", "", token_format("%u", i), GUEST_QOS_1 | GUEST_RETAIN);
        if (rng_chance(&w->rng, 0.5))
            guest_publish(sender, "cmd.foreign.valve", "", foreign,
                          GUEST_QOS_1 | (i % 8 == 0 ? GUEST_RETAIN : 0));
    }
    for (int64_t end = deadline_for(w, 2 * count); got < count; sim_server_run(w->servers[AT_HUB], STEP)) {
        for (; guest_next(device, &m); got++) {
            if (strcmp(m.text, token_format("%u", got)) != 0)
                return token_format("the device got %s instead of %u", m.text, got);
        }
        if (now(w) > end)
            return token_format("the device got %u of %u messages", got, count);
    }
    if (!guest_open(late, w->servers[AT_SITE], GUEST_MQTT, "admin", "late", NULL))
        return "a later client cannot log in";
    guest_subscribe(late, "cmd.>", "", 0, 0);
    sim_server_run(w->servers[AT_HUB], 2 * GUEST_SECOND);
    bool current = guest_next(late, &m) && strcmp(m.text, token_format("%u", count - 1)) == 0;
    return current && !guest_next(late, &m) ? NULL : "the site has the wrong retained messages";
}

/* ---- auth callout ---- */

static const char *log_in_by_callout(struct work *w)
{
    struct guest *service = &w->guests[0];
    struct sim_client *clients[LOGINS];
    unsigned inside = 0;
    start(w, AT_HUB,
          token_format(
              "rate_limit { msgs: 2 }\nhardening { check_targets: true, require_callout_permissions: true }\n"
              "accounts { A {}, AUTH { users: [{user: auth, password: p, %s permissions: {subscribe: "
              "\"$SYS.REQ.USER.AUTH\", allow_responses: true}}] } }\n"
              "authorization { auth_callout { issuer: %s, account: AUTH, auth_users: [auth] } }\n",
              rng_chance(&w->rng, 0.5) ? token_format("rate_limit: {msgs: %u, burst: 1},", w->rate) : "",
              token_key(CODEC_NKEY_ACCOUNT, 1)));
    if (!guest_open(service, w->servers[AT_HUB], GUEST_NATS, "auth", "", NULL))
        return "the service cannot log in";
    guest_subscribe(service, "$SYS.REQ.USER.AUTH", "", 1, 0);
    sim_server_run(w->servers[AT_HUB], STEP);
    for (unsigned i = 0; i < LOGINS; i++) { /* Each one then exceeds its list and its limit. */
        clients[i] = sim_peer_new(w->servers[AT_HUB], 4222);
        sim_client_send(
            clients[i],
            "CONNECT {\"user\":\"guest\",\"pass\":\"p\"}\r\nPING\r\nPUB foreign 0\r\n\r\nPUB own 0\r\n\r\n");
    }
    for (int64_t end = deadline_for(w, LOGINS); now(w) < end; sim_server_run(w->servers[AT_HUB], STEP))
        token_serve_callouts(service, "\"pub\":{\"allow\":[\"own\"]},");
    for (unsigned i = 0; i < LOGINS; i++)
        inside += strstr(sim_client_text(clients[i]), "PONG") != NULL;
    return inside == LOGINS ? NULL : token_format("%u of %d logins succeeded", inside, LOGINS);
}

const char *guarded_work_sim(uint64_t seed, FILE *log)
{
    static const char *(*const kinds[])(struct work *) = {catch_up,       resume_by_name, work_off_jobs,
                                                          redrive_across, serve_devices,  log_in_by_callout};
    struct work w = {.seed = seed, .log = log, .rng = rng_make(seed, 0)};
    w.rate = (unsigned)rng_between(&w.rng, 80, 300);
    const char *violation = kinds[seed % (sizeof kinds / sizeof kinds[0])](&w);
    for (unsigned i = 0; i < GUESTS; i++)
        guest_close(&w.guests[i]);
    sim_conn_close(&w.admins[AT_HUB]);
    sim_conn_close(&w.admins[AT_SITE]);
    sim_server_free(w.servers[AT_HUB]);
    return violation;
}
