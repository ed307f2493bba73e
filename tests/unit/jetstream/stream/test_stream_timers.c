/* What a stream does when time passes: much work at once, work that is refused, and zones that go missing. */
#include "stream_rig.h"

#define SCHEDULES "\"subjects\":[\"s.>\"],\"allow_msg_schedules\":true,\"allow_msg_ttl\":true"
#define MARKERS   "\"subjects\":[\"s.>\"],\"max_age\":1000000000,\"subject_delete_marker_ttl\":60000000000"
#define TO        "Nats-Schedule-Target: s.out\n"
#define SECOND    INT64_C(1000000000)
#define MS        INT64_C(1000000)

static struct store_state state_of(const struct stream_rig *r)
{
    struct store_state st;
    store_state(stream_store(r->stream), &st);
    return st;
}

static uint64_t fired(const struct stream_rig *r)
{
    struct store_subject_state st = {0};
    (void)store_subject_state(stream_store(r->stream), SLICE_LIT("s.out"), &st);
    return st.msgs;
}

static void test_due_schedules_do_not_wait_for_a_timer(void)
{
    struct stream_rig r;
    char subject[32];
    rig_start(&r, SCHEDULES, "memory");
    for (int i = 0; i < 3000; i++) {
        snprintf(subject, sizeof subject, "s.%d", i);
        rig_publish(&r, subject, "Nats-Schedule: @at 2000-01-01T00:00:00Z\n" TO, "");
    }
    rig_pass(&r, 260 * MS);
    CU_ASSERT_EQUAL(fired(&r), 3000);
    CU_ASSERT_EQUAL(state_of(&r).msgs, 3000);
    rig_stop(&r);
}

/* Each turn begins with a publish here, as on a busy stream. */
static void test_publishes_do_not_postpone_schedules(void)
{
    struct stream_rig r;
    rig_start(&r, SCHEDULES, "memory");
    rig_publish(&r, "s.a", "Nats-Schedule: @at 2000-01-01T00:00:00Z\n" TO, "");
    for (int i = 0; i < 3; i++) {
        r.now += 100 * MS;
        rig_publish(&r, "s.b", NULL, "");
    }
    CU_ASSERT_EQUAL(fired(&r), 1);
    rig_stop(&r);
}

static void test_refused_schedule_fires_when_there_is_room(void)
{
    struct stream_rig r;
    rig_start(&r, SCHEDULES, "file");
    /* The copy of the source is much larger than the schedule that it replaces. */
    char large[400] = "";
    memset(large, 'x', sizeof large - 1);
    rig_publish(&r, "s.large", NULL, large);
    rig_publish(&r, "s.a", "Nats-Schedule: @at 2000-01-01T00:00:00Z\nNats-Schedule-Source: s.large\n" TO, "");
    r.limit = r.used;
    rig_pass(&r, 12 * SECOND);
    CU_ASSERT_EQUAL(fired(&r), 0);
    CU_ASSERT_PTR_NOT_NULL(strstr(r.log, "could not fire, and is kept"));
    r.limit = 0;
    rig_pass(&r, 12 * SECOND);
    CU_ASSERT_EQUAL(fired(&r), 1);
    rig_stop(&r);
}

static void test_schedule_beyond_max_age_is_refused(void)
{
    struct stream_rig r;
    rig_start(&r, SCHEDULES ",\"max_age\":10000000000", "memory");
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_publish(&r, "s.a", "Nats-Schedule: @every 12s\n" TO, ""), "max_age"));
    CU_ASSERT_EQUAL(state_of(&r).last, 0);
    rig_publish(&r, "s.a", "Nats-Schedule: @every 12s\nNats-TTL: never\n" TO, "");
    rig_publish(&r, "s.b", "Nats-Schedule: @every 8s\n" TO, "");
    rig_pass(&r, 13 * SECOND);
    CU_ASSERT_EQUAL(fired(&r), 2);
    rig_stop(&r);
}

