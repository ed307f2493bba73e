/* Fast batches. */
#include "stream_rig.h"

#define ANY "\"subjects\":[\"s.>\"],\"allow_batched\":true"
#define ERROR(code, err, text)                                                     \
    "{\"error\":{\"code\":" #code ",\"err_code\":" #err ",\"description\":\"" text \
    "\"},\"stream\":\"S\",\"seq\":0}\n"
#define FLOW(seq, msgs)  "{\"type\":\"ack\",\"seq\":" #seq ",\"msgs\":" #msgs "}\n"
#define GAP(last, seq)   "{\"type\":\"gap\",\"last_seq\":" #last ",\"seq\":" #seq "}\n"
#define DONE(seq, id, n) "{\"stream\":\"S\",\"seq\":" #seq ",\"batch\":\"" id "\",\"count\":" #n "}\n"
/* id, flow, gap mode, sequence, operation */
#define FAST(place, hdr, want) {"?fast", hdr, place, want}

/* covers: JS-89 JS-90 JS-91 */
static void test_flow(void)
{
    PLAY(ANY, FAST("x.2.fail.1.0", NULL, FLOW(0, 2)), FAST("x.2.fail.2.1", NULL, FLOW(2, 2)),
         FAST("x.2.fail.3.1", NULL, ""), FAST("y.9.ok.1.0", NULL, FLOW(0, 1) FLOW(1, 2)),
         FAST("y.9.ok.2.1", NULL, ""), FAST("x.2.fail.4.2", NULL, DONE(6, "x", 4)),
         FAST("y.9.ok.3.3", NULL, DONE(5, "y", 2)), FAST("z.9.ok.1.2", NULL, DONE(7, "z", 1)), STATE("7 1 7"),
         GET("1", "s.a||x.2.fail.1.0"));
}

/* covers: JS-92 JS-93 JS-94 */
static void test_gaps(void)
{
    PLAY(ANY, FAST("x.9.ok.1.0", NULL, FLOW(0, 9)), FAST("x.9.ok.4.1", NULL, GAP(2, 4)),
         FAST("x.9.ok.4.4", NULL, FLOW(0, 9)), FAST("x.9.ok.6.4", NULL, GAP(5, 7) FLOW(0, 9)),
         FAST("x.9.ok.7.2", NULL, DONE(3, "x", 7)), FAST("x.9.fail.1.0", NULL, FLOW(0, 9)),
         FAST("x.9.fail.3.1", NULL, GAP(2, 3) DONE(4, "x", 1)), FAST("x.9.ok.1.0", NULL, FLOW(0, 9)),
         FAST("x.9.ok.2.1", NULL, ""), FAST("x.9.ok.1.0", NULL, GAP(3, 1) DONE(6, "x", 2)),
         FAST("x.9.fail.3.1", NULL, ERROR(400, 10208, "batch publish ID unknown")));
}

/* The message that opens the batch says which gaps it can live with; what is refused says so for itself. */
static void test_gap_modes(void)
{
    PLAY(ANY, FAST("x.9.ok.1.0", NULL, FLOW(0, 9)), FAST("x.9.fail.3.1", NULL, GAP(2, 3)),
         FAST("x.9.fail.5.4", NULL, GAP(4, 6) FLOW(0, 9)), FAST("x.9.fail.6.2", NULL, DONE(3, "x", 6)),
         FAST("x.9.fail.1.0", NULL, FLOW(0, 9)), FAST("x.9.ok.3.1", NULL, GAP(2, 3) DONE(4, "x", 1)),
         FAST("x.9.fail.1.0", NULL, FLOW(0, 9)), FAST("x.9.ok.3.4", NULL, GAP(2, 4) DONE(5, "x", 1)));
}

