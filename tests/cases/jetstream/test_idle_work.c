/* Idle streams and consumers cost a server no work that grows with their number. */
#include "base/problem.h"
#include "jetstream/consumer/problems.h"
#include "jetstream/stream/stream.h"
#include "sim/rig_consumers.h"
#include "unit.h"

enum { STREAMS = 400, CONSUMERS = 50, ROTATION = 64 };

static struct cluster_rig rig;
static unsigned turns, visits, scanned;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names
typeof(stream_turn) __real_stream_turn, __wrap_stream_turn;
typeof(consumer_find_problems) __real_consumer_find_problems, __wrap_consumer_find_problems;
void __real_stream_tier_wake_if_disk_full(struct stream *);
void __wrap_stream_tier_wake_if_disk_full(struct stream *);

void __wrap_stream_turn(struct stream *s, int64_t now)
{
    turns++;
    __real_stream_turn(s, now);
}

/* A tick calls this once for each stream that it visits. */
void __wrap_stream_tier_wake_if_disk_full(struct stream *s)
{
    visits++;
    __real_stream_tier_wake_if_disk_full(s);
}

void __wrap_consumer_find_problems(const struct consumer *c, int64_t now, struct finding about,
                                   const struct finding_sink *sink)
{
    scanned++;
    __real_consumer_find_problems(c, now, about, sink);
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static void idle_streams_take_no_turns(void)
{
    char subject[64], body[128];
    rig_open(&rig, 1, 1, "");
    for (unsigned i = 0; i < STREAMS; i++) {
        snprintf(subject, sizeof subject, "$JS.API.STREAM.CREATE.S%u", i);
        snprintf(body, sizeof body, "{\"name\":\"S%u\",\"subjects\":[\"s.%u\"]}", i, i);
        CU_ASSERT_FATAL(rig_expect(&rig, 0, subject, body, "did_create"));
        snprintf(subject, sizeof subject, "s.%u", i);
        CU_ASSERT(rig_expect(&rig, 0, subject, "", "\"seq\":1}"));
    }
    rig_run(&rig, 200 * RIG_SECOND); /* The last deadline is that of index.db. */
    turns = visits = 0;
    rig_run(&rig, 120 * RIG_SECOND);
    CU_ASSERT_EQUAL(turns, 0);
    CU_ASSERT(visits >= 2 * STREAMS && visits <= 121 * 3 * ROTATION);
    rig_close(&rig);
}

static unsigned scanned_by_a_health_check(const char *wanted)
{
    scanned = 0;
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_monitor(&rig, 0, "HEALTHZ"), wanted));
    return scanned;
}

static void a_health_check_skips_calm_consumers(void)
{
    char name[16];
    rig_open(&rig, 1, 1, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":1"));
    for (unsigned i = 0; i < CONSUMERS; i++) {
        snprintf(name, sizeof name, "C%u", i);
        CU_ASSERT_FATAL(rig_add_durable(&rig, name, 0));
    }
    scanned_by_a_health_check("\"ok\"");
    CU_ASSERT_EQUAL(scanned_by_a_health_check("\"ok\""), 0);
    CU_ASSERT(rig_publish(&rig, 0, 1, 1, 1, 100) && rig_consume(&rig, "C7", 1));
    CU_ASSERT(scanned_by_a_health_check("\"ok\"") <= 1);
    rig_run(&rig, 600 * RIG_SECOND); /* Nobody reads the others. */
    CU_ASSERT(scanned_by_a_health_check(problem_table[PROBLEM_CONSUMER_UNREAD].name) >= CONSUMERS - 1);
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(idle_streams_take_no_turns),
    UNIT_TEST(a_health_check_skips_calm_consumers),
};
UNIT_MAIN("the work for idle streams and consumers", tests)
