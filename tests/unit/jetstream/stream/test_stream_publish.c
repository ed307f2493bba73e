/* Plain publishes: what they are answered, and what becomes of them. */
#include "jetstream/stream/stream_private.h"
#include "stream_rig.h"

#define ERROR(code, err, text)                                                     \
    "{\"error\":{\"code\":" #code ",\"err_code\":" #err ",\"description\":\"" text \
    "\"},\"stream\":\"S\",\"seq\":0}"
#define ACK(seq)  "{\"stream\":\"S\",\"seq\":" #seq "}"
#define SEEN(seq) "{\"stream\":\"S\",\"seq\":" #seq ",\"duplicate\": true}"
#define ANY       "\"subjects\":[\"s.>\"]"

/* covers: JS-1 JS-4 JS-6 JS-15 JS-16 JS-17 JS-18 JS-19 JS-20 JS-21 */
static void test_expectations(void)
{
    PLAY(ANY, {"s.a", NULL, "one", ACK(1)}, {"s.b", "Some: thing\nNats-Msg-Id: x\n", "two", ACK(2)},
         GET("2", "s.b|NATS/1.0;Some: thing;Nats-Msg-Id: x;;|two"),
         {"s.a", "Nats-Expected-Stream: T\nNats-Expected-Last-Sequence: 9\n", "",
          ERROR(400, 10060, "expected stream does not match")},
         {"s.a", "Nats-Expected-Stream: S\nNats-Expected-Last-Sequence: 9\n", "",
          ERROR(400, 10071, "wrong last sequence: 2")},
         {"s.a", "Nats-Expected-Last-Sequence: x\n", "", ERROR(400, 10071, "wrong last sequence: 2")},
         {"s.a", "Nats-Expected-Last-Sequence: 2\n", "", ACK(3)},
         {"s.a", "Nats-Expected-Last-Sequence: \n", "", ACK(4)},
         {"s.b", "Nats-Expected-Last-Subject-Sequence: 1\n", "", ERROR(400, 10071, "wrong last sequence: 2")},
         {"s.c", "Nats-Expected-Last-Subject-Sequence: 1\n", "", ERROR(400, 10071, "wrong last sequence: 0")},
         {"s.c", "Nats-Expected-Last-Subject-Sequence: 0\n", "", ACK(5)},
         {"s.d", "Nats-Expected-Last-Subject-Sequence: 5\nNats-Expected-Last-Subject-Sequence-Subject: s.*\n",
          "", ACK(6)},
         {"s.d", "Nats-Expected-Last-Subject-Sequence-Subject: s.*\n", "",
          ERROR(400, 10193, "missing sequence for expected last sequence per subject")},
         {"s.b", "Nats-Expected-Last-Subject-Sequence: 1\nNats-Expected-Last-Sequence: 1\n", "",
          ERROR(400, 10071, "wrong last sequence: 2")},
         STATE("6 1 6"));
}

/* covers: JS-23 JS-24 JS-25 JS-30 JS-33 */
static void test_message_ids(void)
{
    PLAY(ANY, {"s.a", "Nats-Msg-Id: x\n", "", ACK(1)}, {"s.a", "Nats-Msg-Id: x\n", "", SEEN(1)},
         {"s.a", "Nats-Msg-Id: y\nNats-Expected-Last-Msg-Id: z\n", "",
          ERROR(400, 10070, "wrong last msg ID: x")},
         {"s.a", "Nats-Msg-Id: y\nNats-Expected-Last-Msg-Id: x\n", "", ACK(2)},
         {"s.a", "nats-msg-id: y\n", "", ACK(3)},
         {"s.a", "Nats-Expected-Last-Msg-Id: x\n", "", ERROR(400, 10070, "wrong last msg ID: ")},
         {"s.a", "Nats-Msg-Id: y\nNats-Msg-Id: w\n", "", SEEN(2)},
         {"s.a", "Nats-Msg-Id: w\nNats-Msg-Id: y\n", "", ACK(4)},
         {"s.a", "Nats-Msg-Id: v\nNats-Expected-Last-Sequence: 1\n", "",
          ERROR(400, 10071, "wrong last sequence: 4")},
         {"s.a", "Nats-Msg-Id: v\nNats-Stream-Source: a b c\n", "",
          ERROR(400, 10227, "message stream source header is not allowed")});
}

