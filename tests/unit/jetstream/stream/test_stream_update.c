/* What a stream says of itself, and how it becomes another one. */
#include "stream_rig.h"

#define ANY             "\"subjects\":[\"s.>\"]"
#define UPDATE(members) {"?update", members, NULL, "0"}
#define ALL(want)       {"?state all", NULL, NULL, want}
#define ACK(seq)        "{\"stream\":\"S\",\"seq\":" #seq "}"

static void test_state(void)
{
    struct stream_rig r;
    struct step last = ALL(
        "{\"messages\":3,\"bytes\":57,\"first_seq\":1,\"first_ts\":\"T\",\"last_seq\":5,\"last_ts\":\"T\","
        "\"num_subjects\":1,\"subjects\":{\"s.a\":3},\"num_deleted\":2,\"deleted\":[2,4],\"consumer_count\":"
        "0}");
    rig_start(&r, ANY, "memory");
    const char *subjects[] = {"s.a", "s.b", "s.a", "s.c", "s.a"};
    for (int i = 0; i < 5; i++)
        rig_publish(&r, subjects[i], NULL, "");
    struct step two = DELETE("2", "1"), four = DELETE("4", "1");
    rig_check("delete", &two, 0, rig_ask(&r, &two));
    rig_check("delete", &four, 0, rig_ask(&r, &four));
    rig_check("state", &last, 0, rig_ask(&r, &last));
    rig_stop(&r);
}

/* covers: JS-47 */
static void test_limits(void)
{
    PLAY(ANY, PUT("s.a"), PUT("s.b"), PUT("s.a"), PUT("s.a"), UPDATE(ANY ",\"max_msgs_per_subject\":2"),
         STATE("3 2 4"), UPDATE(ANY ",\"max_msgs\":2"), STATE("2 3 4"), UPDATE(ANY ",\"max_bytes\":35"),
         STATE("1 4 4"), WAIT("300"), UPDATE(ANY ",\"max_age\":200000000,\"duplicate_window\":100000000"),
         WAIT("300"), STATE("0 5 4"));
}

/* No turn removes more than a fixed number of messages. The reply and new publishes wait for the end. */
static void test_new_limit_takes_turns(void)
{
    static const char *const limits[] = {ANY ",\"max_msgs\":1", ANY ",\"max_msgs_per_subject\":1"};
    for (size_t i = 0; i < 4; i++) {
        const char *storage = i < 2 ? "file" : "memory";
        const struct stream_publish p = {.message = {.subject = SLICE_LIT("s.a")}};
        struct stream_rig r;
        struct stream_config next;
        struct store_state before, after = {.msgs = 30000};
        rig_start(&r, ANY, storage);
        for (uint64_t k = 0; k < after.msgs; k++)
            CU_ASSERT_TRUE(stream_publish(r.stream, &p, r.now));
        rig_config(&next, limits[i % 2], storage);
        r.answer[0] = 0;
        stream_update(r.stream, &next, SLICE_EMPTY, rig_done, &r, r.now);
        CU_ASSERT_FALSE(stream_publish(r.stream, &p, r.now));
        for (int turn = 0; turn < 100 && r.answer[0] == 0; turn++) {
            before = after;
            stream_turn(r.stream, r.now);
            store_state(stream_store(r.stream), &after);
            CU_ASSERT(before.msgs - after.msgs <= 10000);
        }
        CU_ASSERT(strcmp(r.answer, "0") == 0 && after.msgs == 1);
        CU_ASSERT_TRUE(stream_publish(r.stream, &p, r.now));
        stream_config_free(&next);
        rig_stop(&r);
    }
}

/* covers: JS-36 */
/* After one update the Go server sometimes keeps the id, as if its timer had still seen the old window. After
 * a second one, both windows have passed. */
static void test_window(void)
{
    PLAY(ANY, {"s.a", "Nats-Msg-Id: x\n", "", ACK(1)}, WAIT("300"),
         UPDATE(ANY ",\"duplicate_window\":200000000"), UPDATE(ANY ",\"duplicate_window\":150000000"),
         WAIT("100"), {"s.a", "Nats-Msg-Id: x\n", "", ACK(2)});
}

