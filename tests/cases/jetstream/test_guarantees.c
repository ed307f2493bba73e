/* The guarantees of docs/durability.md: what a confirmed operation leaves after a kill or a power cut, and
 * how many fsyncs its reply waits for. */
#include "base/blocking.h"
#include "base/sync_exemption.h"
#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"
#include "sim/sim_frame.h"
#include "sim/sim_seeds.h"
#include "unit.h"

#include <errno.h>

#define API          "$JS.API."
#define STREAM_INFO  API "STREAM.INFO.S"
#define CONSUMER(op) API "CONSUMER." op ".S.C"
#define STREAM(more) "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%u" more "}"
#define DURABLE(more)                                                                                  \
    "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\",\"deliver_" \
    "policy\":\"all\"" more "}}"

/* One request, and a read that shows its effect. A subject of NULL acknowledges the last delivery. */
static const struct step {
    const char *name;
    const char *subject, *body, *confirmed;
    const char *read, *effect; /* NULL: nothing is promised */
    unsigned fsyncs[2];        /* at most, in sequence, with one replica and with three */
    unsigned total; /* at most, on one of three servers, with those that the reply does not wait for */
} steps[] = {
    {"create a stream",
     API "STREAM.CREATE.S",
     STREAM(""),
     "did_create",
     STREAM_INFO,
     "\"messages\":0",
     {1, 4},
     6},
    {"publish", "s.a", "1", "\"seq\":1", STREAM_INFO, "\"messages\":1,", {1, 1}, 6},
    {"publish again", "s.b", "2", "\"seq\":2", STREAM_INFO, "\"messages\":2,", {1, 1}, 2},
    {"publish a third time", "s.c", "3", "\"seq\":3", STREAM_INFO, "\"messages\":3,", {1, 1}, 2},
    {"create a durable",
     CONSUMER("CREATE"),
     DURABLE(""),
     "num_pending",
     CONSUMER("INFO"),
     "\"num_pending\":3",
     {1, 4},
     12},
    {"fetch", CONSUMER("MSG.NEXT"), "1", "$JS.ACK.", NULL, NULL, {0, 0}, 2},
    {"confirmed ack",
     NULL,
     "+ACK",
     "MSG _B.",
     CONSUMER("INFO"),
     "\"ack_floor\":{\"consumer_seq\":1,\"stream_seq\":1",
     {1, 1},
     2},
    {"update a durable",
     CONSUMER("CREATE"),
     DURABLE(",\"max_deliver\":7"),
     "\"max_deliver\":7",
     CONSUMER("INFO"),
     "\"max_deliver\":7",
     {1, 1},
     3},
    {"reset a durable",
     CONSUMER("RESET"),
     "{\"seq\":3}",
     "reset_seq",
     CONSUMER("INFO"),
     "\"num_pending\":1",
     {1, 1},
     3},
    {"delete a message",
     API "STREAM.MSG.DELETE.S",
     "{\"seq\":2,\"no_erase\":true}",
     "success",
     STREAM_INFO,
     "\"messages\":2,",
     {1, 1},
     2},
    {"erase a message",
     API "STREAM.MSG.DELETE.S",
     "{\"seq\":1}",
     "success",
     STREAM_INFO,
     "\"messages\":1,",
     {22, 43}, /* The rounds of the replicas overlap by chance: 16 seeds give 23 to 43. */
     /* The journal's segments are retired, which syncs all files and directories that they name. After the
      * reply, one more entry records that every replica has the erase. */
     53},
    {"update a stream",
     API "STREAM.UPDATE.S",
     STREAM(",\"max_msgs\":77"),
     "\"max_msgs\":77",
     STREAM_INFO,
     "\"max_msgs\":77",
     {1, 2},
     3},
    {"purge",
     API "STREAM.PURGE.S",
     "",
     "success",
     STREAM_INFO,
     "\"messages\":0,\"bytes\":0,\"first_seq\":4",
     {1, 2},
     4},
    {"delete a durable",
     CONSUMER("DELETE"),
     "",
     "success",
     CONSUMER("INFO"),
     "consumer not found",
     {1, 2},
     4},
    {"delete a stream", API "STREAM.DELETE.S", "", "success", STREAM_INFO, "stream not found", {1, 2}, 4},
};
enum { STEPS = sizeof steps / sizeof steps[0] };

