#include "simulations/outage/failed_disk_sim.h"

#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"

#include <stdarg.h>
#include <stdlib.h>

enum { WATCHERS = 6, ELECTIONS_S = 25, PATIENCE_S = 5, TEXT = 512 };

#define LATE_REPLY (600 * RIG_MS) /* A server that is unsure delays its error by less. */

enum failure { ALL_CALLS, READ_ONLY, WRITES, FSYNCS, ACCOUNT_DIRECTORY, KEPT_FULL, HANGS, FAILURES };

static const char *const failure_names[FAILURES] = {
    "fails every call", "is read-only", "fails writes", "fails fsyncs", "fails in the account's directory",
    "is kept full",     "hangs"};

static struct {
    struct cluster_rig rig;
    struct sim_client *client, *watcher;
    unsigned home, sick; /* the server of the clients, and the one with the disk */
    enum failure failure;
    bool has_failed;
    unsigned requests, stored;  /* `stored` is the highest sequence in a PubAck */
    unsigned watched[WATCHERS]; /* the last sequence that each has got */
    FILE *log;
    char violation[1024];
} g;

static unsigned below(unsigned n)
{
    return (unsigned)rng_below(sched_rng(sim_server_sched(g.rig.servers[0]), RNG_FAULTS), n);
}

__attribute__((format(printf, 1, 2))) static void violate(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (g.violation[0] == '\0') {
        int n = snprintf(g.violation, sizeof g.violation, "the disk of s%u %s: ", g.sick + 1,
                         failure_names[g.failure]);
        vsnprintf(g.violation + n, sizeof g.violation - (size_t)n, format, args);
    }
    va_end(args);
}

static void run(int64_t ns)
{
    struct sim_disk *disk = sim_server_disk(g.rig.servers[g.sick]);
    if (g.has_failed && g.failure == KEPT_FULL)
        sim_disk_limit(disk, sim_disk_used(disk) + 1, 0);
    rig_run(&g.rig, ns);
}

static void set_failure(bool on)
{
    static const struct sim_disk_rule rules[] = {
        [ALL_CALLS] = {.ops = SIM_ALL_OPS & ~SIM_OP(SIM_CLOSE), .error = -EIO},
        [READ_ONLY] = {.ops = SIM_CHANGING_OPS & ~SIM_OP(SIM_CLOSE), .error = -EROFS},
        [WRITES] = {.ops = SIM_OP(SIM_WRITE), .error = -EIO},
        [FSYNCS] = {.ops = SIM_OP(SIM_SYNC) | SIM_OP(SIM_SYNC_DIR), .error = -EIO},
        [ACCOUNT_DIRECTORY] = {
            .ops = SIM_ALL_OPS & ~SIM_OP(SIM_CLOSE), .path = "/jetstream/A/", .error = -EIO}};
    struct sim_server *s = g.rig.servers[g.sick];
    g.has_failed = on;
    if (g.log != NULL)
        fprintf(g.log, "== the disk of s%u %s\n", g.sick + 1, on ? failure_names[g.failure] : "works again");
    if (g.failure == HANGS)
        sim_server_stall(s, on ? SIM_STALL_JOBS : SIM_STALL_NONE);
    else if (g.failure == KEPT_FULL)
        sim_disk_limit(sim_server_disk(s), 0, 0);
    else if (on)
        sim_disk_fail(sim_server_disk(s), rules[g.failure]);
    else
        sim_disk_heal(sim_server_disk(s));
}

/* ---- clients ---- */

/* Returns what the client has received until LATE_REPLY after the first reply, or "" if there is none. */
static const char *ask(const char *subject, const char *body)
{
    char inbox[32];
    sim_client_consume(g.client, strlen(sim_client_text(g.client)));
    snprintf(inbox, sizeof inbox, "_A.%u ", ++g.requests);
    sim_client_send(g.client, "PONG\r\nPUB %s %s%zu\r\n%s\r\n", subject, inbox, strlen(body), body);
    for (unsigned i = 0; i < 10 * PATIENCE_S && strstr(sim_client_text(g.client), "MSG ") == NULL; i++)
        run(100 * RIG_MS);
    run(LATE_REPLY);
    if (g.log != NULL)
        fprintf(g.log, "== %s: %s\n", subject, sim_client_text(g.client));
    return sim_client_text(g.client);
}

static void expect(const char *subject, const char *body, const char *wanted)
{
    if (g.violation[0] != '\0')
        return;
    const char *replies = ask(subject, body), *error = strstr(replies, "\"error\"");
    if (error != NULL || strstr(replies, wanted) == NULL || strstr(replies, "Stale") != NULL)
        violate("%s lacks %s, or has an error: '%.400s'", subject, wanted, error != NULL ? error : replies);
}

static bool publish(void)
{
    const char *seq = strstr(ask("s.0", "x"), "\"seq\":");
    unsigned stored = seq != NULL ? (unsigned)strtoul(seq + 6, NULL, 10) : 0;
    if (stored != 0 && stored <= g.stored)
        violate("sequence %u was acknowledged after %u", stored, g.stored);
    g.stored = stored != 0 ? stored : g.stored;
    return stored != 0;
}

