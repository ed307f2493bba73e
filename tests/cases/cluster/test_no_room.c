/* A member with less room than the others gives up its leads, stops following, and returns by itself. */
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "unit.h"

#define NEED      CU_ASSERT_TRUE_FATAL
#define MIB       (UINT64_C(1) << 20)
#define DISK_SIZE (8 * MIB)

enum { SMALL = 2, SIZE = 20000, A_MIB = 52 /* messages */ };
enum shortage { FILE_LIMIT, MEMORY_LIMIT, DISK, SHORTAGES };

static const char *const limits[SHORTAGES] = {"max_file: 1M", "max_mem: 1M", ""};
static struct cluster_rig rig, *const r = &rig;
static uint64_t published;

static struct sim_disk *disk(unsigned server)
{
    return sim_server_disk(r->servers[server]);
}

static void restart(unsigned server, const char *jetstream)
{
    rig_stop(r, server);
    r->jetstream = jetstream;
    rig_start(r, server);
    r->jetstream = "";
}

static void make_small(unsigned server, enum shortage kind)
{
    if (kind == DISK)
        sim_disk_limit(disk(server), DISK_SIZE, 0);
    restart(server, limits[kind]);
    NEED(rig_await_monitor(r, server, "HEALTHZ", "\"status\":\"ok\""));
}

static const char *storage_of(enum shortage kind)
{
    return kind == MEMORY_LIMIT ? "memory" : "file";
}

static void open_with_small_member(enum shortage kind, unsigned leader)
{
    rig_open(r, 1, 3, "");
    r->noise = true;
    published = 0;
    make_small(SMALL, kind);
    NEED(rig_create(r, 0, text_of("\"num_replicas\":3,\"storage\":\"%s\"", storage_of(kind))));
    NEED(rig_add_durable(r, "W", 3) && rig_lead(r, leader) && rig_lead_meta(r, 0));
}

/* Publishes a few messages at a time, and returns whether all were acknowledged. */
static bool publish(unsigned mebibytes)
{
    enum { BATCH_SIZE = A_MIB / 4 };
    for (unsigned i = 0; i < 4 * mebibytes; i++, published += BATCH_SIZE) {
        if (!rig_publish(r, 0, published + 1, published + BATCH_SIZE, 1, SIZE))
            return false;
        rig_run(r, 50 * RIG_MS);
    }
    return true;
}

static uint64_t number_in(const char *reply, const char *key)
{
    const char *at = strstr(reply, key);
    return at == NULL ? UINT64_MAX : strtoull(at + strlen(key), NULL, 10);
}

static uint64_t bytes_on(unsigned server)
{
    return number_in(rig_monitor(r, server, "JSZ"), "\"bytes\":");
}

/* A limit does not fail the health check, so it shows there only after the problem's delay. */
static bool rests(enum shortage kind)
{
    if (kind != DISK)
        rig_run(r, 130 * RIG_SECOND);
    return rig_await_monitor(r, SMALL, "HEALTHZ", "has stopped following") &&
           (strstr(r->reply, "\"status\":\"ok\"") != NULL) == (kind != DISK);
}

static bool purge(const char *request)
{
    return rig_await(r, 0, "$JS.API.STREAM.PURGE.S", request, "\"success\":true");
}

/* Publishes until five seconds have brought only refusals. Returns false if 4 MiB were stored before that.
 */
static bool fills_up(void)
{
    static char body[SIZE];
    memset(body, 'x', sizeof body - 1);
    for (unsigned refused = 0, stored = 0; stored < 4 * A_MIB;) {
        bool is_refused = strstr(rig_request(r, 0, false, "s.0", body, 2 * RIG_SECOND), "\"error\"") != NULL;
        refused = is_refused ? refused + 1 : 0;
        stored += !is_refused;
        published += !is_refused;
        if (refused == 10)
            return true;
        rig_run(r, is_refused ? 500 * RIG_MS : RIG_MS);
    }
    return false;
}

static void a_leader_at_its_limit_hands_over(void)
{
    for (enum shortage kind = FILE_LIMIT; kind <= MEMORY_LIMIT; kind++) {
        open_with_small_member(kind, SMALL);
        CU_ASSERT_FALSE(fills_up());
        CU_ASSERT_PTR_NULL(
            strstr(rig_request(r, 0, false, "$JS.API.STREAM.INFO.S", "", RIG_SECOND), "\"leader\":\"s3\""));
        CU_ASSERT_TRUE(bytes_on(SMALL) < MIB + MIB / 2 && rig_consume(r, "W", 3));
        rig_close(r);
    }
}

