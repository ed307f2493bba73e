/* Atomic batches. */
#include "stream_rig.h"

#define ANY "\"subjects\":[\"s.>\"],\"allow_atomic\":true"
#define ERROR(code, err, text)                                                     \
    "{\"error\":{\"code\":" #code ",\"err_code\":" #err ",\"description\":\"" text \
    "\"},\"stream\":\"S\",\"seq\":0}"
#define PART(id, n)      "Nats-Batch-Id: " id "\nNats-Batch-Sequence: " #n "\n"
#define LAST(id, n, how) PART(id, n) "Nats-Batch-Commit: " how "\n"
#define DONE(seq, id, n) "{\"stream\":\"S\",\"seq\":" #seq ",\"batch\":\"" id "\",\"count\":" #n "}"
#define INCOMPLETE       ERROR(400, 10176, "atomic publish batch is incomplete")

/* covers: JS-74 JS-75 JS-76 */
static void test_commit(void)
{
    PLAY(ANY, {"s.a", PART("x", 1), "1", ""}, PUT("s.z"), {"s.b", PART("x", 2), "2", ""}, STATE("1 1 1"),
         {"s.c", LAST("x", 3, "1"), "3", DONE(4, "x", 3)}, STATE("4 1 4"),
         GET("2", "s.a|NATS/1.0;Nats-Batch-Id: x;Nats-Batch-Sequence: 1;;|1"), {"s.a", PART("y", 1), "1", ""},
         {"s.a", LAST("y", 2, "eob"), "2", DONE(5, "y", 1)},
         GET("5", "s.a|NATS/1.0;Nats-Batch-Id: y;Nats-Batch-Sequence: 1;Nats-Batch-Commit: 1;;|1"),
         {"s.a", LAST("z", 1, "1"), "", DONE(6, "z", 1)});
}

/* covers: JS-77 JS-78 */
static void test_refusals(void)
{
    PLAY(ANY, {"s.a", PART("x", 2), "", INCOMPLETE}, {"s.a", LAST("x", 1, "eob"), "", INCOMPLETE},
         {"s.a", PART("x", 1), "", ""}, {"s.a", PART("x", 3), "", INCOMPLETE},
         {"s.a", PART("x", 2), "", INCOMPLETE},
         {"s.a", PART("x", 1001), "", ERROR(400, 10199, "atomic publish batch is too large: 1000")},
         {"s.a", "Nats-Batch-Id: x\n", "", ERROR(400, 10175, "atomic publish sequence is missing")},
         {"s.a", PART("xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx", 1), "",
          ERROR(400, 10179, "atomic publish batch ID is invalid")},
         {"s.a", LAST("x", 1, "2"), "", ERROR(400, 10200, "atomic publish batch commit is invalid")},
         {"s.a", PART("x", 1) "Nats-Required-Api-Level: 99\n", "",
          ERROR(412, 10185, "JetStream minimum api level required")},
         STATE("0 0 0"));
    PLAY("\"subjects\":[\"s.>\"]",
         {"s.a", PART("x", 1), "", ERROR(400, 10174, "atomic publish is disabled")});
}

/* NOLINTBEGIN(bugprone-macro-parentheses): `hdr` continues a string literal. */
#define REFUSED(hdr, error) \
    {"s.a", PART("x", 1), "", ""}, {"s.a", LAST("x", 2, "1") hdr, "", (error)}, STATE("1 1 1")
/* NOLINTEND(bugprone-macro-parentheses) */

/* covers: JS-81 JS-82 JS-83 JS-84 */
static void test_checks(void)
{
    PLAY(ANY ",\"allow_rollup_hdrs\":true", {"s.a", "Nats-Msg-Id: i\n", "", NULL},
         REFUSED("Nats-Msg-Id: i\n", ERROR(400, 10201, "atomic publish batch contains duplicate message id")),
         REFUSED("Nats-Expected-Last-Msg-Id: i\n",
                 ERROR(400, 10177, "atomic publish unsupported header used: Nats-Expected-Last-Msg-Id")),
         REFUSED("Nats-Expected-Last-Sequence: 2\n", ERROR(400, 10164, "wrong last sequence")),
         REFUSED("Nats-Expected-Last-Sequence: 1\n", ERROR(400, 10071, "wrong last sequence: 2")),
         REFUSED("Nats-Expected-Last-Subject-Sequence: 1\n", ERROR(400, 10164, "wrong last sequence")),
         REFUSED("Nats-Rollup: all\n", ERROR(500, 10111, "batch rollup all invalid")),
         REFUSED("Nats-Rollup: sub\n", ERROR(500, 10111, "batch rollup sub invalid")),
         REFUSED("Nats-TTL: x\n", ERROR(400, 10166, "per-message TTL is disabled")),
         {"s.a", PART("x", 1) "Nats-Rollup: all\nNats-Expected-Last-Sequence: 1\n", "", ""},
         {"s.b", LAST("x", 2, "1") "Nats-Expected-Last-Subject-Sequence: 0\n", "", DONE(3, "x", 2)},
         STATE("2 2 3"));
}

