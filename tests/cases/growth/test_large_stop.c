/* The clean stop of a server with many streams and consumers. It shares its fsyncs, writes only what has
 * changed, and loses nothing if a kill or a power cut interrupts it at any call. */
#include "sim/sim_conn.h"
#include "sim/sim_disk.h"
#include "sim/sim_file_system.h"
#include "unit.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define SECOND INT64_C(1000000000)
#define CONFIG(more) \
    "host: \"10.0.0.1\"\njetstream { store_dir: \"/js\", max_mem: 64M, max_file: 1G" more " }\n"
#define SYNCED        CONFIG("")
#define WITH_INTERVAL CONFIG(", sync_interval: \"2m\"")

/* FEW streams are synced one by one. MANY have enough files for a shared sync at the end of the stop, and
 * MOST enough blocks for one at its beginning. */
enum { FEW = 3, MANY = 36, MOST = 140, CONSUMER_EVERY = 2 };

struct world {
    struct sim_server *server;
    struct sim_conn conn;
    const char *config;
    unsigned streams;
    int64_t rounds; /* Each round gives each stream two messages, and each consumer acknowledges one. */
};

[[gnu::format(printf, 3, 4)]] static struct json *call(struct world *w, const char *body, const char *format,
                                                       ...)
{
    char subject[128];
    va_list args;
    va_start(args, format);
    vsnprintf(subject, sizeof subject, format, args);
    va_end(args);
    struct json *reply =
        sim_conn_take_json(&w->conn, sim_conn_request(&w->conn, subject, "", slice_str(body)), 5 * SECOND);
    CU_ASSERT_EQUAL_FATAL(sim_error_of(reply), 0);
    return reply;
}

static void create(struct world *w, unsigned i)
{
    char body[160];
    snprintf(body, sizeof body, "{\"name\":\"S%u\",\"subjects\":[\"s.%u\"],\"allow_msg_ttl\":%s}", i, i,
             i % 3 == 0 ? "true" : "false");
    json_free(call(w, body, "$JS.API.STREAM.CREATE.S%u", i));
    snprintf(body, sizeof body,
             "{\"stream_name\":\"S%u\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":\"explicit\"}}", i);
    if (i % CONSUMER_EVERY == 0)
        json_free(call(w, body, "$JS.API.CONSUMER.DURABLE.CREATE.S%u.C", i));
}

static void use(struct world *w, unsigned i)
{
    char next[64];
    for (int k = 0; k < 2; k++)
        json_free(call(w, "data", "s.%u", i));
    if (i % CONSUMER_EVERY != 0)
        return;
    snprintf(next, sizeof next, "$JS.API.CONSUMER.MSG.NEXT.S%u.C", i);
    const unsigned inbox = sim_conn_subscribe(&w->conn, "pulled");
    sim_conn_publish(&w->conn, next, "pulled", "", SLICE_EMPTY);
    struct sim_msg *m = sim_conn_take(&w->conn, inbox, SECOND);
    sim_conn_unsubscribe(&w->conn, inbox);
    CU_ASSERT_FATAL(m != NULL && m->status == 0);
    json_free(call(w, "+ACK", "%s", m->reply));
    free(m);
}

static void use_all(struct world *w)
{
    for (unsigned i = 0; i < w->streams; i++)
        use(w, i);
    w->rounds++;
}

static void begin(struct world *w, uint64_t seed, const char *config, unsigned streams)
{
    *w =
        (struct world){.server = sim_server_with_disk(seed, 2, config), .config = config, .streams = streams};
    sim_conn_open(&w->conn, w->server, false);
    for (unsigned i = 0; i < streams; i++)
        create(w, i);
    use_all(w);
}

static void stop(struct world *w)
{
    sim_conn_close(&w->conn);
    sim_server_end(w->server, SIM_END_STOP);
}

static void start(struct world *w)
{
    sim_server_again(w->server, w->config);
    sim_conn_open(&w->conn, w->server, false);
}

static void end(struct world *w)
{
    sim_conn_close(&w->conn);
    sim_server_free(w->server);
}