/* covers: JS-95 JS-96 */
static void test_refused(void)
{
    PLAY(ANY,
         FAST("x.9.fail.1.0", "Nats-Expected-Stream: T\n",
              FLOW(0, 9) ERROR(400, 10060, "expected stream does not match")),
         FAST("x.9.ok.1.0", NULL, FLOW(0, 9)),
         FAST("x.9.ok.2.1", "Nats-Expected-Stream: T\n",
              "{\"type\":\"err\",\"seq\":2,\"error\":{\"code\":400,\"err_code\":10060,\"description\":"
              "\"expected stream does not match\"}}\n"),
         FAST("x.9.ok.3.1", "Nats-Msg-Id: i\n", ""), FAST("x.9.ok.4.1", "Nats-Msg-Id: i\n", ""),
         FAST("x.9.ok.5.2", NULL, DONE(3, "x", 5)),
         FAST("y.9.fail.1.2", "Nats-Msg-Id: i\n",
              "{\"stream\":\"S\",\"seq\":2,\"duplicate\": true,\"batch\":\"y\",\"count\":1}\n"));
}

/* What only the store's turn shows is refused like all else. The Go server answers as to a plain message, and
 * may never end the batch. */
static void test_refused_late(void)
{
#define LATE     "Nats-Expected-Last-Msg-Id: y\n"
#define WRONG_ID "\"error\":{\"code\":400,\"err_code\":10070,\"description\":\"wrong last msg ID: \"}"
    static const struct step steps[] = {
        FAST("x.9.fail.1.0", LATE, FLOW(0, 9) "{" WRONG_ID ",\"stream\":\"S\",\"seq\":0}\n"),
        FAST("x.9.fail.1.0", NULL, FLOW(0, 9)),
        FAST("x.9.fail.2.1", LATE, "{\"type\":\"err\",\"seq\":2," WRONG_ID "}\n" DONE(1, "x", 1)),
        FAST("x.9.ok.1.0", NULL, FLOW(0, 9)),
        FAST("x.9.ok.2.1", LATE, "{\"type\":\"err\",\"seq\":2," WRONG_ID "}\n"),
        FAST("x.9.ok.1.0", NULL, GAP(3, 1) DONE(2, "x", 2)),
    };
    rig_play(ANY, "memory", steps, sizeof(steps) / sizeof(steps[0]));
    rig_play(ANY, "file", steps, sizeof(steps) / sizeof(steps[0]));
}

/* covers: JA-208 (with test_flow) */
static void test_flow_values(void)
{
    PLAY(ANY, FAST("x.9999.ok.1.0", NULL, FLOW(0, 500)), FAST("x.9999.ok.2.2", NULL, DONE(2, "x", 2)),
         FAST("y.0.ok.1.0", NULL, FLOW(0, 10)), FAST("y.0.ok.2.2", NULL, DONE(4, "y", 2)),
         FAST("z.-5.ok.1.0", NULL, FLOW(0, 10)));
}

/* covers: JA-207 */
static void test_duplicates(void)
{
#define TWICE    "Nats-Msg-Id: i\n"
#define ONLY(id) "{\"stream\":\"S\",\"seq\":1,\"duplicate\": true,\"batch\":\"" id "\",\"count\":1}\n"
    PLAY(ANY, {"s.a", TWICE, "", "{\"stream\":\"S\",\"seq\":1}"}, FAST("x.9.ok.1.2", TWICE, DONE(0, "x", 1)),
         FAST("y.9.fail.1.2", TWICE, ONLY("y")), FAST("x.9.ok.1.0", NULL, FLOW(0, 9)),
         FAST("x.9.ok.2.1", TWICE, ""), FAST("x.9.ok.3.2", TWICE, DONE(2, "x", 3)),
         FAST("y.9.fail.1.0", NULL, FLOW(0, 9)), FAST("y.9.fail.2.1", TWICE, ""),
         FAST("y.9.fail.3.2", TWICE, DONE(3, "y", 3)), STATE("3 1 3"));
}

/* covers: JS-97 JS-99 */
static void test_patterns(void)
{
    PLAY(ANY ",\"allow_atomic\":true",
         FAST("x.9.maybe.1.0", NULL, ERROR(400, 10206, "batch publish pattern is invalid")),
         FAST("x.9.ok.2.0", NULL, ERROR(400, 10206, "batch publish pattern is invalid")),
         FAST("x.9.ok.0.1", NULL, ERROR(400, 10206, "batch publish pattern is invalid")),
         FAST("xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx.9.ok.1.0", NULL,
              ERROR(400, 10207, "batch publish ID is invalid")),
         FAST("x.9.ok.2.1", NULL, ERROR(400, 10208, "batch publish ID unknown")),
         FAST("x.-1.ok.1.0", "Nats-Batch-Id: y\n", FLOW(0, 10)),
         FAST("y.9.ok.1.0", "Nats-Required-Api-Level: 99\n",
              ERROR(412, 10185, "JetStream minimum api level required")));
    PLAY("\"subjects\":[\"s.>\"]", FAST("x.9.ok.1.0", NULL, ERROR(400, 10205, "batch publish is disabled")));
}