/* With and without sched.db, the stream comes up on a machine that lacks the zone. */
static void test_schedule_with_a_missing_zone_is_kept(void)
{
    for (int with_file = 0; with_file < 2; with_file++) {
        struct stream_rig r;
        struct stream_config c;
        rig_start(&r, SCHEDULES, "file");
        r.has_zones = true;
        rig_publish(&r, "s.a", "Nats-Schedule: * * * * * *\nNats-Schedule-Time-Zone: Some/Where\n" TO, "");
        rig_config(&c, SCHEDULES, "file");
        rig_down(&r);
        if (!with_file)
            buf_free(&r.schedules);
        r.has_zones = false;
        rig_up(&r, &c);
        rig_pass(&r, 200 * SECOND);
        CU_ASSERT_EQUAL(state_of(&r).msgs, 1);
        CU_ASSERT_EQUAL(fired(&r), 0);
        CU_ASSERT_PTR_NOT_NULL(strstr(r.log, "schedule 's.a' of stream ' > S' cannot be read, and is kept"));
        CU_ASSERT(slice_eq_str(stream_unreadable_schedule(r.stream), "s.a"));
        r.has_zones = true;
        rig_pass(&r, 65 * SECOND);
        CU_ASSERT_EQUAL(stream_unreadable_schedule(r.stream).len, 0);
        CU_ASSERT(fired(&r) >= 3);
        stream_config_free(&c);
        rig_stop(&r);
    }
}

/* No consumer wants anything here. The messages that fire only use up sequences. */
static void test_interest_stream_keeps_its_schedules(void)
{
    struct stream_rig r;
    rig_start(&r, SCHEDULES ",\"retention\":\"interest\"", "file");
    rig_publish(&r, "s.a", "Nats-Schedule: @every 10s\n" TO, "");
    rig_publish(&r, "s.b", "Nats-Schedule: @at 2000-01-01T00:00:00Z\n" TO, "");
    stream_settled(r.stream, 1);
    stream_check_interest(r.stream);
    rig_pass(&r, 35 * SECOND);
    CU_ASSERT_EQUAL(state_of(&r).msgs, 1);
    CU_ASSERT_EQUAL(state_of(&r).last, 6);
    rig_stop(&r);
}

/* Expiry is what gives a full account room again, so it cannot wait for room for its marker. */
static void test_a_full_account_takes_a_marker(void)
{
    struct stream_rig r;
    rig_start(&r, MARKERS, "file");
    rig_publish(&r, "s.a", NULL, "x");
    r.limit = r.used;
    rig_pass(&r, 2 * SECOND);
    CU_ASSERT(state_of(&r).msgs == 1 && state_of(&r).first == 2);
    rig_stop(&r);
}

/* Every order of four lifetimes on one subject: each message lives for its own, and one marker follows. */
static void test_marker_waits_for_the_whole_subject(void)
{
    static const char *const ttls[] = {"Nats-TTL: 10\n", "Nats-TTL: 20\n", NULL, "Nats-TTL: never\n"};
    for (unsigned n = 0; n < 512; n++) {
        struct stream_rig r;
        uint64_t ending[4] = {0}, left = 4;
        rig_start(&r,
                  "\"subjects\":[\"s.>\"],\"max_age\":30000000000,\"subject_delete_marker_ttl\":1000000000",
                  n < 256 ? "memory" : "file");
        for (unsigned i = 0; i < 4; i++) {
            unsigned kind = n >> 2 * i & 3;
            rig_publish(&r, "s.a", ttls[kind], "x");
            ending[kind]++;
        }
        rig_pass(&r, 5 * SECOND);
        for (int kind = 0; kind < 3; kind++) {
            rig_pass(&r, 10 * SECOND);
            left -= ending[kind];
            CU_ASSERT_EQUAL_FATAL(state_of(&r).msgs, left);
            CU_ASSERT_EQUAL_FATAL(state_of(&r).last, left == 0 ? 5 : 4);
        }
        rig_stop(&r);
    }
}

static void test_subject_with_a_wildcard_gets_no_marker(void)
{
    struct stream_rig r;
    rig_start(&r, MARKERS, "file");
    rig_publish(&r, "s.a", "Nats-TTL: never\n", "x");
    rig_publish(&r, "s.*", NULL, "x");
    rig_pass(&r, 2 * SECOND);
    CU_ASSERT(state_of(&r).msgs == 1 && state_of(&r).first == 1 && state_of(&r).last == 2);
    rig_stop(&r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_marker_waits_for_the_whole_subject),
    UNIT_TEST(test_subject_with_a_wildcard_gets_no_marker),
    UNIT_TEST(test_due_schedules_do_not_wait_for_a_timer),
    UNIT_TEST(test_publishes_do_not_postpone_schedules),
    UNIT_TEST(test_refused_schedule_fires_when_there_is_room),
    UNIT_TEST(test_schedule_beyond_max_age_is_refused),
    UNIT_TEST(test_schedule_with_a_missing_zone_is_kept),
    UNIT_TEST(test_interest_stream_keeps_its_schedules),
    UNIT_TEST(test_a_full_account_takes_a_marker),
};
UNIT_MAIN("stream_timers", tests)