static void publish_for(unsigned seconds)
{
    struct sched *sched = sim_server_sched(g.rig.servers[0]);
    for (int64_t end = sched_now(sched) + seconds * RIG_SECOND; sched_now(sched) < end;)
        (void)publish();
}

/* A delivery's reply subject contains .S.w<watcher>.1.<sequence>. */
static void check_watchers(void)
{
    static const char prefix[] = ".S.w";
    if (!publish())
        violate("a publish was not stored");
    run(RIG_SECOND);
    const char *text = sim_client_text(g.watcher);
    for (const char *at = text; (at = strstr(at, prefix)) != NULL; at++) {
        unsigned w = (unsigned)(at[sizeof prefix - 1] - '0'),
                 seq = (unsigned)strtoul(at + sizeof prefix + 3, NULL, 10);
        if (w >= WATCHERS) /* The client also sees the replies to the pulls of the consumer "work". */
            continue;
        if (seq != ++g.watched[w])
            violate("watcher w%u has got sequence %u instead of %u", w, seq, g.watched[w]);
    }
    sim_client_consume(g.watcher, strlen(text));
    sim_client_send(g.watcher, "PONG\r\n");
    for (unsigned w = 0; w < WATCHERS; w++) {
        if (g.watched[w] != g.stored)
            violate("watcher w%u has stalled at sequence %u of %u", w, g.watched[w], g.stored);
    }
}

/* ---- every kind of request ---- */

#define CONSUMER_OF_S(keys) "{\"stream_name\":\"S\",\"config\":{" keys "}}"

static void use_stream(void)
{
    char seq[TEXT];
    snprintf(seq, sizeof seq, "Nats-Sequence: %u\r", g.stored);
    for (unsigned i = 0; i < 4; i++) /* Any replica may get it. */
        expect("$JS.API.DIRECT.GET.S.s.0", "", seq);
    expect("$JS.API.INFO", "", "\"limits\"");
    expect("$JS.API.STREAM.INFO.S", "", "\"leader\":");
    expect("$JS.API.STREAM.NAMES", "", "\"S\"");
    expect("$JS.API.STREAM.LIST", "", "\"name\":\"S\"");
    expect("$JS.API.STREAM.MSG.GET.S", "{\"seq\":2}", "\"seq\":2");
    expect("$JS.API.STREAM.LEADER.STEPDOWN.S", "", "\"success\":true");
}

static void use_consumers(void)
{
    char subject[TEXT];
    expect("$JS.API.CONSUMER.INFO.S.work", "", "\"leader\":");
    expect("$JS.API.CONSUMER.NAMES.S", "", "\"work\"");
    expect("$JS.API.CONSUMER.LIST.S", "", "\"name\":\"work\"");
    expect("$JS.API.CONSUMER.MSG.NEXT.S.work", "1", ".S.work.");
    expect("$JS.API.CONSUMER.PAUSE.S.work", "{}", "\"paused\":false");
    expect("$JS.API.CONSUMER.RESET.S.work", "", "\"reset_seq\"");
    expect("$JS.API.CONSUMER.LEADER.STEPDOWN.S.work", "", "\"success\":true");
    for (unsigned w = 0; w < WATCHERS; w++) {
        snprintf(subject, sizeof subject, "$JS.API.CONSUMER.INFO.S.w%u", w);
        expect(subject, "", "\"num_pending\":0");
    }
}

static void manage_consumers(void)
{
    expect("$JS.API.CONSUMER.CREATE.S.one", CONSUMER_OF_S("\"name\":\"one\",\"num_replicas\":1"),
           "\"created\"");
    expect("$JS.API.CONSUMER.DELETE.S.one", "", "\"success\":true");
    expect("$JS.API.CONSUMER.CREATE.S.all", CONSUMER_OF_S("\"durable_name\":\"all\""), "\"created\"");
    expect("$JS.API.CONSUMER.CREATE.S.all", CONSUMER_OF_S("\"durable_name\":\"all\",\"description\":\"new\""),
           "\"new\"");
    expect("$JS.API.CONSUMER.INFO.S.all", "", "\"new\"");
    expect("$JS.API.CONSUMER.DELETE.S.all", "", "\"success\":true");
}