/* Each stream must have all of the first `rounds` rounds, and report no loss. */
static void check(struct world *w, int64_t rounds)
{
    for (unsigned i = 0; i < w->streams; i++) {
        char body[48];
        struct json *info = call(w, "", "$JS.API.STREAM.INFO.S%u", i);
        const int64_t last = json_int_at(info, "state.last_seq");
        CU_ASSERT_FATAL(last >= 2 * rounds && last <= 2 * w->rounds);
        CU_ASSERT_FATAL(rounds < w->rounds || json_int_at(info, "state.messages") == last);
        CU_ASSERT_FATAL(rounds < w->rounds || json_int_at(info, "state.lost.bytes") == 0);
        json_free(info);
        for (int64_t seq = 1; seq <= 2 * rounds; seq++) {
            snprintf(body, sizeof body, "{\"seq\":%lld}", (long long)seq);
            json_free(call(w, body, "$JS.API.STREAM.MSG.GET.S%u", i));
        }
        if (i % CONSUMER_EVERY != 0)
            continue;
        info = call(w, "", "$JS.API.CONSUMER.INFO.S%u.C", i);
        const int64_t floor = json_int_at(info, "ack_floor.stream_seq");
        CU_ASSERT_FATAL(floor >= rounds && floor <= w->rounds);
        json_free(info);
    }
}

/* ---- the work of a stop ---- */

struct work {
    unsigned fsyncs, shared_syncs, asset_writes;
};

static void count_call(void *ctx, enum sim_disk_op op, const char *path, uint64_t)
{
    struct work *w = ctx;
    w->fsyncs += op == SIM_SYNC || op == SIM_SYNC_DIR;
    w->shared_syncs += op == SIM_SYNC && strcmp(path, SIM_ALL_FILES) == 0;
    w->asset_writes +=
        (op == SIM_WRITE || op == SIM_RENAME || op == SIM_TRUNCATE) && strstr(path, "/streams/") != NULL;
}

static struct work count_stop(struct world *w)
{
    struct work work = {0};
    sim_disk_on_call(sim_server_disk(w->server), count_call, &work);
    stop(w);
    sim_disk_on_call(sim_server_disk(w->server), NULL, NULL);
    return work;
}

/* The power fails after the stop, which therefore must have synced everything. */
static void a_stop_shares_its_fsyncs(void)
{
    static const char *const configs[] = {SYNCED, WITH_INTERVAL};
    for (size_t i = 0; i < 2; i++) {
        struct world w;
        begin(&w, 1, configs[i], 4 * MOST);
        for (int run = 0; run < 2; run++) {
            const struct work work = count_stop(&w);
            CU_ASSERT(work.shared_syncs > 0 && work.fsyncs <= 30);
            sim_disk_crash(sim_server_disk(w.server));
            start(&w);
            check(&w, w.rounds);
            use_all(&w);
        }
        end(&w);
    }
}

static void a_stop_writes_only_what_has_changed(void)
{
    struct world w;
    begin(&w, 1, SYNCED, MANY);
    stop(&w);
    start(&w);
    check(&w, w.rounds);
    sim_server_run(w.server, SECOND);
    CU_ASSERT_EQUAL(count_stop(&w).asset_writes, 0);
    start(&w);
    use(&w, 1);
    const struct work work = count_stop(&w);
    CU_ASSERT(work.asset_writes > 0 && work.asset_writes <= 3);
    end(&w);
}

/* ---- the checkpoints of the sync interval ---- */

struct consumer_work {
    unsigned renames, checkpoints;
};

static void count_consumer_call(void *ctx, enum sim_disk_op op, const char *path, uint64_t)
{
    struct consumer_work *w = ctx;
    w->renames += op == SIM_RENAME && strstr(path, "/obs/") != NULL;
    w->checkpoints += op == SIM_WRITE && strstr(path, "/o.dat") != NULL;
}