struct syncs {
    unsigned all;       /* of this phase that a reply can wait for */
    unsigned total;     /* since the request, on any thread */
    unsigned on_a_loop; /* made by a loop that serves streams, or while one waited */
};

struct run {
    struct cluster_rig rig;
    struct syncs syncs[RIG_SERVERS_MAX];
    bool counts;          /* requests run in lockstep */
    unsigned in_sequence; /* the fsyncs that the last reply has waited for */
    char ack[128];
};

static void count_sync(void *ctx, enum sim_disk_op op, const char *path, uint64_t bytes)
{
    struct syncs *s = ctx;
    struct blocking_policy *policy = blocking_set_policy(NULL);
    blocking_set_policy(policy);
    (void)bytes;
    if (op != SIM_SYNC && op != SIM_SYNC_DIR)
        return;
    /* A group's first snapshot syncs its file and directories on the second storage thread. */
    s->all += policy != NULL || strstr(path, "/_js_") == NULL;
    s->total++;
    s->on_a_loop += policy != NULL;
    if (getenv("LOG") != NULL)
        printf("fsync of %s%s, exemption %d\n", path, policy != NULL ? " on a loop" : "",
               (int)sync_exemption_current());
}

static bool has_reply(void *ctx)
{
    struct sim_frame f;
    const char *text = sim_client_text(ctx);
    return sim_frame_next(&text, &f, NULL);
}

static void hold_storage(struct run *r, bool held)
{
    for (unsigned i = 0; i < r->rig.count; i++) {
        sim_server_stall(r->rig.servers[i], held ? SIM_STALL_JOBS : SIM_STALL_NONE);
        sim_hold_jobs(sim_server_host(r->rig.servers[i]), false);
    }
}

/* Servers sync side by side, so a phase costs as much as its busiest server. */
static void end_phase(struct run *r)
{
    unsigned most = 0;
    for (unsigned i = 0; i < r->rig.count; i++) {
        most = r->syncs[i].all > most ? r->syncs[i].all : most;
        r->syncs[i].all = 0;
    }
    r->in_sequence += most;
    if (most > 0 && getenv("LOG") != NULL)
        printf("%u fsyncs in sequence so far\n", r->in_sequence);
}

/* Models a disk that is much slower than the network. Two phases alternate: everything but the storage
 * threads runs until it has to wait, and then those get less time than a message takes between servers. */
static bool await_in_lockstep(struct run *r, struct sim_client *c)
{
    enum { ROUNDS = 1000, QUIET_NS = 12000000, STORAGE_NS = 20001 };
    r->in_sequence = 0;
    for (int round = 0; round < ROUNDS; round++) {
        hold_storage(r, true);
        bool replied = sim_run_until(sim_server_world(r->rig.servers[0]), has_reply, c, QUIET_NS);
        end_phase(r);
        hold_storage(r, false);
        if (replied)
            return true;
        rig_run(&r->rig, STORAGE_NS);
        end_phase(r);
    }
    return false;
}

/* Stops the world as soon as the reply has arrived, and returns whether it has the wanted text. */
static bool ask(struct run *r, const char *subject, const char *body, const char *wanted)
{
    struct sim_frame f;
    struct sim_client *c = rig_client(&r->rig, 0, false);
    unsigned n = ++r->rig.requests;
    sim_client_send(c, "SUB _B.%u 2\r\n", n);
    sim_client_sync(c);
    rig_run(&r->rig, 20 * RIG_MS);
    memset(r->syncs, 0, sizeof r->syncs);
    sim_client_send(c, "PUB %s _B.%u %zu\r\n%s\r\n", subject != NULL ? subject : r->ack, n, strlen(body),
                    body);
    bool replied = r->counts
                       ? await_in_lockstep(r, c)
                       : sim_run_until(sim_server_world(r->rig.servers[0]), has_reply, c, 10 * RIG_SECOND);
    const char *text = sim_client_text(c);
    bool good = replied && strstr(text, wanted) != NULL && strstr(text, "\"error\"") == NULL;
    if (!good)
        printf("the reply lacks %s: %s\n", wanted, text);
    if (good && sim_frame_next(&text, &f, NULL) && f.reply[0] != '\0')
        snprintf(r->ack, sizeof r->ack, "%.127s", f.reply);
    return good;
}