/* covers: JS-98 JS-100 */
static void test_hidden(void)
{
    struct stream_rig r;
    rig_start(&r, ANY, "memory");
    struct step first = FAST("x.9.ok.1.0", NULL, FLOW(0, 9)),
                late = FAST("x.9.ok.2.1", NULL, ERROR(400, 10208, "batch publish ID unknown"));
    rig_check("first", &first, 0, rig_ask(&r, &first));
    CU_ASSERT_EQUAL(ledger_used(&r.fast), 1);
    rig_pass(&r, 10100000000);
    CU_ASSERT_EQUAL(ledger_used(&r.fast), 0);
    rig_check("late", &late, 0, rig_ask(&r, &late));
    CU_ASSERT_STRING_EQUAL(r.abandoned, "");
    char block[300];
    const struct stream_publish p = {
        .message = {.subject = SLICE_LIT("s.a"),
                    .reply = SLICE_LIT("_R_.abc"),
                    .hdr = rig_hdr("Nats-Request-Info: {\"acc\":\"A\",\"rply\":\"in.x.9.ok.1.0.$FI\"}\n",
                                   block, sizeof(block))}};
    r.any_reply = true;
    CU_ASSERT_TRUE(stream_publish(r.stream, &p, r.now));
    CU_ASSERT_EQUAL(ledger_used(&r.fast), 1);
    CU_ASSERT_STRING_EQUAL(r.answer, "{\"type\":\"ack\",\"seq\":0,\"msgs\":9}");
    rig_stop(&r);
}

static void expect(struct stream_rig *r, struct step step)
{
    rig_check("batch", &step, 0, rig_ask(r, &step));
}

/* The disk works again when the batch goes on. Batch z was durable before the failure. */
static void test_no_ack_covers_a_failed_write(void)
{
    static const char *const next[] = {"x.9.fail.3.1", "x.9.fail.3.2", "x.9.fail.3.3", "x.9.fail.2.4",
                                       "x.9.ok.5.2"};
    for (size_t i = 0; i < sizeof next / sizeof next[0]; i++) {
        struct stream_rig r;
        rig_start(&r, ANY, "file");
        expect(&r, (struct step)FAST("x.9.fail.1.0", NULL, FLOW(0, 9)));
        expect(&r, (struct step)FAST("z.9.fail.1.0", NULL, FLOW(0, 1) FLOW(1, 2)));
        sim_disk_fail(r.disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_SYNC), .times = 1, .error = -EIO});
        expect(&r, (struct step)FAST("x.9.fail.2.1", NULL, ""));
        rig_pass(&r, 2000000000);
        expect(&r, (struct step)STATE("2 1 2"));
        expect(&r, (struct step)FAST(next[i], NULL, ERROR(503, 10077, "input/output error")));
        expect(&r, (struct step)FAST("x.9.fail.4.2", NULL, ERROR(400, 10208, "batch publish ID unknown")));
        expect(&r, (struct step)FAST("z.9.fail.2.2", NULL, DONE(3, "z", 2)));
        rig_stop(&r);
    }
}

UNIT_ENTRY(argc, argv)
{
    static const struct unit_test tests[] = {
        UNIT_TEST(test_flow),         UNIT_TEST(test_gaps),
        UNIT_TEST(test_refused),      UNIT_TEST(test_patterns),
        UNIT_TEST(test_hidden),       UNIT_TEST(test_flow_values),
        UNIT_TEST(test_duplicates),   UNIT_TEST(test_gap_modes),
        UNIT_TEST(test_refused_late), UNIT_TEST(test_no_ack_covers_a_failed_write),
    };
    return unit_run("stream_fast", tests, sizeof(tests) / sizeof(tests[0]), argc, argv);
}