/* A rename over a file makes ext4 wait for the device, and the group commit with it. */
static void small_checkpoints_need_no_rename(void)
{
    struct world w;
    struct consumer_work work = {};
    begin(&w, 1, WITH_INTERVAL, MANY);
    sim_disk_on_call(sim_server_disk(w.server), count_consumer_call, &work);
    sim_conn_close(&w.conn);
    sim_server_run(w.server, 125 * SECOND);
    sim_conn_open(&w.conn, w.server, false);
    CU_ASSERT(work.checkpoints == MANY / CONSUMER_EVERY && work.renames == 0);
    create(&w, MANY);
    CU_ASSERT_EQUAL(work.renames, 1); /* A new consumer needs one for its meta.inf. */
    sim_disk_on_call(sim_server_disk(w.server), NULL, NULL);
    sim_conn_close(&w.conn);
    sim_server_end(w.server, SIM_END_POWER);
    start(&w);
    check(&w, w.rounds);
    end(&w);
}

/* ---- failures ---- */

/* Ends the stop in its n-th changing call. After a first clean stop, the files that it replaces exist.
 * Returns false if the stop has fewer calls. */
static bool interrupt_stop(const char *config, unsigned streams, enum sim_end how, uint64_t n, bool is_second)
{
    struct world w;
    begin(&w, n, config, streams);
    if (is_second) {
        stop(&w);
        start(&w);
        use_all(&w);
    }
    sim_conn_close(&w.conn);
    sim_server_stop_until(w.server, how, n);
    const bool was_cut = sim_disk_is_off(sim_server_disk(w.server));
    /* With a sync interval, a power cut may take what no stop has synced. */
    const bool may_lose = was_cut && how == SIM_END_POWER && strcmp(config, WITH_INTERVAL) == 0;
    start(&w);
    check(&w, w.rounds - may_lose);
    end(&w);
    return was_cut;
}

static void interrupt_each_call(const char *config, unsigned streams, uint64_t step)
{
    for (int kind = 0; kind < 4; kind++) {
        const enum sim_end how = kind % 2 == 0 ? SIM_END_KILL : SIM_END_POWER;
        uint64_t n = 1;
        while (interrupt_stop(config, streams, how, n, kind >= 2))
            n += step;
        CU_ASSERT(n > 2 * streams);
    }
}

static void an_interrupted_stop_loses_nothing(void)
{
    interrupt_each_call(SYNCED, FEW, 1);
    interrupt_each_call(WITH_INTERVAL, FEW, 1);
}

/* Without EVERY_CALL in the environment this tries a sample of the calls, because all take many minutes. */
static void an_interrupted_stop_with_shared_syncs_loses_nothing(void)
{
    const bool tries_all = getenv("EVERY_CALL") != NULL;
    interrupt_each_call(SYNCED, MANY, tries_all ? 1 : 23);
    interrupt_each_call(WITH_INTERVAL, MOST, tries_all ? 1 : 331);
}

static void each_file_is_synced_after_a_failed_shared_sync(void)
{
    static const char *const configs[] = {SYNCED, WITH_INTERVAL};
    for (size_t i = 0; i < 2; i++) {
        struct world w;
        begin(&w, 1, configs[i], MOST);
        sim_disk_fail(sim_server_disk(w.server),
                      (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .path = SIM_ALL_FILES, .error = -EIO});
        const struct work work = count_stop(&w);
        CU_ASSERT(work.shared_syncs == 1 && work.fsyncs > MOST);
        sim_disk_crash(sim_server_disk(w.server));
        start(&w);
        check(&w, w.rounds);
        end(&w);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_stop_shares_its_fsyncs),
    UNIT_TEST(a_stop_writes_only_what_has_changed),
    UNIT_TEST(small_checkpoints_need_no_rename),
    UNIT_TEST(an_interrupted_stop_loses_nothing),
    UNIT_LONG_TEST(an_interrupted_stop_with_shared_syncs_loses_nothing),
    UNIT_TEST(each_file_is_synced_after_a_failed_shared_sync),
};
UNIT_MAIN("a large stop", tests)