/* covers: JS-31 JS-35 */
static void test_duplicate_window(void)
{
    PLAY(ANY ",\"duplicate_window\":200000000", {"s.a", "Nats-Msg-Id: x\n", "", ACK(1)}, WAIT("120"),
         {"s.a", "Nats-Msg-Id: x\n", "", SEEN(1)}, WAIT("200"), {"s.a", "Nats-Msg-Id: x\n", "", ACK(2)});
}

/* Expiry has no rate limit, so the table never holds much more than one window. */
static void test_ids_expire_as_fast_as_they_come(void)
{
    enum { COUNT = 10000 };
    struct stream_rig r;
    char hdr[40];
    rig_start(&r, ANY ",\"duplicate_window\":100000000", "memory");
    for (int i = 0; i < COUNT; i++) {
        snprintf(hdr, sizeof hdr, "Nats-Msg-Id: %d\n", i);
        rig_publish(&r, "s.a", hdr, "");
    }
    CU_ASSERT_EQUAL(r.stream->ids.count, COUNT);
    rig_pass(&r, 200000000);
    CU_ASSERT_EQUAL(r.stream->ids.count, 0);
    rig_stop(&r);
}

/* covers: JS-38 JS-39 JS-40 */
static void test_discard_old(void)
{
    PLAY(ANY ",\"max_msgs\":3,\"max_msgs_per_subject\":2", PUT("s.a"), PUT("s.a"), PUT("s.a"), STATE("2 2 3"),
         PUT("s.b"), PUT("s.c"), STATE("3 3 5"));
    PLAY(ANY ",\"max_bytes\":60",
         {"s.a", NULL, "0123456789012345678901234567890123456789012345678901234567890123456789", ACK(1)},
         STATE("0 2 1"), {"s.a", NULL, "x", ACK(2)}, STATE("1 2 2"));
}

/* covers: JS-41 JS-43 JS-45 */
static void test_discard_new(void)
{
    PLAY(ANY ",\"max_msgs\":2,\"discard\":\"new\",\"max_msgs_per_subject\":1", PUT("s.a"), PUT("s.b"),
         {"s.c", NULL, NULL, ERROR(503, 10077, "maximum messages exceeded")}, {"s.a", NULL, NULL, ACK(3)},
         STATE("2 2 3"));
    PLAY(ANY ",\"max_msgs_per_subject\":1,\"discard\":\"new\",\"discard_new_per_subject\":true,\"allow_"
             "rollup_hdrs\":true",
         PUT("s.a"), {"s.a", NULL, NULL, ERROR(503, 10077, "maximum messages per subject exceeded")},
         {"s.a", "Nats-Rollup: sub\n", NULL, ACK(2)}, STATE("1 2 2"));
    PLAY(ANY ",\"max_bytes\":45,\"discard\":\"new\"", PUT("s.a"),
         {"s.a", NULL, "0123456789", ERROR(503, 10077, "maximum bytes exceeded")});
}

static enum store_rc fail_subject_state(struct store *, slice, struct store_subject_state *)
{
    return STORE_IO;
}