/* The mirror's consumer begins on the small member, which leads at first. */
static void a_mirror_leaves_a_resting_replica(void)
{
    open_with_small_member(FILE_LIMIT, SMALL);
    NEED(rig_expect(r, 0, "$JS.API.STREAM.CREATE.M",
                    "{\"name\":\"M\",\"storage\":\"memory\",\"mirror\":{\"name\":\"S\"}}", "\"state\""));
    rig_run(r, 2 * RIG_SECOND);
    CU_ASSERT_FALSE(fills_up());
    CU_ASSERT_TRUE(
        rig_await(r, 0, "$JS.API.STREAM.INFO.M", "", text_of("\"last_seq\":%u,", (unsigned)published)));
    rig_close(r);
}

/* The files of another stream reach the limit, which does not concern the stream in memory. */
static void an_idle_leader_hands_over_only_that_kind_of_stream(void)
{
    open_with_small_member(FILE_LIMIT, 0);
    const char *const names[] = {"file", "memory"};
    for (size_t i = 0; i < 2; i++) {
        NEED(
            rig_expect(r, 0, text_of("$JS.API.STREAM.CREATE.%s", names[i]),
                       text_of("{\"name\":\"%s\",\"storage\":\"%s\",\"num_replicas\":3}", names[i], names[i]),
                       "\"state\""));
        rig_run(r, RIG_SECOND);
        (void)rig_request(r, 0, false, text_of("$JS.API.STREAM.LEADER.STEPDOWN.%s", names[i]),
                          "{\"placement\":{\"preferred\":\"s3\"}}", RIG_SECOND);
        NEED(rig_await(r, 0, text_of("$JS.API.STREAM.INFO.%s", names[i]), "", "\"leader\":\"s3\""));
    }
    NEED(publish(2));
    rig_run(r, 10 * RIG_SECOND);
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.STREAM.INFO.memory", "", "\"leader\":\"s3\""));
    CU_ASSERT_TRUE(rig_expect(r, 0, "file", "x", "\"seq\":1"));
    /* That stream does not grow, so its replica goes on following. */
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.STREAM.INFO.file", "", "\"name\":\"s3\",\"current\":true"));
    rig_close(r);
}

static bool lower_limit(enum shortage kind)
{
    return rig_expect(
        r, 0, "$JS.API.STREAM.UPDATE.S",
        text_of(
            "{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":3,\"storage\":\"%s\",\"max_msgs\":20}",
            storage_of(kind)),
        "\"state\"");
}

enum relief { PURGE, LOWER_LIMIT, PURGE_AFTER_RESTART, PURGE_WHILE_DOWN, RELIEFS };

static void a_full_follower_recovers(enum shortage kind, enum relief relief)
{
    open_with_small_member(kind, 0);
    NEED(publish(10));
    CU_ASSERT_TRUE(rests(kind));
    if (relief == PURGE_AFTER_RESTART) {
        restart(SMALL, limits[kind]);
        CU_ASSERT_TRUE(rests(kind) && publish(1));
    }
    CU_ASSERT_TRUE(kind == DISK ? sim_disk_used(disk(SMALL)) < DISK_SIZE : bytes_on(SMALL) < 4 * MIB);
    if (relief == PURGE_WHILE_DOWN)
        rig_kill(r, SMALL);
    NEED(relief == LOWER_LIMIT ? lower_limit(kind) : purge("{\"keep\":20}"));
    if (relief == PURGE_WHILE_DOWN) {
        r->jetstream = limits[kind];
        rig_start(r, SMALL);
    }
    bool recovers = rig_await_copy(r, SMALL, 20);
    if (!recovers)
        printf("shortage %d, relief %d: %s\n", kind, relief, rig_monitor(r, SMALL, "HEALTHZ"));
    CU_ASSERT_TRUE(recovers && rig_lead(r, SMALL));
    CU_ASSERT_TRUE(rig_expect(r, 0, "$JS.API.STREAM.INFO.S", "",
                              text_of("\"first_seq\":%u,", (unsigned)published - 19)));
    rig_close(r);
}