/* The stream OLD and its consumer are from before the failure. */
static void manage_streams(void)
{
    expect("$JS.API.STREAM.CREATE.NEW",
           below(2) == 0 ? "{\"name\":\"NEW\"}" : "{\"name\":\"NEW\",\"num_replicas\":3}", "\"created\"");
    expect("NEW", "x", "\"seq\":1");
    expect("$JS.API.STREAM.INFO.NEW", "", "\"messages\":1");
    expect("$JS.API.STREAM.DELETE.NEW", "", "\"success\":true");
    expect("OLD", "x", "\"seq\":");
    expect("$JS.API.STREAM.UPDATE.OLD", "{\"name\":\"OLD\",\"num_replicas\":3,\"max_msgs\":9}",
           "\"max_msgs\":9");
    expect("$JS.API.STREAM.MSG.DELETE.OLD", "{\"seq\":1}", "\"success\":true");
    expect("$JS.API.STREAM.PURGE.OLD", "", "\"success\":true");
    expect("$JS.API.STREAM.SNAPSHOT.OLD", "{\"deliver_subject\":\"nobody\"}", "\"config\"");
    expect("$JS.API.CONSUMER.DELETE.OLD.c", "", "\"success\":true");
    expect("$JS.API.STREAM.DELETE.OLD", "", "\"success\":true");
}

static void send_every_request(void)
{
    void (*const kinds[])(void) = {use_stream, use_consumers, manage_consumers, manage_streams};
    const unsigned count = sizeof kinds / sizeof kinds[0], first = below(count);
    for (unsigned i = 0; i < count; i++) {
        kinds[(first + i) % count]();
        check_watchers();
    }
}

/* ---- the run ---- */

static void lose_every_leader(void)
{
    bool ended[RIG_SERVERS_MAX] = {false};
    for (unsigned i = 0, left = g.rig.count / 2 + below(2); i < g.rig.count && left > 0; i++) {
        ended[i] = i != g.sick && i != g.home;
        left -= ended[i];
        if (ended[i])
            rig_kill(&g.rig, i);
    }
    publish_for(ELECTIONS_S);
    /* A member that only lacks room may still make a quorum. Either way the client gets a reply. */
    if (strstr(ask("$JS.API.STREAM.NAMES", ""), "\"type\"") == NULL ||
        strstr(ask("$JS.API.STREAM.INFO.S", ""), "\"type\"") == NULL ||
        strstr(ask("$JS.API.CONSUMER.INFO.S.work", ""), "\"type\"") == NULL)
        violate("a request got no reply without a quorum");
    for (unsigned i = 0; i < g.rig.count; i++) {
        if (ended[i])
            rig_start(&g.rig, i);
    }
}

static void create(const char *subject, const char *body)
{
    if (!rig_await(&g.rig, 0, subject, body, "\"config\""))
        violate("%s has failed", subject);
}

static void create_assets(void)
{
    char subject[TEXT], body[TEXT];
    snprintf(body, sizeof body,
             "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"allow_direct\":true,\"num_replicas\":%u}",
             g.rig.count);
    create("$JS.API.STREAM.CREATE.S", body);
    create("$JS.API.CONSUMER.CREATE.S.work",
           CONSUMER_OF_S("\"durable_name\":\"work\",\"ack_policy\":\"explicit\""));
    create("$JS.API.STREAM.CREATE.OLD", "{\"name\":\"OLD\",\"num_replicas\":3}");
    create("$JS.API.CONSUMER.CREATE.OLD.c", "{\"stream_name\":\"OLD\",\"config\":{\"durable_name\":\"c\"}}");
    for (unsigned w = 0; w < WATCHERS; w++) {
        sim_client_send(g.watcher, "SUB w.%u w%u\r\n", w, w);
        snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S.w%u", w);
        snprintf(body, sizeof body,
                 CONSUMER_OF_S("\"name\":\"w%u\",\"deliver_subject\":\"w.%u\",\"ack_policy\":\"none\",\"num_"
                               "replicas\":1,\"mem_storage\":%s"),
                 w, w, below(3) > 0 ? "true" : "false");
        create(subject, body);
    }
}

const char *failed_disk_sim(uint64_t seed, FILE *log)
{
    memset(&g, 0, sizeof g);
    g.log = log;
    rig_open(&g.rig, seed, seed % 5 == 0 ? 5 : 3, "");
    if (log != NULL)
        sim_server_log(g.rig.servers[0], log);
    g.sick = below(g.rig.count);
    g.home = below(g.rig.count);
    g.failure = (enum failure)(seed % FAILURES);
    g.client = rig_client(&g.rig, g.home, false);
    g.watcher = rig_client(&g.rig, g.home, false);
    create_assets();
    publish_for(2);
    set_failure(true);
    if (below(2) == 0) /* Otherwise the meta group's log stays open until the first change. */
        (void)ask("$JS.API.CONSUMER.CREATE.S.early", CONSUMER_OF_S("\"durable_name\":\"early\""));
    publish_for(ELECTIONS_S);
    check_watchers();
    send_every_request();
    bool loses_leaders = below(3) == 0;
    if (loses_leaders && g.violation[0] == '\0')
        lose_every_leader();
    set_failure(false);
    if (g.violation[0] == '\0') {
        publish_for(2 * ELECTIONS_S);
        if (!loses_leaders) /* A server that ends loses its watchers. */
            check_watchers();
        if (!publish() || !rig_await_copy(&g.rig, g.sick, g.stored))
            violate("its replica has not recovered: %.400s", g.rig.reply);
    }
    rig_close(&g.rig);
    return g.violation[0] != '\0' ? g.violation : NULL;
}