static bool take_step(struct run *r, const struct step *s)
{
    char body[256];
    const char *replicas = strstr(s->body, "%u");
    snprintf(body, sizeof body, "%s", s->body);
    if (replicas != NULL)
        snprintf(body + (replicas - s->body), 128, "%u%s", r->rig.count, replicas + 2);
    return ask(r, s->subject, body, s->confirmed);
}

/* ---- what survives ---- */

/* All servers lose their disks at the same instant. */
static void crash(struct run *r, enum sim_end how)
{
    for (unsigned i = 0; i < r->rig.count; i++)
        (how == SIM_END_POWER ? sim_disk_crash : sim_disk_kill)(sim_server_disk(r->rig.servers[i]));
    for (unsigned i = 0; i < r->rig.count; i++)
        sim_server_end(r->rig.servers[i], how);
    for (unsigned i = 0; i < r->rig.count; i++)
        rig_start(&r->rig, i);
}

/* Goes through the steps twice, so that the names are used again, and crashes after about every third. */
static const char *play(uint64_t seed, unsigned servers, enum sim_end how, FILE *log)
{
    static char violation[128];
    static struct run r;
    violation[0] = '\0';
    rig_open(&r.rig, seed, servers, seed % 2 ? "" : "key: \"secret\"");
    sim_server_log(r.rig.servers[0], log);
    for (unsigned i = 0; i < 2 * STEPS && violation[0] == '\0'; i++) {
        const struct step *s = &steps[i % STEPS];
        bool crashes = s->read != NULL && sched_below(sim_server_sched(r.rig.servers[0]), 3) == 0;
        if (!take_step(&r, s)) {
            snprintf(violation, sizeof violation, "\"%s\" was not confirmed", s->name);
        } else if (crashes) {
            crash(&r, how);
            bool good = true;
            for (unsigned k = 0; k < servers; k++)
                good = good && rig_await_monitor(&r.rig, k, "HEALTHZ", "\"status\":\"ok\"");
            if (!good || !rig_await(&r.rig, 0, s->read, "", s->effect))
                snprintf(violation, sizeof violation, "\"%s\" was undone, or a server is unhealthy", s->name);
        }
    }
    rig_close(&r.rig);
    return violation[0] != '\0' ? violation : NULL;
}

static const char *play_r1_kill(uint64_t seed, FILE *log)
{
    return play(seed, 1, SIM_END_KILL, log);
}

static const char *play_r1_power_cut(uint64_t seed, FILE *log)
{
    return play(seed, 1, SIM_END_POWER, log);
}

static const char *play_r3_kill(uint64_t seed, FILE *log)
{
    return play(seed, 3, SIM_END_KILL, log);
}

static const char *play_r3_power_cut(uint64_t seed, FILE *log)
{
    return play(seed, 3, SIM_END_POWER, log);
}

static void r1_kill(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(10, play_r1_kill), 0);
}

static void r1_power_cut(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(20, play_r1_power_cut), 0);
}

static void r3_kill(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(4, play_r3_kill), 0);
}

static void r3_power_cut(void)
{
    CU_ASSERT_EQUAL(sim_seeds_run(6, play_r3_power_cut), 0);
}

/* ---- what it costs ---- */

static void begin_counting(struct run *r, unsigned servers, const char *jetstream)
{
    rig_open(&r->rig, 1, servers, jetstream);
    if (servers > 1) { /* A cluster records its ID once, soon after its first stream. */
        CU_ASSERT_FATAL(rig_await(&r->rig, 0, API "STREAM.CREATE.FIRST",
                                  "{\"name\":\"FIRST\",\"storage\":\"memory\"}", "\"state\""));
        rig_run(&r->rig, 3 * RIG_SECOND);
    }
    r->counts = true;
    for (unsigned i = 0; i < servers; i++)
        sim_disk_on_call(sim_server_disk(r->rig.servers[i]), count_sync, &r->syncs[i]);
}