/* The stream checks a batch against the limits itself, before the store gets any of it. */
static void test_a_failed_read_does_not_pass_the_limit_of_a_subject(void)
{
    const char *batch = "Nats-Batch-Id: b\nNats-Batch-Sequence: 1\nNats-Batch-Commit: 1\n";
    struct stream_rig r;
    rig_start(&r,
              ANY ",\"max_msgs_per_subject\":1,\"discard\":\"new\",\"discard_new_per_subject\":true,"
                  "\"allow_atomic\":true",
              "memory");
    CU_ASSERT_STRING_EQUAL(rig_publish(&r, "s.a", NULL, "first"), ACK(1));
    struct store *store = stream_store(r.stream);
    const struct store_ops *working = store->ops;
    struct store_ops failing = *working;
    failing.subject_state = fail_subject_state;
    store->ops = &failing;
    CU_ASSERT_PTR_NOT_NULL(strstr(rig_publish(&r, "s.a", batch, "second"), store_rc_text(STORE_IO)));
    store->ops = working;
    CU_ASSERT_STRING_EQUAL(rig_ask(&r, &(struct step)STATE(NULL)), "1 1 1");
    rig_stop(&r);
}

/* covers: JS-48 JS-49 */
static void test_rollup(void)
{
    PLAY(ANY ",\"allow_rollup_hdrs\":true", PUT("s.a"), PUT("s.b"),
         {"s.a", "Nats-Rollup: SUB\n", NULL, ACK(3)}, STATE("2 2 3"),
         {"s.c", "Nats-Rollup: All\n", NULL, ACK(4)}, STATE("1 4 4"),
         {"s.c", "Nats-Rollup: ZZ\n", NULL, ERROR(500, 10111, "rollup value invalid: \\\"zz\\\"")});
    PLAY(ANY, {"s.a", "Nats-Rollup: sub\n", NULL, ERROR(500, 10111, "rollup not permitted")});
}

#define NOT_LITERAL ERROR(500, 10111, "rollup sub requires a subject without wildcards")
#define BATCH(seq)  "Nats-Batch-Id: b\nNats-Batch-Sequence: " #seq "\n"

static void test_rollup_of_a_wildcard_is_refused(void)
{
    static const struct step steps[] = {
        PUT("s.a"),
        PUT("s.b"),
        {"s.*", "Nats-Rollup: sub\n", NULL, NOT_LITERAL},
        {"s.>", "Nats-Rollup: SUB\n", NULL, NOT_LITERAL},
        {"s.*", "Nats-Schedule: @every 1h\nNats-Schedule-Target: s.t\n", NULL, NOT_LITERAL},
        {"s.c", "Nats-Schedule: @every 1h\nNats-Schedule-Target: s.*\nNats-Schedule-Rollup: sub\n", NULL,
         ERROR(400, 10190, "message schedules target is invalid")},
        {"s.*", BATCH(1) "Nats-Batch-Commit: 1\nNats-Rollup: sub\n", NULL, NOT_LITERAL},
        {"s.a*", "Nats-Rollup: sub\n", NULL, ACK(3)},
        STATE("3 1 3")};
    rig_play(ANY ",\"allow_msg_schedules\":true,\"allow_atomic\":true", "file", steps,
             sizeof steps / sizeof steps[0]);
}

static void test_rollup_of_a_wildcard_from_another_server(void)
{
    struct stream_rig r;
    struct store_state st;
    struct store_msg m;
    struct stream_entry e = {
        .kind = STREAM_STORE,
        .sourced = true,
        .ts = STORE_TIME_NONE,
        .message = {.subject = SLICE_LIT("s.*"),
                    .hdr = SLICE_LIT("NATS/1.0\r\nNats-Rollup: sub\r\nA: b\r\nNats-Rollup: sub\r\n\r\n")}};
    rig_start(&r, ANY ",\"allow_rollup_hdrs\":true", "memory");
    rig_publish(&r, "s.a", NULL, "x");
    CU_ASSERT_EQUAL(stream_ingest(r.stream, &e, r.now), STREAM_APPLIED);
    store_state(stream_store(r.stream), &st);
    CU_ASSERT_EQUAL(st.msgs, 2);
    CU_ASSERT_EQUAL_FATAL(store_load(stream_store(r.stream), 2, &m), STORE_OK);
    CU_ASSERT(slice_eq_str(m.hdr, "NATS/1.0\r\nA: b\r\n\r\n"));
    e.admitted = true; /* What a Go leader has admitted must have the same effect on every replica. */
    CU_ASSERT_EQUAL(stream_apply(r.stream, &e, r.now, NULL), STREAM_APPLIED);
    store_state(stream_store(r.stream), &st);
    CU_ASSERT_EQUAL(st.msgs, 1);
    rig_stop(&r);
}