static void a_full_follower_recovers_when_the_stream_shrinks(void)
{
    for (enum shortage kind = 0; kind < SHORTAGES; kind++) {
        for (enum relief relief = 0; relief < RELIEFS; relief++)
            a_full_follower_recovers(kind, relief);
    }
}

/* The leader's advice comes too late, because a burst exceeds the headroom. */
static void a_disk_that_a_burst_has_filled_recovers(void)
{
    for (unsigned restarts = 0; restarts < 3; restarts++) {
        open_with_small_member(DISK, 0);
        NEED(rig_publish(r, 0, 1, 200, 1, 100000));
        rig_run(r, 10 * RIG_SECOND);
        if (restarts == 1)
            restart(SMALL, "");
        if (restarts == 2) {
            rig_kill(r, SMALL);
            rig_start(r, SMALL);
        }
        rig_run(r, 10 * RIG_SECOND);
        CU_ASSERT_TRUE(purge("{\"keep\":2}") && rig_await_copy(r, SMALL, 2));
        rig_close(r);
    }
}

/* The small member has never had the stream, and fills up in the middle of its catch-up. */
static void a_catch_up_that_does_not_fit_ends_after_a_purge(void)
{
    for (enum shortage kind = FILE_LIMIT; kind < SHORTAGES; kind += DISK - FILE_LIMIT) {
        open_with_small_member(kind, 0);
        rig_stop(r, SMALL);
        NEED(publish(10));
        r->jetstream = limits[kind];
        rig_start(r, SMALL);
        CU_ASSERT_TRUE(rests(kind));
        rig_run(r, 30 * RIG_SECOND);
        CU_ASSERT_TRUE(bytes_on(SMALL) < DISK_SIZE && purge("{\"keep\":20}"));
        CU_ASSERT_TRUE(rig_await_copy(r, SMALL, 20));
        rig_close(r);
    }
}

/* A limit is a preference, so the member goes beyond it. A full disk still lets the purge commit. */
static void a_resting_member_returns_when_its_quorum_needs_it(void)
{
    for (enum shortage kind = 0; kind < SHORTAGES; kind++) {
        for (unsigned stopped = 0; stopped < 2; stopped++) {
            open_with_small_member(kind, stopped == 0 ? 1 : 0);
            NEED(publish(10) && rests(kind));
            if (stopped == 0)
                rig_kill(r, 1);
            else
                rig_stop(r, 1);
            CU_ASSERT_TRUE(rig_await(r, 0, "s.0", "x", kind == DISK ? "no space left" : "{\"stream\":\"S\""));
            CU_ASSERT_TRUE(purge("{\"keep\":20}") && rig_await_copy(r, SMALL, 20));
            CU_ASSERT_TRUE(rig_await(r, 0, "s.0", "x", "{\"stream\":\"S\""));
            rig_close(r);
        }
    }
}

static void two_members_at_their_limit_refuse_publishes(void)
{
    for (enum shortage kind = FILE_LIMIT; kind <= MEMORY_LIMIT; kind++) {
        open_with_small_member(kind, 0);
        make_small(1, kind);
        CU_ASSERT_TRUE(fills_up() && strstr(r->reply, "10023") != NULL);
        CU_ASSERT_TRUE(bytes_on(1) < MIB + MIB / 2 && bytes_on(SMALL) < MIB + MIB / 2);
        CU_ASSERT_TRUE(purge("") && rig_expect(r, 0, "s.0", "x", "{\"stream\":\"S\""));
        rig_close(r);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_leader_at_its_limit_hands_over),
    UNIT_TEST(a_mirror_leaves_a_resting_replica),
    UNIT_TEST(an_idle_leader_hands_over_only_that_kind_of_stream),
    UNIT_LONG_TEST(a_full_follower_recovers_when_the_stream_shrinks),
    UNIT_TEST(a_disk_that_a_burst_has_filled_recovers),
    UNIT_TEST(a_catch_up_that_does_not_fit_ends_after_a_purge),
    UNIT_TEST(a_resting_member_returns_when_its_quorum_needs_it),
    UNIT_TEST(two_members_at_their_limit_refuse_publishes),
};
UNIT_MAIN("no room", tests)