/* covers: JS-106 JS-11 */
static void test_seal(void)
{
    PLAY(ANY, PUT("s.a"), UPDATE(ANY ",\"sealed\":true"),
         {"s.a", NULL, "",
          "{\"error\":{\"code\":400,\"err_code\":10109,\"description\":\"invalid operation on sealed "
          "stream\"},\"stream\":\"S\",\"seq\":0}"},
         PURGE("", "0", "10109 invalid operation on sealed stream"),
         DELETE("1", "10109 invalid operation on sealed stream"),
         {"?update", ANY, NULL, "10052 stream configuration update can not unseal a sealed stream"},
         GET("1", "s.a||"));
}

#define SEALED       ANY ",\"sealed\":true"
#define STILL_SEALED SEALED ",\"deny_delete\":true,\"deny_purge\":true"

static void test_no_update_empties_a_sealed_stream(void)
{
    static const char *const updates[] = {STILL_SEALED ",\"max_msgs_per_subject\":1",
                                          STILL_SEALED ",\"retention\":\"interest\"",
                                          STILL_SEALED ",\"max_msgs\":1",
                                          STILL_SEALED ",\"max_bytes\":1",
                                          STILL_SEALED ",\"max_age\":1000000000",
                                          STILL_SEALED ",\"allow_msg_ttl\":true"};
    for (size_t n = 0; n < 2 * (sizeof updates / sizeof *updates); n++) {
        struct stream_rig r;
        rig_start(&r, ANY, n % 2 ? "file" : "memory");
        rig_publish(&r, "s.a", NULL, "x");
        rig_publish(&r, "s.a", NULL, "x");
        rig_update(&r, SEALED);
        rig_update(&r, updates[n / 2]);
        rig_pass(&r, INT64_C(2000000000));
        CU_ASSERT_STRING_EQUAL(rig_ask(&r, &(const struct step)STATE(NULL)), "2 1 2");
        CU_ASSERT_FALSE(stream_config(r.stream)->allow_msg_ttl); /* sourced messages may have TTLs */
        rig_stop(&r);
    }
}

/* A restore and every later update send the configuration that sealing has left. */
static void test_sealed_configuration_is_valid(void)
{
    static const char *const features[] = {
        SEALED ",\"allow_msg_counter\":true", SEALED ",\"allow_msg_schedules\":true",
        SEALED ",\"subject_delete_marker_ttl\":1000000000", SEALED ",\"allow_rollup_hdrs\":true"};
    const struct stream_rules rules = {.account = JS_ACCOUNT_UNLIMITED};
    for (size_t i = 0; i < sizeof features / sizeof *features; i++) {
        struct stream_config sealed, again;
        struct js_failure why = {0};
        rig_config(&sealed, features[i], "file");
        CU_ASSERT(stream_config_check_update(&sealed, &sealed, &why));
        CU_ASSERT_FATAL(stream_config_copy(&again, &sealed));
        CU_ASSERT(stream_config_check(&again, &rules, &why) && stream_config_equal(&sealed, &again));
        CU_ASSERT(stream_config_check_update(&sealed, &again, &why));
        stream_config_free(&sealed);
        stream_config_free(&again);
    }
}

/* covers: JS-122 (without consumers) JS-107 */
static void test_interest(void)
{
    PLAY(ANY ",\"first_seq\":7", {"s.a", NULL, "", ACK(7)}, PUT("s.b"),
         UPDATE(ANY ",\"retention\":\"interest\""), STATE("0 9 8"), UPDATE(ANY ",\"retention\":\"limits\""),
         {"s.a", NULL, "", ACK(9)}, STATE("1 9 9"));
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_state),
        UNIT_TEST(test_new_limit_takes_turns),
        UNIT_TEST(test_limits),
        UNIT_TEST(test_window),
        UNIT_TEST(test_seal),
        UNIT_TEST(test_interest),
        UNIT_TEST(test_no_update_empties_a_sealed_stream),
        UNIT_TEST(test_sealed_configuration_is_valid),
    };
    return unit_run("stream_update", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