/* covers: JS-12 JS-13 */
static void test_sizes(void)
{
    PLAY(ANY ",\"max_msg_size\":20", {"s.a", NULL, "01234567890123456789", ACK(1)},
         {"s.a", NULL, "012345678901234567890", ERROR(400, 10054, "message size exceeds maximum allowed")},
         {"s.a", "Nats-Expected-Stream: T\n", "", ERROR(400, 10054, "message size exceeds maximum allowed")});
}

/* covers: JS-54 JS-55 JS-56 JS-57 */
static void test_ttl(void)
{
    PLAY(ANY, {"s.a", "Nats-TTL: 1s\n", "", ERROR(400, 10166, "per-message TTL is disabled")},
         {"s.a", "Nats-TTL: 1.5\n", "", ERROR(400, 10165, "invalid per-message TTL")});
    PLAY(ANY ",\"allow_msg_ttl\":true,\"max_age\":600000000", {"s.a", "Nats-TTL: never\n", "", ACK(1)},
         {"s.b", NULL, "", ACK(2)}, WAIT("1000"), STATE("1 1 2"));
    PLAY(ANY ",\"allow_msg_ttl\":true", {"s.a", "Nats-TTL: 1\n", "", ACK(1)},
         {"s.b", "Nats-TTL: 0s\n", "", ERROR(400, 10165, "invalid per-message TTL")}, WAIT("800"),
         STATE("1 1 1"), WAIT("700"), STATE("0 2 1"));
}

/* covers: JS-5 JS-7 */
static void test_stored_headers(void)
{
    struct stream_rig r;
    struct step first = GET("1", "s.a|NATS/1.0;A: b;;|"), second = GET("2", "s.a||"),
                third = GET("3", "s.a|NATS/1.0;;|");
    const char *blocks[] = {"NATS/1.0 404 Foo\r\nA: b\r\nNats-Request-Info: {}\r\n\r\n",
                            "NATS/1.0 404 Foo\r\n\r\n", "NATS/1.0\r\n\r\n"};
    rig_start(&r, ANY, "memory");
    for (int i = 0; i < 3; i++) {
        const struct stream_publish p = {
            .message = {.subject = SLICE_LIT("s.a"), .hdr = slice_str(blocks[i])}};
        CU_ASSERT_TRUE(stream_publish(r.stream, &p, r.now));
    }
    rig_check("status", &first, 0, rig_ask(&r, &first));
    rig_check("status", &second, 1, rig_ask(&r, &second));
    rig_check("status", &third, 2, rig_ask(&r, &third));
    CU_ASSERT_EQUAL(r.answers, 0); /* nobody asked for one */
    rig_stop(&r);
}

/* covers: JS-233 */
static void test_trace(void)
{
    struct stream_rig r;
    struct step first = GET("1", "s.a|NATS/1.0;Nats-Trace-Dest: trace disabled;;|");
    char block[200];
    struct stream_publish p = {.message = {.subject = SLICE_LIT("s.a"),
                                           .reply = SLICE_LIT("inbox"),
                                           .hdr = rig_hdr("Nats-Trace-Dest: t\n", block, sizeof(block))},
                               .trace = &r};
    rig_start(&r, ANY, "memory");
    stream_publish(r.stream, &p, r.now);
    CU_ASSERT_STRING_EQUAL(r.traced, "s.a||0");
    rig_check("trace", &first, 0, rig_ask(&r, &first));
    r.answers = 0;
    p.trace_only = true;
    stream_publish(r.stream, &p, r.now);
    CU_ASSERT_STRING_EQUAL(r.traced, "s.a||0");
    CU_ASSERT_EQUAL(r.answers, 0);
    p.message.hdr = rig_hdr("Nats-Expected-Stream: T\n", block, sizeof(block));
    stream_publish(r.stream, &p, r.now);
    CU_ASSERT_STRING_EQUAL(r.traced, "|expected stream does not match|0");
    CU_ASSERT_EQUAL(r.answers, 1);
    rig_stop(&r);
}