static unsigned on_loops(const struct run *r)
{
    unsigned sum = 0;
    for (unsigned i = 0; i < r->rig.count; i++)
        sum += r->syncs[i].on_a_loop;
    return sum;
}

/* Lets the work that follows a reply end, and returns all fsyncs of the busiest server since the request. */
static unsigned in_total(struct run *r)
{
    unsigned most = 0;
    rig_run(&r->rig, 20 * RIG_MS);
    for (unsigned i = 0; i < r->rig.count; i++)
        most = r->syncs[i].total > most ? r->syncs[i].total : most;
    return most;
}

static void count_steps(unsigned servers)
{
    static struct run r;
    begin_counting(&r, servers, "");
    for (const struct step *s = steps; s < steps + STEPS; s++) {
        CU_ASSERT_FATAL(take_step(&r, s));
        printf("R%u, %s: %u fsyncs, %u on a loop\n", servers, s->name, r.in_sequence, on_loops(&r));
        CU_ASSERT(r.in_sequence <= s->fsyncs[servers > 1]);
        CU_ASSERT_EQUAL(on_loops(&r), 0);
        unsigned total = in_total(&r);
        printf("  %u in total\n", total);
        CU_ASSERT(total <= (servers > 1 ? s->total : s->fsyncs[0]));
    }
    rig_close(&r.rig);
}

static void r1_fsyncs(void)
{
    count_steps(1);
}

static void r3_fsyncs(void)
{
    count_steps(3);
}

/* Returns the fsyncs of the last of some jobs on a work queue that runs empty after each. */
static unsigned fsyncs_of_a_job(unsigned servers, const char *jetstream)
{
    static struct run r;
    unsigned total = 0;
    begin_counting(&r, servers, jetstream);
    const struct step create = {.subject = API "STREAM.CREATE.S",
                                .body = STREAM(",\"retention\":\"workqueue\""),
                                .confirmed = "did_create"};
    CU_ASSERT_FATAL(take_step(&r, &create) && ask(&r, CONSUMER("CREATE"), DURABLE(""), "num_pending"));
    for (int job = 0; job < 3; job++) {
        rig_run(&r.rig, RIG_SECOND);
        CU_ASSERT(ask(&r, "s.a", "job", "\"seq\""));
        total = r.in_sequence;
        CU_ASSERT(ask(&r, CONSUMER("MSG.NEXT"), "1", "$JS.ACK."));
        total += r.in_sequence;
        CU_ASSERT(ask(&r, NULL, "+ACK", "MSG _B."));
        total += r.in_sequence;
    }
    rig_close(&r.rig);
    printf("R%u, a job with \"%s\": %u fsyncs\n", servers, jetstream, total);
    return total;
}

static void job_fsyncs(void)
{
    CU_ASSERT_EQUAL(fsyncs_of_a_job(1, ""), 2);
    CU_ASSERT_EQUAL(fsyncs_of_a_job(3, ""), 3); /* The ack waits for the removal. */
    CU_ASSERT_EQUAL(fsyncs_of_a_job(1, "sync_interval: \"2m\""), 0);
}

/* ---- deliveries before the fsync ---- */

/* Opens three servers with a work queue of three jobs, whose consumer the first server leads. */
static void open_queue(struct run *r, uint64_t seed, const char *consumer)
{
    rig_open(&r->rig, seed, 3, "");
    CU_ASSERT_FATAL(rig_create(&r->rig, 0, "\"num_replicas\":3,\"retention\":\"workqueue\""));
    CU_ASSERT_FATAL(ask(r, CONSUMER("CREATE"), consumer, "num_pending") &&
                    rig_lead_consumer(&r->rig, 0, "C"));
    CU_ASSERT_FATAL(rig_publish(&r->rig, 0, 1, 3, 1, 20));
    rig_run(&r->rig, RIG_SECOND);
}

static bool replies_soon(struct run *r, const char *subject, const char *body)
{
    struct sim_client *c = rig_client(&r->rig, 0, false);
    unsigned n = ++r->rig.requests;
    sim_client_send(c, "SUB _B.%u 2\r\nPUB %s _B.%u %zu\r\n%s\r\n", n, subject, n, strlen(body), body);
    return sim_run_until(sim_server_world(r->rig.servers[0]), has_reply, c, 200 * RIG_MS);
}