/* covers: JS-87 */
static void test_limits(void)
{
    PLAY(ANY ",\"discard\":\"new\",\"max_msgs\":1,\"max_msgs_per_subject\":1", PUT("s.a"),
         {"s.b", LAST("x", 1, "1"), "", ERROR(503, 10077, "maximum messages exceeded")},
         {"s.a", NULL, "", "{\"stream\":\"S\",\"seq\":2}"});
    PLAY(ANY ",\"max_msgs_per_subject\":1,\"max_msgs\":3", PUT("s.a"), PUT("s.b"),
         {"s.a", PART("x", 1), "", ""}, {"s.b", PART("x", 2), "", ""}, {"s.c", PART("x", 3), "", ""},
         {"s.d", LAST("x", 4, "1"), "", DONE(6, "x", 4)}, STATE("3 4 6"));
}

/* covers: JS-50 (in batches) */
static void test_counters(void)
{
    PLAY(ANY ",\"allow_msg_counter\":true", {"s.a", PART("x", 1) "Nats-Incr: 2\n", "", ""},
         {"s.a", LAST("x", 2, "1") "Nats-Incr: 3\n", "", DONE(2, "x", 2)},
         {"s.a", "Nats-Incr: 1\n", "", "{\"stream\":\"S\",\"seq\":3,\"val\":\"6\"}"});
}

/* covers: JS-79 JS-80 */
static void test_timeout(void)
{
    struct stream_rig r;
    char hdr[100];
    rig_start(&r, ANY, "memory");
    for (int i = 0; i < 50; i++) {
        snprintf(hdr, sizeof(hdr), "Nats-Batch-Id: %d\nNats-Batch-Sequence: 1\n", i);
        CU_ASSERT_STRING_EQUAL(rig_publish(&r, "s.a", hdr, ""), "");
    }
    CU_ASSERT_STRING_EQUAL(rig_publish(&r, "s.a", PART("x", 1), ""),
                           ERROR(429, 10210, "atomic publish too many inflight"));
    CU_ASSERT_EQUAL(ledger_used(&r.atomic), 50);
    rig_pass(&r, 9900000000);
    CU_ASSERT_STRING_EQUAL(r.abandoned, "");
    rig_pass(&r, 200000000);
    CU_ASSERT_EQUAL(ledger_used(&r.atomic), 0);
    CU_ASSERT_PTR_NOT_NULL(strstr(r.abandoned, "49 timeout\n"));
    rig_stop(&r);
}

/* What a batch replaces does not count against max_msgs or max_bytes. */
static void test_replacing_evicts_nothing(void)
{
    PLAY(ANY ",\"max_msgs\":4,\"max_msgs_per_subject\":1", PUT("s.a"), PUT("s.b"), PUT("s.c"), PUT("s.d"),
         {"s.c", PART("x", 1), "", ""}, {"s.d", LAST("x", 2, "1"), "", DONE(6, "x", 2)}, STATE("4 1 6"),
         {"s.e", PART("y", 1), "", ""}, {"s.d", LAST("y", 2, "1"), "", DONE(8, "y", 2)}, STATE("4 2 8"));
}

static void test_quota(void)
{
    struct stream_rig r;
    rig_start(&r, ANY, "memory");
    r.limit = 200; /* each message takes 73 bytes, and the last one 95 */
    rig_publish(&r, "s.a", PART("x", 1), "");
    rig_publish(&r, "s.a", PART("x", 2), "");
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_publish(&r, "s.a", LAST("x", 3, "1"), ""), "10002"));
    CU_ASSERT_EQUAL(r.used, 0);
    rig_publish(&r, "s.a", PART("y", 1), "");
    CU_ASSERT_STRING_EQUAL(rig_publish(&r, "s.a", LAST("y", 2, "1"), ""), DONE(2, "y", 2));
    rig_stop(&r);
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_commit),
        UNIT_TEST(test_refusals),
        UNIT_TEST(test_checks),
        UNIT_TEST(test_limits),
        UNIT_TEST(test_counters),
        UNIT_TEST(test_timeout),
        UNIT_TEST(test_replacing_evicts_nothing),
        UNIT_TEST(test_quota),
    };
    return unit_run("stream_batch", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