/* covers: JS-3 JS-8 JS-26 JS-27 */
static void test_other_answers(void)
{
    struct stream_rig r;
    rig_start(&r, ANY, "memory");
    rig_publish(&r, "s.a", "Nats-Msg-Id: x\n", "");
    r.full = true;
    CU_ASSERT_STRING_EQUAL(rig_publish(&r, "s.a", NULL, ""), ERROR(503, 10023, "insufficient resources"));
    CU_ASSERT_STRING_EQUAL(rig_publish(&r, "s.a", "Nats-Msg-Id: x\n", ""), SEEN(1));
    r.full = false;
    r.limit = r.used + 10;
    CU_ASSERT_STRING_EQUAL(rig_publish(&r, "s.a", NULL, ""),
                           ERROR(400, 10002, "resource limits exceeded for account"));
    r.limit = 0;
    int64_t used = r.used;
    CU_ASSERT_STRING_EQUAL(rig_publish(&r, "s.a", "Nats-TTL: x\n", ""),
                           ERROR(400, 10165, "invalid per-message TTL"));
    CU_ASSERT_EQUAL(r.used, used); /* what was reserved is given back */
    uint8_t text[STREAM_FAILURE_MAX];
    struct stream_message dropped = stream_overload_reply(SLICE_LIT("S"), text);
    CU_ASSERT(slice_eq_str(dropped.hdr, "NATS/1.0 429 Too Many Requests\r\n\r\n"));
    CU_ASSERT(slice_eq_str(dropped.data, ERROR(429, 10167, "too many requests")));
    rig_stop(&r);
    rig_start(&r, ANY ",\"no_ack\":true", "memory");
    rig_publish(&r, "s.a", NULL, "");
    rig_publish(&r, "s.a", "Nats-Expected-Stream: T\n", "");
    CU_ASSERT_EQUAL(r.answers, 0);
    rig_stop(&r);
}

/* A consumer must not take a stored header for one that a server wrote. */
static void test_request_info_is_never_stored(void)
{
    struct stream_rig r;
    rig_start(&r, "\"subjects\":[\"s\"]", "memory");
    rig_publish(&r, "s", "Nats-Request-Info: 1\nA: b\nNats-Request-Info: 2\nNats-Request-Info: 3\n", "x");
    CU_ASSERT_STRING_EQUAL(rig_ask(&r, &(struct step)GET("1", NULL)), "s|NATS/1.0;A: b;;|x");
    rig_stop(&r);
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_request_info_is_never_stored),
        UNIT_TEST(test_expectations),
        UNIT_TEST(test_message_ids),
        UNIT_TEST(test_duplicate_window),
        UNIT_TEST(test_ids_expire_as_fast_as_they_come),
        UNIT_TEST(test_discard_old),
        UNIT_TEST(test_discard_new),
        UNIT_TEST(test_a_failed_read_does_not_pass_the_limit_of_a_subject),
        UNIT_TEST(test_rollup),
        UNIT_TEST(test_rollup_of_a_wildcard_is_refused),
        UNIT_TEST(test_rollup_of_a_wildcard_from_another_server),
        UNIT_TEST(test_sizes),
        UNIT_TEST(test_ttl),
        UNIT_TEST(test_stored_headers),
        UNIT_TEST(test_trace),
        UNIT_TEST(test_other_answers),
    };
    return unit_run("stream_publish", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