static bool delivers_without_fsync(struct run *r)
{
    rig_run(&r->rig, RIG_SECOND);
    hold_storage(r, true);
    bool delivered = replies_soon(r, CONSUMER("MSG.NEXT"), "1");
    hold_storage(r, false);
    return delivered;
}

/* A power cut may keep what was not synced. The test therefore tries seeds until one loses the delivery. */
static void a_crash_repeats_an_unsynced_delivery(void)
{
    static struct run r;
    bool repeated = false;
    for (uint64_t seed = 1; seed <= 10 && !repeated; seed++) {
        open_queue(&r, seed, DURABLE(""));
        CU_ASSERT(ask(&r, CONSUMER("MSG.NEXT"), "1", "message-1-") && ask(&r, NULL, "+ACK", "MSG _B."));
        hold_storage(&r, true);
        CU_ASSERT(ask(&r, CONSUMER("MSG.NEXT"), "1", "message-2-"));
        CU_ASSERT(!replies_soon(&r, r.ack, "+ACK"));
        crash(&r, SIM_END_POWER);
        CU_ASSERT(rig_await(&r.rig, 0, CONSUMER("INFO"), "", "num_pending") &&
                  rig_lead_consumer(&r.rig, 0, "C"));
        repeated = ask(&r, CONSUMER("INFO"), "", "\"num_pending\":2");
        CU_ASSERT(ask(&r, CONSUMER("MSG.NEXT"), "1", repeated ? "message-2-" : "message-3-"));
        rig_close(&r.rig);
    }
    CU_ASSERT(repeated);
}

static void the_next_leader_knows_an_unsynced_delivery(void)
{
    static struct run r;
    open_queue(&r, 1, DURABLE(""));
    hold_storage(&r, true);
    CU_ASSERT(ask(&r, CONSUMER("MSG.NEXT"), "1", "message-1-"));
    rig_kill(&r.rig, 0);
    for (unsigned i = 1; i < 3; i++)
        sim_server_stall(r.rig.servers[i], SIM_STALL_NONE);
    CU_ASSERT(rig_await(&r.rig, 1, CONSUMER("INFO"), "", "\"num_ack_pending\":1,"));
    rig_close(&r.rig);
}

static void a_leader_without_a_quorum_delivers_nothing(void)
{
    static struct run r;
    open_queue(&r, 1, DURABLE(""));
    rig_stall(&r.rig, 0, 1, true);
    CU_ASSERT(delivers_without_fsync(&r));
    rig_stall(&r.rig, 0, 2, true);
    CU_ASSERT(!replies_soon(&r, CONSUMER("MSG.NEXT"), "1"));
    rig_close(&r.rig);
}

static void counted_and_ordered_deliveries_wait_for_the_fsync(void)
{
    static const char *const strict[] = {DURABLE(",\"max_deliver\":3"),
                                         DURABLE(",\"metadata\":{\"midge.order_by\":\"subject\"}")};
    static struct run r;
    for (size_t i = 0; i < sizeof strict / sizeof strict[0]; i++) {
        open_queue(&r, 1, strict[i]);
        CU_ASSERT(!delivers_without_fsync(&r));
        CU_ASSERT(
            ask(&r, CONSUMER("CREATE"), DURABLE(",\"metadata\":{\"midge.order_by\":\"\"}"), "num_pending") &&
            delivers_without_fsync(&r));
        CU_ASSERT(ask(&r, CONSUMER("CREATE"), strict[0], "num_pending") && !delivers_without_fsync(&r));
        rig_close(&r.rig);
    }
}

/* ---- who waits ---- */

/* Fills some blocks of a stream with one message for each millisecond. Returns the fsyncs on its loop. */
static unsigned loop_fsyncs_under_load(unsigned servers, const char *jetstream, const char *config)
{
    enum { MESSAGES = 1500, SIZE = 8000 };
    static struct run r;
    const struct step create = {.subject = API "STREAM.CREATE.S", .body = config, .confirmed = "did_create"};
    begin_counting(&r, servers, jetstream);
    CU_ASSERT_FATAL(take_step(&r, &create) && ask(&r, "s.a", "1", "\"seq\""));
    if (strstr(config, "%u") == NULL) { /* The stream has begun with one replica. */
        CU_ASSERT_FATAL(take_step(
            &r, &(struct step){.subject = API "STREAM.UPDATE.S", .body = STREAM(""), .confirmed = "config"}));
        rig_run(&r.rig, 5 * RIG_SECOND);
        memset(r.syncs, 0, sizeof r.syncs);
    }
    struct sim_client *c = rig_client(&r.rig, 0, false);
    for (unsigned i = 0; i < MESSAGES; i++) {
        sim_client_send(c, "PUB s.%u %u\r\n", i % 50 == 0 ? i : 0, SIZE);
        for (unsigned k = 0; k < SIZE / 100; k++)
            sim_client_send(c, "%0100u", k);
        sim_client_send(c, "\r\n");
        sim_client_sync(c);
        rig_run(&r.rig, RIG_MS);
    }
    rig_run(&r.rig, 3 * RIG_SECOND);
    unsigned made = on_loops(&r);
    CU_ASSERT(rig_await(&r.rig, 0, STREAM_INFO, "", "\"last_seq\":1501"));
    rig_close(&r.rig);
    return made;
}

static void new_and_dropped_blocks_hold_up_no_loop(void)
{
    CU_ASSERT_EQUAL(loop_fsyncs_under_load(1, "key: \"secret\"", STREAM("")), 0);
    CU_ASSERT_EQUAL(loop_fsyncs_under_load(1, "", STREAM(",\"max_bytes\":100000")), 0);
    CU_ASSERT_EQUAL(loop_fsyncs_under_load(3, "key: \"secret\"", STREAM("")), 0);
}

/* Publishes to a stream with one replica while the storage stands still, and then lets the storage go on. */
static void outrun_the_disk(struct run *r, const char *jetstream, const char *config, unsigned messages)
{
    enum { SIZE = 20000 };
    const char *hdr =
        strstr(config, "rollup") != NULL ? "NATS/1.0\r\nNats-Rollup: all\r\n\r\n" : "NATS/1.0\r\n\r\n";
    const struct step create = {.subject = API "STREAM.CREATE.S", .body = config, .confirmed = "did_create"};
    begin_counting(r, 1, jetstream);
    CU_ASSERT_FATAL(take_step(r, &create) && ask(r, "s.a", "1", "\"seq\""));
    struct sim_client *c = rig_client(&r->rig, 0, false);
    hold_storage(r, true);
    for (unsigned i = 0; i < messages; i++) {
        sim_client_send(c, "HPUB s.a %zu %zu\r\n%s", strlen(hdr), strlen(hdr) + SIZE, hdr);
        for (unsigned k = 0; k < SIZE / 1000; k++)
            sim_client_send(c, "%01000u", k);
        sim_client_send(c, "\r\n");
        sim_client_sync(c);
    }
    CU_ASSERT_EQUAL(on_loops(r), 0);
    hold_storage(r, false);
}

/* The stream has to resume before its maintenance would make it, which runs once a second. */
static void check_bulk(const char *jetstream, const char *config, unsigned messages)
{
    static struct run r;
    char last[32];
    outrun_the_disk(&r, jetstream, config, messages);
    snprintf(last, sizeof last, "seq\":%u", messages + 2);
    CU_ASSERT(strstr(rig_request(&r.rig, 0, false, "s.a", "last", RIG_SECOND / 2), last) != NULL);
    CU_ASSERT_EQUAL(on_loops(&r), 0);
    crash(&r, SIM_END_POWER);
    CU_ASSERT(rig_await(&r.rig, 0, STREAM_INFO, "", last));
    rig_close(&r.rig);
}

static void a_bulk_publisher_holds_up_no_loop(void)
{
    check_bulk("", STREAM(""), 1000);
    check_bulk("", STREAM(",\"max_bytes\":100000,\"allow_rollup_hdrs\":true"), 150);
    check_bulk("key: \"secret\"", STREAM(",\"compression\":\"s2\""), 500);
    check_bulk("key: \"secret\"", STREAM(",\"max_bytes\":100000"), 150);
}

static void waiting_publishes_resume_after_a_failed_write(void)
{
    static struct run r;
    for (int encrypted = 0; encrypted < 2; encrypted++) {
        outrun_the_disk(&r, encrypted ? "key: \"secret\"" : "", STREAM(",\"max_bytes\":100000"), 100);
        struct sim_disk *disk = sim_server_disk(r.rig.servers[0]);
        sim_disk_fail(disk, (struct sim_disk_rule){.ops = ~0u, .times = 1000000, .error = -EIO});
        CU_ASSERT(strstr(rig_request(&r.rig, 0, false, "s.a", "1", RIG_SECOND / 2), "\"error\"") != NULL);
        sim_disk_heal(disk);
        CU_ASSERT(ask(&r, "s.a", "2", "\"seq\""));
        rig_close(&r.rig);
    }
}

static void snapshots_after_a_scale_up_hold_up_no_loop(void)
{
    CU_ASSERT_EQUAL(loop_fsyncs_under_load(3, "", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}"), 0);
}

static void rewritten_blocks_hold_up_no_loop(void)
{
    const char *bucket = STREAM(",\"max_msgs_per_subject\":1");
    CU_ASSERT_EQUAL(loop_fsyncs_under_load(1, "", bucket), 0);
    CU_ASSERT_EQUAL(loop_fsyncs_under_load(1, "sync_interval: \"2m\"", bucket), 0);
    CU_ASSERT_EQUAL(loop_fsyncs_under_load(1, "key: \"secret\"", bucket), 0);
    CU_ASSERT_EQUAL(loop_fsyncs_under_load(3, "", bucket), 0);
    CU_ASSERT_EQUAL(loop_fsyncs_under_load(1, "", STREAM(",\"compression\":\"s2\"")), 0);
}

static void purge_with_a_sync_interval_holds_up_no_loop(void)
{
    static struct run r;
    begin_counting(&r, 1, "sync_interval: \"2m\"");
    CU_ASSERT_FATAL(take_step(&r, &steps[0]) && ask(&r, "s.a", "1", "\"seq\"") &&
                    ask(&r, "s.a", "2", "\"seq\""));
    CU_ASSERT(ask(&r, API "STREAM.PURGE.S", "", "success"));
    CU_ASSERT_EQUAL(r.in_sequence, 1);
    CU_ASSERT_EQUAL(on_loops(&r), 0);
    crash(&r, SIM_END_POWER);
    CU_ASSERT(rig_await(&r.rig, 0, STREAM_INFO, "", "\"messages\":0,\"bytes\":0,\"first_seq\":3"));
    rig_close(&r.rig);
}

/* Each request finds a write of its stream with the storage: a small one, or one for the second thread. */
static void requests_when_busy(unsigned servers, const char *jetstream, unsigned size)
{
    static struct run r;
    begin_counting(&r, servers, jetstream);
    CU_ASSERT_FATAL(take_step(&r, &steps[0]) && rig_publish(&r.rig, 0, 1, 3, 1, 100));
    for (const struct step *s = steps + 1; s < steps + STEPS; s++) {
        if (s->subject == NULL || strstr(s->subject, API "STREAM.") == NULL)
            continue;
        struct sim_client *c = rig_client(&r.rig, 0, false);
        rig_run(&r.rig, 20 * RIG_MS);
        hold_storage(&r, true);
        sim_client_send(c, "PUB s.a %u\r\n", size);
        for (unsigned k = 0; k < size / 1000; k++) {
            sim_client_send(c, "%01000u", k);
            rig_run(&r.rig, RIG_MS / 10);
        }
        sim_client_send(c, "\r\n");
        sim_client_sync(c);
        CU_ASSERT_FATAL(take_step(&r, s));
        rig_run(&r.rig, 20 * RIG_MS);
        printf("R%u with \"%s\", busy, %s: %u fsyncs on a loop\n", servers, jetstream, s->name, on_loops(&r));
        CU_ASSERT_EQUAL(on_loops(&r), 0);
    }
    CU_ASSERT(take_step(&r, &steps[0]) && take_step(&r, &steps[1]));
    crash(&r, SIM_END_KILL);
    CU_ASSERT(rig_await(&r.rig, 0, STREAM_INFO, "", "\"messages\":1,"));
    rig_close(&r.rig);
}

static void requests_of_a_busy_stream_hold_up_no_loop(void)
{
    requests_when_busy(1, "", 1000);
    requests_when_busy(1, "", 600000);
    requests_when_busy(1, "key: \"secret\"", 1000);
    requests_when_busy(1, "sync_interval: \"2m\"", 1000);
    requests_when_busy(3, "", 1000);
}

/* ---- failures ---- */

/* Lets each call of the disk fail in turn. The reply is an error, or else it is true. */
static void fail_each_call(const char *subject, const char *body, const char *confirmed, const char *effect)
{
    static struct cluster_rig rig;
    unsigned refused = 0;
    for (uint64_t n = 0; n < 40; n++) {
        rig_open(&rig, 1, 1, "");
        CU_ASSERT_FATAL(rig_expect(&rig, 0, API "STREAM.CREATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"]}",
                                   "did_create") &&
                        rig_publish(&rig, 0, 1, 6, 2, 100));
        struct sim_disk *disk = sim_server_disk(rig.servers[0]);
        sim_disk_fail(disk, (struct sim_disk_rule){
                                .ops = ~0u, .after = n / 2, .times = n % 2 ? 1000 : 1, .error = -EIO});
        const char *reply = rig_request(&rig, 0, false, subject, body, RIG_SECOND);
        bool failed = strstr(reply, "\"error\"") != NULL;
        refused += failed;
        CU_ASSERT(failed || strstr(reply, confirmed) != NULL);
        /* A client that tries again must not get a confirmation from a store that could not be loaded. */
        failed =
            failed && strstr(rig_request(&rig, 0, false, subject, body, RIG_SECOND), "\"error\"") != NULL;
        sim_disk_heal(disk);
        rig_run(&rig, 3 * RIG_SECOND);
        CU_ASSERT(!failed ||
                  strstr(rig_request(&rig, 0, false, subject, body, RIG_SECOND), "\"error\"") == NULL);
        CU_ASSERT(rig_expect(&rig, 0, STREAM_INFO, "", effect));
        rig_close(&rig);
    }
    CU_ASSERT(refused > 0);
}

static void a_failed_request_gets_an_error(void)
{
    fail_each_call(API "STREAM.PURGE.S", "", "\"purged\":6", "\"messages\":0,");
    fail_each_call(API "STREAM.PURGE.S", "{\"filter\":\"s.1\"}", "\"purged\":3", "\"messages\":3,");
    fail_each_call(API "STREAM.UPDATE.S", "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"max_msgs\":2}",
                   "\"max_msgs\":2", "\"messages\":2,");
}

static const struct unit_test tests[] = {
    UNIT_TEST(requests_of_a_busy_stream_hold_up_no_loop),
    UNIT_TEST(a_failed_request_gets_an_error),
    UNIT_TEST(r1_kill),
    UNIT_TEST(r1_power_cut),
    UNIT_TEST(r3_kill),
    UNIT_TEST(r3_power_cut),
    UNIT_TEST(r1_fsyncs),
    UNIT_TEST(r3_fsyncs),
    UNIT_TEST(job_fsyncs),
    UNIT_TEST(a_crash_repeats_an_unsynced_delivery),
    UNIT_TEST(the_next_leader_knows_an_unsynced_delivery),
    UNIT_TEST(a_leader_without_a_quorum_delivers_nothing),
    UNIT_TEST(counted_and_ordered_deliveries_wait_for_the_fsync),
    UNIT_TEST(new_and_dropped_blocks_hold_up_no_loop),
    UNIT_TEST(a_bulk_publisher_holds_up_no_loop),
    UNIT_TEST(waiting_publishes_resume_after_a_failed_write),
    UNIT_TEST(purge_with_a_sync_interval_holds_up_no_loop),
    UNIT_TEST(snapshots_after_a_scale_up_hold_up_no_loop),
    UNIT_TEST(rewritten_blocks_hold_up_no_loop),
};
UNIT_MAIN("the guarantees of durability", tests)
